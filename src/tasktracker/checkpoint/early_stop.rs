//! Stops an execution between two units of work if the drain timeout would interrupt the next one, which would repeat.
//!
//! The longest unit so far is the estimate of the next one. A run that may be at most once never stops early.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::calls::Checkpoints;
use crate::{JobResult, StopCause};

/// The factor by which the next unit of work may exceed the longest one so far.
const WORK_MARGIN: f64 = 1.5;

#[derive(Debug, Default)]
pub(super) struct WorkTimes {
    longest_once: Duration,
    longest_batch: Duration,
    batch_started_at: Option<Instant>,
    /// Whether the current batch has saved each cursor that the script has loaded.
    cursors: BTreeMap<String, bool>,
}

/// Warns in the job log if it is dropped while it has the name of a `once`.
struct DropWarning<'a>(Checkpoints<'a>, Option<&'a str>);

impl Checkpoints<'_> {
    /// Does the work of a running `once`, unless a drain leaves too little time.
    pub(crate) async fn do_work<T>(
        self,
        name: &str,
        work: impl Future<Output = JobResult<T>>,
    ) -> JobResult<T> {
        let longest = self.state.work_times.lock().longest_once;
        let is_alone = self.state.names.lock().running_count() == 1;
        if is_alone && self.stop_unless_time_for(longest) {
            self.check_can_start()?;
        }
        let (started_at, mut warning) = (Instant::now(), DropWarning(self, Some(name)));
        let result = work.await;
        warning.1.take();
        let mut times = self.state.work_times.lock();
        times.longest_once = times.longest_once.max(started_at.elapsed());
        result
    }

    pub(crate) fn note_load(self, name: &str) {
        let mut times = self.state.work_times.lock();
        times.batch_started_at.get_or_insert_with(Instant::now);
        times.cursors.entry(name.into()).or_default();
    }

    /// Returns whether this save has ended the last batch for which a drain leaves time. The execution then cannot succeed.
    pub(crate) fn stop_after_save(self, name: &str) -> bool {
        let longest = self.state.work_times.lock().end_batch(name);
        let is_idle = self.state.names.lock().running_count() == 0;
        is_idle
            && longest.is_some_and(|longest| self.stop_unless_time_for(longest))
            && self.check_can_start().is_err()
    }

    /// Returns whether it has requested the stop.
    fn stop_unless_time_for(self, work: Duration) -> bool {
        let deadline = *self.context.stop.drain_deadline.lock();
        let must_stop = deadline
            .is_some_and(|deadline| Instant::now() + work.mul_f64(WORK_MARGIN) >= deadline)
            && self.context.push.at_most_once == Some(false)
            && !self.state.waits.lock().is_marked
            && !self.context.is_cancelled();
        if must_stop {
            self.context.stop.request_stop(StopCause::Draining);
        }
        must_stop
    }
}

impl WorkTimes {
    /// Returns the longest batch if all cursors are now saved. An earlier stop would leave them inconsistent.
    fn end_batch(&mut self, saved: &str) -> Option<Duration> {
        *self.cursors.get_mut(saved)? = true;
        if !self.cursors.values().all(|is_saved| *is_saved) {
            return None;
        }
        self.cursors.values_mut().for_each(|is_saved| *is_saved = false);
        let started_at = self.batch_started_at.replace(Instant::now())?;
        self.longest_batch = self.longest_batch.max(started_at.elapsed());
        Some(self.longest_batch)
    }
}

impl Drop for DropWarning<'_> {
    fn drop(&mut self) {
        if let Some(name) = self.1 {
            self.0.context.biz_logger().warn(format_args!(
                "the work of checkpoint {name:?} was abandoned before it finished, so a later execution repeats it"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt as _;
    use raftsman_protocol::Payload;

    use super::*;
    use crate::JobContext;
    use crate::testing::{TestJob, Tester};

    #[derive(serde::Serialize, serde::Deserialize)]
    struct AtMostOnce(Option<bool>);

    impl Payload for AtMostOnce {
        const KIND: &'static str = "case";
    }

    #[tokio::test]
    async fn batch_ends_with_its_last_cursor_and_stops_only_a_run_that_may_restart() {
        async fn batch(mut context: JobContext, option: AtMostOnce) -> JobResult {
            Arc::make_mut(&mut context.push).at_most_once = option.0;
            *context.stop.drain_deadline.lock() = Some(Instant::now());
            context.checkpoints().note_load("row");
            context.checkpoints().note_load("sum");
            let stops = ["row", "sum"].map(|name| context.checkpoints().stop_after_save(name));
            context.biz_logger().info(format_args!("{stops:?}"));
            context.save("row", 1).await
        }
        for option in [None, Some(true), Some(false)] {
            let outcome = Tester::of(batch).run(TestJob::of(&AtMostOnce(option))).await;
            assert_eq!(outcome.lines, [format!("INFO [false, {}]", option == Some(false))]);
        }
    }

    #[tokio::test]
    async fn dropped_work_is_reported() {
        async fn impatient(context: JobContext, _: AtMostOnce) -> JobResult {
            assert!(context.once::<(), _>("pay", std::future::pending).now_or_never().is_none());
            context.once("mail", || async { Ok(()) }).await
        }
        let lines = Tester::of(impatient).run(TestJob::of(&AtMostOnce(Some(false)))).await.lines;
        assert!(lines.len() == 1 && lines[0].contains("\"pay\" was abandoned"), "{lines:?}");
    }
}
