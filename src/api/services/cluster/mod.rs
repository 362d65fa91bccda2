//! `ClusterService`: membership, limits, upgrades, snapshots and the log export.

mod creation_wait;
pub(crate) mod feature_level;
pub mod init;
pub(crate) mod limits;
mod log_checkpoint_json;
pub(crate) mod log_entry_json;
pub(crate) mod log_export;
pub(crate) mod log_gate_json;
mod log_job_fields_json;
pub(crate) mod log_job_set_json;
mod log_reply_json;
pub(crate) mod log_stats_json;
pub(crate) mod log_workflow_json;
pub(crate) mod save_snapshot;
pub(crate) mod service;
mod status;
