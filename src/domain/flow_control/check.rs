//! Validates the job fields that control when runs start: gate, debounce, calendar, start, end, spread and fixed delay.

use crate::extension::Extension as _;
use crate::level;
use crate::limits::SPAN_MS_MAX;
use crate::work_calendar::limits::{SHIFT_MAX, SPREAD_MS_MAX};
use crate::{Children, FieldError, GateHold, JobGate, JobSpec, JobType, OnConflict, Step, Workflow};

impl JobSpec {
    /// The lowest feature level that knows the length of the task id and all extension fields of the job and of its steps; 0 if any does.
    pub fn level(&self) -> u32 {
        let Some(extension) = self.extension.allocated() else { return self.task_id.level() };
        let of_steps = extension.workflow.as_ref().map_or(0, |workflow| workflow.level());
        self.task_id
            .level()
            .max(extension.level())
            .max(of_steps)
            .max(extension.gate.as_ref().map_or(0, |gate| gate.level()))
    }

    pub(crate) fn check_flow_control(&self, errors: &mut Vec<FieldError>) {
        let Some(fields) = self.extension.allocated() else { return };
        if let Some(gate) = &fields.gate {
            errors.extend(gate.errors());
            errors.extend(self.gate_error(gate));
        }
        errors.extend(self.debounce_error());
        errors.extend(self.calendar_error());
        errors.extend(self.fixed_delay_error());
        if self.extension.count_runs && (self.job_type() != JobType::Repeat || self.is_on_demand()) {
            let problem = "applies only to repeat jobs; remove it from this job";
            errors.push(FieldError::new("repeat.count_runs", problem));
        }
        if self.closes_failures_on_success() && (!self.is_periodic() || self.is_on_demand()) {
            let problem = "applies only to cron and repeat jobs; remove it from this job";
            errors.push(FieldError::new("close_failures", problem));
        }
        let periodic_fields = [
            ("start_time", fields.start.is_some()),
            ("end_time", fields.end.is_some()),
            ("spread", fields.spread.is_some()),
        ];
        for (field, _) in periodic_fields.into_iter().filter(|(_, is_set)| *is_set && !self.is_periodic()) {
            let problem = "applies only to cron and repeat jobs; remove it from this one-shot job";
            errors.push(FieldError::new(field, problem));
        }
        if let Some((start, end)) = fields.start.zip(fields.end).filter(|(start, end)| end <= start) {
            errors
                .push(FieldError::new("end_time", format!("is {end}; must be after the start time {start}")));
        }
        if let Some(spread) = fields.spread.filter(|spread| !(1..=SPREAD_MS_MAX).contains(&spread.get())) {
            errors.push(FieldError::new("spread", format!("is {spread}; must be between 1ms and 24 hours")));
        }
    }

    /// Whether the success of a scheduled run closes the failures of earlier ones.
    pub fn closes_failures_on_success(&self) -> bool {
        self.extension.close_failures == crate::CloseFailures::OnSuccess
    }

    /// Whether each run executes once on every eligible TaskTracker.
    pub fn is_broadcast(&self) -> bool {
        self.extension.sharding.as_ref().is_some_and(|sharding| sharding.children == Children::Broadcast)
    }

    fn gate_error(&self, gate: &JobGate) -> Option<FieldError> {
        if gate.key_from_item {
            return Some(FieldError::new(
                "gate.key_from_item",
                "applies only to a step with items; remove it",
            ));
        }
        let holds_per_execution = gate.limits.is_some_and(|limits| limits.hold == GateHold::Execution);
        (self.is_broadcast() && holds_per_execution).then(|| {
            let problem =
                "is execution, but the children of a broadcast take no permits; hold per run instead";
            FieldError::new("gate.limits.hold", problem)
        })
    }

