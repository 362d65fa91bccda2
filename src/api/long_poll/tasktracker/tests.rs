//! Tests the responses to TaskTracker polls, and the session messages that the polls produce.

use raftsman_protocol::pb;
use raftsman_protocol::pb::session_request::Message as ToSession;
use raftsman_protocol::pb::session_response::Message as FromSession;

use super::state::{PollState, SessionEnd};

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

fn jobs(response: &pb::PollResponse) -> Vec<u64> {
    response.jobs.iter().map(|job| job.execution).collect()
}

fn stops(response: &pb::PollResponse) -> Vec<u64> {
    response.stop.iter().map(|order| order.execution).collect()
}

/// Records a poll and returns its session messages without the final heartbeat.
fn send_poll(state: &mut PollState, request: &pb::PollRequest) -> (u64, Vec<ToSession>) {
    let (sequence, mut messages) = state.poll(request, |_| false);
    let heartbeat = messages.pop().expect("every poll produces a heartbeat");
    assert!(matches!(heartbeat, ToSession::Heartbeat(heartbeat) if heartbeat.sequence == sequence));
    (sequence, messages)
}

#[test]
fn pushed_jobs_are_resent_until_a_poll_names_them() {
    let mut state = PollState::new(&poll(1, &[]));
    let (sequence, _) = send_poll(&mut state, &poll(1, &[]));
    assert!(!state.should_respond(sequence));
    state.receive(push(&[7, 8]));
    assert!(state.should_respond(sequence));
    assert_eq!(jobs(&state.response(sequence)), [7, 8]);
    let (sequence, _) = send_poll(&mut state, &poll(1, &[]));
    assert_eq!(
        jobs(&state.response(sequence)),
        [7, 8],
        "a lost response is repeated when the poll is retried"
    );
    let (sequence, _) = send_poll(&mut state, &pb::PollRequest { owed: vec![8], ..poll(2, &[7]) });
    assert!(!state.should_respond(sequence));
    assert_eq!(jobs(&state.response(sequence)), [0; 0]);
}

#[test]
fn superseded_poll_gets_no_jobs_and_is_confirmed_by_its_own_heartbeat() {
    let mut state = PollState::new(&poll(4, &[]));
    let (older, _) = send_poll(&mut state, &poll(4, &[]));
    let (newer, _) = send_poll(&mut state, &poll(5, &[]));
    state.receive(push(&[7]));
    let (late, messages) = send_poll(&mut state, &poll(3, &[]));
    assert_eq!(messages, []);
    for superseded in [older, late] {
        assert!(state.should_respond(superseded), "a superseded poll returns at once");
        assert_eq!(jobs(&state.response(superseded)), [0; 0]);
    }
    assert_eq!(jobs(&state.response(newer)), [7]);
    state.receive(FromSession::HeartbeatAck(pb::HeartbeatAck { sequence: newer }));
    assert!(state.is_confirmed(older) && state.is_confirmed(newer) && !state.is_confirmed(late));
    state.receive(FromSession::HeartbeatAck(pb::HeartbeatAck { sequence: late }));
    assert!(state.is_confirmed(late));
}

#[test]
fn heartbeat_gets_the_stops_and_leaves_the_jobs_to_the_newest_poll() {
    let mut state = PollState::new(&poll(1, &[6]));
    let (newest, _) = send_poll(&mut state, &poll(1, &[6]));
    state.receive(FromSession::HeartbeatAck(pb::HeartbeatAck { sequence: newest }));
    state.receive(push(&[7]));
    state.receive(stop(6));
    let request = pb::PollRequest { heartbeat_only: true, draining: true, ..poll(9, &[]) };
    let (heartbeat, messages) = send_poll(&mut state, &request);
    assert_eq!(messages, []);
    assert!(state.should_respond(heartbeat) && !state.is_confirmed(heartbeat));
    let response = state.response(heartbeat);
    assert_eq!((jobs(&response), stops(&response)), (vec![], vec![6]));
    assert_eq!(jobs(&state.response(newest)), [7]);
    let (next, _) = send_poll(&mut state, &poll(2, &[6]));
    assert_eq!(jobs(&state.response(next)), [7]);
}

