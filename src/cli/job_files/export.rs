//! `raftsman job export`: writes the cluster's jobs as a job file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::Context as _;
use clap::builder::NonEmptyStringValueParser;
use futures_util::{StreamExt as _, stream};
use raftsman_client::JobClient;
use raftsman_protocol::{Reason, pb};

use super::cluster::Cluster;
use super::plan::{self, COMPOSITION_LEVEL, count};
use super::resource_plan::Stored;
use super::resources::{self, Resource, ResourceId};
use super::write::write_set;
use super::{FileFormat, Form, SET_DEFAULT, Style, write_jobs};
use crate::GlobalOptions;
use crate::common::failure::{CommandResult, Failure};
use crate::common::output::{Format, print_stderr, warn, write_raw};
use crate::common::pagination::page_size;

/// Lists omit the payload and the set, so each job is fetched. This many requests hide the network's latency.
const CONCURRENT_READS: usize = 32;

/// Write jobs as a job file for `raftsman apply`
///
/// Exports the active periodic jobs, or with --set all members of that set. Secret params are written as names
/// without values. Jobs of different sets are written as separate documents, with the gates and calendars of each set.
///
/// Examples:
///   raftsman job export -g reports --short
///   raftsman job export --owner data-team --file data-team.json
#[derive(Debug, Default, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ExportArgs {
    /// Only jobs of this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only members of this job set, including one-shot and ended jobs
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    set: Option<String>,
    /// Only jobs with this owner
    #[arg(long, value_name = "OWNER", value_parser = NonEmptyStringValueParser::new())]
    owner: Option<String>,
    /// Only jobs with this tag (repeatable; a job must have all of them)
    #[arg(long = "tag", value_name = "TAG", value_parser = NonEmptyStringValueParser::new())]
    tags: Vec<String>,
    /// Only jobs with this task id, including active one-shot jobs
    #[arg(long, value_name = "ID")]
    task_id: Option<String>,
    /// Also export active one-shot jobs
    #[arg(long)]
    one_shot: bool,
    /// Also export the gates and calendars that the jobs use and that no set owns
    #[arg(long)]
    dependencies: bool,
    /// Write to this file. Default: standard output
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// File format. Default: json for a .json file or with -o json, otherwise yaml
    #[arg(long, value_enum, ignore_case = true)]
    format: Option<FileFormat>,
    /// Write the short form (name, cron, command and so on) wherever that gives the same job
    #[arg(long)]
    short: bool,
}

