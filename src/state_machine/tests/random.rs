//! Differential test. It applies random commands to an in-memory state machine, to the reference model, and
//! to a state machine that flushes to a base store and occasionally crashes.
//!
//! `RAFTSMAN_SEED=7` replays one seed, and `RAFTSMAN_SEEDS=5000` runs more seeds. The test counts the rare
//! cases that it reaches and fails if there are too few, because it would then prove little.
//! `RAFTSMAN_RECORD=file` saves the log of the last seed for `released`.

mod commands;
mod failure_handlers;
mod feedback;
mod history_size;
mod job_sets;
mod jobs;
mod manual_retries;
mod outbox;
mod pauses;
mod plans;
mod resubmissions;
mod trackers;
mod views;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use raftsman_domain::{ExecutionId, NodeGroup, RunId, Timestamp};
use raftsman_test_seeds::Seeds;

use self::views::{differing_lines, rows, view_of_machine, view_of_model};
use super::formats::released;
use super::model::Model;
use super::{counters, restore};
use crate::fixture::{Fixture, MemoryBase};
use crate::retention::purge_search::{ExpiredRuns, PurgeCandidates};
use crate::schema::command::{Command, LogEntry, Purge, RaiseLevel};
use crate::schema::level::{CHECKPOINTS, EXTENSIONS, FIRST, HISTORY_BYTES, JOB_SETS, NEWEST, PURGE};
use crate::schema::reply::Reply;
use crate::{Effect, StateMachine, WriteBuffer};

const SEEDS: u64 = 36;
/// The seeds from this one on reach all rare cases, whereas the lowest seeds do not.
const SEED_FIRST: u64 = 33;
const RELEASED_LEVELS: [u32; 7] = [FIRST, PURGE, HISTORY_BYTES, CHECKPOINTS, 17, 18, 19];
const STEPS: usize = 550;
/// The number of `Expire` commands per entry. The model has no work limit, so the state machine needs several
/// to keep up.
const EXPIRES: usize = 8;

/// How often each rare case must be reached across all seeds.
const REQUIRED_CASES: &[(&str, u64)] = &[
    ("stale completion", 200),
    ("duplicate completion", 100),
    ("dead", 100),
    ("dead by reclaims", 40),
    ("reclaimed", 200),
    ("returned", 100),
    ("taken over", 20),
    ("replaced while executing", 40),
    ("stalled", 50),
    ("decided without a plan", 5),
    ("misfired", 100),
    ("previous run still active", 100),
    ("range extended", 100),
    ("next cycle before retry", 15),
    ("deadline passed", 50),
    ("duplicate request", 50),
    ("request too old", 100),
    ("another request under the same key", 50),
    ("plan rejected", 50),
    ("terminated", 20),
    ("updated", 100),
    ("updated while executing", 30),
    ("updated while ready", 20),
    ("rescheduled", 20),
    ("moved to another group", 4),
    ("update conflicts", 20),
    ("update of an ended job", 15),
    ("key taken by another job", 5),
    ("a retry takes a newer revision", 20),
    ("dispatch in a paused group", 20),
    ("dispatch to a drained TaskTracker", 20),
    ("slots changed", 15),
    ("retried manually", 25),
    ("expired", 300),
    ("feedback acknowledged", 100),
    ("duplicate feedback failure", 20),
    ("feedback dropped", 20),
    ("dead letter", 20),
    ("dead letter dropped", 2),
    ("feedback retried manually", 15),
    ("feedback expired", 20),
    ("no feedback for an unexecuted run", 50),
    ("suspended", 20),
    ("run suspended", 10),
    ("resumed", 10),
    ("occurrences skipped while suspended", 10),
    ("no retry of a suspended job", 3),
    ("triggered", 5),
    ("triggered early", 3),
    ("deleted", 5),
    ("revision mismatch", 10),
    ("replaced session", 20),
    ("node event purged", 20),
    ("group in use", 5),
    ("group deleted", 1),
    ("opened from disk", 100),
    ("replayed entries", 500),
    ("read through three write buffers", 100),
    ("retained a flushed write buffer", 100),
    ("time went back", 50),
    ("time series purged", 100),
    ("range deletes", 20),
    ("purge plan used", 20),
    ("purge plan discarded", 5),
];

