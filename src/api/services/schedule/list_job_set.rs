//! `ScheduleService.ListJobSet`: lists the members of a job set that are within the caller's scope.

use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb;
use raftsman_state_machine::Rows;
use raftsman_state_machine::views::listing::set_members::{MemberKey, MemberView};
use tonic::Status;

use super::{parse_set, task_key};
use crate::common::handler_support::read_rows;
use crate::common::pagination::{self, FilterFingerprint};

pub(super) async fn list_job_set(
    tracker: &JobTracker,
    request: pb::ListJobSetRequest,
) -> Result<pb::ListJobSetResponse, Status> {
    let set = parse_set(&request.job_set)?;
    let without_paging = pb::ListJobSetRequest { job_set: request.job_set, ..Default::default() };
    let filters = FilterFingerprint::of("job_set", &without_paging);
    let after: Option<MemberKey> = filters.parse_cursor(&request.page_token)?;
    let (scope, limit) = (CallerContext::scope(), pagination::size(request.page_size));
    let read = |rows: &Rows<'_>, ()| {
        let sets = request.list_job_sets.then(|| rows.job_sets(&scope)).transpose()?;
        Ok((rows.members_of_set(&set, &scope, after, limit)?, sets))
    };
    let ((page, sets), mark) = read_rows(tracker, request.consistency, |_| (), read).await?;
    Ok(pb::ListJobSetResponse {
        members: page.rows.iter().map(member).collect(),
        next_page_token: page.next.map(|cursor| filters.token(&cursor)).unwrap_or_default(),
        read: mark,
        job_sets: sets.iter().flatten().map(ToString::to_string).collect(),
    })
}

pub(super) fn member(view: &MemberView) -> pb::JobSetMember {
    pb::JobSetMember {
        task: Some(task_key(&view.key.0, &view.key.1)),
        job_id: view.job.to_string(),
        active: view.is_active,
        declared_suspended: view.declared_suspended,
        prune_stops_run: view.prune_stops_run,
    }
}
