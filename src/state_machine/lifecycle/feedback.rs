//! Creates and removes feedback. The command that ends a run also writes its feedback, so a final state is
//! never visible without it.
//!
//! A run produces feedback if it was executed or has used up its retries or reclaims. A run that was skipped,
//! replaced or cancelled before its first execution does not. Each group has a limit on pending feedback, and
//! the excess is dropped and counted. A group without consumers therefore uses bounded space and never delays
//! a completion.

use raftsman_domain::{NodeGroup, RunId};

use crate::schema::command::FeedbackSelector;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::limits::FEEDBACK_BATCH_MAX;
use crate::schema::row::{FeedbackRow, FeedbackState, FinalState, HistoryRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Writes the feedback of a finished run for a group of JobClients.
pub(crate) fn write(
    change: &mut Change<'_>,
    client_group: &NodeGroup,
    run: RunId,
    ended: &HistoryRow,
) -> Result<(), BaseError> {
    if !produces_feedback(ended) {
        return Ok(());
    }
    let pending_max = change.limits().feedback_max;
    let mut has_room = false;
    change.count_feedback(client_group, |counts| {
        has_room = counts.pending < pending_max;
        counts.created += 1;
        counts.pending += u64::from(has_room);
        counts.dropped += u64::from(!has_room);
    })?;
    if !has_room {
        return Ok(());
    }
    let spec = change.spec_of(run.job, ended.extension.input_revision.unwrap_or(ended.revision))?;
    let mut params = spec.params.clone();
    if let Some(overrides) = &ended.extension.overrides {
        params.extend(overrides.params.clone());
    }
    let row = FeedbackRow {
        node_group: spec.node_group.clone(),
        task_id: spec.task_id.clone(),
        kind: spec.kind.clone(),
        params,
        revision: ended.revision,
        due: ended.planned(),
        ended: ended.ended,
        final_state: ended.final_state,
        executions: ended.executions,
        execution: ended.attempts.last().map(|attempt| attempt.execution),
        result: ended.result.clone(),
        error: ended.error.clone(),
        state: FeedbackState::Pending { next_try: ended.ended },
        tries: 0,
        handler_error: String::new(),
    };
    change.effect(Effect::Feedback(client_group.clone()));
    change.put_feedback(client_group, run, row)
}

fn produces_feedback(ended: &HistoryRow) -> bool {
    match ended.final_state {
        FinalState::Succeeded | FinalState::Failed | FinalState::Dead => true,
        FinalState::Cancelled => ended.executions > 0,
        FinalState::Skipped { .. } => false,
    }
}

/// Removes a feedback item. The caller must count the reason (acknowledged, expired and so on).
pub(crate) fn remove(
    change: &mut Change<'_>,
    client_group: &NodeGroup,
    run: RunId,
    row: &FeedbackRow,
) -> Result<(), BaseError> {
    change.count_feedback(client_group, |counts| match row.state {
        FeedbackState::Pending { .. } => counts.pending -= 1,
        FeedbackState::Dead { .. } => counts.dead -= 1,
    })?;
    change.delete(Key::Feedback(client_group.clone(), run))
}

/// Returns the runs that an operator's selection covers, up to the batch limit. It reads the index, which
/// shows the state before this command.
pub(crate) fn selected_runs(
    change: &Change<'_>,
    client_group: &NodeGroup,
    selection: &FeedbackSelector,
) -> Vec<RunId> {
    let group_index = change.indexes().feedback(client_group);
    let selected: Box<dyn Iterator<Item = RunId> + '_> = match selection {
        FeedbackSelector::Runs(runs) => Box::new(runs.iter().copied()),
        FeedbackSelector::Dead => Box::new(group_index.into_iter().flat_map(|it| it.dead())),
        FeedbackSelector::Pending => {
            Box::new(group_index.into_iter().flat_map(|it| it.pending()).map(|(_, run)| run))
        }
    };
    selected.take(FEEDBACK_BATCH_MAX).collect()
}
