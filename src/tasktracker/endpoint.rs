//! The TaskTracker's optional HTTP endpoint: health, status, running jobs, job termination, metrics and LTS's
//! HTTP commands.
//!
//! It is disabled unless an address is configured, and it binds to loopback by default. Any local caller may
//! terminate jobs, except cross-site browser requests (see `front`). Remote callers must present the
//! TaskTracker's own token, if it has one. Health and status are read from the main loop, so a TaskTracker
//! with a stalled loop is not reported as healthy.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::connect_info::Connected;
use axum::extract::{
    ConnectInfo, DefaultBodyLimit, Extension, FromRequest as _, FromRequestParts, Path, RawQuery, Request,
    State,
};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::{IncomingStream, Listener};
use raftsman_connection::Token;
use raftsman_domain::FieldError;
use raftsman_net::http_guard::{self, AllowedHosts, OriginAccess};
use raftsman_net::tls::{Incoming, Port};
use raftsman_platform::{Probe, ProcessInfo};
use raftsman_protocol::{ANY_IDENTITY, LtsResponse, Reason, lts_parameters};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::handle::{TaskTrackerHandle, TaskTrackerState};

/// The maximum size of a request body, which holds only the parameters of one command.
const BODY_BYTES_MAX: usize = 64 << 10;
/// How long a request body may stall.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// The only LTS command that changes state. It is accepted with GET as well as POST.
const TERMINATE: &str = "job_terminate_cmd";

/// Parses `PORT` or `ADDRESS:PORT`. A bare port binds to loopback.
pub(super) fn parse_address(text: &str) -> Result<SocketAddr, FieldError> {
    let port = text.parse().map(|port: u16| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port));
    port.or_else(|_| text.parse()).map_err(|_| {
        FieldError::new("http", format!("{text:?} is neither a port nor an address such as 127.0.0.1:8719"))
    })
}

#[derive(Clone)]
struct Endpoint {
    handle: TaskTrackerHandle,
    probe: Arc<Probe>,
    identity: Arc<str>,
    token: Token,
}

const NOT_FOUND_MESSAGE: &str = "unknown path; use GET for /livez, /readyz, /healthz, /status, /info, /jobs and \
 /metrics, POST for /jobs/ID/terminate, or /-/COMMAND for LTS's commands\n";

/// The names and the token by which the endpoint validates requests.
pub(super) struct EndpointIdentity {
    pub(super) identity: String,
    /// Host names that browsers may use, in addition to the identity and the host's own name.
    pub(super) hosts: Vec<String>,
    /// The token that the TaskTracker presents to JobTrackers.
    pub(super) token: Token,
}

/// The endpoint's TCP listener and its TLS settings.
pub(super) struct EndpointListener {
    pub(super) listener: TcpListener,
    pub(super) port: Port,
}

impl Listener for EndpointListener {
    type Io = Incoming;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Incoming, SocketAddr) {
        let (tcp, from) = Listener::accept(&mut self.listener).await;
        (self.port.incoming(tcp, from), from)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The remote address of a request.
#[derive(Clone, Copy)]
struct RemoteAddress(SocketAddr);

impl Connected<IncomingStream<'_, EndpointListener>> for RemoteAddress {
    fn connect_info(stream: IncomingStream<'_, EndpointListener>) -> RemoteAddress {
        RemoteAddress(*stream.remote_addr())
    }
}

/// Serves requests until `shutdown` is cancelled.
pub(super) async fn serve(
    listening: EndpointListener,
    handle: TaskTrackerHandle,
    probe: Arc<Probe>,
    names: EndpointIdentity,
    shutdown: CancellationToken,
) {
    let host_name = raftsman_platform::host();
    let extra = names.hosts.iter().map(String::as_str);
    let hosts = AllowedHosts::new([names.identity.as_str(), &host_name], extra, "--http-host");
    let endpoint = Endpoint { handle, probe, identity: names.identity.into(), token: names.token };
    let router = Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/healthz", get(healthz))
        .route("/status", get(status))
        .route("/info", get(info))
        .route("/jobs", get(jobs))
        .route("/jobs/{execution}/terminate", post(terminate))
        .route("/metrics", get(metrics))
        .route("/{identity}/{command}", get(command).post(command))
        .fallback(async || not_found())
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn(with_body_timeout))
        .with_state(endpoint);
    let router = http_guard::guarded(router, hosts).into_make_service_with_connect_info::<RemoteAddress>();
    if let Err(error) =
        axum::serve(listening, router).with_graceful_shutdown(shutdown.cancelled_owned()).await
    {
        raftsman_log::error!(%error, "the http endpoint failed");
    }
}

