//! `ClusterService.ExportLog` and `ClusterService.Digest`: the entries that this node has applied. These
//! calls are never forwarded, because their purpose is to compare nodes.

use raftsman_jobtracker::{JobTracker, LogTail};
use raftsman_protocol::{Reason, RpcError, pb, timestamp};
use tokio::sync::mpsc;
use tonic::Status;

use super::log_entry_json::{digest, record};
use crate::common::handler_support::DEADLINE;

/// The number of records buffered for the reader.
const RECORDS_MAX: usize = 16;

pub(crate) type Records = mpsc::Receiver<Result<pb::ExportLogResponse, Status>>;

/// Streams the requested records until the reader disconnects or the node stops.
pub(crate) fn export(tracker: &JobTracker, request: &pb::ExportLogRequest) -> Result<Records, Status> {
    let tail = tracker.tail_log(request.from_index, request.follow).map_err(internal_error)?;
    let (sender, records) = mpsc::channel(RECORDS_MAX);
    tokio::spawn(send(tracker.clone(), tail, sender));
    Ok(records)
}

async fn send(
    tracker: JobTracker,
    mut tail: LogTail,
    sender: mpsc::Sender<Result<pb::ExportLogResponse, Status>>,
) {
    loop {
        let next = tokio::select! {
            next = tail.next() => next,
            () = tracker.stopping().cancelled() => return,
            () = sender.closed() => return,
        };
        let sent = match next {
            Ok(Some(entry)) => sender.send(Ok(record(&entry))).await,
            Ok(None) => return,
            Err(error) => {
                // The send fails only if the reader has disconnected.
                let _ = sender.send(Err(internal_error(error))).await;
                return;
            }
        };
        if sent.is_err() {
            return;
        }
    }
}

/// Returns the digest of this node's tables once it has applied the requested index.
pub(crate) async fn digest_at(
    tracker: &JobTracker,
    request: &pb::DigestRequest,
) -> Result<pb::DigestResponse, Status> {
    let waited = tracker.raft().wait_applied(request.at_least_index, DEADLINE).await;
    waited.map_err(|error| Status::from(RpcError::not_applied(Reason::NodeBehind, error.to_string())))?;
    Ok(tracker.with_state(|machine| pb::DigestResponse {
        index: machine.applied_index(),
        digest: digest(machine.digest()),
        now: Some(timestamp(machine.now())),
    }))
}

fn internal_error(error: impl std::fmt::Display) -> Status {
    RpcError::not_applied(Reason::Internal, error.to_string()).into()
}
