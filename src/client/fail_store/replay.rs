//! The background task that sends saved jobs in order once the cluster is available.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::shelf::Head;
use super::{DeadLetter, Keeper};
use crate::client::ClientError;
use crate::client::batches::{Submitted, each_answer};
use crate::client::caller::{Caller, Whom};
use crate::client::counters::Tally;
use crate::client::handle::refusal;
use crate::client::sequences::Sequences;
use crate::domain::{Clock, SystemClock};
use crate::link::FailStoreError;
use crate::planted::{self, Bug};
use crate::wire::{Fault, Reason, pb};
use pb::job_service_client::JobServiceClient;

/// The delay after a failed attempt, unless the cluster specifies one.
const PAUSE: Duration = Duration::from_millis(200);
/// The maximum delay, even if the cluster specifies a longer one.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The reason why the next request has to be retried later.
#[derive(Debug, thiserror::Error)]
enum Later {
    #[error("{0}")]
    Cluster(Fault),
    /// Only the node groups of the request have to wait.
    #[error("{0}")]
    Busy(Fault),
    #[error("every waiting job belongs to a busy node group")]
    AllHeld,
    #[error("{0}")]
    Store(#[from] FailStoreError),
}

/// Sends saved jobs until the client is dropped.
pub(in crate::client) async fn replay(keeper: Keeper, caller: Arc<Caller>, sequences: Arc<Sequences>) {
    let mut stats = keeper.0.stats.subscribe();
    // When the held node groups are tried again.
    let mut release_at: Option<Instant> = None;
    // The loop never ends by itself, because `fail_store` owns the sender.
    while stats.wait_for(|stats| stats.waiting_jobs > 0).await.is_ok() {
        // Wait for any connection. The call itself finds the leader.
        caller.link.target().await;
        if release_at.take_if(|at| *at <= Instant::now()).is_some() {
            keeper.on_books(|books| books.shelf.release()).await;
        }
        match keeper.send_next(&caller, &sequences).await {
            Ok(()) => keeper.0.away.store(false, Ordering::Relaxed),
            Err(Later::Busy(fault)) => {
                keeper.0.away.store(false, Ordering::Relaxed);
                tracing::info!(why = %fault, "saved jobs of a busy node group are held; other groups continue");
                release_at.get_or_insert(Instant::now() + fault.retry_after.unwrap_or(PAUSE).min(PAUSE_MAX));
            }
            Err(Later::AllHeld) => {
                let saved_more = stats.wait_for(|_| keeper.0.only_held.lock().is_none());
                let _ =
                    tokio::time::timeout_at(*release_at.get_or_insert_with(Instant::now), saved_more).await;
            }
            Err(later) => {
                keeper.0.away.store(true, Ordering::Relaxed);
                tracing::info!(why = %later, "failed to send saved jobs from the FailStore; retrying");
                let named = if let Later::Cluster(fault) = &later { fault.retry_after } else { None };
                caller.pause(named.unwrap_or(PAUSE).min(PAUSE_MAX)).await;
            }
        }
    }
}

impl Keeper {
    async fn send_next(&self, caller: &Caller, sequences: &Sequences) -> Result<(), Later> {
        let Some(head) = self.on_books(|books| books.shelf.next_request()).await? else {
            return Err(Later::AllHeld);
        };
        let fresh = planted::is(Bug::ReplayUnderANewKey);
        let (head, key) = match head.key.clone().filter(|_| !fresh) {
            Some(key) => (head, key),
            None => {
                let ticket = sequences.take(caller, caller.deadline()).await.map_err(later)?;
                self.mark(head, ticket.idempotency()).await?
            }
        };
        let call = |via| {
            let request = pb::SubmitRequest { jobs: head.jobs.clone(), idempotency: Some(key.clone()) };
            async move { JobServiceClient::new(via).submit(request).await }
        };
        let response = caller.call_until(Whom::Leader, caller.deadline(), Some(Reason::Busy), call).await;
        match response.and_then(|response| each_answer(response, head.jobs.len())) {
            Ok(answers) => self.settle(head, answers.into_iter().map(Ok).collect(), false).await,
            // The client session has expired and nothing was applied under this key, so the batch can use a
            // new session.
            Err(ClientError::Refused(fault)) if fault.reason == Reason::ClientUnknown && head.certain => {
                sequences.forget(&key.client_id).await;
                self.on_books(move |books| books.shelf.drop_key(&head)).await?;
                Err(Later::Cluster(fault))
            }
            // The session has expired, so the outcome of the earlier attempt can no longer be determined.
            Err(ClientError::Refused(fault)) if fault.reason == Reason::ClientUnknown => {
                self.settle_all(head, fault, true).await
            }
            Err(ClientError::Refused(fault)) => self.settle_all(head, fault, false).await,
            Err(ClientError::Unknown(fault)) if !fault.reason.is_retryable() => {
                self.settle_all(head, fault, true).await
            }
            Err(ClientError::NotDone(fault)) if fault.reason == Reason::Busy => {
                self.on_books(move |books| books.shelf.hold(&head)).await?;
                Err(Later::Busy(fault))
            }
            Err(error) => {
                if error.is_unknown() {
                    self.on_books(|books| books.shelf.left()).await;
                }
                Err(later(error))
            }
        }
    }

