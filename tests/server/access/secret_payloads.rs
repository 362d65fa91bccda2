//! Plants a marker in secret payloads, takes their jobs through their lives, and then makes every call that reads.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::StatusCode;
use prost_reflect::MethodDescriptor;
use raftsman::jobtracker::NodeOptions;
use raftsman_test_kit::wait;
use serde_json::{Value, json};

use crate::support::auth::{cluster_with_auth, cluster_with_auth_and};
use crate::support::dynamic_client::{DynamicClient, all_calls, long_sessions, text};
use crate::support::receivers::http_receiver;

const MARKER: &str = "hunter2x9f1c";
/// The calls without an idempotency key that are no reads. A snapshot is a data file, so it has the payloads.
const NO_READS: &str = "Init FinishUpgrade TransferLeader SetLogLevel OpenClient PutSchedule DeleteSchedule DeclareSchedules SaveSnapshot Listen";
/// The reads that fail in this cluster, because it has none of their subjects.
const WITHOUT_SUBJECT: &str = "GetGate GetCalendar GetCalendarMonth CheckSingleSignOn";

/// A TaskTracker that polls.
struct Worker {
    api: DynamicClient,
    polls: u64,
}

impl Worker {
    async fn call(&self, name: &str, mut request: Value) -> Value {
        (request["node_group"], request["identity"]) = ("trade".into(), "w1".into());
        if name != "Emit" {
            request["start_number"] = "7".into();
        }
        self.api.ok(name, request).await
    }

    /// Takes the next job, which must have the marker in its payload.
    async fn take(&mut self) -> Value {
        let job = wait::until_async("a job", async || {
            self.polls += 1;
            let poll = json!({
                "capacity": 1, "poll_number": self.polls, "kinds": ["k", "sh", "reset"], "secret_kinds": ["reset"],
            });
            self.call("Poll", poll).await["jobs"].as_array_mut().and_then(Vec::pop)
        })
        .await;
        assert!(job["payload"].to_string().contains(MARKER) && job["secret_payload"] == true, "{job}");
        job
    }

    async fn complete(&self, job: &Value, action: &str) {
        let error = if action == "EXECUTE_SUCCESS" {
            String::new()
        } else {
            format!("503 for https://chat.example/{MARKER}")
        };
        let result = json!({ "execution": job["execution"], "action": action, "error": error });
        self.call("Complete", json!({ "results": [result] })).await;
    }

    async fn run(&mut self, action: &str) -> Value {
        let job = self.take().await;
        self.complete(&job, action).await;
        job
    }
}

/// Returns a job with a secret payload, and with these further fields.
fn job(task: &str, fields: &Value) -> Value {
    let mut job = json!({
        "task_id": task, "node_group": "trade", "kind": "k", "payload": MARKER, "secret_payload": true,
    });
    for (name, value) in fields.as_object().expect("the fields are an object") {
        job[name] = value.clone();
    }
    job
}

fn update(id: &str, job: &Value) -> Value {
    let names = job.as_object().expect("the job is an object").keys().map(String::as_str);
    json!({ "job_id": id, "job": job, "update_mask": Vec::from_iter(names).join(",") })
}

fn yearly() -> Value {
    json!({ "expression": "0 0 1 1 *" })
}

