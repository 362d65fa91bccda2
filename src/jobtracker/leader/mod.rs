//! The leader's event loop. One task owns the soft state of the term. It awaits only in `select` and never
//! blocks on a proposal.
//!
//! At most two entries are in flight, and new commands are batched meanwhile. An idle leader proposes
//! immediately. The results of an entry are sent only after it is committed and applied.

pub mod admission;
mod slow_entries;
mod term;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use raftsman_dispatch::DispatchConfig;
use raftsman_dispatch::cron_planner::{self, UnplannedJob};
use raftsman_domain::{Clock, Millis, Timestamp};
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_raft::{Leadership, ProposeError, RaftNode};
use raftsman_state_machine::schema::level::FLOOR;
use raftsman_state_machine::{Applied, BaseError, find_purge};
use raftsman_storage::{StateStore, blocking};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use slow_entries::EntryTimeline;

pub use admission::controller::{
    AdmissionControl, AdmissionPermit, AdmissionQueue, QueueCapacities, QueueFull,
};
pub use admission::queues::{weight_of, weight_of_lines};
pub use slow_entries::{LatencyBreakdown, SlowEntries, SlowEntry};
pub use term::{ProposalOutcome, ToLeader};
// The state machine simulation drives these in place of the loop below.
#[doc(hidden)]
pub use term::{InFlightEntry, LeaderState};
// The simulation shares its state machine with `LeaderState` through this lock.
#[doc(hidden)]
pub use raftsman_storage::MachineLock;

/// The maximum number of entries in flight: one is synced while the next is filled. One, three or four are no
/// faster.
#[doc(hidden)]
pub const IN_FLIGHT_MAX: usize = 2;
/// The maximum number of messages to handle before the loop proposes again.
const MESSAGES_MAX: usize = 4096;
/// The loop sleeps for at most half a second, so a gap of this length means that the process was suspended.
const STALL_THRESHOLD: Duration = Duration::from_secs(2);
/// A loop that is too busy to sleep still checks its timeouts at this interval.
const TICK_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// The time that a new leader may take to read its tables. Every node needs about as long, so a takeover would not help.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
/// How often a leader checks whether its cluster has reached the lowest level at which it serves.
const FLOOR_POLL: Duration = Duration::from_millis(5);

/// A handle for sending messages to the leader's loop during one term.
#[derive(Clone, Debug)]
pub struct LeaderHandle {
    pub term: u64,
    pub admission: AdmissionControl,
    /// Admission control bounds this channel: each message of a request or session holds a permit until it is
    /// applied, and each stream sends only one hello.
    pub messages: mpsc::UnboundedSender<ToLeader>,
}

/// The dependencies and settings of the leader's loop.
#[derive(Clone, Debug)]
pub(super) struct LeaderContext {
    pub(super) raft: RaftNode,
    pub(super) state: StateStore,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) timeouts: DispatchConfig,
    pub(super) queue_capacities: QueueCapacities,
    /// The interval between the rows of the node groups' time series.
    pub(super) stats_every: Millis,
    /// Whether the disk of the data directory is nearly full.
    pub(super) disk_low: Arc<AtomicBool>,
    pub(super) slow_entries: Arc<SlowEntries>,
    /// Fault injection: the loop does not advance while this is set.
    pub(super) is_stuck: Arc<AtomicBool>,
}

/// Runs the leader's loop whenever this node is the leader, and publishes its handle in `handle`. Returns
/// when Raft stops.
///
/// # Errors
/// Fails on a storage error, after which the node must stop.
pub(super) async fn run(
    context: LeaderContext,
    handle: watch::Sender<Option<LeaderHandle>>,
) -> Result<(), BaseError> {
    let mut leadership = context.raft.leadership();
    loop {
        context.raft.expect_loop_step_within(Duration::MAX);
        let leads = leadership.wait_for(|now| now.am_leader).await;
        let Ok(term) = leads.map(|now| now.term) else { return Ok(()) };
        if context.state.machine().read().feature_level() < FLOOR {
            // `background::level_floor` raises the level, or hands the leadership over.
            tokio::time::sleep(FLOOR_POLL).await;
            continue;
        }
        context.raft.expect_loop_step_within(RECOVERY_MAX);
        lead(&context, term, &mut leadership, &handle).await?;
    }
}

