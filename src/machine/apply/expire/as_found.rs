//! Purges the oldest runs according to the leader's [search](crate::machine::search), normally without
//! reading their jobs.
//!
//! The tables may have changed since the search. The command is therefore treated as a claim about the
//! current tables, and is used only if the whole claim is true. A replica trusts the claim if its write
//! buffers show that nothing was added to the affected ranges since the search. Otherwise the replica reads
//! the rows to verify the claim, and reaches the same result.

use super::{Forgetting, together};
use crate::domain::{JobId, NodeGroup, Position, RunId, TaskId, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::{Forget, FreeTasks, Stretch};
use crate::machine::effect::Effect;
use crate::machine::finished::Finished;
use crate::machine::job_log;
use crate::machine::key::Key;
use crate::machine::limits::{EXPIRE_MAX, FORGET_MAX, TOGETHER_MIN};
use crate::machine::queue::alive;
use crate::machine::row::Row;

/// Returns false, without changing anything, if the tables no longer match the leader's search.
pub(super) fn forget(change: &mut Change<'_>, found: &Forget) -> Result<bool, BaseError> {
    if !found.is_in_order() {
        return Ok(false);
    }
    let (mut groups, mut runs) = (Vec::new(), Vec::new());
    for (group, count) in &found.runs {
        let Some(oldest) = Oldest::take(change, group, *count as usize, &mut runs)? else { return Ok(false) };
        groups.push(oldest);
    }
    runs.sort_unstable();
    let Some((plain, others)) = part(found, &runs).filter(|(_, others)| others.len() <= EXPIRE_MAX) else {
        return Ok(false);
    };
    if !holds(change, found, &plain)? {
        return Ok(false);
    }
    let have_lines = job_log::is_about_some(change, &others)?;
    let Some(with_lines) = (if have_lines { with_few_lines(change, &others)? } else { Some(Vec::new()) })
    else {
        return Ok(false);
    };
    let task_keys = held_alone(change, found)?;
    for run in with_lines {
        job_log::forget(change, run, Position::MIN, Position::MAX, EXPIRE_MAX)?;
    }
    groups.into_iter().try_for_each(|oldest| oldest.forget(change))?;
    Forgetting { have_lines, ..Forgetting::new() }.one_by_one(change, others)?;
    found.jobs.iter().zip(plain).try_for_each(|(stretch, runs)| forget_jobs(change, stretch, runs))?;
    for free in &found.tasks {
        free.ranges.iter().for_each(|(from, to)| change.clear(key(free, from), key(free, to)));
    }
    task_keys.into_iter().try_for_each(|key| change.delete(key))?;
    if runs.len() == FORGET_MAX {
        change.effect(Effect::MoreToExpire);
    }
    Ok(true)
}

/// The oldest finished runs of a node group.
struct Oldest<'a> {
    group: &'a NodeGroup,
    /// The rows of the finished-run index that lose all their runs.
    emptied: Vec<Key>,
    /// The remainder of the last row, if it loses only some of its runs.
    rest: Option<Finished>,
    last_ended: Timestamp,
    /// The number of runs. It excludes the end markers of jobs, which the index also contains.
    runs: u64,
}

impl<'a> Oldest<'a> {
    /// Appends the group's `count` oldest runs to `runs`. Returns `None` if fewer are eligible for purging.
    fn take(
        change: &Change<'_>,
        group: &'a NodeGroup,
        count: usize,
        runs: &mut Vec<RunId>,
    ) -> Result<Option<Oldest<'a>>, BaseError> {
        let (before, since) = (runs.len(), change.kept_runs().since(group));
        let (mut emptied, mut rest, mut last_ended) = (Vec::new(), None, since);
        for mut row in change.finished(group, since, Timestamp::MAX, count)? {
            let gone = row.runs.len().min(before + count - runs.len());
            runs.extend(row.runs.drain(..gone));
            last_ended = row.at;
            if row.runs.is_empty() {
                emptied.push(Key::Finished(group.clone(), row.at, row.first));
            } else {
                rest = Some(row);
            }
        }
        let too_many = change
            .kept_runs()
            .of(group, change.indexes().dead_runs())
            .saturating_sub(change.limits().finished_runs_max);
        let may_go = count as u64 <= too_many || last_ended < change.now() - change.limits().finished_kept;
        let taken = &runs[before..];
        let runs = taken.iter().filter(|run| !run.is_whole()).count() as u64;
        Ok((may_go && taken.len() == count).then_some(Oldest { group, emptied, rest, last_ended, runs }))
    }

    fn forget(self, change: &mut Change<'_>) -> Result<(), BaseError> {
        together::clear(change, &self.emptied, Key::clone, None)?;
        self.rest.map_or(Ok(()), |rest| change.keep_finished(self.group, rest))?;
        change.kept_runs().begin_at(self.group, self.last_ended);
        change.count(self.group, |row| row.kept -= self.runs)
    }
}

