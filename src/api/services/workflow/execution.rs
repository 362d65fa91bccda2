//! `TaskTrackerService.Emit` and `TaskTrackerService.ReadInputs`. They need no session, so every JobTracker serves
//! them. The tables record which TaskTracker holds an execution.

use std::sync::Arc;

use raftsman_domain::workflow::limits::{
    DEFINITION_BYTES_MAX, DEPTH_MAX, EMIT_BYTES_MAX, EMIT_ITEMS_MAX, KEY_BYTES_MAX, STEPS_MAX,
};
use raftsman_domain::{
    ExecutionId, FieldError, Identity, Item, JobSpec, NodeGroup, Outcome, RunId, Scope, StepName, Workflow,
};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb;
use raftsman_protocol::workflow::workflow_from_pb;
use raftsman_state_machine::rules::steps::ChildView;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::schema::row::ActiveRun;
use raftsman_state_machine::schema::workflow::Emit;
use raftsman_state_machine::views::inputs::InputCursor;
use raftsman_state_machine::{BaseError, Command, ReadRows, Reply, Rows, StateMachine, Tables};
use tonic::Status;

use super::steps::child_state;
use crate::auth::stored_secrets::check_emit;
use crate::auth::tasktracker_scope::TrackerScope;
use crate::common::handler_support::{
    invalid_argument, linearize, propose_command, read_rows_for_job, rejection_error, storage_error,
};
use crate::common::pagination::{self, FilterFingerprint};
use crate::services::job::service::reply_error;

/// A reducer reads all of its inputs, so a page is as large as possible by default.
const INPUTS_PER_PAGE: usize = 1_000;

/// A TaskTracker's claim that it holds an execution.
pub(super) struct Claim {
    name: (NodeGroup, Identity),
    execution: ExecutionId,
    scope: Scope,
}

impl Claim {
    pub(super) fn parse(
        tracker: &JobTracker,
        group: &str,
        identity: &str,
        execution: u64,
    ) -> Result<Claim, Status> {
        let name = match (NodeGroup::new(group), Identity::new(identity)) {
            (Ok(group), Ok(identity)) => (group, identity),
            (group, identity) => {
                return Err(invalid_argument(group.err().into_iter().chain(identity.err()).collect()));
            }
        };
        TrackerScope::of(tracker, &name.0, &name.1)?;
        Ok(Claim { name, execution: ExecutionId::from_u64(execution), scope: CallerContext::scope() })
    }

    /// Returns the run of the execution if the TaskTracker holds it. It reads only the indexes.
    pub(super) fn held_run(&self, tables: &Tables) -> Option<RunId> {
        let (run, _) = tables.indexes().execution(self.execution)?;
        (!tables.is_foreign_execution(self.execution, Some(&self.name))).then_some(run)
    }

    /// Returns the row of the held run, unless its kind is outside the token's scope.
    pub(super) fn active_run(
        &self,
        rows: &Rows<'_>,
        held: Option<RunId>,
    ) -> Result<Option<Arc<ActiveRun>>, BaseError> {
        let active = held.map(|run| rows.active_run(run)).transpose()?.flatten();
        Ok(active.filter(|active| self.scope.has_kind(&active.kind)))
    }

    /// Checks the claim against the tables.
    pub(super) async fn verify(&self, tracker: &JobTracker) -> Result<(), Status> {
        let is_held = || {
            let run =
                tracker.read(|machine| self.active_run(machine.tables(), self.held_run(machine.tables())));
            run.map(|run| run.is_some()).map_err(|error| storage_error(&error))
        };
        // An execution never changes its holder, so only a negative answer can be out of date.
        if !is_held()? {
            linearize(tracker).await?;
            if !is_held()? {
                return Err(self.rejection());
            }
        }
        Ok(())
    }

    /// Returns the revision of the job that the execution has received.
    fn spec(&self, tables: &Tables) -> Result<Option<Arc<JobSpec>>, BaseError> {
        let held = self.held_run(tables);
        held.zip(self.active_run(tables, held)?)
            .map_or(Ok(None), |(run, active)| tables.spec_of(run, &active))
    }

    pub(super) fn rejection(&self) -> Status {
        rejection_error(&Rejection::UnknownExecution(self.execution)).into()
    }
}

pub(crate) async fn emit(tracker: &JobTracker, request: pb::EmitRequest) -> Result<pb::EmitResponse, Status> {
    let claim = Claim::parse(tracker, &request.node_group, &request.identity, request.execution)?;
    let command = parse_emit(request).map_err(invalid_argument)?;
    claim.verify(tracker).await?;
    let spec = tracker.read(|machine| claim.spec(machine.tables())).map_err(|error| storage_error(&error))?;
    let spec = spec.ok_or_else(|| claim.rejection())?;
    check_emit(&spec, &command).map_err(|error| invalid_argument(vec![error]))?;
    let done = propose_command(tracker, Command::Emit(command)).await?;
    let Reply::Emitted(items) = done.reply else { return Err(reply_error(&done)) };
    Ok(pb::EmitResponse { items, feature_level: tracker.with_state(StateMachine::feature_level) })
}

