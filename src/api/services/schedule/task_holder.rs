//! Lets a put or a delete of a schedule decide from the job that has its task key, without a race.
//!
//! The command carries what was read. If the state machine finds something else, the call decides again.

use std::sync::Arc;

use raftsman_domain::{FieldError, JobSet, NodeGroup, Scope, TaskId};
use raftsman_jobtracker::{CallerContext, Committed};
use raftsman_protocol::{Reason, RpcError};
use raftsman_state_machine::rules::schedule_set::Declared;
use raftsman_state_machine::schema::command::TaskHolder;
use raftsman_state_machine::schema::command::{Precondition, RequestKey};
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::schema::row::JobRow;
use raftsman_state_machine::{Command, Envelope, ReadRows, Reply, Rows};
use tonic::Status;

use crate::common::backend::{Backend, read_snapshot};
use crate::common::handler_support::{invalid_argument, propose_command};

/// Each further decision needs another job to start or end within one commit, so a few are enough.
const DECISIONS_MAX: usize = 8;

/// What the cluster has stored under a task key.
pub(super) struct Stored {
    pub(super) holder: TaskHolder,
    /// The holder, if it is within the caller's scope.
    pub(super) job: Option<Arc<JobRow>>,
    pub(super) job_set: Option<JobSet>,
    pub(super) is_pruned: bool,
}

/// Proposes the command that `decide` returns, if it returns one. A request that is sent again gets its first reply.
pub(super) async fn decide_and_propose(
    tracker: &dyn Backend,
    (group, task): (&NodeGroup, &TaskId),
    key: &RequestKey,
    decide: impl Fn(&Stored) -> Result<Option<Command>, Status> + Send,
) -> Result<(Stored, Option<Committed>), Status> {
    let scope = CallerContext::scope();
    for _ in 0..DECISIONS_MAX {
        let read = |rows: &Rows<'_>| {
            let holder = rows.task_holder(group, task)?;
            let job = holder.job().map(|id| rows.job(id)).transpose()?.flatten();
            let stored = Stored {
                holder,
                job: job.filter(|job| scope.has_job(&job.spec)),
                job_set: rows.set_member(group, task)?.and_then(|member| member.set.clone()),
                is_pruned: rows.declared(group, task, &Scope::default())? == Declared::Pruned,
            };
            Ok((stored, rows.first_reply(key)?, rows.meta().applied))
        };
        let (stored, first_reply, index) = read_snapshot(tracker, read).await?;
        if let Some(reply) = first_reply {
            return Ok((stored, Some(Committed::of(index, tracker.term(), reply))));
        }
        let Some(command) = decide(&stored)? else { return Ok((stored, None)) };
        let unchanged = Precondition::TaskHolder(group.clone(), task.clone(), stored.holder);
        let done = propose_command(tracker, Envelope::from(command).with_precondition(unchanged)).await?;
        if !matches!(done.reply, Reply::Rejected(Rejection::Precondition(_))) {
            return Ok((stored, Some(done)));
        }
    }
    let text = format!("the job with the task id {task} keeps changing; send the request again");
    Err(RpcError::not_applied(Reason::Busy, text).into())
}

pub(super) fn not_a_schedule(task: &TaskId) -> Status {
    let problem =
        format!("is {task}, whose job is not a schedule; cancel or delete that job, or use another task id");
    invalid_argument(vec![FieldError::new("task_id", problem)])
}
