//! Tests `raftsman import crontab`, and the job files that all importers write.

use std::fs::File;
use std::path::Path;

use serde_json::{Value, json};

use super::{dkron_job, import, spec};
use crate::support::{DevCluster, capture, raftsman, unused_address, words};

const CRONTAB: &str = "# New year's greeting\n0 0 1 1 * greet --all\n@reboot start\n";

/// Runs a command in `folder` without a cluster, and returns the exit code and all output.
fn run_in(folder: &Path, line: &str) -> (i32, String) {
    let mut command = raftsman(&words(line));
    command.current_dir(folder).env("RAFTSMAN_ADDR", unused_address());
    if let Ok(input) = File::open(folder.join("stdin")) {
        command.stdin(input);
    }
    let (code, stdout, stderr) = capture(&mut command);
    (code, stdout + &stderr)
}

fn folder_with(name: &str, text: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let path = folder.path().join(name);
    std::fs::create_dir_all(path.parent().expect("the path has a parent")).expect("the folder is created");
    std::fs::write(path, text).expect("the file is written");
    folder
}

#[test]
fn a_repeated_import_adds_only_new_lines() {
    let dev = DevCluster::start();
    let run = |text: &str| import(Some(&dev), "crontab --time-zone Europe/Berlin -g cron", &[("tab", text)]);
    let first = run(CRONTAB);
    assert_eq!(
        (first.code, &first.report["totals"]),
        (1, &json!({ "IMPORTED": 1, "LEFT": 1 })),
        "{}",
        first.stderr
    );
    assert_eq!(first.report["rows"][1]["crontab_line"], "tab:3");
    let task_id = first.report["rows"][0]["task_id"].as_str().expect("a task id");
    let (_, stored, _) = dev.run(&["job", "get", "--task-id", task_id, "-g", "cron", "-o", "jsonl"]);
    assert!(stored.contains("New year's greeting") && stored.contains("Europe/Berlin"), "{stored}");
    let second = run(&format!("0 0 2 1 * clean\n{CRONTAB}"));
    assert_eq!(second.report["totals"], json!({ "IMPORTED": 1, "ALREADY_THERE": 1, "LEFT": 1 }));
}

#[test]
fn a_repeated_import_reports_the_changes_that_it_does_not_make() {
    let dev = DevCluster::start();
    let notes = |flags: &str, stage: &str| {
        let text = format!("STAGE={stage}\n0 0 1 1 * greet\n");
        let output = import(Some(&dev), &format!("crontab --time-zone {flags}"), &[("tab", &text)]);
        assert_eq!(output.code, 0, "{}", output.stderr);
        output.report["rows"][0]["notes"].to_string()
    };
    assert_eq!(notes("UTC", "test"), "[]");
    for mode in ["", " --dry-run"] {
        assert_eq!(notes(&format!("UTC{mode}"), "test"), "[]");
        for (zone, stage, field) in [("UTC", "live", "payload"), ("Asia/Tokyo", "test", "cron.time_zone")] {
            let found = notes(&format!("{zone}{mode}"), stage);
            assert!(found.contains(&format!("differs in {field} and")), "{mode}: {found}");
        }
    }
}

#[test]
fn a_repeated_import_names_the_reports_that_it_does_not_turn_on() {
    let dev = DevCluster::start();
    let notes = |flags: &str| {
        let files = [("tab", "MAILTO=ops@example.com\n0 0 1 1 * greet\n")];
        let output = import(Some(&dev), &format!("crontab --time-zone UTC{flags}"), &files);
        output.report["rows"][0]["notes"].to_string()
    };
    notes(" --no-report-output");
    for flags in ["", " --report-output --dry-run"] {
        let found = notes(flags);
        assert!(found.contains("differs in notify.report_on and") && !found.contains("goes to"), "{found}");
    }
}

#[test]
fn a_line_behaves_as_in_cron_without_flags() {
    let dev = DevCluster::start();
    let opposite = " --no-at-most-once --no-report-output --no-describe --close-failures manually";
    let former = " --at-most-once --exit-is-failure --describe --report-output --close-failures on-success";
    for (group, flags, is_set) in [("a", "", true), ("b", former, true), ("c", opposite, false)] {
        import(
            Some(&dev),
            &format!("crontab --time-zone UTC -g {group}{flags}"),
            &[("tab", "0 0 1 1 * greet\n")],
        );
        let file = dev.ok(&format!("job export -g {group}"));
        for setting in
            ["at_most_once: true", "shell.exit_is_failure", "report_on", "ON_SUCCESS", "description: greet"]
        {
            assert_eq!(file.contains(setting), is_set, "{setting}: {file}");
        }
    }
    // Earlier releases imported with the opposite defaults.
    let before = dev.ok("job list -g c -o jsonl");
    let again = import(Some(&dev), "crontab --time-zone UTC -g c", &[("tab", "0 0 1 1 * greet\n")]);
    assert_eq!((again.code, &again.report["rows"][0]["notes"][0]["code"]), (0, &json!("SETTINGS_KEPT")));
    assert_eq!(dev.ok("job list -g c -o jsonl"), before);
}

