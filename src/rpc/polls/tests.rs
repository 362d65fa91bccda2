//! Tests the responses to TaskTracker polls, and the session messages that the polls produce.

use super::book::{Book, Over};
use crate::wire::pb;
use crate::wire::pb::session_request::Message as ToSession;
use crate::wire::pb::session_response::Message as FromSession;

fn poll(poll_number: u64, running: &[u64]) -> pb::PollRequest {
    pb::PollRequest { poll_number, running: running.to_vec(), capacity: 4, ..pb::PollRequest::default() }
}

fn push(executions: &[u64]) -> FromSession {
    let job = |execution: &u64| pb::JobPush { execution: *execution, ..pb::JobPush::default() };
    FromSession::Push(pb::Push { jobs: executions.iter().map(job).collect() })
}

fn stop(execution: u64) -> FromSession {
    FromSession::Terminate(pb::Terminate { execution, ..pb::Terminate::default() })
}

fn jobs(answer: &pb::PollResponse) -> Vec<u64> {
    answer.jobs.iter().map(|job| job.execution).collect()
}

fn stops(answer: &pb::PollResponse) -> Vec<u64> {
    answer.stop.iter().map(|order| order.execution).collect()
}

/// Records a poll and returns its session messages without the final heartbeat.
fn say(book: &mut Book, request: &pb::PollRequest) -> (u64, Vec<ToSession>) {
    let (turn, mut told) = book.poll(request);
    let beat = told.pop().expect("every poll produces a heartbeat");
    assert!(matches!(beat, ToSession::Heartbeat(beat) if beat.sequence == turn));
    (turn, told)
}

#[test]
fn what_was_pushed_comes_in_each_answer_until_a_poll_names_it() {
    let mut book = Book::new(&poll(1, &[]));
    let (turn, _) = say(&mut book, &poll(1, &[]));
    assert!(!book.has_news(turn));
    book.hear(push(&[7, 8]));
    assert!(book.has_news(turn));
    assert_eq!(jobs(&book.answer(turn)), [7, 8]);
    let (turn, _) = say(&mut book, &poll(1, &[]));
    assert_eq!(jobs(&book.answer(turn)), [7, 8], "a lost response is repeated when the poll is retried");
    let (turn, _) = say(&mut book, &pb::PollRequest { owed: vec![8], ..poll(2, &[7]) });
    assert!(!book.has_news(turn));
    assert_eq!(jobs(&book.answer(turn)), [0; 0]);
}

#[test]
fn a_poll_that_was_overtaken_gets_no_jobs_and_tells_nothing() {
    let mut book = Book::new(&poll(4, &[]));
    let (older, _) = say(&mut book, &poll(4, &[]));
    let (newer, _) = say(&mut book, &poll(5, &[]));
    book.hear(push(&[7]));
    let (late, told) = book.poll(&poll(3, &[]));
    assert_eq!(told, []);
    for overtaken in [older, late] {
        assert!(book.has_news(overtaken), "a superseded poll returns at once");
        assert_eq!(jobs(&book.answer(overtaken)), [0; 0]);
    }
    assert_eq!(jobs(&book.answer(newer)), [7]);
    assert!(!book.is_confirmed(late));
    book.hear(FromSession::HeartbeatAck(pb::HeartbeatAck { sequence: newer }));
    assert!(book.is_confirmed(late) && book.is_confirmed(older) && book.is_confirmed(newer));
}

#[test]
fn an_order_to_stop_is_news_once_and_repeated_until_the_execution_has_ended() {
    let mut book = Book::new(&poll(1, &[7]));
    let (turn, _) = say(&mut book, &poll(1, &[7]));
    book.hear(stop(7));
    assert!(book.has_news(turn));
    assert_eq!(stops(&book.answer(turn)), [7]);
    let (turn, _) = say(&mut book, &poll(2, &[7]));
    assert!(!book.has_news(turn));
    assert_eq!(stops(&book.answer(turn)), [7]);
    let (turn, _) = say(&mut book, &pb::PollRequest { owed: vec![7], ..poll(3, &[]) });
    assert_eq!(stops(&book.answer(turn)), [0; 0]);
}

#[test]
fn what_is_to_stop_and_never_arrived_goes_back_and_so_does_all_of_it_when_draining() {
    let mut book = Book::new(&poll(1, &[]));
    say(&mut book, &poll(1, &[]));
    book.hear(push(&[7, 8]));
    book.hear(stop(7));
    let back = |executions: &[u64]| {
        let reason = pb::ReturnReason::Draining.into();
        ToSession::Returned(pb::Returned { executions: executions.to_vec(), reason })
    };
    let (turn, told) = say(&mut book, &poll(2, &[]));
    assert_eq!(told, [back(&[7])]);
    let answer = book.answer(turn);
    assert_eq!((jobs(&answer), stops(&answer)), (vec![8], vec![]));
    let draining = pb::PollRequest { draining: true, ..poll(3, &[]) };
    let (turn, told) = say(&mut book, &draining);
    assert_eq!(told, [back(&[8]), ToSession::Leave(pb::Leave { done: false })]);
    assert_eq!(jobs(&book.answer(turn)), [0; 0]);
    assert_eq!(say(&mut book, &poll(4, &[])).1, [ToSession::Pull(pb::Pull { free_slots: 1 })]);
}

