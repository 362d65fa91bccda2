//! Tests the destructive commands that change the cluster itself, a data directory or a FailStore.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value, json};

use super::fixture::{Fixture, Snapshot, changed};
use crate::support::cluster::Cluster;
use crate::support::process_cluster::{Node, Processes};
use crate::support::tcp_proxy::TcpProxy;

/// A cluster with a live job, dead runs and feedback, none of which a command may touch.
pub(super) async fn with_bystanders(nodes: usize) -> Fixture {
    let mut scene = Fixture::on(Cluster::of(nodes).await).await;
    scene.schedule_with_dead_runs("bystander").await;
    scene.dead_job("dead").await;
    scene.freeze().await;
    scene
}

/// The flags with which a command reaches the first node.
pub(super) fn reach(scene: &Fixture) -> String {
    format!("--addr {} --patience 60s", scene.cluster.nodes[0].client_addr())
}

fn by_field(rows: Vec<Value>, field: &str) -> Snapshot {
    rows.into_iter().map(|row| (row[field].as_str().expect("it is text").to_owned(), row)).collect()
}

fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(ToString::to_string).collect()
}

/// The content of every file below a directory.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).expect("it exists") {
        let path = entry.expect("it is readable").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), std::fs::read(path).expect("it is readable"));
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_remove_removes_only_the_named_node() {
    let (scene, cli) = (with_bystanders(3).await, Processes::new());
    let (reach, before) = (reach(&scene), scene.snapshot().await);
    let removed = if scene.cluster.leader().await == 1 { 2 } else { 1 };
    let node = &scene.cluster.nodes[removed];
    let remove = format!("cluster remove {} --yes {reach}", node.name());
    let remaining = names(&["n1", scene.cluster.nodes[3 - removed].name()]);
    let members = || by_field(cli.rows(&format!("cluster status {reach}")), "name").into_keys().collect();
    cli.succeed(&remove);
    assert_eq!(remaining, members());
    cli.fail(&remove);
    assert_eq!(remaining, members());
    assert!(node.options().data_dir.join("node.json").exists(), "its disk is untouched");
    assert_eq!(changed(&before, &scene.snapshot().await), names(&[]));
    scene.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_limits_replaces_only_the_named_limits() {
    let (scene, cli) = (with_bystanders(1).await, Processes::new());
    let command = format!("cluster limits {}", reach(&scene));
    let limits = || by_field(cli.rows(&command), "name");
    cli.succeed(&format!("{command} --set reclaims_max=2"));
    let (objects, before) = (scene.snapshot().await, limits());
    let mut results = Vec::new();
    for _ in 0..2 {
        cli.succeed(&format!("{command} --set finished_retention=3d"));
        results.push(limits());
    }
    assert_eq!(changed(&before, &results[0]), names(&["finished_kept"]));
    cli.fail(&format!("{command} --set reclaims_max=3 --set unknown=1"));
    assert_eq!((&results[1], &limits()), (&results[0], &results[0]));
    assert_eq!(changed(&objects, &scene.snapshot().await), names(&[]));
    scene.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_recover_changes_only_the_named_directory_and_only_once() {
    let (scene, cli) = (with_bystanders(1).await, Processes::new());
    let before = scene.snapshot().await;
    let old_id = scene.cluster.nodes[0].raft().identity().cluster().expect("it is initialised");
    let dir = scene.into_cluster().leave().await.remove(0);
    let recover = format!("cluster recover --data-dir {}", dir.path().display());
    let cluster_id = || {
        let shown: Value =
            serde_json::from_slice(&cli.run(&format!("{recover} -o json")).stdout).expect("JSON");
        shown["cluster_id"].as_str().expect("a cluster id").to_owned()
    };
    cli.fail(&format!("{recover} --yes another-cluster"));
    assert_eq!([cluster_id(), cluster_id()], [old_id.as_str(); 2], "only the right id confirms it");
    cli.succeed(&format!("{recover} --yes {old_id}"));
    let new_id = cluster_id();
    assert_ne!(new_id, old_id);
    cli.fail(&format!("{recover} --yes {old_id}"));
    assert_eq!(cluster_id(), new_id);
    assert!(files(&cli.path("")).is_empty(), "nothing is written to the working directory");

    let recovered = Cluster::on(dir, "n1").await;
    recovered.leader().await;
    let scene = Fixture::on(recovered).await;
    let error = cli.fail(&format!("{recover} --yes {new_id}"));
    assert!(error.contains("cannot recover from"), "the node runs: {error}");
    assert_eq!(changed(&before, &scene.snapshot().await), names(&[]));
    scene.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_restore_fills_only_an_empty_directory() {
    let (scene, cli) = (with_bystanders(1).await, Processes::new());
    let before = scene.snapshot().await;
    cli.succeed(&format!("snapshot save saved {}", reach(&scene)));
    let Node { client, peer, .. } = Node::on("r1", "127.0.0.1");
    let restore = |dir: &Path| {
        let node = format!("--node-name r1 --listen-client {client} --listen-peer {peer}");
        format!("snapshot restore saved {node} --data-dir {}", dir.display())
    };
    let [target, occupied] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    std::fs::write(occupied.path().join("notes.txt"), "not Raftsman's").expect("it is writable");
    let (saved, notes) = (files(&cli.path("")), files(occupied.path()));
    cli.fail(&restore(occupied.path()));
    assert_eq!(files(occupied.path()), notes);
    cli.fail(&restore(&scene.cluster.nodes[0].options().data_dir));
    cli.succeed(&format!("{} --dry-run", restore(target.path())));
    assert!(files(target.path()).is_empty());

    cli.succeed(&restore(target.path()));
    let restored = files(target.path());
    cli.fail(&restore(target.path()));
    assert!(files(target.path()) == restored, "the repetition changed the directory");
    assert!(files(&cli.path("")) == saved, "the snapshot file changed");
    assert_eq!(changed(&before, &scene.snapshot().await), names(&[]), "the source cluster");
    scene.cluster.stop().await;

    let cluster = Cluster::on(target, "r1").await;
    cluster.leader().await;
    let scene = Fixture::on(cluster).await;
    assert_eq!(changed(&before, &scene.snapshot().await), names(&[]), "the restored cluster");
    scene.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fail_store_commands_touch_only_the_named_dead_letters() {
    let (scene, cli) = (with_bystanders(1).await, Processes::new());
    let closed = TcpProxy::new(&Arc::new(tokio::sync::watch::Sender::new(false))).await;
    let (online, offline) = (reach(&scene), format!("--addr {} --patience 100ms", closed.address));
    let submit = |task: &str| format!("job submit k -g trade --task-id {task} --on-conflict reject");
    // A saved job becomes a dead letter if a live job has its task id.
    for task in ["a", "b", "c"] {
        cli.succeed(&format!("{} {online}", submit(task)));
        assert_eq!(cli.run(&format!("{} --fail-store store {offline}", submit(task))).status.code(), Some(9));
    }
    cli.fail(&format!("fail-store replay store {online}"));
    scene.call("DELETE /v1/groups/trade/tasks/b", Value::Null).await;
    let letters = || by_field(cli.rows("fail-store list store"), "task_id");
    let (objects, dead) = (scene.snapshot().await, letters());
    let id = |task: &str| dead[task]["id"].as_str().expect("an id");
    let apply_twice = |command: String, touches: &[&str]| {
        let before = letters();
        cli.succeed(&command);
        let after = letters();
        assert_eq!(changed(&before, &after), names(touches), "{command}");
        cli.run(&command);
        assert_eq!(letters(), after, "repeating {command}");
    };
    cli.fail(&format!("fail-store discard store {} 99.0 {offline}", id("c")));
    assert_eq!(letters(), dead, "one unknown id rejects the whole command");
    apply_twice(format!("fail-store discard store {} {offline}", id("a")), &["a"]);
    apply_twice(format!("fail-store resend store {0} {0} {offline}", id("b")), &["b"]);
    assert_eq!(cli.rows("fail-store list store").len(), 2, "a letter that is named twice is resent once");
    apply_twice(format!("fail-store discard store --all {offline}"), &["c"]);
    assert_eq!(changed(&objects, &scene.snapshot().await), names(&[]));
    apply_twice(format!("fail-store replay store {online}"), &["b"]);
    assert_eq!(json!(letters()), json!({}));
    assert_eq!(changed(&objects, &scene.snapshot().await), names(&["b", "b/0"]));
    scene.cluster.stop().await;
}
