//! Adds an outbox to the state machine simulation: a table whose rows commit out of order, and a model of the drain.
//!
//! The drain takes one step at a time, so leaders are lost between any two of them. The database is down for longer than
//! `request_window`, and loses deletions. In the end, each committed row must have been submitted exactly once.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{JobSpec, Millis, NodeGroup, OnConflict, OutboxName, TaskId};
use raftsman_state_machine::schema::command::{RequestKey, SetLimits, Submit};
use raftsman_state_machine::schema::level::FLOOR;
use raftsman_state_machine::schema::limits::Limits;
use raftsman_state_machine::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRows};
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::{Command, Reply};
use raftsman_test_seeds::Seeds;

use super::history::CheckFailure;
use super::jobs;
use super::tracker::Ms;
use super::world::World;

const STEPS: usize = 500;
const CHECK_EVERY: u64 = 151;
/// The shortest window that the cluster accepts.
const REQUEST_WINDOW: Ms = 60_000;

#[derive(Debug, Default)]
struct Outbox {
    inserted: u64,
    uncommitted: Vec<OutboxRowId>,
    committed: Vec<OutboxRowId>,
    table: BTreeMap<OutboxRowId, Arc<JobSpec>>,
    down_until: Ms,
    /// The term in which the drain runs.
    term: u64,
    phase: Phase,
    cases: BTreeMap<&'static str, u64>,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Recover,
    Read,
    Submit(Vec<(OutboxRowId, Arc<JobSpec>)>),
    AwaitSubmit(u64, Vec<OutboxRowId>),
    Delete(Vec<OutboxRowId>),
    Confirm(Vec<OutboxRowId>),
    AwaitConfirm(u64),
}

