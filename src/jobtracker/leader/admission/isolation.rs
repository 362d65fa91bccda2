//! Limits the jobs that one node group has in flight in the log while another group is active.
//!
//! Fair queueing decides which command enters the next entry, but a command must still wait until the entries before it have
//! been replicated and applied. A flood fills those with thousands of jobs. Smaller entries cost throughput, so a group
//! that has the cluster to itself is not limited.

use std::time::{Duration, Instant};

use raftsman_domain::NodeGroup;

/// A group is active for this long after it has submitted or started a job. The fastest commit is also measured over this time.
const WINDOW: Duration = Duration::from_secs(10);
/// The jobs that a group may have in flight. Twice as many give a flood a fifth more throughput, and nearly double the
/// latency of other groups.
const JOBS_MAX: u32 = 64;
/// If even the fastest entry takes longer than this, as on a slow network, the limit grows in proportion. Processing
/// [`JOBS_MAX`] jobs takes much less, so large entries cannot raise their own limit.
const FAST_COMMIT: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub(crate) struct GroupIsolation {
    /// The group that was active last, and when.
    latest: Option<(NodeGroup, Instant)>,
    /// When a group other than the latest was last active.
    other_active_at: Option<Instant>,
    /// The shortest time from a proposal to its result within the window, and when it was measured.
    fastest_commit: Option<(Duration, Instant)>,
}

impl GroupIsolation {
    pub(crate) fn record_activity(&mut self, now: Instant, group: &NodeGroup) {
        match &mut self.latest {
            Some((latest, at)) if latest == group => *at = now,
            latest => self.other_active_at = latest.replace((group.clone(), now)).map(|(_, at)| at),
        }
    }

    pub(crate) fn record_commit(&mut self, now: Instant, took: Duration) {
        if self.fastest_commit.is_none_or(|(fastest, at)| took <= fastest || !is_recent(now, at)) {
            self.fastest_commit = Some((took, now));
        }
    }

    /// Returns how many jobs each group may submit, and how many it may start, in the entries that are in flight.
    pub(crate) fn jobs_max(&self, now: Instant) -> Option<u32> {
        self.other_active_at.filter(|at| is_recent(now, *at))?;
        let fastest = self.fastest_commit.map_or(Duration::ZERO, |(fastest, _)| fastest);
        Some((f64::from(JOBS_MAX) * fastest.div_duration_f64(FAST_COMMIT).max(1.0)) as u32)
    }
}

fn is_recent(now: Instant, at: Instant) -> bool {
    now.saturating_duration_since(at) < WINDOW
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Clock, SystemClock};

    use super::*;

    #[test]
    fn limit_applies_while_two_groups_are_active_and_follows_the_fastest_commit() {
        let (start, mut isolation) = (SystemClock.monotonic(), GroupIsolation::default());
        let at = |seconds| start + Duration::from_secs(seconds);
        let [flood, small] = ["flood", "small"].map(|name| NodeGroup::new(name).unwrap());
        isolation.record_activity(at(0), &flood);
        isolation.record_activity(at(1), &flood);
        assert_eq!(isolation.jobs_max(at(1)), None);
        isolation.record_activity(at(2), &small);
        assert_eq!(isolation.jobs_max(at(2)), Some(64));
        isolation.record_activity(at(3), &flood);
        isolation.record_commit(at(3), Duration::from_millis(150));
        isolation.record_commit(at(4), Duration::from_millis(900));
        assert_eq!(isolation.jobs_max(at(4)), Some(1920));
        isolation.record_commit(at(5), Duration::from_millis(1));
        isolation.record_activity(at(11), &flood);
        assert_eq!((isolation.jobs_max(at(11)), isolation.jobs_max(at(12))), (Some(64), None));
        isolation.record_activity(at(15), &small);
        isolation.record_commit(at(15), Duration::from_millis(10));
        assert_eq!(isolation.jobs_max(at(15)), Some(128), "the fast commit has left the window");
    }
}
