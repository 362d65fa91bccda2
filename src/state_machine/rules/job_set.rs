//! Decides what applying a job definition does. Dry runs and `apply` use the same rules, which
//! docs/decisions/schedules.md explains.

mod gates;
pub(crate) mod held_runs;
mod level_17;
mod used_count;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::workflow::is_same_payload;
use raftsman_domain::{
    JobId, JobSet, JobSpec, NodeGroup, OnConflict, RepeatSchedule, RunId, Schedule, SecretParams, TaskId,
    Timestamp,
};

use crate::ReadRows;
use crate::rules::work::step_edits::EditedRun;
pub(crate) use crate::rules::work::work_hash;
use crate::rules::work::{is_same_apart_from_steps, is_same_work, normal_work_hash};
use crate::schema::command::RetryTarget;
use crate::schema::command::TaskHolder;
use crate::schema::job_set::{
    AppliedJob, ApplyOutcome, ApplyRefusal, JobDefinition, MemberExtension, SetMemberRow,
};
use crate::schema::key::Key;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::row::{
    ActiveRun, FinalState, JobRow, OldSpecRow, PeriodicRow, Recurrence, Row, StopReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::digest::Digest;
use crate::tables::row_reader::Rows;

pub(crate) use gates::pending_gates;
pub(crate) use used_count::{estimated_position, moves_end};

/// What applying one definition would do.
#[derive(Clone, Debug)]
pub struct JobPlan {
    /// The revision is the job's current one.
    pub result: AppliedJob,
    /// The active job, or else the last one with the key.
    pub stored: Option<Arc<JobRow>>,
    /// The definition with its stored secret values.
    pub desired: Arc<JobSpec>,
    pub member: Option<Box<SetMemberRow>>,
    /// False if applying would write nothing at all.
    pub needs_write: bool,
    /// The task id whose job and membership the definition takes.
    pub renamed_from: Option<TaskId>,
    /// `Some(true)` if the job is suspended by the apply, and `Some(false)` if it is resumed.
    pub suspends: Option<bool>,
    /// Whether the job counts as ended only because nothing tells any more what has changed in its definition.
    pub is_assumed_ended: bool,
    /// The occurrences that a created job omits, because it only raises the count of a job that has ended.
    pub used_count: Option<u64>,
}

/// Compares a definition with the stored job and its membership.
///
/// # Errors
/// Fails if the disk fails.
pub fn plan_job(
    rows: &Rows<'_>,
    set: &JobSet,
    definition: &JobDefinition,
    take_over: bool,
) -> Result<JobPlan, BaseError> {
    Planner { rows, set, take_over, definitions: &[], assumed: &BTreeMap::new() }.plan(definition)
}

/// A plan with the details that only the state machine needs.
#[derive(Debug)]
pub(crate) struct Decision {
    pub(crate) plan: JobPlan,
    pub(crate) step: Step,
    /// The value for [`SetMemberRow::definition`].
    pub(crate) hash: u64,
    /// The value for [`SetMemberRow::extension`].
    pub(crate) recorded: MemberExtension,
    /// Whether the member's job now belongs to another task key, so that a new job does not continue it.
    pub(crate) is_released: bool,
}

/// How the stored job is made to match its definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Refuse,
    /// The job stays as it is, and this is its membership.
    Keep(SetMemberRow),
    Create,
    Revise(JobId),
    /// The job type changes.
    Replace(JobId),
    /// The job was pruned, and its last runs are still finishing.
    Restart(JobId),
    /// An ended job stores the definition for its retries. Only feature level 17 starts one here.
    Continue(JobId, Option<RetryTarget>),
    /// An ended workflow gets edited steps, which its run continues with.
    EditSteps(Box<EditedRun>),
}

/// Plans the definitions of one request.
#[derive(Clone, Copy, Debug)]
pub struct Planner<'a, 'r> {
    pub rows: &'a Rows<'r>,
    pub set: &'a JobSet,
    pub take_over: bool,
    /// The result of [`Planner::declaring`] for the request. The gates that they declare count as existing.
    pub definitions: &'a [JobDefinition],
    /// For a dry run: the gates and calendars that replace the stored ones.
    pub assumed: &'a BTreeMap<Key, Row>,
}

