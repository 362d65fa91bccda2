//! Keeps a backfill consistent with its periodic job, from feature level 13 on.

mod overlap;
mod repair;
mod revision;

pub(crate) use overlap::{coverage_of, remaining_time_begun_elsewhere, retry_conflict, submit_conflict};
pub(super) use repair::on_run_ended;
pub(super) use revision::adopt_newest_revision;
