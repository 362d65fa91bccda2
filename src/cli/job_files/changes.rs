//! Everything that one `apply` changes. All files are planned together, so neither their order nor their split into
//! sets and calls matters. `diff` shows this plan, and `apply` writes it.

mod step_defaults;

use std::collections::{BTreeMap, BTreeSet};

use raftsman_client::ClientError;
use raftsman_protocol::{Reason, RpcError, pb};

use super::SET_DEFAULT;
use super::cluster::Cluster;
use super::plan::{self, BATCH_JOBS_MAX, Obsolete, SetFlags, Step};
use super::read::JobFiles;
use super::resource_plan::{self, ResourceStep, Stored};
use super::resources::{Resource, ResourceId, contradictions};
use crate::common::failure::{CommandResult, Failure};
use crate::job::plan::{unexpected, warning_lines};

/// The number of sets that a warning names.
const NAMED_SETS_MAX: usize = 10;
/// The number of ended jobs whose revisions are searched for a rename. Each takes a call.
const RENAMES_SEARCHED_MAX: usize = 200;

#[derive(Default)]
pub(super) struct Changes<'a> {
    pub(super) steps: Vec<Step<'a>>,
    pub(super) pruned: Vec<Obsolete>,
    pub(super) resources: Vec<ResourceStep<'a>>,
    /// The gates and calendars that leave their sets.
    pub(super) pruned_resources: BTreeMap<ResourceId, String>,
    /// The refusals that the cluster's answers about the jobs do not contain.
    pub(super) conflicts: Vec<String>,
    /// The sets of the cluster that `--prune` leaves alone, because no file names them.
    other_sets: BTreeSet<String>,
    /// The gates and calendars that must change, but that the caller may not change.
    denied: Vec<ResourceId>,
    notes: Vec<String>,
    /// The parts of new work that cannot run as they are written.
    mistakes: Vec<String>,
    template: pb::ApplyJobsRequest,
}

