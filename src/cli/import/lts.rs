//! `raftsman import lts`: the job tables of LTS, as its database exports them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::super::Global;
use super::super::cron::Dst;
use super::super::failure::{Failure, Outcome};
use super::carry_out::carry_out;
use super::file::{Files, read_files};
use super::report::{Origin, Report};
use crate::domain::{Clock, Millis, SystemClock};
use crate::import::{Dialect, Encoding, How};
use crate::lts::{Options, Table, plan};

const LTS: Origin = Origin { name: "LTS", id_key: "lts_job_id" };

/// Import jobs from the tables of LTS
///
/// Give all tables at once: lts_cron_job_queue, lts_repeat_job_queue, lts_suspend_job_queue and an
/// lts_wjq_GROUP for each node group; also lts_executing_job_queue, so that what still ran is told.
/// A file is what a database or a tool of one saves: CSV with any separator, the output of
/// mysql --batch, JSON, xlsx, also packed by gzip. Its name contains the table's name; else say
/// TABLE=FILE. `raftsman help migrating-from-lts` has the SELECTs. What had to be guessed is told.
///
/// Every row gets a fate: imported, already there, folded into its template, or left with a reason.
/// Running it again with the same files is safe: a job that lives under the same task id stays, and
/// for 24 h a job that was imported and has ended is not run again. Exits 1 if rows were left.
///
/// Examples:
///   raftsman import lts export/*.csv --time-zone Asia/Shanghai --dry-run
///   raftsman import lts export/*.csv --time-zone Asia/Shanghai --report import.json
///   raftsman import lts *.tsv --time-zone Asia/Shanghai --kind lts --kind trade=order
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Import {
    /// The tables
    #[arg(value_name = "[TABLE=]FILE", required = true)]
    files: Vec<String>,
    /// Say what would become of every row, and submit nothing
    #[arg(long)]
    dry_run: bool,
    /// The zone of the JVMs of the old JobTrackers, in which they read cron expressions: an IANA name, or an offset such as
    /// GMT+8
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// What cron jobs do when the clocks change; LTS did skip-second
    #[arg(long, value_enum, ignore_case = true, default_value = "skip-second")]
    dst: Dst,
    /// The kind of the jobs, or GROUP=KIND for those of a node group; can be given many times
    #[arg(long = "kind", value_name = "[GROUP=]KIND")]
    kinds: Vec<String>,
    /// Take the kind from this parameter where a job has it
    #[arg(long, value_name = "PARAM")]
    kind_param: Option<String>,
    /// Give the parameters as the payload too, as a JSON object
    #[arg(long)]
    params_as_payload: bool,
    /// LTS's job.max.retry.times: no job gets more retries
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    retries_max: u32,
    /// LTS's jobtracker.job.retry.interval.millis
    #[arg(long, value_name = "SPAN", default_value = "30s")]
    retry_delay: Millis,
    /// Backslashes in the files are escapes, as MySQL and its SELECT ... INTO OUTFILE write them; needed only if a file does
    /// not show that
    #[arg(long)]
    backslash_escapes: bool,
    /// The character set of the files, if it is guessed wrong: utf-8, gbk, big5, windows-1252 ...
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
    /// Write what became of every row here, as JSON
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl Import {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        let options = self.options();
        options.check().map_err(Failure::Usage)?;
        let dialect = if self.backslash_escapes { Dialect::Backslash } else { Dialect::Doubled };
        let files: Files<Table> = read_files(&self.files, How { dialect, encoding: self.encoding })?;
        let plan = plan(&files.tables, &options, SystemClock.wall());
        if options.time_zone.is_none() && plan.has_cron() {
            let problem = "is missing: there are cron jobs. Give the zone that the JVMs of the old JobTrackers had \
                           (-Duser.timezone, else their host's), such as Asia/Shanghai";
            return Err(Failure::usage("--time-zone", problem));
        }
        let report = Report::new(LTS, plan, files.read_as, self.dry_run).with_warnings(files.warnings);
        carry_out(global, report, self.report.as_deref()).await
    }

    fn options(&self) -> Options {
        let mut kinds_of_groups = BTreeMap::new();
        let mut kind = Options::default().kind;
        for told in &self.kinds {
            match told.rsplit_once('=') {
                Some((group, of_group)) => drop(kinds_of_groups.insert(group.into(), of_group.into())),
                None => kind.clone_from(told),
            }
        }
        Options {
            kind,
            kinds_of_groups,
            kind_param: self.kind_param.clone(),
            params_as_payload: self.params_as_payload,
            time_zone: self.time_zone.clone(),
            dst: self.dst.into(),
            retries_max: self.retries_max,
            retry_delay: self.retry_delay,
            ..Options::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        import: Import,
    }

    fn import(line: &[&str]) -> Import {
        let line = ["import"].iter().chain(line);
        Line::try_parse_from(line).unwrap_or_else(|error| panic!("{error}")).import
    }

    #[test]
    fn a_kind_is_for_all_or_for_a_group() {
        let options = import(&["x", "--kind", "old", "--kind", "trade=order"]).options();
        assert_eq!(
            (options.kind.as_str(), options.kinds_of_groups.get("trade").map(String::as_str)),
            ("old", Some("order"))
        );
        assert_eq!(import(&["x"]).options().dst, crate::domain::DstRule::SkipSecond);
    }

    #[tokio::test]
    async fn cron_jobs_without_a_zone_are_refused_before_anything_is_asked() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let path = folder.path().join("lts_cron_job_queue.csv");
        std::fs::write(&path, "task_id,task_tracker_node_group,cron_expression\nt,g,0 0 2 * * ?\n")
            .expect("it is written");
        let global = <super::super::super::Cli as Parser>::parse_from(["raftsman", "version"]).global;
        let failure =
            import(&[path.to_str().expect("text"), "--dry-run"]).run(&global).await.expect_err("no zone");
        assert!(failure.message().contains("--time-zone: is missing"), "{}", failure.message());
    }
}
