//! The checkpoints, signals and at-most-once jobs of both simulations.
//!
//! This file has the clients'
//! requests, `job_code` makes the calls of running jobs, and `checker` compares the log and the tables with a model.

mod checker;
#[cfg(test)]
mod checker_tests;
mod job_code;
mod store_model;

use std::sync::Arc;

use raftsman_domain::{RunId, Schedule};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::checkpoint::Signal;
use raftsman_state_machine::schema::command::{JobRef, RequestKey, Retry, RetryFrom, RetryTarget, Submit};

use super::jobs;
use super::tracker::Ms;
use super::workload::Environment;

pub(super) use checker::CheckpointChecker;
pub(super) use job_code::RunningJob;

/// In the state machine simulation, the seeds from this one on run checkpoints, signals and at-most-once jobs.
#[cfg(test)]
pub(super) const FIRST_SEED: u64 = 1 << 34;
/// The first name is listed more often, so that its signals queue up.
const SIGNALS: [&str; 3] = ["packed", "packed", "paid"];

impl dyn Environment + '_ {
    /// Signals a run and often submits a job.
    pub(super) fn submit_resumable(&mut self) {
        if let Some(run) = self.recent_run() {
            for _ in 0..self.rng().between(1, 3) {
                let (delay, name) = (self.rng().between(1, 100), *self.rng().pick(&SIGNALS));
                self.signal_after(delay, run, name);
            }
        }
        // Each of these jobs needs many more log entries than a plain one.
        if self.rng().percent(40) {
            return;
        }
        let now = self.true_time();
        let mut spec = jobs::spec(self.rng(), now);
        if spec.is_periodic() && self.rng().percent(70) {
            spec.schedule = Schedule::RealTime;
        }
        if self.rng().percent(25) {
            (spec.extension.at_most_once, spec.retry.retries_max) = (true, 0);
        }
        let jobs = vec![Arc::new(spec)];
        self.request_after(2, |request| Command::Submit(Submit::new(request, jobs)));
    }

    /// The request names a run, because the checker must know whose checkpoints the retry continues.
    pub(super) fn retry_resumable(&mut self) {
        let Some(run) = self.recent_run() else { return };
        let from = if self.rng().percent(25) { RetryFrom::Start } else { RetryFrom::Failure };
        let (delay, target) = (self.rng().between(2, 4_000), RetryTarget::Run(run));
        self.request_after(delay, |request| {
            Command::Retry(Retry { request, target, reason: String::new(), from })
        });
    }

    /// Sends the signals that the model says are missing. A run that slept through its signal gets no second one, so
    /// the simulation does not drain.
    pub(super) fn send_awaited_signals(&mut self) {
        for (run, name) in self.workload().checkpoint_checker.awaited_signals() {
            if self.is_active(run) {
                self.signal_after(1, run, &name);
            }
        }
    }

    fn recent_run(&mut self) -> Option<RunId> {
        let age = self.rng().below(12);
        self.history().executions.values().nth_back(age).map(|execution| execution.run)
    }

    fn signal_after(&mut self, delay: Ms, run: RunId, name: &str) {
        let (job, number) = (JobRef::Id(run.job), self.rng().percent(80).then_some(run.number));
        let (name, payload) = (name.to_owned(), self.rng().next().to_string().into());
        self.request_after(delay, |request| {
            Command::Signal(Box::new(Signal { request, job, number, name, payload }))
        });
    }

    fn request_after(&mut self, delay: Ms, command: impl FnOnce(RequestKey) -> Command) {
        let request = self.request_key();
        let has_key = request != RequestKey::None;
        self.schedule_call(delay, command(request), has_key);
    }
}
