//! The TaskTracker's session with the cluster, as a pure state machine: it takes events and the time, and
//! returns effects. It has no sockets, tasks, clock or files, so any order of events can be tested.
//!
//! It maintains these invariants:
//! - A push is accepted only from the highest term seen in the cluster.
//! - An execution that is running, unacknowledged or recently finished is not started again.
//! - A result is saved before its slot is freed, and kept until it is acknowledged.
//! - A lost lease stops every execution that the cluster could give to another TaskTracker.
//! - A new stream does not affect running executions; its hello lists them.
//! - An execution that the TaskTracker interrupted for its own reasons is returned to the cluster instead of
//!   failing.

mod events;
mod heartbeat;
mod local_requests;
mod log_buffer;
mod reports;
mod result_window;
mod samples;
mod stopping;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pb::session_request::Message as ToCluster;
use pb::session_response::Message as FromCluster;
use raftsman_domain::{Action, Millis, Outcome};
use raftsman_protocol::{Reason, pb, read_duration, result_to_wire, timestamp};

use super::StopCause;
use super::pool::EndedExecution;
use super::stored_results::{self, Recovered};
use heartbeat::{Heartbeats, plus};
use log_buffer::LogBuffer;
use reports::LEAVE_TIMEOUT;
use result_window::ResultWindow;
use samples::Samples;

pub(super) use events::{Effect, Event, TaskTrackerInfo};
pub(super) use samples::ProcessUsage as MinuteStanding;

/// Defaults that apply until the cluster's welcome overrides them.
const HEARTBEAT_DEFAULT: Millis = Millis::from_secs(1);
const STOP_WORKING_DEFAULT: Millis = Millis::from_secs(7);
pub(super) const GRACE_DEFAULT: Millis = Millis::from_secs(10);
/// How long to wait for the welcome after a hello. A new leader responds only after its recovery.
const WELCOME_TIMEOUT: Millis = Millis::from_secs(5);
/// The bounds of the time by which a heartbeat's acknowledgement may be late before the connection is replaced.
const STALL_TIMEOUT_MIN: Millis = Millis::new(1500);
const STALL_TIMEOUT_MAX: Millis = Millis::from_secs(10);
/// Log lines are batched for this long before they are sent.
const LOG_BATCH_DELAY: Millis = Millis::new(100);
/// The number of acknowledged executions that are remembered to detect duplicate pushes.
const FINISHED_MAX: usize = 4096;
/// The feature level of the oldest release whose leader may give this TaskTracker jobs.
const LEADER_LEVEL_MIN: u32 = raftsman_domain::level::V0_3_0;
const LEADER_TOO_OLD: &str = concat!(
    "the leader is older than this TaskTracker (",
    env!("CARGO_PKG_VERSION"),
    "), which therefore takes no jobs; upgrade the JobTrackers first"
);
/// No new work is accepted while this many results are unacknowledged.
const UNACKNOWLEDGED_MAX: usize = 10_000;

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
    /// Nobody else will run such an execution, so it outlives the lease.
    is_at_most_once: bool,
}

#[derive(Debug)]
struct Draining {
    until: Millis,
    reported: bool,
}

