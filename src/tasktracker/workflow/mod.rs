//! The part of a [`JobContext`] that concerns workflows: the execution's position, the items and steps that it sends,
//! and the results of its predecessors.
//!
//! `output` batches items, `inputs` pages through results, and `link` carries both to and from the cluster.

mod inputs;
mod link;
mod output;
#[cfg(feature = "cli")]
mod step_text;
#[cfg(test)]
mod tests;

use raftsman_domain::workflow::{ITEM_KEY_PARAM, SHARD_INDEX_PARAM, SHARD_TOTAL_PARAM};
use raftsman_domain::{Item, OnFailure};
use raftsman_protocol::payload::encode;
use raftsman_protocol::pb;
use raftsman_protocol::workflow::on_failure_to_pb;
use serde::Serialize;

use super::{JobContext, JobResult};

#[cfg(feature = "cli")]
pub(super) use inputs::MaskedInput;
pub use inputs::{Input, Inputs};
pub(super) use link::{InMemory, LinkError, WorkflowLink};
pub(super) use output::OutputSlot;
#[cfg(feature = "cli")]
pub use step_text::StepParser;
#[cfg(feature = "cli")]
pub(super) use step_text::{STEP_TEXT_BYTES_MAX, parse_json_steps, return_step_text};

/// The position of a child among the children of a fan-out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// Starts at 0.
    pub index: u32,
    pub total: u32,
}

impl JobContext {
    /// Returns the name of the step that created the job, or `None` if the job is not part of a workflow.
    pub fn step(&self) -> Option<&str> {
        self.parent().map(|parent| parent.step.as_str())
    }

    /// Returns the position of the job in its workflow, or `None` if it is not part of one.
    pub fn parent(&self) -> Option<&pb::Parent> {
        self.push.parent.as_ref()
    }

    /// Returns which child of a fan-out this job is, or `None` if it does not belong to one.
    pub fn shard(&self) -> Option<Shard> {
        let number = |param: &str| self.params().get(param)?.parse::<u32>().ok();
        Some(Shard { index: number(SHARD_INDEX_PARAM)?, total: number(SHARD_TOTAL_PARAM)? })
    }

    /// Returns the key of the item that is this job's payload, if it has one.
    pub fn item_key(&self) -> Option<&str> {
        self.params().get(ITEM_KEY_PARAM).map(String::as_str).filter(|key| !key.is_empty())
    }

    /// Emits an item, whose JSON encoding becomes the payload of one child of a fan-out. Items take effect only if
    /// this execution succeeds. They are sent in batches, and the call waits while a full batch is being sent.
    ///
    /// # Errors
    /// If the item is invalid, the cluster rejects a batch, or the execution is stopped while the cluster is
    /// unreachable. The execution then cannot succeed, even if the runner ignores the error.
    pub async fn emit(&self, payload: impl Serialize) -> JobResult {
        self.emit_keyed(String::new(), payload).await
    }

    /// Like [`JobContext::emit`], with a key of at most 256 bytes for display and sticky routing.
    ///
    /// # Errors
    /// See [`JobContext::emit`].
    pub async fn emit_keyed(&self, key: impl Into<String>, payload: impl Serialize) -> JobResult {
        let encoded = encode(&payload);
        match encoded {
            Ok(json) => self.emit_raw(Item { payload: json.into(), key: key.into() }).await,
            Err(error) => {
                let mut output = self.stop.output.lock().await;
                Err(output.reject(format!("an item cannot be written as JSON: {error}")))
            }
        }
    }

    /// Like [`JobContext::emit`], with the payload as bytes.
    ///
    /// # Errors
    /// See [`JobContext::emit`].
    pub async fn emit_raw(&self, item: Item) -> JobResult {
        self.check_outside_once()?;
        self.stop.output.lock().await.add(self, item).await
    }

    /// Makes the run continue with these steps if this execution succeeds. They replace the steps of an earlier call.
    /// If they are invalid or exceed the job's `may_spawn`, the run fails.
    pub async fn return_steps(&self, steps: impl IntoIterator<Item = impl Into<pb::Step>>) {
        self.return_steps_with(steps, OnFailure::Continue).await;
    }

    /// Like [`JobContext::return_steps`], and sets what happens to the other steps when one fails.
    pub async fn return_steps_with(
        &self,
        steps: impl IntoIterator<Item = impl Into<pb::Step>>,
        on_failure: OnFailure,
    ) {
        let steps: Vec<pb::Step> = steps.into_iter().map(Into::into).collect();
        if self.check_outside_once().is_ok() {
            self.stop.output.lock().await.set_steps(steps, on_failure_to_pb(on_failure));
        }
    }

    /// Returns the outcomes of the children of all predecessors of this job's step, ordered by step and index. There
    /// are none if the job is not part of a workflow.
    pub fn inputs(&self) -> Inputs {
        self.inputs_of("")
    }

    /// Like [`JobContext::inputs`], but only for one predecessor.
    pub fn inputs_of(&self, step: impl Into<String>) -> Inputs {
        Inputs::new(self.clone(), step.into())
    }

    /// Sends the remaining items and the steps. Success may be reported only after this has succeeded.
    pub(super) async fn finish_output(&self) -> JobResult {
        if !self.stop.output.is_used() {
            return Ok(());
        }
        self.stop.checkpoints.overrule(Ok(()))?;
        // The box keeps the state of the call out of the future of every other execution.
        Box::pin(async { self.stop.output.lock().await.finish(self).await }).await
    }
}
