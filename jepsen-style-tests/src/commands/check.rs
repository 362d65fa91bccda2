//! `jst check DIR`: runs the checker on the directory of a finished test run. It works offline and on any
//! host.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::checker::{Analysis, CrashMarker, Evidence, Finding, RuleFinding, Verdict, check};
use crate::history::format::{Event, EventKind, RunInfo, Save, SaveEvent};
use crate::workflows::evidence::EVIDENCE_FILE;

/// The first logical process id for submissions through a FailStore.
const FIRST_SAVE_PROCESS: u64 = 1 << 40;

/// The last one is how Python and Java print an uncaught exception.
const CRASH_MARKERS: [&str; 4] = ["panicked at", "assertion failed", "Fatal(", "Exception in thread"];

/// The arguments of `jst check`.
#[derive(Debug, clap::Args)]
pub(crate) struct CheckArgs {
    /// The directory of the test run.
    dir: PathBuf,
    /// Also write `report.html` into that directory. Test runs of `jst workflows` have no report.
    #[arg(long)]
    report: bool,
}

impl CheckArgs {
    /// Returns the exit code: 0 for valid, 1 for invalid and 2 for unknown.
    pub(crate) fn run(&self) -> anyhow::Result<ExitCode> {
        if self.dir.join(EVIDENCE_FILE).exists() {
            return Ok(exit_code(super::workflows::check_directory(&self.dir)?));
        }
        Ok(exit_code(check_directory(&self.dir, self.report)?))
    }
}

/// Converts a verdict to an exit code.
pub(crate) fn exit_code(verdict: Verdict) -> ExitCode {
    match verdict {
        Verdict::Valid => ExitCode::SUCCESS,
        Verdict::Invalid => ExitCode::from(1),
        Verdict::Unknown | Verdict::NotExercised => ExitCode::from(2),
    }
}

/// Checks the directory of a test run. Prints a table of the rules, and writes `results.json` and optionally
/// `report.html`.
///
/// # Errors
/// If the test run cannot be read, or the results cannot be written.
pub(crate) fn check_directory(dir: &Path, report: bool) -> anyhow::Result<Verdict> {
    let evidence = load(dir)?;
    let analysis = Analysis::new(&evidence);
    let (verdict, findings) = check(&analysis);
    print!("{}", table(verdict, &findings));
    let path = dir.join("results.json");
    let mut file = fs::File::create(&path).with_context(|| format!("creating {}", path.display()))?;
    serde_json::to_writer_pretty(&mut file, &results(&evidence, verdict, &findings))?;
    file.write_all(b"\n")?;
    if report {
        let path = dir.join("report.html");
        let html = crate::report::render(&analysis, verdict, &findings);
        fs::write(&path, html).with_context(|| format!("writing {}", path.display()))?;
        println!("{}", path.display());
    }
    Ok(verdict)
}

/// `results.json`.
#[derive(Debug, Serialize)]
struct Results<'a> {
    verdict: Verdict,
    run: &'a RunInfo,
    rules: Vec<RuleResult<'a>>,
}

#[derive(Debug, Serialize)]
struct RuleResult<'a> {
    id: &'a str,
    name: &'a str,
    #[serde(rename = "promise")]
    guarantee: &'a str,
    verdict: Verdict,
    checked: u64,
    violations: u64,
    counts: &'a BTreeMap<String, u64>,
    examples: &'a [String],
    doubts: &'a [String],
}

fn results<'a>(evidence: &'a Evidence, verdict: Verdict, findings: &'a [RuleFinding]) -> Results<'a> {
    let rules = findings.iter().map(|RuleFinding { rule, finding }| RuleResult {
        id: rule.id,
        name: rule.name,
        guarantee: rule.guarantee,
        verdict: finding.verdict(),
        checked: finding.checked,
        violations: finding.violations,
        counts: &finding.counts,
        examples: &finding.examples,
        doubts: &finding.doubts,
    });
    Results { verdict, run: &evidence.info, rules: rules.collect() }
}

pub(crate) fn verdict_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "valid",
        Verdict::NotExercised => "not exercised",
        Verdict::Unknown => "unknown",
        Verdict::Invalid => "INVALID",
    }
}

/// Formats one line per rule. A rule that is not valid also gets its first violation or doubt.
pub(crate) fn table(verdict: Verdict, findings: &[RuleFinding]) -> String {
    let rows = findings.iter().map(|RuleFinding { rule, finding }| table_row(rule.id, rule.name, finding));
    rows.collect::<String>() + &format!("verdict: {}\n", verdict_name(verdict))
}

/// Returns the lines of one rule in the table.
pub(super) fn table_row(id: &str, name: &str, finding: &Finding) -> String {
    let counts: Vec<String> = finding.counts.iter().map(|(label, n)| format!("{n} {label}")).collect();
    let mut text = format!("{id:<3} {name:<22} {:<13} ", verdict_name(finding.verdict()));
    text += &format!("{:>7} checked  {}\n", finding.checked, counts.join(", "));
    if finding.violations > 0 {
        text += &format!("    {} violations, the first: {}\n", finding.violations, finding.examples[0]);
    }
    if let (false, Some(doubt)) = (finding.verdict() == Verdict::Valid, finding.doubts.first()) {
        text += &format!("    unknown because: {doubt}\n");
    }
    text
}

