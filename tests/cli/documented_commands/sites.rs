//! Runs the commands of the page on sites, with the voters n0 to n2 in the first site and the learner n3 in the second.

use raftsman_test_kit::process::Signal;
use raftsman_test_kit::wait;

use super::pages::{SITES_PAGE, section_commands};
use crate::incidents::fixture::Cluster;
use crate::support::http;

const LEARNER: usize = 3;

/// Runs the commands of a section for the node with this number, and returns their output.
fn follow(cluster: &Cluster, heading: &str, number: usize) -> String {
    let run = |line: &String| {
        let line = line
            .split(" #")
            .next()
            .and_then(|line| line.trim().strip_prefix("raftsman "))
            .expect("a command");
        let line = line.replace("/var/lib/raftsman", &format!("data-{number}")).replace("n1", "n0");
        let line = line.replace("10.1.0.4:5871", &cluster.nodes[number].peer);
        wait::until(&format!("`{line}` to succeed"), || match cluster.run(&line) {
            (0, output) => Ok(output),
            (_, output) => Err(output),
        })
    };
    let lines = section_commands(SITES_PAGE, heading);
    assert!(!lines.is_empty(), "{heading} has no commands");
    lines.iter().map(run).collect()
}

fn two_sites() -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.start_new("n3");
    assert!(follow(&cluster, "Two sites", LEARNER).contains("learner"));
    cluster.eventually("job submit pay --task-id invoice --in 1h");
    for node in &cluster.nodes {
        let stale_list = format!("job list --stale --addr {}", node.client);
        wait::until("the job to be replicated", || cluster.run(&stale_list).1.contains("invoice"));
    }
    cluster
}

fn lose_first_site(cluster: &mut Cluster) {
    (0..=LEARNER).for_each(|number| cluster.kill(number));
    confirm(cluster, &follow(cluster, "When the first site is lost", LEARNER));
}

/// Runs the command that another one has printed.
fn confirm(cluster: &Cluster, output: &str) {
    let printed = output.split(", run: raftsman ").nth(1).and_then(|rest| rest.lines().next());
    cluster.check(printed.expect("the output has a command"), 0, "start ");
}

fn has_alarm(cluster: &Cluster, addresses: &str) -> bool {
    cluster.run(&format!("alarm list --addr {addresses}")).1.contains("split_brain")
}

#[test]
fn three_sites_keep_working_without_one() {
    let mut cluster = Cluster::of(3);
    follow(&cluster, "Three sites", 0);
    cluster.kill(0);
    cluster.eventually("job submit pay");
}

#[test]
fn lost_site_does_not_serve_until_it_is_emptied_or_reinstated() {
    let mut cluster = two_sites();
    lose_first_site(&mut cluster);
    cluster.start(LEARNER);
    cluster.eventually("job get --task-id invoice");
    for number in [0, 1] {
        let error = cluster.fail_to_start(number);
        assert!(error.contains("on JobTracker n3") && error.contains("cluster reinstate"), "{error}");
    }
    cluster.kill(LEARNER);
    assert!(cluster.fail_to_start(0).contains("does not serve"), "the node remembers the recovery");

    for number in [0, 1] {
        let output = follow(&cluster, "Drills", number);
        assert!(cluster.fail_to_start(number).contains("does not serve"), "nothing is changed without --yes");
        confirm(&cluster, &output);
    }
    cluster.start(LEARNER);
    cluster.start(0);
    cluster.start(1);
    cluster.eventually(&format!("job get --task-id invoice --addr {}", cluster.nodes[0].client));
}

#[test]
fn node_that_joined_the_recovered_cluster_stops_a_lost_one_too() {
    let mut cluster = two_sites();
    lose_first_site(&mut cluster);
    cluster.start(LEARNER);
    cluster.empty(0);
    let (peer, addr) = (&cluster.nodes[0].peer, &cluster.nodes[LEARNER].client);
    cluster.eventually(&format!("cluster add {peer} --addr {addr}"));
    wait::until("n0 to learn of the recovery", || cluster.read("data-0/node.json").contains("predecessors"));
    cluster.kill(LEARNER);
    assert!(cluster.fail_to_start(1).contains("on JobTracker n0"));
}

#[test]
fn recovered_node_does_not_serve_beside_the_leader_of_the_old_cluster() {
    let mut cluster = two_sites();
    lose_first_site(&mut cluster);
    (0..LEARNER).for_each(|number| cluster.start(number));
    cluster.eventually("job submit pay");
    assert!(cluster.fail_to_start(LEARNER).contains("because it was recovered"));
    (0..LEARNER).for_each(|number| cluster.kill(number));
    cluster.start(LEARNER);
    cluster.eventually("job get --task-id invoice");
}

#[test]
fn two_clusters_with_leaders_continue_and_raise_an_alarm() {
    let mut cluster = two_sites();
    lose_first_site(&mut cluster);
    cluster.start(LEARNER);
    // The first site boots while the second one cannot be reached.
    cluster.nodes[LEARNER].process.as_mut().expect("it runs").signal(Signal::STOP);
    (0..LEARNER).for_each(|number| cluster.start(number));
    let first_site =
        Vec::from_iter(cluster.nodes[..LEARNER].iter().map(|node| node.client.as_str())).join(",");
    cluster.eventually(&format!("job submit pay --addr {first_site}"));
    cluster.nodes[LEARNER].process.as_mut().expect("it runs").signal(Signal::CONT);
    wait::until("both alarms", || {
        has_alarm(&cluster, &first_site) && has_alarm(&cluster, &cluster.nodes[LEARNER].client)
    });

    let follower = (0..LEARNER).find(|number| !http::leads(&cluster.nodes[*number].client));
    let follower = follower.expect("there are two followers");
    cluster.kill(follower);
    cluster.start(follower);
    cluster.eventually(&format!("job get --task-id invoice --addr {}", cluster.nodes[follower].client));
}
