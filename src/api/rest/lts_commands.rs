//! LTS's HTTP commands for a JobTracker, served on the client port at `/{nodeIdentity}/{command}`. They take
//! GET or form parameters, respond in LTS's format, and use the same handlers as the gRPC services.
//!
//! The identity is the node's name or `-`. Each command has its own route, because gRPC paths have the same
//! shape.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Extension, Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use raftsman_domain::{Clock, FieldError, JobId, Right, SystemClock};
use raftsman_import::lts::{Options, parse_job_command};
use raftsman_jobtracker::{Caller, JobTracker};
use raftsman_net::http_guard::OriginAccess;
use raftsman_platform::Probe;
use raftsman_protocol::pb::job_service_server::JobService;
use raftsman_protocol::{ANY_IDENTITY, LtsResponse, Reason, RpcError, lts_parameters, pb};
use serde_json::json;
use tonic::{Request, Status};

use crate::auth::middleware::require;
use crate::auth::permissions::Requirement;
use crate::services::job::service::JobHandler;

/// Enough for one job and its parameters after form encoding.
const BODY_BYTES_MAX: usize = 256 << 10;

/// Commands that change nothing.
const READ_COMMANDS: [&str; 2] = ["status_check_cmd", "job_load_cmd"];
/// Commands that describe the JobTracker's process, which is in no token's scope.
const PROCESS_COMMANDS: [&str; 1] = ["jvm_info_get_cmd"];
/// Commands that change state, even when they are sent by GET.
const WRITE_COMMANDS: [&str; 2] = ["job_add_cmd", "trigger_job_manually_cmd"];

#[derive(Clone)]
struct LtsHandler {
    tracker: JobTracker,
    probe: Arc<Probe>,
}

type Parameters = BTreeMap<String, String>;
type CommandResult = Result<LtsResponse, RpcError>;

pub(crate) fn routes(tracker: JobTracker) -> Router {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let commands = LtsHandler { tracker: tracker.clone(), probe: Arc::new(Probe::new(clock)) };
    let reads =
        require(&tracker, Requirement::Scoped(Right::See), routes_for(&READ_COMMANDS, commands.clone()));
    let process =
        require(&tracker, Requirement::Right(Right::See), routes_for(&PROCESS_COMMANDS, commands.clone()));
    // The scope of a change is checked when its command is proposed.
    reads.merge(process).merge(require(
        &tracker,
        Requirement::Scoped(Right::Submit),
        routes_for(&WRITE_COMMANDS, commands),
    ))
}

fn routes_for(names: &[&'static str], commands: LtsHandler) -> Router {
    let mut router = Router::new();
    for command in names.iter().copied() {
        let handle = move |commands: State<LtsHandler>,
                           rights: (Extension<OriginAccess>, Extension<Caller>),
                           identity: Path<String>,
                           query: RawQuery,
                           body: Bytes| {
            handle_command(commands, rights, identity, query, body, command)
        };
        router = router.route(&format!("/{{identity}}/{command}"), get(handle).post(handle));
    }
    router.layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).with_state(commands)
}

