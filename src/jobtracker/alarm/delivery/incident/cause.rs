//! Names the cause of an alarm. Alarms share an incident only if these phrases are equal, so an alarm whose cause is
//! uncertain gets a phrase of its own.

use std::net::Ipv4Addr;

use raftsman_domain::{AlarmRule, AlarmSubject, JobGate, JobId, NodeGroup, RunId};
use raftsman_state_machine::rules::failures::described_cause;
use raftsman_state_machine::schema::alarm_delivery::Incident;
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::row::ActiveState;
use raftsman_state_machine::{BaseError, ReadRows, RunState};

use super::super::snapshot::Snapshot;
use super::{AlarmView, Role};
use crate::health::{Cause, Condition, Problem, ProblemCode, read_indexes};

/// Returns the causes that would explain the alarm. It joins an incident with the first that has one, or opens one with
/// the last.
pub(super) fn candidates(snapshot: &Snapshot<'_>, alarm: &AlarmView) -> Result<Vec<String>, BaseError> {
    let Some((breaker, job)) = of_breaker(snapshot, alarm)?.zip(alarm.row.extension.job.as_deref()) else {
        return other_candidates(snapshot, alarm);
    };
    // The same error of a key that is not tripped may belong to another service.
    if alarm.is_trip() {
        return Ok(vec![breaker]);
    }
    // The failures that tripped the key may have opened an incident already.
    Ok(vec![breaker.clone(), of_error(job.job, &job.error), breaker])
}

/// Returns the cause of an alarm that reports a tripped breaker, or the failure or delay of a job whose key is now tripped.
pub(super) fn of_breaker(snapshot: &Snapshot<'_>, alarm: &AlarmView) -> Result<Option<String>, BaseError> {
    let Some(job) = alarm.row.extension.job.as_deref().filter(|_| !alarm.has_mixed_causes()) else {
        return Ok(None);
    };
    let group = &job.node_group;
    let gate = match (alarm.rule, job.run) {
        (AlarmRule::JobBlocked, Some(run)) => {
            read_indexes(snapshot.indexes, |indexes| Some(indexes.gates().tripped_by(group, run)?.0.clone()))
        }
        (AlarmRule::JobBlocked | AlarmRule::ApprovalPending | AlarmRule::SignalUnread, _) => None,
        _ if has_unknown_outcome(snapshot, job)? => None,
        _ => {
            let gate = snapshot.rows.job(job.job)?.and_then(|row| row.spec.extension.gate.clone());
            let is_tripped = |gate: &JobGate| {
                read_indexes(snapshot.indexes, |indexes| {
                    indexes
                        .gates()
                        .get(group, &gate.name)
                        .is_some_and(|state| state.key_status(&gate.key).trip.is_some())
                })
            };
            gate.filter(|gate| is_tripped(gate)).map(|gate| gate.name)
        }
    };
    Ok(gate.map(|gate| of_gate(group, gate.as_str(), ProblemCode::GateTripped)))
}

fn other_candidates(snapshot: &Snapshot<'_>, alarm: &AlarmView) -> Result<Vec<String>, BaseError> {
    let own = of_alarm(alarm.rule, &alarm.subject);
    let Some(group) = alarm.node_group().filter(|_| !alarm.has_mixed_causes()) else { return Ok(vec![own]) };
    let cause = match (alarm.rule, alarm.row.extension.job.as_deref()) {
        (AlarmRule::NoTaskTracker, _) => outage(&group),
        (AlarmRule::TaskTrackerOffline, _) if !snapshot.has_tasktracker(&group)? => outage(&group),
        (AlarmRule::TaskTrackerOffline, _) => format!("lost TaskTrackers in node group {group}"),
        (AlarmRule::BacklogAge | AlarmRule::BacklogCount | AlarmRule::CronLateness, _) => {
            of_backlog(snapshot, &group)?
        }
        (AlarmRule::ApprovalPending | AlarmRule::SignalUnread, _) | (_, None) => own,
        // Each unknown outcome needs a check of its own.
        (_, Some(job)) if has_unknown_outcome(snapshot, job)? => failure_of(job.job),
        (AlarmRule::JobFailed | AlarmRule::RunFailures | AlarmRule::StepFailed, Some(job)) => {
            of_error(job.job, &job.error)
        }
        (rule, Some(job)) => {
            let problems = snapshot.problems(job.job)?;
            let of_rule = problems.iter().filter(|problem| problem.rule == Some(rule));
            let mut reported = of_rule.filter(|problem| {
                rule != AlarmRule::JobBlocked
                    || [problem.subject(), problem.summary_subject()].contains(&alarm.subject)
            });
            match reported.next() {
                // A run that has started no longer shows what it waited for.
                Some(problem) if has_started_late(snapshot, problem)? => {
                    return Ok(vec![
                        outage(&group),
                        shortage(&group),
                        format!("late starts in node group {group}"),
                    ]);
                }
                Some(problem)
                    if problem.code == ProblemCode::GateHalted && problem.subject() == alarm.subject =>
                {
                    let gate = problem.waiting.as_ref().and_then(|waiting| waiting.gate.as_ref());
                    return of_halt(snapshot, gate.and_then(|gate| gate.run_ids.first()?.parse().ok()), own);
                }
                Some(problem) => of_problem(snapshot, problem, &problems)?,
                // While no run waits for a halted key, its alarm names the run that has halted it.
                None if rule == AlarmRule::JobBlocked => return of_halt(snapshot, job.run, own),
                None => own,
            }
        }
    };
    // The job's first error may be just as vague, but the two are known to differ.
    if alarm.is_further_cause()
        && alarm.row.extension.job.as_ref().is_some_and(|job| cause == failure_of(job.job))
    {
        return Ok(vec![of_alarm(alarm.rule, &alarm.subject)]);
    }
    // TaskTrackers that have just returned still have to work off the backlog.
    Ok(if cause == shortage(&group) { vec![outage(&group), cause] } else { vec![cause] })
}

