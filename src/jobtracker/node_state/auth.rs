//! A node's admin secret and the credentials that callers have used on it.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{Timestamp, TokenId};
use raftsman_protocol::Reason;
use raftsman_state_machine::schema::token::SecretHash;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::member_secrets::MemberSecrets;
use super::token_format::TokenText;

/// The file in the data directory that holds the node's admin secret.
pub const ADMIN_TOKEN_FILE: &str = "admin-token";
/// The token id of the admin secret. It cannot collide with generated ids, which are longer.
pub(crate) const ADMIN_TOKEN_ID: &str = "local";

/// A node's authentication state.
#[derive(Debug, Default)]
pub(crate) struct AuthState {
    /// This node's admin secret, or `None` if authentication is disabled.
    pub(crate) admin_secret: Option<TokenText>,
    pub(crate) recorded_uses: Mutex<BTreeMap<TokenId, Timestamp>>,
    pub(crate) used: UsedCredentials,
    pub(crate) member_secrets: MemberSecrets,
    /// The sessions of the people whom a proxy has identified, by their identity and access.
    pub(crate) proxy_sessions: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<ProxySession>>>>,
}

/// The result of the last attempt to start a login session for one identity.
#[derive(Debug, Default)]
pub(crate) struct ProxySession {
    /// The session and the time at which it expires.
    pub(crate) token: Option<(TokenText, Timestamp)>,
    pub(crate) failure: Option<(Instant, Reason, String)>,
}

impl AuthState {
    pub(crate) fn disabled() -> AuthState {
        AuthState::default()
    }

    /// Enables authentication and writes a new admin secret to the data directory, readable only by the
    /// file's owner.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub(crate) fn enabled(data_dir: &Path) -> io::Result<AuthState> {
        let own =
            TokenText::generate_with_id(TokenId::new(ADMIN_TOKEN_ID).expect("the admin token id is valid"));
        let path = data_dir.join(ADMIN_TOKEN_FILE);
        let temp_path = path.with_extension("new");
        let _absent = std::fs::remove_file(&temp_path);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp_path)?;
        writeln!(file, "{}", own.reveal())?;
        std::fs::rename(temp_path, path)?;
        Ok(AuthState { admin_secret: Some(own), ..AuthState::default() })
    }

    pub(crate) fn admin_secret_hash(&self) -> Option<SecretHash> {
        self.admin_secret.as_ref().map(TokenText::hash)
    }
}

/// A credential that can become invalid while this process runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Credential {
    Token(TokenId),
    /// The `admin-token` of another member. It ends when that member restarts or is removed.
    MemberSecret(SecretHash),
}

/// The valid credentials that have been used on this node: at most one entry for each token and member.
#[derive(Debug, Default)]
pub(crate) struct UsedCredentials(pub(crate) Mutex<BTreeMap<Credential, CancellationToken>>);

impl UsedCredentials {
    pub(crate) fn has_member_secret(&self) -> bool {
        // Member secrets sort last.
        matches!(self.0.lock().last_key_value(), Some((Credential::MemberSecret(_), _)))
    }
}
