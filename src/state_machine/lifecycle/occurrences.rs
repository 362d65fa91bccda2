//! Settles the due occurrences of a periodic job: each one either gets a run or is recorded as skipped, with
//! a reason.
//!
//! An occurrence that is at most `misfire_after` late gets a run. A later one is a misfire, and the misfire
//! policy determines how many of the most recent misfires run. A job that relies on its previous cycle skips
//! occurrences while it has an active run other than a trigger. Consecutive skipped occurrences share one history row.
//!
//! A spread delays every occurrence by the same offset, so the decisions use a clock that is behind by that offset.

use std::collections::VecDeque;
use std::sync::Arc;

use raftsman_domain::extension::Sparse;
use raftsman_domain::{JobId, JobSpec, JobType, Millis, MisfirePolicy, RunId, Timestamp};

use super::{end, fixed_delay, start};
use crate::ReadRows;
use crate::rules::work::counting::Counting;
use crate::schema::command::SkippedRange;
use crate::schema::effect::Effect;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::limits::ACTIVE_RUNS_MAX;
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, HistoryRow, JobRow, PeriodicRow, Recurrence, SkipReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Settles a job's due occurrences in at most `budget` steps, each of which creates a run or skips a range.
/// Returns the number of steps.
pub(crate) fn settle(change: &mut Change<'_>, id: JobId, budget: usize) -> Result<usize, BaseError> {
    let (Some(row), Some(job)) = (change.periodic(id)?, change.job(id)?) else { return Ok(0) };
    let mut settler = Settler::new(change, id, &job, &row);
    let mut steps = 0;
    while steps < budget && settler.step(change)? {
        steps += 1;
    }
    settler.end_wait_if_over(change.now());
    if settler.row.needs_plan() {
        change.effect(Effect::NeedsPlan(id));
    }
    end::store_or_end_recurrence(change, id, settler.row)?;
    Ok(steps)
}

/// Skips the occurrences that still wait to start although a later one has a run, so that they do not all start together after
/// an outage. Only a job that accepts skipped occurrences, and whose runs make up for the earlier ones, loses no work by that.
pub(crate) fn skip_outdated_runs(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let yields = |spec: &JobSpec| {
        spec.closes_failures_on_success()
            && spec.misfire == MisfirePolicy::Skip
            && spec.start_deadline.is_some()
    };
    if !Rule::WaitingOccurrencesYield.applies_at(change.feature_level())
        || !change.job(id)?.is_some_and(|job| yields(&job.spec))
    {
        return Ok(());
    }
    let mut scheduled = change.active_runs(id)?;
    scheduled.retain(|(_, live)| !live.manual);
    scheduled.pop();
    for (run, live) in scheduled {
        if matches!(live.state, ActiveState::Ready { .. }) && live.executions == 0 {
            end::skip_after_deadline(change, run, ActiveRun::clone(&live))?;
        }
    }
    Ok(())
}

/// Settles all due occurrences before the caller stops the recurrence. No further plan will arrive, so the
/// misfire policy must decide without waiting for one.
pub(crate) fn settle_all_due(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let (Some(row), Some(job)) = (change.periodic(id)?, change.job(id)?) else { return Ok(()) };
    Settler::new(change, id, &job, &row).settle_all(change)
}

/// Like [`settle_all_due`], before the caller replaces the schedule with that of `new`. A cron job whose spread stays the
/// same leaves its delayed occurrences to [`PeriodicRow::keep_delayed`]. Otherwise each gets a run that waits for the rest
/// of the delay.
pub(crate) fn settle_before_new_schedule(
    change: &mut Change<'_>,
    id: JobId,
    new: &JobSpec,
) -> Result<(), BaseError> {
    let (Some(row), Some(job)) = (change.periodic(id)?, change.job(id)?) else { return Ok(()) };
    let mut settler = Settler::new(change, id, &job, &row);
    let stays_cron = [&*job.spec, new].iter().all(|spec| spec.job_type() == JobType::Cron);
    if !stays_cron || job.spec.extension.spread != new.extension.spread {
        settler.until = change.now();
    }
    settler.settle_all(change)
}

/// Whether the new revision continues the plan of the old one, with [`PeriodicRow::continue_from`].
pub(crate) fn continues_plan(change: &Change<'_>, old: &JobSpec, new: &JobSpec) -> bool {
    change.feature_level() >= COMPOSITION && old.job_type() == JobType::Cron && old.schedule == new.schedule
}

