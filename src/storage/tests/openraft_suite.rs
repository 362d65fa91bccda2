//! Runs openraft's conformance suite for log stores and state machines.

use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::super::fatal;
use super::super::log::{FlushedIndex, LogStore};
use super::super::state::{DurableIndex, FlushPolicy, StateMachineAdapter, StateStore};
use super::super::types::Types;
use super::{options, rocks};

/// Builds a log and a state that do not wait for each other, because the suite drives them independently.
struct IndependentStores;

impl StoreBuilder<Types, LogStore, StateMachineAdapter, TempDir> for IndependentStores {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachineAdapter), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let anything = Arc::new(DurableIndex::everything());
        let log = LogStore::open(&dir.path().join("log"), anything, fatal::abort_process()).unwrap();
        let always = Arc::new(FlushedIndex::everything());
        let options = options(FlushPolicy::default());
        let state = StateStore::open(
            &dir.path().join("state"),
            rocks(),
            always,
            Arc::new(DurableIndex::default()),
            options,
        )
        .unwrap();
        Ok((dir, log, state.state_machine()))
    }
}

#[test]
fn openrafts_suite_passes() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(Suite::test_all(IndependentStores)).unwrap();
}
