//! Starts `jst run` as a child process and reads its results. Subcommands that perform many test runs use it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::checker::Verdict;
use crate::cluster::language::Language;
use crate::generator::schedule::PlannedFault;
use crate::history::format::Fault;
use crate::history::summary::Summary;
use crate::nemesis::Nemesis;
use crate::workload::Workload;

/// The parameters of a test run in a child process.
#[derive(Clone, Debug)]
pub(crate) struct RunRequest {
    pub(crate) workload: Workload,
    pub(crate) nemeses: Vec<Nemesis>,
    pub(crate) explicit_faults: Vec<PlannedFault>,
    pub(crate) languages: Vec<Language>,
    pub(crate) nodes: usize,
    pub(crate) seed: u64,
    pub(crate) time: Duration,
    pub(crate) env: Vec<(String, String)>,
    /// If true, disks are written back every two seconds, even without fsync.
    pub(crate) write_back: bool,
}

/// The result of a test run in a child process.
#[derive(Debug)]
pub(crate) struct RunOutcome {
    /// The verdict is also unknown if the test run did not complete.
    pub(crate) verdict: Verdict,
    /// The codes of the violated rules.
    pub(crate) violated: Vec<String>,
    /// The statistics and problems that the harness recorded without the checker.
    pub(crate) summary: Summary,
    pub(crate) dir: PathBuf,
}

#[derive(Deserialize)]
struct Results {
    rules: Vec<RuleResult>,
}

#[derive(Deserialize)]
struct RuleResult {
    id: String,
    verdict: Verdict,
}

impl RunRequest {
    /// Performs the test run. The child process inherits stdout and stderr.
    ///
    /// # Errors
    /// If the child process cannot be started.
    pub(crate) async fn run(&self, binary: &Path, dir: &Path) -> anyhow::Result<RunOutcome> {
        if dir.exists() {
            fs::remove_dir_all(dir).with_context(|| dir.display().to_string())?;
        }
        let program = std::env::current_exe().context("cannot find the path of the jst binary")?;
        let mut command = tokio::process::Command::new(program);
        command.args(["run", "--workload", &self.workload.name(), "--seed", &self.seed.to_string()]);
        command.args(["--time", &self.time.as_secs().to_string(), "--nodes", &self.nodes.to_string()]);
        command.args(["--languages", &Language::list(&self.languages)]);
        if !self.nemeses.is_empty() {
            let nemeses: Vec<String> = self.nemeses.iter().map(|nemesis| nemesis.name()).collect();
            command.args(["--nemesis", &nemeses.join(",")]);
        }
        for plan in &self.explicit_faults {
            command.args(["--fault", &plan.to_string()]);
        }
        for (name, value) in &self.env {
            command.args(["--env", &format!("{name}={value}")]);
        }
        if self.write_back {
            command.arg("--write-back");
        }
        command.arg("--binary").arg(binary).arg("--dir").arg(dir).kill_on_drop(true);
        let status = command.status().await?;
        let (summary, results) = (Summary::read(dir), read::<Results>(&dir.join("results.json")));
        let (Ok(summary), Ok(results)) = (summary, results) else {
            let (verdict, violated) = (Verdict::Unknown, Vec::new());
            return Ok(RunOutcome { verdict, violated, summary: Summary::default(), dir: dir.to_owned() });
        };
        let verdict = match status.code() {
            Some(0) => Verdict::Valid,
            Some(1) => Verdict::Invalid,
            _ => Verdict::Unknown,
        };
        let violated = results.rules.into_iter().filter(|rule| rule.verdict == Verdict::Invalid);
        let violated = violated.map(|rule| rule.id);
        Ok(RunOutcome { verdict, violated: violated.collect(), summary, dir: dir.to_owned() })
    }
}

impl RunOutcome {
    /// Returns the recorded faults.
    pub(crate) fn faults(&self) -> Vec<Fault> {
        let text = fs::read_to_string(self.dir.join("nemesis.jsonl")).unwrap_or_default();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Lists the violated rules, such as `A2, B1`, and the problems that the harness found.
    pub(crate) fn problems_text(&self) -> String {
        let rules: Vec<&str> = self.violated.iter().map(String::as_str).collect();
        let all: Vec<&str> =
            rules.into_iter().chain(self.summary.problems.iter().map(String::as_str)).collect();
        all.join(", ")
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    Ok(serde_json::from_str(&fs::read_to_string(path)?)?)
}
