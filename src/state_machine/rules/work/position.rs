//! Decides whether a job continues from the position at which its predecessor ended, and when its next occurrence is.

use raftsman_domain::{JobSpec, Millis, RepeatSchedule, Schedule, Timestamp};

use super::normal_work_hash;
use crate::schema::job_set::SetMemberRow;
use crate::schema::level::Rule;
use crate::schema::position::{FinalPosition, SchedulePosition};
use crate::schema::run_summary::RunSummaryRow;
use crate::tables::row_reader::Rows;

/// A first time that is at most this old still runs. The request may have been delayed, or its client's clock may be behind.
const LATENESS_MAX: Millis = Millis::from_secs(60);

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

/// Returns the occurrence that follows `last`, for a schedule that would otherwise continue at `next`.
pub(crate) fn time_after(
    last: Timestamp,
    (spec, repeat): (&JobSpec, &RepeatSchedule),
    next: Timestamp,
) -> Timestamp {
    // A first time or a start decides where the occurrences fall. With a fixed delay, it places only the first of them.
    let has_own_times =
        repeat.first.or(spec.extension.start).is_some_and(|time| !spec.extension.fixed_delay || time > last);
    if has_own_times {
        repeat.advance_to(next, last + Millis::new(1))
    } else {
        next.max(last + repeat.interval)
    }
}

impl Rows<'_> {
    /// Whether a job that is created at `now` would end without a run, only because it continues from `position`.
    pub(crate) fn is_used_up(&self, spec: &JobSpec, position: SchedulePosition, now: Timestamp) -> bool {
        let level = self.meta().feature_level;
        let Some(repeat) = repeat_of(spec) else { return false };
        let first =
            next_at((level, now), spec, None).unwrap_or_else(|| repeat.first_time(spec.extension.start, now));
        let next = position.last.map_or(first, |last| time_after(last, (spec, repeat), first));
        Rule::PositionsAreStored.applies_at(level)
            && (repeat.count.is_some_and(|count| count <= position.used)
                || spec.extension.end.is_some_and(|end| first < end && end <= next))
    }
}

/// Returns the next occurrence of a job with a fixed rate whose first time has passed. `previous` is the revision that it replaces.
pub(crate) fn next_at(
    (level, now): (u32, Timestamp),
    spec: &JobSpec,
    previous: Option<&JobSpec>,
) -> Option<Timestamp> {
    let Schedule::Repeat(repeat) = &spec.schedule else { return None };
    let first = repeat.first.filter(|first| *first < now)?;
    if spec.extension.fixed_delay || !Rule::PastFirstTimeAnchorsSchedule.applies_at(level) {
        return None;
    }
    let is_new = !matches!(previous.map(|old| &old.schedule), Some(Schedule::Repeat(old)) if old.first == repeat.first);
    let after = if is_new && now.since(first) <= LATENESS_MAX { now - repeat.interval } else { now };
    let next = repeat.advance_to(first, after + Millis::new(1));
    Some(spec.extension.start.map_or(next, |start| repeat.advance_to(next, start)))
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