impl Planner<'_, '_> {
    /// Compares a definition with the stored job and its membership.
    ///
    /// # Errors
    /// Fails if the disk fails, as do the other methods.
    pub fn plan(&self, definition: &JobDefinition) -> Result<JobPlan, BaseError> {
        Ok(self.decide(definition, |_| false)?.plan)
    }

    /// Like [`Planner::plan`], but leaves the `claimed` jobs to the definitions whose task keys they hold.
    pub fn plan_among(
        &self,
        definition: &JobDefinition,
        claimed: &BTreeSet<JobId>,
    ) -> Result<JobPlan, BaseError> {
        Ok(self.decide(definition, |job| claimed.contains(&job))?.plan)
    }

    /// Returns the jobs that hold the task keys of these definitions.
    pub fn claimed<'d>(
        &self,
        definitions: impl IntoIterator<Item = &'d JobDefinition>,
    ) -> Result<BTreeSet<JobId>, BaseError> {
        let mut claimed = BTreeSet::new();
        for definition in definitions {
            for task in definition.task_ids() {
                claimed.extend(self.rows.find_job(&definition.spec.node_group, task)?);
            }
        }
        Ok(claimed)
    }

    fn has_composition(&self) -> bool {
        self.rows.meta().feature_level >= COMPOSITION
    }

    /// `is_claimed` tells whether another definition of the request uses a job, which is then not moved back.
    pub(crate) fn decide(
        &self,
        definition: &JobDefinition,
        is_claimed: impl Fn(JobId) -> bool,
    ) -> Result<Decision, BaseError> {
        let situation = Situation::read(self.rows, definition, is_claimed)?;
        let mut decided = self.step(&situation);
        if let Ok(ordinary) = &decided
            && let Some(step) = self.continuation(&situation, ordinary)?
        {
            decided = Ok((ApplyOutcome::Updated, step));
        }
        let restores_gate = matches!(decided, Ok((ApplyOutcome::Unchanged, _)))
            && !self.pending_gates(definition)?.is_empty();
        if (restores_gate || matches!(decided, Ok((ApplyOutcome::Created | ApplyOutcome::Updated, _))))
            && let Some(rejection) = self.reference_error(definition)?
        {
            decided = Err(ApplyRefusal::Invalid(rejection.to_string()));
        }
        let (mut outcome, step) = match decided {
            Ok(decided) => decided,
            Err(refusal) => (ApplyOutcome::Refused(refusal), Step::Refuse),
        };
        if outcome == ApplyOutcome::Ended
            && self
                .one_shot_member(&situation)
                .is_some_and(|job| job.is_active() && !job.is_being_cancelled())
            && situation.suspends(&ApplyOutcome::Updated).is_some()
        {
            outcome = ApplyOutcome::Updated;
        }
        let suspends = situation.suspends(&outcome);
        let is_assumed_ended = outcome == ApplyOutcome::Ended && situation.work == Work::Unknown;
        let is_released = situation.is_released;
        let Situation {
            member, stored, created, continued, hash, recorded, renamed_from, used_count, ..
        } = situation;
        let acts_on_job = suspends.is_some() || renamed_from.is_some();
        if acts_on_job && outcome == ApplyOutcome::Unchanged {
            outcome = ApplyOutcome::Updated;
        }
        let needs_write = match &step {
            Step::Refuse => false,
            Step::Keep(row) => restores_gate || acts_on_job || member.as_deref() != Some(row),
            Step::Create
            | Step::Revise(_)
            | Step::Replace(_)
            | Step::Restart(_)
            | Step::Continue(..)
            | Step::EditSteps(_) => true,
        };
        let existing = stored.as_ref().filter(|_| !matches!(step, Step::Refuse | Step::Create));
        let result = AppliedJob {
            outcome,
            job: existing.map(|job| job.id),
            revision: existing.map_or(0, |job| job.row.revision),
            suspended: existing.is_some_and(|job| job.row.suspended.is_some()),
            joined: member.as_ref().is_none_or(|member| member.set.as_ref() != Some(self.set)),
        };
        let desired = Arc::new(if step == Step::Create { created } else { continued });
        let plan = JobPlan {
            result,
            stored: stored.map(|job| job.row),
            desired,
            member,
            needs_write,
            renamed_from,
            suspends,
            is_assumed_ended,
            used_count,
        };
        Ok(Decision { plan, step, hash, recorded, is_released })
    }

    /// Returns how an ended workflow continues with edited steps, in place of the `ordinary` decision.
    fn continuation(
        &self,
        it: &Situation,
        ordinary: &(ApplyOutcome, Step),
    ) -> Result<Option<Step>, BaseError> {
        let (level, member) = (self.rows.meta().feature_level, it.member.as_deref());
        let is_own =
            |job: &&StoredJob| member.is_none_or(|member| member.set.is_some() && member.job == job.id);
        let Some(job) = it.stored.as_ref().filter(is_own) else { return Ok(None) };
        let is_created = ordinary.1 == Step::Create;
        if !Rule::EditedStepsAreRetried.applies_at(level) {
            if !is_created {
                return Ok(None);
            }
            // A retry would start despite an existing suspension.
            let stays_suspended = it.is_declared_suspended && job.row.suspended.is_some();
            let step = level_17::continuation(self.rows, (job, member), &it.continued)?;
            return Ok(step.map(|step| if stays_suspended { Step::Continue(job.id, None) } else { step }));
        }
        // An update may have stored the same steps without running them.
        let catches_up = ordinary.0 == ApplyOutcome::Ended
            && member.is_some()
            && it.work == Work::Changed
            && !job.is_active()
            && it.validate().is_ok();
        if !(is_created || catches_up) || job.row.spec.node_group != it.continued.node_group {
            return Ok(None);
        }
        let Some(edited) = self.rows.edited_run(job.id, &it.continued)? else { return Ok(None) };
        // An update or a trigger may have given the run other input, although that of the file has not changed.
        let mut unedited = it.continued.clone();
        unedited.extension.workflow.clone_from(&job.row.spec.extension.workflow);
        let keeps_input = edited.has_same_input
            || member.and_then(|member| member.extension.has_work(level, &unedited)) == Some(true);
        let continues = keeps_input && !edited.is_new_work() && (is_created || edited.has_other_steps);
        Ok(continues.then(|| Step::EditSteps(Box::new(edited))))
    }

    /// Whether the definition edits only the steps of a workflow whose retry or trigger is running them.
    fn edits_manual_run(&self, it: &Situation) -> bool {
        let level = self.rows.meta().feature_level;
        Rule::EditedStepsAreRetried.applies_at(level)
            && it.work == Work::Changed
            && self.one_shot_member(it).is_some_and(|job| {
                job.runs.iter().any(|run| run.parent_state().is_some())
                    && !job.is_being_cancelled()
                    && job.row.spec.extension.workflow.is_some()
                    && is_same_apart_from_steps(level, &job.row.spec, &it.continued)
            })
    }

    fn step(&self, it: &Situation) -> Result<(ApplyOutcome, Step), ApplyRefusal> {
        let owner = it.member.as_ref().and_then(|member| member.set.as_ref());
        if let Some(other) = owner.filter(|owner| *owner != self.set && !self.take_over) {
            return Err(ApplyRefusal::OtherSet(other.clone()));
        }
        if let Some(problem) = &it.rename_problem {
            return Err(ApplyRefusal::Invalid(problem.clone()));
        }
        if let Some(moved) = it.second_copy {
            return Err(ApplyRefusal::Invalid(format!(
                "job {moved} was moved to another node group, and another active job has taken its task id; \
                 cancel one of the two"
            )));
        }
        let now = self.rows.meta().now;
        let scheduled = it.stored.as_ref().filter(|job| job.is_scheduled() || self.edits_manual_run(it));
        let Some(job) = scheduled else { return self.step_after_end(it) };
        let under_old_name = JobSpec { task_id: job.row.spec.task_id.clone(), ..it.continued.clone() };
        if it.missing_secret.is_none() && under_old_name == *job.row.spec {
            return Ok((ApplyOutcome::Unchanged, Step::Keep(self.membership(job, it))));
        }
        it.validate()?;
        if !it.continued.has_type_of(&job.row.spec) {
            return match job.is_busy(now) {
                true => Err(ApplyRefusal::TypeChangeWhileBusy),
                false => Ok((ApplyOutcome::Updated, Step::Replace(job.id))),
            };
        }
        if job.would_miss(&it.continued.schedule, now) {
            return Err(ApplyRefusal::Invalid(
                "the job has already started, so it cannot move to a later trigger time; apply the \
                 definition again when the job has ended"
                    .to_owned(),
            ));
        }
        Ok((ApplyOutcome::Updated, Step::Revise(job.id)))
    }

    /// Decides about a job that does not exist or whose schedule has ended. It may still have active runs.
    fn step_after_end(&self, it: &Situation) -> Result<(ApplyOutcome, Step), ApplyRefusal> {
        // Creating an on-demand job starts no run, so it can repeat nothing.
        if it.created.is_on_demand() && !it.stored.as_ref().is_some_and(StoredJob::is_active) {
            return it.validate().map(|()| (ApplyOutcome::Created, Step::Create));
        }
        // The retry needs the corrected settings.
        if let Some(job) = self.one_shot_member(it).filter(|_| it.awaits_retry)
            && it.continued.node_group == job.row.spec.node_group
            && is_same_work(self.rows.meta().feature_level, &job.row.spec, &it.continued)
            && (JobSpec { task_id: job.row.spec.task_id.clone(), ..it.continued.clone() }) != *job.row.spec
            && it.validate().is_ok()
        {
            return Ok((ApplyOutcome::Updated, Step::Continue(job.id, None)));
        }
        let member = it.member.as_deref();
        if let Some(member) = member.filter(|member| member.set.is_some() && !it.is_released)
            && (it.work != Work::Changed || it.is_expired || it.is_used_up)
        {
            let (set, definition) = (Some(self.set.clone()), member.definition.or(Some(it.hash)));
            let row = SetMemberRow { set, definition, extension: it.recorded.clone(), ..member.clone() };
            return Ok((ApplyOutcome::Ended, Step::Keep(row)));
        }
        let is_pruned = |job: &StoredJob| member.is_some_and(|row| row.set.is_none() && row.job == job.id);
        if let Some(job) = &it.stored
            && (it.is_expired
                || it.is_used_up
                || !is_pruned(job)
                    && has_same_work(self.rows.meta().feature_level, &job.row.spec, &it.continued))
        {
            return Ok((ApplyOutcome::Ended, Step::Keep(self.membership(job, it))));
        }
        it.validate()?;
        let Some(job) = it.stored.as_ref().filter(|job| job.is_active()) else {
            return Ok((ApplyOutcome::Created, Step::Create));
        };
        if job.is_being_cancelled() {
            Err(ApplyRefusal::BeingCancelled)
        } else if !is_pruned(job) || job.periodic.is_none() {
            Err(ApplyRefusal::Invalid(
                "the job has ended, but one of its runs is still active; apply the definition again when \
                 that run has finished"
                    .to_owned(),
            ))
        } else if !it.continued.has_type_of(&job.row.spec) {
            Err(ApplyRefusal::TypeChangeWhileBusy)
        } else {
            Ok((ApplyOutcome::Updated, Step::Restart(job.id)))
        }
    }

    /// Returns the one-shot job that a set has applied, if its file also governs its retries.
    fn one_shot_member<'s>(&self, it: &'s Situation) -> Option<&'s StoredJob> {
        let member = it.member.as_ref().filter(|member| member.set.is_some())?;
        let applies = Rule::FilesReachRetries.applies_at(self.rows.meta().feature_level);
        it.stored.as_ref().filter(|job| applies && job.id == member.job && !job.row.spec.is_periodic())
    }

    fn membership(&self, job: &StoredJob, it: &Situation) -> SetMemberRow {
        let (set, definition) = (Some(self.set.clone()), Some(it.hash));
        SetMemberRow {
            set,
            job: job.id,
            revision: job.row.revision,
            definition,
            extension: it.recorded.clone(),
        }
    }
}

