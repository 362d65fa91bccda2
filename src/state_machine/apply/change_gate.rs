//! Creates, changes or deletes a gate, overrides one of its keys, or reopens a halted or tripped key. No run is rewritten:
//! the gate index applies the new limits to the runs that wait.

use raftsman_domain::gate::limits::OVERRIDES_MAX;
use raftsman_domain::{FieldError, GateKey, GateLimits, JobGate, JobSet, JobSpec, KeyLimits, RunId};

use crate::index::gates::GateState;
use crate::lifecycle::gates;
use crate::rules::references::{self, Declaration};
use crate::schema::gate::{ChangeGate, GateChange, GateRow};
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::reply::{Rejection, Reply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &ChangeGate) -> Result<Reply, BaseError> {
    let (group, name) = (&command.node_group, &command.name);
    let existing = change.indexes().gates().get(group, name).and_then(|state| Some((state, &**state.row()?)));
    match (&command.change, existing) {
        (GateChange::Set { limits, expected_revision }, _) => {
            let limits = limits.replacing(existing.map(|(_, row)| &row.limits));
            set(change, command, existing, (limits, *expected_revision), None)
        }
        (GateChange::Apply { set, limits, take_over: false }, Some((_, row)))
            if lacks_only_operators_breaker(row, set, limits) =>
        {
            Ok(Reply::Changed(false))
        }
        (GateChange::Apply { set: owner, limits, take_over }, _) => {
            // A file states all limits of the gate that it owns, so it removes a breaker by omitting it.
            let limits = &limits.replacing(None);
            match existing.filter(|_| !take_over).and_then(|(_, row)| other_controller(row, owner, limits)) {
                Some(problem) => {
                    Ok(conflict(format!("gate {name} {problem}; apply it with take_over (`--take-over`)")))
                }
                None => set(change, command, existing, (*limits, None), Some(owner)),
            }
        }
        (GateChange::Prune { set, is_named }, Some((state, row))) if row.job_set() == Some(set) => {
            let usage = state.usage();
            if !is_named && !row.is_overridden() && usage.active_runs + usage.halted_keys == 0 {
                return delete(change, command, state);
            }
            // Declarations control the gate again, unless an operator has overridden it.
            let mut released =
                GateRow { declared: !row.is_overridden(), ..gates::next_revision(Some(row), row.limits) };
            released.extension.owner = None;
            gates::put_limits(change, (group, name), released)?;
            Ok(Reply::Changed(true))
        }
        (GateChange::Prune { .. }, _) => Ok(Reply::Changed(false)),
        (_, None) => Ok(Reply::Rejected(Rejection::UnknownGate(group.clone(), name.clone()))),
        (GateChange::SetKey { key, limits }, Some(gate)) => set_key(change, command, gate, (key, *limits)),
        (GateChange::Release { key }, Some((state, _))) => release(change, command, state, (key, None)),
        (GateChange::ReleaseHalt { key, halted_by }, Some((state, _))) => {
            release(change, command, state, (key, Some(*halted_by)))
        }
        (GateChange::ResetBreaker { key }, Some((state, _))) => {
            let is_tripped = state.key_status(key).trip.is_some();
            if is_tripped {
                gates::edit_key(change, (group, name, key), |row| row.extension.breaker = None)?;
            }
            Ok(Reply::Changed(is_tripped))
        }
        (GateChange::Delete, Some((state, _))) => delete(change, command, state),
    }
}

/// Applies the declarations that an update has changed, and that of the `named` gate. The others only restore a missing
/// gate, because another job may have declared newer limits since.
pub(super) fn declare_after_update(
    change: &mut Change<'_>,
    (old, new): (&JobSpec, &JobSpec),
    named: Option<&JobGate>,
) -> Result<(), BaseError> {
    let mut pending = references::pending_declarations(new, change)?;
    if change.feature_level() >= COMPOSITION {
        pending.retain(|it| {
            it.current.is_none()
                || references::declaration(old, it.group, it.name)
                    != references::declaration(new, it.group, it.name)
                || named.is_some_and(|gate| (&new.node_group, &gate.name) == (it.group, it.name))
        });
    }
    gates::keeping_halt(change, pending).iter().try_for_each(|declaration| put_declared(change, declaration))
}

pub(super) fn put_declared(change: &mut Change<'_>, it: &Declaration<'_>) -> Result<(), BaseError> {
    let row = GateRow { declared: true, ..gates::next_revision(it.current.as_deref(), it.limits) };
    gates::put_limits(change, (it.group, it.name), row)
}

/// An older `apply` cannot see a breaker, so it takes such a gate for equal to its file and writes it. A conflict would
/// stop it before its jobs.
fn lacks_only_operators_breaker(row: &GateRow, set: &JobSet, limits: &GateLimits) -> bool {
    row.is_overridden()
        && row.job_set().is_none_or(|owner| owner == set)
        && row.limits.breaker.is_some()
        && *limits == GateLimits { breaker: None, ..row.limits }
}

