//! Differential test. It applies random commands to an in-memory state machine, to the reference model, and
//! to a state machine that flushes to a base store and occasionally crashes.
//!
//! `RAFTSMAN_SEED=7` replays one seed, and `RAFTSMAN_SEEDS=5000` runs more seeds. The test counts the rare
//! cases that it reaches and fails if there are too few, because it would then prove little.
//! `RAFTSMAN_RECORD=file` saves the log of the last seed for `released`.

mod job_sets;
mod manual_retries;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::ops::Bound;
use std::sync::Arc;

use super::alarm_model;
use super::counters;
use super::formats::released;
use super::memory_base::MemoryBase;
use super::model::{Model, State, Upcoming};
use crate::domain::{
    Action, Actor, AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget, Backoff, BizLogLevel, BizLogLine,
    ClientId, CronSchedule, DstRule, ExecutionId, Identity, JobId, JobPatch, JobSpec, Kind, Millis,
    MisfirePolicy, NodeGroup, OnConflict, Outcome, Position, Principal, RepeatSchedule, RequestId,
    RetryPolicy, RunId, Schedule, SchedulePatch, SessionId, TaskId, Timestamp,
};
use crate::state_machine::retention::purge_search::{ExpiredRuns, PurgeCandidates};
use crate::state_machine::schema::alarm::{AlarmReading, AlarmTransition};
use crate::state_machine::schema::command::{
    AckFeedback, AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, Audited, BizLog, Cancel, ClientOpen,
    Command, Complete, Completion, Deduplicated, DeleteGroup, Dispatch, DispatchOnly, Drain, ExecutionLines,
    FeedbackDrop, FeedbackFailed, FeedbackFailure, FeedbackRetry, FeedbackSelector, Fingerprint, GroupSample,
    JobOperation, JobPlan, JobRef, JobTrackerSample, LogEntry, OfflineReason, PauseQueue, Plan, Purge,
    RaiseLevel, Reclaim, ReclaimReason, RequestKey, ResumeQueue, Retry, RetryTarget, Return, RunClass,
    SetAlarms, SetLimits, SetSlots, SilenceAlarm, SkippedRange, Stats, Submit, Terminate, TrackerOffline,
    TrackerOnline, TrackerSample, Undrain, Update,
};
use crate::state_machine::schema::level::{EXTENSIONS, FIRST, JOB_SETS, PURGE};
use crate::state_machine::schema::limits::Limits;
use crate::state_machine::schema::reply::Reply;
use crate::state_machine::schema::row::{ActiveState, FeedbackState, NodeEvent, Recurrence, Row};
use crate::state_machine::{Effect, EmptyBaseStore, Key, StateMachine, WriteBuffer};

const SEEDS: u64 = 32;
/// The seeds from this one on reach all rare cases, whereas the lowest seeds do not.
const SEED_FIRST: u64 = 33;
const STEPS: usize = 550;
/// The number of `Expire` commands per entry. The model has no work limit, so the state machine needs several
/// to keep up.
const EXPIRES: usize = 8;
/// The interval between the occurrences of every cron job, in milliseconds.
const PERIOD: u64 = 700;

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
    ("time went back", 50),
    ("time series purged", 100),
    ("range deletes", 20),
    ("purge plan used", 20),
    ("purge plan discarded", 5),
];

#[test]
fn machine_model_and_disk_agree_on_random_commands() {
    run_seeds(|seed| if seed.is_multiple_of(2) { PURGE } else { FIRST }, REQUIRED_CASES);
}

/// Runs each seed at its feature level, and checks that the required rare cases were reached.
fn run_seeds(level_of: fn(u64) -> u32, required: &[(&str, u64)]) {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = match number("RAFTSMAN_SEED") {
        Some(seed) => seed..=seed,
        None => SEED_FIRST..=SEED_FIRST + number("RAFTSMAN_SEEDS").unwrap_or(SEEDS) - 1,
    };
    let all = seeds.clone().count() as u64 >= SEEDS;
    let mut coverage = BTreeMap::<&str, u64>::new();
    for seed in seeds {
        println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
        let mut simulation = Simulation::new(seed, level_of(seed));
        (0..STEPS).for_each(|_| simulation.step());
        simulation.compare();
        simulation.compare_with_first_level();
        if let Some(to) = std::env::var_os("RAFTSMAN_RECORD") {
            std::fs::write(to, released::record(&simulation.log)).unwrap();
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
        !all || missed.is_empty(),
        "rare cases were not reached often enough: {missed:?}; reached: {coverage:?}"
    );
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

    fn choose<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize]
    }
}

