//! Decides which JobClient receives which feedback, like LTS's ClientNotifier. This is soft state of the
//! leader. Pure: streams, responses and the time are inputs, and the deliveries and proposals are outputs.
//!
//! An item is in flight to one JobClient at a time, until that client responds, its stream ends or
//! [`RESPONSE_TIMEOUT`] passes. A timeout counts as a failed attempt. Each item has its own deadline, so a
//! handler that hangs or fails occupies one position in the window and delays no other item. All of this
//! state may be lost: the next leader finds the unacknowledged feedback in the tables and delivers it again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_domain::{Identity, NodeGroup, RunId, Scope, Timestamp};

/// How long a handler may take before it counts as failed.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum window: the number of unacknowledged items that one JobClient may hold.
pub const WINDOW_MAX: u32 = 1024;
/// The window of a JobClient that does not specify one.
pub const WINDOW_DEFAULT: u32 = 64;

/// A JobClient's subscription to feedback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    pub node_group: NodeGroup,
    pub identity: Identity,
    /// A random incarnation id, generated once per process start.
    pub incarnation: u64,
    /// The number of unacknowledged items that the JobClient accepts.
    pub window: u32,
    /// When the stream was opened.
    pub since: Timestamp,
    /// The JobClient receives feedback only about jobs in this scope.
    pub scope: Scope,
}

#[derive(Debug)]
struct Listener {
    subscription: Subscription,
    in_flight: BTreeSet<RunId>,
    /// A sequence number of the last delivery, for least-recently-used selection.
    last_used: u64,
}

impl Listener {
    fn free_window(&self) -> usize {
        (self.subscription.window as usize).saturating_sub(self.in_flight.len())
    }
}

/// The state of a feedback item that is not waiting for delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeliveryState {
    /// A JobClient has received the item and has not responded.
    InFlight { stream: u64, until: Instant, attempt: u32 },
    /// The response has been proposed to the log.
    Responded,
    /// The item is outside the scope of every listener of its group, and waits for another listener.
    Unclaimed,
}

/// A delivery that timed out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedOutDelivery {
    pub node_group: NodeGroup,
    pub run: RunId,
    pub attempt: u32,
}

#[derive(Debug, Default)]
pub struct ClientNotifier {
    listeners: BTreeMap<u64, Listener>,
    groups: BTreeMap<NodeGroup, BTreeSet<u64>>,
    states: BTreeMap<NodeGroup, BTreeMap<RunId, DeliveryState>>,
    /// The deliveries in flight, ordered by deadline.
    deadlines: BTreeSet<(Instant, NodeGroup, RunId)>,
    uses: u64,
}

impl ClientNotifier {
    pub fn attach(&mut self, stream: u64, subscription: Subscription) {
        self.release_unclaimed(&subscription.node_group);
        self.groups.entry(subscription.node_group.clone()).or_default().insert(stream);
        self.listeners.insert(stream, Listener { subscription, in_flight: BTreeSet::new(), last_used: 0 });
    }

    /// Removes a stream that ended and returns its group. Its unacknowledged items can be delivered again
    /// immediately. No attempt is counted, because it is unknown whether their handlers ran.
    pub fn detach(&mut self, stream: u64) -> Option<NodeGroup> {
        let Listener { subscription, in_flight: delivered, .. } = self.listeners.remove(&stream)?;
        let group = subscription.node_group;
        for run in delivered {
            self.take_state(&group, run);
        }
        if let Some(streams) = self.groups.get_mut(&group) {
            streams.remove(&stream);
            if streams.is_empty() {
                self.groups.remove(&group);
                self.release_unclaimed(&group);
            }
        }
        Some(group)
    }

    /// The groups that have a listener.
    pub fn groups(&self) -> impl Iterator<Item = &NodeGroup> {
        self.groups.keys()
    }

    pub fn listeners(&self) -> impl Iterator<Item = (u64, &Subscription)> {
        self.listeners.iter().map(|(stream, listener)| (*stream, &listener.subscription))
    }

    pub fn group_of(&self, stream: u64) -> Option<&NodeGroup> {
        self.listeners.get(&stream).map(|listener| &listener.subscription.node_group)
    }

    /// The number of further items that the group's listeners can accept now.
    pub fn free_window(&self, group: &NodeGroup) -> usize {
        let of_group = self.groups.get(group).into_iter().flatten();
        of_group.filter_map(|stream| self.listeners.get(stream)).map(Listener::free_window).sum()
    }

    /// Whether the item is waiting for delivery: it is not in flight, unclaimed or awaiting the commit of its
    /// response.
    pub fn is_waiting(&self, group: &NodeGroup, run: RunId) -> bool {
        !self.states.get(group).is_some_and(|states| states.contains_key(&run))
    }