/// A definition and everything stored that concerns it.
struct Situation {
    member: Option<Box<SetMemberRow>>,
    /// The job that the definition is compared with.
    stored: Option<StoredJob>,
    /// The member's job, if it is active in another node group while another active job holds its key.
    second_copy: Option<JobId>,
    /// Whether the member's job is active, but now belongs to the definition of another task key.
    is_released: bool,
    /// The specification for a new job.
    created: JobSpec,
    /// The specification for the next revision of the stored job.
    continued: JobSpec,
    missing_secret: Option<String>,
    hash: u64,
    recorded: MemberExtension,
    work: Work,
    used_count: Option<u64>,
    /// Whether a new job would continue an earlier one that has left it no occurrence.
    is_used_up: bool,
    is_expired: bool,
    is_declared_suspended: bool,
    /// Whether the stored job has a suspension with an end, which a declared suspension removes.
    suspension_ends: bool,
    /// Whether the member was pruned during a suspension that still holds.
    returns_suspended: bool,
    /// Whether the stored job has ended with a run that is in the dead queue, or with an edit that needs a choice.
    awaits_retry: bool,
    /// The old task id, if the member and the stored job were found under it.
    renamed_from: Option<TaskId>,
    rename_problem: Option<String>,
}

/// How the work of a definition compares with the one that was last applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Same,
    Changed,
    /// Some field has changed, but the member has no hash of its work, and the applied revision is gone.
    Unknown,
}

