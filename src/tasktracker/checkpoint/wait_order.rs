//! Decides when the open waits of one execution are sent, and when they return.
//!
//! Concurrent waits are sent together, and return in the order in which the cluster ended them. After one has returned, the
//! others park the run only when the job is idle, because a job that races them continues without them.

use std::collections::BTreeMap;
use std::time::Duration;

use pb::write_checkpoint_request::Operation;
use raftsman_protocol::pb;
use tokio::time::Instant;

use super::receive_any::member_name;

/// How long the branch of a call that has ended may continue before a wait does. It can fail the job or win a race.
pub(super) const HEAD_START: Duration = Duration::from_millis(50);
/// How often waits that must not park the run yet are sent again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct WaitOrder {
    /// A snooze has an empty name.
    pub(super) open: Vec<(String, Operation)>,
    /// The signals of each open `receive_any`. Such a call is one entry of `open`, and becomes its members in a request.
    pub(super) choices: BTreeMap<String, Vec<String>>,
    /// The signal of each receive that earlier executions left pending.
    stored_signals: BTreeMap<String, String>,
    ended: BTreeMap<String, pb::Checkpoint>,
    pub(super) preceded_by: BTreeMap<String, String>,
    returned: BTreeMap<String, Instant>,
    active_at: Option<Instant>,
    send_at: Option<Instant>,
    poll_at: Option<Instant>,
    pub(super) timers_ended: usize,
    /// Whether a receive was dropped after a timer with which the cluster had not compared it.
    pub(super) has_dropped_receive: bool,
    /// Whether the run is marked at most once, so that an attempt to park it would fail it.
    pub(super) is_marked: bool,
}

impl WaitOrder {
    pub(super) fn remember(&mut self, stored: &pb::Checkpoint) {
        if !stored.preceded_by.is_empty() {
            self.preceded_by.insert(stored.name.clone(), stored.preceded_by.clone());
        }
        if !stored.pending && matches!(stored.kind(), pb::CheckpointKind::Wait | pb::CheckpointKind::Signal) {
            self.ended.insert(stored.name.clone(), stored.clone());
        } else if stored.kind() == pb::CheckpointKind::Signal {
            self.stored_signals.insert(stored.name.clone(), stored.signal.clone());
        }
    }

    /// Returns the checkpoint that has ended a call. A deploy may have removed the winner of a `receive_any` from its list.
    pub(super) fn outcome(&self, name: &str) -> Option<&pb::Checkpoint> {
        let own = self.ended.get(name);
        if own.is_some() || !self.choices.contains_key(name) {
            return own;
        }
        let prefix = member_name(name, "");
        let later = self.ended.range(prefix.clone()..).map(|(_, ended)| ended);
        later.take_while(|ended| ended.name.starts_with(&prefix)).find(|ended| {
            ended.kind() == pb::CheckpointKind::Signal && ended.name == member_name(name, &ended.signal)
        })
    }

    /// Returns the concurrent wait that ended before this call. The members of a `receive_any` do not precede each other.
    pub(super) fn predecessor(&self, name: &str) -> Option<&String> {
        let earlier = self.preceded_by.get(self.deciding_member(name))?;
        let is_member = self.choices.get(name).is_some_and(|signals| {
            earlier == name || signals.iter().any(|signal| *earlier == member_name(name, signal))
        });
        (!is_member).then_some(earlier)
    }

    /// Returns the name under which the cluster orders a call among the other waits.
    fn deciding_member<'a>(&'a self, name: &'a str) -> &'a str {
        match self.outcome(name) {
            Some(winner) if self.choices.contains_key(name) => &winner.name,
            _ => name,
        }
    }

