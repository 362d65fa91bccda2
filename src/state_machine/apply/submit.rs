//! Accepts new jobs (LTS log type RECEIVE). Each job in a batch gets its own result.

use std::sync::Arc;

use raftsman_domain::{Debounce, JobId, JobSpec, OnConflict, RunId, Timestamp};

use super::update;
use crate::ReadRows;
use crate::apply::common::{audit_records, idempotency};
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::start::{position, resubmission};
use crate::lifecycle::workflow::replacement;
use crate::lifecycle::{
    active, backfill, gates, occurrences, revision, revision_history, run_summary, start, suspension,
};
use crate::rules::job_set::continuing;
use crate::rules::work::has_same_times;
use crate::rules::work_changes::keeps_started_runs;
use crate::schema::command::{RequestKey, Submit};
use crate::schema::effect::Effect;
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::level::{COMPOSITION, EXTENSIONS, GATES, Rule, SCHEDULE_SETS};
use crate::schema::position::SchedulePosition;
use crate::schema::reply::{Rejection, Reply, SubmitReply};
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, Hold, JobRow, LoggedOperation, Recurrence, Requester, SkipReason,
    StoredReply,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The reason that the job log and the revision history give for a replacement.
const REPLACED: &str = "replaced by a submit";

/// Where the schedule of a submitted job starts if an earlier job has its task key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ScheduleStart {
    Now,
    /// At the position of that job.
    Position,
}

pub(super) fn apply(change: &mut Change<'_>, submit: &Submit) -> Result<Reply, BaseError> {
    if let Some(rows) = &submit.outbox {
        return super::outbox::submit(change, submit, rows);
    }
    idempotency::deduplicate(change, &submit.request, |change| {
        submit_batch(change, submit).map(StoredReply::Submitted)
    })
}

/// Returns one result for each element of the request, including those that were rejected before the command
/// was proposed.
fn submit_batch(change: &mut Change<'_>, submit: &Submit) -> Result<Vec<SubmitReply>, BaseError> {
    let (mut jobs, mut rejected) = (submit.jobs.iter(), submit.rejected.iter().peekable());
    let mut results = Vec::with_capacity(submit.jobs.len() + submit.rejected.len());
    loop {
        let index = results.len() as u64;
        if rejected.next_if(|rejected| u64::from(**rejected) == index).is_some() {
            results.push(SubmitReply::Rejected);
        } else if let Some(spec) = jobs.next() {
            results.push(submit_and_log(change, submit, spec)?);
        } else {
            return Ok(results);
        }
    }
}

/// Submits one job. A replacement is recorded in the job log and the audit log, like an update.
pub(super) fn submit_and_log(
    change: &mut Change<'_>,
    submit: &Submit,
    sent: &Arc<JobSpec>,
) -> Result<SubmitReply, BaseError> {
    let has_references = sent.level() >= GATES;
    if has_references && let Err(rejection) = gates::check(change, sent)? {
        return Ok(SubmitReply::Refused(Box::new(rejection)));
    }
    // Merging is the normal case for a debounced job, and its records would push all others out of the logs.
    let is_merged = sent.extension.debounce.is_some() && is_held_by_debounced_job(change, sent)?;
    let actor = sent.extension.actor.as_deref();
    let start = if sent.extension.keeps_position { ScheduleStart::Position } else { ScheduleStart::Now };
    if let Some(actor) = actor {
        change.set_caller(audit_records::caller_name(actor));
    }
    let result = if actor.is_some() || start == ScheduleStart::Position {
        submit_job(change, &Arc::new(sent.without_actor()), start)?
    } else {
        submit_job(change, sent, start)?
    };
    if has_references && !matches!(result, SubmitReply::Exists(_) | SubmitReply::Conflict(_)) {
        for declaration in gates::declare(change, sent)? {
            actor.inspect(|actor| audit_records::write_declaration(change, actor, &declaration));
        }
    }
    if let SubmitReply::Replaced(job, revision) = result
        && !is_merged
        && change.feature_level() >= EXTENSIONS
    {
        change.log_job(job, LoggedOperation::Updated(revision), Requester::of(&submit.request, REPLACED))?;
        if let Some(actor) = actor {
            audit_records::write_replacement(change, actor, (job, sent.as_ref()), revision);
        }
    }
    Ok(result)
}

