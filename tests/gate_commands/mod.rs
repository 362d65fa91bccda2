//! Tests the gate commands, and the flags and file fields for gates, debounce and timing. The cases share one cluster.

use serde_json::{Value, json};

use crate::DevCluster;

const JOBS: &str = "
defaults: {node_group: files}
jobs:
  - task_id: payroll
    kind: echo
    cron: {expression: '0 9 1 * *', calendar: office, shift: +4}
    gate: {name: ledger, key: 007, limits: {ordered: true}}
  - {task_id: poll, kind: echo, repeat: {interval: 1d}, start_time: '2020-01-01T00:00:00Z', spread: 5m}
  - task_id: close
    cron: {expression: '0 2 1 1 *'}
    steps: [{name: call, kind: echo, gate: {name: api, limits: {total_rate: 100/s}}}]
";

#[test]
fn gates_and_timing_are_managed_from_the_command_line() {
    let dev = DevCluster::start();
    ok(&dev, "calendar set office --weekend sat,sun");
    limits_and_overrides_are_merged(&dev);
    halted_key_is_shown_and_released(&dev);
    debounce_needs_a_task_id(&dev);
    gate_and_timing_are_updated_and_removed(&dev);
    exported_jobs_apply_unchanged(&dev);
}

fn limits_and_overrides_are_merged(dev: &DevCluster) {
    assert_eq!(run(dev, "gate show exports").0, 3);
    assert_eq!(run(dev, "gate set exports --unset rate").0, 3);
    assert_eq!(json_of(dev, "gate set exports --concurrency 4")["outcome"], "CREATED");
    ok(dev, "gate set exports --total-rate 30/minute");
    assert!(ok(dev, "gate list").contains("4 per key, 30/m in total"));
    ok(dev, "gate set exports --key 007 --concurrency 9");
    ok(dev, "gate set exports --key 007 --weight 3");
    let key = &json_of(dev, "gate show exports --key 007")["key"];
    assert_eq!((&key["key"], &key["limits"]), (&json!("007"), &json!({"concurrency": 9, "weight": 3})));
    ok(dev, "gate set exports --key 007 --clear");
    assert!(!ok(dev, "gate show exports").contains("007"));
    ok(dev, "gate delete exports");
    assert_eq!(run(dev, "job submit echo --gate exports").0, 3);
}

fn halted_key_is_shown_and_released(dev: &DevCluster) {
    ok(dev, "gate set orders --ordered --on-failure halt");
    assert_eq!(run(dev, "job submit sh --payload false --gate orders --key -17 --wait").0, 7);
    let next = ok(dev, "job submit echo --gate orders --key -17 -o id");
    assert!(ok(dev, &format!("job get {next}")).contains("is halted"));
    assert_eq!(json_of(dev, "gate show orders")["halted_keys"][0]["key"], "-17");
    assert_eq!(run(dev, "gate delete orders").0, 6);
    assert_eq!(json_of(dev, "gate release orders --key -17")["outcome"], "RELEASED");
    ok(dev, &format!("job wait {next} --timeout 60s"));
}

fn debounce_needs_a_task_id(dev: &DevCluster) {
    let (code, _, stderr) = run(dev, "job submit echo --debounce 1h");
    assert!(code == 2 && stderr.contains("--task-id"), "{stderr}");
    let submit = "job submit echo --task-id reindex --debounce 1h..2h --payload";
    let job = ok(dev, &format!("{submit} first -o id"));
    assert_eq!(json_of(dev, &format!("{submit} second"))["outcome"], "REPLACED");
    assert!(ok(dev, &format!("job get {job}")).contains("1h after the latest submit, at most 2h"));
}

fn gate_and_timing_are_updated_and_removed(dev: &DevCluster) {
    let timing = "--tz Asia/Shanghai --calendar office --shift -1 --start 2090-01-01T08:00 --spread 5m";
    let job =
        ok(dev, &format!("job submit echo --cron @monthly {timing} --gate g --gate-concurrency 2 -o id"));
    assert!(ok(dev, "job schedules -o wide").contains("office, shift -1"));
    ok(dev, &format!("job update {job} --key acme --shift +4 --end 2091-01-01T00:00 --tz UTC"));
    let shown = ok(dev, &format!("job get {job}"));
    let window = "from 2090-01-01T00:00:00.000Z until 2091-01-01T00:00:00.000Z";
    for part in ["g (declares 2 per key)", "acme", "office, shift +4", "(Asia/Shanghai)", window] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    ok(dev, &format!("job update {job} --no-gate --no-calendar --no-start --no-end --no-spread"));
    let shown = ok(dev, &format!("job get {job}"));
    assert!(
        !["Gate:", "Calendar:", "Window:", "Spread:"].iter().any(|label| shown.contains(label)),
        "{shown}"
    );
    assert_eq!(run(dev, &format!("job update {job} --key acme")).0, 2);
}

fn exported_jobs_apply_unchanged(dev: &DevCluster) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("jobs.yaml");
    let file = path.display();
    std::fs::write(&path, JOBS).expect("the directory is writable");
    ok(dev, &format!("apply -f {file} --check"));
    ok(dev, &format!("apply -f {file}"));
    ok(dev, &format!("diff -f {file}"));
    let exported = ok(dev, "job export -g files");
    for part in ["shift: 4", "key: \"007\"", "start_time:", "total_rate:"] {
        assert!(exported.contains(part), "{part}: {exported}");
    }
    assert!(!exported.contains("first_time"), "{exported}");
    std::fs::write(&path, exported).expect("the directory is writable");
    ok(dev, &format!("diff -f {file}"));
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
