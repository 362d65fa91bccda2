//! Read-only views of the tables: listings, logs, queue depths and time series.
//!
//! `apply` cannot call this folder, so a view may change in any release.

pub mod backfills;
pub(crate) mod checkpoints;
pub mod failure_selection;
pub(crate) mod feedback;
pub(crate) mod gate_users;
pub mod inputs;
pub(crate) mod inventory;
pub(crate) mod job_log_feed;
pub mod listing;
pub(crate) mod mistakes;
pub mod next_children;
pub(crate) mod overdue;
pub(crate) mod pauses;
pub(crate) mod queue_depth;
pub(crate) mod retention_preview;
pub(crate) mod retry_target;
pub(crate) mod run_log;
pub(crate) mod runs;
pub mod same_work;
pub mod steps;
pub(crate) mod stop_reason;
pub mod time_series;
pub mod usable_slots;
pub(crate) mod work_changes;
