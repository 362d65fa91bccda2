//! The model of feature level 8: job sets, overrides and targets. A member holds its whole definition instead of a
//! hash. Secret params and revision rows are not modelled.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{
    JobId, JobSet, JobSpec, Millis, NodeGroup, OnConflict, RepeatSchedule, RunId, RunOverrides, Schedule,
    TaskId, Timestamp,
};

use super::positions::{FinalProgress, Progress};
use super::{Job, Model, Recurrence, Run, State, Upcoming};
use crate::schema::command::{JobOperation, JobRef};
use crate::schema::job_set::{AppliedJob, ApplyJobs, ApplyOutcome, ApplyRefusal, PruneJobs};
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::{OperationReply, Rejection, Reply, SubmitReply};
use crate::schema::row::{FinalState, StopReason};
use crate::schema::schedule_set::{ChangeScheduleSet, Declarer, MembershipChange, ScheduleRef};
use crate::schema::target::SetTarget;

type TaskKey = (NodeGroup, TaskId);

#[derive(Clone, Debug)]
pub(in crate::tests) struct Member {
    /// `None` if the job was pruned or belongs to a schedule set.
    pub(in crate::tests) set: Option<JobSet>,
    pub(in crate::tests) job: JobId,
    /// `None` if the job was deleted before it ended.
    pub(in crate::tests) definition: Option<JobSpec>,
    /// Whether the count of the definition is known without its job. Older feature levels stored only a hash.
    has_count: bool,
    /// The job's revision after it was last applied.
    revision: u32,
    /// The end of the suspension during which the job was pruned. [`Timestamp::MAX`] stands for none.
    pub(super) suspended_until: Option<Timestamp>,
    pub(in crate::tests) declared_by: Option<Declarer>,
    pub(super) final_progress: Option<FinalProgress>,
}

/// What a created job may continue.
struct Predecessor {
    member: Option<Member>,
    /// The runs that the count of the definition adds to those of the member.
    missing: Option<u64>,
    /// The job that the definition was compared with.
    job: Option<JobId>,
}

/// The expected outcome of a definition, and the job that it was compared with.
type Verdict = (ApplyOutcome, Option<JobId>);

impl Job {
    fn is_scheduled(&self) -> bool {
        match &self.recurrence {
            Some(recurrence) => recurrence.next != Upcoming::Stopped { restart: false },
            None => self.has_active_run(|run| !run.manual && run.stop != Some(StopReason::Cancel)),
        }
    }

    fn is_dead_one_shot(&self) -> bool {
        let last = self.runs.get(&self.next_number.saturating_sub(1));
        !self.active
            && !self.spec.is_periodic()
            && last.is_some_and(|run| {
                matches!(run.state, State::Ended(FinalState::Dead, _)) && !run.retry.dismissed
            })
    }

    fn has_active_run(&self, condition: impl Fn(&Run) -> bool) -> bool {
        self.runs.values().any(|run| run.is_active() && condition(run))
    }
}

impl Model {
    pub(super) fn apply_jobs(&mut self, command: &ApplyJobs) -> Reply {
        let specs: Vec<&JobSpec> = command.jobs.iter().map(|job| job.spec.as_ref()).collect();
        let mut claimed: BTreeSet<JobId> =
            specs.iter().filter_map(|spec| self.keys.get(&key_of(spec)).copied()).collect();
        let mut verdicts = Vec::new();
        for spec in &specs {
            let (outcome, job) = self.verdict(command, spec, &claimed);
            let job = job.filter(|_| !matches!(outcome, ApplyOutcome::Refused(_) | ApplyOutcome::Created));
            claimed.extend(job);
            verdicts.push(((outcome, job), self.is_released(&key_of(spec), job)));
        }
        let is_refused = verdicts.iter().any(|((outcome, _), _)| matches!(outcome, ApplyOutcome::Refused(_)));
        let mut results = Vec::new();
        for (spec, verdict) in specs.into_iter().zip(verdicts) {
            let joined =
                self.members.get(&key_of(spec)).is_none_or(|it| it.set.as_ref() != Some(&command.set));
            let (outcome, id) =
                if is_refused { verdict.0 } else { self.execute(&command.set, spec, verdict) };
            self.coverage(match outcome {
                _ if is_refused => "apply refused",
                ApplyOutcome::Created => "apply created",
                ApplyOutcome::Updated => "apply updated",
                ApplyOutcome::Ended => "apply ended",
                ApplyOutcome::Unchanged | ApplyOutcome::Refused(_) => "apply unchanged",
            });
            let job = id.map(|id| &self.jobs[&id]);
            let (revision, suspended) = job.map_or((0, false), |job| (job.revision, job.suspended));
            results.push(AppliedJob { outcome, job: id, revision, suspended, joined });
        }
        Reply::Applied(results)
    }

