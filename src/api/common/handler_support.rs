//! Helpers that all handlers share: proposing commands, converting errors, parsing idempotency keys and
//! reading state.

use std::time::Duration;

use raftsman_domain::{ClientId, FieldError, NodeGroup, RequestId, TaskId, Timestamp};
use raftsman_jobtracker::{CommandError, Committed, JobTracker};
use raftsman_protocol::{LOG_INDEX_TRAILER, Reason, RpcError, parse_id, pb, timestamp};
use raftsman_state_machine::schema::command::{Fingerprint, JobRef, RequestKey};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{BaseError, Envelope, Rows, StateMachine};
use tonic::Status;

use super::backend::Backend;

/// How long a handler waits for a commit or a linearizable read.
pub(crate) const DEADLINE: Duration = Duration::from_secs(10);

/// Proposes a client's command and waits for its commit.
pub(crate) async fn propose_command(
    tracker: &dyn Backend,
    command: impl Into<Envelope>,
) -> Result<Committed, Status> {
    let envelope = command.into();
    check_level(tracker, &envelope)?;
    tracker.commit(envelope).await
}

/// Waits for a response that depends on a commit. On timeout, the outcome is unknown.
pub(crate) async fn with_commit_timeout<T>(
    response: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let timed_out = |_| {
        Status::from(RpcError::unknown(
            Reason::OutcomeUnknown,
            "the command was not committed within 10s and may still be applied; retry with the same \
     request id or sequence number",
        ))
    };
    tokio::time::timeout(DEADLINE, response).await.map_err(timed_out)?
}

pub(crate) fn command_error(error: CommandError) -> RpcError {
    let text = error.to_string();
    match error {
        CommandError::Busy { retry_after, .. } => {
            RpcError::not_applied(Reason::Busy, text).retry_after(retry_after)
        }
        CommandError::DiskLow { .. } => {
            RpcError::not_applied(Reason::DiskLow, text).retry_after(Duration::from_secs(5))
        }
        CommandError::NoLeader => {
            RpcError::not_applied(Reason::NoLeader, text).retry_after(Duration::from_millis(100))
        }
        CommandError::NotInitialized => {
            RpcError::not_applied(Reason::NotInitialized, text).retry_after(Duration::from_secs(1))
        }
        CommandError::Removed => {
            RpcError::not_applied(Reason::NotLeader, text).retry_after(Duration::from_millis(50))
        }
        CommandError::TokenEnded => RpcError::not_applied(Reason::Unauthenticated, text),
        CommandError::Unknown(_) => RpcError::unknown(Reason::OutcomeUnknown, text),
    }
}

/// Converts a rejection that fails the whole call into a status, with the log index of the rejected command.
pub(crate) fn rejection_status(committed: &Committed, rejection: &Rejection) -> Status {
    let mut status = Status::from(rejection_error(rejection));
    status.metadata_mut().insert(LOG_INDEX_TRAILER, committed.index.into());
    status
}

pub(crate) fn rejection_error(rejection: &Rejection) -> RpcError {
    let reason = match rejection {
        Rejection::UnknownClient(_) => Reason::ClientUnknown,
        Rejection::RequestTooOld { .. } => Reason::SequenceForgotten,
        Rejection::RequestMismatch => Reason::IdempotencyMismatch,
        Rejection::UnknownSession(_) | Rejection::Draining(_) | Rejection::Paused(_) => {
            Reason::SessionUnknown
        }
        Rejection::UnknownTracker(..) => Reason::TaskTrackerUnknown,
        Rejection::TrackerOffline(..) => Reason::TaskTrackerOffline,
        Rejection::UnknownRun(_) | Rejection::NotExecuting(_) | Rejection::StillActive(_) => {
            Reason::RunNotFound
        }
        Rejection::KeyTaken(_) => Reason::JobExists,
        Rejection::PlanOutdated(_) => Reason::Internal,
        Rejection::InvalidLimits(_) | Rejection::InvalidOverrides(_) | Rejection::TooManyTargets => {
            Reason::InvalidArgument
        }
        Rejection::RevisionDiffers { .. } => Reason::RevisionConflict,
        Rejection::UnknownJob | Rejection::NoJobInScope(_) => Reason::JobNotFound,
        Rejection::OutOfScope(_) => Reason::PermissionDenied,
        Rejection::NoDeadRun(_)
        | Rejection::NotDead(_)
        | Rejection::AlreadyRetried(_)
        | Rejection::AlreadyDismissed(_) => Reason::RunNotFound,
        Rejection::TooManyActive(_) => Reason::TooManyRuns,
        Rejection::Workflow(_) => Reason::WorkflowRejected,
        Rejection::UnknownExecution(_) => Reason::ExecutionUnknown,
        Rejection::LimitsChanged => Reason::Busy,
        Rejection::UnknownGroup(_) => Reason::GroupNotFound,
        Rejection::GroupInUse { .. } => Reason::GroupInUse,
        Rejection::GateConflict(_) => Reason::GateConflict,
        Rejection::CalendarConflict(_) => Reason::CalendarConflict,
        Rejection::Checkpoint(_) => Reason::CheckpointRejected,
        Rejection::Signal(_) => Reason::SignalRejected,
        Rejection::Precondition(_) => Reason::PreconditionFailed,
        Rejection::UnknownGate(..) => {
            let text = format!(
                "{rejection}; check the name, create it with `raftsman gate set`, or declare its limits in a job"
            );
            return RpcError::not_applied(Reason::GateNotFound, text);
        }
        Rejection::UnknownCalendar(_) => {
            let text = format!("{rejection}; check the name, or create it with `raftsman calendar set`");
            return RpcError::not_applied(Reason::CalendarNotFound, text);
        }
    };
    RpcError::not_applied(reason, rejection.to_string())
}

