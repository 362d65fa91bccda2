//! Updates an active job to its next revision in a single command. Runs that are not executing adopt the
//! revision in place.
//!
//! An executing run keeps the revision with which it was dispatched, but the newest revision decides whether
//! and how it is retried. A changed schedule discards the look-ahead and continues from the current time. An
//! unchanged schedule is left alone, and a plan that is in flight for it stays valid. Occurrences that are
//! already due are first settled under the old revision. Only a submit can change the job type.
//!
//! The calendar, shift, start, end, spread and fixed delay are part of the schedule. A cron job that keeps its expression
//! also keeps its delayed occurrences and the progress of its shift.

use std::collections::VecDeque;
use std::sync::Arc;

use raftsman_domain::{
    JobId, JobPatch, JobSpec, JobType, Millis, PatchError, RepeatSchedule, RunId, Schedule, TaskId, Timestamp,
};

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::active::{self, is_active};
use crate::lifecycle::start::{first_time, position, resubmission};
use crate::lifecycle::workflow::correction;
use crate::lifecycle::{
    backfill, end, fixed_delay, gates, occurrences, revision, revision_history, start, suspension,
};
use crate::rules::work::has_same_times;
use crate::schema::command::Update;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::{COMPOSITION, JOB_SETS, Rule};
use crate::schema::position::SchedulePosition;
use crate::schema::reply::{Reply, UpdateReply};
use crate::schema::row::{
    ActiveRun, ActiveState, JobRow, LoggedOperation, PeriodicRow, Recurrence, Requester, StoredReply,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, update: &Update) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &update.request, |change| {
        let result = match (job_lookup::find(change, &update.job)?, &update.patch) {
            (Some(job), Some(patch)) => update_job(change, job, update, patch)?,
            (Some(job), None) if change.job(job)?.is_some() => UpdateReply::Rejected,
            (Some(_) | None, _) => UpdateReply::NotFound,
        };
        Ok(StoredReply::Updated(result))
    })
}

fn update_job(
    change: &mut Change<'_>,
    id: JobId,
    update: &Update,
    patch: &JobPatch,
) -> Result<UpdateReply, BaseError> {
    let Some(old) = change.job(id)? else { return Ok(UpdateReply::NotFound) };
    let is_correction = !is_active(change, id)? && correction::is_possible(change, id, &old)?;
    if !is_correction && !is_active(change, id)? {
        return Ok(UpdateReply::AlreadyFinished(id, job_lookup::last_final_state(change, id)?));
    }
    if ![0, old.revision].contains(&update.expected_revision) {
        return Ok(UpdateReply::RevisionConflict(id, old.revision));
    }
    let spec = match patch.applied_to(&old.spec) {
        Ok(spec) => Arc::new(backfill::keeping_origin(change, &old.spec, spec)),
        Err(PatchError::TypeDiffers) => return Ok(UpdateReply::TypeDiffers(id)),
        Err(PatchError::Wrong(errors)) => {
            let problems: Vec<String> = errors.iter().map(ToString::to_string).collect();
            return Ok(UpdateReply::Invalid(problems.join("; ")));
        }
    };
    if is_correction && let Some(problem) = correction::problem(&old.spec, &spec) {
        return Ok(UpdateReply::Invalid(problem));
    }
    if let Some(holder) = conflicting_job(change, id, &spec)? {
        return Ok(UpdateReply::KeyTaken(holder));
    }
    if let Err(rejection) = gates::check_revision(change, &old.spec, &spec)? {
        return Ok(UpdateReply::Refused(Box::new(rejection)));
    }
    settle_due_occurrences(change, id, &old, &spec)?;
    if !is_correction && !is_active(change, id)? {
        return Ok(UpdateReply::AlreadyFinished(id, job_lookup::last_final_state(change, id)?));
    }
    let operation = LoggedOperation::Updated(old.revision + 1);
    change.log_job(id, operation, Requester::of(&update.request, &update.reason))?;
    revision_history::record(change, (id, old.as_ref()), &spec, &update.reason, None)?;
    revise(change, id, &old, &spec)?;
    // A new key alone must not undo the limits that another job has declared since.
    let changes_only_key = (old.spec.extension.gate.as_deref().zip(spec.extension.gate.as_deref()))
        .is_some_and(|(old, new)| old.key != new.key && (&old.name, old.limits) == (&new.name, new.limits));
    let declares_gate = patch.extension.gate.is_some() && !changes_only_key;
    if declares_gate || patch.extension.workflow.is_some() || patch.node_group.is_some() {
        let named = spec.extension.gate.as_deref().filter(|_| declares_gate);
        super::change_gate::declare_after_update(change, (&old.spec, &spec), named)?;
    }
    Ok(UpdateReply::Updated(id, old.revision + 1))
}

