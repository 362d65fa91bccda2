//! The workflow workloads: `dag`, `fanout`, `tree-cancel`, `routes`, `gates` and `calendar`. They share the cluster
//! and the nemeses with the other workloads, but have their own clients and checker, because the main checker's
//! model of the state machine has no workflows, gates or calendars.

pub(crate) mod checker;
pub(crate) mod client;
pub(crate) mod evidence;
mod jobs;
pub(crate) mod log_events;
pub(crate) mod plan;
pub(crate) mod runner;
mod script;
