//! The steps in the life of a run that concern its gate: declaration, start, failure and retry, and the timers that
//! reopen throttled keys. Which run may start is decided by the gate index.

pub(crate) mod breakers;

use std::sync::Arc;

use raftsman_domain::{
    Action, GateHold, GateKey, GateLimits, GateName, JobGate, JobId, JobSpec, JobType, NodeGroup, Position,
    RunId, Timestamp,
};

use super::suspension;
use crate::ReadRows;
use crate::index::gates::GateTimer;
use crate::rules::references::{self, Declaration};
use crate::schema::gate::{GateKeyRow, GateRow, RunGate, TokenBucket};
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::reply::Rejection;
use crate::schema::row::{ActiveRun, AttemptEnd, FinalState, HistoryRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the gate of a new run of this job.
pub(crate) fn of_spec(spec: &JobSpec) -> Option<Arc<RunGate>> {
    let gate = spec.extension.gate.as_deref()?;
    Some(Arc::new(RunGate {
        name: gate.name.clone(),
        key: gate.key.clone(),
        position: None,
        lifts_halt_of: None,
    }))
}

/// Checks that a job can use the gates and the calendar that it names.
pub(crate) fn check(change: &mut Change<'_>, spec: &JobSpec) -> Result<Result<(), Rejection>, BaseError> {
    let gates = change.meta_extension().gates;
    let checked = references::check(spec, &[], change)?;
    let references = match checked.and_then(|references| references.within_limit(gates)) {
        Ok(references) => references,
        Err(rejection) => return Ok(Err(rejection)),
    };
    if let Some((inner, parent)) = references.run_gate.zip(spec.extension.parent.as_ref())
        && let Some(outer) = held_at_or_above(change, parent.run)?
    {
        return Ok(Err(Rejection::GateConflict(references::nested_run_gates(&inner, &outer))));
    }
    Ok(Ok(()))
}

/// Like [`check`], but lets an update of other fields pass even if the job's gate has been deleted.
pub(crate) fn check_revision(
    change: &mut Change<'_>,
    old: &JobSpec,
    new: &JobSpec,
) -> Result<Result<(), Rejection>, BaseError> {
    let (before, after) = (&old.extension, &new.extension);
    let is_unchanged = old.node_group == new.node_group
        && (&before.gate, &before.calendar) == (&after.gate, &after.calendar)
        && (&before.workflow, &before.sharding) == (&after.workflow, &after.sharding);
    if is_unchanged { Ok(Ok(())) } else { check(change, new) }
}

/// Creates the gates that a job declares, and updates those whose limits no operator has set. Returns the declarations
/// that had an effect.
pub(crate) fn declare<'a>(
    change: &mut Change<'_>,
    spec: &'a JobSpec,
) -> Result<Vec<Declaration<'a>>, BaseError> {
    let pending = references::pending_declarations(spec, change)?;
    let pending = keeping_halt(change, pending);
    for Declaration { group, name, limits, current } in &pending {
        let row = GateRow { declared: true, ..next_revision(current.as_deref(), *limits) };
        put_limits(change, (group, name), row)?;
    }
    Ok(pending)
}

/// Leaves `halt_on_failure` on where it is on. A declaration cannot distinguish between omitting it and turning it off, and
/// the jobs of other keys rely on it.
pub(crate) fn keeping_halt<'a>(
    change: &Change<'_>,
    mut pending: Vec<Declaration<'a>>,
) -> Vec<Declaration<'a>> {
    pending.retain_mut(|Declaration { limits, current, .. }| {
        let Some(current) = current.as_ref().filter(|_| change.feature_level() >= COMPOSITION) else {
            return true;
        };
        limits.halt_on_failure |= current.limits.halt_on_failure;
        *limits != current.limits
    });
    pending
}

/// Returns the row of a gate whose limits an operator sets.
pub(crate) fn next_revision(old: Option<&GateRow>, limits: GateLimits) -> GateRow {
    let (revision, bucket) = old.map_or((1, TokenBucket::default()), |old| (old.revision + 1, old.bucket));
    let extension = old.map(|old| old.extension.clone()).unwrap_or_default();
    GateRow { limits, revision, declared: false, bucket, extension }
}

/// Stores a new revision of a gate, and counts the gate if it is new.
pub(crate) fn put_limits(
    change: &mut Change<'_>,
    (group, name): (&NodeGroup, &GateName),
    row: GateRow,
) -> Result<(), BaseError> {
    change.meta_extension().gates += u32::from(row.revision == 1);
    put_gate(change, group, name, row)
}

