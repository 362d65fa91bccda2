//! Tests building, sending, receiving and installing snapshots, and the rejection of broken transfers.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use raftsman_domain::Timestamp;
use raftsman_state_machine::{LogEntry, ReadRows};
use raftsman_test_kit::wait;

use super::super::log::FlushedIndex;
use super::super::snapshot::{CHUNK_BYTES_MAX, SnapshotChunk, SnapshotData, TransferError};
use super::super::state::{DurableIndex, FlushPolicy, StateStore};
use super::super::types::{Entry, Payload, Proposal, log_id};
use super::{
    CallbackRecorder, EAGER, apply, entry, index, options, random_bytes, rocks, runtime, seed, spec, submit,
};

fn open(dir: &Path, policy: FlushPolicy) -> StateStore {
    let log = Arc::new(FlushedIndex::everything());
    StateStore::open(dir, rocks(), log, Arc::new(DurableIndex::default()), options(policy)).unwrap()
}

async fn build(state: &StateStore) -> SnapshotData {
    let mut machine = state.state_machine();
    let mut builder = machine.try_create_snapshot_builder(true).await.unwrap();
    builder.build_snapshot().await.unwrap().snapshot
}

/// Transfers a snapshot chunk by chunk, as the network would.
fn send(from: &SnapshotData, to: &StateStore) -> Result<SnapshotData, TransferError> {
    let mut receiver = to.receive_snapshot()?;
    for chunk in from.reader()? {
        receiver.push(chunk?)?;
    }
    receiver.finish()
}

