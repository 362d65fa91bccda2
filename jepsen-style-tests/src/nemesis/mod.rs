//! The nemeses, which inject faults. One future starts, holds and heals each fault, and records when it did
//! so.

mod client;
mod clock;
mod corrupt;
mod disk;
pub(crate) mod failpoint;
mod kill;
mod members;
mod network;
mod partition;
mod pause;
mod power;
mod rolling;
mod starve;
mod tracker;
mod upgrade;
mod wipe;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::cluster::Cluster;
use crate::generator::schedule::{Aim, Lane, Plan};
use crate::history::FaultOutcome;
use crate::jobtracker::JobTracker;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Family {
    /// Kill a JobTracker with SIGKILL.
    Kill,
    /// Pause a JobTracker with SIGSTOP, and resume it later.
    Pause,
    /// Simulate a power loss, which discards unsynced data.
    Power,
    /// Drop all packets between some hosts.
    Partition,
    /// Kill a TaskTracker with SIGKILL.
    TrackerKill,
    /// Pause a TaskTracker with SIGSTOP. Half of the pauses exceed the session timeout.
    TrackerPause,
    /// Disconnect a TaskTracker from all JobTrackers, from the leader only, or in one direction.
    TrackerCut,
    /// Start a second process with a TaskTracker's identity.
    TrackerTwin,
    /// Drop a fraction of the packets.
    Loss,
    /// Delay packets.
    Delay,
    /// Fill a disk.
    DiskFull,
    /// Make a disk fail while its process is running.
    DiskDead,
    /// Limit a disk's throughput.
    DiskSlow,
    /// Erase a JobTracker's disk and restart it empty.
    Wipe,
    /// Damage the files of a stopped JobTracker.
    Corrupt,
    /// Make a JobTracker's wall clock jump.
    Clock,
    /// Restart the JobTrackers one at a time with SIGTERM.
    Rolling,
    /// Perform a rolling upgrade, roll it back, and then upgrade permanently.
    Upgrade,
    /// Replace two JobTrackers with new voters, and later reverse the change.
    Members,
    /// Limit a JobTracker to a tenth of a core.
    CpuStarve,
    /// Disconnect and reconnect a JobTracker twice a second.
    Flap,
    /// Kill the clients of a host during their calls. Their replacements resend the requests.
    ClientKill,
    /// Simulate a power loss on a TaskTracker's host, including its FailStore.
    TrackerPower,
    /// Use small, frequent snapshots and a short log for the whole test run.
    Snapshot,
    /// Make a process panic at a failpoint. Requires a binary built with the `failpoints` feature.
    Failpoint,
}

impl Family {
    pub(crate) const ALL: &[Family] = &[
        Family::Kill,
        Family::Pause,
        Family::Power,
        Family::Partition,
        Family::TrackerKill,
        Family::TrackerPause,
        Family::TrackerCut,
        Family::TrackerTwin,
        Family::Loss,
        Family::Delay,
        Family::DiskFull,
        Family::DiskDead,
        Family::DiskSlow,
        Family::Wipe,
        Family::Corrupt,
        Family::Clock,
        Family::Rolling,
        Family::Upgrade,
        Family::Members,
        Family::CpuStarve,
        Family::Flap,
        Family::ClientKill,
        Family::TrackerPower,
        Family::Snapshot,
        Family::Failpoint,
    ];

    /// Those that the shipped product can be hurt by, and that need no other binary.
    pub(crate) fn of_the_shipped() -> Vec<Family> {
        let needs_another = [Family::Failpoint, Family::Upgrade];
        Family::ALL.iter().copied().filter(|family| !needs_another.contains(family)).collect()
    }

