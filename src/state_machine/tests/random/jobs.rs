//! Generates the commands that submit, update and control jobs and their runs.

use std::sync::Arc;

use raftsman_domain::http_request::HTTP_KIND;
use raftsman_domain::{
    Backoff, CronSchedule, DstRule, JobId, JobPatch, JobSpec, Kind, Millis, MisfirePolicy, OnConflict,
    RepeatSchedule, RetryPolicy, RunId, Schedule, SchedulePatch, TaskId, Timestamp,
};

use super::{Mix, Simulation, group};
use crate::schema::command::{
    Cancel, CancelWaiting, Command, JobOperation, JobRef, Retry, RetryTarget, Submit, Terminate, Update,
};
use crate::schema::command::{CancelJobs, RetryFrom};
use crate::schema::level::V0_1_3;

impl Simulation {
    pub(super) fn submit(&mut self) -> Command {
        let jobs = (0..=self.rng.below(3)).map(|_| Arc::new(self.spec())).collect();
        let rejected = (0..3).filter(|_| self.rng.one_in(9)).collect();
        Command::Submit(Submit { request: self.request(), jobs, rejected, outbox: None })
    }

    pub(super) fn spec(&mut self) -> JobSpec {
        let rng = &mut self.rng;
        let task = TaskId::new(format!("t{}", rng.below(12))).unwrap();
        let mut spec = JobSpec::new(group(rng), task, Kind::new(rng.choose(&["a", HTTP_KIND])).unwrap());
        let at = Timestamp::from_millis(self.at);
        spec.schedule = match rng.below(10) {
            0..=3 => Schedule::RealTime,
            4 | 5 => Schedule::TriggerTime(at + Millis::new(rng.below(20_000))),
            6 | 7 => Schedule::Cron(CronSchedule {
                expression: "*".into(),
                time_zone: "UTC".into(),
                dst: DstRule::Auto,
            }),
            _ => Schedule::Repeat(RepeatSchedule {
                interval: Millis::new(300 + rng.below(3000)),
                count: rng.one_in(2).then(|| 1 + rng.below(6)),
                first: rng.one_in(3).then(|| at + Millis::new(rng.below(12_000)) - Millis::new(3000)),
            }),
        };
        spec.priority = rng.choose(&[1, 100, 100, 200]);
        let backoff = Backoff::Fixed(Millis::new(rng.below(3000)));
        spec.retry = RetryPolicy { retries_max: rng.choose(&[0, 1, 2, 9]), backoff };
        spec.start_deadline = rng.one_in(4).then(|| Millis::new(rng.choose(&[300, 5000])));
        spec.rely_on_previous_cycle = rng.one_in(2);
        spec.misfire_after = Millis::new(rng.choose(&[1000, 5000, 60_000]));
        spec.misfire =
            rng.choose(&[MisfirePolicy::RunOnceLate, MisfirePolicy::Skip, MisfirePolicy::CatchUp(3)]);
        spec.on_conflict = rng.choose(&[OnConflict::Ignore, OnConflict::Replace, OnConflict::Reject]);
        spec.submit_node_group = rng.one_in(2).then(|| group(rng));
        spec.need_feedback = spec.submit_node_group.is_some() && !rng.one_in(4);
        if self.setup.mix >= Mix::FailureHandlers {
            super::failure_handlers::add_fields(rng, &mut spec);
        }
        spec
    }

