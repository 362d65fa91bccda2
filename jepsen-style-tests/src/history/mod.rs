//! Defines and writes the files that a test run records for the checker.

pub(crate) mod format;
pub(crate) mod log_export;
pub(crate) mod recorder;
pub(crate) mod responses;
pub(crate) mod summary;
