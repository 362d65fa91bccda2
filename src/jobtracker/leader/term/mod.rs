//! The synchronous core of a leader term. It consumes messages and applied entries, and produces new entries
//! and pushes.
//!
//! The loop in `leader/mod.rs` does all the waiting. Everything here is soft state, which the next leader
//! rebuilds from the tables and from the TaskTrackers' hello messages. A push or an acknowledgement is sent
//! only after its entry is committed and applied.

mod burst_pacing;
mod cleanup_schedule;
mod delivery;
mod entry;
mod feedback;
mod identities;
mod lost_executions;
mod overdue_plans;
mod process_holds;
mod proposal;
mod quarantine;
mod quarantine_stalls;
mod sessions;
mod stats_collector;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use raftsman_dispatch::cron_planner::UnplannedJob;
use raftsman_dispatch::{DispatchConfig, Dispatcher, Event, ExpectedRuns, Intent};
use raftsman_domain::{JobId, Millis, NodeGroup, RunId, SessionId, Timestamp};
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_state_machine::schema::command::{OfflineReason, Plan, Reclaim, ReclaimReason};
use raftsman_state_machine::schema::limits::PLAN_JOBS_MAX;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Applied, BaseError, Command, Effect, Envelope, ProcessHold, Reply};
use raftsman_storage::MachineLock;

use self::quarantine_stalls::QuarantineStalls;
use super::admission::controller::AdmissionQueue;
use super::admission::isolation::GroupIsolation;
use super::admission::queues::CommandQueues;
use crate::session_messages::{SessionRejection, ToTracker};
use burst_pacing::BurstPacing;
use cleanup_schedule::CleanupSchedule;
use delivery::Deliveries;
use feedback::FeedbackDelivery;
use identities::Identities;
use lost_executions::OutOfContact;
use proposal::{Origin, PendingSession};
use sessions::{OpenStream, send};
use stats_collector::StatsCollector;

pub use proposal::{InFlightEntry, ProposalOutcome, ToLeader};

/// How long to stop proposing after Raft rejects an entry, as it does when the leader has lost contact with
/// the majority.
const PROPOSE_BACKOFF: Duration = Duration::from_millis(50);
/// The longest sleep, so that a clock jump is noticed quickly.
const SLEEP_MAX: Duration = Duration::from_millis(500);
/// The sleep time when work is already overdue. Such work is waiting for an in-flight entry, whose completion
/// wakes the loop. Without this minimum, a leader that has no majority would spin.
const OVERDUE_SLEEP: Duration = Duration::from_millis(1);

/// The in-memory state of the leader during one term.
#[derive(Debug)]
pub struct LeaderState {
    term: u64,
    machine: Arc<MachineLock>,
    dispatcher: Dispatcher,
    queues: CommandQueues<Origin>,
    isolation: GroupIsolation,
    entries_in_flight: usize,
    streams: BTreeMap<SessionId, OpenStream>,
    by_stream: BTreeMap<u64, SessionId>,
    identities: Identities,
    /// The sessions whose stream did not accept a message and must be closed.
    stalled: Vec<SessionId>,
    /// The groups that may have runs to dispatch.
    dirty: BTreeSet<NodeGroup>,
    /// The runs that in-flight entries will make ready.
    expected: ExpectedRuns,
    /// For each group, the session to which the dispatch of a suspected poison job is in flight.
    quarantining: BTreeMap<NodeGroup, SessionId>,
    stalls: QuarantineStalls,
    /// The sessions that a quarantine in another node group holds back.
    process_holds: BTreeMap<SessionId, ProcessHold>,
    ticking: bool,
    next_due: Option<Timestamp>,
    burst_pacing: BurstPacing,
    /// Whether a periodic job may need its next occurrences planned.
    needs_plan: bool,
    /// Whether a plan is being computed or has not been applied yet.
    planning: bool,
    /// The requests that wait for a plan.
    awaiting_plans: Vec<(Envelope, Origin)>,
    /// The sessions for which `TrackerOffline` has been proposed.
    ending: BTreeSet<SessionId>,
    /// The sessions that the tables show as stopping once the queued commands are applied.
    stopping: BTreeSet<SessionId>,
    out_of_contact: OutOfContact,
    deliveries: Deliveries,
    feedback: FeedbackDelivery,
    cleanup: CleanupSchedule,
    disk_low: Arc<AtomicBool>,
    stats: StatsCollector,
    /// The TaskTrackers' samples that wait to share an entry.
    held_samples: Vec<(Command, Origin)>,
    /// Nothing is proposed before this time, because Raft rejected the last entry.
    backoff_until: Instant,
}

