//! Middleware for every HTTP listener: protection against cross-origin browser requests, and request body
//! timeouts.
//!
//! Without authentication, any client that reaches a port may use it, and a web page can reach all ports that
//! its visitor can. A browser request must therefore use an allowed host name and come from an allowed
//! origin, whether it is for gRPC, commands or metrics. Requests from other clients pass unchanged. Routing
//! and connection limits are handled elsewhere.

mod body;
mod csrf;
mod drain;
mod hosts;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};

pub use body::run_with_body_timeout;
pub use csrf::OriginAccess;
#[cfg(feature = "server")]
pub use drain::drain_when_dropped;
pub use hosts::AllowedHosts;

/// Puts all current routes of `router`, including its fallback, behind the origin check. Handlers receive the
/// request's [`OriginAccess`] as an extension.
pub fn guarded(router: Router, hosts: AllowedHosts) -> Router {
    let check = |State(hosts): State<Arc<AllowedHosts>>, request: Request, next: Next| async move {
        guard(&hosts, request, |request| next.run(request)).await
    };
    router.layer(from_fn_with_state(Arc::new(hosts), check))
}

/// Applies the origin check of [`guarded`] to one request.
pub async fn guard<F: Future<Output = Response>>(
    hosts: &AllowedHosts,
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    match csrf::check_origin(request.method(), request.uri(), request.headers(), hosts) {
        Ok(access) => {
            request.extensions_mut().insert(access);
            next(request).await
        }
        Err(rejection) => {
            raftsman_log::debug!(path = request.uri().path(), refused = %rejection, "rejected a browser request");
            forbidden(&rejection.to_string())
        }
    }
}

/// Returns whether a proxy forwarded the request. Its connection then has the proxy's address, so it is never
/// trusted as local.
pub fn is_forwarded(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| {
        ["forwarded", "via", "x-real-ip"].contains(&name.as_str())
            || name.as_str().starts_with("x-forwarded-")
    })
}

fn forbidden(reason: &str) -> Response {
    (StatusCode::FORBIDDEN, format!("rejected: {reason}\n")).into_response()
}

/// The response to a read-only request that tried to change something.
#[derive(Clone, Copy, Debug)]
pub struct ReadOnlyRejection;

impl IntoResponse for ReadOnlyRejection {
    fn into_response(self) -> Response {
        forbidden(
            "this GET request changes state, and any web page could have made the browser send it; \
         use POST or curl",
        )
    }
}

impl OriginAccess {
    /// Checks for write access. A GET handler that changes state must call this first.
    ///
    /// # Errors
    /// Returns the rejection response if the request is read-only.
    pub fn require_write(self) -> Result<(), ReadOnlyRejection> {
        match self {
            OriginAccess::ReadWrite => Ok(()),
            OriginAccess::ReadOnly => Err(ReadOnlyRejection),
        }
    }
}