/// The error for a reply that does not match the command, which means that the idempotency key was used for
/// another kind of request.
pub(crate) fn mismatch_status(committed: &Committed) -> Status {
    rejection_status(committed, &Rejection::RequestMismatch)
}

pub(crate) fn invalid_argument(violations: Vec<FieldError>) -> Status {
    RpcError::invalid_fields(violations).into()
}

pub(crate) fn storage_error(error: &BaseError) -> Status {
    RpcError::unknown(Reason::Internal, error.to_string()).into()
}

pub(crate) fn commit_info(committed: &Committed) -> Option<pb::Committed> {
    Some(pb::Committed { log_index: committed.index, term: committed.term, replayed: committed.replayed })
}

/// Parses the idempotency key that identifies retries. The fingerprint covers `call` and `request`, from
/// which the caller has removed the key.
pub(crate) fn request_key(
    idempotency: Option<pb::Idempotency>,
    call: &str,
    request: &impl prost::Message,
) -> Result<RequestKey, Status> {
    let Some(key) = idempotency else { return Ok(RequestKey::None) };
    let fingerprint = || Fingerprint::of(call, &request.encode_to_vec());
    match (key.client_id.is_empty(), key.request_id.is_empty()) {
        (true, true) => Ok(RequestKey::None),
        (true, false) => {
            let id =
                RequestId::new(key.request_id).map_err(|e| invalid_argument(vec![e.under("idempotency")]))?;
            Ok(RequestKey::Id { id, fingerprint: fingerprint() })
        }
        (false, true) => {
            let client: ClientId =
                parse_id("idempotency.client_id", &key.client_id).map_err(|e| invalid_argument(vec![e]))?;
            Ok(RequestKey::Session { client, sequence: key.sequence, fingerprint: fingerprint() })
        }
        (false, false) => Err(invalid_argument(vec![FieldError::new(
            "idempotency",
            "has both a client_id and a request_id; give one of them",
        )])),
    }
}

/// Parses a reference to a job, by job id or by node group and task id.
pub(crate) fn parse_job_ref(id: Option<String>, task: Option<pb::TaskKey>) -> Result<JobRef, Status> {
    match (id, task) {
        (Some(id), _) => parse_id("job_id", &id).map(JobRef::Id).map_err(|e| invalid_argument(vec![e])),
        (None, Some(task)) => parse_task_key("task", task).map(|(group, id)| JobRef::Key(group, id)),
        (None, None) => {
            Err(invalid_argument(vec![FieldError::new("target", "is missing; give job_id, or task")]))
        }
    }
}

pub(crate) fn parse_task_key(field: &'static str, task: pb::TaskKey) -> Result<(NodeGroup, TaskId), Status> {
    let group = NodeGroup::new(task.node_group).map_err(|e| e.under(field));
    let id = TaskId::new(task.task_id).map_err(|e| e.under(field));
    match (group, id) {
        (Ok(group), Ok(id)) => Ok((group, id)),
        (group, id) => Err(invalid_argument(group.err().into_iter().chain(id.err()).collect())),
    }
}

