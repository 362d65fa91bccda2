//! Assigns new occasions to incidents. Pure: the queue and the snapshot are inputs.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{AlarmId, AlarmRule, Millis};
use raftsman_state_machine::rules::failures::FailureState;
use raftsman_state_machine::schema::alarm_delivery::{AlarmOccasion, Incident};
use raftsman_state_machine::schema::command::AlarmsNotified;
use raftsman_state_machine::schema::limits::ALARM_CHANGES_MAX;
use raftsman_state_machine::{BaseError, Command};

use super::super::queue::Queue;
use super::super::snapshot::Snapshot;
use super::{AlarmView, Role, cause};

/// Returns the command that assigns the next occasions, causes before their symptoms.
pub(in crate::alarm::delivery) fn command(
    queue: &Queue,
    snapshot: &Snapshot<'_>,
) -> Result<Command, BaseError> {
    let mut members: Vec<(&AlarmView, Incident)> = queue
        .with_finished_members()
        .filter_map(|alarm| Some((&**alarm, alarm.incident()?.clone())))
        .collect();
    let mut substantial: BTreeSet<_> =
        members.iter().filter(|(alarm, _)| !alarm.is_context()).map(|(_, incident)| incident.id).collect();
    let handled = handled_failures(&members, snapshot)?;
    let mut breakers = BTreeMap::new();
    for alarm in queue.with_finished_members().filter(|alarm| alarm.row.is_raised()) {
        breakers.extend(cause::of_breaker(snapshot, alarm)?.map(|cause| (alarm.row.id, cause)));
    }
    let mut new: Vec<&AlarmView> = queue.ungrouped().collect();
    new.sort_by_key(|alarm| (Role::of(alarm.rule), alarm.row.raised));
    let window = Millis::from(snapshot.options.thresholds.dead_run_window);
    let mut command = AlarmsNotified::new(Vec::new());
    for alarm in new.into_iter().take(ALARM_CHANGES_MAX) {
        let mut causes = cause::candidates(snapshot, alarm)?;
        let active = members.iter().filter(|(member, incident)| {
            let is_only_context = member.is_context() && substantial.contains(&incident.id);
            let is_handled = Role::of(alarm.rule) == Role::Failure && handled.contains(&member.row.id);
            let is_tripped = member.rule == AlarmRule::JobBlocked && breakers.contains_key(&member.row.id);
            is_tripped || !is_only_context && !is_handled && shows_cause_persists(member, alarm, window)
        });
        let joined = if matches!(alarm.rule, AlarmRule::FailureRatio | AlarmRule::DeadRun) {
            let is_counted = |member: &AlarmView| {
                Role::of(member.rule) == Role::Failure && member.node_group() == alarm.node_group()
            };
            active.filter(|(member, _)| is_counted(member)).max_by_key(|(member, _)| member.row.seen)
        } else {
            let by_cause = causes.iter().find_map(|cause| {
                active.clone().find(|(member, incident)| {
                    // The symptoms of a halted key follow it into the incident of its failure.
                    incident.has_cause(cause) && !cause::has_changed(member, cause)
                        || cause::has_message(member, cause)
                        || breakers.get(&member.row.id) == Some(cause)
                        || member.rule == AlarmRule::JobBlocked
                            && cause::of_alarm(member.rule, &member.subject) == *cause
                })
            });
            by_cause.or_else(|| active.clone().find(|(member, _)| cause::share_origin(member, alarm)))
        };
        let incident = match joined {
            Some((_, incident)) => incident.clone(),
            None => Incident { id: alarm.row.id, cause: causes.pop().unwrap_or_default() },
        };
        substantial.extend((!alarm.is_context()).then_some(incident.id));
        let occasion = AlarmOccasion { rule: alarm.rule, subject: alarm.subject.clone(), id: alarm.row.id };
        command.extension.grouped.push((occasion, incident.clone()));
        members.push((alarm, incident));
    }
    Ok(Command::AlarmsNotified(command))
}

/// Returns the raised alarms about one-shot jobs whose last failure was dismissed or retried. They last until their timer
/// ends, and must not hide a new failure until then.
fn handled_failures(
    members: &[(&AlarmView, Incident)],
    snapshot: &Snapshot<'_>,
) -> Result<BTreeSet<AlarmId>, BaseError> {
    let mut handled = BTreeSet::new();
    for (alarm, _) in members.iter().filter(|(it, _)| it.rule == AlarmRule::RunFailures && it.row.is_raised())
    {
        if let Some(run) = alarm.row.extension.job.as_ref().and_then(|job| job.run)
            && snapshot.rows.failure_state(run)? != FailureState::Open
        {
            handled.insert(alarm.row.id);
        }
    }
    Ok(handled)
}

/// Whether a member shows that its cause still existed when the new alarm was raised. The alarm of a daily job lasts until
/// tomorrow, and must not hide a second outage today.
fn shows_cause_persists(member: &AlarmView, new: &AlarmView, window: Millis) -> bool {
    let is_about_a_job = member.rule.is_about_jobs();
    let observed = match Role::of(member.rule) {
        Role::Symptom if is_about_a_job && member.rule != AlarmRule::JobSlow => member.row.raised,
        Role::Obstacle if Role::of(new.rule) == Role::Failure => member.row.raised,
        Role::Failure if new.is_context() => member.row.seen,
        // A job can keep failing for weeks, and the jobs that join its incident page nobody.
        Role::Context | Role::Failure => member.row.raised,
        Role::Alone | Role::Obstacle | Role::Symptom => new.row.raised,
    };
    member.row.recovered.is_none_or(|at| at > new.row.raised)
        && (new.row.raised.since(observed) <= window || is_about_a_job && member.job_id() == new.job_id())
}