async fn lead(
    context: &LeaderContext,
    term: u64,
    leadership: &mut watch::Receiver<Leadership>,
    handle: &watch::Sender<Option<LeaderHandle>>,
) -> Result<(), BaseError> {
    failpoint("leader::before_recover");
    let began = context.clock.monotonic();
    context.raft.raise_time(context.state.machine().read().now());
    let disk_low = Arc::clone(&context.disk_low);
    let (messages, inbox) = mpsc::unbounded_channel();
    let mut leader_term = LeaderTerm {
        context,
        state: LeaderState::recover(
            term,
            Arc::clone(context.state.machine()),
            context.timeouts,
            context.stats_every,
            disk_low,
            began,
        )?,
        inbox,
        sender: messages.clone(),
        in_flight: FuturesOrdered::new(),
        abandoned: CancellationToken::new(),
    };
    let took = context.clock.monotonic().saturating_duration_since(began);
    raftsman_log::info!(term, ?took, "this JobTracker became the leader");
    handle.send_replace(Some(LeaderHandle {
        term,
        admission: AdmissionControl::new(context.queue_capacities),
        messages,
    }));
    tokio::spawn(withdraw_handle(term, leadership.clone(), handle.clone()));
    failpoint("leader::recovered");
    let outcome = leader_term.run(term, leadership).await;
    failpoint("leader::before_step_down");
    handle.send_replace(None);
    leader_term.close().await;
    raftsman_log::info!(term, "this JobTracker is no longer the leader");
    outcome
}

/// Withdraws the handle at the end of the term even if the loop is stuck, so that this node forwards new requests.
async fn withdraw_handle(
    term: u64,
    mut leadership: watch::Receiver<Leadership>,
    handle: watch::Sender<Option<LeaderHandle>>,
) {
    drop(leadership.wait_for(|seen| !seen.am_leader || seen.term != term).await);
    handle.send_if_modified(|handle| handle.take_if(|handle| handle.term == term).is_some());
}

type InFlight = std::pin::Pin<
    Box<dyn Future<Output = (InFlightEntry, tokio::time::Instant, Result<Applied, ProposeError>)> + Send>,
>;

/// The event loop of one leader term.
struct LeaderTerm<'a> {
    context: &'a LeaderContext,
    state: LeaderState,
    inbox: mpsc::UnboundedReceiver<ToLeader>,
    sender: mpsc::UnboundedSender<ToLeader>,
    in_flight: FuturesOrdered<InFlight>,
    /// Ends the wait for the entries in flight, whose outcome is then unknown.
    abandoned: CancellationToken,
}

