//! Recognises the jobs that a bulk cancel may end without a further check.

use raftsman_domain::{NodeGroup, Timestamp};

use crate::schema::row::{ActiveRun, JobRow};

/// Whether the run is queued in this node group because its job was submitted, and has done no work.
pub(crate) fn is_unstarted(live: &ActiveRun, group: &NodeGroup) -> bool {
    live.node_group == *group
        && live.executions == 0
        && !(live.periodic || live.manual || live.is_in_flight())
        && live.extension.child.is_none()
}

/// A job that a restore holds may have run in the lost part of the history, and waits for a person's review.
pub(crate) fn is_unchanged_one_shot(job: &JobRow, since: Timestamp) -> bool {
    !job.spec.is_periodic() && !job.is_held() && job.updated <= since
}