#[derive(Debug)]
pub(super) struct Session {
    info: TaskTrackerInfo,
    phase: Phase,
    session_id: String,
    /// The number of streams opened so far.
    streams: u64,
    /// The cluster of the last welcome.
    cluster_id: String,
    /// The highest term seen in that cluster.
    term: u64,
    /// Whether the leader's release is older than this one needs. Running jobs continue, but no new ones start.
    is_leader_too_old: bool,
    running: BTreeMap<u64, Running>,
    /// The times at which executions must be stopped or killed.
    timers: BTreeSet<(Millis, u64)>,
    /// Results that are not acknowledged.
    unacknowledged: BTreeMap<u64, Box<pb::ExecutionResult>>,
    /// The unacknowledged results that have not been sent on this stream.
    unsent: BTreeSet<u64>,
    /// Since when results have been waiting without any acknowledgement.
    results_waiting_since: Millis,
    window: ResultWindow,
    finished: BTreeSet<u64>,
    highest_finished: u64,
    /// The final `Leave` returns every execution above this one, including those that are still in transit.
    highest_started: u64,
    /// Executions that the TaskTracker interrupted for its own reasons and returned. If one is pushed again,
    /// it is returned again.
    interrupted: BTreeSet<u64>,
    returned: BTreeMap<pb::ReturnReason, Vec<u64>>,
    heartbeats: Heartbeats,
    grace: Millis,
    /// The limit of each string of an error origin.
    origin_bytes_max: u32,
    /// The size up to which an execution's last log lines are sent in its result.
    result_lines_bytes_max: usize,
    /// The limit of a progress message.
    progress_message_bytes_max: usize,
    lines: LogBuffer,
    lines_due: Option<Millis>,
    samples: Samples,
    progress: BTreeMap<u64, pb::ExecutionProgress>,
    /// Executions whose latest progress has not been sent on this stream.
    progress_unsent: BTreeSet<u64>,
    /// No heartbeat was acknowledged for too long, so nothing may run.
    cut_off: bool,
    /// The number of free slots must be sent to the cluster.
    must_report_slots: bool,
    /// The last report had no free slots, so the cluster pushes nothing until the next report.
    reported_full: bool,
    draining: Option<Draining>,
    /// The concurrency that an operator set. It overrides the TaskTracker's own value.
    slots: Option<u32>,
    /// Whether an operator has drained this TaskTracker.
    drained: bool,
    /// The reason why the host is too busy for new work, if it is.
    paused: Option<String>,
    has_left: bool,
}

impl Session {
    /// Creates a session. `recovered` holds the results and log lines that an earlier process left in the
    /// FailStore.
    pub(super) fn new(info: TaskTrackerInfo, recovered: Recovered) -> Session {
        let Recovered { results: unacknowledged, lines: log_lines } = recovered;
        let mut lines = LogBuffer::default();
        log_lines.into_iter().for_each(|of| lines.add(of.execution, of.lines));
        let unsent = unacknowledged.iter().map(|result| result.execution).collect::<BTreeSet<u64>>();
        Session {
            info,
            phase: Phase::Detached,
            session_id: String::new(),
            streams: 0,
            cluster_id: String::new(),
            term: 0,
            is_leader_too_old: false,
            running: BTreeMap::new(),
            timers: BTreeSet::new(),
            highest_finished: unsent.last().copied().unwrap_or(0),
            highest_started: unsent.last().copied().unwrap_or(0),
            unsent,
            results_waiting_since: Millis::ZERO,
            window: ResultWindow::default(),
            unacknowledged: unacknowledged
                .into_iter()
                .map(|result| (result.execution, Box::new(resent(result))))
                .collect(),
            finished: BTreeSet::new(),
            interrupted: BTreeSet::new(),
            returned: BTreeMap::new(),
            heartbeats: Heartbeats::new(HEARTBEAT_DEFAULT, STOP_WORKING_DEFAULT),
            grace: GRACE_DEFAULT,
            origin_bytes_max: 0,
            result_lines_bytes_max: 0,
            progress_message_bytes_max: 0,
            lines,
            lines_due: None,
            samples: Samples::default(),
            progress: BTreeMap::new(),
            progress_unsent: BTreeSet::new(),
            cut_off: false,
            must_report_slots: false,
            reported_full: false,
            draining: None,
            slots: None,
            drained: false,
            paused: None,
            has_left: false,
        }
    }

    pub(super) fn on(&mut self, event: Event, now: Millis, effects: &mut Vec<Effect>) {
        match event {
            Event::Opened => self.send_hello(now, effects),
            Event::Received(message) => self.on_message(message, now, effects),
            Event::LeaseRenewed(sent_at) => {
                self.heartbeats.renew(sent_at);
                self.resume_if_leased(now);
            }
            Event::StreamLost => self.phase = Phase::Detached,
            Event::Ended(ended, lines) => self.on_finished(ended, lines, now, effects),
            Event::MarkConfirmed(execution) => {
                if let Some(running) = self.running.get_mut(&execution.as_u64()) {
                    running.is_at_most_once = true;
                }
            }
            Event::Lines(execution, lines) => self.add_lines(execution.as_u64(), lines, now),
            Event::Progress(received) => {
                self.lines_due.get_or_insert(plus(now, LOG_BATCH_DELAY));
                for one in received.into_iter().filter(|one| self.running.contains_key(&one.execution)) {
                    self.progress_unsent.insert(one.execution);
                    self.progress.insert(one.execution, one);
                }
            }
            Event::Minute(standing) => {
                let slots = self.info.capacity.into();
                self.samples.end_minute(standing, self.running.len() as u64, slots);
            }
            Event::Drain { timeout } => self.drain(timeout, now),
            Event::Concurrency(slots) => self.set_concurrency(slots, effects),
            Event::Pause(reason) => self.pause(reason),
        }
    }

