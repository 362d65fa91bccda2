//! Tests how the leader dispatches routed runs and workflows, and how it registers labels.

use std::sync::Arc;

use raftsman_domain::{
    Children, FanOut, Identity, JobSpec, Labels, NodeGroup, Route, Step, StepName, Workflow,
};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{Drain, RequestKey, Submit, Undrain};
use tokio::sync::mpsc::Receiver;
use tokio::sync::oneshot;

use super::{Term, job, pushed, success};
use crate::leader::{AdmissionQueue, ToLeader};
use crate::session_messages::{FromTracker, ToTracker};

fn gpu() -> Labels {
    Labels::from([("gpu".to_owned(), "a100".to_owned())])
}

fn connect(term: &mut Term, identity: &str, labels: Labels) -> (u64, Receiver<ToTracker>) {
    let tracker = term.hello_with((identity, "g", 7), &[], labels);
    term.commit();
    tracker
}

fn routed(task: &str, labels: Labels, sticky_key: Option<&str>) -> JobSpec {
    let mut spec = job(task);
    spec.extension.route =
        Route { labels, sticky_key: sticky_key.map(str::to_owned), pin: None }.unless_empty();
    spec
}

/// Submits a job and returns the kinds of commands in each entry that follows. It fails if the leader keeps proposing.
fn entries_of_submit(term: &mut Term, spec: JobSpec) -> Vec<Vec<&'static str>> {
    let jobs = vec![spec.into()];
    let command = Command::Submit(Submit::new(RequestKey::None, jobs));
    let queue = AdmissionQueue::Request;
    let (permit, (reply, _)) = (term.admission.try_acquire(queue, 1).unwrap(), oneshot::channel());
    term.send(ToLeader::Propose { queue, envelope: command.into(), permit, reply });
    let name = |command: &Command| if matches!(command, Command::Dispatch(_)) { "dispatch" } else { "other" };
    let entries = std::iter::from_fn(|| term.commit_entry()).take(10);
    let entries: Vec<Vec<&'static str>> = entries.map(|entry| entry.iter().map(name).collect()).collect();
    assert!(entries.len() < 10, "the leader keeps proposing: {entries:?}");
    entries
}

#[test]
fn labelled_run_waits_without_dispatches_until_a_matching_tasktracker_joins() {
    let mut term = Term::begin();
    let (_, mut plain) = connect(&mut term, "plain", Labels::new());
    assert_eq!(entries_of_submit(&mut term, routed("a", gpu(), None)), [["other"]]);
    assert_eq!(entries_of_submit(&mut term, job("b")), [["other", "dispatch"]]);
    assert_eq!(pushed(&mut plain).len(), 1);
    let (_, mut labelled) = connect(&mut term, "labelled", gpu());
    assert_eq!((pushed(&mut plain).len(), pushed(&mut labelled).len()), (0, 1));
}

#[test]
fn sticky_runs_wait_for_their_busy_owner_and_move_when_it_is_drained_or_leaves() {
    let mut term = Term::begin();
    let mut trackers = ["w0", "w1"].map(|identity| (identity, connect(&mut term, identity, Labels::new())));
    term.submit_jobs((0..8).map(|n| routed(&format!("t{n}"), Labels::new(), Some("key"))).collect());
    let mut started = trackers.each_mut().map(|(_, (_, inbox))| pushed(inbox));
    if started[0].is_empty() {
        trackers.reverse();
        started.reverse();
    }
    assert_eq!((started[0].len(), started[1].len()), (2, 0));
    let [(owner, (owner_stream, _owner_inbox)), (_, (other_stream, mut other_inbox))] = trackers;

    let (node_group, identity) = (NodeGroup::new("g").unwrap(), Identity::new(owner).unwrap());
    let undrain = Undrain { node_group: node_group.clone(), identity: identity.clone() };
    term.propose(Command::Drain(Drain {
        node_group,
        identity,
        by: String::new(),
        reason: String::new(),
        leave: false,
    }));
    let moved = pushed(&mut other_inbox);
    assert_eq!(moved.len(), 2);

    term.propose(Command::Undrain(undrain));
    moved.into_iter().for_each(|execution| term.receive(other_stream, success(execution)));
    term.commit();
    assert_eq!(pushed(&mut other_inbox), [], "the key has returned to its owner");

    term.receive(owner_stream, FromTracker::Left { highest_started: None });
    term.commit();
    assert_eq!(pushed(&mut other_inbox).len(), 2);
}

#[test]
fn stopping_tasktracker_gives_up_its_sticky_keys_and_gets_no_broadcast() {
    let mut term = Term::begin();
    let mut trackers = ["w0", "w1"].map(|identity| connect(&mut term, identity, Labels::new()));
    term.submit_jobs((0..3).map(|n| routed(&format!("t{n}"), Labels::new(), Some("key"))).collect());
    if pushed(&mut trackers[0].1).is_empty() {
        trackers.reverse();
    }
    let [(owner, _owner_inbox), (other, mut inbox)] = trackers;
    term.receive(owner, FromTracker::Stopping);
    term.commit();
    assert_eq!(pushed(&mut inbox).len(), 1);

    let mut broadcast = job("broadcast");
    broadcast.extension.sharding = Some(Box::new(FanOut::of(Children::Broadcast)));
    term.submit_jobs(vec![broadcast]);
    let Ok(ToTracker::Push { pushes, .. }) = inbox.try_recv() else { panic!("no child was pushed") };
    assert_eq!(pushes[0].spec.params["shard.total"], "1");

    term.receive(other, success(pushes[0].execution));
    term.receive(owner, FromTracker::Accepting(true));
    term.commit();
    term.submit_jobs(vec![routed("later", Labels::new(), Some("key"))]);
    assert_eq!(pushed(&mut inbox), [], "the key has returned to its owner");
}

