//! The counters of a JobClient: the five that LTS has, also rendered in the Prometheus text format.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};

use super::fail_store::FailStoreStats;

/// The counters of a JobClient since it was created, named as in LTS. Each job is counted in exactly one of
/// the first three.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientCounters {
    /// Jobs that the cluster accepted, already had, or replaced (submitSuccessNum).
    pub submit_success: u64,
    /// Jobs whose submit failed (submitFailedNum).
    pub submit_failed: u64,
    /// Jobs that were saved in the FailStore (failStoreNum).
    pub fail_store: u64,
    /// Jobs from the FailStore that the cluster accepted (submitFailStoreNum).
    pub submit_fail_store: u64,
    /// Feedback items that this client handled successfully (handleFeedbackNum).
    pub handle_feedback: u64,
}

/// The atomic counters behind [`ClientCounters`].
#[derive(Debug, Default)]
pub(super) struct AtomicCounters {
    pub(super) submit_success: AtomicU64,
    pub(super) submit_failed: AtomicU64,
    pub(super) fail_store: AtomicU64,
    pub(super) submit_fail_store: AtomicU64,
    pub(super) handle_feedback: AtomicU64,
}

impl AtomicCounters {
    pub(super) fn add(counter: &AtomicU64, count: usize) {
        counter.fetch_add(count as u64, Ordering::Relaxed);
    }

    pub(super) fn read(&self) -> ClientCounters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ClientCounters {
            submit_success: read(&self.submit_success),
            submit_failed: read(&self.submit_failed),
            fail_store: read(&self.fail_store),
            submit_fail_store: read(&self.submit_fail_store),
            handle_feedback: read(&self.handle_feedback),
        }
    }
}

/// Renders the metrics in the Prometheus text format. A test pins their names.
pub(super) fn prometheus(counters: &ClientCounters, store: Option<&FailStoreStats>) -> String {
    let mut text = String::new();
    let mut metric = |name: &str, kind: &str, help: &str, value: u64| {
        let name = format!("raftsman_jobclient_{name}");
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}")
            .expect("writing to a String cannot fail");
    };
    let ClientCounters { submit_success, submit_failed, fail_store, submit_fail_store, handle_feedback } =
        *counters;
    metric("submit_success_total", "counter", "Jobs submitted successfully.", submit_success);
    metric("submit_failed_total", "counter", "Jobs whose submit failed.", submit_failed);
    metric("fail_store_total", "counter", "Jobs that were saved in the FailStore.", fail_store);
    metric(
        "submit_fail_store_total",
        "counter",
        "Jobs from the FailStore that the cluster accepted.",
        submit_fail_store,
    );
    metric("handle_feedback_total", "counter", "Feedback items handled successfully.", handle_feedback);
    if let Some(store) = store {
        metric("fail_store_jobs", "gauge", "Jobs waiting in the FailStore.", store.waiting_jobs as u64);
        metric("fail_store_bytes", "gauge", "Bytes of the FailStore that are in use.", store.bytes as u64);
        metric(
            "fail_store_dead_letters",
            "gauge",
            "Jobs in the FailStore that failed permanently and need manual review.",
            store.dead_letters as u64,
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prometheus_text_has_pinned_names() {
        let counters = AtomicCounters::default();
        AtomicCounters::add(&counters.submit_success, 3);
        AtomicCounters::add(&counters.handle_feedback, 1);
        let stats = FailStoreStats { waiting_jobs: 2, bytes: 70, ..FailStoreStats::default() };
        let text = prometheus(&counters.read(), Some(&stats));
        let samples: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            samples,
            [
                "raftsman_jobclient_submit_success_total 3",
                "raftsman_jobclient_submit_failed_total 0",
                "raftsman_jobclient_fail_store_total 0",
                "raftsman_jobclient_submit_fail_store_total 0",
                "raftsman_jobclient_handle_feedback_total 1",
                "raftsman_jobclient_fail_store_jobs 2",
                "raftsman_jobclient_fail_store_bytes 70",
                "raftsman_jobclient_fail_store_dead_letters 0",
            ]
        );
        assert_eq!(text.lines().filter(|line| line.starts_with("# TYPE")).count(), samples.len());
    }
}
