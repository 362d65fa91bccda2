//! A model of a TaskTracker process that follows the rules of the SDK's session. An execution starts at most
//! once, a result is kept until it is acknowledged, pushes from an older term are ignored, loss of contact
//! stops all work, and a hello lists everything that the process holds.
//!
//! The simulation decides how long user code runs, how it ends, and whether messages are delayed or lost.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{
    Action, BizLogLevel, BizLogLine, ExecutionId, Identity, Kind, NodeGroup, Outcome, RunId, Timestamp,
    TrackerTraits,
};
use raftsman_state_machine::schema::command::{Completion, ExecutionLines};
use raftsman_state_machine::schema::reply::{CompleteReply, Push};

/// Milliseconds since the start of the simulation.
pub(super) type Ms = u64;

/// This must exceed the `stop_working_after` of [`Timers::SHORT`] plus `STOP_GRACE`.
pub(super) const RECLAIM_AFTER: Ms = 3_000;
/// The maximum time that an interrupted execution takes to stop.
pub(super) const STOP_GRACE: Ms = 400;
const REOPEN_PAUSE: Ms = 100;

/// The timers of a session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timers {
    pub(super) heartbeat: Ms,
    pub(super) stop_working_after: Ms,
    pub(super) welcome_timeout: Ms,
    pub(super) silence_max: Ms,
}

impl Timers {
    /// Shorter than the product's defaults, so that brief faults make them expire.
    pub(super) const SHORT: Timers =
        Timers { heartbeat: 500, stop_working_after: 2_100, welcome_timeout: 1_500, silence_max: 2_000 };
}

#[derive(Clone, Debug)]
pub(super) struct Hello {
    pub(super) traits: TrackerTraits,
    pub(super) node_group: NodeGroup,
    pub(super) identity: Identity,
    pub(super) start: u64,
    pub(super) process: u64,
    pub(super) capacity: u32,
    pub(super) kinds: BTreeSet<Kind>,
    pub(super) running: BTreeSet<ExecutionId>,
    pub(super) unacked: BTreeSet<ExecutionId>,
    pub(super) draining: bool,
}

#[derive(Clone, Debug)]
pub(super) enum FromTracker {
    Hello(Hello),
    Completed(Vec<Completion>),
    /// The returned executions, and whether they had started.
    Returned(Vec<ExecutionId>, bool),
    Heartbeat {
        sequence: u64,
        running: BTreeSet<ExecutionId>,
    },
    /// Executions that the leader asked about and that are neither running nor unacknowledged.
    Unknown(Vec<ExecutionId>),
    BizLogs(Vec<ExecutionLines>),
    Accepting(bool),
    /// The TaskTracker leaves, and has started no execution after this one.
    Left(ExecutionId),
}

#[derive(Clone, Debug)]
pub(super) enum ToTracker {
    Welcome {
        term: u64,
    },
    Rejected,
    Push {
        term: u64,
        pushes: Vec<Push>,
    },
    CompletedAck(Vec<(ExecutionId, CompleteReply)>),
    HeartbeatAck(u64),
    Terminate(ExecutionId),
    Ask(Vec<ExecutionId>),
    /// An operator has drained the TaskTracker and asked it to exit.
    Exit,
}

#[derive(Debug)]
pub(super) enum TrackerAction {
    Open,
    Close,
    Send(FromTracker),
    Begin(Push),
    /// User code is asked to stop.
    Interrupt(ExecutionId, Stopping),
    /// The process has drained and exits.
    Leave,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Detached { reopen_at: Ms },
    Greeting { since: Ms },
    Attached,
}

/// Why user code was asked to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stopping {
    No,
    Ordered,
    CutOff,
    DrainTimeout,
}

#[derive(Clone, Debug)]
struct Running {
    is_at_most_once: bool,
    run: RunId,
    stopping: Stopping,
}

