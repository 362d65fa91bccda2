//! Finds the tokens that are about to expire, for the alarm `token_expiry`.

use raftsman_domain::{Identity, Timestamp, TokenId};
use raftsman_state_machine::StateMachine;

/// A token that has been used and has an expiry time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ExpiringToken {
    pub(super) id: TokenId,
    pub(super) name: Identity,
    pub(super) expires: Timestamp,
}

/// Returns the used tokens that have an expiry time.
pub(super) fn expiring(machine: &StateMachine) -> Vec<ExpiringToken> {
    let used =
        machine.tables().indexes().tokens().filter(|(id, row)| row.used.is_some() && !id.is_login_session());
    used.filter_map(|(id, row)| {
        Some(ExpiringToken { expires: row.token.expires?, id: id.clone(), name: row.token.name.clone() })
    })
    .collect()
}
