//! `CancelJobs` has the effect of single cancels, and a large bulk request does not displace other audit records.

use expect_test::expect;
use raftsman_domain::{
    Action, Actor, JobId, JobSpec, Millis, Principal, RetryPolicy, RunId, Schedule, Scope,
};

use super::every_second;
use crate::fixture::Fixture;
use crate::schema::audit::{AuditEvent, AuditedJob, BulkSummary, JobAuditEvent};
use crate::schema::codec::{decode_reply, decode_row, encode_reply, encode_row};
use crate::schema::command::CancelJobs;
use crate::schema::command::{Fingerprint, RequestKey, SetLimits};
use crate::schema::level::V0_1_3;
use crate::schema::limits::Limits;
use crate::schema::row::Row;
use crate::tests::helpers::{cancel, group, operation, plain_job, round_trip};
use crate::tests::workflows::{job, step};
use crate::{AuditFilter, Command, Envelope, Key, Reply};

fn cancel_jobs(jobs: &[JobId]) -> CancelJobs {
    CancelJobs {
        request: RequestKey::None,
        jobs: jobs.to_vec(),
        scope: Scope::default(),
        reason: String::new(),
    }
}

fn audited(command: impl Into<Envelope>) -> Envelope {
    command.into().with_actor(Actor { who: Principal::Owner, from: String::new() })
}

fn in_bulk(request: &str, command: Command) -> Envelope {
    audited(Envelope::from(command).in_bulk(request.parse().unwrap()))
}

impl Fixture {
    fn submit_named(&mut self, prefix: &str, count: usize) -> Vec<JobId> {
        (0..count).map(|number| self.submit(plain_job(&format!("{prefix}{number}"))).job).collect()
    }

    fn limit_audit_log(&mut self, audit_max: u64) {
        let limits = Limits { audit_max, ..self.machine.tables().meta().limits };
        self.run(Command::SetLimits(SetLimits { limits, expected: None }));
        self.run(Command::Expire);
    }

    /// Describes the records, oldest first, by their task ids and the counts of the summaries.
    fn audit_log(&self) -> String {
        let page = self.machine.tables().audit(&AuditFilter::default(), None, 100).unwrap();
        let name = |event: &AuditEvent| match event {
            AuditEvent::Bulk(summary) => format!("{}x{}", event.action_name(), summary.count),
            AuditEvent::Job(job, _) | AuditEvent::BulkDetail(job, _) => job.task_id.to_string(),
            event => panic!("{event:?}"),
        };
        Vec::from_iter(page.rows.iter().rev().map(|view| name(&view.row.event))).join(", ")
    }
}

/// Returns a cluster, its jobs that need a `Cancel`, and its plain waiting jobs.
fn jobs_in_every_state() -> (Fixture, Vec<JobId>, Vec<JobId>) {
    let mut it = Fixture::with_tracker();
    let retry = RetryPolicy { retries_max: 1, ..RetryPolicy::default() };
    let mut others = vec![it.submit(JobSpec { retry, ..plain_job("automatic retry") })];
    let push = it.only_push();
    it.complete(&push, Action::ExecuteException);
    others.push(it.submit(plain_job("finished")));
    let push = it.only_push();
    it.complete(&push, Action::ExecuteSuccess);
    others.push(it.submit(plain_job("executing")));
    it.only_push();
    others.push(it.submit(every_second("schedule")));
    others.push(it.submit(job(vec![step("first", &[])])));
    it.wait(0);
    let child = |(key, row)| match (key, row) {
        (Key::Active(run), Row::Active(live)) if live.extension.child.is_some() => Some(run),
        _ => None,
    };
    others.push(it.rows().into_iter().find_map(child).unwrap());
    others.push(RunId { job: JobId::from_u64(1 << 50), number: 0 });
    let later = Schedule::TriggerTime(it.now + Millis::from_secs(60));
    let plain =
        [plain_job("ready"), JobSpec { schedule: later, ..plain_job("delayed") }, plain_job("suspended")];
    let plain = plain.map(|spec| it.submit(spec).job);
    it.run(Command::suspend(operation(plain[2])));
    (it, others.iter().map(|run| run.job).collect(), plain.to_vec())
}

#[test]
fn batch_cancels_only_plain_waiting_jobs_and_writes_the_rows_of_single_cancels() {
    let ((mut batched, others, plain), (mut single, ..)) = (jobs_in_every_state(), jobs_in_every_state());
    let reply = batched.run(Command::CancelJobs(cancel_jobs(&[&others[..], &plain, &plain[..1]].concat())));
    assert_eq!(reply, Reply::JobsCancelled([vec![false; others.len()], vec![true; 3], vec![false]].concat()));
    single.entry(plain.into_iter().map(cancel).collect());
    // The runs that one command ends share an entry of the retention index.
    let rows = |it: &Fixture| {
        Vec::from_iter(it.rows().into_iter().filter(|(key, _)| !matches!(key, Key::Finished(..) | Key::Meta)))
    };
    assert_eq!(rows(&batched), rows(&single));
}

