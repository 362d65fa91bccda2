//! Submits, replacements and suspensions at an ordered gate. Each test also shows the behaviour of the earlier level.

use std::sync::Arc;

use raftsman_domain::{
    Action, Debounce, GateLimits, JobPatch, JobSpec, Millis, OnConflict, RepeatSchedule, RunOverrides,
    Schedule,
};

use super::{gated, ordered, tasks};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::command::{JobOperation, Return, Trigger, Update};
use crate::schema::level::{BACKUPS, NEWEST};
use crate::schema::row::{FinalState, SkipReason};
use crate::tests::helpers::operation;

const LEVELS: [u32; 2] = [BACKUPS, NEWEST];

fn halting() -> GateLimits {
    GateLimits { halt_on_failure: true, ..ordered() }
}

fn at_level(level: u32) -> Fixture {
    Fixture::with_gate_at(level, halting())
}

fn save(payload: &'static str) -> JobSpec {
    let mut spec = JobSpec { payload: payload.into(), on_conflict: OnConflict::Replace, ..gated("a-save") };
    spec.extension.debounce = Some(Debounce::new(Millis::from_secs(5), None));
    spec
}

fn order_of_starts(it: &mut Fixture) -> String {
    let mut all = Vec::new();
    for _ in 0..3 {
        for push in it.dispatch() {
            it.complete(&push, Action::ExecuteSuccess);
            all.push(push);
        }
        it.wait(5);
    }
    tasks(&all).join(" ")
}

#[test]
fn debounced_run_has_the_place_of_its_latest_submit() {
    for (level, saves_again, expected) in [
        (BACKUPS, false, "a-delete a-save"),
        (NEWEST, false, "a-save a-delete"),
        (NEWEST, true, "a-delete a-save"),
    ] {
        let mut it = at_level(level);
        it.submit(save("1"));
        it.submit(gated("a-delete"));
        it.wait(1);
        if saves_again {
            it.submit(save("2"));
        }
        assert_eq!(order_of_starts(&mut it), expected);
    }
}

#[test]
fn submit_during_an_execution_keeps_its_place_across_an_upgrade() {
    for (to, expected) in [(BACKUPS, "a-delete a-save"), (NEWEST, "a-save a-delete")] {
        let mut it = at_level(BACKUPS);
        it.submit(save("1"));
        it.wait(5);
        let push = it.dispatch().remove(0);
        it.submit(save("2"));
        it.submit(gated("a-delete"));
        it.wait(1);
        it.raise_level(to);
        it.complete(&push, Action::ExecuteSuccess);
        assert_eq!(order_of_starts(&mut it), expected);
    }
}

#[test]
fn debounced_submit_replaces_the_input_of_a_trigger() {
    for (level, expected) in [(BACKUPS, "manual"), (NEWEST, "2")] {
        let mut it = at_level(level);
        let operation = operation(it.submit(save("1")).job);
        let overrides = Arc::new(RunOverrides { payload: Some("manual".into()), ..RunOverrides::default() });
        it.run(Command::Trigger(Trigger { operation, overrides: Some(overrides) }));
        it.submit(save("2"));
        assert_eq!(it.dispatch()[0].spec.payload, expected);
    }
}

#[test]
fn superseded_run_that_never_started_is_skipped() {
    for level in LEVELS {
        let mut it = at_level(level);
        let run = it.submit(save("1"));
        it.wait(5);
        let executions = vec![it.dispatch()[0].execution];
        it.submit(save("2"));
        it.run(Command::Return(Return { executions, started: false }));
        let skipped = FinalState::Skipped { reason: SkipReason::Superseded, last: it.now, count: 1 };
        assert_eq!(it.final_state(run), if level == NEWEST { skipped } else { FinalState::Failed });
        assert_eq!(order_of_starts(&mut it), "a-save");
    }
}

#[test]
fn submit_and_update_do_not_turn_off_halting() {
    let declaring = |task, limits| {
        let mut spec = gated(task);
        spec.extension.gate.as_mut().unwrap().limits = Some(limits);
        spec
    };
    for (to, is_update) in [(BACKUPS, false), (NEWEST, false), (NEWEST, true)] {
        let mut it = Fixture::with_tracker_at(to);
        it.submit(declaring("a", halting()));
        let limits = GateLimits { total_concurrency: Some(9), ..ordered() };
        if is_update {
            let JobOperation { request, job, expected_revision, reason } =
                operation(it.submit(gated("b")).job);
            let patch = Some(Box::new(JobPatch::restoring(&declaring("b", limits))));
            it.run(Command::Update(Update { request, job, expected_revision, patch, reason }));
        } else {
            it.submit(declaring("b", limits));
        }
        it.submit(declaring("c", limits));
        let row = it.gate().unwrap().row().unwrap();
        assert_eq!((row.limits, row.revision), (GateLimits { halt_on_failure: to == NEWEST, ..limits }, 2));
    }
}

#[test]
fn suspension_that_ends_the_retries_of_a_run_does_not_halt_its_key() {
    for (level, action, suspends_first, halts) in [
        (BACKUPS, Action::ExecuteLater, false, true),
        (NEWEST, Action::ExecuteLater, false, false),
        (NEWEST, Action::ExecuteLater, true, false),
        (NEWEST, Action::ExecuteFailed, true, true),
    ] {
        let mut it = at_level(level);
        let hourly = RepeatSchedule { interval: Millis::from_secs(3600), count: None, first: None };
        let mut spec = JobSpec { schedule: Schedule::Repeat(hourly), ..gated("a") };
        spec.retry.retries_max = 1;
        let job = it.submit(spec).job;
        let push = it.dispatch().remove(0);
        if suspends_first {
            it.run(Command::suspend(operation(job)));
        }
        it.complete(&push, action);
        it.entry(vec![Command::suspend(operation(job)), Command::Resume(operation(job))]);
        it.wait(3600);
        assert_eq!(it.dispatch().is_empty(), halts, "{level} {action:?} {suspends_first}");
    }
}