async fn with_body_timeout(request: Request, next: Next) -> Response {
    let response =
        http_guard::run_with_body_timeout(request, |request| next.run(request), BODY_TIMEOUT, |_| ()).await;
    response.unwrap_or_else(|timeout| (StatusCode::REQUEST_TIMEOUT, format!("{timeout}\n")).into_response())
}

fn json_response(status: StatusCode, body: &serde_json::Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
}

fn not_found() -> Response {
    (StatusCode::NOT_FOUND, NOT_FOUND_MESSAGE).into_response()
}

fn stopped_response() -> Response {
    let problem = "the tasktracker has stopped";
    json_response(
        StatusCode::SERVICE_UNAVAILABLE,
        &json!({ "reason": Reason::ShuttingDown.as_str(), "message": problem }),
    )
}

impl Endpoint {
    async fn state(&self) -> Result<TaskTrackerState, Response> {
        self.handle.state().await.map_err(|_| stopped_response())
    }
}

async fn livez(State(endpoint): State<Endpoint>) -> Response {
    let health = endpoint.handle.health().await;
    json_response(if health.live { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, &json!(health))
}

async fn readyz(State(endpoint): State<Endpoint>) -> Response {
    let health = endpoint.handle.health().await;
    json_response(if health.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, &json!(health))
}

async fn healthz(State(endpoint): State<Endpoint>) -> Response {
    match endpoint.state().await {
        Ok(_) => "ok\n".into_response(),
        Err(stopped) => stopped,
    }
}

async fn status(State(endpoint): State<Endpoint>) -> Result<Response, Response> {
    let state = endpoint.state().await?;
    let running = state.running.len();
    let mut body = serde_json::to_value(&state).expect("the state serializes to JSON");
    body["running"] = running.into();
    Ok(json_response(StatusCode::OK, &body))
}

async fn info(State(endpoint): State<Endpoint>) -> Response {
    json_response(StatusCode::OK, &endpoint.probe.sample().to_json())
}

async fn jobs(State(endpoint): State<Endpoint>) -> Result<Response, Response> {
    let state = endpoint.state().await?;
    Ok(json_response(StatusCode::OK, &json!({ "jobs": state.running })))
}

/// An extractor that accepts only callers who may terminate jobs on this TaskTracker.
struct Trusted;

const NOT_TRUSTED: &str =
    "requests from another host must send the tasktracker's own token as `authorization: Bearer TOKEN`";

impl FromRequestParts<Endpoint> for Trusted {
    type Rejection = Response;

    async fn from_request_parts(request: &mut Parts, endpoint: &Endpoint) -> Result<Trusted, Response> {
        let from = request
            .extensions
            .get::<ConnectInfo<RemoteAddress>>()
            .map(|ConnectInfo(RemoteAddress(from))| from.ip());
        let from = from.filter(|_| !http_guard::is_forwarded(&request.headers));
        let presented = request.headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
        if is_trusted(from, presented, &endpoint.token) {
            return Ok(Trusted);
        }
        let body = json!({ "reason": Reason::Unauthenticated.as_str(), "message": NOT_TRUSTED });
        Err(json_response(StatusCode::UNAUTHORIZED, &body))
    }
}

fn is_trusted(from: Option<IpAddr>, presented: Option<&[u8]>, token: &Token) -> bool {
    from.is_some_and(|from| from.to_canonical().is_loopback()) || token.matches_header(presented)
}

async fn terminate(
    _: Trusted,
    State(endpoint): State<Endpoint>,
    Path(execution): Path<String>,
    RawQuery(query): RawQuery,
    body: Bytes,
) -> Response {
    let reason = lts_parameters(query.as_deref(), &body).remove("reason").unwrap_or_default();
    match endpoint.handle.terminate(&execution, reason).await {
        Err(_) => stopped_response(),
        Ok(0) => {
            let message = format!("{execution} is not running on this tasktracker");
            let body = json!({ "reason": Reason::RunNotFound.as_str(), "message": message });
            json_response(StatusCode::NOT_FOUND, &body)
        }
        Ok(stopped) => json_response(StatusCode::ACCEPTED, &json!({ "told_to_stop": stopped })),
    }
}

/// Handles LTS's commands at `/{nodeIdentity}/{command}`, with parameters in the query or in a form body.
async fn command(
    State(endpoint): State<Endpoint>,
    Extension(rights): Extension<OriginAccess>,
    trusted: Result<Trusted, Response>,
    Path((identity, command)): Path<(String, String)>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Response {
    // The names of all LTS commands have this suffix.
    if !command.ends_with("_cmd") {
        return not_found();
    }
    if command == TERMINATE
        && let Err(rejection) = rights.require_write()
    {
        return rejection.into_response();
    }
    if command == TERMINATE && trusted.is_err() {
        let response = LtsResponse::rejected(Reason::Unauthenticated.as_str(), NOT_TRUSTED);
        return json_response(
            StatusCode::UNAUTHORIZED,
            &serde_json::to_value(response).expect("the response serializes to JSON"),
        );
    }
    let body = match Bytes::from_request(request, &()).await {
        Ok(body) => body,
        Err(rejection) => return rejection.into_response(),
    };
    let (status, response) = if [&*endpoint.identity, ANY_IDENTITY].contains(&identity.as_str()) {
        endpoint.command(&command, lts_parameters(query.as_deref(), &body)).await
    } else {
        let problem = format!("this tasktracker is {:?}, not {identity:?}", endpoint.identity);
        (StatusCode::BAD_REQUEST, LtsResponse::rejected(Reason::InvalidArgument.as_str(), problem))
    };
    // The fields must keep their order: the JSON parser of LTS's client fails if `success` is the last one.
    let body = serde_json::to_string(&response).expect("the response serializes to JSON") + "\n";
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

impl Endpoint {
    async fn command(
        &self,
        command: &str,
        mut parameters: BTreeMap<String, String>,
    ) -> (StatusCode, LtsResponse) {
        let invalid = |problem: String| {
            (StatusCode::BAD_REQUEST, LtsResponse::rejected(Reason::InvalidArgument.as_str(), problem))
        };
        match command {
            "status_check_cmd" => (StatusCode::OK, LtsResponse::success("ok")),
            "jvm_info_get_cmd" => {
                (StatusCode::OK, LtsResponse::success("ok").with(self.probe.sample().to_json()))
            }
            TERMINATE => {
                let Some(job) = parameters.remove("jobId") else { return invalid("jobId is missing".into()) };
                match self.handle.terminate(&job, TERMINATE).await {
                    Ok(0) => {
                        let problem = format!("job {job} is not running on this tasktracker");
                        (StatusCode::OK, LtsResponse::rejected(Reason::RunNotFound.as_str(), problem))
                    }
                    Ok(_) => (StatusCode::OK, LtsResponse::success("stop requested")),
                    Err(stopped) => {
                        let code = Reason::ShuttingDown.as_str();
                        (StatusCode::SERVICE_UNAVAILABLE, LtsResponse::rejected(code, stopped.to_string()))
                    }
                }
            }
            other => invalid(format!("unknown tasktracker command {other:?}")),
        }
    }
}

async fn metrics(State(endpoint): State<Endpoint>) -> Result<Response, Response> {
    let state = endpoint.state().await?;
    let text = exposition(&state, &endpoint.probe.sample());
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response())
}

/// The names and help texts of a TaskTracker's gauges, as listed in `docs/reference/metrics.md`.
#[doc(hidden)]
pub const GAUGES: [(&str, &str); 8] = [
    ("raftsman_tasktracker_slots", "Maximum number of concurrent executions"),
    ("raftsman_tasktracker_slots_free", "Additional executions that the TaskTracker would accept now"),
    ("raftsman_tasktracker_running", "Running executions"),
    ("raftsman_tasktracker_results_owed", "Results that no leader has acknowledged"),
    ("raftsman_tasktracker_attached", "1 while the TaskTracker has a session with a leader"),
    ("raftsman_tasktracker_paused", "1 while the host is too busy to accept new executions"),
    (
        "raftsman_tasktracker_draining",
        "1 while the TaskTracker finishes its executions and accepts no new ones",
    ),
    (
        "raftsman_tasktracker_cut_off",
        "1 while the TaskTracker has stopped work because it lost contact with the cluster",
    ),
];

/// Renders the metrics in the Prometheus text format. A test pins their names.
fn exposition(state: &TaskTrackerState, info: &ProcessInfo) -> String {
    let flag = |value: bool| f64::from(u8::from(value));
    // In the order of `GAUGES`.
    let values = [
        f64::from(state.slots),
        f64::from(state.free_slots),
        state.running.len() as f64,
        state.results_owed as f64,
        flag(state.attached),
        flag(state.paused.is_some()),
        flag(state.draining),
        flag(state.cut_off),
    ];
    let process = [
        ("process_resident_memory_bytes", "gauge", info.memory_bytes as f64),
        ("process_cpu_seconds_total", "counter", info.cpu.as_secs_f64()),
        ("process_threads", "gauge", info.threads as f64),
        ("process_open_fds", "gauge", info.open_files as f64),
        ("process_max_fds", "gauge", info.open_files_max as f64),
    ];
    let mut text = String::new();
    for ((name, help), value) in GAUGES.into_iter().zip(values) {
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}")
            .expect("writing to a String cannot fail");
    }
    for (name, kind, value) in process {
        writeln!(text, "# TYPE {name} {kind}\n{name} {value}").expect("writing to a String cannot fail");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_port_binds_to_loopback() {
        assert_eq!(parse_address("8719").map(|address| address.to_string()), Ok("127.0.0.1:8719".into()));
        assert_eq!(parse_address("0.0.0.0:1").map(|address| address.to_string()), Ok("0.0.0.0:1".into()));
        assert_eq!(parse_address("[::1]:1").map(|address| address.to_string()), Ok("[::1]:1".into()));
        assert!(
            parse_address("localhost").unwrap_err().to_string().starts_with("http: \"localhost\" is neither")
        );
        assert!(parse_address("70000").is_err());
    }

    #[test]
    fn remote_callers_need_the_tasktrackers_token() {
        let [here, mapped, elsewhere] = ["127.0.0.1", "::ffff:127.0.0.1", "10.0.0.7"]
            .map(|ip| Some(ip.parse().expect("the address is valid")));
        let token = Token::Value("rft_a_b".into());
        let presented = |text: &'static str| Some(text.as_bytes());
        for (from, presented, token, is_trusted_now) in [
            (here, None, &token, true),
            (mapped, None, &token, true),
            (elsewhere, None, &token, false),
            (elsewhere, presented("Bearer rft_a_c"), &token, false),
            (elsewhere, presented("rft_a_b"), &token, false),
            (elsewhere, presented("bearer rft_a_b"), &token, true),
            (elsewhere, None, &Token::None, true),
            (elsewhere, None, &Token::File("/no/such/file".into()), false),
        ] {
            assert_eq!(
                is_trusted(from, presented, token),
                is_trusted_now,
                "{from:?} {presented:?} {token:?}"
            );
        }
    }

    #[test]
    fn metric_names_match_the_golden_file() {
        let state = TaskTrackerState { slots: 4, paused: Some("busy".into()), ..TaskTrackerState::default() };
        let text = exposition(&state, &ProcessInfo::default());
        let names: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        expect_test::expect![[r#"
            raftsman_tasktracker_slots 4
            raftsman_tasktracker_slots_free 0
            raftsman_tasktracker_running 0
            raftsman_tasktracker_results_owed 0
            raftsman_tasktracker_attached 0
            raftsman_tasktracker_paused 1
            raftsman_tasktracker_draining 0
            raftsman_tasktracker_cut_off 0
            process_resident_memory_bytes 0
            process_cpu_seconds_total 0
            process_threads 0
            process_open_fds 0
            process_max_fds 0"#]]
        .assert_eq(&names.join("\n"));
    }
}
