//! Adds the counts of finished runs by final state to listed jobs. The list API omits them, because it would
//! have to read each job's run history.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::{Reason, pb};

use super::super::common::failure::Failure;

/// The number of concurrent lookups. It is small because a long history is expensive to read and the leader
/// has other work.
const CONCURRENT_LOOKUPS: usize = 8;

/// Fills in the missing counts. `rows_are_runs` means that a row's run can be any run of its job, not only
/// the newest.
pub(super) async fn fill_in(
    client: &JobClient,
    jobs: &mut [pb::StoredJob],
    rows_are_runs: bool,
) -> Result<(), Failure> {
    for job in jobs.iter_mut().filter(|job| job.counts.is_none() && !rows_are_runs) {
        job.counts = counts_from_row(job);
    }
    let mut ids: Vec<String> =
        jobs.iter().filter(|job| job.counts.is_none()).map(|job| job.job_id.clone()).collect();
    ids.dedup();
    let mut found = BTreeMap::new();
    for chunk in ids.chunks(CONCURRENT_LOOKUPS) {
        found.extend(try_join_all(chunk.iter().map(|id| fetch_counts(client, id))).await?);
    }
    for job in jobs.iter_mut().filter(|job| job.counts.is_none()) {
        job.counts = found.get(&job.job_id).copied().flatten();
    }
    Ok(())
}

/// Derives the counts from the row alone, which is possible for a one-time job that was never rerun manually.
fn counts_from_row(job: &pb::StoredJob) -> Option<pb::RunCounts> {
    let mut counts = pb::RunCounts::default();
    let Some(run) = &job.run else {
        return (!matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat)).then_some(counts);
    };
    if matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat) || !run.run_id.ends_with("/0") {
        return None;
    }
    match run.state() {
        pb::RunState::Succeeded => counts.succeeded = 1,
        pb::RunState::Failed => counts.failed = 1,
        pb::RunState::Dead => counts.dead = 1,
        pb::RunState::Skipped => counts.skipped = run.count,
        pb::RunState::Cancelled => counts.cancelled = 1,
        _ => {}
    }
    Some(counts)
}

async fn fetch_counts(client: &JobClient, id: &str) -> Result<(String, Option<pb::RunCounts>), ClientError> {
    match client.get(id).await {
        Ok(job) => Ok((id.to_owned(), job.counts)),
        // The job was purged after it was listed.
        Err(error) if error.reason() == Some(Reason::JobNotFound) => Ok((id.to_owned(), None)),
        Err(error) => Err(error),
    }
}
