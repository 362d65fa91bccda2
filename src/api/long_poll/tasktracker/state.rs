//! The state of one long-polling TaskTracker: the contents of its last poll and the messages that it has yet
//! to receive. Pure: polls and session messages go in, and responses come out.
//!
//! A response may be lost, so nothing counts as delivered until a later poll confirms it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raftsman_protocol::pb;
use raftsman_protocol::pb::session_request::Message as ToSession;
use raftsman_protocol::pb::session_response::Message as FromSession;
use raftsman_protocol::{Reason, RpcError};
use raftsman_state_machine::schema::limits::CAPACITY_MAX;
use tonic::Status;

use super::pending_jobs::PendingJobs;
use crate::forwarding::leader_location::not_leader;

/// The maximum number of results, or of executions with log lines, in one call. It equals a TaskTracker's
/// highest concurrency.
pub(super) const EXECUTIONS_PER_CALL_MAX: usize = CAPACITY_MAX as usize;
/// The number of cached acknowledgements. The cache serves retried calls at once, and several calls may be
/// waiting at a time.
const CACHED_ACKS_MAX: usize = 4 * EXECUTIONS_PER_CALL_MAX;

/// The reason why a session can no longer be used.
#[derive(Clone, Debug)]
pub(super) enum SessionEnd {
    /// The session or the leader term has ended. The next poll starts a new session.
    Ended,
    /// Another stream of the same process incarnation has taken over the session.
    Replaced,
    Rejected(Box<RpcError>),
}

impl From<SessionEnd> for Status {
    fn from(reason: SessionEnd) -> Status {
        match reason {
            SessionEnd::Ended => not_leader("the TaskTracker's session ended; poll again"),
            SessionEnd::Replaced => {
                let text = "another stream of this TaskTracker has taken over its session; use only one \
                 stream or poll loop";
                RpcError::not_applied(Reason::StreamReplaced, text).into()
            }
            SessionEnd::Rejected(rpc_error) => (*rpc_error).into(),
        }
    }
}

/// An order to stop an execution, and whether a response has included it.
#[derive(Debug)]
struct Stop {
    order: pb::Terminate,
    delivered: bool,
}

#[derive(Debug, Default)]
pub(super) struct PollState {
    welcome: pb::Welcome,
    end_reason: Option<SessionEnd>,
    /// The number of the poll that opened the session. Its lists can be older than the jobs of the previous session.
    first: u64,
    /// The number of the newest poll.
    newest: u64,
    /// The sequence number of the newest poll.
    newest_sequence: u64,
    /// Counts all polls. It is the sequence number of their heartbeats.
    sequence: u64,
    /// The highest acknowledged heartbeat sequence number.
    confirmed: u64,
    capacity: u32,
    draining: bool,
    /// Whether the last poll reported that no slot is free. A hello has no field for this.
    full: bool,
    jobs: PendingJobs,
    /// The number of results in flight whose responses may carry jobs.
    carriers: usize,
    /// Whether the unsent jobs go back to the leader, so that none of them may be sent.
    is_closed: bool,
    /// The sequence number of the poll that began the drain. It returns at once, so that an idle TaskTracker can leave.
    drain_began: Option<u64>,
    /// Whether the newest poll returns without waiting for something to deliver.
    no_wait: bool,
    /// The number of a poll whose wait was ended before it arrived.
    no_wait_for: Option<u64>,
    stops: BTreeMap<u64, Stop>,
    /// Executions whose status the session has requested. The next poll resolves them.
    status_requested: Vec<u64>,
    drain: Option<pb::Drain>,
    drain_delivered: bool,
    slots: Option<u32>,
    completed: Acks<pb::CompletedAnswer>,
    /// The number of the last committed or dropped log line of each execution.
    lines: Acks<u64>,
    /// The number of the last sample that the session has received. Polls repeat a sample until it is acknowledged.
    samples_forwarded: u64,
    samples_acknowledged: u64,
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
        if self.order.len() > CACHED_ACKS_MAX {
            let oldest = self.order.pop_front();
            oldest.and_then(|oldest| self.known.remove(&oldest));
        }
    }

    fn get(&self, execution: u64) -> Option<&T> {
        self.known.get(&execution)
    }
}

impl PollState {
    /// Creates the state for a session that this poll opens.
    pub(super) fn new(poll: &pb::PollRequest) -> PollState {
        let (newest, capacity, draining) = (poll.poll_number, poll.capacity, poll.draining);
        PollState { first: newest, newest, capacity, draining, ..PollState::default() }
    }

    pub(super) fn end_reason(&self) -> Option<&SessionEnd> {
        self.end_reason.as_ref()
    }

    /// Whether the welcome has arrived. Until then, nothing but the hello may be sent to the session.
    pub(super) fn is_attached(&self) -> bool {
        !self.welcome.session_id.is_empty()
    }

    pub(super) fn end(&mut self, reason: SessionEnd) {
        self.end_reason.get_or_insert(reason);
    }

