//! Paging through a log or following it returns each line once, and reads about as many rows as it returns.

use raftsman_domain::{Action, BizLogLevel, BizLogLine, RunId, Timestamp};

use crate::fixture::Fixture;
use crate::schema::command::{BizLog, ExecutionLines};
use crate::schema::reply::Push;
use crate::tests::helpers::plain_job;
use crate::{Command, LogCursor, LogEvent, LogFilter, LogLine, LogScope, Order, Page};

/// Starts a job that prints the numbers from 1 on. Its clock jumps back and forth.
fn printing(it: &mut Fixture, task: &str, count: u64) -> Push {
    it.submit(plain_job(task));
    let push = it.only_push();
    let line = |number: u64| BizLogLine {
        at: Timestamp::from_millis(it.machine.now().as_millis() + number * 7 % 10),
        level: BizLogLevel::Info,
        text: number.to_string(),
    };
    let lines =
        vec![ExecutionLines { execution: push.execution, first: 1, lines: (1..=count).map(line).collect() }];
    it.run(Command::BizLog(BizLog { lines }));
    it.advance_ms(5);
    push
}

fn page(
    it: &Fixture,
    scope: LogScope,
    order: Order,
    after: Option<&str>,
    limit: usize,
) -> Page<LogLine, LogCursor> {
    let after = after.map(|token| token.parse().unwrap());
    it.machine.tables().search_log(scope, order, &LogFilter::default(), |_| true, after, limit).unwrap()
}

fn all_pages(it: &Fixture, scope: LogScope, order: Order, limit: usize) -> Vec<LogLine> {
    let (mut lines, mut token) = (Vec::new(), None);
    loop {
        let page = page(it, scope, order, token.as_deref(), limit);
        lines.extend(page.rows);
        let Some(next) = page.next else { return lines };
        token = Some(next.to_string());
    }
}

fn output(lines: &[LogLine], run: RunId) -> Vec<u64> {
    let number = |line: &LogLine| match &line.view.event {
        LogEvent::Biz(_, text) if line.view.run == run => text.parse().ok(),
        _ => None,
    };
    lines.iter().filter_map(number).collect()
}

#[test]
fn pages_of_any_size_return_each_line_once_in_the_order_of_writing() {
    let mut it = Fixture::with_tracker().checked_at_the_end();
    let pushes =
        [("short", 3), ("long", 70), ("next", 3)].map(|(task, count)| printing(&mut it, task, count));
    pushes.iter().for_each(|push| it.complete(push, Action::ExecuteSuccess));
    it.wait(1);
    let run = pushes[1].run;
    for (scope, count) in [(LogScope::Run(run), 74), (LogScope::Job(run.job), 74), (LogScope::All, 88)] {
        for limit in [1, 2, 7, 100] {
            let (oldest, mut newest) =
                (all_pages(&it, scope, Order::Oldest, limit), all_pages(&it, scope, Order::Newest, limit));
            newest.reverse();
            for lines in [oldest, newest] {
                assert_eq!(
                    (output(&lines, run), lines.len()),
                    (Vec::from_iter(1..=70), count),
                    "{scope:?} {limit}"
                );
            }
        }
    }
}

#[test]
fn cost_of_a_page_depends_neither_on_the_length_of_its_log_nor_on_other_logs() {
    let rows_read = |count| {
        let mut it = Fixture::with_tracker().checked_at_the_end();
        let pushes = ["before", "read", "after"].map(|task| printing(&mut it, task, count));
        pushes.iter().for_each(|push| it.complete(push, Action::ExecuteSuccess));
        it.wait(1);
        it.reopen();
        let (run, mut costs) = (pushes[1].run, Vec::new());
        for scope in [LogScope::Run(run), LogScope::Job(run.job), LogScope::All] {
            for order in [Order::Oldest, Order::Newest] {
                let half = page(&it, scope, order, None, count as usize / 2).next.unwrap().to_string();
                it.base.take_rows_read();
                assert_eq!(page(&it, scope, order, Some(&half), 10).rows.len(), 10);
                costs.push(it.base.take_rows_read());
            }
        }
        let rows = it.machine.tables();
        assert_eq!(rows.late_result(run, &it.ended(run)).unwrap(), None);
        costs.push(it.base.take_rows_read());
        costs
    };
    let costs = rows_read(600);
    assert!(costs.iter().all(|rows| *rows > 0), "{costs:?}");
    assert_eq!(rows_read(2000), costs);
}

#[test]
fn follower_reads_one_row_for_each_of_its_lines_and_none_for_other_jobs() {
    let mut it = Fixture::with_tracker().checked_at_the_end();
    let mut cursor = it.machine.feed().from_now(it.machine.applied_index());
    let [_, followed, _] = ["before", "followed", "after"].map(|task| printing(&mut it, task, 500).run);
    it.flush();
    it.base.take_rows_read();
    let mut count = 0;
    loop {
        let batch = it.machine.feed().read(cursor, it.machine.applied_index(), 100, |run| run == followed);
        if batch.lines.is_empty() {
            break;
        }
        count += it.machine.tables().feed_lines(followed, &batch.lines).unwrap().len();
        cursor = batch.cursor;
    }
    let rows_read = it.base.take_rows_read();
    assert!(count == 502 && (500..520).contains(&rows_read), "{rows_read} rows for {count} lines");
}

#[test]
fn token_without_a_position_continues_after_its_line() {
    let mut it = Fixture::with_tracker();
    let run = printing(&mut it, "a", 4).run;
    let newest = page(&it, LogScope::Run(run), Order::Newest, None, 1);
    let token = newest.next.unwrap().to_string();
    let released = token.rsplitn(5, ' ').last();
    assert_eq!(output(&page(&it, LogScope::Run(run), Order::Newest, released, 9).rows, run), [3, 2, 1]);
}
