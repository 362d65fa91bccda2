//! Hints for the leader about work that an entry has created. An effect only repeats information that is in
//! the tables, so a new leader, or one that lost effects, can recover all of them by reading the tables.

use raftsman_domain::{ExecutionId, JobId, NodeGroup, RunId, SessionId};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// Runs of this group became ready.
    Ready(NodeGroup),
    /// The session should stop this execution: it was cancelled, terminated or reclaimed.
    Terminate { session: SessionId, execution: ExecutionId, run: RunId },
    /// An operator changed how many runs the session's TaskTracker may get, and the TaskTracker must be
    /// notified.
    SlotsChanged(SessionId),
    /// The cron job has too few planned occurrences.
    NeedsPlan(JobId),
    /// The run reached its final state. The maximum run number stands for the end of the job itself.
    Finished(RunId),
    /// Feedback for this JobClient group was created or is to be delivered again.
    Feedback(NodeGroup),
    /// More rows have expired than one `Expire` may remove.
    MoreToExpire,
    /// The jobs that the leader looked up for `Purge` were unusable, so each replica did its own lookup.
    PurgeHintUnusable,
}