impl<'a> Changes<'a> {
    /// Asks the cluster what would change. Refusals are part of the result.
    pub(super) async fn plan(
        cluster: &impl Cluster,
        files: &'a JobFiles,
        mut steps: Vec<Step<'a>>,
        flags: &SetFlags,
    ) -> Result<Changes<'a>, Failure> {
        let is_unknown = |name: &&String| steps.iter().all(|step| step.definition.job.task_id != **name);
        if let Some(name) = flags.allow_repeat.iter().flatten().find(is_unknown) {
            return Err(Failure::usage(
                "--allow-repeat",
                format!("names {name:?}, but the files have no job with that name"),
            ));
        }
        for step in &mut steps {
            step.request.allow_repeat = flags.allows_repeat_of(&step.definition.job.task_id);
        }
        // JobTrackers of 0.2.0 know only the request's field.
        let allow_repeat = flags.allow_repeat.as_ref().is_some_and(Vec::is_empty);
        let template =
            pb::ApplyJobsRequest { take_over: flags.take_over, allow_repeat, ..Default::default() };
        let mut it = Changes { steps, template, ..Changes::default() };
        let needs_stored = flags.prune || !files.resources.is_empty() || !it.declarations().is_empty();
        let stored = if needs_stored { Stored::read(cluster).await? } else { Stored::default() };
        let sets = it.sets_to_prune(cluster, files, (&stored, flags)).await?;
        let obsolete =
            stored.owners().filter(|(id, set)| sets.contains(*set) && !files.resources.contains_key(id));
        it.pruned_resources = obsolete.map(|(id, set)| (id.clone(), set.clone())).collect();
        for entry in files.resources.values() {
            let step = ResourceStep::plan(cluster, &stored, entry, &it.template).await?;
            it.conflicts.extend(step.refusal.iter().map(|problem| format!("{}: {problem}", entry.place)));
            it.resources.push(step);
        }
        it.limit_to_caller(cluster).await?;
        it.plan_jobs(cluster, &stored).await?;
        it.check_mistakes(files);
        it.check_renames(cluster, flags).await?;
        it.pruned = plan::obsolete(cluster, &it.steps, &sets).await?;
        let has_jobs: BTreeSet<&str> = it.steps.iter().map(Step::set).collect();
        let is_emptied =
            |job: &&Obsolete| files.named_sets.contains(&job.set) && !has_jobs.contains(&*job.set);
        match it.pruned.iter().find(is_emptied) {
            Some(job) if !flags.allow_empty => Err(plan::empty_set(&job.set)),
            _ => Ok(it),
        }
    }

    async fn sets_to_prune(
        &mut self,
        cluster: &impl Cluster,
        files: &JobFiles,
        (stored, flags): (&Stored, &SetFlags),
    ) -> Result<BTreeSet<String>, Failure> {
        if !flags.prune {
            return Ok(BTreeSet::new());
        }
        let mut sets = files.named_sets.clone();
        if flags.set.is_none() {
            let request = pb::ListJobSetRequest {
                job_set: SET_DEFAULT.into(),
                page_size: 1,
                list_job_sets: true,
                ..Default::default()
            };
            let all = cluster
                .list_job_set(request)
                .await?
                .job_sets
                .into_iter()
                .chain(stored.owners().map(|(_, set)| set.clone()));
            self.other_sets =
                all.filter(|set| !set.is_empty() && set != SET_DEFAULT && !sets.contains(set)).collect();
        }
        if flags.all_sets {
            sets.append(&mut self.other_sets);
        }
        Ok(sets)
    }

    /// Pruning leaves alone what is outside the caller's scope, and a matching entry joins its set only for an operator.
    async fn limit_to_caller(&mut self, cluster: &impl Cluster) -> CommandResult {
        if self.pruned_resources.is_empty() && !self.resources.iter().any(|step| step.needs_write) {
            return Ok(());
        }
        let caller = cluster.caller().await?;
        let is_in_scope = |id: &ResourceId| {
            let has_group =
                matches!(id, ResourceId::Gate { node_group, .. } if caller.node_groups.contains(node_group));
            caller.kinds.is_empty() && (caller.node_groups.is_empty() || has_group)
        };
        let is_operator = !caller.asked || caller.rights.contains(&i32::from(pb::Right::Operate));
        self.pruned_resources.retain(|id, _| is_in_scope(id));
        self.denied.extend(self.pruned_resources.keys().filter(|_| !is_operator).cloned());
        for step in &mut self.resources {
            let id = step.entry.resource.id();
            match step.outcome {
                _ if is_operator && is_in_scope(&id) => {}
                pb::ApplyOutcome::Unchanged => (step.needs_write, step.joined) = (false, false),
                _ => self.denied.push(id),
            }
        }
        Ok(())
    }

    /// Fails if the caller may not make all changes of gates and calendars.
    pub(super) fn check_rights(&self) -> CommandResult {
        let Some(id) = self.denied.first() else { return Ok(()) };
        let text = format!(
            "the token may not change or prune the {id}; that needs the operator role without a kind limit, and for a \
             calendar a token without a scope"
        );
        Err(ClientError::Refused(RpcError::not_applied(Reason::PermissionDenied, text)).into())
    }

    /// A mistake in work that the cluster already has is only reported, so that an unchanged file still applies.
    fn check_mistakes(&mut self, files: &JobFiles) {
        let of_jobs = self.steps.iter().map(|step| (step.has_new_work(), &step.definition.mistakes));
        let shared = (self.steps.iter().any(Step::has_new_work), &files.shared_mistakes);
        for (is_new, mistakes) in std::iter::once(shared).chain(of_jobs) {
            let lines = if is_new { &mut self.mistakes } else { &mut self.notes };
            lines.extend(mistakes.iter().cloned());
        }
    }

    /// Finds new jobs that duplicate a member of their set: after a rename across node groups, or a reverted one.
    async fn check_renames(&mut self, cluster: &impl Cluster, flags: &SetFlags) -> CommandResult {
        let is_new = |step: &&Step<'_>| {
            step.result.outcome() == pb::ApplyOutcome::Created && step.result.joined && !step.result.renamed
        };
        let created: Vec<&Step<'_>> = self.steps.iter().filter(is_new).collect();
        let sets: BTreeSet<String> = created.iter().map(|step| step.set().to_owned()).collect();
        let undefined = plan::obsolete(cluster, &self.steps, &sets).await?;
        for step in created.iter().filter(|step| !step.definition.options.renamed_from.is_empty()) {
            let old = &step.definition.options.renamed_from;
            if let Some(job) = undefined.iter().find(|job| job.set == step.set() && job.task.task_id == *old)
            {
                self.conflicts.push(format!(
                    "{}: renamed_from: job {old} is in node group {}, and a rename cannot move it; move it first with \
                     `raftsman job update`, or remove renamed_from to create a new job",
                    step.definition.place_of("renamed_from"), job.task.node_group
                ));
            }
        }
        for step in created.iter().filter(|step| !step.request.allow_repeat) {
            let job = &step.definition.job;
            let is_same =
                |old: &&Obsolete| old.is_active && old.set == step.set() && old.task.task_id == job.task_id;
            let Some(old) = undefined.iter().find(is_same) else { continue };
            let consequence = match job.schedule {
                Some(pb::job::Schedule::Cron(_)) if !flags.prune => "both would run; add --prune, or",
                Some(pb::job::Schedule::Repeat(_)) => "its interval would start again; to avoid that,",
                _ => continue,
            };
            self.conflicts.push(format!(
                "{}: job {} is active in node group {}, so {consequence} move it with `raftsman job update {} --move-to {}` \
                 before you apply; or confirm with --allow-repeat",
                step.definition.place_of("node_group"), job.task_id, old.task.node_group, old.job_id, job.node_group
            ));
        }
        for job in undefined.iter().filter(|job| !job.is_active).take(RENAMES_SEARCHED_MAX) {
            let changes =
                cluster.revisions(&job.job_id).await?.into_iter().flat_map(|revision| revision.changes);
            let former: Vec<String> =
                changes.filter(|it| it.field == "task_id").map(|it| it.before).collect();
            let mut definitions = created.iter().map(|step| step.definition);
            if let Some(again) = definitions
                .find(|it| it.job.node_group == job.task.node_group && former.contains(&it.job.task_id))
            {
                let lines = if flags.allows_repeat_of(&again.job.task_id) {
                    &mut self.notes
                } else {
                    &mut self.conflicts
                };
                lines.push(format!(
                    "{}: the ended job with this task id was renamed to {new}, so this is a new job that runs again; add \
                     `renamed_from: {new}` to undo the rename, or confirm with --allow-repeat",
                    again.place_of("task_id"), new = job.task.task_id
                ));
            }
        }
        Ok(())
    }

    /// Describes the pruned gates and calendars that still exist after [`Changes::write`].
    pub(super) async fn remaining_resources(&self, cluster: &impl Cluster) -> Result<Vec<String>, Failure> {
        let stored =
            if self.pruned_resources.is_empty() { Stored::default() } else { Stored::read(cluster).await? };
        let remaining = stored.owners().filter(|(id, _)| self.pruned_resources.contains_key(*id));
        Ok(remaining.map(|(id, _)| format!("the {id} has left its set but was not deleted, because it is in use or has an operator's limits")).collect())
    }

    async fn plan_jobs(&mut self, cluster: &impl Cluster, stored: &Stored) -> CommandResult {
        let template = self.dry_run_template(stored);
        self.share_declarations();
        plan::dry_run(cluster, &mut self.steps, &template).await?;
        // The results show which declarations belong to ended jobs.
        if self.share_declarations() {
            plan::dry_run(cluster, &mut self.steps, &template).await?;
        }
        plan::retry_with_placeholders(cluster, &mut self.steps, &template).await?;
        let kept = step_defaults::keep_started_workflows(cluster, &mut self.steps, &template).await?;
        self.notes.extend(kept.notes);
        self.conflicts.extend(kept.conflicts);
        let is_accepted = |step: &&Step<'_>| !step.has_ended() && step.result.refusal.is_none();
        for (id, line) in contradictions(self.steps.iter().filter(is_accepted).map(|step| step.definition)) {
            let assumed = template
                .assumed_gates
                .iter()
                .find(|gate| ResourceId::gate(&gate.node_group, &gate.name) == *id);
            // A pruned gate may be deleted, and the declarations then create it again.
            if assumed.or(stored.gates.get(id)).is_none_or(|gate| gate.declared)
                || self.pruned_resources.contains_key(id)
            {
                self.conflicts.push(format!("{line} [GATE_CONFLICT]"));
            }
        }
        Ok(())
    }

    /// Returns the template with the gates and calendars that [`Changes::write`] changes before the jobs.
    fn dry_run_template(&self, stored: &Stored) -> pb::ApplyJobsRequest {
        let mut template = self.template.clone();
        for step in self.resources.iter().filter(|step| step.needs_write) {
            match step.entry.resource.clone() {
                Resource::Gate(pb::GateDefinition { node_group, name, limits }) => {
                    template.assumed_gates.push(pb::Gate {
                        node_group,
                        name,
                        limits,
                        job_set: step.set().into(),
                        ..Default::default()
                    });
                }
                Resource::Calendar(mut calendar) => {
                    calendar.days.iter_mut().for_each(|day| day.name.clear());
                    template.assumed_calendars.push(calendar);
                }
            }
        }
        for gate in self.pruned_resources.keys().filter_map(|id| stored.gates.get(id)) {
            template.assumed_gates.push(pb::Gate {
                declared: !gate.overridden,
                job_set: String::new(),
                ..gate.clone()
            });
        }
        template
    }

    /// Chooses one declaration for each gate, regardless of the order of the files. An ended job is the last choice.
    fn declarations(&self) -> BTreeMap<&'a ResourceId, &'a pb::GateLimits> {
        let mut users: Vec<&Step<'a>> =
            self.steps.iter().filter(|step| !step.definition.uses.is_empty()).collect();
        users.sort_by_key(|step| {
            (!step.has_ended(), &step.definition.job.node_group, &step.definition.job.task_id)
        });
        let mut chosen = BTreeMap::new();
        for step in users {
            chosen
                .extend(step.definition.uses.iter().filter_map(|(id, limits)| Some((id, limits.as_ref()?))));
        }
        chosen
    }

    /// Gives each job the limits that other jobs declare for its gates. Returns whether that changed a request.
    fn share_declarations(&mut self) -> bool {
        let (declared, mut is_changed) = (self.declarations(), false);
        for step in &mut self.steps {
            let fallbacks =
                step.definition.uses.iter().filter(|(_, own)| own.is_none()).filter_map(|(id, _)| {
                    let ResourceId::Gate { node_group, name } = id.clone() else { return None };
                    Some(pb::GateDefinition {
                        node_group,
                        name,
                        limits: Some(pb::GateLimits::clone(declared.get(id)?)),
                    })
                });
            let before = std::mem::replace(&mut step.request.fallback_gates, fallbacks.collect());
            is_changed |= before != step.request.fallback_gates;
        }
        is_changed
    }

    pub(super) fn is_refused(&self) -> bool {
        !self.conflicts.is_empty()
            || !self.mistakes.is_empty()
            || self.steps.iter().any(|step| step.result.refusal.is_some())
    }

    /// Prints each refusal, and fails if there is one.
    pub(super) fn check_refusals(&self) -> CommandResult {
        plan::check_refusals(&self.steps, &self.mistakes, &self.conflicts)
    }

    /// Returns the warnings of a dry run.
    pub(super) fn warnings(&self) -> Vec<String> {
        self.warnings_with(|plan| warning_lines(Some(plan)).collect())
    }

    /// Returns the warnings of an apply, without those that are usual for one.
    pub(super) fn unexpected_warnings(&self) -> Vec<String> {
        self.warnings_with(|plan| warning_lines(unexpected(Some(plan)).as_ref()).collect())
    }

    fn warnings_with(&self, lines_of: impl Fn(&pb::Plan) -> Vec<String>) -> Vec<String> {
        let mut lines = self.notes.clone();
        for job in self.pruned.iter().filter(|job| job.is_active && job.is_declared_suspended) {
            lines.push(format!(
                "job {} is suspended by its file, so pruning can end its held runs, and stops a started workflow with \
                 its cleanup steps; to let them finish, resume it before you prune",
                job.task.task_id
            ));
        }
        for job in self.pruned.iter().filter(|job| job.stops_run && !job.is_declared_suspended) {
            lines.push(format!(
                "job {} is suspended, so pruning stops its started runs, and a workflow then runs its cleanup steps; to \
                 let them finish, resume it before you prune",
                job.task.task_id
            ));
        }
        for step in &self.resources {
            lines.extend(step.warning.iter().map(|text| format!("{}: {text}", step.entry.place)));
        }
        for step in &self.steps {
            let warnings = step.result.plan.as_ref().map(&lines_of).unwrap_or_default();
            lines.extend(warnings.iter().map(|text| format!("{}: {text}", step.definition.place_of(""))));
        }
        if !self.other_sets.is_empty() {
            let names: Vec<&str> = self.other_sets.iter().take(NAMED_SETS_MAX).map(String::as_str).collect();
            lines.push(format!(
                "--prune leaves {} alone that no file names ({}{}); give --set to compare only one set, or, only if \
                 these files define the whole cluster, add --all-sets to remove the others",
                plan::count(self.other_sets.len(), "job set"),
                names.join(", "),
                if names.len() < self.other_sets.len() { ", ..." } else { "" },
            ));
        }
        lines
    }

    /// Writes gates and calendars, then jobs, and then prunes. It stops if the cluster refuses a job.
    pub(super) async fn write(&mut self, cluster: &impl Cluster, reason: String) -> CommandResult {
        self.template.reason = reason;
        for step in self.resources.iter().filter(|step| step.needs_write) {
            step.write(cluster, &self.template).await?;
        }
        // A gate ignores declarations until it has left its set.
        let declared = self.declarations();
        let (early, late): (Vec<_>, Vec<_>) =
            self.pruned_resources.clone().into_iter().partition(|(id, _)| declared.contains_key(id));
        for (id, set) in early {
            resource_plan::prune(cluster, id, set).await?;
        }
        write_jobs(cluster, &mut self.steps, &self.template).await?;
        if self.is_refused() {
            return Ok(());
        }
        self.pruned = prune_jobs(cluster, std::mem::take(&mut self.pruned), &self.template.reason).await?;
        for (id, set) in late {
            resource_plan::prune(cluster, id, set).await?;
        }
        Ok(())
    }
}

