//! Passes a gRPC call through the checks that all calls share, and on to its service.
//!
//! It is a plain function call, because each router and layer of axum costs several allocations and clones per request.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use raftsman_jobtracker::JobTracker;
use tonic::Status;
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;

use super::cluster::init;
use crate::auth::middleware::authorize;
use crate::common::call_metrics::{CallMetrics, Transport};
use crate::common::decode_errors::add_error_reason;
use crate::common::request_limits::limit_messages;
use crate::common::require_grpc::require_grpc;

type GrpcResponse = Response<tonic::body::Body>;
type Responding = BoxFuture<GrpcResponse, Infallible>;
type Handler = Box<dyn Fn(Request) -> Responding + Send + Sync>;

/// The gRPC services of the client port.
pub(crate) struct CallRouter {
    tracker: JobTracker,
    metrics: Arc<CallMetrics>,
    /// The services by their full names.
    services: BTreeMap<&'static str, Handler>,
}

impl CallRouter {
    pub(crate) fn new(tracker: JobTracker, metrics: Arc<CallMetrics>) -> CallRouter {
        CallRouter { tracker, metrics, services: BTreeMap::new() }
    }

    /// Adds a service that tonic has generated. Such a service is always ready.
    pub(crate) fn add_service<S>(mut self, service: S) -> CallRouter
    where
        S: Service<Request, Future = Responding> + NamedService + Clone + Send + Sync + 'static,
    {
        self.services.insert(S::NAME, Box::new(move |request| service.clone().call(request)));
        self
    }

    /// Whether the path names one of the services and a method, which need not exist.
    pub(crate) fn serves(&self, path: &str) -> bool {
        self.handler(path).is_some()
    }

    fn handler(&self, path: &str) -> Option<&Handler> {
        let (service, method) = path.strip_prefix('/')?.split_once('/')?;
        self.services.get(service).filter(|_| !method.is_empty())
    }

    /// Serves a call, whether it arrived as gRPC or as JSON.
    pub(crate) async fn call(&self, transport: Transport, request: Request) -> Response {
        let Some(handler) = self.handler(request.uri().path()) else {
            return add_error_reason(Status::unimplemented("").into_http());
        };
        let tracker = &self.tracker;
        let serve = move |request| {
            let responding = handler(request);
            async move {
                let Ok(response) = responding.await;
                response.map(Body::new)
            }
        };
        let check_caller =
            move |request| async move { add_error_reason(authorize(tracker, request, serve).await) };
        let guard_init = move |request| init::guard(tracker, limit_messages(request), check_caller);
        self.metrics.count(transport, request, move |request| require_grpc(request, guard_init)).await
    }
}
