//! An edit of the steps of a one-shot workflow runs what has no success, repeats no success, or waits for a choice.

use raftsman_domain::{Action, Children, JobId, JobPatch, JobSpec, RunId, Step, When};

use super::{YEAR_MS, real_time};
use crate::fixture::Fixture;
use crate::schema::command::{Dismiss, JobRef, RequestKey, RunRef};
use crate::schema::job_set::ApplyOutcome;
use crate::schema::level::{NEWEST, PLANS, V0_1_3};
use crate::schema::reply::{OperationReply, Push};
use crate::schema::row::{FinalState, Row};
use crate::schema::workflow::{PendingEdit, StepChoices};
use crate::tests::helpers::{cancel, operation, terminate};
use crate::tests::workflows::{fan_out, step, workflow};
use crate::{Command, Key, Reply};

/// Returns a workflow that has these steps inside `depth` groups.
pub(super) fn in_groups(depth: usize, mut steps: Vec<Step>) -> JobSpec {
    for _ in 0..depth {
        steps = vec![group(steps)];
    }
    let mut spec = JobSpec { retry: Default::default(), ..real_time() };
    spec.extension.workflow = Some(workflow(steps));
    spec
}

fn group(steps: Vec<Step>) -> Step {
    Step { kind: None, workflow: Some(workflow(steps)), ..step("group", &[]) }
}

pub(super) fn edited(step: &Step) -> Step {
    Step { payload: Some("42".into()), ..step.clone() }
}

fn payout() -> Vec<Step> {
    vec![step("pay", &[]), step("mail", &["pay"])]
}

fn audited_payout() -> Vec<Step> {
    [payout(), vec![step("audit", &["mail"])]].concat()
}

/// Names an execution by its kind and, unless it is the first child of its step, its index.
fn label(push: &Push) -> String {
    match push.spec.extension.parent.as_ref().unwrap().index {
        0 => push.spec.kind.to_string(),
        index => format!("{}{index}", push.spec.kind),
    }
}

impl Fixture {
    /// Works until the job has ended, and returns the executions. Those with the label `failing` fail.
    fn work_off(&mut self, job: JobId, failing: &str) -> Vec<String> {
        let mut labels = Vec::new();
        while self.is_active(job) {
            self.wait(1);
            let pushes = self.dispatch();
            assert!(!pushes.is_empty() || !self.is_active(job), "the job is stuck after {labels:?}");
            for push in pushes {
                let fails = label(&push) == failing;
                self.end_execution(&push, if fails { Action::ExecuteFailed } else { Action::ExecuteSuccess });
                labels.push(label(&push));
            }
        }
        labels
    }

    fn open_edit(&self, job: JobId) -> Option<(RunId, PendingEdit)> {
        self.machine.tables().open_edit(job).unwrap()
    }

    fn dismiss_edit(&mut self, job: JobId) {
        let run = RunRef::LastDead(JobRef::Id(job));
        let reply =
            self.run(Command::Dismiss(Dismiss { request: RequestKey::None, run, reason: String::new() }));
        assert!(matches!(reply, Reply::Operation(OperationReply::Dismissed(_))), "{reply:?}");
    }
}

/// Returns a job whose step `pay` has succeeded, and whose step `mail` is ready.
fn half_done(level: u32, depth: usize) -> (Fixture, JobId) {
    let mut it = Fixture::with_tracker_at(level);
    let job = it.create(&in_groups(depth, payout()));
    it.wait(1);
    it.succeed();
    (it, job)
}

#[test]
fn an_added_step_runs_once_at_every_depth_during_and_after_the_run() {
    for (depth, has_ended) in (0..3).flat_map(|depth| [(depth, false), (depth, true)]) {
        for level in [PLANS, NEWEST] {
            let (mut it, job) = half_done(level, depth);
            let mut ran = if has_ended { it.work_off(job, "") } else { Vec::new() };
            assert_eq!(it.apply_job(&in_groups(depth, audited_payout())).job, Some(job));
            ran.extend(it.work_off(job, ""));
            let runs_it = level == NEWEST || depth == 0 && has_ended;
            assert_eq!(ran, ["mail", "audit"][..1 + usize::from(runs_it)], "{level} {depth} {has_ended}");
            assert_eq!(it.apply_without_writes(&in_groups(depth, audited_payout())), ApplyOutcome::Ended);
            assert_eq!(it.open_edit(job), None);
        }
    }
}

#[test]
fn a_step_that_was_added_at_level_17_runs_if_the_run_ends_after_the_upgrade() {
    let (mut it, job) = half_done(PLANS, 1);
    it.apply_job(&in_groups(1, audited_payout()));
    it.raise_level(NEWEST);
    assert_eq!(it.work_off(job, ""), ["mail", "audit"]);
}

