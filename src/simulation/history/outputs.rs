//! Tracks the items and steps that executions emit, and checks that they take effect only after a success.

use raftsman_domain::{Action, ExecutionId, Parent, RunId};
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::reply::{Push, Rejection};
use raftsman_state_machine::schema::workflow::Emit;

use super::{CheckFailure, ExecutionEnd, History};
use crate::coverage::RareEvent;

/// What the cluster has accepted from one execution.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Output {
    pub(crate) items: usize,
    pub(crate) has_steps: bool,
}

impl History {
    /// Checks that only a current execution can emit, and that a repeated item is stored once.
    pub(super) fn emitted(&mut self, emit: &Emit, reply: &Reply) -> Result<(), CheckFailure> {
        let execution = emit.execution;
        if self.executions.get(&execution).is_none_or(|known| known.end.is_some()) {
            return match reply {
                Reply::Rejected(Rejection::UnknownExecution(_)) => Ok(()),
                other => Err(format!("execution {execution} had ended, but its emit returned {other:?}")),
            };
        }
        self.producers.extend(emit.items.iter().map(|item| (item.payload.clone(), execution)));
        let output = self.outputs.entry(execution).or_default();
        output.items = output.items.max(emit.first as usize + emit.items.len());
        output.has_steps |= emit.steps.is_some();
        match reply {
            Reply::Emitted(items) if *items as usize == output.items => Ok(()),
            other => Err(format!("execution {execution} has emitted {output:?}, but got {other:?}")),
        }
    }

    /// Checks that a child's item and its step do not come from an execution that has not succeeded.
    pub(super) fn check_origin(&mut self, push: &Push, place: &Parent) -> Result<(), CheckFailure> {
        if let Some(producer) = self.producers.get(&push.spec.payload).copied() {
            if !self.is_success(producer) {
                return Err(format!("it received an item of execution {producer}, which has not succeeded"));
            }
            self.counts.add(RareEvent::ItemChildren, u64::from(place.run == place.root));
        }
        if self.children.contains_key(&place.run) {
            if !self.published(place.run).has_steps {
                return Err(format!("its parent {} has not succeeded with steps", place.run));
            }
            self.check_not_cancelled(place.run)?;
            self.count_event(RareEvent::ReturnedChildren);
        }
        Ok(())
    }

    /// Returns the output of the run's successful execution. It is empty if there is none.
    pub(crate) fn published(&self, run: RunId) -> Output {
        let last = self.executions_by_run.get(&run).and_then(|executions| executions.last());
        let succeeded = last.filter(|execution| self.is_success(**execution));
        succeeded.and_then(|execution| self.outputs.get(execution)).copied().unwrap_or_default()
    }

    fn is_success(&self, execution: ExecutionId) -> bool {
        self.executions[&execution].end == Some(ExecutionEnd::Completed(Action::ExecuteSuccess))
    }
}
