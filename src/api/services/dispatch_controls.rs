//! Operator controls over dispatch: pausing node groups, draining TaskTrackers and overriding their
//! concurrency.

use raftsman_domain::{FieldError, Identity, NodeGroup};
use raftsman_jobtracker::{Committed, JobTracker};
use raftsman_protocol::{Reason, RpcError, pb, timestamp};
use raftsman_state_machine::schema::command::{Drain, PauseQueue, ResumeQueue, SetSlots, Undrain};
use raftsman_state_machine::schema::limits::CAPACITY_MAX;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::schema::row::Hold;
use raftsman_state_machine::{Command, LoadSnapshot, ReadRows, Reply};
use tonic::Status;

use crate::auth::author::author;
use crate::common::handler_support::{
    commit_info, invalid_argument, linearize, mismatch_status, read_after_entry, rejection_status,
    storage_error,
};
use crate::common::idempotency::IdempotencyKey;

/// The maximum lengths of the operator's name and of the reason, in characters.
const BY_CHARS_MAX: usize = 128;
const REASON_CHARS_MAX: usize = 512;

pub(crate) fn hold(hold: &Hold) -> pb::Hold {
    pb::Hold {
        since_time: Some(timestamp(hold.since)),
        by: hold.by.clone(),
        reason: hold.reason.clone(),
        until_time: hold.until().map(timestamp),
        all_groups: false,
    }
}

pub(crate) async fn pause(
    tracker: &JobTracker,
    mut request: pb::PauseGroupRequest,
) -> Result<pb::PauseGroupResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "pause_group", &request)?;
    let node_group = group(&request.node_group)?;
    let (by, reason) = check_text_lengths(author(request.by), request.reason)?;
    let until = super::pauses::parse_end(tracker, request.end)?;
    let pause = Command::PauseQueue(PauseQueue { node_group: node_group.clone(), by, reason, until });
    let (done, changed) = propose_switch(tracker, &key, pause).await?;
    let holds =
        read_after_entry(tracker, done.index, |machine| machine.tables().own_pause(&node_group)).await?;
    let hold = holds.as_ref().map(hold);
    Ok(pb::PauseGroupResponse { changed, hold, committed: commit_info(&done) })
}

pub(crate) async fn resume(
    tracker: &JobTracker,
    mut request: pb::ResumeGroupRequest,
) -> Result<pb::ResumeGroupResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "resume_group", &request)?;
    let node_group = group(&request.node_group)?;
    let (done, changed) =
        propose_switch(tracker, &key, Command::ResumeQueue(ResumeQueue { node_group })).await?;
    Ok(pb::ResumeGroupResponse { changed, committed: commit_info(&done) })
}

pub(crate) async fn drain(
    tracker: &JobTracker,
    mut request: pb::DrainTaskTrackerRequest,
) -> Result<pb::DrainTaskTrackerResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "drain_tasktracker", &request)?;
    let (by, reason) = check_text_lengths(author(request.by), request.reason)?;
    let (node_group, identity) = resolve_tasktracker(tracker, &request.identity, &request.node_group).await?;
    let (group, tracker_identity) = (node_group.clone(), identity.clone());
    let drain = Drain { node_group, identity, by, reason, leave: request.leave };
    let (done, changed) = propose_switch(tracker, &key, Command::Drain(drain)).await?;
    let row =
        read_after_entry(tracker, done.index, |machine| machine.tables().tracker(&group, &tracker_identity))
            .await?;
    let hold = row.as_ref().and_then(|row| row.drained.as_ref()).map(|drained| hold(&drained.hold));
    let (node_group, committed) = (group.to_string(), commit_info(&done));
    Ok(pb::DrainTaskTrackerResponse { changed, node_group, hold, committed })
}

pub(crate) async fn undrain(
    tracker: &JobTracker,
    mut request: pb::UndrainTaskTrackerRequest,
) -> Result<pb::UndrainTaskTrackerResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "undrain_tasktracker", &request)?;
    let (node_group, identity) = resolve_tasktracker(tracker, &request.identity, &request.node_group).await?;
    let group = node_group.to_string();
    let (done, changed) =
        propose_switch(tracker, &key, Command::Undrain(Undrain { node_group, identity })).await?;
    let committed = commit_info(&done);
    Ok(pb::UndrainTaskTrackerResponse { changed, node_group: group, committed })
}