    fn verdict(&self, command: &ApplyJobs, spec: &JobSpec, claimed: &BTreeSet<JobId>) -> Verdict {
        let refused = |refusal| (ApplyOutcome::Refused(refusal), None);
        let invalid = || refused(ApplyRefusal::Invalid(String::new()));
        let key = key_of(spec);
        let owned = self.members.get(&key).filter(|member| member.set.is_some());
        if let Some(other) = owned.and_then(|member| member.set.clone())
            && other != command.set
            && !command.take_over
        {
            return refused(ApplyRefusal::OtherSet(other));
        }
        let is_active = |id: &JobId| self.jobs.get(id).is_some_and(Job::is_active);
        let mut compared = self.keys.get(&key).copied().filter(|id| self.jobs.contains_key(id));
        let moved = owned
            .map(|member| member.job)
            .filter(|id| Some(*id) != compared && is_active(id) && !self.jobs[id].has_yielded_its_key());
        if let Some(moved) = moved.filter(|id| !claimed.contains(id) && self.applied_job(&key).is_some()) {
            if compared.as_ref().is_some_and(is_active) {
                return invalid();
            }
            compared = Some(moved);
        }
        if let Some(job) = compared.map(|id| &self.jobs[&id]).filter(|job| job.is_scheduled()) {
            let next = self.next_spec(spec, job);
            let next_time = job.recurrence.as_ref().and_then(Recurrence::first).filter(|_| !job.suspended);
            let is_busy = next_time.is_some_and(|time| time <= self.now)
                || job.has_active_run(|run| run.executions > 0 || run.due <= self.now);
            let is_postponed = matches!(next.schedule, Schedule::TriggerTime(at) if at > self.now)
                && next.schedule != job.spec.schedule;
            return if next == *job.spec {
                (ApplyOutcome::Unchanged, compared)
            } else if next.job_type() != job.spec.job_type() && is_busy {
                refused(ApplyRefusal::TypeChangeWhileBusy)
            } else if is_postponed && job.recurrence.is_none() && job.has_active_run(|run| run.executions > 0)
            {
                invalid()
            } else {
                (ApplyOutcome::Updated, compared)
            };
        }
        if let Some(job) = compared.map(|id| &self.jobs[&id]).filter(|job| job.is_dead_one_shot())
            && Rule::FilesReachRetries.applies_at(self.level)
            && owned.map(|member| member.job) == compared
            && let next = self.next_spec(spec, job)
            && next != *job.spec
            && self.essence(&next) == self.essence(&job.spec)
        {
            return (ApplyOutcome::Updated, compared);
        }
        let is_released = moved.is_some() && moved != compared;
        let is_same = owned.is_some_and(|member| member.definition == Some(self.essence(spec)));
        if !is_released && (is_same || self.missing_runs(spec).is_some_and(|(missing, _)| missing == 0)) {
            return (ApplyOutcome::Ended, compared);
        }
        let Some(job) = compared.map(|id| &self.jobs[&id]) else { return (ApplyOutcome::Created, None) };
        let is_pruned = self
            .members
            .get(&key)
            .is_some_and(|it| it.set.is_none() && it.declared_by.is_none() && Some(it.job) == compared);
        if !is_pruned && self.essence(&self.next_spec(spec, job)) == self.essence(&job.spec) {
            (ApplyOutcome::Ended, compared)
        } else if !job.active {
            (ApplyOutcome::Created, None)
        } else if job.has_active_run(|run| run.stop == Some(StopReason::Cancel)) {
            refused(ApplyRefusal::BeingCancelled)
        } else if !is_pruned || job.recurrence.is_none() {
            invalid()
        } else if spec.job_type() != job.spec.job_type() {
            refused(ApplyRefusal::TypeChangeWhileBusy)
        } else {
            (ApplyOutcome::Updated, compared)
        }
    }

