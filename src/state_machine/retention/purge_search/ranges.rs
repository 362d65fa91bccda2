//! Turns rows that are consecutive on disk into the ranges of a `Purge` command, taking the write buffers
//! into account. A row that was deleted in the meantime does not split a range, and a range in which a row
//! was changed is left out.

use raftsman_domain::{NodeGroup, TaskId};

use super::adjacent_rows::{JobRows, TaskKeyRows};
use crate::schema::command::{JobIdRange, Purge, PurgedTaskKeys};
use crate::schema::key::Key;
use crate::schema::limits::RANGE_DELETE_ROWS_MIN;
use crate::schema::row::Row;
use crate::tables::row_reader::Rows;

pub(super) fn job_ranges(rows: &Rows<'_>, on_disk: &[JobRows]) -> Vec<JobIdRange> {
    let mut ranges = Vec::new();
    for jobs in on_disk {
        let mut open: Option<JobIdRange> = None;
        for &(id, is_simple) in &jobs.rows {
            if is_simple {
                let range = open.get_or_insert(JobIdRange { from: id, to: id, jobs: 0 });
                (range.to, range.jobs) = (id.next(), range.jobs + 1);
            } else if !is_deleted(rows, &Key::Job(id)) {
                // Extend the range up to the next existing job, so that the ranges of successive commands
                // merge.
                ranges.extend(open.take().map(|range| JobIdRange { to: id, ..range }));
            }
        }
        ranges.extend(open.map(|range| JobIdRange { to: jobs.end.unwrap_or(range.to), ..range }));
    }
    ranges.retain(|range| !rows.has_job_upserts(range));
    ranges
}

/// Returns the task keys of a node group that are held by the purged jobs.
pub(super) fn task_key_ranges(
    rows: &Rows<'_>,
    purge: &Purge,
    group: &NodeGroup,
    on_disk: &[TaskKeyRows],
) -> PurgedTaskKeys {
    let key = |task: &TaskId| Key::TaskKey(group.clone(), task.clone());
    let (mut ranges, mut within, mut single_keys) = (Vec::new(), Vec::new(), Vec::new());
    for keys in on_disk {
        let mut free: Vec<&TaskId> = Vec::new();
        let mut end_at = |free: &mut Vec<_>, end: Option<&TaskId>| match (free.first().copied(), end) {
            (Some(first), Some(end)) if free.len() >= RANGE_DELETE_ROWS_MIN.get() => {
                ranges.push((TaskId::clone(first), end.clone()));
                within.push(std::mem::take(free));
            }
            _ => single_keys.append(free),
        };
        for (task, holder) in &keys.rows {
            if purge.contains_job(*holder) {
                free.push(task);
            } else if !free.is_empty() && !is_deleted(rows, &key(task)) {
                end_at(&mut free, Some(task));
            }
        }
        // If the next key is unknown, the last key ends the range and is deleted individually.
        let last = if keys.end.is_none() { free.pop() } else { None };
        end_at(&mut free, keys.end.as_ref().or(last));
        single_keys.extend(last);
    }
    let mut free = PurgedTaskKeys { node_group: group.clone(), ranges: Vec::new(), single_keys: Vec::new() };
    let changed = rows.task_key_upserts(group, &ranges);
    for ((range, tasks), is_changed) in ranges.into_iter().zip(within).zip(changed) {
        if is_changed { single_keys.extend(tasks) } else { free.ranges.push(range) }
    }
    let is_still_theirs = |task: &&TaskId| match rows.in_buffers(&key(task)) {
        Some(row) => matches!(row, Some(Row::TaskKey(holder)) if purge.contains_job(*holder)),
        None => true,
    };
    free.single_keys = single_keys.into_iter().filter(is_still_theirs).cloned().collect();
    free
}

fn is_deleted(rows: &Rows<'_>, key: &Key) -> bool {
    matches!(rows.in_buffers(key), Some(None))
}