    /// Emits everything that is due: stops, kills, heartbeats and buffered reports. Call it after each batch
    /// of events.
    pub(super) fn flush(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        self.fire_timers(now, effects);
        self.stop_working_if_cut_off(now, effects);
        self.stop_after_drain_timeout(now, effects);
        match self.phase {
            Phase::Attached => self.report(now, effects),
            Phase::Greeting { since } if now >= self.welcome_deadline(since) => {
                self.reopen("timed out waiting for the welcome".into(), None, effects);
            }
            Phase::Greeting { .. } | Phase::Detached => {}
        }
        self.leave_when_done(now, effects);
    }

    /// Returns when [`Session::flush`] must be called if no event arrives.
    pub(super) fn wake_at(&self) -> Option<Millis> {
        let timer = self.timers.first().map(|(at, _)| *at);
        let working = self.running.values().any(|running| running.stopping.is_none());
        let needs_lease =
            self.running.values().any(|running| running.stopping.is_none() && !running.is_at_most_once);
        let cut_off = self.heartbeats.stop_working_at().filter(|_| needs_lease);
        let phase = match self.phase {
            Phase::Attached => Some(self.heartbeats.due_at()),
            Phase::Greeting { since } => Some(self.welcome_deadline(since)),
            Phase::Detached => None,
        };
        let lines = self.lines_due.filter(|_| self.phase == Phase::Attached);
        let drained = self.draining.as_ref().filter(|_| !self.has_left).and_then(|draining| {
            if working {
                Some(draining.until)
            } else {
                self.running.is_empty().then_some(plus(draining.until, LEAVE_TIMEOUT))
            }
        });
        [timer, cut_off, phase, lines, drained].into_iter().flatten().min()
    }

    /// The cluster's `scheduler.terminate_grace`.
    pub(super) fn grace(&self) -> Millis {
        self.grace
    }

    /// Whether the current stream's welcome was accepted.
    pub(super) fn is_attached(&self) -> bool {
        self.phase == Phase::Attached
    }

    /// Returns when a silent stream counts as stalled. Behind a proxy, one stream can stall on a healthy connection. With the
    /// default settings, there is time for three new streams before the running jobs are interrupted.
    pub(super) fn stalls_at(&self, received_at: Millis) -> Option<Millis> {
        let Heartbeats { interval, stop_working_after, .. } = self.heartbeats;
        let timeout = Millis::new(stop_working_after.get() / 5).clamp(STALL_TIMEOUT_MIN, STALL_TIMEOUT_MAX);
        self.is_attached().then(|| plus(plus(received_at, interval), timeout))
    }

    /// While jobs depend on the lease, one hello may use only half of its remainder.
    fn welcome_deadline(&self, since: Millis) -> Millis {
        let lease_end =
            self.heartbeats.stop_working_at().filter(|end| *end > since && !self.running.is_empty());
        let timeout = lease_end.map_or(WELCOME_TIMEOUT, |end| Millis::new((end.get() - since.get()) / 2));
        plus(since, timeout.clamp(STALL_TIMEOUT_MIN, WELCOME_TIMEOUT))
    }

    /// Whether several streams in a row have ended before they delivered a result.
    pub(super) fn fails_to_deliver(&self) -> bool {
        self.window.is_failing()
    }

    fn results_in_flight(&self) -> usize {
        self.unacknowledged.len() - self.unsent.len()
    }

    /// Returns how many more executions could start now.
    fn free_slots(&self) -> u32 {
        let takes_nothing =
            self.cut_off || self.draining.is_some() || self.paused.is_some() || self.is_leader_too_old;
        if takes_nothing || self.unacknowledged.len() >= UNACKNOWLEDGED_MAX {
            return 0;
        }
        let running = u32::try_from(self.running.len()).unwrap_or(u32::MAX);
        self.slots.unwrap_or(self.info.capacity).saturating_sub(running)
    }

