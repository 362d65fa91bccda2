//! The duration of a run with steps in its job's summary.

use raftsman_domain::{Action, Children, FanOut, JobSpec, Millis, SpawnTarget};

use super::{job, step, workflow};
use crate::fixture::Fixture;
use crate::schema::level::{NEWEST, SCHEDULE_SETS};
use crate::tests::helpers::{operation, plain_job};
use crate::{Command, ReadRows};

/// Runs the job once. Each execution takes two seconds, and one that may return a step does so.
fn duration_of(spec: JobSpec, level: u32) -> Option<Millis> {
    let mut it = Fixture::with_tracker_at(level);
    let id = it.submit(spec.into_on_demand()).job;
    it.run(Command::trigger(operation(id)));
    while let Some(push) = it.dispatch().pop() {
        if push.spec.extension.parent.is_none() {
            it.emit(&push, 0..0, Some(workflow(vec![step("next", &[])])));
        }
        it.wait(2);
        it.complete(&push, Action::ExecuteSuccess);
    }
    it.machine.tables().run_summary(id).unwrap().unwrap().recent[0].duration
}

#[test]
fn a_run_with_steps_lasts_until_its_last_step_ends() {
    let (mut sharded, mut spawning) = (plain_job("sharded"), plain_job("spawning"));
    sharded.extension.sharding = Some(Box::new(FanOut { parallel: 1, ..FanOut::of(Children::Shards(2)) }));
    spawning.extension.may_spawn = vec![SpawnTarget { kind: "next".parse().unwrap(), node_group: None }];
    let chain = job(vec![step("first", &[]), step("next", &["first"])]);
    for (spec, before_upgrade) in [(chain, None), (sharded, None), (spawning, Some(Millis::from_secs(2)))] {
        assert_eq!(duration_of(spec.clone(), NEWEST), Some(Millis::from_secs(4)));
        assert_eq!(duration_of(spec, SCHEDULE_SETS), before_upgrade);
    }
}
