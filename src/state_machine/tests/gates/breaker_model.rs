//! A reference model of a gate with a breaker. It predicts every start, retry and trip from the commands and the time alone.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use raftsman_domain::{Action, GateHold, GateLimits, Millis, RunId, Timestamp};

use super::breakers::{retrying, with_breaker};
use super::{key, ordered, per_key};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::gate::GateChange;
use crate::schema::reply::{Push, Reply};
use crate::tests::helpers::cancel;

const KEYS: [&str; 2] = ["a", "b"];
const BACKOFF: Millis = Millis::from_secs(3);
const PROBE_MAX: Millis = Millis::from_secs(40);
const GIVE_UP_AFTER: Millis = Millis::from_secs(1000);

struct Run {
    key: &'static str,
    retries: u32,
    retries_max: u32,
    ready_at: Timestamp,
    has_begun: bool,
    execution: Option<(Push, Timestamp)>,
    is_cancelled: bool,
}

#[derive(Default)]
struct Key {
    /// The counted failures since the last success.
    failures: Vec<(RunId, Timestamp)>,
    tripped_at: Option<Timestamp>,
    probes: Vec<(RunId, Timestamp)>,
}

struct Model {
    it: Fixture,
    limits: GateLimits,
    /// The active runs. Their ids are in the order of submission.
    runs: BTreeMap<RunId, Run>,
    keys: BTreeMap<&'static str, Key>,
    has_lost_tracker: bool,
}

impl Key {
    fn is_held(&self, now: Timestamp) -> bool {
        self.tripped_at.is_some_and(|at| now < at + GIVE_UP_AFTER)
    }

    fn next_probe(&self) -> Option<Timestamp> {
        let delay = Millis::from_secs([10, 20, 40][self.probes.len().min(2)]);
        self.probes.last().map(|(_, at)| *at).or(self.tripped_at).map(|last| last + delay)
    }
}

impl Model {
    fn perform(&mut self, operation: u8, choice: usize) {
        let (text, now) = (KEYS[choice % 5 / 4], self.it.now);
        let pick = |ids: Vec<&RunId>| ids.get(choice % ids.len().max(1)).map(|id| **id);
        let executing = self.runs.iter().filter(|(_, run)| run.execution.is_some());
        match (operation, pick(self.runs.keys().collect()), pick(executing.map(|(id, _)| id).collect())) {
            (0..=2, ..) => {
                let retries_max = [0, 1, 3][choice % 3];
                let id = self
                    .it
                    .submit(retrying(&format!("{text}{}", self.it.machine.applied_index()), retries_max));
                let (has_begun, is_cancelled) = (false, false);
                let run = Run {
                    key: text,
                    retries: 0,
                    retries_max,
                    ready_at: now,
                    has_begun,
                    execution: None,
                    is_cancelled,
                };
                self.runs.insert(id, run);
            }
            (3..=8, _, Some(id)) => {
                self.complete(id, [Action::ExecuteLater, Action::ExecuteException][choice % 2])
            }
            (9, _, Some(id)) => {
                self.complete(id, [Action::ExecuteSuccess, Action::ExecuteFailed][choice % 4 / 3])
            }
            (10, Some(id), _) if choice.is_multiple_of(2) => {
                self.it.run(cancel(id.job));
                self.runs.get_mut(&id).unwrap().is_cancelled = true;
            }
            (11, ..) if choice.is_multiple_of(4) => {
                let is_tripped = self.keys[text].tripped_at.is_some();
                assert_eq!(
                    self.it.change_gate(GateChange::ResetBreaker { key: key(text) }),
                    Reply::Changed(is_tripped)
                );
                if is_tripped {
                    self.keys.insert(text, Key::default());
                }
            }
            // A second loss would make the runs suspected poison jobs.
            (12, ..) if !self.has_lost_tracker => {
                self.has_lost_tracker = true;
                self.it.lose_tracker();
                self.runs.values_mut().for_each(|run| run.execution = None);
            }
            (13, ..) => self.it.reopen(),
            (14, ..) if choice.is_multiple_of(4) => self.it.advance_ms(600_000),
            _ => self.it.advance_ms([1_000, 3_000, 10_000, 20_000, 40_000][choice % 5]),
        }
        self.runs.retain(|_, run| !run.is_cancelled || run.execution.is_some());
        self.it.entry(vec![Command::Tick, Command::Tick]);
        for text in KEYS {
            let is_old =
                self.keys[text].failures.last().is_some_and(|(_, at)| *at + GIVE_UP_AFTER <= self.it.now);
            if is_old && self.runs.values().all(|run| run.key != text) {
                self.keys.insert(text, Key::default());
            }
        }
        if !choice.is_multiple_of(3) {
            self.dispatch();
        }
        self.compare();
    }