    /// Whether the member's job is active, but belongs to another key now. `compared` is the job of the verdict.
    fn is_released(&self, key: &TaskKey, compared: Option<JobId>) -> bool {
        self.members.get(key).is_some_and(|it| {
            self.keys.get(key) != Some(&it.job)
                && compared != Some(it.job)
                && self.jobs.get(&it.job).is_some_and(|job| job.is_active() && !job.has_yielded_its_key())
        })
    }

    fn execute(&mut self, set: &JobSet, spec: &JobSpec, (verdict, is_released): (Verdict, bool)) -> Verdict {
        let (key, definition) = (key_of(spec), Some(self.essence(spec)));
        let missing = self.missing_runs(spec);
        let higher = missing.clone().filter(|(missing, _)| *missing == 0).map(|(_, earlier)| earlier);
        if verdict.0 == ApplyOutcome::Ended
            && let Some(member) = self.members.get_mut(&key)
            && member.set.is_some()
            && (member.definition == definition || higher.is_some())
            && !is_released
        {
            (member.set, member.definition) = (Some(set.clone()), higher.or(definition));
            member.has_count = Rule::RaisedCountContinues.applies_at(self.level);
            return verdict;
        }
        let member = self.members.get(&key).cloned();
        let predecessor = Predecessor {
            member: member.clone().filter(|_| !is_released),
            missing: missing.filter(|_| !is_released).map(|(missing, _)| missing),
            job: verdict.1.or(self.keys.get(&key).copied().filter(|id| self.jobs.contains_key(id))),
        };
        let is_kept = matches!(verdict.0, ApplyOutcome::Unchanged | ApplyOutcome::Ended);
        let (outcome, job) = match verdict {
            (ApplyOutcome::Updated, Some(id)) => self.update_member(id, spec, &predecessor),
            (outcome, Some(id)) => (outcome, id),
            (_, None) => (ApplyOutcome::Created, self.create_successor(spec, &predecessor)),
        };
        if let Some(other) = predecessor.member.as_ref().filter(|it| it.set.is_some() && it.job != job)
            && !is_kept
            && outcome == ApplyOutcome::Ended
            && !self.has_work_of(job, spec)
        {
            self.members.insert(key, Member { set: Some(set.clone()), ..other.clone() });
            return (outcome, Some(job));
        }
        let recorded = member.and_then(|member| member.final_progress);
        let final_progress = match is_kept {
            true => recorded,
            false => self.jobs[&job].final_progress.clone().or(recorded).filter(|it| it.job == job),
        };
        self.members.insert(
            key,
            Member {
                set: Some(set.clone()),
                job,
                revision: self.jobs[&job].revision,
                definition,
                has_count: Rule::RaisedCountContinues.applies_at(self.level),
                suspended_until: None,
                declared_by: None,
                final_progress,
            },
        );
        (outcome, Some(job))
    }

    fn has_work_of(&self, id: JobId, spec: &JobSpec) -> bool {
        let job = &self.jobs[&id];
        self.essence(&job.spec) == self.essence(&self.next_spec(spec, job))
    }

