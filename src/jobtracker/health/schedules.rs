//! Finds the problems of a periodic job that concern no active run.

use jiff::ToSpan as _;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use raftsman_domain::{AlarmRule, JobId, Millis, RunId, Schedule, Timestamp, WorkCalendar};
use raftsman_state_machine::schema::row::{FinalState, JobRow, PeriodicRow, Recurrence, SkipReason};
use raftsman_state_machine::schema::run_summary::RunSummaryRow;
use raftsman_state_machine::{BaseError, Order, ReadRows, RunState};

use super::failures::{BECAUSE_OF_DEADLINE, BECAUSE_OF_RESTORE};
use super::{Cause, Condition, Health, Problem, ProblemCode, format_duration, read_indexes};

/// How many of a job's newest runs are searched for its last outcome.
const NEWEST_RUNS_MAX: usize = 4;
/// How many days after a job's last success are looked up in its calendar.
const CALENDAR_DAYS_MAX: usize = 800;

impl Health<'_> {
    pub(super) fn schedule_problems(
        &self,
        id: JobId,
        job: &JobRow,
        periodic: &PeriodicRow,
        is_paused: bool,
    ) -> Result<Vec<Problem>, BaseError> {
        let summary = self.rows.run_summary(id)?.unwrap_or_default();
        let mut problems = Vec::from_iter(self.current_failure((id, job), &summary)?);
        if !is_paused {
            problems.extend(self.dropped_occurrence((id, job), periodic, &summary)?);
            problems.extend(self.staleness((id, job), periodic, &summary));
            problems.extend(self.stalled_plan((id, job), periodic));
            let just_ended =
                summary.recent.first().filter(|last| self.now.since(last.ended) <= self.late_after);
            if let Some(last) = just_ended.filter(|_| job.spec.extension.finish_within.is_some())
                && let Some(run) = self.rows.run(RunId { job: id, number: last.number })?
                && let RunState::Ended(row) = &run.state
            {
                problems.extend(self.late_finish(job, run.id, row));
            }
        }
        Ok(problems)
    }

    pub(super) fn held_by_restore(&self, id: JobId, job: &JobRow) -> Option<Problem> {
        job.is_held().then(|| {
            let description =
                "a restore holds it for review, because the old cluster may already have run it";
            let kind = (Condition::Blocked, ProblemCode::HeldByRestore);
            let problem =
                Problem::new(kind, (id, &job.spec), job.updated.min(self.now), description.to_owned());
            Problem { cause: Cause::Restore, ..problem }.shared("")
        })
    }

    /// Reports a job whose latest occurrence was skipped although no operator wanted that, until a later run starts or the skip
    /// is resolved.
    fn dropped_occurrence(
        &self,
        (id, job): (JobId, &JobRow),
        periodic: &PeriodicRow,
        summary: &RunSummaryRow,
    ) -> Result<Option<Problem>, BaseError> {
        // The summary lists no skipped runs, so this spares almost every job the search.
        let after_last_result = summary.recent.first().map_or(0, |run| run.number + 1);
        if after_last_result + u64::from(periodic.active_runs) >= periodic.next_number
            || self.keeps_dropped_runs_open(&job.spec)
        {
            return Ok(None);
        }
        for run in self.rows.runs(id, Order::Newest, None, NEWEST_RUNS_MAX)?.rows {
            let row = match &run.state {
                RunState::Active(live) if live.executions == 0 && !live.is_in_flight() => continue,
                RunState::Active(_) => break,
                RunState::Ended(row) => row,
            };
            let FinalState::Skipped { reason, last, .. } = row.final_state else { break };
            if row.resolution().is_some() || summary.successful_times().contains(last) {
                break;
            }
            let (code, why, cause) = match reason {
                SkipReason::Misfired => (
                    ProblemCode::SkippedMisfire,
                    format!("it was more than {} overdue", job.spec.misfire_after),
                    Cause::Cluster,
                ),
                SkipReason::DeadlinePassed => {
                    let why = job.spec.extension.gate.as_ref().map_or_else(
                        || BECAUSE_OF_DEADLINE.to_owned(),
                        |gate| {
                            format!(
                                "it got no slot, or no permit of gate {}, before its start deadline",
                                gate.name
                            )
                        },
                    );
                    (ProblemCode::SkippedStartDeadline, why, Cause::Workers(job.spec.node_group.clone()))
                }
                SkipReason::Suspended if self.rows.is_skipped_by_restore(id, row)? => {
                    (ProblemCode::SkippedByRestore, BECAUSE_OF_RESTORE.to_owned(), Cause::Restore)
                }
                // The run that was active then may itself have been dropped.
                SkipReason::PreviousStillActive | SkipReason::TooManyActive => continue,
                SkipReason::Superseded | SkipReason::Suspended => break,
            };
            let description = format!("the scheduled time {last} was skipped, because {why}");
            let problem = Problem::new((Condition::Skipped, code), (id, &job.spec), row.ended, description);
            return Ok(Some(Problem { run: Some(run.id), cause, ..problem }));
        }
        Ok(None)
    }

    fn staleness(
        &self,
        (id, job): (JobId, &JobRow),
        periodic: &PeriodicRow,
        summary: &RunSummaryRow,
    ) -> Option<Problem> {
        let limit = job.spec.extension.notify.no_success_for?;
        let starts =
            [Some(job.created), Some(job.schedule_since), job.spec.extension.start, summary.last_success];
        let since = starts.into_iter().flatten().max()?;
        let elapsed = self.now.since(since);
        if elapsed <= limit || matches!(periodic.recurrence, Recurrence::Stopped { .. }) {
            return None;
        }
        // Days off excuse a job only until an occurrence has come and gone without a success.
        let has_missed = periodic.settled > since
            && periodic.next_number > 0
            && (periodic.active_runs == 0 || summary.failures_in_a_row > 0);
        if !has_missed && elapsed.get().saturating_sub(self.time_off(job, since).get()) <= limit.get() {
            return None;
        }
        let description = format!(
            "it has not succeeded for {} (threshold: {})",
            format_duration(elapsed),
            format_duration(limit)
        );
        let mut problem =
            Problem::new((Condition::Stale, ProblemCode::Stale), (id, &job.spec), since, description);
        if let Some(run) = summary.failing_run(id) {
            problem.run = Some(run);
            problem.error.clone_from(&summary.last_error);
        }
        problem.threshold = limit;
        Some(problem)
    }

    /// Returns how much of the time since `since` fell on days that the job's calendar excludes.
    fn time_off(&self, job: &JobRow, since: Timestamp) -> Millis {
        let (Some(name), Schedule::Cron(cron)) = (&job.spec.extension.calendar, &job.spec.schedule) else {
            return Millis::ZERO;
        };
        let row = read_indexes(self.indexes, |indexes| indexes.calendars().get(name).cloned());
        let zone = TimeZoneDatabase::bundled().get(&cron.time_zone).ok();
        row.zip(zone)
            .and_then(|(row, zone)| time_off(&row.calendar, &zone, (since, self.now)))
            .unwrap_or(Millis::ZERO)
    }

    /// Reports a schedule that produces no runs.
    fn stalled_plan(&self, (id, job): (JobId, &JobRow), periodic: &PeriodicRow) -> Option<Problem> {
        if let Some(due) = periodic.next_delayed_time() {
            let description = format!("no run has been created for the time {due}");
            let problem = (self.now.since(due) > self.late_after).then(|| {
                Problem::new((Condition::Late, ProblemCode::NotPlanned), (id, &job.spec), due, description)
            })?;
            // A cluster that applies no entries at all has its own alarms.
            let rule = (self.rows.meta().now.since(due) > self.late_after).then_some(AlarmRule::JobLate);
            return Some(Problem { rule, cause: Cause::Cluster, ..problem }.shared(""));
        }
        // A job with an end time is not stuck if only days off remain before that.
        let is_idle = periodic.extension.idle_until == Some(Timestamp::MAX);
        let calendar = job.spec.extension.calendar.as_ref().filter(|_| is_idle)?;
        let description = format!("its calendar {calendar} has no working day that fits its schedule");
        let since = periodic.settled.min(self.now);
        let problem = Problem::new(
            (Condition::Blocked, ProblemCode::NoWorkingDay),
            (id, &job.spec),
            since,
            description,
        );
        Some(Problem { cause: Cause::Calendar(calendar.to_string()), ..problem }.shared(calendar))
    }
}

fn time_off(calendar: &WorkCalendar, zone: &TimeZone, (from, to): (Timestamp, Timestamp)) -> Option<Millis> {
    let (from, to) = (i64::try_from(from.as_millis()).ok()?, i64::try_from(to.as_millis()).ok()?);
    let start_of = |date: jiff::civil::Date| {
        Some(date.to_zoned_datetime(zone.clone()).ok()?.timestamp().as_millisecond())
    };
    let first = zone.to_datetime(jiff::Timestamp::from_millisecond(from).ok()?).date();
    let mut total = 0;
    for date in first.series(1.day()).take(CALENDAR_DAYS_MAX) {
        let start = start_of(date)?;
        if start >= to {
            break;
        }
        if !calendar.is_working_day(date) {
            total += start_of(date.tomorrow().ok()?)?.min(to) - start.max(from);
        }
    }
    u64::try_from(total).ok().map(Millis::new)
}