/// Splits `runs` into the runs of each job range and all other runs. Returns `None` unless each range
/// contains exactly one run, number 0, for each of its jobs.
fn part<'a>(found: &Forget, mut runs: &'a [RunId]) -> Option<(Vec<&'a [RunId]>, Vec<RunId>)> {
    let (mut plain, mut others) = (Vec::new(), Vec::new());
    for stretch in &found.jobs {
        let (before, rest) = runs.split_at(runs.partition_point(|run| run.job < stretch.from));
        let (within, rest) = rest.split_at(rest.partition_point(|run| run.job < stretch.to));
        if within.len() != stretch.jobs as usize || within.iter().any(|run| run.number != 0) {
            return None;
        }
        others.extend_from_slice(before);
        plain.push(within);
        runs = rest;
    }
    others.extend_from_slice(runs);
    Some((plain, others))
}

/// Checks that the job ranges contain only the single-run jobs of these runs, and that the task key ranges
/// contain only the keys of those jobs.
fn holds(change: &Change<'_>, found: &Forget, plain: &[&[RunId]]) -> Result<bool, BaseError> {
    let (from, to) = (Key::Deleted(JobId(Position::MIN)), Key::Deleted(JobId(Position::MAX)));
    if !change.scan(&from, &to, 1)?.is_empty() {
        return Ok(false);
    }
    let layers = change.layers_since(found.seen);
    for (stretch, runs) in found.jobs.iter().zip(plain) {
        let is_as_seen = layers.is_some_and(|layers| !layers.adds_to_jobs(stretch));
        if !is_as_seen && !are_plain(change, stretch, runs)? {
            return Ok(false);
        }
    }
    for free in &found.tasks {
        let changed = layers.map(|layers| layers.adds_to_tasks(&free.node_group, &free.ranges));
        for (place, (from, to)) in free.ranges.iter().enumerate() {
            if changed.as_ref().is_none_or(|changed| changed[place]) {
                let keys = change.task_holders(
                    &free.node_group,
                    (&key(free, from), &key(free, to)),
                    FORGET_MAX + 1,
                )?;
                if !keys.iter().all(|(_, holder)| found.has(*holder)) {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}

/// Checks that every job in the range has only the given run, and that these runs have no lines in the job
/// log.
fn are_plain(change: &Change<'_>, stretch: &Stretch, runs: &[RunId]) -> Result<bool, BaseError> {
    for (job, head) in change.job_heads(stretch.from, stretch.to, runs.len() + 1)? {
        if runs.binary_search(&RunId { job, number: 0 }).is_err() || !alive::had_only_run(&head, 0) {
            return Ok(false);
        }
    }
    if job_log::is_about_some(change, runs)? {
        for run in runs {
            if job_log::is_about_some(change, &[*run])? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Returns the runs that have lines in the job log, or `None` if there are more lines than one command may
/// remove.
fn with_few_lines(change: &Change<'_>, runs: &[RunId]) -> Result<Option<Vec<RunId>>, BaseError> {
    let (mut with_lines, mut left) = (Vec::new(), EXPIRE_MAX);
    // Lines about the job itself are purged together with the job.
    for run in runs.iter().filter(|run| !run.is_whole()) {
        let (from, to) = (Key::JobLog(*run, Position::MIN), Key::JobLog(*run, Position::MAX));
        let lines = change.scan(&from, &to, left + 1)?.len();
        let Some(rest) = left.checked_sub(lines) else { return Ok(None) };
        left = rest;
        with_lines.extend((lines > 0).then_some(*run));
    }
    Ok(Some(with_lines))
}

/// Returns the individually listed task keys that no other job has taken since the search.
fn held_alone(change: &Change<'_>, found: &Forget) -> Result<Vec<Key>, BaseError> {
    let alone = || found.tasks.iter().flat_map(|free| free.alone.iter().map(move |task| (free, task)));
    let layers = change.layers_since(found.seen);
    if layers.is_none() {
        change.read_ahead(alone().map(|(free, task)| key(free, task)))?;
    }
    let mut held = Vec::new();
    for (free, task) in alone() {
        let key = key(free, task);
        let is_held = match layers.map(|layers| layers.in_layers(&key)) {
            Some(None) => true,
            Some(Some(row)) => matches!(row, Some(Row::TaskKey(holder)) if found.has(*holder)),
            None => change.task_key(&free.node_group, task)?.is_some_and(|holder| found.has(holder)),
        };
        held.extend(is_held.then_some(key));
    }
    Ok(held)
}

fn forget_jobs(change: &mut Change<'_>, stretch: &Stretch, runs: &[RunId]) -> Result<(), BaseError> {
    if runs.len() < TOGETHER_MIN {
        let keys = runs.iter().flat_map(|run| [Key::Job(run.job), Key::Ledger(*run)]);
        return keys.into_iter().try_for_each(|key| change.delete(key));
    }
    together::clear_jobs(change, stretch.from, stretch.to);
    Ok(())
}

fn key(free: &FreeTasks, task: &TaskId) -> Key {
    Key::TaskKey(free.node_group.clone(), task.clone())
}
