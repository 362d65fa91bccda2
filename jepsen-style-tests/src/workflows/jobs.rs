//! Turns a plan into the job that a client submits.

use bytes::Bytes;
use raftsman::protocol::pb;
use raftsman::protocol::pb::job::{Schedule, Sharding};
use raftsman::protocol::pb::step::FanOut;

use super::job_set::{Definition, Member};
use super::plan::{DagStep, LEAVES, MAPPER, PRODUCER, Plan, REDUCER, When, Work, step_name};
use super::runner::{Behavior, STEP_KIND};
use crate::generator::spec::{GROUP, duration_ms};

/// Returns `None` for a script or a job set, which has several jobs.
pub(super) fn job(task: &str, plan: &Plan) -> Option<pb::Job> {
    let root = pb::Job {
        task_id: task.into(),
        node_group: GROUP.into(),
        content_type: "application/json".into(),
        payload: payload(&Behavior::Work(Work { ms: 60, ..Work::default() })),
        ..pb::Job::default()
    };
    Some(match plan {
        Plan::Gate { .. } | Plan::Calendar { .. } | Plan::JobSet(_) => return None,
        Plan::Dag(steps) => {
            let steps = steps.iter().enumerate().map(|(position, planned)| dag_step(position, planned));
            pb::Job { steps: steps.collect(), ..root }
        }
        &Plan::Fanout { producers, items, parallel, kills_tasktracker } => {
            let producer = pb::Step {
                payload: Some(payload(&Behavior::Produce { items, kills_tasktracker })),
                fan_out: shards(producers),
                ..step(PRODUCER, &[])
            };
            let mapper = pb::Step {
                fan_out: Some(FanOut::ItemsFrom(PRODUCER.into())),
                parallel: Some(parallel.cast_signed()),
                ..step(MAPPER, &[])
            };
            let reducer =
                pb::Step { payload: Some(payload(&Behavior::Reduce)), ..step(REDUCER, &[PRODUCER, MAPPER]) };
            pb::Job { steps: vec![producer, mapper, reducer], ..root }
        }
        Plan::Tree { branches, .. } => {
            let branch = pb::Step {
                name: "branch".into(),
                fan_out: shards(*branches),
                parallel: Some(2),
                steps: vec![
                    pb::Step { fan_out: shards(LEAVES), ..step("leaf", &[]) },
                    step("join", &["leaf"]),
                ],
                ..pb::Step::default()
            };
            // After a cancel, not even this step may start.
            let cleanup = pb::Step { when: pb::When::Always.into(), ..step("cleanup", &["branch"]) };
            pb::Job { steps: vec![branch, cleanup], ..root }
        }
        Plan::Program(program) => {
            let retry = (!program.has_job_option()).then(retry_policy);
            let root = pb::Job {
                payload: payload(&Behavior::Program(program.clone())),
                at_most_once: program.has_job_option().then_some(true),
                ..root
            };
            match program.is_step {
                true => pb::Job { steps: vec![pb::Step { retry, ..step("program", &[]) }], ..root },
                false => pb::Job { kind: STEP_KIND.into(), retry, ..root },
            }
        }
        Plan::Routes { shards, labels, is_sticky } => pb::Job {
            kind: STEP_KIND.into(),
            retry: Some(retry_policy()),
            sharding: Some(
                shards.map_or(Sharding::Broadcast(true), |count| Sharding::Shards(count.cast_signed())),
            ),
            labels: labels.clone(),
            sticky_key: if *is_sticky { task.to_owned() } else { String::new() },
            ..root
        },
    })
}

/// Returns the job that a definition of a job set stands for.
pub(super) fn set_member(set: &str, definition: &Definition) -> pb::Job {
    let &Definition { member, version, period_ms, count } = definition;
    let job = pb::Job {
        task_id: member.task_id(set),
        node_group: GROUP.into(),
        kind: STEP_KIND.into(),
        content_type: "application/json".into(),
        payload: payload(&Behavior::Scheduled { version }),
        ..pb::Job::default()
    };
    match member {
        Member::Once => job,
        Member::Cron => {
            let (expression, time_zone) = (format!("*/{} * * * * ?", period_ms / 1_000), "UTC".into());
            without_skips(
                job,
                Schedule::Cron(pb::CronSchedule { expression, time_zone, ..Default::default() }),
            )
        }
        Member::Counted => {
            let (interval, count) = (Some(duration_ms(period_ms.into())), Some(count.into()));
            without_skips(job, Schedule::Repeat(pb::RepeatSchedule { interval, count, ..Default::default() }))
        }
    }
}

/// Gives a job a schedule of which it skips no occurrence, however late it is.
pub(super) fn without_skips(job: pb::Job, schedule: Schedule) -> pb::Job {
    pb::Job {
        schedule: Some(schedule),
        rely_on_previous_cycle: Some(false),
        misfire: Some(pb::MisfirePolicy { policy: Some(pb::misfire_policy::Policy::CatchUp(1_000)) }),
        ..job
    }
}

fn dag_step(position: usize, planned: &DagStep) -> pb::Step {
    let when = match planned.when {
        When::Success => pb::When::Success,
        When::Failure => pb::When::Failure,
        When::Always => pb::When::Always,
    };
    pb::Step {
        payload: Some(payload(&Behavior::Work(planned.work))),
        after: planned.after.iter().copied().map(step_name).collect(),
        when: when.into(),
        fan_out: shards(planned.children),
        tolerate: planned.tolerate.cast_signed(),
        ..step(&step_name(position), &[])
    }
}

/// Returns a step with one child, which inherits the payload of the workflow.
fn step(name: &str, after: &[&str]) -> pb::Step {
    pb::Step {
        name: name.into(),
        kind: STEP_KIND.into(),
        after: after.iter().map(|&name| name.to_owned()).collect(),
        retry: Some(retry_policy()),
        ..pb::Step::default()
    }
}

fn shards(count: u32) -> Option<FanOut> {
    (count > 1).then_some(FanOut::Shards(count.cast_signed()))
}

/// Allows enough retries that only a planned failure can end a child without success.
fn retry_policy() -> pb::RetryPolicy {
    pb::RetryPolicy { retries_max: 100, backoff: Some(pb::retry_policy::Backoff::Fixed(duration_ms(50))) }
}

fn payload(behavior: &Behavior) -> Bytes {
    serde_json::to_vec(behavior).expect("a behavior is valid JSON").into()
}
