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
        Reply::Refused(refusal) => json!({"refused": {"reason": refusal.reason}}),
        Reply::Submitted(answers) => json!({"submitted": answers.iter().map(submitted).collect::<Vec<_>>()}),
        Reply::Cancelled(answer) => json!({"cancelled": cancelled(answer)}),
        Reply::Acted(answer) => json!({"acted": acted(answer)}),
        Reply::Completed(answers) => {
            let word = |answer: &CompleteResult| match answer {
                CompleteResult::Accepted => "accepted",
                CompleteResult::Stale => "stale",
            };
            json!({"completed": answers.iter().map(word).collect::<Vec<_>>()})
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

fn submitted(answer: &SubmitResult) -> Value {
    match answer {
        SubmitResult::Accepted(id) => json!({"accepted": id.to_string()}),
        SubmitResult::Exists(id) => json!({"exists": id.to_string()}),
        SubmitResult::Conflict(id) => json!({"conflict": id.to_string()}),
        SubmitResult::Replaced { job, revision } => {
            json!({"replaced": {"job": job.to_string(), "revision": revision}})
        }
        SubmitResult::Refused(refusal) => json!({"refused": {"reason": refusal.reason}}),
    }
}

fn acted(answer: &ActionResult) -> Value {
    let word = match answer {
        ActionResult::NotFound => return json!("not_found"),
        ActionResult::StillExecuting(_) => "still_executing",
        _ => answer.word(),
    };
    match answer {
        ActionResult::AlreadyFinished { job, fate } => {
            json!({word: {"job": job.to_string(), "fate": fate_json(*fate)}})
        }
        ActionResult::Triggered(run)
        | ActionResult::AlreadyReady(run)
        | ActionResult::AlreadyRunning(run)
        | ActionResult::StillExecuting(run) => json!({word: run.to_string()}),
        _ => json!({word: answer.job().map(|job| job.to_string())}),
    }
}

fn fate_json(fate: FinalState) -> Value {
    match fate {
        FinalState::Succeeded => json!("succeeded"),
        FinalState::Failed => json!("failed"),
        FinalState::Dead => json!("dead"),
        FinalState::Cancelled => json!("cancelled"),
        FinalState::Skipped => json!({"skipped": {"reason": "misfired"}}),
    }
}

fn cancelled(answer: &CancelResult) -> Value {
    match answer {
        CancelResult::Cancelled(id) => json!({"cancelled": id.to_string()}),
        CancelResult::CancelRequested(id) => json!({"cancel_requested": id.to_string()}),
        CancelResult::AlreadyFinished { job, fate } => {
            json!({"already_finished": {"job": job.to_string(), "fate": fate_json(*fate)}})
        }
        CancelResult::NotFound => json!("not_found"),
    }
}
