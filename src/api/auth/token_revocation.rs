//! Ends open calls when their token is revoked or expires.
//!
//! This wraps the gRPC services, which the HTTP API also calls, so a new streaming call needs no code here.
//! Every message of a stream and the response of a long poll are checked against the node's current state
//! before they are sent. A short call whose request has arrived runs to completion, so that the caller learns
//! the outcome of a change.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use futures_util::FutureExt as _;
use http_body::{Frame, SizeHint};
use raftsman_jobtracker::{AuthError, CredentialValidity, JobTracker};
use raftsman_protocol::{Reason, RpcError};
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::Status;

use super::permissions::CallShape;

type Polled = Poll<Option<Result<Frame<Bytes>, axum::Error>>>;

/// How long a node with stale tables tries to catch up before it sends the caller elsewhere.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// A leader has applied every revocation that was acknowledged, however slow its disk is.
pub(crate) fn may_have_missed_revocations(tracker: &JobTracker) -> bool {
    tracker.leader().is_none() && tracker.raft().fitness().has_stale_tables()
}

/// Checks a credential again once this node's tables are current.
pub(crate) async fn check_after_catching_up(
    tracker: &JobTracker,
    validity: &CredentialValidity,
) -> Result<(), RpcError> {
    if tracker.linearize(CATCH_UP_TIMEOUT).await.is_err() {
        let text = AuthError::Unverified.to_string();
        return Err(RpcError::not_applied(Reason::NotLeader, text).retry_after(Duration::from_millis(50)));
    }
    validity.check(tracker).map_err(|why| RpcError::not_applied(why.reason(), why.to_string()))
}

/// Runs a call for as long as its credential is valid.
pub(crate) async fn while_valid<F: Future<Output = Response>>(
    tracker: &JobTracker,
    validity: CredentialValidity,
    shape: CallShape,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let watch = || CredentialWatch::new(tracker, &validity);
    let request = request.map(|body| Body::new(RequestBody { body, watch: watch(), shape }));
    if shape == CallShape::Short {
        return next(request).await;
    }
    let response = validity.ended().run_until_cancelled(next(request)).await;
    match (response, validity.check(tracker)) {
        // A status in the headers is the whole response.
        (Some(response), Ok(()))
            if shape == CallShape::LongPoll || response.headers().contains_key("grpc-status") =>
        {
            response
        }
        (Some(response), Ok(())) => {
            response.map(|body| Body::new(ResponseBody { body: Some(body), watch: watch() }))
        }
        (_, checked) => interrupted(&checked.err().unwrap_or(AuthError::Missing)).into_http(),
    }
}

/// The error for an interrupted call. Its outcome is unknown, because acknowledgements in the call may have
/// been applied.
fn interrupted(why: &AuthError) -> Status {
    RpcError::unknown(Reason::Unauthenticated, why.to_string()).into()
}

struct CredentialWatch {
    tracker: JobTracker,
    validity: CredentialValidity,
    ended: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl CredentialWatch {
    fn new(tracker: &JobTracker, validity: &CredentialValidity) -> CredentialWatch {
        let ended = Box::pin(validity.ended().clone().cancelled_owned());
        CredentialWatch { tracker: tracker.clone(), validity: validity.clone(), ended }
    }

    /// Whether the credential has ended. Also registers the task to be woken when it does.
    fn has_ended(&mut self, context: &mut Context<'_>) -> bool {
        self.ended.poll_unpin(context).is_ready()
    }

    fn problem(&self) -> Option<AuthError> {
        self.validity.check(&self.tracker).err()
    }
}

/// Stops reading when the credential ends. This closes a session even if its client no longer reads the responses.
struct RequestBody {
    body: Body,
    watch: CredentialWatch,
    shape: CallShape,
}

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let this = self.get_mut();
        if !this.watch.has_ended(context) {
            return Pin::new(&mut this.body).poll_frame(context);
        }
        // A stream ends as if its client had left; its responses carry the reason. A single request must fail instead, or a
        // message that is already buffered would be executed.
        let problem = this.watch.problem().filter(|_| this.shape != CallShape::Bidirectional);
        let status =
            problem.map(|why| Status::from(RpcError::not_applied(Reason::Unauthenticated, why.to_string())));
        Poll::Ready(status.map(|status| Err(axum::Error::new(status))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Replaces the rest of a stream with the status UNAUTHENTICATED when the credential ends.
struct ResponseBody {
    /// `None` after the last frame.
    body: Option<Body>,
    watch: CredentialWatch,
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let this = self.get_mut();
        let Some(body) = &mut this.body else { return Poll::Ready(None) };
        let polled = Pin::new(body).poll_frame(context);
        if polled.is_pending() && !this.watch.has_ended(context) {
            return Poll::Pending;
        }
        // Checked after the frame was produced, so that it holds nothing from after the revocation.
        let Some(why) = this.watch.problem() else {
            if !matches!(&polled, Poll::Ready(Some(Ok(frame))) if frame.is_data()) {
                this.body = None;
            }
            return polled;
        };
        this.body = None;
        let mut trailers = interrupted(&why).into_http::<()>().into_parts().0.headers;
        trailers.remove(CONTENT_TYPE);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_none()
    }
}
