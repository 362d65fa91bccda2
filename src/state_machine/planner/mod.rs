//! Shows what a request runs, keeps, drops and repeats.
//!
//! The planner applies the real command to an overlay, compares the overlay with the tables, and discards it. The steps of a run
//! start only later, so it predicts them with the functions that will resume them. Its own rules decide which of that work is a
//! repeat, what to warn of, and which times a backfill requests.
//!
//! A plan is never stored, so it can improve without a feature level.

mod backfill;
mod definition;
mod lost_work;
mod manual_run;
mod naming;
mod steps;

use std::collections::BTreeMap;

use raftsman_domain::{RunId, Timestamp, Warning, WarningCode};

use crate::apply::{self, apply_jobs};
use crate::schema::command::{Command, Envelope};
use crate::schema::job_set::{ApplyJobs, ApplyOutcome};
use crate::schema::key::Key;
use crate::schema::reply::{CancelReply, OperationReply, Reply, SubmitReply, UpdateReply};
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::state::Tables;
use crate::tables::transaction::{Change, IdGenerator};
use crate::tables::write_set::WriteSet;

pub use backfill::{BackfillPlan, BackfillSource};

/// The number of steps or runs that a warning names.
const NAMED_MAX: usize = 5;

/// The reply that a command would get, with one plan for each job in it.
#[derive(Debug)]
pub struct Trial {
    pub reply: Reply,
    pub plans: Vec<Plan>,
}

/// The consequences of a request for one job, provided that the work which it starts succeeds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub items: Vec<(PlanEffect, Work)>,
    pub warnings: Vec<Warning>,
}

/// `proto/raftsman/v1/plan.proto` describes the values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanEffect {
    Run,
    Keep,
    Drop,
    Repeat,
    MayRepeat,
}

/// A run, a step or the checkpoints of a run. `PlanItem` in the protocol describes the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Work {
    pub run: Option<RunId>,
    pub step: String,
    pub scheduled_time: Option<Timestamp>,
    pub count: u32,
    pub checkpoints: bool,
    pub conditional: bool,
}

impl Tables {
    /// Plans a client's command as if it were the next entry, at the time `now`.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn plan(&self, envelope: &Envelope, now: Timestamp) -> Result<Trial, BaseError> {
        self.trial(&envelope.command, now, |change| apply::envelope::apply(change, envelope))
    }

    /// Like [`Tables::plan`], with gates and calendars that count as existing.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn plan_apply(
        &self,
        jobs: &ApplyJobs,
        assumed: &BTreeMap<Key, Row>,
        now: Timestamp,
    ) -> Result<Trial, BaseError> {
        self.trial(&Command::ApplyJobs(jobs.clone()), now, |change| {
            assumed.iter().try_for_each(|(key, row)| change.put_untyped(key.clone(), row.clone()))?;
            apply_jobs::apply_assuming(change, jobs, assumed)
        })
    }

    fn trial(
        &self,
        command: &Command,
        now: Timestamp,
        apply: impl FnOnce(&mut Change<'_>) -> Result<Reply, BaseError>,
    ) -> Result<Trial, BaseError> {
        let mut ids = IdGenerator::of_entry(self.meta().id_base, self.meta().applied + 1);
        let (mut effects, mut writes) = (Vec::new(), WriteSet::default());
        let mut change = Change::new(self, &mut ids, &mut effects, &mut writes);
        change.advance_time(now);
        let reply = apply(&mut change)?;
        Ok(Trial { plans: describe(&mut change, command, &reply)?, reply })
    }
}

