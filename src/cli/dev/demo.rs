//! What `raftsman dev --demo` gives the cluster to do, so that each page and each list has something to show.

use std::time::Duration;

use crate::cli::failure::Outcome;
use crate::cli::job::NODE_GROUP_DEFAULT;
use crate::cli::output::tell;
use crate::client::{Act, JobClient, JobRef, Retry, Submit, SubmitOutcome};
use crate::domain::Millis;
use crate::jobtracker::JobTracker;
use crate::wire::pb::access_service_client::AccessServiceClient;
use crate::wire::{duration, pb};
/// Told by its steps, so that somebody who looks sees it execute and its log grow.
const SLOW: &str = "for part in $(seq 1 12); do echo \"part $part of 12 is imported\"; sleep 1.5; done";
const BROKEN: &str = "echo 'the warehouse does not answer: connection refused' >&2; exit 1";

/// Something that keeps happening, and one of each thing that may happen to a job.
pub(super) async fn start(client: &JobClient, tracker: &JobTracker) -> Outcome {
    let heartbeat = client.submit_raw("sh", "date").task_id("demo-every-10s").cron("*/10 * * * * ?", "UTC");
    let heartbeat = heartbeat.await?;
    for submit in others(client) {
        submit.await?;
    }
    client
        .suspend(
            Act::on(JobRef::task(NODE_GROUP_DEFAULT, "demo-suspended")).because("waits for the new disk"),
        )
        .await?;
    make_token(client).await;
    tracker.begin_series().await;
    let what = match heartbeat.outcome() {
        SubmitOutcome::Accepted => "runs every 10 s",
        SubmitOutcome::Exists | SubmitOutcome::Replaced | SubmitOutcome::SavedLocally => {
            "still runs every 10 s"
        }
    };
    tell(format_args!("job {} (task id demo-every-10s) {what}", heartbeat.id()))?;
    Ok(())
}

/// One whose secret nobody gets, and one only however often a kept cluster starts within its day.
async fn make_token(client: &JobClient) {
    let request = pb::CreateTokenRequest {
        name: "demo-dashboard".into(),
        role: pb::Role::Viewer.into(),
        lifetime: Some(duration(Millis::from_secs(24 * 3600))),
        idempotency: Some(pb::Idempotency { request_id: "demo-token".into(), ..Default::default() }),
        ..Default::default()
    };
    let call = async |via, request| AccessServiceClient::new(via).create_token(request).await;
    // Kept data may be of a release that has no tokens.
    if let Err(error) = client.call(request, call).await {
        tracing::debug!(%error, "the demo shows no token");
    }
}

fn others(client: &JobClient) -> Vec<Submit> {
    let second = Duration::from_secs(1);
    vec![
        client.submit_raw("sh", SLOW).task_id("demo-import").repeat(20 * second, None),
        client
            .submit_raw("sh", "echo sent")
            .task_id("demo-nightly-report")
            .cron("0 0 2 * * ?", "Asia/Shanghai"),
        client.submit_raw("sh", "echo clean").task_id("demo-suspended").repeat(600 * second, None),
        client.submit_raw("sh", BROKEN).task_id("demo-broken").retry(Retry::fixed(2, 2 * second)),
        client
            .submit_raw("echo", r#"{"order":9001,"total":"49.90"}"#)
            .task_id("demo-order")
            .feedback_to("demo-shop"),
        client.submit_raw("echo", "see you in an hour").task_id("demo-in-an-hour").run_in(3600 * second),
    ]
}
