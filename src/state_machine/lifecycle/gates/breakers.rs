//! Reports the results of executions to the breaker of their key, and stores its state. `schema::breaker` has the rule.

use std::collections::BTreeSet;

use raftsman_domain::{Breaker, GateHold, GateLimits, JobId, JobSpec, RunId, Timestamp};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::edit_key;
use crate::ReadRows;
use crate::lifecycle::run_summary::{excerpt, without_colours};
use crate::schema::alarm::AlarmRow;
use crate::schema::breaker::{self, ClassCounts, Failure, KeyBreaker, ProbeClass};
use crate::schema::gate::{GateKeyRow, RunGate};
use crate::schema::job_alarm::AlarmCause;
use crate::schema::level::Rule;
use crate::schema::row::ActiveRun;
use crate::schema::run_summary::ERROR_EXCERPT_BYTES_MAX;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many runs of a key yield their permits when it trips. It bounds the command. The others follow when they probe.
const YIELDING_MAX: usize = 1000;

/// Records for the gate index how suitable a run is as a probe. Its gate may get a breaker while the run waits.
#[inline]
pub(crate) fn follow_retries(change: &Change<'_>, live: &mut ActiveRun, spec: &JobSpec) {
    if let Some(fields) = live.extension.allocated_mut() {
        fields.can_retry = fields.gate.is_some()
            && Rule::GatesHaveBreakers.applies_at(change.feature_level())
            && breaker::can_retry(spec, live.retries);
        if Rule::BadJobsDoNotBlockKeys.applies_at(change.feature_level()) {
            fields.is_untried = fields.can_retry && live.retries == 0 && fields.free_retries == 0;
            fields.is_expendable = fields.gate.is_some() && !fields.can_retry && !has_at_most_once_part(spec);
        }
    }
}

fn has_at_most_once_part(spec: &JobSpec) -> bool {
    let mut steps = spec.extension.workflow.iter().flat_map(|workflow| workflow.all_steps());
    spec.extension.at_most_once || steps.any(|step| step.at_most_once)
}

/// Counts the last attempt of a run as failed, unless the run was being stopped. Returns whether the failure uses no retry.
pub(crate) fn on_failure(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    error: &str,
) -> Result<bool, BaseError> {
    let Some((gate, limits)) = gate_with_breaker(change, live) else { return Ok(false) };
    let Some(breaker) = limits.breaker.filter(|_| live.stop.is_none()) else { return Ok(false) };
    let (now, error) = (change.now(), without_colours(excerpt(error, ERROR_EXCERPT_BYTES_MAX)));
    let spares_good_jobs = Rule::BadJobsDoNotBlockKeys.applies_at(change.feature_level());
    let source = if spares_good_jobs { source_of(change, run, live)? } else { run };
    let first_attempt =
        if live.extension.is_untried { live.attempts.last().map(|it| it.started) } else { None };
    let (mut is_held, mut has_tripped) = (false, false);
    edit_key(change, (&live.node_group, &gate.name, &gate.key), |row| {
        let before = row.extension.breaker.take().map(|state| *state);
        let failure = Failure { run, source, error: &error };
        let state = KeyBreaker::after_failure(before, (limits, &breaker), failure, now);
        is_held = state.holding().is_some();
        if spares_good_jobs && let Some(trip) = state.holding() {
            has_tripped = row.extension.early_probes.is_none();
            let early = row.extension.early_probes.get_or_insert_default();
            if first_attempt.is_some_and(|started| started > trip.at) {
                early.on_untried_failure();
            }
        }
        row.extension.breaker = Some(Box::new(state));
    })?;
    if is_held && spares_good_jobs && limits.hold == GateHold::Run {
        let state = change.indexes().gates().get(&live.node_group, &gate.name).filter(|_| has_tripped);
        for holder in state.into_iter().flat_map(|state| state.holders(&gate.key)).take(YIELDING_MAX) {
            if holder != run
                && let Some(other) = change.active_run(holder)?
            {
                let mut other = ActiveRun::clone(&other);
                other.extension.yields_permit = true;
                change.put_active(holder, other)?;
            }
        }
        live.extension.yields_permit = true;
    }
    Ok(is_held)
}

