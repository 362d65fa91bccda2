//! `TaskTrackerService.WriteCheckpoint` and `ReadCheckpoints` for the holder of an execution, and
//! `WorkflowService.ListCheckpoints` for everyone who may see the run. Every JobTracker serves them.

use bytes::Bytes;
use futures_util::future::join_all;
use raftsman_domain::checkpoint::limits::{NAMES_MAX, VALUE_BYTES_MAX, WAIT_MAX};
use raftsman_domain::checkpoint::name_problem;
use raftsman_domain::{ExecutionId, FieldError, Millis, Timestamp};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb::write_checkpoint_request::Operation;
use raftsman_protocol::{Reason, RpcError, pb, timestamp};
use raftsman_state_machine::schema::checkpoint::{
    CheckpointKind, CheckpointOperation, CheckpointRow, SignalRow, WaitOperation, WaitState, WriteCheckpoint,
};
use raftsman_state_machine::{BaseError, Command, ReadRows, Reply, Rows, RunState, StateMachine};
use tonic::Status;

use super::execution::Claim;
use super::subject::{Subject, Target};
use crate::auth::stored_secrets::JobSecrets;
use crate::common::handler_support::{invalid_argument, propose_command, read_rows_for_job};
use crate::common::pagination::FilterFingerprint;
use crate::services::job::service::reply_error;
use crate::services::job::views;

/// Keeps a page well below the default message limit of gRPC clients.
const PAGE_BYTES: u64 = 1 << 20;
/// The part of a value that a listing shows. A full listing then has about the size of a page.
const PREVIEW_BYTES: usize = 1 << 10;

pub(crate) async fn write(
    tracker: &JobTracker,
    mut request: pb::WriteCheckpointRequest,
) -> Result<pb::WriteCheckpointResponse, Status> {
    let execution = request.execution;
    let claim = Claim::parse(tracker, &request.node_group, &request.identity, execution)?;
    let (others, keep_running) = (std::mem::take(&mut request.concurrent_waits), request.keep_running);
    let mut command = parse_write(request).map_err(|error| invalid_argument(vec![error]))?;
    claim.verify(tracker).await?;
    let compared_waits = keep_running || !others.is_empty();
    if compared_waits {
        let waits = parse_waits(command.clone(), others).map_err(|error| invalid_argument(vec![error]))?;
        (command.name, command.operation) =
            (String::new(), CheckpointOperation::FirstOf { waits, keep_running });
    }
    let done = propose_command(tracker, Command::Checkpoint(command)).await?;
    let Reply::Checkpointed(reply) = &done.reply else { return Err(reply_error(&done)) };
    let checkpoint = reply.checkpoint.as_ref().map(|row| checkpoint(row));
    Ok(pb::WriteCheckpointResponse { checkpoint, park: reply.park, execution, compared_waits })
}

/// Marks the runs in the request's `marks` as at most once, and returns the executions whose marks are committed.
pub(crate) fn mark<'a>(
    tracker: &'a JobTracker,
    request: &pb::CompleteRequest,
) -> impl Future<Output = Vec<u64>> + use<'a> {
    let (node_group, identity, marks) =
        (request.node_group.clone(), request.identity.clone(), request.marks.clone());
    async move {
        let mark = |execution| pb::WriteCheckpointRequest {
            node_group: node_group.clone(),
            identity: identity.clone(),
            execution,
            operation: Some(Operation::AtMostOnce(true)),
            ..pb::WriteCheckpointRequest::default()
        };
        let written = join_all(marks.into_iter().map(|execution| write(tracker, mark(execution)))).await;
        written.into_iter().flatten().map(|written| written.execution).collect()
    }
}

fn parse_waits(
    first: WriteCheckpoint,
    others: Vec<pb::WriteCheckpointRequest>,
) -> Result<Vec<(String, WaitOperation)>, FieldError> {
    if others.len() >= NAMES_MAX as usize {
        let problem = format!(
            "has {} waits, but a run has at most {NAMES_MAX} checkpoints; use a workflow",
            others.len()
        );
        return Err(FieldError::new("concurrent_waits", problem));
    }
    let problem =
        "must be wait, wait_until, receive or snooze in a request with concurrent_waits or keep_running";
    let parse = |write: Result<WriteCheckpoint, FieldError>| {
        let WriteCheckpoint { name, operation, .. } = write?;
        Ok((name, operation.into_wait().ok_or_else(|| FieldError::new("operation", problem))?))
    };
    std::iter::once(Ok(first)).chain(others.into_iter().map(parse_write)).map(parse).collect()
}