impl LeaderState {
    /// Rebuilds the state for a new term from the tables.
    pub fn recover(
        term: u64,
        machine: Arc<MachineLock>,
        timeouts: DispatchConfig,
        stats_every: Millis,
        disk_low: Arc<AtomicBool>,
        now: Instant,
    ) -> Result<LeaderState, BaseError> {
        let dispatcher = Dispatcher::recover(timeouts, &machine.read(), now)?;
        let burst_pacing = BurstPacing::recover(machine.read().tables());
        let mut state = LeaderState {
            term,
            machine: Arc::clone(&machine),
            dispatcher,
            queues: CommandQueues::new(),
            isolation: GroupIsolation::default(),
            entries_in_flight: 0,
            streams: BTreeMap::new(),
            by_stream: BTreeMap::new(),
            identities: Identities::default(),
            stalled: Vec::new(),
            dirty: BTreeSet::new(),
            expected: ExpectedRuns::default(),
            quarantining: BTreeMap::new(),
            stalls: QuarantineStalls::default(),
            process_holds: BTreeMap::new(),
            ticking: false,
            next_due: None,
            burst_pacing,
            needs_plan: true,
            planning: false,
            awaiting_plans: Vec::new(),
            ending: BTreeSet::new(),
            stopping: BTreeSet::new(),
            out_of_contact: OutOfContact::recover(timeouts, &machine.read(), now),
            deliveries: Deliveries::default(),
            feedback: FeedbackDelivery::new(now),
            cleanup: CleanupSchedule::new(now),
            disk_low,
            stats: StatsCollector::new(stats_every, machine.read().now()),
            held_samples: Vec::new(),
            backoff_until: now,
        };
        let machine = machine.read();
        state.dirty = machine.tables().indexes().ready_groups().map(|(group, _)| group.clone()).collect();
        state.next_due = machine.tables().indexes().next_due();
        Ok(state)
    }

    pub fn handle(&mut self, now: Instant, message: ToLeader) -> Result<(), BaseError> {
        match message {
            ToLeader::Propose { queue, envelope, permit, reply } => {
                let weight = permit.bytes();
                self.queues.push_weighed(queue, weight, envelope, Origin::Caller { reply, _permit: permit });
            }
            ToLeader::Hello { hello, outbox, stream } => {
                self.handle_hello(now, PendingSession { hello, outbox, stream })?
            }
            ToLeader::FromTracker { stream, message: payload, permit } => {
                // Ignore messages from a stream that was replaced or closed.
                if let Some(session) = self.by_stream.get(&stream).copied() {
                    self.dispatcher.step(now, Event::MessageReceived { session });
                    self.handle_tracker_message(now, session, payload, permit)?;
                }
            }
            ToLeader::RenewLease { session, owner, permit: _permit, reply } => {
                let is_open = self.streams.contains_key(&session)
                    && !self.ending.contains(&session)
                    && self.machine.read().tables().indexes().session(session) == Some(&owner);
                if is_open {
                    self.dispatcher.step(now, Event::MessageReceived { session });
                }
                // The caller may have gone away.
                let _ = reply.send(is_open);
            }
            ToLeader::Detached { stream } => self.detach(now, stream),
            ToLeader::PollerDetached { stream, highest_sent } => {
                if let Some(&session) = self.by_stream.get(&stream) {
                    self.return_pushes_after(session, highest_sent);
                }
                self.detach(now, stream);
            }
            ToLeader::PauseDispatch(pause) => self.deliveries.pauses.push(pause),
            ToLeader::Listen { listening, outbox, stream } => self.listen(listening, outbox, stream),
            ToLeader::FromClient { stream, message: payload, permit, done } => {
                self.handle_client_message(stream, payload, permit, done)
            }
            ToLeader::Unlisten { stream } => self.unlisten(stream),
            ToLeader::Listeners(asked) => self.feedback.report_listeners(asked),
            ToLeader::Planned(jobs) if jobs.is_empty() => self.planning = false,
            ToLeader::Planned(jobs) => {
                self.queues.push(AdmissionQueue::Completion, Command::Plan(Plan { jobs }), Origin::Plan)
            }
            ToLeader::SearchResult(Some(found)) => {
                self.queues.push(AdmissionQueue::Completion, Command::Purge(found), Origin::Search)
            }
            ToLeader::SearchResult(None) => {
                self.cleanup.suspend_searches(now);
                self.queues.push(AdmissionQueue::Completion, Command::Expire, Origin::Search);
            }
        }
        Ok(())
    }