/// Returns the other active job, if any, that holds the task id in the job's new node group.
fn conflicting_job(change: &Change<'_>, id: JobId, spec: &JobSpec) -> Result<Option<JobId>, BaseError> {
    if spec.extension.parent.is_some() {
        return Ok(None);
    }
    Ok(active::task_key_holder(change, &spec.node_group, &spec.task_id)?.filter(|holder| *holder != id))
}

/// Settles the due occurrences under the old revision. If the schedule is unchanged, occurrences may keep
/// waiting for the next plan or for a resume.
pub(super) fn settle_due_occurrences(
    change: &mut Change<'_>,
    id: JobId,
    old: &JobRow,
    new: &JobSpec,
) -> Result<(), BaseError> {
    skip_expired_runs(change, id)?;
    let keeps_plan = occurrences::continues_plan(change, &old.spec, new)
        && old.spec.extension.spread == new.extension.spread;
    if keeps_plan || has_same_times(&old.spec, new) {
        return occurrences::settle(change, id, usize::MAX).map(drop);
    }
    if has_same_grid(&old.spec, new) {
        occurrences::settle_all_due(change, id)?;
    } else {
        occurrences::settle_before_new_schedule(change, id, new)?;
    }
    match change.periodic(id)? {
        Some(row) if row.suspended => {
            let mut row = PeriodicRow::clone(&row);
            // An occurrence that the spread is still delaying has not been missed.
            let keeps_delayed = change.feature_level() >= COMPOSITION && has_same_grid(&old.spec, new);
            // An end in the future does not affect what has been missed, so the job need not end before it is resumed.
            let ends = [old.spec.extension.end, new.extension.end];
            if keeps_delayed && ends.into_iter().flatten().all(|end| end > change.now()) {
                return Ok(());
            }
            let until = if keeps_delayed { change.now() - row.extension.delay } else { change.now() };
            occurrences::skip_suspended(change, id, &old.spec, &mut row, until)?;
            // A job whose end passed while it was suspended is still active, so a later end continues it.
            if change.feature_level() >= COMPOSITION
                && old.spec.extension.end.is_some()
                && new.extension.end.is_none_or(|end| end > change.now())
            {
                return change.put_periodic(id, row);
            }
            end::store_or_end_recurrence(change, id, row)
        }
        Some(_) | None => Ok(()),
    }
}

/// Skips the ready runs of a periodic job whose start deadline has passed, as a `Tick` does before it settles occurrences.
/// Otherwise they would count as an active previous cycle.
fn skip_expired_runs(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    if change.feature_level() < COMPOSITION || change.periodic(id)?.is_none_or(|row| row.is_exhausted()) {
        return Ok(());
    }
    for (run, live) in change.active_runs(id)? {
        if matches!(live.state, ActiveState::Ready { .. }) && live.is_too_late(change.now()) {
            end::skip_after_deadline(change, run, ActiveRun::clone(&live))?;
        }
    }
    Ok(())
}

/// Whether two revisions of a repeat job differ in their times by the end at most.
fn has_same_grid(old: &JobSpec, new: &JobSpec) -> bool {
    let (a, b) = (&old.extension, &new.extension);
    old.job_type() == JobType::Repeat
        && old.schedule == new.schedule
        && (a.start, a.spread, a.fixed_delay) == (b.start, b.spread, b.fixed_delay)
}

