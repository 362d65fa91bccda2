//! Tests pagination under concurrent changes: a row that does not change appears on exactly one page.
//!
//! `RAFTSMAN_SEED=7` replays one seed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::memory_base::MemoryBase;
use super::script::{self, Names};
use crate::domain::{Identity, JobId, NodeGroup, Position, RunId, TaskId, Timestamp};
use crate::machine::row::{Fate, NodeEvent};
use crate::machine::{
    Cursor, Entry, JobFilter, JobList, JobState, LogFilter, LogLine, LogOf, LogPlace, LogView, LogWhat,
    Machine, NodeEventFilter, Order, Place, Queue, RunState, Span,
};

const SEEDS: u64 = 12;
const QUEUES: [Queue; 8] = [
    Queue::Jobs,
    Queue::Waiting,
    Queue::Ready,
    Queue::Executing,
    Queue::Cron,
    Queue::Repeat,
    Queue::Finished,
    Queue::Dead,
];

/// splitmix64 (Steele, Lea and Flood, 2014).
pub(super) struct Chance(pub(super) u64);

impl Chance {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let x = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (x ^ (x >> 31)) % n
    }

    fn of<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize]
    }
}

/// A state machine on an in-memory base store, driven by lines of the scenario script language.
pub(super) struct World {
    pub(super) machine: Machine,
    pub(super) base: Arc<MemoryBase>,
    names: Names,
    pub(super) at: u64,
}

impl World {
    pub(super) fn new() -> World {
        let base = Arc::new(MemoryBase::default());
        let machine = Machine::open(Arc::clone(&base) as _).unwrap();
        World { machine, base, names: Names::default(), at: 1_000 }
    }

    pub(super) fn play(&mut self, line: &str) {
        let limits = self.machine.tables().meta().limits;
        let entry = script::entry(&format!("at {} {line}", self.at), &self.names, limits);
        let index = self.machine.applied_index() + 1;
        let applied = self.machine.apply(index, &entry).unwrap();
        self.names.remember(&entry, &applied);
    }

    /// Flushes the write buffer, so that listings read from both the base store and later write buffers.
    pub(super) fn flush(&mut self) {
        if let Some(layer) = self.machine.seal() {
            self.base.write(&layer);
            self.machine.flushed(&layer);
        }
    }

    /// Reopens the state machine from the base store and rebuilds the secondary index.
    pub(super) fn reopen(&mut self) {
        self.flush();
        self.machine = Machine::open(Arc::clone(&self.base) as _).unwrap();
        let tables = self.machine.tables();
        tables.catalogue().fill(&**tables.base(), &|| true).unwrap();
    }

    /// Creates jobs of all types and in all states.
    pub(super) fn populate(&mut self, chance: &mut Chance) {
        for (who, group) in [("w1", "trade"), ("w2", "stock")] {
            self.play(&format!("online {who} {group} 40"));
        }
        for n in 0..60 {
            self.submit(chance, n);
            (0..chance.below(4)).for_each(|_| self.change(chance));
        }
        self.flush();
    }

    fn submit(&mut self, chance: &mut Chance, n: u64) {
        let group = chance.of(&["trade", "trade", "stock"]);
        let schedule = match chance.below(6) {
            0 => format!("at={}", self.at + chance.below(9_000)),
            1 => format!("every=700 count=3 first={} norely", self.at + chance.below(900)),
            2 => "cron".into(),
            _ => String::new(),
        };
        let (kind, priority) = (chance.of(&["a", "b"]), chance.of(&[1, 100, 100]));
        let retries = chance.below(2);
        self.play(&format!(
            "submit t{n} {group} kind={kind} priority={priority} retries={retries} {schedule}"
        ));
    }

