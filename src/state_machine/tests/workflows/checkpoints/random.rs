//! Random checkpoints, signals, faults and operations on jobs of every shape. The fixture checks the invariants after
//! each entry. `RAFTSMAN_SEEDS=n` runs more cases.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use raftsman_domain::{Action, Children, JobId, JobPatch, JobSpec, Millis, OnConflict, RunId, SpawnTarget};
use raftsman_test_seeds::Seeds;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Operation, cursor, every_minute, receive, signal, signal_step, wait};
use crate::fixture::Fixture;
use crate::schema::checkpoint::WaitState;
use crate::schema::reply::Push;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation, plain_job, terminate, update};
use crate::tests::workflows::{fan_out, job, nested, step, workflow};
use crate::{Command, MissedPolicy, Order, Reply};

const CASES: u64 = 20;
const ROUNDS: usize = 120;

struct Case {
    it: Fixture,
    seed: u64,
    throws: u64,
    jobs: Vec<JobId>,
    running: Vec<Push>,
    /// The results and received signals, by run and name.
    values: BTreeMap<(RunId, String), Bytes>,
    /// The scope and name under which each signal was received.
    receivers: BTreeMap<Bytes, (String, String)>,
    marked: BTreeSet<RunId>,
}

impl Case {
    fn below(&mut self, end: usize) -> usize {
        self.throws += 1;
        (xxh3_64_with_seed(&self.throws.to_le_bytes(), self.seed) % end as u64) as usize
    }

    fn submit(&mut self) {
        let mut spec = match self.below(5) {
            0 => job(vec![fan_out("a", Children::Shards(2)), signal_step("w")]),
            1 => job(vec![nested("n", Children::One, vec![signal_step("w"), step("a", &[])])]),
            _ => plain_job("flow"),
        };
        spec.extension.may_spawn = vec![SpawnTarget { kind: "a".parse().unwrap(), node_group: None }];
        spec.extension.at_most_once = self.below(8) == 0;
        spec.retry.retries_max = u32::from(!spec.is_workflow() && !spec.extension.at_most_once);
        spec.payload = self.throws.to_string().into();
        match self.below(5) {
            0 => spec = spec.into_on_demand(),
            1 | 2 => {
                (spec.schedule, spec.extension.fixed_delay) = (every_minute().schedule, self.below(2) == 0)
            }
            _ => {}
        }
        let run = self.it.submit(JobSpec { on_conflict: OnConflict::Replace, ..spec });
        self.jobs.push(run.job);
    }

    fn work(&mut self) {
        if self.below(2) == 0 {
            for push in self.it.dispatch() {
                assert!(!self.marked.contains(&push.run), "run {} started again after its mark", push.run);
                self.running.push(push);
            }
        }
        self.running.retain(|push| self.it.machine.tables().indexes().execution(push.execution).is_some());
        let index = self.below(self.running.len().max(1));
        let Some(push) = self.running.get(index).cloned() else { return };
        let (kind, operation) = match self.below(18) {
            0 | 1 => ("result", Operation::Result(self.throws.to_string().into())),
            2 => ("cursor", cursor(self.throws, self.throws)),
            3 => ("wait", wait(30)),
            7 if self.throws.is_multiple_of(2) => {
                let race = super::first_of([
                    ("wait 0", wait(30)),
                    ("receive 0", receive()),
                    ("receive 1", receive()),
                ]);
                return drop(self.it.try_write(&push, "", race));
            }
            4..=7 => ("receive", receive()),
            8 => ("", Operation::Snooze(Millis::from_secs(10))),
            9 => ("", Operation::AtMostOnce),
            10 => {
                return drop(self.it.emit(
                    &push,
                    0..1,
                    Some(workflow(vec![step("a", &[]), signal_step("w")])),
                ));
            }
            11 => return self.it.give_back(&push, self.throws.is_multiple_of(2)),
            12 | 13 => return self.it.complete(&push, Action::ExecuteSuccess),
            _ => return self.it.complete(&push, Action::ExecuteException),
        };
        let name = if kind.is_empty() { String::new() } else { format!("{kind} {}", self.below(3)) };
        let Reply::Checkpointed(reply) = self.it.try_write(&push, &name, operation.clone()) else { return };
        self.marked.extend((operation == Operation::AtMostOnce).then_some(push.run));
        let Some(row) = reply.checkpoint.filter(|_| !reply.park && kind != "cursor") else { return };
        assert_eq!(*self.values.entry((push.run, name.clone())).or_insert(row.value.clone()), row.value);
        if kind == "receive" && row.wait_state() == Some(WaitState::Done) {
            let receiver = (push.checkpoint_scope.unwrap_or(push.run.to_string()), name);
            assert_eq!(*self.receivers.entry(row.value.clone()).or_insert(receiver.clone()), receiver);
        }
    }

