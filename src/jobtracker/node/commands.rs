//! Routes a command to the leader, either locally or by forwarding it one hop, and retries until the caller's
//! deadline.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use raftsman_domain::{JobSpec, TokenId};
use raftsman_raft::{
    Digest, ForwardError, ForwardTarget, Forwarded, ForwardedCaller, Leadership, NotApplied, Submitter,
};
use raftsman_state_machine::{Command, Envelope, JobState, ReadRows, Reply};
use tokio::sync::oneshot;

use super::JobTracker;
use super::leader_changes::{LEADER_POLL, LeaderChanges};
use super::proposals::Proposal;
use crate::leader::admission::messages;
use crate::leader::admission::queues::{group_of, jobs_of, weight};
use crate::leader::admission::rate_limits::{QuotaExceeded, Source};
use crate::leader::{AdmissionPermit, AdmissionQueue, LeaderHandle, ProposalOutcome, ToLeader};

/// The retry delay that is suggested to a caller when an admission queue is full.
const BUSY_RETRY: Duration = Duration::from_millis(50);
/// How often a waiting command checks whether the loop that has it is stuck and was replaced.
const STUCK_LOOP_POLL: Duration = Duration::from_millis(250);

/// The reason why a command has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// An admission queue is full or a quota is exceeded. The command was not applied.
    #[error("{message}")]
    Busy { retry_after: Duration, message: String },
    /// Disk space is low. The command was not applied.
    #[error("{message}")]
    DiskLow { message: String },
    /// No leader was reachable. The command was not applied.
    #[error("no leader was found in time")]
    NoLeader,
    /// The cluster has not been initialized. The command was not applied.
    #[error("this JobTracker is not part of a cluster yet")]
    NotInitialized,
    /// This node is no longer a member. The command was not applied.
    #[error("this JobTracker was removed from the cluster; connect to another one")]
    Removed,
    /// The leader does not accept the token that this node accepted. The command was not applied.
    #[error("the token was revoked or has expired; use another token, or log in again")]
    TokenEnded,
    /// The command may or may not have been applied.
    #[error("{0}")]
    Unknown(String),
}

/// A command that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    pub index: u64,
    pub term: u64,
    pub reply: Reply,
    /// Whether the request was a retry and this is the stored reply of its first attempt.
    pub replayed: bool,
}

impl Committed {
    pub fn of(index: u64, term: u64, reply: Reply) -> Committed {
        let (reply, replayed) = match reply {
            Reply::Duplicate(first) => (*first, true),
            now => (now, false),
        };
        Committed { index, term, reply, replayed }
    }

    /// Returns the reply in the form in which the state machine produced it.
    pub fn into_reply(self) -> Reply {
        if self.replayed { Reply::Duplicate(Box::new(self.reply)) } else { self.reply }
    }
}

impl JobTracker {
    pub(super) async fn route(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        if self.shared.raft.identity().cluster().is_none() {
            return Err(CommandError::NotInitialized);
        }
        let deadline = tokio::time::Instant::now() + timeout;
        let mut changes = self.leader_changes();
        loop {
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            let tried = match self.leader() {
                Some(leader) => self.propose(&leader, proposal.clone(), left).await,
                None if self.shared.raft.is_removed() => Err(CommandError::Removed),
                None if !self.has_reached_level_floor() => Err(CommandError::NoLeader),
                None => self.forward(&proposal, left).await,
            };
            match tried {
                Err(CommandError::NoLeader) if !left.is_zero() => changes.wait(LEADER_POLL.min(left)).await,
                outcome => return outcome,
            }
        }
    }

    pub(super) fn leader_changes(&self) -> LeaderChanges<Leadership, Option<LeaderHandle>> {
        LeaderChanges::from_now(self.leadership(), self.watch_leader())
    }

