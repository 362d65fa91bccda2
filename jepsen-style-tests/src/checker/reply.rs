//! The replies to commands, as the log export and the history write them.

use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::values::{Id, RunRef, WallTime};

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Done {},
    ClientOpened(Id),
    /// The results of the jobs in the log. Jobs that were rejected before the proposal are omitted, as in the
    /// command.
    #[serde(deserialize_with = "without_rejected")]
    Submitted(Vec<SubmitResult>),
    Cancelled(CancelResult),
    Terminating(Id),
    Retried(RunRef),
    Acted(ActionResult),
    Online(Id),
    Dispatched {
        session: Id,
        pushes: Vec<Push>,
    },
    Completed(Vec<CompleteResult>),
    FeedbackMoved(u64),
    Switched(bool),
    Refused(Rejection),
}

fn without_rejected<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<SubmitResult>, D::Error> {
    let all = Vec::<Value>::deserialize(from)?.into_iter().filter(|result| result != "refused");
    all.map(|result| SubmitResult::deserialize(result).map_err(D::Error::custom)).collect()
}

impl Reply {
    pub(crate) fn deserialize_from(value: &Value) -> Result<Reply, serde_json::Error> {
        Reply::deserialize(value)
    }

    pub(crate) fn refused(reason: &str) -> Reply {
        Reply::Refused(Rejection { reason: reason.into() })
    }

    /// Returns the ids in this reply that its command may have allocated.
    pub(crate) fn ids(&self) -> Vec<Id> {
        match self {
            Reply::ClientOpened(id) | Reply::Online(id) => vec![*id],
            Reply::Submitted(results) => results
                .iter()
                .filter_map(|result| match result {
                    SubmitResult::Accepted(id) => Some(*id),
                    _ => None,
                })
                .collect(),
            Reply::Dispatched { pushes, .. } => pushes.iter().map(|push| push.execution).collect(),
            _ => Vec::new(),
        }
    }
}

/// The result of submitting one job.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SubmitResult {
    Accepted(Id),
    Exists(Id),
    Replaced {
        job: Id,
        revision: u64,
    },
    Conflict(Id),
    /// The log has it only for a job that cannot use its gate or calendar.
    #[serde(alias = "rejected")]
    Refused(Rejection),
}

impl SubmitResult {
    /// Returns the job that fulfils the submit, or `None` after a conflict or a rejection.
    pub(crate) fn job(&self) -> Option<Id> {
        match self {
            SubmitResult::Accepted(id) | SubmitResult::Exists(id) => Some(*id),
            SubmitResult::Replaced { job, .. } => Some(*job),
            SubmitResult::Conflict(_) | SubmitResult::Refused(_) => None,
        }
    }
}

/// The result of cancelling a job.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CancelResult {
    Cancelled(Id),
    CancelRequested(Id),
    AlreadyFinished {
        job: Id,
        #[serde(rename = "fate")]
        final_state: FinalState,
    },
    NotFound,
}

impl CancelResult {
    pub(crate) fn job(&self) -> Option<Id> {
        match self {
            CancelResult::Cancelled(id) | CancelResult::CancelRequested(id) => Some(*id),
            CancelResult::AlreadyFinished { job, .. } => Some(*job),
            CancelResult::NotFound => None,
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            CancelResult::Cancelled(_) => "cancelled",
            CancelResult::CancelRequested(_) => "cancel_requested",
            CancelResult::AlreadyFinished { .. } => "already_finished",
            CancelResult::NotFound => "not_found",
        }
    }
}

/// The result of a suspend, resume, trigger or delete.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ActionResult {
    Suspended(Id),
    AlreadySuspended(Id),
    Resumed(Id),
    NotSuspended(Id),
    Ended(Id),
    Triggered(RunRef),
    AlreadyReady(RunRef),
    AlreadyRunning(RunRef),
    Deleted(Id),
    StillExecuting(RunRef),
    CancelRequested(Id),
    AlreadyFinished {
        job: Id,
        #[serde(rename = "fate")]
        final_state: FinalState,
    },
    NotFound,
}

