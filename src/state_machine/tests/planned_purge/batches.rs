//! Tests purges by size, and purges of runs that have log lines.

use super::{Cluster, JOBS, RETAINED, ascending, scattered};
use crate::Key;
use crate::fixture::Fixture;
use crate::schema::level::NEWEST;
use crate::schema::limits::EXPIRE_LINES_MAX;

/// Runs jobs that succeed. Job 4.N has the task id `task(N)` and writes `lines(N)` lines.
fn cluster(limits: &str, task: fn(usize) -> String, lines: impl Fn(usize) -> usize) -> Cluster {
    let mut cluster = Cluster::at_level(NEWEST);
    cluster.play(&format!("limits {limits}"));
    cluster.play(&format!("online w1 trade {JOBS}"));
    let jobs: Vec<String> = (0..JOBS).map(|n| format!("{} trade", task(n))).collect();
    cluster.play(&format!("submit {}", jobs.join(" , ")));
    cluster.play(&format!("dispatch w1 {JOBS}"));
    for n in 0..JOBS {
        cluster.play(&format!("log 5.{n} from=1 {} + complete 5.{n} success", "line ".repeat(lines(n))));
    }
    cluster.leader.flush();
    cluster
}

fn count(replica: &Fixture, is_counted: fn(&Key) -> bool) -> usize {
    replica.rows().iter().filter(|(key, _)| is_counted(key)).count()
}

#[test]
fn plan_purges_by_size_unless_the_limit_was_raised_meanwhile() {
    for is_raised in [false, true] {
        let mut cluster = cluster("bytes=10000", ascending, |_| 0);
        let plan = cluster.search();
        if is_raised {
            cluster.play("limits bytes=20000");
        }
        assert_eq!(cluster.apply_plan(plan), !is_raised);
        let (bytes, limit) =
            (cluster.leader.machine.tables().history_bytes(), if is_raised { 20_000 } else { 10_000 });
        assert!((limit - 400..=limit).contains(&bytes), "{bytes} bytes are retained");
        cluster.assert_matches_baseline("after a purge by size");
    }
}

#[test]
fn runs_with_log_lines_are_purged_by_range_and_leave_no_retention_records() {
    let mut cluster = cluster(&format!("runs={}", JOBS - 12), scattered, |_| 5);
    cluster.play("expire");
    let buffer = cluster.leader.machine.seal().unwrap();
    let tombstones = |table: fn(&Key) -> bool| {
        buffer.encoded().filter(|(key, row)| row.is_none() && table(&Key::from_bytes(key).unwrap())).count()
    };
    assert_eq!(tombstones(|key| matches!(key, Key::JobLog(..))), 1);
    assert_eq!(tombstones(|key| matches!(key, Key::Job(_) | Key::History(_))), 0);
    assert_eq!(count(&cluster.leader, |key| matches!(key, Key::JobLog(..))), 5 * (JOBS - 12));
    assert_eq!(count(&cluster.leader, |key| matches!(key, Key::LogAge(..) | Key::Job(_))), 2 * (JOBS - 12));
}

#[test]
fn one_cleanup_purges_a_bounded_number_of_lines() {
    let mut cluster = cluster(&format!("runs={RETAINED}"), ascending, |n| n % 4);
    let lines = |cluster: &Cluster| count(&cluster.verifier, |key| matches!(key, Key::JobLog(..)));
    for _ in 0..10 {
        let before = lines(&cluster);
        cluster.play("expire");
        assert!(before - lines(&cluster) < EXPIRE_LINES_MAX.get() + 3);
    }
    assert_eq!(count(&cluster.verifier, |key| matches!(key, Key::Job(_))), RETAINED);
    assert_eq!(lines(&cluster), (JOBS - RETAINED..JOBS).map(|n| n % 4).sum::<usize>());
    assert_eq!(cluster.verifier.machine.digest(), cluster.leader.machine.digest());
}

#[test]
fn isolated_large_job_is_deleted_as_a_range() {
    for (payload, ranges) in [(String::new(), 0), ("x".repeat(100_000), 2)] {
        let mut cluster = cluster("runs=0", ascending, |_| 0);
        cluster.play("expire");
        cluster.play(&format!("submit alone trade payload={payload} + dispatch w1 1"));
        cluster.play(&format!("complete {}.1 success", cluster.leader.machine.applied_index()));
        cluster.leader.flush();
        cluster.play("expire");
        assert_eq!(count(&cluster.leader, |key| matches!(key, Key::Job(_))), 0);
        assert_eq!(cluster.leader.machine.seal().unwrap().deleted_ranges().count(), ranges);
    }
}

#[test]
fn each_replaced_revision_counts_once() {
    let mut cluster = cluster("bytes=0", ascending, |_| 0);
    let before = cluster.leader.machine.tables().history_bytes();
    for revision in 0..=10 {
        let payload = format!("{revision:02}{}", "x".repeat(9_998));
        cluster.play(&format!("submit often trade replace payload={payload}"));
    }
    let added = cluster.leader.machine.tables().history_bytes() - before;
    assert!((100_000..105_000).contains(&added), "ten replaced runs count {added} bytes");
}
