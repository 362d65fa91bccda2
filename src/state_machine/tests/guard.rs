//! A guarded command is checked against the state in which it is applied, not the one in which it was proposed.

use std::sync::Arc;

use raftsman_domain::{JobId, JobPatch, JobSpec, Kind, NodeGroup, OnConflict, Scope, TaskId, Timestamp};

use crate::fixture::Fixture;
use crate::schema::command::{RequestKey, Submit};
use crate::schema::guard::Guard;
use crate::schema::reply::{CancelReply, Rejection, SubmitReply};
use crate::schema::{codec, level};
use crate::tests::helpers::{cancel, update};
use crate::{Command, Envelope, LogEntry, Reply};

fn submit(kind: &str, on_conflict: OnConflict) -> Command {
    let job =
        JobSpec::new(NodeGroup::new("trade").unwrap(), TaskId::new("t").unwrap(), Kind::new(kind).unwrap());
    let jobs = vec![Arc::new(JobSpec { on_conflict, ..job })];
    Command::Submit(Submit::new(RequestKey::None, jobs))
}

/// Guards a command as if it came from a token that is limited to the kind `own` in the group `trade`.
fn guarded(operation: Command) -> Envelope {
    let scope =
        Scope { groups: vec![NodeGroup::new("trade").unwrap()], kinds: vec![Kind::new("own").unwrap()] };
    Envelope::from(operation).with_guard(Guard { scope, script_kinds: Vec::new() })
}

/// Applies the commands as one entry, and returns the last reply.
fn apply(it: &mut Fixture, commands: Vec<impl Into<Envelope>>) -> Reply {
    let entry = LogEntry::new(Timestamp::from_millis(1), commands);
    assert_eq!(codec::decode_entry(codec::encode_entry(&entry)).as_ref(), Ok(&entry));
    it.apply(entry).replies.pop().unwrap()
}

fn fixture_with_a_job(kind: &str) -> (Fixture, JobId) {
    let mut it = Fixture::new();
    let Reply::Submitted(results) = apply(&mut it, vec![submit(kind, OnConflict::Ignore)]) else { panic!() };
    let [SubmitReply::Accepted(job)] = results[..] else { panic!("{results:?}") };
    (it, job)
}

#[test]
fn job_that_just_moved_to_another_group_is_out_of_scope() {
    let (mut it, job) = fixture_with_a_job("own");
    let patch = JobPatch { node_group: Some(NodeGroup::new("payroll").unwrap()), ..JobPatch::default() };
    let reply = apply(&mut it, vec![update(job, patch).into(), guarded(cancel(job))]);
    assert_eq!(reply, Reply::Rejected(Rejection::NoJobInScope(job.to_string())));
    assert_eq!(apply(&mut it, vec![cancel(job)]), Reply::Cancelled(CancelReply::Cancelled(job)));
}

#[test]
fn a_task_id_is_protected_while_a_job_of_another_kind_holds_it() {
    let (mut it, job) = fixture_with_a_job("own");
    let replace = || guarded(submit("own", OnConflict::Replace));
    let reply = apply(&mut it, vec![submit("sh", OnConflict::Replace).into(), replace()]);
    assert!(matches!(reply, Reply::Rejected(Rejection::OutOfScope(_))), "{reply:?}");
    let reply = apply(&mut it, vec![cancel(job).into(), replace()]);
    assert!(matches!(reply, Reply::Submitted(_)), "{reply:?}");
}

#[test]
fn a_guard_needs_its_feature_level() {
    assert_eq!(guarded(cancel(JobId::default())).level(), level::EXTENSIONS);
}

/// Once released, these bytes must never change.
#[test]
fn a_guarded_command_has_fixed_bytes() {
    let scope = Scope { groups: vec![NodeGroup::new("g").unwrap()], kinds: Vec::new() };
    let guard = Guard { scope, script_kinds: vec![Kind::new("sh").unwrap()] };
    let command = Envelope::from(Command::Tick).with_guard(guard);
    let bytes = b"\x37\x01\x13\0\0\0\0\0\0\0\x01\x01g\0\x01\x02sh\x0a\x0d\x01\0\0\0\0\0\0\0\0";
    assert_eq!(&codec::encode_command(&command)[..], bytes);
    assert_eq!(codec::decode_command(bytes[..].into()), Ok(command));
}
