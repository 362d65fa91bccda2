//! The state of one long-polling TaskTracker: the contents of its last poll and the messages that it has yet
//! to receive. Pure: polls and session messages go in, and responses come out.
//!
//! A response may be lost, so nothing counts as delivered until a later poll confirms it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message as _;
use tonic::Status;

use crate::machine::limits::CAPACITY_MAX;
use crate::rpc::at_leader::not_leader;
use crate::wire::pb;
use crate::wire::pb::session_request::Message as ToSession;
use crate::wire::pb::session_response::Message as FromSession;
use crate::wire::{Fault, Reason};

/// The maximum size of the jobs in one response, as in one `Push`. One job is always sent, whatever its size.
const JOBS_BYTES_MAX: usize = 2 << 20;
/// The maximum number of results, or of executions with log lines, in one call. It equals a TaskTracker's
/// highest concurrency.
pub(super) const EXECUTIONS_A_CALL: usize = CAPACITY_MAX as usize;
/// The number of cached acknowledgements. The cache serves retried calls at once, and several calls may be
/// waiting at a time.
const ACKS_KEPT: usize = 4 * EXECUTIONS_A_CALL;

/// The reason why a session can no longer be used.
#[derive(Clone, Debug)]
pub(super) enum Over {
    /// The session or the leader term has ended. The next poll starts a new session.
    Ended,
    /// Another stream of the same process incarnation has taken over the session.
    Replaced,
    Refused(Box<Fault>),
}

impl From<Over> for Status {
    fn from(over: Over) -> Status {
        match over {
            Over::Ended => not_leader("the TaskTracker's session ended; poll again"),
            Over::Replaced => {
                let text = "another stream of this TaskTracker has taken over its session; use only one \
                 stream or poll loop";
                Fault::not_applied(Reason::StreamReplaced, text).into()
            }
            Over::Refused(fault) => (*fault).into(),
        }
    }
}

/// An order to stop an execution, and whether a response has included it.
#[derive(Debug)]
struct Stop {
    order: pb::Terminate,
    told: bool,
}

#[derive(Debug, Default)]
pub(super) struct Book {
    welcome: pb::Welcome,
    over: Option<Over>,
    /// The number of the newest poll.
    newest: u64,
    /// Counts the polls that were the newest on arrival. It is the sequence number of their heartbeats.
    turn: u64,
    /// The highest acknowledged heartbeat sequence number.
    confirmed: u64,
    capacity: u32,
    draining: bool,
    /// Pushed jobs that no poll has named yet.
    jobs: BTreeMap<u64, pb::JobPush>,
    stops: BTreeMap<u64, Stop>,
    /// Executions whose status the session has requested. The next poll resolves them.
    asked: Vec<u64>,
    drain: Option<pb::Drain>,
    drain_told: bool,
    slots: Option<u32>,
    completed: Acks<pb::CompletedAnswer>,
    /// The number of the last committed or dropped log line of each execution.
    lines: Acks<u64>,
}

/// The newest acknowledgements, by execution.
#[derive(Debug)]
struct Acks<T> {
    known: BTreeMap<u64, T>,
    order: VecDeque<u64>,
}

impl<T> Default for Acks<T> {
    fn default() -> Acks<T> {
        Acks { known: BTreeMap::new(), order: VecDeque::new() }
    }
}

impl<T> Acks<T> {
    fn add(&mut self, execution: u64, ack: T) {
        if self.known.insert(execution, ack).is_none() {
            self.order.push_back(execution);
        }
        if self.order.len() > ACKS_KEPT {
            let oldest = self.order.pop_front();
            oldest.and_then(|oldest| self.known.remove(&oldest));
        }
    }

    fn get(&self, execution: u64) -> Option<&T> {
        self.known.get(&execution)
    }
}

impl Book {
    /// Creates the state for a session that this poll opens.
    pub(super) fn new(poll: &pb::PollRequest) -> Book {
        let (newest, capacity, draining) = (poll.poll_number, poll.capacity, poll.draining);
        Book { newest, capacity, draining, ..Book::default() }
    }

    pub(super) fn over(&self) -> Option<&Over> {
        self.over.as_ref()
    }

    /// Whether the welcome has arrived. Until then, nothing but the hello may be sent to the session.
    pub(super) fn is_attached(&self) -> bool {
        !self.welcome.session_id.is_empty()
    }

    pub(super) fn end(&mut self, over: Over) {
        self.over.get_or_insert(over);
    }

    pub(super) fn is_draining(&self) -> bool {
        self.draining
    }

