//! Stores the next occurrences of cron jobs, which the leader's calendar computed. A plan that is not based
//! on the current state of the tables is rejected. This rules out gaps, duplicate occurrences, applying a
//! plan twice, and skipping an occurrence that did not misfire.

use std::sync::Arc;

use raftsman_domain::{Millis, MisfirePolicy, Timestamp};

use crate::ReadRows;
use crate::lifecycle::{end, occurrences};
use crate::schema::command::{JobPlan, Plan, SkippedRange};
use crate::schema::level::COMPOSITION;
use crate::schema::limits::PLAN_AHEAD_MAX;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{PeriodicRow, Recurrence, SkipReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns a rejection if the plan of any job was rejected. The leader then rechecks all jobs that need a
/// plan.
pub(super) fn apply(change: &mut Change<'_>, plan: &Plan) -> Result<Reply, BaseError> {
    change.prefetch_schedules(plan.jobs.iter().map(|job| job.job))?;
    let mut rejected = None;
    for job in &plan.jobs {
        if !apply_job_plan(change, job)? {
            rejected.get_or_insert(job.job);
        }
    }
    Ok(rejected.map_or(Reply::Done, |job| Reply::Rejected(Rejection::PlanOutdated(job))))
}

fn apply_job_plan(change: &mut Change<'_>, plan: &JobPlan) -> Result<bool, BaseError> {
    let (Some(row), Some(job)) = (change.periodic(plan.job)?, change.job(plan.job)?) else {
        return Ok(false);
    };
    let (mut row, spec) = (occurrences::current_row(change, &row), Arc::clone(&job.spec));
    let current = row.revision == plan.revision
        && row.extension.calendar_revision == plan.extension.calendar_revision
        && row.planned_until() == plan.after
        && row.resumed == plan.resumed
        && !row.suspended;
    if !current || !is_plannable(&row) || !is_in_order(plan) {
        return Ok(false);
    }
    let is_misfire =
        |range: SkippedRange| change.now().since(range.last + row.extension.delay) > spec.misfire_after;
    // An occurrence that a calendar has moved into the past stands at the first free time, which hides how late it is.
    let is_moved = |range: SkippedRange| {
        change.feature_level() >= COMPOSITION
            && spec.extension.shift != 0
            && spec.misfire == MisfirePolicy::Skip
            && range.last == plan.after + Millis::new(1)
    };
    if !plan.skipped.is_none_or(|range| is_misfire(range) || is_moved(range)) {
        return Ok(false);
    }
    row.resumed = None;
    row.extend_shift_progress(&plan.extension.shift_progress);
    if let Some(range) = plan.suspended {
        occurrences::skip(change, plan.job, &spec, &mut row, range, SkipReason::Suspended)?;
    }
    if let Some(range) = plan.skipped {
        for late in take_look_ahead(&mut row) {
            let single = SkippedRange { first: late, last: late, count: 1 };
            occurrences::skip(change, plan.job, &spec, &mut row, single, SkipReason::Misfired)?;
        }
        occurrences::skip(change, plan.job, &spec, &mut row, range, SkipReason::Misfired)?;
    }
    if let Recurrence::Planned { ahead, ended, stalled } = &mut row.recurrence {
        let room = PLAN_AHEAD_MAX.saturating_sub(ahead.len());
        ahead.extend(plan.scheduled_times.iter().take(room));
        (*ended, *stalled) = (plan.ended && plan.scheduled_times.len() <= room, false);
        if let Some(fields) = row.extension.allocated_mut() {
            fields.idle_until =
                plan.extension.idle_until.filter(|_| !*ended && plan.scheduled_times.len() <= room);
        }
    }
    end::store_or_end_recurrence(change, plan.job, row)?;
    Ok(true)
}

fn is_plannable(row: &PeriodicRow) -> bool {
    matches!(row.recurrence, Recurrence::Planned { ended: false, .. }) && row.extension.idle_until.is_none()
}

/// Checks that the times increase strictly from `after`: first the occurrences during the suspension, then
/// the misfired ones, then the upcoming ones.
fn is_in_order(plan: &JobPlan) -> bool {
    let is_range = |range: SkippedRange| range.first <= range.last && range.count > 0;
    let is_suspended_valid = plan.suspended.is_none_or(|range| {
        let ends_in_time = plan.resumed.is_some_and(|resumed| range.last <= resumed);
        plan.after < range.first && is_range(range) && ends_in_time
    });
    let start = plan.resumed.map_or(plan.after, |resumed| resumed.max(plan.after));
    let is_skipped_valid = plan.skipped.is_none_or(|range| start < range.first && is_range(range));
    let start = plan.skipped.map_or(start, |range| range.last);
    let increasing = plan.scheduled_times.first().is_none_or(|first| start < *first)
        && plan.scheduled_times.windows(2).all(|pair| pair[0] < pair[1]);
    is_suspended_valid && is_skipped_valid && increasing && plan.scheduled_times.len() <= PLAN_AHEAD_MAX
}

fn take_look_ahead(row: &mut PeriodicRow) -> Vec<Timestamp> {
    match &mut row.recurrence {
        Recurrence::Planned { ahead, .. } => ahead.drain(..).collect(),
        Recurrence::Grid { .. } | Recurrence::Stopped { .. } => Vec::new(),
    }
}
