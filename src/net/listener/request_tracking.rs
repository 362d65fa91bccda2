//! Middleware that counts the in-flight requests of each connection. A request is in flight until its
//! response has been sent or dropped.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use http_body::{Body, Frame, SizeHint};
use tonic::codegen::{Service, http};
use tonic::server::NamedService;

use super::connection::ConnectionInfo;
use super::limiter::{Activity, RequestGuard};

const HEALTH_WATCH: &str = "/grpc.health.v1.Health/Watch";

/// Wraps a service to track its requests, if it is served on a [`Connection`](super::Connection).
#[derive(Clone, Debug)]
pub struct TrackedService<S>(pub S);

impl<S: NamedService> NamedService for TrackedService<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, RequestBody, ResponseBody> Service<http::Request<RequestBody>> for TrackedService<S>
where
    S: Service<http::Request<RequestBody>, Response = http::Response<ResponseBody>>,
    S::Future: Send + 'static,
{
    type Response = http::Response<TrackedBody<ResponseBody>>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<RequestBody>) -> Self::Future {
        // Any client may watch the health service forever, so that stream must not protect its connection
        // from eviction.
        let origin =
            request.extensions().get::<ConnectionInfo>().filter(|_| request.uri().path() != HEALTH_WATCH);
        let call = origin.map(|origin| Activity::begin(&origin.activity));
        let response = self.0.call(request);
        Box::pin(async move { Ok(response.await?.map(|body| TrackedBody { body, _call: call })) })
    }
}

/// A response body that keeps its request counted as in flight until it is dropped.
#[derive(Debug)]
pub struct TrackedBody<B> {
    body: B,
    _call: Option<RequestGuard>,
}

impl<B: Body + Unpin> Body for TrackedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
