//! Tests that filtered listings return the same jobs as a full scan, and read few rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::listing::{Chance, World, seeds};
use crate::domain::{Identity, JobId, NodeGroup, TaskId, Timestamp};
use crate::machine::row::{Fate, SkipReason};
use crate::machine::{JobFilter, JobList, JobState, Machine, Order, Rows, Span};

/// Reads all pages of a listing from one snapshot.
fn all(rows: &Rows<'_>, machine: &Machine, filter: &JobFilter, order: Order) -> Vec<JobId> {
    let (mut ids, mut after) = (Vec::new(), None);
    loop {
        let list = JobList { filter: filter.clone(), order, after, limit: 40, ..JobList::default() };
        let page = rows.list(&list, machine.tables().noted(&list)).unwrap();
        ids.extend(page.rows.iter().map(|entry| entry.view.id));
        after = page.next;
        if after.is_none() {
            return ids;
        }
    }
}

fn filters(world: &World) -> Vec<JobFilter> {
    let any = JobFilter::default;
    let skipped = Fate::Skipped { reason: SkipReason::Misfired, last: Timestamp::ZERO, count: 0 };
    let fates = [Fate::Succeeded, Fate::Failed, Fate::Dead, Fate::Cancelled, skipped];
    let live = [JobState::Waiting, JobState::Ready, JobState::Executing, JobState::Suspended];
    let states: Vec<JobState> = fates.into_iter().map(JobState::Ended).chain(live).collect();
    let mut filters: Vec<JobFilter> =
        states.iter().map(|state| JobFilter { states: vec![*state], ..any() }).collect();
    filters.extend(states.windows(2).map(|two| JobFilter { states: two.to_vec(), ..any() }));
    let group = |name: &str| Some(NodeGroup::new(name).unwrap());
    let tracker = |name: &str| Some(Identity::new(name).unwrap());
    let half = Timestamp::from_millis(1_000 + (world.at - 1_000) / 2);
    filters.extend([
        JobFilter { node_group: group("trade"), ..any() },
        JobFilter { node_group: group("none"), ..any() },
        JobFilter { tracker: tracker("w1"), ..any() },
        JobFilter { task_id: Some(TaskId::new("t7").unwrap()), ..any() },
        JobFilter { ended: Span { from: Some(half), to: None }, ..any() },
        JobFilter { ended: Span { from: None, to: Some(half) }, ..any() },
    ]);
    let dead = vec![JobState::Ended(Fate::Dead), JobState::Ended(Fate::Succeeded)];
    filters.push(JobFilter { node_group: group("trade"), tracker: tracker("w1"), states: dead, ..any() });
    filters
}

#[test]
fn some_jobs_are_found_as_by_a_look_at_all_jobs() {
    let mut found = BTreeSet::new();
    for seed in seeds() {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        let mut chance = Chance(seed);
        let mut world = World::new();
        world.populate(&mut chance);
        for round in 0..3 {
            (0..30).for_each(|_| world.change(&mut chance));
            if round == 1 {
                world.reopen();
            }
            let tables = world.machine.tables();
            let rows = tables.frozen(tables.base().frozen());
            let mut unaided = tables.frozen(tables.base().frozen());
            unaided.signs = None;
            for order in [Order::Oldest, Order::Newest] {
                let everything = all(&unaided, &world.machine, &JobFilter::default(), order);
                for (place, filter) in filters(&world).iter().enumerate() {
                    let shown: BTreeSet<JobId> =
                        all(&unaided, &world.machine, filter, order).into_iter().collect();
                    let expected: Vec<JobId> =
                        everything.iter().copied().filter(|id| shown.contains(id)).collect();
                    let aided = all(&rows, &world.machine, filter, order);
                    assert_eq!(aided, expected, "{filter:?}, {order:?}, seed {seed}");
                    if !expected.is_empty() {
                        found.insert(place);
                    }
                }
            }
        }
    }
    assert!(seeds().count() < 2 || found.len() > 20, "only {found:?} matched anything");
}

/// Creates `jobs` finished jobs and returns, for each of several filters, the number of rows that a page of
/// ten reads.
fn rows_read(jobs: u64) -> Vec<usize> {
    let mut world = World::new();
    world.play("online w1 trade 1000");
    world.play("online w2 stock 1000");
    for batch in 0..jobs / 500 {
        world.at += 60_000;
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
    let dead = || vec![JobState::Ended(Fate::Dead)];
    let last = Span { from: Some(Timestamp::from_millis(world.at)), to: None };
    let filters = [
        JobFilter { states: dead(), ..any() },
        JobFilter { node_group: Some(NodeGroup::new("stock").unwrap()), ..any() },
        JobFilter { tracker: Some(Identity::new("w2").unwrap()), ..any() },
        JobFilter { task_id: Some(TaskId::new("b0-499").unwrap()), ..any() },
        JobFilter { states: dead(), ended: last, ..any() },
    ];
    let read = |filter: &JobFilter| {
        world.base.take_read();
        let list = JobList { filter: filter.clone(), order: Order::Newest, limit: 10, ..JobList::default() };
        let page = world.machine.tables().list(&list).unwrap();
        assert!(!page.rows.is_empty(), "{filter:?}");
        world.base.take_read()
    };
    filters.iter().map(read).collect()
}

#[test]
fn a_page_of_some_jobs_costs_what_it_shows_however_many_have_ended() {
    let (few, many) = (rows_read(2_000), rows_read(20_000));
    println!("rows read for a page among 2,000 jobs {few:?}, among 20,000 {many:?}");
    assert!(many.iter().all(|rows| *rows < 300), "{few:?} and {many:?}");
}

#[test]
fn a_list_of_what_lives_looks_at_nothing_that_has_ended() {
    let mut world = World::new();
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
    world.base.take_read();
    let filter = JobFilter { states: vec![JobState::Waiting], ..JobFilter::default() };
    for order in [Order::Oldest, Order::Newest] {
        let list = JobList { filter: filter.clone(), order, limit: 10, ..JobList::default() };
        assert_eq!(world.machine.tables().list(&list).unwrap().rows.len(), 10);
    }
    let read = world.base.take_read();
    assert!(read < 1_000, "{read} rows");
    assert_eq!(Arc::strong_count(&world.base), 2, "a listing must not keep a reference to the base store");
}
