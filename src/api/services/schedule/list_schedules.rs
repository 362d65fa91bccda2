//! `ScheduleService.ListSchedules`: lists the active periodic jobs with their health and recent results.

use std::sync::Arc;

use raftsman_domain::{JobId, Millis, NodeGroup, Owner, Timestamp};
use raftsman_jobtracker::health::Health;
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{pb, read_timestamp};
use raftsman_state_machine::schema::row::{JobRow, PeriodicRow};
use raftsman_state_machine::views::listing::schedules::{
    FirstPass, ScheduleCursor, ScheduleListRequest, WINDOW_JOBS_MAX,
};
use raftsman_state_machine::{BaseError, JobFilter, LoadSnapshot, ReadRows, Rows, StateMachine};
use tonic::{Request, Status};

use crate::auth::middleware;
use crate::common::handler_support::read_rows;
use crate::common::pagination::{self, FilterFingerprint};
use crate::services::job::listing::FilterErrors;
use crate::services::job::{run_progress, views};

pub(super) async fn list_schedules(
    tracker: &JobTracker,
    request: &Request<pb::ListSchedulesRequest>,
) -> Result<pb::ListSchedulesResponse, Status> {
    if !request.get_ref().node_group.is_empty() {
        middleware::check_group(tracker, request, &request.get_ref().node_group)?;
    }
    let request = request.get_ref();
    let read = |page_size| one_page(tracker, request, page_size);
    let fitting = |response: &pb::ListSchedulesResponse| pagination::rows_that_fit(&response.schedules);
    pagination::read_size_limited(request.page_size, fitting, read).await
}

async fn one_page(
    tracker: &JobTracker,
    request: &pb::ListSchedulesRequest,
    page_size: i32,
) -> Result<pb::ListSchedulesResponse, Status> {
    let mut errors = FilterErrors::default();
    let filter = JobFilter {
        node_group: errors.name("node_group", &request.node_group, NodeGroup::new),
        search: errors.search(&request.search),
        owner: errors.name("owner", &request.owner, Owner::new),
        tags: errors.tags(&request.tags),
        ids: errors.job_ids(&request.job_ids),
        ..JobFilter::default()
    };
    let failed_since = request.failed_since_time.map(read_timestamp).transpose();
    let failed_since =
        failed_since.map_err(|problem| errors.add("failed_since_time", problem)).ok().flatten();
    let filter = errors.finish(filter)?;
    let without_paging = pb::ListSchedulesRequest {
        page_size: 0,
        page_token: String::new(),
        consistency: 0,
        ..request.clone()
    };
    let filters = FilterFingerprint::of("schedules", &without_paging);
    let list = ScheduleListRequest {
        filter,
        scope: CallerContext::scope(),
        failed_since,
        cursor: filters.parse_cursor::<ScheduleCursor>(&request.page_token)?.unwrap_or_default(),
        limit: pagination::size(page_size),
    };
    let note = |machine: &StateMachine| {
        (machine.tables().load_snapshot(), machine.tables().schedule_signs().schedules())
    };
    let read = |rows: &Rows<'_>, (busy, count): (LoadSnapshot, usize)| {
        let indexes = tracker.index_reader();
        let health = tracker.health(rows, &busy, &indexes);
        let has_windows = count > WINDOW_JOBS_MAX || !request.page_token.is_empty();
        let first = if has_windows { first_pass(request, &list, &health) } else { None };
        let page = rows.schedules(&list, first.as_ref(), &|id, job, periodic| {
            rank(request, (rows, &health), (id, job, periodic))
        })?;
        let mut schedules = Vec::new();
        for entry in &page.rows {
            let Some(view) = rows.job_view(entry.job)? else { continue };
            let assessment = health.assess(view.id, &view.row, view.periodic.as_deref())?;
            let mut job = views::job_with_details(rows, &health, &view, &assessment)?;
            views::omit_payload(&mut job);
            schedules.push(pb::ScheduleStatus {
                job: Some(job),
                health: health.schedule_health(&assessment).into(),
                lacks_tasktracker: health.waits().lacks_tasktracker(&view.row.spec)?,
            });
        }
        Ok((schedules, page.next))
    };
    let ((mut schedules, next), mark) = read_rows(tracker, request.consistency, note, read).await?;
    for job in schedules.iter_mut().filter_map(|schedule| schedule.job.as_mut()) {
        run_progress::add(tracker, job.run.as_mut());
    }
    let next_page_token = next.map(|cursor| filters.token(&cursor)).unwrap_or_default();
    Ok(pb::ListSchedulesResponse { schedules, next_page_token, read: mark })
}

