//! Bootstraps a new cluster from the tables of an old one, either restored from a backup or recovered from
//! one node's disk.
//!
//! The new cluster has a single member and a new cluster id, so that nodes of the old cluster are rejected.
//! Its terms are higher than all old terms, so that clients and TaskTrackers that are still running accept
//! the new leader. The Raft log starts after the restored state, so every node that joins receives a snapshot
//! first.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::RaftLogStorage;
use raftsman_domain::Timestamp;
use raftsman_state_machine::schema::audit::{Note, NoteKind};
use raftsman_state_machine::schema::level::FLOOR;
use raftsman_state_machine::{BaseError, IdFloor, Inventory, NoIdsLeft, RawRow, Restore, StateMachine};

use super::blocking::blocking;
use super::data_dir::{DataDir, DataDirError, UnfinishedDir};
use super::engine::Engines;
use super::fatal::OnFatal;
use super::log::{FlushedIndex, LogError, LogStore};
use super::salvage::Salvage;
use super::state::{DurableIndex, StateError, StateStore, load_state};
use super::types::{LogId, Membership, Node, NodeId, Payload, StoredMembership, Vote, log_id};
use super::{RocksEngines, StateOptions, StoreError, open_intact, startup_repair};

/// The margin added to the last known term. It is far more terms than a cluster goes through in its lifetime.
const TERM_MARGIN: u64 = 1_000_000;

/// An error while restoring or recovering a cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Ids(#[from] NoIdsLeft),
    #[error("cannot open the Raft log database: {0}")]
    Engine(#[from] super::engine::EngineError),
    #[error("disk I/O failed: {0}")]
    Io(#[from] io::Error),
    #[error("the rows read back from disk differ from the restored rows; check the disk")]
    VerificationFailed,
    #[error("this node has not joined a cluster yet; start it and run `raftsman cluster init`")]
    NoCluster,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("too little of this node's data is readable ({0}); recover another node, or restore a snapshot")]
    Unrecoverable(String),
}

impl From<BaseError> for BootstrapError {
    fn from(error: BaseError) -> BootstrapError {
        BootstrapError::State(error.into())
    }
}

/// The identity of a newly bootstrapped cluster and of its only member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCluster {
    pub cluster_id: String,
    pub node_id: NodeId,
}

/// Rows in key order.
pub type RowsToRestore = Box<dyn Iterator<Item = Result<RawRow, BaseError>> + Send>;

/// Creates a cluster without data in an empty directory. `prepare` makes its first changes.
///
/// # Errors
/// If the directory is not empty or its disk fails.
pub async fn create_empty(
    dir: &Path,
    node: Node,
    now: Timestamp,
    mut prepare: impl FnMut(&mut StateMachine) -> Result<(), BaseError>,
) -> Result<NewCluster, BootstrapError> {
    let nothing = (Box::new(std::iter::empty()) as RowsToRestore, Inventory::default());
    restore(dir, node, nothing, (0, now.into()), |machine| prepare(machine).map(|()| false)).await
}

/// Loads `rows` into an empty data directory and verifies them against the `expected` inventory. Then calls
/// `change` repeatedly, until it returns `false` to indicate that no work remains. `term` is the last known
/// term of the old cluster.
///
/// # Errors
/// If the directory is not empty or its disk fails. Partially restored data is removed.
pub async fn restore(
    dir: &Path,
    node: Node,
    (rows, expected): (RowsToRestore, Inventory),
    (term, floor): (u64, IdFloor),
    change: impl FnMut(&mut StateMachine) -> Result<bool, BaseError>,
) -> Result<NewCluster, BootstrapError> {
    let unfinished = UnfinishedDir::begin(dir)?;
    let (state_dir, engines) = (unfinished.state_dir(), engines());
    let loading = Arc::clone(&engines);
    let loaded = blocking(move || load_state(&state_dir, &*loading, rows)).await;
    if loaded.map_err(io::Error::other)?? != expected {
        return Err(BootstrapError::VerificationFailed);
    }
    let durable = Arc::new(DurableIndex::default());
    let state = open_state(&unfinished.state_dir(), &engines, &durable, StateOptions::offline())?;
    let first_index = state.machine().write().raise_ids(floor)?;
    state.modify_in_steps(change).await?;
    let log = LogStore::open_on(engines.open_log(&unfinished.log_dir())?, durable, log_fatal_error())?;
    let created = NewCluster { cluster_id: random_cluster_id(), node_id: unfinished.node_id() };
    initialize_raft(&state, log, (created.node_id, node), first_term(term, first_index)).await?;
    let level = state.machine().read().feature_level();
    drop(state);
    unfinished.finish(&created.cluster_id, level)?;
    Ok(created)
}

/// The storage of a stopped node, opened for offline inspection or recovery.
#[derive(Debug)]
pub struct StoppedNode {
    state: StateStore,
    log: LogStore,
    /// Set if `state` and `log` were salvaged from damaged files.
    salvage: Option<Salvage>,
    /// Dropped last, because it holds the directory lock.
    data_dir: DataDir,
}