/// Reads a few rows. The read is linearizable unless the caller requested a stale read of this node's state.
pub(crate) async fn read<T>(
    tracker: &dyn Backend,
    consistency: i32,
    query: impl FnOnce(&StateMachine) -> Result<T, BaseError>,
) -> Result<(T, Option<pb::ReadMark>), Status> {
    if consistency != i32::from(pb::Consistency::Stale) {
        tracker.catch_up(None).await?;
    }
    let result = tracker.read(|machine| {
        let seen = (machine.applied_index(), machine.now());
        query(machine).map(|value| (value, seen))
    });
    let (value, (read_index, now)) = result.map_err(|error| storage_error(&error))?;
    Ok((value, read_mark(consistency, read_index, now)))
}

/// Like [`read`], but for any number of rows, because it does not block writers. `note` runs first to read
/// the in-memory indexes, and must be quick.
pub(crate) async fn read_rows<N: Send, T: Send>(
    tracker: &JobTracker,
    consistency: i32,
    note: impl FnOnce(&StateMachine) -> N,
    read: impl FnOnce(&Rows<'_>, N) -> Result<T, BaseError> + Send,
) -> Result<(T, Option<pb::ReadMark>), Status> {
    if consistency != i32::from(pb::Consistency::Stale) {
        linearize(tracker).await?;
    }
    let read = |rows: &Rows<'_>, noted: N| (read(rows, noted), rows.meta().applied, rows.meta().now);
    let (value, read_index, now) = tracker.read_rows(note, read).await;
    Ok((value.map_err(|error| storage_error(&error))?, read_mark(consistency, read_index, now)))
}

/// Makes a linearizable read for a worker. Unlike [`read_rows`], it never queues behind a page or a search.
pub(crate) async fn read_rows_for_job<N: Send, T: Send>(
    tracker: &JobTracker,
    note: impl FnOnce(&StateMachine) -> N,
    read: impl FnOnce(&Rows<'_>, N) -> Result<T, BaseError> + Send,
) -> Result<T, Status> {
    linearize(tracker).await?;
    tracker.read_rows_for_job(note, read).await.map_err(|error| storage_error(&error))
}

/// Waits until this node has applied the entry at `index`, then reads the tables. A follower may lag behind
/// the commit.
pub(crate) async fn read_after_entry<T>(
    tracker: &dyn Backend,
    index: u64,
    query: impl FnOnce(&StateMachine) -> Result<T, BaseError>,
) -> Result<T, Status> {
    tracker.catch_up(Some(index)).await?;
    tracker.with_state(query).map_err(|error| storage_error(&error))
}

fn read_mark(requested: i32, read_index: u64, now: Timestamp) -> Option<pb::ReadMark> {
    let is_stale = requested == i32::from(pb::Consistency::Stale);
    let consistency = if is_stale { pb::Consistency::Stale } else { pb::Consistency::Linearizable };
    Some(pb::ReadMark { read_index, consistency: consistency.into(), time: Some(timestamp(now)) })
}

/// Checks that the cluster has the feature level that a command needs. No handler checks a level by itself.
///
/// # Errors
/// If the level is lower, because some JobTracker may not support the feature yet. Until the cluster is
/// created, its level is unknown and the error is retryable.
pub(crate) fn check_level(tracker: &dyn Backend, envelope: &Envelope) -> Result<(), Status> {
    let needed = envelope.level();
    if needed <= level::FLOOR {
        return Ok(());
    }
    // Read this first, because the level is final only after the creation.
    let is_pending = tracker.is_being_created();
    if tracker.with_state(StateMachine::feature_level) >= needed {
        return Ok(());
    }
    if is_pending {
        return Err(command_error(CommandError::NotInitialized).into());
    }
    let text = format!(
        "this request needs feature level {needed}; upgrade all JobTrackers, then run \
         `raftsman cluster finish-upgrade`"
    );
    Err(RpcError::not_applied(Reason::NodeBehind, text).into())
}

/// The error of a damaged node, which makes the caller try another JobTracker.
pub(crate) fn awaiting_repair() -> RpcError {
    let text =
        "this JobTracker has damaged files and is waiting for the leader to repair it; use another one";
    RpcError::not_applied(Reason::NotLeader, text).retry_after(Duration::from_millis(50))
}

pub(crate) async fn linearize(tracker: &JobTracker) -> Result<u64, Status> {
    linearize_within(tracker, DEADLINE).await
}

pub(crate) async fn linearize_within(tracker: &JobTracker, timeout: Duration) -> Result<u64, Status> {
    tracker.linearize(timeout).await.map_err(|error| {
        if tracker.raft().is_removed() {
            return command_error(CommandError::Removed).into();
        }
        let initialized = tracker.raft().identity().cluster().is_some();
        let reason = if initialized { Reason::NoLeader } else { Reason::NotInitialized };
        RpcError::not_applied(reason, error.to_string()).retry_after(Duration::from_millis(100)).into()
    })
}
