//! Tests of gates and debouncing. The fixture checks the invariants after every entry.

mod breaker_model;
mod breakers;
mod debounce;
mod edits;
mod limits;
mod order;
mod random;
mod usable_slots;
mod workflows;

use std::sync::Arc;

use raftsman_domain::{GateHold, GateKey, GateLimits, JobGate, JobSpec, KeyLimits, RunId};

use crate::fixture::Fixture;
use crate::schema::command::{Dispatch, RequestKey, Submit};
use crate::schema::gate::{ChangeGate, GateChange};
use crate::schema::level::NEWEST;
use crate::schema::reply::{Push, SubmitReply};
use crate::tests::helpers::{group, plain_job};
use crate::{Command, GateCause, GateState, Reply};

const GATE: &str = "g";

/// The tests below use one gate, named [`GATE`].
impl Fixture {
    fn with_gate(limits: GateLimits) -> Fixture {
        Fixture::with_gate_at(NEWEST, limits)
    }

    fn with_gate_at(level: u32, limits: GateLimits) -> Fixture {
        let mut it = Fixture::with_tracker_at(level);
        assert_eq!(it.set_limits(limits), Reply::Changed(true));
        it
    }

    fn change_gate(&mut self, change: GateChange) -> Reply {
        self.run(Command::ChangeGate(Box::new(ChangeGate {
            node_group: group(),
            name: GATE.parse().unwrap(),
            change,
        })))
    }

    fn set_limits(&mut self, limits: GateLimits) -> Reply {
        self.change_gate(GateChange::Set { limits, expected_revision: None })
    }

    fn set_key(&mut self, text: &str, limits: KeyLimits) -> Reply {
        self.change_gate(GateChange::SetKey { key: key(text), limits })
    }

    /// Submits one job for each task id. Its key is the first letter.
    fn submit_all(&mut self, tasks: &[&str]) -> Vec<RunId> {
        tasks.iter().map(|task| self.submit(gated(task))).collect()
    }

    fn try_submit(&mut self, spec: JobSpec) -> SubmitReply {
        let submit = Submit::new(RequestKey::None, vec![Arc::new(spec)]);
        let Reply::Submitted(mut results) = self.run(Command::Submit(submit)) else {
            panic!("not a submit's reply")
        };
        results.remove(0)
    }

    fn dispatch_up_to(&mut self, runs_max: u32) -> Vec<Push> {
        let dispatch = Command::Dispatch(Dispatch { session: self.session(), runs_max, only: None });
        let Reply::Dispatched(dispatched) = self.entry(vec![Command::Tick, dispatch]).remove(1) else {
            panic!("the dispatch was rejected")
        };
        dispatched.pushes
    }

    /// Dispatches, and asserts that exactly these tasks start, in this order.
    #[track_caller]
    fn expect_starts(&mut self, expected: &[&str]) -> Vec<Push> {
        let pushes = self.dispatch();
        assert_eq!(tasks(&pushes), expected);
        pushes
    }

    fn gate(&self) -> Option<&GateState> {
        self.machine.tables().indexes().gates().get(&group(), &GATE.parse().unwrap())
    }

    fn obstacle(&self, run: RunId) -> Option<(GateCause, Vec<RunId>)> {
        let wait = self.machine.tables().indexes().gates().wait_of(run, &self.active(run).unwrap());
        wait.map(|wait| (wait.cause, wait.runs))
    }
}

fn key(text: &str) -> GateKey {
    GateKey::new(text).unwrap()
}

fn at_gate(text: &str) -> Option<Box<JobGate>> {
    Some(Box::new(JobGate::new(GATE.parse().unwrap(), key(text))))
}

fn gated(task: &str) -> JobSpec {
    let mut spec = plain_job(task);
    spec.extension.gate = at_gate(&task[..1]);
    spec
}

fn tasks(pushes: &[Push]) -> Vec<&str> {
    pushes.iter().map(|push| push.spec.task_id.as_str()).collect()
}

fn per_key(concurrency: u32) -> GateLimits {
    GateLimits { concurrency: Some(concurrency), ..GateLimits::default() }
}

fn ordered() -> GateLimits {
    GateLimits { ordered: true, hold: GateHold::Run, ..GateLimits::default() }
}
