//! Tests `raftsman apply`, `raftsman diff` and `raftsman job export`.

use raftsman_test_kit::Process;
use serde_json::Value;

use crate::support::{DevCluster, capture, input, raftsman, unused_address, words};

const EVERY_FIELD: &str = include_str!("every_field.yaml");
const PASSWORD: &str = "5ec2e7-hunter2";

/// Runs a command with a job file on standard input, and returns its exit code, stdout and stderr.
fn with_file(address: &str, line: &str, file: &str, password: &str) -> (i32, String, String) {
    let arguments: Vec<&str> = line.split(' ').chain(["-f", "-"]).collect();
    let mut command = raftsman(&arguments);
    command.env("RAFTSMAN_ADDR", address).env("REPORTS_PASSWORD", password);
    let (code, stdout, stderr) = capture(command.stdin(input(file)));
    assert!(!stdout.contains(PASSWORD) && !stderr.contains(PASSWORD), "{stdout}{stderr}");
    (code, stdout, stderr)
}

/// Checks the exit code and a part of the output of a command, and returns the output.
#[track_caller]
fn check(dev: &DevCluster, line: &str, file: &str, expected: (i32, &str)) -> String {
    let (code, stdout, stderr) = with_file(&dev.address, line, file, PASSWORD);
    let output = stdout + &stderr;
    assert!(code == expected.0 && output.contains(expected.1), "{line}: {code}\n{output}");
    output
}

fn stored(dev: &DevCluster, task_id: &str) -> Value {
    dev.json(&format!("job get -g reports --task-id {task_id}"))
}

/// Returns a file with jobs that are not due during the test.
fn file_of<T: std::fmt::Display>(task_ids: impl IntoIterator<Item = T>) -> String {
    let defaults = "defaults: {node_group: reports, kind: sh, repeat: {interval: 1d, first_time: '2090-01-01T00:00:00Z'}}";
    let jobs = task_ids.into_iter().map(|task_id| format!("  - task_id: {task_id}"));
    [defaults.to_owned(), "jobs:".to_owned()].into_iter().chain(jobs).collect::<Vec<_>>().join("\n")
}

#[test]
fn export_then_apply_changes_nothing() {
    let dev = DevCluster::start();
    check(&dev, "apply", EVERY_FIELD, (0, "3 created"));
    dev.ok("job submit sh -g reports --task-id manual --every 1d --secret-param PATH");
    for flags in ["--set everything", "--one-shot", "--one-shot -o json", "--one-shot --short"] {
        let exported = dev.succeed(&words(&format!("job export {flags}")));
        assert!(exported.contains("PASSWORD") && !exported.contains(PASSWORD), "{exported}");
        assert_eq!(exported.contains("- name: nightly"), flags.ends_with("--short"), "{exported}");
        check(&dev, "diff", &exported, (0, "no differences"));
        let count = if flags == "--set everything" { 3 } else { 4 };
        check(&dev, "apply", &exported, (0, &format!("0 created, 0 updated, {count} unchanged")));
    }
    for task_id in ["nightly", "hourly", "once", "manual"] {
        assert_eq!(stored(&dev, task_id)["revision"], 1, "{task_id}");
    }
    let count = |flags: &str| dev.ok(&format!("job export {flags}")).matches("task_id:").count();
    assert_eq!(["-g reports", "--tag finance", "--owner nobody", "--task-id once"].map(count), [3, 1, 0, 1]);
}

