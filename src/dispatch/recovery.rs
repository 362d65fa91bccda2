//! Rebuilds the leader's soft state from the tables, after an election or when a TaskTracker reconnects.

use std::time::Instant;

use raftsman_domain::{ExecutionId, RunId, SessionId};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::{BaseError, ReadRows, StateMachine};

use crate::{DispatchConfig, Dispatcher, Event};

impl Dispatcher {
    /// Creates a new leader's dispatcher, with the online sessions and all executions.
    pub fn recover(
        config: DispatchConfig,
        machine: &StateMachine,
        now: Instant,
    ) -> Result<Dispatcher, BaseError> {
        let mut dispatcher = Dispatcher::new(config);
        for (session, (group, identity)) in machine.tables().indexes().sessions() {
            if machine.tables().tracker(group, identity)?.is_some_and(|row| row.is_online()) {
                dispatcher.step(now, Event::Recovered { session, node_group: group.clone() });
            }
            // The executions that are out of contact have run timeouts too.
            let pushes = executions_of(machine, session, |_| true)?.into_iter().map(|(push, _)| push);
            dispatcher.step(now, Event::Started { session, reserved: 0, pushes: pushes.collect() });
        }
        Ok(dispatcher)
    }
}

/// Returns whether a run has ended or was asked to stop.
pub fn is_stopped(machine: &StateMachine, run: RunId) -> Result<bool, BaseError> {
    Ok(machine.tables().active_run(run)?.is_none_or(|live| live.stop.is_some()))
}

/// Rebuilds the pushes for a session's executions from the tables. Each comes with whether it must not be sent again,
/// because the execution was asked to stop, has begun a wait, or is at most once and may already have started.
pub fn executions_of(
    machine: &StateMachine,
    session: SessionId,
    wanted: impl Fn(ExecutionId) -> bool,
) -> Result<Vec<(Push, bool)>, BaseError> {
    let tables = machine.tables();
    let mut found = Vec::new();
    for execution in tables.indexes().executions_of(session).filter(|execution| wanted(*execution)) {
        let Some((run, _)) = tables.indexes().execution(execution) else { continue };
        let Some(live) = tables.active_run(run)? else { continue };
        let Some(spec) = tables.spec_of(run, &live)? else { continue };
        let is_at_most_once = tables.is_at_most_once(execution)?;
        let push = Push {
            execution,
            run,
            spec,
            due: live.due,
            planned: live.planned(),
            start_by: live.start_by.filter(|_| live.executions == 1),
            attempt: live.executions,
            retries: live.retries,
            reclaims: live.reclaims,
            has_checkpoints: live.extension.has_checkpoints,
            checkpoint_scope: live.checkpoint_scope(run),
            repeated_count: live.extension.repeated_count,
        };
        found.push((push, live.stop.is_some() || live.extension.wait.is_some() || is_at_most_once));
    }
    Ok(found)
}
