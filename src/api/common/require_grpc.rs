//! Recognises gRPC requests, and rejects all other requests to gRPC paths.

use axum::extract::Request;
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};

pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let media_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    media_type.is_some_and(|media_type| media_type.starts_with(b"application/grpc"))
}

/// Rejects non-gRPC requests to gRPC paths. tonic would treat a request with any method and content type as a
/// call, and web pages can send `text/plain` to any host without a CORS preflight.
pub(crate) async fn require_grpc<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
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
    next(request).await
}