#[test]
fn default_shell_reaches_the_steps_of_a_workflow() {
    let dev = DevCluster::start();
    let file = "defaults: {shell: bash}\njobs:\n- {name: a, on_demand: true, steps: [{name: b, command: exit 3 | cat}]}";
    let gate_key =
        file.replace("on_demand: true", "gate: {name: g, key: 'param:x', limits: {concurrency: 2}}");
    check(&dev, "apply --strict", &gate_key, (2, "gate.key: is used as literal text"));
    check(&dev, "apply --strict", file, (0, "1 created"));
    assert_eq!(dev.run_line("job trigger a --wait").0, 7, "the pipe's first command fails the run");
    let exported = dev.ok("job export --short");
    assert!(exported.contains("shell: bash") && !exported.contains("payload"), "{exported}");
    check(&dev, "diff", &exported, (0, "no differences"));
    check(&dev, "diff", &exported.replace("shell: bash", "shell: sh"), (1, "steps[b].shell"));
}

#[test]
fn edit_repeats_nothing_without_a_new_time_or_a_confirmation() {
    let dev = DevCluster::start();
    let file = "defaults: {env: {SMTP: mial}, params: {zone: a}}\njobs:\n- {name: migrate, command: 'true'}";
    check(&dev, "apply", file, (0, "1 created"));
    dev.ok("job wait migrate");
    for edited in [
        file.replace("mial", "mail"),
        file.replace("zone: a", "zone: b"),
        file.replace("env: {SMTP: mial}", "shell: sh"),
        file.replace(", params: {zone: a}", ""),
        file.replace("'true'", "'true '"),
        file.replace("command: 'true'", "http: 'https://shop.example/'"),
    ] {
        check(&dev, "apply", &edited, (6, "run again although it has succeeded"));
    }
    let two = file.replace("mial", "mail") + "\n- {name: other, on_demand: true, command: 'true'}";
    check(&dev, "apply --allow-repeat=other", &two, (6, "run again although it has succeeded"));
    check(&dev, "apply --allow-repeat=migrat", &two, (2, "no job with that name"));
    check(&dev, "apply --allow-repeat=other,migrate", &two, (0, "2 created"));
    dev.ok("job wait migrate");
    check(
        &dev,
        "apply",
        &file.replace("command:", "trigger_time: '2091-01-01T00:00:00Z', command:"),
        (0, "1 created"),
    );

    let schedule =
        "set: s\ndefaults: {dir: /tmp}\njobs:\n- {name: nightly, cron: '0 3 1 1 *', command: 'true'}";
    check(&dev, "apply", schedule, (0, "1 created"));
    check(&dev, "apply", &schedule.replace("cron:", "group: other, cron:"), (6, "both would run"));
    dev.ok("job cancel nightly");
    check(&dev, "apply", &schedule.replace("/tmp", "/usr"), (6, "start again although it has ended"));
    check(&dev, "apply", &schedule.replace("true", "date"), (6, "start again although it has ended"));
    check(&dev, "apply", &schedule.replace("0 3", "0 4"), (0, "1 created"));
}

#[test]
fn advised_worker_runs_a_command() {
    let dev = DevCluster::start();
    dev.succeed(&[
        "job",
        "submit",
        "-g",
        "db1",
        "--name",
        "a",
        "--shell",
        "bash",
        "--command",
        "echo $((6 * 7))",
    ]);
    assert!(dev.ok("job get a").lines().any(|line| words(line).first() == Some(&"Shell:")));
    let advice = dev.ok("job explain a");
    let command =
        advice.split('`').find_map(|part| part.strip_prefix("raftsman ")).expect("it has a command");
    let _worker = Process::spawn("worker", raftsman(&words(command)).env("RAFTSMAN_ADDR", &dev.address));
    assert_eq!(dev.ok("job wait a --raw").trim(), "42");
}

