//! Tests a cluster whose disks hang or are slow.

use std::time::Duration;

use raftsman_test_kit::process::Signal;
use raftsman_test_kit::sync_delay::{HANGS, SyncDelay};
use raftsman_test_kit::wait;

use crate::support::http::{leads, status};
use crate::support::{JobTrackers, capture, raftsman, words};

#[test]
fn leader_with_a_hanging_disk_is_replaced_and_stays_observable() {
    let directory = tempfile::tempdir().unwrap();
    let disks = ["n0", "n1", "n2"].map(|name| SyncDelay::new(directory.path(), name).unwrap());
    let cluster = JobTrackers::start_with(&[], |number, command| {
        command.envs(disks[number].environment());
    });
    let nodes: Vec<&str> = cluster.addresses().split(',').collect();
    wait::until("all nodes to be ready", || nodes.iter().all(|node| status(node, "/readyz") == 200));
    let leader = wait::until("a leader", || nodes.iter().position(|node| leads(node)));
    let (stalled, others) = (nodes[leader], [1, 2].map(|offset| nodes[(leader + offset) % nodes.len()]));

    disks[leader].set(HANGS, HANGS).unwrap();
    // The write starts the sync that hangs.
    wait::until("a job to be accepted", || accepts_job(others[0]));
    wait::until("another node to lead", || others.into_iter().any(leads));
    wait::until("the new leader to accept a job", || accepts_job(others[0]));
    wait::until("/readyz to fail", || status(stalled, "/readyz") == 503);
    assert_eq!((status(stalled, "/livez"), status(stalled, "/metrics")), (200, 200));
    wait::until("the old leader to report that it does not lead", || !leads(stalled));
    let addresses = [stalled, others[0], others[1]].join(",");
    let names_stall =
        |line: &str| line.contains(&format!("n{leader}")) && line.contains("its disk has been stalled");
    wait::until("`doctor` to report the disk", || {
        match capture(&mut raftsman(&["--addr", &addresses, "doctor"])) {
            (8, findings, _) if findings.lines().any(names_stall) => Ok(()),
            other => Err(other),
        }
    });

    disks[leader].clear().unwrap();
    wait::until("the node to be ready again", || status(stalled, "/readyz") == 200);
    wait::until("the node to accept a job", || accepts_job(stalled));
}

#[test]
#[ignore = "slow"]
fn sigterm_hands_over_on_slow_disks_and_ends_a_node_whose_disk_hangs() {
    let directory = tempfile::tempdir().unwrap();
    let disks = ["n0", "n1", "n2"].map(|name| SyncDelay::new(directory.path(), name).unwrap());
    let mut cluster = JobTrackers::start_with(&[], |number, command| {
        command.envs(disks[number].environment());
    });
    let nodes: Vec<String> = cluster.addresses().split(',').map(str::to_owned).collect();
    let find_leader = || nodes.iter().position(|node| leads(node));
    wait::until("all nodes to be ready", || nodes.iter().all(|node| status(node, "/readyz") == 200));
    for disk in &disks {
        disk.set(Duration::from_secs(1), Duration::ZERO).unwrap();
    }
    wait::until("a job to be accepted", || accepts_job(&nodes[0]));
    let leader = wait::until("a leader", find_leader);
    // The command gives up while the followers are still syncing its entry.
    capture(raftsman(&["--addr", &nodes[leader]]).args(words("job submit k --request-timeout 300ms")));
    let process = cluster.process(leader);
    process.signal(Signal::TERM);
    assert!(process.wait().success());
    let log = process.log().text();
    let (_, after_signal) = log.split_once(" stopping ").unwrap();
    assert!(!after_signal.contains("this JobTracker became the leader"), "{after_signal}");

    let other = (leader + 1) % nodes.len();
    wait::until("the new leader to accept a job", || accepts_job(&nodes[other]));
    disks[other].set(HANGS, HANGS).unwrap();
    wait::until("a sync to hang", || {
        capture(raftsman(&["--addr", &nodes[other]]).args(words("job submit k --request-timeout 1s")));
        status(&nodes[other], "/readyz") == 503
    });
    let process = cluster.process(other);
    process.signal(Signal::TERM);
    assert!(!process.wait().success());
    assert!(process.log().text().contains("exiting without closing the databases"));
}

fn accepts_job(node: &str) -> bool {
    capture(raftsman(&["--addr", node]).args(words("job submit --node-group g k"))).0 == 0
}
