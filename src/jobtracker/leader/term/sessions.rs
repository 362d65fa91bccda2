//! Handles the messages that TaskTrackers send on their session streams, and sends the leader's messages to
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use raftsman_dispatch::recovery::{executions_of, is_stopped};
use raftsman_dispatch::{Attachment, Event};
use raftsman_domain::{AcceptedKinds, ExecutionId, Millis, SessionId, TrackerTraits};
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_state_machine::schema::command::{
    BizLog, Complete, Completion, ExecutionLines, OfflineReason, Reclaim, ReclaimReason, Return, Stats,
    TrackerOffline, TrackerOnline, TrackerSample, TrackerStopping,
};
use raftsman_state_machine::schema::extension::OnlineExtension;
use raftsman_state_machine::schema::reply::{CompleteReply, Push};
use raftsman_state_machine::schema::row::{ActiveState, TrackerRow, TrackerState};
use raftsman_state_machine::schema::stats::TrackerStats;
use raftsman_state_machine::{BaseError, Command, ReadRows};
use tokio::sync::mpsc;

use super::LeaderState;
use super::cleanup_schedule::{BACKLOG_RUNS, RETENTION_OVERSHOOT_MAX};
use super::proposal::{Origin, PendingSession};
use crate::leader::admission::controller::{AdmissionPermit, AdmissionQueue};
use crate::session_messages::{
    ExecutionResult, FromTracker, LogLines, Outbox, Sample, SessionRejection, ToTracker,
};

/// The number of heartbeats between comparisons of a session's executions with the ones that its TaskTracker
/// reports as running.
const RECONCILE_EVERY: u64 = 10;
/// An execution that was pushed within this time may still be in transit.
const RECONCILE_GRACE: Millis = Millis::from_secs(5);
/// Applying more samples in one entry would noticeably delay the jobs behind it.
const HELD_SAMPLES_MAX: usize = 1024;

/// A session's open stream.
#[derive(Debug)]
pub(super) struct OpenStream {
    pub(super) number: u64,
    /// The stream's sequence number within the TaskTracker process, from its hello.
    pub(super) stream_number: u64,
    pub(super) outbox: Outbox,
    /// The at-most-once executions that were pushed on this stream, and that no heartbeat has listed yet.
    pub(super) unconfirmed: BTreeSet<ExecutionId>,
}

/// A message with more bytes of results is split into several commands: replicas reject a command above 16 MiB.
const COMPLETE_BYTES_MAX: usize = 2 << 20;

impl LeaderState {
    /// Proposes the command that opens or resumes a session.
    pub(super) fn propose_online(&mut self, pending: PendingSession) -> Result<(), BaseError> {
        let hello = &pending.hello;
        let mut held: BTreeSet<ExecutionId> = hello.running.union(&hello.unacknowledged).copied().collect();
        let previous = self.machine.read().tables().tracker(&hello.node_group, &hello.identity)?;
        match previous {
            // A delayed poll can be older than an execution that is out of contact. `attach` asks about those that it lacks.
            Some(row) if row.incarnation == hello.start => {
                held.extend(row.extension.lost_executions.iter().map(|(execution, _)| *execution));
            }
            Some(row) => self.return_drained_executions(row.session, &held),
            None => {}
        }
        let extension = OnlineExtension {
            process: hello.process,
            traits: hello.traits,
            secret_kinds: hello.secret_kinds.clone(),
            handler_kinds: hello.handler_kinds.clone(),
        };
        let online = TrackerOnline {
            node_group: hello.node_group.clone(),
            identity: hello.identity.clone(),
            incarnation: hello.start,
            capacity: hello.capacity,
            kinds: hello.kinds.iter().cloned().collect(),
            held_executions: held.into_iter().collect(),
            extension,
            labels: (!hello.labels.is_empty()).then(|| hello.labels.clone()),
        };
        let command = Command::TrackerOnline(online);
        self.queues.push(AdmissionQueue::Completion, command, Origin::Hello(Box::new(pending)));
        Ok(())
    }

