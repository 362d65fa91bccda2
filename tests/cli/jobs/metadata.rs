//! Tests the commands and flags for a job's description, owner, tags, notification policy, revisions and run overrides.

use serde_json::{Value, json};

use crate::support::{DevCluster, capture, raftsman, unused_address};

fn spec(dev: &DevCluster, job: &str) -> Value {
    dev.json(&format!("job get {job}"))["spec"].take()
}

/// Triggers a job, waits for that run, and returns the exit code and output of the wait.
fn run_now(dev: &DevCluster, arguments: &str) -> (i32, String) {
    let triggered = dev.json(&format!("job trigger {arguments}"));
    let run_id = triggered["run_id"].as_str().expect("a run was created");
    let (code, stdout, _) = dev.run_line(&format!("job wait {run_id}"));
    (code, stdout)
}

#[test]
fn metadata_is_submitted_updated_and_cleared() {
    let dev = DevCluster::start();
    let job =
        dev.ok("job submit sh --cron @yearly --description Invoices --owner billing --tag money --tag eu \
         --notify-failures-in-a-row 3 --notify-running-longer-than 10m --notify-no-success-for 400d \
         --notify-finish-within 4h -o id");
    let shown = dev.ok(&format!("job get {job}"));
    for text in ["Invoices", "billing", "eu, money", "(UTC)", "Next run:", "after 3 failures in a row"] {
        assert!(shown.contains(text), "{text} is missing from:\n{shown}");
    }
    assert_eq!(dev.ok(&format!("job get {job} --no-headers")).lines().count(), 1);

    let flags = "--notify-on-failure false --notify-on-recovery false --notify-no-success-for none";
    dev.ok(&format!("job update {job} --tag us {flags}"));
    let updated = spec(&dev, &job);
    assert_eq!((&updated["owner"], &updated["tags"]), (&json!("billing"), &json!(["us"])));
    let notify = &updated["notify"];
    assert_eq!((&notify["on_failure"], &notify["on_recovery"]), (&json!(false), &json!(false)));
    assert_eq!(notify["failures_in_a_row"], 3);
    assert!(notify["running_longer_than"].is_string() && notify["no_success_for"].is_null(), "{notify}");
    assert!(shown.contains("unless finished within 4h") && notify["finish_within"].is_string(), "{shown}");

    dev.ok(&format!("job update {job} --owner= --description= --clear-tags --notify-finish-within none"));
    let cleared = spec(&dev, &job);
    assert!(cleared["notify"]["finish_within"].is_null(), "{cleared}");
    assert!(cleared["owner"].is_null() && cleared["description"].is_null(), "{cleared}");
    assert_eq!(cleared["tags"], json!([]));

    let (code, _, stderr) = dev.run_line("job submit sh --notify-no-success-for 1h");
    assert!(code == 2 && stderr.contains("notify.no_success_for"), "{code}: {stderr}");
}

#[test]
fn close_failures_is_set_by_flags_and_by_defaults_and_needs_a_schedule() {
    let dev = DevCluster::start();
    let job = dev.ok("job submit sh --cron @yearly --close-failures on-success -o id");
    assert!(dev.ok(&format!("job get {job}")).contains("on success"));
    assert!(dev.ok("job export").contains("close_failures: ON_SUCCESS"));
    dev.ok(&format!("job update {job} --close-failures manually"));
    assert!(spec(&dev, &job)["close_failures"].is_null());
    let (code, _, stderr) = dev.run_line("job submit sh --close-failures on-success");
    assert!(code == 2 && stderr.contains("applies only to cron and repeat jobs"), "{code}: {stderr}");

    let file = tempfile::Builder::new().suffix(".yaml").tempfile().expect("a temporary file");
    let text = "set: s\ndefaults: {close_failures: on_success, command: ls}\n\
                jobs: [{name: a, every: 1h}, {name: b, on_demand: true}]";
    std::fs::write(&file, text).expect("the file is written");
    dev.ok(&format!("apply -f {}", file.path().display()));
    assert_eq!(dev.ok("job export").matches("close_failures").count(), 1);
}

