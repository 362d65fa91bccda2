//! Protects the failed children of a workflow from retention while their root is active or in the dead queue, because
//! their logs explain the failure.
//!
//! A protected child is in the dead-run table, but never in the dead queue. Its tree lists it, so that it can be released
//! together with the root. The tree also lists the children that a retry has replaced.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{Position, RunId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::dead_queue;
use crate::schema::extension::ActiveRunExtension;
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::row::{FinalState, HistoryRow, Row};
use crate::schema::workflow::{ChildLink, ChildRow, TreeId, TreePart};
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;

/// The most children that one tree protects. It bounds the work of releasing them.
pub(crate) const PER_TREE_MAX: u32 = 16;
/// Only the first failures of a step are protected, so that a large fan-out leaves room for other steps.
const PER_STEP_MAX: u32 = 3;

/// Returns whether the run is a child that belongs in the dead-run table. Its end must already be recorded in its tree.
#[inline]
pub(crate) fn on_run_ended(
    change: &mut Change<'_>,
    run: RunId,
    links: &ActiveRunExtension,
    (final_state, created): (FinalState, Timestamp),
) -> Result<bool, BaseError> {
    match (&links.child, links.workflow, final_state) {
        (Some(link), _, FinalState::Failed | FinalState::Dead) => add(change, run, link),
        // A retry that is dead again needs only its own failures.
        (None, Some(id), FinalState::Dead) => release(change, id.tree, created).map(|()| false),
        (None, Some(id), _) => release(change, id.tree, Timestamp::MAX).map(|()| false),
        _ => Ok(false),
    }
}

/// Releases the children of a root that has left the dead-run table.
pub(crate) fn on_root_released(change: &mut Change<'_>, root: RunId) -> Result<(), BaseError> {
    change.tree_owned_by(root)?.map_or(Ok(()), |id| release(change, id.tree, Timestamp::MAX))
}

/// Keeps the record of a child that a retry is about to overwrite, so that a deletion still finds its job. It moves to the
/// node with the job's own id, which no workflow has.
pub(crate) fn on_replaced(
    change: &mut Change<'_>,
    tree: TreeId,
    child: Option<&ChildRow>,
) -> Result<(), BaseError> {
    let Some(child) = child.filter(|_| change.feature_level() >= COMPOSITION) else { return Ok(()) };
    change.put_untyped(Key::Tree(tree, TreePart::Child(child.job.0, 0, 0)), child_reference(child))
}

/// Returns a copy of a child's record without its result and error.
fn child_reference(child: &ChildRow) -> Row {
    let mut child = child.clone();
    if let Some(end) = &mut child.end {
        (end.result, end.error) = (Bytes::new(), String::new());
    }
    Row::Child(Arc::new(child))
}

/// Lists a failed child, unless it has no log or its step has failed too often. In a full list it replaces the oldest
/// child, whose failure may have been tolerated or retried since.
fn add(change: &mut Change<'_>, run: RunId, link: &ChildLink) -> Result<bool, BaseError> {
    // A replaced root can end in the same command as its child, and could then not release it.
    if change.feature_level() < COMPOSITION
        || change.active_run(link.root)?.is_some_and(|root| root.superseded)
    {
        return Ok(false);
    }
    let (workflow, tree) = (change.required_workflow(link.workflow)?, link.workflow.tree);
    let is_early = workflow.steps.iter().any(|step| step.slot == link.slot && step.failed <= PER_STEP_MAX);
    if !is_early || !job_log::has_lines_in_range(change, &[run])? {
        return Ok(false);
    }
    let listed = list(change, tree)?;
    let mut index = listed.last().map_or(0, |(last, _)| last + 1);
    if index == PER_TREE_MAX {
        // The index of dead runs does not know the children that this command has added, so they cannot be released.
        let earlier = listed.iter().filter(|(_, child)| ended(child) < change.now());
        let Some((position, oldest)) = earlier.min_by_key(|(_, child)| ended(child)) else {
            return Ok(false);
        };
        release_child(change, oldest)?;
        index = *position;
    }
    let child = change.required_child(link.workflow, link.slot, link.index)?;
    change.put_untyped(key(tree, index), child_reference(&child))?;
    Ok(true)
}

/// Releases the children that ended before `until`.
fn release(change: &mut Change<'_>, tree: TreeId, until: Timestamp) -> Result<(), BaseError> {
    if change.feature_level() < COMPOSITION {
        return Ok(());
    }
    let mut kept = 0;
    for (index, child) in list(change, tree)? {
        change.delete(key(tree, index))?;
        if ended(&child) < until {
            release_child(change, &child)?;
        } else {
            change.put_untyped(key(tree, kept), child_reference(&child))?;
            kept += 1;
        }
    }
    Ok(())
}

fn release_child(change: &mut Change<'_>, child: &ChildRow) -> Result<(), BaseError> {
    let run = RunId { job: child.job, number: 0 };
    let Some(row) = change.history_row(run)? else { return Ok(()) };
    let same = HistoryRow::clone(&row);
    dead_queue::release(change, run, row, same)
}

/// The list has no gaps, so a tree without failures costs one read.
fn list(change: &Change<'_>, tree: TreeId) -> Result<Vec<(u32, ChildRow)>, BaseError> {
    let mut listed = Vec::new();
    for index in 0..PER_TREE_MAX {
        let Some(Row::Child(child)) = change.get(&key(tree, index))? else { break };
        listed.push((index, ChildRow::clone(&child)));
    }
    Ok(listed)
}

/// No workflow has the lowest node, so the list is stored there.
fn key(tree: TreeId, index: u32) -> Key {
    Key::Tree(tree, TreePart::Child(Position::MIN, 0, index))
}

fn ended(child: &ChildRow) -> Timestamp {
    child.end.as_ref().map_or(child.created, |end| end.at)
}
