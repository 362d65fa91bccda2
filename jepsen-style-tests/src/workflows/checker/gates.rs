//! Rules G1 to G5: replays a script's requests and executions, and checks each start against the limits that were in
//! force at its log position.

use std::collections::BTreeMap;

use super::scripts::{Event, Timeline};
use crate::checker::Finding;
use crate::workflows::log_events::End;
use crate::workflows::script::{Change, KEYS, Limits, Mode, QUIET, Rate};

/// How often another key may start while a quiet key waits. It may be ahead once, and tie with the quiet key once.
const OVERTAKES_MAX: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct GateFindings {
    pub(super) concurrency: Finding,
    pub(super) rate: Finding,
    pub(super) order: Finding,
    pub(super) fairness: Finding,
    pub(super) recovery: Finding,
}

#[derive(Debug, Default)]
struct Gate<'a> {
    limits: Limits,
    bucket: Bucket,
    keys: BTreeMap<&'a str, Key>,
    /// By the position of the submit, which is also the order within a key.
    jobs: BTreeMap<usize, Job<'a>>,
    /// While a quiet key waits, the first attempts that each other key has started.
    overtakes: Option<BTreeMap<&'a str, u32>>,
}

#[derive(Debug, Default)]
struct Key {
    concurrency: Option<u32>,
    bucket: Bucket,
    is_halted: bool,
    permits_max: usize,
}

#[derive(Debug, Default)]
struct Job<'a> {
    key: &'a str,
    is_doomed: bool,
    is_cancelled: bool,
    state: JobState,
    /// The executions of the current run, except those that were returned.
    executions: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum JobState {
    #[default]
    Waiting,
    Executing,
    Ended,
}

/// A token bucket that counts missing thousandths of a token. A change of the limits refills it.
#[derive(Debug, Default)]
struct Bucket {
    at: i64,
    missing: i64,
}

/// If `must_fill` is true, every key must reach its limit.
pub(super) fn check(timeline: &Timeline<'_>, must_fill: bool, findings: &mut GateFindings) {
    let mut gate = Gate::default();
    for (logged, event) in &timeline.events {
        match *event {
            Event::Request(position, change) => gate.change(position, change),
            Event::Start { job, .. } => {
                let context = format!("{}: job {job} started at index {}", timeline.task, logged.index);
                gate.start(job, logged.at, &context, findings);
            }
            Event::End { job, end } => gate.end(job, end),
            Event::Plan { .. } => {}
        }
    }
    for key in KEYS.into_iter().filter(|_| must_fill) {
        findings.recovery.checked(1);
        let (reached, limit) = (gate.keys.get(key).map_or(0, |key| key.permits_max), gate.limits.concurrency);
        if limit.is_some_and(|limit| reached < limit as usize) {
            findings
                .recovery
                .violation(format!("{}: key {key:?} reached only {reached} permits", timeline.task));
        }
    }
}

impl<'a> Gate<'a> {
    fn change(&mut self, position: usize, change: &'a Change) {
        match change {
            Change::SetGate(limits) => {
                (self.limits, self.bucket) = (*limits, Bucket::default());
                self.keys.values_mut().for_each(|key| key.bucket = Bucket::default());
            }
            Change::Override { key, concurrency } => {
                self.keys.entry(key).or_default().concurrency = *concurrency
            }
            Change::Release { key } => self.keys.entry(key).or_default().is_halted = false,
            Change::Submit { key, is_doomed, .. } => {
                self.jobs.insert(position, Job { key, is_doomed: *is_doomed, ..Job::default() });
                if key.starts_with(QUIET) {
                    self.overtakes = Some(BTreeMap::new());
                }
            }
            Change::Cancel(job) | Change::Delete(job) => {
                let job = self.jobs.entry(*job).or_default();
                job.is_cancelled = true;
                if job.state == JobState::Waiting {
                    job.state = JobState::Ended;
                }
            }
            Change::Retry(job) => {
                let job = self.jobs.entry(*job).or_default();
                *job = Job { key: job.key, is_doomed: job.is_doomed, ..Job::default() };
                // A cancelled retry halts its key too, so any retry may be that of the halting run.
                self.keys.entry(job.key).or_default().is_halted = false;
            }
            Change::SetCalendar { .. } | Change::SubmitCron => {}
        }
    }

