//! The state and event queue of one state machine simulation. It has one queue in virtual time and one random
//! number generator, so the same seed always gives the same history.
//!
//! Leader terms are in `leader`, TaskTracker events in `tracker_events`, requests and faults in `steps`, and the
//! final phase in `drain`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_domain::{Clock, ExecutionId, Identity, Millis, NodeGroup, SystemClock, Timestamp};
use raftsman_jobtracker::leader::ToLeader;
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::command::JobPlan;

use super::calls::Calls;
use super::checkpoints::{self, RunningJob};
use super::cluster::{Cluster, NODES};
use super::coverage::RareEvent;
use super::gates;
use super::history::{CheckFailure, History};
use super::jobs;
use super::leader::LeaderTerm;
use super::level_plan::LevelPlan;
use super::pagination::PaginationCheck;
use super::processes;
use super::rng::Rng;
use super::tracker::{FromTracker, Ms, ToTracker, Tracker};
use super::workload::{Workload, WorkloadKind};

const TRACKER_WAKE_INTERVAL: Ms = 100;
/// The maximum error of a correct clock.
pub(super) const SKEW: Ms = 15;

#[derive(Debug)]
pub(super) enum SimEvent {
    Commit {
        term: u64,
    },
    Apply {
        node: usize,
        up_to: u64,
    },
    /// The leader's loop receives the result of an applied entry. Its tables may be further ahead by then.
    AppliedResult {
        term: u64,
        index: u64,
    },
    ToLeader {
        stream: u64,
        message: FromTracker,
    },
    ToTracker {
        tracker: usize,
        stream: u64,
        sent: Ms,
        message: ToTracker,
    },
    Lost {
        tracker: usize,
        stream: u64,
    },
    Detached {
        stream: u64,
    },
    Ended {
        tracker: usize,
        start: u64,
        execution: ExecutionId,
        interrupted: bool,
    },
    /// User code continues after a checkpoint call.
    JobContinues {
        tracker: usize,
        job: RunningJob,
    },
    TimedOut {
        tracker: usize,
        start: u64,
        execution: ExecutionId,
    },
    Crash {
        tracker: usize,
        start: u64,
    },
    /// A job checks whether the job that it waits for has ended.
    PollAwaited {
        tracker: usize,
        start: u64,
        execution: ExecutionId,
    },
    Restart {
        tracker: usize,
    },
    Thaw {
        tracker: usize,
    },
    TrackerWake {
        tracker: usize,
    },
    LeaderWake {
        term: u64,
    },
    Planned {
        term: u64,
        plans: Vec<JobPlan>,
    },
    Elect,
    NodeUp {
        node: usize,
    },
    Call {
        call: u64,
    },
    Reply {
        call: u64,
        reply: Reply,
    },
    Unknown {
        call: u64,
    },
}

/// A stream between a TaskTracker and the leader of one term. Messages stay in order.
#[derive(Debug)]
pub(super) struct SessionStream {
    pub(super) tracker: usize,
    pub(super) term: u64,
    pub(super) to_tracker_at: Ms,
    pub(super) to_leader_at: Ms,
    /// An extra delay for the next message to the TaskTracker.
    pub(super) slow: Ms,
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) now: Ms,
    pub(super) epoch: Timestamp,
    beginning: Instant,
    queue: BTreeMap<(Ms, u64), SimEvent>,
    events_scheduled: u64,
    pub(super) cluster: Cluster,
    pub(super) levels: LevelPlan,
    pub(super) leader_term: Option<LeaderTerm>,
    pub(super) term: u64,
    /// The time at which the last proposal will be committed.
    pub(super) commit_at: Ms,
    pub(super) result_at: Ms,
    pub(super) trackers: Vec<Tracker>,
    /// The events that reached each TaskTracker while it was frozen.
    pub(super) backlogs: Vec<Vec<SimEvent>>,
    /// The time at which each TaskTracker was last unfrozen.
    pub(super) thawed: Vec<Ms>,
    pub(super) links: BTreeMap<u64, SessionStream>,
    pub(super) streams: u64,
    /// Executions whose user code does not stop when asked.
    pub(super) ignores_stop: BTreeSet<ExecutionId>,
    pub(super) calls: Calls,
    pub(super) history: History,
    pub(super) pagination: PaginationCheck,
    /// The number of entries between checks of all tables.
    pub(super) check_every: u64,
    /// Whether the healing phase has begun, in which no faults are injected.
    pub(super) healing: bool,
    pub(super) workload: Workload,
    /// Whether TaskTrackers of both node groups share processes.
    pub(super) has_shared_processes: bool,
    pub(super) has_failure_handlers: bool,
}