fn submit_job(
    change: &mut Change<'_>,
    spec: &Arc<JobSpec>,
    start: ScheduleStart,
) -> Result<SubmitReply, BaseError> {
    match active::task_key_holder(change, &spec.node_group, &spec.task_id)? {
        Some(job) => match spec.on_conflict {
            OnConflict::Ignore if resubmission::can_yield_key(change, job)? => {
                let reply = accept_unless_taken(change, spec, start)?;
                if matches!(reply, SubmitReply::Accepted(_)) {
                    resubmission::yield_key(change, job, spec)?;
                }
                Ok(reply)
            }
            OnConflict::Ignore => Ok(SubmitReply::Exists(job)),
            OnConflict::Reject => Ok(SubmitReply::Conflict(job)),
            OnConflict::Replace => match unchanged_revision(change, job, spec)? {
                Some(revision) => Ok(SubmitReply::Unchanged(job, revision)),
                None => replace_or_accept(change, job, spec, start),
            },
        },
        None => accept_unless_taken(change, spec, start),
    }
}

/// Refuses a backfill of missing times if another request has taken one of them.
fn accept_unless_taken(
    change: &mut Change<'_>,
    spec: &Arc<JobSpec>,
    start: ScheduleStart,
) -> Result<SubmitReply, BaseError> {
    match backfill::submit_conflict(change, spec)? {
        Some(problem) => Ok(SubmitReply::Refused(Box::new(Rejection::Workflow(problem)))),
        None => accept(change, spec, start),
    }
}

/// Returns the job's revision if the job is periodic, is not being cancelled, and already has this
/// specification.
fn unchanged_revision(change: &Change<'_>, id: JobId, spec: &JobSpec) -> Result<Option<u32>, BaseError> {
    if change.feature_level() < EXTENSIONS || !spec.is_periodic() {
        return Ok(None);
    }
    let (Some(job), Some(row)) = (change.job(id)?, change.periodic(id)?) else { return Ok(None) };
    let is_scheduled = !matches!(row.recurrence, Recurrence::Stopped { .. });
    Ok((is_scheduled && spec.is_equivalent_to(&job.spec, change.now())).then_some(job.revision))
}

fn accept(
    change: &mut Change<'_>,
    spec: &Arc<JobSpec>,
    start: ScheduleStart,
) -> Result<SubmitReply, BaseError> {
    let inherits =
        spec.is_periodic() && Rule::SubmitsInheritSuccessfulTimes.applies_at(change.feature_level());
    let previous = if inherits { change.find_job(&spec.node_group, &spec.task_id)? } else { None };
    let id = if let Some(member) = suspended_predecessor(change, spec)? {
        create_suspended(
            change,
            spec,
            member.extension.suspended_until,
            Requester::of(&RequestKey::None, "it was suspended when it was pruned"),
        )?
    } else {
        start::create_job(change, spec)?
    };
    if let Some(previous) = previous {
        run_summary::inherit_times(change, (id, spec), previous)?;
        let ended = change.run_summary(previous)?.and_then(|summary| summary.extension.final_position);
        // A declared schedule that was cancelled or pruned starts again.
        if start == ScheduleStart::Position
            && let Some(position) = ended.filter(|it| !it.is_stopped).and_then(|it| it.for_successor(spec))
        {
            position::resume_new_job(change, (id, spec), position)?;
        }
    }
    Ok(SubmitReply::Accepted(id))
}

/// Returns the membership of the last job with this task key, if it was pruned during a suspension that still holds. Rolling a
/// deploy back must not resume it.
fn suspended_predecessor(
    change: &Change<'_>,
    spec: &JobSpec,
) -> Result<Option<Box<SetMemberRow>>, BaseError> {
    if spec.on_conflict != OnConflict::Replace
        || !spec.is_periodic()
        || change.feature_level() < SCHEDULE_SETS
    {
        return Ok(None);
    }
    let (group, task) = (&spec.node_group, &spec.task_id);
    let Some(member) = change.set_member(group, task)? else { return Ok(None) };
    let is_suspended =
        member.extension.returns_suspended(change.now()) && change.find_job(group, task)? == Some(member.job);
    Ok(is_suspended.then_some(member))
}

