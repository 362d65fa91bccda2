//! The rule that a schedule is a problem when it should have produced a success and has not.
//!
//! Only times and results decide whether a success is overdue. The state of a run can name the cause, or show that an
//! operator wants it to wait, so a new way to wait is reported without being known here.

use raftsman_domain::{JobId, JobSpec, Timestamp};
use raftsman_state_machine::schema::row::{
    ActiveRun, ActiveState, FinalState, PeriodicRow, Recurrence, SkipReason,
};
use raftsman_state_machine::{BaseError, ReadRows};

use super::{Assessment, Cause, Condition, Health, ProblemCode};

/// A run that causes no skips may take this many times as long as the slowest recent success.
const USUAL_DURATION_FACTOR: u64 = 2;
/// A run may lose one execution with its TaskTracker, and still get the full time for the next.
const EXECUTIONS_EXCUSED: u32 = 2;

/// Why a schedule should have succeeded by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overdue {
    /// Later occurrences are skipped because of the run.
    BlocksSchedule,
    /// A whole period has passed, and no run has succeeded since this one was created.
    NoSuccess,
}

impl Overdue {
    pub(super) fn code(self) -> ProblemCode {
        match self {
            Overdue::BlocksSchedule => ProblemCode::BlocksSchedule,
            Overdue::NoSuccess => ProblemCode::NoSuccess,
        }
    }
}

impl Health<'_> {
    /// Decides whether the success that an active run was to produce is overdue.
    pub(super) fn overdue(
        &self,
        (id, row): (JobId, &PeriodicRow),
        live: &ActiveRun,
    ) -> Result<Option<Overdue>, BaseError> {
        let (age, is_overtaken) = (self.now.since(live.created), row.settled > live.due);
        if is_overtaken
            && matches!(row.last_skip, Some((_, SkipReason::PreviousStillActive | SkipReason::TooManyActive)))
        {
            return Ok(Some(Overdue::BlocksSchedule));
        }
        let has_period_passed = match row.recurrence {
            Recurrence::Grid { interval, .. } if row.extension.fixed_delay => age > interval,
            Recurrence::Grid { .. } | Recurrence::Planned { .. } => is_overtaken && !row.extension.on_demand,
            Recurrence::Stopped { .. } => false,
        };
        if !has_period_passed {
            return Ok(None);
        }
        let summary = self.rows.run_summary(id)?.unwrap_or_default();
        let successes = summary.recent.iter().filter(|run| run.final_state == FinalState::Succeeded);
        let usual = successes.filter_map(|run| Some(run.duration?.get())).max().unwrap_or(0);
        let is_overdue = summary.last_success <= Some(live.created)
            && age.get() > usual.saturating_mul(USUAL_DURATION_FACTOR);
        Ok(is_overdue.then_some(Overdue::NoSuccess))
    }

    /// Relates the problems that only say that a success is missing to their cause, and silences them during a drain. The
    /// problems must be sorted.
    pub(super) fn explain_missing_success(
        &self,
        spec: &JobSpec,
        assessment: &mut Assessment,
    ) -> Result<(), BaseError> {
        // The oldest overdue run stands for the later ones.
        let mut is_first = true;
        assessment.problems.retain(|problem| {
            let is_overdue =
                [Overdue::BlocksSchedule, Overdue::NoSuccess].map(Overdue::code).contains(&problem.code);
            !is_overdue || problem.rule.is_none() || problem.is_consequence || std::mem::take(&mut is_first)
        });
        let cause =
            assessment.problems.iter().map(|it| &it.cause).find(|it| !matches!(it, Cause::Job(_))).cloned();
        for problem in &mut assessment.problems {
            let is_stale = problem.condition == Condition::Stale;
            if let Some(cause) = cause.as_ref().filter(|_| is_stale) {
                problem.cause = cause.clone();
            }
            let has_missed_start =
                problem.condition == Condition::Skipped && matches!(problem.cause, Cause::Workers(_));
            if (is_stale || has_missed_start) && (assessment.is_held_back || self.waits.is_drained(spec)?) {
                (problem.rule, assessment.is_held_back) = (None, true);
            }
        }
        Ok(())
    }
}

/// Whether a run has started repeatedly. Its executions and waits may all be short, so its whole age counts.
pub(super) fn has_restarted(live: &ActiveRun) -> bool {
    live.retries > 0 || live.extension.parks > 0 || live.executions > EXECUTIONS_EXCUSED
}

/// Returns the start of the run's execution or steps, if it is running.
pub(super) fn running_since(live: &ActiveRun) -> Option<Timestamp> {
    if let ActiveState::Executing { since, .. } = live.state {
        return Some(since);
    }
    live.parent_state().map(|parent| parent.since)
}
