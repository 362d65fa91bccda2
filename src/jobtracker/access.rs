//! Authenticates callers by an API token from the replicated state, or by the admin secret in a member's data
//! directory.
//!
//! The admin secret bootstraps a cluster and restores access if every token is lost. It grants nothing new,
//! because a user who can read the data directory already controls the node. `rpc::rights` defines which
//! right each call needs.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::metadata::AsciiMetadataValue;

use super::JobTracker;
use super::member_secrets::{self, MemberSecrets};
use super::node::lane_of;
use super::token::TokenText;
use super::validity::{self, Credential, UsedCredentials, Validity};
use crate::domain::{Millis, Right, Role, Scope, Timestamp, TokenId, Who};
use crate::machine::Command;
use crate::machine::guard::Guard;
use crate::machine::token::{SecretHash, SetToken};

/// The file in the data directory that holds the node's admin secret.
pub const OWN_SECRET_FILE: &str = "admin-token";
/// The token id of the admin secret. It cannot collide with generated ids, which are longer.
pub(super) const OWN: &str = "local";
/// The use of a token is recorded at most once per this interval.
const USES_TOLD_EVERY: Millis = Millis::from_secs(3600);

/// The identity and permissions of the sender of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The caller's identity in the audit log.
    pub who: Who,
    pub name: String,
    pub role: Role,
    pub scope: Scope,
    /// `None` if the caller's access cannot end while this node runs.
    pub validity: Option<Validity>,
    /// The token that the caller presented, retained for requests that are forwarded to another JobTracker.
    shown: Option<Arc<str>>,
}

impl Caller {
    /// Returns the caller to use when authentication is disabled.
    pub fn anybody() -> Caller {
        Caller::unasked(None)
    }

    /// Like `anonymous`, but retains the presented token, because the leader may already require
    /// authentication.
    pub fn unasked(shown: Option<&str>) -> Caller {
        Caller {
            who: Who::Anybody,
            name: String::new(),
            role: Role::Admin,
            scope: Scope::default(),
            validity: None,
            shown: shown.map(Into::into),
        }
    }

    pub fn has(&self, right: Right) -> bool {
        self.role.has(right)
    }

    /// Returns the `authorization` value for forwarding the caller's request to another JobTracker.
    pub fn bearer(&self) -> Option<AsciiMetadataValue> {
        let mut bearer: AsciiMetadataValue = format!("Bearer {}", self.shown.as_deref()?).parse().ok()?;
        bearer.set_sensitive(true);
        Some(bearer)
    }
}

/// The reason why authentication failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stranger {
    #[error("a token is missing; send the header `authorization: Bearer TOKEN`")]
    Silent,
    #[error("invalid token; a token starts with rft_")]
    NoToken,
    #[error("unknown token {0}; it was revoked or belongs to another cluster")]
    Unknown(TokenId),
    #[error("token {0} has expired")]
    Expired(TokenId),
}

/// A node's authentication state.
#[derive(Debug, Default)]
pub(super) struct Callers {
    /// This node's admin secret, or `None` if authentication is disabled.
    own: Option<TokenText>,
    uses_told: Mutex<BTreeMap<TokenId, Timestamp>>,
    pub(super) used: UsedCredentials,
    pub(super) member_secrets: MemberSecrets,
}

impl Callers {
    pub(super) fn open() -> Callers {
        Callers::default()
    }

    /// Enables authentication and writes a new admin secret to the data directory, readable only by the
    /// file's owner.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub(super) fn closed(data_dir: &Path) -> io::Result<Callers> {
        let own = TokenText::named(TokenId::new(OWN).expect("the admin token id is valid"));
        let path = data_dir.join(OWN_SECRET_FILE);
        let beside = path.with_extension("new");
        let _absent = std::fs::remove_file(&beside);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&beside)?;
        writeln!(file, "{}", own.reveal())?;
        std::fs::rename(beside, path)?;
        Ok(Callers { own: Some(own), ..Callers::default() })
    }

    pub(super) fn own_hash(&self) -> Option<SecretHash> {
        self.own.as_ref().map(TokenText::hash)
    }
}

