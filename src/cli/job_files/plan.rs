//! The steps that `apply` and `diff` share: reading the files, resolving secrets, and asking the cluster what would change.

use std::collections::BTreeSet;
use std::path::PathBuf;

use indicatif::{ProgressBar, ProgressStyle};
use prost::Message as _;
use raftsman_domain::JobSet;
use raftsman_protocol::pb;

use super::SET_DEFAULT;
use super::cluster::Cluster;
use super::read::{Definition, JobFiles, place, read_paths};
use super::resources::ResourceId;
use super::variables::VariableFlags;
use crate::common::failure::Failure;
use crate::common::output::{print_stderr, warn};
use crate::common::pagination::page_size;

/// Half of the API's limits for one call, so that a batch does not delay other commands for long.
pub(super) const BATCH_JOBS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 2 << 20;
/// The days of assumed calendars and the fallback gates in one call. The API accepts 16,384 of each.
const BATCH_ENTRIES_MAX: usize = 10_000;

/// The flags that `apply` and `diff` share.
#[derive(Debug, Default, clap::Args)]
pub(super) struct SetFlags {
    /// Job set of the jobs. It must agree with `set` in the files. Default: `set` in each file, or else "default"
    #[arg(long, value_name = "NAME")]
    pub(super) set: Option<String>,
    /// Remove the jobs, gates and calendars of the set that the files no longer define. The set must be named
    #[arg(long)]
    pub(super) prune: bool,
    /// Let --prune remove all jobs of a set for which the files define no job
    #[arg(long, requires = "prune")]
    pub(super) allow_empty: bool,
    /// Let --prune also remove the cluster's sets that no file names, except "default"
    #[arg(long, requires = "prune", conflicts_with = "set")]
    pub(super) all_sets: bool,
    /// Move jobs, gates and calendars from other sets, and replace an operator's limits with those under `gates`
    #[arg(long)]
    pub(super) take_over: bool,
    /// Let edited jobs run again although they have ended or started; all of them, or those of --allow-repeat=NAME,NAME
    #[arg(long, value_name = "NAME", num_args = 0.., require_equals = true, value_delimiter = ',')]
    pub(super) allow_repeat: Option<Vec<String>>,

    #[command(flatten)]
    pub(super) variables: VariableFlags,
}

impl SetFlags {
    pub(super) fn allows_repeat_of(&self, task_id: &str) -> bool {
        self.allow_repeat
            .as_ref()
            .is_some_and(|names| names.is_empty() || names.iter().any(|name| name == task_id))
    }
}

impl SetFlags {
    /// Reads and validates the files without contacting the cluster.
    pub(super) fn read(&self, paths: &[PathBuf]) -> Result<JobFiles, Failure> {
        if let Some(set) = &self.set {
            JobSet::new(set.as_str()).map_err(|invalid| Failure::usage("--set", invalid.problem))?;
        }
        let mut variables = self.variables.read().map_err(|errors| invalid_files(&errors))?;
        let files = read_paths(paths, self.set.as_deref(), &mut variables);
        let mut files = files.map_err(|errors| {
            variables.mistakes().for_each(warn);
            invalid_files(&errors)
        })?;
        files.shared_mistakes.extend(variables.mistakes());
        if !self.prune {
            return Ok(files);
        }
        let of_resources = files.resources.values().map(|entry| entry.set.as_ref());
        let used: BTreeSet<Option<&String>> =
            files.definitions.iter().map(|found| found.set.as_ref()).chain(of_resources).collect();
        if files.named_sets.is_empty() || used.contains(&None) {
            return Err(Failure::usage(
                "--prune",
                "needs a named set; give --set, or write `set` in every file",
            ));
        }
        if let Some(empty) =
            files.named_sets.iter().find(|set| !self.allow_empty && !used.contains(&Some(set)))
        {
            return Err(empty_set(empty));
        }
        Ok(files)
    }
}

pub(super) fn empty_set(set: &str) -> Failure {
    let problem = format!(
        "the files define no job of the set {set:?}; check the path, or add --allow-empty to remove all of its jobs"
    );
    Failure::usage("--prune", problem)
}

