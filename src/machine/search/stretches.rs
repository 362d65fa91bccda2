//! Turns rows that are consecutive on disk into the ranges of a `Purge` command, taking the write buffers
//! into account. A row that was deleted in the meantime does not split a range, and a range in which a row
//! was changed is left out.

use super::neighbours::{Jobs, Tasks};
use crate::domain::{NodeGroup, TaskId};
use crate::machine::command::{Forget, FreeTasks, Stretch};
use crate::machine::key::Key;
use crate::machine::limits::TOGETHER_MIN;
use crate::machine::row::Row;
use crate::machine::rows::Rows;

pub(super) fn of_jobs(rows: &Rows<'_>, on_disk: &[Jobs]) -> Vec<Stretch> {
    let mut stretches = Vec::new();
    for jobs in on_disk {
        let mut open: Option<Stretch> = None;
        for &(id, is_plain) in &jobs.rows {
            if is_plain {
                let stretch = open.get_or_insert(Stretch { from: id, to: id, jobs: 0 });
                (stretch.to, stretch.jobs) = (id.next(), stretch.jobs + 1);
            } else if !is_gone(rows, &Key::Job(id)) {
                // Extend the range up to the next existing job, so that the ranges of successive commands
                // merge.
                stretches.extend(open.take().map(|stretch| Stretch { to: id, ..stretch }));
            }
        }
        stretches.extend(open.map(|stretch| Stretch { to: jobs.end.unwrap_or(stretch.to), ..stretch }));
    }
    stretches.retain(|stretch| !rows.adds_to_jobs(stretch));
    stretches
}

/// Returns the task keys of a node group that are held by the purged jobs.
pub(super) fn of_tasks(rows: &Rows<'_>, found: &Forget, group: &NodeGroup, on_disk: &[Tasks]) -> FreeTasks {
    let key = |task: &TaskId| Key::TaskKey(group.clone(), task.clone());
    let (mut ranges, mut within, mut alone) = (Vec::new(), Vec::new(), Vec::new());
    for keys in on_disk {
        let mut free: Vec<&TaskId> = Vec::new();
        let mut end_at = |free: &mut Vec<_>, end: Option<&TaskId>| match (free.first().copied(), end) {
            (Some(first), Some(end)) if free.len() >= TOGETHER_MIN => {
                ranges.push((TaskId::clone(first), end.clone()));
                within.push(std::mem::take(free));
            }
            _ => alone.append(free),
        };
        for (task, holder) in &keys.rows {
            if found.has(*holder) {
                free.push(task);
            } else if !free.is_empty() && !is_gone(rows, &key(task)) {
                end_at(&mut free, Some(task));
            }
        }
        // If the next key is unknown, the last key ends the range and is deleted individually.
        let last = if keys.end.is_none() { free.pop() } else { None };
        end_at(&mut free, keys.end.as_ref().or(last));
        alone.extend(last);
    }
    let mut free = FreeTasks { node_group: group.clone(), ranges: Vec::new(), alone: Vec::new() };
    let changed = rows.adds_to_tasks(group, &ranges);
    for ((range, tasks), is_changed) in ranges.into_iter().zip(within).zip(changed) {
        if is_changed { alone.extend(tasks) } else { free.ranges.push(range) }
    }
    let is_still_theirs = |task: &&TaskId| match rows.in_layers(&key(task)) {
        Some(row) => matches!(row, Some(Row::TaskKey(holder)) if found.has(*holder)),
        None => true,
    };
    free.alone = alone.into_iter().filter(is_still_theirs).cloned().collect();
    free
}

fn is_gone(rows: &Rows<'_>, key: &Key) -> bool {
    matches!(rows.in_layers(key), Some(None))
}
