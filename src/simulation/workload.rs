//! The workloads that both simulations run, and their checks.
//!
//! `workflows`, `gates` and `checkpoints` generate requests through [`Environment`], so they do not know which simulation
//! delivers them.

use std::collections::BTreeMap;

use raftsman_domain::{ExecutionId, RunId, Timestamp};
use raftsman_state_machine::schema::command::RequestKey;
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::{Applied, Command, LogEntry, StateMachine};

use super::checkpoints::{CheckpointChecker, RunningJob};
use super::gates::{BreakerChecker, StartChecker};
use super::history::{CheckFailure, History};
use super::rng::Rng;
use super::tracker::{Ms, Tracker};
use super::{failure_handlers, guarantees, workflows};

/// The jobs that the clients of a seed submit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum WorkloadKind {
    #[default]
    Plain,
    Workflows,
    /// Gated, debounced and calendar jobs.
    Gates,
    /// Jobs that write checkpoints, receive signals or run at most once.
    Checkpoints,
}

#[derive(Debug, Default)]
pub(super) struct Workload {
    pub(super) kind: WorkloadKind,
    pub(super) start_checker: StartChecker,
    pub(super) breaker_checker: BreakerChecker,
    pub(super) checkpoint_checker: CheckpointChecker,
    /// The jobs that wait for the reply to a checkpoint call, by the number of the call. Such a call is never given up.
    pub(super) calling_jobs: BTreeMap<u64, RunningJob>,
}

impl Workload {
    pub(super) fn new(kind: WorkloadKind) -> Workload {
        Workload { kind, ..Workload::default() }
    }

    /// Checks the entry that `machine` has just applied, and adds it to the history.
    pub(super) fn check_entry(
        &mut self,
        (entry, applied): (&LogEntry, &Applied),
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        let index = applied.index;
        // A node of an older release could not apply such a command.
        if let Some(command) = entry.commands.iter().find(|command| command.level() > machine.feature_level())
        {
            return Err(format!("at {index}: {command:?} needs feature level {}", command.level()));
        }
        history.entry(entry, applied)?;
        let checked = match self.kind {
            WorkloadKind::Plain => failure_handlers::check_entry(applied, machine, history),
            WorkloadKind::Workflows => Ok(()),
            WorkloadKind::Gates => self
                .start_checker
                .entry((entry, applied), machine, history)
                .and_then(|()| self.breaker_checker.entry((entry, applied), machine, history)),
            WorkloadKind::Checkpoints => self.checkpoint_checker.entry((entry, applied), machine, history),
        };
        checked.map_err(|failure| format!("at {index}: {failure}"))
    }

    /// Checks the tables after all runs have ended.
    pub(super) fn check_end(
        &mut self,
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        match self.kind {
            WorkloadKind::Plain | WorkloadKind::Gates => guarantees::check(history, machine),
            WorkloadKind::Workflows => workflows::check(history, machine),
            WorkloadKind::Checkpoints => {
                self.checkpoint_checker.end(machine, history)?;
                guarantees::check(history, machine)
            }
        }
    }
}

/// What user code does next. A frozen TaskTracker delays it.
#[derive(Debug)]
pub(super) enum JobEvent {
    /// The code continues after a checkpoint call.
    Continues(RunningJob),
    /// The code returns a random result, or raises an exception if it is `interrupted`.
    Ends { start: u64, execution: ExecutionId, interrupted: bool },
}

/// A simulation, as its workload sees it.
pub(super) trait Environment {
    fn rng(&mut self) -> &mut Rng;
    fn workload(&mut self) -> &mut Workload;
    fn history(&self) -> &History;
    fn tracker(&self, number: usize) -> &Tracker;
    fn true_time(&self) -> Timestamp;
    fn is_healing(&self) -> bool;
    fn is_active(&self, run: RunId) -> bool;
    fn request_key(&mut self) -> RequestKey;
    /// Sends a command after `delay`, and returns the number of the call. Only a call with a key is sent again.
    fn schedule_call(&mut self, delay: Ms, command: Command, has_key: bool) -> u64;
    fn schedule_job_event(&mut self, delay: Ms, tracker: usize, event: JobEvent);

    /// Gives access to the workload's requests.
    fn requests(&mut self) -> &mut dyn Environment
    where
        Self: Sized,
    {
        self
    }
}

impl dyn Environment + '_ {
    /// Starts the user code of an execution. Unless it makes checkpoint calls, it ends after `duration`.
    pub(super) fn start_job(
        &mut self,
        tracker: usize,
        push: &Push,
        duration: Ms,
    ) -> Result<(), CheckFailure> {
        match self.workload().kind {
            WorkloadKind::Checkpoints => return self.begin_job_code(tracker, push),
            WorkloadKind::Workflows => self.emit(push),
            WorkloadKind::Plain | WorkloadKind::Gates => {}
        }
        let (start, execution) = (self.tracker(tracker).start, push.execution);
        self.schedule_job_event(duration, tracker, JobEvent::Ends { start, execution, interrupted: false });
        Ok(())
    }

    /// Releases the work that waits for a person, so that the cluster can drain.
    pub(super) fn release_waiting_work(&mut self) {
        match self.workload().kind {
            WorkloadKind::Gates => self.reopen_gates(),
            WorkloadKind::Checkpoints => self.send_awaited_signals(),
            WorkloadKind::Plain | WorkloadKind::Workflows => {}
        }
    }
}
