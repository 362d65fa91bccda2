//! Tests `job submit --fail-store` and `raftsman fail-store`.

use crate::support::{DevCluster, capture, raftsman, unused_address};

#[test]
fn jobs_for_an_unreachable_cluster_are_saved_listed_and_replayed() {
    let store = tempfile::tempdir().expect("a temporary directory");
    let directory = store.path().to_str().expect("the path is UTF-8");
    let submit_offline = |flags: &[&str]| {
        let line = ["job", "submit", "sh", "--fail-store", directory, "--request-timeout", "200ms"];
        capture(raftsman(&[&line, flags].concat()).env("RAFTSMAN_ADDR", unused_address()))
    };
    let (code, stdout, stderr) = submit_offline(&["--payload", "true", "--task-id", "t1"]);
    assert!(
        code == 9 && stdout.contains("t1") && stdout.contains("SAVED_LOCALLY"),
        "{code}: {stdout}{stderr}"
    );
    assert!(stderr.contains("the cluster is unreachable or busy, so the job was saved in"), "{stderr}");
    // Only the cluster can detect that this job is invalid.
    let (code, json, _) = submit_offline(&["--task-id", "t2", "--retries", "-1", "-o", "json"]);
    let json: serde_json::Value = serde_json::from_str(&json).expect("the output is one JSON document");
    assert_eq!((code, json["outcome"].as_str()), (9, Some("SAVED_LOCALLY")));

    let dev = DevCluster::start();
    let (_, status, _) = dev.run(&["fail-store", "status", directory, "-o", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status).expect("the output is one JSON document");
    assert_eq!((status["waiting_jobs"].as_u64(), status["dead_letters"].as_u64()), (Some(2), Some(0)));
    let (_, list, _) = dev.run(&["fail-store", "list", directory, "--no-headers"]);
    assert!(list.starts_with("0.0  WAITING  t1") && list.contains("\n1.0  WAITING  t2"), "{list}");
    let (code, _, stderr) = dev.run(&["fail-store", "replay", directory]);
    assert!(code == 6 && stderr.contains("1 sent, 0 waiting, 1 rejected"), "{code}: {stderr}");
    let (code, ..) = dev.run(&["job", "get", "--task-id", "t1"]);
    assert_eq!(code, 0, "the replay submitted the job");
    let (_, dead, _) = dev.run(&["fail-store", "list", directory, "--dead", "-o", "jsonl"]);
    let dead: serde_json::Value = serde_json::from_str(dead.trim()).expect("a line is JSON");
    assert_eq!((dead["id"].as_str(), dead["reason"].as_str()), (Some("1.0"), Some("INVALID_ARGUMENT")));
    assert_eq!(dev.run(&["fail-store", "resend", directory, "7.0"]).0, 3, "the dead letter does not exist");
    assert_eq!(dev.run(&["fail-store", "discard", directory, "--all"]).0, 0);
    // With a reachable cluster and an empty FailStore, the job is submitted directly.
    let (code, stdout, stderr) =
        dev.run(&["job", "submit", "sh", "--fail-store", directory, "--payload", "true"]);
    assert!(code == 0 && stdout.contains("ACCEPTED"), "{code}: {stdout}{stderr}");
    assert_eq!(dev.run(&["fail-store", "status", "/nowhere"]).0, 3);
    // A mistyped path must not create a FailStore.
    let mistyped = store.path().join("mistyped");
    let path = mistyped.to_str().expect("the path is UTF-8");
    for subcommand in [&["discard", path, "--all"][..], &["resend", path, "--all"], &["replay", path]] {
        let (code, _, stderr) = dev.run(&[&["fail-store"], subcommand].concat());
        assert!(code == 3 && stderr.contains("no failstore in"), "{subcommand:?}: {code}: {stderr}");
        assert!(!mistyped.exists(), "{subcommand:?} created a FailStore");
    }
}
