//! Collects the readings that the cluster-wide rules evaluate, from state that the leader already has. The
//! cost grows with the number of node groups and TaskTrackers, never with the number of jobs.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::{AlarmTarget, Identity, Millis, NodeGroup, RunId, TaskId, Timestamp};
use raftsman_state_machine::schema::command::OfflineReason;
use raftsman_state_machine::schema::row::{ActiveState, Row, TrackerRow, TrackerState};
use raftsman_state_machine::{BaseError, Indexes, Key, ReadRows, ReadyGroup, Rows, StateMachine};

use super::calendar_expiry::{self, FiniteCalendar};
use super::lost_trackers::{self, LostTracker, Presence};
use super::member_ages::MemberAges;
use super::token_expiry::{self, ExpiringToken};
use crate::JobTracker;
use crate::health::{Health, IndexReader, read_indexes};
use crate::node_state::outboxes::{OutboxOptions, OutboxStatus};

/// How many ready runs of a group are examined to find the oldest. There is one candidate per kind and
/// priority.
const CANDIDATES_MAX: usize = 64;
/// How many due occurrences of a group are examined to find one that no gate holds back.
const OCCURRENCES_MAX: usize = 256;

/// The cluster as its leader sees it.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterReadings {
    pub(super) now: Timestamp,
    /// Groups that have ready runs and are not paused.
    pub(super) groups: BTreeMap<NodeGroup, Backlog>,
    pub(super) online: BTreeMap<NodeGroup, usize>,
    /// The silent TaskTrackers that have not been replaced, in the order of their node groups.
    pub(super) lost: Vec<LostTracker>,
    /// For each JobClient group, the larger of its pending and dead-letter feedback counts, and the limit.
    pub(super) feedback: BTreeMap<NodeGroup, (u64, u64)>,
    /// The time since each other JobTracker last responded, by name.
    pub(super) silences: Vec<(String, Duration)>,
    /// The offset of each JobTracker's clock from the majority in milliseconds, by name.
    pub(super) skews: Vec<(String, i64)>,
    /// How long cluster time remains paused until the wall clocks catch up with it.
    pub(super) time_paused_for: Option<Millis>,
    pub(super) tokens: Vec<ExpiringToken>,
    pub(super) calendars: Vec<FiniteCalendar>,
    /// The notification targets that cannot be reached, each with its failed attempts and its last error.
    pub(super) failing_targets: Vec<(AlarmTarget, u32, String)>,
    pub(super) outboxes: Vec<(OutboxOptions, OutboxStatus)>,
}

/// The ready runs of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Backlog {
    pub(super) count: usize,
    /// When the longest-waiting run became ready, across all kinds and priorities.
    pub(super) oldest: Option<Timestamp>,
    /// The earliest occurrence of a periodic job that is due and has not started, although no gate holds it back.
    pub(super) late: Option<(RunId, Timestamp)>,
    /// The task id of the job that has waited longest.
    pub(super) example: Option<TaskId>,
    /// What would let that job start.
    pub(super) remedy: String,
}

/// The ready runs of a group that are read to complete its [`Backlog`].
struct Candidates {
    first_due: Vec<RunId>,
    occurrences: Vec<(Timestamp, RunId)>,
    first: Option<RunId>,
}

/// The counts of a group's finished runs, by final state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FinishedCounts {
    pub(super) succeeded: u64,
    pub(super) failed: u64,
    pub(super) dead: u64,
}

