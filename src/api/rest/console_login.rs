//! The console's login: exchanges a token for an `HttpOnly`, `SameSite=Strict` cookie, which scripts cannot
//! read and other sites cannot send.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Extension, State};
use axum::http::header::{CACHE_CONTROL, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::api::auth::middleware::COOKIE_NAME;
use crate::api::common::http_errors;
use crate::jobtracker::JobTracker;
use crate::net::http_guard;
use crate::net::listener::ConnectionInfo;
use crate::net::tls::Mode;
use crate::protocol::{Reason, RpcError};

/// The cookie's lifetime: one working day, after which the user logs in again.
const COOKIE_LIFETIME_SECONDS: u32 = 12 * 3600;
/// Rate limit: an address with this many failed logins is blocked until its window ends.
const FAILURES_MAX: u32 = 10;
const FAILURE_WINDOW: Duration = Duration::from_secs(60);
/// The maximum number of addresses whose failed logins are tracked.
const ADDRESSES_MAX: usize = 10_000;
const BODY_BYTES_MAX: usize = 4096;

#[derive(Clone)]
struct LoginState {
    tracker: JobTracker,
    failures: Arc<Mutex<BTreeMap<IpAddr, (Instant, u32)>>>,
}

pub(crate) fn routes(tracker: JobTracker) -> Router {
    let state = LoginState { tracker, failures: Arc::default() };
    Router::new()
        .route("/login", post(login))
        .route("/logout", post(logout))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(state)
}

/// Handles `POST /login`. The body is the raw token.
async fn login(
    State(state): State<LoginState>,
    origin: Option<Extension<ConnectionInfo>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let from = origin.map(|Extension(origin)| origin.from.ip());
    if from.is_some_and(|from| !state.may_try(from)) {
        let mut text =
            format!("too many failed logins ({FAILURES_MAX} within a minute); wait a minute and try again");
        if http_guard::is_forwarded(&headers) && state.tracker.options().trusted_proxies.is_empty() {
            text += ". All clients of a proxy share this limit unless it is in listen.trusted_proxies";
        }
        return http_errors::rejection_response(
            &RpcError::not_applied(Reason::Busy, text).retry_after(FAILURE_WINDOW),
        );
    }
    let text = String::from_utf8_lossy(&body);
    match state.tracker.authenticate(&text).await {
        Ok(_) => state.cookie(text.trim(), COOKIE_LIFETIME_SECONDS),
        Err(why) => {
            if let Some(from) = from {
                state.failures.lock().entry(from).or_insert((Instant::now(), 0)).1 += 1;
            }
            state.tracker.rejections().note(from, "login", &why);
            http_errors::rejection_response(&RpcError::not_applied(Reason::Unauthenticated, why.to_string()))
        }
    }
}

async fn logout(State(state): State<LoginState>) -> Response {
    state.cookie("", 0)
}

impl LoginState {
    /// Sets the cookie. Browsers send cookies to all ports of a host, so it is marked `Secure` if this port
    /// requires TLS.
    fn cookie(&self, token: &str, seconds: u32) -> Response {
        let secure = if self.tracker.options().tls.clients == Mode::Require { "; Secure" } else { "" };
        let set =
            format!("{COOKIE_NAME}={token}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
        (StatusCode::NO_CONTENT, [(SET_COOKIE, set), (CACHE_CONTROL, "no-store".into())]).into_response()
    }

    fn may_try(&self, from: IpAddr) -> bool {
        let mut failures = self.failures.lock();
        failures.retain(|_, (since, _)| since.elapsed() < FAILURE_WINDOW);
        match failures.get(&from) {
            Some((_, count)) => *count < FAILURES_MAX,
            None => failures.len() < ADDRESSES_MAX,
        }
    }
}
