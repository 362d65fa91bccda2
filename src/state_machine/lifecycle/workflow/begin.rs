//! Turns a run into a parent: a ready workflow, the retry of one, or an execution that returned steps.

use std::sync::Arc;

use raftsman_domain::workflow::limits::DEPTH_MAX;
use raftsman_domain::{Millis, RunId, Workflow};

use super::{approvers, control, decision, enabled_steps, graph_edits, output, retry, signal_step};
use crate::lifecycle::checkpoints::{inheritance, waits};
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::gates;
use crate::lifecycle::start::{overlap, resubmission, shard_deadline};
use crate::schema::checkpoint::StoreId;
use crate::schema::row::{ActiveRun, ActiveState, FinalState};
use crate::schema::workflow::{
    ItemBatch, ParentState, RetryScope, StepChoices, StepRow, TreeId, WorkflowExtension, WorkflowId,
    WorkflowRow,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Starts a ready workflow, unless it is too late or must wait for another run. Returns the bytes of its definition.
pub(super) fn from_ready(
    change: &mut Change<'_>,
    run: RunId,
    mut live: ActiveRun,
) -> Result<usize, BaseError> {
    if live.is_too_late(change.now()) {
        return end::skip_after_deadline(change, run, live).map(|()| 0);
    }
    if !control::admit(change, run, &live)?
        || !resubmission::admit(change, run, &live)?
        || !overlap::admit(change, run, &live)?
    {
        return Ok(0);
    }
    output::discard(change, live.extension.output.take().as_deref())?;
    let spec = change.spec_of(run.job, live.revision)?;
    if let Some(signal) = signal_step::signal_of(change, &live)? {
        return signal_step::advance(change, (run, live), &spec, &signal).map(|()| 0);
    }
    // An update can give steps to the job of a run that has snoozed.
    waits::clear(change, run, &mut live)?;
    let (mut choices, mut scope) = (StepChoices::default(), RetryScope::Failures);
    if let Some(link) = live.extension.child.as_ref().filter(|_| live.extension.workflow.is_some()) {
        scope = change.required_workflow(link.workflow)?.extension.retry_scope;
    }
    if let Some(resumption) = live.extension.resumption.clone() {
        let owner = RunId { number: resumption.from, ..run };
        // An update can follow the retry command, so the names and approvals are checked again.
        let mut renamed = None;
        if let Some(id) = change.tree_owned_by(owner)? {
            let definition = spec.definition().unwrap_or(change.required_definition(id)?);
            scope = retry::scope(change, (owner, id), &definition, &resumption.steps)?;
            renamed = graph_edits::missing_choice(change, (id, scope), &definition, Some(&resumption.steps))?;
        }
        choices =
            match renamed.map_or(super::reapproval::choices(change, owner, &spec, &resumption.steps)?, Err) {
                Ok(choices) => choices,
                Err(error) => {
                    let cancelled = RunEnd::without_result(FinalState::Cancelled, error);
                    return end::end_run(change, run, live, cancelled).map(|()| 0);
                }
            };
        let Some(id) = change.take_tree_from(owner)? else {
            let error = format!("the steps of run {owner} have expired, or another retry has continued them");
            return end::end_run(change, run, live, RunEnd::without_result(FinalState::Cancelled, error))
                .map(|()| 0);
        };
        live.extension.workflow = Some(id);
        inheritance::attach(change, (run, &mut live), StoreId::of_root(id.tree))?;
    }
    let definition = match (spec.definition(), live.extension.workflow) {
        (Some(definition), _) => definition,
        (None, Some(id)) => change.required_definition(id)?,
        (None, None) => Arc::default(),
    };
    // Only an update of a child can make its steps deeper than they were when they were validated.
    let mut error = depth_error(&live, &definition);
    // The retry command checks only the root, and an update can follow it.
    if error.is_none() && !spec.is_workflow() && live.extension.workflow.is_some() {
        error = retry::returned_steps_error(&definition, &spec);
    }
    if let Some(id) = live.extension.workflow.filter(|_| error.is_none() && live.extension.child.is_some()) {
        error = graph_edits::missing_choice(change, (id, scope), &definition, None)?;
    }
    if let Some(error) = error {
        return end::end_run(change, run, live, RunEnd::without_result(FinalState::Dead, error)).map(|()| 0);
    }
    let (id, mut row) = match live.extension.workflow {
        Some(id) => {
            let overridden = live.extension.overrides.as_ref().map(|overrides| overrides.applied_to(&spec));
            let job = overridden.as_ref().unwrap_or(&spec);
            let enabled = enabled_steps::newly_enabled(&definition, &*change.required_workflow(id)?, job);
            let preceding = graph_edits::cleanup::Preceding::of(change, &live)?;
            let mut row =
                retry::resumed_row(change, (run, id), &definition, (&choices, &enabled), (scope, preceding))?;
            if let Some((skip, resumption)) =
                live.extension.skip_decision.take().zip(live.extension.resumption.as_ref())
            {
                decision::record_skips(&mut row, &definition, &resumption.steps.skip, &skip);
            }
            retry::replaced_steps::record(change, id, &row)?;
            (id, row)
        }
        None => {
            let node = change.new_id();
            let tree = live.tree().unwrap_or(TreeId(node));
            (WorkflowId { tree, node }, new_row(change, run, &definition, None))
        }
    };
    row.extension.start_by = shard_deadline::of_children(change, &spec, &live);
    if live.extension.gate.is_some() {
        let start = change.new_id();
        gates::on_start(change, (run, &mut live), start)?;
    }
    let bytes = definition.bytes();
    change.put_definition(id, definition)?;
    become_parent(change, (run, live), (id, row), spec.workflow_timeout())?;
    Ok(bytes)
}

/// Continues a run with the steps that its execution staged under `id`.
pub(super) fn from_returned_steps(
    change: &mut Change<'_>,
    (run, live): (RunId, ActiveRun),
    id: WorkflowId,
    items: ItemBatch,
) -> Result<(), BaseError> {
    let definition = change.required_definition(id)?;
    approvers::note_returned(change, live.extension.child.as_deref(), &definition)?;
    let row = new_row(change, run, &definition, Some(items));
    become_parent(change, (run, live), (id, row), None)
}

/// Returns an error if the children of these steps would be nested too deeply below the run.
pub(super) fn depth_error(live: &ActiveRun, steps: &Workflow) -> Option<String> {
    let depth = live.extension.child.as_ref().map_or(0, |link| link.depth) + steps.depth();
    (depth > DEPTH_MAX)
        .then(|| format!("the steps would be nested {depth} deep; at most {DEPTH_MAX} levels are allowed"))
}

fn new_row(
    change: &Change<'_>,
    run: RunId,
    definition: &Workflow,
    returned: Option<ItemBatch>,
) -> WorkflowRow {
    let steps: Vec<StepRow> =
        (0..).zip(&definition.steps).map(|(slot, step)| StepRow::pending(step.name.clone(), slot)).collect();
    let next_slot = steps.last().map_or(0, |last| last.slot + 1);
    WorkflowRow {
        run,
        started: change.now(),
        steps,
        next_slot,
        halt: None,
        returned,
        extension: WorkflowExtension::default(),
    }
}

fn become_parent(
    change: &mut Change<'_>,
    (run, mut live): (RunId, ActiveRun),
    (id, row): (WorkflowId, WorkflowRow),
    timeout: Option<Millis>,
) -> Result<(), BaseError> {
    let since = change.now();
    let deadline = timeout.map(|timeout| since + timeout);
    let state = ParentState { since, deadline, queued: Some(change.new_id()), propagate_after: None };
    live.state = ActiveState::Parent(Box::new(state));
    // Starting the steps counts as an execution, so cancel, feedback and start deadlines treat the run as started.
    live.executions = live.executions.max(1);
    (live.extension.is_workflow, live.extension.workflow) = (true, Some(id));
    change.put_workflow(id, row)?;
    change.put_active(run, live)
}