    /// Proposes a command to the local leader.
    pub(super) async fn propose(
        &self,
        leader: &LeaderHandle,
        Proposal { queue, caller, envelope }: Proposal,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        let permit = match self.admit(leader, queue, &caller, &envelope) {
            Ok(permit) => permit,
            // "Not applied" would be false for the retry of a request that was applied.
            Err(rejection) => return self.first_reply(leader, &envelope).ok_or(rejection),
        };
        let (reply, mut response) = oneshot::channel();
        let message = ToLeader::Propose { queue, envelope, permit, reply };
        if leader.messages.send(message).is_err() {
            return Err(CommandError::NoLeader);
        }
        let began = tokio::time::Instant::now();
        let outcome = loop {
            let left = timeout.saturating_sub(began.elapsed());
            match tokio::time::timeout(left.min(STUCK_LOOP_POLL), &mut response).await {
                Err(_) if self.leader().is_none() && self.raft().fitness().loop_stalled_for.is_some() => {
                    break Ok(Ok(ProposalOutcome::Unknown));
                }
                Err(_) if left > STUCK_LOOP_POLL => {}
                outcome => break outcome,
            }
        };
        match outcome {
            Ok(Ok(ProposalOutcome::Applied { index, reply })) => Ok(Committed::of(index, leader.term, reply)),
            Ok(Ok(ProposalOutcome::NotApplied)) => Err(CommandError::NoLeader),
            // The loop ended without reading the message, so the command was never proposed.
            Ok(Err(_)) => Err(CommandError::NoLeader),
            Ok(Ok(ProposalOutcome::Unknown)) => {
                Err(CommandError::Unknown("leadership was lost before the command was committed".into()))
            }
            Err(_) => Err(CommandError::Unknown("the command was not committed in time".into())),
        }
    }

    /// Checks disk space, quotas and the capacity of the admission queue.
    fn admit(
        &self,
        leader: &LeaderHandle,
        queue: AdmissionQueue,
        caller: &ForwardedCaller,
        envelope: &Envelope,
    ) -> Result<AdmissionPermit, CommandError> {
        let command = &envelope.command;
        let adds_jobs = matches!(command, Command::Submit(_) | Command::ApplyJobs(_));
        // Output takes disk space like a submit. Quotas do not apply to it, because its job was already admitted.
        // A checkpoint is accepted like a result, because rejecting it would repeat finished work.
        let adds_output = matches!(command, Command::BizLog(_) | Command::Emit(_) | Command::Signal(_));
        let is_disk_low = (adds_jobs || adds_output) && self.lacks_disk_space();
        let has_headroom = matches!(command, Command::Submit(_))
            && caller.submitter.as_deref().is_some_and(|submitter| self.is_running(submitter));
        if is_disk_low && (!has_headroom || self.is_disk_space_critical()) {
            let message = messages::disk_low(self.shared.options.disk_free_min_percent);
            return Err(CommandError::DiskLow { message });
        }
        if adds_jobs {
            let source = if has_headroom { Source::Execution { is_disk_low } } else { Source::Client };
            let jobs = jobs_of(command);
            let taken = self.quotas().charge(
                tokio::time::Instant::now(),
                source,
                caller.token.as_ref(),
                jobs,
                |job| self.is_active(job),
            );
            taken.map_err(|QuotaExceeded { retry_after, message }| CommandError::Busy {
                retry_after,
                message,
            })?;
        }
        let (group, weight) = (group_of(command), weight(envelope));
        let permit = match queue {
            AdmissionQueue::Request => leader.admission.try_acquire_request(group, weight),
            AdmissionQueue::Completion | AdmissionQueue::Log => leader.admission.try_acquire(queue, weight),
        };
        permit.map_err(|_| {
            let message = messages::queue_full(queue, leader.admission.capacity(queue), group, BUSY_RETRY);
            CommandError::Busy { retry_after: BUSY_RETRY, message }
        })
    }

    /// Returns whether the named TaskTracker currently holds the execution.
    fn is_running(&self, Submitter { execution, tasktracker }: &Submitter) -> bool {
        self.with_state(|machine| {
            let indexes = machine.tables().indexes();
            indexes
                .execution(*execution)
                .is_some_and(|(_, holder)| indexes.session(holder) == Some(tasktracker))
        })
    }

    /// Returns whether an active job has this task id.
    fn is_active(&self, job: &JobSpec) -> bool {
        self.read(|machine| {
            let tables = machine.tables();
            let id = tables.find_job(&job.node_group, &job.task_id).ok().flatten();
            id.and_then(|id| tables.job_view(id).ok().flatten())
                .is_some_and(|view| !matches!(view.state, JobState::Ended(_)))
        })
    }

    /// Returns the stored reply if the command is a retry of a request that was applied.
    fn first_reply(&self, leader: &LeaderHandle, envelope: &Envelope) -> Option<Committed> {
        self.read(|machine| {
            let reply = machine.tables().first_reply(&envelope.request_key()?).ok()??;
            Some(Committed::of(machine.applied_index(), leader.term, reply))
        })
    }