/// Checks the gate of a step that is about to start under `parent`, and creates it if the step declares it. Gates can
/// change after the submit, and returned steps were never submitted.
pub(crate) fn prepare_step(
    change: &mut Change<'_>,
    parent: RunId,
    (group, gate): (&NodeGroup, &JobGate),
) -> Result<Result<(), String>, BaseError> {
    let existing = change.gate(group, &gate.name)?.map(|row| row.limits);
    let Some(limits) = existing.or(gate.limits.map(|declared| declared.replacing(None))) else {
        let unknown = Rejection::UnknownGate(group.clone(), gate.name.clone());
        return Ok(Err(format!("{unknown}; create it and retry the workflow")));
    };
    if let Some(problem) = references::conflict(gate, &limits, held_at_or_above(change, parent)?.as_ref()) {
        return Ok(Err(problem));
    }
    if existing.is_none() {
        if let Err(rejection) = references::check_room(change.meta_extension().gates) {
            return Ok(Err(rejection.to_string()));
        }
        put_limits(change, (group, &gate.name), GateRow { declared: true, ..next_revision(None, limits) })?;
    }
    Ok(Ok(()))
}

/// Returns the gate that the steps of a workflow use by default: its own, if that holds permits per execution.
pub(crate) fn inherited(change: &Change<'_>, parent: &ActiveRun) -> Result<Option<Box<JobGate>>, BaseError> {
    let found = gate_of(change, parent)?.filter(|(_, row)| row.limits.hold == GateHold::Execution);
    Ok(found.map(|(gate, _)| Box::new(JobGate::new(gate.name.clone(), gate.key.clone()))))
}

/// Takes the tokens for a start, and records the start for fairness and as a probe. The indexes must be current.
pub(crate) fn on_start(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    start: Position,
) -> Result<(), BaseError> {
    let Some((gate, row)) = gate_of(change, live)? else { return Ok(()) };
    let (gate, state) = (Arc::clone(gate), change.indexes().gates().get(&live.node_group, &gate.name));
    live.extension.yields_permit = row.limits.hold == GateHold::Run
        && state
            .and_then(|state| state.key_row(&gate.key))
            .is_some_and(|it| it.extension.early_probes.is_some());
    let (group, now) = (&live.node_group, change.now());
    if live.extension.is_workflow && row.limits.hold == GateHold::Execution {
        return Ok(());
    }
    if let Some(rate) = row.limits.total_rate {
        let mut row = GateRow::clone(&row);
        row.bucket.take(rate, now);
        put_gate(change, group, &gate.name, row)?;
    }
    let Some(state) = state else { return Ok(()) };
    let (stored, runs) = state.key_row_and_runs(&gate.key);
    // A key with a single run and no rate has no history that matters, and most keys are like that.
    if stored.is_none() && row.limits.rate.is_none() && runs.total() <= 1 {
        return Ok(());
    }
    let mut key_row = GateKeyRow { last_start: (now, start), ..stored.cloned().unwrap_or_default() };
    if let Some(rate) = row.limits.rate_of(&key_row.limits) {
        key_row.bucket.take(rate, now);
    }
    breakers::on_start(&mut key_row, (&row.limits, runs), (run, live), now);
    put_key(change, (group, &gate.name, &gate.key), key_row)
}

/// Halts the key of a run that failed, if its gate asks for that. Returns the gate that the run's history keeps for a
/// retry. A child never halts its key, because only the root of its tree can be retried. Neither does a replaced run,
/// because its replacement takes its place.
pub(crate) fn on_run_ended(
    change: &mut Change<'_>,
    (run, live): (RunId, &ActiveRun),
    (final_state, is_dismissed): (FinalState, bool),
) -> Result<Option<Arc<RunGate>>, BaseError> {
    let found = gate_of(change, live)?;
    // A workflow that holds a permit has no executions of its own, but it can be a probe.
    if let Some(((_, row), parent)) = found.as_ref().zip(live.parent_state())
        && (row.limits.hold, final_state) == (GateHold::Run, FinalState::Succeeded)
    {
        breakers::on_success(change, live, parent.since)?;
    }
    let found = found.filter(|(_, row)| row.limits.ordered && live.extension.child.is_none());
    let Some((gate, row)) = found else { return Ok(None) };
    if is_dismissed || final_state == FinalState::Failed && is_ended_by_suspension(change, run, live)? {
        return Ok(Some(Arc::clone(gate)));
    }
    let failed = match final_state {
        _ if live.superseded || !row.limits.halt_on_failure => None,
        FinalState::Failed | FinalState::Dead => Some(run),
        _ => gate.lifts_halt_of.filter(|_| live.executions == 0).map(|number| RunId { number, ..run }),
    };
    if let Some(failed) = failed {
        let id = (&live.node_group, &gate.name, &gate.key);
        edit_key(change, id, |row| _ = row.halted_by.get_or_insert(failed))?;
    }
    Ok(Some(Arc::clone(gate)))
}