/// Returns a copy of the row that no longer holds what was planned for after a change of its calendar.
pub(crate) fn current_row(change: &Change<'_>, row: &PeriodicRow) -> PeriodicRow {
    let mut row = row.clone();
    if let Some(calendar) = change.indexes().calendars().of(&row) {
        row.follow(calendar);
    }
    row
}

/// Skips, as one range, the occurrences of a suspended repeat job up to and including `until`.
pub(crate) fn skip_suspended(
    change: &mut Change<'_>,
    id: JobId,
    spec: &JobSpec,
    row: &mut PeriodicRow,
    until: Timestamp,
) -> Result<(), BaseError> {
    let Recurrence::Grid { next: first, .. } = row.recurrence else { return Ok(()) };
    let counting = Counting::of(change.feature_level(), spec);
    let count = count_intervals(counting, row, until + Millis::new(1));
    if count == 0 {
        return Ok(());
    }
    let last = advance_skipping(counting, row, count);
    skip(change, id, spec, row, SkippedRange { first, last, count }, SkipReason::Suspended)
}

/// Records a range of occurrences as skipped.
pub(crate) fn skip(
    change: &mut Change<'_>,
    id: JobId,
    spec: &JobSpec,
    row: &mut PeriodicRow,
    range: SkippedRange,
    reason: SkipReason,
) -> Result<(), BaseError> {
    row.settled = range.last;
    fixed_delay::on_run_ended(change.now(), row);
    change.count(&spec.node_group, |group| group.skipped += range.count)?;
    if let Some((number, _)) = row.last_skip.filter(|(_, last)| *last == reason)
        && extend(change, RunId { job: id, number }, range)?
    {
        return Ok(());
    }
    let run = RunId { job: id, number: row.next_number };
    row.next_number += 1;
    row.last_skip = Some((run.number, reason));
    let now = change.now();
    let history = HistoryRow {
        revision: change.job(id)?.map_or(row.revision, |job| job.revision),
        schedule_revision: row.revision,
        manual: false,
        due: range.first,
        ended: now,
        final_state: FinalState::Skipped { reason, last: range.last, count: range.count },
        retries: 0,
        reclaims: 0,
        executions: 0,
        attempts: Vec::new(),
        result: bytes::Bytes::new(),
        error: String::new(),
        extension: Sparse::default(),
    };
    change.count(&spec.node_group, |group| group.retained += 1)?;
    change.put_finished(&spec.node_group, run, super::history_size::of_run(change, run, &history, None)?)?;
    change.put_history(run, history)
}

/// How long a skipped range may keep growing. Retention cleanup measures the age of a range from when its row
/// was created.
const RANGE_MAX: Millis = Millis::from_secs(3600);

/// Extends an earlier skipped range. Returns false if its row has been purged or is too old.
fn extend(change: &mut Change<'_>, run: RunId, range: SkippedRange) -> Result<bool, BaseError> {
    let Some(row) = change.history_row(run)? else { return Ok(false) };
    let FinalState::Skipped { reason, count, .. } = row.final_state else { return Ok(false) };
    if change.now().since(row.ended) > RANGE_MAX {
        return Ok(false);
    }
    let final_state = FinalState::Skipped { reason, last: range.last, count: count + range.count };
    let mut row = HistoryRow { final_state, ..HistoryRow::clone(&row) };
    // A dismissal does not cover later times.
    if row.extension.dismissed {
        row.extension.dismissed = false;
    }
    change.put_history(run, row)?;
    Ok(true)
}

/// Settles the occurrences of one job on a working copy of its periodic row.
struct Settler {
    id: JobId,
    /// The job's newest revision.
    revision: u32,
    spec: Arc<JobSpec>,
    counting: Counting,
    row: PeriodicRow,
    /// The latest scheduled time to settle.
    until: Timestamp,
}

/// The decision for the next occurrences.
enum Decision {
    Run,
    Skip(u64, SkipReason),
    /// The look-ahead ends before the misfire policy can decide.
    Stall,
}

impl Settler {
    fn new(change: &Change<'_>, id: JobId, job: &JobRow, row: &PeriodicRow) -> Settler {
        let (row, until) = (current_row(change, row), change.now() - row.extension.delay);
        let counting = Counting::of(change.feature_level(), &job.spec);
        Settler { id, revision: job.revision, spec: Arc::clone(&job.spec), counting, row, until }
    }

