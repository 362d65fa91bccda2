//! In-process calls to this node's own gRPC services.
//!
//! The request message is produced lazily, when the service first reads its body. The services check the
//! caller before that, so the body of a denied HTTP request is never read or parsed.

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, Method, Request, Version};
use futures_util::{TryFutureExt as _, stream};
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use tonic::codec::{DecodeBuf, Decoder};
use tonic::codegen::Service as _;
use tonic::{Code, Status, Streaming};

use crate::protocol::RpcError;

/// The W3C trace context headers.
static TRACE_CONTEXT: [HeaderName; 2] =
    [HeaderName::from_static("traceparent"), HeaderName::from_static("tracestate")];

/// The gRPC services of the client port.
#[derive(Clone, Debug)]
pub(super) struct GrpcServices(pub(super) Router);

impl GrpcServices {
    /// Makes a call and returns its responses. The caller's identity and trace context are taken from `head`.
    pub(super) async fn call(
        mut self,
        call: &MethodDescriptor,
        head: Parts,
        frame: impl Future<Output = Result<Bytes, RpcError>> + Send + 'static,
    ) -> Result<Streaming<DynamicMessage>, Status> {
        let mut request = Request::new(Body::from_stream(stream::once(frame.map_err(Status::from))));
        let path = format!("/{}/{}", call.parent_service().full_name(), call.name());
        *request.uri_mut() = path.parse().expect("proto names form a valid path");
        *request.method_mut() = Method::POST;
        *request.version_mut() = Version::HTTP_2;
        let traced =
            TRACE_CONTEXT.iter().filter_map(|name| Some((name.clone(), head.headers.get(name)?.clone())));
        request.headers_mut().extend(traced);
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        *request.extensions_mut() = head.extensions;
        // A router is always ready.
        let Ok(response) = self.0.call(request).await;
        let (head, body) = response.into_parts();
        if let Some(status) = Status::from_header_map(&head.headers).filter(|it| it.code() != Code::Ok) {
            return Err(status);
        }
        // A response needs no size limit here: it is in memory already.
        Ok(Streaming::new_response(DynamicDecoder(call.output()), body, head.status, None, Some(usize::MAX)))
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
