//! Continues a repeat job from its stored position, so that no edit repeats an occurrence or restarts the count.
//!
//! An update, a job file and a declared schedule all go through [`resume`]. The periodic row holds the position of an
//! active job. A job that ends leaves it in its run summary and its set member, for a successor that differs only in its
//! count or end time.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec};

use crate::ReadRows;
use crate::lifecycle::end;
use crate::rules::work::position::{repeat_of, time_after, unbounded_work};
use crate::schema::level::Rule;
use crate::schema::position::{FinalPosition, SchedulePosition};
use crate::schema::row::{PeriodicRow, Recurrence};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the periodic row of this job holds a position.
pub(crate) fn is_stored(change: &Change<'_>, spec: &JobSpec) -> bool {
    Rule::PositionsAreStored.applies_at(change.feature_level()) && repeat_of(spec).is_some()
}

/// Returns the position of an active job.
pub(crate) fn of(change: &Change<'_>, row: &PeriodicRow, spec: &JobSpec) -> Option<SchedulePosition> {
    if !is_stored(change, spec) {
        return None;
    }
    row.extension.position.or_else(|| of_older_row(row, spec))
}

/// Makes a row that was laid out for `spec` continue from `position`.
pub(crate) fn resume(row: &mut PeriodicRow, spec: &JobSpec, position: SchedulePosition) {
    let (Some(repeat), Recurrence::Grid { next, remaining, .. }) = (repeat_of(spec), &mut row.recurrence)
    else {
        return;
    };
    *remaining = repeat.count.map(|count| count.saturating_sub(position.used));
    if let Some(last) = position.last {
        *next = time_after(last, (spec, repeat), *next);
        if !last.can_add(repeat.interval) {
            *remaining = Some(0);
        }
    }
    let used = if repeat.count.is_some() { position.used } else { 0 };
    row.extension.position = Some(SchedulePosition { used, ..position });
}

/// Makes a job that has just been created continue from the position of its predecessor. It may end at once.
pub(crate) fn resume_new_job(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    position: SchedulePosition,
) -> Result<(), BaseError> {
    let Some(mut row) = change.periodic(id)?.map(Arc::unwrap_or_clone) else { return Ok(()) };
    resume(&mut row, spec, position);
    if spec.extension.count_runs {
        row.extension.repeated_count = position.used;
    }
    end::store_or_end_recurrence(change, id, row)
}

/// Records the position of a job whose schedule ends with this row.
pub(crate) fn store_final(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    row: &PeriodicRow,
) -> Result<(), BaseError> {
    let (count, end) = (repeat_of(spec).and_then(|repeat| repeat.count), spec.extension.end);
    let Some(mut position) = of(change, row, spec).filter(|_| count.is_some() || end.is_some()) else {
        return Ok(());
    };
    if spec.extension.fixed_delay && position.last.is_some() {
        position.last = Some(change.now());
    }
    let is_stopped = matches!(row.recurrence, Recurrence::Stopped { .. })
        && count.is_none_or(|count| position.used < count);
    let ended = Some(FinalPosition { job: id, position, work: unbounded_work(spec), count, end, is_stopped });
    let mut summary = change.run_summary(id)?.map(Arc::unwrap_or_clone).unwrap_or_default();
    summary.extension.final_position = ended;
    change.put_run_summary(id, summary)?;
    let member = change.set_member(&spec.node_group, &spec.task_id)?;
    let Some(mut member) = member.filter(|member| member.set.is_some() && member.job == id) else {
        return Ok(());
    };
    member.extension.final_position = ended;
    change.put_set_member(&spec.node_group, &spec.task_id, *member)
}

/// Derives the position of a row that was written below feature level 18.
fn of_older_row(row: &PeriodicRow, spec: &JobSpec) -> Option<SchedulePosition> {
    let Recurrence::Grid { next, remaining, .. } = row.recurrence else { return None };
    let used = repeat_of(spec)?.count.zip(remaining).map_or(0, |(count, left)| count.saturating_sub(left));
    Some(SchedulePosition { used, last: (row.next_number > 0 && row.settled < next).then_some(row.settled) })
}
