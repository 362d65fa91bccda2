//! The synchronous core of a leader term. It consumes messages and applied entries, and produces new entries
//! and pushes.
//!
//! The loop in `leader/mod.rs` does all the waiting. Everything here is soft state, which the next leader
//! rebuilds from the tables and from the TaskTrackers' hello messages. A push or an acknowledgement is sent
//! only after its entry is committed and applied.

mod entry;
mod expiring;
mod feedback;
mod gathered;
mod proposal;
mod sessions;
mod suspects;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use parking_lot::RwLock;

use super::door::Lane;
use super::lanes::Lanes;
use crate::dispatch::planner::Unplanned;
use crate::dispatch::{Dispatcher, Event, Intent, Patience, Ready};
use crate::domain::{JobId, Millis, NodeGroup, RunId, SessionId, Timestamp};
use crate::failpoint::failpoint;
use crate::jobtracker::session::{Refused, ToTracker};
use crate::machine::command::{OfflineReason, Plan, Reclaim, ReclaimReason};
use crate::machine::limits::PLAN_JOBS_MAX;
use crate::machine::reply::Refusal;
use crate::machine::{Applied, BaseError, Command, Effect, Machine, Reply, level};
use crate::planted::{self, Bug};
use expiring::Expiring;
use feedback::Notifying;
use gathered::Gathered;
use proposal::Origin;
pub(super) use proposal::Proposed;
pub use proposal::{Outcome, ToLeader};
use sessions::{Stream, executions_of, send};

/// How long to stop proposing after Raft rejects an entry, as it does when the leader has lost contact with
/// the majority.
const REST: Duration = Duration::from_millis(50);

/// The in-memory state of the leader during one term.
#[derive(Debug)]
pub(super) struct Leading {
    term: u64,
    machine: Arc<RwLock<Machine>>,
    dispatcher: Dispatcher,
    lanes: Lanes<Origin>,
    streams: BTreeMap<SessionId, Stream>,
    by_stream: BTreeMap<u64, SessionId>,
    /// The sessions whose stream did not accept a message and must be closed.
    unread: Vec<SessionId>,
    /// The groups that may have runs to dispatch.
    dirty: BTreeSet<NodeGroup>,
    /// The runs that in-flight entries will make ready.
    expected: BTreeMap<NodeGroup, Ready>,
    /// For each group, the session to which the dispatch of a suspected poison job is in flight.
    quarantining: BTreeMap<NodeGroup, SessionId>,
    ticking: bool,
    next_due: Option<Timestamp>,
    /// Whether a periodic job may need its next occurrences planned.
    needs_plan: bool,
    /// Whether a plan is being computed or has not been applied yet.
    planning: bool,
    /// The sessions for which `TrackerOffline` has been proposed.
    ending: BTreeSet<SessionId>,
    notifying: Notifying,
    expiring: Expiring,
    disk_low: Arc<AtomicBool>,
    gathered: Gathered,
    /// Nothing is proposed before this time, because Raft rejected the last entry.
    rests_until: Instant,
}

impl Leading {
    /// Rebuilds the state for a new term from the tables.
    pub(super) fn recover(
        term: u64,
        machine: Arc<RwLock<Machine>>,
        patience: Patience,
        stats_every: Millis,
        disk_low: Arc<AtomicBool>,
        now: Instant,
    ) -> Result<Leading, BaseError> {
        let mut leading = Leading {
            term,
            machine: Arc::clone(&machine),
            dispatcher: Dispatcher::new(patience),
            lanes: Lanes::new(),
            streams: BTreeMap::new(),
            by_stream: BTreeMap::new(),
            unread: Vec::new(),
            dirty: BTreeSet::new(),
            expected: BTreeMap::new(),
            quarantining: BTreeMap::new(),
            ticking: false,
            next_due: None,
            needs_plan: true,
            planning: false,
            ending: BTreeSet::new(),
            notifying: Notifying::new(now),
            expiring: Expiring::new(now),
            disk_low,
            gathered: Gathered::new(stats_every, machine.read().now()),
            rests_until: now,
        };
        let machine = machine.read();
        for (session, (group, who)) in machine.tables().indexes().sessions() {
            let online = machine.tables().tracker_row(group, who)?.is_some_and(|row| row.is_online());
            if online {
                leading.dispatcher.step(now, Event::Known { session, node_group: group.clone() });
                let pushes = executions_of(&machine, session, |_| true)?.into_iter().map(|(push, _)| push);
                let pushes = pushes.collect();
                leading.dispatcher.step(now, Event::Started { session, asked: 0, pushes });
            }
        }
        leading.dirty = machine.tables().indexes().ready_groups().map(|(group, _)| group.clone()).collect();
        leading.next_due = machine.tables().indexes().next_due();
        Ok(leading)
    }

