//! Judges what an edit of the steps of a one-shot workflow means for the run that has ended. `apply` acts on the result in
//! `apply/apply_jobs/edited_steps.rs`.

use std::sync::Arc;

use raftsman_domain::workflow::Operand;
use raftsman_domain::{Children, JobId, JobSpec, RunId, Step, StepName, When, Workflow};

use super::{has_other_steps, is_same_step, is_same_work, normal_steps};
use crate::ReadRows;
use crate::schema::row::{FinalState, HistoryRow, JobRow};
use crate::schema::workflow::{ChildRow, Halt, PendingEdit, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The children that one judgement reads. If it needs more, a person chooses.
const CHILDREN_MAX: u32 = 4096;

/// What an edit means for the work that a step has done, from the mildest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StepEffect {
    /// A retry runs everything that has changed.
    Correction,
    /// A cleanup step has changed since it succeeded. A retry repeats it only after other work.
    ChangedCleanup,
    /// A retry would ignore the change, or could not keep the work that is done.
    NeedsChoice,
    /// Work that has succeeded has changed.
    NewWork,
}

/// The last run of a one-shot workflow, compared with a newer definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EditedRun {
    pub(crate) run: RunId,
    pub(crate) steps: WorkflowId,
    /// The top-level steps for which the edit is more than a correction.
    pub(crate) effects: Vec<(StepName, StepEffect)>,
    /// Why a person must decide whether the run continues, whatever the edit is.
    pub(crate) doubt: Option<&'static str>,
    /// Whether the definition shares no successful work with the run, so that a retry could keep nothing.
    pub(crate) is_unrelated: bool,
    pub(crate) has_same_input: bool,
    /// False if the edit only adds a secret, or undoes an earlier edit.
    pub(crate) has_other_steps: bool,
}

impl EditedRun {
    /// Whether the definition starts from the beginning if it is applied after the run has ended.
    pub(crate) fn is_new_work(&self) -> bool {
        self.is_unrelated || self.effects.iter().any(|(_, effect)| *effect == StepEffect::NewWork)
    }
}