/// Whether a run of a periodic job would get another attempt if its job were not suspended. Like the occurrences that the
/// suspension skips, it does not halt its key.
pub(super) fn is_ended_by_suspension(
    change: &Change<'_>,
    run: RunId,
    live: &ActiveRun,
) -> Result<bool, BaseError> {
    let is_final = |end| matches!(end, AttemptEnd::Completed(Action::ExecuteSuccess | Action::ExecuteFailed));
    Ok(change.feature_level() >= COMPOSITION
        && live.periodic
        && live.stop.is_none()
        && live.attempts.last().is_some_and(|attempt| !is_final(attempt.end))
        && suspension::is_suspended(change, run.job, live)?)
}

/// Gives the run of a real-time job the place of its submit, even if a debounce or an execution of the replaced revision
/// makes it due later.
#[inline]
pub(crate) fn on_submit(change: &Change<'_>, run: RunId, new: &mut ActiveRun) -> Result<(), BaseError> {
    if let Some(gate) = new.extension.gate.as_deref().filter(|_| change.feature_level() >= COMPOSITION)
        && let Some(job) = change.job(run.job)?
        && job.spec.job_type() == JobType::RealTime
        && job.schedule_since < new.due
    {
        new.extension.gate =
            Some(Arc::new(RunGate { position: Some((job.schedule_since, run)), ..gate.clone() }));
    }
    Ok(())
}

/// Moves a debounced run to the place of the submit that postpones it, unless it has taken the place of another run.
pub(crate) fn on_merge(change: &Change<'_>, run: RunId, live: &mut ActiveRun) {
    if let Some(gate) = live.extension.gate.as_deref().filter(|_| change.feature_level() >= COMPOSITION)
        && gate.position.is_none_or(|(_, owner)| owner == run)
    {
        live.extension.gate = Some(Arc::new(RunGate { position: Some((change.now(), run)), ..gate.clone() }));
    }
}

/// Returns the gate of a run that takes the place of this finished run in its key's order.
pub(crate) fn of_successor(run: RunId, original: &HistoryRow) -> Option<RunGate> {
    let gate = original.extension.gate.as_deref()?;
    let position = gate.position.or(Some((original.due, run)));
    Some(RunGate { position, lifts_halt_of: None, ..gate.clone() })
}

/// Gives the run of a real-time job's new revision the place of the run that it replaces, unless that run has succeeded.
pub(crate) fn on_replacement(change: &Change<'_>, run: RunId, new: &mut ActiveRun) -> Result<(), BaseError> {
    let (Some(gate), Some(number)) = (&new.extension.gate, run.number.checked_sub(1)) else { return Ok(()) };
    let replaced = RunId { number, ..run };
    let is_replaced =
        |row: &Arc<HistoryRow>| row.ended == change.now() && row.final_state != FinalState::Succeeded;
    let Some(row) = change.history_row(replaced)?.filter(is_replaced) else { return Ok(()) };
    let is_earlier = |old: &RunGate| old.is_same_key(gate) && old.position < Some((new.due, run));
    if let Some(inherited) = of_successor(replaced, &row).filter(is_earlier) {
        let lifts_halt_of = row.extension.gate.as_ref().and_then(|old| old.lifts_halt_of);
        new.extension.gate = Some(Arc::new(RunGate { lifts_halt_of, ..inherited }));
    }
    Ok(())
}

/// Lifts the halt of a manual run's key if the run repeats the work that failed, and gives it the place of that work.
/// Every manual run of a one-shot job does so, whereas a periodic job needs a retry of the same occurrence.
pub(crate) fn on_manual_run(
    change: &mut Change<'_>,
    job: JobId,
    new: &mut ActiveRun,
) -> Result<(), BaseError> {
    let Some(gate) = new.extension.gate.clone() else { return Ok(()) };
    let halted_by = change.gate_key(&new.node_group, &gate.name, &gate.key)?.and_then(|row| row.halted_by);
    let Some(failed) = halted_by.filter(|failed| failed.job == job) else { return Ok(()) };
    let place = change.history_row(failed)?.and_then(|row| of_successor(failed, &row)?.position);
    let position = place.or(Some((Timestamp::ZERO, failed)));
    // A run is not marked as periodic once the schedule has ended, but it still stands for one occurrence.
    let is_periodic = new.periodic
        || change.feature_level() >= COMPOSITION
            && change.job(job)?.is_some_and(|job| job.spec.is_periodic());
    if is_periodic && gate.position != position {
        return Ok(());
    }
    edit_key(change, (&new.node_group, &gate.name, &gate.key), |row| row.halted_by = None)?;
    let lifts_halt_of = Some(failed.number);
    new.extension.gate = Some(Arc::new(RunGate { position, lifts_halt_of, ..RunGate::clone(&gate) }));
    Ok(())
}

