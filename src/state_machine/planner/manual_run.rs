//! Plans a run that does the work of an earlier one: a retry, a trigger, or the run of a job that is created again.

use raftsman_domain::{JobSpec, RunId, Timestamp, WarningCode};

use super::steps::{Earlier, StepPlanner};
use super::{Plan, PlanEffect, Work, some_of, substitutes};
use crate::lifecycle::checkpoints::{changed_input, store};
use crate::lifecycle::workflow::graph_edits::cleanup::Preceding;
use crate::lifecycle::workflow::reapproval;
use crate::lifecycle::{backfill, revision};
use crate::query::backfills::CoveredTimes;
use crate::query::resolution::Purpose;
use crate::schema::command::RetryTarget;
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, Row, SKIPPED_BY_RESTORE};
use crate::schema::workflow::StepChoices;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The other runs that are searched for the same work.
const RUNS_MAX: usize = 64;

pub(super) fn retry(
    change: &mut Change<'_>,
    target: &RetryTarget,
    choices: &StepChoices,
    new: RunId,
) -> Result<Plan, BaseError> {
    let (rows, mut plan) = (change.rows_before(), Plan::default());
    let original = match target {
        RetryTarget::Run(run) | RetryTarget::Unresolved(run) => Some(*run),
        RetryTarget::LastDead(_) => rows.resolve_run(new.job, Purpose::ResolveFailure)?,
    };
    add_run(change, &mut plan, new, original)?;
    if let (Some(original), Some(live), Some(job)) = (original, change.active_run(new)?, change.job(new.job)?)
        && (live.extension.has_checkpoints || live.extension.resumption.is_some())
        && let Some(problem) = changed_input::describe(rows, original, &job.spec, choices)?
    {
        let message = format!("{problem}, and the retry continues from them; `--from-start` discards them");
        plan.warn(WarningCode::CheckpointsOfOtherInput, message);
    }
    if let Some(original) = original {
        substitutes::warn(rows, &mut plan, original)?;
    }
    Ok(plan)
}

pub(super) fn trigger(change: &mut Change<'_>, run: RunId) -> Result<Plan, BaseError> {
    let (rows, mut plan) = (change.rows_before(), Plan::default());
    let mut original = None;
    // A periodic job gets an additional time, and new input after a success is new work.
    if let (Some(job), Some(live)) = (rows.job_row(run.job)?, change.active_run(run)?)
        && !job.spec.is_periodic()
        && rows.active_run(run)?.is_none()
        && let Some(last) = rows.resolve_run(run.job, Purpose::Inspect)?
        && let Some(row) = rows.finished_run(last)?
        && (row.final_state != FinalState::Succeeded
            || changed_input::has_same_input(
                rows.finished_spec(last, &row)?.as_ref(),
                &*revision::effective_spec(change, run, &live)?,
            ))
    {
        original = Some(last);
    }
    add_run(change, &mut plan, run, original)?;
    if let Some(original) = original {
        substitutes::warn(rows, &mut plan, original)?;
    } else if let Some(live) = change.active_run(run)? {
        warn_of_open_run(change, &mut plan, run, &live)?;
    }
    Ok(plan)
}

/// The trigger of a periodic job is often meant to make up for its last run with that input, which may have done the work.
fn warn_of_open_run(
    change: &Change<'_>,
    plan: &mut Plan,
    run: RunId,
    live: &ActiveRun,
) -> Result<(), BaseError> {
    let rows = change.rows_before();
    let (Some(summary), Some(job)) = (rows.run_summary(run.job)?, rows.job_row(run.job)?) else {
        return Ok(());
    };
    for earlier in summary.recent.iter().map(|recent| RunId { number: recent.number, ..run }) {
        let row = rows.finished_run(earlier)?;
        let Some(row) = row.filter(|row| row.extension.overrides == live.extension.overrides) else {
            continue;
        };
        if row.final_state == FinalState::Succeeded || row.extension.retried_by.is_some() {
            break;
        }
        if row.extension.outcome_unknown {
            warn_of_unknown_outcome(plan, &format!("run {earlier}"));
        } else if job.spec.is_on_demand()
            && rows.has_partial_work(row.extension.workflow, row.extension.store)?
        {
            let message = format!(
                "run {earlier} has done part of the same work; a trigger starts from nothing, whereas a retry continues"
            );
            plan.warn(WarningCode::RepeatsStartedWork, message);
        }
        break;
    }
    if job.spec.is_on_demand() && !plan.warnings.is_empty() {
        plan.doubt_from(0);
    }
    Ok(())
}

