//! Runs a job now, regardless of its schedule and even if it is suspended. The schedule does not change.
//!
//! A periodic job gets a manual run in addition to its scheduled ones. A finished job gets a new run, as for
//! a manual retry. An active one-shot job has only one run, so that run is made ready now.

use crate::domain::{JobId, RunId};
use crate::machine::apply::{on_job, request};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::OnJob;
use crate::machine::effect::Effect;
use crate::machine::extension::LiveExtension;
use crate::machine::level::EXTENSIONS;
use crate::machine::queue::{by_hand, rerun};
use crate::machine::reply::{ActAnswer, Refusal, Reply};
use crate::machine::row::{Answer, Fate, JobAct, JobRow, LiveRun, LiveState, Rhythm, Why};

pub(super) fn apply(change: &mut Change<'_>, act: &OnJob) -> Result<Reply, BaseError> {
    request::once(change, &act.request, |change| {
        let (id, job) = match on_job::expected(change, act)? {
            Ok(found) => found,
            Err(answer) => return Ok(answer),
        };
        let answer = trigger(change, id, &job)?;
        if let Answer::Acted(ActAnswer::Triggered(run)) = answer {
            change.log_job(id, JobAct::Triggered(run), Why::of(&act.request, &act.reason))?;
        }
        Ok(answer)
    })
}

fn trigger(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<Answer, BaseError> {
    let waits_for_older = |rhythm: &Rhythm| matches!(rhythm, Rhythm::Stopped { restart: true });
    let has_one_run = match change.periodic(id)? {
        Some(row) => waits_for_older(&row.rhythm),
        None => true,
    };
    match change.live_runs(id)?.into_iter().next().filter(|_| has_one_run) {
        Some((run, live)) => one_shot(change, run, LiveRun::clone(&live)).map(Answer::Acted),
        None => {
            let made = new_run(change, id, job)?;
            Ok(made.map_or_else(Answer::Refused, |run| ActAnswer::Triggered(run).into()))
        }
    }
}

/// Triggering a dead one-shot job repeats its work, so the new run counts as the retry of the dead one.
fn new_run(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<Result<RunId, Refusal>, BaseError> {
    let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
    if change.feature_level() >= EXTENSIONS
        && !job.spec.is_periodic()
        && change.periodic(id)?.is_none()
        && let Some(dead) = change.ledger(last)?.filter(|row| row.fate == Fate::Dead)
    {
        return rerun::create(change, job, (last, dead), None);
    }
    by_hand::run(change, id, job, LiveExtension::default())
}

/// Triggers an existing run: the only run of a one-shot job, or a run of an older revision that blocks the
/// newest one.
fn one_shot(change: &mut Change<'_>, run: RunId, mut live: LiveRun) -> Result<ActAnswer, BaseError> {
    let now = change.now();
    match live.state {
        LiveState::Ready { .. } => return Ok(ActAnswer::AlreadyReady(run)),
        LiveState::Executing { .. } => return Ok(ActAnswer::AlreadyRunning(run)),
        LiveState::Suspended { .. } => live.despite_suspend = true,
        LiveState::Waiting { .. } => {}
    }
    live.state = LiveState::Ready { since: now };
    live.due = live.due.min(now);
    // The caller wants the run to start now, so its start deadline no longer applies.
    live.start_by = None;
    change.effect(Effect::Ready(live.node_group.clone()));
    change.put_live(run, live)?;
    Ok(ActAnswer::Triggered(run))
}
