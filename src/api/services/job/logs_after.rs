//! `JobService.GetLogs` with `after`: returns the entries that were written since an earlier call.

use raftsman_domain::FieldError;
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_state_machine::views::listing::new_lines::LineCursor;
use raftsman_state_machine::{LogScope, ReadRows, Rows};
use tonic::Status;

use super::logs::{entry_of, not_found, parse_target};
use crate::common::handler_support::{invalid_argument, read_rows};
use crate::common::pagination::FilterFingerprint;

/// The value of `after` that begins at the first entry.
const START: &str = "start";

pub(super) async fn page(
    tracker: &JobTracker,
    request: &pb::GetLogsRequest,
    limit: usize,
) -> Result<pb::GetLogsResponse, Status> {
    let target = parse_target(request.target.clone())?;
    if request.include_children || !request.page_token.is_empty() {
        let problem = "cannot be combined with page_token or include_children; remove those, and pass `cursor` to continue";
        return Err(invalid_argument(vec![FieldError::new("after", problem)]));
    }
    let selection = pb::GetLogsRequest {
        target: request.target.clone(),
        level_min: request.level_min,
        ..Default::default()
    };
    let filters = FilterFingerprint::of("new lines", &selection);
    let (from, scope) = (parse_cursor(filters, &request.after)?, CallerContext::scope());
    let read = |rows: &Rows<'_>, ()| {
        let found = match target {
            LogScope::Job(id) => match rows.job_view(id)? {
                Some(job) => Some((rows.new_job_lines(&job, from, limit)?, job.row)),
                None => None,
            },
            LogScope::Run(id) => match rows.run(id)?.zip(rows.job(id.job)?) {
                Some((run, job)) => Some((rows.new_run_lines(&run, from, limit)?, job)),
                None => None,
            },
            LogScope::All => None,
        };
        Ok(found.filter(|(_, job)| scope.has_job(&job.spec)))
    };
    let (found, read) = read_rows(tracker, request.consistency, |_| (), read).await?;
    let (page, job) = found.ok_or_else(|| not_found(tracker, target))?;
    let entries = page.lines.into_iter().map(|line| entry_of(&job.spec, line));
    Ok(pb::GetLogsResponse {
        entries: entries.filter(|entry| entry.level >= request.level_min).collect(),
        cursor: filters.token(&page.cursor),
        at_end: page.is_at_end,
        ended: page.has_ended,
        read,
        ..Default::default()
    })
}

fn parse_cursor(filters: FilterFingerprint, after: &str) -> Result<LineCursor, Status> {
    if after == START {
        return Ok(LineCursor::default());
    }
    filters.parse_cursor(after).map(Option::unwrap_or_default).map_err(|_| {
        let text = "`after` is not a cursor of this log; pass the `cursor` of an earlier response for the same job or run \
                    and level, or `start`";
        RpcError::not_applied(Reason::PageTokenInvalid, text).into()
    })
}