    fn send_hello(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        self.phase = Phase::Greeting { since: now };
        self.streams += 1;
        self.window.on_stream_lost(self.results_in_flight());
        self.unsent.extend(self.unacknowledged.keys());
        self.progress_unsent.extend(self.progress.keys());
        self.returned.clear();
        self.lines.restart();
        self.samples.restart();
        self.heartbeats.restart();
        if let Some(draining) = &mut self.draining {
            draining.reported = true;
        }
        effects.push(Effect::Send(ToCluster::Hello(pb::Hello {
            node_group: self.info.node_group.clone(),
            identity: self.info.identity.clone(),
            start_number: self.info.start_number,
            session_id: self.session_id.clone(),
            capacity: self.info.capacity,
            kinds: self.info.kinds.clone(),
            running: self.running.keys().copied().collect(),
            owed: self.unacknowledged.keys().copied().collect(),
            highest_finished: self.highest_finished,
            sdk_version: env!("CARGO_PKG_VERSION").into(),
            host: self.info.host.clone(),
            draining: self.draining.is_some(),
            stream_number: self.streams,
            pid: self.info.pid,
            labels: self.info.labels.clone(),
            process_number: self.info.process_number,
            excludes_commands: self.info.traits.excludes_commands,
            fixed_identity: self.info.traits.fixed_identity,
            continues_at_most_once: self.info.traits.continues_at_most_once,
            secret_kinds: self.info.secret_kinds.clone(),
            failure_handler_kinds: self.info.failure_handler_kinds.clone(),
        })));
    }

    fn on_message(&mut self, message: FromCluster, now: Millis, effects: &mut Vec<Effect>) {
        match message {
            FromCluster::Welcome(welcome) => self.on_welcome(welcome, effects),
            FromCluster::Refused(rejection) => self.on_rejection(rejection, effects),
            FromCluster::Push(push) => push.jobs.into_iter().for_each(|job| self.on_push(job, now, effects)),
            FromCluster::CompletedAck(ack) => self.on_completed_ack(ack, now, effects),
            FromCluster::HeartbeatAck(ack) => {
                self.heartbeats.acknowledge(ack.sequence);
                self.resume_if_leased(now);
            }
            FromCluster::Terminate(order) => {
                let grace = order.grace.and_then(|grace| read_duration(grace).ok()).unwrap_or(self.grace);
                self.stop(order.execution, StopCause::Terminated(order.reason), now, grace, effects);
            }
            FromCluster::Ask(ask) => {
                effects.push(Effect::Send(ToCluster::AskAnswer(self.execution_states(ask))))
            }
            FromCluster::Drain(received) => self.on_drain(&received, now),
            FromCluster::Resize(pb::Resize { slots }) => self.on_resize(slots),
            FromCluster::SamplesAck(ack) => self.samples.acknowledge(ack.up_to),
            FromCluster::BizLogsAck(ack) => {
                ack.executions.iter().for_each(|one| self.lines.acknowledge(one.execution, one.up_to));
            }
        }
    }

    /// A TaskTracker that was cut off accepts work again if the acknowledged heartbeat is recent enough.
    fn resume_if_leased(&mut self, now: Millis) {
        if self.cut_off && self.heartbeats.stop_working_at().is_some_and(|at| at > now) {
            self.cut_off = false;
            self.must_report_slots = true;
        }
    }

