//! Models submitting, replacing, starting, ending and cancelling jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Millis, OnConflict, RunId, Schedule, Timestamp};

use super::positions::Progress;
use super::{Job, Model, Recurrence, Run, State, Upcoming};
use crate::schema::command::{CancelWaiting, JobRef};
use crate::schema::level::{COMPOSITION, Rule, SCHEDULE_SETS};
use crate::schema::reply::{CancelReply, SubmitReply, SweepReply};
use crate::schema::row::{FinalState, SkipReason, StopReason};

impl Model {
    pub(super) fn submit(&mut self, spec: &Arc<JobSpec>) -> SubmitReply {
        let key = (spec.node_group.clone(), spec.task_id.clone());
        let holder =
            self.keys.get(&key).copied().filter(|job| self.jobs.get(job).is_some_and(Job::is_active));
        let holder =
            holder.filter(|holder| spec.on_conflict != OnConflict::Ignore || !self.yield_key(*holder, &key));
        match (holder, spec.on_conflict) {
            (None, _) => {
                let job = JobId(self.next_id());
                self.groups.insert(spec.node_group.clone());
                self.counts(&spec.node_group).received += 1;
                let until = self.remembered_suspension(&key);
                let suspended = self.level >= SCHEDULE_SETS
                    && spec.is_periodic()
                    && spec.on_conflict == OnConflict::Replace
                    && self
                        .members
                        .get(&key)
                        .is_some_and(|it| until.is_some() && self.keys.get(&key) == Some(&it.job));
                if suspended {
                    // The line in the job log consumes an id.
                    self.next_id();
                    self.coverage("restored suspended");
                    let end = until.filter(|until| *until < raftsman_domain::Timestamp::MAX);
                    self.pauses.jobs.extend(end.map(|until| (job, until)));
                }
                self.keys.insert(key, job);
                let new = Job {
                    first_unclosed: 0,
                    spec: Arc::clone(spec),
                    revision: 1,
                    schedule_revision: 1,
                    next_number: 0,
                    runs: BTreeMap::new(),
                    recurrence: None,
                    active: true,
                    suspended,
                    final_progress: None,
                };
                self.jobs.insert(job, new);
                self.start(job);
                SubmitReply::Accepted(job)
            }
            (Some(job), OnConflict::Ignore) => SubmitReply::Exists(job),
            (Some(job), OnConflict::Reject) => SubmitReply::Conflict(job),
            (Some(job), OnConflict::Replace) if self.is_unchanged(job, spec) => {
                self.coverage("unchanged");
                SubmitReply::Unchanged(job, self.jobs[&job].revision)
            }
            (Some(job), OnConflict::Replace) if self.is_only_tuned(job, spec) => {
                let schedule = self.jobs[&job].spec.schedule.clone();
                self.revise(job, Arc::new(JobSpec { schedule, ..JobSpec::clone(spec) }));
                // The line in the job log consumes an id.
                self.next_id();
                SubmitReply::Replaced(job, self.jobs[&job].revision)
            }
            (Some(job), OnConflict::Replace) => {
                self.settle_all_due(job);
                if self.jobs[&job].is_active() { self.replace(job, spec) } else { self.submit(spec) }
            }
        }
    }

    fn is_only_tuned(&self, id: JobId, spec: &JobSpec) -> bool {
        let old = &self.jobs[&id].spec;
        if self.keeps_started_runs(id, spec) {
            return self
                .is_unchanged(id, &JobSpec { schedule: spec.schedule.clone(), ..JobSpec::clone(old) });
        }
        let mut same = JobSpec { priority: old.priority, run_timeout: old.run_timeout, ..spec.clone() };
        same.extension.description.clone_from(&old.extension.description);
        same.extension.owner.clone_from(&old.extension.owner);
        same.extension.tags.clone_from(&old.extension.tags);
        same.extension.notify = old.extension.notify;
        same.extension.report_on = old.extension.report_on;
        same.extension.close_failures = old.extension.close_failures;
        self.level >= COMPOSITION && self.is_unchanged(id, &same)
    }

    fn keeps_started_runs(&self, id: JobId, new: &JobSpec) -> bool {
        let old = &self.jobs[&id].spec;
        Rule::TuningKeepsActiveRun.applies_at(self.level)
            && old.is_periodic()
            && new.is_periodic()
            && (&old.node_group, &old.kind, &old.payload, &old.params)
                == (&new.node_group, &new.kind, &new.payload, &new.params)
    }

