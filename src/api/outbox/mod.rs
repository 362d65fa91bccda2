//! Submits the rows of an outbox through the parser, validation, scope check and admission of `POST /v1/jobs`.
//!
//! The outbox acts like a submitter token with its scope. The crate `outbox` reads and deletes the rows.

mod conflict;

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use raftsman_domain::{JobSpec, Millis, NodeGroup, OutboxName, Principal, Role, TokenId};
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_jobtracker::{CallerContext, CommandError, JobTracker, OutboxOptions};
use raftsman_protocol::RpcError;
use raftsman_protocol::limits::REQUEST_BYTES_MAX;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRows};
use raftsman_state_machine::schema::reply::{Rejection, SubmitReply};
use raftsman_state_machine::{Command, Envelope, Reply, Rows};
use raftsman_storage::blocking_in_place;

use self::conflict::Merge;
use crate::common::handler_support::{DEADLINE, check_level, command_error, rejection_error};
use crate::rest::transcoding::read_job;
use crate::services::job::{service, shared_batch, submit};

pub use crate::rest::transcoding::BODY_BYTES_MAX;
pub use crate::services::grpc_health::OUTBOX_SERVICE as HEALTH_SERVICE;

/// Submits the rows of one outbox during one term. It fails once that term has ended, so rows that were read in one term are
/// never submitted in another.
#[derive(Debug)]
pub struct OutboxSubmitter {
    tracker: JobTracker,
    leader: LeaderHandle,
    outbox: OutboxName,
    caller: CallerContext,
    scope_hash: String,
}

/// The valid job of a row.
#[derive(Clone, Debug)]
pub struct RowJob {
    row: OutboxRowId,
    spec: Arc<JobSpec>,
    merge: Merge,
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
    /// The row has its job, which may be an active one that does the same.
    Submitted,
    /// The row was submitted earlier.
    Known,
    Rejected(RowError),
    /// The job that has the row's task id is ending. The row stays as it is, and gets its own job afterwards.
    Postponed,
    /// The cluster is busy. The row's node group must wait this long.
    Delayed(Duration),
}

/// Why a row cannot become a job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowError {
    /// The text for the column `error`.
    pub text: String,
    /// Whether another scope of the outbox might accept the row.
    pub is_out_of_scope: bool,
}

impl RowError {
    pub fn new(error: impl ToString) -> RowError {
        RowError { text: error.to_string(), is_out_of_scope: false }
    }

    fn out_of_scope(denial: &Rejection) -> RowError {
        let text = format!(
            "{}; for an outbox, name it in outbox.node_groups or outbox.kinds, and the row is tried again",
            rejection_error(denial)
        );
        RowError { text, is_out_of_scope: true }
    }
}

/// The cluster did not commit a command in this term, or the outcome is unknown.
#[derive(Debug)]
pub struct Interrupted(pub String);

impl OutboxSubmitter {
    pub fn new(tracker: &JobTracker, leader: LeaderHandle, options: &OutboxOptions) -> OutboxSubmitter {
        let name = format!("outbox:{}", options.name);
        let id = TokenId::new(&name).expect("the configuration limits the length of the name");
        let script_kinds = &tracker.options().script_kinds;
        let guard = options.guard(script_kinds);
        let caller = CallerContext {
            who: Principal::Token { id, name, role: Role::Submitter },
            from: None,
            is_forwarded: false,
            guard: (guard != Guard::default()).then(|| Arc::new(guard)),
            token_ended: None,
            submitter: None,
        };
        let scope_hash = options.scope_hash(script_kinds);
        OutboxSubmitter { tracker: tracker.clone(), leader, outbox: options.name.clone(), caller, scope_hash }
    }

    /// Identifies the node groups and kinds that the rows may use.
    pub fn scope_hash(&self) -> &str {
        &self.scope_hash
    }

    pub fn request_window(&self) -> Millis {
        self.tracker.with_state(|machine| machine.tables().meta().limits.request_window)
    }

    /// Parses and validates the `job` of each row.
    pub async fn validate(
        &self,
        rows: Vec<(OutboxRowId, Vec<u8>)>,
    ) -> Vec<(OutboxRowId, Result<RowJob, RowError>)> {
        let validate_all =
            || rows.into_iter().map(|(row, body)| (row, self.validate_one(row, body))).collect();
        self.caller.clone().run(async { blocking_in_place(validate_all) }).await
    }

    fn validate_one(&self, row: OutboxRowId, body: Vec<u8>) -> Result<RowJob, RowError> {
        let mut job = read_job(body).map_err(RowError::new)?;
        // A debounce merges by the task id, so a generated one would turn it off.
        if job.task_id.is_empty() && job.debounce.is_none() {
            job.task_id = format!("outbox-{}-{:032x}", row.sequence, u128::from_be_bytes(row.random));
        }
        let (bytes, merge) = (job.encoded_len(), Merge::take_from(&mut job));
        let spec = submit::validate(&self.tracker, job, self.tracker.now(), &service::submitter())
            .map_err(|violations| RowError::new(RpcError::invalid_fields(violations)))?;
        let job = RowJob { row, spec: Arc::new(spec), merge, bytes };
        // The proposal checks this too, but a batch with a denied job takes several attempts.
        let denial =
            self.caller.guard.as_ref().and_then(|guard| {
                guard.check_request(&Command::Submit(submit_of(std::slice::from_ref(&job))))
            });
        denial.map_or(Ok(job), |denial| Err(RowError::out_of_scope(&denial)))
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
                    verdicts.extend(rows.into_iter().zip(self.verdicts(batch, &replies).await?))
                }
                // A denial by the scope rejects the whole command, so its row is found by bisection.
                Ok(Reply::Rejected(_)) if batch.len() > 1 => {
                    jobs_max = batch.len() / 2;
                    continue;
                }
                Ok(Reply::Rejected(denial)) => {
                    verdicts.push((rows[0], Verdict::Rejected(RowError::out_of_scope(&denial))));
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

    async fn verdicts(&self, jobs: &[RowJob], replies: &[SubmitReply]) -> Result<Vec<Verdict>, Interrupted> {
        if !replies.iter().any(|reply| matches!(reply, SubmitReply::Conflict(_))) {
            return Ok(replies.iter().map(verdict).collect());
        }
        let now = self.tracker.now();
        let resolve_all = |rows: &Rows<'_>, ()| {
            let resolve = |(job, reply): (&RowJob, &SubmitReply)| match reply {
                SubmitReply::Conflict(holder) if job.merge != Merge::Never => {
                    job.merge.resolve(rows, &job.spec, *holder, now)
                }
                _ => Ok(verdict(reply)),
            };
            jobs.iter().zip(replies).map(resolve).collect::<Result<_, _>>()
        };
        self.tracker.read_rows(|_| (), resolve_all).await.map_err(|error| Interrupted(error.to_string()))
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
        Some(refusal) => Verdict::Rejected(RowError::new(RpcError::from(refusal))),
        None => Verdict::Submitted,
    }
}
