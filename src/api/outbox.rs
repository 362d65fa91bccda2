//! Submits the rows of an outbox through the parser, validation, scope check and admission of `POST /v1/jobs`.
//!
//! The outbox acts like a submitter token with its scope. The crate `outbox` reads and deletes the rows.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use raftsman_domain::{JobSpec, NodeGroup, OutboxName, Principal, Role, TokenId};
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_jobtracker::{CallerContext, CommandError, JobTracker, OutboxOptions};
use raftsman_protocol::RpcError;
use raftsman_protocol::limits::REQUEST_BYTES_MAX;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRows};
use raftsman_state_machine::schema::reply::{Rejection, SubmitReply};
use raftsman_state_machine::{Command, Envelope, Reply};
use raftsman_storage::blocking_in_place;

use crate::common::handler_support::{DEADLINE, check_level, command_error, rejection_error};
use crate::rest::transcoding::read_job;
use crate::services::job::{service, shared_batch, submit};

pub use crate::rest::transcoding::BODY_BYTES_MAX;

/// Submits the rows of one outbox during one term. It fails once that term has ended, so rows that were read in one term are
/// never submitted in another.
#[derive(Debug)]
pub struct OutboxSubmitter {
    tracker: JobTracker,
    leader: LeaderHandle,
    outbox: OutboxName,
    caller: CallerContext,
}

/// The valid job of a row.
#[derive(Clone, Debug)]
pub struct RowJob {
    row: OutboxRowId,
    spec: Arc<JobSpec>,
    bytes: usize,
}

impl RowJob {
    pub fn node_group(&self) -> &NodeGroup {
        &self.spec.node_group
    }
}

/// What became of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Submitted,
    /// The row was submitted earlier.
    Known,
    Rejected(String),
    /// The cluster is busy. The row's node group must wait this long.
    Delayed(Duration),
}

/// The cluster did not commit a command in this term, or the outcome is unknown.
#[derive(Debug)]
pub struct Interrupted(pub String);

impl OutboxSubmitter {
    pub fn new(tracker: &JobTracker, leader: LeaderHandle, options: &OutboxOptions) -> OutboxSubmitter {
        let name = format!("outbox:{}", options.name);
        let id = TokenId::new(&name).expect("the configuration limits the length of the name");
        let caller = CallerContext {
            who: Principal::Token { id, name, role: Role::Submitter },
            from: None,
            is_forwarded: false,
            guard: tracker.guard_for(Role::Submitter, &options.scope).map(Arc::new),
            token_ended: None,
            submitter: None,
        };
        OutboxSubmitter { tracker: tracker.clone(), leader, outbox: options.name.clone(), caller }
    }

    /// Parses and validates the `job` of each row. The error of an invalid one is the text for its `error` column.
    pub async fn validate(
        &self,
        rows: Vec<(OutboxRowId, Vec<u8>)>,
    ) -> Vec<(OutboxRowId, Result<RowJob, String>)> {
        let validate_all =
            || rows.into_iter().map(|(row, body)| (row, self.validate_one(row, body))).collect();
        self.caller.clone().run(async { blocking_in_place(validate_all) }).await
    }

    fn validate_one(&self, row: OutboxRowId, body: Vec<u8>) -> Result<RowJob, String> {
        let job = read_job(body).map_err(|error| error.to_string())?;
        let bytes = job.encoded_len();
        let spec = submit::validate(&self.tracker, job, self.tracker.now(), &service::submitter())
            .map_err(|violations| RpcError::invalid_fields(violations).to_string())?;
        let job = RowJob { row, spec: Arc::new(spec), bytes };
        // The proposal checks this too, but a batch with a denied job takes several attempts.
        let denial =
            self.caller.guard.as_ref().and_then(|guard| {
                guard.check_request(&Command::Submit(submit_of(std::slice::from_ref(&job))))
            });
        denial.map_or(Ok(job), |denial| Err(describe(&denial)))
    }

