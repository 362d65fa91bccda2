//! Keeps a backfill consistent with its periodic job, from feature level 13 on.

mod repair;
mod revision;

pub(super) use repair::on_run_ended;
pub(super) use revision::adopt_newest_revision;
