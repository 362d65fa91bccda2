//! Renews the lease on a second connection while the session's acknowledgements are queued behind large pushes.

use std::time::Duration;

use pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman_connection::{Address, ClusterConnection};
use raftsman_domain::Millis;
use raftsman_protocol::pb;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::codegen::StdError;

/// The connection is closed when a call takes this long, or when no renewal has been due for this long.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Sends `request` now and after each change of `due_at`. Reports each confirmed time, which precedes the sending.
pub(super) async fn run<F: Future>(
    (link, address): (ClusterConnection, Address),
    request: pb::PollRequest,
    mut due_at: watch::Receiver<Millis>,
    on_renewed: impl Fn(Millis) -> F,
) -> Result<(), StdError> {
    let mut client = TaskTrackerServiceClient::new(link.separate_channel(&address).await?);
    loop {
        let at = *due_at.borrow_and_update();
        timeout(TIMEOUT, client.poll(request.clone())).await??;
        on_renewed(at).await;
        if !matches!(timeout(TIMEOUT, due_at.changed()).await, Ok(Ok(()))) {
            return Ok(());
        }
    }
}