impl Work {
    /// Compares a definition with the member that is stored under `task`.
    fn compare(
        rows: &Rows<'_>,
        (task, member): (&TaskId, &SetMemberRow),
        spec: &JobSpec,
    ) -> Result<Work, BaseError> {
        let same_if = |is_same: bool| Ok(if is_same { Work::Same } else { Work::Changed });
        let Some(definition) = member.definition else { return Ok(Work::Changed) };
        let level = rows.meta().feature_level;
        if let Some(is_same) = member.extension.has_work(level, spec) {
            return same_if(is_same);
        }
        let is_equal = definition == definition_hash(&JobSpec { task_id: task.clone(), ..spec.clone() });
        if is_equal || level < COMPOSITION {
            return same_if(is_equal);
        }
        let applied = match rows.get(&Key::Revision(member.job, member.revision.saturating_add(1)))? {
            Some(Row::Revision(next)) => Some(Arc::clone(&next.previous)),
            _ => rows
                .job(member.job)?
                .filter(|job| job.revision == member.revision)
                .map(|job| Arc::clone(&job.spec)),
        };
        let now = rows.meta().now;
        match (applied, &spec.schedule) {
            (Some(applied), _) => same_if(is_same_work(level, &applied, &continuing(spec, &applied, now))),
            // No job can have run for a time that has not come.
            (None, Schedule::TriggerTime(at)) if *at > now => Ok(Work::Changed),
            (None, _) => Ok(Work::Unknown),
        }
    }
}

