//! Checks the guarantees of suspend, resume, trigger and delete: a suspended job does not run, a trigger
//! starts one run, and a deleted job is gone.

use raftsman_domain::{JobId, JobType, RunId, Timestamp};
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::command::Plan;
use raftsman_state_machine::schema::reply::OperationReply;

use super::{CheckFailure, History};
use crate::coverage::RareEvent;

/// The state of a suspended job.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspension {
    /// The sequence number of the command that suspended the job.
    order: u64,
    /// The time up to which the job's occurrences had been processed.
    settled_until: Timestamp,
}

/// A resumed cron job that is not planned yet, so its occurrences since the suspension are unknown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resumed {
    at: Timestamp,
    settled_until: Timestamp,
}

impl History {
    pub(super) fn planned(&mut self, plan: &Plan) {
        for job in &plan.jobs {
            let resumed = self.unplanned.get(&job.job).map(|resumed| resumed.at);
            if resumed.is_some() && job.resumed == resumed {
                self.unplanned.remove(&job.job);
            }
        }
    }

    fn is_cron(&self, job: JobId) -> bool {
        let newest = self.jobs.get(&job).and_then(|revisions| revisions.last());
        newest.is_some_and(|revision| revision.spec.job_type() == JobType::Cron)
    }

    pub(super) fn record_operation(&mut self, reply: &Reply) -> Result<(), CheckFailure> {
        match reply {
            Reply::Operation(OperationReply::Suspended(job)) => {
                self.count_event(RareEvent::Suspended);
                let executes = self.executing_of(*job).next().is_some();
                self.counts.add(RareEvent::SuspendedWhileExecuting, u64::from(executes));
                // If the job is suspended again before it was planned, the resume had no effect.
                let settled_until = self.processed_until(*job);
                self.unplanned.remove(job);
                self.suspended.insert(*job, Suspension { order: self.command_number, settled_until });
                Ok(())
            }
            Reply::Operation(OperationReply::AlreadySuspended(job)) if !self.suspended.contains_key(job) => {
                Err(format!("job {job} returned ALREADY_SUSPENDED but was never suspended"))
            }
            Reply::Operation(OperationReply::Resumed(job) | OperationReply::Ended(job)) => {
                self.count_event(RareEvent::Resumed);
                let suspension = self.suspended.remove(job);
                if let Some(Suspension { settled_until, .. }) = suspension.filter(|_| self.is_cron(*job)) {
                    self.unplanned.insert(*job, Resumed { at: self.now, settled_until });
                }
                Ok(())
            }
            Reply::Operation(OperationReply::NotSuspended(job)) if self.is_certainly_suspended(*job) => {
                Err(format!("job {job} is suspended but returned NOT_SUSPENDED"))
            }
            Reply::Operation(OperationReply::Triggered(run)) => self.triggered(*run),
            Reply::Operation(OperationReply::Deleted(job)) => self.deleted(*job),
            Reply::Operation(
                OperationReply::NotFound | OperationReply::StillExecuting(_) | OperationReply::Dismissed(_),
            )
            | Reply::Rejected(_) => Ok(()),
            Reply::Operation(
                OperationReply::NotSuspended(_)
                | OperationReply::AlreadySuspended(_)
                | OperationReply::AlreadyReady(_)
                | OperationReply::AlreadyRunning(_)
                | OperationReply::CancelRequested(_)
                | OperationReply::AlreadyFinished(..),
            ) => Ok(()),
            other => Err(format!("a job operation returned {other:?}")),
        }
    }

    /// Records a trigger. The run is either new or the job's only run, which has not started or is waiting
    /// for a retry.
    fn triggered(&mut self, run: RunId) -> Result<(), CheckFailure> {
        self.count_event(RareEvent::Triggered);
        if let Some(execution) = self.current.get(&run) {
            return Err(format!("run {run} was triggered while it was executing as {execution}"));
        }
        self.not_before.remove(&run);
        self.triggered.insert(run, self.command_number);
        if !self.executions_by_run.contains_key(&run) && self.has_run_once(run.job) {
            self.suspended.remove(&run.job);
        }
        Ok(())
    }

    /// Returns whether the run of a one-shot job's newest revision was dispatched. Another run can then be
    /// created only after that run ended, which also ended the job and its suspension.
    pub(super) fn has_run_once(&self, job: JobId) -> bool {
        let Some(newest) = self.jobs.get(&job).and_then(|revisions| revisions.last()) else { return false };
        let is_one_shot = matches!(newest.spec.job_type(), JobType::RealTime | JobType::TriggerTime);
        is_one_shot
            && self.runs_of(job).any(|run| {
                self.executions_by_run[&run].iter().any(|id| self.executions[id].since > newest.from)
            })
    }

    fn deleted(&mut self, job: JobId) -> Result<(), CheckFailure> {
        self.count_event(RareEvent::Deleted);
        if let Some(run) = self.executing_of(job).next() {
            return Err(format!("job {job} was deleted while run {run} was executing"));
        }
        self.suspended.remove(&job);
        match self.deleted.insert(job) {
            true => Ok(()),
            false => Err(format!("job {job} was deleted twice")),
        }
    }

    /// Returns whether the job is certainly suspended. A job that ended while suspended and was then run
    /// manually is active again.
    fn is_certainly_suspended(&self, job: JobId) -> bool {
        let Some(suspension) = self.suspended.get(&job) else { return false };
        let manual = self.triggered.iter().chain(&self.manual_retries);
        !manual.filter(|(run, _)| run.job == job).any(|(_, order)| *order > suspension.order)
    }

    /// Checks that a suspended job dispatches only runs that were started manually after the suspension.
    pub(super) fn check_not_suspended(&self, run: RunId) -> Result<(), CheckFailure> {
        if self.deleted.contains(&run.job) {
            return Err(format!("run {run} was dispatched after its job was deleted"));
        }
        let Some(suspension) = self.suspended.get(&run.job) else { return Ok(()) };
        let manual = [self.triggered.get(&run), self.manual_retries.get(&run)];
        match manual.into_iter().flatten().any(|order| *order > suspension.order) {
            true => Ok(()),
            false => Err(format!("run {run} was dispatched while its job is suspended")),
        }
    }

    /// If the job's revision ended now, every occurrence up to the returned time would need a final state.
    pub(super) fn processed_until(&self, job: JobId) -> Timestamp {
        let suspended = self.suspended.get(&job).map(|suspension| suspension.settled_until);
        let unplanned = self.unplanned.get(&job).map(|resumed| resumed.settled_until);
        suspended.or(unplanned).unwrap_or(self.processed_until)
    }

    /// Returns whether the run was triggered, which may start it before its due time.
    pub(crate) fn was_triggered(&self, run: RunId) -> bool {
        self.triggered.contains_key(&run)
    }
}
