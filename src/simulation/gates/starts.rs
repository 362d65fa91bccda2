//! Checks after every entry that no start exceeds a limit, breaks a key's order or ignores a halt, and that debounced
//! runs are due at the right time.
//!
//! It never reads the gate index or the rows of gates. Limits, tokens and halts are derived from the log, and permits
//! are counted from the rows of active runs. The leader puts dispatches last in an entry, so after the entry those rows
//! differ from what a dispatch saw only by the starts themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{
    Action, GateHold, GateKey, GateLimits, GateName, JobId, JobSpec, KeyLimits, NodeGroup, Rate, RunId,
    Timestamp,
};
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};
use raftsman_state_machine::schema::reply::{OperationReply, Push, SubmitReply};
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, AttemptEnd, FinalState, HistoryRow};
use raftsman_state_machine::{Applied, Command, Envelope, LogEntry, ReadRows, Reply, RunState, StateMachine};

use crate::coverage::RareEvent;
use crate::history::{CheckFailure, History};

type GateId = (NodeGroup, GateName);

#[derive(Debug, Default)]
pub(crate) struct StartChecker {
    gates: BTreeMap<GateId, Gate>,
    /// The jobs that may have or get active runs.
    active_jobs: BTreeSet<JobId>,
    /// For each job, the number of its first run that has not been seen.
    next_numbers: BTreeMap<JobId, u64>,
    runs: BTreeMap<RunId, Arc<ActiveRun>>,
}

#[derive(Debug, Default)]
struct Gate {
    limits: GateLimits,
    bucket: Bucket,
    keys: BTreeMap<GateKey, KeyState>,
}

#[derive(Debug, Default)]
struct KeyState {
    limits: KeyLimits,
    bucket: Bucket,
    halted_by: Option<RunId>,
}

/// An exact token bucket, in which a token is worth one period. It is refilled whenever its limits change.
#[derive(Debug, Default)]
struct Bucket {
    at: Timestamp,
    debt: u64,
}

impl Bucket {
    /// Takes a token and returns how many are left, or `None` if there was none.
    fn take(&mut self, rate: Rate, now: Timestamp) -> Option<u64> {
        let (token, refill) = (rate.period.get(), now.since(self.at).get().saturating_mul(rate.count.into()));
        (self.debt, self.at) = (self.debt.saturating_sub(refill) + token, now);
        (u64::from(rate.burst()) * token).checked_sub(self.debt).map(|credit| credit / token)
    }
}

impl Gate {
    /// `breakers` checks the breaker.
    fn set(&mut self, limits: GateLimits) {
        let limits = GateLimits { breaker: None, ..limits };
        if self.limits != limits {
            (self.limits, self.bucket) = (limits, Bucket::default());
            self.keys.values_mut().for_each(|key| key.bucket = Bucket::default());
        }
    }
}

impl StartChecker {
    pub(super) fn has_gate(&self, gate: &GateId) -> bool {
        self.gates.contains_key(gate)
    }

    /// Returns the changes that resume all paused gates and keys.
    pub(super) fn resumptions(&self) -> Vec<(GateId, GateChange)> {
        let mut changes = Vec::new();
        for (id, gate) in &self.gates {
            if gate.limits.total_concurrency == Some(0) {
                let limits = GateLimits { total_concurrency: None, ..gate.limits };
                changes.push((id.clone(), GateChange::Set { limits, expected_revision: None }));
            }
            for (key, _) in gate.keys.iter().filter(|(_, state)| state.limits.concurrency == Some(0)) {
                changes.push((
                    id.clone(),
                    GateChange::SetKey { key: key.clone(), limits: KeyLimits::default() },
                ));
            }
        }
        changes
    }

