//! Describes a problem for a list: its job's name and input, its error in one line, and the failures that it counts.

use std::sync::Arc;

use raftsman_domain::RunId;
use raftsman_domain::presentation::{error_line, input_preview, job_name};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::ReadRows;
use raftsman_state_machine::rules::failures::{cause_key, described_cause};
use raftsman_state_machine::schema::row::HistoryRow;
use raftsman_state_machine::views::failure_selection::{EndOfRun, FailureSelection};

use super::{Cause, Health, OpenFailure, Problem};

/// How many failures a problem shows as examples. The protocol documents it.
const EXAMPLES_MAX: usize = 3;

/// The open failures that one problem stands for.
#[derive(Clone, Debug)]
pub(super) struct CountedFailures {
    first: EndOfRun,
    last: EndOfRun,
    /// Whether a limit may have kept older failures from being counted.
    is_incomplete: bool,
    /// The run that the problem names, and then the newest.
    examples: Vec<OpenFailure>,
}

impl CountedFailures {
    /// `failures` must be sorted by their end. Returns `None` if there are none.
    pub(super) fn of(
        failures: &[&OpenFailure],
        named: Option<RunId>,
        is_incomplete: bool,
    ) -> Option<CountedFailures> {
        let (first, last) = (failures.first()?, failures.last()?);
        let is_named = |failure: &&OpenFailure| Some(failure.run) == named;
        let others = failures.iter().rev().copied().filter(|failure| !is_named(failure));
        let examples = failures.iter().copied().find(is_named).into_iter().chain(others);
        Some(CountedFailures {
            first: (first.ended, first.run),
            last: (last.ended, last.run),
            is_incomplete,
            examples: examples.take(EXAMPLES_MAX).cloned().collect(),
        })
    }
}

impl Problem {
    /// Selects the counted failures, unless they may have done their work and so must not be retried together.
    pub fn failure_selection(&self) -> Option<FailureSelection> {
        if self.outcome_unknown || self.cause == Cause::Restore {
            return None;
        }
        self.dismiss_selection()
    }

    /// Identifies the cause of a schedule's failures, whichever schedule has them. An exit code alone is no cause.
    pub(super) fn cause_across_schedules(&self) -> Option<String> {
        let failure = self.counted.as_ref()?.examples.first()?;
        if !self.spec.is_periodic() || self.failure_selection().is_none() {
            return None;
        }
        let origin = failure.origin.as_deref();
        let cause = if origin.is_some() { String::new() } else { described_cause(&failure.error)? };
        Some(format!("{:016x}", cause_key(None, Some((origin, &cause)))))
    }

    /// Selects the counted failures, and no later ones.
    pub fn dismiss_selection(&self) -> Option<FailureSelection> {
        let (counted, group) = (self.counted.as_ref()?, self.failure_group.clone()?);
        let first = counted.is_incomplete.then_some(counted.first);
        Some(FailureSelection::Counted {
            group,
            first,
            last: counted.last,
            outcome_unknown: self.outcome_unknown,
        })
    }
}

/// Like advice, these details are left out if the disk cannot be read, so that the problem itself is still reported.
impl Health<'_> {
    /// Returns a wire form in which only the outline and the details are set.
    pub(super) fn details(&self, problem: &Problem) -> pb::Problem {
        let row = problem.run.and_then(|run| self.finished_run(run));
        let overrides = match &row {
            Some(row) => row.shown_overrides(),
            None => problem
                .run
                .and_then(|run| self.rows.active_run(run).ok().flatten())
                .and_then(|live| live.shown_overrides()),
        };
        // The problem has only the beginning of the error, and a traceback can name its exception last.
        let failed = row.filter(|row| row.has_failed() && row.failure_text() == problem.error);
        let origin = failed.as_ref().and_then(|row| row.extension.error_origin.as_deref());
        let counted = problem.counted.as_ref();
        let examples = counted.into_iter().flat_map(|counted| &counted.examples);
        pb::Problem {
            name: job_name(&problem.spec).to_owned(),
            kind: problem.spec.kind.to_string(),
            periodic: problem.spec.is_periodic(),
            input_preview: input_preview(&problem.spec, overrides.as_deref()),
            error_line: error_line(failed.as_ref().map_or(problem.error.as_str(), |row| row.whole_error())),
            error_origin: origin.map(pb::ErrorOrigin::from),
            first_time: counted.map(|counted| timestamp(counted.first.0)),
            last_time: counted.map(|counted| timestamp(counted.last.0)),
            examples: examples.map(|failure| self.example(failure)).collect(),
            failure_selection: problem.failure_selection().map(|it| it.to_string()).unwrap_or_default(),
            dismiss_selection: problem.dismiss_selection().map(|it| it.to_string()).unwrap_or_default(),
            ..problem.outline()
        }
    }

    fn example(&self, failure: &OpenFailure) -> pb::FailureExample {
        let row = self.finished_run(failure.run);
        let overrides = row.as_ref().and_then(|row| row.shown_overrides());
        pb::FailureExample {
            run_id: failure.run.to_string(),
            job_id: failure.run.job.to_string(),
            task_id: failure.spec.task_id.to_string(),
            name: job_name(&failure.spec).to_owned(),
            input_preview: input_preview(&failure.spec, overrides.as_deref()),
            error_line: error_line(row.as_ref().map_or(failure.error.as_str(), |row| row.whole_error())),
            end_time: Some(timestamp(failure.ended)),
        }
    }

    fn finished_run(&self, run: RunId) -> Option<Arc<HistoryRow>> {
        self.rows.history_row(run).ok().flatten()
    }
}
