//! The invariants of the tables of feature level 9: the trees of workflows, and routes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{JobId, Position, RunId, Step, When, Workflow};

use super::checkpoints::StoreRows;
use super::{AllRows, Violation};
use crate::lifecycle::workflow::output::ITEM_BYTES;
use crate::schema::checkpoint::StoreId;
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, ActiveState, Row};
use crate::schema::workflow::{ChildRow, StepRow, StepState, TreeId, TreePart, WorkflowId, WorkflowRow};
use crate::tables::state::Tables;

/// The rows of all trees.
#[derive(Default)]
pub(super) struct TreeRows {
    owners: BTreeMap<RunId, WorkflowId>,
    unused: BTreeSet<TreeId>,
    /// The trees that have any row.
    stored: BTreeSet<TreeId>,
    bytes: BTreeMap<TreeId, u64>,
    workflows: BTreeMap<WorkflowId, Arc<WorkflowRow>>,
    definitions: BTreeMap<WorkflowId, Arc<Workflow>>,
    children: BTreeMap<(WorkflowId, u32, u32), Arc<ChildRow>>,
    /// What the items of each batch count towards the limit of their tree.
    batch_bytes: BTreeMap<(TreeId, Position), u64>,
    pub(super) stores: StoreRows,
}

impl TreeRows {
    /// Adds a row. Returns the key if the row belongs to a different table.
    pub(super) fn add(&mut self, key: Key, row: Row) -> Option<Key> {
        if let Key::Tree(tree, _) = &key {
            self.stored.insert(*tree);
        }
        match (key, row) {
            (Key::TreeOwner(run), Row::TreeOwner(id)) => _ = self.owners.insert(run, id),
            (Key::UnusedTree(tree), Row::UnusedTree) => _ = self.unused.insert(tree),
            (Key::Tree(tree, TreePart::Bytes), Row::TreeBytes(bytes)) => _ = self.bytes.insert(tree, bytes),
            (Key::Tree(tree, TreePart::Workflow(node)), Row::Workflow(row)) => {
                self.workflows.insert(WorkflowId { tree, node }, row);
            }
            (Key::Tree(tree, TreePart::Definition(node)), Row::Definition(steps)) => {
                self.definitions.insert(WorkflowId { tree, node }, steps);
            }
            (Key::Tree(tree, TreePart::Child(node, slot, index)), Row::Child(row)) => {
                self.children.insert((WorkflowId { tree, node }, slot, index), row);
            }
            (Key::Tree(tree, TreePart::Item(batch, _)), Row::Item(item)) => {
                *self.batch_bytes.entry((tree, batch)).or_default() += item.bytes() as u64 + ITEM_BYTES;
            }
            (key, row) => return self.stores.add(key, row),
        }
        None
    }

    /// The workflows of all trees except the unused ones, which retention may have removed in part.
    fn used_workflows(&self) -> impl Iterator<Item = (WorkflowId, &WorkflowRow)> {
        let all = self.workflows.iter().map(|(id, row)| (*id, row.as_ref()));
        all.filter(|(id, _)| !self.unused.contains(&id.tree))
    }

    /// Pairs the steps of a workflow with their progress.
    fn steps<'a>(&'a self, id: WorkflowId, row: &'a WorkflowRow) -> Vec<(&'a Step, &'a StepRow)> {
        self.definitions.get(&id).into_iter().flat_map(|workflow| &workflow.steps).zip(&row.steps).collect()
    }
}

fn step_violation(id: WorkflowId, step: &StepRow, problem: &str) -> Violation {
    Violation::Tree(id.tree.0, format!("step {} of workflow {} {problem}", step.name, id.node))
}

fn is_held(rows: &AllRows, job: JobId, active: &ActiveRun) -> bool {
    !active.despite_suspend && rows.jobs.get(&job).is_some_and(|job| job.suspended.is_some())
}

/// Whether an ancestor of the run is suspended, or has a change that is still on its way to its children.
pub(super) fn waits_for_an_ancestor(rows: &AllRows, active: &ActiveRun) -> bool {
    let Some(link) = &active.extension.child else { return false };
    rows.active.get(&link.parent).is_some_and(|parent| {
        is_held(rows, link.parent.job, parent)
            || parent.parent_state().is_some_and(|state| state.propagate_after.is_some())
            || waits_for_an_ancestor(rows, parent)
    })
}

