//! Concurrency, rates, fairness, overrides and declarations.

use raftsman_domain::{
    Action, GateHold, GateLimits, KeyLimits, Millis, Rate, RepeatSchedule, Schedule, Timestamp,
};

use super::{GATE, gated, key, ordered, per_key, tasks};
use crate::fixture::Fixture;
use crate::schema::gate::GateChange;
use crate::schema::reply::{Rejection, SubmitReply};
use crate::tests::helpers::{cancel, group, plain_job};
use crate::{Command, Effect, GateCause, KeyStatus, LogEntry, Reply, TopKeysSearch};

fn rate(text: &str, burst: u32) -> Option<Rate> {
    Some(Rate { burst: Some(burst), ..text.parse().unwrap() })
}

#[test]
fn one_dispatch_respects_the_limits_per_key_and_in_total() {
    let mut it = Fixture::with_gate(GateLimits { total_concurrency: Some(3), ..per_key(2) });
    let runs = it.submit_all(&["a1", "a2", "a3", "b1", "b2"]);
    it.submit(plain_job("plain"));
    let pushes = it.expect_starts(&["a1", "b1", "a2", "plain"]);
    assert_eq!(it.obstacle(runs[2]), Some((GateCause::Concurrency(2), vec![runs[0], runs[1]])));
    assert_eq!(it.obstacle(runs[4]), Some((GateCause::TotalConcurrency(3), vec![runs[0], runs[1], runs[3]])));
    it.complete(&pushes[1], Action::ExecuteSuccess);
    it.expect_starts(&["b2"]);
}

#[test]
fn a_reclaim_frees_an_execution_permit_but_not_a_run_permit() {
    for (hold, expected) in [(GateHold::Execution, "a2"), (GateHold::Run, "a1")] {
        let mut it = Fixture::with_gate(GateLimits { hold, ..per_key(1) });
        it.submit_all(&["a1"]);
        it.expect_starts(&["a1"]);
        it.submit(raftsman_domain::JobSpec { priority: 1, ..gated("a2") });
        it.lose_tracker();
        it.reopen();
        it.expect_starts(&[expected]);
    }
}

#[test]
fn limits_change_without_interrupting_runs() {
    let mut it = Fixture::with_gate(per_key(2));
    it.submit_all(&["a1", "a2", "a3", "a4", "a5"]);
    let pushes = it.expect_starts(&["a1", "a2"]);
    it.set_limits(per_key(1));
    it.complete(&pushes[0], Action::ExecuteSuccess);
    it.expect_starts(&[]);
    it.set_limits(per_key(2));
    it.expect_starts(&["a3"]);
    it.set_key("a", KeyLimits { concurrency: Some(0), ..KeyLimits::default() });
    it.complete(&pushes[1], Action::ExecuteSuccess);
    it.expect_starts(&[]);
    it.set_key("a", KeyLimits { concurrency: Some(3), ..KeyLimits::default() });
    it.expect_starts(&["a4", "a5"]);
}

#[test]
fn the_leader_is_notified_when_a_cancel_opens_a_key() {
    let mut it = Fixture::with_gate(ordered());
    let runs = it.submit_all(&["a1", "a2"]);
    let entry = LogEntry::new(it.now, [cancel(runs[0].job)]);
    let applied = it.machine.apply(it.machine.applied_index() + 1, &entry).unwrap();
    assert!(applied.effects.contains(&Effect::Ready(group())), "{:?}", applied.effects);
}

#[test]
fn a_newcomer_gets_the_next_slot_and_keys_then_alternate() {
    let mut it = Fixture::with_gate(GateLimits::default());
    it.submit_all(&["a1", "a2", "a3", "a4"]);
    let mut running = it.dispatch_up_to(1).remove(0);
    it.submit_all(&["b1", "b2"]);
    let mut order = Vec::new();
    for _ in 0..5 {
        it.complete(&running, Action::ExecuteSuccess);
        running = it.dispatch_up_to(1).remove(0);
        order.push(running.spec.task_id.to_string());
    }
    // Key a last started before key b arrived, so it has waited longer once.
    assert_eq!(order, ["a2", "b1", "a3", "b2", "a4"]);
}

#[test]
fn weights_divide_the_permits() {
    let mut it = Fixture::with_gate(GateLimits { total_concurrency: Some(4), ..GateLimits::default() });
    it.set_key("b", KeyLimits { weight: Some(3), ..KeyLimits::default() });
    it.submit_all(&["a1", "a2", "a3", "a4", "b1", "b2", "b3", "b4"]);
    it.expect_starts(&["a1", "b1", "b2", "b3"]);
}

#[test]
fn a_rate_allows_its_burst_and_then_one_start_per_token() {
    for is_total in [false, true] {
        let limit = rate("10/s", 2);
        let (rate, total_rate) = if is_total { (None, limit) } else { (limit, None) };
        let mut it = Fixture::with_gate(GateLimits { rate, total_rate, ..GateLimits::default() });
        it.submit_all(&["a1", "a2", "a3", "a4", "a5", "a6"]);
        it.expect_starts(&["a1", "a2"]);
        it.reopen();
        assert_eq!(it.machine.tables().indexes().next_due(), Some(it.now + Millis::new(100)));
        it.now = it.now + Millis::new(99);
        it.expect_starts(&[]);
        it.now = it.now + Millis::new(1);
        it.expect_starts(&["a3"]);
        it.wait(60);
        it.expect_starts(&["a4", "a5"]);
    }
}

