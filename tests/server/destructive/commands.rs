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
    let mut fixture = Fixture::on(Cluster::of(nodes).await).await;
    fixture.schedule_with_dead_runs("bystander").await;
    fixture.dead_job("dead").await;
    fixture.freeze().await;
    fixture
}

/// The flags with which a command reaches the first node.
pub(super) fn cli_flags(fixture: &Fixture) -> String {
    format!("--addr {} --request-timeout 60s", fixture.cluster.nodes[0].client_addr())
}

fn by_field(rows: Vec<Value>, field: &str) -> Snapshot {
    rows.into_iter().map(|row| (row[field].as_str().expect("the value is text").to_owned(), row)).collect()
}

fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(ToString::to_string).collect()
}

/// The content of every file below a directory.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).expect("the directory exists") {
        let path = entry.expect("the file is readable").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), std::fs::read(path).expect("the file is readable"));
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn cluster_remove_removes_only_the_named_node() {
    let (fixture, cli) = (with_bystanders(3).await, Processes::new());
    let (cli_flags, before) = (cli_flags(&fixture), fixture.snapshot().await);
    let removed = if fixture.cluster.leader().await == 1 { 2 } else { 1 };
    let node = &fixture.cluster.nodes[removed];
    let remove = format!("cluster remove {} --yes {cli_flags}", node.name());
    let remaining = names(&["n1", fixture.cluster.nodes[3 - removed].name()]);
    let members = || by_field(cli.rows(&format!("cluster status {cli_flags}")), "name").into_keys().collect();
    cli.succeed(&remove);
    assert_eq!(remaining, members());
    cli.fail(&remove);
    assert_eq!(remaining, members());
    assert!(node.options().data_dir.join("node.json").exists(), "the removed node's disk is untouched");
    assert_eq!(changed(&before, &fixture.snapshot().await), names(&[]));
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_limits_replaces_only_the_named_limits() {
    let (fixture, cli) = (with_bystanders(1).await, Processes::new());
    let command = format!("cluster limits {}", cli_flags(&fixture));
    let limits = || by_field(cli.rows(&command), "name");
    cli.succeed(&format!("{command} --set reclaims_max=2"));
    let (objects, before) = (fixture.snapshot().await, limits());
    let mut results = Vec::new();
    for _ in 0..2 {
        cli.succeed(&format!("{command} --set finished_retention=3d"));
        results.push(limits());
    }
    // Until it is set, the default of `schedule_runs_min` follows the retention limits.
    assert_eq!(changed(&before, &results[0]), names(&["finished_kept", "schedule_runs_min"]));
    cli.fail(&format!("{command} --set reclaims_max=3 --set unknown=1"));
    assert_eq!((&results[1], &limits()), (&results[0], &results[0]));
    assert_eq!(changed(&objects, &fixture.snapshot().await), names(&[]));
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_recover_changes_only_the_named_directory_and_only_once() {
    let (fixture, cli) = (with_bystanders(1).await, Processes::new());
    let before = fixture.snapshot().await;
    let old_id = fixture.cluster.nodes[0].raft().identity().cluster().expect("the cluster is initialised");
    let dir = fixture.into_cluster().stop_and_keep_dirs().await.remove(0);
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
    let fixture = Fixture::on(recovered).await;
    let error = cli.fail(&format!("{recover} --yes {new_id}"));
    assert!(error.contains("cannot recover from"), "the node runs: {error}");
    assert_eq!(changed(&before, &fixture.snapshot().await), names(&[]));
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_restore_fills_only_an_empty_directory() {
    let (fixture, cli) = (with_bystanders(1).await, Processes::new());
    let before = fixture.snapshot().await;
    cli.succeed(&format!("snapshot save saved {}", cli_flags(&fixture)));
    let Node { client, peer, .. } = Node::on("r1", "127.0.0.1");
    let restore = |dir: &Path| {
        let node = format!("--node-name r1 --listen-client {client} --listen-peer {peer}");
        format!("snapshot restore saved {node} --data-dir {}", dir.display())
    };
    let [target, occupied] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    std::fs::write(occupied.path().join("notes.txt"), "not Raftsman's").expect("the file is writable");
    let (saved, notes) = (files(&cli.path("")), files(occupied.path()));
    cli.fail(&restore(occupied.path()));
    assert_eq!(files(occupied.path()), notes);
    cli.fail(&restore(&fixture.cluster.nodes[0].options().data_dir));
    cli.succeed(&format!("{} --dry-run", restore(target.path())));
    assert!(files(target.path()).is_empty());

    cli.succeed(&restore(target.path()));
    let restored = files(target.path());
    cli.fail(&restore(target.path()));
    assert!(files(target.path()) == restored, "the second restore changed the directory");
    assert!(files(&cli.path("")) == saved, "the snapshot file changed");
    assert_eq!(changed(&before, &fixture.snapshot().await), names(&[]), "the source cluster");
    fixture.cluster.stop().await;

    let cluster = Cluster::on(target, "r1").await;
    cluster.leader().await;
    let fixture = Fixture::on(cluster).await;
    assert_eq!(changed(&before, &fixture.snapshot().await), names(&[]), "the restored cluster");
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fail_store_commands_touch_only_the_named_dead_letters() {
    let (fixture, cli) = (with_bystanders(1).await, Processes::new());
    let closed = TcpProxy::new(&Arc::new(tokio::sync::watch::Sender::new(false))).await;
    let (online, offline) =
        (cli_flags(&fixture), format!("--addr {} --request-timeout 100ms", closed.address));
    let submit = |task: &str| format!("job submit k -g trade --task-id {task} --on-conflict reject");
    // A saved job becomes a dead letter if a live job has its task id.
    for task in ["a", "b", "c"] {
        cli.succeed(&format!("{} {online}", submit(task)));
        assert_eq!(cli.run(&format!("{} --fail-store store {offline}", submit(task))).status.code(), Some(9));
    }
    cli.fail(&format!("fail-store replay store {online}"));
    fixture.call("DELETE /v1/groups/trade/tasks/b", Value::Null).await;
    let letters = || by_field(cli.rows("fail-store list store"), "task_id");
    let (objects, dead) = (fixture.snapshot().await, letters());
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
    assert_eq!(changed(&objects, &fixture.snapshot().await), names(&[]));
    apply_twice(format!("fail-store replay store {online}"), &["b"]);
    assert_eq!(json!(letters()), json!({}));
    assert_eq!(changed(&objects, &fixture.snapshot().await), names(&["b", "b/0"]));
    fixture.cluster.stop().await;
}
