//! Finds the job and run that a read is about, within the caller's scope.

use raftsman_domain::{FieldError, Parent, Principal, Right, RunId, Scope, Workflow};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{Reason, RpcError, parse_id, pb};
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::views::steps::StepsView;
use raftsman_state_machine::{BaseError, JobView, Purpose, ReadRows, Rows, RunView, StateMachine, Tables};
use tonic::Status;

use super::explainer::Explainer;
use super::nested_path::{NestedChild, NestedPath};
use crate::common::handler_support::{invalid_argument, parse_job_ref, read_rows};
use crate::services::job::not_found;

/// The maximum number of active children that are copied from the index.
const OLDEST_CHILDREN_MAX: usize = 2_000;

pub(super) enum Target {
    Run(RunId),
    /// The job's newest run.
    Newest(JobRef),
    /// The job's newest run that was not skipped.
    NewestUnskipped(JobRef),
    /// A descendant of a run.
    Nested(NestedPath),
}

pub(super) struct Subject {
    pub(super) job: JobView,
    /// `None` if the job has no such run yet.
    pub(super) run: Option<RunView>,
    /// The oldest active children of the run. They are read a moment after the rows, so they are only a hint.
    pub(super) children: Vec<RunId>,
    /// Set if a path names a child that has expired. `job` is then where the path starts, and `run` is `None`.
    pub(super) expired: Option<NestedChild>,
}

impl Subject {
    pub(super) fn steps(&self, rows: &Rows<'_>) -> Result<Option<StepsView>, BaseError> {
        match &self.expired {
            Some(child) => child.workflow.map_or(Ok(None), |id| rows.started_steps(id)),
            None => rows.steps_of(&self.job, self.run.as_ref()),
        }
    }

    /// Returns the subject's place in its tree, if it is a child.
    pub(super) fn parent(&self) -> Option<&Parent> {
        self.expired.as_ref().map(|child| &child.parent).or(self.job.row.spec.extension.parent.as_deref())
    }

    /// Returns the descendant that the path leads to from this run.
    fn descend(self, rows: &Rows<'_>, path: &NestedPath) -> Result<Option<Subject>, BaseError> {
        let Some(start) = &self.run else { return Ok(None) };
        let root = self.parent().map_or(start.id, |parent| parent.root);
        let Some(child) = path.follow(rows, start, root)? else { return Ok(None) };
        Ok(Some(match rows.job_view(child.row.job)?.zip(rows.run(child.run())?) {
            Some((job, run)) => Subject { job, run: Some(run), ..self },
            None => Subject { run: None, expired: Some(child), ..self },
        }))
    }
}

impl Target {
    /// Like [`Target::parse`], but the run may also be a path.
    pub(super) fn parse_with_path(
        named: (Option<String>, Option<String>, Option<pb::TaskKey>),
        of_job: fn(JobRef) -> Target,
    ) -> Result<Target, Status> {
        let path = NestedPath::parse(named.0.as_deref().unwrap_or_default());
        match path.map_err(|error| invalid_argument(vec![error]))? {
            Some(path) => Ok(Target::Nested(path)),
            None => Target::parse(named, of_job),
        }
    }

    /// `of_job` selects the run that a job stands for.
    pub(super) fn parse(
        (run, job, task): (Option<String>, Option<String>, Option<pb::TaskKey>),
        of_job: fn(JobRef) -> Target,
    ) -> Result<Target, Status> {
        match run {
            Some(run) => {
                parse_id("run_id", &run).map(Target::Run).map_err(|error| invalid_argument(vec![error]))
            }
            None if job.is_none() && task.is_none() => Err(invalid_argument(vec![FieldError::new(
                "target",
                "is missing; give run_id, job_id or task",
            )])),
            None => parse_job_ref(job, task).map(of_job),
        }
    }

