//! The part of a [`JobContext`] with which a run continues where it stopped: stored results, cursors, waits, signals
//! and the at-most-once mark.
//!
//! This file encodes and decodes values. `calls` applies the rules to bytes, which the shell runner uses too, `state`
//! holds what one execution knows, `ending` and `waits` order concurrent calls, and `in_memory` replaces the cluster in
//! tests of runners.

mod calls;
mod ending;
mod in_memory;
mod receive;
mod receive_any;
mod scope;
mod state;
#[cfg(test)]
mod tests;
mod wait_order;
mod waits;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pb::write_checkpoint_request::Operation;
use raftsman_domain::Timestamp;
use raftsman_protocol::payload::{decode_result, encode};
use raftsman_protocol::{duration, pb, timestamp};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{JobContext, JobError, JobResult};

pub(super) use calls::Once;
pub use in_memory::TestCheckpoints;
pub use receive::{Receive, SignalTimeout};
#[cfg(feature = "cli")]
pub(super) use receive_any::name_of_signals;
pub use receive_any::{ReceiveAny, Received};
pub(super) use scope::{OnceScope, Purpose};
pub(super) use state::CheckpointSlot;
pub(super) use waits::OpenWait;

impl JobContext {
    /// Calls `work` and stores its result, unless an earlier execution of the run has stored one under this name.
    /// Returns the decoded stored value in both cases. A crash just after `work` repeats it, so pass
    /// [`JobContext::checkpoint_key`] to the systems that it changes. `work` must not wait, snooze or emit.
    ///
    /// # Errors
    /// An error of `work` is returned unchanged and stores nothing. The run fails permanently if the name was already
    /// used, or the value does not fit its type or 64 KiB of JSON. After such an
    /// error, or if the execution is no longer current, it cannot succeed, even if the runner ignores the error. After
    /// a stop request, `work` is not started and the error is [`JobError::Cancelled`]. That is also the error if `work` may have
    /// seen the stop, in which case its value is not stored.
    /// An error waits for the task's other running calls, for up to 80% of the grace period, because `try_join!` would
    /// drop them.
    pub async fn once<T, Working>(&self, name: &str, work: impl FnOnce() -> Working) -> JobResult<T>
    where
        T: Serialize + DeserializeOwned,
        Working: Future<Output = JobResult<T>>,
    {
        self.once_for(Purpose::inherited(), name, work).await
    }

    /// Like [`JobContext::once`], but also runs after a stop request, as do the `once` and `save` calls inside `work`. Use it
    /// only for cleanup, such as releasing a reservation.
    ///
    /// # Errors
    /// See [`JobContext::once`].
    pub async fn cleanup_once<T, Working>(&self, name: &str, work: impl FnOnce() -> Working) -> JobResult<T>
    where
        T: Serialize + DeserializeOwned,
        Working: Future<Output = JobResult<T>>,
    {
        self.once_for(Purpose::Cleanup, name, work).await
    }

    /// Replaces a cursor, and returns after the commit.
    ///
    /// # Errors
    /// After a stop request, nothing is stored and the error is [`JobError::Cancelled`], because the work that the cursor
    /// covers may have been interrupted. For other errors, see [`JobContext::once`], but the name may be used repeatedly.
    pub async fn save(&self, name: &str, value: impl Serialize) -> JobResult {
        let value = self.encode_checkpoint(name, &value)?;
        self.checkpoints().save(name, value, Purpose::inherited()).await
    }

    /// Like [`JobContext::save`], but also stores the cursor after a stop request. The value must cover only finished work.
    ///
    /// # Errors
    /// See [`JobContext::save`].
    pub async fn cleanup_save(&self, name: &str, value: impl Serialize) -> JobResult {
        let value = self.encode_checkpoint(name, &value)?;
        self.checkpoints().save(name, value, Purpose::Cleanup).await
    }

    /// Returns the value that the run last saved under this name, or `None` if there is none.
    ///
    /// # Errors
    /// See [`JobContext::save`].
    pub async fn load<T: DeserializeOwned>(&self, name: &str) -> JobResult<Option<T>> {
        let value = self.checkpoints().load(name).await?;
        value.map(|value| self.decode_checkpoint(name, &value)).transpose()
    }

    /// Waits for at most 366 days, counted from the run's first call with this name, without using a slot or a retry.
    ///
    /// # Errors
    /// Until the time has come, the call parks the run and returns an error that the runner must pass on with `?`. A
    /// later execution starts from the top, and its call succeeds. For other errors, see [`JobContext::once`].
    pub async fn wait(&self, name: &str, time: Duration) -> JobResult {
        OpenWait::new(self, name, Operation::Wait(duration(time.into()))).finish().await.map(drop)
    }

