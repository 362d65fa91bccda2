//! `raftsman import xxl-job`: the jobs of XXL-JOB, as its database exports them.

use std::path::PathBuf;

use super::super::Global;
use super::super::cron::Dst;
use super::super::failure::{Failure, Outcome};
use super::carry_out::carry_out;
use super::file::{Files, read_files};
use super::report::{Origin, Report};
use crate::calendar::typed_zone;
use crate::domain::{Clock, Millis, SystemClock};
use crate::import::{Dialect, Encoding, How, Zone};
use crate::xxl_job::{Options, Table, plan};

const XXL_JOB: Origin = Origin { name: "XXL-JOB", id_key: "xxl_job_id" };

/// Import jobs from the tables of XXL-JOB 2 and 3
///
/// Give the tables xxl_job_info and xxl_job_group, as mysqldump, mysql --batch or a tool of a database
/// saves them: SQL, CSV with any separator, JSON, xlsx, also packed by gzip; also one file with both.
/// A job becomes xxl-ID in the node group that is called like its executor. Its handler is the kind,
/// its parameter the payload; scripts (GLUE) are for TaskTrackers with --script-from-payload.
///
/// Every job gets a fate: imported, already there, or left with a reason. What has no counterpart is
/// told by its name and value. Running it again with the same files is safe: a job that lives stays.
/// Exits 1 if jobs were left. `raftsman help migrating-from-others` has what becomes of what.
///
/// Examples:
///   raftsman import xxl-job *xxl_job* --time-zone Asia/Shanghai --dry-run
///   raftsman import xxl-job xxl_job.sql --time-zone GMT+8 --report import.json
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Import {
    /// The tables
    #[arg(value_name = "[TABLE=]FILE", required = true)]
    files: Vec<String>,
    /// Say what would become of every job, and submit nothing
    #[arg(long)]
    dry_run: bool,
    /// The zone of the JVM of xxl-job-admin, in which it read cron expressions: an IANA name, or an offset such as GMT+8
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// What cron jobs do when the clocks change; XXL-JOB did skip-second
    #[arg(long, value_enum, ignore_case = true, default_value = "skip-second")]
    dst: Dst,
    /// The node group of an executor by its number, or of all that no file names; can be given many times
    #[arg(long = "node-group", short = 'g', value_name = "[NUMBER=]GROUP")]
    node_groups: Vec<String>,
    /// The kind of scripts
    #[arg(long, value_name = "KIND", default_value = "sh")]
    kind: String,
    /// Import jobs that ran on all executors at once (SHARDING_BROADCAST): each run has one TaskTracker then
    #[arg(long)]
    one_node: bool,
    /// How long a retry waits; XXL-JOB looked every 10s
    #[arg(long, value_name = "SPAN", default_value = "10s")]
    retry_delay: Millis,
    /// Backslashes in the files are escapes, as MySQL writes them; needed only if a file does not show that
    #[arg(long)]
    backslash_escapes: bool,
    /// The character set of the files, if it is guessed wrong: utf-8, gbk, big5, windows-1252 ...
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
    /// Write what became of every job here, as JSON
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl Import {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        let options = self.options()?;
        let dialect = if self.backslash_escapes { Dialect::Backslash } else { Dialect::Doubled };
        let how = How { dialect, encoding: self.encoding };
        let files: Files<Table> = read_files(&self.files, how)?;
        let names_executors = files.tables.iter().any(|(_, table, _)| *table == Table::Group);
        if !names_executors && options.node_group.is_none() && options.node_groups.is_empty() {
            let problem = "is missing: no file has the names of the executors. Give xxl_job_group too, or one node group \
                           for all";
            return Err(Failure::usage("--node-group", problem));
        }
        let plan = plan(&files.tables, &options, SystemClock.wall());
        if options.zone.name.is_none() && plan.has_cron() {
            let problem = "is missing: there are cron jobs. Give the zone that the JVM of xxl-job-admin had \
                           (-Duser.timezone, else its host's), such as Asia/Shanghai";
            return Err(Failure::usage("--time-zone", problem));
        }
        let report = Report::new(XXL_JOB, plan, files.read_as, self.dry_run).with_warnings(files.warnings);
        carry_out(global, report, self.report.as_deref()).await
    }

    fn options(&self) -> Result<Options, Failure> {
        let zone = Zone { name: self.time_zone.clone(), dst: self.dst.into() };
        if let Some(wrong) = zone.name.as_ref().and_then(|zone| typed_zone(zone).err()) {
            return Err(Failure::usage("--time-zone", wrong.problem));
        }
        let mut options = Options {
            kind: self.kind.clone(),
            one_node: self.one_node,
            zone,
            retry_delay: self.retry_delay,
            ..Options::default()
        };
        for told in &self.node_groups {
            match told.split_once('=') {
                Some((number, group)) => drop(options.node_groups.insert(number.into(), group.into())),
                None => options.node_group = Some(told.clone()),
            }
        }
        Ok(options)
    }
}
