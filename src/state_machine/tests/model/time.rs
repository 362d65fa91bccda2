//! Models time-driven behaviour: due runs, start deadlines, cron plans, retention and statistics.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{JobId, Millis, MisfirePolicy, RunId, Timestamp};

use super::{Model, Run, State, Upcoming, minute};
use crate::schema::command::{JobPlan, Stats};
use crate::schema::limits::ACTIVE_RUNS_MAX;
use crate::schema::row::{FinalState, SkipReason};

impl Model {
    pub(super) fn tick(&mut self) {
        self.skip_overdue_runs();
        self.process_due_runs_with_handlers();
        let mut settled = BTreeSet::new();
        for id in self.jobs.keys().copied().collect::<Vec<_>>() {
            for number in self.jobs[&id].active_run_numbers() {
                self.process_due_run(RunId { job: id, number });
            }
            while self.settle_next(id) {
                settled.insert(id);
            }
            self.end_job_if_done(id);
        }
        settled.into_iter().for_each(|id| self.skip_outdated_runs(id));
        self.lift_ended_pauses();
    }

    fn skip_outdated_runs(&mut self, id: JobId) {
        let job = &self.jobs[&id];
        if !crate::schema::level::Rule::WaitingOccurrencesYield.applies_at(self.level)
            || !job.spec.closes_failures_on_success()
            || job.spec.misfire != MisfirePolicy::Skip
            || job.spec.start_deadline.is_none()
        {
            return;
        }
        let earlier = job.runs.iter().rev().filter(|(_, run)| run.is_active() && !run.manual).skip(1);
        let waiting = earlier.filter(|(_, run)| run.state == State::Ready && run.executions == 0);
        for (number, last) in BTreeSet::from_iter(waiting.map(|(number, run)| (*number, run.due))) {
            let skipped = FinalState::Skipped { reason: SkipReason::DeadlinePassed, last, count: 1 };
            self.end(RunId { job: id, number }, skipped);
        }
    }

    /// A missed deadline creates a job, whose id depends on the order in which the runs become due.
    fn process_due_runs_with_handlers(&mut self) {
        let mut due = Vec::new();
        for (job, it) in &self.jobs {
            for (number, run) in
                it.runs.iter().filter(|(_, run)| run.spec.extension.failure_handler.is_some())
            {
                if let State::Waiting(until) = run.state {
                    due.push((until, RunId { job: *job, number: *number }));
                }
            }
        }
        due.sort();
        due.into_iter().for_each(|(_, run)| self.process_due_run(run));
    }

    /// Skips the ready runs whose start deadline has passed.
    fn skip_overdue_runs(&mut self) {
        let now = self.now;
        let mut late = Vec::new();
        for (job, it) in &self.jobs {
            for (number, run) in &it.runs {
                let waits_to_start = run.state == State::Ready && run.executions == 0;
                if let Some(start_by) = run.start_by.filter(|start_by| waits_to_start && now > *start_by) {
                    late.push((start_by, RunId { job: *job, number: *number }, run.due));
                }
            }
        }
        late.sort_by_key(|(start_by, run, _)| (*start_by, *run));
        for (_, run, last) in late {
            self.end(run, FinalState::Skipped { reason: SkipReason::DeadlinePassed, last, count: 1 });
        }
    }

    pub(super) fn process_due_run(&mut self, id: RunId) {
        let now = self.now;
        let run = self.run_mut(id).expect("the run is active");
        if !matches!(run.state, State::Waiting(until) if until <= now) {
            return;
        }
        let late = now.since(run.due) > run.spec.misfire_after && run.spec.misfire == MisfirePolicy::Skip;
        let reason = match run.start_by {
            _ if run.executions > 0 => None,
            Some(start_by) if now > start_by => Some(SkipReason::DeadlinePassed),
            Some(_) | None => late.then_some(SkipReason::Misfired),
        };
        match reason {
            Some(reason) => {
                let last = run.due;
                self.end(id, FinalState::Skipped { reason, last, count: 1 });
            }
            None => run.state = State::Ready,
        }
    }

    /// Settles all due occurrences without waiting for another plan.
    pub(super) fn settle_all_due(&mut self, id: JobId) {
        while self.settle_next(id) {}
        if self.jobs[&id].recurrence.as_ref().is_some_and(|recurrence| recurrence.stalled) {
            self.set_plan_ended(id, true);
            while self.settle_next(id) {}
            self.set_plan_ended(id, false);
            self.coverage("decided without a plan");
        }
        self.end_job_if_done(id);
    }

    fn set_plan_ended(&mut self, id: JobId, has_ended: bool) {
        let recurrence = self
            .jobs
            .get_mut(&id)
            .and_then(|job| job.recurrence.as_mut())
            .expect("a stalled job has a recurrence");
        recurrence.stalled = false;
        if let Upcoming::Planned { ended, .. } = &mut recurrence.next {
            *ended = has_ended;
        }
    }

