//! The workflow workloads: `dag`, `fanout`, `tree-cancel` and `routes`. They share the cluster and the nemeses
//! with the other workloads, but have their own clients and checker, because the main checker's model of the
//! state machine has no workflow engine.

pub(crate) mod checker;
pub(crate) mod client;
pub(crate) mod evidence;
mod jobs;
pub(crate) mod plan;
pub(crate) mod runner;
