//! Narrows a selection of feedback to the jobs within a token's scope.
//!
//! The node group and kind in a feedback record never change, so a command that names the records found here cannot reach others.

use raftsman_domain::{NodeGroup, RunId, Scope};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::FeedbackSelector;
use raftsman_state_machine::schema::limits::FEEDBACK_BATCH_MAX;
use raftsman_state_machine::{BaseError, Order, ReadRows, Rows};
use tonic::Status;

use crate::common::handler_support::read_rows;

/// Returns the part of the selection that is within the caller's scope, limited to one command's batch.
pub(crate) async fn restrict_to_scope(
    tracker: &JobTracker,
    group: &NodeGroup,
    selection: &FeedbackSelector,
) -> Result<FeedbackSelector, Status> {
    let scope = CallerContext::scope();
    if scope.is_all() {
        return Ok(selection.clone());
    }
    let select = |rows: &Rows<'_>, ()| match selection {
        FeedbackSelector::Runs(runs) => named_runs_in_scope(rows, group, runs, &scope),
        FeedbackSelector::Dead | FeedbackSelector::Pending => first_batch(rows, group, selection, &scope),
    };
    let (runs, _) = read_rows(tracker, pb::Consistency::Linearizable.into(), |_| (), select).await?;
    Ok(FeedbackSelector::Runs(runs))
}

fn named_runs_in_scope(
    rows: &Rows<'_>,
    group: &NodeGroup,
    runs: &[RunId],
    scope: &Scope,
) -> Result<Vec<RunId>, BaseError> {
    let mut found = Vec::new();
    for run in runs {
        if rows.feedback_row(group, *run)?.is_some_and(|row| scope.has(&row.node_group, &row.kind)) {
            found.push(*run);
        }
    }
    Ok(found)
}

fn first_batch(
    rows: &Rows<'_>,
    group: &NodeGroup,
    selection: &FeedbackSelector,
    scope: &Scope,
) -> Result<Vec<RunId>, BaseError> {
    let (dead, mut after, mut found) = (Some(*selection == FeedbackSelector::Dead), None, Vec::new());
    loop {
        let page = rows.feedback(group, dead, Order::Oldest, after, FEEDBACK_BATCH_MAX)?;
        let within = page.rows.iter().filter(|(_, row)| scope.has(&row.node_group, &row.kind));
        found.extend(within.map(|(run, _)| *run));
        after = page.next;
        if after.is_none() || found.len() >= FEEDBACK_BATCH_MAX {
            found.truncate(FEEDBACK_BATCH_MAX);
            return Ok(found);
        }
    }
}
