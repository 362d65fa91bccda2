//! Prepares the tables of a snapshot for a new cluster. No id is reused, the old cluster's TaskTracker
//! sessions are ended, and runs that were in flight or became due in the meantime are handled as the operator
//! chose.
//!
//! Older data is first raised to the lowest feature level at which this release serves. All of this happens before the cluster's first entry and outside its log. Nodes that join later receive
//! the resulting tables.

mod at_most_once;
mod audit;
mod empty_cluster;
mod ended_suspensions;
mod hold;
mod lost_signals;
mod workflows;

use raftsman_domain::{JobId, Millis, Position, RunId, SessionId, Timestamp};

use super::StateMachine;
use super::apply::apply_jobs::edited_steps;
use super::apply::raise_level;
use super::index::active::Waiter;
use super::lifecycle::checkpoints::review::{finish_missed_run, stop_workflow};
use super::lifecycle::end;
use super::lifecycle::occurrences;
use super::lifecycle::workflow::advance;
use super::lifecycle::workflow::budget::Budget;
use super::schema::command::{
    Command, LogEntry, OfflineReason, RaiseLevel, Reclaim, ReclaimReason, TrackerOffline,
};
use super::schema::key::Key;
use super::schema::level::FLOOR;
use super::schema::limits::DUE_PER_ENTRY_MAX;
use super::schema::row::{
    FinalState, HistoryRow, LoggedOperation, Recurrence, Requester, Row, SKIPPED_BY_RESTORE, SkipReason,
};
use super::tables::base_store::BaseError;
use super::tables::row_reader::Rows;
use super::tables::transaction::Change;
use crate::ReadRows;

/// The stored reason in the job log of a periodic job whose occurrences a restore skipped.
const CONTINUED_BY_RESTORE: &str = "the cluster was restored from a snapshot";

/// The time at which the schedule of id indexes starts: 2026-01-01T00:00:00Z, before the first release.
const SCHEDULE_START: Timestamp = Timestamp::from_millis(1_767_225_600_000);
/// The schedule advances by 10,000 log entries a second, five times the rate of the busiest hour in the benchmarks.
const ENTRIES_PER_MS: u64 = 10;
/// The allowance for a wrong clock, where the schedule does not cover it.
const CLOCK_ERROR_MAX: Millis = Millis::from_secs(24 * 3600);
/// Fencing tokens must fit a signed 64-bit integer, which leaves 43 bits for the index. The schedule gets there in 2053.
const INDEX_MAX: u64 = Position::MAX.index() / 2;
/// The number of TaskTrackers that one step disconnects. Each may have thousands of executions.
const SESSIONS_PER_STEP: usize = 16;

/// The range of ids is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("new fencing tokens would exceed 2^63; check this host's clock and `--fencing-floor`")]
pub struct NoIdsLeft;

/// The lower bound for the ids of a new cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdFloor {
    /// The time of the restore, after every earlier cluster has stopped.
    pub now: Timestamp,
    /// All new fencing tokens are greater than this one.
    pub above_token: u64,
}

impl From<Timestamp> for IdFloor {
    fn from(now: Timestamp) -> IdFloor {
        IdFloor { now, above_token: 0 }
    }
}

/// How to handle runs that were in flight at the snapshot or became due between the snapshot and the restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissedPolicy {
    /// None of them runs. Runs that had not started are skipped, and runs that had started become dead.
    Skip,
    /// They are treated as after an outage. Runs that had started run again, and misfire policies decide
    /// about the rest. At-most-once work is treated as with `Hold`.
    RunLate,
    /// One-shot jobs, including workflows, are suspended for review. Periodic jobs are treated as with `Skip`.
    Hold,
}

