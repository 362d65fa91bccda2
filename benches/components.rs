//! Microbenchmarks of the components that every job passes through: the encoding of entries and rows, the
//! calendar, the log with its fsync, and the state database.
//!
//! The log and the database are stored in the temporary directory. `-- calendar` runs the benchmarks whose
//! name contains "calendar"; `--help` lists the other options.

use std::sync::Arc;

use bytes::Bytes;
use divan::Bencher;
use divan::counter::ItemsCount;
use openraft::storage::{IOFlushed, RaftLogStorage as _};
use openraft::type_config::TypeConfigExt as _;
use raftsman::calendar::PreparedCron;
use raftsman::domain::{CronSchedule, DstRule, JobSpec, Kind, NodeGroup, RequestId, TaskId, Timestamp};
use raftsman::state_machine::schema::codec;
use raftsman::state_machine::schema::command::{Fingerprint, RequestKey, Submit};
use raftsman::state_machine::{Command, EmptyBaseStore, LogEntry, StateMachine, WriteBuffer};
use raftsman::storage::engine::StateEngine as _;
use raftsman::storage::types::{Entry, Payload, Types, log_id};
use raftsman::storage::{DurableIndex, LogStore, OnFatal, Proposal, RocksBase};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Jobs of an entry.
const BATCHES: [usize; 3] = [1, 100, 500];
const PAYLOAD: [u8; 200] = [7; 200];

fn main() {
    divan::main();
}

fn entry(jobs: usize) -> LogEntry {
    let id = RequestId::new("r").expect("a name");
    let request = RequestKey::Id { id, fingerprint: Fingerprint::default() };
    let jobs = (0..jobs).map(job).collect();
    let submit = Command::Submit(Submit { request, jobs, rejected: Vec::new() });
    LogEntry { at: Timestamp::from_millis(1_000_000), commands: vec![submit] }
}

fn job(number: usize) -> Arc<JobSpec> {
    let group = NodeGroup::new("bench").expect("a name");
    let (task, kind) = (TaskId::new(number.to_string()), Kind::new("noop"));
    let mut spec = JobSpec::new(group, task.expect("a name"), kind.expect("a name"));
    spec.payload = Bytes::from_static(&PAYLOAD);
    Arc::new(spec)
}

#[divan::bench(args = BATCHES)]
fn codec_encodes_an_entry(bencher: Bencher<'_, '_>, jobs: usize) {
    let entry = entry(jobs);
    bencher.counter(ItemsCount::new(jobs)).bench(|| codec::encode_entry(&entry));
}

#[divan::bench(args = BATCHES)]
fn codec_decodes_an_entry(bencher: Bencher<'_, '_>, jobs: usize) {
    let bytes = codec::encode_entry(&entry(jobs));
    bencher.counter(ItemsCount::new(jobs)).bench(|| codec::decode_entry(bytes.clone()));
}

/// An expression and its zone.
const CRONS: [(&str, &str); 5] = [
    ("* * * * * ?", "UTC"),
    ("0 */5 * * * ?", "Asia/Shanghai"),
    ("0 30 2 * * ?", "America/New_York"),
    ("0 0 12 L-2 * ?", "Europe/Berlin"),
    ("0 4 * * 1-5", "UTC"),
];

fn cron((expression, zone): (&str, &str)) -> PreparedCron {
    let (expression, time_zone) = (expression.to_owned(), zone.to_owned());
    let schedule = CronSchedule { expression, time_zone, dst: DstRule::default() };
    PreparedCron::new(&schedule).expect("it is a cron")
}

#[divan::bench(args = CRONS)]
fn calendar_reads_an_expression(expression_and_zone: (&str, &str)) -> PreparedCron {
    cron(expression_and_zone)
}

#[divan::bench(args = CRONS)]
fn calendar_plans_instants(bencher: Bencher<'_, '_>, expression_and_zone: (&str, &str)) {
    let (prepared, count) = (cron(expression_and_zone), 16);
    let after = Timestamp::from_millis(1_800_000_000_000);
    bencher.counter(ItemsCount::new(count)).bench(|| prepared.next_after(after, count));
}

fn never() -> OnFatal {
    Arc::new(|why| panic!("storage failed: {why}"))
}

#[divan::bench(args = BATCHES, sample_size = 1)]
fn log_appends_and_syncs(bencher: Bencher<'_, '_>, jobs: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let durable = Arc::new(DurableIndex::everything());
    let mut log = LogStore::open(dir.path(), durable, never()).expect("an empty log opens");
    let proposal = Proposal::new(entry(jobs));
    let mut index = 0;
    bencher.counter(ItemsCount::new(jobs)).bench_local(|| {
        let entry = Entry { log_id: log_id(1, index), payload: Payload::Normal(proposal.clone()) };
        index += 1;
        runtime.block_on(async {
            let (done, synced) = Types::oneshot();
            log.append([entry], IOFlushed::signal(done)).await.expect("it is written");
            synced.await.expect("it answers").expect("it is synced");
        });
    });
}

/// What submits of so many jobs leave behind.
fn layer(jobs: usize) -> Arc<WriteBuffer> {
    let mut machine = StateMachine::open(Arc::new(EmptyBaseStore)).expect("nothing is read");
    machine.apply(1, &entry(jobs)).expect("nothing is read");
    machine.seal().expect("something has changed")
}

#[divan::bench(args = [1_000, 10_000], sample_size = 1)]
fn state_writes_a_layer(bencher: Bencher<'_, '_>, jobs: usize) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let base = RocksBase::open(dir.path()).expect("an empty database opens");
    let layer = layer(jobs);
    bencher.counter(ItemsCount::new(jobs)).bench_local(|| base.write(&layer).expect("it is written"));
}
