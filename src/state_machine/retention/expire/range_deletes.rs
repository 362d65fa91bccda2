//! Purges adjacent jobs with range deletes. When thousands of jobs are purged, this avoids one write per job,
//! and compaction does not have to merge thousands of tombstones. It works because most jobs run once and end
//! roughly in submission order.
//!
//! A range ends at any job that is retained or that has more than one run and a task key. Isolated jobs are
//! deleted individually.

use std::collections::BTreeSet;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, TaskId};

use crate::ReadRows;
use crate::lifecycle::active;
use crate::schema::key::Key;
use crate::schema::level::BATCH_PURGE;
use crate::schema::limits::RANGE_DELETE_ROWS_MIN;
use crate::schema::row::JobHead;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::threshold::Threshold;

/// The maximum number of jobs with additional rows to look for. Each one can cost a separate seek.
const OBSTACLES_MAX: usize = 64;
/// The average size from which runs count as large. It is small in tests so that their runs reach it.
const LARGE_RUN_BYTES_MIN: Threshold = Threshold { normal: 16 << 10, small: 310 };

/// Purges with range deletes, where possible, the jobs whose only runs are in `runs`. Returns the other runs,
/// sorted. `with_lines` holds those of their jobs that still have lines in the job log, if that is known.
pub(super) fn purge_jobs(
    change: &mut Change<'_>,
    mut runs: Vec<RunId>,
    with_lines: Option<&BTreeSet<JobId>>,
) -> Result<Vec<RunId>, BaseError> {
    runs.sort_unstable();
    let (Some(first), Some(last)) = (runs.first(), runs.last()) else { return Ok(runs) };
    // Extend the range to the next existing job, so that the ranges of consecutive commands merge.
    let after = change.scan(&Key::Job(last.job.next()), &Key::Job(JobId(Position::MAX)), 1)?;
    let end = if let Some((Key::Job(id), _)) = after.first() { *id } else { last.job.next() };
    let (obstacles, end) = find_obstacles(change, first.job, end, with_lines)?;
    let limit = 2 * runs.len();
    let jobs = change.job_heads(first.job, end, limit)?;
    let (is_complete, mut seen) = (jobs.len() < limit, first.job);
    let (mut adjacent, mut runs) = (AdjacentJobs::default(), runs.into_iter().peekable());
    for (id, job) in jobs {
        if let Some(obstacle) = obstacles.range(seen..=id).next() {
            adjacent.end_range_at(change, *obstacle)?;
        }
        seen = id.next();
        // These runs belong to deleted jobs, which have no job row.
        adjacent.others.extend(std::iter::from_fn(|| runs.next_if(|run| run.job < id)));
        let run = runs.next_if(|run| run.job == id);
        let is_only = runs.peek().is_none_or(|run| run.job != id) && !obstacles.contains(&id);
        match run {
            Some(run) if is_only && active::had_only_run(&job, run.number) => adjacent.jobs.push((run, job)),
            Some(_) | None => {
                adjacent.end_range_at(change, id)?;
                adjacent.others.extend(run);
            }
        }
    }
    let end = obstacles.range(seen..).next().map_or(end, |obstacle| end.min(*obstacle));
    adjacent.end_range_at(change, if is_complete { end } else { seen })?;
    let AdjacentJobs { mut others, tasks, .. } = adjacent;
    others.extend(runs);
    others.sort_unstable();
    free_task_keys(change, tasks)?;
    Ok(others)
}

/// Collects a sequence of adjacent jobs, and holds the results of the earlier sequences.
#[derive(Default)]
struct AdjacentJobs {
    jobs: Vec<(RunId, JobHead)>,
    /// The task keys of purged jobs, which still have to be freed.
    tasks: Vec<Task>,
    /// The runs that cannot be removed by a range delete.
    others: Vec<RunId>,
}

type Task = (NodeGroup, TaskId, JobId);

impl AdjacentJobs {
    /// Ends the current sequence. No other job may exist between its last job and `end`.
    fn end_range_at(&mut self, change: &mut Change<'_>, end: JobId) -> Result<(), BaseError> {
        if self.jobs.len() < RANGE_DELETE_ROWS_MIN.get() {
            self.others.extend(self.jobs.drain(..).map(|(run, _)| run));
            return Ok(());
        }
        delete_job_range(change, self.jobs[0].0.job, end)?;
        self.tasks.extend(self.jobs.drain(..).map(|(run, job)| (job.node_group, job.task_id, run.job)));
        Ok(())
    }
}

/// Deletes the jobs in `from..to` and their run history, and releases their trees.
pub(super) fn delete_job_range(change: &mut Change<'_>, from: JobId, to: JobId) -> Result<(), BaseError> {
    let first_run = |job| Key::History(RunId { job, number: 0 });
    change.delete_range(Key::Job(from), Key::Job(to));
    change.delete_range(first_run(from), first_run(to));
    change.release_trees_in(from, to)
}

/// Covers the rows of purged runs and their jobs with range deletes if the runs, which had a total size of `bytes`, were large.
///
/// RocksDB assumes that a single tombstone frees an average row, so it would compact large rows away only after gigabytes had
/// accumulated. It measures what a range frees.
pub(super) fn cover_large_rows(change: &mut Change<'_>, runs: &[RunId], bytes: u64) -> Result<(), BaseError> {
    if bytes < (LARGE_RUN_BYTES_MIN.get() * runs.len()) as u64 {
        return Ok(());
    }
    for run in runs {
        if !run.is_whole() {
            change.delete_range(Key::History(*run), Key::History(RunId { number: run.number + 1, ..*run }));
        }
        if !change.has(&Key::Job(run.job))? {
            change.delete_range(Key::Job(run.job), Key::Job(run.job.next()));
        }
    }
    Ok(())
}

