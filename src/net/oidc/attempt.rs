//! The random values of one login. All are derived from one secret, which only the browser stores.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};

use crate::tls;

/// One login, from the redirect to the provider until the callback.
#[expect(missing_debug_implementations, reason = "it holds only a secret")]
pub struct Attempt {
    secret: [u8; 32],
}

impl Attempt {
    pub fn begin() -> Attempt {
        Attempt { secret: tls::random() }
    }

    /// The inverse of [`Attempt::reveal`].
    pub fn resume(secret: &str) -> Option<Attempt> {
        Some(Attempt { secret: URL_SAFE_NO_PAD.decode(secret).ok()?.try_into().ok()? })
    }

    pub fn reveal(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.secret)
    }

    /// Binds the callback to the browser that began the login.
    pub fn state(&self) -> String {
        self.derive("state")
    }

    /// Binds the ID token to this login.
    pub(super) fn nonce(&self) -> String {
        self.derive("nonce")
    }

    /// Binds the authorization code to this login (PKCE, RFC 7636).
    pub(super) fn code_verifier(&self) -> String {
        self.derive("verifier")
    }

    pub(super) fn code_challenge(&self) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(self.code_verifier()))
    }

    /// The state and the nonce appear in URLs. The hash keeps them from revealing the verifier.
    fn derive(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::new().chain_update(purpose).chain_update(self.secret).finalize())
    }
}