#[test]
fn a_line_that_was_edited_is_refused_while_its_old_job_is_active() {
    let dev = DevCluster::start();
    // The stored expression of a random range differs from the written one, so only the payloads can be compared.
    for (group, time, command) in [
        ("a", "30 2 1 1 *", "mysqldump"),
        ("b", "1~9 2 1 1 *", "mysqldump"),
        ("c", "30 2 1 1 *", "mysqldump -phunter2"),
        ("d", "1~9 2 1 1 *", "mysqldump -phunter2"),
    ] {
        let run = |flags: &str, text: &str| {
            import(Some(&dev), &format!("crontab --time-zone UTC -g {group}{flags}"), &[("tab", text)]).report
        };
        let (old, new) = (format!("{time} {command} shop\n"), format!("30 3 1 1 * {command} shop\n"));
        let job_id = run("", &old)["rows"][0]["job_id"].as_str().expect("the line is imported").to_owned();
        for flags in [" --dry-run", ""] {
            let reason = &run(flags, &new)["rows"][0]["reason"];
            assert_eq!(reason["code"], "LINE_EDITED", "{group}{flags}");
            assert!(reason["message"].to_string().contains(&format!("job delete {job_id}")), "{reason}");
        }
        let other = format!("30 4 1 1 * {command} blog\n");
        assert_eq!(run("", &other)["totals"], json!({ "IMPORTED": 1 }), "{group}");
        assert_eq!(
            run("", &other.replace("blog", "blog 2>&1"))["rows"][0]["reason"]["code"],
            "LINE_EDITED",
            "{group}"
        );
        let both = run(" --dry-run", &format!("{old}{new}"));
        assert_eq!(both["totals"], json!({ "ALREADY_THERE": 1, "WOULD_IMPORT": 1 }));
        dev.ok(&format!("job delete {job_id}"));
        assert_eq!(run("", &new)["totals"], json!({ "IMPORTED": 1 }), "{group}");
    }
    assert!(!dev.ok("job export").contains("hunter2"));
}

#[test]
fn dry_run_shows_each_line_with_its_next_time_and_the_command_of_the_worker() {
    let lines: String = (1..=5).map(|hour| format!("0 {hour} 1 1 * python manage.py task{hour}\n")).collect();
    let folder = folder_with("tab", &format!("MAILTO=ops\n{lines}"));
    let (code, output) =
        run_in(folder.path(), "import crontab tab --time-zone Europe/Berlin -g web1 --dry-run");
    assert_eq!(code, 0, "{output}");
    for hour in 1..=5 {
        let line = output.lines().find(|line| line.contains(&format!("manage.py task{hour}")));
        assert!(line.is_some_and(|line| line.contains(&format!("0{hour}:00:00"))), "{output}");
    }
    let worker =
        "raftsman tasktracker run -g web1 --kind sh --runner shell --script-from-payload --concurrency 20";
    assert!(output.contains(worker), "{output}");
}

#[test]
fn standard_input_becomes_a_job_file_that_apply_accepts() {
    let folder = folder_with("stdin", "# New year's greeting\n0 0 1 1 * greet --all\n");
    let line = "import crontab - --time-zone UTC --to-file jobs.yaml --report report.json";
    let (code, output) = run_in(folder.path(), line);
    assert!(code == 0 && output.contains("1 written"), "{output}");
    let (code, output) = run_in(folder.path(), line);
    assert!(code == 2 && output.contains("pass --overwrite"), "{output}");
    assert_eq!(run_in(folder.path(), &format!("{line} --overwrite")).0, 0);

    let dev = DevCluster::start();
    let path = folder.path().join("jobs.yaml");
    let (code, _, stderr) = dev.run(&["apply", "-f", path.to_str().expect("the path is UTF-8")]);
    assert_eq!(code, 0, "{stderr}");
    let report = std::fs::read(folder.path().join("report.json")).expect("the report exists");
    let report: Value = serde_json::from_slice(&report).expect("the report is JSON");
    assert!(
        spec(&dev, report["rows"][0]["task_id"].as_str().expect("a task id")).contains("New year's greeting")
    );
}

#[test]
fn a_short_job_file_has_commands_and_the_same_jobs() {
    let folder = folder_with("tab", "STAGE=live\n0 0 1 1 * date +\\%F > 'new year'\n0 0 2 1 * cat%input\n");
    for flags in ["long.yaml", "short.json --short"] {
        let (code, output) =
            run_in(folder.path(), &format!("import crontab tab --time-zone UTC --to-file {flags}"));
        assert_eq!(code, 0, "{output}");
    }
    let file = std::fs::read(folder.path().join("short.json")).expect("the file exists");
    let file: Value = serde_json::from_slice(&file).expect("the file is JSON");
    let jobs = file["jobs"].as_array().expect("a list of jobs");
    let commands: Vec<Value> = jobs
        .iter()
        .filter(|job| job.get("payload").is_none())
        .map(|job| json!([job["command"], job["env"], job["dir"]]))
        .collect();
    assert_eq!(commands, [json!(["date +%F > 'new year'", { "SHELL": "/bin/sh", "STAGE": "live" }, "~"])]);

    let dev = DevCluster::start();
    for (verb, name) in [("apply", "long.yaml"), ("diff", "short.json")] {
        let path = folder.path().join(name);
        let (code, stdout, stderr) = dev.run(&[verb, "-f", path.to_str().expect("the path is UTF-8")]);
        assert_eq!(code, 0, "{stdout}{stderr}");
    }
}