    /// Settles the job's next due occurrence. Returns false if none is due or the decision needs another
    /// plan.
    pub(super) fn settle_next(&mut self, id: JobId) -> bool {
        let now = self.now;
        let (waits_for_triggers, skip_uses) =
            (self.takes_turns() && self.jobs[&id].has_only_triggers(), self.skip_uses());
        let job = self.jobs.get_mut(&id).expect("the job exists");
        let (live, spec) = (job.active_runs(), Arc::clone(&job.spec));
        if job.suspended {
            return false;
        }
        let Some(recurrence) = &mut job.recurrence else { return false };
        let Some(occurrence) = recurrence.first().filter(|first| *first <= now && !recurrence.stalled) else {
            return false;
        };
        let catch_up = match spec.misfire {
            MisfirePolicy::RunOnceLate => 1,
            MisfirePolicy::Skip => 0,
            MisfirePolicy::CatchUp(n) => u64::from(n),
        };
        let late = now.since(occurrence);
        let mut reason = None;
        if late > spec.misfire_after {
            let (missed, may_be_more) = recurrence.count_before(now - spec.misfire_after, skip_uses);
            if missed > catch_up {
                reason = Some(SkipReason::Misfired);
            } else if may_be_more && catch_up > 0 {
                recurrence.stalled = true;
                self.coverage("stalled");
                return false;
            }
        }
        if reason.is_none() && spec.start_deadline.is_some_and(|deadline| late > deadline) {
            reason = Some(SkipReason::DeadlinePassed);
        }
        if reason.is_none() && spec.rely_on_previous_cycle && live > 0 && !waits_for_triggers {
            reason = Some(SkipReason::PreviousStillActive);
        }
        if reason.is_none() && live >= ACTIVE_RUNS_MAX as usize {
            reason = Some(SkipReason::TooManyActive);
        }
        recurrence.take(if reason.is_some() { skip_uses } else { 1 });
        recurrence.settled = occurrence;
        match reason {
            Some(reason) => self.skip(id, occurrence, occurrence, 1, reason),
            None => {
                recurrence.last_skip = None;
                self.create_run(id, occurrence, false);
            }
        }
        true
    }

    /// How much of a count a skipped occurrence uses up.
    pub(super) fn skip_uses(&self) -> u64 {
        u64::from(!crate::schema::level::Rule::SkippedOccurrencesDoNotCount.applies_at(self.level))
    }

    /// Records skipped occurrences. Consecutive ones with the same reason share a row.
    pub(super) fn skip(
        &mut self,
        id: JobId,
        first: Timestamp,
        last: Timestamp,
        count: u64,
        reason: SkipReason,
    ) {
        self.coverage(match reason {
            SkipReason::Misfired => "misfired",
            SkipReason::PreviousStillActive => "previous run still active",
            SkipReason::DeadlinePassed => "deadline passed",
            SkipReason::Suspended => "occurrences skipped while suspended",
            SkipReason::Superseded | SkipReason::TooManyActive => "skipped",
        });
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job exists");
        let recurrence = job.recurrence.as_mut().expect("a job with occurrences has a recurrence");
        recurrence.settled = last;
        if let Some((number, _)) = recurrence.last_skip.filter(|(_, before)| *before == reason)
            && let Some(Run {
                state: State::Ended(FinalState::Skipped { last: end, count: all, .. }, began),
                retry,
                ..
            }) = job.runs.get_mut(&number)
            && now.since(*began) <= Millis::from_secs(3600)
        {
            (*end, *all, retry.dismissed) = (last, *all + count, false);
            self.coverage("range extended");
            return;
        }
        recurrence.last_skip = Some((job.next_number, reason));
        self.create_run(id, first, false);
        let job = self.jobs.get_mut(&id).expect("the job exists");
        let (_, run) = job.runs.last_key_value().expect("the run was created above");
        let state = State::Ended(FinalState::Skipped { reason, last, count }, now);
        let run = Run { state, ..run.clone() };
        job.runs.insert(job.next_number - 1, run);
    }

