//! Decides whether the end of alarms is a recovery. An alarm also ends when its window passes, or when its job is paused,
//! cancelled or has failed in another way.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{AlarmRule, RunId, Scope};
use raftsman_state_machine::rules::failures::FailureState;
use raftsman_state_machine::schema::command::OfflineReason;
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::row::{FinalState, Row, TrackerState};
use raftsman_state_machine::{BaseError, Key, Order, ReadRows, RunState};

use super::AlarmView;
use super::snapshot::Snapshot;
use crate::node_state::alarm_targets::Target;

/// What remains after alarms have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ending {
    /// Whether the alarms ended without the work being back to normal.
    pub(super) is_unresolved: bool,
    /// How many of their failures are still open. `None` if they are not about failures.
    pub(super) open_failures: Option<usize>,
    /// Whether a limit cut the count short.
    pub(super) is_lower_bound: bool,
}

/// Judges one alarm, or the members of an incident.
pub(super) fn of(
    snapshot: &Snapshot<'_>,
    target: &Target,
    alarms: &[Arc<AlarmView>],
) -> Result<Ending, BaseError> {
    let is_all_context = alarms.iter().all(|alarm| alarm.is_context());
    let alarms: Vec<&AlarmView> =
        alarms.iter().map(Arc::as_ref).filter(|it| is_all_context || !it.is_context()).collect();
    let mut ending = Ending::default();
    let counting: Vec<&AlarmView> =
        alarms.iter().copied().filter(|it| it.is_rate() || it.rule == AlarmRule::JobFailed).collect();
    if !counting.is_empty() {
        let scope = Scope {
            groups: counting.iter().filter_map(|alarm| alarm.node_group()).collect(),
            ..Scope::default()
        };
        let mut open = snapshot.health.open_failures(&scope)?;
        open.runs.retain(|failure| counting.iter().any(|alarm| alarm.counts(snapshot.rows, failure)));
        ending = Ending {
            // The success of one request to an on-demand job does not make up for another.
            is_unresolved: open.runs.iter().any(|run| run.spec.is_on_demand())
                || counting.iter().any(|it| {
                    it.is_rate()
                        && (open.is_incomplete || open.runs.iter().any(|run| it.counts(snapshot.rows, run)))
                }),
            open_failures: Some(open.runs.len()),
            is_lower_bound: open.is_incomplete,
        };
    }
    for alarm in alarms {
        let is_over = if alarm.is_rate() {
            is_made_up_for(snapshot, alarm)?
        } else {
            is_resolved(snapshot, target, alarm)?
        };
        ending.is_unresolved |= !is_over;
    }
    Ok(ending)
}

/// Returns the jobs whose `job_failed` alarm has ended and has since been raised again.
pub(super) fn failing_again(
    snapshot: &Snapshot<'_>,
    alarms: &[Arc<AlarmView>],
) -> Result<Vec<AlarmJob>, BaseError> {
    let mut jobs = BTreeMap::new();
    for alarm in alarms.iter().filter(|it| it.rule == AlarmRule::JobFailed && !it.row.is_raised()) {
        if let Some(Row::Alarm(current)) =
            snapshot.rows.get(&Key::Alarm(alarm.rule, alarm.subject.clone()))?
            && current.is_raised()
            && let Some(job) = current.extension.job.as_deref()
            && Some(job.job) == alarm.job_id()
        {
            jobs.insert(job.job, job.clone());
        }
    }
    Ok(jobs.into_values().collect())
}

/// Whether the one-shot job that the alarm names has succeeded since. A dismissal, a deletion or retention also leaves no
/// open failure.
fn is_made_up_for(snapshot: &Snapshot<'_>, alarm: &AlarmView) -> Result<bool, BaseError> {
    let Some(job) = alarm.row.extension.job.as_deref() else { return Ok(true) };
    let Some(newest) = snapshot.rows.find_job(&job.node_group, &job.task_id)? else { return Ok(false) };
    let last = snapshot.rows.runs(newest, Order::Newest, None, 1)?.rows.pop().map(|run| run.state);
    Ok(matches!(last, Some(RunState::Ended(row)) if row.final_state == FinalState::Succeeded))
}