#[test]
fn a_step_that_is_added_during_the_retry_of_an_edit_runs_too() {
    let (mut it, job) = half_done(NEWEST, 1);
    it.work_off(job, "");
    it.apply_job(&in_groups(1, audited_payout()));
    let archived = [audited_payout(), vec![step("archive", &["audit"])]].concat();
    assert_eq!(it.apply_job(&in_groups(1, archived)).outcome, ApplyOutcome::Updated);
    assert_eq!(it.work_off(job, ""), ["audit", "archive"]);
}

#[test]
fn a_group_still_gets_its_new_step_after_the_first_retry_has_failed() {
    let (mut it, job) = half_done(NEWEST, 1);
    it.work_off(job, "");
    let later = Step { after: vec!["check".parse().unwrap()], ..group(audited_payout()) };
    it.apply_job(&in_groups(0, vec![step("check", &[]), later]));
    assert_eq!(it.work_off(job, "check"), ["check"]);
    it.retry(RunId { job, number: 1 }, StepChoices::default());
    assert_eq!(it.work_off(job, ""), ["check", "audit"]);
}

#[test]
fn removing_a_failed_step_repeats_no_cleanup_at_any_depth() {
    for depth in 0..3 {
        let with_cleanup = |mut steps: Vec<Step>| {
            for _ in 0..depth {
                steps = vec![group(steps)];
            }
            let after = steps.iter().map(|step| step.name.clone()).collect();
            steps.push(Step { when: When::Always, after, ..step("unlock", &[]) });
            in_groups(0, steps)
        };
        let mut it = Fixture::with_tracker();
        let job = it.create(&with_cleanup(audited_payout()));
        assert_eq!(it.work_off(job, "audit"), ["pay", "mail", "audit", "unlock"]);
        it.apply_job(&with_cleanup(payout()));
        assert_eq!(it.work_off(job, ""), [""; 0], "{depth}");
        assert_eq!(it.final_state(RunId { job, number: 1 }), FinalState::Succeeded);
        it.apply_job(&with_cleanup(audited_payout()));
        assert_eq!(it.work_off(job, ""), ["audit", "unlock"], "{depth}");
    }
}

#[test]
fn removing_a_failed_nested_step_runs_the_steps_that_it_blocked_and_their_cleanup() {
    let shipped = |nested| {
        let unlock = Step { when: When::Always, ..step("unlock", &["ship"]) };
        in_groups(0, vec![group(nested), step("ship", &["group"]), unlock])
    };
    let mut it = Fixture::with_tracker();
    let job = it.create(&shipped(audited_payout()));
    it.work_off(job, "audit");
    it.apply_job(&shipped(payout()));
    assert_eq!(it.work_off(job, ""), ["ship", "unlock"]);
}

#[test]
fn a_retry_runs_the_step_that_an_update_has_added_to_a_successful_group() {
    let steps = |nested| vec![group(nested), step("ship", &["group"])];
    let mut it = Fixture::with_tracker();
    let job = it.create(&in_groups(0, steps(payout())));
    it.work_off(job, "ship");
    let mut patch = JobPatch::default();
    patch.extension.workflow = Some(Some(workflow(steps(audited_payout()))));
    it.update(job, patch);
    it.retry(RunId { job, number: 0 }, StepChoices::default());
    assert_eq!(it.work_off(job, ""), ["audit", "ship"]);
}

#[test]
fn a_corrected_fan_out_runs_only_its_unsuccessful_children() {
    for (depth, tolerate) in (0..3).flat_map(|depth| [(depth, 0), (depth, 1)]) {
        let mut pay = fan_out("pay", Children::Shards(3));
        pay.fan_out.tolerate = tolerate;
        let mut it = Fixture::with_tracker();
        let job = it.create(&in_groups(depth, vec![pay.clone(), step("mail", &["pay"])]));
        it.work_off(job, "pay1");
        it.apply_job(&in_groups(depth, vec![edited(&pay), step("mail", &["pay"])]));
        assert_eq!(it.work_off(job, ""), ["pay1", "mail"][..2 - tolerate as usize], "{depth} {tolerate}");
    }
}

#[test]
fn every_child_of_a_fan_out_of_groups_gets_an_added_step() {
    let sharded = |steps| {
        let mut group = group(steps);
        group.fan_out.children = Children::Shards(2);
        in_groups(0, vec![group])
    };
    let mut it = Fixture::with_tracker();
    let job = it.create(&sharded(payout()));
    it.work_off(job, "");
    it.apply_job(&sharded(audited_payout()));
    assert_eq!(it.work_off(job, ""), ["audit", "audit"]);
}

