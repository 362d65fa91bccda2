//! The permanent faults of a liveness seed. They leave a majority of nodes, the core, that reach each other
//! and their disks.
//!
//! A scenario is drawn before the run, so it names nodes by position. Position 0 is the node that leads when
//! the faults begin.

use raftsman_storage::simulated_disk::{Crash, DiskBehavior, HANGS};

use super::super::rng::Rng;
use super::super::tracker::Ms;

const LEADER: usize = 0;
/// The nodes' `limits.disk_free_min_percent`.
pub(super) const FREE_MIN_PERCENT: u64 = 10;

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) kind: ScenarioKind,
    pub(super) core: Vec<usize>,
    pub(super) faults: Vec<(usize, PermanentFault)>,
    /// The additional duration of each sync in the core.
    pub(super) core_sync_delay: Ms,
    /// How long jobs must keep running under one leader.
    pub(super) stable_for: Ms,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScenarioKind {
    /// The leader's disk hangs, or takes seconds for each sync.
    StalledLeader,
    /// All disks are equally slow. In most seeds the leader also stops.
    SlowDisks,
    /// The leader loses its majority, but its heartbeats still reach a part of the core.
    LeaderWithoutMajority,
    /// Each node outside the core gets random faults of its process, disk and links.
    FaultyMinority,
    /// The disks of the leader and of the other nodes outside the core are almost full.
    LowDisk,
    /// All disks are almost full, and then move around the limit. The faults of `LowDisk` follow.
    LowDisks,
    /// The leader's loop stops, as it would in a blocked write of a log line, while Raft continues.
    StuckLoop,
    /// A read of the leader's tables hangs, which stops its loop and the writing of its state.
    HungRead,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum PermanentFault {
    Down(Crash),
    Frozen,
    StuckLoop,
    Disk(DiskBehavior),
    /// No packet reaches the node at this position.
    CannotSendTo(usize),
    /// Only the connections that the node at this position opens work, as behind a stateful firewall.
    CannotConnectTo(usize),
}

impl ScenarioKind {
    /// Returns the name under which the seed is printed and counted.
    pub(super) const fn name(self) -> &'static str {
        match self {
            ScenarioKind::StalledLeader => "leader with a stalled disk",
            ScenarioKind::SlowDisks => "equally slow disks",
            ScenarioKind::LeaderWithoutMajority => "leader without a majority",
            ScenarioKind::FaultyMinority => "faulty minority",
            ScenarioKind::LowDisk => "leader with a low disk",
            ScenarioKind::LowDisks => "low disks on all nodes",
            ScenarioKind::StuckLoop => "leader with a stuck loop",
            ScenarioKind::HungRead => "leader with a hung read",
        }
    }

    /// The kinds take turns, so that a small sample of consecutive seeds has them all.
    pub(super) fn of_seed(seed: u64) -> ScenarioKind {
        match seed % 10 {
            0 => ScenarioKind::StalledLeader,
            1 => ScenarioKind::SlowDisks,
            2 => ScenarioKind::LeaderWithoutMajority,
            6 => ScenarioKind::LowDisk,
            7 => ScenarioKind::LowDisks,
            8 => ScenarioKind::StuckLoop,
            9 => ScenarioKind::HungRead,
            _ => ScenarioKind::FaultyMinority,
        }
    }
}

impl Scenario {
    pub(super) fn draw(rng: &mut Rng, kind: ScenarioKind, hosts: usize) -> Scenario {
        let first_faulty = usize::from(kind == ScenarioKind::FaultyMinority && rng.percent(25));
        let minority = first_faulty..first_faulty + hosts / 2;
        let core = (0..hosts).filter(|node| !minority.contains(node)).collect();
        // A few long seeds detect a faulty node that disrupts the core only occasionally.
        let stable_for = if rng.percent(5) { 30_000 } else { 3_000 };
        let mut scenario = Scenario { kind, core, faults: Vec::new(), core_sync_delay: 0, stable_for };
        match kind {
            ScenarioKind::StalledLeader => {
                let delay = *rng.pick(&[5_000, HANGS, HANGS]);
                scenario.faults.push((LEADER, PermanentFault::Disk(delayed_disk(rng, delay))));
                if rng.percent(50) {
                    minority.skip(1).for_each(|node| scenario.stop(rng, node));
                }
            }
            ScenarioKind::SlowDisks => {
                let delay = *rng.pick(&[200, 500, 1_000, 1_000]);
                let disk =
                    DiskBehavior { log_delay_ms: delay, state_delay_ms: delay, ..DiskBehavior::default() };
                scenario.core_sync_delay = delay;
                scenario.faults.extend((0..hosts).map(|node| (node, PermanentFault::Disk(disk))));
                if rng.percent(75) {
                    minority.take(1 + rng.below(2)).for_each(|node| scenario.stop(rng, node));
                }
            }
            ScenarioKind::LeaderWithoutMajority if hosts == 3 => {
                scenario.faults.extend([1, 2].map(|node| (node, PermanentFault::CannotSendTo(LEADER))));
            }
            ScenarioKind::LeaderWithoutMajority => {
                // The core needs the vote of node 2, which keeps its link to the leader.
                if rng.percent(70) {
                    scenario.stop(rng, 1);
                } else {
                    let disk = DiskBehavior { log_delay_ms: HANGS, ..DiskBehavior::default() };
                    scenario.faults.push((1, PermanentFault::Disk(disk)));
                }
                (3..hosts).for_each(|node| scenario.disconnect(LEADER, node));
            }
            ScenarioKind::FaultyMinority => minority.for_each(|node| scenario.degrade(rng, node, hosts)),
            ScenarioKind::LowDisk | ScenarioKind::LowDisks => {
                let low = minority.take(1 + rng.below(2));
                scenario
                    .faults
                    .extend(low.map(|node| (node, PermanentFault::Disk(disk_with(FREE_MIN_PERCENT - 1)))));
            }
            ScenarioKind::StuckLoop | ScenarioKind::HungRead => {
                scenario.faults.push((LEADER, PermanentFault::StuckLoop));
                if kind == ScenarioKind::HungRead {
                    let disk = DiskBehavior { state_delay_ms: HANGS, ..DiskBehavior::default() };
                    scenario.faults.push((LEADER, PermanentFault::Disk(disk)));
                }
                if rng.percent(50) {
                    minority.skip(1).for_each(|node| scenario.stop(rng, node));
                }
            }
        }
        scenario
    }

