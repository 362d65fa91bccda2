//! Tests `job upcoming`, `job list --count-by`, and what a failed `job export` leaves.

use serde_json::{Value, json};

use crate::support::DevCluster;

fn tasks(runs: &Value) -> Vec<&str> {
    runs.as_array().expect("a list").iter().filter_map(|run| run["task_id"].as_str()).collect()
}

#[test]
fn upcoming_lists_a_range_with_time_zones_suspensions_and_pauses() {
    let dev = DevCluster::start();
    dev.succeed(&[
        "job",
        "submit",
        "sh",
        "--task-id",
        "nightly",
        "--cron",
        "30 2 * * *",
        "--tz",
        "Europe/Berlin",
    ]);
    dev.ok("job submit sh --task-id held --cron @daily");
    dev.ok("job submit sh -g stock --task-id once --at 2099-03-28T12:00:00Z");
    dev.ok("job submit sh -g soon --task-id soon --in 1h");
    dev.ok("job suspend held");
    dev.ok("group pause stock");
    let range = "job upcoming --from 2099-03-28T00:00:00Z --to 2099-03-30T00:30:00Z";
    assert_eq!(tasks(&dev.json(range)), ["nightly", "once", "nightly"]);
    assert_eq!(tasks(&dev.json(&format!("{range} -n 1"))), ["nightly"]);
    let (code, table, notes) = dev.run_line(range);
    // The clocks go forward on that Sunday.
    assert!(code == 0 && table.contains("Sun 2099-03-29 03:30:00 +02:00"), "{table}");
    assert!(
        table.contains("waits: the group is paused") && notes.contains("1 schedule is suspended"),
        "{table}{notes}"
    );
    assert_eq!(tasks(&dev.json("job upcoming -g soon --to +2h")), ["soon"]);
    assert_eq!(dev.json("job upcoming -g soon --from +2h"), json!([]));
    let (code, _, error) = dev.run_line("job upcoming --from +2h --to +1h");
    assert!(code == 2 && error.contains("--to"), "{code}: {error}");
}

#[test]
fn count_by_counts_every_match_whatever_the_limit() {
    let dev = DevCluster::start();
    for (kind, task) in [("mail", "a"), ("sync", "b"), ("sync", "c")] {
        dev.ok(&format!("job submit {kind} -g flood --task-id {task}"));
    }
    let count = "job list -g flood --state waiting --state ready --count-by kind,submitter";
    let row = |count, kind| json!({"count": count, "kind": kind, "submitted_by": ""});
    assert_eq!(dev.json(count), json!([row(2, "sync"), row(1, "mail")]));
    assert_eq!(dev.json(&format!("{count} -n 1")), json!([row(2, "sync")]));
}

#[test]
fn failed_export_prints_nothing_and_leaves_the_file() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let file = folder.path().join("jobs.yaml");
    std::fs::write(&file, "old").expect("the file is written");
    let address = crate::support::unused_address();
    let export = ["job", "export", "--addr", &address, "--request-timeout", "100ms"];
    for flags in [&[][..], &["--file", file.to_str().expect("the path is text")]] {
        let (code, stdout, _) = crate::support::offline(&[&export[..], flags].concat());
        assert!(code != 0 && stdout.is_empty(), "{code}: {stdout}");
    }
    assert_eq!(std::fs::read_to_string(file).expect("the file exists"), "old");
}
