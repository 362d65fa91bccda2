//! Recognises schedules that have had their last occurrence.

use pb::job::Schedule::Repeat;
use raftsman_protocol::{RpcError, pb, read_duration, read_timestamp};

/// Whether a submit was rejected only because no occurrence is left. Released servers have no reason code for this.
pub(super) fn has_no_occurrence(error: &RpcError) -> bool {
    !error.violations.is_empty()
        && error.violations.iter().all(|violation| {
            violation.problem.contains("leaves no occurrence")
                || violation.problem.contains("never fires after")
        })
}

/// Whether `stored` has used up the repetitions of `declared`. The cluster would accept it again as a new job.
pub(super) fn has_finished(declared: &pb::Job, stored: &pb::StoredJob) -> bool {
    let (Some(spec), Some(ended_at)) = (&stored.spec, stored.end_time) else { return false };
    let (Some(Repeat(new)), Some(Repeat(old))) = (&declared.schedule, &spec.schedule) else { return false };
    let count = |repeat: &pb::RepeatSchedule| repeat.count.and_then(|count| u64::try_from(count).ok());
    let is_same = (new.interval, count(new)) == (old.interval, count(old))
        && (new.first_time.is_none() || new.first_time == old.first_time);
    let reached_end = || {
        let end = read_timestamp(declared.end_time.filter(|end| spec.end_time == Some(*end))?).ok()?;
        Some(end.since(read_timestamp(ended_at).ok()?) <= read_duration(new.interval?).ok()?)
    };
    is_same && (count(new).is_some_and(|count| occurrences(stored) >= count) || reached_end() == Some(true))
}

/// The counts cover only the retained runs, so the number of the last run is a second lower bound.
fn occurrences(job: &pb::StoredJob) -> u64 {
    let pb::RunCounts { succeeded, failed, dead, skipped, cancelled } = job.counts.unwrap_or_default();
    let last_run = job.run.as_ref().and_then(|run| run.run_id.rsplit_once('/')?.1.parse::<u64>().ok());
    (succeeded + failed + dead + cancelled).max(last_run.map_or(0, |number| number + 1)) + skipped
}
