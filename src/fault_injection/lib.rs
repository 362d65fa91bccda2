//! Failpoints, which exist only in test builds.

pub mod failpoint;
