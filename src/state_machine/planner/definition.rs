//! Plans a new or changed definition, whether it comes from a submit, an update, a rollback or a job file.

use raftsman_domain::{JobId, JobSpec, RunId, Schedule, Warning, WarningCode, Workflow};

use super::manual_run::{add_new_work, add_run};
use super::naming::Naming;
use super::steps::{CHILDREN_MAX, add_edited_steps};
use super::{Plan, PlanEffect, Work, some_of};
use crate::ReadRows;
use crate::lifecycle::revision::rotated_secrets::only_secret_values_differ;
use crate::lifecycle::revision::{self, applied_work};
use crate::lifecycle::workflow::replacement;
use crate::rules::job_set::{continuing, work_hash};
use crate::rules::run_target::Purpose;
use crate::rules::work::{changed_work, has_same_input, is_same_work};
use crate::schema::level::Rule;
use crate::schema::row::{ActiveState, FinalState, JobRow, Recurrence};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

pub(super) fn changed(change: &mut Change<'_>, id: JobId) -> Result<Plan, BaseError> {
    let Some(job) = change.job(id)? else { return Ok(Plan::default()) };
    let gate = job.spec.extension.gate.as_ref().map(|gate| change.gate(&job.spec.node_group, &gate.name));
    let warnings = job.spec.warnings(gate.transpose()?.flatten().map(|gate| gate.limits));
    let mut plan = Plan { items: Vec::new(), warnings };
    match change.rows_before().job(id)? {
        Some(old) if old.revision == job.revision => return Ok(plan),
        Some(old) => revised(change, &mut plan, id, (&old.spec, &job))?,
        None => created(change, &mut plan, id, &job.spec)?,
    }
    let next = change.periodic(id)?.filter(|row| !row.suspended).and_then(|row| row.next_scheduled_time());
    if let Some(time) = next.filter(|time| *time <= change.now()) {
        add_new_work(change, &mut plan, &job.spec, Work::of(None, Some(time)))?;
    }
    Ok(plan)
}

fn created(change: &mut Change<'_>, plan: &mut Plan, id: JobId, spec: &JobSpec) -> Result<(), BaseError> {
    let (rows, mut original, mut earlier) = (change.rows_before(), None, None);
    // The caller's scope was checked only for the new job, so a predecessor of another kind stays hidden.
    if let Some(previous) = rows.find_job(&spec.node_group, &spec.task_id)?
        && let Some(old) = rows.job(previous)?.filter(|old| old.spec.kind == spec.kind)
    {
        let is_applied = change.set_member(&spec.node_group, &spec.task_id)?.is_some_and(|row| row.job == id);
        if is_applied {
            warn_of_removed_schedule(plan, &old.spec, spec);
        }
        if has_run_out(rows, previous, &old)?
            && unordered_work_hash(&old.spec)
                == unordered_work_hash(&continuing(spec, &old.spec, change.now()))
        {
            let message =
                format!("job {previous} has already finished this schedule, and the new job starts it again");
            plan.warn(WarningCode::RepeatsFinishedSchedule, message);
        }
        // A submit asks for new work, whereas an edited file may only correct the steps.
        if is_applied
            && !spec.is_periodic()
            && (old.spec.schedule == spec.schedule || is_dead_workflow(rows, previous, &old)?)
            && has_same_input(change.feature_level(), Some(&old.spec), spec)
        {
            original = rows.resolve_run(previous, Purpose::Inspect)?;
            earlier = Some(old);
        }
    }
    let original = original.zip(earlier.as_ref().map(|old| naming(change.feature_level(), &old.spec, spec)));
    change.active_runs(id)?.into_iter().try_for_each(|(run, _)| add_run(change, plan, run, original))?;
    // A set remembers only a hash of the work, which does not show whether more than the steps have changed.
    if spec.extension.workflow.is_some()
        && !spec.is_periodic()
        && let Some(member) =
            rows.set_member(&spec.node_group, &spec.task_id)?.filter(|row| row.set.is_some())
        && change.set_member(&spec.node_group, &spec.task_id)?.is_some_and(|row| row.job == id)
        && rows.job(member.job)?.is_none()
        && plan.doubt_from(0)
    {
        let message = "the job's earlier run is no longer retained, so all steps run, including any that succeeded in it";
        plan.warn(WarningCode::HistoryIncomplete, message.into());
    }
    Ok(())
}