impl Rows<'_> {
    /// Returns the run of a job that waits for a person's choice about its edited steps.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn open_edit(&self, id: JobId) -> Result<Option<(RunId, PendingEdit)>, BaseError> {
        let job =
            self.job(id)?.filter(|job| job.spec.extension.workflow.is_some() && !job.spec.is_periodic());
        let Some(job) = job else { return Ok(None) };
        let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
        let Some((run, row)) = self.progress_owner(last)? else { return Ok(None) };
        let Some(edit) = row.extension.pending_edit.as_deref().filter(|_| row.resolution().is_none()) else {
            return Ok(None);
        };
        // A newer job with the task id has superseded the edit.
        let holder = self.find_job(&job.spec.node_group, &job.spec.task_id)?;
        Ok(holder.is_some_and(|holder| holder <= id).then(|| (run, edit.clone())))
    }

    /// Compares the last run of an ended job with `new`. Returns `None` if there are no steps to continue, or if an operator has
    /// cancelled or dismissed the run.
    ///
    /// `apply` acts on the result, so a change to it needs a rule of a new feature level. `tests/job_sets/edited_steps.rs` has
    /// examples, and the generated tests in `src/api/services/combinations/` check that no success is repeated.
    pub(crate) fn edited_run(&self, id: JobId, new: &JobSpec) -> Result<Option<EditedRun>, BaseError> {
        let Some(job) = self.job(id)? else { return Ok(None) };
        let Some(new_steps) = new.extension.workflow.as_deref() else { return Ok(None) };
        if new.is_periodic() {
            return Ok(None);
        }
        let Some(last) = self.last_run_with_steps(id, &job)? else { return Ok(None) };

        // Giving the new job the old steps separates the edit of the steps from that of the input.
        let level = self.meta().feature_level;
        let with_old_steps = with_steps(new, &last.definition);
        let has_same_input = last.had_input_of(level, &with_old_steps);
        let has_other_steps = has_other_steps(level, &with_old_steps, new);

        let versions = Versions {
            ran: normal_steps(level, &last.definition),
            stored: normal_steps(level, job.spec.extension.workflow.as_deref().unwrap_or(&last.definition)),
            edited: normal_steps(level, new_steps),
        };
        let doubt = last.doubt();
        let is_unrelated = match self.done_work(&last, &versions)? {
            DoneWork::Kept => false,
            // Removing steps is no new work, and an edit that already waits for a choice keeps waiting.
            DoneWork::Removed => versions.adds_step() && last.ended.extension.pending_edit.is_none(),
            // Nothing is lost by starting again, but a correction of only the steps continues the run, as does a doubtful run.
            DoneWork::Nothing => doubt.is_none() && !(has_same_input && has_other_steps),
        };
        Ok(Some(EditedRun {
            run: last.run,
            steps: last.steps,
            effects: self.step_effects(&last, &versions)?,
            doubt: doubt.or((!has_same_input).then_some("the run had other input than the job has now")),
            is_unrelated,
            has_same_input,
            has_other_steps,
        }))
    }

    fn last_run_with_steps(&self, id: JobId, job: &JobRow) -> Result<Option<LastRun>, BaseError> {
        let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
        let Some((run, ended)) = self.progress_owner(last)?.filter(|(_, row)| can_continue(row)) else {
            return Ok(None);
        };
        let Some(steps) = self.tree_owner(run)? else { return Ok(None) };
        let (Some(definition), Some(progress)) = (self.definition(steps)?, self.workflow(steps)?) else {
            return Ok(None);
        };
        let spec = self.finished_spec(run, &ended)?;
        // Shards and returned steps are not the steps of a file.
        let has_own_steps = spec.as_ref().unwrap_or(&job.spec).extension.workflow.is_some();
        Ok(has_own_steps.then_some(LastRun { run, ended, spec, steps, definition, progress }))
    }

    fn done_work(&self, last: &LastRun, versions: &Versions) -> Result<DoneWork, BaseError> {
        let mut done = DoneWork::Nothing;
        for (step, row) in versions.ran.steps.iter().zip(&last.progress.steps) {
            if self.step_has_partial_work(last.steps, step, row)? {
                if remains(step, &versions.edited) {
                    return Ok(DoneWork::Kept);
                }
                done = DoneWork::Removed;
            }
        }
        Ok(done)
    }

    /// Returns the top-level steps for which the edit is more than a correction. A removed step has no effect.
    fn step_effects(
        &self,
        last: &LastRun,
        versions: &Versions,
    ) -> Result<Vec<(StepName, StepEffect)>, BaseError> {
        let mut judge = Judge { rows: self, children_left: CHILDREN_MAX };
        let mut effects = Vec::new();
        for (ran, row) in versions.ran.steps.iter().zip(&last.progress.steps) {
            let Some(edited) = step_of(&versions.edited, &ran.name) else { continue };
            let instances = Instances { rows: vec![(last.steps, row.clone())], are_all: true };
            let mut effect = judge.step(&instances, ran, edited)?;
            // An earlier edit may already have changed this step. The new edit does not answer for that change.
            if effect > StepEffect::Correction
                && let Some(stored) = step_of(&versions.stored, &ran.name)
                && judge.step(&instances, ran, stored)? > StepEffect::Correction
            {
                let strongest = if last.ended.extension.edit_dismissed {
                    // A person has accepted the earlier change, so only the difference from it counts.
                    judge.step(&instances, stored, edited)?
                } else {
                    // A person has yet to decide, so the step must not start the job again.
                    StepEffect::NeedsChoice
                };
                effect = effect.min(strongest);
            }
            if effect > StepEffect::Correction {
                effects.push((ran.name.clone(), effect));
            }
        }
        Ok(effects)
    }
}

/// The ended run that holds the progress of a one-shot workflow.
struct LastRun {
    run: RunId,
    ended: Arc<HistoryRow>,
    /// The job as the run executed it, unless that revision is no longer retained.
    spec: Option<JobSpec>,
    steps: WorkflowId,
    definition: Arc<Workflow>,
    progress: Arc<WorkflowRow>,
}

impl LastRun {
    /// Whether the run did the work of `job`, which must have the run's steps.
    fn had_input_of(&self, level: u32, job: &JobSpec) -> bool {
        let Some(spec) = &self.spec else { return false };
        let mut spec = with_steps(spec, &self.definition);
        if self.ended.final_state != FinalState::Succeeded {
            // A missing secret may be the cause of the failure.
            spec.secret_params = job.secret_params.clone();
        }
        is_same_work(level, &spec, job)
    }

