//! Creates or revokes an API token, or records its use. Revoking deletes the token, so it stops
//! authenticating at this log entry.

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::schema::token::{SetToken, TokenRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The reply reports whether anything changed.
pub(crate) fn apply(change: &mut Change<'_>, set: &SetToken) -> Result<Reply, BaseError> {
    let (SetToken::Create(id, _) | SetToken::Revoke(id) | SetToken::Used(id)) = set;
    let (key, existing) = (Key::Token(id.clone()), change.token(id)?);
    let now = change.now();
    let changed = match (set, existing) {
        (SetToken::Create(_, token), None) => {
            let row = TokenRow { token: token.clone(), created: now, used: None };
            change.put_untyped(key, Row::Token(Box::new(row)))?;
            true
        }
        (SetToken::Revoke(_), Some(_)) => {
            change.delete(key)?;
            true
        }
        (SetToken::Used(_), Some(row)) => {
            change.put_untyped(key, Row::Token(Box::new(TokenRow { used: Some(now), ..*row })))?;
            true
        }
        (SetToken::Create(..), Some(_)) | (SetToken::Revoke(_) | SetToken::Used(_), None) => false,
    };
    Ok(Reply::Changed(changed))
}
