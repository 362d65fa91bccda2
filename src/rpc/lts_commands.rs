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
use serde_json::json;
use tonic::{Request, Status};

use super::access::behind;
use super::job_service::Jobs;
use super::rights::Need;
use crate::domain::{Clock, FieldError, JobId, Right, SystemClock};
use crate::front::Rights;
use crate::jobtracker::{Caller, JobTracker};
use crate::lts::{Options, job_of_command};
use crate::process::Probe;
use crate::wire::pb::job_service_server::JobService;
use crate::wire::{ANY_IDENTITY, Fault, LtsAnswer, Reason, lts_parameters, pb};

/// Enough for one job and its parameters after form encoding.
const BODY_BYTES_MAX: usize = 256 << 10;

/// Commands that change nothing.
const LOOKS: [&str; 2] = ["status_check_cmd", "job_load_cmd"];
/// Commands that describe the JobTracker's process, which is in no token's scope.
const ABOUT_THE_PROCESS: [&str; 1] = ["jvm_info_get_cmd"];
/// Commands that change state, even when they are sent by GET.
const CHANGES: [&str; 2] = ["job_add_cmd", "trigger_job_manually_cmd"];

#[derive(Clone)]
struct Commands {
    tracker: JobTracker,
    probe: Arc<Probe>,
}

type Parameters = BTreeMap<String, String>;
type Said = Result<LtsAnswer, Fault>;

pub(super) fn routes(tracker: JobTracker) -> Router {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let commands = Commands { tracker: tracker.clone(), probe: Arc::new(Probe::new(clock)) };
    let looks = behind(&tracker, Need::Scoped(Right::See), of(&LOOKS, commands.clone()));
    let process = behind(&tracker, Need::Right(Right::See), of(&ABOUT_THE_PROCESS, commands.clone()));
    // The scope of a change is checked when its command is proposed.
    looks.merge(process).merge(behind(&tracker, Need::Scoped(Right::Submit), of(&CHANGES, commands)))
}

fn of(names: &[&'static str], commands: Commands) -> Router {
    let mut router = Router::new();
    for command in names.iter().copied() {
        let handle =
            move |commands: State<Commands>,
                  may: (Extension<Rights>, Extension<Caller>),
                  identity: Path<String>,
                  query: RawQuery,
                  body: Bytes| { answer(commands, may, identity, query, body, command) };
        router = router.route(&format!("/{{identity}}/{command}"), get(handle).post(handle));
    }
    router.layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).with_state(commands)
}

async fn answer(
    State(commands): State<Commands>,
    (Extension(may), Extension(caller)): (Extension<Rights>, Extension<Caller>),
    Path(identity): Path<String>,
    RawQuery(query): RawQuery,
    body: Bytes,
    command: &'static str,
) -> Response {
    if CHANGES.contains(&command)
        && let Err(refused) = may.to_change()
    {
        return refused.into_response();
    }
    let parameters = lts_parameters(query.as_deref(), &body);
    let said = match commands.meant(&identity) {
        Ok(()) => commands.run(command, parameters, &caller).await,
        Err(wrong) => Err(wrong),
    };
    let (status, said) = match said {
        Ok(said) => (StatusCode::OK, said),
        Err(fault) => (status_of(fault.reason), refused(&fault)),
    };
    let body = serde_json::to_string(&said).expect("the response serializes") + "\n";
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

fn refused(fault: &Fault) -> LtsAnswer {
    let fields: Vec<String> = fault.violations.iter().map(ToString::to_string).collect();
    let text = if fields.is_empty() { fault.message.clone() } else { fields.join("; ") };
    LtsAnswer::refused(fault.reason.as_str(), text)
}

fn missing(parameter: &'static str) -> Fault {
    Fault::wrong_fields(vec![FieldError::new(parameter, "is missing; add it as a query or form parameter")])
}

/// Takes the optional `requestId` parameter, which makes retries idempotent.
fn request_id(parameters: &mut Parameters) -> Option<pb::Idempotency> {
    let request_id = parameters.remove("requestId")?;
    Some(pb::Idempotency { request_id, ..pb::Idempotency::default() })
}

impl Commands {
    fn meant(&self, identity: &str) -> Result<(), Fault> {
        let name = self.tracker.name();
        if [name, ANY_IDENTITY].contains(&identity) {
            return Ok(());
        }
        let problem = format!("this node is {name:?}, not {identity:?}; use its name, or - for any node");
        Err(Fault::wrong_fields(vec![FieldError::new("identity", problem)]))
    }

    async fn run(&self, command: &str, parameters: Parameters, caller: &Caller) -> Said {
        // The body may have arrived long after the token was checked.
        if let Some(Err(why)) = caller.validity.as_ref().map(|validity| validity.check(&self.tracker)) {
            return Err(Fault::not_applied(Reason::Unauthenticated, why.to_string()));
        }
        match command {
            "status_check_cmd" => Ok(LtsAnswer::success("ok")),
            "jvm_info_get_cmd" => Ok(LtsAnswer::success("ok").with(self.probe.look().to_json())),
            "job_add_cmd" => self.add(parameters).await,
            "job_load_cmd" => Ok(LtsAnswer::success("not needed: jobs are not preloaded")),
            _ => self.trigger(parameters).await,
        }
    }

    async fn add(&self, mut parameters: Parameters) -> Said {
        let text = parameters.remove("job").ok_or_else(|| missing("job"))?;
        let job = job_of_command(&text, &Options::default(), self.tracker.now())
            .map_err(|wrong| Fault::wrong_fields(vec![wrong]))?;
        let idempotency = request_id(&mut parameters);
        let request = pb::SubmitRequest { jobs: vec![job], idempotency };
        let done = Jobs(self.tracker.clone()).submit(Request::new(request)).await.map_err(fault)?;
        let result = done.into_inner().results.into_iter().next().unwrap_or_default();
        if let Some(refusal) = result.refusal {
            return Err(refusal.into());
        }
        let outcome = result.outcome().as_str_name().trim_start_matches("SUBMIT_OUTCOME_").to_owned();
        let obj = json!({ "job_id": result.job_id, "outcome": outcome, "revision": result.revision });
        Ok(LtsAnswer::success(outcome.to_lowercase()).with(obj))
    }

    async fn trigger(&self, mut parameters: Parameters) -> Said {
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
        let done =
            Jobs(self.tracker.clone()).trigger(Request::new(request)).await.map_err(fault)?.into_inner();
        if done.outcome() == pb::TriggerOutcome::NotFound {
            return Err(Fault::not_applied(Reason::JobNotFound, "no such job exists; check jobId and nodeGroup"));
        }
        let outcome = done.outcome().as_str_name().trim_start_matches("TRIGGER_OUTCOME_").to_owned();
        let obj = json!({ "job_id": done.job_id, "outcome": outcome, "run_id": done.run_id });
        Ok(LtsAnswer::success(outcome.to_lowercase()).with(obj))
    }
}

fn fault(status: Status) -> Fault {
    status.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_four_statuses_of_the_documentation_come() {
        for reason in Reason::ALL {
            assert!([400, 500, 503].contains(&status_of(*reason).as_u16()), "{reason}");
        }
        assert_eq!(status_of(Reason::NoLeader), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(status_of(Reason::Busy), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(status_of(Reason::JobExists), StatusCode::BAD_REQUEST);
    }
}
