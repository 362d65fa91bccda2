//! In-memory indexes over the active rows: waiting runs, ready runs, executions by session, and jobs that
//! need a plan.
//!
//! Every index is a function of the rows. [`Indexes::update`] receives the old and the new row of each
//! change, and the same call rebuilds the indexes when the state machine is opened, so an index always
//! mirrors its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{
    ExecutionId, Identity, JobId, Millis, NodeGroup, RunId, SessionId, Timestamp, TokenId,
};

use super::active_ranges::ActiveRanges;
use super::calendars::CalendarIndex;
use super::dead_runs::DeadRuns;
use super::gates::GateIndex;
use super::pauses::{PauseIndex, Paused};
use super::pins::PinIndex;
use super::processes::ProcessIndex;
use super::secret_kinds::SecretKinds;
use super::trackers::{Member, TrackerIndex};
use super::turns::Turns;
use super::waiting::{FirstRun, WaitingEntry, WaitingIndex};
use super::workflows::WorkflowIndex;
use super::yielded_keys::YieldedKeys;
use crate::collections::id_map::IdMap;
use crate::schema::key::Key;
use crate::schema::level;
use crate::schema::row::{ActiveRun, ActiveState, FeedbackRow, FeedbackState, PeriodicRow, Recurrence, Row};
use crate::schema::token::TokenRow;

pub use super::ready::{ReadyGroup, ReadyRank};

/// Something that becomes due: a run, or the next occurrence of a periodic job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Waiter {
    Run(RunId),
    Occurrence(JobId),
}

impl Waiter {
    pub fn job(self) -> JobId {
        match self {
            Waiter::Run(run) => run.job,
            Waiter::Occurrence(job) => job,
        }
    }
}

/// A run that was reclaimed this often is a suspected poison job: it may be crashing its TaskTrackers, so the
/// leader dispatches it alone.
const POISON_RECLAIMS: u32 = 2;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Indexes {
    waiting: WaitingIndex,
    /// The number of waiting runs of each node group.
    waiting_runs: BTreeMap<NodeGroup, usize>,
    ready: BTreeMap<NodeGroup, ReadyGroup>,
    /// The ready runs and pending approvals that have a deadline, by that deadline.
    start_by: BTreeSet<(Timestamp, RunId)>,
    executing: IdMap<ExecutionId, (RunId, SessionId)>,
    by_session: BTreeMap<SessionId, IdMap<ExecutionId, ()>>,
    /// The suspected poison jobs that each session is executing.
    suspects: BTreeMap<SessionId, BTreeSet<RunId>>,
    sessions: BTreeMap<SessionId, (NodeGroup, Identity)>,
    /// The effective concurrency of each known TaskTracker.
    slots: BTreeMap<SessionId, u32>,
    /// The offline TaskTrackers by the time they went offline, for expiry.
    offline: BTreeSet<(Timestamp, NodeGroup, Identity)>,
    pauses: PauseIndex,
    /// The API tokens. They are in memory because every request checks one.
    tokens: BTreeMap<TokenId, Arc<TokenRow>>,
    needs_plan: BTreeSet<JobId>,
    on_demand: BTreeSet<JobId>,
    /// Per-group counts of the active runs and jobs that no other index counts by group.
    by_group: BTreeMap<NodeGroup, GroupCounters>,
    feedback: BTreeMap<NodeGroup, FeedbackGroup>,
    /// All feedback by the end time of its run, for expiry.
    feedback_ages: BTreeSet<(Timestamp, NodeGroup, RunId)>,
    dead_runs: DeadRuns,
    workflows: WorkflowIndex,
    pub(super) trackers: TrackerIndex,
    pub(super) processes: ProcessIndex,
    pub(crate) secret_kinds: SecretKinds,
    pins: PinIndex,
    gates: GateIndex,
    calendars: CalendarIndex,
    active_ranges: ActiveRanges,
    yielded_keys: YieldedKeys,
    turns: Turns,
}

/// The feedback of one group of JobClients.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FeedbackGroup {
    /// Ordered by the time of the next delivery attempt.
    pending: BTreeSet<(Timestamp, RunId)>,
    dead: BTreeSet<RunId>,
}