    fn debounce_error(&self) -> Option<FieldError> {
        let debounce = self.extension.debounce?;
        let (field, problem) = if self.job_type() != JobType::RealTime {
            ("debounce", "applies only to real-time jobs; remove it or the schedule".to_owned())
        } else if self.on_conflict == OnConflict::Reject {
            ("on_conflict", "is REJECT, but debounce replaces the waiting job; remove it".to_owned())
        } else if !(1..=SPAN_MS_MAX).contains(&debounce.delay.get()) {
            ("debounce.delay", format!("is {}; must be between 1ms and ten years", debounce.delay))
        } else if !(debounce.delay.get()..=SPAN_MS_MAX).contains(&debounce.max_wait.get()) {
            let (max_wait, delay) = (debounce.max_wait, debounce.delay);
            (
                "debounce.max_wait",
                format!("is {max_wait}; must be between the delay of {delay} and ten years"),
            )
        } else {
            return None;
        };
        Some(FieldError::new(field, problem))
    }

    fn fixed_delay_error(&self) -> Option<FieldError> {
        if !self.extension.fixed_delay {
            return None;
        }
        if self.job_type() != JobType::Repeat || self.is_on_demand() {
            return Some(FieldError::new(
                "repeat.fixed_delay",
                "applies only to repeat jobs; remove it from this job",
            ));
        }
        let problem = "cannot be combined with a fixed delay, which has no fixed times to spread; remove one of the two";
        self.extension.spread.map(|_| FieldError::new("spread", problem))
    }

    fn calendar_error(&self) -> Option<FieldError> {
        let (has_calendar, shift) = (self.extension.calendar.is_some(), self.extension.shift);
        if has_calendar && self.job_type() != JobType::Cron {
            Some(FieldError::new("cron.calendar", "applies only to cron jobs; remove it from this job"))
        } else if !(-SHIFT_MAX..=SHIFT_MAX).contains(&shift) {
            let problem = format!("is {shift}; must be between -{SHIFT_MAX} and {SHIFT_MAX}");
            Some(FieldError::new("cron.shift", problem))
        } else {
            (shift != 0 && !has_calendar).then(|| {
                FieldError::new("cron.shift", "counts working days, so it needs a calendar; name one")
            })
        }
    }
}

impl Workflow {
    /// Whether any step, including a nested one, names a gate.
    pub fn uses_gates(&self) -> bool {
        let uses_gate =
            |step: &Step| step.gate.is_some() || step.workflow.as_ref().is_some_and(|it| it.uses_gates());
        self.steps.iter().any(uses_gate)
    }

    fn declares_breaker(&self) -> bool {
        self.steps.iter().any(|step| {
            step.gate.as_ref().and_then(|gate| gate.limits).is_some_and(|limits| limits.breaker.is_some())
                || step.workflow.as_ref().is_some_and(|nested| nested.declares_breaker())
        })
    }

    /// The feature level that the fields of the steps need; 0 if they are all as old as workflows.
    pub fn level(&self) -> u32 {
        if self.declares_breaker() {
            return level::V0_1_3;
        }
        if self.uses_signals_or_at_most_once() {
            return level::CHECKPOINTS;
        }
        if self.uses_approvers() {
            return level::HEALTH;
        }
        if self.uses_step_options() {
            return level::COMPOSITION;
        }
        if self.uses_gates() { level::GATES } else { 0 }
    }
}

impl Step {
    pub(crate) fn gate_errors(&self) -> Vec<FieldError> {
        let Some(gate) = &self.gate else { return Vec::new() };
        let mut errors = gate.errors();
        if self.fan_out.children == Children::Broadcast {
            errors.push(FieldError::new(
                "gate",
                "is not allowed on a broadcast; limit it with parallel instead",
            ));
        }
        let has_items = matches!(self.fan_out.children, Children::ItemsFrom(_) | Children::EachItem);
        if gate.key_from_item && !has_items {
            errors
                .push(FieldError::new("gate.key_from_item", "applies only to a step with items; remove it"));
        } else if gate.key_from_item && !gate.key.as_str().is_empty() {
            errors.push(FieldError::new(
                "gate.key",
                "cannot be combined with key_from_item; remove one of them",
            ));
        }
        errors
    }
}
