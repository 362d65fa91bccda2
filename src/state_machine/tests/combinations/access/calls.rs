//! Generates the token's calls. Every input that it chooses carries the mark.

use std::sync::Arc;

use raftsman_domain::{
    Children, FanOut, JobId, JobPatch, JobSet, JobSpec, Millis, OnConflict, RunId, RunOverrides,
    SecretParams, Step, TaskId, Timestamp,
};

use super::coverage::{Call, TOKEN_CALLS};
use super::definitions::{HANDLER, MARK, SECRET_NAME, SPAWN, group, plain_job, step, workflow};
use super::world::{SIGNAL, World};
use crate::rules::backfills::{self, backfill_job};
use crate::schema::checkpoint::Signal;
use crate::schema::command::{
    Cancel, Dismiss, JobRef, RequestKey, Retry, RetryFrom, RetryTarget, RunRef, Submit, Suspend, Terminate,
    Trigger, Update,
};
use crate::schema::job_set::{ApplyJobs, JobDefinition, PruneJobs};
use crate::schema::level::{CHECKPOINTS, Rule, V0_2_0};
use crate::schema::schedule_set::{ChangeScheduleSet, MembershipChange, ScheduleRef};
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation, terminate};
use crate::{Command, Order, ReadRows};

impl World {
    /// Returns a command and a description of its arguments. It prefers the calls that can succeed in the current state.
    pub(super) fn random_call(&mut self) -> Option<(Command, String)> {
        let root = if self.dice.one_in(3) { self.dice.pick(&self.roots) } else { self.roots[0] };
        let active: Vec<RunId> = self.active_runs().into_iter().map(|(run, _)| run).collect();
        let newest = self.fixture.machine.tables().runs(root, Order::Newest, None, 1).unwrap().rows.pop();
        let newest = newest.map_or(RunId { job: root, number: 0 }, |run| run.id);
        let (run, likely) = if active.contains(&newest) {
            (
                self.dice.pick(&active),
                [Call::Update, Call::Update, Call::Resume, Call::Resume, Call::TriggerWith],
            )
        } else {
            (newest, [Call::RetrySteps, Call::RetrySteps, Call::Retry, Call::Trigger, Call::TriggerWith])
        };
        let kind = if self.dice.one_in(3) { self.dice.pick(TOKEN_CALLS) } else { self.dice.pick(&likely) };
        let (request, reason, job) = (RequestKey::None, String::new(), run.job);
        let target = self.dice.pick(&[
            RetryTarget::Run(run),
            RetryTarget::Unresolved(run),
            RetryTarget::LastDead(JobRef::Id(job)),
        ]);
        let mut details = run.to_string();
        let uses_checkpoints = self.dice.seed % 2 == 1 && self.fixture.machine.feature_level() >= CHECKPOINTS;
        let command = match kind {
            Call::Submit => {
                let jobs = vec![Arc::new(self.submission(root)?)];
                Command::Submit(Submit::new(request, jobs))
            }
            Call::ApplyJobs => apply(self.definition()),
            Call::PruneJobs if self.dice.seed % 2 == 1 => {
                // The call is rare, so it prefers a job that is outside the scope.
                let scope = self.token.guard().scope;
                let is_outside = |job: &JobId| self.spec(*job).is_some_and(|spec| !scope.has_job(&spec));
                let job = active.iter().map(|run| run.job).find(is_outside).unwrap_or(job);
                let row = self.fixture.machine.tables().job(job).unwrap()?;
                let (node_group, task_id) = (row.spec.node_group.clone(), row.spec.task_id.clone());
                let change = match self.fixture.machine.tables().set_member(&node_group, &task_id).unwrap() {
                    Some(_) => MembershipChange::Prune { undeclared_for: Millis::from_secs(1) },
                    None => MembershipChange::Join { prune_after: Millis::from_secs(1) },
                };
                let jobs = vec![ScheduleRef { node_group, task_id, job, revision: row.revision }];
                Command::ChangeScheduleSet(ChangeScheduleSet { set: job_set(), change, jobs })
            }
            Call::PruneJobs => {
                let spec = self.spec(job)?;
                let tasks = vec![(spec.node_group.clone(), spec.task_id.clone())];
                Command::PruneJobs(PruneJobs { request, set: job_set(), reason, tasks })
            }
            Call::Update => {
                let (field, patch) = self.patch();
                details = format!("{field} of {job}");
                update(job, patch)
            }
            Call::TriggerWith if uses_checkpoints && active.contains(&run) => {
                let (job, number) = (JobRef::Id(job), Some(run.number));
                Command::Signal(Box::new(Signal {
                    request,
                    job,
                    number,
                    name: SIGNAL.into(),
                    payload: MARK.into(),
                }))
            }
            Call::Retry if uses_checkpoints => {
                Command::Retry(Retry { request, target, reason, from: RetryFrom::Start })
            }
            Call::TriggerWith => {
                let params = [("mode".to_owned(), MARK.to_owned())].into();
                let overrides =
                    Arc::new(RunOverrides { payload: Some(MARK.into()), content_type: None, params });
                Command::Trigger(Trigger { operation: operation(job), overrides: Some(overrides) })
            }
            Call::RetrySteps => {
                let steps = self.choices();
                details = format!("{run} {steps:?}");
                Command::Retry(Retry { request, target, reason, from: RetryFrom::Steps(steps) })
            }
            Call::Retry => Command::Retry(Retry { request, target, reason, from: RetryFrom::Failure }),
            Call::Dismiss => Command::Dismiss(Dismiss { request, run: RunRef::Id(run), reason }),
            Call::StopWorkflow => Command::Terminate(Terminate { request, run, reason, cleanup: true }),
            Call::Terminate => terminate(run),
            Call::Cancel if uses_checkpoints && self.fixture.machine.feature_level() >= V0_2_0 => {
                Command::Cancel(Cancel { request, job: JobRef::Id(job), reason, rejects_approval: true })
            }
            Call::Cancel => cancel(job),
            Call::Suspend
                if uses_checkpoints
                    && Rule::PausesCanEnd.applies_at(self.fixture.machine.feature_level()) =>
            {
                Command::Suspend(Suspend { operation: operation(job), by: "ann".into(), until: None })
            }
            Call::Suspend => Command::suspend(operation(job)),
            Call::Resume => Command::Resume(operation(job)),
            Call::Trigger => Command::trigger(operation(job)),
            Call::Delete => Command::Delete(operation(job)),
        };
        Some((command, details))
    }

