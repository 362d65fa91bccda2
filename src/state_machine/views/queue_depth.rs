//! The queue depths of each node group, and the age of its oldest ready run.

use std::collections::BTreeMap;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, Timestamp};

use crate::index::active::{ReadyGroup, ReadyRank};
use crate::schema::key::Key;
use crate::schema::row::{ActiveState, Row};
use crate::schema::stats::QueueDepth;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::state::Tables;

/// The number of runs examined per kind and priority. A run that is ready again for a retry is dispatched
/// before younger runs, so the run that has been ready longest is not always the first.
const SAMPLED_RUNS: usize = 16;
/// The number of priorities examined per kind.
const SAMPLED_PRIORITIES: usize = 64;

/// The in-memory part of the queue depths: the queue lengths and the candidates for the oldest ready run.
#[derive(Clone, Debug, Default)]
pub struct QueueHeads(BTreeMap<NodeGroup, (QueueDepth, Vec<RunId>)>);

impl Tables {
    /// Returns the depths of every node group that has an active run. The cost is proportional to the number
    /// of groups and TaskTrackers, not to the queue lengths.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn depths(&self) -> Result<BTreeMap<NodeGroup, QueueDepth>, BaseError> {
        self.rows.depths_of(self.queue_heads())
    }

    /// Returns the number of waiting and ready runs of each node group, without reading the disk.
    /// The children of one root run count as one.
    pub fn backlogs(&self) -> BTreeMap<NodeGroup, u64> {
        let indexes = self.indexes();
        let waiting = indexes.waiting_runs().map(|(group, runs)| (group, runs as u64));
        let ready = indexes.ready_groups().map(|(group, ready)| (group, ready.len() as u64));
        let mut backlogs = BTreeMap::new();
        waiting.chain(ready).for_each(|(group, runs)| *backlogs.entry(group.clone()).or_default() += runs);
        indexes.workflows().queued_children.discount(&mut backlogs);
        backlogs
    }

    /// Returns the input of [`Rows::depths_of`] without reading the disk, for a reader that holds the rows of
    /// this moment.
    pub fn queue_heads(&self) -> QueueHeads {
        let mut heads = BTreeMap::<NodeGroup, (QueueDepth, Vec<RunId>)>::new();
        let indexes = self.indexes();
        for (group, waiting) in indexes.waiting_runs() {
            heads.entry(group.clone()).or_default().0.waiting = waiting as u64;
        }
        for (group, ready) in indexes.ready_groups() {
            let (depth, first) = heads.entry(group.clone()).or_default();
            (depth.ready, *first) = (ready.len() as u64, head_runs(ready));
        }
        for (session, executing) in indexes.executing_by_session() {
            let Some((group, _)) = indexes.session(session) else { continue };
            heads.entry(group.clone()).or_default().0.executing += executing as u64;
        }
        QueueHeads(heads)
    }
}

impl Rows<'_> {
    /// Completes the queue depths with the time since which each group's first runs have been ready. `heads`
    /// must come from the same state as these rows.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn depths_of(&self, heads: QueueHeads) -> Result<BTreeMap<NodeGroup, QueueDepth>, BaseError> {
        let depth = |(group, (depth, first)): (NodeGroup, (QueueDepth, Vec<RunId>))| {
            Ok((group, QueueDepth { ready_since: self.ready_since(first)?, ..depth }))
        };
        heads.0.into_iter().map(depth).collect()
    }

    fn ready_since(&self, runs: Vec<RunId>) -> Result<Option<Timestamp>, BaseError> {
        let keys: Vec<Key> = runs.into_iter().map(Key::Active).collect();
        let since = |row: Option<Row>| match row {
            Some(Row::Active(active)) => match active.state {
                ActiveState::Ready { since } => Some(since),
                ActiveState::Waiting { .. }
                | ActiveState::Executing { .. }
                | ActiveState::Parent(_)
                | ActiveState::Suspended { .. } => None,
            },
            Some(_) | None => None,
        };
        Ok(self.get_many(&keys)?.into_iter().filter_map(since).min())
    }
}

/// Returns the first runs of each kind and priority.
fn head_runs(ready: &ReadyGroup) -> Vec<RunId> {
    let mut first_runs = Vec::new();
    for (_, ranks) in ready.kinds() {
        let mut from: Option<ReadyRank> = ranks.first().copied();
        for _ in 0..SAMPLED_PRIORITIES {
            let Some(first) = from else { break };
            let (priority, ..) = first;
            let same = ranks.range(first..).take_while(|(of, ..)| *of == priority).take(SAMPLED_RUNS);
            first_runs.extend(same.map(|(_, _, run)| *run));
            from = ranks
                .range((priority, Timestamp::MAX, MAX_RUN_ID)..)
                .find(|(of, ..)| *of > priority)
                .copied();
        }
    }
    first_runs
}

/// An upper bound for the runs with the same priority and due time.
const MAX_RUN_ID: RunId = RunId { job: JobId(Position::MAX), number: u64::MAX };