    /// Records a poll, and returns its sequence number and the messages for the session. A poll that arrives
    /// after a newer one gets the number 0 and no messages.
    pub(super) fn poll(&mut self, poll: &pb::PollRequest) -> (u64, Vec<ToSession>) {
        if poll.poll_number < self.newest {
            return (0, Vec::new());
        }
        self.newest = poll.poll_number;
        self.turn += 1;
        let mut told = Vec::new();
        let running: BTreeSet<u64> = poll.running.iter().copied().collect();
        let named: BTreeSet<u64> = running.iter().chain(&poll.owed).copied().collect();
        self.jobs.retain(|execution, _| !named.contains(execution));
        let missed = std::mem::take(&mut self.asked).into_iter();
        let missed = missed.filter(|it| !named.contains(it) && !self.jobs.contains_key(it)).map(unknown);
        let missed: Vec<_> = missed.collect();
        if !missed.is_empty() {
            told.push(ToSession::AskAnswer(pb::AskAnswer { executions: missed }));
        }
        // Return the jobs that the TaskTracker has not received and must no longer start.
        let unwanted = |execution: &u64| poll.draining || poll.leave || self.stops.contains_key(execution);
        let executions: Vec<u64> = self.jobs.keys().copied().filter(unwanted).collect();
        if !executions.is_empty() {
            executions.iter().for_each(|execution| drop(self.jobs.remove(execution)));
            let reason = pb::ReturnReason::Draining.into();
            told.push(ToSession::Returned(pb::Returned { executions, reason }));
        }
        self.stops.retain(|execution, _| running.contains(execution));
        if std::mem::replace(&mut self.capacity, poll.capacity) != poll.capacity {
            told.push(ToSession::Resize(pb::Resize { slots: poll.capacity }));
        }
        match (std::mem::replace(&mut self.draining, poll.draining), poll.draining) {
            (false, true) => told.push(ToSession::Leave(pb::Leave { done: false })),
            (true, false) => told.push(ToSession::Pull(pb::Pull { free_slots: 1 })),
            (true, true) | (false, false) => {}
        }
        if poll.leave {
            told.push(ToSession::Leave(pb::Leave { done: true }));
        }
        let running = named.into_iter().chain(self.jobs.keys().copied()).collect();
        let beat = pb::Heartbeat { sequence: self.turn, running, ..pb::Heartbeat::default() };
        told.push(ToSession::Heartbeat(beat));
        (self.turn, told)
    }

    /// Whether a quorum confirmed the leader after the poll arrived. A superseded poll was sent before the
    /// newest, so the newest one's confirmation covers it.
    pub(super) fn is_confirmed(&self, turn: u64) -> bool {
        self.confirmed >= if turn == 0 { self.turn } else { turn }
    }

    /// Whether the poll should return now, because there is something to deliver or a newer poll has arrived.
    pub(super) fn has_news(&self, turn: u64) -> bool {
        let untold = self.stops.values().any(|stop| !stop.told) || self.drain.is_some() != self.drain_told;
        !self.is_newest(turn) || !self.jobs.is_empty() || untold
    }

    pub(super) fn is_newest(&self, turn: u64) -> bool {
        turn == self.turn
    }

    /// Builds the response to a poll. Only the newest poll receives jobs.
    pub(super) fn answer(&mut self, turn: u64) -> pb::PollResponse {
        let mut jobs = Vec::new();
        if self.is_newest(turn) {
            let mut bytes = 0;
            let fits = |job: &&pb::JobPush| {
                bytes += job.encoded_len();
                bytes <= JOBS_BYTES_MAX
            };
            jobs.extend(self.jobs.values().take_while(fits).cloned());
            if jobs.is_empty() {
                jobs.extend(self.jobs.values().next().cloned());
            }
            self.stops.values_mut().for_each(|stop| stop.told = true);
            self.drain_told = self.drain.is_some();
        }
        pb::PollResponse {
            session_id: self.welcome.session_id.clone(),
            stop_working_after: self.welcome.stop_working_after,
            limits: self.welcome.limits,
            jobs,
            stop: self.stops.values().map(|stop| stop.order.clone()).collect(),
            drain: self.drain.clone(),
            slots: self.slots.unwrap_or(self.capacity),
        }
    }

    /// Returns the acknowledgements of these executions' results, or `None` if any is missing.
    pub(super) fn answers(&self, executions: impl Iterator<Item = u64>) -> Option<Vec<pb::CompletedAnswer>> {
        executions.map(|execution| self.completed.get(execution).copied()).collect()
    }

    pub(super) fn has_lines(&self, execution: u64, up_to: u64) -> bool {
        self.lines.get(execution).is_some_and(|last| *last >= up_to)
    }

    /// Removes jobs that the TaskTracker has returned.
    pub(super) fn returned(&mut self, executions: &[u64]) {
        executions.iter().for_each(|execution| drop(self.jobs.remove(execution)));
    }

    pub(super) fn hear(&mut self, message: FromSession) {
        match message {
            FromSession::Welcome(welcome) => self.welcome = welcome,
            FromSession::Refused(refused) => self.end(refusal(refused)),
            FromSession::Push(push) => {
                self.jobs.extend(push.jobs.into_iter().map(|job| (job.execution, job)));
            }
            FromSession::CompletedAck(ack) => {
                for answer in ack.answers {
                    self.jobs.remove(&answer.execution);
                    self.completed.add(answer.execution, answer);
                }
            }
            FromSession::HeartbeatAck(ack) => self.confirmed = self.confirmed.max(ack.sequence),
            FromSession::Terminate(order) => {
                self.stops.entry(order.execution).or_insert(Stop { order, told: false });
            }
            FromSession::Ask(ask) => self.asked = ask.executions,
            FromSession::Drain(drain) => self.drain = Some(drain).filter(|drain| drain.draining),
            FromSession::BizLogsAck(ack) => {
                ack.executions.into_iter().for_each(|one| self.lines.add(one.execution, one.up_to));
            }
            FromSession::Resize(resize) => self.slots = Some(resize.slots),
            FromSession::SamplesAck(_) => {}
        }
    }
}

fn unknown(execution: u64) -> pb::ExecutionStanding {
    pb::ExecutionStanding { execution, standing: pb::Standing::Unknown.into() }
}

fn refusal(refused: pb::Refused) -> Over {
    match Reason::from_wire(&refused.reason) {
        Some(Reason::SessionUnknown) => Over::Ended,
        Some(Reason::StreamReplaced) => Over::Replaced,
        reason => {
            let reason = reason.unwrap_or(Reason::Internal);
            Over::Refused(Box::new(Fault::not_applied(reason, refused.message)))
        }
    }
}
