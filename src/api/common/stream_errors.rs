//! Ends a response stream with an error status when the client sends an invalid message.

use std::future::ready;

use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use raftsman_domain::FieldError;
use raftsman_protocol::is_connection_lost;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::decode_errors;
use super::handler_support::invalid_argument;

/// Sending a status on this channel ends the response stream with it.
pub(crate) type ErrorSender = oneshot::Sender<Status>;

/// Wraps `responses` so that the returned sender can end them with an error. They also end when the node
/// stops: the leader's loop may not have noticed yet, and the client then looks for the next leader at once.
pub(crate) fn with_error_channel<T>(
    responses: impl Stream<Item = Result<T, Status>>,
    stopping: CancellationToken,
) -> (ErrorSender, impl Stream<Item = Result<T, Status>>) {
    let (sender, receiver) = oneshot::channel();
    // If the sender is dropped without a status, only the request stream has ended, and the responses
    // continue.
    let error = async move { receiver.await.ok() }.shared();
    let ends = {
        let error = error.clone();
        async move {
            tokio::select! {
                Some(_) = error => {}
                () = stopping.cancelled() => {}
            }
        }
    };
    let last = stream::once(error).filter_map(|error| ready(error.map(Err)));
    (sender, responses.take_until(ends).chain(last))
}

/// Unwraps the next message of a client's stream. Returns `None` at the end of the stream.
///
/// # Errors
/// The status with which to end the responses, if the message cannot be decoded or is of a type that this
/// version does not know.
pub(crate) fn unwrap_message<Envelope, Message>(
    read: Result<Option<Envelope>, Status>,
    message: impl FnOnce(Envelope) -> Option<Message>,
) -> Result<Option<Message>, Status> {
    let read = match read {
        // The connection is lost, so no error can be sent back.
        Err(status) if is_connection_lost(&status) => None,
        Err(status) => return Err(decode_errors::translate(&status).map_or(status, Status::from)),
        Ok(read) => read,
    };
    let unknown = || {
        FieldError::new(
            "message",
            "is missing or of a type that this JobTracker does not support; send a known type or \
     upgrade the JobTracker",
        )
    };
    read.map(|envelope| message(envelope).ok_or_else(|| invalid_argument(vec![unknown()]))).transpose()
}