/// Returns the work that a file names by replacing a one-shot job with one that has the same input.
fn naming<'a>(level: u32, old: &'a JobSpec, new: &JobSpec) -> Naming<'a> {
    match (old.extension.workflow.as_deref(), &new.extension.workflow) {
        _ if old.schedule != new.schedule => Naming::Everything,
        (Some(steps), Some(_)) => Naming::Edits(steps),
        (None, None) if !is_same_work(level, old, new) => Naming::Everything,
        _ => Naming::Choices,
    }
}

fn is_dead_workflow(rows: &Rows<'_>, id: JobId, job: &JobRow) -> Result<bool, BaseError> {
    let last = rows.history_row(RunId { job: id, number: job.next_number.saturating_sub(1) })?;
    Ok(!job.spec.is_periodic()
        && job.spec.is_workflow()
        && last.is_some_and(|run| run.final_state == FinalState::Dead))
}

/// Whether a repeat job has ended by reaching its count or its end, and not by being cancelled or pruned.
fn has_run_out(rows: &Rows<'_>, id: JobId, job: &JobRow) -> Result<bool, BaseError> {
    let (Schedule::Repeat(repeat), Some((_, ended))) = (&job.spec.schedule, &job.end_marker) else {
        return Ok(false);
    };
    let position = rows.run_summary(id)?.and_then(|summary| summary.extension.final_position);
    if position.is_some_and(|it| !it.is_stopped)
        || job.spec.extension.end.is_some_and(|end| end <= *ended + repeat.interval)
    {
        return Ok(true);
    }
    let Some(count) = repeat.count else { return Ok(false) };
    Ok(job.next_number >= count || rows.final_state_counts(id)?.values().sum::<u64>() >= count)
}

