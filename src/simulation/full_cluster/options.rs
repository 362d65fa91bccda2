//! The random configuration of a seed: the cluster's shape, its load, and its schedule of faults.
//!
//! This is swarm testing: most seeds omit most kinds of fault, so that each kind dominates in some seeds.

use std::fmt;
use std::time::Duration;

use raftsman_domain::Millis;
use raftsman_jobtracker::leader::QueueCapacities;
use raftsman_jobtracker::{NodeOptions, SessionTimes};
use raftsman_raft::RaftConfig;
use raftsman_storage::FlushPolicy;
use raftsman_storage::simulated_disk::{Crash, DiskBehavior, HANGS};

use super::super::jobs::GROUPS;
use super::super::level_plan::LevelPlan;
use super::super::rng::Rng;
use super::super::tracker::{Ms, RECLAIM_AFTER, Timers};
use super::super::workload::WorkloadKind;
use super::incidents::PauseTarget;
use super::net::NetworkPath;
use super::scenario::{FREE_MIN_PERCENT, Scenario, ScenarioKind, delayed_disk};
use super::tracker_drains::AfterDrain;

/// What a seed checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mode {
    /// Any node can fail, and progress is required only after all faults have healed.
    #[default]
    Safety,
    /// A majority stays healthy, and must make progress while the other faults last.
    Liveness,
}

