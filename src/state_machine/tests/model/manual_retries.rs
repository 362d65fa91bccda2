//! The model of feature level 7: resolved runs, queued retries, protected dead runs and unchanged replacements.

use raftsman_domain::{JobId, JobSpec, RunId, Schedule, Timestamp};

use super::{Model, Recurrence, State, Upcoming};
use crate::schema::command::RunRef;
use crate::schema::level::{CHECKPOINTS, EXTENSIONS, Rule};
use crate::schema::reply::{OperationReply, Rejection, Reply};
use crate::schema::row::{FinalState, SkipReason};

const QUEUED: State = State::Waiting(Timestamp::MAX);

#[derive(Clone, Debug, Default)]
pub(in crate::tests) struct RetryState {
    pub(in crate::tests) planned: Option<Timestamp>,
    pub(in crate::tests) retried_by: Option<u64>,
    pub(in crate::tests) dismissed: bool,
    /// Whether the run is exempt from the limits for finished runs.
    pub(super) is_protected: bool,
    /// The first run of the chain of retries that share their checkpoints.
    pub(super) scope: Option<RunId>,
    pub(super) resolves: Option<u64>,
    is_withdrawn: bool,
    /// The run that failed, if this is its cancelled retry.
    failure_of: Option<u64>,
}

fn has_failed(run: &super::Run) -> bool {
    run.retry.failure_of.is_some()
        || matches!(run.state, State::Ended(FinalState::Failed | FinalState::Dead, _))
}

fn is_dropped(run: &super::Run) -> bool {
    matches!(run.state, State::Ended(FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. }, _))
}

impl Model {
    pub(super) fn is_extended(&self) -> bool {
        self.level >= EXTENSIONS
    }

    /// The failures that a scheduled success closes are retained like other finished runs.
    pub(super) fn close_earlier_failures(&mut self, success: RunId) {
        let (now, protects_failures) = (self.now, Rule::OpenFailuresAreProtected.applies_at(self.level));
        let Some(job) = self.jobs.get_mut(&success.job) else { return };
        let is_scheduled = job.runs.get(&success.number).is_some_and(|run| !run.manual);
        if !job.spec.closes_failures_on_success() || !is_scheduled || success.number < job.first_unclosed {
            return;
        }
        for run in job.runs.range_mut(job.first_unclosed..success.number).map(|(_, run)| run) {
            let is_dead = matches!(run.state, State::Ended(FinalState::Dead, _));
            let is_failure = is_dead || protects_failures && has_failed(run);
            if is_failure
                && matches!(run.state, State::Ended(_, at) if at < now)
                && !run.manual
                && run.retry.retried_by.is_none()
            {
                run.retry.is_protected = false;
            }
        }
        job.first_unclosed = success.number + 1;
    }

    pub(super) fn is_unchanged(&self, id: JobId, spec: &JobSpec) -> bool {
        let job = &self.jobs[&id];
        let mut old = JobSpec { on_conflict: spec.on_conflict, ..JobSpec::clone(&job.spec) };
        if let (Schedule::Repeat(old), Schedule::Repeat(new)) = (&mut old.schedule, &spec.schedule)
            && new.first.is_none()
        {
            old.first.take_if(|first| *first <= self.now);
        }
        let is_scheduled =
            job.recurrence.as_ref().is_some_and(|it| !matches!(it.next, Upcoming::Stopped { .. }));
        self.is_extended() && is_scheduled && old == *spec
    }

    /// Returns the reason why a bulk retry skips the run, if there is one.
    fn resolved(&self, id: RunId) -> Option<Rejection> {
        let rerun = &self.run(id).filter(|run| !run.is_active())?.retry;
        let next = self.run(RunId { number: id.number + 1, ..id });
        let ran_again = !self.jobs[&id.job].spec.is_periodic() && next.is_some_and(|run| run.manual);
        match rerun.retried_by {
            Some(_) => Some(Rejection::AlreadyRetried(id)),
            None if rerun.dismissed => Some(Rejection::AlreadyDismissed(id)),
            None => (ran_again && !rerun.is_withdrawn).then_some(Rejection::AlreadyRetried(id)),
        }
    }

    pub(super) fn retry_unresolved(&mut self, id: RunId) -> Reply {
        let is_outdone = self.run(id).is_some_and(|run| !run.is_active()) && {
            let job = &self.jobs[&id.job];
            let last = job.runs.get(&(job.next_number - 1)).filter(|run| run.revision == job.revision);
            Rule::AppliedWorkFollowsActiveRun.applies_at(self.level)
                && !job.spec.is_periodic()
                && id.number + 1 < job.next_number
                && last.is_some_and(|run| matches!(run.state, State::Ended(FinalState::Succeeded, _)))
        };
        let Some(rejection) = self.resolved(id).or(is_outdone.then_some(Rejection::AlreadyRetried(id)))
        else {
            return self.retry(id);
        };
        self.coverage("resolved run skipped");
        Reply::Rejected(rejection)
    }

    /// Creates a manual run that repeats `id`. A retry passes the original's scheduled time.
    pub(super) fn create_retry(&mut self, id: RunId, planned: Option<Timestamp>) -> Result<RunId, Rejection> {
        let resolves = self.resolved(id).is_none().then_some(id.number);
        let job = &self.jobs[&id.job];
        let is_queued = planned.is_some() && job.spec.rely_on_previous_cycle && job.active_runs() > 0;
        let new = self.create_manual_run(id.job)?;
        let continues = self.level >= CHECKPOINTS && planned.is_some();
        let original = self.run_mut(id).expect("the original run exists");
        let has_work_left = !matches!(original.state, State::Ended(FinalState::Succeeded, _));
        let scope = (continues && has_work_left).then(|| original.retry.scope.unwrap_or(id));
        original.retry.retried_by = Some(new.number);
        let overrides = original.overrides.clone().filter(|_| planned.is_some());
        let mut handlers = original.failure.handlers.clone();
        handlers.retain(|handler| self.jobs.get(handler).is_some_and(super::Job::is_active));
        let run = self.run_mut(new).expect("the run was created above");
        run.overrides = overrides;
        run.failure.handlers = handlers;
        run.retry = RetryState { planned, scope, resolves, ..RetryState::default() };
        if is_queued {
            run.state = QUEUED;
            self.coverage("retry queued");
        }
        Ok(new)
    }

