//! Stores Raft's metadata as two rows in the tables: the last applied log id and the last membership.
//!
//! They share a write buffer with the rows of the same entry, so a crash cannot separate them.

use bytes::Bytes;
use raftsman_state_machine::schema::codec;
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseError, BaseStore, Key, StateMachine};

use super::super::encoding;
use super::super::types::{LogId, Membership, StoredMembership};

/// The stored keys of the two rows. They must never change.
const APPLIED: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The last applied log id and the last applied membership of a state.
pub(in super::super) type AppliedPosition = (Option<LogId>, StoredMembership);

pub(super) fn put_applied(machine: &mut StateMachine, applied: LogId) {
    machine.put_raft_meta(APPLIED, encoding::encode_log_id(&applied));
}

pub(super) fn put_membership(machine: &mut StateMachine, at: LogId, membership: &Membership) {
    let stored = StoredMembership::new(Some(at), membership.clone());
    machine.put_raft_meta(MEMBERSHIP, encoding::encode_stored_membership(&stored));
}

/// Returns the current position, including changes in write buffers.
pub(super) fn current(machine: &StateMachine) -> Result<AppliedPosition, BaseError> {
    decode(machine.raft_meta(APPLIED)?, machine.raft_meta(MEMBERSHIP)?)
}

/// Returns the position stored in the base store, ignoring write buffers.
pub(in super::super) fn read(base: &dyn BaseStore) -> Result<AppliedPosition, BaseError> {
    let mark = |which| -> Result<Option<Bytes>, BaseError> {
        let key = Key::RaftMeta(which);
        let Some(bytes) = base.get(&key.to_bytes())? else { return Ok(None) };
        match codec::decode_row(Bytes::from(bytes)) {
            Ok(Row::RaftMeta(bytes)) => Ok(Some(bytes)),
            Ok(_) => Err(corrupt(which, "the row belongs to a different table")),
            Err(error) => Err(corrupt(which, &error.to_string())),
        }
    };
    decode(mark(APPLIED)?, mark(MEMBERSHIP)?)
}

fn decode(applied: Option<Bytes>, membership: Option<Bytes>) -> Result<AppliedPosition, BaseError> {
    let applied = applied.map(encoding::decode_log_id).transpose();
    let applied = applied.map_err(|error| corrupt(APPLIED, &error.to_string()))?;
    let membership = membership.map(encoding::decode_stored_membership).transpose();
    let membership = membership.map_err(|error| corrupt(MEMBERSHIP, &error.to_string()))?;
    Ok((applied, membership.unwrap_or_default()))
}

fn corrupt(which: u8, problem: &str) -> BaseError {
    BaseError::Corrupt { key: format!("{:?}", Key::RaftMeta(which)), problem: problem.to_owned() }
}
