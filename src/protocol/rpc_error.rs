//! The RPC error type that servers and clients share: a reason, a message, and whether the call may have been
//! applied.
//!
//! A server converts an `RpcError` into a gRPC status, and a client converts the status back. A status that
//! did not come from a JobTracker (a broken connection, a proxy) is mapped to the closest reason, and its
//! outcome counts as unknown.

use std::error::Error as _;
use std::fmt;
use std::time::Duration;

use raftsman_domain::{FieldError, redact_tokens};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::{Reason, pb, truncate_utf8};

/// The `domain` of every `google.rpc.ErrorInfo` that Raftsman returns.
pub const ERROR_DOMAIN: &str = "raftsman";
/// The ErrorInfo metadata key that specifies whether the call may be retried unchanged: `true` or `false`.
pub const RETRYABLE: &str = "retryable";
/// The ErrorInfo metadata key that lists, separated by commas, the roles of which the caller needs one.
const REQUIRED_ROLES: &str = "required_roles";
/// The trailer that marks a failed call as definitely not applied.
pub const OUTCOME_TRAILER: &str = "x-raftsman-outcome";
/// The only value of [`OUTCOME_TRAILER`]: the command was not, and will not be, proposed.
pub const NOT_APPLIED: &str = "not-applied";
/// The trailer that carries the log index of a command that the state machine rejected without changing
/// anything.
pub const LOG_INDEX_TRAILER: &str = "x-raftsman-log-index";

/// An error is copied several times before it is sent, so its size must not grow with the size of the
/// request.
const VIOLATIONS_MAX: usize = 100;
const PROBLEM_BYTES_MAX: usize = 4096;

/// Starts the message of a foreign error. The released struct cannot get a field for this.
const FOREIGN: &str = "the response did not come from a JobTracker: ";

/// Whether a failed mutating call may have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// The call was not and will not be applied.
    NotApplied,
    /// The call may have been applied, or may be applied later.
    Unknown,
}

/// The error of a failed RPC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RpcError {
    pub reason: Reason,
    /// A human-readable description that starts in lower case.
    pub message: String,
    /// One entry for each invalid field. A denial can have one entry with its [`RpcError::required_roles`].
    pub violations: Vec<FieldError>,
    /// How long to wait before a retry.
    pub retry_after: Option<Duration>,
    pub certainty: Certainty,
}

impl RpcError {
    /// Creates the error of a call that was definitely never proposed.
    pub fn not_applied(reason: Reason, message: impl Into<String>) -> RpcError {
        let certainty = Certainty::NotApplied;
        let message = redact_tokens(&message.into()).into_owned();
        RpcError { reason, message, violations: Vec::new(), retry_after: None, certainty }
    }

    /// Creates the error of a call that may have been applied.
    pub fn unknown(reason: Reason, message: impl Into<String>) -> RpcError {
        RpcError { certainty: Certainty::Unknown, ..RpcError::not_applied(reason, message) }
    }

    /// Creates the error of a request that was rejected for its invalid fields before anything was applied.
    pub fn invalid_fields(mut violations: Vec<FieldError>) -> RpcError {
        violations.truncate(VIOLATIONS_MAX);
        for violation in &mut violations {
            violation.problem =
                truncate_utf8(redact_tokens(&violation.problem).into_owned(), PROBLEM_BYTES_MAX);
        }
        let messages: Vec<String> = violations.iter().map(ToString::to_string).collect();
        RpcError { violations, ..RpcError::not_applied(Reason::InvalidArgument, messages.join("; ")) }
    }

    #[must_use]
    pub fn retry_after(mut self, delay: Duration) -> RpcError {
        self.retry_after = Some(delay);
        self
    }

    /// Returns the roles of which the caller needs one, if the call was denied because it has none of them. It is empty for
    /// other errors.
    pub fn required_roles(&self) -> Vec<&str> {
        let roles = self.violations.iter().filter(|it| self.is_role_list(it));
        roles.flat_map(|it| it.problem.split(',')).collect()
    }

    /// Adds the roles that would permit a denied call. The released struct cannot get a field, so within a process they are
    /// an entry of `violations`. On the wire they are metadata.
    #[doc(hidden)]
    #[must_use]
    pub fn requiring(mut self, roles: &[&str]) -> RpcError {
        self.violations.push(FieldError::new(REQUIRED_ROLES, roles.join(",")));
        self
    }

    /// Returns the violations that concern fields of the request.
    #[doc(hidden)]
    pub fn invalid(&self) -> Vec<FieldError> {
        self.violations.iter().filter(|it| !self.is_role_list(it)).cloned().collect()
    }

