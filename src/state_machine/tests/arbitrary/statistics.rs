//! Strategies for the statistics of node groups, TaskTrackers and JobTrackers.

use proptest::collection::vec;
use proptest::prelude::*;
use raftsman_domain::Millis;

use super::rows::group_row;
use super::{duration, group, identity, timestamp};
use crate::schema::command::{GroupSample, JobTrackerSample, Stats, TrackerSample};
use crate::schema::stats::{GroupStats, Histogram, JobTrackerStats, ProcessStats, TrackerStats};

fn histogram() -> BoxedStrategy<Histogram> {
    let durations = |durations: Vec<Millis>| {
        let mut histogram = Histogram::default();
        durations.into_iter().for_each(|span| histogram.add(span));
        histogram
    };
    vec(duration(), 0..4).prop_map(durations).boxed()
}

fn process_stats() -> BoxedStrategy<ProcessStats> {
    (any::<[u64; 4]>(), duration())
        .prop_map(|([memory_bytes, threads, tasks, open_files], cpu)| ProcessStats {
            memory_bytes,
            cpu,
            threads,
            tasks,
            open_files,
        })
        .boxed()
}

pub(super) fn tracker_stats() -> BoxedStrategy<TrackerStats> {
    (any::<[u64; 7]>(), duration(), process_stats())
        .prop_map(|(n, running_time, process)| TrackerStats {
            exe_success: n[0],
            exe_failed: n[1],
            exe_later: n[2],
            exe_exception: n[3],
            running_time,
            fail_store_bytes: n[4],
            running: n[5],
            slots: n[6],
            process,
        })
        .boxed()
}

pub(super) fn jobtracker_stats() -> BoxedStrategy<JobTrackerStats> {
    (any::<[u64; 5]>(), process_stats())
        .prop_map(|(n, process)| JobTrackerStats {
            process,
            memtable_bytes: n[0],
            block_cache_bytes: n[1],
            sst_bytes: n[2],
            pending_compaction_bytes: n[3],
            apply_lag: n[4],
        })
        .boxed()
}

pub(super) fn group_stats() -> BoxedStrategy<GroupStats> {
    (group_row(), any::<[u64; 3]>(), duration(), [histogram(), histogram(), histogram()])
        .prop_map(|(counts, [waiting, ready, executing], oldest_ready, [wait, run, cron_lateness])| {
            GroupStats { counts, waiting, ready, executing, oldest_ready, wait, run, cron_lateness }
        })
        .boxed()
}

pub(super) fn stats() -> BoxedStrategy<Stats> {
    let of_group = (group(), group_stats()).prop_map(|(node_group, source)| GroupSample {
        node_group,
        waiting: source.waiting,
        ready: source.ready,
        executing: source.executing,
        oldest_ready: source.oldest_ready,
        wait: source.wait,
        run: source.run,
        cron_lateness: source.cron_lateness,
    });
    let of_tracker = (timestamp(), group(), identity(), tracker_stats()).prop_map(
        |(minute, node_group, identity, stats)| TrackerSample { minute, node_group, identity, stats },
    );
    let of_jobtracker =
        (identity(), jobtracker_stats()).prop_map(|(name, stats)| JobTrackerSample { name, stats });
    (vec(of_group, 0..2), vec(of_tracker, 0..2), vec(of_jobtracker, 0..2))
        .prop_map(|(groups, trackers, jobtrackers)| Stats { groups, trackers, jobtrackers })
        .boxed()
}