    pub(super) fn handle_tracker_message(
        &mut self,
        now: Instant,
        session: SessionId,
        message: FromTracker,
        permit: AdmissionPermit,
    ) -> Result<(), BaseError> {
        match message {
            FromTracker::Completed { results, lines, has_room } => {
                if has_room {
                    self.dispatcher.step(now, Event::Accepting { session, accepting: true });
                }
                if !lines.is_empty() {
                    self.queue_biz_logs(session, lines, permit.for_part());
                }
                let results = self.drop_foreign_results(session, results);
                self.queue_results(session, results, permit);
            }
            FromTracker::Returned { mut executions, began: started } => {
                let foreign = self.foreign_executions(session, executions.iter().copied());
                executions.retain(|execution| !foreign.contains(execution));
                self.dispatcher.step(now, Event::Returned { session });
                let command = Command::Return(Return { executions: executions.clone(), started });
                self.queues.push(
                    AdmissionQueue::Completion,
                    command,
                    Origin::Completed { session, executions, _permit: permit },
                );
            }
            FromTracker::BizLogs(lines) => self.queue_biz_logs(session, lines, permit),
            FromTracker::Heartbeat { sequence, running } => {
                self.confirm_deliveries(session, &running);
                self.check_lost_executions(session, &running)?;
                if sequence.is_multiple_of(RECONCILE_EVERY) {
                    self.reconcile(session, &running)?;
                }
            }
            FromTracker::Unknown(executions) => {
                let known = self.owned_executions(session, executions);
                let command =
                    Command::Reclaim(Reclaim { executions: known.clone(), reason: ReclaimReason::Unknown });
                self.queues.push(
                    AdmissionQueue::Completion,
                    command,
                    Origin::Completed { session, executions: known, _permit: permit },
                );
            }
            FromTracker::Accepting(accepting) => {
                self.dispatcher.step(now, Event::Accepting { session, accepting });
                self.mark_dirty_group_of(session);
                // A TaskTracker that polls over HTTP can end its drain.
                if accepting && self.stopping.contains(&session) {
                    self.propose_stopping(TrackerStopping { session, stopping: false });
                }
            }
            FromTracker::Stopping => {
                self.dispatcher.step(now, Event::Accepting { session, accepting: false });
                self.mark_dirty_group_of(session);
                self.propose_stopping(TrackerStopping { session, stopping: true });
            }
            FromTracker::Resize(capacity) => self.repeat_hello(session, capacity, |_| true),
            FromTracker::Samples(samples) => self.queue_samples(session, samples, permit),
            FromTracker::Left { highest_started } => self.leave(now, session, highest_started),
        }
        Ok(())
    }

    /// Proposes the command if it changes anything. The state machine needs it to route sticky keys and broadcasts.
    fn propose_stopping(&mut self, command: TrackerStopping) {
        let is_change = if command.stopping {
            self.stopping.insert(command.session)
        } else {
            self.stopping.remove(&command.session)
        };
        if is_change {
            self.queues.push(AdmissionQueue::Completion, Command::TrackerStopping(command), Origin::Internal);
        }
    }

    /// Registers a session again, as if its hello had this concurrency and listed only the lost executions that it still runs.
    pub(super) fn repeat_hello(
        &mut self,
        session: SessionId,
        capacity: u32,
        is_running: impl Fn(&ExecutionId) -> bool,
    ) {
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        let (Some((node_group, identity)), Some(row)) =
            (indexes.session(session), indexes.tracker_of(session))
        else {
            return;
        };
        // After the end of the session, the command would open another one.
        if !row.is_online() || self.ending.contains(&session) {
            return;
        }
        let lost = row.extension.lost_executions.iter().map(|(execution, _)| *execution).filter(is_running);
        let held: BTreeSet<ExecutionId> = indexes.executions_of(session).chain(lost).collect();
        let online = TrackerOnline {
            node_group: node_group.clone(),
            identity: identity.clone(),
            incarnation: row.incarnation,
            capacity,
            kinds: row.kinds.clone(),
            held_executions: held.into_iter().collect(),
            extension: OnlineExtension::default(),
            labels: indexes.tracker_labels(node_group, identity).filter(|labels| !labels.is_empty()).cloned(),
        };
        self.queues.push(AdmissionQueue::Completion, Command::TrackerOnline(online), Origin::Internal);
    }