    /// Applies a random change.
    pub(super) fn change(&mut self, chance: &mut Chance) {
        self.at += chance.below(40);
        match chance.below(10) {
            0 | 1 => self.play("tick"),
            2 | 3 => self.play(&format!("dispatch {} {}", chance.of(&["w1", "w2"]), 1 + chance.below(3))),
            4..=6 => {
                let runs: Vec<_> = self.machine.tables().indexes().executing_after(None).collect();
                if !runs.is_empty() {
                    let (execution, run) = chance.of(&runs);
                    let action = chance.of(&["success", "success", "failed", "exception", "later"]);
                    self.play(&format!("complete {execution} {action} of={run}"));
                }
            }
            7 => {
                let n = 1_000 + chance.below(1_000_000);
                self.submit(chance, n);
            }
            8 => self.play(&format!("cancel trade/t{}", chance.below(60))),
            _ => {
                self.flush();
                self.play(&format!("online w3 trade 1 start={}", chance.below(1_000)));
            }
        }
    }

    fn page(
        &self,
        queue: Queue,
        filter: &JobFilter,
        after: Option<&Place>,
        limit: usize,
    ) -> (Vec<Entry>, Option<Place>) {
        let (filter, after) = (filter.clone(), after.cloned());
        let list = JobList { queue, filter, after, limit, ..JobList::default() };
        let page = self.machine.tables().list(&list).unwrap();
        assert!(page.rows.len() <= limit);
        (page.rows, page.next)
    }

    fn all(&self, queue: Queue, filter: &JobFilter) -> Vec<Entry> {
        let mut all = Vec::new();
        let mut place = None;
        loop {
            let (rows, next) = self.page(queue, filter, place.as_ref(), 7);
            all.extend(rows);
            place = next;
            if place.is_none() {
                return all;
            }
        }
    }

    fn log_page(
        &self,
        order: Order,
        after: Option<LogPlace>,
        limit: usize,
    ) -> (Vec<LogLine>, Option<LogPlace>) {
        let filter = LogFilter::default();
        let page =
            self.machine.tables().search_log(LogOf::All, order, &filter, |_| true, after, limit).unwrap();
        assert!(page.rows.len() <= limit);
        // Round-trip the cursor through its text form, as a page token does.
        let next = page.next.map(|place| place.to_string().parse::<LogPlace>().expect("a formatted cursor can be parsed"));
        (page.rows, next)
    }

    fn whole_log(&self, order: Order) -> Vec<LogLine> {
        let mut all = Vec::new();
        let mut place = None;
        loop {
            let (lines, next) = self.log_page(order, place, 5);
            all.extend(lines);
            place = next;
            if place.is_none() {
                return all;
            }
        }
    }
}

/// Returns the identity and the content of an entry, for comparisons.
fn told(entry: &Entry) -> (JobId, Option<RunId>, String) {
    let run = entry.view.run.as_ref();
    let state = run.map(|run| match &run.state {
        RunState::Live(live) => format!("{live:?}"),
        RunState::Ended(row) => format!("{row:?}"),
    });
    let text = format!("{:?} {state:?} {:?}", entry.view.row.revision, entry.view.periodic);
    (entry.view.id, run.map(|run| run.id).filter(|_| entry.of_run), text)
}

pub(super) fn seeds() -> std::ops::RangeInclusive<u64> {
    match std::env::var("RAFTSMAN_SEED").ok().and_then(|text| text.parse().ok()) {
        Some(seed) => seed..=seed,
        None => 1..=SEEDS,
    }
}

/// Pages through a queue while it changes. Returns the number of unchanged rows, and how many of them were
/// missed or duplicated.
fn pages_under_change(seed: u64, queue: Queue) -> (usize, usize, usize) {
    let mut chance = Chance(seed);
    let mut world = World::new();
    world.populate(&mut chance);
    let filter = JobFilter::default();
    let before: BTreeSet<_> = world.all(queue, &filter).iter().map(told).collect();
    let (mut seen, mut place) = (BTreeMap::<_, usize>::new(), None::<Place>);
    loop {
        let limit = 1 + chance.below(5) as usize;
        let (rows, next) = world.page(queue, &filter, place.as_ref(), limit);
        rows.iter().for_each(|row| *seen.entry(told(row)).or_default() += 1);
        // Round-trip the cursor through its text form, as a page token does.
        place = next.map(|place| place.to_string().parse().expect("a formatted cursor can be parsed"));
        if place.is_none() {
            break;
        }
        (0..chance.below(4)).for_each(|_| world.change(&mut chance));
    }
    let after: BTreeSet<_> = world.all(queue, &filter).iter().map(told).collect();
    let unchanged: Vec<_> = before.intersection(&after).collect();
    let times = |row| seen.get(row).copied().unwrap_or_default();
    let missed = unchanged.iter().filter(|row| times(**row) == 0).count();
    let doubled = unchanged.iter().filter(|row| times(**row) > 1).count();
    (unchanged.len(), missed, doubled)
}