/// Creates a job that is suspended from the start, so that not even its first occurrence becomes due.
pub(super) fn create_suspended(
    change: &mut Change<'_>,
    spec: &Arc<JobSpec>,
    until: Option<raftsman_domain::Timestamp>,
    requester: Requester,
) -> Result<JobId, BaseError> {
    let (id, now) = (JobId(change.new_id()), change.now());
    change.put_new_job(id, JobRow { suspended: Some(now), ..start::first_revision(now, Arc::clone(spec)) });
    change.put_task_key(spec, id)?;
    change.count(&spec.node_group, |group| group.submitted += 1)?;
    let details = Hold::new(now, change.caller(), &requester.reason, until);
    crate::lifecycle::suspension::record_details(change, id, details)?;
    change.log_job(id, LoggedOperation::Suspended, requester)?;
    start::start_schedule(
        change,
        id,
        spec,
        start::StartingPoint { suspended: true, ..start::StartingPoint::new_job() },
    )?;
    Ok(id)
}

/// Settles the due occurrences of the existing job first, unless its schedule continues. That can end the job,
/// in which case the submission creates a new one.
fn replace_or_accept(
    change: &mut Change<'_>,
    job: JobId,
    spec: &Arc<JobSpec>,
    start: ScheduleStart,
) -> Result<SubmitReply, BaseError> {
    if start == ScheduleStart::Position
        && let (Some(old), Some(row)) = (change.job(job)?, change.periodic(job)?)
        && match row.recurrence {
            Recurrence::Grid { .. } => !old.spec.is_on_demand(),
            Recurrence::Planned { .. } => {
                Rule::ContinuedSchedulesKeepTheirRuns.applies_at(change.feature_level())
            }
            Recurrence::Stopped { .. } => false,
        }
    {
        return continue_or_accept(change, (job, &old), spec);
    }
    let is_tuning = only_tunes_schedule(change, job, spec)?;
    if !is_tuning {
        occurrences::settle_before_new_schedule(change, job, spec)?;
    }
    let holder = active::task_key_holder(change, &spec.node_group, &spec.task_id)?;
    let Some(job) = holder else { return accept(change, spec, start) };
    let Some(old) = change.job(job)? else { return accept(change, spec, start) };
    revision_history::record(change, (job, old.as_ref()), spec, REPLACED, None)?;
    match spec.extension.debounce.zip(mergeable_run(change, (job, &old), spec)?) {
        Some((debounce, run)) => {
            update::revise(change, job, &old, spec)?;
            drop_overrides(change, run)?;
            postpone(change, run, spec, debounce)?;
        }
        None if is_tuning => {
            // The submit may omit a first time that has passed.
            let spec = JobSpec { schedule: old.spec.schedule.clone(), ..JobSpec::clone(spec) };
            update::revise(change, job, &old, &Arc::new(spec))?;
        }
        // Callers wait for the runs that they triggered, so a redeployment must not supersede them.
        None if spec.is_on_demand() && crate::lifecycle::manual_run::accepts_triggers(change, job)? => {
            update::revise(change, job, &old, spec)?;
        }
        None => replace(change, job, &old, spec)?,
    }
    Ok(SubmitReply::Replaced(job, old.revision + 1))
}

/// Gives a schedule the submitted specification in the way that an update does, so it keeps its position and its runs.
fn continue_or_accept(
    change: &mut Change<'_>,
    (id, old): (JobId, &JobRow),
    sent: &Arc<JobSpec>,
) -> Result<SubmitReply, BaseError> {
    // The submit may omit a first time that has passed.
    let schedule = continuing(sent, &old.spec, change.now()).schedule;
    let spec = Arc::new(JobSpec { schedule, ..JobSpec::clone(sent) });
    update::settle_due_occurrences(change, id, old, &spec)?;
    if !active::is_active(change, id)? {
        return accept(change, sent, ScheduleStart::Position);
    }
    revision_history::record(change, (id, old), &spec, REPLACED, None)?;
    update::revise(change, id, old, &spec)?;
    Ok(SubmitReply::Replaced(id, old.revision + 1))
}

