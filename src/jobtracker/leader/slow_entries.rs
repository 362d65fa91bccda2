//! Records the slowest log entries of each minute while this node is the leader, with a breakdown of their
//! latency. All client and TaskTracker requests go through the log, so these entries explain late job starts
//! and slow responses.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{Millis, Timestamp};
use raftsman_state_machine::schema::stats::minute_of;
use raftsman_storage::ApplyTimings;
use tokio::time::Instant;

/// The number of entries retained per minute.
const ENTRIES_PER_MINUTE: usize = 10;
const MINUTES: usize = 60;

/// The phases of an entry's latency. They add up to the total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatencyBreakdown {
    /// Waiting to be proposed while earlier entries were in flight.
    pub queue: Duration,
    /// Syncing to this node's log.
    pub disk: Duration,
    /// Replicating to a majority.
    pub peers: Duration,
    /// Waiting for write buffer space while earlier changes were being flushed.
    pub buffer_wait: Duration,
    /// Applying this entry and the ones before it.
    pub apply: Duration,
    /// Sending the responses and the dispatched jobs.
    pub respond: Duration,
}

impl LatencyBreakdown {
    /// Returns each phase with the name under which the API reports it.
    pub fn named(&self) -> [(&'static str, Duration); 6] {
        let LatencyBreakdown { queue, disk, peers, buffer_wait, apply, respond } = *self;
        [
            ("queue", queue),
            ("disk", disk),
            ("peers", peers),
            ("room", buffer_wait),
            ("apply", apply),
            ("answer", respond),
        ]
    }

    /// Returns the name of the longest phase.
    pub fn longest(&self) -> &'static str {
        self.named().into_iter().max_by_key(|(_, took)| *took).map_or("", |(name, _)| name)
    }

    fn of(timeline: EntryTimeline, timings: ApplyTimings, before: Option<ApplyTimings>) -> LatencyBreakdown {
        let (proposed, committed) = (timeline.proposed, timings.committed.max(timeline.proposed));
        let synced =
            timings.synced.filter(|synced| *synced <= committed).map_or(proposed, |at| at.max(proposed));
        // This entry may already have been committed while the previous one was being applied.
        let behind = before.map_or(Duration::ZERO, |before| {
            before.applied.min(committed).saturating_duration_since(before.committed.max(synced))
        });
        LatencyBreakdown {
            queue: proposed.saturating_duration_since(timeline.received),
            disk: synced - proposed,
            peers: (committed - synced).saturating_sub(behind),
            buffer_wait: timings.capacity_available.saturating_duration_since(committed),
            apply: behind + timings.applied.saturating_duration_since(timings.capacity_available),
            respond: timeline.responded.saturating_duration_since(timings.applied),
        }
    }
}

/// The timestamps that the leader's loop records for an entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryTimeline {
    /// When the entry's earliest command was admitted.
    pub(super) received: Instant,
    pub(super) proposed: Instant,
    pub(super) responded: Instant,
}

/// A slow log entry with its latency breakdown.
#[derive(Clone, Copy, Debug)]
pub struct SlowEntry {
    /// When the last response was sent.
    pub at: Timestamp,
    pub index: u64,
    pub commands: usize,
    pub took: Duration,
    pub parts: LatencyBreakdown,
}

/// The slowest entries of each minute of the last hour.
#[derive(Debug, Default)]
pub struct SlowEntries(Mutex<BTreeMap<Timestamp, Vec<SlowEntry>>>);

impl SlowEntries {
    /// Records an entry if it is among the slowest of its minute. `timings` looks up the apply timings of an
    /// entry by its index.
    pub(super) fn record(
        &self,
        at: Timestamp,
        (index, commands): (u64, usize),
        timeline: EntryTimeline,
        timings: impl Fn(u64) -> Option<ApplyTimings>,
    ) {
        let took = timeline.responded.saturating_duration_since(timeline.received);
        let mut minutes = self.0.lock();
        let entries = minutes.entry(minute_of(at)).or_default();
        if entries.len() == ENTRIES_PER_MINUTE {
            let quickest = entries.iter().enumerate().min_by_key(|(_, entry)| entry.took);
            match quickest.map(|(position, entry)| (position, entry.took)) {
                Some((position, least)) if least < took => drop(entries.swap_remove(position)),
                Some(_) | None => return,
            }
        }
        let Some(entry_timings) = timings(index) else { return };
        let parts = LatencyBreakdown::of(timeline, entry_timings, index.checked_sub(1).and_then(timings));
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
    pub const RETENTION: Millis = Millis::from_secs(60 * MINUTES as u64);
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Builds an entry that was admitted after `received` ms. `steps` holds the duration of each phase in ms.
    fn entry(start: Instant, received: u32, steps: [u32; 6]) -> (EntryTimeline, ApplyTimings) {
        let mut at = start + received * MS;
        let [proposed, synced, committed, capacity_available, applied, responded] = steps.map(|step| {
            at += step * MS;
            at
        });
        let timeline = EntryTimeline { received: start + received * MS, proposed, responded };
        (timeline, ApplyTimings { synced: Some(synced), committed, capacity_available, applied })
    }

    #[test]
    fn phases_add_up_and_longest_is_named() {
        let start = Instant::now();
        for (position, name) in ["queue", "disk", "peers", "room", "apply", "answer"].into_iter().enumerate()
        {
            let mut steps = [1; 6];
            steps[position] = 50;
            let (timeline, timings) = entry(start, 0, steps);
            let parts = LatencyBreakdown::of(timeline, timings, None);
            assert_eq!((parts.longest(), parts.named()[position].1), (name, 50 * MS));
            assert_eq!(parts.named().iter().map(|(_, took)| *took).sum::<Duration>(), 55 * MS);
        }
    }

    #[test]
    fn waiting_for_previous_apply_counts_as_apply_time() {
        let start = Instant::now();
        let (_, before) = entry(start, 0, [0, 1, 1, 0, 80, 1]);
        let (timeline, timings) = entry(start, 1, [1, 2, 78, 0, 1, 1]);
        let parts = LatencyBreakdown::of(timeline, timings, Some(before));
        assert_eq!((parts.longest(), parts.peers, parts.apply), ("apply", Duration::ZERO, 79 * MS));
        // The followers had the entry before this node synced it.
        let parts = LatencyBreakdown::of(timeline, ApplyTimings { synced: None, ..timings }, None);
        assert_eq!((parts.disk, parts.peers), (Duration::ZERO, 80 * MS));
    }

    #[test]
    fn slowest_entries_are_retained_for_an_hour() {
        let (slow, start) = (SlowEntries::default(), Instant::now());
        let minute = |minute: u64| Timestamp::from_millis(minute * 60_000);
        for at in 0..100 {
            for index in 0..30 {
                let took = u32::try_from(index * 7 % 30).expect("the value is below 30");
                let (timeline, timings) = entry(start, 0, [took, 0, 0, 0, 0, 0]);
                slow.record(minute(at), (index, 1), timeline, |_| Some(timings));
            }
        }
        assert_eq!(slow.since(minute(0)).len(), ENTRIES_PER_MINUTE * MINUTES);
        let last = slow.since(minute(99)).into_iter().map(|entry| entry.took);
        assert!(last.eq((20..30).rev().map(|took| took * MS)), "{:?}", slow.since(minute(99)));
    }
}