    /// Returns the executions that belong to a different TaskTracker, which this session must not affect.
    fn foreign_executions(
        &self,
        session: SessionId,
        executions: impl Iterator<Item = ExecutionId>,
    ) -> BTreeSet<ExecutionId> {
        let machine = self.machine.read();
        let name = machine.tables().indexes().session(session);
        executions.filter(|execution| machine.tables().is_foreign_execution(*execution, name)).collect()
    }

    /// Removes the results of other TaskTrackers' executions. They are acknowledged as stale and change
    /// nothing.
    fn drop_foreign_results(
        &mut self,
        session: SessionId,
        mut results: Vec<ExecutionResult>,
    ) -> Vec<ExecutionResult> {
        let foreign = self.foreign_executions(session, results.iter().map(|result| result.execution));
        if !foreign.is_empty() {
            raftsman_log::warn!(%session, strangers = ?foreign, "a TaskTracker sent results for executions that belong to another TaskTracker");
            results.retain(|result| !foreign.contains(&result.execution));
            let stale = foreign.into_iter().map(|execution| (execution, CompleteReply::Stale)).collect();
            self.send_to(session, ToTracker::CompletedAck(stale));
        }
        results
    }

    fn queue_results(&mut self, session: SessionId, results: Vec<ExecutionResult>, permit: AdmissionPermit) {
        // A finished execution can no longer write log lines, so its queued lines must precede its result.
        let is_session_log =
            |origin: &Origin| matches!(origin, Origin::BizLogs { session: by, .. } if *by == session);
        self.queues.promote_logs(is_session_log);
        self.record_durations(session, &results);
        let mut push = |results: Vec<Completion>, permit| {
            let executions = results.iter().map(|result| result.execution).collect();
            let origin = Origin::Completed { session, executions, _permit: permit };
            self.queues.push(AdmissionQueue::Completion, Command::Complete(Complete { results }), origin);
        };
        let (mut part, mut bytes) = (Vec::with_capacity(results.len()), 0);
        for result in results {
            if bytes >= COMPLETE_BYTES_MAX {
                push(std::mem::take(&mut part), permit.for_part());
                bytes = 0;
            }
            bytes += result.outcome.result.len() + result.outcome.error.len();
            bytes += result.error_origin.as_ref().map_or(0, |origin| origin.bytes());
            part.push(Completion::from(result));
        }
        push(part, permit);
    }

    /// Records execution durations. A result that is resent on another stream counts twice in the time
    /// series, but not in the tables.
    fn record_durations(&mut self, session: SessionId, results: &[ExecutionResult]) {
        let machine = Arc::clone(&self.machine);
        if let Some((group, _)) = machine.read().tables().indexes().session(session) {
            self.stats.record_executions(group, results.iter().filter_map(|result| result.took));
        }
    }

    fn queue_biz_logs(&mut self, session: SessionId, lines: Vec<LogLines>, permit: AdmissionPermit) {
        let last = |lines: &LogLines| (lines.first + lines.lines.len() as u64).saturating_sub(1);
        let up_to = lines.iter().map(|lines| (lines.execution, last(lines))).collect();
        // Lines for other TaskTrackers' executions are acknowledged and dropped, like lines that arrive too
        // late.
        let foreign = self.foreign_executions(session, lines.iter().map(|lines| lines.execution));
        let lines = lines.into_iter().filter(|lines| !foreign.contains(&lines.execution)).map(|lines| {
            let LogLines { execution, first, lines } = lines;
            ExecutionLines { execution, first, lines }
        });
        let command = Command::BizLog(BizLog { lines: lines.collect() });
        self.queues.push(AdmissionQueue::Log, command, Origin::BizLogs { session, up_to, _permit: permit });
    }

