//! The acceptance stories of gates, debouncing and calendars, on three JobTracker processes with the Rust SDK.
//!
//! They use the cluster and the runner of the workflow stories, and likewise run once without faults and once with the
//! leader killed partway. Limits are checked against the cluster's own record of attempts, never against a local clock.

mod calendars;
mod concurrency;
mod gates;
mod order;
mod timing;

use futures_util::future::join_all;

use crate::workflows::cluster::{Fault, SharedCluster};
use crate::workflows::story::Story;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stories_pass_without_faults() {
    run_stories(Fault::None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stories_pass_with_the_leader_killed_partway() {
    run_stories(Fault::KillLeader).await;
}

async fn run_stories(fault: Fault) {
    let cluster = SharedCluster::start(fault).await;
    join_all([
        Story::run(&cluster, "leaks", concurrency::permits_never_leak),
        Story::run(&cluster, "exact", concurrency::limits_are_exact_and_cheap),
        Story::run(&cluster, "blocked", concurrency::blocked_work_blocks_nobody_else),
        Story::run(&cluster, "order", order::order_survives_failure),
        Story::run(&cluster, "rates", timing::rates_are_cluster_wide),
        Story::run(&cluster, "tenants", order::tenants_share_fairly),
        Story::run(&cluster, "workflows", concurrency::whole_workflows_can_be_limited),
        Story::run(&cluster, "debounce", timing::debounce_neither_starves_nor_loses_the_last_event),
        Story::run(&cluster, "holidays", calendars::chinese_working_days_are_right),
        Story::run(&cluster, "spread", calendars::spread_neither_loses_nor_doubles_a_run),
    ])
    .await;
}
