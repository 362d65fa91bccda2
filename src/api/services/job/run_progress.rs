//! Adds the reported progress to a run. It is held in memory, and is newer than the progress of the run's last checkpoint.

use raftsman_domain::{ExecutionId, Identity};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;

/// Sets the progress of an executing run, if its TaskTracker's stream is connected to this node.
pub(crate) fn add(tracker: &JobTracker, run: Option<&mut pb::Run>) {
    let Some(run) = run.filter(|run| run.state() == pb::RunState::Executing && !run.has_steps) else {
        return;
    };
    let Some(attempt) = run.attempts.last() else { return };
    let Ok(identity) = Identity::new(attempt.tasktracker.as_str()) else { return };
    let reported = tracker.progress().of(ExecutionId::from_u64(attempt.execution), &identity);
    run.progress = reported.map(|(done, total)| pb::RunProgress { done, total }).or(run.progress);
}
