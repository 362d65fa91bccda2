//! Makes a retry or a trigger conditional on its dry run (optimistic concurrency control).
//!
//! The request names the run that the dry run predicted, so the plan has seen no run from that number on. The request is
//! rejected if one of those may do its work.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId, RunOverrides, Timestamp};

use crate::schema::command::RequestKey;
use crate::schema::level::Rule;
use crate::schema::reply::Rejection;
use crate::tables::transaction::Change;
use crate::{BaseError, Order, RunState, RunView};

/// Bounds the search. A plan that has missed more runs than this is outdated.
const UNSEEN_RUNS_MAX: usize = 256;

/// Checks a request that would create a run with these overrides. Only a retry has a scheduled `time`.
pub(in crate::apply) fn problem(
    change: &Change<'_>,
    predicted: RunId,
    (job, spec): (JobId, &JobSpec),
    (overrides, time): (Option<&Arc<RunOverrides>>, Option<Timestamp>),
) -> Result<Option<String>, BaseError> {
    let may_do_the_work = |run: &RunView| {
        let (is_manual, input, planned) = match &run.state {
            RunState::Active(it) => (it.manual, it.extension.overrides.as_ref(), it.extension.planned),
            RunState::Ended(it) => (it.manual, it.extension.overrides.as_ref(), it.extension.planned),
        };
        let has_other_time = time.zip(planned).is_some_and(|(own, other)| own != other);
        !spec.is_periodic() || is_manual && input == overrides && !has_other_time
    };
    let last_seen = predicted.number.checked_sub(1);
    let unseen = change.rows_before().runs(job, Order::Oldest, last_seen, UNSEEN_RUNS_MAX)?;
    let is_outdated =
        predicted.job != job || unseen.next.is_some() || unseen.rows.iter().any(may_do_the_work);
    Ok(is_outdated.then(|| {
        format!(
            "another run of job {job} may have taken on the work since the plan was made, so nothing changed; check the job's runs"
        )
    }))
}

/// Clients of feature level 17 name the predicted run in the request id `if-safe:RUN:RANDOM`, and expect this rejection.
pub(in crate::apply) fn rejection_by_request_id(
    change: &Change<'_>,
    request: &RequestKey,
    job: (JobId, &JobSpec),
    work: (Option<&Arc<RunOverrides>>, Option<Timestamp>),
) -> Result<Option<Rejection>, BaseError> {
    let applies = Rule::OutdatedPlansAreRejected.applies_at(change.feature_level());
    let Some(predicted) = predicted_run(request).filter(|_| applies) else { return Ok(None) };
    Ok(problem(change, predicted, job, work)?.map(Rejection::Workflow))
}

fn predicted_run(request: &RequestKey) -> Option<RunId> {
    let RequestKey::Id { id, .. } = request else { return None };
    id.as_str().strip_prefix("if-safe:")?.split_once(':')?.0.parse().ok()
}