#[derive(Debug)]
pub(super) struct Tracker {
    pub(super) node_group: NodeGroup,
    pub(super) identity: Identity,
    pub(super) kinds: BTreeSet<Kind>,
    pub(super) capacity: u32,
    pub(super) timers: Timers,
    /// The incarnation number, which increases with each restart.
    pub(super) start: u64,
    /// The number that it shares with the other TaskTrackers of its process, or 0 if it sends none.
    pub(super) process: u64,
    pub(super) alive: bool,
    /// The process is frozen until this time.
    pub(super) frozen_until: Ms,
    pub(super) stream: Option<u64>,
    phase: Phase,
    term: u64,
    running: BTreeMap<ExecutionId, Running>,
    /// The unacknowledged results, as in the FailStore.
    unacked: BTreeMap<ExecutionId, Completion>,
    unsent: BTreeSet<ExecutionId>,
    finished: BTreeSet<ExecutionId>,
    highest_started: ExecutionId,
    returned: Vec<ExecutionId>,
    interrupted: Vec<ExecutionId>,
    /// All executions that the process interrupted by itself. It never starts them again.
    given_up: BTreeSet<ExecutionId>,
    lines: Vec<ExecutionLines>,
    heartbeat_at: Ms,
    sequence: u64,
    /// The send times of the unacknowledged heartbeats.
    sent: BTreeMap<u64, Ms>,
    /// The send time of the last acknowledged heartbeat, or `None` before the first welcome.
    last_acked_heartbeat: Option<Ms>,
    received: Ms,
    cut_off: bool,
    pub(super) draining: bool,
    /// The time at which a drain interrupts the remaining executions.
    drain_deadline: Ms,
}

impl Tracker {
    pub(super) fn new(
        node_group: NodeGroup,
        identity: Identity,
        kinds: BTreeSet<Kind>,
        capacity: u32,
    ) -> Tracker {
        Tracker {
            node_group,
            identity,
            kinds,
            capacity,
            timers: Timers::SHORT,
            start: 1,
            process: 0,
            alive: true,
            frozen_until: 0,
            stream: None,
            phase: Phase::Detached { reopen_at: 0 },
            term: 0,
            running: BTreeMap::new(),
            unacked: BTreeMap::new(),
            unsent: BTreeSet::new(),
            finished: BTreeSet::new(),
            highest_started: ExecutionId::from_u64(0),
            returned: Vec::new(),
            interrupted: Vec::new(),
            given_up: BTreeSet::new(),
            lines: Vec::new(),
            heartbeat_at: 0,
            sequence: 0,
            sent: BTreeMap::new(),
            last_acked_heartbeat: None,
            received: 0,
            cut_off: false,
            draining: false,
            drain_deadline: Ms::MAX,
        }
    }

    /// A TaskTracker with an odd capacity declares nothing, like one that a user has written.
    fn traits(&self) -> TrackerTraits {
        let declares = self.capacity.is_multiple_of(2);
        TrackerTraits {
            excludes_commands: declares,
            fixed_identity: declares,
            continues_at_most_once: declares,
        }
    }

    pub(super) fn die(&mut self) {
        (self.alive, self.stream) = (false, None);
        self.running.clear();
        self.frozen_until = 0;
    }

    /// Restarts the process with the same identity, with or without its FailStore.
    pub(super) fn restart(&mut self, keeps_fail_store: bool) {
        let mut fresh =
            Tracker::new(self.node_group.clone(), self.identity.clone(), self.kinds.clone(), self.capacity);
        (fresh.start, fresh.process, fresh.timers) = (self.start + 1, self.process, self.timers);
        if keeps_fail_store {
            fresh.unacked = std::mem::take(&mut self.unacked);
        }
        *self = fresh;
    }

    pub(super) fn unacked_count(&self) -> usize {
        self.unacked.len()
    }

    /// Returns the execution of `run` that is running here, if any.
    pub(super) fn running_of(&self, run: RunId) -> Option<ExecutionId> {
        self.running.iter().find(|(_, running)| running.run == run).map(|(execution, _)| *execution)
    }

    pub(super) fn is_running(&self, execution: ExecutionId) -> bool {
        self.running.contains_key(&execution)
    }

    #[cfg(feature = "simulation")]
    pub(super) fn awaits_answer(&self, execution: ExecutionId) -> bool {
        self.unacked.contains_key(&execution)
    }

    /// Whether it runs an at-most-once job that it would not stop after losing the cluster.
    #[cfg(test)]
    pub(super) fn has_execution_that_continues(&self) -> bool {
        self.traits().continues_at_most_once && self.running.values().any(|running| running.is_at_most_once)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty() && self.unacked.is_empty()
    }

