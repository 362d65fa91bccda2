//! `raftsman job upcoming`: lists the runs that are planned in a time range.

use std::collections::VecDeque;

use raftsman_client::JobClient;
use raftsman_protocol::{pb, timestamp};

use super::super::GlobalOptions;
use super::super::common::connect::schedules;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{self, JsonObject};
use super::super::common::output::row_spool::RowSpool;
use super::super::common::output::{Column, Row, column, counted, print_stderr, warn, wide};
use super::super::common::pagination::{Limit, page_size};
use super::super::common::time_args::FutureTime;
use super::super::group::warn_if_unknown;
use super::local_time::JobZone;
use super::metadata_flags::MetadataFilter;

/// List the runs that are planned in a time range
///
/// Lists the occurrences of cron and repeat jobs, and delayed one-shot jobs, by due time. It
/// follows calendars, time zones, spreads, counts and end times, and leaves out what a suspension
/// will skip. DUE_LOCAL is the due time in the job's time zone, and USUAL is the median duration
/// of its recent successes. NOTE marks the estimates of a fixed delay, and what a pause of the
/// node group will do to a run.
///
/// Examples:
///   raftsman job upcoming --to +2h
///   raftsman job upcoming -g reports --from 22:00 --to 06:00 --all
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Upcoming {
    /// Start of the range: 2031-04-05T06:07:08Z, "2031-04-05 06:07", 22:00, or +2h for two hours from now. Default: now
    #[arg(long, value_name = "TIME")]
    from: Option<FutureTime>,
    /// End of the range, which is not included; 06:00 is the next one after the start. Default: 24 hours after the start
    #[arg(long, value_name = "TIME")]
    to: Option<FutureTime>,
    /// Time zone of a --from or --to without an offset. Default: the local zone
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
    /// Only jobs in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    #[command(flatten)]
    metadata: MetadataFilter,
    #[command(flatten)]
    limit: Limit,
}

const COLUMNS: [Column; 10] = [
    column("DUE"),
    column("JOB"),
    column("TASK_ID"),
    column("NODE_GROUP"),
    column("TYPE"),
    column("USUAL"),
    column("DUE_LOCAL"),
    wide("KIND"),
    wide("SCHEDULED"),
    column("NOTE"),
];

impl Upcoming {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let tz = self.tz.as_deref();
        let from = self.from.map(|time| time.resolve("--from", tz)).transpose()?;
        let to = self.to.map(|time| time.resolve_after(from, "--to", tz)).transpose()?;
        if let Some((from, to)) = from.zip(to)
            && to <= from
        {
            return Err(Failure::usage(
                "--to",
                format!("is {to}, which is not after --from {from}; give a later time"),
            ));
        }
        let client = global.connect.client().await?;
        let limit = self.limit.rows_to_request();
        let mut runs = MergedBatches::new(pb::ListUpcomingRunsRequest {
            from_time: from.map(timestamp),
            to_time: to.map(timestamp),
            node_group: self.node_group.clone().unwrap_or_default(),
            search: self.metadata.search.unwrap_or_default(),
            owner: self.metadata.owner.unwrap_or_default(),
            tags: self.metadata.tags,
            page_size: page_size(limit, 0),
            ..Default::default()
        });
        let mut rows = RowSpool::new(global.output(), &COLUMNS, &self.limit);
        while (limit == 0 || rows.len() < limit)
            && let Some(run) = runs.next(&client).await?
        {
            rows.push(&row(&run))?;
        }
        if let Some(group) = &self.node_group
            && rows.is_empty()
        {
            warn_if_unknown(&client, group).await;
        }
        rows.print()?;
        if runs.omits_suspended_jobs {
            warn(
                "too many suspensions end before the range does, so some suspended one-shot jobs may be missing",
            );
        }
        let suspended: u32 = runs.batches.iter().map(|batch| batch.suspended_schedules).sum();
        if suspended > 0 && global.output().is_for_people() {
            print_stderr(format_args!(
                "{} suspended in this range, and the skipped occurrences are not listed; see `{}`",
                counted(suspended, "schedule is", "schedules are"),
                global.suggested_command("job schedules --health suspended")
            ));
        }
        Ok(())
    }
}

/// Merges the server's batches, each of which is ordered by due time. It holds one page of each.
struct MergedBatches {
    request: pb::ListUpcomingRunsRequest,
    batches: Vec<Batch>,
    omits_suspended_jobs: bool,
}

struct Batch {
    runs: VecDeque<pb::UpcomingRun>,
    /// The token of the batch's next page, or `None` after its last one.
    page_token: Option<String>,
    suspended_schedules: u32,
}

impl Batch {
    fn starting_at(page_token: String) -> Batch {
        Batch { runs: VecDeque::new(), page_token: Some(page_token), suspended_schedules: 0 }
    }
}

