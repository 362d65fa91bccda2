//! The revision history: its content, its bound, its removal and its feature level.

use raftsman_domain::{JobId, JobSpec, OnConflict};

use super::access::{actor, audited};
use super::{apply, cron, priority, set, submit, with_priority, with_secret};
use crate::fixture::Fixture;
use crate::schema::level::{EXTENSIONS, NEWEST};
use crate::tests::helpers::{operation, update};
use crate::{Command, Key, ReadRows};

fn retained(it: &Fixture, job: JobId) -> Vec<u32> {
    let number = |(key, _)| match key {
        Key::Revision(of, revision) if of == job => Some(revision),
        _ => None,
    };
    it.rows().into_iter().filter_map(number).collect()
}

#[test]
fn each_kind_of_change_records_its_caller_and_the_previous_specification() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&cron());
    it.run(audited("ann", update(job, priority(1))));
    let mut replacement = JobSpec { on_conflict: OnConflict::Replace, ..with_priority(&cron(), 2) };
    replacement.extension.actor = Some(Box::new(actor("bob")));
    it.run(submit(&replacement));
    it.run(audited("ci", apply(&[&cron()])));
    it.update(job, priority(3));
    let expected = [
        (2, "ann", "by hand", None, 100),
        (3, "bob", "replaced by a submit", None, 1),
        (4, "ci", "abc123", Some(set("files")), 2),
        (5, "", "by hand", None, 100),
    ];
    for (revision, by, reason, set, priority) in expected {
        let row = it.machine.tables().revision(job, revision).unwrap().unwrap();
        assert_eq!(
            (row.by.as_str(), row.reason.as_str(), &row.set, row.previous.priority),
            (by, reason, &set, priority)
        );
    }
}

#[test]
fn a_rotated_secret_is_named_but_not_retained() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&with_secret(&cron(), "old"));
    it.apply_job(&with_secret(&cron(), "new"));
    let row = it.machine.tables().revision(job, 2).unwrap().unwrap();
    assert_eq!(row.changed_secrets, ["key"]);
    assert_eq!(row.previous.secret_params.reveal()["key"], "");
}

#[test]
fn the_last_twenty_changes_are_retained_until_the_job_is_deleted() {
    let mut it = Fixture::with_tracker();
    let job = it.submit_new(&cron());
    (1..=25).for_each(|value| it.update(job, priority(value)));
    assert_eq!(retained(&it, job), (7..=26).collect::<Vec<u32>>());
    it.run(Command::Delete(operation(job)));
    assert!(retained(&it, job).is_empty());
}

#[test]
fn nothing_new_is_written_before_the_feature_level_is_raised() {
    let mut it = Fixture::with_tracker_at(EXTENSIONS);
    let job = it.submit_new(&cron());
    it.update(job, priority(1));
    it.run(submit(&JobSpec { on_conflict: OnConflict::Replace, ..cron() }));
    it.run_without_writes(apply(&[&cron()]));
    assert!(retained(&it, job).is_empty());
    it.raise_level(NEWEST);
    it.update(job, priority(2));
    assert_eq!(retained(&it, job), [4]);
}