#[test]
fn a_retry_runs_tolerated_failures_at_every_depth() {
    for depth in 0..3 {
        let mut pay = fan_out("pay", Children::Shards(2));
        pay.fan_out.tolerate = 1;
        let mut it = Fixture::with_tracker();
        let job = it.create(&in_groups(depth, vec![step("check", &[]), pay]));
        it.work_off(job, "pay1");
        it.retry(RunId { job, number: 0 }, StepChoices::default());
        assert_eq!(it.work_off(job, ""), ["pay1"], "{depth}");
    }
}

#[test]
fn a_step_that_succeeds_after_its_edit_waits_for_a_choice_beyond_retention() {
    let corrected = vec![step("pay", &[]), edited(&step("mail", &["pay"])), step("audit", &["mail"])];
    let rerun = StepChoices { rerun: vec!["mail".parse().unwrap()], skip: Vec::new() };
    for (choices, expected) in [(StepChoices::default(), &["audit"][..]), (rerun, &["mail", "audit"])] {
        let (mut it, job) = half_done(NEWEST, 0);
        it.apply_job(&in_groups(0, corrected.clone()));
        assert_eq!(it.work_off(job, ""), ["mail"]);
        it.advance_ms(YEAR_MS / 26);
        it.run(Command::Expire);
        assert_eq!(it.apply_without_writes(&in_groups(0, corrected.clone())), ApplyOutcome::Ended);
        let (run, edit) = it.open_edit(job).unwrap();
        assert!(edit.reason.contains("--rerun mail"), "{edit:?}");
        assert!(edit.reason.starts_with("step mail has succeeded with"), "{edit:?}");
        it.retry(run, choices);
        assert_eq!(it.work_off(job, ""), expected);
        assert_eq!(it.open_edit(job), None);
        it.purge(job);
    }
}

#[test]
fn an_edit_waits_for_its_choice_beyond_dead_retention_until_another_job_has_the_task_id() {
    for level in [NEWEST, V0_1_3] {
        let (mut it, job) = half_done(level, 0);
        it.apply_job(&in_groups(0, vec![edited(&step("pay", &[])), step("mail", &["pay"])]));
        it.work_off(job, "");
        it.advance_ms(YEAR_MS);
        (0..3).for_each(|_| drop(it.run(Command::Expire)));
        assert_eq!(it.open_edit(job).is_some(), level == NEWEST);
        it.submit_new(&real_time());
        it.purge(job);
    }
}

#[test]
fn a_step_that_an_update_adds_during_the_run_runs_afterwards() {
    for (level, expected) in [(NEWEST, &["mail", "audit"][..]), (V0_1_3, &["mail"])] {
        for is_in_file in [true, false] {
            let (mut it, spec) = (Fixture::with_tracker_at(level), in_groups(0, payout()));
            let job = if is_in_file { it.create(&spec) } else { it.submit_new(&spec) };
            it.wait(1);
            it.succeed();
            let mut patch = JobPatch::default();
            patch.extension.workflow = Some(Some(workflow(audited_payout())));
            it.update(job, patch);
            assert_eq!(it.work_off(job, ""), expected);
            assert_eq!(it.open_edit(job), None);
        }
    }
}

#[test]
fn an_open_or_dismissed_correction_does_not_turn_the_next_edit_into_a_new_job() {
    for is_dismissed in [false, true] {
        let mut steps = vec![edited(&step("pay", &[])), step("mail", &["pay"])];
        let (mut it, job) = half_done(NEWEST, 0);
        it.apply_job(&in_groups(0, steps.clone()));
        it.work_off(job, "");
        if is_dismissed {
            it.dismiss_edit(job);
        }
        steps.push(step("audit", &["mail"]));
        assert_eq!(it.apply_job(&in_groups(0, steps)).job, Some(job));
        assert_eq!(it.work_off(job, ""), ["audit"][..usize::from(is_dismissed)]);
        assert_eq!(it.open_edit(job).is_none(), is_dismissed);
    }
}

#[test]
fn an_edit_after_a_termination_waits_until_it_is_retried_dismissed_or_undone() {
    for choice in ["retry", "dismiss", "undo"] {
        let (mut it, job) = half_done(NEWEST, 1);
        let run = RunId { job, number: 0 };
        it.run(terminate(run));
        it.work_off(job, "");
        it.apply_job(&in_groups(1, audited_payout()));
        assert!(!it.is_active(job) && it.open_edit(job).is_some());
        match choice {
            "retry" => _ = it.retry(run, StepChoices::default()),
            "dismiss" => it.dismiss_edit(job),
            _ => drop(it.apply_job(&in_groups(1, payout()))),
        }
        assert_eq!(it.work_off(job, ""), ["mail", "audit"][..if choice == "retry" { 2 } else { 0 }]);
        assert_eq!(it.open_edit(job), None);
    }
}

