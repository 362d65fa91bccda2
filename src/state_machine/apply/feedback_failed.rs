//! Records that a JobClient's feedback handler failed. The feedback is redelivered with capped exponential
//! backoff. After the last attempt it becomes a dead letter and waits for an operator. Each item has its own
//! retry time, so an item that always fails does not delay the others.

use raftsman_domain::{Millis, NodeGroup};

use crate::ReadRows;
use crate::lifecycle::feedback;
use crate::schema::command::{FeedbackFailed, FeedbackFailure};
use crate::schema::effect::Effect;
use crate::schema::limits::{
    FEEDBACK_BATCH_MAX, FEEDBACK_DELAY_FIRST, FEEDBACK_DELAY_MAX, HANDLER_ERROR_BYTES_MAX,
};
use crate::schema::reply::Reply;
use crate::schema::row::{FeedbackRow, FeedbackState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, failed: &FeedbackFailed) -> Result<Reply, BaseError> {
    for failure in failed.failures.iter().take(FEEDBACK_BATCH_MAX) {
        record_failure(change, &failed.client_group, failure)?;
    }
    Ok(Reply::Done)
}

fn record_failure(
    change: &mut Change<'_>,
    group: &NodeGroup,
    failure: &FeedbackFailure,
) -> Result<(), BaseError> {
    let Some(row) = change.feedback_row(group, failure.run)? else { return Ok(()) };
    let is_current = matches!(row.state, FeedbackState::Pending { .. }) && row.tries + 1 == failure.attempt;
    if !is_current {
        return Ok(());
    }
    let (dead_max, tries_max) = (change.limits().feedback_max, change.limits().feedback_tries_max);
    let mut row = FeedbackRow::clone(&row);
    row.tries += 1;
    row.handler_error = truncate(&failure.error).to_owned();
    change.count_feedback(group, |counts| counts.failed += 1)?;
    if row.tries < tries_max {
        row.state = FeedbackState::Pending { next_try: change.now() + backoff(row.tries) };
        // The effect makes the leader check when the next delivery is due.
        change.effect(Effect::Feedback(group.clone()));
        return change.put_feedback(group, failure.run, row);
    }
    feedback::remove(change, group, failure.run, &row)?;
    let mut has_room = false;
    change.count_feedback(group, |counts| {
        has_room = counts.dead < dead_max;
        counts.dead += u64::from(has_room);
        counts.dropped += u64::from(!has_room);
    })?;
    if has_room {
        row.state = FeedbackState::Dead { since: change.now() };
        change.put_feedback(group, failure.run, row)?;
    }
    Ok(())
}

/// Returns the backoff after `tries` failed deliveries.
fn backoff(tries: u32) -> Millis {
    let doubled = FEEDBACK_DELAY_FIRST.get() << (tries - 1).min(20);
    Millis::new(doubled).min(FEEDBACK_DELAY_MAX)
}

/// Truncates an error message to the stored length, at a character boundary.
fn truncate(error: &str) -> &str {
    let longest = error.len().min(HANDLER_ERROR_BYTES_MAX);
    let end = (0..=longest).rev().find(|at| error.is_char_boundary(*at)).unwrap_or(0);
    &error[..end]
}
