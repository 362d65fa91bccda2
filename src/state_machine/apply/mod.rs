//! Routes each command to the module that is named after it.
//!
//! `entry` applies the commands of a log entry, `envelope` handles what surrounds each, and `common` holds the code that several commands share.

mod ack_feedback;
mod alarms_notified;
pub(super) mod apply_jobs;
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
mod delete;
mod delete_group;
mod dismiss;
mod dispatch;
mod drain;
mod emit;
pub(crate) mod entry;
pub(crate) mod envelope;
mod feedback_drop;
mod feedback_failed;
mod feedback_retry;
mod outbox;
mod pause_cluster;
mod pause_queue;
mod plan;
mod prune_jobs;
pub(crate) mod raise_level;
mod reclaim;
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

use super::schema::command::{Command, RetryFrom};
use super::schema::level::{
    CHECKPOINTS, COMPOSITION, FIRST, GATES, JOB_SETS, Rule, SCHEDULE_SETS, V0_2_0, WORKFLOWS,
};
use super::schema::reply::Reply;
use super::tables::base_store::BaseError;
use super::tables::transaction::Change;

fn apply_command(change: &mut Change<'_>, command: &Command) -> Result<Reply, BaseError> {
    common::approver_guard::around(change, command, route)
}

fn route(change: &mut Change<'_>, command: &Command) -> Result<Reply, BaseError> {
    if change.feature_level() < ignored_below(command) {
        return Ok(Reply::Done);
    }
    match command {
        Command::ClientOpen(open) => client_open::apply(change, open),
        Command::Submit(submit) => submit::apply(change, submit),
        Command::Cancel(cancel) => cancel::apply(change, cancel),
        Command::CancelWaiting(it) => cancel_waiting::apply(change, it),
        Command::CancelJobs(it) => cancel_jobs::apply(change, it),
        Command::Terminate(terminate) => terminate::apply(change, terminate),
        Command::Retry(retry) => retry::apply(change, retry),
        Command::Dismiss(dismiss) => dismiss::apply(change, dismiss),
        Command::Suspend(suspend) => suspend::apply(change, suspend),
        Command::Resume(operation) => resume::apply(change, operation),
        Command::Trigger(trigger) => trigger::apply(change, trigger),
        Command::Delete(operation) => delete::apply(change, operation),
        Command::Update(update) => update::apply(change, update),
        Command::TrackerOnline(online) => tracker_online::apply(change, online),
        Command::TrackerOffline(offline) => tracker_offline::apply(change, offline),
        // An entry runs all rounds of a dispatch. A plan gets a single one.
        Command::Dispatch(it) => dispatch::apply_round(change, it).map(|round| round.reply),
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
        Command::PauseQueue(pause) => pause_queue::apply(change, pause),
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
        Command::SetToken(set) => set_token::apply(change, set),
        Command::ConfirmOutbox(it) => outbox::confirm(change, it),
        Command::ApplyJobs(jobs) => apply_jobs::apply(change, jobs),
        Command::PruneJobs(jobs) => prune_jobs::apply(change, jobs),
        Command::SetTarget(set) => set_target::apply(change, set),
        Command::SetJobAlarms(set) => set_job_alarms::apply(change, set),
        Command::Emit(emit) => emit::apply(change, emit),
        Command::ChangeGate(it) => change_gate::apply(change, it),
        Command::SetCalendar(set) => set_calendar::apply(change, set),
        Command::ChangeScheduleSet(it) => change_schedule_set::apply(change, it),
        Command::Checkpoint(it) => checkpoint::apply(change, it),
        Command::Signal(it) => signal::apply(change, it),
        // A note describes an operation that has already happened. Only its audit record is written.
        Command::Note(_) => Ok(Reply::Done),
    }
}

/// The feature level below which released versions do nothing for the command. No leader proposes a command below its level, so a
/// new command needs no line here.
fn ignored_below(command: &Command) -> u32 {
    match command {
        Command::ApplyJobs(_) | Command::PruneJobs(_) | Command::SetTarget(_) => JOB_SETS,
        Command::Trigger(it) if it.overrides.is_some() => JOB_SETS,
        Command::Emit(_) => WORKFLOWS,
        Command::TrackerOnline(it) if it.labels.is_some() => WORKFLOWS,
        Command::Retry(it) if matches!(it.from, RetryFrom::Steps(_)) => WORKFLOWS,
        Command::ChangeGate(_) | Command::SetCalendar(_) => GATES,
        Command::Terminate(it) if it.cleanup => COMPOSITION,
        Command::ChangeScheduleSet(_) => SCHEDULE_SETS,
        Command::Checkpoint(_) | Command::Signal(_) => CHECKPOINTS,
        Command::Retry(it) if it.from == RetryFrom::Start => CHECKPOINTS,
        Command::CancelJobs(_) => Rule::BulkRequestsAreSummarized.level(),
        Command::PauseCluster(_) | Command::ResumeCluster(_) => Rule::PausesCanEnd.level(),
        Command::PauseQueue(it) if it.until.is_some() => Rule::PausesCanEnd.level(),
        Command::Suspend(it) if it.has_details() => Rule::PausesCanEnd.level(),
        Command::ConfirmOutbox(_) => V0_2_0,
        Command::Submit(it) if it.outbox.is_some() => V0_2_0,
        _ => FIRST,
    }
}