    fn inherited_from(&self, predecessor: &Predecessor, spec: &JobSpec) -> Option<Progress> {
        self.inherited_progress(predecessor.member.as_ref()?, spec)
    }

    fn is_used_up(&self, spec: &JobSpec, predecessor: &Predecessor) -> bool {
        let Schedule::Repeat(RepeatSchedule { count: Some(count), .. }) = spec.schedule else { return false };
        let progress = self.inherited_from(predecessor, spec);
        self.has_positions() && progress.map_or(predecessor.missing == Some(0), |it| it.used >= count)
    }

    fn create_successor(&mut self, spec: &JobSpec, predecessor: &Predecessor) -> JobId {
        let id = self.create(spec);
        if let (Some(progress), Schedule::Repeat(repeat)) =
            (self.inherited_from(predecessor, spec), &spec.schedule)
        {
            let recurrence = self.jobs.get_mut(&id).and_then(|job| job.recurrence.as_mut());
            recurrence.expect("the job was just created").resume(repeat, progress);
            self.coverage("position inherited");
        } else if predecessor.missing.is_some()
            || predecessor.job.is_some_and(|old| self.removes_count(old, id))
        {
            self.continue_count(id, predecessor.missing, predecessor.job);
        }
        assert!(self.jobs[&id].active || !self.has_positions(), "the created job {id} has nothing to run");
        id
    }

    /// If a changed definition differs from its member's work only in the count, returns the additional runs and that work.
    fn missing_runs(&self, spec: &JobSpec) -> Option<(u64, JobSpec)> {
        let Schedule::Repeat(new) = &spec.schedule else { return None };
        let member = self.members.get(&key_of(spec)).filter(|it| it.set.is_some())?;
        let applied = member
            .definition
            .clone()
            .filter(|it| *it != self.essence(spec) && Rule::RaisedCountContinues.applies_at(self.level))?;
        if let Some(Progress { used, .. }) = self.inherited_progress(member, spec) {
            let schedule = Schedule::Repeat(RepeatSchedule { count: Some(used), ..*new });
            return Some((new.count?.saturating_sub(used), JobSpec { schedule, ..self.essence(spec) }));
        }
        let job = self.jobs.get(&member.job).filter(|_| self.keys.get(&key_of(spec)) == Some(&member.job));
        let applied = member.has_count.then_some(applied);
        job.map(|job| self.essence(&job.spec)).into_iter().chain(applied).find_map(|earlier| {
            let Schedule::Repeat(old) = &earlier.schedule else { return None };
            let missing = new.count?.saturating_sub(old.count?);
            let is_same = (old.interval, old.first) == (new.interval, new.first)
                && earlier == JobSpec { schedule: earlier.schedule.clone(), ..self.essence(spec) };
            is_same.then_some((missing, earlier))
        })
    }

    fn removes_count(&self, old: JobId, new: JobId) -> bool {
        let [mut old, new] = [old, new].map(|id| self.essence(&self.jobs[&id].spec));
        let Schedule::Repeat(repeat) = &mut old.schedule else { return false };
        repeat.count.take().is_some()
            && Rule::NewBoundsKeepInterval.applies_at(self.level)
            && new == JobSpec { node_group: new.node_group.clone(), ..old }
    }

    fn continue_count(&mut self, id: JobId, missing: Option<u64>, earlier: Option<JobId>) {
        let ended = earlier
            .map(|earlier| self.ends.iter().find(|(_, job)| *job == earlier).map_or(self.now, |(at, _)| *at));
        let job = self.jobs.get_mut(&id).expect("the job was just created");
        if let Schedule::Repeat(repeat) = &job.spec.schedule
            && let Some(Recurrence { next: Upcoming::Interval { next, remaining, .. }, progress, .. }) =
                &mut job.recurrence
        {
            *remaining = missing;
            if let Some(progress) = progress {
                progress.used = repeat.count.zip(missing).map_or(0, |(count, missing)| count - missing);
            }
            *next = match (ended, repeat.first) {
                (None, _) => *next,
                (Some(ended), None) => (*next).max(ended + repeat.interval),
                (Some(ended), Some(_)) => repeat.advance_to(*next, ended + Millis::new(1)),
            };
        }
        self.end_job_if_done(id);
    }

