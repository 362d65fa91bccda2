//! The exported form of checkpoints and signals. Like payloads, their values are exported only as sizes.

use raftsman_state_machine::schema::checkpoint::{
    CheckpointOperation, CheckpointReply, Signal, WaitState, WriteCheckpoint,
};
use serde_json::{Value, json};

use super::log_entry_json::{execution, job_ref, request};

pub(super) fn checkpoint(command: &WriteCheckpoint) -> Value {
    let mut fields = operation(&command.name, &command.operation);
    fields["execution"] = json!(execution(command.execution));
    json!({"checkpoint": fields})
}

fn operation(name: &str, written: &CheckpointOperation) -> Value {
    let mut fields = match written {
        CheckpointOperation::Result(value) => json!({"operation": "result", "value": {"bytes": value.len()}}),
        CheckpointOperation::Cursor { value, sequence } => {
            json!({"operation": "cursor", "value": {"bytes": value.len()}, "sequence": sequence})
        }
        CheckpointOperation::Wait(duration) => json!({"operation": "wait", "duration": duration.get()}),
        CheckpointOperation::WaitUntil(until) => {
            json!({"operation": "wait_until", "until": until.as_millis()})
        }
        CheckpointOperation::Receive { signal, timeout } => {
            json!({"operation": "receive", "signal": signal, "duration": timeout.get()})
        }
        CheckpointOperation::Snooze(delay) => json!({"operation": "snooze", "duration": delay.get()}),
        CheckpointOperation::AtMostOnce => json!({"operation": "at_most_once"}),
        CheckpointOperation::FirstOf { waits, keep_running } => {
            let waits: Vec<_> =
                waits.iter().map(|(name, wait)| operation(name, &wait.clone().into())).collect();
            json!({"operation": "first_of", "waits": waits, "keep_running": keep_running})
        }
    };
    fields["name"] = json!(name);
    fields
}

pub(super) fn checkpointed(reply: &CheckpointReply) -> Value {
    let timed_out = reply.checkpoint.as_ref().and_then(|row| row.wait_state()) == Some(WaitState::TimedOut);
    json!({"checkpointed": {"park": reply.park, "timed_out": timed_out}})
}

pub(super) fn signal(signal: &Signal) -> Value {
    json!({"signal": {
        "request": request(&signal.request), "job": job_ref(&signal.job), "number": signal.number,
        "name": signal.name, "payload": {"bytes": signal.payload.len()},
    }})
}
