//! The cluster, jobs and JSON accessors that the tests of schedules share.

use serde_json::{Value, json};

use crate::support::auth::cluster_with_auth_and;
use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, long_sessions};

/// A cluster of one node, and a client with an admin token.
pub(crate) async fn start() -> (Cluster, DynamicClient) {
    let (cluster, admin) = cluster_with_auth_and(1, long_sessions).await;
    let api = DynamicClient::new(&cluster, 0, &admin);
    (cluster, api)
}

/// A repeat job whose schedule starts long after the test, with the fields of `more`.
pub(crate) fn job(task: &str, more: Value) -> Value {
    let repeat = json!({ "interval": "3600s", "first_time": "2200-01-01T00:00:00Z" });
    let mut job = json!({ "task_id": task, "node_group": "trade", "kind": "k", "repeat": repeat });
    for (name, value) in more.as_object().expect("the fields are an object") {
        job[name] = value.clone();
    }
    job
}

pub(crate) fn task(task: &str) -> Value {
    json!({ "node_group": "trade", "task_id": task })
}

/// The value at `pointer` in each item of a list.
pub(crate) fn column(list: &Value, pointer: &str) -> Value {
    let items = list.as_array().unwrap_or_else(|| panic!("{list} is not a list"));
    items.iter().map(|item| item.pointer(pointer).cloned().unwrap_or_default()).collect()
}
