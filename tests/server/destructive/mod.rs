//! Every operation that deletes, replaces or reruns touches only the objects that it names and is harmless when repeated.
//! docs/reference/destructive-operations.md lists them.

mod commands;
mod dry_runs;
mod fixture;
mod imports;

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman::protocol::pb;
use raftsman_test_kit::wait;
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use fixture::{Fixture, changed, one_shot, periodic};

/// The calls that may change something but neither delete, replace nor rerun.
const OTHER_CALLS: &str = "OpenClient Resume SelectJobs PreviewCron Hear Poll Report Complete Return CreateToken Init AddNode \
    PromoteNode TransferLeader SetLogLevel SilenceAlarm UnsilenceAlarm TestTarget PauseGroup ResumeGroup DrainTaskTracker \
    UndrainTaskTracker SetSlots Emit ReadInputs CheckSingleSignOn WriteCheckpoint ReadCheckpoints Signal \
    PauseAllGroups ResumeAllGroups WaitMany PollMany";

#[test]
fn every_call_that_changes_something_is_classified() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let manual = std::fs::read_to_string(root.join("docs/reference/destructive-operations.md"))
        .expect("the page exists");
    let mut calls = 0;
    for file in std::fs::read_dir(root.join("proto/raftsman/v1")).expect("the protos exist") {
        let proto = std::fs::read_to_string(file.expect("a file").path()).expect("the value is text");
        for rpc in proto.split("\n  rpc ").skip(1) {
            let (name, rest) = rpc.split_once('(').expect("a signature");
            let options = rest.split("\n  }").next().unwrap_or_default();
            let has = |method: &str| {
                options.contains(&format!("{method}: ")) || options.contains(&format!(".{method} = "))
            };
            if ["post", "put", "patch", "delete"].into_iter().any(has) {
                let is_listed = manual.contains(&format!("`{name}`"));
                let is_other = OTHER_CALLS.split(' ').any(|other| other == name);
                assert!(
                    is_listed != is_other,
                    "{name} belongs either in the manual's list or in OTHER_CALLS"
                );
                calls += 1;
            }
        }
    }
    assert!(calls >= 40, "only {calls} calls were found");
}

struct Case {
    route: String,
    body: Value,
    /// Exactly the objects that change.
    touches: &'static [&'static str],
    /// Whether a second request creates another run, unless it has the same idempotency key.
    runs_again: bool,
}

fn case(route: impl Into<String>, body: Value, touches: &'static [&'static str]) -> Case {
    Case { route: route.into(), body, touches, runs_again: false }
}

fn bulk(action: &str, ids: &[String], touches: &'static [&'static str]) -> Case {
    case("POST /v1/jobs/bulk", json!({ "act": action, "ids": ids }), touches)
}

async fn job_cases(fixture: &mut Fixture) -> Vec<Case> {
    for task in ["a", "b", "c", "d", "e"] {
        fixture.schedule_with_dead_runs(task).await;
    }
    let task = |task: &str| format!("/v1/groups/trade/tasks/{task}");
    let mut replacement = periodic("e");
    replacement["priority"] = 1.into();
    vec![
        case(format!("POST {}/cancel", task("a")), json!({}), &["a"]),
        case(format!("DELETE {}", task("b")), Value::Null, &["b", "b/0", "b/1"]),
        case(format!("POST {}/suspend", task("c")), json!({}), &["c"]),
        case(format!("PATCH {}", task("d")), json!({ "job": { "priority": 1 } }), &["d"]),
        case("POST /v1/jobs", replacement, &["e"]),
        Case { runs_again: true, ..case(format!("POST {}/trigger", task("d")), json!({}), &["d/2"]) },
    ]
}

async fn job_set_cases(fixture: &Fixture) -> Vec<Case> {
    let with_priority = |task: &str| {
        let mut job = periodic(task);
        job["priority"] = 1.into();
        job
    };
    let jobs = ["p", "q", "r"].map(|task| json!({ "job": periodic(task) }));
    fixture.call("POST /v1/job-sets/team/apply", json!({ "jobs": jobs })).await;
    fixture.submit(periodic("outsider")).await;
    fixture.submit(with_priority("r")).await;
    let tasks = ["q", "outsider"].map(|task| json!({ "node_group": "trade", "task_id": task }));
    vec![
        case("POST /v1/job-sets/team/apply", json!({ "jobs": [{ "job": with_priority("p") }] }), &["p"]),
        case("POST /v1/job-sets/team/prune", json!({ "tasks": tasks }), &["q"]),
        case("POST /v1/groups/trade/tasks/r/rollback", json!({ "revision": 1 }), &["r"]),
    ]
}

