//! The errors for an unknown job or run. They name the retention limits that may have removed it.

use raftsman_domain::{Millis, NodeGroup, RunId};
use raftsman_jobtracker::CallerContext;
use raftsman_protocol::{Reason, RpcError};
use raftsman_state_machine::ReadRows;
use raftsman_state_machine::schema::command::JobRef;
use tonic::Status;

use crate::common::backend::Backend;

pub(crate) fn job(tracker: &dyn Backend, job: &JobRef) -> Status {
    let text = match job {
        JobRef::Id(id) => format!("job {id} is unknown or expired; {}", retention(tracker, None)),
        JobRef::Key(group, task) => {
            format!("no job {task} is known in node group {group}; {}", retention(tracker, Some(group)))
        }
    };
    RpcError::not_applied(Reason::JobNotFound, text).into()
}

pub(crate) fn run(tracker: &dyn Backend, run: RunId) -> Status {
    let row = tracker.with_state(|machine| machine.tables().job(run.job)).ok().flatten();
    let row = row.filter(|row| CallerContext::scope().has_job(&row.spec));
    let retention = retention(tracker, row.as_ref().map(|row| &row.spec.node_group));
    RpcError::not_applied(Reason::RunNotFound, format!("run {run} is unknown or expired; {retention}")).into()
}

/// Nothing is stored about a removed run, so the limit that applied is inferred: the count limit removes runs only from a
/// full node group.
fn retention(tracker: &dyn Backend, group: Option<&NodeGroup>) -> String {
    let (limits, is_full) = tracker
        .with_state(|machine| (machine.tables().meta().limits, machine.tables().is_history_full(group)));
    let is_unlimited =
        Some(limits.finished_kept.get()) == raftsman_protocol::unlimited_value("finished_kept");
    let max_age = if is_unlimited { "unlimited".to_owned() } else { in_largest_unit(limits.finished_kept) };
    let runs_max = limits.finished_runs_max;
    let bytes_max = limits.extension.finished_bytes_max;
    // The size falls a little below the limit with each purge.
    if !is_full
        && bytes_max > 0
        && tracker.with_state(|machine| machine.tables().history_bytes()) >= bytes_max / 2
    {
        return format!(
            "finished runs are removed after `finished_retention` = {max_age}, or earlier when they exceed \
             `finished_bytes_max` = {bytes_max} bytes"
        );
    }
    if !is_full {
        return format!("finished runs are removed after `finished_retention` = {max_age}");
    }
    let which = group.map_or("a node group".to_owned(), |group| format!("node group {group}"));
    format!(
        "{which} has reached `finished_runs_max` = {runs_max}, so its oldest finished runs are \
         removed before `finished_retention` = {max_age}"
    )
}

/// Formats a duration in its largest exact unit: `7d` rather than `604800s`.
fn in_largest_unit(duration: Millis) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m")];
    match units.into_iter().find(|(unit, _)| duration.get() >= *unit && duration.get().is_multiple_of(*unit))
    {
        Some((unit, name)) => format!("{}{name}", duration.get() / unit),
        None => duration.to_string(),
    }
}
