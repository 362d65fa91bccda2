//! Turns the filter of `raftsman job bulk` into the ids to act on, so that a dry run and the confirmation show exactly those.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_client::JobClient;
use raftsman_domain::{JobId, RunId};
use raftsman_protocol::pb;

use super::super::common::connect::{jobs, selections};
use super::super::common::failure::Failure;
use super::super::common::output::print_stderr;

/// The most job ids that one filter may name.
const FILTER_IDS_MAX: usize = 1_000;
/// The number of targets that the confirmation prompt names.
const SHOWN_MAX: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Targets {
    /// The ids to act on.
    pub(super) ids: Vec<String>,
    /// The selected runs that are skipped because their job is active.
    pub(super) skipped: Vec<String>,
    /// The matches that the server already knows it would reject.
    pub(super) rejected: Vec<pb::RefusedAct>,
}

impl Targets {
    pub(super) async fn of(
        client: &JobClient,
        action: pb::JobAct,
        filter: pb::ListJobsRequest,
    ) -> Result<Targets, Failure> {
        let selected = select(client, action, filter.clone()).await?;
        let (ids, skipped) = match action {
            pb::JobAct::Terminate | pb::JobAct::Dismiss => (selected.ids, Vec::new()),
            pb::JobAct::Retry => (with_last_runs(client, selected.ids, filter).await?, Vec::new()),
            pb::JobAct::Cancel | pb::JobAct::Delete => {
                let active = active_jobs(client, action, &selected.ids, filter.queue()).await?;
                let is_skipped = |id: &String| id.contains('/') && active.contains(job_of(id));
                let (skipped, ids) = selected.ids.into_iter().partition(is_skipped);
                // The server checks the run again when it deletes, since the job may have been retried meanwhile.
                (if action == pb::JobAct::Delete { one_per_job(ids) } else { jobs_of(ids) }, skipped)
            }
            pb::JobAct::Suspend | pb::JobAct::Resume | pb::JobAct::Trigger | pb::JobAct::Unspecified => {
                (jobs_of(selected.ids), Vec::new())
            }
        };
        Ok(Targets { ids, skipped, rejected: selected.refused })
    }
}

/// The first few ids with the names of their jobs, for a confirmation.
pub(super) async fn sample(client: &JobClient, ids: &[String]) -> Result<String, Failure> {
    let shown = &ids[..ids.len().min(SHOWN_MAX)];
    let job_ids = shown.iter().map(|id| job_of(id).to_owned()).collect();
    let request = pb::ListJobsRequest { job_ids, ..Default::default() };
    let listed = client.read(request, async |via, request| jobs(via).list_jobs(request).await).await?.jobs;
    let name = |id: &String| {
        let job = listed.iter().find(|job| job.job_id == job_of(id));
        let Some((job, spec)) = job.and_then(|job| Some((job, job.spec.as_ref()?))) else {
            return id.clone();
        };
        format!("{id} ({}/{})", spec.node_group, job.name)
    };
    let names = shown.iter().map(name).collect::<Vec<_>>().join(", ");
    Ok(match ids.len() - shown.len() {
        0 => names,
        more => format!("{names} and {more} more, which --dry-run lists"),
    })
}

/// Returns the distinct job ids of a list of job and run ids.
pub(super) fn jobs_of(ids: Vec<String>) -> Vec<String> {
    one_per_job(ids).iter().map(|id| job_of(id).to_owned()).collect()
}

fn one_per_job(ids: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    ids.into_iter().filter(|id| seen.insert(job_of(id).to_owned())).collect()
}

fn job_of(id: &str) -> &str {
    id.split_once('/').map_or(id, |(job, _)| job)
}

