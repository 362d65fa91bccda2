//! Records the slowest log entries of each minute while this node is the leader, with a breakdown of their
//! latency. All client and TaskTracker requests go through the log, so these entries explain late job starts
//! and slow responses.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::domain::{Millis, Timestamp};
use crate::machine::stats::minute_of;
use crate::store::Pace;

/// The number of entries retained per minute.
const OF_A_MINUTE: usize = 10;
const MINUTES: usize = 60;

/// The phases of an entry's latency. They add up to the total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Parts {
    /// Waiting to be proposed while earlier entries were in flight.
    pub queue: Duration,
    /// Syncing to this node's log.
    pub disk: Duration,
    /// Replicating to a majority.
    pub peers: Duration,
    /// Waiting for write buffer space while earlier changes were being flushed.
    pub room: Duration,
    /// Applying this entry and the ones before it.
    pub apply: Duration,
    /// Sending the responses and the dispatched jobs.
    pub answer: Duration,
}

impl Parts {
    /// Returns each phase with the name under which the API reports it.
    pub fn named(&self) -> [(&'static str, Duration); 6] {
        let Parts { queue, disk, peers, room, apply, answer } = *self;
        [
            ("queue", queue),
            ("disk", disk),
            ("peers", peers),
            ("room", room),
            ("apply", apply),
            ("answer", answer),
        ]
    }

    /// Returns the name of the longest phase.
    pub fn longest(&self) -> &'static str {
        self.named().into_iter().max_by_key(|(_, took)| *took).map_or("", |(name, _)| name)
    }

    fn of(way: Way, pace: Pace, before: Option<Pace>) -> Parts {
        let (proposed, committed) = (way.proposed, pace.committed.max(way.proposed));
        let synced =
            pace.synced.filter(|synced| *synced <= committed).map_or(proposed, |at| at.max(proposed));
        // This entry may already have been committed while the previous one was being applied.
        let behind = before.map_or(Duration::ZERO, |before| {
            before.applied.min(committed).saturating_duration_since(before.committed.max(synced))
        });
        Parts {
            queue: proposed.saturating_duration_since(way.came),
            disk: synced - proposed,
            peers: (committed - synced).saturating_sub(behind),
            room: pace.had_room.saturating_duration_since(committed),
            apply: behind + pace.applied.saturating_duration_since(pace.had_room),
            answer: way.answered.saturating_duration_since(pace.applied),
        }
    }
}

/// The timestamps that the leader's loop records for an entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Way {
    /// When the entry's earliest command was admitted.
    pub(super) came: Instant,
    pub(super) proposed: Instant,
    pub(super) answered: Instant,
}

/// A slow log entry with its latency breakdown.
#[derive(Clone, Copy, Debug)]
pub struct SlowEntry {
    /// When the last response was sent.
    pub at: Timestamp,
    pub index: u64,
    pub commands: usize,
    pub took: Duration,
    pub parts: Parts,
}

/// The slowest entries of each minute of the last hour.
#[derive(Debug, Default)]
pub struct Slow(Mutex<BTreeMap<Timestamp, Vec<SlowEntry>>>);

impl Slow {
    /// Records an entry if it is among the slowest of its minute. `timings` looks up the apply timings of an
    /// entry by its index.
    pub(super) fn note(
        &self,
        at: Timestamp,
        (index, commands): (u64, usize),
        way: Way,
        pace: impl Fn(u64) -> Option<Pace>,
    ) {
        let took = way.answered.saturating_duration_since(way.came);
        let mut minutes = self.0.lock();
        let entries = minutes.entry(minute_of(at)).or_default();
        if entries.len() == OF_A_MINUTE {
            let quickest = entries.iter().enumerate().min_by_key(|(_, entry)| entry.took);
            match quickest.map(|(place, entry)| (place, entry.took)) {
                Some((place, least)) if least < took => drop(entries.swap_remove(place)),
                Some(_) | None => return,
            }
        }
        let Some(of_it) = pace(index) else { return };
        let parts = Parts::of(way, of_it, index.checked_sub(1).and_then(pace));
        entries.push(SlowEntry { at, index, commands, took, parts });
        while minutes.len() > MINUTES {
            minutes.pop_first();
        }
    }

    /// Returns the entries recorded since `from`, slowest first.
    pub fn since(&self, from: Timestamp) -> Vec<SlowEntry> {
        let minutes = self.0.lock();
        let mut entries: Vec<SlowEntry> =
            minutes.values().flatten().filter(|entry| entry.at >= from).copied().collect();
        entries.sort_by_key(|entry| (std::cmp::Reverse(entry.took), entry.index));
        entries
    }

    /// How far back the records go.
    pub const REACH: Millis = Millis::from_secs(60 * MINUTES as u64);
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Builds an entry that was admitted after `received` ms. `steps` holds the duration of each phase in ms.
    fn entry(start: Instant, came: u32, steps: [u32; 6]) -> (Way, Pace) {
        let mut at = start + came * MS;
        let [proposed, synced, committed, had_room, applied, answered] = steps.map(|step| {
            at += step * MS;
            at
        });
        let way = Way { came: start + came * MS, proposed, answered };
        (way, Pace { synced: Some(synced), committed, had_room, applied })
    }

    #[test]
    fn the_parts_add_up_and_name_what_took_longest() {
        let start = Instant::now();
        for (place, name) in ["queue", "disk", "peers", "room", "apply", "answer"].into_iter().enumerate() {
            let mut steps = [1; 6];
            steps[place] = 50;
            let (way, pace) = entry(start, 0, steps);
            let parts = Parts::of(way, pace, None);
            assert_eq!((parts.longest(), parts.named()[place].1), (name, 50 * MS));
            assert_eq!(parts.named().iter().map(|(_, took)| *took).sum::<Duration>(), 55 * MS);
        }
    }

    #[test]
    fn who_waits_behind_an_entry_that_is_applied_waits_for_that() {
        let start = Instant::now();
        let (_, before) = entry(start, 0, [0, 1, 1, 0, 80, 1]);
        let (way, pace) = entry(start, 1, [1, 2, 78, 0, 1, 1]);
        let parts = Parts::of(way, pace, Some(before));
        assert_eq!((parts.longest(), parts.peers, parts.apply), ("apply", Duration::ZERO, 79 * MS));
        // The followers had the entry before this node synced it.
        let parts = Parts::of(way, Pace { synced: None, ..pace }, None);
        assert_eq!((parts.disk, parts.peers), (Duration::ZERO, 80 * MS));
    }

    #[test]
    fn the_slowest_of_each_minute_are_kept_for_an_hour() {
        let (slow, start) = (Slow::default(), Instant::now());
        let minute = |minute: u64| Timestamp::from_millis(minute * 60_000);
        for at in 0..100 {
            for index in 0..30 {
                let took = u32::try_from(index * 7 % 30).expect("the value is below 30");
                let (way, pace) = entry(start, 0, [took, 0, 0, 0, 0, 0]);
                slow.note(minute(at), (index, 1), way, |_| Some(pace));
            }
        }
        assert_eq!(slow.since(minute(0)).len(), OF_A_MINUTE * MINUTES);
        let last = slow.since(minute(99)).into_iter().map(|entry| entry.took);
        assert!(last.eq((20..30).rev().map(|took| took * MS)), "{:?}", slow.since(minute(99)));
    }
}