struct Simulation {
    rng: Rng,
    /// The feature level from the first entry on.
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
    memory: StateMachine,
    model: Model,
    disk: FlushingReplica,
    log: Vec<(u64, LogEntry)>,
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
    fn new(seed: u64, level: u32) -> Simulation {
        let base = Arc::new(MemoryBase::default());
        let machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
        Simulation {
            rng: Rng(seed),
            level,
            alarm_rng: Rng(!seed),
            dedup_rng: Rng(seed.rotate_left(32)),
            search_rng: Rng(seed.rotate_left(16)),
            oldest: None,
            read: None,
            purge_plan: None,
            at: 1_000_000,
            memory: StateMachine::open(Arc::new(EmptyBaseStore)).unwrap(),
            model: Model::default(),
            disk: FlushingReplica { machine, base, sealed: VecDeque::new() },
            log: Vec::new(),
            executions: Vec::new(),
        }
    }

    fn step(&mut self) {
        self.advance_time();
        let is_retry = self.level >= EXTENSIONS && self.rng.one_in(3);
        let mut commands = if self.level >= JOB_SETS && self.rng.one_in(5) {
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
        if self.log.is_empty() && self.level > FIRST {
            commands.insert(0, Command::RaiseLevel(RaiseLevel { to: self.level }));
        }
        let entry = LogEntry { at: Timestamp::from_millis(self.at), commands };
        let index = self.memory.applied_index() + 1 + self.rng.below(2);
        let applied = self.memory.apply(index, &entry).unwrap();
        let replies: Vec<Reply> = applied.replies.iter().map(job_sets::without_explanations).collect();
        let expected = self.model.apply(index, &entry);
        assert_eq!(replies, expected, "machine and model, after {index}: {entry:#?}");
        assert_eq!(self.disk.machine.apply(index, &entry).unwrap(), applied, "on disk, after {entry:?}");
        assert_eq!(self.disk.machine.digest(), self.memory.digest(), "after {entry:?}");
        for reply in &replies {
            if let Reply::Dispatched(dispatched) = reply {
                self.executions.extend(dispatched.pushes.iter().map(|push| (push.execution, push.run)));
            }
        }
        self.log.push((index, entry));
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
            disk.machine.flushed(&buffer);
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
        let lost: Vec<_> = self.log.iter().filter(|(index, _)| *index > durable).collect();
        let replayed = lost.len() as u64;
        lost.into_iter().for_each(|(index, entry)| drop(disk.machine.apply(*index, entry).unwrap()));
        assert_eq!(disk.machine.digest(), self.memory.digest(), "opened at {durable} and replayed");
        self.count_case("opened from disk", 1);
        self.count_case("replayed entries", replayed);
    }

    fn compare(&self) {
        for machine in [&self.memory, &self.disk.machine] {
            let violations: Vec<String> = machine.check().unwrap().iter().map(ToString::to_string).collect();
            assert!(violations.is_empty(), "{violations:#?}, after {:#?}", self.log.last());
        }
        assert_eq!(rows(&self.disk.machine), rows(&self.memory));
        self.compare_members();
        let (machine, model) = (view_of_machine(&self.memory), view_of_model(&self.model));
        let differ = differing_lines(&machine, &model);
        assert!(differ.is_empty(), "machine and model differ:\n{differ}after {:#?}", self.log.last());
        let (counted, shown) = (counters::of_machine(&self.memory), counters::of_model(&self.model));
        assert_eq!(counted, shown, "the counters differ from the model's runs after {:#?}", self.log.last());
        assert_eq!(counters::series_of(&self.memory), self.model.series, "after {:#?}", self.log.last());
    }

    /// Checks that range deletes leave the same rows as the individual deletes of feature level 1.
    fn compare_with_first_level(&self) {
        if self.level != PURGE {
            return;
        }
        let mut first = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
        for (index, entry) in &self.log {
            let commands = entry
                .commands
                .iter()
                .filter(|command| !matches!(command, Command::RaiseLevel(_) | Command::Purge(_)));
            first.apply(*index, &LogEntry { at: entry.at, commands: commands.cloned().collect() }).unwrap();
        }
        assert_eq!(rows(&self.memory), rows(&first));
    }

    // Command generators.

    fn commands(&mut self) -> Vec<Command> {
        match self.rng.below(108) {
            0..=3 => vec![self.update(), self.dispatch()],
            4..=21 => {
                let submit = self.submit();
                if self.rng.one_in(2) { vec![submit, self.dispatch()] } else { vec![submit] }
            }
            22..=41 => vec![Command::Tick, self.dispatch()],
            42..=57 => vec![self.complete(), self.dispatch()],
            58..=61 => [vec![self.complete()], self.feedback()].concat(),
            62..=67 => vec![self.plan()],
            68..=71 => vec![self.cancel()],
            72..=75 => vec![self.online()],
            76 => vec![self.offline()],
            77..=80 => {
                let (executions, started) = (self.some_executions(), self.rng.one_in(2));
                vec![Command::Return(Return { executions, started })]
            }
            81 | 82 => vec![self.reclaim()],
            83..=85 => vec![self.terminate()],
            86..=88 => vec![self.retry()],
            89 | 90 => vec![Command::Expire; EXPIRES],
            91 => vec![self.limits()],
            92 => vec![self.flow_control_command(), self.flow_control_command(), self.dispatch()],
            93 => vec![Command::ClientOpen(ClientOpen { identity: Identity::new("c").unwrap() })],
            94 => self.delete_group(),
            95 => vec![self.biz_log()],
            96 => vec![self.stats()],
            97..=100 => vec![Command::Suspend(self.on_job())],
            101 => vec![Command::Trigger(self.on_job())],
            102 => vec![self.resume()],
            103 if self.rng.one_in(2) => vec![Command::Delete(self.on_job())],
            103 => vec![self.resume()],
            104 => self.feedback(),
            _ => {
                vec![Command::Tick, self.plan(), Command::Tick, self.dispatch(), self.cancel(), self.submit()]
            }
        }
    }

    fn request(&mut self) -> RequestKey {
        let clients: Vec<ClientId> = self.model.clients.keys().copied().collect();
        match (self.rng.below(6), self.rng.pick(&clients)) {
            (0, _) => {
                let id = format!("r{}", self.rng.below(20));
                RequestKey::Id { id: RequestId::new(id).unwrap(), fingerprint: self.fingerprint() }
            }
            (1..=3, Some(client)) => {
                let high = self.log.len() as u64;
                let sequence = match self.rng.below(20) {
                    0 => high + 3000,
                    1..=6 => self.rng.below(high + 1),
                    _ => high,
                };
                RequestKey::Session { client, sequence, fingerprint: self.fingerprint() }
            }
            (4, _) if self.rng.one_in(9) => RequestKey::Session {
                client: ClientId(Position::new(9, 9)),
                sequence: 1,
                fingerprint: self.fingerprint(),
            },
            _ => RequestKey::None,
        }
    }

    /// Returns one of two fingerprints, so that a key is reused both for the same request and for a different
    /// one.
    fn fingerprint(&mut self) -> Fingerprint {
        Fingerprint::of("call", &[u8::from(self.rng.one_in(2))])
    }

    fn submit(&mut self) -> Command {
        let jobs = (0..=self.rng.below(3)).map(|_| Arc::new(self.spec())).collect();
        let rejected = (0..3).filter(|_| self.rng.one_in(9)).collect();
        Command::Submit(Submit { request: self.request(), jobs, rejected })
    }

    fn spec(&mut self) -> JobSpec {
        let rng = &mut self.rng;
        let task = TaskId::new(format!("t{}", rng.below(12))).unwrap();
        let mut spec = JobSpec::new(group(rng), task, Kind::new(rng.choose(&["a", "b"])).unwrap());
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
                first: rng.one_in(3).then(|| at + Millis::new(rng.below(9000))),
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
        spec
    }

    /// Generates an update from some fields of another random job, usually of the same type.
    fn update(&mut self) -> Command {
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
        let patch = JobPatch { run_timeout: invalid_timeout, ..patch };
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

    /// Generates a pause, drain or concurrency command, sometimes with a request id that may be reused.
    fn flow_control_command(&mut self) -> Command {
        let operation = self.unwrapped_flow_control_command();
        if !self.dedup_rng.one_in(3) {
            return operation;
        }
        let id = RequestId::new(format!("once{}", self.dedup_rng.below(40))).unwrap();
        let fingerprint = Fingerprint::of("held", format!("{operation:?}").as_bytes());
        let operation =
            Box::new(Command::Deduplicated(Deduplicated { id, fingerprint, inner: Box::new(operation) }));
        let actor = Actor { who: Principal::Owner, from: "::1".into() };
        if self.dedup_rng.one_in(2) {
            Command::Audited(Audited { actor, inner: operation })
        } else {
            *operation
        }
    }

    fn unwrapped_flow_control_command(&mut self) -> Command {
        let known: Vec<(NodeGroup, Identity)> = self.model.trackers.keys().cloned().collect();
        let rng = &mut self.rng;
        let unknown = (group(rng), Identity::new("w9").unwrap());
        let (node_group, identity) = rng.pick(&known).unwrap_or(unknown);
        let (by, reason) = ("ann".to_owned(), "why".to_owned());
        match rng.below(48) {
            0 => Command::PauseQueue(PauseQueue { node_group: group(rng), by, reason }),
            1..=13 => Command::ResumeQueue(ResumeQueue { node_group: group(rng) }),
            14 => Command::Drain(Drain { node_group, identity, by, reason, leave: rng.one_in(2) }),
            15..=29 => Command::Undrain(Undrain { node_group, identity }),
            30 => Command::Undrain(Undrain { node_group, identity: Identity::new("w9").unwrap() }),
            _ => {
                let slots = (!rng.one_in(3)).then(|| rng.below(7) as u32);
                Command::SetSlots(SetSlots { node_group, identity, slots })
            }
        }
    }

    fn session(&mut self) -> SessionId {
        let sessions: Vec<SessionId> = self.model.trackers.values().map(|it| it.session).collect();
        self.rng.pick(&sessions).unwrap_or_default()
    }

    fn dispatch(&mut self) -> Command {
        let dispatch = Dispatch { session: self.session(), runs_max: self.rng.below(6) as u32 };
        match dispatch.runs_max {
            3 if self.level >= EXTENSIONS => {
                Command::DispatchOnly(DispatchOnly { dispatch, class: RunClass::Ordinary })
            }
            5 if self.level >= EXTENSIONS => {
                Command::DispatchOnly(DispatchOnly { dispatch, class: RunClass::SuspectedPoison })
            }
            _ => Command::Dispatch(dispatch),
        }
    }

    fn executing(&self) -> Vec<(ExecutionId, RunId)> {
        let mut executing = Vec::new();
        for (job, it) in &self.model.jobs {
            for (number, run) in &it.runs {
                if let State::Executing(execution, _) = run.state {
                    executing.push((execution, RunId { job: *job, number: *number }));
                }
            }
        }
        executing
    }

    /// Picks an execution: usually a current one, sometimes an old one, and rarely one that never existed.
    fn execution(&mut self) -> (ExecutionId, RunId) {
        let from = if self.rng.one_in(4) { self.executions.clone() } else { self.executing() };
        self.rng.pick(&from).unwrap_or_default()
    }

    fn some_executions(&mut self) -> Vec<ExecutionId> {
        (0..=self.rng.below(2)).map(|_| self.execution().0).collect()
    }

    fn complete(&mut self) -> Command {
        let results = (0..=self.rng.below(4)).map(|_| {
            let (execution, run) = self.execution();
            let rng = &mut self.rng;
            use Action::{ExecuteException, ExecuteFailed, ExecuteLater, ExecuteSuccess};
            let action =
                rng.choose(&[ExecuteSuccess, ExecuteSuccess, ExecuteFailed, ExecuteLater, ExecuteException]);
            let retry_after = rng.one_in(4).then(|| Millis::new(rng.below(900)));
            let outcome = Outcome { action, result: bytes::Bytes::new(), error: String::new(), retry_after };
            Completion { execution, run, outcome, resent: rng.one_in(4) }
        });
        Command::Complete(Complete { results: results.collect() })
    }

    fn job_ref(&mut self) -> JobRef {
        let task = TaskId::new(format!("t{}", self.rng.below(12))).unwrap();
        match self.rng.one_in(2) {
            true => JobRef::Id(self.job()),
            false => JobRef::Key(group(&mut self.rng), task),
        }
    }

    fn on_job(&mut self) -> JobOperation {
        let (request, job) = (self.request(), self.job_ref());
        let expected_revision = self.rng.choose(&[0, 0, 0, 0, 1, 2]);
        JobOperation { request, job, expected_revision, reason: String::new() }
    }

    /// Generates a resume, usually of a suspended job, so that the command gets past its state check.
    fn resume(&mut self) -> Command {
        let suspended: Vec<JobId> =
            self.model.jobs.iter().filter(|(_, job)| job.suspended).map(|(id, _)| *id).collect();
        let mut operation = self.on_job();
        if let Some(job) = self.rng.pick(&suspended).filter(|_| !self.rng.one_in(4)) {
            operation.job = JobRef::Id(job);
        }
        Command::Resume(operation)
    }

    fn cancel(&mut self) -> Command {
        let (request, job) = (self.request(), self.job_ref());
        Command::Cancel(Cancel { request, job, reason: String::new() })
    }

    fn job(&mut self) -> JobId {
        let jobs: Vec<JobId> = self.model.jobs.keys().copied().collect();
        self.rng.pick(&jobs).unwrap_or_default()
    }

    fn run(&mut self) -> RunId {
        let job = self.job();
        RunId { job, number: self.rng.below(4) }
    }

    fn terminate(&mut self) -> Command {
        let run = if self.rng.one_in(3) { self.run() } else { self.execution().1 };
        Command::Terminate(Terminate { request: self.request(), run, reason: String::new() })
    }

    fn retry(&mut self) -> Command {
        let target = match self.rng.one_in(5) {
            true => RetryTarget::LastDead(self.job_ref()),
            false => RetryTarget::Run(self.run()),
        };
        Command::Retry(Retry { target, request: self.request(), reason: String::new() })
    }

    fn online(&mut self) -> Command {
        let held_executions = self.some_executions();
        let rng = &mut self.rng;
        let idle = || NodeGroup::new("idle").unwrap();
        Command::TrackerOnline(TrackerOnline {
            node_group: if rng.one_in(15) { idle() } else { group(rng) },
            identity: Identity::new(rng.choose(&["w1", "w2", "w3"])).unwrap(),
            incarnation: rng.below(3),
            capacity: rng.choose(&[0, 1, 3, 9, 9]),
            kinds: if rng.one_in(3) { vec![Kind::new("a").unwrap()] } else { Vec::new() },
            held_executions,
        })
    }

    fn offline(&mut self) -> Command {
        Command::TrackerOffline(TrackerOffline { session: self.session(), reason: OfflineReason::Silent })
    }

    fn reclaim(&mut self) -> Command {
        use ReclaimReason::{TimedOut, TrackerSilent, Unknown};
        let reason = self.rng.choose(&[Unknown, Unknown, TrackerSilent, TimedOut]);
        Command::Reclaim(Reclaim { executions: self.some_executions(), reason })
    }

    fn limits(&mut self) -> Command {
        let rng = &mut self.rng;
        let minute = Millis::from_secs(60);
        let limits = Limits {
            reclaims_max: rng.choose(&[0, 1, 2, 5, 2000]),
            finished_kept: Millis::new(rng.choose(&[5000, 60_000, 9_000_000])),
            request_window: minute,
            client_kept: minute,
            offline_kept: minute,
            feedback_max: rng.choose(&[0, 2, 5, 100]),
            feedback_kept: Millis::new(rng.choose(&[20_000, 300_000, 9_000_000])),
            feedback_tries_max: rng.choose(&[1, 2, 3, 20]),
            job_log_kept: Millis::new(rng.choose(&[5000, 9_000_000])),
            job_log_bytes_max: rng.choose(&[0, 90_000, 1 << 30]),
            node_events_kept: Millis::new(rng.choose(&[30_000, 9_000_000])),
            node_events_max: rng.choose(&[3, 10, 100]),
            stats_kept: Millis::from_secs(rng.choose(&[60, 600, 259_200])),
            stats_rows_max: rng.choose(&[3, 10, 1_000_000]),
            audit_kept: Millis::new(rng.choose(&[30_000, 9_000_000])),
            audit_max: rng.choose(&[3, 10, 100]),
            ..Limits::default()
        };
        let others = Limits { finished_runs_max: 77, ..limits };
        Command::SetLimits(SetLimits {
            limits,
            expected: (limits.reclaims_max == 1).then(|| Box::new(others)),
        })
    }

    /// Picks runs that have feedback for the group, or a random run if there are none.
    fn some_feedback(&mut self, group: &NodeGroup) -> Vec<RunId> {
        let of_group = self.model.feedback.get(group);
        let items: Vec<RunId> = of_group.into_iter().flat_map(|it| it.items.keys().copied()).collect();
        let none = self.run();
        (0..=self.rng.below(3)).map(|_| self.rng.pick(&items).unwrap_or(none)).collect()
    }

    fn feedback(&mut self) -> Vec<Command> {
        let items = self.model.feedback.iter().filter(|(_, of)| !of.items.is_empty());
        let items: Vec<NodeGroup> = items.map(|(group, _)| group.clone()).collect();
        let other = group(&mut self.rng);
        let client_group = self.rng.pick(&items).unwrap_or(other);
        let runs = self.some_feedback(&client_group);
        match self.rng.below(9) {
            0..=2 => vec![Command::AckFeedback(AckFeedback { client_group, runs })],
            3..=5 => {
                let of_group = self.model.feedback.get(&client_group);
                let tries = |run| of_group.and_then(|it| it.items.get(run)).map_or(0, |it| it.tries);
                let attempts: Vec<u32> = runs.iter().map(|run| tries(run) + 1).collect();
                let failure = |(run, attempt): (RunId, u32)| FeedbackFailure {
                    run,
                    attempt: attempt - u32::from(self.rng.one_in(9)),
                    error: "x".into(),
                };
                let failures = runs.into_iter().zip(attempts).map(failure).collect();
                let failed = FeedbackFailed { client_group: client_group.clone(), failures };
                // Retry in the same entry, so that none of the failed items is due yet.
                let retry = self.rng.one_in(2).then(|| self.feedback_retry_of(client_group));
                [Command::FeedbackFailed(failed)].into_iter().chain(retry).collect()
            }
            6 | 7 => vec![self.feedback_retry()],
            _ => {
                let all = self.rng.one_in(9);
                let selector = if all { FeedbackSelector::Dead } else { FeedbackSelector::Runs(runs) };
                vec![Command::FeedbackDrop(FeedbackDrop { client_group, selector })]
            }
        }
    }

    /// Generates a feedback retry, usually for a group that has dead letters or items in backoff.
    fn feedback_retry(&mut self) -> Command {
        let now = self.model.now;
        let is_not_due = |at: Option<Timestamp>| at.is_none_or(|at| at > now);
        let rest =
            self.model.feedback.iter().filter(|(_, of)| of.items.values().any(|it| is_not_due(it.next_try)));
        let rest: Vec<NodeGroup> = rest.map(|(group, _)| group.clone()).collect();
        let other = group(&mut self.rng);
        let client_group = self.rng.pick(&rest).unwrap_or(other);
        self.feedback_retry_of(client_group)
    }

    fn feedback_retry_of(&mut self, client_group: NodeGroup) -> Command {
        let runs = self.some_feedback(&client_group);
        let which =
            self.rng.pick(&[FeedbackSelector::Runs(runs), FeedbackSelector::Dead, FeedbackSelector::Pending]);
        Command::FeedbackRetry(FeedbackRetry {
            client_group,
            selector: which.expect("the list of choices is not empty"),
        })
    }

    /// Generates a group deletion. The group is usually in use. For the group `idle`, a TaskTracker goes
    /// offline first.
    fn delete_group(&mut self) -> Vec<Command> {
        let group = NodeGroup::new(self.rng.choose(&["trade", "stock", "idle", "idle", "nobody"])).unwrap();
        let idle = self.model.trackers.iter().find(|((of, _), _)| *of == group && of.as_str() == "idle");
        let leaves = idle.filter(|(_, it)| it.online).map(|(_, it)| {
            Command::TrackerOffline(TrackerOffline { session: it.session, reason: OfflineReason::Left })
        });
        leaves.into_iter().chain([Command::DeleteGroup(DeleteGroup { node_group: group })]).collect()
    }

    fn stats(&mut self) -> Command {
        let now = self.model.now;
        let rng = &mut self.rng;
        let groups = (0..rng.below(3)).map(|_| GroupSample {
            node_group: group(rng),
            waiting: 1,
            ready: 2,
            executing: 3,
            oldest_ready: Millis::new(4),
            wait: Default::default(),
            run: Default::default(),
            cron_lateness: Default::default(),
        });
        let groups = groups.collect();
        let trackers = (0..rng.below(9)).map(|_| {
            let (node_group, identity) = (group(rng), rng.choose(&["w1", "w2", "w3"]));
            let minute = now + Millis::new(rng.below(90_000)) - Millis::new(rng.below(2_000_000));
            let identity = Identity::new(identity).unwrap();
            TrackerSample { minute, node_group, identity, stats: Default::default() }
        });
        let trackers = trackers.collect();
        let name = Identity::new(rng.choose(&["n1", "n2"])).unwrap();
        let jobtrackers = vec![JobTrackerSample { name, stats: Default::default() }];
        Command::Stats(Stats { groups, trackers, jobtrackers })
    }

    fn alarm(&mut self) -> Command {
        let (at, rng) = (Timestamp::from_millis(self.at), &mut self.alarm_rng);
        let rule = rng.choose(&[AlarmRule::DeadRun, AlarmRule::BacklogAge]);
        let subject = AlarmSubject::new(rng.choose(&["trade", "stock"])).unwrap();
        let target = AlarmTarget::new(rng.choose(&["ops", "mail"])).unwrap();
        match rng.below(6) {
            0 => {
                let subject = rng.one_in(2).then_some(subject);
                let until = rng.one_in(2).then(|| at + Millis::new(rng.below(9_000)));
                let by = Identity::new("c").unwrap();
                Command::SilenceAlarm(SilenceAlarm { rule, subject, until, by })
            }
            1 | 2 => {
                let known = self.model.alarms.id_of(rule, &subject).unwrap_or_default();
                let event = rng.choose(&[AlarmTransition::Raised, AlarmTransition::Recovered]);
                let items = AlarmDelivery { rule, subject, id: known, target, transition: event };
                Command::AlarmsNotified(AlarmsNotified { deliveries: vec![items] })
            }
            choice => {
                let (value, text) = (rng.below(9) as i64, String::new());
                let reading = AlarmReading { severity: AlarmSeverity::Warning, value, threshold: 5, text };
                let to = if choice == 3 { AlarmState::Recovered } else { AlarmState::Raised(reading) };
                Command::SetAlarms(SetAlarms { changes: vec![AlarmChange { rule, subject, to }] })
            }
        }
    }

    fn biz_log(&mut self) -> Command {
        let (execution, _) = self.execution();
        let line = |text: u64| BizLogLine {
            at: Timestamp::ZERO,
            level: BizLogLevel::Info,
            text: "x".repeat(text as usize),
        };
        let lines = (0..self.rng.below(4)).map(|_| line(self.rng.below(40_000))).collect();
        let first = self.rng.below(6);
        Command::BizLog(BizLog { lines: vec![ExecutionLines { execution, first, lines }] })
    }

    /// Generates the plans that the leader's calendar would compute for jobs that need one. Some are made
    /// invalid on purpose.
    fn plan(&mut self) -> Command {
        let needs: Vec<JobId> = self.memory.tables().indexes().needs_plan().collect();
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
        })
    }
}

