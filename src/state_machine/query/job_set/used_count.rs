//! Recognises a definition that differs from an ended repeat job only in its count. The occurrences that the job has had count
//! towards the new number, as they do for an active job.

use raftsman_domain::{JobSpec, Schedule};

use super::{StoredJob, work_hash};
use crate::schema::job_set::SetMemberRow;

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

/// Returns the count of the member's job, if it has the same work as `spec` in all other respects. The job takes precedence,
/// because an update may have changed its count, and the members of earlier releases store none.
pub(super) fn used_count(member: &SetMemberRow, stored: Option<&StoredJob>, spec: &JobSpec) -> Option<u64> {
    member.set.as_ref().and(member.definition).and(count_of(spec))?;
    let job = stored.filter(|job| job.id == member.job).map(|job| &job.row.spec);
    let of_job = job.and_then(|job| Some((count_of(job)?, work_hash(job))));
    let mut known = of_job.into_iter().chain(member.extension.count.zip(member.extension.work));
    known.find(|(count, work)| work_with_count(spec, *count) == *work).map(|(count, _)| count)
}
