//! Tests that no RPC reads or changes anything outside its token's scope, directly or indirectly.

use axum::http::StatusCode;
use raftsman::domain::Kind;
use raftsman::protocol::Reason;
use raftsman::protocol::json::{PROTOCOL, enum_name};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{OfflineReason, TrackerOffline};
use raftsman_test_kit::wait;
use serde_json::{Value, json};

use crate::support::auth::cluster_with_auth_and;
use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, all_calls, long_sessions, text};
use crate::support::http_client::http;
use crate::support::receivers::http_receiver;

/// A marker in the params, results and log lines of all jobs outside the scope.
const SECRET: &str = "classified";
/// Calls that concern no stored object, or check access themselves.
const WITHOUT_OBJECT: &str = "Init Subscribe PreviewCron GetCaller OpenClient ListCalendars GetCalendar";
/// Calls about the whole cluster, which no scoped token may make.
const CLUSTER_WIDE: &str = "CreateToken ListTokens RevokeToken TestTarget Status \
    AddNode PromoteNode RemoveNode TransferLeader ExportLog SaveSnapshot Digest GetLimits SetLimits FinishUpgrade \
    ListFeedbackGroups ListSlowEntries GetLogLevel SetLogLevel SetTarget DeleteTarget SetCalendar DeleteCalendar \
    ListLoginSessions CheckSingleSignOn PauseAllGroups ResumeAllGroups";

const DENIED: Option<Reason> = Some(Reason::PermissionDenied);
const HIDDEN: Option<Reason> = Some(Reason::JobNotFound);
/// The call succeeds, and leaves out or ignores the objects outside the scope.
const FILTERED: Option<Reason> = None;

