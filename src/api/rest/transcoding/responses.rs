//! Builds HTTP responses from response messages.

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use prost_reflect::DynamicMessage;

use super::preconditions::Unmet;
use crate::api::common::http_errors::{JSON, error, error_info};
use crate::protocol::json::write;
use crate::protocol::{NOT_APPLIED, OUTCOME_TRAILER};

pub(super) fn message(reply: &DynamicMessage) -> Response {
    let text = serde_json::to_string(&write(reply)).expect("all keys are strings") + "\n";
    ([(CONTENT_TYPE, JSON)], text).into_response()
}

/// Builds the response for an unmet precondition: the message with an additional `error` field.
pub(super) fn unmet(reply: &DynamicMessage, unmet: &Unmet) -> Response {
    let mut body = write(reply);
    let details = vec![error_info(&unmet.reason, "false")];
    body.add("error", error(unmet.status, unmet.code, &unmet.message, &details));
    let text = serde_json::to_string(&body).expect("all keys are strings") + "\n";
    (unmet.status, [(CONTENT_TYPE.as_str(), JSON), (OUTCOME_TRAILER, NOT_APPLIED)], text).into_response()
}