#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_on_random_commands() {
    run_seeds(|_| Setup::newest(Mix::Basic), REQUIRED_CASES);
}

/// Half of the seeds are upgraded to the newest level halfway.
#[test]
#[ignore = "slow"]
fn machine_model_and_disk_agree_at_released_levels_and_across_upgrades() {
    let setup = |seed: u64| {
        let level = RELEASED_LEVELS[(seed / 2) as usize % RELEASED_LEVELS.len()];
        let final_level = if seed.is_multiple_of(2) { NEWEST } else { level };
        // The model does not know how resolved runs and applied definitions of the older levels are recognized.
        let mix = if level < final_level && level < CHECKPOINTS { Mix::Basic } else { Mix::ScheduleSets };
        Setup { level, final_level, mix }
    };
    run_seeds(setup, &[("range deletes", 20), ("purge plan used", 5)]);
}

/// A sample of the slow tests for the quick suite.
#[test]
fn machine_model_and_disk_agree_on_one_seed() {
    run_seed(SEED_FIRST, Setup::newest(Mix::ScheduleSets));
}

#[derive(Clone, Copy)]
struct Setup {
    level: u32,
    /// The feature level of the second half of the steps.
    final_level: u32,
    mix: Mix,
}

impl Setup {
    fn newest(mix: Mix) -> Setup {
        Setup { level: NEWEST, final_level: NEWEST, mix }
    }
}

/// The commands to generate, as far as the feature level allows them. Each mix includes those before it.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Mix {
    Basic,
    Retries,
    JobSets,
    ScheduleSets,
    Resubmissions,
    Pauses,
    Outboxes,
    FailureHandlers,
}

/// Runs the seeds, and checks that the required rare cases were reached.
fn run_seeds(setup_of: fn(u64) -> Setup, required: &[(&str, u64)]) {
    let seeds = Seeds::select(SEED_FIRST..SEED_FIRST + SEEDS);
    let mut coverage = BTreeMap::<&str, u64>::new();
    for seed in seeds.iter() {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        let simulation = run_seed(seed, setup_of(seed));
        if let Some(to) = std::env::var_os("RAFTSMAN_RECORD") {
            std::fs::write(to, released::record(&simulation.memory.log)).unwrap();
        }
        simulation
            .model
            .coverage
            .iter()
            .for_each(|(case, count)| *coverage.entry(case).or_default() += count);
    }
    println!("reached: {coverage:#?}");
    let missed: Vec<_> = required
        .iter()
        .filter(|(case, least)| coverage.get(case).copied().unwrap_or_default() < *least)
        .collect();
    assert!(
        !seeds.are_complete() || missed.is_empty(),
        "rare cases were not reached often enough: {missed:?}; reached: {coverage:?}"
    );
}

fn run_seed(seed: u64, setup: Setup) -> Simulation {
    let mut simulation = Simulation::new(seed, setup);
    (0..STEPS).for_each(|_| simulation.step());
    simulation.compare();
    simulation.compare_with_first_level();
    restore::check(&mut simulation.memory, "random commands");
    simulation
}

/// splitmix64 (Steele, Lea and Flood, 2014).
pub(super) struct Rng(pub(super) u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let x = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    }

    pub(super) fn below(&mut self, n: u64) -> u64 {
        self.next() % n
    }

    pub(super) fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> Option<T> {
        if from.is_empty() { None } else { Some(from[self.below(from.len() as u64) as usize].clone()) }
    }

    pub(super) fn choose<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize]
    }
}

struct Simulation {
    rng: Rng,
    setup: Setup,
    /// The current feature level.
    level: u32,
    /// A separate generator, because alarms are independent of all other state.
    alarm_rng: Rng,
    /// A separate generator, so that deduplicated commands do not affect other choices.
    dedup_rng: Rng,
    /// A separate generator for the steps of the purge search.
    search_rng: Rng,
    /// The intermediate results of the purge search in progress, and the plan of the last one.
    oldest: Option<ExpiredRuns>,
    read: Option<PurgeCandidates>,
    purge_plan: Option<Purge>,
    at: u64,
    memory: Fixture,
    model: Model,
    disk: FlushingReplica,
    /// Every execution that was ever dispatched, with its run.
    executions: Vec<(ExecutionId, RunId)>,
}

