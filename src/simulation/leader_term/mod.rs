//! A model of one leader term: the real dispatcher and planner, driven by the protocol of the leader's loop.
//!
//! It follows the rules of `jobtracker::leader` without its channels. Messages and applied entries go in, and
//! proposals and messages come out. All its state is lost when the term ends. docs/decisions/simulation.md
//! explains why this simulation does not run the real loop.

mod sessions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use raftsman_dispatch::cron_planner::UnplannedJob;
use raftsman_dispatch::{DispatchConfig, Dispatcher, Event, ExpectedRuns, Intent, RoutedDemand};
use raftsman_domain::{ExecutionId, Kind, NodeGroup, SessionId, Timestamp};
use raftsman_state_machine::schema::command::{
    Dispatch, JobPlan, OfflineReason, Plan, Reclaim, ReclaimReason, RunClass,
};
use raftsman_state_machine::schema::limits::PLAN_JOBS_MAX;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Applied, Command, Effect, LogEntry, Reply, StateMachine};

use super::tracker::{Hello, Ms, ToTracker};

const COMMANDS_MAX: usize = 64;
const EXPIRE_EVERY: Ms = 10_000;
const IN_FLIGHT_MAX: usize = 2;

/// The source of a command, which receives its reply.
#[derive(Debug)]
pub(super) enum Origin {
    Caller(u64),
    Hello { hello: Box<Hello>, stream: u64 },
    Completed { session: SessionId, executions: Vec<ExecutionId> },
    Dispatch { session: SessionId, requested: u32 },
    Offline(SessionId),
    Plan,
    Tick,
    Own,
}

#[derive(Debug)]
pub(super) struct Proposed {
    pub(super) entry: Option<LogEntry>,
    /// The entry's log index, once it is committed.
    pub(super) index: Option<u64>,
    pub(super) origins: Vec<Origin>,
    expected: Vec<(NodeGroup, Kind, usize)>,
}

#[derive(Debug)]
pub(super) enum Output {
    Send(u64, ToTracker),
    Close(u64),
    Reply(u64, Reply),
}

#[derive(Debug)]
pub(super) struct LeaderTerm {
    pub(super) term: u64,
    pub(super) node: usize,
    dispatcher: Dispatcher,
    urgent: VecDeque<(Command, Origin)>,
    requests: VecDeque<(Command, Origin)>,
    pub(super) in_flight: VecDeque<Proposed>,
    streams: BTreeMap<SessionId, u64>,
    by_stream: BTreeMap<u64, SessionId>,
    dirty: BTreeSet<NodeGroup>,
    expected: ExpectedRuns,
    ticking: bool,
    next_due: Option<Timestamp>,
    needs_plan: bool,
    planning: bool,
    ending: BTreeSet<SessionId>,
    expire_at: Ms,
    pub(super) since: Ms,
    pub(super) out: Vec<Output>,
    /// The number of pushes that were resent because a hello did not list them.
    pub(super) pushed_again: u64,
    /// The number of hellos rejected because their identity was in use.
    pub(super) rejected_hellos: u64,
}

/// The current time, on the leader's monotonic clock and in simulated milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Now {
    pub(super) instant: Instant,
    pub(super) ms: Ms,
}

impl LeaderTerm {
    /// Rebuilds a new leader's state from the tables.
    pub(super) fn recover(
        term: u64,
        node: usize,
        machine: &StateMachine,
        timeouts: DispatchConfig,
        now: Now,
    ) -> LeaderTerm {
        let dispatcher = Dispatcher::recover(timeouts, machine, now.instant).expect("memory does not fail");
        LeaderTerm {
            term,
            node,
            dispatcher,
            urgent: VecDeque::new(),
            requests: VecDeque::new(),
            in_flight: VecDeque::new(),
            streams: BTreeMap::new(),
            by_stream: BTreeMap::new(),
            dirty: machine.tables().indexes().ready_groups().map(|(group, _)| group.clone()).collect(),
            expected: ExpectedRuns::default(),
            ticking: false,
            next_due: machine.tables().indexes().next_due(),
            needs_plan: true,
            planning: false,
            ending: BTreeSet::new(),
            expire_at: now.ms + EXPIRE_EVERY,
            since: now.ms,
            out: Vec::new(),
            pushed_again: 0,
            rejected_hellos: 0,
        }
    }