    fn start(&mut self, position: usize, at: i64, context: &str, findings: &mut GateFindings) {
        let job = self.jobs.entry(position).or_default();
        if job.state != JobState::Waiting {
            findings.concurrency.violation(format!("{context}, although it was {:?}", job.state));
        }
        let (key, is_first) = (job.key, job.executions == 0);
        (job.state, job.executions) = (JobState::Executing, job.executions + 1);
        let own_bucket = &mut self.keys.entry(key).or_default().bucket;
        for (rate, bucket) in [(self.limits.rate, own_bucket), (self.limits.total_rate, &mut self.bucket)] {
            let Some(rate) = rate else { continue };
            findings.rate.checked(1);
            if !bucket.take(rate, at) {
                findings.rate.violation(format!("{context}, which exceeds {rate:?}"));
            }
        }
        // A run that holds its permit continues, even if the limits were lowered.
        if is_first || self.limits.mode == Mode::HoldExecution {
            self.check_permits(key, context, &mut findings.concurrency);
        }
        if is_first {
            self.check_order((position, key), context, &mut findings.order);
            self.check_fairness(key, context, &mut findings.fairness);
        }
    }

    fn check_permits(&mut self, key: &'a str, context: &str, finding: &mut Finding) {
        let holds = |job: &&Job<'_>| match (job.state, self.limits.mode) {
            (JobState::Executing, _) => true,
            (JobState::Waiting, Mode::HoldRun | Mode::Ordered) => job.executions > 0,
            (JobState::Waiting | JobState::Ended, _) => false,
        };
        let total = self.jobs.values().filter(holds).count();
        let own = self.jobs.values().filter(holds).filter(|job| job.key == key).count();
        let state = self.keys.entry(key).or_default();
        state.permits_max = state.permits_max.max(own);
        let limit = state
            .concurrency
            .or(self.limits.concurrency)
            .or((self.limits.mode == Mode::Ordered).then_some(1));
        for (scope, permits, limit) in [("key", own, limit), ("gate", total, self.limits.total_concurrency)] {
            let Some(limit) = limit else { continue };
            finding.checked(1);
            finding.count(format!("filled the {scope}"), usize::from(permits == limit as usize));
            if permits > limit as usize {
                finding.violation(format!(
                    "{context}, so its {scope} has {permits} permits; the limit is {limit}"
                ));
            }
        }
    }

    fn check_order(&self, (position, key): (usize, &str), context: &str, finding: &mut Finding) {
        if self.limits.mode != Mode::Ordered {
            return;
        }
        finding.checked(1);
        let mut earlier = self.jobs.range(..position);
        if let Some((other, _)) = earlier.find(|(_, job)| job.key == key && job.state != JobState::Ended) {
            finding.violation(format!("{context}, before job {other} had ended"));
        }
        if self.keys.get(key).is_some_and(|key| key.is_halted) {
            finding.violation(format!("{context}, although its key was halted"));
        }
    }

    fn check_fairness(&mut self, key: &'a str, context: &str, finding: &mut Finding) {
        if key.starts_with(QUIET) {
            finding.checked(1);
            self.overtakes = None;
        } else if let Some(overtakes) = &mut self.overtakes {
            let starts = overtakes.entry(key).or_default();
            *starts += 1;
            if *starts > OVERTAKES_MAX {
                finding.violation(format!(
                    "{context}, as start {starts} of key {key:?} while a quiet key waited"
                ));
            }
        }
    }

    fn end(&mut self, position: usize, end: End) {
        let job = self.jobs.entry(position).or_default();
        let is_dead = end == End::Failed && job.is_doomed && !job.is_cancelled;
        let is_over = end == End::Succeeded || is_dead || job.is_cancelled;
        job.state = if is_over { JobState::Ended } else { JobState::Waiting };
        job.executions = job.executions.saturating_sub(u32::from(end == End::Returned));
        self.keys.entry(job.key).or_default().is_halted |= is_dead;
    }
}

impl Bucket {
    /// Takes a token and returns whether there was one.
    fn take(&mut self, rate: Rate, at: i64) -> bool {
        let refill = (at - self.at) * i64::from(rate.per_second);
        (self.missing, self.at) = ((self.missing - refill).max(0) + 1_000, at);
        self.missing <= i64::from(rate.burst) * 1_000
    }
}
