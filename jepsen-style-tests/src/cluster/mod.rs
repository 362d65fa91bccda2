//! Starts and controls the cluster under test: its JobTrackers, its TaskTrackers and the fenced store.

pub(crate) mod access;
pub(crate) mod admin;
pub(crate) mod balancer;
pub(crate) mod binary_info;
pub(crate) mod fault_injection;
pub(crate) mod fenced_store;
pub(crate) mod jobtracker;
pub(crate) mod language;
pub(crate) mod process;
pub(crate) mod tasktracker;
pub(crate) mod topology;
