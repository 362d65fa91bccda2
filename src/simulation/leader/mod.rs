//! Adapts the JobTracker's real [`LeaderState`] to the simulation's events.
//!
//! The adapter replaces the leader's asynchronous loop and the API's streams, and makes no decisions of its own. It
//! polls the channels in a fixed order and without a runtime, so it is deterministic. `term` schedules the leader's
//! inputs and outputs, and `feedback` is a listening JobClient.

mod feedback;
mod term;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftsman_dispatch::DispatchConfig;
use raftsman_dispatch::cron_planner::UnplannedJob;
use raftsman_domain::{ExecutionId, Millis, Timestamp};
use raftsman_jobtracker::leader::MachineLock;
use raftsman_jobtracker::leader::admission::queues::weight;
use raftsman_jobtracker::leader::{
    AdmissionControl, AdmissionPermit, AdmissionQueue, IN_FLIGHT_MAX, InFlightEntry, LeaderState,
    ProposalOutcome, QueueCapacities, ToLeader, weight_of,
};
use raftsman_jobtracker::session_messages::{OUTBOX_MESSAGES_MAX, ToTracker};
use raftsman_state_machine::{Applied, Command, Envelope, LogEntry, Reply, find_purge};
use tokio::sync::{mpsc, oneshot};

use crate::tracker::{FromTracker, RECLAIM_AFTER};
use crate::tracker_messages::{convert_hello, to_leader_message};

const TIMEOUTS: DispatchConfig = DispatchConfig {
    reclaim_after: Duration::from_millis(RECLAIM_AFTER),
    out_of_contact_max: Duration::from_millis(2 * RECLAIM_AFTER),
    terminate_grace: Duration::from_secs(1),
};
const STATS_EVERY: Millis = Millis::from_secs(60);

/// One term of a leader.
#[derive(Debug)]
pub(super) struct LeaderTerm {
    pub(super) term: u64,
    pub(super) node: usize,
    pub(super) in_flight: VecDeque<Proposal>,
    state: LeaderState,
    machine: Arc<MachineLock>,
    admission: AdmissionControl,
    streams: BTreeMap<u64, Stream>,
    /// The calls that have no outcome yet. A call that was sent twice appears twice.
    callers: Vec<(u64, oneshot::Receiver<ProposalOutcome>)>,
    listener: Option<feedback::Listener>,
    /// The executions that the last applied entry started. A push of any other execution was resent.
    last_started: Vec<ExecutionId>,
    elected: Instant,
    /// When the loop's timer expires, or `None` if an input has woken the loop.
    sleeps_until: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Proposal {
    /// The entry, until it is committed.
    entry: Option<LogEntry>,
    /// The entry's log index, once it is committed.
    index: Option<u64>,
    bookkeeping: InFlightEntry,
}

/// The leader's end of a TaskTracker's stream. As in the API, it closes when the leader drops its sender.
#[derive(Debug)]
struct Stream {
    sender: mpsc::WeakSender<ToTracker>,
    receiver: mpsc::Receiver<ToTracker>,
}

#[derive(Debug)]
enum Output {
    Proposed,
    Plan(Vec<UnplannedJob>),
    Send(u64, ToTracker),
    Close(u64),
    Outcome(u64, ProposalOutcome),
}

/// The work that is outstanding when a term ends.
#[derive(Debug)]
pub(super) struct TermEnd {
    /// The proposals that are not committed, oldest first.
    pub(super) uncommitted: VecDeque<LogEntry>,
    pub(super) outcomes: Vec<(u64, ProposalOutcome)>,
}

impl LeaderTerm {
    fn recover(term: u64, node: usize, machine: Arc<MachineLock>, now: Instant) -> LeaderTerm {
        let disk_low = Arc::default();
        let state = LeaderState::recover(term, Arc::clone(&machine), TIMEOUTS, STATS_EVERY, disk_low, now);
        LeaderTerm {
            term,
            node,
            in_flight: VecDeque::new(),
            state: state.expect("memory does not fail"),
            machine,
            admission: AdmissionControl::new(QueueCapacities::default()),
            streams: BTreeMap::new(),
            callers: Vec::new(),
            listener: None,
            last_started: Vec::new(),
            elected: now,
            sleeps_until: None,
        }
    }

    pub(super) fn handle(&mut self, now: Instant, message: ToLeader) {
        self.state.handle(now, message).expect("memory does not fail");
        self.sleeps_until = None;
    }

