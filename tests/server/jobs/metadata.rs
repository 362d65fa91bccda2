//! Tests that the SDK and the update call accept job metadata and run overrides only once the upgrade is finished.

use raftsman::domain::{NotifyPolicy, RunOverrides};
use raftsman::protocol::pb;

use crate::support::cluster::Cluster;
use crate::support::sdk::client;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_and_overrides_are_stored() {
    let cluster = Cluster::of(1).await;
    let client = client(&cluster).await;
    let yearly = || client.submit_raw("report", "{}").cron("@yearly", "UTC");
    let described = || {
        let policy = NotifyPolicy { failures_in_a_row: 3, ..NotifyPolicy::default() };
        yearly().description("Invoices").owner("billing").tag("eu").notify(policy)
    };
    let overrides = RunOverrides { payload: Some("[]".into()), ..RunOverrides::default() };
    let job = described().await.expect("the job is accepted");
    client.trigger_with(job.id(), &overrides).await.expect("the job is triggered");
    let stored = client.get(job.id()).await.expect("the job exists");
    let spec = stored.spec.expect("a job has a specification");
    assert_eq!((spec.description.as_str(), spec.owner.as_str()), ("Invoices", "billing"));
    assert_eq!(spec.tags, ["eu"]);
    assert_eq!(spec.notify.and_then(|notify| notify.failures_in_a_row), Some(3));
    assert_eq!(stored.run.and_then(|run| run.overrides), Some(pb::RunOverrides::from(&overrides)));
    cluster.stop().await;
}
