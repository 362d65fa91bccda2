//! Checks the guarantees of suspend, resume, trigger and delete: a suspended job does not run, a trigger
//! starts one run, and a deleted job is gone.

use super::{Broken, History};
use crate::domain::{JobId, JobType, RunId, Timestamp};
use crate::machine::Reply;
use crate::machine::command::Plan;
use crate::machine::reply::ActAnswer;
use crate::sim::rare::Rare;

/// The state of a suspended job.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rest {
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

    pub(super) fn acted(&mut self, reply: &Reply) -> Result<(), Broken> {
        match reply {
            Reply::Acted(ActAnswer::Suspended(job)) => {
                self.saw(Rare::Suspended);
                let executes = self.executing_of(*job).next().is_some();
                self.counts.add(Rare::SuspendedWhileExecuting, u64::from(executes));
                // If the job is suspended again before it was planned, the resume had no effect.
                let settled_until = self.settled_of(*job);
                self.unplanned.remove(job);
                self.resting.insert(*job, Rest { order: self.order, settled_until });
                Ok(())
            }
            Reply::Acted(ActAnswer::AlreadySuspended(job)) if !self.resting.contains_key(job) => {
                Err(format!("job {job} returned ALREADY_SUSPENDED but was never suspended"))
            }
            Reply::Acted(ActAnswer::Resumed(job) | ActAnswer::Ended(job)) => {
                self.saw(Rare::Resumed);
                let rest = self.resting.remove(job);
                if let Some(Rest { settled_until, .. }) = rest.filter(|_| self.is_cron(*job)) {
                    self.unplanned.insert(*job, Resumed { at: self.now, settled_until });
                }
                Ok(())
            }
            Reply::Acted(ActAnswer::NotSuspended(job)) if self.surely_rests(*job) => {
                Err(format!("job {job} is suspended but returned NOT_SUSPENDED"))
            }
            Reply::Acted(ActAnswer::Triggered(run)) => self.triggered(*run),
            Reply::Acted(ActAnswer::Deleted(job)) => self.deleted(*job),
            Reply::Acted(ActAnswer::NotFound | ActAnswer::StillExecuting(_) | ActAnswer::Dismissed(_))
            | Reply::Refused(_) => Ok(()),
            Reply::Acted(
                ActAnswer::NotSuspended(_)
                | ActAnswer::AlreadySuspended(_)
                | ActAnswer::AlreadyReady(_)
                | ActAnswer::AlreadyRunning(_)
                | ActAnswer::CancelRequested(_)
                | ActAnswer::AlreadyFinished(..),
            ) => Ok(()),
            other => Err(format!("a job operation returned {other:?}")),
        }
    }

    /// Records a trigger. The run is either new or the job's only run, which has not started or is waiting
    /// for a retry.
    fn triggered(&mut self, run: RunId) -> Result<(), Broken> {
        self.saw(Rare::Triggered);
        if let Some(execution) = self.current.get(&run) {
            return Err(format!("run {run} was triggered while it was executing as {execution}"));
        }
        self.not_before.remove(&run);
        self.triggered.insert(run, self.order);
        if !self.of_run.contains_key(&run) && self.has_run_once(run.job) {
            self.resting.remove(&run.job);
        }
        Ok(())
    }

    /// Returns whether the run of a one-shot job's newest revision was dispatched. Another run can then be
    /// created only after that run ended, which also ended the job and its suspension.
    pub(super) fn has_run_once(&self, job: JobId) -> bool {
        let Some(newest) = self.jobs.get(&job).and_then(|revisions| revisions.last()) else { return false };
        let is_one_shot = matches!(newest.spec.job_type(), JobType::RealTime | JobType::TriggerTime);
        is_one_shot
            && self
                .runs_of(job)
                .any(|run| self.of_run[&run].iter().any(|id| self.executions[id].since > newest.from))
    }

    fn deleted(&mut self, job: JobId) -> Result<(), Broken> {
        self.saw(Rare::Deleted);
        if let Some(run) = self.executing_of(job).next() {
            return Err(format!("job {job} was deleted while run {run} was executing"));
        }
        self.resting.remove(&job);
        match self.deleted.insert(job) {
            true => Ok(()),
            false => Err(format!("job {job} was deleted twice")),
        }
    }

    /// Returns whether the job is certainly suspended. A job that ended while suspended and was then run
    /// manually is active again.
    fn surely_rests(&self, job: JobId) -> bool {
        let Some(rest) = self.resting.get(&job) else { return false };
        let asked = self.triggered.iter().chain(&self.by_hand);
        !asked.filter(|(run, _)| run.job == job).any(|(_, order)| *order > rest.order)
    }

    /// Checks that a suspended job dispatches only runs that were started manually after the suspension.
    pub(super) fn may_be_dispatched(&self, run: RunId) -> Result<(), Broken> {
        if self.deleted.contains(&run.job) {
            return Err(format!("run {run} was dispatched after its job was deleted"));
        }
        let Some(rest) = self.resting.get(&run.job) else { return Ok(()) };
        let asked = [self.triggered.get(&run), self.by_hand.get(&run)];
        match asked.into_iter().flatten().any(|order| *order > rest.order) {
            true => Ok(()),
            false => Err(format!("run {run} was dispatched while its job is suspended")),
        }
    }

    /// Returns the time up to which the job's occurrences must have final states if its revision ends now.
    pub(super) fn settled_of(&self, job: JobId) -> Timestamp {
        let resting = self.resting.get(&job).map(|rest| rest.settled_until);
        let unplanned = self.unplanned.get(&job).map(|resumed| resumed.settled_until);
        resting.or(unplanned).unwrap_or(self.settled_until)
    }

    /// Returns whether the run was triggered, which may start it before its due time.
    pub(in crate::sim) fn was_triggered(&self, run: RunId) -> bool {
        self.triggered.contains_key(&run)
    }
}
