//! `CancelWaiting` cancels exactly the one-shot jobs that have never started.

use std::sync::Arc;

use expect_test::expect;
use raftsman_domain::{
    Action, Actor, JobId, JobSpec, Millis, OnConflict, Principal, RetryPolicy, RunId, Schedule, Timestamp,
};

use super::{every_second, retry};
use crate::fixture::Fixture;
use crate::schema::audit::{AuditEvent, GroupAuditEvent};
use crate::schema::checkpoint::{CheckpointOperation, WriteCheckpoint};
use crate::schema::codec::{decode_reply, decode_row, encode_reply, encode_row};
use crate::schema::command::{CancelWaiting, Fingerprint, RequestKey, Submit, SweepCursor};
use crate::schema::level::V0_1_3;
use crate::schema::limits::CANCEL_WAITING_MAX;
use crate::schema::reply::SweepReply;
use crate::schema::row::{FinalState, LoggedOperation, RequestRow, Row, StoredReply};
use crate::tests::helpers::{group, operation, plain_job, round_trip};
use crate::tests::workflows::{job, step};
use crate::{Command, Envelope, LogEvent, ReadRows, Reply};

impl Fixture {
    fn select(&self, from: Option<SweepCursor>) -> CancelWaiting {
        self.machine.tables().cancel_waiting(group(), from, "obsolete".into()).unwrap()
    }

    fn sweep(&mut self, batch: CancelWaiting) -> SweepReply {
        let reply = self.run(Command::CancelWaiting(batch));
        let Reply::Swept(swept) = reply else { panic!("{reply:?}") };
        swept
    }

    fn active_runs(&self) -> Vec<RunId> {
        let active = |(key, _)| if let crate::Key::Active(run) = key { Some(run) } else { None };
        self.rows().into_iter().filter_map(active).collect()
    }

    fn submit_many(&mut self, jobs: impl Iterator<Item = JobSpec>) {
        let jobs = jobs.map(Arc::new).collect();
        self.run(Command::Submit(Submit::new(RequestKey::None, jobs)));
    }
}

fn workflow(task: &str) -> JobSpec {
    JobSpec { task_id: task.parse().unwrap(), ..job(vec![step("first", &[])]) }
}

#[test]
fn only_one_shot_jobs_that_never_started_are_cancelled() {
    let mut it = Fixture::with_tracker();
    let retries = RetryPolicy { retries_max: 1, ..RetryPolicy::default() };
    it.submit(JobSpec { retry: retries, ..plain_job("automatic retry") });
    let push = it.only_push();
    it.complete(&push, Action::ExecuteException);
    it.submit(plain_job("parked"));
    let push = it.only_push();
    let (name, wait) = ("pause".to_owned(), CheckpointOperation::Wait(Millis::from_secs(600)));
    it.run(Command::Checkpoint(WriteCheckpoint {
        execution: push.execution,
        name,
        operation: wait,
        progress: None,
    }));
    it.complete(&push, Action::ExecuteSuccess);
    it.submit(plain_job("executing"));
    it.only_push();
    let failed = it.submit(plain_job("manual retry"));
    let push = it.only_push();
    it.complete(&push, Action::ExecuteFailed);
    it.run(retry(failed));
    it.submit(every_second("schedule"));
    let on_demand = it.submit(plain_job("on demand").into_on_demand());
    it.run(Command::trigger(operation(on_demand.job)));
    it.submit(workflow("begun"));
    it.submit(JobSpec { node_group: "other".parse().unwrap(), ..plain_job("elsewhere") });
    it.wait(0);
    let spared = it.active_runs();
    assert_eq!(spared.len(), 9, "the workflow has a step");

    let later = Schedule::TriggerTime(it.now + Millis::from_secs(60));
    let feedback = JobSpec { need_feedback: true, submit_node_group: Some(group()), ..plain_job("ready") };
    let cancelled = [
        feedback,
        JobSpec { schedule: later.clone(), ..plain_job("delayed") },
        JobSpec { schedule: later, ..workflow("not begun") },
        plain_job("suspended"),
    ]
    .map(|spec| it.submit(spec));
    it.run(Command::suspend(operation(cancelled[3].job)));
    let batch = it.select(None);
    assert_eq!(batch.runs, cancelled);

    // The state machine decides, whatever the command names.
    let runs = it.active_runs();
    assert_eq!(it.sweep(CancelWaiting { runs, ..batch }), SweepReply { cancelled: 4, next: None });
    assert_eq!(it.active_runs(), spared);
    assert_eq!(cancelled.map(|run| it.final_state(run)), [FinalState::Cancelled; 4]);
    let rows = it.machine.tables();
    assert_eq!(
        rows.feedback_row(&group(), cancelled[0]).unwrap(),
        None,
        "a run that never started has no feedback"
    );
    let line = rows.job_log(cancelled[0].job).unwrap().remove(0).event;
    assert!(matches!(line, LogEvent::Operation(LoggedOperation::Cancelled, by) if by.reason == "obsolete"));
}

