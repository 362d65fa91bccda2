//! The HTTP API: transcodes a JSON request into a call to this port's gRPC services, and the response back
//! into JSON.
//!
//! The `google.api.http` rules in the protos map routes to calls, and `protocol::json` converts the messages, so
//! a new call or field needs no code here. An HTTP call follows the same path as a gRPC call, with the same
//! limits, leader and errors. The checks in `net::http_guard` run first. LTS's HTTP commands are in
//! `api::rest::lts_commands`.

mod docs_page;
mod grpc_call;
#[cfg(test)]
mod openapi;
mod preconditions;
mod requests;
mod responses;
mod routes;
mod sse;

use axum::Router;
use axum::body::HttpBody as _;
use axum::extract::Request;
use axum::http::header::{ALLOW, CACHE_CONTROL, CONTENT_LENGTH, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, Method};
use axum::response::{IntoResponse, Response};
use raftsman_protocol::{Reason, RpcError};

use crate::common::http_errors::{ErrorResponse, error_response};
use preconditions::Handling;
use requests::PendingRequest;
use routes::{RULES, RouteMatch};

pub(crate) use grpc_call::GrpcServices;
pub use requests::BODY_BYTES_MAX;
pub(crate) use requests::read_job;

/// A larger response is converted to JSON as blocking work, so that it does not delay heartbeats.
const INLINE_REPLY_BYTES_MAX: usize = 256 << 10;

/// Whether the path belongs to the HTTP API.
pub(crate) fn serves(path: &str) -> bool {
    path.strip_prefix("/v1/").is_some_and(|rest| !rest.is_empty())
}

/// Returns the routes of the API documentation.
pub(crate) fn docs_routes() -> Router {
    docs_page::routes()
}

pub(crate) async fn handle(calls: &impl GrpcServices, request: Request) -> Response {
    let is_head = request.method() == Method::HEAD;
    let mut response = transcode(calls, request).await.unwrap_or_else(IntoResponse::into_response);
    if is_head {
        let length = std::mem::take(response.body_mut()).size_hint().exact();
        response.headers_mut().extend(length.map(|length| (CONTENT_LENGTH, HeaderValue::from(length))));
    }
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn transcode(calls: &impl GrpcServices, request: Request) -> Result<Response, ErrorResponse> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    let (rule, values) = match RULES.find(&head.method, path) {
        RouteMatch::Rule(rule, values) => (rule, values),
        RouteMatch::OtherMethods(allowed) => {
            let text = format!("{path} does not support this method; use {allowed}");
            let mut response =
                error_response(&RpcError::not_applied(Reason::MethodNotAllowed, text)).into_response();
            response
                .headers_mut()
                .insert(ALLOW, allowed.parse().expect("method names are valid header values"));
            return Ok(response);
        }
        RouteMatch::NoMatch => {
            let text = format!("no route matches {path}; /docs lists all routes");
            return Err(error_response(&RpcError::not_applied(Reason::PathUnknown, text)));
        }
    };
    let handling = Handling::of(&head.headers);
    let failed = |status: tonic::Status| handling.failure(&status.into());
    let query = head.uri.query().unwrap_or_default().to_owned();
    let pending = PendingRequest { rule, values, query, headers: head.headers };
    let replies = grpc_call::call(calls, pending, head.extensions, body).await.map_err(failed)?;
    if rule.call.is_server_streaming() {
        return Ok(sse::response(replies.stream(rule.call.output())));
    }
    let reply = replies.only().await.map_err(failed)?;
    if reply.len() <= INLINE_REPLY_BYTES_MAX {
        return Ok(handling.response(rule, &reply));
    }
    let converted = tokio::task::spawn_blocking(move || handling.response(rule, &reply)).await;
    converted.map_err(|error| failed(tonic::Status::internal(error.to_string())))
}
