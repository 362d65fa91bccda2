//! Evaluates the rules that each node checks for itself. The task reads neither the tables nor the disk, so it continues
//! while the disk hangs.

use std::time::Instant;

use raftsman_domain::Timestamp;
#[cfg(feature = "server")]
use raftsman_platform::Probe;

use super::evaluate::{EvaluationTime, Evaluator};
use super::log;
use super::rules::{self, LocalReadings};
use crate::JobTracker;

/// Runs until the node stops.
pub(super) async fn watch(tracker: JobTracker) {
    let mut ticker = tokio::time::interval(tracker.options().alarms.evaluate_every);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut monitor = LocalMonitor {
        evaluator: Evaluator::new(tracker.clock().monotonic()),
        leaderless_since: None,
        #[cfg(feature = "server")]
        probe: Probe::new(std::sync::Arc::clone(tracker.clock())),
    };
    loop {
        tokio::select! {
            _ = ticker.tick() => monitor.evaluate_local_rules(&tracker),
            () = tracker.stopping().cancelled() => return,
        }
    }
}

struct LocalMonitor {
    evaluator: Evaluator,
    leaderless_since: Option<Instant>,
    #[cfg(feature = "server")]
    probe: Probe,
}

impl LocalMonitor {
    /// Evaluates the local rules. Their alarms are not replicated, which would be impossible without a
    /// leader.
    fn evaluate_local_rules(&mut self, tracker: &JobTracker) {
        let options = &tracker.options().alarms;
        let mut now = EvaluationTime { monotonic: tracker.clock().monotonic(), time: tracker.now() };
        if now.time == Timestamp::default() {
            // The node belongs to no cluster, or has had no contact with a majority since it started.
            now.time = tracker.clock().wall();
        }
        let local = self.local_readings(tracker, now.monotonic);
        // The problems of a removed node, such as its lack of a leader, no longer concern the cluster.
        let found =
            if tracker.raft().is_removed() { Vec::new() } else { rules::evaluate_node(&local, options) };
        let alarms = tracker.alarms();
        let rows = alarms.local.borrow().current();
        let changes = self.evaluator.step(now, options, found, &rows);
        if changes.is_empty() {
            return;
        }
        changes.iter().for_each(|change| log(change, rows.get(&(change.rule, change.subject.clone()))));
        alarms
            .local
            .send_modify(|local| changes.into_iter().for_each(|change| local.apply(change, now.time)));
        alarms.wake_targets();
    }

    fn local_readings(&mut self, tracker: &JobTracker, now: Instant) -> LocalReadings {
        let metrics = tracker.raft().metrics();
        // A single voter is its own majority and receives no responses from peers.
        let needs_others = metrics.voters.len() > 1;
        let leadership = tracker.leadership().borrow().clone();
        // If a majority has never responded to this leader, count the silence from the start of its term.
        // This happens when the last other running node transferred leadership to it.
        let leads_for = || now.saturating_duration_since(leadership.since);
        let cut_off = (needs_others && metrics.leader == Some(metrics.id))
            .then(|| metrics.time_since_quorum_ack.unwrap_or_else(leads_for));
        let in_a_cluster = tracker.raft().identity().cluster().is_some();
        let leaderless = leadership.leader.is_none();
        self.leaderless_since = (in_a_cluster && leaderless).then(|| self.leaderless_since.unwrap_or(now));
        let disk = tracker
            .disk_space()
            .ok()
            .map(|space| (space.free_percent(), tracker.options().disk_free_min_percent));
        #[cfg(feature = "server")]
        let (files, memory) = {
            let info = self.probe.sample();
            let files = (info.open_files, info.open_files_max);
            (Some(files), Some((info.memory_bytes, info.machine.memory_bytes)))
        };
        // A simulated node has no process of its own.
        #[cfg(not(feature = "server"))]
        let (files, memory) = (None, None);
        #[cfg(feature = "server")]
        let certificates = tracker.certificate_periods();
        #[cfg(not(feature = "server"))]
        let certificates = Vec::new();
        #[cfg(feature = "server")]
        let rival = tracker.rival();
        #[cfg(not(feature = "server"))]
        let rival = None;
        let leaderless = self.leaderless_since.map(|since| now.saturating_duration_since(since)).or(cut_off);
        let open_ports = tracker.options().open_ports();
        let disk_health = tracker.raft().disk_health();
        LocalReadings {
            node: tracker.name().to_owned(),
            leaderless,
            disk,
            files,
            memory,
            open_ports,
            disk_delay: disk_health.delay(),
            is_disk_stalled: disk_health.is_stalled(),
            time_since_leader_contact: tracker.raft().time_since_leader_contact(),
            backup: tracker.backup_age(),
            rival,
            certificates,
            wall_time: tracker.clock().wall(),
        }
    }
}