    fn complete(&mut self, id: RunId, action: Action) {
        let (run, now) = (self.runs.get_mut(&id).unwrap(), self.it.now);
        let ((push, started), key) = (run.execution.take().unwrap(), self.keys.get_mut(run.key).unwrap());
        self.it.complete(&push, action);
        if action == Action::ExecuteSuccess && key.tripped_at.is_none_or(|at| at < started) {
            *key = Key::default();
        }
        let counts = action.is_retryable() && !run.is_cancelled;
        if counts {
            key.failures.push((id, now));
            let runs = BTreeSet::from_iter(key.failures.iter().map(|(run, _)| run));
            if key.failures.len() >= 2 && (self.limits.ordered || runs.len() > 1) {
                key.tripped_at.get_or_insert(now);
            }
        }
        if counts && run.retries < run.retries_max {
            run.retries += u32::from(!key.is_held(now));
            run.ready_at = now + BACKOFF;
        } else {
            self.runs.remove(&id);
        }
    }

    fn dispatch(&mut self) {
        let now = self.it.now;
        let expected: BTreeSet<RunId> = KEYS.into_iter().flat_map(|text| self.starts(text)).collect();
        let (_, startable) = self.it.usable_slots();
        let pushes = self.it.dispatch();
        assert_eq!(BTreeSet::from_iter(pushes.iter().map(|push| push.run)), expected, "the runs that start");
        assert_eq!(startable, expected.len() as u64, "the count of the runs that can start");
        for push in pushes {
            let run = self.runs.get_mut(&push.run).unwrap();
            let key = self.keys.get_mut(run.key).unwrap();
            if key.is_held(now) {
                key.probes.push((push.run, now));
            }
            (run.has_begun, run.execution) = (true, Some((push, now)));
        }
    }

    fn starts(&self, text: &str) -> Vec<RunId> {
        let (key, now) = (&self.keys[text], self.it.now);
        let active = Vec::from_iter(self.runs.iter().filter(|(_, run)| run.key == text));
        let ready = active.iter().filter(|(_, run)| run.execution.is_none() && run.ready_at <= now);
        let (holding, new): (Vec<_>, Vec<_>) =
            ready.copied().partition(|(_, run)| run.has_begun && self.limits.hold == GateHold::Run);
        let limit = if self.limits.ordered { Some(1) } else { self.limits.concurrency };
        let permits = active.iter().filter(|(_, run)| run.has_begun).count();
        let free = limit.map_or(usize::MAX, |limit| limit as usize - permits);
        if !key.is_held(now) {
            return holding.into_iter().chain(new.into_iter().take(free)).map(|(id, _)| *id).collect();
        }
        let due = key.next_probe().unwrap();
        let new = new.into_iter().take(if free == 0 || self.limits.ordered { free } else { usize::MAX });
        let is_last_try = |run: &Run| run.retries == run.retries_max;
        let has_had_turn = |id: RunId| key.probes.last().is_some_and(|(last, _)| id <= *last);
        let best = holding
            .into_iter()
            .chain(new)
            .min_by_key(|(id, run)| (is_last_try(run), has_had_turn(**id), **id));
        let may_sacrifice =
            self.limits.ordered || now >= due + PROBE_MAX || active.iter().all(|(_, run)| is_last_try(run));
        Vec::from_iter(
            best.filter(|(_, run)| now >= due && (may_sacrifice || !is_last_try(run))).map(|(id, _)| *id),
        )
    }

    fn compare(&self) {
        for (text, key) in &self.keys {
            let next_probe = key.next_probe().filter(|_| key.is_held(self.it.now));
            let trip = self.it.trip(text).map(|trip| (trip.at, trip.next_probe));
            assert_eq!(trip, key.tripped_at.map(|at| (at, next_probe)), "the trip of key {text}");
        }
        for (id, run) in &self.runs {
            assert_eq!(
                self.it.active(*id).map(|live| live.retries),
                Some(run.retries),
                "the retries of {id}"
            );
        }
        assert_eq!(self.it.gate().unwrap().usage().active_runs, self.runs.len() as u64);
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        max_shrink_iters: 100,
        ..ProptestConfig::with_cases(32)
    })]

    #[test]
    fn breaker_matches_its_reference_model(
        mode in 0..4_u8,
        operations in prop::collection::vec((0..18_u8, 0..1000_usize), 60..120),
    ) {
        let limits = with_breaker(match mode {
            0 | 1 => GateLimits::default(),
            2 => GateLimits { hold: GateHold::Run, ..per_key(3) },
            _ => ordered(),
        });
        let (it, keys) = (Fixture::with_gate(limits).checked_at_the_end(), KEYS.map(|text| (text, Key::default())).into());
        let mut model = Model { it, limits, runs: BTreeMap::new(), keys, has_lost_tracker: false };
        operations.into_iter().for_each(|(operation, choice)| model.perform(operation, choice));
        model.it.check();
    }
}
