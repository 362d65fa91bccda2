//! The TaskTracker's session with the cluster, as a pure state machine: it takes events and the time, and
//! returns effects. It has no sockets, tasks, clock or files, so any order of events can be tested.
//!
//! It maintains these invariants:
//! - A push is accepted only from the highest term seen.
//! - An execution that is running, unacknowledged or recently finished is not started again.
//! - A result is saved before its slot is freed, and kept until it is acknowledged.
//! - A new stream does not affect running executions; its hello lists them.
//! - An execution that the TaskTracker interrupted for its own reasons is returned to the cluster instead of
//!   failing.

mod heartbeat;
mod lines;
mod orders;
mod reports;
mod samples;
mod stopping;
#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::StopCause;
use super::kept::{self, Left};
use super::pool::Ended;
use crate::domain::{Action, Millis, Outcome};
use crate::wire::{Reason, pb, read_duration, result_to_wire, timestamp};
use heartbeat::{Heartbeats, plus};
use lines::Lines;
use pb::session_request::Message as ToCluster;
use pb::session_response::Message as FromCluster;
use reports::LEAVE_PATIENCE;
use samples::Samples;
pub(super) use samples::Standing as MinuteStanding;
pub(super) use words::{Act, Event, Me};

/// Defaults that apply until the cluster's welcome overrides them.
const HEARTBEAT_DEFAULT: Millis = Millis::from_secs(1);
const STOP_WORKING_DEFAULT: Millis = Millis::from_secs(7);
const GRACE_DEFAULT: Millis = Millis::from_secs(10);
/// How long to wait for the welcome after a hello. A new leader responds only after its recovery.
const WELCOME_PATIENCE: Millis = Millis::from_secs(5);
/// Log lines are batched for this long before they are sent.
const LINES_PAUSE: Millis = Millis::new(100);
/// The number of acknowledged executions that are remembered to detect duplicate pushes.
const FINISHED_MAX: usize = 4096;
/// No new work is accepted while this many results are unacknowledged.
const OWED_MAX: usize = 10_000;

#[derive(Debug, PartialEq)]
enum Phase {
    Detached,
    Greeting { since: Millis },
    Attached,
}

#[derive(Debug)]
struct Running {
    push: Arc<pb::JobPush>,
    since: Millis,
    /// When the run timeout expires or, once the execution was asked to stop, when it is killed.
    timer: Option<Millis>,
    stopping: Option<StopCause>,
}

#[derive(Debug)]
struct Draining {
    until: Millis,
    told: bool,
}

#[derive(Debug)]
pub(super) struct Session {
    me: Me,
    phase: Phase,
    session_id: String,
    /// The number of streams opened so far.
    streams: u64,
    /// The highest term seen.
    term: u64,
    running: BTreeMap<u64, Running>,
    /// The times at which executions must be stopped or killed.
    timers: BTreeSet<(Millis, u64)>,
    /// Results that are not acknowledged.
    owed: BTreeMap<u64, Box<pb::ExecutionResult>>,
    /// The unacknowledged results that have not been sent on this stream.
    unsent: BTreeSet<u64>,
    finished: BTreeSet<u64>,
    highest_finished: u64,
    /// Executions that the TaskTracker interrupted for its own reasons and returned. If one is pushed again,
    /// it is returned again.
    interrupted: BTreeSet<u64>,
    returned: BTreeMap<pb::ReturnReason, Vec<u64>>,
    heartbeats: Heartbeats,
    grace: Millis,
    lines: Lines,
    lines_due: Option<Millis>,
    samples: Samples,
    progress: BTreeMap<u64, pb::ExecutionProgress>,
    /// Executions whose latest progress has not been sent on this stream.
    progress_unsent: BTreeSet<u64>,
    /// No heartbeat was acknowledged for too long, so nothing may run.
    cut_off: bool,
    /// The number of free slots must be sent to the cluster.
    announce: bool,
    /// The last report had no free slots, so the cluster pushes nothing until the next report.
    said_full: bool,
    draining: Option<Draining>,
    /// The concurrency that an operator set. It overrides the TaskTracker's own value.
    slots: Option<u32>,
    /// Whether an operator has drained this TaskTracker.
    drained: bool,
    /// The reason why the host is too busy for new work, if it is.
    paused: Option<String>,
    over: bool,
}