    /// Sends the hello on a newly opened stream.
    pub(super) fn opened(&mut self, now: Ms, stream: u64, actions: &mut Vec<TrackerAction>) {
        (self.stream, self.phase) = (Some(stream), Phase::Greeting { since: now });
        self.unsent = self.unacked.keys().copied().collect();
        self.returned.clear();
        self.interrupted.clear();
        self.sent.clear();
        actions.push(TrackerAction::Send(FromTracker::Hello(Hello {
            node_group: self.node_group.clone(),
            identity: self.identity.clone(),
            start: self.start,
            process: self.process,
            traits: self.traits(),
            capacity: self.capacity,
            kinds: self.kinds.clone(),
            running: self.running.keys().copied().collect(),
            unacked: self.unacked.keys().copied().collect(),
            draining: self.draining,
        })));
    }

    pub(super) fn lost(&mut self, now: Ms) {
        (self.stream, self.phase) = (None, Phase::Detached { reopen_at: now + REOPEN_PAUSE });
    }

    pub(super) fn received(&mut self, now: Ms, message: ToTracker, actions: &mut Vec<TrackerAction>) {
        self.received = now;
        match message {
            ToTracker::Welcome { term } => self.welcome(now, term, actions),
            ToTracker::Rejected => self.close(now, actions),
            ToTracker::Push { term, pushes } => {
                if self.phase == Phase::Attached && term >= self.term {
                    self.term = term;
                    pushes.into_iter().for_each(|push| self.pushed(push, actions));
                }
            }
            ToTracker::CompletedAck(responses) => {
                for (execution, _) in responses {
                    if self.unacked.remove(&execution).is_some() {
                        self.unsent.remove(&execution);
                        self.finished.insert(execution);
                    }
                }
            }
            ToTracker::HeartbeatAck(sequence) => {
                if let Some(sent) = self.sent.remove(&sequence) {
                    self.last_acked_heartbeat = self.last_acked_heartbeat.max(Some(sent));
                    self.cut_off &= self.is_cut_off(now);
                }
            }
            ToTracker::Terminate(execution) => self.stop(execution, Stopping::Ordered, actions),
            ToTracker::Exit => self.drain(Ms::MAX, actions),
            ToTracker::Ask(executions) => {
                let known = |id: &ExecutionId| self.running.contains_key(id) || self.unacked.contains_key(id);
                let unknown = executions.into_iter().filter(|id| !known(id)).collect();
                actions.push(TrackerAction::Send(FromTracker::Unknown(unknown)));
            }
        }
        self.report(actions);
    }

    fn welcome(&mut self, now: Ms, term: u64, actions: &mut Vec<TrackerAction>) {
        let Phase::Greeting { since } = self.phase else { return };
        if term < self.term {
            return self.close(now, actions);
        }
        (self.term, self.phase) = (term, Phase::Attached);
        self.last_acked_heartbeat = self.last_acked_heartbeat.or(Some(since));
        self.heartbeat_at = now;
    }

    fn close(&mut self, now: Ms, actions: &mut Vec<TrackerAction>) {
        self.lost(now);
        actions.push(TrackerAction::Close);
    }

    fn pushed(&mut self, push: Push, actions: &mut Vec<TrackerAction>) {
        let execution = push.execution;
        if self.unacked.contains_key(&execution) {
            self.unsent.insert(execution);
        } else if self.running.contains_key(&execution) || self.finished.contains(&execution) {
            // Ignore the duplicate push.
        } else if self.given_up.contains(&execution) {
            self.interrupted.push(execution);
        } else if self.draining || self.cut_off || self.running.len() >= self.capacity as usize {
            self.returned.push(execution);
        } else {
            let is_at_most_once = push.spec.extension.at_most_once;
            self.running
                .insert(execution, Running { is_at_most_once, run: push.run, stopping: Stopping::No });
            self.highest_started = self.highest_started.max(execution);
            actions.push(TrackerAction::Begin(push));
        }
    }

    fn stop(&mut self, execution: ExecutionId, why: Stopping, actions: &mut Vec<TrackerAction>) {
        if let Some(running) = self.running.get_mut(&execution)
            && running.stopping == Stopping::No
        {
            running.stopping = why;
            actions.push(TrackerAction::Interrupt(execution, why));
        }
    }

    fn stop_all(&mut self, why: Stopping, actions: &mut Vec<TrackerAction>) {
        let spares_at_most_once = why == Stopping::CutOff && self.traits().continues_at_most_once;
        let stopped = self.running.iter().filter(|(_, it)| !(spares_at_most_once && it.is_at_most_once));
        let running: Vec<ExecutionId> = stopped.map(|(execution, _)| *execution).collect();
        running.into_iter().for_each(|execution| self.stop(execution, why, actions));
    }

