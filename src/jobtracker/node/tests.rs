//! Tests a node's shutdown, its fatal errors and its disk check.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::SystemClock;
use raftsman_raft::TcpDial;
use raftsman_storage::Store;
use raftsman_storage::simulated_disk::MemDisk;
use tokio::sync::mpsc;

use super::{JobTracker, ListenAddresses, NodeEnvironment, NodeOptions};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Starts a node on an in-memory disk. The receiver gets the reason for a fatal error.
async fn start(dir: &std::path::Path) -> (JobTracker, mpsc::UnboundedReceiver<String>) {
    start_with(NodeOptions::on_loopback("n1", dir)).await
}

async fn start_with(options: NodeOptions) -> (JobTracker, mpsc::UnboundedReceiver<String>) {
    let (sender, fatal_errors) = mpsc::unbounded_channel();
    let environment = NodeEnvironment {
        clock: Arc::new(SystemClock),
        dial: Arc::new(TcpDial),
        open: Box::new(|dir, options| Store::open_on(dir, &(Arc::new(MemDisk::new(1)) as Arc<_>), options)),
        on_fatal: Arc::new(move |why| drop(sender.send(why.to_owned()))),
        process: None,
    };
    let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let addresses = ListenAddresses { client: anywhere, peer: anywhere };
    let started = JobTracker::start_in(options, addresses, environment).await;
    (started.expect("the node starts").0, fatal_errors)
}

#[tokio::test]
async fn unexpected_raft_shutdown_is_fatal() {
    let dir = tempfile::tempdir().unwrap();
    let (tracker, mut fatal_errors) = start(dir.path()).await;
    tracker.raft().shutdown().await;
    let why = tokio::time::timeout(TIMEOUT, fatal_errors.recv())
        .await
        .expect("the node reports a fatal error in time")
        .expect("the error has a reason");
    assert!(why.starts_with("consensus ended: "), "{why}");
}

/// The disk check must not depend on the alarm interval, which is an hour here.
#[tokio::test]
async fn disk_is_checked_independently_of_alarm_interval() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = NodeOptions::on_loopback("n1", dir.path());
    options.alarms.evaluate_every = Duration::from_secs(3600);
    options.disk_free_min_percent = 101;
    let (tracker, _fatal_errors) = start_with(options).await;
    let is_low = async || {
        while !tracker.is_disk_low() {
            tokio::time::sleep(Duration::from_millis(10)).await
        }
    };
    tokio::time::timeout(TIMEOUT, is_low()).await.expect("no disk is 101% free");
    tracker.shared.disk_low.store(false, std::sync::atomic::Ordering::Relaxed);
    tokio::time::timeout(TIMEOUT, is_low()).await.expect("the next check sets the flag again");
    tracker.shutdown().await;
}

#[tokio::test]
async fn requested_shutdown_is_not_fatal() {
    let dir = tempfile::tempdir().unwrap();
    let (tracker, mut fatal_errors) = start(dir.path()).await;
    tracker.shutdown().await;
    drop(tracker);
    assert_eq!(
        tokio::time::timeout(TIMEOUT, fatal_errors.recv()).await.expect("all tasks of the node end"),
        None
    );
}
