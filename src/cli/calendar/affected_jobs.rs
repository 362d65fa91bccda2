//! Asks the server which jobs a change of their calendar starts or stops.

use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::{Reason, pb};

use super::calendars;

/// Returns a warning for each such job.
pub(super) async fn warnings(
    client: &JobClient,
    change: &pb::SetCalendarRequest,
) -> Result<Vec<String>, ClientError> {
    let dry_run = pb::SetCalendarRequest { dry_run: true, ..change.clone() };
    let set_calendar = async |via, request| calendars(via).set_calendar(request).await;
    let plan = match client.read(dry_run, set_calendar).await {
        Err(error) if error.reason() == Some(Reason::PermissionDenied) => {
            return Ok(vec![
                "your token may not change calendars, so the effect on jobs is not shown".into(),
            ]);
        }
        other => other?,
    };
    let describe = |job: &pb::CalendarJob, effect| {
        format!("with this change, job {} ({}) {effect}", job.name, job.job_id)
    };
    let starting = plan.starting_jobs.iter().map(|job| describe(job, "starts at once"));
    let stopping = plan.stopping_jobs.iter().map(|job| describe(job, "has no next run"));
    let truncated = plan.truncated.then(|| "the calendar has too many jobs to check them all".to_owned());
    Ok(starting.chain(stopping).chain(truncated).collect())
}
