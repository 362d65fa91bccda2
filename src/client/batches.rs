//! Sends a batch of jobs under one idempotency key, or saves it in the FailStore if the cluster is
//! unavailable.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use prost::Message as _;

use super::ClientError;
use super::caller::Caller;
use super::counters::Tally;
use super::fail_store::{Fate, Keeper};
use super::sequences::{Sequences, is_busy, mutate, mutate_unless_busy};
use crate::wire::{Fault, Reason, pb};
use pb::job_service_client::JobServiceClient;

/// The maximum number of jobs in a batch.
pub(super) const BATCH_JOBS_MAX: usize = 1000;
/// The maximum size of a batch, not counting its last job. The cluster accepts up to 4 MiB.
pub(super) const BATCH_BYTES_MAX: usize = 1 << 20;

/// The cluster's result for one job, and the log position at which it was committed.
pub(super) type Submitted = Result<(pb::SubmitResult, pb::Committed), ClientError>;

/// The result of submitting one job.
#[derive(Clone, Debug)]
pub(super) enum Answer {
    Committed(pb::SubmitResult, pb::Committed),
    /// The job is in the FailStore and will be sent later.
    Saved(Fate),
}

/// Sends batches to the cluster and counts their results.
#[derive(Debug)]
pub(super) struct Batches {
    pub(super) caller: Arc<Caller>,
    pub(super) sequences: Arc<Sequences>,
    pub(super) keeper: Option<Keeper>,
    pub(super) tally: Arc<Tally>,
}

impl Batches {
    /// Submits `jobs` as one batch and returns one result per job.
    pub(super) async fn submit(&self, jobs: Vec<pb::Job>) -> Result<Vec<Answer>, ClientError> {
        let count = jobs.len();
        let answers = match &self.keeper {
            None => self.send(&jobs, None).await.map_err(|(error, _)| error),
            Some(keeper) => self.send_or_save(jobs, keeper).await,
        };
        self.count(&answers, count);
        answers
    }

    /// Submits jobs of any node groups and returns one result per job, in order.
    ///
    /// They are sent as one request. If that is rejected with BUSY, each group is retried on its own, so that only the jobs of a
    /// busy group fail. A FailStore saves the rejected jobs instead, and separates the groups when it replays them.
    pub(super) async fn submit_mixed(&self, jobs: Vec<pb::Job>) -> Vec<Result<Answer, ClientError>> {
        let count = jobs.len();
        if self.keeper.is_some() || jobs.windows(2).all(|two| two[0].node_group == two[1].node_group) {
            return per_job(self.submit(jobs).await, count);
        }
        let call = |via, idempotency| {
            let request = pb::SubmitRequest { jobs: jobs.clone(), idempotency };
            async move { JobServiceClient::new(via).submit(request).await }
        };
        let (response, _) =
            mutate_unless_busy(&self.caller, &self.sequences, self.caller.deadline(), call).await;
        if response.as_ref().is_err_and(is_busy) {
            return self.submit_by_group(jobs).await;
        }
        let answers = response.and_then(|response| each_answer(response, count));
        let answers =
            answers.map(|all| all.into_iter().map(|(result, at)| Answer::Committed(result, at)).collect());
        self.count(&answers, count);
        per_job(answers, count)
    }

    async fn submit_by_group(&self, jobs: Vec<pb::Job>) -> Vec<Result<Answer, ClientError>> {
        let mut groups: BTreeMap<String, (Vec<usize>, Vec<pb::Job>)> = BTreeMap::new();
        for (index, job) in jobs.into_iter().enumerate() {
            let (indexes, jobs) = groups.entry(job.node_group.clone()).or_default();
            indexes.push(index);
            jobs.push(job);
        }
        let mut submits = Vec::new();
        for (indexes, jobs) in groups.into_values() {
            submits.push(async move {
                let results = per_job(self.submit(jobs).await, indexes.len());
                indexes.into_iter().zip(results).collect::<Vec<_>>()
            });
        }
        let by_index: BTreeMap<usize, _> = join_all(submits).await.into_iter().flatten().collect();
        by_index.into_values().collect()
    }

