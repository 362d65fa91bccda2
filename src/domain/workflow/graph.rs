//! Validates the dependencies between the steps of one list, so that every step is evaluated eventually.

use std::collections::BTreeMap;

use super::check::ERRORS_MAX;
use super::limits::STEPS_MAX;
use super::{Step, When, Workflow};
use crate::{FieldError, StepName, nearest_name};

/// Adds the errors of the list's names and dependencies. It does not visit nested steps.
pub(super) fn check(workflow: &Workflow, errors: &mut Vec<FieldError>) {
    let steps = workflow.steps.as_slice();
    let error = |index: usize, field: &str, problem: String| {
        FieldError::new(format!("steps[{index}].{field}"), problem)
    };
    let mut positions = BTreeMap::<&StepName, usize>::new();
    for (index, step) in steps.iter().enumerate() {
        let first = *positions.entry(&step.name).or_insert(index);
        if first != index {
            errors.push(error(
                index,
                "name",
                format!("is {}, like that of steps[{first}]; rename one", step.name),
            ));
        }
    }
    let mut predecessors = vec![Vec::new(); steps.len()];
    for (index, step) in steps.iter().enumerate() {
        if step.after.len() > STEPS_MAX {
            errors.push(error(
                index,
                "after",
                format!("has {} entries; list each step once", step.after.len()),
            ));
            continue;
        }
        if step.when == When::Failure && step.predecessors().next().is_none() {
            let problem =
                "is failure, but the step has no predecessor; name the steps that it handles in `after`";
            errors.push(error(index, "when", problem.into()));
        }
        for (field, name) in references(step) {
            if errors.len() >= ERRORS_MAX {
                return;
            }
            let Some(&position) = positions.get(name) else {
                errors.push(error(index, field, unknown_step_problem(name, step, steps)));
                continue;
            };
            predecessors[index].push((field, position));
            errors.extend(
                dependency_problem(step, field, &steps[position]).map(|problem| error(index, field, problem)),
            );
        }
    }
    let mut search =
        CycleSearch { predecessors: &predecessors, is_done: vec![false; steps.len()], path: Vec::new() };
    if let Some(cycle) = (0..steps.len()).find_map(|index| search.visit(index)) {
        let (first, field) = cycle[0];
        let names: Vec<&str> =
            cycle.iter().chain(&cycle[..1]).map(|(index, _)| steps[*index].name.as_str()).collect();
        let problem =
            format!("forms a cycle ({}); remove one of these dependencies", names.join(" waits for "));
        errors.push(error(first, field, problem));
    }
}

/// Returns the step's predecessors, each with the field that names it.
fn references(step: &Step) -> impl Iterator<Item = (&'static str, &StepName)> {
    let items_from = step.items_from().map(|source| ("items_from", source));
    let condition = step.condition_source().map(|source| ("only_if.result_of", source));
    let payload_from = step.payload_from.as_ref().map(|source| ("payload_from", source));
    step.after.iter().map(|name| ("after", name)).chain(items_from).chain(payload_from).chain(condition)
}

fn unknown_step_problem(name: &StepName, step: &Step, steps: &[Step]) -> String {
    let others = steps.iter().filter(|other| other.name != step.name).map(|other| other.name.as_str());
    match nearest_name(name.as_str(), others) {
        Some(nearest) => format!("names the unknown step {name}; did you mean {nearest}?"),
        None => format!("names the unknown step {name}; name a step of the same list"),
    }
}

fn dependency_problem(step: &Step, field: &str, predecessor: &Step) -> Option<String> {
    let name = &predecessor.name;
    if matches!(field, "payload_from" | "only_if.result_of") && !predecessor.has_one_child() {
        return Some(format!(
            "names {name}, which can have several children; use `after` and read their results as inputs"
        ));
    }
    (predecessor.when == When::Failure && step.when == When::Success).then(|| {
        format!("names {name}, which runs only after a failure; set `when` to failure or always on this step")
    })
}

/// A depth-first search along the dependencies. Its depth is bounded by the number of steps.
struct CycleSearch<'a> {
    predecessors: &'a [Vec<(&'static str, usize)>],
    is_done: Vec<bool>,
    /// The steps that are being visited, each with the field that leads to the next one.
    path: Vec<(usize, &'static str)>,
}

impl CycleSearch<'_> {
    /// Returns the first cycle that can be reached from the step.
    fn visit(&mut self, index: usize) -> Option<Vec<(usize, &'static str)>> {
        if self.is_done[index] {
            return None;
        }
        if let Some(start) = self.path.iter().position(|(visited, _)| *visited == index) {
            return Some(self.path.split_off(start));
        }
        let predecessors = self.predecessors;
        for &(field, predecessor) in &predecessors[index] {
            self.path.push((index, field));
            if let Some(cycle) = self.visit(predecessor) {
                return Some(cycle);
            }
            self.path.pop();
        }
        self.is_done[index] = true;
        None
    }
}
