//! The console's login with a token, and its logout. The token is kept in an `HttpOnly`, `SameSite=Strict` cookie,
//! which scripts cannot read and other sites cannot send.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Extension, State};
use axum::http::header::{CACHE_CONTROL, SET_COOKIE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;

use crate::api::auth::cookies::{self, CookieWriter, SameSite};
use crate::api::auth::login_limit::LoginLimit;
use crate::api::common::http_errors;
use crate::domain::Millis;
use crate::jobtracker::{Caller, JobTracker};
use crate::net::listener::ConnectionInfo;
use crate::protocol::{Reason, RpcError};

/// The cookie's lifetime: one working day, after which the user logs in again.
const COOKIE_LIFETIME: Millis = Millis::from_secs(12 * 3600);
const BODY_BYTES_MAX: usize = 4096;

#[derive(Clone)]
struct LoginState {
    tracker: JobTracker,
    limit: Arc<LoginLimit>,
}

pub(crate) fn routes(tracker: JobTracker) -> Router {
    let state = LoginState { tracker, limit: Arc::default() };
    Router::new()
        .route("/login", post(login))
        .route("/logout", post(logout))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(state)
}

/// Handles `POST /login`. The body is the raw token.
async fn login(
    State(LoginState { tracker, limit }): State<LoginState>,
    origin: Option<Extension<ConnectionInfo>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let from = origin.map(|Extension(origin)| origin.from.ip());
    if let Err(blocked) = limit.check(&tracker, from, &headers) {
        return http_errors::rejection_response(&blocked);
    }
    let text = String::from_utf8_lossy(&body);
    match tracker.authenticate(&text).await {
        Ok(_) => {
            let writer = CookieWriter::for_port(&tracker);
            with_cookie(writer.set(cookies::TOKEN, text.trim(), COOKIE_LIFETIME, SameSite::Strict))
        }
        Err(why) => {
            limit.count_failure(from);
            tracker.rejections().note(from, "login", &why);
            http_errors::rejection_response(&RpcError::not_applied(Reason::Unauthenticated, why.to_string()))
        }
    }
}

/// Removes the cookie, and revokes a login session. An API token stays valid.
async fn logout(State(state): State<LoginState>, caller: Option<Extension<Caller>>) -> Response {
    if let Some(id) = caller.and_then(|Extension(caller)| caller.login_session().cloned())
        && let Err(error) = state.tracker.end_login_session(id.clone()).await
    {
        // The browser must still lose the secret, of which no other copy exists.
        tracing::warn!(%error, session = %id, "failed to revoke a login session at logout");
    }
    with_cookie(CookieWriter::for_port(&state.tracker).remove(cookies::TOKEN))
}

fn with_cookie(cookie: HeaderValue) -> Response {
    (StatusCode::NO_CONTENT, [(SET_COOKIE, cookie)], [(CACHE_CONTROL, "no-store")]).into_response()
}