impl StateMachine {
    /// Moves all future ids, and so all fencing tokens, above those of every earlier cluster. Returns the index at which they
    /// continue.
    ///
    /// A snapshot cannot know about clusters that were restored from other snapshots, so the index is a function of the time
    /// alone: a later restore always starts higher, whichever snapshot it uses. Only a snapshot that is itself ahead of this
    /// schedule, or the operator's floor, raises it further.
    ///
    /// # Errors
    /// Fails if the index would leave the range of fencing tokens.
    pub fn raise_ids(&mut self, floor: IdFloor) -> Result<u64, NoIdsLeft> {
        let meta = &mut self.tables.rows.meta;
        let entries_in = |duration: Millis| duration.get().saturating_mul(ENTRIES_PER_MS);
        let scheduled = |at: Timestamp| entries_in(at.since(SCHEDULE_START));
        let known = meta.id_base.saturating_add(meta.applied);
        let on_schedule = known <= scheduled(meta.now) && meta.now < floor.now;
        let index = if on_schedule {
            scheduled(floor.now)
        } else {
            let unknown = entries_in(floor.now.since(meta.now)).saturating_add(entries_in(CLOCK_ERROR_MAX));
            known.saturating_add(unknown).max(scheduled(floor.now))
        };
        let index = index.max(Position::from_u64(floor.above_token).index());
        if index >= INDEX_MAX {
            return Err(NoIdsLeft);
        }
        meta.id_base = index - meta.applied;
        Ok(index)
    }

    /// Applies `operation` to the tables as if it were a log entry of its own.
    fn apply_unlogged<T>(
        &mut self,
        at: Timestamp,
        operation: impl FnOnce(&mut Change<'_>) -> Result<T, BaseError>,
    ) -> Result<T, BaseError> {
        let mut entry = self.begin_entry(self.tables.meta.applied + 1, at);
        let done = entry.transaction(operation)?;
        entry.finish();
        Ok(done)
    }
}

impl Rows<'_> {
    /// Returns whether a restore skipped this run or range of occurrences. Its stored reason is that of a suspension.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn is_skipped_by_restore(&self, job: JobId, row: &HistoryRow) -> Result<bool, BaseError> {
        let FinalState::Skipped { reason: SkipReason::Suspended, last, .. } = row.final_state else {
            return Ok(false);
        };
        if row.error == SKIPPED_BY_RESTORE {
            return Ok(true);
        }
        let resumed = self.last_operation(RunId::of_whole(job), LoggedOperation::Resumed)?;
        Ok(resumed.is_some_and(|(at, requester)| {
            requester.reason == CONTINUED_BY_RESTORE && (last..=row.ended).contains(&at)
        }))
    }
}

/// A restore in progress.
#[derive(Debug)]
pub struct Restore {
    at: Timestamp,
    missed: MissedPolicy,
    /// The cluster time of the tables, which the first step reads.
    snapshot: Option<Timestamp>,
    next: Phase,
}

#[derive(Debug)]
enum Phase {
    Begin,
    /// The active runs from this one on remain to be held if they are overdue.
    Hold(RunId),
    /// The workflows that remain to be stopped. This comes first, so that no step reacts to what the restore ends.
    Workflows(Vec<RunId>),
    Sessions(Vec<SessionId>),
    /// The active runs from this one on remain to be checked for at-most-once work.
    ProtectedRuns(RunId),
    /// The same for the schedules.
    ProtectedSchedules(JobId),
    Ready,
    /// The stopped workflows remain to be ended.
    Parents,
    /// The jobs whose calendar has changed remain to be moved to its current revision.
    Calendars,
    Due,
    /// The cron jobs after this id remain to be processed.
    Planned(JobId),
    /// The active runs from this one on remain to be marked, because their signals may be lost.
    LostSignals(RunId),
    Done,
}

impl Restore {
    /// Starts a restore at the time `at`. Runs that are due later do not count as missed.
    pub fn new(at: Timestamp, missed: MissedPolicy) -> Restore {
        Restore { at, missed, snapshot: None, next: Phase::Begin }
    }

    /// Starts the recovery of a cluster from one node, which may have missed the last entries. It protects the same work as
    /// [`MissedPolicy::RunLate`], but keeps the sessions, so that their executions can still report results.
    pub fn for_recovery(at: Timestamp) -> Restore {
        Restore { next: Phase::ProtectedRuns(RunId::default()), ..Restore::new(at, MissedPolicy::RunLate) }
    }