    fn queue_samples(&mut self, session: SessionId, samples: Vec<Sample>, permit: AdmissionPermit) {
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        let Some((node_group, identity)) = machine.tables().indexes().session(session) else { return };
        let up_to = samples.iter().map(|sample| sample.number).max().unwrap_or(0);
        // TaskTrackers report the concurrency that they were started with.
        let set_slots =
            machine.tables().tracker(node_group, identity).ok().flatten().and_then(|row| row.slots);
        let trackers = samples.into_iter().map(|sample| TrackerSample {
            minute: sample.minute,
            node_group: node_group.clone(),
            identity: identity.clone(),
            stats: TrackerStats { slots: set_slots.map_or(sample.stats.slots, u64::from), ..sample.stats },
        });
        let command = Command::Stats(Stats { trackers: trackers.collect(), ..Stats::default() });
        self.held_samples.push((command, Origin::Samples { session, up_to, _permit: permit }));
        if self.held_samples.len() >= HELD_SAMPLES_MAX {
            self.release_samples();
        }
    }

    pub(super) fn release_samples(&mut self) {
        for (command, origin) in self.held_samples.drain(..) {
            self.queues.push(AdmissionQueue::Log, command, origin);
        }
    }

    /// Asks the TaskTracker about executions that the tables assign to it but it does not report, once they
    /// are old enough to have arrived. This is LTS's JobAsk.
    fn reconcile(&mut self, session: SessionId, running: &BTreeSet<ExecutionId>) -> Result<(), BaseError> {
        let machine = self.machine.read();
        let (indexes, now) = (machine.tables().indexes(), machine.now());
        let mut missing = Vec::new();
        for execution in indexes.executions_of(session).filter(|execution| !running.contains(execution)) {
            let Some((run, _)) = indexes.execution(execution) else { continue };
            let Some(live) = machine.tables().active_run(run)? else { continue };
            if let ActiveState::Executing { since, .. } = live.state
                && now.since(since) > RECONCILE_GRACE
            {
                missing.push(execution);
            }
        }
        drop(machine);
        if !missing.is_empty() {
            self.send_to(session, ToTracker::Ask(missing));
        }
        Ok(())
    }

    /// Sends a session the drain state and concurrency that operators have set for its TaskTracker.
    pub(super) fn send_overrides(&mut self, session: SessionId) -> Result<(), BaseError> {
        let row = {
            let machine = self.machine.read();
            let tables = machine.tables();
            match tables.indexes().session(session) {
                Some((group, identity)) => tables.tracker(group, identity)?,
                None => None,
            }
        };
        if let Some(row) = row.filter(|row| row.session == session) {
            override_messages(&row).into_iter().for_each(|message| self.send_to(session, message));
        }
        Ok(())
    }

    /// Returns the executions that still belong to this session.
    fn owned_executions(&self, session: SessionId, executions: Vec<ExecutionId>) -> Vec<ExecutionId> {
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        let is_held = |id: &ExecutionId| indexes.execution(*id).is_some_and(|(_, holder)| holder == session);
        executions.into_iter().filter(is_held).collect()
    }

    pub(super) fn detach(&mut self, now: Instant, stream: u64) {
        self.identities.waiting.remove(&stream);
        if let Some(session) = self.by_stream.get(&stream).copied() {
            self.close_stream(session);
            self.dispatcher.step(now, Event::Detached { session, stream });
        }
    }

    /// Removes a session's stream. Messages from it that have not been processed yet are ignored.
    fn close_stream(&mut self, session: SessionId) -> Option<OpenStream> {
        let stream = self.streams.remove(&session)?;
        self.by_stream.remove(&stream.number);
        Some(stream)
    }

    pub(super) fn propose_offline(&mut self, session: SessionId, reason: OfflineReason) {
        // A TaskTracker that has left cannot resend its last sample to another leader.
        self.release_samples();
        self.ending.insert(session);
        let command = Command::TrackerOffline(TrackerOffline { session, reason });
        self.queues.push(AdmissionQueue::Completion, command, Origin::Offline { session, reason });
    }

