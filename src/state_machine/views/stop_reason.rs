//! Finds the reason that is sent to a TaskTracker when an execution must stop.

use raftsman_domain::{ExecutionId, RunId};

use crate::ReadRows;
use crate::schema::row::{ActiveRun, LoggedOperation, StopReason};
use crate::schema::workflow::Halt;
use crate::tables::base_store::BaseError;
use crate::tables::state::Tables;

impl Tables {
    /// Returns the reason that the requester of the stop gave, or a default text.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn stop_reason(&self, run: RunId, execution: ExecutionId) -> Result<String, BaseError> {
        let active = self.active_run(run)?;
        let active =
            active.filter(|active| active.execution().is_some_and(|(current, _)| current == execution));
        let Some((active, stop)) = active.and_then(|active| active.stop.map(|stop| (active, stop))) else {
            return Ok("reclaimed".to_owned());
        };
        let reason = match self.given_reason(run, stop, execution)? {
            Some(reason) => Some(reason).filter(|reason| !reason.is_empty()),
            None => self.inherited_reason(&active)?,
        };
        let otherwise = if stop == StopReason::Terminate { "by an operator" } else { "cancelled" };
        Ok(reason.unwrap_or_else(|| otherwise.to_owned()))
    }

    /// Returns the requester's reason, or `None` if the stop was not requested for this run itself.
    fn given_reason(
        &self,
        run: RunId,
        stop: StopReason,
        execution: ExecutionId,
    ) -> Result<Option<String>, BaseError> {
        let (about, operation) = match stop {
            StopReason::Terminate => (run, LoggedOperation::Terminated(execution)),
            StopReason::Cancel => (RunId::of_whole(run.job), LoggedOperation::Cancelled),
        };
        Ok(self.last_operation(about, operation)?.map(|(_, requester)| requester.reason))
    }

    /// Describes the event in the child's ancestors that stops it. The outermost one is the cause of the others.
    fn inherited_reason(&self, child: &ActiveRun) -> Result<Option<String>, BaseError> {
        let (mut next, mut reason) = (child.extension.child.clone(), None);
        while let Some(link) = next {
            let run = link.parent;
            let Some(parent) = self.active_run(run)? else { break };
            if let Some(stop) = parent.stop {
                let verb = if stop == StopReason::Terminate { "terminated" } else { "cancelled" };
                let given =
                    self.given_reason(run, stop, ExecutionId(link.workflow.node))?.unwrap_or_default();
                let separator = if given.is_empty() { "" } else { ": " };
                reason = Some(format!("its workflow {run} was {verb}{separator}{given}"));
            } else if let Some(halt) = self.workflow(link.workflow)?.and_then(|row| row.halt.clone()) {
                reason = Some(match halt {
                    Halt::Failure(step) => format!("step {step} of its workflow {run} failed"),
                    Halt::Parent => format!("its workflow {run} was stopped"),
                    Halt::Requested => {
                        let given =
                            self.given_reason(run, StopReason::Terminate, ExecutionId(link.workflow.node))?;
                        let detail =
                            given.filter(|given| !given.is_empty()).map(|given| format!(": {given}"));
                        format!("its workflow {run} was terminated{}", detail.unwrap_or_default())
                    }
                    Halt::Timeout => format!("its workflow {run} timed out"),
                    Halt::Restore => format!("its workflow {run} was stopped by a restore"),
                });
            }
            next = parent.extension.child.clone();
        }
        Ok(reason)
    }
}