    async fn mark(
        &self,
        mut head: Head,
        key: pb::Idempotency,
    ) -> Result<(Head, pb::Idempotency), FailStoreError> {
        self.on_books(move |books| {
            books.shelf.mark(&mut head, key.clone())?;
            Ok((head, key))
        })
        .await
    }

    async fn settle_all(&self, head: Head, fault: Fault, maybe_done: bool) -> Result<(), Later> {
        let error = match maybe_done {
            true => ClientError::Unknown(fault),
            false => ClientError::Refused(fault),
        };
        let answers = vec![Err(error); head.jobs.len()];
        self.settle(head, answers, maybe_done).await
    }

    /// Records the results of a batch on disk, then notifies the callers that await them.
    async fn settle(&self, head: Head, answers: Vec<Submitted>, maybe_done: bool) -> Result<(), Later> {
        let refused: BTreeMap<usize, Fault> =
            answers.iter().enumerate().filter_map(|(at, answer)| Some((at, why_dead(answer)?))).collect();
        let taken = answers.len() - refused.len();
        let tally = Arc::clone(&self.0.tally);
        let letters: Vec<DeadLetter> = self
            .on_books(move |books| {
                let letters = books.shelf.settle(&head, &refused, maybe_done, SystemClock.wall())?;
                // Count the jobs before a caller can observe that the FailStore is drained.
                Tally::add(&tally.submit_fail_store, taken);
                for (place, answer) in head.places().zip(answers) {
                    if let Some(fate) = books.fates.remove(&place) {
                        fate.send_replace(Some(answer));
                    }
                }
                Ok::<_, FailStoreError>(letters)
            })
            .await?;
        for letter in &letters {
            let (id, task_id) = (letter.id(), &letter.job.task_id);
            tracing::warn!(%id, %task_id, reason = letter.reason, message = letter.message, "a saved job became a dead letter");
            if let Some(handler) = &self.0.on_dead_letter {
                handler(letter);
            }
        }
        Ok(())
    }
}

/// Returns the error that makes a sent job a dead letter, or `None` if the cluster has the job.
fn why_dead(answer: &Submitted) -> Option<Fault> {
    match answer {
        Ok((result, _)) if result.outcome() == pb::SubmitOutcome::Refused => {
            Some(refusal(result.refusal.clone().unwrap_or_default()))
        }
        Ok(_) => None,
        Err(ClientError::Refused(fault) | ClientError::NotDone(fault) | ClientError::Unknown(fault)) => {
            Some(fault.clone())
        }
        Err(other) => Some(Fault::unknown(Reason::Internal, other.to_string())),
    }
}

fn later(error: ClientError) -> Later {
    Later::Cluster(match error {
        ClientError::Refused(fault) | ClientError::NotDone(fault) | ClientError::Unknown(fault) => fault,
        other => Fault::unknown(Reason::Internal, other.to_string()),
    })
}
