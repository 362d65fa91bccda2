//! Checks after every entry that breakers trip only after enough failures, that a tripped key starts only probes, and that
//! exactly its failures use no retry.
//!
//! The failures and the starts come from the log. The trips are read from the state machine, as an operator sees them.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Action, Breaker, ExecutionId, GateKey, GateName, Millis, NodeGroup, RunId, Timestamp};
use raftsman_state_machine::schema::command::Completion;
use raftsman_state_machine::schema::gate::GateChange;
use raftsman_state_machine::schema::level::Rule;
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::AttemptEnd;
use raftsman_state_machine::{Applied, Command, Envelope, LogEntry, ReadRows, Reply, StateMachine};

use crate::coverage::RareEvent;
use crate::history::{CheckFailure, History};

/// The only gate that has a breaker.
pub(super) const GATE: &str = "breaker";
const FAILURES: u32 = 2;
const PROBE_INITIAL_MS: u64 = 400;
const PROBE_MAX_MS: u64 = 1_600;
const GIVE_UP_AFTER: Millis = Millis::new(2_500);

type KeyId = (NodeGroup, GateKey);

pub(super) fn breaker() -> Breaker {
    let (initial, max) = (Millis::new(PROBE_INITIAL_MS), Millis::new(PROBE_MAX_MS));
    Breaker::new(FAILURES).with_probes(Some(initial), Some(max)).giving_up_after(GIVE_UP_AFTER)
}

#[derive(Debug, Default)]
pub(crate) struct BreakerChecker {
    keys: BTreeMap<KeyId, Key>,
    executions: BTreeMap<ExecutionId, Execution>,
    /// The runs that have been retried after a failure.
    retried: BTreeSet<RunId>,
}

#[derive(Debug, Default)]
struct Key {
    /// The source of each failure that may have been counted since the last success.
    failures: Vec<RunId>,
    last_failure: Timestamp,
    /// The time of the trip, as it was after the previous entry.
    tripped_at: Option<Timestamp>,
    is_held: bool,
    /// The starts since the trip that took the key's turn.
    probes: Vec<Timestamp>,
    /// How many probes with retries have been the first execution of their run to fail.
    untried_failures: usize,
    /// The start of the last probe that had no retries.
    last_risk: Option<Timestamp>,
}

#[derive(Debug)]
struct Execution {
    key: KeyId,
    run: RunId,
    /// Equal for all occurrences of a schedule.
    source: RunId,
    retries: u32,
    started: Timestamp,
    /// Whether its run had retries and had not failed.
    is_untried: bool,
}

impl BreakerChecker {
    /// Checks the entry that `machine` has just applied. The leader puts dispatches last in an entry.
    pub(crate) fn entry(
        &mut self,
        (entry, applied): (&LogEntry, &Applied),
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        let (mut failed, mut may_reset, mut pushes) = (Vec::new(), BTreeSet::new(), Vec::new());
        for (Envelope { command, .. }, reply) in entry.commands.iter().zip(&applied.replies) {
            match (command, reply) {
                (Command::Complete(complete), _) => {
                    for result in &complete.results {
                        self.completed(result, (machine, history.now), (&mut failed, &mut may_reset));
                    }
                }
                (Command::Reclaim(reclaim), _) => {
                    for execution in reclaim.executions.iter().filter_map(|id| self.executions.remove(id)) {
                        self.keys.entry(execution.key).or_default().failed(execution.source, history.now);
                    }
                }
                (Command::ChangeGate(change), Reply::Changed(true)) if change.name.as_str() == GATE => {
                    let is_reset = |key: &GateKey| match &change.change {
                        GateChange::ResetBreaker { key: reset } => reset == key,
                        GateChange::Set { limits, .. } => limits.breaker == Some(Breaker::new(0)),
                        _ => false,
                    };
                    let keys =
                        self.keys.keys().filter(|(group, key)| *group == change.node_group && is_reset(key));
                    may_reset.extend(keys.cloned());
                }
                (_, Reply::Dispatched(dispatched)) => pushes.extend(&dispatched.pushes),
                (_, _) => {}
            }
        }
        let held_before: BTreeSet<KeyId> =
            self.keys.iter().filter(|(_, key)| key.is_held).map(|(id, _)| id.clone()).collect();
        for (id, key) in &mut self.keys {
            key.follow(id, machine, may_reset.contains(id), history)
                .map_err(|failure| format!("{id:?}: {failure}"))?;
        }
        self.retried.extend(failed.iter().map(|it| it.run));
        for Execution { key, run, retries, started, is_untried, .. } in
            failed.iter().filter(|it| !may_reset.contains(&it.key))
        {
            let Some(live) = machine.tables().active_run(*run).expect("memory") else { continue };
            if let Some(key) =
                self.keys.get_mut(key).filter(|key| key.tripped_at.is_some_and(|at| at < *started))
            {
                key.untried_failures += usize::from(*is_untried);
            }
            let (is_free, is_held) = (live.retries == *retries, self.keys[key].is_held);
            // The order within an entry decides if the key has tripped or given up in it.
            if is_held == held_before.contains(key) && is_free != is_held {
                return Err(format!(
                    "run {run} has used {} retries after {retries}, and its key is held: {is_held}",
                    live.retries
                ));
            }
            history.counts.add(RareEvent::FreeRetries, u64::from(is_free));
        }
        pushes.into_iter().try_for_each(|push| self.started(push, machine, history))
    }

