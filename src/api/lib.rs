//! The client port: one listener for the gRPC services, the HTTP API, the console, health checks and metrics.
//!
//! This layer has no scheduling logic. A handler converts the request to domain types, calls the JobTracker
//! and converts the result back. The checks in `net::http_guard` run before every handler.
//!
//! Each folder imports only those listed before it, which `tests/repository/architecture.rs` checks:
//!
//! 1. `common`: errors, limits and other helpers of all handlers.
//! 2. `forwarding`: calls to the leader or another JobTracker.
//! 3. `auth`: authentication and authorization.
//! 4. `streams`: the streams of TaskTrackers and feedback listeners.
//! 5. `long_poll`: long polling as a substitute for those streams.
//! 6. `services`: the gRPC services.
//! 7. `console`: the console's files.
//! 8. `rest`: the HTTP routes.
//! 9. `outbox`: submits for the rows of an outbox.
//!
//! This file combines them into one server.

pub(crate) mod auth;
pub(crate) mod common;
pub(crate) mod console;
pub(crate) mod forwarding;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
pub(crate) mod long_poll;
pub mod outbox;
pub(crate) mod rest;
pub mod services;
pub(crate) mod streams;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use raftsman_jobtracker::sso::SsoOptions;
use raftsman_jobtracker::{ClientPort, JobTracker};
use raftsman_net::http_guard::{self, AllowedHosts};
use raftsman_net::listener::{self, TrackedService};
use raftsman_protocol::FRAME_BYTES;
use raftsman_protocol::json::DESCRIPTORS;
use raftsman_protocol::limits::{REQUEST_BYTES_MAX, SESSION_BYTES_MAX};
use raftsman_protocol::pb::access_service_server::AccessServiceServer;
use raftsman_protocol::pb::alarm_service_server::AlarmServiceServer;
use raftsman_protocol::pb::audit_service_server::AuditServiceServer;
use raftsman_protocol::pb::calendar_service_server::CalendarServiceServer;
use raftsman_protocol::pb::cluster_service_server::ClusterServiceServer;
use raftsman_protocol::pb::gate_service_server::GateServiceServer;
use raftsman_protocol::pb::job_client_service_server::JobClientServiceServer;
use raftsman_protocol::pb::job_service_server::JobServiceServer;
use raftsman_protocol::pb::leadership_service_server::LeadershipServiceServer;
use raftsman_protocol::pb::monitor_service_server::MonitorServiceServer;
use raftsman_protocol::pb::node_service_server::NodeServiceServer;
use raftsman_protocol::pb::schedule_service_server::ScheduleServiceServer;
use raftsman_protocol::pb::selection_service_server::SelectionServiceServer;
use raftsman_protocol::pb::task_tracker_service_server::TaskTrackerServiceServer;
use raftsman_protocol::pb::workflow_service_server::WorkflowServiceServer;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Server;
use tonic_reflection::server::Builder;
use tonic_reflection::server::v1::{ServerReflection, ServerReflectionServer};

use crate::rest::transcoding;
use auth::permissions::Requirement;
use common::call_metrics::{CallMetrics, Transport};
use common::keepalive::{KEEPALIVE, KEEPALIVE_TIMEOUT};
use services::call_router::CallRouter;

const _: () =
    assert!(raftsman_protocol::limits::JOBS_MAX == raftsman_state_machine::schema::limits::SUBMIT_JOBS_MAX);

/// Flow control windows, large enough for batches.
const WINDOW_BYTES: u32 = 4 << 20;

/// Serves clients until the node stops.
///
/// # Errors
/// If the listener fails.
pub fn serve(tracker: JobTracker, port: ClientPort) -> BoxFuture<(), tonic::transport::Error> {
    // Without the box, every calling crate would compile all services again; see docs/decisions/code.md.
    Box::pin(serve_port(tracker, port))
}