#[test]
fn no_wait_ends_the_wait_of_exactly_one_poll() {
    let first = pb::PollRequest { no_wait: true, ..poll(1, &[]) };
    let copy = |number| pb::PollRequest { no_wait: true, heartbeat_only: true, ..poll(number, &[]) };
    let mut state = PollState::new(&first);
    let (sequence, _) = send_poll(&mut state, &first);
    assert!(state.should_respond(sequence));

    let (sequence, _) = send_poll(&mut state, &poll(2, &[]));
    send_poll(&mut state, &copy(1));
    assert!(!state.should_respond(sequence), "a late copy concerns an earlier poll");
    send_poll(&mut state, &copy(2));
    assert!(state.should_respond(sequence) && state.is_newest(sequence));

    send_poll(&mut state, &copy(3));
    let (sequence, _) = send_poll(&mut state, &poll(3, &[]));
    assert!(state.should_respond(sequence), "a copy can overtake its poll");
    let (sequence, _) = send_poll(&mut state, &poll(4, &[]));
    assert!(!state.should_respond(sequence));
}

#[test]
fn stop_order_wakes_one_poll_and_repeats_until_the_execution_ends() {
    let mut state = PollState::new(&poll(1, &[7]));
    let (sequence, _) = send_poll(&mut state, &poll(1, &[7]));
    state.receive(stop(7));
    assert!(state.should_respond(sequence));
    assert_eq!(stops(&state.response(sequence)), [7]);
    let (sequence, _) = send_poll(&mut state, &poll(2, &[7]));
    assert!(!state.should_respond(sequence));
    assert_eq!(stops(&state.response(sequence)), [7]);
    let (sequence, _) = send_poll(&mut state, &pb::PollRequest { owed: vec![7], ..poll(3, &[]) });
    assert_eq!(stops(&state.response(sequence)), [0; 0]);
}

#[test]
fn undelivered_jobs_are_returned_when_stopped_or_draining() {
    let mut state = PollState::new(&poll(1, &[]));
    send_poll(&mut state, &poll(1, &[]));
    state.receive(push(&[7, 8]));
    state.receive(stop(7));
    let returned = |executions: &[u64]| {
        let reason = pb::ReturnReason::Draining.into();
        ToSession::Returned(pb::Returned { executions: executions.to_vec(), reason })
    };
    let (sequence, messages) = send_poll(&mut state, &poll(2, &[]));
    assert_eq!(messages, [returned(&[7])]);
    let response = state.response(sequence);
    assert_eq!((jobs(&response), stops(&response)), (vec![8], vec![]));
    let draining = pb::PollRequest { draining: true, ..poll(3, &[]) };
    let (sequence, messages) = send_poll(&mut state, &draining);
    assert_eq!(messages, [returned(&[8]), ToSession::Leave(pb::Leave::default())]);
    assert_eq!(jobs(&state.response(sequence)), [0; 0]);
    assert_eq!(send_poll(&mut state, &poll(4, &[])).1, [ToSession::Pull(pb::Pull { free_slots: 1 })]);
}

#[test]
fn full_tasktracker_offers_no_slot_and_keeps_the_jobs_already_dispatched() {
    let pull = |free_slots| [ToSession::Pull(pb::Pull { free_slots })];
    let full = |poll_number| pb::PollRequest { full: true, ..poll(poll_number, &[]) };
    let mut state = PollState::new(&full(1));
    assert_eq!(send_poll(&mut state, &full(1)).1, pull(0));
    state.receive(push(&[7]));
    let (sequence, messages) = send_poll(&mut state, &full(2));
    assert_eq!(messages, pull(0));
    assert_eq!(jobs(&state.response(sequence)), [7]);
    assert!(!state.accepts_jobs(), "a result must not report a free slot");
    assert_eq!(send_poll(&mut state, &poll(3, &[7])).1, pull(1));
    assert!(state.accepts_jobs());
    assert_eq!(send_poll(&mut state, &poll(4, &[7])).1, []);
}