    /// Recreates the recurrence of a periodic job whose schedule has ended, so that it can have several
    /// active runs.
    pub(super) fn allow_several(&mut self, id: JobId) {
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job is active");
        let settled = job.runs.values().rfind(|run| !run.manual).map_or(now, |run| match run.state {
            State::Ended(FinalState::Skipped { last, .. }, _) => last,
            _ => run.due,
        });
        job.recurrence = Some(Recurrence::new(settled, Upcoming::Stopped { restart: false }));
        self.coverage("several retries after the schedule");
    }

    pub(super) fn dismiss(&mut self, run: &RunRef) -> Reply {
        let takes_all = Rule::FailuresStayOpen.applies_at(self.level);
        let id = match run {
            RunRef::Id(id) => *id,
            RunRef::LastDead(job) => match self.last_dead(job) {
                Ok(id) if takes_all && self.jobs[&id.job].runs[&id.number].retry.retried_by.is_some() => {
                    self.last_run_where(id.job, has_failed).unwrap()
                }
                Ok(id) => id,
                Err(Rejection::NoDeadRun(job)) if takes_all => {
                    match self
                        .last_run_where(job, has_failed)
                        .or_else(|_| self.last_run_where(job, is_dropped))
                    {
                        Ok(id) => id,
                        Err(rejection) => return Reply::Rejected(rejection),
                    }
                }
                Err(rejection) => return Reply::Rejected(rejection),
            },
        };
        let periodic = self.jobs.get(&id.job).filter(|job| takes_all && job.recurrence.is_some());
        if periodic.is_some_and(|job| id.number < job.next_number && !job.runs.contains_key(&id.number)) {
            return Reply::Operation(OperationReply::Dismissed(id));
        }
        let Some(run) = self.run_mut(id) else { return Reply::Rejected(Rejection::UnknownRun(id)) };
        let is_dismissible = matches!(run.state, State::Ended(FinalState::Dead, _))
            || takes_all
                && (has_failed(run) || matches!(run.state, State::Ended(FinalState::Skipped { .. }, _)));
        Reply::Rejected(match run.retry.retried_by {
            _ if !is_dismissible => Rejection::NotDead(id),
            Some(_) => Rejection::AlreadyRetried(id),
            None if run.retry.dismissed => Rejection::AlreadyDismissed(id),
            None => {
                (run.retry.dismissed, run.retry.is_protected) = (true, false);
                // The line in the job log consumes an id.
                self.next_id();
                self.coverage("dismissed");
                return Reply::Operation(OperationReply::Dismissed(id));
            }
        })
    }

    /// Runs after each command. Finished retries resolve their original runs or return them to the dead
    /// queue, and queued retries start.
    pub(super) fn settle_retries(&mut self) {
        let mut reached = Vec::new();
        for job in self.jobs.values_mut() {
            let ended = job.runs.iter_mut().filter(|(_, run)| !run.is_active());
            let ended: Vec<(u64, u64, u32)> = ended
                .filter_map(|(number, run)| Some((*number, run.retry.resolves.take()?, run.executions)))
                .collect();
            for (retry, original, executions) in ended {
                if executions > 0
                    && Rule::FailuresStayOpen.applies_at(self.level)
                    && job.runs.get(&original).is_some_and(|run| has_failed(run) || is_dropped(run))
                    && let Some(run) = job.runs.get_mut(&retry)
                    && matches!(run.state, State::Ended(FinalState::Cancelled, _))
                {
                    run.retry.failure_of = Some(original);
                    run.retry.is_protected = Rule::OpenFailuresAreProtected.applies_at(self.level);
                }
                let Some(original) = job.runs.get_mut(&original).map(|run| &mut run.retry) else { continue };
                if executions == 0 && original.retried_by == Some(retry) {
                    (original.retried_by, original.is_withdrawn) = (None, true);
                    reached.push("retry withdrawn");
                } else {
                    original.is_protected = false;
                }
            }
            if let Some(first) = job
                .runs
                .values_mut()
                .find(|run| run.is_active())
                .filter(|run| run.state == QUEUED && !run.awaits_cancelled && run.awaits_turn.is_none())
            {
                first.state = State::Ready;
                reached.push("queued retry started");
            }
        }
        reached.into_iter().for_each(|case| self.coverage(case));
    }

    pub(super) fn release_old_dead_runs(&mut self) {
        let (oldest, old) =
            (self.now - self.limits.extension.dead_kept, self.now - self.limits.finished_kept);
        let mut reached = Vec::new();
        for run in self.jobs.values_mut().flat_map(|job| job.runs.values_mut()) {
            match run.state {
                State::Ended(_, at) if run.retry.is_protected && at < oldest => {
                    run.retry.is_protected = false;
                    reached.push("dead run released");
                }
                State::Ended(_, at) if run.retry.is_protected && at < old => {
                    reached.push("dead run protected")
                }
                _ => {}
            }
        }
        reached.into_iter().for_each(|case| self.coverage(case));
    }
}
