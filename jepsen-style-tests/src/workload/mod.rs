//! The workloads: which jobs and calls the clients issue during a test run, and how often.

mod driver;
mod jobs;

use std::time::Duration;

pub(crate) use driver::{AcknowledgedJobs, WorkloadDriver};

use crate::clients::flood;
use crate::cluster::topology::TRACKERS;
use crate::generator::schedule::{FaultTarget, PlannedFault};
use crate::generator::spec::GROUP;
use crate::nemesis::Nemesis;

/// The pattern of jobs and calls in a test run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Workload {
    /// One-shot jobs, submitted singly and in batches, resent to other JobTrackers, cancelled near their due
    /// time and read back.
    Submit,
    /// Cron jobs that fire every second, with each misfire policy.
    Cron,
    /// Long executions with fenced writes, runners that ignore interrupts, and jobs that kill their
    /// TaskTracker.
    Executions,
    /// Repeating jobs, with and without an end.
    Repeat,
    /// Like `submit`, with small snapshots and JobTrackers that rejoin with empty disks.
    SnapshotRejoin,
    /// Like `submit`, during a rolling restart of the JobTrackers.
    Rolling,
    /// Executions of 30 seconds, which outlast every cluster timeout, and cancels of running jobs.
    Marathon,
    /// Jobs of all kinds at once.
    Mixed,
    /// Paginated lists that combine all filters while the jobs change. Some of them are stale reads.
    Lists,
    /// Jobs that request feedback. Some feedback handlers fail at first.
    Feedback,
    /// Jobs of all kinds that are suspended, resumed, triggered and deleted.
    Suspend,
    /// JobClients with a FailStore, during outages of all JobTrackers and kills of the JobClients.
    FailStore,
    /// Two node groups submit three times as many jobs as their TaskTrackers can run, while a third is quiet.
    /// No other faults are injected.
    Overload,
}

/// The relative frequency of each class of operation, and the interval between operations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperationMix {
    pub(crate) submit: u32,
    pub(crate) batch: u32,
    /// A submit of a job that is due soon, followed by a cancel near its due time.
    pub(crate) race: u32,
    pub(crate) cancel: u32,
    pub(crate) terminate: u32,
    pub(crate) retry: u32,
    /// A suspend, resume, trigger or delete.
    pub(crate) act: u32,
    pub(crate) get: u32,
    pub(crate) list: u32,
    /// Several pages of one list, one after another.
    pub(crate) pages: u32,
    /// The mean interval between two operations of one client.
    pub(crate) gap: Duration,
}

impl Workload {
    pub(crate) const ALL: [Workload; 13] = [
        Workload::Submit,
        Workload::Cron,
        Workload::Executions,
        Workload::Repeat,
        Workload::SnapshotRejoin,
        Workload::Rolling,
        Workload::Marathon,
        Workload::Mixed,
        Workload::Lists,
        Workload::Feedback,
        Workload::Suspend,
        Workload::FailStore,
        Workload::Overload,
    ];

    /// The workloads of a soak test. `marathon` is omitted because its executions outlast a test run, and
    /// `overload` because it allows no other faults.
    pub(crate) const SOAKED: [Workload; 11] = [
        Workload::Submit,
        Workload::Cron,
        Workload::Executions,
        Workload::Repeat,
        Workload::SnapshotRejoin,
        Workload::Rolling,
        Workload::Mixed,
        Workload::Lists,
        Workload::Feedback,
        Workload::Suspend,
        Workload::FailStore,
    ];

    pub(crate) fn name(self) -> String {
        clap::ValueEnum::to_possible_value(&self)
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns the number of jobs to submit before fault injection, for workloads that would otherwise start
    /// with too few.
    pub(crate) fn initial_jobs(self) -> u32 {
        match self {
            Workload::Cron => 12,
            Workload::Repeat | Workload::Mixed | Workload::Suspend => 6,
            Workload::Submit
            | Workload::Executions
            | Workload::SnapshotRejoin
            | Workload::Rolling
            | Workload::Marathon
            | Workload::Lists
            | Workload::Feedback
            | Workload::FailStore
            | Workload::Overload => 0,
        }
    }

    /// Returns the mix of operations. Writes are limited to the TaskTrackers' capacity, and reads make up the
    /// rest of the load.
    pub(crate) fn mix(self) -> OperationMix {
        let ms = Duration::from_millis;
        let reads = |get, list, gap| OperationMix {
            submit: 0,
            batch: 0,
            race: 0,
            cancel: 0,
            terminate: 0,
            retry: 0,
            act: 0,
            get,
            list,
            pages: 0,
            gap,
        };
        match self {
            Workload::Submit | Workload::SnapshotRejoin | Workload::Rolling | Workload::Feedback => {
                let changes = OperationMix { submit: 8, batch: 2, race: 2, cancel: 3, ..reads(8, 1, ms(20)) };
                OperationMix { terminate: 1, retry: 1, ..changes }
            }
            Workload::Lists => {
                OperationMix { submit: 6, batch: 1, race: 1, cancel: 3, pages: 4, ..reads(2, 2, ms(40)) }
            }
            Workload::Suspend => {
                OperationMix { submit: 5, race: 1, cancel: 1, retry: 1, act: 12, ..reads(10, 2, ms(60)) }
            }
            // The load is light, because most jobs come from the submitter processes.
            Workload::FailStore => OperationMix { submit: 2, cancel: 1, ..reads(8, 1, ms(300)) },
            // This is the load of the quiet group, whose single TaskTracker has spare slots.
            Workload::Overload => OperationMix { submit: 6, cancel: 1, ..reads(4, 1, ms(500)) },
            Workload::Cron => OperationMix { submit: 2, cancel: 2, ..reads(85, 10, ms(70)) },
            Workload::Executions => {
                OperationMix { submit: 5, race: 1, cancel: 1, terminate: 1, retry: 1, ..reads(85, 6, ms(70)) }
            }
            Workload::Repeat => OperationMix { submit: 5, cancel: 3, ..reads(85, 8, ms(70)) },
            // The load is light, so that the long executions dominate the test run.
            Workload::Marathon => OperationMix { submit: 5, cancel: 1, ..reads(10, 3, ms(1000)) },
            Workload::Mixed => {
                let changes =
                    OperationMix { submit: 8, batch: 1, race: 3, cancel: 3, ..reads(6, 1, ms(100)) };
                OperationMix { terminate: 1, retry: 1, ..changes }
            }
        }
    }

    /// Returns the nemeses without which the workload would test nothing of interest.
    pub(crate) fn required_nemeses(self) -> &'static [Nemesis] {
        match self {
            Workload::Submit
            | Workload::Cron
            | Workload::Repeat
            | Workload::Lists
            | Workload::Suspend
            | Workload::Overload => &[],
            Workload::Mixed => &[Nemesis::Members],
            Workload::Feedback => &[Nemesis::Kill],
            Workload::FailStore => &[Nemesis::ClientKill],
            Workload::Marathon => &[Nemesis::TrackerCut],
            Workload::Executions => &[Nemesis::TrackerPause],
            Workload::SnapshotRejoin => &[Nemesis::Snapshot, Nemesis::Wipe],
            Workload::Rolling => &[Nemesis::Rolling],
        }
    }

