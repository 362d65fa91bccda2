//! The response for a path that matches no route. A browser gets the console, a gRPC client gets
//! `UNIMPLEMENTED`, and any other client gets a short list of the available routes.

use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tonic::Status;

use crate::common::decode_errors;
use crate::common::require_grpc::is_grpc;
use crate::console;

const NOT_FOUND_TEXT: &str = "no route matches this path. The HTTP API is at /v1 and is documented at /docs. /livez, \
 /readyz, /metrics and /version accept GET, LTS's commands are at /-/COMMAND, and all other \
 paths are gRPC.\n";

pub(crate) async fn not_found(request: Request) -> Response {
    if is_grpc(request.headers()) {
        return decode_errors::add_error_reason(Status::unimplemented("").into_http::<Body>());
    }
    if console::is_browser_navigation(&request) {
        return console::page(request.uri().path(), request.headers());
    }
    (StatusCode::NOT_FOUND, NOT_FOUND_TEXT).into_response()
}
