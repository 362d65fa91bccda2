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
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::http::header::{ALLOW, CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use axum::routing::any;

use grpc_call::GrpcServices;
use preconditions::Handling;
use requests::PendingRequest;
use routes::{RULES, RouteMatch};

use crate::api::common::http_errors::{ErrorResponse, error_response};
use crate::protocol::{Reason, RpcError};

/// Returns the `/v1` routes. `calls` is the router of the port's gRPC services.
pub(crate) fn routes(calls: Router) -> Router {
    Router::new().route("/v1/{*path}", any(handle)).with_state(GrpcServices(calls))
}

/// Returns the routes of the API documentation.
pub(crate) fn docs_routes() -> Router {
    docs_page::routes()
}

async fn handle(State(calls): State<GrpcServices>, request: Request) -> Response {
    let mut response = transcode(calls, request).await.unwrap_or_else(IntoResponse::into_response);
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn transcode(calls: GrpcServices, request: Request) -> Result<Response, ErrorResponse> {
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
    let frame = PendingRequest { rule, values, query, headers: head.headers.clone() }.into_frame(body);
    let mut replies = calls.call(&rule.call, head, frame).await.map_err(failed)?;
    if rule.call.is_server_streaming() {
        return Ok(sse::response(replies));
    }
    let missing = || error_response(&RpcError::unknown(Reason::Internal, "the call returned no response"));
    Ok(handling.response(&replies.message().await.map_err(failed)?.ok_or_else(missing)?))
}