impl ClusterReadings {
    pub(super) async fn read(tracker: &JobTracker, ages: &MemberAges) -> Result<ClusterReadings, BaseError> {
        let read = |rows: &Rows<'_>, load| {
            let indexes = tracker.index_reader();
            let lease = tracker.options().sessions.reclaim_after.into();
            ClusterReadings::of_tables(rows, &tracker.health(rows, &load, &indexes), &indexes, lease)
        };
        let mut readings = tracker.read_rows(|machine| machine.tables().load_snapshot(), read).await?;
        #[cfg(feature = "server")]
        readings.add_targets(tracker);
        readings.now = tracker.now();
        readings.time_paused_for = tracker.time_paused_for();
        readings.tokens = tracker.with_state(token_expiry::expiring);
        readings.calendars = tracker.with_state(calendar_expiry::in_use);
        readings.add_jobtrackers(tracker, ages);
        readings.add_outboxes(tracker);
        Ok(readings)
    }

    /// Returns the readings about node groups and TaskTrackers.
    pub(super) fn of_tables(
        rows: &Rows<'_>,
        health: &Health<'_>,
        indexes: IndexReader<'_>,
        lease: Millis,
    ) -> Result<ClusterReadings, BaseError> {
        let mut readings = ClusterReadings {
            groups: backlogs(rows, health, indexes)?,
            feedback: feedback(rows)?,
            ..ClusterReadings::default()
        };
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for row in rows.scan(Bound::Included(&Key::first_tracker()), &Key::first_group()) {
            if let (Key::Tracker(group, identity), Row::Tracker(row)) = row? {
                groups.entry(group).or_default().push((identity, row));
            }
        }
        groups.iter().for_each(|(group, trackers)| readings.add_trackers(group, trackers, lease));
        Ok(readings)
    }

    #[cfg(feature = "server")]
    fn add_targets(&mut self, tracker: &JobTracker) {
        let statistics = tracker.alarms().statistics.lock();
        let failing = statistics.iter().filter(|(_, it)| it.failures_in_a_row > 0);
        self.failing_targets = failing
            .map(|(name, it)| (name.clone(), it.failures_in_a_row, it.error.clone().unwrap_or_default()))
            .collect();
    }

    fn add_outboxes(&mut self, tracker: &JobTracker) {
        let statuses = tracker.outboxes().lock();
        let with_status =
            |outbox: &OutboxOptions| Some((outbox.clone(), statuses.get(&outbox.name)?.clone()));
        self.outboxes = tracker.options().outboxes.iter().filter_map(with_status).collect();
    }

    fn add_trackers(&mut self, group: &NodeGroup, trackers: &[(Identity, Arc<TrackerRow>)], lease: Millis) {
        let online = trackers.iter().filter(|(_, row)| row.is_online()).count();
        self.online.extend((online > 0).then(|| (group.clone(), online)));
        let presences = Vec::from_iter(trackers.iter().map(|(_, row)| Presence::of(row, lease)));
        for (identity, row) in lost_trackers::unreplaced(&presences).into_iter().map(|at| &trackers[at]) {
            if row.state == TrackerState::Offline(OfflineReason::Silent) {
                let (group, identity) = (group.clone(), identity.clone());
                self.lost.push(LostTracker {
                    group,
                    identity,
                    since: row.since,
                    process: row.extension.process,
                });
            }
        }
    }

    fn add_jobtrackers(&mut self, tracker: &JobTracker, ages: &MemberAges) {
        let metrics = tracker.raft().metrics();
        let members = metrics.voters.iter().chain(&metrics.learners);
        let names: BTreeMap<_, _> = members.map(|member| (member.id, member.node.name.clone())).collect();
        let name = |id| names.get(&id).filter(|name| !name.is_empty()).cloned();
        let leads_since = tracker.leadership().borrow().since;
        let awaited_for = |id| ages.awaited_for(id, leads_since, tracker.clock().monotonic());
        let silence = |id| metrics.time_since_ack.get(&id).copied().unwrap_or_else(|| awaited_for(id));
        let others = names.keys().copied().filter(|id| *id != metrics.id);
        self.silences = others.filter_map(|id| Some((name(id)?, silence(id)))).collect();
        let skews = tracker.raft().clock_skews();
        self.skews = skews.iter().filter_map(|skew| Some((name(skew.node)?, skew.ms))).collect();
    }
}

/// Returns each group's backlog according to the index, with the candidates for its oldest run. A paused
/// group is left out, because its runs wait on purpose. Workflows do not count, because they need no TaskTracker.
/// Neither do runs that a gate holds back.
fn ready(indexes: &Indexes) -> Vec<(NodeGroup, Backlog, Candidates)> {
    let of_group = |(group, ready): (&NodeGroup, &ReadyGroup)| {
        let past_gates = indexes.unblocked_runs(group).saturating_sub(ready.len() - ready.gated());
        let backlog = Backlog { count: ready.dispatchable() + past_gates, ..Backlog::default() };
        let candidates = Candidates {
            first_due: ready.first_due().take(CANDIDATES_MAX).collect(),
            occurrences: ready.occurrences().take(OCCURRENCES_MAX).collect(),
            first: ready
                .first_due()
                .next()
                .or_else(|| indexes.ready_after(group, None).next().map(|rank| rank.2)),
        };
        (group.clone(), backlog, candidates)
    };
    let open = indexes.ready_groups().filter(|(group, _)| !indexes.is_paused(group));
    open.map(of_group).filter(|(_, backlog, _)| backlog.count > 0).collect()
}

