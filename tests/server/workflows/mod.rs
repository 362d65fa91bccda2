//! The acceptance scenarios of workflows, fan-out, shards, routes and backfills, on three JobTracker processes with
//! TaskTrackers of the Rust SDK.
//!
//! Each scenario has its own node group and calls `Scenario::partway` in the middle of its work. All scenarios share one
//! cluster, once without faults and once with the leader killed at those points. `RAFTSMAN_FAN_OUT=100000` and
//! `RAFTSMAN_BACKFILL_DAYS=365` select the full sizes.

mod backfill;
mod fan_out;
mod invalid;
mod routes;
mod steps;

use futures_util::future::{join, join_all};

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
    let concurrent = [
        Scenario::run(&cluster, "endings", steps::every_child_outcome_reaches_the_parent),
        Scenario::run(&cluster, "branches", steps::failure_stops_only_its_branch),
        Scenario::run(&cluster, "retry", steps::retry_resumes),
        Scenario::run(&cluster, "operator", steps::operator_can_skip_and_approve_steps),
        Scenario::run(&cluster, "edits", steps::update_affects_only_later_runs),
        Scenario::run(&cluster, "cancel", steps::cancel_reaches_every_descendant),
        Scenario::run(&cluster, "large", fan_out::large_fan_out_works),
        Scenario::run(&cluster, "producer", fan_out::failed_producer_starts_nothing),
        Scenario::run(&cluster, "empty", fan_out::empty_fan_out_succeeds),
        Scenario::run(&cluster, "shards", routes::shards_join_once),
        Scenario::run(&cluster, "failover", routes::shards_survive_their_tasktracker),
        Scenario::run(&cluster, "sticky", routes::stickiness_respects_labels),
        Scenario::run(&cluster, "backfill", backfill::backfill_runs_beside_the_schedule_and_resumes),
    ];
    // The broadcast waits a minute for its missing TaskTracker, so everything else runs meanwhile.
    let broadcast = Scenario::run(&cluster, "broadcast", routes::broadcast_accounts_for_every_tasktracker);
    let others = async {
        join_all(concurrent).await;
        // Retention applies to the whole cluster. It spares the broadcast's run, which ends in the dead queue.
        Scenario::run(&cluster, "retention", steps::parent_finishes_after_its_children_expire).await;
    };
    join(broadcast, others).await;
}
