//! Acts on the traits that TaskTrackers declare in their hello.

use std::collections::BTreeSet;
use std::time::Instant;

use raftsman_domain::{ExecutionId, SessionId};
use raftsman_state_machine::BaseError;
use raftsman_state_machine::schema::level::Rule;

use super::LeaderState;
use crate::session_messages::ToTracker;

impl LeaderState {
    pub(super) fn stores_traits(&self) -> bool {
        Rule::TrackersDeclareTraits.applies_at(self.machine.read().feature_level())
    }

    /// Once the upgrade is finished, makes the TaskTrackers whose traits were ignored send a new hello. They keep their sessions and
    /// executions. A stream stays open while an at-most-once push is in transit on it.
    pub(super) fn request_traits(&mut self, now: Instant) {
        if self.ignored_traits.is_empty() || !self.stores_traits() {
            return;
        }
        let can_close =
            |session: &&SessionId| self.streams.get(session).is_some_and(|it| it.unconfirmed.is_empty());
        for session in Vec::from_iter(self.ignored_traits.iter().filter(can_close).copied()) {
            self.break_stream(now, session);
        }
    }

    /// Stops the reclaimed at-most-once executions whose jobs were cancelled or deleted since the hello. The tables produce no
    /// effect for them, because their runs have ended.
    pub(super) fn stop_unwanted_executions(
        &mut self,
        session: SessionId,
        running: &BTreeSet<ExecutionId>,
    ) -> Result<(), BaseError> {
        let Some(stream) = self.streams.get_mut(&session) else { return Ok(()) };
        let mut unwanted = Vec::new();
        for (execution, run) in std::mem::take(&mut stream.continuing) {
            if !self.machine.read().tables().may_continue(run, execution)? {
                unwanted.push(execution);
            } else if running.contains(&execution) {
                stream.continuing.push((execution, run));
            }
        }
        for execution in unwanted {
            self.send_to(session, ToTracker::Terminate { execution, why: "cancelled".into() });
        }
        Ok(())
    }
}
