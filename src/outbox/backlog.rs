//! The rows that one scan of the table has found, and the node groups whose rows must wait. Pure: the time is an input.
//!
//! A scan starts at the beginning of the table, because rows commit out of order. It passes over every rejected row, and over
//! every deleted one that an old snapshot still sees. So one scan serves many pages, and scans get a bounded share of the time.
//! Its result is one snapshot, so no row overtakes one that had an earlier position and committed before it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raftsman_domain::NodeGroup;
use tokio::time::Instant;

use crate::table::PAGE_ROWS;

/// The pause after a scan is at least this many times as long as the scan, so that scans cannot keep the database busy.
const PAUSE_PER_SCAN_TIME: u32 = 4;
/// A slow scan must not delay new rows for longer than this.
const PAUSE_MAX: Duration = Duration::from_secs(1);

pub(crate) struct Backlog {
    sequences: VecDeque<u64>,
    /// The earliest time of the next scan.
    next_scan: Instant,
    delayed: BTreeMap<NodeGroup, Delay>,
}

/// The wait of a node group for which the cluster is busy.
struct Delay {
    until: Instant,
    /// Each delay covers at least one scan, or a group with short delays could hide the rows behind its own.
    has_covered_scan: bool,
}

impl Backlog {
    pub(crate) fn new(now: Instant) -> Backlog {
        Backlog { sequences: VecDeque::new(), next_scan: now, delayed: BTreeMap::new() }
    }

    /// Returns the time of the next scan, or `None` if the next page comes first.
    pub(crate) fn scan_time(&self, now: Instant) -> Option<Instant> {
        let has_ended_delay = self.delayed.values().any(|delay| delay.until <= now);
        (self.sequences.is_empty() || has_ended_delay && self.next_scan <= now).then_some(self.next_scan)
    }

    /// Ends the delays that are over. Only a scan may do that, because it finds the rows that the group has left behind.
    pub(crate) fn begin_scan(&mut self, now: Instant) {
        self.delayed
            .retain(|_, delay| !std::mem::replace(&mut delay.has_covered_scan, true) || now < delay.until);
    }

    pub(crate) fn end_scan(&mut self, sequences: Vec<u64>, began: Instant, now: Instant) {
        self.sequences = sequences.into();
        self.next_scan = now + ((now - began) * PAUSE_PER_SCAN_TIME).min(PAUSE_MAX);
    }

    /// Returns the sequence numbers of the next page.
    pub(crate) fn page(&self) -> Vec<u64> {
        self.sequences.iter().take(PAGE_ROWS).copied().collect()
    }

    pub(crate) fn remove_first(&mut self, rows: usize) {
        self.sequences.drain(..rows);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sequences.is_empty()
    }

    pub(crate) fn delay(&mut self, group: NodeGroup, until: Instant) {
        self.delayed.insert(group, Delay { until, has_covered_scan: false });
    }

    pub(crate) fn is_delayed(&self, group: &NodeGroup) -> bool {
        self.delayed.contains_key(group)
    }

    pub(crate) fn delayed_groups(&self) -> impl Iterator<Item = &NodeGroup> {
        self.delayed.keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Returns a backlog of three pages, whose scan took 10 ms and ended at the returned time.
    fn scanned() -> (Backlog, Instant) {
        let began = Instant::now();
        let mut backlog = Backlog::new(began);
        backlog.end_scan((0..3 * PAGE_ROWS as u64).collect(), began, began + 10 * MS);
        (backlog, began + 10 * MS)
    }

    #[test]
    fn one_scan_serves_all_its_pages_and_the_next_waits_for_its_share() {
        let (mut backlog, now) = scanned();
        for first in [0, PAGE_ROWS, 2 * PAGE_ROWS] {
            assert_eq!(backlog.scan_time(now + 1000 * MS), None);
            assert_eq!(backlog.page()[0], first as u64);
            backlog.remove_first(PAGE_ROWS);
        }
        assert_eq!(backlog.scan_time(now), Some(now + 40 * MS));
    }

    #[test]
    fn delay_covers_one_scan_and_ends_only_at_a_scan() {
        let ((mut backlog, now), group) = (scanned(), NodeGroup::new("orders").unwrap());
        backlog.delay(group.clone(), now + MS);
        assert_eq!(backlog.scan_time(now + 39 * MS), None);
        assert!(backlog.scan_time(now + 40 * MS).is_some());
        backlog.begin_scan(now + 40 * MS);
        assert!(backlog.is_delayed(&group));
        backlog.begin_scan(now + 80 * MS);
        assert!(!backlog.is_delayed(&group));
    }
}
