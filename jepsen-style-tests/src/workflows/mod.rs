//! The workflow workloads: `dag`, `fanout`, `tree-cancel`, `routes`, `gates`, `calendar`, `checkpoints`,
//! `at-most-once` and `schedules`. They share the cluster and the nemeses with the other workloads, but have their own clients and
//! checker, because the main checker's model of the state machine has none of these features.

pub(crate) mod checker;
pub(crate) mod client;
pub(crate) mod evidence;
mod job_set;
mod jobs;
pub(crate) mod log_events;
pub(crate) mod plan;
mod program;
pub(crate) mod runner;
mod script;
pub(crate) mod upgrade;