    /// Submits the jobs of one node group in order. Once a job is delayed, so are all later ones.
    ///
    /// # Errors
    /// Fails if the term has ended or a commit takes too long. Any of the jobs may then have been submitted.
    pub async fn submit(&self, mut jobs: &[RowJob]) -> Result<Vec<(OutboxRowId, Verdict)>, Interrupted> {
        let mut verdicts = Vec::with_capacity(jobs.len());
        let mut jobs_max = shared_batch::jobs_max(&self.tracker);
        while !jobs.is_empty() {
            let batch = first_batch(jobs, jobs_max);
            let rows = Vec::from_iter(batch.iter().map(|job| job.row));
            let outbox = Some(Box::new(OutboxRows { outbox: self.outbox.clone(), rows: rows.clone() }));
            match self.commit(Command::Submit(Submit { outbox, ..submit_of(batch) })).await? {
                Ok(Reply::Submitted(replies)) => {
                    verdicts.extend(rows.into_iter().zip(replies.iter().map(verdict)))
                }
                // A denial by the scope rejects the whole command, so its row is found by bisection.
                Ok(Reply::Rejected(_)) if batch.len() > 1 => {
                    jobs_max = batch.len() / 2;
                    continue;
                }
                Ok(Reply::Rejected(denial)) => {
                    verdicts.push((rows[0], Verdict::Rejected(describe(&denial))));
                    jobs_max = shared_batch::jobs_max(&self.tracker);
                }
                Ok(reply) => return Err(Interrupted(format!("a submit returned {reply:?}"))),
                Err(delay) => {
                    verdicts.extend(jobs.iter().map(|job| (job.row, Verdict::Delayed(delay))));
                    break;
                }
            }
            jobs = &jobs[batch.len()..];
        }
        Ok(verdicts)
    }

    /// Returns the rows that this or an earlier leader has submitted, and whose deletion is not confirmed.
    ///
    /// # Errors
    /// Fails if this node cannot confirm that it has the newest state, or if its disk fails.
    pub async fn unconfirmed(&self) -> Result<Vec<OutboxRowId>, Interrupted> {
        self.tracker.linearize(DEADLINE).await.map_err(|error| Interrupted(error.to_string()))?;
        let rows =
            self.tracker.read_rows(|_| (), |rows, ()| rows.unconfirmed_outbox_rows(&self.outbox)).await;
        rows.map_err(|error| Interrupted(error.to_string()))
    }

    /// Records that the database has deleted these rows, which starts their `request_window`.
    ///
    /// # Errors
    /// Fails if the command may not have been applied.
    pub async fn confirm(&self, rows: Vec<OutboxRowId>) -> Result<(), Interrupted> {
        let confirmed = self.commit(Command::ConfirmOutbox(ConfirmOutbox { rows })).await?;
        confirmed.map(drop).map_err(|_| Interrupted("the leader is busy".into()))
    }

    /// The inner error is the time after which a command that was not admitted can be tried again.
    async fn commit(&self, command: Command) -> Result<Result<Reply, Duration>, Interrupted> {
        let command = Envelope::from(command);
        check_level(&self.tracker, &command).map_err(|status| Interrupted(status.message().into()))?;
        match self.caller.clone().run(self.tracker.command_in_term(&self.leader, command, DEADLINE)).await {
            Ok(committed) => Ok(Ok(committed.reply)),
            Err(error @ (CommandError::Busy { .. } | CommandError::DiskLow { .. })) => {
                Ok(Err(command_error(error).retry_after.unwrap_or_default()))
            }
            Err(error) => Err(Interrupted(error.to_string())),
        }
    }
}

/// Returns the first jobs that fit into one request, and at least one.
fn first_batch(jobs: &[RowJob], jobs_max: usize) -> &[RowJob] {
    let mut bytes = 0;
    let fitting = jobs.iter().take(jobs_max).take_while(|job| {
        bytes += job.bytes;
        bytes <= REQUEST_BYTES_MAX
    });
    &jobs[..fitting.count().max(1)]
}

fn submit_of(jobs: &[RowJob]) -> Submit {
    let jobs = jobs.iter().map(|job| Arc::clone(&job.spec)).collect();
    Submit::new(RequestKey::None, jobs)
}

fn verdict(reply: &SubmitReply) -> Verdict {
    if *reply == SubmitReply::KnownRow {
        return Verdict::Known;
    }
    match submit::submitted(reply).refusal {
        Some(refusal) => Verdict::Rejected(RpcError::from(refusal).to_string()),
        None => Verdict::Submitted,
    }
}

fn describe(denial: &Rejection) -> String {
    format!(
        "{}; an outbox acts as a token with the scope of outbox.node_groups and outbox.kinds, which must also list failure handlers",
        rejection_error(denial)
    )
}
