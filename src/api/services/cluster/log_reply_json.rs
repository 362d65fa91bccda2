//! Converts the replies of applied commands to JSON, by the rules of [`super::log_entry_json`].

use raftsman_domain::RunId;
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::reply::{
    CancelReply, CompleteReply, OperationReply, Push, Rejection, SubmitReply, UpdateReply,
};
use raftsman_state_machine::schema::row::{FinalState, SkipReason};
use serde_json::{Value, json};

use super::log_entry_json::{execution, text};
use super::{log_job_set_json, log_workflow_json};

pub(super) fn reply(reply: &Reply) -> Value {
    match reply {
        Reply::Done => json!({"done": {}}),
        Reply::ClientOpened(client) => json!({"client_opened": text(client)}),
        Reply::Submitted(results) => {
            json!({"submitted": results.iter().map(submit_result).collect::<Vec<_>>()})
        }
        Reply::Cancelled(result) => json!({"cancelled": cancel_result(result)}),
        Reply::Terminating(id) => json!({"terminating": execution(*id)}),
        Reply::Retried(run) => json!({"retried": text(run)}),
        Reply::Operation(result) => json!({"acted": operation_result(result)}),
        Reply::Updated(result) => json!({"updated": update_result(result)}),
        Reply::Changed(changed) => json!({"switched": changed}),
        Reply::Online(session) => json!({"online": text(session)}),
        Reply::Dispatched(started) => {
            let pushes: Vec<Value> = started.pushes.iter().map(push).collect();
            json!({"dispatched": {"session": text(started.session), "pushes": pushes}})
        }
        Reply::Completed(results) => {
            json!({"completed": results.iter().copied().map(complete_result).collect::<Vec<_>>()})
        }
        Reply::FeedbackMoved(count) => json!({"feedback_moved": count}),
        Reply::Applied(jobs) => {
            json!({"applied": jobs.iter().map(log_job_set_json::applied_job).collect::<Vec<_>>()})
        }
        Reply::Pruned(removed) => json!({"pruned": removed}),
        Reply::JobsCancelled(cancelled) => json!({"jobs_cancelled": cancelled}),
        Reply::Emitted(items) => json!({"emitted": items}),
        Reply::Checkpointed(reply) => super::log_checkpoint_json::checkpointed(reply),
        Reply::Signalled(run) => json!({"signalled": text(run)}),
        Reply::Swept(swept) => json!({"waiting_cancelled": swept.cancelled}),
        Reply::Rejected(rejected) => json!({"refused": self::rejection(rejected)}),
        // A replayed reply is exported as the original reply. The request key in the command identifies it as
        // a retry.
        Reply::Duplicate(first) => self::reply(first),
    }
}

fn operation_result(result: &OperationReply) -> Value {
    match result {
        OperationReply::Suspended(job) => json!({"suspended": text(job)}),
        OperationReply::AlreadySuspended(job) => json!({"already_suspended": text(job)}),
        OperationReply::Resumed(job) => json!({"resumed": text(job)}),
        OperationReply::NotSuspended(job) => json!({"not_suspended": text(job)}),
        OperationReply::Ended(job) => json!({"ended": text(job)}),
        OperationReply::Triggered(run) => json!({"triggered": text(run)}),
        OperationReply::AlreadyReady(run) => json!({"already_ready": text(run)}),
        OperationReply::AlreadyRunning(run) => json!({"already_running": text(run)}),
        OperationReply::Deleted(job) => json!({"deleted": text(job)}),
        OperationReply::Dismissed(run) => json!({"dismissed": text(run)}),
        OperationReply::StillExecuting(run) => json!({"still_executing": text(run)}),
        OperationReply::CancelRequested(job) => json!({"cancel_requested": text(job)}),
        OperationReply::AlreadyFinished(job, state) => {
            json!({"already_finished": {"job": text(job), "fate": final_state(*state)}})
        }
        OperationReply::NotFound => json!("not_found"),
    }
}

fn submit_result(result: &SubmitReply) -> Value {
    match result {
        SubmitReply::Accepted(job) => json!({"accepted": text(job)}),
        SubmitReply::Exists(job) => json!({"exists": text(job)}),
        SubmitReply::Replaced(job, revision) => {
            json!({"replaced": {"job": text(job), "revision": revision}})
        }
        SubmitReply::Unchanged(job, revision) => {
            json!({"replaced": {"job": text(job), "revision": revision, "unchanged": true}})
        }
        SubmitReply::Conflict(job) => json!({"conflict": text(job)}),
        SubmitReply::Refused(rejected) => json!({"rejected": rejection(rejected)}),
        SubmitReply::Rejected => json!("refused"),
        SubmitReply::KnownRow => json!("known_row"),
    }
}

fn cancel_result(result: &CancelReply) -> Value {
    match result {
        CancelReply::Cancelled(job) => json!({"cancelled": text(job)}),
        CancelReply::CancelRequested(job) => json!({"cancel_requested": text(job)}),
        CancelReply::AlreadyFinished(job, state) => {
            json!({"already_finished": {"job": text(job), "fate": self::final_state(*state)}})
        }
        CancelReply::NotFound => json!("not_found"),
    }
}

fn update_result(result: &UpdateReply) -> Value {
    match result {
        UpdateReply::Updated(job, revision) => {
            json!({"updated": {"job": text(job), "revision": revision}})
        }
        UpdateReply::RevisionConflict(job, revision) => {
            json!({"revision_conflict": {"job": text(job), "revision": revision}})
        }
        UpdateReply::AlreadyFinished(job, state) => {
            json!({"already_finished": {"job": text(job), "fate": self::final_state(*state)}})
        }
        UpdateReply::NotFound => json!("not_found"),
        UpdateReply::KeyTaken(job) => json!({"key_taken": text(job)}),
        UpdateReply::TypeDiffers(job) => json!({"type_differs": text(job)}),
        UpdateReply::Invalid(problem) => json!({"wrong": problem}),
        UpdateReply::Refused(rejected) => json!({"rejected": rejection(rejected)}),
        UpdateReply::Rejected => json!("refused"),
    }
}