    pub(super) fn attach(
        &mut self,
        now: Instant,
        (session, index): (SessionId, u64),
        attaching: PendingSession,
    ) -> Result<(), BaseError> {
        failpoint("leader::before_welcome");
        let PendingSession { hello, outbox, stream } = attaching;
        if self.streams.get(&session).is_some_and(|open| open.stream_number > hello.stream_number) {
            // The hello of a newer stream overtook this one while it was being relayed.
            send(&outbox, ToTracker::Rejected(SessionRejection::Replaced));
            return Ok(());
        }
        if outbox.is_closed() {
            // The stream has closed in the meantime. The session stays online until its heartbeat timeout
            // expires.
            self.dispatcher.step(now, Event::Recovered { session, node_group: hello.node_group });
            return Ok(());
        }
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        let held: BTreeSet<ExecutionId> = hello.running.union(&hello.unacknowledged).copied().collect();
        send(&outbox, ToTracker::Welcome { session, term: self.term });
        let (mut traits, mut continuing) = (TrackerTraits::NONE, Vec::new());
        if let Some(row) = machine.tables().tracker(&hello.node_group, &hello.identity)? {
            traits = row.extension.traits;
            for &(execution, run) in &row.extension.lost_executions {
                if hello.running.contains(&execution) && machine.tables().may_continue(run, execution)? {
                    continuing.push(execution);
                }
            }
            // A welcome resets earlier overrides, so only the active ones need to be sent.
            let [drain, resize] = override_messages(&row);
            if row.drained.is_some() {
                send(&outbox, drain);
            }
            if row.slots.is_some() {
                send(&outbox, resize);
            }
            if row.state == TrackerState::Stopping {
                self.stopping.insert(session);
            }
        }
        for execution in &hello.running {
            let reason = match machine.tables().indexes().execution(*execution) {
                Some((run, holder)) if holder == session => is_stopped(&machine, run)?
                    .then(|| machine.tables().stop_reason(run, *execution))
                    .transpose()?,
                None if continuing.contains(execution) => None,
                Some(_) | None => Some("reclaimed".to_owned()),
            };
            if let Some(reason) = reason {
                send(&outbox, ToTracker::Terminate { execution: *execution, why: reason });
            }
        }
        // The tables can include dispatches that follow the hello in the log. Those have yet to be pushed.
        let is_earlier =
            |execution: ExecutionId| execution.0.index() < machine.tables().meta().id_base + index;
        let missing = executions_of(&machine, session, |execution| {
            is_earlier(execution) && !held.contains(&execution)
        })?;
        let (stopped, wanted): (Vec<_>, Vec<_>) = missing.into_iter().partition(|(_, stopped)| *stopped);
        let pushes: Vec<Push> = wanted.into_iter().map(|(push, _)| push).collect();
        if !stopped.is_empty() {
            // These must not be pushed again. Nor are they known to be lost: a poll cannot list a job that the response to a
            // result has carried since.
            send(&outbox, ToTracker::Ask(stopped.into_iter().map(|(push, _)| push.execution).collect()));
        }
        if !pushes.is_empty() {
            send(&outbox, ToTracker::Push { term: self.term, pushes });
        }
        let executing = machine.tables().indexes().executing_on(session);
        let attached = Attachment {
            stream,
            node_group: hello.node_group.clone(),
            kinds: AcceptedKinds::new(hello.kinds, traits),
            capacity: hello.capacity,
        };
        self.dispatcher.step(now, Event::Attached { session, attached, executing });
        if hello.draining {
            self.dispatcher.step(now, Event::Accepting { session, accepting: false });
        }
        if let Some(old) = self.close_stream(session) {
            send(&old.outbox, ToTracker::Rejected(SessionRejection::Replaced));
        }
        self.streams.insert(
            session,
            OpenStream {
                number: stream,
                stream_number: hello.stream_number,
                outbox,
                unconfirmed: BTreeSet::new(),
            },
        );
        self.by_stream.insert(stream, session);
        drop(machine);
        self.propose_stopping(TrackerStopping { session, stopping: hello.draining });
        self.dirty.insert(hello.node_group);
        Ok(())
    }

