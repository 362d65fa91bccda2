//! Estimates whether an entry takes long to apply, so that the node can keep it off the thread that sends heartbeats.

use raftsman_domain::Action;

use crate::schema::command::{Command, Envelope, LogEntry, Reclaim, Return};
use crate::tables::state::Tables;

/// Costs are in units of one plain job. An entry with this cost takes several milliseconds.
const SLOW: usize = 2_048;
/// The cost of a failure with its alarms, of a schedule, or of a workflow.
const COSTLY: usize = 32;
/// A tick is slow if more timers than this are due.
const FEW_TIMERS: usize = 32;

pub(crate) fn is_slow(tables: &Tables, entry: &LogEntry) -> bool {
    let weight = |is_costly: bool| if is_costly { COSTLY } else { 1 };
    let cost = |envelope: &Envelope| -> usize {
        match &envelope.command {
            Command::Submit(submit) => {
                submit.jobs.iter().map(|job| weight(job.is_periodic() || job.is_workflow())).sum()
            }
            Command::Complete(complete) => complete
                .results
                .iter()
                .map(|result| weight(result.outcome.action != Action::ExecuteSuccess))
                .sum(),
            Command::Reclaim(Reclaim { executions, .. }) | Command::Return(Return { executions, .. }) => {
                executions.len() * COSTLY
            }
            // The rows of an old backlog are on disk.
            Command::CancelJobs(it) => it.jobs.len() * COSTLY,
            Command::CancelWaiting(it) => it.runs.len() * COSTLY,
            Command::ConfirmOutbox(it) => it.rows.len(),
            Command::Plan(plan) => plan.jobs.len() * COSTLY,
            Command::Dispatch(dispatch) => dispatch.runs_max as usize,
            Command::Tick if tables.indexes().due(entry.at).nth(FEW_TIMERS).is_some() => SLOW,
            // These are rare, and their size says little about their work.
            Command::Expire
            | Command::Purge(_)
            | Command::ApplyJobs(_)
            | Command::PruneJobs(_)
            | Command::ChangeScheduleSet(_)
            | Command::TrackerOffline(_)
            | Command::DeleteGroup(_)
            | Command::FeedbackRetry(_)
            | Command::FeedbackDrop(_)
            | Command::SetJobAlarms(_) => SLOW,
            _ => 1,
        }
    };
    entry.commands.iter().map(cost).sum::<usize>() >= SLOW
}
