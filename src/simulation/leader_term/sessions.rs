//! The simulated leader's handling of TaskTracker sessions: hellos, stream messages, reconciliation of
//! running executions, and disconnects.

use std::collections::BTreeSet;

use raftsman_dispatch::recovery::{executions_of, is_stopped};
use raftsman_dispatch::{Attachment, Event};
use raftsman_domain::{ExecutionId, Millis, SessionId};
use raftsman_state_machine::schema::command::{
    BizLog, Complete, OfflineReason, Reclaim, ReclaimReason, Return, TrackerOffline, TrackerOnline,
};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::ActiveState;
use raftsman_state_machine::{Command, StateMachine};

use super::{LeaderTerm, Now, Origin, Output};
use crate::tracker::{FromTracker, Hello, ToTracker};

const RECONCILE_EVERY: u64 = 4;
/// Reconciliation ignores executions dispatched within this time, because their push may still be in flight.
const RECONCILE_GRACE: Millis = Millis::from_secs(2);

impl LeaderTerm {
    pub(crate) fn receive(&mut self, now: Now, machine: &StateMachine, stream: u64, message: FromTracker) {
        if let FromTracker::Hello(hello) = message {
            return self.hello(machine, hello, stream);
        }
        let Some(session) = self.by_stream.get(&stream).copied() else { return };
        self.dispatcher.step(now.instant, Event::MessageReceived { session });
        match message {
            FromTracker::Hello(_) => {}
            FromTracker::Completed(results) => {
                let executions = results.iter().map(|result| result.execution).collect();
                let origin = Origin::Completed { session, executions };
                self.urgent.push_back((Command::Complete(Complete { results }), origin));
            }
            FromTracker::Returned(executions, started) => {
                self.dispatcher.step(now.instant, Event::Returned { session });
                let origin = Origin::Completed { session, executions: executions.clone() };
                self.urgent.push_back((Command::Return(Return { executions, started }), origin));
            }
            FromTracker::Heartbeat { sequence, running } => {
                if sequence.is_multiple_of(RECONCILE_EVERY) {
                    self.reconcile(machine, session, &running);
                }
                self.send(session, ToTracker::HeartbeatAck(sequence));
            }
            FromTracker::Unknown(executions) => {
                let indexes = machine.tables().indexes();
                let held = |id: &ExecutionId| indexes.execution(*id).is_some_and(|(_, by)| by == session);
                let executions: Vec<ExecutionId> = executions.into_iter().filter(held).collect();
                let origin = Origin::Completed { session, executions: executions.clone() };
                let reason = ReclaimReason::Unknown;
                self.urgent.push_back((Command::Reclaim(Reclaim { executions, reason }), origin));
            }
            FromTracker::BizLogs(lines) => {
                self.requests.push_back((Command::BizLog(BizLog { lines }), Origin::Own));
            }
            FromTracker::Accepting(accepting) => {
                self.dispatcher.step(now.instant, Event::Accepting { session, accepting });
                self.mark_dirty(machine, session);
            }
            FromTracker::Left => self.propose_offline(session, OfflineReason::Left),
        }
    }

    fn hello(&mut self, machine: &StateMachine, hello: Hello, stream: u64) {
        let known = machine.tables().tracker_row(&hello.node_group, &hello.identity).expect("memory");
        let rival =
            known.filter(|row| row.is_online() && row.incarnation != hello.start).map(|row| row.session);
        if rival.is_some_and(|session| self.dispatcher.roster().is_attached(session)) {
            self.rejected_hellos += 1;
            self.out.push(Output::Send(stream, ToTracker::Rejected));
            return;
        }
        let command = Command::TrackerOnline(TrackerOnline {
            node_group: hello.node_group.clone(),
            identity: hello.identity.clone(),
            incarnation: hello.start,
            capacity: hello.capacity,
            kinds: hello.kinds.iter().cloned().collect(),
            held_executions: hello.running.union(&hello.unacked).copied().collect(),
        });
        self.urgent.push_back((command, Origin::Hello { hello: Box::new(hello), stream }));
    }