/// The cluster information found on a stopped node's disk.
#[derive(Clone, Debug)]
pub struct KnownCluster {
    pub cluster_id: String,
    pub node_id: NodeId,
    /// The record of this node, which may be a learner. It is empty if the node was removed.
    pub node: Node,
    pub voters: BTreeMap<NodeId, Node>,
    /// The peer addresses of the other voters and learners.
    pub other_members: Vec<String>,
    /// The index of the node's last log entry.
    pub last_index: u64,
    /// The term of that entry.
    pub last_term: u64,
    /// The timestamp of the last log entry, applied or not.
    pub time: Timestamp,
}

impl StoppedNode {
    /// Opens the data directory of a stopped node.
    ///
    /// # Errors
    /// If `dir` is not a data directory, the node is running, or its files are damaged.
    pub fn open(dir: &Path) -> Result<StoppedNode, BootstrapError> {
        let data_dir = DataDir::open_existing(dir)?;
        let (log, state) = open_stopped(&data_dir)?;
        Ok(StoppedNode { state, log, salvage: None, data_dir })
    }

    /// Like [`StoppedNode::open`], but salvages the readable data if files are damaged.
    ///
    /// # Errors
    /// If `dir` is not a data directory, the node is running, or the disk fails.
    pub async fn open_or_salvage(dir: &Path) -> Result<StoppedNode, BootstrapError> {
        let data_dir = DataDir::open_existing(dir)?;
        let repair = match open_stopped(&data_dir) {
            Ok((log, state)) => return Ok(StoppedNode { state, log, salvage: None, data_dir }),
            Err(error) if error.is_damage() => {
                data_dir.repair().unwrap_or_else(|| startup_repair::required_repair(&data_dir, &error))
            }
            Err(error) => return Err(error.into()),
        };
        let options = StateOptions { on_level: data_dir.on_level(), ..StateOptions::offline() };
        let (state, log, salvage) = Salvage::collect(&data_dir, repair, options).await?;
        Ok(StoppedNode { state, log, salvage: Some(salvage), data_dir })
    }

    /// Describes the damage, if the node's data had to be salvaged.
    pub fn damage(&self) -> Option<&str> {
        self.salvage.as_ref().map(|salvage| salvage.repair.reason.as_str())
    }

    /// Reads the cluster id and the latest membership from the state and the log.
    ///
    /// # Errors
    /// If the node never joined a cluster, or the disk fails.
    pub fn cluster(&self) -> Result<KnownCluster, BootstrapError> {
        let (applied, mut members) = self.state.position()?;
        let end = self.end_index();
        let mut time = self.state.machine().read().now();
        let mut last_term = applied.map_or(0, |applied| applied.leader_id.term);
        let mut next = applied.map_or(0, |applied| applied.index + 1);
        while next < end {
            let entries = self.log.entries(next, end)?;
            next = entries.last().map_or(end, |last| last.log_id.index + 1);
            for entry in entries {
                last_term = entry.log_id.leader_id.term;
                if let Payload::Normal(proposal) = &entry.payload {
                    time = time.max(proposal.entry().at);
                }
                if let Payload::Membership(newer) = entry.payload {
                    members = StoredMembership::new(Some(entry.log_id), newer);
                }
            }
        }
        let membership = members.membership();
        let voters = membership.voter_ids().filter_map(|id| Some((id, membership.get_node(&id)?.clone())));
        let voters: BTreeMap<NodeId, Node> = voters.collect();
        let cluster_id = self.data_dir.cluster_id().filter(|_| !voters.is_empty());
        let node = membership.get_node(&self.data_dir.node_id());
        if let Some(damage) = self.damage().filter(|_| node.is_none()) {
            return Err(BootstrapError::Unrecoverable(damage.to_owned()));
        }
        let others = membership.nodes().filter(|(id, _)| **id != self.data_dir.node_id());
        Ok(KnownCluster {
            cluster_id: cluster_id.ok_or(BootstrapError::NoCluster)?,
            node_id: self.data_dir.node_id(),
            node: node.cloned().unwrap_or_default(),
            voters,
            other_members: others.map(|(_, node)| node.peer_addr.clone()).collect(),
            last_index: end.saturating_sub(1).max(applied.map_or(0, |applied| applied.index)),
            last_term,
            time,
        })
    }