    /// Handles the end of user code, whether or not it was asked to stop.
    pub(super) fn ended(
        &mut self,
        execution: ExecutionId,
        outcome: Outcome,
        actions: &mut Vec<TrackerAction>,
    ) {
        let Some(running) = self.running.remove(&execution) else { return };
        let stopped_itself = matches!(running.stopping, Stopping::CutOff | Stopping::DrainTimeout);
        if stopped_itself && outcome.action == Action::ExecuteException {
            self.interrupted.push(execution);
            self.given_up.insert(execution);
        } else {
            self.unacked.insert(
                execution,
                Completion {
                    execution,
                    run: running.run,
                    outcome,
                    resent: false,
                    extension: Default::default(),
                },
            );
            self.unsent.insert(execution);
        }
        self.report(actions);
    }

    /// Records a log line from user code.
    pub(super) fn log_line(&mut self, execution: ExecutionId, at: Timestamp) {
        let line = BizLogLine { at, level: BizLogLevel::Info, text: "half done".into() };
        self.lines.push(ExecutionLines { execution, first: 0, lines: vec![line] });
    }

    fn is_cut_off(&self, now: Ms) -> bool {
        self.last_acked_heartbeat.is_some_and(|acked| acked + self.timers.stop_working_after <= now)
    }

    /// Handles timers.
    pub(super) fn wake(&mut self, now: Ms, actions: &mut Vec<TrackerAction>) {
        if self.is_cut_off(now) {
            self.cut_off = true;
            self.stop_all(Stopping::CutOff, actions);
        }
        if self.drain_deadline <= now {
            self.stop_all(Stopping::DrainTimeout, actions);
        }
        match self.phase {
            Phase::Detached { reopen_at } if reopen_at <= now => actions.push(TrackerAction::Open),
            Phase::Greeting { since } if since + self.timers.welcome_timeout <= now => {
                self.close(now, actions)
            }
            Phase::Attached if self.received + self.timers.silence_max <= now => self.close(now, actions),
            Phase::Attached if self.heartbeat_at <= now => self.heartbeat(now, actions),
            Phase::Detached { .. } | Phase::Greeting { .. } | Phase::Attached => {}
        }
        self.report(actions);
    }

    fn heartbeat(&mut self, now: Ms, actions: &mut Vec<TrackerAction>) {
        self.heartbeat_at = now + self.timers.heartbeat;
        self.sequence += 1;
        self.sent.insert(self.sequence, now);
        let running = self.running.keys().copied().collect();
        actions.push(TrackerAction::Send(FromTracker::Heartbeat { sequence: self.sequence, running }));
    }

    /// Sends all pending messages to the cluster.
    fn report(&mut self, actions: &mut Vec<TrackerAction>) {
        if self.phase != Phase::Attached {
            return;
        }
        if !self.lines.is_empty() {
            actions.push(TrackerAction::Send(FromTracker::BizLogs(std::mem::take(&mut self.lines))));
        }
        let unsent = std::mem::take(&mut self.unsent);
        if !unsent.is_empty() {
            let results =
                unsent.iter().filter_map(|execution| self.unacked.get(execution).cloned()).collect();
            actions.push(TrackerAction::Send(FromTracker::Completed(results)));
        }
        if !self.returned.is_empty() {
            actions
                .push(TrackerAction::Send(FromTracker::Returned(std::mem::take(&mut self.returned), false)));
        }
        if !self.interrupted.is_empty() {
            actions.push(TrackerAction::Send(FromTracker::Returned(
                std::mem::take(&mut self.interrupted),
                true,
            )));
        }
        if self.draining && self.is_idle() {
            actions.push(TrackerAction::Send(FromTracker::Left(self.highest_started)));
            actions.push(TrackerAction::Leave);
        }
    }

    /// Starts draining: the process accepts no new jobs, finishes its work and exits. It interrupts the executions
    /// that are still running at `deadline`.
    pub(super) fn drain(&mut self, deadline: Ms, actions: &mut Vec<TrackerAction>) {
        (self.draining, self.drain_deadline) = (true, self.drain_deadline.min(deadline));
        if self.phase == Phase::Attached {
            actions.push(TrackerAction::Send(FromTracker::Accepting(false)));
        }
    }
}
