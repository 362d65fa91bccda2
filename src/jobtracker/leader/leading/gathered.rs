//! Collects wait and run durations for the time series of the node groups.
//!
//! This is soft state: durations that are not written by the end of the term are lost. Counters are never
//! lost, because they are in the tables.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::domain::{JobType, Millis, NodeGroup, Timestamp};
use crate::machine::command::{GroupSample, Stats};
use crate::machine::reply::Push;
use crate::machine::row::{GroupRow, Row};
use crate::machine::stats::{Histogram, SAMPLES_MAX};
use crate::machine::{BaseError, Key, Machine};

/// The maximum number of groups whose durations are collected per interval. Further groups report only their
/// counters.
const GROUPS_MAX: usize = 4096;

#[derive(Debug)]
pub(super) struct Gathered {
    every: Millis,
    /// When the next sample is due.
    due: Timestamp,
    spans: BTreeMap<NodeGroup, Spans>,
    /// Each group's counters at its last sample, so that idle groups produce no rows.
    told: BTreeMap<NodeGroup, GroupRow>,
}

#[derive(Debug, Default)]
struct Spans {
    wait: Histogram,
    run: Histogram,
    cron_lateness: Histogram,
}

impl Gathered {
    /// The first sample is due at the next multiple of `every`.
    pub(super) fn new(every: Millis, now: Timestamp) -> Gathered {
        let mut gathered =
            Gathered { every, due: Timestamp::ZERO, spans: BTreeMap::new(), told: BTreeMap::new() };
        gathered.after(now);
        gathered
    }

    fn after(&mut self, now: Timestamp) {
        let every = self.every.get().max(1);
        self.due = Timestamp::from_millis((now.as_millis() / every + 1).saturating_mul(every));
    }

    fn of(&mut self, group: &NodeGroup) -> Option<&mut Spans> {
        if !self.spans.contains_key(group) {
            if self.spans.len() >= GROUPS_MAX {
                return None;
            }
            self.spans.insert(group.clone(), Spans::default());
        }
        self.spans.get_mut(group)
    }

    /// Records the wait time of the runs that were dispatched for the first time at `now`.
    pub(super) fn dispatched(&mut self, now: Timestamp, pushes: &[Push]) {
        for push in pushes.iter().filter(|push| push.attempt == 1) {
            let Some(spans) = self.of(&push.spec.node_group) else { continue };
            let wait = now.since(push.due);
            spans.wait.add(wait);
            if push.spec.job_type() == JobType::Cron {
                spans.cron_lateness.add(wait);
            }
        }
    }

    /// Records the durations of finished executions of a group.
    pub(super) fn ran(&mut self, group: &NodeGroup, took: impl Iterator<Item = Millis>) {
        if let Some(spans) = self.of(group) {
            took.for_each(|span| spans.run.add(span));
        }
    }

    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        self.due <= now
    }

    /// Returns the statistics for the time since the last call.
    pub(super) fn tell(&mut self, now: Timestamp, machine: &Machine) -> Result<Vec<Stats>, BaseError> {
        self.after(now);
        let tables = machine.tables();
        let mut depths = tables.depths()?;
        let mut samples = Vec::new();
        let (from, to) = (Key::first_group(), Key::first_client());
        for row in tables.scan(Bound::Included(&from), &to) {
            let (Key::Group(group), Row::Group(counts)) = row? else { continue };
            let (spans, depth) = (self.spans.remove(&group), depths.remove(&group));
            // Purging old runs does not count as activity.
            let counts = GroupRow { kept: 0, ..*counts };
            let is_quiet = self.told.get(&group) == Some(&counts);
            if spans.is_some() || depth.is_some() || !is_quiet {
                let Spans { wait, run, cron_lateness } = spans.unwrap_or_default();
                let sample = GroupSample::of(group.clone(), now, &depth.unwrap_or_default());
                samples.push(GroupSample { wait, run, cron_lateness, ..sample });
                self.told.insert(group, counts);
            }
        }
        self.spans.clear();
        let stats = |groups: &[GroupSample]| Stats { groups: groups.to_vec(), ..Stats::default() };
        Ok(samples.chunks(SAMPLES_MAX).map(stats).collect())
    }
}
