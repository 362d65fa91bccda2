//! Collects wait and run durations for the time series of the node groups.
//!
//! This is soft state: durations that are not written by the end of the term are lost. Counters are never
//! lost, because they are in the tables.

use std::collections::BTreeMap;
use std::ops::Bound;

use raftsman_domain::{JobType, Millis, NodeGroup, Timestamp};
use raftsman_state_machine::schema::command::{GroupSample, Stats};
use raftsman_state_machine::schema::extension::GroupExtension;
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::{GroupRow, Row};
use raftsman_state_machine::schema::stats::{Histogram, SAMPLES_MAX};
use raftsman_state_machine::{BaseError, Key, StateMachine};

/// The maximum number of groups whose durations are collected per interval. Further groups report only their
/// counters.
const GROUPS_MAX: usize = 4096;

#[derive(Debug)]
pub(super) struct StatsCollector {
    every: Millis,
    /// When the next sample is due.
    due: Timestamp,
    durations: BTreeMap<NodeGroup, Durations>,
    /// Each group's counters at its last sample, so that idle groups produce no rows.
    last_counts: BTreeMap<NodeGroup, GroupRow>,
}

#[derive(Debug, Default)]
struct Durations {
    wait: Histogram,
    run: Histogram,
    cron_lateness: Histogram,
}

impl StatsCollector {
    /// The first sample is due at the next multiple of `every`.
    pub(super) fn new(every: Millis, now: Timestamp) -> StatsCollector {
        let mut collector = StatsCollector {
            every,
            due: Timestamp::ZERO,
            durations: BTreeMap::new(),
            last_counts: BTreeMap::new(),
        };
        collector.schedule_next(now);
        collector
    }

    fn schedule_next(&mut self, now: Timestamp) {
        let every = self.every.get().max(1);
        self.due = Timestamp::from_millis((now.as_millis() / every + 1).saturating_mul(every));
    }

    fn durations_of(&mut self, group: &NodeGroup) -> Option<&mut Durations> {
        if !self.durations.contains_key(group) {
            if self.durations.len() >= GROUPS_MAX {
                return None;
            }
            self.durations.insert(group.clone(), Durations::default());
        }
        self.durations.get_mut(group)
    }

    /// Records the wait time of the runs that were dispatched for the first time at `now`.
    pub(super) fn record_dispatches(&mut self, now: Timestamp, pushes: &[Push]) {
        for push in pushes.iter().filter(|push| push.attempt == 1) {
            let Some(durations) = self.durations_of(&push.spec.node_group) else { continue };
            let wait = now.since(push.due);
            durations.wait.add(wait);
            if push.spec.job_type() == JobType::Cron {
                durations.cron_lateness.add(wait);
            }
        }
    }

    /// Records the durations of finished executions of a group.
    pub(super) fn record_executions(&mut self, group: &NodeGroup, took: impl Iterator<Item = Millis>) {
        if let Some(durations) = self.durations_of(group) {
            took.for_each(|duration| durations.run.add(duration));
        }
    }

    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        self.due <= now
    }

    /// Whether `now` is in the first third of an interval. TaskTrackers send their samples during that time, each at its own
    /// offset, and each sample would cost a log entry unless the leader gathered them.
    pub(super) fn awaits_tracker_samples(&self, now: Timestamp) -> bool {
        let every = self.every.get().max(1);
        now.as_millis() % every < every / 3
    }

    /// Returns the statistics for the time since the last call.
    pub(super) fn take_samples(
        &mut self,
        now: Timestamp,
        machine: &StateMachine,
    ) -> Result<Vec<Stats>, BaseError> {
        self.schedule_next(now);
        let tables = machine.tables();
        let mut depths = tables.depths()?;
        let mut samples = Vec::new();
        let (from, to) = (Key::first_group(), Key::first_client());
        for row in tables.scan(Bound::Included(&from), &to) {
            let (Key::Group(group), Row::Group(counts)) = row? else { continue };
            let (durations, depth) = (self.durations.remove(&group), depths.remove(&group));
            // Purging old runs does not count as activity.
            let counts = GroupRow { retained: 0, extension: GroupExtension::default(), ..*counts };
            let is_quiet = self.last_counts.get(&group) == Some(&counts);
            if durations.is_some() || depth.is_some() || !is_quiet {
                let Durations { wait, run, cron_lateness } = durations.unwrap_or_default();
                let sample = GroupSample::of(group.clone(), now, &depth.unwrap_or_default());
                samples.push(GroupSample { wait, run, cron_lateness, ..sample });
                self.last_counts.insert(group, counts);
            }
        }
        self.durations.clear();
        let stats = |groups: &[GroupSample]| Stats { groups: groups.to_vec(), ..Stats::default() };
        Ok(samples.chunks(SAMPLES_MAX).map(stats).collect())
    }
}
