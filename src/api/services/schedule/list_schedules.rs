//! `ScheduleService.ListSchedules`: lists the active periodic jobs with their health and recent results.

use raftsman_domain::{NodeGroup, Owner};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{pb, read_timestamp};
use raftsman_state_machine::query::listing::schedules::{Health, ScheduleCursor, ScheduleListRequest};
use raftsman_state_machine::{JobFilter, LoadSnapshot, Rows, StateMachine};
use tonic::{Request, Status};

use crate::auth::middleware;
use crate::common::handler_support::read_rows;
use crate::common::pagination::{self, FilterFingerprint};
use crate::services::job::listing::FilterErrors;
use crate::services::job::wait_reasons::{WaitExplainer, gate_lookup};
use crate::services::job::{run_progress, views};

pub(super) async fn list_schedules(
    tracker: &JobTracker,
    request: Request<pb::ListSchedulesRequest>,
) -> Result<pb::ListSchedulesResponse, Status> {
    if !request.get_ref().node_group.is_empty() {
        middleware::check_group(tracker, &request, &request.get_ref().node_group)?;
    }
    let request = request.into_inner();
    let read = |page_size| one_page(tracker, &request, page_size);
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
        now: tracker.now(),
        cursor: filters.parse_cursor::<ScheduleCursor>(&request.page_token)?.unwrap_or_default(),
        limit: pagination::size(page_size),
    };
    let note = |machine: &StateMachine| machine.tables().load_snapshot();
    let read = |rows: &Rows<'_>, busy: LoadSnapshot| {
        let gates = gate_lookup(tracker);
        let (page, reasons) = (rows.schedules(&list)?, WaitExplainer::new(rows, &busy).with_gates(&gates));
        let mut schedules = Vec::new();
        for entry in &page.rows {
            let Some(view) = rows.job_view(entry.job)? else { continue };
            let mut job = views::job_with_details(rows, &reasons, &view)?;
            views::omit_payload(&mut job);
            schedules.push(pb::ScheduleStatus { job: Some(job), health: health(entry.health).into() });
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

fn health(health: Health) -> pb::ScheduleHealth {
    match health {
        Health::Failing => pb::ScheduleHealth::Failing,
        Health::Overdue => pb::ScheduleHealth::Overdue,
        Health::Suspended => pb::ScheduleHealth::Suspended,
        Health::Healthy => pb::ScheduleHealth::Healthy,
    }
}