    /// Returns whether some node groups submit more jobs than their TaskTrackers can run.
    pub(crate) fn floods(self) -> bool {
        self == Workload::Overload
    }

    /// The node groups of the TaskTrackers.
    pub(crate) fn groups(self) -> [&'static str; TRACKERS.len()] {
        if self.floods() { [GROUP, flood::GROUPS[0], flood::GROUPS[1]] } else { [GROUP; TRACKERS.len()] }
    }

    /// Returns whether JobClients with a FailStore submit jobs in addition to the normal clients.
    pub(crate) fn saves(self) -> bool {
        self == Workload::FailStore
    }

    /// Returns the faults that are added to every random schedule. The FailStore workload has two outages of
    /// all JobTrackers. During the second, each JobClient is killed while it has saved jobs.
    pub(crate) fn mandatory_faults(self, time: Duration) -> Vec<PlannedFault> {
        if !self.saves() {
            return Vec::new();
        }
        let hold = Duration::from_secs(4).min(time / 4);
        let plan =
            |nemesis, at, hold, aim, variant| PlannedFault { nemesis, at, hold, aim, variant, measure: 1 };
        let second = time * 5 / 8;
        let die = |variant| {
            let at = second + hold / 4 * (1 + u32::try_from(variant).unwrap_or(0));
            plan(Nemesis::ClientKill, at, hold / 8, FaultTarget::Leader, variant)
        };
        vec![
            plan(Nemesis::Kill, time / 8, hold, FaultTarget::All, 0),
            plan(Nemesis::Kill, second, hold, FaultTarget::All, 0),
            die(0),
            die(1),
        ]
    }

    /// Returns the default nemeses.
    pub(crate) fn nemeses(self) -> &'static [Nemesis] {
        match self {
            Workload::Submit => &[Nemesis::Kill, Nemesis::Pause, Nemesis::Power, Nemesis::Partition],
            Workload::Cron => &[Nemesis::Kill, Nemesis::Pause, Nemesis::Partition, Nemesis::Power],
            Workload::Executions => &[
                Nemesis::TrackerKill,
                Nemesis::TrackerPause,
                Nemesis::TrackerCut,
                Nemesis::TrackerTwin,
                Nemesis::TrackerDeploy,
                Nemesis::Kill,
            ],
            Workload::Repeat => &[Nemesis::Kill, Nemesis::Partition, Nemesis::Loss, Nemesis::TrackerKill],
            Workload::SnapshotRejoin => {
                &[Nemesis::Snapshot, Nemesis::Wipe, Nemesis::Kill, Nemesis::Partition]
            }
            Workload::Rolling => &[Nemesis::Rolling, Nemesis::Pause, Nemesis::Delay],
            Workload::Marathon => &[Nemesis::TrackerCut, Nemesis::TrackerPause, Nemesis::Kill],
            Workload::Mixed => {
                &[Nemesis::Members, Nemesis::Kill, Nemesis::Pause, Nemesis::TrackerKill, Nemesis::Partition]
            }
            Workload::Overload => &[],
            Workload::Lists => &[Nemesis::Kill, Nemesis::Partition, Nemesis::Pause, Nemesis::ClientKill],
            Workload::Feedback => {
                &[Nemesis::Kill, Nemesis::Partition, Nemesis::Pause, Nemesis::Power, Nemesis::TrackerKill]
            }
            Workload::Suspend => &[Nemesis::Kill, Nemesis::Power, Nemesis::Partition, Nemesis::TrackerKill],
            Workload::FailStore => &[
                Nemesis::Kill,
                Nemesis::Power,
                Nemesis::Partition,
                Nemesis::ClientKill,
                Nemesis::TrackerKill,
            ],
        }
    }
}
