//! The scope check for what a command reaches through a workflow, beyond the job that it names.
//!
//! Data and decisions flow between the steps of a tree. So changing the input of one step needs the scope of all of them,
//! and deciding a step's outcome needs the scope of that step.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, OnConflict, RunId, Step, Timestamp, Workflow};

use super::{all_steps, check_holder, foreign_job, jobs_reached_by, resolve};
use crate::rules::backfills::named_source;
use crate::rules::job_set::applied_job;
use crate::schema::command::{Retry, RetryTarget};
use crate::schema::command_table::commands_with;
use crate::schema::guard::Guard;
use crate::schema::job_set::JobDefinition;
use crate::schema::level::COMPOSITION;
use crate::schema::reply::Rejection;
use crate::schema::row::{FinalState, HistoryRow, Row};
use crate::schema::workflow::StepChoices;
use crate::tables::base_store::BaseError;
use crate::{Command, Key, ReadRows, Rows, RunState};

type Verdict = Result<Option<Rejection>, BaseError>;

impl Guard {
    /// Whether the caller may not change this job's definition or input, because of the job itself or one of its steps.
    pub fn forbids_redefining(&self, job: &JobSpec) -> bool {
        self.check_definition(job).is_some()
    }

    /// The job that the command names must already have passed its check, because the messages describe it.
    pub(super) fn check_detours(&self, rows: &Rows<'_>, command: &Command) -> Verdict {
        let id = command.target_job().map(|job| resolve(rows, &job)).transpose()?.flatten();
        let row = id.map(|id| rows.job(id)).transpose()?.flatten();
        match (command, id.zip(row.as_ref().map(|row| &*row.spec))) {
            (Command::Submit(submit), _) => {
                let replacing = submit.jobs.iter().filter(|job| job.on_conflict == OnConflict::Replace);
                first_rejection(replacing.map(|job| self.check_replaced(rows, job)))
            }
            (Command::ApplyJobs(apply), _) => {
                first_rejection(apply.jobs.iter().map(|job| self.check_overwritten(rows, job)))
            }
            (_, None) => Ok(None),
            (Command::Update(_), Some((_, job))) => self.check_ancestors(rows, job),
            (Command::Signal(_), Some((id, job))) => {
                let rejection = old_specs(rows, id)?.iter().find_map(|old| self.check_definition(old));
                let rule = "a signal needs the right to update the revisions that the job's runs still use";
                Ok(explained(rejection, rule).or(self.check_ancestors(rows, job)?))
            }
            (Command::Trigger(it), Some((_, job))) if it.overrides.is_none() => {
                self.check_backfilled_job(rows, job)
            }
            (Command::Trigger(_), Some((_, job))) => {
                Ok(self.check_ancestors(rows, job)?.or(self.check_backfilled_job(rows, job)?))
            }
            (Command::Terminate(stop), Some(_)) if stop.cleanup => {
                let rejection = running_spec(rows, stop.run)?.and_then(|job| self.check_scope_of_steps(&job));
                Ok(explained(rejection, "stopping a workflow with its cleanup needs the scope of its steps"))
            }
            (Command::Retry(retry), Some(job)) => {
                self.check_retry(rows, job, retry, retry.from.choices().unwrap_or(&StepChoices::default()))
            }
            // The workflow continues after a child has ended, so this would reject the approvals within the child.
            (Command::Cancel(_) | Command::Terminate(_) | Command::Delete(_), Some((_, job))) => {
                let rejection = job.extension.parent.as_ref().and_then(|_| self.check_scope_of_steps(job));
                Ok(explained(rejection, "stopping a child needs the scope of its steps"))
            }
            (
                Command::Suspend(_)
                | Command::Resume(_)
                | Command::Dismiss(_)
                | Command::PruneJobs(_)
                | Command::ChangeScheduleSet(_)
                | commands_with!(scope, No),
                _,
            ) => Ok(None),
        }
    }

