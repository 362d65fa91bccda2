//! Rules R1 to R4: acknowledged checkpoints survive, signals arrive once and in order, and an at-most-once run never
//! starts again by itself.
//!
//! The rules order executions by id and not by time, because a paused TaskTracker can record an event arbitrarily late.
//! The cluster accepts a write only from the current execution, so every execution with a greater id must see it.

use super::ended_as;
use crate::checker::{Finding, Id};
use crate::workflows::evidence::{Case, Event, Observation};
use crate::workflows::plan::Plan;
use crate::workflows::program::Program;

pub(super) fn checkpoints(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    for acknowledged in
        observed.iter().filter(|one| matches!(one.event, Event::Stored { .. } | Event::Saved(_)))
    {
        let mut later = observed.iter().filter(|one| one.execution > acknowledged.execution).peekable();
        finding.checked(usize::from(later.peek().is_some()));
        if let Some(loss) = later.find(|one| contradicts(&one.event, &acknowledged.event)) {
            finding.violation(format!(
                "{}: execution {} observed {:?}, but the later execution {} observed {:?}",
                case.task,
                Id(acknowledged.execution),
                acknowledged.event,
                Id(loss.execution),
                loss.event
            ));
        }
    }
}

fn contradicts(later: &Event, acknowledged: &Event) -> bool {
    match (acknowledged, later) {
        (Event::Stored { round, .. }, Event::Computing(again)) => round == again,
        (Event::Stored { round, .. }, Event::Stored { round: again, .. }) => {
            round == again && later != acknowledged
        }
        (Event::Saved(saved), Event::Loaded(loaded)) => loaded < saved,
        _ => false,
    }
}

/// A lost, repeated or reordered signal gives some round the signal of another one.
pub(super) fn signals(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Program(program) = &case.plan else { return };
    for observation in observed {
        if let Event::Signalled { round, number } = observation.event
            && round != number
        {
            let execution = Id(observation.execution);
            finding.violation(format!(
                "{}: execution {execution} received signal {number} in round {round}",
                case.task
            ));
        }
    }
    for (round, planned) in program.rounds.iter().enumerate().filter(|_| case.error.is_none()) {
        finding.checked(1);
        finding.count("resent", usize::from(planned.resends_signal));
        if !observed.iter().any(|one| one.event == Event::Signalled { round, number: round }) {
            finding.violation(format!("{}: signal {round} was acknowledged but never received", case.task));
        }
    }
}

pub(super) fn at_most_once(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Program(program) = &case.plan else { return };
    let (last_start, label) = match program.has_job_option() {
        true => (Event::Began, "with the option"),
        false => (Event::Protected, "marked"),
    };
    for protected in observed.iter().filter(|one| one.event == last_start) {
        let (run, execution) = (protected.followed_run(), protected.execution);
        let of_run = || observed.iter().filter(|one| one.followed_run() == run);
        finding.checked(1);
        finding.count(label, 1);
        // A repeated push has the id of the original one.
        let is_repeated = of_run().filter(|one| one.event == last_start).count() > 1;
        if is_repeated || of_run().any(|one| one.execution > execution) {
            finding.violation(format!(
                "{}: run {run} started again after execution {}",
                case.task,
                Id(execution)
            ));
        }
        if case.error.is_none() && case.runs.iter().all(|requested| requested.id != run) {
            finding.violation(format!("{}: run {run} started although no client requested it", case.task));
        }
    }
}

pub(super) fn outcomes(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Program(Program { protected, is_step, .. }) = &case.plan else { return };
    for run in &case.runs {
        let saw = |event| observed.iter().any(|one| one.followed_run() == run.id && one.event == event);
        finding.checked(1);
        finding.count("unknown outcomes", usize::from(run.outcome_unknown));
        let is_explained = match protected {
            // A fault can end any protected run. Below level 17, only the child in a workflow shows that its outcome is unknown.
            Some(_) if run.state == "DEAD" => run.outcome_unknown || *is_step || !saw(Event::Dying),
            _ => ended_as(run, "SUCCEEDED") && saw(Event::Succeeded) && !run.outcome_unknown,
        };
        if !is_explained {
            finding.violation(format!("{}: the executions do not explain {run:?}", case.task));
        }
    }
}