/// Returns the jobs that have more to run than the selected runs. For a queue of finished runs these are all
/// active jobs, and otherwise the active periodic ones.
async fn active_jobs(
    client: &JobClient,
    action: pb::JobAct,
    ids: &[String],
    queue: pb::Queue,
) -> Result<BTreeSet<String>, Failure> {
    use pb::JobState::{Executing, Ready, Suspended, Waiting};
    let states = [Waiting, Ready, Executing, Suspended].map(i32::from).to_vec();
    let job_types: &[pb::JobType] = match queue {
        pb::Queue::Finished | pb::Queue::Dead => &[pb::JobType::Unspecified],
        _ => &[pb::JobType::Cron, pb::JobType::Repeat],
    };
    let of_runs = jobs_of(ids.iter().filter(|id| id.contains('/')).cloned().collect());
    let mut active = BTreeSet::new();
    for job_ids in of_runs.chunks(FILTER_IDS_MAX) {
        for job_type in job_types {
            let (job_ids, states, job_type) = (job_ids.to_vec(), states.clone(), (*job_type).into());
            let filter = pb::ListJobsRequest { job_ids, states, job_type, ..Default::default() };
            active.extend(select(client, action, filter).await?.ids);
        }
    }
    Ok(active)
}

/// Replaces each job that `--state failed` or `--state skipped` selected by its last run, because a job id
/// stands for its last dead run.
async fn with_last_runs(
    client: &JobClient,
    ids: Vec<String>,
    filter: pb::ListJobsRequest,
) -> Result<Vec<String>, Failure> {
    let mut states = [pb::JobState::Failed, pb::JobState::Skipped].map(i32::from).to_vec();
    states.retain(|state| filter.states.contains(state));
    if filter.queue() != pb::Queue::Unspecified || states.is_empty() {
        return Ok(ids);
    }
    let filter = pb::ListJobsRequest { states, ..filter };
    let ended_jobs: BTreeSet<String> =
        select(client, pb::JobAct::Retry, filter.clone()).await?.ids.into_iter().collect();
    // A trigger may have replaced the input of the last run.
    let (queue, input_contains) = (pb::Queue::Finished.into(), String::new());
    let runs =
        select(client, pb::JobAct::Retry, pb::ListJobsRequest { queue, input_contains, ..filter }).await?;
    // Runs are listed in ascending order, so the map keeps each job's last run.
    let last: BTreeMap<&str, &String> = runs.ids.iter().map(|run| (job_of(run), run)).collect();
    let last_run = |id: String| match last.get(id.as_str()) {
        Some(run) if ended_jobs.contains(&id) => (*run).clone(),
        Some(_) | None => id,
    };
    Ok(ids.into_iter().map(last_run).collect())
}

/// Joins all pages of a selection.
async fn select(
    client: &JobClient,
    action: pb::JobAct,
    filter: pb::ListJobsRequest,
) -> Result<pb::SelectJobsResponse, Failure> {
    let mut all = pb::SelectJobsResponse::default();
    let mut request =
        pb::SelectJobsRequest { filter: Some(filter), act: action.into(), ..Default::default() };
    loop {
        let call = async |via, request| selections(via).select_jobs(request).await;
        let page = client.read(request.clone(), call).await?;
        all.ids.extend(page.ids);
        all.refused.extend(page.refused);
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
        print_stderr(format_args!("selecting: {} so far", all.ids.len() + all.refused.len()));
    }
    if !request.page_token.is_empty() {
        all.ids = in_submission_order(all.ids);
    }
    Ok(all)
}

/// Sorts the ids like those of one page, and removes the duplicates of runs that have moved in their queue.
fn in_submission_order(mut ids: Vec<String>) -> Vec<String> {
    ids.sort_by_cached_key(|id| (id.parse::<RunId>().ok(), id.parse::<JobId>().ok()));
    ids.dedup();
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_joined_in_submission_order() {
        let ids = ["10.0/10", "10.0", "9.12/0", "10.0/2", "9.2", "10.0/10"].map(String::from).to_vec();
        assert_eq!(in_submission_order(ids), ["9.2", "10.0", "9.12/0", "10.0/2", "10.0/10"]);
    }

    #[test]
    fn job_with_several_matching_runs_is_selected_once() {
        let ids = || ["42.0/1", "42.0/3", "43.0"].map(String::from).to_vec();
        assert_eq!(jobs_of(ids()), ["42.0", "43.0"]);
        assert_eq!(one_per_job(ids()), ["42.0/1", "43.0"]);
    }
}
