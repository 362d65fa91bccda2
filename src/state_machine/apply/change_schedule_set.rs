//! Adds schedules to an application's set, transfers them or prunes them. The leader decides when; this checks that each
//! job is still as the leader saw it, and that it belongs neither to job files nor to another set.

use raftsman_domain::{JobId, Scope};

use super::prune_jobs;
use crate::ReadRows;
use crate::lifecycle::{occurrences, suspension};
use crate::rules::job_set::{definition_hash, work_hash};
use crate::rules::schedule_set::Declared;
use crate::schema::command::RequestKey;
use crate::schema::job_set::{MemberExtension, SetMemberRow};
use crate::schema::reply::Reply;
use crate::schema::row::Requester;
use crate::schema::schedule_set::{ChangeScheduleSet, Declarer, MembershipChange, ScheduleRef};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &ChangeScheduleSet) -> Result<Reply, BaseError> {
    let changed = command.jobs.iter().map(|seen| change_member(change, command, seen));
    changed.collect::<Result<Vec<bool>, BaseError>>().map(Reply::Pruned)
}

/// Returns whether the membership has changed.
fn change_member(
    change: &mut Change<'_>,
    command: &ChangeScheduleSet,
    seen: &ScheduleRef,
) -> Result<bool, BaseError> {
    let (group, task, set) = (&seen.node_group, &seen.task_id, &command.set);
    let declared = change.rows_before().declared(group, task, &Scope::default())?;
    let (Declared::Active(current), Some(job)) = (declared, change.job(seen.job)?) else { return Ok(false) };
    let is_joining = matches!(command.change, MembershipChange::Join { .. });
    if current.job != *seen || !current.owner.as_ref().map_or(is_joining, |owner| owner.set == *set) {
        return Ok(false);
    }
    let suspended_until = suspension::end_to_remember(change, seen.job)?;
    let declared_by = match &command.change {
        MembershipChange::Join { prune_after } => {
            Some(Declarer { set: set.clone(), prune_after: *prune_after })
        }
        MembershipChange::Transfer(other) => Some(other.clone()),
        MembershipChange::Prune { undeclared_for } => {
            let reason =
                format!("pruned from schedule set {set}: no process has declared it for {undeclared_for}");
            if !end_schedule(change, seen.job, &reason)? {
                return Ok(false);
            }
            None
        }
    };
    if declared_by == current.owner {
        return Ok(false);
    }
    let extension = MemberExtension {
        work: Some(work_hash(&job.spec)),
        declared_suspended: false,
        count: None,
        final_position: None,
        normal_work: None,
        pruned_while_suspended: declared_by.is_none() && job.suspended.is_some(),
        suspended_until: if declared_by.is_none() { suspended_until } else { None },
        declared_by,
    };
    let definition = Some(definition_hash(&job.spec));
    let member = SetMemberRow { set: None, job: seen.job, revision: seen.revision, definition, extension };
    change.put_set_member(group, task, member)?;
    Ok(true)
}

/// Returns false if the due occurrences were the last ones. Such a schedule has finished, and must not be restored.
fn end_schedule(change: &mut Change<'_>, id: JobId, reason: &str) -> Result<bool, BaseError> {
    occurrences::settle_all_due(change, id)?;
    let Some(row) = change.periodic(id)?.filter(|row| !row.is_exhausted()) else { return Ok(false) };
    prune_jobs::stop_recurrence(change, id, &row, Requester::of(&RequestKey::None, reason))?;
    Ok(true)
}