#[test]
fn reports_are_turned_on_and_off_and_need_a_log() {
    let dev = DevCluster::start();
    let job = dev.ok("job submit sh --cron @yearly --notify-report-on output -o id");
    dev.ok(&format!("job update {job} --notify-failures-in-a-row 2"));
    assert!(dev.ok(&format!("job get {job}")).contains("reports any output"));
    assert!(dev.ok("job export").contains("report_on: OUTPUT"));
    dev.ok(&format!("job update {job} --notify-report-on never"));
    assert!(spec(&dev, &job)["notify"]["report_on"].is_null());
    let (code, _, stderr) = dev.run_line("job submit sh --shards 2 --notify-report-on output");
    assert!(code == 2 && stderr.contains("no output of its own"), "{code}: {stderr}");

    let file = tempfile::Builder::new().suffix(".yaml").tempfile().expect("a temporary file");
    std::fs::write(&file, "jobs: [{name: a, command: ls, notify: {on_success: true}}]")
        .expect("the file is written");
    let (_, _, stderr) = dev.run_line(&format!("diff -f {}", file.path().display()));
    assert!(stderr.contains("did you mean report_on? Write `output` or `success`"), "{stderr}");
}

#[test]
fn lists_and_bulk_actions_select_by_search_text_owner_and_tags() {
    let dev = DevCluster::start();
    let submit = |flags: &str| dev.ok(&format!("job submit sh --cron @yearly -o id {flags}"));
    let invoices = submit("--task-id eu-invoices --owner billing --tag eu --tag money");
    let backup = submit("--task-id backup --description Snapshots --owner ops --tag eu");
    for list in ["job list", "job schedules", "job bulk cancel --dry-run"] {
        assert_eq!(dev.ok(&format!("{list} --search VOICE -o id")), invoices);
        assert_eq!(dev.ok(&format!("{list} --search snapshot -o id")), backup);
        assert_eq!(dev.ok(&format!("{list} --owner ops -o id")), backup);
        assert_eq!(dev.ok(&format!("{list} --tag eu --tag money -o id")), invoices);
    }
    assert_eq!(dev.run_line("job bulk cancel -g default --owner= --yes").0, 2);
    dev.ok("job bulk cancel --owner billing --yes");
    assert_eq!(dev.ok("job list --queue cron -o id"), backup);
}

#[test]
fn history_shows_each_change_and_rollback_restores_a_revision() {
    let dev = DevCluster::start();
    let job = dev.ok("job submit sh --cron @yearly --owner billing -o id");
    dev.ok(&format!("job update {job} --owner ops --priority 5 --reason handover"));
    let history = dev.ok(&format!("job history {job} --no-headers"));
    let newest = history.lines().next().expect("the job has revisions");
    for text in ["handover", "owner: billing -> ops", "priority: 100 -> 5"] {
        assert!(newest.contains(text), "{text} is missing from:\n{history}");
    }

    assert_eq!(dev.run_line(&format!("job rollback {job} --to 1 --expected-revision 1")).0, 6);
    assert_ne!(dev.run_line(&format!("job rollback {job} --to 9")).0, 0);
    assert_eq!(dev.json(&format!("job rollback {job} --to 1"))["revision"], 3);
    let restored = spec(&dev, &job);
    assert_eq!((&restored["owner"], &restored["priority"]), (&json!("billing"), &json!(100)));
    assert_eq!(dev.ok(&format!("job history {job} -o id")), "3\n2\n1");
}