/// A state machine that flushes its write buffers with a delay and is sometimes reopened.
struct FlushingReplica {
    machine: StateMachine,
    base: Arc<MemoryBase>,
    sealed: VecDeque<Arc<WriteBuffer>>,
}

impl Simulation {
    fn new(seed: u64, setup: Setup) -> Simulation {
        let base = Arc::new(MemoryBase::default());
        let machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
        Simulation {
            rng: Rng(seed),
            setup,
            level: FIRST,
            alarm_rng: Rng(!seed),
            dedup_rng: Rng(seed.rotate_left(32)),
            search_rng: Rng(seed.rotate_left(16)),
            oldest: None,
            read: None,
            purge_plan: None,
            at: 1_000_000,
            memory: Fixture::for_replay(),
            model: Model::default(),
            disk: FlushingReplica { machine, base, sealed: VecDeque::new() },
            executions: Vec::new(),
        }
    }

    fn step(&mut self) {
        self.advance_time();
        let previous_level = self.level;
        self.level =
            if self.memory.log.len() < STEPS / 2 { self.setup.level } else { self.setup.final_level };
        let is_retry = self.setup.mix >= Mix::Retries && self.level >= EXTENSIONS && self.rng.one_in(3);
        let mut commands = if self.setup.mix >= Mix::FailureHandlers && self.rng.one_in(8) {
            self.successful_retry()
        } else if self.setup.mix == Mix::Outboxes && self.rng.one_in(4) {
            self.outbox_commands()
        } else if self.setup.mix >= Mix::Pauses && self.rng.one_in(5) {
            self.pause_commands()
        } else if self.setup.mix >= Mix::Resubmissions && self.rng.one_in(5) {
            self.resubmission()
        } else if self.setup.mix >= Mix::JobSets && self.level >= JOB_SETS && self.rng.one_in(5) {
            self.job_set_commands()
        } else if is_retry {
            self.retry_commands()
        } else {
            self.commands()
        };
        if self.alarm_rng.one_in(8) {
            // The alarm command goes first, because the model does not count the ids that job log lines
            // consume.
            commands.insert(0, self.alarm());
        }
        let plan = self.purge_plan.take_if(|_| commands.last() == Some(&Command::Expire));
        let has_plan = plan.is_some();
        if let Some(plan) = plan {
            commands.insert(commands.len() - EXPIRES, Command::Purge(plan));
        }
        if self.level > previous_level {
            commands.insert(0, Command::RaiseLevel(RaiseLevel { to: self.level }));
        }
        let entry =
            LogEntry::new(Timestamp::from_millis(self.at), commands.into_iter().map(|it| self.envelope(it)));
        let index = self.memory.machine.applied_index() + 1 + self.rng.below(2);
        let applied = self.memory.apply_at(index, entry.clone());
        let replies: Vec<Reply> = applied.replies.iter().map(job_sets::without_explanations).collect();
        let expected = self.model.apply(index, &entry);
        assert_eq!(replies, expected, "machine and model, after {index}: {entry:#?}");
        assert_eq!(self.disk.machine.apply(index, &entry).unwrap(), applied, "on disk, after {entry:?}");
        assert_eq!(self.disk.machine.digest(), self.memory.machine.digest(), "after {entry:?}");
        for reply in &replies {
            if let Reply::Dispatched(dispatched) = reply {
                self.executions.extend(dispatched.pushes.iter().map(|push| (push.execution, push.run)));
            }
        }
        self.flush_or_crash();
        if has_plan {
            let is_used = !applied.effects.contains(&Effect::PurgeHintUnusable);
            self.count_case(if is_used { "purge plan used" } else { "purge plan discarded" }, 1);
        }
        if self.rng.one_in(16) || has_plan {
            self.compare();
        }
        while self.level >= PURGE && !self.search_rng.one_in(3) {
            self.advance_search();
        }
    }

    /// Advances the leader's purge search by one step. The in-memory state machine always verifies the plan,
    /// whereas the one with a base store usually trusts it.
    fn advance_search(&mut self) {
        let tables = self.disk.machine.tables();
        if let Some(oldest) = self.oldest.take() {
            self.read = oldest.read().unwrap();
        } else if let Some(read) = self.read.take() {
            // Keep some plans for a long time, so that their jobs change before they are applied.
            if !read.is_stale(tables) && (self.purge_plan.is_none() || self.search_rng.one_in(8)) {
                self.purge_plan = read.to_command(tables).unwrap();
            }
        } else {
            self.oldest = Some(tables.expired_runs().unwrap());
        }
    }