#[test]
fn outputs_replace_neither_an_input_nor_each_other() {
    let folder = folder_with("tab", CRONTAB);
    for (flags, cause) in [
        ("--to-file ./tab --overwrite", "--to-file: is one of the files to import"),
        ("--dry-run --report tab", "--report: is one of the files to import"),
        ("--to-file out.json --report ./out.json", "is the same file as --to-file"),
        ("--to-file -", "name a file"),
    ] {
        let (code, output) = run_in(folder.path(), &format!("import crontab tab --time-zone UTC {flags}"));
        assert!(code == 2 && output.contains(cause), "{flags}: {output}");
    }
    assert_eq!(std::fs::read_to_string(folder.path().join("tab")).expect("the file exists"), CRONTAB);
}

#[test]
fn a_job_file_has_only_the_names_of_credentials() {
    let folder = folder_with("tab", "API_TOKEN=hunter2\n@daily sync\n");
    let (code, output) =
        run_in(folder.path(), "import crontab tab --time-zone UTC --to-file jobs.yaml -o wide");
    assert!(code == 0 && output.contains("{env: API_TOKEN}"), "{output}");
    let text = std::fs::read_to_string(folder.path().join("jobs.yaml")).expect("the file exists");
    assert!(
        text.contains("secret_params") && !text.contains("hunter2") && !output.contains("hunter2"),
        "{text}"
    );
}

#[test]
fn a_password_in_a_command_is_not_previewed_and_makes_the_job_file_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let folder = folder_with("tab", "@daily mysqldump -phunter2 shop\n");
    for flags in ["--dry-run", "--to-file jobs.yaml"] {
        let (code, output) =
            run_in(folder.path(), &format!("import crontab tab --time-zone UTC {flags} -o wide"));
        assert!(code == 0 && !output.contains("hunter2"), "{output}");
    }
    let file = std::fs::metadata(folder.path().join("jobs.yaml")).expect("the file exists");
    assert_eq!(file.permissions().mode() & 0o077, 0);
}

#[test]
fn the_layout_the_time_zone_and_the_user_are_not_guessed() {
    let folder = folder_with("cron.d/app", "@daily deploy /opt/report\n");
    for (flags, expected_code, advice) in [
        ("", 2, "pass --table system"),
        (" --table system", 2, "--time-zone: is required"),
        (" --table system --time-zone UTC -g cron", 1, "--node-group deploy=GROUP"),
        (" --table system --time-zone UTC -g deploy=app", 0, "1 written"),
    ] {
        let line = format!("import crontab cron.d/app --to-file jobs.yaml -o wide{flags}");
        let (code, output) = run_in(folder.path(), &line);
        assert!(code == expected_code && output.contains(advice), "{flags}: {output}");
        assert_eq!(folder.path().join("jobs.yaml").exists(), code == 0);
    }
}

#[test]
fn a_job_file_has_the_details_and_the_suspended_jobs() {
    let (mut active, mut paused) = (dkron_job("active", "@daily"), dkron_job("paused", "@daily"));
    active["displayname"] = "Daily date".into();
    active["owner"] = "platform".into();
    active["tags"] = json!({ "role": "web:1" });
    paused["disabled"] = true.into();
    let folder = folder_with("dkron.json", &json!([active, paused]).to_string());
    let (code, output) =
        run_in(folder.path(), "import dkron dkron.json --one-node --time-zone UTC --to-file jobs.json");
    assert!(code == 0 && output.contains("2 written"), "{output}");
    let file = std::fs::read(folder.path().join("jobs.json")).expect("the file exists");
    let file: Value = serde_json::from_slice(&file).expect("the file is JSON");
    assert_eq!(file["jobs"][1]["suspended"], true, "{file}");
    let job = &file["jobs"][0];
    assert_eq!(
        json!([job["description"], job["owner"], job["tags"]]),
        json!(["Daily date", "platform", ["role=web"]])
    );
    assert_eq!(run_in(folder.path(), "apply --check -f jobs.json").0, 0);
}

#[test]
fn a_job_file_leaves_out_overdue_jobs() {
    let rows =
        "task_id,task_tracker_node_group,trigger_time\noverdue,g,1700000000000\nlater,g,4100000000000\n";
    let folder = folder_with("lts_wjq_g.csv", rows);
    let (code, output) = run_in(folder.path(), "import lts lts_wjq_g.csv --to-file jobs.yaml");
    assert!(code == 1 && output.contains("1 left, 1 written"), "{output}");
    let text = std::fs::read_to_string(folder.path().join("jobs.yaml")).expect("the file exists");
    assert!(text.contains("later") && !text.contains("overdue"), "{text}");
}
