//! Fallback responses of the client port. gRPC paths accept only gRPC calls. On an unknown path, a browser
//! gets the console and any other client gets a short list of the available routes.

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use tonic::Status;

use super::decode_errors;
use crate::api::console;

const NOT_FOUND_TEXT: &str = "no route matches this path. The HTTP API is at /v1 and is documented at /docs. /livez, \
 /readyz, /metrics and /version accept GET, LTS's commands are at /-/COMMAND, and all other \
 paths are gRPC.\n";

pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let media_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    media_type.is_some_and(|media_type| media_type.starts_with(b"application/grpc"))
}

/// Rejects non-gRPC requests to gRPC paths. tonic would treat a request with any method and content type as a
/// call, and web pages can send `text/plain` to any host without a CORS preflight.
pub(crate) async fn require_grpc(request: Request, next: Next) -> Response {
    if request.method() != Method::POST {
        return (
            StatusCode::METHOD_NOT_ALLOWED,
            [(ALLOW, "POST")],
            "this path accepts only gRPC calls, which use POST\n",
        )
            .into_response();
    }
    if !is_grpc(request.headers()) {
        let text = "this path accepts only gRPC calls, which use content-type application/grpc\n";
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response();
    }
    next.run(request).await
}

pub(crate) async fn not_found(request: Request) -> Response {
    if is_grpc(request.headers()) {
        return decode_errors::add_error_reason(Status::unimplemented("").into_http::<Body>()).await;
    }
    if console::is_browser_navigation(&request) {
        return console::page(request.uri().path(), request.headers());
    }
    (StatusCode::NOT_FOUND, NOT_FOUND_TEXT).into_response()
}
