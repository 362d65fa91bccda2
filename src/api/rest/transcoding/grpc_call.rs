//! In-process calls to this node's own gRPC services.
//!
//! The request message is produced lazily, when the service first reads its body. The services check the
//! caller before that, so the body of a denied HTTP request is never read or parsed.

use std::future::poll_fn;
use std::pin::Pin;

use axum::body::{Body, Bytes, HttpBody as _};
use axum::http::header::CONTENT_TYPE;
use axum::http::{Extensions, HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Version};
use axum::response::Response;
use futures_util::{TryFutureExt as _, stream};
use prost_reflect::{DynamicMessage, MessageDescriptor};
use raftsman_protocol::{FRAME_HEADER_BYTES, PROCESS_HEADER, Reason, RpcError, SHARED_HEADER};
use tonic::codec::{DecodeBuf, Decoder};
use tonic::{Code, Status, Streaming};

use super::requests::PendingRequest;

/// The headers that the services read: the W3C trace context, the mark of a shared request, and the process of a poll.
static PASSED_HEADERS: [HeaderName; 4] = [
    HeaderName::from_static("traceparent"),
    HeaderName::from_static("tracestate"),
    HeaderName::from_static(SHARED_HEADER),
    HeaderName::from_static(PROCESS_HEADER),
];

/// The gRPC services of the client port, including the checks that all calls share.
pub(crate) trait GrpcServices {
    fn serve(&self, request: Request<Body>) -> impl Future<Output = Response> + Send;
}

/// The responses of a call, as gRPC frames.
pub(super) struct Replies(Body);

/// Makes a call. `extensions` holds the caller's identity.
pub(super) async fn call(
    calls: &impl GrpcServices,
    pending: PendingRequest,
    extensions: Extensions,
    body: Body,
) -> Result<Replies, Status> {
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = pending.rule.grpc_path.clone();
    *request.method_mut() = Method::POST;
    *request.version_mut() = Version::HTTP_2;
    let passed =
        PASSED_HEADERS.iter().filter_map(|name| Some((name.clone(), pending.headers.get(name)?.clone())));
    request.headers_mut().extend(passed);
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    *request.extensions_mut() = extensions;
    *request.body_mut() = Body::from_stream(stream::once(pending.into_frame(body).map_err(Status::from)));
    let (head, body) = calls.serve(request).await.into_parts();
    check_status(&head.headers).map(|()| Replies(body))
}

fn check_status(headers: &HeaderMap) -> Result<(), Status> {
    Status::from_header_map(headers).filter(|status| status.code() != Code::Ok).map_or(Ok(()), Err)
}

impl Replies {
    /// Returns the encoded response of a unary call. tonic puts a message and its header into one piece of the body.
    pub(super) async fn only(mut self) -> Result<Bytes, Status> {
        let frame = poll_fn(|context| Pin::new(&mut self.0).poll_frame(context)).await;
        let frame = frame.transpose().map_err(|error| Status::from_error(error.into()))?;
        match frame.map(http_body::Frame::into_data) {
            Some(Ok(data)) if data.len() >= FRAME_HEADER_BYTES => return Ok(data.slice(FRAME_HEADER_BYTES..)),
            Some(Err(frame)) => frame.trailers_ref().map_or(Ok(()), check_status)?,
            Some(Ok(_)) | None => {}
        }
        Err(RpcError::unknown(Reason::Internal, "the call returned no response").into())
    }

    pub(super) fn stream(self, of: MessageDescriptor) -> Streaming<DynamicMessage> {
        // A response needs no size limit here: it is in memory already.
        Streaming::new_response(DynamicDecoder(of), self.0, StatusCode::OK, None, Some(usize::MAX))
    }
}

/// Decodes messages by their descriptor.
#[derive(Debug)]
struct DynamicDecoder(MessageDescriptor);

impl Decoder for DynamicDecoder {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        let message = DynamicMessage::decode(self.0.clone(), from);
        message.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}
