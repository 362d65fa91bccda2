//! Tests the commands and flags for workflows, shards, labels and backfills. The cases share one cluster.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::{DevCluster, raftsman};

const RELEASE: &str = "
task_id: release
node_group: default
steps:
  - {name: build, kind: echo, shards: 2}
  - name: deploy
    after: [build]
    steps:
      - {name: confirm, approval: true}
      - {name: publish, kind: echo, after: [confirm]}
";

#[test]
fn workflows_are_submitted_followed_and_repaired() {
    let dev = DevCluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("release.yaml");
    std::fs::write(&file, RELEASE).expect("the directory is writable");
    let file = file.to_str().expect("the path is text");

    approved_workflow_succeeds(&dev, file);
    rejected_workflow_fails_until_its_step_is_skipped(&dev, file);
    bulk_actions_grant_no_approval(&dev, directory.path());
    failed_shards_are_listed(&dev);
    sharding_and_labels_are_updated(&dev);
    backfill_covers_whole_days_in_the_zone_of_the_job(&dev);
}

fn approved_workflow_succeeds(dev: &DevCluster, file: &str) {
    let job = ok(dev, &format!("job submit -f {file} --param version=7 -o id"));
    assert_eq!(json_of(dev, &format!("job get {job}"))["spec"]["params"], json!({"version": "7"}));
    assert!(ok(dev, &format!("job get {job}")).contains("build, deploy;"));
    assert_eq!(run(dev, &format!("job approve {job} build")).0, 6);
    let (code, _, stderr) = run(dev, &format!("job approve {job} biuld"));
    assert!(code == 3 && stderr.contains("its steps are build, deploy"), "{stderr}");

    assert_eq!(decide_while_watching(dev, &job, "job approve --task-id release deploy/confirm"), Some(0));
    assert_eq!(ok(dev, &format!("job steps {job} -o id")), "build\ndeploy\ndeploy/confirm\ndeploy/publish");
    assert!(ok(dev, &format!("job steps {job}")).contains("└─ publish"));
    assert_eq!(json_of(dev, &format!("job steps {job}"))["nested"][0]["parent"]["step"], "deploy");
    assert_eq!(run(dev, &format!("job approve {job} deploy/confirm")).0, 6);
    assert!(ok(dev, "job list").contains("release/build[1]"));
    assert_eq!(ok(dev, "job list --top-level -o id"), job);
    assert_eq!(ok(dev, "job list --top-level --queue finished -o id"), format!("{job}/0"));
}

fn rejected_workflow_fails_until_its_step_is_skipped(dev: &DevCluster, file: &str) {
    let job = ok(dev, &format!("job submit -f {file} --task-id hotfix -o id"));
    let reject = format!("job approve {job} deploy/confirm --reject");
    assert_eq!(decide_while_watching(dev, &job, &reject), Some(7));
    assert_eq!(ok(dev, &format!("job steps {job} --failed -o id")).lines().next(), Some("deploy"));
    assert!(ok(dev, &format!("job explain {job}")).contains("deploy"));
    assert!(ok(dev, &format!("job steps {job}")).contains("was not approved"));
    assert!(ok(dev, &format!("job explain {job} --step deploy/confirm")).contains("Step confirm: it failed"));

    let retry = ok(dev, &format!("job retry {job}/0 --skip deploy -o id"));
    ok(dev, &format!("job wait {retry} --timeout 60s"));
    assert_eq!(json_of(dev, &format!("job steps {retry}"))["steps"][1]["state"], "SKIPPED");
}

/// Watches a job, runs `decision` once the approval is waiting, and returns the exit code of the watch.
fn decide_while_watching(dev: &DevCluster, job: &str, decision: &str) -> Option<i32> {
    let mut watch = raftsman(&["job", "steps", job, "--watch", "--timeout", "60s"])
        .env("RAFTSMAN_ADDR", &dev.address)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary is built");
    let mut is_decided = false;
    for line in BufReader::new(watch.stdout.take().expect("it is piped")).lines() {
        let line = line.expect("it prints text");
        assert!(!line.contains('\u{1b}'), "a pipe gets no terminal codes: {line:?}");
        if line.contains("deploy/confirm  RUNNING") && !is_decided {
            ok(dev, decision);
            is_decided = true;
        }
    }
    let status = watch.wait().expect("it was started");
    assert!(is_decided, "the approval never appeared");
    status.code()
}

