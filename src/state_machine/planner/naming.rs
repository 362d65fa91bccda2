//! Decides which repeats a request has asked for. Any other repeat of a success needs a confirmation.

use raftsman_domain::{Step, StepName, When, Workflow};

use crate::rules::work::is_same_step;
use crate::rules::work::step_edits::{may_have_same_work, step_of};

/// The work that a request names.
#[derive(Clone, Copy, Debug)]
pub(super) enum Naming<'a> {
    /// Only the steps that a retry runs again by name.
    Choices,
    Everything,
    /// The steps that differ from these stored ones.
    Edits(&'a Workflow),
}

/// The steps that a request names, and those that follow from them.
pub(super) struct NamedSteps<'a> {
    pub(super) naming: Naming<'a>,
    pub(super) rerun: &'a [StepName],
    /// The steps that the earlier run executed.
    pub(super) ran: Option<&'a Workflow>,
    pub(super) new: &'a Workflow,
}

impl NamedSteps<'_> {
    /// `path` is that of a step of the new definition, such as `release/pay`.
    pub(super) fn contains(&self, path: &str) -> bool {
        let earlier = match self.naming {
            Naming::Everything => return true,
            Naming::Choices => Vec::new(),
            // A step that only returns to what has run, or that an earlier request has edited, is not edited now.
            Naming::Edits(stored) => Vec::from_iter(self.ran.into_iter().chain([stored])),
        };
        is_named(path, self.new, &earlier, self.rerun)
    }
}

/// The recursion is bounded by the depth limit of workflows.
fn is_named(path: &str, new: &Workflow, earlier: &[&Workflow], rerun: &[StepName]) -> bool {
    let (name, rest) = path.split_once('/').unwrap_or((path, ""));
    let Some(step) = new.steps.iter().find(|step| step.name.as_str() == name) else { return false };
    let is_chosen = |step: &Step| rerun.contains(&step.name) || step.when != When::Success;
    let is_edited = |step: &Step| !earlier.is_empty() && earlier.iter().all(|old| differs_from(step, old));
    if is_chosen(step) || ancestors(step, new).into_iter().any(|it| is_chosen(it) || is_edited(it)) {
        return true;
    }
    let groups: Option<Vec<&Step>> = earlier.iter().map(|old| step_of(old, &step.name)).collect();
    let Some((nested, groups)) = step.workflow.as_deref().zip(groups) else { return is_edited(step) };
    if rest.is_empty() {
        return is_edited(step);
    }
    // The nested steps inherit the input of their group.
    let has_other_input =
        |old: &&Step| !is_same_step(old, &Step { workflow: old.workflow.clone(), ..step.clone() });
    let earlier = Vec::from_iter(groups.iter().filter_map(|old| old.workflow.as_deref()));
    !groups.is_empty() && groups.iter().all(has_other_input) || is_named(rest, nested, &earlier, &[])
}

/// A new name for the work of an old step is no edit.
fn differs_from(step: &Step, old: &Workflow) -> bool {
    match step_of(old, &step.name) {
        Some(before) => !may_have_same_work(before, step),
        None => !old.all_steps().into_iter().any(|before| may_have_same_work(before, step)),
    }
}

/// Returns the steps that `step` follows, directly or through others.
fn ancestors<'a>(step: &'a Step, workflow: &'a Workflow) -> Vec<&'a Step> {
    let (mut found, mut next) = (vec![step], 0);
    while let Some(current) = found.get(next).copied() {
        for earlier in current.predecessors().filter_map(|name| step_of(workflow, name)) {
            if !found.iter().any(|known| known.name == earlier.name) {
                found.push(earlier);
            }
        }
        next += 1;
    }
    found.split_off(1)
}
