//! A test fixture: a cluster with jobs in known states, and a snapshot of every object that an operation
//! could damage.

use std::collections::{BTreeMap, BTreeSet};

use raftsman::protocol::pb;
use raftsman::protocol::pb::session_request::Message as ClientMessage;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use reqwest::{Client, Method};
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::http_client::http;
use crate::support::raw_grpc::{RawTracker, message};

/// Objects by name. `task` is a job and `task/0` is its first run. Other names start with the object's type,
/// such as `token ci`.
pub(super) type Snapshot = BTreeMap<String, Value>;

/// A cluster with jobs in known states, together with a TaskTracker and an HTTP client.
pub(super) struct Fixture {
    pub(super) cluster: Cluster,
    pub(super) tracker: RawTracker,
    http: Client,
}

/// A one-shot job that asks for feedback.
pub(super) fn one_shot(task: &str) -> Value {
    json!({ "task_id": task, "node_group": "trade", "kind": "k", "need_feedback": true, "submit_node_group": "shop" })
}

/// A repeat job whose schedule starts long after the test.
pub(super) fn periodic(task: &str) -> Value {
    let repeat = json!({ "interval": "3600s", "first_time": "2200-01-01T00:00:00Z" });
    json!({ "task_id": task, "node_group": "trade", "kind": "k", "repeat": repeat, "on_conflict": "REPLACE" })
}

/// The names of the objects that were added, changed or removed.
pub(super) fn changed(before: &Snapshot, after: &Snapshot) -> BTreeSet<String> {
    before.keys().chain(after.keys()).filter(|name| before.get(*name) != after.get(*name)).cloned().collect()
}

impl Fixture {
    pub(super) async fn on(cluster: Cluster) -> Fixture {
        let tracker = RawTracker::attach(cluster.channel(0).await, "trade", 64).await;
        Fixture { cluster, tracker, http: http() }
    }

    /// Disconnects, so that the nodes can release their directories.
    pub(super) fn into_cluster(self) -> Cluster {
        self.cluster
    }

    /// Calls a route such as `POST /v1/jobs`, with an idempotency key unless that is empty.
    pub(super) async fn keyed(&self, route: &str, body: &Value, key: &str) -> Value {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let url = format!("http://{}{path}", self.cluster.nodes[0].client_addr());
        let mut request = self.http.request(method.parse::<Method>().expect("a method"), url);
        if !body.is_null() {
            request = request.header("content-type", "application/json").body(body.to_string());
        }
        if !key.is_empty() {
            request = request.header("idempotency-key", key);
        }
        let text =
            request.send().await.expect("the node responds").text().await.expect("the response has a body");
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{route}: {error}: {text}"))
    }

    pub(super) async fn call(&self, route: &str, body: Value) -> Value {
        let response = self.keyed(route, &body, "").await;
        assert!(response["error"].is_null(), "{route}: {response}");
        response
    }

    pub(super) async fn list(&self, path: &str, field: &str) -> Vec<Value> {
        let page = self.call(&format!("GET {path}"), Value::Null).await;
        page[field].as_array().cloned().unwrap_or_default()
    }

    /// Returns the job id.
    pub(super) async fn submit(&self, job: Value) -> String {
        self.call("POST /v1/jobs", job).await["job_id"].as_str().expect("a job id").to_owned()
    }

    /// Ends the next dispatched run and returns its push.
    pub(super) async fn finish_next(&mut self, action: pb::Action) -> pb::JobPush {
        let [push]: [pb::JobPush; 1] = self.tracker.next_push().await.try_into().expect("one run at a time");
        let result =
            pb::ExecutionResult { execution: push.execution, action: action.into(), ..Default::default() };
        let completed = pb::Completed { results: vec![result], free_slots: 64 };
        self.tracker
            .requests
            .send(message(ClientMessage::Completed(completed)))
            .await
            .expect("the stream is open");
        while !matches!(self.tracker.next().await, ServerMessage::CompletedAck(_)) {}
        push
    }

    pub(super) async fn dead_job(&mut self, task: &str) -> String {
        let id = self.submit(one_shot(task)).await;
        self.finish_next(pb::Action::ExecuteException).await;
        id
    }

    /// A live periodic job whose runs 0 and 1 are dead.
    pub(super) async fn schedule_with_dead_runs(&mut self, task: &str) -> String {
        let id = self.submit(periodic(task)).await;
        for _ in 0..2 {
            self.call(&format!("POST /v1/jobs/{id}/trigger"), json!({})).await;
            self.finish_next(pb::Action::ExecuteException).await;
        }
        id
    }

    pub(super) async fn executing_job(&mut self, task: &str) -> String {
        let id = self.submit(one_shot(task)).await;
        self.tracker.next_push().await;
        id
    }

    /// Stops dispatch, so that nothing changes by itself.
    pub(super) async fn freeze(&self) {
        self.call("POST /v1/groups/trade/pause", json!({})).await;
    }

    pub(super) async fn snapshot(&self) -> Snapshot {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let mut objects = Snapshot::new();
        for job in self.list("/v1/jobs?page_size=1000", "jobs").await {
            // A periodic job has the state of its active run, so only its definition and schedule are
            // compared.
            let definition = json!([job["spec"], job["suspend_time"], job["next_time"]]);
            objects.insert(text(&job["spec"]["task_id"]), definition);
        }
        for queue in ["WAITING", "READY", "EXECUTING", "FINISHED"] {
            for job in self.list(&format!("/v1/jobs?page_size=1000&queue={queue}"), "jobs").await {
                if let Some((_, number)) = text(&job["run"]["run_id"]).split_once('/') {
                    objects.insert(format!("{}/{number}", text(&job["spec"]["task_id"])), job["run"].clone());
                }
            }
        }
        for item in self.list("/v1/feedback/shop?page_size=1000", "feedback").await {
            objects.insert(format!("feedback {}", text(&item["feedback"]["task_id"])), item);
        }
        for token in self.list("/v1/access/tokens", "tokens").await {
            objects.insert(format!("token {}", text(&token["name"])), token);
        }
        for group in self.list("/v1/groups", "node_groups").await {
            objects.insert(format!("group {}", text(&group["name"])), Value::Null);
        }
        objects
    }
}