#[test]
fn overrides_change_the_input_of_one_run() {
    let dev = DevCluster::start();
    let script = "echo day-$RAFTSMAN_PARAM_DAY";
    let submit = ["job", "submit", "sh", "--cron", "@yearly", "--payload", script, "--param", "day=usual"];
    let (_, job, _) = dev.run(&[&submit[..], &["-o", "id"]].concat());
    let job = job.trim();
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(file.path(), "echo file-$RAFTSMAN_PARAM_DAY").expect("the file is writable");
    let from_file = format!(" --payload-file {} --content-type text/plain", file.path().display());
    for (flags, result) in
        [(" --param day=monday", "day-monday"), (from_file.as_str(), "file-usual"), ("", "day-usual")]
    {
        let (code, stdout) = run_now(&dev, &format!("{job}{flags}"));
        assert!(code == 0 && stdout.contains(result), "{flags}: {code}: {stdout}");
    }
    std::fs::write(file.path(), vec![b'#'; (64 << 10) + 1]).expect("the file is writable");
    let (code, _, stderr) = dev.run_line(&format!("job trigger {job}{from_file}"));
    assert!(code == 2 && stderr.contains("at most 65536"), "{code}: {stderr}");
}

#[test]
fn failing_schedule_is_marked_until_a_run_succeeds() {
    let dev = DevCluster::start();
    let healthy = dev.ok("job submit sh --task-id a --payload true --cron @yearly -o id");
    let failing = dev.ok("job submit sh --task-id b --payload false --cron @yearly -o id");
    assert_eq!((run_now(&dev, &healthy).0, run_now(&dev, &failing).0), (0, 7));

    let shown = dev.ok(&format!("job get {failing}"));
    assert!(shown.contains("WAITING (failing)") && shown.contains("Last error:"), "{shown}");
    assert!(dev.ok("job list --task-id b").contains("WAITING (failing)"));
    assert!(!dev.ok("job list --task-id a").contains("failing"));
    assert_eq!(dev.ok("job schedules -o id"), format!("{failing}\n{healthy}"));
    assert_eq!(dev.ok("job schedules --failed-since 12h -o id"), failing);

    // A run that cannot start must not hide the failure before it.
    dev.ok("group pause default");
    dev.ok(&format!("job trigger {failing} --payload true"));
    assert!(dev.ok("job list --task-id b").contains("(failing)"));
    dev.ok("group resume default");
    dev.ok(&format!("job wait {failing}/1"));
    let row = dev.ok("job schedules --failed-since 12h --no-headers");
    assert_eq!(row.split_whitespace().skip(3).take(3).collect::<Vec<_>>(), ["HEALTHY", "SUCCEEDED", "D+"]);
    assert!(!dev.ok("job list").contains("failing"));
}

#[test]
fn errors_and_changed_values_cannot_control_the_terminal() {
    let dev = DevCluster::start();
    let job = dev.ok("job submit sh --payload true --cron @yearly -o id");
    let script = "echo '\u{1b}[2Jwiped' >&2; exit 1";
    assert_eq!(dev.run(&["job", "update", &job, "--payload", script]).0, 0);
    assert_eq!(run_now(&dev, &job).0, 7);
    for line in [format!("job get {job}"), format!("job history {job}"), "job schedules".to_owned()] {
        let shown = dev.ok(&line);
        assert!(!shown.contains('\u{1b}'), "{line}: {shown:?}");
    }
    assert!(dev.ok(&format!("job get {job}")).contains("wiped"));
}

#[test]
fn fail_store_keeps_metadata() {
    let store = tempfile::tempdir().expect("a temporary directory");
    let directory = store.path().to_str().expect("the path is UTF-8");
    let submit = ["job", "submit", "sh", "--task-id", "saved", "--cron", "@yearly", "--owner", "billing"];
    let flags =
        ["--tag", "eu", "--fail-store", directory, "--request-timeout", "200ms", "--addr", &unused_address()];
    let (code, _, stderr) = capture(&mut raftsman(&[submit.as_slice(), flags.as_slice()].concat()));
    assert_eq!(code, 9, "{stderr}");
    let dev = DevCluster::start();
    assert_eq!(dev.run(&["fail-store", "replay", directory]).0, 0);
    let saved = spec(&dev, "--task-id saved");
    assert_eq!((&saved["owner"], &saved["tags"]), (&json!("billing"), &json!(["eu"])));
}
