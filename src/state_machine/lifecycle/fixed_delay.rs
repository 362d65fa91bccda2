//! Repeat jobs whose interval counts from the end of the previous run.
//!
//! Such a job has one pending occurrence instead of a grid. While a run is active, the stored time of that occurrence is
//! only a lower bound, and nothing is due. A skipped occurrence counts as a run that ended when it was skipped.

use raftsman_domain::Timestamp;

use crate::schema::row::{PeriodicRow, Recurrence};

/// Postpones the next occurrence until one interval after `now`. A manual run does not bring a later first time forward.
pub(crate) fn on_run_ended(now: Timestamp, row: &mut PeriodicRow) {
    if row.extension.fixed_delay
        && let Recurrence::Grid { next, interval, .. } = &mut row.recurrence
    {
        *next = (*next).max(now + *interval);
    }
}

/// Returns the time from which the pending occurrence counts its delay, or `None` if it is the first one. `not_before` is
/// the later of the job's first time and start time.
pub(crate) fn delay_start(row: &PeriodicRow, not_before: Option<Timestamp>) -> Option<Timestamp> {
    let Recurrence::Grid { next, interval, .. } = row.recurrence else { return None };
    Some(next - interval).filter(|start| *start >= row.settled && Some(*start) >= not_before)
}
