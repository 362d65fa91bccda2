//! Handles the executions of TaskTrackers that the leader has lost.
//!
//! At-most-once executions stay out of contact up to a limit. A TaskTracker that returns after it may still run them, and its row
//! lists those for as long as it reports them. The other executions of a TaskTracker that was shutting down count as interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_dispatch::DispatchConfig;
use raftsman_domain::{ExecutionId, SessionId};
use raftsman_state_machine::schema::command::{Reclaim, ReclaimReason, Return};
use raftsman_state_machine::schema::level::Rule;
use raftsman_state_machine::schema::row::TrackerState;
use raftsman_state_machine::{BaseError, Command, Indexes, StateMachine};

use super::LeaderState;
use super::proposal::Origin;
use crate::leader::admission::controller::AdmissionQueue;
use crate::session_messages::ToTracker;

/// The offline sessions that have executions, with the times at which those are reclaimed.
#[derive(Debug)]
pub(super) struct OutOfContact {
    timeouts: DispatchConfig,
    deadlines: BTreeMap<SessionId, Instant>,
}

impl OutOfContact {
    /// Continues the waits of the previous leader.
    pub(super) fn recover(timeouts: DispatchConfig, machine: &StateMachine, now: Instant) -> OutOfContact {
        let indexes = machine.tables().indexes();
        let mut waits = OutOfContact { timeouts, deadlines: BTreeMap::new() };
        for (session, _) in indexes.sessions().filter(|(session, _)| indexes.executing_on(*session) > 0) {
            if let Some(row) = indexes.tracker_of(session).filter(|row| !row.is_online()) {
                let waited = Duration::from(machine.now().since(row.since));
                waits.deadlines.insert(session, now + timeouts.out_of_contact_max.saturating_sub(waited));
            }
        }
        waits.allow_reconnects(now);
        waits
    }

    pub(super) fn on_offline(&mut self, now: Instant, session: SessionId) {
        self.deadlines.insert(session, now + self.timeouts.out_of_contact_max);
    }

    /// Gives the TaskTrackers time to reach a leader that is new or was paused.
    pub(super) fn allow_reconnects(&mut self, now: Instant) {
        let earliest = now + self.timeouts.reclaim_after;
        self.deadlines.values_mut().for_each(|deadline| *deadline = earliest.max(*deadline));
    }

    /// Returns the executions that have waited for too long.
    fn overdue(&mut self, indexes: &Indexes, now: Instant) -> Vec<ExecutionId> {
        self.deadlines.retain(|session, _| indexes.executing_on(*session) > 0);
        let sessions = self.deadlines.iter().filter(|(_, deadline)| **deadline <= now);
        sessions.flat_map(|(session, _)| indexes.executions_of(*session)).collect()
    }
}

impl LeaderState {
    pub(super) fn reclaim_overdue_executions(&mut self, now: Instant) {
        let executions = self.out_of_contact.overdue(self.machine.read().tables().indexes(), now);
        if !executions.is_empty() {
            let command = Command::Reclaim(Reclaim { executions, reason: ReclaimReason::TrackerSilent });
            self.queues.push(AdmissionQueue::Completion, command, Origin::Internal);
        }
    }

    /// Returns the executions of a lost session that was shutting down, unless its successor holds them. A deploy that kills a
    /// process says nothing about its jobs, so it must use none of their reclaims.
    pub(super) fn return_drained_executions(&mut self, session: SessionId, held: &BTreeSet<ExecutionId>) {
        let machine = self.machine.read();
        let tables = machine.tables();
        if tables.indexes().tracker_of(session).is_none_or(|row| row.state != TrackerState::Stopping) {
            return;
        }
        let is_lost = |id: &ExecutionId| !held.contains(id) && !tables.is_at_most_once(*id).unwrap_or(true);
        let executions = Vec::from_iter(tables.indexes().executions_of(session).filter(is_lost));
        if !executions.is_empty() {
            let command = Command::Return(Return { executions, started: true });
            self.queues.push(AdmissionQueue::Completion, command, Origin::Internal);
        }
    }

    /// Compares a heartbeat with the lost executions of its TaskTracker. It stops those whose jobs were cancelled or deleted, for
    /// which the tables produce no effect, and records that the others have ended, so that their runs can be retried.
    pub(super) fn check_lost_executions(
        &mut self,
        session: SessionId,
        running: &BTreeSet<ExecutionId>,
    ) -> Result<(), BaseError> {
        let machine = self.machine.read();
        let tables = machine.tables();
        let Some(row) = tables.indexes().tracker_of(session) else { return Ok(()) };
        let (mut unwanted, mut has_ended) = (Vec::new(), false);
        for &(execution, run) in &row.extension.lost_executions {
            if !running.contains(&execution) {
                has_ended = Rule::AtMostOnceOutlastsSilence.applies_at(machine.feature_level());
            } else if tables.indexes().execution(execution).is_none()
                && !tables.may_continue(run, execution)?
            {
                unwanted.push(execution);
            }
        }
        let capacity = row.capacity;
        drop(machine);
        for execution in unwanted {
            self.send_to(session, ToTracker::Terminate { execution, why: "cancelled".into() });
        }
        if has_ended {
            self.repeat_hello(session, capacity, |execution| running.contains(execution));
        }
        Ok(())
    }
}