fn describe(change: &mut Change<'_>, command: &Command, reply: &Reply) -> Result<Vec<Plan>, BaseError> {
    let plan = match (command, reply) {
        (Command::Retry(retry), Reply::Retried(run)) => {
            manual_run::retry(change, &retry.target, retry.from.choices(), *run)?
        }
        (_, Reply::Operation(OperationReply::Triggered(run))) => manual_run::trigger(change, *run)?,
        (
            _,
            Reply::Cancelled(CancelReply::Cancelled(job) | CancelReply::CancelRequested(job))
            | Reply::Operation(OperationReply::Deleted(job)),
        ) => {
            let rows = change.rows_before();
            let runs = rows.active_rows(*job)?.into_iter().map(|(run, _)| run);
            Plan::dropping(runs.chain(crate::lifecycle::backfill::followers(change, *job)?))
        }
        (Command::Terminate(it), Reply::Terminating(_)) if !it.cleanup => Plan::dropping([it.run]),
        (_, Reply::Operation(OperationReply::Dismissed(run))) => Plan::dropping([*run]),
        (_, Reply::Updated(UpdateReply::Updated(job, _))) => definition::changed(change, *job)?,
        (_, Reply::Submitted(replies)) => {
            let plan = |reply: &SubmitReply| match reply {
                SubmitReply::Accepted(job)
                | SubmitReply::Replaced(job, _)
                | SubmitReply::Unchanged(job, _) => definition::changed(change, *job),
                _ => Ok(Plan::default()),
            };
            return replies.iter().map(plan).collect();
        }
        (_, Reply::Applied(results)) => {
            let jobs = results.iter().map(|it| it.job.filter(|_| it.outcome != ApplyOutcome::Ended));
            return jobs
                .map(|job| job.map_or(Ok(Plan::default()), |job| definition::changed(change, job)))
                .collect();
        }
        _ => Plan::default(),
    };
    Ok(vec![plan])
}

impl Plan {
    fn dropping(runs: impl IntoIterator<Item = RunId>) -> Plan {
        let items = runs.into_iter().map(|run| (PlanEffect::Drop, Work::of(Some(run), None)));
        Plan { items: items.collect(), warnings: Vec::new() }
    }

    /// Explains why the request is refused, if it is.
    pub fn unconfirmed_repeats(&self) -> Option<String> {
        let is_final = |it: &&Warning| it.needs_confirmation && it.code == WarningCode::StillExecuting;
        if let Some(warning) = self.warnings.iter().find(is_final) {
            return Some(format!(
                "nothing changed, because {warning}; wait for its result, or stop that TaskTracker first"
            ));
        }
        let reasons =
            Vec::from_iter(self.warnings.iter().filter(|it| it.needs_confirmation).map(ToString::to_string));
        let items = Vec::from_iter(self.items.iter().map(|(effect, work)| work.described(*effect)));
        (!reasons.is_empty()).then(|| {
            format!(
                "nothing changed, because {}; the plan is to {}; if that is intended, confirm it with --allow-repeat \
                 (`allow_repeat`)",
                reasons.join(", and "),
                if items.is_empty() { "start the job".to_owned() } else { some_of(&items) }
            )
        })
    }

    pub fn keeping(run: RunId) -> Plan {
        Plan { items: vec![(PlanEffect::Keep, Work::of(Some(run), None))], warnings: Vec::new() }
    }

    /// Marks the new work from this item on as a possible repeat. Returns whether there is any.
    fn doubt_from(&mut self, first: usize) -> bool {
        let mut has_any = false;
        for (effect, _) in self.items[first..].iter_mut().filter(|(effect, _)| *effect == PlanEffect::Run) {
            (*effect, has_any) = (PlanEffect::MayRepeat, true);
        }
        has_any
    }

    fn warn(&mut self, code: WarningCode, message: String) {
        self.warnings.push(Warning::new(code, message));
    }
}

impl Work {
    fn described(&self, effect: PlanEffect) -> String {
        let verb = match effect {
            PlanEffect::Run => "run",
            PlanEffect::Keep => "keep",
            PlanEffect::Drop => "drop",
            PlanEffect::Repeat => "repeat",
            PlanEffect::MayRepeat => "possibly repeat",
        };
        match (self.scheduled_time, self.count) {
            _ if self.checkpoints => format!("{verb} checkpointed work"),
            _ if !self.step.is_empty() => format!("{verb} step {}", self.step),
            (Some(time), 0 | 1) => format!("{verb} the time {time}"),
            (Some(time), count) => format!("{verb} {count} times from {time}"),
            (None, _) => format!("{verb} the job"),
        }
    }

    fn of(run: Option<RunId>, scheduled_time: Option<Timestamp>) -> Work {
        Work { run, scheduled_time, count: 1, ..Work::default() }
    }
}

/// Joins the first few names, and counts the others.
fn some_of(names: &[impl ToString]) -> String {
    let named = Vec::from_iter(names.iter().take(NAMED_MAX).map(ToString::to_string)).join(", ");
    if names.len() > NAMED_MAX { format!("{named} and {} more", names.len() - NAMED_MAX) } else { named }
}