    /// Performs a bounded part of the work. Returns false once the restore is complete.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn step(&mut self, machine: &mut StateMachine) -> Result<bool, BaseError> {
        machine.tables.is_restoring = true;
        let has_more = self.advance(machine);
        machine.tables.is_restoring = false;
        has_more
    }

    fn advance(&mut self, machine: &mut StateMachine) -> Result<bool, BaseError> {
        if machine.feature_level() < FLOOR {
            let raise = RaiseLevel { to: FLOOR };
            machine.apply_unlogged(machine.now(), |change| raise_level::apply(change, &raise))?;
            return Ok(true);
        }
        let at = self.at.max(machine.now());
        let snapshot = *self.snapshot.get_or_insert(machine.now());
        // This precedes every phase, and takes no step if no suspension has ended.
        if machine.tables.indexes().pauses().suspension_ends().next().is_some_and(|(until, _)| until <= at) {
            machine.apply_unlogged(at, |change| ended_suspensions::next_batch(change, self.missed))?;
            return Ok(true);
        }
        let last_phase = Phase::LostSignals(RunId::default());
        self.next = match std::mem::replace(&mut self.next, Phase::Done) {
            Phase::Begin if self.missed == MissedPolicy::RunLate => Phase::Sessions(online(machine)?),
            Phase::Begin if self.missed == MissedPolicy::Hold => Phase::Hold(RunId::default()),
            Phase::Begin => Phase::Workflows(workflows::to_stop(&machine.tables, at)?),
            Phase::Hold(from) => match machine.apply_unlogged(at, |change| hold::next_batch(change, from))? {
                Some(next) => Phase::Hold(next),
                None => Phase::Workflows(workflows::to_stop(&machine.tables, at)?),
            },
            Phase::Workflows(mut left) if !left.is_empty() => {
                let runs = left.split_off(left.len().saturating_sub(DUE_PER_ENTRY_MAX));
                machine.apply_unlogged(at, |change| {
                    runs.iter().try_for_each(|run| stop_workflow(change, *run))
                })?;
                Phase::Workflows(left)
            }
            Phase::Workflows(_) => Phase::Sessions(online(machine)?),
            Phase::Sessions(mut left) if !left.is_empty() => {
                let sessions = left.split_off(left.len().saturating_sub(SESSIONS_PER_STEP));
                disconnect(machine, at, sessions)?;
                Phase::Sessions(left)
            }
            Phase::Sessions(_) => Phase::ProtectedRuns(RunId::default()),
            Phase::ProtectedRuns(from) => match machine
                .apply_unlogged(at, |change| at_most_once::next_runs(change, from, self.missed))?
            {
                Some(next) => Phase::ProtectedRuns(next),
                None if self.missed == MissedPolicy::RunLate => Phase::ProtectedSchedules(JobId::default()),
                None => Phase::Ready,
            },
            Phase::ProtectedSchedules(from) => machine
                .apply_unlogged(at, |change| at_most_once::next_schedules(change, from))?
                .map_or(last_phase, Phase::ProtectedSchedules),
            Phase::Ready => {
                let indexes = machine.tables.indexes();
                let groups = indexes.ready_groups();
                let runs = groups.flat_map(|(group, _)| indexes.ready_after(group, None).map(|rank| rank.2));
                let runs: Vec<RunId> = runs.take(DUE_PER_ENTRY_MAX).collect();
                machine.apply_unlogged(at, |change| {
                    change.prefetch_runs(runs.iter().copied())?;
                    runs.iter().try_for_each(|run| finish_missed_run(change, *run))
                })?;
                if runs.is_empty() { Phase::Parents } else { Phase::Ready }
            }
            Phase::Parents => {
                let mut budget = Budget::default();
                while budget.has_room_in_entry()
                    && let Some(run) = machine.tables.indexes().workflows().first_queued()
                {
                    let edited =
                        machine.apply_unlogged(at, |change| advance::take_turn(change, run, &mut budget))?;
                    if let Some(edited) = edited {
                        machine.apply_unlogged(at, |change| edited_steps::after_run(change, edited))?;
                    }
                }
                if budget.turns() == 0 { Phase::Calendars } else { Phase::Parents }
            }
            Phase::Calendars => {
                let jobs: Vec<JobId> =
                    machine.tables.indexes().calendars().outdated().take(DUE_PER_ENTRY_MAX).collect();
                if jobs.is_empty() {
                    Phase::Due
                } else {
                    machine.apply_unlogged(at, |change| {
                        jobs.iter().try_for_each(|job| follow_calendar(change, *job))
                    })?;
                    Phase::Calendars
                }
            }
            Phase::Due => finish_due(machine, at)?,
            Phase::Planned(after) => {
                let jobs = machine.tables.indexes().needs_plan().filter(|job| *job > after);
                let jobs: Vec<JobId> = jobs.take(DUE_PER_ENTRY_MAX).collect();
                machine.apply_unlogged(at, |change| {
                    jobs.iter().try_for_each(|job| skip_missed_occurrences(change, *job))
                })?;
                jobs.last().map_or(last_phase, |last| Phase::Planned(*last))
            }
            Phase::LostSignals(from) => machine
                .apply_unlogged(at, |change| lost_signals::next_batch(change, from, snapshot))?
                .map_or(Phase::Done, Phase::LostSignals),
            Phase::Done => Phase::Done,
        };
        Ok(!matches!(self.next, Phase::Done))
    }
}

