//! The nemeses, which inject faults. One future starts, holds and heals each fault, and records when it did
//! so.

mod certificates;
mod client_kill;
mod clock;
mod corrupt;
mod cpu_starvation;
mod deploy;
mod disk;
mod dns;
pub(crate) mod failpoint;
mod kill;
mod membership;
mod network;
mod partition;
mod pause;
pub(crate) mod permanent;
mod power_loss;
mod rolling_restart;
mod tasktracker;
mod upgrade;
mod wipe;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::cluster::jobtracker::JobTracker;
use crate::cluster::topology::Cluster;
use crate::generator::schedule::{FaultTarget, FaultTrack, PlannedFault};
use crate::history::format::FaultOutcome;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Nemesis {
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
    /// Drain a TaskTracker with SIGTERM or the drain command, and start a new process.
    TrackerDeploy,
    /// Use small, frequent snapshots and a short log for the whole test run.
    Snapshot,
    /// Make a process panic at a failpoint. Requires a binary built with the `failpoints` feature.
    Failpoint,
    /// Make the syncs of a JobTracker's log, state or both take up to a second, or hang.
    SyncDelay,
    /// Inject disk and network faults that leave a healthy majority, and require jobs to run; see --liveness.
    Permanent,
    /// Make the name server fail, deny all names, or stay silent.
    DnsDown,
    /// Delay the name server's answers by up to eight seconds.
    DnsSlow,
    /// Kill the leader while DNS is down, and require jobs to run before either returns.
    DnsFailover,
    /// Move a JobTracker to a new IP address under the same name, with or without a restart.
    Move,
    /// Replace the certificate and key of a running JobTracker.
    CertRenewal,
    /// Pause the leader until it is replaced. Half of the faults then do the same to its successor.
    LeaderPause,
    /// Put the Python and Java programs behind a round-robin balancer for the whole test run. During a fault, it loses
    /// responses and delays requests.
    Balancer,
}

impl Nemesis {
    pub(crate) const ALL: &[Nemesis] = &[
        Nemesis::Kill,
        Nemesis::Pause,
        Nemesis::Power,
        Nemesis::Partition,
        Nemesis::TrackerKill,
        Nemesis::TrackerPause,
        Nemesis::TrackerCut,
        Nemesis::TrackerTwin,
        Nemesis::Loss,
        Nemesis::Delay,
        Nemesis::DiskFull,
        Nemesis::DiskDead,
        Nemesis::DiskSlow,
        Nemesis::Wipe,
        Nemesis::Corrupt,
        Nemesis::Clock,
        Nemesis::Rolling,
        Nemesis::Upgrade,
        Nemesis::Members,
        Nemesis::CpuStarve,
        Nemesis::Flap,
        Nemesis::ClientKill,
        Nemesis::TrackerPower,
        Nemesis::TrackerDeploy,
        Nemesis::Snapshot,
        Nemesis::Failpoint,
        Nemesis::SyncDelay,
        Nemesis::Permanent,
        Nemesis::DnsDown,
        Nemesis::DnsSlow,
        Nemesis::DnsFailover,
        Nemesis::Move,
        Nemesis::CertRenewal,
        Nemesis::LeaderPause,
        Nemesis::Balancer,
    ];

    /// Returns the nemeses that need only the shipped binary and can be combined at random.
    pub(crate) fn for_shipped_binary() -> Vec<Nemesis> {
        let excluded = [
            Nemesis::Failpoint,
            Nemesis::Upgrade,
            Nemesis::Permanent,
            Nemesis::DnsFailover,
            Nemesis::Balancer,
        ];
        Nemesis::ALL.iter().copied().filter(|nemesis| !excluded.contains(nemesis)).collect()
    }

