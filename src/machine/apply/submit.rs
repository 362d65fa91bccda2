//! Accepts new jobs (LTS log type RECEIVE). Each job in a batch gets its own result.

use std::sync::Arc;

use crate::domain::{JobId, JobSpec, OnConflict};
use crate::machine::apply::request;
use crate::machine::audit;
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::Submit;
use crate::machine::key::Key;
use crate::machine::level::EXTENSIONS;
use crate::machine::queue::end::{self, End};
use crate::machine::queue::{alive, instant, revision, start};
use crate::machine::reply::{Reply, SubmitAnswer};
use crate::machine::row::{Answer, Fate, JobAct, JobRow, LiveRun, LiveState, Rhythm, SkipReason, Why};
use crate::planted::{self, Bug};

pub(super) fn apply(change: &mut Change<'_>, submit: &Submit) -> Result<Reply, BaseError> {
    request::once(change, &submit.request, |change| all(change, submit).map(Answer::Submitted))
}

/// Returns one result for each element of the request, including those that were rejected before the command
/// was proposed.
fn all(change: &mut Change<'_>, submit: &Submit) -> Result<Vec<SubmitAnswer>, BaseError> {
    let (mut jobs, mut refused) = (submit.jobs.iter(), submit.refused.iter().peekable());
    let mut answers = Vec::with_capacity(submit.jobs.len() + submit.refused.len());
    loop {
        let place = answers.len() as u64;
        if refused.next_if(|refused| u64::from(**refused) == place).is_some() {
            answers.push(SubmitAnswer::Refused);
        } else if let Some(spec) = jobs.next() {
            let is_last = jobs.len() == 0 && submit.jobs.len() > 1;
            answers.push(match planted::is(Bug::HalfABatch) && is_last {
                true => SubmitAnswer::Accepted(JobId(change.new_id())),
                false => recorded(change, submit, spec)?,
            });
        } else {
            return Ok(answers);
        }
    }
}

/// Submits one job. A replacement is recorded in the job log and the audit log, like an update.
fn recorded(
    change: &mut Change<'_>,
    submit: &Submit,
    sent: &Arc<JobSpec>,
) -> Result<SubmitAnswer, BaseError> {
    let actor = sent.extension.actor.as_deref();
    let answer = match actor {
        Some(_) => one(change, &Arc::new(sent.without_actor()))?,
        None => one(change, sent)?,
    };
    if let SubmitAnswer::Replaced(job, revision) = answer
        && change.feature_level() >= EXTENSIONS
    {
        change.log_job(job, JobAct::Updated(revision), Why::of(&submit.request, "replaced by a submit"))?;
        if let Some(actor) = actor {
            audit::write_replacement(change, actor, (job, sent.as_ref()), revision);
        }
    }
    Ok(answer)
}

fn one(change: &mut Change<'_>, spec: &Arc<JobSpec>) -> Result<SubmitAnswer, BaseError> {
    match alive::holder(change, &spec.node_group, &spec.task_id)? {
        Some(job) => match spec.on_conflict {
            OnConflict::Ignore => Ok(SubmitAnswer::Exists(job)),
            OnConflict::Reject => Ok(SubmitAnswer::Conflict(job)),
            OnConflict::Replace => match unchanged_revision(change, job, spec)? {
                Some(revision) => Ok(SubmitAnswer::Unchanged(job, revision)),
                None => replace_or_accept(change, job, spec),
            },
        },
        None => accept(change, spec),
    }
}

/// Returns the job's revision if the job is periodic, is not being cancelled, and already has this
/// specification.
fn unchanged_revision(change: &Change<'_>, id: JobId, spec: &JobSpec) -> Result<Option<u32>, BaseError> {
    if change.feature_level() < EXTENSIONS || !spec.is_periodic() {
        return Ok(None);
    }
    let (Some(job), Some(row)) = (change.job(id)?, change.periodic(id)?) else { return Ok(None) };
    let is_scheduled = !matches!(row.rhythm, Rhythm::Stopped { .. });
    Ok((is_scheduled && spec.is_equivalent_to(&job.spec, change.now())).then_some(job.revision))
}

