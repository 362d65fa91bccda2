//! `raftsman job schedules`: lists periodic jobs with their health and recent results.

use clap::ValueEnum;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::schedules;
use super::super::common::failure::CommandResult;
use super::super::common::json::{self, JsonObject};
use super::super::common::output::row_spool::RowSpool;
use super::super::common::output::{Column, Row, column, narrow, wide};
use super::super::common::pagination::{Limit, page_size, wants_more};
use super::super::common::time_args::{TimeBound, time_range};
use super::details::{calendar_text, schedule_text, spread_text, window_text};
use super::failure_report::error_line;
use super::local_time::JobZone;
use super::metadata_flags::MetadataFilter;
use super::shortened;

/// List cron and repeat jobs with their health and recent results
///
/// Failing and overdue jobs come first. RECENT shows up to 20 runs, oldest first: `+` succeeded,
/// `F` failed, `D` dead and `C` cancelled. PROBLEM is the code of the most urgent problem, which
/// `raftsman job get` describes. NO_WORKER replaces HEALTHY if no online TaskTracker could take the
/// next run.
///
/// Examples:
///   raftsman job schedules -g reports
///   raftsman job schedules --failed-since 12h
///   raftsman job schedules --health failing --health overdue --sort duration
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Schedules {
    /// Only jobs in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    #[command(flatten)]
    metadata: MetadataFilter,
    /// Only jobs with a run that ended as failed or dead at or after this time: 2031-04-05T06:07:08Z, or 12h
    /// for 12 hours ago
    #[arg(long, value_name = "TIME")]
    failed_since: Option<TimeBound>,
    /// Only jobs with this health; repeatable
    #[arg(long, value_enum, ignore_case = true)]
    health: Vec<Health>,
    /// Only jobs that have a problem
    #[arg(long)]
    problems: bool,
    /// Order of the jobs
    #[arg(long, value_enum, ignore_case = true, value_name = "ORDER", default_value_t)]
    sort: Sort,
    #[command(flatten)]
    limit: Limit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Health {
    Failing,
    Overdue,
    Suspended,
    Healthy,
}

impl From<Health> for pb::ScheduleHealth {
    fn from(health: Health) -> pb::ScheduleHealth {
        match health {
            Health::Failing => pb::ScheduleHealth::Failing,
            Health::Overdue => pb::ScheduleHealth::Overdue,
            Health::Suspended => pb::ScheduleHealth::Suspended,
            Health::Healthy => pb::ScheduleHealth::Healthy,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Sort {
    /// Failing jobs first, then overdue, suspended and healthy ones
    #[default]
    Health,
    /// By node group and task id
    Name,
    /// The job that runs next comes first
    Next,
    /// The job that finished a run most recently comes first
    #[value(alias = "last_result")]
    LastResult,
    /// The job whose last run took longest comes first
    Duration,
}

impl From<Sort> for pb::ScheduleOrder {
    fn from(sort: Sort) -> pb::ScheduleOrder {
        match sort {
            Sort::Health => pb::ScheduleOrder::Health,
            Sort::Name => pb::ScheduleOrder::Name,
            Sort::Next => pb::ScheduleOrder::NextTime,
            Sort::LastResult => pb::ScheduleOrder::LastResult,
            Sort::Duration => pb::ScheduleOrder::Duration,
        }
    }
}

const COLUMNS: [Column; 21] = [
    column("JOB"),
    column("TASK_ID"),
    column("NODE_GROUP"),
    column("HEALTH"),
    column("LAST_RESULT"),
    column("RECENT"),
    column("NEXT"),
    wide("LAST_ENDED"),
    wide("SCHEDULE"),
    wide("OWNER"),
    wide("TAGS"),
    wide("CALENDAR"),
    wide("WINDOW"),
    wide("SPREAD"),
    wide("GATE"),
    wide("KEY"),
    column("PROBLEM"),
    column("LAST_ERROR"),
    narrow("SCHEDULE"),
    column("NEXT_LOCAL"),
    column("INPUT"),
];

impl Schedules {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let limit = self.limit.rows_to_request();
        let mut request = pb::ListSchedulesRequest {
            node_group: self.node_group.unwrap_or_default(),
            search: self.metadata.search.unwrap_or_default(),
            owner: self.metadata.owner.unwrap_or_default(),
            tags: self.metadata.tags,
            failed_since_time: time_range(self.failed_since, None)?.and_then(|span| span.from_time),
            health: self.health.iter().map(|health| pb::ScheduleHealth::from(*health).into()).collect(),
            only_problems: self.problems,
            order: pb::ScheduleOrder::from(self.sort).into(),
            ..Default::default()
        };
        let mut rows = RowSpool::new(global.output(), &COLUMNS, &self.limit);
        loop {
            request.page_size = page_size(limit, rows.len());
            let page = client
                .read(request.clone(), async |via, request| schedules(via).list_schedules(request).await)
                .await?;
            page.schedules.iter().try_for_each(|schedule| rows.push(&schedule_row(schedule)))?;
            if !wants_more(limit, rows.len(), &page.next_page_token) {
                break;
            }
            request.page_token = page.next_page_token;
        }
        Ok(rows.print()?)
    }
}

fn schedule_row(status: &pb::ScheduleStatus) -> Row<JsonObject> {
    let job = status.job.clone().unwrap_or_default();
    let (spec, summary) = (job.spec.unwrap_or_default(), job.summary.unwrap_or_default());
    let last = summary.recent_runs.first().cloned().unwrap_or_default();
    let schedule = schedule_text(&spec);
    let (calendar, window, spread) = (calendar_text(&spec), window_text(&spec), spread_text(&spec));
    let next_local = JobZone::of(&spec).local(job.next_time);
    let health = match status.health() {
        pb::ScheduleHealth::Healthy if status.lacks_tasktracker => "NO_WORKER",
        health => json::enum_name(health.as_str_name(), "SCHEDULE_HEALTH_"),
    };
    let gate = spec.gate.unwrap_or_default();
    Row {
        id: job.job_id.clone(),
        cells: vec![
            job.job_id,
            spec.task_id,
            spec.node_group,
            health.into(),
            json::run_state(last.state()).into(),
            strip(&summary.recent_runs),
            json::time(job.next_time),
            json::time(last.end_time),
            schedule.clone(),
            spec.owner,
            spec.tags.join(","),
            calendar,
            window,
            spread,
            gate.name,
            gate.key,
            job.problems.first().map(|problem| problem.code.clone()).unwrap_or_default(),
            shortened(error_line(&summary.last_error).as_bytes()),
            schedule,
            next_local,
            job.input_preview,
        ],
        json: json::to_json(status),
    }
}

/// Draws one character for each run, oldest first.
fn strip(newest_first: &[pb::RecentRun]) -> String {
    let symbol = |run: &pb::RecentRun| match run.state() {
        pb::RunState::Succeeded => '+',
        pb::RunState::Failed => 'F',
        pb::RunState::Dead => 'D',
        pb::RunState::Cancelled => 'C',
        _ => '?',
    };
    newest_first.iter().rev().map(symbol).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strip_ends_with_the_newest_run() {
        use pb::RunState::{Cancelled, Dead, Failed, Succeeded};
        let runs = [Dead, Failed, Cancelled, Succeeded]
            .map(|state| pb::RecentRun { state: state.into(), ..Default::default() });
        assert_eq!(strip(&runs), "+CFD");
    }
}