impl LeaderTerm<'_> {
    async fn run(
        &mut self,
        term: u64,
        leadership: &mut watch::Receiver<Leadership>,
    ) -> Result<(), BaseError> {
        let mut messages = Vec::new();
        let mut seen = self.now();
        let mut tick_due = seen + TICK_INTERVAL_MAX;
        loop {
            self.record_step();
            while self.context.is_stuck.load(Ordering::Relaxed) {
                tokio::time::sleep(TICK_INTERVAL_MAX).await;
            }
            let now = self.now();
            if now.saturating_duration_since(seen) > STALL_THRESHOLD {
                raftsman_log::warn!(away = ?now.saturating_duration_since(seen), "the process was suspended or stalled");
                self.state.on_process_resumed(now);
            }
            seen = now;
            if now >= tick_due {
                self.state.tick(now);
                tick_due = now + TICK_INTERVAL_MAX;
            }
            self.propose();
            self.state.deliver_feedback(now, self.time())?;
            self.plan_periodic_jobs()?;
            self.search_old_runs();
            let sleep_time = self.state.sleep_time(self.now(), self.time());
            self.context.raft.expect_loop_step_within(sleep_time);
            tokio::select! {
                Some((entry, proposed, result)) = self.in_flight.next() => {
                    let (now, received) = (self.now(), entry.received);
                    let applied = result.as_ref().ok().map(|applied| (applied.index, applied.replies.len()));
                    self.state.handle_entry_result(now, entry, result.map_err(outcome_of))?;
                    if let Some(applied) = applied {
                        let timeline = EntryTimeline { received, proposed, responded: tokio::time::Instant::now() };
                        self.context.slow_entries.record(self.time(), applied, timeline, |index| self.context.state.apply_timings(index));
                    }
                }
                _ = self.inbox.recv_many(&mut messages, MESSAGES_MAX) => {}
                changed = leadership.changed() => {
                    let leads = changed.is_ok() && {
                        let seen = leadership.borrow_and_update();
                        seen.am_leader && seen.term == term
                    };
                    if !leads {
                        return Ok(());
                    }
                }
                () = tokio::time::sleep(sleep_time) => tick_due = now,
            }
            let now = self.now();
            for message in messages.drain(..) {
                self.record_step();
                self.state.handle(now, message)?;
            }
        }
    }

    /// Each message counts as a step, so that an overloaded loop is not taken for a stuck one.
    fn record_step(&self) {
        self.context.raft.expect_loop_step_within(Duration::ZERO);
    }

    fn now(&self) -> Instant {
        self.context.clock.monotonic()
    }

    fn time(&self) -> Timestamp {
        self.context.raft.now()
    }

    fn propose(&mut self) {
        while self.in_flight.len() < IN_FLIGHT_MAX {
            let (now, at) = (self.now(), self.time());
            let Some((entry, proposed)) = self.state.build_entry(now, at) else { return };
            failpoint("leader::before_propose");
            let (at, applied) = (tokio::time::Instant::now(), self.context.raft.propose(entry));
            let applied = self.abandoned.clone().run_until_cancelled_owned(applied);
            self.in_flight.push_back(Box::pin(async move {
                (proposed, at, applied.await.unwrap_or(Err(ProposeError::Unknown)))
            }));
        }
    }

    /// Plans periodic jobs on a blocking thread, because calendar calculations can take milliseconds.
    fn plan_periodic_jobs(&mut self) -> Result<(), BaseError> {
        let unplanned: Vec<UnplannedJob> = self.state.take_unplanned(self.context.clock.monotonic())?;
        if unplanned.is_empty() {
            return Ok(());
        }
        let (sender, now) = (self.sender.clone(), self.time());
        tokio::spawn(async move {
            let plan = move || {
                unplanned
                    .iter()
                    .filter_map(|unplanned| cron_planner::plan_catching_panics(unplanned, now))
                    .collect()
            };
            if let Ok(plans) = blocking(plan).await {
                // If the term has ended, the plan is no longer needed.
                let _ = sender.send(ToLeader::Planned(plans));
            }
        });
        Ok(())
    }

    /// Searches for old runs on a blocking thread, because the search reads thousands of jobs from disk.
    fn search_old_runs(&mut self) {
        if !self.state.begin_search() {
            return;
        }
        let (sender, machine) = (self.sender.clone(), Arc::clone(self.context.state.machine()));
        tokio::spawn(async move {
            // A disk failure here also fails `Expire`, which stops the node.
            let found = blocking(move || find_purge(&machine).ok().flatten()).await;
            // If the term has ended, the result is no longer needed.
            let _ = sender.send(ToLeader::SearchResult(found.ok().flatten()));
        });
    }

    /// Ends the term and fails the queued commands. In-flight entries may still commit, so a background task
    /// awaits their results. It gives up after the duration of an election, because a node with a hanging disk or
    /// without contact to its successor never learns them, and the callers can retry elsewhere.
    async fn close(mut self) {
        self.inbox.close();
        while let Ok(message) = self.inbox.try_recv() {
            let now = self.now();
            // A storage failure has been reported where it happened.
            let _ = self.state.handle(now, message);
        }
        let now = self.now();
        let LeaderTerm { context, state, mut in_flight, abandoned, .. } = self;
        state.end(now);
        let timeout = match context.raft.disk_health().is_stalled() {
            true => Duration::ZERO,
            false => context.raft.election_time_max(),
        };
        tokio::spawn(async move {
            tokio::time::sleep(timeout).await;
            abandoned.cancel();
        });
        tokio::spawn(async move {
            while let Some((proposed, _, result)) = in_flight.next().await {
                proposed.reply_to_callers(result.map_err(outcome_of));
            }
        });
    }
}

fn outcome_of(error: ProposeError) -> ProposalOutcome {
    match error {
        ProposeError::NotLeader { .. } | ProposeError::Stopped => ProposalOutcome::NotApplied,
        ProposeError::Unknown => ProposalOutcome::Unknown,
    }
}
