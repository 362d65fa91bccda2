//! Tests that filtered listings return the same jobs as a full scan, and read few rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{Identity, JobId, NodeGroup, TaskId, Timestamp};

use super::listing::seeds;
use super::random::Rng;
use crate::fixture::Fixture;
use crate::schema::row::{FinalState, SkipReason};
use crate::{JobFilter, JobListRequest, JobState, Order, Rows, StateMachine, TimeRange};

/// Reads all pages of a listing from one snapshot.
fn list_all(rows: &Rows<'_>, machine: &StateMachine, filter: &JobFilter, order: Order) -> Vec<JobId> {
    let (mut ids, mut after) = (Vec::new(), None);
    loop {
        let list =
            JobListRequest { filter: filter.clone(), order, after, limit: 40, ..JobListRequest::default() };
        let page = rows.list(&list, machine.tables().list_snapshot(&list)).unwrap();
        ids.extend(page.rows.iter().map(|entry| entry.view.id));
        after = page.next;
        if after.is_none() {
            return ids;
        }
    }
}

fn filters(world: &Fixture) -> Vec<JobFilter> {
    let any = JobFilter::default;
    let skipped = FinalState::Skipped { reason: SkipReason::Misfired, last: Timestamp::ZERO, count: 0 };
    let final_states =
        [FinalState::Succeeded, FinalState::Failed, FinalState::Dead, FinalState::Cancelled, skipped];
    let live = [JobState::Waiting, JobState::Ready, JobState::Executing, JobState::Suspended];
    let states: Vec<JobState> = final_states.into_iter().map(JobState::Ended).chain(live).collect();
    let mut filters: Vec<JobFilter> =
        states.iter().map(|state| JobFilter { states: vec![*state], ..any() }).collect();
    filters.extend(states.windows(2).map(|two| JobFilter { states: two.to_vec(), ..any() }));
    let group = |name: &str| Some(NodeGroup::new(name).unwrap());
    let tracker = |name: &str| Some(Identity::new(name).unwrap());
    let half = Timestamp::from_millis(1_000 + (world.now.as_millis() - 1_000) / 2);
    filters.extend([
        JobFilter { node_group: group("trade"), ..any() },
        JobFilter { node_group: group("none"), ..any() },
        JobFilter { tracker: tracker("w1"), ..any() },
        JobFilter { task_id: Some(TaskId::new("t7").unwrap()), ..any() },
        JobFilter { ended: TimeRange { from: Some(half), to: None }, ..any() },
        JobFilter { ended: TimeRange { from: None, to: Some(half) }, ..any() },
    ]);
    let dead = vec![JobState::Ended(FinalState::Dead), JobState::Ended(FinalState::Succeeded)];
    filters.push(JobFilter { node_group: group("trade"), tracker: tracker("w1"), states: dead, ..any() });
    filters
}

#[test]
fn indexed_listing_matches_a_full_scan() {
    let mut found = BTreeSet::new();
    for seed in seeds().iter().take(4) {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        let mut rng = Rng(seed);
        let mut world = Fixture::for_listings();
        world.populate(&mut rng);
        for round in 0..3 {
            (0..30).for_each(|_| world.random_change(&mut rng));
            if round == 1 {
                world.reopen_with_index();
            }
            let tables = world.machine.tables();
            let rows = tables.snapshot(tables.base().snapshot());
            let mut unindexed = tables.snapshot(tables.base().snapshot());
            unindexed.index_segments = None;
            for order in [Order::Oldest, Order::Newest] {
                let everything = list_all(&unindexed, &world.machine, &JobFilter::default(), order);
                for (index, filter) in filters(&world).iter().enumerate() {
                    let shown: BTreeSet<JobId> =
                        list_all(&unindexed, &world.machine, filter, order).into_iter().collect();
                    let expected: Vec<JobId> =
                        everything.iter().copied().filter(|id| shown.contains(id)).collect();
                    let indexed = list_all(&rows, &world.machine, filter, order);
                    assert_eq!(indexed, expected, "{filter:?}, {order:?}, seed {seed}");
                    if !expected.is_empty() {
                        found.insert(index);
                    }
                }
            }
        }
    }
    assert!(!seeds().are_complete() || found.len() > 20, "only {found:?} matched anything");
}