/// Creates every kind of copy of a secret payload.
async fn plant(api: &DynamicClient) {
    let mut worker = Worker { api: api.clone(), polls: 0 };
    let retry = json!({ "retries_max": 1, "fixed": "1ms" });
    let fields = json!({ "kind": "sh", "retry": retry, "need_feedback": true, "submit_node_group": "shop" });
    let dead = api.submit(job("dead", &fields)).await;
    worker.run("EXECUTE_EXCEPTION").await;
    worker.run("EXECUTE_EXCEPTION").await;
    api.ok("Retry", json!({ "job_id": dead })).await;
    worker.run("EXECUTE_FAILED").await;

    // The payload is stored before it becomes secret, and the flag is lifted while a trigger and revisions still hold it.
    let lifted = api.submit(job("lifted", &json!({ "on_demand": true, "secret_payload": false }))).await;
    api.ok("Update", update(&lifted, &json!({ "secret_payload": true }))).await;
    api.ok("Update", update(&lifted, &json!({ "payload": format!("{MARKER} 2") }))).await;
    api.ok("RollbackJob", json!({ "job_id": lifted, "revision": 1 })).await;
    api.ok("Trigger", json!({ "job_id": lifted, "overrides": { "payload": format!("{MARKER} 3") } })).await;
    worker.run("EXECUTE_FAILED").await;
    api.ok("Update", update(&lifted, &json!({ "payload": "readable", "secret_payload": false }))).await;

    let steps = json!([
        { "name": "list", "kind": "k", "payload": format!("{MARKER} 4") },
        { "name": "each", "kind": "k", "items_from": "list" },
        { "name": "group", "after": ["each"], "steps": [{ "name": "shard", "kind": "k", "shards": 1 }] },
        { "name": "pay", "kind": "k", "after": ["group"], "approval": true },
    ]);
    let flow = api.submit(job("flow", &json!({ "steps": steps }))).await;
    let list = worker.take().await;
    worker.call("Emit", json!({ "execution": list["execution"], "items": [{ "payload": MARKER }] })).await;
    worker.complete(&list, "EXECUTE_SUCCESS").await;
    worker.run("EXECUTE_SUCCESS").await;
    worker.run("EXECUTE_SUCCESS").await;
    let edited = json!([{ "name": "list", "kind": "k", "payload": format!("{MARKER} 5") }]);
    api.ok("Update", update(&flow, &json!({ "steps": edited }))).await;

    let cron = api.submit(job("cron", &json!({ "cron": yearly() }))).await;
    let replacement = json!({ "cron": yearly(), "payload": format!("{MARKER} 6"), "on_conflict": "REPLACE" });
    api.submit(job("cron", &replacement)).await;
    let times =
        json!({ "job_id": cron, "from_time": "2020-01-01T00:00:00Z", "to_time": "2020-06-01T00:00:00Z" });
    api.ok("Backfill", times).await;
    worker.run("EXECUTE_FAILED").await;

    // The submitter does not know that the kind is secret, and the job returns its secret param.
    let fields = json!({ "kind": "reset", "secret_payload": false, "secret_params": { "key": MARKER } });
    let named = api.submit(job("named", &fields)).await;
    let result = json!({
        "execution": worker.take().await["execution"], "action": "EXECUTE_SUCCESS", "result": format!("sent with {MARKER}"),
    });
    worker.call("Complete", json!({ "results": [result] })).await;
    let run = api.ok("GetJob", json!({ "job_id": named })).await["job"]["run"].take();
    assert_eq!(run["result"], "sent with ************\n[... secret masked ...]");

    // No worker takes this job, so the cluster advises how to start one for its host.
    let request = json!({ "url": format!("https://{MARKER}.example/") });
    api.submit(job("call", &json!({ "kind": "raftsman.http", "payload": request }))).await;
}

/// A call counts as a read unless it is known to write, so a new one is covered.
fn is_read(call: &MethodDescriptor) -> bool {
    let has = |field| call.input().get_field_by_name(field).is_some();
    call.parent_service().name() != "TaskTrackerService"
        && !NO_READS.split(' ').any(|name| name == call.name())
        && (has("dry_run") || !has("idempotency"))
}