    pub(super) fn replace(&mut self, id: JobId, spec: &Arc<JobSpec>) -> SubmitReply {
        let (now, keeps_started) = (self.now, self.keeps_started_runs(id, spec));
        let (kept_grid, protects_failures) = (self.kept_grid(id, spec), self.protects_failures());
        let job = self.jobs.get_mut(&id).expect("the holder of a task key exists");
        job.recurrence = None;
        let mut ended = Vec::new();
        for (number, run) in job.runs.iter_mut().filter(|(_, run)| run.is_active()) {
            if keeps_started && run.executions > 0 {
                continue;
            }
            if run.execution().is_some() {
                run.superseded = true;
            } else {
                let skipped = FinalState::Skipped { reason: SkipReason::Superseded, last: run.due, count: 1 };
                let cut_short =
                    if run.retry.planned.is_some() { FinalState::Dead } else { FinalState::Failed };
                let final_state = if run.executions == 0 { skipped } else { cut_short };
                let is_suspended = job.suspended && !run.ignores_suspension;
                let is_open = run.executions > 0 && (!is_suspended || run.retry.resolves.is_some());
                run.state = State::Ended(final_state, now);
                run.retry.is_protected = final_state == FinalState::Dead || protects_failures && is_open;
                ended.push(RunId { job: id, number: *number });
            }
        }
        ended.into_iter().for_each(|run| self.create_feedback(run));
        let job = self.jobs.get_mut(&id).expect("the holder of a task key exists");
        let previous = std::mem::replace(&mut job.spec, Arc::clone(spec));
        job.revision += 1;
        job.schedule_revision = job.revision;
        let revision = job.revision;
        let one_shot = matches!(spec.schedule, Schedule::RealTime | Schedule::TriggerTime(_));
        if one_shot && job.active_runs() > 0 {
            job.recurrence = Some(Recurrence::new(now, Upcoming::Stopped { restart: true }));
            self.coverage("replaced while executing");
        } else {
            self.start_after(id, Some(&previous));
        }
        if let Some((kept, last)) = kept_grid
            && let Some(Recurrence { next: Upcoming::Interval { next, .. }, progress, .. }) =
                &mut self.jobs.get_mut(&id).expect("the job exists").recurrence
        {
            (*next, *progress) = (kept, Some(Progress { used: 0, last }));
        }
        for number in self.jobs[&id].active_run_numbers() {
            self.adopt_newest(RunId { job: id, number });
        }
        if self.is_extended() {
            // The line in the job log consumes an id.
            self.next_id();
        }
        SubmitReply::Replaced(id, revision)
    }

    /// Returns the next and the last occurrence, if a replacement keeps them.
    fn kept_grid(&self, id: JobId, new: &JobSpec) -> Option<(Timestamp, Option<Timestamp>)> {
        let job = &self.jobs[&id];
        let (Schedule::Repeat(old), Schedule::Repeat(new)) = (&job.spec.schedule, &new.schedule) else {
            return None;
        };
        let first = new.first.or(old.first.filter(|first| *first <= self.now));
        let drops_run =
            job.runs.values().any(|run| run.is_active() && !run.manual && run.execution().is_none());
        let is_kept = Rule::ReplacementsKeepTheNextTime.applies_at(self.level)
            && (old.interval, old.count, old.first) == (new.interval, new.count, first)
            && !job.suspended
            && !drops_run;
        let next = job.recurrence.as_ref()?.first()?;
        is_kept.then(|| (next, self.progress(id).and_then(|progress| progress.last)))
    }

    fn protects_failures(&self) -> bool {
        Rule::OpenFailuresAreProtected.applies_at(self.level)
    }

    /// Starts the schedule of the newest revision.
    pub(super) fn start(&mut self, id: JobId) {
        self.start_after(id, None);
    }

    /// Returns the next occurrence of a repeat job whose first time has passed.
    pub(super) fn anchored(&self, spec: &JobSpec, previous: Option<&JobSpec>) -> Option<Timestamp> {
        let Schedule::Repeat(new) = &spec.schedule else { return None };
        let first = new
            .first
            .filter(|first| *first < self.now && Rule::PastFirstTimeAnchorsSchedule.applies_at(self.level))?;
        let late = self.now.since(first).get();
        let last = self.now - Millis::new(late % new.interval.get());
        let is_known = previous
            .is_some_and(|old| matches!(&old.schedule, Schedule::Repeat(old) if old.first == new.first));
        Some(if is_known || late > 60_000 { last + new.interval } else { last })
    }

