//! Keeps a few facts about every schedule in memory, so that a search for problems reads only the rows of the schedules
//! that may have one.
//!
//! The index may name a healthy schedule, but it never omits one for which the JobTracker's `health` module finds a problem.
//! Each map is a function of one table, so the order of a command's writes does not matter.

use std::collections::BTreeMap;
use std::iter::Peekable;

use raftsman_domain::{JobId, Millis, NodeGroup, Timestamp};

use crate::schema::key::Key;
use crate::schema::row::{JobRow, PeriodicRow, Recurrence, Row, SkipReason};
use crate::schema::run_summary::RunSummaryRow;

/// How strongly the facts about a schedule suggest a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Suspicion {
    /// The schedule is in a state that is usually harmless, such as having an active run.
    Possible,
    /// The schedule is failing, has skipped an occurrence, is held, or has passed a time limit.
    Likely,
}

#[derive(Debug, Default)]
pub struct ScheduleSigns {
    plans: BTreeMap<JobId, Plan>,
    /// Most schedules have no entry here. An ended one may keep its entry.
    limits: BTreeMap<JobId, Limits>,
    results: BTreeMap<JobId, Results>,
}

/// The facts from a [`PeriodicRow`].
#[derive(Debug, PartialEq, Eq)]
struct Plan {
    node_group: NodeGroup,
    /// When the next run should be created. It is [`Timestamp::MAX`] if that is not known.
    next: Timestamp,
    /// The number of finished runs and skipped ranges.
    finished: u64,
    /// What the row suggests by itself.
    suspicion: Option<Suspicion>,
    /// What it suggests if a skip has followed the last result.
    skip: Option<Suspicion>,
    /// What it suggests if `no_success_for` has passed.
    staleness: Option<Suspicion>,
}

/// The facts from a [`JobRow`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Limits {
    is_held: bool,
    has_deadline: bool,
    no_success_for: Option<Millis>,
    /// The time from which `no_success_for` counts if no run has succeeded since.
    since: Timestamp,
}

/// The facts from a [`RunSummaryRow`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Results {
    is_failing: bool,
    /// The number that follows that of the last run with a result.
    next_number: u64,
    last_end: Timestamp,
    last_success: Timestamp,
}

impl ScheduleSigns {
    /// The number of active periodic jobs.
    pub fn schedules(&self) -> usize {
        self.plans.len()
    }

    /// Returns the schedules that may have a problem at `now`, in the order of their ids. A schedule is late after `late_after`.
    pub fn suspects(
        &self,
        now: Timestamp,
        late_after: Millis,
    ) -> impl Iterator<Item = (JobId, &NodeGroup, Suspicion)> {
        self.joined().filter_map(move |(job, plan, limits, results)| {
            let is_stale = limits
                .no_success_for
                .is_some_and(|limit| now.since(limits.since.max(results.last_success)) > limit);
            let may_have_finished_late = limits.has_deadline && now.since(results.last_end) <= late_after;
            let is_likely = results.is_failing || limits.is_held || now.since(plan.next) > late_after;
            let signs = [
                plan.suspicion,
                is_likely.then_some(Suspicion::Likely),
                may_have_finished_late.then_some(Suspicion::Possible),
                if plan.finished > results.next_number { plan.skip } else { None },
                if is_stale { plan.staleness } else { None },
            ];
            Some((job, &plan.node_group, signs.into_iter().max().flatten()?))
        })
    }

    /// Records the new value of any row.
    #[inline]
    pub(crate) fn update(&mut self, key: &Key, new: Option<&Row>) {
        match (key, new) {
            (Key::Periodic(job), Some(Row::Periodic(row))) => _ = self.plans.insert(*job, Plan::of(row)),
            (Key::Periodic(job), _) => _ = self.plans.remove(job),
            (Key::RunSummary(job), Some(Row::RunSummary(row))) => {
                self.results.insert(*job, Results::of(row));
            }
            (Key::RunSummary(job), _) => _ = self.results.remove(job),
            // A plain job takes this path.
            (Key::Job(_), Some(Row::Job(row))) if !row.may_have_details() => {}
            (Key::Job(job), Some(Row::Job(row))) => match Limits::of(row) {
                Some(limits) => _ = self.limits.insert(*job, limits),
                None => _ = self.limits.remove(job),
            },
            (Key::Job(job), _) => _ = self.limits.remove(job),
            _ => {}
        }
    }

