//! Tests the operator's commands on clusters with failed members.

mod blocked_log;
mod commands;
pub(crate) mod fixture;
mod lost_majority;
mod members;
