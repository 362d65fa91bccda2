//! Computes the next scheduled times of cron jobs that need a plan. Pure: the time is an input. The leader
//! runs it on a separate thread, because an expression that rarely fires takes milliseconds to evaluate.

use std::sync::Arc;

use raftsman_calendar::PreparedCron;
use raftsman_domain::extension::Sparse;
use raftsman_domain::{FieldError, JobId, Millis, MisfirePolicy, Schedule, Timestamp};
use raftsman_state_machine::schema::calendar::CalendarRow;
use raftsman_state_machine::schema::command::{JobPlan, SkippedRange};
use raftsman_state_machine::schema::extension::PlanExtension;
use raftsman_state_machine::schema::limits::PLAN_AHEAD_MIN;
use raftsman_state_machine::schema::row::{JobRow, PeriodicRow};
use raftsman_state_machine::{BaseError, ReadRows, Tables};

/// The public path of this module, which log filters name.
const LOG_TARGET: &str = "raftsman::jobtracker::dispatch::cron_planner";

/// How far ahead occurrences are planned.
const PLAN_HORIZON: Millis = Millis::from_secs(10);
/// The maximum number of future occurrences that one plan adds. Late occurrences do not count.
const OCCURRENCES_MAX: usize = 64;

/// A job that needs a plan, with its rows at the time they were read.
#[derive(Clone, Debug)]
pub struct UnplannedJob {
    pub id: JobId,
    pub job: Arc<JobRow>,
    /// The row at the revision of `calendar`.
    pub row: Arc<PeriodicRow>,
    pub calendar: Option<Arc<CalendarRow>>,
}

impl UnplannedJob {
    /// Reads what the plan of a job depends on. Returns `None` if the job has no recurrence.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn read(tables: &Tables, id: JobId) -> Result<Option<UnplannedJob>, BaseError> {
        let (Some(job), Some(mut row)) = (tables.job(id)?, tables.periodic(id)?) else {
            return Ok(None);
        };
        let calendar = tables.indexes().calendars().of(&row).cloned();
        if let Some(calendar) = &calendar {
            Arc::make_mut(&mut row).follow(calendar);
        }
        Ok(Some(UnplannedJob { id, job, row, calendar }))
    }

    /// Prepares the job's expression with its calendar, start and end, at the progress of its plan. Returns `None` if it is
    /// not a cron job.
    pub(crate) fn prepared_cron(&self) -> Option<Result<PreparedCron, Vec<FieldError>>> {
        let UnplannedJob { job, row, calendar, .. } = self;
        let Schedule::Cron(cron) = &job.spec.schedule else { return None };
        let working_days = calendar.as_ref().map(|row| Arc::clone(&row.calendar));
        Some(PreparedCron::of_job(cron, &job.spec, working_days).map(|calendar| {
            let reached =
                row.shift_progress().or_else(|| calendar.unshifted_progress(row.extension.unshifted_until?));
            calendar.anchored_at(job.schedule_since).continuing(reached)
        }))
    }
}

/// Like [`plan`], but a panic in the calendar ends only this job's schedule instead of stopping all planning.
pub fn plan_catching_panics(unplanned: &UnplannedJob, now: Timestamp) -> Option<JobPlan> {
    let planned = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| plan(unplanned, now)));
    planned.unwrap_or_else(|_| {
        raftsman_log::error!(target: LOG_TARGET, job = %unplanned.id, "cron evaluation panicked; this job will not fire again");
        Some(JobPlan { ended: true, ..empty_plan(unplanned.id, &unplanned.row) })
    })
}