    /// Makes this node the only member of a new cluster. The new cluster keeps all of the node's log entries,
    /// committed or not. Work that the lost nodes may have continued is protected as in a restore.
    ///
    /// It is safe to call this again after a crash. The cluster id changes first, and from then on the old
    /// cluster rejects the node.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn bootstrap_new_cluster(mut self, floor: IdFloor) -> Result<NewCluster, BootstrapError> {
        let known = self.cluster()?;
        let created = NewCluster { cluster_id: random_cluster_id(), node_id: known.node_id };
        if let Some(salvage) = &self.salvage {
            salvage.begin(&self.data_dir)?;
        }
        self.data_dir.replace_cluster_id(&created.cluster_id, known.other_members.clone())?;
        self.state.replay(&self.log, self.end_index()).await?;
        let first_index = self.state.machine().write().raise_ids(floor)?;
        let mut protection = Restore::for_recovery(floor.now);
        self.data_dir.on_level()(FLOOR)?;
        self.state.modify_in_steps(|machine| protection.step(machine)).await?;
        let vote = self.log.last_vote();
        let last = self.log.last_log_id().map(|last| last.leader_id.term);
        let (applied, _) = self.state.position()?;
        let applied = applied.map(|applied| applied.leader_id.term);
        let term = [vote.map(|vote| vote.leader_id.term), last, applied].into_iter().flatten().max();
        let detail = format!(
            "recovered from cluster {} at log index {}, written at {}",
            known.cluster_id, known.last_index, known.time
        );
        let note = Note { kind: NoteKind::ClusterRecovered, node: known.node.name.clone(), detail };
        self.state.machine().write().record_origin(floor.now, note)?;
        initialize_raft(
            &self.state,
            self.log,
            (known.node_id, known.node),
            first_term(term.unwrap_or_default(), first_index),
        )
        .await?;
        drop(self.state);
        if let Some(salvage) = self.salvage {
            salvage.finish(&self.data_dir)?;
        }
        Ok(created)
    }

    /// Replays the entries that are known to be committed, as startup does, and passes the state machine to
    /// the closure.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn inspect<T>(&self, inspect: impl FnOnce(&StateMachine) -> T) -> Result<T, BootstrapError> {
        let committed = self.log.committed()?.map_or(0, |committed| committed.index + 1);
        self.state.replay(&self.log, committed.min(self.end_index())).await?;
        Ok(inspect(&self.state.machine().read()))
    }

    /// Returns the indexes of the first and last log entries, or `None` if the log is empty.
    pub fn log_range(&self) -> Option<(u64, u64)> {
        let first = self.log.purged_log_id().map_or(0, |purged| purged.index + 1);
        self.log.last_log_id().map(|last| (first, last.index)).filter(|(first, last)| first <= last)
    }

    pub fn data_dir(&self) -> &DataDir {
        &self.data_dir
    }

    /// Returns the index after the last log entry.
    fn end_index(&self) -> u64 {
        self.log.last_log_id().map_or(0, |last| last.index + 1)
    }
}

/// Chooses the first term of the new cluster. Clients ignore a leader whose term is lower than one they have
/// seen. Terms grow far more slowly than `first_index`, the index at which ids continue, so that index also
/// exceeds the terms of every earlier cluster.
fn first_term(last_known: u64, first_index: u64) -> u64 {
    if last_known < first_index { first_index } else { last_known + TERM_MARGIN }
}

/// Initializes Raft with a single member and a log that starts after the current state.
async fn initialize_raft(
    state: &StateStore,
    mut log: LogStore,
    (id, node): (NodeId, Node),
    term: u64,
) -> Result<(), BootstrapError> {
    let members = Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, node)]));
    let members = members.map_err(io::Error::other)?;
    let applied = state.machine().read().applied_index();
    let last = log.last_log_id().map_or(0, |last| last.index);
    let at: LogId = log_id(term, applied.max(last) + 1);
    // Save the vote first, so that the node can never vote in an earlier term.
    log.save_vote(&Vote::new(term, id)).await?;
    state.initialize_at(at, &members).await?;
    log.purge(at).await?;
    Ok(())
}

fn open_stopped(data_dir: &DataDir) -> Result<(LogStore, StateStore), StoreError> {
    let (log, state) = open_intact(data_dir, &engines(), StateOptions::offline(), LogStore::open_on)?;
    // The log was synced when it was opened, and the state of a new cluster must be able to advance past its
    // end.
    log.flushed_index().raise(u64::MAX);
    Ok((log, state))
}

fn open_state(
    dir: &Path,
    engines: &Arc<dyn Engines>,
    durable: &Arc<DurableIndex>,
    options: StateOptions,
) -> Result<StateStore, StateError> {
    // The whole log was synced when it was opened.
    let flushed = Arc::new(FlushedIndex::everything());
    StateStore::open(dir, Arc::clone(engines), flushed, Arc::clone(durable), options)
}

fn engines() -> Arc<dyn Engines> {
    Arc::new(RocksEngines)
}

/// Returns a handler that logs a fatal error without aborting the process. The caller receives the error as a
/// result.
fn log_fatal_error() -> OnFatal {
    Arc::new(|why| raftsman_log::error!(why, "the data directory cannot be used"))
}

fn random_cluster_id() -> String {
    format!("{:016x}", fastrand::u64(1..))
}

impl StateOptions {
    fn offline() -> StateOptions {
        StateOptions { on_fatal: log_fatal_error(), ..StateOptions::production() }
    }
}
