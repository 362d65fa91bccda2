//! The client port: one listener for the gRPC services, the HTTP API, the console, health checks and metrics.
//!
//! This layer has no scheduling logic. A handler converts the request to domain types, calls the JobTracker
//! and converts the result back. The checks in `front` run before every handler.

mod about;
mod access;
mod access_service;
mod acts;
mod alarm_service;
mod asked;
mod at_leader;
mod audit_service;
mod bulk_guards;
mod calendar_service;
mod called;
mod cluster_service;
mod edge;
mod export;
mod export_stats;
mod feedback;
mod feedback_scope;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod health;
mod hearings;
mod holds;
mod init;
mod intake;
mod job_client_service;
mod job_logs;
mod job_service;
mod last_word;
mod leadership_service;
mod limits;
mod lists;
mod log_export;
mod log_level;
mod login;
mod lts_commands;
mod monitor_service;
mod newest_lines;
mod node_service;
mod not_found;
mod own_acts;
mod page;
mod paths;
mod polls;
mod probes;
mod progress;
mod push;
mod relay;
mod revocation;
mod rights;
mod selection_service;
mod session;
mod session_stream;
mod snapshot;
mod task_tracker_service;
mod trace_context;
mod tracker_scope;
mod unread;
mod update;
mod upgrade;
mod views;
mod waits;
mod way;

use std::time::Duration;

use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use tonic::service::Routes;
use tonic::transport::Server;
use tonic_reflection::server::Builder;
use tonic_reflection::server::v1::{ServerReflection, ServerReflectionServer};

use called::{CallMetrics, Transport};

use rights::Requirement;

use crate::console;
use crate::front::{self, AllowedHosts};
use crate::http;
use crate::jobtracker::{ClientPort, JobTracker};
use crate::ports::{self, TrackedService};
use crate::process;
use crate::wire::FRAME_BYTES;
use crate::wire::json::DESCRIPTORS;
pub(crate) use crate::wire::limits::REQUEST_BYTES_MAX;
use crate::wire::limits::SESSION_BYTES_MAX;
use crate::wire::pb::access_service_server::AccessServiceServer;
use crate::wire::pb::alarm_service_server::AlarmServiceServer;
use crate::wire::pb::audit_service_server::AuditServiceServer;
use crate::wire::pb::calendar_service_server::CalendarServiceServer;
use crate::wire::pb::cluster_service_server::ClusterServiceServer;
use crate::wire::pb::job_client_service_server::JobClientServiceServer;
use crate::wire::pb::job_service_server::JobServiceServer;
use crate::wire::pb::leadership_service_server::LeadershipServiceServer;
use crate::wire::pb::monitor_service_server::MonitorServiceServer;
use crate::wire::pb::node_service_server::NodeServiceServer;
use crate::wire::pb::selection_service_server::SelectionServiceServer;
use crate::wire::pb::task_tracker_service_server::TaskTrackerServiceServer;

const _: () = assert!(crate::wire::limits::JOBS_MAX == crate::machine::limits::SUBMIT_JOBS_MAX);

/// The idle time after which an HTTP/2 ping is sent. Dead TaskTrackers are detected sooner, by their missing
/// heartbeats.
const KEEPALIVE: Duration = Duration::from_secs(10);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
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
        JobServiceServer::new(job_service::JobHandler(tracker.clone()))
            .max_decoding_message_size(request_bytes_max)
            .max_encoding_message_size(SESSION_BYTES_MAX),
    )
    .add_service(
        TaskTrackerServiceServer::new(task_tracker_service::TaskTrackerHandler::of(&tracker))
            .max_decoding_message_size(SESSION_BYTES_MAX)
            .max_encoding_message_size(SESSION_BYTES_MAX),
    )
    .add_service(
        JobClientServiceServer::new(job_client_service::JobClientHandler::of(&tracker))
            .max_decoding_message_size(request_bytes_max)
            .max_encoding_message_size(SESSION_BYTES_MAX),
    )
    .add_service(LeadershipServiceServer::new(leadership_service::LeadershipHandler(tracker.clone())))
    .add_service(ClusterServiceServer::new(cluster_service::ClusterHandler::of(&tracker)))
    .add_service(NodeServiceServer::new(node_service::NodeHandler(tracker.clone())))
    .add_service(MonitorServiceServer::new(monitor_service::MonitorHandler(tracker.clone())))
    .add_service(AlarmServiceServer::new(alarm_service::AlarmHandler(tracker.clone())))
    .add_service(CalendarServiceServer::new(calendar_service::CalendarHandler(tracker.clone())))
    .add_service(SelectionServiceServer::new(selection_service::SelectionHandler(tracker.clone())))
    .add_service(AccessServiceServer::new(access_service::AccessHandler(tracker.clone())))
    .add_service(AuditServiceServer::new(audit_service::AuditHandler(tracker.clone())))
    .add_service(health::service(tracker.clone()))
    .add_service(reflection());
    let calls = routes
        .into_axum_router()
        .layer(axum::middleware::map_response(unread::add_error_reason))
        .layer(from_fn_with_state(tracker.clone(), access::authorize))
        .layer(from_fn_with_state(tracker.clone(), init::guard))
        .layer(axum::middleware::map_request(intake::limit_messages))
        .layer(from_fn(paths::require_grpc));
    let hosts = allowed_hosts(&tracker);
    let call_metrics = CallMetrics::new();
    let over_http = http::routes(call_metrics.instrument(calls.clone(), Transport::Http));
    let all = call_metrics
        .instrument(calls, Transport::Grpc)
        .merge(over_http)
        .merge(probes::routes(tracker.clone(), call_metrics));
    let all = all.merge(lts_commands::routes(tracker.clone())).merge(login::routes(tracker.clone()));
    let pages = access::require(&tracker, Requirement::Token, http::docs_routes());
    let all = all.merge(pages).merge(console::routes()).fallback(paths::not_found);
    let router = front::guarded(all.layer(from_fn_with_state(tracker.clone(), access::authenticate)), hosts);
    let router = router.layer(from_fn_with_state(tracker, intake::receive));
    let incoming = ports::accept(port.listener, port.tls, permits, limits.head_timeout);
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
    let (options, node, host_name) = (tracker.options(), tracker.node(), process::host());
    let own = [tracker.name(), &node.client_addr, &node.peer_addr, &host_name];
    let own = own.into_iter().chain(options.join.iter().map(String::as_str));
    AllowedHosts::new(own, options.hosts.iter().map(String::as_str), "listen.hosts")
}