    fn stop(&mut self, rng: &mut Rng, node: usize) {
        let faults = [
            PermanentFault::Down(Crash::Killed),
            PermanentFault::Down(Crash::PowerCut),
            PermanentFault::Frozen,
        ];
        self.faults.push((node, *rng.pick(&faults)));
    }

    fn disconnect(&mut self, node: usize, other: usize) {
        self.faults.push((node, PermanentFault::CannotSendTo(other)));
        self.faults.push((other, PermanentFault::CannotSendTo(node)));
    }

    fn degrade(&mut self, rng: &mut Rng, node: usize, hosts: usize) {
        if rng.percent(15) {
            return self.stop(rng, node);
        }
        if rng.percent(50) {
            let delay = *rng.pick(&[200, 1_000, 5_000, HANGS, HANGS]);
            self.faults.push((node, PermanentFault::Disk(delayed_disk(rng, delay))));
        }
        for other in (0..hosts).filter(|other| *other != node) {
            match rng.below(10) {
                0 | 1 => self.disconnect(node, other),
                2 => self.faults.push((node, PermanentFault::CannotSendTo(other))),
                3 => self.faults.push((other, PermanentFault::CannotSendTo(node))),
                4 => self.faults.push((node, PermanentFault::CannotConnectTo(other))),
                5 => self.faults.push((other, PermanentFault::CannotConnectTo(node))),
                _ => {}
            }
        }
    }

    /// Describes the core and the faults. `name` returns the name of the node at a position.
    pub(super) fn describe(&self, name: impl Fn(usize) -> String) -> String {
        let delay = |ms| if ms == HANGS { "hangs".to_owned() } else { format!("+{ms} ms") };
        let describe = |(node, fault): &(usize, PermanentFault)| {
            let fault = match *fault {
                PermanentFault::Down(Crash::Killed) => "is killed".to_owned(),
                PermanentFault::Down(Crash::PowerCut) => "has no power".to_owned(),
                PermanentFault::Frozen => "is frozen".to_owned(),
                PermanentFault::StuckLoop => "has a stuck loop".to_owned(),
                PermanentFault::Disk(disk) if disk.free_percent < FREE_MIN_PERCENT => {
                    "has a low disk".to_owned()
                }
                PermanentFault::Disk(disk) => {
                    format!("log {}, state {}", delay(disk.log_delay_ms), delay(disk.state_delay_ms))
                }
                PermanentFault::CannotSendTo(other) => format!("cannot send to {}", name(other)),
                PermanentFault::CannotConnectTo(other) => format!("cannot connect to {}", name(other)),
            };
            format!("; {} {fault}", name(*node))
        };
        let core: Vec<String> = self.core.iter().map(|node| name(*node)).collect();
        let faults: String = self.faults.iter().map(describe).collect();
        format!("{} was the leader; the core is {}{faults}", name(LEADER), core.join(" "))
    }
}

/// Returns a disk that delays the log, the state or both.
pub(super) fn delayed_disk(rng: &mut Rng, delay: Ms) -> DiskBehavior {
    let (log_delay_ms, state_delay_ms) = *rng.pick(&[(delay, 0), (0, delay), (delay, delay)]);
    DiskBehavior { log_delay_ms, state_delay_ms, ..DiskBehavior::default() }
}

pub(super) fn disk_with(free_percent: u64) -> DiskBehavior {
    DiskBehavior { free_percent, ..DiskBehavior::default() }
}