impl Situation {
    fn read(
        rows: &Rows<'_>,
        definition: &JobDefinition,
        is_claimed: impl Fn(JobId) -> bool,
    ) -> Result<Situation, BaseError> {
        let renamed_from = pending_rename(rows, definition)?;
        let (group, task) =
            (&definition.spec.node_group, renamed_from.as_ref().unwrap_or(&definition.spec.task_id));
        // For job files, the member of a schedule set is like any other submitted job.
        let member = rows.set_member(group, task)?.filter(|row| row.extension.declared_by.is_none());
        let holder = rows.find_job(group, task)?;
        let mut stored = holder.map(|id| StoredJob::read(rows, id)).transpose()?.flatten();
        let (mut second_copy, mut is_released) = (None, false);
        if let Some(member) = member.as_ref().filter(|row| row.set.is_some() && holder != Some(row.job))
            && let Some(moved) = StoredJob::read(rows, member.job)?.filter(StoredJob::is_active)
            && !moved.has_yielded_its_key()
        {
            if is_claimed(moved.id) || is_member_elsewhere(rows, (group, task), moved.id, &moved.row)? {
                is_released = true;
            } else if stored.as_ref().is_some_and(StoredJob::is_active) {
                second_copy = Some(moved.id);
            } else {
                stored = Some(moved);
            }
        }
        let mut rename_problem = None;
        if renamed_from.is_some() {
            if stored.is_none() {
                // An ended member has lost its task key if a later job took the key and was deleted.
                stored = applied_job(rows, group, task)?.filter(|job| job.row.spec.node_group == *group);
            }
            rename_problem = check_rename(rows, &definition.spec, stored.as_ref())?;
        }
        let stored_spec = stored.as_ref().map(|job| job.row.spec.as_ref());
        let (created, missing_secret) = with_stored_secrets(definition, stored_spec);
        let continued = match stored_spec {
            Some(stored) => continuing(&created, stored, rows.meta().now),
            None => created.clone(),
        };
        let hash = definition_hash(&created);
        let before = member.as_ref().map(|member| member.extension.clone()).unwrap_or_default();
        let suspension_ends = match &stored {
            Some(job) if job.row.suspended.is_some() => {
                rows.suspension(job.id)?.is_some_and(|it| it.until().is_some())
            }
            Some(_) | None => false,
        };
        let is_suspended_by_hand = match stored.as_ref().filter(|job| job.is_active()) {
            Some(job) => job.row.suspended.is_some() && !before.declared_suspended && !suspension_ends,
            None => before.pruned_while_suspended && before.suspended_until.is_none(),
        };
        let count = used_count::count_of(&created)
            .filter(|_| Rule::RaisedCountContinues.applies_at(rows.meta().feature_level));
        let level = rows.meta().feature_level;
        let written_work = (level >= COMPOSITION).then(|| work_hash(&created));
        let mut recorded = MemberExtension {
            count,
            work: written_work,
            normal_work: written_work
                .map(|_| normal_work_hash(level, &created))
                .filter(|normal| Some(*normal) != written_work),
            declared_suspended: definition.extension.suspended && !is_suspended_by_hand,
            pruned_while_suspended: false,
            suspended_until: None,
            declared_by: None,
            final_position: before.final_position,
        };
        let mut work = member
            .as_deref()
            .map_or(Ok(Work::Changed), |member| Work::compare(rows, (task, member), &created))?;
        let recounted =
            member.as_deref().filter(|_| count.is_some() && work == Work::Changed && !is_released);
        let used_count =
            recounted.map(|member| used_count::used_count(rows, member, stored.as_ref(), &created));
        let used_count = used_count.transpose()?.flatten();
        if let Some(used) = used_count.filter(|used| Some(*used) >= count)
            && !stored.as_ref().is_some_and(StoredJob::is_scheduled)
        {
            // The member keeps the higher count, so that raising the count again repeats nothing.
            (recorded.count, recorded.work) = (Some(used), Some(used_count::work_with_count(&created, used)));
            (recorded.normal_work, work) = (None, Work::Same);
        }
        let predecessor = member.as_deref().filter(|_| !is_released);
        let is_used_up = matches!(created.schedule, Schedule::Repeat(_))
            && used_count::is_used_up(rows, (predecessor, stored.as_ref()), used_count, &created)?;
        let is_expired = definition.extension.expired;
        let mut awaits_retry = false;
        if let Some(job) = stored.as_ref().filter(|job| !job.is_active()) {
            let last =
                rows.history_row(RunId { job: job.id, number: job.row.next_number.saturating_sub(1) })?;
            awaits_retry = last
                .is_some_and(|run| run.final_state == FinalState::Dead && run.resolution().is_none())
                || rows.open_edit(job.id)?.is_some();
        }
        Ok(Situation {
            member,
            stored,
            second_copy,
            is_released,
            created,
            continued,
            missing_secret,
            hash,
            recorded,
            work,
            used_count,
            is_used_up,
            is_expired,
            is_declared_suspended: definition.extension.suspended,
            suspension_ends,
            returns_suspended: before.returns_suspended(rows.meta().now),
            awaits_retry,
            renamed_from,
            rename_problem,
        })
    }