    fn operate(&mut self) {
        let job = self.jobs[self.jobs.len() - 1];
        let runs = self.it.machine.tables().runs(job, Order::Newest, None, 3).unwrap().rows;
        let run = runs.get(self.below(runs.len().max(1))).map_or(RunId { job, number: 0 }, |run| run.id);
        let payload = Bytes::from(self.throws.to_string());
        let mut patch = JobPatch { payload: Some(payload.clone()), ..JobPatch::default() };
        match self.below(64) {
            0 | 1 => self.submit(),
            2 => _ = self.it.run(cancel(job)),
            3 => _ = self.it.run(terminate(run)),
            4 | 5 => _ = self.it.run(Command::suspend(operation(job))),
            6..=10 => _ = self.it.run(Command::Resume(operation(job))),
            11..=13 => _ = self.it.run(Command::trigger(operation(job))),
            14..=19 => _ = self.it.try_retry(run, StepChoices::default()),
            20 => _ = self.it.retry_from_start(run),
            21 | 22 => _ = self.it.run(update(job, patch)),
            23 => {
                patch.retries_max = Some(0);
                patch.extension.workflow = Some((self.below(2) == 0).then(|| workflow(vec![step("a", &[])])));
                self.it.run(update(job, patch));
            }
            24 | 25 => self.it.lose_tracker(),
            26 => self.it.reopen(),
            27 => {
                let missed = [MissedPolicy::Skip, MissedPolicy::Hold, MissedPolicy::RunLate][self.below(3)];
                self.it.restore_after(20, missed);
            }
            28..=39 => _ = self.it.run(signal(job, Some(run.number), "go", payload)),
            50 => self.it.recover_after(20),
            40..=49 => self.it.wait(20),
            _ => {}
        }
    }

    fn clean_up(&mut self) {
        self.it.entry(self.jobs.iter().map(|job| cancel(*job)).collect());
        self.it.lose_tracker();
        if self.below(2) == 0 {
            self.it.entry(self.jobs.iter().map(|job| Command::Delete(operation(*job))).collect());
        }
        (0..8).for_each(|_| self.it.wait(40 * 24 * 3600));
        assert_eq!(self.it.tree_rows(), 0);
    }
}

#[test]
fn random_operations_keep_checkpoints_deliver_signals_once_and_leave_no_rows() {
    let seeds = Seeds::select(0..CASES);
    let (mut received, mut marked) = (0, 0);
    for seed in seeds.iter() {
        println!("seed {seed}");
        let mut case = Case {
            it: Fixture::with_tracker(),
            seed,
            throws: 0,
            jobs: Vec::new(),
            running: Vec::new(),
            values: BTreeMap::new(),
            receivers: BTreeMap::new(),
            marked: BTreeSet::new(),
        };
        case.submit();
        for _ in 0..ROUNDS {
            case.work();
            case.operate();
        }
        case.clean_up();
        (received, marked) = (received + case.receivers.len(), marked + case.marked.len());
    }
    assert!(
        !seeds.are_complete() || received >= 10 && marked >= 10,
        "only {received} signals were received and {marked} runs marked"
    );
}
