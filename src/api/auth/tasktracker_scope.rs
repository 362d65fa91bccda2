//! Keeps a TaskTracker with a scoped token away from other TaskTrackers and their jobs.
//!
//! A TaskTracker may only report on executions that its identity holds; the leader checks that for every
//! token. This file closes the remaining gaps for scoped tokens: using the identity of a TaskTracker for
//! other kinds, and foreign run ids or progress in messages.

use raftsman_domain::{Action, ExecutionId, Identity, NodeGroup, Outcome, Principal, RunId, Scope};
use raftsman_jobtracker::session_messages::ExecutionResult;
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_state_machine::{ReadRows, StateMachine};
use tonic::Status;

use super::middleware;
use crate::common::handler_support::storage_error;

/// The length of the secret part of a token.
const SECRET_DIGITS: usize = 64;

/// The scope of the current call, for one TaskTracker.
#[derive(Debug)]
pub(crate) struct TrackerScope {
    scope: Scope,
    name: (NodeGroup, Identity),
    /// The part of the caller's token that precedes its secret.
    token_prefix: Option<String>,
}

impl TrackerScope {
    /// Creates the scope for a TaskTracker identity.
    ///
    /// # Errors
    /// If a TaskTracker that accepts kinds outside the scope is online with this identity. The caller would
    /// receive its executions.
    pub(crate) fn of(
        tracker: &JobTracker,
        group: &NodeGroup,
        identity: &Identity,
    ) -> Result<TrackerScope, Status> {
        let scope = CallerContext::scope();
        if !scope.kinds.is_empty() {
            let row = tracker.read(|machine| machine.tables().tracker(group, identity));
            // An offline TaskTracker can have runs that are out of contact.
            let is_busy = |session| tracker.with_state(|it| it.tables().indexes().executing_on(session) > 0);
            let row = row.map_err(|error| storage_error(&error))?;
            let online = row.filter(|row| row.is_online() || is_busy(row.session));
            if online
                .is_some_and(|row| row.kinds.is_empty() || row.kinds.iter().any(|kind| !scope.has_kind(kind)))
            {
                let text = format!(
                    "TaskTracker {identity} is online and accepts kinds outside the token's \
                     scope; use another identity, or wait until it is offline"
                );
                return Err(middleware::denied(tracker, text));
            }
        }
        let token_prefix = CallerContext::current().and_then(|context| match context.who {
            Principal::Token { id, .. } => Some(format!("rft_{}_", id.as_str())),
            Principal::Anybody | Principal::Owner => None,
        });
        Ok(TrackerScope { scope, name: (group.clone(), identity.clone()), token_prefix })
    }

    /// Overwrites the secret of the TaskTracker's token, which a script prints with its environment. Other tokens
    /// stay, because a job may have created them.
    pub(crate) fn mask_own_token(&self, results: &mut [ExecutionResult]) {
        let Some(prefix) = self.token_prefix.as_deref() else { return };
        for ExecutionResult { outcome, .. } in results {
            if !outcome.result.utf8_chunks().any(|chunk| chunk.valid().contains(prefix)) {
                continue;
            }
            let mut masked = outcome.result.to_vec();
            for (at, window) in outcome.result.windows(prefix.len()).enumerate() {
                if window == prefix.as_bytes() {
                    let rest = &mut masked[at + prefix.len()..];
                    let digits =
                        rest.iter().take(SECRET_DIGITS).take_while(|byte| byte.is_ascii_hexdigit()).count();
                    rest[..digits].fill(b'*');
                }
            }
            let needs_marker = masked != outcome.result && outcome.action == Action::ExecuteSuccess;
            outcome.result = if needs_marker { Outcome::mark_as_masked(masked) } else { masked.into() };
        }
    }

    /// Removes run ids of jobs outside the scope: a late result is recorded in the log of the run that it names.
    pub(crate) fn strip_foreign_runs(&self, tracker: &JobTracker, results: &mut [ExecutionResult]) {
        if self.scope.is_all() {
            return;
        }
        // The usual result names the run of its execution, and needs no row from the disk.
        let doubtful: Vec<&mut ExecutionResult> = tracker.with_state(|machine| {
            let is_doubtful = |result: &&mut ExecutionResult| {
                result.run.is_some() && result.run != self.run_of(machine, result.execution)
            };
            results.iter_mut().filter(is_doubtful).collect()
        });
        for result in doubtful {
            result.run = result.run.filter(|run| {
                let row = tracker.read(|machine| machine.tables().job(run.job));
                matches!(row, Ok(Some(row)) if self.scope.has_job(&row.spec))
            });
        }
    }

    /// Progress is stored by identity, and other node groups may use the same identity.
    pub(crate) fn may_report_progress(&self, tracker: &JobTracker, execution: ExecutionId) -> bool {
        self.scope.is_all() || tracker.with_state(|machine| self.run_of(machine, execution).is_some())
    }

    /// The run of an execution that this TaskTracker holds.
    fn run_of(&self, machine: &StateMachine, execution: ExecutionId) -> Option<RunId> {
        let indexes = machine.tables().indexes();
        let (run, session) = indexes.execution(execution)?;
        (indexes.session(session) == Some(&self.name)).then_some(run)
    }
}
