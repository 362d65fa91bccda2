//! Keeps routine operations from losing an at-most-once execution on its way to a TaskTracker.
//!
//! Such an execution is never pushed twice, so a lost push ends its run with an unknown outcome. The leader therefore returns
//! the executions that it never sent or that a leaving TaskTracker has not started, and waits for the others to arrive
//! before a planned transfer.

use std::collections::BTreeSet;
use std::time::Instant;

use raftsman_dispatch::Event;
use raftsman_domain::{ExecutionId, SessionId};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{OfflineReason, Return};
use raftsman_state_machine::schema::reply::Push;
use tokio::sync::watch;

use super::LeaderState;
use super::proposal::Origin;
use super::sessions::send;
use crate::leader::admission::controller::AdmissionQueue;
use crate::session_messages::ToTracker;

/// The leader's view of the dispatches that have not reached their TaskTrackers. Each stream lists its own pushes.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    /// The other ends of the `DispatchPause` values, which receive `true` once nothing is pending.
    pub(super) pauses: Vec<watch::Sender<bool>>,
    /// The executions whose return the leader has queued.
    returning: BTreeSet<ExecutionId>,
    /// The sessions that go offline once their dispatches in flight have been returned.
    leaving: BTreeSet<SessionId>,
}

impl LeaderState {
    /// Ends the pauses that were dropped, and notifies the others if every dispatch has arrived.
    pub(super) fn update_pauses(&mut self) {
        self.deliveries.pauses.retain(|pause| !pause.is_closed());
        if self.deliveries.pauses.iter().all(|pause| *pause.borrow()) {
            return;
        }
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        let mut pending =
            self.streams.values().flat_map(|stream| &stream.unconfirmed).chain(&self.deliveries.returning);
        if pending.all(|execution| indexes.execution(*execution).is_none())
            && indexes.sessions().all(|(session, _)| self.dispatcher.roster().reserved_of(session) == 0)
        {
            self.deliveries.pauses.iter().for_each(|pause| _ = pause.send_replace(true));
        }
    }

    /// Sends the pushes of a dispatch that has just been applied.
    pub(super) fn deliver(&mut self, session: SessionId, pushes: Vec<Push>) {
        let protected = pushes.iter().filter(|push| push.spec.extension.at_most_once);
        let protected: Vec<ExecutionId> = protected.map(|push| push.execution).collect();
        if let Some(stream) =
            self.streams.get_mut(&session).filter(|_| !self.deliveries.leaving.contains(&session))
        {
            if send(&stream.outbox, ToTracker::Push { term: self.term, pushes }) {
                return stream.unconfirmed.extend(protected);
            }
            self.stalled.push(session);
        }
        self.return_unstarted(protected);
    }

    /// Records the executions that a heartbeat lists, and drops those that have ended.
    pub(super) fn confirm_deliveries(&mut self, session: SessionId, running: &BTreeSet<ExecutionId>) {
        let Some(stream) = self.streams.get_mut(&session).filter(|stream| !stream.unconfirmed.is_empty())
        else {
            return;
        };
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        stream
            .unconfirmed
            .retain(|execution| !running.contains(execution) && indexes.execution(*execution).is_some());
    }

    /// Handles the last message of a TaskTracker, with which it returns the executions after `highest_started`.
    pub(super) fn leave(&mut self, now: Instant, session: SessionId, highest_started: Option<ExecutionId>) {
        self.dispatcher.step(now, Event::Accepting { session, accepting: false });
        if let Some(highest) = highest_started {
            self.return_pushes_after(session, highest);
        }
        self.deliveries.leaving.insert(session);
    }

    pub(super) fn return_pushes_after(&mut self, session: SessionId, highest: ExecutionId) {
        if let Some(stream) = self.streams.get_mut(&session) {
            let unstarted =
                stream.unconfirmed.iter().copied().filter(|execution| *execution > highest).collect();
            stream.unconfirmed.retain(|execution| *execution <= highest);
            self.return_unstarted(unstarted);
        }
    }

    /// Takes the sessions that have left offline. Doing so behind a dispatch in flight would reclaim its executions.
    pub(super) fn finish_leaving(&mut self) {
        for session in std::mem::take(&mut self.deliveries.leaving) {
            if self.dispatcher.roster().reserved_of(session) == 0 {
                self.propose_offline(session, OfflineReason::Left);
            } else {
                self.deliveries.leaving.insert(session);
            }
        }
    }

    fn return_unstarted(&mut self, executions: Vec<ExecutionId>) {
        if executions.is_empty() {
            return;
        }
        let machine = self.machine.read();
        self.deliveries
            .returning
            .retain(|execution| machine.tables().indexes().execution(*execution).is_some());
        self.deliveries.returning.extend(&executions);
        let command = Command::Return(Return { executions, started: false });
        self.queues.push(AdmissionQueue::Completion, command, Origin::Internal);
    }
}