    pub(super) fn handle(&mut self, now: Instant, message: ToLeader) -> Result<(), BaseError> {
        match message {
            ToLeader::Propose { lane, command, pass, reply } => {
                self.lanes.push(lane, command, Origin::Caller { reply, _pass: pass });
            }
            ToLeader::Hello { hello, outbox, stream } => self.hello(hello, outbox, stream)?,
            ToLeader::From { stream, what, pass } => {
                // Ignore messages from a stream that was replaced or closed.
                if let Some(session) = self.by_stream.get(&stream).copied() {
                    self.dispatcher.step(now, Event::Heard { session });
                    self.hear(now, session, what, pass)?;
                }
            }
            ToLeader::Detached { stream } => self.detach(now, stream),
            ToLeader::Listen { listening, outbox, stream } => self.listen(listening, outbox, stream),
            ToLeader::FromClient { stream, what, pass, done } => self.hear_client(stream, what, pass, done),
            ToLeader::Unlisten { stream } => self.unlisten(stream),
            ToLeader::Listeners(asked) => self.notifying.show(asked),
            ToLeader::Planned(jobs) if jobs.is_empty() => self.planning = false,
            ToLeader::Planned(jobs) => {
                self.lanes.push(Lane::Drain, Command::Plan(Plan { jobs }), Origin::Plan)
            }
            ToLeader::Found(Some(found)) => {
                self.lanes.push(Lane::Drain, Command::Forget(found), Origin::Search)
            }
            ToLeader::Found(None) => {
                self.expiring.searched_in_vain(now);
                self.lanes.push(Lane::Drain, Command::Expire, Origin::Search);
            }
        }
        Ok(())
    }

    /// Handles a gap in the loop that was so long that the process must have been suspended.
    pub(super) fn thawed(&mut self, now: Instant) {
        self.dispatcher.step(now, Event::Thawed);
        self.notifying.thawed(now);
    }

    /// Handles timeouts: silent sessions, overdue runs and feedback, and retention cleanup.
    pub(super) fn tick(&mut self, now: Instant) {
        if planted::is(Bug::LaterTermsKeepNoTime) && self.term > 1 {
            return;
        }
        for intent in self.dispatcher.step(now, Event::Tick) {
            match intent {
                Intent::Offline { session } if !self.ending.contains(&session) => {
                    self.propose_offline(session, OfflineReason::Silent);
                }
                Intent::Terminate { session, execution, .. } => {
                    self.tell(session, ToTracker::Terminate { execution, why: "run timeout".into() });
                }
                Intent::Reclaim { execution } => {
                    let (executions, reason) = (vec![execution], ReclaimReason::TimedOut);
                    self.lanes.push(
                        Lane::Drain,
                        Command::Reclaim(Reclaim { executions, reason }),
                        Origin::Own,
                    );
                }
                Intent::Look { node_group } => {
                    self.dirty.insert(node_group);
                }
                Intent::Offline { .. } | Intent::Dispatch { .. } => {}
            }
        }
        self.count_unanswered(now);
        if self.expiring.is_due(now) && !(self.can_search() && self.expiring.want_search(now)) {
            self.lanes.push(Lane::Drain, Command::Expire, Origin::Own);
        }
    }

    fn can_search(&self) -> bool {
        let machine = self.machine.read();
        machine.feature_level() >= level::FORGET && machine.tables().has_old_runs()
    }

    /// Returns whether to start a search for old runs now. The result arrives as [`ToLeader::SearchResult`].
    pub(super) fn begin_search(&mut self) -> bool {
        self.expiring.begin_search()
    }

