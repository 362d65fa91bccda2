//! `ScheduleService.PruneJobs`: removes jobs from a job set and ends their schedules.

use raftsman_domain::{FieldError, NodeGroup, TaskId};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;
use raftsman_state_machine::schema::job_set::PruneJobs;
use raftsman_state_machine::{Command, Reply};
use tonic::Status;

use super::{check_job_count, parse_set, task_key};
use crate::common::handler_support::{commit_info, invalid_argument, propose_command, request_key};
use crate::services::job::service::{parse_reason, reply_error};

pub(super) async fn prune_jobs(
    tracker: &JobTracker,
    mut request: pb::PruneJobsRequest,
) -> Result<pb::PruneJobsResponse, Status> {
    let (set, reason) = (parse_set(&request.job_set)?, parse_reason(&request.reason)?);
    check_job_count("tasks", request.tasks.len())?;
    let tasks = parse_tasks(&request.tasks).map_err(invalid_argument)?;
    let key = request_key(request.idempotency.take(), "prune_jobs", &request)?;
    let prune = PruneJobs { request: key, set, reason, tasks: tasks.clone() };
    let done = propose_command(tracker, Command::PruneJobs(prune)).await?;
    let Reply::Pruned(removed) = &done.reply else { return Err(reply_error(&done)) };
    let pruned = tasks.iter().zip(removed).filter(|(_, is_removed)| **is_removed);
    let pruned = pruned.map(|((group, task), _)| task_key(group, task)).collect();
    Ok(pb::PruneJobsResponse { pruned, committed: commit_info(&done) })
}

pub(super) fn parse_tasks(tasks: &[pb::TaskKey]) -> Result<Vec<(NodeGroup, TaskId)>, Vec<FieldError>> {
    let (mut keys, mut violations) = (Vec::new(), Vec::new());
    for (index, task) in tasks.iter().enumerate() {
        match (NodeGroup::new(&task.node_group), TaskId::new(&task.task_id)) {
            (Ok(group), Ok(task)) => keys.push((group, task)),
            (group, task) => {
                let errors = group.err().into_iter().chain(task.err());
                violations.extend(errors.map(|error| error.under(&format!("tasks[{index}]"))));
            }
        }
    }
    if violations.is_empty() { Ok(keys) } else { Err(violations) }
}
