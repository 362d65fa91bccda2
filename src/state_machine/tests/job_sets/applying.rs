//! What applying a definition does to active, ended, edited, moved and deleted jobs.

use raftsman_domain::{Action, JobSpec, JobType, OnConflict, Schedule, TaskId, Timestamp, TraceContext};

use super::{
    MINUTE_MS, START_MS, apply, apply_keeping_secret, cron, definitions, described, every_minute, group,
    only_result, priority, real_time, results, set, trigger_at, with_priority, with_secret,
};
use crate::fixture::Fixture;
use crate::rules::job_set::plan_job;
use crate::schema::command::{DeleteGroup, JobPlan, Plan};
use crate::schema::job_set::ApplyOutcome::{Created, Ended, Refused, Unchanged, Updated};
use crate::schema::job_set::{ApplyJobs, ApplyRefusal};
use crate::tests::helpers::{cancel, operation};
use crate::{Command, Key, Reply};

#[test]
fn joining_a_set_writes_only_the_membership_and_applying_again_writes_nothing() {
    let mut it = Fixture::with_tracker();
    let trace = Some(TraceContext { traceparent: "00-1".into(), tracestate: String::new() });
    let job = it.submit_new(&JobSpec {
        on_conflict: OnConflict::Replace,
        trace,
        submitted_by: "ci".into(),
        ..cron()
    });
    let command = definitions(&[&cron()]);
    let needs_write = |it: &Fixture| {
        plan_job(it.machine.tables(), &command.set, &command.jobs[0], false).unwrap().needs_write
    };
    let before = it.rows();
    assert!(needs_write(&it));
    let result = it.apply_job(&cron());
    assert_eq!((result.outcome, result.job, result.revision, result.joined), (Unchanged, Some(job), 1, true));
    let mut written = it.rows();
    written.retain(|row| !before.contains(row));
    assert!(matches!(written[..], [(Key::SetMember(..), _)]), "{written:?}");
    assert!(!needs_write(&it));
    assert_eq!(it.apply_without_writes(&cron()), Unchanged);
}

#[test]
fn one_refusal_leaves_all_jobs_unchanged() {
    let mut it = Fixture::with_tracker();
    let other = JobSpec { task_id: TaskId::new("other").unwrap(), ..cron() };
    let command = ApplyJobs { set: set("theirs"), ..definitions(&[&other, &cron()]) };
    it.create(&cron());
    let refused = results(it.run_without_writes(Command::ApplyJobs(command.clone())));
    assert_eq!((&refused[0].outcome, refused[0].job), (&Created, None));
    assert_eq!(refused[1].outcome, Refused(ApplyRefusal::OtherSet(set("files"))));
    let taken = results(it.run(Command::ApplyJobs(ApplyJobs { take_over: true, ..command })));
    assert_eq!((&taken[0].outcome, &taken[1].outcome, taken[1].joined), (&Created, &Unchanged, true));
    assert_eq!(it.apply_without_writes(&cron()), Refused(ApplyRefusal::OtherSet(set("theirs"))));
}

#[test]
fn duplicate_keys_are_refused() {
    let refused = results(Fixture::with_tracker().run_without_writes(apply(&[&cron(), &real_time()])));
    assert!(matches!(refused[1].outcome, Refused(ApplyRefusal::Invalid(_))), "{refused:?}");
}

#[test]
fn a_revision_keeps_due_runs_retries_and_the_grid() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&every_minute());
    it.run(Command::Tick);
    assert_eq!(it.apply_job(&with_priority(&every_minute(), 1)).outcome, Updated);
    let first = it.only_push();
    assert_eq!((first.due.as_millis(), first.spec.priority), (START_MS, 1));
    it.end_execution(&first, Action::ExecuteLater);
    assert_eq!(it.apply_job(&with_priority(&every_minute(), 2)).revision, 3);
    assert!(it.dispatch().is_empty());
    it.advance_ms(1000);
    let retry = it.succeed();
    assert_eq!((retry.run, retry.attempt, retry.spec.priority), (first.run, 2, 2));
    it.now = Timestamp::from_millis(START_MS + MINUTE_MS);
    let next = it.only_push();
    assert_eq!((next.run.job, next.due.as_millis()), (job, it.now.as_millis()));
}