    /// Returns the value for [`JobPlan::suspends`]. Files resume only a job that they declared suspended.
    fn suspends(&self, outcome: &ApplyOutcome) -> Option<bool> {
        let before = self.member.as_ref().map(|member| member.extension.clone()).unwrap_or_default();
        let is_declared = self.recorded.declared_suspended;
        match outcome {
            ApplyOutcome::Created => (is_declared || self.returns_suspended).then_some(true),
            ApplyOutcome::Updated | ApplyOutcome::Unchanged => {
                let job = self.stored.as_ref()?;
                if job.row.suspended.is_none() || self.suspension_ends {
                    return is_declared.then_some(true);
                }
                let was_declared = before.declared_suspended && self.member.as_ref()?.job == job.id;
                (was_declared && !is_declared && !job.row.is_held()).then_some(false)
            }
            ApplyOutcome::Ended | ApplyOutcome::Refused(_) => None,
        }
    }

    /// Checks that the definition can be stored.
    fn validate(&self) -> Result<(), ApplyRefusal> {
        if let Some(name) = &self.missing_secret {
            return Err(ApplyRefusal::MissingSecret(name.clone()));
        }
        self.created.check().map_err(|errors| {
            let problems: Vec<String> = errors.iter().map(ToString::to_string).collect();
            ApplyRefusal::Invalid(problems.join("; "))
        })
    }
}