    /// Returns the name that the command line and `nemesis.jsonl` use.
    pub(crate) fn name(self) -> String {
        clap::ValueEnum::to_possible_value(&self)
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns the track on which the faults are scheduled, or `None` if the nemesis only changes settings.
    pub(crate) fn track(self) -> Option<FaultTrack> {
        match self {
            Nemesis::Kill | Nemesis::Pause | Nemesis::Power | Nemesis::Partition | Nemesis::DiskFull => {
                Some(FaultTrack::JobTrackers)
            }
            Nemesis::DiskDead | Nemesis::DiskSlow | Nemesis::Wipe | Nemesis::Corrupt | Nemesis::Clock => {
                Some(FaultTrack::JobTrackers)
            }
            Nemesis::Rolling | Nemesis::Upgrade | Nemesis::Failpoint | Nemesis::CpuStarve | Nemesis::Flap => {
                Some(FaultTrack::JobTrackers)
            }
            Nemesis::Members | Nemesis::SyncDelay | Nemesis::Permanent => Some(FaultTrack::JobTrackers),
            Nemesis::ClientKill => Some(FaultTrack::Clients),
            Nemesis::TrackerPower | Nemesis::TrackerDeploy => Some(FaultTrack::TaskTrackers),
            Nemesis::TrackerKill | Nemesis::TrackerPause | Nemesis::TrackerCut | Nemesis::TrackerTwin => {
                Some(FaultTrack::TaskTrackers)
            }
            Nemesis::Loss | Nemesis::Delay => Some(FaultTrack::Network),
            Nemesis::DnsDown | Nemesis::DnsSlow => Some(FaultTrack::Network),
            Nemesis::DnsFailover | Nemesis::Move | Nemesis::CertRenewal => Some(FaultTrack::JobTrackers),
            Nemesis::LeaderPause => Some(FaultTrack::JobTrackers),
            Nemesis::Balancer => Some(FaultTrack::Network),
            Nemesis::Snapshot => None,
        }
    }

    /// Returns the minimum and maximum duration of a fault.
    pub(crate) fn hold_ms(self) -> (u64, u64) {
        match self {
            Nemesis::Kill => (0, 4_000),
            Nemesis::Pause => (300, 6_000),
            // This is the time after the election, in which the successor starts executions.
            Nemesis::LeaderPause => (0, 3_000),
            Nemesis::Power => (0, 2_000),
            Nemesis::Partition => (1_000, 10_000),
            Nemesis::TrackerKill => (0, 8_000),
            Nemesis::TrackerPause => (3_000, 18_000),
            Nemesis::TrackerCut => (2_000, 15_000),
            Nemesis::TrackerTwin => (3_000, 10_000),
            Nemesis::Loss | Nemesis::Delay | Nemesis::Balancer => (3_000, 10_000),
            Nemesis::DiskFull => (3_000, 8_000),
            Nemesis::DiskDead => (500, 4_000),
            Nemesis::DiskSlow => (3_000, 8_000),
            Nemesis::Wipe | Nemesis::Corrupt => (0, 2_000),
            Nemesis::Members => (1_000, 4_000),
            Nemesis::Clock => (2_000, 8_000),
            Nemesis::CpuStarve => (3_000, 10_000),
            Nemesis::SyncDelay => (2_000, 10_000),
            Nemesis::Permanent => (60_000, 60_000),
            Nemesis::DnsDown | Nemesis::DnsSlow => (2_000, 8_000),
            Nemesis::DnsFailover => (20_000, 20_000),
            Nemesis::Move => (500, 3_000),
            Nemesis::CertRenewal => (0, 0),
            Nemesis::Flap => (3_000, 8_000),
            Nemesis::ClientKill => (100, 2_000),
            Nemesis::TrackerPower => (0, 6_000),
            Nemesis::TrackerDeploy => (0, 4_000),
            Nemesis::Rolling | Nemesis::Upgrade | Nemesis::Snapshot | Nemesis::Failpoint => (0, 0),
        }
    }

    /// Returns whether a fault may affect all JobTrackers at once.
    pub(crate) fn may_hit_all(self) -> bool {
        matches!(
            self,
            Nemesis::Kill
                | Nemesis::Pause
                | Nemesis::Power
                | Nemesis::SyncDelay
                | Nemesis::Move
                | Nemesis::CertRenewal
        )
    }

    /// Returns whether the fault needs host names or certificates, which the plain setup lacks.
    pub(crate) fn needs_production_setup(self) -> bool {
        matches!(
            self,
            Nemesis::DnsDown | Nemesis::DnsSlow | Nemesis::DnsFailover | Nemesis::Move | Nemesis::CertRenewal
        )
    }

    /// Returns whether rule V2 requires jobs to run during the fault.
    pub(crate) fn requires_progress(self) -> bool {
        matches!(self, Nemesis::Permanent | Nemesis::DnsFailover)
    }

    /// Returns whether the JobTrackers must be started with the library that delays syncs.
    pub(crate) fn delays_syncs(self) -> bool {
        matches!(self, Nemesis::SyncDelay | Nemesis::Permanent)
    }

    /// Returns the settings that the JobTrackers need for the whole test run.
    pub(crate) fn settings(self) -> &'static [&'static str] {
        match self {
            Nemesis::Snapshot | Nemesis::Failpoint => &["raft.snapshot_entries=300", "raft.keep_entries=50"],
            // A hanging disk blocks the leader only when its write buffers are full.
            Nemesis::Permanent => &["storage.write_buffer_bytes=1MiB"],
            _ => &[],
        }
    }
}

/// One fault that is being injected.
struct Injection {
    cluster: Arc<Cluster>,
    plan: PlannedFault,
    over: watch::Receiver<bool>,
}

/// Injects the planned faults. After `time`, it heals those that are still active.
pub(crate) async fn run(cluster: &Arc<Cluster>, plans: &[PlannedFault], time: Duration) {
    let began = Instant::now();
    let (over_sender, over) = watch::channel(false);
    let mut tracks = JoinSet::new();
    for track in FaultTrack::ALL {
        let on_track: Vec<PlannedFault> =
            plans.iter().filter(|plan| plan.nemesis.track() == Some(track)).cloned().collect();
        let (cluster, over) = (Arc::clone(cluster), over.clone());
        tracks.spawn(async move {
            for plan in on_track {
                let mut ended = over.clone();
                let until_over = ended.wait_for(|over| *over);
                tokio::select! {
                    () = sleep_until(began + plan.at) => {}
                    _ = until_over => return,
                }
                let injection = Injection { cluster: Arc::clone(&cluster), plan, over: over.clone() };
                injection.run().await;
            }
        });
    }
    sleep(time).await;
    // Sending fails only if all tracks have already finished.
    let _ = over_sender.send(true);
    tracks.join_all().await;
}

