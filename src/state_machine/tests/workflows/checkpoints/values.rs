//! Results and cursors: what keeps them, what clears them, and their limits.

use raftsman_domain::checkpoint::limits::{NAMES_MAX, VALUE_BYTES_MAX};
use raftsman_domain::{Action, JobPatch, JobSpec};

use super::{Operation, assert_rejected, cursor, receive, result, wait, write};
use crate::fixture::Fixture;
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, group, plain_job};
use crate::tests::workflows::{job, name, step};
use crate::{ReadRows, Reply};

#[test]
fn result_survives_a_lost_worker_which_is_then_fenced() {
    let (mut it, _, first) = Fixture::executing(plain_job("a"));
    it.write(&first, "charge", result("first"));
    it.lose_tracker();
    it.reopen();
    let second = it.only_push();
    assert_eq!((first.has_checkpoints, second.has_checkpoints), (false, true));
    assert_rejected(&it.try_write(&first, "ship", result("stale")), "has ended");
    assert_eq!(it.write(&second, "charge", result("second")).value, "first");
    assert_rejected(&it.try_write(&second, "charge", cursor(1, 1)), "it is a result");
}

#[test]
fn delayed_save_does_not_overwrite_a_newer_cursor() {
    let (mut it, _, push) = Fixture::executing(plain_job("a"));
    it.write(&push, "line", cursor(20, 2));
    assert_eq!(it.write(&push, "line", cursor(10, 1)).value, "20");
    assert_eq!(it.write(&push, "line", cursor(3, 3)).value, "3");
}

#[test]
fn only_reclaims_since_the_last_changed_checkpoint_count() {
    let (mut it, run, mut push) = Fixture::executing(plain_job("a"));
    let reclaims_max = u64::from(it.machine.tables().meta().limits.reclaims_max);
    for line in 1..=2 * reclaims_max {
        it.write(&push, "line", cursor(line, line));
        it.lose_tracker();
        push = it.only_push();
        assert!(!it.machine.tables().indexes().has_suspect(it.session()));
    }
    for repeat in 1..=reclaims_max {
        it.write(&push, "line", cursor(2 * reclaims_max, 2 * reclaims_max + repeat));
        it.lose_tracker();
        push = it.dispatch().pop().unwrap_or(push);
    }
    assert_eq!(it.final_state(run), FinalState::Dead);
}

#[test]
fn limits_reject_a_write_and_keep_the_others() {
    let (mut it, _, push) = Fixture::executing(plain_job("a"));
    let large = || Operation::Result(vec![7; VALUE_BYTES_MAX].into());
    let replies = it.entry((0..64).map(|number| write(&push, &number.to_string(), large())).collect());
    assert!(matches!(replies[62], Reply::Checkpointed(_)));
    assert_rejected(&replies[63], "would exceed 4 MiB");
    let replies =
        it.entry((0..=NAMES_MAX).map(|number| write(&push, &number.to_string(), result(""))).collect());
    assert!(matches!(replies[999], Reply::Checkpointed(_)));
    assert_rejected(&replies[1000], "maximum of 1000");
    assert_eq!(it.write(&push, "0", result("")).value.len(), VALUE_BYTES_MAX);
}

#[test]
fn manual_retry_continues_unless_it_is_from_the_start_or_follows_a_success() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.write(&push, "charge", result("first"));
    it.complete(&push, Action::ExecuteException);
    // A retry that never starts leaves the checkpoints to the next one, whichever of the two runs that names.
    it.retry(run, StepChoices::default());
    it.run(cancel(run.job));
    let withdrawn = it.retry(run, StepChoices::default());
    it.run(cancel(run.job));
    let retry = it.retry(withdrawn, StepChoices::default());
    let push = it.only_push();
    assert_eq!(push.checkpoint_scope, Some(run.to_string()));
    assert_eq!(it.write(&push, "charge", result("second")).value, "first");
    it.complete(&push, Action::ExecuteException);
    assert_rejected(&it.try_retry(run, StepChoices::default()), &format!("run {retry} has continued"));
    it.retry_from_start(retry);
    for _ in 0..2 {
        let push = it.only_push();
        assert_eq!((push.has_checkpoints, &push.checkpoint_scope), (false, &None));
        it.write(&push, "charge", result("third"));
        it.complete(&push, Action::ExecuteSuccess);
        it.retry(push.run, StepChoices::default());
    }
}

#[test]
fn update_changes_the_options_but_not_the_input_of_a_run_with_checkpoints() {
    for is_parked in [false, true] {
        let (mut it, run, push) = Fixture::executing(JobSpec { payload: "old".into(), ..plain_job("a") });
        let kind = Some("other".parse().unwrap());
        let patch = JobPatch { payload: Some("new".into()), kind, priority: Some(7), ..JobPatch::default() };
        if !is_parked {
            it.update(run.job, patch.clone());
        }
        it.park(&push, "pause", wait(5));
        it.update(run.job, patch);
        it.wait(5);
        let spec = it.only_push().spec;
        assert_eq!((&spec.payload[..], spec.kind.as_str(), spec.priority), (&b"old"[..], "plain", 7));
        assert_eq!(it.machine.tables().spec_of(run, &it.active(run).unwrap()).unwrap(), Some(spec));
    }
}

#[test]
fn workflow_retry_keeps_the_checkpoints_of_a_child_until_a_rerun_and_retention_removes_them() {
    let (mut it, run, first) = Fixture::executing(job(vec![step("a", &[])]));
    it.entry((0..40).map(|number| write(&first, &number.to_string(), result("first"))).collect());
    it.complete(&first, Action::ExecuteException);
    let retry = it.retry(run, StepChoices::default());
    let second = it.only_push();
    assert_eq!((second.has_checkpoints, &second.checkpoint_scope), (true, &first.checkpoint_scope));
    assert_eq!(it.write(&second, "0", result("second")).value, "first");
    it.complete(&second, Action::ExecuteException);
    it.retry(retry, StepChoices { rerun: vec![name("a")], skip: Vec::new() });
    let third = it.only_push();
    assert!(!third.has_checkpoints && third.checkpoint_scope != first.checkpoint_scope);
    it.complete(&third, Action::ExecuteSuccess);
    (0..3).for_each(|_| it.wait(40 * 24 * 3600));
    assert_eq!(it.tree_rows(), 0);
}

#[test]
fn feedback_has_the_input_that_the_run_kept() {
    let spec = JobSpec { need_feedback: true, submit_node_group: Some(group()), ..plain_job("a") };
    let (mut it, run, push) = Fixture::executing(spec);
    it.park(&push, "pause", wait(5));
    it.update(run.job, JobPatch { kind: Some("other".parse().unwrap()), ..JobPatch::default() });
    it.wait(5);
    it.finish(run);
    assert_eq!(it.machine.tables().feedback_row(&group(), run).unwrap().unwrap().kind.as_str(), "plain");
}

#[test]
fn rerun_discards_only_the_named_checkpoint() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.write(&push, "charge", result("first"));
    it.signal(run, "go", "malformed");
    it.write(&push, "go", receive());
    it.complete(&push, Action::ExecuteFailed);
    let rerun = |text| StepChoices { rerun: vec![name(text)], skip: Vec::new() };
    assert_rejected(&it.try_retry(run, rerun("typo")), "has no checkpoint typo");
    it.retry(run, rerun("go"));
    let push = it.only_push();
    assert_eq!(push.checkpoint_scope, Some(run.to_string()));
    assert_eq!(it.write(&push, "charge", result("second")).value, "first");
    it.begin_wait(&push, "go", receive());
}
