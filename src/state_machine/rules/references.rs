//! Checks that a job can use the gates and the calendar that it names.

use std::sync::Arc;

use raftsman_domain::gate::limits::GATES_MAX;
use raftsman_domain::{GateHold, GateLimits, GateName, JobGate, JobSpec, NodeGroup, Workflow};

use crate::ReadRows;
use crate::schema::gate::GateRow;
use crate::schema::job_set::JobDefinition;
use crate::schema::reply::Rejection;
use crate::tables::base_store::BaseError;

/// The gate of a job or of one of its steps.
struct GateUse<'a> {
    group: &'a NodeGroup,
    gate: &'a JobGate,
    /// The position, in the list of uses, of the nearest enclosing step or job that has a gate.
    outer: Option<usize>,
}

/// Declared limits that would create a gate or change it.
#[derive(Debug)]
pub struct Declaration<'a> {
    pub(crate) group: &'a NodeGroup,
    pub name: &'a GateName,
    pub(crate) limits: GateLimits,
    pub current: Option<Arc<GateRow>>,
}

/// What a valid job needs from the gates.
#[derive(Debug, Default)]
pub struct References {
    /// Whether the job declares a gate that does not exist yet.
    creates_gate: bool,
    /// A gate of the job or of a step whose permits are held per run.
    pub(crate) run_gate: Option<GateName>,
}

/// Checks the job's references. The gates that `others` declare count as existing.
pub fn check<'a>(
    spec: &'a JobSpec,
    others: &'a [JobDefinition],
    rows: &impl ReadRows,
) -> Result<Result<References, Rejection>, BaseError> {
    if let Some(name) = &spec.extension.calendar
        && rows.calendar(name)?.is_none()
    {
        return Ok(Err(Rejection::UnknownCalendar(name.clone())));
    }
    let (uses, mut references) = (gate_uses(spec), References::default());
    // For each use, the gate whose permit is held per run at that level or above.
    let mut held: Vec<Option<&GateName>> = Vec::with_capacity(uses.len());
    for GateUse { group, gate, outer } in &uses {
        let row = rows.gate(group, &gate.name)?;
        references.creates_gate |= row.is_none();
        let follows_declarations = row.as_ref().is_none_or(|row| row.declared && gate.limits.is_some());
        let mut specs = others.iter().map(|other| other.spec.as_ref()).chain([spec]);
        let declared = |spec: &'a JobSpec| Some((spec, declaration(spec, group, &gate.name)?));
        let first = follows_declarations.then(|| specs.find_map(declared)).flatten();
        let Some(limits) = row.map(|row| row.limits).or(first.map(|(_, limits)| limits)) else {
            return Ok(Err(Rejection::UnknownGate((*group).clone(), gate.name.clone())));
        };
        let above = outer.and_then(|outer| held[outer]);
        if let Some(problem) = conflict(gate, &limits, above) {
            return Ok(Err(Rejection::GateConflict(problem)));
        }
        if let Some((other, _)) = first.filter(|(_, first)| gate.limits.is_some_and(|own| own != *first)) {
            return Ok(Err(Rejection::GateConflict(format!(
                "job {} declares other limits for gate {}; declare them once, or equally everywhere",
                other.task_id, gate.name
            ))));
        }
        if spec.is_broadcast() && limits.hold == GateHold::Execution {
            return Ok(Err(Rejection::GateConflict(format!(
                "gate {} holds permits per execution, but the children of a broadcast take no permits; use a gate that \
                 holds them per run",
                gate.name
            ))));
        }
        let own = (limits.hold == GateHold::Run).then_some(&gate.name);
        references.run_gate = references.run_gate.or_else(|| own.cloned());
        held.push(own.or(above));
    }
    Ok(Ok(references))
}

/// Whether the job or one of its steps declares the limits of a gate.
pub fn declares_gates(spec: &JobSpec) -> bool {
    spec.extension.allocated().is_some() && gate_uses(spec).iter().any(|it| it.gate.limits.is_some())
}