    fn count_case(&mut self, case: &'static str, count: u64) {
        *self.model.coverage.entry(case).or_default() += count;
    }

    fn advance_time(&mut self) {
        match self.rng.below(60) {
            0 => self.at += self.rng.below(600_000),
            1 | 2 => {
                self.at -= self.rng.below(3000);
                self.count_case("time went back", 1);
            }
            3..=13 => self.at += self.rng.below(5000),
            14..=40 => self.at += self.rng.below(400),
            _ => {}
        }
    }

    /// Randomly seals and flushes write buffers, and sometimes simulates a crash that loses all unflushed
    /// data.
    fn flush_or_crash(&mut self) {
        let disk = &mut self.disk;
        if self.rng.one_in(3) {
            disk.sealed.extend(disk.machine.seal());
        }
        if disk.machine.sealed_buffers() >= 2 {
            *self.model.coverage.entry("read through three write buffers").or_default() += 1;
        }
        if self.rng.one_in(4)
            && let Some(buffer) = disk.sealed.pop_front()
        {
            disk.base.write(&buffer);
            let retain = buffer.last_index().is_multiple_of(2);
            disk.machine.flushed_retaining(&buffer, retain);
            *self.model.coverage.entry("retained a flushed write buffer").or_default() += u64::from(retain);
            *self.model.coverage.entry("range deletes").or_default() +=
                buffer.deleted_ranges().count() as u64;
        }
        if self.rng.one_in(40) {
            self.crash_and_reopen();
        }
    }

    fn crash_and_reopen(&mut self) {
        let disk = &mut self.disk;
        disk.sealed.clear();
        (self.oldest, self.read) = (None, None);
        disk.machine = StateMachine::open(Arc::clone(&disk.base) as _).unwrap();
        let durable = disk.machine.applied_index();
        let lost: Vec<_> = self.memory.log.iter().filter(|(index, _)| *index > durable).collect();
        let replayed = lost.len() as u64;
        lost.into_iter().for_each(|(index, entry)| drop(disk.machine.apply(*index, entry).unwrap()));
        assert_eq!(disk.machine.digest(), self.memory.machine.digest(), "opened at {durable} and replayed");
        self.count_case("opened from disk", 1);
        self.count_case("replayed entries", replayed);
    }

    fn compare(&mut self) {
        self.memory.check();
        assert_eq!(self.disk.machine.check().unwrap(), [], "on disk, after {:#?}", self.memory.log.last());
        assert_eq!(rows(&self.disk.machine), self.memory.rows());
        self.compare_members();
        let (machine, model) = (view_of_machine(&self.memory.machine), view_of_model(&self.model));
        let differ = differing_lines(&machine, &model);
        assert!(differ.is_empty(), "machine and model differ:\n{differ}after {:#?}", self.memory.log.last());
        let (counted, shown) = (counters::of_machine(&self.memory.machine), counters::of_model(&self.model));
        assert_eq!(
            counted,
            shown,
            "the counters differ from the model's runs after {:#?}",
            self.memory.log.last()
        );
        assert_eq!(
            counters::series_of(&self.memory.machine),
            self.model.series,
            "after {:#?}",
            self.memory.log.last()
        );
    }

    /// Checks that range deletes leave the same rows as the individual deletes of feature level 1.
    fn compare_with_first_level(&self) {
        if self.level != PURGE {
            return;
        }
        let mut first = Fixture::for_replay();
        for (index, entry) in &self.memory.log {
            let commands = entry
                .commands
                .iter()
                .filter(|it| !matches!(it.command, Command::RaiseLevel(_) | Command::Purge(_)));
            first.apply_at(*index, LogEntry { at: entry.at, commands: commands.cloned().collect() });
        }
        assert_eq!(self.memory.rows(), first.rows());
    }
}

fn group(rng: &mut Rng) -> NodeGroup {
    NodeGroup::new(rng.choose(&["trade", "trade", "trade", "stock"])).unwrap()
}