impl ExportArgs {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let ids = match &self.set {
            Some(set) => plan::members(&client, set).await?.into_iter().map(|member| member.job_id).collect(),
            None => self.active_ids(&client).await?,
        };
        let jobs = without_pruned(&client, self.fetch(&client, ids).await?).await;
        let exported = count(jobs.len(), "job");
        let file = self.file.as_deref().filter(|path| path.as_os_str() != "-");
        let format = self.format.or(file.map(FileFormat::of_path)).unwrap_or(match global.output {
            Format::Json | Format::Jsonl => FileFormat::Json,
            Format::Table | Format::Wide | Format::Id => FileFormat::Yaml,
        });
        let (text, warnings) = self.documents(&client, jobs, format).await?;
        warnings.iter().for_each(warn);
        match file {
            Some(path) => {
                std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?
            }
            None => write_raw(text.as_bytes())?,
        }
        print_stderr(format_args!("exported {exported}"));
        Ok(())
    }

    async fn active_ids(&self, client: &JobClient) -> Result<Vec<String>, Failure> {
        use pb::JobState::{Executing, Ready, Suspended, Waiting};
        let types = match self.one_shot || self.task_id.is_some() {
            true => vec![pb::JobType::Unspecified],
            false => vec![pb::JobType::Cron, pb::JobType::Repeat],
        };
        let mut ids = Vec::new();
        for job_type in types {
            let mut request = pb::ListJobsRequest {
                node_group: self.node_group.clone().unwrap_or_default(),
                task_id: self.task_id.clone().unwrap_or_default(),
                states: [Waiting, Ready, Executing, Suspended].map(i32::from).to_vec(),
                job_type: job_type.into(),
                page_size: page_size(0, 0),
                ..Default::default()
            };
            loop {
                let page = client.list_jobs(request.clone()).await?;
                let selected = page.jobs.into_iter().filter(|job| !job.cancel_requested && self.matches(job));
                ids.extend(selected.map(|job| job.job_id));
                if page.next_page_token.is_empty() {
                    break;
                }
                request.page_token = page.next_page_token;
            }
        }
        Ok(ids)
    }

    async fn fetch(&self, client: &JobClient, ids: Vec<String>) -> Result<Vec<pb::StoredJob>, Failure> {
        let progress = plan::progress_bar("exporting", ids.len());
        let mut responses = stream::iter(ids)
            .map(|id| {
                let target = Some(pb::get_job_request::Target::JobId(id));
                client.get_job(pb::GetJobRequest { target, ..Default::default() })
            })
            .buffered(CONCURRENT_READS);
        let (mut jobs, mut removed) = (Vec::new(), 0);
        while let Some(response) = responses.next().await {
            match response {
                Ok(response) => jobs.extend(response.job.filter(|job| self.matches(job))),
                // Retention removes ended jobs, even if they are members of a set.
                Err(error) if error.reason() == Some(Reason::JobNotFound) => removed += 1,
                Err(error) => return Err(error.into()),
            }
            progress.inc(1);
        }
        progress.finish_and_clear();
        if let Some(set) = &self.set {
            // A member that was moved to another node group by hand does not name its set.
            jobs.iter_mut().for_each(|job| job.job_set.clone_from(set));
            if removed > 0 {
                warn(format_args!(
                    "the export omits {} of the set that retention or `job delete` has removed",
                    count(removed, "job")
                ));
            }
        }
        Ok(jobs)
    }

    fn matches(&self, job: &pb::StoredJob) -> bool {
        let is =
            |filter: &Option<String>, value: &String| filter.as_ref().is_none_or(|wanted| wanted == value);
        // The children of workflows and backfills have no definition that could be applied.
        let is_backfill = |step: &pb::Step| matches!(step.fan_out, Some(pb::step::FanOut::PlannedTimes(_)));
        job.spec.as_ref().is_some_and(|spec| {
            job.parent.is_none()
                && !spec.steps.iter().any(is_backfill)
                && is(&self.node_group, &spec.node_group)
                && is(&self.task_id, &spec.task_id)
                && is(&self.owner, &spec.owner)
                && self.tags.iter().all(|tag| spec.tags.contains(tag))
        })
    }

    /// Writes one document for each set, so that applying the file moves nothing to another set. Also returns warnings.
    pub(super) async fn documents(
        &self,
        cluster: &impl Cluster,
        mut jobs: Vec<pb::StoredJob>,
        format: FileFormat,
    ) -> Result<(String, Vec<String>), Failure> {
        let stored = Stored::read(cluster).await?;
        // Applying a cancelled on-demand job would restore it.
        jobs.retain(|job| job.end_time.is_none() || !job.spec.as_ref().is_some_and(pb::Job::on_demand));
        let mut warnings = refresh_declarations(cluster, &stored, &mut jobs).await;
        let suspended = declared_suspended(cluster, &jobs).await?;
        let restarted = restart_warnings(&jobs, &suspended);
        let named = |set: &str| Some(set.to_owned()).filter(|set| !set.is_empty() && set != SET_DEFAULT);
        let (mut sets, mut used) = (BTreeMap::<Option<String>, Document>::new(), BTreeSet::new());
        for job in jobs {
            let mut spec = job.spec.unwrap_or_default();
            used.extend(resources::uses(&mut spec).into_keys());
            let key = (spec.node_group.clone(), spec.task_id.clone());
            let definition = pb::JobDefinition {
                job: Some(spec),
                stored_secret_params: job.secret_param_names,
                suspended: job.suspend_time.is_some() && suspended.contains(&job.job_id),
                ..Default::default()
            };
            sets.entry(named(&job.job_set)).or_default().jobs.insert(key, definition);
        }
        for (id, owner) in stored.owners().filter(|(id, owner)| self.includes(id, owner, &used)) {
            let set = named(self.set.as_ref().filter(|_| owner.is_empty()).unwrap_or(owner));
            if !owner.is_empty() && stored.gates.get(id).is_some_and(|gate| gate.overridden) {
                warnings.push(format!(
                    "the {id} is exported with an operator's limits, not with those of its files"
                ));
            }
            let resource = stored.get(cluster, id).await?.map(|(resource, _)| resource);
            sets.entry(set).or_default().resources.extend(resource);
        }
        warnings.extend(restarted);
        if sets.is_empty() {
            return Ok((write_jobs(&[], None, format), warnings));
        }
        let style = Style { format, form: if self.short { Form::Short } else { Form::Long } };
        let documents = sets.into_iter().map(|(set, it)| {
            write_set(&Vec::from_iter(it.jobs.into_values()), &it.resources, set.as_deref(), style)
        });
        Ok((
            documents.collect::<Vec<_>>().join(if format == FileFormat::Yaml { "---\n" } else { "" }),
            warnings,
        ))
    }

    /// An export of some of a set's jobs has only the gates and calendars that those jobs use.
    fn includes(&self, id: &ResourceId, owner: &String, used: &BTreeSet<ResourceId>) -> bool {
        let is_owned = !owner.is_empty() && self.set.as_ref().is_none_or(|set| set == owner);
        let is_whole = self.node_group.is_none()
            && self.owner.is_none()
            && self.task_id.is_none()
            && self.tags.is_empty();
        if used.contains(id) {
            is_owned || self.dependencies && owner.is_empty()
        } else {
            is_owned && is_whole
        }
    }
}

