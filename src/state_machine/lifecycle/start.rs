//! Starts a job's schedule by creating the run of a one-shot job or the recurrence of a periodic job.

pub(crate) mod first_time;
pub(crate) mod overlap;
pub(crate) mod position;
pub(crate) mod quarantine;
pub(crate) mod resubmission;
pub(crate) mod shard_deadline;

use std::collections::VecDeque;
use std::sync::Arc;

use raftsman_domain::extension::Sparse;
use raftsman_domain::{CronSchedule, JobId, JobSpec, JobType, Millis, RunId, Schedule, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use crate::lifecycle::{end, gates, routing, suspension};
use crate::schema::effect::Effect;
use crate::schema::extension::{ActiveRunExtension, PeriodicExtension};
use crate::schema::position::SchedulePosition;
use crate::schema::row::{ActiveRun, ActiveState, JobRow, PeriodicRow, Recurrence};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The state from which a job's schedule starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartingPoint {
    pub(crate) revision: u32,
    pub(crate) schedule_revision: u32,
    pub(crate) number: u64,
    /// The number of runs of older revisions that are still executing.
    pub(crate) active_runs: u32,
    /// Whether the job is suspended, so that none of its runs may be dispatched.
    pub(crate) suspended: bool,
}

impl StartingPoint {
    pub(crate) fn new_job() -> StartingPoint {
        StartingPoint { revision: 1, schedule_revision: 1, number: 0, active_runs: 0, suspended: false }
    }
}

/// Creates a job and starts its schedule. No active job may hold its task key, unless it yields the key.
pub(crate) fn create_job(change: &mut Change<'_>, spec: &Arc<JobSpec>) -> Result<JobId, BaseError> {
    let (job, now) = (JobId(change.new_id()), change.now());
    change.put_new_job(job, first_revision(now, Arc::clone(spec)));
    change.put_task_key(spec, job)?;
    change.count(&spec.node_group, |group| group.submitted += 1)?;
    start_schedule(change, job, spec, StartingPoint::new_job())?;
    Ok(job)
}

/// Returns the row of a job that is created at `now`.
pub(crate) fn first_revision(now: Timestamp, spec: Arc<JobSpec>) -> JobRow {
    JobRow {
        revision: 1,
        created: now,
        updated: now,
        next_number: u64::from(!spec.is_periodic()),
        suspended: None,
        end_marker: None,
        schedule_revision: 1,
        schedule_since: now,
        spec,
    }
}

/// Starts a job's schedule now. A one-shot job must have no active run.
pub(crate) fn start_schedule(
    change: &mut Change<'_>,
    id: JobId,
    spec: &JobSpec,
    from: StartingPoint,
) -> Result<(), BaseError> {
    start_schedule_after(change, id, (spec, None), from)
}

/// Like [`start_schedule`], for a job that may have had the revision `previous`.
pub(crate) fn start_schedule_after(
    change: &mut Change<'_>,
    id: JobId,
    (spec, previous): (&JobSpec, Option<&JobSpec>),
    from: StartingPoint,
) -> Result<(), BaseError> {
    let now = change.now();
    let anchored = first_time::next_occurrence(change, spec, previous);
    let recurrence = match &spec.schedule {
        Schedule::RealTime | Schedule::TriggerTime(_) => {
            let due = spec.one_shot_due(now).unwrap_or(now);
            return create_one_shot_run(change, RunId { job: id, number: from.number }, spec, due, from);
        }
        Schedule::Cron(CronSchedule { .. }) => {
            if !from.suspended {
                change.effect(Effect::NeedsPlan(id));
            }
            Recurrence::Planned { ahead: VecDeque::new(), ended: false, stalled: false }
        }
        Schedule::Repeat(repeat) => {
            let next = anchored.unwrap_or_else(|| repeat.first_time(spec.extension.start, now));
            Recurrence::Grid { next, interval: repeat.interval, remaining: repeat.count }
        }
    };
    let mut row = PeriodicRow {
        settled: anchored.map_or(now, |next| next.min(now)),
        extension: periodic_extension(change, id, spec),
        ..new_periodic_row(now, spec, recurrence, from)
    };
    if position::is_stored(change, spec) {
        row.extension.position = Some(SchedulePosition::default());
    }
    // The end may have passed since the job was validated.
    if row.extension.end.is_some() {
        end::store_or_end_recurrence(change, id, row)
    } else {
        change.put_periodic(id, row)
    }
}

