//! Continues a one-shot workflow whose steps a job file has edited, either after its run or as soon as that run ends. An
//! update during the run counts as such an edit.
//!
//! The edit is first recorded on the run as pending, which makes the next retry run everything that has no success. That retry
//! starts at once, unless it could repeat a success or a person must choose. The edit then stays open until the run is retried
//! or dismissed.

use std::sync::Arc;

use raftsman_domain::{RunId, StepName, Timestamp};

use crate::ReadRows;
use crate::apply::retry;
use crate::lifecycle::revision::applied_work::EndedWithEdit;
use crate::lifecycle::workflow::retry::preview;
use crate::lifecycle::{dead_queue, end, suspension};
use crate::retention::expire;
use crate::rules::work::step_edits::{EditedRun, StepEffect};
use crate::schema::command::{RequestKey, Retry, RetryFrom, RetryTarget};
use crate::schema::level::Rule;
use crate::schema::reply::Reply;
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, JobRow};
use crate::schema::workflow::{PendingEdit, StepState, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The steps that the reason for a choice names.
const NAMED_MAX: usize = 5;

/// Acts on an edit that was applied during a run. It needs a `Change` of its own, because it reads the result of the run.
pub(crate) fn after_run(change: &mut Change<'_>, ended: EndedWithEdit) -> Result<(), BaseError> {
    let Some(job) = change.job(ended.job)? else { return Ok(()) };
    let Some(edited) = change.rows_before().edited_run(ended.job, &job.spec)? else { return Ok(()) };
    if edited.is_unrelated && edited.doubt.is_none() {
        let job = JobRow { suspended: ended.suspended, ..JobRow::clone(&job) };
        end::start_applied_work(change, ended.job, &job)?;
    } else {
        let reason = match Rule::UpdatedStepsAreRetried.applies_at(change.feature_level()) {
            true => "the steps were edited during the run",
            false => "a job file edited the steps during the run",
        };
        continue_run(change, &edited, ended.suspended, reason.to_owned())?;
    }
    match ended.details {
        Some(details) if change.job(ended.job)?.is_some_and(|job| job.suspended.is_some()) => {
            suspension::record_details(change, ended.job, *details)
        }
        Some(_) | None => Ok(()),
    }
}

/// Continues the run with the job's newest revision. If the job is `suspended`, the retry waits for its resume.
pub(super) fn continue_run(
    change: &mut Change<'_>,
    edited: &EditedRun,
    suspended: Option<Timestamp>,
    reason: String,
) -> Result<(), BaseError> {
    let run = edited.run;
    let (Some(job), Some(row)) = (change.job(run.job)?, change.history_row(run)?) else { return Ok(()) };
    let Some(definition) = job.spec.extension.workflow.as_deref() else { return Ok(()) };
    let is_dead = row.final_state == FinalState::Dead;
    if !edited.has_other_steps && (!is_dead || edited.doubt.is_some()) {
        return withdraw(change, run, row);
    }
    let preview = preview::of_edit(change, edited.steps, definition)?;
    let is_ignored = |(name, effect): &&(StepName, StepEffect)| {
        *effect > StepEffect::ChangedCleanup || preview.kept.contains(name)
    };
    let ignored = Vec::from_iter(edited.effects.iter().filter(is_ignored).map(|(name, _)| name.clone()));
    let progress = change.required_workflow(edited.steps)?;
    let mut reasons = Vec::from_iter(edited.doubt.map(str::to_owned));
    reasons.extend((!ignored.is_empty()).then(|| describe_ignored(run, &progress, &ignored)));
    reasons.extend(preview.risks.first().map(|(_, risk)| risk.clone()));
    let has_nothing_left =
        row.final_state == FinalState::Succeeded && preview.kept.len() == definition.steps.len();
    if has_nothing_left && ignored.is_empty() {
        return withdraw(change, run, row);
    }
    let needs_choice = !reasons.is_empty();
    let mut edit = PendingEdit {
        since: change.now(),
        reason: if needs_choice {
            reasons.join(", and ")
        } else {
            "their retry ended before it started".to_owned()
        },
        doubtful_steps: preview.risks.into_iter().map(|(name, _)| name).collect(),
        ignored_steps: ignored,
    };
    expire::protect_finished(change, &job.spec.node_group, run, row.ended)?;
    store(change, run, &edit)?;
    if needs_choice {
        return Ok(());
    }
    let request = Retry {
        request: RequestKey::None,
        target: RetryTarget::Unresolved(run),
        reason,
        from: RetryFrom::Failure,
    };
    match retry::apply(change, &request)? {
        Reply::Retried(retry) => suspended.map_or(Ok(()), |since| hold(change, retry, since)),
        Reply::Rejected(rejection) => {
            edit.reason = rejection.to_string();
            store(change, run, &edit)
        }
        _ => Ok(()),
    }
}

fn describe_ignored(run: RunId, progress: &WorkflowRow, steps: &[StepName]) -> String {
    let named = &steps[..steps.len().min(NAMED_MAX)];
    let facts = named.iter().map(|name| match progress.step(name) {
        Some(row) if row.skip => format!("step {name} was skipped"),
        Some(row) if row.state == StepState::Succeeded => {
            format!("step {name} has succeeded with its earlier definition")
        }
        _ => format!("step {name} has started with its earlier definition"),
    });
    format!(
        "{} (`raftsman job retry {run} --rerun {}` repeats that work and all later steps)",
        Vec::from_iter(facts).join(", "),
        Vec::from_iter(named.iter().map(StepName::as_str)).join(" --rerun ")
    )
}

fn store(change: &mut Change<'_>, run: RunId, edit: &PendingEdit) -> Result<(), BaseError> {
    let Some(old) = change.history_row(run)? else { return Ok(()) };
    let mut row = HistoryRow::clone(&old);
    row.extension.pending_edit = Some(Box::new(edit.clone()));
    row.extension.edit_dismissed = false;
    change.update_history(run, old, row)
}

/// Ends an earlier pending edit, because the job asks for no other work than the run has had.
fn withdraw(change: &mut Change<'_>, run: RunId, old: Arc<HistoryRow>) -> Result<(), BaseError> {
    if old.extension.pending_edit.is_none() {
        return Ok(());
    }
    let mut row = HistoryRow::clone(&old);
    row.extension.pending_edit = None;
    if row.final_state == FinalState::Dead {
        change.update_history(run, old, row)
    } else {
        dead_queue::release(change, run, old, row)
    }
}

/// Keeps the job suspended. Unlike an operator's retry, this one must not start despite that.
fn hold(change: &mut Change<'_>, retry: RunId, since: Timestamp) -> Result<(), BaseError> {
    let (Some(job), Some(live)) = (change.job(retry.job)?, change.active_run(retry)?) else { return Ok(()) };
    change.put_job(retry.job, JobRow { suspended: Some(since), ..JobRow::clone(&job) })?;
    suspension::suspend_run(change, retry, ActiveRun { despite_suspend: false, ..ActiveRun::clone(&live) })
}