/// Moves the job, its recurrence and its runs that are not executing to the next revision.
pub(super) fn revise(
    change: &mut Change<'_>,
    id: JobId,
    old: &JobRow,
    spec: &Arc<JobSpec>,
) -> Result<(), BaseError> {
    let (now, revision) = (change.now(), old.revision + 1);
    let is_rescheduled = spec.schedule != old.spec.schedule;
    // A plan that is in flight counted its misfires under the old policy, so a new policy invalidates it. A
    // move also starts a new schedule revision, because further skips count in the new group.
    let is_moved = spec.node_group != old.spec.node_group;
    let is_replanned = is_moved
        || !has_same_times(&old.spec, spec)
        || (spec.misfire, spec.misfire_after) != (old.spec.misfire, old.spec.misfire_after);
    let new = JobRow {
        revision,
        updated: now,
        schedule_revision: if is_replanned { revision } else { old.schedule_revision },
        schedule_since: if is_rescheduled { now } else { old.schedule_since },
        spec: Arc::clone(spec),
        ..old.clone()
    };
    move_task_key(change, id, &old.spec, spec)?;
    for (run, live) in change.active_runs(id)? {
        continue_run(change, (run, &live), (old, &new))?;
    }
    let schedule_revision = new.schedule_revision;
    change.put_job(id, new)?;
    match change.periodic(id)? {
        Some(row) => {
            let row = revised_periodic_row(change, (id, &row), schedule_revision, (&old.spec, spec));
            let row = PeriodicRow { node_group: spec.node_group.clone(), ..row };
            if row.needs_plan() {
                change.effect(Effect::NeedsPlan(id));
            }
            end::store_or_end_recurrence(change, id, row)
        }
        None => Ok(()),
    }
}

/// Prepares an active run for the revision `new`, which must not be stored yet.
pub(super) fn continue_run(
    change: &mut Change<'_>,
    (run, live): (RunId, &ActiveRun),
    (old, new): (&JobRow, &JobRow),
) -> Result<(), BaseError> {
    if live.is_in_flight() {
        return revision::retain_spec(change, run.job, old, live);
    }
    let follows_schedule = new.spec.schedule != old.spec.schedule && live.executions == 0 && !live.manual;
    revise_run(change, run, live.clone(), (new, follows_schedule))
}

/// Gives the job its key in the new node group, if the group changes.
pub(super) fn move_task_key(
    change: &mut Change<'_>,
    id: JobId,
    old: &JobSpec,
    new: &JobSpec,
) -> Result<(), BaseError> {
    // A child holds no task key.
    if old.node_group == new.node_group || old.extension.parent.is_some() {
        return Ok(());
    }
    // Retention finds the membership row of a pruned job only under the job's current key.
    if change.feature_level() >= JOB_SETS
        && change
            .set_member(&old.node_group, &old.task_id)?
            .is_some_and(|row| row.set.is_none() && row.job == id)
    {
        change.delete(Key::SetMember(old.node_group.clone(), old.task_id.clone()))?;
    }
    // A cancelled job may have yielded the key.
    if !Rule::SubmitsFollowCancelledJobs.applies_at(change.feature_level())
        || change.find_job(&old.node_group, &old.task_id)? == Some(id)
    {
        change.delete(Key::TaskKey(old.node_group.clone(), TaskId::clone(&old.task_id)))?;
    }
    change.put_task_key(new, id)
}

/// Moves a run that is not executing to the new revision, which determines its position in the queues. The
/// run of a trigger-time job that has not started also follows a changed trigger time.
fn revise_run(
    change: &mut Change<'_>,
    run: RunId,
    mut live: ActiveRun,
    (job, follows_schedule): (&JobRow, bool),
) -> Result<(), BaseError> {
    let now = change.now();
    // The revision may have another task key.
    resubmission::end_wait(now, &mut live);
    let is_exempt = !follows_schedule && revision::is_exempt_from_deadline(change, run, &live)?;
    if follows_schedule
        && job.spec.job_type() == JobType::TriggerTime
        && let Some(due) = job.spec.one_shot_due(now)
    {
        (live.due, live.state) = (due, start::initial_state(now, due));
        if job.suspended.is_some() {
            (live.despite_suspend, live.state) = (false, suspension::suspended_state(&live.state));
        }
        live.schedule_revision = job.schedule_revision;
    }
    revision::keep_input(change, (run, &mut live), &job.spec)?;
    revision::adopt(change, &mut live, &job.spec, job.revision);
    live.start_by.take_if(|_| is_exempt);
    if matches!(live.state, ActiveState::Ready { .. }) {
        change.effect(Effect::Ready(live.node_group.clone()));
    }
    change.put_active(run, live)
}

