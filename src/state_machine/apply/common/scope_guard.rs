//! The scope check for commands on jobs.
//!
//! A job can move to another node group, change its kind or take over a task id at any entry. So the part of the check that
//! depends on stored jobs runs in the state machine, directly before the command that it guards.

mod detours;

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Kind, NodeGroup, OnConflict, Step, TaskId};

use crate::rules::job_set::{StoredJob, applied_job};
use crate::schema::command::{JobRef, Update};
use crate::schema::command_table::commands_with;
use crate::schema::guard::Guard;
use crate::schema::level::COMPOSITION;
use crate::schema::reply::Rejection;
use crate::tables::base_store::BaseError;
use crate::{Command, JobState, ReadRows, Rows};

impl Guard {
    /// Checks the node groups and kinds that the command itself names. The result does not depend on any state.
    pub fn check_request(&self, command: &Command) -> Option<Rejection> {
        match command {
            Command::Submit(submit) => submit.jobs.iter().find_map(|job| self.check_spec(job)),
            Command::ApplyJobs(apply) => apply.jobs.iter().find_map(|job| self.check_spec(&job.spec)),
            Command::PruneJobs(prune) => prune.tasks.iter().find_map(|(group, _)| self.check_group(group)),
            Command::ChangeScheduleSet(it) => {
                it.jobs.iter().find_map(|job| self.check_group(&job.node_group))
            }
            Command::Update(Update { patch: Some(patch), .. }) => {
                let group = patch.node_group.as_ref().and_then(|group| self.check_group(group));
                group.or_else(|| self.check_kind(patch.kind.as_ref()?))
            }
            Command::Update(Update { patch: None, .. })
            | Command::Trigger(_)
            | Command::Signal(_)
            | commands_with!(scope, Target)
            | commands_with!(scope, No) => None,
        }
    }

    /// Whether [`Guard::check_state`] can reject this command in some state.
    pub fn depends_on_state(&self, command: &Command) -> bool {
        match command {
            // The holder of a task id is in the node group that the request names.
            Command::Submit(submit) => {
                let replaces = || submit.jobs.iter().any(|job| job.on_conflict == OnConflict::Replace);
                !self.scope.kinds.is_empty() || replaces()
            }
            Command::Update(_) | Command::ApplyJobs(_) | Command::Signal(_) => true,
            Command::Trigger(it) => it.overrides.is_some() || !self.scope.is_all(),
            Command::PruneJobs(_) | Command::ChangeScheduleSet(_) | commands_with!(scope, Target) => {
                !self.scope.is_all() || matches!(command, Command::Retry(_))
            }
            commands_with!(scope, No) => false,
        }
    }