/// Returns requests about a job, in which each field that the call has gets a fitting value.
fn requests(call: &MethodDescriptor, stored: &Value) -> Vec<Value> {
    let (id, spec) = (text(&stored["job_id"]), &stored["spec"]);
    let run = format!("{id}/0");
    // Without a payload, a request that is invalid as such is checked against the stored one.
    let mut as_request = spec.clone();
    as_request["kind"] = "raftsman.http".into();
    let variants = match call.name() {
        "ApplyJobs" => [spec, &as_request].map(|job| json!({ "jobs": [{ "job": job }] })).to_vec(),
        "Update" => [json!({ "payload": "new" }), json!({ "kind": "raftsman.http" })]
            .map(|job| update(&id, &job))
            .to_vec(),
        "SubmitJob" => {
            let fields = json!({ "payload": "new", "secret_payload": false, "on_conflict": "REPLACE" });
            vec![json!({ "job": job(&text(&spec["task_id"]), &fields) })]
        }
        "ListRevisions" | "RollbackJob" => {
            let newest = stored["revision"].to_string().trim_matches('"').parse().expect("a number");
            (0..=newest).map(|revision: u32| json!({ "revision": revision })).collect()
        }
        "ListJobs" => vec![json!({}), json!({ "queue": "FINISHED" }), json!({ "open_failures": true })],
        "ActOnJobs" => vec![json!({ "act": "RETRY", "ids": [id] })],
        "Backfill" => vec![json!({ "from_time": "2021-01-01T00:00:00Z", "to_time": "2021-06-01T00:00:00Z" })],
        "Hear" => vec![json!({ "node_group": "shop", "identity": "c1", "start_number": "7" })],
        "ListFeedback" => vec![json!({ "node_group": "shop" })],
        "WaitMany" => vec![json!({ "ids": [id, run] })],
        "SelectJobs" => vec![json!({ "filter": { "node_group": "trade" } })],
        "PreviewCron" => vec![json!({ "cron": yearly() })],
        "ListChildren" => vec![json!({ "step": spec["steps"][0]["name"].as_str().unwrap_or("none") })],
        "SetCalendar" => vec![json!({ "name": "work" })],
        "SetLimits" => vec![json!({ "changes": [{ "name": "dead_runs_max", "value": "1" }] })],
        "GetUsableSlots" => vec![json!({ "node_group": "trade" })],
        _ => vec![json!({})],
    };
    let has = |field: &str| call.input().get_field_by_name(field).is_some();
    let target = if has("job_id") { ("job_id", json!(id)) } else { ("run_id", json!(run)) };
    let values = [target, ("dry_run", json!(true)), ("job_set", json!("files")), ("timeout", json!("1ms"))];
    let fill = |mut request: Value| {
        values.iter().filter(|(name, _)| has(name)).for_each(|(name, value)| request[name] = value.clone());
        request
    };
    variants.into_iter().map(fill).collect()
}

