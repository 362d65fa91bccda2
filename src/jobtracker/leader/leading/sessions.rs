//! Handles the messages that TaskTrackers send on their session streams, and sends the leader's messages to
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tokio::sync::mpsc;

use super::Leading;
use super::expiring::{BACKLOG_RUNS, KEPT_TIMES_MAX};
use super::proposal::{Attaching, Origin};
use crate::dispatch::{Attached, Event};
use crate::domain::{ExecutionId, Millis, RunId, SessionId};
use crate::failpoint::failpoint;
use crate::jobtracker::leader::door::{Lane, Pass};
use crate::jobtracker::session::{
    ExecutionResult, FromTracker, Hello, Lines, Outbox, Refused, Sample, ToTracker,
};
use crate::machine::command::{
    BizLog, Complete, Completion, ExecutionLines, OfflineReason, Reclaim, ReclaimReason, Return, Stats,
    TrackerOffline, TrackerOnline, TrackerSample,
};
use crate::machine::reply::{CompleteAnswer, Push};
use crate::machine::row::{LiveState, TrackerRow};
use crate::machine::{BaseError, Command, Machine, ReadyGroup};
use crate::planted::{self, Bug};

/// The number of heartbeats between comparisons of a session's executions with the ones that its TaskTracker
/// reports as running.
const AUDIT_EVERY: u64 = 10;
/// An execution that was pushed within this time may still be in transit.
const AUDIT_SPARES: Millis = Millis::from_secs(5);

/// A session's open stream.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) number: u64,
    /// The stream's sequence number within the TaskTracker process, from its hello.
    pub(super) stream_number: u64,
    pub(super) outbox: Outbox,
}

/// A message with more bytes of results is split into several commands: replicas reject a command above 16 MiB.
const COMPLETE_BYTES_MAX: usize = 2 << 20;

impl Leading {
    pub(super) fn hello(&mut self, hello: Hello, outbox: Outbox, stream: u64) -> Result<(), BaseError> {
        let known = self.machine.read().tables().tracker_row(&hello.node_group, &hello.identity)?;
        let rival = known.filter(|row| row.is_online() && row.start != hello.start).map(|row| row.session);
        if rival.is_some_and(|session| self.dispatcher.roster().is_attached(session)) {
            // The other process still has a stream and may be alive. Two processes must not hold one
            // identity.
            send(&outbox, ToTracker::Refused(Refused::IdentityInUse));
            return Ok(());
        }
        let command = Command::TrackerOnline(TrackerOnline {
            node_group: hello.node_group.clone(),
            identity: hello.identity.clone(),
            start: hello.start,
            capacity: hello.capacity,
            kinds: hello.kinds.iter().cloned().collect(),
            holds: hello.running.union(&hello.owed).copied().collect(),
        });
        self.lanes.push(Lane::Drain, command, Origin::Hello(Box::new(Attaching { hello, outbox, stream })));
        Ok(())
    }

    pub(super) fn hear(
        &mut self,
        now: Instant,
        session: SessionId,
        what: FromTracker,
        pass: Pass,
    ) -> Result<(), BaseError> {
        match what {
            FromTracker::Completed { results, has_room } => {
                if has_room {
                    self.dispatcher.step(now, Event::Accepting { session, accepting: true });
                }
                let results = self.without_strangers(session, results);
                self.completed(session, results, pass);
            }
            FromTracker::Returned { mut executions, began } => {
                let strangers = self.of_strangers(session, executions.iter().copied());
                executions.retain(|execution| !strangers.contains(execution));
                self.dispatcher.step(now, Event::Returned { session });
                let command = Command::Return(Return { executions: executions.clone(), began });
                self.lanes.push(Lane::Drain, command, Origin::Completed { session, executions, _pass: pass });
            }
            FromTracker::BizLogs(lines) => self.biz_logs(session, lines, pass),
            FromTracker::Heartbeat { sequence, running } => {
                if sequence.is_multiple_of(AUDIT_EVERY) {
                    self.audit(session, &running)?;
                }
            }
            FromTracker::Unknown(executions) => {
                let known = self.held(session, executions);
                let command =
                    Command::Reclaim(Reclaim { executions: known.clone(), reason: ReclaimReason::Unknown });
                self.lanes.push(
                    Lane::Drain,
                    command,
                    Origin::Completed { session, executions: known, _pass: pass },
                );
            }
            FromTracker::Accepting(accepting) => {
                self.dispatcher.step(now, Event::Accepting { session, accepting });
                self.mark_dirty_group_of(session);
            }
            FromTracker::Resize(capacity) => self.resize(session, capacity)?,
            FromTracker::Samples(samples) => self.samples(session, samples, pass),
            FromTracker::Left => self.propose_offline(session, OfflineReason::Left),
        }
        Ok(())
    }