    fn reconcile(&mut self, machine: &StateMachine, session: SessionId, running: &BTreeSet<ExecutionId>) {
        let (indexes, now) = (machine.tables().indexes(), machine.now());
        let is_old = |execution: &ExecutionId| {
            let run = indexes.execution(*execution).map(|(run, _)| run);
            let active = run.and_then(|run| machine.tables().active_run(run).expect("memory"));
            active.is_some_and(|active| match active.state {
                ActiveState::Executing { since, .. } => now.since(since) > RECONCILE_GRACE,
                ActiveState::Waiting { .. }
                | ActiveState::Ready { .. }
                | ActiveState::Suspended { .. }
                | ActiveState::Parent(_) => false,
            })
        };
        let missing: Vec<ExecutionId> =
            indexes.executions_of(session).filter(|id| !running.contains(id) && is_old(id)).collect();
        if !missing.is_empty() {
            self.send(session, ToTracker::Ask(missing));
        }
    }

    pub(super) fn attach(
        &mut self,
        now: Now,
        machine: &StateMachine,
        session: SessionId,
        hello: Hello,
        stream: u64,
    ) {
        let held: BTreeSet<ExecutionId> = hello.running.union(&hello.unacked).copied().collect();
        self.out.push(Output::Send(stream, ToTracker::Welcome { term: self.term }));
        for execution in &hello.running {
            let is_wanted = match machine.tables().indexes().execution(*execution) {
                Some((run, holder)) if holder == session => {
                    !is_stopped(machine, run).expect("memory does not fail")
                }
                Some(_) | None => false,
            };
            if !is_wanted {
                self.out.push(Output::Send(stream, ToTracker::Terminate(*execution)));
            }
        }
        let missing = executions_of(machine, session, |execution| !held.contains(&execution))
            .expect("memory does not fail");
        let (stopped, wanted): (Vec<_>, Vec<_>) = missing.into_iter().partition(|(_, stopped)| *stopped);
        if !stopped.is_empty() {
            let executions = stopped.into_iter().map(|(push, _)| push.execution).collect();
            let reclaim = Reclaim { executions, reason: ReclaimReason::Unknown };
            self.urgent.push_back((Command::Reclaim(reclaim), Origin::Own));
        }
        let pushes: Vec<Push> = wanted.into_iter().map(|(push, _)| push).collect();
        self.pushed_again += pushes.len() as u64;
        if !pushes.is_empty() {
            self.out.push(Output::Send(stream, ToTracker::Push { term: self.term, pushes }));
        }
        let executing = machine.tables().indexes().executing_on(session);
        let attached = Attachment {
            stream,
            node_group: hello.node_group.clone(),
            kinds: hello.kinds,
            capacity: hello.capacity,
        };
        self.dispatcher.step(now.instant, Event::Attached { session, attached, executing });
        if hello.draining {
            self.dispatcher.step(now.instant, Event::Accepting { session, accepting: false });
        }
        if let Some(old) = self.close_stream(session) {
            self.out.push(Output::Close(old));
        }
        self.streams.insert(session, stream);
        self.by_stream.insert(stream, session);
        self.dirty.insert(hello.node_group);
    }

    pub(crate) fn detached(&mut self, now: Now, stream: u64) {
        if let Some(session) = self.by_stream.get(&stream).copied() {
            self.close_stream(session);
            self.dispatcher.step(now.instant, Event::Detached { session, stream });
        }
    }

    fn close_stream(&mut self, session: SessionId) -> Option<u64> {
        let stream = self.streams.remove(&session)?;
        self.by_stream.remove(&stream);
        Some(stream)
    }

    pub(super) fn propose_offline(&mut self, session: SessionId, reason: OfflineReason) {
        self.ending.insert(session);
        let command = Command::TrackerOffline(TrackerOffline { session, reason });
        self.urgent.push_back((command, Origin::Offline(session)));
    }

    pub(super) fn end_session(&mut self, now: Now, session: SessionId) {
        self.dirty.extend(self.dispatcher.roster().group_of(session).cloned());
        self.dispatcher.step(now.instant, Event::Offline { session });
        if let Some(stream) = self.close_stream(session) {
            self.out.push(Output::Send(stream, ToTracker::Rejected));
        }
    }

    pub(super) fn send(&mut self, session: SessionId, message: ToTracker) {
        if let Some(stream) = self.streams.get(&session) {
            self.out.push(Output::Send(*stream, message));
        }
    }
}
