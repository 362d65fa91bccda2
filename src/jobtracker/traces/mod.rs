//! Exports finished runs as OpenTelemetry traces, if their submitter sent a sampled trace context.
//!
//! Tracing stores nothing extra. The leader follows the applied entries, and when a run ends, the tables hold
//! its due time, its executions and its final state. Span ids are derived from run ids, so a duplicate export
//! produces identical spans. Spans that the receiver does not accept in time are dropped and counted in a
//! metric. `api::services::job::trace_context` reads the incoming context, and `tasktracker::metadata` passes it to runners.

mod runs;
mod send;
mod settings;

use std::sync::atomic::Ordering;
use std::time::Duration;

use opentelemetry_sdk::trace::SpanData;
use raftsman_domain::RunId;
use raftsman_state_machine::{Command, Rows, StateMachine};
use raftsman_storage::AppliedEntry;
use tokio::sync::mpsc;

use super::{JobTracker, LogTailError};
use settings::ExporterSettings;

pub use runs::TraceParent;

/// After a stop begins, entries that are in flight get this long to be applied and exported.
const LINGER: Duration = Duration::from_millis(250);
/// How long a stop waits for the last spans to be sent.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Exports runs until the node stops, if an endpoint is set.
pub(super) fn start(tracker: &JobTracker) {
    let variable = |name: &str| std::env::var(name).ok();
    let Some(settings) = ExporterSettings::read(&tracker.options().otlp_endpoint, tracker.name(), &variable)
    else {
        return;
    };
    let (tracker, delays_shutdown) = (tracker.clone(), tracker.serving_guard());
    tokio::spawn(async move {
        let (spans, waiting) = mpsc::channel(settings.queue_max);
        let following = async {
            if let Err(error) = follow(&tracker, spans).await
                && !tracker.stopping().is_cancelled()
            {
                raftsman_log::warn!(%error, "trace export has stopped");
            }
        };
        let flush_timeout = async {
            tracker.stopping().cancelled().await;
            tokio::time::sleep(FLUSH_TIMEOUT).await;
        };
        tokio::select! {
            _ = futures_util::future::join(following, send::send(&settings, waiting, tracker.dropped_spans())) => {}
            () = flush_timeout => raftsman_log::warn!("stopping before the last spans could be exported"),
        }
        drop(delays_shutdown);
    });
}

/// Queues the spans of runs that end while this node leads. Returns once the node stops and all applied entries are done.
async fn follow(tracker: &JobTracker, spans: mpsc::Sender<SpanData>) -> Result<(), LogTailError> {
    let mut seen = tracker.raft().metrics().applied_index;
    let mut tail = tracker.tail_log(seen + 1, true)?;
    let mut queue = SpanQueue { spans, dropped: 0 };
    // A stopping leader transfers its leadership immediately, but must still export the entries that it
    // applied.
    let mut leads = false;
    while let Some(next) = tracker.stopping().run_until_cancelled(tail.next()).await {
        let Some(applied) = next? else { return Ok(()) };
        seen = applied.log_id.index;
        leads = tracker.leader().is_some() || (leads && tracker.stopping().is_cancelled());
        if leads {
            queue.add(tracker, &applied).await?;
        }
    }
    if leads || tracker.leader().is_some() {
        tokio::time::sleep(LINGER).await;
        let last = tracker.with_state(StateMachine::applied_index);
        while seen < last
            && let Some(applied) = tail.next().await?
        {
            seen = applied.log_id.index;
            queue.add(tracker, &applied).await?;
        }
    }
    Ok(())
}

struct SpanQueue {
    spans: mpsc::Sender<SpanData>,
    dropped: u64,
}

impl SpanQueue {
    async fn add(&mut self, tracker: &JobTracker, applied: &AppliedEntry) -> Result<(), LogTailError> {
        let runs = ended(applied);
        if runs.is_empty() {
            return Ok(());
        }
        let read = |rows: &Rows<'_>, ()| -> Result<Vec<SpanData>, _> {
            // A workflow has no result of its own in the log.
            let runs =
                if applied.outcome.is_some() { runs } else { runs::with_ended_ancestors(rows, &runs)? };
            let per_run = runs.iter().map(|run| runs::spans(rows, *run)).collect::<Result<Vec<_>, _>>()?;
            Ok(per_run.into_iter().flatten().collect())
        };
        for span in tracker.read_rows(|_| (), read).await.map_err(LogTailError::Tables)? {
            if self.spans.try_send(span).is_err() {
                self.dropped += 1;
                tracker.dropped_spans().fetch_add(1, Ordering::Relaxed);
                if self.dropped.is_power_of_two() {
                    raftsman_log::warn!(
                        dropped = self.dropped,
                        "the trace export queue is full; dropping spans"
                    );
                }
            }
        }
        Ok(())
    }
}

/// Returns the runs that an entry ended. For an entry that is read back from the log, returns the runs for
/// which it holds a result.
fn ended(applied: &AppliedEntry) -> Vec<RunId> {
    if let Some(outcome) = &applied.outcome {
        return outcome.ended.to_vec();
    }
    let commands = applied.entry.iter().flat_map(|entry| &entry.commands);
    let completes =
        commands.filter_map(|it| if let Command::Complete(it) = &it.command { Some(it) } else { None });
    completes.flat_map(|complete| complete.results.iter().map(|result| result.run)).collect()
}
