//! Explains what a run has stored: its checkpoints, the signals that it has not received, and a late result.

use std::collections::BTreeSet;

use raftsman_domain::{RunId, StepName};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::checkpoint::{CheckpointKind, StoreId, WaitState};
use raftsman_state_machine::schema::row::{FinalState, HistoryRow};
use raftsman_state_machine::{BaseError, ReadRows, RunState, RunView};

use super::explainer::{Explainer, cause};

/// The maximum number of signals that one sentence names.
const NAMES_MAX: usize = 5;

impl Explainer<'_> {
    /// Returns nothing once a retry has taken over the run's checkpoints.
    pub(super) fn checkpoint_causes(&self, run: &RunView) -> Result<Vec<pb::Cause>, BaseError> {
        let mut causes = Vec::new();
        let Some(id) = run.store() else { return Ok(causes) };
        let Some(store) = self.rows.store(id)?.filter(|store| store.run == run.id) else { return Ok(causes) };
        let remedy = format!("see `raftsman job checkpoints {}`", run.id);
        let effect = match &run.state {
            RunState::Active(active) if active.extension.is_workflow || active.parent_state().is_some() => {
                None
            }
            RunState::Active(_) => Some("from which a later execution continues"),
            RunState::Ended(row) if row.final_state == FinalState::Succeeded => None,
            RunState::Ended(_) => Some("from which a retry continues unless it has `--from-start`"),
        };
        if let Some(effect) = effect.filter(|_| store.names > 0) {
            let description = format!("it has {}, {effect}", counted(store.names, "checkpoint"));
            causes.push(cause(
                "checkpoints",
                description,
                self.rerun_hint(run, id)?.unwrap_or(remedy.clone()),
            ));
        }
        if store.unread_signals > 0 {
            // The names reveal a misspelled signal.
            let signals = self.rows.unread_signals(id)?;
            let names: BTreeSet<&str> = signals.iter().map(|signal| signal.name.as_str()).collect();
            let shown: Vec<String> = names.iter().take(NAMES_MAX).map(|name| format!("{name:?}")).collect();
            let others = if names.len() > NAMES_MAX { " and others" } else { "" };
            let count = counted(store.unread_signals, "unread signal");
            causes.push(cause(
                "unread_signals",
                format!("it has {count}: {}{others}", shown.join(", ")),
                remedy,
            ));
        }
        Ok(causes)
    }

    /// Adds the result of a lost execution, if it has arrived after all.
    pub(super) fn describe_unknown_outcome(&self, run: RunId, row: &HistoryRow) -> Result<String, BaseError> {
        if let Some(tracker) = self.rows.still_executing_on(run, row)? {
            return Ok(format!(
                "{}; TaskTracker {tracker} has returned, and is still executing it",
                row.error
            ));
        }
        Ok(match self.rows.late_result(run, row)? {
            Some(action) => format!("{}; its TaskTracker later reported {action}", row.error),
            None if row.error.is_empty() => "the outcome of an at-most-once step is unknown".to_owned(),
            None => row.error.clone(),
        })
    }

    /// Only a person can tell whether the run failed on the payload of its last signal.
    fn rerun_hint(&self, run: &RunView, id: StoreId) -> Result<Option<String>, BaseError> {
        let has_failed = matches!(&run.state, RunState::Ended(row) if row.final_state == FinalState::Failed);
        if !has_failed || id != StoreId::of_root(id.tree) {
            return Ok(None);
        }
        let last = self.rows.checkpoints(id)?.pop();
        let signal = last.filter(|row| {
            matches!(row.kind, CheckpointKind::Wait { signal: Some(_), state: WaitState::Done, .. })
        });
        Ok(signal
            .and_then(|row| StepName::new(&row.name).ok())
            .map(|name| format!("a retry receives the same signal again, unless it has `--rerun={name}`")))
    }
}

fn counted(count: u32, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
