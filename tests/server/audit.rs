//! Tests the audit log. Every JobTracker records each change with the original caller's address, regardless
//! of which JobTracker and protocol received the request.

use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::state_machine::schema::level;
use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};

use crate::access_control::{closed, http_builder, token};
use crate::support::cluster::Cluster;

/// From where these tests call; JobTrackers call each other from 127.0.0.1.
const HERE: &str = "127.0.0.2";

fn caller() -> Client {
    let here = HERE.parse::<std::net::IpAddr>().expect("an address");
    http_builder().local_address(here).build().expect("it can be done")
}

/// The answer's status and what it says.
pub(crate) async fn ask(
    cluster: &Cluster,
    node: usize,
    (method, path): (Method, &str),
    token: &str,
    body: Value,
) -> (StatusCode, Value) {
    let url = format!("http://{}{path}", cluster.nodes[node].client_addr());
    let mut request = caller().request(method.clone(), url).bearer_auth(token);
    if method != Method::GET {
        request = request.header("content-type", "application/json").body(body.to_string());
    }
    // Whoever says himself that a JobTracker passes him on is believed as little as anybody.
    let answer = request.header("x-raftsman-relayed", "7").send().await.expect("it answers");
    let (status, text) = (answer.status(), answer.text().await.expect("it can be read"));
    (status, serde_json::from_str(&text).unwrap_or(Value::Null))
}

/// `by address what target outcome: reason`, the newest first.
async fn listed(cluster: &Cluster, node: usize, token: &str, query: &str) -> Vec<String> {
    let path = format!("/v1/audit?{query}");
    let (status, told) = ask(cluster, node, (Method::GET, &path), token, Value::Null).await;
    assert_eq!(status, StatusCode::OK, "{told}");
    let text = |record: &Value, name: &str| record[name].as_str().unwrap_or_default().to_owned();
    let line = |record: &Value| {
        let [by, address, what, target, outcome, reason] =
            ["by", "address", "what", "target", "outcome", "reason"].map(|name| text(record, name));
        format!("{by} {address} {what} {target} {outcome}: {reason}")
    };
    told["records"].as_array().expect("a list").iter().map(line).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_act_is_told_with_its_caller_wherever_it_was_asked_for() {
    let (cluster, admin) = closed(3).await;
    let leader = cluster.leader().await;
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let ann = token(&cluster, &admin, json!({ "name": "ann", "role": "OPERATOR" })).await;
    let post = async |node: usize, path: &str, token: &str, body: Value| {
        let (status, told) = ask(&cluster, node, (Method::POST, path), token, body).await;
        assert_eq!(status, StatusCode::OK, "{path}: {told}");
        told
    };
    let job = json!({ "task_id": "t1", "node_group": "trade", "kind": "k", "trigger_delay": "60s" });
    let job = post(leader, "/v1/jobs", &ann, job).await["job_id"].as_str().expect("it has one").to_owned();
    let why = |reason: &str| json!({ "reason": reason, "by": "night shift" });
    post(leader, "/v1/groups/trade/pause", &ann, why("disk")).await;
    post(follower, "/v1/groups/trade/pause", &ann, why("once more changes nothing")).await;
    post(follower, &format!("/v1/jobs/{job}/cancel"), &ann, json!({ "reason": "late" })).await;
    let name = cluster.nodes[other].name();
    post(follower, "/v1/cluster/transfer-leader", &admin, json!({ "node": name })).await;

    let first = listed(&cluster, other, &ann, "").await;
    let first: Vec<&str> = first.iter().map(String::as_str).take(4).collect();
    assert_eq!(
        first,
        [
            format!("first {HERE} cluster transfer-leader {name} : "),
            format!("ann {HERE} job cancel {job} : late"),
            format!("ann {HERE} group pause trade : disk"),
            format!("first 127.0.0.1 auth create {} ann, operator: ", ann.split('_').nth(1).expect("its id")),
        ]
    );
    for node in [leader, follower] {
        assert_eq!(listed(&cluster, node, &admin, "page_size=4").await, first, "all of them have it");
    }
    for (query, count) in [
        ("by=ann", 2),
        ("by=ann&what=cancel", 1),
        ("what=group%20pause", 1),
        ("node_group=trade", 2),
        ("node_group=stock", 0),
        ("target=t1", 1),
        ("time.to_time=2001-01-01T00:00:00Z", 0),
    ] {
        assert_eq!(listed(&cluster, leader, &ann, query).await.len(), count, "{query}");
    }

    let viewer = token(&cluster, &admin, json!({ "name": "v", "role": "VIEWER" })).await;
    let of_group = json!({ "name": "o", "role": "OPERATOR", "node_groups": ["trade"] });
    let of_group = token(&cluster, &admin, of_group).await;
    for token in [viewer, of_group] {
        let asked = (Method::GET, "/v1/audit?node_group=trade");
        assert_eq!(ask(&cluster, leader, asked, &token, Value::Null).await.0, StatusCode::FORBIDDEN);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_go_through_all_of_it_and_a_limit_bounds_it() {
    let cluster = Cluster::as_released_first(1).await;
    let (status, told) = ask(&cluster, 0, (Method::GET, "/v1/audit"), "", Value::Null).await;
    let reason = &told["error"]["details"][0]["reason"];
    assert_eq!((status.is_success(), reason.as_str()), (false, Some("NODE_BEHIND")), "{told}");
    let mut client = ClusterServiceClient::new(cluster.channel(0).await);
    let limits = |name: &str, value| pb::SetLimitsRequest {
        changes: vec![pb::LimitChange { name: name.into(), value }],
        ..Default::default()
    };
    let early = client.set_limits(limits("audit_max", 5)).await.expect_err("older nodes do not know it");
    assert!(early.message().contains("finish-upgrade"), "{early}");
    let raised = client.finish_upgrade(pb::FinishUpgradeRequest {}).await.expect("it is alone").into_inner();
    assert!(raised.feature_level >= level::AUDIT);
    for n in 0..12 {
        let path = format!("/v1/groups/{}/{}", "trade", if n % 2 == 0 { "pause" } else { "resume" });
        let (status, _) = ask(&cluster, 0, (Method::POST, &path), "", json!({})).await;
        assert_eq!(status, StatusCode::OK);
    }
    let (mut seen, mut after) = (Vec::new(), String::new());
    loop {
        let path = format!("/v1/audit?page_size=5&page_token={after}");
        let (_, page) = ask(&cluster, 0, (Method::GET, &path), "", Value::Null).await;
        let records = page["records"].as_array().expect("a list");
        seen.extend(records.iter().map(|record| record["number"].as_u64().expect("it has one")));
        after = page["next_page_token"].as_str().unwrap_or_default().to_owned();
        if after.is_empty() {
            break;
        }
    }
    let all: Vec<u64> = (0..13).rev().collect();
    assert_eq!(seen, all, "the upgrade, and each act after it");
    client.set_limits(limits("audit_max", 5)).await.expect("all know it");
    let count = || cluster.nodes[0].with_state(|machine| machine.tables().meta().audit.count());
    while count() > 5 {
        let expire = raftsman::state_machine::Command::Expire;
        let lane = raftsman::jobtracker::queue_of(&expire);
        cluster.nodes[0].command(lane, expire, std::time::Duration::from_secs(10)).await.expect("it leads");
    }
    assert!(listed(&cluster, 0, "", "").await[0].contains("audit_max from 1000000 to 5"));
    cluster.stop().await;
}
