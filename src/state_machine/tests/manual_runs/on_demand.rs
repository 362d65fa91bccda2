//! An on-demand job runs once for each trigger, whatever else happens to it.

use std::sync::Arc;

use raftsman_domain::{
    Action, GateHold, GateKey, GateLimits, GateName, JobGate, JobId, JobPatch, JobSpec, Millis, OnConflict,
    RunId, RunOverrides,
};

use super::every_minute;
use crate::fixture::Fixture;
use crate::restore::{MissedPolicy, Restore};
use crate::schema::command::{SetLimits, Trigger};
use crate::schema::reply::{OperationReply, Push, Rejection};
use crate::schema::row::{FinalState, SkipReason};
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation, plain_job, terminate};
use crate::tests::workflows::{job, step};
use crate::{Command, ReadRows, Reply};

fn deploy() -> JobSpec {
    JobSpec { on_conflict: OnConflict::Replace, ..plain_job("deploy") }.into_on_demand()
}

fn stored(spec: JobSpec) -> (Fixture, JobId) {
    assert_eq!(spec.check(), Ok(()));
    let mut it = Fixture::with_tracker();
    let job = it.submit(spec).job;
    (it, job)
}

fn trigger(it: &mut Fixture, job: JobId, env: &str) -> RunId {
    let overrides =
        Arc::new(RunOverrides { params: [("env".into(), env.into())].into(), ..RunOverrides::default() });
    let reply = it.run(Command::Trigger(Trigger { operation: operation(job), overrides: Some(overrides) }));
    let Reply::Operation(OperationReply::Triggered(run)) = reply else { panic!("{reply:?}") };
    run
}

fn environments(pushes: &[Push]) -> Vec<&str> {
    let mut names: Vec<&str> = pushes.iter().map(|push| push.spec.params["env"].as_str()).collect();
    names.sort_unstable();
    names
}

#[test]
fn runs_and_retries_overlap_and_keep_their_own_params() {
    for spec in [deploy(), job(vec![step("build", &[])]).into_on_demand()] {
        let (mut it, job) = stored(spec);
        assert!(it.dispatch().is_empty());
        let [first, _] = ["a", "b"].map(|env| trigger(&mut it, job, env));
        let pushes = it.dispatch();
        assert_eq!(environments(&pushes), ["a", "b"]);
        it.complete(&pushes[0], Action::ExecuteException);
        it.retry(first, StepChoices::default());
        assert_eq!(environments(&it.dispatch()), ["a"]);
    }
}

#[test]
fn job_outlives_its_runs_until_it_is_cancelled() {
    let (mut it, job) = stored(deploy());
    let mut limits = it.machine.tables().meta().limits;
    limits.extension.schedule_runs_min = Some(0);
    it.run(Command::SetLimits(SetLimits { limits, expected: None }));
    for number in 0..2 {
        let run = trigger(&mut it, job, "a");
        assert_eq!((run.number, it.finish(run).len()), (number, 1));
        it.wait(40 * 86_400);
        it.reopen();
        assert!(it.machine.tables().run(run).unwrap().is_none());
    }
    let waiting = trigger(&mut it, job, "a");
    it.run(cancel(job));
    assert_eq!(it.final_state(waiting), FinalState::Cancelled);
    assert!(matches!(it.run(Command::trigger(operation(job))), Reply::Rejected(_)));
    it.wait(40 * 86_400);
    assert!(it.machine.tables().job(job).unwrap().is_none());
}

#[test]
fn suspension_and_redeployment_lose_no_run() {
    let mut spec = deploy();
    spec.retry.retries_max = 1;
    let (mut it, job) = stored(spec.clone());
    trigger(&mut it, job, "failing");
    trigger(&mut it, job, "reclaimed");
    let pushes = it.dispatch();
    trigger(&mut it, job, "ready");
    it.run(Command::suspend(operation(job)));
    trigger(&mut it, job, "late");
    it.submit(JobSpec { payload: "new".into(), ..spec });
    it.complete(&pushes[0], Action::ExecuteException);
    it.lose_tracker();
    it.wait(3600);
    assert!(it.dispatch().is_empty());
    it.run(Command::Resume(operation(job)));
    let pushes = it.dispatch();
    assert_eq!(environments(&pushes), ["failing", "late", "ready", "reclaimed"]);
    assert!(pushes.iter().all(|push| push.spec.payload == "new"));
}

