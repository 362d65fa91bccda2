//! Tests purges that the leader's search plans: they save reads on the replicas, and all replicas purge the
//! same rows whatever happens before the command is applied.

use std::ops::Bound;
use std::sync::Arc;

use super::memory_base::MemoryBase;
use super::random::Chance;
use super::script::{self, Names};
use crate::domain::{ExecutionId, JobId, RunId, Timestamp};
use crate::machine::command::Forget;
use crate::machine::limits::EXPIRE_MAX;
use crate::machine::row::Row;
use crate::machine::{Command, Effect, Key, LogEntry, Machine, Reply};

const JOBS: usize = 300;
const KEPT: usize = 50;

struct Replica {
    machine: Machine,
    base: Arc<MemoryBase>,
}

impl Replica {
    fn new() -> Replica {
        let base = Arc::new(MemoryBase::default());
        Replica { machine: Machine::open(Arc::clone(&base) as _).unwrap(), base }
    }

    fn apply(&mut self, entry: &LogEntry) -> Vec<Effect> {
        self.machine.apply(self.machine.applied_index() + 1, entry).unwrap().effects
    }

    fn flush(&mut self) {
        if let Some(layer) = self.machine.seal() {
            self.base.write(&layer);
            self.machine.flushed(&layer);
        }
    }

    fn rows(&self) -> Vec<(Key, Row)> {
        let broken: Vec<String> = self.machine.check().unwrap().iter().map(ToString::to_string).collect();
        assert!(broken.is_empty(), "{broken:#?}");
        let rows = self.machine.tables().scan(Bound::Included(&Key::Job(JobId::default())), &Key::end());
        rows.map(Result::unwrap).collect()
    }
}

struct Cluster {
    /// Still has all changes since the search in its write buffers.
    leader: Replica,
    /// Flushes after every entry, so it must verify the plan by reading the rows.
    prompt: Replica,
    /// Applies `Expire` where the others apply `Forget`.
    plain: Replica,
    names: Names,
}

impl Cluster {
    /// Creates more dead jobs than the limit retains, and flushes them. Job 4.N has the task id `task(N)` and
    /// the execution 5.N.
    fn with_old_jobs(task: impl Fn(usize) -> String) -> Cluster {
        let (leader, prompt, plain) = (Replica::new(), Replica::new(), Replica::new());
        let mut cluster = Cluster { leader, prompt, plain, names: Names::default() };
        cluster.play("level 6");
        cluster.play(&format!("limits runs={KEPT}"));
        cluster.play(&format!("online w1 trade {JOBS}"));
        cluster.names.sessions.insert("w1".into(), "3.0".parse().unwrap());
        let jobs: Vec<String> = (0..JOBS).map(|n| format!("{} trade retries=0", task(n))).collect();
        cluster.play(&format!("submit {}", jobs.join(" , ")));
        cluster.play(&format!("dispatch w1 {JOBS}"));
        let ends: Vec<String> = (0..JOBS).map(|n| format!("complete 5.{n} exception")).collect();
        ends.chunks(7).for_each(|ends| cluster.play(&ends.join(" + ")));
        cluster.leader.flush();
        cluster
    }

    fn play(&mut self, line: &str) {
        let entry =
            script::entry(&format!("at 1 {line}"), &self.names, self.leader.machine.tables().meta().limits);
        for replica in [&mut self.leader, &mut self.prompt, &mut self.plain] {
            replica.apply(&entry);
        }
        self.prompt.flush();
    }

    /// Flushes the leader and runs its search.
    fn search(&mut self) -> Forget {
        self.leader.flush();
        let tables = self.leader.machine.tables();
        tables.oldest().unwrap().read().unwrap().unwrap().found(tables).unwrap().unwrap()
    }

    /// Applies the plan on all replicas. Returns whether the plan was used.
    fn forget(&mut self, found: Forget) -> bool {
        let entry = |command| LogEntry { at: Timestamp::from_millis(1), commands: vec![command] };
        let forget = entry(Command::Forget(found));
        let effects = self.leader.apply(&forget);
        assert_eq!(self.prompt.apply(&forget), effects);
        assert_eq!(self.prompt.machine.digest(), self.leader.machine.digest());
        self.plain.apply(&entry(Command::Expire));
        !effects.contains(&Effect::NotAsFound)
    }

    fn assert_as_with_expire(&mut self, what: &str) {
        self.play("expire");
        assert!(self.leader.rows() == self.plain.rows(), "{what}");
        assert!(self.prompt.rows() == self.plain.rows(), "{what}");
    }
}

fn ascending(n: usize) -> String {
    format!("t{n:03}")
}

/// Task ids for which purged and retained jobs are interleaved.
fn scattered(n: usize) -> String {
    format!("t{:03}", n * 127 % JOBS)
}

/// Task ids of three clients, each of which uses ascending ids.
fn by_client(n: usize) -> String {
    format!("c{}-{n:03}", n % 3)
}