    pub(super) fn call(&mut self, call: u64, command: Command) {
        self.requests.push_back((command, Origin::Caller(call)));
    }

    pub(super) fn propose_feedback_result(&mut self, response: Command) {
        self.urgent.push_back((response, Origin::Own));
    }

    pub(super) fn planned(&mut self, jobs: Vec<JobPlan>) {
        if jobs.is_empty() {
            self.planning = false;
        } else {
            self.urgent.push_back((Command::Plan(Plan { jobs }), Origin::Plan));
        }
    }

    /// Handles timers: silent TaskTrackers, overdue runs and retention cleanup.
    pub(super) fn tick(&mut self, now: Now) {
        for intent in self.dispatcher.step(now.instant, Event::Tick) {
            match intent {
                Intent::Offline { session } if !self.ending.contains(&session) => {
                    self.propose_offline(session, OfflineReason::Silent);
                }
                Intent::Terminate { session, execution, .. } => {
                    self.send(session, ToTracker::Terminate(execution));
                }
                Intent::Reclaim { execution } => {
                    let (executions, reason) = (vec![execution], ReclaimReason::TimedOut);
                    self.urgent.push_back((Command::Reclaim(Reclaim { executions, reason }), Origin::Own));
                }
                Intent::Redispatch { node_group } => {
                    self.dirty.insert(node_group);
                }
                Intent::Offline { .. } | Intent::Dispatch { .. } => {}
            }
        }
        if now.ms >= self.expire_at {
            self.expire_at = now.ms + EXPIRE_EVERY;
            self.urgent.push_back((Command::Expire, Origin::Own));
        }
    }

    /// Returns the jobs that need a plan, or none while an earlier plan is pending.
    pub(super) fn take_unplanned(&mut self, machine: &StateMachine) -> Vec<UnplannedJob> {
        if self.planning || !std::mem::take(&mut self.needs_plan) {
            return Vec::new();
        }
        let tables = machine.tables();
        let unplanned: Vec<UnplannedJob> = (tables.indexes().needs_plan().take(PLAN_JOBS_MAX))
            .filter_map(|id| UnplannedJob::read(tables, id).expect("memory"))
            .collect();
        self.planning = !unplanned.is_empty();
        unplanned
    }

