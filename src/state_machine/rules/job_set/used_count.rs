//! Recognises a definition that differs from an ended repeat job only in its count or end. The occurrences that the job has had count
//! towards the new number, as they do for an active job.

use raftsman_domain::{JobSpec, Schedule, Timestamp};

use super::{StoredJob, work_hash};
use crate::ReadRows;
use crate::rules::work::position;
use crate::schema::job_set::SetMemberRow;
use crate::schema::position::SchedulePosition;
use crate::schema::row::JobRow;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

pub(super) fn count_of(spec: &JobSpec) -> Option<u64> {
    if let Schedule::Repeat(repeat) = &spec.schedule { repeat.count } else { None }
}

pub(super) fn work_with_count(spec: &JobSpec, count: u64) -> u64 {
    let mut spec = spec.clone();
    if let Schedule::Repeat(repeat) = &mut spec.schedule {
        repeat.count = Some(count);
    }
    work_hash(&spec)
}

/// Returns the occurrences that the member's job has used, if it has the same work as `spec` in all other respects.
pub(super) fn used_count(
    rows: &Rows<'_>,
    member: &SetMemberRow,
    stored: Option<&StoredJob>,
    spec: &JobSpec,
) -> Result<Option<u64>, BaseError> {
    Ok(match position::inherited(member, rows.run_summary(member.job)?.as_deref(), spec) {
        Some(position) => Some(position.used),
        None => estimated_count(member, stored, spec),
    })
}

/// Whether a new job for `spec` would have no occurrence left. `used` is the result of [`used_count`].
pub(super) fn is_used_up(
    rows: &Rows<'_>,
    (member, stored): (Option<&SetMemberRow>, Option<&StoredJob>),
    used: Option<u64>,
    spec: &JobSpec,
) -> Result<bool, BaseError> {
    let summary = member.map(|member| rows.run_summary(member.job)).transpose()?.flatten();
    let (now, earlier) = (rows.meta().now, stored.filter(|job| !job.is_active()).map(|job| &*job.row));
    let position = member
        .and_then(|member| position::inherited(member, summary.as_deref(), spec))
        .or_else(|| estimated_position(earlier, used, spec, now));
    Ok(position.is_some_and(|position| rows.is_used_up(spec, position, now)))
}

// The rest of this file serves jobs without a stored position, such as those that ended below feature level 18.

/// Takes the end of the `earlier` job for its last occurrence.
pub(crate) fn estimated_position(
    earlier: Option<&JobRow>,
    used: Option<u64>,
    spec: &JobSpec,
    now: Timestamp,
) -> Option<SchedulePosition> {
    let used = used.or(earlier.is_some_and(|job| moves_end(&job.spec, spec)).then_some(0))?;
    let last = earlier.map(|job| job.end_marker.as_ref().map_or(now, |(_, ended)| *ended));
    Some(SchedulePosition { used, last })
}

/// Takes the count of the member's job for the occurrences that it has used. The job takes precedence, because an update may
/// have changed its count, and the members of earlier releases store none.
fn estimated_count(member: &SetMemberRow, stored: Option<&StoredJob>, spec: &JobSpec) -> Option<u64> {
    member.set.as_ref().and(member.definition).and(count_of(spec))?;
    let job = stored.filter(|job| job.id == member.job).map(|job| &job.row.spec);
    let of_job = job.and_then(|job| Some((count_of(job)?, work_hash(job))));
    let mut known = of_job.into_iter().chain(member.extension.count.zip(member.extension.work));
    let recounted =
        known.find(|(count, work)| work_with_count(spec, *count) == *work).map(|(count, _)| count);
    recounted.or_else(|| {
        reached_count(stored.filter(|job| job.id == member.job && moves_end(&job.row.spec, spec))?)
    })
}

/// Returns the count of a job that has ended by reaching it, and not by reaching its end time.
fn reached_count(job: &StoredJob) -> Option<u64> {
    let (Schedule::Repeat(repeat), Some((_, ended))) = (&job.row.spec.schedule, &job.row.end_marker) else {
        return None;
    };
    let had_time_left = job.row.spec.extension.end.is_none_or(|end| end > *ended + repeat.interval);
    repeat.count.filter(|count| had_time_left && job.row.next_number >= *count)
}

/// Whether `new` changes the end time or removes the count, and otherwise has the work of `old` with any count.
pub(crate) fn moves_end(old: &JobSpec, new: &JobSpec) -> bool {
    let mut unmoved = new.clone();
    unmoved.extension.end = old.extension.end;
    (old.extension.end != new.extension.end || count_of(old).is_some() && count_of(new).is_none())
        && work_with_count(old, 1) == work_with_count(&unmoved, 1)
}
