//! Handles a job that stands for several runs: the command says which one it chose.
//!
//! It never asks, because a script that was started from a terminal would wait at the prompt.

use raftsman_client::JobClient;
use raftsman_domain::Warning;
use raftsman_protocol::pb;

use crate::common::failure::Failure;
use crate::common::output::warn;

/// Returns the job's active runs, oldest first.
pub(super) async fn active_runs(client: &JobClient, job: &pb::StoredJob) -> Result<Vec<pb::Run>, Failure> {
    let Some(oldest) = job.run.as_ref().filter(|run| run.end_time.is_none()) else { return Ok(Vec::new()) };
    let target = Some(pb::list_runs_request::Target::JobId(job.job_id.clone()));
    let (mut request, mut active) =
        (pb::ListRunsRequest { target, newest_first: true, ..Default::default() }, Vec::new());
    loop {
        let page = client.list_runs(request.clone()).await?;
        let is_last =
            page.next_page_token.is_empty() || page.runs.iter().any(|run| run.run_id == oldest.run_id);
        active.extend(page.runs.into_iter().filter(|run| run.end_time.is_none()));
        if is_last {
            active.reverse();
            return Ok(active);
        }
        request.page_token = page.next_page_token;
    }
}

/// Names the chosen run and the others, if there are any.
pub(super) fn announce(chosen: &str, others: &[String]) {
    if let Some(warning) = Warning::of_choice(chosen, others) {
        warn(warning);
    }
}
