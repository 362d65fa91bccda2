//! Drains a TaskTracker and replaces its process, as a deployment does. Rule L6 checks the recorded times.

use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use rustix::process::Signal;
use tokio::time::timeout;

use super::Injection;
use crate::cluster::admin::repeat_until_ok;
use crate::cluster::tasktracker::{DRAIN_TIMEOUT, EXIT_TIMEOUT, KILLED, Tracker};
use crate::cluster::topology::Cluster;
use crate::history::format::Deploy;
use crate::host::timestamps::monotonic_ns;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for which a drain command is repeated. The cluster rejects it until a new process has connected.
const DRAIN_COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// The drain command has no timeout, so SIGTERM follows after this time. It exceeds all jobs but those of `marathon`.
const SIGTERM_AFTER: Duration = Duration::from_secs(12);
/// This outlasts any fault of the JobTrackers, because a TaskTracker that stays drained would weaken the test run.
const UNDRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The exit code of a JVM whose shutdown hooks have run after SIGTERM.
const JVM_TERMINATED: i32 = 143;

/// An even measure sends SIGTERM. An odd one uses the drain command, and undrains the new process after the hold.
pub(super) async fn run(injection: &Injection) {
    let cluster = &injection.cluster;
    let tracker = &cluster.trackers[injection.variant(cluster.trackers.len())];
    let targets = vec![tracker.name.clone()];
    if injection.plan.measure.is_multiple_of(2) {
        return injection
            .inject("SIGTERM".into(), targets, shut_down(cluster, tracker, false), tracker.start())
            .await;
    }
    let replace = async {
        shut_down(cluster, tracker, true).await?;
        tracker.start().await
    };
    let undrain = async {
        tracker.start().await?;
        repeat_until_ok(UNDRAIN_TIMEOUT, || undrain(cluster, tracker)).await
    };
    injection.inject("the drain command".into(), targets, replace, undrain).await;
}

/// Ends the TaskTracker's process gracefully, and records how that went.
async fn shut_down(cluster: &Cluster, tracker: &Tracker, uses_command: bool) -> anyhow::Result<()> {
    let process = tracker.release().await.context("the TaskTracker has no process")?;
    let requested_ns = monotonic_ns();
    let (mut drained_ns, mut signalled_ns, mut status) = (None, None, None);
    if uses_command {
        match repeat_until_ok(DRAIN_COMMAND_TIMEOUT, || drain(cluster, tracker)).await {
            Ok(()) => {
                drained_ns = Some(monotonic_ns());
                status = process.end(SIGTERM_AFTER).await;
            }
            Err(error) => println!("  cannot drain {}, so it gets SIGTERM: {error:#}", tracker.name),
        }
    }
    if status.is_none() {
        signalled_ns = Some(monotonic_ns());
        process.signal(Signal::TERM);
        status = process.end(EXIT_TIMEOUT).await;
    }
    let ended_ns = monotonic_ns();
    let failure = match status {
        Some(status) if matches!(status.code(), Some(0 | JVM_TERMINATED)) => None,
        Some(status) => Some(status.to_string()),
        None => Some(format!("still running {EXIT_TIMEOUT:?} after SIGTERM")),
    };
    if let Some(failure) = &failure {
        process.signal(Signal::KILL);
        cluster.faults.open(KILLED, failure.clone(), vec![tracker.name.clone()]).happened();
        process.end(EXIT_TIMEOUT).await.context("the process survived SIGKILL")?;
    }
    cluster.deploys.lock().await.push(Deploy {
        tracker: tracker.name.clone(),
        pid: process.pid(),
        drain_timeout_ns: u64::try_from(DRAIN_TIMEOUT.as_nanos())?,
        requested_ns,
        drained_ns,
        signalled_ns,
        ended_ns,
        failure,
    });
    Ok(())
}

/// Does what `raftsman tasktracker drain --exit` does.
async fn drain(cluster: &Cluster, tracker: &Tracker) -> anyhow::Result<()> {
    let request =
        pb::DrainTaskTrackerRequest { identity: tracker.name.clone(), leave: true, ..Default::default() };
    let mut leader = NodeServiceClient::new(cluster.admin.channel(&cluster.leader().await.name));
    timeout(CALL_TIMEOUT, leader.drain_task_tracker(request)).await.context("the drain timed out")??;
    Ok(())
}

async fn undrain(cluster: &Cluster, tracker: &Tracker) -> anyhow::Result<()> {
    let request = pb::UndrainTaskTrackerRequest { identity: tracker.name.clone(), ..Default::default() };
    let mut leader = NodeServiceClient::new(cluster.admin.channel(&cluster.leader().await.name));
    timeout(CALL_TIMEOUT, leader.undrain_task_tracker(request)).await.context("the undrain timed out")??;
    Ok(())
}
