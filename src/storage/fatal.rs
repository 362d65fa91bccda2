//! Handles fatal storage errors, and the Raft failures that they cause, by aborting the process without a
//! retry.
//!
//! After a failed fsync the contents of the disk are unknown: the kernel may have dropped the dirty pages and
//! report success next time. The peers can replace a stopped node, but a node that acknowledges entries it
//! did not store breaks the durability guarantee.

use std::sync::Arc;

use raftsman_platform::log_queue;

/// Called with the reason why the node cannot continue. In production it does not return.
pub type OnFatal = Arc<dyn Fn(&str) + Send + Sync>;

/// Returns a handler that aborts the process. Destructors do not run, because they would access the failed
/// disk again.
pub fn abort_process() -> OnFatal {
    Arc::new(|why| {
        raftsman_log::error!(why, "fatal error; stopping this node");
        log_queue::write(&format!("raftsman: fatal error; stopping this node: {why}\n"));
        log_queue::flush();
        std::process::abort()
    })
}
