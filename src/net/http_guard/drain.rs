//! Request bodies that are drained when a handler responds without reading them to the end.
//!
//! Closing an HTTP/1 connection with unread data resets it, and a client that is still sending would lose the
//! response. HTTP/2 resets only the stream, but clients such as curl then discard the response too. gRPC
//! clients expect that reset, so their HTTP/2 requests are not drained.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

#[cfg(feature = "server")]
use axum::body::Body;
use axum::body::{BodyDataStream, Bytes, HttpBody as _};
use axum::extract::Request;
use axum::http::Version;
use axum::http::header::{CONTENT_TYPE, EXPECT};
use futures_util::{Stream, StreamExt as _};

/// How much of an unread body is discarded before the connection is closed. It is twice the largest legal
/// message, so that a client that exceeds that limit still receives the rejection.
const DRAIN_BYTES_MAX: usize = 128 << 20;

/// Makes a request drain its unread body for at most `timeout`. Reading the body does not time out.
#[cfg(feature = "server")]
pub fn drain_when_dropped(request: Request, timeout: Duration) -> Request {
    if !needs_draining(&request) {
        return request;
    }
    DrainingBody::wrap(request, timeout).map(Body::from_stream)
}

/// A body that discards its remainder in the background when it is dropped.
pub(super) struct DrainingBody {
    /// `None` once the body has ended, failed or been abandoned.
    chunks: Option<BodyDataStream>,
    timeout: Duration,
    needs_draining: bool,
    /// The client sends no body before the first read, which triggers `100 Continue`.
    awaits_continue: bool,
}

impl DrainingBody {
    pub(super) fn wrap(request: Request, timeout: Duration) -> Request<DrainingBody> {
        let needs_draining = needs_draining(&request);
        let awaits_continue = request.headers().contains_key(EXPECT);
        request.map(|body| DrainingBody {
            chunks: Some(body.into_data_stream()),
            timeout,
            needs_draining,
            awaits_continue,
        })
    }

    /// Ends the body without draining it.
    pub(super) fn abandon(&mut self) {
        self.chunks = None;
    }
}

impl Stream for DrainingBody {
    type Item = Result<Bytes, axum::Error>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let body = self.get_mut();
        let Some(chunks) = &mut body.chunks else { return Poll::Ready(None) };
        body.awaits_continue = false;
        let next = ready!(chunks.poll_next_unpin(context));
        if !matches!(next, Some(Ok(_))) {
            body.chunks = None;
        }
        Poll::Ready(next)
    }
}

impl Drop for DrainingBody {
    fn drop(&mut self) {
        let is_sending = self.needs_draining && !self.awaits_continue;
        if let Some(chunks) = self.chunks.take().filter(|_| is_sending)
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(tokio::time::timeout(self.timeout, drain(chunks)));
        }
    }
}

fn needs_draining(request: &Request) -> bool {
    let media_type = request.headers().get(CONTENT_TYPE);
    let is_grpc = media_type.is_some_and(|media_type| media_type.as_bytes().starts_with(b"application/grpc"));
    request.version() < Version::HTTP_2 || !is_grpc && !request.body().is_end_stream()
}

async fn drain(mut chunks: BodyDataStream) {
    let mut bytes = 0;
    while bytes <= DRAIN_BYTES_MAX
        && let Some(Ok(chunk)) = chunks.next().await
    {
        bytes += chunk.len();
    }
}
