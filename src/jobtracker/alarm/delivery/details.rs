//! Adds what is true at the moment of sending to notifications: advice, log lines, affected jobs and open failures.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::presentation::{error_line, terminal_text};
use raftsman_domain::{AlarmRule, RunId, Schedule};
use raftsman_state_machine::rules::failures::failure_group;
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::{BaseError, ReadRows};

use super::incident::cause;
use super::notification::{IncidentReport, Notification, RunDetails};
use super::snapshot::{self, Snapshot};
use super::{AlarmView, ending, hosts, run_log};
use crate::JobTracker;
use crate::health::read_indexes;
use crate::node_state::alarm_targets::Target;

/// How many ready runs are examined to find the jobs that an incident holds back.
const WAITING_RUNS_MAX: usize = 500;

/// The alarm matters more than its details, so it is sent even if they cannot be read.
pub(super) async fn attach(tracker: &JobTracker, target: &Target, notifications: &mut [Notification]) {
    if notifications.iter().all(|notification| notification.alarm.local) {
        return;
    }
    let (target, mut copies) = (target.clone(), notifications.to_vec());
    let read = move |snapshot: &Snapshot<'_>| add(snapshot, &target, &mut copies).map(|()| copies);
    if let Some(Ok(detailed)) = snapshot::read(tracker, read).await {
        notifications.clone_from_slice(&detailed);
    }
}

pub(super) fn add(
    snapshot: &Snapshot<'_>,
    target: &Target,
    notifications: &mut [Notification],
) -> Result<(), BaseError> {
    for notification in notifications {
        if let Some(report) = &mut notification.incident {
            report.jobs =
                report.members.iter().filter_map(|it| it.row.extension.job.as_deref()).cloned().collect();
            if notification.pending.transition == AlarmTransition::Raised {
                add_waiting_jobs(snapshot, target, &notification.alarm, report)?;
            }
            let mut listed = BTreeSet::new();
            report.jobs.retain(|job| listed.insert(job.job));
        }
        if let Some(job) = notification.alarm.row.extension.job.as_deref() {
            notification.run = run_details(snapshot, job)?;
            if notification.alarm.is_trip() && notification.pending.transition == AlarmTransition::Raised {
                notification.run.tripped_keys = tripped_keys(snapshot, target, job)?;
            }
            for cause in notification.alarm.new_causes(target) {
                if Some(cause.run) != job.run {
                    notification.run.new_causes.extend(described_failure(snapshot, cause.run)?);
                } else if notification.alarm.row.extension.schedule_causes.contains(&cause) {
                    notification.run.has_new_error = notification.pending.times > 0;
                }
            }
        }
        if notification.pending.transition == AlarmTransition::Recovered {
            // Counting failures is too expensive to repeat for the event of every job.
            if target.takes_incidents() || notification.alarm.is_rate() {
                notification.ending = ending::of(snapshot, target, notification.alarms())?;
            }
            if target.is_chat_or_mail() {
                notification.failing_again = ending::failing_again(snapshot, notification.alarms())?;
                notification.ending.is_unresolved |= !notification.failing_again.is_empty();
            }
        } else if let Some(run) = notification.alarm.row.extension.job.as_ref().and_then(|job| job.run) {
            notification.log = run_log::last_lines(snapshot.rows, run)?;
            Arc::make_mut(&mut notification.alarm).add_advice(snapshot.rows, snapshot.health)?;
            // The alarm's own count includes the failures that were closed since its first message.
            if notification.alarm.rule == AlarmRule::RunFailures
                && notification.pending.times > 0
                && target.takes_incidents()
            {
                let counted = ending::of(snapshot, target, notification.alarms())?;
                notification.ending = ending::Ending { is_unresolved: false, ..counted };
            }
        }
    }
    Ok(())
}