    /// Whether both indexes have the same facts about the schedules whose rows suggest nothing by themselves, and the same
    /// plans. A manual run can revive an ended job, whose limits a rebuild has not read.
    pub(crate) fn agrees_with(&self, other: &ScheduleSigns) -> bool {
        let is_quiet = |(_, plan, ..): &(JobId, &Plan, Limits, Results)| plan.suspicion.is_none();
        self.plans == other.plans && self.joined().filter(is_quiet).eq(other.joined().filter(is_quiet))
    }

    /// A merge join of the three maps.
    fn joined(&self) -> impl Iterator<Item = (JobId, &Plan, Limits, Results)> {
        let (mut limits, mut results) = (self.limits.iter().peekable(), self.results.iter().peekable());
        self.plans
            .iter()
            .map(move |(job, plan)| (*job, plan, seek(&mut limits, *job), seek(&mut results, *job)))
    }
}

/// Advances to `job`, and returns its entry or the default.
fn seek<'a, T: Copy + Default + 'a>(
    entries: &mut Peekable<impl Iterator<Item = (&'a JobId, &'a T)>>,
    job: JobId,
) -> T {
    while entries.next_if(|(id, _)| **id < job).is_some() {}
    entries.next_if(|(id, _)| **id == job).map(|(_, entry)| *entry).unwrap_or_default()
}

impl Plan {
    fn of(row: &PeriodicRow) -> Plan {
        let suspicion = if row.extension.idle_until == Some(Timestamp::MAX) {
            Some(Suspicion::Likely)
        } else {
            let is_active = row.active_runs > 0 || matches!(row.recurrence, Recurrence::Stopped { .. });
            is_active.then_some(Suspicion::Possible)
        };
        // A suspension is harmless unless a restore has caused it, and an on-demand job may have no results to compare with.
        let is_deliberate = row.last_skip.is_some_and(|(number, reason)| {
            number + 1 == row.next_number && matches!(reason, SkipReason::Superseded | SkipReason::Suspended)
        });
        let unless_harmless = |may_be_harmless| {
            (!row.suspended).then_some(if may_be_harmless { Suspicion::Possible } else { Suspicion::Likely })
        };
        Plan {
            node_group: row.node_group.clone(),
            next: row.next_delayed_time().unwrap_or(Timestamp::MAX),
            finished: row.next_number.saturating_sub(row.active_runs.into()),
            suspicion,
            skip: unless_harmless(is_deliberate || row.extension.on_demand),
            // Days off may excuse the job.
            staleness: unless_harmless(row.extension.calendar.is_some()),
        }
    }
}

impl Limits {
    fn of(job: &JobRow) -> Option<Limits> {
        let fields = &job.spec.extension;
        let limits = Limits {
            is_held: job.is_held(),
            has_deadline: fields.finish_within.is_some(),
            no_success_for: fields.notify.no_success_for,
            since: job.created.max(job.schedule_since).max(fields.start.unwrap_or_default()),
        };
        let has_any = limits.is_held || limits.has_deadline || limits.no_success_for.is_some();
        (has_any && job.spec.is_periodic()).then_some(limits)
    }
}

impl Results {
    fn of(summary: &RunSummaryRow) -> Results {
        let last = summary.recent.first();
        Results {
            is_failing: summary.failures_in_a_row > 0 || !summary.extension.failed_triggers.is_empty(),
            next_number: last.map_or(0, |run| run.number + 1),
            last_end: last.map(|run| run.ended).unwrap_or_default(),
            last_success: summary.last_success.unwrap_or_default(),
        }
    }
}
