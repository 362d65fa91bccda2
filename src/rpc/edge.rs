//! Helpers that all handlers share: proposing commands, converting errors, parsing idempotency keys and
//! reading state.

use std::time::Duration;

use tonic::Status;

use crate::domain::{ClientId, FieldError, NodeGroup, RequestId, TaskId, Timestamp};
use crate::jobtracker::{CommandError, Committed, JobTracker, lane_of};
use crate::machine::command::{Fingerprint, JobRef, RequestKey};
use crate::machine::reply::Refusal;
use crate::machine::{BaseError, Command, Machine, Rows};
use crate::wire::{Fault, LOG_INDEX_TRAILER, Reason, parse_id, pb, timestamp};

/// How long a handler waits for a commit or a linearizable read.
pub(super) const DEADLINE: Duration = Duration::from_secs(10);

/// Proposes a client's command and waits for its commit.
pub(super) async fn command(tracker: &JobTracker, command: Command) -> Result<Committed, Status> {
    let lane = lane_of(&command);
    tracker.command(lane, command, DEADLINE).await.map_err(|error| Status::from(fault(error)))
}

/// Waits for a response that depends on a commit. On timeout, the outcome is unknown.
pub(super) async fn within<T>(answer: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Status::from(Fault::unknown(Reason::OutcomeUnknown, "the command was not committed within 10s and may still be applied; retry with the same \
     request id or sequence number"));
    tokio::time::timeout(DEADLINE, answer).await.map_err(late)?
}

pub(super) fn fault(error: CommandError) -> Fault {
    let text = error.to_string();
    match error {
        CommandError::Busy { retry_after, .. } => {
            Fault::not_applied(Reason::Busy, text).retry_after(retry_after)
        }
        CommandError::DiskLow => {
            Fault::not_applied(Reason::DiskLow, text).retry_after(Duration::from_secs(5))
        }
        CommandError::NoLeader => {
            Fault::not_applied(Reason::NoLeader, text).retry_after(Duration::from_millis(100))
        }
        CommandError::NotInitialized => {
            Fault::not_applied(Reason::NotInitialized, text).retry_after(Duration::from_secs(1))
        }
        CommandError::Removed => {
            Fault::not_applied(Reason::NotLeader, text).retry_after(Duration::from_millis(50))
        }
        CommandError::Unknown(_) => Fault::unknown(Reason::OutcomeUnknown, text),
    }
}

/// Converts a rejection that fails the whole call into a status, with the log index of the rejected command.
pub(super) fn refused(committed: &Committed, refusal: &Refusal) -> Status {
    let mut status = Status::from(refusal_fault(refusal));
    status.metadata_mut().insert(LOG_INDEX_TRAILER, committed.index.into());
    status
}

pub(super) fn refusal_fault(refusal: &Refusal) -> Fault {
    let reason = match refusal {
        Refusal::UnknownClient(_) => Reason::ClientUnknown,
        Refusal::RequestTooOld { .. } => Reason::SequenceForgotten,
        Refusal::RequestMismatch => Reason::IdempotencyMismatch,
        Refusal::UnknownSession(_) | Refusal::Draining(_) | Refusal::Paused(_) => Reason::SessionUnknown,
        Refusal::UnknownTracker(..) => Reason::TaskTrackerUnknown,
        Refusal::TrackerOffline(..) => Reason::TaskTrackerOffline,
        Refusal::UnknownRun(_) | Refusal::NotExecuting(_) | Refusal::StillLive(_) => Reason::RunNotFound,
        Refusal::KeyTaken(_) => Reason::JobExists,
        Refusal::PlanOutdated(_) => Reason::Internal,
        Refusal::BadLimits(_) => Reason::InvalidArgument,
        Refusal::RevisionDiffers { .. } => Reason::RevisionConflict,
        Refusal::UnknownJob | Refusal::NoJobInScope(_) => Reason::JobNotFound,
        Refusal::OutOfScope(_) => Reason::PermissionDenied,
        Refusal::NoDeadRun(_)
        | Refusal::NotDead(_)
        | Refusal::AlreadyRetried(_)
        | Refusal::AlreadyDismissed(_) => Reason::RunNotFound,
        Refusal::TooManyLive(_) => Reason::TooManyRuns,
        Refusal::LimitsChanged => Reason::Busy,
        Refusal::UnknownGroup(_) => Reason::GroupNotFound,
        Refusal::GroupInUse { .. } => Reason::GroupInUse,
    };
    Fault::not_applied(reason, refusal.to_string())
}

/// The error for a reply that does not match the command, which means that the idempotency key was used for
/// another kind of request.
pub(super) fn mismatch(committed: &Committed) -> Status {
    refused(committed, &Refusal::RequestMismatch)
}

pub(super) fn wrong(violations: Vec<FieldError>) -> Status {
    Fault::wrong_fields(violations).into()
}

pub(super) fn storage(error: &BaseError) -> Status {
    Fault::unknown(Reason::Internal, error.to_string()).into()
}

pub(super) fn committed(committed: &Committed) -> Option<pb::Committed> {
    Some(pb::Committed { log_index: committed.index, term: committed.term, replayed: committed.replayed })
}

