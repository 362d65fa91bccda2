//! Keeps a repeat job on multiples of its interval after a first time that has already passed.

use raftsman_domain::{JobSpec, Timestamp};

use crate::rules::work::position::next_at;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

/// Returns the next occurrence of a job with a fixed rate whose first time has passed, and `None` for any other job. `previous`
/// is the revision that the job replaces.
///
/// The result is in the past only if the first time is new and recent. At most one occurrence is then due.
pub(crate) fn next_occurrence(
    change: &Change<'_>,
    spec: &JobSpec,
    previous: Option<&JobSpec>,
) -> Option<Timestamp> {
    next_at((change.feature_level(), change.now()), spec, previous)
}

impl Rows<'_> {
    /// Returns the time from which a job that is submitted at `now` can have occurrences.
    pub fn schedule_start(&self, spec: &JobSpec, now: Timestamp) -> Timestamp {
        next_at((self.meta().feature_level, now), spec, None).map_or(now, |next| next.max(now))
    }
}