#[test]
fn one_batch_finds_the_jobs_between_large_backlogs_of_another_group() {
    let mut it = Fixture::new().checked_at_the_end();
    let mut own = Vec::new();
    for round in 0..3 {
        let other = |number| JobSpec {
            node_group: "other".parse().unwrap(),
            ..plain_job(&format!("{round} {number}"))
        };
        it.submit_many((0..2_100).map(other));
        own.push(it.submit(plain_job(&format!("own {round}"))));
    }
    // Only a snapshot has the secondary index.
    let tables = it.machine.tables();
    tables.secondary_index().build(&**tables.base(), &|| true).unwrap();
    let rows = tables.snapshot(tables.base().snapshot());
    let batch = rows.cancel_waiting(group(), None, "obsolete".into()).unwrap();
    assert_eq!((batch.runs, batch.next), (own, None));
}

#[test]
fn job_that_is_dispatched_or_resubmitted_after_the_selection_is_spared() {
    let mut it = Fixture::with_tracker();
    let later = Schedule::TriggerTime(it.now + Millis::from_secs(60));
    let replaced = JobSpec { schedule: later, on_conflict: OnConflict::Replace, ..plain_job("replaced") };
    it.submit(plain_job("dispatched"));
    it.submit(replaced.clone());
    let first = it.select(None);
    assert_eq!(first.runs.len(), 2);
    it.advance_ms(1);
    it.only_push();
    it.submit(replaced);
    let cursor = SweepCursor { after: RunId::default(), end: JobId::from_u64(u64::MAX), began: first.began };
    let second = it.select(Some(cursor));
    assert_eq!(second.runs.len(), 1);
    assert_eq!([first, second].map(|batch| it.sweep(batch).cancelled), [0, 0]);
}

#[test]
fn sweep_has_bounded_batches_with_one_audit_record_each_and_ends_at_its_first_read() {
    let mut it = Fixture::new().checked_at_the_end();
    it.submit_many((0..CANCEL_WAITING_MAX + 3).map(|number| plain_job(&format!("old {number}"))));
    let call = |it: &mut Fixture, id: &str, from| {
        let request = RequestKey::Id { id: id.parse().unwrap(), fingerprint: Fingerprint::default() };
        let once = Envelope::from(Command::CancelWaiting(it.select(from))).with_request(request);
        let actor = Actor { who: Principal::Owner, from: String::new() };
        let reply = it.run(once.with_actor(actor));
        let Reply::Swept(swept) = reply.original() else { panic!("{reply:?}") };
        *swept
    };
    let first = call(&mut it, "first", None);
    assert_eq!(first.cancelled as usize, CANCEL_WAITING_MAX);
    let new = it.submit(plain_job("new"));
    assert_eq!(call(&mut it, "first", None), first, "a retry continues where the first attempt did");
    assert_eq!(call(&mut it, "second", first.next), SweepReply { cancelled: 3, next: None });
    assert_eq!(it.active_runs(), [new]);
    let event = |(_, row)| if let Row::Audit(row) = row { Some(row.event) } else { None };
    let expected = [first.cancelled, 3]
        .map(|count| AuditEvent::Group(group(), GroupAuditEvent::WaitingCancelled(count)));
    assert_eq!(Vec::from_iter(it.rows().into_iter().filter_map(event)), expected);
}

#[test]
fn command_and_reply_have_their_released_bytes() {
    let (run, began) = ("4.0/1".parse::<RunId>().unwrap(), Timestamp::from_millis(5));
    let next = Some(SweepCursor { after: run, end: "9.0".parse().unwrap(), began });
    let command = Command::CancelWaiting(CancelWaiting {
        node_group: group(),
        runs: vec![run],
        began,
        next,
        reason: "r".into(),
    });
    let swept = SweepReply { cancelled: 1, next };
    let stored =
        RequestRow { at: began, fingerprint: Fingerprint::default(), reply: StoredReply::Swept(swept) };
    let row = Row::Request(Box::new(stored));
    let bytes = [round_trip(&command), encode_reply(&Reply::Swept(swept)), encode_row(&row)];
    expect![[r#"
        82011d0000000000000005747261646501fc00004000010501fc0000400001fc00009000050172
        82010e000000000000000101fc0000400001fc0000900005
        0f01110000000000000005000d0101fc0000400001fc0000900005
    "#]]
    .assert_eq(&bytes.iter().map(|bytes| format!("{bytes:x}\n")).collect::<String>());
    let [_, of_reply, of_row] = bytes;
    assert_eq!(command.level(), V0_1_3);
    assert_eq!(decode_reply(of_reply), Ok(Reply::Swept(swept)));
    assert_eq!(decode_row(of_row), Ok(row));
}