#[test]
fn queried_execution_is_unknown_only_if_the_next_poll_omits_it() {
    let mut state = PollState::new(&poll(1, &[7, 8]));
    send_poll(&mut state, &poll(1, &[7, 8]));
    state.receive(push(&[9]));
    state.receive(FromSession::Ask(pb::Ask { executions: vec![7, 8, 9] }));
    let (_, messages) = send_poll(&mut state, &poll(2, &[7]));
    let standing = pb::Standing::Unknown.into();
    let executions = vec![pb::ExecutionStanding { execution: 8, standing }];
    assert_eq!(messages, [ToSession::AskAnswer(pb::AskAnswer { executions })]);
    assert_eq!(send_poll(&mut state, &poll(3, &[7])).1, []);
}

#[test]
fn poll_that_opened_the_session_does_not_show_that_an_execution_is_lost() {
    let mut state = PollState::new(&poll(5, &[]));
    state.receive(FromSession::Ask(pb::Ask { executions: vec![7, 8] }));
    for _ in 0..2 {
        assert_eq!(send_poll(&mut state, &poll(5, &[])).1, []);
    }
    let executions = vec![pb::ExecutionStanding { execution: 8, standing: pb::Standing::Unknown.into() }];
    assert_eq!(send_poll(&mut state, &poll(6, &[7])).1, [ToSession::AskAnswer(pb::AskAnswer { executions })]);
}

#[test]
fn acknowledged_result_is_cached_and_its_job_is_not_resent() {
    let mut state = PollState::new(&poll(1, &[]));
    send_poll(&mut state, &poll(1, &[]));
    state.receive(push(&[7, 8]));
    let accepted = pb::CompletedAnswer { execution: 7, outcome: pb::CompletedOutcome::Accepted.into() };
    state.receive(FromSession::CompletedAck(pb::CompletedAck { answers: vec![accepted] }));
    assert_eq!(state.result_acks([7].into_iter()), Some(vec![accepted]));
    assert_eq!(state.result_acks([7, 8].into_iter()), None);
    let (sequence, _) = send_poll(&mut state, &poll(2, &[]));
    assert_eq!(jobs(&state.response(sequence)), [8]);
}

#[test]
fn large_jobs_are_split_across_non_empty_responses() {
    let mut state = PollState::new(&poll(1, &[]));
    let large =
        |execution, size| pb::JobPush { execution, payload: vec![7; size].into(), ..pb::JobPush::default() };
    let sizes = [(1, 3 << 20), (2, 1 << 18), (3, 1 << 17), (4, 1 << 18)];
    let jobs_pushed = sizes.into_iter().map(|(execution, size)| large(execution, size)).collect();
    state.receive(FromSession::Push(pb::Push { jobs: jobs_pushed }));
    let mut received = Vec::new();
    for (number, expected) in [(1, vec![1]), (2, vec![2, 3]), (3, vec![4])] {
        let (sequence, _) = send_poll(&mut state, &poll(number, &received));
        assert_eq!(jobs(&state.response(sequence)), expected);
        received.extend(expected);
    }
}

#[test]
fn capacity_change_is_forwarded_and_operator_overrides_win() {
    let mut state = PollState::new(&poll(1, &[]));
    let more = pb::PollRequest { capacity: 9, ..poll(1, &[]) };
    let (sequence, messages) = send_poll(&mut state, &more);
    assert_eq!(messages, [ToSession::Resize(pb::Resize { slots: 9 })]);
    assert_eq!(state.response(sequence).slots, 9);
    state.receive(FromSession::Resize(pb::Resize { slots: 2 }));
    let drain = pb::Drain { draining: true, leave: true, reason: "kernel".into() };
    state.receive(FromSession::Drain(drain.clone()));
    assert!(state.should_respond(sequence));
    let response = state.response(sequence);
    assert_eq!((response.slots, response.drain), (2, Some(drain)));
    assert!(!state.should_respond(sequence));
    state.receive(FromSession::Drain(pb::Drain::default()));
    assert!(state.should_respond(sequence));
    assert_eq!(state.response(sequence).drain, None);
}

