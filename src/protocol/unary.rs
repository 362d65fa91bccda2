//! Type erasure for unary RPCs, so that tonic's generic code is compiled once instead of once per call. Those
//! copies would be an eighth of the crate's code before optimisation. The generator (`proto/generator`)
//! rewrites the generated clients and servers to use this module. Streaming calls keep their types, because
//! there are few of them.

use bytes::{Buf, Bytes};
use prost::Message;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{Body as HttpBody, StdError};
use tonic::{Request, Response, Status};

/// A type-erased message that can only be encoded.
pub type ErasedMessage = Box<dyn EncodeMessage + Send + Sync>;

pub trait EncodeMessage {
    fn write(&self, to: &mut EncodeBuf<'_>);
}

impl<M: Message> EncodeMessage for M {
    fn write(&self, to: &mut EncodeBuf<'_>) {
        to.reserve(self.encoded_len());
        self.encode_raw(to);
    }
}

/// A codec that encodes [`ErasedMessage`] values and passes received messages on as bytes.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct Untyped;

impl Codec for Untyped {
    type Encode = ErasedMessage;
    type Decode = Bytes;
    type Encoder = Untyped;
    type Decoder = Untyped;

    fn encoder(&mut self) -> Untyped {
        Untyped
    }

    fn decoder(&mut self) -> Untyped {
        Untyped
    }
}

impl Encoder for Untyped {
    type Item = ErasedMessage;
    type Error = Status;

    fn encode(&mut self, message: ErasedMessage, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.write(to);
        Ok(())
    }
}

impl Decoder for Untyped {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

fn decode_message<M: Message + Default>(bytes: Bytes) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::internal(error.to_string()))
}

/// Makes a unary call. The service must be ready.
#[doc(hidden)]
pub async fn ask<T, Req, Resp>(
    grpc: &mut Grpc<T>,
    request: Request<Req>,
    path: PathAndQuery,
) -> Result<Response<Resp>, Status>
where
    T: GrpcService<Body>,
    T::ResponseBody: HttpBody + Send + 'static,
    <T::ResponseBody as HttpBody>::Error: Into<StdError>,
    Req: Message + 'static,
    Resp: Message + Default,
{
    let request = request.map(|message| Box::new(message) as ErasedMessage);
    let (metadata, response, extensions) = grpc.unary(request, path, Untyped).await?.into_parts();
    Ok(Response::from_parts(metadata, decode_message(response)?, extensions))
}

#[cfg(any(test, feature = "node"))]
#[doc(hidden)]
pub use server::Method;

#[cfg(any(test, feature = "node"))]
mod server {
    use std::pin::Pin;

    use tonic::server::UnaryService;

    use super::{Bytes, ErasedMessage, Message, Request, Response, Status, decode_message};

    type ResponseFuture<A> = Pin<Box<dyn Future<Output = Result<Response<A>, Status>> + Send>>;

    /// A service method with its request and response types erased.
    #[expect(missing_debug_implementations, reason = "it holds only a closure")]
    pub struct Method(Box<dyn FnMut(Request<Bytes>) -> ResponseFuture<ErasedMessage> + Send>);

    impl Method {
        #[doc(hidden)]
        pub fn new<S, Req>(mut service: S) -> Method
        where
            S: UnaryService<Req, Future = ResponseFuture<<S as UnaryService<Req>>::Response>>
                + Send
                + 'static,
            S::Response: Message + 'static,
            Req: Message + Default,
        {
            Method(Box::new(move |request| {
                let (metadata, extensions, message) = request.into_parts();
                let message = match decode_message(message) {
                    Ok(message) => message,
                    Err(status) => return Box::pin(std::future::ready(Err(status))),
                };
                let response = service.call(Request::from_parts(metadata, extensions, message));
                Box::pin(async { Ok(response.await?.map(|message| Box::new(message) as ErasedMessage)) })
            }))
        }
    }

    impl UnaryService<Bytes> for Method {
        type Response = ErasedMessage;
        type Future = ResponseFuture<ErasedMessage>;

        fn call(&mut self, request: Request<Bytes>) -> ResponseFuture<ErasedMessage> {
            (self.0)(request)
        }
    }
}