    pub(super) fn plan(&mut self, plan: &JobPlan) -> bool {
        let now = self.now;
        let Some(job) = self.jobs.get_mut(&plan.job) else { return false };
        let (misfire_after, revision, suspended) =
            (job.spec.misfire_after, job.schedule_revision, job.suspended);
        let Some(recurrence) = &mut job.recurrence else { return false };
        let Upcoming::Planned { ahead, ended: false } = &mut recurrence.next else { return false };
        let until = ahead.last().copied().unwrap_or(recurrence.settled);
        let mut is_valid =
            plan.revision == revision && plan.after == until && plan.resumed == recurrence.resumed;
        is_valid &= !suspended;
        // Validate the order and the upper bound of each range, then the order of the upcoming occurrences.
        let mut from = until;
        if let Some(range) = plan.suspended {
            is_valid &= range.count > 0 && from < range.first && range.first <= range.last;
            is_valid &= plan.resumed.is_some_and(|resumed| range.last <= resumed);
        }
        from = from.max(plan.resumed.unwrap_or(from));
        if let Some(range) = plan.skipped {
            is_valid &= range.count > 0 && from < range.first && range.first <= range.last;
            is_valid &= now.since(range.last) > misfire_after;
            from = range.last;
        }
        for occurrence in &plan.scheduled_times {
            is_valid &= from < *occurrence;
            from = *occurrence;
        }
        if !is_valid {
            self.coverage("plan rejected");
            return false;
        }
        let late = if plan.skipped.is_some() { std::mem::take(ahead) } else { Vec::new() };
        ahead.extend(&plan.scheduled_times);
        (recurrence.next, recurrence.stalled) =
            (Upcoming::Planned { ahead: std::mem::take(ahead), ended: plan.ended }, false);
        recurrence.resumed = None;
        if let Some(range) = plan.suspended {
            self.skip(plan.job, range.first, range.last, range.count, SkipReason::Suspended);
        }
        for occurrence in late {
            self.skip(plan.job, occurrence, occurrence, 1, SkipReason::Misfired);
        }
        if let Some(range) = plan.skipped {
            self.skip(plan.job, range.first, range.last, range.count, SkipReason::Misfired);
        }
        self.end_job_if_done(plan.job);
        true
    }

    pub(super) fn expire(&mut self) {
        let (limits, now) = (self.limits, self.now);
        let old = now - limits.finished_kept;
        self.release_old_dead_runs();
        let is_old =
            |run: &Run| !run.retry.is_protected && matches!(run.state, State::Ended(_, at) if at < old);
        let old_markers: Vec<(Timestamp, JobId)> =
            self.ends.iter().copied().filter(|(at, _)| *at < old).collect();
        let mut touched: BTreeSet<JobId> = old_markers.iter().map(|(_, job)| *job).collect();
        self.ends.retain(|(at, _)| *at >= old);
        for (id, job) in &mut self.jobs {
            let before = job.runs.len();
            let purged = job.runs.values().filter(|run| is_old(run));
            for run in purged {
                self.counts.entry(run.group.clone()).or_default().purged.push(run.clone());
            }
            job.runs.retain(|_, run| !is_old(run));
            if job.runs.len() < before {
                touched.insert(*id);
                *self.coverage.entry("expired").or_default() += 1;
            }
        }
        self.deleted_runs.clear();
        self.jobs.retain(|id, job| job.active || !job.runs.is_empty() || !touched.contains(id));
        let jobs = &self.jobs;
        self.keys.retain(|_, job| jobs.contains_key(job));
        self.requests.retain(|_, (at, _)| *at >= now - limits.request_window);
        self.clients.retain(|_, client| client.used >= now - limits.client_kept);
        self.trackers.retain(|_, it| it.online || it.since >= now - limits.offline_kept);
        for feedback in self.feedback.values_mut() {
            let before = feedback.items.len();
            feedback.items.retain(|_, it| it.ended >= now - limits.feedback_kept);
            let expired = (before - feedback.items.len()) as u64;
            feedback.expired += expired;
            *self.coverage.entry("feedback expired").or_default() += expired;
        }
        let before = self.events.len();
        self.events.retain(|(at, ..)| *at >= now - limits.node_events_kept);
        let events_max = usize::try_from(limits.node_events_max).unwrap_or(usize::MAX);
        self.events.drain(..self.events.len().saturating_sub(events_max));
        *self.coverage.entry("node event purged").or_default() += (before - self.events.len()) as u64;
        self.alarms.expire(now);
        let before = self.series.len();
        let cutoff = minute(now - limits.stats_kept);
        self.series.retain(|(at, ..)| *at >= cutoff);
        while self.series.len() as u64 > limits.stats_rows_max {
            self.series.pop_first();
        }
        *self.coverage.entry("time series purged").or_default() += (before - self.series.len()) as u64;
    }

    pub(super) fn stats(&mut self, report: &Stats) {
        let now = self.now;
        for sample in report.groups.iter().filter(|sample| self.counts.contains_key(&sample.node_group)) {
            self.series.insert((
                minute(now - Millis::from_secs(60)),
                0,
                sample.node_group.to_string(),
                String::new(),
            ));
        }
        let is_plausible =
            |at: Timestamp| at <= now + Millis::from_secs(60) && at >= now - self.limits.stats_kept;
        for sample in report.trackers.iter().filter(|sample| is_plausible(sample.minute)) {
            let (group, identity) = (sample.node_group.to_string(), sample.identity.to_string());
            self.series.insert((minute(sample.minute), 1, group, identity));
        }
        for sample in &report.jobtrackers {
            self.series.insert((
                minute(now - Millis::from_secs(60)),
                2,
                String::new(),
                sample.name.to_string(),
            ));
        }
    }
}