    /// Handles a gap in the loop that was so long that the process must have been suspended.
    pub(super) fn on_process_resumed(&mut self, now: Instant) {
        self.dispatcher.step(now, Event::LeaderResumed);
        self.out_of_contact.allow_reconnects(now);
        self.feedback.on_process_resumed(now);
    }

    /// Handles timeouts: silent sessions, overdue runs and feedback, and retention cleanup.
    pub fn tick(&mut self, now: Instant) {
        for intent in self.dispatcher.step(now, Event::Tick) {
            match intent {
                Intent::Offline { session } if !self.ending.contains(&session) => {
                    self.return_drained_executions(session, &BTreeSet::new());
                    self.propose_offline(session, OfflineReason::Silent);
                }
                Intent::Terminate { session, execution, .. } => {
                    self.send_to(session, ToTracker::Terminate { execution, why: "run timeout".into() });
                }
                Intent::Reclaim { execution } => {
                    let (executions, reason) = (vec![execution], ReclaimReason::TimedOut);
                    self.queues.push(
                        AdmissionQueue::Completion,
                        Command::Reclaim(Reclaim { executions, reason }),
                        Origin::Internal,
                    );
                }
                Intent::Redispatch { node_group } => {
                    self.dirty.insert(node_group);
                }
                Intent::Offline { .. } | Intent::Dispatch { .. } => {}
            }
        }
        self.reclaim_overdue_executions(now);
        self.limit_quarantine_stalls(now);
        self.retry_waiting_hellos(now);
        self.fail_timed_out_feedback(now);
        if self.cleanup.is_due(now) && !(self.can_search() && self.cleanup.want_search(now)) {
            self.queues.push(AdmissionQueue::Completion, Command::Expire, Origin::Internal);
        }
    }

    fn can_search(&self) -> bool {
        self.machine.read().tables().has_old_runs()
    }

    /// Returns whether to start a search for old runs now. The result arrives as [`ToLeader::SearchResult`].
    pub fn begin_search(&mut self) -> bool {
        self.cleanup.begin_search()
    }

    /// Returns how long the loop may wait for a message before it calls `tick`. `at` is the cluster time.
    pub fn sleep_time(&self, now: Instant, at: Timestamp) -> Duration {
        let tick = self.next_tick().saturating_duration_since(now);
        let due = self.next_due(now).into_iter().chain(self.next_release()).min();
        let due = due.map(|due| Duration::from(due.since(at)));
        let until = tick.min(due.unwrap_or(SLEEP_MAX)).min(SLEEP_MAX);
        if until.is_zero() { OVERDUE_SLEEP } else { until }
    }

    /// Returns when `tick` next has work to do.
    pub(super) fn next_tick(&self) -> Instant {
        let checks = self.dispatcher.next_check().into_iter().chain(self.feedback.next_check());
        let next = checks.fold(self.cleanup.next(), Instant::min);
        next.max(self.backoff_until)
    }

    /// Returns when the next run becomes due, unless a tick is already in flight or would be rejected.
    fn next_due(&self, now: Instant) -> Option<Timestamp> {
        self.next_due.filter(|_| !self.ticking && !self.is_backing_off(now))
    }

    fn is_backing_off(&self, now: Instant) -> bool {
        now < self.backoff_until
    }