#[test]
#[ignore = "slow"]
fn simulation_submits_each_committed_outbox_row_once() {
    let (seeds, mut cases) = (Seeds::select(0..3), BTreeMap::<&str, u64>::new());
    for seed in seeds.iter() {
        let outbox = simulate(seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        outbox.cases.into_iter().for_each(|(case, count)| *cases.entry(case).or_default() += count);
    }
    for case in ["rows discarded", "rows recovered", "known rows", "long outages"] {
        assert!(
            !seeds.are_complete() || cases.contains_key(case),
            "never reached: {case}; reached: {cases:?}"
        );
    }
}

fn simulate(seed: u64) -> Result<Outbox, CheckFailure> {
    let (mut world, mut outbox) = (World::new(seed, CHECK_EVERY), Outbox::default());
    world.prepare();
    world.run_until(1_000)?;
    let limits =
        Limits { request_window: Millis::new(REQUEST_WINDOW), ..world.machine().tables().meta().limits };
    world.schedule_call(1, Command::SetLimits(SetLimits { limits, expected: None }), true);
    for step in 0..STEPS {
        if world.levels.raise_at_percent.is_some_and(|percent| step >= STEPS * percent / 100) {
            world.raise_level();
        }
        world.step()?;
        outbox.run_application(&mut world);
        outbox.drain(&mut world);
        // The outage comes last, so that it does not take the time of the other faults.
        if step > STEPS * 4 / 5
            && outbox.down_until == 0
            && matches!(&outbox.phase, Phase::Delete(rows) if !rows.is_empty())
        {
            outbox.down_until = world.now + 2 * REQUEST_WINDOW;
            outbox.count("long outages");
        }
    }
    world.end()?;
    world.run_until(world.now.max(outbox.down_until))?;
    // A drain that starts afresh must not depend on what the last one knew.
    outbox.phase = Phase::Read;
    for _ in 0..STEPS {
        world.run_until(world.now + 20)?;
        outbox.drain(&mut world);
    }
    world.end()?;
    outbox.check(&world).map(|()| outbox)
}

impl Outbox {
    fn run_application(&mut self, world: &mut World) {
        if world.rng.percent(30) {
            self.inserted += 1;
            self.uncommitted.push(OutboxRowId { sequence: self.inserted, random: [1; 16] });
        }
        if !self.uncommitted.is_empty() && world.rng.percent(28) {
            let row = self.uncommitted.swap_remove(world.rng.below(self.uncommitted.len()));
            if world.rng.percent(67) {
                self.committed.push(row);
                self.table.insert(row, job_of(row));
            }
        }
    }

    fn drain(&mut self, world: &mut World) {
        let Some(term) = world.leader_term.as_ref().map(|leader| leader.term) else { return };
        if std::mem::replace(&mut self.term, term) != term
            && let Phase::Submit(_) = std::mem::take(&mut self.phase)
        {
            self.count("rows discarded");
        }
        if world.now < self.down_until || world.machine().feature_level() < FLOOR {
            return;
        }
        self.phase = match std::mem::take(&mut self.phase) {
            Phase::Recover => {
                let rows = world.machine().tables().unconfirmed_outbox_rows(&name()).expect("memory");
                rows.iter().for_each(|_| self.count("rows recovered"));
                Phase::Delete(rows)
            }
            Phase::Read if self.table.is_empty() => Phase::Read,
            Phase::Read => {
                Phase::Submit(self.table.iter().take(10).map(|(row, job)| (*row, Arc::clone(job))).collect())
            }
            Phase::Submit(page) => {
                let (rows, jobs): (Vec<_>, _) = page.into_iter().unzip();
                let outbox = Some(Box::new(OutboxRows { outbox: name(), rows: rows.clone() }));
                let submit = Submit { outbox, ..Submit::new(RequestKey::None, jobs) };
                Phase::AwaitSubmit(world.call_in_term(Command::Submit(submit)), rows)
            }
            Phase::AwaitSubmit(call, rows) => match world.calls.outcome(call) {
                None => Phase::AwaitSubmit(call, rows),
                Some(Some(Reply::Submitted(replies))) => {
                    replies
                        .iter()
                        .filter(|reply| **reply == SubmitReply::KnownRow)
                        .for_each(|_| self.count("known rows"));
                    Phase::Delete(rows)
                }
                Some(_) => Phase::Recover,
            },
            Phase::Delete(rows) => {
                // A database that fails over can lose a deletion that it has acknowledged.
                if world.now > self.down_until + REQUEST_WINDOW / 2 && !world.healing && world.rng.percent(15)
                {
                    self.count("lost deletions");
                } else {
                    self.table.retain(|row, _| !rows.contains(row));
                }
                Phase::Confirm(rows)
            }
            Phase::Confirm(rows) => {
                Phase::AwaitConfirm(world.call_in_term(Command::ConfirmOutbox(ConfirmOutbox { rows })))
            }
            Phase::AwaitConfirm(call) => match world.calls.outcome(call) {
                None => Phase::AwaitConfirm(call),
                Some(Some(_)) => Phase::Read,
                Some(None) => Phase::Recover,
            },
        };
    }

    fn check(&self, world: &World) -> Result<(), CheckFailure> {
        let mut submits = BTreeMap::<TaskId, usize>::new();
        for revision in
            world.history.jobs.values().flatten().filter(|it| it.spec.task_id.as_str().starts_with("row-"))
        {
            *submits.entry(revision.spec.task_id.clone()).or_default() += 1;
        }
        let expected =
            BTreeMap::from_iter(self.committed.iter().map(|row| (job_of(*row).task_id.clone(), 1)));
        let unconfirmed = world.machine().tables().unconfirmed_outbox_rows(&name()).expect("memory");
        if submits != expected || !self.table.is_empty() || !unconfirmed.is_empty() {
            let left = self.table.keys();
            return Err(format!(
                "the rows {:?} gave the submits {submits:?}; left: {left:?}; unconfirmed: {unconfirmed:?}",
                self.committed
            ));
        }
        Ok(())
    }

    fn count(&mut self, case: &'static str) {
        *self.cases.entry(case).or_default() += 1;
    }
}

fn name() -> OutboxName {
    OutboxName::new("shop").expect("a short name")
}

/// A second submit replaces the job or creates another, so the history shows it in either case.
fn job_of(row: OutboxRowId) -> Arc<JobSpec> {
    let group = NodeGroup::new(jobs::GROUPS[0]).expect("a short name");
    let task = TaskId::new(format!("row-{}", row.sequence)).expect("a short name");
    Arc::new(JobSpec {
        on_conflict: OnConflict::Replace,
        ..JobSpec::new(group, task, jobs::kind(jobs::KINDS[0]))
    })
}