    pub(super) fn call(&mut self, now: Instant, call: u64, command: Command) {
        let (queue, (reply, outcome)) = (command.admission_queue(), oneshot::channel());
        let envelope = Envelope::from(command);
        let permit = self.admit((queue, weight(&envelope)));
        self.callers.push((call, outcome));
        self.handle(now, ToLeader::Propose { queue, envelope, permit, reply });
    }

    fn receive(&mut self, now: Instant, stream: u64, message: FromTracker) {
        if let FromTracker::Hello(hello) = message {
            let (outbox, receiver) = mpsc::channel(OUTBOX_MESSAGES_MAX);
            self.streams.insert(stream, Stream { sender: outbox.downgrade(), receiver });
            return self.handle(now, ToLeader::Hello { hello: convert_hello(hello, stream), outbox, stream });
        }
        if let FromTracker::Heartbeat { sequence, .. } = message
            && let Some(outbox) = self.streams.get(&stream).and_then(|stream| stream.sender.upgrade())
        {
            outbox.try_send(ToTracker::HeartbeatAck(sequence)).expect("every iteration empties the outbox");
        }
        let message = to_leader_message(message);
        let permit = self.admit(weight_of(&message));
        self.handle(now, ToLeader::FromTracker { stream, message, permit });
    }

    fn admit(&self, (queue, bytes): (AdmissionQueue, usize)) -> AdmissionPermit {
        self.admission.try_acquire(queue, bytes).expect("the queues hold far more than the simulation sends")
    }

    pub(super) fn detached(&mut self, now: Instant, stream: u64) {
        self.streams.remove(&stream);
        self.handle(now, ToLeader::Detached { stream });
    }

    /// Handles the result of an entry, if this term proposed it.
    pub(super) fn applied(&mut self, now: Instant, applied: &Applied) {
        if self.in_flight.front().is_some_and(|proposal| proposal.index == Some(applied.index))
            && let Some(Proposal { bookkeeping, .. }) = self.in_flight.pop_front()
        {
            self.last_started.clear();
            for reply in &applied.replies {
                if let Reply::Dispatched(dispatched) = reply {
                    self.last_started.extend(dispatched.pushes.iter().map(|push| push.execution));
                }
            }
            self.state
                .handle_entry_result(now, bookkeeping, Ok(applied.clone()))
                .expect("memory does not fail");
            self.sleeps_until = None;
        }
    }

    fn poll_timer(&mut self, now: Instant) {
        if self.sleeps_until.take_if(|until| *until <= now).is_some() {
            self.state.tick(now);
        }
    }

    /// Runs one iteration of the leader's loop at the cluster time `at`.
    fn iterate(&mut self, now: Instant, at: Timestamp) -> Vec<Output> {
        let mut outputs = Vec::new();
        while self.in_flight.len() < IN_FLIGHT_MAX
            && let Some((entry, bookkeeping)) = self.state.build_entry(now, at)
        {
            self.in_flight.push_back(Proposal { entry: Some(entry), index: None, bookkeeping });
            outputs.push(Output::Proposed);
        }
        self.state.deliver_feedback(now, at).expect("memory does not fail");
        let unplanned = self.state.take_unplanned(now).expect("memory does not fail");
        if !unplanned.is_empty() {
            outputs.push(Output::Plan(unplanned));
        }
        self.sleeps_until = Some(now + self.state.sleep_time(now, at));
        if self.state.begin_search() {
            self.handle(
                now,
                ToLeader::SearchResult(find_purge(&self.machine).expect("memory does not fail")),
            );
        }
        self.poll_channels(&mut outputs);
        outputs
    }

    fn poll_channels(&mut self, outputs: &mut Vec<Output>) {
        self.streams.retain(|number, stream| {
            loop {
                match stream.receiver.try_recv() {
                    Ok(message) => outputs.push(Output::Send(*number, message)),
                    Err(mpsc::error::TryRecvError::Empty) => return true,
                    Err(mpsc::error::TryRecvError::Disconnected) => {
                        outputs.push(Output::Close(*number));
                        return false;
                    }
                }
            }
        });
        self.callers.retain_mut(|(call, receiver)| {
            let Ok(outcome) = receiver.try_recv() else { return true };
            outputs.push(Output::Outcome(*call, outcome));
            false
        });
    }

    /// Ends the term. The leader never learns the results of its entries in flight.
    pub(super) fn end(mut self, now: Instant) -> TermEnd {
        self.state.end(now);
        let outcomes = (self.callers.iter_mut())
            .map(|(call, receiver)| (*call, receiver.try_recv().unwrap_or(ProposalOutcome::Unknown)))
            .collect();
        TermEnd {
            uncommitted: self.in_flight.into_iter().filter_map(|proposal| proposal.entry).collect(),
            outcomes,
        }
    }
}
