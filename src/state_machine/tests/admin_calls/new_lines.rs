//! A reader that follows a log with a cursor gets every line once, at a cost that does not grow with the log.

use std::collections::BTreeMap;

use raftsman_domain::{
    Action, Backoff, BizLogLevel, BizLogLine, JobId, JobSpec, Millis, RetryPolicy, RunId, Timestamp,
};

use super::{every_second, retry};
use crate::fixture::Fixture;
use crate::schema::command::{BizLog, Complete, ExecutionLines, Return};
use crate::schema::reply::Push;
use crate::tests::helpers::{cancel, completion, plain_job};
use crate::tests::random::Rng;
use crate::views::listing::new_lines::{LineCursor, NewLines};
use crate::{Command, LogEvent, LogView, Order};

#[derive(Default)]
struct Reader {
    cursor: LineCursor,
    lines: Vec<LogView>,
}

impl Reader {
    fn read(&mut self, it: &Fixture, job: JobId, limit: usize) -> NewLines {
        let rows = it.machine.tables();
        let page =
            rows.new_job_lines(&rows.job_view(job).unwrap().unwrap(), self.cursor.clone(), limit).unwrap();
        assert!(page.lines.len() <= limit && (page.is_at_end || page.lines.len() == limit));
        self.cursor = page.cursor.to_string().parse().unwrap();
        self.lines.extend(page.lines.iter().cloned());
        page
    }

    fn output(&self) -> BTreeMap<RunId, Vec<String>> {
        let mut output = BTreeMap::<_, Vec<_>>::new();
        for line in &self.lines {
            if let LogEvent::Biz(_, text) = &line.event {
                output.entry(line.run).or_default().push(text.clone());
            }
        }
        output
    }
}

/// The lines have falling times, as if the TaskTracker's clock ran backwards.
fn log(push: &Push, first: u64, count: u64) -> Command {
    let line = |number| BizLogLine {
        at: Timestamp::from_millis(900_000 - number),
        level: BizLogLevel::Info,
        text: format!("{} {number}", push.execution),
    };
    let lines = (first..first + count).map(line).collect();
    Command::BizLog(BizLog { lines: vec![ExecutionLines { execution: push.execution, first, lines }] })
}

/// Describes the lines without their times, because that of `Received` changes when a run ends.
fn sorted(lines: impl IntoIterator<Item = LogView>) -> Vec<String> {
    let text = |it: LogView| format!("{} {:?} {:?} {:?}", it.run, it.execution, it.tracker, it.event);
    let mut texts = Vec::from_iter(lines.into_iter().map(text));
    texts.sort();
    texts
}

fn whole_log(it: &Fixture, job: JobId) -> Vec<LogView> {
    let rows = it.machine.tables();
    let runs = rows.runs(job, Order::Oldest, None, 1000).unwrap().rows;
    runs.iter().flat_map(|run| rows.run_log(run.id).unwrap()).chain(rows.job_log(job).unwrap()).collect()
}

