//! The gated, debounced and calendar jobs of both simulations, and the changes of their gates and calendar.
//!
//! `starts` and `breakers` check the gates and the debouncing after every entry, and `guarantees`
//! checks the occurrences of calendar jobs at the end.

mod breakers;
#[cfg(test)]
mod calendar_tests;
mod starts;

use std::sync::Arc;

use jiff::ToSpan as _;
use jiff::tz::TimeZone;
use raftsman_domain::{
    Backoff, Breaker, CalendarDay, CalendarName, CronSchedule, Day, Debounce, DstRule, GateHold, GateKey,
    GateLimits, GateName, JobGate, JobSpec, KeyLimits, Millis, NodeGroup, OnConflict, Rate, RetryPolicy,
    Schedule, TaskId, Timestamp, WorkCalendar,
};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};

use super::jobs;
use super::rng::Rng;
use super::workload::Environment;

pub(super) use breakers::BreakerChecker;
pub(super) use starts::StartChecker;

/// In the state machine simulation, the seeds from this one on run gates, debouncing and calendars.
#[cfg(test)]
pub(super) const FIRST_SEED: u64 = 1 << 33;
const KEYS: [&str; 3] = ["", "acme", "globex"];
/// The gates that an operator sets. Their names describe their limits.
const SET_GATES: [&str; 5] = ["executions", "runs", "rates", HALTING, breakers::GATE];
const HALTING: &str = "ordered";
/// The gate that only jobs declare.
const DECLARED: &str = "declared";

impl dyn Environment + '_ {
    /// Completes the setup, or else submits jobs and sometimes changes a gate or the calendar.
    pub(super) fn submit_gated(&mut self, size: u64) {
        if !self.create_missing_references() {
            return;
        }
        let now = self.true_time();
        match self.rng().between(0, 99) {
            0..=9 => self.submit_debounced(),
            10..=12 => {
                let spec = calendar_job(self.rng(), now);
                self.submit_after(2, vec![spec]);
            }
            _ => {
                let specs = (0..size).map(|_| gated_job(self.rng(), now)).collect();
                self.submit_after(2, specs);
            }
        }
        match self.rng().between(0, 99) {
            0..=19 => self.change_random_gate(),
            20..=24 => self.release_keys(),
            25..=30 => self.edit_calendar(),
            31..=50 => self.call_one_endpoint(),
            _ => {}
        }
    }

    /// Reopens everything that would otherwise stay closed. Other limits remain, so the runs drain through them.
    pub(super) fn reopen_gates(&mut self) {
        for (gate, change) in self.workload().start_checker.resumptions() {
            self.change_gate(gate, change);
        }
        self.release_keys();
    }

    /// Returns true if all gates and the calendar already exist.
    fn create_missing_references(&mut self) -> bool {
        let mut is_complete = true;
        for gate in jobs::GROUPS.iter().flat_map(|group| SET_GATES.map(|name| gate_id(group, name))) {
            if !self.workload().start_checker.has_gate(&gate) {
                let limits = limits(self.rng(), gate.1.as_str());
                self.change_gate(gate, GateChange::Set { limits, expected_revision: None });
                is_complete = false;
            }
        }
        if self.history().calendars.is_empty() {
            self.edit_calendar();
            is_complete = false;
        }
        is_complete
    }

    fn submit_after(&mut self, delay: u64, specs: Vec<JobSpec>) {
        let (request, jobs) = (self.request_key(), specs.into_iter().map(Arc::new).collect());
        let has_key = request != RequestKey::None;
        self.schedule_call(delay, Command::Submit(Submit::new(request, jobs)), has_key);
    }

    /// Submits a burst whose gaps are mostly shorter than the delay, and which often outlasts the maximum wait.
    fn submit_debounced(&mut self) {
        let task = TaskId::new(format!("d{}", self.rng().below(4))).expect("a short name");
        let (group, name) = gate_id(jobs::GROUPS[0], SET_GATES[0]);
        let mut spec = JobSpec::new(group, task, jobs::kind(jobs::KINDS[0]));
        spec.on_conflict = OnConflict::Replace;
        spec.extension.debounce = Some(Debounce { delay: Millis::new(300), max_wait: Millis::new(700) });
        spec.extension.gate = Some(Box::new(JobGate::new(name, key(KEYS[1]))));
        let mut delay = 0;
        for _ in 0..self.rng().between(2, 8) {
            delay += self.rng().between(1, 350);
            let payload = self.rng().next().to_string().into();
            self.submit_after(delay, vec![JobSpec { payload, ..spec.clone() }]);
        }
    }

    /// Submits enough jobs to one key of the gate with the breaker to trip it, and sometimes resets the key or
    /// removes the breaker.
    fn call_one_endpoint(&mut self) {
        let (id, endpoint) = (gate_id(jobs::GROUPS[0], breakers::GATE), key(KEYS[self.rng().below(2)]));
        let call = |_| {
            let task = TaskId::new(format!("c{}", self.rng().next())).expect("a short name");
            let mut spec = JobSpec::new(id.0.clone(), task, jobs::kind(jobs::KINDS[0]));
            // The history derives a growing backoff from the number of failures, of which some use no retry.
            spec.retry = RetryPolicy {
                retries_max: count(self.rng(), 0, 3),
                backoff: Backoff::Fixed(Millis::new(200)),
            };
            spec.extension.gate = Some(Box::new(JobGate::new(id.1.clone(), endpoint.clone())));
            spec
        };
        let specs = (0..6).map(call).collect();
        self.submit_after(2, specs);
        let set = |breaker| GateChange::Set {
            limits: GateLimits { breaker: Some(breaker), ..GateLimits::default() },
            expected_revision: None,
        };
        let change = match self.rng().between(0, 99) {
            0..=14 => GateChange::ResetBreaker { key: endpoint },
            15..=19 => set(Breaker::new(0)),
            _ => set(breakers::breaker()),
        };
        self.change_gate(id, change);
    }

    fn change_random_gate(&mut self) {
        let rng = self.rng();
        let (group, name) = (*rng.pick(&jobs::GROUPS), *rng.pick(&SET_GATES));
        let change = if rng.percent(50) {
            let mut limits = limits(rng, name);
            if rng.percent(10) {
                limits.total_concurrency = Some(0);
            }
            GateChange::Set { limits, expected_revision: None }
        } else {
            let concurrency = rng.percent(50).then(|| count(rng, 0, if name == HALTING { 1 } else { 3 }));
            let (rate, weight) = (rng.percent(30).then(|| rate(rng)), rng.percent(30).then_some(3));
            GateChange::SetKey {
                key: key(KEYS[rng.below(KEYS.len())]),
                limits: KeyLimits { concurrency, rate, weight },
            }
        };
        self.change_gate(gate_id(group, name), change);
    }

    fn release_keys(&mut self) {
        for group in jobs::GROUPS {
            for text in KEYS {
                self.change_gate(gate_id(group, HALTING), GateChange::Release { key: key(text) });
            }
        }
    }

    fn change_gate(&mut self, (node_group, name): (NodeGroup, GateName), change: GateChange) {
        self.schedule_call(2, Command::ChangeGate(Box::new(ChangeGate { node_group, name, change })), false);
    }

    /// Decides anew which of the dates around the present are working days.
    fn edit_calendar(&mut self) {
        let now = i64::try_from(self.true_time().as_millis()).expect("a time near 2030");
        let today = jiff::Timestamp::from_millisecond(now)
            .expect("a time near 2030")
            .to_zoned_datetime(TimeZone::UTC)
            .date();
        let day = |offset: i32| {
            let date = Day::new(today + offset.days()).expect("a date near 2030");
            (date, CalendarDay { working: self.rng().percent(60), name: String::new() })
        };
        let calendar = WorkCalendar { days: (-1..=1).map(day).collect(), ..WorkCalendar::default() };
        let set = SetCalendar {
            extension: Default::default(),
            name: calendar_name(),
            calendar: Some(Arc::new(calendar)),
            expected_revision: None,
        };
        self.schedule_call(2, Command::SetCalendar(set), false);
    }
}

