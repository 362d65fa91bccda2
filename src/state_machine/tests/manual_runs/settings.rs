//! The settings of a schedule hold for its triggers, backfills and replacements. Level 19 shows the fault that each rule fixes.

use raftsman_domain::{
    Action, CloseFailures, JobId, JobSpec, Millis, MisfirePolicy, OnConflict, RunId, Schedule, Timestamp,
};

use super::backfills::parallel_backfill;
use super::every_minute;
use crate::fixture::Fixture;
use crate::schema::command::JobOperation;
use crate::schema::key::Key;
use crate::schema::level::{NEWEST, V0_1_3};
use crate::schema::reply::{OperationReply, Push};
use crate::schema::row::FinalState;
use crate::tests::helpers::{cancel, group, operation, plain_job};
use crate::{Command, JobState, Reply};

/// Returns a schedule whose first run has succeeded.
fn schedule(level: u32, spec: JobSpec) -> (Fixture, JobId) {
    let mut it = Fixture::with_tracker_at(level);
    let job = it.submit(spec).job;
    it.wait(0);
    let push = it.only_push();
    it.complete(&push, Action::ExecuteSuccess);
    (it, job)
}

fn backfill(it: &mut Fixture, job: JobId, parallel: u32) -> RunId {
    let times = [9, 8, 7, 6].map(|minutes| it.now - Millis::from_secs(60 * minutes));
    parallel_backfill(it, job, &times, parallel)
}

fn runs(pushes: &[Push]) -> Vec<RunId> {
    pushes.iter().map(|push| push.run).collect()
}

#[test]
fn trigger_waits_for_the_executing_run() {
    for (level, overlaps) in [(V0_1_3, true), (NEWEST, false)] {
        let (mut it, job) = schedule(level, every_minute("load"));
        it.wait(60);
        let scheduled = it.only_push();
        it.run(Command::trigger(operation(job)));
        assert_eq!(it.dispatch().len(), usize::from(overlaps));
        it.reopen();
        it.complete(&scheduled, Action::ExecuteSuccess);
        assert_eq!(it.dispatch().len(), usize::from(!overlaps));
    }
}

#[test]
fn one_occurrence_waits_for_a_trigger_and_the_next_is_skipped() {
    let (mut it, job) = schedule(NEWEST, every_minute("load"));
    it.run(Command::trigger(operation(job)));
    let triggered = it.only_push();
    for _ in 0..2 {
        it.wait(60);
        assert!(it.dispatch().is_empty());
    }
    assert!(matches!(it.final_state(RunId { job, number: 3 }), FinalState::Skipped { .. }));
    it.complete(&triggered, Action::ExecuteSuccess);
    assert_eq!(runs(&it.dispatch()), [RunId { job, number: 2 }]);
}

#[test]
fn nothing_waits_for_a_backoff_but_the_retry_waits_its_turn() {
    let mut spec = every_minute("load");
    spec.retry.retries_max = 1;
    spec.retry.backoff = raftsman_domain::Backoff::Fixed(Millis::from_secs(5));
    let (mut it, job) = schedule(NEWEST, spec);
    for _ in 0..2 {
        it.run(Command::trigger(operation(job)));
    }
    let first = it.only_push();
    it.complete(&first, Action::ExecuteException);
    let second = it.only_push();
    it.wait(10);
    assert!(it.dispatch().is_empty());
    it.complete(&second, Action::ExecuteSuccess);
    assert_eq!(runs(&it.dispatch()), [first.run]);
}

#[test]
fn occurrence_goes_before_the_next_times_of_a_parallel_backfill() {
    let (mut it, job) = schedule(NEWEST, every_minute("load"));
    backfill(&mut it, job, 2);
    let times = it.dispatch();
    assert_eq!(times.len(), 2);
    it.wait(60);
    for time in &times {
        assert!(it.dispatch().is_empty());
        it.complete(time, Action::ExecuteSuccess);
    }
    let occurrence = it.only_push();
    assert_eq!(occurrence.run, RunId { job, number: 1 });
    it.complete(&occurrence, Action::ExecuteSuccess);
    assert_eq!(it.dispatch().len(), 2);
}

#[test]
fn runs_of_a_job_that_allows_overlap_do_not_wait() {
    let (mut it, job) = schedule(NEWEST, JobSpec { rely_on_previous_cycle: false, ..every_minute("load") });
    backfill(&mut it, job, 1);
    it.run(Command::trigger(operation(job)));
    it.wait(60);
    assert_eq!(it.dispatch().len(), 3);
}

#[test]
fn cancel_and_delete_reach_the_backfills_of_a_job() {
    let stops: [fn(JobId) -> Command; 2] = [cancel, |job| Command::Delete(operation(job))];
    for (level, continues) in [(V0_1_3, true), (NEWEST, false)] {
        for stop in stops {
            let (mut it, job) = schedule(level, every_minute("mail"));
            backfill(&mut it, job, 1);
            let time = it.only_push();
            it.run(stop(job));
            it.complete(&time, Action::ExecuteSuccess);
            assert_eq!(it.dispatch().len(), usize::from(continues));
        }
    }
}

#[test]
fn suspension_holds_only_the_backfills_that_have_begun() {
    let (mut it, job) = schedule(NEWEST, JobSpec { rely_on_previous_cycle: false, ..every_minute("mail") });
    let root = |push: &Push| push.spec.extension.parent.as_ref().unwrap().root;
    let [held, held_by_hand] = [0, 1].map(|_| {
        it.wait(1);
        backfill(&mut it, job, 1)
    });
    it.run(Command::suspend(operation(held_by_hand.job)));
    it.wait(1);
    it.run(Command::suspend(JobOperation { reason: "incident".into(), ..operation(job) }));
    assert!(it.dispatch().is_empty());
    let later = backfill(&mut it, job, 1);
    assert_eq!(root(&it.only_push()), later);
    it.run(Command::Resume(operation(job)));
    assert_eq!(root(&it.only_push()), held);
}

