//! Models the operations on a job or a run: suspend, resume, trigger, delete, terminate and retry.

use super::{Job, Model, Next, State};
use crate::domain::{JobId, RunId, Timestamp};
use crate::machine::command::{JobRef, OnJob};
use crate::machine::limits::{LAST_RUNS_SEEN, LIVE_RUNS_MAX};
use crate::machine::reply::{ActAnswer, Refusal, Reply};
use crate::machine::row::{Fate, SkipReason, Stop};

impl Model {
    pub(super) fn act(&mut self, act: &OnJob, does: fn(&mut Model, JobId) -> Reply) -> Reply {
        let Some(id) = self.find_job(&act.job) else { return Reply::Acted(ActAnswer::NotFound) };
        let revision = self.jobs[&id].revision;
        if ![0, revision].contains(&act.expected_revision) {
            self.rare("revision mismatch");
            return Reply::Refused(Refusal::RevisionDiffers { job: id, revision });
        }
        does(self, id)
    }

    /// Returns the reply if the job can be neither suspended nor resumed.
    fn is_beyond(&self, id: JobId) -> Option<Reply> {
        let job = &self.jobs[&id];
        if !job.alive {
            return Some(Reply::Acted(ActAnswer::AlreadyFinished(id, self.jobs[&id].ended_as())));
        }
        let cancelled = match &job.rhythm {
            Some(rhythm) => rhythm.next == Next::Stopped { restart: false },
            None => job.runs.values().any(|run| run.is_live() && run.stop == Some(Stop::Cancel)),
        };
        cancelled.then_some(Reply::Acted(ActAnswer::CancelRequested(id)))
    }

    pub(super) fn suspend(&mut self, id: JobId) -> Reply {
        self.settle_before_the_end(id);
        if let Some(beyond) = self.is_beyond(id) {
            return beyond;
        }
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if std::mem::replace(&mut job.suspended, true) {
            return Reply::Acted(ActAnswer::AlreadySuspended(id));
        }
        if let Some(rhythm) = &mut job.rhythm {
            (rhythm.stalled, rhythm.resumed) = (false, None);
            if let Next::Planned { ahead, ended } = &mut rhythm.next {
                *ended &= ahead.is_empty();
                ahead.clear();
            }
        }
        self.id();
        for number in self.jobs[&id].live_numbers() {
            let run = RunId { job: id, number };
            let live = self.run_mut(run).expect("the run is active");
            live.despite = false;
            if live.execution().is_none() {
                self.hold(run);
            }
        }
        self.rare("suspended");
        let alive = self.jobs[&id].alive;
        Reply::Acted(if alive { ActAnswer::Suspended(id) } else { ActAnswer::Ended(id) })
    }

    /// Suspends a ready or waiting run. The run of a periodic job ends instead.
    pub(super) fn hold(&mut self, id: RunId) {
        let periodic = self.jobs[&id.job].rhythm.is_some();
        let run = self.run_mut(id).expect("the run is active");
        if periodic {
            let skipped = Fate::Skipped { reason: SkipReason::Suspended, last: run.due, count: 1 };
            let fate = if run.executions == 0 { skipped } else { Fate::Failed };
            return self.end(id, fate);
        }
        run.state = match run.state {
            State::Waiting(until) => State::Suspended(Some(until)),
            _ => State::Suspended(None),
        };
        self.rare("run suspended");
    }

    pub(super) fn is_held(&self, id: RunId) -> bool {
        self.jobs[&id.job].suspended && self.run(id).is_some_and(|run| !run.despite)
    }

    pub(super) fn resume(&mut self, id: JobId) -> Reply {
        if let Some(beyond) = self.is_beyond(id) {
            return beyond;
        }
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if !std::mem::replace(&mut job.suspended, false) {
            return Reply::Acted(ActAnswer::NotSuspended(id));
        }
        self.id();
        for number in self.jobs[&id].live_numbers() {
            let run = RunId { job: id, number };
            let live = self.run_mut(run).expect("the run is active");
            match live.state {
                State::Suspended(None) => live.state = State::Ready,
                State::Suspended(Some(until)) => live.state = State::Waiting(until),
                _ => {}
            }
            if live.is_live() {
                self.ripen(run);
            }
        }
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if let Some(rhythm) = &mut job.rhythm {
            match &rhythm.next {
                Next::Planned { ended: false, .. } => rhythm.resumed = Some(now),
                Next::Planned { ended: true, .. } | Next::Grid { .. } | Next::Stopped { .. } => {}
            }
            while let Some(instant) = self.grid_until(id, now) {
                self.skip(id, instant, instant, 1, SkipReason::Suspended);
            }
        }
        self.end_job_if_done(id);
        self.rare("resumed");
        let alive = self.jobs[&id].alive;
        Reply::Acted(if alive { ActAnswer::Resumed(id) } else { ActAnswer::Ended(id) })
    }

    /// Takes the next occurrence of a repeat job, unless it is later than `until`.
    pub(super) fn grid_until(&mut self, id: JobId, until: Timestamp) -> Option<Timestamp> {
        let rhythm = self.jobs.get_mut(&id)?.rhythm.as_mut()?;
        let is_grid = matches!(rhythm.next, Next::Grid { .. });
        rhythm.first().filter(|first| is_grid && *first <= until)?;
        Some(rhythm.take())
    }

