//! Retention cleanup: finds and purges finished runs, ended jobs and other expired rows.

mod deleted_children;
pub(crate) mod expire;
mod job_details;
mod oldest_runs;
pub(crate) mod purge_search;

pub(crate) use deleted_children::is_deleted_child;
pub(crate) use job_details::remove_job_details;