    /// The scope of a listener, unless it holds this feedback and may therefore acknowledge it without a check.
    pub fn scope_to_check(&self, stream: u64, run: RunId) -> Option<&Scope> {
        let listener = self.listeners.get(&stream).filter(|listener| !listener.in_flight.contains(&run))?;
        Some(&listener.subscription.scope).filter(|scope| !scope.is_all())
    }

    /// Assigns an item to the least recently used JobClient that has room and whose scope `covers` the run,
    /// and returns its stream. If no scope does, the item is set aside until another JobClient attaches, so
    /// that it does not block the queue.
    pub fn deliver(
        &mut self,
        now: Instant,
        group: &NodeGroup,
        (run, attempt): (RunId, u32),
        covers: impl Fn(&Scope) -> bool,
    ) -> Option<u64> {
        let is_allowed =
            |stream: &u64| self.listeners.get(stream).is_some_and(|it| covers(&it.subscription.scope));
        let allowed = self.groups.get(group)?.iter().copied().filter(is_allowed);
        if allowed.clone().next().is_none() {
            self.states.entry(group.clone()).or_default().insert(run, DeliveryState::Unclaimed);
            return None;
        }
        let with_room =
            allowed.filter(|stream| self.listeners.get(stream).is_some_and(|it| it.free_window() > 0));
        let stream = with_room.min_by_key(|stream| self.listeners.get(stream).map(|it| it.last_used))?;
        self.uses += 1;
        let listener = self.listeners.get_mut(&stream)?;
        listener.last_used = self.uses;
        listener.in_flight.insert(run);
        let until = now + RESPONSE_TIMEOUT;
        self.deadlines.insert((until, group.clone(), run));
        self.states
            .entry(group.clone())
            .or_default()
            .insert(run, DeliveryState::InFlight { stream, until, attempt });
        Some(stream)
    }

    /// Records a JobClient's response. It counts even if the item is now in flight to another JobClient. The
    /// item is not delivered again before [`Self::proposal_finished`] is called.
    pub fn record_response(&mut self, stream: u64, runs: &[RunId]) {
        let Some(group) = self.group_of(stream).cloned() else { return };
        for run in runs {
            self.take_state(&group, *run);
            self.states.entry(group.clone()).or_default().insert(*run, DeliveryState::Responded);
        }
    }

    /// Stops tracking these deliveries once the proposal with the client's responses is applied or lost. The
    /// tables then decide whether they are sent again.
    pub fn proposal_finished(&mut self, group: &NodeGroup, runs: &[RunId]) {
        for run in runs {
            let states = self.states.get(group);
            if states.and_then(|states| states.get(run)) == Some(&DeliveryState::Responded) {
                self.take_state(group, *run);
            }
        }
    }

    /// Returns at most `limit` deliveries that timed out. The caller proposes them as failed attempts.
    pub fn take_timed_out(&mut self, now: Instant, limit: usize) -> Vec<TimedOutDelivery> {
        let mut found = Vec::new();
        while found.len() < limit
            && let Some((until, ..)) = self.deadlines.first()
            && *until <= now
            && let Some((_, node_group, run)) = self.deadlines.pop_first()
        {
            let state = self.take_state(&node_group, run);
            if let Some(DeliveryState::InFlight { attempt, .. }) = state {
                self.states.entry(node_group.clone()).or_default().insert(run, DeliveryState::Responded);
                found.push(TimedOutDelivery { node_group, run, attempt });
            }
        }
        found
    }

    /// The earliest time at which [`Self::take_timed_out`] would return something.
    pub fn next_check(&self) -> Option<Instant> {
        self.deadlines.first().map(|(until, ..)| *until)
    }

    /// Restarts all deadlines after the leader's own process was paused, because responses may be waiting
    /// unread.
    pub fn restart_deadlines(&mut self, now: Instant) {
        let until = now + RESPONSE_TIMEOUT;
        let states = self.states.iter_mut();
        self.deadlines.clear();
        for (group, states) in states {
            for (run, state) in states {
                if let DeliveryState::InFlight { until: old, .. } = state {
                    *old = until;
                    self.deadlines.insert((until, group.clone(), *run));
                }
            }
        }
    }

    fn release_unclaimed(&mut self, group: &NodeGroup) {
        let Some(states) = self.states.get_mut(group) else { return };
        states.retain(|_, state| *state != DeliveryState::Unclaimed);
        if states.is_empty() {
            self.states.remove(group);
        }
    }

