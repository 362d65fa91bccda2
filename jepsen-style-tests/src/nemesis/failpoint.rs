//! Makes a process panic at a failpoint. The nemesis restarts the process with the failpoint enabled, drives
//! it to that code, and restarts it again with the failpoint disabled.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::partition::{close, open};
use super::{Injection, error_text, names};
use crate::cluster::jobtracker::JobTracker;
use crate::cluster::topology::Cluster;
use crate::generator::schedule::FaultTarget;
use crate::history::format::{Fault, FaultEdge, FaultOutcome};
use crate::host::network::both_directions;

/// The fault kind in `nemesis.jsonl`.
pub(crate) const FAULT_KIND: &str = "failpoint";
/// The outcome in `nemesis.jsonl` of a process that panicked at its failpoint.
const PANICKED: &str = "panicked";
const NOT_REACHED: &str = "not reached";
/// How long to wait for a process to reach its failpoint.
const REACH_TIMEOUT: Duration = Duration::from_secs(10);
/// A log is purged in batches of `raft.snapshot_entries`. A snapshot at this index allows the first one.
const FIRST_PURGE_INDEX: u64 = 400;
/// How long a busy host may need for such a batch.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(180);
const AGREE_TIMEOUT: Duration = Duration::from_secs(10);
const READMIT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);
/// How long a leader is partitioned. In this time it appends uncommitted entries, and another leader is
/// elected.
const CUT: Duration = Duration::from_secs(4);
/// How long a killed leader stays down, so that the other nodes request and grant votes.
const LEADERLESS: Duration = Duration::from_millis(1500);
/// A frequently reached failpoint panics at a random pass up to this one.
const PASSES_MAX: u32 = 30;

/// The activity that makes a JobTracker reach a failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FailpointTrigger {
    /// The normal traffic of clients and TaskTrackers.
    Traffic,
    /// The node becomes the leader.
    Lead,
    /// The node becomes the leader and then transfers the leadership.
    StepDown,
    /// The node becomes the leader, and a TaskTracker disconnects.
    LoseTracker,
    /// Another node is the leader and is killed.
    Elect,
    /// The node is a partitioned leader, so its new entries are later truncated.
    Truncate,
    /// The node rejoins with an empty disk, so it receives a snapshot.
    Install,
    /// The normal traffic fills `raft.snapshot_entries`, so the node flushes its state, takes a snapshot and purges its log.
    Snapshot,
}

impl FailpointTrigger {
    fn to(name: &str) -> FailpointTrigger {
        match name {
            "leader::before_step_down" => FailpointTrigger::StepDown,
            "leader::before_redispatch" => FailpointTrigger::LoseTracker,
            "log::before_purge" | "log::after_purge" => FailpointTrigger::Snapshot,
            "log::before_truncate" => FailpointTrigger::Truncate,
            "snapshot::before_install" | "snapshot::before_current" | "snapshot::after_current" => {
                FailpointTrigger::Install
            }
            _ if name.starts_with("snapshot::") || name.ends_with("_flush") => FailpointTrigger::Snapshot,
            _ if name.starts_with("leader::") => FailpointTrigger::Lead,
            _ if name.starts_with("vote::") || name.starts_with("hand_over::") => FailpointTrigger::Elect,
            _ => FailpointTrigger::Traffic,
        }
    }

    /// Returns whether a process reaches the failpoint repeatedly.
    fn is_frequent(self, name: &str) -> bool {
        let rare = ["recover", "plan", "welcome", "terminate", "layer"];
        let rare = rare.iter().any(|label| name.contains(label));
        matches!(self, FailpointTrigger::Traffic | FailpointTrigger::Lead) && !rare
    }
}

/// Returns whether the failpoint needs a compacted log. A leader with a complete log sends entries instead of
/// a snapshot.
pub(crate) fn needs_compacted_log(name: &str) -> bool {
    FailpointTrigger::to(name) == FailpointTrigger::Install
}

/// The result of one attempt to trigger a failpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailpointAttempt {
    pub(crate) name: String,
    pub(crate) panicked: bool,
}

