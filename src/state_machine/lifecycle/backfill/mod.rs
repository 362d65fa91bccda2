//! Keeps a backfill consistent with its periodic job, from feature level 13 on.

mod overlap;
mod repair;
mod revision;

pub(crate) use overlap::{retry_conflict, submit_conflict};
pub(super) use repair::on_run_ended;
pub(super) use revision::adopt_newest_revision;
pub(crate) use revision::keeping_origin;
