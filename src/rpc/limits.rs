//! Reads the replicated cluster limits and changes them by name.

use tonic::Status;

use super::asked::Asked;
use super::edge::{at_level, committed, read, refused, wrong};
use crate::domain::FieldError;
use crate::jobtracker::JobTracker;
use crate::machine::command::SetLimits;
use crate::machine::limits::{FIELDS, LimitField, LimitUnit, Limits};
use crate::machine::reply::Refusal;
use crate::machine::{Command, Machine, Reply};
use crate::wire::pb;

/// The maximum number of attempts when concurrent changes to the limits cause conflicts.
const TRIES: u32 = 5;

pub(super) async fn get(
    tracker: &JobTracker,
    request: &pb::GetLimitsRequest,
) -> Result<pb::GetLimitsResponse, Status> {
    let look = |machine: &Machine| Ok(machine.tables().meta().limits);
    let (limits, mark) = read(tracker, request.consistency, look).await?;
    Ok(pb::GetLimitsResponse { limits: shown(&limits), read: mark })
}

/// Applies the changes to the current limits and proposes the result as a compare-and-swap, which is retried
/// on conflict.
pub(super) async fn set(
    tracker: &JobTracker,
    mut request: pb::SetLimitsRequest,
) -> Result<pb::SetLimitsResponse, Status> {
    let asked = Asked::of(request.idempotency.take(), "set_limits", &request)?;
    let mut tries = 0;
    loop {
        tries += 1;
        let look = |machine: &Machine| Ok(machine.tables().meta().limits);
        let (old, _) = read(tracker, pb::Consistency::Linearizable.into(), look).await?;
        let limits = changed(old, &request.changes).map_err(wrong)?;
        at_level(tracker, limits.level(), "this limit")?;
        let set = Command::SetLimits(SetLimits { limits, instead_of: Some(Box::new(old)) });
        let done = asked.step(tries - 1).propose(tracker, set).await?;
        match &done.reply {
            Reply::Refused(Refusal::LimitsChanged) if tries < TRIES => {}
            Reply::Refused(refusal) => return Err(refused(&done, refusal)),
            _ => {
                let limits = shown(&limits);
                return Ok(pb::SetLimitsResponse { limits, committed: committed(&done) });
            }
        }
    }
}

fn changed(old: Limits, changes: &[pb::LimitChange]) -> Result<Limits, Vec<FieldError>> {
    let mut limits = old;
    let mut unknown = Vec::new();
    for change in changes {
        match FIELDS.iter().find(|field| field.name == change.name) {
            Some(field) => field.set(&mut limits, change.value),
            // Each violation lists all limits, so a few are enough.
            None if unknown.len() >= 5 => break,
            None => {
                let names: Vec<&str> = FIELDS.iter().map(|field| field.name).collect();
                let problem = format!("{:?} is not a known limit; expected one of {}", change.name, names.join(", "));
                unknown.push(FieldError::new("changes.name", problem));
            }
        }
    }
    if changes.is_empty() {
        unknown.push(FieldError::new("changes", "is empty; name at least one limit"));
    }
    if unknown.is_empty() { limits.check().map(|()| limits) } else { Err(unknown) }
}

fn shown(limits: &Limits) -> Vec<pb::Limit> {
    let show = |field: &LimitField| pb::Limit {
        name: field.name.into(),
        value: field.get(limits),
        default_value: field.get(&Limits::default()),
        unit: unit(field.unit).into(),
        meaning: field.meaning.into(),
    };
    FIELDS.iter().map(show).collect()
}

fn unit(unit: LimitUnit) -> pb::LimitUnit {
    match unit {
        LimitUnit::Count => pb::LimitUnit::Count,
        LimitUnit::Bytes => pb::LimitUnit::Bytes,
        LimitUnit::Millis => pb::LimitUnit::Milliseconds,
    }
}