    /// Checks the stored jobs that the command reaches. A retried request passes: it only gets its first
    /// response again, although its job may be gone by now.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn check_state(&self, rows: &Rows<'_>, command: &Command) -> Result<Option<Rejection>, BaseError> {
        let rejection = match self.check_named_jobs(rows, command)? {
            None if rows.meta().feature_level >= COMPOSITION => self.check_detours(rows, command)?,
            rejection => rejection,
        };
        unless_retried(rows, command, rejection)
    }

    fn check_named_jobs(&self, rows: &Rows<'_>, command: &Command) -> Result<Option<Rejection>, BaseError> {
        Ok(match command {
            Command::Submit(submit) => {
                submit.jobs.iter().find_map(|job| self.check_submit(rows, job).transpose()).transpose()?
            }
            Command::Update(update) => {
                self.check_target(rows, &update.job, |job| self.check_update(rows, job, update))?
            }
            // Overriding the input of a script is the same as submitting a script. Steps inherit the input.
            Command::Trigger(it) => self.check_target(rows, &it.operation.job, |job| {
                Ok(it
                    .overrides
                    .as_ref()
                    .and_then(|_| self.check_kind(&job.kind).or_else(|| self.check_steps(job))))
            })?,
            // A signal is input too, and can become the payload of a step.
            Command::Signal(signal) => self.check_target(rows, &signal.job, |job| {
                Ok(self.check_kind(&job.kind).or_else(|| self.check_steps(job)))
            })?,
            Command::ApplyJobs(apply) => {
                apply.jobs.iter().find_map(|job| self.check_apply(rows, &job.spec).transpose()).transpose()?
            }
            Command::PruneJobs(prune) => prune
                .tasks
                .iter()
                .find_map(|(group, task)| self.check_prune(rows, group, task).transpose())
                .transpose()?,
            Command::ChangeScheduleSet(it) => it
                .jobs
                .iter()
                .find_map(|seen| self.check_target(rows, &JobRef::Id(seen.job), |_| Ok(None)).transpose())
                .transpose()?,
            commands_with!(scope, Target) | commands_with!(scope, No) => match command.target_job() {
                Some(job) => self.check_target(rows, &job, |_| Ok(None))?,
                None => None,
            },
        })
    }

    /// Whether the job, its steps or the steps that it may return have a script kind that the token does not name.
    pub fn forbids_scripts_of(&self, job: &JobSpec) -> bool {
        self.script_kinds.contains(&job.kind)
            || job.step_targets().iter().any(|(_, kind)| self.script_kinds.contains(kind))
    }

    fn check_submit(&self, rows: &Rows<'_>, job: &JobSpec) -> Result<Option<Rejection>, BaseError> {
        let replaces = job.on_conflict == OnConflict::Replace;
        let is_forbidden = |holder: &JobSpec| {
            !self.scope.has_kind(&holder.kind) || replaces && self.forbids_scripts_of(holder)
        };
        check_holder(rows, &job.node_group, &job.task_id, is_forbidden)
    }

    fn check_apply(&self, rows: &Rows<'_>, job: &JobSpec) -> Result<Option<Rejection>, BaseError> {
        let (group, task) = (&job.node_group, &job.task_id);
        let is_forbidden = |job: &JobSpec| !self.scope.has_job(job) || self.forbids_scripts_of(job);
        let is_denied = jobs_reached_by(rows, group, task)?.iter().any(|job| is_forbidden(job));
        Ok(is_denied.then(|| foreign_job(group, task)))
    }

    fn check_prune(
        &self,
        rows: &Rows<'_>,
        group: &NodeGroup,
        task: &TaskId,
    ) -> Result<Option<Rejection>, BaseError> {
        let is_denied = applied_job(rows, group, task)?.is_some_and(|job| !self.scope.has_job(&job.row.spec));
        Ok(is_denied.then(|| foreign_job(group, task)))
    }

    /// A job outside the scope is rejected exactly like one that does not exist. So is a child whose root is outside it.
    fn check_target(
        &self,
        rows: &Rows<'_>,
        job: &JobRef,
        check_job: impl FnOnce(&JobSpec) -> Result<Option<Rejection>, BaseError>,
    ) -> Result<Option<Rejection>, BaseError> {
        let row = resolve(rows, job)?.map(|id| rows.job(id)).transpose()?.flatten();
        let parent = row.as_ref().and_then(|row| row.spec.extension.parent.as_ref());
        let root = parent.map(|parent| rows.job(parent.root.job)).transpose()?.flatten();
        let has_root = root.is_none_or(|root| self.scope.has_job(&root.spec));
        match row.filter(|row| has_root && self.scope.has_job(&row.spec)) {
            Some(row) => check_job(row.spec.as_ref()),
            None if self.scope.is_all() => Ok(None),
            None => Ok(Some(Rejection::NoJobInScope(match job {
                JobRef::Id(id) => id.to_string(),
                JobRef::Key(_, task) => task.to_string(),
            }))),
        }
    }

    fn check_update(
        &self,
        rows: &Rows<'_>,
        job: &JobSpec,
        update: &Update,
    ) -> Result<Option<Rejection>, BaseError> {
        // Steps inherit the job's payload and params, so any update can change what they execute.
        if let Some(rejection) = self.check_kind(&job.kind).or_else(|| self.check_steps(job)) {
            return Ok(Some(rejection));
        }
        let Some(patch) = &update.patch else { return Ok(None) };
        let has_steps = job.uses_workflow_fields()
            || patch.extension.failure_handler.is_some()
            || patch.extension.workflow.is_some()
            || patch.extension.may_spawn.is_some();
        // A patch that cannot be applied is rejected by the update itself.
        if has_steps && let Ok(updated) = patch.applied_to(job) {
            let redirected =
                steps_feedback_group(&updated).filter(|group| Some(*group) != steps_feedback_group(job));
            let rejection = self.check_steps(&updated).or_else(|| self.check_feedback_group(redirected?));
            if rejection.is_some() {
                return Ok(rejection);
            }
        }
        let client_group = patch.submit_node_group.as_ref().unwrap_or(&job.submit_node_group).as_ref();
        let feedback_group = client_group.filter(|_| patch.need_feedback.unwrap_or(job.need_feedback));
        let redirected = feedback_group.filter(|group| Some(*group) != job.feedback_group());
        if let Some(rejection) = redirected.and_then(|group| self.check_feedback_group(group)) {
            return Ok(Some(rejection));
        }
        match &patch.node_group {
            Some(group) => {
                check_holder(rows, group, &job.task_id, |holder| !self.scope.has_kind(&holder.kind))
            }
            None => Ok(None),
        }
    }

    fn check_spec(&self, job: &JobSpec) -> Option<Rejection> {
        self.check_group(&job.node_group)
            .or_else(|| self.check_kind(&job.kind))
            .or_else(|| self.check_feedback_group(job.feedback_group()?))
            .or_else(|| self.check_steps(job))
            .or_else(|| self.check_feedback_group(steps_feedback_group(job)?))
    }

    /// Checks everything that the job's steps and failure handler execute and that it may spawn. A step without a kind
    /// executes nothing, but it still creates jobs in its node group.
    fn check_steps(&self, job: &JobSpec) -> Option<Rejection> {
        let targets = job.step_targets();
        let rejection = targets
            .iter()
            .find_map(|(group, kind)| self.check_group(group).or_else(|| self.check_kind(kind)));
        rejection.or_else(|| {
            all_steps(job).into_iter().find_map(|step| self.check_group(step.node_group.as_ref()?))
        })
    }

    fn check_group(&self, group: &NodeGroup) -> Option<Rejection> {
        (!self.scope.has_group(group))
            .then(|| Rejection::OutOfScope(format!("the token is not for node group {group}")))
    }

    fn check_feedback_group(&self, group: &NodeGroup) -> Option<Rejection> {
        (!self.scope.has_group(group)).then(|| {
            Rejection::OutOfScope(format!(
                "the token may not send feedback to node group {group}; use a token that also names this group"
            ))
        })
    }

    fn check_kind(&self, kind: &Kind) -> Option<Rejection> {
        if !self.scope.has_kind(kind) {
            return Some(Rejection::OutOfScope(format!("the token is not for kind {kind}")));
        }
        self.script_kinds.contains(kind).then(|| {
            Rejection::OutOfScope(format!(
                "kind {kind} runs scripts; use an admin token or one that names this kind"
            ))
        })
    }
}

