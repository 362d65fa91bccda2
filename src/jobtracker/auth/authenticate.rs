//! Authenticates callers by an API token from the replicated state, or by the admin secret in a member's data
//! directory.
//!
//! The admin secret bootstraps a cluster and restores access if every token is lost. It grants nothing new,
//! because a user who can read the data directory already controls the node. `api::auth::permissions` defines which
//! right each call needs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::{Millis, Principal, Right, Role, Scope, Timestamp, TokenId};
use raftsman_protocol::Reason;
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::token::SetToken;
use tonic::metadata::AsciiMetadataValue;

use super::credential_validity::{self, CredentialValidity};
use super::member_secrets;
use crate::JobTracker;
use crate::node_state::auth::{ADMIN_TOKEN_ID, Credential};
use crate::node_state::token_format::TokenText;

/// The use of a token is recorded at most once per this interval.
const USE_RECORD_INTERVAL: Millis = Millis::from_secs(3600);
/// How long a node tries to catch up with the leader before it rejects a token that it does not know.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The identity and permissions of the sender of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The caller's identity in the audit log.
    pub who: Principal,
    pub name: String,
    /// The most privileged role, which the audit log records.
    pub role: Role,
    other_roles: Vec<Role>,
    pub scope: Scope,
    /// `None` if the caller's access cannot end while this node runs.
    pub validity: Option<CredentialValidity>,
    /// The token that the caller presented, retained for requests that are forwarded to another JobTracker.
    presented_token: Option<Arc<str>>,
}

impl Caller {
    /// Returns the caller to use when authentication is disabled.
    pub fn anonymous() -> Caller {
        Caller::unauthenticated(None)
    }

    /// Like `anonymous`, but retains the presented token, because the leader may already require
    /// authentication.
    pub fn unauthenticated(presented: Option<&str>) -> Caller {
        Caller {
            who: Principal::Anybody,
            name: String::new(),
            role: Role::Admin,
            other_roles: Vec::new(),
            scope: Scope::default(),
            validity: None,
            presented_token: presented.map(Into::into),
        }
    }

    pub fn has(&self, right: Right) -> bool {
        self.roles().any(|role| role.has(right))
    }

    pub fn roles(&self) -> impl Iterator<Item = Role> {
        std::iter::once(self.role).chain(self.other_roles.iter().copied())
    }

    /// Returns the id of the caller's session if the caller is a person who logged in through single sign-on.
    pub fn login_session(&self) -> Option<&TokenId> {
        match &self.who {
            Principal::Token { id, .. } => Some(id).filter(|id| id.is_login_session()),
            Principal::Anybody | Principal::Owner => None,
        }
    }

    /// Names the caller in an error message.
    pub fn describe(&self) -> String {
        format!("{} {:?}", if self.login_session().is_some() { "user" } else { "token" }, self.name)
    }

    /// Returns the `authorization` value for forwarding the caller's request to another JobTracker.
    pub fn bearer(&self) -> Option<AsciiMetadataValue> {
        let mut bearer: AsciiMetadataValue =
            format!("Bearer {}", self.presented_token.as_deref()?).parse().ok()?;
        bearer.set_sensitive(true);
        Some(bearer)
    }
}

/// The reason why authentication failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    #[error("a token is missing; send the header `authorization: Bearer TOKEN`")]
    Missing,
    #[error("invalid token; a token starts with rft_")]
    Malformed,
    #[error(fmt = describe_unknown)]
    Unknown(TokenId),
    #[error(fmt = describe_expired)]
    Expired(TokenId),
    /// The node could not catch up to learn whether the token is valid. The caller should retry.
    #[error("this JobTracker is behind the cluster and cannot verify the token; use another one")]
    Unverified,
    /// The node is new or its disk was emptied, so it has no tokens. Another node may accept this one.
    #[error("this JobTracker is not part of a cluster yet")]
    NoCluster,
    /// A proxy has identified a person who gets no session.
    #[error("{1}")]
    Login(Reason, String),
}

impl AuthError {
    pub fn reason(&self) -> Reason {
        match self {
            AuthError::Login(reason, _) => *reason,
            AuthError::Unverified => Reason::NotLeader,
            AuthError::NoCluster => Reason::NotInitialized,
            AuthError::Missing | AuthError::Malformed | AuthError::Unknown(_) | AuthError::Expired(_) => {
                Reason::Unauthenticated
            }
        }
    }
}

fn describe_unknown(id: &TokenId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match id.is_login_session() {
        true => write!(f, "login session {id} has ended; log in again"),
        false => write!(f, "unknown token {id}; it was revoked or belongs to another cluster"),
    }
}

fn describe_expired(id: &TokenId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match id.is_login_session() {
        true => write!(f, "login session {id} has expired; log in again"),
        false => write!(f, "token {id} has expired"),
    }
}

