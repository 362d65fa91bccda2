//! Simulated JobClients. They send requests to any JobTracker, retry after rejections and unknown outcomes,
//! and check the responses for linearizability.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{JobId, JobSpec, NodeGroup, Position, RequestId, RunId, TaskId};
use raftsman_jobtracker::{CommandError, Committed};
use raftsman_state_machine::schema::command::{
    Cancel, Fingerprint, JobRef, RequestKey, Retry, RetryFrom, RetryTarget, Submit, Terminate,
};
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::{Command, Reply, StateMachine};

use super::super::coverage::RareEvent;
use super::super::history::{CheckFailure, is_final_reply};
use super::super::jobs;
use super::super::tracker::Ms;
use super::super::workload::{Environment as _, WorkloadKind};
use super::world::{SimEvent, World};

#[derive(Debug)]
pub(super) struct Call {
    command: Command,
    has_key: bool,
    reply: Option<Reply>,
    /// The host that is processing the call, and the incarnation of its process.
    at: Option<(usize, u64)>,
    /// Whether some attempt may have reached the log.
    maybe_applied: bool,
    /// Whether a failed attempt may be followed by another.
    retries: bool,
}

/// The result of one attempt: the call number, the highest acknowledged index when it was sent, and the
/// response. Attempts of one call can overlap, because a process may die just as it responds.
type AttemptResult = (u64, u64, Result<Committed, CommandError>);

/// A linearizable read: the host, the highest acknowledged index when it was sent, and the index that it
/// observed.
type ReadResult = (usize, u64, u64);

#[derive(Debug, Default)]
pub(super) struct Clients {
    all: BTreeMap<u64, Call>,
    next: u64,
    pub(super) open: BTreeSet<u64>,
    results: Arc<Mutex<Vec<AttemptResult>>>,
    pub(super) known: Vec<(JobId, NodeGroup, TaskId)>,
    pub(super) acknowledged: u64,
    /// The highest index that was acknowledged to any client.
    newest: u64,
    reads: Arc<Mutex<Vec<ReadResult>>>,
}

impl Call {
    fn new(command: Command, has_key: bool) -> Call {
        Call { command, has_key, reply: None, at: None, maybe_applied: false, retries: true }
    }
}

impl Clients {
    /// Registers an open call and returns its number.
    fn add(&mut self, call: Call) -> u64 {
        let number = self.next;
        self.next += 1;
        self.all.insert(number, call);
        self.open.insert(number);
        number
    }
}

impl World {
    /// Submits a job to one JobTracker, unless it is down, and does not retry a failure.
    pub(super) fn submit_once(&mut self, host: usize, spec: JobSpec, within: Duration) {
        if self.hosts[host].up.is_some() {
            let (request, has_key) = self.key();
            let submit = Submit::new(request, vec![Arc::new(spec)]);
            let call =
                self.clients.add(Call { retries: false, ..Call::new(Command::Submit(submit), has_key) });
            self.attempt(call, host, within);
        }
    }

    pub(super) fn schedule_call(&mut self, command: Command, has_key: bool) {
        let delay = self.rng.between(1, 5);
        self.call_after(delay, command, has_key);
    }

    pub(super) fn call_after(&mut self, delay: Ms, command: Command, has_key: bool) -> u64 {
        // A checkpoint call is safe to repeat, but no key tells its copies apart in the log.
        let has_key = has_key && !matches!(command, Command::Checkpoint(_));
        let call = self.clients.add(Call::new(command, has_key));
        self.after(delay, SimEvent::Call { call });
        call
    }

    /// Sends the call to a random JobTracker. If that one is down, the call is retried later.
    pub(super) fn call(&mut self, number: u64) {
        let host = match self.leader().filter(|_| self.rng.percent(40)) {
            Some(leader) => leader,
            None => self.rng.below(self.hosts.len()),
        };
        if self.hosts[host].up.is_none() {
            let pause = self.rng.between(20, 400);
            return self.after(pause, SimEvent::Call { call: number });
        }
        let within = Duration::from_millis(self.rng.between(300, 4_000));
        self.attempt(number, host, within);
    }

    fn attempt(&mut self, number: u64, host: usize, within: Duration) {
        let up = self.hosts[host].up.as_ref().expect("the caller chose a running host");
        let call = self.clients.all.get_mut(&number).expect("the call exists");
        call.at = Some((host, self.hosts[host].start));
        let (tracker, command, acked_before) =
            (up.tracker.clone(), call.command.clone(), self.clients.newest);
        let results = Arc::clone(&self.clients.results);
        self.hosts[host].spawn(async move {
            let result = tracker.command(command.admission_queue(), command, within).await;
            results.lock().push((number, acked_before, result));
        });
    }