    /// Returns the periodic jobs that need planning. Returns none while an earlier plan is still pending.
    pub fn take_unplanned(&mut self, now: Instant) -> Result<Vec<UnplannedJob>, BaseError> {
        if self.planning || self.is_backing_off(now) || !std::mem::take(&mut self.needs_plan) {
            return Ok(Vec::new());
        }
        let machine = self.machine.read();
        let tables = machine.tables();
        let mut unplanned = Vec::new();
        for id in tables.indexes().needs_plan().take(PLAN_JOBS_MAX) {
            unplanned.extend(UnplannedJob::read(tables, id)?);
        }
        drop(machine);
        self.planning = !unplanned.is_empty();
        Ok(unplanned)
    }

    /// Handles the result of a proposed entry, whether it was applied or not.
    pub fn handle_entry_result(
        &mut self,
        now: Instant,
        proposed: InFlightEntry,
        result: Result<Applied, ProposalOutcome>,
    ) -> Result<(), BaseError> {
        self.entries_in_flight -= 1;
        self.release_held_requests();
        for (group, kind, count) in &proposed.expected {
            self.expected.remove(group, kind, *count);
        }
        let Applied { index, replies, effects } = match result {
            Ok(applied) => applied,
            Err(outcome) => {
                let definite = matches!(outcome, ProposalOutcome::NotApplied);
                if definite {
                    self.backoff_until = now + PROPOSE_BACKOFF;
                }
                self.handle_failed_entry(now, proposed.origins, definite);
                return Ok(());
            }
        };
        let took = now.saturating_duration_since(proposed.built);
        self.isolation.record_commit(now, took);
        let has_tick = proposed.origins.iter().any(|origin| matches!(origin, Origin::Tick));
        for (origin, reply) in proposed.origins.into_iter().zip(replies) {
            self.release_in_flight(now, &origin);
            self.handle_reply(now, origin, index, reply)?;
        }
        self.dirty.extend(proposed.freed_groups);
        for effect in effects {
            self.handle_effect(now, effect)?;
        }
        for session in std::mem::take(&mut self.stalled) {
            self.break_stream(now, session);
        }
        let machine = self.machine.read();
        if has_tick {
            self.burst_pacing.on_tick(machine.tables(), took);
        }
        self.next_due = self.burst_pacing.next_tick(machine.tables());
        Ok(())
    }

    /// Releases the bookkeeping of a proposal that is no longer in flight, whatever its result. This includes
    /// the slots that it was expected to free.
    fn release_in_flight(&mut self, now: Instant, origin: &Origin) {
        if let Origin::Completed { session, executions, .. } = origin {
            let (session, executions) = (*session, executions.len());
            self.dispatcher.step(now, Event::FreeFinished { session, executions });
            self.mark_dirty_group_of(session);
        }
        if let Origin::Feedback { group, runs, .. } = origin {
            self.feedback.concluded(group, runs);
        }
        if let Origin::Hello(pending) = origin {
            self.identities.release(pending);
        }
        if let Origin::Search = origin {
            self.cleanup.end_search();
        }
    }

