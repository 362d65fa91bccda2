//! Reads the outcomes of a step's predecessors, one page at a time.

use std::collections::VecDeque;

use bytes::Bytes;
use raftsman_domain::Outcome;
use raftsman_protocol::payload::decode_result;
use raftsman_protocol::pb;
use serde::de::DeserializeOwned;

use crate::{JobContext, JobError, JobResult};

/// The largest page that the cluster returns.
const PAGE_SIZE: i32 = 1000;

/// The outcome of one child of a predecessor.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Input {
    /// The name of the predecessor.
    pub step: String,
    /// The index among the predecessor's children, starting at 0.
    pub index: u32,
    /// The key of the child's item, or the TaskTracker of a broadcast. It may be empty.
    pub key: String,
    /// The child's final state.
    pub state: pb::RunState,
    /// The value that the child returned.
    pub result: Bytes,
    /// The start of the child's error message.
    pub error: String,
}

impl Input {
    pub fn is_success(&self) -> bool {
        self.state == pb::RunState::Succeeded
    }

    /// Whether a part of the result was removed, because it exceeded the limit of 64 KiB.
    pub fn is_cut(&self) -> bool {
        Outcome::is_cut(&self.result)
    }

    /// Whether a secret in the result was masked, so that it is not what the child has returned.
    pub fn is_masked(&self) -> bool {
        Outcome::is_masked(&self.result)
    }

    /// Decodes the result of a typed runner.
    ///
    /// # Errors
    /// [`JobError::Fail`] if the child has not succeeded, or if its result was cut or masked or is not valid JSON for `T`,
    /// because a retry would read the same result.
    pub fn result<T: DeserializeOwned>(&self) -> JobResult<T> {
        if !self.is_success() {
            return Err(JobError::fail(format!(
                "child {} of step {} has no result, because it is {}; check is_success first",
                self.index,
                self.step,
                self.state.as_str_name().trim_start_matches("RUN_STATE_")
            )));
        }
        decode_result(&self.result).map_err(|error| {
            JobError::fail(format!(
                "cannot decode the result of child {} of step {}: {error}",
                self.index, self.step
            ))
        })
    }

    /// Returns the line that scripts and HTTP services receive for this input, including its line feed.
    #[cfg(feature = "cli")]
    pub(crate) fn json_line(&self) -> Result<String, MaskedInput> {
        if self.is_masked() {
            return Err(MaskedInput { step: self.step.clone(), index: self.index });
        }
        let mut line = serde_json::json!({
            "step": self.step,
            "index": self.index,
            "key": self.key,
            "state": self.state.as_str_name().trim_start_matches("RUN_STATE_"),
            "result": String::from_utf8_lossy(&self.result),
            "error": self.error,
        });
        if self.is_cut() {
            line["cut"] = true.into();
        }
        Ok(format!("{line}\n"))
    }
}

/// A result that a script or an HTTP service must not receive, because it would take the asterisks for data.
#[cfg(feature = "cli")]
#[derive(Debug, thiserror::Error)]
#[error(
    "the result of child {index} of step {step} held a secret and was masked; read the secret from its param instead of \
     passing it on"
)]
pub(crate) struct MaskedInput {
    step: String,
    index: u32,
}

impl From<pb::Input> for Input {
    fn from(input: pb::Input) -> Input {
        let state = input.state();
        let pb::Input { step, index, key, result, error, .. } = input;
        Input { step, index, key, state, result, error }
    }
}

/// The inputs of an execution. Only one page is in memory at a time. Create one with [`JobContext::inputs`].
#[derive(Debug)]
#[must_use = "nothing is read before `next` is called"]
pub struct Inputs {
    context: JobContext,
    step: String,
    page: VecDeque<pb::Input>,
    /// `None` after the last page.
    page_token: Option<String>,
}

impl Inputs {
    pub(super) fn new(context: JobContext, step: String) -> Inputs {
        let page_token = context.parent().map(|_| String::new());
        Inputs { context, step, page: VecDeque::new(), page_token }
    }

    /// Returns the next input, or `None` after the last one.
    ///
    /// # Errors
    /// If the step is not a predecessor, or the execution is stopped while the cluster is unreachable.
    pub async fn next(&mut self) -> JobResult<Option<Input>> {
        while self.page.is_empty() && self.page_token.is_some() {
            self.read_page(PAGE_SIZE).await?;
        }
        Ok(self.page.pop_front().map(Input::from))
    }

    /// Reads the first `count` inputs ahead. If more follow, it returns an id that only executions with the same inputs
    /// share.
    #[cfg(feature = "cli")]
    pub(crate) async fn id_if_longer_than(&mut self, count: i32) -> JobResult<Option<String>> {
        let id = self.read_page(count).await?;
        Ok((self.context.parent().is_some() && self.page_token.is_some()).then_some(id))
    }

    /// Reads the next page, if there is one, and returns its `inputs_id`.
    async fn read_page(&mut self, page_size: i32) -> JobResult<String> {
        let Some(page_token) = self.page_token.clone() else { return Ok(String::new()) };
        let context = &self.context;
        let request = pb::ReadInputsRequest {
            node_group: context.node_group().into(),
            identity: context.tasktracker().into(),
            execution: context.fencing_token(),
            step: self.step.clone(),
            page_size,
            page_token,
            allow_masked: true,
        };
        let page = context.link.read_inputs(context, request).await.map_err(|error| error.to_job_error())?;
        self.page = page.inputs.into();
        self.page_token = Some(page.next_page_token).filter(|token| !token.is_empty());
        Ok(page.inputs_id)
    }
}
