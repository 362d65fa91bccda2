//! Plans a run that does the work of an earlier one: a retry, a trigger, or the run of a job that is created again.

use raftsman_domain::{JobSpec, RunId, Timestamp, Warning, WarningCode};

use super::lost_work::LostWork;
use super::naming::{NamedSteps, Naming};
use super::steps::{Earlier, StepPlanner};
use super::{Plan, PlanEffect, Work, some_of};
use crate::ReadRows;
use crate::lifecycle::checkpoints::{changed_input, store};
use crate::lifecycle::revision;
use crate::lifecycle::workflow::graph_edits::cleanup::Preceding;
use crate::lifecycle::workflow::{self, reapproval};
use crate::rules::run_target::Purpose;
use crate::rules::work::has_same_input;
use crate::schema::command::RetryTarget;
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, Row, SKIPPED_BY_RESTORE};
use crate::schema::workflow::{RetryScope, StepChoices};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;
use crate::views::same_work::{SameWork, substitute};

/// Without `choices`, the retry starts from the beginning.
pub(super) fn retry(
    change: &mut Change<'_>,
    target: &RetryTarget,
    choices: Option<&StepChoices>,
    new: RunId,
) -> Result<Plan, BaseError> {
    let (rows, mut plan) = (change.rows_before(), Plan::default());
    let original = match target {
        RetryTarget::Run(run) | RetryTarget::Unresolved(run) => Some(*run),
        RetryTarget::LastDead(_) => rows.resolve_run(new.job, Purpose::ResolveFailure)?,
    };
    let names_success = match target {
        RetryTarget::Run(run) => {
            rows.history_row(*run)?.is_some_and(|row| row.final_state == FinalState::Succeeded)
        }
        RetryTarget::Unresolved(_) | RetryTarget::LastDead(_) => false,
    };
    // Without steps, a request names the successful run itself, or a checkpoint and with it the later ones.
    let continues_steps = change.active_run(new)?.is_some_and(|live| live.extension.resumption.is_some());
    let names_everything =
        choices.is_none_or(|choices| !continues_steps && (names_success || !choices.rerun.is_empty()));
    let naming = if names_everything { Naming::Everything } else { Naming::Choices };
    add_run(change, &mut plan, new, original.map(|run| (run, naming)))?;
    let none = StepChoices::default();
    let choices = choices.unwrap_or(&none);
    if let (Some(original), Some(live), Some(job)) = (original, change.active_run(new)?, change.job(new.job)?)
        && (live.extension.has_checkpoints || live.extension.resumption.is_some())
        && let Some(problem) = changed_input::describe(rows, original, &job.spec, choices)?
    {
        let message = format!("{problem}, and the retry continues from them; `--from-start` discards them");
        plan.warn(WarningCode::CheckpointsOfOtherInput, message);
    }
    if let Some(original) = original {
        warn_of_substitute(rows, &mut plan, original)?;
    }
    Ok(plan)
}