fn bulk_actions_grant_no_approval(dev: &DevCluster, directory: &Path) {
    let file = directory.join("review.yaml");
    std::fs::write(&file, "{task_id: review, node_group: reviews, steps: [{name: sign, approval: true}]}")
        .expect("the directory is writable");
    let job = ok(dev, &format!("job submit -f {} -o id", file.display()));
    for action in ["resume", "trigger"] {
        let (_, stdout, stderr) = run(dev, &format!("job bulk {action} -g reviews --yes"));
        assert!(stdout.contains("AWAITING_APPROVAL"), "{action}: {stdout}{stderr}");
    }
    ok(dev, &format!("job approve {job} sign"));
    ok(dev, &format!("job wait {job} --timeout 60s"));
}

fn failed_shards_are_listed(dev: &DevCluster) {
    let submit = ["job", "submit", "sh", "--task-id", "sharded", "--shards", "3", "--wait", "--payload"];
    let (code, _, stderr) = dev.told(&[&submit[..], &["test $RAFTSMAN_SHARD_INDEX != 1"]].concat());
    assert!(code == 7 && stderr.contains("raftsman job steps"), "{stderr}");
    let failed = json_of(dev, "job steps --task-id sharded --step shards --failed");
    assert_eq!((failed.as_array().map(Vec::len), &failed[0]["index"]), (Some(1), &json!(1)));
    assert_eq!(ok(dev, "job steps --task-id sharded -o id"), "shards\nshards[1]");
    let child = ok(dev, &format!("job get {}", failed[0]["job_id"].as_str().expect("a child has an id")));
    assert!(child.contains("step shards, index 1"), "{child}");
}

fn sharding_and_labels_are_updated(dev: &DevCluster) {
    let job = ok(dev, "job submit echo --in 1d --shards 4 --label gpu=a100 --sticky-key acme -o id");
    ok(dev, &format!("job update {job} --parallel 2 --tolerate all"));
    let shown = ok(dev, &format!("job get {job}"));
    for text in ["4 shards, at most 2 at a time, all may fail", "gpu=a100", "acme"] {
        assert!(shown.contains(text), "{text} is missing from:\n{shown}");
    }
    ok(dev, &format!("job update {job} --no-sharding --clear-labels --sticky-key="));
    let shown = ok(dev, &format!("job get {job}"));
    assert!(!["Sharding:", "Labels:", "Sticky key:"].iter().any(|label| shown.contains(label)), "{shown}");
}

fn backfill_covers_whole_days_in_the_zone_of_the_job(dev: &DevCluster) {
    let job = ok(dev, "job submit echo --cron @daily --tz Asia/Shanghai -o id");
    let backfill = format!("job backfill {job} --from 2024-04-01 --to 2024-04-03");
    let plan = json_of(dev, &format!("{backfill} --dry-run"));
    assert_eq!((&plan["outcome"], &plan["job_id"]), (&json!("DRY_RUN"), &Value::Null));
    assert_eq!(
        plan["planned_times"],
        json!({"count": 3, "first_time": "2024-03-31T16:00:00.000Z", "last_time": "2024-04-02T16:00:00.000Z"})
    );
    let started = ok(dev, &format!("{backfill} --parallel 3 -o id"));
    assert!(ok(dev, &format!("job steps {started} --watch --timeout 60s")).contains("SUCCEEDED  3/3"));
}

/// Runs a command whose arguments have no spaces, and returns its exit code, stdout and stderr.
fn run(dev: &DevCluster, line: &str) -> (i32, String, String) {
    dev.told(&line.split(' ').collect::<Vec<_>>())
}

fn ok(dev: &DevCluster, line: &str) -> String {
    let (code, stdout, stderr) = run(dev, line);
    assert_eq!(code, 0, "{line}: {stdout}{stderr}");
    stdout.trim().to_owned()
}

fn json_of(dev: &DevCluster, line: &str) -> Value {
    serde_json::from_str(&ok(dev, &format!("{line} -o json"))).expect("the output is one JSON document")
}
