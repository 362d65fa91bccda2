//! Traces: tells an OpenTelemetry receiver how runs went, if their submitter sent a trace context and wants it sampled.
//!
//! Nothing is stored for it. The leader follows what is applied; when a run has ended, the tables know all of it: when it was due,
//! each execution, how it ended. Ids of spans come from the ids of runs, so whoever tells it twice tells the same. What a receiver
//! does not take within some seconds is dropped and counted in the log. Not here: how a context comes in (`rpc::trace_context`),
//! and how runners get it (`tasktracker::facts`).

pub mod otlp;
mod runs;
mod send;
mod settings;

use std::time::Duration;

use tokio::sync::mpsc;

use super::{JobTracker, LogTailError};
use crate::domain::RunId;
use crate::machine::{Command, Machine, Rows};
use crate::store::AppliedEntry;

pub use runs::Parent;
use settings::Settings;

/// After a stop begins, entries that are in flight get this long to be applied and exported.
const LINGER: Duration = Duration::from_millis(250);
/// How long a stop waits for the last spans to be sent.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Exports runs until the node stops, if an endpoint is set.
pub(super) fn start(tracker: &JobTracker) {
    let variable = |name: &str| std::env::var(name).ok();
    let Some(settings) = Settings::read(&tracker.options().otlp_endpoint, tracker.name(), &variable) else {
        return;
    };
    let (tracker, delays_shutdown) = (tracker.clone(), tracker.answering());
    tokio::spawn(async move {
        let (spans, waiting) = mpsc::channel(settings.queue_max);
        let following = async {
            if let Err(error) = follow(&tracker, spans).await
                && !tracker.stopping().is_cancelled()
            {
                tracing::warn!(%error, "trace export has stopped");
            }
        };
        let flush_timeout = async {
            tracker.stopping().cancelled().await;
            tokio::time::sleep(FLUSH_TIMEOUT).await;
        };
        tokio::select! {
            _ = futures_util::future::join(following, send::send(&settings, waiting)) => {}
            () = flush_timeout => tracing::warn!("stopping before the last spans could be exported"),
        }
        drop(delays_shutdown);
    });
}

/// Queues the spans of runs that end while this node leads. Returns once the node stops and all applied entries are done.
async fn follow(tracker: &JobTracker, spans: mpsc::Sender<otlp::Span>) -> Result<(), LogTailError> {
    let mut seen = tracker.raft().metrics().applied_index;
    let mut tail = tracker.tail_log(seen + 1, true)?;
    let mut queue = Queue { spans, dropped: 0 };
    // A stopping leader hands its leadership over at once, and still has to export what it applied.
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
        let last = tracker.look(Machine::applied_index);
        while seen < last
            && let Some(applied) = tail.next().await?
        {
            seen = applied.log_id.index;
            queue.add(tracker, &applied).await?;
        }
    }
    Ok(())
}

struct Queue {
    spans: mpsc::Sender<otlp::Span>,
    dropped: u64,
}

impl Queue {
    async fn add(&mut self, tracker: &JobTracker, applied: &AppliedEntry) -> Result<(), LogTailError> {
        let runs = ended(applied);
        if runs.is_empty() {
            return Ok(());
        }
        let read = |rows: &Rows<'_>, ()| -> Result<Vec<otlp::Span>, _> {
            let told = runs.iter().map(|run| runs::spans(rows, *run)).collect::<Result<Vec<_>, _>>()?;
            Ok(told.into_iter().flatten().collect())
        };
        for span in tracker.read_rows(|_| (), read).await.map_err(LogTailError::Tables)? {
            if self.spans.try_send(span).is_err() {
                self.dropped += 1;
                if self.dropped.is_power_of_two() {
                    tracing::warn!(dropped = self.dropped, "the receiver of traces does not keep up");
                }
            }
        }
        Ok(())
    }
}

/// The runs that ended by an entry. Of one that was applied before anybody asked, those that have a result.
fn ended(applied: &AppliedEntry) -> Vec<RunId> {
    if let Some(outcome) = &applied.outcome {
        return outcome.ended.to_vec();
    }
    let commands = applied.entry.iter().flat_map(|entry| &entry.commands);
    let completes = commands.filter_map(|it| if let Command::Complete(it) = it { Some(it) } else { None });
    completes.flat_map(|complete| complete.results.iter().map(|result| result.run)).collect()
}
