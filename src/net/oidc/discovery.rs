//! Fetches and checks the provider's discovery document.

use reqwest::Url;
use serde::Deserialize;

use super::error::quote;
use super::{DISCOVERY_PATH, OidcError, Registration, http};

const CHECK_ISSUER: &str = "check sso.issuer";

/// The provider's endpoints and capabilities.
#[derive(Clone, Debug)]
pub(super) struct Metadata {
    pub(super) authorization_endpoint: Url,
    pub(super) token_endpoint: Url,
    pub(super) jwks_uri: Url,
    pub(super) userinfo_endpoint: Option<Url>,
    /// Whether the client secret must be sent in the request body instead of with Basic authentication.
    pub(super) wants_secret_in_body: bool,
    /// Whether the provider lists the request body as a way to send the client secret.
    pub(super) accepts_secret_in_body: bool,
    /// Whether every authorization response names its issuer (RFC 9207).
    pub(super) names_issuer: bool,
}

#[derive(Deserialize)]
struct Document {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    code_challenge_methods_supported: Option<Vec<String>>,
    authorization_response_iss_parameter_supported: Option<bool>,
}

pub(super) async fn discover(registration: &Registration) -> Result<Metadata, OidcError> {
    let issuer = &registration.issuer;
    let url = endpoint("issuer", &format!("{}{DISCOVERY_PATH}", issuer.trim_end_matches('/')))?;
    let document: Document =
        http::get(registration, &url).await?.json("a discovery document", CHECK_ISSUER)?;
    if document.issuer != *issuer {
        let problem =
            format!("the provider's issuer is {}, but sso.issuer is {issuer:?}", quote(&document.issuer));
        let fix = match document.issuer.contains("{tenantid}") {
            true => "put the id of your tenant in sso.issuer",
            false => "make them identical, including any final slash",
        };
        return Err(OidcError::provider(problem, fix));
    }
    let lists =
        |list: &Option<Vec<String>>, item: &str| Some(list.as_ref()?.iter().any(|listed| listed == item));
    // Microsoft Entra supports PKCE without listing it.
    if lists(&document.code_challenge_methods_supported, "S256") == Some(false) {
        return Err(OidcError::provider("the provider does not support PKCE with S256", "enable it there"));
    }
    let methods = &document.token_endpoint_auth_methods_supported;
    Ok(Metadata {
        authorization_endpoint: endpoint("authorization_endpoint", &document.authorization_endpoint)?,
        token_endpoint: endpoint("token_endpoint", &document.token_endpoint)?,
        jwks_uri: endpoint("jwks_uri", &document.jwks_uri)?,
        userinfo_endpoint: document
            .userinfo_endpoint
            .map(|url| endpoint("userinfo_endpoint", &url))
            .transpose()?,
        wants_secret_in_body: lists(methods, "client_secret_basic") == Some(false),
        accepts_secret_in_body: lists(methods, "client_secret_post") == Some(true),
        names_issuer: document.authorization_response_iss_parameter_supported == Some(true),
    })
}

fn endpoint(name: &str, text: &str) -> Result<Url, OidcError> {
    Url::parse(text).ok().filter(http::is_protected).ok_or_else(|| {
        let problem = format!("the provider's {name} is {}, which is not an https URL", quote(text));
        OidcError::provider(problem, "correct the public URL in the provider's settings")
    })
}