    /// Reads the subject without its children, which only the indexes have.
    pub(super) fn find(&self, rows: &Rows<'_>, scope: &Scope) -> Result<Option<Subject>, BaseError> {
        let id = match self {
            Target::Run(run) | Target::Nested(NestedPath { run, .. }) => Some(run.job),
            Target::Newest(job) | Target::NewestUnskipped(job) => rows.resolve_job(job)?,
        };
        let Some(job) = id.map(|id| rows.job_view(id)).transpose()?.flatten() else { return Ok(None) };
        // Access to a tree is access to its root. A child that has outlived its root stands for itself.
        let root = job.row.spec.extension.parent.as_ref().map(|parent| rows.job(parent.root.job));
        if !scope.has_job(&root.transpose()?.flatten().as_ref().unwrap_or(&job.row).spec) {
            return Ok(None);
        }
        let resolve = |purpose| rows.resolve_run(job.id, purpose)?.map_or(Ok(None), |run| rows.run(run));
        let run = match self {
            Target::Run(run) | Target::Nested(NestedPath { run, .. }) => match rows.run(*run)? {
                None => return Ok(None),
                found => found,
            },
            Target::Newest(_) => resolve(Purpose::Explain)?,
            Target::NewestUnskipped(_) => resolve(Purpose::Inspect)?,
        };
        let subject = Subject { job, run, children: Vec::new(), expired: None };
        if let Target::Nested(path) = self { subject.descend(rows, path) } else { Ok(Some(subject)) }
    }

    /// Finds the subject, and then runs `read` on the rows of the same moment without blocking writers.
    pub(super) async fn read<T: Send>(
        &self,
        tracker: &JobTracker,
        consistency: i32,
        read: impl FnOnce(&Explainer<'_>, &Subject) -> Result<T, BaseError> + Send,
    ) -> Result<(T, Option<pb::ReadMark>), Status> {
        let scope = CallerContext::scope();
        let may_read_audit = scope.is_all() && may_operate();
        let note = |machine: &StateMachine| machine.tables().load_snapshot();
        let (found, mark) = read_rows(tracker, consistency, note, |rows: &Rows<'_>, load| {
            let Some(mut subject) = self.find(rows, &scope)? else { return Ok(None) };
            if let Some(run) = subject.run.as_ref().map(|run| run.id) {
                subject.children = tracker.with_state(|machine| oldest_children(machine.tables(), run));
            }
            let (indexes, late_after) =
                (tracker.index_reader(), tracker.options().alarms.thresholds.cron_lateness_max);
            let explainer =
                Explainer::new(rows, &load, &indexes, (tracker.now(), late_after), may_read_audit);
            read(&explainer, &subject).map(Some)
        })
        .await?;
        let missing = || match self {
            Target::Run(run) => not_found::run(tracker, *run),
            Target::Nested(path) => {
                let text = format!("run {} is unknown or expired, or has no child at that path", path.run);
                RpcError::not_applied(Reason::RunNotFound, text).into()
            }
            Target::Newest(job) | Target::NewestUnskipped(job) => not_found::job(tracker, job),
        };
        Ok((found.ok_or_else(missing)?, mark))
    }
}

pub(super) fn oldest_children(tables: &Tables, parent: RunId) -> Vec<RunId> {
    tables.indexes().workflows().children_after(parent, RunId::default()).take(OLDEST_CHILDREN_MAX).collect()
}

fn may_operate() -> bool {
    match CallerContext::current().map(|context| context.who) {
        Some(Principal::Token { role, .. }) => role.has(Right::Operate),
        Some(Principal::Anybody | Principal::Owner) | None => true,
    }
}

/// Returns the position of the step that a request names.
pub(super) fn step_position(definition: Option<&Workflow>, name: &str) -> Result<usize, FieldError> {
    let steps = definition.map_or(&[][..], |definition| &definition.steps[..]);
    steps.iter().position(|step| step.name.as_str() == name).ok_or_else(|| {
        let names: Vec<&str> = steps.iter().map(|step| step.name.as_str()).collect();
        let problem = if names.is_empty() {
            format!("is {name:?}, but the run has no steps; name the run of a workflow")
        } else {
            format!("is {name:?}, which is not a step of the run; its steps are {}", names.join(", "))
        };
        FieldError::new("step", problem)
    })
}
