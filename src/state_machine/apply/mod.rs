//! Routes each command to the module that is named after it.
//!
//! `common` is not a command; it holds the code that several commands share.

mod ack_feedback;
mod alarms_notified;
pub(super) mod apply_jobs;
mod audited;
mod biz_log;
mod cancel;
mod cancel_jobs;
mod cancel_waiting;
mod change_gate;
mod change_schedule_set;
mod checkpoint;
mod client_open;
mod common;
mod complete;
mod conditional;
mod deduplicated;
mod delete;
mod delete_group;
mod dismiss;
pub(super) mod dispatch;
mod drain;
mod emit;
mod feedback_drop;
mod feedback_failed;
mod feedback_retry;
mod guarded;
mod if_holder;
mod outbox;
mod pause_cluster;
mod pause_queue;
mod plan;
mod prune_jobs;
pub(crate) mod raise_level;
mod reclaim;
mod reject;
pub(super) mod resume;
mod resume_queue;
mod retry;
mod return_;
mod set_alarms;
mod set_calendar;
mod set_job_alarms;
mod set_limits;
mod set_slots;
mod set_target;
pub(crate) mod set_token;
mod signal;
mod silence_alarm;
mod stats;
mod stop_workflow;
mod submit;
mod suspend;
mod terminate;
mod tick;
mod tracker_offline;
mod tracker_online;
mod tracker_stopping;
mod trigger;
mod undrain;
mod update;

use raftsman_domain::Labels;

use super::schema::command::Command;
use super::schema::level::{CHECKPOINTS, GATES, JOB_SETS, Rule, SCHEDULE_SETS, V0_2_0, WORKFLOWS};
use super::schema::reply::Reply;
use super::schema::workflow::StepChoices;
use super::tables::base_store::BaseError;
use super::tables::transaction::Change;

/// Applies one command. Only a storage failure is an error; a rejection is an ordinary reply.
pub(super) fn apply(change: &mut Change<'_>, command: &Command) -> Result<Reply, BaseError> {
    common::approver_guard::around(change, command, route)
}

