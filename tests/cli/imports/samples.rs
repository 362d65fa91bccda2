//! Tests importing the sample exports in `examples/`.

use crate::support::{DevCluster, capture, raftsman, unused_address};

#[test]
fn repeated_lts_import_creates_and_runs_nothing() {
    let dev = DevCluster::start();
    let folder = tempfile::tempdir().expect("a temporary directory");
    let due = folder.path().join("lts_wjq_default.csv");
    let row =
        "job_id,task_id,task_tracker_node_group,trigger_time\nj1,ran_in_between,default,1700000000000\n";
    std::fs::write(&due, row).expect("the directory is writable");
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/lts-export");
    let mut files = vec![due.display().to_string()];
    for entry in std::fs::read_dir(sample).expect("the sample exists") {
        let path = entry.expect("the sample is readable").path().display().to_string();
        files.extend((!path.ends_with(".md")).then_some(path));
    }

    let (code, dry) = import_lts(&dev, &files, &["--dry-run"]);
    assert_eq!(code, 1, "some rows cannot be imported");
    let importable = dry["totals"]["WOULD_IMPORT"].as_u64().expect("some rows can be imported");
    assert_eq!(dev.run(&["job", "list", "-o", "id"]).1, "", "a dry run submits nothing");

    let (code, first) = import_lts(&dev, &files, &[]);
    assert_eq!((code, first["totals"]["IMPORTED"].as_u64()), (1, Some(importable)), "{}", first["totals"]);
    let (result, job) = outcome(&first, "ran_in_between");
    assert_eq!(result, "IMPORTED");
    assert_eq!(dev.run(&["job", "wait", job]).0, 0, "the overdue job runs");
    let (result, paused) = outcome(&first, "paused_sync");
    assert_eq!(result, "IMPORTED");
    let paused = dev.run(&["job", "get", paused, "-o", "json"]);
    let paused: serde_json::Value = serde_json::from_str(&paused.1).unwrap_or_else(|_| panic!("{paused:?}"));
    assert_eq!(paused["state"], "SUSPENDED", "{paused}");
    let list = || dev.run(&["job", "list", "--limit", "1000", "-o", "id"]).1;
    let before = list();
    assert_eq!(before.lines().count() as u64, importable);

    let (_, again) = import_lts(&dev, &files, &[]);
    assert_eq!(again["totals"]["ALREADY_THERE"].as_u64(), Some(importable), "{}", again["totals"]);
    assert_eq!(again["totals"]["LEFT"], first["totals"]["LEFT"]);
    assert_eq!(
        outcome(&again, "ran_in_between"),
        ("ALREADY_THERE", job),
        "the finished job must not run again"
    );
    assert_eq!(list(), before);

    // The cluster remembers the import's request id, so different options change nothing.
    let (_, changed) = import_lts(&dev, &files[..1], &["--kind", "default=sh"]);
    assert_eq!(changed["totals"]["ALREADY_THERE"].as_u64(), Some(1), "{changed}");
    assert_eq!(list(), before);
}

#[test]
fn repeated_xxl_job_or_dkron_import_creates_nothing() {
    let dev = DevCluster::start();
    let folder = tempfile::tempdir().expect("a temporary directory");
    let list = || dev.run(&["job", "list", "--limit", "1000", "-o", "id"]).1;
    for (from, files, paused) in [
        ("xxl-job", &["xxl-job-export/xxl_job.sql", "xxl-job-export/old_xxl_job_info.tsv"][..], "xxl-11"),
        ("dkron", &["dkron-export/jobs.json"], "paused_sync"),
    ] {
        let import = || {
            let report = folder.path().join("report.json").display().to_string();
            let files = files.iter().map(|file| format!("{}/examples/{file}", env!("CARGO_MANIFEST_DIR")));
            let files: Vec<String> = files.collect();
            // The node group has no TaskTracker, so the jobs do not run.
            let mut line =
                vec!["import", from, "-g", "idle", "--time-zone", "Asia/Shanghai", "--report", &report];
            line.extend(files.iter().map(String::as_str));
            let (code, _, stderr) = dev.run(&line);
            let text = std::fs::read_to_string(&report).unwrap_or_else(|error| panic!("{error}: {stderr}"));
            assert_eq!(code, 1, "some rows cannot be imported: {stderr}");
            serde_json::from_str::<serde_json::Value>(&text).expect("the report is JSON")
        };
        let first = import();
        let importable = first["totals"]["IMPORTED"].as_u64().expect("some rows can be imported");
        let (result, job) = outcome(&first, paused);
        assert_eq!(result, "IMPORTED", "{first}");
        let paused = dev.run(&["job", "get", job, "-o", "json"]);
        let paused: serde_json::Value =
            serde_json::from_str(&paused.1).unwrap_or_else(|_| panic!("{paused:?}"));
        assert_eq!(paused["state"], "SUSPENDED", "{paused}");
        let before = list();
        let again = import();
        assert_eq!(again["totals"]["ALREADY_THERE"].as_u64(), Some(importable), "{}", again["totals"]);
        assert_eq!(list().lines().count(), before.lines().count());
    }
}

#[test]
fn import_reports_an_unreachable_cluster() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/lts-export/lts_wjq_trade.csv");
    let (code, _, stderr) = capture(&mut raftsman(&[
        "import",
        "lts",
        sample,
        "--addr",
        &unused_address(),
        "--request-timeout",
        "300ms",
    ]));
    assert!(code == 4 && stderr.contains("NO_JOBTRACKER"), "{code}: {stderr}");
}

/// Imports LTS tables, and returns the exit code and the JSON report.
fn import_lts(dev: &DevCluster, files: &[String], flags: &[&str]) -> (i32, serde_json::Value) {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let report = folder.path().join("report.json").display().to_string();
    let mut line =
        vec!["import", "lts", "--time-zone", "Asia/Shanghai", "--kind", "default=echo", "--report", &report];
    line.extend(files.iter().map(String::as_str));
    line.extend(flags);
    // A full batch can take an unoptimised server longer than the default on a busy host.
    line.extend(["--request-timeout", "2m"]);
    let (code, _, stderr) = dev.run(&line);
    let text = std::fs::read_to_string(&report).unwrap_or_else(|error| panic!("{error}: {stderr}"));
    (code, serde_json::from_str(&text).expect("the report is JSON"))
}

fn outcome<'a>(report: &'a serde_json::Value, task_id: &str) -> (&'a str, &'a str) {
    let rows = report["rows"].as_array().expect("the report has rows");
    let row = rows.iter().find(|row| row["task_id"] == task_id).expect("the task is in the report");
    (row["outcome"].as_str().unwrap_or(""), row["job_id"].as_str().unwrap_or(""))
}
