//! Snapshots of the counts in the in-memory indexes, for use with a row snapshot of the same moment. Writers
//! are blocked while a snapshot is taken, so it reads only memory and its cost depends only on the number of
//! groups and TaskTrackers.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{Identity, NodeGroup, RunId, SessionId};

use crate::index::active::GroupCounts;
use crate::index::processes::ProcessHold;
use crate::schema::key::Key;
use crate::schema::row::{Row, TrackerRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::state::Tables;

/// The maximum number of groups whose ready counts are captured. With more groups, the ready counts are
/// omitted.
const READY_GROUPS_MAX: usize = 1_000;

/// The numbers of executing and ready runs.
#[derive(Clone, Debug, Default)]
pub struct LoadSnapshot {
    /// Executing runs per session. Idle sessions are omitted.
    executing: BTreeMap<SessionId, usize>,
    ready: Option<BTreeMap<NodeGroup, usize>>,
    suspects: BTreeMap<SessionId, RunId>,
    holds: BTreeMap<SessionId, ProcessHold>,
}

/// The numbers of active runs in each node group.
#[derive(Clone, Debug, Default)]
pub struct CountsSnapshot {
    pub(super) load: LoadSnapshot,
    /// The counts per group. Of the executing runs, they include only workflows, which no TaskTracker executes.
    pub(super) groups: BTreeMap<NodeGroup, GroupCounts>,
    pub(super) suspended_schedules: BTreeMap<NodeGroup, u64>,
    pub(super) on_demand: BTreeMap<NodeGroup, u64>,
}

/// A TaskTracker's row with its number of executing runs.
#[derive(Clone, Debug)]
pub struct TrackerView {
    pub node_group: NodeGroup,
    pub identity: Identity,
    pub row: Arc<TrackerRow>,
    pub executing: usize,
    /// The at-most-once executions that it still runs after their runs have ended.
    pub continuing: usize,
}

impl Tables {
    /// Captures the current numbers of executing and ready runs.
    pub fn load_snapshot(&self) -> LoadSnapshot {
        let groups = self.indexes().ready_groups().take(READY_GROUPS_MAX + 1);
        let ready: BTreeMap<_, _> = groups.map(|(group, ready)| (group.clone(), ready.len())).collect();
        LoadSnapshot {
            executing: self.indexes().executing_by_session().collect(),
            ready: (ready.len() <= READY_GROUPS_MAX).then_some(ready),
            suspects: self.indexes().suspects().collect(),
            holds: self.indexes().process_holds(self.meta().now, &self.meta().limits),
        }
    }

    /// Captures the current counts of all groups.
    pub fn counts_snapshot(&self) -> CountsSnapshot {
        let (indexes, workflows) = (self.indexes(), self.indexes().workflows());
        let counts = |group: &NodeGroup| {
            let executing = workflows.parents_in(group) as u64;
            (group.clone(), GroupCounts { executing, ..indexes.group_without_executing(group) })
        };
        CountsSnapshot {
            load: self.load_snapshot(),
            groups: indexes.groups().into_iter().map(counts).collect(),
            suspended_schedules: indexes.pauses().suspended_schedules().clone(),
            on_demand: indexes.on_demand_counts(),
        }
    }
}

impl LoadSnapshot {
    /// Returns the suspected poison job for which a session is quarantined.
    pub fn suspect_on(&self, session: SessionId) -> Option<RunId> {
        self.suspects.get(&session).copied()
    }

    /// Returns the quarantine in another node group that holds back a session's process.
    pub fn hold_on(&self, session: SessionId) -> Option<ProcessHold> {
        self.holds.get(&session).copied()
    }

    /// Whether a quarantine holds back any process.
    pub fn has_holds(&self) -> bool {
        !self.holds.is_empty()
    }

    /// Returns the number of ready runs in a group, if the snapshot contains ready counts.
    pub fn ready(&self, group: &NodeGroup) -> Option<usize> {
        self.ready.as_ref().map(|ready| ready.get(group).copied().unwrap_or_default())
    }
}

impl Rows<'_> {
    /// Returns all known TaskTrackers, both online and offline.
    ///
    /// # Errors
    /// Fails if the base store cannot be read, as do the other reads in this module.
    pub fn trackers(&self, load: &LoadSnapshot) -> Result<Vec<TrackerView>, BaseError> {
        self.trackers_between(&Key::first_tracker(), &Key::first_group(), load)
    }

    /// Returns the known TaskTrackers of one group.
    pub fn trackers_of(&self, group: &NodeGroup, load: &LoadSnapshot) -> Result<Vec<TrackerView>, BaseError> {
        let (from, to) = Key::trackers_of(group);
        self.trackers_between(&from, &to, load)
    }

    fn trackers_between(
        &self,
        from: &Key,
        to: &Key,
        load: &LoadSnapshot,
    ) -> Result<Vec<TrackerView>, BaseError> {
        let mut trackers = Vec::new();
        for row in self.scan(Bound::Included(from), to) {
            if let (Key::Tracker(node_group, identity), Row::Tracker(row)) = row? {
                let executing = load.executing.get(&row.session).copied().unwrap_or_default();
                let continuing = self.continuing_runs(&row)?.len();
                trackers.push(TrackerView { node_group, identity, row, executing, continuing });
            }
        }
        Ok(trackers)
    }
}