#[test]
fn each_line_is_returned_once_across_retries_and_overlapping_runs() {
    let (mut overlaps, mut manual_retries) = (0, 0);
    for seed in 0..24 {
        let (mut rng, mut it) = (Rng(seed), Fixture::with_tracker().checked_at_the_end());
        let spec = if seed % 2 == 0 { every_second("a") } else { plain_job("a") };
        let policy = RetryPolicy { retries_max: 1, backoff: Backoff::Fixed(Millis::new(1)) };
        let job = it.submit(JobSpec { retry: policy, ..spec }).job;
        let (mut reader, mut executing) = (Reader::default(), Vec::<(Push, u64)>::new());
        let mut written = BTreeMap::<RunId, Vec<String>>::new();
        for _ in 0..80 {
            it.advance_ms(rng.choose(&[0, 0, 1, 600]));
            executing.extend(it.dispatch().into_iter().map(|push| (push, 1)));
            overlaps += usize::from(executing.len() > 1);
            if !executing.is_empty() {
                let (push, first) = executing.remove(rng.below(executing.len() as u64) as usize);
                let count = rng.below(4);
                let texts = (first..first + count).map(|number| format!("{} {number}", push.execution));
                written.entry(push.run).or_default().extend(texts);
                let mut entry = vec![log(&push, first, count)];
                let end = |action| Command::Complete(Complete { results: vec![completion(&push, action)] });
                match rng.below(12) {
                    0 => entry.push(end(Action::ExecuteException)),
                    1 => entry
                        .push(Command::Return(Return { executions: vec![push.execution], started: true })),
                    2 => {
                        entry.extend([end(Action::ExecuteFailed), retry(push.run)]);
                        manual_retries += 1;
                    }
                    _ => executing.push((push.clone(), first + count)),
                }
                // A run that is older than the last eight is not followed for the note about its retry.
                let newest = it.machine.tables().job_view(job).unwrap().unwrap().runs_created();
                entry.truncate(if push.run.number + 8 < newest { 2 } else { 3 });
                it.entry(entry);
            }
            if rng.one_in(2) {
                let page = reader.read(&it, job, rng.choose(&[1, 2, 5, 12]));
                assert!(!page.has_ended || executing.is_empty(), "seed {seed}");
            }
        }
        it.run(cancel(job));
        reader.read(&it, job, 3);
        executing.iter().for_each(|(push, _)| it.complete(push, Action::ExecuteSuccess));
        it.reopen();
        while !reader.read(&it, job, 7).is_at_end {}
        let last = reader.read(&it, job, 7);
        assert!(last.has_ended && last.lines.is_empty(), "seed {seed}");
        written.retain(|_, lines| !lines.is_empty());
        assert_eq!(reader.output(), written, "seed {seed}");
        assert_eq!(sorted(reader.lines), sorted(whole_log(&it, job)), "seed {seed}");
    }
    assert!(overlaps > 100 && manual_retries > 20, "{overlaps} {manual_retries}");
}

#[test]
fn output_is_between_the_start_and_the_end_of_its_execution_and_a_retry_reopens_the_log() {
    let (mut it, mut reader) = (Fixture::with_tracker(), Reader::default());
    let run = it.submit(plain_job("a"));
    let push = it.only_push();
    it.run(log(&push, 1, 1));
    it.complete(&push, Action::ExecuteFailed);
    let page = reader.read(&it, run.job, 100);
    use LogEvent::{Biz, Ended, FinalState, Operation, Received, Sent};
    let events = |page: NewLines| Vec::from_iter(page.lines.into_iter().map(|line| line.event));
    assert!(page.has_ended);
    assert!(matches!(events(page)[..], [Received, Sent, Biz(..), Ended(..), FinalState(..)]));
    it.run(retry(run));
    let page = reader.read(&it, run.job, 100);
    assert!(!page.has_ended);
    assert!(matches!(events(page)[..], [Operation(..), Received]));
}

#[test]
fn runs_beyond_those_that_a_cursor_follows_wait_for_their_turn() {
    let (mut it, mut reader) = (Fixture::with_tracker().checked_at_the_end(), Reader::default());
    let job = it.submit(every_second("a")).job;
    (0..100).for_each(|_| it.wait(1));
    let page = reader.read(&it, job, 1000);
    assert_eq!((page.lines.len(), page.is_at_end), (64, true));
    it.run(cancel(job));
    assert!(reader.read(&it, job, 1000).has_ended);
    assert_eq!(sorted(reader.lines), sorted(whole_log(&it, job)));
}

#[test]
fn cost_of_a_call_depends_on_neither_the_lines_nor_the_runs_before_it() {
    let rows_read = |runs, lines| {
        let (mut it, mut reader) = (Fixture::with_tracker().checked_at_the_end(), Reader::default());
        let job = it.submit(every_second("a")).job;
        for _ in 0..runs {
            let push = it.only_push();
            it.complete(&push, Action::ExecuteSuccess);
            it.advance_ms(1000);
        }
        let push = it.only_push();
        it.run(log(&push, 1, lines));
        while !reader.read(&it, job, 1000).is_at_end {}
        it.run(log(&push, lines + 1, 2));
        it.reopen();
        it.base.take_rows_read();
        assert_eq!(reader.read(&it, job, 1000).lines.len(), 2);
        it.base.take_rows_read()
    };
    let cost = rows_read(10, 10);
    assert!(cost > 0);
    assert_eq!(rows_read(100, 3000), cost);
}