impl Session {
    /// Creates a session. `recovered` holds the results and log lines that an earlier process left in the
    /// FailStore.
    pub(super) fn new(me: Me, left: Left) -> Session {
        let Left { owed, lines: said } = left;
        let mut lines = Lines::default();
        said.into_iter().for_each(|of| lines.add(of.execution, of.lines));
        let unsent = owed.iter().map(|result| result.execution).collect::<BTreeSet<u64>>();
        Session {
            me,
            phase: Phase::Detached,
            session_id: String::new(),
            streams: 0,
            term: 0,
            running: BTreeMap::new(),
            timers: BTreeSet::new(),
            highest_finished: unsent.last().copied().unwrap_or(0),
            unsent,
            owed: owed.into_iter().map(|result| (result.execution, Box::new(resent(result)))).collect(),
            finished: BTreeSet::new(),
            interrupted: BTreeSet::new(),
            returned: BTreeMap::new(),
            heartbeats: Heartbeats::new(HEARTBEAT_DEFAULT, STOP_WORKING_DEFAULT),
            grace: GRACE_DEFAULT,
            lines,
            lines_due: None,
            samples: Samples::default(),
            progress: BTreeMap::new(),
            progress_unsent: BTreeSet::new(),
            cut_off: false,
            announce: false,
            said_full: false,
            draining: None,
            slots: None,
            drained: false,
            paused: None,
            over: false,
        }
    }

    pub(super) fn on(&mut self, event: Event, now: Millis, acts: &mut Vec<Act>) {
        match event {
            Event::Opened => self.greet(now, acts),
            Event::Heard(message) => self.heard(message, now, acts),
            Event::Lost => self.phase = Phase::Detached,
            Event::Ended(ended, lines) => self.ended(ended, lines, now, acts),
            Event::Lines(execution, lines) => self.add_lines(execution.as_u64(), lines, now),
            Event::Progress(told) => {
                self.lines_due.get_or_insert(plus(now, LINES_PAUSE));
                for one in told.into_iter().filter(|one| self.running.contains_key(&one.execution)) {
                    self.progress_unsent.insert(one.execution);
                    self.progress.insert(one.execution, one);
                }
            }
            Event::Minute(standing) => {
                let slots = self.me.capacity.into();
                self.samples.minute(standing, self.running.len() as u64, slots);
            }
            Event::Drain { timeout } => self.drain(timeout, now),
            Event::Slots(slots) => self.wish_slots(slots, acts),
            Event::Pause(reason) => self.pause(reason),
        }
    }

    /// Emits everything that is due: stops, kills, heartbeats and buffered reports. Call it after each batch
    /// of events.
    pub(super) fn flush(&mut self, now: Millis, acts: &mut Vec<Act>) {
        self.stop_what_is_late(now, acts);
        self.stop_working_if_cut_off(now, acts);
        self.stop_what_drains_too_long(now, acts);
        match self.phase {
            Phase::Attached => self.report(now, acts),
            Phase::Greeting { since } if now >= plus(since, WELCOME_PATIENCE) => {
                self.reopen("timed out waiting for the welcome".into(), None, acts);
            }
            Phase::Greeting { .. } | Phase::Detached => {}
        }
        self.leave_when_done(now, acts);
    }

