//! Keeps a replaced leader from giving a final answer about an execution of its successor.

use raftsman_domain::ExecutionId;

use super::JobTracker;

impl JobTracker {
    /// Whether this node must [catch up](JobTracker::linearize) before it answers a report about the execution.
    ///
    /// Behind a balancer, a report can reach a leader that does not know yet that it was replaced. It would take an execution that its
    /// successor has started for a guess, and the TaskTracker would drop the result for good.
    pub fn is_behind_execution(&self, execution: ExecutionId) -> bool {
        self.with_state(|machine| {
            let meta = machine.tables().meta();
            execution.0.index() > meta.id_base + meta.applied
        })
    }
}