fn gate_id(group: &str, name: &str) -> (NodeGroup, GateName) {
    (NodeGroup::new(group).expect("a short name"), GateName::new(name).expect("a short name"))
}

fn key(text: &str) -> GateKey {
    GateKey::new(text).expect("a short key")
}

fn calendar_name() -> CalendarName {
    CalendarName::new("office").expect("a short name")
}

fn count(rng: &mut Rng, low: u64, high: u64) -> u32 {
    u32::try_from(rng.between(low, high)).expect("a small count")
}

fn rate(rng: &mut Rng) -> Rate {
    Rate {
        count: count(rng, 2, 7),
        period: Millis::new(2_000),
        burst: rng.percent(50).then(|| count(rng, 1, 3)),
    }
}

/// Returns random limits. The hold mode and the order depend only on the name.
fn limits(rng: &mut Rng, name: &str) -> GateLimits {
    let total_concurrency = rng.percent(60).then(|| count(rng, 1, 3));
    let base = GateLimits { total_concurrency, ..GateLimits::default() };
    match name {
        HALTING => GateLimits { hold: GateHold::Run, ordered: true, halt_on_failure: true, ..base },
        "runs" => GateLimits { hold: GateHold::Run, concurrency: Some(count(rng, 1, 2)), ..base },
        // These limits keep the breaker that the gate has.
        breakers::GATE => base,
        "rates" => {
            GateLimits { rate: Some(rate(rng)), total_rate: rng.percent(60).then(|| rate(rng)), ..base }
        }
        _ => GateLimits { concurrency: Some(count(rng, 1, 2)), ..base },
    }
}

/// Returns a job of any type. Some have no gate, so that gated runs compete with plain ones.
fn gated_job(rng: &mut Rng, now: Timestamp) -> JobSpec {
    let mut spec = jobs::spec(rng, now);
    if rng.percent(85) {
        let name = *rng.pick(&[SET_GATES[0], SET_GATES[1], SET_GATES[2], HALTING, HALTING, DECLARED]);
        let gate = JobGate::new(GateName::new(name).expect("a short name"), key(KEYS[rng.below(KEYS.len())]));
        let limits = (name == DECLARED).then(|| limits(rng, name));
        spec.extension.gate = Some(Box::new(JobGate { limits, ..gate }));
    }
    spec
}

fn calendar_job(rng: &mut Rng, now: Timestamp) -> JobSpec {
    let mut spec = jobs::spec(rng, now);
    let expression = *rng.pick(&["* * * * * ?", "*/2 * * * * ?", "*/7 * * * * ?"]);
    let time_zone = *rng.pick(&["UTC", "Europe/Berlin", "Australia/Lord_Howe"]);
    spec.schedule = Schedule::Cron(CronSchedule {
        expression: expression.into(),
        time_zone: time_zone.into(),
        dst: DstRule::Auto,
    });
    spec.extension.calendar = Some(calendar_name());
    spec
}
