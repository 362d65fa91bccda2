//! Drives leader terms in the simulation: elections, the leader's timer, the commit and application of its
//! proposals, and the delivery of its messages.

use std::sync::Arc;
use std::time::Duration;

use raftsman_dispatch::cron_planner::{self, UnplannedJob};
use raftsman_domain::{Millis, Timestamp};
use raftsman_jobtracker::leader::ProposalOutcome;
use raftsman_jobtracker::session_messages::{self as real, SessionRejection};

use super::{LeaderTerm, Output};
use crate::cluster::NODES;
use crate::coverage::RareEvent;
use crate::history::CheckFailure;
use crate::pagination::PAGE_EVERY;
use crate::tracker::{FromTracker, Ms, ToTracker};
use crate::tracker_messages::to_tracker_message;
use crate::world::{SKEW, SimEvent, World};

/// After leading for this long, a leader has processed everything that was due at its election.
const SETTLES_WITHIN: Ms = 2_000;

impl World {
    /// Elects a node. It first commits a blank entry and applies all committed entries.
    pub(crate) fn elect(&mut self) -> Result<(), CheckFailure> {
        let up: Vec<usize> = (0..NODES).filter(|node| self.cluster.replicas[*node].up).collect();
        if up.len() * 2 <= NODES {
            self.after(100, SimEvent::Elect);
            return Ok(());
        }
        if self.leader_term.is_some() {
            return Ok(());
        }
        let node = *self.rng.pick(&up);
        let index = self.cluster.commit(None);
        self.apply(node, index)?;
        self.replicate(index, None);
        self.term += 1;
        let machine = Arc::clone(&self.cluster.replicas[node].machine);
        self.leader_term = Some(LeaderTerm::recover(self.term, node, machine, self.monotonic()));
        self.reconnect_listener();
        self.after(1, SimEvent::LeaderWake { term: self.term });
        Ok(())
    }

    /// Polls the leader's timer, which therefore fires a little late, and the JobClient that listens to it.
    pub(crate) fn leader_wake(&mut self, term: u64) {
        let now = self.monotonic();
        let Some(leader_term) = self.leader_term.as_mut().filter(|leader_term| leader_term.term == term)
        else {
            return;
        };
        leader_term.poll_timer(now);
        if leader_term.elected + Duration::from_millis(SETTLES_WITHIN) < now {
            self.history.processed_until = self.epoch + Millis::new(self.now - SETTLES_WITHIN);
        }
        self.receive_feedback();
        let pause = self.rng.between(5, 30);
        self.after(pause, SimEvent::LeaderWake { term });
    }

    /// Runs the leader's loop if an input has woken it, and schedules the consequences of its outputs.
    pub(crate) fn lead(&mut self) {
        if self.leader_term.as_ref().is_none_or(|leader_term| leader_term.sleeps_until.is_some()) {
            return;
        }
        let (now, at) = (self.monotonic(), self.cluster.time(self.true_time()));
        let Some(leader_term) = &mut self.leader_term else { return };
        for output in leader_term.iterate(now, at) {
            match output {
                Output::Proposed => {
                    self.commit_at = self.commit_at.max(self.now) + self.rng.between(1, 8);
                    self.at(self.commit_at, SimEvent::Commit { term: self.term });
                }
                Output::Plan(unplanned) => self.plan(&unplanned, at),
                Output::Send(stream, message) => {
                    self.count_message(&message);
                    if let Some(message) = to_tracker_message(message) {
                        self.send_to_tracker(stream, message);
                    }
                }
                Output::Close(stream) => self.disconnect_stream(stream, 5),
                Output::Outcome(call, outcome) => self.send_outcome(call, outcome),
            }
        }
    }

    fn plan(&mut self, unplanned: &[UnplannedJob], at: Timestamp) {
        let plans = unplanned.iter().filter_map(|unplanned| cron_planner::plan(unplanned, at)).collect();
        // Planning a rarely firing expression is slow, and the job may be replaced in the meantime.
        let longest = *self.rng.pick(&[40, 40, 40, 1_500]);
        let delay = self.rng.between(1, longest);
        self.after(delay, SimEvent::Planned { term: self.term, plans });
    }

    fn count_message(&mut self, message: &real::ToTracker) {
        match (message, &self.leader_term) {
            (real::ToTracker::Push { pushes, .. }, Some(leader_term)) => {
                let resent = pushes.iter().filter(|push| !leader_term.last_started.contains(&push.execution));
                self.history.counts.add(RareEvent::LostPushesResent, resent.count() as u64);
            }
            (real::ToTracker::Rejected(SessionRejection::IdentityInUse), _) => {
                self.history.count_event(RareEvent::IdentityInUse);
            }
            _ => {}
        }
    }

