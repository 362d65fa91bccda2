//! [`TaskTrackerHandle`], which controls a running TaskTracker by sending messages to its main loop.

use raftsman_domain::FieldError;
use serde::Serialize;
use tokio::sync::{mpsc, oneshot, watch};

use super::CONCURRENCY_MAX;
use super::health::Lifecycle;

/// The capacity of the main loop's request queue. Senders wait when it is full.
pub(super) const CONTROL_REQUESTS_MAX: usize = 64;

/// A request from a handle to the main loop.
#[derive(Debug)]
pub(super) enum ControlRequest {
    SetConcurrency(u32),
    Terminate { id: String, reason: String, reply: oneshot::Sender<usize> },
    GetState(oneshot::Sender<TaskTrackerState>),
    IsHealthy(oneshot::Sender<bool>),
    WhyNotReady(oneshot::Sender<Option<String>>),
}

/// Controls a running TaskTracker. Create one with
/// [`TaskTrackerBuilder::handle`](super::TaskTrackerBuilder::handle). Cloning is cheap.
#[derive(Clone, Debug)]
pub struct TaskTrackerHandle {
    pub(super) requests: mpsc::Sender<ControlRequest>,
    pub(super) lifecycle: watch::Receiver<Lifecycle>,
}

/// The reason why a call on a [`TaskTrackerHandle`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandleError {
    /// An argument is invalid.
    #[error("{0}")]
    Wrong(#[from] FieldError),
    /// The TaskTracker has stopped.
    #[error("the tasktracker has stopped")]
    Gone,
}

/// A snapshot of a TaskTracker's local state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TaskTrackerState {
    pub identity: String,
    pub node_group: String,
    /// Whether the TaskTracker currently has a session with a leader.
    pub attached: bool,
    /// The concurrency: the maximum number of executions that run at once.
    pub slots: u32,
    /// The number of additional executions that the TaskTracker would accept now.
    pub free_slots: u32,
    /// The exceeded threshold if the TaskTracker is paused because its host is too busy, and otherwise
    /// `None`.
    pub paused: Option<String>,
    /// Whether the TaskTracker has been out of contact with the cluster for so long that it must stop
    /// working.
    pub cut_off: bool,
    pub draining: bool,
    /// The number of results that no leader has acknowledged yet.
    pub results_owed: usize,
    pub running: Vec<RunningJob>,
}

/// An execution that is running on this TaskTracker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RunningJob {
    /// The execution id, such as `42.0`, which is the text form of the fencing token.
    pub execution_id: String,
    pub job_id: String,
    pub run_id: String,
    pub task_id: String,
    pub kind: String,
    pub attempt: u32,
    pub running_ms: u64,
    /// The reason why the execution was asked to stop, or `None` if it was not.
    pub stopping: Option<String>,
}

impl TaskTrackerHandle {
    /// Sets the concurrency, from 1 to 4,096. Running executions are not interrupted, so a lower value takes
    /// effect as they end. A concurrency that an operator set through the cluster takes precedence.
    ///
    /// # Errors
    /// Fails if the value is out of range or the TaskTracker has stopped.
    pub async fn set_concurrency(&self, slots: u32) -> Result<(), HandleError> {
        if !(1..=CONCURRENCY_MAX).contains(&slots) {
            return Err(FieldError::new(
                "slots",
                format!("is {slots}; must be between 1 and {CONCURRENCY_MAX}"),
            )
            .into());
        }
        self.requests.send(ControlRequest::SetConcurrency(slots)).await.map_err(|_| HandleError::Gone)
    }

    /// Asks the executions that match an execution id, run id or job id to stop, and returns how many
    /// matched. The retry policy then applies, as after `raftsman job terminate`.
    ///
    /// # Errors
    /// Fails if the TaskTracker has stopped.
    pub async fn terminate(
        &self,
        id: impl Into<String>,
        reason: impl Into<String>,
    ) -> Result<usize, HandleError> {
        let (reply, response) = oneshot::channel();
        let request = ControlRequest::Terminate { id: id.into(), reason: reason.into(), reply };
        self.requests.send(request).await.map_err(|_| HandleError::Gone)?;
        response.await.map_err(|_| HandleError::Gone)
    }

    /// Returns whether the TaskTracker is ready and has a session with a leader at this moment. Before `run_until` is called,
    /// it waits. For probes, use [`TaskTrackerHandle::health`].
    pub async fn is_healthy(&self) -> bool {
        let (reply, response) = oneshot::channel();
        self.requests.send(ControlRequest::IsHealthy(reply)).await.is_ok() && response.await.unwrap_or(false)
    }

    /// Returns the TaskTracker's current state.
    ///
    /// # Errors
    /// Fails if the TaskTracker has stopped.
    pub async fn state(&self) -> Result<TaskTrackerState, HandleError> {
        let (reply, response) = oneshot::channel();
        self.requests.send(ControlRequest::GetState(reply)).await.map_err(|_| HandleError::Gone)?;
        response.await.map_err(|_| HandleError::Gone)
    }
}
