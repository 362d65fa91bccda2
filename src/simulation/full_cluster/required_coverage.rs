//! The minimum coverage of a batch of seeds. Passing seeds prove little if the faults never occurred.

use std::collections::BTreeMap;

use super::options::Mode;
use super::scenario::ScenarioKind;

/// Coverage is required only for batches with at least this many seeds.
const SEEDS_MIN: u64 = 40;

/// Each required event and its minimum count per hundred seeds.
const REQUIRED_EVENTS: &[(&str, u64)] = &[
    ("TaskTrackers cut off", 10),
    ("TaskTrackers that drained and left", 40),
    ("TaskTrackers that exited at an operator's request", 5),
    ("deploys of TaskTrackers", 40),
    ("drains by an operator", 40),
    ("executions interrupted at the drain timeout", 10),
    ("restarts of a drained TaskTracker", 10),
    ("pauses with an end", 40),
    ("pauses without an end", 40),
    ("jobs that a bulk cancel stopped", 50),
    ("at-most-once executions that were out of contact", 5),
    ("results that a balancer delivered", 1_000),
    ("results that reached a replaced leader", 10),
    ("blackouts", 10),
    ("cancels that returned ALREADY_FINISHED", 100),
    ("cancels that returned CANCELLED", 100),
    ("cancels that returned CANCEL_REQUESTED", 100),
    ("cancels that returned NOT_FOUND", 100),
    ("dead TaskTrackers", 10),
    ("drifting clocks", 10),
    ("exits caused by a bad disk", 10),
    ("exits caused by a full disk", 10),
    ("executions started", 5_000),
    ("executions interrupted because the cluster was silent", 10),
    ("freezes", 10),
    ("frozen TaskTrackers", 5),
    ("leadership transfers", 10),
    ("hanging disks", 10),
    ("isolations", 10),
    ("kills", 20),
    ("leader changes", 200),
    ("linearizable reads", 1_000),
    ("lossy networks", 10),
    ("one-way cuts", 10),
    ("partial partitions", 10),
    ("power cuts", 20),
    ("graceful shutdowns", 10),
    ("reclaims from a silent TaskTracker", 100),
    ("records lost in power cuts", 10),
    ("duplicate requests that got the original reply", 500),
    ("requests whose outcome was unknown", 500),
    ("slow disks", 10),
    ("requested snapshots", 10),
    ("snapshots installed", 30),
    ("split networks", 10),
    ("wiped hosts that are voters again", 10),
    ("wrong clocks", 10),
    ("clusters at the newest level", 45),
    ("clusters at a released level", 10),
    ("clusters whose level was raised partway", 10),
    ("executions of children", 500),
    ("executions of children for the items of an earlier step", 5),
    ("executions of children of retries that kept earlier successes", 5),
    ("workflows that succeeded", 30),
    ("starts that took the last permit of a key", 100),
    ("starts that took the last token of a rate", 20),
    ("starts in ordered keys that had other runs", 50),
    ("executions with checkpoints of runs that had been reclaimed", 5),
    ("manual retries that kept checkpoints or signals", 10),
    ("signals that ended a wait", 50),
    ("lost executions of jobs with the at-most-once option", 10),
    ("executions that were lost after the at-most-once mark", 10),
];

/// The same for the liveness mode.
const REQUIRED_LIVENESS_EVENTS: &[(&str, u64)] = &[
    (ScenarioKind::StalledLeader.name(), 7),
    (ScenarioKind::SlowDisks.name(), 7),
    (ScenarioKind::LeaderWithoutMajority.name(), 7),
    (ScenarioKind::FaultyMinority.name(), 20),
    (ScenarioKind::LowDisk.name(), 7),
    (ScenarioKind::LowDisks.name(), 7),
    (ScenarioKind::StuckLoop.name(), 7),
    (ScenarioKind::HungRead.name(), 7),
    ("clusters of three", 15),
    ("clusters of five", 15),
    ("executions started", 500),
    ("leader changes", 130),
    ("linearizable reads", 100),
];

/// Describes the events that were too rare for this number of seeds.
pub(super) fn missing(covered: &BTreeMap<String, u64>, seeds: u64, mode: Mode) -> Vec<String> {
    if seeds < SEEDS_MIN {
        return Vec::new();
    }
    let missing = |(event, minimum): &(&str, u64)| {
        let (count, minimum) = (covered.get(*event).copied().unwrap_or(0), minimum * seeds / 100);
        (count < minimum).then(|| format!("{count} {event}, expected at least {minimum} in {seeds} seeds"))
    };
    let required = match mode {
        Mode::Safety => REQUIRED_EVENTS,
        Mode::Liveness => REQUIRED_LIVENESS_EVENTS,
    };
    required.iter().filter_map(missing).collect()
}
