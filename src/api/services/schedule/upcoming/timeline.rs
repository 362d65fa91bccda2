//! `ScheduleService.GetTimeline`: one row for each schedule, with its past runs, planned runs and pauses in a time range.

use std::fmt;
use std::str::FromStr;

use raftsman_domain::presentation::job_name;
use raftsman_domain::{JobId, JobSpec, Millis, Timestamp};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::{duration, pb, timestamp};
use raftsman_state_machine::views::listing::set_members::MemberKey;
use raftsman_state_machine::views::listing::upcoming::{JobSelection, ScheduleBatch, StoredSchedule};
use raftsman_state_machine::{BaseError, ReadRows, Rows};
use tonic::{Request, Status};

use super::past_runs::past_runs;
use super::{
    MILLISECOND, Pause, Query, UsualDuration, Window, end_time, forecast, group_pause, planned_occurrence,
    suspension,
};
use crate::auth::middleware;
use crate::common::backend::Backend;
use crate::common::handler_support::read_rows;
use crate::common::pagination::{self, FilterFingerprint};

const PAST_DEFAULT: Millis = Millis::from_secs(6 * 3600);
const ROWS_MAX: usize = 200;
const RUNS_DEFAULT: usize = 50;
const RUNS_MAX: usize = 400;
/// The most past runs on a page, and the most planned runs. It keeps a response below gRPC's default limit of 4 MiB.
const PAGE_RUNS_MAX: usize = 20_000;

pub(in crate::services::schedule) async fn get_timeline(
    tracker: &JobTracker,
    request: &Request<pb::GetTimelineRequest>,
) -> Result<pb::GetTimelineResponse, Status> {
    if !request.get_ref().node_group.is_empty() {
        middleware::check_group(tracker, request, &request.get_ref().node_group)?;
    }
    let timeline = Timeline::parse(request.get_ref(), Backend::now(tracker))?;
    let read = |rows: &Rows<'_>, ()| timeline.page(rows);
    let (page, mark) = read_rows(tracker, request.get_ref().consistency, |_| (), read).await?;
    // The time of the last log entry lags behind in an idle cluster.
    let read = mark.map(|mark| pb::ReadMark { time: Some(timestamp(timeline.now)), ..mark });
    Ok(pb::GetTimelineResponse { read, ..page })
}

/// A valid request for one page.
pub(super) struct Timeline {
    selection: JobSelection,
    window: Window,
    now: Timestamp,
    cursor: Cursor,
    rows_max: usize,
    runs_max: usize,
    by_next_time: bool,
    filters: FilterFingerprint,
}

/// Where a page starts.
#[derive(Default)]
struct Cursor {
    batch: ScheduleBatch,
    after: Option<Place>,
}

/// The place of a row in the order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    rank: u64,
    key: MemberKey,
    job: JobId,
}

impl Timeline {
    pub(super) fn parse(request: &pb::GetTimelineRequest, now: Timestamp) -> Result<Timeline, Status> {
        let pb::GetTimelineRequest {
            from_time, to_time, node_group, search, owner, tags, by_next_time, ..
        } = request;
        let query = Query { from_time: *from_time, to_time: *to_time, node_group, search, owner, tags };
        let (window, selection) = query.parse(now - PAST_DEFAULT)?;
        let only_filters = pb::GetTimelineRequest {
            from_time: None,
            to_time: None,
            page_size: 0,
            page_token: String::new(),
            consistency: 0,
            runs_max: 0,
            ..request.clone()
        };
        let filters = FilterFingerprint::of("timeline", &only_filters);
        let runs_max =
            if request.runs_max == 0 { RUNS_DEFAULT } else { RUNS_MAX.min(request.runs_max as usize) };
        Ok(Timeline {
            selection,
            window,
            now,
            cursor: filters.parse_cursor(&request.page_token)?.unwrap_or_default(),
            rows_max: pagination::size(request.page_size).min(ROWS_MAX).min(PAGE_RUNS_MAX / runs_max),
            runs_max,
            by_next_time: *by_next_time,
            filters,
        })
    }

    pub(super) fn page(&self, rows: &Rows<'_>) -> Result<pb::GetTimelineResponse, BaseError> {
        let mut page = pb::GetTimelineResponse::default();
        let mut places = Vec::new();
        let batch = rows.visit_schedules(&self.selection, self.cursor.batch, |schedule| {
            if self.is_idle(rows, &schedule)? {
                page.idle_count += 1;
            } else {
                page.row_count += 1;
                places.push(self.place(rows, &schedule)?);
            }
            Ok(())
        })?;
        places.retain(|place| self.cursor.after.as_ref().is_none_or(|after| place > after));
        places.sort_unstable();
        let has_more = places.len() > self.rows_max;
        places.truncate(self.rows_max);
        for id in places.iter().map(|place| place.job) {
            if let (Some(job), Some(row)) = (rows.job(id)?, rows.periodic(id)?) {
                page.rows.push(self.row(rows, &StoredSchedule { id, job, row })?);
            }
        }
        let next = if has_more {
            Some(Cursor { batch, after: places.pop() })
        } else {
            batch.next().map(|batch| Cursor { batch, after: None })
        };
        page.next_page_token = next.map(|cursor| self.filters.token(&cursor)).unwrap_or_default();
        page.counts_incomplete = !batch.is_first() || batch.next().is_some();
        Ok(page)
    }

