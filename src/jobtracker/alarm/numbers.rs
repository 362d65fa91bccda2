//! Collects the readings that the cluster-wide rules evaluate, from state that the leader already has. The
//! cost grows with the number of node groups and TaskTrackers, never with the number of jobs.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use super::tokens::{self, ExpiringToken};
use crate::domain::{Identity, Millis, NodeGroup, RunId, Timestamp};
use crate::jobtracker::JobTracker;
use crate::machine::command::OfflineReason;
use crate::machine::row::{LiveState, Row, TrackerRow, TrackerState};
use crate::machine::{BaseError, Indexes, Key, Machine, ReadyGroup, Rows};

/// How many ready runs of a group are examined to find the oldest. There is one candidate per kind and
/// priority.
const CANDIDATES_MAX: usize = 64;

/// The cluster as its leader sees it.
#[derive(Clone, Debug, Default)]
pub(super) struct Numbers {
    pub(super) now: Timestamp,
    /// Groups that have ready runs.
    pub(super) groups: BTreeMap<NodeGroup, Backlog>,
    pub(super) online: BTreeMap<NodeGroup, usize>,
    /// TaskTrackers that went offline because their heartbeats stopped, with the time at which they did.
    pub(super) silent: Vec<(NodeGroup, Identity, Timestamp)>,
    /// For each JobClient group, the larger of its pending and dead-letter feedback counts, and the limit.
    pub(super) feedback: BTreeMap<NodeGroup, (u64, u64)>,
    /// The time since each other JobTracker last responded, by name.
    pub(super) silences: Vec<(String, Duration)>,
    /// The offset of each JobTracker's clock from the majority in milliseconds, by name.
    pub(super) skews: Vec<(String, i64)>,
    /// How long cluster time remains paused until the wall clocks catch up with it.
    pub(super) stands_for: Option<Millis>,
    pub(super) tokens: Vec<ExpiringToken>,
}

/// The ready runs of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Backlog {
    pub(super) count: usize,
    /// When the longest-waiting run became ready, across all kinds and priorities.
    pub(super) oldest: Option<Timestamp>,
    /// The earliest occurrence of a periodic job that is due and has not started.
    pub(super) late: Option<(RunId, Timestamp)>,
}

/// The counts of a group's finished runs, by final state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Finished {
    pub(super) succeeded: u64,
    pub(super) failed: u64,
    pub(super) dead: u64,
}

impl Numbers {
    pub(super) async fn read(tracker: &JobTracker) -> Result<Numbers, BaseError> {
        let heads = |machine: &Machine| ready(machine.tables().indexes());
        let read = |rows: &Rows<'_>, ready| -> Result<Numbers, BaseError> {
            let mut numbers =
                Numbers { groups: backlogs(rows, ready)?, feedback: feedback(rows)?, ..Numbers::default() };
            for row in rows.scan(Bound::Included(&Key::first_tracker()), &Key::first_group()) {
                if let (key, Row::Tracker(row)) = row? {
                    numbers.add_tracker(key, &row);
                }
            }
            Ok(numbers)
        };
        let mut numbers = tracker.read_rows(heads, read).await?;
        numbers.now = tracker.now();
        numbers.stands_for = tracker.time_stands_for();
        numbers.tokens = tracker.look(tokens::expiring);
        numbers.add_jobtrackers(tracker);
        Ok(numbers)
    }

    fn add_tracker(&mut self, key: Key, row: &TrackerRow) {
        let Key::Tracker(group, who) = key else { return };
        match row.state {
            TrackerState::Online => *self.online.entry(group).or_default() += 1,
            TrackerState::Offline(OfflineReason::Silent) => self.silent.push((group, who, row.since)),
            TrackerState::Offline(_) => {}
        }
    }

    fn add_jobtrackers(&mut self, tracker: &JobTracker) {
        let metrics = tracker.raft().metrics();
        let members = metrics.voters.iter().chain(&metrics.learners);
        let names: BTreeMap<_, _> = members.map(|member| (member.id, member.node.name.clone())).collect();
        let name = |id| names.get(&id).filter(|name| !name.is_empty()).cloned();
        // A member that has never responded to this leader counts as silent since the start of the term.
        let leads_since = tracker.leadership().borrow().since;
        let leads_for = tracker.clock().monotonic().saturating_duration_since(leads_since);
        let silence = |id| metrics.silence.get(&id).copied().unwrap_or(leads_for);
        let others = names.keys().copied().filter(|id| *id != metrics.id);
        self.silences = others.filter_map(|id| Some((name(id)?, silence(id)))).collect();
        let skews = tracker.raft().clock_skews();
        self.skews = skews.iter().filter_map(|skew| Some((name(skew.node)?, skew.ms))).collect();
    }
}

/// Returns each group's backlog according to the index, with the candidates for its oldest run.
fn ready(indexes: &Indexes) -> Vec<(NodeGroup, Backlog, Vec<RunId>)> {
    let of_group = |(group, ready): (&NodeGroup, &ReadyGroup)| {
        let late = ready.first_instant().map(|(due, run)| (run, due));
        let backlog = Backlog { count: ready.len(), oldest: None, late };
        (group.clone(), backlog, ready.first_due().take(CANDIDATES_MAX).collect())
    };
    indexes.ready_groups().map(of_group).collect()
}

fn backlogs(
    rows: &Rows<'_>,
    ready: Vec<(NodeGroup, Backlog, Vec<RunId>)>,
) -> Result<BTreeMap<NodeGroup, Backlog>, BaseError> {
    let mut backlogs = BTreeMap::new();
    for (group, mut backlog, first_due) in ready {
        for run in first_due {
            if let Some(live) = rows.live_run(run)?
                && let LiveState::Ready { since } = live.state
            {
                backlog.oldest = Some(backlog.oldest.map_or(since, |oldest| oldest.min(since)));
            }
        }
        backlogs.insert(group, backlog);
    }
    Ok(backlogs)
}

fn feedback(rows: &Rows<'_>) -> Result<BTreeMap<NodeGroup, (u64, u64)>, BaseError> {
    let most = rows.meta().limits.feedback_max;
    let groups = rows.feedback_groups()?;
    Ok(groups.into_iter().map(|(group, row)| (group, (row.pending.max(row.dead), most))).collect())
}

/// Returns each group's counts of finished runs since the cluster was created.
pub(super) fn finished(rows: &Rows<'_>) -> Result<BTreeMap<NodeGroup, Finished>, BaseError> {
    let (from, to) = (Key::first_group(), Key::first_client());
    let mut groups = BTreeMap::new();
    for row in rows.scan(Bound::Included(&from), &to) {
        if let (Key::Group(group), Row::Group(row)) = row? {
            let finished = Finished { succeeded: row.succeeded, failed: row.failed, dead: row.dead };
            groups.insert(group, finished);
        }
    }
    Ok(groups)
}
