//! Recognises schedules that have had their last occurrence.

use pb::job::Schedule::Repeat;
use raftsman_domain::workflow::WORKFLOW_KIND;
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

pub(super) fn has_same_kind_and_steps(declared: &pb::Job, stored: &pb::Job) -> bool {
    let kind = if declared.kind.is_empty() { WORKFLOW_KIND } else { &declared.kind };
    kind == stored.kind && work_of(&declared.steps) == work_of(&stored.steps)
}

/// Keeps the fields that determine what runs, in a form that is the same before and after the cluster has stored them.
fn work_of(steps: &[pb::Step]) -> Vec<pb::Step> {
    let work = |step: &pb::Step| {
        let mut after = step.after.clone();
        after.sort();
        after.dedup();
        pb::Step {
            name: step.name.clone(),
            kind: step.kind.clone(),
            node_group: step.node_group.clone(),
            payload: step.payload.clone(),
            payload_from: step.payload_from.clone(),
            params: step.params.clone(),
            after,
            when: step.when.max(pb::When::Success.into()),
            approval: step.approval,
            signal: step.signal.clone().filter(|signal| !signal.is_empty()),
            fan_out: step.fan_out.clone(),
            only_if: step.only_if.clone(),
            optional: step.optional.filter(|is_optional| *is_optional),
            steps: work_of(&step.steps),
            ..pb::Step::default()
        }
    };
    let mut steps: Vec<pb::Step> = steps.iter().map(work).collect();
    steps.sort_by(|one, other| one.name.cmp(&other.name));
    steps
}

/// The counts cover only the retained runs, so the number of the last run is a second lower bound.
fn occurrences(job: &pb::StoredJob) -> u64 {
    let pb::RunCounts { succeeded, failed, dead, skipped, cancelled } = job.counts.unwrap_or_default();
    let last_run = job.run.as_ref().and_then(|run| run.run_id.rsplit_once('/')?.1.parse::<u64>().ok());
    (succeeded + failed + dead + cancelled).max(last_run.map_or(0, |number| number + 1)) + skipped
}
