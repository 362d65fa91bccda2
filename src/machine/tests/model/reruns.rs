//! The model of feature level 7: resolved runs, queued retries, protected dead runs and unchanged replacements.

use super::{Model, Next, Rhythm, State};
use crate::domain::{JobId, JobSpec, RunId, Schedule, Timestamp};
use crate::machine::command::RunRef;
use crate::machine::level::EXTENSIONS;
use crate::machine::reply::{ActAnswer, Refusal, Reply};
use crate::machine::row::Fate;

const QUEUED: State = State::Waiting(Timestamp::MAX);

#[derive(Clone, Debug, Default)]
pub(in crate::machine::tests) struct Rerun {
    pub(in crate::machine::tests) planned: Option<Timestamp>,
    pub(in crate::machine::tests) retried_by: Option<u64>,
    pub(in crate::machine::tests) dismissed: bool,
    /// Whether the run is exempt from the limits for finished runs.
    pub(super) is_protected: bool,
    resolves: Option<u64>,
    is_withdrawn: bool,
}

impl Model {
    pub(super) fn is_extended(&self) -> bool {
        self.level >= EXTENSIONS
    }

    pub(super) fn is_unchanged(&self, id: JobId, spec: &JobSpec) -> bool {
        let job = &self.jobs[&id];
        let mut old = JobSpec { on_conflict: spec.on_conflict, ..JobSpec::clone(&job.spec) };
        if let (Schedule::Repeat(old), Schedule::Repeat(new)) = (&mut old.schedule, &spec.schedule)
            && new.first.is_none()
        {
            old.first.take_if(|first| *first <= self.now);
        }
        let is_scheduled = job.rhythm.as_ref().is_some_and(|it| !matches!(it.next, Next::Stopped { .. }));
        self.is_extended() && is_scheduled && old == *spec
    }

    /// Returns the reason why a bulk retry skips the run, if there is one.
    fn resolved(&self, id: RunId) -> Option<Refusal> {
        let rerun = &self.run(id).filter(|run| !run.is_live())?.rerun;
        let next = self.run(RunId { number: id.number + 1, ..id });
        let ran_again = !self.jobs[&id.job].spec.is_periodic() && next.is_some_and(|run| run.by_hand);
        match rerun.retried_by {
            Some(_) => Some(Refusal::AlreadyRetried(id)),
            None if rerun.dismissed => Some(Refusal::AlreadyDismissed(id)),
            None => (ran_again && !rerun.is_withdrawn).then_some(Refusal::AlreadyRetried(id)),
        }
    }

    pub(super) fn retry_unresolved(&mut self, id: RunId) -> Reply {
        let Some(refusal) = self.resolved(id) else { return self.retry(id) };
        self.rare("resolved run skipped");
        Reply::Refused(refusal)
    }

    /// Creates a manual run that repeats `id`. A retry passes the original's scheduled time.
    pub(super) fn rerun(&mut self, id: RunId, planned: Option<Timestamp>) -> Result<RunId, Refusal> {
        let resolves = self.resolved(id).is_none().then_some(id.number);
        let job = &self.jobs[&id.job];
        let is_queued = planned.is_some() && job.spec.rely_on_previous_cycle && job.live() > 0;
        let new = self.by_hand(id.job)?;
        self.run_mut(id).expect("the original run exists").rerun.retried_by = Some(new.number);
        let run = self.run_mut(new).expect("the run was created above");
        run.rerun = Rerun { planned, resolves, ..Rerun::default() };
        if is_queued {
            run.state = QUEUED;
            self.rare("retry queued");
        }
        Ok(new)
    }

    /// Recreates the recurrence of a periodic job whose schedule has ended, so that it can have several
    /// active runs.
    pub(super) fn allow_several(&mut self, id: JobId) {
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job is active");
        let settled = job.runs.values().rfind(|run| !run.by_hand).map_or(now, |run| match run.state {
            State::Ended(Fate::Skipped { last, .. }, _) => last,
            _ => run.due,
        });
        job.rhythm = Some(Rhythm::new(settled, Next::Stopped { restart: false }));
        self.rare("several retries after the schedule");
    }

    pub(super) fn dismiss(&mut self, run: &RunRef) -> Reply {
        let id = match run {
            RunRef::Id(id) => *id,
            RunRef::LastDead(job) => match self.last_dead(job) {
                Ok(id) => id,
                Err(refusal) => return Reply::Refused(refusal),
            },
        };
        let Some(run) = self.run_mut(id) else { return Reply::Refused(Refusal::UnknownRun(id)) };
        Reply::Refused(match run.state {
            State::Ended(Fate::Dead, _) if run.rerun.retried_by.is_some() => Refusal::AlreadyRetried(id),
            State::Ended(Fate::Dead, _) if run.rerun.dismissed => Refusal::AlreadyDismissed(id),
            State::Ended(Fate::Dead, _) => {
                (run.rerun.dismissed, run.rerun.is_protected) = (true, false);
                // The line in the job log consumes an id.
                self.id();
                self.rare("dismissed");
                return Reply::Acted(ActAnswer::Dismissed(id));
            }
            _ => Refusal::NotDead(id),
        })
    }

    /// Runs after each command. Finished retries resolve their original runs or return them to the dead
    /// queue, and queued retries start.
    pub(super) fn settle_reruns(&mut self) {
        let mut reached = Vec::new();
        for job in self.jobs.values_mut() {
            let ended = job.runs.iter_mut().filter(|(_, run)| !run.is_live());
            let ended: Vec<(u64, u64, u32)> = ended
                .filter_map(|(number, run)| Some((*number, run.rerun.resolves.take()?, run.executions)))
                .collect();
            for (retry, original, executions) in ended {
                let Some(original) = job.runs.get_mut(&original).map(|run| &mut run.rerun) else { continue };
                if executions == 0 && original.retried_by == Some(retry) {
                    (original.retried_by, original.is_withdrawn) = (None, true);
                    reached.push("retry withdrawn");
                } else {
                    original.is_protected = false;
                }
            }
            if let Some(first) =
                job.runs.values_mut().find(|run| run.is_live()).filter(|run| run.state == QUEUED)
            {
                first.state = State::Ready;
                reached.push("queued retry started");
            }
        }
        reached.into_iter().for_each(|what| self.rare(what));
    }

    pub(super) fn release_old_dead_runs(&mut self) {
        let (oldest, old) =
            (self.now - self.limits.extension.dead_kept, self.now - self.limits.finished_kept);
        let mut reached = Vec::new();
        for run in self.jobs.values_mut().flat_map(|job| job.runs.values_mut()) {
            match run.state {
                State::Ended(_, at) if run.rerun.is_protected && at < oldest => {
                    run.rerun.is_protected = false;
                    reached.push("dead run released");
                }
                State::Ended(_, at) if run.rerun.is_protected && at < old => {
                    reached.push("dead run protected")
                }
                _ => {}
            }
        }
        reached.into_iter().for_each(|what| self.rare(what));
    }
}