    /// Returns the waits that stand for a call in a request, with the lead first. The lead keeps its stored signal, so that
    /// a deploy may reorder the list.
    pub(super) fn members(&self, name: &str, operation: &Operation) -> Vec<(String, Operation)> {
        let (Some(signals), Operation::Receive(first)) = (self.choices.get(name), operation) else {
            return vec![(name.into(), operation.clone())];
        };
        let lead = self.stored_signals.get(name).filter(|it| signals.contains(it)).unwrap_or(&first.signal);
        let receive = |signal: &String, timeout| {
            Operation::Receive(pb::ReceiveSignal { signal: signal.clone(), timeout })
        };
        let others = signals.iter().filter(|signal| *signal != lead);
        let others = others.map(|signal| (member_name(name, signal), receive(signal, None)));
        std::iter::once((name.to_owned(), receive(lead, first.timeout))).chain(others).collect()
    }

    /// Records that the job is not idle, and that no wait is sent before `delay` has passed.
    pub(super) fn note_activity(&mut self, delay: Duration) {
        let now = Instant::now();
        (self.active_at, self.send_at, self.poll_at) = (Some(now), self.send_at.max(Some(now + delay)), None);
    }

    pub(super) fn note_return(&mut self, name: &str) {
        let member = self.deciding_member(name).to_owned();
        self.returned.insert(member, Instant::now());
        self.note_activity(if self.open.len() > 1 { HEAD_START } else { Duration::ZERO });
    }

    pub(super) fn is_idle_for(&self, time: Duration) -> bool {
        self.active_at.is_none_or(|at| at.elapsed() >= time)
    }

    /// Whether the waits that remain after the first one may park the run.
    pub(super) fn may_park(&self, idle_time: Duration) -> bool {
        !self.is_marked && self.is_idle_for(idle_time)
    }

    /// Whether the wait that precedes this one has had its head start, or is no longer expected.
    pub(super) fn has_turn(&self, name: &str, idle_time: Duration) -> bool {
        self.predecessor(name).is_none_or(|earlier| {
            self.returned
                .get(earlier)
                .map_or_else(|| self.is_idle_for(idle_time), |at| at.elapsed() >= HEAD_START)
        })
    }

    pub(super) fn is_request_due(&self, idle_time: Duration) -> bool {
        self.send_at.max(self.poll_at) <= Some(Instant::now())
            && (self.is_idle_for(idle_time)
                || !self.open.iter().any(|(name, _)| self.outcome(name).is_some()))
    }

    /// Returns the waits to send.
    pub(super) fn pending(&self) -> Vec<(String, Operation)> {
        self.undecided().flat_map(|(name, operation)| self.members(name, operation)).collect()
    }

    /// Whether each undecided call follows a concurrent wait that has ended.
    pub(super) fn are_pending_preceded(&self) -> bool {
        self.undecided().all(|(name, _)| self.predecessor(name).is_some())
    }

    fn undecided(&self) -> impl Iterator<Item = &(String, Operation)> {
        self.open.iter().filter(|(name, _)| self.outcome(name).is_none())
    }

    pub(super) fn record(&mut self, sent: &[(String, Operation)], response: pb::WriteCheckpointResponse) {
        match response.checkpoint {
            None if response.compared_waits => self.poll_at = Some(Instant::now() + POLL_INTERVAL),
            Some(first) if response.compared_waits => {
                let others = sent.iter().filter(|(name, _)| !name.is_empty() && *name != first.name);
                self.preceded_by.extend(others.map(|(name, _)| (name.clone(), first.name.clone())));
                self.ended.insert(first.name.clone(), first);
            }
            only => _ = self.ended.insert(sent[0].0.clone(), only.unwrap_or_default()),
        }
    }

    /// Whether a job that returns now has preferred a timer to a signal, which may have arrived first.
    pub(super) fn has_receive_lost(&self) -> bool {
        self.has_dropped_receive
            || self.timers_ended > 0
                && self.open.iter().any(|(name, operation)| self.is_uncompared_receive(name, operation))
    }

    pub(super) fn is_uncompared_receive(&self, name: &str, operation: &Operation) -> bool {
        matches!(operation, Operation::Receive(_)) && self.predecessor(name).is_none()
    }
}