fn group(rng: &mut Rng) -> NodeGroup {
    NodeGroup::new(rng.choose(&["trade", "trade", "trade", "stock"])).unwrap()
}

/// Returns the lines that occur in only one of the two texts.
fn differing_lines(machine: &str, model: &str) -> String {
    let only = |a: &str, b: &str, source| {
        let lines = a.lines().filter(|line| !b.lines().any(|other| other == *line));
        lines.fold(String::new(), |text, line| text + &format!("{source}: {line}\n"))
    };
    only(machine, model, "machine") + &only(model, machine, "model")
}

/// Returns all rows except the meta row, which each state machine writes at different times.
fn rows(machine: &StateMachine) -> Vec<(Key, Row)> {
    let end = Key::end();
    let rows = machine.tables().scan(Bound::Included(&Key::Job(JobId::default())), &end);
    rows.map(|row| row.unwrap()).collect()
}

/// Formats the model's jobs, recurrences, runs and TaskTrackers as text.
fn view_of_model(model: &Model) -> String {
    let mut text = String::new();
    for (id, job) in &model.jobs {
        let (revision, suspended) = (job.revision, job.suspended);
        writeln!(text, "{id} rev {revision} suspended {suspended} active {}", job.is_active()).unwrap();
        if let Some(recurrence) = &job.recurrence {
            let settled = recurrence.settled.as_millis();
            let next = match &recurrence.next {
                Upcoming::Planned { ahead, ended } => {
                    format!("{ahead:?} ended {ended} stalled {} {:?}", recurrence.stalled, recurrence.resumed)
                }
                Upcoming::Interval { next, remaining, .. } => format!("{next:?} left {remaining:?}"),
                Upcoming::Stopped { restart } => format!("stopped {restart}"),
            };
            writeln!(text, "  settled {settled} live {} {next}", job.active_runs()).unwrap();
        }
        for (number, run) in &job.runs {
            let state = match &run.state {
                State::Waiting(until) => format!("waiting {until:?}"),
                State::Ready => "ready".into(),
                State::Suspended(until) => format!("suspended {until:?}"),
                State::Executing(execution, session) => format!("executing {execution} {session}"),
                State::Ended(final_state, at) => format!("ended {final_state:?} {at:?}"),
            };
            let counts = (run.executions, run.retries, run.reclaims);
            let stop = run.stop.filter(|_| run.is_active());
            writeln!(
                text,
                "  {number} {:?} {} {} {counts:?} {stop:?} {state}",
                run.due, run.revision, run.manual
            )
            .unwrap();
            let rerun = (run.retry.planned, run.retry.retried_by, run.retry.dismissed);
            writeln!(text, "  {id}/{number} {rerun:?}").unwrap();
        }
    }
    for ((group, identity), it) in &model.trackers {
        let overrides = (it.drained, it.slots);
        writeln!(text, "{group}/{identity} {} {} {} {overrides:?}", it.session, it.online, it.capacity)
            .unwrap();
    }
    for (group, it) in model.feedback.iter().filter(|(_, it)| it.created > 0) {
        let removed = (it.acknowledged, it.dropped, it.expired, it.discarded);
        writeln!(text, "feedback {group} {} {} {} {removed:?}", it.created, it.pending(), it.dead()).unwrap();
        for (run, it) in &it.items {
            writeln!(text, "feedback {group} {run} {:?} {} {:?}", it.final_state, it.tries, it.next_try)
                .unwrap();
        }
    }
    for (at, (group, identity), session, connected) in &model.events {
        writeln!(text, "event {at} {group}/{identity} {session} connected {connected}").unwrap();
    }
    text + &format!("paused {:?}\n", model.paused) + &model.alarms.view()
}

