//! Rule L4: two attempts of a run overlap only if the older TaskTracker was paused or starved of CPU and
//! could not stop in time, or if its runner ignored the interrupt. A partition does not justify an overlap,
//! because a disconnected TaskTracker must stop its executions before they start elsewhere.

use std::collections::BTreeMap;

use super::analysis::Analysis;
use super::finding::Finding;
use super::values::Id;
use crate::history::format::{Exec, ExecEvent};

/// The faults that prevent a TaskTracker from stopping its executions.
const STALLING_FAULTS: &[&str] = &["pause", "starv", "cpu", "freeze"];

/// One attempt as its TaskTracker saw it.
struct Attempt<'a> {
    begin: &'a Exec,
    /// The time at which the runner was interrupted.
    interrupted: Option<u64>,
    /// `None` if the end of the attempt was not observed.
    end: Option<u64>,
    /// The last observation of the attempt's process, which may have died afterwards.
    last_observed: u64,
}

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for attempts in attempts(analysis).values_mut() {
        attempts.sort_by_key(|attempt| attempt.begin.execution);
        for pair in attempts.windows(2) {
            finding.checked(1);
            finding.count("further attempts", 1);
            let (older, newer) = (&pair[0], &pair[1]);
            let over = older.end.is_some_and(|end| end <= newer.begin.t);
            if over || older.begin.t > newer.begin.t {
                continue;
            }
            if older.last_observed <= newer.begin.t {
                finding.count("attempts without later observations", 1);
                continue;
            }
            finding.count("overlaps", 1);
            if older.interrupted.is_some_and(|interrupted_at| interrupted_at <= newer.begin.t) {
                finding.count("overlaps after an interrupt", 1);
            } else if was_stalled(analysis, older, newer.begin.t) {
                finding.count("overlaps with a stalled TaskTracker", 1);
            } else {
                finding.violation(format!(
                    "{} of {} started on {} at {} while {} was still running on {} (since {}), and no \
                     fault prevented it from stopping",
                    Id(newer.begin.execution),
                    newer.begin.run,
                    newer.begin.tracker,
                    analysis.when(newer.begin.t),
                    Id(older.begin.execution),
                    older.begin.tracker,
                    analysis.when(older.begin.t)
                ));
            }
        }
    }
    finding
}

fn attempts<'a>(analysis: &'a Analysis<'_>) -> BTreeMap<&'a str, Vec<Attempt<'a>>> {
    let mut all: BTreeMap<&str, BTreeMap<u64, Attempt<'_>>> = BTreeMap::new();
    let mut execs: Vec<&Exec> = analysis.evidence.execs.iter().collect();
    execs.sort_by_key(|exec| exec.t);
    let processes = ProcessLifetimes::new(&execs);
    for exec in execs {
        let of_run = all.entry(&exec.run).or_default();
        match (exec.ev, of_run.get_mut(&exec.execution)) {
            (ExecEvent::Begin, None) => {
                let (end, last_observed) = (processes.death(analysis, exec), processes.last_observed(exec));
                of_run.insert(exec.execution, Attempt { begin: exec, interrupted: None, end, last_observed });
            }
            (ExecEvent::Interrupted, Some(attempt)) => attempt.interrupted = Some(exec.t),
            (ExecEvent::End, Some(attempt)) => attempt.end = Some(exec.t),
            (ExecEvent::Begin, Some(_)) | (_, None) => {}
        }
    }
    all.into_iter().map(|(run, attempts)| (run, attempts.into_values().collect())).collect()
}

/// The first and last observation of each process of each TaskTracker.
struct ProcessLifetimes<'a>(BTreeMap<&'a str, BTreeMap<u32, (u64, u64)>>);

impl<'a> ProcessLifetimes<'a> {
    fn new(execs: &[&'a Exec]) -> ProcessLifetimes<'a> {
        let mut all: BTreeMap<&str, BTreeMap<u32, (u64, u64)>> = BTreeMap::new();
        for exec in execs {
            let (_, last) = all.entry(&exec.tracker).or_default().entry(exec.pid).or_insert((exec.t, exec.t));
            *last = exec.t;
        }
        ProcessLifetimes(all)
    }

    fn last_observed(&self, of: &Exec) -> u64 {
        self.0[of.tracker.as_str()][&of.pid].1
    }

    /// Returns when the process that started an attempt died: at its kill, or at the latest when a successor
    /// appeared. Two processes can share an identity, so a successor must appear after the process was last
    /// observed.
    fn death(&self, analysis: &Analysis<'_>, begin: &Exec) -> Option<u64> {
        let kills = analysis.faults.iter().filter(|fault| {
            let kills = ["kill", "power", "restart"].iter().any(|name| fault.kind.contains(name));
            kills && fault.hits(&begin.tracker) && fault.from >= begin.t
        });
        let processes = &self.0[begin.tracker.as_str()];
        let last_seen = self.last_observed(begin);
        let successors = processes.values().map(|(first, _)| *first).filter(|first| *first > last_seen);
        let panics = analysis
            .faults
            .iter()
            .filter(|fault| fault.kind == "failpoint" && fault.hits(&begin.tracker) && fault.to >= begin.t);
        let panics = panics.map(|fault| if fault.from >= begin.t { fault.from } else { fault.to });
        kills.map(|fault| fault.from).chain(panics).chain(successors).min()
    }
}

fn was_stalled(analysis: &Analysis<'_>, older: &Attempt<'_>, until: u64) -> bool {
    analysis.faults.iter().any(|fault| {
        STALLING_FAULTS.iter().any(|name| fault.kind.contains(name))
            && fault.hits(&older.begin.tracker)
            && fault.overlaps(older.begin.t, until)
    })
}