    fn check_replaced(&self, rows: &Rows<'_>, job: &JobSpec) -> Verdict {
        let (group, task) = (&job.node_group, &job.task_id);
        if check_holder(rows, group, task, |holder| self.forbids_redefining(holder))?.is_some() {
            return Ok(Some(foreign_job(group, task)));
        }
        // A replacement also ends the approvals of the runs that still use an earlier revision.
        let Some(id) = rows.find_job(group, task)? else { return Ok(None) };
        let is_denied = old_specs(rows, id)?.iter().any(|old| self.check_steps(old).is_some());
        Ok(is_denied.then(|| foreign_job(group, task)))
    }

    fn check_overwritten(&self, rows: &Rows<'_>, definition: &JobDefinition) -> Verdict {
        let (group, task) = (&definition.spec.node_group, &definition.spec.task_id);
        let check = |task, jobs: Vec<Arc<JobSpec>>| {
            jobs.iter().any(|job| self.forbids_redefining(job)).then(|| foreign_job(group, task))
        };
        let rejection = check(task, jobs_reached_by(rows, group, task)?);
        let Some(old) = &definition.extension.renamed_from else { return Ok(rejection) };
        // A rename also takes over an ended member that has lost its task key.
        let mut renamed = jobs_reached_by(rows, group, old)?;
        renamed.extend(applied_job(rows, group, old)?.map(|job| Arc::clone(&job.row.spec)));
        Ok(rejection.or_else(|| check(old, renamed)))
    }

    /// A new run of a backfill copies its periodic job. Whoever may update an old backfill's description can choose that job.
    fn check_backfilled_job(&self, rows: &Rows<'_>, backfill: &JobSpec) -> Verdict {
        let source = named_source(backfill).filter(|_| rows.meta().feature_level >= COMPOSITION);
        let Some(source) = source.map(|id| rows.job(id)).transpose()?.flatten() else { return Ok(None) };
        let problem = "the token may not backfill the job that this backfill would copy; use a token for all of its steps";
        let is_denied = self.forbids_redefining(&source.spec) && !self.forbids_redefining(backfill);
        Ok(is_denied.then(|| Rejection::OutOfScope(problem.to_owned())))
    }

    /// A running ancestor keeps the revision with which it started, and its retry uses the newest one. Both count.
    fn check_ancestors(&self, rows: &Rows<'_>, child: &JobSpec) -> Verdict {
        let parent_of = |job: &JobSpec| job.extension.parent.as_ref().map(|parent| parent.run);
        let mut next = parent_of(child);
        while let Some(run) = next {
            let Some(newest) = rows.job(run.job)? else { break };
            let running = running_spec(rows, run)?;
            let rejection = running.iter().chain([&newest.spec]).find_map(|job| self.check_definition(job));
            if rejection.is_some() {
                return Ok(explained(rejection, "changing a child needs the right to update its workflow"));
            }
            next = parent_of(&newest.spec);
        }
        Ok(None)
    }

    fn check_retry(
        &self,
        rows: &Rows<'_>,
        (id, job): (JobId, &JobSpec),
        retry: &Retry,
        choices: &StepChoices,
    ) -> Verdict {
        if let Some(rejection) = self.check_backfilled_job(rows, job)? {
            return Ok(Some(rejection));
        }
        let run = match retry.target {
            RetryTarget::Run(run) | RetryTarget::Unresolved(run) => Some(run),
            RetryTarget::LastDead(_) => rows.last_dead_run(id)?,
        };
        let Some(run) = run else { return Ok(None) };
        let Some(ended) = history_row(rows, run)? else { return Ok(None) };
        // A retry that never started stands for the run that it was to continue.
        let resumed = ended.extension.resumes.filter(|_| ended.extension.workflow.is_none());
        let resumed = resumed.or(ended.extension.store_from.filter(|_| ended.extension.store.is_none()));
        let resumed = resumed.map(|number| history_row(rows, RunId { number, ..run })).transpose()?.flatten();
        let original = resumed.unwrap_or(ended);
        let started = original.extension.workflow.map(|id| rows.definition(id)).transpose()?.flatten();
        let revision = original.extension.input_revision.unwrap_or(original.revision);
        let earlier = rows.revision(id, revision + 1)?.map(|row| Arc::clone(&row.previous));
        // The caller could have chosen that run's input, results and approvals, which the retry would carry over.
        if (started.is_some() || original.extension.overrides.is_some() || original.extension.store.is_some())
            && earlier.as_ref().is_some_and(|earlier| !self.forbids_redefining(earlier))
            && self.forbids_redefining(job)
        {
            let rule =
                format!("the job has needed more rights since run {run}, so trigger it instead of a retry");
            return Ok(explained(self.check_definition(job), &rule));
        }
        let definitions = [(job.definition(), job), (started, earlier.as_deref().unwrap_or(job))];
        let check = |(steps, job): &(Option<Arc<Workflow>>, &JobSpec)| {
            self.check_choices((steps.as_ref()?, job), choices, &original)
        };
        Ok(definitions.iter().find_map(check))
    }

