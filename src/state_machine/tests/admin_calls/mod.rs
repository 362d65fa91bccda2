//! Tests of bulk requests, of pauses, of cancelling a node group's waiting jobs, and of reading a log.

mod bulk;
mod cancel_waiting;
mod log_costs;
mod new_lines;
mod pauses;

use raftsman_domain::{JobSpec, Millis, RepeatSchedule, RunId, Schedule};

use super::helpers::plain_job;
use crate::Command;
use crate::schema::command::{RequestKey, Retry, RetryFrom, RetryTarget};

/// A schedule whose runs may overlap.
fn every_second(task: &str) -> JobSpec {
    let schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(1), count: None, first: None });
    JobSpec { schedule, rely_on_previous_cycle: false, ..plain_job(task) }
}

fn retry(run: RunId) -> Command {
    Command::Retry(Retry {
        request: RequestKey::None,
        target: RetryTarget::Run(run),
        reason: String::new(),
        from: RetryFrom::Failure,
    })
}
