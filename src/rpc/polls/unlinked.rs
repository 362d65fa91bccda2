//! Handles results, log lines and returns from a polling TaskTracker that has no session here, because the
//! leader changed since its last poll or its session timed out. The tables record which TaskTracker owns each
//! execution, and the state machine decides as it does for any late result.

use std::collections::{BTreeMap, BTreeSet};

use tonic::Status;

use super::Who;
use super::link::all_lines;
use crate::domain::ExecutionId;
use crate::jobtracker::JobTracker;
use crate::jobtracker::session::{ExecutionResult, FromTracker, Lines};
use crate::machine::command::{BizLog, Complete, Completion, ExecutionLines, Return};
use crate::machine::reply::CompleteAnswer;
use crate::machine::{Command, Reply};
use crate::rpc::edge::{command, mismatch, wrong};
use crate::rpc::session::{answer, from_tracker};
use crate::wire::pb;
use crate::wire::pb::session_request::Message;

pub(super) async fn complete(
    tracker: &JobTracker,
    who: &Who,
    results: Vec<ExecutionResult>,
) -> Result<Vec<pb::CompletedAnswer>, Status> {
    let executions: Vec<ExecutionId> = results.iter().map(|result| result.execution).collect();
    let strangers = strangers(tracker, who, &executions);
    let own = results.into_iter().filter(|result| !strangers.contains(&result.execution));
    let completion = |result: ExecutionResult| Completion {
        execution: result.execution,
        run: result.run.unwrap_or_default(),
        outcome: result.outcome,
        resent: result.resent,
    };
    let results: Vec<Completion> = own.map(completion).collect();
    let own: Vec<ExecutionId> = results.iter().map(|result| result.execution).collect();
    let committed = command(tracker, Command::Complete(Complete { results })).await?;
    let Reply::Completed(answers) = &committed.reply else { return Err(mismatch(&committed)) };
    let answers: BTreeMap<_, _> = own.into_iter().zip(answers.iter().copied()).collect();
    let of = |execution| (execution, answers.get(&execution).copied().unwrap_or(CompleteAnswer::Stale));
    Ok(executions.into_iter().map(of).map(answer).collect())
}

pub(super) async fn report(
    tracker: &JobTracker,
    who: &Who,
    logs: Vec<pb::ExecutionLines>,
) -> Result<Vec<pb::ExecutionLinesAck>, Status> {
    let acks = logs.iter().map(all_lines).collect();
    let read = from_tracker(Message::BizLogs(pb::BizLogs { executions: logs })).map_err(wrong)?;
    let Some(FromTracker::BizLogs(lines)) = read else { return Ok(acks) };
    let executions: Vec<ExecutionId> = lines.iter().map(|lines| lines.execution).collect();
    let strangers = strangers(tracker, who, &executions);
    let own = lines.into_iter().filter(|lines| !strangers.contains(&lines.execution));
    let lines: Vec<_> =
        own.map(|Lines { execution, first, lines }| ExecutionLines { execution, first, lines }).collect();
    if !lines.is_empty() {
        command(tracker, Command::BizLog(BizLog { lines })).await?;
    }
    Ok(acks)
}

pub(super) async fn give_back(
    tracker: &JobTracker,
    who: &Who,
    returned: &pb::Returned,
) -> Result<(), Status> {
    let mut executions: Vec<_> = returned.executions.iter().copied().map(ExecutionId::from_u64).collect();
    let strangers = strangers(tracker, who, &executions);
    executions.retain(|execution| !strangers.contains(execution));
    let began = returned.reason() == pb::ReturnReason::Interrupted;
    command(tracker, Command::Return(Return { executions, began })).await.map(drop)
}

/// Returns the executions that belong to another TaskTracker, which this one must not affect.
fn strangers(tracker: &JobTracker, who: &Who, executions: &[ExecutionId]) -> BTreeSet<ExecutionId> {
    tracker.look(|machine| {
        let name = (who.node_group.clone(), who.identity.clone());
        let is_strangers =
            |execution: &ExecutionId| machine.tables().is_foreign_execution(*execution, Some(&name));
        executions.iter().copied().filter(is_strangers).collect()
    })
}
