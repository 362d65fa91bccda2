//! Purges the oldest runs according to the leader's [search](crate::find_purge), normally
//! without reading their jobs.
//!
//! The tables may have changed since the search. The command is therefore treated as a claim about the
//! current tables, and is used only if the whole claim is true. A replica trusts the claim if its write
//! buffers show that nothing was added to the affected ranges since the search. Otherwise the replica reads
//! the rows to verify the claim, and reaches the same result.

use raftsman_domain::{JobId, NodeGroup, Position, RunId, TaskId, Timestamp};

use super::batch_purge::OldestRuns;
use super::{RunPurge, kept_runs, range_deletes};
use crate::ReadRows;
use crate::lifecycle::active;
use crate::schema::command::{JobIdRange, Purge, PurgedTaskKeys};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::limits::{EXPIRE_MAX, PURGE_MAX, RANGE_DELETE_ROWS_MIN};
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;

/// Returns false, without changing anything, if the tables no longer match the leader's search.
pub(super) fn purge(change: &mut Change<'_>, plan: &Purge) -> Result<bool, BaseError> {
    if !plan.is_well_formed() {
        return Ok(false);
    }
    let (mut groups, mut runs) = (Vec::new(), Vec::new());
    let excess_bytes = change.tables_before().groups_to_purge();
    for (group, count) in &plan.runs {
        let (count, before) = (*count as usize, runs.len());
        let oldest = OldestRuns::take(change, group.clone(), count, &mut runs)?;
        let excess_bytes = excess_bytes.get(group).copied().unwrap_or(0);
        if runs.len() - before != count
            || !are_expired(change, (group, excess_bytes), count, oldest.last_ended)?
        {
            return Ok(false);
        }
        groups.push(oldest);
    }
    runs.sort_unstable();
    let is_full = runs.len() == PURGE_MAX;
    let latest = kept_runs::take_latest(change, &mut runs)?;
    let Some((single_runs, others)) =
        partition_runs(plan, &runs).filter(|(_, others)| others.len() <= EXPIRE_MAX)
    else {
        return Ok(false);
    };
    if !matches_tables(change, plan, &single_runs)? {
        return Ok(false);
    }
    let have_lines = job_log::has_lines_in_range(change, &others)?;
    let Some(with_lines) =
        (if have_lines { runs_with_log_lines(change, &others)? } else { Some(Vec::new()) })
    else {
        return Ok(false);
    };
    let task_keys = individual_task_keys(change, plan)?;
    for run in with_lines {
        job_log::purge(change, run, Position::MIN, Position::MAX, EXPIRE_MAX)?;
    }
    let bytes = groups.into_iter().map(|oldest| oldest.purge(change)).sum::<Result<u64, _>>()?;
    kept_runs::keep(change, &latest)?;
    RunPurge::new().purge_individually(change, others, |_| have_lines)?;
    plan.jobs.iter().zip(single_runs).try_for_each(|(range, runs)| purge_jobs(change, range, runs))?;
    for free in &plan.tasks {
        free.ranges
            .iter()
            .for_each(|(from, to)| change.delete_range(task_key(free, from), task_key(free, to)));
    }
    task_keys.into_iter().try_for_each(|key| change.delete(key))?;
    range_deletes::cover_large_rows(change, &runs, bytes)?;
    if is_full {
        change.effect(Effect::MoreToExpire);
    }
    Ok(true)
}

/// Whether all of a group's `count` oldest runs, the last of which ended at `last_ended`, exceed a limit.
fn are_expired(
    change: &Change<'_>,
    (group, excess_bytes): (&NodeGroup, u64),
    count: usize,
    last_ended: Timestamp,
) -> Result<bool, BaseError> {
    let (tables, limits) = (change.tables_before(), change.limits());
    Ok(count as u64 <= tables.finished_runs(group).saturating_sub(limits.finished_runs_max)
        || last_ended < change.now() - limits.finished_kept
        || excess_bytes > 0 && tables.runs_to_purge(group, excess_bytes, count)?.len() == count)
}

/// Splits `runs` into the runs of each job range and all other runs. Returns `None` unless each range
/// contains exactly one run, number 0, for each of its jobs.
fn partition_runs<'a>(plan: &Purge, mut runs: &'a [RunId]) -> Option<(Vec<&'a [RunId]>, Vec<RunId>)> {
    let (mut single_runs, mut others) = (Vec::new(), Vec::new());
    for range in &plan.jobs {
        let (before, rest) = runs.split_at(runs.partition_point(|run| run.job < range.from));
        let (within, rest) = rest.split_at(rest.partition_point(|run| run.job < range.to));
        if within.len() != range.jobs as usize || within.iter().any(|run| run.number != 0) {
            return None;
        }
        others.extend_from_slice(before);
        single_runs.push(within);
        runs = rest;
    }
    others.extend_from_slice(runs);
    Some((single_runs, others))
}