    async fn send_or_save(&self, jobs: Vec<pb::Job>, keeper: &Keeper) -> Result<Vec<Answer>, ClientError> {
        if !keeper.may_send(&jobs).await {
            return keeper.keep(jobs, None, None).await;
        }
        match self.send(&jobs, Some(keeper)).await {
            Err((ClientError::NotDone(fault), _)) if fault.reason.is_retryable() => {
                keeper.keep(jobs, None, Some(fault)).await
            }
            Err((ClientError::Unknown(fault), Some(key))) if fault.reason.is_retryable() => {
                keeper.keep(jobs, Some(key), Some(fault)).await
            }
            Err((error, _)) => Err(error),
            Ok(answers) => Ok(answers),
        }
    }

    /// Sends one request. An error includes the idempotency key of the last attempt.
    async fn send(
        &self,
        jobs: &[pb::Job],
        keeper: Option<&Keeper>,
    ) -> Result<Vec<Answer>, (ClientError, Option<pb::Idempotency>)> {
        let patience = keeper.map_or(self.caller.patience, Keeper::save_after);
        let (answer, key) = mutate(&self.caller, &self.sequences, patience, |via, idempotency| {
            let request = pb::SubmitRequest { jobs: jobs.to_vec(), idempotency };
            async move { JobServiceClient::new(via).submit(request).await }
        })
        .await;
        let answers = answer.and_then(|response| each_answer(response, jobs.len()));
        match answers {
            Ok(answers) => {
                Ok(answers.into_iter().map(|(result, at)| Answer::Committed(result, at)).collect())
            }
            Err(error) => Err((error, key)),
        }
    }

    fn count(&self, answers: &Result<Vec<Answer>, ClientError>, jobs: usize) {
        let Ok(answers) = answers else { return Tally::add(&self.tally.submit_failed, jobs) };
        let refused = |answer: &&Answer| matches!(answer, Answer::Committed(result, _) if result.outcome() == pb::SubmitOutcome::Refused);
        let saved = answers.iter().filter(|answer| matches!(answer, Answer::Saved(_))).count();
        let failed = answers.iter().filter(refused).count();
        Tally::add(&self.tally.submit_failed, failed);
        Tally::add(&self.tally.submit_success, jobs - failed - saved);
    }
}

/// The error of a whole batch applies to each of its `count` jobs.
fn per_job(batch: Result<Vec<Answer>, ClientError>, count: usize) -> Vec<Result<Answer, ClientError>> {
    match batch {
        Ok(answers) => answers.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(error); count],
    }
}

/// Splits the response to a batch into one result per job.
pub(super) fn each_answer(
    response: pb::SubmitResponse,
    jobs: usize,
) -> Result<Vec<(pb::SubmitResult, pb::Committed)>, ClientError> {
    if response.results.len() != jobs {
        let message = format!("the response has {} results for {jobs} jobs", response.results.len());
        return Err(ClientError::Unknown(Fault::unknown(Reason::Internal, message)));
    }
    let committed = response.committed.unwrap_or_default();
    Ok(response.results.into_iter().map(|result| (result, committed)).collect())
}

/// Splits `jobs` into batches within the size limits, preserving their order.
pub(super) fn in_batches(jobs: Vec<pb::Job>) -> Vec<Vec<pb::Job>> {
    let mut batches: Vec<Vec<pb::Job>> = Vec::new();
    let mut bytes = 0;
    for job in jobs {
        match batches.last_mut().filter(|batch| batch.len() < BATCH_JOBS_MAX && bytes < BATCH_BYTES_MAX) {
            Some(batch) => {
                bytes += job.encoded_len();
                batch.push(job);
            }
            None => {
                bytes = job.encoded_len();
                batches.push(vec![job]);
            }
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_bounded_in_jobs_and_in_bytes_and_keep_the_order() {
        let job = |n: usize, bytes: usize| pb::Job {
            task_id: n.to_string(),
            payload: vec![0; bytes].into(),
            ..Default::default()
        };
        let sizes = |jobs: Vec<pb::Job>| in_batches(jobs).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes((0..2500).map(|n| job(n, 1)).collect()), [1000, 1000, 500]);
        assert_eq!(sizes((0..5).map(|n| job(n, 600 << 10)).collect()), [2, 2, 1]);
        assert_eq!(sizes(Vec::new()), [0; 0]);
        let order: Vec<String> = in_batches((0..1500).map(|n| job(n, 1)).collect())
            .into_iter()
            .flatten()
            .map(|job| job.task_id)
            .collect();
        assert!(order.iter().enumerate().all(|(n, task_id)| *task_id == n.to_string()));
    }
}
