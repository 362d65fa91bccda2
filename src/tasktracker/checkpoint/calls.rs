//! The checkpoint calls of one execution, with values as bytes.
//!
//! The stored checkpoints are read at the first call, and only if the run has any. A finished one needs no further call.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use pb::CheckpointKind as Kind;
use pb::write_checkpoint_request::Operation;
use raftsman_domain::checkpoint::limits::VALUE_BYTES_MAX;
use raftsman_protocol::pb;
use tokio::task::JoinSet;

use super::Purpose;
use super::state::{Halt, State};
use crate::workflow::LinkError;
use crate::{JobContext, JobResult};

#[derive(Clone, Copy)]
pub(crate) struct Checkpoints<'a> {
    pub(super) context: &'a JobContext,
    pub(super) state: &'a State,
}

pub(crate) enum Once<'a> {
    Stored(Bytes),
    Running(RunningOnce<'a>),
}

/// A `once` whose work must be done. Dropping it without storing a result releases the name.
pub(crate) struct RunningOnce<'a> {
    checkpoints: Checkpoints<'a>,
    name: &'a str,
}

impl JobContext {
    pub(crate) fn checkpoints(&self) -> Checkpoints<'_> {
        Checkpoints { context: self, state: self.stop.checkpoints.state() }
    }
}

impl<'a> Checkpoints<'a> {
    pub(crate) async fn begin_once(self, name: &'a str, purpose: Purpose) -> JobResult<Once<'a>> {
        let _turn = self.state.turn.read().await;
        self.store_dropped_results().await?;
        if let Some(stored) = self.claim(name, Kind::Result).await? {
            return Ok(Once::Stored(stored.value));
        }
        // The call is already listed as running, so a concurrent failure of the job cannot miss it.
        let running = RunningOnce { checkpoints: self, name };
        self.check_can_start(purpose)?;
        Ok(Once::Running(running))
    }

    pub(crate) async fn save(self, name: &str, value: Bytes, purpose: Purpose) -> JobResult {
        self.check_size(name, value.len())?;
        self.claim(name, Kind::Cursor).await?;
        self.check_stop(purpose)?;
        let sequence = self.state.names.lock().next_sequence(name);
        let (context, name) = (self.context.clone(), name.to_owned());
        in_background(Box::pin(async move {
            let checkpoints = context.checkpoints();
            let _turn = checkpoints.state.turn.read().await;
            checkpoints.write(&name, Operation::Cursor(pb::SaveCursor { value, sequence })).await.map(drop)
        }))
        .await
    }

    pub(crate) async fn load(self, name: &str) -> JobResult<Option<Bytes>> {
        Ok(self.claim(name, Kind::Cursor).await?.map(|stored| stored.value))
    }

    pub(super) async fn mark_at_most_once(self) -> JobResult {
        let _turn = self.state.turn.read().await;
        self.state.check()?;
        self.check_can_start(Purpose::Progress)?;
        self.state.waits.lock().is_marked = true;
        self.write("", Operation::AtMostOnce(true)).await?;
        self.context.link.confirmed_marks.lock().push(self.context.execution_id());
        Ok(())
    }

    pub(crate) fn check_size(self, name: &str, bytes: usize) -> JobResult {
        if bytes > VALUE_BYTES_MAX {
            return Err(self.reject(format!(
                "the value of checkpoint {name:?} has {bytes} bytes; at most {VALUE_BYTES_MAX} are allowed, so store \
                 the data elsewhere and keep a reference to it"
            )));
        }
        Ok(())
    }

    pub(crate) fn reject_output_in(self, once: &str) -> anyhow::Error {
        self.reject(format!(
            "cannot emit items or return steps inside the `once` of checkpoint {once:?}, because a later execution \
             skips it; do so afterwards"
        ))
    }

    /// Fails the run permanently.
    pub(crate) fn reject(self, why: String) -> anyhow::Error {
        self.state.halt(Halt::Failed(LinkError::Rejected(why)))
    }

    /// Fails the run, because a wait and a `once` block each other. The outcome does not wait for that `once`.
    pub(crate) fn reject_wait(self, action: &str, once: &str) -> anyhow::Error {
        self.state.names.lock().end_once(once);
        self.reject(format!(
            "cannot {action} while the `once` of checkpoint {once:?} is running; let it finish first"
        ))
    }

    pub(super) async fn store_dropped_results(self) -> JobResult {
        let dropped = self.state.names.lock().dropped_results();
        for (name, value) in dropped {
            self.store_result(&name, value).await?;
        }
        Ok(())
    }

    async fn store_result(self, name: &str, value: Bytes) -> JobResult<Bytes> {
        self.state.names.lock().unstored.insert(name.into(), value.clone());
        let stored = self.write(name, Operation::Result(pb::StoreResult { value })).await;
        self.state.names.lock().unstored.remove(name);
        Ok(stored?.value)
    }

    pub(super) async fn claim(self, name: &str, kind: Kind) -> JobResult<Option<pb::Checkpoint>> {
        self.state.check()?;
        if self.context.push.has_checkpoints() && !self.state.loaded.initialized() {
            let context = self.context.clone();
            in_background(Box::pin(async move {
                let checkpoints = context.checkpoints();
                checkpoints.state.loaded.get_or_try_init(|| checkpoints.read_all()).await.copied()
            }))
            .await?;
        }
        self.state.names.lock().claim(name, kind).map_err(|why| self.reject(why))
    }

    async fn read_all(self) -> JobResult {
        let (context, mut page_token) = (self.context, String::new());
        loop {
            let request = pb::ReadCheckpointsRequest {
                node_group: context.node_group().into(),
                identity: context.tasktracker().into(),
                execution: context.fencing_token(),
                page_token,
            };
            let page = context.link.read_checkpoints(context, request).await;
            let page = page.map_err(|error| self.state.halt(Halt::Failed(error)))?;
            for stored in page.checkpoints {
                self.state.waits.lock().remember(&stored);
                self.state.names.lock().remember(stored);
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return self.state.check();
            }
        }
    }

    /// Returns the finished checkpoint, which is empty for an operation without a name.
    async fn write(self, name: &str, operation: Operation) -> JobResult<pb::Checkpoint> {
        // Finished work is stored even if another call has failed in the meantime.
        if !matches!(operation, Operation::Result(_)) {
            self.state.check()?;
        }
        let response = self.send(&describe(name, &operation), request(name, operation)).await?;
        self.state.waits.lock().note_activity(Duration::ZERO);
        Ok(response.checkpoint.unwrap_or_default())
    }

    pub(super) async fn send(
        self,
        action: &str,
        request: pb::WriteCheckpointRequest,
    ) -> JobResult<pb::WriteCheckpointResponse> {
        let response = self.call(action, request).await;
        let response = response.map_err(|error| self.state.halt(Halt::Failed(error)))?;
        if response.park {
            // The run may return at once, and must not wait for a runner that ignores the error.
            self.context.stop.run_lock.lock().take();
            return Err(self.state.halt(Halt::Parked(format!("parked to {action}"))));
        }
        if let Some(stored) = &response.checkpoint {
            self.state.names.lock().remember(stored.clone());
        }
        Ok(response)
    }

    /// Sends a request in the name of this execution, without acting on the response.
    async fn call(
        self,
        action: &str,
        request: pb::WriteCheckpointRequest,
    ) -> Result<pb::WriteCheckpointResponse, LinkError> {
        let context = self.context;
        let (progress_done, progress_total) = *context.stop.progress.lock();
        let request = pb::WriteCheckpointRequest {
            node_group: context.node_group().into(),
            identity: context.tasktracker().into(),
            execution: context.fencing_token(),
            progress_done,
            progress_total,
            ..request
        };
        // The box keeps the state of the call out of the runner's future.
        Box::pin(context.link.write_checkpoint(context, action, request)).await
    }
}

impl RunningOnce<'_> {
    /// Stores the result, and returns the value that the cluster now has.
    pub(crate) async fn store(self, value: Bytes) -> JobResult<Bytes> {
        self.checkpoints.check_size(self.name, value.len())?;
        self.checkpoints.store_result(self.name, value).await
    }
}

