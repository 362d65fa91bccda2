//! Converts the errors for requests that tonic could not decode or route into Raftsman's error model.
//!
//! tonic reports invalid protobuf or a missing message as an internal server error, and its own rejections
//! carry no reason. Callers rely on every error having a reason, and on an internal error meaning a server
//! failure whose call may have been applied.

use axum::body::Body;
use tonic::codegen::http::Response;
use tonic::{Code, Status};

use crate::wire::{Fault, Reason};

/// Adds a reason to an error that tonic produced. Handlers' errors, which have details, and all other
/// responses are unchanged.
pub(super) async fn explained(response: Response<Body>) -> Response<Body> {
    let from_handler = response.headers().contains_key("grpc-status-details-bin");
    let status = response.headers().contains_key("grpc-status") && !from_handler;
    let status = status.then(|| Status::from_header_map(response.headers())).flatten();
    match status.and_then(|status| fault(&status)) {
        Some(fault) => Status::from(fault).into_http(),
        None => response,
    }
}

/// Translates a status that tonic produced, or returns `None` if it needs no translation.
pub(super) fn fault(status: &Status) -> Option<Fault> {
    let (reason, text) = match status.code() {
        Code::Internal | Code::Unknown => (Reason::InvalidArgument, "the request cannot be decoded; send a valid protobuf message"),
        Code::OutOfRange | Code::ResourceExhausted => (Reason::RequestTooLarge, "the request is too large; send several smaller requests"),
        Code::Unimplemented => (Reason::Unsupported, "this JobTracker does not support the call; check the method name or upgrade the JobTracker"),
        // Other codes come from the health service or need no translation.
        _ => return None,
    };
    let told = if status.message().is_empty() { String::new() } else { format!(" ({})", status.message()) };
    Some(Fault::not_applied(reason, format!("{text}{told}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn told(status: Status) -> Status {
        let response = explained(status.into_http()).await;
        Status::from_header_map(response.headers()).expect("the response still carries a status")
    }

    #[tokio::test]
    async fn what_cannot_be_read_is_the_callers_fault_and_was_not_applied() {
        let status = told(Status::internal("failed to decode Protobuf message: buffer underflow")).await;
        let fault = Fault::from(status);
        assert_eq!(fault.reason, Reason::InvalidArgument);
        assert_eq!(fault.certainty, crate::wire::Certainty::NotApplied);
        assert!(fault.message.contains("buffer underflow"), "{fault}");
        assert_eq!(Fault::from(told(Status::out_of_range("5 MiB")).await).reason, Reason::RequestTooLarge);
        assert_eq!(Fault::from(told(Status::unimplemented("")).await).reason, Reason::Unsupported);
    }

    #[tokio::test]
    async fn what_a_handler_said_stays_as_it_is() {
        let status = told(Fault::unknown(Reason::Internal, "the disk fails").into()).await;
        assert_eq!(Fault::from(status), Fault::unknown(Reason::Internal, "the disk fails"));
        assert_eq!(told(Status::not_found("no such service")).await.code(), Code::NotFound);
    }
}
