//! Waits for signals that a restore may have lost.

use raftsman_domain::{JobSpec, Step, When};

use super::{every_minute, receive, signal_step, wait};
use crate::fixture::Fixture;
use crate::schema::checkpoint::WaitState;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{operation, plain_job};
use crate::tests::workflows::{job, step};
use crate::views::overdue::{Overdue, SnapshotState};
use crate::{Command, Key, MissedPolicy, ReadRows};

fn shapes() -> [JobSpec; 2] {
    [plain_job("a"), job(vec![step("a", &[])])]
}

#[test]
fn timeout_after_a_restore_needs_a_review_during_which_the_signal_can_be_sent_again() {
    use MissedPolicy::{Hold, RunLate, Skip};
    for (missed, outage) in [(Skip, 1), (Hold, 1), (Hold, 100), (RunLate, 1), (RunLate, 100)] {
        for expected in [WaitState::Done, WaitState::TimedOut] {
            for spec in shapes() {
                let (mut it, run, push) = Fixture::executing(spec);
                it.park(&push, "go", receive());
                it.restore_after(outage, missed);
                it.wait(3600);
                assert!(it.is_held(run) && it.dispatch().is_empty(), "{missed:?} after {outage} s");
                if expected == WaitState::Done {
                    it.signal(run, "go", "");
                }
                it.run(Command::Resume(operation(run.job)));
                it.wait(60);
                let push = it.only_push();
                assert_eq!(it.write(&push, "go", receive()).wait_state(), Some(expected));
            }
        }
    }
}

#[test]
fn restored_run_receives_new_signals_and_is_held_at_the_timeout_of_a_later_wait() {
    for spec in shapes() {
        let (mut it, run, push) = Fixture::executing(spec);
        it.park(&push, "pause", wait(10));
        it.restore_after(1, MissedPolicy::Skip);
        it.wait(10);
        let push = it.only_push();
        it.park(&push, "first", receive());
        it.signal(run, "go", "");
        let push = it.only_push();
        it.park(&push, "second", receive());
        it.wait(61);
        assert!(it.is_held(run) && it.dispatch().is_empty());
    }
}

#[test]
fn restored_signal_step_starts_no_compensation_before_the_review() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![signal_step("w"), Step { when: When::Failure, ..step("refund", &["w"]) }]));
    it.restore_after(1, MissedPolicy::Skip);
    it.wait(3600);
    assert_eq!(it.dispatch(), []);
    it.run(Command::Resume(operation(run.job)));
    it.start("refund");
}

#[test]
fn scheduled_run_becomes_dead_instead_of_timing_out_and_its_retry_waits_again() {
    for outage in [1, 61] {
        for spec in shapes() {
            let (mut it, run, push) =
                Fixture::executing(JobSpec { schedule: every_minute().schedule, ..spec });
            it.wait(5);
            it.park(&push, "go", receive());
            it.restore_after(outage, MissedPolicy::Skip);
            it.wait(61 - outage);
            assert_eq!((it.final_state(run), it.is_held(run)), (FinalState::Dead, false));
            it.retry(run, StepChoices::default());
            let push = it.only_push();
            it.begin_wait(&push, "go", receive());
        }
    }
}

#[test]
fn list_of_missed_runs_includes_a_wait_for_a_signal() {
    for (operation, expected) in [(receive(), Some(SnapshotState::AwaitingSignal)), (wait(60), None)] {
        let (mut it, _, push) = Fixture::executing(plain_job("a"));
        it.park(&push, "go", operation);
        let listed = it
            .rows()
            .into_iter()
            .find_map(|(key, row)| Overdue::of(&key.to_bytes(), &encode_row(&row), it.now).unwrap());
        assert_eq!(listed.map(|overdue| overdue.state), expected);
    }
}

/// The row has a waking time, the time of its snapshot and a stopped deadline. Once released, its bytes must never change.
#[test]
fn golden_bytes_of_a_held_wait_are_unchanged() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.park(&push, "go", receive());
    it.restore_after(1, MissedPolicy::Hold);
    let row = it.machine.tables().get(&Key::Active(run)).unwrap().unwrap();
    let bytes = encode_row(&row);
    expect_test::expect_file!["../../../testdata/golden_held_wait.txt"].assert_eq(&format!("{bytes:x}\n"));
    assert_eq!(decode_row(bytes), Ok(row));
}
