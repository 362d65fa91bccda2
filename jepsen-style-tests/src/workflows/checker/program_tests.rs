//! Gives the rules R1 to R4 valid histories and faulty variants of them, which they must reject.

use super::self_tests::{self, assert_detected, history, run, verdict};
use crate::checker::Verdict;
use crate::workflows::evidence::Event::{
    self, Computing, Dying, Loaded, Protected, Saved, Signalled, Stored, Succeeded,
};
use crate::workflows::evidence::{FinishedRun, WorkflowEvidence};
use crate::workflows::plan::Plan;
use crate::workflows::program::{Ending, Program, ProtectedWork, Protection, Round};

const FIRST: &str = "1.0/0";
const RETRY: &str = "1.0/1";

fn execute(evidence: &mut WorkflowEvidence, log_index: u64, run: &str, events: &[Event]) {
    let earlier = evidence.observations.len();
    self_tests::execute(evidence, log_index, ("", "", 0), events);
    evidence.observations[earlier..].iter_mut().for_each(|one| one.run = run.into());
}

/// Replaces the last observation of an event.
fn replace(evidence: &mut WorkflowEvidence, old: &Event, new: Event) {
    evidence.observations.iter_mut().rfind(|one| one.event == *old).unwrap().event = new;
}

fn stored(round: usize, value: u64) -> Event {
    Stored { round, value }
}

fn signalled(round: usize, number: usize) -> Event {
    Signalled { round, number }
}

/// The first execution is lost before its second result is stored, so the next one computes that result again.
fn resumed() -> WorkflowEvidence {
    let program = Program { rounds: vec![Round::default(); 2], protected: None, is_step: false };
    let mut evidence = history(Plan::Program(program), vec![run(FIRST, "SUCCEEDED", &[])]);
    let first = [Loaded(0), Computing(0), stored(0, 10), Saved(1), signalled(0, 0), Computing(1)];
    let replayed = [Loaded(1), stored(0, 10), signalled(0, 0)];
    let rest = [Computing(1), stored(1, 20), Saved(2), signalled(1, 1), Succeeded];
    execute(&mut evidence, 10, FIRST, &first);
    execute(&mut evidence, 20, FIRST, &[&replayed[..], &rest].concat());
    evidence
}

/// The first run dies during its protected work, and the client retries it.
fn killed(protection: Protection) -> WorkflowEvidence {
    let protected = Some(ProtectedWork { protection, ms: 0, ending: Ending::KillsTaskTracker });
    let plan = Plan::Program(Program { rounds: Vec::new(), protected, is_step: false });
    let dead = FinishedRun { outcome_unknown: true, ..run(FIRST, "DEAD", &[]) };
    let mut evidence = history(plan, vec![dead, run(RETRY, "SUCCEEDED", &[])]);
    execute(&mut evidence, 10, FIRST, &[Protected, Dying]);
    execute(&mut evidence, 20, RETRY, &[Protected, Succeeded]);
    evidence
}

#[test]
fn lost_checkpoints_are_detected() {
    let mut valid = resumed();
    // A paused TaskTracker continues an old execution after all others.
    execute(&mut valid, 5, FIRST, &[Loaded(0), Computing(0)]);
    assert_detected(
        &valid,
        &[
            ("a stored result is computed again", "R1", |e| replace(e, &Computing(1), Computing(0))),
            ("a stored result changes", "R1", |e| replace(e, &stored(0, 10), stored(0, 20))),
            ("the cursor moves back", "R1", |e| replace(e, &Loaded(1), Loaded(0))),
            ("a manual retry starts empty", "R1", |e| execute(e, 30, RETRY, &[Loaded(0)])),
            ("a resumable job is dead", "R4", |e| e.cases[0].runs[0].state = "DEAD".into()),
        ],
    );
}

#[test]
fn lost_repeated_and_reordered_signals_are_detected() {
    assert_detected(
        &resumed(),
        &[
            ("a signal is lost", "R2", |e| e.observations.retain(|one| one.event != signalled(1, 1))),
            ("a signal is received twice", "R2", |e| replace(e, &signalled(1, 1), signalled(1, 0))),
            ("a replay takes the next signal", "R2", |e| replace(e, &signalled(0, 0), signalled(0, 1))),
            ("a signal overtakes another, and the run never ends", "R2", |e| {
                e.observations.clear();
                execute(e, 10, FIRST, &[signalled(0, 1)]);
                e.cases[0].error = Some("the run is still WAITING".into());
            }),
        ],
    );
}

#[test]
fn restarts_of_at_most_once_runs_are_detected() {
    for (protection, earlier_start) in
        [(Protection::JobOption, Verdict::Invalid), (Protection::Mark, Verdict::Valid)]
    {
        let mut evidence = killed(protection);
        assert_detected(
            &evidence,
            &[
                ("a lost run is dispatched again", "R3", |e| execute(e, 15, FIRST, &[])),
                ("a push is repeated", "R3", |e| execute(e, 10, FIRST, &[Protected])),
                ("the cluster retries by itself", "R3", |e| e.cases[0].runs.truncate(1)),
                ("a lost run has a known outcome", "R4", |e| e.cases[0].runs[0].outcome_unknown = false),
                ("a lost run succeeds", "R4", |e| e.cases[0].runs[0] = run(FIRST, "SUCCEEDED", &[])),
            ],
        );
        execute(&mut evidence, 5, FIRST, &[]);
        assert_eq!(verdict(&evidence, "R3"), earlier_start);
    }
}
