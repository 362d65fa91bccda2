//! Admission control: decides which commands the leader accepts, and in which order it proposes them.

pub(crate) mod backlog_pacing;
pub(crate) mod controller;
pub(crate) mod fair_queue;
mod headroom;
pub(crate) mod isolation;
pub(crate) mod messages;
pub mod queues;
pub(crate) mod rate_limits;