/// Starts the background tasks of authentication.
pub(super) fn start(tracker: &JobTracker) {
    if tracker.asks_who() {
        tokio::spawn(validity::end_invalid_credentials(tracker.clone()));
        tokio::spawn(member_secrets::keep_current(tracker.clone()));
    }
}

impl JobTracker {
    /// Returns whether callers must present a token.
    pub fn asks_who(&self) -> bool {
        self.callers().own.is_some()
    }

    /// Like [`JobTracker::caller`], but asks the other members about an `admin-token` secret that this node does not know.
    ///
    /// # Errors
    /// If the token is not valid.
    pub async fn authenticate(&self, shown: &str) -> Result<Caller, Stranger> {
        match self.caller(shown) {
            Err(Stranger::Unknown(id)) if id.as_str() == OWN && self.asks_who() => {
                self.callers().member_secrets.refresh().await;
                self.caller(shown)
            }
            known => known,
        }
    }

    /// The limits on the jobs that a caller may touch; `None` if there are none.
    pub fn guard_of(&self, caller: &Caller) -> Option<Guard> {
        let is_closed = |kind: &&_| caller.role != Role::Admin && !caller.scope.kinds.contains(*kind);
        let script_kinds = self.options().script_kinds.iter().filter(is_closed).cloned().collect();
        Some(Guard { scope: caller.scope.clone(), script_kinds }).filter(|guard| *guard != Guard::default())
    }

    /// Returns the caller that the presented token identifies.
    ///
    /// # Errors
    /// Fails if the token is malformed, expired or unknown to this node.
    pub fn caller(&self, shown: &str) -> Result<Caller, Stranger> {
        let token = TokenText::parse(shown).ok_or(Stranger::NoToken)?;
        let unknown = || Stranger::Unknown(token.id.clone());
        if token.id.as_str() == OWN {
            let callers = self.callers();
            let validity = if callers.own_hash().is_some_and(|own| token.is(&own)) {
                None
            } else {
                let hash = callers.member_secrets.find(|hash| token.is(hash)).ok_or_else(unknown)?;
                Some(callers.used.track(Credential::MemberSecret(hash)))
            };
            let (who, name) = (Who::Owner, "owner".into());
            return Ok(Caller { who, name, validity, ..Caller::unasked(Some(shown.trim())) });
        }
        let known = self.look(|machine| machine.tables().indexes().token(&token.id).cloned());
        let row = known.filter(|row| token.is(&row.token.hash)).ok_or_else(unknown)?;
        let now = self.now();
        if row.token.expires.is_some_and(|expires| expires <= now) {
            return Err(Stranger::Expired(token.id));
        }
        if row.used.is_none_or(|used| now.since(used) >= USES_TOLD_EVERY) {
            self.tell_use(&token.id, now);
        }
        let (name, role) = (row.token.name.to_string(), row.token.role);
        Ok(Caller {
            who: Who::Token { id: token.id.clone(), name: name.clone(), role },
            name,
            role,
            scope: row.token.scope.clone(),
            validity: Some(self.callers().used.track(Credential::Token(token.id))),
            shown: Some(shown.trim().into()),
        })
    }

    /// Records the token's use in the background. If the command fails, a use at least an hour later tries
    /// again.
    fn tell_use(&self, id: &TokenId, now: Timestamp) {
        let mut told = self.callers().uses_told.lock();
        told.retain(|_, at| now.since(*at) < USES_TOLD_EVERY);
        if told.insert(id.clone(), now).is_some() {
            return;
        }
        let (tracker, command) = (self.clone(), Command::SetToken(SetToken::Used(id.clone())));
        tokio::spawn(async move {
            let told = tracker.command(lane_of(&command), command, USES_TOLD_EVERY.into()).await;
            if let Err(error) = told {
                tracing::debug!(%error, "failed to record the use of a token");
            }
        });
    }
}
