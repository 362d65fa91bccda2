//! Tests which feedback a long-polling JobClient receives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{JobId, Kind, NodeGroup, RunId, TaskId, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::{FeedbackRow, FeedbackState, FinalState};

use super::state::{ClientWindow, DeliveryState};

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
        final_state: FinalState::Succeeded,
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

fn state_with(numbers: std::ops::Range<u64>) -> DeliveryState {
    let mut state = DeliveryState::default();
    state.enqueue(numbers.map(|number| feedback(number, 1)).collect());
    state
}

/// Returns the run numbers in the response to a poll with the given window and runs in progress.
fn poll(state: &mut DeliveryState, window: u32, handling: &[u64]) -> Vec<u64> {
    let handling: BTreeSet<RunId> = handling.iter().copied().map(run).collect();
    let client = ClientWindow { handling: &handling, window };
    let has_deliverable = state.has_deliverable(&client);
    let sent = state.next_batch(&client, |_, _| true);
    assert_eq!(has_deliverable, !sent.is_empty());
    numbers(&sent)
}

fn numbers(sent: &[pb::Feedback]) -> Vec<u64> {
    sent.iter().map(|one| one.run_id.parse::<RunId>().expect("the run id is valid").number).collect()
}

#[test]
fn feedback_is_resent_until_a_poll_names_it() {
    let mut state = state_with(0..3);
    assert_eq!(poll(&mut state, 9, &[]), [0, 1, 2]);
    assert_eq!(poll(&mut state, 9, &[]), [0, 1, 2], "a lost response is repeated");
    assert_eq!(poll(&mut state, 9, &[0, 2]), [1]);
    state.remove_handled([run(1)]);
    assert_eq!(poll(&mut state, 9, &[0, 2]), [0; 0]);
    assert_eq!(
        poll(&mut state, 9, &[2]),
        [0],
        "feedback that is neither in progress nor acknowledged is sent again"
    );
}

#[test]
fn response_never_exceeds_the_window() {
    let mut state = state_with(0..9);
    assert_eq!(poll(&mut state, 2, &[]), [0, 1]);
    assert_eq!(poll(&mut state, 2, &[1]), [0]);
    assert_eq!(poll(&mut state, 2, &[0, 1]), [0; 0]);
    assert_eq!(
        poll(&mut state, 2, &[0, 1, 2]),
        [0; 0],
        "a previous leader may have sent more than the window"
    );
}

#[test]
fn large_feedback_is_split_across_non_empty_responses() {
    let mut state = DeliveryState::default();
    state.enqueue(vec![
        feedback(0, 3 << 20),
        feedback(1, 1 << 20),
        feedback(2, 1 << 19),
        feedback(3, 1 << 20),
    ]);
    assert_eq!(poll(&mut state, 9, &[]), [0]);
    assert_eq!(poll(&mut state, 9, &[0]), [1, 2]);
    assert_eq!(poll(&mut state, 9, &[0, 1, 2]), [3]);
}

#[test]
fn feedback_that_is_no_longer_pending_is_dropped() {
    let mut state = state_with(0..3);
    let client = ClientWindow { handling: &BTreeSet::new(), window: 9 };
    assert_eq!(numbers(&state.next_batch(&client, |sent, _| sent != run(1))), [0, 2]);
    assert_eq!(poll(&mut state, 9, &[]), [0, 2]);
    state.end();
    assert!(
        state.has_ended() && !state.has_deliverable(&client),
        "the leader sends the feedback to other JobClients"
    );
}
