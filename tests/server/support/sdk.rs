//! A JobClient, a TaskTracker and sample jobs that are built with the Rust SDK.

use raftsman::client::JobClient;
use raftsman::tasktracker::{TaskTracker, TaskTrackerHandle};
use raftsman::{Access, JobContext, JobError, JobResult, Payload};
use raftsman_test_kit::wait;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::support::cluster::Cluster;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Double {
    pub(crate) number: u64,
}

impl Payload for Double {
    const KIND: &'static str = "double";
}

/// A job that fails its first `failures` attempts and then succeeds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FlakyJob {
    pub(crate) failures: u32,
}

impl Payload for FlakyJob {
    const KIND: &'static str = "flaky";
}

/// A job that runs until it is cancelled.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EndlessJob {}

impl Payload for EndlessJob {
    const KIND: &'static str = "endless";
}

async fn double(_ctx: JobContext, job: Double) -> JobResult<u64> {
    Ok(job.number * 2)
}

async fn flaky(ctx: JobContext, job: FlakyJob) -> JobResult<u32> {
    ctx.biz_logger().info(format_args!("attempt {}", ctx.attempt()));
    if ctx.attempt() <= job.failures { Err(JobError::later("not yet")) } else { Ok(ctx.attempt()) }
}

async fn endless(ctx: JobContext, _job: EndlessJob) -> JobResult<()> {
    ctx.cancelled().await;
    Err(JobError::Cancelled.into())
}

/// A TaskTracker that is built with the SDK and runs in a background task.
pub(crate) struct SdkTracker {
    handle: TaskTrackerHandle,
    stop: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

impl SdkTracker {
    pub(crate) fn of(cluster: &Cluster) -> SdkTracker {
        SdkTracker::with(cluster, Access::new())
    }

    pub(crate) fn with(cluster: &Cluster, access: Access) -> SdkTracker {
        let stop = CancellationToken::new();
        let tracker = TaskTracker::builder("trade")
            .addresses(addresses(cluster))
            .access(access)
            .identity("w1")
            .concurrency(16)
            .register(double)
            .register(flaky)
            .register(endless);
        let handle = tracker.handle();
        let until = stop.clone();
        let task = tokio::spawn(async move {
            tracker
                .run_until(until.cancelled_owned())
                .await
                .expect("the TaskTracker runs until it is stopped");
        });
        SdkTracker { handle, stop, task }
    }

    /// Waits until the TaskTracker has received its welcome. The cluster lists it earlier, and a TaskTracker that
    /// stops in between sends no `Leave`, so it stays online until its session times out.
    pub(crate) async fn wait_for_welcome(&self) {
        wait::until_async("the TaskTracker's welcome", async || self.handle.is_healthy().await).await;
    }

    pub(crate) async fn stop(self) {
        self.stop.cancel();
        wait::within("the TaskTracker to stop", self.task).await.expect("the TaskTracker drains and stops");
    }
}

pub(crate) fn addresses(cluster: &Cluster) -> String {
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.client_addr().to_string()).collect();
    addresses.join(",")
}

pub(crate) async fn client(cluster: &Cluster) -> JobClient {
    JobClient::builder()
        .addresses(addresses(cluster))
        .node_group("trade")
        .connect()
        .await
        .expect("the client connects")
}