/// Prints the errors in the form that editors and CI systems link to the file.
pub(super) fn invalid_files(errors: &[String]) -> Failure {
    errors.iter().for_each(print_stderr);
    Failure::usage(
        "--file",
        format!("the job files have {}; correct the lines above", count(errors.len(), "error")),
    )
}

pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// One definition on its way to the cluster.
#[derive(Clone)]
pub(super) struct Step<'a> {
    pub(super) definition: &'a Definition,
    /// The definition with its secret values.
    pub(super) request: pb::JobDefinition,
    /// The names of the secrets whose values could not be read.
    unavailable: Vec<String>,
    /// The cluster's latest answer.
    pub(super) result: pb::ApplyResult,
}

impl Step<'_> {
    pub(super) fn set(&self) -> &str {
        self.definition.set.as_deref().unwrap_or(SET_DEFAULT)
    }

    /// Returns whether a job that exists becomes a member of the set.
    pub(super) fn joins_set(&self) -> bool {
        self.result.joined && self.result.outcome() != pb::ApplyOutcome::Created
    }

    pub(super) fn changes_job(&self) -> bool {
        matches!(self.result.outcome(), pb::ApplyOutcome::Created | pb::ApplyOutcome::Updated)
            || self.restores_gate()
            || self.result.renamed
    }

    /// Whether the definition would store input or steps that the cluster does not have yet.
    pub(super) fn has_new_work(&self) -> bool {
        let is_work = |change: &pb::FieldChange| {
            ["payload", "steps", "gate"].iter().any(|it| change.field.starts_with(it))
        };
        match self.result.outcome() {
            pb::ApplyOutcome::Updated => self.result.changes.iter().any(is_work),
            outcome => matches!(outcome, pb::ApplyOutcome::Created | pb::ApplyOutcome::Refused),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.result.outcome() == pb::ApplyOutcome::Ended
    }

    /// Whether the job is unchanged, but a gate that it declares is missing or has other limits.
    pub(super) fn restores_gate(&self) -> bool {
        self.result.outcome() == pb::ApplyOutcome::Unchanged && !self.result.changes.is_empty()
    }
}

/// What to do about a secret whose value cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingSecret {
    Fail,
    KeepStored,
}

/// Resolves the secrets of all definitions, and orders the definitions by set.
pub(super) fn steps(files: &JobFiles, missing: MissingSecret) -> Result<Vec<Step<'_>>, Failure> {
    let (mut steps, mut problems) = (Vec::new(), BTreeSet::new());
    for definition in &files.definitions {
        let (mut job, mut stored_secret_params) = (definition.job.clone(), Vec::new());
        let mut unavailable = Vec::new();
        for secret in &definition.secrets {
            let value = secret.value(&definition.path).unwrap_or_else(|problem| {
                let place = place(&definition.path, secret.at);
                unavailable.push(secret.name.clone());
                problems.insert(format!("{place}: secret_params.{}: {problem}", secret.name));
                None
            });
            if let Some(value) = value {
                job.secret_params.insert(secret.name.clone(), value);
            } else {
                stored_secret_params.push(secret.name.clone());
            }
        }
        let request =
            pb::JobDefinition { job: Some(job), stored_secret_params, ..definition.options.clone() };
        steps.push(Step { definition, request, unavailable, result: pb::ApplyResult::default() });
    }
    if missing == MissingSecret::Fail && !problems.is_empty() {
        return Err(invalid_files(&Vec::from_iter(problems)));
    }
    for line in problems {
        warn(format_args!("{line}; assuming that the stored value is kept"));
    }
    steps.sort_by(|left, right| left.set().cmp(right.set()));
    Ok(steps)
}