async fn run_cases(fixture: &mut Fixture) -> Vec<Case> {
    let (f, g) = (fixture.schedule_with_dead_runs("f").await, fixture.schedule_with_dead_runs("g").await);
    let (h, i) = (fixture.schedule_with_dead_runs("h").await, fixture.executing_job("i").await);
    vec![
        Case {
            runs_again: true,
            ..case(format!("POST /v1/jobs/{f}/runs/0/retry"), json!({}), &["f/0", "f/2"])
        },
        case(format!("POST /v1/jobs/{g}/retry"), json!({}), &["g/1", "g/2"]),
        case(format!("POST /v1/jobs/{g}/runs/0/dismiss"), json!({}), &["g/0"]),
        case(format!("POST /v1/jobs/{h}/dismiss"), json!({}), &["h/1"]),
        case(format!("POST /v1/jobs/{i}/runs/0/terminate"), json!({}), &["i/0"]),
        // A resubmission replaces the schedule, not the runs that wait.
        case("POST /v1/jobs/batch", json!({ "jobs": [periodic("f"), periodic("g")] }), &[]),
    ]
}

async fn bulk_cases(fixture: &mut Fixture) -> Vec<Case> {
    let (j, k) = (fixture.schedule_with_dead_runs("j").await, fixture.schedule_with_dead_runs("k").await);
    let (l, m) = (fixture.dead_job("l").await, fixture.submit(periodic("m")).await);
    let runs = |job: &str| [format!("{job}/0"), format!("{job}/1")];
    vec![
        bulk("RETRY", &runs(&j), &["j/0", "j/1", "j/2", "j/3"]),
        bulk("DISMISS", &runs(&k)[..1], &["k/0"]),
        bulk("RETRY", &runs(&k)[..1], &[]),
        bulk("DELETE", &[format!("{k}/1"), format!("{j}/2"), format!("{l}/0")], &["l", "l/0"]),
        bulk("CANCEL", &[k], &["k"]),
        bulk("DELETE", &[m], &["m"]),
    ]
}

