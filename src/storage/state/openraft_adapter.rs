//! Implements openraft's state machine traits by delegating to [`StateStore`].

use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use raftsman_fault_injection::failpoint::failpoint;

use super::super::blocking::{blocking, run_low_priority};
use super::super::latency::StateLatency;
use super::super::snapshot::SnapshotData;
use super::super::types::{LogId, SnapshotMeta, StoredMembership, Types};
use super::{StateError, StateStore};

type Snapshot = openraft::alias::SnapshotOf<Types, SnapshotData>;

/// The state machine that openraft drives. It is the only writer of the state.
#[derive(Debug)]
pub struct StateMachineAdapter {
    state: StateStore,
    latency: Arc<StateLatency>,
}

/// Builds a snapshot of the current state, concurrently with the applying of entries.
#[derive(Debug)]
pub struct SnapshotBuilder {
    state: StateStore,
}

impl StateMachineAdapter {
    pub(super) fn new(state: StateStore) -> StateMachineAdapter {
        StateMachineAdapter { state, latency: Arc::default() }
    }

    pub fn latency(&self) -> Arc<StateLatency> {
        Arc::clone(&self.latency)
    }
}

impl RaftStateMachine<Types> for StateMachineAdapter {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.state.position().map_err(io::Error::other)
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let _applying = self.latency.apply.start_unsampled();
            let applied = self.state.apply(&entry).await?;
            failpoint("state::before_reply");
            if let Some(responder) = responder {
                responder.send(applied);
            }
            failpoint("state::mid_batch");
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<SnapshotBuilder> {
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { state: self.state.clone() }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let _installing = self.latency.install.start_unsampled();
        let (state, meta) = (self.state.clone(), meta.clone());
        flatten_join_result(blocking(move || state.install(&meta, &snapshot)).await)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let snapshot = self.state.current_snapshot();
        Ok(snapshot.map(|snapshot| Snapshot { meta: snapshot.meta().clone(), snapshot }))
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.state.flush().await?;
        let state = self.state.clone();
        let snapshot =
            flatten_join_result(blocking(move || run_low_priority(|| state.build_snapshot())).await)?;
        // The snapshot also contains the entries that were written since the flush, and Raft is about to purge them.
        if self.state.durable_index() < snapshot.meta().last_log_id.map(|last| last.index) {
            self.state.flush().await?;
        }
        Ok(Snapshot { meta: snapshot.meta().clone(), snapshot })
    }
}

fn flatten_join_result<T>(
    done: Result<Result<T, StateError>, tokio::task::JoinError>,
) -> Result<T, io::Error> {
    done.map_err(io::Error::other)?.map_err(io::Error::other)
}