#[derive(Default)]
struct Document {
    /// Ordered by node group and task id.
    jobs: BTreeMap<(String, String), pb::JobDefinition>,
    resources: Vec<Resource>,
}

/// Omits the pruned jobs whose last runs are still finishing, because applying them would restart their schedules. Only
/// a dry run tells them from other jobs without a next time. If it is denied, the job is exported.
pub(super) async fn without_pruned(cluster: &impl Cluster, jobs: Vec<pb::StoredJob>) -> Vec<pb::StoredJob> {
    let mut kept = Vec::new();
    for job in jobs {
        let is_periodic = matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat);
        if is_periodic && job.job_set.is_empty() && job.next_time.is_none() && job.run.is_some() {
            let jobs = vec![pb::JobDefinition {
                job: job.spec.clone(),
                stored_secret_params: job.secret_param_names.clone(),
                ..Default::default()
            }];
            let request = pb::ApplyJobsRequest {
                job_set: SET_DEFAULT.into(),
                jobs,
                dry_run: true,
                ..Default::default()
            };
            let restarts = |it: &pb::ApplyResult| {
                it.outcome() == pb::ApplyOutcome::Updated && it.revision == job.revision
            };
            if cluster.apply_jobs(request).await.is_ok_and(|response| response.results.iter().any(restarts)) {
                continue;
            }
        }
        kept.push(job);
    }
    kept
}

/// Replaces each declaration that a later one has superseded, so that applying the export leaves the gate as it is.
async fn refresh_declarations(
    cluster: &impl Cluster,
    stored: &Stored,
    jobs: &mut [pb::StoredJob],
) -> Vec<String> {
    let (mut of_deleted_gates, mut outdated) = (BTreeMap::new(), Vec::new());
    let gates = jobs.iter_mut().filter_map(|job| job.spec.as_mut()).flat_map(resources::gates_of);
    for (id, gate) in gates.filter(|(_, gate)| gate.limits.is_some()) {
        let current = match stored.gates.get(&id) {
            Some(current) if current.declared => &current.limits,
            Some(_) => continue,
            None => &*of_deleted_gates.entry(id.clone()).or_insert_with(|| gate.limits.clone()),
        };
        if gate.limits != *current {
            outdated.push((id, gate, current.clone()));
        }
    }
    // An older cluster takes other limits for new work, and would repeat a job that has ended.
    let is_safe = outdated.is_empty() || cluster.has_level(COMPOSITION_LEVEL).await;
    let advice =
        if is_safe { "the export has the current ones" } else { "correct them before you apply the export" };
    let mut warnings = BTreeSet::new();
    for (id, gate, current) in outdated {
        warnings.insert(format!("some jobs declare outdated limits for {id}; {advice}"));
        if is_safe {
            gate.limits = current;
        }
    }
    Vec::from_iter(warnings)
}

/// Names the stopped jobs whose state a job file does not record. `declared` has the ids of those that their files suspend.
fn restart_warnings(jobs: &[pb::StoredJob], declared: &BTreeSet<String>) -> Vec<String> {
    let warning = |job: &pb::StoredJob| {
        let state = match job.suspend_time {
            Some(_) if declared.contains(&job.job_id) => return None,
            Some(_) => "was suspended manually",
            None if job.end_time.is_some() || job.cancel_requested => "has ended or was cancelled",
            None => return None,
        };
        let pb::Job { node_group, task_id, .. } = job.spec.as_ref()?;
        Some(format!(
            "job {node_group}/{task_id} {state}, but applying the export to another cluster starts it again; remove it from \
             the file, or add `suspended: true`"
        ))
    };
    jobs.iter().filter_map(warning).collect()
}

/// Returns the ids of the jobs that their files suspend. Exporting a manual suspension would make it permanent.
async fn declared_suspended(
    cluster: &impl Cluster,
    jobs: &[pb::StoredJob],
) -> Result<BTreeSet<String>, Failure> {
    let suspended = jobs.iter().filter(|job| job.suspend_time.is_some() && !job.job_set.is_empty());
    let mut ids = BTreeSet::new();
    for set in suspended.map(|job| &job.job_set).collect::<BTreeSet<_>>() {
        let members = plan::members(cluster, set).await?.into_iter();
        ids.extend(members.filter(|member| member.declared_suspended).map(|member| member.job_id));
    }
    Ok(ids)
}
