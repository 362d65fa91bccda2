//! Simulated JobClients' requests, with their idempotency keys and replies. A request with a key is resent to
//! the current leader after an unknown outcome, and sometimes also after a successful reply.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{ClientId, JobId, NodeGroup, RequestId, TaskId};
use raftsman_state_machine::schema::command::{ClientOpen, Fingerprint, RequestKey};
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::{Command, Reply};

use super::coverage::RareEvent;
use super::history::{CheckFailure, is_final_reply};
use super::workload::Environment as _;
use super::world::{SimEvent, World};

/// The number of JobClients.
pub(super) const CLIENTS: usize = 2;

#[derive(Debug)]
struct Call {
    command: Command,
    has_key: bool,
    reply: Option<Reply>,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    all: BTreeMap<u64, Call>,
    next: u64,
    ids: u64,
    /// The calls that are waiting for a reply.
    open: BTreeSet<u64>,
    sessions: [Option<ClientId>; CLIENTS],
    opening: BTreeMap<u64, usize>,
    sequences: [u64; CLIENTS],
    /// The jobs whose ids a client has received, oldest first.
    pub(super) known: Vec<(JobId, NodeGroup, TaskId)>,
}

impl Calls {
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns `None` while the call is open, and otherwise its reply, unless the outcome is unknown.
    pub(super) fn outcome(&self, call: u64) -> Option<Option<Reply>> {
        (!self.open.contains(&call)).then(|| self.all[&call].reply.clone())
    }
}

impl World {
    /// Picks the idempotency key of a new request: a session sequence number, a request id, or none.
    pub(super) fn request_key(&mut self) -> RequestKey {
        let client = self.rng.below(CLIENTS);
        match (self.calls.sessions[client], self.rng.between(0, 9)) {
            (Some(session), 0..=5) => {
                self.calls.sequences[client] += 1;
                let sequence = self.calls.sequences[client];
                RequestKey::Session { client: session, sequence, fingerprint: Fingerprint::default() }
            }
            (_, 6) => RequestKey::None,
            (Some(_) | None, _) => {
                self.calls.ids += 1;
                let id = format!("r{}", self.calls.ids);
                RequestKey::Id {
                    id: RequestId::new(id).expect("a short name"),
                    fingerprint: Fingerprint::default(),
                }
            }
        }
    }

    pub(super) fn open_session(&mut self, client: usize) {
        let identity = raftsman_domain::Identity::new(format!("c{client}")).expect("a short name");
        let call = self.schedule_call(1, Command::ClientOpen(ClientOpen { identity }), false);
        self.calls.opening.insert(call, client);
    }

    /// Schedules a request to be sent after `delay` and returns its call number.
    pub(super) fn schedule_call(&mut self, delay: u64, command: Command, has_key: bool) -> u64 {
        let call = self.calls.next;
        self.calls.next += 1;
        self.calls.all.insert(call, Call { command, has_key, reply: None });
        self.calls.open.insert(call);
        self.after(delay, SimEvent::Call { call });
        call
    }

    /// Hands a command to the current leader, and never sends it again.
    pub(super) fn call_in_term(&mut self, command: Command) -> u64 {
        let call = self.calls.next;
        self.calls.next += 1;
        self.calls.all.insert(call, Call { command, has_key: false, reply: None });
        self.calls.open.insert(call);
        self.deliver_call(call);
        self.lead();
        call
    }

    /// Delivers a call to the leader. Without a leader, the call was certainly not proposed and is retried.
    pub(super) fn deliver_call(&mut self, call: u64) {
        let (now, command) = (self.monotonic(), self.calls.all[&call].command.clone());
        match &mut self.leader_term {
            Some(leader_term) => leader_term.call(now, call, command),
            None => {
                let pause = self.rng.between(20, 400);
                self.after(pause, SimEvent::Call { call });
            }
        }
    }

    /// Handles an unknown outcome. The proposal may have been committed, so only a call with a key may be
    /// resent.
    pub(super) fn handle_unknown_outcome(&mut self, call: u64) {
        let (is_open, has_key) = (self.calls.open.contains(&call), self.calls.all[&call].has_key);
        if !is_open {
            return;
        }
        self.history.count_event(RareEvent::UnknownOutcomes);
        if has_key && (self.healing || self.workload.calling_jobs.contains_key(&call) || self.rng.percent(90))
        {
            let pause = self.rng.between(5, 1_500);
            self.after(pause, SimEvent::Call { call });
        } else {
            self.calls.open.remove(&call);
            if let Some(client) = self.calls.opening.remove(&call) {
                self.open_session(client);
            }
        }
    }

    pub(super) fn handle_reply(&mut self, number: u64, reply: Reply) -> Result<(), CheckFailure> {
        let reply = reply.original().clone();
        self.calls.open.remove(&number);
        if matches!(self.calls.all[&number].command, Command::Checkpoint(_)) {
            self.requests().handle_checkpoint_reply(number, &reply);
            return Ok(());
        }
        if let (Some(client), Reply::ClientOpened(session)) = (self.calls.opening.remove(&number), &reply) {
            (self.calls.sessions[client], self.calls.sequences[client]) = (Some(*session), 0);
        }
        let again = !self.healing && self.rng.percent(4);
        let pause = self.rng.between(1, 4_000);
        let call = self.calls.all.get_mut(&number).expect("the call exists");
        if let Some(first) = call.reply.replace(reply.clone())
            && first != reply
            && is_final_reply(&call.command, &first)
        {
            return Err(format!("a client received {first:?} and then {reply:?} for {:?}", call.command));
        }
        if let (Command::Submit(submit), Reply::Submitted(responses)) = (&call.command, &reply) {
            for (spec, response) in submit.jobs.iter().zip(responses) {
                let (SubmitReply::Accepted(job)
                | SubmitReply::Exists(job)
                | SubmitReply::Replaced(job, _)
                | SubmitReply::Conflict(job)) = response
                else {
                    continue;
                };
                self.calls.known.push((*job, spec.node_group.clone(), spec.task_id.clone()));
            }
        }
        if again && call.has_key {
            self.after(pause, SimEvent::Call { call: number });
        }
        Ok(())
    }
}
