//! An OpenID Connect relying party: discovery, the authorization code flow with PKCE, and ID token validation.
//!
//! It keeps no state between the two halves of a login, so different JobTrackers can serve them. It contacts
//! the provider only for a login or a diagnosis, never at startup or to check a session.

mod attempt;
mod claims;
mod diagnosis;
mod discovery;
mod error;
mod http;
mod id_token;
mod provider;
mod signature;

use std::path::PathBuf;

pub use attempt::Attempt;
pub use claims::Claims;
pub use diagnosis::{Finding, diagnose};
pub use error::{Cause, OidcError};
pub use http::is_protected;
pub use provider::{AuthorizationResponse, Prompt, Provider, UserInfoOutage};

/// The path of the discovery document below the issuer.
pub const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";
/// Google deviates from the specification in its `iss` claim and its values for `prompt`.
const GOOGLE_ISSUER: &str = "https://accounts.google.com";

/// How Raftsman is registered at the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub issuer: String,
    pub client_id: String,
    /// `None` for a public client.
    pub client_secret_file: Option<PathBuf>,
    /// Certificate authorities to trust in addition to those of the system.
    pub ca_file: Option<PathBuf>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
}
