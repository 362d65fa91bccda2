//! Starts ready runs on a TaskTracker session (LTS log type SENT). The leader only requests a dispatch; the
//! state machine chooses the runs.
//!
//! Even if the leader's view was outdated, a session never gets more runs than it has free slots, a kind
//! that it does not accept, a run whose route excludes it, a run that its gate holds back, or a workflow. It gets
//! nothing while a quarantine in another node group holds back its process.
//!
//! The start of a gated run can change which run comes next. A dispatch is therefore applied in rounds, each of which has
//! gated runs that do not affect each other and is committed to the indexes before the next.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use raftsman_domain::{ExecutionId, Identity, RunId};

use crate::ReadRows;
use crate::index::active::{Indexes, ReadyGroup, ReadyRank};
use crate::lifecycle::checkpoints::waits;
use crate::lifecycle::start::{overlap, quarantine, resubmission, shard_deadline};
use crate::lifecycle::workflow::control;
use crate::lifecycle::{end, gates, revision};
use crate::schema::command::{Dispatch, RunClass};
use crate::schema::level::Rule;
use crate::schema::limits::CAPACITY_MAX;
use crate::schema::reply::{Dispatched, Push, Rejection, Reply};
use crate::schema::row::{ActiveRun, ActiveState, TrackerRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The result of one round.
pub(crate) struct Round {
    pub(crate) reply: Reply,
    /// The number of runs that further rounds may start.
    pub(crate) runs_left: u32,
}

pub(crate) fn apply_round(change: &mut Change<'_>, dispatch: &Dispatch) -> Result<Round, BaseError> {
    let rejected = |rejection| Ok(Round { reply: Reply::Rejected(rejection), runs_left: 0 });
    let Dispatch { session, only, .. } = *dispatch;
    let Some((group, identity, tracker)) = change.online(session)? else {
        return rejected(Rejection::UnknownSession(session));
    };
    if tracker.drained.is_some() {
        return rejected(Rejection::Draining(session));
    }
    if change.indexes().is_paused(&group) {
        return rejected(Rejection::Paused(group));
    }
    // The leader decides when a quarantined TaskTracker takes ordinary runs.
    let is_exempt =
        only == Some(RunClass::Ordinary) && Rule::QuarantinesLeaveAWorker.applies_at(change.feature_level());
    let is_quarantined = only.is_some() && !is_exempt && change.indexes().has_suspect(session);
    let is_held_back = change.indexes().is_held_back(session, change.now(), change.limits());
    let slots = if is_quarantined || is_held_back { 0 } else { tracker.slots() as usize };
    let free = slots.saturating_sub(change.indexes().executing_on(session));
    let want = free.min(dispatch.runs_max as usize).min(CAPACITY_MAX as usize);
    let indexes = change.indexes();
    let has_gated = indexes.gates().has_startable_runs(&group);
    let gated = if has_gated { indexes.next_gated_runs(session, only, want) } else { Vec::new() };
    let limit = gated.iter().max().copied();
    let mut runs = indexes
        .ready(&group)
        .map_or_else(Vec::new, |ready| next_ready_runs(indexes, ready, &tracker, (want, limit), only));
    let mut runs_left = 0;
    if limit.is_some() {
        runs = interleave(runs, gated, want);
        runs_left = u32::try_from(want - runs.len()).unwrap_or(0);
    }
    change.prefetch_runs(runs.iter().map(|(_, _, run)| *run))?;
    prefetch_schedules(change, &runs)?;
    let mut pushes = Vec::with_capacity(runs.len());
    for (_, _, run) in runs {
        pushes.extend(start_execution(change, run, dispatch, &identity)?);
    }
    if !pushes.is_empty() {
        let started = pushes.len() as u64;
        change.count(&group, |group| group.dispatched += started)?;
    }
    Ok(Round { reply: Reply::Dispatched(Dispatched { session, pushes }), runs_left })
}

/// The check for overlap reads the periodic row of each scheduled run.
fn prefetch_schedules(change: &Change<'_>, runs: &[ReadyRank]) -> Result<(), BaseError> {
    let mut schedules = Vec::new();
    for (_, _, run) in runs {
        if change.active_run(*run)?.is_some_and(|live| live.periodic) {
            schedules.push(run.job);
        }
    }
    change.prefetch_schedules(schedules.into_iter())
}

/// Returns the first `want` ungated runs that the TaskTracker may execute and that rank before `limit`, ordered by
/// priority, due time and id.
fn next_ready_runs(
    indexes: &Indexes,
    ready: &ReadyGroup,
    tracker: &TrackerRow,
    (want, limit): (usize, Option<ReadyRank>),
    only: Option<RunClass>,
) -> Vec<ReadyRank> {
    let want = want.min(ready.len());
    let accepts = |kind| tracker.accepts(kind, indexes.feature_level());
    let plain = ready.ranks(only).filter(|(kind, _)| accepts(kind)).map(|(_, ranks)| ranks);
    let mut ranks = merge(plain.collect(), want, limit);
    if ready.has_routes() && want > 0 {
        let routed = indexes.routed_queues(tracker.session, only).into_iter().map(BTreeSet::iter);
        ranks.extend(merge(routed.collect(), want, limit));
        ranks.sort_unstable();
    }
    ranks.truncate(want);
    ranks
}

/// Returns the first `want` runs when each gated run follows the ungated runs that rank before it.
fn interleave(ungated: Vec<ReadyRank>, gated: Vec<ReadyRank>, want: usize) -> Vec<ReadyRank> {
    let mut runs = Vec::with_capacity(ungated.len() + gated.len());
    let mut ungated = ungated.into_iter().peekable();
    for rank in gated {
        runs.extend(std::iter::from_fn(|| ungated.next_if(|other| *other < rank)));
        runs.push(rank);
    }
    runs.truncate(want);
    runs
}

/// Returns the first `want` ranks of several sorted queues that come before `limit`.
fn merge<'a>(
    mut queues: Vec<impl Iterator<Item = &'a ReadyRank>>,
    want: usize,
    limit: Option<ReadyRank>,
) -> Vec<ReadyRank> {
    let mut next: BinaryHeap<_> = queues
        .iter_mut()
        .enumerate()
        .filter_map(|(i, ranks)| ranks.next().map(|rank| Reverse((*rank, i))))
        .collect();
    let mut merged = Vec::with_capacity(if limit.is_some() { 0 } else { want });
    while merged.len() < want {
        let Some(Reverse((rank, i))) = next.pop() else { break };
        if limit.is_some_and(|limit| rank > limit) {
            break;
        }
        merged.push(rank);
        next.extend(queues[i].next().map(|rank| Reverse((*rank, i))));
    }
    merged
}

