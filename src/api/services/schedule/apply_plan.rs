//! Validates the definitions of an `ApplyJobs` call, checks them against the caller's scope, and predicts the
//! result of each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_calendar::check_schedule;
use raftsman_domain::limits::PARAMS_MAX;
use raftsman_domain::{FieldError, JobId, JobSet, JobSpec, NodeGroup, SecretParams, TaskId, Timestamp};
use raftsman_protocol::{RpcError, parse_job, pb};
use raftsman_state_machine::query::job_set::{JobPlan, plan_job_among};
use raftsman_state_machine::query::references;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::job_set::{ApplyOutcome, ApplyRefusal, JobDefinition};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::{BaseError, Command, Rows};

use super::field_changes::{changed_secrets, field_changes};
use super::{apply_results, list_revisions, task_key};
use crate::common::handler_support::rejection_error;
use crate::services::job::schedule_check::calendar_of;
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
}

/// One definition of the request after validation.
struct Parsed {
    task: Option<pb::TaskKey>,
    /// `None` if the violations prevent planning.
    definition: Option<JobDefinition>,
    violations: Vec<FieldError>,
}

impl Planned {
    pub(super) fn is_refused(&self) -> bool {
        self.result.outcome() == pb::ApplyOutcome::Refused
    }
}

impl Planner<'_> {
    pub(super) fn plan(&self, rows: &Rows<'_>) -> Result<Plan, BaseError> {
        let (parsed, mut jobs) = (self.parse_all(rows)?, Vec::new());
        // A job may use a gate that any other job of the request declares.
        let definitions = parsed.iter().filter_map(|job| job.definition.as_ref());
        let declaring: Vec<JobDefinition> =
            definitions.filter(|definition| definition.spec.level() >= level::GATES).cloned().collect();
        for Parsed { task, definition, violations } in parsed {
            let mut planned = None;
            if let Some(definition) = definition {
                let plan = self.plan_definition(rows, &definition, &declaring)?;
                if let Some(text) = self.denial(&definition, &plan) {
                    return Ok(Plan::Denied(text));
                }
                let is_kept = matches!(plan.result.outcome, ApplyOutcome::Unchanged | ApplyOutcome::Ended);
                if violations.is_empty() || is_kept {
                    let error = reference_error(rows, &definition, &declaring, &plan)?;
                    let mut described = self.describe(rows, definition, &plan)?;
                    described.result.refusal = error.map(RpcError::into_refusal).or(described.result.refusal);
                    planned = Some(described);
                }
            }
            let mut planned = planned.unwrap_or_else(|| Planned {
                result: apply_results::refused(task, RpcError::invalid_fields(violations)),
                write: None,
                member_job: None,
            });
            apply_results::fit(&mut planned.result, self.request.jobs.len());
            jobs.push(planned);
        }
        Ok(Plan::Jobs(jobs))
    }

    fn parse_all(&self, rows: &Rows<'_>) -> Result<Vec<Parsed>, BaseError> {
        let (mut parsed, mut keys) = (Vec::new(), BTreeSet::new());
        for wanted in &self.request.jobs {
            // An apply has its own rule for conflicts, and a definition belongs to no trace.
            let job = pb::Job { on_conflict: 0, trace: None, ..wanted.job.clone().unwrap_or_default() };
            let key = NodeGroup::new(&job.node_group).ok().zip(TaskId::new(&job.task_id).ok());
            let task = key.as_ref().map(|(group, task)| task_key(group, task));
            let mut violations = definition_violations(&job, &wanted.stored_secret_params);
            if key.is_some_and(|key| !keys.insert(key)) {
                let problem = "is defined more than once for this node group; remove one definition";
                violations.push(FieldError::new("task_id", problem));
            }
            let (spec, parse_violations) = self.parse(rows, job);
            let spec = spec.filter(|_| violations.is_empty());
            violations.extend(parse_violations);
            if let Some(spec) = spec.as_ref().filter(|_| violations.is_empty()) {
                // Like an expression without occurrences, a window that has passed is acceptable if nothing changes.
                violations.extend(check_schedule(spec, calendar_of(rows, spec)?.as_deref(), self.now).err());
            }
            let stored_secrets = wanted.stored_secret_params.clone();
            let definition = spec.map(|spec| JobDefinition { spec: Arc::new(spec), stored_secrets });
            parsed.push(Parsed { task, definition, violations });
        }
        Ok(parsed)
    }

    /// Validates a job as a submit does. A cron schedule that has no occurrence left yields both a violation
    /// and the job, because its definition stays acceptable as long as it changes nothing.
    fn parse(&self, rows: &Rows<'_>, mut job: pb::Job) -> (Option<JobSpec>, Vec<FieldError>) {
        let existing = stored_cron(rows, &job);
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
        rows: &Rows<'_>,
        definition: &JobDefinition,
        declaring: &[JobDefinition],
    ) -> Result<JobPlan, BaseError> {
        let plan_job = |definition: &JobDefinition| {
            plan_job_among(rows, self.set, definition, declaring, self.request.take_over)
        };
        let plan = plan_job(definition)?;
        let Some(stored) = plan.stored.clone().filter(|_| !self.may_apply) else { return Ok(plan) };
        let given = definition.spec.secret_params.reveal().clone().into_iter();
        let (guessed, new): (BTreeMap<String, String>, BTreeMap<String, String>) =
            given.partition(|(name, _)| stored.spec.secret_params.reveal().contains_key(name));
        let spec = JobSpec { secret_params: SecretParams::new(new), ..JobSpec::clone(&definition.spec) };
        let stored_secrets = definition.stored_secrets.iter().cloned().chain(guessed.into_keys()).collect();
        let masked = JobDefinition { spec: Arc::new(spec), stored_secrets };
        let mut plan = plan_job(&masked)?;
        if matches!(plan.result.outcome, ApplyOutcome::Refused(ApplyRefusal::Invalid(_))) {
            // The size limit counts the stored values, so plan as if they were empty.
            let empty = masked.stored_secrets.iter().map(|name| (name.clone(), String::new()));
            let secrets = empty.chain(masked.spec.secret_params.reveal().clone()).collect();
            let spec = JobSpec { secret_params: SecretParams::new(secrets), ..JobSpec::clone(&masked.spec) };
            let emptied = JobDefinition { spec: Arc::new(spec), stored_secrets: Vec::new() };
            plan = plan_job(&emptied)?;
        }
        Ok(plan)
    }

    /// Checks the scope even if nothing is written, because the result describes the stored job. The
    /// middleware has checked the node group and kind of the definition.
    fn denial(&self, definition: &JobDefinition, plan: &JobPlan) -> Option<String> {
        let spec = &definition.spec;
        if self.may_apply {
            let submit =
                Submit { request: RequestKey::None, jobs: vec![Arc::clone(spec)], rejected: Vec::new() };
            if let Some(rejection) = self.guard.check_request(&Command::Submit(submit)) {
                return Some(rejection.to_string());
            }
        }
        let stored = &plan.stored.as_ref()?.spec;
        let is_script = self.may_apply && self.guard.forbids_scripts_of(stored);
        (is_script || !self.guard.scope.has_job(stored)).then(|| {
            format!(
                "task id {} in node group {} belongs to a job that the token is not for; use another task id",
                spec.task_id, spec.node_group
            )
        })
    }

    fn describe(
        &self,
        rows: &Rows<'_>,
        definition: JobDefinition,
        plan: &JobPlan,
    ) -> Result<Planned, BaseError> {
        let task = task_key(&definition.spec.node_group, &definition.spec.task_id);
        let mut result = apply_results::result(Some(task), &plan.result);
        if self.request.dry_run {
            if let Some(stored) =
                plan.stored.as_ref().filter(|_| plan.result.outcome != ApplyOutcome::Unchanged)
            {
                let secrets =
                    if self.may_apply { changed_secrets(&stored.spec, &plan.desired) } else { Vec::new() };
                result.changes = field_changes(&stored.spec, &plan.desired, &secrets);
            }
            if plan.result.outcome == ApplyOutcome::Unchanged {
                result.changes = restored_gates(rows, &plan.desired)?;
            }
            result.manual_revisions = self.manual_revisions(rows, plan)?;
        }
        let member_job = plan.member.as_ref().map(|member| member.job);
        Ok(Planned { result, write: plan.needs_write.then_some(definition), member_job })
    }

    fn manual_revisions(&self, rows: &Rows<'_>, plan: &JobPlan) -> Result<Vec<pb::Revision>, BaseError> {
        let Some(member) = &plan.member else { return Ok(Vec::new()) };
        let job = rows.job_row(member.job)?.filter(|job| self.guard.scope.has_job(&job.spec));
        let Some(job) = job else { return Ok(Vec::new()) };
        let revisions = rows.revisions_since(member.job, &job, member.revision.saturating_add(1))?;
        Ok(revisions.iter().map(|view| list_revisions::revision(&job, view)).collect())
    }
}

/// Lists the gates that no longer are as an unchanged job declares them.
fn restored_gates(rows: &Rows<'_>, spec: &JobSpec) -> Result<Vec<pb::FieldChange>, BaseError> {
    let change = |gate: references::Declaration<'_>| pb::FieldChange {
        field: format!("gate {}", gate.name),
        before: if gate.current.is_some() { "other limits" } else { "missing" }.to_owned(),
        after: "as declared".to_owned(),
    };
    Ok(references::pending_declarations(spec, &|key| rows.get(key))?.into_iter().map(change).collect())
}

/// Returns the error that a submit would give if the plan refuses the job because of a gate or calendar. The plan
/// itself reports it only as invalid.
fn reference_error(
    rows: &Rows<'_>,
    definition: &JobDefinition,
    declaring: &[JobDefinition],
    plan: &JobPlan,
) -> Result<Option<RpcError>, BaseError> {
    if !matches!(plan.result.outcome, ApplyOutcome::Refused(ApplyRefusal::Invalid(_))) {
        return Ok(None);
    }
    let checked = references::check(&definition.spec, declaring, &|key| rows.get(key))?;
    Ok(checked.err().as_ref().map(rejection_error))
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