fn route(change: &mut Change<'_>, command: &Command) -> Result<Reply, BaseError> {
    match command {
        Command::ClientOpen(open) => client_open::apply(change, open),
        Command::Submit(submit) => submit::apply(change, submit),
        Command::Cancel(cancel) => cancel::apply(change, cancel),
        Command::Reject(it) => reject::apply(change, it),
        Command::CancelWaiting(it) => cancel_waiting::apply(change, it),
        Command::CancelJobs(_) | Command::InBulk(_)
            if !super::schema::level::Rule::BulkRequestsAreSummarized.applies_at(change.feature_level()) =>
        {
            Ok(Reply::Done)
        }
        Command::CancelJobs(it) => cancel_jobs::apply(change, it),
        // The wrapper affects only the audit records.
        Command::InBulk(part) => apply(change, &part.inner),
        Command::Terminate(terminate) => terminate::apply(change, terminate),
        Command::StopWorkflow(stop) => stop_workflow::apply(change, stop),
        Command::Retry(retry) => retry::apply(change, retry, Some(&StepChoices::default())),
        Command::Dismiss(dismiss) => dismiss::apply(change, dismiss),
        Command::Suspend(operation) => suspend::apply(change, operation),
        Command::Resume(operation) => resume::apply(change, operation),
        Command::Trigger(operation) => trigger::apply(change, operation, None),
        Command::Delete(operation) => delete::apply(change, operation),
        Command::Update(update) => update::apply(change, update),
        Command::TrackerOnline(online) => tracker_online::apply(change, online, &Labels::new()),
        Command::TrackerOffline(offline) => tracker_offline::apply(change, offline),
        // `StateMachine::apply` runs all rounds of a dispatch. One that arrives here was wrapped, and gets a single round.
        Command::Dispatch(it) => dispatch::apply_round(change, it, None).map(|round| round.reply),
        Command::DispatchOnly(it) => {
            dispatch::apply_round(change, &it.dispatch, Some(it.class)).map(|round| round.reply)
        }
        Command::Return(returned) => return_::apply(change, returned),
        Command::Complete(complete) => complete::apply(change, complete),
        Command::Reclaim(reclaim) => reclaim::apply(change, reclaim),
        Command::Plan(plan) => plan::apply(change, plan),
        Command::Tick => tick::apply(change),
        Command::Overtake(it) => tick::overtake(change, it),
        Command::BizLog(log) => biz_log::apply(change, log),
        Command::Expire => super::retention::expire::apply(change, None),
        Command::Purge(plan) => super::retention::expire::apply(change, Some(plan)),
        Command::SetLimits(limits) => set_limits::apply(change, limits),
        Command::AckFeedback(acknowledged) => ack_feedback::apply(change, acknowledged),
        Command::FeedbackFailed(failed) => feedback_failed::apply(change, failed),
        Command::FeedbackRetry(retry) => feedback_retry::apply(change, retry),
        Command::FeedbackDrop(drop) => feedback_drop::apply(change, drop),
        Command::DeleteGroup(delete) => delete_group::apply(change, delete),
        Command::PauseQueue(pause) => pause_queue::apply(change, pause, None),
        Command::PauseQueueUntil(_)
        | Command::SuspendWith(_)
        | Command::PauseCluster(_)
        | Command::ResumeCluster(_)
            if !Rule::PausesCanEnd.applies_at(change.feature_level()) =>
        {
            Ok(Reply::Done)
        }
        Command::PauseQueueUntil(it) => pause_queue::apply(change, &it.pause, Some(it.until)),
        Command::SuspendWith(it) => suspend::apply_with(change, &it.operation, &it.by, it.until),
        Command::PauseCluster(it) => pause_cluster::pause(change, it),
        Command::ResumeCluster(it) => pause_cluster::resume(change, it.scope),
        Command::ResumeQueue(resume) => resume_queue::apply(change, resume),
        Command::TrackerStopping(it) => tracker_stopping::apply(change, it),
        Command::Drain(drain) => drain::apply(change, drain),
        Command::Undrain(undrain) => undrain::apply(change, undrain),
        Command::SetSlots(slots) => set_slots::apply(change, slots),
        Command::Stats(report) => stats::apply(change, report),
        Command::SetAlarms(set) => set_alarms::apply(change, set),
        Command::AlarmsNotified(report) => alarms_notified::apply(change, report),
        Command::SilenceAlarm(silence) => silence_alarm::apply(change, silence),
        Command::RaiseLevel(raise) => raise_level::apply(change, raise),
        Command::Deduplicated(once) => deduplicated::apply(change, once),
        Command::SetToken(set) => set_token::apply(change, set),
        Command::Guarded(guarded) => guarded::apply(change, guarded),
        Command::Conditional(conditional) => conditional::apply(change, conditional),
        Command::IfHolder(it) => if_holder::apply(change, it),
        Command::FromOutbox(_) | Command::ConfirmOutbox(_) if change.feature_level() < V0_2_0 => {
            Ok(Reply::Done)
        }
        Command::FromOutbox(it) => outbox::submit(change, it),
        Command::ConfirmOutbox(it) => outbox::confirm(change, it),
        Command::Audited(audited) => audited::apply(change, audited),
        // The leader proposes no command above the feature level. Its rows would never be cleaned up.
        Command::ApplyJobs(_) | Command::PruneJobs(_) | Command::TriggerWith(_) | Command::SetTarget(_)
            if change.feature_level() < JOB_SETS =>
        {
            Ok(Reply::Done)
        }
        Command::ApplyJobs(jobs) => apply_jobs::apply(change, jobs),
        Command::PruneJobs(jobs) => prune_jobs::apply(change, jobs),
        Command::TriggerWith(it) => trigger::apply(change, &it.operation, Some(&it.overrides)),
        Command::SetTarget(set) => set_target::apply(change, set),
        Command::SetJobAlarms(set) => set_job_alarms::apply(change, set),
        Command::Emit(_) | Command::RetrySteps(_) | Command::TrackerOnlineWith(_)
            if change.feature_level() < WORKFLOWS =>
        {
            Ok(Reply::Done)
        }
        Command::TrackerOnlineWith(it) => tracker_online::apply(change, &it.online, &it.labels),
        Command::Emit(emit) => emit::apply(change, emit),
        Command::RetrySteps(it) => retry::apply(change, &it.retry, Some(&it.steps)),
        Command::ChangeGate(_) | Command::SetCalendar(_) if change.feature_level() < GATES => Ok(Reply::Done),
        Command::ChangeGate(it) => change_gate::apply(change, it),
        Command::SetCalendar(set) => set_calendar::apply(change, set),
        Command::ChangeScheduleSet(_) if change.feature_level() < SCHEDULE_SETS => Ok(Reply::Done),
        Command::ChangeScheduleSet(it) => change_schedule_set::apply(change, it),
        Command::Checkpoint(_) | Command::Signal(_) | Command::RetryFromStart(_)
            if change.feature_level() < CHECKPOINTS =>
        {
            Ok(Reply::Done)
        }
        Command::Checkpoint(it) => checkpoint::apply(change, it),
        Command::Signal(it) => signal::apply(change, it),
        Command::RetryFromStart(retry) => retry::apply(change, retry, None),
        // A note describes an operation that has already happened. Its `Audited` wrapper writes the audit
        // record.
        Command::Note(_) => Ok(Reply::Done),
    }
}