pub(super) fn trigger(change: &mut Change<'_>, run: RunId) -> Result<Plan, BaseError> {
    let (rows, mut plan) = (change.rows_before(), Plan::default());
    let mut original = None;
    // A periodic job gets an additional time, and new input after a success is new work.
    if let (Some(job), Some(live)) = (rows.job(run.job)?, change.active_run(run)?)
        && !job.spec.is_periodic()
        && rows.active_run(run)?.is_none()
        && let Some(last) = rows.resolve_run(run.job, Purpose::Inspect)?
        && let Some(row) = rows.history_row(last)?
        && (row.final_state != FinalState::Succeeded
            || has_same_input(
                change.feature_level(),
                rows.finished_spec(last, &row)?.as_ref(),
                &*revision::effective_spec(change, run, &live)?,
            ))
    {
        original = Some(last);
    }
    add_run(change, &mut plan, run, original.map(|run| (run, Naming::Choices)))?;
    if let Some(original) = original {
        warn_of_substitute(rows, &mut plan, original)?;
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
    let (Some(summary), Some(job)) = (rows.run_summary(run.job)?, rows.job(run.job)?) else {
        return Ok(());
    };
    for earlier in summary.recent.iter().map(|recent| RunId { number: recent.number, ..run }) {
        let row = rows.history_row(earlier)?;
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

/// Adds the work of an active run. `original` is the finished run that was to do the same work, with the part of
/// that work which the request names.
pub(super) fn add_run(
    change: &mut Change<'_>,
    plan: &mut Plan,
    run: RunId,
    original: Option<(RunId, Naming<'_>)>,
) -> Result<(), BaseError> {
    let (original, naming) = original.unzip();
    let naming = naming.unwrap_or(Naming::Choices);
    let is_named = matches!(naming, Naming::Everything);
    let rows = change.rows_before();
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    let spec = revision::effective_spec(change, run, &live)?;
    let time = (spec.is_periodic() && (!live.manual || original.is_some())).then_some(live.planned());
    let work = Work::of(original.or(rows.active_run(run)?.map(|_| run)), time);
    let resumed = live.extension.resumption.as_ref().map(|it| RunId { number: it.from, ..run });
    let Some((owner, row)) = original.or(resumed).map(|run| rows.progress_owner(run)).transpose()?.flatten()
    else {
        return add_new_work(change, plan, &spec, work);
    };
    let mut effect = other_runs(change, plan, (owner, &row), &spec, time)?;
    let mut lost = LostWork::default();
    lost.add_run(change, owner, &row)?;
    lost.warn_if_executing(plan);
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
    let returned =
        row.extension.workflow.filter(|_| resumed.is_some()).map(|id| change.required_definition(id));
    let Some(definition) = spec.definition().or(returned.transpose()?) else {
        let mut repeat = add_checkpoints(change, plan, (owner, &row), &live, &work)?;
        let has_returned_steps = row.extension.workflow.is_some();
        if row.final_state == FinalState::Succeeded || has_returned_steps {
            effect = PlanEffect::Repeat;
            repeat.get_or_insert_with(|| format!("the work that succeeded in run {owner} runs again"));
        } else if row.extension.outcome_unknown && effect == PlanEffect::Run {
            effect = PlanEffect::MayRepeat;
        }
        let warning = repeat.map(|message| Warning::new(WarningCode::RepeatsSuccess, message));
        plan.warnings.extend(warning.map(|warning| warning.expected_if(is_named)));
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
    let scope = match row.extension.workflow.zip(live.extension.resumption.as_ref()) {
        Some((id, it)) => workflow::retry::scope(change, (owner, id), &definition, &it.steps)?,
        None => RetryScope::Failures,
    };
    let earlier = row.extension.workflow.map(|id| Earlier {
        id,
        resumed_with: choices.as_ref(),
        scope,
        preceding: Preceding::Nothing,
    });
    // The other run that succeeded may have had other steps.
    let unfinished = if effect == PlanEffect::Repeat { PlanEffect::MayRepeat } else { effect };
    let mut steps = StepPlanner::new(plan, run, unfinished);
    steps.has_unknown_outcome = row.extension.outcome_unknown;
    steps.add(change, (&spec, &definition), earlier, &work)?;
    let StepPlanner { repeated, in_doubt, renamed, .. } = steps;
    let ran = row.extension.workflow.map(|id| rows.definition(id)).transpose()?.flatten();
    // The choices include the approvals that must be renewed.
    let rerun = choices.as_ref().map_or(&[][..], |it| &it.rerun[..]);
    let named = NamedSteps { naming, rerun, ran: ran.as_deref(), new: &definition };
    for (code, steps, problem) in [
        (
            WarningCode::RepeatsStartedWork,
            renamed,
            format!("are new, and repeat work of run {owner} if they were only renamed"),
        ),
        (
            WarningCode::RepeatsSuccess,
            repeated,
            format!("run again, although they did their work in run {owner}"),
        ),
    ] {
        for is_expected in [true, false] {
            let steps = Vec::from_iter(steps.iter().filter(|path| named.contains(path) == is_expected));
            if !steps.is_empty() {
                let warning = Warning::new(code, format!("these steps {problem}: {}", some_of(&steps)));
                plan.warnings.push(warning.expected_if(is_expected));
            }
        }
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

/// Describes the checkpoints that the new run discards, if there are any.
fn add_checkpoints(
    change: &Change<'_>,
    plan: &mut Plan,
    (owner, row): (RunId, &HistoryRow),
    live: &ActiveRun,
    work: &Work,
) -> Result<Option<String>, BaseError> {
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
    Ok((stored > kept).then(|| {
        format!(
            "the new run discards {} of the {stored} checkpoints of run {owner}, so the work that they record runs again",
            stored - kept
        )
    }))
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
    let Some(found) = change.rows_before().same_work((run, original), spec, time)? else {
        return Ok(PlanEffect::Run);
    };
    let (subject, started) = (format!("the work of run {run}"), WarningCode::RepeatsStartedWork);
    match found {
        SameWork::Succeeded => {
            let message = format!("{subject} runs again, although another run or a backfill has done it");
            plan.warn(WarningCode::RepeatsSuccess, message);
            return Ok(PlanEffect::Repeat);
        }
        SameWork::InDoubt => warn_of_unknown_outcome(plan, &format!("another attempt at {subject}")),
        SameWork::InProgress | SameWork::PartlyDone => {
            plan.warn(
                started,
                format!("another run or a backfill is doing {subject}, or has done part of it"),
            );
        }
        SameWork::TimeTaken(time) => plan.warn(
            started,
            format!(
                "another run or backfill may have done some or all of the work of the scheduled time {time}"
            ),
        ),
        SameWork::ScheduleMoved(backfill) => {
            let message = format!(
                "the job's schedule has changed, and backfill {backfill} may have done {subject} at its new time"
            );
            let needs_confirmation = change.rows_before().may_be_backfilled_at_moved_time(run)?;
            plan.warnings.push(Warning { needs_confirmation, ..Warning::new(started, message) });
        }
        SameWork::JobReplaced => plan.warn(
            started,
            format!("a job file has replaced the job of run {run}, and the newer job may have done its work"),
        ),
        SameWork::NotRetained => plan.warn(
            WarningCode::HistoryIncomplete,
            format!("a later run is no longer retained, and may have done {subject}"),
        ),
    }
    Ok(PlanEffect::MayRepeat)
}

/// Completes the plan of a run that does the work of `original`.
fn warn_of_substitute(rows: &Rows<'_>, plan: &mut Plan, original: RunId) -> Result<(), BaseError> {
    let row = rows.history_row(original)?.filter(|row| row.final_state != FinalState::Succeeded);
    let Some((row, job)) = row.zip(rows.job(original.job)?) else { return Ok(()) };
    if let Some(warning) = substitute(rows, (original, &row), &job)? {
        plan.warnings.push(warning);
        plan.doubt_from(0);
    } else if plan.warnings.is_empty() && row.resolution().is_some() {
        let message = match row.extension.retried_by {
            Some(number) => {
                format!("run {original} was already retried as run {}", RunId { number, ..original })
            }
            None => format!("run {original} was dismissed, so its work may be done or no longer wanted"),
        };
        plan.warn(WarningCode::RepeatsSettledRun, message);
    }
    Ok(())
}