/// Reopens the key that this run has halted, even if its retry has another key.
pub(crate) fn on_retry(
    change: &mut Change<'_>,
    group: &NodeGroup,
    run: RunId,
    gate: &RunGate,
) -> Result<(), BaseError> {
    if change.gate_key(group, &gate.name, &gate.key)?.is_some_and(|row| row.halted_by == Some(run)) {
        edit_key(change, (group, &gate.name, &gate.key), |row| row.halted_by = None)?;
    }
    Ok(())
}

/// Whether an ordered gate already keeps a new run from overlapping with the other active runs of its job.
pub(crate) fn prevents_overlap(change: &Change<'_>, run: RunId, new: &ActiveRun) -> Result<bool, BaseError> {
    Ok(gate_of(change, new)?.is_some_and(|(_, row)| row.limits.ordered)
        && change.active_runs(run.job)?.iter().all(|(_, other)| other.shares_gate_key_with(new)))
}

/// Reopens throttled gates and keys, advances breakers, and deletes the rows of idle keys. Returns the number of timers, at most `budget`.
pub(crate) fn expire_timers(change: &mut Change<'_>, budget: usize) -> Result<usize, BaseError> {
    let (now, mut handled) = (change.now(), 0);
    for (group, name, timer) in change.indexes().gates().due(now).take(budget) {
        let row = change.gate(group, name)?;
        let limits = row.as_ref().map(|row| row.limits).unwrap_or_default();
        match (timer, row) {
            (GateTimer::ReopenGate, Some(row)) => {
                let bucket = row.bucket.reopened(limits.total_rate, now);
                put_gate(change, group, name, GateRow { bucket, ..GateRow::clone(&row) })?;
            }
            (GateTimer::ReopenGate, None) => {}
            (GateTimer::ReopenKey(key), _) => edit_key(change, (group, name, &key), |row| {
                row.bucket = row.bucket.reopened(limits.rate_of(&row.limits), now);
            })?,
            (GateTimer::Breaker { key, active_runs }, _) => edit_key(change, (group, name, &key), |row| {
                breakers::on_timer(row, limits.breaker.as_ref(), active_runs, now);
            })?,
            (GateTimer::ExpireKey(key), _) => change.delete(Key::gate_key(group, name, &key))?,
        }
        handled += 1;
    }
    Ok(handled)
}

/// Changes the row of a key, which need not exist yet.
pub(crate) fn edit_key(
    change: &mut Change<'_>,
    (group, name, key): (&NodeGroup, &GateName, &GateKey),
    edit: impl FnOnce(&mut GateKeyRow),
) -> Result<(), BaseError> {
    let mut row = change.gate_key(group, name, key)?.map(Arc::unwrap_or_clone).unwrap_or_default();
    edit(&mut row);
    if row.extension.breaker.as_ref().is_none_or(|state| state.holding().is_none()) {
        row.extension.early_probes = None;
    }
    put_key(change, (group, name, key), row)
}

fn put_key(
    change: &mut Change<'_>,
    (group, name, key): (&NodeGroup, &GateName, &GateKey),
    row: GateKeyRow,
) -> Result<(), BaseError> {
    change.put_untyped(Key::gate_key(group, name, key), Row::GateKey(Arc::new(row)))
}

fn put_gate(
    change: &mut Change<'_>,
    group: &NodeGroup,
    name: &GateName,
    row: GateRow,
) -> Result<(), BaseError> {
    change.put_untyped(Key::Gate(group.clone(), name.clone()), Row::Gate(Arc::new(row)))
}

/// The gate of a run, with the gate's row.
type FoundGate<'a> = (&'a Arc<RunGate>, Arc<GateRow>);

#[inline]
fn gate_of<'a>(change: &Change<'_>, live: &'a ActiveRun) -> Result<Option<FoundGate<'a>>, BaseError> {
    let Some(gate) = &live.extension.gate else { return Ok(None) };
    Ok(change.gate(&live.node_group, &gate.name)?.map(|row| (gate, row)))
}

/// Returns the gate whose permit this run or one of its ancestors holds for its whole duration.
fn held_at_or_above(change: &Change<'_>, run: RunId) -> Result<Option<GateName>, BaseError> {
    let mut next = Some(run);
    while let Some(live) = next.map(|run| change.active_run(run)).transpose()?.flatten() {
        if let Some((gate, _)) = gate_of(change, &live)?.filter(|(_, row)| row.limits.hold == GateHold::Run) {
            return Ok(Some(gate.name.clone()));
        }
        next = live.extension.child.as_ref().map(|link| link.parent);
    }
    Ok(None)
}