#[test]
fn a_step_that_moves_into_a_successful_group_is_not_repeated() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&in_groups(0, vec![group(payout()), step("audit", &["group"])]));
    it.work_off(job, "");
    it.apply_job(&in_groups(0, vec![group(audited_payout())]));
    let (run, edit) = it.open_edit(job).unwrap();
    let retry = it.retry(run, StepChoices { rerun: Vec::new(), skip: edit.doubtful_steps });
    assert!(it.work_off(job, "").is_empty());
    assert_eq!(it.final_state(retry), FinalState::Succeeded);
}

#[test]
fn a_new_step_does_not_use_the_approval_inside_a_successful_group() {
    let steps = |last: &[Step]| {
        let approve = Step { kind: None, approval: true, ..step("approve", &[]) };
        in_groups(1, [&[approve, step("pay", &["approve"])][..], last].concat())
    };
    let mut it = Fixture::with_tracker();
    let job = it.create(&steps(&[]));
    it.wait(1);
    let waiting = it.rows().into_iter().find_map(|(key, row)| match (key, row) {
        (Key::Active(run), Row::Active(live)) if live.awaits_approval() => Some(run.job),
        _ => None,
    });
    it.run(Command::Resume(operation(waiting.unwrap())));
    assert_eq!(it.work_off(job, ""), ["pay"]);
    it.apply_job(&steps(&[step("refund", &["approve"])]));
    assert!(!it.is_active(job));
    assert!(it.open_edit(job).unwrap().1.reason.contains("approval"));
}

#[test]
fn a_cancel_withdraws_an_edit_and_a_suspension_holds_its_retry() {
    for is_cancelled in [true, false] {
        let (mut it, job) = half_done(NEWEST, 0);
        let push = it.only_push();
        it.apply_job(&in_groups(0, audited_payout()));
        it.run(if is_cancelled { cancel(job) } else { Command::suspend(operation(job)) });
        it.end_execution(&push, Action::ExecuteSuccess);
        it.wait(1);
        assert!(it.dispatch().is_empty());
        it.run(Command::Resume(operation(job)));
        assert_eq!(it.work_off(job, ""), ["audit"][..usize::from(!is_cancelled)]);
        assert_eq!(it.open_edit(job), None);
    }
}

#[test]
fn the_end_of_a_suspension_releases_the_retry_of_an_edit() {
    let (mut it, job) = half_done(NEWEST, 0);
    let push = it.only_push();
    it.apply_job(&in_groups(0, audited_payout()));
    it.suspend_for(job, 10);
    it.end_execution(&push, Action::ExecuteSuccess);
    it.wait(1);
    assert!(it.dispatch().is_empty());
    it.wait(9);
    assert_eq!(it.work_off(job, ""), ["audit"]);
}

#[test]
fn unrelated_steps_that_are_applied_during_a_run_start_from_the_beginning() {
    let (mut it, job) = half_done(NEWEST, 0);
    it.apply_job(&in_groups(0, vec![step("export", &[])]));
    assert_eq!(it.work_off(job, ""), ["mail", "export"]);
}

#[test]
fn reordered_keys_are_no_new_work_during_a_run_or_after_a_purge() {
    let shapes = |json: &'static str| {
        [
            JobSpec { payload: json.into(), ..real_time() },
            in_groups(1, vec![Step { payload: Some(json.into()), ..step("pay", &[]) }]),
        ]
    };
    let [sorted, unsorted] = [r#"{"amount": 5, "to": "ann"}"#, r#"{"to": "ann", "amount": 5}"#].map(shapes);
    for (old, new) in sorted.iter().zip(&unsorted).chain(unsorted.iter().zip(&sorted)) {
        let mut it = Fixture::with_tracker();
        let job = it.create(old);
        it.wait(1);
        let push = it.only_push();
        it.apply_job(new);
        it.end_execution(&push, Action::ExecuteSuccess);
        assert!(!it.is_active(job) && it.open_edit(job).is_none());
        it.purge(job);
        assert_eq!(it.apply_job(old).outcome, ApplyOutcome::Ended);
    }
}

#[test]
fn the_first_apply_after_an_upgrade_reruns_nothing() {
    let unsorted = Step { payload: Some(r#"{"to":"ann","amount":5}"#.into()), ..step("pay", &[]) };
    let spec = JobSpec { payload: r#"{"b":1,"a":2}"#.into(), ..in_groups(1, vec![unsorted]) };
    for is_purged in [false, true] {
        let mut it = Fixture::with_tracker_at(PLANS);
        let job = it.create(&spec);
        it.work_off(job, "");
        if is_purged {
            it.purge(job);
        }
        it.raise_level(NEWEST);
        assert_eq!(it.apply_job(&spec).outcome, ApplyOutcome::Ended);
        assert_eq!(it.apply_without_writes(&spec), ApplyOutcome::Ended);
    }
}
