//! Converts between the messages of the simulated TaskTracker and those of the real leader.

use raftsman_jobtracker::session_messages::{self as real, ExecutionResult, LogLines};
use raftsman_state_machine::schema::command::Completion;

use super::tracker::{FromTracker, Hello, ToTracker};

pub(super) fn convert_hello(hello: Hello, stream_number: u64) -> real::Hello {
    let Hello { node_group, identity, start, process, traits, capacity, kinds, running, unacked, draining } =
        hello;
    // A TaskTracker that declares traits also declares its first kind secret, which must change nothing but what is shown.
    let secret_kinds = kinds.iter().take(usize::from(traits.fixed_identity)).cloned().collect();
    // One that accepts all kinds also accepts failure handlers.
    let handler_kind = super::jobs::kind(super::failure_handlers::KIND);
    let handler_kinds =
        (traits.fixed_identity && kinds.is_empty()).then_some(handler_kind).into_iter().collect();
    real::Hello {
        secret_kinds,
        handler_kinds,
        node_group,
        identity,
        start,
        process,
        traits,
        capacity,
        kinds,
        running,
        unacknowledged: unacked,
        draining,
        labels: Default::default(),
        stream_number,
    }
}

/// Converts a message other than the hello to the leader's message type.
pub(super) fn to_leader_message(message: FromTracker) -> real::FromTracker {
    match message {
        FromTracker::Hello(_) => real::FromTracker::Left { highest_started: None },
        FromTracker::Left(highest) => real::FromTracker::Left { highest_started: Some(highest) },
        FromTracker::Completed(results) => {
            let result = |result: Completion| ExecutionResult {
                dismissed: result.extension.dismissed,
                execution: result.execution,
                run: Some(result.run),
                outcome: result.outcome,
                error_origin: None,
                resent: result.resent,
                took: None,
            };
            real::FromTracker::Completed {
                results: results.into_iter().map(result).collect(),
                lines: Vec::new(),
                has_room: false,
            }
        }
        FromTracker::Returned(executions, began) => real::FromTracker::Returned { executions, began },
        FromTracker::Heartbeat { sequence, running } => real::FromTracker::Heartbeat { sequence, running },
        FromTracker::Unknown(executions) => real::FromTracker::Unknown(executions),
        FromTracker::BizLogs(of) => real::FromTracker::BizLogs(
            of.into_iter()
                .map(|of| LogLines { execution: of.execution, first: of.first, lines: of.lines })
                .collect(),
        ),
        // The model stops accepting pushes only when it shuts down.
        FromTracker::Accepting(false) => real::FromTracker::Stopping,
        FromTracker::Accepting(true) => real::FromTracker::Accepting(true),
    }
}

pub(super) fn to_tracker_message(message: real::ToTracker) -> Option<ToTracker> {
    Some(match message {
        real::ToTracker::Welcome { term, .. } => ToTracker::Welcome { term },
        real::ToTracker::Rejected(_) => ToTracker::Rejected,
        real::ToTracker::Push { term, pushes } => ToTracker::Push { term, pushes },
        real::ToTracker::HeartbeatAck(sequence) => ToTracker::HeartbeatAck(sequence),
        real::ToTracker::CompletedAck(responses) => ToTracker::CompletedAck(responses),
        real::ToTracker::BizLogsAck(_) | real::ToTracker::SamplesAck(_) => return None,
        real::ToTracker::Drain { draining: true, leave: true, .. } => ToTracker::Exit,
        // The cluster enforces a drain by itself, and no operator resizes a TaskTracker in the simulations.
        real::ToTracker::Drain { .. } | real::ToTracker::Resize(_) => return None,
        real::ToTracker::Terminate { execution, .. } => ToTracker::Terminate(execution),
        real::ToTracker::Ask(executions) => ToTracker::Ask(executions),
    })
}