    pub(super) fn start_after(&mut self, id: JobId, previous: Option<&JobSpec>) {
        let (now, anchored) = (self.now, self.anchored(&self.jobs[&id].spec, previous));
        let has_positions = self.has_positions();
        let job = self.jobs.get_mut(&id).expect("the job exists");
        let next = match &job.spec.schedule {
            Schedule::RealTime => return self.create_run(id, now, false),
            Schedule::TriggerTime(at) => {
                let due = (*at).max(now);
                return self.create_run(id, due, false);
            }
            Schedule::Cron(_) => Upcoming::Planned { ahead: Vec::new(), ended: false },
            Schedule::Repeat(it) => {
                let next = anchored.unwrap_or(it.first.unwrap_or(now).max(now));
                Upcoming::Interval { next, interval: it.interval, remaining: it.count }
            }
        };
        let progress = (has_positions && matches!(next, Upcoming::Interval { .. })).then(Progress::default);
        job.recurrence =
            Some(Recurrence { progress, ..Recurrence::new(anchored.unwrap_or(now).min(now), next) });
    }

    /// Creates a run of the newest revision.
    pub(super) fn create_run(&mut self, id: JobId, due: Timestamp, manual: bool) {
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job exists");
        let is_suspended = job.suspended && !manual;
        let state = match due <= now {
            true if is_suspended => State::Suspended(None),
            true => State::Ready,
            false if is_suspended => State::Suspended(Some(due)),
            false => State::Waiting(due),
        };
        let run = Run {
            origin_line: None,
            spec: Arc::clone(&job.spec),
            group: job.spec.node_group.clone(),
            revision: job.revision,
            due,
            manual,
            start_by: job.spec.start_deadline.filter(|_| !manual).map(|deadline| due + deadline),
            state,
            executions: 0,
            retries: 0,
            reclaims: 0,
            stop: None,
            superseded: false,
            ignores_suspension: manual && job.suspended,
            recorded: BTreeSet::new(),
            retry: Default::default(),
            failure: Default::default(),
            overrides: None,
            yielded_key: None,
            awaits_cancelled: false,
            awaits_turn: None,
        };
        job.runs.insert(job.next_number, run);
        job.next_number += 1;
    }

    pub(super) fn end(&mut self, run: RunId, final_state: FinalState) {
        let is_retry = self.run(run).is_some_and(|run| run.retry.planned.is_some() && run.stop.is_none());
        let is_suspended = self.jobs[&run.job].recurrence.is_some() && self.is_run_suspended(run);
        self.end_as(
            run,
            if is_retry && final_state == FinalState::Failed { FinalState::Dead } else { final_state },
            is_suspended,
        );
    }