impl Drop for RunningOnce<'_> {
    fn drop(&mut self) {
        self.checkpoints.state.names.lock().end_once(self.name);
    }
}

/// Runs a call that blocks other calls. It continues even if its caller is not polled, as happens to a pinned future while
/// another branch of `select!` runs. Dropping the caller cancels it.
pub(super) async fn in_background<T: Send + 'static>(
    mut call: BoxFuture<'static, JobResult<T>>,
) -> JobResult<T> {
    if let Some(result) = call.as_mut().now_or_never() {
        return result;
    }
    let mut task = JoinSet::new();
    task.spawn(call);
    task.join_next().await.expect("the set has a task")?
}

pub(super) fn request(name: &str, operation: Operation) -> pb::WriteCheckpointRequest {
    pb::WriteCheckpointRequest { name: name.into(), operation: Some(operation), ..Default::default() }
}

/// Returns a verb phrase for messages.
pub(super) fn describe(name: &str, operation: &Operation) -> String {
    match operation {
        Operation::Result(_) | Operation::Cursor(_) => format!("store checkpoint {name:?}"),
        Operation::Wait(_) | Operation::WaitUntil(_) => format!("wait at checkpoint {name:?}"),
        Operation::Receive(receive) => {
            format!("receive the signal {:?} at checkpoint {name:?}", receive.signal)
        }
        Operation::Snooze(_) => "snooze".into(),
        Operation::AtMostOnce(_) => "mark the run as at most once".into(),
    }
}