    /// Returns when `tick` next has work to do.
    pub(super) fn next_tick(&self) -> Instant {
        let checks = self.dispatcher.next_check().into_iter().chain(self.notifying.next_check());
        let next = checks.fold(self.expiring.next(), Instant::min);
        next.max(self.rests_until)
    }

    /// Returns when the next run becomes due, unless a tick is already in flight or would be rejected.
    pub(super) fn next_due(&self, now: Instant) -> Option<Timestamp> {
        self.next_due.filter(|_| !self.ticking && !self.rests(now))
    }

    fn rests(&self, now: Instant) -> bool {
        now < self.rests_until
    }

    /// Returns the periodic jobs that need planning. Returns none while an earlier plan is still pending.
    pub(super) fn take_unplanned(&mut self, now: Instant) -> Result<Vec<Unplanned>, BaseError> {
        if self.planning || self.rests(now) || !std::mem::take(&mut self.needs_plan) {
            return Ok(Vec::new());
        }
        let machine = self.machine.read();
        let tables = machine.tables();
        let mut unplanned = Vec::new();
        for id in tables.indexes().needs_plan().take(PLAN_JOBS_MAX) {
            if let (Some(job), Some(row)) = (tables.job_row(id)?, tables.periodic_row(id)?) {
                unplanned.push(Unplanned { id, job, row });
            }
        }
        drop(machine);
        self.planning = !unplanned.is_empty();
        Ok(unplanned)
    }

    /// Handles the result of a proposed entry, whether it was applied or not.
    pub(super) fn applied(
        &mut self,
        now: Instant,
        proposed: Proposed,
        result: Result<Applied, Outcome>,
    ) -> Result<(), BaseError> {
        for (group, kind, count) in &proposed.expected {
            self.expect_less(group, kind, *count);
        }
        let Applied { index, replies, effects } = match result {
            Ok(applied) => applied,
            Err(outcome) => {
                let definite = matches!(outcome, Outcome::NotApplied);
                if definite {
                    self.rests_until = now + REST;
                }
                self.lost(now, proposed.origins, definite);
                return Ok(());
            }
        };
        for (origin, reply) in proposed.origins.into_iter().zip(replies) {
            self.conclude(now, &origin);
            self.answer(now, origin, index, reply)?;
        }
        for effect in effects {
            self.effect(now, effect)?;
        }
        for session in std::mem::take(&mut self.unread) {
            self.break_stream(now, session);
        }
        self.next_due = self.machine.read().tables().indexes().next_due();
        Ok(())
    }

    /// Releases the bookkeeping of a proposal that is no longer in flight, whatever its result. This includes
    /// the slots that it was expected to free.
    fn conclude(&mut self, now: Instant, origin: &Origin) {
        if let Origin::Completed { session, executions, .. } = origin {
            let (session, executions) = (*session, executions.len());
            self.dispatcher.step(now, Event::Concluded { session, executions });
            self.mark_dirty_group_of(session);
        }
        if let Origin::Feedback { group, runs, .. } = origin {
            self.notifying.concluded(group, runs);
        }
        if let Origin::Search = origin {
            self.expiring.end_search();
        }
    }

