//! Tests the calls that manage gates, and how waiting jobs and metrics show a gate.

use raftsman::protocol::Reason;
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, long_sessions};
use crate::support::raw_http::get_text;

/// A request about the gate `orders`.
fn orders(mut fields: Value) -> Value {
    (fields["node_group"], fields["name"]) = ("trade".into(), "orders".into());
    fields
}

fn tasktracker(mut fields: Value) -> Value {
    (fields["node_group"], fields["identity"], fields["start_number"]) =
        ("trade".into(), "w1".into(), "7".into());
    fields
}

async fn reason(api: &DynamicClient, call: &str, request: Value) -> Option<Reason> {
    api.call(call, request).await.err().map(|error| error.reason)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_sets_overrides_and_deletes_a_gate() {
    let cluster = Cluster::of(3).await;
    let api = DynamicClient::new(&cluster, (cluster.leader().await + 1) % 3, "");
    let limits = json!({ "concurrency": 4, "total_rate": "5/s" });
    let create =
        orders(json!({ "limits": limits, "expected_revision": 0, "idempotency": { "request_id": "r" } }));
    for replayed in [false, true] {
        let response = api.ok("SetGate", create.clone()).await;
        assert_eq!(json!([response["changed"], response["committed"]["replayed"]]), json!([true, replayed]));
    }
    assert_eq!(api.ok("SetGate", orders(json!({ "limits": limits }))).await["changed"], false);
    assert!(reason(&api, "SetGate", orders(json!({ "expected_revision": 0 }))).await.is_some());
    api.ok("SetGateKey", orders(json!({ "key": "acme", "limits": { "concurrency": 9 } }))).await;

    let shown = api.ok("GetGate", orders(json!({ "key": "unused" }))).await;
    assert_eq!(shown["gate"]["limits"]["total_rate"], "5/s");
    assert_eq!(
        json!([shown["key"]["concurrency"], shown["overridden_keys"][0]["concurrency"]]),
        json!([4, 9])
    );
    assert_eq!(api.ok("ListGates", json!({})).await["gates"], json!([shown["gate"]]));
    assert!(api.ok("ListGates", json!({ "node_group": "other" })).await["gates"][0].is_null());

    for (call, request) in [
        ("SetGate", json!({ "limits": { "rate": "fast" } })),
        ("SetGate", json!({ "limits": { "halt_on_failure": true } })),
        ("SetGateKey", json!({ "key": "k", "limits": { "weight": 0 } })),
        ("ReleaseGateKey", json!({ "key": "a\nb" })),
        ("GetGate", json!({ "keys_max": 1001 })),
    ] {
        assert_eq!(
            reason(&api, call, orders(request.clone())).await,
            Some(Reason::InvalidArgument),
            "{request}"
        );
    }
    api.ok("DeleteGate", orders(json!({}))).await;
    for call in ["GetGate", "SetGateKey", "ReleaseGateKey", "DeleteGate"] {
        assert_eq!(reason(&api, call, orders(json!({}))).await, Some(Reason::GateNotFound), "{call}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn halted_key_shows_in_reasons_explanations_and_metrics_until_it_is_released() {
    let cluster = Cluster::with(1, long_sessions).await;
    let api = DynamicClient::new(&cluster, 0, "");
    let metrics = async || get_text(cluster.nodes[0].client_addr(), "/metrics").await.1;
    api.ok("SetGate", orders(json!({ "limits": { "ordered": true, "halt_on_failure": true } }))).await;
    let job = |task: &str| json!({ "task_id": task, "node_group": "trade", "kind": "k", "gate": { "name": "orders", "key": "acme" } });
    let (first, second) = (format!("{}/0", api.submit(job("a")).await), api.submit(job("b")).await);
    let waiting = async || api.ok("GetJob", json!({ "job_id": second })).await["job"]["waiting"].take();
    assert_eq!(waiting().await["reason"], "NO_TASKTRACKER");

    let execution = api.ok("Poll", tasktracker(json!({}))).await["jobs"][0]["execution"].take();
    let ahead = json!({ "name": "orders", "key": "acme", "code": "gate_order", "run_ids": [first] });
    let behind = waiting().await;
    assert_eq!(json!([behind["reason"], behind["gate"]]), json!(["SLOTS_BUSY", ahead]));
    let listed = api.ok("ListJobs", json!({ "job_ids": [second] })).await;
    assert_eq!(listed["jobs"][0]["waiting"]["gate"], ahead);

    let results = json!([{ "execution": execution, "action": "EXECUTE_FAILED" }]);
    api.ok("Complete", tasktracker(json!({ "results": results }))).await;
    let cause = api.ok("Explain", json!({ "job_id": second })).await["causes"][0].take();
    assert_eq!(json!([cause["code"], cause["related_run_id"]]), json!(["gate_halted", first]));
    assert!(
        cause["remedy"].to_string().contains("raftsman gate release orders -g trade --key acme"),
        "{cause}"
    );
    let scraped = metrics().await;
    assert!(
        scraped.contains(r#"raftsman_gate_halted_keys{node_group="trade",gate="orders"} 1"#),
        "{scraped}"
    );
    assert!(!scraped.contains("acme"), "{scraped}");

    api.ok("Cancel", json!({ "job_id": second })).await;
    assert_eq!(reason(&api, "DeleteGate", orders(json!({}))).await, Some(Reason::GateConflict));
    for changed in [true, false] {
        assert_eq!(api.ok("ReleaseGateKey", orders(json!({ "key": "acme" }))).await["changed"], changed);
    }
    api.ok("DeleteGate", orders(json!({}))).await;
    assert!(!metrics().await.contains("gate=\"orders\""));
    cluster.stop().await;
}
