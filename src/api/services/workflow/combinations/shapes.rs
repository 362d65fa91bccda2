//! Builds the job of a case. In every shape, the kind `work` is what waits.

use std::sync::Arc;

use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{
    Backoff, Children, CronSchedule, DstRule, FanOut, GateKey, JobGate, JobSpec, Labels, Millis, OnFailure,
    RepeatSchedule, Route, Schedule, SpawnTarget, Step, When, Workflow,
};

use super::Case;
use super::checkpoints::SIGNAL;
use super::cluster::{APPROVER, HOUR, MINUTE, START, name};
use super::states::State;

dimension!(Shape: Plain, Shards, Broadcast, Step, Chain, Nested, Returned, ReturnedByStep, Backfill, Optional, Conditional);
dimension!(Timing: Once, Repeat, Frequent, Cron, OnDemand, FixedDelay);

/// The interval of a job whose second occurrence comes while the first run waits.
pub(super) const SHORT_INTERVAL: Millis = Millis::from_secs(10);

pub(super) fn labels() -> Labels {
    [("disk".to_owned(), "ssd".to_owned())].into()
}

pub(super) fn gate() -> Box<JobGate> {
    Box::new(JobGate::new(name("gate"), GateKey::default()))
}

impl Case {
    pub(super) fn job(&self, amount: u64) -> JobSpec {
        let mut job = JobSpec::new(name("trade"), name("subject"), name("flow"));
        job.params.insert("amount".to_owned(), amount.to_string());
        let sticky = self.state == State::Sticky;
        let group = |children| Step {
            sticky,
            workflow: Some(self.steps()),
            fan_out: FanOut::of(children),
            ..Step::new(name("group"))
        };
        match self.shape {
            Shape::Plain => self.make_work(&mut job, None),
            Shape::Shards => self.make_work(&mut job, Some(Children::Shards(2))),
            Shape::Broadcast => self.make_work(&mut job, Some(Children::Broadcast)),
            Shape::Step | Shape::Chain | Shape::Optional | Shape::Conditional => {
                job.extension.workflow = Some(self.steps())
            }
            Shape::Nested => {
                let sibling = Step { delay: Some(MINUTE), ..Step::new(name("sibling")) };
                let steps = vec![group(Children::One), sibling];
                job.extension.workflow = Some(Arc::new(Workflow { steps, on_failure: OnFailure::Stop }));
            }
            Shape::Returned => job.kind = name("spawn"),
            Shape::ReturnedByStep => {
                job.extension.workflow = Some(workflow(vec![Step { sticky, ..step("spawn") }]))
            }
            Shape::Backfill => {
                job.extension.workflow =
                    Some(workflow(vec![group(Children::PlannedTimes(Arc::new(vec![START])))]));
            }
        }
        if matches!(self.shape, Shape::Returned | Shape::ReturnedByStep) {
            job.extension.may_spawn =
                ["cleanup", "work"].map(|kind| SpawnTarget { kind: name(kind), node_group: None }).into();
        }
        job.run_timeout = Some(Millis::new(2 * HOUR.get()));
        if sticky && self.shape != Shape::Broadcast {
            job.extension.route.get_or_insert_default().sticky_key = Some("customer".to_owned());
        }
        match self.timing {
            Timing::Once => {}
            Timing::Repeat | Timing::Frequent | Timing::FixedDelay => {
                job.extension.fixed_delay = self.timing == Timing::FixedDelay;
                let interval = if self.timing == Timing::Frequent {
                    SHORT_INTERVAL
                } else {
                    Millis::from_secs(24 * 3600)
                };
                job.schedule = Schedule::Repeat(RepeatSchedule { interval, count: Some(2), first: None });
            }
            Timing::Cron => {
                let (expression, time_zone) = ("0 2 * * *".into(), "UTC".into());
                job.schedule = Schedule::Cron(CronSchedule { expression, time_zone, dst: DstRule::Auto });
            }
            Timing::OnDemand => return job.into_on_demand(),
        }
        job
    }

    /// Makes the job itself do the work.
    fn make_work(&self, job: &mut JobSpec, children: Option<Children>) {
        let Step { retry, labels, gate, delay, at_most_once, .. } = self.work();
        job.extension.at_most_once = at_most_once;
        (job.kind, job.retry) = (name("work"), retry);
        job.extension.gate = gate.filter(|_| self.shape != Shape::Broadcast);
        job.extension.route = Route { labels, ..Route::default() }.unless_empty();
        let tolerate = if self.shape == Shape::Shards { FanOut::TOLERATE_ALL } else { 0 };
        job.extension.sharding = children.map(|children| FanOut { tolerate, ..FanOut::of(children) }.into());
        job.schedule = delay.map_or(Schedule::RealTime, |delay| Schedule::TriggerTime(START + delay));
    }

    /// The innermost steps.
    pub(super) fn steps(&self) -> Arc<Workflow> {
        let last = match self.shape {
            Shape::Chain => step("next"),
            _ => Step { when: When::Always, ..step("cleanup") },
        };
        let mut steps = vec![self.work(), Step { after: vec![name("work")], ..last }];
        if self.has_approval() {
            steps[0].after.push(name("review"));
            let approvers = Vec::from_iter(self.has_approvers.then(|| APPROVER.to_owned()));
            let review =
                Step { approval: true, approvers, start_deadline: Some(HOUR), ..Step::new(name("review")) };
            steps.insert(0, review);
        }
        if self.state == State::SignalStep {
            steps[0].after.push(name("inbox"));
            steps.insert(0, Step { signal: Some(SIGNAL.to_owned()), ..Step::new(name("inbox")) });
        }
        workflow(steps)
    }

    pub(super) fn has_approval(&self) -> bool {
        matches!(self.state, State::Approval | State::DeadAfterApproval)
            && !matches!(self.shape, Shape::Plain | Shape::Shards | Shape::Broadcast)
    }

    /// Lists every field, because a new one may be a new shape or a new reason to wait.
    fn work(&self) -> Step {
        let operand = Operand::Param("amount".to_owned());
        let condition = Condition { operand, comparison: Comparison::NotEquals, value: "none".to_owned() };
        let mut retry = step("work").retry;
        let at_most_once = self.state == State::OutcomeUnknown;
        (retry.retries_max, retry.backoff) = (u32::from(!at_most_once), Backoff::Fixed(MINUTE));
        Step {
            name: name("work"),
            kind: Some(name("work")),
            retry,
            at_most_once,
            delay: (self.state == State::NotDue).then_some(MINUTE),
            labels: if self.state == State::Labels { labels() } else { Labels::new() },
            sticky: self.state == State::Sticky,
            gate: self.state.gate_limits().map(|_| gate()),
            optional: self.shape == Shape::Optional,
            only_if: (self.shape == Shape::Conditional).then(|| Box::new(condition)),
            // Other steps of the cases have these fields.
            after: Vec::new(),
            when: When::Success,
            approval: false,
            approvers: Vec::new(),
            signal: None,
            start_deadline: None,
            fan_out: FanOut::default(),
            workflow: None,
            // These fields make nothing wait.
            node_group: None,
            content_type: None,
            payload: None,
            payload_from: None,
            params: Default::default(),
            secrets: None,
            priority: None,
            run_timeout: None,
            may_spawn: Vec::new(),
            need_feedback: false,
        }
    }
}

fn step(kind: &str) -> Step {
    Step { kind: Some(name(kind)), ..Step::new(name(kind)) }
}

fn workflow(steps: Vec<Step>) -> Arc<Workflow> {
    Arc::new(Workflow { steps, ..Workflow::default() })
}