async fn serve_port(tracker: JobTracker, port: ClientPort) -> Result<(), tonic::transport::Error> {
    let stopping = tracker.stopping().clone();
    let (limits, permits) = (tracker.options().connections, tracker.client_connections().clone());
    let _serving = tracker.serving_guard();
    let request_bytes_max = REQUEST_BYTES_MAX;
    let call_metrics = CallMetrics::new();
    let calls = CallRouter::new(tracker.clone(), Arc::clone(&call_metrics))
        .add_service(
            JobServiceServer::new(services::job::service::JobHandler::new(&tracker))
                .max_decoding_message_size(request_bytes_max)
                .max_encoding_message_size(SESSION_BYTES_MAX),
        )
        .add_service(
            TaskTrackerServiceServer::new(services::task_tracker::TaskTrackerHandler::of(&tracker))
                .max_decoding_message_size(SESSION_BYTES_MAX)
                .max_encoding_message_size(SESSION_BYTES_MAX),
        )
        .add_service(
            JobClientServiceServer::new(services::job_client::JobClientHandler::of(&tracker))
                .max_decoding_message_size(request_bytes_max)
                .max_encoding_message_size(SESSION_BYTES_MAX),
        )
        .add_service(
            ScheduleServiceServer::new(services::schedule::ScheduleHandler::new(tracker.clone()))
                .max_decoding_message_size(request_bytes_max),
        )
        .add_service(WorkflowServiceServer::new(services::workflow::WorkflowHandler(tracker.clone())))
        .add_service(GateServiceServer::new(services::gate::GateHandler(tracker.clone())))
        .add_service(LeadershipServiceServer::new(services::leadership::LeadershipHandler(tracker.clone())))
        .add_service(ClusterServiceServer::new(services::cluster::service::ClusterHandler::of(&tracker)))
        .add_service(NodeServiceServer::new(services::node::NodeHandler(tracker.clone())))
        .add_service(MonitorServiceServer::new(services::monitor::MonitorHandler(tracker.clone())))
        .add_service(AlarmServiceServer::new(services::alarm::AlarmHandler(tracker.clone())))
        .add_service(CalendarServiceServer::new(services::calendar::CalendarHandler(tracker.clone())))
        .add_service(SelectionServiceServer::new(services::job::selection_service::SelectionHandler(
            tracker.clone(),
        )))
        .add_service(AccessServiceServer::new(services::access::AccessHandler(tracker.clone())))
        .add_service(AuditServiceServer::new(services::audit::AuditHandler(tracker.clone())))
        .add_service(services::grpc_health::service(tracker.clone()))
        .add_service(reflection());
    let pages = rest::probes::routes(tracker.clone(), call_metrics)
        .merge(rest::lts_commands::routes(tracker.clone()))
        .merge(rest::console_login::routes(tracker.clone()))
        .merge(rest::sso::routes(tracker.clone()))
        .merge(auth::middleware::require(&tracker, Requirement::Token, transcoding::docs_routes()))
        .merge(console::routes())
        .fallback(rest::fallback::not_found);
    let hosts = allowed_hosts(&tracker);
    let service = PortService(Arc::new(Handlers { tracker, hosts, calls, pages }));
    let incoming = listener::accept(port.listener, port.tls, permits, limits.head_timeout);
    Server::builder()
        .accept_http1(true)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .serve_with_incoming_shutdown(TrackedService(service), incoming, stopping.cancelled_owned())
        .await
}

#[derive(Clone)]
struct PortService(Arc<Handlers>);

struct Handlers {
    tracker: JobTracker,
    hosts: AllowedHosts,
    calls: CallRouter,
    /// Everything that is not a call: probes, LTS's commands, the documentation and the console.
    pages: Router,
}

impl Service<Request<tonic::body::Body>> for PortService {
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<tonic::body::Body>) -> Self::Future {
        let handlers = Arc::clone(&self.0);
        Box::pin(async move { Ok(handlers.serve(request.map(Body::new)).await) })
    }
}

impl Handlers {
    /// Runs the checks of every request to the port, outermost first, and then its handler.
    async fn serve(&self, request: Request) -> Response {
        let tracker = &self.tracker;
        // Boxed, because each check would otherwise copy the future of the largest handler.
        let route = move |request| Box::pin(self.route(request));
        let authenticate = move |request| auth::middleware::authenticate(tracker, request, route);
        let check_origin = move |request| http_guard::guard(&self.hosts, request, authenticate);
        common::request_limits::receive(tracker, request, check_origin).await
    }

    async fn route(&self, request: Request) -> Response {
        if transcoding::serves(request.uri().path()) {
            return rest::leader_hint::add(&self.tracker, transcoding::handle(&self.calls, request).await);
        }
        if self.calls.serves(request.uri().path()) {
            return self.calls.call(Transport::Grpc, request).await;
        }
        // A router is always ready.
        let Ok(response) = self.pages.clone().call(request).await;
        response
    }
}

impl transcoding::GrpcServices for CallRouter {
    fn serve(&self, request: Request) -> impl Future<Output = Response> + Send {
        self.call(Transport::Http, request)
    }
}

/// The gRPC reflection service, which tools such as grpcurl use to discover the API.
fn reflection() -> ServerReflectionServer<impl ServerReflection> {
    let protocol = Builder::configure().register_encoded_file_descriptor_set(DESCRIPTORS);
    protocol.build_v1().expect("the generated descriptors are valid")
}

/// Returns the accepted `Host` names: every name and address of this node in its settings, and the host name.
fn allowed_hosts(tracker: &JobTracker) -> AllowedHosts {
    let (options, node, host_name) = (tracker.options(), tracker.node(), raftsman_platform::host());
    let own = [tracker.name(), &node.client_addr, &node.peer_addr, &host_name];
    let own = own.into_iter().chain(options.join.iter().map(String::as_str));
    let consoles = options.sso.iter().filter_map(SsoOptions::oidc).flat_map(|oidc| &oidc.consoles);
    let public = consoles.filter_map(|console| console.redirect_url().domain());
    AllowedHosts::new(own.chain(public), options.hosts.iter().map(String::as_str), "listen.hosts")
}
