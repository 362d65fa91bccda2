//! Creates and removes feedback. The command that ends a run also writes its feedback, so a final state is
//! never visible without it.
//!
//! A run produces feedback if it was executed or has used up its retries or reclaims. A run that was skipped,
//! replaced or cancelled before its first execution does not. Each group has a limit on pending feedback, and
//! the excess is dropped and counted. A group without consumers therefore uses bounded space and never delays
//! a completion.

use crate::domain::{NodeGroup, RunId};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::FeedbackWhich;
use crate::machine::effect::Effect;
use crate::machine::key::Key;
use crate::machine::limits::FEEDBACK_BATCH_MAX;
use crate::machine::row::{Fate, FeedbackRow, FeedbackState, LedgerRow};
use crate::planted::{self, Bug};

/// Writes the feedback of a finished run for a group of JobClients.
pub(in crate::machine) fn write(
    change: &mut Change<'_>,
    client_group: &NodeGroup,
    run: RunId,
    ended: &LedgerRow,
) -> Result<(), BaseError> {
    if !is_told(ended) || planted::is(Bug::FeedbackOfSuccessOnly) && ended.fate != Fate::Succeeded {
        return Ok(());
    }
    let pending_max = change.limits().feedback_max;
    let mut has_room = false;
    change.count_feedback(client_group, |counts| {
        has_room = counts.pending < pending_max;
        counts.made += 1;
        counts.pending += u64::from(has_room);
        counts.dropped += u64::from(!has_room);
    })?;
    if !has_room {
        return Ok(());
    }
    let spec = change.spec_of(run.job, ended.revision)?;
    let row = FeedbackRow {
        node_group: spec.node_group.clone(),
        task_id: spec.task_id.clone(),
        kind: spec.kind.clone(),
        params: spec.params.clone(),
        revision: ended.revision,
        due: ended.planned(),
        ended: ended.ended,
        fate: ended.fate,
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

fn is_told(ended: &LedgerRow) -> bool {
    match ended.fate {
        Fate::Succeeded | Fate::Failed | Fate::Dead => true,
        Fate::Cancelled => ended.executions > 0,
        Fate::Skipped { .. } => false,
    }
}

/// Removes a feedback item. The caller must count the reason (acknowledged, expired and so on).
pub(in crate::machine) fn forget(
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
pub(in crate::machine) fn chosen(
    change: &Change<'_>,
    client_group: &NodeGroup,
    which: &FeedbackWhich,
) -> Vec<RunId> {
    let of_group = change.indexes().feedback(client_group);
    let chosen: Box<dyn Iterator<Item = RunId> + '_> = match which {
        FeedbackWhich::Runs(runs) => Box::new(runs.iter().copied()),
        FeedbackWhich::Dead => Box::new(of_group.into_iter().flat_map(|it| it.dead())),
        FeedbackWhich::Pending => {
            Box::new(of_group.into_iter().flat_map(|it| it.pending()).map(|(_, run)| run))
        }
    };
    chosen.take(FEEDBACK_BATCH_MAX).collect()
}