/// Returns the old task id, unless nothing is stored under it or the new one already belongs to a set.
fn pending_rename(rows: &Rows<'_>, definition: &JobDefinition) -> Result<Option<TaskId>, BaseError> {
    let Some(old) = &definition.extension.renamed_from else { return Ok(None) };
    let group = &definition.spec.node_group;
    let is_done = rows.set_member(group, &definition.spec.task_id)?.is_some_and(|row| row.set.is_some());
    let exists = rows.set_member(group, old)?.is_some() || rows.find_job(group, old)?.is_some();
    Ok((exists && !is_done).then(|| old.clone()))
}

/// Explains why the old job cannot take the task id of `spec`.
fn check_rename(
    rows: &Rows<'_>,
    spec: &JobSpec,
    old: Option<&StoredJob>,
) -> Result<Option<String>, BaseError> {
    if let Some(holder) = rows.find_job(&spec.node_group, &spec.task_id)?
        && StoredJob::read(rows, holder)?.is_some_and(|job| job.is_active())
    {
        return Ok(Some(
            "another active job has the new task id; cancel it, or remove renamed_from".to_owned(),
        ));
    }
    Ok(old.filter(|job| job.row.spec.node_group != spec.node_group).map(|job| {
        format!("job {} was moved to another node group; move it back before you rename it", job.id)
    }))
}

/// Whether a job that has ended with the specification `old` has done what `new` asks for.
pub(crate) fn has_same_work(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    if Rule::PayloadsAreNormalized.applies_at(level) {
        return is_same_work(level, old, new);
    }
    // The rest serves released levels.
    let hash = if level >= COMPOSITION { work_hash } else { definition_hash };
    if Rule::KeyOrderIsNoNewWork.applies_at(level) && is_same_payload(&old.payload, &new.payload) {
        return hash(old) == hash(&JobSpec { payload: old.payload.clone(), ..new.clone() });
    }
    hash(old) == hash(new)
}

/// Returns the specification of a new job, and the first secret param that has no stored value to keep.
fn with_stored_secrets(definition: &JobDefinition, stored: Option<&JobSpec>) -> (JobSpec, Option<String>) {
    let mut spec = definition.spec.without_actor();
    let (mut secrets, mut missing) = (spec.secret_params.reveal().clone(), None);
    for name in &definition.stored_secrets {
        secrets.entry(name.clone()).or_insert_with(|| {
            let value = stored.and_then(|stored| stored.secret_params.reveal().get(name));
            if value.is_none() && missing.is_none() {
                missing = Some(name.clone());
            }
            value.cloned().unwrap_or_default()
        });
    }
    spec.secret_params = SecretParams::new(secrets);
    (spec.on_conflict, spec.trace) = (OnConflict::default(), None);
    (spec, missing)
}

/// Returns `spec` with the fields that [`JobSpec::is_equivalent_to`] ignores taken from the stored job. Keeping a
/// first time that has passed keeps a repeat job on its grid.
pub(crate) fn continuing(spec: &JobSpec, stored: &JobSpec, now: Timestamp) -> JobSpec {
    let mut spec = spec.clone();
    spec.stay_secret_by_kind(stored);
    spec.trace.clone_from(&stored.trace);
    spec.submitted_by.clone_from(&stored.submitted_by);
    spec.on_conflict = stored.on_conflict;
    if let (Schedule::Repeat(RepeatSchedule { first: first @ None, .. }), Schedule::Repeat(old)) =
        (&mut spec.schedule, &stored.schedule)
    {
        *first = old.first.filter(|first| *first <= now);
    }
    spec
}

/// Hashes all fields but metadata and secret values. The result is stored, so it must be the same in every release.
/// The replica digest already has that property, so the specification is hashed as a row.
pub(crate) fn definition_hash(spec: &JobSpec) -> u64 {
    let mut spec = without_secret_values(&spec.without_actor());
    (spec.on_conflict, spec.trace) = (OnConflict::default(), None);
    spec.submitted_by.clear();
    spec.extension.clear_metadata();
    let mut digest = Digest::new(0, 0);
    digest.add(&Key::Meta, Some(&Row::OldSpec(OldSpecRow { users: 0, spec: Arc::new(spec) })));
    digest.finish()
}

/// Returns the specification with an empty value for each secret param.
pub(crate) fn without_secret_values(spec: &JobSpec) -> JobSpec {
    let names = spec.secret_params.reveal().keys();
    let empty: BTreeMap<String, String> = names.map(|name| (name.clone(), String::new())).collect();
    JobSpec { secret_params: SecretParams::new(empty), ..spec.clone() }
}