    fn check_choices(
        &self,
        (workflow, job): (&Workflow, &JobSpec),
        choices: &StepChoices,
        original: &HistoryRow,
    ) -> Option<Rejection> {
        // The retry of a successful run repeats its tolerated failures, and the steps after them.
        let repeats_work = !choices.rerun.is_empty() || original.final_state == FinalState::Succeeded;
        workflow.steps.iter().find_map(|step| {
            let is_skipped = choices.skip.contains(&step.name);
            if !is_skipped && !repeats_work {
                return None;
            }
            let child = step.child_spec(job, Timestamp::ZERO);
            let rule = if is_skipped {
                format!("skipping step {} needs its scope", step.name)
            } else if can_need_approval(step, &child) && !choices.rerun.contains(&step.name) {
                format!("a rerun can reuse an approval of step {}, so it needs that step's scope", step.name)
            } else {
                return None;
            };
            explained(self.check_scope_of_steps(&child), &rule)
        })
    }

    fn check_definition(&self, job: &JobSpec) -> Option<Rejection> {
        self.check_group(&job.node_group)
            .or_else(|| self.check_kind(&job.kind))
            .or_else(|| self.check_steps(job))
    }

    /// Checks a job and its steps for an operation that chooses no input. Script kinds do not restrict those.
    fn check_scope_of_steps(&self, job: &JobSpec) -> Option<Rejection> {
        Guard { scope: self.scope.clone(), script_kinds: Vec::new() }.check_definition(job)
    }
}

/// Any returned step may be an approval.
fn can_need_approval(step: &Step, child: &JobSpec) -> bool {
    step.approval
        || !child.extension.may_spawn.is_empty()
        || all_steps(child).iter().any(|step| step.approval || !step.may_spawn.is_empty())
}

/// Returns the earlier revisions that active runs of the job still use.
fn old_specs(rows: &Rows<'_>, id: JobId) -> Result<Vec<Arc<JobSpec>>, BaseError> {
    let mut specs = Vec::new();
    for row in rows.scan(Bound::Included(&Key::OldSpec(id, 0)), &Key::OldSpec(id, u32::MAX)) {
        if let (_, Row::OldSpec(old)) = row? {
            specs.push(old.spec);
        }
    }
    Ok(specs)
}

fn running_spec(rows: &Rows<'_>, run: RunId) -> Result<Option<Arc<JobSpec>>, BaseError> {
    rows.active_run(run)?.map_or(Ok(None), |active| rows.spec_of(run, &active))
}

fn history_row(rows: &Rows<'_>, run: RunId) -> Result<Option<Arc<HistoryRow>>, BaseError> {
    Ok(rows.run(run)?.and_then(|run| if let RunState::Ended(row) = run.state { Some(row) } else { None }))
}

fn first_rejection(mut verdicts: impl Iterator<Item = Verdict>) -> Verdict {
    verdicts.find_map(Result::transpose).transpose()
}

fn explained(rejection: Option<Rejection>, rule: &str) -> Option<Rejection> {
    rejection.map(|rejection| Rejection::OutOfScope(format!("{rule}: {rejection}")))
}