    /// Generates an update from some fields of another random job, usually of the same type.
    pub(super) fn update(&mut self) -> Command {
        let request = self.request();
        let active = self.model.jobs.iter().filter(|(_, job)| job.is_active()).map(|(id, _)| *id);
        let active: Vec<JobId> = active.collect();
        let job = match self.rng.one_in(5) {
            true => self.job(),
            false => self.rng.pick(&active).unwrap_or_default(),
        };
        let current = self.model.jobs.get(&job).map(|job| (Arc::clone(&job.spec), job.revision));
        let mut other = self.spec();
        for _ in 0..9 {
            if current.as_ref().is_none_or(|(spec, _)| spec.job_type() == other.job_type()) {
                break;
            }
            other = self.spec();
        }
        let rng = &mut self.rng;
        let schedule = match other.schedule {
            Schedule::RealTime => SchedulePatch::RealTime,
            Schedule::TriggerTime(at) => SchedulePatch::TriggerTime(at),
            Schedule::Cron(_) => {
                let expression = Some(format!("* {}", rng.below(3)));
                SchedulePatch::Cron { expression, time_zone: None, dst: None }
            }
            Schedule::Repeat(it) => SchedulePatch::Repeat {
                interval: rng.one_in(2).then_some(it.interval),
                count: rng.one_in(2).then_some(it.count),
                first: rng.one_in(3).then_some(it.first),
            },
        };
        let sets_feedback = rng.one_in(3);
        let patch = JobPatch {
            node_group: rng.one_in(2).then_some(other.node_group),
            kind: rng.one_in(3).then_some(other.kind),
            priority: rng.one_in(2).then_some(other.priority),
            schedule: rng.one_in(2).then_some(schedule),
            retries_max: rng.one_in(3).then_some(other.retry.retries_max),
            start_deadline: rng.one_in(3).then_some(other.start_deadline),
            rely_on_previous_cycle: rng.one_in(3).then_some(other.rely_on_previous_cycle),
            misfire: rng.one_in(4).then_some(other.misfire),
            misfire_after: rng.one_in(4).then_some(other.misfire_after),
            need_feedback: sets_feedback.then_some(other.need_feedback),
            submit_node_group: sets_feedback.then_some(other.submit_node_group),
            ..JobPatch::default()
        };
        let invalid_timeout = rng.one_in(20).then_some(Some(Millis::ZERO));
        let mut patch = JobPatch { run_timeout: invalid_timeout, ..patch };
        if self.setup.mix >= Mix::FailureHandlers && rng.one_in(3) {
            patch.extension.failure_handler = Some(other.extension.failure_handler.clone());
            patch.extension.reclaims_max = Some(other.extension.reclaims_max);
        }
        let expected_revision = match (current, rng.below(4)) {
            (Some((_, revision)), 0) => revision,
            (_, 1) => rng.below(4) as u32,
            _ => 0,
        };
        let patch = (!rng.one_in(30)).then(|| Box::new(patch));
        let job = match self.rng.one_in(5) {
            true => self.job_by_key(),
            false => JobRef::Id(job),
        };
        Command::Update(Update { request, job, expected_revision, patch, reason: String::new() })
    }

    fn job_by_key(&mut self) -> JobRef {
        let task = TaskId::new(format!("t{}", self.rng.below(12))).unwrap();
        JobRef::Key(group(&mut self.rng), task)
    }

    pub(super) fn job_ref(&mut self) -> JobRef {
        let task = TaskId::new(format!("t{}", self.rng.below(12))).unwrap();
        match self.rng.one_in(2) {
            true => JobRef::Id(self.job()),
            false => JobRef::Key(group(&mut self.rng), task),
        }
    }

    pub(super) fn on_job(&mut self) -> JobOperation {
        let (request, job) = (self.request(), self.job_ref());
        let expected_revision = self.rng.choose(&[0, 0, 0, 0, 1, 2]);
        JobOperation { request, job, expected_revision, reason: String::new() }
    }

    /// Generates a resume, usually of a suspended job, so that the command gets past its state check.
    pub(super) fn resume(&mut self) -> Command {
        let suspended: Vec<JobId> =
            self.model.jobs.iter().filter(|(_, job)| job.suspended).map(|(id, _)| *id).collect();
        let mut operation = self.on_job();
        if let Some(job) = self.rng.pick(&suspended).filter(|_| !self.rng.one_in(4)) {
            operation.job = JobRef::Id(job);
        }
        Command::Resume(operation)
    }

    pub(super) fn cancel(&mut self) -> Command {
        if self.setup.mix >= Mix::JobSets && self.level >= V0_1_3 && self.rng.one_in(3) {
            if self.rng.one_in(2) {
                let (request, jobs) = (self.request(), (0..4).map(|_| self.job()).collect());
                let scope = raftsman_domain::Scope::default();
                return Command::CancelJobs(CancelJobs { request, jobs, scope, reason: String::new() });
            }
            // The runs are in any state and group, as if they had changed since the sweep read them.
            let runs = (0..4).map(|_| RunId { job: self.job(), number: self.rng.below(2) }).collect();
            let (node_group, began) = (group(&mut self.rng), self.model.now + Millis::from_secs(1 << 30));
            return Command::CancelWaiting(CancelWaiting {
                node_group,
                runs,
                began,
                next: None,
                reason: String::new(),
            });
        }
        let (request, job) = (self.request(), self.job_ref());
        Command::Cancel(Cancel { request, job, reason: String::new(), rejects_approval: false })
    }

    pub(super) fn job(&mut self) -> JobId {
        let jobs: Vec<JobId> = self.model.jobs.keys().copied().collect();
        self.rng.pick(&jobs).unwrap_or_default()
    }

    pub(super) fn run(&mut self) -> RunId {
        let job = self.job();
        RunId { job, number: self.rng.below(4) }
    }

    pub(super) fn terminate(&mut self) -> Command {
        let run = if self.rng.one_in(3) { self.run() } else { self.execution().1 };
        Command::Terminate(Terminate { request: self.request(), run, reason: String::new(), cleanup: false })
    }

    pub(super) fn retry(&mut self) -> Command {
        let target = match self.rng.one_in(5) {
            true => RetryTarget::LastDead(self.job_ref()),
            false => RetryTarget::Run(self.run()),
        };
        Command::Retry(Retry {
            target,
            request: self.request(),
            reason: String::new(),
            from: RetryFrom::Failure,
        })
    }
}