    fn on_welcome(&mut self, welcome: pb::Welcome, effects: &mut Vec<Effect>) {
        let Phase::Greeting { since } = self.phase else { return };
        if !welcome.cluster_id.is_empty() && welcome.cluster_id != self.cluster_id {
            self.change_cluster(welcome.cluster_id);
        }
        if welcome.term < self.term {
            // The welcome comes from a deposed leader that has not noticed yet.
            return self.reopen(format!("term {} is stale", welcome.term), None, effects);
        }
        self.term = welcome.term;
        let is_too_old = welcome.limits.as_ref().is_none_or(|limits| limits.leader_level < LEADER_LEVEL_MIN);
        if !std::mem::replace(&mut self.is_leader_too_old, is_too_old) && is_too_old {
            raftsman_log::error!("{LEADER_TOO_OLD}");
        }
        if self.session_id.is_empty() {
            self.heartbeats.first_session(since);
        }
        self.session_id = welcome.session_id;
        // Operator overrides are reset. The cluster resends those that still apply.
        (self.slots, self.drained) = (None, false);
        self.phase = Phase::Attached;
        self.must_report_slots = true;
        let has_output = !self.lines.is_empty() || !self.progress_unsent.is_empty();
        self.lines_due = self.lines_due.or(has_output.then_some(Millis::ZERO));
        let duration = |received: Option<prost_types::Duration>, or: Millis| {
            received
                .and_then(|received| read_duration(received).ok())
                .filter(|received| !received.is_zero())
                .unwrap_or(or)
        };
        self.heartbeats.interval = duration(welcome.heartbeat_interval, self.heartbeats.interval);
        self.heartbeats.stop_working_after =
            duration(welcome.stop_working_after, self.heartbeats.stop_working_after);
        self.origin_bytes_max = welcome.limits.as_ref().map_or(0, |limits| limits.error_origin_bytes_max);
        self.result_lines_bytes_max =
            welcome.limits.as_ref().map_or(0, |limits| limits.result_lines_bytes_max as usize);
        self.progress_message_bytes_max =
            welcome.limits.as_ref().map_or(0, |limits| limits.progress_message_bytes_max as usize);
        if let Some(limits) = welcome.limits {
            self.grace = duration(limits.terminate_grace, self.grace);
            if limits.biz_log_bytes_max > 0 {
                effects.push(Effect::LimitLines(limits.biz_log_bytes_max.into()));
            }
        }
    }

    /// The terms and execution ids of another cluster can be lower, or the same.
    fn change_cluster(&mut self, cluster_id: String) {
        if !std::mem::replace(&mut self.cluster_id, cluster_id).is_empty() {
            raftsman_log::warn!(
                cluster = self.cluster_id,
                "the leader belongs to another cluster than the previous one"
            );
            (self.term, self.highest_finished) = (0, 0);
            self.highest_started = self.running.keys().next_back().copied().unwrap_or(0);
            self.finished.clear();
            self.interrupted.clear();
        }
    }

    fn on_rejection(&mut self, rejection: pb::Refused, effects: &mut Vec<Effect>) {
        let reason = Reason::from_wire(&rejection.reason);
        let after = rejection.retry_after.and_then(|after| read_duration(after).ok());
        if reason == Some(Reason::SessionUnknown) {
            self.session_id.clear();
            self.reopen(rejection.message, after, effects);
        } else if after.is_some()
            || reason.is_some_and(|reason| reason.is_retryable() || reason == Reason::Internal)
        {
            self.reopen(rejection.message, after, effects);
        } else {
            self.phase = Phase::Detached;
            effects.push(Effect::GiveUp { reason, message: rejection.message });
        }
    }

    fn reopen(&mut self, why: String, after: Option<Millis>, effects: &mut Vec<Effect>) {
        self.phase = Phase::Detached;
        effects.push(Effect::Reopen { why, after });
    }

    fn on_push(&mut self, mut job: pb::JobPush, now: Millis, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Attached || job.term < self.term {
            return;
        }
        self.term = job.term;
        let execution = job.execution;
        if self.unacknowledged.contains_key(&execution) {
            self.unsent.insert(execution);
        } else if self.running.contains_key(&execution) || self.finished.contains(&execution) {
            // Ignore the duplicate push.
        } else if self.interrupted.contains(&execution) {
            self.returned.entry(pb::ReturnReason::Interrupted).or_default().push(execution);
        } else if let Some(reason) = self.return_reason(&job) {
            self.returned.entry(reason).or_default().push(execution);
        } else {
            let timeout = job.run_timeout.and_then(|duration| read_duration(duration).ok());
            let timer = timeout.map(|timeout| plus(now, timeout));
            self.timers.extend(timer.map(|at| (at, execution)));
            let payload = std::mem::take(&mut job.payload);
            let push = Arc::new(job);
            let running = Running {
                push: Arc::clone(&push),
                since: now,
                timer,
                stopping: None,
                is_at_most_once: push.at_most_once(),
            };
            self.running.insert(execution, running);
            self.highest_started = self.highest_started.max(execution);
            effects.push(Effect::Start(push, payload));
        }
    }