    /// Builds and proposes an entry. Returns `false` if there is nothing to propose or too many entries are
    /// in flight.
    pub(super) fn propose(&mut self, now: Now, at: Timestamp, machine: &StateMachine) -> bool {
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            return false;
        }
        let mut taken: Vec<(Command, Origin)> = Vec::new();
        while taken.len() < COMMANDS_MAX {
            let Some(next) = self.urgent.pop_front().or_else(|| self.requests.pop_front()) else { break };
            taken.push(next);
        }
        if !self.ticking && self.next_due.is_some_and(|due| due <= at) {
            self.ticking = true;
            taken.push((Command::Tick, Origin::Tick));
        }
        let expected = self.predict_ready(now, at, machine, &taken);
        taken.extend(self.dispatches(now, machine));
        if taken.is_empty() {
            return false;
        }
        let (commands, origins) = taken.into_iter().unzip();
        let entry = Some(LogEntry { at, commands });
        self.in_flight.push_back(Proposed { entry, index: None, origins, expected });
        true
    }

    fn predict_ready(
        &mut self,
        now: Now,
        at: Timestamp,
        machine: &StateMachine,
        taken: &[(Command, Origin)],
    ) -> Vec<(NodeGroup, Kind, usize)> {
        let mut expected: BTreeMap<(NodeGroup, Kind), usize> = BTreeMap::new();
        for (command, origin) in taken {
            if let Command::Submit(submit) = command {
                let plain = submit.jobs.iter().filter(|spec| {
                    !spec.is_workflow() && spec.extension.route.is_none() && spec.extension.gate.is_none()
                });
                for spec in plain.filter(|spec| spec.one_shot_due(at).is_some_and(|due| due <= at)) {
                    *expected.entry((spec.node_group.clone(), spec.kind.clone())).or_default() += 1;
                }
            }
            if let Origin::Completed { session, executions } = origin {
                let (session, executions) = (*session, executions.clone());
                self.dispatcher.step(now.instant, Event::Freed { session, executions });
                self.mark_dirty(machine, session);
            }
        }
        let expected: Vec<_> =
            expected.into_iter().map(|((group, kind), count)| (group, kind, count)).collect();
        for (group, kind, count) in &expected {
            self.expected.add(group, kind, *count);
            self.dirty.insert(group.clone());
        }
        expected
    }

    fn dispatches(&mut self, now: Now, machine: &StateMachine) -> Vec<(Command, Origin)> {
        let dirty = std::mem::take(&mut self.dirty);
        dirty.iter().for_each(|group| self.count_executing(now, machine, group));
        let (mut groups, mut routed) = (BTreeMap::new(), Vec::new());
        for group in dirty {
            let (roster, indexes) = (self.dispatcher.roster(), machine.tables().indexes());
            if roster.free(&group) == 0 || indexes.is_paused(&group) {
                continue;
            }
            let demand = RoutedDemand::of(roster, indexes, &group);
            let ready = self.expected.estimate_ready(roster, indexes, &group, &demand);
            routed.extend(self.dispatcher.assign_routed(demand));
            routed.extend(self.dispatch_gated_suspect(machine, &group));
            groups.insert(group, ready);
        }
        if groups.is_empty() {
            return Vec::new();
        }
        let dispatch = |intent| match intent {
            Intent::Dispatch { session, runs_max } => {
                let origin = Origin::Dispatch { session, requested: runs_max };
                Some((Command::Dispatch(Dispatch { session, runs_max }), origin))
            }
            Intent::Offline { .. }
            | Intent::Terminate { .. }
            | Intent::Reclaim { .. }
            | Intent::Redispatch { .. } => None,
        };
        let plain = self.dispatcher.step(now.instant, Event::Ready { groups });
        plain.into_iter().chain(routed).filter_map(dispatch).collect()
    }

    /// The demand omits suspected poison jobs behind a gate, which the real leader quarantines. This leader has no
    /// quarantine, so it dispatches them one at a time.
    fn dispatch_gated_suspect(&mut self, machine: &StateMachine, group: &NodeGroup) -> Option<Intent> {
        let (roster, indexes) = (self.dispatcher.roster(), machine.tables().indexes());
        if roster.reserved(group) > 0 || !indexes.ready(group)?.has_suspects() {
            return None;
        }
        let has_suspect =
            |session| !indexes.next_gated_runs(session, Some(RunClass::SuspectedPoison), 1).is_empty();
        let (session, ..) =
            roster.free_trackers(group).into_iter().find(|(session, ..)| has_suspect(*session))?;
        self.dispatcher.reserve(session, 1);
        Some(Intent::Dispatch { session, runs_max: 1 })
    }

    /// Refreshes the execution counts from the tables, which may be ahead of the replies processed here.
    fn count_executing(&mut self, now: Now, machine: &StateMachine, group: &NodeGroup) {
        let sessions: Vec<SessionId> = self.dispatcher.roster().sessions(group).collect();
        for session in sessions {
            let indexes = machine.tables().indexes();
            let (executing, slots) = (indexes.executing_on(session), indexes.slots(session));
            self.dispatcher.step(now.instant, Event::Synced { session, executing, slots });
        }
    }

    /// Handles the applied entry at `index`. If this term proposed it, its replies and effects are processed.
    pub(super) fn applied(&mut self, now: Now, machine: &StateMachine, index: u64, applied: Applied) {
        if self.in_flight.front().is_none_or(|proposed| proposed.index != Some(index)) {
            return;
        }
        let Some(proposed) = self.in_flight.pop_front() else { return };
        for (group, kind, count) in &proposed.expected {
            self.expected.remove(group, kind, *count);
        }
        for (origin, reply) in proposed.origins.into_iter().zip(applied.replies) {
            if let Origin::Completed { session, executions } = &origin {
                let (session, executions) = (*session, executions.len());
                self.dispatcher.step(now.instant, Event::FreeFinished { session, executions });
                self.mark_dirty(machine, session);
            }
            self.handle_reply(now, machine, origin, reply);
        }
        applied.effects.into_iter().for_each(|effect| self.effect(effect));
        self.next_due = machine.tables().indexes().next_due();
    }

    fn handle_reply(&mut self, now: Now, machine: &StateMachine, origin: Origin, reply: Reply) {
        match (origin, reply) {
            (Origin::Caller(call), reply) => self.out.push(Output::Reply(call, reply)),
            (Origin::Hello { hello, stream }, Reply::Online(session)) => {
                self.attach(now, machine, session, *hello, stream);
            }
            (Origin::Hello { stream, .. }, _) => self.out.push(Output::Send(stream, ToTracker::Rejected)),
            (Origin::Completed { session, executions }, Reply::Completed(responses)) => {
                self.send(session, ToTracker::CompletedAck(executions.into_iter().zip(responses).collect()));
            }
            (Origin::Dispatch { session, requested }, Reply::Dispatched(dispatched)) => {
                let pushes = dispatched.pushes;
                self.dispatcher.step(
                    now.instant,
                    Event::Started { session, reserved: requested, pushes: pushes.clone() },
                );
                self.mark_dirty(machine, session);
                if !pushes.is_empty() {
                    self.send(session, ToTracker::Push { term: self.term, pushes });
                }
            }
            (
                Origin::Dispatch { session, requested },
                Reply::Rejected(Rejection::Draining(_) | Rejection::Paused(_)),
            ) => {
                self.dispatcher.step(now.instant, Event::DispatchLost { session, reserved: requested });
                self.mark_dirty(machine, session);
            }
            (Origin::Dispatch { session, requested }, _) => {
                self.dispatcher.step(now.instant, Event::DispatchLost { session, reserved: requested });
                self.end_session(now, session);
            }
            (Origin::Offline(session), _) => {
                self.ending.remove(&session);
                self.end_session(now, session);
            }
            (Origin::Plan, _) => (self.needs_plan, self.planning) = (true, false),
            (Origin::Tick, _) => self.ticking = false,
            (Origin::Completed { .. } | Origin::Own, _) => {}
        }
    }

    fn effect(&mut self, effect: Effect) {
        match effect {
            Effect::Ready(group) => {
                self.dirty.insert(group);
            }
            Effect::Terminate { session, execution, .. } => {
                self.send(session, ToTracker::Terminate(execution))
            }
            Effect::NeedsPlan(_) => self.needs_plan = true,
            // A concurrency change is sent to the TaskTracker only for display. The tables limit its
            // dispatches in any case.
            Effect::SlotsChanged(_)
            | Effect::Finished(_)
            | Effect::MoreToExpire
            | Effect::PurgeHintUnusable
            | Effect::Feedback(_) => {}
        }
    }

    fn mark_dirty(&mut self, machine: &StateMachine, session: SessionId) {
        if let Some((group, _)) = machine.tables().indexes().session(session) {
            self.dirty.insert(group.clone());
        }
    }

    /// Ends the term. Returns the uncommitted entries, oldest first, and the callers that have no reply.
    pub(super) fn end(self) -> TermEnd {
        let callers = |origins: Vec<Origin>| {
            origins.into_iter().filter_map(|origin| match origin {
                Origin::Caller(call) => Some(call),
                Origin::Hello { .. }
                | Origin::Completed { .. }
                | Origin::Dispatch { .. }
                | Origin::Offline(_)
                | Origin::Plan
                | Origin::Tick
                | Origin::Own => None,
            })
        };
        let mut end = TermEnd::default();
        for proposed in self.in_flight {
            end.unknown.extend(callers(proposed.origins));
            end.uncommitted.extend(proposed.entry.filter(|_| proposed.index.is_none()));
        }
        let waiting = self.urgent.into_iter().chain(self.requests).map(|(_, origin)| origin).collect();
        end.not_applied = callers(waiting).collect();
        end.streams = self.by_stream.into_keys().collect();
        end
    }
}

/// The work that is outstanding when a term ends.
#[derive(Debug, Default)]
pub(super) struct TermEnd {
    pub(super) uncommitted: VecDeque<LogEntry>,
    pub(super) unknown: Vec<u64>,
    pub(super) not_applied: Vec<u64>,
    pub(super) streams: Vec<u64>,
}