/// Checks that the job ranges contain only the single-run jobs of these runs, and that the task key ranges
/// contain only the keys of those jobs.
fn matches_tables(change: &Change<'_>, plan: &Purge, single_runs: &[&[RunId]]) -> Result<bool, BaseError> {
    let (from, to) = (Key::Deleted(JobId(Position::MIN)), Key::Deleted(JobId(Position::MAX)));
    if !change.scan(&from, &to, 1)?.is_empty() {
        return Ok(false);
    }
    let buffers = change.buffers_since(plan.as_of_index);
    for (range, runs) in plan.jobs.iter().zip(single_runs) {
        let is_unchanged = buffers.is_some_and(|buffers| !buffers.has_job_upserts(range));
        if !is_unchanged && !are_single_run_jobs(change, range, runs)? {
            return Ok(false);
        }
    }
    for free in &plan.tasks {
        let changed = buffers.map(|buffers| buffers.task_key_upserts(&free.node_group, &free.ranges));
        for (index, (from, to)) in free.ranges.iter().enumerate() {
            if changed.as_ref().is_none_or(|changed| changed[index]) {
                let keys = change.task_holders(
                    &free.node_group,
                    (&task_key(free, from), &task_key(free, to)),
                    PURGE_MAX + 1,
                )?;
                if !keys.iter().all(|(_, holder)| plan.contains_job(*holder)) {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}

/// Checks that every job in the range has only the given run, and that these runs have no lines in the job
/// log.
fn are_single_run_jobs(change: &Change<'_>, range: &JobIdRange, runs: &[RunId]) -> Result<bool, BaseError> {
    for (job, head) in change.job_heads(range.from, range.to, runs.len() + 1)? {
        if runs.binary_search(&RunId { job, number: 0 }).is_err() || !active::had_only_run(&head, 0) {
            return Ok(false);
        }
    }
    if job_log::has_lines_in_range(change, runs)? {
        for run in runs {
            if job_log::has_lines_in_range(change, &[*run])? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Returns the runs that have lines in the job log, or `None` if there are more lines than one command may
/// remove.
fn runs_with_log_lines(change: &Change<'_>, runs: &[RunId]) -> Result<Option<Vec<RunId>>, BaseError> {
    let (mut with_lines, mut budget) = (Vec::new(), EXPIRE_MAX);
    // Lines about the job itself are purged together with the job.
    for run in runs.iter().filter(|run| !run.is_whole()) {
        let (from, to) = (Key::JobLog(*run, Position::MIN), Key::JobLog(*run, Position::MAX));
        let lines = change.scan(&from, &to, budget + 1)?.len();
        let Some(rest) = budget.checked_sub(lines) else { return Ok(None) };
        budget = rest;
        with_lines.extend((lines > 0).then_some(*run));
    }
    Ok(Some(with_lines))
}

/// Returns the individually listed task keys that no other job has taken since the search.
fn individual_task_keys(change: &Change<'_>, plan: &Purge) -> Result<Vec<Key>, BaseError> {
    let alone = || plan.tasks.iter().flat_map(|free| free.single_keys.iter().map(move |task| (free, task)));
    let buffers = change.buffers_since(plan.as_of_index);
    if buffers.is_none() {
        change.prefetch(alone().map(|(free, task)| task_key(free, task)))?;
    }
    let mut held = Vec::new();
    for (free, task) in alone() {
        let key = task_key(free, task);
        let is_held = match buffers.map(|buffers| buffers.in_buffers(&key)) {
            Some(None) => true,
            Some(Some(row)) => matches!(row, Some(Row::TaskKey(holder)) if plan.contains_job(*holder)),
            None => change.find_job(&free.node_group, task)?.is_some_and(|holder| plan.contains_job(holder)),
        };
        held.extend(is_held.then_some(key));
    }
    Ok(held)
}

fn purge_jobs(change: &mut Change<'_>, range: &JobIdRange, runs: &[RunId]) -> Result<(), BaseError> {
    if runs.len() < RANGE_DELETE_ROWS_MIN.get() {
        change.release_trees_in(range.from, range.to)?;
        let keys = runs.iter().flat_map(|run| [Key::Job(run.job), Key::History(*run)]);
        return keys.into_iter().try_for_each(|key| change.delete(key));
    }
    range_deletes::delete_job_range(change, range.from, range.to)
}

fn task_key(free: &PurgedTaskKeys, task: &TaskId) -> Key {
    Key::TaskKey(free.node_group.clone(), task.clone())
}
