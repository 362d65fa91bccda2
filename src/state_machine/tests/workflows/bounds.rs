//! Tests that one entry does a bounded part of a large fan-out, that later entries do the rest, and that a plain job does
//! not pay for the fields of workflows.

use raftsman_domain::{Action, Children, JobSpec, Step, Timestamp};

use super::{fan_out, job, step, steps_of};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::command::Complete;
use crate::tests::helpers::{cancel, completion, plain_job};

/// The budget of the advance pass in unit tests, and room for the rows of the command itself.
const ROWS_MAX: usize = 256 + 32;

/// Ticks while the advance pass has work, and returns the rows and bytes that each entry wrote.
fn tick_until_idle(it: &mut Fixture) -> Vec<(usize, usize)> {
    let mut written = vec![reopen(it)];
    while it.machine.tables().indexes().next_due() == Some(Timestamp::ZERO) {
        assert!(written.len() < 100, "the advance pass does not finish");
        it.run(Command::Tick);
        written.push(reopen(it));
    }
    written
}

/// Returns the number of rows and bytes that were flushed.
fn reopen(it: &mut Fixture) -> (usize, usize) {
    let Some(buffer) = it.flush() else { return (0, 0) };
    it.reopen();
    (buffer.len(), buffer.encoded().filter_map(|(_, row)| row).map(|row| row.len()).sum())
}

#[test]
fn creating_and_cancelling_children_writes_a_bounded_number_of_rows() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![fan_out("map", Children::Shards(300))]));
    let mut written = tick_until_idle(&mut it);
    assert_eq!(it.progress(root).steps[0].active, 300);
    it.run(cancel(root.job));
    written.extend(tick_until_idle(&mut it));
    assert!(it.active(root).is_none());
    assert!(written.iter().all(|(rows, _)| *rows <= ROWS_MAX), "{written:?}");
}

#[test]
fn creating_children_writes_a_bounded_number_of_bytes() {
    const PAYLOAD_BYTES: usize = 200_000;
    let mut it = Fixture::with_tracker();
    let map = Step { payload: Some(vec![7; PAYLOAD_BYTES].into()), ..fan_out("map", Children::Shards(24)) };
    let root = it.submit(job(vec![map]));
    let written = tick_until_idle(&mut it);
    assert_eq!(it.progress(root).steps[0].active, 24);
    // The first entry also stores the job and its definition.
    assert!(written.iter().all(|(_, bytes)| *bytes <= (1 << 20) + 4 * PAYLOAD_BYTES), "{written:?}");
}

#[test]
fn a_large_fan_out_uses_all_trackers_and_leaves_room_for_other_jobs() {
    let mut it = Fixture::with_tracker();
    let second = it.connect("w2");
    let root = it.submit(job(vec![fan_out("map", Children::Shards(300)), step("reduce", &["map"])]));
    let other = it.submit(JobSpec { task_id: plain_job("other").task_id, ..job(vec![step("small", &[])]) });
    assert_eq!(it.progress(other).steps[0].active, 1);
    assert!(it.progress(root).steps[0].next < 300);
    let elsewhere = it.dispatch_on(second);
    assert_eq!(steps_of(&elsewhere), ["map"; 64]);
    let results = elsewhere.iter().map(|push| completion(push, Action::ExecuteSuccess)).collect();
    it.run(Command::Complete(Complete { results }));
    let rest = it.finish(root);
    assert_eq!(rest.len(), 300 - 64 + 2);
    assert_eq!(steps_of(&rest).last(), Some(&"reduce"));
}

#[test]
fn plain_job_allocates_no_extension() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(plain_job("plain"));
    let push = it.dispatch().remove(0);
    assert!(push.spec.extension.allocated().is_none());
    assert!(it.active(run).unwrap().extension.allocated().is_none());
    it.complete(&push, Action::ExecuteSuccess);
    assert!(it.ended(run).extension.allocated().is_none());
}
