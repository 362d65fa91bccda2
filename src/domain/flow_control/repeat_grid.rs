//! Places the occurrences of a repeat job on its grid.

use crate::{Millis, RepeatSchedule, Timestamp};

impl RepeatSchedule {
    /// Returns the first occurrence of a job that is created at `now`. Without a first time, `start` anchors the grid,
    /// even if it is in the past.
    pub fn first_time(&self, start: Option<Timestamp>, now: Timestamp) -> Timestamp {
        let anchor = self.first.map(|first| first.max(now)).or(start).unwrap_or(now);
        self.advance_to(anchor, start.map_or(now, |start| start.max(now)))
    }

    /// Adds whole intervals to `time` until it is at or after `earliest`.
    pub fn advance_to(&self, time: Timestamp, earliest: Timestamp) -> Timestamp {
        let interval = self.interval.get().max(1);
        time + Millis::new(earliest.since(time).get().div_ceil(interval).saturating_mul(interval))
    }
}
