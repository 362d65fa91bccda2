//! Runs that wait for the first of several waits.

use raftsman_domain::{Action, JobSpec, Millis};

use super::{Operation, assert_rejected, first_of, receive, wait, write};
use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::level::Rule;
use crate::schema::row::Row;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{operation, plain_job, round_trip};
use crate::tests::workflows::{job, step};
use crate::{Command, MissedPolicy, Reply};

fn shapes() -> [JobSpec; 2] {
    [plain_job("a"), job(vec![step("a", &[])])]
}

fn receive_stop() -> Operation {
    Operation::Receive { signal: "stop".into(), timeout: Millis::from_secs(60) }
}

fn race() -> Operation {
    first_of([("go", receive()), ("stop", receive_stop()), ("limit", wait(30))])
}

#[test]
fn first_wait_to_end_wakes_the_run_and_precedes_the_others() {
    for (winner, loser) in [("go", "stop"), ("stop", "go"), ("limit", "go")] {
        for spec in shapes() {
            let (mut it, run, push) = Fixture::executing(spec);
            it.park(&push, "", race());
            if winner == "limit" {
                it.wait(31);
            } else {
                it.signal(run, winner, "");
            }
            let push = it.only_push();
            it.signal(run, loser, "");
            let late = it.write(&push, loser, if loser == "go" { receive() } else { receive_stop() });
            assert_eq!(late.extension.preceded_by.as_deref(), Some(winner));
        }
    }
}

#[test]
fn oldest_unread_signal_wins_even_if_the_request_is_retried() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.signal(run, "stop", "");
    it.wait(1);
    it.signal(run, "go", "");
    for _ in 0..2 {
        assert_eq!(it.write(&push, "", race()).name, "stop");
    }
}

#[test]
fn loser_of_an_earlier_race_does_not_take_the_signal_of_a_later_one() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.park(&push, "", first_of([("old", receive()), ("tick", wait(10))]));
    it.wait(10);
    let push = it.only_push();
    it.park(&push, "", first_of([("old", receive()), ("new", receive())]));
    it.signal(run, "go", "paid");
    let push = it.only_push();
    assert_eq!(it.write(&push, "new", receive()).value, "paid");
}

#[test]
fn snooze_wakes_the_run_without_ending_another_wait() {
    let (mut it, _, push) = Fixture::executing(plain_job("a"));
    it.park(&push, "", first_of([("go", receive()), ("", Operation::Snooze(Millis::from_secs(5)))]));
    it.wait(5);
    let push = it.only_push();
    it.begin_wait(&push, "go", receive());
}

#[test]
fn at_most_once_run_can_check_its_open_waits_but_cannot_park() {
    let (mut it, _, push) = Fixture::executing(plain_job("a"));
    it.write(&push, "", first_of([("go", receive()), ("now", wait(0))]));
    it.try_write(&push, "", Operation::AtMostOnce);
    let waits = vec![("go".to_owned(), receive().into_wait().unwrap())];
    let reply = it.try_write(&push, "", Operation::FirstOf { waits, keep_running: true });
    assert!(matches!(reply, Reply::Checkpointed(reply) if !reply.park && reply.checkpoint.is_none()));
    assert_rejected(&it.try_write(&push, "", first_of([("go", receive())])), "cannot wait");
}

#[test]
fn rejection_names_the_wait_that_caused_it() {
    let (mut it, _, push) = Fixture::executing(plain_job("a"));
    let waits = first_of([("go", receive()), ("years", wait(100_000_000))]);
    assert_rejected(&it.try_write(&push, "", waits), "checkpoint \"years\"");
}

#[test]
fn timer_does_not_win_unreviewed_against_a_signal_that_a_restore_may_have_lost() {
    for missed in [MissedPolicy::Hold, MissedPolicy::RunLate] {
        let (mut it, run, push) = Fixture::executing(plain_job("a"));
        it.park(&push, "", race());
        it.restore_after(1, missed);
        it.wait(3600);
        assert!(it.is_held(run) && it.dispatch().is_empty());
        it.run(Command::Resume(operation(run.job)));
        it.wait(31);
        let push = it.only_push();
        assert_eq!(it.write(&push, "", race()).name, "limit");
    }
}

#[test]
fn retried_step_waits_again_for_all_signals_that_had_expired() {
    let (mut it, run, push) = Fixture::executing(job(vec![step("a", &[])]));
    let both = || first_of([("go", receive()), ("stop", receive_stop())]);
    it.park(&push, "", both());
    it.wait(61);
    let push = it.only_push();
    it.complete(&push, Action::ExecuteFailed);
    it.retry(run, StepChoices::default());
    let push = it.only_push();
    it.begin_wait(&push, "", both());
}

/// Once released, these bytes must never change.
#[test]
fn golden_bytes_of_concurrent_waits_are_unchanged() {
    let (mut it, _, push) = Fixture::executing(plain_job("a"));
    it.write(&push, "", first_of([("go", receive()), ("now", wait(0))]));
    it.park(&push, "", race());
    let command = write(&push, "", race());
    assert_eq!(command.level(), Rule::WaitsCanBeConcurrent.level());
    let mut text = format!("{:x}\n", round_trip(&command));
    for (_, row) in it.rows() {
        if matches!(row, Row::Active(_) | Row::Checkpoint(_)) {
            text += &format!("{:x}\n", encode_row(&row));
            assert_eq!(decode_row(encode_row(&row)), Ok(row));
        }
    }
    expect_test::expect_file!["../../../testdata/golden_concurrent_waits.txt"].assert_eq(&text);
}
