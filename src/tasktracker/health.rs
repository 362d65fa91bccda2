//! The liveness and readiness of a TaskTracker. While it runs, its main loop must respond, so a stalled loop fails both.

use std::time::Duration;

use serde::Serialize;
use tokio::sync::oneshot;

use super::handle::{ControlRequest, TaskTrackerHandle};

/// After this long without its main loop, the cluster has reclaimed the TaskTracker's jobs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const NOT_CONNECTED: &str = "not connected to the cluster yet";

/// The result of [`TaskTrackerHandle::health`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Health {
    /// False if the TaskTracker has failed and must be restarted. An unreachable cluster does not affect it.
    pub live: bool,
    /// Whether the TaskTracker can take jobs and deliver their results.
    pub ready: bool,
    /// Why it is not live or not ready. Empty if it is both.
    pub reason: String,
}

/// The progress of `run_until`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lifecycle {
    Starting,
    Running,
    Stopped,
    Failed(String),
}

impl TaskTrackerHandle {
    /// Returns the TaskTracker's liveness and readiness. It also works before and after `run_until`.
    pub async fn health(&self) -> Health {
        let checked = tokio::time::timeout(RESPONSE_TIMEOUT, self.check()).await;
        match checked
            .unwrap_or_else(|_| Err(format!("the main loop has not responded for {RESPONSE_TIMEOUT:?}")))
        {
            Ok(problem) => {
                Health { live: true, ready: problem.is_none(), reason: problem.unwrap_or_default() }
            }
            Err(reason) => Health { live: false, ready: false, reason },
        }
    }

    /// Returns why the TaskTracker is not ready, or an error if it is not live.
    async fn check(&self) -> Result<Option<String>, String> {
        let mut lifecycle = self.lifecycle.clone();
        if *lifecycle.borrow_and_update() == Lifecycle::Running {
            let (reply, response) = oneshot::channel();
            if self.requests.send(ControlRequest::WhyNotReady(reply)).await.is_ok()
                && let Ok(problem) = response.await
            {
                return Ok(problem);
            }
            // The loop has ended, so `run_until` either records its result or is dropped.
            let _ = lifecycle.changed().await;
        }
        let is_dropped = lifecycle.has_changed().is_err();
        match lifecycle.borrow().clone() {
            Lifecycle::Starting | Lifecycle::Running if !is_dropped => Ok(Some(NOT_CONNECTED.into())),
            Lifecycle::Starting | Lifecycle::Running => Err("the TaskTracker panicked or was dropped".into()),
            Lifecycle::Stopped => Ok(Some("stopped".into())),
            Lifecycle::Failed(error) => Err(error),
        }
    }
}