/// Formats the state machine's rows like [`view_of_model`].
fn view_of_machine(machine: &StateMachine) -> String {
    let mut jobs = BTreeMap::<JobId, (String, String, BTreeMap<u64, String>)>::new();
    let mut active = Vec::new();
    let (mut trackers, mut feedback) = (String::new(), String::new());
    let mut paused = BTreeSet::new();
    for (key, row) in rows(machine) {
        match (key, row) {
            (Key::Job(id), Row::Job(row)) => {
                let suspended = row.suspended.is_some();
                jobs.entry(id).or_default().0 = format!("{id} rev {} suspended {suspended}", row.revision)
            }
            (Key::Periodic(id), Row::Periodic(row)) => {
                let next = match &row.recurrence {
                    Recurrence::Planned { ahead, ended, stalled } => {
                        format!("{ahead:?} ended {ended} stalled {stalled} {:?}", row.resumed)
                    }
                    Recurrence::Grid { next, remaining, .. } => format!("{next:?} left {remaining:?}"),
                    Recurrence::Stopped { restart } => format!("stopped {restart}"),
                };
                active.push(id);
                let settled = row.settled.as_millis();
                jobs.entry(id).or_default().1 =
                    format!("  settled {settled} live {} {next}\n", row.active_runs);
            }
            (Key::Active(run), Row::Active(live)) => {
                active.push(run.job);
                let state = match &live.state {
                    ActiveState::Waiting { until } => format!("waiting {until:?}"),
                    ActiveState::Ready { .. } => "ready".into(),
                    ActiveState::Suspended { until } => format!("suspended {until:?}"),
                    ActiveState::Executing { execution, session, .. } => {
                        format!("executing {execution} {session}")
                    }
                    ActiveState::Parent(_) => unreachable!("the model has no workflows"),
                };
                let counts = (live.executions, live.retries, live.reclaims);
                let (due, revision, manual, stop) = (live.due, live.revision, live.manual, live.stop);
                let text = format!("{due:?} {revision} {manual} {counts:?} {stop:?} {state}");
                let text = format!("{text}\n  {run} {:?}", (live.extension.planned, None::<u64>, false));
                jobs.entry(run.job).or_default().2.insert(run.number, text);
            }
            (Key::History(run), Row::History(it)) => {
                let counts = (it.executions, it.retries, it.reclaims);
                let state = format!("ended {:?} {:?}", it.final_state, it.ended);
                let text = format!("{:?} {} {} {counts:?} None {state}", it.due, it.revision, it.manual);
                let rerun = (it.extension.planned, it.extension.retried_by, it.extension.dismissed);
                let text = format!("{text}\n  {run} {rerun:?}");
                jobs.entry(run.job).or_default().2.insert(run.number, text);
            }
            (Key::Tracker(group, identity), Row::Tracker(it)) => {
                let overrides = (it.drained.as_ref().map(|drained| drained.leave), it.slots);
                let (session, online) = (it.session, it.is_online());
                writeln!(trackers, "{group}/{identity} {session} {online} {} {overrides:?}", it.capacity)
                    .unwrap();
            }
            (Key::FeedbackGroup(group), Row::FeedbackGroup(it)) => {
                let removed = (it.acknowledged, it.dropped, it.expired, it.discarded);
                writeln!(feedback, "feedback {group} {} {} {} {removed:?}", it.created, it.pending, it.dead)
                    .unwrap();
            }
            (Key::Feedback(group, run), Row::Feedback(it)) => {
                let next_try = match it.state {
                    FeedbackState::Pending { next_try } => Some(next_try),
                    FeedbackState::Dead { .. } => None,
                };
                writeln!(feedback, "feedback {group} {run} {:?} {} {next_try:?}", it.final_state, it.tries)
                    .unwrap();
            }
            (Key::NodeEvent(_), Row::NodeEvent(it)) => {
                let (group, connected) = (it.node_group.unwrap(), it.event == NodeEvent::Online);
                let session = SessionId::from_u64(it.id);
                writeln!(trackers, "event {} {group}/{} {session} connected {connected}", it.at, it.identity)
                    .unwrap();
            }
            (Key::Paused(group), Row::Paused(_)) => drop(paused.insert(group)),
            _ => {}
        }
    }
    let mut text = String::new();
    // A deleted job leaves rows behind for a while, but they are not visible.
    for (id, (head, recurrence, runs)) in jobs.into_iter().filter(|(_, (head, _, _))| !head.is_empty()) {
        writeln!(text, "{head} active {}", active.contains(&id)).unwrap();
        text += &recurrence;
        runs.iter().for_each(|(number, run)| writeln!(text, "  {number} {run}").unwrap());
    }
    text + &trackers + &feedback + &format!("paused {paused:?}\n") + &alarm_model::view_of(machine)
}