async fn other_cases(fixture: &mut Fixture) -> Vec<Case> {
    let n = fixture.dead_job("n").await;
    fixture.dead_job("o").await;
    fixture.call("POST /v1/access/tokens", json!({ "name": "bystander", "role": "VIEWER" })).await;
    let token = fixture.call("POST /v1/access/tokens", json!({ "name": "ci", "role": "VIEWER" })).await;
    let token = token["token"]["token_id"].as_str().expect("a token id");
    let feedback = json!({ "selection": { "runs": { "run_ids": [format!("{n}/0")] } } });
    vec![
        case("POST /v1/feedback/shop/retry", json!({ "selection": { "dead": {} } }), &[]),
        case("POST /v1/feedback/shop/drop", feedback, &["feedback n"]),
        case(format!("DELETE /v1/access/tokens/{token}"), Value::Null, &["token ci"]),
        case("DELETE /v1/groups/trade", Value::Null, &[]),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_operation_touches_only_the_named_objects_and_is_harmless_when_repeated() {
    // The test's TaskTracker sends no heartbeats, and its execution must not be reclaimed between two snapshots.
    let cluster =
        Cluster::with(1, |options| options.sessions.reclaim_after = Duration::from_secs(3600)).await;
    let mut fixture = Fixture::on(cluster).await;
    let mut cases = job_cases(&mut fixture).await;
    cases.extend(job_set_cases(&fixture).await);
    cases.extend(run_cases(&mut fixture).await);
    cases.extend(bulk_cases(&mut fixture).await);
    cases.extend(other_cases(&mut fixture).await);
    fixture.freeze().await;
    let mut before = fixture.snapshot().await;
    for (number, Case { route, body, touches, runs_again }) in cases.into_iter().enumerate() {
        let key = format!("case-{number}");
        let response = fixture.keyed(&route, &body, &key).await;
        assert_ne!(response["error"]["status"], "INVALID_ARGUMENT", "{route} {body}: {response}");
        let after = fixture.snapshot().await;
        let expected: BTreeSet<String> = touches.iter().map(ToString::to_string).collect();
        assert_eq!(changed(&before, &after), expected, "{route} {body}: {response}");
        fixture.keyed(&route, &body, &key).await;
        if !runs_again {
            fixture.keyed(&route, &body, "").await;
        }
        before = fixture.snapshot().await;
        assert_eq!(changed(&after, &before), BTreeSet::new(), "repeating {route} {body}");
    }
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_actions_spare_live_jobs_and_retried_runs() {
    let mut fixture = Fixture::on(Cluster::of(1).await).await;
    let (schedule, once) = (fixture.schedule_with_dead_runs("a").await, fixture.dead_job("b").await);
    fixture.freeze().await;
    let runs = [format!("{schedule}/0"), format!("{once}/0")];
    let act = async |act: &str, key: &str| {
        let response = fixture.keyed("POST /v1/jobs/bulk", &json!({ "act": act, "ids": runs }), key).await;
        let rejected = response["refused"].as_array().into_iter().flatten();
        let outcomes: Vec<&Value> = rejected.map(|one| &one["outcome"]).collect();
        json!([response["done"], outcomes, response["error"]["details"][0]["reason"]])
    };
    assert_eq!(act("RETRY", "first").await, json!([2, [], null]));
    let before = fixture.snapshot().await;
    assert_eq!(act("RETRY", "first").await, json!([2, [], null]), "the first response");
    assert_eq!(act("RETRY", "").await, json!([0, ["ALREADY_RETRIED", "ALREADY_RETRIED"], null]));
    assert_eq!(act("DELETE", "").await, json!([0, ["JOB_IS_LIVE", "JOB_IS_LIVE"], null]));
    assert_eq!(changed(&before, &fixture.snapshot().await), BTreeSet::new());
    assert_eq!(fixture.list("/v1/jobs?queue=DEAD", "jobs").await.len(), 1);
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_keeps_the_planned_time_and_waits_for_the_earlier_one() {
    let mut fixture = Fixture::on(Cluster::of(1).await).await;
    let job = fixture.schedule_with_dead_runs("a").await;
    for (number, state) in [(0, "READY"), (1, "WAITING")] {
        let retried = fixture.call(&format!("POST /v1/jobs/{job}/runs/{number}/retry"), json!({})).await;
        assert_eq!((&retried["outcome"], &retried["state"]), (&json!("ACCEPTED"), &json!(state)));
    }
    let target = Some(pb::list_runs_request::Target::JobId(job.clone()));
    let request = pb::ListRunsRequest { target, ..Default::default() };
    let runs =
        fixture.cluster.jobs(0).await.list_runs(request).await.expect("the job exists").into_inner().runs;
    assert_eq!((&runs[0].retried_by, &runs[1].retried_by), (&runs[2].run_id, &runs[3].run_id));
    assert_eq!((runs[3].state(), runs[3].planned_time), (pb::RunState::Waiting, runs[1].planned_time));
    let push = fixture.finish_next(pb::Action::ExecuteSuccess).await;
    assert_eq!((push.planned_time, push.due_time), (runs[0].planned_time, runs[2].due_time));
    assert_eq!(fixture.list("/v1/jobs?queue=DEAD", "jobs").await, Vec::<Value>::new());
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_replacement_that_changes_the_job_is_audited() {
    let fixture = Fixture::on(Cluster::of(1).await).await;
    let mut job = periodic("a");
    let id = fixture.submit(job.clone()).await;
    let result = |response: Value| json!([response["outcome"], response["revision"], response["unchanged"]]);
    assert_eq!(result(fixture.call("POST /v1/jobs", job.clone()).await), json!(["REPLACED", 1, true]));
    job["secret_params"] = json!({ "password": "new" });
    assert_eq!(result(fixture.call("POST /v1/jobs", job).await), json!(["REPLACED", 2, false]));
    let records = fixture.list("/v1/audit", "records").await;
    let records: Vec<Value> =
        records.iter().map(|it| json!([it["what"], it["target"], it["address"]])).collect();
    assert_eq!(records, [json!(["job submit", id, "127.0.0.1"])]);
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_spares_a_dead_run_and_names_the_limit_that_removed_a_job() {
    let mut fixture = Fixture::on(Cluster::of(1).await).await;
    let missing = fixture.keyed("GET /v1/jobs/1.7", &Value::Null, "").await["error"]["message"].to_string();
    assert!(
        missing.contains("`finished_retention` = 7d") && !missing.contains("finished_runs_max"),
        "{missing}"
    );
    let dead = fixture.dead_job("dead").await;
    let mut succeeded = Vec::new();
    for task in ["a", "b", "c"] {
        succeeded.push(fixture.submit(one_shot(task)).await);
        fixture.finish_next(pb::Action::ExecuteSuccess).await;
    }
    fixture
        .call("PATCH /v1/limits", json!({ "changes": [{ "name": "finished_runs_max", "value": 1 }] }))
        .await;
    let expire = raftsman::state_machine::Command::Expire;
    fixture.cluster.nodes[0]
        .command(expire.admission_queue(), expire, wait::TIMEOUT)
        .await
        .expect("the entry is applied");
    let removed = fixture.keyed(&format!("GET /v1/jobs/{}", succeeded[0]), &Value::Null, "").await;
    assert!(removed["error"]["message"].to_string().contains("`finished_runs_max` = 1"), "{removed}");
    assert_eq!(fixture.call(&format!("POST /v1/jobs/{dead}/retry"), json!({})).await["outcome"], "ACCEPTED");
    fixture.cluster.stop().await;
}