#[test]
fn a_row_that_does_not_change_is_on_exactly_one_page() {
    let mut compared = BTreeMap::<Queue, usize>::new();
    for seed in seeds() {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        for queue in QUEUES {
            let (unchanged, missed, doubled) = pages_under_change(seed, queue);
            assert_eq!((missed, doubled), (0, 0), "of {unchanged} rows of {queue:?}, seed {seed}");
            *compared.entry(queue).or_default() += unchanged;
        }
    }
    println!("compared: {compared:?}");
    assert!(seeds().count() < 2 || compared.values().all(|rows| *rows >= 20), "{compared:?}");
}

#[cfg(feature = "planted-bugs")]
#[test]
fn pages_by_offset_are_seen_to_miss_or_double_rows() {
    use crate::planted::{Bug, plant_here};
    plant_here(Some(Bug::ListPagesByOffset));
    let found = (1..=SEEDS).find(|seed| {
        let (_, missed, doubled) = pages_under_change(*seed, Queue::Ready);
        missed + doubled > 0
    });
    plant_here(None);
    println!("seen after seed {found:?}");
    assert!(found.is_some());
}

#[test]
fn a_line_of_a_run_that_does_not_change_comes_once_and_no_run_is_missed() {
    let told = |line: &LogLine| format!("{:?}", line.view);
    let runs = |lines: &[LogLine]| -> BTreeSet<RunId> { lines.iter().map(|line| line.view.run).collect() };
    let mut compared = 0;
    for seed in seeds() {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        for order in [Order::Oldest, Order::Newest] {
            let mut chance = Chance(seed);
            let mut world = World::new();
            world.populate(&mut chance);
            let before = world.whole_log(order);
            let mut seen = Vec::new();
            let mut place = None;
            loop {
                let (lines, next) = world.log_page(order, place, 1 + chance.below(6) as usize);
                seen.extend(lines);
                place = next;
                if place.is_none() {
                    break;
                }
                (0..chance.below(3)).for_each(|_| world.change(&mut chance));
            }
            let after = world.whole_log(order);
            // A run is unchanged if all of its lines are.
            let of = |lines: &[LogLine], run: RunId| -> Vec<String> {
                lines.iter().filter(|line| line.view.run == run).map(told).collect()
            };
            for run in runs(&before) {
                assert!(runs(&seen).contains(&run), "run {run} was missed, {order:?}, seed {seed}");
                let lines = of(&before, run);
                if lines == of(&after, run) {
                    assert_eq!(of(&seen, run), lines, "run {run}, {order:?}, seed {seed}");
                    compared += 1;
                }
            }
        }
    }
    println!("{compared} runs did not change");
    assert!(compared > 100, "{compared}");
}

#[test]
fn both_orders_of_a_search_tell_the_same_lines_and_each_run_in_the_order_of_time() {
    for seed in seeds() {
        let mut chance = Chance(seed);
        let mut world = World::new();
        world.populate(&mut chance);
        let (oldest, newest) = (world.whole_log(Order::Oldest), world.whole_log(Order::Newest));
        let set = |lines: &[LogLine]| -> BTreeSet<String> {
            lines.iter().map(|it| format!("{:?}", it.view)).collect()
        };
        assert_eq!(set(&oldest), set(&newest), "seed {seed}");
        assert_eq!((oldest.len(), newest.len()), (set(&oldest).len(), set(&newest).len()), "seed {seed}");
        let mut last = BTreeMap::<RunId, Timestamp>::new();
        for line in &oldest {
            let before = last.insert(line.view.run, line.view.at);
            assert!(before.is_none_or(|before| before <= line.view.at), "{line:?}");
        }
    }
}