#[test]
fn a_replica_reads_neither_the_jobs_that_it_forgets_nor_their_task_keys() {
    for task in [ascending, scattered, by_client] {
        let mut cluster = Cluster::with_old_jobs(task);
        let found = cluster.search();
        assert_eq!(found.jobs.iter().map(|stretch| stretch.jobs as usize).collect::<Vec<_>>(), [JOBS - KEPT]);
        cluster.play("submit new trade");
        let _ = (cluster.leader.base.take_read(), cluster.prompt.base.take_read());
        let index = cluster.leader.machine.applied_index();
        assert!(found.seen < index && cluster.forget(found));
        let (read, all) = (cluster.leader.base.take_read(), cluster.prompt.base.take_read());
        assert!(all >= read + 2 * (JOBS - KEPT), "the leader read {read} rows, and the verifying replica read {all}");
        let jobs = cluster.leader.rows().iter().filter(|(key, _)| matches!(key, Key::Job(_))).count();
        assert_eq!(jobs, KEPT + 1);
        cluster.assert_as_with_expire(&task(1));
    }
}

#[test]
fn task_ids_that_ascend_go_in_one_range_for_each_client() {
    for (task, ranges) in [(ascending as fn(usize) -> String, 1), (by_client, 3)] {
        let found = Cluster::with_old_jobs(task).search();
        assert_eq!(found.tasks[0].ranges.len(), ranges, "{found:?}");
        assert!(found.tasks[0].alone.len() < JOBS / 20, "{found:?}");
    }
}

/// Commands that are applied after the search, and whether the plan remains usable if task ids ascend.
const MEANWHILE: [(&str, bool); 9] = [
    ("retry 4.100", false),
    ("delete 4.100", false),
    ("delete 4.100 + expire", false),
    ("complete 9.9 success of=4.100/0", false),
    ("submit t100 trade", false),
    ("submit t100a trade", false),
    ("limits runs=51", false),
    ("retry 4.290", true),
    ("submit t290 trade", true),
];

#[test]
fn what_happens_after_the_search_is_not_lost() {
    for (line, is_of_use) in MEANWHILE {
        let mut cluster = Cluster::with_old_jobs(ascending);
        let found = cluster.search();
        cluster.play(line);
        assert_eq!(cluster.forget(found), is_of_use, "{line}");
        cluster.assert_as_with_expire(line);
    }
}

#[test]
fn a_task_key_that_goes_alone_stays_with_the_job_that_took_it_meanwhile() {
    let mut cluster = Cluster::with_old_jobs(scattered);
    let mut found = cluster.search();
    found.tasks[0].ranges.clear();
    found.tasks[0].alone = (0..JOBS - KEPT).map(|n| scattered(n).parse().unwrap()).collect();
    cluster.play(&format!("submit {} trade", scattered(100)));
    assert!(cluster.forget(found));
    cluster.assert_as_with_expire("a new holder");
}

#[test]
fn what_is_not_on_disk_yet_is_seen_by_the_search() {
    for task in [ascending, scattered] {
        for (line, _) in MEANWHILE {
            let mut cluster = Cluster::with_old_jobs(task);
            cluster.play(line);
            let tables = cluster.leader.machine.tables();
            let read = tables.oldest().unwrap().read().unwrap();
            if let Some(found) = read.and_then(|read| read.found(tables).unwrap()) {
                // After the flush, the leader's write buffers no longer show the change.
                cluster.leader.flush();
                cluster.play("tick");
                assert!(cluster.forget(found), "{line}");
            }
            cluster.assert_as_with_expire(line);
        }
    }
}

#[test]
fn what_is_on_disk_is_stepped_around() {
    for (line, _) in MEANWHILE.iter().filter(|(line, _)| !line.starts_with("delete")) {
        let mut cluster = Cluster::with_old_jobs(ascending);
        cluster.play(line);
        let found = cluster.search();
        cluster.play("tick");
        let planned: u32 = found.jobs.iter().map(|stretch| stretch.jobs).sum();
        assert!(planned as usize >= JOBS - KEPT - 1 && cluster.forget(found), "{line}");
        cluster.assert_as_with_expire(line);
    }
}

#[test]
fn a_forget_that_is_of_no_use_takes_no_more_lines_than_expire() {
    let mut cluster = Cluster::with_old_jobs(ascending);
    for job in 10..30 {
        let stale = vec![format!("9.9 success of=4.{job}/0"); EXPIRE_MAX / 8];
        cluster.play(&format!("complete {}", stale.join(" , ")));
    }
    let found = cluster.search();
    assert!(!cluster.forget(found));
    assert!(cluster.leader.rows() == cluster.plain.rows());
}