/// Starts the background tasks of authentication.
pub(crate) fn start(tracker: &JobTracker) {
    if tracker.requires_authentication() {
        tracker.spawn(credential_validity::end_invalid_credentials(tracker.clone()));
        tracker.spawn(member_secrets::keep_current(tracker.clone()));
    }
}

impl JobTracker {
    /// Returns whether callers must present a token.
    pub fn requires_authentication(&self) -> bool {
        self.auth().admin_secret.is_some()
    }

    /// Like [`JobTracker::caller`], but asks the other members about a token that this node does not know.
    ///
    /// # Errors
    /// If the token is not valid.
    pub async fn authenticate(&self, presented: &str) -> Result<Caller, AuthError> {
        let authenticated = match self.caller(presented) {
            Err(AuthError::Unknown(id))
                if id.as_str() == ADMIN_TOKEN_ID && self.requires_authentication() =>
            {
                self.auth().member_secrets.refresh().await;
                self.caller(presented)
            }
            // A new token may be used before this node has applied it, and a client does not retry a rejection.
            Err(AuthError::Unknown(_))
                if self.leadership().borrow().leader.is_some()
                    || self.raft().fitness().has_stale_tables() =>
            {
                // Boxed, because every request would otherwise copy this future.
                let is_current = Box::pin(self.linearize(CATCH_UP_TIMEOUT)).await.is_ok();
                match self.caller(presented) {
                    Err(AuthError::Unknown(_)) if !is_current && self.leader().is_none() => {
                        Err(AuthError::Unverified)
                    }
                    known => known,
                }
            }
            known => known,
        };
        match authenticated {
            Err(AuthError::Unknown(_)) if self.with_state(|machine| machine.applied_index()) == 0 => {
                Err(AuthError::NoCluster)
            }
            known => known,
        }
    }

    /// The limits on the jobs that a caller may touch; `None` if there are none.
    pub fn guard_of(&self, caller: &Caller) -> Option<Guard> {
        let (role, scope) = (caller.role, &caller.scope);
        let is_forbidden = |kind: &&_| role != Role::Admin && !scope.kinds.contains(*kind);
        let script_kinds = self.options().script_kinds.iter().filter(is_forbidden).cloned().collect();
        Some(Guard { scope: scope.clone(), script_kinds }).filter(|guard| *guard != Guard::default())
    }

    /// Returns the caller that the presented token identifies.
    ///
    /// # Errors
    /// Fails if the token is malformed, expired or unknown to this node.
    pub fn caller(&self, presented: &str) -> Result<Caller, AuthError> {
        let token = TokenText::parse(presented).ok_or(AuthError::Malformed)?;
        let unknown = || AuthError::Unknown(token.id.clone());
        if token.id.as_str() == ADMIN_TOKEN_ID {
            let callers = self.auth();
            let validity = if callers.admin_secret_hash().is_some_and(|own| token.matches(&own)) {
                None
            } else {
                let hash = callers.member_secrets.find(|hash| token.matches(hash)).ok_or_else(unknown)?;
                Some(callers.used.track(Credential::MemberSecret(hash)))
            };
            let (who, name) = (Principal::Owner, "owner".into());
            return Ok(Caller { who, name, validity, ..Caller::unauthenticated(Some(presented.trim())) });
        }
        let known = self.with_state(|machine| machine.tables().indexes().token(&token.id).cloned());
        let row = known.filter(|row| token.matches(&row.token.hash)).ok_or_else(unknown)?;
        let now = self.now();
        if row.token.expires.is_some_and(|expires| expires <= now) {
            return Err(AuthError::Expired(token.id));
        }
        // Only tokens that are marked as used cause warnings of their expiry, which is normal for a session.
        if !token.id.is_login_session() && row.used.is_none_or(|used| now.since(used) >= USE_RECORD_INTERVAL)
        {
            self.record_use(&token.id, now);
        }
        let (name, role) = (row.token.name.to_string(), row.token.role);
        Ok(Caller {
            who: Principal::Token { id: token.id.clone(), name: name.clone(), role },
            name,
            role,
            other_roles: row.token.extension.other_roles.clone(),
            scope: row.token.scope.clone(),
            validity: Some(self.auth().used.track(Credential::Token(token.id))),
            presented_token: Some(presented.trim().into()),
        })
    }

    /// Records the token's use in the background. If the command fails, a use at least an hour later tries
    /// again.
    fn record_use(&self, id: &TokenId, now: Timestamp) {
        let mut recorded = self.auth().recorded_uses.lock();
        recorded.retain(|_, at| now.since(*at) < USE_RECORD_INTERVAL);
        if recorded.insert(id.clone(), now).is_some() {
            return;
        }
        let (tracker, command) = (self.clone(), Command::SetToken(SetToken::Used(id.clone())));
        tokio::spawn(async move {
            let recorded =
                tracker.command(command.admission_queue(), command, USE_RECORD_INTERVAL.into()).await;
            if let Err(error) = recorded {
                raftsman_log::debug!(%error, "failed to record the use of a token");
            }
        });
    }
}
