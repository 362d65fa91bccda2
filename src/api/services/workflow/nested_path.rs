//! Paths such as `42.0/3/regions[2]/deploy[0]`, which name a child by its place below a run. They lead through the rows
//! of the tree, so they also reach the steps of a child whose job has expired.

use std::sync::Arc;

use raftsman_domain::{FieldError, Parent, RunId, StepName};
use raftsman_protocol::parse_id;
use raftsman_state_machine::schema::workflow::{ChildRow, WorkflowId};
use raftsman_state_machine::{BaseError, ReadRows, Rows, RunView};

/// The most segments that a path may have. It is more than workflows can be nested.
const SEGMENTS_MAX: usize = 64;

pub(super) struct NestedPath {
    pub(super) run: RunId,
    /// The step and the index of the child on each level.
    segments: Vec<(StepName, u32)>,
}

/// What a tree records about a child.
pub(super) struct NestedChild {
    pub(super) row: Arc<ChildRow>,
    pub(super) parent: Parent,
    /// The child's own steps, if it has started any.
    pub(super) workflow: Option<WorkflowId>,
}

impl NestedPath {
    /// Returns `None` if the text has nothing after its run id.
    pub(super) fn parse(text: &str) -> Result<Option<NestedPath>, FieldError> {
        let Some((end, _)) = text.match_indices('/').nth(1) else { return Ok(None) };
        let segment = |segment: &str| -> Option<(StepName, u32)> {
            let (step, index) = segment.strip_suffix(']')?.rsplit_once('[')?;
            Some((StepName::new(step).ok()?, index.parse().ok()?))
        };
        let segments: Option<Vec<_>> =
            text[end + 1..].split('/').take(SEGMENTS_MAX + 1).map(segment).collect();
        let segments = segments.filter(|segments| segments.len() <= SEGMENTS_MAX).ok_or_else(|| {
            FieldError::new(
                "run_id",
                "is neither a run id such as 42.0/3 nor a path such as 42.0/3/deploy[0]",
            )
        })?;
        Ok(Some(NestedPath { run: parse_id("run_id", &text[..end])?, segments }))
    }

    /// Follows the path from `start`, which is its run in the tree of `root`.
    pub(super) fn follow(
        &self,
        rows: &Rows<'_>,
        start: &RunView,
        root: RunId,
    ) -> Result<Option<NestedChild>, BaseError> {
        let (mut next, mut found) = (start.workflow(), None);
        for (name, index) in &self.segments {
            let Some(id) = next else { return Ok(None) };
            let Some(progress) = rows.workflow(id)? else { return Ok(None) };
            let Some(step) = progress.step(name) else { return Ok(None) };
            let Some(row) = rows.child(id, step.slot, *index)? else { return Ok(None) };
            next = match &row.end {
                Some(end) => end.node.map(|node| WorkflowId { tree: id.tree, node }),
                None => rows.run(RunId { job: row.job, number: 0 })?.and_then(|run| run.workflow()),
            };
            let parent = Parent { root, run: progress.run, step: name.clone(), index: *index };
            found = Some(NestedChild { row, parent, workflow: next });
        }
        Ok(found)
    }
}

impl NestedChild {
    pub(super) fn run(&self) -> RunId {
        RunId { job: self.row.job, number: 0 }
    }
}