impl Injection {
    async fn run(&self) {
        match self.plan.nemesis {
            Nemesis::Kill => kill::run(self).await,
            Nemesis::Pause => pause::run(self).await,
            Nemesis::LeaderPause => pause::until_replaced(self).await,
            Nemesis::Balancer => network::degrade_balancer(self).await,
            Nemesis::Power => power_loss::run(self).await,
            Nemesis::Partition => partition::run(self).await,
            Nemesis::TrackerKill => tasktracker::kill(self).await,
            Nemesis::TrackerPause => tasktracker::pause(self).await,
            Nemesis::TrackerCut => tasktracker::cut(self).await,
            Nemesis::TrackerTwin => tasktracker::twin(self).await,
            Nemesis::Loss => network::lose(self).await,
            Nemesis::Delay => network::delay(self).await,
            Nemesis::DiskFull => disk::full(self).await,
            Nemesis::DiskDead => disk::dead(self).await,
            Nemesis::DiskSlow => disk::slow(self).await,
            Nemesis::Wipe => wipe::run(self).await,
            Nemesis::Corrupt => corrupt::run(self).await,
            Nemesis::Clock => clock::run(self).await,
            Nemesis::Rolling => rolling_restart::run(self).await,
            Nemesis::Upgrade => upgrade::run(self).await,
            Nemesis::Members => membership::run(self).await,
            Nemesis::Failpoint => failpoint::run(self).await,
            Nemesis::CpuStarve => cpu_starvation::run(self).await,
            Nemesis::Flap => partition::flap(self).await,
            Nemesis::ClientKill => client_kill::kill(self).await,
            Nemesis::TrackerPower => tasktracker::power(self).await,
            Nemesis::TrackerDeploy => deploy::run(self).await,
            Nemesis::SyncDelay => disk::delay_syncs(self).await,
            Nemesis::Permanent => permanent::run(self).await,
            Nemesis::DnsDown => dns::down(self).await,
            Nemesis::DnsSlow => dns::slow(self).await,
            Nemesis::DnsFailover => dns::failover(self).await,
            Nemesis::Move => dns::move_nodes(self).await,
            Nemesis::CertRenewal => certificates::renew(self).await,
            Nemesis::Snapshot => {}
        }
    }

    /// Returns the JobTrackers that the fault targets, and a label for them.
    async fn targets(&self) -> (Vec<Arc<JobTracker>>, &'static str) {
        match self.plan.aim {
            FaultTarget::Leader => match self.cluster.known_leader().await {
                Some(leader) => (vec![leader], "the leader"),
                None => (vec![Arc::clone(&self.cluster.nodes[0])], "one, because there is no leader"),
            },
            FaultTarget::One(number) => (vec![Arc::clone(&self.cluster.nodes[number])], "one"),
            FaultTarget::All => (self.cluster.nodes.clone(), "all"),
        }
    }

    /// Returns the first JobTracker that the fault targets, and a label for it.
    async fn target(&self) -> (Arc<JobTracker>, &'static str) {
        let (targets, label) = self.targets().await;
        (Arc::clone(&targets[0]), label)
    }

    /// Selects one of `count` variants.
    fn variant(&self, count: usize) -> usize {
        self.plan.variant % count
    }

    /// Waits until the fault has lasted as planned, or fault injection ends.
    async fn hold(&self) {
        let mut over = self.over.clone();
        // The fault ends in either case.
        let _ = timeout(self.plan.hold, over.wait_for(|over| *over)).await;
    }

    /// Runs and records a fault that lasts as long as [`Injection::hold`] and heals itself.
    async fn record_while(
        &self,
        detail: String,
        targets: Vec<String>,
        doing: impl Future<Output = anyhow::Result<()>>,
    ) {
        let name = self.plan.nemesis.name();
        let open = self.cluster.faults.open(&name, detail, targets);
        open.start(FaultOutcome::Installed);
        let done = doing.await;
        open.stop(outcome(&name, &done), &error_text(&done));
    }

    /// Injects, holds, heals and records a fault.
    async fn inject(
        &self,
        detail: String,
        targets: Vec<String>,
        begin: impl Future<Output = anyhow::Result<()>>,
        end: impl Future<Output = anyhow::Result<()>>,
    ) {
        let name = self.plan.nemesis.name();
        let open = self.cluster.faults.open(&name, detail, targets);
        let begun = begin.await;
        open.start(outcome(&name, &begun));
        self.hold().await;
        let ended = end.await;
        open.stop(outcome(&name, &ended), &error_text(&ended));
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

fn error_text(done: &anyhow::Result<()>) -> String {
    done.as_ref().err().map_or_else(String::new, |error| format!("{error:#}"))
}

/// Returns the names of these JobTrackers.
fn names(nodes: &[Arc<JobTracker>]) -> Vec<String> {
    nodes.iter().map(|node| node.name.clone()).collect()
}