impl FeedbackGroup {
    /// Returns the pending feedback with the time of its next delivery attempt, ordered by that time.
    pub fn pending(&self) -> impl Iterator<Item = (Timestamp, RunId)> {
        self.pending.iter().copied()
    }

    /// Whether the feedback is still pending with this time for its next attempt.
    pub fn is_pending(&self, next_try: Timestamp, run: RunId) -> bool {
        self.pending.contains(&(next_try, run))
    }

    /// The dead letters.
    pub fn dead(&self) -> impl Iterator<Item = RunId> {
        self.dead.iter().copied()
    }

    fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.dead.is_empty()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct GroupCounters {
    waiting: u64,
    suspended: u64,
    cron: u64,
    repeat: u64,
    /// The part of `repeat` that are on-demand jobs.
    on_demand: u64,
    /// Periodic jobs that have only executing runs left.
    ending: u64,
}

/// The numbers of active runs and periodic jobs of a node group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupCounts {
    /// Runs that are not due yet or are waiting for a retry.
    pub waiting: u64,
    pub ready: u64,
    /// Runs that a TaskTracker is executing, and workflows that wait for their children.
    pub executing: u64,
    /// Runs that are held because their job is suspended.
    pub suspended: u64,
    /// Cron jobs that have occurrences left.
    pub cron: u64,
    /// Repeat jobs that have occurrences left, and on-demand jobs.
    pub repeat: u64,
    /// Periodic jobs that have only active runs left.
    pub ending: u64,
}

impl GroupCounts {
    /// The total of active runs and periodic jobs. It is 0 if the group has no active job.
    pub fn active(&self) -> u64 {
        let runs = self.waiting + self.ready + self.executing + self.suspended;
        runs + self.cron + self.repeat + self.ending
    }
}

impl Indexes {
    /// The earliest time at which a `Tick` would change something. It is [`Timestamp::ZERO`] while workflows have work
    /// left, so it is no measure of lateness.
    pub fn next_due(&self) -> Option<Timestamp> {
        let becomes_due = self.waiting.first().map(|(at, _, _)| at);
        becomes_due.into_iter().chain(self.next_timer()).min()
    }