/// Returns the job that a set last applied under this key, unless it is gone or has joined a set under another key.
pub(crate) fn applied_job(
    rows: &Rows<'_>,
    group: &NodeGroup,
    task: &TaskId,
) -> Result<Option<StoredJob>, BaseError> {
    let Some(member) = rows.set_member(group, task)?.filter(|row| row.set.is_some()) else { return Ok(None) };
    let Some(job) = StoredJob::read(rows, member.job)? else { return Ok(None) };
    Ok((!is_member_elsewhere(rows, (group, task), job.id, &job.row)?).then_some(job))
}

/// Whether a job that was moved out of `group` has since been applied in its new node group, or renamed.
fn is_member_elsewhere(
    rows: &Rows<'_>,
    (group, task): (&NodeGroup, &TaskId),
    id: JobId,
    job: &JobRow,
) -> Result<bool, BaseError> {
    if job.spec.task_id != *task {
        return Ok(true);
    }
    if job.spec.node_group == *group {
        return Ok(false);
    }
    Ok(rows.set_member(&job.spec.node_group, &job.spec.task_id)?.is_some_and(|row| row.job == id))
}

/// A job with the rows that tell how far it has progressed.
#[derive(Debug)]
pub(crate) struct StoredJob {
    pub(crate) id: JobId,
    pub(crate) row: Arc<JobRow>,
    periodic: Option<Arc<PeriodicRow>>,
    runs: Vec<Arc<ActiveRun>>,
}

impl StoredJob {
    pub(crate) fn read(rows: &Rows<'_>, id: JobId) -> Result<Option<StoredJob>, BaseError> {
        let Some(row) = rows.job(id)? else { return Ok(None) };
        let (periodic, mut runs) = (rows.periodic(id)?, Vec::new());
        if periodic.as_ref().is_none_or(|row| row.active_runs > 0) {
            let (from, to) = (Key::Active(RunId { job: id, number: 0 }), Key::Active(RunId::of_whole(id)));
            for found in rows.scan(Bound::Included(&from), &to) {
                if let (_, Row::Active(run)) = found? {
                    runs.push(run);
                }
            }
        }
        Ok(Some(StoredJob { id, row, periodic, runs }))
    }

    pub(crate) fn is_active(&self) -> bool {
        self.periodic.is_some() || !self.runs.is_empty()
    }

    /// Whether the job is active because of its own schedule. A job that was cancelled or pruned is not, and
    /// neither is an ended job with a manual run.
    pub(crate) fn is_scheduled(&self) -> bool {
        match &self.periodic {
            Some(row) => row.recurrence != Recurrence::Stopped { restart: false },
            None => self.runs.iter().any(|run| !run.manual) && !self.is_being_cancelled(),
        }
    }

    pub(crate) fn as_holder(&self) -> TaskHolder {
        if !self.is_active() || self.is_being_cancelled() && !self.is_scheduled() {
            TaskHolder::Ended(self.id)
        } else if self.row.spec.is_periodic() && !self.row.spec.is_on_demand() {
            TaskHolder::Schedule {
                job: self.id,
                is_executing: self.runs.iter().any(|run| run.is_in_flight()),
            }
        } else {
            TaskHolder::Other(self.id)
        }
    }

    fn is_being_cancelled(&self) -> bool {
        self.runs.iter().any(|run| run.stop == Some(StopReason::Cancel))
    }

    /// Whether a submit has taken the task key while the job was being cancelled, and the job has had no other work since.
    fn has_yielded_its_key(&self) -> bool {
        !self.is_scheduled() && self.runs.iter().all(|run| run.extension.yielded_key.is_some())
    }

    /// Whether a run is due, executing or waiting for a retry.
    fn is_busy(&self, now: Timestamp) -> bool {
        let next = self.periodic.as_ref().and_then(|row| row.next_scheduled_time());
        next.is_some_and(|next| next <= now)
            || self.runs.iter().any(|run| run.executions > 0 || run.due <= now)
    }

    /// Whether the job would never run at a new trigger time, because its only run has already started.
    fn would_miss(&self, schedule: &Schedule, now: Timestamp) -> bool {
        matches!(schedule, Schedule::TriggerTime(at) if *at > now)
            && *schedule != self.row.spec.schedule
            && self.periodic.is_none()
            && self.runs.iter().any(|run| run.executions > 0)
    }
}
