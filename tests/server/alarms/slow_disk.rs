//! Tests that a node reports its own hanging disk, through a notification and through its metrics.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use raftsman::domain::{JobSpec, Millis, SystemClock};
use raftsman::jobtracker::alarm::WebhookOptions;
use raftsman::jobtracker::{JobTracker, ListenAddresses, NodeEnvironment, NodeOptions, metrics};
use raftsman::raft::{Member, TcpDial};
use raftsman::state_machine::Command;
use raftsman::state_machine::schema::command::{RequestKey, Submit};
use raftsman::storage::Store;
use raftsman::storage::simulated_disk::{DiskBehavior, HANGS, MemDisk};
use raftsman_test_kit::wait;

use crate::support::receivers::http_receiver;

#[tokio::test]
async fn hanging_log_sync_is_reported() {
    assert_reported(DiskBehavior { log_delay_ms: HANGS, ..DiskBehavior::default() }).await;
}

/// The write buffers fill up, which also blocks reads of the tables.
#[tokio::test]
async fn hanging_state_flush_is_reported() {
    assert_reported(DiskBehavior { state_delay_ms: HANGS, ..DiskBehavior::default() }).await;
}

async fn assert_reported(fault: DiskBehavior) {
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut options = NodeOptions::on_loopback("n1", home.path());
    options.disk_free_min_percent = 0;
    (options.flush.seal_bytes, options.flush.flush_bytes) = (1 << 20, 1 << 20);
    options.alarms.evaluate_every = Duration::from_millis(50);
    options.alarms.thresholds.slow_disk_latency = Millis::from_secs(1);
    options.alarms.thresholds.slow_disk_after = Duration::ZERO;
    let name = "ops".parse().expect("the name is valid");
    options.alarms.webhooks = vec![WebhookOptions { name, url, secret_file: None, bot: None }];
    let disk = Arc::new(MemDisk::new(1));
    let tracker = start_leader(options, Arc::clone(&disk)).await;

    disk.set_behavior(fault);
    tokio::spawn(submit_until_blocked(tracker.clone()));
    inbox.wait_for("the notification", |post| post.body.to_string().contains("slow_disk")).await;
    let page = wait::within("the metrics", metrics::render(&tracker)).await;
    assert!(page.contains("raftsman_alarm_raised{rule=\"slow_disk\"} 1"), "{page}");
    assert!(page.contains("\nraftsman_disk_sync_seconds "), "{page}");
}

async fn start_leader(options: NodeOptions, disk: Arc<MemDisk>) -> JobTracker {
    let environment = NodeEnvironment {
        clock: Arc::new(SystemClock),
        dial: Arc::new(TcpDial),
        open: Box::new(|dir, options| Store::open_on(dir, &(disk as Arc<_>), options)),
        on_fatal: Arc::new(|why| eprintln!("fatal error: {why}")),
        process: None,
    };
    // A single node connects to no address.
    let unused = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let addresses = ListenAddresses { client: unused, peer: unused };
    let (tracker, _) = JobTracker::start_in(options, addresses, environment).await.expect("the node starts");
    let member = Member { id: tracker.raft().id(), node: tracker.node().clone() };
    tracker.raft().initialize("test", vec![member]).await.expect("the cluster is created");
    wait::until_async("a leader", async || tracker.leader().is_some()).await;
    tracker
}

async fn submit_until_blocked(tracker: JobTracker) {
    let job = |number: u32| {
        let valid = "the name is valid";
        let task_id = number.to_string().parse().expect(valid);
        let spec = JobSpec::new("trade".parse().expect(valid), task_id, "echo".parse().expect(valid));
        Arc::new(JobSpec { payload: vec![0; 1000].into(), ..spec })
    };
    for batch in 0..1000 {
        let jobs = (0..500).map(|number| job(batch * 500 + number)).collect();
        let submit = Command::Submit(Submit::new(RequestKey::None, jobs));
        if tracker.command(submit.admission_queue(), submit, wait::TIMEOUT).await.is_err() {
            return;
        }
    }
}
