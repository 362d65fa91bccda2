//! `raftsman job export`: writes the cluster's jobs as a job file.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::builder::NonEmptyStringValueParser;
use futures_util::{StreamExt as _, stream};
use raftsman_client::JobClient;
use raftsman_protocol::{Reason, pb};

use super::plan::{self, count};
use super::{FileFormat, SET_DEFAULT, write_jobs};
use crate::GlobalOptions;
use crate::common::failure::{CommandResult, Failure};
use crate::common::output::{Format, print_stderr, warn, write_raw};
use crate::common::pagination::page_size;

/// Lists omit the payload and the set, so each job is fetched. This many requests hide the network's latency.
const CONCURRENT_READS: usize = 32;

/// Write jobs as a job file for `raftsman apply`
///
/// Exports the active periodic jobs, or with --set all members of that set. Secret params are written as names
/// without values. Jobs of different sets are written as separate documents.
///
/// Examples:
///   raftsman job export -g reports
///   raftsman job export --owner data-team --file data-team.json
#[derive(Debug, clap::Args)]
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
    /// Write to this file. Default: standard output
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// File format. Default: json for a .json file or with -o json, otherwise yaml
    #[arg(long, value_enum, ignore_case = true)]
    format: Option<FileFormat>,
}

impl ExportArgs {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let ids = match &self.set {
            Some(set) => plan::members(&client, set).await?.into_iter().map(|member| member.job_id).collect(),
            None => self.active_ids(&client).await?,
        };
        let jobs = self.fetch(&client, ids).await?;
        let exported = count(jobs.len(), "job");
        let file = self.file.as_deref().filter(|path| path.as_os_str() != "-");
        let format = self.format.or(file.map(FileFormat::of_path)).unwrap_or(match global.output {
            Format::Json | Format::Jsonl => FileFormat::Json,
            Format::Table | Format::Wide | Format::Id => FileFormat::Yaml,
        });
        let text = documents(jobs, format);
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
}

/// Writes one document for each set, so that applying the file moves no job to another set. Jobs are ordered by node
/// group and task id.
fn documents(jobs: Vec<pb::StoredJob>, format: FileFormat) -> String {
    let mut sets = BTreeMap::<Option<String>, BTreeMap<(String, String), pb::JobDefinition>>::new();
    for job in jobs {
        let set = Some(job.job_set).filter(|set| !set.is_empty() && set != SET_DEFAULT);
        let spec = job.spec.unwrap_or_default();
        let key = (spec.node_group.clone(), spec.task_id.clone());
        let definition = pb::JobDefinition { job: Some(spec), stored_secret_params: job.secret_param_names };
        sets.entry(set).or_default().insert(key, definition);
    }
    if sets.is_empty() {
        return write_jobs(&[], None, format);
    }
    let documents = sets
        .into_iter()
        .map(|(set, jobs)| write_jobs(&Vec::from_iter(jobs.into_values()), set.as_deref(), format));
    documents.collect::<Vec<_>>().join(if format == FileFormat::Yaml { "---\n" } else { "" })
}
