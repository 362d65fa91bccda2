//! The identity and address of the caller that requested a change. Both are replicated with the change in the
//! Raft log.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Role, TokenId};

/// The caller that requested a change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Actor {
    pub who: Principal,
    /// The caller's address without the port, or empty if it has none. It is stored as text because replicas
    /// hash it.
    pub from: String,
}

/// The authenticated identity of a caller.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Principal {
    /// The caller was not authenticated.
    Anybody,
    /// A caller that can read a JobTracker's data directory.
    Owner,
    /// A caller that presented this API token.
    Token {
        id: TokenId,
        /// The name that the token was created with.
        name: String,
        role: Role,
    },
}

impl Actor {
    /// Returns the approximate size of this value in the Raft log.
    pub fn bytes(&self) -> usize {
        let who = match &self.who {
            Principal::Anybody | Principal::Owner => 0,
            Principal::Token { id, name, .. } => id.as_str().len() + name.len(),
        };
        who + self.from.len()
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Principal::Anybody => f.write_str("anybody"),
            Principal::Owner => f.write_str("owner"),
            Principal::Token { name, .. } => f.write_str(name),
        }
    }
}
