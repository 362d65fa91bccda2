//! The one definition of a fit member: it syncs, has disk space, is caught up, and its leader loop advances.
//!
//! Each node judges itself and reports the result. Leadership and `doctor` use all four facts. Readiness and the membership guards
//! ignore space, because replicas fill together and must still finish their jobs. An unfit node still votes and replicates.

use std::time::Duration;

use super::{Health, millis};
use crate::pb;

/// A node is behind if it has more committed entries than this to apply, or has needed longer than `BEHIND_MAX` for them.
const LAG_MAX: u64 = 100_000;
const BEHIND_MAX: Duration = Duration::from_secs(10);
/// Space is ample from this many percentage points above the limit.
const AMPLE_MARGIN_PERCENT: u64 = 5;

/// A node's judgement of itself. Each duration is set only while the node has that problem.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fitness {
    pub disk_stalled_for: Option<Duration>,
    pub space: Space,
    pub behind_for: Option<Duration>,
    /// Why a node that is behind could not receive its snapshot.
    pub snapshot_error: Option<String>,
    pub loop_stalled_for: Option<Duration>,
}

/// A node's free disk space, compared with its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Space {
    /// At most half of the limit is free.
    Critical,
    Low,
    #[default]
    Sufficient,
    Ample,
}

impl Space {
    pub fn of(free_percent: u64, free_min_percent: u64) -> Space {
        match free_percent.checked_sub(free_min_percent) {
            None if 2 * free_percent <= free_min_percent => Space::Critical,
            None => Space::Low,
            Some(..AMPLE_MARGIN_PERCENT) => Space::Sufficient,
            Some(_) => Space::Ample,
        }
    }
}

impl Fitness {
    /// Describes the first of the four facts that does not hold.
    pub fn problem(&self) -> Option<String> {
        let space = "it has less free disk space than limits.disk_free_min_percent";
        self.problem_ignoring_space().or_else(|| (self.space <= Space::Low).then(|| space.to_owned()))
    }

    pub fn problem_ignoring_space(&self) -> Option<String> {
        let lasting = [
            (self.disk_stalled_for, "its disk has been stalled"),
            (self.loop_stalled_for, "its leader loop has not advanced"),
            (self.behind_for, "it has been too far behind"),
        ];
        let (time, problem) = lasting.into_iter().find_map(|(time, problem)| Some((time?, problem)))?;
        let cause = self.snapshot_error.as_ref().map(|error| format!("; {error}")).unwrap_or_default();
        Some(format!("{problem} for {:.1} s{cause}", time.as_secs_f64()))
    }

    /// Returns whether the node knows that its tables may lack changes that were committed seconds ago.
    pub fn has_stale_tables(&self) -> bool {
        self.disk_stalled_for.is_some() || self.behind_for.is_some()
    }

    pub(crate) fn to_wire(&self) -> pb::FitnessReport {
        pb::FitnessReport {
            disk_stalled_ms: self.disk_stalled_for.map(millis),
            behind_ms: self.behind_for.map(millis),
            loop_stalled_ms: self.loop_stalled_for.map(millis),
            space_low: self.space <= Space::Low,
            space_critical: self.space == Space::Critical,
            space_ample: self.space == Space::Ample,
            snapshot_error: self.snapshot_error.clone(),
        }
    }

    pub(crate) fn from_wire(report: pb::FitnessReport) -> Fitness {
        Fitness {
            disk_stalled_for: report.disk_stalled_ms.map(Duration::from_millis),
            space: match (report.space_low, report.space_ample) {
                _ if report.space_critical => Space::Critical,
                (true, _) => Space::Low,
                (false, false) => Space::Sufficient,
                (false, true) => Space::Ample,
            },
            behind_for: report.behind_ms.map(Duration::from_millis),
            snapshot_error: report.snapshot_error,
            loop_stalled_for: report.loop_stalled_ms.map(Duration::from_millis),
        }
    }
}

impl Health {
    pub(crate) fn fitness(&self, now: std::time::Instant) -> Fitness {
        let applied = self.applied();
        let (lag, snapshot_error) =
            (self.contact.apply_lag(applied, now), self.snapshots.receive_error(applied));
        let is_behind =
            lag > BEHIND_MAX || self.contact.entries_behind(applied) > LAG_MAX || snapshot_error.is_some();
        Fitness {
            disk_stalled_for: self.disk().stall(),
            space: *self.space.lock(),
            behind_for: is_behind.then_some(lag),
            snapshot_error,
            loop_stalled_for: self.loop_stall(),
        }
    }
}