fn push(push: &Push) -> Value {
    let mut fields = json!({
        "execution": execution(push.execution), "run": text(push.run), "job": text(push.run.job),
        "task_id": text(&push.spec.task_id), "due": text(push.due), "attempt": push.attempt,
        "retries": push.retries, "reclaims": push.reclaims,
    });
    if let Some(parent) = &push.spec.extension.parent {
        fields["parent"] = log_workflow_json::parent(parent);
    }
    fields
}

fn rejection(rejected: &Rejection) -> Value {
    let run = |reason: &str, run: &RunId| json!({"reason": reason, "run": text(run)});
    match rejected {
        Rejection::UnknownClient(client) => json!({"reason": "unknown_client", "client": text(client)}),
        Rejection::RequestTooOld { client, sequence } => {
            json!({"reason": "request_too_old", "client": text(client), "sequence": sequence})
        }
        Rejection::UnknownSession(session) => json!({"reason": "unknown_session", "session": text(session)}),
        Rejection::Draining(session) => json!({"reason": "draining", "session": text(session)}),
        Rejection::Paused(group) => json!({"reason": "paused", "node_group": text(group)}),
        Rejection::UnknownTracker(group, identity) => {
            json!({"reason": "unknown_tasktracker", "node_group": text(group), "identity": text(identity)})
        }
        Rejection::TrackerOffline(group, identity) => {
            json!({"reason": "tasktracker_offline", "node_group": text(group), "identity": text(identity)})
        }
        Rejection::UnknownRun(id) => run("unknown_run", id),
        Rejection::NotExecuting(id) => run("not_executing", id),
        Rejection::StillActive(id) => run("still_live", id),
        Rejection::NotDead(id) => run("not_dead", id),
        Rejection::AlreadyRetried(id) => run("already_retried", id),
        Rejection::AlreadyDismissed(id) => run("already_dismissed", id),
        Rejection::KeyTaken(job) => json!({"reason": "key_taken", "job": text(job)}),
        Rejection::PlanOutdated(job) => json!({"reason": "plan_outdated", "job": text(job)}),
        Rejection::RequestMismatch => json!({"reason": "request_mismatch"}),
        Rejection::RevisionDiffers { job, revision } => {
            json!({"reason": "revision_differs", "job": text(job), "revision": revision})
        }
        Rejection::NoDeadRun(job) => json!({"reason": "no_dead_run", "job": text(job)}),
        Rejection::UnknownJob => json!({"reason": "unknown_job"}),
        Rejection::TooManyActive(job) => json!({"reason": "too_many_live", "job": text(job)}),
        Rejection::InvalidLimits(problem) => json!({"reason": "bad_limits", "problem": problem}),
        Rejection::OutOfScope(problem) => json!({"reason": "out_of_scope", "problem": problem}),
        Rejection::NoJobInScope(job) => json!({"reason": "no_job_in_scope", "job": job}),
        Rejection::InvalidOverrides(problem) => json!({"reason": "invalid_overrides", "problem": problem}),
        Rejection::TooManyTargets => json!({"reason": "too_many_targets"}),
        Rejection::Checkpoint(problem) => json!({"reason": "checkpoint", "problem": problem}),
        Rejection::Precondition(problem) => json!({"reason": "precondition", "problem": problem}),
        Rejection::Signal(problem) => json!({"reason": "signal", "problem": problem}),
        Rejection::Workflow(problem) => json!({"reason": "workflow", "problem": problem}),
        Rejection::UnknownExecution(id) => {
            json!({"reason": "unknown_execution", "execution": execution(*id)})
        }
        Rejection::UnknownGate(group, gate) => {
            json!({"reason": "unknown_gate", "node_group": text(group), "gate": text(gate)})
        }
        Rejection::GateConflict(problem) => json!({"reason": "gate_conflict", "problem": problem}),
        Rejection::UnknownCalendar(name) => json!({"reason": "unknown_calendar", "calendar": text(name)}),
        Rejection::CalendarConflict(problem) => json!({"reason": "calendar_conflict", "problem": problem}),
        Rejection::LimitsChanged => json!({"reason": "limits_changed"}),
        Rejection::UnknownGroup(group) => json!({"reason": "unknown_group", "node_group": text(group)}),
        Rejection::GroupInUse { node_group, active, retained, online } => json!({
            "reason": "group_in_use", "node_group": text(node_group), "live": active, "kept": retained,
            "online": online,
        }),
    }
}

fn final_state(state: FinalState) -> Value {
    match state {
        FinalState::Succeeded => json!("succeeded"),
        FinalState::Failed => json!("failed"),
        FinalState::Dead => json!("dead"),
        FinalState::Cancelled => json!("cancelled"),
        FinalState::Skipped { reason, last, count } => {
            json!({"skipped": {"reason": skip_reason(reason), "last": text(last), "count": count}})
        }
    }
}

const fn skip_reason(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::PreviousStillActive => "previous_still_live",
        SkipReason::Misfired => "misfired",
        SkipReason::DeadlinePassed => "deadline_passed",
        SkipReason::Superseded => "superseded",
        SkipReason::TooManyActive => "too_many_live",
        SkipReason::Suspended => "suspended",
    }
}

const fn complete_result(result: CompleteReply) -> &'static str {
    match result {
        CompleteReply::Accepted => "accepted",
        CompleteReply::Stale => "stale",
    }
}