    fn settle_all(mut self, change: &mut Change<'_>) -> Result<(), BaseError> {
        while self.step(change)? {}
        if self.assume_no_more_plans() {
            while self.step(change)? {}
            self.expect_more_plans();
        }
        end::store_or_end_recurrence(change, self.id, self.row)
    }

    /// Settles the next occurrences that share a decision. Returns false if none is due or the decision needs
    /// another plan.
    fn step(&mut self, change: &mut Change<'_>) -> Result<bool, BaseError> {
        let is_stalled = matches!(self.row.recurrence, Recurrence::Planned { stalled: true, .. });
        let next = self.row.next_scheduled_time().filter(|scheduled| *scheduled <= self.until && !is_stalled);
        let Some(scheduled) = next else { return Ok(false) };
        match self.decide(change, scheduled)? {
            Decision::Run => self.create_run(change, scheduled),
            Decision::Skip(count, reason) => self.skip(change, scheduled, count, reason)?,
            Decision::Stall => {
                self.stall();
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn decide(&self, change: &Change<'_>, scheduled: Timestamp) -> Result<Decision, BaseError> {
        let now = change.now() - self.row.extension.delay;
        if now.since(scheduled) > self.spec.misfire_after {
            let missed = self.count_missed(now - self.spec.misfire_after);
            let catch_up = misfires_to_run(self.spec.misfire);
            if missed.count > catch_up {
                return Ok(Decision::Skip(missed.count - catch_up, SkipReason::Misfired));
            }
            if missed.may_have_more && catch_up > 0 {
                return Ok(Decision::Stall);
            }
        }
        if let Some(deadline) = self.spec.start_deadline.filter(|deadline| now.since(scheduled) > *deadline) {
            return Ok(Decision::Skip(self.count_missed(now - deadline).count, SkipReason::DeadlinePassed));
        }
        if self.spec.rely_on_previous_cycle
            && self.row.active_runs > 0
            && !start::overlap::has_only_triggers(change, self.id)?
        {
            return Ok(Decision::Skip(self.count_due(now), SkipReason::PreviousStillActive));
        }
        if self.row.active_runs >= ACTIVE_RUNS_MAX {
            return Ok(Decision::Skip(self.count_due(now), SkipReason::TooManyActive));
        }
        Ok(Decision::Run)
    }

    /// Counts the occurrences before `limit`, and reports whether there may be more beyond the look-ahead.
    fn count_missed(&self, limit: Timestamp) -> MissedCount {
        match &self.row.recurrence {
            Recurrence::Planned { ahead, ended, .. } => {
                let count = ahead.iter().take_while(|scheduled| **scheduled < limit).count();
                let is_complete = *ended || self.row.extension.idle_until.is_some();
                MissedCount { count: count as u64, may_have_more: count == ahead.len() && !is_complete }
            }
            Recurrence::Grid { .. } => {
                MissedCount { count: count_intervals(self.counting, &self.row, limit), may_have_more: false }
            }
            Recurrence::Stopped { .. } => MissedCount { count: 0, may_have_more: false },
        }
    }

    /// Returns how many due occurrences, starting with the next one, can be skipped in one step.
    fn count_due(&self, now: Timestamp) -> u64 {
        match &self.row.recurrence {
            Recurrence::Planned { .. } | Recurrence::Stopped { .. } => 1,
            Recurrence::Grid { .. } => count_intervals(self.counting, &self.row, now + Millis::new(1)).max(1),
        }
    }

    fn create_run(&mut self, change: &mut Change<'_>, scheduled: Timestamp) {
        let run = RunId { job: self.id, number: self.row.next_number };
        advance(&mut self.row, 1, 1);
        self.row.settled = scheduled;
        self.row.next_number += 1;
        self.row.active_runs += 1;
        self.row.last_skip = None;
        let (now, delay) = (change.now(), self.row.extension.delay);
        let state = start::initial_state(now, scheduled + delay);
        let is_ready = matches!(state, ActiveState::Ready { .. });
        let mut live = start::new_run(now, &self.spec, (self.revision, self.row.revision), scheduled, state);
        super::routing::follow_request(change, &mut live, &self.spec);
        super::gates::breakers::follow_retries(change, &mut live, &self.spec);
        if !delay.is_zero() {
            (live.extension.delay, live.start_by) = (delay, live.start_by.map(|start_by| start_by + delay));
        }
        if self.spec.extension.count_runs {
            live.extension.repeated_count = Some(self.row.extension.repeated_count);
            self.row.extension.repeated_count += 1;
        }
        change.put_new_active(run, live);
        if is_ready {
            change.effect(Effect::Ready(self.spec.node_group.clone()));
        }
    }

    /// Ends the wait for a working day once the expression or the end time rules out further occurrences.
    fn end_wait_if_over(&mut self, now: Timestamp) {
        if self.row.extension.idle_until.is_some_and(|until| until <= now)
            && let Recurrence::Planned { ended, .. } = &mut self.row.recurrence
        {
            (*ended, self.row.extension.idle_until) = (true, None);
        }
    }

    fn skip(
        &mut self,
        change: &mut Change<'_>,
        first: Timestamp,
        count: u64,
        reason: SkipReason,
    ) -> Result<(), BaseError> {
        let last = advance_skipping(self.counting, &mut self.row, count);
        skip(change, self.id, &self.spec, &mut self.row, SkippedRange { first, last, count }, reason)
    }

    fn stall(&mut self) {
        if let Recurrence::Planned { stalled, .. } = &mut self.row.recurrence {
            *stalled = true;
        }
    }

    /// Lets a stalled recurrence be decided as if it ended with its look-ahead. Returns false if it was not
    /// stalled.
    fn assume_no_more_plans(&mut self) -> bool {
        match &mut self.row.recurrence {
            Recurrence::Planned { ended, stalled, .. } if *stalled => {
                (*ended, *stalled) = (true, false);
                true
            }
            Recurrence::Planned { .. } | Recurrence::Grid { .. } | Recurrence::Stopped { .. } => false,
        }
    }

    fn expect_more_plans(&mut self) {
        if let Recurrence::Planned { ended, .. } = &mut self.row.recurrence {
            *ended = false;
        }
    }
}

/// Advances past `count` occurrences that get no run, and returns the last of them.
fn advance_skipping(counting: Counting, row: &mut PeriodicRow, count: u64) -> Timestamp {
    advance(row, count, if counting == Counting::Runs { 0 } else { count })
}

/// Advances past the next `count` occurrences, of which `used` reduce the job's count, and returns the last of them.
fn advance(row: &mut PeriodicRow, count: u64, used: u64) -> Timestamp {
    match &mut row.recurrence {
        Recurrence::Planned { ahead, .. } => advance_planned(ahead, count),
        Recurrence::Grid { next, interval, remaining } => {
            let last = *next + Millis::new(interval.get().saturating_mul(count - 1));
            *next = last + *interval;
            *remaining = if last.can_add(*interval) {
                remaining.map(|left| left.saturating_sub(used))
            } else {
                // The next occurrence would exceed the largest timestamp. Saturating would repeat that
                // timestamp forever.
                Some(0)
            };
            if let Some(position) = row.extension.allocated_mut().and_then(|it| it.position.as_mut()) {
                position.used += if remaining.is_some() { used } else { 0 };
                position.last = Some(last);
            }
            last
        }
        Recurrence::Stopped { .. } => row.settled,
    }
}

fn advance_planned(ahead: &mut VecDeque<Timestamp>, count: u64) -> Timestamp {
    let count = usize::try_from(count).expect("the look-ahead length fits in usize");
    ahead.drain(..count).next_back().expect("the look-ahead contains the occurrences that are being settled")
}

struct MissedCount {
    count: u64,
    may_have_more: bool,
}

/// Counts the occurrences of a fixed-interval schedule before `limit`. A fixed delay has at most one.
fn count_intervals(counting: Counting, row: &PeriodicRow, limit: Timestamp) -> u64 {
    let Recurrence::Grid { next, interval, remaining } = row.recurrence else { return 0 };
    let duration = row.extension.end.map_or(limit, |end| end.min(limit)).since(next).get();
    let count = if row.extension.fixed_delay {
        u64::from(duration > 0 && row.active_runs == 0)
    } else {
        duration.div_ceil(interval.get().max(1))
    };
    match remaining {
        // A job that counts runs can skip any number of occurrences before its last run.
        Some(left) if left == 0 || counting == Counting::Occurrences => left.min(count),
        Some(_) | None => count,
    }
}

/// Returns how many of the misfired occurrences the policy runs late.
pub(crate) fn misfires_to_run(policy: MisfirePolicy) -> u64 {
    match policy {
        MisfirePolicy::RunOnceLate => 1,
        MisfirePolicy::Skip => 0,
        MisfirePolicy::CatchUp(n) => u64::from(n),
    }
}
