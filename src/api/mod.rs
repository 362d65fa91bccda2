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

use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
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
    let calls = routes
        .into_axum_router()
        .layer(axum::middleware::map_response(common::decode_errors::add_error_reason))
        .layer(from_fn_with_state(tracker.clone(), auth::middleware::authorize))
        .layer(from_fn_with_state(tracker.clone(), services::cluster::init::guard))
        .layer(axum::middleware::map_request(common::request_limits::limit_messages))
        .layer(from_fn(common::require_grpc::require_grpc));
    let hosts = allowed_hosts(&tracker);
    let call_metrics = CallMetrics::new();
    let over_http = transcoding::routes(call_metrics.instrument(calls.clone(), Transport::Http))
        .route_layer(axum::middleware::map_response_with_state(tracker.clone(), rest::leader_hint::add));
    let all = call_metrics
        .instrument(calls, Transport::Grpc)
        .merge(over_http)
        .merge(rest::probes::routes(tracker.clone(), call_metrics));
    let all = all
        .merge(rest::lts_commands::routes(tracker.clone()))
        .merge(rest::console_login::routes(tracker.clone()));
    let pages = auth::middleware::require(&tracker, Requirement::Token, transcoding::docs_routes());
    let all = all.merge(pages).merge(console::routes()).fallback(rest::fallback::not_found);
    let router = http_guard::guarded(
        all.layer(from_fn_with_state(tracker.clone(), auth::middleware::authenticate)),
        hosts,
    );
    let router = router.layer(from_fn_with_state(tracker, common::request_limits::receive));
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