/// Active children and child rows without an end match one to one, and each has a parent that waits for it.
pub(super) fn active_children_match_their_rows(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut matched = BTreeSet::new();
    for (run, active) in &rows.active {
        let Some(link) = &active.extension.child else { continue };
        let key = (link.workflow, link.slot, link.index);
        if rows.trees.children.get(&key).is_some_and(|row| row.job == run.job && row.end.is_none()) {
            matched.insert(key);
        } else {
            violations.push(Violation::Run(*run, "its parent does not record it as an active child".into()));
        }
        let parent = rows.active.get(&link.parent).filter(|parent| parent.parent_state().is_some());
        if parent.is_none_or(|parent| parent.extension.workflow != Some(link.workflow)) {
            violations.push(Violation::Run(*run, format!("run {} does not wait for it", link.parent)));
        }
    }
    for (key, row) in rows.trees.children.iter().filter(|(_, row)| row.end.is_none()) {
        if !matched.contains(key) {
            let text = format!("child {} is recorded as active but has no active run", row.job);
            violations.push(Violation::Tree(key.0.tree.0, text));
        }
    }
}

/// The counters of a step equal a scan of its children, and its active children stay within its parallelism.
pub(super) fn step_counters_equal_a_scan(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (id, workflow) in rows.trees.used_workflows() {
        for (step, row) in rows.trees.steps(id, workflow) {
            let mut scanned = StepRow::pending(row.name.clone(), row.slot);
            for ((_, _, index), child) in
                rows.trees.children.range((id, row.slot, 0)..=(id, row.slot, u32::MAX))
            {
                scanned.created += 1;
                match &child.end {
                    None => scanned.active += 1,
                    Some(end) if child.has_succeeded() => {
                        scanned.succeeded += 1;
                        scanned.items += end.items.map_or(0, |items| items.count);
                    }
                    // A later row is the failure of an earlier run.
                    Some(_) => scanned.failed += u32::from(*index < row.next),
                }
            }
            let counters = |row: &StepRow| [row.created, row.active, row.succeeded, row.failed, row.items];
            let (counted, scanned) = (counters(row), counters(&scanned));
            if counted != scanned {
                let text = format!("counts {counted:?}, but its children add up to {scanned:?}");
                violations.push(step_violation(id, row, &text));
            }
            if row.active > step.fan_out.parallel || row.created.max(row.next) > row.total.unwrap_or(0) {
                violations.push(step_violation(id, row, "has more children than it may have"));
            }
            if row.active > 0 && row.state != StepState::Running {
                violations.push(step_violation(id, row, "has active children but is not running"));
            }
        }
    }
}

/// Every parent has an active child, is marked as having work, or is suspended. No parent waits forever.
pub(super) fn parents_can_make_progress(rows: &AllRows, violations: &mut Vec<Violation>) {
    let links = rows.active.values().filter_map(|active| active.extension.child.as_ref());
    let with_children: BTreeSet<RunId> = links.map(|link| link.parent).collect();
    for (run, active) in &rows.active {
        let Some(state) = active.parent_state() else { continue };
        let workflow = active.extension.workflow.and_then(|id| rows.trees.workflows.get(&id));
        let is_suspended =
            active.stop.is_none() && (is_held(rows, run.job, active) || waits_for_an_ancestor(rows, active));
        let problem = match () {
            () if workflow.is_none_or(|row| row.run != *run) => "it is a parent, but has no steps of its own",
            () if state.queued.is_some() => continue,
            () if state.propagate_after.is_some() => "it has a change for its children, but is not queued",
            () if with_children.contains(run) || is_suspended => continue,
            () => "it has no active child and no work, so it will never end",
        };
        violations.push(Violation::Run(*run, problem.into()));
    }
}

/// A step runs, and so creates children, only if its predecessors have ended and its condition holds.
pub(super) fn running_steps_meet_their_conditions(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (id, workflow) in rows.trees.used_workflows() {
        let defined = rows.trees.definitions.get(&id);
        let names = || workflow.steps.iter().map(|step| &step.name);
        if defined.is_none_or(|defined| !defined.steps.iter().map(|step| &step.name).eq(names())) {
            let text = format!("the steps of workflow {} differ from its definition", id.node);
            violations.push(Violation::Tree(id.tree.0, text));
        }
        for (step, row) in rows.trees.steps(id, workflow) {
            if row.state.has_ended() && workflow.extension.item_cursors.contains_key(&row.slot) {
                violations.push(step_violation(id, row, "has ended but still has an item cursor"));
            }
            let before: Vec<StepState> =
                step.predecessors().filter_map(|name| workflow.step(name)).map(|row| row.state).collect();
            let holds = match step.when {
                When::Success => before.iter().all(|state| state.is_success()),
                When::Failure => {
                    // The failure may lie before a predecessor that a retry has kept.
                    let mut direct = step.predecessors().filter_map(|name| workflow.step(name));
                    before.iter().any(|state| state.is_failure())
                        || direct.any(|row| row.ended <= Some(workflow.started))
                            && workflow.steps.iter().any(|row| row.state.is_failure())
                }
                When::Always => true,
            };
            let may_run = holds && before.iter().all(|state| state.has_ended());
            if row.state == StepState::Running && !may_run {
                violations.push(step_violation(id, row, "runs although its condition does not hold"));
            }
        }
    }
}