#[test]
fn rejection_reason_decides_whether_a_new_session_starts() {
    for (reason, restarts) in [("SESSION_UNKNOWN", true), ("IDENTITY_IN_USE", false), ("NOT_LEADER", false)] {
        let mut state = PollState::new(&poll(1, &[]));
        state.receive(FromSession::Refused(pb::Refused { reason: reason.into(), ..pb::Refused::default() }));
        state.end(SessionEnd::Ended);
        assert_eq!(matches!(state.end_reason(), Some(SessionEnd::Ended)), restarts, "{reason}");
    }
}

/// Execution ids only grow, so a long execution has a smaller id than all that started and finished in the
/// meantime.
#[test]
fn long_execution_is_acknowledged_after_many_others_have_ended() {
    let mut state = PollState::new(&poll(1, &[]));
    let complete = |state: &mut PollState, execution| {
        let response = pb::CompletedAnswer { execution, outcome: pb::CompletedOutcome::Accepted.into() };
        state.receive(FromSession::CompletedAck(pb::CompletedAck { answers: vec![response] }));
    };
    (2..100_000).for_each(|execution| complete(&mut state, execution));
    complete(&mut state, 1);
    assert!(state.result_acks([1].into_iter()).is_some());
    assert!(state.result_acks([2].into_iter()).is_none(), "memory is bounded");
}

#[test]
fn draining_poll_does_not_return_an_at_most_once_job_that_may_have_started() {
    let mut state = PollState::new(&poll(1, &[]));
    let (sequence, _) = send_poll(&mut state, &poll(1, &[]));
    state.receive(push(&[7, 8]));
    state.response(sequence);
    state.receive(push(&[9]));
    let draining = pb::PollRequest { draining: true, ..poll(2, &[]) };
    let (sequence, messages) = state.poll(&draining, |execution| execution >= 8);
    assert!(matches!(&messages[0], ToSession::Returned(returned) if returned.executions == [7, 9]));
    assert_eq!(jobs(&state.response(sequence)), [8]);
    state.receive(stop(8));
    let (_, messages) = state.poll(&draining, |_| true);
    assert!(matches!(&messages[..], [ToSession::AskAnswer(_), ToSession::Heartbeat(_)]), "{messages:?}");
}

#[test]
fn leaving_poll_returns_the_jobs_that_no_response_has_included() {
    let mut state = PollState::new(&poll(1, &[]));
    state.receive(push(&[7]));
    let (sequence, messages) = state.poll(&poll(1, &[]), |_| true);
    assert!(matches!(&messages[0], ToSession::Heartbeat(heartbeat) if heartbeat.running.is_empty()));
    state.response(sequence);
    let (sequence, messages) = send_poll(&mut state, &pb::PollRequest { leave: true, ..poll(2, &[7]) });
    assert_eq!(messages, [ToSession::Leave(pb::Leave { done: true, highest_started: Some(7) })]);
    state.receive(push(&[8]));
    assert_eq!(jobs(&state.response(sequence)), [0; 0]);
}

#[test]
fn repeated_samples_reach_the_session_once_and_before_it_leaves() {
    let samples = |numbers: &[u64]| {
        Vec::from_iter(numbers.iter().map(|&number| pb::Sample { number, ..pb::Sample::default() }))
    };
    let message = |numbers: &[u64]| ToSession::Samples(pb::Samples { samples: samples(numbers) });
    let mut state = PollState::new(&poll(1, &[]));
    let (sequence, messages) =
        send_poll(&mut state, &pb::PollRequest { samples: samples(&[1, 2]), ..poll(1, &[]) });
    assert_eq!(messages, [message(&[1, 2])]);
    assert_eq!(state.response(sequence).samples_acknowledged, 0, "they are not stored yet");
    let (sequence, messages) =
        send_poll(&mut state, &pb::PollRequest { samples: samples(&[1, 2]), ..poll(2, &[]) });
    assert_eq!(messages, []);
    state.receive(FromSession::SamplesAck(pb::SamplesAck { up_to: 2 }));
    assert_eq!(state.response(sequence).samples_acknowledged, 2);
    let last = pb::PollRequest { samples: samples(&[2, 3]), leave: true, ..poll(3, &[]) };
    assert_eq!(send_poll(&mut state, &last).1[0], message(&[3]));
}

