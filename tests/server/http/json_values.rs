//! Tests the JSON that serializers write for unset members and for whole numbers.

use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::raw_http::{JSON, get, post, send};

const PATH: &str = "/v1/groups/g/tasks/t";

fn job(fields: &Value) -> Value {
    let mut job = json!({ "task_id": "t", "node_group": "g", "kind": "k", "on_conflict": "REPLACE" });
    job.as_object_mut().expect("a job is an object").extend(fields.as_object().cloned().unwrap_or_default());
    job
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unset_members_neither_discard_nor_invent_a_payload() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let stored = async || get(address, PATH).await.json()["job"]["spec"].get("payload").cloned();
    let patch = async |body: Value| {
        let response = send(address, &format!("PATCH {PATH}"), JSON, body.to_string().as_bytes()).await;
        assert_eq!(response.status, 200, "{}", response.body);
    };
    for (fields, expected) in [
        (json!({ "payload": "a", "payload_base64": null }), Some(json!("a"))),
        (json!({ "payload": "a", "payload_base64": "" }), Some(json!("a"))),
        (json!({ "payload": "a", "payload_base64": "Yg==" }), Some(json!("b"))),
        (json!({ "payload": null, "payload_base64": "Yg==" }), Some(json!("b"))),
        (json!({ "payload": null, "payload_base64": null }), None),
        (json!({ "payload": null, "payload_base64": "" }), None),
        (json!({ "payload_base64": null }), None),
        (json!({ "payload": "null" }), Some(Value::Null)),
    ] {
        assert_eq!(post(address, "/v1/jobs", &job(&fields)).await.status, 200, "{fields}");
        assert_eq!(stored().await, expected, "POST {fields}");
        patch(json!({ "job": { "payload": "earlier" } })).await;
        patch(json!({ "job": fields })).await;
        assert_eq!(stored().await, expected, "PATCH {fields}");
    }

    post(address, "/v1/jobs", &job(&json!({ "payload": null }))).await;
    patch(get(address, PATH).await.json()).await;
    assert_eq!(stored().await, Some(Value::Null), "a JSON null survives a submit and a read-modify-write");
    patch(json!({ "job": { "payload": null } })).await;
    assert_eq!(stored().await, None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whole_number_with_a_decimal_point_is_an_integer() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    for (priority, status) in [(json!(5.0), 200), (json!("5e0"), 200), (json!(5.5), 400), (json!(1e10), 400)]
    {
        let response = post(address, "/v1/jobs", &job(&json!({ "priority": priority }))).await;
        assert_eq!(response.status, status, "{}", response.body);
        assert_eq!(get(address, PATH).await.json()["job"]["spec"]["priority"], 5);
    }
    cluster.stop().await;
}
