//! Tests what a leader logs and exports after it has lost its majority.

use raftsman_test_kit::wait;

use super::fixture::Cluster;
use crate::support::http;

#[test]
fn leader_without_a_majority_logs_the_outage_once_and_is_not_exported_as_the_leader() {
    let mut cluster = Cluster::of(2);
    cluster.eventually("cluster transfer-leader --to n0");
    let address = cluster.nodes[0].client.clone();
    wait::until("n0 to lead", || http::leads(&address));
    cluster.kill(1);
    let leader = cluster.nodes[0].process.as_mut().unwrap();
    let before = leader.log().text().lines().count();
    // Each failed attempt to replicate this job is a chance to log.
    cluster.run("job submit report --request-timeout 1s");
    wait::until("n0 to report that it does not lead", || !http::leads(&address));
    let leader = cluster.nodes[0].process.as_mut().unwrap();
    leader.wait_for_line("for a majority of the voters");
    leader.wait_for_line("calls to a member have been failing");
    let log = leader.log().text();
    assert!(log.lines().count() <= before + 10, "{log}");
    cluster.start(1);
    cluster.nodes[0].process.as_mut().unwrap().wait_for_line("responds again");
}
