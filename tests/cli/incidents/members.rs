//! Tests the replacement, promotion and relocation of members, and transfers of leadership.

use raftsman::domain::level::NEWEST;
use raftsman_test_kit::process::Signal;
use raftsman_test_kit::sync_delay::{HANGS, SyncDelay};
use raftsman_test_kit::wait;

use super::fixture::Cluster;
use crate::support::{JobTrackers, capture, raftsman, unused_address, words};

#[test]
fn status_shows_the_feature_level_of_the_cluster() {
    let cluster = Cluster::of(1);
    let expected = format!(", feature level {NEWEST}, ");
    wait::until("the status to show the level", || cluster.run("cluster status").1.contains(&expected));
}

#[test]
fn replace_swaps_the_leader_and_resumes_after_each_step() {
    let mut cluster = Cluster::of(1);
    cluster.eventually("job submit report --task-id kept");
    for (steps_done, (old, new)) in [("n0", "n1"), ("n1", "n1"), ("n1", "n2")].into_iter().enumerate() {
        let peer = cluster.start_new(new);
        for step in &[format!("cluster add {peer}"), format!("cluster promote {new}")][..steps_done] {
            cluster.eventually(step);
        }
        let replace = format!("cluster replace {old} {peer} --yes");
        cluster.check(&replace, 0, "replaced");
        cluster.wait_for_voters(&[steps_done + 1]);
        cluster.check(&replace, 0, "unchanged");
        cluster.kill(steps_done);
    }
    cluster.check("job get --task-id kept", 0, "report");
}

#[test]
fn replace_rejects_mistakes_and_swaps_an_emptied_member_in_place() {
    let mut cluster = Cluster::of(3);
    let [first, second] = [0, 1].map(|number| cluster.nodes[number].peer.clone());
    cluster.check(&format!("cluster replace n0 {second} --yes"), 6, "is already a voter");
    cluster.check(&format!("cluster replace n0 {} --yes", unused_address()), 3, "cannot use the node");
    cluster.check(&format!("cluster replace n0 {} --yes", cluster.nodes[1].client), 3, "not a peer port");
    cluster.wait_for_voters(&[0, 1, 2]);
    cluster.empty(0);
    cluster.check(&format!("cluster replace n0 {first}"), 2, "--yes");
    cluster.check(&format!("cluster replace n9 {first} --yes"), 3, "no voter");
    assert!(!cluster.eventually("cluster status").contains("learner"));
    cluster.check(&format!("cluster replace n0 {first} --yes"), 0, "replaced");
    cluster.wait_for_voters(&[0, 1, 2]);
}

#[test]
fn replace_does_not_take_an_established_voter_for_the_new_one() {
    let cluster = Cluster::of(2);
    for (old, problem) in [("n0", "cluster remove n0"), ("typo", "no member is named"), ("n1", "n1 itself")] {
        cluster.check(&format!("cluster replace {old} {} --yes", cluster.nodes[1].peer), 6, problem);
    }
    cluster.wait_for_voters(&[0, 1]);
}

#[test]
fn replace_by_id_can_be_repeated() {
    let mut cluster = Cluster::of(1);
    cluster.wait_for_voters(&[0]);
    let (id, peer) = (cluster.eventually("cluster status -o id"), cluster.start_new("n1"));
    for result in ["replaced", "unchanged"] {
        cluster.check(&format!("cluster replace {} {peer} --yes", id.trim()), 0, result);
        cluster.wait_for_voters(&[1]);
    }
    cluster.check(&format!("cluster replace typo {peer} --yes"), 6, "no member is named");
}

#[test]
fn transfer_to_a_node_with_a_stalled_disk_names_the_disk() {
    let directory = tempfile::tempdir().unwrap();
    let disks = ["n0", "n1", "n2"].map(|name| SyncDelay::new(directory.path(), name).unwrap());
    let cluster = JobTrackers::start_with(&[], |number, command| {
        command.envs(disks[number].environment());
    });
    let wait_for = |line: &str, code: i32, text: &str| {
        wait::until(line, || {
            let (actual, stdout, stderr) =
                capture(raftsman(&["--addr", cluster.addresses()]).args(words(line)));
            let output = stdout + &stderr;
            if actual == code && output.contains(text) { Ok(()) } else { Err(output) }
        });
    };
    wait_for("cluster transfer-leader --to n0", 0, "n0");
    disks[2].set(HANGS, HANGS).unwrap();
    // The write starts the sync that hangs.
    wait_for("job submit report", 0, "");
    wait_for("cluster status", 0, "its disk has been stalled");
    wait_for("cluster transfer-leader --to n2", 3, "n2: its disk has been stalled");
    disks[2].clear().unwrap();
}