/// Applies the definitions for which the dry run found something to write.
async fn write_jobs(
    cluster: &impl Cluster,
    steps: &mut [Step<'_>],
    template: &pb::ApplyJobsRequest,
) -> CommandResult {
    // A file that has caught up with a change made by hand is sent too, so that `diff` stops showing that change.
    let needs_write = |step: &Step<'_>| {
        step.result.needs_write
            || step.changes_job()
            || step.result.joined
            || !step.result.manual_revisions.is_empty()
    };
    // The dry run of a caller who may only read ignores secret values, so it cannot show that nothing differs. One
    // real call is therefore always made, which such a caller is denied. It adds no log entry.
    let mut pending: Vec<&mut Step<'_>> = if steps.iter().any(needs_write) {
        steps.iter_mut().filter(|step| needs_write(step)).collect()
    } else {
        steps.iter_mut().take(1).collect()
    };
    let progress = plan::progress_bar("applying", pending.len());
    let mut is_refused = false;
    while !pending.is_empty() && !is_refused {
        let (batch, request) = plan::next_batch(&mut pending, template);
        let mut response = cluster.apply_jobs(request).await?;
        // Another caller can have changed a job since the dry run.
        is_refused = response.results.iter().any(|result| result.refusal.is_some());
        // Only a dry run returns these details.
        for (result, step) in response.results.iter_mut().zip(&batch) {
            result.warnings.clone_from(&step.result.warnings);
            result.plan.clone_from(&step.result.plan);
            result.changes.clone_from(&step.result.changes);
            result.manual_revisions.clone_from(&step.result.manual_revisions);
        }
        progress.inc(batch.len() as u64);
        plan::record(batch, response)?;
    }
    progress.finish_and_clear();
    Ok(())
}

/// Removes jobs from their sets, and returns those that were still members.
async fn prune_jobs(
    cluster: &impl Cluster,
    jobs: Vec<Obsolete>,
    reason: &str,
) -> Result<Vec<Obsolete>, Failure> {
    let progress = plan::progress_bar("pruning", jobs.len());
    let (mut pending, mut pruned) = (jobs, Vec::new());
    while let Some(job_set) = pending.first().map(|job| job.set.clone()) {
        let length = pending.iter().take(BATCH_JOBS_MAX).take_while(|job| job.set == job_set).count();
        let batch: Vec<Obsolete> = pending.drain(..length).collect();
        let tasks = batch.iter().map(|job| job.task.clone()).collect();
        let request = pb::PruneJobsRequest { job_set, tasks, reason: reason.into(), idempotency: None };
        let response = cluster.prune_jobs(request).await?;
        pruned.extend(batch.into_iter().filter(|job| response.pruned.contains(&job.task)));
        progress.inc(length as u64);
    }
    Ok(pruned)
}