/// Plans the next occurrences of one job. Returns `None` if it is not a cron job.
pub fn plan(unplanned: &UnplannedJob, now: Timestamp) -> Option<JobPlan> {
    let UnplannedJob { id, job, row, .. } = unplanned;
    let Schedule::Cron(cron) = &job.spec.schedule else { return None };
    let Ok(calendar) = unplanned.prepared_cron()? else {
        // The expression was validated on submit. If this release cannot parse it although an older one
        // could, end the schedule instead of retrying forever.
        raftsman_log::error!(target: LOG_TARGET, job = %id, expression = cron.expression, "this release cannot parse the cron expression; the job will not fire again");
        return Some(JobPlan { ended: true, ..empty_plan(*id, row) });
    };
    let after = row.planned_until();
    let suspended = row.resumed.and_then(|resumed| all_between(&calendar, after, resumed));
    let after = row.resumed.map_or(after, |resumed| resumed.max(after));
    let missed_until = now - row.extension.delay - job.spec.misfire_after - Millis::new(1);
    let skipped = skipped(&calendar, after, missed_until, job.spec.misfire);
    let from = skipped.map_or(after, |range| range.last);
    let late = usize::try_from(calendar.count_between(from, now)).unwrap_or(usize::MAX);
    let wanted = |scheduled_times: &[Timestamp]| {
        let ahead = scheduled_times.len().saturating_sub(late);
        let far_enough = scheduled_times.last().is_some_and(|last| *last > now + PLAN_HORIZON);
        ahead < 2 * PLAN_AHEAD_MIN + row.delayed_max() || !far_enough && ahead < OCCURRENCES_MAX
    };
    // An occurrence that a change of the calendar has moved into the past runs at once, unless it counts as a misfire.
    let may_run_late = |moved: &Timestamp| job.spec.misfire != MisfirePolicy::Skip || *moved > missed_until;
    let overdue = calendar.moved_into_past(row.planned_until());
    let moved = overdue.filter(|_| from == row.planned_until()).filter(may_run_late);
    let (suspended, skipped) = match overdue {
        Some(_) if moved.is_none() => skip_moved(row, (suspended, skipped)),
        Some(_) | None => (suspended, skipped),
    };
    let from = skipped.map_or(from, |range| range.last);
    let mut scheduled_times = Vec::from_iter(moved.map(|_| from + Millis::new(1)));
    let from = scheduled_times.first().copied().unwrap_or(from);
    let mut ended = true;
    for time in calendar.occurrences(from) {
        if !wanted(&scheduled_times)
            || scheduled_times.len() >= raftsman_state_machine::schema::limits::PLAN_AHEAD_MAX
        {
            ended = false;
            break;
        }
        scheduled_times.push(time);
    }
    let mut plan = JobPlan { suspended, skipped, scheduled_times, ended, ..empty_plan(*id, row) };
    // Only an occurrence makes progress. Otherwise the time of an edit would decide which dates have had their turn.
    let has_progressed = skipped.is_some() || !calendar.is_still_pending(from);
    // Another suspension takes the plan back to the last skipped time, so the progress must be known there too.
    let passed = suspended.map(|range| range.last).into_iter().chain(has_progressed.then_some(from));
    let progress = calendar.shift_progress(passed.chain(plan.scheduled_times.iter().copied()));
    if !progress.is_empty() {
        plan.extension.shift_progress = progress;
    }
    // The job ends only if no change of its calendar could give it another occurrence.
    let last = plan.scheduled_times.last().map_or(now, |last| now.max(*last));
    if ended && calendar.waits_for_working_day(last) {
        (plan.ended, plan.extension.idle_until) = (false, Some(calendar.last_match(last)));
    }
    Some(plan)
}

/// The occurrences that a plan skips because of a suspension, and as misfires.
type Skips = (Option<SkippedRange>, Option<SkippedRange>);

/// Adds an occurrence that a calendar has moved into the past and that does not run. It is recorded at the first time
/// that is not planned yet.
fn skip_moved(row: &PeriodicRow, (suspended, misfired): Skips) -> Skips {
    let first = row.planned_until() + Millis::new(1);
    let extended = |range: Option<SkippedRange>| {
        let (last, count) = range.map_or((first, 0), |range| (range.last, range.count));
        Some(SkippedRange { first, last, count: count + 1 })
    };
    if row.resumed.is_some_and(|resumed| resumed >= first) {
        (extended(suspended), misfired)
    } else if misfired.is_some() || row.next_scheduled_time().is_none() {
        (suspended, extended(misfired))
    } else {
        // A misfired range would also skip the occurrences that a spread is still delaying.
        (suspended, misfired)
    }
}

fn empty_plan(job: JobId, row: &PeriodicRow) -> JobPlan {
    JobPlan {
        job,
        revision: row.revision,
        after: row.planned_until(),
        resumed: row.resumed,
        suspended: None,
        skipped: None,
        scheduled_times: Vec::new(),
        ended: false,
        extension: Sparse::from(PlanExtension {
            calendar_revision: row.extension.calendar_revision,
            ..PlanExtension::default()
        }),
    }
}

/// Returns the occurrences that became due while the job was suspended.
fn all_between(calendar: &PreparedCron, after: Timestamp, until: Timestamp) -> Option<SkippedRange> {
    let count = calendar.count_between(after, until);
    let first = *calendar.next_after(after, 1).first().filter(|_| count > 0)?;
    let last = *calendar.last_between(after, until, 1).first()?;
    Some(SkippedRange { first, last, count })
}

