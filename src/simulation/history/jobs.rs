//! Tracks jobs and their revisions, and checks the replies to submit, cancel, terminate and retry.

use std::sync::Arc;

use raftsman_domain::{ExecutionId, JobId, JobSpec, JobType, RunId, Schedule};
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::command::{JobRef, RetryTarget, Submit};
use raftsman_state_machine::schema::reply::{CancelReply, Rejection, SubmitReply};

use super::{CheckFailure, ExecutionEnd, History, Revision};
use crate::coverage::RareEvent;

impl History {
    pub(super) fn submitted(&mut self, submit: &Submit, reply: &Reply) -> Result<(), CheckFailure> {
        let Reply::Submitted(responses) = reply else {
            return Err(format!("a submit returned {reply:?}"));
        };
        for (spec, response) in submit.jobs.iter().zip(responses) {
            match response {
                SubmitReply::Accepted(job) => {
                    if self.execution_with_key_of(*job, spec).is_some() {
                        self.count_event(RareEvent::SubmittedWhileCancelling);
                    }
                    self.accepted(*job, spec)?;
                }
                SubmitReply::Exists(job) | SubmitReply::Conflict(job) | SubmitReply::Unchanged(job, _) => {
                    if !self.jobs.contains_key(job) {
                        return Err(format!("job {job} was reported as existing but was never accepted"));
                    }
                    self.count_event(RareEvent::Exists);
                }
                SubmitReply::Replaced(job, number) => {
                    self.replaced(*job, self.new_revision(*number, spec))?
                }
                SubmitReply::Rejected => return Err("a valid job was rejected".into()),
                SubmitReply::KnownRow => {}
                SubmitReply::Refused(why) => return Err(format!("a valid job was refused: {why}")),
            }
        }
        Ok(())
    }

    pub(crate) fn accepted(&mut self, job: JobId, spec: &Arc<JobSpec>) -> Result<(), CheckFailure> {
        match self.jobs.insert(job, vec![self.new_revision(1, spec)]) {
            Some(_) => Err(format!("job {job} was accepted twice")),
            None => Ok(()),
        }
    }

    fn new_revision(&self, number: u32, spec: &Arc<JobSpec>) -> Revision {
        Revision {
            number,
            spec: Arc::clone(spec),
            from: self.now,
            until: None,
            keeps_first_time: false,
            may_keep_next_time: false,
            anchor: self.now,
        }
    }

    /// Returns an executing run of another job with the task key of `spec`. No workload moves or renames a job.
    pub(super) fn execution_with_key_of(&self, job: JobId, spec: &JobSpec) -> Option<RunId> {
        let has_key = |run: &&RunId| {
            let other = self.jobs.get(&run.job).and_then(|revisions| revisions.last());
            other.is_some_and(|it| it.spec.task_id == spec.task_id && it.spec.node_group == spec.node_group)
        };
        self.current.keys().filter(|run| run.job != job).find(has_key).copied()
    }

    fn replaced(&mut self, job: JobId, mut revision: Revision) -> Result<(), CheckFailure> {
        self.count_event(RareEvent::Replaced);
        if self.executing_of(job).next().is_some() {
            self.count_event(RareEvent::ReplacedWhileExecuting);
        }
        // Running executions of the old revision continue but get no further attempt, unless only the times change.
        let keeps_runs = self.jobs.get(&job).and_then(|revisions| revisions.last()).is_some_and(|last| {
            last.spec.is_periodic()
                && revision.spec.is_periodic()
                && (&last.spec.kind, &last.spec.params) == (&revision.spec.kind, &revision.spec.params)
        });
        let executing: Vec<RunId> = self.executing_of(job).filter(|_| !keeps_runs).collect();
        self.no_more_attempts.extend(executing);
        self.cancelled.remove(&job);
        let settled_until = self.processed_until(job);
        let Some(revisions) = self.jobs.get_mut(&job) else {
            return Err(format!("job {job} was replaced and never accepted"));
        };
        if let Some(last) = revisions.last_mut() {
            revision.keeps_first_time = matches!((&last.spec.schedule, &revision.spec.schedule), (Schedule::Repeat(old), Schedule::Repeat(new)) if old.first == new.first);
            if let (Schedule::Repeat(old), Schedule::Repeat(new)) =
                (&last.spec.schedule, &revision.spec.schedule)
            {
                revision.may_keep_next_time = (old.interval, old.count) == (new.interval, new.count)
                    && (new.first.is_none() || new.first == old.first);
            }
            if last.spec.schedule == revision.spec.schedule {
                revision.anchor = last.anchor;
            }
            last.until = last.until.or(Some(settled_until));
            if revision.number != last.number + 1 {
                return Err(format!("revision {} of job {job} follows {}", revision.number, last.number));
            }
        }
        revisions.push(revision);
        Ok(())
    }

