//! The periodic tasks of every node. `startup` spawns them, and each runs until the node stops.

pub(super) mod disk_guard;
pub(super) mod level_floor;
pub(super) mod log_compaction;
pub(super) mod quota_refresh;
pub(super) mod state_compaction;
pub(super) mod stats_reporter;
