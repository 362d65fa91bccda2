//! The client port: one listener for the gRPC services, the HTTP API, the console, health checks and metrics.
//!
//! This layer has no scheduling logic. A handler converts the request to domain types, calls the JobTracker
//! and converts the result back. The checks in `net::http_guard` run before every handler.
//!
//! Each folder imports only those listed before it, which `tests/architecture.rs` checks:
//!
//! 1. `common`: errors, limits and other helpers of all handlers.
//! 2. `forwarding`: calls to the leader or another JobTracker.
//! 3. `auth`: authentication and authorization.
//! 4. `streams`: the streams of TaskTrackers and feedback listeners.
//! 5. `long_poll`: long polling as a substitute for those streams.
//! 6. `services`: the gRPC services.
//! 7. `console`: the console's files.
//! 8. `rest`: the HTTP routes.
//!
//! This file combines them into one server.

pub(crate) mod auth;
pub(crate) mod common;
pub(crate) mod console;
pub(crate) mod forwarding;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
pub(crate) mod long_poll;
pub(crate) mod rest;
pub(crate) mod services;
pub(crate) mod streams;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic_reflection::server::Builder;
use tonic_reflection::server::v1::{ServerReflection, ServerReflectionServer};

use common::call_metrics::{CallMetrics, Transport};
use common::keepalive::{KEEPALIVE, KEEPALIVE_TIMEOUT};

use auth::permissions::Requirement;

use crate::api::rest::transcoding;
use crate::jobtracker::{ClientPort, JobTracker};
use crate::net::http_guard::{self, AllowedHosts};
use crate::net::listener::{self, TrackedService};
use crate::platform;
use crate::protocol::FRAME_BYTES;
use crate::protocol::json::DESCRIPTORS;
use crate::protocol::limits::{REQUEST_BYTES_MAX, SESSION_BYTES_MAX};
use crate::protocol::pb::access_service_server::AccessServiceServer;
use crate::protocol::pb::alarm_service_server::AlarmServiceServer;
use crate::protocol::pb::audit_service_server::AuditServiceServer;
use crate::protocol::pb::calendar_service_server::CalendarServiceServer;
use crate::protocol::pb::cluster_service_server::ClusterServiceServer;
use crate::protocol::pb::gate_service_server::GateServiceServer;
use crate::protocol::pb::job_client_service_server::JobClientServiceServer;
use crate::protocol::pb::job_service_server::JobServiceServer;
use crate::protocol::pb::leadership_service_server::LeadershipServiceServer;
use crate::protocol::pb::monitor_service_server::MonitorServiceServer;
use crate::protocol::pb::node_service_server::NodeServiceServer;
use crate::protocol::pb::schedule_service_server::ScheduleServiceServer;
use crate::protocol::pb::selection_service_server::SelectionServiceServer;
use crate::protocol::pb::task_tracker_service_server::TaskTrackerServiceServer;
use crate::protocol::pb::workflow_service_server::WorkflowServiceServer;

const _: () =
    assert!(crate::protocol::limits::JOBS_MAX == crate::state_machine::schema::limits::SUBMIT_JOBS_MAX);

/// Flow control windows, large enough for batches.
const WINDOW_BYTES: u32 = 4 << 20;

/// Serves clients until the node stops.
///
/// # Errors
/// If the listener fails.
pub async fn serve(tracker: JobTracker, port: ClientPort) -> Result<(), tonic::transport::Error> {
    let stopping = tracker.stopping().clone();
    let (limits, permits) = (tracker.options().connections, tracker.client_connections().clone());
    let _serving = tracker.serving_guard();
    let request_bytes_max = REQUEST_BYTES_MAX;
    let routes = Routes::new(
        JobServiceServer::new(services::job::service::JobHandler(tracker.clone()))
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
        ScheduleServiceServer::new(services::schedule::ScheduleHandler(tracker.clone()))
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
    let (grpc, call_metrics) = (routes.into_axum_router(), CallMetrics::new());
    let calls = |transport: Transport| {
        grpc.clone()
            .layer(from_fn_with_state((tracker.clone(), Arc::clone(&call_metrics), transport), serve_call))
    };
    let over_http = transcoding::routes(calls(Transport::Http))
        .route_layer(axum::middleware::map_response_with_state(tracker.clone(), rest::leader_hint::add));
    let all =
        calls(Transport::Grpc).merge(over_http).merge(rest::probes::routes(tracker.clone(), call_metrics));
    let all = all
        .merge(rest::lts_commands::routes(tracker.clone()))
        .merge(rest::console_login::routes(tracker.clone()));
    let pages = auth::middleware::require(&tracker, Requirement::Token, transcoding::docs_routes());
    let all = all.merge(pages).merge(console::routes()).fallback(rest::fallback::not_found);
    let hosts = Arc::new(allowed_hosts(&tracker));
    let router = all.layer(from_fn_with_state((tracker, hosts), serve_request));
    let incoming = listener::accept(port.listener, port.tls, permits, limits.head_timeout);
    let counted = Router::new().fallback_service(TrackedService(router));
    Server::builder()
        .accept_http1(true)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .add_routes(Routes::from(counted))
        .serve_with_incoming_shutdown(incoming, stopping.cancelled_owned())
        .await
}

/// Runs the checks of every request to the port, outermost first. They share one layer, because each layer of a router costs
/// several allocations and clones per request.
async fn serve_request(
    State((tracker, hosts)): State<(JobTracker, Arc<AllowedHosts>)>,
    request: Request,
    next: Next,
) -> Response {
    let (tracker, hosts) = (&tracker, &*hosts);
    let authenticate =
        move |request| auth::middleware::authenticate(tracker, request, move |request| next.run(request));
    let check_origin = move |request| http_guard::guard(hosts, request, authenticate);
    common::request_limits::receive(tracker, request, check_origin).await
}

/// Runs the checks of every call to a gRPC service, whether it arrived as gRPC or as JSON. They share one layer too.
async fn serve_call(
    State((tracker, metrics, transport)): State<(JobTracker, Arc<CallMetrics>, Transport)>,
    request: Request,
    next: Next,
) -> Response {
    let tracker = &tracker;
    let authorize = move |request| async move {
        common::decode_errors::add_error_reason(auth::middleware::authorize(tracker, request, next).await)
    };
    let guard_init = move |request| {
        services::cluster::init::guard(tracker, common::request_limits::limit_messages(request), authorize)
    };
    metrics
        .count(transport, request, move |request| common::require_grpc::require_grpc(request, guard_init))
        .await
}

/// The gRPC reflection service, which tools such as grpcurl use to discover the API.
fn reflection() -> ServerReflectionServer<impl ServerReflection> {
    let protocol = Builder::configure().register_encoded_file_descriptor_set(DESCRIPTORS);
    protocol.build_v1().expect("the generated descriptors are valid")
}

/// Returns the accepted `Host` names: every name and address of this node in its settings, and the host name.
fn allowed_hosts(tracker: &JobTracker) -> AllowedHosts {
    let (options, node, host_name) = (tracker.options(), tracker.node(), platform::host());
    let own = [tracker.name(), &node.client_addr, &node.peer_addr, &host_name];
    let own = own.into_iter().chain(options.join.iter().map(String::as_str));
    AllowedHosts::new(own, options.hosts.iter().map(String::as_str), "listen.hosts")
}