    /// Returns the metadata of the error's `google.rpc.ErrorInfo`.
    #[doc(hidden)]
    pub fn metadata(&self) -> Vec<(String, String)> {
        let roles = self.violations.iter().filter(|it| self.is_role_list(it));
        let roles = roles.map(|it| (REQUIRED_ROLES.to_owned(), it.problem.clone()));
        [(RETRYABLE.to_owned(), self.reason.is_retryable().to_string())].into_iter().chain(roles).collect()
    }

    fn is_role_list(&self, violation: &FieldError) -> bool {
        self.reason == Reason::PermissionDenied && violation.field == REQUIRED_ROLES
    }

    /// Converts the error into the form that reports the rejection of one element of a batch.
    pub fn into_refusal(self) -> pb::Refusal {
        let violation = |invalid: FieldError| pb::FieldViolation {
            reason: invalid.reason().unwrap_or_default().to_owned(),
            field: invalid.field.into(),
            problem: invalid.problem,
        };
        pb::Refusal {
            reason: self.reason.as_str().into(),
            violations: self.invalid().into_iter().map(violation).collect(),
            message: self.message,
        }
    }
}

/// The response rules of the SDK. A response is *foreign* if it lacks the cluster's error details, like a proxy's error page.
#[doc(hidden)]
impl RpcError {
    /// Like `from`, but marks foreign responses. Those that correspond to HTTP 2xx, 408, 429 and 5xx may have been applied.
    pub fn from_response(status: Status) -> RpcError {
        let is_own = status.get_details_error_info().is_some_and(|info| info.domain == ERROR_DOMAIN);
        if is_own || is_connection_lost(&status) {
            return status.into();
        }
        if let Some(code) = http_status(&status) {
            let message = format!("{FOREIGN}HTTP status {code}");
            return match code {
                200..300 | 408 | 429 | 500.. => RpcError::unknown(Reason::NoJobTracker, message),
                413 => RpcError::not_applied(Reason::RequestTooLarge, message),
                _ => RpcError::not_applied(Reason::NoJobTracker, message),
            };
        }
        let message = format!("{FOREIGN}gRPC status {:?} {:?}", status.code(), status.message());
        match status.code() {
            // tonic itself reports timeouts and oversized responses in this way.
            Code::DeadlineExceeded | Code::Cancelled | Code::OutOfRange => status.into(),
            Code::Unimplemented => RpcError::not_applied(Reason::Unsupported, message),
            Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::Unauthenticated => RpcError::not_applied(Reason::NoJobTracker, message),
            Code::ResourceExhausted
            | Code::Unavailable
            | Code::Unknown
            | Code::Aborted
            | Code::Internal
            | Code::DataLoss
            | Code::Ok => RpcError::unknown(Reason::NoJobTracker, message),
        }
    }

    pub fn is_foreign(&self) -> bool {
        self.message.starts_with(FOREIGN)
    }

    /// Whether the cluster itself rejected the token.
    pub fn is_denial(&self) -> bool {
        matches!(self.reason, Reason::Unauthenticated | Reason::PermissionDenied)
    }

    /// Whether a client retries the call until its deadline.
    pub fn is_retryable(&self) -> bool {
        self.reason.is_retryable() && !(self.is_foreign() && self.certainty == Certainty::NotApplied)
    }

    /// Whether a worker retries the call, because the cluster has not rejected its content.
    pub fn is_temporary(&self) -> bool {
        self.reason.is_retryable() || self.is_foreign() || self.reason == Reason::Internal
    }
}

/// Returns the HTTP status of a response that is not gRPC. tonic reports it only in its message, in one form for responses
/// with a body and in another for those without.
fn http_status(status: &Status) -> Option<u16> {
    let prefixes = ["while receiving response with status: ", "mapped from HTTP status code "];
    prefixes.iter().find_map(|prefix| status.message().split_once(prefix)?.1.get(..3)?.parse().ok())
}

impl From<pb::Refusal> for RpcError {
    fn from(rejection: pb::Refusal) -> RpcError {
        let violations = rejection.violations.into_iter();
        let violations = violations.map(|invalid| FieldError::new(invalid.field, invalid.problem)).collect();
        let reason = Reason::from_wire(&rejection.reason).unwrap_or(Reason::Internal);
        RpcError { violations, ..RpcError::not_applied(reason, rejection.message) }
    }
}

impl fmt::Display for RpcError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.message, self.reason)
    }
}

impl std::error::Error for RpcError {}

