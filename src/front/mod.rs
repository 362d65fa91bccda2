//! In front of each HTTP listener: what a browser may do there, and how long a body may take.
//!
//! Nobody is asked who he is, so whoever reaches a port may use it; but a web page reaches the ports of everybody who opens
//! it. So what a browser sends must be for a name of this place and from a page of this place, whatever it asks for: gRPC,
//! commands, metrics. What comes from no browser passes as it is. This is also where it will be found out who calls. Not
//! here: what is served, and how many connections there may be.

mod body;
mod browser;
mod hosts;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};

pub(crate) use body::run_with_body_timeout;
pub(crate) use browser::Rights;
pub(crate) use hosts::Hosts;

/// Everything that `router` has by now, its fallback too, behind the guard. Handlers get the caller's [`Rights`] as an
/// extension.
pub(crate) fn guarded(router: Router, hosts: Hosts) -> Router {
    router.layer(from_fn_with_state(Arc::new(hosts), guard))
}

async fn guard(State(hosts): State<Arc<Hosts>>, mut request: Request, next: Next) -> Response {
    match browser::rights(request.method(), request.uri(), request.headers(), &hosts) {
        Ok(rights) => {
            request.extensions_mut().insert(rights);
            next.run(request).await
        }
        Err(refused) => {
            tracing::debug!(path = request.uri().path(), %refused, "a browser's request is refused");
            forbidden(&refused.to_string())
        }
    }
}

/// Whether a proxy passed the request on. Its connection then shows the proxy's address, so it is never trusted as local.
pub(crate) fn is_forwarded(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| {
        ["forwarded", "via", "x-real-ip"].contains(&name.as_str())
            || name.as_str().starts_with("x-forwarded-")
    })
}

fn forbidden(why: &str) -> Response {
    (StatusCode::FORBIDDEN, format!("refused: {why}\n")).into_response()
}

/// The answer to who may look and wanted to change something.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OnlyLook;

impl IntoResponse for OnlyLook {
    fn into_response(self) -> Response {
        forbidden("any web page can make a browser send this GET; use POST, or curl")
    }
}

impl Rights {
    /// Called first by a handler that changes something although it was asked by GET.
    ///
    /// # Errors
    /// The answer to who may not.
    pub(crate) fn to_change(self) -> Result<(), OnlyLook> {
        match self {
            Rights::Change => Ok(()),
            Rights::Look => Err(OnlyLook),
        }
    }
}