#[test]
fn backfilled_times_send_the_feedback_of_their_job() {
    for (level, sends) in [(V0_1_3, false), (NEWEST, true)] {
        let spec = JobSpec { need_feedback: true, submit_node_group: Some(group()), ..every_minute("mail") };
        let (mut it, job) = schedule(level, spec);
        backfill(&mut it, job, 1);
        let time = it.only_push();
        it.complete(&time, Action::ExecuteSuccess);
        assert_eq!(it.get(&Key::Feedback(group(), time.run)).is_some(), sends);
    }
}

#[test]
fn replacement_with_another_payload_keeps_the_next_time() {
    let version = |payload: &'static str| JobSpec {
        payload: payload.into(),
        on_conflict: OnConflict::Replace,
        ..every_minute("digest")
    };
    for (level, runs_at_once) in [(V0_1_3, true), (NEWEST, false)] {
        let (mut it, _) = schedule(level, version("v1"));
        it.wait(30);
        it.run(submit(version("v2")));
        it.wait(0);
        assert_eq!(it.dispatch().len(), usize::from(runs_at_once));
        it.wait(30);
        assert_eq!(it.dispatch().len(), usize::from(!runs_at_once));
    }
    // The work of a run that the replacement drops must not be skipped.
    let (mut it, _) = schedule(NEWEST, version("v1"));
    it.wait(61);
    it.run(submit(version("v2")));
    it.wait(0);
    assert_eq!(it.only_push().spec.payload, "v2");
}

fn submit(spec: JobSpec) -> Command {
    use crate::schema::command::{RequestKey, Submit};
    Command::Submit(Submit::new(RequestKey::None, vec![spec.into()]))
}

#[test]
fn skipped_occurrences_use_up_the_count_only_on_request() {
    for (level, counts_skipped, expected) in [(V0_1_3, false, 2), (NEWEST, true, 2), (NEWEST, false, 4)] {
        let mut spec = every_minute("batches");
        let Schedule::Repeat(repeat) = &mut spec.schedule else { unreachable!() };
        repeat.count = Some(4);
        spec.extension.counts_skipped = counts_skipped;
        let mut it = Fixture::with_tracker_at(level);
        it.submit(spec);
        it.wait(0);
        let mut count = 0;
        while let Some(push) = it.dispatch().pop() {
            count += 1;
            it.wait(60);
            it.complete(&push, Action::ExecuteSuccess);
            it.wait(60);
        }
        assert_eq!(count, expected);
    }
}

#[test]
fn open_failure_outlasts_the_retention_of_finished_runs() {
    for (level, is_retained) in [(V0_1_3, false), (NEWEST, true)] {
        let mut it = Fixture::with_tracker_at(level);
        let run = it.submit(plain_job("bill"));
        let push = it.only_push();
        it.complete(&push, Action::ExecuteFailed);
        let limits = it.machine.tables().meta().limits;
        let mut is_retained_at = |time: Timestamp| {
            it.advance_ms(time.since(it.now).get());
            for _ in 0..3 {
                it.run(Command::Expire);
            }
            it.get(&Key::History(run)).is_some()
        };
        let start = push.due + Millis::from_secs(1);
        assert_eq!(is_retained_at(start + limits.finished_kept), is_retained);
        assert!(!is_retained_at(start + limits.extension.dead_kept));
    }
}

#[test]
fn ended_schedule_shows_its_last_run_unless_a_later_occurrence_was_dropped() {
    for (level, is_dropped) in [(V0_1_3, false), (NEWEST, false), (NEWEST, true)] {
        let (mut it, mut spec) = (Fixture::with_tracker_at(level), every_minute("load"));
        spec.extension.end = Some(it.now + Millis::from_secs(90));
        spec.start_deadline = Some(Millis::from_secs(10));
        let run = it.submit(spec);
        let push = it.only_push();
        it.wait(if is_dropped { 80 } else { 60 });
        it.complete(&push, Action::ExecuteSuccess);
        let last = it.final_state(RunId { number: 1, ..run });
        assert!(matches!(last, FinalState::Skipped { .. }));
        let shown = if level == NEWEST && !is_dropped { FinalState::Succeeded } else { last };
        assert_eq!(it.machine.tables().job_view(run.job).unwrap().unwrap().state, JobState::Ended(shown));
        let reply = it.run(Command::suspend(operation(run.job)));
        assert_eq!(reply, Reply::Operation(OperationReply::AlreadyFinished(run.job, shown)));
    }
}

#[test]
fn waiting_occurrence_yields_to_the_next_one_if_that_makes_up_for_it() {
    for (level, close_failures, expected) in [
        (V0_1_3, CloseFailures::OnSuccess, &[1, 2, 3, 4][..]),
        (NEWEST, CloseFailures::Manually, &[1, 2, 3, 4]),
        (NEWEST, CloseFailures::OnSuccess, &[1, 4]),
    ] {
        let mut spec = JobSpec {
            rely_on_previous_cycle: false,
            misfire: MisfirePolicy::Skip,
            start_deadline: Some(Millis::from_secs(600)),
            ..every_minute("poll")
        };
        spec.extension.close_failures = close_failures;
        let mut it = Fixture::with_tracker_at(level);
        let job = it.submit(spec).job;
        let executing = it.only_push();
        it.run(Command::trigger(operation(job)));
        (0..3).for_each(|_| it.wait(60));
        assert!(it.active(executing.run).is_some());
        assert_eq!(Vec::from_iter(it.dispatch().iter().map(|push| push.run.number)), expected);
    }
}