    /// Applies a concurrency change that the TaskTracker requested, as if its hello had specified the new
    /// value.
    fn resize(&mut self, session: SessionId, capacity: u32) -> Result<(), BaseError> {
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        let Some((node_group, identity)) = machine.tables().indexes().session(session).cloned() else {
            return Ok(());
        };
        let Some(row) = machine.tables().tracker_row(&node_group, &identity)? else { return Ok(()) };
        if row.is_online() && row.session == session {
            let (start, kinds) = (row.start, row.kinds.clone());
            let holds = machine.tables().indexes().executions_of(session).collect();
            let online = TrackerOnline { node_group, identity, start, capacity, kinds, holds };
            self.lanes.push(Lane::Drain, Command::TrackerOnline(online), Origin::Own);
        }
        Ok(())
    }

    /// Returns the executions that belong to a different TaskTracker, which this session must not affect.
    fn of_strangers(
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
    fn without_strangers(
        &mut self,
        session: SessionId,
        mut results: Vec<ExecutionResult>,
    ) -> Vec<ExecutionResult> {
        let strangers = self.of_strangers(session, results.iter().map(|result| result.execution));
        if !strangers.is_empty() {
            tracing::warn!(%session, ?strangers, "a TaskTracker sent results for executions that belong to another TaskTracker");
            results.retain(|result| !strangers.contains(&result.execution));
            let stale = strangers.into_iter().map(|execution| (execution, CompleteAnswer::Stale)).collect();
            self.tell(session, ToTracker::CompletedAck(stale));
        }
        results
    }

    fn completed(&mut self, session: SessionId, results: Vec<ExecutionResult>, pass: Pass) {
        // A finished execution can no longer write log lines, so its queued lines must precede its result.
        let said = |origin: &Origin| matches!(origin, Origin::BizLogs { session: by, .. } if *by == session);
        self.lanes.promote_logs(said);
        self.gather(session, &results);
        let completion = |result: ExecutionResult| Completion {
            execution: result.execution,
            run: result.run.unwrap_or_default(),
            outcome: result.outcome,
            resent: result.resent,
        };
        let mut push = |results: Vec<Completion>, pass| {
            let executions = results.iter().map(|result| result.execution).collect();
            let origin = Origin::Completed { session, executions, _pass: pass };
            self.lanes.push(Lane::Drain, Command::Complete(Complete { results }), origin);
        };
        let (mut part, mut bytes) = (Vec::with_capacity(results.len()), 0);
        for result in results {
            if bytes >= COMPLETE_BYTES_MAX {
                push(std::mem::take(&mut part), pass.for_part());
                bytes = 0;
            }
            bytes += result.outcome.result.len() + result.outcome.error.len();
            part.push(completion(result));
        }
        push(part, pass);
    }

    /// Records execution durations. A result that is resent on another stream counts twice in the time
    /// series, but not in the tables.
    fn gather(&mut self, session: SessionId, results: &[ExecutionResult]) {
        let machine = Arc::clone(&self.machine);
        if let Some((group, _)) = machine.read().tables().indexes().session(session) {
            self.gathered.ran(group, results.iter().filter_map(|result| result.took));
        }
    }

    fn biz_logs(&mut self, session: SessionId, lines: Vec<Lines>, pass: Pass) {
        let last = |lines: &Lines| (lines.first + lines.lines.len() as u64).saturating_sub(1);
        let up_to = lines.iter().map(|lines| (lines.execution, last(lines))).collect();
        // Lines for other TaskTrackers' executions are acknowledged and dropped, like lines that arrive too
        // late.
        let strangers = self.of_strangers(session, lines.iter().map(|lines| lines.execution));
        let lines = lines.into_iter().filter(|lines| !strangers.contains(&lines.execution)).map(|lines| {
            let Lines { execution, first, lines } = lines;
            ExecutionLines { execution, first, lines }
        });
        let command = Command::BizLog(BizLog { lines: lines.collect() });
        self.lanes.push(Lane::Log, command, Origin::BizLogs { session, up_to, _pass: pass });
    }

    fn samples(&mut self, session: SessionId, samples: Vec<Sample>, pass: Pass) {
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        let Some((node_group, identity)) = machine.tables().indexes().session(session) else { return };
        let up_to = samples.iter().map(|sample| sample.number).max().unwrap_or(0);
        let trackers = samples.into_iter().map(|sample| TrackerSample {
            minute: sample.minute,
            node_group: node_group.clone(),
            identity: identity.clone(),
            stats: sample.stats,
        });
        let command = Command::Stats(Stats { trackers: trackers.collect(), ..Stats::default() });
        self.lanes.push(Lane::Log, command, Origin::Samples { session, up_to, _pass: pass });
    }

    /// Asks the TaskTracker about executions that the tables assign to it but it does not report, once they
    /// are old enough to have arrived. This is LTS's JobAsk.
    fn audit(&mut self, session: SessionId, running: &BTreeSet<ExecutionId>) -> Result<(), BaseError> {
        let machine = self.machine.read();
        let (indexes, now) = (machine.tables().indexes(), machine.now());
        let mut missing = Vec::new();
        for execution in indexes.executions_of(session).filter(|execution| !running.contains(execution)) {
            let Some((run, _)) = indexes.execution(execution) else { continue };
            let Some(live) = machine.tables().live_run(run)? else { continue };
            if let LiveState::Executing { since, .. } = live.state
                && now.since(since) > AUDIT_SPARES
            {
                missing.push(execution);
            }
        }
        drop(machine);
        if !missing.is_empty() && !planted::is(Bug::LostPushStaysLost) {
            self.tell(session, ToTracker::Ask(missing));
        }
        Ok(())
    }

    /// Sends a session the drain state and concurrency that operators have set for its TaskTracker.
    pub(super) fn tell_holds(&mut self, session: SessionId) -> Result<(), BaseError> {
        let row = {
            let machine = self.machine.read();
            let tables = machine.tables();
            match tables.indexes().session(session) {
                Some((group, who)) => tables.tracker_row(group, who)?,
                None => None,
            }
        };
        if let Some(row) = row.filter(|row| row.session == session) {
            holds(&row).into_iter().for_each(|message| self.tell(session, message));
        }
        Ok(())
    }

    /// Returns the executions that still belong to this session.
    fn held(&self, session: SessionId, executions: Vec<ExecutionId>) -> Vec<ExecutionId> {
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        let is_held = |id: &ExecutionId| indexes.execution(*id).is_some_and(|(_, holder)| holder == session);
        executions.into_iter().filter(is_held).collect()
    }

    pub(super) fn detach(&mut self, now: Instant, stream: u64) {
        if let Some(session) = self.by_stream.get(&stream).copied() {
            self.close_stream(session);
            self.dispatcher.step(now, Event::Detached { session, stream });
        }
    }

    /// Removes a session's stream. Messages from it that have not been processed yet are ignored.
    fn close_stream(&mut self, session: SessionId) -> Option<Stream> {
        let stream = self.streams.remove(&session)?;
        self.by_stream.remove(&stream.number);
        Some(stream)
    }

    pub(super) fn propose_offline(&mut self, session: SessionId, reason: OfflineReason) {
        self.ending.insert(session);
        let command = Command::TrackerOffline(TrackerOffline { session, reason });
        self.lanes.push(Lane::Drain, command, Origin::Offline { session, reason });
    }

    pub(super) fn attach(
        &mut self,
        now: Instant,
        session: SessionId,
        attaching: Attaching,
    ) -> Result<(), BaseError> {
        failpoint!("leader::before_welcome");
        let Attaching { hello, outbox, stream } = attaching;
        if self.streams.get(&session).is_some_and(|open| open.stream_number > hello.stream_number) {
            // The hello of a newer stream overtook this one while it was being relayed.
            send(&outbox, ToTracker::Refused(Refused::Replaced));
            return Ok(());
        }
        if outbox.is_closed() {
            // The stream has closed in the meantime. The session stays online until its heartbeat timeout
            // expires.
            self.dispatcher.step(now, Event::Known { session, node_group: hello.node_group });
            return Ok(());
        }
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        let held: BTreeSet<ExecutionId> = hello.running.union(&hello.owed).copied().collect();
        send(&outbox, ToTracker::Welcome { session, term: self.term });
        if let Some(row) = machine.tables().tracker_row(&hello.node_group, &hello.identity)? {
            // A welcome resets earlier overrides, so only the active ones need to be sent.
            let [drain, resize] = holds(&row);
            if row.drained.is_some() {
                send(&outbox, drain);
            }
            if row.slots.is_some() {
                send(&outbox, resize);
            }
        }
        for execution in &hello.running {
            let why = match machine.tables().indexes().execution(*execution) {
                Some((run, holder)) if holder == session => is_stopped(&machine, run)?
                    .then(|| machine.tables().why_stopped(run, *execution))
                    .transpose()?,
                Some(_) | None => Some("reclaimed".to_owned()),
            };
            if let Some(why) = why.filter(|_| !planted::is(Bug::TerminateIsSentOnce)) {
                send(&outbox, ToTracker::Terminate { execution: *execution, why });
            }
        }
        let missing = executions_of(&machine, session, |execution| !held.contains(&execution))?;
        let (stopped, wanted): (Vec<_>, Vec<_>) = missing.into_iter().partition(|(_, stopped)| *stopped);
        let pushes: Vec<Push> = wanted.into_iter().map(|(push, _)| push).collect();
        if !stopped.is_empty() {
            // These executions never started on the TaskTracker and must not start now.
            let executions = stopped.into_iter().map(|(push, _)| push.execution).collect();
            let reclaim = Reclaim { executions, reason: ReclaimReason::Unknown };
            self.lanes.push(Lane::Drain, Command::Reclaim(reclaim), Origin::Own);
        }
        if !pushes.is_empty() && !planted::is(Bug::LostPushStaysLost) {
            send(&outbox, ToTracker::Push { term: self.term, pushes });
        }
        let executing = machine.tables().indexes().executing_on(session);
        let attached = Attached {
            stream,
            node_group: hello.node_group.clone(),
            kinds: hello.kinds,
            capacity: hello.capacity,
        };
        self.dispatcher.step(now, Event::Attached { session, attached, executing });
        if hello.draining {
            self.dispatcher.step(now, Event::Accepting { session, accepting: false });
        }
        if let Some(old) = self.close_stream(session) {
            send(&old.outbox, ToTracker::Refused(Refused::Replaced));
        }
        self.streams.insert(session, Stream { number: stream, stream_number: hello.stream_number, outbox });
        self.by_stream.insert(stream, session);
        self.dirty.insert(hello.node_group);
        Ok(())
    }

    pub(super) fn started(&mut self, now: Instant, session: SessionId, asked: u32, pushes: Vec<Push>) {
        self.dispatcher.step(now, Event::Started { session, asked, pushes: pushes.clone() });
        // While the dispatch was in flight, its slots may have been counted as both requested and executing.
        self.mark_dirty_group_of(session);
        if !pushes.is_empty() {
            self.gathered.dispatched(self.machine.read().now(), &pushes);
            self.time_forgetting(now, session, pushes.len());
            failpoint!("leader::before_push");
            self.tell(session, ToTracker::Push { term: self.term, pushes });
        }
    }

    /// Adjusts the cleanup schedule after runs have started. At the retention limit, each start makes one old
    /// run purgeable. Cleanup is postponed instead if the runs come from a backlog and there is space to
    /// retain more.
    fn time_forgetting(&mut self, now: Instant, session: SessionId, started: usize) {
        let machine = self.machine.read();
        let tables = machine.tables();
        let Some((group, _)) = tables.indexes().session(session) else { return };
        let ready = tables.indexes().ready(group).map_or(0, ReadyGroup::len);
        let (kept, kept_max) = (tables.finished_runs(group), tables.meta().limits.finished_runs_max);
        let has_room =
            kept < kept_max.saturating_mul(KEPT_TIMES_MAX) && !self.disk_low.load(Ordering::Relaxed);
        if ready > BACKLOG_RUNS && has_room {
            self.expiring.put_off(now, started);
        } else if kept >= kept_max {
            self.expiring.outgrow(started);
        }
    }

    pub(super) fn mark_dirty_group_of(&mut self, session: SessionId) {
        let machine = self.machine.read();
        if let Some((group, _)) = machine.tables().indexes().session(session) {
            self.dirty.insert(group.clone());
        }
    }

    pub(super) fn end_session(&mut self, now: Instant, session: SessionId) {
        self.dispatcher.step(now, Event::Gone { session });
        if let Some(stream) = self.close_stream(session) {
            send(&stream.outbox, ToTracker::Refused(Refused::SessionEnded));
        }
    }

    /// Closes a session's stream, so that the TaskTracker sends a new hello. The session stays known, so its
    /// heartbeat timeout still applies.
    pub(super) fn break_stream(&mut self, now: Instant, session: SessionId) {
        if let Some(stream) = self.close_stream(session) {
            self.dispatcher.step(now, Event::Detached { session, stream: stream.number });
            send(&stream.outbox, ToTracker::Refused(Refused::SessionEnded));
        }
    }

    /// Sends a message if the session's stream is open. A stream that is not being read is closed, and the
    /// TaskTracker reconnects.
    pub(super) fn tell(&mut self, session: SessionId, message: ToTracker) {
        if let Some(stream) = self.streams.get(&session)
            && !send(&stream.outbox, message)
        {
            // Dropping the outbox ends the stream, and the TaskTracker then sends a new hello.
            self.unread.push(session);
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
fn holds(row: &TrackerRow) -> [ToTracker; 2] {
    let drained = row.drained.as_ref();
    let drain = ToTracker::Drain {
        draining: drained.is_some(),
        leave: drained.is_some_and(|drained| drained.leave),
        reason: drained.map(|drained| drained.hold.reason.clone()).unwrap_or_default(),
    };
    [drain, ToTracker::Resize(row.slots.unwrap_or(row.capacity))]
}

fn is_stopped(machine: &Machine, run: RunId) -> Result<bool, BaseError> {
    Ok(machine.tables().live_run(run)?.is_none_or(|live| live.stop.is_some()))
}

/// Rebuilds the pushes for a session's executions from the tables. Each comes with whether the execution was
/// asked to stop.
pub(super) fn executions_of(
    machine: &Machine,
    session: SessionId,
    wanted: impl Fn(ExecutionId) -> bool,
) -> Result<Vec<(Push, bool)>, BaseError> {
    let tables = machine.tables();
    let mut found = Vec::new();
    for execution in tables.indexes().executions_of(session).filter(|execution| wanted(*execution)) {
        let Some((run, _)) = tables.indexes().execution(execution) else { continue };
        let Some(live) = tables.live_run(run)? else { continue };
        let Some(spec) = tables.spec_of(run, &live)? else { continue };
        let push = Push {
            execution,
            run,
            spec,
            due: live.due,
            planned: live.planned(),
            start_by: live.start_by.filter(|_| live.executions == 1),
            attempt: live.executions,
            retries: live.retries,
            reclaims: live.reclaims,
        };
        found.push((push, live.stop.is_some()));
    }
    Ok(found)
}
