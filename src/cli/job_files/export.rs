//! `raftsman job export`: writes the cluster's jobs as a job file.
//!
//! The ids, the jobs and the text each pass through a spool, so the memory does not grow with the number of jobs. Nothing is
//! written before all reads have succeeded, because `apply --prune` would end the jobs that a partial export lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::path::PathBuf;

use anyhow::Context as _;
use clap::builder::NonEmptyStringValueParser;
use futures_util::{StreamExt as _, stream};
use prost::Message;
use raftsman_client::JobClient;
use raftsman_protocol::{Reason, pb};

use super::cluster::Cluster;
use super::plan::{self, count};
use super::resource_plan::Stored;
use super::resources::{self, Resource, ResourceId};
use super::write::SetWriter;
use super::{FileFormat, Form, SET_DEFAULT, Style};
use crate::GlobalOptions;
use crate::common::failure::{CommandResult, Failure};
use crate::common::output::spool::{SortedSpool, Spool};
use crate::common::output::whole_file::replace_file;
use crate::common::output::{Format, print_stderr, warn};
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
        let (mut ids, mut total) = (Spool::default(), 0);
        let mut add_id = |id: &str| {
            total += 1;
            ids.push(id.as_bytes())
        };
        match &self.set {
            Some(set) => plan::visit_members(&client, set, |member| add_id(&member.job_id)).await?,
            None => self.visit_active_ids(&client, add_id).await?,
        }
        let (jobs, exported) = self.fetch(&client, &ids, total).await?;
        let file = self.file.as_deref().filter(|path| path.as_os_str() != "-");
        let format = self.format.or(file.map(FileFormat::of_path)).unwrap_or(match global.output {
            Format::Json | Format::Jsonl => FileFormat::Json,
            Format::Table | Format::Wide | Format::Id => FileFormat::Yaml,
        });
        let Export { text, warnings } = self.documents(&client, &jobs, format).await?;
        for warning in warnings.records() {
            warn(String::from_utf8_lossy(&warning?));
        }
        match file {
            Some(path) => replace_file(path, || text.reader())
                .with_context(|| format!("cannot write {}", path.display()))?,
            None => {
                let mut out = io::stdout().lock();
                io::copy(&mut text.reader(), &mut out)?;
                out.flush()?;
            }
        }
        print_stderr(format_args!("exported {}", count(exported, "job")));
        Ok(())
    }

    async fn visit_active_ids(
        &self,
        client: &JobClient,
        mut visit: impl FnMut(&str) -> io::Result<()>,
    ) -> CommandResult {
        use pb::JobState::{Executing, Ready, Suspended, Waiting};
        // The queues of schedules are read without passing over the one-shot jobs.
        let queues = match self.one_shot || self.task_id.is_some() {
            true => vec![pb::Queue::Unspecified],
            false => vec![pb::Queue::Cron, pb::Queue::Repeat],
        };
        for queue in queues {
            let mut request = pb::ListJobsRequest {
                node_group: self.node_group.clone().unwrap_or_default(),
                task_id: self.task_id.clone().unwrap_or_default(),
                states: [Waiting, Ready, Executing, Suspended].map(i32::from).to_vec(),
                queue: queue.into(),
                page_size: page_size(0, 0),
                ..Default::default()
            };
            loop {
                let page = client.list_jobs(request.clone()).await?;
                let mut selected = page.jobs.iter().filter(|job| !job.cancel_requested && self.matches(job));
                selected.try_for_each(|job| visit(&job.job_id))?;
                if page.next_page_token.is_empty() {
                    break;
                }
                request.page_token = page.next_page_token;
            }
        }
        Ok(())
    }

    /// Reads the `total` jobs with these ids. Returns those to export, and their number.
    async fn fetch(&self, client: &JobClient, ids: &Spool, total: usize) -> Result<(Spool, usize), Failure> {
        let progress = plan::progress_bar("exporting", total);
        let get = |id: io::Result<Vec<u8>>| async move {
            let target = Some(pb::get_job_request::Target::JobId(String::from_utf8_lossy(&id?).into()));
            io::Result::Ok(client.get_job(pb::GetJobRequest { target, ..Default::default() }).await)
        };
        let mut responses = stream::iter(ids.records()).map(get).buffered(CONCURRENT_READS);
        let (mut jobs, mut exported, mut removed) = (Spool::default(), 0, 0);
        while let Some(response) = responses.next().await {
            progress.inc(1);
            let mut job = match response? {
                Ok(pb::GetJobResponse { job: Some(job), .. }) if self.matches(&job) => job,
                Ok(_) => continue,
                // Retention removes ended jobs, even if they are members of a set.
                Err(error) if error.reason() == Some(Reason::JobNotFound) => {
                    removed += 1;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            if let Some(set) = &self.set {
                // A member that was moved to another node group by hand does not name its set.
                job.job_set.clone_from(set);
            }
            if !is_pruned(client, &job).await {
                jobs.push(&job.encode_to_vec())?;
                exported += 1;
            }
        }
        progress.finish_and_clear();
        if self.set.is_some() && removed > 0 {
            warn(format_args!(
                "the export omits {} of the set that retention or `job delete` has removed",
                count(removed, "job")
            ));
        }
        Ok((jobs, exported))
    }

    fn matches(&self, job: &pb::StoredJob) -> bool {
        let is =
            |filter: &Option<String>, value: &String| filter.as_ref().is_none_or(|wanted| wanted == value);
        // Failure handlers and the children of workflows and backfills have no definition that could be applied.
        let is_backfill = |step: &pb::Step| matches!(step.fan_out, Some(pb::step::FanOut::PlannedTimes(_)));
        job.spec.as_ref().is_some_and(|spec| {
            job.parent.is_none()
                && job.failure.is_none()
                && !spec.steps.iter().any(is_backfill)
                && is(&self.node_group, &spec.node_group)
                && is(&self.task_id, &spec.task_id)
                && is(&self.owner, &spec.owner)
                && self.tags.iter().all(|tag| spec.tags.contains(tag))
        })
    }

    /// Writes one document for each set, so that applying the file moves nothing to another set. `jobs` holds encoded
    /// [`pb::StoredJob`]s.
    pub(super) async fn documents(
        &self,
        cluster: &impl Cluster,
        jobs: &Spool,
        format: FileFormat,
    ) -> Result<Export, Failure> {
        let stored = Stored::read(cluster).await?;
        let mut declarations = Declarations::default();
        let (mut sets, mut used) = (BTreeMap::<String, Vec<Resource>>::new(), BTreeSet::new());
        let (mut definitions, mut restarted) = (SortedSpool::default(), Spool::default());
        for record in jobs.records() {
            let mut job: pb::StoredJob = decode(&record?)?;
            // Applying a cancelled on-demand job would restore it.
            if job.end_time.is_some() && job.spec.as_ref().is_some_and(pb::Job::on_demand) {
                continue;
            }
            // A file cannot state the end of a suspension, and would make it permanent.
            let suspended = job.suspend_time.is_some()
                && job.suspension.as_ref().is_none_or(|it| it.until_time.is_none());
            if !suspended && let Some(warning) = restart_warning(&job) {
                restarted.push(warning.as_bytes())?;
            }
            let mut spec = job.spec.take().unwrap_or_default();
            declarations.refresh(&stored, &mut spec);
            used.extend(resources::uses(&mut spec).into_keys());
            let set = document_of(&job.job_set);
            sets.entry(set.to_owned()).or_default();
            // Names are printable, so this separator sorts before all their characters.
            let key = [set, &spec.node_group, &spec.task_id].join("\0");
            let stored_secret_params = job.secret_param_names;
            let definition =
                pb::JobDefinition { job: Some(spec), stored_secret_params, suspended, ..Default::default() };
            definitions.insert(key.into_bytes(), definition.encode_to_vec())?;
        }
        let mut warnings = Spool::default();
        declarations.warnings.iter().try_for_each(|warning| warnings.push(warning.as_bytes()))?;
        for (id, owner) in stored.owners().filter(|(id, owner)| self.includes(id, owner, &used)) {
            let set = document_of(self.set.as_ref().filter(|_| owner.is_empty()).unwrap_or(owner));
            if !owner.is_empty() && stored.gates.get(id).is_some_and(|gate| gate.overridden) {
                let warning =
                    format!("the {id} is exported with an operator's limits, not with those of its files");
                warnings.push(warning.as_bytes())?;
            }
            let resource = stored.get(cluster, id).await?.map(|(resource, _)| resource);
            sets.entry(set.to_owned()).or_default().extend(resource);
        }
        io::copy(&mut restarted.reader(), &mut warnings)?;
        let style = Style { format, form: if self.short { Form::Short } else { Form::Long } };
        Ok(Export { text: write_documents(sets, definitions, style)?, warnings })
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

pub(super) struct Export {
    pub(super) text: Spool,
    /// One record for each warning.
    pub(super) warnings: Spool,
}

/// Returns the set that a job's document names, or an empty text for the default set.
fn document_of(set: &str) -> &str {
    if set == SET_DEFAULT { "" } else { set }
}

/// Writes each set with its gates and calendars, and with the definitions whose key starts with its name.
fn write_documents(
    mut sets: BTreeMap<String, Vec<Resource>>,
    mut definitions: SortedSpool,
    style: Style,
) -> io::Result<Spool> {
    let begin = |set: &str, resources: &[Resource]| {
        SetWriter::new(resources, (!set.is_empty()).then_some(set), style)
    };
    let mut text = Spool::default();
    if sets.is_empty() {
        sets.insert(String::new(), Vec::new());
    }
    let mut definitions = definitions.entries()?.peekable();
    for (position, (set, resources)) in sets.iter().enumerate() {
        if position > 0 && style.format == FileFormat::Yaml {
            text.write_all(b"---\n")?;
        }
        let (mut document, prefix) = (begin(set, resources), format!("{set}\0"));
        while let Some(entry) =
            definitions.next_if(|entry| !matches!(entry, Ok((key, _)) if !key.starts_with(prefix.as_bytes())))
        {
            document.add(decode(&entry?.1)?, &mut text)?;
        }
        document.finish(&mut text)?;
    }
    Ok(text)
}

fn decode<Record: Message + Default>(bytes: &[u8]) -> io::Result<Record> {
    Record::decode(bytes).map_err(io::Error::other)
}

/// Whether a job was pruned and its last runs are still finishing. Applying it would restart its schedule. Only a dry run
/// tells it from other jobs without a next time. If that is denied, the job is exported.
pub(super) async fn is_pruned(cluster: &impl Cluster, job: &pb::StoredJob) -> bool {
    let is_periodic = matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat);
    if !is_periodic || !job.job_set.is_empty() || job.next_time.is_some() || job.run.is_none() {
        return false;
    }
    let jobs = vec![pb::JobDefinition {
        job: job.spec.clone(),
        stored_secret_params: job.secret_param_names.clone(),
        ..Default::default()
    }];
    let request =
        pb::ApplyJobsRequest { job_set: SET_DEFAULT.into(), jobs, dry_run: true, ..Default::default() };
    let restarts =
        |it: &pb::ApplyResult| it.outcome() == pb::ApplyOutcome::Updated && it.revision == job.revision;
    cluster.apply_jobs(request).await.is_ok_and(|response| response.results.iter().any(restarts))
}

/// The limits that jobs declare for their gates.
#[derive(Default)]
struct Declarations {
    /// The first declaration of each gate that no longer exists.
    of_deleted_gates: BTreeMap<ResourceId, Option<pb::GateLimits>>,
    warnings: BTreeSet<String>,
}

impl Declarations {
    /// Replaces each declaration that a later one has superseded, so that applying the export leaves the gate as it is.
    fn refresh(&mut self, stored: &Stored, job: &mut pb::Job) {
        for (id, gate) in resources::gates_of(job).into_iter().filter(|(_, gate)| gate.limits.is_some()) {
            let current = match stored.gates.get(&id) {
                Some(current) if current.declared => &current.limits,
                Some(_) => continue,
                None => &*self.of_deleted_gates.entry(id.clone()).or_insert_with(|| gate.limits.clone()),
            };
            if gate.limits == *current {
                continue;
            }
            gate.limits.clone_from(current);
            self.warnings.insert(format!(
                "some jobs declare outdated limits for {id}; the export has the current ones"
            ));
        }
    }
}

/// Names a job that is stopped, which the job file does not record.
fn restart_warning(job: &pb::StoredJob) -> Option<String> {
    let state = match job.suspend_time {
        Some(_) => "is suspended for a limited time",
        None if job.end_time.is_some() || job.cancel_requested => "has ended or was cancelled",
        None => return None,
    };
    let pb::Job { node_group, task_id, .. } = job.spec.as_ref()?;
    Some(format!(
        "job {node_group}/{task_id} {state}, but applying the export to another cluster starts it again; remove it from the \
         file, or add `suspended: true`"
    ))
}
