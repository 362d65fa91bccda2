//! The input of all rules: the evidence, and the data that is derived from it once.

use std::collections::BTreeMap;

use super::agreed_log::AgreedLog;
use super::evidence::Evidence;
use super::operation::{self, Operation};
use super::replay::Replay;
use super::trace::Trace;
use super::values::{Id, RunRef};
use crate::history::format::{Exec, FaultEdge, FaultOutcome, HARMLESS};

/// The evidence of a test run, with the merged log, operations, replay, trace and faults derived from it.
#[derive(Debug)]
pub(crate) struct Analysis<'a> {
    pub(crate) evidence: &'a Evidence,
    pub(crate) log: AgreedLog,
    pub(crate) operations: Vec<Operation>,
    pub(crate) malformed: Vec<String>,
    pub(crate) replay: Replay,
    pub(crate) trace: Trace,
    pub(crate) faults: Vec<FaultWindow>,
    /// The TaskTrackers' observations, indexed by execution and by job.
    execs_of_execution: BTreeMap<Id, Vec<&'a Exec>>,
    execs_of_job: BTreeMap<Id, Vec<&'a Exec>>,
    /// The log positions of each request's commands: the index of the entry and the position within it.
    pub(crate) requests: BTreeMap<String, Vec<(u64, usize)>>,
}

/// One fault, from its start to its end.
#[derive(Clone, Debug)]
pub(crate) struct FaultWindow {
    pub(crate) kind: String,
    pub(crate) detail: String,
    pub(crate) targets: Vec<String>,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) closed: bool,
    pub(crate) outcome: FaultOutcome,
}

impl FaultWindow {
    pub(crate) fn overlaps(&self, from: u64, to: u64) -> bool {
        self.from <= to && from <= self.to
    }

    pub(crate) fn hits(&self, target: &str) -> bool {
        self.targets.iter().any(|one| one == target)
    }
}

impl Analysis<'_> {
    pub(crate) fn new(evidence: &Evidence) -> Analysis<'_> {
        let log = AgreedLog::merge(evidence);
        let (mut operations, malformed) = operation::pair(&evidence.history);
        let replay = Replay::run(&log, &operations);
        let trace = Trace::follow(&log, &replay);
        let mut requests: BTreeMap<String, Vec<(u64, usize)>> = BTreeMap::new();
        for entry in log.entries.values() {
            for (position, logged) in entry.commands.iter().enumerate() {
                if let Some(request) = logged.command.request() {
                    requests.entry(request.name()).or_default().push((entry.index, position));
                }
            }
        }
        // A leader that admits no command, as with a full disk, replays a stored response with its own applied index.
        for operation in operations.iter_mut().filter(|operation| operation.is_replayed) {
            let logged_at = requests.get(&operation.req).into_iter().flatten().map(|(index, _)| *index);
            operation.pos = logged_at.filter(|index| Some(*index) <= operation.pos).max().or(operation.pos);
        }
        let mut execs_of_execution: BTreeMap<Id, Vec<&Exec>> = BTreeMap::new();
        let mut execs_of_job: BTreeMap<Id, Vec<&Exec>> = BTreeMap::new();
        for exec in &evidence.execs {
            execs_of_execution.entry(Id(exec.execution)).or_default().push(exec);
            if let Ok(run) = exec.run.parse::<RunRef>() {
                execs_of_job.entry(run.job).or_default().push(exec);
            }
        }
        let faults = windows(evidence);
        Analysis {
            evidence,
            log,
            operations,
            malformed,
            replay,
            trace,
            faults,
            execs_of_execution,
            execs_of_job,
            requests,
        }
    }

    /// Returns the TaskTrackers' observations of an execution.
    pub(crate) fn observations_of(&self, execution: Id) -> impl Iterator<Item = &Exec> {
        self.execs_of_execution.get(&execution).into_iter().flatten().copied()
    }

    /// Returns the TaskTrackers' observations of all executions of a job.
    pub(crate) fn observations_of_job(&self, job: Id) -> impl Iterator<Item = &Exec> {
        self.execs_of_job.get(&job).into_iter().flatten().copied()
    }

    /// Returns whether a fault was active between `from` and `to`, or ended at most `recovery_ns` before
    /// `from`. Harmless faults do not count.
    pub(crate) fn is_near_fault(&self, from: u64, to: u64, recovery_ns: u64) -> bool {
        let from = from.saturating_sub(recovery_ns);
        self.disruptive_faults().any(|fault| fault.overlaps(from, to))
    }

    /// Returns the faults that can explain a delay or a reclaim. A harmless one can only after another fault, because
    /// a process that restarts while DNS is down knows no addresses.
    fn disruptive_faults(&self) -> impl Iterator<Item = &FaultWindow> {
        let injected = self.faults.iter().filter(|fault| fault.outcome != FaultOutcome::Skipped);
        let others = injected.clone().filter(|fault| !HARMLESS.contains(&fault.kind.as_str()));
        let first_ns = others.map(|fault| fault.from).min().unwrap_or(u64::MAX);
        injected.filter(move |fault| fault.to >= first_ns)
    }

    /// Returns when the faults around `t` ended. Faults that are at most `recovery_ns` apart count as one.
    pub(crate) fn faults_end_after(&self, t: u64, recovery_ns: u64) -> u64 {
        self.disruptive_faults().fold(t, |faults_end, fault| {
            let follows = fault.from <= faults_end.saturating_add(recovery_ns);
            if follows && fault.to.saturating_add(recovery_ns) >= t {
                faults_end.max(fault.to)
            } else {
                faults_end
            }
        })
    }

    /// Estimates the monotonic time of a log entry from its cluster time.
    pub(crate) fn time_of(&self, index: u64) -> Option<u64> {
        let at = self.log.entries.get(&index)?.at?;
        let since_start = i128::from(at.0) * 1_000_000 - self.evidence.started_wall_ns()?;
        u64::try_from(i128::from(self.evidence.info.started_ns) + since_start).ok()
    }

    /// Formats `t` as seconds since the start of the test run.
    pub(crate) fn when(&self, t: u64) -> String {
        super::values::seconds(t, self.evidence.info.started_ns)
    }
}

fn windows(evidence: &Evidence) -> Vec<FaultWindow> {
    let mut open: BTreeMap<u64, FaultWindow> = BTreeMap::new();
    let mut all = Vec::new();
    let end = evidence.end_ns();
    let mut edges: Vec<_> = evidence.faults.iter().collect();
    edges.sort_by_key(|edge| edge.t);
    for edge in edges {
        match edge.f {
            FaultEdge::Start => {
                let window = FaultWindow {
                    kind: edge.kind.clone(),
                    detail: edge.detail.clone(),
                    targets: edge.targets.clone(),
                    from: edge.t,
                    to: end,
                    closed: edge.outcome == FaultOutcome::Skipped,
                    outcome: edge.outcome,
                };
                all.extend(open.insert(edge.id, window));
            }
            FaultEdge::Stop => {
                if let Some(mut window) = open.remove(&edge.id) {
                    window.to = edge.t;
                    window.closed = true;
                    all.push(window);
                }
            }
        }
    }
    all.extend(open.into_values());
    all.sort_by_key(|window| window.from);
    all
}
