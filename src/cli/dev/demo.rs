//! The sample jobs of `raftsman dev --demo`, chosen so that every console page and every list has content.

use std::time::Duration;

use raftsman_client::{JobAction, JobClient, JobRef, Retry, Submit, SubmitOutcome};
use raftsman_domain::Millis;
use raftsman_domain::workflow::WORKFLOW_KIND;
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb::access_service_client::AccessServiceClient;
use raftsman_protocol::{duration, pb};

use crate::common::failure::CommandResult;
use crate::common::output::print_stdout;
use crate::job::NODE_GROUP_DEFAULT;

/// A slow script that prints its progress, so that the user can watch it run and its log grow.
const SLOW_SCRIPT: &str = "for part in $(seq 1 12); do echo \"imported part $part of 12\"; sleep 1.5; done";
const FAILING_SCRIPT: &str = "echo 'cannot reach the warehouse: connection refused' >&2; exit 1";
/// Emits one item for each store. The key is the store, and the payload is the script that settles it.
const LIST_STORES_SCRIPT: &str = r#"for store in berlin lisbon osaka seoul toronto; do
  printf '%s\tsleep 2; echo settled %s\n' "$store" "$store"
done > "$RAFTSMAN_ITEMS""#;
const TOTAL_SCRIPT: &str = r#"echo "$(grep -c settled "$RAFTSMAN_INPUTS") stores are settled""#;

/// Submits a recurring job, a workflow, a gated job and one example of each job state.
pub(super) async fn start(client: &JobClient, tracker: &JobTracker) -> CommandResult {
    let heartbeat = client.submit_raw("sh", "date").task_id("demo-every-10s").cron("*/10 * * * * ?", "UTC");
    let heartbeat = heartbeat.await?;
    for submit in sample_jobs(client) {
        submit.await?;
    }
    client
        .suspend(
            JobAction::on(JobRef::task(NODE_GROUP_DEFAULT, "demo-suspended"))
                .reason("waiting for the new disk"),
        )
        .await?;
    for job in [settlement(), gated_export()] {
        client.submit_job(job).await?;
    }
    create_token(client).await;
    tracker.begin_series().await;
    let status = match heartbeat.outcome() {
        SubmitOutcome::Accepted => "runs every 10 s",
        SubmitOutcome::Exists | SubmitOutcome::Replaced | SubmitOutcome::SavedLocally => {
            "still runs every 10 s"
        }
    };
    print_stdout(format_args!("job {} (task id demo-every-10s) {status}", heartbeat.id()))?;
    Ok(())
}

/// Creates a sample token and discards its secret. The fixed request id prevents duplicates when a persistent
/// cluster restarts within the token's lifetime of one day.
async fn create_token(client: &JobClient) {
    let request = pb::CreateTokenRequest {
        name: "demo-dashboard".into(),
        role: pb::Role::Viewer.into(),
        lifetime: Some(duration(Millis::from_secs(24 * 3600))),
        idempotency: Some(pb::Idempotency { request_id: "demo-token".into(), ..Default::default() }),
        ..Default::default()
    };
    let call = async |via, request| AccessServiceClient::new(via).create_token(request).await;
    // The demo is useful without the token.
    if let Err(error) = client.call(request, call).await {
        raftsman_log::debug!(%error, "cannot create the demo token");
    }
}

/// Returns a workflow that lists the stores, settles each one in a child job, and adds up the results.
fn settlement() -> pb::Job {
    let step = |name: &str, script: &'static str| pb::Step {
        name: name.into(),
        kind: "sh".into(),
        payload: Some(script.into()),
        ..Default::default()
    };
    let settle = pb::Step {
        payload: None,
        fan_out: Some(pb::step::FanOut::ItemsFrom("list-stores".into())),
        parallel: Some(2),
        ..step("settle", "")
    };
    let total = pb::Step { after: vec!["settle".into()], ..step("total", TOTAL_SCRIPT) };
    let page = pb::Step {
        after: vec!["total".into()],
        when: pb::When::Failure.into(),
        ..step("page-on-call", "echo 'the settlement failed'")
    };
    pb::Job {
        task_id: "demo-settlement".into(),
        node_group: NODE_GROUP_DEFAULT.into(),
        kind: WORKFLOW_KIND.into(),
        steps: vec![step("list-stores", LIST_STORES_SCRIPT), settle, total, page],
        ..Default::default()
    }
}

/// Returns a job that declares a gate with two permits for each customer.
fn gated_export() -> pb::Job {
    let limits = Some(pb::GateLimits { concurrency: Some(2), ..Default::default() });
    pb::Job {
        task_id: "demo-export".into(),
        node_group: NODE_GROUP_DEFAULT.into(),
        kind: "sh".into(),
        payload: "sleep 5; echo exported".into(),
        gate: Some(pb::JobGate {
            name: "demo-exports".into(),
            key: "acme".into(),
            limits,
            key_from_item: false,
        }),
        ..Default::default()
    }
}

fn sample_jobs(client: &JobClient) -> Vec<Submit> {
    let second = Duration::from_secs(1);
    vec![
        client.submit_raw("sh", SLOW_SCRIPT).task_id("demo-import").repeat(20 * second, None),
        client
            .submit_raw("sh", "echo sent")
            .task_id("demo-nightly-report")
            .cron("0 0 2 * * ?", "Asia/Shanghai"),
        client.submit_raw("sh", "echo clean").task_id("demo-suspended").repeat(600 * second, None),
        client.submit_raw("sh", FAILING_SCRIPT).task_id("demo-broken").retry(Retry::fixed(2, 2 * second)),
        client
            .submit_raw("echo", r#"{"order":9001,"total":"49.90"}"#)
            .task_id("demo-order")
            .feedback_to("demo-shop"),
        client.submit_raw("echo", "see you in an hour").task_id("demo-in-an-hour").run_in(3600 * second),
    ]
}