fn run_details(snapshot: &Snapshot<'_>, job: &AlarmJob) -> Result<RunDetails, BaseError> {
    let row = job.run.map(|run| snapshot.rows.history_row(run)).transpose()?.flatten();
    let failed = row.filter(|row| row.has_failed() && row.failure_text() == job.error);
    let spec = snapshot.rows.job(job.job)?.map(|row| Arc::clone(&row.spec));
    let time_zone = match spec.as_ref().map(|spec| &spec.schedule) {
        Some(Schedule::Cron(cron)) => Some(cron.time_zone.clone()),
        Some(_) | None => None,
    };
    Ok(RunDetails {
        time_zone,
        hosts: job.run.map(|run| hosts::of(snapshot.rows, run)).transpose()?.unwrap_or_default(),
        failed_at: failed.as_ref().map(|row| row.ended),
        has_new_error: false,
        is_sharded: spec.as_ref().is_some_and(|spec| spec.extension.sharding.is_some()),
        description: spec.as_ref().map(|spec| spec.extension.description.clone()).unwrap_or_default(),
        failure_group: spec.zip(failed.as_ref()).map(|(spec, row)| failure_group((job.job, &spec), row)),
        new_causes: Vec::new(),
        tripped_keys: Vec::new(),
        error: failed.as_ref().map(|row| row.whole_error().to_owned()),
        origin: failed.and_then(|row| row.extension.error_origin.clone()),
    })
}

/// The alarm of a gate names one key, but several may have tripped since its last message.
fn tripped_keys(
    snapshot: &Snapshot<'_>,
    target: &Target,
    named: &AlarmJob,
) -> Result<Vec<String>, BaseError> {
    let tripped = read_indexes(snapshot.indexes, |indexes| {
        let (gate, _) = indexes.gates().tripped_by(&named.node_group, named.run?)?;
        let all = indexes.gates().tripped_keys();
        Some(Vec::from_iter(all.filter(|it| it.node_group == named.node_group && it.gate == *gate)))
    });
    let mut keys = Vec::new();
    for key in tripped.unwrap_or_default() {
        let id = snapshot.root_job(key.trip.run)?;
        let job = snapshot.rows.job(id)?.map(|row| AlarmJob::new(id, &row.spec, None));
        if job.is_some_and(|job| target.settings.route.has_job(&job)) {
            keys.push(format!("{:?}", key.key.as_str()));
        }
    }
    Ok(keys)
}

fn described_failure(snapshot: &Snapshot<'_>, run: RunId) -> Result<Option<AlarmJob>, BaseError> {
    let Some((row, job)) = snapshot.rows.history_row(run)?.zip(snapshot.rows.job(run.job)?) else {
        return Ok(None);
    };
    let place = row.extension.error_origin.as_ref().map(|origin| origin.place()).unwrap_or_default();
    let at = if place.is_empty() { "" } else { " at " };
    let error = format!("{}{at}{}", error_line(row.whole_error()), terminal_text(&place));
    Ok(Some(AlarmJob { error, ..AlarmJob::new(run.job, &job.spec, Some(run)) }))
}

/// An alarm about waiting runs names at most one job, so the others are looked up.
fn add_waiting_jobs(
    snapshot: &Snapshot<'_>,
    target: &Target,
    alarm: &AlarmView,
    report: &mut IncidentReport,
) -> Result<(), BaseError> {
    let is_about_waits = matches!(
        alarm.rule,
        AlarmRule::NoTaskTracker
            | AlarmRule::TaskTrackerOffline
            | AlarmRule::JobBlocked
            | AlarmRule::BacklogAge
            | AlarmRule::BacklogCount
            | AlarmRule::CronLateness
    );
    let Some((group, incident)) = alarm.node_group().zip(alarm.incident()).filter(|_| is_about_waits) else {
        return Ok(());
    };
    let ready: Vec<_> = read_indexes(snapshot.indexes, |indexes| {
        indexes.ready_after(&group, None).take(WAITING_RUNS_MAX).collect()
    });
    report.has_more_jobs = ready.len() == WAITING_RUNS_MAX;
    let roots: Result<BTreeSet<_>, _> = ready.iter().map(|rank| snapshot.root_job(rank.2)).collect();
    for id in roots? {
        let Some(row) = snapshot.rows.job(id)? else { continue };
        let job = AlarmJob::new(id, &row.spec, None);
        if target.settings.route.has_job(&job) && cause::of_job(snapshot, id)?.contains(&incident.cause) {
            report.jobs.push(job);
        }
    }
    Ok(())
}