    pub(super) fn trigger(&mut self, id: JobId) -> Reply {
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        let has_one = match &job.rhythm {
            Some(rhythm) => rhythm.next == Next::Stopped { restart: true },
            None => true,
        };
        if let Some(number) = job.live_numbers().first().copied().filter(|_| has_one) {
            let run = RunId { job: id, number };
            let live = job.runs.get_mut(&number).expect("the run is active");
            match live.state {
                State::Ready => return Reply::Acted(ActAnswer::AlreadyReady(run)),
                State::Executing(..) => return Reply::Acted(ActAnswer::AlreadyRunning(run)),
                State::Suspended(_) => live.despite = true,
                State::Waiting(_) | State::Ended(..) => {}
            }
            (live.state, live.due, live.start_by) = (State::Ready, live.due.min(now), None);
            self.id();
            self.rare("triggered early");
            return Reply::Acted(ActAnswer::Triggered(run));
        }
        let job = &self.jobs[&id];
        let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
        let is_dead = self.run(last).is_some_and(|run| matches!(run.state, State::Ended(Fate::Dead, _)));
        let is_retry = self.is_extended() && is_dead && job.rhythm.is_none() && !job.spec.is_periodic();
        let made = if is_retry { self.rerun(last, None) } else { self.by_hand(id) };
        match made {
            Ok(run) => {
                self.id();
                self.rare("triggered");
                Reply::Acted(ActAnswer::Triggered(run))
            }
            Err(refusal) => Reply::Refused(refusal),
        }
    }

    pub(super) fn delete(&mut self, id: JobId) -> Reply {
        let job = &self.jobs[&id];
        if let Some((number, _)) = job.runs.iter().find(|(_, run)| run.execution().is_some()) {
            return Reply::Acted(ActAnswer::StillExecuting(RunId { job: id, number: *number }));
        }
        // Waiting runs are cancelled first.
        for number in self.jobs[&id].live_numbers() {
            let (run, now) = (RunId { job: id, number }, self.now);
            if let Some(live) = self.run_mut(run) {
                live.state = State::Ended(Fate::Cancelled, now);
            }
            self.tell(run);
        }
        let job = self.jobs.remove(&id).expect("the job was looked up above");
        for run in job.runs.into_values() {
            *self.leftover.entry(run.group.clone()).or_default() += 1;
            let group = run.group.clone();
            self.counts(&group).forgotten.push(run);
        }
        self.keys.retain(|_, job| *job != id);
        self.ends.retain(|(_, job)| *job != id);
        self.rare("deleted");
        Reply::Acted(ActAnswer::Deleted(id))
    }

    pub(super) fn by_hand(&mut self, id: JobId) -> Result<RunId, Refusal> {
        let job = &self.jobs[&id];
        let key = (job.spec.node_group.clone(), job.spec.task_id.clone());
        let holder = self.keys.get(&key).copied().filter(|holder| *holder != id);
        if let Some(holder) = holder.filter(|it| self.jobs.get(it).is_some_and(Job::is_alive)) {
            return Err(Refusal::KeyTaken(holder));
        }
        if job.rhythm.is_some() && job.live() >= LIVE_RUNS_MAX as usize {
            return Err(Refusal::TooManyLive(id));
        }
        let run = RunId { job: id, number: job.next_number };
        self.keys.insert(key, id);
        self.jobs.get_mut(&id).expect("the job exists").alive = true;
        self.make(id, self.now, true);
        Ok(run)
    }

    pub(super) fn retry_last_dead(&mut self, job: &JobRef) -> Reply {
        match self.last_dead(job) {
            Ok(run) if self.is_extended() => self.retry_unresolved(run),
            Ok(run) => self.retry(run),
            Err(refusal) => Reply::Refused(refusal),
        }
    }

    pub(super) fn last_dead(&self, job: &JobRef) -> Result<RunId, Refusal> {
        let id = self.find_job(job).ok_or(Refusal::UnknownJob)?;
        let job = &self.jobs[&id];
        let seen = job.next_number.saturating_sub(LAST_RUNS_SEEN)..job.next_number;
        let is_dead = |number: &u64| {
            job.runs.get(number).is_some_and(|run| matches!(run.state, State::Ended(Fate::Dead, _)))
        };
        seen.rev().find(is_dead).map(|number| RunId { job: id, number }).ok_or(Refusal::NoDeadRun(id))
    }

    pub(super) fn terminate(&mut self, id: RunId) -> Reply {
        let Some(run) = self.run_mut(id) else { return Reply::Refused(Refusal::UnknownRun(id)) };
        let Some((execution, _)) = run.execution() else {
            return Reply::Refused(Refusal::NotExecuting(id));
        };
        run.stop = run.stop.or(Some(Stop::Terminate));
        self.id();
        self.rare("terminated");
        Reply::Terminating(execution)
    }

    pub(super) fn retry(&mut self, id: RunId) -> Reply {
        let Some(run) = self.run(id) else { return Reply::Refused(Refusal::UnknownRun(id)) };
        if run.is_live() {
            return Reply::Refused(Refusal::StillLive(id));
        }
        let (job, planned) = (&self.jobs[&id.job], run.rerun.planned.unwrap_or(run.due));
        if job.alive && job.rhythm.is_none() {
            if !self.is_extended() || !job.spec.is_periodic() || job.suspended {
                return Reply::Refused(Refusal::StillLive(id));
            }
            self.allow_several(id.job);
        }
        let made = if self.is_extended() { self.rerun(id, Some(planned)) } else { self.by_hand(id.job) };
        match made {
            Ok(new) => {
                self.id();
                self.rare("retried manually");
                Reply::Retried(new)
            }
            Err(refusal) => Reply::Refused(refusal),
        }
    }
}
