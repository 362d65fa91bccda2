//! Tests which feedback a long-polling JobClient receives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::book::{Book, Has};
use crate::domain::{JobId, Kind, NodeGroup, RunId, TaskId, Timestamp};
use crate::machine::row::{Fate, FeedbackRow, FeedbackState};
use crate::wire::pb;

fn run(number: u64) -> RunId {
    RunId { job: JobId::from_u64(7), number }
}

fn feedback(number: u64, result: usize) -> (RunId, Arc<FeedbackRow>) {
    let row = FeedbackRow {
        node_group: NodeGroup::new("trade").unwrap(),
        task_id: TaskId::new("t1").unwrap(),
        kind: Kind::new("double").unwrap(),
        params: BTreeMap::new(),
        revision: 1,
        due: Timestamp::ZERO,
        ended: Timestamp::ZERO,
        fate: Fate::Succeeded,
        executions: 1,
        execution: None,
        result: vec![7; result].into(),
        error: String::new(),
        state: FeedbackState::Pending { next_try: Timestamp::ZERO },
        tries: 0,
        handler_error: String::new(),
    };
    (run(number), Arc::new(row))
}

fn told(numbers: std::ops::Range<u64>) -> Book {
    let mut book = Book::default();
    book.tell(numbers.map(|number| feedback(number, 1)).collect());
    book
}

/// Returns the run numbers in the response to a poll with the given window and runs in progress.
fn answer(book: &mut Book, window: u32, handling: &[u64]) -> Vec<u64> {
    let handling: BTreeSet<RunId> = handling.iter().copied().map(run).collect();
    let has = Has { handling: &handling, window };
    let has_news = book.has_news(&has);
    let told = book.answer(&has, |_, _| true);
    assert_eq!(has_news, !told.is_empty());
    numbers(&told)
}

fn numbers(told: &[pb::Feedback]) -> Vec<u64> {
    told.iter().map(|one| one.run_id.parse::<RunId>().expect("the run id is valid").number).collect()
}

#[test]
fn what_was_told_comes_in_each_answer_until_a_call_names_it() {
    let mut book = told(0..3);
    assert_eq!(answer(&mut book, 9, &[]), [0, 1, 2]);
    assert_eq!(answer(&mut book, 9, &[]), [0, 1, 2], "a lost response is repeated");
    assert_eq!(answer(&mut book, 9, &[0, 2]), [1]);
    book.answered([run(1)]);
    assert_eq!(answer(&mut book, 9, &[0, 2]), [0; 0]);
    assert_eq!(answer(&mut book, 9, &[2]), [0], "feedback that is neither in progress nor acknowledged is sent again");
}

#[test]
fn nobody_gets_more_than_his_window_whatever_is_told_for_him() {
    let mut book = told(0..9);
    assert_eq!(answer(&mut book, 2, &[]), [0, 1]);
    assert_eq!(answer(&mut book, 2, &[1]), [0]);
    assert_eq!(answer(&mut book, 2, &[0, 1]), [0; 0]);
    assert_eq!(answer(&mut book, 2, &[0, 1, 2]), [0; 0], "a previous leader may have sent more than the window");
}

#[test]
fn large_feedback_comes_in_several_answers_and_each_answer_has_one() {
    let mut book = Book::default();
    book.tell(vec![feedback(0, 3 << 20), feedback(1, 1 << 20), feedback(2, 1 << 19), feedback(3, 1 << 20)]);
    assert_eq!(answer(&mut book, 9, &[]), [0]);
    assert_eq!(answer(&mut book, 9, &[0]), [1, 2]);
    assert_eq!(answer(&mut book, 9, &[0, 1, 2]), [3]);
}

#[test]
fn what_waits_no_more_is_told_no_more() {
    let mut book = told(0..3);
    let has = Has { handling: &BTreeSet::new(), window: 9 };
    assert_eq!(numbers(&book.answer(&has, |told, _| told != run(1))), [0, 2]);
    assert_eq!(answer(&mut book, 9, &[]), [0, 2]);
    book.end();
    assert!(book.is_over() && !book.has_news(&has), "the leader sends the feedback to other JobClients");
}
