//! Keeps a repeat job on multiples of its interval after a first time that has already passed.

use raftsman_domain::{JobSpec, Millis, Schedule, Timestamp};

use crate::schema::level::Rule;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

/// A first time that is at most this old still runs. The request may have been delayed, or its client's clock may be behind.
const LATENESS_MAX: Millis = Millis::from_secs(60);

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

pub(super) fn next_at(
    (level, now): (u32, Timestamp),
    spec: &JobSpec,
    previous: Option<&JobSpec>,
) -> Option<Timestamp> {
    let Schedule::Repeat(repeat) = &spec.schedule else { return None };
    let first = repeat.first.filter(|first| *first < now)?;
    if spec.extension.fixed_delay || !Rule::PastFirstTimeAnchorsSchedule.applies_at(level) {
        return None;
    }
    let is_new = !matches!(previous.map(|old| &old.schedule), Some(Schedule::Repeat(old)) if old.first == repeat.first);
    let after = if is_new && now.since(first) <= LATENESS_MAX { now - repeat.interval } else { now };
    let next = repeat.advance_to(first, after + Millis::new(1));
    Some(spec.extension.start.map_or(next, |start| repeat.advance_to(next, start)))
}