/// Parses the idempotency key that identifies retries. The fingerprint covers `call` and `request`, from
/// which the caller has removed the key.
pub(super) fn request_key(
    idempotency: Option<pb::Idempotency>,
    call: &str,
    request: &impl prost::Message,
) -> Result<RequestKey, Status> {
    let Some(key) = idempotency else { return Ok(RequestKey::None) };
    let asks = || Fingerprint::of(call, &request.encode_to_vec());
    match (key.client_id.is_empty(), key.request_id.is_empty()) {
        (true, true) => Ok(RequestKey::None),
        (true, false) => {
            let id = RequestId::new(key.request_id).map_err(|e| wrong(vec![e.under("idempotency")]))?;
            Ok(RequestKey::Id { id, asks: asks() })
        }
        (false, true) => {
            let client: ClientId =
                parse_id("idempotency.client_id", &key.client_id).map_err(|e| wrong(vec![e]))?;
            Ok(RequestKey::Session { client, sequence: key.sequence, asks: asks() })
        }
        (false, false) => Err(wrong(vec![FieldError::new(
            "idempotency",
            "has both a client_id and a request_id; give one of them",
        )])),
    }
}

/// Parses a reference to a job, by job id or by node group and task id.
pub(super) fn job_ref(id: Option<String>, task: Option<pb::TaskKey>) -> Result<JobRef, Status> {
    match (id, task) {
        (Some(id), _) => parse_id("job_id", &id).map(JobRef::Id).map_err(|e| wrong(vec![e])),
        (None, Some(task)) => {
            let group = NodeGroup::new(task.node_group).map_err(|e| e.under("task"));
            let id = TaskId::new(task.task_id).map_err(|e| e.under("task"));
            match (group, id) {
                (Ok(group), Ok(id)) => Ok(JobRef::Key(group, id)),
                (group, id) => Err(wrong(group.err().into_iter().chain(id.err()).collect())),
            }
        }
        (None, None) => Err(wrong(vec![FieldError::new("target", "is missing; give job_id, or task")])),
    }
}

/// Reads a few rows. The read is linearizable unless the caller requested a stale read of this node's state.
pub(super) async fn read<T>(
    tracker: &JobTracker,
    consistency: i32,
    look: impl FnOnce(&Machine) -> Result<T, BaseError>,
) -> Result<(T, Option<pb::ReadMark>), Status> {
    if consistency != i32::from(pb::Consistency::Stale) {
        linearize(tracker).await?;
    }
    let looked = tracker.read(|machine| {
        let seen = (machine.applied_index(), machine.now());
        look(machine).map(|value| (value, seen))
    });
    let (value, (read_index, now)) = looked.map_err(|error| storage(&error))?;
    Ok((value, mark(consistency, read_index, now)))
}

/// Like [`read`], but for any number of rows, because it does not block writers. `note` runs first to read
/// the in-memory indexes, and must be quick.
pub(super) async fn read_rows<N: Send, T: Send>(
    tracker: &JobTracker,
    consistency: i32,
    note: impl FnOnce(&Machine) -> N,
    read: impl FnOnce(&Rows<'_>, N) -> Result<T, BaseError> + Send,
) -> Result<(T, Option<pb::ReadMark>), Status> {
    if consistency != i32::from(pb::Consistency::Stale) {
        linearize(tracker).await?;
    }
    let read = |rows: &Rows<'_>, noted: N| (read(rows, noted), rows.meta().applied, rows.meta().now);
    let (value, read_index, now) = tracker.read_rows(note, read).await;
    Ok((value.map_err(|error| storage(&error))?, mark(consistency, read_index, now)))
}

/// Waits until this node has applied the entry at `index`, then reads the tables. A follower may lag behind
/// the commit.
pub(super) async fn after_entry<T>(
    tracker: &JobTracker,
    index: u64,
    look: impl FnOnce(&Machine) -> Result<T, BaseError>,
) -> Result<T, Status> {
    let applied = tracker.raft().wait_applied(index, DEADLINE).await;
    applied.map_err(|error| Status::from(Fault::unknown(Reason::OutcomeUnknown, error.to_string())))?;
    tracker.look(look).map_err(|error| storage(&error))
}

fn mark(asked: i32, read_index: u64, now: Timestamp) -> Option<pb::ReadMark> {
    let is_stale = asked == i32::from(pb::Consistency::Stale);
    let consistency = if is_stale { pb::Consistency::Stale } else { pb::Consistency::Linearizable };
    Some(pb::ReadMark { read_index, consistency: consistency.into(), time: Some(timestamp(now)) })
}

/// Checks that the cluster has reached the feature level that `feature` needs.
///
/// # Errors
/// If the level is lower, because some JobTracker may not support the feature yet.
pub(super) fn at_level(tracker: &JobTracker, needed: u32, what: &str) -> Result<(), Status> {
    if tracker.look(Machine::feature_level) >= needed {
        return Ok(());
    }
    let text =
        format!("the cluster's feature level is too low for {what}; upgrade all JobTrackers, then run \
         `raftsman cluster finish-upgrade`");
    Err(Fault::not_applied(Reason::NodeBehind, text).into())
}

/// The error of a damaged node, which makes the caller try another JobTracker.
pub(super) fn awaiting_repair() -> Fault {
    let text =
        "this JobTracker has damaged files and is waiting for the leader to repair it; use another one";
    Fault::not_applied(Reason::NotLeader, text).retry_after(Duration::from_millis(50))
}

pub(super) async fn linearize(tracker: &JobTracker) -> Result<u64, Status> {
    tracker.linearize(DEADLINE).await.map_err(|error| {
        if tracker.raft().is_removed() {
            return fault(CommandError::Removed).into();
        }
        let initialized = tracker.raft().identity().cluster().is_some();
        let reason = if initialized { Reason::NoLeader } else { Reason::NotInitialized };
        Fault::not_applied(reason, error.to_string()).retry_after(Duration::from_millis(100)).into()
    })
}
