//! Tests the Rust SDK's features for applications: declared jobs and schedules, middleware,
//! trace context, health, failure logs and outbox rows. They use the SDK's own cluster fixture.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use raftsman::client::{GateLimits, Job, JobRef, Step, Submit};
use raftsman::domain::{FieldError, When};
use raftsman::protocol::{Reason, json, pb};
use raftsman::tasktracker::TaskTrackerBuilder;
use raftsman::tasktracker::testing::{TestCluster, TestJob, Tester};
use raftsman::{ClientError, JobClient, JobContext, JobResult, Payload, Retry, TaskTracker};
use raftsman_test_kit::wait;
use serde::{Deserialize, Serialize};
use tokio_util::task::AbortOnDropHandle;

use crate::support::child_process::raftsman;

const TRACE: &str = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";

#[derive(Serialize, Deserialize)]
struct Export {
    customer: String,
}

impl Payload for Export {
    const KIND: &'static str = "export";
}

impl Job for Export {
    type Output = String;

    fn defaults(&self, job: Submit) -> Submit {
        job.node_group("trade").retry(Retry::times(3)).priority(7).sticky_key(&self.customer)
    }
}

fn export_of(customer: &str) -> Export {
    Export { customer: customer.into() }
}

async fn export(_context: JobContext, job: Export) -> JobResult<String> {
    anyhow::ensure!(!job.customer.is_empty(), "the customer is missing");
    assert_ne!(job.customer, "mallory");
    Ok(format!("{}.csv", job.customer))
}

async fn start() -> (TestCluster, JobClient) {
    let cluster = TestCluster::start_binary(env!("CARGO_BIN_EXE_raftsman")).expect("the cluster starts");
    let client = JobClient::connect(cluster.address()).await.expect("the cluster is ready");
    (cluster, client)
}

fn run(cluster: &TestCluster, tracker: TaskTrackerBuilder) -> AbortOnDropHandle<()> {
    let running = tracker.addresses(cluster.address()).run_until(std::future::pending());
    AbortOnDropHandle::new(tokio::spawn(async {
        running.await.expect("the TaskTracker runs until it is aborted")
    }))
}

async fn spec(client: &JobClient, job: impl Into<JobRef>) -> pb::Job {
    client.get(job).await.expect("the job exists").spec.expect("a job has a spec")
}

#[tokio::test]
async fn declared_job_has_its_defaults_and_its_result_type() {
    let (cluster, client) = start().await;
    let tracker = TaskTracker::builder("trade").register(export);
    let handle = tracker.handle();
    let running = run(&cluster, tracker);
    let job = client.enqueue(export_of("acme")).with(|job| job.priority(1)).await.unwrap();
    assert_eq!(wait::within("the result", job.result()).await.unwrap(), "acme.csv");
    let spec = spec(&client, &job).await;
    assert_eq!((spec.priority, spec.retry.unwrap().retries_max, &*spec.sticky_key), (Some(1), 3, "acme"));

    assert!(handle.is_healthy().await);
    let identity = handle.state().await.unwrap().identity;
    for (command, healthy) in [("drain", false), ("undrain", true)] {
        let mut operator = tokio::process::Command::from(raftsman());
        operator.args(["--addr", cluster.address(), "tasktracker", command, &identity]);
        let output = wait::within("the command to exit", operator.kill_on_drop(true).output()).await.unwrap();
        assert!(output.status.success(), "{output:?}");
        wait::until_async(&format!("the {command} to take effect"), async || {
            handle.is_healthy().await == healthy
        })
        .await;
    }
    running.abort();
    wait::until_async("the aborted TaskTracker to be unhealthy", async || !handle.is_healthy().await).await;
    assert!(!handle.health().await.live);
}