/// Returns all that a call delivers, and whether it has succeeded.
async fn output(api: &DynamicClient, call: &MethodDescriptor, request: Value) -> (String, bool) {
    let read = async {
        let (mut responses, mut all) = (api.open(call.name(), request).await?, String::new());
        while let Some(response) = responses.next().await? {
            all += &response.to_string();
            // The other streams never end.
            if call.name() != "ExportLog" {
                break;
            }
        }
        Ok::<_, raftsman::protocol::RpcError>(all)
    };
    read.await.map_or_else(|error| (format!("{error:?}"), false), |all| (all, true))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_read_returns_a_secret_payload() {
    let options = |options: &mut NodeOptions| {
        long_sessions(options);
        options.alarms.evaluate_every = Duration::from_millis(100);
        options.alarms.thresholds.no_tasktracker_after = Duration::ZERO;
    };
    let (cluster, admin) = cluster_with_auth_and(1, options).await;
    let api = DynamicClient::new(&cluster, 0, &admin);
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    api.ok("SetTarget", json!({ "target": "chat", "format": "WEBHOOK", "url": url })).await;
    plant(&api).await;
    inbox.wait_for("a notification about a failure", |post| post.body["rule"] == "run_failures").await;

    let mut jobs = Vec::new();
    for listed in api.ok("ListJobs", json!({})).await["jobs"].as_array().expect("there are jobs") {
        jobs.push(api.ok("GetJob", json!({ "job_id": listed["job_id"] })).await["job"].take());
    }
    assert_eq!(jobs.len(), 13, "six jobs, a backfill and six children");
    let (mut readable, mut never_succeeded) = (BTreeSet::new(), Vec::new());
    for call in all_calls().iter().filter(|call| is_read(call)) {
        let mut all: Vec<Value> = jobs.iter().flat_map(|job| requests(call, job)).collect();
        all.sort_by_key(Value::to_string);
        all.dedup();
        let mut error = None;
        let mut has_succeeded = WITHOUT_SUBJECT.split(' ').any(|name| name == call.name());
        for request in all {
            let (output, is_ok) = output(&api, call, request.clone()).await;
            assert!(!output.contains(MARKER), "{} {request}: {output}", call.name());
            readable.extend(output.contains("readable").then(|| call.name().to_owned()));
            has_succeeded |= is_ok;
            error = Some(output);
        }
        never_succeeded
            .extend(error.filter(|_| !has_succeeded).map(|error| format!("{}: {error}", call.name())));
    }
    assert!(never_succeeded.is_empty(), "give these reads a valid request: {never_succeeded:#?}");
    assert!(
        ["GetJob", "ListJobs", "ListRevisions"].iter().all(|name| readable.contains(*name)),
        "{readable:?}"
    );
    assert!(!format!("{:?}", inbox.all()).contains(MARKER));
    for (text, queue, found) in
        [(MARKER, "UNSPECIFIED", 0), (MARKER, "FINISHED", 0), ("readable", "UNSPECIFIED", 1)]
    {
        let listed = api.ok("ListJobs", json!({ "input_contains": text, "queue": queue })).await;
        assert_eq!(listed["jobs"].as_array().map_or(0, Vec::len), found, "{listed}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_that_is_read_and_sent_back_keeps_its_payloads_or_is_rejected() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let api = DynamicClient::new(&cluster, 0, &admin);
    let steps = json!([{ "name": "a", "kind": "k", "payload": format!("{MARKER} a") }, { "name": "b", "kind": "k", "after": ["a"] }]);
    let written = job("flow", &json!({ "on_demand": true, "steps": steps }));
    let id = api.submit(written.clone()).await;
    let read = api.ok("GetJob", json!({ "job_id": id })).await["job"]["spec"].take();
    let edited = |edit: &dyn Fn(&mut Value)| {
        let mut job = read.clone();
        edit(&mut job);
        job
    };
    let apply = async |api: &DynamicClient, job: &Value, dry_run: bool| {
        let request = json!({ "job_set": "files", "jobs": [{ "job": job }], "dry_run": dry_run });
        api.ok("ApplyJobs", request).await["results"][0].take()
    };
    let remove = |job: &mut Value, names: &[&str]| {
        job.as_object_mut().unwrap().retain(|name, _| !names.contains(&&**name))
    };
    for (job, problem) in [
        (edited(&|job| job["secret_payload"] = false.into()), "cannot be turned off"),
        (
            edited(&|job| (job["secret_payload"], job["payload"]) = (false.into(), "new".into())),
            "cannot be turned off",
        ),
        (edited(&|job| job["steps"][1]["name"] = "c".into()), "the stored job lacks"),
        // An older client knows neither field.
        (edited(&|job| remove(job, &["secret_payload", "payload_withheld"])), "would erase"),
    ] {
        let mut request = update(&id, &job);
        request["update_mask"] = format!("{},payload", text(&request["update_mask"])).into();
        let error = api.call("Update", request).await.expect_err(problem);
        assert!(format!("{error:?}").contains(problem), "{error:?}");
        let result = apply(&api, &job, false).await;
        assert!(result["outcome"] == "REFUSED" && result.to_string().contains(problem), "{result}");
    }
    let copy = edited(&|job| job["task_id"] = "copy".into());
    assert_eq!(apply(&api, &copy, false).await["outcome"], "REFUSED");
    let error = api.call("SubmitJob", json!({ "job": copy })).await.expect_err("a copy has no payload");
    assert!(format!("{error:?}").contains("payload_withheld"), "{error:?}");

    let viewer = api.with_new_token(json!({ "name": "viewer", "role": "VIEWER" })).await;
    let mut guess = written.clone();
    (guess["payload"], guess["steps"][0]["payload"]) = ("guess".into(), "guess".into());
    assert_eq!(apply(&viewer, &guess, true).await, apply(&viewer, &written, true).await);
    assert_eq!(apply(&api, &guess, true).await["changes"].as_array().map(Vec::len), Some(2));

    api.ok("Update", update(&id, &edited(&|job| (job["priority"], job["payload"]) = (5.into(), "".into()))))
        .await;
    assert_eq!(apply(&api, &read, false).await["outcome"], "UPDATED");
    api.ok("Trigger", json!({ "job_id": id })).await;
    let mut worker = Worker { api, polls: 0 };
    assert_eq!(worker.run("EXECUTE_SUCCESS").await["payload"], format!("{MARKER} a"));
    assert_eq!(worker.run("EXECUTE_SUCCESS").await["payload"], MARKER);
    cluster.stop().await;
}
