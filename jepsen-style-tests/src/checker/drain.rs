//! Rule L6: a drain loses no work. After SIGTERM or the drain command, a TaskTracker takes no new jobs and lets the
//! running ones finish. It interrupts them only at the drain timeout, which SIGTERM starts, and returns them without
//! using a retry. It exits once it is idle. The drain command lasts until the undrain, even across a restart.

use std::collections::{BTreeMap, BTreeSet};

use super::analysis::{Analysis, FaultWindow};
use super::command::Command;
use super::finding::Finding;
use super::reply::Reply;
use super::trace::{End, Execution};
use super::values::Id;
use crate::history::format::{Deploy, Exec, ExecEvent, FaultOutcome};

/// The time that a process on a shared host gets to react to a signal or a timeout.
const REACTION_NS: u64 = 2_500_000_000;
/// The time that an idle process gets to report its last results, leave the cluster and exit.
const EXIT_NS: u64 = 6_000_000_000;
/// A fault can cost a TaskTracker its session for this long after it has ended.
const RECOVERY_NS: u64 = 10_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    check_dispatches(analysis, &mut finding);
    for deploy in &analysis.evidence.info.deploys {
        check_deploy(analysis, &mut finding, deploy);
    }
    finding
}

/// Checks that the log has no dispatch to a TaskTracker between its drain and its undrain.
fn check_dispatches(analysis: &Analysis<'_>, finding: &mut Finding) {
    let mut drained = BTreeSet::new();
    for (index, entry) in &analysis.log.entries {
        let replies = analysis.replay.replies.get(index).into_iter().flatten();
        for (logged, reply) in entry.commands.iter().zip(replies) {
            match (&logged.command, reply) {
                (Command::Drain { identity, .. }, Some(Reply::Switched(_))) => {
                    finding.checked(1);
                    finding.count("drain commands", 1);
                    drained.insert(identity);
                }
                (Command::Undrain { identity, .. }, _) => drop(drained.remove(identity)),
                (_, Some(Reply::Dispatched { session, pushes })) if !pushes.is_empty() => {
                    let tracker = analysis.trace.trackers.get(session);
                    if let Some(tracker) = tracker.filter(|tracker| drained.contains(&tracker.identity)) {
                        let (run, name) = (pushes[0].run, &tracker.identity);
                        finding
                            .violation(format!("index {index}: {run} was dispatched to the drained {name}"));
                    }
                }
                _ => {}
            }
        }
    }
}

fn check_deploy(analysis: &Analysis<'_>, finding: &mut Finding, deploy: &Deploy) {
    let execs = analysis.evidence.execs.iter();
    let observed: Vec<&Exec> =
        execs.filter(|exec| exec.tracker == deploy.tracker && exec.pid == deploy.pid).collect();
    // A process that is still starting has no signal handler yet.
    if !observed.iter().any(|exec| exec.t < deploy.requested_ns) {
        return finding.count("deploys before the first job", 1);
    }
    let mut attempts: BTreeMap<Id, Vec<&Exec>> = BTreeMap::new();
    for exec in &observed {
        attempts.entry(Id(exec.execution)).or_default().push(exec);
    }
    attempts.retain(|_, events| {
        events.iter().all(|exec| exec.ev == ExecEvent::Begin || exec.t >= deploy.requested_ns)
    });
    let execution_of = |id: &Id| analysis.trace.by_id.get(id).map(|i| &analysis.trace.executions[*i]);
    if attempts.keys().filter_map(execution_of).any(|execution| has_kind(analysis, execution, "poison")) {
        return finding.count("deploys with a poison job", 1);
    }
    finding.checked(1);
    let name = format!("{}, asked to drain at {},", deploy.tracker, analysis.when(deploy.requested_ns));
    if let Some(signalled) = deploy.signalled_ns
        && let Some(late) =
            observed.iter().find(|exec| exec.ev == ExecEvent::Begin && exec.t > signalled + REACTION_NS)
    {
        finding.violation(format!("{name} started {} at {}", Id(late.execution), analysis.when(late.t)));
    }
    if analysis.faults.iter().any(|fault| can_disturb(fault, deploy)) {
        return finding.count("deploys near other faults", 1);
    }
    finding.count("undisturbed deploys", 1);
    if let Some(failure) = &deploy.failure {
        finding.violation(format!("{name} did not exit cleanly: {failure}"));
    }
    let requests = deploy.drained_ns.or(deploy.signalled_ns).into_iter();
    let idle_from = observed.iter().map(|exec| exec.t).chain(requests).max().unwrap_or(deploy.requested_ns);
    if deploy.ended_ns > idle_from + EXIT_NS {
        let (idle, ended) = (analysis.when(idle_from), analysis.when(deploy.ended_ns));
        finding.violation(format!("{name} was idle from {idle} but ran until {ended}"));
    }
    for (id, events) in &attempts {
        let Some(execution) =
            execution_of(id).filter(|execution| !was_stopped_by_client(analysis, execution))
        else {
            continue;
        };
        finding.checked(1);
        // A process may exit while a runner that ignores its interrupt still runs.
        if analysis.trace.returned_by_leader.contains(id) && !has_kind(analysis, execution, "stubborn") {
            finding.violation(format!("{name} left it to the leader to return {id} of {}", execution.run));
            continue;
        }
        match outcome(deploy, execution, events) {
            Ok(label) => finding.count(label, 1),
            Err(problem) => finding.violation(format!("{name} {problem}: {id} of {}", execution.run)),
        }
    }
}

