//! Random operations on one gate. Each start is checked against the rows, without the gate index.

use std::collections::BTreeMap;

use proptest::prelude::*;
use raftsman_domain::{Action, GateHold, GateLimits, JobSpec, Millis, Rate, RunId, Timestamp};

use super::{gated, key, ordered, per_key};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::command::{Dispatch, RequestKey, Retry, RetryFrom, RetryTarget};
use crate::schema::gate::GateChange;
use crate::schema::reply::{Push, Reply};
use crate::tests::helpers::{cancel, operation, terminate};

const KEYS: [&str; 3] = ["a", "b", "c"];
const RATE: Rate = Rate { count: 3, period: Millis::new(1000), burst: Some(2) };

struct Scenario {
    it: Fixture,
    limits: GateLimits,
    /// Every run with its key and its position in the key's order.
    runs: BTreeMap<RunId, (&'static str, usize)>,
    executing: Vec<Push>,
    starts: Vec<(&'static str, Timestamp)>,
}

impl Scenario {
    fn perform(&mut self, operation_code: u8, choice: usize) {
        let run = self.runs.keys().nth(choice % self.runs.len().max(1)).copied();
        match (operation_code, run) {
            (0..=3, _) | (_, None) => {
                let (key, position) = (KEYS[choice % KEYS.len()], self.runs.len());
                let mut spec = JobSpec {
                    priority: i32::from(choice.is_multiple_of(5)),
                    ..gated(&format!("{key}{position}"))
                };
                spec.retry.retries_max = 1;
                self.runs.insert(self.it.submit(spec), (key, position));
            }
            (4..=6, _) => self.dispatch(),
            (7..=9, _) if !self.executing.is_empty() => {
                let push = self.executing.remove(choice % self.executing.len());
                let actions = [Action::ExecuteSuccess, Action::ExecuteFailed, Action::ExecuteException];
                self.it.complete(&push, actions[usize::from(operation_code - 7)]);
            }
            (10, Some(run)) => {
                drop(self.it.run(if choice.is_multiple_of(2) { cancel(run.job) } else { terminate(run) }))
            }
            (11, Some(run)) => drop(self.it.run(Command::suspend(operation(run.job)))),
            (12, Some(run)) => drop(self.it.run(Command::Resume(operation(run.job)))),
            (13, Some(run)) => {
                let retry = Retry {
                    request: RequestKey::None,
                    target: RetryTarget::Run(run),
                    reason: String::new(),
                    from: RetryFrom::Failure,
                };
                if let Reply::Retried(retry) = self.it.run(Command::Retry(retry)) {
                    self.runs.insert(retry, self.runs[&run]);
                }
            }
            (14, _) => self.it.lose_tracker(),
            (15, _) => self.it.reopen(),
            _ => self.it.now = self.it.now + Millis::new([100, 400, 31_000][choice % 3]),
        }
    }

    fn dispatch(&mut self) {
        self.it.run(Command::Tick);
        let (_, startable) = self.it.usable_slots();
        let pushes = self.it.dispatch();
        // The count does not know the tokens that a key has regained.
        let is_exact = self.limits.rate.is_none();
        assert!(
            pushes.len() as u64 == startable || !is_exact && pushes.len() as u64 > startable,
            "{startable}"
        );
        for push in &pushes {
            let (key, position) = self.runs[&push.run];
            self.starts.push((key, self.it.now));
            let active =
                self.runs.iter().filter_map(|(run, place)| Some((*run, *place, self.it.active(*run)?)));
            let (mut of_key, mut total) = (0, 0);
            for (run, (other_key, other_position), live) in active {
                let holds = match self.limits.hold {
                    GateHold::Execution => live.execution().is_some(),
                    GateHold::Run => live.executions > 0,
                };
                (of_key, total) = (of_key + u32::from(holds && other_key == key), total + u32::from(holds));
                let is_overtaken = other_key == key && other_position < position && push.attempt == 1;
                assert!(!(self.limits.ordered && is_overtaken), "{} overtook {run}", push.run);
            }
            assert!(
                of_key <= if self.limits.ordered { 1 } else { self.limits.concurrency.unwrap_or(u32::MAX) }
            );
            assert!(total <= self.limits.total_concurrency.unwrap_or(u32::MAX));
            self.check_rate(self.limits.rate, |other| other == key);
            self.check_rate(self.limits.total_rate, |_| true);
        }
        self.executing.extend(pushes);
    }

    fn check_rate(&self, rate: Option<Rate>, counts: impl Fn(&str) -> bool) {
        let Some(rate) = rate else { return };
        let newest_first = self.starts.iter().rev().filter(|(key, _)| counts(key));
        for (starts, (_, at)) in (1..).zip(newest_first) {
            assert!(starts <= rate.burst() + rate.starts_in(self.it.now.since(*at)), "{:?}", self.starts);
        }
    }

    /// All runs must end once nothing is suspended or halted, which fails if a permit has leaked.
    fn drain(&mut self) {
        let jobs: Vec<_> = self.runs.keys().map(|run| run.job).collect();
        jobs.into_iter().for_each(|job| drop(self.it.run(Command::Resume(operation(job)))));
        for _ in 0..=2 * self.runs.len() {
            for push in std::mem::take(&mut self.executing) {
                self.it.complete(&push, Action::ExecuteSuccess);
            }
            for text in KEYS.into_iter().filter(|_| self.limits.halt_on_failure) {
                self.it.change_gate(GateChange::Release { key: key(text) });
            }
            self.it.wait(31);
            if self.it.gate().unwrap().usage().active_runs == 0 {
                assert!(KEYS.iter().all(|text| self.it.gate().unwrap().key_row(&key(text)).is_none()));
                return;
            }
            self.dispatch();
        }
        panic!("runs are stuck: {:?}", self.it.gate());
    }
}

/// Submits each wave of jobs, starts up to 12 runs with dispatches of `runs_max`, and finishes every second one. The jobs
/// have several keys, kinds and priorities, and one of two gates or none.
fn start_order(limits: GateLimits, waves: &[Vec<usize>], runs_max: u32) -> Vec<String> {
    let (mut it, mut order, mut submitted) = (Fixture::with_gate(limits), Vec::new(), 0);
    for wave in waves {
        for choice in wave {
            submitted += 1;
            let mut spec = gated(&format!("{}{submitted}", choice % 7));
            spec.priority = i32::from(choice % 11 < 2);
            if choice % 13 < 2 {
                spec.kind = "other".parse().unwrap();
            }
            match (choice % 17, &mut spec.extension.gate) {
                (0..2, gate) => *gate = None,
                (2..4, Some(gate)) => {
                    (gate.name, gate.limits) = ("second".parse().unwrap(), Some(per_key(2)))
                }
                _ => {}
            }
            it.submit(spec);
        }
        let dispatch = Command::Dispatch(Dispatch { session: it.session(), runs_max, only: None });
        let replies = it.entry([vec![Command::Tick], vec![dispatch; (12 / runs_max) as usize]].concat());
        let pushes = replies.into_iter().flat_map(|reply| match reply {
            Reply::Dispatched(dispatched) => dispatched.pushes,
            _ => Vec::new(),
        });
        for (position, push) in pushes.enumerate() {
            order.push(push.spec.task_id.to_string());
            if position % 2 == 0 {
                it.complete(&push, [Action::ExecuteSuccess, Action::ExecuteException][position / 2 % 2]);
            }
        }
        it.wait(31);
    }
    order
}

fn limits() -> impl Strategy<Value = GateLimits> {
    let counts = (proptest::option::of(1..3_u32), proptest::option::of(1..4_u32));
    (0..4, counts, any::<[bool; 2]>()).prop_map(|(mode, (concurrency, total_concurrency), rates)| {
        let [rate, total_rate] = rates.map(|is_set| is_set.then_some(RATE));
        let limits = match mode {
            0 => GateLimits { concurrency, ..GateLimits::default() },
            1 => GateLimits { concurrency, hold: GateHold::Run, ..GateLimits::default() },
            _ => GateLimits { halt_on_failure: mode == 3, ..ordered() },
        };
        GateLimits { total_concurrency, rate, total_rate, ..limits }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::with_cases(48) })]

    #[test]
    fn no_start_exceeds_a_limit_and_no_permit_leaks(
        limits in limits(),
        operations in prop::collection::vec((0..19_u8, 0..1000_usize), 40..90),
    ) {
        let it = Fixture::with_gate(limits);
        let mut scenario = Scenario { it, limits, runs: BTreeMap::new(), executing: Vec::new(), starts: Vec::new() };
        operations.into_iter().for_each(|(code, choice)| scenario.perform(code, choice));
        scenario.drain();
    }

    #[test]
    #[ignore = "slow"]
    fn one_dispatch_starts_the_same_runs_as_many_single_ones(
        limits in limits(),
        waves in prop::collection::vec(prop::collection::vec(0..1000_usize, 5..30), 1..4),
    ) {
        prop_assert_eq!(start_order(limits, &waves, 12), start_order(limits, &waves, 1));
    }
}