#[tokio::test]
async fn registering_schedules_again_changes_nothing() {
    let (_cluster, client) = start().await;
    let named = |name: &str, expression: &str| {
        client.enqueue(export_of("acme")).with(|job| job.task_id(name).cron(expression, "UTC"))
    };
    let register = async |schedules: Vec<_>| client.register_schedules(schedules).await;
    let first = register(vec![named("nightly", "0 2 * * *")]).await.unwrap().remove(0);
    let again = register(vec![named("nightly", "0 2 * * *")]).await.unwrap().remove(0);
    assert_eq!((again.id(), again.revision(), again.unchanged()), (first.id(), 1, true));
    assert_eq!(register(vec![named("nightly", "0 3 * * *")]).await.unwrap()[0].revision(), 2);

    for (schedules, expected) in [
        (vec![named("a", "@daily"), named("a", "@hourly")], "a names two schedules"),
        (vec![named("a", "@daily"), named("", "@daily")], "set it to a stable name"),
        (vec![client.enqueue(export_of("acme")).with(|job| job.task_id("a"))], "call `cron` or `repeat`"),
        (vec![named("a", "at night")], "cron.expression"),
    ] {
        let error = register(schedules).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    assert!(client.get(JobRef::task("trade", "a")).await.is_err());

    let handles = register(vec![named("ended", "0 0 2 * * ? 2020"), named("c", "@daily")]).await.unwrap();
    assert_eq!(handles.len(), 1, "the ended schedule is skipped");
    let error = register(vec![named("invalid", "at night"), named("b", "@daily")]).await.unwrap_err();
    assert!(error.to_string().contains("in the schedule invalid"), "{error}");
    spec(&client, JobRef::task("trade", "b")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_schedule_runs_again_only_if_its_work_has_changed() {
    let (cluster, client) = start().await;
    let tracker = TaskTracker::builder("trade").addresses(cluster.address()).register(export);
    let _running = AbortOnDropHandle::new(tokio::spawn(tracker.run_until(std::future::pending())));
    let runs = async |param: &str, customer: &str| {
        let step = |name: &str, customer: &str| Step::of::<Export>(name).json(&export_of(customer)).unwrap();
        let schedule = client
            .submit_raw("", "")
            .node_group("trade")
            .task_id("close")
            .param("p", param)
            .step(step("z", "acme").shards(2).when(When::Success).retry(Retry::times(1)).priority(3))
            .step(Step::sleep("y", Duration::from_millis(1)))
            .step(Step::nested("x", [step("inner", customer)]).after("z").after("y").when(When::Always))
            .repeat(Duration::from_secs(3600), Some(1));
        let handles = client.register_schedules([schedule]).await.unwrap();
        for handle in &handles {
            handle.wait(None).await.unwrap();
        }
        handles.len()
    };
    assert_eq!([runs("1", "a").await, runs("1", "a").await], [1, 0]);
    assert_eq!([runs("2", "a").await, runs("2", "b").await, runs("2", "b").await], [1, 1, 0]);
}

#[tokio::test]
async fn submit_middleware_wraps_single_jobs_and_batches_in_order() {
    let (cluster, _) = start().await;
    let append = |text: &'static str| {
        move |mut job: pb::Job, next: raftsman::client::NextSubmit| async move {
            if job.task_id == "forbidden" {
                return Err(ClientError::from(FieldError::new("task_id", "is forbidden")));
            }
            job.description += text;
            next.submit(job).await
        }
    };
    let builder = JobClient::builder().addresses(cluster.address());
    let client = builder.middleware(append("outer")).middleware(append(", inner")).connect().await.unwrap();
    let job = |name: &str| client.submit_raw("k", "").node_group("trade").task_id(name);
    job("single").await.unwrap();
    let results = client.submit_all([job("first"), job("forbidden"), job("last")]).await;
    assert_eq!(results.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, false, true]);
    for name in ["single", "first", "last"] {
        assert_eq!(spec(&client, JobRef::task("trade", name)).await.description, "outer, inner");
    }
}

#[tokio::test]
async fn execution_middleware_wraps_the_runner_in_order() {
    let append = |text: &'static str| {
        move |context, payload, next: raftsman::tasktracker::NextRun| async move {
            Ok([&next.run(context, payload).await?[..], text.as_bytes()].concat().into())
        }
    };
    let tracker = TaskTracker::builder("trade").middleware(append(" outer")).register(export);
    let outcome =
        Tester::of_tracker(tracker.middleware(append(" inner"))).run(TestJob::of(&export_of("a"))).await;
    assert_eq!(outcome.result, "\"a.csv\" inner outer");
}

#[tokio::test]
async fn job_passes_its_trace_context_on() {
    let (cluster, client) = start().await;
    let inner = client.clone();
    let submit_next = move |_context: JobContext, _job: Export| {
        let client = inner.clone();
        async move { Ok(client.submit_raw("next", "").node_group("other").await?.id().to_owned()) }
    };
    let _running = run(&cluster, TaskTracker::builder("trade").register(submit_next));
    let traced = client.enqueue(export_of("a")).with(|job| job.trace(TRACE, "a=b")).await.unwrap();
    let trace =
        spec(&client, wait::within("the result", traced.result()).await.unwrap()).await.trace.unwrap();
    assert_eq!((&*trace.traceparent, &*trace.tracestate), (TRACE, "a=b"));
    let plain = client.enqueue(export_of("a")).await.unwrap();
    assert_eq!(spec(&client, wait::within("the result", plain.result()).await.unwrap()).await.trace, None);
}