    /// A run that only a suspension or a stop request made fail is no open failure.
    pub(super) fn end_as(&mut self, run: RunId, final_state: FinalState, by_suspension: bool) {
        let now = self.now;
        match final_state {
            FinalState::Dead => self.coverage("dead"),
            FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. } => {
                self.coverage("deadline passed")
            }
            FinalState::Skipped { .. }
            | FinalState::Succeeded
            | FinalState::Failed
            | FinalState::Cancelled => {}
        }
        let is_failure = match final_state {
            FinalState::Failed => self
                .run(run)
                .is_some_and(|run| run.retry.resolves.is_some() || run.stop.is_none() && !by_suspension),
            FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. } => {
                !self.jobs[&run.job].spec.is_periodic()
            }
            _ => false,
        };
        let is_protected =
            final_state == FinalState::Dead && self.is_extended() || is_failure && self.protects_failures();
        if let Some(live) = self.run_mut(run) {
            (live.state, live.retry.is_protected) = (State::Ended(final_state, now), is_protected);
        }
        if final_state == FinalState::Succeeded {
            self.close_earlier_failures(run);
        }
        self.handle_end(run, final_state);
        self.create_feedback(run);
        self.end_waits_for(run);
        if final_state != FinalState::Cancelled && self.has_missed_applied_work(run) {
            let job = self.jobs.get_mut(&run.job).expect("the job of a run exists");
            job.schedule_revision = job.revision;
            self.start(run.job);
        }
        self.end_job_if_done(run.job);
    }

    /// If the job has no active run and no further occurrence, ends it or starts its pending one-shot
    /// revision.
    pub(super) fn end_job_if_done(&mut self, id: JobId) {
        let now = self.now;
        let Some(job) = self.jobs.get_mut(&id) else { return };
        if !job.active || job.active_runs() > 0 {
            return;
        }
        match &job.recurrence {
            Some(Recurrence { next: Upcoming::Stopped { restart: true }, .. }) => {
                job.recurrence = None;
                self.start(id);
            }
            Some(recurrence) if recurrence.is_exhausted() => {
                self.record_final_progress(id);
                let job = self.jobs.get_mut(&id).expect("the job was looked up above");
                (job.recurrence, job.active, job.suspended) = (None, false, false);
                self.ends.retain(|(_, ended)| *ended != id);
                self.ends.insert((now, id));
            }
            Some(_) => {}
            None => (job.active, job.suspended) = (false, false),
        }
    }

    pub(super) fn run_mut(&mut self, run: RunId) -> Option<&mut Run> {
        self.jobs.get_mut(&run.job)?.runs.get_mut(&run.number)
    }

    pub(super) fn run(&self, run: RunId) -> Option<&Run> {
        self.jobs.get(&run.job)?.runs.get(&run.number)
    }

    pub(super) fn cancel(&mut self, job: &JobRef) -> CancelReply {
        let Some(id) = self.find_job(job) else { return CancelReply::NotFound };
        self.settle_all_due(id);
        if !self.jobs[&id].active {
            return CancelReply::AlreadyFinished(id, self.jobs[&id].last_final_state(self.level));
        }
        // The line in the job log consumes an id.
        self.next_id();
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        if let Some(recurrence) = &mut job.recurrence {
            recurrence.next = Upcoming::Stopped { restart: false };
        }
        let (mut was_dispatched, mut ended) = (false, Vec::new());
        for number in job.active_run_numbers() {
            let run = job.runs.get_mut(&number).expect("the run is active");
            was_dispatched |= run.executions > 0;
            match run.execution() {
                Some(_) => run.stop = Some(StopReason::Cancel),
                None => {
                    run.state = State::Ended(FinalState::Cancelled, self.now);
                    ended.push(RunId { job: id, number });
                }
            }
        }
        ended.into_iter().for_each(|run| self.create_feedback(run));
        self.end_job_if_done(id);
        if was_dispatched { CancelReply::CancelRequested(id) } else { CancelReply::Cancelled(id) }
    }

    /// The model does not know when a job was changed, so the sweep must have begun after every change.
    pub(super) fn cancel_waiting(&mut self, sweep: &CancelWaiting) -> SweepReply {
        let mut cancelled = 0;
        for id in &sweep.runs {
            let job = self.jobs.get(&id.job).filter(|job| !job.spec.is_periodic());
            let Some(run) = job.and_then(|job| job.runs.get(&id.number)) else { continue };
            let is_submitted = !run.manual && !run.spec.is_periodic() && run.group == sweep.node_group;
            if is_submitted && run.executions == 0 && !matches!(run.state, State::Ended(..)) {
                self.cancel(&JobRef::Id(id.job));
                self.coverage("cancelled while waiting");
                cancelled += 1;
            }
        }
        SweepReply { cancelled, next: sweep.next }
    }

    pub(super) fn cancel_jobs(&mut self, ids: &[JobId]) -> crate::Reply {
        let cancel = |id: &JobId| {
            let is_as_submitted =
                |job: &&Job| !job.spec.is_periodic() && job.revision == 1 && job.next_number == 1;
            let run = self.jobs.get(id).filter(is_as_submitted).and_then(|job| job.runs.get(&0));
            let is_waiting =
                run.is_some_and(|run| run.executions == 0 && !matches!(run.state, State::Ended(..)));
            if is_waiting {
                self.cancel(&JobRef::Id(*id));
                self.coverage("cancelled in bulk");
            }
            is_waiting
        };
        crate::Reply::JobsCancelled(ids.iter().map(cancel).collect())
    }

    pub(super) fn find_job(&self, job: &JobRef) -> Option<JobId> {
        let id = match job {
            JobRef::Id(job) => Some(*job),
            JobRef::Key(group, task) => self.keys.get(&(group.clone(), task.clone())).copied(),
        };
        id.filter(|id| self.jobs.contains_key(id))
    }
}