/// Describes what happened to an execution that ran during the drain. An error is a violation.
fn outcome(deploy: &Deploy, execution: &Execution, events: &[&Exec]) -> Result<&'static str, &'static str> {
    let time_of = |ev| events.iter().find(|exec| exec.ev == ev).map(|exec| exec.t);
    let deadline = deploy.signalled_ns.map(|signalled| signalled + deploy.drain_timeout_ns);
    let (interrupted, finished) = (time_of(ExecEvent::Interrupted), time_of(ExecEvent::End));
    if interrupted.is_some_and(|t| deadline.is_none_or(|deadline| t < deadline)) {
        return Err("interrupted a job before the drain timeout");
    }
    let Some(stopped) = interrupted.or(finished) else { return Err("exited without stopping a job") };
    if deadline.is_some_and(|deadline| stopped > deadline + REACTION_NS) {
        return Err("let a job run beyond the drain timeout");
    }
    match execution.ended.map(|(_, end)| end) {
        Some(End::Completed(_)) if finished.is_some() => Ok("jobs finished"),
        Some(End::Completed(_)) => Err("reported an interrupted job as a failure"),
        Some(End::Interrupted) if interrupted.is_some() => Ok("jobs returned at the timeout"),
        Some(End::Interrupted | End::Returned) => Err("returned a job with the wrong reason"),
        Some(End::Reclaimed) | None => Err("neither reported nor returned a job"),
    }
}

/// Returns whether a fault could have cost the TaskTracker its session or its way to the leader. The loss of one
/// JobTracker cannot, and neither can a fault of a client or of another TaskTracker.
fn can_disturb(fault: &FaultWindow, deploy: &Deploy) -> bool {
    // The duplicate of `w1` is named `w1b`.
    let hits_it = fault.targets.iter().any(|target| target.starts_with(&deploy.tracker));
    let is_harmless = match fault.kind.as_str() {
        "tracker-deploy" | "client-kill" => true,
        "kill" => fault.targets.len() == 1,
        // This is the record of the deploy's own failure.
        "tracker-killed" if fault.from >= deploy.requested_ns => true,
        kind => kind.starts_with("tracker-") && !hits_it,
    };
    let overlaps = fault.overlaps(deploy.requested_ns.saturating_sub(RECOVERY_NS), deploy.ended_ns);
    overlaps && !is_harmless && fault.outcome != FaultOutcome::Skipped
}

fn has_kind(analysis: &Analysis<'_>, execution: &Execution, kind: &str) -> bool {
    let job = analysis.trace.jobs.get(&execution.run.job);
    job.is_some_and(|job| job.revisions.iter().any(|(.., spec)| spec.kind == kind))
}

fn was_stopped_by_client(analysis: &Analysis<'_>, execution: &Execution) -> bool {
    let mut replies = analysis.replay.replies.range(execution.dispatched..).flat_map(|(_, replies)| replies);
    analysis.trace.cancels.iter().any(|cancel| cancel.executing.contains(&execution.id))
        || replies.any(|reply| *reply == Some(Reply::Terminating(execution.id)))
}
