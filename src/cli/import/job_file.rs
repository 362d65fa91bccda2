//! `--to-file`: writes the jobs of an import to a job file instead of submitting them.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use raftsman_domain::{Clock, SystemClock, Timestamp};
use raftsman_import::{ImportedJob, Note, Reason};
use raftsman_protocol::{pb, read_timestamp};

use super::super::common::failure::{CommandResult, Failure};
use super::super::common::output::{print_stderr, warn};
use super::super::job_files::{FileFormat, Form, Style, write_jobs};
use super::report::{JobOutcome, Report};

// The flags for a job file. A doc comment would replace the help of the commands.
#[derive(Debug, clap::Args)]
pub(super) struct JobFileFlags {
    /// Write a job file for `raftsman apply` instead of submitting; needs no cluster. The format is JSON for
    /// a .json file and otherwise YAML
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub(super) to_file: Option<PathBuf>,
    /// Replace the job file if it exists
    #[arg(long, requires = "to_file")]
    overwrite: bool,
    /// Write the job file in the short form (name, cron, command and so on) wherever that gives the same job
    #[arg(long, requires = "to_file")]
    short: bool,
}

impl JobFileFlags {
    /// Writes the planned jobs to `path` and records their outcomes. Without any job, no file is written.
    pub(super) fn write(&self, path: &Path, report: &mut Report) -> CommandResult {
        let now = SystemClock.wall();
        let (mut definitions, mut outcomes) = (Vec::new(), Vec::new());
        for (row, planned) in report.planned_jobs() {
            if let Some(problem) = obstacle(&planned, now) {
                outcomes.push((row, JobOutcome::Rejected(Note::new(Reason::NotForJobFile, problem))));
                continue;
            }
            let (mut job, mut notes) = (planned.job_at(now), Vec::new());
            planned.details.add_to(&mut job, &mut notes);
            let stored_secret_params: Vec<String> =
                std::mem::take(&mut job.secret_params).into_keys().collect();
            notes.extend(stored_secret_params.iter().map(|name| {
                let message = format!(
                    "secret param {name}: the file has no value; write `{name}: {{env: {name}}}` there"
                );
                Note::new(Reason::NotCarried, message)
            }));
            if job.secret_payload() {
                let message = "the job file contains this job's credential; move it into `secret_params` before you share the file";
                notes.push(Note::new(Reason::NotCarried, message));
            }
            definitions.push(pb::JobDefinition {
                job: Some(job),
                stored_secret_params,
                suspended: planned.suspended,
                ..Default::default()
            });
            outcomes.push((row, JobOutcome::Written { notes }));
        }
        if definitions.is_empty() {
            warn(format!("{} was not written, because there is no job for it", path.display()));
        } else {
            let form = if self.short { Form::Short } else { Form::Long };
            let style = Style { format: FileFormat::of_path(path), form };
            let has_credential =
                definitions.iter().filter_map(|it| it.job.as_ref()).any(pb::Job::secret_payload);
            let mode = if has_credential { 0o600 } else { 0o666 };
            self.create(path, mode, &write_jobs(&definitions, None, style))?;
            print_stderr(format!(
                "job file written; review it, then run `raftsman apply -f {}`",
                path.display()
            ));
        }
        for (row, outcome) in outcomes {
            report.outcomes(row, outcome);
        }
        Ok(())
    }

    fn create(&self, path: &Path, mode: u32, text: &str) -> CommandResult {
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .create_new(!self.overwrite)
            .mode(mode)
            .open(path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| {
            let problem = match error.kind() {
                ErrorKind::AlreadyExists => "already exists; pass --overwrite to replace it".to_owned(),
                _ => error.to_string(),
            };
            Failure::usage("--to-file", format!("{}: {problem}", path.display()))
        })
    }
}

/// Returns why applying the job from a file would start work that the user does not expect.
fn obstacle(planned: &ImportedJob, now: Timestamp) -> Option<&'static str> {
    if planned.suspended || planned.job.on_demand() {
        return None;
    }
    let is_due = match &planned.job.schedule {
        Some(pb::job::Schedule::Cron(_) | pb::job::Schedule::Repeat(_)) => false,
        Some(pb::job::Schedule::TriggerTime(at)) => read_timestamp(*at).is_ok_and(|at| at <= now),
        _ => true,
    };
    is_due.then_some("the job runs once and is already due, so applying the file would run it; import it without --to-file")
}
