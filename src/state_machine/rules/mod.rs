//! The decisions and reads that `apply` makes, and that the API and the planner share with it.
//!
//! This folder is frozen: a changed result is a changed storage format. What only shows the state belongs in `views`.

pub mod backfills;
pub mod checkpoints;
pub mod failures;
pub mod job_set;
pub(crate) mod job_view;
pub mod references;
pub mod resolution;
pub mod revisions;
pub(crate) mod run_history;
pub(crate) mod run_target;
pub(crate) mod runs;
pub mod schedule_set;
pub(crate) mod step_output;
pub mod steps;
pub(crate) mod unstarted;
pub mod work;
pub(crate) mod work_changes;
