//! Submits the jobs of outbox rows, and records each row in the same command. `schema::outbox` has the states of a row.

use crate::ReadRows;
use crate::schema::command::Submit;
use crate::schema::key::Key;
use crate::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRowState, OutboxRows};
use crate::schema::reply::{Reply, SubmitReply};
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn submit(
    change: &mut Change<'_>,
    submit: &Submit,
    source: &OutboxRows,
) -> Result<Reply, BaseError> {
    change.prefetch(source.rows.iter().copied().map(Key::OutboxRow))?;
    let mut replies = Vec::with_capacity(source.rows.len());
    for (row, spec) in source.rows.iter().zip(&submit.jobs) {
        let known = change.outbox_row(*row)?;
        let reply = match known {
            Some(_) => SubmitReply::KnownRow,
            None => super::submit::submit_and_log(change, submit, spec)?,
        };
        // A rejected row is not recorded, so that it can be submitted afresh. A deleted row that has come back is unconfirmed again.
        if !matches!(reply, SubmitReply::Conflict(_) | SubmitReply::Refused(_)) {
            record(change, *row, known, OutboxRowState::Submitted(source.outbox.clone()))?;
        }
        replies.push(reply);
    }
    Ok(Reply::Submitted(replies))
}

pub(super) fn confirm(change: &mut Change<'_>, command: &ConfirmOutbox) -> Result<Reply, BaseError> {
    for row in &command.rows {
        if let known @ Some(OutboxRowState::Submitted(_)) = change.outbox_row(*row)? {
            record(change, *row, known, OutboxRowState::Deleted(change.now()))?;
        }
    }
    Ok(Reply::Done)
}

fn record(
    change: &mut Change<'_>,
    row: OutboxRowId,
    old: Option<OutboxRowState>,
    new: OutboxRowState,
) -> Result<(), BaseError> {
    if let Some(old) = old {
        change.delete(Key::OutboxAge(old.age_key(), row))?;
    }
    change.put_untyped(Key::OutboxAge(new.age_key(), row), Row::OutboxAge)?;
    change.put_untyped(Key::OutboxRow(row), Row::OutboxRow(new))
}