/// Adds the work of an active run. `original` is the finished run that was to do the same work.
pub(super) fn add_run(
    change: &mut Change<'_>,
    plan: &mut Plan,
    run: RunId,
    original: Option<RunId>,
) -> Result<(), BaseError> {
    let rows = change.rows_before();
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    let spec = revision::effective_spec(change, run, &live)?;
    let time = Some(live.planned()).filter(|_| spec.is_periodic() && (!live.manual || original.is_some()));
    let work = Work::of(original.or(rows.active_run(run)?.map(|_| run)), time);
    let resumed = live.extension.resumption.as_ref().map(|it| RunId { number: it.from, ..run });
    let Some((owner, row)) = original.or(resumed).map(|run| rows.progress_owner(run)).transpose()?.flatten()
    else {
        return add_new_work(change, plan, &spec, work);
    };
    let mut effect = other_runs(change, plan, (owner, &row), &spec, time)?;
    if row.extension.outcome_unknown && live.extension.resumption.is_none() {
        warn_of_unknown_outcome(plan, &format!("run {owner}"));
    }
    if row.error == SKIPPED_BY_RESTORE {
        effect = PlanEffect::MayRepeat;
        plan.warn(
            WarningCode::HistoryIncomplete,
            format!("a restore skipped run {owner}, which may have executed after the backup"),
        );
    }
    let returned = row.extension.workflow.filter(|_| resumed.is_some()).map(|id| change.definition(id));
    let Some(definition) = spec.definition().or(returned.transpose()?) else {
        let has_repeated = add_checkpoints(change, plan, (owner, &row), &live, &work)?;
        let has_returned_steps = row.extension.workflow.is_some();
        if row.final_state == FinalState::Succeeded || has_returned_steps {
            effect = PlanEffect::Repeat;
            if !has_repeated {
                plan.warn(
                    WarningCode::RepeatsSuccess,
                    format!("the work that succeeded in run {owner} runs again"),
                );
            }
        } else if row.extension.outcome_unknown && effect == PlanEffect::Run {
            effect = PlanEffect::MayRepeat;
        }
        plan.items.push((effect, work));
        return Ok(());
    };
    let choices = match &live.extension.resumption {
        Some(it) => {
            let newest = change.spec_of(run.job, live.revision)?;
            Some(reapproval::choices(change, owner, &newest, &it.steps)?.unwrap_or_else(|_| it.steps.clone()))
        }
        None => None,
    };
    let earlier = row.extension.workflow.map(|id| Earlier {
        id,
        resumed_with: choices.as_ref(),
        preceding: Preceding::Nothing,
    });
    // The other run that succeeded may have had other steps.
    let unfinished = if effect == PlanEffect::Repeat { PlanEffect::MayRepeat } else { effect };
    let mut steps = StepPlanner::new(plan, run, unfinished);
    steps.has_unknown_outcome = row.extension.outcome_unknown;
    steps.add(change, (&spec, &definition), earlier, &work)?;
    let StepPlanner { repeated, in_doubt, renamed, .. } = steps;
    if !renamed.is_empty() {
        let message = format!(
            "these steps are new, and repeat work of run {owner} if they were only renamed: {}",
            some_of(&renamed)
        );
        plan.warn(WarningCode::RepeatsStartedWork, message);
    }
    if !repeated.is_empty() {
        let message = format!(
            "these steps run again, although they did their work in run {owner}: {}",
            some_of(&repeated)
        );
        plan.warn(WarningCode::RepeatsSuccess, message);
    }
    if !in_doubt.is_empty() && resumed.is_some() {
        warn_of_unknown_outcome(plan, &format!("step {} of run {owner}", some_of(&in_doubt)));
    }
    Ok(())
}

/// Adds work that no earlier run has begun.
pub(super) fn add_new_work(
    change: &mut Change<'_>,
    plan: &mut Plan,
    spec: &JobSpec,
    work: Work,
) -> Result<(), BaseError> {
    let Some(definition) = spec.definition() else {
        plan.items.push((PlanEffect::Run, work));
        return Ok(());
    };
    StepPlanner::new(plan, RunId::default(), PlanEffect::Run).add(change, (spec, &definition), None, &work)
}

fn warn_of_unknown_outcome(plan: &mut Plan, subject: &str) {
    let message = format!("the outcome of {subject} is unknown, so its at-most-once work may be done twice");
    plan.warn(WarningCode::RepeatsUnknownOutcome, message);
}

