//! Decides whether a step has the data that it needs, and evaluates its condition.
//!
//! Missing or truncated data fails the step with the reason. There are two exceptions. A step is skipped together with
//! a source that a condition skipped, and a step that handles the failure of its source runs with whatever exists.

use bytes::Bytes;
use raftsman_domain::limits::RESULT_BYTES_MAX;
use raftsman_domain::workflow::{Condition, Operand};
use raftsman_domain::{Outcome, Step, StepName, Workflow};

use super::budget::Budget;
use super::items::Count;
use super::steps::Progress;
use crate::ReadRows;
use crate::rules::step_output::{ResultStep, may_provide_result};
use crate::schema::level;
use crate::schema::level::Rule;
use crate::schema::workflow::{StepRow, StepState, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The start of every reason that lies in the source of a step, and not in its own condition.
pub(super) const NEEDS: &str = "it needs";
/// The part of a secret's name that an error shows.
const NAME_CHARS_MAX: usize = 64;

/// Why a step does not start although its predecessors allow it.
pub(super) enum NotStarted {
    /// The budget ran out.
    Later,
    Skipped(String),
    Failed(String),
    Storage(BaseError),
}

impl From<BaseError> for NotStarted {
    fn from(error: BaseError) -> NotStarted {
        NotStarted::Storage(error)
    }
}

impl Progress<'_> {
    /// Checks everything that the step reads, and returns the number of items that it gets from another step.
    pub(super) fn prepare_data(
        &mut self,
        change: &Change<'_>,
        position: usize,
        budget: &mut Budget,
    ) -> Result<u32, NotStarted> {
        let step = &self.definition.steps[position];
        if change.feature_level() < level::COMPOSITION {
            return Ok(step.items_from().and_then(|name| self.row.step(name)).map_or(0, |row| row.items));
        }
        // A step with a cursor has passed the checks. Repeating them could use up the budget of every turn.
        if !self.row.extension.item_cursors.contains_key(&self.row.steps[position].slot) {
            if (step.only_if.is_some() || step.payload_from.is_some()) && !budget.has_room() {
                return Err(NotStarted::Later);
            }
            self.check_condition(change, step, budget)?;
            self.check_payload(change, step, budget)?;
            self.check_secrets(change, step)?;
            self.check_inputs(change, step)?;
        }
        self.count_items(change, position, budget)
    }

    /// Returns the step that provides the result of the named predecessor.
    pub(super) fn result_step(
        &self,
        change: &Change<'_>,
        name: &StepName,
    ) -> Result<Option<ResultStep>, BaseError> {
        let found = self.definition.steps.iter().zip(&self.row.steps).find(|(step, _)| step.name == *name);
        found.map(|step| ResultStep::of(change, self.id, step)).transpose()
    }

    /// Whether a later step can read the results of the step's children, here or after an enclosing group.
    pub(super) fn has_reader(&self, change: &Change<'_>, position: usize) -> Result<bool, BaseError> {
        let has_successor = self.definition.has_successor(&self.definition.steps[position].name);
        if has_successor || change.feature_level() < level::COMPOSITION {
            return Ok(has_successor);
        }
        let mut next =
            self.live.extension.child.clone().filter(|_| may_provide_result(self.definition, position));
        while let Some(link) = next {
            let (outer, row) =
                (change.required_definition(link.workflow)?, change.required_workflow(link.workflow)?);
            let group = row.steps.iter().position(|step| step.slot == link.slot);
            let Some(group) = group.filter(|group| outer.steps[*group].has_one_child()) else { break };
            if outer.has_successor(&outer.steps[group].name) {
                return Ok(true);
            }
            let parent = change.active_run(link.parent)?.filter(|_| may_provide_result(&outer, group));
            next = parent.and_then(|parent| parent.extension.child.clone());
        }
        Ok(false)
    }

    fn check_condition(
        &self,
        change: &Change<'_>,
        step: &Step,
        budget: &mut Budget,
    ) -> Result<(), NotStarted> {
        let Some(condition) = &step.only_if else { return Ok(()) };
        let actual = match &condition.operand {
            Operand::Param(name) => {
                let workflow = self.parent_spec(change)?;
                let value = step.params.get(name).or(workflow.params.get(name));
                if value.is_none() && workflow.secret_params.reveal().contains_key(name) {
                    return Err(NotStarted::Failed(format!(
                        "only_if cannot read the secret param {name}; use an ordinary param"
                    )));
                }
                if value.is_none()
                    && step.is_param_of_children(name)
                    && level::Rule::ConditionsCannotReadChildParams.applies_at(change.feature_level())
                {
                    return Err(NotStarted::Failed(format!(
                        "only_if cannot read the param {name}, because only the step's children have it; give the step \
                         nested steps, and put the condition on those"
                    )));
                }
                value.cloned()
            }
            Operand::Result { step: source, field } => {
                let result = self.whole_result(change, source, budget)?;
                Some(Condition::value_in(&result, field).map_err(|problem| {
                    NotStarted::Failed(format!(
                        "only_if cannot be evaluated, because the result of step {source} {problem}"
                    ))
                })?)
            }
        };
        condition.mismatch(actual.as_deref()).map_or(Ok(()), |reason| Err(NotStarted::Skipped(reason)))
    }

    fn check_payload(&self, change: &Change<'_>, step: &Step, budget: &mut Budget) -> Result<(), NotStarted> {
        match step.payload_from.as_ref().and_then(|name| self.row.step(name)) {
            Some(source) if self.counts_as_success(change, source)? => {
                self.whole_result(change, &source.name, budget).map(drop)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A group can fail in another step than the one that provides its data. That data must still be complete.
    fn counts_as_success(&self, change: &Change<'_>, source: &StepRow) -> Result<bool, BaseError> {
        Ok(source.state.is_success()
            || self.result_step(change, &source.name)?.is_some_and(|inner| inner.row.state.is_success()))
    }

    fn whole_result(
        &self,
        change: &Change<'_>,
        name: &StepName,
        budget: &mut Budget,
    ) -> Result<Bytes, NotStarted> {
        let source = self.result_step(change, name)?;
        let source = source.ok_or_else(|| NotStarted::Failed(format!("the workflow has no step {name}")))?;
        require_success(&source.row, &source.path, "result", &self.step_to_rerun(change, name)?)?;
        let problem = match source.child.as_ref().and_then(|child| child.end.as_ref()) {
            _ if source.only_waits => "only waits and has no result; name a step that has a kind".to_owned(),
            None => "is a fan-out; use `after` and read its results as inputs".to_owned(),
            Some(end) if Outcome::is_cut(&end.result) => format!(
                "was truncated to {} KiB; emit the data as items, or pass a reference to it",
                RESULT_BYTES_MAX >> 10
            ),
            Some(end)
                if Outcome::is_masked(&end.result)
                    && Rule::SuccessfulResultsAreMasked.applies_at(change.feature_level()) =>
            {
                "held a secret and was masked; read the secret from its param instead of passing it on"
                    .to_owned()
            }
            Some(end) => {
                budget.spend(1, end.result.len());
                return Ok(end.result.clone());
            }
        };
        Err(NotStarted::Failed(format!("{NEEDS} the result of step {}, which {problem}", source.path)))
    }

    fn check_secrets(&self, change: &Change<'_>, step: &Step) -> Result<(), NotStarted> {
        let Some(names) = &step.secrets else { return Ok(()) };
        let workflow = self.parent_spec(change)?;
        match names.iter().find(|name| !workflow.secret_params.reveal().contains_key(*name)) {
            Some(name) => Err(NotStarted::Failed(format!(
                "the secret param {name:.NAME_CHARS_MAX$} is missing; add it to the job's secret_params, and to the \
                 secrets of the enclosing steps"
            ))),
            None => Ok(()),
        }
    }

    /// The retry command checks only the root, and an update can follow it.
    fn check_inputs(&self, change: &Change<'_>, step: &Step) -> Result<(), NotStarted> {
        let mut sources = step.predecessors().filter_map(|name| self.row.step(name));
        // Below this feature level, a retry resets `keeps_results` until the step starts again.
        match sources.find(|row| row.started.is_some() && row.has_discarded_results()) {
            Some(source) if !step.only_waits() => {
                let rerun = self.step_to_rerun(change, &source.name)?;
                Err(NotStarted::Failed(discarded_results_text(source.name.as_str(), rerun.as_str())))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the top-level step that is or contains the named one, because `--rerun` accepts no other.
    fn step_to_rerun(&self, change: &Change<'_>, name: &StepName) -> Result<StepName, BaseError> {
        let (mut name, mut next) = (name.clone(), self.live.extension.child.clone());
        while let Some(link) = next {
            if let Some(group) =
                change.required_workflow(link.workflow)?.steps.iter().find(|row| row.slot == link.slot)
            {
                name = group.name.clone();
            }
            next = change.active_run(link.parent)?.and_then(|parent| parent.extension.child.clone());
        }
        Ok(name)
    }

    fn count_items(
        &mut self,
        change: &Change<'_>,
        position: usize,
        budget: &mut Budget,
    ) -> Result<u32, NotStarted> {
        let name = self.definition.steps[position].items_from();
        let Some(source) = name.and_then(|name| self.definition.position(name)) else { return Ok(0) };
        let (own, source) = (&self.row.steps[position], &self.row.steps[source]);
        let rerun = self.step_to_rerun(change, &source.name)?;
        let count = match own.total {
            Some(total) if total == source.items => return Ok(total),
            _ if source.state == StepState::ConditionUnmet => 0,
            _ => {
                let cursor = self.row.extension.item_cursors.entry(own.slot).or_default();
                let findings = self.row.extension.item_findings.entry(own.slot).or_default();
                match cursor.count(change, (self.id, source), findings, budget)? {
                    Count::Complete(count) => count,
                    Count::Later => return Err(NotStarted::Later),
                    Count::Missing { child } => {
                        let index =
                            if source.total == Some(1) { String::new() } else { format!("[{child}]") };
                        return Err(NotStarted::Failed(format!(
                            "{NEEDS} the items of step {}{index}, in which a step is optional and failed; retry \
                             with `--rerun {rerun}`",
                            source.name
                        )));
                    }
                }
            }
        };
        self.row.extension.item_cursors.remove(&own.slot);
        self.row.extension.item_findings.remove(&own.slot);
        // Below this feature level, a retry could keep a step without recording that its fan-out had changed.
        if let Some(total) = own.total.filter(|total| *total != count) {
            return Err(NotStarted::Failed(format!(
                "it has {total} children from an older revision, but step {} has {count} items; repeat it with `--rerun`",
                source.name
            )));
        }
        // An empty list is valid only if the source produced it.
        if count == 0 && self.counts_as_success(change, source)? {
            if source.state.is_success() {
                require_success(source, source.name.as_str(), "items", &rerun)?;
            }
            if let Some(inner) = self.result_step(change, &source.name)? {
                require_success(&inner.row, &inner.path, "items", &rerun)?;
            }
        }
        Ok(count)
    }
}

fn require_success(source: &StepRow, path: &str, data: &str, rerun: &StepName) -> Result<(), NotStarted> {
    let needs = |problem: &str| format!("{NEEDS} the {data} of step {path}, which {problem}");
    Err(match source.state {
        StepState::Succeeded => return Ok(()),
        StepState::ConditionUnmet => NotStarted::Skipped(needs("was skipped")),
        StepState::NotNeeded => NotStarted::Skipped(needs("was not needed")),
        StepState::Skipped => NotStarted::Failed(needs(&format!(
            "an operator skipped; retry with `--rerun {rerun}`, or skip this step too"
        ))),
        StepState::FailureIgnored => {
            NotStarted::Failed(needs(&format!("is optional and failed; retry with `--rerun {rerun}`")))
        }
        StepState::Failed
        | StepState::Blocked
        | StepState::Cancelled
        | StepState::Pending
        | StepState::Running => NotStarted::Failed(needs("did not succeed")),
    })
}

/// Returns an error if a retry with `definition` would give a new step results that were never stored. `is_reset`
/// reports whether the step at a position starts from nothing.
pub(super) fn discarded_results_error(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
    is_reset: impl Fn(usize) -> bool,
) -> Result<Option<String>, BaseError> {
    if change.feature_level() < level::COMPOSITION {
        return Ok(None);
    }
    let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    let is_read = |workflow: &Workflow, name: &StepName| {
        let readers = workflow.steps.iter().filter(|step| !step.only_waits());
        readers.flat_map(Step::predecessors).any(|before| before == name)
    };
    for (step, row) in old.steps.iter().zip(&progress.steps) {
        let name = &step.name;
        if is_read(&old, name)
            || !is_read(definition, name)
            || definition.position(name).is_none_or(&is_reset)
        {
            continue;
        }
        let source = ResultStep::of(change, id, (step, row))?;
        if source.row.has_discarded_results() {
            return Ok(Some(discarded_results_text(&source.path, name.as_str())));
        }
    }
    Ok(None)
}

fn discarded_results_text(path: &str, rerun: &str) -> String {
    format!(
        "the results of step {path} were not stored, because no step followed it when it ran; retry with \
         `--rerun {rerun}`"
    )
}
