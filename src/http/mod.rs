//! The HTTP API: JSON in, a gRPC call to the services of this very port, JSON out.
//!
//! The rules in the protos say which request means which call, and `wire::json` turns messages into JSON and back, so a new
//! call or field needs no line here. A call takes the way of any other: the same limits, the same leader, the same refusals.
//! `front` stands before all of it. Not here: LTS's own commands (`rpc::lts_commands`).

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

/// `calls` are the gRPC services of the port.
pub(crate) fn routes(calls: Router) -> Router {
    Router::new().route("/v1/{*path}", any(answer)).with_state(Calls(calls))
}

/// What explains them.
pub(crate) fn pages() -> Router {
    page::routes()
}

/// A refusal, for who stands before the routes.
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
            let text = format!("{path} takes {allowed}");
            let mut response = failure(&Fault::not_applied(Reason::MethodNotAllowed, text)).into_response();
            response.headers_mut().insert(ALLOW, allowed.parse().expect("methods are words"));
            return Ok(response);
        }
        Found::Nothing => {
            let text = format!("there is nothing at {path}; /docs lists what there is");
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