fn is_resolved(snapshot: &Snapshot<'_>, target: &Target, alarm: &AlarmView) -> Result<bool, BaseError> {
    if !snapshot.options.is_enabled(alarm.rule)
        || alarm.rule == AlarmRule::SignalUnread
        || alarm.has_mixed_causes()
    {
        return Ok(false);
    }
    if alarm.rule == AlarmRule::TargetFailing {
        let stored = snapshot.rows.targets()?.into_iter().map(|(name, _)| name);
        return Ok(stored
            .chain(snapshot.options.targets())
            .any(|name| name.as_str() == alarm.subject.as_str()));
    }
    let Some(group) = alarm.node_group() else { return Ok(true) };
    let trackers = || snapshot.rows.trackers_of(&group, snapshot.load);
    // An email can follow the recovery by minutes, and a pause that began in between has not ended the alarm.
    let is_later = |since| target.is_chat_or_mail() && alarm.row.recovered.is_some_and(|at| at < since);
    Ok(match (alarm.rule, alarm.row.extension.job.as_deref()) {
        (AlarmRule::FeedbackBacklog, _) => true,
        (AlarmRule::TaskTrackerOffline, _) => trackers()?.iter().any(|it| {
            // Only a replacement ends the alarm of a silent TaskTracker before its time is up.
            let time_is_up = it.row.since + snapshot.options.thresholds.tasktracker_missed_for;
            let is_replaced = it.row.state == TrackerState::Offline(OfflineReason::Silent)
                && alarm.row.recovered.is_some_and(|at| at < time_is_up);
            (it.row.is_online() || is_replaced)
                && alarm.subject.as_str() == format!("{group}/{}", it.identity)
        }),
        _ if snapshot.rows.paused(&group)?.is_some_and(|pause| !is_later(pause.since)) => false,
        (_, Some(job)) => works_again(snapshot, alarm, job)?,
        (_, None) => trackers()?.iter().any(|it| it.row.is_online() && !it.row.is_draining()),
    })
}

fn works_again(snapshot: &Snapshot<'_>, alarm: &AlarmView, job: &AlarmJob) -> Result<bool, BaseError> {
    let rows = snapshot.rows;
    if alarm.rule == AlarmRule::JobFailed
        && job.run.map_or(Ok(false), |run| is_still_failing(snapshot, run))?
    {
        return Ok(false);
    }
    // The success of another request to an on-demand job says nothing about the run that was stuck.
    let is_about_one_request = !matches!(alarm.rule, AlarmRule::JobFailed | AlarmRule::JobStale)
        && rows.job(job.job)?.is_some_and(|row| row.spec.is_on_demand());
    if !is_about_one_request
        && rows.run_summary(job.job)?.is_some_and(|summary| summary.last_success >= Some(alarm.row.raised))
        || alarm.rule == AlarmRule::JobFailed && job.run.map_or(Ok(false), |run| rows.is_repaired(run))?
    {
        return Ok(true);
    }
    let needs_success =
        matches!(alarm.rule, AlarmRule::JobFailed | AlarmRule::JobStale | AlarmRule::StepFailed);
    if needs_success || rows.job(job.job)?.is_none_or(|row| row.suspended.is_some()) {
        return Ok(false);
    }
    let run = job.run.map(|run| rows.run(run)).transpose()?.flatten();
    if let Some(run) = &run
        && let RunState::Active(live) = &run.state
        && snapshot.health.is_held_back_or_failing(run.id, live)?
    {
        return Ok(false);
    }
    Ok(match run.map(|run| run.state) {
        // The alarm of a halted key can name the run that has failed.
        Some(RunState::Ended(row)) if row.extension.retried_by.is_some() => is_made_up_for(snapshot, alarm)?,
        Some(RunState::Ended(row)) => row.final_state == FinalState::Succeeded,
        Some(RunState::Active(live)) if alarm.rule == AlarmRule::JobSlow => live.retries == 0,
        Some(RunState::Active(_)) if alarm.rule == AlarmRule::JobBlocked => {
            !snapshot.problems(job.job)?.iter().any(|problem| problem.lacks_worker)
        }
        Some(RunState::Active(_)) | None => true,
    })
}

/// Any success ends a `job_failed` alarm, but one for an earlier time or with other input does not show that the job works.
fn is_still_failing(snapshot: &Snapshot<'_>, run: RunId) -> Result<bool, BaseError> {
    let rows = snapshot.rows;
    let Some(RunState::Ended(failed)) = rows.run(run)?.map(|run| run.state) else { return Ok(false) };
    let summary = rows.run_summary(run.job)?.unwrap_or_default();
    for success in summary.recent.iter().filter(|it| it.final_state == FinalState::Succeeded) {
        let state = rows.run(RunId { number: success.number, ..run })?.map(|run| run.state);
        let is_other_work = matches!(state, Some(RunState::Ended(row))
            if row.planned() < failed.planned() || row.extension.overrides.is_some());
        if success.ended >= failed.ended && !is_other_work {
            return Ok(false);
        }
    }
    Ok(rows.failure_state(run)? == FailureState::Open)
}
