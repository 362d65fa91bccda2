//! The leader finds old runs on its disk by itself, and the log carries what it found.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman::machine::Command;
use raftsman::wire::pb;
use raftsman::wire::pb::cluster_service_client::ClusterServiceClient;

use crate::cluster::Cluster;
use crate::sdk::{Agent, Double, client};

const JOBS: u64 = 600;
const KEPT: u64 = 100;
/// An idle leader looks every ten seconds.
const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_that_are_too_many_go_as_the_leader_found_them() {
    let cluster = Cluster::of(1).await;
    let (agent, jobs) = (Agent::of(&cluster), client(&cluster).await);
    let run = async |number| {
        let job = jobs.submit(Double { number }).await.expect("it is accepted");
        job.result::<u64>().await.expect("it succeeds")
    };
    join_all((0..JOBS).map(run)).await;
    agent.stop().await;
    drop(jobs);
    // Then all is on disk.
    let cluster = Cluster::on(cluster.leave().await.remove(0), "n1").await;

    let mut log = cluster.nodes[0].tail_log(0, true).expect("it has a log");
    let changes = vec![pb::LimitChange { name: "finished_runs_max".into(), value: KEPT }];
    let mut limits = ClusterServiceClient::new(cluster.channel(0).await);
    limits.set_limits(pb::SetLimitsRequest { changes, ..Default::default() }).await.expect("it is set");
    let found = async {
        loop {
            let applied = log.next().await.expect("it can be read").expect("it is followed");
            for command in applied.entry.iter().flat_map(|entry| &entry.commands) {
                if let Command::Forget(found) = command {
                    return found.clone();
                }
            }
        }
    };
    let found = tokio::time::timeout(PATIENCE, found).await.expect("the leader searches");
    assert_eq!(found.jobs.iter().map(|stretch| u64::from(stretch.jobs)).sum::<u64>(), JOBS - KEPT);
    let counts = client(&cluster).await.count_jobs("trade").await.expect("they are counted");
    assert_eq!(counts.total.expect("there is a total").finished, KEPT);
    assert_eq!(cluster.nodes[0].read(|machine| machine.check()).expect("the disk works"), []);
    cluster.stop().await;
}