    /// As it is told on the command line and in `nemesis.jsonl`.
    pub(crate) fn name(self) -> String {
        clap::ValueEnum::to_possible_value(&self)
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// What it excludes; `None` if it is a setting.
    pub(crate) fn lane(self) -> Option<Lane> {
        match self {
            Family::Kill | Family::Pause | Family::Power | Family::Partition | Family::DiskFull => {
                Some(Lane::JobTrackers)
            }
            Family::DiskDead | Family::DiskSlow | Family::Wipe | Family::Corrupt | Family::Clock => {
                Some(Lane::JobTrackers)
            }
            Family::Rolling | Family::Upgrade | Family::Failpoint | Family::CpuStarve | Family::Flap => {
                Some(Lane::JobTrackers)
            }
            Family::Members => Some(Lane::JobTrackers),
            Family::ClientKill => Some(Lane::Clients),
            Family::TrackerPower => Some(Lane::TaskTrackers),
            Family::TrackerKill | Family::TrackerPause | Family::TrackerCut | Family::TrackerTwin => {
                Some(Lane::TaskTrackers)
            }
            Family::Loss | Family::Delay => Some(Lane::Network),
            Family::Snapshot => None,
        }
    }

    /// The shortest and the longest time between its start and its stop.
    pub(crate) fn hold_ms(self) -> (u64, u64) {
        match self {
            Family::Kill => (0, 4_000),
            Family::Pause => (300, 6_000),
            Family::Power => (0, 2_000),
            Family::Partition => (1_000, 10_000),
            Family::TrackerKill => (0, 8_000),
            Family::TrackerPause => (3_000, 18_000),
            Family::TrackerCut => (2_000, 15_000),
            Family::TrackerTwin => (3_000, 10_000),
            Family::Loss | Family::Delay => (3_000, 10_000),
            Family::DiskFull => (3_000, 8_000),
            Family::DiskDead => (500, 4_000),
            Family::DiskSlow => (3_000, 8_000),
            Family::Wipe | Family::Corrupt => (0, 2_000),
            Family::Members => (1_000, 4_000),
            Family::Clock => (2_000, 8_000),
            Family::CpuStarve => (3_000, 10_000),
            Family::Flap => (3_000, 8_000),
            Family::ClientKill => (100, 2_000),
            Family::TrackerPower => (0, 6_000),
            Family::Rolling | Family::Upgrade | Family::Snapshot | Family::Failpoint => (0, 0),
        }
    }

    /// Whether it may take all JobTrackers at once.
    pub(crate) fn may_hit_all(self) -> bool {
        matches!(self, Family::Kill | Family::Pause | Family::Power)
    }

    /// What the JobTrackers must be told for the whole run.
    pub(crate) fn settings(self) -> &'static [&'static str] {
        match self {
            Family::Snapshot | Family::Failpoint => &["raft.snapshot_entries=300", "raft.keep_entries=50"],
            _ => &[],
        }
    }
}

/// One fault that is being injected.
struct Strike {
    cluster: Arc<Cluster>,
    plan: Plan,
    over: watch::Receiver<bool>,
}

/// Plays the plans; when `time` is over, ends what is still held.
pub(crate) async fn play(cluster: &Arc<Cluster>, plans: &[Plan], time: Duration) {
    let began = Instant::now();
    let (tell_over, over) = watch::channel(false);
    let mut lanes = JoinSet::new();
    for lane in Lane::ALL {
        let mine: Vec<Plan> = plans.iter().filter(|plan| plan.family.lane() == Some(lane)).cloned().collect();
        let (cluster, over) = (Arc::clone(cluster), over.clone());
        lanes.spawn(async move {
            for plan in mine {
                let mut ended = over.clone();
                let until_over = ended.wait_for(|over| *over);
                tokio::select! {
                    () = sleep_until(began + plan.at) => {}
                    _ = until_over => return,
                }
                let strike = Strike { cluster: Arc::clone(&cluster), plan, over: over.clone() };
                strike.run().await;
            }
        });
    }
    sleep(time).await;
    // Every lane waits for it or has ended.
    let _ = tell_over.send(true);
    lanes.join_all().await;
}