/// Checks the sizes, so that no oversized command enters the log. The state machine checks the length of a wait.
pub(super) fn parse_write(request: pb::WriteCheckpointRequest) -> Result<WriteCheckpoint, FieldError> {
    let name = match request.operation {
        Some(Operation::Snooze(_) | Operation::AtMostOnce(_)) | None => String::new(),
        Some(_) => parse_name("name", request.name)?,
    };
    let operation = match request.operation {
        Some(Operation::Result(it)) => {
            CheckpointOperation::Result(parse_value("result.value", &name, it.value)?)
        }
        Some(Operation::Cursor(pb::SaveCursor { sequence: 0, .. })) => {
            return Err(FieldError::new("cursor.sequence", "is 0; number the saves of a cursor from 1"));
        }
        Some(Operation::Cursor(pb::SaveCursor { value, sequence })) => {
            CheckpointOperation::Cursor { value: parse_value("cursor.value", &name, value)?, sequence }
        }
        Some(Operation::Wait(it)) => CheckpointOperation::Wait(millis(it.seconds, it.nanos)),
        Some(Operation::WaitUntil(it)) => {
            CheckpointOperation::WaitUntil(Timestamp::ZERO + millis(it.seconds, it.nanos))
        }
        Some(Operation::Receive(pb::ReceiveSignal { signal, timeout })) => CheckpointOperation::Receive {
            signal: if signal.is_empty() { name.clone() } else { parse_name("receive.signal", signal)? },
            timeout: timeout.map_or(WAIT_MAX, |it| millis(it.seconds, it.nanos)),
        },
        Some(Operation::Snooze(it)) => CheckpointOperation::Snooze(millis(it.seconds, it.nanos)),
        Some(Operation::AtMostOnce(true)) => CheckpointOperation::AtMostOnce,
        Some(Operation::AtMostOnce(false)) | None => {
            let problem =
                "is missing; give result, cursor, wait, wait_until, receive, snooze or at_most_once";
            return Err(FieldError::new("operation", problem));
        }
    };
    let progress =
        Some((request.progress_done, request.progress_total)).filter(|progress| *progress != (0, 0));
    Ok(WriteCheckpoint { execution: ExecutionId::from_u64(request.execution), name, operation, progress })
}

pub(super) fn parse_name(field: &'static str, name: String) -> Result<String, FieldError> {
    name_problem(&name).map_or(Ok(name), |problem| Err(FieldError::new(field, problem)))
}

pub(super) fn parse_value(field: &'static str, name: &str, value: Bytes) -> Result<Bytes, FieldError> {
    if value.len() <= VALUE_BYTES_MAX {
        return Ok(value);
    }
    let problem = format!(
        "has {} bytes for {name:?}; at most {VALUE_BYTES_MAX} are allowed, so pass a reference to larger data",
        value.len()
    );
    Err(FieldError::new(field, problem))
}

/// Rounds up, so that no wait ends early. A negative value counts as 0, because jobs compute waits from times that pass.
fn millis(seconds: i64, nanos: i32) -> Millis {
    let fraction = (i64::from(nanos) + 999_999).div_euclid(1_000_000);
    Millis::new(u64::try_from(seconds.saturating_mul(1000).saturating_add(fraction)).unwrap_or(0))
}

pub(crate) async fn read(
    tracker: &JobTracker,
    request: pb::ReadCheckpointsRequest,
) -> Result<pb::ReadCheckpointsResponse, Status> {
    let claim = Claim::parse(tracker, &request.node_group, &request.identity, request.execution)?;
    let without_paging = pb::ReadCheckpointsRequest { page_token: String::new(), ..request.clone() };
    let filters = FilterFingerprint::of("checkpoints", &without_paging);
    let first = filters.parse_cursor::<u64>(&request.page_token)?.unwrap_or(0);
    let note = |machine: &StateMachine| claim.held_run(machine.tables());
    let read = |rows: &Rows<'_>, held| {
        let Some(active) = claim.active_run(rows, held)? else { return Ok(Err(claim.rejection())) };
        let page = active.extension.store.map(|id| rows.checkpoint_page(id, first, PAGE_BYTES));
        let (page, next) = page.transpose()?.unwrap_or_default();
        Ok(Ok(pb::ReadCheckpointsResponse {
            checkpoints: page.iter().map(|row| checkpoint(row)).collect(),
            next_page_token: next.map(|next| filters.token(&next)).unwrap_or_default(),
            execution: request.execution,
        }))
    };
    read_rows_for_job(tracker, note, read).await?
}

