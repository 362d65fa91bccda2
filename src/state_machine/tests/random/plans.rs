//! Generates the plans of cron jobs, in place of the leader's calendar.

use raftsman_domain::{JobId, Millis, MisfirePolicy, Timestamp};

use super::Simulation;
use crate::schema::command::{Command, JobPlan, Plan, SkippedRange};

/// The interval between the occurrences of every cron job, in milliseconds.
const PERIOD: u64 = 700;

impl Simulation {
    /// Generates the plans that the leader's calendar would compute for jobs that need one. Some are made
    /// invalid on purpose.
    pub(super) fn plan(&mut self) -> Command {
        let needs: Vec<JobId> = self.memory.machine.tables().indexes().needs_plan().collect();
        let jobs = (0..=self.rng.below(3)).filter_map(|_| {
            let job = self.rng.pick(&needs)?;
            let mut plan = self.job_plan(job)?;
            match self.rng.below(20) {
                0 => plan.revision += 1,
                1 => plan.after = plan.after + Millis::new(1),
                2 => plan.scheduled_times.reverse(),
                3 => plan.skipped = Some(SkippedRange { first: plan.after, last: plan.after, count: 1 }),
                4 => {
                    plan.skipped =
                        plan.scheduled_times.last().map(|at| SkippedRange { first: *at, last: *at, count: 1 })
                }
                5 => plan.resumed = Some(Timestamp::from_millis(self.at)),
                6 => plan.suspended = None,
                _ => {}
            }
            Some(plan)
        });
        Command::Plan(Plan { jobs: jobs.collect() })
    }

    fn job_plan(&mut self, id: JobId) -> Option<JobPlan> {
        let job = self.model.jobs.get(&id)?;
        let (after, resumed) = (job.recurrence.as_ref()?.planned_until(), job.recurrence.as_ref()?.resumed);
        let (now, spec) = (self.model.now, &job.spec);
        let from = resumed.map_or(after, |resumed| resumed.max(after));
        let suspended = (after.as_millis() / PERIOD + 1)..=(from.as_millis() / PERIOD);
        let suspended = (!suspended.is_empty()).then(|| SkippedRange {
            first: Timestamp::from_millis(suspended.start() * PERIOD),
            last: Timestamp::from_millis(suspended.end() * PERIOD),
            count: suspended.end() - suspended.start() + 1,
        });
        let first = from.as_millis() / PERIOD + 1;
        let last = now.as_millis() / PERIOD + 2 + self.rng.below(5);
        let mut scheduled_times: Vec<Timestamp> =
            (first..=last).map(|k| Timestamp::from_millis(k * PERIOD)).collect();
        let missed = scheduled_times.iter().filter(|at| now.since(**at) > spec.misfire_after).count();
        let catch_up = match spec.misfire {
            MisfirePolicy::RunOnceLate => 1,
            MisfirePolicy::Skip => 0,
            MisfirePolicy::CatchUp(n) => n as usize,
        };
        let skipped: Vec<Timestamp> = scheduled_times.drain(..missed.saturating_sub(catch_up)).collect();
        let range = skipped.first().zip(skipped.last());
        let count = skipped.len() as u64;
        Some(JobPlan {
            job: id,
            revision: job.schedule_revision,
            after,
            resumed,
            suspended,
            skipped: range.map(|(first, last)| SkippedRange { first: *first, last: *last, count }),
            scheduled_times,
            ended: self.rng.one_in(15),
            extension: Default::default(),
        })
    }
}