    /// Checks the entry that `machine` has just applied.
    pub(crate) fn entry(
        &mut self,
        (entry, applied): (&LogEntry, &Applied),
        machine: &StateMachine,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        self.active_jobs.extend(applied.replies.iter().flat_map(activated_jobs));
        // Failures come first, so a release in the same entry counts as the later event.
        let replaced = applied.replies.iter().flat_map(replaced_jobs).collect();
        self.read_runs(machine, &replaced, history);
        for (Envelope { command, .. }, reply) in entry.commands.iter().zip(&applied.replies) {
            match (command, reply) {
                (Command::ChangeGate(change), Reply::Changed(true)) => self.changed(change, history),
                (Command::Submit(submit), Reply::Submitted(replies)) => {
                    for (spec, reply) in submit.jobs.iter().zip(replies) {
                        self.submitted(spec, reply, history)?;
                    }
                }
                (_, Reply::Retried(run) | Reply::Operation(OperationReply::Triggered(run))) => {
                    self.repeated(*run, machine, history);
                }
                (_, Reply::Dispatched(dispatched)) => {
                    for push in &dispatched.pushes {
                        self.started(push, history)
                            .map_err(|failure| format!("run {}: {failure}", push.run))?;
                    }
                }
                (_, _) => {}
            }
        }
        Ok(())
    }

    /// Refreshes the active runs, and halts the keys of those that have failed without being replaced.
    fn read_runs(&mut self, machine: &StateMachine, replaced: &BTreeSet<JobId>, history: &mut History) {
        let tables = machine.tables();
        let before = std::mem::take(&mut self.runs);
        let mut ids: Vec<RunId> = before.keys().copied().collect();
        for job in &self.active_jobs {
            let of_job = tables.job(*job).expect("memory").map_or(0, |row| row.next_number);
            let end = tables.periodic(*job).expect("memory").map_or(of_job, |row| row.next_number);
            let first = self.next_numbers.insert(*job, end).unwrap_or(0);
            ids.extend((first..end).map(|number| RunId { job: *job, number }));
        }
        for id in ids {
            match tables.run(id).expect("memory").map(|view| view.state) {
                Some(RunState::Active(run)) => drop(self.runs.insert(id, run)),
                Some(RunState::Ended(row))
                    if matches!(row.final_state, FinalState::Failed | FinalState::Dead) =>
                {
                    if let Some(run) =
                        before.get(&id).filter(|run| !run.superseded && !replaced.contains(&id.job))
                        && !(run.periodic && is_ended_by_suspension(machine, id, &row))
                    {
                        self.failed(id, run, history);
                    }
                }
                Some(RunState::Ended(_)) | None => {}
            }
        }
        let with_runs: BTreeSet<JobId> = self.runs.keys().map(|run| run.job).collect();
        self.active_jobs
            .retain(|job| with_runs.contains(job) || tables.periodic(*job).expect("memory").is_some());
    }

    fn failed(&mut self, id: RunId, run: &ActiveRun, history: &mut History) {
        if let Some(used) = &run.extension.gate
            && let Some(gate) = self.gates.get_mut(&(run.node_group.clone(), used.name.clone()))
            && gate.limits.halt_on_failure
        {
            history.count_event(RareEvent::KeysHalted);
            gate.keys.entry(used.key.clone()).or_default().halted_by.get_or_insert(id);
        }
    }

    fn changed(&mut self, command: &ChangeGate, history: &mut History) {
        let gate = self.gates.entry((command.node_group.clone(), command.name.clone())).or_default();
        match &command.change {
            GateChange::Set { limits, .. } => {
                history.count_event(RareEvent::GateLimitChanges);
                gate.set(*limits);
            }
            GateChange::SetKey { key, limits } => {
                history.count_event(RareEvent::KeyOverrides);
                let state = gate.keys.entry(key.clone()).or_default();
                (state.limits, state.bucket) = (*limits, Bucket::default());
            }
            GateChange::Release { key } | GateChange::ReleaseHalt { key, .. } => {
                history.count_event(RareEvent::KeysReleased);
                gate.keys.entry(key.clone()).or_default().halted_by = None;
            }
            GateChange::ResetBreaker { .. } => {}
            GateChange::Delete => *gate = Gate::default(),
            GateChange::Apply { .. } | GateChange::Prune { .. } => {
                unreachable!("the simulation has no job sets")
            }
        }
    }