    /// Returns when [`Session::flush`] must be called if no event arrives.
    pub(super) fn wake_at(&self) -> Option<Millis> {
        let timer = self.timers.first().map(|(at, _)| *at);
        let working = self.running.values().any(|running| running.stopping.is_none());
        let cut_off = self.heartbeats.stop_working_at().filter(|_| working);
        let phase = match self.phase {
            Phase::Attached => Some(self.heartbeats.due_at()),
            Phase::Greeting { since } => Some(plus(since, WELCOME_PATIENCE)),
            Phase::Detached => None,
        };
        let lines = self.lines_due.filter(|_| self.phase == Phase::Attached);
        let drained = self.draining.as_ref().filter(|_| !self.over).and_then(|draining| {
            if working {
                Some(draining.until)
            } else {
                self.running.is_empty().then_some(plus(draining.until, LEAVE_PATIENCE))
            }
        });
        [timer, cut_off, phase, lines, drained].into_iter().flatten().min()
    }

    /// Whether the current stream's welcome was accepted.
    pub(super) fn is_attached(&self) -> bool {
        self.phase == Phase::Attached
    }

    /// Returns how many more executions could start now.
    fn free_slots(&self) -> u32 {
        let takes_nothing = self.cut_off || self.draining.is_some() || self.paused.is_some();
        if takes_nothing || self.owed.len() >= OWED_MAX {
            return 0;
        }
        let running = u32::try_from(self.running.len()).unwrap_or(u32::MAX);
        self.slots.unwrap_or(self.me.capacity).saturating_sub(running)
    }

    fn greet(&mut self, now: Millis, acts: &mut Vec<Act>) {
        self.phase = Phase::Greeting { since: now };
        self.streams += 1;
        self.unsent.extend(self.owed.keys());
        self.progress_unsent.extend(self.progress.keys());
        self.returned.clear();
        self.lines.restart();
        self.samples.restart();
        self.heartbeats.restart();
        acts.push(Act::Send(ToCluster::Hello(pb::Hello {
            node_group: self.me.node_group.clone(),
            identity: self.me.identity.clone(),
            start_number: self.me.start_number,
            session_id: self.session_id.clone(),
            capacity: self.me.capacity,
            kinds: self.me.kinds.clone(),
            running: self.running.keys().copied().collect(),
            owed: self.owed.keys().copied().collect(),
            highest_finished: self.highest_finished,
            sdk_version: env!("CARGO_PKG_VERSION").into(),
            host: self.me.host.clone(),
            draining: self.draining.is_some(),
            stream_number: self.streams,
            pid: self.me.pid,
        })));
    }

    fn heard(&mut self, message: FromCluster, now: Millis, acts: &mut Vec<Act>) {
        match message {
            FromCluster::Welcome(welcome) => self.welcome(welcome, acts),
            FromCluster::Refused(refused) => self.refused(refused, acts),
            FromCluster::Push(push) => push.jobs.into_iter().for_each(|job| self.pushed(job, now, acts)),
            FromCluster::CompletedAck(ack) => self.acknowledged(ack, acts),
            FromCluster::HeartbeatAck(ack) => self.heartbeat_answered(ack.sequence, now),
            FromCluster::Terminate(order) => {
                let grace = order.grace.and_then(|grace| read_duration(grace).ok()).unwrap_or(self.grace);
                self.stop(order.execution, StopCause::Terminated(order.reason), plus(now, grace), acts);
            }
            FromCluster::Ask(ask) => acts.push(Act::Send(ToCluster::AskAnswer(self.standing(ask)))),
            FromCluster::Drain(told) => self.drained(&told, now),
            FromCluster::Resize(pb::Resize { slots }) => self.resized(slots),
            FromCluster::SamplesAck(ack) => self.samples.acknowledged(ack.up_to),
            FromCluster::BizLogsAck(ack) => {
                ack.executions.iter().for_each(|one| self.lines.acknowledged(one.execution, one.up_to));
            }
        }
    }

    /// Handles a heartbeat acknowledgement. A TaskTracker that was cut off accepts work again if the
    /// heartbeat is recent enough.
    fn heartbeat_answered(&mut self, sequence: u64, now: Millis) {
        self.heartbeats.answered(sequence);
        if self.cut_off && self.heartbeats.stop_working_at().is_some_and(|at| at > now) {
            self.cut_off = false;
            self.announce = true;
        }
    }

