//! Writes a checkpoint, begins a wait or sets the at-most-once mark. Only the run's current execution may do so.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::checkpoint::limits::WAIT_MAX;
use raftsman_domain::{RunId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::checkpoints::{Checked, at_most_once, concurrent_waits, store, waits};
use crate::schema::checkpoint::{
    CheckpointKind, CheckpointOperation, CheckpointReply, CheckpointRow, RunWait, WaitOperation, WaitState,
    WriteCheckpoint,
};
use crate::schema::extension::CheckpointExtension;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::ActiveRun;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

type Run<'a> = (RunId, &'a mut ActiveRun);
type Written = Checked<Option<Arc<CheckpointRow>>>;

pub(super) fn apply(change: &mut Change<'_>, command: &WriteCheckpoint) -> Result<Reply, BaseError> {
    let unknown = Ok(Reply::Rejected(Rejection::UnknownExecution(command.execution)));
    let Some((run, _)) = change.indexes().execution(command.execution) else { return unknown };
    let Some(before) = change.active_run(run)? else { return unknown };
    let mut live = ActiveRun::clone(&before);
    let checkpoint = match write(change, (run, &mut live), command)? {
        Ok(checkpoint) => checkpoint,
        Err(problem) if command.name.is_empty() => {
            return Ok(Reply::Rejected(Rejection::Checkpoint(problem)));
        }
        Err(problem) => {
            return Ok(Reply::Rejected(Rejection::Checkpoint(rejection(&command.name, &problem))));
        }
    };
    let park = live.extension.wait.is_some();
    if live.extension != before.extension {
        change.put_active(run, live)?;
    }
    Ok(Reply::Checkpointed(CheckpointReply { checkpoint, park }))
}

fn write(change: &mut Change<'_>, (run, live): Run<'_>, command: &WriteCheckpoint) -> Written {
    use CheckpointOperation as Operation;
    let (now, name) = (change.now(), &command.name);
    if live.extension.wait.is_some() {
        return Ok(match command.operation {
            Operation::Result(_) | Operation::Cursor { .. } | Operation::AtMostOnce => {
                Err("the execution has begun a wait, so it must end first".to_owned())
            }
            // This is a retry of the call that began the wait, or a concurrent wait that a later execution repeats.
            Operation::Wait(_)
            | Operation::WaitUntil(_)
            | Operation::Receive { .. }
            | Operation::FirstOf { .. }
            | Operation::Snooze(_) => Ok(store::checkpoint(change, live, name)?),
        });
    }
    let with_value = |kind, value: &Bytes| CheckpointRow {
        name: name.clone(),
        number: 0,
        updated: now,
        kind,
        value: value.clone(),
        extension: CheckpointExtension::default(),
    };
    let new = match &command.operation {
        Operation::Result(value) => with_value(CheckpointKind::Result, value),
        Operation::Cursor { value, sequence } => {
            with_value(CheckpointKind::Cursor { sequence: *sequence }, value)
        }
        Operation::Wait(duration) => waits::pending(now, name, None, now + *duration),
        Operation::WaitUntil(deadline) => waits::pending(now, name, None, *deadline),
        Operation::Receive { signal, timeout } => {
            waits::pending(now, name, Some(signal.clone()), now + *timeout)
        }
        Operation::Snooze(delay) => {
            note_progress(live, command);
            return snooze(change, (run, live), now + *delay);
        }
        Operation::AtMostOnce => {
            live.extension.at_most_once = true;
            return Ok(Ok(None));
        }
        Operation::FirstOf { waits, keep_running } => {
            note_progress(live, command);
            let written = first_of(change, (run, live), waits, *keep_running)?;
            if written.is_err() {
                // The waits before the rejected one have begun.
                change.put_active(run, live.clone())?;
            }
            return Ok(written);
        }
    };
    let old = store::checkpoint(change, live, name)?;
    if let Some(problem) = old.as_ref().and_then(|old| conflict(old, &new)) {
        return Ok(Err(problem));
    }
    let row = match old {
        None => new,
        Some(old) => match (&old.kind, &new.kind) {
            (CheckpointKind::Cursor { sequence: stored }, CheckpointKind::Cursor { sequence })
                if sequence > stored =>
            {
                new
            }
            (CheckpointKind::Wait { state: WaitState::Pending, .. }, _) => Arc::unwrap_or_clone(old),
            _ => return Ok(Ok(Some(old))),
        },
    };
    note_progress(live, command);
    let CheckpointKind::Wait { deadline, .. } = row.kind else {
        return Ok(store::put_checkpoint(change, (run, live), row, None)?.map(Some));
    };
    // A wait that is over may end, even if an update has made the job at most once in the meantime.
    let is_over = row.updated < now && deadline <= now;
    match wait_problem(change, (run, live), deadline)?.filter(|_| !is_over) {
        Some(problem) => Ok(Err(problem)),
        None => Ok(waits::evaluate(change, (run, live), row)?.map(Some)),
    }
}

