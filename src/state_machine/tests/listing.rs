//! Tests pagination under concurrent changes: a row that does not change appears on exactly one page.
//!
//! `RAFTSMAN_SEED=7` replays one seed.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::presentation::InputSearch;
use raftsman_domain::{Identity, JobId, NodeGroup, Position, RunId, TaskId, Timestamp};
use raftsman_test_seeds::Seeds;

use super::random::Rng;
use crate::fixture::Fixture;
use crate::schema::row::{FinalState, NodeEvent};
use crate::{
    Cursor, JobFilter, JobListRequest, JobState, ListCursor, ListEntry, LogCursor, LogEvent, LogFilter,
    LogLine, LogScope, LogView, NodeEventFilter, Order, Queue, RunState, TimeRange,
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

impl Fixture {
    pub(super) fn for_listings() -> Fixture {
        let mut it = Fixture::new().checked_at_the_end();
        it.now = Timestamp::from_millis(1_000);
        it
    }

    /// Reopens the state machine from the base store and rebuilds the secondary index.
    pub(super) fn reopen_with_index(&mut self) {
        self.reopen();
        let tables = self.machine.tables();
        tables.secondary_index().build(&**tables.base(), &|| true).unwrap();
    }

    /// Creates jobs of all types and in all states.
    pub(super) fn populate(&mut self, rng: &mut Rng) {
        for (identity, group) in [("w1", "trade"), ("w2", "stock")] {
            self.play(&format!("online {identity} {group} 40"));
        }
        for n in 0..60 {
            self.submit_random(rng, n);
            (0..rng.below(4)).for_each(|_| self.random_change(rng));
        }
        self.flush();
    }

    fn submit_random(&mut self, rng: &mut Rng, n: u64) {
        let group = rng.choose(&["trade", "trade", "stock"]);
        let schedule = match rng.below(6) {
            0 => format!("at={}", self.now.as_millis() + rng.below(9_000)),
            1 => format!("every=700 count=3 first={} norely", self.now.as_millis() + rng.below(900)),
            2 => "cron".into(),
            _ => String::new(),
        };
        let (kind, priority) = (rng.choose(&["a", "b"]), rng.choose(&[1, 100, 100]));
        let retries = rng.below(2);
        self.play(&format!(
            "submit t{n} {group} kind={kind} priority={priority} retries={retries} {schedule}"
        ));
    }

    /// Applies a random change.
    pub(super) fn random_change(&mut self, rng: &mut Rng) {
        self.advance_ms(rng.below(40));
        match rng.below(10) {
            0 | 1 => _ = self.play("tick"),
            2 | 3 => _ = self.play(&format!("dispatch {} {}", rng.choose(&["w1", "w2"]), 1 + rng.below(3))),
            4..=6 => {
                let runs: Vec<_> = self.machine.tables().indexes().executing_after(None).collect();
                if !runs.is_empty() {
                    let (execution, run) = rng.choose(&runs);
                    let action = rng.choose(&["success", "success", "failed", "exception", "later"]);
                    self.play(&format!("complete {execution} {action} of={run}"));
                }
            }
            7 => {
                let n = 1_000 + rng.below(1_000_000);
                self.submit_random(rng, n);
            }
            8 => _ = self.play(&format!("cancel trade/t{}", rng.below(60))),
            _ => {
                self.flush();
                self.play(&format!("online w3 trade 1 start={}", rng.below(1_000)));
            }
        }
    }

    fn page(
        &self,
        queue: Queue,
        filter: &JobFilter,
        after: Option<&ListCursor>,
        limit: usize,
    ) -> (Vec<ListEntry>, Option<ListCursor>) {
        let (filter, after) = (filter.clone(), after.cloned());
        let list = JobListRequest { queue, filter, after, limit, ..JobListRequest::default() };
        let page = self.machine.tables().list(&list).unwrap();
        assert!(page.rows.len() <= limit);
        (page.rows, page.next)
    }

    fn all_pages(&self, queue: Queue, filter: &JobFilter) -> Vec<ListEntry> {
        let mut all = Vec::new();
        let mut cursor = None;
        loop {
            let (rows, next) = self.page(queue, filter, cursor.as_ref(), 7);
            all.extend(rows);
            cursor = next;
            if cursor.is_none() {
                return all;
            }
        }
    }

    fn log_page(
        &self,
        order: Order,
        after: Option<LogCursor>,
        limit: usize,
    ) -> (Vec<LogLine>, Option<LogCursor>) {
        let filter = LogFilter::default();
        let page =
            self.machine.tables().search_log(LogScope::All, order, &filter, |_| true, after, limit).unwrap();
        assert!(page.rows.len() <= limit);
        // Round-trip the cursor through its text form, as a page token does.
        let next = page
            .next
            .map(|cursor| cursor.to_string().parse::<LogCursor>().expect("a formatted cursor can be parsed"));
        (page.rows, next)
    }

    fn whole_log(&self, order: Order) -> Vec<LogLine> {
        let mut all = Vec::new();
        let mut cursor = None;
        loop {
            let (lines, next) = self.log_page(order, cursor, 5);
            all.extend(lines);
            cursor = next;
            if cursor.is_none() {
                return all;
            }
        }
    }
}

/// Returns the identity and the content of an entry, for comparisons.
fn describe_entry(entry: &ListEntry) -> (JobId, Option<RunId>, String) {
    let run = entry.view.run.as_ref();
    let state = run.map(|run| match &run.state {
        RunState::Active(live) => format!("{live:?}"),
        RunState::Ended(row) => format!("{row:?}"),
    });
    let text = format!("{:?} {state:?} {:?}", entry.view.row.revision, entry.view.periodic);
    (entry.view.id, run.map(|run| run.id).filter(|_| entry.is_run), text)
}

pub(super) fn seeds() -> Seeds {
    Seeds::select(1..1 + SEEDS)
}

/// Pages through a queue while it changes. Returns the number of unchanged rows, and how many of them were
/// missed or duplicated.
fn pages_under_change(seed: u64, queue: Queue) -> (usize, usize, usize) {
    let mut rng = Rng(seed);
    let mut fixture = Fixture::for_listings();
    fixture.populate(&mut rng);
    let filter = JobFilter::default();
    let before: BTreeSet<_> = fixture.all_pages(queue, &filter).iter().map(describe_entry).collect();
    let (mut seen, mut cursor) = (BTreeMap::<_, usize>::new(), None::<ListCursor>);
    loop {
        let limit = 1 + rng.below(5) as usize;
        let (rows, next) = fixture.page(queue, &filter, cursor.as_ref(), limit);
        rows.iter().for_each(|row| *seen.entry(describe_entry(row)).or_default() += 1);
        // Round-trip the cursor through its text form, as a page token does.
        cursor = next.map(|cursor| cursor.to_string().parse().expect("a formatted cursor can be parsed"));
        if cursor.is_none() {
            break;
        }
        (0..rng.below(4)).for_each(|_| fixture.random_change(&mut rng));
    }
    let after: BTreeSet<_> = fixture.all_pages(queue, &filter).iter().map(describe_entry).collect();
    let unchanged: Vec<_> = before.intersection(&after).collect();
    let times = |row| seen.get(row).copied().unwrap_or_default();
    let missed = unchanged.iter().filter(|row| times(**row) == 0).count();
    let duplicated = unchanged.iter().filter(|row| times(**row) > 1).count();
    (unchanged.len(), missed, duplicated)
}

#[test]
#[ignore = "slow"]
fn a_row_that_does_not_change_is_on_exactly_one_page() {
    let mut compared = BTreeMap::<Queue, usize>::new();
    for seed in seeds().iter() {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        for queue in QUEUES {
            let (unchanged, missed, duplicated) = pages_under_change(seed, queue);
            assert_eq!((missed, duplicated), (0, 0), "of {unchanged} rows of {queue:?}, seed {seed}");
            *compared.entry(queue).or_default() += unchanged;
        }
    }
    println!("compared: {compared:?}");
    assert!(!seeds().are_complete() || compared.values().all(|rows| *rows >= 20), "{compared:?}");
}

#[test]
fn log_search_misses_no_run_and_returns_unchanged_lines_once() {
    let describe = |line: &LogLine| format!("{:?}", line.view);
    let runs = |lines: &[LogLine]| -> BTreeSet<RunId> { lines.iter().map(|line| line.view.run).collect() };
    let mut compared = 0;
    for seed in seeds().iter() {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        for order in [Order::Oldest, Order::Newest] {
            let mut rng = Rng(seed);
            let mut fixture = Fixture::for_listings();
            fixture.populate(&mut rng);
            let before = fixture.whole_log(order);
            let mut seen = Vec::new();
            let mut cursor = None;
            loop {
                let (lines, next) = fixture.log_page(order, cursor, 1 + rng.below(6) as usize);
                seen.extend(lines);
                cursor = next;
                if cursor.is_none() {
                    break;
                }
                (0..rng.below(3)).for_each(|_| fixture.random_change(&mut rng));
            }
            let after = fixture.whole_log(order);
            // A run is unchanged if all of its lines are.
            let lines_of = |lines: &[LogLine], run: RunId| -> Vec<String> {
                lines.iter().filter(|line| line.view.run == run).map(describe).collect()
            };
            for run in runs(&before) {
                assert!(runs(&seen).contains(&run), "run {run} was missed, {order:?}, seed {seed}");
                let lines = lines_of(&before, run);
                if lines == lines_of(&after, run) {
                    assert_eq!(lines_of(&seen, run), lines, "run {run}, {order:?}, seed {seed}");
                    compared += 1;
                }
            }
        }
    }
    println!("{compared} runs did not change");
    assert!(!seeds().are_complete() || compared > 100, "{compared}");
}

#[test]
fn log_search_returns_the_same_lines_in_both_orders() {
    for seed in seeds().iter() {
        let mut rng = Rng(seed);
        let mut fixture = Fixture::for_listings();
        fixture.populate(&mut rng);
        let (oldest, newest) = (fixture.whole_log(Order::Oldest), fixture.whole_log(Order::Newest));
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

fn labels(entries: &[ListEntry]) -> Vec<String> {
    let state = |entry: &ListEntry| {
        let run = entry.view.run.as_ref().map_or(entry.view.id.to_string(), |run| run.id.to_string());
        format!("{} {run}", entry.view.row.spec.task_id)
    };
    entries.iter().map(state).collect()
}

#[test]
fn each_queue_has_its_order_and_its_rows() {
    let mut fixture = Fixture::for_listings();
    fixture.play("online w1 trade 9");
    fixture.play("submit low trade priority=200 , high trade priority=1 kind=b , mid trade , other stock");
    fixture.play(
        "submit soon trade at=5000 , later trade at=9000 , cron trade cron , rep trade every=1000 first=7000",
    );
    let filter = JobFilter::default();
    let list = |fixture: &Fixture, queue| labels(&fixture.all_pages(queue, &filter));
    assert_eq!(list(&fixture, Queue::Ready), ["other 2.3/0", "high 2.1/0", "mid 2.2/0", "low 2.0/0"]);
    assert_eq!(list(&fixture, Queue::Waiting), ["soon 3.0/0", "rep 3.3", "later 3.1/0"]);
    assert_eq!(list(&fixture, Queue::Cron), ["cron 3.2"]);
    assert_eq!(list(&fixture, Queue::Repeat), ["rep 3.3"]);
    assert_eq!(list(&fixture, Queue::Jobs).len(), 8);
    fixture.play("dispatch w1 3");
    assert_eq!(list(&fixture, Queue::Executing), ["high 2.1/0", "mid 2.2/0", "low 2.0/0"]);
    assert_eq!(list(&fixture, Queue::Ready), ["other 2.3/0"]);
    fixture.now = Timestamp::from_millis(2_000);
    fixture.play("complete 4.1 success");
    fixture.now = Timestamp::from_millis(3_000);
    fixture.play("complete 4.0 exception , 4.2 failed");
    assert_eq!(list(&fixture, Queue::Finished), ["high 2.1/0", "low 2.0/0", "mid 2.2/0"]);
    assert_eq!(list(&fixture, Queue::Dead), ["high 2.1/0"]);
}

#[test]
fn filters_narrow_a_list_down() {
    let mut fixture = Fixture::for_listings();
    fixture.play("online w1 trade 9");
    fixture
        .play("submit ship-1 trade priority=1 , ship-2 trade kind=b , bill-1 stock , bill-2 trade at=5000");
    fixture.now = Timestamp::from_millis(2_000);
    fixture.play("dispatch w1 9");
    let name = |text: &str| Some(NodeGroup::new(text).unwrap());
    let at = |from, to| TimeRange {
        from: Some(Timestamp::from_millis(from)),
        to: Some(Timestamp::from_millis(to)),
    };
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
        assert_eq!(labels(&fixture.all_pages(queue, &filter)), expected, "{queue:?} {filter:?}");
    }
    fixture.now = Timestamp::from_millis(3_000);
    fixture.play("complete 3.0 success , 3.1 exception");
    let dead = JobFilter { states: vec![JobState::Ended(FinalState::Dead)], ..any() };
    assert_eq!(labels(&fixture.all_pages(Queue::Finished, &dead)), ["ship-2 2.1/0"]);
    let ended = JobFilter { ended: at(3_000, 3_001), ..any() };
    assert_eq!(labels(&fixture.all_pages(Queue::Finished, &ended)), ["ship-2 2.1/0", "ship-1 2.0/0"]);
    assert_eq!(labels(&fixture.all_pages(Queue::Jobs, &ended)), ["ship-1 2.0/0", "ship-2 2.1/0"]);
}

#[test]
fn search_of_large_inputs_takes_several_pages_and_misses_no_job() {
    let mut fixture = Fixture::for_listings();
    // Masking makes a job with a secret expensive, so a few of these fill a page.
    let filler = "x".repeat(60_000);
    for n in 0..12 {
        fixture.play(&format!("submit t{n} trade payload={filler}order-{} secret=hunter2", n % 4));
    }
    let search = |text| JobFilter { input: Some(InputSearch::new(text)), ..JobFilter::default() };
    for queue in [Queue::Jobs, Queue::Ready] {
        let (rows, next) = fixture.page(queue, &search("hunter2"), None, 50);
        assert!(rows.is_empty() && next.is_some(), "{queue:?}");
        let found = fixture.all_pages(queue, &search("ORDER-3"));
        let task_ids: Vec<&str> = found.iter().map(|entry| entry.view.row.spec.task_id.as_str()).collect();
        assert_eq!(task_ids, ["t3", "t7", "t11"], "{queue:?}");
    }
}

#[test]
fn run_waiting_for_a_retry_is_found_by_its_last_tasktracker() {
    let mut fixture = Fixture::for_listings();
    fixture.play("online w1 trade 9");
    fixture.play("submit again trade retries=3");
    fixture.play("dispatch w1 1");
    fixture.play("complete 3.0 exception");
    let of_w1 = JobFilter { tracker: Some(Identity::new("w1").unwrap()), ..JobFilter::default() };
    for _ in 0..2 {
        assert_eq!(labels(&fixture.all_pages(Queue::Waiting, &of_w1)), ["again 2.0/0"]);
        assert_eq!(labels(&fixture.all_pages(Queue::Jobs, &of_w1)), ["again 2.0/0"]);
        fixture.flush();
    }
}

#[test]
fn the_history_of_nodes_is_listed_by_group_identity_event_and_time() {
    let mut fixture = Fixture::for_listings();
    for n in 0..5 {
        fixture.now = Timestamp::from_millis(1_000 * (n + 1));
        fixture.play(&format!("online w1 trade 4 start={n}"));
        fixture.play(&format!("online w2 stock 4 start={n}"));
    }
    fixture.play("offline w1 left");
    fixture.flush();
    let list = |filter: &NodeEventFilter| {
        let (mut all, mut before) = (Vec::new(), None::<Position>);
        loop {
            let page = fixture.machine.tables().node_events(filter, before, 2).unwrap();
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
    assert!(
        all.windows(2).all(|pair| pair[0].position > pair[1].position),
        "events must be listed newest first"
    );
    let of_stock = list(&NodeEventFilter { node_group: Some(NodeGroup::new("stock").unwrap()), ..any() });
    assert_eq!(of_stock.len(), 9);
    let disconnected =
        NodeEventFilter { identity: Some(Identity::new("w1").unwrap()), online: Some(false), ..any() };
    assert_eq!(list(&disconnected).len(), 5);
    assert!(list(&disconnected).iter().all(|event| event.row.event != NodeEvent::Online));
    let at = TimeRange { from: Some(Timestamp::from_millis(2_000)), to: Some(Timestamp::from_millis(3_000)) };
    assert_eq!(list(&NodeEventFilter { at, ..any() }).len(), 4);
}

/// Reads the feed one line at a time, which tests resuming in the middle of a log entry.
fn read_feed(fixture: &Fixture, cursor: &mut Cursor) -> String {
    let mut lines = String::new();
    loop {
        let batch = fixture.machine.feed().read(*cursor, fixture.machine.applied_index(), 1, |_| true);
        assert_eq!((batch.missed, batch.has_gap), (0, false));
        *cursor = fixture.machine.feed().seek(batch.cursor.number).0;
        let Some(line) = batch.lines.first() else { return lines };
        let view = fixture.machine.tables().feed_lines(line.run, &batch.lines).unwrap().pop();
        let event = view.map_or("gone".into(), |view: LogView| format!("{:?}", view.event));
        lines.push_str(&format!("{:?} {event}\n", line.number));
    }
}

#[test]
fn feed_reports_the_end_of_each_execution_in_a_batch() {
    let mut fixture = Fixture::for_listings();
    fixture.play("online w1 trade 9");
    fixture.play("submit a trade , b trade , c trade + dispatch w1 3");
    let mut cursor = fixture.machine.feed().from_now(fixture.machine.applied_index());
    fixture.play("complete 2.3 success , 2.4 failed , 2.5 success");
    expect_test::expect![[r#"
        (3, 1) Ended(Completed(ExecuteSuccess), "")
        (3, 2) FinalState(Succeeded, "")
        (3, 3) Ended(Completed(ExecuteFailed), "")
        (3, 4) FinalState(Failed, "")
        (3, 5) Ended(Completed(ExecuteSuccess), "")
        (3, 6) FinalState(Succeeded, "")
    "#]]
    .assert_eq(&read_feed(&fixture, &mut cursor));
}

#[test]
fn feed_delivers_each_line_once_in_order_and_reports_gaps() {
    let mut fixture = Fixture::for_listings();
    fixture.play("online w1 trade 9");
    let mut cursor = fixture.machine.feed().from_now(fixture.machine.applied_index());
    fixture.play("submit a trade retries=1 delay=5 + dispatch w1 1");
    fixture.play("log 2.1 from=1 one two");
    fixture.play("complete 2.1 later");
    fixture.play("cancel trade/a");
    let lines = read_feed(&fixture, &mut cursor);
    expect_test::expect![[r#"
        (2, 1) Received
        (2, 2) Sent
        (3, 1) Biz(Info, "one")
        (3, 2) Biz(Info, "two")
        (4, 1) Ended(Completed(ExecuteLater), "")
        (5, 1) Operation(Cancelled, Requester { by: None, reason: "" })
        (5, 2) FinalState(Cancelled, "cancelled")
    "#]]
    .assert_eq(&lines);
    // A reader that falls behind misses lines.
    let cursor = fixture.machine.feed().from_now(fixture.machine.applied_index());
    let early = cursor.number;
    for round in 0..8 {
        let jobs: Vec<String> = (0..9_000).map(|n| format!("r{round}-{n} trade at=99999999")).collect();
        fixture.play(&format!("submit {}", jobs.join(" , ")));
    }
    let batch = fixture.machine.feed().read(cursor, fixture.machine.applied_index(), 100_000, |_| true);
    assert_eq!(batch.missed + batch.lines.len() as u64, 8 * 9_000);
    assert!(batch.missed > 0 && !batch.has_gap);
    let (_, has_gap) = fixture.machine.feed().seek(early);
    assert!(has_gap, "a reader that seeks by line number must detect the gap, although not its size");
}

#[test]
fn group_log_is_complete_despite_interleaved_lines_of_other_groups() {
    let mut fixture = Fixture::for_listings();
    fixture.play("online w1 trade 9");
    fixture.play("online w2 stock 9");
    fixture.play("submit a trade , b stock , c trade");
    fixture.play("dispatch w1 2");
    fixture.play("dispatch w2 1");
    fixture.play("log 4.0 from=1 one");
    let many: Vec<String> = (0..200).map(|n| format!("line{n}")).collect();
    fixture.play(&format!("log 5.0 from=1 {}", many.join(" ")));
    fixture.play("log 4.1 from=1 two three");
    fixture.play("complete 4.0 success , 5.0 success , 4.1 success");
    fixture.flush();
    let biz_lines = |group: &str| {
        let filter = LogFilter { node_group: Some(NodeGroup::new(group).unwrap()), ..LogFilter::default() };
        let is_biz = |line: &LogView| matches!(line.event, LogEvent::Biz(..));
        let tables = fixture.machine.tables();
        let page = tables.search_log(LogScope::All, Order::Oldest, &filter, is_biz, None, 1_000).unwrap();
        let text =
            |line: LogLine| if let LogEvent::Biz(_, text) = line.view.event { text } else { String::new() };
        page.rows.into_iter().map(text).collect::<Vec<String>>()
    };
    assert_eq!(biz_lines("trade"), ["one", "two", "three"]);
    assert_eq!(biz_lines("stock"), many);
}

#[test]
fn first_page_finds_a_retry_behind_thousands_of_idle_schedules() {
    let mut it = Fixture::for_listings();
    it.play("online w1 trade 1");
    it.play("submit flaky trade retries=1");
    it.play("dispatch w1 1");
    let (execution, run) = it.machine.tables().indexes().executing_after(None).next().unwrap();
    it.play(&format!("complete {execution} exception of={run}"));
    it.play("submit delayed trade at=1001");
    for n in 0..2_100 {
        it.play(&format!("submit idle{n} trade every=700 first=1001"));
    }
    let (rows, _) = it.page(Queue::Waiting, &JobFilter { retrying: true, ..JobFilter::default() }, None, 50);
    assert_eq!(rows.iter().map(|entry| entry.view.id).collect::<Vec<_>>(), [run.job]);
}