    fn answer(&mut self, now: Instant, origin: Origin, index: u64, reply: Reply) -> Result<(), BaseError> {
        match (origin, reply) {
            (Origin::Caller { reply: caller, .. }, reply) => {
                failpoint!("leader::before_reply");
                // The caller may have gone away.
                let _ = caller.send(Outcome::Applied { index, reply });
            }
            (Origin::Hello(attaching), Reply::Online(session)) => self.attach(now, session, *attaching)?,
            (Origin::Completed { session, executions, .. }, Reply::Completed(answers)) => {
                failpoint!("leader::before_completed_ack");
                self.tell(session, ToTracker::CompletedAck(executions.into_iter().zip(answers).collect()));
            }
            (Origin::BizLogs { session, up_to, .. }, _) => self.tell(session, ToTracker::BizLogsAck(up_to)),
            (Origin::Samples { session, up_to, .. }, _) => self.tell(session, ToTracker::SamplesAck(up_to)),
            (Origin::Dispatch { session, asked }, Reply::Dispatched(dispatched)) => {
                self.started(now, session, asked, dispatched.pushes);
            }
            (
                Origin::Dispatch { session, asked },
                Reply::Refused(Refusal::Draining(_) | Refusal::Paused(_)),
            ) => {
                // The TaskTracker was drained or its group paused in the same entry. Other TaskTrackers of
                // the group may take the runs.
                self.dispatcher.step(now, Event::Lost { session, asked });
                self.mark_dirty_group_of(session);
            }
            (Origin::Dispatch { session, asked }, _) => {
                self.dispatcher.step(now, Event::Lost { session, asked });
                self.end_session(now, session);
            }
            (Origin::Offline { session, reason }, _) => {
                failpoint!("leader::before_redispatch");
                if reason == OfflineReason::Silent {
                    tracing::warn!(%session, "TaskTracker heartbeat timed out; its executions were reclaimed");
                }
                self.ending.remove(&session);
                self.end_session(now, session);
            }
            (Origin::Plan, _) => {
                failpoint!("leader::before_plan_goes_on");
                (self.needs_plan, self.planning) = (true, false);
            }
            (Origin::Tick, _) => self.ticking = false,
            (Origin::Hello(attaching), _) => {
                send(&attaching.outbox, ToTracker::Refused(Refused::SessionEnded));
            }
            (Origin::Feedback { done, .. }, _) => {
                // The caller may have gone away.
                let _ = done.map(|done| done.send(()));
            }
            (Origin::Completed { .. } | Origin::Search | Origin::Own, _) => {}
        }
        Ok(())
    }

    fn effect(&mut self, now: Instant, effect: Effect) -> Result<(), BaseError> {
        match effect {
            Effect::Ready(group) => {
                self.dirty.insert(group);
            }
            Effect::Terminate { session, execution, run } => {
                failpoint!("leader::before_terminate");
                let why = self.machine.read().tables().why_stopped(run, execution)?;
                self.tell(session, ToTracker::Terminate { execution, why });
            }
            Effect::Held(session) => self.tell_holds(session)?,
            Effect::NeedsPlan(JobId(_)) => self.needs_plan = true,
            Effect::Finished(RunId { .. }) => {}
            Effect::Feedback(group) => self.notifying.look_at(group),
            Effect::MoreToExpire => self.expiring.more(now),
            Effect::NotAsFound => self.expiring.searched_in_vain(now),
        }
        Ok(())
    }

    fn lost(&mut self, now: Instant, origins: Vec<Origin>, definite: bool) {
        for origin in origins {
            self.conclude(now, &origin);
            match origin {
                Origin::Caller { reply, .. } => {
                    let outcome = if definite { Outcome::NotApplied } else { Outcome::Unknown };
                    let _ = reply.send(outcome);
                }
                Origin::Hello(attaching) => {
                    send(&attaching.outbox, ToTracker::Refused(Refused::NotLeader));
                }
                Origin::Dispatch { session, asked } => {
                    self.dispatcher.step(now, Event::Lost { session, asked });
                    self.mark_dirty_group_of(session);
                }
                Origin::Tick => self.ticking = false,
                Origin::Plan => (self.needs_plan, self.planning) = (true, false),
                // The TaskTracker retains unacknowledged messages and resends them to the next leader.
                Origin::Completed { session, .. }
                | Origin::BizLogs { session, .. }
                | Origin::Samples { session, .. } => self.break_stream(now, session),
                Origin::Offline { session, .. } => {
                    self.ending.remove(&session);
                }
                Origin::Feedback { .. } | Origin::Search | Origin::Own => {}
            }
        }
    }

    /// Ends the term. Commands that are still queued are reported as not applied, and the sessions are sent
    /// to find the next leader.
    pub(super) fn end(mut self, now: Instant) {
        let waiting: Vec<Origin> = self.lanes.drain().map(|(_, origin)| origin).collect();
        self.lost(now, waiting, true);
        for (_, stream) in std::mem::take(&mut self.streams) {
            send(&stream.outbox, ToTracker::Refused(Refused::NotLeader));
        }
    }
}
