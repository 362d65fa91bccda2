//! Tests the commands for snapshots and support archives through the command line.

use std::fs;
use std::io::Read as _;
use std::process::Stdio;

use flate2::read::GzDecoder;
use serde_json::Value;

use crate::{DevCluster, raftsman, told};

#[test]
fn a_snapshot_is_saved_checked_and_restored_and_what_is_none_is_refused() {
    let dev = DevCluster::start();
    let home = tempfile::tempdir().expect("a temporary directory");
    let at = |name: &str| home.path().join(name).display().to_string();
    let (code, id, _) = dev.told(&["job", "submit", "echo", "-g", "later", "-o", "id"]);
    assert_eq!(code, 0);
    let (code, stdout, stderr) = dev.told(&["snapshot", "save", &at("good"), "-o", "json"]);
    assert_eq!(code, 0, "{stderr}");
    let saved: Value = serde_json::from_str(&stdout).expect("it is one JSON document");
    assert_eq!((&saved["checksums"], &saved["queues"]["later"]["ready"]), (&"right".into(), &1.into()));
    assert_eq!(fs::read_dir(home.path()).expect("it is there").count(), 1, "nothing is left beside it");

    let good = fs::read(at("good")).expect("it was saved");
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
    for (name, bytes, why) in files {
        fs::write(at(name), bytes).expect("there is room");
        for verb in ["inspect", "restore"] {
            let data = [format!("--data-dir={}", at("never"))];
            let more: &[String] = if verb == "restore" { &data } else { &[] };
            let line = ["snapshot", verb, &at(name)].map(str::to_owned);
            let line: Vec<&str> = line.iter().chain(more).map(String::as_str).collect();
            let (code, stdout, stderr) = told(raftsman(&line).output().expect("the binary is built"));
            assert_eq!((code, stdout.as_str()), (1, ""), "{name}: {stderr}");
            assert!(stderr.contains(why) && stderr.contains(&at(name)), "{name}: {stderr}");
        }
    }
    assert!(!home.path().join("never").exists());

    let alone = |line: &[&str]| told(raftsman(line).output().expect("the binary is built"));
    let (good, data) = (at("good"), at("node"));
    let (code, listed, _) = alone(&["snapshot", "restore", &good, "--missed", "list", "-o", "id"]);
    assert_eq!((code, listed), (0, format!("{}/0\n", id.trim())));
    let restore = ["snapshot", "restore", &good, "--data-dir", &data, "--node-name", "r1", "-o", "json"];
    let (code, stdout, stderr) = alone(&[&restore[..], &["--dry-run"]].concat());
    assert!(
        code == 0 && stdout.contains("\"were_ready\": 1") && !home.path().join("node").exists(),
        "{stderr}"
    );
    let (code, stdout, stderr) = alone(&restore);
    assert_eq!(code, 0, "{stderr}");
    let restored: Value = serde_json::from_str(&stdout).expect("it is one JSON document");
    assert_ne!(restored["cluster_id"], saved["cluster_id"]);
    // This machine's disk may be full.
    let (code, stdout, stderr) = alone(&["doctor", "--data-dir", &data]);
    assert!([0, 8].contains(&code) && stdout.contains("no inconsistencies"), "{stdout}{stderr}");
    let (code, _, stderr) = alone(&restore);
    assert!(code == 1 && stderr.contains("use an empty directory"), "{stderr}");
}

#[test]
fn a_debug_bundle_has_what_helps_and_no_secret() {
    let dev = DevCluster::start();
    let home = tempfile::tempdir().expect("a temporary directory");
    let at = |name: &str| home.path().join(name).display().to_string();
    let (code, ..) = dev.told(&["job", "submit", "echo", "--payload", "PLANTED", "--wait"]);
    assert_eq!(code, 0);
    let config = "[alarms]\nwebhooks = [\"ops=https://hooks.example/PLANTED?key=PLANTED\"]\n";
    fs::write(at("raftsman.toml"), config).expect("there is room");
    let log = "a token rft_k3x9q2ab_PLANTED was refused\nauthorization: Bearer PLANTED\npassword=PLANTED\na plain line\n";
    fs::write(at("log"), log).expect("there is room");
    let (file, config, log) = (at("bundle.tar.gz"), at("raftsman.toml"), at("log"));
    let line = ["debug", "bundle", &file, "--config", &config, "--log", &log, "-o", "json"];
    let mut bundle = raftsman(&line);
    bundle.env("RAFTSMAN_ADDR", &dev.address);
    let (code, stdout, stderr) = told(bundle.output().expect("the binary is built"));
    assert_eq!(code, 0, "{stderr}");
    let about: Value = serde_json::from_str(&stdout).expect("it is one JSON document");
    assert_eq!(about["missing"], serde_json::json!([]), "{about:#}");

    let mut text = Vec::new();
    let packed = fs::File::open(&file).expect("it was written");
    GzDecoder::new(packed).read_to_end(&mut text).expect("it is a gzip");
    let text = String::from_utf8_lossy(&text);
    let planted = text.lines().filter(|line| line.contains("PLANTED")).collect::<Vec<_>>();
    assert_eq!(planted, [""; 0]);
    for wanted in
        ["hooks.example", "a plain line", "raftsman_raft_term", "memory_bytes", "threads", "cluster_id"]
    {
        assert!(text.contains(wanted), "{wanted}");
    }
    let unpacked = std::process::Command::new("tar").args(["-tzf", &file]).stderr(Stdio::null()).output();
    let names = String::from_utf8(unpacked.expect("there is a tar").stdout).expect("they are text");
    assert!(names.lines().any(|name| name == "raftsman-debug/log.txt"), "{names}");
}
