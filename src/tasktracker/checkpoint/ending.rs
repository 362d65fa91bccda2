//! Orders the checkpoint calls of one execution with its end.
//!
//! After a stop or a failure no `once` starts its work, and the outcome waits for the work that has started. A job that was
//! told of a stop cannot succeed.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;

use super::Purpose;
use super::calls::Checkpoints;
use crate::{JobContext, JobError, JobResult, StopCause};

/// How often a pause checks its condition.
pub(super) const TICK: Duration = Duration::from_millis(10);
/// The part of the grace period for which a running `once` delays the stop of a script. The rest is for cleanup.
const ONCE_SHARE_OF_GRACE: f64 = 0.8;

impl JobContext {
    /// Returns the runner's result, or an error if its calls are incomplete. A failure waits for running work.
    pub(crate) async fn end_checkpoints<T>(&self, result: JobResult<T>) -> JobResult<T> {
        if result.is_ok() && !self.stop.checkpoints.is_used() && !self.stop.is_observed() {
            return result;
        }
        let result = result.and_then(|value| self.checkpoints().check_can_succeed().map(|()| value));
        self.checkpoints().end_waits();
        if result.is_err() {
            // The box keeps this state out of the future of every other execution.
            Box::pin(self.checkpoints().settle()).await;
        }
        result
    }
}

impl Checkpoints<'_> {
    /// Runs a `once`, and holds back its error until its running siblings have ended, because dropped work would repeat.
    /// The lock is fair, so no sibling starts meanwhile. The time limits cover a sibling that is no longer polled.
    pub(super) async fn among_siblings(
        self,
        call: impl Future<Output = JobResult<Bytes>>,
    ) -> JobResult<Bytes> {
        let (lock, limit) = (self.state.sibling_lock(), self.context.stop.grace.mul_f64(ONCE_SHARE_OF_GRACE));
        let running = tokio::time::timeout(limit, lock.read()).await;
        let result = call.await;
        drop(running);
        if result.is_err() {
            drop(tokio::time::timeout(limit, lock.write()).await);
        }
        result
    }

    /// Records that the job has failed, and lets its open `once` calls store their results.
    pub(crate) async fn settle(self) {
        let grace = self.context.stop.grace;
        self.state.has_job_failed.store(true, SeqCst);
        let settling = async {
            // A failed write has halted the execution, which decides the outcome.
            let _halted = self.store_dropped_results().await;
            pause_while(|| self.state.names.lock().running_once().is_some(), grace).await;
            let _halted = self.store_dropped_results().await;
        };
        let _expired = tokio::time::timeout(grace, settling).await;
    }

    /// Pauses after a stop request until no `once` runs, because an interrupted one would repeat.
    #[cfg_attr(not(any(test, feature = "cli")), expect(dead_code, reason = "only the shell runner calls it"))]
    pub(crate) async fn delay_stop(self) {
        let request = self.context.stop.request();
        // Without a lease, the result could not be stored.
        let Some(request) = request.filter(|request| request.cause != StopCause::CutOff) else { return };
        let limit = request.grace.mul_f64(ONCE_SHARE_OF_GRACE).saturating_sub(request.at.elapsed());
        pause_while(|| self.state.names.lock().running_once().is_some(), limit).await;
    }

    pub(crate) fn has_job_failed(self) -> bool {
        self.state.has_job_failed.load(SeqCst)
    }

    pub(super) fn check_can_start(self, purpose: Purpose) -> JobResult {
        self.check_job_has_not_failed()?;
        self.check_stop(purpose)?;
        if self.state.waits.lock().has_dropped_receive {
            return Err(self.reject_race());
        }
        Ok(())
    }

    /// Rejects progress after a stop request, which tells the job of it.
    pub(super) fn check_stop(self, purpose: Purpose) -> JobResult {
        if purpose == Purpose::Progress && self.context.stop.cause().is_some() {
            self.context.stop.mark_observed();
            return Err(JobError::Cancelled.into());
        }
        Ok(())
    }

    /// Rejects a success or a wait that could leave unfinished work behind.
    pub(super) fn check_was_not_told(self) -> JobResult {
        if self.context.stop.is_observed() { Err(JobError::Cancelled.into()) } else { Ok(()) }
    }

    /// Keeps the waits that the job has left open from parking the run.
    pub(crate) fn end_waits(self) {
        self.state.has_job_ended.store(true, SeqCst);
    }

    /// Whether one of several concurrent waits has ended.
    #[cfg(feature = "cli")]
    pub(crate) fn has_ordered_waits(self) -> bool {
        !self.state.waits.lock().preceded_by.is_empty()
    }

    /// Whether a concurrent wait has ended before the one with this name.
    pub(crate) fn is_preceded(self, name: &str) -> bool {
        self.state.waits.lock().predecessor(name).is_some()
    }

    pub(crate) fn has_job_ended(self) -> bool {
        self.state.has_job_ended.load(SeqCst)
    }

    pub(super) fn check_job_is_running(self) -> JobResult {
        if self.has_job_ended() {
            bail!("the job's runner has ended");
        }
        self.check_job_has_not_failed()
    }

    fn check_job_has_not_failed(self) -> JobResult {
        if self.has_job_failed() {
            bail!("the job's runner has failed");
        }
        Ok(())
    }

    fn check_can_succeed(self) -> JobResult {
        self.state.check()?;
        self.check_was_not_told()?;
        if self.state.waits.lock().has_receive_lost() {
            return Err(self.reject_race());
        }
        Ok(())
    }

    fn reject_race(self) -> anyhow::Error {
        self.reject("the job left a `receive` unfinished after a timer; waits race only if they begin together, so otherwise use \
             `receive` with a timeout".into())
    }
}

/// Returns whether the condition became false in time.
pub(super) async fn pause_while(condition: impl Fn() -> bool, limit: Duration) -> bool {
    let start = tokio::time::Instant::now();
    while condition() {
        if start.elapsed() >= limit {
            return false;
        }
        tokio::time::sleep(TICK).await;
    }
    true
}