/// Finds the jobs from `first` on that have additional rows (log lines or a deletion marker). Also returns
/// the id up to which the set is complete, which is at most `end`.
fn find_obstacles(
    change: &Change<'_>,
    first: JobId,
    mut end: JobId,
    with_lines: Option<&BTreeSet<JobId>>,
) -> Result<(BTreeSet<JobId>, JobId), BaseError> {
    let deleted = change.scan(&Key::Deleted(first), &Key::Deleted(end), OBSTACLES_MAX)?;
    let deleted =
        deleted.iter().filter_map(|(key, _)| if let Key::Deleted(job) = key { Some(*job) } else { None });
    let mut found: BTreeSet<JobId> = deleted.collect();
    if found.len() == OBSTACLES_MAX {
        end = found.last().map_or(end, |last| *last);
    }
    if let Some(with_lines) = with_lines {
        found.extend(with_lines);
        return Ok((found, end));
    }
    let first_line = |job| Key::JobLog(RunId { job, number: 0 }, Position::MIN);
    let mut from = first;
    for _ in 0..OBSTACLES_MAX {
        let lines = change.scan(&first_line(from), &first_line(end), 1)?;
        let Some((Key::JobLog(about, _), _)) = lines.first() else { return Ok((found, end)) };
        found.insert(about.job);
        from = about.job.next();
    }
    Ok((found, from))
}

/// Frees the task keys of purged jobs, except for keys that another job has taken since.
fn free_task_keys(change: &mut Change<'_>, mut tasks: Vec<Task>) -> Result<(), BaseError> {
    // The keys are usually sorted already.
    tasks.sort();
    let mut by_group = tasks.chunk_by(|(one, ..), (other, ..)| one == other);
    by_group.try_for_each(|tasks| free_group_task_keys(change, tasks))
}

fn key((group, task, _): &Task) -> Key {
    Key::TaskKey(group.clone(), task.clone())
}

fn free_group_task_keys(change: &mut Change<'_>, tasks: &[Task]) -> Result<(), BaseError> {
    let (Some(first), Some(last)) = (tasks.first(), tasks.last()) else { return Ok(()) };
    // Random ids lie far apart, among the keys of jobs that stay. Half of their neighbours are older.
    let descents = tasks.windows(2).filter(|pair| pair[0].2 > pair[1].2).count();
    if change.feature_level() >= BATCH_PURGE && descents > tasks.len() * 2 / 5 {
        return free_individually(change, tasks.iter());
    }
    let group = &last.0;
    let (limit, end) = (2 * tasks.len(), Key::task_key_range(group).1);
    let mut holders = change.task_holders(group, (&key(first), &key(last)), limit)?;
    let is_complete = holders.len() < limit;
    if is_complete {
        // Also read the last key and its successor, which ends the range.
        holders.extend(change.task_holders(group, (&key(last), &end), 2)?);
    }
    let key_of = |(task, _): &(TaskId, JobId)| Key::TaskKey(group.clone(), task.clone());
    let (mut tasks, mut free_from) = (tasks.iter().peekable(), 0);
    for (index, one @ (task, holder)) in holders.iter().enumerate() {
        let mut is_free = false;
        while let Some((_, own, job)) = tasks.next_if(|(_, own, _)| own <= task) {
            is_free |= job == holder && own == task;
        }
        if !is_free {
            delete_adjacent(change, &holders[free_from..index], key_of, Some(&key_of(one)))?;
            free_from = index + 1;
        }
    }
    delete_adjacent(change, &holders[free_from..], key_of, is_complete.then_some(&end))?;
    // The remaining keys are too far apart for a range scan.
    free_individually(change, tasks)
}

fn free_individually<'a>(
    change: &mut Change<'_>,
    tasks: impl Iterator<Item = &'a Task> + Clone,
) -> Result<(), BaseError> {
    let mut remaining: Vec<Key> = tasks.clone().map(key).collect();
    // The children of a workflow share its task id.
    remaining.dedup();
    change.prefetch(remaining.into_iter())?;
    for task in tasks {
        if change.find_job(&task.0, &task.1)? == Some(task.2) {
            change.delete(key(task))?;
        }
    }
    Ok(())
}

/// Deletes adjacent rows of one table. No other row may exist between them or, if `end` is given, between
/// them and `end`.
pub(super) fn delete_adjacent<T>(
    change: &mut Change<'_>,
    rows: &[T],
    key: impl Fn(&T) -> Key,
    end: Option<&Key>,
) -> Result<(), BaseError> {
    match (rows, end) {
        ([first, ..], Some(end)) if rows.len() >= RANGE_DELETE_ROWS_MIN.get() => {
            change.delete_range(key(first), end.clone());
            Ok(())
        }
        ([first, .., last], None) if rows.len() >= RANGE_DELETE_ROWS_MIN.get() => {
            change.delete_range(key(first), key(last));
            change.delete(key(last))
        }
        _ => rows.iter().try_for_each(|row| change.delete(key(row))),
    }
}
