//! Checks the fencing of checkpoint calls and the deduplication of signals, and tracks which executions end in a wait.

use raftsman_domain::RunId;
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, Signal, WriteCheckpoint};
use raftsman_state_machine::schema::command::RequestKey;
use raftsman_state_machine::schema::reply::Rejection;

use super::{CheckFailure, ExecutionEnd, History, RequestIdentity};
use crate::coverage::RareEvent;

impl History {
    pub(super) fn checkpointed(
        &mut self,
        write: &WriteCheckpoint,
        reply: &Reply,
    ) -> Result<(), CheckFailure> {
        let execution = write.execution;
        match (self.executions[&execution].end, reply) {
            (Some(_), Reply::Rejected(Rejection::UnknownExecution(_))) => {
                self.count_event(RareEvent::FencedCheckpoints)
            }
            (None, Reply::Checkpointed(reply)) => {
                self.resumable.insert(self.executions[&execution].run.job);
                self.parking.extend(reply.park.then_some(execution));
                if matches!(write.operation, CheckpointOperation::AtMostOnce) {
                    self.executions.get_mut(&execution).expect("the execution is known").is_at_most_once =
                        true;
                }
            }
            (None, Reply::Rejected(Rejection::Checkpoint(_))) => {}
            (end, _) => {
                return Err(format!(
                    "execution {execution} has the end {end:?}, but its checkpoint call returned {reply:?}"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn signalled(&mut self, signal: &Signal, reply: &Reply) -> Result<(), CheckFailure> {
        if let RequestKey::Id { id, .. } = &signal.request
            && matches!(reply, Reply::Rejected(_))
            && !self.replies.contains_key(&RequestIdentity::Id(id.clone()))
        {
            return Ok(());
        }
        if !self.is_first(&signal.request, reply)? {
            self.count_event(RareEvent::DuplicateSignals);
        }
        Ok(())
    }

    /// Returns the number of results that parked the run. They use no retry.
    pub(crate) fn parks(&self, run: RunId) -> usize {
        let executions = self.executions_by_run.get(&run).into_iter().flatten();
        let parking = executions.filter(|execution| self.parking.contains(execution));
        parking
            .filter(|execution| matches!(self.executions[execution].end, Some(ExecutionEnd::Completed(_))))
            .count()
    }
}