/// # Errors
/// If `run.json`, which describes the test run, cannot be read.
fn load(dir: &Path) -> anyhow::Result<Evidence> {
    let path = dir.join("run.json");
    let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
    let info: RunInfo = serde_json::from_str(&text).with_context(|| format!("reading {}", path.display()))?;
    let mut unreadable = Vec::new();
    let mut history: Vec<Event> = lines(&dir.join("history.jsonl"), IfMissing::Error, &mut unreadable);
    let execs = lines(&dir.join("exec.jsonl"), IfMissing::Empty, &mut unreadable);
    let answers = lines(&dir.join("answers.jsonl"), IfMissing::Empty, &mut unreadable);
    let effects = lines(&dir.join("effects.jsonl"), IfMissing::Empty, &mut unreadable);
    let feedback = lines(&dir.join("heard.jsonl"), IfMissing::Empty, &mut unreadable);
    let faults = lines(&dir.join("nemesis.jsonl"), IfMissing::Empty, &mut unreadable);
    let saves: Vec<Save> = lines(&dir.join("saves.jsonl"), IfMissing::Empty, &mut unreadable);
    let digests = lines(&dir.join("digests.jsonl"), IfMissing::Empty, &mut unreadable);
    history.extend(as_operations(&saves));
    history.sort_by_key(|event| event.t);
    let mut logs = BTreeMap::new();
    let mut crashes = Vec::new();
    for node in info.nodes.iter().chain(&info.guests) {
        let of_node = dir.join("nodes").join(node);
        let log = lines(&of_node.join("log.jsonl"), IfMissing::Error, &mut unreadable);
        logs.insert(node.clone(), log);
        for name in ["jobtracker.log", "stderr.log"] {
            crashes.extend(crash_markers(node, &of_node.join(name)));
        }
    }
    for (name, log) in program_logs(dir) {
        crashes.extend(crash_markers(&name, &log));
    }
    Ok(Evidence {
        info,
        history,
        execs,
        answers,
        effects,
        feedback,
        faults,
        saves,
        logs,
        digests,
        crashes,
        unreadable,
    })
}

/// Converts submissions through a FailStore to submits with an unknown outcome, for the rules other than F2.
/// They may be applied long after the call has returned.
fn as_operations(saves: &[Save]) -> Vec<Event> {
    let invoked = saves.iter().filter(|save| save.ev == SaveEvent::Invoke);
    let events = invoked.zip(FIRST_SAVE_PROCESS..).flat_map(|(save, p)| {
        let event = |kind, v| Event {
            t: save.t,
            p,
            kind,
            f: "submit".into(),
            req: format!("save-{}", save.task),
            job: Some(save.task.clone()),
            node: None,
            v,
            pos: None,
            rdx: None,
            err: None,
        };
        let arguments = serde_json::json!({ "spec": save.spec });
        [event(EventKind::Invoke, arguments), event(EventKind::Info, serde_json::Value::Null)]
    });
    events.collect()
}

/// The hosts and the logs of the TaskTrackers, and of the Python and Java clients.
fn program_logs(dir: &Path) -> Vec<(String, PathBuf)> {
    let entries = fs::read_dir(dir.join("nodes")).into_iter().flatten().flatten();
    let logs = entries.flat_map(|entry| {
        let host = entry.file_name().to_string_lossy().into_owned();
        ["tasktracker.log", "client.log"].map(|name| (host.clone(), entry.path().join(name)))
    });
    let mut logs: Vec<_> = logs.filter(|(_, log)| log.exists()).collect();
    logs.sort();
    logs
}

/// Whether a missing file is an error or is treated as empty.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfMissing {
    Error,
    Empty,
}

fn lines<T: DeserializeOwned>(path: &Path, missing: IfMissing, unreadable: &mut Vec<String>) -> Vec<T> {
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) => {
            let absent = error.kind() == std::io::ErrorKind::NotFound;
            if !absent || missing == IfMissing::Error {
                unreadable.push(format!("{}: {error}", path.display()));
            }
            return Vec::new();
        }
    };
    let numbered = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let read = numbered.filter_map(|(i, line)| match serde_json::from_str(line) {
        Ok(value) => Some(value),
        Err(error) => {
            unreadable.push(format!("{}:{}: {error}", path.display(), i + 1));
            None
        }
    });
    read.collect()
}

/// Returns the lines of a log file that indicate a crash.
fn crash_markers(node: &str, path: &Path) -> Vec<CrashMarker> {
    let Ok(bytes) = fs::read(path) else { return Vec::new() };
    let text = String::from_utf8_lossy(&bytes);
    let marked = text.lines().filter(|line| CRASH_MARKERS.iter().any(|marker| line.contains(marker)));
    marked.map(|line| CrashMarker { node: node.to_owned(), line: line.chars().take(500).collect() }).collect()
}
