//! The gates of applied jobs: which ones an apply writes, and which declarations it ignores.

use std::sync::Arc;

use raftsman_domain::JobSpec;

use super::Planner;
use crate::ReadRows;
use crate::rules::references::{self, Declaration, named_gates};
use crate::schema::gate::GateRow;
use crate::schema::job_set::{ApplyOutcome, JobDefinition};
use crate::schema::key::Key;
use crate::schema::reply::Rejection;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;

/// Reads a gate or a calendar as it will be when the jobs are applied.
impl ReadRows for Planner<'_, '_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        self.assumed.get(key).map_or_else(|| self.rows.get(key), |row| Ok(Some(row.clone())))
    }
}

/// The rows of a planner, in which the fallback gates of a job exist too.
struct WithFallbacks<'a>(&'a Planner<'a, 'a>, &'a [Declaration<'a>]);

impl ReadRows for WithFallbacks<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        let WithFallbacks(rows, fallbacks) = self;
        let is_key = |it: &&Declaration<'_>| matches!(key, Key::Gate(group, name) if (group, name) == (it.group, it.name));
        match fallbacks.iter().find(is_key) {
            Some(fallback) => Ok(Some(Row::Gate(Arc::new(GateRow::new(fallback.limits))))),
            None => rows.get(key),
        }
    }
}

impl Planner<'_, '_> {
    /// Returns the definitions whose declarations take effect. Those of ended jobs do not.
    pub fn declaring<'d>(
        &self,
        definitions: impl IntoIterator<Item = &'d JobDefinition>,
    ) -> Result<Vec<JobDefinition>, BaseError> {
        let mut declaring = Vec::new();
        for definition in definitions.into_iter().filter(|it| references::declares_gates(&it.spec)) {
            if !self.has_composition() || self.plan(definition)?.result.outcome != ApplyOutcome::Ended {
                declaring.push(definition.clone());
            }
        }
        Ok(declaring)
    }

    /// Returns the gates that applying an active job would create or change.
    pub fn pending_gates<'d>(
        &self,
        definition: &'d JobDefinition,
    ) -> Result<Vec<Declaration<'d>>, BaseError> {
        pending_gates(definition, self)
    }

    /// Returns the reason why the job cannot use its gates or its calendar.
    pub fn reference_error(&self, definition: &JobDefinition) -> Result<Option<Rejection>, BaseError> {
        let fallbacks = missing_fallbacks(definition, self)?;
        let gates = self.rows.meta().extension.gates;
        let checked =
            references::check(&definition.spec, self.definitions, &WithFallbacks(self, &fallbacks))?;
        let error = checked.and_then(|found| found.within_limit(gates)).err();
        if error.is_some() || !self.has_composition() {
            return Ok(error);
        }
        // An unchanged job is not checked, so the job that would change the gate must notice that they disagree.
        for Declaration { group, name, current, .. } in self.pending_gates(definition)? {
            let Some(current) = current else { continue };
            let disagrees = |other: &&JobDefinition| {
                references::declaration(&other.spec, group, name)
                    .is_some_and(|declared| declared.replacing(Some(&current.limits)) == current.limits)
            };
            if let Some(other) = self.definitions.iter().find(disagrees) {
                return Ok(Some(Rejection::GateConflict(format!(
                    "job {} declares other limits for gate {name}; declare them once, or equally everywhere",
                    other.spec.task_id
                ))));
            }
        }
        Ok(references::check_room(gates).err().filter(|_| !fallbacks.is_empty()))
    }

    /// Describes each declaration that leaves its gate with other limits.
    pub fn ignored_declarations(
        &self,
        spec: &JobSpec,
        outcome: &ApplyOutcome,
    ) -> Result<Vec<String>, BaseError> {
        let mut warnings = Vec::new();
        for (group, gate) in named_gates(spec) {
            let Some(limits) = gate.limits else { continue };
            let row = self.gate(group, &gate.name)?;
            let Some(row) = row.filter(|row| row.limits != limits.replacing(Some(&row.limits))) else {
                continue;
            };
            let is_declared = |other: &JobDefinition| {
                references::declaration(&other.spec, group, &gate.name) == Some(limits)
            };
            let reason = if let Some(set) = row.job_set() {
                format!("job set {set} defines the gate; change them under its `gates`")
            } else if !row.declared {
                "an operator has set the gate; change them with `raftsman gate set`, or define the gate under `gates` \
                 and apply with `--take-over`".to_owned()
            } else if !row.limits.has_mode_of(&limits) {
                format!("the gate {}; define it under `gates`", row.limits.mode())
            } else if *outcome == ApplyOutcome::Ended && !self.definitions.iter().any(is_declared) {
                "the job has ended; define the gate under `gates`".to_owned()
            } else {
                continue;
            };
            warnings.push(format!(
                "the declared limits of gate {group}/{} are ignored, because {reason}",
                gate.name
            ));
        }
        warnings.sort();
        warnings.dedup();
        Ok(warnings)
    }
}

pub(crate) fn pending_gates<'d>(
    definition: &'d JobDefinition,
    rows: &impl ReadRows,
) -> Result<Vec<Declaration<'d>>, BaseError> {
    let mut pending = references::pending_declarations(&definition.spec, rows)?;
    pending.extend(missing_fallbacks(definition, rows)?);
    Ok(pending)
}

/// A fallback counts only for a gate that the job names, so it allows nothing that a declaration does not.
fn missing_fallbacks<'d>(
    definition: &'d JobDefinition,
    rows: &impl ReadRows,
) -> Result<Vec<Declaration<'d>>, BaseError> {
    let mut missing: Vec<Declaration<'d>> = Vec::new();
    for (group, name, limits) in &definition.extension.fallback_gates {
        if named_gates(&definition.spec).any(|(its_group, gate)| (its_group, &gate.name) == (group, name))
            && references::declaration(&definition.spec, group, name).is_none()
            && !missing.iter().any(|it| (it.group, it.name) == (group, name))
            && rows.gate(group, name)?.is_none()
        {
            missing.push(Declaration { group, name, limits: limits.replacing(None), current: None });
        }
    }
    Ok(missing)
}
