//! A mock OpenID Connect provider that can misbehave in ways that a real one cannot be made to. The browser tests use a
//! real provider.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use parking_lot::{Mutex, MutexGuard};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The secret has characters that Basic authentication must encode.
pub(super) const CLIENT_SECRET: &str = "s3cret~+:/";
const ENCODED_CREDENTIALS: &str = "raftsman:s3cret%7E%2B%3A%2F";

type Fields = BTreeMap<String, String>;

/// How the provider behaves. In the JSON objects, null removes a field.
#[derive(Clone, Default)]
pub(super) struct Behaviour {
    pub(super) claims: Value,
    pub(super) header: Value,
    pub(super) discovery: Value,
    /// Null makes the endpoint fail.
    pub(super) user_info: Value,
    pub(super) user_info_outage: Option<StatusCode>,
    /// Keys are numbered, and the number is their id.
    pub(super) signing_key: u8,
    pub(super) published_keys: Vec<u8>,
    pub(super) redirect_urls: Vec<String>,
    pub(super) clock_ahead_seconds: i64,
    pub(super) is_down: bool,
}

struct Shared {
    issuer: String,
    behaviour: Mutex<Behaviour>,
    /// The authorization request of each unused code.
    codes: Mutex<BTreeMap<String, Fields>>,
}

#[derive(Clone)]
pub(super) struct MockProvider(Arc<Shared>);

impl MockProvider {
    pub(super) async fn start(redirect_url: &str) -> MockProvider {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let issuer = format!("http://{}", listener.local_addr().expect("the listener is bound"));
        let behaviour = Behaviour {
            published_keys: vec![0],
            redirect_urls: vec![redirect_url.into()],
            ..Default::default()
        };
        let provider =
            MockProvider(Arc::new(Shared { issuer, behaviour: behaviour.into(), codes: Mutex::default() }));
        let router = Router::new().fallback(serve).with_state(provider.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        provider
    }

    pub(super) fn issuer(&self) -> &str {
        &self.0.issuer
    }

    pub(super) fn behaviour(&self) -> MutexGuard<'_, Behaviour> {
        self.0.behaviour.lock()
    }

    fn discovery(&self, behaviour: &Behaviour) -> Value {
        let at = |path: &str| format!("{}/{path}", self.issuer());
        let document = json!({
            "issuer": self.issuer(), "authorization_endpoint": at("authorize"), "token_endpoint": at("token"),
            "jwks_uri": at("keys"), "userinfo_endpoint": at("userinfo"),
        });
        patched(document, &behaviour.discovery)
    }

    fn authorize(&self, behaviour: &Behaviour, query: Fields) -> Response {
        let (redirect_url, state) = (query["redirect_uri"].clone(), query["state"].clone());
        if !behaviour.redirect_urls.contains(&redirect_url) {
            return StatusCode::BAD_REQUEST.into_response();
        }
        if query.get("prompt").is_some_and(|prompt| prompt == "none") {
            return Redirect::to(&format!("{redirect_url}?error=login_required")).into_response();
        }
        let code = format!("code-{}", fastrand::u64(..));
        self.0.codes.lock().insert(code.clone(), query);
        Redirect::to(&format!("{redirect_url}?code={code}&state={state}")).into_response()
    }