    fn handle_reply(
        &mut self,
        now: Instant,
        origin: Origin,
        index: u64,
        reply: Reply,
    ) -> Result<(), BaseError> {
        match (origin, reply) {
            (Origin::Caller { reply: caller, .. }, reply) => {
                failpoint("leader::before_reply");
                // The caller may have gone away.
                let _ = caller.send(ProposalOutcome::Applied { index, reply });
            }
            (Origin::Hello(attaching), Reply::Online(session)) => {
                self.attach(now, (session, index), *attaching)?
            }
            (Origin::Completed { session, executions, .. }, Reply::Completed(results)) => {
                failpoint("leader::before_completed_ack");
                self.send_to(session, ToTracker::CompletedAck(executions.into_iter().zip(results).collect()));
            }
            (Origin::BizLogs { session, up_to, .. }, _) => {
                self.send_to(session, ToTracker::BizLogsAck(up_to))
            }
            (Origin::Samples { session, up_to, .. }, _) => {
                self.send_to(session, ToTracker::SamplesAck(up_to))
            }
            (Origin::Dispatch { session, requested }, Reply::Dispatched(dispatched)) => {
                self.push_dispatched(now, session, requested, dispatched.pushes);
            }
            (
                Origin::Dispatch { session, requested },
                Reply::Rejected(Rejection::Draining(_) | Rejection::Paused(_)),
            ) => {
                // The TaskTracker was drained or its group paused in the same entry. Other TaskTrackers of
                // the group may take the runs.
                self.dispatcher.step(now, Event::DispatchLost { session, reserved: requested });
                self.mark_dirty_group_of(session);
            }
            (Origin::Dispatch { session, requested }, _) => {
                self.dispatcher.step(now, Event::DispatchLost { session, reserved: requested });
                self.end_session(now, session);
            }
            (Origin::Offline { session, reason }, _) => {
                failpoint("leader::before_redispatch");
                if reason == OfflineReason::Silent {
                    raftsman_log::warn!(%session, "TaskTracker heartbeat timed out; it is offline");
                    self.out_of_contact.on_offline(now, session);
                }
                self.ending.remove(&session);
                self.end_session(now, session);
            }
            (Origin::Plan, _) => {
                failpoint("leader::before_plan_goes_on");
                (self.needs_plan, self.planning) = (true, false);
            }
            (Origin::Tick, _) => self.ticking = false,
            (Origin::Hello(attaching), _) => {
                send(&attaching.outbox, ToTracker::Rejected(SessionRejection::SessionEnded));
            }
            (Origin::Feedback { done, .. }, _) => {
                // The caller may have gone away.
                let _ = done.map(|done| done.send(()));
            }
            (Origin::Completed { .. } | Origin::Search | Origin::Internal, _) => {}
        }
        Ok(())
    }

    fn handle_effect(&mut self, now: Instant, effect: Effect) -> Result<(), BaseError> {
        match effect {
            Effect::Ready(group) => {
                self.dirty.insert(group);
            }
            Effect::Terminate { session, execution, run } => {
                failpoint("leader::before_terminate");
                let reason = self.machine.read().tables().stop_reason(run, execution)?;
                self.send_to(session, ToTracker::Terminate { execution, why: reason });
            }
            Effect::SlotsChanged(session) => {
                self.send_overrides(session)?;
                // A TaskTracker that has raised its own capacity can take waiting runs.
                self.mark_dirty_group_of(session);
            }
            Effect::NeedsPlan(JobId(_)) => self.needs_plan = true,
            Effect::Finished(RunId { .. }) => {}
            Effect::Feedback(group) => self.feedback.recheck(group),
            Effect::MoreToExpire => self.cleanup.speed_up(now),
            Effect::PurgeHintUnusable => self.cleanup.suspend_searches(now),
        }
        Ok(())
    }

    fn handle_failed_entry(&mut self, now: Instant, origins: Vec<Origin>, definite: bool) {
        for origin in origins {
            self.release_in_flight(now, &origin);
            match origin {
                Origin::Caller { reply, .. } => {
                    let outcome =
                        if definite { ProposalOutcome::NotApplied } else { ProposalOutcome::Unknown };
                    let _ = reply.send(outcome);
                }
                Origin::Hello(attaching) => {
                    send(&attaching.outbox, ToTracker::Rejected(SessionRejection::NotLeader));
                }
                Origin::Dispatch { session, requested } => {
                    self.dispatcher.step(now, Event::DispatchLost { session, reserved: requested });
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
                Origin::Feedback { .. } | Origin::Search | Origin::Internal => {}
            }
        }
    }

    /// Ends the term. Commands that are still queued are reported as not applied, and the sessions are sent
    /// to find the next leader.
    pub fn end(mut self, now: Instant) {
        self.release_samples();
        self.release_held_requests();
        let waiting: Vec<Origin> = self.queues.drain().map(|(_, origin)| origin).collect();
        self.handle_failed_entry(now, waiting, true);
        let waiting = self.identities.waiting.into_values().map(|pending| pending.outbox);
        for outbox in self.streams.into_values().map(|stream| stream.outbox).chain(waiting) {
            send(&outbox, ToTracker::Rejected(SessionRejection::NotLeader));
        }
    }
}