/// Returns what counts as one job. The occurrences and backfills of a schedule are one, and so is the same step or shard in each
/// of them. Each triggered run is a job of its own.
fn source_of(change: &Change<'_>, run: RunId, live: &ActiveRun) -> Result<RunId, BaseError> {
    if let Some(link) = &live.extension.child
        && let Some(parent) = change.active_run(link.parent)?
    {
        let outer = source_of(change, link.parent, &parent)?;
        let place = u64::from(link.slot) << 32 | u64::from(link.index);
        return Ok(RunId { number: xxh3_64_with_seed(&place.to_le_bytes(), outer.number), ..outer });
    }
    let is_triggered = live.manual && live.extension.planned.is_none()
        || change.job(run.job)?.is_some_and(|job| job.spec.is_on_demand());
    Ok(match live.extension.backfill_of {
        Some(schedule) => RunId::of_whole(schedule),
        None if is_triggered => run,
        None => RunId::of_whole(run.job),
    })
}

/// Records a start, which is a probe if the key is held back. `runs` are those of the key.
pub(super) fn on_start(
    row: &mut GateKeyRow,
    (limits, runs): (&GateLimits, ClassCounts),
    (run, live): (RunId, &ActiveRun),
    now: Timestamp,
) {
    let (fields, class) = (&mut row.extension, ProbeClass::of(live));
    let is_extra = fields.early_probes.is_some() && runs.is_extra(class, limits);
    if let Some(early) = &mut fields.early_probes {
        early.on_start(class, is_extra, now);
    }
    if !is_extra && let Some(breaker) = fields.breaker.as_mut() {
        breaker.on_start((live.priority, live.queue_time(), run), now);
    }
}

/// Advances the breaker of a key whose timer has expired. `breaker` is `None` if the gate no longer has one.
pub(super) fn on_timer(row: &mut GateKeyRow, breaker: Option<&Breaker>, active_runs: u32, now: Timestamp) {
    let fields = &mut row.extension;
    fields.breaker =
        fields.breaker.take().and_then(|state| state.at(breaker, active_runs, now)).map(Box::new);
    if let (Some(early), Some(state), Some(breaker)) = (&mut fields.early_probes, &fields.breaker, breaker)
        && let Some(trip) = state.holding()
    {
        early.advance(trip, breaker, now);
    }
}

/// Reports the success of an execution, or of a workflow that holds a permit, which started at `started`.
#[inline]
pub(crate) fn on_success(
    change: &mut Change<'_>,
    live: &ActiveRun,
    started: Timestamp,
) -> Result<(), BaseError> {
    let Some((gate, _)) = gate_with_breaker(change, live) else { return Ok(()) };
    let row = change.gate_key(&live.node_group, &gate.name, &gate.key)?;
    if row.is_some_and(|row| row.extension.breaker.as_ref().is_some_and(|state| state.is_reset_by(started))) {
        edit_key(change, (&live.node_group, &gate.name, &gate.key), |row| row.extension.breaker = None)?;
    }
    Ok(())
}

/// Removes the last error of the tripped keys that have it from one of the jobs.
pub(crate) fn erase_errors(change: &mut Change<'_>, jobs: &BTreeSet<JobId>) -> Result<(), BaseError> {
    for id in change.indexes().gates().keys_quoting(jobs) {
        edit_key(change, (&id.node_group, &id.gate, &id.key), |row| {
            let trip = row.extension.breaker.as_mut().and_then(|state| state.trip.as_mut());
            if let Some(trip) = trip.filter(|trip| jobs.contains(&trip.error_of)) {
                trip.error.clear();
            }
        })?;
    }
    Ok(())
}

/// Gives the alarm of a breaker a new cause if the key that it now names has tripped or given up since its last one.
/// Targets get a paced update for a new cause.
pub(crate) fn note_in_alarm(change: &Change<'_>, alarm: &mut AlarmRow) {
    if let Some((run, changed_at)) = change.indexes().gates().unreported_trip(alarm) {
        alarm.extension.causes = vec![AlarmCause { key: changed_at.as_millis(), run, since: change.now() }];
    }
}

/// The index has the limits, so a gate without a breaker costs no read.
#[inline]
fn gate_with_breaker<'c, 'r>(
    change: &Change<'c>,
    live: &'r ActiveRun,
) -> Option<(&'r RunGate, &'c GateLimits)> {
    let gate = live.extension.gate.as_deref()?;
    let limits = &change.indexes().gates().get(&live.node_group, &gate.name)?.row()?.limits;
    limits.breaker.is_some().then_some((gate, limits))
}