fn unless_retried(
    rows: &Rows<'_>,
    command: &Command,
    rejection: Option<Rejection>,
) -> Result<Option<Rejection>, BaseError> {
    let Some(rejection) = rejection else { return Ok(None) };
    let first_reply = command.request_key().map(|key| rows.first_reply(key)).transpose()?.flatten();
    Ok(first_reply.is_none().then_some(rejection))
}

fn resolve(rows: &Rows<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(id) => Ok(Some(*id)),
        JobRef::Key(group, task) => rows.find_job(group, task),
    }
}

/// A definition reaches the last job with its key, and a member that was moved away and would be moved back. The
/// former counts even if it has ended, because the definition could inherit its secret params.
fn jobs_reached_by(
    rows: &Rows<'_>,
    group: &NodeGroup,
    task: &TaskId,
) -> Result<Vec<Arc<JobSpec>>, BaseError> {
    let last = rows.find_job(group, task)?.map(|id| rows.job(id)).transpose()?.flatten();
    let member = applied_job(rows, group, task)?.filter(StoredJob::is_active).map(|job| job.row);
    Ok(last.into_iter().chain(member).map(|row| Arc::clone(&row.spec)).collect())
}

fn all_steps(job: &JobSpec) -> Vec<&Step> {
    job.extension.workflow.as_ref().map(|workflow| workflow.all_steps()).unwrap_or_default()
}

/// The node group to which the job's children can send feedback. Any returned step may ask for feedback.
fn steps_feedback_group(job: &JobSpec) -> Option<&NodeGroup> {
    let can_ask = !job.extension.may_spawn.is_empty()
        || all_steps(job).iter().any(|step| step.need_feedback || !step.may_spawn.is_empty());
    job.submit_node_group.as_ref().filter(|_| can_ask)
}

/// The message names neither the job nor its kind or current node group.
fn foreign_job(group: &NodeGroup, task: &TaskId) -> Rejection {
    Rejection::OutOfScope(format!(
        "task id {task} in node group {group} belongs to a job that the token is not for; use another token or task id"
    ))
}

/// Rejects the command if an active job of a forbidden kind holds the task id. The message names neither that
/// job nor its kind.
fn check_holder(
    rows: &Rows<'_>,
    group: &NodeGroup,
    task: &TaskId,
    is_forbidden: impl Fn(&JobSpec) -> bool,
) -> Result<Option<Rejection>, BaseError> {
    let Some(id) = rows.find_job(group, task)? else { return Ok(None) };
    if !rows.job(id)?.is_some_and(|row| is_forbidden(row.spec.as_ref())) {
        return Ok(None);
    }
    let is_active = rows.job_view(id)?.is_some_and(|view| !matches!(view.state, JobState::Ended(_)));
    Ok(is_active.then(|| {
        Rejection::OutOfScope(format!(
            "task id {task} in node group {group} belongs to a job of a kind that the token is not for; \
             use another task id"
        ))
    }))
}
