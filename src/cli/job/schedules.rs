//! `raftsman job schedules`: lists periodic jobs with their health and recent results.

use raftsman_protocol::{display_message, pb};

use super::super::GlobalOptions;
use super::super::common::connect::schedules;
use super::super::common::failure::CommandResult;
use super::super::common::json::{self, JsonObject};
use super::super::common::output::{Column, Row, Shape, column, wide};
use super::super::common::pagination::{Limit, page_size, wants_more};
use super::super::common::time_args::{TimeBound, time_range};
use super::details::{calendar_text, schedule_text, spread_text, window_text};
use super::metadata_flags::MetadataFilter;
use super::shortened;

/// List cron and repeat jobs with their health and recent results
///
/// Failing and overdue jobs come first. RECENT shows up to 20 runs, oldest first: `+` succeeded,
/// `F` failed, `D` dead and `C` cancelled.
///
/// Examples:
///   raftsman job schedules -g reports
///   raftsman job schedules --failed-since 12h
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
    #[command(flatten)]
    limit: Limit,
}

const COLUMNS: [Column; 17] = [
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
    column("LAST_ERROR"),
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
            ..Default::default()
        };
        let mut rows = Vec::new();
        loop {
            request.page_size = page_size(limit, rows.len());
            let page = client
                .read(request.clone(), async |via, request| schedules(via).list_schedules(request).await)
                .await?;
            rows.extend(page.schedules.iter().map(schedule_row));
            if !wants_more(limit, rows.len(), &page.next_page_token) {
                break;
            }
            request.page_token = page.next_page_token;
        }
        self.limit.truncate(&mut rows);
        Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
    }
}

fn schedule_row(status: &pb::ScheduleStatus) -> Row<JsonObject> {
    let job = status.job.clone().unwrap_or_default();
    let (spec, summary) = (job.spec.unwrap_or_default(), job.summary.unwrap_or_default());
    let last = summary.recent_runs.first().cloned().unwrap_or_default();
    let schedule = schedule_text(&spec);
    let (calendar, window, spread) = (calendar_text(&spec), window_text(&spec), spread_text(&spec));
    let gate = spec.gate.unwrap_or_default();
    Row {
        id: job.job_id.clone(),
        cells: vec![
            job.job_id,
            spec.task_id,
            spec.node_group,
            json::enum_name(status.health().as_str_name(), "SCHEDULE_HEALTH_").into(),
            json::run_state(last.state()).into(),
            strip(&summary.recent_runs),
            json::time(job.next_time),
            json::time(last.end_time),
            schedule,
            spec.owner,
            spec.tags.join(","),
            calendar,
            window,
            spread,
            gate.name,
            gate.key,
            shortened(display_message(&summary.last_error).as_bytes()),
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
