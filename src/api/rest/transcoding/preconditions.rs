//! Conditional requests (`ETag`, `If-Match`) and `Prefer: handling=strict`.
//!
//! By default an operation that finds no job, or a job in the wrong state, returns 200 with an `outcome`. Either header opts
//! in to 404, 409 and 412 instead. The body keeps its fields and gains an `error`.

use axum::http::header::{ETAG, IF_MATCH};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::Response;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, ReflectMessage as _};
use raftsman_domain::FieldError;
use raftsman_protocol::json::enum_name;
use raftsman_protocol::{Reason, RpcError};

use super::responses;
use super::routes::Rule;
use crate::common::http_errors::{self, ErrorResponse, error_response_with_status};

pub(super) const REVISION_FIELD: &str = "expected_revision";
const STRICT: &str = "handling=strict";

/// The request field that `If-Match` sets, and its value.
///
/// # Errors
/// If the header is not one revision, or the call cannot check a revision. Ignoring it would run the call unconditionally.
pub(super) fn expected_revision(
    rule: &Rule,
    headers: &HeaderMap,
) -> Result<Option<(String, String)>, RpcError> {
    let tags: Vec<&str> = headers.get_all(IF_MATCH).iter().map(|tag| tag.to_str().unwrap_or("?")).collect();
    if tags.is_empty() || tags == ["*"] || rule.method == Method::GET {
        return Ok(None);
    }
    let invalid = |problem: String| RpcError::invalid_fields(vec![FieldError::new("If-Match", problem)]);
    if rule.call.input().get_field_by_name(REVISION_FIELD).is_none() {
        return Err(invalid(format!("is not supported by this call; use `Prefer: {STRICT}` instead")));
    }
    let tag = tags.join(", ");
    // Proxies that compress a response turn its ETag into a weak one.
    match tag.trim_start_matches("W/").trim_matches('"').parse::<u32>() {
        Ok(revision @ 1..) => Ok(Some((REVISION_FIELD.into(), revision.to_string()))),
        _ => Err(invalid(format!("is {tag:.64}; give one ETag of the job, such as \"3\", or *"))),
    }
}

/// Which statuses a request has opted in to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Handling {
    has_if_match: bool,
    prefers_strict: bool,
}

impl Handling {
    pub(super) fn of(headers: &HeaderMap) -> Handling {
        let lists = headers.get_all("prefer").iter().filter_map(|list| list.to_str().ok());
        let prefers_strict = lists.flat_map(|list| list.split(',')).any(|preference| {
            let without_parameters = preference.split(';').next().unwrap_or_default();
            without_parameters.replace([' ', '"'], "").eq_ignore_ascii_case(STRICT)
        });
        Handling { has_if_match: headers.contains_key(IF_MATCH), prefers_strict }
    }

    pub(super) fn failure(self, rpc_error: &RpcError) -> ErrorResponse {
        error_response_with_status(self.status(rpc_error.reason), rpc_error)
    }

    pub(super) fn response(self, rule: &Rule, reply: &[u8]) -> Response {
        let is_strict = self.has_if_match || self.prefers_strict;
        if !is_strict && !rule.reports_revision {
            return responses::message(rule, reply);
        }
        let message = &responses::decode(rule, reply);
        // A rollback reports its outcome and revision in the response of its update.
        let update = message.get_field_by_name("update");
        let result = update.as_ref().and_then(|update| update.as_message()).unwrap_or(message);
        let mut response = match is_strict.then(|| self.unmet(result)).flatten() {
            Some(unmet) => responses::unmet(message, &unmet),
            None => responses::message(rule, reply),
        };
        if let Some(revision) = revision(result).filter(|_| response.status().is_success()) {
            response.headers_mut().insert(
                ETAG,
                format!("\"{revision}\"").parse().expect("a quoted number is a valid header value"),
            );
        }
        if self.prefers_strict {
            response.headers_mut().insert("preference-applied", HeaderValue::from_static(STRICT));
        }
        response
    }

    fn status(self, reason: Reason) -> StatusCode {
        match reason {
            Reason::RevisionConflict if self.has_if_match => StatusCode::PRECONDITION_FAILED,
            _ => http_errors::status(reason),
        }
    }

    /// None if the operation took effect, or the job already was in the requested state.
    fn unmet(self, message: &DynamicMessage) -> Option<Unmet> {
        let outcome = enum_value(message, "outcome")?;
        let descriptor = message.descriptor();
        let known = |reason: Reason, message: String| Unmet {
            status: self.status(reason),
            code: reason.code(),
            reason: reason.as_str().into(),
            message,
        };
        let conflict = |message: &str| Unmet {
            status: StatusCode::CONFLICT,
            code: tonic::Code::FailedPrecondition,
            reason: outcome.clone(),
            message: message.into(),
        };
        let was_cancelled = enum_value(message, "finished_as").is_some_and(|state| state == "CANCELLED");
        Some(match (descriptor.name(), outcome.as_str()) {
            ("CancelResponse", "CANCEL_REQUESTED") => return None,
            ("CancelResponse", "ALREADY_FINISHED") if was_cancelled => return None,
            ("TerminateResponse" | "RetryResponse", "NOT_FOUND") => {
                known(Reason::RunNotFound, "the run does not exist or has expired; check its id".into())
            }
            (_, "NOT_FOUND") => {
                known(Reason::JobNotFound, "the job does not exist or has expired; check its id".into())
            }
            (_, "REVISION_CONFLICT") => {
                let revision = revision(message).unwrap_or_default();
                known(Reason::RevisionConflict, format!("the job is at revision {revision}; read it again"))
            }
            (_, "KEY_TAKEN") => known(
                Reason::JobExists,
                "an active job has this task id in the target node group; cancel it or choose \
                 another node group"
                    .into(),
            ),
            (_, "ALREADY_FINISHED") => conflict("the job or run has already finished"),
            (_, "ENDED") => conflict("the job has no further runs"),
            (_, "CANCEL_REQUESTED") => conflict("the job is being cancelled"),
            (_, "EXECUTING") => conflict("a run of the job is executing; terminate it or wait for it"),
            (_, "NOT_EXECUTING") => conflict("the run is not executing"),
            (_, "NOT_DEAD") => conflict("the run is not dead"),
            _ => return None,
        })
    }
}

/// An outcome that is reported as an error.
#[derive(Debug)]
pub(super) struct Unmet {
    pub(super) status: StatusCode,
    pub(super) code: tonic::Code,
    /// A reason of docs/reference/errors.md if one applies, otherwise the outcome.
    pub(super) reason: String,
    pub(super) message: String,
}

fn enum_value(message: &DynamicMessage, name: &str) -> Option<String> {
    let field = message.descriptor().get_field_by_name(name)?;
    let Kind::Enum(values) = field.kind() else { return None };
    Some(enum_name(&values, message.get_field(&field).as_enum_number()?))
}

/// Whether [`revision`] can find one in a response of this type.
pub(super) fn may_report_revision(response: &MessageDescriptor) -> bool {
    ["revision", "job", "update"].iter().any(|name| response.get_field_by_name(name).is_some())
}

/// The revision of the job that a response describes.
fn revision(message: &DynamicMessage) -> Option<u64> {
    let own = |message: &DynamicMessage| message.get_field_by_name("revision")?.as_u64();
    let revision = own(message).or_else(|| own(message.get_field_by_name("job")?.as_message()?));
    revision.filter(|revision| *revision > 0)
}
