//! Encodes replies in the JSON format of the log export.

use serde_json::{Value, json};

use crate::checker::reply::{ActionResult, CancelResult, CompleteResult, FinalState, Reply, SubmitResult};

pub(super) fn reply_json(reply: &Reply) -> Value {
    match reply {
        Reply::Done {} => json!({"done": {}}),
        Reply::ClientOpened(id) => json!({"client_opened": id.to_string()}),
        Reply::Online(id) => json!({"online": id.to_string()}),
        Reply::Terminating(id) => json!({"terminating": id.0.to_string()}),
        Reply::Retried(run) => json!({"retried": run.to_string()}),
        Reply::FeedbackMoved(count) => json!({"feedback_moved": count}),
        Reply::Switched(changed) => json!({"switched": changed}),
        Reply::Refused(rejection) => json!({"refused": {"reason": rejection.reason}}),
        Reply::Submitted(results) => json!({"submitted": results.iter().map(submitted).collect::<Vec<_>>()}),
        Reply::Cancelled(result) => json!({"cancelled": cancelled(result)}),
        Reply::Acted(result) => json!({"acted": acted(result)}),
        Reply::Completed(results) => {
            let name = |result: &CompleteResult| match result {
                CompleteResult::Accepted => "accepted",
                CompleteResult::Stale => "stale",
            };
            json!({"completed": results.iter().map(name).collect::<Vec<_>>()})
        }
        Reply::Dispatched { session, pushes } => {
            let pushes: Vec<Value> = pushes
                .iter()
                .map(|push| {
                    json!({
                        "execution": push.execution.0.to_string(), "run": push.run.to_string(),
                        "job": push.run.job.to_string(), "task_id": push.task_id, "due": push.due.to_string(),
                        "attempt": push.attempt, "retries": push.retries, "reclaims": push.reclaims,
                    })
                })
                .collect();
            json!({"dispatched": {"session": session.to_string(), "pushes": pushes}})
        }
    }
}

fn submitted(result: &SubmitResult) -> Value {
    match result {
        SubmitResult::Accepted(id) => json!({"accepted": id.to_string()}),
        SubmitResult::Exists(id) => json!({"exists": id.to_string()}),
        SubmitResult::Conflict(id) => json!({"conflict": id.to_string()}),
        SubmitResult::Replaced { job, revision } => {
            json!({"replaced": {"job": job.to_string(), "revision": revision}})
        }
        SubmitResult::Refused(rejection) => json!({"refused": {"reason": rejection.reason}}),
    }
}

fn acted(result: &ActionResult) -> Value {
    let name = match result {
        ActionResult::NotFound => return json!("not_found"),
        ActionResult::StillExecuting(_) => "still_executing",
        _ => result.name(),
    };
    match result {
        ActionResult::AlreadyFinished { job, final_state } => {
            json!({name: {"job": job.to_string(), "fate": final_state_json(*final_state)}})
        }
        ActionResult::Triggered(run)
        | ActionResult::AlreadyReady(run)
        | ActionResult::AlreadyRunning(run)
        | ActionResult::StillExecuting(run) => json!({name: run.to_string()}),
        _ => json!({name: result.job().map(|job| job.to_string())}),
    }
}

fn final_state_json(final_state: FinalState) -> Value {
    match final_state {
        FinalState::Succeeded => json!("succeeded"),
        FinalState::Failed => json!("failed"),
        FinalState::Dead => json!("dead"),
        FinalState::Cancelled => json!("cancelled"),
        FinalState::Skipped => json!({"skipped": {"reason": "misfired"}}),
    }
}

fn cancelled(result: &CancelResult) -> Value {
    match result {
        CancelResult::Cancelled(id) => json!({"cancelled": id.to_string()}),
        CancelResult::CancelRequested(id) => json!({"cancel_requested": id.to_string()}),
        CancelResult::AlreadyFinished { job, final_state } => {
            json!({"already_finished": {"job": job.to_string(), "fate": final_state_json(*final_state)}})
        }
        CancelResult::NotFound => json!("not_found"),
    }
}
