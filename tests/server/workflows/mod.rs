//! The acceptance stories of workflows, fan-out, shards, routes and backfills, on three JobTracker processes with
//! TaskTrackers of the Rust SDK.
//!
//! Each story has its own node group and calls `Story::partway` in the middle of its work. All stories share one
//! cluster, once without faults and once with the leader killed at those points. `RAFTSMAN_FAN_OUT=100000` and
//! `RAFTSMAN_BACKFILL_DAYS=365` select the full sizes.

mod backfill;
pub(crate) mod cluster;
mod fan_out;
mod invalid;
mod routes;
pub(crate) mod runner;
mod steps;
pub(crate) mod story;

use futures_util::future::{join, join_all};

use cluster::{Fault, SharedCluster};
use story::Story;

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
    let concurrent = [
        Story::run(&cluster, "endings", steps::every_ending_reaches_the_parent),
        Story::run(&cluster, "branches", steps::failure_stops_only_its_branch),
        Story::run(&cluster, "retry", steps::retry_resumes),
        Story::run(&cluster, "operator", steps::operator_can_get_past_a_step),
        Story::run(&cluster, "edits", steps::edits_are_safe),
        Story::run(&cluster, "cancel", steps::cancel_reaches_everything),
        Story::run(&cluster, "large", fan_out::large_fan_out_works),
        Story::run(&cluster, "producer", fan_out::failed_producer_starts_nothing),
        Story::run(&cluster, "empty", fan_out::empty_fan_out_succeeds),
        Story::run(&cluster, "shards", routes::shards_join_once),
        Story::run(&cluster, "failover", routes::shards_survive_their_tasktracker),
        Story::run(&cluster, "sticky", routes::stickiness_respects_labels),
        Story::run(&cluster, "backfill", backfill::backfill_is_ordinary_work),
    ];
    // The broadcast waits a minute for its missing TaskTracker, so everything else runs meanwhile.
    let broadcast = Story::run(&cluster, "broadcast", routes::broadcast_accounts_for_everyone);
    let others = async {
        join_all(concurrent).await;
        // Retention applies to the whole cluster. It spares the broadcast's run, which ends in the dead queue.
        Story::run(&cluster, "retention", steps::retention_cannot_strand_a_parent).await;
    };
    join(broadcast, others).await;
}

/// Returns the size that an environment variable selects.
fn size(variable: &str, default: u32) -> u32 {
    std::env::var(variable).map_or(default, |value| value.parse().expect("the size is a number"))
}
