//! Tests authentication and authorization: every RPC with every role, and the responses to unauthenticated
//! callers.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use raftsman::Access;
use raftsman::client::{ClientError, JobClient};
use raftsman::domain::Kind;
use raftsman::jobtracker::NodeOptions;
use raftsman::protocol::Reason;
use raftsman::protocol::json::PROTOCOL;
use raftsman::protocol::pb;
use raftsman::protocol::pb::session_request::Message as Said;
use raftsman::protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use reqwest::{Client, ClientBuilder, Method, Response, StatusCode};
use serde_json::{Value, json};

use crate::jobs::{hello, message};
use crate::sdk::{Double, SdkTracker};
use crate::support::cluster::Cluster;

/// The limit for a whole request, including the response body. hyper may never complete a request that is being
/// queued while its connection closes, and this turns such a hang into a failure.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Speaks to the ports as any program would.
pub(crate) fn http() -> Client {
    http_builder().build().expect("the client settings are valid")
}

/// Returns the settings that all HTTP clients of these tests start from.
pub(crate) fn http_builder() -> ClientBuilder {
    let _there_already = rustls::crypto::ring::default_provider().install_default();
    Client::builder().timeout(REQUEST_TIMEOUT)
}

/// A cluster that asks who calls, and its first token.
pub(crate) async fn closed(count: usize) -> (Cluster, String) {
    closed_as(count, None).await
}

async fn closed_as(count: usize, name: Option<&str>) -> (Cluster, String) {
    closed_with(count, |options| options.name = name.map_or(options.name.clone(), str::to_owned)).await
}

pub(crate) async fn closed_with(count: usize, set: impl Fn(&mut NodeOptions)) -> (Cluster, String) {
    closed_at_level(count, 0, set).await
}

/// Level 0 is the newest.
pub(crate) async fn closed_at_level(
    count: usize,
    feature_level: u32,
    set: impl Fn(&mut NodeOptions),
) -> (Cluster, String) {
    let tune = |_, mut options: NodeOptions| {
        options.tokens = true;
        set(&mut options);
        options
    };
    let cluster = Cluster::unmade_with(count, tune).await;
    // Only its founder makes it, and nobody knows before who that is.
    for node in 0..count {
        let mut client = pb::cluster_service_client::ClusterServiceClient::new(cluster.channel(node).await);
        if let Ok(made) = client.init(pb::InitRequest { feature_level, ..cluster.all() }).await {
            return (cluster, made.into_inner().token);
        }
    }
    panic!("nobody made it");
}

fn url(cluster: &Cluster, path: &str) -> String {
    format!("http://{}{path}", cluster.nodes[0].client_addr())
}

async fn ask(cluster: &Cluster, method: Method, path: &str, token: Option<&str>, body: Value) -> Response {
    let mut request = http().request(method.clone(), url(cluster, path));
    if method != Method::GET {
        request = request.header("content-type", "application/json").body(body.to_string());
    }
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    request.send().await.expect("it answers")
}

async fn told(answer: Response) -> Value {
    serde_json::from_str(&answer.text().await.expect("it can be done")).expect("it is JSON")
}

pub(crate) async fn token(cluster: &Cluster, admin: &str, asked: Value) -> String {
    let made = ask(cluster, Method::POST, "/v1/access/tokens", Some(admin), asked).await;
    assert_eq!(made.status(), StatusCode::OK);
    told(made).await["secret"].as_str().expect("it is told").to_owned()
}