fn states(entries: &[Entry]) -> Vec<String> {
    let state = |entry: &Entry| {
        let run = entry.view.run.as_ref().map_or(entry.view.id.to_string(), |run| run.id.to_string());
        format!("{} {run}", entry.view.row.spec.task_id)
    };
    entries.iter().map(state).collect()
}

#[test]
fn each_queue_has_its_order_and_its_rows() {
    let mut world = World::new();
    world.play("online w1 trade 9");
    world.play("submit low trade priority=200 , high trade priority=1 kind=b , mid trade , other stock");
    world.play(
        "submit soon trade at=5000 , later trade at=9000 , cron trade cron , rep trade every=1000 first=7000",
    );
    let filter = JobFilter::default();
    let list = |world: &World, queue| states(&world.all(queue, &filter));
    assert_eq!(list(&world, Queue::Ready), ["other 2.3/0", "high 2.1/0", "mid 2.2/0", "low 2.0/0"]);
    assert_eq!(list(&world, Queue::Waiting), ["soon 3.0/0", "rep 3.3", "later 3.1/0"]);
    assert_eq!(list(&world, Queue::Cron), ["cron 3.2"]);
    assert_eq!(list(&world, Queue::Repeat), ["rep 3.3"]);
    assert_eq!(list(&world, Queue::Jobs).len(), 8);
    world.play("dispatch w1 3");
    assert_eq!(list(&world, Queue::Executing), ["high 2.1/0", "mid 2.2/0", "low 2.0/0"]);
    assert_eq!(list(&world, Queue::Ready), ["other 2.3/0"]);
    world.at = 2_000;
    world.play("complete 4.1 success");
    world.at = 3_000;
    world.play("complete 4.0 exception , 4.2 failed");
    assert_eq!(list(&world, Queue::Finished), ["high 2.1/0", "low 2.0/0", "mid 2.2/0"]);
    assert_eq!(list(&world, Queue::Dead), ["high 2.1/0"]);
}

#[test]
fn filters_narrow_a_list_down() {
    let mut world = World::new();
    world.play("online w1 trade 9");
    world.play("submit ship-1 trade priority=1 , ship-2 trade kind=b , bill-1 stock , bill-2 trade at=5000");
    world.at = 2_000;
    world.play("dispatch w1 9");
    let name = |text: &str| Some(NodeGroup::new(text).unwrap());
    let at =
        |from, to| Span { from: Some(Timestamp::from_millis(from)), to: Some(Timestamp::from_millis(to)) };
    let any = JobFilter::default;
    let cases: Vec<(Queue, JobFilter, &[&str])> = vec![
        (Queue::Jobs, JobFilter { node_group: name("stock"), ..any() }, &["bill-1 2.2/0"]),
        (
            Queue::Jobs,
            JobFilter { task_id_prefix: "ship".into(), ..any() },
            &["ship-1 2.0/0", "ship-2 2.1/0"],
        ),
        (
            Queue::Jobs,
            JobFilter { task_id: Some(TaskId::new("ship-2").unwrap()), ..any() },
            &["ship-2 2.1/0"],
        ),
        (Queue::Jobs, JobFilter { priority_max: Some(50), ..any() }, &["ship-1 2.0/0"]),
        (Queue::Jobs, JobFilter { states: vec![JobState::Waiting], ..any() }, &["bill-2 2.3/0"]),
        (
            Queue::Jobs,
            JobFilter {
                ids: vec!["2.2".parse().unwrap(), "2.0".parse().unwrap(), "9.9".parse().unwrap()],
                ..any()
            },
            &["ship-1 2.0/0", "bill-1 2.2/0"],
        ),
        (
            Queue::Executing,
            JobFilter { tracker: Some(Identity::new("w1").unwrap()), ..any() },
            &["ship-1 2.0/0", "ship-2 2.1/0"],
        ),
        (Queue::Executing, JobFilter { tracker: Some(Identity::new("w2").unwrap()), ..any() }, &[]),
        (Queue::Waiting, JobFilter { due: at(4_000, 5_001), ..any() }, &["bill-2 2.3/0"]),
        (Queue::Waiting, JobFilter { due: at(4_000, 5_000), ..any() }, &[]),
        (Queue::Jobs, JobFilter { created: at(2_000, 3_000), ..any() }, &[]),
        (Queue::Jobs, JobFilter { ended: at(0, 9_000), ..any() }, &[]),
    ];
    for (queue, filter, expected) in cases {
        assert_eq!(states(&world.all(queue, &filter)), expected, "{queue:?} {filter:?}");
    }
    world.at = 3_000;
    world.play("complete 3.0 success , 3.1 exception");
    let dead = JobFilter { states: vec![JobState::Ended(Fate::Dead)], ..any() };
    assert_eq!(states(&world.all(Queue::Finished, &dead)), ["ship-2 2.1/0"]);
    let ended = JobFilter { ended: at(3_000, 3_001), ..any() };
    assert_eq!(states(&world.all(Queue::Finished, &ended)), ["ship-2 2.1/0", "ship-1 2.0/0"]);
    assert_eq!(states(&world.all(Queue::Jobs, &ended)), ["ship-1 2.0/0", "ship-2 2.1/0"]);
}