impl Strike {
    async fn run(&self) {
        match self.plan.family {
            Family::Kill => kill::run(self).await,
            Family::Pause => pause::run(self).await,
            Family::Power => power::run(self).await,
            Family::Partition => partition::run(self).await,
            Family::TrackerKill => tracker::kill(self).await,
            Family::TrackerPause => tracker::pause(self).await,
            Family::TrackerCut => tracker::cut(self).await,
            Family::TrackerTwin => tracker::twin(self).await,
            Family::Loss => network::lose(self).await,
            Family::Delay => network::delay(self).await,
            Family::DiskFull => disk::full(self).await,
            Family::DiskDead => disk::dead(self).await,
            Family::DiskSlow => disk::slow(self).await,
            Family::Wipe => wipe::run(self).await,
            Family::Corrupt => corrupt::run(self).await,
            Family::Clock => clock::run(self).await,
            Family::Rolling => rolling::run(self).await,
            Family::Upgrade => upgrade::run(self).await,
            Family::Members => members::run(self).await,
            Family::Failpoint => failpoint::run(self).await,
            Family::CpuStarve => starve::run(self).await,
            Family::Flap => partition::flap(self).await,
            Family::ClientKill => client::kill(self).await,
            Family::TrackerPower => tracker::power(self).await,
            Family::Snapshot => {}
        }
    }

    /// The JobTrackers that the plan means, and the word for that.
    async fn targets(&self) -> (Vec<Arc<JobTracker>>, &'static str) {
        match self.plan.aim {
            Aim::Leader => match self.cluster.known_leader().await {
                Some(leader) => (vec![leader], "the leader"),
                None => (vec![Arc::clone(&self.cluster.nodes[0])], "one, as none leads"),
            },
            Aim::One(number) => (vec![Arc::clone(&self.cluster.nodes[number])], "one"),
            Aim::All => (self.cluster.nodes.clone(), "all"),
        }
    }

    /// The one JobTracker that the plan means.
    async fn target(&self) -> (Arc<JobTracker>, &'static str) {
        let (targets, word) = self.targets().await;
        (Arc::clone(&targets[0]), word)
    }

    /// One of the variants.
    fn variant(&self, count: usize) -> usize {
        self.plan.variant % count
    }

    /// Until the fault has lasted as planned, or the time of faults is over.
    async fn hold(&self) {
        let mut over = self.over.clone();
        // Both ends mean the same.
        let _ = timeout(self.plan.hold, over.wait_for(|over| *over)).await;
    }

    /// Something that lasts as long as [`Strike::hold`] and undoes itself; writes down from when to when.
    async fn while_doing(
        &self,
        detail: String,
        targets: Vec<String>,
        doing: impl Future<Output = anyhow::Result<()>>,
    ) {
        let name = self.plan.family.name();
        let open = self.cluster.faults.open(&name, detail, targets);
        open.start(FaultOutcome::Installed);
        let done = doing.await;
        open.stop(outcome(&name, &done), &told(&done));
    }

    /// Begins, holds, undoes, and writes all that down.
    async fn between(
        &self,
        detail: String,
        targets: Vec<String>,
        begin: impl Future<Output = anyhow::Result<()>>,
        end: impl Future<Output = anyhow::Result<()>>,
    ) {
        let name = self.plan.family.name();
        let open = self.cluster.faults.open(&name, detail, targets);
        let begun = begin.await;
        open.start(outcome(&name, &begun));
        self.hold().await;
        let ended = end.await;
        open.stop(outcome(&name, &ended), &told(&ended));
    }
}

fn outcome(name: &str, done: &anyhow::Result<()>) -> FaultOutcome {
    match done {
        Ok(()) => FaultOutcome::Installed,
        Err(error) => {
            println!("  {name}: {error:#}");
            FaultOutcome::Indeterminate
        }
    }
}

fn told(done: &anyhow::Result<()>) -> String {
    done.as_ref().err().map_or_else(String::new, |error| format!("{error:#}"))
}

/// The names of some JobTrackers.
fn names(nodes: &[Arc<JobTracker>]) -> Vec<String> {
    nodes.iter().map(|node| node.name.clone()).collect()
}