/// Returns the missed occurrences that the misfire policy drops: all except the most recent ones that it
/// keeps.
fn skipped(
    calendar: &PreparedCron,
    after: Timestamp,
    missed_until: Timestamp,
    policy: MisfirePolicy,
) -> Option<SkippedRange> {
    let run_late = match policy {
        MisfirePolicy::RunOnceLate => 1,
        MisfirePolicy::Skip => 0,
        MisfirePolicy::CatchUp(n) => u64::from(n),
    };
    let missed = calendar.count_between(after, missed_until);
    let count = missed.checked_sub(run_late).filter(|count| *count > 0)?;
    let first = *calendar.next_after(after, 1).first()?;
    let tail = usize::try_from(run_late + 1).expect("a misfire policy keeps at most a thousand occurrences");
    let last = *calendar.last_between(after, missed_until, tail).first()?;
    Some(SkippedRange { first, last, count })
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use raftsman_domain::{CronSchedule, DstRule, JobSpec, Kind, NodeGroup, TaskId};
    use raftsman_state_machine::schema::row::Recurrence;

    use super::*;

    fn unplanned(expression: &str, misfire: MisfirePolicy, settled_s: u64) -> UnplannedJob {
        let name = "any";
        let mut spec =
            JobSpec::new(NodeGroup::new(name).unwrap(), TaskId::new(name).unwrap(), Kind::new(name).unwrap());
        let cron =
            CronSchedule { expression: expression.into(), time_zone: "UTC".into(), dst: DstRule::Auto };
        (spec.schedule, spec.misfire) = (Schedule::Cron(cron), misfire);
        let settled = at(settled_s);
        let job = JobRow {
            revision: 1,
            created: settled,
            updated: settled,
            next_number: 0,
            suspended: None,
            end_marker: None,
            schedule_revision: 1,
            schedule_since: settled,
            spec: Arc::new(spec),
        };
        let recurrence = Recurrence::Planned { ahead: VecDeque::new(), ended: false, stalled: false };
        let row = PeriodicRow {
            node_group: NodeGroup::new(name).unwrap(),
            revision: 1,
            recurrence,
            settled,
            next_number: 0,
            active_runs: 0,
            last_skip: None,
            suspended: false,
            resumed: None,
            extension: Sparse::default(),
        };
        UnplannedJob { id: JobId::default(), job: Arc::new(job), row: Arc::new(row), calendar: None }
    }

    fn at(secs: u64) -> Timestamp {
        Timestamp::from_millis(secs * 1000)
    }

    fn seconds(plan: &JobPlan) -> Vec<u64> {
        plan.scheduled_times.iter().map(|time| time.as_millis() / 1000).collect()
    }

    #[test]
    fn plan_covers_ten_seconds_and_a_few_occurrences() {
        let plan_of =
            |expression| plan(&unplanned(expression, MisfirePolicy::RunOnceLate, 100), at(100)).unwrap();
        assert_eq!(seconds(&plan_of("* * * * * ?")), (101..=111).collect::<Vec<_>>());
        assert_eq!(plan_of("0 0 0 1 1 ?").scheduled_times.len(), 8);
        assert!(!plan_of("0 0 0 1 1 ?").ended);
    }

    #[test]
    fn look_ahead_holds_the_longest_spread() {
        assert_eq!(
            raftsman_calendar::SPREAD_OCCURRENCES_MAX,
            raftsman_state_machine::schema::limits::PLAN_DELAYED_MAX
        );
    }

    #[test]
    fn finite_expression_ends_the_plan() {
        let plan = plan(&unplanned("0 0 0 1 1 ? 1971", MisfirePolicy::RunOnceLate, 100), at(100)).unwrap();
        assert_eq!((plan.scheduled_times.len(), plan.ended), (1, true));
    }

    #[test]
    fn misfire_policy_decides_how_many_late_occurrences_run() {
        // Settled at 1000 s, now 5000 s: with a misfire threshold of 60 s, the occurrences before 4940 s are
        // missed.
        for (policy, run_late) in
            [(MisfirePolicy::Skip, 0), (MisfirePolicy::RunOnceLate, 1), (MisfirePolicy::CatchUp(5), 5)]
        {
            let plan = plan(&unplanned("* * * * * ?", policy, 1000), at(5000)).unwrap();
            let range = plan.skipped.expect("most occurrences are dropped");
            assert_eq!((range.first, range.last), (at(1001), at(4939 - run_late)), "{policy:?}");
            assert_eq!(range.count, 3939 - run_late);
            assert_eq!(plan.scheduled_times.first(), Some(&at(4940 - run_late)));
            assert_eq!(plan.scheduled_times.last(), Some(&at(5011)));
        }
    }

    #[test]
    fn suspended_occurrences_are_separate_from_later_misfires() {
        let resumed = |settled, resumed, now| {
            let mut unplanned = unplanned("* * * * * ?", MisfirePolicy::Skip, settled);
            let row = PeriodicRow { resumed: Some(at(resumed)), ..PeriodicRow::clone(&unplanned.row) };
            unplanned.row = Arc::new(row);
            plan(&unplanned, at(now)).unwrap()
        };
        let at_once = resumed(1000, 5000, 5000);
        let range = at_once.suspended.expect("over an hour of occurrences was skipped");
        assert_eq!((range.first, range.last, range.count), (at(1001), at(5000), 4000));
        assert_eq!((at_once.resumed, at_once.skipped), (Some(at(5000)), None));
        assert_eq!(at_once.scheduled_times.first(), Some(&at(5001)));
        let late = resumed(1000, 5000, 5100);
        assert_eq!(late.skipped.map(|range| (range.first, range.count)), Some((at(5001), 39)));
        let short = resumed(1000, 1000, 1000);
        assert_eq!((short.suspended, short.scheduled_times.first()), (None, Some(&at(1001))));
    }
}