pub(super) async fn list(
    tracker: &JobTracker,
    request: pb::ListCheckpointsRequest,
) -> Result<pb::ListCheckpointsResponse, Status> {
    let named = match request.target {
        Some(pb::list_checkpoints_request::Target::RunId(run)) => (Some(run), None, None),
        Some(pb::list_checkpoints_request::Target::JobId(job)) => (None, Some(job), None),
        Some(pb::list_checkpoints_request::Target::Task(task)) => (None, None, Some(task)),
        None => (None, None, None),
    };
    let only = Some(request.name).filter(|name| !name.is_empty()).map(|name| parse_name("name", name));
    let only = only.transpose().map_err(|error| invalid_argument(vec![error]))?;
    let (response, read) = Target::parse(named, Target::NewestUnskipped)?
        .read(tracker, request.consistency, |explainer, subject| {
            listing(explainer.rows, subject, only.as_deref())
        })
        .await?;
    let response = response
        .ok_or_else(|| RpcError::not_applied(Reason::RunNotFound, "the run's checkpoints have expired"))?;
    if let Some(name) = only.filter(|_| response.checkpoints.is_empty()) {
        let problem = format!("the run has no checkpoint {name:?}; omit the name to list its checkpoints");
        return Err(RpcError::not_applied(Reason::CheckpointNotFound, problem).into());
    }
    Ok(pb::ListCheckpointsResponse { read, ..response })
}

/// Returns `None` if the run has outlived its checkpoints.
fn listing(
    rows: &Rows<'_>,
    subject: &Subject,
    only: Option<&str>,
) -> Result<Option<pb::ListCheckpointsResponse>, BaseError> {
    let mut response = pb::ListCheckpointsResponse::default();
    let Some(run) = &subject.run else { return Ok(Some(response)) };
    response.run = Some(views::run(&subject.job.row.spec, run));
    let Some(id) = run.store() else { return Ok(Some(response)) };
    let Some(store) = rows.store(id)? else { return Ok(None) };
    if store.run != run.id {
        response.continued_by = store.run.to_string();
    }
    // An active run may still have the secrets of an earlier revision.
    let received = match &run.state {
        RunState::Active(active) => rows.spec_of(run.id, active)?,
        RunState::Ended(_) => None,
    };
    let secrets = JobSecrets::of(received.as_deref().into_iter().chain([&*subject.job.row.spec]));
    let listed = |row: &CheckpointRow, bytes_max: usize| {
        let shown = secrets.shown(&row.value, bytes_max);
        pb::Checkpoint { value: shown.start, value_bytes: shown.whole_bytes, ..checkpoint(row) }
    };
    if let Some(name) = only {
        response.checkpoints.extend(rows.checkpoint(id, name)?.map(|row| listed(&row, VALUE_BYTES_MAX)));
    } else {
        response.checkpoints = rows.checkpoints(id)?.iter().map(|row| listed(row, PREVIEW_BYTES)).collect();
        response.signals = rows.unread_signals(id)?.iter().map(|row| unread_signal(row, &secrets)).collect();
    }
    Ok(Some(response))
}

fn checkpoint(row: &CheckpointRow) -> pb::Checkpoint {
    let common = pb::Checkpoint {
        name: row.name.clone(),
        value: row.value.clone(),
        value_bytes: row.value.len() as u32,
        update_time: Some(timestamp(row.updated)),
        ..pb::Checkpoint::default()
    };
    match &row.kind {
        CheckpointKind::Result => pb::Checkpoint { kind: pb::CheckpointKind::Result.into(), ..common },
        CheckpointKind::Cursor { sequence } => {
            pb::Checkpoint { kind: pb::CheckpointKind::Cursor.into(), sequence: *sequence, ..common }
        }
        CheckpointKind::Wait { signal, deadline, state } => pb::Checkpoint {
            kind: if signal.is_some() { pb::CheckpointKind::Signal } else { pb::CheckpointKind::Wait }.into(),
            signal: signal.clone().unwrap_or_default(),
            deadline: Some(timestamp(*deadline)),
            pending: *state == WaitState::Pending,
            timed_out: *state == WaitState::TimedOut,
            preceded_by: row.extension.preceded_by.clone().unwrap_or_default(),
            ..common
        },
    }
}

fn unread_signal(row: &SignalRow, secrets: &JobSecrets) -> pb::UnreadSignal {
    let shown = secrets.shown(&row.payload, PREVIEW_BYTES);
    pb::UnreadSignal {
        name: row.name.clone(),
        payload: shown.start,
        payload_bytes: shown.whole_bytes,
        send_time: Some(timestamp(row.at)),
    }
}