#[test]
fn what_the_session_misses_is_unknown_only_if_the_next_poll_does_not_name_it_either() {
    let mut book = Book::new(&poll(1, &[7, 8]));
    say(&mut book, &poll(1, &[7, 8]));
    book.hear(push(&[9]));
    book.hear(FromSession::Ask(pb::Ask { executions: vec![7, 8, 9] }));
    let (_, told) = say(&mut book, &poll(2, &[7]));
    let standing = pb::Standing::Unknown.into();
    let executions = vec![pb::ExecutionStanding { execution: 8, standing }];
    assert_eq!(told, [ToSession::AskAnswer(pb::AskAnswer { executions })]);
    assert_eq!(say(&mut book, &poll(3, &[7])).1, []);
}

#[test]
fn a_result_that_is_acknowledged_has_its_answer_and_its_job_comes_no_more() {
    let mut book = Book::new(&poll(1, &[]));
    say(&mut book, &poll(1, &[]));
    book.hear(push(&[7, 8]));
    let accepted = pb::CompletedAnswer { execution: 7, outcome: pb::CompletedOutcome::Accepted.into() };
    book.hear(FromSession::CompletedAck(pb::CompletedAck { answers: vec![accepted] }));
    assert_eq!(book.answers([7].into_iter()), Some(vec![accepted]));
    assert_eq!(book.answers([7, 8].into_iter()), None);
    let (turn, _) = say(&mut book, &poll(2, &[]));
    assert_eq!(jobs(&book.answer(turn)), [8]);
}

#[test]
fn large_jobs_come_in_several_answers_and_each_answer_has_one() {
    let mut book = Book::new(&poll(1, &[]));
    let large =
        |execution, size| pb::JobPush { execution, payload: vec![7; size].into(), ..pb::JobPush::default() };
    let sizes = [(1, 3 << 20), (2, 1 << 20), (3, 1 << 19), (4, 1 << 20)];
    let jobs_pushed = sizes.into_iter().map(|(execution, size)| large(execution, size)).collect();
    book.hear(FromSession::Push(pb::Push { jobs: jobs_pushed }));
    let mut had = Vec::new();
    for (number, expected) in [(1, vec![1]), (2, vec![2, 3]), (3, vec![4])] {
        let (turn, _) = say(&mut book, &poll(number, &had));
        assert_eq!(jobs(&book.answer(turn)), expected);
        had.extend(expected);
    }
}

#[test]
fn a_change_of_capacity_is_told_and_operators_have_the_last_word() {
    let mut book = Book::new(&poll(1, &[]));
    let more = pb::PollRequest { capacity: 9, ..poll(1, &[]) };
    let (turn, told) = say(&mut book, &more);
    assert_eq!(told, [ToSession::Resize(pb::Resize { slots: 9 })]);
    assert_eq!(book.answer(turn).slots, 9);
    book.hear(FromSession::Resize(pb::Resize { slots: 2 }));
    let drain = pb::Drain { draining: true, leave: true, reason: "kernel".into() };
    book.hear(FromSession::Drain(drain.clone()));
    assert!(book.has_news(turn));
    let answer = book.answer(turn);
    assert_eq!((answer.slots, answer.drain), (2, Some(drain)));
    assert!(!book.has_news(turn));
    book.hear(FromSession::Drain(pb::Drain::default()));
    assert!(book.has_news(turn));
    assert_eq!(book.answer(turn).drain, None);
}

#[test]
fn a_refusal_says_whether_the_next_poll_begins_anew() {
    for (reason, again) in [("SESSION_UNKNOWN", true), ("IDENTITY_IN_USE", false), ("NOT_LEADER", false)] {
        let mut book = Book::new(&poll(1, &[]));
        book.hear(FromSession::Refused(pb::Refused { reason: reason.into(), ..pb::Refused::default() }));
        book.end(Over::Ended);
        assert_eq!(matches!(book.over(), Some(Over::Ended)), again, "{reason}");
    }
}

/// Execution ids only grow, so a long execution has a smaller id than all that started and finished in the
/// meantime.
#[test]
fn the_answer_to_a_long_execution_is_there_however_many_others_have_ended() {
    let mut book = Book::new(&poll(1, &[]));
    let complete = |book: &mut Book, execution| {
        let answer = pb::CompletedAnswer { execution, outcome: pb::CompletedOutcome::Accepted.into() };
        book.hear(FromSession::CompletedAck(pb::CompletedAck { answers: vec![answer] }));
    };
    (2..100_000).for_each(|execution| complete(&mut book, execution));
    complete(&mut book, 1);
    assert!(book.answers([1].into_iter()).is_some());
    assert!(book.answers([2].into_iter()).is_none(), "memory is bounded");
}
