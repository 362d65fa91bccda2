//! Tests that open calls end when their token expires or is revoked, and that operators are warned before a
//! token expires.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use raftsman::protocol::Reason;
use raftsman::protocol::json::{PROTOCOL, base64};
use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{process, wait};
use serde_json::{Value, json};

use crate::support::auth::{cluster_with_auth, cluster_with_auth_and};
use crate::support::child_process::{Server, raftsman, run_cli};
use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, all_calls, long_sessions};
use crate::support::http_client::http;

/// The unary calls that never wait for an event. Every other call needs a case in [`long_calls`].
const SHORT_CALLS: &str = "GetCaller CreateToken ListTokens RevokeToken ListAlarms SilenceAlarm UnsilenceAlarm TestTarget \
    ListAudit PreviewCron Status Init AddNode PromoteNode RemoveNode TransferLeader GetLimits SetLimits FinishUpgrade \
    ListFeedback ListFeedbackGroups RetryFeedback DropFeedback OpenClient SubmitJob Submit Cancel Terminate Retry Suspend \
    Resume Trigger Delete Update ListJobs CountJobs ListRuns GetLogs SearchLogs QuerySeries ListGroupStats GetProcess \
    ListSlowEntries GetLogLevel SetLogLevel ListNodes ListNodeEvents ListNodeGroups DeleteNodeGroup PauseGroup ResumeGroup \
    DrainTaskTracker UndrainTaskTracker SetSlots GetUsableSlots SelectJobs ActOnJobs Report Complete Return DismissRun \
    SetTarget DeleteTarget ApplyJobs PruneJobs PutSchedule DeleteSchedule \
    DeclareSchedules ListJobSet ListRevisions RollbackJob ListSchedules CancelWaiting \
    Emit ReadInputs GetSteps ListChildren Explain Backfill ListGates GetGate SetGate SetGateKey ReleaseGateKey DeleteGate \
    ListCalendars GetCalendar GetCalendarMonth SetCalendar DeleteCalendar ListLoginSessions CheckSingleSignOn ListProblems \
    ListUpcomingRuns GetTimeline PauseAllGroups ResumeAllGroups ListPauses \
    WriteCheckpoint ReadCheckpoints Signal GetApproval Reject ListCheckpoints";
/// The task id of a job that is submitted after the token has ended.
const TOO_LATE: &str = "too-late";
/// Shorter than any wait that [`long_calls`] requests, so that no call passes by reaching its own timeout.
const END_TIMEOUT: Duration = Duration::from_secs(45);

/// The name of each streaming or long-polling call, a request that keeps it open, and its HTTP path if it has one.
fn long_calls(job: &str, from_index: u64, identity: &str) -> Vec<(&'static str, Value, Option<String>)> {
    let node = json!({ "node_group": "trade", "identity": identity, "start_number": "7" });
    let hello =
        json!({ "node_group": "trade", "identity": format!("{identity}-stream"), "start_number": "7" });
    let shared =
        json!({ "node_group": "trade", "identity": format!("{identity}-shared"), "start_number": "7" });
    let mut session = hello.clone();
    session["capacity"] = json!(1);
    let path = |path: &str| Some(path.replace("JOB", job));
    vec![
        ("Wait", json!({ "job_id": job }), path("/v1/jobs/JOB/result")),
        ("WaitMany", json!({ "ids": [job] }), path("/v1/results")),
        ("GetJob", json!({ "job_id": job, "wait": "60s" }), path("/v1/jobs/JOB?wait=60s")),
        (
            "GetRun",
            json!({ "run_id": format!("{job}/0"), "wait": "60s" }),
            path("/v1/jobs/JOB/runs/0?wait=60s"),
        ),
        ("Digest", json!({ "at_least_index": 1_000_000 }), path("/v1/cluster/digest?at_least_index=1000000")),
        ("Poll", node.clone(), path("/v1/poll")),
        ("PollMany", json!({ "polls": [shared] }), path("/v1/polls")),
        ("Hear", node, path("/v1/poll-feedback")),
        ("Session", json!({ "hello": session }), None),
        ("Listen", json!({ "hello": hello }), None),
        ("Subscribe", json!({}), path("/v1/leadership")),
        ("TailLogs", json!({}), path("/v1/logs/tail")),
        (
            "ExportLog",
            json!({ "from_index": from_index, "follow": true }),
            path(&format!("/v1/cluster/log?follow=true&from_index={from_index}")),
        ),
        ("SaveSnapshot", json!({}), path("/v1/cluster/snapshot")),
    ]
}