#[test]
fn promote_needs_a_running_learner_and_prefers_it_to_its_namesake() {
    let mut cluster = Cluster::of(1);
    let peer = cluster.start_new("n0");
    cluster.eventually(&format!("cluster add {peer}"));
    cluster.check("doctor", 8, "learners do not vote: n0");
    let ids = cluster.eventually("cluster status -o id");
    cluster.check(
        &format!("cluster transfer-leader --to {}", ids.lines().last().unwrap()),
        3,
        "is a learner",
    );
    cluster.check("cluster remove n0 --yes", 2, "several members are named");
    cluster.kill(1);
    cluster.check("cluster promote n0", 3, "cannot promote n0");
    cluster.start(1);
    cluster.eventually("cluster promote n0");
    cluster.wait_for_voters(&[0, 1]);
}

#[test]
fn transfer_to_a_frozen_leader_fails_although_an_election_overlaps() {
    let mut cluster = Cluster::of(3);
    cluster.eventually("cluster transfer-leader --to n0");
    cluster.nodes[0].process.as_mut().unwrap().signal(Signal::STOP);
    cluster.check("cluster transfer-leader --to n0", 3, "does not respond");
}

#[test]
fn cluster_forms_again_after_all_addresses_change() {
    let mut cluster = Cluster::of(3);
    for node in &mut cluster.nodes {
        (node.process, node.client, node.peer) = (None, unused_address(), unused_address());
    }
    (0..3).for_each(|number| cluster.start(number));
    cluster.wait_for_voters(&[0, 1, 2]);
    cluster.check("job submit report", 0, "");
}

#[test]
fn leader_without_a_majority_is_not_shown_as_the_leader() {
    let mut cluster = Cluster::of(2);
    cluster.eventually("cluster transfer-leader --to n0");
    cluster.kill(1);
    wait::until("the leader's role to end", || cluster.eventually("cluster status").contains("candidate"));
    cluster.check("cluster transfer-leader --to n0 --request-timeout 10s", 4, "NO_LEADER");
}

#[test]
fn node_without_a_leader_does_not_hide_the_working_cluster() {
    let (mut lost, mut restored) = (Cluster::of(2), Cluster::of(1));
    restored.eventually("job submit report");
    lost.kill(1);
    wait::until("the leader to be lost", || lost.run("cluster status").1.contains("NO LEADER"));
    let status = format!("cluster status --addr {},{}", lost.nodes[0].client, restored.nodes[0].client);
    // Either node can respond first.
    (0..10).for_each(|_| lost.check(&status, 0, ", time "));
    restored.kill(0);
    lost.check(&status, 0, "NO LEADER");
}

#[test]
fn recover_prints_a_command_with_the_fencing_floor() {
    let mut cluster = Cluster::of(1);
    cluster.kill(0);
    let directory = cluster.command("").get_current_dir().unwrap().to_owned();
    let line = "cluster recover --data-dir data-0 --fencing-floor 44040192";
    let (_, _, advice) = capture(raftsman(&words(line)).current_dir(directory));
    assert!(advice.contains(&format!("{line} --yes")), "{advice}");
}

#[test]
fn recover_counts_a_running_voter_but_not_an_emptied_one() {
    let mut cluster = Cluster::of(2);
    cluster.kill(0);
    let recover = |cluster: &Cluster| {
        let directory = cluster.command("").get_current_dir().unwrap().to_owned();
        capture(raftsman(&words("cluster recover --data-dir data-0")).current_dir(directory)).2
    };
    assert!(recover(&cluster).contains("are reachable (n1)"));
    cluster.empty(1);
    assert!(recover(&cluster).contains("nothing was changed"));
}