/// Runs the steps as a dry run and records the results, including refusals.
pub(super) async fn dry_run(
    cluster: &impl Cluster,
    steps: &mut [Step<'_>],
    template: &pb::ApplyJobsRequest,
) -> Result<(), Failure> {
    dry_run_of(cluster, steps.iter_mut().collect(), template).await
}

/// Repeats the dry run of refused jobs with placeholders for their unavailable secrets. A new job has no stored value
/// to keep, but a pull request that adds one must show a difference and not an error.
pub(super) async fn retry_with_placeholders(
    cluster: &impl Cluster,
    steps: &mut [Step<'_>],
    template: &pb::ApplyJobsRequest,
) -> Result<(), Failure> {
    let mut pending = Vec::new();
    for step in steps.iter_mut().filter(|step| step.result.refusal.is_some() && !step.unavailable.is_empty())
    {
        step.request.stored_secret_params.retain(|name| !step.unavailable.contains(name));
        let placeholders = step.unavailable.iter().map(|name| (name.clone(), "unknown".to_owned()));
        step.request.job.get_or_insert_default().secret_params.extend(placeholders);
        pending.push(step);
    }
    dry_run_of(cluster, pending, template).await
}

async fn dry_run_of(
    cluster: &impl Cluster,
    mut pending: Vec<&mut Step<'_>>,
    template: &pb::ApplyJobsRequest,
) -> Result<(), Failure> {
    let progress = progress_bar("comparing", pending.len());
    while !pending.is_empty() {
        let (batch, request) = next_batch(&mut pending, template);
        let request = pb::ApplyJobsRequest { dry_run: true, ..request };
        let response = cluster.apply_jobs(request).await?;
        progress.inc(batch.len() as u64);
        record(batch, response)?;
    }
    Ok(())
}

/// Removes the steps for one call from the front of `pending`, and returns them with their request. Of the
/// template's assumptions, the request has those that its jobs use.
pub(super) fn next_batch<'s, 'a>(
    pending: &mut Vec<&'s mut Step<'a>>,
    template: &pb::ApplyJobsRequest,
) -> (Vec<&'s mut Step<'a>>, pb::ApplyJobsRequest) {
    let job_set = pending.first().map(|step| step.set().to_owned()).unwrap_or_default();
    let (mut jobs, mut bytes, mut entries, mut used) = (Vec::new(), 0, 0, BTreeSet::new());
    let calendar = |id: &ResourceId| {
        template
            .assumed_calendars
            .iter()
            .find(|it| matches!(id, ResourceId::Calendar { name } if *name == it.name))
    };
    for step in pending.iter().take(BATCH_JOBS_MAX) {
        let added = step.definition.uses.keys().filter(|id| !used.contains(id)).filter_map(calendar);
        entries +=
            step.request.fallback_gates.len() + added.map(|calendar| calendar.days.len()).sum::<usize>();
        bytes += step.request.encoded_len();
        if !jobs.is_empty()
            && (bytes > BATCH_BYTES_MAX || entries > BATCH_ENTRIES_MAX || step.set() != job_set)
        {
            break;
        }
        used.extend(step.definition.uses.keys());
        jobs.push(step.request.clone());
    }
    let is_used = |gate: &&pb::Gate| used.contains(&ResourceId::gate(&gate.node_group, &gate.name));
    let assumed_gates = template.assumed_gates.iter().filter(is_used).cloned().collect();
    let assumed_calendars = used.into_iter().filter_map(calendar).cloned().collect();
    let batch = pending.drain(..jobs.len()).collect();
    (batch, pb::ApplyJobsRequest { job_set, jobs, assumed_gates, assumed_calendars, ..template.clone() })
}

pub(super) fn record(batch: Vec<&mut Step<'_>>, response: pb::ApplyJobsResponse) -> Result<(), Failure> {
    if response.results.len() != batch.len() {
        let (results, jobs) = (response.results.len(), batch.len());
        return Err(anyhow::anyhow!("the cluster returned {results} results for {jobs} jobs").into());
    }
    for (step, result) in batch.into_iter().zip(response.results) {
        step.result = result;
    }
    Ok(())
}

/// Prints each refusal at the line of its field, and fails if there is one.
pub(super) fn check_refusals(
    steps: &[Step<'_>],
    mistakes: &[String],
    conflicts: &[String],
) -> Result<(), Failure> {
    let (mut lines, mut is_conflict) = ([mistakes, conflicts].concat(), !conflicts.is_empty());
    for step in steps {
        let Some(refusal) = &step.result.refusal else { continue };
        is_conflict |= refusal.reason != "INVALID_ARGUMENT";
        if refusal.violations.is_empty() {
            lines.push(format!("{}: {} [{}]", step.definition.place_of(""), refusal.message, refusal.reason));
        }
        for violation in &refusal.violations {
            let field = violation.field.as_str();
            let field = field
                .strip_prefix("jobs[")
                .and_then(|rest| rest.split_once("]."))
                .map_or(field, |parts| parts.1);
            let field =
                field.strip_prefix("job.").unwrap_or(field).replace("stored_secret_params", "secret_params");
            lines.push(format!("{}: {field}: {}", step.definition.place_of(&field), violation.problem));
        }
    }
    if lines.is_empty() {
        return Ok(());
    }
    if !is_conflict {
        return Err(invalid_files(&lines));
    }
    lines.iter().for_each(print_stderr);
    Err(Failure::Conflict(
        "the cluster refused the jobs above; follow their advice and run the command again".into(),
    ))
}

/// A member of a set that the files no longer define.
pub(super) struct Obsolete {
    pub(super) set: String,
    pub(super) task: pb::TaskKey,
    pub(super) job_id: String,
    pub(super) is_active: bool,
    pub(super) is_declared_suspended: bool,
    pub(super) stops_run: bool,
}

/// Returns the jobs that `--prune` removes, ordered by set.
pub(super) async fn obsolete(
    cluster: &impl Cluster,
    steps: &[Step<'_>],
    sets: &BTreeSet<String>,
) -> Result<Vec<Obsolete>, Failure> {
    let mut defined = BTreeSet::new();
    for Step { definition, result, .. } in steps {
        let group = definition.job.node_group.as_str();
        defined.insert((group, definition.job.task_id.as_str()));
        defined.extend(result.renamed.then_some((group, definition.options.renamed_from.as_str())));
    }
    let mut found = Vec::new();
    for set in sets {
        for member in members(cluster, set).await? {
            let task = member.task.unwrap_or_default();
            if !defined.contains(&(task.node_group.as_str(), task.task_id.as_str())) {
                found.push(Obsolete {
                    set: set.clone(),
                    task,
                    job_id: member.job_id,
                    is_active: member.active,
                    is_declared_suspended: member.declared_suspended,
                    stops_run: member.prune_stops_run,
                });
            }
        }
    }
    Ok(found)
}

pub(super) async fn members(cluster: &impl Cluster, set: &str) -> Result<Vec<pb::JobSetMember>, Failure> {
    let mut members = Vec::new();
    let collect = |member| {
        members.push(member);
        Ok(())
    };
    visit_members(cluster, set, collect).await?;
    Ok(members)
}

/// Passes each member of a set to `visit`, and holds only one page of them.
pub(super) async fn visit_members(
    cluster: &impl Cluster,
    set: &str,
    mut visit: impl FnMut(pb::JobSetMember) -> std::io::Result<()>,
) -> Result<(), Failure> {
    let mut request =
        pb::ListJobSetRequest { job_set: set.into(), page_size: page_size(0, 0), ..Default::default() };
    loop {
        let page = cluster.list_job_set(request.clone()).await?;
        page.members.into_iter().try_for_each(&mut visit)?;
        if page.next_page_token.is_empty() {
            return Ok(());
        }
        request.page_token = page.next_page_token;
    }
}

/// Returns a bar that appears on a terminal if the work takes several calls, and disappears when it is dropped.
pub(super) fn progress_bar(activity: &'static str, jobs: usize) -> ProgressBar {
    if jobs <= BATCH_JOBS_MAX {
        return ProgressBar::hidden();
    }
    let style =
        ProgressStyle::with_template("{msg} {bar:40} {pos}/{len} jobs").expect("the template is valid");
    ProgressBar::new(jobs as u64).with_style(style).with_message(activity)
}
