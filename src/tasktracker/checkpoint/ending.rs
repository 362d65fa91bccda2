//! Orders the checkpoint calls of one execution with its end.
//!
//! After a stop or a failure no `once` starts its work, and the outcome waits for the work that has started.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::bail;

use super::calls::Checkpoints;
use super::waits::RACE_ADVICE;
use crate::{JobContext, JobError, JobResult};

/// How often a pause checks its condition.
const TICK: Duration = Duration::from_millis(10);

impl JobContext {
    /// Returns the runner's result, or an error if its calls are incomplete. A failure waits for running work.
    pub(crate) async fn end_checkpoints<T>(&self, result: JobResult<T>) -> JobResult<T> {
        if result.is_ok() && !self.stop.checkpoints.is_used() {
            return result;
        }
        let result = result.and_then(|value| self.checkpoints().check_can_succeed().map(|()| value));
        if result.is_err() {
            // The box keeps this state out of the future of every other execution.
            Box::pin(self.checkpoints().settle()).await;
        }
        result
    }
}

impl Checkpoints<'_> {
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

    pub(crate) fn has_job_failed(self) -> bool {
        self.state.has_job_failed.load(SeqCst)
    }

    pub(super) fn check_can_start(self) -> JobResult {
        self.check_job_has_not_failed()?;
        if self.context.is_cancelled() {
            self.state.has_skipped_work.store(true, SeqCst);
            return Err(JobError::Cancelled.into());
        }
        if self.state.waits.lock().has_dropped_receive {
            return Err(self.reject_race());
        }
        Ok(())
    }

    pub(super) fn check_job_has_not_failed(self) -> JobResult {
        if self.has_job_failed() {
            bail!("the job's runner has failed");
        }
        Ok(())
    }

    fn check_can_succeed(self) -> JobResult {
        self.state.check()?;
        if self.state.has_skipped_work.load(SeqCst) {
            return Err(JobError::Cancelled.into());
        }
        if self.state.waits.lock().has_receive_lost() {
            return Err(self.reject_race());
        }
        Ok(())
    }

    fn reject_race(self) -> anyhow::Error {
        self.reject(format!("the job left a `receive` unfinished after a timer; {RACE_ADVICE}"))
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