    pub(super) fn cancel(&mut self, target: &JobRef, reply: &Reply) -> Result<(), CheckFailure> {
        let Reply::Cancelled(response) = reply else { return Err(format!("a cancel returned {reply:?}")) };
        match response {
            CancelReply::Cancelled(job) => {
                self.count_event(RareEvent::Cancelled);
                if let Some(run) = self.executing_of(*job).next() {
                    return Err(format!("job {job} returned CANCELLED while run {run} was executing"));
                }
                self.check_never_dispatched(*job)?;
                self.stop(*job)
            }
            CancelReply::CancelRequested(job) => {
                self.count_event(RareEvent::CancelRequested);
                let is_executing = self.executing_of(*job).next().is_some();
                self.count_event(if is_executing {
                    RareEvent::CancelWhileExecuting
                } else {
                    RareEvent::CancelBetweenAttempts
                });
                // A workflow has started as soon as it has created children.
                if self.runs_of(*job).next().is_none() && self.workflow_spec(*job).is_none() {
                    return Err(format!("job {job} returned CANCEL_REQUESTED but never ran"));
                }
                self.stop(*job)
            }
            CancelReply::AlreadyFinished(job, _) => {
                self.count_event(RareEvent::AlreadyFinished);
                match self.executing_of(*job).next() {
                    Some(run) => {
                        Err(format!("job {job} returned ALREADY_FINISHED while run {run} was executing"))
                    }
                    None => Ok(()),
                }
            }
            CancelReply::NotFound => {
                self.count_event(RareEvent::NotFound);
                match target {
                    JobRef::Id(job) if self.jobs.contains_key(job) && !self.deleted.contains(job) => {
                        Err(format!("job {job} exists but returned NOT_FOUND"))
                    }
                    JobRef::Id(_) | JobRef::Key(..) => Ok(()),
                }
            }
        }
    }

    /// Each job that a bulk cancel has stopped must meet the guarantees of a cancel that returns CANCELLED.
    pub(super) fn cancelled_in_bulk(&mut self, jobs: &[JobId], reply: &Reply) -> Result<(), CheckFailure> {
        let Reply::JobsCancelled(are_cancelled) = reply else {
            return Err(format!("a bulk cancel returned {reply:?}"));
        };
        for (job, _) in jobs.iter().zip(are_cancelled).filter(|(_, is_cancelled)| **is_cancelled) {
            self.count_event(RareEvent::CancelledInBulk);
            self.cancel(&JobRef::Id(*job), &Reply::Cancelled(CancelReply::Cancelled(*job)))?;
        }
        Ok(())
    }

    /// Checks that a one-shot job had no execution, except those that were returned before they started.
    fn check_never_dispatched(&mut self, job: JobId) -> Result<(), CheckFailure> {
        let only = self.jobs.get(&job).and_then(|revisions| match revisions.as_slice() {
            [only] => Some(only.spec.job_type()),
            _ => None,
        });
        let is_one_shot = matches!(only, Some(JobType::RealTime | JobType::TriggerTime));
        if !is_one_shot || self.manual_retries.keys().chain(self.triggered.keys()).any(|run| run.job == job) {
            return Ok(());
        }
        let executions: Vec<ExecutionId> =
            self.runs_of(job).flat_map(|run| self.executions_by_run[&run].iter().copied()).collect();
        for execution in executions {
            if self.executions[&execution].end != Some(ExecutionEnd::Returned) {
                return Err(format!("job {job} returned CANCELLED although {execution} had been dispatched"));
            }
            if self.begun.contains(&execution) {
                return Err(format!("job {job} returned CANCELLED although {execution} had started"));
            }
        }
        Ok(())
    }

    /// Records that no run of the job may be dispatched from now on.
    fn stop(&mut self, job: JobId) -> Result<(), CheckFailure> {
        self.cancelled.insert(job, self.command_number);
        let executing: Vec<RunId> = self.executing_of(job).collect();
        self.no_more_attempts.extend(executing);
        let settled_until = self.processed_until(job);
        let revisions = self.jobs.get_mut(&job).ok_or_else(|| format!("unknown job {job} was cancelled"))?;
        if let Some(last) = revisions.last_mut() {
            last.until = last.until.or(Some(settled_until));
        }
        // A cancelled job has nothing left to start, so it no longer counts as suspended.
        self.suspended.remove(&job);
        self.unplanned.remove(&job);
        Ok(())
    }

    pub(super) fn terminate(&mut self, run: RunId, reply: &Reply) -> Result<(), CheckFailure> {
        match reply {
            Reply::Terminating(execution) if self.current.get(&run) == Some(execution) => {
                self.count_event(RareEvent::Terminated);
                self.no_more_attempts.insert(run);
                Ok(())
            }
            // The run has returned steps since the request was sent.
            Reply::Terminating(_) if self.published(run).has_steps => {
                self.no_more_attempts.insert(run);
                Ok(())
            }
            // The run was parked or requeued since the request was sent.
            Reply::Terminating(_)
                if self.resumable.contains(&run.job) && !self.current.contains_key(&run) =>
            {
                self.no_more_attempts.insert(run);
                self.withdrawn.insert(run);
                Ok(())
            }
            Reply::Rejected(Rejection::NotExecuting(_) | Rejection::UnknownRun(_)) => {
                match self.current.get(&run) {
                    Some(execution) => {
                        Err(format!("run {run} is executing as {execution} but could not be terminated"))
                    }
                    None => Ok(()),
                }
            }
            other => Err(format!("terminating run {run} returned {other:?}")),
        }
    }

    pub(super) fn retried(&mut self, of: &RetryTarget, reply: &Reply) -> Result<(), CheckFailure> {
        let Reply::Retried(run) = reply else { return Ok(()) };
        self.count_event(RareEvent::ManualRetries);
        let is_of_another = matches!(of, RetryTarget::Run(of) if of.job != run.job);
        if is_of_another
            || self.manual_retries.insert(*run, self.command_number).is_some()
            || self.executions_by_run.contains_key(run)
        {
            return Err(format!("{of:?} was retried as {run}, which is not new"));
        }
        if self.has_run_once(run.job) {
            self.suspended.remove(&run.job);
        }
        Ok(())
    }
}
