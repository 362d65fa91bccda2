//! `raftsman import dkron`: the jobs of Dkron, as its API gives them.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::super::Global;
use super::super::cron::Dst;
use super::super::failure::{Failure, Outcome};
use super::carry_out::carry_out;
use super::file::bytes_of;
use super::report::{Origin, Report};
use crate::calendar::typed_zone;
use crate::dkron::{JobsOfFile, Options, needs_zone, plan, read};
use crate::domain::{Clock, FieldError, Millis, SystemClock};
use crate::import::{Zone, read_characters};

const DKRON: Origin = Origin { name: "Dkron", id_key: "dkron_job" };

/// Import jobs from the API of Dkron
///
/// Give the answers of GET /v1/jobs, or of GET /v1/jobs/NAME:
///   curl http://DKRON:8080/v1/jobs > jobs.json
/// A job keeps its name. What the executors shell and http did becomes a script, for TaskTrackers with
/// --script-from-payload; of another executor the name is the kind, and its settings are the payload.
///
/// Dkron runs a job on all nodes that have its tags, unless one has a count, as in "role": "web:1".
/// Here each run has one TaskTracker, so such jobs are left unless you say --one-node.
///
/// Every job gets a fate: imported, already there, or left with a reason. What has no counterpart is
/// told by its name and value. Running it again with the same files is safe: a job that lives stays.
/// Exits 1 if jobs were left. `raftsman help migrating-from-others` has what becomes of what.
///
/// Examples:
///   raftsman import dkron jobs.json --time-zone Europe/Berlin --dry-run
///   raftsman import dkron jobs.json --time-zone UTC --one-node -g dkron
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Import {
    /// The answers of the API
    #[arg(value_name = "FILE", required = true)]
    files: Vec<String>,
    /// Say what would become of every job, and submit nothing
    #[arg(long)]
    dry_run: bool,
    /// The zone of Dkron's servers, for schedules that name none: an IANA name, or an offset such as GMT+8
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// What cron jobs do when the clocks change
    #[arg(long, value_enum, ignore_case = true, default_value = "skip-first")]
    dst: Dst,
    /// The node group of the jobs
    #[arg(long, short = 'g', value_name = "GROUP", default_value = "default")]
    node_group: String,
    /// Take the node group from this tag where a job has it
    #[arg(long, value_name = "TAG")]
    group_tag: Option<String>,
    /// The kind of scripts
    #[arg(long, value_name = "KIND", default_value = "sh")]
    kind: String,
    /// Import jobs that ran on several nodes at once: each run has one TaskTracker then
    #[arg(long)]
    one_node: bool,
    /// How long a retry waits
    #[arg(long, value_name = "SPAN", default_value = "1s")]
    retry_delay: Millis,
    /// Write what became of every job here, as JSON
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl Import {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        let zone = Zone { name: self.time_zone.clone(), dst: self.dst.into() };
        if let Some(wrong) = zone.name.as_ref().and_then(|zone| typed_zone(zone).err()) {
            return Err(Failure::usage("--time-zone", wrong.problem));
        }
        let files = jobs_of(&self.files)?;
        if zone.name.is_none() && needs_zone(&files) {
            let problem = "is missing: there are schedules without a zone. Give the one that Dkron's servers have, such as UTC";
            return Err(Failure::usage("--time-zone", problem));
        }
        let options = Options {
            node_group: self.node_group,
            group_tag: self.group_tag,
            kind: self.kind,
            one_node: self.one_node,
            zone,
            retry_delay: self.retry_delay,
        };
        let plan = plan(&files, &options, SystemClock.wall());
        let file = |(name, jobs): &JobsOfFile| -> Value {
            json!({ "file": name.as_ref(), "table": "jobs", "rows": jobs.len(), "assumed": [] })
        };
        let report = Report::new(DKRON, plan, files.iter().map(file).collect(), self.dry_run);
        carry_out(global, report, self.report.as_deref()).await
    }
}

/// What is wrong with each file is told at once.
fn jobs_of(paths: &[String]) -> Result<Vec<JobsOfFile>, Failure> {
    let (mut files, mut wrong) = (Vec::new(), Vec::new());
    for path in paths {
        let text = bytes_of(path)
            .and_then(|bytes| read_characters(&bytes).map_err(|error| format!("{path}: {error}")));
        match text.and_then(|text| read(&text).map_err(|problem| format!("{path}: {problem}"))) {
            Ok(jobs) => {
                let name = Path::new(path).file_name().map(|name| name.to_string_lossy().into_owned());
                files.push((name.unwrap_or_default().into(), jobs));
            }
            Err(problem) => wrong.push(FieldError::new("FILE", problem)),
        }
    }
    if wrong.is_empty() { Ok(files) } else { Err(Failure::Usage(wrong)) }
}
