//! Tests the commands for snapshots and support archives through the command line.

mod node;
mod restore;
mod scheduled;

use std::fs;
use std::io::Read as _;
use std::process::Command;

use flate2::read::GzDecoder;
use serde_json::Value;

use crate::support::{DevCluster, capture, healthy_report, offline, raftsman};

#[test]
fn snapshot_is_saved_and_restored_and_invalid_files_are_rejected() {
    let dev = DevCluster::start();
    let home = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| home.path().join(name).display().to_string();
    let (code, id, _) = dev.run(&["job", "submit", "echo", "-g", "later", "-o", "id"]);
    assert_eq!(code, 0);
    let (code, stdout, stderr) = dev.run(&["snapshot", "save", &path("good"), "-o", "json"]);
    assert_eq!(code, 0, "{stderr}");
    let saved: Value = serde_json::from_str(&stdout).expect("the output is one JSON document");
    assert_eq!((&saved["checksums"], &saved["queues"]["later"]["ready"]), (&"right".into(), &1.into()));
    assert_eq!(
        fs::read_dir(home.path()).expect("the directory exists").count(),
        1,
        "a temporary file remains"
    );

    let good = fs::read(path("good")).expect("the snapshot was saved");
    let mut damaged = good.clone();
    damaged[good.len() / 2] ^= 1;
    let newer = b"raftsman snapshot 2 by 9.0.0\n".to_vec();
    let files: [(&str, &[u8], &str); 5] = [
        ("damaged", &damaged, "is damaged: checksum mismatch"),
        ("cut", &good[..good.len() / 2], "the file is truncated"),
        ("foreign", b"PNG", "the file is not a Raftsman snapshot"),
        ("empty", b"", "the file is empty"),
        ("newer", &newer, "has format 2, but this release reads only up to format 1; use release 9.0.0"),
    ];
    for (name, bytes, cause) in files {
        fs::write(path(name), bytes).expect("the directory is writable");
        for subcommand in ["inspect", "restore"] {
            let data = [format!("--data-dir={}", path("never"))];
            let flags: &[String] = if subcommand == "restore" { &data } else { &[] };
            let line = ["snapshot", subcommand, &path(name)].map(str::to_owned);
            let line: Vec<&str> = line.iter().chain(flags).map(String::as_str).collect();
            let (code, stdout, stderr) = capture(&mut raftsman(&line));
            assert_eq!((code, stdout.as_str()), (1, ""), "{name}: {stderr}");
            assert!(stderr.contains(cause) && stderr.contains(&path(name)), "{name}: {stderr}");
        }
    }
    assert!(!home.path().join("never").exists());

    let (good, data) = (path("good"), path("node"));
    let (code, listed, _) = offline(&["snapshot", "restore", &good, "--missed", "list", "-o", "id"]);
    assert_eq!((code, listed), (0, format!("{}/0\n", id.trim())));
    let restore = ["snapshot", "restore", &good, "--data-dir", &data, "--node-name", "r1", "-o", "json"];
    let (code, stdout, stderr) = offline(&[&restore[..], &["--dry-run"]].concat());
    assert!(
        code == 0 && stdout.contains("\"were_ready\": 1") && !home.path().join("node").exists(),
        "{stderr}"
    );
    let (code, stdout, stderr) = offline(&restore);
    assert_eq!(code, 0, "{stderr}");
    let restored: Value = serde_json::from_str(&stdout).expect("the output is one JSON document");
    assert_ne!(restored["cluster_id"], saved["cluster_id"]);
    let report = healthy_report(offline(&["doctor", "--data-dir", &data]));
    assert!(report.contains("no inconsistencies"), "{report}");
    let (code, _, stderr) = offline(&restore);
    assert!(code == 1 && stderr.contains("use an empty directory"), "{stderr}");
}

#[test]
fn debug_bundle_contains_diagnostics_and_no_secrets() {
    let dev = DevCluster::start();
    let home = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| home.path().join(name).display().to_string();
    let (code, ..) = dev.run(&["job", "submit", "echo", "--payload", "PLANTED", "--wait"]);
    assert_eq!(code, 0);
    let config = "[alarms]\nwebhooks = [\"ops=https://hooks.example/PLANTED?key=PLANTED\"]\n";
    fs::write(path("raftsman.toml"), config).expect("the directory is writable");
    let log = "a token rft_k3x9q2ab_PLANTED was refused\nauthorization: Bearer PLANTED\npassword=PLANTED\na plain line\n";
    fs::write(path("log"), log).expect("the directory is writable");
    let (file, config, log) = (path("bundle.tar.gz"), path("raftsman.toml"), path("log"));
    let line = ["debug", "bundle", &file, "--config", &config, "--log", &log, "-o", "json"];
    let (code, stdout, stderr) = dev.run(&line);
    assert_eq!(code, 0, "{stderr}");
    let summary: Value = serde_json::from_str(&stdout).expect("the output is one JSON document");
    assert_eq!(summary["missing"], serde_json::json!([]), "{summary:#}");

    let mut text = Vec::new();
    let packed = fs::File::open(&file).expect("the bundle was written");
    GzDecoder::new(packed).read_to_end(&mut text).expect("the bundle is a gzip file");
    let text = String::from_utf8_lossy(&text);
    let leaks = text.lines().filter(|line| line.contains("PLANTED")).collect::<Vec<_>>();
    assert_eq!(leaks, [""; 0]);
    for expected in
        ["hooks.example", "a plain line", "raftsman_raft_term", "memory_bytes", "threads", "cluster_id"]
    {
        assert!(text.contains(expected), "{expected}");
    }
    let (_, names, _) = capture(Command::new("tar").args(["-tzf", &file]));
    assert!(names.lines().any(|name| name == "raftsman-debug/log.txt"), "{names}");
}
