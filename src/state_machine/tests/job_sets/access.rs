//! Scope checks and audit records of the commands of feature level 8.

use raftsman_domain::{Actor, AlarmTarget, JobSpec, Kind, Principal, Role, Scope, TokenId};

use super::overrides::trigger_with;
use super::targets::set_target;
use super::{apply, apply_keeping_secret, cron, definitions, group, prune, set, with_secret};
use crate::fixture::Fixture;
use crate::schema::audit::{AuditEvent, JobAuditEvent};
use crate::schema::guard::Guard;
use crate::schema::job_set::ApplyJobs;
use crate::schema::reply::Rejection;
use crate::schema::row::Row;
use crate::tests::helpers::cancel;
use crate::{Command, Envelope, Reply};

pub(super) fn actor(name: &str) -> Actor {
    let who = Principal::Token { id: TokenId::new("t1").unwrap(), name: name.to_owned(), role: Role::Admin };
    Actor { who, from: String::new() }
}

pub(super) fn audited(name: &str, command: Command) -> Envelope {
    Envelope::from(command).with_actor(actor(name))
}

/// The guard of a token for the node group `trade` that may not run the script kind `sh`.
fn guard(kinds: &[&str]) -> Guard {
    let kinds = kinds.iter().map(|kind| Kind::new(*kind).unwrap()).collect();
    Guard {
        scope: Scope { groups: vec![group("trade")], kinds },
        script_kinds: vec![Kind::new("sh").unwrap()],
    }
}

fn is_denied(it: &mut Fixture, guard: Guard, command: Command) -> bool {
    assert!(guard.depends_on_state(&command));
    let reply = it.run(Envelope::from(command).with_guard(guard));
    matches!(reply, Reply::Rejected(Rejection::OutOfScope(_) | Rejection::NoJobInScope(_)))
}

fn of_kind(kind: &str) -> JobSpec {
    JobSpec { kind: Kind::new(kind).unwrap(), ..cron() }
}

#[test]
fn a_request_may_name_only_groups_and_kinds_within_the_scope() {
    let elsewhere = JobSpec { node_group: group("stock"), ..cron() };
    let feedback = JobSpec { submit_node_group: Some(group("stock")), need_feedback: true, ..cron() };
    for spec in [elsewhere, feedback, of_kind("sh")] {
        assert!(guard(&[]).check_request(&apply(&[&spec])).is_some(), "{spec:?}");
    }
    assert_eq!(guard(&[]).check_request(&apply(&[&cron()])), None);
    let stranger = Guard { scope: Scope { groups: vec![group("stock")], kinds: Vec::new() }, ..guard(&[]) };
    assert!(stranger.check_request(&prune("files")).is_some());
}

#[test]
fn a_job_of_another_kind_is_neither_taken_over_nor_pruned_nor_triggered() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&of_kind("other"));
    let take_over =
        Command::ApplyJobs(ApplyJobs { set: set("mine"), take_over: true, ..definitions(&[&cron()]) });
    for command in [take_over, prune("files"), trigger_with(job, "day")] {
        assert!(is_denied(&mut it, guard(&["own"]), command));
    }
    assert!(!is_denied(&mut it, guard(&["other"]), prune("files")));
}

#[test]
fn a_member_that_was_moved_out_of_the_scope_is_neither_moved_back_nor_pruned() {
    let mut it = Fixture::with_tracker();
    assert!(!is_denied(&mut it, guard(&[]), apply(&[&cron()])));
    let job = it.apply_job(&cron()).job.unwrap();
    it.move_away(job);
    assert!(is_denied(&mut it, guard(&[]), apply(&[&cron()])));
    assert!(is_denied(&mut it, guard(&[]), prune("files")));
}

#[test]
fn a_script_is_neither_revised_nor_overridden_and_keeps_its_secrets() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&with_secret(&of_kind("sh"), "value"));
    assert!(is_denied(&mut it, guard(&[]), apply(&[&cron()])));
    assert!(is_denied(&mut it, guard(&[]), trigger_with(job, "day")));
    it.run(cancel(job));
    assert!(is_denied(&mut it, guard(&[]), apply_keeping_secret(&cron())));
}

#[test]
fn only_commands_that_change_something_are_audited() {
    let mut it = Fixture::with_tracker();
    let twice = |it: &mut Fixture, command: Command| {
        it.run(audited("ann", command.clone()));
        it.run(audited("ann", command));
    };
    twice(&mut it, apply(&[&cron()]));
    let job = it.apply_job(&cron()).job.unwrap();
    it.run(audited("ann", trigger_with(job, "day")));
    twice(&mut it, prune("files"));
    it.run(audited("ann", set_target("ops", true)));
    twice(&mut it, set_target("ops", false));
    let event = |(_, row)| if let Row::Audit(row) = row { Some(row.event) } else { None };
    let mut events: Vec<AuditEvent> = it.rows().into_iter().filter_map(event).collect();
    assert!(matches!(events.remove(1), AuditEvent::Job(of, JobAuditEvent::Triggered(_)) if of.id == job));
    let name = AlarmTarget::new("ops").unwrap();
    let expected = [
        AuditEvent::JobsApplied { set: set("files"), created: 1, updated: 0 },
        AuditEvent::JobsPruned { set: set("files"), tasks: vec![(group("trade"), cron().task_id)] },
        AuditEvent::TargetSet { name: name.clone() },
        AuditEvent::TargetDeleted { name },
    ];
    assert_eq!(events, expected);
}