/// Checks the sizes, so that no oversized command enters the log. The state machine checks the graph of the steps.
pub(super) fn parse_emit(request: pb::EmitRequest) -> Result<Emit, Vec<FieldError>> {
    let items: Vec<Item> = request.items.into_iter().map(Item::from).collect();
    let (steps, mut errors) = match workflow_from_pb(request.steps, request.on_failure) {
        Ok(steps) => (steps, Vec::new()),
        Err(errors) => (None, errors),
    };
    errors.extend(steps.iter().flat_map(|steps| steps.request_errors()));
    let mut at_most = |field: &str, value: usize, max: usize, unit: &str| {
        if value > max {
            errors.push(FieldError::new(
                field.to_owned(),
                format!("has {value} {unit}; at most {max} are allowed"),
            ));
        }
    };
    at_most("items", items.len(), EMIT_ITEMS_MAX, "entries in one call");
    // This also keeps each item within the size limit of a payload.
    at_most("items", items.iter().map(Item::bytes).sum(), EMIT_BYTES_MAX, "bytes in one call");
    if let Some((index, item)) = items.iter().enumerate().find(|(_, item)| item.key.len() > KEY_BYTES_MAX) {
        at_most(&format!("items[{index}].key"), item.key.len(), KEY_BYTES_MAX, "bytes");
    }
    if let Some(steps) = &steps {
        at_most("steps", count_steps(steps), STEPS_MAX, "entries");
        at_most("steps", steps.depth() as usize, DEPTH_MAX as usize, "levels");
        at_most("steps", steps.bytes(), DEFINITION_BYTES_MAX, "bytes");
    }
    if let Some(index) = items.iter().position(|item| item.key.chars().any(char::is_control)) {
        let problem = "contains a control character; give one line of printable text";
        errors.push(FieldError::new(format!("items[{index}].key"), problem));
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let execution = ExecutionId::from_u64(request.execution);
    Ok(Emit { execution, first: request.first, items, steps: steps.map(Arc::new) })
}

const _: () = assert!(EMIT_BYTES_MAX <= raftsman_domain::limits::PAYLOAD_BYTES_MAX);

fn count_steps(workflow: &Workflow) -> usize {
    workflow.steps.iter().map(|step| 1 + step.workflow.as_deref().map_or(0, count_steps)).sum()
}

pub(crate) async fn read_inputs(
    tracker: &JobTracker,
    request: pb::ReadInputsRequest,
) -> Result<pb::ReadInputsResponse, Status> {
    let claim = Claim::parse(tracker, &request.node_group, &request.identity, request.execution)?;
    let only = Some(request.step.as_str()).filter(|step| !step.is_empty()).map(StepName::new).transpose();
    let only = only.map_err(|error| invalid_argument(vec![FieldError::new("step", error.problem)]))?;
    let without_paging = pb::ReadInputsRequest { page_size: 0, page_token: String::new(), ..request.clone() };
    let filters = FilterFingerprint::of("inputs", &without_paging);
    let first = filters.parse_cursor::<u64>(&request.page_token)?.map_or((0, 0), unpack_cursor);
    let limit = if request.page_size > 0 { pagination::size(request.page_size) } else { INPUTS_PER_PAGE };
    let note = |machine: &StateMachine| (claim.held_run(machine.tables()), machine.feature_level());
    let read = |rows: &Rows<'_>, (held, level): (Option<RunId>, u32)| {
        let Some(active) = claim.active_run(rows, held)? else { return Ok(Err(claim.rejection())) };
        let scope =
            active.extension.child.as_deref().map(|link| rows.input_scope(link, level, only.as_ref()));
        let Some(scope) = scope.transpose()?.flatten() else {
            return Ok(Ok(pb::ReadInputsResponse::default()));
        };
        let step = scope.step();
        if let Some(name) = only.as_ref().filter(|only| !scope.has_predecessor(Some(only))) {
            let problem =
                format!("is {name}, which is not a predecessor of step {}; add it to `after`", step.name);
            return Ok(Err(invalid_argument(vec![FieldError::new("step", problem)])));
        }
        let page = rows.inputs(&scope, only.as_ref(), first, limit)?;
        let inputs = Vec::from_iter(page.rows.iter().map(|(step, child)| input(step, child)));
        if !request.allow_masked
            && let Some(masked) = inputs.iter().find(|input| Outcome::is_masked(&input.result))
        {
            return Ok(Err(masked_input_error(masked)));
        }
        Ok(Ok(pb::ReadInputsResponse {
            inputs,
            inputs_id: format!("{}/{}/{}/{level}", scope.run(), step.name, request.step),
            next_page_token: page.next.map(|next| filters.token(&pack_cursor(next))).unwrap_or_default(),
        }))
    };
    read_rows_for_job(tracker, note, read).await?
}

/// A caller that does not know the marker would take the asterisks for data.
fn masked_input_error(input: &pb::Input) -> Status {
    let problem = format!(
        "is not set, and a secret was masked in the result of child {} of step {}; return no secret param or token, or \
         upgrade the worker to one that recognizes such a result",
        input.index, input.step
    );
    invalid_argument(vec![FieldError::new("allow_masked", problem)])
}

fn pack_cursor((position, index): InputCursor) -> u64 {
    ((position as u64) << 32) | u64::from(index)
}

fn unpack_cursor(packed: u64) -> InputCursor {
    ((packed >> 32) as usize, packed as u32)
}

fn input(step: &StepName, child: &ChildView) -> pb::Input {
    let end = child.row.end.as_ref();
    pb::Input {
        step: step.to_string(),
        index: child.index,
        key: child.row.key.clone(),
        state: child_state(child).into(),
        result: end.map(|end| end.result.clone()).unwrap_or_default(),
        error: end.map(|end| end.error.clone()).unwrap_or_default(),
    }
}
