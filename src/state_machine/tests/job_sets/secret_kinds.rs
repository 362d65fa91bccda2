//! Tests that the kinds which TaskTrackers declare secret hide payloads, and that no definition notices it.

use expect_test::expect;
use raftsman_domain::{Identity, JobId, JobPatch, JobSpec, Kind, Millis, OnConflict, SessionId, Step};

use super::{every_minute, submit};
use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{OfflineReason, TrackerOffline, TrackerOnline};
use crate::schema::extension::OnlineExtension;
use crate::schema::job_set::ApplyOutcome;
use crate::schema::level::V0_2_0;
use crate::schema::reply::SubmitReply;
use crate::tests::helpers::{group, plain_job, round_trip};
use crate::tests::workflows;
use crate::{Command, Key, Reply};

fn secret_kind() -> Kind {
    Kind::new("mail.reset").unwrap()
}

fn reset(spec: JobSpec) -> JobSpec {
    JobSpec { kind: secret_kind(), payload: "link".into(), ..spec }
}

fn declaration() -> Command {
    Command::TrackerOnline(TrackerOnline {
        node_group: group(),
        identity: Identity::new("w").unwrap(),
        incarnation: 7777,
        capacity: 8,
        kinds: Vec::new(),
        held_executions: Vec::new(),
        extension: OnlineExtension { secret_kinds: [secret_kind()].into(), ..OnlineExtension::default() },
        labels: None,
    })
}

impl Fixture {
    fn declare_secret_kind(&mut self) -> SessionId {
        let Reply::Online(session) = self.run(declaration()) else { panic!("the TaskTracker is rejected") };
        session
    }

    fn is_hidden(&self, job: JobId) -> bool {
        self.job(job).spec.extension.secret_payload
    }

    fn hides(&mut self, spec: JobSpec) -> bool {
        let job = self.submit(spec).job;
        self.is_hidden(job)
    }

    fn offline_retention(&self) -> Millis {
        self.machine.tables().meta().limits.offline_kept
    }
}

#[test]
fn declared_kind_is_hidden_only_in_its_node_group() {
    let mut it = Fixture::with_tracker();
    it.declare_secret_kind();
    assert!(it.hides(reset(plain_job("a"))));
    assert!(!it.hides(plain_job("b")));
    assert!(!it.hides(reset(JobSpec { node_group: super::group("other"), ..plain_job("c") })));
    let step = Step { kind: Some(secret_kind()), payload: Some("link".into()), ..workflows::step("a", &[]) };
    assert!(it.hides(workflows::job(vec![step])));

    let updated = it.submit(plain_job("d")).job;
    it.update(updated, JobPatch { kind: Some(secret_kind()), ..JobPatch::default() });
    assert!(it.is_hidden(updated));
}

#[test]
fn earlier_job_and_its_workflow_are_hidden_when_it_starts() {
    let mut it = Fixture::with_tracker();
    let step = Step { kind: Some(secret_kind()), payload: Some("link".into()), ..workflows::step("a", &[]) };
    let root = it.submit(workflows::job(vec![step])).job;
    it.wait(1);
    it.declare_secret_kind();
    let push = it.only_push();
    assert!(push.spec.extension.secret_payload && it.is_hidden(push.run.job) && it.is_hidden(root));
}

#[test]
fn declaration_outlasts_its_tasktracker_by_the_offline_retention() {
    for is_restarted in [false, true] {
        let mut it = Fixture::with_tracker();
        let session = it.declare_secret_kind();
        it.advance_ms(2 * it.offline_retention().get());
        assert!(it.hides(reset(plain_job("online"))));
        if is_restarted {
            it.connect("w");
        } else {
            it.run(Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Left }));
        }
        it.advance_ms(it.offline_retention().get() - 1000);
        it.reopen();
        assert!(it.hides(reset(plain_job("within"))));
        it.advance_ms(2000);
        assert!(!it.hides(reset(plain_job("after"))));
    }
}

#[test]
fn hidden_schedule_is_unchanged_for_its_definition_and_stays_hidden() {
    let mut it = Fixture::with_tracker();
    it.declare_secret_kind();
    let spec = reset(JobSpec { schedule: every_minute().schedule, ..plain_job("applied") });
    let declared =
        JobSpec { task_id: "declared".parse().unwrap(), on_conflict: OnConflict::Replace, ..spec.clone() };
    let jobs = [it.create(&spec), it.submit_new(&declared)];
    for _ in ["while the kind is declared", "afterwards"] {
        assert_eq!(it.apply_job(&spec).outcome, ApplyOutcome::Unchanged);
        assert_eq!(it.run(submit(&declared)), Reply::Submitted(vec![SubmitReply::Unchanged(jobs[1], 1)]));
        it.connect("w");
        it.advance_ms(it.offline_retention().get() + 1);
    }
    assert_eq!(it.apply_job(&JobSpec { priority: 5, ..spec }).outcome, ApplyOutcome::Updated);
    it.submit(JobSpec { priority: 5, ..declared });
    assert_eq!(jobs.map(|job| it.is_hidden(job)), [true; 2]);

    let mut lifting = JobPatch { payload: Some("public".into()), ..JobPatch::default() };
    lifting.extension.secret_payload = Some(false);
    it.update(jobs[0], lifting);
    assert!(!it.is_hidden(jobs[0]));
}

#[test]
fn golden_bytes_are_unchanged() {
    let mut it = Fixture::with_tracker();
    it.declare_secret_kind();
    let job = it.submit(reset(plain_job("a"))).job;
    let bytes = round_trip(&declaration());
    let mut text = format!("{bytes:x}\n");
    assert_eq!(declaration().level(), V0_2_0);
    for key in [Key::Tracker(group(), Identity::new("w").unwrap()), Key::Job(job)] {
        let row = it.get(&key).unwrap();
        text += &format!("{:x}\n", encode_row(&row));
        assert_eq!(decode_row(encode_row(&row)), Ok(row));
    }
    expect![[r#"
        ff0e000000c8010a6d61696c2e72657365740006010e000000000000000574726164650177fb611e080000
        ff16000000c8010a6d61696c2e726573657400dd01fc40420f00000b011200000000000000fc00003000fb611e00fc40420f0008000000
        ff050000007d01c801000301530000000800000001fc40420f00fc40420f0001000001fc40420f0001610574726164650a6d61696c2e7265736574186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea00000000040000006c696e6b
    "#]].assert_eq(&text);
}
