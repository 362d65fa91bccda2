//! Models updates: waiting runs adopt the new revision, and executing runs keep theirs.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, PatchError, RepeatSchedule, RunId, Schedule, Timestamp};

use super::{Job, Model, Recurrence, State, Upcoming};
use crate::schema::command::{JobRef, Update};
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::UpdateReply;
use crate::schema::row::{FinalState, SkipReason};

impl Model {
    pub(super) fn update(&mut self, update: &Update) -> UpdateReply {
        let id = match &update.job {
            JobRef::Id(job) => Some(*job),
            JobRef::Key(group, task) => self.keys.get(&(group.clone(), task.clone())).copied(),
        };
        let Some(id) = id.filter(|id| self.jobs.contains_key(id)) else { return UpdateReply::NotFound };
        let Some(patch) = &update.patch else { return UpdateReply::Rejected };
        let job = &self.jobs[&id];
        if !job.active {
            return self.already_finished(id);
        }
        if ![0, job.revision].contains(&update.expected_revision) {
            let current = job.revision;
            self.coverage("update conflicts");
            return UpdateReply::RevisionConflict(id, current);
        }
        let new = match patch.applied_to(&job.spec) {
            Ok(new) => new,
            Err(PatchError::TypeDiffers) => return UpdateReply::TypeDiffers(id),
            Err(PatchError::Wrong(errors)) => {
                let problems: Vec<String> = errors.iter().map(ToString::to_string).collect();
                return UpdateReply::Invalid(problems.join("; "));
            }
        };
        let key = (new.node_group.clone(), new.task_id.clone());
        let holder = self.keys.get(&key).copied().filter(|holder| *holder != id);
        if let Some(holder) = holder.filter(|holder| self.jobs.get(holder).is_some_and(Job::is_active)) {
            self.coverage("key taken by another job");
            return UpdateReply::KeyTaken(holder);
        }
        self.settle_before_update(id, &new);
        if !self.jobs[&id].active {
            return self.already_finished(id);
        }
        self.next_id();
        self.revise(id, Arc::new(new));
        UpdateReply::Updated(id, self.jobs[&id].revision)
    }

    pub(super) fn settle_before_update(&mut self, id: JobId, new: &JobSpec) {
        let recurs = self.jobs[&id].recurrence.as_ref().is_some_and(|recurrence| !recurrence.is_exhausted());
        for number in self.jobs[&id].active_run_numbers() {
            let run = &self.jobs[&id].runs[&number];
            let is_late = run.executions == 0 && run.start_by.is_some_and(|start_by| self.now > start_by);
            if self.level >= COMPOSITION && recurs && run.state == State::Ready && is_late {
                let skipped =
                    FinalState::Skipped { reason: SkipReason::DeadlinePassed, last: run.due, count: 1 };
                self.end(RunId { job: id, number }, skipped);
            }
        }
        if self.jobs[&id].spec.schedule == new.schedule {
            while self.settle_next(id) {}
            self.end_job_if_done(id);
        } else {
            self.settle_all_due(id);
            while self.jobs[&id].suspended
                && let Some(occurrence) = self.take_interval_occurrence(id, self.now)
            {
                self.skip(id, occurrence, occurrence, 1, SkipReason::Suspended);
            }
            self.end_job_if_done(id);
        }
    }

    fn already_finished(&mut self, id: JobId) -> UpdateReply {
        self.coverage("update of an ended job");
        UpdateReply::AlreadyFinished(id, self.jobs[&id].last_final_state(self.level))
    }

    pub(super) fn revise(&mut self, id: JobId, new: Arc<JobSpec>) {
        let anchored = self.anchored(&new, Some(&self.jobs[&id].spec));
        let has_run = self.jobs[&id].next_number > 0 && Rule::NewBoundsKeepInterval.applies_at(self.level);
        let (now, progress) = (self.now, self.progress(id));
        let job = self.jobs.get_mut(&id).expect("the job is active");
        let old = std::mem::replace(&mut job.spec, Arc::clone(&new));
        job.revision += 1;
        let rescheduled = old.schedule != new.schedule;
        let moved = old.node_group != new.node_group;
        let replanned =
            moved || rescheduled || (old.misfire, old.misfire_after) != (new.misfire, new.misfire_after);
        if replanned {
            job.schedule_revision = job.revision;
        }
        let mut reached = vec!["updated"];
        if moved {
            self.keys.retain(|_, holder| *holder != id);
            self.keys.insert((new.node_group.clone(), new.task_id.clone()), id);
            reached.push("moved to another group");
        }
        for number in job.active_run_numbers() {
            let run = job.runs.get_mut(&number).expect("the run is active");
            if matches!(run.state, State::Executing(..)) {
                reached.push("updated while executing");
                continue;
            }
            run.stop_awaiting();
            if let (Schedule::TriggerTime(at), true) = (&new.schedule, rescheduled)
                && run.executions == 0
                && !run.manual
            {
                run.due = (*at).max(now);
                run.start_by = old.start_deadline.map(|deadline| run.due + deadline);
                run.state = if run.due <= now { State::Ready } else { State::Waiting(run.due) };
                if job.suspended {
                    run.ignores_suspension = false;
                    run.state = State::Suspended((run.due > now).then_some(run.due));
                }
            }
            if run.state == State::Ready {
                reached.push("updated while ready");
            }
        }
        let waiting: Vec<u64> = job.active_run_numbers();
        if let Some(recurrence) = &mut job.recurrence {
            if replanned {
                recurrence.last_skip = None;
            }
            if rescheduled && !matches!(recurrence.next, Upcoming::Stopped { .. }) {
                let is_interval = matches!(recurrence.next, Upcoming::Interval { .. });
                let settled = if is_interval { recurrence.settled } else { now };
                *recurrence =
                    Recurrence::new(settled, recurrence.rescheduled(&old, &new, (anchored, has_run), now));
                if let (Schedule::Repeat(repeat), Some(progress)) = (&new.schedule, progress) {
                    recurrence.resume(repeat, progress);
                }
                reached.push("rescheduled");
            }
        }
        waiting.into_iter().for_each(|number| self.adopt_newest(RunId { job: id, number }));
        self.end_job_if_done(id);
        reached.into_iter().for_each(|case| self.coverage(case));
    }