    pub(super) fn push_dispatched(
        &mut self,
        now: Instant,
        session: SessionId,
        requested: u32,
        pushes: Vec<Push>,
    ) {
        self.dispatcher.step(now, Event::Started { session, reserved: requested, pushes: pushes.clone() });
        // While the dispatch was in flight, its slots may have been counted as both requested and executing.
        self.mark_dirty_group_of(session);
        if !pushes.is_empty() {
            self.stats.record_dispatches(self.machine.read().now(), &pushes);
            self.adjust_cleanup_schedule(now, session, pushes.len());
            failpoint("leader::before_push");
            self.deliver(session, pushes);
        }
    }

    /// Adjusts the cleanup schedule after runs have started. At the retention limit, each start makes one old
    /// run purgeable. Cleanup is postponed instead if the runs come from a backlog and there is space to
    /// retain more.
    fn adjust_cleanup_schedule(&mut self, now: Instant, session: SessionId, started: usize) {
        let machine = self.machine.read();
        let tables = machine.tables();
        let Some((group, _)) = tables.indexes().session(session) else { return };
        let ready = tables.indexes().unblocked_runs(group);
        let (retained, retained_max) = (tables.finished_runs(group), tables.meta().limits.finished_runs_max);
        let is_too_large = tables.excess_history_bytes() > 0;
        let has_room = retained < retained_max.saturating_mul(RETENTION_OVERSHOOT_MAX)
            && !is_too_large
            && !self.disk_low.load(Ordering::Relaxed);
        if ready > BACKLOG_RUNS && has_room {
            self.cleanup.postpone(now, started);
        } else if retained >= retained_max || is_too_large {
            self.cleanup.add_excess(started);
        }
    }

    pub(super) fn mark_dirty_group_of(&mut self, session: SessionId) {
        let machine = self.machine.read();
        if let Some((group, _)) = machine.tables().indexes().session(session) {
            self.dirty.insert(group.clone());
        }
    }

    pub(super) fn end_session(&mut self, now: Instant, session: SessionId) {
        // The runs that were counted for this session's dispatches must go to others.
        self.dirty.extend(self.dispatcher.roster().group_of(session).cloned());
        self.dispatcher.step(now, Event::Offline { session });
        self.stopping.remove(&session);
        if let Some(stream) = self.close_stream(session) {
            send(&stream.outbox, ToTracker::Rejected(SessionRejection::SessionEnded));
        }
    }

    /// Closes a session's stream, so that the TaskTracker sends a new hello. The session stays known, so its
    /// heartbeat timeout still applies.
    pub(super) fn break_stream(&mut self, now: Instant, session: SessionId) {
        if let Some(stream) = self.close_stream(session) {
            self.dispatcher.step(now, Event::Detached { session, stream: stream.number });
            send(&stream.outbox, ToTracker::Rejected(SessionRejection::SessionEnded));
        }
    }

    /// Sends a message if the session's stream is open. A stream that is not being read is closed, and the
    /// TaskTracker reconnects.
    pub(super) fn send_to(&mut self, session: SessionId, message: ToTracker) {
        if let Some(stream) = self.streams.get(&session)
            && !send(&stream.outbox, message)
        {
            // Dropping the outbox ends the stream, and the TaskTracker then sends a new hello.
            self.stalled.push(session);
        }
    }
}

/// Queues a message. Returns false if the outbox is full or closed.
pub(super) fn send(outbox: &Outbox, message: ToTracker) -> bool {
    match outbox.try_send(message) {
        Ok(()) => true,
        Err(mpsc::error::TrySendError::Full(_) | mpsc::error::TrySendError::Closed(_)) => false,
    }
}

/// Returns the messages that set or clear the operator overrides of a TaskTracker: drain state and
/// concurrency.
fn override_messages(row: &TrackerRow) -> [ToTracker; 2] {
    let drained = row.drained.as_ref();
    let drain = ToTracker::Drain {
        draining: drained.is_some(),
        leave: drained.is_some_and(|drained| drained.leave),
        reason: drained.map(|drained| drained.hold.reason.clone()).unwrap_or_default(),
    };
    [drain, ToTracker::Resize(row.slots.unwrap_or(row.capacity))]
}
