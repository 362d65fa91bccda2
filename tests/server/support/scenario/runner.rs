//! The runner of all scenarios. It records every execution. The job's kind and params select its behaviour.
//!
//! - `work` returns the child's index. `throw` ends with an exception.
//! - `emit` emits `count` items of `bytes` bytes, with the keys `TASKTRACKER-NUMBER`.
//! - `join` records its inputs.
//! - The param `hold` lists the child indexes that wait for [`Runner::release`]; `emit` waits after half its items.
//!   `hold_from` does the same for planned times from that millisecond on.
//! - The param `fail` lists the child indexes that fail until [`Runner::repair`].

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use raftsman::domain::Item;
use raftsman::protocol::pb;
use raftsman::tasktracker::{Input, RawRun};
use raftsman::{JobContext, JobError, JobResult, RawRunner};
use tokio_util::sync::CancellationToken;

pub(crate) const KINDS: [&str; 4] = ["work", "throw", "emit", "join"];

/// The start of one execution.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    pub(crate) job: String,
    /// All fields are empty if the job is not a child.
    pub(crate) parent: pb::Parent,
    pub(crate) payload: Bytes,
    pub(crate) shard_total: Option<u32>,
    pub(crate) item_key: String,
    pub(crate) tasktracker: String,
    pub(crate) planned_ms: u64,
    pub(crate) fencing_token: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) starts: Vec<Start>,
    /// The number of executions that have reached their hold.
    pub(crate) held: usize,
    /// The inputs of the most recent `join`.
    pub(crate) inputs: Option<Vec<Input>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Runner {
    record: Arc<Mutex<Record>>,
    released: CancellationToken,
    repaired: CancellationToken,
}

impl Runner {
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Record) -> T) -> T {
        read(&self.record.lock())
    }

    pub(crate) fn release(&self) {
        self.released.cancel();
    }

    pub(crate) fn repair(&self) {
        self.repaired.cancel();
    }

    async fn execute(&self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        let parent = context.parent().cloned().unwrap_or_default();
        let index = parent.index;
        self.record.lock().starts.push(Start {
            job: context.job_id().into(),
            parent,
            payload,
            shard_total: context.shard().map(|shard| shard.total),
            item_key: context.item_key().unwrap_or_default().into(),
            tasktracker: context.tasktracker().into(),
            planned_ms: context.planned_time().as_millis(),
            fencing_token: context.fencing_token(),
        });
        let items = number(&context, "count").unwrap_or(0);
        emit(&context, 0..items / 2).await?;
        let is_late =
            number(&context, "hold_from").is_some_and(|ms| context.planned_time().as_millis() >= ms);
        if is_late || lists(&context, "hold", index) {
            self.record.lock().held += 1;
            tokio::select! {
                () = self.released.cancelled() => {}
                () = context.cancelled() => return Err(JobError::Cancelled.into()),
            }
        }
        emit(&context, items / 2..items).await?;
        if lists(&context, "fail", index) && !self.repaired.is_cancelled() {
            return Err(JobError::fail("the account is locked"));
        }
        anyhow::ensure!(context.kind() != "throw", "the database is unreachable");
        if context.kind() == "join" {
            let (mut pages, mut inputs) = (context.inputs(), Vec::new());
            while let Some(input) = pages.next().await? {
                inputs.push(input);
            }
            self.record.lock().inputs = Some(inputs);
        }
        Ok(index.to_string().into())
    }
}

impl RawRunner for Runner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(self.execute(context, payload))
    }
}

async fn emit(context: &JobContext, numbers: std::ops::Range<u64>) -> JobResult {
    let payload = Bytes::from(vec![b'x'; number(context, "bytes").unwrap_or(1) as usize]);
    for number in numbers {
        let key = format!("{}-{number}", context.tasktracker());
        context.emit_raw(Item { payload: payload.clone(), key }).await?;
    }
    Ok(())
}

fn number(context: &JobContext, param: &str) -> Option<u64> {
    context.params().get(param).map(|value| value.parse().expect("the param is a number"))
}

fn lists(context: &JobContext, param: &str, index: u32) -> bool {
    context
        .params()
        .get(param)
        .is_some_and(|list| list.split(',').any(|entry| entry.parse::<u32>() == Ok(index)))
}