/// Explains why a job set may not give a gate these limits without taking it over.
fn other_controller(row: &GateRow, set: &JobSet, limits: &GateLimits) -> Option<String> {
    match row.job_set() {
        Some(other) if other != set => Some(format!("belongs to job set {other}")),
        _ => (row.is_overridden() && row.limits != *limits)
            .then(|| "has limits that an operator set".to_owned()),
    }
}

fn set(
    change: &mut Change<'_>,
    command: &ChangeGate,
    existing: Option<(&GateState, &GateRow)>,
    (limits, expected_revision): (GateLimits, Option<u64>),
    owner: Option<&JobSet>,
) -> Result<Reply, BaseError> {
    let (name, revision) = (&command.name, existing.map_or(0, |(_, row)| row.revision));
    if let Err(errors) = limits.check() {
        return Ok(invalid(&errors));
    }
    if let Some(expected) = expected_revision.filter(|expected| *expected != revision) {
        return Ok(conflict(format!(
            "gate {name} has revision {revision}, not {expected}; read it again and retry"
        )));
    }
    let mut next = gates::next_revision(existing.map(|(_, row)| row), limits);
    if let Some(set) = owner {
        next.extension.owner = Some((set.clone(), limits));
    }
    match existing {
        Some((_, row)) if !row.declared && row.limits == limits && row.extension == next.extension => {
            return Ok(Reply::Changed(false));
        }
        Some((state, row)) if !row.limits.has_mode_of(&limits) && state.usage().active_runs > 0 => {
            return Ok(conflict(format!(
                "gate {name} {}, which cannot change while it has {} active runs; wait for them, or use a new gate",
                row.limits.mode(),
                state.usage().active_runs
            )));
        }
        Some(_) => {}
        None => {
            if let Err(rejection) = references::check_room(change.meta_extension().gates) {
                return Ok(Reply::Rejected(rejection));
            }
        }
    }
    gates::put_limits(change, (&command.node_group, name), next)?;
    Ok(Reply::Changed(true))
}

fn set_key(
    change: &mut Change<'_>,
    command: &ChangeGate,
    (state, row): (&GateState, &GateRow),
    (key, limits): (&GateKey, KeyLimits),
) -> Result<Reply, BaseError> {
    let (name, old) = (&command.name, state.key_row(key).map(|row| row.limits).unwrap_or_default());
    if let Err(errors) = limits.check() {
        return Ok(invalid(&errors));
    }
    if let Some(concurrency) = limits.concurrency.filter(|limit| row.limits.ordered && *limit > 1) {
        return Ok(conflict(format!(
            "gate {name} is ordered, so a key's concurrency must be 0 or 1, not {concurrency}"
        )));
    }
    if old == limits {
        return Ok(Reply::Changed(false));
    }
    if old.is_empty() && state.overridden_keys().len() >= OVERRIDES_MAX {
        return Ok(conflict(format!(
            "gate {name} already has the maximum of {OVERRIDES_MAX} overrides; remove one first"
        )));
    }
    gates::edit_key(change, (&command.node_group, name, key), |row| row.limits = limits)?;
    Ok(Reply::Changed(true))
}

fn release(
    change: &mut Change<'_>,
    command: &ChangeGate,
    state: &GateState,
    (key, expected): (&GateKey, Option<RunId>),
) -> Result<Reply, BaseError> {
    let Some(halted_by) = state.key_row(key).and_then(|row| row.halted_by) else {
        return Ok(Reply::Changed(false));
    };
    if let Some(expected) = expected.filter(|expected| *expected != halted_by) {
        return Ok(Reply::Rejected(Rejection::Precondition(format!(
            "the key is now halted by run {halted_by}, not by run {expected}, so it stays halted; see `raftsman job explain {halted_by}`"
        ))));
    }
    gates::edit_key(change, (&command.node_group, &command.name, key), |row| row.halted_by = None)?;
    Ok(Reply::Changed(true))
}

/// The rows of keys without an override are left to expire, because there may be millions.
fn delete(change: &mut Change<'_>, command: &ChangeGate, state: &GateState) -> Result<Reply, BaseError> {
    let (group, name, usage) = (&command.node_group, &command.name, state.usage());
    if usage.active_runs + usage.halted_keys > 0 {
        return Ok(conflict(format!(
            "gate {name} has {} active runs and {} halted keys; let the runs end and release the keys first",
            usage.active_runs, usage.halted_keys
        )));
    }
    for key in state.overridden_keys() {
        change.delete(Key::gate_key(group, name, key))?;
    }
    change.delete(Key::Gate(group.clone(), name.clone()))?;
    change.meta_extension().gates -= 1;
    Ok(Reply::Changed(true))
}

fn conflict(problem: String) -> Reply {
    Reply::Rejected(Rejection::GateConflict(problem))
}

fn invalid(errors: &[FieldError]) -> Reply {
    conflict(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
}
