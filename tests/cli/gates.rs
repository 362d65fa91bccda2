//! Tests the gate commands, and the flags and file fields for gates, debounce and timing. The cases share one cluster.

use raftsman_test_kit::wait;
use serde_json::json;

use crate::support::DevCluster;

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
    steps: [{name: call, kind: echo, gate: {name: api, limits: {total_rate: 100/s, breaker: {failures: 5, probe: 1s..1m}}}}]
";

#[test]
fn gates_and_timing_are_managed_from_the_command_line() {
    let dev = DevCluster::start();
    dev.ok("calendar set office --weekend sat,sun");
    limits_and_overrides_are_merged(&dev);
    halted_key_is_shown_and_released(&dev);
    breaker_is_kept_shown_reset_and_removed(&dev);
    debounce_needs_a_task_id(&dev);
    gate_and_timing_are_updated_and_removed(&dev);
    exported_jobs_apply_unchanged(&dev);
}

fn limits_and_overrides_are_merged(dev: &DevCluster) {
    assert_eq!(dev.run_line("gate show exports").0, 3);
    assert_eq!(dev.run_line("gate set exports --unset rate").0, 3);
    assert_eq!(dev.json("gate set exports --concurrency 4")["outcome"], "CREATED");
    dev.ok("gate set exports --total-rate 30/minute");
    assert!(dev.ok("gate list").contains("4 per key, 30/m in total"));
    dev.ok("gate set exports --key 007 --concurrency 9");
    dev.ok("gate set exports --key 007 --weight 3");
    let key = &dev.json("gate show exports --key 007")["key"];
    assert_eq!((&key["key"], &key["limits"]), (&json!("007"), &json!({"concurrency": 9, "weight": 3})));
    dev.ok("gate set exports --key 007 --clear");
    assert!(!dev.ok("gate show exports").contains("007"));
    dev.ok("gate delete exports");
    assert_eq!(dev.run_line("job submit echo --gate exports").0, 3);
}

fn halted_key_is_shown_and_released(dev: &DevCluster) {
    dev.ok("gate set orders --ordered --on-failure halt");
    assert_eq!(dev.run_line("job submit sh --payload false --gate orders --key -17 --wait").0, 7);
    let next = dev.ok("job submit echo --gate orders --key -17 -o id");
    assert!(dev.ok(&format!("job get {next}")).contains("is halted"));
    assert_eq!(dev.json("gate show orders")["halted_keys"][0]["key"], "-17");
    assert_eq!(dev.run_line("gate delete orders").0, 6);
    assert_eq!(dev.json("gate release orders --key -17")["outcome"], "RELEASED");
    dev.ok(&format!("job wait {next} --timeout 60s"));
}

fn breaker_is_kept_shown_reset_and_removed(dev: &DevCluster) {
    assert_eq!(dev.run_line("gate set hooks --probe 1h").0, 2);
    dev.ok("job submit echo --gate hooks --gate-breaker 2 --wait");
    dev.ok("job submit echo --gate hooks --gate-concurrency 3 --wait");
    dev.ok("gate set hooks --probe 1h..2h");
    assert!(dev.ok("gate list").contains("3 per key, breaker 2 (probe 1h..2h)"));
    for (release, outcome) in
        [("gate release hooks --breaker", "RESET"), ("gate set hooks --unset breaker", "UPDATED")]
    {
        for _ in 0..2 {
            let later =
                dev.run(&["job", "submit", "sh", "--payload", "exit 75", "--gate", "hooks", "--wait"]);
            assert_eq!(later.0, 7, "{later:?}");
        }
        let held = dev.ok("job submit echo --gate hooks -o id");
        let explained = dev.ok(&format!("job explain {held}"));
        assert!(
            ["has tripped", "next probe", "--breaker"].iter().all(|part| explained.contains(part)),
            "{explained}"
        );
        assert!(dev.ok("gate show hooks").contains("tripped, next probe"));
        assert!(dev.run(&["gate", "release", "hooks", "--key", ""]).2.contains("add --breaker"));
        assert_eq!(dev.json(release)["outcome"], outcome);
        dev.ok(&format!("job wait {held} --timeout 60s"));
    }
    assert_eq!(dev.json("gate release hooks --breaker")["outcome"], "UNCHANGED");

    // The second failure trips the key, and its run is then ready, but it is no probe for an hour.
    dev.ok("gate set outage --breaker 2 --probe 1h");
    let failing = ["job", "submit", "sh", "--payload", "echo refused >&2; exit 75", "--gate", "outage"];
    dev.run(&[&failing[..], &["--wait"]].concat());
    let held = dev.succeed(&[&failing[..], &["--retries", "1", "--backoff", "1ms", "-o", "id"]].concat());
    let held = held.trim();
    let shown = wait::until("the run waits for the breaker", || {
        Some(dev.ok(&format!("job get {held}"))).filter(|shown| shown.contains("Problem:"))
    });
    assert!(!shown.lines().any(|line| line.ends_with("last error")), "{shown}");
    dev.ok(&format!("job cancel {held}"));
}

fn debounce_needs_a_task_id(dev: &DevCluster) {
    let (code, _, stderr) = dev.run_line("job submit echo --debounce 1h");
    assert!(code == 2 && stderr.contains("--task-id"), "{stderr}");
    let submit = "job submit echo --task-id reindex --debounce 1h..2h --payload";
    let job = dev.ok(&format!("{submit} first -o id"));
    assert_eq!(dev.json(&format!("{submit} second"))["outcome"], "REPLACED");
    assert!(dev.ok(&format!("job get {job}")).contains("1h after the latest submit, at most 2h"));
}

fn gate_and_timing_are_updated_and_removed(dev: &DevCluster) {
    let timing = "--tz Asia/Shanghai --calendar office --shift -1 --start 2090-01-01T08:00 --spread 5m";
    let job =
        dev.ok(&format!("job submit echo --cron @monthly {timing} --gate g --gate-concurrency 2 -o id"));
    assert!(dev.ok("job schedules -o wide").contains("office, shift -1"));
    dev.ok(&format!("job update {job} --key acme --shift +4 --end 2091-01-01T00:00 --tz UTC"));
    let shown = dev.ok(&format!("job get {job}"));
    let window = "from 2090-01-01T00:00:00.000Z until 2091-01-01T00:00:00.000Z";
    for part in ["g (declares 2 per key)", "acme", "office, shift +4", "(Asia/Shanghai)", window] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    dev.ok(&format!("job update {job} --no-gate --no-calendar --no-start --no-end --no-spread"));
    let shown = dev.ok(&format!("job get {job}"));
    assert!(
        !["Gate:", "Calendar:", "Window:", "Spread:"].iter().any(|label| shown.contains(label)),
        "{shown}"
    );
    assert_eq!(dev.run_line(&format!("job update {job} --key acme")).0, 2);
}

fn exported_jobs_apply_unchanged(dev: &DevCluster) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("jobs.yaml");
    let file = path.display();
    std::fs::write(&path, JOBS).expect("the directory is writable");
    dev.ok(&format!("apply -f {file} --check"));
    dev.ok(&format!("apply -f {file}"));
    dev.ok(&format!("diff -f {file}"));
    let exported = dev.ok("job export -g files");
    for part in ["shift: 4", "key: \"007\"", "start_time:", "total_rate:"] {
        assert!(exported.contains(part), "{part}: {exported}");
    }
    assert!(!exported.contains("first_time"), "{exported}");
    std::fs::write(&path, exported).expect("the directory is writable");
    dev.ok(&format!("diff -f {file}"));
}