/// Whether a gRPC call gets to its service: an empty message, by HTTP/1, whose refusals are in the head.
async fn passes(cluster: &Cluster, path: &str, token: Option<&str>) -> Result<(), String> {
    let request = http().post(url(cluster, path)).header("content-type", "application/grpc");
    let request = request.header("te", "trailers").body(vec![0; 5]);
    let request = if let Some(token) = token { request.bearer_auth(token) } else { request };
    let answer = request.send().await.expect("it answers");
    match answer.headers().get("grpc-status").map(|status| status.to_str().expect("it can be done")) {
        Some(refused @ ("7" | "16")) => Err(refused.to_owned()),
        _ => Ok(()),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_is_open_to_the_roles_that_need_it_and_to_no_others() {
    let (cluster, admin) = closed(1).await;
    let mut roles = BTreeMap::new();
    for role in ["OPERATOR", "SUBMITTER", "TASKTRACKER", "VIEWER"] {
        roles.insert(role, token(&cluster, &admin, json!({ "name": role, "role": role })).await);
    }
    let mut table = String::new();
    for service in PROTOCOL.services().filter(|service| service.full_name().starts_with("raftsman.v1.")) {
        for call in service.methods() {
            let path = format!("/{}/{}", service.full_name(), call.name());
            // An admin may make each, so that one is not tried: some would do what they say.
            let mut may = Vec::new();
            for (role, token) in &roles {
                match passes(&cluster, &path, Some(token)).await {
                    Ok(()) => may.push(role.to_lowercase()),
                    Err(refused) => assert_eq!(refused, "7", "{path} {role}"),
                }
            }
            if passes(&cluster, &path, None).await.is_ok() {
                may.push("strangers".into());
            }
            writeln!(table, "{}.{}: {}", service.name(), call.name(), may.join(" ")).expect("it can be done");
        }
    }
    expect_test::expect_file!["access.txt"].assert_eq(&table);
    cluster.stop().await;
}

/// Each route of the OpenAPI document with something in the place of its parameters, and the gRPC path of its call.
fn routes() -> Vec<(Method, String, String)> {
    let document: Value = serde_json::from_str(include_str!("../../docs/openapi.json")).expect("it is JSON");
    let part = |part| match part {
        "{job_id}" => "1.0",
        "{number}" => "0",
        "{rule}" => "dead_run",
        _ if part.starts_with('{') => "x",
        _ => part,
    };
    let mut routes = Vec::new();
    for (path, methods) in document["paths"].as_object().expect("it has paths") {
        for (method, route) in methods.as_object().expect("a path has methods") {
            let (service, name) = (route["tags"][0].as_str(), route["operationId"].as_str());
            let (service, name) = service.zip(name).expect("a route names its call");
            let call = match name {
                "PollFeedback" => "Hear",
                "BulkJobAction" => "ActOnJobs",
                _ => name.split("Of").next().and_then(|name| name.split("By").next()).expect("it has a name"),
            };
            let method = method.to_uppercase().parse().expect("it is a method");
            let path: Vec<&str> = path.split('/').map(part).collect();
            routes.push((method, path.join("/"), format!("/raftsman.v1.{service}/{call}")));
        }
    }
    assert!(routes.len() > 80, "only {} routes were found", routes.len());
    routes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_and_each_command_of_lts_is_open_to_whom_its_call_is() {
    let (cluster, admin) = closed(1).await;
    let mut routes = routes();
    for (command, call) in [
        ("status_check_cmd", "GetJob"),
        ("jvm_info_get_cmd", "GetJob"),
        ("job_load_cmd", "GetJob"),
        ("job_add_cmd", "Submit"),
        ("trigger_job_manually_cmd", "Trigger"),
    ] {
        routes.push((Method::POST, format!("/-/{command}"), format!("/raftsman.v1.JobService/{call}")));
    }
    let mut wrong = Vec::new();
    for role in [None, Some("OPERATOR"), Some("SUBMITTER"), Some("TASKTRACKER"), Some("VIEWER")] {
        let shown = match role {
            Some(role) => Some(token(&cluster, &admin, json!({ "name": role, "role": role })).await),
            None => None,
        };
        let refusal = if role.is_some() { StatusCode::FORBIDDEN } else { StatusCode::UNAUTHORIZED };
        for (method, path, call) in &routes {
            let status = ask(&cluster, method.clone(), path, shown.as_deref(), json!({})).await.status();
            if (status == refusal) != passes(&cluster, call, shown.as_deref()).await.is_err() {
                wrong.push(format!("{role:?}: {method} {path}: {status}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_submits_more_than_his_token_or_node_group_may_hears_when_to_come_again_and_others_go_on() {
    for (limit, other, others_group) in
        [("token_submits_max", "stock", "a"), ("group_submits_max", "shop", "b")]
    {
        let (cluster, admin) = closed(1).await;
        let mut tokens = BTreeMap::new();
        for name in ["shop", "stock"] {
            tokens.insert(name, token(&cluster, &admin, json!({ "name": name, "role": "SUBMITTER" })).await);
        }
        let submit = async |who: &str, group: &str| {
            let job = |n| json!({ "task_id": format!("t{n}"), "node_group": group, "kind": "echo" });
            let jobs = json!({ "jobs": (0..100).map(job).collect::<Vec<_>>() });
            ask(&cluster, Method::POST, "/v1/jobs/batch", Some(&tokens[who]), jobs).await
        };
        let changes = json!({ "changes": [{ "name": limit, "value": 1 }] });
        let set = ask(&cluster, Method::POST, "/v1/limits", Some(&admin), changes).await;
        assert_eq!(set.status(), StatusCode::OK);
        // The leader reads its limits once a second.
        let flood = async {
            loop {
                let answer = submit("shop", "a").await;
                if answer.status() != StatusCode::OK {
                    return answer;
                }
            }
        };
        let refused = tokio::time::timeout(Duration::from_secs(30), flood).await.expect("it is refused");
        assert_eq!(refused.status(), StatusCode::TOO_MANY_REQUESTS, "{limit}");
        assert!(refused.headers().contains_key("retry-after"), "{limit}");
        assert_eq!(submit(other, others_group).await.status(), StatusCode::OK, "{limit}");
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_see_that_a_node_lives_and_nothing_else() {
    let (cluster, admin) = closed(1).await;
    let get = async |path: &str, token: Option<&str>| {
        ask(&cluster, Method::GET, path, token, Value::Null).await.status().as_u16()
    };
    for (path, without, with) in [
        ("/livez", 200, 200),
        ("/readyz", 200, 200),
        ("/", 200, 200),
        ("/metrics", 401, 200),
        ("/version", 401, 200),
        ("/openapi.json", 401, 200),
        ("/docs", 401, 200),
        ("/v1/jobs", 401, 200),
        ("/v1/access/caller", 401, 200),
        ("/v1/nothing", 404, 404),
        ("/-/jvm_info_get_cmd", 401, 200),
        ("/-/job_add_cmd?job=%7B%7D", 401, 400),
    ] {
        assert_eq!((get(path, None).await, get(path, Some(&admin)).await), (without, with), "{path}");
    }
    for wrong in ["", "x", &admin[..admin.len() - 1], &format!("{}0", &admin[..admin.len() - 1])] {
        let is_it = admin.ends_with('0') && wrong.len() == admin.len();
        assert_eq!(get("/v1/jobs", Some(wrong)).await, if is_it { 200 } else { 401 }, "{wrong}");
    }
    let own = std::fs::read_to_string(cluster.nodes[0].options().data_dir.join("admin-token"))
        .expect("it can be done");
    assert_eq!(get("/v1/access/tokens", Some(own.trim())).await, 200, "the owner of the disk");
    let counts = cluster.nodes[0].rejections().counts();
    assert!(counts.iter().any(|(reason, count)| *reason == "unauthenticated" && *count > 5), "{counts:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_is_over_when_it_is_revoked_or_expires_wherever_it_is_shown() {
    let (cluster, admin) = closed(3).await;
    let asked = json!({ "name": "soon over", "role": "VIEWER", "lifetime": "2s" });
    let short = token(&cluster, &admin, asked).await;
    let long = token(&cluster, &admin, json!({ "name": "revoked", "role": "VIEWER" })).await;
    let at = async |node: usize, token: &str| {
        let url = format!("http://{}/v1/jobs", cluster.nodes[node].client_addr());
        http().get(url).bearer_auth(token).send().await.expect("it can be done").status()
    };
    for node in 0..3 {
        // A follower may hear of it a moment later.
        while at(node, &long).await != StatusCode::OK {
            tokio::task::yield_now().await;
        }
    }
    let id = long.split('_').nth(1).expect("it can be done");
    let gone =
        ask(&cluster, Method::DELETE, &format!("/v1/access/tokens/{id}"), Some(&admin), json!({})).await;
    assert_eq!(told(gone).await["revoked"], true);
    for node in 0..3 {
        while at(node, &long).await != StatusCode::UNAUTHORIZED {
            tokio::task::yield_now().await;
        }
        while at(node, &short).await != StatusCode::UNAUTHORIZED {
            tokio::task::yield_now().await;
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_for_a_node_group_reaches_that_one_alone() {
    let (cluster, admin) = closed(3).await;
    let group =
        |role: &str| json!({ "name": role, "role": role, "node_groups": ["trade"], "kinds": ["double"] });
    let submitter = token(&cluster, &admin, group("SUBMITTER")).await;
    let worker = json!({ "name": "w1", "role": "TASKTRACKER", "node_groups": ["trade"] });
    let worker = token(&cluster, &admin, worker).await;
    let agent = SdkTracker::with(&cluster, Access::new().token(worker.clone()));
    let addresses = crate::sdk::addresses(&cluster);
    let client = JobClient::builder().addresses(&addresses).node_group("trade");
    let client =
        client.access(Access::new().token(submitter.clone())).connect().await.expect("it can be done");
    let job = client.submit(Double { number: 21 }).await.expect("it can be done");
    let id = job.id().to_owned();
    assert_eq!(job.result::<u64>().await.expect("it can be done"), 42);

    let other = ask(
        &cluster,
        Method::POST,
        "/v1/jobs",
        Some(&admin),
        json!({
            "task_id": "t", "node_group": "stock", "kind": "double"
        }),
    );
    let other = told(other.await).await["job_id"].as_str().expect("it can be done").to_owned();
    let get = async |path: &str, token: &str| {
        ask(&cluster, Method::GET, path, Some(token), Value::Null).await.status().as_u16()
    };
    for (path, status) in [
        (format!("/v1/jobs/{id}"), 200),
        (format!("/v1/jobs/{other}"), 404),
        (format!("/v1/jobs/{other}/logs"), 404),
        ("/v1/jobs?node_group=trade".into(), 200),
        ("/v1/jobs?node_group=stock".into(), 403),
        ("/v1/jobs".into(), 403),
        ("/v1/nodes".into(), 403),
        ("/v1/cluster".into(), 403),
        ("/metrics".into(), 403),
    ] {
        assert_eq!(get(&path, &submitter).await, status, "{path}");
    }
    let submit = async |group: &str, kind: &str| {
        let job = json!({ "task_id": "u", "node_group": group, "kind": kind });
        ask(&cluster, Method::POST, "/v1/jobs", Some(&submitter), job).await.status().as_u16()
    };
    assert_eq!((submit("stock", "double").await, submit("trade", "sh").await), (403, 403));
    let operator = json!({ "name": "o", "role": "OPERATOR", "node_groups": ["left"] });
    let operator = token(&cluster, &admin, operator).await;
    let forget = async |group: &str| {
        let request = http().delete(url(&cluster, &format!("/v1/groups/{group}"))).bearer_auth(&operator);
        request.send().await.expect("it answers").status().as_u16()
    };
    assert_eq!(forget("stock").await, 403);
    assert_ne!(forget("left").await, 403);
    let cancel = format!("/v1/jobs/{other}/cancel");
    assert_eq!(ask(&cluster, Method::POST, &cancel, Some(&submitter), json!({})).await.status(), 404);

    // A job of another kind in the same group is out of reach by its name too: an update could make it run anything.
    let script = json!({ "task_id": "nightly", "node_group": "trade", "kind": "sh", "payload": "true" });
    assert_eq!(ask(&cluster, Method::POST, "/v1/jobs", Some(&admin), script).await.status(), 200);
    let by_name = "/v1/groups/trade/tasks/nightly";
    assert_eq!((get(by_name, &admin).await, get(by_name, &submitter).await), (200, 404));

    // A TaskTracker of another group gets no session, and no poll.
    let poll = json!({ "node_group": "stock", "identity": "w2", "start_number": "7", "capacity": 1 });
    assert_eq!(ask(&cluster, Method::POST, "/v1/poll", Some(&worker), poll).await.status(), 403);
    let turned_away = || -> u64 {
        let counts = cluster.nodes.iter().flat_map(|node| node.rejections().counts());
        counts.filter(|(reason, _)| *reason == "permission").map(|(_, count)| count).sum()
    };
    let before = turned_away();
    let hello = message(Said::Hello(hello("stock", 1)));
    let mut session = tonic::Request::new(futures_util::stream::iter([hello]));
    let bearer = format!("Bearer {worker}").parse().expect("it is ASCII");
    session.metadata_mut().insert("authorization", bearer);
    let refused = TaskTrackerServiceClient::new(cluster.channel(0).await).session(session).await;
    assert_eq!(refused.expect_err("it is not for that group").code(), tonic::Code::PermissionDenied);
    assert_eq!(turned_away(), before + 1, "it is counted like any other");

    // A JobClient listens for its own group only.
    let hear = async |group: &str| {
        let failed = json!([{ "run_id": format!("{other}/0"), "attempt": 1 }]);
        let hear = json!({
            "node_group": group, "identity": "c1", "start_number": "7", "failed": failed, "leave": true
        });
        ask(&cluster, Method::POST, "/v1/poll-feedback", Some(&submitter), hear).await.status().as_u16()
    };
    assert_eq!((hear("trade").await, hear("stock").await), (200, 403));
    agent.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_for_a_kind_takes_and_sees_jobs_of_that_kind_alone() {
    let (cluster, admin) = closed(3).await;
    for (number, kind) in ["payroll", "echo", "payroll"].into_iter().enumerate() {
        let job =
            json!({ "task_id": number.to_string(), "node_group": "trade", "kind": kind, "payload": kind });
        assert_eq!(ask(&cluster, Method::POST, "/v1/jobs", Some(&admin), job).await.status(), 200);
    }
    let of_kind =
        |role: &str| json!({ "name": role, "role": role, "node_groups": ["trade"], "kinds": ["echo"] });
    let (worker, viewer) = (
        token(&cluster, &admin, of_kind("TASKTRACKER")).await,
        token(&cluster, &admin, of_kind("VIEWER")).await,
    );
    let poll = async |kinds: Value| {
        let poll = json!({ "node_group": "trade", "identity": "w1", "start_number": "7", "capacity": 3, "kinds": kinds });
        ask(&cluster, Method::POST, "/v1/poll", Some(&worker), poll).await
    };
    for wanted in [json!(["payroll"]), json!(["echo", "payroll"])] {
        assert_eq!(poll(wanted).await.status(), 403);
    }
    let pushed = told(poll(json!([])).await).await;
    let kinds: Vec<&Value> =
        pushed["jobs"].as_array().expect("it has jobs").iter().map(|job| &job["kind"]).collect();
    assert_eq!(kinds, ["echo"], "{pushed}");

    let greeting = pb::Hello { kinds: vec!["payroll".into()], ..hello("trade", 1) };
    let mut session = tonic::Request::new(futures_util::stream::iter([message(Said::Hello(greeting))]));
    let bearer = format!("Bearer {worker}").parse().expect("it is ASCII");
    session.metadata_mut().insert("authorization", bearer);
    let refused = TaskTrackerServiceClient::new(cluster.channel(0).await).session(session).await;
    assert_eq!(refused.expect_err("it is not for that kind").code(), tonic::Code::PermissionDenied);

    let get = async |path: &str| ask(&cluster, Method::GET, path, Some(&viewer), Value::Null).await;
    let seen = told(get("/v1/jobs?node_group=trade").await).await;
    let jobs = seen["jobs"].as_array().expect("it has jobs");
    assert!(jobs.len() == 1 && jobs[0]["spec"]["kind"] == "echo", "{seen}");
    assert_eq!(get("/v1/jobs?node_group=trade&kind=payroll").await.status(), 403);
    assert_eq!(get("/v1/logs?filter.node_group=trade").await.status(), 403, "lines are of all kinds");
    let select = json!({ "node_group": "trade" });
    let submitter = token(&cluster, &admin, of_kind("SUBMITTER")).await;
    let selected = told(ask(&cluster, Method::POST, "/v1/jobs/select", Some(&submitter), select).await).await;
    assert_eq!(selected["ids"].as_array().map(Vec::len), Some(1), "{selected}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_brings_a_script_has_a_token_that_names_its_kind() {
    let (cluster, admin) = closed_with(3, |options| {
        options.script_kinds = vec![Kind::new("sh").expect("it is a kind")];
        options.open_metrics = true;
    })
    .await;
    let of = |role: &str, kinds: Value| json!({ "name": role, "role": role, "kinds": kinds });
    let [submitter, operator, scripter] = [
        token(&cluster, &admin, of("SUBMITTER", json!([]))).await,
        token(&cluster, &admin, of("OPERATOR", json!([]))).await,
        token(&cluster, &admin, of("SUBMITTER", json!(["sh"]))).await,
    ];
    let submit = async |token: &str, kind: &str| {
        let job = json!({ "task_id": format!("{kind} {}", token.len()), "node_group": "trade", "kind": kind, "payload": "true" });
        ask(&cluster, Method::POST, "/v1/jobs", Some(token), job).await.status().as_u16()
    };
    for (who, scripts) in [(&submitter, 403), (&operator, 403), (&scripter, 200), (&admin, 200)] {
        assert_eq!(submit(who, "sh").await, scripts);
    }
    assert_eq!((submit(&submitter, "echo").await, submit(&operator, "echo").await), (200, 200));

    // To change a script, to make another job one, and LTS's own way to submit are the same.
    let make = async |task: &str, kind: &str| {
        let job = json!({ "task_id": task, "node_group": "trade", "kind": kind, "trigger_delay": "1h" });
        told(ask(&cluster, Method::POST, "/v1/jobs", Some(&admin), job).await).await["job_id"]
            .as_str()
            .expect("it is told")
            .to_owned()
    };
    let (script, other) = (make("script", "sh").await, make("other", "echo").await);
    let update = async |token: &str, id: &str, job: Value, mask: &str| {
        let body = json!({ "job": job, "update_mask": mask });
        ask(&cluster, Method::POST, &format!("/v1/jobs/{id}/update"), Some(token), body)
            .await
            .status()
            .as_u16()
    };
    let payload = || json!({ "payload": "rm -r /" });
    assert_eq!(update(&submitter, &script, payload(), "payload").await, 403);
    assert_eq!(update(&submitter, &other, json!({ "kind": "sh" }), "kind").await, 403);
    assert_eq!(update(&submitter, &other, payload(), "payload").await, 200);
    assert_eq!(update(&scripter, &script, payload(), "payload").await, 200);
    let lts = "/-/job_add_cmd?job=%7B%22taskId%22%3A%22l%22%2C%22taskTrackerNodeGroup%22%3A%22trade%22%2C%22kind%22%3A%22sh%22%7D";
    let lts = async |token: &str| ask(&cluster, Method::POST, lts, Some(token), Value::Null).await;
    assert_eq!(lts(&admin).await.status(), 200);
    let refused = lts(&submitter).await.text().await.expect("it is text");
    assert!(refused.contains("runs scripts"), "{refused}");

    let metrics = ask(&cluster, Method::GET, "/metrics", None, Value::Null).await;
    assert_eq!(metrics.status(), 200, "they are open here");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_name_of_a_jobtracker_opens_its_commands() {
    // The second one's path is that of a gRPC service, which takes no GET.
    for (name, refused) in [("console", 401), ("raftsman.v1.JobService", 405)] {
        let (cluster, _) = closed_as(1, Some(name)).await;
        let path = format!("/{name}/job_add_cmd?job=%7B%7D");
        assert_eq!(ask(&cluster, Method::GET, &path, None, Value::Null).await.status(), refused, "{path}");
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_without_a_token_hears_at_once_what_it_lacks() {
    let (cluster, _) = closed(1).await;
    let refused = JobClient::connect(crate::sdk::addresses(&cluster)).await.expect_err("it has no token");
    assert!(matches!(refused, ClientError::Refused(_)), "{refused}");
    let nowhere = JobClient::builder().access(Access::new().token_file("/no/such/file")).connect().await;
    let wrong = nowhere.expect_err("there is no such file");
    assert!(matches!(&wrong, ClientError::Wrong(field) if field.field == "token"), "{wrong}");
    let wrong = ask(&cluster, Method::GET, "/v1/jobs", Some("rft_a_b"), Value::Null).await;
    assert!(
        told(wrong).await.to_string().contains("invalid token; a token starts with"),
        "it is not called missing"
    );
    assert_eq!(refused.reason(), Some(Reason::Unauthenticated));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_console_logs_in_with_a_cookie_that_no_script_reads_and_guessing_is_slow() {
    let (cluster, admin) = closed(1).await;
    let login = async |token: String| {
        http().post(url(&cluster, "/login")).body(token).send().await.expect("it can be done")
    };
    let in_ = login(admin).await;
    assert_eq!(in_.status(), StatusCode::NO_CONTENT);
    let cookie = in_.headers()["set-cookie"].to_str().expect("it can be done").to_owned();
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"), "{cookie}");
    let pair = cookie.split(';').next().expect("it can be done");
    let seen = http()
        .get(url(&cluster, "/v1/access/caller"))
        .header("cookie", pair)
        .send()
        .await
        .expect("it can be done");
    assert_eq!(told(seen).await["role"], "ADMIN");
    let mut said = Vec::new();
    for _ in 0..12 {
        said.push(login("rft_a_b".into()).await.status().as_u16());
    }
    assert_eq!(said[..10], [401; 10]);
    assert_eq!(said[10..], [429; 2]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_not_joined_yet_lets_clients_retry_elsewhere() {
    let (cluster, token) = closed(1).await;
    let empty = Cluster::unmade_with(1, |_, options| NodeOptions { tokens: true, ..options }).await;
    let job = json!({ "task_id": "t", "node_group": "trade", "kind": "k" });
    let status = async |token| ask(&empty, Method::POST, "/v1/jobs", token, job.clone()).await.status();
    assert_eq!(status(Some(&token)).await, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(status(None).await, StatusCode::UNAUTHORIZED);
    empty.stop().await;
    cluster.stop().await;
}
