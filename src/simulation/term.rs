//! Drives leader terms in the simulation: elections, the leader's timer, the commit and application of its
//! proposals, and the delivery of its messages.

use std::time::Duration;

use raftsman_dispatch::{DispatchConfig, cron_planner};
use raftsman_domain::Millis;

use super::cluster::NODES;
use super::coverage::RareEvent;
use super::history::CheckFailure;
use super::leader_term::{LeaderTerm, Output};
use super::pagination::PAGE_EVERY;
use super::tracker::{FromTracker, Ms, RECLAIM_AFTER, ToTracker};
use super::world::{SKEW, SimEvent, World};

/// After leading for this long, a leader has processed everything that was due at its election.
const SETTLES_WITHIN: Ms = 2_000;

impl World {
    /// Elects a node. It first commits a blank entry and applies all committed entries.
    pub(super) fn elect(&mut self) -> Result<(), CheckFailure> {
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
        let timing = DispatchConfig {
            reclaim_after: Duration::from_millis(RECLAIM_AFTER),
            terminate_grace: Duration::from_millis(1_000),
        };
        let machine = &self.cluster.replicas[node].machine;
        self.leader_term = Some(LeaderTerm::recover(self.term, node, machine, timing, self.present()));
        self.after(1, SimEvent::LeaderWake { term: self.term });
        Ok(())
    }

    pub(super) fn leader_wake(&mut self, term: u64) {
        let (now, true_time) = (self.present(), self.true_time());
        let Some(leader_term) = self.leader_term.as_mut().filter(|leader_term| leader_term.term == term)
        else {
            return;
        };
        leader_term.tick(now);
        if leader_term.since + SETTLES_WITHIN < now.ms {
            self.history.processed_until = self.epoch + Millis::new(now.ms - SETTLES_WITHIN);
        }
        let machine = &self.cluster.replicas[leader_term.node].machine;
        let unplanned = leader_term.take_unplanned(machine);
        if !unplanned.is_empty() {
            let at = self.cluster.time(true_time);
            let plans = unplanned.iter().filter_map(|unplanned| cron_planner::plan(unplanned, at)).collect();
            // Planning a rarely firing expression is slow, and the job may be replaced in the meantime.
            let longest = *self.rng.pick(&[40, 40, 40, 1_500]);
            let delay = self.rng.between(1, longest);
            self.after(delay, SimEvent::Planned { term, plans });
        }
        self.deliver_feedback();
        let pause = self.rng.between(5, 30);
        self.after(pause, SimEvent::LeaderWake { term });
    }

    /// Runs the part of the leader's loop that follows every event: proposing entries and sending messages.
    pub(super) fn lead(&mut self) {
        let (now, true_time) = (self.present(), self.true_time());
        let Some(leader_term) = &mut self.leader_term else { return };
        let (at, term) = (self.cluster.time(true_time), leader_term.term);
        let machine = &self.cluster.replicas[leader_term.node].machine;
        let mut proposals = 0;
        while leader_term.propose(now, at, machine) {
            proposals += 1;
        }
        let out = std::mem::take(&mut leader_term.out);
        self.history.counts.add(RareEvent::LostPushesResent, std::mem::take(&mut leader_term.pushed_again));
        self.history.counts.add(RareEvent::IdentityInUse, std::mem::take(&mut leader_term.rejected_hellos));
        for _ in 0..proposals {
            let at = self.commit_at.max(self.now) + self.rng.between(1, 8);
            self.commit_at = at;
            self.at(at, SimEvent::Commit { term });
        }
        out.into_iter().for_each(|out| self.send(out));
    }

    fn send(&mut self, out: Output) {
        match out {
            Output::Send(stream, message) => self.send_to_tracker(stream, message),
            Output::Close(stream) => self.disconnect_stream(stream, 5),
            Output::Reply(call, _) if !self.healing && self.rng.percent(3) => {
                self.after(50, SimEvent::Unknown { call });
            }
            Output::Reply(call, reply) => self.after(2, SimEvent::Reply { call, reply }),
        }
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
    pub(super) fn disconnect_stream(&mut self, stream: u64, timing: Ms) {
        if let Some(link) = self.links.get(&stream) {
            let tracker = link.tracker;
            let (one, other) = (self.rng.between(0, timing), self.rng.between(0, timing));
            self.after(one, SimEvent::Lost { tracker, stream });
            self.after(other, SimEvent::Detached { stream });
        }
    }

    pub(super) fn deliver_to_leader(&mut self, stream: u64, message: FromTracker) {
        let (now, term) = (self.present(), self.links.get(&stream).map(|link| link.term));
        if let Some(leader_term) =
            self.leader_term.as_mut().filter(|leader_term| Some(leader_term.term) == term)
        {
            let machine = &self.cluster.replicas[leader_term.node].machine;
            leader_term.receive(now, machine, stream, message);
        }
    }

    pub(super) fn commit(&mut self, term: u64) {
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
    pub(super) fn replicate(&mut self, index: u64, leader: Option<usize>) {
        for node in 0..NODES {
            let lag = if leader == Some(node) { 3 } else { *self.rng.pick(&[4, 20, 20, 400]) };
            let delay = self.rng.between(0, lag);
            self.after(delay, SimEvent::Apply { node, up_to: index });
        }
    }

    pub(super) fn apply(&mut self, node: usize, up_to: u64) -> Result<(), CheckFailure> {
        while self.cluster.replicas[node].up && self.cluster.replicas[node].machine.applied_index() < up_to {
            let Some((index, first)) = self.cluster.apply_next(node)? else { return Ok(()) };
            if first {
                self.first_applied(node, index)?;
            }
            if index % PAGE_EVERY == 0 && first {
                self.pagination.read_next_page(&self.cluster.replicas[node].machine)?;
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
        let (applied, machine) = (self.cluster.applied(index), &self.cluster.replicas[node].machine);
        self.history.entry(entry, applied)?;
        if self.has_checkpoints {
            let checked = self.checkpoint_checker.entry((entry, applied), machine, &mut self.history);
            checked.map_err(|failure| format!("at {index}: {failure}"))?;
        }
        if self.has_gates {
            let checked = self.start_checker.entry((entry, applied), machine, &mut self.history);
            checked.map_err(|failure| format!("at {index}: {failure}"))?;
        }
        Ok(())
    }

    pub(super) fn check(&mut self, node: usize) -> Result<(), CheckFailure> {
        self.history.count_event(RareEvent::Checks);
        let machine = &self.cluster.replicas[node].machine;
        let found = machine.check().expect("memory does not fail");
        match found.first() {
            Some(violation) => Err(format!("after {}: {violation}", machine.applied_index())),
            None => Ok(()),
        }
    }
}