impl ActionResult {
    pub(crate) fn job(&self) -> Option<Id> {
        match self {
            ActionResult::Suspended(id)
            | ActionResult::AlreadySuspended(id)
            | ActionResult::Resumed(id)
            | ActionResult::NotSuspended(id)
            | ActionResult::Ended(id)
            | ActionResult::Deleted(id)
            | ActionResult::CancelRequested(id)
            | ActionResult::AlreadyFinished { job: id, .. } => Some(*id),
            ActionResult::Triggered(run)
            | ActionResult::AlreadyReady(run)
            | ActionResult::AlreadyRunning(run)
            | ActionResult::StillExecuting(run) => Some(run.job),
            ActionResult::NotFound => None,
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            ActionResult::Suspended(_) => "suspended",
            ActionResult::AlreadySuspended(_) => "already_suspended",
            ActionResult::Resumed(_) => "resumed",
            ActionResult::NotSuspended(_) => "not_suspended",
            ActionResult::Ended(_) => "ended",
            ActionResult::Triggered(_) => "triggered",
            ActionResult::AlreadyReady(_) => "already_ready",
            ActionResult::AlreadyRunning(_) => "already_running",
            ActionResult::Deleted(_) => "deleted",
            ActionResult::StillExecuting(_) => "executing",
            ActionResult::CancelRequested(_) => "cancel_requested",
            ActionResult::AlreadyFinished { .. } => "already_finished",
            ActionResult::NotFound => "not_found",
        }
    }
}

/// The final state of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FinalState {
    Succeeded,
    Failed,
    Dead,
    Cancelled,
    Skipped,
}

impl FinalState {
    /// Parses a name such as `succeeded` or `RUN_STATE_SUCCEEDED`. Returns `None` if the state is not final.
    pub(crate) fn from_name(name: &str) -> Option<FinalState> {
        let name = name.to_ascii_lowercase();
        Some(match name.rsplit("state_").next().unwrap_or(&name) {
            "succeeded" => FinalState::Succeeded,
            "failed" => FinalState::Failed,
            "dead" => FinalState::Dead,
            "cancelled" => FinalState::Cancelled,
            "skipped" => FinalState::Skipped,
            _ => return None,
        })
    }
}

impl<'de> Deserialize<'de> for FinalState {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<FinalState, D::Error> {
        let value = Value::deserialize(from)?;
        let name = match &value {
            Value::String(name) => Some(name.as_str()),
            Value::Object(object) if object.len() == 1 => object.keys().next().map(String::as_str),
            _ => None,
        };
        name.and_then(FinalState::from_name)
            .ok_or_else(|| D::Error::custom(format!("invalid final state {value}")))
    }
}

/// Whether a completion was accepted or stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CompleteResult {
    Accepted,
    Stale,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Push {
    pub(crate) execution: Id,
    pub(crate) run: RunRef,
    pub(crate) task_id: String,
    pub(crate) due: WallTime,
    pub(crate) attempt: u64,
    pub(crate) retries: u64,
    pub(crate) reclaims: u64,
}

/// The reason why a command changed nothing. The details that accompany the reason are not compared.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Rejection {
    pub(crate) reason: String,
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_rejected_before_the_proposal_are_omitted_from_the_reply() {
        let reply =
            serde_json::json!({ "submitted": [{ "accepted": "5.0" }, "refused", { "accepted": "5.1" }] });
        let Reply::Submitted(results) = Reply::deserialize_from(&reply).unwrap() else { panic!("{reply}") };
        let ids: Vec<Id> = results.iter().filter_map(SubmitResult::job).collect();
        assert_eq!(ids, ["5.0".parse().unwrap(), "5.1".parse().unwrap()]);
    }
}
