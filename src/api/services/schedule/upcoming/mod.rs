//! The calls that look ahead: `ListUpcomingRuns` and `GetTimeline`. This file reads what both need: the time range, the
//! filters, and the forecast of a schedule with its pauses.

pub(super) mod list_runs;
mod past_runs;
#[cfg(test)]
mod tests;
pub(super) mod timeline;

use std::sync::Arc;

use raftsman_domain::{JobId, Millis, NodeGroup, Owner, Timestamp};
use raftsman_jobtracker::CallerContext;
use raftsman_jobtracker::dispatch::cron_planner::UnplannedJob;
use raftsman_jobtracker::dispatch::forecast::{Conditions, CurrentRun, Forecast, Occurrence};
use raftsman_protocol::{pb, read_timestamp, timestamp};
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, FinalState, Hold, JobRow};
use raftsman_state_machine::schema::run_summary::RunSummaryRow;
use raftsman_state_machine::views::listing::upcoming::{JobSelection, StoredSchedule};
use raftsman_state_machine::{BaseError, JobFilter, ReadRows, Rows, RunState};
use tonic::Status;

use crate::services::job::listing::FilterErrors;

const RANGE_DEFAULT: Millis = Millis::from_secs(24 * 3600);
/// Counting the occurrences of a job with a calendar costs time for each day of the range.
const RANGE_MAX: Millis = Millis::from_secs(366 * 24 * 3600);
const MILLISECOND: Millis = Millis::new(1);

/// A range of times from `from`, inclusive, to `to`, exclusive.
#[derive(Clone, Copy, Debug)]
struct Window {
    from: Timestamp,
    to: Timestamp,
}

/// The fields that both requests have.
struct Query<'a> {
    from_time: Option<prost_types::Timestamp>,
    to_time: Option<prost_types::Timestamp>,
    node_group: &'a str,
    search: &'a str,
    owner: &'a str,
    tags: &'a [String],
}

impl Query<'_> {
    /// Validates the fields. `start` is the default start of the range.
    fn parse(&self, start: Timestamp) -> Result<(Window, JobSelection), Status> {
        let mut errors = FilterErrors::default();
        let mut time = |field, time: Option<prost_types::Timestamp>| {
            time.map(read_timestamp).transpose().map_err(|problem| errors.add(field, problem)).ok().flatten()
        };
        let from = time("from_time", self.from_time).unwrap_or(start);
        let to = time("to_time", self.to_time).unwrap_or(from + RANGE_DEFAULT);
        if to <= from {
            errors.add("to_time", format!("is {to}, which is not after the start {from}; give a later time"));
        } else if to.since(from) > RANGE_MAX {
            let problem =
                format!("is {to}, which is more than 366 days after the start {from}; give an earlier time");
            errors.add("to_time", problem);
        }
        let filter = JobFilter {
            node_group: errors.name("node_group", self.node_group, NodeGroup::new),
            search: errors.search(self.search),
            owner: errors.name("owner", self.owner, Owner::new),
            tags: errors.tags(self.tags),
            top_level_only: true,
            ..JobFilter::default()
        };
        errors.finish((Window { from, to }, JobSelection { filter, scope: CallerContext::scope() }))
    }
}

/// A suspension of a job or a pause of a node group.
struct Pause {
    since: Timestamp,
    /// [`Timestamp::MAX`] if the pause has no end.
    until: Timestamp,
    by: String,
    reason: String,
    of_all_groups: bool,
}

impl Pause {
    fn of(hold: Hold) -> Pause {
        let until = hold.until().unwrap_or(Timestamp::MAX);
        Pause { since: hold.since, until, by: hold.by, reason: hold.reason, of_all_groups: false }
    }
}

fn group_pause(rows: &Rows<'_>, group: &NodeGroup) -> Result<Option<Pause>, BaseError> {
    Ok(rows
        .group_pause(group)?
        .map(|pause| Pause { of_all_groups: pause.is_of_all_groups, ..Pause::of(pause.hold) }))
}

