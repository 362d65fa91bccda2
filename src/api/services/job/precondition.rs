//! The preconditions of a retry or a trigger: `if_safe` and `planned_run_id`.
//!
//! `if_safe` makes a dry run here. The state machine then checks that no run has come in between, as it does for a caller's
//! own dry run.

use raftsman_domain::{RunId, Warning};
use raftsman_jobtracker::Committed;
use raftsman_protocol::{Reason, RpcError, parse_id};
use raftsman_state_machine::schema::command;
use raftsman_state_machine::schema::reply::OperationReply;
use raftsman_state_machine::{Command, Envelope, Reply};
use tonic::Status;

use crate::common::handler_support::{invalid_argument, propose_command};
use crate::common::planning::Planning;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Precondition {
    if_safe: bool,
    planned_run: Option<RunId>,
}

impl Precondition {
    pub(crate) fn parse(if_safe: bool, planned_run_id: &str) -> Result<Precondition, Status> {
        let planned_run =
            (!planned_run_id.is_empty()).then(|| parse_id::<RunId>("planned_run_id", planned_run_id));
        let planned_run = planned_run.transpose().map_err(|error| invalid_argument(vec![error]))?;
        Ok(Precondition { if_safe, planned_run })
    }

    /// Adds a check that has seen no run from `run` on. The earlier of two such runs covers both checks.
    pub(crate) fn planned_before(self, run: RunId) -> Precondition {
        let is_stricter = |planned: &RunId| planned.job != run.job || planned.number < run.number;
        Precondition { planned_run: self.planned_run.filter(is_stricter).or(Some(run)), ..self }
    }

    /// Proposes a retry or a trigger, unless the precondition fails.
    pub(crate) async fn propose(
        mut self,
        planning: &Planning<'_>,
        command: Command,
    ) -> Result<Committed, Status> {
        if self.if_safe {
            let dry_run = planning.dry_run();
            let trial = propose_command(&dry_run, command.clone()).await?;
            match trial.reply {
                // The request was sent before, and only gets its first reply.
                _ if trial.replayed => {}
                Reply::Retried(run) | Reply::Operation(OperationReply::Triggered(run)) => {
                    require_safe(&dry_run.plan_at(0).unwrap_or_default().warnings)?;
                    self = self.planned_before(run);
                }
                // Nothing would start now, but the command could start unchecked work by the time it is committed.
                _ => return Ok(trial),
            }
        }
        let precondition = self.planned_run.map(|run| Box::new(command::Precondition::PlannedRun(run)));
        propose_command(planning, Envelope { precondition, ..command.into() }).await
    }
}

pub(crate) fn failure(problem: String) -> Status {
    RpcError::not_applied(Reason::PreconditionFailed, problem).into()
}

fn require_safe(warnings: &[Warning]) -> Result<(), Status> {
    let risks = Vec::from_iter(warnings.iter().filter(|it| it.code.risks_work()).map(ToString::to_string));
    if risks.is_empty() {
        return Ok(());
    }
    Err(failure(format!("the request may repeat work, so nothing changed: {}", risks.join("; "))))
}
