//! `JobService` and `SelectionService`: submit, read and manage jobs, one at a time or in bulk.

pub(crate) mod bulk_guards;
pub(crate) mod listing;
pub(crate) mod logs;
pub(crate) mod logs_newest_first;
pub(crate) mod not_found;
pub(crate) mod operations;
pub(crate) mod run_progress;
pub(crate) mod schedule_check;
pub(crate) mod selection_service;
pub(crate) mod service;
pub(crate) mod trace_context;
pub(crate) mod update;
mod update_mask;
pub(crate) mod views;
pub(crate) mod wait_reasons;
pub(crate) mod workflow_retry;