/// Returns a state whose first poll is waiting, after a result has carried job 7.
fn after_carrying() -> (PollState, u64) {
    let mut state = PollState::new(&poll(1, &[]));
    let (waiting, _) = send_poll(&mut state, &poll(1, &[]));
    state.add_carrier();
    state.receive(push(&[7]));
    assert!(!state.should_respond(waiting), "the job waits for the result's response");
    assert_eq!(carried(&mut state), [7]);
    state.remove_carrier();
    (state, waiting)
}

fn carried(state: &mut PollState) -> Vec<u64> {
    state.carry().iter().map(|job| job.execution).collect()
}

#[test]
fn carried_job_is_delivered_again_until_a_poll_lists_it() {
    let (mut state, waiting) = after_carrying();
    assert!(!state.should_respond(waiting));
    assert_eq!(jobs(&state.response(waiting)), [0; 0]);
    let (next, _) = send_poll(&mut state, &poll(2, &[]));
    assert!(!state.should_respond(next), "the poll may only have overtaken the job");
    assert_eq!(jobs(&state.response(next)), [7]);
    let (listing, _) = send_poll(&mut state, &poll(3, &[7]));
    assert_eq!(jobs(&state.response(listing)), [0; 0]);
}

#[test]
fn poll_gets_the_held_jobs_of_a_failed_result() {
    let (mut state, waiting) = after_carrying();
    state.add_carrier();
    state.receive(push(&[8]));
    state.remove_carrier();
    assert!(state.should_respond(waiting));
    assert_eq!(jobs(&state.response(waiting)), [8]);
}

#[test]
fn at_most_once_large_and_stopped_jobs_come_only_by_poll() {
    let at_most_once = pb::JobPush { execution: 9, at_most_once: Some(true), ..pb::JobPush::default() };
    let large = pb::JobPush { execution: 9, payload: vec![0; 256 << 10].into(), ..pb::JobPush::default() };
    let only = |job| FromSession::Push(pb::Push { jobs: vec![job] });
    for messages in [vec![only(at_most_once)], vec![only(large)], vec![push(&[9]), stop(9)]] {
        let (mut state, waiting) = after_carrying();
        state.add_carrier();
        state.receive(push(&[8]));
        messages.into_iter().for_each(|message| state.receive(message));
        state.receive(push(&[10]));
        assert!(state.should_respond(waiting));
        assert_eq!(carried(&mut state), [8]);
        assert_eq!(jobs(&state.response(waiting)), [9, 10]);
    }
}

#[test]
fn carried_job_that_is_stopped_is_not_returned_as_unstarted() {
    let (mut state, _) = after_carrying();
    state.receive(stop(7));
    let (overtaking, messages) = send_poll(&mut state, &poll(2, &[]));
    assert_eq!(messages, []);
    assert!(state.should_respond(overtaking));
    let response = state.response(overtaking);
    assert_eq!((jobs(&response), stops(&response)), (vec![7], vec![7]));
}

#[test]
fn carried_job_outlasts_a_draining_poll_but_not_the_last_one() {
    let (mut state, _) = after_carrying();
    let is_return = |message: &ToSession| matches!(message, ToSession::Returned(it) if it.executions == [7]);
    let (draining, messages) = send_poll(&mut state, &pb::PollRequest { draining: true, ..poll(2, &[]) });
    assert!(!messages.iter().any(is_return));
    state.add_carrier();
    state.receive(push(&[8]));
    assert_eq!(carried(&mut state), [0; 0], "a draining TaskTracker gets no jobs with its results");
    assert_eq!(jobs(&state.response(draining)), [7, 8]);
    state.returned(&[8]);
    let (_, messages) =
        send_poll(&mut state, &pb::PollRequest { draining: true, leave: true, ..poll(3, &[]) });
    assert!(messages.iter().any(is_return));
}