/// Returns the job's declarations of gates that are missing, or that have other limits which no operator has set.
pub fn pending_declarations<'a>(
    spec: &'a JobSpec,
    rows: &impl ReadRows,
) -> Result<Vec<Declaration<'a>>, BaseError> {
    let mut pending: Vec<Declaration<'a>> = Vec::new();
    for GateUse { group, gate, .. } in gate_uses(spec) {
        let is_listed = pending.iter().any(|it| (it.group, it.name) == (group, &gate.name));
        let Some(limits) = gate.limits.filter(|_| !is_listed) else { continue };
        let current = rows.gate(group, &gate.name)?;
        let limits = limits.replacing(current.as_ref().map(|row| &row.limits));
        let differs = |row: &GateRow| row.declared && row.limits != limits && row.limits.has_mode_of(&limits);
        if current.as_deref().is_none_or(differs) {
            pending.push(Declaration { group, name: &gate.name, limits, current });
        }
    }
    Ok(pending)
}

/// Explains why a job or step cannot use a gate with these limits. `above` is the gate whose permit an enclosing run
/// holds.
pub(crate) fn conflict(gate: &JobGate, limits: &GateLimits, above: Option<&GateName>) -> Option<String> {
    let name = &gate.name;
    if let Some(declared) = gate.limits.filter(|declared| !declared.has_mode_of(limits)) {
        return Some(format!(
            "gate {name} {}, but the job declares that it {}; change the gate with `raftsman gate set`, or use another \
             name",
            limits.mode(),
            declared.mode()
        ));
    }
    above.filter(|_| limits.hold == GateHold::Run).map(|above| nested_run_gates(name, above))
}

pub(crate) fn nested_run_gates(inner: &GateName, outer: &GateName) -> String {
    format!(
        "a step would wait for a permit of gate {inner} while its workflow holds one of gate {outer}, which can deadlock; \
         hold permits per run at only one level"
    )
}

/// Returns a rejection if the cluster already has the maximum number of gates.
pub(crate) fn check_room(gates: u32) -> Result<(), Rejection> {
    if gates < GATES_MAX {
        return Ok(());
    }
    Err(Rejection::GateConflict(format!(
        "the cluster already has the maximum of {GATES_MAX} gates; delete one, or use keys instead of separate gates"
    )))
}

impl References {
    /// Checks that a cluster with this many gates has room for those that the job declares.
    pub(crate) fn within_limit(self, gates: u32) -> Result<References, Rejection> {
        if self.creates_gate { check_room(gates).map(|()| self) } else { Ok(self) }
    }
}

/// Returns the gates of a job and of its steps. Each comes after those that enclose it.
fn gate_uses(spec: &JobSpec) -> Vec<GateUse<'_>> {
    let group = &spec.node_group;
    let mut uses: Vec<_> =
        spec.extension.gate.iter().map(|gate| GateUse { group, gate, outer: None }).collect();
    if let Some(workflow) = &spec.extension.workflow {
        let outer = uses.len().checked_sub(1);
        add_steps(&mut uses, workflow, group, outer);
    }
    uses
}

fn add_steps<'a>(
    uses: &mut Vec<GateUse<'a>>,
    workflow: &'a Workflow,
    group: &'a NodeGroup,
    outer: Option<usize>,
) {
    for step in &workflow.steps {
        let group = step.node_group.as_ref().unwrap_or(group);
        let own = step.gate.as_ref().map(|gate| {
            uses.push(GateUse { group, gate, outer });
            uses.len() - 1
        });
        if let Some(nested) = &step.workflow {
            add_steps(uses, nested, group, own.or(outer));
        }
    }
}

/// Returns the gates of a job and of its steps, each with its node group.
pub fn named_gates(spec: &JobSpec) -> impl Iterator<Item = (&NodeGroup, &JobGate)> {
    gate_uses(spec).into_iter().map(|it| (it.group, it.gate))
}

/// Returns the limits with which the job declares a gate.
pub(crate) fn declaration(spec: &JobSpec, group: &NodeGroup, name: &GateName) -> Option<GateLimits> {
    let uses = gate_uses(spec).into_iter();
    uses.filter(|it| it.group == group && it.gate.name == *name).find_map(|it| it.gate.limits)
}
