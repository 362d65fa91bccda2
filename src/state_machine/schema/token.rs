//! Stored API tokens: their permissions, and a one-way hash that verifies the secret.

use std::fmt;

use raftsman_domain::extension::{Extension as _, extension};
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
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NewToken {
    /// A human-readable name.
    pub name: Identity,
    /// The first of its roles in the order of [`Role::ALL`].
    pub role: Role,
    pub scope: Scope,
    pub hash: SecretHash,
    pub expires: Option<Timestamp>,
    /// The name of the token that created this one. A login session stores its details here instead.
    pub by: String,
    #[serde(skip)]
    pub extension: TokenExtension,
}

extension! {
    /// Further fields of a [`NewToken`].
    pub struct TokenExtension {
        /// The roles besides [`NewToken::role`], in the order of [`Role::ALL`].
        [tag 1, level 14] other_roles: Vec<Role> = Vec::new(),
    }
}

impl NewToken {
    pub fn roles(&self) -> impl Iterator<Item = Role> {
        std::iter::once(self.role).chain(self.extension.other_roles.iter().copied())
    }
}

/// Omits an unused extension, because the golden files record this text.
impl fmt::Debug for NewToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NewToken { name, role, scope, hash, expires, by, extension } = self;
        let mut shown = f.debug_struct("NewToken");
        shown.field("name", name).field("role", role).field("scope", scope);
        shown.field("hash", hash).field("expires", expires).field("by", by);
        if !extension.is_empty() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}

/// Creates or revokes an API token, or records its use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetToken {
    Create(TokenId, NewToken),
    Revoke(TokenId),
    /// Records that the token was used. It is proposed about once an hour.
    Used(TokenId),
}
