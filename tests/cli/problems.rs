//! Tests that stuck work notifies, that the command in the notification runs in a shell and releases the work, and that
//! the recovery is sent.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_test_kit::Process;
use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::wait::{self, TIMEOUT};
use serde_json::{Value, json};

use crate::alarms::webhook;
use crate::support::{JobTrackers, RAFTSMAN, capture, raftsman};

/// A name that the shell would otherwise split and expand.
const KEY: &str = "-Joe's $5";

/// Returns the jobs by task id, each with the rule that must report it. A job without a rule only causes the obstacle.
fn jobs() -> Vec<(&'static str, &'static str, Value)> {
    let often = json!({ "interval": "300ms" });
    let gate = |name: &str, key: &str, limits: Value| json!({ "name": name, "key": key, "limits": limits });
    let halting = gate("orders", KEY, json!({ "ordered": true, "halt_on_failure": true }));
    let single = gate("the ledger", "", json!({ "concurrency": 1 }));
    let approval = json!({ "name": "sign-off", "approval": true });
    let fails = json!({ "name": "archive", "kind": "sh", "payload": "exit 1" });
    let sleeps = json!({ "name": "settle", "kind": "sh", "payload": "sleep 600" });
    vec![
        ("charge", "", json!({ "gate": halting, "payload": "exit 1", "notify": { "on_failure": false } })),
        ("ship", "job_blocked", json!({ "gate": halting })),
        ("migration", "", json!({ "gate": single, "payload": "sleep 600", "priority": 1 })),
        ("billing", "job_blocked", json!({ "gate": single, "repeat": often })),
        ("deploy", "approval_pending", json!({ "steps": [{ "name": "production", "steps": [approval] }] })),
        ("close", "step_failed", json!({ "steps": [fails, sleeps] })),
        ("hung", "job_slow", json!({ "payload": "sleep 600", "notify": { "running_longer_than": "500ms" } })),
    ]
}

#[test]
#[ignore = "slow"]
fn the_command_in_each_notification_releases_the_work() {
    let settings =
        ["alarms.evaluate_every=200ms", "alarms.cron_lateness_max=1s", "alarms.recover_after=200ms"];
    let cluster = JobTrackers::start(&settings);
    let run = |arguments: &[&str]| capture(raftsman(arguments).env("RAFTSMAN_ADDR", cluster.addresses()));
    let (url, bodies) = webhook();
    cluster.json(&["alarm", "set-target", "ops", "--type", "webhook", "--url", &url]);
    let worker = [
        "tasktracker",
        "run",
        "-g",
        "night shift",
        "--runner",
        "shell",
        "--script-from-payload",
        "--concurrency",
        "8",
    ];
    let _worker = Process::spawn("worker", raftsman(&worker).env("RAFTSMAN_ADDR", cluster.addresses()));
    let mut expected = BTreeSet::new();
    for (task, rule, mut job) in jobs() {
        (job["task_id"], job["node_group"]) = (task.into(), "night shift".into());
        if job["steps"].is_null() {
            job["kind"] = "sh".into();
            job.as_object_mut().unwrap().entry("payload").or_insert("true".into());
        }
        let file = cluster.directory().join("job.json");
        std::fs::write(&file, job.to_string()).unwrap();
        cluster.json(&["job", "submit", "-f", file.to_str().unwrap()]);
        expected.extend((!rule.is_empty()).then(|| (rule.to_owned(), task.to_owned())));
    }

    let problems = || cluster.json(&["job", "problems"]).to_string();
    wait::until("the list to have every job", || {
        let listed = problems();
        if expected.iter().all(|(_, task)| listed.contains(&format!("\"{task}\""))) {
            Ok(())
        } else {
            Err(listed)
        }
    });
    let (code, report, _) = run(&["doctor"]);
    assert!(
        code == 8 && report.contains("raftsman gate release orders") && report.contains("1 pending"),
        "{report}"
    );

    // The raised alarms by their `dedup_key`, because a shared alarm may name another job when it recovers.
    let mut open = BTreeMap::new();
    while !expected.is_empty() || !open.is_empty() {
        let body =
            bodies.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("no news of {expected:?} or {open:?}"));
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let task = text(&body["job"]["task_id"]).replace("charge", "ship");
        if body["state"] == "recovered" {
            open.remove(&text(&body["dedup_key"]));
        } else if expected.remove(&(text(&body["rule"]), task)) {
            let advice = text(&body["text"]);
            let command = advice.rsplit('`').nth(1).unwrap().replacen("raftsman", RAFTSMAN, 1);
            let command = command.replace("<new limit>", "2");
            let mut shell = isolated_command("bash");
            let (code, _, error) =
                capture(shell.args(["-c", &command]).env("RAFTSMAN_ADDR", cluster.addresses()));
            assert_eq!(code, 0, "{advice}: {error}");
            open.insert(text(&body["dedup_key"]), advice);
        }
    }
    for task in ["ship", "billing", "deploy"] {
        let job = || cluster.json(&["job", "get", "--task-id", task, "-g", "night shift"]);
        wait::until(&format!("{task} to succeed"), || {
            !job()["counts"]["succeeded"].is_null() && job()["counts"]["succeeded"] != 0
        });
    }
    cluster.json(&["job", "terminate", "--task-id", "migration", "-g", "night shift"]);
}