#[test]
fn a_run_that_waits_for_its_retry_is_found_by_who_executed_it() {
    let mut world = World::new();
    world.play("online w1 trade 9");
    world.play("submit again trade retries=3");
    world.play("dispatch w1 1");
    world.play("complete 3.0 exception");
    let of_w1 = JobFilter { tracker: Some(Identity::new("w1").unwrap()), ..JobFilter::default() };
    for _ in 0..2 {
        assert_eq!(states(&world.all(Queue::Waiting, &of_w1)), ["again 2.0/0"]);
        assert_eq!(states(&world.all(Queue::Jobs, &of_w1)), ["again 2.0/0"]);
        world.flush();
    }
}

#[test]
fn the_history_of_nodes_is_listed_by_group_identity_event_and_time() {
    let mut world = World::new();
    for n in 0..5 {
        world.at = 1_000 * (n + 1);
        world.play(&format!("online w1 trade 4 start={n}"));
        world.play(&format!("online w2 stock 4 start={n}"));
    }
    world.play("offline w1 left");
    world.flush();
    let list = |filter: &NodeEventFilter| {
        let (mut all, mut before) = (Vec::new(), None::<Position>);
        loop {
            let page = world.machine.tables().node_events(filter, before, 2).unwrap();
            all.extend(page.rows);
            before = page.next;
            if before.is_none() {
                return all;
            }
        }
    };
    let any = NodeEventFilter::default;
    let all = list(&any());
    assert_eq!(all.len(), 5 + 4 + 5 + 4 + 1);
    assert!(all.windows(2).all(|pair| pair[0].position > pair[1].position), "events must be listed newest first");
    let of_stock = list(&NodeEventFilter { node_group: Some(NodeGroup::new("stock").unwrap()), ..any() });
    assert_eq!(of_stock.len(), 9);
    let went = NodeEventFilter { identity: Some(Identity::new("w1").unwrap()), online: Some(false), ..any() };
    assert_eq!(list(&went).len(), 5);
    assert!(list(&went).iter().all(|event| event.row.event != NodeEvent::Online));
    let at = Span { from: Some(Timestamp::from_millis(2_000)), to: Some(Timestamp::from_millis(3_000)) };
    assert_eq!(list(&NodeEventFilter { at, ..any() }).len(), 4);
}

/// Reads the feed one line at a time, which tests resuming in the middle of a log entry.
fn fed_lines(world: &World, cursor: &mut Cursor) -> String {
    let mut lines = String::new();
    loop {
        let fed = world.machine.feed().read(*cursor, world.machine.applied_index(), 1);
        assert_eq!((fed.missed, fed.has_gap), (0, false));
        *cursor = world.machine.feed().seek(fed.cursor.number).0;
        let Some(line) = fed.lines.first() else { return lines };
        let view = world.machine.tables().line(line).unwrap();
        let what = view.map_or("gone".into(), |view: LogView| format!("{:?}", view.what));
        lines.push_str(&format!("{:?} {what}\n", line.number));
    }
}