fn accept(change: &mut Change<'_>, spec: &Arc<JobSpec>) -> Result<SubmitAnswer, BaseError> {
    let (job, now) = (JobId(change.new_id()), change.now());
    let next_number = u64::from(!spec.is_periodic());
    change.put_new_job(
        job,
        JobRow {
            revision: 1,
            created: now,
            updated: now,
            next_number,
            suspended: None,
            end_marked: None,
            schedule_revision: 1,
            schedule_since: now,
            spec: Arc::clone(spec),
        },
    );
    change.put_task_key(spec, job)?;
    change.count(&spec.node_group, |group| group.submitted += 1)?;
    start::job(change, job, spec, start::From::the_beginning())?;
    Ok(SubmitAnswer::Accepted(job))
}

/// Settles the due occurrences of the existing job first. That can end the job, in which case the submission
/// creates a new one.
fn replace_or_accept(
    change: &mut Change<'_>,
    job: JobId,
    spec: &Arc<JobSpec>,
) -> Result<SubmitAnswer, BaseError> {
    instant::settle_before_the_end(change, job)?;
    match alive::holder(change, &spec.node_group, &spec.task_id)? {
        Some(job) => replace(change, job, spec),
        None => accept(change, spec),
    }
}

/// Replaces a job with its next revision. Waiting runs are superseded, and executing runs are allowed to
/// finish.
fn replace(change: &mut Change<'_>, job: JobId, spec: &Arc<JobSpec>) -> Result<SubmitAnswer, BaseError> {
    let Some(old) = change.job(job)? else { return accept(change, spec) };
    let number = match change.periodic(job)? {
        Some(row) => row.next_number,
        None => old.next_number,
    };
    let executing = supersede(change, job, &old)?;
    change.delete(Key::Periodic(job))?;
    let revision = old.revision + 1;
    let starts_now = executing == 0 && !spec.is_periodic();
    let next_number = number + u64::from(starts_now);
    let updated = change.now();
    // A suspended job stays suspended. Only `Resume` reactivates it.
    let suspended = old.suspended.filter(|_| !planted::is(Bug::ReplaceRevives));
    change.put_job(
        job,
        JobRow {
            revision,
            updated,
            next_number,
            suspended,
            schedule_revision: revision,
            schedule_since: updated,
            spec: Arc::clone(spec),
            ..JobRow::clone(&old)
        },
    )?;
    let (schedule_revision, live, suspended) = (revision, executing, suspended.is_some());
    let from = start::From { revision, schedule_revision, number, live, suspended };
    if executing > 0 && !spec.is_periodic() {
        // If runs of older revisions are still executing, a one-shot revision starts after they have ended.
        let rhythm = Rhythm::Stopped { restart: true };
        change.put_periodic(job, start::periodic(change.now(), spec, rhythm, from))?;
    } else if !planted::is(Bug::ReplaceStartsNothing) {
        start::job(change, job, spec, from)?;
    }
    Ok(SubmitAnswer::Replaced(job, revision))
}

/// Ends the runs that are not executing and marks the executing ones as superseded. Returns the number of
/// executing runs.
fn supersede(change: &mut Change<'_>, job: JobId, old: &JobRow) -> Result<u32, BaseError> {
    // The job must not end while it is being replaced. Without the periodic row, ending a run does not end
    // the job.
    change.delete(Key::Periodic(job))?;
    let mut executing = 0;
    for (run, live) in change.live_runs(job)? {
        if matches!(live.state, LiveState::Executing { .. }) {
            executing += 1;
            revision::keep_body(change, job, old, &live)?;
            change.put_live(run, LiveRun { superseded: true, periodic: true, ..LiveRun::clone(&live) })?;
        } else {
            let skipped = Fate::Skipped { reason: SkipReason::Superseded, last: live.due, count: 1 };
            let fate = if live.executions == 0 { skipped } else { Fate::Failed };
            let live = LiveRun { periodic: true, ..LiveRun::clone(&live) };
            end::run(change, run, live, End::without_result(fate, "a newer revision of the job came"))?;
        }
    }
    Ok(executing)
}