    /// A manual run lifts a halt of its job, unless it stands for another occurrence.
    fn repeated(&mut self, retry: RunId, machine: &StateMachine, history: &mut History) {
        let tables = machine.tables();
        let is_periodic = tables.job(retry.job).expect("memory").is_some_and(|job| job.spec.is_periodic());
        let planned = |run: RunId| {
            tables.run(run).expect("memory").map(|view| match view.state {
                RunState::Active(run) => run.planned(),
                RunState::Ended(row) => row.planned(),
            })
        };
        for key in self.gates.values_mut().flat_map(|gate| gate.keys.values_mut()) {
            let halting = key.halted_by.filter(|run| run.job == retry.job);
            if halting.is_some_and(|failed| !is_periodic || planned(failed) == planned(retry)) {
                history.count_event(RareEvent::HaltsRetried);
                key.halted_by = None;
            }
        }
    }

    /// Applies a job's declaration, and checks the due time of its debounced run.
    fn submitted(
        &mut self,
        spec: &JobSpec,
        reply: &SubmitReply,
        history: &mut History,
    ) -> Result<(), CheckFailure> {
        let (job, revision) = match reply {
            SubmitReply::Accepted(job) => (*job, 1),
            SubmitReply::Replaced(job, revision) | SubmitReply::Unchanged(job, revision) => (*job, *revision),
            _ => return Ok(()),
        };
        if let Some(gate) = spec.extension.gate.as_deref()
            && let Some(limits) = gate.limits
        {
            self.gates.entry((spec.node_group.clone(), gate.name.clone())).or_default().set(limits);
        }
        let Some(debounce) = spec.extension.debounce else { return Ok(()) };
        let mut unstarted =
            self.runs.iter().filter(|(id, run)| id.job == job && run.executions == 0 && !run.manual);
        let Some((id, run)) = unstarted.next() else { return Ok(()) };
        if let Some((other, _)) = unstarted.next() {
            return Err(format!("the debounced submits of job {job} left both {id} and {other}"));
        }
        let (delayed, latest) = (history.now + debounce.delay, run.created + debounce.max_wait);
        let expected = delayed.min(latest).max(history.now);
        if run.revision < revision {
            return Err(format!(
                "the debounced run {id} has revision {} instead of {revision}",
                run.revision
            ));
        }
        if matches!(run.state, ActiveState::Waiting { .. })
            && !run.awaits_another_run()
            && run.due != expected
        {
            return Err(format!("the debounced run {id} is due at {} instead of {expected}", run.due));
        }
        history.counts.add(RareEvent::DebounceMerges, u64::from(run.created < history.now));
        history.counts.add(RareEvent::DebounceMaxWaits, u64::from(latest < delayed));
        Ok(())
    }

    fn started(&mut self, push: &Push, history: &mut History) -> Result<(), CheckFailure> {
        let Some(used) = push.spec.extension.gate.as_deref() else { return Ok(()) };
        history.count_event(RareEvent::GatedStarts);
        let (group, name) = (&push.spec.node_group, &used.name);
        let gate = self.gates.get_mut(&(group.clone(), name.clone())).ok_or("its gate does not exist")?;
        let (limits, key) = (gate.limits, gate.keys.entry(used.key.clone()).or_default());
        let rates =
            [(key.limits.rate.or(limits.rate), &mut key.bucket), (limits.total_rate, &mut gate.bucket)];
        for (rate, bucket) in rates {
            let Some(rate) = rate else { continue };
            let left = bucket
                .take(rate, history.now)
                .ok_or_else(|| format!("it exceeded {rate:?} of gate {name}"))?;
            history.counts.add(RareEvent::LastTokens, u64::from(left == 0));
        }
        // A run that already holds its permit continues, whatever has happened to the limits.
        if limits.hold == GateHold::Run && push.attempt > 1 {
            history.count_event(RareEvent::StartsWithHeldPermit);
            return Ok(());
        }
        if let Some(failed) = key.halted_by {
            return Err(format!("it started although run {failed} had halted key {:?}", used.key));
        }
        let in_gate = self.runs.iter().filter_map(|(id, run)| {
            let gate =
                run.extension.gate.as_ref().filter(|gate| run.node_group == *group && gate.name == *name)?;
            let holds = match limits.hold {
                GateHold::Execution => matches!(run.state, ActiveState::Executing { .. }),
                GateHold::Run => run.executions > 0,
            };
            let position = gate.position.unwrap_or((run.due, *id));
            let is_queued = run.is_queued();
            Some(GatedRun { id: *id, has_same_key: gate.key == used.key, holds, position, is_queued })
        });
        let key_limit = key.limits.concurrency.or(limits.concurrency).or(limits.ordered.then_some(1));
        let runs: Vec<GatedRun> = in_gate.collect();
        check_permits(runs.iter().filter(|run| run.has_same_key), key_limit, RareEvent::KeysFilled, history)?;
        check_permits(runs.iter(), limits.total_concurrency, RareEvent::GatesFilled, history)?;
        let own = runs
            .iter()
            .find(|run| run.id == push.run && run.has_same_key)
            .ok_or("its row has another gate")?;
        if limits.ordered {
            let others = || runs.iter().filter(|run| run.has_same_key && run.id != own.id && !run.is_queued);
            history.counts.add(RareEvent::OrderedStarts, u64::from(others().next().is_some()));
            if let Some(earlier) = others().find(|run| run.position < own.position) {
                return Err(format!("it overtook run {} in key {:?}", earlier.id, used.key));
            }
        }
        Ok(())
    }
}

