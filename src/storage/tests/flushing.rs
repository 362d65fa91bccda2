//! Tests flushing the state: it waits for the log, reverts to the last flush on restart, and invokes its
//! callbacks.

use std::sync::Arc;
use std::time::Duration;

use openraft::storage::RaftStateMachine;
use raftsman_test_kit::wait;

use super::super::log::{FlushedIndex, LogStore};
use super::super::state::{DurableIndex, FlushPolicy, StateOptions, StateStore};
use super::super::types::log_id;
use super::super::{Store, StoreError};
use super::{CallbackRecorder, EAGER, append_durably, apply, entry, index, options, rocks, runtime};

fn open(dir: &std::path::Path, log: &Arc<FlushedIndex>, options: StateOptions) -> StateStore {
    StateStore::open(dir, rocks(), Arc::clone(log), Arc::new(DurableIndex::default()), options).unwrap()
}

#[test]
fn restart_reverts_to_last_flush_and_replay_restores_state() {
    let dir = tempfile::tempdir().unwrap();
    let log = Arc::new(FlushedIndex::everything());
    runtime().block_on(async {
        // On a slow host, the default age would flush the later entries too.
        let on_request = FlushPolicy { seal_age: Duration::from_secs(3600), ..FlushPolicy::default() };
        let state = open(dir.path(), &log, options(on_request));
        apply(&state, (0..200).map(entry)).await.unwrap();
        state.flush().await.unwrap();
        assert_eq!(state.durable_index(), Some(199));
        apply(&state, (200..400).map(entry)).await.unwrap();
        let digest = state.machine().read().digest();
        drop(state);

        let state = open(dir.path(), &log, options(FlushPolicy::default()));
        assert_eq!((index(state.position().unwrap().0), state.durable_index()), (Some(199), Some(199)));
        assert_ne!(state.machine().read().digest(), digest);
        apply(&state, (200..400).map(entry)).await.unwrap();
        assert_eq!(state.machine().read().digest(), digest);
        let (applied, membership) = state.state_machine().applied_state().await.unwrap();
        assert_eq!((index(applied), index(*membership.log_id())), (Some(399), Some(375)));
    });
}

#[test]
fn flush_waits_for_log_and_apply_stalls_at_two_sealed_buffers() {
    let dir = tempfile::tempdir().unwrap();
    let log = Arc::new(FlushedIndex::default());
    let runtime = runtime();
    runtime.block_on(async {
        let state = open(dir.path(), &log, options(EAGER));
        let everything = state.clone();
        let applying = tokio::spawn(async move { apply(&everything, (0..2000).map(entry)).await });
        wait::until_async("two sealed buffers", async || state.machine().read().sealed_buffers() >= 2).await;
        let stuck = state.machine().read().applied_index();
        assert!(
            !applying.is_finished() && stuck < 1000,
            "applying must stall while the log is not durable; reached index {stuck}"
        );
        assert_eq!(state.durable_index(), None);
        log.raise(500);
        let every_entry = wait::Wait::new("the last entry").pause_max(std::time::Duration::ZERO);
        every_entry
            .until_async(async || {
                let applied = state.machine().read().applied_index();
                assert!(
                    state.durable_index() <= log.get(),
                    "the durable state must never be ahead of the log"
                );
                log.raise(applied + 1);
                log.covers(1999)
            })
            .await
            .unwrap();
        applying.await.unwrap().unwrap();
        state.flush().await.unwrap();
        assert_eq!(state.durable_index(), Some(1999));
    });
}

#[test]
fn large_write_buffer_is_durable_without_memtable_flush() {
    let dir = tempfile::tempdir().unwrap();
    let log = Arc::new(FlushedIndex::everything());
    let never = FlushPolicy { flush_bytes: usize::MAX, ..EAGER };
    runtime().block_on(async {
        let state = open(dir.path(), &log, options(never));
        apply(&state, (0..2000).map(entry)).await.unwrap();
        wait::until_async("a flush", async || state.durable_index() >= Some(1000)).await;
        let durable = state.durable_index();
        drop(state);
        let state = open(dir.path(), &log, options(never));
        assert!(
            index(state.position().unwrap().0) >= durable,
            "entries reported as durable must survive a restart"
        );
    });
}

#[test]
fn on_applied_is_called_for_every_entry_in_order() {
    let (dir, recorder) = (tempfile::tempdir().unwrap(), CallbackRecorder::default());
    let log = Arc::new(FlushedIndex::everything());
    let mut options = options(EAGER);
    options.on_applied = recorder.on_applied();
    let state = open(dir.path(), &log, options);
    runtime().block_on(apply(&state, (0..60).map(entry))).unwrap();
    assert_eq!(recorder.all(), (0..60).map(|index| index.to_string()).collect::<Vec<_>>());
}

#[test]
fn an_entry_that_cannot_be_applied_stops_the_node() {
    let (dir, recorder) = (tempfile::tempdir().unwrap(), CallbackRecorder::default());
    let log = Arc::new(FlushedIndex::everything());
    let mut options = options(EAGER);
    options.on_fatal = recorder.on_fatal();
    let state = open(dir.path(), &log, options);
    runtime().block_on(async {
        apply(&state, [entry(5)]).await.unwrap();
        apply(&state, [entry(5)]).await.unwrap_err();
    });
    assert_eq!(recorder.all(), ["failed to apply entry 1.5: storage failed: the state machine panicked"]);
}

#[test]
fn store_with_log_behind_state_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    runtime().block_on(async {
        let mut store = Store::open(dir.path(), options(EAGER)).unwrap();
        append_durably(&mut store.log, (0..50).map(entry).collect()).await;
        apply(&store.state, (0..50).map(entry)).await.unwrap();
        store.state.flush().await.unwrap();
        let log_dir = store.data_dir.log_dir();
        drop(store);
        std::fs::remove_dir_all(&log_dir).unwrap();
        let mut log = LogStore::open(&log_dir, Arc::default(), options(EAGER).on_fatal).unwrap();
        append_durably(&mut log, (0..10).map(entry).collect()).await;
        drop(log);
        let error = Store::open(dir.path(), options(EAGER)).unwrap_err();
        assert!(error.to_string().contains("synced up to entry 49"), "{error}");
        // Without a sync record, the state's position still reveals the loss.
        std::fs::remove_file(dir.path().join("synced")).unwrap();
        match Store::open(dir.path(), options(EAGER)) {
            Err(StoreError::LogBehindState { applied, last }) => {
                assert_eq!((applied, last), (log_id(1, 49), Some(log_id(1, 9))));
            }
            other => panic!("expected LogBehindState, got {other:?}"),
        }
    });
}