pub(crate) async fn set_slots(
    tracker: &JobTracker,
    mut request: pb::SetSlotsRequest,
) -> Result<pb::SetSlotsResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "set_slots", &request)?;
    if let Some(slots) = request.slots.filter(|slots| !(1..=CAPACITY_MAX).contains(slots)) {
        let problem = format!(
            "is {slots}; must be between 1 and {CAPACITY_MAX}, or absent; to stop dispatching to \
         the TaskTracker, drain it"
        );
        return Err(invalid_argument(vec![FieldError::new("slots", problem)]));
    }
    let (node_group, identity) = resolve_tasktracker(tracker, &request.identity, &request.node_group).await?;
    let (group, tracker_identity) = (node_group.clone(), identity.clone());
    let set = SetSlots { node_group, identity, slots: request.slots };
    let (done, changed) = propose_switch(tracker, &key, Command::SetSlots(set)).await?;
    let row =
        read_after_entry(tracker, done.index, |machine| machine.tables().tracker(&group, &tracker_identity))
            .await?;
    let slots = row.map_or(0, |row| row.slots.unwrap_or(row.capacity));
    let (node_group, committed) = (group.to_string(), commit_info(&done));
    Ok(pb::SetSlotsResponse { changed, node_group, slots, committed })
}

pub(crate) fn group(name: &str) -> Result<NodeGroup, Status> {
    NodeGroup::new(name).map_err(|e| invalid_argument(vec![e]))
}

pub(crate) fn check_text_lengths(by: String, reason: String) -> Result<(String, String), Status> {
    let too_long = |field, text: &str, max| {
        let chars = text.chars().count();
        (chars > max)
            .then(|| FieldError::new(field, format!("has {chars} characters; at most {max} are allowed")))
    };
    let found = [too_long("by", &by, BY_CHARS_MAX), too_long("reason", &reason, REASON_CHARS_MAX)];
    let found: Vec<FieldError> = found.into_iter().flatten().collect();
    if found.is_empty() { Ok((by, reason)) } else { Err(invalid_argument(found)) }
}

/// Resolves a TaskTracker's node group. If the request names no group, the identity must exist in exactly
/// one.
async fn resolve_tasktracker(
    tracker: &JobTracker,
    identity: &str,
    group_name: &str,
) -> Result<(NodeGroup, Identity), Status> {
    let identity = Identity::new(identity).map_err(|e| invalid_argument(vec![e]))?;
    if !group_name.is_empty() {
        return Ok((group(group_name)?, identity));
    }
    linearize(tracker).await?;
    let known = tracker.read_rows(|_| (), |rows, ()| rows.trackers(&LoadSnapshot::default())).await;
    let known = known.map_err(|error| storage_error(&error))?;
    let mut groups: Vec<NodeGroup> =
        known.into_iter().filter(|known| known.identity == identity).map(|known| known.node_group).collect();
    match (groups.pop(), groups.is_empty()) {
        (Some(group), true) => Ok((group, identity)),
        (Some(last), false) => {
            groups.push(last);
            let names: Vec<String> = groups.iter().map(ToString::to_string).collect();
            let problem = format!(
                "is missing; {identity} exists in several node groups, so give one of {}",
                names.join(", ")
            );
            Err(invalid_argument(vec![FieldError::new("node_group", problem)]))
        }
        (None, _) => {
            let text = format!(
                "TaskTracker {identity} is unknown or expired; check the identity with `raftsman \
             tasktracker list`"
            );
            Err(RpcError::not_applied(Reason::TaskTrackerUnknown, text).into())
        }
    }
}

/// Proposes a command whose reply reports whether it changed anything.
pub(crate) async fn propose_switch(
    tracker: &JobTracker,
    key: &IdempotencyKey,
    command: Command,
) -> Result<(Committed, bool), Status> {
    let done = key.propose(tracker, command).await?;
    match &done.reply {
        Reply::Changed(changed) => {
            let changed = *changed;
            Ok((done, changed))
        }
        Reply::Rejected(rejection) => {
            let rejection: Rejection = rejection.clone();
            Err(rejection_status(&done, &rejection))
        }
        _ => Err(mismatch_status(&done)),
    }
}
