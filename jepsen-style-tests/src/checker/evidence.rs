//! All records of a test run, in memory. The checker does not depend on whether they were loaded from a
//! directory or produced by a simulation.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::history::format::{
    Answer, AppliedEntry, Effect, Event, Exec, Fault, ReceivedFeedback, RunInfo, Save,
};

#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    pub(crate) info: RunInfo,
    pub(crate) history: Vec<Event>,
    pub(crate) execs: Vec<Exec>,
    pub(crate) answers: Vec<Answer>,
    pub(crate) effects: Vec<Effect>,
    pub(crate) feedback: Vec<ReceivedFeedback>,
    pub(crate) faults: Vec<Fault>,
    /// The submissions of JobClients with a FailStore, and their results.
    pub(crate) saves: Vec<Save>,
    /// The log export of each node, by node name.
    pub(crate) logs: BTreeMap<String, Vec<AppliedEntry>>,
    /// The digests that the harness queried from the nodes.
    pub(crate) digests: Vec<NodeDigest>,
    /// The lines on the nodes' standard error that indicate a crash.
    pub(crate) crashes: Vec<CrashMarker>,
    /// Unreadable lines and missing files. They are reported, never skipped silently.
    pub(crate) unreadable: Vec<String>,
}

/// One line of `digests.jsonl`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct NodeDigest {
    pub(crate) node: String,
    pub(crate) index: u64,
    pub(crate) digest: String,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CrashMarker {
    pub(crate) node: String,
    pub(crate) line: String,
}

impl Evidence {
    /// Returns the latest recorded time.
    pub(crate) fn end_ns(&self) -> u64 {
        let ends = [
            self.history.iter().map(|event| event.t).max(),
            self.execs.iter().map(|exec| exec.t).max(),
            self.faults.iter().map(|fault| fault.t).max(),
            Some(self.info.drained_ns),
        ];
        ends.into_iter().flatten().max().unwrap_or(0)
    }

    /// Returns the recorded wall clock time at the start of the test run, in nanoseconds since 1970.
    pub(crate) fn started_wall_ns(&self) -> Option<i128> {
        self.info.started_at.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_nanosecond)
    }

    /// Converts a monotonic time to the host's wall clock, which no fault can skew.
    pub(crate) fn wall_ns(&self, t: u64) -> Option<i128> {
        self.started_wall_ns().map(|start| start + i128::from(t) - i128::from(self.info.started_ns))
    }
}