#[test]
fn a_revision_keeps_a_plan_in_flight_and_a_suspension() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&cron());
    it.apply_job(&with_priority(&cron(), 1));
    let plan = JobPlan {
        job,
        revision: 1,
        after: Timestamp::from_millis(START_MS),
        resumed: None,
        suspended: None,
        skipped: None,
        scheduled_times: vec![Timestamp::from_millis(START_MS + MINUTE_MS)],
        ended: false,
        extension: Default::default(),
    };
    assert_eq!(it.run(Command::Plan(Plan { jobs: vec![plan] })), Reply::Done);
    it.run(Command::suspend(operation(job)));
    for spec in [cron(), real_time()] {
        let result = it.apply_job(&spec);
        assert_eq!((result.outcome, result.suspended), (Updated, true));
        assert!(it.dispatch().is_empty());
    }
}

#[test]
fn a_definition_without_a_first_time_keeps_one_that_has_passed() {
    let mut it = Fixture::with_tracker();
    let mut spec = every_minute();
    let Schedule::Repeat(repeat) = &mut spec.schedule else { panic!() };
    repeat.first = Some(Timestamp::from_millis(START_MS));
    let job = it.submit_new(&spec);
    it.succeed();
    it.advance_ms(1000);
    assert_eq!(it.apply_job(&every_minute()).outcome, Unchanged);
    assert_eq!(it.apply_job(&described(&every_minute())).outcome, Updated);
    assert_eq!(it.job(job).spec.schedule, spec.schedule);
    assert!(it.dispatch().is_empty());
}

#[test]
fn the_job_type_changes_only_while_no_run_is_due_executing_or_retrying() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&every_minute());
    let busy = Refused(ApplyRefusal::TypeChangeWhileBusy);
    assert_eq!(it.apply_without_writes(&cron()), busy);
    let push = it.only_push();
    assert_eq!(it.apply_without_writes(&cron()), busy);
    it.end_execution(&push, Action::ExecuteLater);
    assert_eq!(it.apply_without_writes(&cron()), busy);
    it.advance_ms(1000);
    it.succeed();
    assert_eq!(it.apply_job(&cron()).outcome, Updated);
    assert_eq!(it.job(job).spec.job_type(), JobType::Cron);
}

#[test]
fn an_ended_job_is_created_again_only_if_what_runs_has_changed() {
    let mut it = Fixture::with_tracker();
    let spec = with_secret(&trigger_at(START_MS - 1), "old");
    let job = it.create(&spec);
    it.succeed();
    assert_eq!(it.apply_without_writes(&spec), Ended);
    it.purge(job);
    assert_eq!(it.apply_without_writes(&described(&with_secret(&spec, "new"))), Ended);
    let without_value = apply_keeping_secret(&trigger_at(START_MS - 1));
    assert_eq!(only_result(it.run_without_writes(without_value)).outcome, Ended);
    assert_eq!(it.apply_job(&with_priority(&spec, 1)).outcome, Ended);
    assert_ne!(it.create(&JobSpec { payload: "new".into(), ..spec }), job);
}

#[test]
fn a_job_that_ends_after_a_change_of_metadata_or_a_manual_edit_stays_ended() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&real_time());
    assert_eq!(it.apply_job(&described(&real_time())).outcome, Updated);
    it.update(job, priority(1));
    it.succeed();
    assert_eq!(it.apply_without_writes(&described(&real_time())), Ended);
    // The files catch up with the manual edit.
    assert_eq!(it.apply_job(&with_priority(&real_time(), 1)).outcome, Ended);
    it.purge(job);
    assert_eq!(it.apply_without_writes(&with_priority(&real_time(), 1)), Ended);
}

#[test]
fn an_ended_job_that_is_no_member_is_compared_with_its_specification() {
    let mut it = Fixture::with_tracker();
    let job = it.submit_new(&cron());
    it.run(cancel(job));
    let result = it.apply_job(&cron());
    assert_eq!((result.outcome, result.job, result.joined), (Ended, Some(job), true));
    it.purge(job);
    assert_eq!(it.apply_without_writes(&cron()), Ended);
}

#[test]
fn a_manual_run_does_not_revive_the_definition_of_an_ended_job() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&cron());
    it.run(cancel(job));
    it.run(Command::trigger(operation(job)));
    assert_eq!(it.apply_without_writes(&described(&cron())), Ended);
    let changed = JobSpec { payload: "new".into(), ..cron() };
    assert!(matches!(it.apply_without_writes(&changed), Refused(ApplyRefusal::Invalid(_))));
    it.succeed();
    assert_ne!(it.create(&changed), job);
}