/// Whether a periodic job would keep its work and its times. Such a replacement acts as an update, so that it neither
/// restarts the schedule nor drops a run. Below level 17, only the metadata, priority and run timeout may differ.
fn only_tunes_schedule(change: &Change<'_>, id: JobId, new: &JobSpec) -> Result<bool, BaseError> {
    if change.feature_level() < COMPOSITION || !new.is_periodic() {
        return Ok(false);
    }
    let (Some(job), Some(row)) = (change.job(id)?, change.periodic(id)?) else { return Ok(false) };
    let untuned = |spec: &JobSpec| {
        let mut spec = JobSpec { priority: 0, run_timeout: None, ..spec.clone() };
        spec.extension.clear_metadata();
        spec
    };
    let is_scheduled = !matches!(row.recurrence, Recurrence::Stopped { .. });
    if keeps_started_runs(change.feature_level(), &job.spec, new) {
        return Ok(is_scheduled && has_same_times(&job.spec, &continuing(new, &job.spec, change.now())));
    }
    Ok(is_scheduled && untuned(new).is_equivalent_to(&untuned(&job.spec), change.now()))
}

fn is_held_by_debounced_job(change: &Change<'_>, spec: &JobSpec) -> Result<bool, BaseError> {
    let Some(id) = change.find_job(&spec.node_group, &spec.task_id)? else { return Ok(false) };
    Ok(change.job(id)?.is_some_and(|job| job.spec.extension.debounce.is_some()))
}

/// Returns the run into which a debounced submit merges: the only run of a real-time job, if it has not begun.
fn mergeable_run(
    change: &Change<'_>,
    (job, old): (JobId, &JobRow),
    new: &JobSpec,
) -> Result<Option<RunId>, BaseError> {
    if new.extension.debounce.is_none()
        || old.spec.schedule != new.schedule
        || change.periodic(job)?.is_some()
    {
        return Ok(None);
    }
    let mut runs = change.active_runs(job)?.into_iter();
    Ok(runs.find(|(_, live)| live.executions == 0 && !live.manual).map(|(run, _)| run))
}

/// Gives a run the input of the submit that merges into it, even if an earlier trigger brought its own.
fn drop_overrides(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let overridden = change.active_run(run)?.filter(|live| live.extension.overrides.is_some());
    let Some(live) = overridden.filter(|_| change.feature_level() >= COMPOSITION) else { return Ok(()) };
    let mut live = ActiveRun::clone(&live);
    live.extension.overrides = None;
    let spec = change.spec_of(run.job, live.revision)?;
    crate::lifecycle::routing::follow_request(change, &mut live, &spec);
    change.put_active(run, live)
}

/// Makes a debounced run due after the delay, but no later than its maximum wait. A run that is already ready keeps its
/// place in the queue.
fn postpone(
    change: &mut Change<'_>,
    run: RunId,
    spec: &JobSpec,
    debounce: Debounce,
) -> Result<(), BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    let (mut live, now) = (ActiveRun::clone(&live), change.now());
    live.due = (now + debounce.delay).min(live.created + debounce.max_wait).max(now);
    let state = start::initial_state(now, live.due);
    live.state = match live.state {
        ActiveState::Waiting { .. } => state,
        ActiveState::Suspended { until: Some(_) } => suspension::suspended_state(&state),
        _ => return Ok(()),
    };
    live.start_by = spec.start_deadline.map(|deadline| live.due + deadline);
    gates::on_merge(change, run, &mut live);
    if matches!(live.state, ActiveState::Ready { .. }) {
        change.effect(Effect::Ready(live.node_group.clone()));
    }
    change.put_active(run, live)
}

