//! Tests purges that the leader's search plans: they save reads on the replicas, and all replicas purge the
//! same rows whatever happens before the command is applied.

mod batches;
mod job_details;
mod trees;

use raftsman_domain::{ExecutionId, RunId, Timestamp};

use super::random::Rng;
use crate::fixture::Fixture;
use crate::schema::command::Purge;
use crate::schema::level::{NEWEST, PURGE};
use crate::schema::limits::EXPIRE_MAX;
use crate::{Command, Effect, Key, LogEntry, Reply};

const JOBS: usize = 300;
const RETAINED: usize = 50;

struct Cluster {
    /// Still has all changes since the search in its write buffers.
    leader: Fixture,
    /// Flushes after every entry, so it must verify the plan by reading the rows.
    verifier: Fixture,
    /// Applies `Expire` where the others apply `Purge`.
    baseline: Fixture,
}

impl Cluster {
    /// The first entry only sets the time, so the next one has the index 2.
    fn at_level(level: u32) -> Cluster {
        let [leader, verifier, baseline] = [(); 3].map(|()| Fixture::at_level(level).checked_at_the_end());
        let mut cluster = Cluster { leader, verifier, baseline };
        cluster.play("at 1 tick");
        cluster
    }

    fn with_old_jobs(task: impl Fn(usize) -> String) -> Cluster {
        Cluster::with_old_jobs_at(NEWEST, task)
    }

    /// Creates more finished jobs than the limit retains, and flushes them. Job 4.N has the task id `task(N)` and
    /// the execution 5.N.
    fn with_old_jobs_at(level: u32, task: impl Fn(usize) -> String) -> Cluster {
        let mut cluster = Cluster::at_level(level);
        cluster.play(&format!("limits runs={RETAINED}"));
        cluster.play(&format!("online w1 trade {JOBS}"));
        let jobs: Vec<String> = (0..JOBS).map(|n| format!("{} trade", task(n))).collect();
        cluster.play(&format!("submit {}", jobs.join(" , ")));
        cluster.play(&format!("dispatch w1 {JOBS}"));
        let ends: Vec<String> = (0..JOBS).map(|n| format!("complete 5.{n} success")).collect();
        ends.chunks(7).for_each(|ends| cluster.play(&ends.join(" + ")));
        cluster.leader.flush();
        cluster
    }

    fn play(&mut self, line: &str) {
        let entry = self.leader.parse(line);
        for replica in [&mut self.leader, &mut self.verifier, &mut self.baseline] {
            replica.apply(entry.clone());
        }
        self.verifier.flush();
    }

    /// Flushes the leader and runs its search.
    fn search(&mut self) -> Purge {
        self.leader.flush();
        let tables = self.leader.machine.tables();
        tables.expired_runs().unwrap().read().unwrap().unwrap().to_command(tables).unwrap().unwrap()
    }

    /// Applies the plan on all replicas. Returns whether the plan was used.
    fn apply_plan(&mut self, plan: Purge) -> bool {
        let purge = LogEntry::new(self.leader.now, [Command::Purge(plan)]);
        let effects = self.leader.apply(purge.clone()).effects;
        assert_eq!(self.verifier.apply(purge.clone()).effects, effects);
        assert_eq!(self.verifier.machine.digest(), self.leader.machine.digest());
        self.baseline.run(Command::Expire);
        !effects.contains(&Effect::PurgeHintUnusable)
    }