/// Returns whether the new run discards any checkpoint.
fn add_checkpoints(
    change: &Change<'_>,
    plan: &mut Plan,
    (owner, row): (RunId, &HistoryRow),
    live: &ActiveRun,
    work: &Work,
) -> Result<bool, BaseError> {
    let mut stored = change.rows_before().checkpoint_count(row.extension.store)?;
    let kept = match live.extension.store.map(|id| change.get(&id.key())).transpose()?.flatten() {
        Some(Row::Store(counters)) => counters.names,
        _ => 0,
    };
    // A wait that has timed out records no work.
    if stored > kept
        && let Some(id) = row.extension.store
        && let Some(name) = change.rows_before().expired_wait(id, row.final_state, change.now())?
        && store::checkpoint(change, live, &name)?.is_none()
    {
        stored -= 1;
    }
    for (effect, count) in [(PlanEffect::Keep, kept), (PlanEffect::Repeat, stored.saturating_sub(kept))] {
        plan.items.extend((count > 0).then(|| (effect, Work { count, checkpoints: true, ..work.clone() })));
    }
    if stored > kept {
        let message = format!(
            "the new run discards {} of the {stored} checkpoints of run {owner}, so the work that they record runs again",
            stored - kept
        );
        plan.warn(WarningCode::RepeatsSuccess, message);
    }
    Ok(stored > kept)
}

/// Warns if other runs or backfills have taken on the work of an unsuccessful run. Returns the effect of running it again.
fn other_runs(
    change: &Change<'_>,
    plan: &mut Plan,
    (run, original): (RunId, &HistoryRow),
    spec: &JobSpec,
    time: Option<Timestamp>,
) -> Result<PlanEffect, BaseError> {
    if original.final_state == FinalState::Succeeded {
        return Ok(PlanEffect::Run);
    }
    let (rows, planned) = (change.rows_before(), original.planned());
    if let Some(time) = backfill::remaining_time_begun_elsewhere(change, run.job, original)? {
        let message = format!(
            "another run or backfill may have done some or all of the work of the scheduled time {time}"
        );
        plan.warn(WarningCode::RepeatsStartedWork, message);
        return Ok(PlanEffect::MayRepeat);
    }
    let member = rows.set_member(&spec.node_group, &spec.task_id)?;
    if time.is_none() && member.is_some_and(|row| row.set.is_some() && row.job > run.job) {
        let message =
            format!("a job file has replaced the job of run {run}, and the newer job may have done its work");
        plan.warn(WarningCode::RepeatsStartedWork, message);
        return Ok(PlanEffect::MayRepeat);
    }
    let mut covered = CoveredTimes::default();
    if time.is_some() && original.extension.overrides.is_none() {
        covered = backfill::coverage_of(change, (run.job, spec), planned)?;
    }
    let is_same_work = |other: Timestamp, overrides| {
        (time.is_none() || other == planned) && overrides == original.extension.overrides
    };
    for (_, live) in rows.active_rows(run.job)? {
        if live.extension.planned.is_some() && is_same_work(live.planned(), live.extension.overrides.clone())
        {
            covered.in_progress.insert(planned);
        }
    }
    let retry = original.extension.retried_by.map(|number| RunId { number, ..run });
    let retry = retry.map(|retry| rows.finished_run(retry)).transpose()?.flatten();
    for row in rows.newest_finished_runs(run.job, RUNS_MAX)?.into_iter().chain(retry) {
        let (fields, own) = (&row.extension, &original.extension);
        let shares_progress = fields.workflow.is_some() && fields.workflow == own.workflow
            || fields.store.is_some() && fields.store == own.store;
        // Earlier revisions of a one-shot job, and simultaneous triggers of an on-demand job, were other work.
        let is_related = if time.is_none() {
            row.revision >= original.revision
        } else {
            !row.manual || fields.planned.is_some()
        };
        if *row != *original
            && is_related
            && is_same_work(row.planned(), fields.overrides.clone())
            && (!shares_progress || row.final_state == FinalState::Succeeded)
        {
            covered.add_run(rows, planned, &row)?;
        }
    }
    let subject = format!("the work of run {run}");
    if covered.has_succeeded(planned) {
        plan.warn(
            WarningCode::RepeatsSuccess,
            format!("{subject} runs again, although another run or a backfill has done it"),
        );
        return Ok(PlanEffect::Repeat);
    }
    if !covered.in_doubt.is_empty() {
        warn_of_unknown_outcome(plan, &format!("another attempt at {subject}"));
    } else if !covered.in_progress.is_empty() || !covered.partly_done.is_empty() {
        plan.warn(
            WarningCode::RepeatsStartedWork,
            format!("another run or a backfill is doing {subject}, or has done part of it"),
        );
    } else if let Some(job) =
        rows.job_row(run.job)?.filter(|_| time.is_none() && !original.extension.retry_withdrawn)
        && rows.run(RunId { number: job.next_number.saturating_sub(1), ..run })?.is_none()
    {
        // Dead runs are retained for longer than successful ones.
        plan.warn(
            WarningCode::HistoryIncomplete,
            format!("a later run is no longer retained, and may have done {subject}"),
        );
    } else {
        return Ok(PlanEffect::Run);
    }
    Ok(PlanEffect::MayRepeat)
}