    fn update_member(
        &mut self,
        id: JobId,
        spec: &JobSpec,
        predecessor: &Predecessor,
    ) -> (ApplyOutcome, JobId) {
        let job = &self.jobs[&id];
        let (old, next) = (Arc::clone(&job.spec), Arc::new(self.next_spec(spec, job)));
        if !job.active {
            self.next_id();
            self.revise(id, next);
        } else if !job.is_scheduled() {
            self.next_id();
            self.revise(id, next);
            let job = self.jobs.get_mut(&id).expect("the job is active");
            job.schedule_revision = job.revision;
            job.recurrence = Some(Recurrence::new(self.now, Upcoming::Stopped { restart: true }));
            if spec.is_periodic() {
                self.start_after(id, Some(&old));
            }
        } else if next.job_type() != old.job_type() {
            self.keys.remove(&key_of(&old));
            self.keys.insert(key_of(&next), id);
            self.replace(id, &next);
        } else {
            self.settle_before_update(id, &next);
            if !self.jobs[&id].active {
                // This job has run under the key since any earlier one was pruned while suspended.
                self.members.remove(&key_of(&next));
                return match self.has_work_of(id, spec) || self.is_used_up(&next, predecessor) {
                    true => (ApplyOutcome::Ended, id),
                    false => (ApplyOutcome::Created, self.create_successor(&next, predecessor)),
                };
            }
            self.next_id();
            self.revise(id, next);
        }
        (ApplyOutcome::Updated, id)
    }

    fn create(&mut self, spec: &JobSpec) -> JobId {
        let spec = Arc::new(spec.clone());
        let SubmitReply::Accepted(id) = self.submit(&spec) else { panic!("the task key must be free") };
        if let Some(until) = self.remembered_suspension(&key_of(&spec)) {
            self.pauses.jobs.extend((until < Timestamp::MAX).then_some((id, until)));
            // The line in the job log consumes an id.
            self.next_id();
            let job = self.jobs.get_mut(&id).expect("the job was just created");
            (job.suspended, job.next_number, job.runs) = (true, 0, Default::default());
            self.start(id);
        }
        id
    }

    /// Returns the end of the suspension with which a pruned job returns.
    pub(super) fn remembered_suspension(&self, key: &TaskKey) -> Option<Timestamp> {
        self.members.get(key)?.suspended_until.filter(|until| *until > self.now)
    }

    fn suspension_to_remember(&self, id: JobId) -> Option<Timestamp> {
        let keeps_end = Rule::PrunedSuspensionsKeepTheirEnd.applies_at(self.level);
        let until = if keeps_end { self.pauses.jobs.get(&id).copied() } else { None };
        self.jobs[&id].suspended.then_some(until.unwrap_or(Timestamp::MAX))
    }

    /// Returns the specification without the fields that the random test varies and that do not decide what runs.
    pub(super) fn essence(&self, spec: &JobSpec) -> JobSpec {
        let mut spec = JobSpec { on_conflict: OnConflict::Ignore, ..spec.clone() };
        spec.extension.description.clear();
        if self.level < COMPOSITION {
            return spec;
        }
        let JobSpec { node_group, task_id, kind, payload, params, schedule, .. } = spec;
        JobSpec { payload, params, schedule, ..JobSpec::new(node_group, task_id, kind) }
    }

