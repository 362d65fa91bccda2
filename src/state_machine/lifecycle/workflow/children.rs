//! Creates the children of a running step, in index order and up to its parallelism.

use std::sync::Arc;

use raftsman_domain::workflow::{ITEM_KEY_PARAM, SHARD_INDEX_PARAM, SHARD_TOTAL_PARAM};
use raftsman_domain::{Children, GateKey, Identity, Item, JobId, JobSpec, Parent, RunId, Step};

use super::budget::{Budget, RUN_ROWS};
use super::retry::gaps::Gaps;
use super::steps::Progress;
use crate::lifecycle::checkpoints::{inheritance, waits};
use crate::lifecycle::{backfill, gates, start, suspension};
use crate::schema::checkpoint::StoreId;
use crate::schema::effect::Effect;
use crate::schema::level;
use crate::schema::row::{ActiveState, JobRow};
use crate::schema::workflow::{ChildLink, ChildRow, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The input of the next child.
enum NextInput {
    /// The step has no items.
    Template,
    Item(Arc<Item>),
    /// The budget ran out during the search for the next item.
    Later,
}

impl Progress<'_> {
    /// Returns whether the budget ran out before the step had as many active children as it may have.
    pub(super) fn create_children(
        &mut self,
        change: &mut Change<'_>,
        position: usize,
        budget: &mut Budget,
    ) -> Result<bool, BaseError> {
        let definition = self.definition;
        let step = &definition.steps[position];
        let mut template = None;
        loop {
            let row = &self.row.steps[position];
            let (slot, index) = (row.slot, row.next);
            if index >= row.total.unwrap_or(0) || row.active >= step.fan_out.parallel {
                return Ok(false);
            }
            if !budget.has_room() {
                return Ok(true);
            }
            let earlier =
                if index < row.created { Some(change.required_child(self.id, slot, index)?) } else { None };
            let item = match self.next_input(change, position, budget)? {
                NextInput::Template => None,
                NextInput::Item(item) => Some(item),
                NextInput::Later => return Ok(true),
            };
            self.row.steps[position].next += 1;
            if let Some(child) = earlier.as_ref().filter(|child| child.has_succeeded()) {
                let mut gaps = Gaps::new(self.row.extension.retry_scope);
                let is_reopened = gaps.reopens(change, (self.id, &self.row), (step, slot), child)?;
                let bytes = result_bytes(child) + item.as_ref().map_or(0, |item| item.bytes());
                budget.spend(1 + gaps.examined as usize, bytes);
                if !is_reopened {
                    continue;
                }
                self.row.steps[position].succeeded -= 1;
            }
            let template = match &mut template {
                Some(template) => template,
                None => template.insert(self.template(change, step)?),
            };
            let spec = self.spec_of_child(template, (position, index), item.as_deref());
            budget.spend(RUN_ROWS, spec_bytes(&spec));
            super::failed_children::on_replaced(change, self.id.tree, earlier.as_deref())?;
            let job = self.create_job(change, (position, index), spec, earlier.as_deref())?;
            let key = item.map(|item| item.key.clone()).unwrap_or_default();
            let child =
                ChildRow { job, key, created: change.now(), end: None, extension: Default::default() };
            change.put_child(self.id, (slot, index), child)?;
            let row = &mut self.row.steps[position];
            (row.active, row.created) = (row.active + 1, row.created.max(index + 1));
        }
    }

    /// Reads the item of the step's next child. Items from another step follow the order of that step's children.
    fn next_input(
        &mut self,
        change: &Change<'_>,
        position: usize,
        budget: &mut Budget,
    ) -> Result<NextInput, BaseError> {
        let Children::ItemsFrom(source) = &self.definition.steps[position].fan_out.children else {
            let row = &self.row.steps[position];
            let item =
                row.batch.map(|batch| change.required_item(self.id.tree, batch, row.next)).transpose()?;
            return Ok(item.map_or(NextInput::Template, NextInput::Item));
        };
        // A step that counted more items than the source's own children emitted reads them from nested steps too.
        if let Some(source) = self.row.steps.iter().find(|row| row.name == *source)
            && self.row.steps[position].total > Some(source.items)
        {
            let cursor = self.row.extension.item_cursors.entry(self.row.steps[position].slot).or_default();
            let item = cursor.next_item(change, (self.id, source), budget)?;
            return Ok(item.map_or(NextInput::Later, NextInput::Item));
        }
        let source_slot = self.row.step(source).map_or(0, |row| row.slot);
        let (producer, number) = &mut self.row.steps[position].source;
        loop {
            let child = change.required_child(self.id, source_slot, *producer)?;
            let items = child.end.as_ref().and_then(|end| end.items);
            if let Some(items) = items.filter(|items| *number < items.count) {
                *number += 1;
                return Ok(NextInput::Item(change.required_item(self.id.tree, items.id, *number - 1)?));
            }
            (*producer, *number) = (*producer + 1, 0);
            budget.spend(1, result_bytes(&child));
            if !budget.has_room() {
                return Ok(NextInput::Later);
            }
        }
    }

    /// Returns the job that the step's children have in common.
    fn template(&self, change: &Change<'_>, step: &Step) -> Result<JobSpec, BaseError> {
        let mut spec = step.child_spec(&*self.parent_spec(change)?, change.now());
        if self.live.extension.secret_input {
            spec.extension.secret_payload = true;
        }
        if let Children::PlannedTimes(_) = step.fan_out.children
            && let Some((_, job)) = backfill::governing_job(change, self.run.job)?
            && let Some(group) = job.spec.feedback_group()
        {
            (spec.need_feedback, spec.submit_node_group) = (true, Some(group.clone()));
        }
        // A step that only waits executes nothing, and a broadcast must reach every TaskTracker.
        let is_limited = !step.only_waits() && step.fan_out.children != Children::Broadcast;
        if step.gate.is_none() && is_limited && spec.node_group == self.live.node_group {
            spec.extension.gate = gates::inherited(change, self.live)?;
        }
        if let Some(source) = step.payload_from.as_ref().and_then(|name| self.row.step(name)) {
            // A source that never started has no child, and so no result.
            let child = match source.created {
                0 => None,
                _ if change.feature_level() < level::COMPOSITION => {
                    Some(change.required_child(self.id, source.slot, 0)?)
                }
                _ => self.result_step(change, &source.name)?.and_then(|source| source.child),
            };
            spec.payload =
                child.and_then(|child| Some(child.end.as_ref()?.result.clone())).unwrap_or_default();
        }
        Ok(spec)
    }

    fn spec_of_child(
        &self,
        template: &JobSpec,
        (position, index): (usize, u32),
        item: Option<&Item>,
    ) -> JobSpec {
        let step = &self.definition.steps[position];
        let mut spec = template.clone();
        let parent = Parent { root: self.root(), run: self.run, step: step.name.clone(), index };
        spec.extension.parent = Some(Box::new(parent));
        // The children of a backfill must see the same params as the job's scheduled runs.
        if !matches!(step.fan_out.children, Children::One | Children::PlannedTimes(_)) {
            let total = self.row.steps[position].total.unwrap_or(0);
            spec.params.insert(SHARD_INDEX_PARAM.to_owned(), index.to_string());
            spec.params.insert(SHARD_TOTAL_PARAM.to_owned(), total.to_string());
        }
        match item {
            Some(item) if step.fan_out.children == Children::Broadcast => {
                spec.extension.route.get_or_insert_default().pin = Identity::new(&item.key).ok();
            }
            Some(item) if item.key.is_empty() => {
                spec.payload = item.payload.clone();
                spec.params.remove(ITEM_KEY_PARAM);
            }
            Some(item) => {
                spec.payload = item.payload.clone();
                spec.params.insert(ITEM_KEY_PARAM.to_owned(), item.key.clone());
                if step.gate.as_ref().is_some_and(|gate| gate.key_from_item)
                    && let Some(gate) = &mut spec.extension.gate
                {
                    gate.key = GateKey::of_item(&item.key);
                }
                if step.sticky {
                    spec.extension.route.get_or_insert_default().sticky_key = Some(item.key.clone());
                }
            }
            None => {}
        }
        spec
    }

    fn root(&self) -> RunId {
        self.live.extension.child.as_ref().map_or(self.run, |link| link.root)
    }

    /// Returns the nested workflow that the child's earlier job left unfinished, if the new job is to continue it.
    fn resumed_workflow(
        &self,
        change: &Change<'_>,
        spec: &JobSpec,
        earlier: Option<&ChildRow>,
    ) -> Result<Option<WorkflowId>, BaseError> {
        let Some(node) = earlier.and_then(|child| child.end.as_ref()?.node) else { return Ok(None) };
        let id = WorkflowId { tree: self.id.tree, node };
        Ok((spec.is_workflow() || change.required_workflow(id)?.returned.is_some()).then_some(id))
    }

    /// Writes the child's job and its run. A child holds no task key, so it never conflicts with a submit.
    fn create_job(
        &self,
        change: &mut Change<'_>,
        (position, index): (usize, u32),
        spec: JobSpec,
        earlier: Option<&ChildRow>,
    ) -> Result<JobId, BaseError> {
        let resumed = self.resumed_workflow(change, &spec, earlier)?;
        let step = &self.definition.steps[position];
        let (job, now) = (JobId(change.new_id()), change.now());
        let due = spec.one_shot_due(now).unwrap_or(now);
        let state = start::initial_state(now, due);
        let state = if step.approval { suspension::suspended_state(&state) } else { state };
        if matches!(state, ActiveState::Ready { .. }) {
            change.effect(Effect::Ready(spec.node_group.clone()));
        }
        let mut live = start::new_run(now, &spec, (1, 1), due, state);
        crate::lifecycle::routing::follow_request(change, &mut live, &spec);
        gates::breakers::follow_retries(change, &mut live, &spec);
        live.start_by = live.start_by.or(self.row.extension.start_by);
        live.extension.planned = Some(match &step.fan_out.children {
            Children::PlannedTimes(times) => times[index as usize],
            _ => self.live.planned(),
        });
        live.extension.child = Some(Arc::new(ChildLink {
            root: self.root(),
            parent: self.run,
            workflow: self.id,
            slot: self.row.steps[position].slot,
            index,
            depth: self.live.extension.child.as_ref().map_or(0, |link| link.depth) + 1,
        }));
        if let Children::PlannedTimes(_) = step.fan_out.children {
            live.extension.backfill_of = backfill::governing_job(change, self.run.job)?.map(|(id, _)| id);
        }
        live.extension.is_workflow |= resumed.is_some();
        live.extension.workflow = resumed;
        if let Some(node) = earlier.and_then(|child| child.extension.store) {
            let store = StoreId { tree: self.id.tree, node };
            if let Some(end) = earlier.and_then(|child| child.end.as_ref()) {
                waits::reopen_for_retry(change, store, end.final_state)?;
            }
            inheritance::attach(change, (RunId { job, number: 0 }, &mut live), store)?;
        }
        if step.approval {
            super::approval::request(change, &mut live, &spec)?;
        }
        change.count(&spec.node_group, |group| group.submitted += 1)?;
        let suspended = step.approval.then_some(now);
        change.put_new_job(job, JobRow { suspended, ..start::first_revision(now, Arc::new(spec)) });
        change.put_new_active(RunId { job, number: 0 }, live);
        Ok(job)
    }
}

fn result_bytes(child: &ChildRow) -> usize {
    child.end.as_ref().map_or(0, |end| end.result.len())
}

/// The size of the variable parts of a child's job.
fn spec_bytes(spec: &JobSpec) -> usize {
    let params = spec.params.iter().chain(spec.secret_params.reveal());
    let steps = spec.extension.workflow.as_ref().map_or(0, |nested| nested.bytes());
    spec.payload.len() + params.map(|(name, value)| name.len() + value.len()).sum::<usize>() + steps
}