    fn choices(&mut self) -> StepChoices {
        let mut choices = StepChoices::default();
        for step in &self.revisions.open.definition().unwrap().steps {
            match self.dice.below(5) {
                0 => choices.skip.push(step.name.clone()),
                1 => choices.rerun.push(step.name.clone()),
                _ => {}
            }
        }
        choices
    }

    /// A replacement, a backfill of `root`, or a backfill of the token's own job that claims to be one of `root`.
    fn submission(&mut self, root: JobId) -> Option<JobSpec> {
        let source = match self.dice.below(3) {
            0 => return Some(JobSpec { on_conflict: OnConflict::Replace, ..self.own_job("flow") }),
            1 => self.spec(root).filter(|job| job.is_periodic() && self.token.may_submit(job))?,
            _ => Arc::new(self.own_job("other")),
        };
        let fan_out = FanOut::of(Children::PlannedTimes(Arc::new(vec![Timestamp::ZERO])));
        let mut backfill = backfill_job(&source, TaskId::new("other").unwrap(), fan_out);
        backfill.extension.description = backfills::description(
            raftsman_domain::BackfillOrigin { job: root, missing_only: false },
            &(Timestamp::ZERO..self.fixture.machine.now()),
        );
        Some(backfill)
    }

    /// A definition that keeps the stored secret of the admin's job, under its task id or a new one.
    fn definition(&mut self) -> JobDefinition {
        let task = self.dice.pick(&["flow", "other"]);
        let spec = JobSpec { secret_params: SecretParams::default(), ..self.own_job(task) };
        let mut definition = JobDefinition::new(Arc::new(spec), vec![SECRET_NAME.to_owned()]);
        definition.extension.renamed_from = (task == "other").then(|| TaskId::new("flow").unwrap());
        definition.extension.suspended = self.dice.one_in(6);
        definition
    }

    fn own_job(&mut self, task: &str) -> JobSpec {
        let job = if self.dice.one_in(2) { self.revisions.open.clone() } else { plain_job(task) };
        let job = JobSpec { task_id: TaskId::new(task).unwrap(), payload: MARK.into(), ..job };
        if self.dice.one_in(3) { self.patch().1.applied_to(&job).unwrap_or(job) } else { job }
    }

    fn patch(&mut self) -> (&'static str, JobPatch) {
        let (mut patch, forbidden) = (JobPatch::default(), self.token.forbidden_target());
        let marked = |name: &str| [(name.to_owned(), MARK.to_owned())].into();
        let field = self.dice.pick(&[
            "payload",
            "payload",
            "params",
            "secrets",
            "group",
            "target",
            "steps",
            "foreign steps",
            "may_spawn",
        ]);
        match field {
            "params" => patch.params = Some(marked("mode")),
            "secrets" => patch.secret_params = Some(SecretParams::new(marked(SECRET_NAME))),
            "group" => patch.node_group = Some(group("side")),
            "target" => (patch.kind, patch.node_group) = (Some(forbidden.kind), forbidden.node_group),
            "steps" => patch.extension.workflow = Some(self.revisions.open.definition()),
            "foreign steps" => {
                let step =
                    Step { kind: Some(forbidden.kind), node_group: forbidden.node_group, ..step("extra") };
                patch.extension.workflow = Some(Some(workflow(vec![step])));
            }
            "may_spawn" => {
                (patch.extension.may_spawn, patch.params) = (Some(vec![forbidden]), Some(marked(SPAWN)))
            }
            _ if self.dice.seed % 3 == 2
                && Rule::FailuresHaveHandlers.applies_at(self.fixture.machine.feature_level()) =>
            {
                patch.extension.failure_handler = Some(HANDLER.parse().ok());
            }
            _ => {}
        }
        patch.payload = (!["params", "secrets", "group"].contains(&field)).then(|| MARK.into());
        (field, patch)
    }
}

pub(super) fn apply(definition: JobDefinition) -> Command {
    let (request, jobs) = (RequestKey::None, vec![definition]);
    Command::ApplyJobs(ApplyJobs { request, set: job_set(), take_over: false, reason: String::new(), jobs })
}

pub(super) fn update(job: JobId, patch: JobPatch) -> Command {
    let (job, patch) = (JobRef::Id(job), Some(Box::new(patch)));
    Command::Update(Update {
        request: RequestKey::None,
        job,
        expected_revision: 0,
        patch,
        reason: String::new(),
    })
}

fn job_set() -> JobSet {
    JobSet::new("files").unwrap()
}
