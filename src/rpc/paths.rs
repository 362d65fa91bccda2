//! What answers on the client port where no handler does: gRPC's paths take gRPC's calls alone, and where nothing is, a
//! browser gets the console and anybody else a line that says so.

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use tonic::Status;

use super::unread;
use crate::console;

const WHAT_THERE_IS: &str = "there is nothing at this path: /v1 has the HTTP API, which /docs explains; /livez, /readyz, \
    /metrics and /version are for GET, LTS's commands are at /-/COMMAND, and all else is gRPC\n";

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let media_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    media_type.is_some_and(|media_type| media_type.starts_with(b"application/grpc"))
}

/// tonic reads whatever comes to a path of its services as a call, by any method and of any type. Web pages may send
/// `text/plain` to anybody without asking first, and that is no call.
pub(super) async fn only_calls(request: Request, next: Next) -> Response {
    if request.method() != Method::POST {
        return (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "POST")], "this path takes gRPC calls\n")
            .into_response();
    }
    if !is_grpc(request.headers()) {
        let text = "this path takes gRPC calls, whose content-type is application/grpc\n";
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response();
    }
    next.run(request).await
}

pub(super) async fn nothing(request: Request) -> Response {
    if is_grpc(request.headers()) {
        return unread::explained(Status::unimplemented("").into_http::<Body>()).await;
    }
    if console::is_for_page(&request) {
        return console::page(request.uri().path(), request.headers());
    }
    (StatusCode::NOT_FOUND, WHAT_THERE_IS).into_response()
}
