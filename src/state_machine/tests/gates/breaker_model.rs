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
    has_failed: bool,
    is_at_most_once: bool,
    execution: Option<(Push, Timestamp)>,
    is_cancelled: bool,
}

/// What a failed probe would do to a run, in the order in which a breaker prefers them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Untried,
    Retried,
    Expendable,
    AtMostOnce,
}

impl Run {
    fn class(&self) -> Class {
        match (self.retries < self.retries_max, self.has_failed) {
            _ if self.is_at_most_once => Class::AtMostOnce,
            (true, false) => Class::Untried,
            (true, true) => Class::Retried,
            (false, _) => Class::Expendable,
        }
    }
}

#[derive(Default)]
struct Key {
    /// The counted failures since the last success.
    failures: Vec<(RunId, Timestamp)>,
    tripped_at: Option<Timestamp>,
    /// The probes that took the key's turn.
    probes: Vec<(RunId, Timestamp)>,
    untried_failures: usize,
    /// The start of the last probe that had no retries.
    last_risk: Option<Timestamp>,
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

    /// When a run of this class may probe, while the key has runs with retries.
    fn next_probe(&self, class: Class) -> Timestamp {
        let tripped_at = self.tripped_at.expect("the key has tripped");
        let doublings = match class {
            Class::Untried => self.untried_failures,
            Class::Retried => self.probes.len(),
            Class::Expendable | Class::AtMostOnce => return self.last_risk.unwrap_or(tripped_at) + PROBE_MAX,
        };
        self.probes.last().map_or(tripped_at, |(_, at)| *at)
            + Millis::from_secs([10, 20, 40][doublings.min(2)])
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
                let mut spec = retrying(&format!("{text}{}", self.it.machine.applied_index()), retries_max);
                let is_at_most_once = choice.is_multiple_of(9);
                spec.extension.at_most_once = is_at_most_once;
                let id = self.it.submit(spec);
                let (has_begun, is_cancelled) = (false, false);
                let run = Run {
                    key: text,
                    retries: 0,
                    retries_max,
                    ready_at: now,
                    has_begun,
                    has_failed: false,
                    is_at_most_once,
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
                self.runs.retain(|_, run| run.execution.take().is_none() || !run.is_at_most_once);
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
            key.untried_failures +=
                usize::from(run.class() == Class::Untried && key.tripped_at.is_some_and(|at| at < started));
            run.has_failed = true;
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
            let has_extras = self.has_extra_probes(self.runs[&push.run].key);
            let run = self.runs.get_mut(&push.run).unwrap();
            let key = self.keys.get_mut(run.key).unwrap();
            if key.is_held(now) && !(has_extras && run.class() == Class::Expendable) {
                key.probes.push((push.run, now));
            }
            if key.is_held(now) && run.class() >= Class::Expendable {
                key.last_risk = Some(now);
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
        let new = new.into_iter().take(if free == 0 || self.limits.ordered { free } else { usize::MAX });
        let candidates = Vec::from_iter(holding.into_iter().chain(new));
        let has_had_turn = |id: RunId, run: &Run| {
            let takes_turns = run.has_begun || run.class() == Class::AtMostOnce;
            takes_turns && key.probes.last().is_some_and(|(last, _)| id <= *last)
        };
        let first_of = |only: Option<Class>| {
            let of_class = candidates.iter().filter(|(_, run)| only.is_none_or(|only| run.class() == only));
            of_class.min_by_key(|(id, run)| (run.class(), has_had_turn(**id, run), **id)).copied()
        };
        let (has_extras, turn_at) = (self.has_extra_probes(text), key.next_probe(Class::Retried));
        let turn = first_of(None).filter(|(_, run)| match run.class() {
            Class::Untried => now >= key.next_probe(Class::Untried),
            Class::Expendable if has_extras => false,
            Class::AtMostOnce if has_extras => {
                now >= (turn_at + PROBE_MAX).max(key.next_probe(Class::AtMostOnce))
            }
            Class::Retried | Class::Expendable | Class::AtMostOnce => now >= turn_at,
        });
        let extra = first_of(Some(Class::Expendable))
            .filter(|_| has_extras && now >= key.next_probe(Class::Expendable));
        let mut starts = Vec::from_iter(turn.into_iter().chain(extra));
        // Two runs that have not begun may compete for the last permit.
        if starts.iter().filter(|(_, run)| !run.has_begun).count() > free {
            starts.sort_by_key(|(id, _)| **id);
            starts.pop();
        }
        starts.into_iter().map(|(id, _)| *id).collect()
    }

    fn has_class(&self, text: &str, class: Class) -> bool {
        self.runs.values().any(|run| run.key == text && run.class() == class)
    }

    /// Whether the runs without retries probe besides the others.
    fn has_extra_probes(&self, text: &str) -> bool {
        !self.limits.ordered && (self.has_class(text, Class::Untried) || self.has_class(text, Class::Retried))
    }

    fn compare(&self) {
        for (text, key) in &self.keys {
            let has_extra = self.has_class(text, Class::Expendable) && self.has_extra_probes(text);
            let classes = [
                (Class::Untried, self.has_class(text, Class::Untried)),
                (Class::Retried, true),
                (Class::Expendable, has_extra),
            ];
            let applying = classes.into_iter().filter(|(_, applies)| *applies && key.is_held(self.it.now));
            let next_probe = applying.map(|(class, _)| key.next_probe(class)).min();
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