#[test]
fn batch_leaves_jobs_outside_its_scope_alone_and_is_applied_once() {
    let mut it = Fixture::new();
    let foreign = [
        JobSpec { node_group: "other".parse().unwrap(), ..plain_job("a") },
        JobSpec { kind: "other".parse().unwrap(), ..plain_job("b") },
    ];
    let mut jobs = foreign.map(|spec| it.submit(spec).job).to_vec();
    jobs.extend(it.submit_named("own", 1));
    let scope = Scope { groups: vec![group()], kinds: vec![plain_job("c").kind] };
    let request = RequestKey::Id { id: "once".parse().unwrap(), fingerprint: Fingerprint::default() };
    let command = in_bulk("bulk", Command::CancelJobs(CancelJobs { request, scope, ..cancel_jobs(&jobs) }));
    let expected = Reply::JobsCancelled(vec![false, false, true]);
    assert_eq!(it.run(command.clone()), expected);
    assert_eq!(it.run(command), Reply::Duplicate(Box::new(expected)));
    assert_eq!(it.audit_log(), "job cancelx1, own0");
}

#[test]
fn details_of_bulk_requests_go_first_and_only_above_the_limit() {
    let mut it = Fixture::new();
    let (manual, flood) = (it.submit_named("m", 3), it.submit_named("f", 4));
    it.run(audited(cancel(manual[0])));
    it.run(in_bulk("first", cancel(flood[0])));
    it.run(audited(cancel(manual[1])));
    it.run(in_bulk("second", Command::Delete(operation(flood[0]))));
    it.run(in_bulk("first", Command::CancelJobs(cancel_jobs(&flood))));
    it.run(in_bulk("without effect", cancel(flood[1])));
    it.run(audited(cancel(manual[2])));
    it.limit_audit_log(10);
    assert_eq!(it.audit_log(), "m0, job cancelx4, f0, m1, job deletex1, f0, f1, f2, f3, m2");
    it.limit_audit_log(7);
    assert_eq!(it.audit_log(), "m0, job cancelx4, m1, job deletex1, f2, f3, m2");
    it.reopen();
    it.limit_audit_log(3);
    assert_eq!(it.audit_log(), "m1, job deletex1, m2");
    it.limit_audit_log(1);
    assert_eq!(it.audit_log(), "m2");
}

#[test]
fn details_expire_by_age_like_other_records() {
    let mut it = Fixture::new();
    let jobs = it.submit_named("f", 4);
    it.run(in_bulk("old", Command::CancelJobs(cancel_jobs(&jobs[..3]))));
    it.limit_audit_log(3);
    it.advance_ms(it.machine.tables().meta().limits.audit_kept.get() + 1);
    it.run(audited(cancel(jobs[3])));
    it.limit_audit_log(100);
    assert_eq!(it.audit_log(), "f3");
}

#[test]
fn summary_names_a_node_group_only_if_all_jobs_are_in_it() {
    let mut it = Fixture::new();
    let other = JobSpec { node_group: "other".parse().unwrap(), ..plain_job("b") };
    for (spec, expected) in [(plain_job("a"), Some(group())), (other, None)] {
        let job = it.submit(spec).job;
        it.run(in_bulk("bulk", cancel(job)));
        let Some(Row::Audit(row)) = it.get(&Key::Audit(0)) else { panic!("the summary is missing") };
        assert_eq!(row.event.node_group(), expected.as_ref());
    }
}

#[test]
fn commands_and_rows_have_their_released_bytes() {
    let mut it = Fixture::new();
    let jobs = it.submit_named("f", 1);
    let request = RequestKey::Id { id: "r".parse().unwrap(), fingerprint: Fingerprint::default() };
    let command = in_bulk("b", Command::CancelJobs(CancelJobs { request, ..cancel_jobs(&jobs) }));
    assert_eq!(command.level(), V0_1_3);
    let reply = it.run(command.clone());
    assert_eq!(decode_reply(encode_reply(&reply)).as_ref(), Ok(&reply));
    let mut bytes = vec![round_trip(&command), encode_reply(&reply)];
    let mut events = Vec::new();
    for (_, row) in it.rows().into_iter().filter(|(key, _)| matches!(key, Key::Audit(_) | Key::Request(_))) {
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        bytes.push(encode_row(&row));
        if let Row::Audit(row) = row {
            events.push(row.event);
        }
    }
    let (event, task_id) = (JobAuditEvent::Cancelled, "f0".parse().unwrap());
    let summary = AuditEvent::Bulk(BulkSummary { first: event, node_group: Some(group()), count: 1 });
    assert_eq!(
        events,
        [summary, AuditEvent::BulkDetail(AuditedJob { id: jobs[0], node_group: group(), task_id }, event)]
    );
    expect![[r#"
        2e012700000000000000010024b4011a00000000000000016217b5010d000000000000000201720001fc00001000000000
        b50102000000000000000101
        0f010800000000000000fc40420f00000f00
        0f010900000000000000fc40420f00000e0101
        27011300000000000000fc40420f0001000f0001057472616465010000
        27011900000000000000fc40420f00010010fc00001000057472616465026630000000
    "#]]
    .assert_eq(&bytes.iter().map(|bytes| format!("{bytes:x}\n")).collect::<String>());
}
