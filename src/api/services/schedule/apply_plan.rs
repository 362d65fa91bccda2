//! Validates the definitions of an `ApplyJobs` call, checks them against the caller's scope, and predicts the
//! result of each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_calendar::check_schedule;
use raftsman_domain::limits::PARAMS_MAX;
use raftsman_domain::workflow::WORKFLOW_KIND;
use raftsman_domain::{
    FieldError, JobId, JobPatch, JobSet, JobSpec, Kind, NodeGroup, SecretParams, TaskId, Timestamp, Warning,
};
use raftsman_protocol::{RpcError, parse_job, pb};
use raftsman_state_machine::rules::job_set::{JobPlan, Planner as JobPlanner, plan_job};
use raftsman_state_machine::rules::references;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::job_set::{
    AppliedJob, ApplyJobs, ApplyOutcome, ApplyRefusal, DefinitionExtension, JobDefinition,
};
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseError, Command, Key, ReadRows, Rows, Tables, planner};

use super::field_changes::{changed_secrets, field_changes};
use super::restart::Restart;
use super::{apply_options, apply_results, apply_warnings, list_revisions, task_key};
use crate::common::handler_support::rejection_error;
use crate::common::planning::{Repeats, plan_field, unconfirmed};
use crate::services::job::schedule_check::{calendar_of, changes_timing};
use crate::services::job::service::{normalize_cron, parse, stored_cron};

/// A request and the facts about its caller.
pub(super) struct Planner<'a> {
    pub(super) request: &'a pb::ApplyJobsRequest,
    pub(super) set: &'a JobSet,
    pub(super) guard: Arc<Guard>,
    /// False for a caller who may only read.
    pub(super) may_apply: bool,
    pub(super) submitter: String,
    pub(super) now: Timestamp,
    /// The gates and calendars that a dry run assumes.
    pub(super) assumed: BTreeMap<Key, Row>,
}

pub(super) enum Plan {
    /// One entry for each definition, in request order.
    Jobs(Vec<Planned>),
    /// A definition is outside the caller's scope, for this reason.
    Denied(String),
}

/// The prediction for one definition.
pub(super) struct Planned {
    pub(super) result: pb::ApplyResult,
    /// The definition, if applying it writes anything.
    pub(super) write: Option<JobDefinition>,
    /// The job that was last applied under this task key.
    pub(super) member_job: Option<JobId>,
    warnings: Vec<Warning>,
    restart: Option<Restart>,
}

/// One definition of the request after validation.
struct Parsed {
    task: Option<pb::TaskKey>,
    /// `None` if the violations prevent planning.
    definition: Option<JobDefinition>,
    violations: Vec<FieldError>,
}

impl Planned {
    /// Replaces the prediction with what the state machine did.
    pub(super) fn record(&mut self, applied: &AppliedJob) {
        let pb::ApplyResult { task, warnings, plan, renamed, awaits_choice, .. } =
            std::mem::take(&mut self.result);
        self.result = pb::ApplyResult {
            warnings,
            plan,
            renamed,
            awaits_choice,
            ..apply_results::result(task, applied)
        };
    }

    pub(super) fn is_refused(&self) -> bool {
        self.result.outcome() == pb::ApplyOutcome::Refused
    }
}