    /// Returns the highest execution that a response has included, and drops all later ones.
    pub(super) fn close(&mut self) -> u64 {
        self.is_closed = true;
        self.jobs.drop_unsent()
    }

    pub(super) fn accepts_jobs(&self) -> bool {
        !self.draining && !self.full
    }

    /// Records a poll, and returns its sequence number and the messages for the session. A poll that arrives
    /// after a newer one is only a heartbeat.
    pub(super) fn poll(
        &mut self,
        poll: &pb::PollRequest,
        is_at_most_once: impl Fn(u64) -> bool,
    ) -> (u64, Vec<ToSession>) {
        self.sequence += 1;
        let running: BTreeSet<u64> = poll.running.iter().copied().collect();
        let named: BTreeSet<u64> = running.iter().chain(&poll.owed).copied().collect();
        if poll.heartbeat_only && poll.no_wait {
            self.no_wait |= poll.poll_number == self.newest;
            if poll.poll_number > self.newest {
                self.no_wait_for = Some(poll.poll_number);
            }
        }
        if poll.heartbeat_only || poll.poll_number < self.newest {
            return (self.sequence, vec![self.heartbeat(named)]);
        }
        (self.newest, self.newest_sequence) = (poll.poll_number, self.sequence);
        self.no_wait = self.no_wait_for.take() == Some(poll.poll_number) || poll.no_wait;
        let mut messages = Vec::from_iter(self.new_samples(poll));
        for &execution in &named {
            self.jobs.remove(execution);
        }
        // An at-most-once job that was sent may have started, so a stop order does not return it as unstarted.
        let is_in_doubt =
            |jobs: &PendingJobs, execution| jobs.was_sent(execution) && is_at_most_once(execution);
        for &execution in self.stops.keys() {
            if !self.jobs.was_carried(execution)
                && is_in_doubt(&self.jobs, execution)
                && self.jobs.remove(execution)
            {
                self.status_requested.push(execution);
            }
        }
        let is_current = poll.poll_number != self.first || poll.poll_number == 0;
        let missed = self.status_requested.extract_if(.., |_| is_current);
        let missed = missed.filter(|it| !named.contains(it) && !self.jobs.contains(*it)).map(unknown);
        let missed: Vec<_> = missed.collect();
        if !missed.is_empty() {
            messages.push(ToSession::AskAnswer(pb::AskAnswer { executions: missed }));
        }
        // Return the jobs that the TaskTracker has not received and must no longer start.
        // A draining poll can overtake the start of a job that was sent. If that job is at most once, it is sent again,
        // so that the TaskTracker itself lists or returns it. Any poll but the last can overtake a carried job.
        let unwanted = |execution: &u64| {
            if self.jobs.was_carried(*execution) {
                return poll.leave;
            }
            self.stops.contains_key(execution)
                || (poll.draining || poll.leave) && !is_in_doubt(&self.jobs, *execution)
        };
        let executions: Vec<u64> = self.jobs.executions().filter(unwanted).collect();
        if !executions.is_empty() {
            self.returned(&executions);
            let reason = pb::ReturnReason::Draining.into();
            messages.push(ToSession::Returned(pb::Returned { executions, reason }));
        }
        self.stops.retain(|execution, _| running.contains(execution) || self.jobs.was_carried(*execution));
        if std::mem::replace(&mut self.capacity, poll.capacity) != poll.capacity {
            messages.push(ToSession::Resize(pb::Resize { slots: poll.capacity }));
        }
        match (std::mem::replace(&mut self.draining, poll.draining), poll.draining) {
            (false, true) => {
                self.drain_began = Some(self.sequence);
                messages.push(ToSession::Leave(pb::Leave::default()));
            }
            (true, false) => {
                self.full = false;
                messages.push(ToSession::Pull(pb::Pull { free_slots: 1 }));
            }
            (true, true) | (false, false) => {}
        }
        // Every full poll repeats the message, because a concurrent result may have reported a free slot.
        if !poll.draining && (std::mem::replace(&mut self.full, poll.full) || poll.full) {
            messages.push(ToSession::Pull(pb::Pull { free_slots: u32::from(!poll.full) }));
        }
        if poll.leave {
            messages.push(ToSession::Leave(pb::Leave { done: true, highest_started: Some(self.close()) }));
        }
        messages.push(self.heartbeat(named));
        (self.sequence, messages)
    }

    /// Returns the poll's samples that the session has not received, so that each one is written to the log once.
    fn new_samples(&mut self, poll: &pb::PollRequest) -> Option<ToSession> {
        let new = poll.samples.iter().filter(|sample| sample.number > self.samples_forwarded);
        let samples: Vec<pb::Sample> = new.cloned().collect();
        self.samples_forwarded = samples.iter().map(|sample| sample.number).max()?;
        Some(ToSession::Samples(pb::Samples { samples }))
    }

    fn heartbeat(&self, named: BTreeSet<u64>) -> ToSession {
        let running = named.into_iter().collect();
        ToSession::Heartbeat(pb::Heartbeat { sequence: self.sequence, running, ..pb::Heartbeat::default() })
    }

