//! Generates submits that take the task key of a cancelled job, which the other commands rarely do by chance.

use std::sync::Arc;

use raftsman_domain::{JobSpec, OnConflict};

use super::{Mix, SEED_FIRST, Setup, Simulation, run_seed};
use crate::Command;
use crate::schema::command::{RequestKey, Submit};
use crate::tests::helpers::cancel;

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_resubmissions() {
    let mut awaited = 0;
    for seed in SEED_FIRST..SEED_FIRST + 8 {
        println!("seed {seed}");
        let coverage = run_seed(seed, Setup::newest(Mix::Resubmissions)).model.coverage;
        awaited += coverage.get("cancelled run awaited").copied().unwrap_or_default();
    }
    assert!(awaited >= 20, "only {awaited} runs have waited for a cancelled one");
}

impl Simulation {
    /// Cancels the job of a recent execution, and submits another job with its task key.
    pub(super) fn resubmission(&mut self) -> Vec<Command> {
        let recent = &self.executions[self.executions.len().saturating_sub(3)..];
        let job = self.rng.pick(recent).and_then(|(_, run)| Some((run.job, self.model.jobs.get(&run.job)?)));
        let Some((job, old)) = job.map(|(id, job)| (id, Arc::clone(&job.spec))) else {
            return self.commands();
        };
        let (node_group, task_id) = (old.node_group.clone(), old.task_id.clone());
        let spec = JobSpec { node_group, task_id, on_conflict: OnConflict::Ignore, ..self.spec() };
        let submit = Submit::new(RequestKey::None, vec![Arc::new(spec)]);
        vec![cancel(job), Command::Submit(submit), Command::Tick, self.dispatch()]
    }
}
