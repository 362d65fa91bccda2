//! The execution that the current task belongs to. The TaskTracker sets it and the JobClient names it in its requests, so a
//! running job can submit to a full queue.

use std::fmt::Write as _;
use std::sync::Arc;

tokio::task_local! {
    static EXECUTION: Option<Arc<str>>;
}

/// Returns the value of [`raftsman_protocol::SUBMITTER_HEADER`].
#[doc(hidden)]
pub fn execution_header(execution: u64, node_group: &str, identity: &str) -> Arc<str> {
    let mut header = execution.to_string();
    for name in [node_group, identity] {
        header.push(',');
        for byte in name.bytes() {
            if byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
                header.push(byte.into());
            } else {
                let _infallible = write!(header, "%{byte:02X}");
            }
        }
    }
    header.into()
}

/// Runs a future on behalf of the execution with this header.
#[doc(hidden)]
pub fn with_execution<F: Future>(header: Option<Arc<str>>, running: F) -> impl Future<Output = F::Output> {
    EXECUTION.scope(header, running)
}

/// Returns `None` outside a job.
#[doc(hidden)]
pub fn current_execution() -> Option<Arc<str>> {
    EXECUTION.try_with(Clone::clone).ok().flatten()
}
