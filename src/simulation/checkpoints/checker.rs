//! Checks that no acknowledged checkpoint is lost, that signals are received once and in order, and that an
//! at-most-once run never starts again.
//!
//! It follows the log, and compares its models with the tables at every dispatch and at the end. `history` checks that
//! only the current execution can write.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Action, ExecutionId, RunId};
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, CheckpointRow, SignalRow, StoreId};
use raftsman_state_machine::schema::command::{Retry, RetryFrom, RetryTarget};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{Applied, Command, LogEntry, ReadRows, Reply, StateMachine};

use super::store_model::{StoreContents, StoreModel};
use crate::coverage::RareEvent;
use crate::guarantees;
use crate::history::{CheckFailure, ExecutionEnd, History};

#[derive(Debug, Default)]
pub(crate) struct CheckpointChecker {
    /// The stores, by the run that created them.
    stores: BTreeMap<RunId, StoreModel>,
    /// For each run that has a store: the run that created it.
    creators: BTreeMap<RunId, RunId>,
    /// The execution after which each at-most-once run may have no other.
    last_executions: BTreeMap<RunId, (ExecutionId, Protection)>,
    /// The runs whose user code has begun the work that must not be repeated.
    protected_work: BTreeSet<RunId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protection {
    JobOption,
    Mark,
}

impl CheckpointChecker {
    /// Checks an entry that `machine` has just applied and `history` has already seen.
    pub(crate) fn entry(
        &mut self,
        (entry, applied): (&LogEntry, &Applied),
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        for command in entry.commands.iter().map(|it| &it.command).zip(&applied.replies) {
            match command {
                (Command::Checkpoint(write), Reply::Checkpointed(reply)) => {
                    let run = history.executions[&write.execution].run;
                    if write.operation == CheckpointOperation::AtMostOnce {
                        self.protect(run, write.execution, Protection::Mark);
                    } else if !write.name.is_empty() {
                        let row =
                            reply.checkpoint.as_ref().ok_or_else(|| format!("{write:?} stored nothing"))?;
                        let written = self.store(run).written(&write.operation, row, &mut history.counts);
                        written.map_err(|failure| format!("run {run}: {failure}"))?;
                    }
                }
                (Command::Signal(signal), Reply::Signalled(run)) => {
                    let (name, payload) = (signal.name.clone(), signal.payload.clone());
                    self.store(*run).inbox.push(SignalRow { name, at: history.now, payload });
                }
                (
                    Command::Retry(Retry {
                        target: RetryTarget::Run(original),
                        from: RetryFrom::Failure,
                        ..
                    }),
                    Reply::Retried(retry),
                ) => {
                    let success = Some(ExecutionEnd::Completed(Action::ExecuteSuccess));
                    if let Some(&creator) = self.creators.get(original)
                        && history.ends_of(*original).all(|end| end != success)
                    {
                        history.count_event(RareEvent::InheritedCheckpoints);
                        self.creators.insert(*retry, creator);
                    }
                }
                (Command::Return(returned), _) if !returned.started => {
                    self.returned_unstarted(&returned.executions)
                }
                // Dispatches are the last commands of an entry, so the tables show what their executions will read.
                (_, Reply::Dispatched(dispatched)) => {
                    dispatched.pushes.iter().try_for_each(|push| self.dispatched(push, machine, history))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks the stores and the at-most-once runs after all runs have ended.
    pub(crate) fn end(&mut self, machine: &StateMachine, history: &mut History) -> Result<(), CheckFailure> {
        let jobs: Vec<_> =
            history.jobs.keys().copied().filter(|job| !history.deleted.contains(job)).collect();
        for job in jobs {
            for (number, row) in guarantees::ended_runs(machine, job)? {
                let run = RunId { job, number };
                if self.stores.contains_key(&run) {
                    self.compare(run, &read(machine, row.extension.store), history)?;
                }
                let Some((execution, protection)) = self.last_executions.get(&run) else { continue };
                let is_in_doubt = !matches!(history.executions[execution].end, Some(ExecutionEnd::Completed(action)) if action != raftsman_domain::Action::ExecuteException);
                let is_stopped = history.no_more_attempts.contains(&run);
                let is_unknown =
                    row.extension.outcome_unknown && (is_stopped || row.final_state == FinalState::Dead);
                if is_in_doubt != is_unknown {
                    let end = history.executions[execution].end;
                    return Err(format!(
                        "the at-most-once run {run} ended as {end:?}, but its row is {row:?}"
                    ));
                }
                let event = match protection {
                    Protection::JobOption => RareEvent::LostWithOption,
                    Protection::Mark => RareEvent::LostAfterMark,
                };
                history.counts.add(event, u64::from(is_unknown));
            }
        }
        Ok(())
    }

    /// Unlike the log, this also shows a push that was sent twice, or that was wrongly returned as unstarted.
    pub(super) fn protected_work_began(&mut self, run: RunId) -> Result<(), CheckFailure> {
        match self.protected_work.insert(run) {
            true => Ok(()),
            false => Err(format!("the at-most-once run {run} began its work twice")),
        }
    }

    pub(super) fn checkpoint(&self, run: RunId, name: &str) -> Option<&CheckpointRow> {
        self.stores[self.creators.get(&run)?].checkpoints.get(name)
    }

    /// Returns the runs that lack a signal, with its name. Some of them have ended.
    pub(super) fn awaited_signals(&self) -> Vec<(RunId, String)> {
        let awaited =
            |(run, creator): (&RunId, &RunId)| Some((*run, self.stores[creator].awaited_signal()?.clone()));
        self.creators.iter().filter_map(awaited).collect()
    }

    pub(super) fn protect(&mut self, run: RunId, execution: ExecutionId, protection: Protection) {
        self.last_executions.insert(run, (execution, protection));
    }

    pub(super) fn returned_unstarted(&mut self, executions: &[ExecutionId]) {
        self.last_executions
            .retain(|_, (last, protection)| *protection == Protection::Mark || !executions.contains(last));
    }

    pub(super) fn check_may_start(&self, run: RunId) -> Result<(), CheckFailure> {
        match self.last_executions.get(&run) {
            Some((last, _)) => {
                Err(format!("the at-most-once run {run} was dispatched again after execution {last}"))
            }
            None => Ok(()),
        }
    }

    fn dispatched(
        &mut self,
        push: &Push,
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        self.check_may_start(push.run)?;
        if push.spec.extension.at_most_once {
            self.protect(push.run, push.execution, Protection::JobOption);
        }
        let active = machine.tables().active_run(push.run).expect("memory");
        let mut stored = read(machine, active.and_then(|active| active.extension.store));
        // An SDK reads the checkpoints only if the push announces them.
        if !push.has_checkpoints {
            stored.checkpoints.clear();
        }
        history.counts.add(RareEvent::ResumedAfterLoss, u64::from(push.has_checkpoints && push.reclaims > 0));
        self.compare(push.run, &stored, history)
    }

    fn compare(
        &mut self,
        run: RunId,
        stored: &StoreContents,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        let mut empty = StoreModel::default();
        let model = if self.creators.contains_key(&run) { self.store(run) } else { &mut empty };
        model.compare(stored, &mut history.counts).map_err(|failure| format!("run {run}: {failure}"))
    }

    fn store(&mut self, run: RunId) -> &mut StoreModel {
        self.stores.entry(*self.creators.entry(run).or_insert(run)).or_default()
    }
}

fn read(machine: &StateMachine, store: Option<StoreId>) -> StoreContents {
    let tables = machine.tables();
    store.map_or_else(StoreContents::default, |id| StoreContents {
        checkpoints: tables.checkpoints(id).expect("memory"),
        inbox: tables.unread_signals(id).expect("memory"),
    })
}