    fn token(&self, behaviour: &Behaviour, authorization: &str, form: &Fields) -> Response {
        let error =
            |status: StatusCode, error: &str| (status, json!({ "error": error }).to_string()).into_response();
        let is_authenticated = match behaviour.discovery.get("token_endpoint_auth_methods_supported") {
            None => authorization == format!("Basic {}", STANDARD.encode(ENCODED_CREDENTIALS)),
            Some(_) => form.get("client_secret").is_some_and(|secret| secret == CLIENT_SECRET),
        };
        if !is_authenticated {
            return error(StatusCode::UNAUTHORIZED, "invalid_client");
        }
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&form["code_verifier"]));
        let fits = |request: &Fields| {
            request["code_challenge"] == challenge && request["redirect_uri"] == form["redirect_uri"]
        };
        let Some(request) = self.0.codes.lock().remove(&form["code"]).filter(fits) else {
            return error(StatusCode::BAD_REQUEST, "invalid_grant");
        };
        let now = jiff::Timestamp::now().as_second() + behaviour.clock_ahead_seconds;
        let claims = json!({
            "iss": self.issuer(), "aud": "raftsman", "sub": "id-1", "nonce": request["nonce"], "iat": now, "exp": now + 300,
            "preferred_username": "ops-user", "groups": ["admins"],
        });
        let header = json!({ "alg": "EdDSA", "kid": behaviour.signing_key.to_string() });
        let id_token =
            sign(&patched(header, &behaviour.header), &patched(claims, &behaviour.claims), behaviour);
        json!({ "id_token": id_token, "access_token": "opaque" }).to_string().into_response()
    }
}

async fn serve(State(provider): State<MockProvider>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, 1 << 16).await.expect("the body is small");
    let fields = |text: &[u8]| form_urlencoded::parse(text).into_owned().collect::<Fields>();
    let authorization =
        head.headers.get("authorization").and_then(|value| value.to_str().ok()).unwrap_or_default();
    let behaviour = provider.behaviour().clone();
    let response = match head.uri.path() {
        _ if behaviour.is_down => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        "/.well-known/openid-configuration" => provider.discovery(&behaviour).to_string().into_response(),
        "/authorize" => {
            provider.authorize(&behaviour, fields(head.uri.query().unwrap_or_default().as_bytes()))
        }
        "/token" => provider.token(&behaviour, authorization, &fields(&body)),
        "/keys" => key_set(&behaviour).to_string().into_response(),
        "/userinfo" if authorization == "Bearer opaque" && !behaviour.user_info.is_null() => {
            behaviour.user_info.to_string().into_response()
        }
        "/userinfo" => behaviour.user_info_outage.unwrap_or(StatusCode::NOT_FOUND).into_response(),
        _ => StatusCode::NOT_FOUND.into_response(),
    };
    let now = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(behaviour.clock_ahead_seconds);
    let date = jiff::fmt::rfc2822::DateTimePrinter::new()
        .timestamp_to_rfc9110_string(&now)
        .expect("the date is valid");
    ([("date", date)], response).into_response()
}

fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).expect("any seed is valid")
}

/// Like real key sets, it also has keys that Raftsman cannot use. The symmetric one must never be trusted.
fn key_set(behaviour: &Behaviour) -> Value {
    let public = |number: &u8| {
        let x = URL_SAFE_NO_PAD.encode(key(*number).public_key());
        json!({ "kty": "OKP", "crv": "Ed25519", "use": "sig", "kid": number.to_string(), "x": x })
    };
    let unusable = [
        json!({ "kty": "future" }),
        json!({ "kty": "oct", "kid": "0", "k": URL_SAFE_NO_PAD.encode(key(0).public_key()) }),
        patched(public(&9), &json!({ "use": "enc" })),
    ];
    json!({ "keys": unusable.into_iter().chain(behaviour.published_keys.iter().map(public)).collect::<Vec<_>>() })
}

fn sign(header: &Value, claims: &Value, behaviour: &Behaviour) -> String {
    let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let key = key(behaviour.signing_key);
    let signature = match header["alg"].as_str() {
        Some("none") => Vec::new(),
        Some("HS256") => {
            let public = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, key.public_key().as_ref());
            ring::hmac::sign(&public, message.as_bytes()).as_ref().to_vec()
        }
        _ => key.sign(message.as_bytes()).as_ref().to_vec(),
    };
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
}

fn patched(mut object: Value, patch: &Value) -> Value {
    let fields = object.as_object_mut().expect("the value is an object");
    fields.extend(patch.as_object().cloned().unwrap_or_default());
    fields.retain(|_, value| !value.is_null());
    object
}
