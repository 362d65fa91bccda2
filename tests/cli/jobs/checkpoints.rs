//! Tests the job commands for checkpoints, signals, at-most-once jobs and fixed delays.

use raftsman_test_kit::wait;

use crate::support::{DevCluster, offline};

/// Runs a command, and checks its exit code and that it prints a text to either stream.
#[track_caller]
fn check(dev: &DevCluster, line: &str, expected_code: i32, text: &str) {
    let (code, stdout, stderr) = dev.run_line(line);
    let has_text = stdout.contains(text) || stderr.contains(text);
    assert!(code == expected_code && has_text, "{line}: {code}: {stdout}{stderr}");
}

#[test]
fn parked_run_is_shown_signalled_and_retried_from_the_start() {
    let dev = DevCluster::start();
    let checkpoint = format!("'{}' checkpoint", env!("CARGO_BIN_EXE_raftsman"));
    let script = format!("{checkpoint} once long -- seq 500; {checkpoint} receive paid; exit 1");
    let job = dev.succeed(&["job", "submit", "sh", "--task-id", "order", "--payload", &script, "-o", "id"]);
    let job = job.trim();
    let wait_until_parked = || {
        wait::until("the run is parked", || {
            dev.ok("job runs order").contains("WAITING (parked)").then_some(())
        })
    };
    wait_until_parked();
    check(&dev, "job get order", 0, "for the signal \"paid\", at most until");
    check(&dev, "job steps order", 0, &format!("`raftsman job checkpoints {job}/0"));
    check(&dev, "job checkpoints --task-id order long --raw", 0, "499\n500");
    check(&dev, "job checkpoints order paid --raw", 6, "is PENDING");
    check(&dev, "job checkpoints order missing", 3, "missing");
    check(&dev, "job checkpoints order --raw", 2, "needs the name");

    for _ in 0..2 {
        check(&dev, "job signal --task-id order other --request-id first", 0, "SENT");
    }
    assert_eq!(dev.ok("job checkpoints order").matches("UNREAD").count(), 1);
    assert_eq!(dev.ok("job checkpoints order -o id"), "long\npaid");
    dev.ok(&format!("job signal {job}/0 paid --payload -17"));
    check(&dev, "job wait order", 7, job);
    assert_eq!(dev.json("job checkpoints order paid")["checkpoints"][0]["value"], -17);
    check(&dev, "job signal order paid", 6, "SIGNAL_REJECTED");

    // An ordinary retry finds the received signal, whereas a retry from the start waits for another one.
    dev.ok(&format!("job retry {job}/0"));
    check(&dev, &format!("job wait {job}/1 --timeout 1m"), 7, job);
    dev.ok(&format!("job retry {job}/1 --from-start"));
    wait_until_parked();
}

#[test]
fn at_most_once_and_fixed_delay_are_set_by_flags_and_job_files() {
    let dev = DevCluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("jobs.yaml").display().to_string();
    dev.ok(
        "job submit echo --task-id poll --every 1h --first 2100-01-01T00:00:00Z --fixed-delay --at-most-once \
         --count-runs",
    );
    check(&dev, "job get poll", 0, "1h after each run");
    check(&dev, "job get poll", 0, "At most once:");
    check(&dev, "job update poll --retries 1", 2, "cannot be combined with retries");
    for line in ["submit echo", "submit echo --cron @daily", "update poll --cron @daily"] {
        check(&dev, &format!("job {line} --fixed-delay"), 2, "--fixed-delay");
    }

    std::fs::write(&file, dev.ok("job export")).expect("the file is written");
    let (apply, diff) = (format!("apply -f {file}"), format!("diff -f {file}"));
    dev.ok(&apply);
    for (flag, field) in [
        ("at-most-once", "at_most_once"),
        ("fixed-delay", "repeat.fixed_delay"),
        ("count-runs", "repeat.count_runs"),
    ] {
        for undo in [&apply, &format!("job update poll --{flag}")] {
            dev.ok(&format!("job update poll --no-{flag}"));
            check(&dev, &diff, 1, field);
            dev.ok(undo);
            dev.ok(&diff);
        }
    }

    let steps =
        "[{name: wait, signal: paid}, {name: ship, kind: echo, payload_from: wait, at_most_once: true}]";
    std::fs::write(&file, format!("jobs: [{{task_id: order, node_group: default, steps: {steps}}}]"))
        .expect("the file is written");
    dev.ok(&apply);
    check(&dev, "job export --task-id order", 0, "signal: paid");
    check(&dev, "job export --task-id order", 0, "at_most_once: true");
    dev.ok("job signal order paid --payload parcel");
    check(&dev, "job wait order", 0, "parcel");
}

#[test]
fn at_most_once_jobs_are_imported_and_a_restore_says_that_they_will_not_run_late() {
    let dev = DevCluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let (table, snapshot) = (path("lts_wjq_trade.csv"), path("snapshot"));
    std::fs::write(&table, "task_id,task_tracker_node_group,max_retry_times\npay,trade,0\nmail,trade,3\n")
        .expect("the file is written");
    check(&dev, &format!("import lts {table} --at-most-once"), 0, "NOT_AT_MOST_ONCE");
    assert_eq!(dev.json("job get pay")["spec"]["at_most_once"], true);
    assert_eq!(dev.json("job get mail")["spec"]["retries_max"], 3);

    dev.ok(&format!("snapshot save {snapshot}"));
    let (code, _, stderr) =
        offline(&["snapshot", "restore", &snapshot, "--missed", "run-once", "--data-dir", &path("node")]);
    assert!(
        code == 0 && stderr.contains("run late unless") && stderr.contains("job list --held"),
        "{stderr}"
    );
}
