//! Clusters whose network is not a plain LAN: tunnels, distant peers and members that stop.

use std::time::Duration;

use raftsman::client::JobClient;
use raftsman::wire::pb;

use crate::cluster::Cluster;
use crate::sdk::Double;

/// Far longer than any of these waits takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

async fn job_count(cluster: &Cluster) -> usize {
    let listed = cluster.jobs(0).await.list_jobs(pb::ListJobsRequest::default()).await;
    listed.expect("the jobs are listed").into_inner().jobs.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_ignores_an_advertised_address_that_leads_to_another_cluster() {
    const JOBS: usize = 20;
    let other = Cluster::of(1).await;
    let taken = other.nodes[0].client_addr().to_string();
    let remote = Cluster::with(1, |options| options.advertise_client = Some(taken.clone())).await;
    let client = JobClient::builder().addresses(remote.nodes[0].client_addr().to_string());
    let client = client.node_group("trade").patience(TIMEOUT).connect().await.expect("it connects");
    for number in 0..JOBS as u64 {
        client.submit(Double { number }).await.expect("the job is accepted");
    }
    assert_eq!((job_count(&remote).await, job_count(&other).await), (JOBS, 0));
    remote.stop().await;
    other.stop().await;
}
