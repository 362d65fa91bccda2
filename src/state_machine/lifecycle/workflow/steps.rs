//! Moves the steps of one workflow through their states: evaluates their conditions, fixes their number of children,
//! and ends them.

use std::sync::Arc;

use raftsman_domain::workflow::limits::CHILDREN_MAX;
use raftsman_domain::{Children, Item, JobSpec, RunId, Step, When, Workflow};

use super::advance::halt_on_failure;
use super::budget::Budget;
use super::control::Control;
use super::data_flow::NotStarted;
use super::{graph_edits, tree_full_error};
use crate::index::trackers::Audience;
use crate::lifecycle::{gates, revision, routing};
use crate::schema::level;
use crate::schema::row::ActiveRun;
use crate::schema::workflow::{Halt, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What the record of a child counts towards the size limit of its tree. This also bounds nested fan-outs.
const CHILD_BYTES: u64 = 48;

/// A working copy of a workflow's progress.
pub(super) struct Progress<'a> {
    pub(super) run: RunId,
    pub(super) live: &'a ActiveRun,
    pub(super) id: WorkflowId,
    pub(super) definition: &'a Workflow,
    pub(super) control: Control,
    pub(super) row: WorkflowRow,
}

impl Progress<'_> {
    /// Advances all steps as far as possible. Returns whether the budget ran out with children still to create.
    pub(super) fn advance(
        &mut self,
        change: &mut Change<'_>,
        budget: &mut Budget,
    ) -> Result<bool, BaseError> {
        loop {
            let (mut has_changed, mut has_work_left) = (false, false);
            for position in 0..self.row.steps.len() {
                let before = self.row.steps[position].state;
                if before == StepState::Pending {
                    has_work_left |= self.evaluate(change, position, budget)?;
                }
                if self.row.steps[position].state == StepState::Running {
                    if self.control == Control::Run && !self.is_stopped(position) {
                        has_work_left |= self.create_children(change, position, budget)?;
                    }
                    self.end_if_done(change, position);
                }
                let after = self.row.steps[position].state;
                has_changed |= before != after;
                if after.has_ended() {
                    self.row.extension.item_cursors.remove(&self.row.steps[position].slot);
                    self.row.extension.item_findings.remove(&self.row.steps[position].slot);
                }
                // A step that could not start may halt the workflow. The next turn does that before more steps start.
                if before != after && after == StepState::Failed && self.must_halt() {
                    return Ok(true);
                }
            }
            if !has_changed {
                return Ok(has_work_left);
            }
        }
    }

    fn must_halt(&self) -> bool {
        self.row.halt.is_none()
            && self.control != Control::Stop
            && halt_on_failure(self.definition, &self.row).is_some()
    }

    /// Whether the step may not create any more children.
    fn is_stopped(&self, position: usize) -> bool {
        self.control == Control::Stop
            || self.row.halt.is_some() && self.definition.steps[position].when == When::Success
    }

    /// Returns the job of the workflow, with the input that its run was triggered with.
    pub(super) fn parent_spec(&self, change: &Change<'_>) -> Result<Arc<JobSpec>, BaseError> {
        revision::effective_spec(change, self.run, self.live)
    }

    /// Returns whether the budget ran out before the step could start.
    fn evaluate(
        &mut self,
        change: &mut Change<'_>,
        position: usize,
        budget: &mut Budget,
    ) -> Result<bool, BaseError> {
        let step = &self.definition.steps[position];
        let direct = || step.predecessors().filter_map(|name| self.row.step(name)).map(|row| row.state);
        if !direct().all(StepState::has_ended) {
            return Ok(false);
        }
        let ancestors = graph_edits::open_ancestors(change, self.definition, &self.row, step);
        let states = || direct().chain(ancestors.iter().copied());
        // A suspension keeps cleanup steps from starting, but does not keep a halted workflow from ending.
        let is_moot = self.row.halt.is_some()
            && change.feature_level() >= level::COMPOSITION
            && (step.when == When::Success
                || step.when == When::Failure && !states().any(StepState::is_failure));
        if self.control == Control::Hold && !is_moot || !states().all(StepState::has_ended) {
            return Ok(false);
        }
        let state = match step.when {
            When::Failure if !states().any(StepState::is_failure) => StepState::NotNeeded,
            When::Success if !states().all(StepState::is_success) => StepState::Blocked,
            _ if self.is_stopped(position) => StepState::Blocked,
            _ if self.row.steps[position].skip => StepState::Skipped,
            _ => return self.start_with_data(change, position, budget),
        };
        let row = &mut self.row.steps[position];
        (row.state, row.ended) = (state, Some(change.now()));
        Ok(false)
    }

    /// Starts the step if its condition holds and its data is complete. Returns whether the budget ran out first.
    fn start_with_data(
        &mut self,
        change: &mut Change<'_>,
        position: usize,
        budget: &mut Budget,
    ) -> Result<bool, BaseError> {
        let (state, reason) = match self.prepare_data(change, position, budget) {
            Ok(items) => return self.start(change, (position, items), budget).map(|()| false),
            Err(NotStarted::Later) => return Ok(true),
            Err(NotStarted::Storage(error)) => return Err(error),
            Err(NotStarted::Skipped(reason)) => (StepState::ConditionUnmet, reason),
            Err(NotStarted::Failed(error)) => (failed_state(&self.definition.steps[position]), error),
        };
        let row = &mut self.row.steps[position];
        (row.state, row.ended, row.error) = (state, Some(change.now()), reason);
        Ok(false)
    }

    fn start(
        &mut self,
        change: &mut Change<'_>,
        (position, items): (usize, u32),
        budget: &mut Budget,
    ) -> Result<(), BaseError> {
        let definition = self.definition;
        let step = &definition.steps[position];
        let prepared = match step.gate.as_deref() {
            Some(gate) => {
                let group = step.node_group.clone().unwrap_or(self.parent_spec(change)?.node_group.clone());
                gates::prepare_step(change, self.run, (&group, gate))?
            }
            None => Ok(()),
        };
        // A resumed step already knows its children.
        let counted = match self.row.steps[position].total {
            _ if prepared.is_err() => prepared,
            Some(_) => Ok(()),
            None => self.fix_children(change, (position, items), budget)?,
        };
        let is_read = step.has_one_child() || self.has_reader(change, position)?;
        let row = &mut self.row.steps[position];
        row.started = Some(change.now());
        // A resumed step must not appear to have all results if its earlier children stored none.
        let is_incomplete = change.feature_level() >= level::COMPOSITION && row.has_discarded_results();
        row.keeps_results = is_read && !is_incomplete;
        match counted {
            Ok(()) => row.state = StepState::Running,
            Err(error) => (row.state, row.ended, row.error) = (failed_state(step), Some(change.now()), error),
        }
        Ok(())
    }

    /// Fixes the number of children of a step, or returns the reason why the step cannot start.
    fn fix_children(
        &mut self,
        change: &mut Change<'_>,
        (position, items): (usize, u32),
        budget: &mut Budget,
    ) -> Result<Result<(), String>, BaseError> {
        let step = &self.definition.steps[position];
        let eligible = |change: &Change<'_>, audience: Audience| {
            let template = step.child_spec(&*self.parent_spec(change)?, change.now());
            routing::eligible_trackers(change, &template, audience)
        };
        let (mut batch, mut pins) = (None, Vec::new());
        let total = match &step.fan_out.children {
            Children::One => 1,
            Children::Shards(count) => *count as usize,
            Children::PlannedTimes(times) => times.len(),
            Children::ItemsFrom(_) => items as usize,
            Children::EachItem => {
                batch = self.row.returned.map(|items| items.id);
                self.row.returned.map_or(0, |items| items.count as usize)
            }
            Children::AutoShards => eligible(change, Audience::Available)?.len().max(1),
            Children::Broadcast => {
                pins = eligible(change, Audience::Broadcast)?;
                if step.workflow.is_some() {
                    let group = step.child_spec(&*self.parent_spec(change)?, change.now());
                    routing::retain_accepting_steps(change, &group, &mut pins);
                }
                if pins.is_empty() {
                    let error =
                        "no TaskTracker that is online and undrained accepts the broadcast's kind and labels";
                    return Ok(Err(error.to_owned()));
                }
                pins.len()
            }
        };
        let Some(total) = u32::try_from(total).ok().filter(|total| *total <= CHILDREN_MAX) else {
            return Ok(Err(format!(
                "the step would have {total} children; at most {CHILDREN_MAX} are allowed"
            )));
        };
        let bytes = u64::from(total) * CHILD_BYTES;
        if !change.reserve_tree_bytes(self.id.tree, bytes)? {
            return Ok(Err(tree_full_error()));
        }
        if !pins.is_empty() {
            // The TaskTrackers are stored as items, so that the workflow's own row stays small.
            let id = *batch.insert(change.new_id());
            budget.spend(pins.len(), 0);
            for (number, pin) in (0..).zip(pins) {
                change.put_new_item(
                    self.id.tree,
                    (id, number),
                    Item { key: pin.to_string(), ..Item::default() },
                );
            }
        }
        let row = &mut self.row.steps[position];
        (row.total, row.batch, row.bytes) = (Some(total), batch, row.bytes + bytes);
        Ok(Ok(()))
    }

    fn end_if_done(&mut self, change: &Change<'_>, position: usize) {
        let (step, is_stopped) = (&self.definition.steps[position], self.is_stopped(position));
        let caused_halt = matches!(&self.row.halt, Some(Halt::Failure(name)) if *name == step.name);
        let row = &mut self.row.steps[position];
        let total = row.total.unwrap_or(0);
        if row.active > 0 || row.next < total && !is_stopped {
            return;
        }
        // Children that were cancelled with the workflow are not tolerated, so that a retry runs them.
        let tolerated = if is_stopped { 0 } else { step.fan_out.tolerate };
        row.state = match (total - row.succeeded <= tolerated, is_stopped && !caused_halt) {
            (true, _) => StepState::Succeeded,
            (false, true) => StepState::Cancelled,
            (false, false) => failed_state(step),
        };
        row.ended = Some(change.now());
        if row.state == failed_state(step) && !step.has_one_child() {
            row.error = fan_out_error(row, total);
        }
    }
}

fn failed_state(step: &Step) -> StepState {
    if step.optional { StepState::FailureIgnored } else { StepState::Failed }
}

fn fan_out_error(row: &StepRow, total: u32) -> String {
    format!("{} of {total} children did not succeed; {}", total - row.succeeded, row.error)
}