#[test]
fn every_call_is_either_short_or_tested_with_a_token_that_ends() {
    let http_rule = PROTOCOL.get_extension_by_name("google.api.http").expect("the protos import it");
    let cases = long_calls("1.0", 1, "w");
    for call in all_calls() {
        let name = call.name();
        match cases.iter().find(|case| case.0 == name) {
            Some((_, _, path)) => {
                assert_eq!(path.is_some(), call.options().has_extension(&http_rule), "{name}")
            }
            None => {
                // The field `wait` of WriteCheckpoint makes the run wait, and not the call.
                let waits = name != "WriteCheckpoint"
                    && ["wait", "timeout"]
                        .iter()
                        .any(|field| call.input().get_field_by_name(field).is_some());
                let is_listed = SHORT_CALLS.split_whitespace().any(|short| short == name);
                let is_short = is_listed && !waits && !call.is_server_streaming();
                assert!(is_short, "add {name} to `long_calls`, or to `SHORT_CALLS` if it never waits");
            }
        }
    }
}

/// A future that reads an open call to its end and returns everything that the call delivered, followed by
/// its error.
type RemainingOutput = BoxFuture<'static, String>;

/// Opens a gRPC call. Returns `None` if the token has already expired.
async fn open_grpc(
    api: &DynamicClient,
    name: &'static str,
    request: Value,
    is_stream: bool,
) -> Option<RemainingOutput> {
    if !is_stream {
        let api = api.clone();
        let call = tokio::spawn(async move { format!("{:?}", api.open(name, request).await.err()) });
        return Some(call.map(|ended| ended.expect("the task does not panic")).boxed());
    }
    // A node saves one snapshot at a time, and it may still be aborting that of a token that expired too soon.
    let opened = wait::until_async("the previous snapshot to end", async || {
        match api.open(name, request.clone()).await {
            Err(error) if name == "SaveSnapshot" && error.reason == Reason::Busy => None,
            opened => Some(opened),
        }
    })
    .await;
    let mut responses = match opened {
        Err(error) if error.reason == Reason::Unauthenticated => return None,
        opened => opened.unwrap_or_else(|error| panic!("{name}: {error}")),
    };
    let rest = async move {
        let mut seen = String::new();
        loop {
            match responses.next().await {
                Ok(Some(message)) if name != "SaveSnapshot" => seen += &message.to_string(),
                Ok(Some(_)) => {}
                end => return format!("{seen}{end:?}"),
            }
        }
    };
    Some(rest.boxed())
}

async fn open_http(api: &DynamicClient, path: &str, body: &Value, is_stream: bool) -> RemainingOutput {
    let url = format!("{}{path}", api.address);
    let request = match body.get("identity").or(body.get("ids")).or(body.get("polls")) {
        Some(_) => http().post(url).header("content-type", "application/json").body(body.to_string()),
        None => http().get(url),
    };
    let sent = tokio::spawn(request.bearer_auth(&api.token).send());
    let head = sent.map(|sent| sent.expect("the task does not panic").expect("the node responds"));
    let head = if is_stream { std::future::ready(head.await).boxed() } else { head.boxed() };
    async { head.await.text().await.expect("the body ends without an error") }.boxed()
}

/// Opens every long call on the leader and on a follower, over gRPC and HTTP. `None` if the token expired meanwhile.
async fn open_all(
    cluster: &Cluster,
    admin: &DynamicClient,
    token: &str,
    job: &str,
) -> Option<Vec<(String, RemainingOutput)>> {
    let leader = cluster.leader().await;
    let from_index = cluster.nodes[leader].with_state(raftsman::state_machine::StateMachine::applied_index);
    let mut open = Vec::new();
    let prefix = &token[4..12];
    for (node, role) in [(leader, "leader"), ((leader + 1) % 3, "follower")] {
        DynamicClient::new(cluster, node, &admin.token).ok("ListTokens", json!({})).await;
        for over in ["grpc", "http"] {
            for (name, request, path) in long_calls(job, from_index, &format!("{prefix}-{role}-{over}")) {
                let is_stream =
                    all_calls().iter().any(|call| call.name() == name && call.is_server_streaming());
                // A connection of its own, so that a stalled stream does not hold up the others.
                let api = DynamicClient::new(cluster, node, token);
                let rest = match (over, name, path) {
                    // A follower rejects listeners. A node sends one snapshot at a time.
                    ("grpc", "Listen", _) if node != leader => continue,
                    ("http", "SaveSnapshot", _) | ("http", _, None) => continue,
                    ("http", _, Some(path)) => open_http(&api, &path, &request, is_stream).await,
                    _ => open_grpc(&api, name, request, is_stream).await?,
                };
                open.push((format!("{name} over {over} on the {role}"), rest));
            }
        }
    }
    // Eight pollers, four long-polling listeners, two sessions and one listener's stream.
    let user = DynamicClient::new(cluster, leader, token);
    let connected = async || match admin.ok("ListNodes", json!({})).await.to_string().matches(prefix).count()
    {
        15 => Some(true),
        _ => user.is_rejected().await.then_some(false),
    };
    wait::until_async("all callers to connect", connected).await.then_some(open)
}