#[test]
fn an_idle_key_keeps_its_bucket_until_it_is_full_and_then_leaves_no_row() {
    let mut it = Fixture::with_gate(GateLimits { rate: rate("1/m", 1), ..GateLimits::default() });
    it.submit_all(&["a1"]);
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteSuccess);
    it.wait(59);
    it.submit_all(&["a2"]);
    it.expect_starts(&[]);
    it.wait(1);
    let push = it.expect_starts(&["a2"]).remove(0);
    it.complete(&push, Action::ExecuteSuccess);
    it.wait(62);
    assert_eq!(it.gate().unwrap().key_row(&key("a")), None);
    assert_eq!(it.machine.tables().indexes().next_due(), None);
}

#[test]
fn the_leader_asks_only_for_runs_that_can_start() {
    let mut it = Fixture::with_gate(GateLimits { total_concurrency: Some(4), ..per_key(2) });
    it.submit_all(&["a1", "a2", "a3", "b1"]);
    let demand = |it: &Fixture| -> usize {
        it.machine
            .tables()
            .indexes()
            .gated_demand(&group(), &[it.session()], 64)
            .iter()
            .map(|it| it.runs)
            .sum()
    };
    assert_eq!(demand(&it), 3);
    assert_eq!(it.dispatch().len(), 3);
    assert_eq!((demand(&it), it.machine.tables().indexes().unblocked_runs(&group())), (0, 0));
}

#[test]
fn a_declaration_creates_and_updates_a_gate_until_an_operator_sets_it() {
    let mut it = Fixture::with_gate(GateLimits::default());
    it.change_gate(GateChange::Delete);
    assert!(
        matches!(it.try_submit(gated("a0")), SubmitReply::Refused(why) if matches!(*why, Rejection::UnknownGate(..)))
    );
    let declare = |it: &mut Fixture, task: &str, limits: GateLimits| {
        let mut spec = gated(task);
        spec.extension.gate.as_mut().unwrap().limits = Some(limits);
        let is_accepted = matches!(it.try_submit(spec), SubmitReply::Accepted(_));
        (is_accepted, it.gate().unwrap().row().unwrap().limits.concurrency)
    };
    assert_eq!(declare(&mut it, "a1", per_key(1)), (true, Some(1)));
    assert_eq!(declare(&mut it, "a2", per_key(2)), (true, Some(2)));
    assert_eq!(declare(&mut it, "a3", ordered()), (false, Some(2)));
    it.set_limits(per_key(5));
    assert_eq!(declare(&mut it, "a4", per_key(3)), (true, Some(5)));
}

#[test]
fn a_gate_in_use_keeps_its_mode_and_cannot_be_deleted() {
    let mut it = Fixture::with_gate(per_key(1));
    it.set_key("a", KeyLimits { weight: Some(2), ..KeyLimits::default() });
    let run = it.submit(gated("a1"));
    assert!(matches!(it.set_limits(ordered()), Reply::Rejected(Rejection::GateConflict(_))));
    assert!(matches!(it.change_gate(GateChange::Delete), Reply::Rejected(Rejection::GateConflict(_))));
    it.run(cancel(run.job));
    assert_eq!(it.change_gate(GateChange::Delete), Reply::Changed(true));
    assert!(it.gate().is_none());
}

#[test]
fn a_later_run_waits_for_its_deleted_gate() {
    let mut it = Fixture::with_gate(per_key(1));
    let first: Timestamp = it.now + Millis::from_secs(5);
    let mut spec = gated("a1");
    spec.schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(60), count: None, first: Some(first) });
    let run = it.submit(spec);
    assert_eq!(it.change_gate(GateChange::Delete), Reply::Changed(true));
    it.wait(5);
    it.run(Command::Tick);
    assert!(tasks(&it.dispatch()).is_empty());
    assert_eq!(it.obstacle(run), Some((GateCause::Missing, Vec::new())));
    it.set_limits(ordered());
    it.expect_starts(&["a1"]);
}

#[test]
fn top_keys_do_not_depend_on_the_length_of_a_step() {
    let mut it = Fixture::with_gate(per_key(1));
    for task in ["e1", "c1", "a1", "d1", "d2", "d3", "b1", "b2"] {
        it.wait(1);
        it.submit(gated(task));
    }
    let gate = it.machine.tables().indexes().gates().get(&group(), &GATE.parse().unwrap()).unwrap();
    for (keys_per_step, steps) in [(1, 5), (2, 3), (5, 1), (9, 1)] {
        let mut search = TopKeysSearch::new(3);
        let (taken, top) = (1..=9).find_map(|step| Some((step, search.step(gate, keys_per_step)?))).unwrap();
        let names = |keys: &[KeyStatus]| keys.iter().map(|status| status.key.as_str()).collect::<String>();
        assert_eq!(
            (taken, names(&top.busiest), names(&top.most_delayed)),
            (steps, "dba".into(), "eca".into())
        );
    }
}