    /// Moves a run that is not executing to the newest revision.
    pub(super) fn adopt_newest(&mut self, id: RunId) {
        let job = self.jobs.get_mut(&id.job).expect("the job of a run exists");
        let (spec, revision) = (Arc::clone(&job.spec), job.revision);
        let Some(run) = job.runs.get_mut(&id.number) else { return };
        if run.revision == revision
            || !matches!(run.state, State::Waiting(_) | State::Ready | State::Suspended(_))
        {
            return;
        }
        let was_triggered =
            self.level >= COMPOSITION && run.start_by.is_none() && run.spec.start_deadline.is_some();
        run.start_by =
            spec.start_deadline.filter(|_| !run.manual && !was_triggered).map(|deadline| run.due + deadline);
        if run.executions == 0 {
            run.group = spec.node_group.clone();
        }
        (run.spec, run.revision) = (spec, revision);
        if run.executions > 0 {
            self.coverage("a retry takes a newer revision");
        }
    }
}

impl Job {
    /// Returns the final state of the job's last retained run.
    pub(super) fn last_final_state(&self, level: u32) -> FinalState {
        let is_passed_over = |run: &super::Run| {
            matches!(run.state, State::Ended(FinalState::Skipped { reason, .. }, _)
                if matches!(reason, SkipReason::PreviousStillActive | SkipReason::Suspended))
        };
        let number = self.next_number.saturating_sub(1);
        let mut last = self.runs.get(&number);
        if Rule::EndedSchedulesShowTheirLastRun.applies_at(level) && last.is_some_and(is_passed_over) {
            let earlier = (0..number).rev().take(crate::rules::job_view::SKIPPED_ROWS_MAX);
            last =
                earlier.filter_map(|number| self.runs.get(&number)).find(|run| !is_passed_over(run)).or(last);
        }
        let last = last.or(self.runs.values().next());
        last.map_or(FinalState::Cancelled, |run| match run.state {
            State::Ended(final_state, _) => final_state,
            State::Waiting(_) | State::Ready | State::Suspended(_) | State::Executing(..) => {
                unreachable!("the job has ended")
            }
        })
    }
}

impl Recurrence {
    /// Returns the upcoming occurrences under a new schedule of the same type. All due occurrences must be
    /// settled.
    fn rescheduled(
        &self,
        old: &JobSpec,
        new: &JobSpec,
        (anchored, has_run): (Option<Timestamp>, bool),
        now: Timestamp,
    ) -> Upcoming {
        let (Schedule::Repeat(old), Schedule::Repeat(new)) = (&old.schedule, &new.schedule) else {
            return Upcoming::Planned { ahead: Vec::new(), ended: false };
        };
        let Upcoming::Interval { next, remaining, .. } = self.next else {
            unreachable!("a repeat job has an interval recurrence")
        };
        let next = match anchored {
            Some(at) if new.first != old.first && at <= self.settled => at + new.interval,
            Some(at) if new.first != old.first => at,
            Some(at)
                if new.interval != old.interval
                    && (next != self.settled + old.interval || self.settled + new.interval < now) =>
            {
                at
            }
            Some(_) if new.interval == old.interval && next < now => new.advance_to(next, now),
            None if has_run && old.first.is_some() && new.first.is_none() => {
                now.max(self.settled + new.interval)
            }
            _ => self.next_interval_occurrence(next, old, new, now),
        };
        let done = old.count.zip(remaining).map_or(0, |(count, remaining)| count.saturating_sub(remaining));
        Upcoming::Interval {
            next,
            interval: new.interval,
            remaining: new.count.map(|count| count.saturating_sub(done)),
        }
    }

    fn next_interval_occurrence(
        &self,
        next: Timestamp,
        old: &RepeatSchedule,
        new: &RepeatSchedule,
        now: Timestamp,
    ) -> Timestamp {
        let wanted = if new.first != old.first {
            new.first.unwrap_or(now)
        } else if next == self.settled + old.interval {
            self.settled + new.interval
        } else {
            next
        };
        let wanted = wanted.max(now);
        if wanted > self.settled { wanted } else { self.settled + new.interval }
    }
}
