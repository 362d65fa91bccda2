//! Finds the descendants of a run, and their places below it, for logs that include children.

use std::collections::VecDeque;

use raftsman_domain::{JobSpec, RunId, StepName, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::rules::steps::ChildView;
use raftsman_state_machine::schema::workflow::WorkflowId;
use raftsman_state_machine::{BaseError, ReadRows, Rows, RunState, RunView};

/// The maximum number of children that are examined. Every page of a log finds them again, so this bounds its cost.
const DESCENDANTS_MAX: u32 = 10_000;

/// The step and the index of a child on each level below a run. It is empty for the run itself.
#[derive(Clone, Debug, Default)]
pub(super) struct ChildPath(Vec<(StepName, u32)>);

pub(super) struct Descendant {
    pub(super) run: RunId,
    pub(super) path: ChildPath,
    pub(super) created: Timestamp,
    pub(super) ended: Option<Timestamp>,
}

#[derive(Default)]
pub(super) struct Descendants {
    pub(super) found: Vec<Descendant>,
    pub(super) incomplete: bool,
    /// The retry that has taken over the run's steps.
    pub(super) continued_by: Option<RunId>,
}

impl Descendants {
    /// Searches breadth-first and starts with the smallest steps, so that one large fan-out does not crowd out the
    /// others. It includes the children that the run has kept from an earlier run, but not those of a later retry.
    pub(super) fn of(rows: &Rows<'_>, run: &RunView) -> Result<Descendants, BaseError> {
        let run_end = match &run.state {
            RunState::Active(_) => Timestamp::MAX,
            RunState::Ended(row) => row.ended,
        };
        let (mut descendants, mut budget) = (Descendants::default(), DESCENDANTS_MAX);
        let mut queue: VecDeque<_> =
            run.workflow().map(|id| (id, ChildPath::default())).into_iter().collect();
        while let Some((id, path)) = queue.pop_front() {
            let Some(workflow) = rows.workflow(id)? else {
                descendants.incomplete = true;
                continue;
            };
            if path.0.is_empty() && workflow.run != run.id {
                descendants.continued_by = Some(workflow.run);
            }
            let mut steps: Vec<_> = workflow.steps.iter().filter(|step| step.created > 0).collect();
            steps.sort_by_key(|step| step.created);
            for step in steps {
                let mut next = Some(0);
                while let Some(first) = next {
                    if budget == 0 {
                        return Ok(Descendants { incomplete: true, ..descendants });
                    }
                    let page = rows.step_children((id, step), None, first, budget as usize)?;
                    next = page.next;
                    budget = budget.saturating_sub(next.unwrap_or(step.created) - first);
                    for child in page.rows {
                        let path = path.with(&step.name, child.index);
                        queue.extend(own_steps(id, &child).map(|nested| (nested, path.clone())));
                        if child.row.created <= run_end {
                            let (created, ended) =
                                (child.row.created, child.row.end.as_ref().map(|end| end.at));
                            descendants.found.push(Descendant { run: child.run(), path, created, ended });
                        }
                    }
                }
            }
        }
        descendants.add_replaced(run);
        Ok(descendants)
    }

    /// Adds the children of the run that its retry has replaced in the tree, as far as the run's history names them.
    fn add_replaced(&mut self, run: &RunView) {
        for step in run.replaced_steps() {
            let Some(child) = step.child_view() else { continue };
            if self.found.iter().all(|found| found.run != child.run()) {
                let path = ChildPath::default().with(&step.row.name, child.index);
                let (created, ended) = (child.row.created, child.row.end.as_ref().map(|end| end.at));
                self.found.push(Descendant { run: child.run(), path, created, ended });
            }
        }
    }
}

/// Returns the nested or returned steps that a child of `parent` has started.
fn own_steps(parent: WorkflowId, child: &ChildView) -> Option<WorkflowId> {
    match (&child.row.end, &child.active) {
        (Some(end), _) => end.node.map(|node| WorkflowId { node, ..parent }),
        (None, Some(active)) => active.parent_state().and(active.extension.workflow),
        (None, None) => None,
    }
}

impl ChildPath {
    /// Returns the path from `ancestor` to the job with this specification, or `None` if it is not a descendant.
    pub(super) fn between(
        rows: &Rows<'_>,
        ancestor: RunId,
        job: &JobSpec,
    ) -> Result<Option<ChildPath>, BaseError> {
        let (mut next, mut levels) = (job.extension.parent.clone(), Vec::new());
        // A job is created after its ancestors, so it has a higher id.
        while let Some(parent) = next.filter(|parent| parent.run.job >= ancestor.job) {
            levels.insert(0, (parent.step.clone(), parent.index));
            if parent.run == ancestor {
                return Ok(Some(ChildPath(levels)));
            }
            next = rows.job(parent.run.job)?.and_then(|row| row.spec.extension.parent.clone());
        }
        Ok(None)
    }

    pub(super) fn depth(&self) -> usize {
        self.0.len()
    }

    /// Returns the entry with the fields that say which child it comes from.
    pub(super) fn applied_to(&self, entry: pb::JobLogEntry) -> pb::JobLogEntry {
        let steps: Vec<&str> = self.0.iter().map(|(step, _)| step.as_str()).collect();
        let levels: Vec<String> = self.0.iter().map(|(step, index)| format!("{step}[{index}]")).collect();
        let child_index = self.0.last().map_or(0, |(_, index)| *index);
        pb::JobLogEntry { step: steps.join("/"), child_index, child_path: levels.join("/"), ..entry }
    }

    fn with(&self, step: &StepName, index: u32) -> ChildPath {
        ChildPath(self.0.iter().cloned().chain([(step.clone(), index)]).collect())
    }
}