impl From<RpcError> for Status {
    fn from(rpc_error: RpcError) -> Status {
        #[expect(clippy::disallowed_types, reason = "tonic-types takes the metadata in this type")]
        let metadata = std::collections::HashMap::from_iter(rpc_error.metadata());
        let mut details = ErrorDetails::with_error_info(rpc_error.reason.as_str(), ERROR_DOMAIN, metadata);
        for invalid in rpc_error.invalid() {
            details.add_bad_request_violation(invalid.field, invalid.problem);
        }
        if let Some(delay) = rpc_error.retry_after {
            details.set_retry_info(Some(delay));
        }
        let mut trailers = MetadataMap::new();
        if rpc_error.certainty == Certainty::NotApplied {
            trailers.insert(OUTCOME_TRAILER, MetadataValue::from_static(NOT_APPLIED));
        }
        Status::with_error_details_and_metadata(rpc_error.reason.code(), rpc_error.message, details, trailers)
    }
}

impl From<Status> for RpcError {
    fn from(status: Status) -> RpcError {
        let details = status.get_error_details();
        let error_info = details.error_info().filter(|info| info.domain == ERROR_DOMAIN);
        let definite = status.metadata().get(OUTCOME_TRAILER).is_some_and(|value| value == NOT_APPLIED);
        let violations = details.bad_request().into_iter().flat_map(|bad| &bad.field_violations);
        let violations = violations.map(|v| FieldError::new(v.field.clone(), v.description.clone()));
        let roles = error_info.and_then(|info| info.metadata.get(REQUIRED_ROLES));
        RpcError {
            reason: error_info
                .and_then(|info| Reason::from_wire(&info.reason))
                .unwrap_or_else(|| closest_reason(&status)),
            message: status.message().to_owned(),
            violations: violations.chain(roles.map(|roles| FieldError::new(REQUIRED_ROLES, roles))).collect(),
            retry_after: details.retry_info().and_then(|info| info.retry_delay),
            certainty: if definite { Certainty::NotApplied } else { Certainty::Unknown },
        }
    }
}

/// Whether the status was created locally because the connection failed, so that the caller must reconnect.
pub fn is_connection_lost(status: &Status) -> bool {
    status.source().is_some()
}

/// Chooses a reason for a status that does not carry one that this version knows.
fn closest_reason(status: &Status) -> Reason {
    if is_connection_lost(status) {
        return Reason::NoJobTracker;
    }
    match status.code() {
        Code::InvalidArgument => Reason::InvalidArgument,
        Code::OutOfRange => Reason::RequestTooLarge,
        Code::Unimplemented => Reason::Unsupported,
        // A server that honours `grpc-timeout` returns `Cancelled` when the timeout expires.
        Code::DeadlineExceeded | Code::Cancelled => Reason::DeadlineExceeded,
        Code::ResourceExhausted => Reason::Busy,
        Code::Unavailable | Code::Unknown | Code::Aborted => Reason::NoJobTracker,
        Code::NotFound
        | Code::AlreadyExists
        | Code::FailedPrecondition
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::Internal
        | Code::DataLoss
        | Code::Ok => Reason::Internal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_round_trips_through_status() {
        let invalid = vec![
            FieldError::new("retry.retries_max", "is -1; 0 to 10000"),
            FieldError::new("task_id", "is empty; give 1 to 64 printable characters"),
        ];
        for rpc_error in [
            RpcError::invalid_fields(invalid),
            RpcError::not_applied(Reason::Busy, "too much is queued").retry_after(Duration::from_millis(250)),
            RpcError::unknown(Reason::OutcomeUnknown, "the leader changed"),
        ] {
            assert_eq!(RpcError::from(Status::from(rpc_error.clone())), rpc_error);
        }
    }

    #[test]
    fn error_info_reports_whether_call_is_retryable() {
        for reason in Reason::ALL {
            let details = Status::from(RpcError::unknown(*reason, "x")).get_error_details();
            let info = details.error_info().expect("the status has an ErrorInfo").clone();
            assert_eq!(info.metadata[RETRYABLE], reason.is_retryable().to_string(), "{reason}");
        }
    }

    #[test]
    fn only_definite_failures_carry_the_outcome_trailer() {
        let definite = Status::from(RpcError::not_applied(Reason::NoLeader, "no leader"));
        assert_eq!(definite.metadata().get(OUTCOME_TRAILER).unwrap(), NOT_APPLIED);
        let unknown = Status::from(RpcError::unknown(Reason::OutcomeUnknown, "the leader changed"));
        assert!(unknown.metadata().get(OUTCOME_TRAILER).is_none());
    }

    #[test]
    fn foreign_status_has_unknown_outcome() {
        let rpc_error = RpcError::from(Status::unavailable("upstream connect error"));
        assert_eq!((rpc_error.reason, rpc_error.certainty), (Reason::NoJobTracker, Certainty::Unknown));
        let other_domain = ErrorDetails::with_error_info("BUSY", "example.com", []);
        let rpc_error = RpcError::from(Status::with_error_details(Code::NotFound, "not ours", other_domain));
        assert_eq!(rpc_error.reason, Reason::Internal);
    }
}