#[test]
fn a_job_that_is_being_cancelled_is_not_revised() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&every_minute());
    it.only_push();
    it.run(cancel(job));
    assert_eq!(it.apply_without_writes(&every_minute()), Ended);
    let changed = JobSpec { payload: "new".into(), ..every_minute() };
    assert_eq!(it.apply_without_writes(&changed), Refused(ApplyRefusal::BeingCancelled));
}

#[test]
fn a_later_trigger_time_is_not_lost_on_a_job_that_has_started() {
    let mut it = Fixture::with_tracker();
    it.create(&trigger_at(START_MS));
    let (push, later) = (it.only_push(), trigger_at(START_MS + MINUTE_MS));
    assert!(matches!(it.apply_without_writes(&later), Refused(ApplyRefusal::Invalid(_))));
    it.end_execution(&push, Action::ExecuteSuccess);
    it.create(&later);
}

#[test]
fn a_job_that_reuses_the_key_is_the_one_that_is_compared() {
    let mut it = Fixture::with_tracker();
    let first = it.create(&cron());
    it.run(cancel(first));
    let second = it.submit_new(&with_priority(&cron(), 1));
    let result = it.apply_job(&cron());
    assert_eq!((result.outcome, result.job), (Updated, Some(second)));
}

#[test]
fn a_moved_job_is_moved_back_if_its_key_is_free() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&cron());
    it.move_away(job);
    let usurper = it.submit_new(&cron());
    assert!(matches!(it.apply_without_writes(&cron()), Refused(ApplyRefusal::Invalid(_))));
    it.run(cancel(usurper));
    let result = it.apply_job(&cron());
    assert_eq!((result.outcome, result.job), (Updated, Some(job)));
    assert_eq!(it.job(job).spec.node_group, group("trade"));
}

#[test]
fn a_moved_job_stays_where_another_definition_wants_it() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&cron());
    it.move_away(job);
    let both = results(it.run(apply(&[&cron(), &JobSpec { node_group: group("stock"), ..cron() }])));
    assert_eq!((&both[0].outcome, &both[1].outcome, both[1].job), (&Created, &Unchanged, Some(job)));
}

#[test]
fn a_deleted_job_is_created_again_unless_it_had_ended() {
    let mut it = Fixture::with_tracker();
    let first = it.create(&cron());
    it.run(Command::Delete(operation(first)));
    let second = it.create(&cron());
    it.move_away(second);
    it.run(Command::Delete(operation(second)));
    let third = it.create(&cron());
    it.run(cancel(third));
    it.run(Command::Delete(operation(third)));
    assert_eq!(it.apply_without_writes(&cron()), Ended);
}

#[test]
fn deleting_a_node_group_does_not_repeat_its_ended_jobs() {
    let mut it = Fixture::with_tracker();
    let spec = JobSpec { node_group: group("stock"), ..real_time() };
    let job = it.create(&spec);
    it.run(cancel(job));
    it.purge(job);
    assert_eq!(it.run(Command::DeleteGroup(DeleteGroup { node_group: group("stock") })), Reply::Done);
    assert_eq!(it.apply_without_writes(&spec), Ended);
}

#[test]
fn a_secret_without_a_value_keeps_the_stored_one() {
    let mut it = Fixture::with_tracker();
    let missing = only_result(it.run_without_writes(apply_keeping_secret(&cron())));
    assert_eq!(missing.outcome, Refused(ApplyRefusal::MissingSecret("key".into())));
    let job = it.create(&with_secret(&cron(), "old"));
    assert_eq!(only_result(it.run_without_writes(apply_keeping_secret(&cron()))).outcome, Unchanged);
    assert_eq!(only_result(it.run(apply_keeping_secret(&described(&cron())))).outcome, Updated);
    assert_eq!(it.job(job).spec.secret_params.reveal()["key"], "old");
    assert_eq!(it.apply_job(&described(&with_secret(&cron(), "new"))).outcome, Updated);
}

/// Stored hashes are compared with new ones, so a different value would repeat every job that has ended.
#[test]
fn the_definition_hash_never_changes() {
    let specs = [real_time(), with_secret(&cron(), "s"), every_minute(), trigger_at(START_MS)];
    let hashes = specs.map(|spec| crate::rules::job_set::definition_hash(&spec));
    assert_eq!(
        hashes,
        [13033223957670273938, 17246440433181856947, 11523153908177032366, 3193182740688480857]
    );
}