/// Finishes a batch of the runs and occurrences that are due, and returns the next phase.
fn finish_due(machine: &mut StateMachine, at: Timestamp) -> Result<Phase, BaseError> {
    let due: Vec<Waiter> = machine.tables.indexes().due(at).take(DUE_PER_ENTRY_MAX).collect();
    machine.apply_unlogged(at, |change| {
        change.prefetch_runs(due.iter().filter_map(|waiter| match waiter {
            Waiter::Run(run) => Some(*run),
            Waiter::Occurrence(_) => None,
        }))?;
        due.iter().try_for_each(|waiter| match waiter {
            Waiter::Run(run) => finish_missed_run(change, *run),
            Waiter::Occurrence(job) => skip_missed_occurrences(change, *job),
        })
    })?;
    Ok(match (due.is_empty(), machine.tables.indexes().ready_groups().next()) {
        (false, _) => Phase::Due,
        // Finishing a run may have started a newer revision of its job.
        (true, Some(_)) => Phase::Ready,
        (true, None) => Phase::Planned(JobId::default()),
    })
}

/// Returns the sessions of the TaskTrackers that were online in the old cluster, or had runs out of contact.
fn online(machine: &StateMachine) -> Result<Vec<SessionId>, BaseError> {
    let mut online = Vec::new();
    for (session, (group, identity)) in machine.tables.indexes().sessions() {
        let key = Key::Tracker(group.clone(), identity.clone());
        if let Some(Row::Tracker(row)) = machine.tables.get(&key)?
            && (row.is_online() || machine.tables.indexes().executing_on(session) > 0)
        {
            online.push(session);
        }
    }
    Ok(online)
}

/// Marks these sessions offline as if the TaskTrackers had gone silent, and reclaims all their executions.
fn disconnect(machine: &mut StateMachine, at: Timestamp, sessions: Vec<SessionId>) -> Result<(), BaseError> {
    let offline =
        |session| Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Silent });
    let executions =
        sessions.iter().flat_map(|session| machine.tables.indexes().executions_of(*session)).collect();
    let reclaim = Command::Reclaim(Reclaim { executions, reason: ReclaimReason::TrackerSilent });
    let entry = LogEntry::new(at, sessions.into_iter().map(offline).chain([reclaim]));
    // No workflow may start or create children before the restore has handled the missed runs.
    machine.begin_entry(machine.applied_index() + 1, at).apply(&entry, Budget::exhausted()).map(drop)
}

/// Makes a periodic job continue from now, as if it had been suspended since the snapshot. The occurrences up
/// to now become one skipped range, which is counted here for a repeat job and by the leader's next plan for
/// a cron job.
fn skip_missed_occurrences(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let (Some(row), Some(job)) = (change.periodic(id)?, change.job(id)?) else { return Ok(()) };
    let (mut row, now) = (occurrences::current_row(change, &row), change.now());
    if row.suspended || row.next_delayed_time().is_some_and(|next| next > now) {
        return Ok(());
    }
    let missed_until = now - row.extension.delay;
    // A cron job can get here twice.
    if row.resumed != Some(missed_until) && !row.is_exhausted() {
        let requester = Requester { by: None, reason: CONTINUED_BY_RESTORE.into() };
        change.log_job(id, LoggedOperation::Resumed, requester)?;
    }
    row.discard_look_ahead();
    match row.recurrence {
        Recurrence::Planned { ended, .. } => row.resumed = (!ended).then_some(missed_until),
        Recurrence::Grid { .. } => {
            occurrences::skip_suspended(change, id, &job.spec, &mut row, missed_until)?
        }
        Recurrence::Stopped { .. } => {}
    }
    end::store_or_end_recurrence(change, id, row)
}

/// Stores a job's row at the current revision of its calendar.
fn follow_calendar(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let Some(row) = change.periodic(id)? else { return Ok(()) };
    change.put_periodic(id, occurrences::current_row(change, &row))
}
