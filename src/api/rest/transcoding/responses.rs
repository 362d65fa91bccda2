//! Builds HTTP responses from response messages.

use axum::body::Body;
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use prost_reflect::DynamicMessage;
use raftsman_protocol::json::write;
use raftsman_protocol::{NOT_APPLIED, OUTCOME_TRAILER};

use super::preconditions::Unmet;
use super::routes::Rule;
use crate::common::http_errors::{JSON, error, error_info};

/// Decodes the response of the rule's call.
pub(super) fn decode(rule: &Rule, reply: &[u8]) -> DynamicMessage {
    DynamicMessage::decode(rule.call.output(), reply).expect("the service encoded a message of this type")
}

pub(super) fn message(rule: &Rule, reply: &[u8]) -> Response {
    let mut text = Vec::with_capacity(reply.len() * 3 / 2 + 512);
    if rule.output.write(reply, &mut text).is_none() {
        text = serde_json::to_vec(&write(&decode(rule, reply))).expect("all keys are strings");
    }
    text.push(b'\n');
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}

/// Builds the response for an unmet precondition: the message with an additional `error` field.
pub(super) fn unmet(reply: &DynamicMessage, unmet: &Unmet) -> Response {
    let mut body = write(reply);
    let details = vec![error_info(&unmet.reason, "false")];
    body.add("error", error(unmet.status, unmet.code, &unmet.message, &details));
    let text = serde_json::to_string(&body).expect("all keys are strings") + "\n";
    (unmet.status, [(CONTENT_TYPE.as_str(), JSON), (OUTCOME_TRAILER, NOT_APPLIED)], text).into_response()
}