impl Planner<'_> {
    pub(super) fn plan(&self, rows: &Rows<'_>) -> Result<Plan, BaseError> {
        let (mut parsed, mut jobs) = (self.parse_all(rows)?, Vec::new());
        let planner = JobPlanner {
            rows,
            set: self.set,
            take_over: self.request.take_over,
            definitions: &[],
            assumed: &self.assumed,
        };
        for Parsed { definition, violations, .. } in &mut parsed {
            if let Some(definition) = definition {
                definition.extension.expired = self.has_expired(&planner, definition, violations)?;
            }
        }
        // A job may use a gate that any other job of the request declares.
        let definitions = parsed.iter().filter_map(|job| job.definition.as_ref());
        let claimed = planner.claimed(definitions.clone())?;
        let planner = JobPlanner { definitions: &planner.declaring(definitions)?, ..planner };
        let groups = apply_warnings::node_groups(rows)?;
        for Parsed { task, definition, mut violations } in parsed {
            let mut planned = None;
            if let Some(definition) = definition {
                let plan = self.plan_definition(&planner, &definition, &claimed)?;
                if let Some(text) = self.denial(&definition, &plan) {
                    return Ok(Plan::Denied(text));
                }
                let is_kept = matches!(plan.result.outcome, ApplyOutcome::Unchanged | ApplyOutcome::Ended);
                let stored = plan.stored.as_ref().map(|row| &*row.spec);
                violations.extend(rows.new_mistakes(&plan.desired, stored, plan.member.as_deref()));
                let stays_expired =
                    definition.extension.expired && plan.result.outcome != ApplyOutcome::Created;
                if violations.is_empty() || is_kept || stays_expired {
                    let error = reference_error(&planner, &definition, &plan)?;
                    let mut described = self.describe(&planner, definition, &plan)?;
                    described.restart = Restart::of(rows, &plan, self.now)?;
                    if plan.result.outcome == ApplyOutcome::Created
                        && plan.member.is_none()
                        && plan.suspends.is_none()
                    {
                        described.warnings.extend(apply_warnings::left_behind(
                            &planner,
                            &plan.desired,
                            &groups,
                            &self.guard.scope,
                        )?);
                    }
                    described.result.refusal = error.map(RpcError::into_refusal).or(described.result.refusal);
                    planned = Some(described);
                }
            }
            let planned = planned.unwrap_or_else(|| Planned {
                result: apply_results::refused(task, RpcError::invalid_fields(violations)),
                write: None,
                member_job: None,
                warnings: Vec::new(),
                restart: None,
            });
            jobs.push(planned);
        }
        Ok(Plan::Jobs(jobs))
    }

    /// Completes the results with the work that each definition affects, and with all warnings.
    pub(super) fn add_plans(&self, tables: &Tables, jobs: &mut [Planned]) -> Result<(), BaseError> {
        let command = ApplyJobs {
            request: RequestKey::None,
            set: self.set.clone(),
            take_over: self.request.take_over,
            reason: String::new(),
            jobs: jobs.iter().filter_map(|job| job.write.clone()).collect(),
        };
        let (mut plans, count) =
            (tables.plan_apply(&command, &self.assumed, self.now)?.plans.into_iter(), jobs.len());
        for (job, wanted) in jobs.iter_mut().zip(&self.request.jobs) {
            let mut plan: planner::Plan = job.write.as_ref().and_then(|_| plans.next()).unwrap_or_default();
            job.warnings.extend(job.restart.and_then(|restart| restart.warning(&plan)));
            plan.warnings.append(&mut job.warnings);
            Repeats::Refused
                .unless_allowed(self.request.allow_repeat || wanted.allow_repeat)
                .confirm(&mut plan);
            if job.write.is_some()
                && let Some(error) = unconfirmed(&plan)
            {
                job.result.set_outcome(pb::ApplyOutcome::Refused);
                job.result.refusal = Some(error.into_refusal());
            }
            job.result.warnings = plan.warnings.iter().map(|warning| warning.message.clone()).collect();
            job.result.plan = plan_field(plan, self.request.dry_run, count);
            apply_results::fit(&mut job.result, count);
        }
        Ok(())
    }

    /// Whether the violations only mean that time has passed the end of a schedule that was applied earlier.
    fn has_expired(
        &self,
        planner: &JobPlanner<'_, '_>,
        definition: &JobDefinition,
        violations: &[FieldError],
    ) -> Result<bool, BaseError> {
        if violations.iter().all(|it| it.field == "spread") {
            return Ok(false);
        }
        let (plan, end) = (planner.plan(definition)?, definition.spec.extension.end);
        Ok(plan.stored.map_or(plan.member.is_some(), |stored| {
            !changes_timing(&stored.spec, &plan.desired)
                || stored.spec.extension.end == end && end.is_some_and(|end| end <= self.now)
        }))
    }

    fn parse_all(&self, rows: &Rows<'_>) -> Result<Vec<Parsed>, BaseError> {
        let (mut parsed, mut keys) = (Vec::new(), BTreeSet::new());
        for wanted in &self.request.jobs {
            // An apply has its own rule for conflicts, and a definition belongs to no trace.
            let mut job = pb::Job { on_conflict: 0, trace: None, ..wanted.job.clone().unwrap_or_default() };
            let key = NodeGroup::new(&job.node_group).ok().zip(TaskId::new(&job.task_id).ok());
            let task = key.as_ref().map(|(group, task)| task_key(group, task));
            let mut violations = definition_violations(&job, &wanted.stored_secret_params);
            let extension = apply_options::extension(wanted, &mut violations);
            let old_key = key.as_ref().map(|(group, _)| group.clone()).zip(extension.renamed_from.clone());
            if let Some(key) = &key {
                violations.extend(self.complete_payloads(rows, key, &extension, &mut job)?.err());
            }
            if key.is_some_and(|key| !keys.insert(key)) {
                let problem = "is defined more than once for this node group; remove one definition";
                violations.push(FieldError::new("task_id", problem));
            }
            if old_key.is_some_and(|key| !keys.insert(key)) {
                let problem =
                    "names a task id that the request also defines or renames; apply the rename first";
                violations.push(FieldError::new("renamed_from", problem));
            }
            // A job without its payloads would only repeat that violation in other words.
            let lacks_payloads = violations.iter().any(|it| it.field.starts_with("payload"));
            let (spec, parse_violations) =
                if lacks_payloads { (None, Vec::new()) } else { self.parse(rows, job, &wanted.renamed_from) };
            let spec = spec.filter(|_| violations.is_empty());
            violations.extend(parse_violations);
            if let Some(spec) = spec.as_ref().filter(|_| violations.is_empty()) {
                let calendar = match spec
                    .extension
                    .calendar
                    .clone()
                    .and_then(|name| self.assumed.get(&Key::Calendar(name)))
                {
                    Some(Row::Calendar(row)) => Some(Arc::clone(&row.calendar)),
                    _ => calendar_of(rows, spec)?,
                };
                // Like an expression without occurrences, a window that has passed is acceptable if nothing changes.
                let from = rows.schedule_start(spec, self.now);
                violations.extend(check_schedule(spec, calendar.as_deref(), from).err());
            }
            let stored_secrets = wanted.stored_secret_params.clone();
            let definition =
                spec.map(|spec| JobDefinition { spec: Arc::new(spec), stored_secrets, extension });
            parsed.push(Parsed { task, definition, violations });
        }
        Ok(parsed)
    }

    /// Gives a job that was exported the payloads of the stored one. For a caller who may only read, stored secret payloads
    /// replace those of the definition, so that a dry run cannot confirm a guess.
    fn complete_payloads(
        &self,
        rows: &Rows<'_>,
        (group, task): &(NodeGroup, TaskId),
        extension: &DefinitionExtension,
        job: &mut pb::Job,
    ) -> Result<Result<(), FieldError>, BaseError> {
        if self.may_apply && !job.may_lack_payloads() {
            return Ok(Ok(()));
        }
        // The planner finds the stored job by the task key alone.
        let kind = Kind::new(WORKFLOW_KIND).expect("the constant is a valid name");
        let spec = Arc::new(JobSpec::new(group.clone(), task.clone(), kind));
        let key = JobDefinition { spec, stored_secrets: Vec::new(), extension: extension.clone() };
        let stored = plan_job(rows, self.set, &key, self.request.take_over)?.stored;
        let stored =
            stored.as_ref().map(|row| row.spec.as_ref()).filter(|spec| self.guard.scope.has_job(spec));
        let kept = match job.keep_stored_payloads(stored) {
            Ok(true) if !job.secret_payload() => Err(JobPatch::revealed_payload_error()),
            kept => kept.map(drop),
        };
        if let Some(stored) =
            stored.filter(|stored| stored.extension.secret_payload && (!self.may_apply || kept.is_err()))
        {
            job.assume_stored_payloads(stored);
        }
        Ok(kept)
    }

    /// Validates a job as a submit does. A cron schedule that has no occurrence left yields both a violation
    /// and the job, because its definition stays acceptable as long as it changes nothing.
    fn parse(
        &self,
        rows: &Rows<'_>,
        mut job: pb::Job,
        renamed_from: &str,
    ) -> (Option<JobSpec>, Vec<FieldError>) {
        let existing = stored_cron(rows, &job).or_else(|| {
            let (node_group, task_id) = (job.node_group.clone(), renamed_from.to_owned());
            stored_cron(rows, &pb::Job { node_group, task_id, ..pb::Job::default() })
        });
        let (spec, violations) = match parse(existing.as_ref(), job.clone(), self.now) {
            Ok(spec) => (Some(spec), Vec::new()),
            Err(violations) => {
                let has_valid_cron = match &mut job.schedule {
                    Some(pb::job::Schedule::Cron(cron)) => normalize_cron(cron, existing.as_ref()).is_ok(),
                    Some(_) | None => false,
                };
                (parse_job(job, self.now).ok().filter(|_| has_valid_cron), violations)
            }
        };
        (spec.map(|spec| JobSpec { submitted_by: self.submitter.clone(), ..spec }), violations)
    }

    /// Plans one definition. For a caller who may only read, the plan does not depend on the stored secret
    /// values, so a dry run can neither confirm a guess nor measure a value.
    fn plan_definition(
        &self,
        planner: &JobPlanner<'_, '_>,
        definition: &JobDefinition,
        claimed: &BTreeSet<JobId>,
    ) -> Result<JobPlan, BaseError> {
        let plan_job = |definition: &JobDefinition| planner.plan_among(definition, claimed);
        let plan = plan_job(definition)?;
        let Some(stored) = plan.stored.clone().filter(|_| !self.may_apply) else { return Ok(plan) };
        let given = definition.spec.secret_params.reveal().clone().into_iter();
        let (guessed, new): (BTreeMap<String, String>, BTreeMap<String, String>) =
            given.partition(|(name, _)| stored.spec.secret_params.reveal().contains_key(name));
        let spec = JobSpec { secret_params: SecretParams::new(new), ..JobSpec::clone(&definition.spec) };
        let stored_secrets = definition.stored_secrets.iter().cloned().chain(guessed.into_keys()).collect();
        let masked =
            JobDefinition { spec: Arc::new(spec), stored_secrets, extension: definition.extension.clone() };
        let mut plan = plan_job(&masked)?;
        if matches!(plan.result.outcome, ApplyOutcome::Refused(ApplyRefusal::Invalid(_))) {
            // The size limit counts the stored values, so plan as if they were empty.
            let empty = masked.stored_secrets.iter().map(|name| (name.clone(), String::new()));
            let secrets = empty.chain(masked.spec.secret_params.reveal().clone()).collect();
            let spec = JobSpec { secret_params: SecretParams::new(secrets), ..JobSpec::clone(&masked.spec) };
            let emptied = JobDefinition { spec: Arc::new(spec), stored_secrets: Vec::new(), ..masked };
            plan = plan_job(&emptied)?;
        }
        Ok(plan)
    }

    /// Checks the scope even if nothing is written, because the result describes the stored job. The
    /// middleware has checked the node group and kind of the definition.
    fn denial(&self, definition: &JobDefinition, plan: &JobPlan) -> Option<String> {
        let spec = &definition.spec;
        if self.may_apply {
            let submit = Submit::new(RequestKey::None, vec![Arc::clone(spec)]);
            if let Some(rejection) = self.guard.check_request(&Command::Submit(submit)) {
                return Some(rejection.to_string());
            }
        }
        let stored = &plan.stored.as_ref()?.spec;
        let is_protected = self.may_apply && self.guard.forbids_redefining(stored);
        (is_protected || !self.guard.scope.has_job(stored)).then(|| {
            format!(
                "task id {} in node group {} belongs to a job that the token is not for; use another task id",
                spec.task_id, spec.node_group
            )
        })
    }

    fn describe(
        &self,
        planner: &JobPlanner<'_, '_>,
        mut definition: JobDefinition,
        plan: &JobPlan,
    ) -> Result<Planned, BaseError> {
        let task = task_key(&definition.spec.node_group, &definition.spec.task_id);
        let mut result = apply_results::result(Some(task), &plan.result);
        result.renamed = plan.renamed_from.is_some() && result.refusal.is_none();
        let mut warnings = apply_warnings::ignored_parts(planner, &definition, plan)?;
        let open_edit = apply_warnings::open_edit(planner.rows, plan)?;
        result.awaits_choice = open_edit.is_some();
        warnings.extend(open_edit);
        if self.request.dry_run {
            result.needs_write = plan.needs_write;
            if let Some(stored) =
                plan.stored.as_ref().filter(|_| plan.result.outcome != ApplyOutcome::Unchanged)
            {
                let secrets =
                    if self.may_apply { changed_secrets(&stored.spec, &plan.desired) } else { Vec::new() };
                result.changes = field_changes(&stored.spec, &plan.desired, &secrets);
            }
            if !matches!(plan.result.outcome, ApplyOutcome::Ended | ApplyOutcome::Refused(_)) {
                result.changes.extend(gate_changes(planner, &definition, plan)?);
            }
            result.changes.extend(plan.suspends.map(|suspends| pb::FieldChange {
                field: "suspended".into(),
                before: (!suspends).to_string(),
                after: suspends.to_string(),
            }));
            result.manual_revisions = self.manual_revisions(planner.rows, plan)?;
        }
        // The scope was checked only for the job that the plan found.
        definition.extension.renamed_from.clone_from(&plan.renamed_from);
        if !self.may_apply {
            // The plan of the work must not reveal whether a guessed secret is right either.
            Arc::make_mut(&mut definition.spec).secret_params = plan.desired.secret_params.clone();
        }
        let member_job = plan.member.as_ref().map(|member| member.job);
        Ok(Planned {
            result,
            write: plan.needs_write.then_some(definition),
            member_job,
            warnings,
            restart: None,
        })
    }

    fn manual_revisions(&self, rows: &Rows<'_>, plan: &JobPlan) -> Result<Vec<pb::Revision>, BaseError> {
        let Some(member) = &plan.member else { return Ok(Vec::new()) };
        let job = rows.job(member.job)?.filter(|job| self.guard.scope.has_job(&job.spec));
        let Some(job) = job else { return Ok(Vec::new()) };
        let revisions = rows.revisions_since(member.job, &job, member.revision.saturating_add(1))?;
        let manual = revisions.iter().filter(|view| view.change.as_ref().is_none_or(|row| row.set.is_none()));
        Ok(manual.map(|view| list_revisions::revision(&job, view)).collect())
    }
}

