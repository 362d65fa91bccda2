//! The sessions of people who logged in through single sign-on.
//!
//! A session is an expiring API token whose id marks it as a session. It is therefore replicated, forwarded, audited
//! and revoked like any other token; see `docs/decisions/access.md`.

use std::net::IpAddr;
use std::time::Duration;

use raftsman_domain::{Identity, Principal, Role, TokenId};
use raftsman_protocol::Reason;
use raftsman_state_machine::schema::token::{NewToken, SetToken, TokenRow};
use raftsman_state_machine::{Command, StateMachine};
use serde::{Deserialize, Serialize};

use crate::caller_context::{CallerContext, with_current_caller};
use crate::node::{CommandError, JobTracker};
use crate::node_state::role_map::{Grant, Person};
use crate::node_state::sso_options::{IdentitySource, SsoOptions};
use crate::node_state::token_format::TokenText;

/// The maximum number of unexpired sessions. Each node keeps all of them in memory.
const SESSIONS_MAX: usize = 10_000;
/// A further login ends the person's oldest session, so that one person cannot use up [`SESSIONS_MAX`].
const SESSIONS_PER_PERSON_MAX: usize = 20;
/// Each login adds one session and deletes up to this many old ones.
const CLEANUP_BATCH_MAX: usize = 100;
/// OpenID Connect's limit. No valid email address is longer.
const SUBJECT_BYTES_MAX: usize = 255;
/// The number of a person's groups that the message about missing access lists.
const SHOWN_GROUPS_MAX: usize = 10;
/// Long enough for an election.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// A logout is retried for about an hour while the cluster has no leader.
const LOGOUT_ATTEMPTS_MAX: usize = 360;

/// What a session stores beyond a token. It is JSON in the token's `by` field, so its fields must never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionDetails {
    /// `oidc` or `proxy`.
    pub method: String,
    pub subject: String,
    /// The verified address; may be empty.
    pub email: String,
    /// The roles among which the person could choose at login.
    pub roles: Vec<Role>,
}

impl SessionDetails {
    pub fn of(row: &TokenRow) -> SessionDetails {
        serde_json::from_str(&row.token.by).unwrap_or_default()
    }
}

/// The reason why an authenticated person gets no session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    #[error("{0}")]
    NoAccess(String),
    #[error("cannot start a login session: {1}")]
    Unavailable(Reason, String),
}

/// A session that a person is entitled to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    pub(super) name: Identity,
    pub(super) grant: Grant,
    pub(super) details: SessionDetails,
}

impl SessionRequest {
    /// Applies the role mapping. The person gets the `preferred` role if they have it, and otherwise their highest.
    pub fn new(
        sso: &SsoOptions,
        person: Person,
        preferred: Option<Role>,
    ) -> Result<SessionRequest, SessionError> {
        let grants = sso.roles.grants(&person);
        let chosen = grants.iter().find(|grant| Some(grant.role) == preferred).or(grants.first());
        let grant =
            chosen.cloned().ok_or_else(|| no_access(sso, &person.name, &describe_mismatch(sso, &person)))?;
        if let Err(error) = grant.scope.check() {
            return Err(no_access(sso, &person.name, &format!("the list of node groups {}", error.problem)));
        }
        if person.subject.len() > SUBJECT_BYTES_MAX {
            let reason = format!("the user id is longer than {SUBJECT_BYTES_MAX} bytes");
            return Err(no_access(sso, &person.name, &reason));
        }
        let method = match sso.source {
            IdentitySource::Oidc(_) => "oidc",
            IdentitySource::Proxy(_) => "proxy",
        };
        let email = person.email.filter(|email| email.len() <= SUBJECT_BYTES_MAX).unwrap_or_default();
        let roles = grants.iter().map(|grant| grant.role).collect();
        let details = SessionDetails { method: method.into(), subject: person.subject, email, roles };
        Ok(SessionRequest { name: person.name, grant, details })
    }

    /// Whether the person is an admin, so that no further claim could give them more access.
    pub fn is_of_admin(&self) -> bool {
        self.details.roles.contains(&Role::Admin)
    }
}

pub fn no_access(sso: &SsoOptions, name: &Identity, reason: &str) -> SessionError {
    SessionError::NoAccess(format!(
        "{name} has no access to this cluster: {reason}. Ask {} for access.",
        sso.contact
    ))
}

fn describe_mismatch(sso: &SsoOptions, person: &Person) -> String {
    let lacks_email = sso.oidc().is_some() && sso.roles.names_emails() && person.email.is_none();
    describe_groups(person) + if lacks_email { ", and there is no verified email address" } else { "" }
}

fn describe_groups(person: &Person) -> String {
    let shown: Vec<String> =
        person.groups.iter().take(SHOWN_GROUPS_MAX).map(|group| format!("{group:.64}")).collect();
    match person.groups.len() {
        0 => "the login reported no groups".into(),
        count if count > shown.len() => {
            format!("no role is mapped to the groups {shown:?} or to {} more", count - shown.len())
        }
        _ => format!("no role is mapped to the groups {shown:?}"),
    }
}