/// Returns what the periodic row of a new schedule copies from the job.
pub(crate) fn periodic_extension(
    change: &Change<'_>,
    id: JobId,
    spec: &JobSpec,
) -> Sparse<PeriodicExtension> {
    let Some(fields) = spec.extension.allocated() else { return Sparse::default() };
    let calendar = fields.calendar.as_ref().and_then(|name| change.indexes().calendars().get(name));
    // The hash is part of the replicated state, so it must never change.
    let offset = |spread: Millis| xxh3_64(&id.as_u64().to_le_bytes()) % spread.get().max(1);
    Sparse::from(PeriodicExtension {
        calendar: fields.calendar.clone(),
        calendar_revision: calendar.map_or(0, |row| row.revision),
        delay: Millis::new(fields.spread.map_or(0, offset)),
        end: fields.end.filter(|_| spec.job_type() == JobType::Repeat),
        on_demand: fields.on_demand,
        fixed_delay: fields.fixed_delay,
        ..PeriodicExtension::default()
    })
}

/// Returns the periodic row of a recurrence that has no settled occurrences yet.
pub(crate) fn new_periodic_row(
    now: Timestamp,
    spec: &JobSpec,
    recurrence: Recurrence,
    from: StartingPoint,
) -> PeriodicRow {
    PeriodicRow {
        node_group: spec.node_group.clone(),
        revision: from.schedule_revision,
        recurrence,
        settled: now,
        next_number: from.number,
        active_runs: from.active_runs,
        last_skip: None,
        suspended: from.suspended,
        resumed: None,
        extension: Sparse::default(),
    }
}

fn create_one_shot_run(
    change: &mut Change<'_>,
    run: RunId,
    spec: &JobSpec,
    due: Timestamp,
    from: StartingPoint,
) -> Result<(), BaseError> {
    let state = initial_state(change.now(), due);
    let state = if from.suspended { suspension::suspended_state(&state) } else { state };
    if matches!(state, ActiveState::Ready { .. }) {
        change.effect(Effect::Ready(spec.node_group.clone()));
    }
    let revisions = (from.revision, from.schedule_revision);
    let mut live = new_run(change.now(), spec, revisions, due, state);
    routing::follow_request(change, &mut live, spec);
    gates::breakers::follow_retries(change, &mut live, spec);
    gates::on_submit(change, run, &mut live)?;
    if run.number > 0 && spec.schedule == Schedule::RealTime {
        gates::on_replacement(change, run, &mut live)?;
    }
    change.put_new_active(run, live);
    Ok(())
}

/// Returns the initial state of a run: ready if it is due, otherwise waiting.
pub(crate) fn initial_state(now: Timestamp, due: Timestamp) -> ActiveState {
    if due <= now { ActiveState::Ready { since: now } } else { ActiveState::Waiting { until: due } }
}

/// Returns a run that has not been executed yet. `schedule_revision` is the revision that introduced its
/// schedule.
pub(crate) fn new_run(
    now: Timestamp,
    spec: &JobSpec,
    (revision, schedule_revision): (u32, u32),
    due: Timestamp,
    state: ActiveState,
) -> ActiveRun {
    ActiveRun {
        node_group: spec.node_group.clone(),
        kind: spec.kind.clone(),
        priority: spec.priority,
        revision,
        schedule_revision,
        due,
        created: now,
        start_by: spec.start_deadline.map(|deadline| due + deadline),
        periodic: matches!(spec.job_type(), JobType::Cron | JobType::Repeat),
        manual: false,
        superseded: false,
        feedback_to: spec.feedback_group().cloned(),
        state,
        retries: 0,
        reclaims: 0,
        stop: None,
        despite_suspend: false,
        executions: 0,
        attempts: Vec::new(),
        log_lines: 0,
        log_bytes: 0,
        log_dropped: None,
        extension: spec
            .extension
            .allocated()
            .map(|fields| {
                let (is_workflow, route) = (spec.is_workflow(), fields.route.clone());
                ActiveRunExtension {
                    is_workflow,
                    route,
                    gate: gates::of_spec(spec),
                    is_handler: fields.failure.is_some(),
                    ..ActiveRunExtension::default()
                }
                .into()
            })
            .unwrap_or_default(),
    }
}