/// Extracts the failpoint attempts from the recorded faults.
pub(crate) fn attempts(faults: &[Fault]) -> Vec<FailpointAttempt> {
    let ours = faults.iter().filter(|fault| fault.kind == FAULT_KIND);
    let ends = ours.filter(|fault| fault.f == FaultEdge::Stop && fault.outcome == FaultOutcome::Installed);
    let parsed = ends.filter_map(|fault| {
        let (name, rest) = fault.detail.split_once(' ')?;
        Some(FailpointAttempt { name: name.to_owned(), panicked: rest == PANICKED })
    });
    parsed.collect()
}

pub(super) async fn run(injection: &Injection) {
    let cluster = &injection.cluster;
    // A wiped or slow node may still be rejoining. If that prevents the panic, the failpoint is reported as
    // not reached.
    let _ = cluster.admin.await_common_leader(AGREE_TIMEOUT).await;
    let name = cluster.failpoints[injection.variant(cluster.failpoints.len())].clone();
    let pass = injection.plan.measure % PASSES_MAX;
    if name.starts_with("tracker::") {
        in_a_tracker(injection, &name, pass).await
    } else {
        in_a_node(injection, &name, pass).await
    }
}

fn environment(name: &str, pass: u32) -> Vec<(String, String)> {
    let action = if pass == 0 { "panic".to_owned() } else { format!("{pass}*off->panic") };
    vec![("FAILPOINTS".into(), format!("{name}={action}"))]
}

fn outcome(name: &str, panicked: bool) -> String {
    format!("{name} {}", if panicked { PANICKED } else { NOT_REACHED })
}

async fn in_a_tracker(injection: &Injection, name: &str, pass: u32) {
    let trackers = &injection.cluster.trackers;
    let tracker = &trackers[injection.plan.measure as usize % trackers.len()];
    let detail = format!("{name} at pass {}", pass + 1);
    let fault = injection.cluster.faults.open(FAULT_KIND, detail, vec![tracker.name.clone()]);
    let attempt = async {
        let process = tracker.start_armed(&environment(name, pass)).await?;
        fault.start(FaultOutcome::Installed);
        let panicked = process.end(REACH_TIMEOUT).await.is_some();
        if !panicked {
            tracker.kill().await?;
        }
        fault.stop(FaultOutcome::Installed, &outcome(name, panicked));
        tracker.start().await
    };
    let result: anyhow::Result<()> = attempt.await;
    if result.is_err() {
        println!("  {name}: {}", error_text(&result));
        fault.stop(FaultOutcome::Indeterminate, &error_text(&result));
    }
}

async fn in_a_node(injection: &Injection, name: &str, pass: u32) {
    let cluster = &injection.cluster;
    let trigger = FailpointTrigger::to(name);
    let pass = if trigger.is_frequent(name) { pass } else { 0 };
    let leads = injection.plan.aim == FaultTarget::Leader;
    let node = &cluster.nodes[injection.plan.measure as usize % cluster.nodes.len()];
    let role = if leads || trigger == FailpointTrigger::Lead { "the leader" } else { "a follower" };
    let detail = format!("{name} at pass {} in {role}", pass + 1);
    if trigger == FailpointTrigger::Install {
        await_purged_logs(cluster).await;
    }
    let fault = cluster.faults.open(FAULT_KIND, detail, vec![node.name.clone()]);
    let attempt = async {
        node.kill().await?;
        if trigger == FailpointTrigger::Install {
            node.disk.empty().await?;
        }
        node.start_armed(&environment(name, pass)).await?;
        fault.start(FaultOutcome::Installed);
        provoke(injection, node, trigger, leads).await?;
        let panicked = !node.is_running().await;
        node.kill().await?;
        node.start().await?;
        if trigger == FailpointTrigger::Install {
            cluster.admin.add_node(node, READMIT_TIMEOUT).await?;
        }
        fault.stop(FaultOutcome::Installed, &outcome(name, panicked));
        anyhow::Ok(())
    };
    let result = attempt.await;
    if result.is_err() {
        println!("  {name}: {}", error_text(&result));
        fault.stop(FaultOutcome::Indeterminate, &error_text(&result));
    }
}

