//! `ClusterService.SaveSnapshot`: streams this node's tables as a snapshot file. The call is never forwarded,
//! because every node has all tables.

use std::pin::Pin;

use futures_util::stream::{self, Stream};
use tonic::Status;

use super::edge::linearize;
use crate::jobtracker::backup::SaveError;
use crate::jobtracker::{JobTracker, in_the_same_name};
use crate::machine::audit::NoteOf;
use crate::wire::{Fault, Reason, pb};

pub(super) type Parts = Pin<Box<dyn Stream<Item = Result<pb::SaveSnapshotResponse, Status>> + Send>>;

pub(super) async fn save(tracker: &JobTracker, request: &pb::SaveSnapshotRequest) -> Result<Parts, Status> {
    if !request.stale {
        linearize(tracker).await?;
    }
    let chunks = tracker.save_snapshot().await.map_err(|error| failed(&error))?;
    let noting = tracker.clone();
    // Do not wait for the audit record: the snapshot may be needed because there is no leader.
    let note = async move { noting.note(NoteOf::SnapshotSaved, noting.name(), "").await };
    tokio::spawn(in_the_same_name(note));
    let begun = Some((chunks, tracker.stopping().clone()));
    Ok(Box::pin(stream::unfold(begun, async |left| {
        let (mut chunks, stopping) = left?;
        let next = tokio::select! {
            next = chunks.recv() => next?.map_err(|error| failed(&error)),
            // End with an error, because a stream that ends normally looks like a complete file.
            () = stopping.cancelled() => Err(stops()),
        };
        let left = next.is_ok().then_some((chunks, stopping));
        Some((next.map(|data| pb::SaveSnapshotResponse { data }), left))
    })))
}

fn stops() -> Status {
    Fault::not_applied(Reason::NoJobTracker, "this JobTracker is stopping; save the snapshot from another one")
        .into()
}

fn failed(error: &SaveError) -> Status {
    let reason = match error {
        SaveError::Busy => Reason::Busy,
        SaveError::NoCluster => Reason::NotInitialized,
        SaveError::Io(_) => Reason::Internal,
    };
    Fault::not_applied(reason, error.to_string()).into()
}