/// Runs that wait for drained TaskTrackers do so on purpose, and are left out.
fn backlogs(
    rows: &Rows<'_>,
    health: &Health<'_>,
    indexes: IndexReader<'_>,
) -> Result<BTreeMap<NodeGroup, Backlog>, BaseError> {
    let mut backlogs = BTreeMap::new();
    let waits = health.waits();
    for (group, mut backlog, candidates) in read_indexes(indexes, ready) {
        let (mut waiting, mut has_deliberate_wait) = (Vec::new(), false);
        for run in candidates.first_due {
            let Some(live) = rows.active_run(run)? else { continue };
            if waits.is_deliberate(run, &live)? {
                has_deliberate_wait = true;
            } else if let ActiveState::Ready { since } = live.state {
                waiting.push((since, run));
            }
        }
        let oldest = waiting.into_iter().min();
        if has_deliberate_wait && oldest.is_none() {
            continue;
        }
        backlog.oldest = oldest.map(|(since, _)| since);
        for (due, run) in candidates.occurrences {
            let Some(live) = rows.active_run(run)? else { continue };
            if waits.is_deliberate(run, &live)? {
                continue;
            }
            // `job_blocked` reports the runs at gates.
            if read_indexes(indexes, |indexes| indexes.gates().wait_of(run, &live)).is_none() {
                backlog.late = Some((run, due));
                break;
            }
        }
        if let Some(run) = oldest.map(|(_, run)| run).or(candidates.first)
            && let Some(job) = rows.job(run.job)?
        {
            let root = job.spec.extension.parent.as_ref().map(|parent| rows.job(parent.root.job));
            // The group's team may not know of a workflow in another node group.
            let root =
                Some(root.transpose()?.flatten().unwrap_or(job)).filter(|root| root.spec.node_group == group);
            backlog.example = root.map(|root| root.spec.task_id.clone());
            backlog.remedy = health.advice_for_waiting_run(run).remedy();
        }
        backlogs.insert(group, backlog);
    }
    Ok(backlogs)
}

fn feedback(rows: &Rows<'_>) -> Result<BTreeMap<NodeGroup, (u64, u64)>, BaseError> {
    let limit = rows.meta().limits.feedback_max;
    let groups = rows.feedback_groups()?;
    Ok(groups.into_iter().map(|(group, row)| (group, (row.pending.max(row.dead), limit))).collect())
}

/// How many dead runs of a node group are read to recognise children. The reads delay the applying of entries.
const DEAD_RUNS_READ_MAX: usize = 256;

/// Removes the dead children of workflows from the counts of the runs that ended since `since`, because their root
/// stands for them. The counters include children and the dead queue does not, so the latter is the limit. It also
/// lacks the runs that an operator has resolved, which is why a cluster without workflows keeps the counters.
pub(super) fn exclude_dead_children(
    machine: &StateMachine,
    since: Timestamp,
    groups: &mut BTreeMap<NodeGroup, FinishedCounts>,
) {
    let (tables, indexes) = (machine.tables(), machine.tables().indexes());
    if tables.meta().extension.owned_trees == 0 && indexes.workflows().parents().is_empty() {
        return;
    }
    // The dead-run table also holds the failed children that are retained for their logs.
    let is_child = |job| matches!(tables.job(job), Ok(Some(row)) if row.spec.extension.parent.is_some());
    for (group, counts) in groups {
        let counted = usize::try_from(counts.dead).unwrap_or(usize::MAX);
        let runs = indexes.dead_since(group, since).enumerate();
        let roots = runs.filter(|(position, run)| *position >= DEAD_RUNS_READ_MAX || !is_child(run.job));
        counts.dead = roots.take(counted).count() as u64;
    }
}

/// Returns each group's counts of finished runs since the cluster was created, without the failures that steps
/// tolerate.
pub(super) fn finished(rows: &Rows<'_>) -> Result<BTreeMap<NodeGroup, FinishedCounts>, BaseError> {
    let (from, to) = (Key::first_group(), Key::first_client());
    let mut groups = BTreeMap::new();
    for row in rows.scan(Bound::Included(&from), &to) {
        if let (Key::Group(group), Row::Group(row)) = row? {
            let finished = FinishedCounts {
                succeeded: row.succeeded,
                failed: row.failed.saturating_sub(row.extension.tolerated_failed),
                dead: row.dead.saturating_sub(row.extension.tolerated_dead),
            };
            groups.insert(group, finished);
        }
    }
    Ok(groups)
}
