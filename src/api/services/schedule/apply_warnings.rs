//! The warnings that only a job file can cause. The state machine's planner adds those about the work itself.

use std::ops::Bound;

use raftsman_domain::{JobSpec, NodeGroup, Schedule, Scope, Warning, WarningCode};
use raftsman_state_machine::rules::job_set::{JobPlan, Planner};
use raftsman_state_machine::rules::work::counting::Counting;
use raftsman_state_machine::schema::job_set::{ApplyOutcome, JobDefinition};
use raftsman_state_machine::{BaseError, JobState, Key, ReadRows, Rows};

/// The node groups in which a new job's task id is looked up.
const GROUPS_MAX: usize = 256;

/// Describes the parts of a definition that have no effect.
pub(super) fn ignored_parts(
    planner: &Planner<'_, '_>,
    definition: &JobDefinition,
    plan: &JobPlan,
) -> Result<Vec<Warning>, BaseError> {
    let mut warnings = planner.ignored_declarations(&definition.spec, &plan.result.outcome)?;
    if definition.extension.expired && plan.stored.is_none() && plan.needs_write {
        warnings.push("the schedule has no occurrence left, so the job stays ended".into());
    } else if plan.is_assumed_ended {
        warnings.push(
            "the job has ended, and its definition from before the upgrade is no longer stored, so this change does \
             not create it again; to run it, give it a new task id".into(),
        );
    }
    if plan.suspends == Some(true)
        && planner.rows.counting(&definition.spec) == Counting::Occurrences
        && matches!(&definition.spec.schedule, Schedule::Repeat(repeat) if repeat.count.is_some())
    {
        warnings.push(
            "occurrences during the suspension use up repeat.count, so the job may end without them; to postpone them, \
             set repeat.first_time instead".into(),
        );
    }
    if let Some(old) = definition.extension.renamed_from.as_ref().filter(|_| plan.renamed_from.is_none())
        && planner
            .rows
            .set_member(&definition.spec.node_group, old)?
            .is_some_and(|row| row.set.as_ref() == Some(planner.set))
    {
        warnings.push(format!("renamed_from is ignored, because both task ids have been applied; prune {old}, which is a separate job"));
    }
    Ok(warnings.into_iter().map(|text| Warning::new(WarningCode::DeclarationIgnored, text)).collect())
}

/// Reminds of an earlier edit of an ended workflow that still needs a person's choice.
pub(super) fn open_edit(rows: &Rows<'_>, plan: &JobPlan) -> Result<Option<Warning>, BaseError> {
    let Some(job) = plan.result.job.filter(|_| plan.result.outcome == ApplyOutcome::Ended) else {
        return Ok(None);
    };
    Ok(rows
        .open_edit(job)?
        .map(|(_, edit)| Warning::new(WarningCode::RunKeepsOldDefinition, edit.warning(job))))
}

pub(super) fn node_groups(rows: &Rows<'_>) -> Result<Vec<NodeGroup>, BaseError> {
    let mut groups = Vec::new();
    for row in rows.scan(Bound::Included(&Key::first_group()), &Key::first_client()).take(GROUPS_MAX) {
        if let (Key::Group(group), _) = row? {
            groups.push(group);
        }
    }
    Ok(groups)
}

/// A job is identified by its node group too, so a file that changes the group creates a job that knows nothing of the old one.
pub(super) fn left_behind(
    planner: &Planner<'_, '_>,
    new: &JobSpec,
    groups: &[NodeGroup],
    scope: &Scope,
) -> Result<Option<Warning>, BaseError> {
    for group in groups.iter().filter(|group| **group != new.node_group && scope.has(group, &new.kind)) {
        let member = planner.rows.set_member(group, &new.task_id)?;
        let Some(member) = member.filter(|row| row.set.as_ref() == Some(planner.set)) else { continue };
        let job = planner.rows.job_view(member.job)?;
        let is_suspended = job.as_ref().is_some_and(|job| job.row.suspended.is_some());
        let state = match job {
            Some(job) if !scope.has_job(&job.row.spec) => continue,
            Some(_) if is_suspended => "is suspended",
            Some(job) if !matches!(job.state, JobState::Ended(_)) => {
                if job.row.spec.is_periodic() {
                    continue;
                }
                "has been submitted"
            }
            Some(_) | None => "has ended",
        };
        let message = format!(
            "job {} {state} in node group {group}, but in node group {} it is a new job that starts afresh; add \
             `suspended: true` to keep it from running",
            new.task_id, new.node_group
        );
        // Other work of its own runs a job in any case, whereas a workflow may have kept some of its steps.
        let is_named = !is_suspended && !new.is_workflow() && planner.rows.has_other_work(&member, new);
        return Ok(Some(Warning::new(WarningCode::StateNotMoved, message).expected_if(is_named)));
    }
    Ok(None)
}