impl JobTracker {
    /// Stores a new session and returns its token. The audit log records the login with the address `from`.
    pub async fn start_login_session(
        &self,
        sso: &SsoOptions,
        request: SessionRequest,
        from: Option<IpAddr>,
    ) -> Result<TokenText, SessionError> {
        self.check_room_for_session()?;
        let SessionRequest { name, grant: Grant { role, scope }, details } = request;
        let text = TokenText::generate_for_login_session();
        let by = serde_json::to_string(&details).expect("the details are plain data");
        let expires = Some(self.now() + sso.session_lifetime);
        let token = NewToken {
            name: name.clone(),
            role,
            scope,
            hash: text.hash(),
            expires,
            by,
            extension: Default::default(),
        };
        let context = on_behalf_of(&text.id, &token, from);
        let stored = context.run(self.change_session(SetToken::Create(text.id.clone(), token))).await;
        stored.map_err(|error| SessionError::Unavailable(Reason::NoLeader, format!("{error}; try again")))?;
        raftsman_log::info!(%name, %role, subject = details.subject, session = %text.id, "a login session started");
        tokio::spawn(self.clone().delete_old_sessions(name, details.subject));
        Ok(text)
    }

    /// Ends a session on behalf of the current caller. If that takes long, it continues in the background.
    pub async fn end_login_session(&self, id: TokenId) {
        let tracker = self.clone();
        let revoke = async move {
            for _ in 0..LOGOUT_ATTEMPTS_MAX {
                let Err(error) = tracker.change_session(SetToken::Revoke(id.clone())).await else { return };
                raftsman_log::debug!(%error, session = %id, "failed to end a login session; retrying");
                tokio::time::sleep(COMMIT_TIMEOUT).await;
            }
            raftsman_log::warn!(session = %id, "gave up ending a login session after its logout");
        };
        let revoke = self.stopping().clone().run_until_cancelled_owned(with_current_caller(revoke));
        let _still_running = tokio::time::timeout(COMMIT_TIMEOUT, tokio::spawn(revoke)).await;
    }

    /// Ends the session that a new login has replaced in the browser. The id is untrusted, so the session must belong to
    /// the same person.
    pub async fn end_replaced_session(&self, id: TokenId, subject: &str, from: Option<IpAddr>) {
        let row = self.with_state(|machine| machine.tables().indexes().token(&id).cloned());
        let Some(row) = row.filter(|row| id.is_login_session() && SessionDetails::of(row).subject == subject)
        else {
            return;
        };
        on_behalf_of(&id, &row.token, from).run(self.end_login_session(id.clone())).await;
    }

    /// Returns the number of unexpired sessions.
    pub(crate) fn login_session_count(&self) -> usize {
        let now = self.now();
        self.with_state(|machine| sessions(machine).filter(|(_, row)| row.token.expires > Some(now)).count())
    }

    /// Creating and revoking are idempotent, so a change with an unknown outcome is retried once.
    async fn change_session(&self, change: SetToken) -> Result<(), CommandError> {
        let command = Command::SetToken(change);
        let propose = || self.command(command.admission_queue(), command.clone(), COMMIT_TIMEOUT);
        match propose().await {
            Err(CommandError::Unknown(_)) => propose().await.map(drop),
            result => result.map(drop),
        }
    }

    fn check_room_for_session(&self) -> Result<(), SessionError> {
        let (reason, problem) = if self.raft().identity().cluster().is_none() {
            (Reason::NotInitialized, "the cluster is not initialized; run `raftsman cluster init`".into())
        } else if self.login_session_count() >= SESSIONS_MAX {
            let fix = "end some with `raftsman auth logout`, and shorten sso.session_lifetime";
            (Reason::Busy, format!("the cluster has reached its limit of {SESSIONS_MAX} sessions; {fix}"))
        } else {
            return Ok(());
        };
        Err(SessionError::Unavailable(reason, problem))
    }

    /// Deletes the surplus sessions of one person and the expired sessions of all. It runs without a caller, so it
    /// writes no audit records.
    async fn delete_old_sessions(self, name: Identity, subject: String) {
        if self.linearize(COMMIT_TIMEOUT).await.is_err() {
            return;
        }
        let now = self.now();
        let old: Vec<TokenId> = self.with_state(|machine| {
            let (mut own, expired): (Vec<_>, Vec<_>) =
                sessions(machine).partition(|(_, row)| row.token.expires > Some(now));
            own.retain(|(_, row)| row.token.name == name && SessionDetails::of(row).subject == subject);
            own.sort_by_key(|(_, row)| std::cmp::Reverse(row.created));
            let old = own.into_iter().skip(SESSIONS_PER_PERSON_MAX).chain(expired);
            old.take(CLEANUP_BATCH_MAX).map(|(id, _)| id.clone()).collect()
        });
        for id in old {
            if let Err(error) = self.change_session(SetToken::Revoke(id)).await {
                return raftsman_log::debug!(%error, "failed to delete an old login session; the next login retries");
            }
        }
    }
}

/// The request that logs a person in has no caller yet, but the audit log must name them.
fn on_behalf_of(id: &TokenId, session: &NewToken, from: Option<IpAddr>) -> CallerContext {
    let who = Principal::Token { id: id.clone(), name: session.name.to_string(), role: session.role };
    CallerContext { who, from, is_forwarded: false, guard: None, token_ended: None, submitter: None }
}

/// Returns all stored sessions, including expired ones that no login has deleted yet.
pub fn sessions(machine: &StateMachine) -> impl Iterator<Item = (&TokenId, &TokenRow)> {
    machine.tables().indexes().tokens().filter(|(id, _)| id.is_login_session()).map(|(id, row)| (id, &**row))
}
