//! The health of jobs: why a run waits, and which conditions need a person. Alarms, `doctor`, `job get`, `job explain`
//! and the console all report what this module computes. It reads one snapshot of the rows, and the time is an input.
//!
//! `docs/decisions/job-alarms.md` explains the design.

mod advice;
mod audience;
mod failure_rows;
mod failures;
mod outcomes;
mod problem;
mod problem_code;
mod runs;
mod schedules;
mod search;
pub mod wait_reasons;
mod waits;

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use raftsman_domain::{JobId, Millis, NodeGroup, RunId, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::{JobRow, PeriodicRow};
use raftsman_state_machine::schema::target::TargetRoute;
use raftsman_state_machine::views::listing::schedules::Suspicion;
use raftsman_state_machine::{BaseError, Indexes, LoadSnapshot, Rows, RunState, Tables};

use crate::JobTracker;
use wait_reasons::WaitExplainer;

pub use advice::{Action, Advice, option};
pub(crate) use problem::format_duration;
pub use problem::{Cause, Condition, Problem};
pub use problem_code::ProblemCode;
pub use raftsman_state_machine::views::listing::open_failures::{OpenFailure, OpenFailures};
pub use search::{Found, Search};

/// How many active runs of one job are examined, starting with the oldest.
const ACTIVE_RUNS_MAX: usize = 128;

/// Gives brief access to the in-memory indexes and to the planner, which a snapshot of the rows does not have. They may
/// be a moment newer than the rows.
pub type IndexReader<'a> = &'a dyn Fn(&mut dyn FnMut(&Tables));

/// Returns what `read` finds in the indexes.
pub fn read_indexes<T: Default>(reader: IndexReader<'_>, read: impl Fn(&Indexes) -> T) -> T {
    let mut found = T::default();
    reader(&mut |tables| found = read(tables.indexes()));
    found
}

impl JobTracker {
    /// Returns an [`IndexReader`] that locks the state machine for each read. Do not use it while holding that lock.
    pub fn index_reader(&self) -> impl Fn(&mut dyn FnMut(&Tables)) {
        |read| self.with_state(|machine| read(machine.tables()))
    }

    /// Returns the health of jobs as of now, with this node's threshold for lateness.
    pub fn health<'a>(
        &self,
        rows: &'a Rows<'a>,
        load: &'a LoadSnapshot,
        indexes: IndexReader<'a>,
    ) -> Health<'a> {
        Health::new(rows, load, indexes, self.now(), self.options().alarms.thresholds.cron_lateness_max)
    }
}

/// Evaluates jobs on one snapshot.
#[expect(missing_debug_implementations, reason = "it borrows a closure")]
pub struct Health<'a> {
    rows: &'a Rows<'a>,
    indexes: IndexReader<'a>,
    waits: WaitExplainer<'a>,
    now: Timestamp,
    /// How long a scheduled run may wait before it counts as late. Shorter waits are normal in a busy node group.
    late_after: Millis,
    /// Set once a job has had more runs or descendants than are examined.
    has_reached_a_limit: Cell<bool>,
    /// The routes of the stored targets, which are read on first use.
    routes: OnceCell<Vec<TargetRoute>>,
}

/// The health of one job.
#[derive(Debug, Default)]
pub struct Assessment {
    /// The most urgent first. It includes the [consequences](Problem::is_consequence) of other problems.
    pub problems: Vec<Problem>,
    /// Whether an operator has suspended the job or paused its node group.
    pub is_paused: bool,
    /// Whether the job's runs wait only for something that an operator has drained, paused or suspended.
    pub is_held_back: bool,
}

impl<'a> Health<'a> {
    /// `load` must hold the index counts from the moment at which `rows` was taken.
    pub fn new(
        rows: &'a Rows<'a>,
        load: &'a LoadSnapshot,
        indexes: IndexReader<'a>,
        now: Timestamp,
        late_after: Millis,
    ) -> Health<'a> {
        Health {
            rows,
            indexes,
            waits: WaitExplainer::new(rows, load, indexes),
            now,
            late_after,
            has_reached_a_limit: Cell::new(false),
            routes: OnceCell::new(),
        }
    }

    pub fn waits(&self) -> &WaitExplainer<'a> {
        &self.waits
    }

    /// Returns the schedules of the wanted node groups that may have a problem, in the order of their ids. It reads no rows.
    pub fn suspect_schedules(&self, is_wanted: impl Fn(&NodeGroup) -> bool) -> Vec<(JobId, Suspicion)> {
        let mut found = Vec::new();
        (self.indexes)(&mut |tables| {
            let suspects = tables.schedule_signs().suspects(self.now, self.late_after);
            found = suspects
                .filter(|(_, group, _)| is_wanted(group))
                .map(|(job, _, level)| (job, level))
                .collect();
        });
        found
    }

    /// Returns the problems of a job's schedule, of its active runs and of their descendants.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn assess(
        &self,
        id: JobId,
        job: &Arc<JobRow>,
        periodic: Option<&PeriodicRow>,
    ) -> Result<Assessment, BaseError> {
        let is_paused = job.suspended.is_some() || self.rows.paused(&job.spec.node_group)?.is_some();
        let mut problems = Vec::from_iter(self.held_by_restore(id, job));
        let runs = match periodic {
            Some(row) => {
                problems.extend(self.schedule_problems(id, job, row, is_paused)?);
                if row.active_runs as usize > ACTIVE_RUNS_MAX {
                    self.has_reached_a_limit.set(true);
                }
                if row.active_runs > 0 { self.rows.active_runs_of(id, ACTIVE_RUNS_MAX)? } else { Vec::new() }
            }
            // A job without a schedule has at most one active run, which is its last one.
            None => {
                let last = job.next_number.checked_sub(1).map(|number| RunId { job: id, number });
                Vec::from_iter(last.map(|run| self.rows.run(run)).transpose()?.flatten())
            }
        };
        let mut is_held_back = !runs.is_empty();
        for run in runs {
            match &run.state {
                RunState::Active(live) => {
                    is_held_back &= self.add_run_problems((run.id, live), &mut problems)?
                }
                RunState::Ended(row) => {
                    is_held_back = false;
                    problems.extend(self.open_failure((run.id, &job.spec), row)?);
                    problems.extend(self.open_edit((id, &job.spec))?);
                    problems.extend(self.late_finish(job, run.id, row));
                }
            }
        }
        for problem in &mut problems {
            problem.routed_tags = self.routed_tags(&problem.spec);
        }
        problems.sort_by_key(|problem| problem.condition);
        let mut assessment = Assessment { problems, is_paused, is_held_back };
        if periodic.is_some() && !assessment.problems.is_empty() {
            self.explain_missing_success(&job.spec, &mut assessment)?;
        }
        Ok(assessment)
    }

    /// Summarizes an assessment in the released values, which cannot express every problem.
    pub fn schedule_health(&self, assessment: &Assessment) -> pb::ScheduleHealth {
        let has = |test: &dyn Fn(&Problem) -> bool| assessment.problems.iter().any(test);
        // TaskTrackers come and go during a deploy.
        let is_brief =
            |problem: &Problem| problem.lacks_worker && self.now.since(problem.since) <= self.late_after;
        if has(&|problem| matches!(problem.condition, Condition::Failed | Condition::StepFailed)) {
            pb::ScheduleHealth::Failing
        } else if assessment.is_paused && !has(&|problem| problem.condition == Condition::Slow) {
            pb::ScheduleHealth::Suspended
        } else if has(&|problem| !is_brief(problem)) {
            pb::ScheduleHealth::Overdue
        } else {
            pb::ScheduleHealth::Healthy
        }
    }
}
