//! The HTTP API: transcodes a JSON request into a call to this port's gRPC services, and the response back
//! into JSON.
//!
//! The `google.api.http` rules in the protos map routes to calls, and `wire::json` converts the messages, so
//! a new call or field needs no code here. An HTTP call follows the same path as a gRPC call, with the same
//! limits, leader and errors. The checks in `front` run first. LTS's HTTP commands are in
//! `rpc::lts_commands`.

mod answers;
mod call;
mod events;
#[cfg(test)]
mod openapi;
mod page;
mod preconditions;
mod requests;
mod rules;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{ALLOW, CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::any;

use answers::{Failure, failure, failure_as};
use call::Calls;
use preconditions::Handling;
use requests::Unread;
use rules::{Found, RULES};

use crate::wire::{Fault, Reason};

/// Returns the `/v1` routes. `calls` is the router of the port's gRPC services.
pub(crate) fn routes(calls: Router) -> Router {
    Router::new().route("/v1/{*path}", any(answer)).with_state(Calls(calls))
}

/// Returns the routes of the API documentation.
pub(crate) fn pages() -> Router {
    page::routes()
}

/// Builds an error response, for middleware that runs before the routes.
pub(crate) fn refused(fault: &Fault) -> Response {
    failure(fault).into_response()
}

/// The response to a request whose body did not arrive in time.
pub(crate) fn timed_out(fault: &Fault) -> Response {
    failure_as(StatusCode::REQUEST_TIMEOUT, fault).into_response()
}

async fn answer(State(calls): State<Calls>, request: Request) -> Response {
    let mut response = asked(calls, request).await.unwrap_or_else(IntoResponse::into_response);
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn asked(calls: Calls, request: Request) -> Result<Response, Failure> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    let (rule, values) = match RULES.find(&head.method, path) {
        Found::Rule(rule, values) => (rule, values),
        Found::OtherMethods(allowed) => {
            let text = format!("{path} does not support this method; use {allowed}");
            let mut response = failure(&Fault::not_applied(Reason::MethodNotAllowed, text)).into_response();
            response.headers_mut().insert(ALLOW, allowed.parse().expect("method names are valid header values"));
            return Ok(response);
        }
        Found::Nothing => {
            let text = format!("no route matches {path}; /docs lists all routes");
            return Err(failure(&Fault::not_applied(Reason::PathUnknown, text)));
        }
    };
    let handling = Handling::of(&head.headers);
    let failed = |status: tonic::Status| handling.failure(&status.into());
    let query = head.uri.query().unwrap_or_default().to_owned();
    let frame = Unread { rule, values, query, headers: head.headers.clone() }.frame(body);
    let mut answers = calls.call(&rule.call, head, frame).await.map_err(failed)?;
    if rule.call.is_server_streaming() {
        return Ok(events::response(answers));
    }
    let missing = || failure(&Fault::unknown(Reason::Internal, "the call returned no response"));
    Ok(handling.response(&answers.message().await.map_err(failed)?.ok_or_else(missing)?))
}
