//! Stored API tokens: their permissions, and a one-way hash that verifies the secret.

use raftsman_domain::{Identity, Role, Scope, Timestamp, TokenId};
use serde::{Deserialize, Serialize};

/// SHA-256 of a secret of 256 random bits.
pub type SecretHash = [u8; 32];

/// A stored API token.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TokenRow {
    pub token: NewToken,
    pub created: Timestamp,
    /// When the token was last used, accurate to about an hour.
    pub used: Option<Timestamp>,
}

/// The properties that a token is given when it is created.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NewToken {
    /// A human-readable name.
    pub name: Identity,
    pub role: Role,
    pub scope: Scope,
    pub hash: SecretHash,
    pub expires: Option<Timestamp>,
    /// The name of the token that created this one. A login session stores its details here instead.
    pub by: String,
}

/// Creates or revokes an API token, or records its use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetToken {
    Create(TokenId, NewToken),
    Revoke(TokenId),
    /// Records that the token was used. It is proposed about once an hour.
    Used(TokenId),
}