    /// Like [`JobContext::wait`], until a cluster time. The run's first call with this name decides.
    ///
    /// # Errors
    /// See [`JobContext::wait`].
    pub async fn wait_until(&self, name: &str, at: Timestamp) -> JobResult {
        OpenWait::new(self, name, Operation::WaitUntil(timestamp(at))).finish().await.map(drop)
    }

    /// Prepares to receive the oldest unread signal of this name. Await the returned value to get its payload. If there
    /// is no such signal yet, the run is parked as by [`JobContext::wait`].
    ///
    /// Waits can be joined. To race signals, use [`JobContext::receive_any`]. Tokio's own timers cannot wake a parked run.
    pub fn receive<T: DeserializeOwned>(&self, signal: impl Into<String>) -> Receive<T> {
        Receive::new(self.clone(), signal.into())
    }

    /// Like [`JobContext::receive`], for the first of several signals. Await the returned value to get that signal's name and
    /// payload, which are the same in every later execution. The other signals stay unread.
    pub fn receive_any<T: DeserializeOwned>(
        &self,
        signals: impl IntoIterator<Item = impl Into<String>>,
    ) -> ReceiveAny<T> {
        ReceiveAny::new(self.clone(), signals.into_iter().map(Into::into).collect())
    }

    /// Ends this execution, and starts another one after `delay` without using a retry. Write
    /// `return context.snooze(delay).await`.
    ///
    /// # Errors
    /// It always returns an error, which normally is the one that parks the run.
    pub async fn snooze<T>(&self, delay: Duration) -> JobResult<T> {
        OpenWait::new(self, "", Operation::Snooze(duration(delay.into()))).finish().await?;
        Err(self.checkpoints().reject("the cluster accepted a snooze but did not park the run".into()))
    }

    /// Makes this execution the run's last one, and returns after the commit. If the execution is then lost or
    /// interrupted, the run becomes DEAD with an unknown outcome. It is not retried and cannot wait.
    ///
    /// # Errors
    /// If the mark may not have been committed. The protected work must then not begin.
    pub async fn at_most_once(&self) -> JobResult {
        self.checkpoints().mark_at_most_once().await
    }

    /// Returns an idempotency key for the work of a checkpoint. It is the same in every execution of the run, and in a
    /// manual retry that keeps the checkpoints.
    pub fn checkpoint_key(&self, name: &str) -> String {
        let scope = self.push.checkpoint_scope.as_deref().filter(|scope| !scope.is_empty());
        format!("{}:{}:{name}", scope.unwrap_or(self.run_id()), self.planned_time().as_millis())
    }

    /// Fails the run if the caller is the function of a `once`, whose output a later execution would not repeat.
    pub(super) fn check_outside_once(&self) -> JobResult {
        OnceScope::current_name().map_or(Ok(()), |name| Err(self.checkpoints().reject_output_in(&name)))
    }

    async fn once_for<T, Working>(
        &self,
        purpose: Purpose,
        name: &str,
        work: impl FnOnce() -> Working,
    ) -> JobResult<T>
    where
        T: Serialize + DeserializeOwned,
        Working: Future<Output = JobResult<T>>,
    {
        let call = async {
            let running = match self.checkpoints().begin_once(name, purpose).await? {
                Once::Stored(value) => return Ok(value),
                Once::Running(running) => running,
            };
            let scope = OnceScope::new(name, purpose);
            let working = async { self.encode_checkpoint(name, &work().await?) };
            let value = Arc::clone(&scope).enter(working).await?;
            if purpose == Purpose::Progress && (scope.is_interrupted() || self.stop.has_spread()) {
                return Err(JobError::Cancelled.into());
            }
            running.store(value).await
        };
        let stored = self.checkpoints().among_siblings(Box::pin(call)).await?;
        self.decode_checkpoint(name, &stored)
    }

    fn encode_checkpoint(&self, name: &str, value: &impl Serialize) -> JobResult<Bytes> {
        encode(value).map(Bytes::from).map_err(|error| {
            self.checkpoints()
                .reject(format!("the value of checkpoint {name:?} cannot be written as JSON: {error}"))
        })
    }

    fn decode_checkpoint<T: DeserializeOwned>(&self, name: &str, value: &[u8]) -> JobResult<T> {
        decode_result(value).map_err(|error| {
            self.checkpoints().reject(format!(
                "cannot decode checkpoint {name:?}: {error}; correct its type, or use `raftsman job retry --from-start`"
            ))
        })
    }
}