    /// Like [`Indexes::next_due`], but without the waiting runs and occurrences.
    pub fn next_timer(&self) -> Option<Timestamp> {
        let expires = self.start_by.first().map(|(start_by, _)| *start_by + Millis::new(1));
        let advances = self.workflows.next_due(&self.pauses);
        let gates = self.gates.next_due(&self.pauses);
        [expires, advances, self.pins.next_deadline(), gates, self.pauses.next_end()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Whether the group has TaskTrackers, and each of them may take at least `runs_min` ready runs that would start before
    /// a new run with the priority and due time of `rank`.
    pub fn keeps_trackers_busy(&self, group: &NodeGroup, rank: (i32, Timestamp), runs_min: usize) -> bool {
        let Some(ready) = self.ready(group).filter(|ready| ready.len() >= runs_min) else { return false };
        let is_earlier = |(priority, due, _): &&ReadyRank| (*priority, *due) <= rank;
        let kinds = Vec::from_iter(
            ready
                .ranks(None)
                .map(|(kind, ranks)| (kind, ranks.take_while(is_earlier).take(runs_min).count())),
        );
        let is_busy = |member: &Member| {
            kinds.iter().filter(|(kind, _)| member.accepts(kind)).map(|(_, runs)| runs).sum::<usize>()
                >= runs_min
        };
        let members = self.trackers.available(group);
        !self.is_paused(group) && !members.is_empty() && members.iter().all(|(_, member)| is_busy(member))
    }

    pub(crate) fn waiting_index(&self) -> &WaitingIndex {
        &self.waiting
    }

    pub(crate) fn active_ranges(&self) -> &ActiveRanges {
        &self.active_ranges
    }

    pub fn gates(&self) -> &GateIndex {
        &self.gates
    }

    pub fn calendars(&self) -> &CalendarIndex {
        &self.calendars
    }

    pub fn workflows(&self) -> &WorkflowIndex {
        &self.workflows
    }

    /// Returns the workflow that the advance pass serves in this turn, if any has work.
    pub(crate) fn next_workflow(&self, now: Timestamp, turn: usize) -> Option<RunId> {
        self.workflows.next(now, &self.pauses, turn, || self.gates.first_workflow(&self.pauses))
    }

    /// The ready runs and pending approvals that can no longer start at `now`, in order.
    pub fn too_late(&self, now: Timestamp) -> impl Iterator<Item = RunId> {
        self.start_by.iter().take_while(move |(start_by, _)| *start_by < now).map(|(_, run)| *run)
    }

    /// The ready runs that have waited too long for the TaskTracker to which they are pinned.
    pub(crate) fn expired_pins(&self, now: Timestamp) -> impl Iterator<Item = RunId> {
        self.pins.expired(now)
    }

    /// Returns the runs and occurrences that are due at `now`, in order.
    pub fn due(&self, now: Timestamp) -> impl Iterator<Item = Waiter> {
        self.waiting.after(None).take_while(move |(at, _, _)| *at <= now).map(|(_, _, waiter)| waiter)
    }

    /// Returns the runs and occurrences that a `Tick` at `now` processes within `budget`, at the given feature level.
    pub fn due_within(&self, now: Timestamp, budget: usize, feature_level: u32) -> Vec<Waiter> {
        if feature_level < level::FAIR_TIMERS {
            return self.due(now).take(budget).collect();
        }
        self.waiting.due_in_turns(now, budget).into_iter().map(|(_, _, waiter)| waiter).collect()
    }

    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The node groups that have waiting runs, with the number of those runs.
    pub fn waiting_runs(&self) -> impl Iterator<Item = (&NodeGroup, usize)> {
        self.waiting_runs.iter().map(|(group, count)| (group, *count))
    }

    pub fn ready(&self, group: &NodeGroup) -> Option<&ReadyGroup> {
        self.ready.get(group)
    }

    /// The groups that have ready runs.
    pub fn ready_groups(&self) -> impl Iterator<Item = (&NodeGroup, &ReadyGroup)> {
        self.ready.iter()
    }

    pub fn execution(&self, execution: ExecutionId) -> Option<(RunId, SessionId)> {
        self.executing.get(&execution).copied()
    }

    pub fn executing(&self) -> usize {
        self.executing.len()
    }

    /// The executions of a session, oldest first.
    pub fn executions_of(&self, session: SessionId) -> impl Iterator<Item = ExecutionId> {
        self.by_session.get(&session).into_iter().flat_map(IdMap::iter).map(|(execution, ())| *execution)
    }

    pub fn executing_on(&self, session: SessionId) -> usize {
        self.by_session.get(&session).map_or(0, IdMap::len)
    }

    /// Whether the session is executing a suspected poison job.
    pub fn has_suspect(&self, session: SessionId) -> bool {
        self.suspects.contains_key(&session)
    }

    /// A suspected poison job that the session is executing.
    pub(super) fn suspect_on(&self, session: SessionId) -> Option<RunId> {
        self.suspects.get(&session)?.first().copied()
    }

    /// The sessions that are executing a suspected poison job, each with one such run.
    pub fn suspects(&self) -> impl Iterator<Item = (SessionId, RunId)> {
        self.suspects.iter().filter_map(|(session, runs)| Some((*session, *runs.first()?)))
    }

    /// The sessions that have executions, with the number of those executions.
    pub fn executing_by_session(&self) -> impl Iterator<Item = (SessionId, usize)> {
        self.by_session.iter().map(|(session, executions)| (*session, executions.len()))
    }

    pub fn session(&self, session: SessionId) -> Option<&(NodeGroup, Identity)> {
        self.sessions.get(&session)
    }

    /// The current session of every known TaskTracker, online or not.
    pub fn sessions(&self) -> impl Iterator<Item = (SessionId, &(NodeGroup, Identity))> {
        self.sessions.iter().map(|(session, tracker)| (*session, tracker))
    }

    /// Returns the waiting runs and occurrences after `after`, in the order in which they become due.
    pub(crate) fn waiting_after(&self, after: Option<WaitingEntry>) -> impl Iterator<Item = WaitingEntry> {
        self.waiting.after(after)
    }

    /// Returns the executions after `after`, in the order in which they started.
    pub fn executing_after(&self, after: Option<ExecutionId>) -> impl Iterator<Item = (ExecutionId, RunId)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.executing.range((from, Bound::Unbounded)).map(|(execution, (run, _))| (*execution, *run))
    }

    /// Returns the executions before `read_cache`, newest first.
    pub fn executing_before(
        &self,
        before: Option<ExecutionId>,
    ) -> impl Iterator<Item = (ExecutionId, RunId)> {
        let to = before.map_or(Bound::Unbounded, Bound::Excluded);
        let executing = self.executing.range((Bound::Unbounded, to)).rev();
        executing.map(|(execution, (run, _))| (*execution, *run))
    }

    /// Returns the node groups that have ready runs, starting at `first`.
    pub(crate) fn ready_from<'a>(
        &'a self,
        first: Option<&NodeGroup>,
    ) -> impl Iterator<Item = &'a NodeGroup> + use<'a> {
        let first = first.map_or(Bound::Unbounded, Bound::Included);
        self.ready.range::<NodeGroup, _>((first, Bound::Unbounded)).map(|(group, _)| group)
    }

