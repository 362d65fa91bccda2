//! The first middleware of the client port: resolves the client's address and enforces the body timeout and
//! message limits.
//!
//! Bodies are only wrapped here, not read, so authorization runs before the first byte is read.

use std::net::IpAddr;

use axum::body::{Body, BodyDataStream, Bytes};
use axum::extract::Request;
use axum::response::Response;
use bytes::BytesMut;
use futures_util::{StreamExt as _, stream};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::sso::SsoOptions;
use raftsman_net::http_guard;
use raftsman_net::listener::{ConnectionInfo, UploadGuard, client_address};
use raftsman_protocol::limits::{CallLimits, REQUEST_BYTES_MAX, too_many_bytes};
use raftsman_protocol::{FRAME_HEADER_BYTES, Reason, RpcError};
use tonic::Status;

use super::http_errors;
use super::require_grpc::is_grpc;

/// Marks a request that came directly from this host, over loopback and through no proxy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DirectLoopback;

/// Marks a request that has the header `sso.proxy_user_header`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdentityHeader {
    /// The connection comes from an address in `sso.proxy_addresses`.
    Trusted,
    /// The connection comes from this other address.
    Ignored(IpAddr),
}

/// Resolves the client's address and makes the body time out.
pub(crate) async fn receive<F: Future<Output = Response>>(
    tracker: &JobTracker,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let options = tracker.options();
    let (mut head, body) = request.into_parts();
    if let Some(origin) = head.extensions.get_mut::<ConnectionInfo>() {
        let peer = origin.from.ip();
        origin.from.set_ip(client_address(peer, &head.headers, &options.trusted_proxies));
        if peer.to_canonical().is_loopback() && !http_guard::is_forwarded(&head.headers) {
            head.extensions.insert(DirectLoopback);
        }
        let proxy = options.sso.as_ref().and_then(SsoOptions::proxy);
        if let Some(proxy) = proxy.filter(|proxy| head.headers.contains_key(&proxy.user_header)) {
            let is_listed = proxy.addresses.iter().any(|network| network.contains(peer));
            head.extensions.insert(if is_listed {
                IdentityHeader::Trusted
            } else {
                IdentityHeader::Ignored(peer)
            });
        }
    }
    let request = Request::from_parts(head, body);
    let is_grpc = is_grpc(request.headers());
    // A stream is idle between its messages; sessions have their own timeouts.
    if is_grpc && CallLimits::of(request.uri().path()).is_stream {
        return next(http_guard::drain_when_dropped(request, options.body_timeout)).await;
    }
    let origin = request.extensions().get::<ConnectionInfo>().cloned();
    let mut upload: Option<UploadGuard> = None;
    let on_wait = move |since| {
        if let Some(origin) = &origin {
            upload.get_or_insert_with(|| origin.upload()).behind_since(since);
        }
    };
    let response = http_guard::run_with_body_timeout(request, next, options.body_timeout, on_wait).await;
    response.unwrap_or_else(|timeout| {
        let rpc_error = RpcError::not_applied(Reason::DeadlineExceeded, timeout.to_string());
        if is_grpc { Status::from(rpc_error).into_http() } else { http_errors::timed_out(&rpc_error) }
    })
}

/// Makes the body of a gRPC call yield only messages that are within the call's limits.
pub(crate) fn limit_messages(request: Request) -> Request {
    let limits = CallLimits::of(request.uri().path());
    request.map(|body| {
        let frames = Frames { chunks: body.into_data_stream(), buffer: BytesMut::new(), limits };
        Body::from_stream(stream::try_unfold(frames, Frames::next))
    })
}

/// Converts the failure to buffer a body into an error: the error with which the body ended, or otherwise
/// "request too large".
pub(crate) fn body_read_error(error: axum::Error) -> RpcError {
    match Status::from_error(error.into()) {
        status if status.details().is_empty() => too_many_bytes(REQUEST_BYTES_MAX),
        status => status.into(),
    }
}

/// Splits a body into gRPC frames.
struct Frames {
    chunks: BodyDataStream,
    buffer: BytesMut,
    limits: &'static CallLimits,
}

impl Frames {
    async fn next(mut self) -> Result<Option<(Bytes, Frames)>, axum::Error> {
        loop {
            if let Some(frame) =
                self.take_complete_frame().map_err(|rpc_error| axum::Error::new(Status::from(rpc_error)))?
            {
                return Ok(Some((frame, self)));
            }
            let chunk = self.chunks.next().await.transpose()?;
            match chunk {
                // This takes the chunk over without copying it, unless it is shared.
                Some(chunk) if self.buffer.is_empty() => self.buffer = chunk.into(),
                Some(chunk) => self.buffer.extend_from_slice(&chunk),
                None if self.buffer.is_empty() => return Ok(None),
                // tonic reports a truncated frame without decoding it.
                None => return Ok(Some((self.buffer.split().freeze(), self))),
            }
        }
    }

    /// Returns the first frame once it is complete. Its declared length is checked as soon as the header has
    /// arrived.
    fn take_complete_frame(&mut self) -> Result<Option<Bytes>, RpcError> {
        let Some(&[_, length @ ..]) = self.buffer.first_chunk::<FRAME_HEADER_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(length) as usize;
        if length > self.limits.bytes_max {
            return Err(too_many_bytes(self.limits.bytes_max));
        }
        let end = FRAME_HEADER_BYTES + length;
        if self.buffer.len() < end {
            self.buffer.reserve(end - self.buffer.len());
            return Ok(None);
        }
        let frame = self.buffer.split_to(end).freeze();
        self.limits.check(&frame[FRAME_HEADER_BYTES..])?;
        Ok(Some(frame))
    }
}
