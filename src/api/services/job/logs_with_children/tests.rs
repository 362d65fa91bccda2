//! Pages of a log with children have each line once, and cost the same however long the children's logs are.

use raftsman_domain::{BizLogLevel, BizLogLine, Children, FanOut, JobSpec, Millis};
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::schema::command::{
    BizLog, Dispatch, ExecutionLines, RequestKey, Submit, TrackerOnline,
};
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::{Command, Reply};

use super::*;

const SHARDS: u32 = 3;

/// Starts shards that print the numbers from 1 on at the same time. Every seventh line has a time in the past.
fn printing_shards(count: u64) -> (Fixture, RunId) {
    let mut it = Fixture::new().checked_at_the_end();
    let mut spec = JobSpec::new("trade".parse().unwrap(), "t".parse().unwrap(), "k".parse().unwrap());
    spec.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(SHARDS))));
    let online = TrackerOnline {
        node_group: spec.node_group.clone(),
        identity: "w1".parse().unwrap(),
        incarnation: 1,
        capacity: SHARDS,
        kinds: Vec::new(),
        held_executions: Vec::new(),
        extension: Default::default(),
        labels: None,
    };
    let Reply::Online(session) = it.run(Command::TrackerOnline(online)) else { panic!("no session") };
    let submit = Submit::new(RequestKey::None, vec![Arc::new(spec)]);
    let Reply::Submitted(replies) = it.run(Command::Submit(submit)) else { panic!("no submit") };
    let SubmitReply::Accepted(job) = replies[0] else { panic!("{replies:?}") };
    it.run(Command::Tick);
    it.run(Command::Dispatch(Dispatch { session, runs_max: SHARDS, only: None }));
    let line = |number: u64| BizLogLine {
        at: it.now + Millis::new(if number.is_multiple_of(7) { number - 5 } else { number }),
        level: BizLogLevel::Info,
        text: number.to_string(),
    };
    let executing = it.machine.tables().indexes().executing_after(None);
    let lines = executing.map(|(execution, _)| ExecutionLines {
        execution,
        first: 1,
        lines: (1..=count).map(line).collect(),
    });
    let command = Command::BizLog(BizLog { lines: lines.collect() });
    it.run(command);
    it.reopen();
    (it, RunId { job, number: 0 })
}

/// Returns the output of each shard, and the most rows that a page has read.
fn read_all((it, run): &(Fixture, RunId), order: Order, limit: usize) -> (Vec<Vec<u64>>, usize) {
    let filter = pb::LogFilter { types: vec![pb::JobLogType::Biz.into()], ..Default::default() };
    let criteria = LineFilter::parse(filter, None).unwrap();
    let (mut output, mut rows_max, mut from) = (vec![Vec::new(); SHARDS as usize], 0, None);
    loop {
        it.base.take_rows_read();
        let page = page(it.machine.tables(), (*run, &criteria), order, from, limit).unwrap().unwrap();
        rows_max = rows_max.max(it.base.take_rows_read());
        for entry in page.entries {
            output[entry.child_index as usize].push(entry.text.parse().unwrap());
        }
        let Some(next) = page.next else { return (output, rows_max) };
        from = Some(next.to_string().parse().unwrap());
    }
}

#[test]
fn pages_of_any_size_have_each_line_once_and_in_order() {
    let cluster = printing_shards(80);
    for limit in [1, 5, 100, 1000] {
        assert_eq!(read_all(&cluster, Order::Oldest, limit).0, vec![Vec::from_iter(1..=80); 3], "{limit}");
        assert_eq!(
            read_all(&cluster, Order::Newest, limit).0,
            vec![Vec::from_iter((1..=80).rev()); 3],
            "{limit}"
        );
    }
}

#[test]
fn cost_of_a_page_does_not_grow_with_the_logs() {
    let (short, long) = (printing_shards(400), printing_shards(1200));
    for order in [Order::Oldest, Order::Newest] {
        let (few, many) = (read_all(&short, order, 100).1, read_all(&long, order, 100).1);
        assert!(few > 100 && many <= few + few / 10, "{few} and {many} rows");
    }
}
