//! Runs the differential test with many retries, dismissals and unchanged replacements.

use std::sync::Arc;

use raftsman_domain::{JobSpec, Millis, OnConflict, RunId};

use super::{EXPIRES, Mix, Setup, Simulation, run_seeds};
use crate::schema::command::{
    Command, Dismiss, Reclaim, ReclaimReason, Retry, RetryFrom, RetryTarget, RunRef, SetLimits, Submit,
};
use crate::schema::row::FinalState;
use crate::tests::model::State;

const REQUIRED_CASES: &[(&str, u64)] = &[
    ("unchanged", 30),
    ("resolved run skipped", 30),
    ("retry queued", 30),
    ("queued retry started", 10),
    ("several retries after the schedule", 10),
    ("retry withdrawn", 10),
    ("dismissed", 30),
    ("dead run protected", 30),
    ("dead run released", 30),
    ("purge plan used", 10),
];

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_retries_and_dead_runs() {
    run_seeds(|_| Setup::newest(Mix::Retries), REQUIRED_CASES);
}

impl Simulation {
    pub(super) fn retry_commands(&mut self) -> Vec<Command> {
        match self.rng.below(16) {
            0..=3 => {
                let reclaim = Reclaim { executions: self.some_executions(), reason: ReclaimReason::TimedOut };
                vec![Command::Reclaim(reclaim), self.dispatch()]
            }
            4..=7 => {
                let run = self.ended_run();
                let next = RunId { number: run.number + 1, ..run };
                let retries = [RetryTarget::Unresolved(run), RetryTarget::Run(next)];
                let retry = |target| {
                    Command::Retry(Retry {
                        request: self.request(),
                        target,
                        reason: String::new(),
                        from: RetryFrom::Failure,
                    })
                };
                retries.map(retry).into()
            }
            8 | 9 => {
                let by_job = self.rng.one_in(4);
                let run =
                    if by_job { RunRef::LastDead(self.job_ref()) } else { RunRef::Id(self.ended_run()) };
                vec![Command::Dismiss(Dismiss { request: self.request(), run, reason: String::new() })]
            }
            10 | 11 => {
                let id = self.job();
                let same = self.model.jobs.get(&id).map(|job| JobSpec::clone(&job.spec));
                let jobs = same.map(|spec| Arc::new(JobSpec { on_conflict: OnConflict::Replace, ..spec }));
                vec![Command::Submit(Submit::new(self.request(), Vec::from_iter(jobs)))]
            }
            12 => {
                let mut limits = self.model.limits;
                limits.finished_kept = Millis::new(self.rng.choose(&[5000, 60_000]));
                limits.extension.dead_kept = Millis::new(self.rng.choose(&[20_000, 300_000]));
                vec![Command::SetLimits(SetLimits { limits, expected: None })]
            }
            13 => vec![Command::Expire; EXPIRES],
            _ => vec![self.complete(), self.dispatch()],
        }
    }

    /// Picks a finished run, usually a dead one.
    fn ended_run(&mut self) -> RunId {
        let is_any = self.rng.one_in(4);
        let mut ended = Vec::new();
        for (job, it) in &self.model.jobs {
            let wanted = |state: &State| matches!(state, State::Ended(final_state, _) if is_any || *final_state == FinalState::Dead);
            let runs = it.runs.iter().filter(|(_, run)| wanted(&run.state));
            ended.extend(runs.map(|(number, _)| RunId { job: *job, number: *number }));
        }
        self.rng.pick(&ended).unwrap_or_default()
    }
}
