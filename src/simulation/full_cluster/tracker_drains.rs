//! Drains of TaskTrackers: a deploy stops the process gracefully, or an operator drains it and may ask it to exit.
//!
//! `history` checks that a drained TaskTracker gets no run, even after a restart or a change of leader, and `guarantees` that an
//! interrupted execution uses no retry. This file checks that the cluster stops no execution because of a drain. After healing, a
//! TaskTracker that was asked to exit must do so, and its successor must stay.

use raftsman_domain::{ExecutionId, Millis};
use raftsman_state_machine::schema::command::{Drain, Undrain};
use raftsman_state_machine::{Command, ReadRows};

use super::trackers::KEEPALIVE;
use super::world::{SKEW, SimEvent, World};
use crate::coverage::RareEvent;
use crate::history::CheckFailure;
use crate::tracker::Ms;

/// The time in which the last messages of a process reach the leader, before its connection closes.
const CLOSES_WITHIN: Ms = 10;

/// What an operator asks of a drained TaskTracker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterDrain {
    Stays,
    Exits,
}

impl World {
    /// Sends SIGTERM to a TaskTracker whose drain timeout is `timeout`.
    pub(super) fn stop_tracker(&mut self, number: usize, timeout: Ms) -> Result<(), CheckFailure> {
        if !self.trackers[number].alive || self.is_frozen(number) {
            return Ok(());
        }
        self.covered("deploys of TaskTrackers");
        self.with_tracker(number, |tracker, now, actions| tracker.drain(now + timeout, actions))
    }

    pub(super) fn drain_tracker(&mut self, number: usize, then: AfterDrain) {
        self.covered("drains by an operator");
        let tracker = &self.trackers[number];
        let drain = Drain {
            node_group: tracker.node_group.clone(),
            identity: tracker.identity.clone(),
            by: "operator".to_owned(),
            reason: String::new(),
            leave: then == AfterDrain::Exits,
        };
        self.schedule_call(Command::Drain(drain), false);
    }

    pub(super) fn undrain_tracker(&mut self, number: usize) {
        let tracker = &self.trackers[number];
        let undrain = Undrain { node_group: tracker.node_group.clone(), identity: tracker.identity.clone() };
        self.schedule_call(Command::Undrain(undrain), false);
    }

    /// Returns whether the log has an operator's drain of this TaskTracker that has not been undone.
    pub(super) fn is_tracker_drained(&self, number: usize) -> bool {
        let tracker = &self.trackers[number];
        self.history.drained.contains(&(tracker.node_group.clone(), tracker.identity.clone()))
    }

    /// Undrains the TaskTrackers, except those that have yet to exit.
    pub(super) fn undrain_remaining_trackers(&mut self) {
        for number in 0..self.trackers.len() {
            if self.is_tracker_drained(number) && !self.must_exit(number) {
                self.undrain_tracker(number);
            }
        }
    }

    fn must_exit(&self, number: usize) -> bool {
        let tracker = &self.trackers[number];
        let row = self.applied_log.machine.tables().tracker(&tracker.node_group, &tracker.identity);
        row.expect("a disk in memory does not fail")
            .is_some_and(|row| row.drained.as_ref().is_some_and(|drained| drained.leave))
    }

    /// Ends the process of a TaskTracker that has finished its drain, and schedules its successor.
    pub(super) fn tracker_left(&mut self, number: usize) {
        self.history.count_event(RareEvent::Drains);
        if self.must_exit(number) {
            self.covered("TaskTrackers that exited at an operator's request");
        }
        if let Some(stream) = self.trackers[number].stream {
            let delay = if self.cut_until[number] > self.now { KEEPALIVE } else { CLOSES_WITHIN };
            self.after(delay, SimEvent::Detached { stream });
        }
        self.trackers[number].die();
        let delay = self.rng.between(200, 3_000);
        self.after(delay, SimEvent::Restart { tracker: number });
    }

    /// Checks the cluster's order to stop an execution.
    ///
    /// # Errors
    /// Fails if the TaskTracker is draining and the log has no other reason for the order.
    pub(super) fn check_stop_during_drain(
        &self,
        number: usize,
        execution: ExecutionId,
    ) -> Result<(), CheckFailure> {
        let is_draining = self.trackers[number].draining || self.is_tracker_drained(number);
        if is_draining && !self.history.may_be_stopped(execution, self.true_time() + Millis::new(SKEW)) {
            return Err(format!("execution {execution} was asked to stop because w{number} is draining"));
        }
        Ok(())
    }
}