/// Returns the periodic row for the new schedule.
fn revised_periodic_row(
    change: &Change<'_>,
    (id, old_row): (JobId, &PeriodicRow),
    schedule_revision: u32,
    (old, new): (&JobSpec, &JobSpec),
) -> PeriodicRow {
    let (mut row, now) = (old_row.clone(), change.now());
    if row.revision == schedule_revision {
        return row;
    }
    row.revision = schedule_revision;
    // Later skips belong to another schedule revision, so they must not extend the previous skipped range.
    row.last_skip = None;
    if has_same_times(old, new) || matches!(row.recurrence, Recurrence::Stopped { .. }) {
        return row;
    }
    row.extension = start::periodic_extension(change, id, new);
    if old_row.extension.repeated_count > 0 {
        row.extension.repeated_count = old_row.extension.repeated_count;
    }
    let starts = (old.extension.start, new.extension.start);
    let anchored = first_time::next_occurrence(change, new, Some(old));
    match (&new.schedule, &old.schedule) {
        _ if has_same_grid(old, new) => {}
        _ if occurrences::continues_plan(change, old, new) => row.continue_from(old_row, (old, new), now),
        (Schedule::Repeat(new), Schedule::Repeat(old)) => {
            let has_run =
                row.next_number > 0 && Rule::NewBoundsKeepInterval.applies_at(change.feature_level());
            let unanchored = if has_run { row.settled + new.interval } else { now };
            row.recurrence = revised_interval(old_row, (old, new), starts, (anchored, unanchored, now))
        }
        // The first interval starts now, so that the change itself causes no run.
        (Schedule::Repeat(repeat), _) => {
            let has_own_time = repeat.first.or(starts.1).is_some();
            let first = if has_own_time { repeat.first_time(starts.1, now) } else { now + repeat.interval };
            let next = repeat.advance_to(anchored.unwrap_or(first), now + Millis::new(1));
            row.recurrence = Recurrence::Grid { next, interval: repeat.interval, remaining: repeat.count };
            (row.settled, row.resumed) = (now, None);
            row.extension.position = Some(SchedulePosition::default());
        }
        _ => {
            row.recurrence = Recurrence::Planned { ahead: VecDeque::new(), ended: false, stalled: false };
            (row.settled, row.resumed) = (now, None);
            row.keep_delayed(old_row, now);
        }
    }
    if let Some(position) = position::of(change, old_row, old) {
        position::resume(&mut row, new, position);
    }
    row
}

/// Returns the recurrence of a repeat job after an update. A new interval counts from the last occurrence,
/// and a new first time counts from that time. Only `anchored` can put the next one in the past. The new count
/// includes the occurrences that are already settled, unless the old schedule was endless and therefore did
/// not count them. Without a first time, a new start anchors the grid. After a fixed delay, the new interval counts from
/// the end of the last run. A job that loses its first time or its start continues at `unanchored`.
fn revised_interval(
    row: &PeriodicRow,
    (old, new): (&RepeatSchedule, &RepeatSchedule),
    (old_start, start): (Option<Timestamp>, Option<Timestamp>),
    (anchored, unanchored, now): (Option<Timestamp>, Timestamp, Timestamp),
) -> Recurrence {
    let (next, left) = match row.recurrence {
        Recurrence::Grid { next, remaining, .. } => (next, remaining),
        Recurrence::Planned { .. } | Recurrence::Stopped { .. } => (row.settled + old.interval, old.count),
    };
    let counted_from = if row.extension.fixed_delay {
        fixed_delay::delay_start(row, old.first.max(old_start))
    } else {
        (next == row.settled + old.interval).then_some(row.settled)
    };
    let was_held_back = start != old_start && old_start.is_some_and(|start| start > now);
    let next = match new.first {
        None if start.is_some() && (start != old_start || old.first.is_some()) => {
            new.first_time(start, now.max(row.settled + Millis::new(1)))
        }
        first if first != old.first || was_held_back => first.unwrap_or(unanchored),
        _ => counted_from.map_or(next, |from| from + new.interval),
    };
    let cannot_continue = new.interval != old.interval && (counted_from.is_none() || next < now);
    let next = match anchored {
        Some(anchored) if new.first != old.first || was_held_back || cannot_continue => {
            new.advance_to(anchored, row.settled + Millis::new(1))
        }
        // A stored job keeps its own times, which an earlier update or release may have moved.
        Some(_) if next < now => new.advance_to(next, now),
        _ if next.max(now) > row.settled => next.max(now),
        _ => row.settled + new.interval,
    };
    let next = start.map_or(next, |start| new.advance_to(next, start));
    // From feature level 18 on, the stored position replaces this count.
    let remaining = match (new.count, old.count, left) {
        (Some(new), Some(old), Some(left)) => Some(new.saturating_sub(old.saturating_sub(left))),
        (new, ..) => new,
    };
    Recurrence::Grid { next, interval: new.interval, remaining }
}