impl World {
    pub(super) fn new(seed: u64, check_every: u64) -> World {
        let mut rng = Rng::new(seed);
        // The start is an ordinary day, the last seconds of 2030, or just before a DST transition in Berlin
        // or Lord Howe.
        let epoch = *rng.pick(&[1_900_000_000_000, 1_924_991_970_000, 1_900_630_760_000, 1_901_199_500_000]);
        let has_failure_handlers = seed >= super::failure_handlers::FIRST_SEED;
        let has_shared_processes = seed >= processes::FIRST_SEED && !has_failure_handlers;
        let kind = match seed {
            processes::FIRST_SEED.. => WorkloadKind::Plain,
            checkpoints::FIRST_SEED.. => WorkloadKind::Checkpoints,
            gates::FIRST_SEED.. => WorkloadKind::Gates,
            super::workflows::FIRST_SEED.. => WorkloadKind::Workflows,
            _ => WorkloadKind::Plain,
        };
        let mut world = World {
            rng,
            now: 0,
            epoch: Timestamp::from_millis(epoch),
            beginning: SystemClock.monotonic(),
            queue: BTreeMap::new(),
            events_scheduled: 0,
            cluster: Cluster::new(),
            levels: LevelPlan::of(seed),
            leader_term: None,
            term: 0,
            commit_at: 0,
            result_at: 0,
            trackers: Vec::new(),
            backlogs: Vec::new(),
            thawed: Vec::new(),
            links: BTreeMap::new(),
            streams: 0,
            ignores_stop: BTreeSet::new(),
            calls: Calls::default(),
            history: History::default(),
            pagination: PaginationCheck::default(),
            check_every,
            healing: false,
            workload: Workload::new(kind),
            has_shared_processes,
            has_failure_handlers,
        };
        world.populate();
        if has_shared_processes {
            world.share_processes();
        }
        world.after(1, SimEvent::Elect);
        world
    }

    /// Sets the clock errors and creates the TaskTrackers. Each group has one that accepts all kinds, and
    /// some have more.
    fn populate(&mut self) {
        for node in 0..NODES {
            self.cluster.offsets[node] = self.rng.between(0, 2 * SKEW) as i64 - SKEW as i64;
        }
        let ordinary = jobs::GROUPS.len() + self.rng.below(4);
        let for_handlers = if self.has_failure_handlers { jobs::GROUPS.len() } else { 0 };
        for number in 0..ordinary + for_handlers {
            let group = NodeGroup::new(jobs::GROUPS[number % 2]).expect("a short name");
            let identity = Identity::new(format!("w{number}")).expect("a short name");
            let takes_all = number < jobs::GROUPS.len() || self.rng.percent(50);
            let kinds = if number >= ordinary {
                [jobs::kind(super::failure_handlers::KIND)].into()
            } else if takes_all {
                BTreeSet::new()
            } else {
                [jobs::kind(jobs::KINDS[0])].into()
            };
            let mut capacity = self.rng.between(1, 6) as u32;
            // Only a TaskTracker with an even capacity continues its at-most-once jobs.
            if self.workload.kind == WorkloadKind::Checkpoints && number < jobs::GROUPS.len() {
                capacity = capacity.next_multiple_of(2);
            }
            self.trackers.push(Tracker::new(group, identity, kinds, capacity));
            self.backlogs.push(Vec::new());
            self.thawed.push(0);
            self.after(TRACKER_WAKE_INTERVAL, SimEvent::TrackerWake { tracker: number });
        }
    }

    /// Returns the true time, which no clock error affects.
    pub(super) fn true_time(&self) -> Timestamp {
        self.epoch + Millis::new(self.now)
    }

