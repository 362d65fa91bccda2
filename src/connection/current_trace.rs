//! The trace context of the job that the current task executes. The TaskTracker sets it and the JobClient reads it, so a job
//! passes its trace on to the jobs that it submits.

use raftsman_protocol::pb;

tokio::task_local! {
    static TRACE: Option<pb::TraceContext>;
}

/// Runs a future with this trace context.
#[doc(hidden)]
pub fn with_trace<F: Future>(trace: Option<pb::TraceContext>, running: F) -> impl Future<Output = F::Output> {
    TRACE.scope(trace, running)
}

/// Returns `None` outside a job, and in a job without a trace context.
#[doc(hidden)]
pub fn current_trace() -> Option<pb::TraceContext> {
    TRACE.try_with(Clone::clone).ok().flatten()
}