/// Lists the changes of gates that the changes of the job's own fields do not show.
fn gate_changes(
    planner: &JobPlanner<'_, '_>,
    definition: &JobDefinition,
    plan: &JobPlan,
) -> Result<Vec<pb::FieldChange>, BaseError> {
    let is_hidden = |gate: &references::Declaration<'_>| match &plan.stored {
        Some(stored) => references::named_gates(&stored.spec).eq(references::named_gates(&definition.spec)),
        None => gate.current.is_some(),
    };
    let change = |gate: references::Declaration<'_>| pb::FieldChange {
        field: format!("gate {}", gate.name),
        before: if gate.current.is_some() { "other limits" } else { "missing" }.to_owned(),
        after: "as declared".to_owned(),
    };
    Ok(planner.pending_gates(definition)?.into_iter().filter(is_hidden).map(change).collect())
}

/// Returns the error that a submit would give if the plan refuses the job because of a gate or calendar. The plan
/// itself reports it only as invalid.
fn reference_error(
    planner: &JobPlanner<'_, '_>,
    definition: &JobDefinition,
    plan: &JobPlan,
) -> Result<Option<RpcError>, BaseError> {
    if !matches!(plan.result.outcome, ApplyOutcome::Refused(ApplyRefusal::Invalid(_))) {
        return Ok(None);
    }
    Ok(planner.reference_error(definition)?.as_ref().map(rejection_error))
}

/// Checks the rules that apply to a definition but not to a submitted job.
fn definition_violations(job: &pb::Job, stored_secrets: &[String]) -> Vec<FieldError> {
    let mut violations = Vec::new();
    if matches!(job.schedule, Some(pb::job::Schedule::TriggerDelay(_))) {
        let problem = "means a different time on each apply; use trigger_time instead";
        violations.push(FieldError::new("trigger_delay", problem));
    }
    if stored_secrets.len() > PARAMS_MAX {
        let problem = format!("has {} names; at most {PARAMS_MAX} are allowed", stored_secrets.len());
        violations.push(FieldError::new("stored_secret_params", problem));
    }
    if let Some(name) = stored_secrets.iter().find(|name| job.secret_params.contains_key(*name)) {
        let problem =
            format!("names {name:.64}, which also has a value in secret_params; remove one of them");
        violations.push(FieldError::new("stored_secret_params", problem));
    }
    violations
}
