//! A file that corrects a one-shot workflow repeats none of its successful steps.

use raftsman_domain::{Action, JobId, JobPatch, JobSpec, Millis, RunId, Step, WarningCode};

use super::{apply, definitions, real_time, trigger_at, with_secret};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::job_set::ApplyOutcome;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::terminate;
use crate::tests::workflows::{step, workflow};

fn job_of(steps: Vec<Step>) -> JobSpec {
    let mut spec = JobSpec { retry: Default::default(), ..real_time() };
    spec.extension.workflow = Some(workflow(steps));
    spec
}

fn payout(last: &str) -> JobSpec {
    job_of(vec![step("pay", &[]), step(last, &["pay"])])
}

/// The first execution succeeds, and the second ends with `action`.
fn ended(spec: &JobSpec, action: Action) -> (Fixture, JobId) {
    let mut it = Fixture::with_tracker();
    let job = it.create(spec);
    for action in [Action::ExecuteSuccess, action] {
        it.wait(1);
        let push = it.only_push();
        it.end_execution(&push, action);
    }
    it.finish(RunId { job, number: 0 });
    (it, job)
}

fn retried_kinds(it: &mut Fixture, job: JobId) -> Vec<String> {
    it.finish(RunId { job, number: 1 }).iter().map(|push| push.spec.kind.as_str().to_owned()).collect()
}

#[test]
fn no_renaming_or_regrouping_repeats_a_step() {
    let mut layouts = Vec::new();
    for [first, second] in [["pay", "mail"], ["wire", "mail"], ["wire", "send"]] {
        let pay = Step { name: first.parse().unwrap(), ..step("pay", &[]) };
        let mail =
            Step { name: second.parse().unwrap(), payload_from: Some(pay.name.clone()), ..step("mail", &[]) };
        for name in ["one", "two"] {
            let nested = Some(workflow(vec![pay.clone(), mail.clone()]));
            layouts.push(job_of(vec![Step { kind: None, workflow: nested, ..step(name, &[]) }]));
        }
        layouts.push(job_of(vec![
            Step { node_group: Some(real_time().node_group), ..pay.clone() },
            mail.clone(),
        ]));
        layouts.push(job_of(vec![pay, mail]));
    }
    let actions = [Action::ExecuteSuccess, Action::ExecuteException];
    for (action, is_pruned) in actions.into_iter().flat_map(|action| [(action, false), (action, true)]) {
        for (from, old) in layouts.iter().enumerate() {
            for (to, new) in layouts.iter().enumerate() {
                let (mut it, job) = ended(old, action);
                if is_pruned {
                    it.prune();
                }
                assert_eq!(it.apply_job(new).job, Some(job), "from {from} to {to}");
                assert!(retried_kinds(&mut it, job).iter().all(|kind| kind != "pay"), "from {from} to {to}");
            }
        }
    }
}

#[test]
fn a_suspended_correction_continues_when_the_file_resumes_it() {
    let (mut it, job) = ended(&payout("mail"), Action::ExecuteException);
    let mut suspended = definitions(&[&payout("print")]);
    suspended.jobs[0].extension.suspended = true;
    it.run(Command::ApplyJobs(suspended));
    it.wait(1);
    assert!(it.dispatch().is_empty());
    assert_eq!(it.apply_job(&payout("print")).outcome, ApplyOutcome::Updated);
    assert_eq!(retried_kinds(&mut it, job), ["print"]);
}

#[test]
fn an_added_secret_continues_a_dead_workflow() {
    let (mut it, job) = ended(&payout("mail"), Action::ExecuteException);
    it.apply_job(&with_secret(&payout("mail"), "1"));
    assert_eq!(retried_kinds(&mut it, job), ["mail"]);
}

#[test]
fn a_dead_workflow_stores_new_settings_without_running() {
    let old = with_secret(&payout("mail"), "1");
    for new in [with_secret(&old, "2"), JobSpec { run_timeout: Some(Millis::from_secs(90)), ..old.clone() }] {
        let (mut it, job) = ended(&old, Action::ExecuteException);
        assert_eq!(it.apply_job(&new).outcome, ApplyOutcome::Updated);
        assert_eq!(*it.job(job).spec, new);
        assert!(!it.is_active(job));
        assert_eq!(it.apply_without_writes(&new), ApplyOutcome::Ended);
    }
}

#[test]
fn the_retry_of_a_dead_job_without_steps_has_the_new_settings() {
    let old = JobSpec { retry: Default::default(), ..real_time() };
    let new = JobSpec { run_timeout: Some(Millis::from_secs(90)), ..old.clone() };
    let mut it = Fixture::with_tracker();
    let run = RunId { job: it.create(&old), number: 0 };
    let push = it.only_push();
    it.end_execution(&push, Action::ExecuteException);
    assert_eq!(it.apply_job(&new).outcome, ApplyOutcome::Updated);
    assert!(!it.is_active(run.job));
    assert_eq!(it.apply_without_writes(&new), ApplyOutcome::Ended);
    it.retry(run, StepChoices::default());
    assert_eq!(it.only_push().spec.run_timeout, new.run_timeout);
}

#[test]
fn an_edit_after_a_termination_starts_nothing() {
    let mut it = Fixture::with_tracker();
    let run = RunId { job: it.create(&payout("mail")), number: 0 };
    it.succeed();
    it.run(terminate(run));
    it.finish(run);
    assert_eq!(it.apply_job(&payout("print")).job, Some(run.job));
    assert!(!it.is_active(run.job));
}

#[test]
fn an_edit_after_a_manual_correction_starts_nothing() {
    let (mut it, job) = ended(&payout("mail"), Action::ExecuteException);
    it.update(job, JobPatch { payload: Some("42".into()), ..JobPatch::default() });
    let retry = it.retry(RunId { job, number: 0 }, StepChoices::default());
    it.finish(retry);
    assert_eq!(it.apply_job(&payout("print")).job, Some(job));
    assert!(!it.is_active(job));
}

#[test]
fn a_new_time_for_a_dead_workflow_warns() {
    let (it, _) = ended(&payout("mail"), Action::ExecuteException);
    let later = JobSpec { schedule: trigger_at(9_000_000).schedule, ..payout("mail") };
    let plan = it.machine.tables().plan(&apply(&[&later]).into(), it.now).unwrap().plans.remove(0);
    assert!(plan.warnings.iter().any(|warning| warning.code == WarningCode::RepeatsSuccess));
}

#[test]
fn the_order_of_json_keys_is_no_new_work() {
    let shapes = |json: &'static str| {
        [
            JobSpec { payload: json.into(), ..real_time() },
            JobSpec { payload: json.into(), ..payout("mail") },
            job_of(vec![Step { payload: Some(json.into()), ..step("pay", &[]) }]),
        ]
    };
    for (json, runs_again) in [(r#"{"a":[1,2],"b":3}"#, false), (r#"{"b":3,"a":[2,1]}"#, true)] {
        for (old, new) in shapes(r#"{"b":3,"a":[1,2]}"#).into_iter().zip(shapes(json)) {
            let mut it = Fixture::with_tracker();
            let job = it.create(&old);
            it.finish(RunId { job, number: 0 });
            let job = it.apply_job(&new).job.unwrap();
            assert_eq!(it.is_active(job), runs_again, "{new:?}");
        }
    }
}