    /// Whether the job's file declares other work than its only run has executed.
    pub(super) fn has_missed_applied_work(&self, id: RunId) -> bool {
        let Some((job, run)) = self.jobs.get(&id.job).zip(self.run(id)) else { return false };
        let work = |spec: &JobSpec| JobSpec { node_group: job.spec.node_group.clone(), ..self.essence(spec) };
        let (executed, newest) = (work(&run.spec), work(&job.spec));
        let mut members =
            [&job.spec, &run.spec].into_iter().filter_map(|spec| self.members.get(&key_of(spec)));
        let Some(member) = members.find(|it| it.set.is_some() && it.job == id.job) else { return false };
        let declared = member.definition.as_ref().map(work);
        Rule::AppliedWorkFollowsActiveRun.applies_at(self.level)
            && job.recurrence.is_none()
            && !run.manual
            && run.stop != Some(StopReason::Cancel)
            && newest != executed
            && declared
                .is_some_and(|work| work == newest || work != executed && member.revision > run.revision)
    }

    /// Returns the definition as the next revision of the job.
    fn next_spec(&self, spec: &JobSpec, job: &Job) -> JobSpec {
        let mut next = JobSpec { on_conflict: job.spec.on_conflict, ..spec.clone() };
        if let (Schedule::Repeat(new), Schedule::Repeat(old)) = (&mut next.schedule, &job.spec.schedule) {
            new.first = new.first.or(old.first.filter(|first| *first <= self.now));
        }
        next
    }

    /// Returns the job that was applied under this key, unless it has become a member under another key.
    fn applied_job(&self, key: &TaskKey) -> Option<JobId> {
        let id = self.members.get(key)?.job;
        let current = key_of(&self.jobs.get(&id)?.spec);
        (current == *key || self.members.get(&current).is_none_or(|member| member.job != id)).then_some(id)
    }

    pub(super) fn prune_jobs(&mut self, command: &PruneJobs) -> Reply {
        let jobs: Vec<Option<JobId>> = command.tasks.iter().map(|key| self.applied_job(key)).collect();
        let mut results = Vec::new();
        for (key, job) in command.tasks.iter().zip(jobs) {
            let member = self.members.get(key).filter(|it| it.set.as_ref() == Some(&command.set)).cloned();
            results.push(member.is_some());
            let Some(member) = member else { continue };
            self.coverage("pruned");
            self.members.remove(key);
            let suspended_until = if self.level >= COMPOSITION {
                job.and_then(|id| self.suspension_to_remember(id))
            } else {
                None
            };
            if let Some(id) = job
                && (self.end_schedule(id) || self.jobs[&id].spec.is_periodic())
            {
                self.members.insert(key.clone(), Member { set: None, suspended_until, ..member });
            }
        }
        Reply::Pruned(results)
    }

    pub(super) fn change_schedule_set(&mut self, command: &ChangeScheduleSet) -> Reply {
        Reply::Pruned(command.jobs.iter().map(|seen| self.change_declared(command, seen)).collect())
    }

    fn change_declared(&mut self, command: &ChangeScheduleSet, seen: &ScheduleRef) -> bool {
        let (key, id) = ((seen.node_group.clone(), seen.task_id.clone()), seen.job);
        let recurs = |job: &Job| {
            job.spec.is_periodic() && job.recurrence.as_ref().is_some_and(|it| !it.is_exhausted())
        };
        let Some(job) = self.jobs.get(&id).filter(|job| recurs(job) && job.revision == seen.revision) else {
            return false;
        };
        let member = self.members.get(&key).filter(|it| it.job == id);
        let is_in_files = self
            .members
            .iter()
            .any(|(at, it)| it.set.is_some() && (*at == key || member.is_none() && it.job == id));
        if is_in_files || self.keys.get(&key) != Some(&id) {
            return false;
        }
        let owner = member.and_then(|it| it.declared_by.clone());
        let is_owner = owner.as_ref().is_some_and(|it| it.set == command.set);
        let (definition, suspended) = (Some(self.essence(&job.spec)), self.suspension_to_remember(id));
        let (case, declared_by) = match command.change.clone() {
            MembershipChange::Join { prune_after } if is_owner || owner.is_none() => {
                ("schedule joined", Some(Declarer { set: command.set.clone(), prune_after }))
            }
            MembershipChange::Transfer(other) if is_owner => ("schedule transferred", Some(other)),
            MembershipChange::Prune { .. } if is_owner => {
                self.settle_all_due(id);
                if !(recurs(&self.jobs[&id]) && self.end_schedule(id)) {
                    return false;
                }
                ("schedule pruned", None)
            }
            _ => return false,
        };
        if declared_by == owner {
            return false;
        }
        self.coverage(case);
        let suspended_until = if declared_by.is_none() { suspended } else { None };
        self.members.insert(
            key,
            Member {
                set: None,
                job: id,
                revision: seen.revision,
                definition,
                has_count: false,
                suspended_until,
                declared_by,
                final_progress: None,
            },
        );
        true
    }