/// Creates `jobs` finished jobs and returns, for each of several filters, the number of rows that a page of
/// ten reads.
fn rows_read(jobs: u64) -> Vec<usize> {
    let mut world = Fixture::for_listings();
    world.play("online w1 trade 1000");
    world.play("online w2 stock 1000");
    for batch in 0..jobs / 500 {
        world.advance_ms(60_000);
        let submits: Vec<String> = (0..500).map(|n| format!("b{batch}-{n} trade")).collect();
        world.play(&format!("submit {} , last{batch} stock", submits.join(" , ")));
        world.play("dispatch w1 500");
        world.play("dispatch w2 1");
        let runs: Vec<_> = world.machine.tables().indexes().executing_after(None).collect();
        let completions = runs.iter().enumerate().map(|(n, (execution, run))| {
            let action = if n % 50 == 0 { "exception" } else { "success" };
            format!("{execution} {action} of={run}")
        });
        world.play(&format!("complete {}", completions.collect::<Vec<_>>().join(" , ")));
        world.flush();
    }
    let any = JobFilter::default;
    let dead = || vec![JobState::Ended(FinalState::Dead)];
    let last = TimeRange { from: Some(world.now), to: None };
    let filters = [
        JobFilter { states: dead(), ..any() },
        JobFilter { node_group: Some(NodeGroup::new("stock").unwrap()), ..any() },
        JobFilter { tracker: Some(Identity::new("w2").unwrap()), ..any() },
        JobFilter { task_id: Some(TaskId::new("b0-499").unwrap()), ..any() },
        JobFilter { states: dead(), ended: last, ..any() },
    ];
    let read = |filter: &JobFilter| {
        world.base.take_rows_read();
        let list = JobListRequest {
            filter: filter.clone(),
            order: Order::Newest,
            limit: 10,
            ..JobListRequest::default()
        };
        let page = world.machine.tables().list(&list).unwrap();
        assert!(!page.rows.is_empty(), "{filter:?}");
        world.base.take_rows_read()
    };
    filters.iter().map(read).collect()
}

#[test]
fn cost_of_a_filtered_page_does_not_grow_with_finished_jobs() {
    let read = rows_read(10_000);
    assert!(read.iter().all(|rows| *rows < 300), "{read:?}");
}

#[test]
fn listing_active_jobs_reads_no_finished_jobs() {
    let mut world = Fixture::for_listings();
    world.play("online w1 trade 5000");
    let batch = |name: &str, more: &str| {
        let jobs: Vec<String> = (0..2_500).map(|n| format!("{name}{n} trade {more}")).collect();
        format!("submit {}", jobs.join(" , "))
    };
    world.play(&batch("old", ""));
    world.play("dispatch w1 2500");
    let runs: Vec<_> = world.machine.tables().indexes().executing_after(None).collect();
    let ended: Vec<String> =
        runs.iter().map(|(execution, run)| format!("{execution} success of={run}")).collect();
    world.play(&format!("complete {}", ended.join(" , ")));
    // These are more jobs than an index snapshot can hold.
    world.play(&batch("new", "at=99999999"));
    world.flush();
    world.base.take_rows_read();
    let filter = JobFilter { states: vec![JobState::Waiting], ..JobFilter::default() };
    for order in [Order::Oldest, Order::Newest] {
        let list = JobListRequest { filter: filter.clone(), order, limit: 10, ..JobListRequest::default() };
        assert_eq!(world.machine.tables().list(&list).unwrap().rows.len(), 10);
    }
    let read = world.base.take_rows_read();
    assert!(read < 1_000, "{read} rows");
    assert_eq!(Arc::strong_count(&world.base), 2, "a listing must not keep a reference to the base store");
}