    /// Sends the outcome of a call to its client. Some replies are lost.
    pub(crate) fn send_outcome(&mut self, call: u64, outcome: ProposalOutcome) {
        let (delay, event) = match outcome {
            ProposalOutcome::Applied { .. } if !self.healing && self.rng.percent(3) => {
                (50, SimEvent::Unknown { call })
            }
            ProposalOutcome::Applied { reply, .. } => (2, SimEvent::Reply { call, reply }),
            ProposalOutcome::NotApplied => (self.rng.between(1, 300), SimEvent::Call { call }),
            ProposalOutcome::Unknown => (self.rng.between(1, 300), SimEvent::Unknown { call }),
        };
        self.after(delay, event);
    }

    fn send_to_tracker(&mut self, stream: u64, message: ToTracker) {
        let delay = self.rng.between(1, 4);
        let is_push = matches!(message, ToTracker::Push { .. }) && !self.healing;
        if is_push && self.rng.percent(1) {
            return self.history.count_event(RareEvent::PushesDropped);
        }
        let twice = is_push && self.rng.percent(2);
        let Some(link) = self.links.get_mut(&stream) else { return };
        link.to_tracker_at = link.to_tracker_at.max(self.now) + delay + std::mem::take(&mut link.slow);
        let (at, tracker, sent) = (link.to_tracker_at, link.tracker, self.now);
        if twice {
            self.history.count_event(RareEvent::DuplicatePushes);
            let message = message.clone();
            self.at(at, SimEvent::ToTracker { tracker, stream, sent, message });
        }
        self.at(at, SimEvent::ToTracker { tracker, stream, sent, message });
    }

    /// Breaks a stream. Each end notices after a random delay, and messages in flight still arrive until
    /// then.
    pub(crate) fn disconnect_stream(&mut self, stream: u64, timing: Ms) {
        if let Some(link) = self.links.get(&stream) {
            let tracker = link.tracker;
            let (one, other) = (self.rng.between(0, timing), self.rng.between(0, timing));
            self.after(one, SimEvent::Lost { tracker, stream });
            self.after(other, SimEvent::Detached { stream });
        }
    }

    pub(crate) fn deliver_to_leader(&mut self, stream: u64, message: FromTracker) {
        let (now, term) = (self.monotonic(), self.links.get(&stream).map(|link| link.term));
        if let Some(leader_term) =
            self.leader_term.as_mut().filter(|leader_term| Some(leader_term.term) == term)
        {
            leader_term.receive(now, stream, message);
        }
    }

    pub(crate) fn commit(&mut self, term: u64) {
        let Some(leader_term) = self.leader_term.as_mut().filter(|leader_term| leader_term.term == term)
        else {
            return;
        };
        let Some(next) = leader_term.in_flight.iter_mut().find(|proposed| proposed.index.is_none()) else {
            return;
        };
        let index = self.cluster.commit(next.entry.take());
        next.index = Some(index);
        let leader = leader_term.node;
        self.replicate(index, Some(leader));
    }

    /// Schedules the replicas to apply an entry, each with its own lag.
    pub(crate) fn replicate(&mut self, index: u64, leader: Option<usize>) {
        for node in 0..NODES {
            let lag = if leader == Some(node) { 3 } else { *self.rng.pick(&[4, 20, 20, 400]) };
            let delay = self.rng.between(0, lag);
            self.after(delay, SimEvent::Apply { node, up_to: index });
        }
    }

    pub(crate) fn apply(&mut self, node: usize, up_to: u64) -> Result<(), CheckFailure> {
        while self.cluster.replicas[node].up
            && self.cluster.replicas[node].machine.read().applied_index() < up_to
        {
            let Some((index, first)) = self.cluster.apply_next(node)? else { return Ok(()) };
            if first {
                self.first_applied(node, index)?;
            }
            if index % PAGE_EVERY == 0 && first {
                self.pagination.read_next_page(&self.cluster.replicas[node].machine.read())?;
            }
            if index % self.check_every == 0 && first {
                self.check(node)?;
            }
            if let Some(term) = self
                .leader_term
                .as_ref()
                .filter(|leader_term| leader_term.node == node)
                .map(|leader_term| leader_term.term)
            {
                let at = self.result_at.max(self.now) + self.rng.between(0, 2);
                self.result_at = at;
                self.at(at, SimEvent::AppliedResult { term, index });
            }
        }
        Ok(())
    }

    fn first_applied(&mut self, node: usize, index: u64) -> Result<(), CheckFailure> {
        self.history.true_time = self.true_time() + Millis::new(SKEW);
        let Some(entry) = self.cluster.entry(index) else { return Ok(()) };
        let (applied, machine) = (self.cluster.applied(index), &self.cluster.replicas[node].machine.read());
        self.workload.check_entry((entry, applied), machine, &mut self.history)
    }

    pub(crate) fn check(&mut self, node: usize) -> Result<(), CheckFailure> {
        self.history.count_event(RareEvent::Checks);
        let machine = self.cluster.replicas[node].machine.read();
        let found = machine.check().expect("memory does not fail");
        match found.first() {
            Some(violation) => Err(format!("after {}: {violation}", machine.applied_index())),
            None => Ok(()),
        }
    }
}