    async fn forward(&self, proposal: &Proposal, timeout: Duration) -> Result<Committed, CommandError> {
        match self.shared.raft.forward(&proposal.caller, &proposal.envelope, timeout).await {
            Ok(Forwarded { index, term, reply }) => Ok(Committed::of(index, term, reply)),
            Err(ForwardError::NotApplied { cause, reason }) => Err(match cause {
                NotApplied::DiskLow => CommandError::DiskLow { message: reason },
                NotApplied::Busy { retry_after } => CommandError::Busy { retry_after, message: reason },
                NotApplied::LeaderUnavailable => CommandError::NoLeader,
                NotApplied::TokenEnded => CommandError::TokenEnded,
            }),
            Err(ForwardError::Unknown { reason }) => Err(CommandError::Unknown(reason)),
        }
    }

    /// Checks the token of a forwarded command against the leader's tables.
    async fn check_token(&self, id: &TokenId, timeout: Duration) -> Result<(), ForwardError> {
        let is_valid = || {
            let expiry =
                self.with_state(|machine| machine.tables().indexes().token(id).map(|row| row.token.expires));
            expiry.is_some_and(|expires| expires.is_none_or(|expires| expires > self.now()))
        };
        if is_valid() {
            return Ok(());
        }
        // A client does not retry this rejection, so it must not come from a deposed leader that lacks a new token.
        match Box::pin(self.raft().linearize(timeout)).await {
            Ok(_) if is_valid() => Ok(()),
            Ok(_) => Err(not_applied(NotApplied::TokenEnded, &CommandError::TokenEnded)),
            Err(_) => Err(not_applied(NotApplied::LeaderUnavailable, &CommandError::NoLeader)),
        }
    }
}

impl ForwardTarget for JobTracker {
    fn forward(
        &self,
        caller: ForwardedCaller,
        envelope: Envelope,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Forwarded, ForwardError>> {
        let tracker = self.clone();
        async move {
            let Some(leader) = tracker.leader() else {
                return Err(not_applied(NotApplied::LeaderUnavailable, &CommandError::NoLeader));
            };
            if let Some(token) = &caller.token {
                tracker.check_token(token, deadline).await?;
            }
            let proposal = Proposal { queue: envelope.command.admission_queue(), caller, envelope };
            match tracker.propose(&leader, proposal, deadline).await {
                Ok(committed) => {
                    let (index, term) = (committed.index, committed.term);
                    Ok(Forwarded { index, term, reply: committed.into_reply() })
                }
                Err(error) => Err(match error {
                    CommandError::Busy { retry_after, .. } => {
                        not_applied(NotApplied::Busy { retry_after }, &error)
                    }
                    CommandError::DiskLow { .. } => not_applied(NotApplied::DiskLow, &error),
                    CommandError::TokenEnded => not_applied(NotApplied::TokenEnded, &error),
                    CommandError::NoLeader | CommandError::NotInitialized | CommandError::Removed => {
                        not_applied(NotApplied::LeaderUnavailable, &error)
                    }
                    CommandError::Unknown(reason) => ForwardError::Unknown { reason },
                }),
            }
        }
        .boxed()
    }

    fn expect_relayed_request(&self, ticket: u64, from: IpAddr) {
        self.forward_tickets().expect(ticket, from);
    }

    #[cfg(feature = "server")]
    fn encoded_local_alarms(&self) -> bytes::Bytes {
        self.alarms().local.borrow().encode().into()
    }

    #[cfg(feature = "server")]
    fn target_errors(&self) -> Vec<(String, String)> {
        let statistics = self.alarms().statistics.lock();
        statistics.iter().filter_map(|(name, it)| Some((name.to_string(), it.error.clone()?))).collect()
    }

    #[cfg(feature = "server")]
    fn admin_secret_hash(&self) -> Option<[u8; 32]> {
        self.auth().admin_secret_hash()
    }

    fn digest(&self) -> Digest {
        self.with_state(|machine| Digest { index: machine.applied_index(), value: machine.digest() })
    }
}

fn not_applied(cause: NotApplied, error: &CommandError) -> ForwardError {
    ForwardError::NotApplied { cause, reason: error.to_string() }
}
