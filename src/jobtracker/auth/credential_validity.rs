//! Tracks whether the credential of an open call is still valid.
//!
//! All calls with the same credential share one cancellation token. One task per node cancels it when the credential is revoked
//! or expires, so the cost grows with the number of tokens and not with the number of streams.

use std::time::Duration;

use raftsman_domain::TokenId;
use tokio_util::sync::CancellationToken;

use super::authenticate::AuthError;
use crate::JobTracker;
use crate::node_state::auth::{ADMIN_TOKEN_ID, Credential, UsedCredentials};

/// Well below the one second within which an idle stream must end.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// The validity of the credential that a call was authenticated with.
#[derive(Clone, Debug)]
pub struct CredentialValidity {
    credential: Credential,
    ended: CancellationToken,
}

impl CredentialValidity {
    /// Cancelled shortly after this node learns that the credential has ended.
    pub fn ended(&self) -> &CancellationToken {
        &self.ended
    }

    /// Checks the credential against the node's current state, without the delay of
    /// [`CredentialValidity::ended`].
    ///
    /// # Errors
    /// Fails if the credential was revoked or has expired.
    pub fn check(&self, tracker: &JobTracker) -> Result<(), AuthError> {
        self.credential.check(tracker)?;
        if self.ended.is_cancelled() { Err(self.credential.unknown()) } else { Ok(()) }
    }
}

impl Credential {
    fn check(&self, tracker: &JobTracker) -> Result<(), AuthError> {
        match self {
            Credential::Token(id) => {
                match tracker
                    .with_state(|machine| machine.tables().indexes().token(id).map(|row| row.token.expires))
                {
                    None => Err(self.unknown()),
                    Some(Some(expires)) if expires <= tracker.now() => Err(AuthError::Expired(id.clone())),
                    Some(_) => Ok(()),
                }
            }
            Credential::MemberSecret(hash) => {
                let known = tracker.auth().member_secrets.find(|known| known == hash);
                known.map(drop).ok_or_else(|| self.unknown())
            }
        }
    }

    fn unknown(&self) -> AuthError {
        AuthError::Unknown(match self {
            Credential::Token(id) => id.clone(),
            Credential::MemberSecret(_) => {
                TokenId::new(ADMIN_TOKEN_ID).expect("the id is short and printable")
            }
        })
    }
}

impl UsedCredentials {
    pub(crate) fn track(&self, credential: Credential) -> CredentialValidity {
        let ended = self.0.lock().entry(credential.clone()).or_default().clone();
        CredentialValidity { credential, ended }
    }
}

/// Ends the calls of revoked and expired credentials, until the node stops.
pub(crate) async fn end_invalid_credentials(tracker: JobTracker) {
    let used = &tracker.auth().used.0;
    let mut ticker = tracker.raft().ticker(CHECK_EVERY);
    while tracker.stopping().run_until_cancelled(ticker.tick()).await.is_some() {
        // Copied, so that new calls do not wait for the state machine's lock behind this one.
        let credentials: Vec<Credential> = used.lock().keys().cloned().collect();
        for credential in credentials.iter().filter(|credential| credential.check(&tracker).is_err()) {
            let ended = used.lock().remove(credential);
            ended.iter().for_each(CancellationToken::cancel);
        }
    }
}
