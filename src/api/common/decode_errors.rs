//! Converts the errors for requests that tonic could not decode or route into Raftsman's error model.
//!
//! tonic reports invalid protobuf or a missing message as an internal server error, and its own rejections
//! carry no reason. Callers rely on every error having a reason, and on an internal error meaning a server
//! failure whose call may have been applied.

use axum::body::Body;
use raftsman_protocol::{Reason, RpcError};
use tonic::codegen::http::Response;
use tonic::{Code, Status};

/// Adds a reason to an error that tonic produced. Handlers' errors, which have details, and all other
/// responses are unchanged.
pub(crate) fn add_error_reason(response: Response<Body>) -> Response<Body> {
    let from_handler = response.headers().contains_key("grpc-status-details-bin");
    let status = response.headers().contains_key("grpc-status") && !from_handler;
    let status = status.then(|| Status::from_header_map(response.headers())).flatten();
    match status.and_then(|status| translate(&status)) {
        Some(rpc_error) => Status::from(rpc_error).into_http(),
        None => response,
    }
}

/// Translates a status that tonic produced, or returns `None` if it needs no translation.
pub(crate) fn translate(status: &Status) -> Option<RpcError> {
    let (reason, text) = match status.code() {
        Code::Internal | Code::Unknown => {
            (Reason::InvalidArgument, "the request cannot be decoded; send a valid protobuf message")
        }
        Code::OutOfRange | Code::ResourceExhausted => {
            (Reason::RequestTooLarge, "the request is too large; send several smaller requests")
        }
        Code::Unimplemented => (
            Reason::Unsupported,
            "this JobTracker does not support the call; check the method name or upgrade the JobTracker",
        ),
        // Other codes come from the health service or need no translation.
        _ => return None,
    };
    let detail = if status.message().is_empty() { String::new() } else { format!(" ({})", status.message()) };
    Some(RpcError::not_applied(reason, format!("{text}{detail}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pass_through(status: Status) -> Status {
        let response = add_error_reason(status.into_http());
        Status::from_header_map(response.headers()).expect("the response still carries a status")
    }

    #[test]
    fn undecodable_request_is_a_client_error_and_not_applied() {
        let status = pass_through(Status::internal("failed to decode Protobuf message: buffer underflow"));
        let rpc_error = RpcError::from(status);
        assert_eq!(rpc_error.reason, Reason::InvalidArgument);
        assert_eq!(rpc_error.certainty, raftsman_protocol::Certainty::NotApplied);
        assert!(rpc_error.message.contains("buffer underflow"), "{rpc_error}");
        assert_eq!(
            RpcError::from(pass_through(Status::out_of_range("5 MiB"))).reason,
            Reason::RequestTooLarge
        );
        assert_eq!(RpcError::from(pass_through(Status::unimplemented(""))).reason, Reason::Unsupported);
    }

    #[test]
    fn handler_errors_are_unchanged() {
        let status = pass_through(RpcError::unknown(Reason::Internal, "the disk fails").into());
        assert_eq!(RpcError::from(status), RpcError::unknown(Reason::Internal, "the disk fails"));
        assert_eq!(pass_through(Status::not_found("no such service")).code(), Code::NotFound);
    }
}
