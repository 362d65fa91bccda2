//! `raftsman apply`: makes the cluster's jobs match job files.
//!
//! All definitions pass a dry run before the first change, and pruning comes last. Each call is atomic and sends only
//! what differs, so running the command again completes an interrupted one.

use std::path::PathBuf;

use raftsman_client::JobClient;
use raftsman_domain::{Clock as _, SystemClock};
use raftsman_protocol::pb;

use super::plan::{self, BATCH_JOBS_MAX, MissingSecret, Obsolete, SetFlags, Step, count};
use super::report::Report;
use super::schema::json_schema;
use crate::GlobalOptions;
use crate::common::connect::{new_idempotency, schedules};
use crate::common::failure::{CommandResult, Failure};
use crate::common::output::{print_stderr, warn, write_raw};

/// Create and update jobs so that they match job files
///
/// Validates all files before it changes anything. Due runs, retries and suspensions are left alone.
/// If it is interrupted, run it again. `raftsman help job-files` describes the format.
///
/// Examples:
///   raftsman apply --check -f jobs.yaml
///   raftsman apply -f jobs.yaml --set reports --prune --reason "commit 4f2a9c1"
///   raftsman apply --schema > job-file.schema.json
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Apply {
    /// YAML or JSON file, directory of such files, or - for standard input (repeatable)
    #[arg(short = 'f', long = "file", value_name = "PATH", required_unless_present = "schema")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    flags: SetFlags,
    /// Report what would happen, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Only validate the files. Needs neither a cluster nor the values of secrets
    #[arg(long, conflicts_with = "dry_run")]
    check: bool,
    /// Print the JSON Schema of job files, for editors
    #[arg(long, conflicts_with_all = ["files", "check", "dry_run"])]
    schema: bool,
    /// Reason to record with each new revision, such as a commit id
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

impl Apply {
    pub(crate) async fn run(self, global: &GlobalOptions) -> CommandResult {
        if self.schema {
            return Ok(write_raw(json_schema().as_bytes())?);
        }
        let files = self.flags.read(&self.files)?;
        if files.definitions.is_empty() {
            warn("the files define no job");
        }
        if self.check {
            let now = SystemClock.wall();
            files.definitions.iter().flat_map(|definition| definition.warnings(now)).for_each(warn);
            print_stderr(format_args!(
                "checked {} and found no errors",
                count(files.definitions.len(), "job")
            ));
            return Ok(());
        }
        let mut steps = plan::steps(&files, MissingSecret::Fail)?;
        let client = global.connect.client().await?;
        plan::require_feature_level(&client, &files).await?;
        let reason = self.reason.unwrap_or_default();
        let template = pb::ApplyJobsRequest { take_over: self.flags.take_over, reason, ..Default::default() };
        plan::dry_run(&client, &mut steps, &template).await?;
        plan::check_refusals(&steps)?;
        let mut obsolete = plan::obsolete(&client, &files, &self.flags).await?;
        if !self.dry_run {
            let incomplete =
                |_: &Failure| warn("some changes may have been applied; run the command again to finish");
            write(&client, &mut steps, &template).await.inspect_err(incomplete)?;
            obsolete = prune(&client, obsolete, &template.reason).await.inspect_err(incomplete)?;
        }
        let report = Report { steps: &steps, pruned: &obsolete };
        report.print_rows(global.output())?;
        let note = if self.dry_run { " (dry run; nothing was changed)" } else { "" };
        print_stderr(format_args!("{}{note}", report.summary()));
        Ok(())
    }
}

/// Applies the definitions for which the dry run found something to write.
async fn write(client: &JobClient, steps: &mut [Step<'_>], template: &pb::ApplyJobsRequest) -> CommandResult {
    // A file that has caught up with a change made by hand is sent too, so that `diff` stops showing that change.
    let needs_write = |step: &Step<'_>| {
        step.changes_job() || step.result.joined || !step.result.manual_revisions.is_empty()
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
        let request = pb::ApplyJobsRequest { idempotency: new_idempotency(), ..request };
        let mut response =
            client.call(request, async |via, request| schedules(via).apply_jobs(request).await).await?;
        // Another caller can have changed a job since the dry run.
        is_refused = response.results.iter().any(|result| result.refusal.is_some());
        // Only a dry run returns these details.
        for (result, step) in response.results.iter_mut().zip(&batch) {
            result.changes.clone_from(&step.result.changes);
            result.manual_revisions.clone_from(&step.result.manual_revisions);
        }
        progress.inc(batch.len() as u64);
        plan::record(batch, response)?;
    }
    progress.finish_and_clear();
    plan::check_refusals(steps)
}

/// Removes jobs from their sets, and returns those that were still members.
async fn prune(client: &JobClient, jobs: Vec<Obsolete>, reason: &str) -> Result<Vec<Obsolete>, Failure> {
    let progress = plan::progress_bar("pruning", jobs.len());
    let (mut pending, mut pruned) = (jobs, Vec::new());
    while let Some(job_set) = pending.first().map(|job| job.set.clone()) {
        let length = pending.iter().take(BATCH_JOBS_MAX).take_while(|job| job.set == job_set).count();
        let batch: Vec<Obsolete> = pending.drain(..length).collect();
        let tasks = batch.iter().map(|job| job.task.clone()).collect();
        let request =
            pb::PruneJobsRequest { job_set, tasks, reason: reason.into(), idempotency: new_idempotency() };
        let response =
            client.call(request, async |via, request| schedules(via).prune_jobs(request).await).await?;
        pruned.extend(batch.into_iter().filter(|job| response.pruned.contains(&job.task)));
        progress.inc(length as u64);
    }
    Ok(pruned)
}