/// Returns the jobs to list first, if the request asks for problems by its order or by a filter.
fn first_pass(
    request: &pb::ListSchedulesRequest,
    list: &ScheduleListRequest,
    health: &Health<'_>,
) -> Option<FirstPass> {
    let is_problem = |state| matches!(state, pb::ScheduleHealth::Failing | pb::ScheduleHealth::Overdue);
    let needs_problem =
        request.only_problems || !request.health.is_empty() && request.health().all(is_problem);
    if !needs_problem && !is_by_health(request)
        || !list.filter.ids.is_empty()
        || !list.cursor.uses_first_pass()
    {
        return None;
    }
    let only = list.filter.node_group.as_ref();
    let suspects = health
        .suspect_schedules(|group| list.scope.has_group(group) && only.is_none_or(|only| only == group));
    let rank_max = if needs_problem { u64::MAX } else { health_rank(pb::ScheduleHealth::Overdue) };
    Some(FirstPass { suspects, rank_max, needs_problem })
}

fn is_by_health(request: &pb::ListSchedulesRequest) -> bool {
    matches!(request.order(), pb::ScheduleOrder::Unspecified | pb::ScheduleOrder::Health)
}

/// The values of the enum are numbered from 1, the most urgent first.
fn health_rank(state: pb::ScheduleHealth) -> u64 {
    state as u64 - 1
}

/// Returns the place of a job in the requested order, or `None` if the request's filters of health exclude it.
fn rank(
    request: &pb::ListSchedulesRequest,
    (rows, health): (&Rows<'_>, &Health<'_>),
    (id, job, periodic): (JobId, &Arc<JobRow>, &PeriodicRow),
) -> Result<Option<u64>, BaseError> {
    let mut state = pb::ScheduleHealth::Healthy;
    if is_by_health(request) || request.only_problems || !request.health.is_empty() {
        let assessment = health.assess(id, job, Some(periodic))?;
        state = health.schedule_health(&assessment);
        let wants = |state: pb::ScheduleHealth| request.health.contains(&state.into());
        let has_state = request.health.is_empty()
            || wants(state)
            || assessment.is_paused && wants(pb::ScheduleHealth::Suspended);
        if !has_state || request.only_problems && assessment.problems.is_empty() {
            return Ok(None);
        }
    }
    let last_run =
        || Ok::<_, BaseError>(rows.run_summary(id)?.and_then(|summary| summary.recent.first().copied()));
    let descending = |value: Option<u64>| u64::MAX - value.unwrap_or(0);
    Ok(Some(match request.order() {
        pb::ScheduleOrder::Unspecified | pb::ScheduleOrder::Health => health_rank(state),
        pb::ScheduleOrder::Name => 0,
        pb::ScheduleOrder::NextTime => periodic
            .next_delayed_time()
            .filter(|_| job.suspended.is_none())
            .map_or(u64::MAX, Timestamp::as_millis),
        pb::ScheduleOrder::LastResult => descending(last_run()?.map(|run| run.ended.as_millis())),
        pb::ScheduleOrder::Duration => descending(last_run()?.and_then(|run| run.duration).map(Millis::get)),
    }))
}