    fn return_reason(&self, job: &pb::JobPush) -> Option<pb::ReturnReason> {
        if self.draining.is_some() {
            Some(pb::ReturnReason::Draining)
        } else if !self.info.kinds.is_empty() && !self.info.kinds.contains(&job.kind) {
            Some(pb::ReturnReason::UnknownKind)
        } else if self.free_slots() == 0 {
            Some(pb::ReturnReason::NoSlot)
        } else {
            None
        }
    }

    fn on_finished(
        &mut self,
        ended: EndedExecution,
        lines: Vec<pb::BizLogLine>,
        now: Millis,
        effects: &mut Vec<Effect>,
    ) {
        let execution = ended.execution.as_u64();
        let Some(running) = self.running.remove(&execution) else { return };
        self.clear_timer(running.timer, execution);
        self.progress.remove(&execution);
        self.progress_unsent.remove(&execution);
        self.must_report_slots = true;
        self.add_lines(execution, lines, now);
        self.lines_due = self.lines_due.map(|_| now);
        // An execution that failed before it noticed the stop request failed for its own reasons. One that was interrupted without
        // a request got the signal with which a service manager stops this TaskTracker.
        let cause = ended.interrupted.then(|| running.stopping.unwrap_or(StopCause::Draining));
        let stopped_by_tasktracker = matches!(cause, Some(StopCause::CutOff | StopCause::Draining));
        if stopped_by_tasktracker && ended.outcome.action == Action::ExecuteException {
            self.interrupted.insert(execution);
            if self.interrupted.len() > FINISHED_MAX {
                self.interrupted.pop_first();
            }
            return self.returned.entry(pb::ReturnReason::Interrupted).or_default().push(execution);
        }
        let outcome = with_cause(ended.outcome, cause.as_ref());
        self.samples.count_execution(outcome.action, ended.ended_at.since(ended.started_at));
        let result = pb::ExecutionResult {
            start_time: Some(timestamp(ended.started_at)),
            end_time: Some(timestamp(ended.ended_at)),
            run_id: running.push.run_id.clone(),
            error_origin: ended.origin,
            ..result_to_wire(ended.execution, outcome)
        };
        effects.push(Effect::SaveResult(stored_results::result(&result)));
        if let Some(log_lines) = self.lines.unacknowledged(execution) {
            effects.push(Effect::SaveLines(stored_results::lines(&log_lines)));
        }
        self.highest_finished = self.highest_finished.max(execution);
        if self.unacknowledged.is_empty() {
            self.results_waiting_since = now;
        }
        self.unacknowledged.insert(execution, Box::new(result));
        self.unsent.insert(execution);
    }

    fn add_lines(&mut self, execution: u64, lines: Vec<pb::BizLogLine>, now: Millis) {
        if !lines.is_empty() {
            self.lines.add(execution, lines);
            self.lines_due.get_or_insert(plus(now, LOG_BATCH_DELAY));
        }
    }

    fn on_completed_ack(&mut self, ack: pb::CompletedAck, now: Millis, effects: &mut Vec<Effect>) {
        let mut acknowledged = Vec::with_capacity(ack.answers.len());
        for entry in ack.answers {
            if self.unacknowledged.remove(&entry.execution).is_some() {
                self.unsent.remove(&entry.execution);
                self.finished.insert(entry.execution);
                acknowledged.push(entry.execution);
            }
        }
        while self.finished.len() > FINISHED_MAX {
            self.finished.pop_first();
        }
        if !acknowledged.is_empty() {
            self.results_waiting_since = now;
            self.window.on_acknowledged(self.unacknowledged.len());
            effects.push(Effect::RemoveResults(acknowledged));
        }
    }

    fn execution_states(&self, ask: pb::Ask) -> pb::AskAnswer {
        let standing = |execution: &u64| {
            if self.running.contains_key(execution) {
                pb::Standing::Running
            } else if self.unacknowledged.contains_key(execution) {
                pb::Standing::Owed
            } else {
                pb::Standing::Unknown
            }
        };
        let entry = |execution| pb::ExecutionStanding { standing: standing(&execution).into(), execution };
        pb::AskAnswer { executions: ask.executions.into_iter().map(entry).collect() }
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