    /// Whether a schedule has neither a run nor a pause in the range. It does not read the history, so a job that has
    /// run since the start of the range is never idle.
    fn is_idle(&self, rows: &Rows<'_>, schedule: &StoredSchedule) -> Result<bool, BaseError> {
        let (StoredSchedule { id, job, row }, Window { from, to }) = (schedule, self.window);
        if from <= self.now && job.created < to {
            let has_settled = row.next_number > 0 && row.settled >= from;
            let has_ended = || {
                rows.run_summary(*id)
                    .map(|it| it.is_some_and(|it| it.recent.first().is_some_and(|run| run.ended >= from)))
            };
            if row.active_runs > 0 || has_settled || has_ended()? {
                return Ok(false);
            }
        }
        Ok(self.pauses(rows, schedule)?.is_empty()
            && forecast(rows, schedule, self.now)?.first(from - MILLISECOND, to - MILLISECOND).is_none())
    }

    fn place(
        &self,
        rows: &Rows<'_>,
        StoredSchedule { id, job, row }: &StoredSchedule,
    ) -> Result<Place, BaseError> {
        let rank = if self.by_next_time {
            row.next_delayed_time().map_or(u64::MAX, Timestamp::as_millis)
        } else {
            let failure = rows.run_summary(*id)?.and_then(|summary| summary.last_failure);
            u64::from(!failure.is_some_and(|run| (self.window.from..self.window.to).contains(&run.ended)))
        };
        Ok(Place { rank, key: MemberKey(job.spec.node_group.clone(), job.spec.task_id.clone()), job: *id })
    }

    fn row(&self, rows: &Rows<'_>, schedule: &StoredSchedule) -> Result<pb::TimelineRow, BaseError> {
        let summary = rows.run_summary(schedule.id)?;
        let usual = UsualDuration::of(summary.as_deref());
        let past = past_runs(rows, schedule, summary.as_deref(), self.window, self.runs_max)?;
        let forecast = forecast(rows, schedule, self.now)?;
        let (after, until) = (self.window.from - MILLISECOND, self.window.to - MILLISECOND);
        let occurrences =
            std::iter::successors(forecast.first(after, until), |last| forecast.first(last.due, until));
        let planned: Vec<_> =
            occurrences.take(self.runs_max).map(|it| planned_occurrence(&forecast, it)).collect();
        let (planned_count, last_planned_time) = if planned.len() < self.runs_max {
            (planned.len() as u64, planned.last().and_then(|run| run.due_time))
        } else {
            (forecast.count(after, until), forecast.last(after, until).map(|last| timestamp(last.due)))
        };
        Ok(pb::TimelineRow {
            job_id: schedule.id.to_string(),
            name: job_name(&schedule.job.spec).to_owned(),
            spec: Some(schedule_of(&schedule.job.spec)),
            usual_duration: usual.median.map(duration),
            usual_duration_runs: u32::try_from(usual.runs).unwrap_or(u32::MAX),
            runs: past.runs,
            runs_omitted_before_time: past.omitted_before.map(timestamp),
            planned,
            planned_count,
            last_planned_time,
            pauses: self.pauses(rows, schedule)?,
        })
    }

    fn pauses(
        &self,
        rows: &Rows<'_>,
        schedule: &StoredSchedule,
    ) -> Result<Vec<pb::TimelinePause>, BaseError> {
        let convert = |pause: Option<Pause>| {
            let Pause { since, until, by, reason, of_all_groups } = pause?;
            (since < self.window.to && until > self.window.from).then(|| pb::TimelinePause {
                of_group: false,
                since_time: Some(timestamp(since)),
                until_time: end_time(until),
                by,
                reason,
                of_all_groups,
            })
        };
        let of_job = convert(suspension(rows, schedule.id, &schedule.job)?);
        let of_group = convert(group_pause(rows, &schedule.row.node_group)?);
        Ok(of_job
            .into_iter()
            .chain(of_group.map(|pause| pb::TimelinePause { of_group: true, ..pause }))
            .collect())
    }
}

/// Returns the fields that name a job and describe its schedule.
fn schedule_of(spec: &JobSpec) -> pb::Job {
    let pb::Job { task_id, node_group, kind, owner, schedule, start_time, end_time, spread, .. } =
        spec.clone().into();
    pb::Job { task_id, node_group, kind, owner, schedule, start_time, end_time, spread, ..pb::Job::default() }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.after {
            Some(Place { rank, key, job }) => write!(f, "{} {rank} {job} {key}", self.batch),
            None => write!(f, "{}", self.batch),
        }
    }
}

impl FromStr for Cursor {
    type Err = ();
    fn from_str(text: &str) -> Result<Cursor, ()> {
        let fields: Vec<&str> = text.splitn(4, ' ').collect();
        let after = match fields[..] {
            [_] => None,
            [_, rank, job, key] => Some(Place {
                rank: rank.parse().map_err(drop)?,
                key: key.parse().map_err(drop)?,
                job: job.parse().map_err(drop)?,
            }),
            _ => return Err(()),
        };
        Ok(Cursor { batch: fields[0].parse().map_err(drop)?, after })
    }
}
