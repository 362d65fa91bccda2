//! Runs the differential test with failure handlers and with jobs that limit their own reclaims.

use raftsman_domain::{Action, JobSpec, Kind, RunId};

use super::{Mix, Rng, Setup, Simulation, run_seed, run_seeds};
use crate::schema::command::{Complete, RequestKey, Retry, RetryFrom, RetryTarget};
use crate::{Command, ReadRows};

pub(super) const HANDLER_KIND: &str = "failed";

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_failure_handlers() {
    let required = [
        ("handler of a permanent failure", 20),
        ("handler of exhausted retries", 20),
        ("handler of a lost worker", 20),
        ("handler of a timeout", 10),
        ("handler of a termination", 3),
        ("handler of a missed deadline", 20),
        ("handler cancelled", 10),
    ];
    run_seeds(|_| Setup::newest(Mix::FailureHandlers), &required);
}

/// A sample of the slow test for the quick suite.
#[test]
fn machine_model_and_disk_agree_on_failure_handlers_in_one_seed() {
    let simulation = run_seed(super::SEED_FIRST, Setup::newest(Mix::FailureHandlers));
    assert!(simulation.model.coverage.keys().any(|case| case.starts_with("handler of")));
}

pub(super) fn add_fields(rng: &mut Rng, spec: &mut JobSpec) {
    spec.extension.failure_handler = (!rng.one_in(3)).then(|| Kind::new(HANDLER_KIND).unwrap());
    spec.extension.reclaims_max = rng.choose(&[None, None, Some(0), Some(1), Some(9)]);
}

impl Simulation {
    /// Lets an executing retry succeed or, if there is none, retries a run whose handler is active.
    pub(super) fn successful_retry(&mut self) -> Vec<Command> {
        let tables = self.memory.machine.tables();
        let is_retry = |run: RunId| {
            tables.active_run(run).unwrap().is_some_and(|live| live.manual && live.execution().is_some())
        };
        if let Some(&(execution, run)) = self.executions.iter().rfind(|(_, run)| is_retry(*run)) {
            let outcome = raftsman_domain::Outcome {
                action: Action::ExecuteSuccess,
                result: Default::default(),
                error: String::new(),
                retry_after: None,
            };
            let result = crate::schema::command::Completion {
                execution,
                run,
                outcome,
                resent: false,
                extension: Default::default(),
            };
            return vec![Command::Complete(Complete { results: vec![result] })];
        }
        let active = self.model.jobs.values().filter(|job| job.is_active());
        let failed = Vec::from_iter(active.filter_map(|job| Some(job.spec.extension.failure.as_ref()?.run)));
        let target = RetryTarget::Run(self.rng.pick(&failed).unwrap_or_default());
        vec![
            Command::Retry(Retry {
                target,
                request: RequestKey::None,
                reason: String::new(),
                from: RetryFrom::Failure,
            }),
            self.dispatch(),
        ]
    }
}