    /// Whether the session has acknowledged the poll's heartbeat.
    pub(super) fn is_confirmed(&self, sequence: u64) -> bool {
        self.confirmed >= sequence
    }

    /// Whether the poll should return now, because there is something to deliver or it is not the newest.
    pub(super) fn should_respond(&self, sequence: u64) -> bool {
        let undelivered =
            self.stops.values().any(|stop| !stop.delivered) || self.drain.is_some() != self.drain_delivered;
        !self.is_newest(sequence)
            || self.jobs.needs_poll(self.count_held())
            || undelivered
            || self.no_wait
            || self.drain_began == Some(sequence)
    }

    pub(super) fn add_carrier(&mut self) {
        self.carriers += 1;
    }

    pub(super) fn remove_carrier(&mut self) {
        self.carriers -= 1;
    }

    /// Returns how many jobs wait for the response to a result.
    fn count_held(&self) -> usize {
        if self.carriers == 0 || self.draining || self.end_reason.is_some() {
            return 0;
        }
        self.jobs.count_carriable(|execution| self.stops.contains_key(&execution))
    }

    /// Returns the jobs for the response to a result.
    pub(super) fn carry(&mut self) -> Vec<pb::JobPush> {
        self.jobs.carry(self.count_held(), self.newest_sequence)
    }

    pub(super) fn is_newest(&self, sequence: u64) -> bool {
        sequence == self.newest_sequence
    }

    /// Builds the response to a poll. Only the newest poll receives jobs.
    pub(super) fn response(&mut self, sequence: u64) -> pb::PollResponse {
        let mut jobs = Vec::new();
        if self.is_newest(sequence) {
            jobs = self.jobs.take_for_poll(sequence, |execution| self.stops.contains_key(&execution));
            self.stops.values_mut().for_each(|stop| stop.delivered = true);
            self.drain_delivered = self.drain.is_some();
        }
        pb::PollResponse {
            session_id: self.welcome.session_id.clone(),
            stop_working_after: self.welcome.stop_working_after,
            limits: self.welcome.limits,
            jobs,
            stop: self.stops.values().map(|stop| stop.order.clone()).collect(),
            drain: self.drain.clone(),
            slots: self.slots.unwrap_or(self.capacity),
            samples_acknowledged: self.samples_acknowledged,
        }
    }

    /// Returns the acknowledgements of these executions' results, or `None` if any is missing.
    pub(super) fn result_acks(
        &self,
        executions: impl Iterator<Item = u64>,
    ) -> Option<Vec<pb::CompletedAnswer>> {
        executions.map(|execution| self.completed.get(execution).copied()).collect()
    }

    pub(super) fn has_lines(&self, execution: u64, up_to: u64) -> bool {
        self.lines.get(execution).is_some_and(|last| *last >= up_to)
    }

    /// Removes jobs that the TaskTracker has returned.
    pub(super) fn returned(&mut self, executions: &[u64]) {
        for &execution in executions {
            self.jobs.remove(execution);
        }
    }

    pub(super) fn receive(&mut self, message: FromSession) {
        match message {
            FromSession::Welcome(welcome) => self.welcome = welcome,
            FromSession::Refused(rejected) => self.end(session_end_for(rejected)),
            FromSession::Push(_) if self.is_closed => {}
            FromSession::Push(push) => push.jobs.into_iter().for_each(|job| self.jobs.add(job)),
            FromSession::CompletedAck(ack) => {
                for result_ack in ack.answers {
                    self.jobs.remove(result_ack.execution);
                    self.completed.add(result_ack.execution, result_ack);
                }
            }
            FromSession::HeartbeatAck(ack) => self.confirmed = self.confirmed.max(ack.sequence),
            FromSession::Terminate(order) => {
                self.stops.entry(order.execution).or_insert(Stop { order, delivered: false });
            }
            FromSession::Ask(ask) => self.status_requested = ask.executions,
            FromSession::Drain(drain) => self.drain = Some(drain).filter(|drain| drain.draining),
            FromSession::BizLogsAck(ack) => {
                ack.executions.into_iter().for_each(|one| self.lines.add(one.execution, one.up_to));
            }
            FromSession::Resize(resize) => self.slots = Some(resize.slots),
            FromSession::SamplesAck(ack) => {
                self.samples_acknowledged = self.samples_acknowledged.max(ack.up_to)
            }
        }
    }
}

fn unknown(execution: u64) -> pb::ExecutionStanding {
    pb::ExecutionStanding { execution, standing: pb::Standing::Unknown.into() }
}

fn session_end_for(rejected: pb::Refused) -> SessionEnd {
    match Reason::from_wire(&rejected.reason) {
        Some(Reason::SessionUnknown) => SessionEnd::Ended,
        Some(Reason::StreamReplaced) => SessionEnd::Replaced,
        reason => {
            let reason = reason.unwrap_or(Reason::Internal);
            SessionEnd::Rejected(Box::new(RpcError::not_applied(reason, rejected.message)))
        }
    }
}
