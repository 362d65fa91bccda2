//! Renders RPC errors as HTTP responses with a JSON body, for the HTTP API and the middleware before it.

use axum::http::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use raftsman_domain::Millis;
use raftsman_protocol::{Certainty, ERROR_DOMAIN, NOT_APPLIED, OUTCOME_TRAILER, RETRYABLE, Reason, RpcError};
use serde_json::{Value, json};

pub(crate) const JSON: &str = "application/json";

/// Builds an error response, for middleware that runs before the routes.
pub(crate) fn rejection_response(rpc_error: &RpcError) -> Response {
    error_response(rpc_error).into_response()
}

/// The response to a request whose body did not arrive in time.
pub(crate) fn timed_out(rpc_error: &RpcError) -> Response {
    error_response_with_status(StatusCode::REQUEST_TIMEOUT, rpc_error).into_response()
}

/// The HTTP response for a call that was rejected or failed.
#[derive(Debug)]
pub(crate) struct ErrorResponse(Response);

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        self.0
    }
}

pub(crate) fn error_response(rpc_error: &RpcError) -> ErrorResponse {
    error_response_with_status(status(rpc_error.reason), rpc_error)
}

pub(crate) fn status(reason: Reason) -> StatusCode {
    StatusCode::from_u16(reason.http_status()).expect("every reason has a valid HTTP status")
}

/// Builds an error response with an HTTP status that is more specific than that of its reason.
pub(crate) fn error_response_with_status(status: StatusCode, rpc_error: &RpcError) -> ErrorResponse {
    let mut body = error_json(rpc_error);
    body["error"]["code"] = status.as_u16().into();
    let mut response = (status, [(CONTENT_TYPE, JSON)], format!("{body}\n")).into_response();
    let headers = response.headers_mut();
    if let Some(delay) = rpc_error.retry_after {
        headers.insert(
            RETRY_AFTER,
            delay.as_millis().div_ceil(1000).to_string().parse().expect("a number is a valid header value"),
        );
    }
    if rpc_error.certainty == Certainty::NotApplied {
        headers.insert(HeaderName::from_static(OUTCOME_TRAILER), HeaderValue::from_static(NOT_APPLIED));
    }
    ErrorResponse(response)
}

/// Renders an error in gRPC's rich error model, with the field names of its protos.
pub(crate) fn error_json(rpc_error: &RpcError) -> Value {
    let reason = rpc_error.reason;
    let mut info = error_info(reason.as_str(), &reason.is_retryable().to_string());
    info["metadata"] = Value::from_iter(rpc_error.metadata());
    let (mut details, invalid) = (vec![info], rpc_error.invalid());
    if !invalid.is_empty() {
        let violation = |invalid: &raftsman_domain::FieldError| {
            let mut violation = json!({ "field": invalid.field, "description": invalid.problem });
            if let Some(reason) = invalid.reason() {
                violation["reason"] = reason.into();
            }
            violation
        };
        let violations: Vec<Value> = invalid.iter().map(violation).collect();
        details.push(
            json!({ "@type": "type.googleapis.com/google.rpc.BadRequest", "field_violations": violations }),
        );
    }
    if let Some(delay) = rpc_error.retry_after {
        let delay = Millis::from(delay).to_string();
        details.push(json!({ "@type": "type.googleapis.com/google.rpc.RetryInfo", "retry_delay": delay }));
    }
    json!({ "error": error(status(reason), reason.code(), &rpc_error.message, &details) })
}

pub(crate) fn error(status: StatusCode, code: tonic::Code, message: &str, details: &[Value]) -> Value {
    json!({ "code": status.as_u16(), "status": status_name(code), "message": message, "details": details })
}

pub(crate) fn error_info(reason: &str, retryable: &str) -> Value {
    json!({
        "@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": reason, "domain": ERROR_DOMAIN,
        "metadata": { RETRYABLE: retryable },
    })
}

/// Returns the canonical name of a gRPC code, such as `NOT_FOUND`, instead of tonic's `NotFound`.
fn status_name(code: tonic::Code) -> String {
    let name = format!("{code:?}");
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(letter.to_ascii_uppercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use raftsman_domain::FieldError;

    use super::*;

    #[test]
    fn every_reason_maps_to_an_error_status() {
        for reason in Reason::ALL {
            let response = error_response(&RpcError::not_applied(*reason, "x")).into_response();
            assert_eq!(response.status().as_u16(), reason.http_status());
            assert!(response.status().is_client_error() || response.status().is_server_error(), "{reason}");
        }
    }

    #[test]
    fn schedule_without_an_occurrence_has_a_code() {
        let error =
            RpcError::invalid_fields(vec![FieldError::new("end_time", FieldError::LEAVES_NO_OCCURRENCE)]);
        assert_eq!(
            error_json(&error)["error"]["details"][1]["field_violations"][0]["reason"],
            "NO_OCCURRENCE"
        );
        assert_eq!(error.into_refusal().violations[0].reason, "NO_OCCURRENCE");
    }

    #[test]
    fn error_body_has_reason_and_field_violations() {
        let rpc_error = RpcError::invalid_fields(vec![FieldError::new("task_id", "is empty")]);
        let rendered = serde_json::to_string_pretty(&error_json(&rpc_error)).expect("the error serializes");
        expect_test::expect![[r#"
            {
              "error": {
                "code": 400,
                "details": [
                  {
                    "@type": "type.googleapis.com/google.rpc.ErrorInfo",
                    "domain": "raftsman",
                    "metadata": {
                      "retryable": "false"
                    },
                    "reason": "INVALID_ARGUMENT"
                  },
                  {
                    "@type": "type.googleapis.com/google.rpc.BadRequest",
                    "field_violations": [
                      {
                        "description": "is empty",
                        "field": "task_id"
                      }
                    ]
                  }
                ],
                "message": "task_id: is empty",
                "status": "INVALID_ARGUMENT"
              }
            }"#]]
        .assert_eq(&rendered);
    }

    #[test]
    fn retry_delay_sets_the_retry_after_header() {
        let busy =
            RpcError::not_applied(Reason::Busy, "x").retry_after(std::time::Duration::from_millis(250));
        let response = error_response(&busy).into_response();
        assert_eq!(response.headers()[RETRY_AFTER], "1");
    }
}
