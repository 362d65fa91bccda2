//! `WorkflowService.Signal`.

use raftsman_domain::RunId;
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb::signal_request::Target;
use raftsman_protocol::{parse_id, pb};
use raftsman_state_machine::schema::checkpoint::Signal;
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::{Command, Reply};
use tonic::Status;

use super::checkpoints::{parse_name, parse_value};
use crate::common::handler_support::{
    commit_info, invalid_argument, parse_job_ref, propose_command, request_key,
};
use crate::services::job::service::reply_error;

pub(super) async fn send(
    tracker: &JobTracker,
    request: pb::SignalRequest,
) -> Result<pb::SignalResponse, Status> {
    let signal = parse(request)?;
    let done = propose_command(tracker, Command::Signal(Box::new(signal))).await?;
    let Reply::Signalled(run) = done.reply else { return Err(reply_error(&done)) };
    Ok(pb::SignalResponse { run_id: run.to_string(), committed: commit_info(&done) })
}

pub(super) fn parse(mut request: pb::SignalRequest) -> Result<Signal, Status> {
    let key = request_key(request.idempotency.take(), "signal", &request)?;
    let invalid = |error| invalid_argument(vec![error]);
    let (job, number) = match request.target {
        Some(Target::RunId(run)) => {
            let run: RunId = parse_id("run_id", &run).map_err(invalid)?;
            (JobRef::Id(run.job), Some(run.number))
        }
        Some(Target::JobId(id)) => (parse_job_ref(Some(id), None)?, None),
        Some(Target::Task(task)) => (parse_job_ref(None, Some(task))?, None),
        None => (parse_job_ref(None, None)?, None),
    };
    let name = parse_name("name", request.name).map_err(invalid)?;
    let payload = parse_value("payload", &name, request.payload).map_err(invalid)?;
    Ok(Signal { request: key, job, number, name, payload })
}
