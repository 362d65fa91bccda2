//! Finds the steps of the latest runs of scheduled workflows. A step is a job of its own, and is kept for the sake of its log.

use raftsman_domain::{Position, RunId};

use super::first_latest_of;
use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many children of one step are always kept.
const CHILDREN_MIN: u32 = 10;
/// Further children are kept only within this fraction of each size limit, so that a large fan-out leaves room for other
/// schedules and for recent runs.
const SHARE_DIVISOR: u64 = 4;

/// Returns those of the sorted `runs` that are such steps and have a log. It reads only the jobs of runs with a log.
pub(super) fn of_latest_runs(change: &Change<'_>, mut runs: &[RunId]) -> Result<Vec<RunId>, BaseError> {
    let mut steps = Vec::new();
    if !may_exist(change) {
        return Ok(steps);
    }
    while let (Some(first), Some(last)) = (runs.first(), runs.last()) {
        let (from, to) = (Key::JobLog(*first, Position::MIN), Key::JobLog(*last, Position::MAX));
        let Some((Key::JobLog(logged, _), _)) = change.scan(&from, &to, 1)?.pop() else { break };
        let (passed, rest) = runs.split_at(runs.partition_point(|run| *run <= logged));
        if passed.last() == Some(&logged) && is_of_latest_run(change, logged)? {
            steps.push(logged);
        }
        runs = rest;
    }
    Ok(steps)
}

/// Whether the cluster has any workflow. One without them purges its jobs without reading them.
pub(super) fn may_exist(change: &Change<'_>) -> bool {
    change.tables_before().meta().extension.owned_trees > 0
        || change.indexes().workflows().parents().values().any(|runs| !runs.is_empty())
}

pub(super) fn is_of_latest_run(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    // A child has one run.
    let job = if run.number == 0 { change.job(run.job)? } else { None };
    let parent = job.as_ref().and_then(|job| job.spec.extension.parent.as_ref());
    let Some(parent) = parent.filter(|parent| parent.index < CHILDREN_MIN || has_room(change)) else {
        return Ok(false);
    };
    Ok(first_latest_of(change, parent.root.job)?.is_some_and(|first| parent.root.number >= first))
}

fn has_room(change: &Change<'_>) -> bool {
    let (limits, totals) = (change.limits(), &change.tables_before().meta().extension);
    let run_bytes_max = limits.extension.finished_bytes_max;
    Rule::KeptRunsHaveAllChildren.applies_at(change.feature_level())
        && (run_bytes_max == 0 || totals.kept_run_bytes < run_bytes_max / SHARE_DIVISOR)
        && totals.kept_log_bytes < limits.job_log_bytes_max / SHARE_DIVISOR
}
