//! Tests the calls for an application's own pages, and the recording client.

use std::time::Duration;

use raftsman::client::{JobRef, Submit};
use raftsman::protocol::{Reason, pb};
use raftsman::{Access, ClientError, JobClient};
use raftsman_test_kit::wait;
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::auth::{cluster_with_auth_and, create_token};
use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, long_sessions, text};
use crate::support::http_client::{json_body, send_json};
use crate::support::sdk::{Double, EndlessJob, SdkTracker, addresses, client};

const HOUR: Duration = Duration::from_secs(3600);

/// Polls as the TaskTracker `w` until it gets a job, and returns the execution.
async fn start_execution(worker: &DynamicClient) -> Value {
    let started =
        async || worker.ok("Poll", as_worker(json!({ "capacity": 1 }))).await["jobs"].get(0).cloned();
    wait::until_async("an execution", started).await["execution"].clone()
}

fn as_worker(mut request: Value) -> Value {
    (request["node_group"], request["identity"], request["start_number"]) =
        ("trade".into(), "w".into(), "1".into());
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_demand_jobs_do_not_count_as_repeating() {
    let cluster = Cluster::of(1).await;
    let client = DynamicClient::new(&cluster, 0, "");
    client.submit(json!({ "task_id": "a", "node_group": "trade", "kind": "k", "on_demand": true })).await;
    let repeat = json!({ "interval": "3600s" });
    client.submit(json!({ "task_id": "b", "node_group": "trade", "kind": "k", "repeat": repeat })).await;
    assert_eq!(client.ok("ListNodeGroups", json!({})).await["node_groups"][0]["counts"]["repeat"], 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_is_counted_paused_and_emptied() {
    let cluster = Cluster::of(1).await;
    let (client, tracker) = (client(&cluster).await, SdkTracker::of(&cluster));
    tracker.wait_for_welcome().await;
    let group = client.group("trade");
    assert_eq!(client.group("unused").counts().await.unwrap(), pb::JobCounts::default());
    assert!(matches!(client.group("").counts().await, Err(ClientError::Wrong(_))));
    assert_eq!(group.workers().await.unwrap()[0].identity, "w1");
    assert_eq!([group.pause("deploy").await.unwrap(), group.pause("again").await.unwrap()], [true, false]);
    client.submit_all((0..600).map(|number| client.submit(Double { number }))).await;
    client.submit(Double { number: 1 }).node_group("other").await.unwrap();
    assert_eq!(group.cancel_waiting("obsolete").await.unwrap(), 600);
    let groups = client.groups().await.unwrap();
    let shown = |it: &pb::NodeGroup| (it.name.clone(), it.paused.is_some(), it.counts.unwrap().ready);
    assert_eq!(
        Vec::from_iter(groups.iter().map(shown)),
        [("other".into(), false, 1), ("trade".into(), true, 0)]
    );
    assert_eq!(group.counts().await.unwrap().cancelled, 600);
    assert!(group.resume().await.unwrap());
    tracker.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_is_put_listed_and_deleted_even_while_it_executes() {
    let cluster = Cluster::with(1, long_sessions).await;
    let client = client(&cluster).await;
    let schedules = client.schedules();
    let report = || client.submit(EndlessJob {}).task_id("report");
    let first = schedules.put(report().cron("0 0 1 1 *", "Europe/Paris")).await.unwrap();
    let second = schedules.put(report().repeat(HOUR, None)).await.unwrap();
    assert_eq!((first.created, second.created, first.job.id()), (true, false, second.job.id()));
    client.submit(EndlessJob {}).task_id("on demand").on_demand().await.unwrap();
    client.submit(EndlessJob {}).task_id("once").run_in(HOUR).await.unwrap();
    let listed = schedules.list().await.unwrap();
    assert_eq!(
        Vec::from_iter(listed.iter().map(|it| (it.task_id.as_str(), it.every))),
        [("report", Some(HOUR))]
    );
    for task in ["on demand", "once"] {
        assert!(matches!(schedules.delete(task).await, Err(ClientError::Wrong(_))), "{task}");
    }
    assert!(matches!(schedules.put(report()).await, Err(ClientError::Wrong(_))));

    client.trigger(&first.job).await.unwrap();
    start_execution(&DynamicClient::new(&cluster, 0, "")).await;
    assert_eq!(
        [schedules.delete("report").await.unwrap(), schedules.delete("report").await.unwrap()],
        [true, false]
    );
    assert_eq!(schedules.list().await.unwrap(), []);
    assert!(client.get(&first.job).await.unwrap().cancel_requested);

    schedules.put(report().task_id("idle").cron("0 0 1 1 *", "UTC")).await.unwrap();
    assert!(schedules.delete("idle").await.unwrap());
    assert_eq!(
        client.get(JobRef::task("trade", "idle")).await.unwrap_err().reason(),
        Some(Reason::JobNotFound)
    );
    assert_eq!(schedules.preview("@daily", "UTC", 3, None).await.unwrap().times.len(), 3);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_run_is_retried_and_dismissed_only_on_request() {
    let cluster = Cluster::with(1, long_sessions).await;
    let (client, worker) = (client(&cluster).await, DynamicClient::new(&cluster, 0, ""));
    let job = client.submit(EndlessJob {}).await.unwrap();
    let end = async |action: &str| {
        let result = json!({ "execution": start_execution(&worker).await, "action": action, "error": "no" });
        worker.ok("Complete", as_worker(json!({ "results": [result] }))).await;
    };
    end("EXECUTE_FAILED").await;
    assert_eq!(client.retry_last_dead(&job).await.unwrap().outcome(), pb::RetryOutcome::NotDead);
    assert_eq!(client.retry_last_failed(&job).await.unwrap().outcome(), pb::RetryOutcome::Accepted);
    assert_eq!(client.retry_last_failed(&job).await.unwrap().outcome(), pb::RetryOutcome::NotDead);
    end("EXECUTE_EXCEPTION").await;
    assert_eq!(client.retry_last_failed(&job).await.unwrap().outcome(), pb::RetryOutcome::Accepted);
    end("EXECUTE_FAILED").await;
    let dismissed = client.dismiss(&job, "known").await.unwrap();
    assert_eq!(
        (dismissed.outcome(), dismissed.run_id),
        (pb::DismissOutcome::Dismissed, format!("{}/2", job.id()))
    );
    assert_eq!(client.retry_last_failed(&job).await.unwrap().outcome(), pb::RetryOutcome::NotDead);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_jobtracker_has_the_progress_and_continues_a_cursor() {
    let (cluster, secret) = cluster_with_auth_and(3, long_sessions).await;
    let admin = DynamicClient::new(&cluster, 0, &secret);
    let viewer = json!({ "name": "page", "role": "VIEWER", "node_groups": ["trade"] });
    let viewer = create_token(&cluster, &secret, viewer).await;
    let (secrets, repeat) = (json!({ "key": "hunter2hunter2" }), json!({ "interval": "3600s" }));
    let job = json!({ "task_id": "t", "node_group": "trade", "kind": "k", "secret_params": secrets, "repeat": repeat });
    let id = admin.submit(job).await;
    let execution = start_execution(&admin).await;
    let (mut cursor, mut lines) = ("start".to_owned(), Vec::new());
    for node in 0..3 {
        let page = DynamicClient::new(&cluster, node, &viewer);
        let message = format!("<b>{node}</b> hunter2hunter2 {}", "é".repeat(200));
        let progress = json!({ "execution": execution, "done": node + 1, "total": 9, "message": message });
        let logs = json!({ "execution": execution, "lines": [{ "number": node + 1, "text": format!("line {node}") }] });
        admin.ok("Report", as_worker(json!({ "progress": [progress], "logs": [logs] }))).await;
        let run_id = format!("{id}/0");
        for (call, request, path) in [
            ("GetJob", json!({ "job_id": id }), "/job/run"),
            ("GetRun", json!({ "run_id": run_id }), "/run"),
            ("ListRuns", json!({ "job_id": id }), "/runs/0"),
            ("ListJobs", json!({ "node_group": "trade", "queue": "EXECUTING" }), "/jobs/0/run"),
            ("ListSchedules", json!({ "node_group": "trade" }), "/schedules/0/job/run"),
        ] {
            let run = wait::until_async(call, async || {
                let run = page.ok(call, request.clone()).await.pointer(path).cloned();
                run.filter(|run| run["progress"]["done"] == node + 1)
            });
            let shown = text(&run.await["progress_message"]);
            assert!(shown.starts_with(&format!("<b>{node}</b> ")) && !shown.contains("hunter2"), "{shown}");
            assert!((255..=256).contains(&shown.len()), "{shown}");
        }
        let new = page.ok("GetLogs", json!({ "job_id": id, "after": cursor })).await;
        let entries = new["entries"].as_array().unwrap().iter();
        lines.extend(entries.filter(|entry| entry["type"] == "BIZ").map(|entry| text(&entry["text"])));
        cursor = text(&new["cursor"]);
    }
    assert_eq!(lines, ["line 0", "line 1", "line 2"]);
    let scoped =
        JobClient::builder().addresses(addresses(&cluster)).access(Access::new().token(viewer.as_str()));
    let page = scoped.connect().await.unwrap().logs_after(&id, &cursor).await.unwrap();
    assert_eq!((page.lines, page.ended), (Vec::new(), false));
    let other = admin.call("GetLogs", json!({ "run_id": format!("{id}/0"), "after": cursor })).await;
    assert_eq!(other.unwrap_err().reason, Reason::PageTokenInvalid);

    let denied = DynamicClient::new(&cluster, 0, &viewer)
        .call("CancelWaiting", json!({ "node_group": "trade" }))
        .await;
    assert_eq!(denied.unwrap_err().required_roles(), ["submitter", "operator", "admin"]);
    let denied = send_json(&cluster, Method::POST, "/v1/groups/trade/pause", Some(&viewer), json!({})).await;
    let details = json_body(denied).await["error"]["details"].take();
    assert_eq!(details[0]["metadata"], json!({ "retryable": "false", "required_roles": "operator,admin" }));
    assert_eq!(details.as_array().unwrap().len(), 1, "{details}");
    cluster.stop().await;
}

#[tokio::test]
async fn recording_client_lists_valid_submits_and_fails_every_other_call() {
    let tagging =
        JobClient::builder().middleware(|job, next| next.submit(pb::Job { owner: "ann".into(), ..job }));
    let (client, recording) = tagging.node_group("trade").record().unwrap();
    let double = |number| client.submit(Double { number });
    let job = double(1).request_id("first").await.unwrap();
    let invalid = double(2).task_id("x".repeat(257)).await.unwrap_err();
    assert!(
        matches!(&invalid, ClientError::Refused(error) if error.violations[0].field == "task_id"),
        "{invalid}"
    );
    client.schedules().put(double(3).task_id("report").repeat(HOUR, None)).await.unwrap();
    client.submit(EndlessJob {}).secret_payload().await.unwrap();
    assert_eq!(Vec::from_iter(recording.payloads::<Double>().unwrap().iter().map(|it| it.number)), [1, 3]);
    let first = recording.jobs().remove(0);
    assert_eq!((first.job_id.as_str(), first.job.owner.as_str()), (job.id(), "ann"));
    assert_eq!(first.request_id.as_deref(), Some("first"));

    let listen = client.listen("trade", async |_| std::io::Result::Ok(()));
    let errors = [
        job.result::<u64>().await.unwrap_err(),
        job.cancel().await.unwrap_err(),
        client.group("trade").counts().await.unwrap_err(),
        client.group("trade").cancel_waiting("").await.unwrap_err(),
        client.schedules().delete("report").await.unwrap_err(),
        client.register_schedules([double(4).task_id("a").repeat(HOUR, None)]).await.unwrap_err(),
        client.tail_logs(pb::LogFilter::default(), "").next().await.unwrap_err(),
        listen.run_until(std::future::pending()).await.unwrap_err(),
    ];
    assert_eq!(errors.map(|error| error.reason()), [Some(Reason::Unsupported); 8]);

    let (client, recording) = JobClient::builder().record().unwrap();
    let in_group = |group: &str| -> Submit { client.submit(Double { number: 1 }).node_group(group) };
    let results = client.submit_all([in_group(""), in_group("trade")]).await;
    assert_eq!((results[0].is_ok(), results[1].is_ok(), recording.jobs().len()), (false, true, 1));
}