#[test]
fn one_waiting_run_can_be_terminated_or_miss_its_deadline() {
    let (mut it, job) = stored(JobSpec { start_deadline: Some(Millis::from_secs(10)), ..deploy() });
    let [withdrawn, late] = ["a", "b"].map(|env| trigger(&mut it, job, env));
    it.run(terminate(withdrawn));
    it.update(job, JobPatch { priority: Some(1), ..JobPatch::default() });
    it.wait(11);
    trigger(&mut it, job, "c");
    assert_eq!(environments(&it.dispatch()), ["c"]);
    assert_eq!(it.final_state(withdrawn), FinalState::Cancelled);
    assert!(matches!(it.final_state(late), FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. }));
}

#[test]
fn param_selects_the_gate_key_of_each_run() {
    let limits =
        GateLimits { ordered: true, halt_on_failure: true, hold: GateHold::Run, ..GateLimits::default() };
    let gate = JobGate::new(GateName::new("releases").unwrap(), GateKey::new("param:env").unwrap());
    for mut spec in [deploy(), job(vec![step("build", &[])]).into_on_demand()] {
        spec.extension.gate = Some(Box::new(JobGate { limits: Some(limits), ..gate.clone() }));
        let (mut it, job) = stored(spec);
        let reply = it.run(Command::trigger(operation(job)));
        assert!(matches!(reply, Reply::Rejected(Rejection::InvalidOverrides(_))), "{reply:?}");
        let [first, second, _] = ["a", "a", "b"].map(|env| trigger(&mut it, job, env));
        it.update(job, JobPatch { priority: Some(1), ..JobPatch::default() });
        let pushes = it.dispatch();
        assert_eq!(environments(&pushes), ["a", "b"]);
        it.complete(&pushes[0], Action::ExecuteException);
        trigger(&mut it, job, "a");
        assert!(it.dispatch().is_empty(), "a new trigger must not reopen the halted key");
        let retry = it.retry(first, StepChoices::default());
        assert_eq!(it.finish(retry).len(), 1);
        assert_eq!(it.finish(second).len(), 1);
    }
}

#[test]
fn replacement_adds_and_removes_a_schedule() {
    let (mut it, job) = stored(deploy());
    assert_eq!(it.submit(JobSpec { on_conflict: OnConflict::Replace, ..every_minute("deploy") }).job, job);
    let scheduled = it.dispatch();
    assert_eq!(it.submit(deploy()).job, job);
    it.complete(&scheduled[0], Action::ExecuteSuccess);
    it.wait(600);
    assert!(it.dispatch().is_empty());
    assert_eq!(trigger(&mut it, job, "a").number, 1);
}

#[test]
fn restore_keeps_the_job_and_applies_its_policy_to_every_run() {
    for (policy, at_once, after_resume) in
        [(MissedPolicy::Skip, 0, 0), (MissedPolicy::RunLate, 2, 0), (MissedPolicy::Hold, 0, 2)]
    {
        let (mut it, job) = stored(deploy());
        trigger(&mut it, job, "executing");
        it.dispatch();
        trigger(&mut it, job, "ready");
        let mut restore = Restore::new(it.now, policy);
        while restore.step(&mut it.machine).unwrap() {}
        it.lose_tracker();
        assert_eq!(it.dispatch().len(), at_once, "{policy:?}");
        it.run(Command::Resume(operation(job)));
        assert_eq!(it.dispatch().len(), after_resume, "{policy:?}");
        trigger(&mut it, job, "new");
        assert_eq!(environments(&it.dispatch()), ["new"]);
    }
}