    /// Processes the responses that arrived since the last tick.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn process_responses(&mut self) -> Result<(), CheckFailure> {
        let mut results = std::mem::take(&mut *self.clients.results.lock());
        // Responses within one millisecond count as simultaneous, so sort them into a fixed order.
        results.sort_by_key(|(number, acked_before, _)| (*number, *acked_before));
        for (number, acked_before, result) in results {
            let call = self.clients.all.get_mut(&number).expect("the call exists");
            call.at = None;
            let kind = match &result {
                Ok(_) => 0,
                Err(CommandError::Unknown(_)) => 1,
                Err(_) => 2,
            };
            self.trace.record("told", &[self.now, number, kind]);
            match result {
                Ok(committed) => self.committed(number, acked_before, &committed)?,
                Err(CommandError::Unknown(_)) => self.unknown(number),
                Err(
                    CommandError::Busy { .. }
                    | CommandError::DiskLow { .. }
                    | CommandError::NoLeader
                    | CommandError::NotInitialized
                    | CommandError::Removed
                    | CommandError::TokenEnded,
                ) => self.not_applied(number)?,
            }
        }
        self.check_reads()
    }

    /// Sends a linearizable read to a random JobTracker. It must observe all writes acknowledged before it.
    pub(super) fn read(&mut self) {
        let host = self.rng.below(self.hosts.len());
        let within = Duration::from_millis(self.rng.between(300, 4_000));
        let Some(up) = self.hosts[host].up.as_ref() else { return };
        let (tracker, reads, acked_before) =
            (up.tracker.clone(), Arc::clone(&self.clients.reads), self.clients.newest);
        self.hosts[host].spawn(async move {
            if tracker.linearize(within).await.is_ok() {
                let observed = tracker.with_state(StateMachine::applied_index);
                reads.lock().push((host, acked_before, observed));
            }
        });
    }

    fn check_reads(&mut self) -> Result<(), CheckFailure> {
        let mut reads = std::mem::take(&mut *self.clients.reads.lock());
        reads.sort_unstable();
        for (host, acked_before, observed) in reads {
            self.covered("linearizable reads");
            self.trace.record("read", &[self.now, host as u64, acked_before, observed]);
            if observed < acked_before {
                return Err(format!(
                    "A2: n{} served a read at index {observed} that was sent after {acked_before} was \
                     acknowledged",
                    host + 1
                ));
            }
        }
        Ok(())
    }

    fn committed(
        &mut self,
        number: u64,
        acked_before: u64,
        committed: &Committed,
    ) -> Result<(), CheckFailure> {
        let call = self.clients.all.get_mut(&number).expect("the call exists");
        let index = committed.index;
        if index <= acked_before {
            return Err(format!(
                "A2: a command sent after {acked_before} was acknowledged got the index {index}: {:?}",
                call.command
            ));
        }
        // A JobTracker retries a proposal that was not applied, so the client may never see a wrong rejection.
        if call.has_key
            && !call.maybe_applied
            && let Some(first) = self.applied_log.index_of(&call.command).filter(|first| *first < index)
        {
            return Err(format!(
                "A2: a command was applied at {first} and {index} without an unknown outcome in between: {:?}",
                call.command
            ));
        }
        self.clients.newest = self.clients.newest.max(index);
        self.applied_log.check_acknowledgement(index, &call.command, &committed.clone().into_reply())?;
        call.maybe_applied = true;
        self.clients.acknowledged += 1;
        if !self.healing && self.rng.percent(3) {
            // Simulate a lost response.
            self.unknown(number);
            return Ok(());
        }
        self.clients.open.remove(&number);
        let call = self.clients.all.get_mut(&number).expect("the call exists");
        let response = committed.reply.original();
        if matches!(call.command, Command::Checkpoint(_)) {
            self.requests().handle_checkpoint_reply(number, response);
            return Ok(());
        }
        if let Some(first) = call.reply.replace(response.clone())
            && first != *response
            && is_final_reply(&call.command, &first)
        {
            return Err(format!(
                "B2: a client received {first:?} and then {response:?} for {:?}",
                call.command
            ));
        }
        if let (Command::Submit(submit), Reply::Submitted(responses)) = (&call.command, response) {
            for (spec, response) in submit.jobs.iter().zip(responses) {
                let (SubmitReply::Accepted(job)
                | SubmitReply::Exists(job)
                | SubmitReply::Replaced(job, _)
                | SubmitReply::Conflict(job)) = response
                else {
                    continue;
                };
                self.clients.known.push((*job, spec.node_group.clone(), spec.task_id.clone()));
            }
        }
        if call.has_key && !self.healing && self.rng.percent(4) {
            let pause = self.rng.between(1, 4_000);
            self.after(pause, SimEvent::Call { call: number });
        }
        Ok(())
    }

    fn unknown(&mut self, number: u64) {
        let call = self.clients.all.get_mut(&number).expect("the call exists");
        call.maybe_applied = true;
        self.history.count_event(RareEvent::UnknownOutcomes);
        if self.workload.calling_jobs.contains_key(&number)
            || call.retries && call.has_key && (self.healing || self.rng.percent(90))
        {
            let pause = self.rng.between(5, 1_500);
            self.after(pause, SimEvent::Call { call: number });
        } else {
            self.clients.open.remove(&number);
        }
    }

    /// Handles a definite rejection. The command must not be in the log, now or later.
    fn not_applied(&mut self, number: u64) -> Result<(), CheckFailure> {
        let call = &self.clients.all[&number];
        if call.has_key
            && !call.maybe_applied
            && let Some(index) = self.applied_log.index_of(&call.command)
        {
            return Err(format!(
                "A2: a command reported as not applied is at index {index}: {:?}",
                call.command
            ));
        }
        if self.workload.calling_jobs.contains_key(&number)
            || call.retries && (self.healing || self.rng.percent(80))
        {
            let pause = self.rng.between(20, 600);
            self.after(pause, SimEvent::Call { call: number });
        } else {
            self.clients.open.remove(&number);
        }
        Ok(())
    }

    /// Checks the calls that received only definite rejections.
    ///
    /// # Errors
    /// Fails if one of them is in the log.
    pub(super) fn check_rejected_not_applied(&self) -> Result<(), CheckFailure> {
        let is_rejected = |call: &&Call| call.has_key && !call.maybe_applied && call.reply.is_none();
        for call in self.clients.all.values().filter(is_rejected) {
            if let Some(index) = self.applied_log.index_of(&call.command) {
                return Err(format!(
                    "A2: a command reported as not applied is at index {index}: {:?}",
                    call.command
                ));
            }
        }
        Ok(())
    }

    /// Marks the calls that a crashed process was handling as having an unknown outcome.
    pub(super) fn fail_calls_on(&mut self, host: usize) {
        let start = self.hosts[host].start;
        let held: Vec<u64> = (self.clients.all.iter())
            .filter(|(_, call)| call.at == Some((host, start)))
            .map(|(number, _)| *number)
            .collect();
        for number in held {
            self.clients.all.get_mut(&number).expect("the call exists").at = None;
            self.unknown(number);
        }
    }

    pub(super) fn key(&mut self) -> (RequestKey, bool) {
        if self.rng.percent(10) {
            return (RequestKey::None, false);
        }
        let id = format!("r{}", self.clients.next);
        (
            RequestKey::Id {
                id: RequestId::new(id).expect("a short name"),
                fingerprint: Fingerprint::default(),
            },
            true,
        )
    }

    /// Sends a random request.
    pub(super) fn send_random_request(&mut self) {
        if self.rng.percent(10) {
            return self.read();
        }
        let (request, has_key) = self.key();
        let command = match self.rng.between(0, 99) {
            0..=59 => {
                let size = if self.rng.percent(15) { self.rng.between(2, 8) } else { 1 };
                match self.workload.kind {
                    WorkloadKind::Workflows => return self.requests().submit_workflow(),
                    WorkloadKind::Gates => return self.requests().submit_gated(size),
                    WorkloadKind::Checkpoints => return self.requests().submit_resumable(),
                    WorkloadKind::Plain => {}
                }
                let now = self.true_time();
                let jobs = jobs::batch(&mut self.rng, now, size);
                if self.rng.percent(20) {
                    self.race_cancel(&jobs[0]);
                }
                Command::Submit(Submit::new(request, jobs))
            }
            60..=84 => Command::Cancel(Cancel {
                request,
                job: self.pick_job(),
                reason: String::new(),
                rejects_approval: false,
            }),
            85..=92 => {
                let runs: Vec<RunId> = self.history.executing().collect();
                if runs.is_empty() {
                    return;
                }
                Command::Terminate(Terminate {
                    request,
                    run: *self.rng.pick(&runs),
                    reason: String::new(),
                    cleanup: false,
                })
            }
            _ if self.workload.kind == WorkloadKind::Checkpoints => return self.requests().retry_resumable(),
            _ => {
                if self.clients.known.is_empty() {
                    return;
                }
                let (job, _, _) = self.rng.pick(&self.clients.known).clone();
                let target = RetryTarget::Run(RunId { job, number: self.rng.between(0, 2) });
                Command::Retry(Retry { request, target, reason: String::new(), from: RetryFrom::Failure })
            }
        };
        self.schedule_call(command, has_key);
    }

    /// Schedules a cancel that arrives at about the job's due time.
    fn race_cancel(&mut self, spec: &Arc<JobSpec>) {
        let key = JobRef::Key(spec.node_group.clone(), spec.task_id.clone());
        let due: Ms =
            spec.one_shot_due(self.true_time()).map_or(500, |due| due.since(self.true_time()).get());
        let delay = (due + self.rng.between(0, 60)).saturating_sub(20).max(1);
        self.after(delay, SimEvent::CancelAt { job: key });
    }

    pub(super) fn cancel(&mut self, job: JobRef) {
        let (request, has_key) = self.key();
        self.schedule_call(
            Command::Cancel(Cancel { request, job, reason: String::new(), rejects_approval: false }),
            has_key,
        );
    }

    fn pick_job(&mut self) -> JobRef {
        let recent = self.clients.known.len().saturating_sub(30);
        match self.clients.known.get(recent..).filter(|known| !known.is_empty()) {
            _ if self.rng.percent(5) => JobRef::Id(JobId(Position::new(9_999_999, 0))),
            Some(known) => {
                let (job, group, task) = self.rng.pick(known).clone();
                if self.rng.percent(50) { JobRef::Id(job) } else { JobRef::Key(group, task) }
            }
            None => JobRef::Id(JobId(Position::new(9_999_999, 0))),
        }
    }
}