fn start_execution(
    change: &mut Change<'_>,
    run: RunId,
    dispatch: &Dispatch,
    identity: &Identity,
) -> Result<Option<Push>, BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(None) };
    let mut live = ActiveRun::clone(&live);
    let now = change.now();
    if live.is_too_late(now) {
        end::skip_after_deadline(change, run, live)?;
        return Ok(None);
    }
    if !control::admit(change, run, &live)?
        || !resubmission::admit(change, run, &live)?
        || !overlap::admit(change, run, &live)?
    {
        return Ok(None);
    }
    let spec = revision::effective_spec(change, run, &live)?;
    let spec = change.hide_if_declared_since(run.job, spec)?;
    revision::record_secrets(change, (run.job, &mut live), &spec.secret_params)?;
    waits::on_dispatch(change, run, &mut live)?;
    let execution = ExecutionId(change.new_id());
    gates::on_start(change, (run, &mut live), execution.0)?;
    shard_deadline::on_dispatch(change, &live)?;
    if live.is_suspected_poison() {
        quarantine::on_suspect_dispatched(change, dispatch.session)?;
    }
    let start_by = live.may_start_by();
    live.executions += 1;
    live.state = ActiveState::Executing {
        execution,
        session: dispatch.session,
        tracker: identity.clone(),
        since: now,
    };
    let push = Push {
        execution,
        run,
        spec,
        due: live.due,
        planned: live.planned(),
        start_by,
        attempt: live.executions,
        retries: live.retries,
        reclaims: live.reclaims,
        has_checkpoints: live.extension.has_checkpoints,
        checkpoint_scope: live.checkpoint_scope(run),
        repeated_count: live.extension.repeated_count,
    };
    change.put_active(run, live)?;
    Ok(Some(push))
}