    /// The ready runs of a group after `after`, in the order of dispatch.
    pub fn ready_after(
        &self,
        group: &NodeGroup,
        after: Option<ReadyRank>,
    ) -> impl Iterator<Item = ReadyRank> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let kinds = self.ready.get(group).into_iter().flat_map(ReadyGroup::kinds).map(|(_, ranks)| ranks);
        let mut kinds: Vec<_> =
            kinds.map(|ranks| ranks.range((from, Bound::Unbounded)).copied().peekable()).collect();
        std::iter::from_fn(move || {
            let heads = kinds.iter_mut().enumerate();
            let heads = heads.filter_map(|(at, ranks)| ranks.peek().map(|rank| (*rank, at)));
            let (_, first) = heads.min()?;
            kinds[first].next()
        })
    }

    /// The node groups that have an active job or a known TaskTracker.
    pub fn groups(&self) -> BTreeSet<&NodeGroup> {
        let of_sessions = self.sessions.values().map(|(group, _)| group);
        let of_parents = self.workflows.parents().keys();
        self.by_group.keys().chain(self.ready.keys()).chain(of_parents).chain(of_sessions).collect()
    }

    /// Counts the active runs and jobs of a node group. The cost is proportional to the number of sessions.
    pub fn group(&self, group: &NodeGroup) -> GroupCounts {
        let sessions = self.sessions.iter().filter(|(_, (of, _))| of == group);
        let executions: usize = sessions.map(|(session, _)| self.executing_on(*session)).sum();
        let executing = (executions + self.workflows.parents_in(group)) as u64;
        GroupCounts { executing, ..self.group_without_executing(group) }
    }

    /// Like [`Indexes::group`], but faster because it reports `executing` as 0.
    pub fn group_without_executing(&self, group: &NodeGroup) -> GroupCounts {
        let of = self.by_group.get(group).copied().unwrap_or_default();
        let GroupCounters { waiting, suspended, cron, repeat, ending, on_demand: _ } = of;
        let ready = self.ready.get(group).map_or(0, ReadyGroup::len) as u64;
        GroupCounts { waiting, ready, executing: 0, suspended, cron, repeat, ending }
    }

    /// The number of on-demand jobs among the repeat jobs of each node group that has any.
    pub(crate) fn on_demand_counts(&self) -> BTreeMap<NodeGroup, u64> {
        let groups = self.by_group.iter().filter(|(_, of)| of.on_demand > 0);
        groups.map(|(group, of)| (group.clone(), of.on_demand)).collect()
    }

    /// The session's effective concurrency. It is 0 if the session is drained or unknown.
    pub fn slots(&self, session: SessionId) -> u32 {
        self.slots.get(&session).copied().unwrap_or(0)
    }

    /// Whether dispatch is paused for the node group.
    pub fn is_paused(&self, group: &NodeGroup) -> bool {
        self.pauses.covers(group)
    }

    pub fn pauses(&self) -> &PauseIndex {
        &self.pauses
    }

    pub fn token(&self, id: &TokenId) -> Option<&Arc<TokenRow>> {
        self.tokens.get(id)
    }

    /// All tokens, by their ids.
    pub fn tokens(&self) -> impl Iterator<Item = (&TokenId, &Arc<TokenRow>)> {
        self.tokens.iter()
    }

    /// The active on-demand jobs. They wait without being due at any time.
    pub(crate) fn on_demand(&self) -> impl Iterator<Item = JobId> {
        self.on_demand.iter().copied()
    }

    /// The jobs whose look-ahead is short, in the order of their ids, and then those whose calendar has changed.
    pub fn needs_plan(&self) -> impl Iterator<Item = JobId> {
        let outdated = self.calendars.outdated().filter(|job| !self.needs_plan.contains(job));
        self.needs_plan.iter().copied().chain(outdated)
    }

    pub fn feedback(&self, group: &NodeGroup) -> Option<&FeedbackGroup> {
        self.feedback.get(group)
    }

    /// The groups of JobClients that have feedback, dead letters included.
    pub fn feedback_groups(&self) -> impl Iterator<Item = (&NodeGroup, &FeedbackGroup)> {
        self.feedback.iter()
    }

    /// The unresolved dead runs of a node group that ended at or after `since`, newest first, and the failed children
    /// that are retained for their logs.
    pub fn dead_since(&self, group: &NodeGroup, since: Timestamp) -> impl Iterator<Item = RunId> {
        self.dead_runs.ended_since(group, since)
    }

    pub(crate) fn dead_runs(&self) -> &DeadRuns {
        &self.dead_runs
    }

    /// Returns the feedback of runs that finished before `end`, oldest first.
    pub(crate) fn feedback_before(&self, end: Timestamp) -> impl Iterator<Item = (&NodeGroup, RunId)> {
        let old = self.feedback_ages.iter().take_while(move |(ended, _, _)| *ended < end);
        old.map(|(_, group, run)| (group, *run))
    }

    /// Returns the TaskTrackers that went offline before `end`, oldest first.
    pub(crate) fn offline_before(
        &self,
        end: Timestamp,
    ) -> impl Iterator<Item = &(Timestamp, NodeGroup, Identity)> {
        self.offline.iter().take_while(move |(since, _, _)| *since < end)
    }

    /// Returns the names of the indexes that differ from those in `other`.
    pub(crate) fn differences(&self, other: &Indexes) -> Vec<&'static str> {
        let same = [
            ("waiting", self.waiting == other.waiting),
            ("waiting runs", self.waiting_runs == other.waiting_runs),
            ("ready", self.ready == other.ready),
            ("start by", self.start_by == other.start_by),
            ("executing", self.executing == other.executing),
            ("by session", self.by_session == other.by_session),
            ("suspects", self.suspects == other.suspects),
            ("sessions", self.sessions == other.sessions),
            ("slots", self.slots == other.slots),
            ("offline", self.offline == other.offline),
            ("pauses", self.pauses == other.pauses),
            ("tokens", self.tokens == other.tokens),
            ("on demand", self.on_demand == other.on_demand),
            ("needs plan", self.needs_plan == other.needs_plan),
            ("feedback", self.feedback == other.feedback),
            ("feedback ages", self.feedback_ages == other.feedback_ages),
            ("by group", self.by_group == other.by_group),
            ("dead runs", self.dead_runs == other.dead_runs),
            ("workflows", self.workflows == other.workflows),
            ("trackers", self.trackers == other.trackers),
            ("processes", self.processes == other.processes),
            ("secret kinds", self.secret_kinds == other.secret_kinds),
            ("pins", self.pins == other.pins),
            ("turns", self.turns == other.turns),
            ("gates", self.gates == other.gates),
            ("active ranges", self.active_ranges == other.active_ranges),
            ("calendars", self.calendars == other.calendars),
        ];
        same.into_iter().filter(|(_, same)| !same).map(|(name, _)| name).collect()
    }

    /// Whether the row with this key is indexed. A change to such a row must supply the old row.
    pub fn is_indexed(key: &Key) -> bool {
        matches!(
            key,
            Key::Active(_)
                | Key::Periodic(_)
                | Key::Tracker(..)
                | Key::TrackerLabels(..)
                | Key::Paused(_)
                | Key::ClusterPause(_)
                | Key::Suspension(_)
                | Key::Feedback(..)
                | Key::DeadRun(..)
                | Key::Token(_)
                | Key::Gate(..)
                | Key::GateKey(_)
                | Key::Calendar(_)
        )
    }

    /// Updates the indexes after a row changed from `old` to `new`.
    pub fn update(&mut self, key: &Key, old: Option<&Row>, new: Option<&Row>) {
        match key {
            Key::Active(run) => {
                match (old, new) {
                    (None, Some(_)) => self.active_ranges.insert(run.job),
                    (Some(_), None) => self.active_ranges.remove(run.job),
                    (None, None) | (Some(_), Some(_)) => {}
                }
                self.workflows.update(*run, active_run(old), active_run(new));
                self.gates.update_run(*run, active_run(old), active_run(new));
                self.yielded_keys.update(*run, active_run(old), active_run(new));
                self.turns.update(*run, active_run(old), active_run(new));
                if let Some(Row::Active(active)) = old {
                    self.remove_active(*run, active);
                }
                if let Some(Row::Active(active)) = new {
                    self.insert_active(*run, active);
                }
            }
            Key::Periodic(job) => {
                if let Some(Row::Periodic(row)) = old {
                    self.remove_periodic(*job, row);
                }
                if let Some(Row::Periodic(row)) = new {
                    self.insert_periodic(*job, row);
                }
            }
            Key::Tracker(group, identity) => {
                if let Some(Row::Tracker(row)) = old {
                    self.sessions.remove(&row.session);
                    self.slots.remove(&row.session);
                    self.processes.remove(row);
                    self.secret_kinds.remove(group, row);
                    self.offline.remove(&(row.since, group.clone(), identity.clone()));
                }
                if let Some(Row::Tracker(row)) = new {
                    self.sessions.insert(row.session, (group.clone(), identity.clone()));
                    self.slots.insert(row.session, row.slots());
                    self.processes.insert(row);
                    self.secret_kinds.insert(group, row);
                    if !row.is_online() {
                        self.offline.insert((row.since, group.clone(), identity.clone()));
                    }
                }
                let row = if let Some(Row::Tracker(row)) = new { Some(Arc::clone(row)) } else { None };
                self.update_tracker(group, identity, |member| member.row = row);
            }
            Key::TrackerLabels(group, identity) => {
                let labels =
                    if let Some(Row::TrackerLabels(labels)) = new { Some(Arc::clone(labels)) } else { None };
                self.update_tracker(group, identity, |member| member.labels = labels);
            }
            Key::Paused(group) => self.pauses.update(Paused::Group(group.clone()), old, new),
            Key::ClusterPause(scope) => self.pauses.update(Paused::Cluster(*scope), old, new),
            Key::Suspension(job) => self.pauses.update(Paused::Job(*job), old, new),
            Key::Token(id) => {
                self.tokens.remove(id);
                if let Some(Row::Token(row)) = new {
                    self.tokens.insert(id.clone(), Arc::new((**row).clone()));
                }
            }
            Key::Feedback(group, run) => {
                if let Some(Row::Feedback(row)) = old {
                    self.remove_feedback(group, *run, row);
                }
                if let Some(Row::Feedback(row)) = new {
                    self.insert_feedback(group, *run, row);
                }
            }
            Key::DeadRun(group, ended, run) => match new {
                Some(_) => self.dead_runs.insert(group, *ended, *run),
                None => self.dead_runs.remove(group, *ended, *run),
            },
            Key::Gate(group, name) => {
                self.gates.update_gate(
                    group,
                    name,
                    if let Some(Row::Gate(row)) = new { Some(row) } else { None },
                );
            }
            Key::GateKey(id) => {
                self.gates.update_key(id, if let Some(Row::GateKey(row)) = new { Some(row) } else { None });
            }
            Key::Calendar(name) => {
                let row = if let Some(Row::Calendar(row)) = new { Some(row) } else { None };
                self.calendars.update_calendar(name, row);
            }
            Key::RaftMeta(_)
            | Key::Meta
            | Key::Job(_)
            | Key::OldSpec(..)
            | Key::TaskKey(..)
            | Key::History(_)
            | Key::Finished(..)
            | Key::JobLog(..)
            | Key::Group(_)
            | Key::Client(_)
            | Key::SessionReply(..)
            | Key::Request(_)
            | Key::RequestAge(..)
            | Key::FeedbackGroup(_)
            | Key::NodeEvent(_)
            | Key::Audit(_)
            | Key::SetMember(..)
            | Key::Target(_)
            | Key::Revision(..)
            | Key::RunSummary(_)
            | Key::LogAge(..)
            | Key::Kept(_)
            | Key::Reports(_)
            | Key::OutboxAge(..)
            | Key::OutboxRow(_)
            | Key::GroupStats(..)
            | Key::TrackerStats(..)
            | Key::JobTrackerStats(..)
            | Key::Sampled(_)
            | Key::Deleted(_)
            | Key::Alarm(..)
            | Key::QueuedAlarm(..)
            | Key::Silence(..)
            | Key::TreeOwner(_)
            | Key::UnusedTree(_)
            | Key::Tree(..) => {}
        }
    }

    pub(crate) fn yielded_keys(&self) -> &YieldedKeys {
        &self.yielded_keys
    }

    pub(crate) fn turns(&self) -> &Turns {
        &self.turns
    }

    /// The feature level by which TaskTrackers are matched with runs.
    pub(crate) fn feature_level(&self) -> u32 {
        self.trackers.feature_level
    }

    pub(crate) fn set_feature_level(&mut self, feature_level: u32) {
        if feature_level == self.feature_level() {
            return;
        }
        for (group, identity) in self.trackers.set_feature_level(feature_level) {
            self.pins.refresh(&group, &identity, &self.trackers);
        }
    }

    fn update_tracker(&mut self, group: &NodeGroup, identity: &Identity, change: impl FnOnce(&mut Member)) {
        self.trackers.update(group, identity, change);
        self.pins.refresh(group, identity, &self.trackers);
    }

    fn insert_active(&mut self, run: RunId, active: &ActiveRun) {
        match &active.state {
            ActiveState::Waiting { until } => {
                self.waiting.insert(&active.node_group, (*until, active.priority, Waiter::Run(run)));
                self.count_waiting(&active.node_group, 1);
            }
            ActiveState::Ready { .. } => {
                self.ready.entry(active.node_group.clone()).or_default().insert(run, active);
                self.pins.insert(run, active, &self.trackers);
                if let Some(start_by) = active.may_start_by() {
                    self.start_by.insert((start_by, run));
                }
            }
            ActiveState::Suspended { .. } => {
                self.count(&active.node_group, |of| of.suspended += 1);
                self.start_by.extend(active.approval_deadline().map(|deadline| (deadline, run)));
            }
            // The workflow index holds the parents.
            ActiveState::Parent(_) => {}
            ActiveState::Executing { execution, session, .. } => {
                self.executing.insert(*execution, (run, *session));
                self.by_session.entry(*session).or_default().insert(*execution, ());
                if active.is_suspected_poison() {
                    self.suspects.entry(*session).or_default().insert(run);
                }
            }
        }
    }

    /// Inserts the first runs of many jobs of a group at once.
    pub(crate) fn insert_first_runs(&mut self, group: &NodeGroup, runs: Vec<FirstRun>) {
        self.count_waiting(group, runs.len());
        runs.iter().for_each(|(_, _, job)| self.active_ranges.insert(*job));
        self.waiting.insert_first_runs(group, runs);
    }

    fn count_waiting(&mut self, group: &NodeGroup, runs: usize) {
        self.count(group, |of| of.waiting += runs as u64);
        *self.waiting_runs.entry(group.clone()).or_default() += runs;
    }

    fn remove_active(&mut self, run: RunId, active: &ActiveRun) {
        match &active.state {
            ActiveState::Waiting { until } => {
                self.waiting.remove(&active.node_group, (*until, active.priority, Waiter::Run(run)));
                self.count(&active.node_group, |of| of.waiting -= 1);
                if let Some(count) = self.waiting_runs.get_mut(&active.node_group) {
                    *count -= 1;
                    if *count == 0 {
                        self.waiting_runs.remove(&active.node_group);
                    }
                }
            }
            ActiveState::Ready { .. } => self.remove_ready(run, active),
            ActiveState::Suspended { .. } => {
                self.count(&active.node_group, |of| of.suspended -= 1);
                if let Some(deadline) = active.approval_deadline() {
                    self.start_by.remove(&(deadline, run));
                }
            }
            ActiveState::Parent(_) => {}
            ActiveState::Executing { execution, session, .. } => {
                self.executing.remove(execution);
                if let Some(executions) = self.by_session.get_mut(session) {
                    executions.remove(execution);
                    if executions.is_empty() {
                        self.by_session.remove(session);
                    }
                }
                if active.is_suspected_poison()
                    && let Some(runs) = self.suspects.get_mut(session)
                {
                    runs.remove(&run);
                    if runs.is_empty() {
                        self.suspects.remove(session);
                    }
                }
            }
        }
    }

    fn remove_ready(&mut self, run: RunId, active: &ActiveRun) {
        if let Some(start_by) = active.may_start_by() {
            self.start_by.remove(&(start_by, run));
        }
        self.pins.remove(run, active);
        let Some(group) = self.ready.get_mut(&active.node_group) else { return };
        group.remove(run, active);
        if group.is_empty() {
            self.ready.remove(&active.node_group);
        }
    }

    fn insert_feedback(&mut self, group: &NodeGroup, run: RunId, row: &FeedbackRow) {
        let of_group = self.feedback.entry(group.clone()).or_default();
        match row.state {
            FeedbackState::Pending { next_try } => of_group.pending.insert((next_try, run)),
            FeedbackState::Dead { .. } => of_group.dead.insert(run),
        };
        self.feedback_ages.insert((row.ended, group.clone(), run));
    }

    fn remove_feedback(&mut self, group: &NodeGroup, run: RunId, row: &FeedbackRow) {
        self.feedback_ages.remove(&(row.ended, group.clone(), run));
        let Some(of_group) = self.feedback.get_mut(group) else { return };
        match row.state {
            FeedbackState::Pending { next_try } => of_group.pending.remove(&(next_try, run)),
            FeedbackState::Dead { .. } => of_group.dead.remove(&run),
        };
        if of_group.is_empty() {
            self.feedback.remove(group);
        }
    }

    fn count(&mut self, group: &NodeGroup, change: impl FnOnce(&mut GroupCounters)) {
        if !self.by_group.contains_key(group) {
            self.by_group.insert(group.clone(), GroupCounters::default());
        }
        let Some(of) = self.by_group.get_mut(group) else { return };
        change(of);
        if *of == GroupCounters::default() {
            self.by_group.remove(group);
        }
    }

    fn insert_periodic(&mut self, job: JobId, row: &PeriodicRow) {
        self.count(&row.node_group, |of| {
            *of.counter_for(&row.recurrence) += 1;
            of.on_demand += u64::from(accepts_triggers(row));
        });
        self.calendars.insert_job(job, row);
        self.pauses.insert_periodic(row);
        if let Some(at) = row.due_at() {
            self.waiting.insert(&row.node_group, (at, 0, Waiter::Occurrence(job)));
        }
        if row.extension.on_demand {
            self.on_demand.insert(job);
        }
        if row.needs_plan() {
            self.needs_plan.insert(job);
        }
    }

    fn remove_periodic(&mut self, job: JobId, row: &PeriodicRow) {
        self.count(&row.node_group, |of| {
            *of.counter_for(&row.recurrence) -= 1;
            of.on_demand -= u64::from(accepts_triggers(row));
        });
        self.calendars.remove_job(job, row);
        self.pauses.remove_periodic(row);
        if let Some(at) = row.due_at() {
            self.waiting.remove(&row.node_group, (at, 0, Waiter::Occurrence(job)));
        }
        self.needs_plan.remove(&job);
        self.on_demand.remove(&job);
    }
}

fn active_run(row: Option<&Row>) -> Option<&ActiveRun> {
    if let Some(Row::Active(active)) = row { Some(active) } else { None }
}

/// Whether the row belongs to an on-demand job that was not cancelled.
fn accepts_triggers(row: &PeriodicRow) -> bool {
    row.extension.on_demand && matches!(row.recurrence, Recurrence::Grid { .. })
}

impl GroupCounters {
    fn counter_for(&mut self, recurrence: &Recurrence) -> &mut u64 {
        match recurrence {
            Recurrence::Planned { .. } => &mut self.cron,
            Recurrence::Grid { .. } => &mut self.repeat,
            Recurrence::Stopped { .. } => &mut self.ending,
        }
    }
}

impl ActiveRun {
    pub(crate) fn is_suspected_poison(&self) -> bool {
        self.recent_reclaims() >= POISON_RECLAIMS
    }
}
