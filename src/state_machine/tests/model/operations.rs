//! Models the operations on a job or a run: suspend, resume, trigger, delete, terminate and retry.

use raftsman_domain::{JobId, RunId, Timestamp};

use super::{Job, Model, State, Upcoming};
use crate::schema::command::{JobOperation, JobRef};
use crate::schema::limits::{ACTIVE_RUNS_MAX, DEAD_RUN_LOOKBACK};
use crate::schema::reply::{OperationReply, Rejection, Reply};
use crate::schema::row::{FinalState, SkipReason, StopReason};

impl Model {
    pub(super) fn apply_operation(
        &mut self,
        operation: &JobOperation,
        apply: impl FnOnce(&mut Model, JobId) -> Reply,
    ) -> Reply {
        let Some(id) = self.find_job(&operation.job) else {
            return Reply::Operation(OperationReply::NotFound);
        };
        let revision = self.jobs[&id].revision;
        if ![0, revision].contains(&operation.expected_revision) {
            self.coverage("revision mismatch");
            return Reply::Rejected(Rejection::RevisionDiffers { job: id, revision });
        }
        apply(self, id)
    }

    /// Returns the reply if the job can be neither suspended nor resumed.
    fn finished_or_cancelled_reply(&self, id: JobId) -> Option<Reply> {
        let job = &self.jobs[&id];
        if !job.active {
            return Some(Reply::Operation(OperationReply::AlreadyFinished(
                id,
                self.jobs[&id].last_final_state(self.level),
            )));
        }
        let cancelled = match &job.recurrence {
            Some(recurrence) => recurrence.next == Upcoming::Stopped { restart: false },
            None => job.runs.values().any(|run| run.is_active() && run.stop == Some(StopReason::Cancel)),
        };
        cancelled.then_some(Reply::Operation(OperationReply::CancelRequested(id)))
    }

    pub(super) fn suspend(&mut self, id: JobId) -> Reply {
        self.settle_all_due(id);
        if let Some(reply) = self.finished_or_cancelled_reply(id) {
            return reply;
        }
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if std::mem::replace(&mut job.suspended, true) {
            return Reply::Operation(OperationReply::AlreadySuspended(id));
        }
        if let Some(recurrence) = &mut job.recurrence {
            (recurrence.stalled, recurrence.resumed) = (false, None);
            if let Upcoming::Planned { ahead, ended } = &mut recurrence.next {
                *ended &= ahead.is_empty();
                ahead.clear();
            }
        }
        self.next_id();
        for number in self.jobs[&id].active_run_numbers() {
            let run = RunId { job: id, number };
            let live = self.run_mut(run).expect("the run is active");
            live.ignores_suspension = false;
            if live.execution().is_none() {
                self.suspend_run(run);
            }
        }
        self.coverage("suspended");
        let is_active = self.jobs[&id].active;
        Reply::Operation(if is_active { OperationReply::Suspended(id) } else { OperationReply::Ended(id) })
    }

    /// Suspends a ready or waiting run. The run of a periodic job ends instead.
    pub(super) fn suspend_run(&mut self, id: RunId) {
        let periodic = self.jobs[&id.job].recurrence.is_some();
        let run = self.run_mut(id).expect("the run is active");
        if periodic {
            let skipped = FinalState::Skipped { reason: SkipReason::Suspended, last: run.due, count: 1 };
            let final_state = if run.executions == 0 { skipped } else { FinalState::Failed };
            return self.end(id, final_state);
        }
        run.stop_awaiting();
        run.state = match run.state {
            State::Waiting(until) => State::Suspended(Some(until)),
            _ => State::Suspended(None),
        };
        self.coverage("run suspended");
    }

    pub(super) fn is_run_suspended(&self, id: RunId) -> bool {
        self.jobs[&id.job].suspended && self.run(id).is_some_and(|run| !run.ignores_suspension)
    }

    pub(super) fn resume(&mut self, id: JobId) -> Reply {
        if let Some(reply) = self.finished_or_cancelled_reply(id) {
            return reply;
        }
        self.lift_suspension(id, self.now)
    }

