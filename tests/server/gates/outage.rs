//! The acceptance scenario of breakers: webhooks to 20 endpoints, two of which are down, on three JobTracker processes whose
//! leader is killed. The limit on the number of probes holds however slow the host is.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use axum::extract::Path;
use axum::http::StatusCode;
use raftsman::client::{Breaker, GateLimits};
use raftsman::domain::{Clock as _, SystemClock};
use raftsman::{JobClient, Retry};
use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{Process, process};
use serde_json::json;

use crate::support::child_process::raftsman;
use crate::support::raw_http::get_text;
use crate::support::receivers::http_receiver;
use crate::support::scenario::cluster::{Fault, SharedCluster};

const GROUP: &str = "calls";
const GATE: &str = "webhooks";
const JOBS: usize = 2_000;
const ENDPOINTS: usize = 20;
/// The endpoints before this one are down.
const FIRST_HEALTHY: usize = 2;
/// The job that always fails, at a healthy endpoint.
const BAD_JOB: usize = 7;
const BACKOFF: Duration = Duration::from_millis(100);
const PROBE_DELAY: Duration = Duration::from_millis(500);
/// The outage lasts at least 20 times as long as the five retries of a job.
const PROBES: u32 = 21;

#[derive(Default)]
struct Endpoints {
    is_repaired: AtomicBool,
    calls: [AtomicU32; ENDPOINTS],
}

impl Endpoints {
    /// Returns the prefix of their URLs.
    async fn serve(self: Arc<Endpoints>) -> String {
        let receive = move |Path(job): Path<usize>| {
            self.calls[job % ENDPOINTS].fetch_add(1, Ordering::SeqCst);
            let is_down = job % ENDPOINTS < FIRST_HEALTHY && !self.is_repaired.load(Ordering::SeqCst);
            std::future::ready(match job {
                BAD_JOB => StatusCode::INTERNAL_SERVER_ERROR,
                _ if is_down => StatusCode::SERVICE_UNAVAILABLE,
                _ => StatusCode::OK,
            })
        };
        let app = axum::Router::new().route("/{job}", axum::routing::post(receive));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let prefix = format!("http://{}/", listener.local_addr().expect("the listener is bound"));
        tokio::spawn(async move { axum::serve(listener, app).await });
        prefix
    }

    fn calls_while_down(&self) -> [u32; FIRST_HEALTHY] {
        std::array::from_fn(|endpoint| self.calls[endpoint].load(Ordering::SeqCst))
    }
}

async fn until(description: &str, is_done: impl AsyncFnMut() -> bool) {
    Wait::new(description).timeout(Duration::from_secs(240)).until_async(is_done).await.expect(description);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn outage_of_two_endpoints_uses_no_retries_and_is_one_incident() {
    let flags = "--set alarms.evaluate_every=500ms --set alarms.recover_after=3s";
    let cluster = SharedCluster::with_flags(Fault::KillLeader, flags).await;
    let client = JobClient::builder().addresses(&cluster.addresses).request_timeout(Duration::from_secs(120));
    let client = client.connect().await.expect("the client connects");
    let endpoints = Arc::<Endpoints>::default();
    let (prefix, (target, inbox)) =
        (Arc::clone(&endpoints).serve().await, http_receiver(|_| StatusCode::OK).await);
    let cli = |line: String| {
        let mut command = raftsman();
        command.args(line.split(' ')).env("RAFTSMAN_ADDR", &cluster.addresses);
        command
    };
    let set =
        process::output(&mut cli(format!("alarm set-target ops --type webhook --incidents --url {target}")));
    assert!(set.status.success(), "{set:?}");
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut worker = cli(format!("tasktracker run -g {GROUP} --concurrency 40 --allow-url {prefix}"));
    let _worker = Process::spawn("worker", worker.current_dir(home.path()).env("HOME", home.path()));

    let limits = GateLimits::new().concurrency(4).breaker(Breaker::new(5).probe(PROBE_DELAY, PROBE_DELAY));
    let job = |number: usize| {
        let request = json!({"method": "POST", "url": format!("{prefix}{number}")});
        let job = client.submit_raw("raftsman.http", request.to_string()).content_type("application/json");
        let job = job.node_group(GROUP).task_id(format!("hook-{number}")).retry(Retry::fixed(5, BACKOFF));
        job.gate(GATE).gate_key((number % ENDPOINTS).to_string()).gate_limits(limits.clone())
    };
    for submitted in client.submit_all((0..JOBS).map(job)).await {
        submitted.expect("the job is accepted");
    }
    until("two keys to trip, and their earlier executions to end", async || {
        let tripped = client.get_gate(GROUP, GATE).await.expect("the gate exists").tripped_keys;
        tripped.len() == FIRST_HEALTHY && tripped.iter().all(|key| key.permits == 0)
    })
    .await;
    let (since, calls_before) = (SystemClock.monotonic(), endpoints.calls_while_down());
    cluster.inject_fault().await;

    let counts =
        async || client.count_jobs(GROUP).await.expect("the jobs are counted").total.unwrap_or_default();
    let healthy_jobs = (JOBS / ENDPOINTS * (ENDPOINTS - FIRST_HEALTHY) - 1) as u64;
    let probes =
        || std::iter::zip(endpoints.calls_while_down(), calls_before).map(|(now, before)| now - before);
    let about_gate = || {
        Vec::from_iter(inbox.all().into_iter().map(|post| post.body).filter(|it| it["rule"] == "job_blocked"))
    };
    until("the healthy endpoints to be served during the outage", async || {
        counts().await.succeeded == healthy_jobs
            && probes().all(|probes| probes >= PROBES)
            && !about_gate().is_empty()
    })
    .await;
    let (probes, elapsed) = (Vec::from_iter(probes()), SystemClock.monotonic().duration_since(since));
    // The first probe can have started just before the measurement.
    let probes_max = elapsed.as_millis() / PROBE_DELAY.as_millis() + 2;
    assert!(probes.iter().all(|probes| u128::from(*probes) <= probes_max), "{probes:?} calls in {elapsed:?}");
    let mut metrics = String::new();
    for address in cluster.addresses.split(',') {
        metrics += &get_text(address.parse().expect("an address"), "/metrics").await.1;
    }
    assert!(
        metrics.contains(r#"raftsman_gate_tripped_keys{node_group="calls",gate="webhooks"} 2"#),
        "{metrics}"
    );

    endpoints.is_repaired.store(true, Ordering::SeqCst);
    until("all other jobs to succeed", async || counts().await.succeeded == JOBS as u64 - 1).await;
    let counts = counts().await;
    assert_eq!((counts.dead, counts.failed), (1, 0));
    until("the recovery", async || about_gate().iter().any(|body| body["state"] == "recovered")).await;
    let messages = about_gate();
    let incidents = BTreeSet::from_iter(messages.iter().map(|body| body["incident_id"].to_string()));
    assert!(incidents.len() == 1 && messages[0].to_string().contains("503"), "{messages:#?}");
    println!("{probes:?} probes in {elapsed:?}, and {} messages about the outage", messages.len());
}