    /// Returns the time on the leader's monotonic clock.
    pub(super) fn monotonic(&self) -> Instant {
        self.beginning + Duration::from_millis(self.now)
    }

    pub(super) fn after(&mut self, delay: Ms, event: SimEvent) {
        self.at(self.now + delay, event);
    }

    pub(super) fn at(&mut self, when: Ms, event: SimEvent) {
        self.events_scheduled += 1;
        self.queue.insert((when, self.events_scheduled), event);
    }

    /// Processes all events up to `when`.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn run_until(&mut self, when: Ms) -> Result<(), CheckFailure> {
        while let Some(next) = self.queue.first_entry() {
            let (at, _) = *next.key();
            if at > when {
                break;
            }
            let event = next.remove();
            self.now = at;
            self.handle_event(event)?;
        }
        self.now = when;
        Ok(())
    }

    fn handle_event(&mut self, event: SimEvent) -> Result<(), CheckFailure> {
        match event {
            SimEvent::Commit { term } => self.commit(term),
            SimEvent::Apply { node, up_to } => self.apply(node, up_to)?,
            SimEvent::AppliedResult { term, index } => {
                let now = self.monotonic();
                if let Some(leader_term) =
                    self.leader_term.as_mut().filter(|leader_term| leader_term.term == term)
                {
                    leader_term.applied(now, self.cluster.applied(index));
                }
            }
            SimEvent::ToLeader { stream, message } => self.deliver_to_leader(stream, message),
            SimEvent::Detached { stream } => {
                self.links.remove(&stream);
                let now = self.monotonic();
                self.leader_term.iter_mut().for_each(|leader_term| leader_term.detached(now, stream));
            }
            SimEvent::TrackerWake { tracker } => {
                self.after(TRACKER_WAKE_INTERVAL, SimEvent::TrackerWake { tracker });
                if !self.is_frozen(tracker) {
                    self.with_tracker(tracker, |tracker, now, actions| tracker.wake(now, actions))?;
                }
            }
            SimEvent::ToTracker { .. }
            | SimEvent::Lost { .. }
            | SimEvent::Ended { .. }
            | SimEvent::JobContinues { .. } => {
                self.deliver_to_tracker(event)?;
            }
            SimEvent::TimedOut { tracker, start, execution } => {
                if self.trackers[tracker].start == start && !self.is_frozen(tracker) {
                    let terminate = ToTracker::Terminate(execution);
                    self.with_tracker(tracker, |tracker, now, actions| {
                        tracker.received(now, terminate, actions)
                    })?;
                }
            }
            SimEvent::Crash { tracker, start } => {
                if self.trackers[tracker].start == start && self.trackers[tracker].alive {
                    self.kill_tracker(tracker);
                }
            }
            SimEvent::PollAwaited { tracker, start, execution } => {
                self.poll_awaited(tracker, start, execution)
            }
            SimEvent::Restart { tracker } => self.restart(tracker),
            SimEvent::Thaw { tracker } => self.thaw(tracker)?,
            SimEvent::LeaderWake { term } => self.leader_wake(term),
            SimEvent::Planned { term, plans } => {
                let (now, twice) = (self.monotonic(), self.rng.percent(2) && !self.healing);
                if let Some(leader_term) =
                    self.leader_term.as_mut().filter(|leader_term| leader_term.term == term)
                {
                    if twice && !plans.is_empty() {
                        self.history.count_event(RareEvent::PlansTwice);
                        leader_term.handle(now, ToLeader::Planned(plans.clone()));
                    }
                    leader_term.handle(now, ToLeader::Planned(plans));
                }
            }
            SimEvent::Elect => self.elect()?,
            SimEvent::NodeUp { node } => {
                self.cluster.replicas[node].up = true;
                let up_to = self.cluster.committed();
                self.after(1, SimEvent::Apply { node, up_to });
            }
            SimEvent::Call { call } => self.deliver_call(call),
            SimEvent::Reply { call, reply } => self.handle_reply(call, reply)?,
            SimEvent::Unknown { call } => self.handle_unknown_outcome(call),
        }
        self.lead();
        Ok(())
    }
}