    /// Skips the occurrences up to and including `last_missed`.
    pub(super) fn lift_suspension(&mut self, id: JobId, last_missed: Timestamp) -> Reply {
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if !std::mem::replace(&mut job.suspended, false) {
            return Reply::Operation(OperationReply::NotSuspended(id));
        }
        self.next_id();
        for number in self.jobs[&id].active_run_numbers() {
            let run = RunId { job: id, number };
            let live = self.run_mut(run).expect("the run is active");
            match live.state {
                State::Suspended(None) => live.state = State::Ready,
                State::Suspended(Some(until)) => live.state = State::Waiting(until),
                // A manual run that ignored the suspension becomes due at the next tick.
                _ => continue,
            }
            self.process_due_run(run);
        }
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if let Some(recurrence) = &mut job.recurrence {
            match &recurrence.next {
                Upcoming::Planned { ended: false, .. } => recurrence.resumed = Some(last_missed),
                Upcoming::Planned { ended: true, .. }
                | Upcoming::Interval { .. }
                | Upcoming::Stopped { .. } => {}
            }
            while let Some(occurrence) = self.take_interval_occurrence(id, last_missed) {
                self.skip(id, occurrence, occurrence, 1, SkipReason::Suspended);
            }
        }
        self.end_job_if_done(id);
        self.coverage("resumed");
        let is_active = self.jobs[&id].active;
        Reply::Operation(if is_active { OperationReply::Resumed(id) } else { OperationReply::Ended(id) })
    }

    /// Takes the next occurrence of a repeat job, unless it is later than `until`.
    pub(super) fn take_interval_occurrence(&mut self, id: JobId, until: Timestamp) -> Option<Timestamp> {
        let used = self.skip_uses();
        let recurrence = self.jobs.get_mut(&id)?.recurrence.as_mut()?;
        let is_grid = matches!(recurrence.next, Upcoming::Interval { .. });
        recurrence.first().filter(|first| is_grid && *first <= until)?;
        Some(recurrence.take(used))
    }

    pub(super) fn trigger(&mut self, id: JobId) -> Reply {
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        let has_one = match &job.recurrence {
            Some(recurrence) => recurrence.next == Upcoming::Stopped { restart: true },
            None => true,
        };
        if let Some(number) = job.active_run_numbers().first().copied().filter(|_| has_one) {
            let run = RunId { job: id, number };
            let live = job.runs.get_mut(&number).expect("the run is active");
            match live.state {
                State::Ready => return Reply::Operation(OperationReply::AlreadyReady(run)),
                State::Executing(..) => return Reply::Operation(OperationReply::AlreadyRunning(run)),
                State::Suspended(_) => live.ignores_suspension = true,
                State::Waiting(_) | State::Ended(..) => live.stop_awaiting(),
            }
            (live.state, live.due, live.start_by) = (State::Ready, live.due.min(now), None);
            self.next_id();
            self.coverage("triggered early");
            return Reply::Operation(OperationReply::Triggered(run));
        }
        let job = &self.jobs[&id];
        let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
        let is_dead =
            self.run(last).is_some_and(|run| matches!(run.state, State::Ended(FinalState::Dead, _)));
        let is_retry = self.is_extended() && is_dead && job.recurrence.is_none() && !job.spec.is_periodic();
        let created = if is_retry { self.create_retry(last, None) } else { self.create_manual_run(id) };
        match created {
            Ok(run) => {
                self.next_id();
                self.coverage("triggered");
                Reply::Operation(OperationReply::Triggered(run))
            }
            Err(rejection) => Reply::Rejected(rejection),
        }
    }