impl MergedBatches {
    fn new(request: pb::ListUpcomingRunsRequest) -> MergedBatches {
        MergedBatches {
            request,
            batches: vec![Batch::starting_at(String::new())],
            omits_suspended_jobs: false,
        }
    }

    async fn next(&mut self, client: &JobClient) -> Result<Option<pb::UpcomingRun>, Failure> {
        let call = async |via, request| schedules(via).list_upcoming_runs(request).await;
        while let Some((position, request)) = self.missing_page() {
            self.add_page(position, client.read(request, call).await?);
        }
        Ok(self.pop_earliest())
    }

    /// Returns a batch whose next run is not known yet, and the request for it.
    fn missing_page(&self) -> Option<(usize, pb::ListUpcomingRunsRequest)> {
        let mut empty = self.batches.iter().enumerate().filter(|(_, batch)| batch.runs.is_empty());
        let (position, page_token) =
            empty.find_map(|(position, batch)| Some((position, batch.page_token.clone()?)))?;
        Some((position, pb::ListUpcomingRunsRequest { page_token, ..self.request.clone() }))
    }

    fn add_page(&mut self, position: usize, page: pb::ListUpcomingRunsResponse) {
        self.omits_suspended_jobs |= page.suspended_jobs_omitted;
        let has_more = page.next_page_token != page.next_batch_token;
        self.batches[position] = Batch {
            runs: page.runs.into(),
            page_token: has_more.then_some(page.next_page_token),
            suspended_schedules: page.suspended_schedules,
        };
        if position + 1 == self.batches.len() && !page.next_batch_token.is_empty() {
            self.batches.push(Batch::starting_at(page.next_batch_token));
        }
    }

    fn pop_earliest(&mut self) -> Option<pb::UpcomingRun> {
        let due = |batch: &Batch| json::timestamp(batch.runs.front()?.planned?.due_time);
        let batches = self.batches.iter_mut().filter(|batch| !batch.runs.is_empty());
        batches.min_by_key(|batch| due(batch))?.runs.pop_front()
    }
}

fn row(run: &pb::UpcomingRun) -> Row<JsonObject> {
    let planned = run.planned.unwrap_or_default();
    Row {
        id: run.job_id.clone(),
        cells: vec![
            json::time(planned.due_time),
            run.job_id.clone(),
            run.task_id.clone(),
            run.node_group.clone(),
            json::job_type(run.job_type()),
            run.usual_duration.map(|usual| json::millis(usual).to_string()).unwrap_or_default(),
            JobZone::named(&run.time_zone).local(planned.due_time),
            run.kind.clone(),
            json::time(planned.scheduled_time),
            note(&planned),
        ],
        json: json::to_json(run),
    }
}

fn note(planned: &pb::PlannedRun) -> String {
    let pause = planned.group_paused.then(|| match planned.resume_time {
        _ if planned.skipped_by_pause => "skipped: the group is paused".to_owned(),
        Some(_) => format!("waits: the group is paused until {}", json::time(planned.resume_time)),
        None => "waits: the group is paused".to_owned(),
    });
    let estimate = planned.estimated.then(|| "estimate".to_owned());
    Vec::from_iter(estimate.into_iter().chain(pause)).join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_merged_by_due_time_across_empty_pages() {
        let page = |token: &str| {
            let (seconds, next_page, next_batch): (&[i64], _, _) = match token {
                "" => (&[1, 5], "a2", "b1"),
                "a2" => (&[], "a3", "b1"),
                "a3" => (&[6], "b1", "b1"),
                "b1" => (&[], "c1", "c1"),
                "c1" => (&[2, 3], "c2", ""),
                "c2" => (&[4, 7], "", ""),
                other => panic!("no page has the token {other}"),
            };
            let run = |seconds: &i64| {
                let due_time = Some(prost_types::Timestamp { seconds: *seconds, nanos: 0 });
                let planned = Some(pb::PlannedRun { due_time, ..Default::default() });
                pb::UpcomingRun { job_id: seconds.to_string(), planned, ..Default::default() }
            };
            pb::ListUpcomingRunsResponse {
                runs: seconds.iter().map(run).collect(),
                next_page_token: next_page.into(),
                next_batch_token: next_batch.into(),
                ..Default::default()
            }
        };
        let mut merged = MergedBatches::new(pb::ListUpcomingRunsRequest::default());
        let order = std::iter::from_fn(|| {
            while let Some((position, request)) = merged.missing_page() {
                merged.add_page(position, page(&request.page_token));
            }
            merged.pop_earliest()
        });
        assert_eq!(order.map(|run| run.job_id).collect::<String>(), "1234567");
    }
}