/// Whether the alarm's job now fails with another error than the one that is the cause of its incident.
pub(super) fn has_changed(alarm: &AlarmView, cause: &str) -> bool {
    // Such an alarm quotes the latest of many messages, but it has only one cause.
    if alarm.rule == AlarmRule::RunFailures && alarm.row.extension.error_origin.is_some() {
        return false;
    }
    let job = alarm.row.extension.job.as_deref().filter(|_| Role::of(alarm.rule) == Role::Failure);
    job.is_some_and(|job| cause != failure_of(job.job) && cause != of_error(job.job, &job.error))
}

/// Whether the alarm's error is the cause. An alarm with an origin can be in the incident of another message.
pub(super) fn has_message(alarm: &AlarmView, cause: &str) -> bool {
    let job = alarm.row.extension.job.as_deref();
    alarm.row.extension.error_origin.is_some()
        && job.is_some_and(|job| cause == of_error(job.job, &job.error))
}

/// Whether both alarms report one exception from one place, in jobs of one node group, kind and owner.
pub(super) fn share_origin(one: &AlarmView, other: &AlarmView) -> bool {
    let (one, other) = (&one.row.extension, &other.row.extension);
    let Some((a, b)) = one.job.as_deref().zip(other.job.as_deref()) else { return false };
    one.error_origin.is_some()
        && one.error_origin == other.error_origin
        && (&a.node_group, &a.kind, &a.owner) == (&b.node_group, &b.kind, &b.owner)
}

/// Returns the causes of all problems of a job.
pub(in crate::alarm::delivery) fn of_job(
    snapshot: &Snapshot<'_>,
    job: JobId,
) -> Result<Vec<String>, BaseError> {
    let problems = snapshot.problems(job)?;
    problems.iter().map(|problem| of_problem(snapshot, problem, &problems)).collect()
}

/// A halted key joins the incident of the failure that has halted it, if there is one.
fn of_halt(snapshot: &Snapshot<'_>, failed: Option<RunId>, own: String) -> Result<Vec<String>, BaseError> {
    let Some(run) = failed.filter(|run| snapshot.health.key_halted_by(*run).is_some()) else {
        return Ok(vec![own]);
    };
    Ok(match snapshot.rows.run(run)?.map(|run| run.state) {
        Some(RunState::Ended(row)) if row.extension.outcome_unknown => vec![failure_of(run.job), own],
        Some(RunState::Ended(row)) => vec![of_error(run.job, &row.failure_text()), own],
        Some(RunState::Active(_)) | None => vec![own],
    })
}

/// The run at the front of the queue shows whether a backlog has a more specific cause than a lack of slots.
fn of_backlog(snapshot: &Snapshot<'_>, group: &NodeGroup) -> Result<String, BaseError> {
    let first = read_indexes(snapshot.indexes, |indexes| indexes.ready_after(group, None).next());
    let problems = first.map(|rank| snapshot.problems(snapshot.root_job(rank.2)?)).transpose()?;
    let is_here =
        |problem: &&Problem| problem.lacks_worker && problem.cause() == Cause::Workers(group.clone());
    of_workers(snapshot, group, problems.iter().flatten().find(is_here))
}