/// An RPC name, its request, and the expected error reason.
type Case = (&'static str, Value, Option<Reason>);

/// A cluster with jobs inside and outside the scope of one token. The scope always includes the group `trade` and the kind `own`.
struct ScopeFixture {
    cluster: Cluster,
    admin: DynamicClient,
    /// A client with a scoped admin token, so that no call fails for lack of a permission. It calls a
    /// follower if there is one.
    user: DynamicClient,
    /// The node group and kind of the jobs outside the scope.
    group: &'static str,
    kind: &'static str,
    /// Jobs outside the scope. The dead one has feedback waiting for `trade`.
    waiting: String,
    dead: String,
    running: String,
    /// The execution of `running`, which the TaskTracker `victim` holds.
    execution: Value,
    /// A waiting job within the scope, with the same task id as `waiting` in another group.
    own: String,
}

fn tasktracker(group: &str, identity: &str, more: Value) -> Value {
    with(json!({ "node_group": group, "identity": identity, "start_number": "7" }), more)
}

fn with(mut object: Value, more: Value) -> Value {
    let Value::Object(more) = more else { panic!("{more} is not an object") };
    object.as_object_mut().expect("the value is an object").extend(more);
    object
}

fn own_job(task: &str, more: Value) -> Value {
    with(json!({ "task_id": task, "node_group": "trade", "kind": "own" }), more)
}

/// Submits a job and lets a TaskTracker take it. Returns the ids of the job and of its execution.
async fn start(api: &DynamicClient, identity: &str, job: Value) -> (String, Value) {
    let poll = tasktracker(&text(&job["node_group"]), identity, json!({ "kinds": [job["kind"]] }));
    let id = api.submit(job).await;
    (id, api.ok("Poll", poll).await["jobs"][0]["execution"].clone())
}

async fn finish(api: &DynamicClient, identity: &str, job: Value, error: &str) -> String {
    let group = text(&job["node_group"]);
    let (id, execution) = start(api, identity, job).await;
    let result = json!({ "execution": execution, "action": "EXECUTE_EXCEPTION", "error": error });
    api.ok("Complete", tasktracker(&group, identity, json!({ "results": [result] }))).await;
    api.ok("Poll", tasktracker(&group, identity, json!({ "leave": true }))).await;
    id
}

impl ScopeFixture {
    /// The token is limited to node groups.
    async fn by_group(nodes: usize) -> ScopeFixture {
        ScopeFixture::new(nodes, json!([]), ("payroll", "own")).await
    }

    /// The token is also limited to a kind, and shares its group with other kinds.
    async fn by_kind(nodes: usize) -> ScopeFixture {
        ScopeFixture::new(nodes, json!(["own"]), ("trade", "other")).await
    }

    async fn new(nodes: usize, kinds: Value, (group, kind): (&'static str, &'static str)) -> ScopeFixture {
        let (cluster, admin) = cluster_with_auth_and(nodes, long_sessions).await;
        let leader = cluster.leader().await;
        let follower = DynamicClient::new(&cluster, (leader + 1) % nodes, &admin);
        wait::until_async("the follower to apply the token", async || {
            follower.call("ListTokens", json!({})).await.ok()
        })
        .await;
        let scope =
            json!({ "name": "user", "role": "ADMIN", "node_groups": ["trade", "spare"], "kinds": kinds });
        let user = follower.with_new_token(scope).await;
        let admin = DynamicClient::new(&cluster, leader, &admin);
        let job = |task: &str, more| {
            with(
                json!({ "task_id": task, "node_group": group, "kind": kind, "params": { "p": SECRET } }),
                more,
            )
        };
        let waiting = admin.submit(job("waiting", json!({ "trigger_delay": "1h" }))).await;
        admin.ok("SetGate", json!({ "node_group": "payroll", "name": SECRET })).await;
        admin.ok("SetCalendar", json!({ "name": "office" })).await;
        let cron = json!({ "expression": "0 0 9 * * ? 2090", "calendar": "office" });
        admin.submit(job(SECRET, json!({ "cron": cron }))).await;
        let feedback =
            json!({ "need_feedback": true, "submit_node_group": "trade", "retry": { "retries_max": 0 } });
        let dead = finish(&admin, "earlier", job("dead", feedback), SECRET).await;
        let (running, execution) = start(&admin, "victim", job("running", json!({}))).await;
        let own =
            user.submit(own_job("waiting", json!({ "node_group": "spare", "trigger_delay": "1h" }))).await;
        ScopeFixture { cluster, admin, user, group, kind, waiting, dead, running, execution, own }
    }

    /// Everything about the objects outside the scope, as an admin sees it.
    async fn outside(&self) -> Vec<Value> {
        let mut seen = Vec::new();
        for job in [&self.waiting, &self.dead, &self.running] {
            seen.push(self.admin.ok("GetJob", json!({ "job_id": job })).await["job"].take());
            seen.push(self.admin.ok("GetLogs", json!({ "job_id": job })).await["entries"].take());
        }
        seen.push(self.admin.ok("ListFeedback", json!({ "node_group": "trade" })).await["feedback"].take());
        seen.push(self.admin.ok("ListNodes", json!({ "identity": "victim", "node_group": self.group })).await["nodes"].take());
        seen.push(self.admin.ok("ListAudit", json!({})).await["records"].take());
        assert!(seen.iter().all(|part| !part.is_null()), "{seen:?}");
        seen
    }

    fn job_cases(&self) -> Vec<Case> {
        let ScopeFixture { group, kind, waiting, dead, running, own, .. } = self;
        let by_task = if *group == "trade" { HIDDEN } else { DENIED };
        let mut cases = Vec::new();
        for call in [
            "Cancel",
            "Suspend",
            "Resume",
            "Trigger",
            "Delete",
            "Retry",
            "DismissRun",
            "GetJob",
            "ListRuns",
            "ListRevisions",
            "RollbackJob",
            "GetSteps",
            "ListCheckpoints",
            "Explain",
            "Backfill",
        ] {
            cases.push((call, json!({ "job_id": waiting }), HIDDEN));
            cases.push((call, json!({ "task": { "node_group": group, "task_id": "dead" } }), by_task));
        }
        for call in [
            "Terminate",
            "Retry",
            "DismissRun",
            "GetRun",
            "Wait",
            "GetLogs",
            "GetSteps",
            "ListCheckpoints",
            "ListChildren",
            "GetApproval",
            "Explain",
        ] {
            cases.extend([dead, running].map(|job| (call, json!({ "run_id": format!("{job}/0") }), HIDDEN)));
        }
        cases.push(("Reject", json!({ "job_id": waiting }), HIDDEN));
        cases.push(("Signal", json!({ "job_id": waiting, "name": "go" }), HIDDEN));
        cases.push(("Signal", json!({ "run_id": format!("{running}/0"), "name": "go" }), HIDDEN));
        cases.push(("Retry", json!({ "run_id": format!("{dead}/0"), "from_start": true }), HIDDEN));
        cases.push(("Retry", json!({ "run_id": format!("{dead}/0"), "skip_steps": ["a"] }), HIDDEN));
        for call in ["SearchLogs", "TailLogs"] {
            cases.push((call, json!({ "filter": { "job_id": dead } }), HIDDEN));
            cases.push((call, json!({ "filter": { "node_group": group } }), DENIED));
        }
        let feedback = json!({ "need_feedback": true, "submit_node_group": "payroll" });
        let mut jobs = vec![
            own_job("new", json!({ "node_group": group, "kind": kind })),
            own_job("new", feedback.clone()),
        ];
        jobs.extend(
            ["IGNORE", "REJECT", "REPLACE"]
                .map(|rule| own_job("waiting", json!({ "node_group": group, "on_conflict": rule }))),
        );
        for job in jobs {
            for dry_run in [false, true] {
                let jobs = json!([{ "job": own_job("first", json!({})) }, { "job": job }]);
                cases.push((
                    "ApplyJobs",
                    json!({ "job_set": "s", "jobs": jobs, "dry_run": dry_run }),
                    DENIED,
                ));
            }
            cases.push(("SubmitJob", json!({ "job": job }), DENIED));
            cases.push(("Submit", json!({ "jobs": [own_job("first", json!({})), job] }), DENIED));
        }
        let update =
            |id: &str, job: Value, mask: &str| json!({ "job_id": id, "job": job, "update_mask": mask });
        cases.extend([
            ("Update", update(waiting, json!({ "priority": 1 }), "priority"), HIDDEN),
            // The error for a patch that does not fit would describe the job.
            ("Update", update(waiting, json!({ "cron": { "expression": "0 0 2 * * ?" } }), "cron"), HIDDEN),
            ("Update", update(own, json!({ "node_group": group }), "node_group"), DENIED),
            ("Update", update(own, json!({ "node_group": group, "kind": kind }), "node_group,kind"), DENIED),
            ("Update", update(own, feedback, "need_feedback,submit_node_group"), DENIED),
            ("ListJobs", json!({ "node_group": group, "kind": kind }), DENIED),
            ("ListJobs", json!({ "node_group": "trade" }), FILTERED),
            ("ListJobs", json!({ "job_ids": [own, waiting] }), FILTERED),
            (
                "PruneJobs",
                json!({ "job_set": "s", "tasks": [{ "node_group": "payroll", "task_id": "t" }] }),
                DENIED,
            ),
            (
                "DeclareSchedules",
                json!({ "job_set": "s", "tasks": [{ "node_group": "payroll", "task_id": "t" }] }),
                DENIED,
            ),
            ("DeclareSchedules", json!({ "job_set": "s" }), FILTERED),
("PutSchedule", json!({ "job": own_job("waiting", json!({ "node_group": group, "kind": kind, "repeat": { "interval": "1h" } })) }), DENIED),
("DeleteSchedule", json!({ "task": { "node_group": "payroll", "task_id": "waiting" } }), DENIED),
            ("ListJobSet", json!({ "job_set": "s" }), FILTERED),
            ("ListProblems", json!({}), FILTERED),
            ("ListPauses", json!({}), FILTERED),
            ("ListPauses", json!({ "node_group": "payroll" }), DENIED),
            ("SilenceAlarm", json!({ "rule": "all", "span": "60s", "by": "eve" }), DENIED),
            ("UnsilenceAlarm", json!({ "rule": "all", "by": "eve" }), DENIED),
            ("ListSchedules", json!({}), FILTERED),
            ("ListSchedules", json!({ "node_group": "payroll" }), DENIED),
            ("ListUpcomingRuns", json!({}), FILTERED),
            ("ListUpcomingRuns", json!({ "node_group": "payroll" }), DENIED),
            ("GetTimeline", json!({}), FILTERED),
            ("GetTimeline", json!({ "node_group": "payroll" }), DENIED),
            ("SelectJobs", json!({ "filter": { "node_group": group, "kind": kind } }), DENIED),
            ("SelectJobs", json!({ "filter": { "job_ids": [own, waiting] } }), FILTERED),
            ("WaitMany", json!({ "ids": [self.dead, format!("{}/0", self.dead)], "timeout": "0s" }), FILTERED),
        ]);
        let actions = PROTOCOL.get_enum_by_name("raftsman.v1.JobAct").expect("the protos have it");
        for action in actions.values().skip(1).map(|action| enum_name(&actions, action.number())) {
            let ids = match action.as_str() {
                "CANCEL" | "SUSPEND" | "RESUME" | "TRIGGER" | "DELETE" => json!([waiting, dead]),
                _ => json!([format!("{dead}/0"), format!("{running}/0")]),
            };
            cases.push(("ActOnJobs", json!({ "act": action, "ids": ids }), FILTERED));
        }
        cases
    }

    fn node_cases(&self) -> Vec<Case> {
        let ScopeFixture { group, kind, dead, running, execution, .. } = self;
        let mut cases: Vec<Case> =
            CLUSTER_WIDE.split_whitespace().map(|call| (call, json!({}), DENIED)).collect();
        // Counters and TaskTrackers belong to a node group, whatever their kinds.
        for call in
            ["CountJobs", "ListNodes", "ListNodeEvents", "ListNodeGroups", "ListGroupStats", "QuerySeries"]
        {
            cases.extend(
                [json!({}), json!({ "node_group": "payroll" })].map(|request| (call, request, DENIED)),
            );
        }
        cases.push(("GetUsableSlots", json!({ "node_group": "payroll" }), DENIED));
        let victim = json!({ "node_group": group, "identity": "victim" });
        cases.extend(
            ["DrainTaskTracker", "UndrainTaskTracker", "SetSlots"].map(|call| (call, victim.clone(), DENIED)),
        );
        cases.extend(
            ["PauseGroup", "ResumeGroup", "CancelWaiting"]
                .map(|call| (call, json!({ "node_group": group }), DENIED)),
        );
        let hello = json!({ "capacity": 1, "running": [execution] });
        cases.extend([
            ("DeleteNodeGroup", json!({ "name": group }), DENIED),
            ("ListAudit", json!({ "node_group": "trade" }), DENIED),
            ("QuerySeries", json!({ "node_group": "trade", "scope": "JOBTRACKER" }), DENIED),
            ("GetProcess", json!({ "node_group": "payroll", "identity": "victim" }), DENIED),
            ("GetProcess", json!({ "node_group": "trade" }), DENIED),
            ("GetProcess", json!({ "node_group": "trade", "identity": "n1" }), DENIED),
            ("Session", json!({ "hello": tasktracker(group, "victim", hello.clone()) }), DENIED),
            (
                "Session",
                json!({ "hello": tasktracker(group, "new", json!({ "capacity": 1, "kinds": [kind] })) }),
                DENIED,
            ),
            ("Poll", tasktracker(group, "victim", hello), DENIED),
            ("Poll", tasktracker(group, "new", json!({ "kinds": [kind] })), DENIED),
            ("PollMany", json!({ "polls": [tasktracker(group, "new", json!({ "kinds": [kind] }))] }), DENIED),
        ]);
        for call in ["Emit", "ReadInputs", "WriteCheckpoint", "ReadCheckpoints"] {
            let claim = |group: &str, name: &str| {
                let mut claim = json!({ "node_group": group, "identity": name, "execution": execution });
                if call == "WriteCheckpoint" {
                    claim["at_most_once"] = json!(true);
                }
                claim
            };
            cases.push((call, claim(group, "victim"), DENIED));
            cases.extend(
                ["victim", "absent"].map(|name| (call, claim("spare", name), Some(Reason::ExecutionUnknown))),
            );
        }
        let line = json!({ "number": 1, "level": "INFO", "text": "forged" });
        let result = |execution: &Value, job: &str| json!({ "results": [{ "execution": execution, "action": "EXECUTE_SUCCESS", "run_id": format!("{job}/0") }] });
        let progress = json!([{ "execution": execution, "done": 1, "total": 2 }]);
        let reports = [
            (
                "Report",
                json!({ "logs": [{ "execution": execution, "lines": [line] }], "progress": progress }),
            ),
            ("Return", json!({ "executions": [execution] })),
            ("Complete", result(execution, running)),
            // A late result is recorded in the log of the run that it names.
            ("Complete", result(&json!("1"), dead)),
        ];
        for (call, report) in reports {
            cases.push((call, tasktracker(group, "victim", report.clone()), DENIED));
            // With a session under the victim's identity in another group, and without any session.
            cases.extend(
                ["victim", "absent"].map(|name| (call, tasktracker("spare", name, report.clone()), FILTERED)),
            );
        }
        cases
    }

    fn gate_and_calendar_cases(&self) -> Vec<Case> {
        // A gate belongs to a node group, and a change affects jobs of all kinds.
        let changes = ["SetGate", "SetGateKey", "ReleaseGateKey", "DeleteGate"];
        let mut cases =
            changes.map(|call| (call, json!({ "node_group": self.group, "name": "g" }), DENIED)).to_vec();
        cases.extend([
            ("GetGate", json!({ "node_group": "payroll", "name": "g" }), DENIED),
            ("ListGates", json!({ "node_group": "payroll" }), DENIED),
            ("ListGates", json!({}), FILTERED),
            ("GetCalendarMonth", json!({ "name": "office", "month": "2090-03" }), FILTERED),
        ]);
        cases
    }

    fn alarm_cases(&self) -> Vec<Case> {
        // The alarm about the dead job quotes its error.
        let mut cases = vec![("ListAlarms", json!({}), FILTERED)];
        let (group, job) = (self.group, format!("{}/waiting", self.group));
        for (rule, subject) in [
            ("backlog_age", ""),
            ("job_failed", ""),
            ("job_failed", "other jobs"),
            ("job_failed", job.as_str()),
            ("job_blocked", job.as_str()),
            ("dead_run", group),
            ("tasktracker_offline", format!("{group}/victim").as_str()),
            ("memory", "trade"),
        ] {
            let alarm = json!({ "rule": rule, "subject": subject, "by": "ann" });
            cases.push(("SilenceAlarm", with(alarm.clone(), json!({ "span": "1h" })), DENIED));
            cases.push(("UnsilenceAlarm", alarm, DENIED));
        }
        cases
    }

    fn feedback_cases(&self) -> Vec<Case> {
        let run = format!("{}/0", self.dead);
        let failed = json!([{ "run_id": run, "attempt": 1 }]);
        let mut cases = vec![
            ("Listen", json!({ "hello": tasktracker("payroll", "c", json!({})) }), DENIED),
            ("Hear", tasktracker("payroll", "c", json!({})), DENIED),
            ("Hear", tasktracker("trade", "c", json!({ "heard": [run], "leave": true })), FILTERED),
            ("Hear", tasktracker("trade", "c", json!({ "failed": failed, "leave": true })), FILTERED),
            ("ListFeedback", json!({ "node_group": "payroll" }), DENIED),
            ("ListFeedback", json!({ "node_group": "trade" }), FILTERED),
        ];
        for call in ["RetryFeedback", "DropFeedback"] {
            for selection in
                [json!({ "runs": { "run_ids": [run] } }), json!({ "pending": {} }), json!({ "dead": {} })]
            {
                cases.push((call, json!({ "node_group": "payroll", "selection": selection }), DENIED));
                cases.push((call, json!({ "node_group": "trade", "selection": selection }), FILTERED));
            }
        }
        cases
    }

    async fn assert_nothing_outside_is_reached(self) {
        let cases = [
            self.job_cases(),
            self.node_cases(),
            self.gate_and_calendar_cases(),
            self.alarm_cases(),
            self.feedback_cases(),
        ]
        .concat();
        for call in all_calls() {
            let mut covered = WITHOUT_OBJECT.split_whitespace().chain(cases.iter().map(|case| case.0));
            assert!(covered.any(|name| name == call.name()), "add a case for {}", call.name());
        }
        start(&self.user, "victim", own_job("session", json!({ "node_group": "spare" }))).await;
        let before = self.outside().await;
        let at_leader = DynamicClient::new(&self.cluster, self.cluster.leader().await, &self.user.token);
        let mut mismatches = Vec::new();
        for (call, request, expected) in cases {
            let api = if call == "Listen" { &at_leader } else { &self.user };
            let result = api.call(call, request.clone()).await;
            let shown = format!("{result:?}");
            let names_a_job = call == "SelectJobs" && shown.contains(&format!("\"{}\"", self.waiting));
            let shows_a_result = call == "WaitMany" && shown.contains("\"done\"");
            let leaks = shown.contains(SECRET) || names_a_job || shows_a_result;
            if result.err().map(|error| error.reason) != expected || leaks {
                mismatches.push(format!("{call} {request}: {shown}"));
            }
        }
        assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
        assert_eq!(self.outside().await, before);
        self.cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_reaches_another_node_group() {
    ScopeFixture::by_group(3).await.assert_nothing_outside_is_reached().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_reaches_another_kind() {
    ScopeFixture::by_kind(3).await.assert_nothing_outside_is_reached().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retries_and_bulk_steps_work_within_the_scope_and_the_log_has_the_guard() {
    let ScopeFixture { cluster, admin, user, own, waiting, .. } = ScopeFixture::by_kind(1).await;
    let delete = json!({ "job_id": own, "idempotency": { "request_id": "d1" } });
    for _ in 0..2 {
        assert_eq!(user.ok("Delete", delete.clone()).await["outcome"], "DELETED");
    }
    let late = json!({ "execution": "1", "action": "EXECUTE_SUCCESS", "run_id": format!("{own}/0") });
    let completed = user.ok("Complete", tasktracker("spare", "w", json!({ "results": [late] }))).await;
    assert_eq!(completed["answers"][0]["outcome"], "STALE", "a deleted job must not fail a batch of results");
    let left = user.submit(own_job("left", json!({ "trigger_delay": "1h" }))).await;
    let step = user.ok("ActOnJobs", json!({ "act": "SUSPEND", "ids": [own, left, waiting] })).await;
    assert_eq!(step["done"], 1, "{step}");
    assert_eq!([&step["refused"][0]["outcome"], &step["refused"][1]["outcome"]], ["NOT_FOUND"; 2], "{step}");

    let (mut entries, mut log) =
        (admin.open("ExportLog", json!({})).await.expect("the call is allowed"), String::new());
    while let Some(entry) = entries.next().await.expect("the log is read") {
        log += &entry.to_string();
    }
    assert!(log.contains("guard"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listener_receives_its_own_feedback_from_behind_that_of_other_kinds() {
    let ScopeFixture { cluster, admin, user, dead, .. } = ScopeFixture::by_kind(1).await;
    let feedback =
        json!({ "need_feedback": true, "submit_node_group": "trade", "retry": { "retries_max": 0 } });
    let own = finish(&user, "w", own_job("mine", feedback), "failed").await;
    let mut stream =
        user.open("Listen", json!({ "hello": tasktracker("trade", "a", json!({ "window": 1 })) })).await;
    let stream = stream.as_mut().expect("the call is allowed");
    stream.next().await.expect("the welcome comes first");
    let first = stream.next().await;
    assert_eq!(
        first.expect("the stream is open").expect("the stream has feedback")["feedback"]["feedback"][0]["job_id"],
        own
    );
    let polled = admin.ok("Hear", tasktracker("trade", "b", json!({}))).await;
    assert_eq!(
        polled["feedback"][0]["job_id"], dead,
        "the other feedback has waited for a listener that may see it"
    );

    let pending = json!({ "node_group": "trade", "selection": { "pending": {} } });
    assert_eq!(user.ok("DropFeedback", pending).await["moved"], 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_with_children_counts_those_outside_the_scope() {
    let ScopeFixture { cluster, admin, user, .. } = ScopeFixture::by_group(1).await;
    let steps = json!([
        { "name": "inside", "kind": "own" },
        { "name": "outside", "kind": "own", "node_group": "elsewhere" },
    ]);
    let run = admin.submit(own_job("mixed", json!({ "steps": steps }))).await + "/0";
    let request = json!({ "run_id": run, "include_children": true });
    wait::until_async("both children to exist", async || {
        let log = admin.ok("GetLogs", request.clone()).await.to_string();
        log.contains("inside[0]") && log.contains("outside[0]")
    })
    .await;
    let log = user.ok("GetLogs", request).await;
    assert!(log.to_string().contains("inside[0]") && !log.to_string().contains("outside[0]"), "{log}");
    assert_eq!(log["child_gaps"]["out_of_scope"], 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_that_leaves_the_scope_disappears_from_open_calls() {
    let ScopeFixture { cluster, admin, user, own, .. } = ScopeFixture::by_group(1).await;
    let mut tail =
        user.open("TailLogs", json!({ "filter": { "job_id": own } })).await.expect("the call is allowed");
    let leave = async {
        tail.next().await.expect("the stream begins with its position");
        let moved =
            json!({ "job_id": own, "job": { "node_group": "elsewhere" }, "update_mask": "node_group" });
        assert_eq!(admin.ok("Update", moved).await["outcome"], "UPDATED");
        admin.ok("Cancel", json!({ "job_id": own, "reason": SECRET })).await;
        let back = user.submit(own_job("marker", json!({}))).await;
        admin.ok("GetJob", json!({ "job_id": back })).await["read"]["read_index"]
            .as_u64()
            .expect("the index is a number")
    };
    let (waited, index) = tokio::join!(user.call("Wait", json!({ "job_id": own })), leave);
    assert_eq!(waited.map_err(|error| error.reason), Err(Reason::JobNotFound));
    wait::until_async("the tail to pass the marker", async || {
        let message = tail.next().await.expect("the stream is open").expect("the stream continues");
        assert!(!message.to_string().contains("elsewhere"), "{message}");
        let position = text(&message["token"]).split('-').next().and_then(|index| index.parse::<u64>().ok());
        position >= Some(index)
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_team_sees_and_silences_only_its_own_alarms() {
    let ScopeFixture { cluster, admin, user, .. } = ScopeFixture::by_group(1).await;
    finish(&admin, "w", own_job("mine", json!({ "retry": { "retries_max": 0 } })), "failed").await;
    for (group, task) in [("trade/eu", "nightly"), ("trade", "asia/nightly")] {
        admin.submit(own_job(task, json!({ "node_group": group, "trigger_delay": "1h" }))).await;
    }
    for (target, groups) in
        [("own", json!(["trade"])), ("shared", json!(["trade", "payroll"])), ("all", json!([]))]
    {
        let route = json!({ "node_groups": groups, "rules": ["run_failures"] });
        let (url, _) = http_receiver(|_| StatusCode::OK).await;
        admin
            .ok("SetTarget", json!({ "target": target, "format": "WEBHOOK", "url": url, "route": route }))
            .await;
    }
    let failures = json!({ "rule": "run_failures" });
    wait::until_async("all targets to be notified", async || {
        !admin.ok("ListAlarms", failures.clone()).await["alarms"][1]["told"][2].is_null()
    })
    .await;
    let silence = async |api: &DynamicClient, rule: &str, subject: &str| {
        let request = json!({ "rule": rule, "subject": subject, "span": "1h", "by": "ann" });
        api.call("SilenceAlarm", request).await.err().map(|error| error.reason)
    };
    assert_eq!(
        [silence(&admin, "job_slow", "").await, silence(&admin, "dead_run", "payroll").await],
        [None; 2]
    );
    assert_eq!(silence(&user, "backlog_age", "trade").await, None);
    assert_eq!(silence(&user, "job_failed", "trade/asia/nightly").await, None);
    assert_eq!(silence(&user, "job_failed", "trade/eu/weekly").await, DENIED);
    let nested = json!({ "name": "nested", "role": "OPERATOR", "node_groups": ["trade/eu", "trade/asia"] });
    let nested = admin.with_new_token(nested).await;
    assert_eq!(silence(&nested, "job_failed", "trade/eu/nightly").await, None);
    assert_eq!(silence(&nested, "job_failed", "trade/asia/nightly").await, DENIED);
    assert_eq!(silence(&nested, "job_blocked", "trade/eu").await, None);
    assert_eq!(silence(&user, "job_blocked", "trade/eu").await, DENIED);
    assert_eq!(silence(&user, "job_blocked", "payroll").await, DENIED);

    let all = |list: &Value, field: &str| -> Vec<String> {
        list.as_array().into_iter().flatten().map(|item| text(&item[field])).collect()
    };
    let listed = user.ok("ListAlarms", failures.clone()).await;
    assert_eq!(all(&listed["silences"], "subject"), ["trade", "trade/asia/nightly"]);
    assert_eq!(all(&listed["targets"], "name"), ["own"]);
    assert_eq!(all(&listed["alarms"][0]["told"], "target"), ["own"]);
    let subjects = all(&listed["alarms"], "subject");
    assert!(subjects.len() == 1 && subjects[0].starts_with("trade/own#"), "{subjects:?}");
    user.ok("UnsilenceAlarm", json!({ "rule": "backlog_age", "subject": "trade", "by": "ann" })).await;

    for (kind, visible, refusal) in [("own", &subjects[..], None), ("other", &[], DENIED)] {
        let token = json!({ "name": kind, "role": "OPERATOR", "node_groups": ["trade"], "kinds": [kind] });
        let of_kind = admin.with_new_token(token).await;
        let listed = of_kind.ok("ListAlarms", json!({})).await;
        assert_eq!(
            (&all(&listed["alarms"], "subject")[..], all(&listed["targets"], "name").len()),
            (visible, 0)
        );
        assert_eq!(silence(&of_kind, "run_failures", &subjects[0]).await, refusal);
        assert_eq!(silence(&of_kind, "run_failures", "trade").await, DENIED);
    }
    let whole_group = json!({ "rule": "run_failures", "subject": "trade", "by": "ann" });
    user.ok("UnsilenceAlarm", with(whole_group.clone(), json!({ "subject": subjects[0] }))).await;
    assert!(user.ok("ListAlarms", failures.clone()).await["alarms"][0]["silenced_until"].is_null());
    user.ok("SilenceAlarm", with(whole_group, json!({ "span": "1h" }))).await;
    assert!(!user.ok("ListAlarms", failures).await["alarms"][0]["silenced_until"].is_null());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_token_for_scripts_replaces_a_script() {
    let scripts = |options: &mut raftsman::jobtracker::NodeOptions| {
        options.script_kinds = vec![Kind::new("sh").expect("the kind is valid")];
    };
    let (cluster, admin) = cluster_with_auth_and(1, scripts).await;
    let admin = DynamicClient::new(&cluster, 0, &admin);
    admin.submit(own_job("backup", json!({ "kind": "sh", "trigger_delay": "1h" }))).await;
    let user = admin.with_new_token(json!({ "name": "user", "role": "SUBMITTER" })).await;
    let submit = async |rule: &str| {
        user.call("SubmitJob", json!({ "job": own_job("backup", json!({ "on_conflict": rule })) })).await
    };
    assert_eq!(submit("REPLACE").await.err().map(|error| error.reason), DENIED);
    assert_eq!(submit("IGNORE").await.expect("the token may read the job")["outcome"], "EXISTS");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lts_commands_work_within_the_scope_only() {
    let fixture = ScopeFixture::by_kind(1).await;
    let before = fixture.outside().await;
    let run = async |command: &str, parameters: &[(&str, &str)]| {
        let url = format!("{}/-/{command}", fixture.user.address);
        let url = reqwest::Url::parse_with_params(&url, parameters).expect("the URL is valid");
        http()
            .post(url)
            .bearer_auth(&fixture.user.token)
            .send()
            .await
            .expect("the node responds")
            .status()
            .as_u16()
    };
    let add = async |group: &str, kind: &str, task: &str| {
        let job =
            json!({ "taskId": task, "taskTrackerNodeGroup": group, "kind": kind, "replaceOnExist": true });
        run("job_add_cmd", &[("job", &job.to_string())]).await
    };
    let trigger =
        async |job: &str| run("trigger_job_manually_cmd", &[("nodeGroup", "spare"), ("jobId", job)]).await;
    assert_eq!([add("payroll", "own", "t").await, add("trade", "other", "t").await], [400; 2]);
    assert_eq!([add("trade", "own", "waiting").await, trigger(&fixture.waiting).await], [400; 2]);
    assert_eq!(run("jvm_info_get_cmd", &[]).await, 403);
    assert_eq!(fixture.outside().await, before);
    assert_eq!(
        [add("trade", "own", "t").await, trigger(&fixture.own).await, run("status_check_cmd", &[]).await],
        [200; 3]
    );
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scoped_tasktracker_can_report_many_large_results_at_once() {
    let fixture = ScopeFixture::by_group(1).await;
    let result = |id: u64| json!({ "execution": id.to_string(), "action": "EXECUTE_SUCCESS", "result": "x".repeat(65_000) });
    let request = tasktracker("trade", "w", json!({ "results": Vec::from_iter((1..=70).map(result)) }));
    assert_eq!(fixture.user.call("Complete", request).await.err().map(|error| error.reason), None);
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn result_hides_only_the_token_of_its_tasktracker() {
    let ScopeFixture { cluster, admin, user, .. } = ScopeFixture::by_group(1).await;
    let (job, execution) = start(&user, "printer", own_job("env", json!({ "kind": "env" }))).await;
    let printed = format!("{} {}", user.token, admin.token);
    let result = json!({ "execution": execution, "action": "EXECUTE_SUCCESS", "result": printed });
    user.ok("Complete", tasktracker("trade", "printer", json!({ "results": [result] }))).await;
    let stored = admin.ok("Wait", json!({ "job_id": job })).await.to_string();
    assert!(stored.contains(&admin.token) && !stored.contains(&user.token), "{stored}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn identity_with_a_run_out_of_contact_cannot_be_taken() {
    let ScopeFixture { cluster, admin, user, .. } = ScopeFixture::by_kind(1).await;
    admin
        .submit(json!({ "task_id": "pay", "node_group": "trade", "kind": "pay", "at_most_once": true }))
        .await;
    let poll = tasktracker("trade", "payer", json!({ "kinds": ["pay"], "continues_at_most_once": true }));
    let response = admin.ok("Poll", poll).await;
    let session = text(&response["session_id"]).parse().expect("a session id");
    let offline = Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Silent });
    cluster.nodes[0]
        .command(offline.admission_queue(), offline, wait::TIMEOUT)
        .await
        .expect("the node is the leader");
    let takeover = user.call("Poll", tasktracker("trade", "payer", json!({ "kinds": ["own"] }))).await;
    assert_eq!(takeover.err().map(|error| error.reason), DENIED);
    cluster.stop().await;
}
