//! The clients that call the cluster during a test run and record their operations in the history.

pub(crate) mod feedback_listener;
pub(crate) mod flood;
pub(crate) mod job_actions;
pub(crate) mod logical_client;
pub(crate) mod probes;
pub(crate) mod submitter;