/// `all` are the problems of the same job, among which is the obstacle behind a symptom.
fn of_problem(snapshot: &Snapshot<'_>, problem: &Problem, all: &[Problem]) -> Result<String, BaseError> {
    let cause = problem.cause();
    let is_obstacle = |it: &&Problem| it.rule.map(Role::of) == Some(Role::Obstacle) && it.cause() == cause;
    let origin = std::iter::once(problem).chain(all).find(is_obstacle).unwrap_or(problem);
    Ok(match cause {
        Cause::Workers(group) => of_workers(snapshot, &group, Some(origin))?,
        // Each halted key and each approval has its own command.
        Cause::Gate(..) if origin.code == ProblemCode::GateHalted => {
            of_alarm(AlarmRule::JobBlocked, &origin.subject())
        }
        Cause::Approval(_) => of_alarm(AlarmRule::ApprovalPending, &origin.subject()),
        Cause::Gate(group, gate) => of_gate(&group, &gate, origin.code),
        Cause::Error(error) => {
            of_error(problem.job, if problem.error.is_empty() { &error } else { &problem.error })
        }
        Cause::Restore => "a restore of the cluster".to_owned(),
        Cause::Calendar(name) => format!("calendar {name}"),
        Cause::Cluster => "an interruption of the cluster".to_owned(),
        Cause::Job(job) => delay_of(job),
    })
}

fn of_workers(
    snapshot: &Snapshot<'_>,
    group: &NodeGroup,
    problem: Option<&Problem>,
) -> Result<String, BaseError> {
    if !snapshot.has_tasktracker(group)? {
        return Ok(outage(group));
    }
    let demand = problem.filter(|it| it.lacks_worker).and_then(|it| it.shared_cause.as_deref());
    Ok(match demand.filter(|demand| !demand.is_empty()) {
        Some(demand) => format!("no TaskTracker for {demand} in node group {group}"),
        None => shortage(group),
    })
}

/// Different jobs share a cause only if their error describes one, in more than a word.
fn of_error(job: JobId, error: &str) -> String {
    let Some(cause) = described_cause(error) else { return failure_of(job) };
    let address = last_address(error).map(|address| format!(" at {address}")).unwrap_or_default();
    Incident::cause_of_error(&cause) + &address
}

/// Addresses are masked like ids, but they tell dependencies apart. The remote end of a connection is named last.
fn last_address(error: &str) -> Option<&str> {
    let words = error.rsplit(|c: char| !c.is_ascii_alphanumeric() && !".:-".contains(c));
    words.map(|word| word.trim_matches(['.', ':'])).find(|word| match word.split_once(':') {
        Some((host, port)) => port.parse::<u16>().is_ok() && host.parse::<u64>().is_err(),
        None => word.parse::<Ipv4Addr>().is_ok(),
    })
}

fn has_unknown_outcome(snapshot: &Snapshot<'_>, job: &AlarmJob) -> Result<bool, BaseError> {
    let run = job.run.map(|run| snapshot.rows.run(run)).transpose()?.flatten();
    Ok(run.is_some_and(|run| matches!(run.state, RunState::Ended(row) if row.extension.outcome_unknown)))
}

/// Whether a run has missed its deadline, and spent most of the allowed time waiting for its first execution.
fn has_started_late(snapshot: &Snapshot<'_>, problem: &Problem) -> Result<bool, BaseError> {
    let Some(run) = problem.run.filter(|_| problem.condition == Condition::DeadlineMissed) else {
        return Ok(false);
    };
    let started = match snapshot.rows.run(run)?.map(|run| run.state) {
        Some(RunState::Ended(row)) => row.started(),
        Some(RunState::Active(live)) => {
            if let ActiveState::Executing { since, .. } = live.state {
                (live.executions == 1).then_some(since)
            } else {
                None
            }
        }
        None => None,
    };
    Ok(started.is_some_and(|at| at.since(problem.since).get() > problem.threshold.get() / 2))
}

/// The cause of an alarm that no other alarm explains.
pub(in crate::alarm::delivery) fn of_alarm(rule: AlarmRule, subject: &AlarmSubject) -> String {
    format!("{rule} {subject}")
}

fn of_gate(group: &NodeGroup, gate: &str, code: ProblemCode) -> String {
    format!("gate {gate} of node group {group} ({code})")
}

fn outage(group: &NodeGroup) -> String {
    format!("no TaskTracker online in node group {group}")
}

fn shortage(group: &NodeGroup) -> String {
    format!("too few free slots in node group {group}")
}

/// Whether the cause says no more than that this job has failed or is delayed.
pub(in crate::alarm::delivery) fn is_only(cause: &str, job: JobId) -> bool {
    cause == failure_of(job) || cause == delay_of(job)
}

fn failure_of(job: JobId) -> String {
    format!("a failure of job {job}")
}

fn delay_of(job: JobId) -> String {
    format!("a delay of job {job}")
}