    /// Returns why a person must decide whether the run continues, whatever has been edited.
    fn doubt(&self) -> Option<&'static str> {
        if self.ended.extension.outcome_unknown {
            Some("the outcome of the run is unknown")
        } else if self.progress.halt == Some(Halt::Restore) {
            Some("a restore stopped the run, and the old cluster may have continued it")
        } else {
            (self.ended.final_state == FinalState::Failed).then_some("the run was terminated")
        }
    }
}

/// The three versions of a workflow's steps, with normalized payloads.
struct Versions {
    /// The steps that the run executed. They are in the order of its progress.
    ran: Arc<Workflow>,
    /// The steps of the job's newest revision, which an earlier edit may have changed since.
    stored: Arc<Workflow>,
    /// The steps that are being applied.
    edited: Arc<Workflow>,
}

impl Versions {
    fn adds_step(&self) -> bool {
        self.edited.steps.iter().any(|step| self.ran.position(&step.name).is_none())
    }
}

/// What an edit leaves of the work that a run has completely or partly done.
enum DoneWork {
    /// The run has done none.
    Nothing,
    /// The edit removes every step that has done work.
    Removed,
    /// At least one such step remains.
    Kept,
}

fn with_steps(job: &JobSpec, steps: &Arc<Workflow>) -> JobSpec {
    let mut job = job.clone();
    job.extension.workflow = Some(Arc::clone(steps));
    job
}

fn can_continue(row: &HistoryRow) -> bool {
    match row.final_state {
        FinalState::Succeeded => true,
        FinalState::Failed | FinalState::Dead => row.resolution().is_none(),
        FinalState::Cancelled | FinalState::Skipped { .. } => false,
    }
}

/// The progress of one step, in each child of the groups around it.
struct Instances {
    rows: Vec<(WorkflowId, StepRow)>,
    /// False if one of those children has not started its steps.
    are_all: bool,
}

struct Judge<'a, 'r> {
    rows: &'a Rows<'r>,
    children_left: u32,
}

impl Judge<'_, '_> {
    /// The recursion is bounded by the depth limit of workflows.
    fn step(&mut self, instances: &Instances, old: &Step, new: &Step) -> Result<StepEffect, BaseError> {
        if is_same_step(old, new) {
            return Ok(StepEffect::Correction);
        }
        let rows = || instances.rows.iter().map(|(_, row)| row);
        // The operator who skipped the step may have done its work by hand.
        if rows().any(|row| row.skip) {
            return Ok(StepEffect::NeedsChoice);
        }
        let is_complete = instances.are_all
            && rows().all(|row| row.state == StepState::Succeeded && Some(row.succeeded) == row.total);
        if old.when != When::Success {
            return Ok(if is_complete { StepEffect::ChangedCleanup } else { StepEffect::Correction });
        }
        let mut has_work = false;
        for (id, row) in &instances.rows {
            has_work = has_work || self.rows.step_has_partial_work(*id, old, row)?;
        }
        if has_work && let Some(groups) = old.workflow.as_deref().zip(new.workflow.as_deref()) {
            let outer = Step { workflow: old.workflow.clone(), ..new.clone() };
            let keeps_steps = groups.0.steps.iter().any(|step| remains(step, groups.1));
            // The nested steps inherit the input of their group.
            let own = if keeps_steps && is_same_step(old, &outer) {
                StepEffect::Correction
            } else if keeps_steps && may_have_same_work(old, &outer) {
                StepEffect::NeedsChoice
            } else if is_complete || old.has_one_child() && instances.rows.len() == 1 {
                return Ok(StepEffect::NewWork);
            } else if old.fan_out.children == new.fan_out.children {
                StepEffect::Correction
            } else {
                StepEffect::NeedsChoice
            };
            return Ok(own.max(self.group(instances, groups)?));
        }
        Ok(if is_complete {
            if may_have_same_work(old, new) { StepEffect::NeedsChoice } else { StepEffect::NewWork }
        } else if has_work && !self.can_correct(instances, old, new)? {
            StepEffect::NeedsChoice
        } else {
            StepEffect::Correction
        })
    }

