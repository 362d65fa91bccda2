//! Tests that each invariant of workflows detects a corrupt row.

use std::sync::Arc;

use raftsman_domain::{Children, Identity, Item, Labels, Position, RunId};

use super::{fan_out, job, step};
use crate::Key;
use crate::fixture::Fixture;
use crate::schema::row::{ActiveRun, ActiveState, Row};
use crate::schema::workflow::{StepState, TreeId, TreePart, WorkflowRow};
use crate::tables::write_set::Write;
use crate::tests::helpers::group;

fn overwrite(it: &mut Fixture, key: Key, new: Option<Row>) {
    let (old, index) = (it.get(&key), it.machine.applied_index());
    it.machine.tables.commit(index, key, Write { new, old, is_new: false });
}

/// Corrupts a workflow whose broadcast is executing. The closure gets the root and the child.
fn assert_detected(text: &str, corrupt: impl FnOnce(&mut Fixture, RunId, RunId)) {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![fan_out("a", Children::Broadcast), step("b", &["a"])]));
    let child = it.start("a").run;
    corrupt(&mut it, root, child);
    let found: Vec<String> = it.machine.check().unwrap().iter().map(ToString::to_string).collect();
    assert!(found.iter().any(|violation| violation.contains(text)), "{text:?} is not in {found:#?}");
}

fn change_progress(it: &mut Fixture, root: RunId, change: impl FnOnce(&mut WorkflowRow)) {
    let (id, mut row) = (it.workflow_id(root), WorkflowRow::clone(&it.progress(root)));
    change(&mut row);
    overwrite(it, Key::Tree(id.tree, TreePart::Workflow(id.node)), Some(Row::Workflow(Arc::new(row))));
}

#[test]
fn a_child_without_its_row_or_parent_is_detected() {
    assert_detected("does not record it as an active child", |it, root, _| {
        let id = it.workflow_id(root);
        overwrite(it, Key::Tree(id.tree, TreePart::Child(id.node, 0, 0)), None);
    });
    assert_detected("does not wait for it", |it, root, _| overwrite(it, Key::Active(root), None));
    assert_detected("has no active run", |it, _, child| overwrite(it, Key::Active(child), None));
}

#[test]
fn wrong_step_counters_are_detected() {
    assert_detected("its children add up to", |it, root, _| {
        change_progress(it, root, |row| row.steps[0].succeeded += 1);
    });
    assert_detected("more children than it may have", |it, root, _| {
        change_progress(it, root, |row| row.steps[0].active = 5000);
    });
}

#[test]
fn a_stuck_parent_is_detected() {
    assert_detected("it will never end", |it, _, child| overwrite(it, Key::Active(child), None));
}

#[test]
fn a_step_that_runs_early_is_detected() {
    assert_detected("its condition does not hold", |it, root, _| {
        change_progress(it, root, |row| row.steps[1].state = StepState::Running);
    });
}

#[test]
fn a_tree_without_exactly_one_holder_is_detected() {
    assert_detected("0 holders", |it, _, _| {
        let key = Key::Tree(TreeId(Position::MIN), TreePart::Item(Position::MIN, 0));
        overwrite(it, key, Some(Row::Item(Arc::new(Item::default()))));
    });
    for text in ["2 holders", "is not retained with it", "0 trees of finished runs are counted"] {
        assert_detected(text, |it, root, _| {
            let id = it.workflow_id(root);
            overwrite(it, Key::TreeOwner(root), Some(Row::TreeOwner(id)));
        });
    }
}

#[test]
fn wrong_tree_bytes_are_detected() {
    assert_detected("its parts add up to", |it, root, _| {
        change_progress(it, root, |row| row.steps[0].bytes += 1)
    });
}

#[test]
fn a_pinned_run_on_another_tracker_is_detected() {
    assert_detected("is pinned to w but executes on other", |it, _, child| {
        let mut active = ActiveRun::clone(&it.active(child).unwrap());
        if let ActiveState::Executing { tracker, .. } = &mut active.state {
            *tracker = Identity::new("other").unwrap();
        }
        overwrite(it, Key::Active(child), Some(Row::Active(Arc::new(active))));
    });
}

#[test]
fn labels_without_a_tracker_are_detected() {
    assert_detected("has outlived the TaskTracker", |it, _, _| {
        let labels = Labels::from([("gpu".to_owned(), "a100".to_owned())]);
        let key = Key::TrackerLabels(group(), Identity::new("gone").unwrap());
        overwrite(it, key, Some(Row::TrackerLabels(Arc::new(labels))));
    });
}