    fn completed(
        &mut self,
        result: &Completion,
        (machine, now): (&StateMachine, Timestamp),
        (failed, may_reset): (&mut Vec<Execution>, &mut BTreeSet<KeyId>),
    ) {
        let Some(execution) = self.executions.remove(&result.execution) else { return };
        let attempts = match machine.tables().active_run(execution.run).expect("memory") {
            Some(live) => live.attempts.clone(),
            None => {
                let row = machine.tables().history_row(execution.run).expect("memory");
                row.map(|row| row.attempts.clone()).unwrap_or_default()
            }
        };
        let end = AttemptEnd::Completed(result.outcome.action);
        let is_accepted =
            attempts.iter().any(|attempt| (attempt.execution, attempt.end) == (result.execution, end));
        let key = self.keys.entry(execution.key.clone()).or_default();
        if result.outcome.action.is_retryable() {
            key.failed(execution.source, now);
            failed.extend(is_accepted.then_some(execution));
        } else if result.outcome.action == Action::ExecuteSuccess
            && key.tripped_at.is_none_or(|at| at < execution.started)
        {
            // A failure earlier in this entry may have tripped the key, which makes the success too old to count.
            if is_accepted && key.last_failure < now {
                key.failures.clear();
            }
            may_reset.insert(execution.key);
        }
    }

    fn started(
        &mut self,
        push: &Push,
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        let Some(gate) = push.spec.extension.gate.as_deref().filter(|gate| gate.name.as_str() == GATE) else {
            return Ok(());
        };
        let (id, now) = ((push.spec.node_group.clone(), gate.key.clone()), history.now);
        let key = self.keys.entry(id.clone()).or_default();
        let is_at_most_once = push.spec.extension.at_most_once;
        let can_retry = push.retries < push.spec.retry.retries_max && !is_at_most_once;
        let is_untried = can_retry && !self.retried.contains(&push.run);
        if let Some(tripped_at) = key.tripped_at.filter(|_| key.is_held) {
            let doublings = if is_untried { key.untried_failures } else { key.probes.len() };
            let delay = Millis::new((PROBE_INITIAL_MS << doublings.min(8)).min(PROBE_MAX_MS));
            let due = key.probes.last().copied().unwrap_or(tripped_at) + delay;
            let is_extra = !can_retry
                && !is_at_most_once
                && key.last_risk.unwrap_or(tripped_at) + Millis::new(PROBE_MAX_MS) <= now;
            if now < due && !is_extra {
                return Err(format!(
                    "run {} started at {now}, but the next probe of {id:?} is due at {due}",
                    push.run
                ));
            }
            history.counts.add(RareEvent::UntriedProbes, u64::from(is_untried));
            key.probes.extend((!is_extra).then_some(now));
            key.last_risk = key.last_risk.max((!can_retry).then_some(now));
            history.count_event(RareEvent::Probes);
        }
        let is_scheduled =
            machine.tables().active_run(push.run).expect("memory").is_some_and(|live| !live.manual);
        let is_one_job =
            is_scheduled && Rule::BadJobsDoNotBlockKeys.applies_at(machine.tables().meta().feature_level);
        let (run, source) = (push.run, if is_one_job { RunId::of_whole(push.run.job) } else { push.run });
        let execution = Execution { key: id, run, source, retries: push.retries, started: now, is_untried };
        self.executions.insert(push.execution, execution);
        Ok(())
    }
}

impl Key {
    fn failed(&mut self, source: RunId, now: Timestamp) {
        self.failures.push(source);
        self.last_failure = now;
    }

    /// Checks that the log explains how the key's trip has changed in this entry.
    fn follow(
        &mut self,
        (group, key): &KeyId,
        machine: &StateMachine,
        may_reset: bool,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        let gate = machine.tables().indexes().gates().get(group, &GateName::new(GATE).expect("a short name"));
        let trip = gate.and_then(|gate| gate.key_status(key).trip);
        let (tripped_at, is_held) =
            (trip.as_ref().map(|trip| trip.at), trip.is_some_and(|trip| trip.next_probe.is_some()));
        let is_expired = self.tripped_at.is_some_and(|at| at + GIVE_UP_AFTER <= history.now);
        if self.is_held && (tripped_at != self.tripped_at || !is_held) {
            if !may_reset && !is_expired {
                return Err("its runs are no longer held, although nothing has reset it".into());
            }
            history.count_event(if may_reset { RareEvent::BreakersReset } else { RareEvent::BreakersGaveUp });
        }
        if tripped_at.is_some() && tripped_at != self.tripped_at {
            if self.failures.len() < FAILURES as usize
                || self.failures.iter().all(|source| *source == self.failures[0])
            {
                return Err(format!("it tripped after the failures of {:?}", self.failures));
            }
            (self.probes, self.untried_failures, self.last_risk) = Default::default();
            history.count_event(RareEvent::BreakersTripped);
        }
        (self.tripped_at, self.is_held) = (tripped_at, is_held);
        Ok(())
    }
}
