//! Retention cleanup: finds and purges finished runs, ended jobs and other expired rows.

pub(crate) mod expire;
pub(crate) mod purge_search;
