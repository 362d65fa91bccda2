//! `ScheduleService.ListUpcomingRuns`: merges the forecasts of one batch of schedules in the order of their due times.
//! The delayed one-shot jobs belong to the first batch.
//!
//! A page asks each schedule for one occurrence, and then for one more for each run that it lists. Its cost therefore depends
//! neither on the length of the range nor on how often a job runs.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use raftsman_domain::presentation::job_name;
use raftsman_domain::{JobId, JobSpec, Position, RunId, Schedule, Timestamp};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::dispatch::forecast::{Forecast, Occurrence};
use raftsman_protocol::{duration, pb};
use raftsman_state_machine::views::listing::upcoming::{
    DelayedRun, DueOrder, JobSelection, ScheduleBatch, StoredSchedule, WaitingRuns,
};
use raftsman_state_machine::{BaseError, ListCursor, ReadRows, Rows, StateMachine, Tables, Waiter};
use tonic::{Request, Status};

use super::{
    MILLISECOND, Query, UsualDuration, Window, forecast, group_pause, planned_occurrence, planned_run,
};
use crate::auth::middleware;
use crate::common::backend::Backend;
use crate::common::handler_support::read_rows;
use crate::common::pagination::{self, FilterFingerprint};

pub(in crate::services::schedule) async fn list_upcoming_runs(
    tracker: &JobTracker,
    request: &Request<pb::ListUpcomingRunsRequest>,
) -> Result<pb::ListUpcomingRunsResponse, Status> {
    if !request.get_ref().node_group.is_empty() {
        middleware::check_group(tracker, request, &request.get_ref().node_group)?;
    }
    let listing = Listing::parse(request.get_ref(), Backend::now(tracker))?;
    let note = |machine: &StateMachine| listing.waiting_runs(machine.tables());
    let read = |rows: &Rows<'_>, waiting: WaitingRuns| listing.page(rows, &waiting);
    let (page, read) = read_rows(tracker, request.get_ref().consistency, note, read).await?;
    Ok(pb::ListUpcomingRunsResponse { read, ..page })
}

/// A valid request for one page.
pub(super) struct Listing {
    selection: JobSelection,
    window: Window,
    now: Timestamp,
    batch: ScheduleBatch,
    /// The page starts after this place.
    after: DueOrder,
    limit: usize,
    filters: FilterFingerprint,
}

/// Where a page starts. It holds the end of the range, because the default moves with the clock.
struct Cursor {
    to: Timestamp,
    batch: ScheduleBatch,
    after: DueOrder,
}

/// What yields the run at a place in the order.
enum Source {
    Schedule(Box<(StoredSchedule, Forecast)>, Occurrence),
    Run(RunId),
}

impl Listing {
    pub(super) fn parse(request: &pb::ListUpcomingRunsRequest, now: Timestamp) -> Result<Listing, Status> {
        let pb::ListUpcomingRunsRequest { from_time, to_time, node_group, search, owner, tags, .. } = request;
        let without_paging = pb::ListUpcomingRunsRequest {
            page_size: 0,
            page_token: String::new(),
            consistency: 0,
            ..request.clone()
        };
        let filters = FilterFingerprint::of("upcoming", &without_paging);
        let cursor = filters.parse_cursor::<Cursor>(&request.page_token)?;
        // The end of the range may pass while its pages are read.
        let start = cursor.as_ref().map_or(now, |cursor| now.min(cursor.to - MILLISECOND));
        let query = Query { from_time: *from_time, to_time: *to_time, node_group, search, owner, tags };
        let (mut window, selection) = query.parse(start)?;
        let (mut batch, mut after) = (ScheduleBatch::default(), start_of(window, now));
        if let Some(cursor) = cursor {
            (window.to, batch, after) = (window.to.min(cursor.to), cursor.batch, after.max(cursor.after));
        }
        Ok(Listing {
            selection,
            window,
            now,
            batch,
            after,
            limit: pagination::size(request.page_size),
            filters,
        })
    }

    pub(super) fn waiting_runs(&self, tables: &Tables) -> WaitingRuns {
        if self.batch.is_first() {
            tables.waiting_runs(self.after, self.window.to)
        } else {
            WaitingRuns::default()
        }
    }