    pub(super) fn delete(&mut self, id: JobId) -> Reply {
        let job = &self.jobs[&id];
        if let Some((number, _)) = job.runs.iter().find(|(_, run)| run.execution().is_some()) {
            return Reply::Operation(OperationReply::StillExecuting(RunId { job: id, number: *number }));
        }
        // Waiting runs are cancelled first.
        for number in self.jobs[&id].active_run_numbers() {
            let (run, now) = (RunId { job: id, number }, self.now);
            if let Some(live) = self.run_mut(run) {
                live.state = State::Ended(FinalState::Cancelled, now);
            }
            self.create_feedback(run);
        }
        let job = self.jobs.remove(&id).expect("the job was looked up above");
        for run in job.runs.into_values() {
            *self.deleted_runs.entry(run.group.clone()).or_default() += 1;
            let group = run.group.clone();
            self.counts(&group).purged.push(run);
        }
        self.keys.retain(|_, job| *job != id);
        self.ends.retain(|(_, job)| *job != id);
        self.coverage("deleted");
        Reply::Operation(OperationReply::Deleted(id))
    }

    pub(super) fn create_manual_run(&mut self, id: JobId) -> Result<RunId, Rejection> {
        let job = &self.jobs[&id];
        let key = (job.spec.node_group.clone(), job.spec.task_id.clone());
        let holder = self.keys.get(&key).copied().filter(|holder| *holder != id);
        if let Some(holder) = holder.filter(|it| self.jobs.get(it).is_some_and(Job::is_active)) {
            return Err(Rejection::KeyTaken(holder));
        }
        if job.recurrence.is_some() && job.active_runs() >= ACTIVE_RUNS_MAX as usize {
            return Err(Rejection::TooManyActive(id));
        }
        let run = RunId { job: id, number: job.next_number };
        self.keys.insert(key, id);
        self.jobs.get_mut(&id).expect("the job exists").active = true;
        self.create_run(id, self.now, true);
        Ok(run)
    }

    pub(super) fn retry_last_dead(&mut self, job: &JobRef) -> Reply {
        match self.last_dead(job) {
            Ok(run) if self.is_extended() => self.retry_unresolved(run),
            Ok(run) => self.retry(run),
            Err(rejection) => Reply::Rejected(rejection),
        }
    }

    pub(super) fn last_dead(&self, job: &JobRef) -> Result<RunId, Rejection> {
        self.last_run_where(self.find_job(job).ok_or(Rejection::UnknownJob)?, |run| {
            matches!(run.state, State::Ended(FinalState::Dead, _))
        })
    }

    pub(super) fn last_run_where(
        &self,
        id: JobId,
        test: fn(&super::Run) -> bool,
    ) -> Result<RunId, Rejection> {
        let job = &self.jobs[&id];
        let seen = job.next_number.saturating_sub(DEAD_RUN_LOOKBACK)..job.next_number;
        let fits = |number: &u64| job.runs.get(number).is_some_and(test);
        seen.rev().find(fits).map(|number| RunId { job: id, number }).ok_or(Rejection::NoDeadRun(id))
    }

    pub(super) fn terminate(&mut self, id: RunId) -> Reply {
        let Some(run) = self.run_mut(id) else { return Reply::Rejected(Rejection::UnknownRun(id)) };
        let Some((execution, _)) = run.execution() else {
            return Reply::Rejected(Rejection::NotExecuting(id));
        };
        run.stop = run.stop.or(Some(StopReason::Terminate));
        self.next_id();
        self.coverage("terminated");
        Reply::Terminating(execution)
    }

    pub(super) fn retry(&mut self, id: RunId) -> Reply {
        let Some(run) = self.run(id) else { return Reply::Rejected(Rejection::UnknownRun(id)) };
        if run.is_active() {
            return Reply::Rejected(Rejection::StillActive(id));
        }
        let (job, planned) = (&self.jobs[&id.job], run.retry.planned.unwrap_or(run.due));
        if job.active && job.recurrence.is_none() {
            if !self.is_extended() || !job.spec.is_periodic() || job.suspended {
                return Reply::Rejected(Rejection::StillActive(id));
            }
            self.allow_several(id.job);
        }
        let created = if self.is_extended() {
            self.create_retry(id, Some(planned))
        } else {
            self.create_manual_run(id.job)
        };
        match created {
            Ok(new) => {
                self.next_id();
                self.coverage("retried manually");
                Reply::Retried(new)
            }
            Err(rejection) => Reply::Rejected(rejection),
        }
    }
}
