//! Validates an ID token (OpenID Connect Core, section 3.1.3.7). `jsonwebtoken` checks the signature, issuer,
//! audience and lifetime. This file selects the key and checks the claims that only OpenID Connect defines.

use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation};
use serde::Deserialize;
use serde_json::Value;

use super::discovery::Metadata;
use super::error::quote;
use super::{Attempt, Claims, GOOGLE_ISSUER, OidcError, Registration, http, signature};

/// How far the clocks of the provider and of a JobTracker may differ.
pub(super) const CLOCK_SKEW_SECONDS_MAX: u64 = 60;
pub(super) const CLOCK_FIX: &str = "synchronize the clocks of the JobTrackers and the provider with NTP";
const ALGORITHM_FIX: &str = "configure the provider to sign ID tokens with RS256 and not to encrypt them";
const CLIENT_FIX: &str = "check sso.client_id and the client's settings at the provider";

/// A public key with which the provider signs.
pub(super) struct SigningKey {
    id: Option<String>,
    /// `None` if the provider does not restrict the key to one algorithm.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

/// Fetches the provider's current keys. They are not cached, so a new key works at once and a withdrawn key stops
/// working at once. Keys for encryption or for unknown algorithms are skipped.
pub(super) async fn fetch_keys(
    registration: &Registration,
    metadata: &Metadata,
) -> Result<Vec<SigningKey>, OidcError> {
    #[derive(Deserialize)]
    struct KeySet {
        keys: Vec<Value>,
    }
    let set: KeySet = http::get(registration, &metadata.jwks_uri).await?.json("a key set", ALGORITHM_FIX)?;
    let keys: Vec<SigningKey> = set.keys.into_iter().filter_map(SigningKey::read).collect();
    if keys.is_empty() {
        return Err(OidcError::provider("the provider publishes no usable signing key", ALGORITHM_FIX));
    }
    Ok(keys)
}

impl SigningKey {
    fn read(mut json: Value) -> Option<SigningKey> {
        // Some providers write a key's numbers with padding or the standard alphabet, although RFC 7518 uses neither.
        for number in ["n", "e", "x", "y"] {
            if let Some(Value::String(text)) = json.get_mut(number) {
                *text = text.trim_end_matches('=').replace('+', "-").replace('/', "_");
            }
        }
        let jwk: Jwk = serde_json::from_value(json).ok()?;
        let is_for_signing = matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature));
        let key = DecodingKey::from_jwk(&jwk).ok().filter(|key| key.family() != AlgorithmFamily::Hmac)?;
        let algorithm = jwk.common.key_algorithm.map(Algorithm::try_from).transpose().ok()?;
        is_for_signing.then_some(SigningKey { id: jwk.common.key_id, algorithm, key })
    }

    fn fits(&self, header: &Header) -> bool {
        (header.kid.is_none() || header.kid == self.id)
            && self.algorithm.is_none_or(|algorithm| algorithm == header.alg)
            && self.key.family().algorithms().contains(&header.alg)
    }
}

/// Returns the token's claims, which include `sub`.
pub(super) fn validate(
    token: &str,
    keys: &[SigningKey],
    registration: &Registration,
    attempt: &Attempt,
) -> Result<Claims, OidcError> {
    let claims = decode(token, keys, registration)?;
    if claims.text("nonce") != Some(&attempt.nonce()) {
        return Err(OidcError::login(
            "the nonce of the ID token does not belong to this login",
            "log in again",
        ));
    }
    let audiences = claims.list("aud").map_or(0, |audiences| audiences.len());
    if claims.get("azp").map_or(audiences > 1, |party| *party != registration.client_id) {
        return Err(OidcError::login("the ID token was issued to another client (azp)", CLIENT_FIX));
    }
    let latest = jsonwebtoken::get_current_timestamp() + CLOCK_SKEW_SECONDS_MAX;
    match claims.get("iat").and_then(Value::as_f64) {
        Some(issued) if issued > latest as f64 => {
            Err(OidcError::login("the ID token was issued in the future", CLOCK_FIX))
        }
        Some(_) if claims.text("sub").is_some() => Ok(claims),
        _ => Err(OidcError::login("the ID token lacks the claim iat or sub", CLIENT_FIX)),
    }
}

fn decode(token: &str, keys: &[SigningKey], registration: &Registration) -> Result<Claims, OidcError> {
    let header = jsonwebtoken::decode_header(token).ok().filter(|header| signature::is_supported(header.alg));
    let header = header.ok_or_else(|| {
        OidcError::login("the ID token is not signed with a supported algorithm", ALGORITHM_FIX)
    })?;
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(&["iss", "aud", "exp", "sub"]);
    validation.set_audience(&[&registration.client_id]);
    match registration.issuer.as_str() {
        GOOGLE_ISSUER => validation.set_issuer(&[GOOGLE_ISSUER, "accounts.google.com"]),
        issuer => validation.set_issuer(&[issuer]),
    }
    (validation.validate_nbf, validation.leeway) = (true, CLOCK_SKEW_SECONDS_MAX);
    signature::install();
    // A token without a key id can fit several keys.
    for key in keys.iter().filter(|key| key.fits(&header)) {
        match jsonwebtoken::decode(token, &key.key, &validation) {
            Ok(decoded) => return Ok(decoded.claims),
            Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {}
            Err(error) => return Err(describe(&error)),
        }
    }
    let problem = "the signature of the ID token matches none of the provider's keys";
    Err(OidcError::login(
        problem,
        "log in again, and check that the provider's RSA keys have at least 2048 bits",
    ))
}

fn describe(error: &Error) -> OidcError {
    match error.kind() {
        ErrorKind::ExpiredSignature => OidcError::login("the ID token has expired", CLOCK_FIX),
        ErrorKind::ImmatureSignature => OidcError::login("the ID token is not valid yet", CLOCK_FIX),
        ErrorKind::InvalidIssuer => OidcError::login(
            "the issuer of the ID token is not sso.issuer",
            "check that browsers and JobTrackers reach the provider under the same URL",
        ),
        ErrorKind::InvalidAudience => {
            OidcError::login("the audience of the ID token is not sso.client_id", CLIENT_FIX)
        }
        _ => OidcError::login(format!("the ID token is invalid ({})", quote(&error.to_string())), CLIENT_FIX),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::SigningKey;

    #[test]
    fn keys_in_standard_base64_are_usable() {
        let number = format!("+/{}=", "A".repeat(41));
        for key in [
            json!({"kty": "RSA", "kid": "a=", "n": number, "e": "Aw=="}),
            json!({"kty": "EC", "kid": "a=", "crv": "P-256", "x": number, "y": number}),
        ] {
            assert_eq!(SigningKey::read(key).unwrap().id.as_deref(), Some("a="));
        }
    }
}