#[tokio::test]
async fn request_id_outlives_its_client_and_its_job() {
    let (cluster, client) = start().await;
    let _running = run(&cluster, TaskTracker::builder("trade").register(export));
    let relay = |client: &JobClient| client.enqueue(export_of("acme")).with(|job| job.request_id("order-17"));
    let first = relay(&client).await.unwrap();
    first.wait(Some(wait::TIMEOUT)).await.unwrap();

    let restarted = JobClient::connect(cluster.address()).await.unwrap();
    let second = relay(&restarted).await.unwrap();
    let in_batch = restarted.submit_all([relay(&restarted).into()]).await.remove(0).unwrap();
    assert_eq!((second.id(), second.replayed(), in_batch.id()), (first.id(), true, first.id()));
}

#[tokio::test]
async fn rejected_submit_needs_a_new_request_id() {
    let (_cluster, client) = start().await;
    let relay = |id: &str| client.enqueue(export_of("acme")).with(|job| job.gate("exports").request_id(id));
    let reason = |error: ClientError| error.reason().unwrap();
    assert_eq!(relay("first").await.map_err(reason).unwrap_err(), Reason::GateNotFound);
    relay("other").with(|job| job.gate_limits(GateLimits::new().concurrency(1))).await.unwrap();
    assert_eq!(relay("first").await.map_err(reason).unwrap_err(), Reason::GateNotFound);
    let changed = relay("first").with(|job| job.priority(1));
    assert_eq!(changed.await.map_err(reason).unwrap_err(), Reason::IdempotencyMismatch);
    assert!(client.get(JobRef::task("trade", "first")).await.is_err());

    let job = relay("second").await.unwrap();
    assert_eq!(relay("second").with(|job| job.trace(TRACE, "")).await.unwrap().id(), job.id());
}

#[tokio::test]
async fn failure_is_written_to_the_application_log() {
    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);
    impl std::io::Write for Log {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
    let _default = tracing::subscriber::set_default(subscriber);
    let tracker =
        TaskTracker::builder("trade").register(export).middleware(|context, payload, next| async move {
            anyhow::ensure!(!payload.ends_with(b"blocked\"}"), "the customer is blocked");
            next.run(context, payload).await.context("seen by middleware")
        });
    let tester = Tester::of_tracker(tracker);
    for (customer, cause) in [
        ("", "the customer is missing"),
        ("blocked", "the customer is blocked"),
        ("mallory", "panicked"),
        (&"x".repeat(70_000), "seen by middleware"),
    ] {
        tester.run(TestJob::of(&export_of(customer))).await;
        let text = String::from_utf8(std::mem::take(&mut *log.0.lock().unwrap())).unwrap();
        assert!(["ERROR", "export", "7.0/1", cause].iter().all(|part| text.contains(part)), "{text}");
    }
}

#[test]
fn fixture_names_the_fix_for_a_missing_binary() {
    let error = TestCluster::start_binary("/nowhere/raftsman").unwrap_err().to_string();
    assert!(error.contains("set RAFTSMAN_BINARY"), "{error}");
}

#[tokio::test]
async fn outbox_json_is_the_job_that_a_submit_sends_and_needs_no_cluster() {
    let (client, recording) = JobClient::builder().node_group("trade").record().unwrap();
    let export = client.enqueue(export_of("acme")).with(|job| {
        let job = job
            .priority(0)
            .secret_param("key", "geheim")
            .gate("exports")
            .gate_limits(GateLimits::new().concurrency(2));
        job.run_in(Duration::from_secs(60))
            .rely_on_previous_cycle(false)
            .trace(TRACE, "a=b")
            .tag("a")
            .label("gpu", "yes")
    });
    let payloads: [&[u8]; 7] = [
        b"",
        b"null",
        b"\"text\"",
        b"{ \"b\": 1.0, \"a\": 2 }",
        b"123456789012345678901234567890",
        b"a\0b",
        b"\xff",
    ];
    let raw = payloads.map(|payload| client.submit_raw("sh", payload));
    let workflow = client.submit_raw("", "").step(Step::of::<Export>("first")).cron("0 0 * * *", "UTC");
    for job in raw.into_iter().chain([export.into(), workflow]).map(|job| job.task_id("t")) {
        let text = job.clone().outbox_json().unwrap();
        job.await.unwrap();
        let mut read = prost_reflect::DynamicMessage::new(
            json::PROTOCOL.get_message_by_name("raftsman.v1.Job").unwrap(),
        );
        json::read(&mut read, serde_json::from_str(&text).unwrap()).unwrap();
        assert_eq!(read.transcode_to::<pb::Job>().unwrap(), recording.jobs().pop().unwrap().job, "{text}");
        assert!(!text.contains('\0'), "{text}");
    }
    let plain = client.enqueue(export_of("acme")).with(|job| job.task_id("t")).outbox_json().unwrap();
    assert!(plain.contains(r#""payload":{"customer":"acme"}"#), "{plain}");
    let invalid = client.enqueue(export_of("acme")).with(|job| job.task_id("a\nb")).outbox_json();
    assert_eq!(invalid.unwrap_err().reason(), Some(Reason::InvalidArgument));
}