/// Every tree belongs to one active root, to one retained run, or to retention, which is going to remove it.
pub(super) fn trees_have_one_holder(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut held: Vec<TreeId> = rows.trees.unused.iter().copied().collect();
    for root in rows.active.values().filter(|active| active.extension.child.is_none()) {
        let staged = root.extension.output.as_ref().map(|staged| staged.tree);
        // They must all be the same tree. Another one would be reported as having no holder.
        held.extend(root.extension.workflow.map(|id| id.tree).or(root.tree()).or(staged));
    }
    for (run, id) in &rows.trees.owners {
        held.push(id.tree);
        let fields = rows.history.get(run).map(|row| &row.extension);
        if fields.and_then(|it| it.workflow.or(it.store.map(StoreId::as_owned_tree))) != Some(*id) {
            violations.push(Violation::Run(*run, "it owns a tree but is not retained with it".into()));
        }
        let store = StoreId { tree: id.tree, node: id.node };
        if !rows.trees.workflows.contains_key(id) && !rows.trees.stores.counters.contains_key(&store) {
            violations.push(Violation::Run(*run, "it owns a tree that does not exist".into()));
        }
    }
    let mut holders = BTreeMap::<TreeId, usize>::new();
    held.into_iter().for_each(|tree| *holders.entry(tree).or_default() += 1);
    for tree in &rows.trees.stored {
        let count = holders.get(tree).copied().unwrap_or(0);
        if count != 1 {
            violations.push(Violation::Tree(tree.0, format!("it has {count} holders instead of one")));
        }
    }
}

/// The bytes of a tree are those of its steps, of the items of returned steps, of staged output and of its stores.
pub(super) fn tree_bytes_add_up(rows: &AllRows, violations: &mut Vec<Violation>) {
    let batch_bytes = |tree, batch| rows.trees.batch_bytes.get(&(tree, batch)).copied().unwrap_or(0);
    let mut shares = BTreeMap::<TreeId, u64>::new();
    for (id, workflow) in rows.trees.used_workflows() {
        let returned = workflow.returned.map_or(0, |items| batch_bytes(id.tree, items.id));
        *shares.entry(id.tree).or_default() +=
            returned + workflow.steps.iter().map(|step| step.bytes).sum::<u64>();
    }
    for staged in rows.active.values().filter_map(|active| active.extension.output.as_ref()) {
        *shares.entry(staged.tree).or_default() += batch_bytes(staged.tree, staged.execution.0);
    }
    for (id, store) in &rows.trees.stores.counters {
        *shares.entry(id.tree).or_default() += store.bytes;
    }
    for tree in rows.trees.stored.difference(&rows.trees.unused) {
        let counted = rows.trees.bytes.get(tree).copied();
        let expected = shares.get(tree).copied().filter(|bytes| *bytes > 0);
        if counted != expected {
            let text = format!("it counts {counted:?} bytes, but its parts add up to {expected:?}");
            violations.push(Violation::Tree(tree.0, text));
        }
    }
}

pub(super) fn owned_trees_are_counted(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let (counted, owners) = (tables.meta().extension.owned_trees, rows.trees.owners.len() as u64);
    if counted != owners {
        violations.push(Violation::OwnedTrees(counted, owners));
    }
}

pub(super) fn pinned_runs_execute_on_their_tracker(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let ActiveState::Executing { tracker, .. } = &active.state else { continue };
        let pin = rows.spec_of(run.job, active).and_then(|spec| spec.extension.route.as_ref()?.pin.as_ref());
        if let Some(pin) = pin.filter(|pin| *pin != tracker) {
            violations.push(Violation::Run(*run, format!("it is pinned to {pin} but executes on {tracker}")));
        }
    }
}

pub(super) fn labels_belong_to_a_tracker(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (name, labels) in &rows.labels {
        if labels.is_empty() || !rows.trackers.contains_key(name) {
            violations.push(Violation::TrackerLabels(name.0.clone(), name.1.clone()));
        }
    }
}