    fn welcome(&mut self, welcome: pb::Welcome, acts: &mut Vec<Act>) {
        let Phase::Greeting { since } = self.phase else { return };
        if welcome.term < self.term {
            // The welcome comes from a deposed leader that has not noticed yet.
            return self.reopen(format!("term {} is stale", welcome.term), None, acts);
        }
        self.term = welcome.term;
        if self.session_id.is_empty() {
            self.heartbeats.first_session(since);
        }
        self.session_id = welcome.session_id;
        // Operator overrides are reset. The cluster resends those that still apply.
        (self.slots, self.drained) = (None, false);
        self.phase = Phase::Attached;
        self.announce = true;
        let has_said = !self.lines.is_empty() || !self.progress_unsent.is_empty();
        self.lines_due = self.lines_due.or(has_said.then_some(Millis::ZERO));
        let span = |told: Option<prost_types::Duration>, or: Millis| {
            told.and_then(|told| read_duration(told).ok()).filter(|told| !told.is_zero()).unwrap_or(or)
        };
        self.heartbeats.interval = span(welcome.heartbeat_interval, self.heartbeats.interval);
        self.heartbeats.stop_working_after =
            span(welcome.stop_working_after, self.heartbeats.stop_working_after);
        if let Some(limits) = welcome.limits {
            self.grace = span(limits.terminate_grace, self.grace);
            if limits.biz_log_bytes_max > 0 {
                acts.push(Act::LimitLines(limits.biz_log_bytes_max.into()));
            }
        }
        if let Some(draining) = &mut self.draining {
            // The hello has already reported the drain.
            draining.told = true;
        }
    }

    fn refused(&mut self, refused: pb::Refused, acts: &mut Vec<Act>) {
        let reason = Reason::from_wire(&refused.reason);
        let after = refused.retry_after.and_then(|after| read_duration(after).ok());
        if reason == Some(Reason::SessionUnknown) {
            self.session_id.clear();
            self.reopen(refused.message, after, acts);
        } else if after.is_some() || reason.is_some_and(Reason::is_retryable) {
            self.reopen(refused.message, after, acts);
        } else {
            self.phase = Phase::Detached;
            acts.push(Act::GiveUp { reason, message: refused.message });
        }
    }

    fn reopen(&mut self, why: String, after: Option<Millis>, acts: &mut Vec<Act>) {
        self.phase = Phase::Detached;
        acts.push(Act::Reopen { why, after });
    }

    fn pushed(&mut self, mut job: pb::JobPush, now: Millis, acts: &mut Vec<Act>) {
        if self.phase != Phase::Attached || job.term < self.term {
            return;
        }
        self.term = job.term;
        let execution = job.execution;
        if self.owed.contains_key(&execution) {
            self.unsent.insert(execution);
        } else if self.running.contains_key(&execution) || self.finished.contains(&execution) {
            // Ignore the duplicate push.
        } else if self.interrupted.contains(&execution) {
            self.returned.entry(pb::ReturnReason::Interrupted).or_default().push(execution);
        } else if let Some(reason) = self.cannot_take(&job) {
            self.returned.entry(reason).or_default().push(execution);
        } else {
            let timeout = job.run_timeout.and_then(|span| read_duration(span).ok());
            let timer = timeout.map(|timeout| plus(now, timeout));
            self.timers.extend(timer.map(|at| (at, execution)));
            let payload = std::mem::take(&mut job.payload);
            let push = Arc::new(job);
            let running = Running { push: Arc::clone(&push), since: now, timer, stopping: None };
            self.running.insert(execution, running);
            acts.push(Act::Begin(push, payload));
        }
    }

    fn cannot_take(&self, job: &pb::JobPush) -> Option<pb::ReturnReason> {
        if self.draining.is_some() {
            Some(pb::ReturnReason::Draining)
        } else if !self.me.kinds.is_empty() && !self.me.kinds.contains(&job.kind) {
            Some(pb::ReturnReason::UnknownKind)
        } else if self.free_slots() == 0 {
            Some(pb::ReturnReason::NoSlot)
        } else {
            None
        }
    }