fn suspension(rows: &Rows<'_>, id: JobId, job: &JobRow) -> Result<Option<Pause>, BaseError> {
    let Some(since) = job.suspended_since() else { return Ok(None) };
    Ok(Some(Pause::of(rows.suspension(id)?.unwrap_or_else(|| Hold::new(since, "", "", None)))))
}

/// Reads what the future of a schedule depends on.
fn forecast(rows: &Rows<'_>, schedule: &StoredSchedule, now: Timestamp) -> Result<Forecast, BaseError> {
    let StoredSchedule { id, job, row } = schedule;
    let mut conditions = Conditions {
        now,
        suspended_until: suspension(rows, *id, job)?.map(|pause| pause.until),
        paused_until: group_pause(rows, &row.node_group)?.map(|pause| pause.until),
        counting: rows.counting(&job.spec),
        ..Conditions::default()
    };
    if row.active_runs > 0
        && (row.extension.fixed_delay || conditions.paused_until.is_some())
        && let Some(RunState::Active(run)) = rows.active_runs_of(*id, 1)?.pop().map(|run| run.state)
    {
        conditions.current_run =
            executing_since(&run).map_or(CurrentRun::Waiting, CurrentRun::ExecutingSince);
    }
    if row.extension.fixed_delay {
        conditions.usual_duration =
            UsualDuration::of(rows.run_summary(*id)?.as_deref()).median.unwrap_or_default();
    }
    let calendar = row.extension.calendar.as_ref().map(|name| rows.calendar(name)).transpose()?.flatten();
    let mut row = Arc::clone(row);
    if let Some(calendar) = &calendar {
        Arc::make_mut(&mut row).follow(calendar);
    }
    Ok(Forecast::new(UnplannedJob { id: *id, job: Arc::clone(job), row, calendar }, conditions))
}

/// Returns the start of a run's current execution, or of its steps.
fn executing_since(run: &ActiveRun) -> Option<Timestamp> {
    match &run.state {
        ActiveState::Executing { since, .. } => Some(*since),
        ActiveState::Parent(state) => Some(state.since),
        ActiveState::Waiting { .. } | ActiveState::Ready { .. } | ActiveState::Suspended { .. } => None,
    }
}

/// The median duration of a job's recent successes. Failures do not count, because they often end early.
struct UsualDuration {
    median: Option<Millis>,
    runs: usize,
}

impl UsualDuration {
    fn of(summary: Option<&RunSummaryRow>) -> UsualDuration {
        let recent = summary.iter().flat_map(|summary| &summary.recent);
        let successes = recent.filter(|run| run.final_state == FinalState::Succeeded);
        let mut durations: Vec<u64> = successes.filter_map(|run| run.duration.map(Millis::get)).collect();
        durations.sort_unstable();
        let runs = durations.len();
        let median = (runs > 0).then(|| Millis::new(durations[(runs - 1) / 2].midpoint(durations[runs / 2])));
        UsualDuration { median, runs }
    }
}

fn planned_occurrence(forecast: &Forecast, occurrence: Occurrence) -> pb::PlannedRun {
    pb::PlannedRun {
        skipped_by_pause: forecast.is_skipped_by_pause(occurrence),
        ..planned_run(occurrence, forecast.paused_until(occurrence))
    }
}

fn planned_run(occurrence: Occurrence, paused_until: Option<Timestamp>) -> pb::PlannedRun {
    pb::PlannedRun {
        due_time: Some(timestamp(occurrence.due)),
        scheduled_time: Some(timestamp(occurrence.scheduled)),
        estimated: occurrence.is_estimate,
        group_paused: paused_until.is_some(),
        resume_time: paused_until.and_then(end_time),
        skipped_by_pause: false,
    }
}

/// Converts the end of a pause, if it has one.
fn end_time(until: Timestamp) -> Option<prost_types::Timestamp> {
    (until < Timestamp::MAX).then(|| timestamp(until))
}
