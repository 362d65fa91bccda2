//! Finds the open failures among the finished runs.

use std::sync::Arc;

use raftsman_domain::{ErrorOrigin, JobSpec, NodeGroup, RunId, Scope, Timestamp};

use super::filter::JobFilter;
use super::finished_runs::EndCursor;
use crate::ReadRows;
use crate::rules::failures::{FailureState, error_cause, failure_group, script_programs};
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{HistoryRow, JobRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::secondary_index::{EndKey, FinalStateKind};

pub(super) const UNSUCCESSFUL: [FinalStateKind; 4] =
    [FinalStateKind::Dead, FinalStateKind::Failed, FinalStateKind::Cancelled, FinalStateKind::Skipped];
/// How many runs a count examines for each final state, starting with the newest. The node groups share this number, so
/// that one of them cannot hide the failures of the others.
const EXAMINED_MAX: usize = 10_000;
/// The node groups take turns of this many runs, and each gets at least one turn.
const TURN_RUNS: usize = 100;

/// A failure that is not closed.
#[derive(Clone, Debug)]
pub struct OpenFailure {
    pub run: RunId,
    pub spec: Arc<JobSpec>,
    pub ended: Timestamp,
    pub error: String,
    /// See [`error_cause`].
    pub cause: String,
    pub origin: Option<Arc<ErrorOrigin>>,
    /// See [`script_programs`].
    pub programs: Option<u64>,
    pub outcome_unknown: bool,
    /// See [`failure_group`].
    pub group: String,
    /// See [`FailureState::Retrying`].
    pub is_retrying: bool,
}

#[derive(Clone, Debug, Default)]
pub struct OpenFailures {
    pub runs: Vec<OpenFailure>,
    /// The runs that have a pending edit. A later run or job may have superseded it.
    pub edited: Vec<RunId>,
    /// Whether older runs were left unexamined.
    pub is_incomplete: bool,
}

/// The runs of one node group that a count examines.
#[derive(Default)]
struct Sample {
    runs: Vec<RunId>,
    has_more: bool,
}

impl Rows<'_> {
    /// Returns the failures of the jobs in `scope` that are not closed. Until other runs can be dismissed, only dead ones count.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn open_failures(&self, scope: &Scope) -> Result<OpenFailures, BaseError> {
        let mut groups = self.groups_with_history(None)?;
        groups.retain(|group| scope.has_group(group));
        let has_all = Rule::FailuresStayOpen.applies_at(self.meta().feature_level);
        let mut found = OpenFailures::default();
        for kind in UNSUCCESSFUL.into_iter().filter(|kind| has_all || *kind == FinalStateKind::Dead) {
            for sample in self.sample_candidates(&groups, kind)? {
                let before = found.runs.len();
                for run in sample.runs {
                    if let Some(row) = self.history_row(run)?
                        && (FinalStateKind::from(row.final_state) == kind || kind == FinalStateKind::Dead)
                    {
                        // The dead-run table has runs of any final state, and those are in no other table.
                        found.edited.extend(row.extension.pending_edit.is_some().then_some(run));
                        found
                            .runs
                            .extend(self.open_failure(run, &row)?.filter(|open| scope.has_job(&open.spec)));
                    }
                }
                // The dropped occurrences of a schedule are no failures, so many skipped runs are no sign of further ones.
                let expects_more = kind != FinalStateKind::Skipped || found.runs.len() > before;
                found.is_incomplete |= expects_more && sample.has_more;
            }
        }
        Ok(found)
    }

    /// Returns the newest candidates of each node group. The groups that have few leave their share to the others.
    fn sample_candidates(
        &self,
        groups: &[NodeGroup],
        kind: FinalStateKind,
    ) -> Result<Vec<Sample>, BaseError> {
        let mut lists = Vec::from_iter(
            groups.iter().map(|group| (self.failure_candidates(group, kind).peekable(), Sample::default())),
        );
        let mut taken = 0;
        loop {
            for (candidates, sample) in &mut lists {
                for cursor in candidates.by_ref().take(TURN_RUNS) {
                    sample.runs.push(cursor?.run);
                    taken += 1;
                }
                sample.has_more = candidates.peek().is_some();
            }
            if taken >= EXAMINED_MAX || lists.iter().all(|(_, sample)| !sample.has_more) {
                return Ok(lists.into_iter().map(|(_, sample)| sample).collect());
            }
        }
    }

    /// Iterates, newest first, over runs that include the open failures with this final state.
    fn failure_candidates<'a>(
        &'a self,
        group: &'a NodeGroup,
        kind: FinalStateKind,
    ) -> Box<dyn Iterator<Item = Result<EndCursor, BaseError>> + 'a> {
        let (from, before) = (Timestamp::ZERO, EndCursor::start_of(Timestamp::MAX));
        // A resolved run leaves this table, so it takes nothing from the limit.
        if kind == FinalStateKind::Dead {
            return self.newest_in(Key::DeadRun, group, from, before);
        }
        self.ended_with_outcome_before(&[EndKey::Failure(kind)], (Some(group), &[]), from, before)
            .unwrap_or_else(|| self.newest_in(Key::Finished, group, from, before))
    }

    fn open_failure(&self, run: RunId, row: &HistoryRow) -> Result<Option<OpenFailure>, BaseError> {
        // This spares most skipped and cancelled runs the read of their job.
        if !row.may_be_open_failure() {
            return Ok(None);
        }
        let Some(job) = self.job(run.job)? else { return Ok(None) };
        let (state, error) = (self.failure_state_of(run, row, &job.spec)?, row.failure_text());
        Ok((state != FailureState::Closed).then(|| OpenFailure {
            run,
            spec: Arc::clone(&job.spec),
            ended: row.ended,
            cause: error_cause(&error),
            error,
            origin: row.extension.error_origin.clone(),
            programs: script_programs(&job.spec, row),
            outcome_unknown: row.extension.outcome_unknown,
            group: failure_group((run.job, &job.spec), row),
            is_retrying: state == FailureState::Retrying,
        }))
    }
}

impl JobFilter {
    pub(super) fn matches_failure(
        &self,
        rows: &Rows<'_>,
        run: &RunView,
        job: &JobRow,
    ) -> Result<bool, BaseError> {
        if !self.open_failures {
            return Ok(true);
        }
        let RunState::Ended(row) = &run.state else { return Ok(false) };
        Ok(rows.failure_state_of(run.id, row, &job.spec)? == FailureState::Open
            && self
                .failure_group
                .as_ref()
                .is_none_or(|selection| selection.matches((run.id, &job.spec), row)))
    }
}
