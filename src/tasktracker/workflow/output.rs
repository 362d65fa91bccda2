//! Collects the items and steps of one execution, and sends them in batches.
//!
//! A batch is removed only after the cluster has confirmed it, and items are numbered, so a call that is dropped
//! halfway loses and repeats nothing. The first failure is kept, so an execution with missing items never succeeds.

use std::sync::OnceLock;

use raftsman_domain::Item;
use raftsman_domain::workflow::limits::{EMIT_BYTES_MAX, EMIT_ITEMS_MAX, KEY_BYTES_MAX};
use raftsman_protocol::pb;
use tokio::sync::{Mutex, MutexGuard};

use super::link::LinkError;
use crate::{JobContext, JobResult};

/// The output of one execution. It allocates nothing until it is used.
#[derive(Debug, Default)]
pub(crate) struct OutputSlot(OnceLock<Box<Mutex<Output>>>);

impl OutputSlot {
    pub(crate) fn is_used(&self) -> bool {
        self.0.get().is_some()
    }

    pub(super) async fn lock(&self) -> MutexGuard<'_, Output> {
        self.0.get_or_init(Box::default).lock().await
    }
}

#[derive(Debug, Default)]
pub(super) struct Output {
    /// The number of items that the cluster has confirmed.
    confirmed: u32,
    batch: Vec<pb::Item>,
    batch_bytes: usize,
    steps: Vec<pb::Step>,
    on_failure: pb::OnFailure,
    failure: Option<LinkError>,
}

impl Output {
    /// Adds an item, after sending the current batch if the item does not fit into it.
    pub(super) async fn add(&mut self, context: &JobContext, item: Item) -> JobResult {
        self.check()?;
        let (key_bytes, bytes) = (item.key.len(), item.bytes());
        if key_bytes > KEY_BYTES_MAX {
            return Err(self.reject(format!(
                "the key of an item has {key_bytes} bytes; at most {KEY_BYTES_MAX} are allowed"
            )));
        }
        if bytes > EMIT_BYTES_MAX {
            return Err(self.reject(format!(
                "an item has {bytes} bytes; at most {EMIT_BYTES_MAX} are allowed, so store the data elsewhere \
                 and emit a reference to it"
            )));
        }
        if self.batch.len() >= EMIT_ITEMS_MAX || self.batch_bytes + bytes > EMIT_BYTES_MAX {
            self.send(context, pb::EmitRequest::default()).await?;
        }
        self.batch_bytes += bytes;
        self.batch.push(pb::Item { payload: item.payload, key: item.key });
        Ok(())
    }

    pub(super) fn set_steps(&mut self, steps: Vec<pb::Step>, on_failure: pb::OnFailure) {
        (self.steps, self.on_failure) = (steps, on_failure);
    }

    /// Sends the last batch together with the steps.
    pub(super) async fn finish(&mut self, context: &JobContext) -> JobResult {
        self.check()?;
        let mut request = pb::EmitRequest { steps: std::mem::take(&mut self.steps), ..Default::default() };
        if !request.steps.is_empty() {
            request.set_on_failure(self.on_failure);
        } else if self.batch.is_empty() {
            return Ok(());
        }
        self.send(context, request).await
    }

    /// Fails the execution permanently.
    pub(super) fn reject(&mut self, why: String) -> anyhow::Error {
        self.failure.get_or_insert(LinkError::Rejected(why)).to_job_error()
    }

    fn check(&self) -> JobResult {
        self.failure.as_ref().map_or(Ok(()), |failure| Err(failure.to_job_error()))
    }

    /// Completes `request` with the current batch and sends it.
    async fn send(&mut self, context: &JobContext, request: pb::EmitRequest) -> JobResult {
        let request = pb::EmitRequest {
            node_group: context.node_group().into(),
            identity: context.tasktracker().into(),
            execution: context.fencing_token(),
            first: self.confirmed,
            items: self.batch.clone(),
            ..request
        };
        self.failure = context.link.emit(context, request).await.err();
        self.check()?;
        self.confirmed += u32::try_from(self.batch.len()).expect("a batch has at most 1,000 items");
        self.batch.clear();
        self.batch_bytes = 0;
        Ok(())
    }
}