    fn take_state(&mut self, group: &NodeGroup, run: RunId) -> Option<DeliveryState> {
        let states = self.states.get_mut(group)?;
        let state = states.remove(&run);
        if states.is_empty() {
            self.states.remove(group);
        }
        if let Some(DeliveryState::InFlight { stream, until, .. }) = state {
            self.deadlines.remove(&(until, group.clone(), run));
            if let Some(listener) = self.listeners.get_mut(&stream) {
                listener.in_flight.remove(&run);
            }
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::JobId;

    use super::*;

    fn group(name: &str) -> NodeGroup {
        NodeGroup::new(name).unwrap()
    }

    fn run(number: u64) -> RunId {
        RunId { job: JobId::from_u64(7), number }
    }

    fn notifier(streams: &[(u64, &str, u32)]) -> (ClientNotifier, Instant) {
        let mut notifier = ClientNotifier::default();
        for (stream, name, window) in streams {
            let identity = Identity::new(format!("c{stream}")).unwrap();
            let (node_group, since) = (group(name), Timestamp::ZERO);
            let subscription = Subscription {
                node_group,
                identity,
                incarnation: *stream,
                window: *window,
                since,
                scope: Scope::default(),
            };
            notifier.attach(*stream, subscription);
        }
        #[expect(clippy::disallowed_methods, reason = "the test needs only an arbitrary starting time")]
        let now = Instant::now();
        (notifier, now)
    }

    #[test]
    fn feedback_is_delivered_round_robin_within_windows_and_only_to_its_group() {
        let (mut notifier, now) = notifier(&[(1, "shop", 2), (2, "shop", 1), (3, "mall", 9)]);
        let shop = group("shop");
        assert_eq!(notifier.free_window(&shop), 3);
        let delivered: Vec<_> = (0..4).map(|n| notifier.deliver(now, &shop, (run(n), 1), |_| true)).collect();
        assert_eq!(delivered, [Some(1), Some(2), Some(1), None]);
        assert!(!notifier.is_waiting(&shop, run(0)) && notifier.is_waiting(&shop, run(3)));
        notifier.record_response(2, &[run(1)]);
        assert!(!notifier.is_waiting(&shop, run(1)), "its response is being committed");
        assert_eq!(notifier.deliver(now, &shop, (run(3), 1), |_| true), Some(2));
        notifier.proposal_finished(&shop, &[run(1)]);
        assert!(notifier.is_waiting(&shop, run(1)), "the tables now decide whether it still exists");
    }

    #[test]
    fn feedback_outside_every_scope_waits_for_the_next_listener() {
        let (mut notifier, now) = notifier(&[(1, "shop", 9)]);
        let shop = group("shop");
        assert_eq!(notifier.deliver(now, &shop, (run(0), 1), |_| false), None);
        assert!(!notifier.is_waiting(&shop, run(0)), "it must not block the feedback behind it");
        assert_eq!(notifier.next_check(), None, "and it does not count as a failed attempt");
        let second = notifier.listeners().next().unwrap().1.clone();
        notifier.attach(2, second);
        assert!(notifier.is_waiting(&shop, run(0)));
    }

    #[test]
    fn items_of_an_ended_stream_are_delivered_again() {
        let (mut notifier, now) = notifier(&[(1, "shop", 9), (2, "shop", 9)]);
        let shop = group("shop");
        let delivered: Vec<_> = (0..4).map(|n| notifier.deliver(now, &shop, (run(n), 1), |_| true)).collect();
        assert_eq!(delivered, [Some(1), Some(2), Some(1), Some(2)]);
        notifier.record_response(1, &[run(0)]);
        assert_eq!(notifier.detach(1), Some(shop.clone()));
        assert_eq!(
            (0..4).map(|n| notifier.is_waiting(&shop, run(n))).collect::<Vec<_>>(),
            [false, false, true, false]
        );
        assert_eq!(notifier.deliver(now, &shop, (run(2), 1), |_| true), Some(2));
        notifier.detach(2);
        assert_eq!((notifier.groups().count(), notifier.next_check()), (0, None));
    }

    #[test]
    fn each_timeout_counts_as_one_failed_attempt() {
        let (mut notifier, now) = notifier(&[(1, "shop", 9)]);
        let shop = group("shop");
        notifier.deliver(now, &shop, (run(0), 3), |_| true);
        notifier.deliver(now + Duration::from_secs(1), &shop, (run(1), 1), |_| true);
        notifier.restart_deadlines(now + Duration::from_secs(2));
        let due = notifier.next_check().unwrap();
        assert_eq!(due, now + Duration::from_secs(2) + RESPONSE_TIMEOUT);
        notifier.record_response(1, &[run(1)]);
        assert!(notifier.take_timed_out(due - Duration::from_millis(1), 9).is_empty());
        let timed_out = TimedOutDelivery { node_group: shop.clone(), run: run(0), attempt: 3 };
        assert_eq!(notifier.take_timed_out(due, 9), [timed_out]);
        assert!(!notifier.is_waiting(&shop, run(0)));
        notifier.proposal_finished(&shop, &[run(0), run(1)]);
        assert!(notifier.is_waiting(&shop, run(0)));
    }
}