    fn assert_matches_baseline(&mut self, context: &str) {
        self.play("expire");
        // A planned purge leaves the retention records of purged log lines, which expire by their age.
        let rows = |it: &Fixture| {
            Vec::from_iter(it.rows().into_iter().filter(|(key, _)| !matches!(key, Key::LogAge(..))))
        };
        let expected = rows(&self.baseline);
        assert!(rows(&self.leader) == expected && rows(&self.verifier) == expected, "{context}");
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
fn replica_reads_neither_purged_jobs_nor_their_task_keys() {
    for task in [ascending, scattered, by_client] {
        let mut cluster = Cluster::with_old_jobs(task);
        let plan = cluster.search();
        assert_eq!(plan.jobs.iter().map(|range| range.jobs as usize).collect::<Vec<_>>(), [JOBS - RETAINED]);
        cluster.play("submit new trade");
        let _ = (cluster.leader.base.take_rows_read(), cluster.verifier.base.take_rows_read());
        let index = cluster.leader.machine.applied_index();
        assert!(plan.as_of_index < index && cluster.apply_plan(plan));
        let (read, all) = (cluster.leader.base.take_rows_read(), cluster.verifier.base.take_rows_read());
        assert!(
            all >= read + 2 * (JOBS - RETAINED),
            "the leader read {read} rows, and the verifying replica read {all}"
        );
        let jobs = cluster.leader.rows().iter().filter(|(key, _)| matches!(key, Key::Job(_))).count();
        assert_eq!(jobs, RETAINED + 1);
        cluster.assert_matches_baseline(&task(1));
    }
}

#[test]
fn ascending_task_ids_form_one_range_per_client() {
    for (task, ranges) in [(ascending as fn(usize) -> String, 1), (by_client, 3)] {
        let plan = Cluster::with_old_jobs(task).search();
        assert_eq!(plan.tasks[0].ranges.len(), ranges, "{plan:?}");
        assert!(plan.tasks[0].single_keys.len() < JOBS / 20, "{plan:?}");
    }
}

/// Commands that are applied after the search, and whether the plan remains usable if task ids ascend.
const INTERVENING_COMMANDS: [(&str, bool); 9] = [
    ("retry 4.100/0", false),
    ("delete 4.100", false),
    ("delete 4.100 + expire", false),
    ("complete 9.9 success of=4.100/0", false),
    ("submit t100 trade", false),
    ("submit t100a trade", false),
    ("limits runs=51", false),
    ("retry 4.290/0", true),
    ("submit t290 trade", true),
];

#[test]
fn changes_after_the_search_are_not_lost() {
    for (line, is_usable) in INTERVENING_COMMANDS {
        let mut cluster = Cluster::with_old_jobs(ascending);
        let plan = cluster.search();
        cluster.play(line);
        assert_eq!(cluster.apply_plan(plan), is_usable, "{line}");
        cluster.assert_matches_baseline(line);
    }
}

#[test]
fn task_key_taken_after_the_search_is_not_freed() {
    let mut cluster = Cluster::with_old_jobs(scattered);
    let mut plan = cluster.search();
    plan.tasks[0].ranges.clear();
    plan.tasks[0].single_keys = (0..JOBS - RETAINED).map(|n| scattered(n).parse().unwrap()).collect();
    cluster.play(&format!("submit {} trade", scattered(100)));
    assert!(cluster.apply_plan(plan));
    cluster.assert_matches_baseline("a new holder");
}

#[test]
fn search_sees_unflushed_changes() {
    for task in [ascending, scattered] {
        for (line, _) in INTERVENING_COMMANDS {
            let mut cluster = Cluster::with_old_jobs(task);
            cluster.play(line);
            let tables = cluster.leader.machine.tables();
            let read = tables.expired_runs().unwrap().read().unwrap();
            if let Some(plan) = read.and_then(|read| read.to_command(tables).unwrap()) {
                // After the flush, the leader's write buffers no longer show the change.
                cluster.leader.flush();
                cluster.play("tick");
                assert!(cluster.apply_plan(plan), "{line}");
            }
            cluster.assert_matches_baseline(line);
        }
    }
}

#[test]
fn search_excludes_jobs_with_flushed_changes() {
    for (line, _) in INTERVENING_COMMANDS.iter().filter(|(line, _)| !line.starts_with("delete")) {
        let mut cluster = Cluster::with_old_jobs(ascending);
        cluster.play(line);
        let plan = cluster.search();
        cluster.play("tick");
        let planned: u32 = plan.jobs.iter().map(|range| range.jobs).sum();
        assert!(planned as usize >= JOBS - RETAINED - 1 && cluster.apply_plan(plan), "{line}");
        cluster.assert_matches_baseline(line);
    }
}

#[test]
fn unusable_plan_purges_no_more_log_lines_than_expire() {
    let mut cluster = Cluster::with_old_jobs(ascending);
    for job in 10..30 {
        let stale = vec![format!("9.9 success of=4.{job}/0"); EXPIRE_MAX / 8];
        cluster.play(&format!("complete {}", stale.join(" , ")));
    }
    let plan = cluster.search();
    assert!(!cluster.apply_plan(plan));
    assert!(cluster.leader.rows() == cluster.baseline.rows());
}

#[test]
fn flush_during_a_search_invalidates_it() {
    let mut cluster = Cluster::with_old_jobs(ascending);
    let read = cluster.leader.machine.tables().expired_runs().unwrap().read().unwrap().unwrap();
    cluster.play("retry 4.100/0");
    assert!(!read.is_stale(cluster.leader.machine.tables()));
    cluster.leader.flush();
    assert!(read.is_stale(cluster.leader.machine.tables()));
}

/// A random workload in which most jobs run once and end roughly in order, as under load. The leader flushes
/// at random times.
struct Workload {
    cluster: Cluster,
    rng: Rng,
    submitted: u64,
    running: Vec<(ExecutionId, RunId)>,
    ended: Vec<RunId>,
}

impl Workload {
    fn play(&mut self, line: &str) {
        self.apply(&self.cluster.leader.parse(line));
    }

    fn apply(&mut self, entry: &LogEntry) -> Vec<Effect> {
        let Cluster { leader, verifier, .. } = &mut self.cluster;
        let applied = leader.apply(entry.clone());
        assert_eq!(verifier.apply(entry.clone()), applied);
        assert_eq!(verifier.machine.digest(), leader.machine.digest(), "after {entry:?}");
        verifier.flush();
        if self.rng.one_in(12) {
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
        let old = self.ended.len().saturating_sub(self.rng.below(2 * RETAINED as u64) as usize + 1);
        let line = match (self.rng.below(24), self.ended.get(old)) {
            (0, Some(run)) => format!("retry {run}"),
            (1, Some(run)) if self.rng.one_in(3) => format!("delete {}", run.job),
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
        let (execution, run) = self.running.remove(self.rng.below(self.running.len().min(4) as u64) as usize);
        self.ended.push(run);
        format!("{execution} success")
    }

    fn job(&mut self) -> String {
        self.submitted += 1;
        let again = if self.rng.one_in(15) { self.rng.below(2 * RETAINED as u64) } else { 0 };
        let (client, number) = (self.rng.below(2), self.submitted.saturating_sub(again));
        format!("u{client}-{number:05} {}", if self.rng.one_in(12) { "stock" } else { "trade" })
    }
}

#[test]
#[ignore = "slow"]
fn trusting_and_verifying_replicas_purge_the_same_rows() {
    let (mut used, mut discarded) = (0, 0);
    for (seed, level) in (0..).zip([NEWEST, NEWEST, NEWEST, PURGE]) {
        let cluster = Cluster::with_old_jobs_at(level, ascending);
        let mut workload =
            Workload { cluster, rng: Rng(seed), submitted: 0, running: Vec::new(), ended: Vec::new() };
        workload.play("online w2 stock 100");
        for round in 0..80 {
            let some_steps =
                |workload: &mut Workload, most| (0..workload.rng.below(most)).for_each(|_| workload.step());
            some_steps(&mut workload, 16);
            let oldest = workload.cluster.leader.machine.tables().expired_runs().unwrap();
            some_steps(&mut workload, 2);
            let read = oldest.read().unwrap();
            some_steps(&mut workload, 2);
            let tables = workload.cluster.leader.machine.tables();
            let plan =
                read.filter(|read| !read.is_stale(tables)).and_then(|read| read.to_command(tables).unwrap());
            some_steps(&mut workload, 5);
            let count = usize::from(plan.is_some());
            let commands = vec![plan.map_or(Command::Expire, Command::Purge)];
            let effects = workload.apply(&LogEntry::new(Timestamp::from_millis(1), commands));
            *(if effects.contains(&Effect::PurgeHintUnusable) { &mut discarded } else { &mut used }) += count;
            if round % 4 == 3 {
                workload.cluster.leader.check();
                assert!(
                    workload.cluster.leader.rows() == workload.cluster.verifier.rows(),
                    "seed {seed}, round {round}"
                );
            }
        }
    }
    assert!(used > 100 && discarded > 10, "{used} plans were used and {discarded} were discarded");
}