fn revised(
    change: &mut Change<'_>,
    plan: &mut Plan,
    id: JobId,
    (old, job): (&JobSpec, &JobRow),
) -> Result<(), BaseError> {
    let (new, mut dropped, mut outdated) = (&*job.spec, Vec::new(), Vec::<RunId>::new());
    let (level, before) = (change.feature_level(), change.rows_before().active_rows(id)?);
    warn_of_removed_schedule(plan, old, new);
    let has_new_work = !changed_work(level, old, new).is_empty() || old.secret_params != new.secret_params;
    let mut runs_afterwards =
        change.periodic(id)?.is_some_and(|row| row.recurrence == Recurrence::Stopped { restart: true });
    let (mut with_same_input, mut edited) = (None, None);
    for (run, earlier) in &before {
        if !old.is_periodic()
            && !new.is_periodic()
            && (earlier.is_in_flight() || earlier.extension.has_checkpoints)
        {
            let used = change.rows_before().spec_of(*run, earlier)?;
            with_same_input = with_same_input.or(has_same_input(level, used.as_deref(), new).then_some(*run));
        }
        let work = Work::of(Some(*run), old.is_periodic().then_some(earlier.planned()));
        let Some(live) = change.active_run(*run)? else {
            // Replacing the unstarted run of a one-shot job is what a replacement is for.
            dropped.extend((old.is_periodic() || earlier.executions > 0).then_some(*run));
            plan.items.push((PlanEffect::Drop, work));
            continue;
        };
        if !live.is_in_flight() && live.extension.input_revision.is_none() {
            add_run(change, plan, *run, None)?;
            continue;
        }
        if live.superseded && !earlier.superseded && loses_a_child(change, *run)? {
            dropped.push(*run);
            plan.items.push((PlanEffect::Drop, work));
            continue;
        }
        plan.items.push((PlanEffect::Keep, work));
        runs_afterwards |= applied_work::is_pending(change, (id, job), &live, FinalState::Succeeded)?;
        if applied_work::has_edited_steps(change, (id, job), &live, FinalState::Succeeded)? {
            edited = live.extension.workflow.map(|steps| (*run, steps));
        }
        let used = revision::effective_spec(change, *run, &live)?;
        let wanted = live.extension.overrides.as_ref().map_or_else(|| new.clone(), |it| it.applied_to(new));
        let is_executing = matches!(live.state, ActiveState::Executing { .. });
        let differs = !changed_work(level, &used, &wanted).is_empty()
            || is_executing && used.secret_params != wanted.secret_params;
        // Nobody expects a change to reach an execution that another run will follow anyway.
        if has_new_work && differs && !(is_executing && (new.is_periodic() || live.superseded)) {
            outdated.push(*run);
        }
    }
    let first_new = plan.items.len();
    for (run, _) in change.active_runs(id)? {
        if before.binary_search_by_key(&run, |(run, _)| *run).is_err() {
            add_run(change, plan, run, None)?;
        }
    }
    if has_new_work || !new.is_periodic() {
        let is_rotation = new.is_periodic() && only_secret_values_differ(level, old, new);
        for run in change.rows_before().active_backfills(id)? {
            plan.items.push((PlanEffect::Keep, Work::of(Some(run), None)));
            if !(is_rotation && change.rows_before().backfill_follows_rotation(run)?) {
                outdated.push(run);
            }
        }
    }
    if runs_afterwards {
        add_new_work(change, plan, new, Work::of(None, None))?;
    }
    if let Some(run) = with_same_input
        && plan.doubt_from(first_new)
    {
        let message =
            format!("run {run} has already started with the same input, and a new run does its work again");
        plan.warn(WarningCode::RepeatsStartedWork, message);
    }
    if let Some((run, steps)) = edited.zip(new.extension.workflow.as_deref()) {
        add_edited_steps(change, plan, run, steps)?;
    }
    if !new.is_periodic()
        && plan.items.is_empty()
        && change.revision(id, job.revision)?.is_some_and(|row| row.set.is_some())
    {
        let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
        let owner = change.rows_before().progress_owner(last)?.map_or(last, |(run, _)| run);
        if let Some(edit) = change.history_row(owner)?.and_then(|row| row.extension.pending_edit.clone()) {
            plan.warn(WarningCode::RunKeepsOldDefinition, edit.warning(id));
        } else if has_new_work {
            let reason = match Rule::EditedStepsAreRetried.applies_at(level) {
                true => "it leaves no new work to do".to_owned(),
                false => format!(
                    "nothing is left to do or a person must decide; see `raftsman job retry {last} --dry-run`"
                ),
            };
            plan.warn(
                WarningCode::RunKeepsOldDefinition,
                format!("the edit starts no run, because {reason}"),
            );
        }
    }
    if !dropped.is_empty() {
        plan.warn(
            WarningCode::RunDropped,
            format!("the change ends run {} before it has finished", some_of(&dropped)),
        );
    }
    if !outdated.is_empty() {
        let consequence = match (runs_afterwards, new.is_periodic()) {
            (true, _) => "the new work runs from its start afterwards",
            _ if edited.is_some() => {
                "when it ends, a retry runs what has no success, or the job asks for a choice"
            }
            (false, true) => "only later runs get the new input, steps and secrets",
            (false, false) => "the change takes effect only if you retry or trigger the job afterwards",
        };
        let message =
            format!("run {} has already started with the old definition; {consequence}", some_of(&outdated));
        // A deploy usually meets a run of a schedule. A backfill, which is another job, can go on for days.
        let is_expected = new.is_periodic() && outdated.iter().all(|run| run.job == id);
        plan.warnings
            .push(Warning::new(WarningCode::RunKeepsOldDefinition, message).expected_if(is_expected));
    }
    Ok(())
}

/// Whether a replaced workflow is going to fail, because a child waits for an approval, a retry or the end of a wait.
fn loses_a_child(change: &Change<'_>, root: RunId) -> Result<bool, BaseError> {
    let (mut parents, mut left) = (vec![root], CHILDREN_MAX as usize);
    while let Some(parent) = parents.pop() {
        for child in change.indexes().workflows().children_after(parent, RunId::default()).take(left) {
            let Some(live) = change.active_run(child)? else { continue };
            if live.awaits_approval() || replacement::ends_wait(change, &live)? {
                return Ok(true);
            }
            parents.push(child);
            left -= 1;
        }
    }
    Ok(false)
}

fn warn_of_removed_schedule(plan: &mut Plan, old: &JobSpec, new: &JobSpec) {
    if old.is_periodic() && new.schedule == Schedule::RealTime {
        let message = "the job has lost its schedule, so it runs at once, unless it is suspended, and never again; to stop a \
                       schedule, keep it and suspend the job";
        plan.warn(WarningCode::ScheduleRemoved, message.into());
    }
}

/// A worker that builds its steps from a map declares them in another order at each start.
fn unordered_work_hash(spec: &JobSpec) -> u64 {
    let mut spec = spec.clone();
    if let Some(workflow) = spec.extension.workflow.as_deref().map(Workflow::normal_form) {
        spec.extension.workflow = Some(workflow);
    }
    work_hash(&spec)
}
