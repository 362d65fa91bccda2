//! The acceptance scenarios of gates, debouncing and calendars, on three JobTracker processes with the Rust SDK.
//!
//! They use the cluster and the runner of the workflow scenarios, and likewise run once without faults and once with the
//! leader killed partway. Limits are checked against the cluster's own record of attempts, never against a local clock.

mod calendars;
mod concurrency;
mod fixture;
mod order;
mod timing;

use futures_util::future::join_all;

use crate::support::scenario::Scenario;
use crate::support::scenario::cluster::{Fault, SharedCluster};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn scenarios_pass_without_faults() {
    run_scenarios(Fault::None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn scenarios_pass_with_the_leader_killed_partway() {
    run_scenarios(Fault::KillLeader).await;
}

async fn run_scenarios(fault: Fault) {
    let cluster = SharedCluster::start(fault).await;
    join_all([
        Scenario::run(&cluster, "leaks", concurrency::permits_never_leak),
        Scenario::run(&cluster, "exact", concurrency::limits_are_exact_and_cheap),
        Scenario::run(&cluster, "blocked", concurrency::blocked_key_delays_no_other_work),
        Scenario::run(&cluster, "order", order::order_survives_failure),
        Scenario::run(&cluster, "rates", timing::rates_are_cluster_wide),
        Scenario::run(&cluster, "tenants", order::tenants_share_fairly),
        Scenario::run(&cluster, "workflows", concurrency::whole_workflows_can_be_limited),
        Scenario::run(&cluster, "debounce", timing::debounce_neither_starves_nor_loses_the_last_event),
        Scenario::run(&cluster, "holidays", calendars::chinese_working_days_are_right),
        Scenario::run(&cluster, "spread", calendars::spread_neither_loses_nor_doubles_a_run),
    ])
    .await;
}