#[test]
fn the_feed_tells_the_end_of_each_execution_of_a_batch() {
    let mut world = World::new();
    world.play("online w1 trade 9");
    world.play("submit a trade , b trade , c trade + dispatch w1 3");
    let mut cursor = world.machine.feed().from_now(world.machine.applied_index());
    world.play("complete 2.3 success , 2.4 failed , 2.5 success");
    expect_test::expect![[r#"
        (3, 1) Ended(Completed(ExecuteSuccess), "")
        (3, 2) Fate(Succeeded, "")
        (3, 3) Ended(Completed(ExecuteFailed), "")
        (3, 4) Fate(Failed, "")
        (3, 5) Ended(Completed(ExecuteSuccess), "")
        (3, 6) Fate(Succeeded, "")
    "#]]
    .assert_eq(&fed_lines(&world, &mut cursor));
}

#[test]
fn the_feed_tells_each_line_once_in_its_order_and_what_was_missed() {
    let mut world = World::new();
    world.play("online w1 trade 9");
    let mut cursor = world.machine.feed().from_now(world.machine.applied_index());
    world.play("submit a trade retries=1 delay=5 + dispatch w1 1");
    world.play("log 2.1 from=1 one two");
    world.play("complete 2.1 later");
    world.play("cancel trade/a");
    let lines = fed_lines(&world, &mut cursor);
    expect_test::expect![[r#"
        (2, 1) Received
        (2, 2) Sent
        (3, 1) Biz(Info, "one")
        (3, 2) Biz(Info, "two")
        (4, 1) Ended(Completed(ExecuteLater), "")
        (5, 1) Act(Cancelled, Why { by: None, reason: "" })
        (5, 2) Fate(Cancelled, "cancelled")
    "#]]
    .assert_eq(&lines);
    // A reader that falls behind misses lines.
    let cursor = world.machine.feed().from_now(world.machine.applied_index());
    let early = cursor.number;
    for round in 0..8 {
        let jobs: Vec<String> = (0..9_000).map(|n| format!("r{round}-{n} trade at=99999999")).collect();
        world.play(&format!("submit {}", jobs.join(" , ")));
    }
    let fed = world.machine.feed().read(cursor, world.machine.applied_index(), 100_000);
    assert_eq!(fed.missed + fed.lines.len() as u64, 8 * 9_000);
    assert!(fed.missed > 0 && !fed.has_gap);
    let (_, has_gap) = world.machine.feed().seek(early);
    assert!(has_gap, "a reader that seeks by line number must detect the gap, although not its size");
}

#[test]
fn the_log_of_a_group_has_the_lines_of_its_runs_whatever_others_wrote_between_them() {
    let mut world = World::new();
    world.play("online w1 trade 9");
    world.play("online w2 stock 9");
    world.play("submit a trade , b stock , c trade");
    world.play("dispatch w1 2");
    world.play("dispatch w2 1");
    world.play("log 4.0 from=1 one");
    let many: Vec<String> = (0..200).map(|n| format!("line{n}")).collect();
    world.play(&format!("log 5.0 from=1 {}", many.join(" ")));
    world.play("log 4.1 from=1 two three");
    world.play("complete 4.0 success , 5.0 success , 4.1 success");
    world.flush();
    let said = |group: &str| {
        let filter = LogFilter { node_group: Some(NodeGroup::new(group).unwrap()), ..LogFilter::default() };
        let is_biz = |line: &LogView| matches!(line.what, LogWhat::Biz(..));
        let tables = world.machine.tables();
        let page = tables.search_log(LogOf::All, Order::Oldest, &filter, is_biz, None, 1_000).unwrap();
        let text =
            |line: LogLine| if let LogWhat::Biz(_, text) = line.view.what { text } else { String::new() };
        page.rows.into_iter().map(text).collect::<Vec<String>>()
    };
    assert_eq!(said("trade"), ["one", "two", "three"]);
    assert_eq!(said("stock"), many);
}