    pub(super) fn page(
        &self,
        rows: &Rows<'_>,
        waiting: &WaitingRuns,
    ) -> Result<pb::ListUpcomingRunsResponse, BaseError> {
        let mut page = pb::ListUpcomingRunsResponse::default();
        let mut queue = BTreeMap::new();
        let batch = rows.visit_schedules(&self.selection, self.batch, |schedule| {
            let forecast = forecast(rows, &schedule, self.now)?;
            page.suspended_schedules += u32::from(forecast.is_suspended_at(self.window.from));
            self.enqueue(&mut queue, Box::new((schedule, forecast)), self.after);
            // One more schedule than fits shows that another page follows.
            if queue.len() > self.limit + 1 {
                queue.pop_last();
            }
            Ok(())
        })?;
        let mut places = waiting.runs.clone();
        for (resumed, job) in &waiting.suspension_ends {
            places.extend(
                rows.place_after_resume(*job, *resumed)?
                    .filter(|place| *place > self.after && place.0 < self.window.to),
            );
        }
        page.suspended_jobs_omitted = waiting.omits_suspensions;
        for place in &places {
            if let Waiter::Run(run) = place.2 {
                queue.insert(*place, Source::Run(run));
            }
        }
        let mut continues_after = waiting.stopped_at;
        let mut listed = self.after;
        while let Some((place, source)) = queue.pop_first() {
            if waiting.stopped_at.is_some_and(|last| place > last) {
                break;
            }
            if page.runs.len() == self.limit {
                continues_after = Some(listed);
                break;
            }
            listed = place;
            match source {
                Source::Schedule(source, occurrence) => {
                    let (schedule, forecast) = &*source;
                    let planned = planned_occurrence(forecast, occurrence);
                    page.runs.push(upcoming_run(rows, schedule.id, &schedule.job.spec, planned)?);
                    self.enqueue(&mut queue, source, place);
                }
                Source::Run(run) => page.runs.extend(self.delayed_run(rows, run, place.0)?),
            }
        }
        let token = |batch, after| self.filters.token(&Cursor { to: self.window.to, batch, after });
        // The start does not depend on the clock, so that every page of a batch returns the same token.
        page.next_batch_token =
            batch.next().map(|next| token(next, last_at(Timestamp::ZERO))).unwrap_or_default();
        page.next_page_token =
            continues_after.map_or_else(|| page.next_batch_token.clone(), |after| token(batch, after));
        Ok(page)
    }

    /// Adds a schedule's first occurrence after a place in the order, if the range has one.
    fn enqueue(
        &self,
        queue: &mut BTreeMap<DueOrder, Source>,
        source: Box<(StoredSchedule, Forecast)>,
        after: DueOrder,
    ) {
        let (schedule, forecast) = &*source;
        let place = |due| (due, 0, Waiter::Occurrence(schedule.id));
        let after = if place(after.0) > after { after.0 - MILLISECOND } else { after.0 };
        if let Some(occurrence) = forecast.first(after, self.window.to - MILLISECOND) {
            queue.insert(place(occurrence.due), Source::Schedule(source, occurrence));
        }
    }

    fn delayed_run(
        &self,
        rows: &Rows<'_>,
        id: RunId,
        due: Timestamp,
    ) -> Result<Option<pb::UpcomingRun>, BaseError> {
        let Some(DelayedRun { job, run }) = rows.delayed_run(&self.selection, id)? else { return Ok(None) };
        let occurrence = Occurrence { scheduled: run.planned(), due, is_estimate: false };
        let paused_until =
            group_pause(rows, &run.node_group)?.map(|pause| pause.until).filter(|until| due < *until);
        let skipped_by_pause = paused_until.is_some_and(|until| run.is_too_late(until));
        let planned = pb::PlannedRun { skipped_by_pause, ..planned_run(occurrence, paused_until) };
        upcoming_run(rows, id.job, &job.spec, planned).map(Some)
    }
}

/// Returns the place before the first run that is in the range and not due yet.
fn start_of(window: Window, now: Timestamp) -> DueOrder {
    last_at(now.max(window.from - MILLISECOND))
}

/// Returns the place after all runs with this due time.
fn last_at(due: Timestamp) -> DueOrder {
    (due, i32::MAX, Waiter::Occurrence(JobId(Position::MAX)))
}

fn upcoming_run(
    rows: &Rows<'_>,
    id: JobId,
    spec: &JobSpec,
    planned: pb::PlannedRun,
) -> Result<pb::UpcomingRun, BaseError> {
    let summary = if spec.is_periodic() { rows.run_summary(id)? } else { None };
    Ok(pb::UpcomingRun {
        job_id: id.to_string(),
        task_id: spec.task_id.to_string(),
        name: job_name(spec).to_owned(),
        node_group: spec.node_group.to_string(),
        kind: spec.kind.to_string(),
        job_type: pb::JobType::from(spec.job_type()).into(),
        time_zone: if let Schedule::Cron(cron) = &spec.schedule {
            cron.time_zone.clone()
        } else {
            String::new()
        },
        planned: Some(planned),
        usual_duration: UsualDuration::of(summary.as_deref()).median.map(duration),
    })
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (due, priority, waiter) = self.after;
        write!(f, "{} {} {}", self.to.as_millis(), self.batch, ListCursor::Waiting(due, priority, waiter))
    }
}

impl FromStr for Cursor {
    type Err = ();
    fn from_str(text: &str) -> Result<Cursor, ()> {
        let [to, batch, after] = text.splitn(3, ' ').collect::<Vec<_>>()[..] else { return Err(()) };
        let Ok(ListCursor::Waiting(due, priority, waiter)) = after.parse() else { return Err(()) };
        let to = Timestamp::from_millis(to.parse().map_err(drop)?);
        Ok(Cursor { to, batch: batch.parse().map_err(drop)?, after: (due, priority, waiter) })
    }
}