/// A cluster whose snapshot is larger than the buffers on its way, and a job that stays waiting.
async fn cluster_with_a_waiting_job() -> (Cluster, DynamicClient, String) {
    let (cluster, admin) = cluster_with_auth_and(3, long_sessions).await;
    let admin = DynamicClient::new(&cluster, cluster.leader().await, &admin);
    let job =
        |task: String| json!({ "task_id": task, "node_group": "later", "kind": "k", "trigger_delay": "1h" });
    for number in 0..16 {
        let mut large = job(number.to_string());
        large["payload_base64"] =
            json!(base64(&std::iter::repeat_with(|| fastrand::u8(..)).take(200_000).collect::<Vec<_>>()));
        admin.submit(large).await;
    }
    let waiting = admin.submit(job("waiting".into())).await;
    (cluster, admin, waiting)
}

async fn assert_all_end(
    cluster: Cluster,
    admin: &DynamicClient,
    token: &str,
    open: Vec<(String, RemainingOutput)>,
) {
    for node in 0..3 {
        let api = DynamicClient::new(&cluster, node, token);
        wait::until_async("new calls to be rejected", async || api.is_rejected().await).await;
    }
    admin.submit(json!({ "task_id": TOO_LATE, "node_group": "trade", "kind": "k" })).await;
    for (call, rest) in open {
        let seen = Wait::new(&format!("{call} to end"))
            .timeout(END_TIMEOUT)
            .within(rest)
            .await
            .expect("the call ends with its token");
        assert!(!seen.contains(TOO_LATE), "{call} delivered a later job: {seen}");
        // `Digest` gives up by itself after ten seconds, which a busy machine may need to get here.
        let gave_up = call.starts_with("Digest") && seen.to_lowercase().contains("behind");
        // A poll is held for one second at most.
        let gave_up = gave_up || call.starts_with("Poll") || call.starts_with("Hear");
        assert!(
            gave_up || seen.to_lowercase().contains("unauthenticated"),
            "{call} ended without the reason: {seen}"
        );
    }
    let gone = async || {
        let listeners = admin.ok("ListNodes", json!({ "type": "JOBCLIENT" })).await;
        !listeners.to_string().contains(&token[4..12])
    };
    wait::until_async("the leader to drop the listeners", gone).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_open_call_ends_when_its_token_is_revoked() {
    let (cluster, admin, job) = cluster_with_a_waiting_job().await;
    let user = admin.with_new_token(json!({ "name": "leaver", "role": "ADMIN" })).await;
    let open = open_all(&cluster, &admin, &user.token, &job).await.expect("the token does not expire");
    let revoked = user.ok("RevokeToken", json!({ "token_id": user.token_id() })).await;
    assert_eq!(revoked["revoked"], true, "a caller who revokes its own token learns the outcome");
    assert_all_end(cluster, &admin, &user.token, open).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_open_call_ends_when_its_token_expires() {
    let (cluster, admin, job) = cluster_with_a_waiting_job().await;
    // A busy machine needs a longer lifetime to open them all.
    for lifetime in ["3s", "10s", "30s"] {
        let user =
            admin.with_new_token(json!({ "name": "brief", "role": "ADMIN", "lifetime": lifetime })).await;
        if let Some(open) = open_all(&cluster, &admin, &user.token, &job).await {
            return assert_all_end(cluster, &admin, &user.token, open).await;
        }
    }
    panic!("the calls could not be opened within 30 s");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_of_a_member_works_on_every_node_until_the_member_is_removed() {
    let (cluster, admin) = cluster_with_auth(3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let file = cluster.nodes[follower].options().data_dir.join("admin-token");
    let secret = std::fs::read_to_string(file).expect("the node has written its token").trim().to_owned();
    for node in 0..3 {
        let api = DynamicClient::new(&cluster, node, &secret);
        wait::until_async("the node to join", async || api.call("ListTokens", json!({})).await.ok()).await;
        // A follower passes this call on to the leader.
        api.ok("FinishUpgrade", json!({})).await;
    }
    assert!(
        DynamicClient::new(&cluster, leader, &format!("rft_local_{}", "0".repeat(64))).is_rejected().await
    );

    let at_leader = DynamicClient::new(&cluster, leader, &secret);
    let mut stream = at_leader.open("TailLogs", json!({})).await.expect("the secret is accepted");
    let remove = json!({ "node": cluster.nodes[follower].name() });
    DynamicClient::new(&cluster, leader, &admin).ok("RemoveNode", remove).await;
    let end = async {
        loop {
            if let Err(error) = stream.next().await {
                return error.reason;
            }
        }
    };
    assert_eq!(wait::within("the stream to end", end).await, Reason::Unauthenticated);
    assert!(at_leader.is_rejected().await);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_listen_exits_5_when_it_is_denied_or_its_token_is_revoked() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let admin = DynamicClient::new(&cluster, 0, &admin);
    let user =
        admin.with_new_token(json!({ "name": "u", "role": "SUBMITTER", "node_groups": ["trade"] })).await;
    let denied = run_cli(&user, &["feedback", "listen", "shop"]).await;
    assert_eq!(denied.status.code(), Some(5), "{denied:?}");
    assert!(String::from_utf8_lossy(&denied.stderr).contains("shop"), "{denied:?}");

    let revoke = async {
        let listens =
            async || admin.ok("ListNodes", json!({ "type": "JOBCLIENT" })).await["nodes"].get(0).map(drop);
        wait::until_async("the listener to connect", listens).await;
        admin.ok("RevokeToken", json!({ "token_id": user.token_id() })).await;
    };
    let (revoked, ()) = tokio::join!(run_cli(&user, &["feedback", "listen", "trade"]), revoke);
    assert_eq!(revoked.status.code(), Some(5), "{revoked:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expiring_token_is_a_doctor_finding_and_an_alarm() {
    let (cluster, admin) = cluster_with_auth_and(1, |options| {
        options.alarms.evaluate_every = Duration::from_millis(20);
    })
    .await;
    let admin = DynamicClient::new(&cluster, 0, &admin);
    for (name, lifetime) in [("unused", "1h"), ("lasting", "30d"), ("expiring", "1h")] {
        let user =
            admin.with_new_token(json!({ "name": name, "role": "VIEWER", "lifetime": lifetime })).await;
        if name != "unused" {
            user.ok("GetCaller", json!({})).await;
        }
    }
    let recorded = async || {
        let tokens = admin.ok("ListTokens", json!({})).await.to_string();
        tokens.matches("last_use_time").count() == 3
    };
    wait::until_async("the uses to be recorded", recorded).await;
    let report = String::from_utf8(run_cli(&admin, &["doctor"]).await.stdout).expect("the value is text");
    assert!(report.contains("token expiring expires at"), "{report}");
    assert!(!report.contains("unused") && !report.contains("lasting"), "{report}");

    let alarms = async |rule: &str| {
        let alarms = admin.ok("ListAlarms", json!({ "rule": rule })).await["alarms"].as_array()?.clone();
        Some(alarms).filter(|alarms| !alarms.is_empty())
    };
    let raised = wait::until_async("the alarm", async || alarms("token_expiry").await).await;
    assert!(
        raised.len() == 1 && raised[0]["text"].to_string().contains("(expiring) expires in"),
        "{raised:?}"
    );
    cluster.stop().await;
}

#[test]
fn cluster_init_shows_the_first_token_even_if_only_the_id_is_requested() {
    let server = Server::without_cluster(&[("RAFTSMAN_AUTH__MODE", "token")]);
    let run = |arguments: &[&str], token: &str| {
        let mut command = raftsman();
        command.args(arguments).args(["--addr", &server.address.to_string()]);
        let output = process::output(command.envs((!token.is_empty()).then_some(("RAFTSMAN_TOKEN", token))));
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{stderr}");
        stderr
    };
    let stderr = run(&["cluster", "init", "-o", "id"], "");
    let token = stderr.lines().find_map(|line| line.strip_prefix("admin token: "));
    run(&["auth", "list"], token.expect("the token is shown"));
}