/// Replaces a job with its next revision. Waiting runs are superseded, and executing runs are allowed to
/// finish. If only the times of a schedule change, the runs that have started continue as after an update.
pub(super) fn replace(
    change: &mut Change<'_>,
    job: JobId,
    old: &JobRow,
    spec: &Arc<JobSpec>,
) -> Result<(), BaseError> {
    let old_row = change.periodic(job)?;
    let number = old_row.as_ref().map_or(old.next_number, |row| row.next_number);
    let (revision, updated) = (old.revision + 1, change.now());
    let continues = occurrences::continues_plan(change, &old.spec, spec);
    let keeps_anchor = continues && Rule::ReplacementsKeepCronAnchor.applies_at(change.feature_level());
    // A suspended job stays suspended. Only `Resume` reactivates it.
    let suspended = old.suspended;
    let new = JobRow {
        revision,
        updated,
        suspended,
        schedule_revision: revision,
        schedule_since: if keeps_anchor { old.schedule_since } else { updated },
        spec: Arc::clone(spec),
        ..old.clone()
    };
    let kept_grid = kept_grid(change, job, (&old.spec, spec))?;
    let executing = supersede(change, job, (old, &new))?;
    change.delete(Key::Periodic(job))?;
    let starts_now = executing == 0 && !spec.is_periodic();
    change.put_job(job, JobRow { next_number: number + u64::from(starts_now), ..new })?;
    let (schedule_revision, active_runs, suspended) = (revision, executing, suspended.is_some());
    let from = start::StartingPoint { revision, schedule_revision, number, active_runs, suspended };
    if executing > 0 && !spec.is_periodic() {
        // If runs of older revisions are still executing, a one-shot revision starts after they have ended.
        let recurrence = Recurrence::Stopped { restart: true };
        change.put_periodic(job, start::new_periodic_row(change.now(), spec, recurrence, from))?;
    } else {
        start::start_schedule_after(change, job, (spec, Some(&old.spec)), from)?;
    }
    if let Some((next, last)) = kept_grid
        && let Some(mut row) = change.periodic(job)?.map(Arc::unwrap_or_clone)
        && let Recurrence::Grid { next: first, .. } = &mut row.recurrence
    {
        *first = next;
        // The count starts again, because the work is new.
        row.extension.position = Some(SchedulePosition { used: 0, last });
        end::store_or_end_recurrence(change, job, row)?;
    }
    let is_shifted = continues && spec.extension.shift != 0;
    if let Some(old_row) = old_row.filter(|row| is_shifted || !row.extension.delay.is_zero())
        && let Some(mut row) = change.periodic(job)?.map(Arc::unwrap_or_clone)
    {
        if continues {
            row.continue_from(&old_row, (&old.spec, spec), updated);
        } else {
            row.keep_delayed(&old_row, updated);
        }
        change.put_periodic(job, row)?;
    }
    Ok(())
}

/// Returns the next and the last occurrence of a repeat job whose replacement has the same times. A run that the replacement
/// drops is made up for at once instead, and so is a job that has no occurrence left.
fn kept_grid(
    change: &Change<'_>,
    job: JobId,
    (old, new): (&JobSpec, &JobSpec),
) -> Result<Option<(Timestamp, Option<Timestamp>)>, BaseError> {
    if !Rule::ReplacementsKeepTheNextTime.applies_at(change.feature_level()) || old.is_on_demand() {
        return Ok(None);
    }
    let Some(row) = change.periodic(job)?.filter(|row| !row.suspended && !row.is_exhausted()) else {
        return Ok(None);
    };
    let Recurrence::Grid { next, .. } = row.recurrence else { return Ok(None) };
    let is_kept = has_same_times(old, &continuing(new, old, change.now()))
        && change.active_runs(job)?.iter().all(|(_, live)| live.manual || live.is_in_flight());
    Ok(is_kept.then(|| (next, position::of(change, &row, old).and_then(|position| position.last))))
}

/// Ends the runs that are not executing and marks the executing ones as superseded. Returns the number of
/// runs that stay active, including those that [`keeps_started_runs`] exempts.
fn supersede(change: &mut Change<'_>, job: JobId, (old, new): (&JobRow, &JobRow)) -> Result<u32, BaseError> {
    // The job must not end while it is being replaced. Without the periodic row, ending a run does not end
    // the job.
    change.delete(Key::Periodic(job))?;
    let keeps_started = keeps_started_runs(change.feature_level(), &old.spec, &new.spec);
    let mut executing = 0;
    for (run, live) in change.active_runs(job)? {
        if keeps_started && live.executions > 0 {
            executing += 1;
            let live = ActiveRun { periodic: true, ..ActiveRun::clone(&live) };
            change.put_active(run, live.clone())?;
            update::continue_run(change, (run, &live), (old, new))?;
        } else if live.is_in_flight() {
            executing += 1;
            revision::retain_spec(change, job, old, &live)?;
            let live = ActiveRun { superseded: true, periodic: true, ..ActiveRun::clone(&live) };
            replacement::store(change, run, live)?;
        } else {
            let skipped = FinalState::Skipped { reason: SkipReason::Superseded, last: live.due, count: 1 };
            let final_state = if live.executions == 0 { skipped } else { FinalState::Failed };
            let live = ActiveRun { superseded: true, periodic: true, ..ActiveRun::clone(&live) };
            end::end_run(
                change,
                run,
                live,
                RunEnd::without_result(final_state, "a newer revision of the job came"),
            )?;
        }
    }
    Ok(executing)
}
