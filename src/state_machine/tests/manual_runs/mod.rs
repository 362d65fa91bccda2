//! Tests of runs that no schedule starts: those of on-demand jobs and of backfills.

mod backfills;
mod on_demand;

use raftsman_domain::{JobId, JobPatch, JobSpec, Millis, RepeatSchedule, Schedule};

use super::workflows::{Fixture, plain_job};
use crate::schema::command::{JobRef, RaiseLevel, RequestKey, Update};
use crate::schema::reply::UpdateReply;
use crate::{Command, Reply};

pub(super) fn at_level(to: u32) -> Fixture {
    let mut it = Fixture::new();
    it.run(Command::RaiseLevel(RaiseLevel { to }));
    it
}

fn every_minute(task: &str) -> JobSpec {
    let repeat = RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None };
    JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job(task) }
}

pub(super) fn update(it: &mut Fixture, job: JobId, patch: JobPatch) {
    let reply = it.run(Command::Update(Update {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        patch: Some(Box::new(patch)),
        reason: String::new(),
    }));
    assert!(matches!(reply, Reply::Updated(UpdateReply::Updated(..))), "{reply:?}");
}