#[test]
fn a_search_that_a_layer_overtakes_is_void() {
    let mut cluster = Cluster::with_old_jobs(ascending);
    let read = cluster.leader.machine.tables().oldest().unwrap().read().unwrap().unwrap();
    cluster.play("retry 4.100");
    assert!(!read.is_overtaken(cluster.leader.machine.tables()));
    cluster.leader.flush();
    assert!(read.is_overtaken(cluster.leader.machine.tables()));
}

/// A random workload in which most jobs run once and end roughly in order, as under load. The leader flushes
/// at random times.
struct Busy {
    cluster: Cluster,
    chance: Chance,
    submitted: u64,
    running: Vec<(ExecutionId, RunId)>,
    ended: Vec<RunId>,
}

impl Busy {
    fn play(&mut self, line: &str) {
        let limits = self.cluster.leader.machine.tables().meta().limits;
        self.apply(&script::entry(&format!("at 1 {line}"), &self.cluster.names, limits));
    }

    fn apply(&mut self, entry: &LogEntry) -> Vec<Effect> {
        let Cluster { leader, prompt, .. } = &mut self.cluster;
        let index = leader.machine.applied_index() + 1;
        let applied = leader.machine.apply(index, entry).unwrap();
        assert_eq!(prompt.machine.apply(index, entry).unwrap(), applied);
        assert_eq!(prompt.machine.digest(), leader.machine.digest(), "after {entry:?}");
        prompt.flush();
        if self.chance.one_in(12) {
            leader.flush();
        }
        for reply in applied.replies {
            if let Reply::Dispatched(dispatched) = reply {
                self.running.extend(dispatched.pushes.iter().map(|push| (push.execution, push.run)));
            }
        }
        applied.effects
    }

    fn step(&mut self) {
        let old = self.ended.len().saturating_sub(self.chance.below(2 * KEPT as u64) as usize + 1);
        let line = match (self.chance.below(24), self.ended.get(old)) {
            (0, Some(run)) => format!("retry {}", run.job),
            (1, Some(run)) if self.chance.one_in(3) => format!("delete {}", run.job),
            (2, Some(run)) => format!("complete 1.1 success of={run}"),
            (3..=12, _) if !self.running.is_empty() => {
                let ends: Vec<String> = (0..self.running.len().min(6)).map(|_| self.end()).collect();
                format!("complete {}", ends.join(" , "))
            }
            _ => {
                let jobs: Vec<String> = (0..4).map(|_| self.job()).collect();
                format!("submit {} + dispatch w1 9 + dispatch w2 9", jobs.join(" , "))
            }
        };
        self.play(&line);
    }

    fn end(&mut self) -> String {
        let (execution, run) =
            self.running.remove(self.chance.below(self.running.len().min(4) as u64) as usize);
        self.ended.push(run);
        format!("{execution} exception")
    }

    fn job(&mut self) -> String {
        self.submitted += 1;
        let again = if self.chance.one_in(15) { self.chance.below(2 * KEPT as u64) } else { 0 };
        let (client, number) = (self.chance.below(2), self.submitted.saturating_sub(again));
        format!("u{client}-{number:05} {}", if self.chance.one_in(12) { "stock" } else { "trade" })
    }
}

#[test]
fn whoever_takes_the_leaders_word_forgets_the_same_as_who_checks_it() {
    let (mut used, mut in_vain) = (0, 0);
    for seed in 0..4 {
        let cluster = Cluster::with_old_jobs(ascending);
        let mut busy =
            Busy { cluster, chance: Chance(seed), submitted: 0, running: Vec::new(), ended: Vec::new() };
        busy.play("online w2 stock 100");
        let session = format!("{}.0", busy.cluster.leader.machine.applied_index());
        busy.cluster.names.sessions.insert("w2".into(), session.parse().unwrap());
        for round in 0..80 {
            let some_steps = |busy: &mut Busy, most| (0..busy.chance.below(most)).for_each(|_| busy.step());
            some_steps(&mut busy, 16);
            let oldest = busy.cluster.leader.machine.tables().oldest().unwrap();
            some_steps(&mut busy, 2);
            let read = oldest.read().unwrap();
            some_steps(&mut busy, 2);
            let tables = busy.cluster.leader.machine.tables();
            let found =
                read.filter(|read| !read.is_overtaken(tables)).and_then(|read| read.found(tables).unwrap());
            some_steps(&mut busy, 5);
            let count = usize::from(found.is_some());
            let commands = vec![found.map_or(Command::Expire, Command::Forget)];
            let effects = busy.apply(&LogEntry { at: Timestamp::from_millis(1), commands });
            *(if effects.contains(&Effect::NotAsFound) { &mut in_vain } else { &mut used }) += count;
            if round % 4 == 3 {
                assert!(
                    busy.cluster.leader.rows() == busy.cluster.prompt.rows(),
                    "seed {seed}, round {round}"
                );
            }
        }
    }
    assert!(used > 100 && in_vain > 10, "{used} plans were used and {in_vain} were discarded");
}
