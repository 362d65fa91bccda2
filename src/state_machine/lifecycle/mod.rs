//! The run lifecycle: how runs are created, become due, are reclaimed and end. Each function is a step that
//! several commands share.

pub(super) mod active;
pub(super) mod alarm_queue;
pub(super) mod backfill;
pub(super) mod checkpoints;
pub(super) mod dead_queue;
pub(super) mod due;
pub(super) mod end;
pub(super) mod failure_handlers;
pub(super) mod feedback;
pub(super) mod fixed_delay;
pub(super) mod gates;
pub(crate) mod history_size;
pub(super) mod job_alarms;
pub(super) mod manual_retry;
pub(super) mod manual_run;
pub(crate) mod node_history;
pub(super) mod occurrences;
pub(super) mod requeue;
pub(super) mod revision;
pub(super) mod revision_history;
pub(super) mod routing;
pub(super) mod run_summary;
pub(super) mod start;
pub(super) mod stop;
pub(super) mod suspension;
pub(super) mod workflow;
