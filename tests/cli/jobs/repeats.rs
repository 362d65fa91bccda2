//! Tests that no command repeats a success unasked, and that a job file runs as it is written.

use std::fs;

use tempfile::TempDir;

use crate::support::DevCluster;

/// A cluster, a job file, and a ledger to which `>> LEDGER` in that file appends.
struct Project {
    dev: DevCluster,
    directory: TempDir,
}

impl Project {
    fn new() -> Project {
        Project { dev: DevCluster::start(), directory: tempfile::tempdir().expect("a temporary directory") }
    }

    /// Returns the exit code and the messages.
    fn apply(&self, text: &str, flags: &str) -> (i32, String) {
        let (file, ledger) = (self.directory.path().join("jobs.yaml"), self.directory.path().join("ledger"));
        fs::write(&file, text.replace("LEDGER", &ledger.display().to_string()))
            .expect("the file is writable");
        let (code, _, stderr) = self.dev.run_line(format!("apply -f {} {flags}", file.display()).trim_end());
        (code, stderr)
    }

    /// Applies the file, waits for its job, and returns the ledger.
    fn run(&self, text: &str, flags: &str) -> String {
        let (code, stderr) = self.apply(text, flags);
        assert_eq!(code, 0, "{stderr}");
        self.dev.ok("job wait payout");
        fs::read_to_string(self.directory.path().join("ledger")).unwrap_or_default().replace('\n', " ")
    }

    #[track_caller]
    fn expect_refusal(&self, text: &str, code: i32, message: &str) {
        let (actual, stderr) = self.apply(text, "");
        assert!(actual == code && stderr.contains(message), "{actual}: {stderr}");
    }
}

const PAYOUT: &str = "jobs:
- name: payout
  steps:
  - {name: pay, command: echo pay >> LEDGER}
  - {name: mail, after: pay, command: echo mial >> LEDGER}
";

#[test]
fn edit_repeats_only_the_steps_that_it_names_unless_it_is_confirmed() {
    let project = Project::new();
    assert_eq!(project.run(PAYOUT, ""), "pay mial ");
    let corrected = PAYOUT.replace("mial", "mail");
    project.expect_refusal(&corrected, 6, "the plan is to repeat step pay, repeat step mail");
    assert_eq!(project.run(&corrected, "--allow-repeat"), "pay mial pay mail ");
    assert_eq!(project.run(&corrected.replace("echo pay", "echo tip"), ""), "pay mial pay mail tip mail ");
}

#[test]
fn new_node_group_or_removed_schedule_needs_a_confirmation() {
    let project = Project::new();
    let migration = "jobs: [{name: payout, command: echo once >> LEDGER}]";
    assert_eq!(project.run(migration, ""), "once ");
    project.expect_refusal(&migration.replace("command", "group: other, command"), 6, "STATE_NOT_MOVED");
    assert_eq!(project.apply("jobs: [{name: close, cron: 0 0 31 12 *, kind: echo}]", "").0, 0);
    project.expect_refusal("jobs: [{name: close, kind: echo}]", 6, "SCHEDULE_REMOVED");
}

#[test]
fn workflow_that_ran_without_the_defaults_stays_ended() {
    let project = Project::new();
    assert_eq!(project.run(PAYOUT, ""), "pay mial ");
    let with_defaults = format!("defaults: {{env: {{STAGE: production}}}}\n{PAYOUT}");
    assert_eq!(project.run(&with_defaults, ""), "pay mial ");
    project.expect_refusal(&with_defaults.replace("mial", "mail"), 6, "would repeat its successful steps");
}

#[test]
fn mistake_in_a_file_is_an_error_only_in_new_work() {
    let project = Project::new();
    let job = |word: &str| {
        format!(
            "jobs: [{{name: payout, kind: echo, content_type: application/json, payload: {{all: {word}}}}}]"
        )
    };
    project.expect_refusal(&job("False"), 2, "False is sent as text");
    project.run(&job("'False'"), "");
    assert_eq!(project.apply(&job("False"), "").0, 0);
    assert_eq!(project.apply(&job("False"), "--check").0, 2);
}

#[test]
fn backfill_and_bulk_retry_leave_out_successes() {
    let dev = DevCluster::start();
    dev.succeed(&["job", "submit", "echo", "--task-id", "yearly", "--cron", "0 0 1 1 *"]);
    let backfill = |flags: &str| dev.json(&format!("job backfill yearly --from 2020-01-01{flags}"));
    dev.ok(&format!("job wait {}", backfill(" --to 2020-01-01")["job_id"].as_str().unwrap()));
    assert_eq!(backfill(" --to 2021-01-01 --dry-run")["planned_times"]["count"], 1);
    assert_eq!(backfill(" --to 2021-01-01 --allow-repeat")["planned_times"]["count"], 2);

    dev.ok("job submit echo --task-id once --wait");
    let retry = "job bulk retry --queue finished --task-id once --yes";
    let (code, stdout, _) = dev.run_line(retry);
    assert!(code == 6 && stdout.contains("PRECONDITION_FAILED"), "{stdout}");
    dev.ok(&format!("{retry} --allow-repeat"));
}

#[test]
fn submit_does_not_pass_off_other_work_as_its_own() {
    let dev = DevCluster::start();
    let submit = |rest: &str| dev.run_line(&format!("job submit {rest} --task-id report --in 1h")).0;
    assert_eq!(submit("echo --payload march"), 0);
    assert_eq!(submit("echo --payload march"), 0);
    assert_eq!(submit("echo --payload april"), 6);
    assert_eq!(submit("echo --payload april --on-conflict ignore"), 0);
    assert_eq!(submit("erase --payload march --on-conflict ignore"), 6);
}

#[test]
fn submit_with_another_schedule_is_a_conflict() {
    let dev = DevCluster::start();
    for (name, first, second, expected) in [
        ("a", "--cron @yearly", "--cron @yearly", 0),
        ("a", "--cron @yearly", "--cron @monthly", 6),
        ("a", "--cron @yearly", "--cron @yearly --tz Asia/Tokyo", 6),
        ("a", "--cron @yearly", "--cron @monthly --on-conflict ignore", 0),
        ("b", "--every 1h", "--every 1h", 0),
        ("b", "--every 1h", "--every 2h", 6),
        ("c", "--at 2091-01-01T00:00:00Z", "--at 2092-01-01T00:00:00Z", 6),
        ("d", "--in 1h", "--in 1h", 0),
        ("d", "--in 1h", "--cron @yearly", 6),
    ] {
        dev.ok(&format!("job submit echo --name {name} {first}"));
        let (code, _, stderr) = dev.run_line(&format!("job submit echo --name {name} {second}"));
        assert_eq!(
            (code, stderr.contains("another schedule")),
            (expected, expected != 0),
            "{second}: {stderr}"
        );
    }
}