#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) workload: WorkloadKind,
    pub(super) levels: LevelPlan,
    /// The number of JobTrackers.
    pub(super) hosts: usize,
    /// The duration of the fault phase.
    pub(super) fault_phase: Ms,
    pub(super) trackers: usize,
    /// The number of TaskTrackers that report through a load balancer.
    pub(super) balanced_trackers: usize,
    /// The minimum and maximum capacity of a TaskTracker.
    pub(super) capacity: (u64, u64),
    pub(super) timers: Timers,
    reclaim_after: Duration,
    /// The average interval between client requests.
    pub(super) request_interval: Ms,
    /// The maximum duration of an execution.
    pub(super) longest_work: Ms,
    pub(super) path: NetworkPath,
    pub(super) raft: RaftConfig,
    pub(super) flush: FlushPolicy,
    pub(super) faults: Vec<Fault>,
    /// The permanent faults that follow the fault phase in liveness mode.
    pub(super) scenario: Option<Scenario>,
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) at: Ms,
    pub(super) duration: Ms,
    pub(super) kind: FaultKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// A process or host crashes and restarts.
    Crash(FaultTarget, Crash),
    /// All hosts lose power at once.
    Blackout,
    Freeze(FaultTarget),
    /// One host is partitioned from the others.
    Isolate(FaultTarget),
    /// `count` hosts, starting at `first`, are partitioned from the others.
    Split {
        first: usize,
        count: usize,
    },
    /// One direction between two hosts is cut.
    OneWay(usize, usize),
    /// A host reaches only the host this many numbers after it, while all others reach each other.
    PartialPartition(FaultTarget, usize),
    Lossy(NetworkPath),
    SlowDisk(FaultTarget, DiskBehavior),
    /// Syncs fail, so the node stops itself.
    BadDisk(FaultTarget),
    /// Writes fail for lack of space, so the node stops itself.
    FullDisk(FaultTarget),
    /// A host loses all its data and returns as a new node that must be admitted.
    Wipe(usize),
    Clock(usize, i64),
    /// A wall clock drifts by this many microseconds per second.
    Drift(usize, i64),
    /// A process shuts down gracefully and restarts.
    Restart(usize),
    /// The leader is asked to transfer leadership to this host.
    TransferLeadership(usize),
    TrackerDies(usize),
    TrackerFreezes(usize),
    TrackerCutOff(usize),
    /// A TaskTracker shuts down gracefully and restarts. The fault's duration is its drain timeout.
    TrackerDeploy(usize),
    /// An operator drains a TaskTracker, and undrains it when the fault ends.
    TrackerDrain(usize, AfterDrain),
    /// An operator pauses dispatch, and resumes it when the fault ends.
    Pause(PauseTarget),
    /// An operator pauses dispatch for the fault's duration, and the cluster resumes it.
    TimedPause(PauseTarget),
    BulkCancel,
    Snapshot(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultTarget {
    Leader,
    Host(usize),
}

const WORKLOADS: [WorkloadKind; 4] =
    [WorkloadKind::Plain, WorkloadKind::Workflows, WorkloadKind::Gates, WorkloadKind::Checkpoints];
/// A request of the other workloads causes far more work than a plain job, and all of it must drain in time.
const FEATURE_REQUEST_INTERVAL_MIN: Ms = 120;
const FAULT_KINDS: usize = 19;
/// One safety seed in this many also has partial failures. They are drawn last and affect no regression seed,
/// so those seeds keep their schedules.
const PARTIAL_FAILURES_EVERY: u64 = 8;
/// The safety seeds with these remainders modulo [`DRAINS_MODULUS`] also drain TaskTrackers. No regression seed that is older than
/// the drains has them, and the drains have their own random numbers, so the other faults of every seed are the same without them.
const DRAINS_REMAINDERS: [u64; 2] = [0, 8];
const DRAINS_MODULUS: u64 = 9;
/// The same for pauses and bulk cancels.
const INCIDENTS_REMAINDERS: [u64; 3] = [8, 9, 10];
const INCIDENTS_MODULUS: u64 = 11;
/// The seeds with these remainders have a load balancer and short pauses of the leader.
const BALANCER_REMAINDERS: [u64; 3] = [1, 3, 5];
const BALANCER_MODULUS: u64 = 7;
/// The SDK's default timers. The short ones would expire before a slow disk commits a session.
const SDK_TIMERS: Timers =
    Timers { heartbeat: 1_000, stop_working_after: 7_000, welcome_timeout: 5_000, silence_max: 3_000 };

impl Options {
    pub(super) fn draw(seed: u64, mode: Mode) -> Options {
        match mode {
            Mode::Safety => Options::draw_safety(seed),
            Mode::Liveness => Options::draw_liveness(seed),
        }
    }

    fn draw_safety(seed: u64) -> Options {
        let mut rng = Rng::new(seed ^ 0x6F70_7469_6F6E_7300);
        let rng = &mut rng;
        let fault_phase = rng.between(15_000, 40_000);
        let election = *rng.pick(&[300, 500, 500]);
        let raft = RaftConfig {
            election_timeout_min: Millis::new(election),
            election_timeout_max: Millis::new(2 * election),
            snapshot_entries: *rng.pick(&[30, 200, 2_000, 200_000]),
            keep_entries: *rng.pick(&[0, 20, 1_000]),
            snapshot_timeout: Millis::from_secs(20),
            fast_failover: rng.percent(75),
            ..RaftConfig::default()
        };
        let flush = FlushPolicy {
            seal_bytes: *rng.pick(&[2 << 10, 64 << 10, 16 << 20]),
            seal_age: Duration::from_millis(*rng.pick(&[20, 300, 2_000])),
            flush_bytes: *rng.pick(&[4 << 10, 256 << 10, 64 << 20]),
        };
        let delay = *rng.pick(&[(1, 2), (1, 2), (1, 8), (3, 30)]);
        let (trackers, request_interval) = (2 + rng.below(4), *rng.pick(&[20, 60, 200]));
        let (hosts, longest_work) = (if rng.percent(15) { 5 } else { 3 }, *rng.pick(&[3_000, 6_000, 15_000]));
        let mut faults = draw_faults(rng, fault_phase, hosts, trackers);
        if seed.is_multiple_of(PARTIAL_FAILURES_EVERY) {
            faults.extend(draw_partial_failures(rng, fault_phase, hosts));
        }
        if DRAINS_REMAINDERS.contains(&(seed % DRAINS_MODULUS)) {
            faults.extend(draw_drains(seed, fault_phase, trackers));
        }
        if INCIDENTS_REMAINDERS.contains(&(seed % INCIDENTS_MODULUS)) {
            faults.extend(draw_incidents(seed, fault_phase));
        }
        let has_balancer = BALANCER_REMAINDERS.contains(&(seed % BALANCER_MODULUS));
        if has_balancer {
            faults.extend(draw_leader_pauses(seed, fault_phase, 2 * election));
        }
        let path = NetworkPath { delay, ..NetworkPath::GOOD };
        let workload = *rng.pick(&WORKLOADS);
        let request_interval = match workload {
            WorkloadKind::Plain => request_interval,
            _ => FEATURE_REQUEST_INTERVAL_MIN.max(request_interval),
        };
        Options {
            workload,
            levels: LevelPlan::of(seed),
            hosts,
            fault_phase,
            trackers,
            balanced_trackers: if has_balancer { trackers - 1 } else { 0 },
            capacity: (1, 6),
            // A balancer gives up on a frozen node early.
            timers: if has_balancer { Timers { silence_max: 900, ..Timers::SHORT } } else { Timers::SHORT },
            reclaim_after: Duration::from_millis(RECLAIM_AFTER),
            request_interval,
            longest_work,
            path,
            raft,
            flush,
            faults,
            scenario: None,
        }
    }

    /// Draws a short run with a light load, so that only a fault can delay a job.
    fn draw_liveness(seed: u64) -> Options {
        let rng = &mut Rng::new(seed ^ 0x6C69_7665_6E65_7373);
        let kind = ScenarioKind::of_seed(seed);
        let five_percent = if kind == ScenarioKind::LeaderWithoutMajority { 75 } else { 40 };
        let hosts = if rng.percent(five_percent) { 5 } else { 3 };
        let scenario = Some(Scenario::draw(rng, kind, hosts));
        let faults = Vec::from_iter(rng.percent(30).then(|| draw_preceding_fault(rng, hosts)));
        // Tiny write buffers make a stalled disk block the leader at once, but would overload a slow disk.
        let seal_bytes = match kind {
            ScenarioKind::StalledLeader | ScenarioKind::LeaderWithoutMajority | ScenarioKind::HungRead => {
                2 << 10
            }
            ScenarioKind::FaultyMinority
            | ScenarioKind::LowDisk
            | ScenarioKind::LowDisks
            | ScenarioKind::StuckLoop => 32 << 10,
            ScenarioKind::SlowDisks => FlushPolicy::default().seal_bytes,
        };
        Options {
            workload: WorkloadKind::Plain,
            hosts,
            fault_phase: faults.first().map_or(500, |fault| fault.at + fault.duration),
            trackers: 1,
            balanced_trackers: 0,
            capacity: (64, 64),
            timers: SDK_TIMERS,
            reclaim_after: SessionTimes::default().reclaim_after,
            longest_work: 100,
            flush: FlushPolicy { seal_bytes, ..FlushPolicy::default() },
            faults,
            scenario,
            ..Options::draw_safety(seed)
        }
    }

    pub(super) fn node(&self, number: usize) -> NodeOptions {
        NodeOptions {
            raft: self.raft.clone(),
            flush: self.flush,
            queue_capacities: QueueCapacities::default(),
            sessions: SessionTimes {
                reclaim_after: self.reclaim_after,
                out_of_contact_max: Duration::from_secs(10),
                terminate_grace: Duration::from_secs(1),
                ..SessionTimes::default()
            },
            disk_free_min_percent: FREE_MIN_PERCENT,
            ..NodeOptions::on_loopback(format!("n{}", number + 1), "")
        }
    }
}

fn draw_faults(rng: &mut Rng, fault_phase: Ms, hosts: usize, trackers: usize) -> Vec<Fault> {
    let mut families: Vec<usize> = (0..FAULT_KINDS).filter(|_| rng.percent(40)).collect();
    if families.len() < 2 {
        families = vec![0, rng.below(FAULT_KINDS)];
    }
    let gap = *rng.pick(&[600, 1_500, 4_000]);
    // Only one host per seed gets a wrong clock, because the others trust its last reading for a minute, even
    // while it is down.
    let wrong_clock = rng.below(hosts);
    let (mut faults, mut at) = (Vec::new(), 3_000);
    while at < fault_phase {
        let family = *rng.pick(&families);
        let duration = match rng.between(0, 99) {
            0..=44 => rng.between(50, 600),
            45..=84 => rng.between(600, 4_000),
            // Long enough to elect another leader and to reclaim a silent TaskTracker's executions.
            _ => rng.between(4_000, 14_000),
        };
        faults.push(Fault { at, duration, kind: draw(rng, family, hosts, trackers, wrong_clock) });
        at += rng.between(gap / 4, gap * 2);
    }
    faults
}

/// Draws hanging disks, very slow disks and partial partitions, for the leader and for a random host.
fn draw_partial_failures(rng: &mut Rng, fault_phase: Ms, hosts: usize) -> Vec<Fault> {
    let mut faults = Vec::new();
    for target in [FaultTarget::Leader, FaultTarget::Host(rng.below(hosts))] {
        for kind in [
            FaultKind::SlowDisk(target, delayed_disk(rng, HANGS)),
            FaultKind::SlowDisk(target, delayed_disk(rng, 1_000)),
            FaultKind::PartialPartition(target, 1 + rng.below(hosts - 1)),
        ] {
            faults.push(Fault {
                at: rng.between(3_000, fault_phase),
                duration: rng.between(1_000, 8_000),
                kind,
            });
        }
    }
    faults
}

/// Draws deploys and operators' drains for the whole fault phase, so that they coincide with the other faults.
fn draw_drains(seed: u64, fault_phase: Ms, trackers: usize) -> Vec<Fault> {
    let rng = &mut Rng::new(seed ^ 0x6472_6169_6E73_0000);
    let (mut faults, mut at) = (Vec::new(), 3_000);
    while at < fault_phase {
        let tracker = rng.below(trackers);
        let (kind, longest) = match rng.below(4) {
            0 => (FaultKind::TrackerDeploy(tracker), 200),
            1 => (FaultKind::TrackerDeploy(tracker), 4_000),
            2 => (FaultKind::TrackerDrain(tracker, AfterDrain::Stays), 6_000),
            _ => (FaultKind::TrackerDrain(tracker, AfterDrain::Exits), 10_000),
        };
        faults.push(Fault { at, duration: rng.between(1, longest), kind });
        at += rng.between(300, 3_000);
    }
    faults
}

/// Draws pauses, which often overlap, and bulk cancels.
fn draw_incidents(seed: u64, fault_phase: Ms) -> Vec<Fault> {
    let rng = &mut Rng::new(seed ^ 0x7061_7573_6573_0000);
    let (mut faults, mut at) = (Vec::new(), 3_000);
    while at < fault_phase {
        let target =
            if rng.percent(30) { PauseTarget::Cluster } else { PauseTarget::Group(rng.below(GROUPS.len())) };
        let kinds = [FaultKind::Pause(target), FaultKind::TimedPause(target), FaultKind::BulkCancel];
        faults.push(Fault { at, duration: rng.between(1, 4_000), kind: rng.pick(&kinds).clone() });
        at += rng.between(300, 3_000);
    }
    faults
}

/// Draws a temporary fault, so that the permanent faults begin during an election or with a lagging node.
fn draw_preceding_fault(rng: &mut Rng, hosts: usize) -> Fault {
    let target = FaultTarget::Host(rng.below(hosts));
    let kinds = [
        FaultKind::Crash(target, Crash::Killed),
        FaultKind::Blackout,
        FaultKind::Freeze(target),
        FaultKind::Isolate(target),
        FaultKind::TransferLeadership(rng.below(hosts)),
    ];
    Fault { at: 1_500, duration: rng.between(250, 1_500), kind: rng.pick(&kinds).clone() }
}

fn draw(rng: &mut Rng, family: usize, hosts: usize, trackers: usize, wrong_clock: usize) -> FaultKind {
    let target = if rng.percent(50) { FaultTarget::Leader } else { FaultTarget::Host(rng.below(hosts)) };
    let (host, tracker) = (rng.below(hosts), rng.below(trackers));
    match family {
        0 => FaultKind::Crash(target, Crash::Killed),
        1 => FaultKind::Crash(target, Crash::PowerCut),
        2 => FaultKind::Blackout,
        3 => FaultKind::Freeze(target),
        4 => FaultKind::Isolate(target),
        5 => FaultKind::OneWay(host, (host + 1 + rng.below(hosts - 1)) % hosts),
        6 => {
            let to = rng.between(5, 80);
            FaultKind::Lossy(NetworkPath {
                delay: (1, to),
                loss_percent: *rng.pick(&[0, 2, 20]),
                ..NetworkPath::GOOD
            })
        }
        7 => {
            let to = *rng.pick(&[20, 150, 800]);
            FaultKind::SlowDisk(target, DiskBehavior { sync_ms: (1, to), ..DiskBehavior::default() })
        }
        8 => FaultKind::BadDisk(target),
        9 => {
            let by = *rng.pick(&[2_000, 60_000, 3_600_000]);
            FaultKind::Clock(wrong_clock, if rng.percent(60) { by } else { -by })
        }
        10 => FaultKind::TrackerDies(tracker),
        11 => {
            if rng.percent(50) {
                FaultKind::TrackerFreezes(tracker)
            } else {
                FaultKind::TrackerCutOff(tracker)
            }
        }
        12 => FaultKind::Snapshot(host),
        13 => FaultKind::Split { first: host, count: hosts / 2 },
        14 => FaultKind::FullDisk(target),
        15 => FaultKind::Wipe(host),
        16 => FaultKind::Drift(wrong_clock, *rng.pick(&[-50_000, -1_000, 1_000, 50_000])),
        17 => FaultKind::Restart(host),
        _ => FaultKind::TransferLeadership(host),
    }
}

/// Freezes leaders just long enough to be replaced, and often their successors right afterwards.
fn draw_leader_pauses(seed: u64, fault_phase: Ms, election: Ms) -> Vec<Fault> {
    let rng = &mut Rng::new(seed ^ 0x6261_6C61_6E63_6500);
    let (mut faults, mut at) = (Vec::new(), 3_000);
    while at < fault_phase {
        let duration = election + rng.between(100, 2_500);
        faults.push(Fault { at, duration, kind: FaultKind::Freeze(FaultTarget::Leader) });
        at += duration + if rng.percent(40) { rng.between(10, 300) } else { rng.between(2_000, 6_000) };
    }
    faults
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RaftConfig { election_timeout_min, snapshot_entries, keep_entries, fast_failover, .. } =
            &self.raft;
        match &self.scenario {
            Some(scenario) => write!(f, "{}, ", scenario.kind.name())?,
            None => write!(f, "{:?}, request/{}ms, ", self.workload, self.request_interval)?,
        }
        write!(f, "level {} to {}, ", self.levels.first, self.levels.last())?;
        write!(
            f,
            "faults {} in {}s, JobTrackers {}, TaskTrackers {}, work {}ms, delay {:?}ms, election {election_timeout_min}, snapshot/{snapshot_entries} keep \
             {keep_entries}, fast failover {fast_failover}, seal {}B/{:?} flush {}B",
            self.faults.len(),
            self.fault_phase / 1000,
            self.hosts,
            self.trackers,
            self.longest_work,
            self.path.delay,
            self.flush.seal_bytes,
            self.flush.seal_age,
            self.flush.flush_bytes,
        )
    }
}
