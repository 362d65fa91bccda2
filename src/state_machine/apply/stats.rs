//! Stores per-minute statistics: one row per minute for each node group, TaskTracker and JobTracker.
//!
//! The increase of a group's counters is computed from the tables when the command is applied, so it is exact
//! regardless of which leader proposed it. Two samples of a group for the same minute, as after a leader
//! change, are added up. A node's second sample for the same minute replaces its first.

use raftsman_domain::Timestamp;

use crate::ReadRows;
use crate::schema::command::{GroupSample, Stats, TrackerSample};
use crate::schema::extension::GroupExtension;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::schema::stats::{GroupStats, MINUTE, SAMPLES_MAX, minute_of};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, stats: &Stats) -> Result<Reply, BaseError> {
    let minute = last_complete_minute(change);
    for sample in stats.groups.iter().take(SAMPLES_MAX) {
        store_group_sample(change, sample)?;
    }
    for sample in stats.trackers.iter().take(SAMPLES_MAX) {
        if !has_plausible_time(change, sample) {
            continue;
        }
        let (group, identity) = (sample.node_group.clone(), sample.identity.clone());
        let key = Key::TrackerStats(minute_of(sample.minute), group, identity);
        change.put_stats(key, Row::TrackerStats(Box::new(sample.stats)))?;
    }
    for sample in stats.jobtrackers.iter().take(SAMPLES_MAX) {
        let key = Key::JobTrackerStats(minute, sample.name.clone());
        change.put_stats(key, Row::JobTrackerStats(Box::new(sample.stats)))?;
    }
    Ok(Reply::Done)
}

/// Stores the sample of a node group. A group without a row never had a job, so its sample is ignored.
fn store_group_sample(change: &mut Change<'_>, sample: &GroupSample) -> Result<(), BaseError> {
    let (group, minute) = (&sample.node_group, last_complete_minute(change));
    let Some(mut counts) = change.group_row(group)? else { return Ok(()) };
    counts.extension = GroupExtension::default();
    let mut row = change.group_stats(minute, group)?.map_or_else(GroupStats::default, |row| *row);
    let before = change.sampled(group)?.unwrap_or_default();
    row.counts = counts.since(&before).plus(&row.counts);
    change.put_untyped(Key::Sampled(group.clone()), Row::Sampled(counts))?;
    (row.waiting, row.ready, row.executing) = (sample.waiting, sample.ready, sample.executing);
    row.oldest_ready = sample.oldest_ready;
    row.wait.merge(&sample.wait);
    row.run.merge(&sample.run);
    row.cron_lateness.merge(&sample.cron_lateness);
    change.put_stats(Key::GroupStats(minute, group.clone()), Row::GroupStats(Box::new(row)))
}

/// Returns the last complete minute, to which the command's samples belong.
fn last_complete_minute(change: &Change<'_>) -> Timestamp {
    minute_of(change.now() - MINUTE)
}

/// Whether the sample's time is plausible. A TaskTracker with a wrong clock must not create rows more than a
/// minute in the future, or rows that would be purged at once.
fn has_plausible_time(change: &Change<'_>, sample: &TrackerSample) -> bool {
    let now = change.now();
    sample.minute <= now + MINUTE && sample.minute >= now - change.limits().stats_kept
}