#[test]
fn short_job_runs_its_command_with_its_secret_and_directory() {
    let dev = DevCluster::start();
    let file = r#"
jobs:
  - name: backup
    cron: "0 0 1 1 *"
    dir: /usr
    env: {GREETING: {text: it's $HOME}, PGPASSWORD: {secret: db-password}}
    secret_params: {db-password: {env: REPORTS_PASSWORD}}
    command: |
      echo "$GREETING in $PWD"
      echo "${#PGPASSWORD} characters"
"#;
    check(&dev, "apply", file, (0, "1 created"));
    let result = dev.ok("job trigger --task-id backup -g default --wait");
    assert!(result.contains("it's $HOME in /usr") && result.contains("14 characters"), "{result}");
    let exported = dev.ok("job export");
    assert!(exported.contains("RAFTSMAN_PARAM_DB_PASSWORD") && !exported.contains(PASSWORD), "{exported}");
    check(&dev, "diff", &exported, (0, "no differences"));
}

#[test]
fn diff_reports_differences_in_its_exit_code() {
    let dev = DevCluster::start();
    let file = file_of(["a"]);
    check(&dev, "diff", &file, (1, "+ reports/a"));
    check(&dev, "apply --dry-run -o json", &file, (0, "\"outcome\": \"CREATED\""));
    check(&dev, "apply", &file, (0, "1 created"));
    check(&dev, "diff", &file, (0, "no differences"));
    assert!(dev.ok("job get -g reports --task-id a").contains("every 1d"));
    dev.ok("job update -g reports --task-id a --priority 7");
    dev.ok("job suspend -g reports --task-id a");
    let output = check(&dev, "diff", &file, (1, "priority: 7 -> "));
    assert!(output.contains("changed by hand in revision") && output.contains("is suspended"), "{output}");
    check(&dev, "apply", &file, (0, "1 updated"));
    assert_eq!(stored(&dev, "a")["state"], "SUSPENDED");
    check(&dev, "diff", &file, (0, "is suspended"));
    check(&dev, "diff", "jbs: []", (2, "<stdin>:1:1: jbs: is unknown; did you mean jobs?"));
    assert_eq!(with_file(&unused_address(), "diff --request-timeout 200ms", &file, "").0, 4);
}

#[test]
fn gates_calendars_renames_and_suspensions_are_applied_exported_and_pruned() {
    let dev = DevCluster::start();
    let file = "set: team
defaults: {node_group: reports, kind: sh}
gates: [{name: db, limits: {concurrency: 2}}]
calendars: [{name: office, days: [{date: 2090-05-01, name: Labour Day}]}]
jobs: [{task_id: a, suspended: true, gate: {name: db}, cron: {expression: '0 0 0 2 * ? 2090', calendar: office}}]";
    check(&dev, "diff", file, (1, "+ gate reports/db"));
    check(&dev, "apply", file, (0, "gates and calendars: 2 created"));
    let job = stored(&dev, "a");
    assert_eq!(job["state"], "SUSPENDED");
    check(&dev, "diff --prune", &dev.succeed(&words("job export")), (0, "no differences"));
    let file =
        file.replace("a, suspended: true", "b, renamed_from: a").replace("concurrency: 2", "concurrency: 3");
    check(&dev, "diff", &file, (1, "limits.concurrency: 2 -> 3"));
    check(&dev, "apply --prune -o json", &file, (0, "\"gate\": \"db\""));
    let renamed = stored(&dev, "b");
    assert_eq!((&renamed["job_id"], renamed["state"].as_str()), (&job["job_id"], Some("WAITING")));
    check(&dev, "diff --prune --allow-empty", "set: other", (0, "no file names (team)"));
    check(&dev, "apply --prune --allow-empty --all-sets", "set: other", (0, "2 pruned"));
    check(&dev, "diff", &file, (1, "gates and calendars: 2 created"));
}

#[test]
fn only_apply_needs_the_values_of_secrets() {
    assert_eq!(with_file(&unused_address(), "apply --check", EVERY_FIELD, "").0, 0);
    let dev = DevCluster::start();
    let (code, _, stderr) = with_file(&dev.address, "apply", EVERY_FIELD, "");
    assert!(code == 2 && stderr.contains("REPORTS_PASSWORD is unset"), "{code}: {stderr}");
    assert_eq!(with_file(&dev.address, "diff", EVERY_FIELD, "").0, 1);
    check(&dev, "apply", EVERY_FIELD, (0, "3 created"));
    let (code, _, stderr) = with_file(&dev.address, "diff", EVERY_FIELD, "");
    assert!(code == 0 && stderr.contains("the stored value is kept"), "{code}: {stderr}");
    assert_eq!(with_file(&dev.address, "diff", EVERY_FIELD, "another").0, 1);
}

#[test]
fn prune_removes_only_members_of_the_named_set() {
    let dev = DevCluster::start();
    check(&dev, "apply --set one", &file_of(["a", "b"]), (0, "2 created"));
    check(&dev, "apply --set two", &file_of(["c"]), (0, "1 created"));
    check(&dev, "apply --prune", &file_of(["a"]), (2, "needs a named set"));
    check(&dev, "apply --set one --prune", "", (2, "--allow-empty"));
    check(&dev, "diff --set one", &file_of(["a"]), (0, "no differences"));
    check(&dev, "diff --set one --prune", &file_of(["a"]), (1, "- reports/b"));
    check(&dev, "apply --set one --prune", &file_of(["a"]), (0, "1 unchanged, 0 ended, 1 pruned"));
    let is_active = |task_id: &str| !stored(&dev, task_id)["end_time"].is_string();
    assert_eq!(["a", "b", "c"].map(is_active), [true, false, true]);
    check(&dev, "diff --set two --take-over", &file_of(["a"]), (0, "joins the set two"));
    let output = check(&dev, "apply --set two --take-over", &file_of(["a"]), (0, "1 unchanged"));
    assert!(output.contains("1 existing job joining a set"), "{output}");
    check(&dev, "apply --set two --prune --allow-empty", "", (0, "2 pruned"));
}

#[test]
fn rejection_in_a_late_batch_changes_nothing() {
    let dev = DevCluster::start();
    check(&dev, "apply --set other", &file_of([1099]), (0, "1 created"));
    let file = file_of(0..1100);
    let (code, _, stderr) = with_file(&dev.address, "apply --set large --request-timeout 100s", &file, "");
    assert!(code != 0 && stderr.contains("<stdin>:1102:"), "{code}: {stderr}");
    check(
        &dev,
        "apply --set large --request-timeout 100s --take-over",
        &file,
        (0, "1099 created, 0 updated, 1 unchanged"),
    );
    check(
        &dev,
        "apply --set large --request-timeout 100s --prune",
        &file,
        (0, "1100 unchanged, 0 ended, 0 pruned"),
    );
}

#[test]
fn change_at_the_end_of_a_long_script_is_shown() {
    let dev = DevCluster::start();
    let start = "      echo the same line\n".repeat(100);
    let file = |last: &str| format!("{}\n    payload: |\n{start}      echo {last}\n", file_of(["a"]));
    check(&dev, "apply", &file("old"), (0, "1 created"));
    let changed = file("new") + "    params: {blank: ''}\n";
    let output =
        check(&dev, "diff", &changed, (1, "echo the same line\n      - echo old\n      + echo new\n"));
    assert!(output.contains("params.blank: (unset) -> (empty)"), "{output}");
    check(&dev, "apply", &changed, (0, "1 updated"));
    let history = dev.ok("job history -g reports --task-id a");
    assert!(history.contains("echo old") && history.contains("echo new"), "{history}");
}

#[test]
fn export_of_a_set_keeps_moved_members_and_counts_removed_ones() {
    let dev = DevCluster::start();
    check(&dev, "apply --set one", &file_of(["moved", "deleted"]), (0, "2 created"));
    dev.ok("job update -g reports --task-id moved --move-to other");
    dev.ok("job delete -g reports --task-id deleted");
    let (code, stdout, stderr) = dev.run(&["job", "export", "--set", "one"]);
    assert!(code == 0 && stdout.starts_with("set: one\n"), "{code}: {stdout}");
    assert!(stderr.contains("omits 1 job"), "{stderr}");
}