    /// Returns whether the job had a schedule left to end.
    fn end_schedule(&mut self, id: JobId) -> bool {
        self.settle_all_due(id);
        let now = self.now;
        let job = self.jobs.get_mut(&id).expect("the job was looked up above");
        let is_scheduled = job.is_scheduled();
        if let Some(recurrence) = &mut job.recurrence {
            if !is_scheduled || job.spec.one_shot_due(now) == Some(now) {
                return false;
            }
            recurrence.next = Upcoming::Stopped { restart: false };
            self.next_id();
            self.end_job_if_done(id);
            return true;
        }
        if !job.has_active_run(|run| run.executions == 0 && run.due > now) {
            return false;
        }
        job.revision = job.revision.max(2);
        self.cancel(&JobRef::Id(id));
        true
    }

    pub(super) fn delete_job(&mut self, operation: &JobOperation) -> Reply {
        let scheduled = self.find_job(&operation.job).filter(|id| self.jobs[id].is_scheduled());
        let reply = self.apply_operation(operation, Model::delete);
        if let Some(id) = scheduled.filter(|id| !self.jobs.contains_key(id)) {
            self.members.values_mut().filter(|it| it.job == id).for_each(|it| it.definition = None);
        }
        reply
    }

    pub(super) fn trigger_with(&mut self, operation: &JobOperation, overrides: &Arc<RunOverrides>) -> Reply {
        match self.apply_operation(operation, Model::trigger) {
            Reply::Operation(OperationReply::Triggered(run)) => {
                self.run_mut(run).expect("the run is ready").overrides = Some(Arc::clone(overrides));
                Reply::Operation(OperationReply::Triggered(run))
            }
            Reply::Operation(OperationReply::AlreadyReady(_) | OperationReply::AlreadyRunning(_)) => {
                Reply::Rejected(Rejection::InvalidOverrides(String::new()))
            }
            reply => reply,
        }
    }

    pub(super) fn set_target(&mut self, command: &SetTarget) -> Reply {
        Reply::Changed(match command.target {
            Some(_) => !self.targets.insert(command.name.clone()),
            None => self.targets.remove(&command.name),
        })
    }

    /// Runs after each command. Pushes get the overrides of their runs, and pruned members go with their jobs.
    pub(super) fn settle_job_sets(&mut self, reply: &mut Reply) {
        if let Reply::Dispatched(dispatched) = reply {
            for push in &mut dispatched.pushes {
                if let Some(overrides) = self.run(push.run).and_then(|run| run.overrides.clone()) {
                    push.spec = Arc::new(overrides.applied_to(&push.spec));
                    self.coverage("dispatched with overrides");
                }
            }
        }
        let jobs = &self.jobs;
        self.members.retain(|key, member| {
            member.set.is_some() || jobs.get(&member.job).is_some_and(|job| key_of(&job.spec) == *key)
        });
    }
}

fn key_of(spec: &JobSpec) -> TaskKey {
    (spec.node_group.clone(), spec.task_id.clone())
}
