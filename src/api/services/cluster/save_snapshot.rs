//! `ClusterService.SaveSnapshot`: streams this node's tables as a snapshot file. The call is never forwarded,
//! because every node has all tables.

use std::pin::Pin;

use futures_util::stream::{self, Stream};
use raftsman_jobtracker::backup::SaveError;
use raftsman_jobtracker::{JobTracker, with_current_caller};
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_state_machine::schema::audit::NoteKind;
use tonic::Status;

use crate::common::handler_support::linearize;

pub(crate) type ChunkStream = Pin<Box<dyn Stream<Item = Result<pb::SaveSnapshotResponse, Status>> + Send>>;

pub(crate) async fn save(
    tracker: &JobTracker,
    request: &pb::SaveSnapshotRequest,
) -> Result<ChunkStream, Status> {
    if !request.stale {
        linearize(tracker).await?;
    }
    let chunks = tracker.save_snapshot().await.map_err(|error| save_error_status(&error))?;
    let auditor = tracker.clone();
    // Do not wait for the audit record: the snapshot may be needed because there is no leader.
    let note = async move { auditor.record_audit_event(NoteKind::SnapshotSaved, auditor.name(), "").await };
    tokio::spawn(with_current_caller(note));
    let initial = Some((chunks, tracker.stopping().clone()));
    Ok(Box::pin(stream::unfold(initial, async |remaining| {
        let (mut chunks, stopping) = remaining?;
        let next = tokio::select! {
            next = chunks.recv() => next?.map_err(|error| save_error_status(&error)),
            // End with an error, because a stream that ends normally looks like a complete file.
            () = stopping.cancelled() => Err(stopping_error()),
        };
        let remaining = next.is_ok().then_some((chunks, stopping));
        Some((next.map(|data| pb::SaveSnapshotResponse { data }), remaining))
    })))
}

fn stopping_error() -> Status {
    RpcError::not_applied(
        Reason::NoJobTracker,
        "this JobTracker is stopping; save the snapshot from another one",
    )
    .into()
}

fn save_error_status(error: &SaveError) -> Status {
    let reason = match error {
        SaveError::Busy => Reason::Busy,
        SaveError::NoCluster => Reason::NotInitialized,
        SaveError::Io(_) => Reason::Internal,
    };
    RpcError::not_applied(reason, error.to_string()).into()
}