    fn ended(&mut self, ended: Ended, lines: Vec<pb::BizLogLine>, now: Millis, acts: &mut Vec<Act>) {
        let execution = ended.execution.as_u64();
        let Some(running) = self.running.remove(&execution) else { return };
        self.clear_timer(running.timer, execution);
        self.progress.remove(&execution);
        self.progress_unsent.remove(&execution);
        self.announce = true;
        self.add_lines(execution, lines, now);
        self.lines_due = self.lines_due.map(|_| now);
        // An execution that failed before it noticed the stop request failed for its own reasons.
        let cause = running.stopping.filter(|_| ended.interrupted);
        let own_doing = matches!(cause, Some(StopCause::CutOff | StopCause::Draining));
        if own_doing && ended.outcome.action == Action::ExecuteException {
            self.interrupted.insert(execution);
            if self.interrupted.len() > FINISHED_MAX {
                self.interrupted.pop_first();
            }
            return self.returned.entry(pb::ReturnReason::Interrupted).or_default().push(execution);
        }
        let outcome = with_cause(ended.outcome, cause.as_ref());
        self.samples.ended(outcome.action, ended.ended_at.since(ended.started_at));
        let result = pb::ExecutionResult {
            start_time: Some(timestamp(ended.started_at)),
            end_time: Some(timestamp(ended.ended_at)),
            run_id: running.push.run_id.clone(),
            ..result_to_wire(ended.execution, outcome)
        };
        acts.push(Act::Keep(kept::result(&result)));
        if let Some(said) = self.lines.unacknowledged(execution) {
            acts.push(Act::KeepLines(kept::lines(&said)));
        }
        self.highest_finished = self.highest_finished.max(execution);
        self.owed.insert(execution, Box::new(result));
        self.unsent.insert(execution);
    }

    fn add_lines(&mut self, execution: u64, lines: Vec<pb::BizLogLine>, now: Millis) {
        if !lines.is_empty() {
            self.lines.add(execution, lines);
            self.lines_due.get_or_insert(plus(now, LINES_PAUSE));
        }
    }

    fn acknowledged(&mut self, ack: pb::CompletedAck, acts: &mut Vec<Act>) {
        let mut forgotten = Vec::with_capacity(ack.answers.len());
        for answer in ack.answers {
            if self.owed.remove(&answer.execution).is_some() {
                self.unsent.remove(&answer.execution);
                self.finished.insert(answer.execution);
                forgotten.push(answer.execution);
            }
        }
        while self.finished.len() > FINISHED_MAX {
            self.finished.pop_first();
        }
        if !forgotten.is_empty() {
            acts.push(Act::Forget(forgotten));
        }
    }

    fn standing(&self, ask: pb::Ask) -> pb::AskAnswer {
        let standing = |execution: &u64| {
            if self.running.contains_key(execution) {
                pb::Standing::Running
            } else if self.owed.contains_key(execution) {
                pb::Standing::Owed
            } else {
                pb::Standing::Unknown
            }
        };
        let answer = |execution| pb::ExecutionStanding { standing: standing(&execution).into(), execution };
        pb::AskAnswer { executions: ask.executions.into_iter().map(answer).collect() }
    }
}

/// Prefixes the error of an interrupted execution with the cause of the interruption.
fn with_cause(mut outcome: Outcome, cause: Option<&StopCause>) -> Outcome {
    if let Some(cause) = cause.filter(|_| outcome.action == Action::ExecuteException) {
        outcome.error = format!("{cause}: {}", outcome.error);
    }
    outcome
}

/// Marks a recovered result as resent, because the earlier process may already have sent it.
fn resent(result: pb::ExecutionResult) -> pb::ExecutionResult {
    pb::ExecutionResult { resent: true, ..result }
}
