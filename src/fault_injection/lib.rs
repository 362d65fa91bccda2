//! Failpoints, which only test builds can enable.

pub mod failpoint;