async fn handle_command(
    State(commands): State<LtsHandler>,
    (Extension(rights), Extension(caller)): (Extension<OriginAccess>, Extension<Caller>),
    Path(identity): Path<String>,
    RawQuery(query): RawQuery,
    body: Bytes,
    command: &'static str,
) -> Response {
    if WRITE_COMMANDS.contains(&command)
        && let Err(rejected) = rights.require_write()
    {
        return rejected.into_response();
    }
    let parameters = lts_parameters(query.as_deref(), &body);
    let result = match commands.check_identity(&identity) {
        Ok(()) => commands.run(command, parameters, &caller).await,
        Err(error) => Err(error),
    };
    let (status, result) = match result {
        Ok(result) => (StatusCode::OK, result),
        Err(rpc_error) => (status_of(rpc_error.reason), error_response(&rpc_error)),
    };
    let body = serde_json::to_string(&result).expect("the response serializes") + "\n";
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// LTS used only 200, 400 and 500. Raftsman adds 503 for a cluster that is temporarily unavailable.
fn status_of(reason: Reason) -> StatusCode {
    match reason.http_status() {
        429 | 503 | 504 => StatusCode::SERVICE_UNAVAILABLE,
        400..=499 => StatusCode::BAD_REQUEST,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

fn error_response(rpc_error: &RpcError) -> LtsResponse {
    let fields: Vec<String> = rpc_error.invalid().iter().map(ToString::to_string).collect();
    let text = if fields.is_empty() { rpc_error.message.clone() } else { fields.join("; ") };
    LtsResponse::rejected(rpc_error.reason.as_str(), text)
}

fn missing(parameter: &'static str) -> RpcError {
    RpcError::invalid_fields(vec![FieldError::new(
        parameter,
        "is missing; add it as a query or form parameter",
    )])
}

/// Takes the optional `requestId` parameter, which makes retries idempotent.
fn request_id(parameters: &mut Parameters) -> Option<pb::Idempotency> {
    let request_id = parameters.remove("requestId")?;
    Some(pb::Idempotency { request_id, ..pb::Idempotency::default() })
}

impl LtsHandler {
    fn check_identity(&self, identity: &str) -> Result<(), RpcError> {
        let name = self.tracker.name();
        if [name, ANY_IDENTITY].contains(&identity) {
            return Ok(());
        }
        let problem = format!("this node is {name:?}, not {identity:?}; use its name, or - for any node");
        Err(RpcError::invalid_fields(vec![FieldError::new("identity", problem)]))
    }

    async fn run(&self, command: &str, parameters: Parameters, caller: &Caller) -> CommandResult {
        // The body may have arrived long after the token was checked.
        if let Some(Err(why)) = caller.validity.as_ref().map(|validity| validity.check(&self.tracker)) {
            return Err(RpcError::not_applied(Reason::Unauthenticated, why.to_string()));
        }
        match command {
            "status_check_cmd" => Ok(LtsResponse::success("ok")),
            "jvm_info_get_cmd" => Ok(LtsResponse::success("ok").with(self.probe.sample().to_json())),
            "job_add_cmd" => self.add(parameters).await,
            "job_load_cmd" => Ok(LtsResponse::success("not needed: jobs are not preloaded")),
            _ => self.trigger(parameters).await,
        }
    }

    async fn add(&self, mut parameters: Parameters) -> CommandResult {
        let text = parameters.remove("job").ok_or_else(|| missing("job"))?;
        let job = parse_job_command(&text, &Options::default(), self.tracker.now())
            .map_err(|error| RpcError::invalid_fields(vec![error]))?;
        let idempotency = request_id(&mut parameters);
        let request = pb::SubmitRequest { jobs: vec![job], idempotency };
        let done =
            JobHandler::new(&self.tracker).submit(Request::new(request)).await.map_err(to_rpc_error)?;
        let result = done.into_inner().results.into_iter().next().unwrap_or_default();
        if let Some(rejection) = result.refusal {
            return Err(rejection.into());
        }
        let outcome = result.outcome().as_str_name().trim_start_matches("SUBMIT_OUTCOME_").to_owned();
        let obj = json!({ "job_id": result.job_id, "outcome": outcome, "revision": result.revision });
        Ok(LtsResponse::success(outcome.to_lowercase()).with(obj))
    }

    async fn trigger(&self, mut parameters: Parameters) -> CommandResult {
        // LTS reported success even when one of these parameters was missing.
        let node_group = parameters.remove("nodeGroup").ok_or_else(|| missing("nodeGroup"))?;
        let job = parameters.remove("jobId").ok_or_else(|| missing("jobId"))?;
        let target = match job.parse::<JobId>() {
            Ok(_) => pb::trigger_request::Target::JobId(job),
            Err(_) => pb::trigger_request::Target::Task(pb::TaskKey { node_group, task_id: job }),
        };
        let reason = "trigger_job_manually_cmd".into();
        let idempotency = request_id(&mut parameters);
        let request = pb::TriggerRequest { target: Some(target), reason, idempotency, ..Default::default() };
        let done = JobHandler::new(&self.tracker)
            .trigger(Request::new(request))
            .await
            .map_err(to_rpc_error)?
            .into_inner();
        if done.outcome() == pb::TriggerOutcome::NotFound {
            return Err(RpcError::not_applied(
                Reason::JobNotFound,
                "no such job exists; check jobId and nodeGroup",
            ));
        }
        let outcome = done.outcome().as_str_name().trim_start_matches("TRIGGER_OUTCOME_").to_owned();
        let obj = json!({ "job_id": done.job_id, "outcome": outcome, "run_id": done.run_id });
        Ok(LtsResponse::success(outcome.to_lowercase()).with(obj))
    }
}

fn to_rpc_error(status: Status) -> RpcError {
    status.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_documented_statuses_are_returned() {
        for reason in Reason::ALL {
            assert!([400, 500, 503].contains(&status_of(*reason).as_u16()), "{reason}");
        }
        assert_eq!(status_of(Reason::NoLeader), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(status_of(Reason::Busy), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(status_of(Reason::JobExists), StatusCode::BAD_REQUEST);
    }
}
