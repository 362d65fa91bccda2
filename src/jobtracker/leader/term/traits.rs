//! Acts on the traits that TaskTrackers declare in their hello.

use std::collections::BTreeSet;

use raftsman_domain::{ExecutionId, SessionId};
use raftsman_state_machine::BaseError;

use super::LeaderState;
use crate::session_messages::ToTracker;

impl LeaderState {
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