#[test]
fn stopping_ends_with_a_hello_that_is_not_draining() {
    // The start number 7 is the same process, and 8 a restarted one.
    for start in [7, 8] {
        let mut term = Term::begin();
        let (stream, _inbox) = term.hello(&[]);
        term.commit();
        term.receive(stream, FromTracker::Stopping);
        assert!(term.commit().iter().any(|command| matches!(command, Command::TrackerStopping(_))));

        let mut term = term.next();
        let (_, mut inbox) = term.hello_of("g", start, &[]);
        term.commit();
        term.submit_jobs(vec![routed("t", Labels::new(), Some("key"))]);
        assert_eq!(pushed(&mut inbox).len(), 1);
    }
}

#[test]
fn shards_are_dispatched_in_the_entry_that_releases_them() {
    let mut term = Term::begin();
    let (stream, mut inbox) = connect(&mut term, "w", Labels::new());
    let mut spec = job("sharded");
    spec.extension.sharding = Some(Box::new(FanOut { parallel: 1, ..FanOut::of(Children::Shards(2)) }));
    assert_eq!(entries_of_submit(&mut term, spec), [["other", "dispatch"]]);
    let first = pushed(&mut inbox);
    assert_eq!(first.len(), 1);
    term.receive(stream, success(first[0]));
    term.commit_entry();
    assert_eq!(pushed(&mut inbox).len(), 1);
}

#[test]
fn step_is_dispatched_in_the_entry_with_the_result_of_its_last_predecessor() {
    let mut term = Term::begin();
    let (stream, mut inbox) = connect(&mut term, "w", Labels::new());
    let mut spec = job("join");
    let name = |name: &str| StepName::new(name).unwrap();
    let step = |own: &str, after: &[&str]| Step {
        kind: Some(spec.kind.clone()),
        after: after.iter().copied().map(name).collect(),
        ..Step::new(name(own))
    };
    let steps = vec![step("a", &[]), step("b", &[]), step("c", &["a", "b"])];
    spec.extension.workflow = Some(Arc::new(Workflow { steps, ..Workflow::default() }));
    assert_eq!(entries_of_submit(&mut term, spec), [["other", "dispatch"]]);
    let mut executions = pushed(&mut inbox);
    assert_eq!(executions.len(), 2);
    for (position, dispatched) in [0, 1, 0].into_iter().enumerate() {
        term.receive(stream, success(executions[position]));
        assert_eq!(term.commit_entry().unwrap().len(), 1 + dispatched, "result {position}");
        assert!(term.commit_entry().is_none(), "one entry is enough for result {position}");
        executions.extend(pushed(&mut inbox));
    }
    assert_eq!(executions.len(), 3);
}

#[test]
fn labels_survive_a_resize() {
    let mut term = Term::begin();
    let (stream, mut inbox) = connect(&mut term, "w", gpu());
    term.receive(stream, FromTracker::Resize(3));
    term.commit();
    term.submit_jobs((0..4).map(|n| routed(&format!("t{n}"), gpu(), None)).collect());
    assert_eq!(pushed(&mut inbox).len(), 3);
}

#[test]
fn raising_the_capacity_dispatches_the_runs_that_are_waiting() {
    let mut term = Term::begin();
    let (stream, mut inbox) = connect(&mut term, "w", Labels::new());
    term.receive(stream, FromTracker::Resize(1));
    term.commit();
    term.submit_jobs(vec![job("a"), job("b")]);
    assert_eq!(pushed(&mut inbox).len(), 1);
    term.receive(stream, FromTracker::Resize(2));
    while term.commit_entry().is_some() {}
    assert_eq!(pushed(&mut inbox).len(), 1);
}

#[test]
fn routed_suspect_runs_alone_on_a_tasktracker_that_matches() {
    let mut term = Term::begin();
    let (_, mut plain) = connect(&mut term, "plain", Labels::new());
    let (mut stream, mut inbox) = connect(&mut term, "labelled", gpu());
    term.submit_jobs(vec![routed("a", gpu(), None), routed("b", gpu(), None)]);
    assert_eq!(pushed(&mut inbox).len(), 2);
    for (start, together) in [(8, 2), (9, 1)] {
        term.send(ToLeader::Detached { stream });
        (stream, inbox) = term.hello_with(("labelled", "g", start), &[], gpu());
        term.wait(2);
        assert_eq!(pushed(&mut inbox).len(), together, "start {start}");
    }
    assert_eq!(pushed(&mut plain), []);
}