/// If the wait times out, the failpoint is reported as not reached.
async fn await_purged_logs(cluster: &Cluster) {
    let until = Instant::now() + SNAPSHOT_TIMEOUT;
    while Instant::now() < until {
        let status = cluster.admin.status(&cluster.leader().await.name).await;
        if status
            .is_some_and(|status| status.nodes.iter().all(|node| node.snapshot_index >= FIRST_PURGE_INDEX))
        {
            return;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Drives the node towards its failpoint until it exits or the timeout expires.
async fn provoke(
    injection: &Injection,
    node: &JobTracker,
    trigger: FailpointTrigger,
    leads: bool,
) -> anyhow::Result<()> {
    let cluster = &injection.cluster;
    let until =
        Instant::now() + if trigger == FailpointTrigger::Snapshot { SNAPSHOT_TIMEOUT } else { REACH_TIMEOUT };
    let must_lead = matches!(
        trigger,
        FailpointTrigger::Lead
            | FailpointTrigger::StepDown
            | FailpointTrigger::LoseTracker
            | FailpointTrigger::Truncate
    );
    if trigger == FailpointTrigger::Install {
        // This fails if the node panics while it joins, which is the goal.
        let _ = cluster.admin.add_node(node, REACH_TIMEOUT).await;
    }
    while Instant::now() < until && node.is_running().await {
        if must_lead || (leads && matches!(trigger, FailpointTrigger::Traffic | FailpointTrigger::Snapshot)) {
            let leads_now = cluster.admin.transfer(&node.name).await;
            if leads_now {
                trigger_as_leader(injection, node, trigger).await?;
            }
        } else if trigger == FailpointTrigger::Elect {
            kill_another_leader(cluster, node).await?;
        }
        wait_for_exit(node, Duration::from_millis(200)).await;
    }
    wait_for_exit(node, until.saturating_duration_since(Instant::now())).await;
    Ok(())
}

/// Performs the part of the trigger that needs the node to be the leader.
async fn trigger_as_leader(
    injection: &Injection,
    node: &JobTracker,
    trigger: FailpointTrigger,
) -> anyhow::Result<()> {
    let cluster = &injection.cluster;
    let others: Vec<String> = names(&cluster.nodes).into_iter().filter(|name| *name != node.name).collect();
    match trigger {
        FailpointTrigger::StepDown => {
            cluster.admin.transfer(&others[0]).await;
        }
        FailpointTrigger::LoseTracker => {
            let tracker = &cluster.trackers[0];
            tracker.stop().await?;
            tracker.start().await?;
        }
        FailpointTrigger::Truncate => {
            let directions = both_directions(std::slice::from_ref(&node.name), &others);
            close(injection, &directions).await?;
            wait_for_exit(node, CUT).await;
            open(injection, &directions).await?;
            // The peers need some time to reconnect.
            wait_for_exit(node, REACH_TIMEOUT).await;
        }
        FailpointTrigger::Traffic
        | FailpointTrigger::Lead
        | FailpointTrigger::Elect
        | FailpointTrigger::Install
        | FailpointTrigger::Snapshot => {}
    }
    Ok(())
}

async fn kill_another_leader(cluster: &Cluster, node: &JobTracker) -> anyhow::Result<()> {
    let leader = cluster.leader().await;
    if leader.name == node.name {
        // The node under test is the leader, so the leadership must first move to another node.
        if let Some(other) = cluster.nodes.iter().find(|other| other.name != node.name) {
            cluster.admin.transfer(&other.name).await;
        }
        return Ok(());
    }
    leader.kill().await?;
    wait_for_exit(node, LEADERLESS).await;
    leader.start().await?;
    let _ = cluster.admin.await_common_leader(AGREE_TIMEOUT / 5).await;
    Ok(())
}

async fn wait_for_exit(node: &JobTracker, within: Duration) {
    let until = Instant::now() + within;
    while node.is_running().await && Instant::now() < until {
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_are_extracted_from_the_recorded_faults() {
        let edge = |f, detail: &str, outcome| {
            let (kind, targets) = (FAULT_KIND.to_owned(), vec!["n1".to_owned()]);
            Fault { t: 1, id: 1, f, kind, detail: detail.into(), targets, outcome }
        };
        let faults = [
            edge(FaultEdge::Start, "log::after_sync at pass 3 in a follower", FaultOutcome::Installed),
            edge(FaultEdge::Stop, &outcome("log::after_sync", true), FaultOutcome::Installed),
            edge(FaultEdge::Stop, &outcome("vote::after_save", false), FaultOutcome::Installed),
            edge(FaultEdge::Stop, "timed out", FaultOutcome::Indeterminate),
        ];
        let of = |name: &str, panicked| FailpointAttempt { name: name.into(), panicked };
        assert_eq!(attempts(&faults), [of("log::after_sync", true), of("vote::after_save", false)]);
    }
}