async fn install(state: &StateStore, data: SnapshotData) {
    let meta = data.meta().clone();
    state.state_machine().install_snapshot(&meta, data).await.unwrap();
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
#[ignore = "slow"]
fn snapshot_over_256_mib_transfers_and_survives_restart() {
    const MIB: usize = 1 << 20;
    let mut random = fastrand::Rng::with_seed(seed("store_big_snapshot"));
    let (source_dir, target_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut job = |index: u64| {
        let mut payload = vec![0; MIB];
        random.fill(&mut payload);
        let commands = vec![submit(vec![spec(index, Bytes::from(payload))])];
        let payload = Payload::Normal(Proposal::new(LogEntry::new(Timestamp::from_millis(index), commands)));
        Entry { log_id: log_id(1, index), payload }
    };
    runtime().block_on(async {
        let (source, target) = (
            open(source_dir.path(), FlushPolicy::default()),
            open(target_dir.path(), FlushPolicy::default()),
        );
        for index in 1..=270 {
            apply(&source, [job(index)]).await.unwrap();
        }
        let snapshot = build(&source).await;
        assert!(snapshot.bytes() > 256 * MIB as u64, "{} bytes", snapshot.bytes());
        assert!(
            source.durable_index() >= index(snapshot.meta().last_log_id),
            "the state must be durable up to the snapshot"
        );
        let received = send(&snapshot, &target).unwrap();
        install(&target, received).await;
        let digest = source.machine().read().digest();
        assert_eq!(target.machine().read().digest(), digest);
        assert_eq!(target.position().unwrap(), source.position().unwrap());
        apply(&target, [job(271)]).await.unwrap();
        drop(target);

        let target = open(target_dir.path(), FlushPolicy::default());
        assert_eq!(
            target.machine().read().digest(),
            digest,
            "a restart must revert to the installed snapshot"
        );
        assert_eq!(target.current_snapshot().unwrap().meta(), snapshot.meta());
        let key = raftsman_state_machine::Key::TaskKey(
            raftsman_domain::NodeGroup::new("trade").unwrap(),
            raftsman_domain::TaskId::new("t200").unwrap(),
        );
        let row = |state: &StateStore| state.machine().read().tables().get(&key).unwrap();
        assert!(row(&target).is_some() && row(&target) == row(&source));
    });
}

#[test]
fn install_discards_old_buffers_and_indexes_and_calls_on_applied() {
    let (source_dir, target_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let recorder = CallbackRecorder::default();
    runtime().block_on(async {
        let source = open(source_dir.path(), EAGER);
        apply(&source, (0..500).map(entry)).await.unwrap();
        let snapshot = build(&source).await;
        // The target's log is not durable, so its write buffers cannot be written. They must be discarded
        // with the old state.
        let (log, mut options) = (Arc::new(FlushedIndex::default()), options(EAGER));
        options.on_applied = recorder.on_applied();
        let target =
            StateStore::open(target_dir.path(), rocks(), Arc::clone(&log), Arc::default(), options).unwrap();
        apply(&target, (0..5).map(entry)).await.unwrap();
        target.machine().write().seal();
        install(&target, send(&snapshot, &target).unwrap()).await;
        assert_eq!(recorder.all().last().unwrap(), "499");
        assert_eq!(target.machine().read().sealed_buffers(), 0);
        assert_eq!(target.machine().read().digest(), source.machine().read().digest());
        assert_eq!(target.durable_index(), Some(499));
        // These entries can fill all write buffers, so applying them may wait for the log.
        log.raise(519);
        apply(&target, (500..520).map(entry)).await.unwrap();
        apply(&source, (500..520).map(entry)).await.unwrap();
        assert_eq!(target.machine().read().digest(), source.machine().read().digest());
        assert_eq!(
            names(target_dir.path()).len(),
            3,
            "expected CURRENT, one generation and one snapshot: {:?}",
            names(target_dir.path())
        );
    });
}

#[test]
fn replaced_snapshot_is_deleted_only_after_its_transfer() {
    let dir = tempfile::tempdir().unwrap();
    runtime().block_on(async {
        let state = open(dir.path(), EAGER);
        apply(&state, (0..300).map(entry)).await.unwrap();
        let old = build(&state).await;
        let mut reader = old.reader().unwrap();
        reader.next().unwrap().unwrap();
        apply(&state, (300..600).map(entry)).await.unwrap();
        let new = build(&state).await;
        let path = old.path().to_owned();
        assert!(path != new.path() && path.exists());
        drop(old);
        assert!(reader.by_ref().all(|chunk| chunk.is_ok()), "the old snapshot's files must still exist");
        drop(reader);
        assert!(!path.exists());
        assert_eq!(state.current_snapshot().unwrap().path(), new.path());
    });
}

#[test]
fn broken_snapshot_stream_is_rejected() {
    let (source_dir, target_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut random = fastrand::Rng::with_seed(seed("store_broken_stream"));
    runtime().block_on(async {
        let (source, target) = (open(source_dir.path(), EAGER), open(target_dir.path(), EAGER));
        apply(&source, (0..400).map(entry)).await.unwrap();
        let snapshot = build(&source).await;
        let chunks: Vec<_> = snapshot.reader().unwrap().map(Result::unwrap).collect();
        let is_small = |chunk: &SnapshotChunk| match chunk {
            SnapshotChunk::Data(data) => data.len() <= CHUNK_BYTES_MAX,
            SnapshotChunk::File { .. } | SnapshotChunk::End { .. } => true,
        };
        assert!(chunks.iter().all(is_small));
        let receive = |chunks: &[SnapshotChunk]| {
            let mut receiver = target.receive_snapshot()?;
            chunks.iter().cloned().try_for_each(|chunk| receiver.push(chunk))?;
            receiver.finish()
        };
        for length in 0..chunks.len() {
            receive(&chunks[..length]).expect_err("a truncated stream must be rejected");
        }
        for _ in 0..50 {
            let mut lost = chunks.clone();
            lost.remove(random.usize(0..chunks.len()));
            receive(&lost).expect_err("a stream with a missing chunk must be rejected");
            let mut swapped = chunks.clone();
            let at = random.usize(1..chunks.len());
            swapped.swap(at - 1, at);
            receive(&swapped).expect_err("a stream with swapped chunks must be rejected");
            receive(&flipped(chunks.clone(), &mut random))
                .expect_err("a stream with a flipped bit must be rejected");
        }
        for name in ["../CURRENT", "a/b", ".hidden", "", "\n"] {
            let evil = [SnapshotChunk::File { name: name.into(), bytes: 0 }];
            assert!(matches!(receive(&evil), Err(TransferError::InvalidName(_))), "{name:?}");
        }
        assert_eq!(
            names(target_dir.path()).len(),
            2,
            "failed transfers must leave no files: {:?}",
            names(target_dir.path())
        );
        receive(&chunks).expect("the complete stream must be accepted");
    });
}

fn flipped(mut chunks: Vec<SnapshotChunk>, random: &mut fastrand::Rng) -> Vec<SnapshotChunk> {
    loop {
        let at = random.usize(0..chunks.len());
        if let SnapshotChunk::Data(data) = &mut chunks[at] {
            let mut bytes = data.to_vec();
            let at = random.usize(0..bytes.len());
            bytes[at] ^= 1 << random.u8(0..8);
            *data = Bytes::from(bytes);
            return chunks;
        }
    }
}

#[test]
fn leftovers_of_a_crash_are_removed_at_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    runtime().block_on(async {
        let state = open(dir.path(), EAGER);
        apply(&state, (0..100).map(entry)).await.unwrap();
        build(&state).await;
    });
    let before = names(dir.path());
    for name in ["db-90", "building-91", "recv-92", "snap-93"] {
        fs::create_dir(dir.path().join(name)).unwrap();
        fs::write(
            dir.path().join(name).join("RAFTSMAN-SNAPSHOT"),
            random_bytes(&mut fastrand::Rng::new(), 50),
        )
        .unwrap();
    }
    let state = open(dir.path(), EAGER);
    assert_eq!(names(dir.path()), before);
    assert_eq!(index(state.current_snapshot().unwrap().meta().last_log_id), Some(99));
}

/// Raft purges the log up to a snapshot as soon as it is built, and the log refuses a purge beyond the durable state.
#[test]
fn entries_that_are_written_while_a_snapshot_is_built_are_durable_when_it_is_ready() {
    let (dir, log) = (tempfile::tempdir().unwrap(), Arc::new(FlushedIndex::default()));
    let never_durable = FlushPolicy { seal_age: EAGER.seal_age, ..FlushPolicy::default() };
    runtime().block_on(async {
        let durable = Arc::new(DurableIndex::default());
        let state =
            StateStore::open(dir.path(), rocks(), Arc::clone(&log), durable, options(never_durable)).unwrap();
        apply(&state, [entry(0)]).await.unwrap();
        let mut building = pin!(build(&state));
        assert!(building.as_mut().now_or_never().is_none(), "the first flush waits for the log");
        log.raise(1);
        wait::until("the first flush", || state.durable_index() == Some(0));
        let written = state.rows_written();
        apply(&state, [entry(1)]).await.unwrap();
        wait::until("the write of the later entry", || state.rows_written() > written);

        assert_eq!(index(building.await.meta().last_log_id), Some(1));
        assert_eq!(state.durable_index(), Some(1));
    });
}
