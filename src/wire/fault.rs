//! The RPC error type that servers and clients share: a reason, a message, and whether the call may have been
//! applied.
//!
//! A server converts an `RpcError` into a gRPC status, and a client converts the status back. A status that
//! did not come from a JobTracker (a broken connection, a proxy) is mapped to the closest reason, and its
//! outcome counts as unknown.

use std::error::Error as _;
use std::fmt;
use std::time::Duration;

use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::{Reason, cut, pb};
use crate::domain::{FieldError, redact_tokens};

/// The `domain` of every `google.rpc.ErrorInfo` that Raftsman returns.
pub const ERROR_DOMAIN: &str = "raftsman";
/// The ErrorInfo metadata key that specifies whether the call may be retried unchanged: `true` or `false`.
pub const RETRYABLE: &str = "retryable";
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
pub struct Fault {
    pub reason: Reason,
    /// A human-readable description that starts in lower case.
    pub message: String,
    /// One entry for each invalid field.
    pub violations: Vec<FieldError>,
    /// How long to wait before a retry.
    pub retry_after: Option<Duration>,
    pub certainty: Certainty,
}

impl Fault {
    /// Creates the error of a call that was definitely never proposed.
    pub fn not_applied(reason: Reason, message: impl Into<String>) -> Fault {
        let certainty = Certainty::NotApplied;
        let message = redact_tokens(&message.into()).into_owned();
        Fault { reason, message, violations: Vec::new(), retry_after: None, certainty }
    }

    /// Creates the error of a call that may have been applied.
    pub fn unknown(reason: Reason, message: impl Into<String>) -> Fault {
        Fault { certainty: Certainty::Unknown, ..Fault::not_applied(reason, message) }
    }

    /// Creates the error of a request that was rejected for its invalid fields before anything was applied.
    pub fn wrong_fields(mut violations: Vec<FieldError>) -> Fault {
        violations.truncate(VIOLATIONS_MAX);
        for violation in &mut violations {
            violation.problem = cut(redact_tokens(&violation.problem).into_owned(), PROBLEM_BYTES_MAX);
        }
        let named: Vec<String> = violations.iter().map(ToString::to_string).collect();
        Fault { violations, ..Fault::not_applied(Reason::InvalidArgument, named.join("; ")) }
    }

    #[must_use]
    pub fn retry_after(mut self, delay: Duration) -> Fault {
        self.retry_after = Some(delay);
        self
    }

    /// Converts the error into the form that reports the rejection of one element of a batch.
    pub fn into_refusal(self) -> pb::Refusal {
        let violation =
            |wrong: FieldError| pb::FieldViolation { field: wrong.field.into(), problem: wrong.problem };
        pb::Refusal {
            reason: self.reason.as_str().into(),
            message: self.message,
            violations: self.violations.into_iter().map(violation).collect(),
        }
    }
}

impl From<pb::Refusal> for Fault {
    fn from(refusal: pb::Refusal) -> Fault {
        let violations = refusal.violations.into_iter();
        let violations = violations.map(|wrong| FieldError::new(wrong.field, wrong.problem)).collect();
        let reason = Reason::from_wire(&refusal.reason).unwrap_or(Reason::Internal);
        Fault { violations, ..Fault::not_applied(reason, refusal.message) }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.message, self.reason)
    }
}

impl std::error::Error for Fault {}

impl From<Fault> for Status {
    fn from(fault: Fault) -> Status {
        let retryable = fault.reason.is_retryable().to_string();
        let metadata = [(RETRYABLE.to_owned(), retryable)];
        let mut details = ErrorDetails::with_error_info(fault.reason.as_str(), ERROR_DOMAIN, metadata);
        for wrong in &fault.violations {
            details.add_bad_request_violation(wrong.field.clone(), wrong.problem.clone());
        }
        if let Some(delay) = fault.retry_after {
            details.set_retry_info(Some(delay));
        }
        let mut trailers = MetadataMap::new();
        if fault.certainty == Certainty::NotApplied {
            trailers.insert(OUTCOME_TRAILER, MetadataValue::from_static(NOT_APPLIED));
        }
        Status::with_error_details_and_metadata(fault.reason.code(), fault.message, details, trailers)
    }
}

impl From<Status> for Fault {
    fn from(status: Status) -> Fault {
        let details = status.get_error_details();
        let told = details.error_info().filter(|info| info.domain == ERROR_DOMAIN);
        let definite = status.metadata().get(OUTCOME_TRAILER).is_some_and(|value| value == NOT_APPLIED);
        let violations = details.bad_request().into_iter().flat_map(|bad| &bad.field_violations);
        Fault {
            reason: told.and_then(|info| Reason::from_wire(&info.reason)).unwrap_or_else(|| nearest(&status)),
            message: status.message().to_owned(),
            violations: violations.map(|v| FieldError::new(v.field.clone(), v.description.clone())).collect(),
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
fn nearest(status: &Status) -> Reason {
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
    fn a_fault_survives_the_way_through_a_status() {
        let wrong = vec![
            FieldError::new("retry.retries_max", "is -1; 0 to 10000"),
            FieldError::new("task_id", "is empty; give 1 to 64 printable characters"),
        ];
        for fault in [
            Fault::wrong_fields(wrong),
            Fault::not_applied(Reason::Busy, "too much is queued").retry_after(Duration::from_millis(250)),
            Fault::unknown(Reason::OutcomeUnknown, "the leader changed"),
        ] {
            assert_eq!(Fault::from(Status::from(fault.clone())), fault);
        }
    }

    #[test]
    fn a_client_without_our_table_is_told_whether_it_may_call_again() {
        for reason in Reason::ALL {
            let details = Status::from(Fault::unknown(*reason, "x")).get_error_details();
            let info = details.error_info().expect("the status has an ErrorInfo").clone();
            assert_eq!(info.metadata[RETRYABLE], reason.is_retryable().to_string(), "{reason}");
        }
    }

    #[test]
    fn only_what_was_surely_never_proposed_carries_the_trailer() {
        let definite = Status::from(Fault::not_applied(Reason::NoLeader, "no leader"));
        assert_eq!(definite.metadata().get(OUTCOME_TRAILER).unwrap(), NOT_APPLIED);
        let unknown = Status::from(Fault::unknown(Reason::OutcomeUnknown, "the leader changed"));
        assert!(unknown.metadata().get(OUTCOME_TRAILER).is_none());
    }

    #[test]
    fn a_status_of_a_stranger_has_an_unknown_outcome() {
        let fault = Fault::from(Status::unavailable("upstream connect error"));
        assert_eq!((fault.reason, fault.certainty), (Reason::NoJobTracker, Certainty::Unknown));
        let other_domain = ErrorDetails::with_error_info("BUSY", "example.com", []);
        let fault = Fault::from(Status::with_error_details(Code::NotFound, "not ours", other_domain));
        assert_eq!(fault.reason, Reason::Internal);
    }
}
