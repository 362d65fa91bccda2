//! Decides whether a job continues from the position at which its predecessor ended.

use raftsman_domain::{JobSpec, RepeatSchedule, Schedule};

use super::normal_work_hash;
use crate::schema::job_set::SetMemberRow;
use crate::schema::level::Rule;
use crate::schema::position::{FinalPosition, SchedulePosition};
use crate::schema::run_summary::RunSummaryRow;

/// Returns the position from which a job file's definition continues. `summary` is that of the member's job. A job that was
/// pruned or deleted starts again.
pub(crate) fn inherited(
    member: &SetMemberRow,
    summary: Option<&RunSummaryRow>,
    spec: &JobSpec,
) -> Option<SchedulePosition> {
    member.set.as_ref().and(member.definition)?;
    let ended = summary.and_then(|it| it.extension.final_position).or(member.extension.final_position)?;
    if ended.job == member.job { ended.for_successor(spec) } else { None }
}

impl FinalPosition {
    /// Returns the position for a job that has the same work, apart from its count and end time.
    pub(crate) fn for_successor(&self, spec: &JobSpec) -> Option<SchedulePosition> {
        if repeat_of(spec).is_none() || self.work != unbounded_work(spec) {
            return None;
        }
        // A cancel gave up the rest of the count, and another count alone must not bring it back.
        let given_up = self.count.filter(|_| self.is_stopped && self.end == spec.extension.end);
        Some(SchedulePosition { used: given_up.unwrap_or(self.position.used), ..self.position })
    }
}

pub(crate) fn repeat_of(spec: &JobSpec) -> Option<&RepeatSchedule> {
    match &spec.schedule {
        Schedule::Repeat(repeat) if !spec.is_on_demand() => Some(repeat),
        Schedule::Repeat(_) | Schedule::Cron(_) | Schedule::RealTime | Schedule::TriggerTime(_) => None,
    }
}

pub(crate) fn unbounded_work(spec: &JobSpec) -> u64 {
    let mut spec = spec.clone();
    if let Schedule::Repeat(repeat) = &mut spec.schedule {
        repeat.count = None;
    }
    spec.extension.end = None;
    normal_work_hash(Rule::PositionsAreStored.level(), &spec)
}
