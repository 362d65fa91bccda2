//! The scheduled times at which a job has succeeded, stored as arithmetic progressions.

use raftsman_domain::Timestamp;
use serde::{Deserialize, Serialize};

/// Limits a record to about 6 KiB. A progression ends at each missed time and at each irregular gap, such as a weekend.
const PROGRESSIONS_MAX: usize = 256;

/// An exact set of times, which forgets its oldest ones when it is full.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SuccessfulTimes {
    /// In ascending order, without overlap.
    progressions: Vec<Progression>,
    /// Successes up to this time may be missing.
    pub incomplete_until: Option<Timestamp>,
}

/// The times from `first` to `last` in steps of `step`, all in milliseconds. The step is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Progression {
    first: u64,
    last: u64,
    step: u64,
}

impl SuccessfulTimes {
    pub fn new(incomplete_until: Option<Timestamp>) -> SuccessfulTimes {
        SuccessfulTimes { progressions: Vec::new(), incomplete_until }
    }

    pub fn contains(&self, time: Timestamp) -> bool {
        let time = time.as_millis();
        let found = self.progressions.get(self.position(time));
        found.is_some_and(|it| it.first <= time && (time - it.first).is_multiple_of(it.step))
    }

    /// Returns the earliest recorded time that is not before `time`.
    pub fn first_from(&self, time: Timestamp) -> Option<Timestamp> {
        let it = self.progressions.get(self.position(time.as_millis()))?;
        let steps = time.as_millis().saturating_sub(it.first).div_ceil(it.step);
        Some(Timestamp::from_millis(it.first + steps * it.step))
    }

    pub fn insert(&mut self, time: Timestamp) {
        if self.contains(time) {
            return;
        }
        let time = time.as_millis();
        let (at, new) = (self.position(time), Progression { first: time, last: time, step: 1 });
        match self.progressions.get(at).copied().filter(|it| it.first < time) {
            Some(split) => {
                let last = time - (time - split.first) % split.step;
                let parts =
                    [Progression { last, ..split }, new, Progression { first: last + split.step, ..split }];
                self.progressions.splice(at..=at, parts);
            }
            None => self.progressions.insert(at, new),
        }
        self.progressions.dedup_by(|later, earlier| earlier.absorb(*later));
        while self.progressions.len() > PROGRESSIONS_MAX {
            let forgotten = Timestamp::from_millis(self.progressions.remove(0).last);
            self.incomplete_until = self.incomplete_until.max(Some(forgotten));
        }
    }

    pub fn bytes(&self) -> usize {
        size_of_val(self.progressions.as_slice())
    }

    fn position(&self, time: u64) -> usize {
        self.progressions.partition_point(|it| it.last < time)
    }
}

impl Progression {
    /// Extends the progression by the following one, if both together are a progression.
    fn absorb(&mut self, later: Progression) -> bool {
        let gap = later.first - self.last;
        let fits = [*self, later].iter().all(|it| it.first == it.last || it.step == gap);
        if fits {
            (self.last, self.step) = (later.last, gap);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use super::*;
    use crate::schema::codec::{decode_row, encode_row};
    use crate::schema::row::Row;
    use crate::schema::run_summary::RunSummaryRow;

    fn minute(number: u64) -> Timestamp {
        Timestamp::from_millis(1_900_000_000_000 + number * 60_000)
    }

    fn stored_bytes(times: &SuccessfulTimes) -> usize {
        let mut summary = RunSummaryRow::default();
        summary.extension.successful_times = Some(times.clone());
        let row = Row::RunSummary(Arc::new(summary));
        assert_eq!(decode_row(encode_row(&row)).unwrap(), row);
        encode_row(&row).len()
    }

    #[test]
    fn a_year_of_minutes_takes_a_few_bytes_even_if_runs_end_out_of_order() {
        let mut times = SuccessfulTimes::default();
        (0..525_600).for_each(|number| times.insert(minute(number ^ 3)));
        assert!(
            times.contains(minute(0)) && times.contains(minute(525_599)) && !times.contains(minute(525_600))
        );
        assert!(stored_bytes(&times) <= 64, "{}", stored_bytes(&times));
    }

    #[test]
    fn the_record_equals_a_set() {
        for seed in 1..200_u64 {
            let (mut times, mut set) = (SuccessfulTimes::default(), BTreeSet::new());
            for index in 0..40_u8 {
                let time = minute(xxhash_rust::xxh3::xxh3_64_with_seed(&[index], seed) % 50);
                times.insert(time);
                set.insert(time);
                let from = minute(index.into());
                assert_eq!(times.first_from(from), set.range(from..).next().copied(), "seed {seed}");
                assert!(
                    (0..51).map(minute).all(|time| times.contains(time) == set.contains(&time)),
                    "seed {seed}"
                );
            }
        }
    }

    #[test]
    fn a_full_record_says_what_it_has_forgotten() {
        let (mut times, all) = (SuccessfulTimes::default(), (0..600).map(|number| minute(number * number)));
        all.clone().for_each(|time| times.insert(time));
        assert!(times.incomplete_until.is_some() && stored_bytes(&times) <= 7 << 10);
        all.for_each(|time| assert_eq!(times.contains(time), Some(time) > times.incomplete_until));
    }
}