fn first_of(
    change: &mut Change<'_>,
    (run, live): Run<'_>,
    requested: &[(String, WaitOperation)],
    keep_running: bool,
) -> Written {
    let now = change.now();
    let (mut rows, mut snooze_until) = (Vec::new(), Timestamp::MAX);
    for (name, operation) in requested {
        let (signal, deadline) = match operation {
            WaitOperation::Wait(duration) => (None, now + *duration),
            WaitOperation::WaitUntil(deadline) => (None, *deadline),
            WaitOperation::Receive { signal, timeout } => (Some(signal.clone()), now + *timeout),
            WaitOperation::Snooze(delay) => {
                snooze_until = snooze_until.min(now + *delay);
                continue;
            }
        };
        let new = waits::pending(now, name, signal, deadline);
        let begun = if let Some(old) = store::checkpoint(change, live, name)? {
            conflict(&old, &new).map_or(Ok(old), Err)
        } else if let Some(problem) = wait_problem(change, (run, live), deadline)? {
            Err(problem)
        } else {
            store::put_checkpoint(change, (run, live), new, None)?
        };
        match begun {
            Ok(row) => rows.push(row),
            Err(problem) => return Ok(Err(rejection(name, &problem))),
        }
    }
    concurrent_waits::prepare(change, live, &mut rows)?;
    let ended = concurrent_waits::end_first(change, (run, live), &rows)?;
    if keep_running || !matches!(ended, Ok(None)) {
        return Ok(ended);
    }
    let until = rows.iter().filter_map(|row| row.deadline()).fold(snooze_until, Timestamp::min);
    if let Some(problem) = wait_problem(change, (run, live), until)? {
        return Ok(Err(format!("the concurrent waits were rejected: {problem}")));
    }
    concurrent_waits::begin(change, (run, live), &rows, until)?;
    Ok(Ok(None))
}

fn rejection(name: &str, problem: &str) -> String {
    format!("checkpoint {name:?} was rejected: {problem}")
}

/// Returns the reason why a call cannot use the row that is stored under the hash of its name.
fn conflict(old: &CheckpointRow, new: &CheckpointRow) -> Option<String> {
    if old.name != new.name {
        return Some(format!("its name has the same hash as {:?}; choose another name", old.name));
    }
    let (old, new) = (description(&old.kind), description(&new.kind));
    (old != new).then(|| format!("it is {old}, so it cannot be {new}; choose another name"))
}

fn note_progress(live: &mut ActiveRun, command: &WriteCheckpoint) {
    if let Some(progress) = command.progress {
        live.extension.progress = Some(Box::new(progress));
    }
}

fn snooze(change: &Change<'_>, (run, live): Run<'_>, until: Timestamp) -> Written {
    if let Some(problem) = wait_problem(change, (run, live), until)? {
        return Ok(Err(format!("the snooze was rejected: {problem}")));
    }
    live.extension.wait =
        Some(Box::new(RunWait { name: String::new(), signal: None, since: change.now(), until }));
    Ok(Ok(None))
}

fn wait_problem(
    change: &Change<'_>,
    (run, live): (RunId, &ActiveRun),
    until: Timestamp,
) -> Result<Option<String>, BaseError> {
    if until.since(change.now()) > WAIT_MAX {
        return Ok(Some(format!("it would wait until {until}, but a wait may last at most 366 days")));
    }
    let problem = "an at-most-once run cannot wait, because it would have to start again; remove the job's option, \
                   and set the mark after the last wait";
    Ok(at_most_once::applies(change, run, live)?.then(|| problem.to_owned()))
}

fn description(kind: &CheckpointKind) -> String {
    match kind {
        CheckpointKind::Result => "a result".to_owned(),
        CheckpointKind::Cursor { .. } => "a cursor".to_owned(),
        CheckpointKind::Wait { signal: None, .. } => "a wait for a time".to_owned(),
        CheckpointKind::Wait { signal: Some(signal), .. } => format!("a wait for signal {signal:?}"),
    }
}