/// An active run in the gate of a run that has just started.
struct GatedRun {
    id: RunId,
    has_same_key: bool,
    holds: bool,
    position: (Timestamp, RunId),
    /// Whether the run waits for the other runs of its job.
    is_queued: bool,
}

fn check_permits<'a>(
    runs: impl Iterator<Item = &'a GatedRun>,
    limit: Option<u32>,
    when_full: RareEvent,
    history: &mut History,
) -> Result<(), CheckFailure> {
    let Some(limit) = limit else { return Ok(()) };
    let holders: Vec<RunId> = runs.filter(|run| run.holds).map(|run| run.id).collect();
    history.counts.add(when_full, u64::from(holders.len() == limit as usize));
    if holders.len() > limit as usize {
        return Err(format!("the runs {holders:?} hold permits, but the limit is {limit}"));
    }
    Ok(())
}

fn replaced_jobs(reply: &Reply) -> Vec<JobId> {
    let Reply::Submitted(replies) = reply else { return Vec::new() };
    let replaced =
        |reply: &SubmitReply| if let SubmitReply::Replaced(job, _) = reply { Some(*job) } else { None };
    replies.iter().filter_map(replaced).collect()
}

/// Returns the jobs that may have new runs after this reply.
fn activated_jobs(reply: &Reply) -> Vec<JobId> {
    let submitted = |reply: &SubmitReply| match reply {
        SubmitReply::Accepted(job) | SubmitReply::Replaced(job, _) => Some(*job),
        _ => None,
    };
    match reply {
        Reply::Submitted(replies) => replies.iter().filter_map(submitted).collect(),
        Reply::Retried(run) | Reply::Operation(OperationReply::Triggered(run)) => vec![run.job],
        _ => Vec::new(),
    }
}

/// Whether a suspension took the retries of a periodic run. That does not halt its key.
fn is_ended_by_suspension(machine: &StateMachine, id: RunId, row: &HistoryRow) -> bool {
    row.final_state == FinalState::Failed
        && row
            .attempts
            .last()
            .is_some_and(|attempt| attempt.end != AttemptEnd::Completed(Action::ExecuteFailed))
        && machine.tables().job(id.job).expect("memory").is_some_and(|job| job.suspended.is_some())
}

#[test]
fn bucket_allows_its_burst_and_then_its_rate() {
    let rate = Rate { count: 2, period: raftsman_domain::Millis::new(1_000), burst: Some(2) };
    let allows = |times: &[u64]| {
        let mut bucket = Bucket::default();
        times.iter().all(|ms| bucket.take(rate, Timestamp::from_millis(*ms)).is_some())
    };
    assert!(allows(&[0, 0, 500, 1_000]));
    assert!(!allows(&[0, 0, 499]));
    assert!(!allows(&[0, 9_000, 9_000, 9_000]));
}
