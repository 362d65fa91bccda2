//! Failpoints and planted bugs, which exist only in test builds.

pub mod failpoint;
pub mod planted;