    fn group(
        &mut self,
        groups: &Instances,
        (old, new): (&Workflow, &Workflow),
    ) -> Result<StepEffect, BaseError> {
        let (mut started, mut are_all) = (Vec::new(), groups.are_all);
        for (id, row) in &groups.rows {
            let Some(children) = self.children(*id, row)? else { return Ok(StepEffect::NeedsChoice) };
            let before = started.len();
            for nested in children.iter().filter_map(|child| child.steps_in(*id)) {
                started.extend(self.rows.workflow(nested)?.map(|progress| (nested, progress)));
            }
            are_all &= row.total.map(|total| total as usize) == Some(started.len() - before);
        }
        let mut effect = StepEffect::Correction;
        for step in &old.steps {
            let Some(successor) = step_of(new, &step.name) else { continue };
            let rows = Vec::from_iter(
                started.iter().filter_map(|(id, progress)| Some((*id, progress.step(&step.name)?.clone()))),
            );
            let are_all = are_all && !rows.is_empty() && rows.len() == started.len();
            effect = effect.max(self.step(&Instances { rows, are_all }, step, successor)?);
        }
        Ok(effect)
    }

    /// Whether the unsuccessful children can start afresh with the new definition. They cannot if the step has other children
    /// now, or if one of them has stored checkpoints or returned steps for its old input.
    fn can_correct(&mut self, instances: &Instances, old: &Step, new: &Step) -> Result<bool, BaseError> {
        if old.fan_out.children != new.fan_out.children {
            return Ok(false);
        }
        for (id, row) in instances.rows.iter().filter(|(_, row)| row.succeeded < row.created) {
            // The children of a larger fan-out are not read, so that it can still be corrected.
            for child in self.children(*id, row)?.unwrap_or_default() {
                if !child.has_succeeded() && self.rows.child_has_partial_work(*id, &child)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns `None` if the step has more children than may still be read.
    fn children(&mut self, id: WorkflowId, row: &StepRow) -> Result<Option<Vec<Arc<ChildRow>>>, BaseError> {
        let Some(left) = self.children_left.checked_sub(row.created) else { return Ok(None) };
        self.children_left = left;
        let mut children = Vec::new();
        for index in 0..row.created {
            children.extend(self.rows.child(id, row.slot, index)?);
        }
        Ok(Some(children))
    }
}

pub(crate) fn step_of<'a>(workflow: &'a Workflow, name: &StepName) -> Option<&'a Step> {
    workflow.position(name).map(|position| &workflow.steps[position])
}

/// Whether `edited` has the step's name, or some of its work under any name and at any depth.
pub(crate) fn remains(step: &Step, edited: &Workflow) -> bool {
    let later = edited.all_steps();
    let nested = step.workflow.iter().flat_map(|nested| nested.all_steps());
    let mut parts = nested.chain([step]).filter(|part| part.when == When::Success && part.kind.is_some());
    // The steps of a group inherit its input.
    let keeps_input = step.payload.is_none() && step.params.is_empty()
        || later.iter().any(|it| (&it.payload, &it.params) == (&step.payload, &step.params));
    edited.position(&step.name).is_some()
        || keeps_input
            && parts.any(|part| {
                later.iter().any(|it| {
                    (&it.kind, &it.payload) == (&part.kind, &part.payload) && may_have_same_work(part, it)
                })
            })
}

/// Also ignores the names of the step's sources, and a node group that may only spell out the inherited one.
pub(crate) fn may_have_same_work(old: &Step, new: &Step) -> bool {
    let [before, after] = [old, new].map(|step| {
        let mut step = step.clone();
        step.node_group.take_if(|_| old.node_group.is_none() || new.node_group.is_none());
        if let Some(source) = &mut step.payload_from {
            source.clone_from(&old.name);
        }
        if let Children::ItemsFrom(source) = &mut step.fan_out.children {
            source.clone_from(&old.name);
        }
        if let Some(condition) = &mut step.only_if
            && let Operand::Result { step: source, .. } = &mut condition.operand
        {
            source.clone_from(&old.name);
        }
        step
    });
    is_same_step(&before, &after)
}
