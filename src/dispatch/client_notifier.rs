//! Decides which JobClient receives which feedback, like LTS's ClientNotifier. This is soft state of the
//! leader. Pure: streams, responses and the time are inputs, and the deliveries and proposals are outputs.
//!
//! An item is in flight to one JobClient at a time, until that client responds, its stream ends or
//! [`RESPONSE_TIMEOUT`] passes. A timeout counts as a failed attempt. Each item has its own deadline, so a
//! handler that hangs or fails occupies one position in the window and delays no other item. All of this
//! state may be lost: the next leader finds the unacknowledged feedback in the tables and delivers it again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::domain::{Identity, NodeGroup, RunId, Scope, Timestamp};

/// How long a handler may take before it counts as failed.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// The maximum window: the number of unacknowledged items that one JobClient may hold.
pub const WINDOW_MAX: u32 = 1024;
/// The window of a JobClient that does not specify one.
pub const WINDOW_DEFAULT: u32 = 64;

/// A JobClient's subscription to feedback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listening {
    pub node_group: NodeGroup,
    pub identity: Identity,
    /// A random incarnation id, generated once per process start.
    pub start: u64,
    /// The number of unacknowledged items that the JobClient accepts.
    pub window: u32,
    /// When the stream was opened.
    pub since: Timestamp,
    /// The JobClient receives feedback only about jobs in this scope.
    pub scope: Scope,
}

#[derive(Debug)]
struct Listener {
    listening: Listening,
    told: BTreeSet<RunId>,
    /// A sequence number of the last delivery, for least-recently-used selection.
    last_used: u64,
}

impl Listener {
    fn room(&self) -> usize {
        (self.listening.window as usize).saturating_sub(self.told.len())
    }
}

/// The state of a feedback item that is not waiting for delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// A JobClient has received the item and has not responded.
    At { stream: u64, until: Instant, attempt: u32 },
    /// The response has been proposed to the log.
    Answered,
    /// The item is outside the scope of every listener of its group, and waits for another listener.
    Unclaimed,
}

/// A delivery that timed out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unanswered {
    pub node_group: NodeGroup,
    pub run: RunId,
    pub attempt: u32,
}

#[derive(Debug, Default)]
pub struct ClientNotifier {
    listeners: BTreeMap<u64, Listener>,
    groups: BTreeMap<NodeGroup, BTreeSet<u64>>,
    places: BTreeMap<NodeGroup, BTreeMap<RunId, Place>>,
    /// The deliveries in flight, ordered by deadline.
    overdue: BTreeSet<(Instant, NodeGroup, RunId)>,
    uses: u64,
}

impl ClientNotifier {
    pub fn attach(&mut self, stream: u64, listening: Listening) {
        self.release_unclaimed(&listening.node_group);
        self.groups.entry(listening.node_group.clone()).or_default().insert(stream);
        self.listeners.insert(stream, Listener { listening, told: BTreeSet::new(), last_used: 0 });
    }

    /// Removes a stream that ended and returns its group. Its unacknowledged items can be delivered again
    /// immediately. No attempt is counted, because it is unknown whether their handlers ran.
    pub fn detach(&mut self, stream: u64) -> Option<NodeGroup> {
        let Listener { listening, told, .. } = self.listeners.remove(&stream)?;
        let group = listening.node_group;
        for run in told {
            self.take_place(&group, run);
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

    pub fn listeners(&self) -> impl Iterator<Item = (u64, &Listening)> {
        self.listeners.iter().map(|(stream, listener)| (*stream, &listener.listening))
    }

    pub fn group_of(&self, stream: u64) -> Option<&NodeGroup> {
        self.listeners.get(&stream).map(|listener| &listener.listening.node_group)
    }

    /// The number of further items that the group's listeners can accept now.
    pub fn room(&self, group: &NodeGroup) -> usize {
        let of_group = self.groups.get(group).into_iter().flatten();
        of_group.filter_map(|stream| self.listeners.get(stream)).map(Listener::room).sum()
    }

    /// Whether the item is waiting for delivery: it is not in flight, unclaimed or awaiting the commit of its
    /// response.
    pub fn is_waiting(&self, group: &NodeGroup, run: RunId) -> bool {
        !self.places.get(group).is_some_and(|places| places.contains_key(&run))
    }

    /// The scope of a listener, unless it holds this feedback and may therefore acknowledge it without a check.
    pub fn scope_to_check(&self, stream: u64, run: RunId) -> Option<&Scope> {
        let listener = self.listeners.get(&stream).filter(|listener| !listener.told.contains(&run))?;
        Some(&listener.listening.scope).filter(|scope| !scope.is_all())
    }

    /// Assigns an item to the least recently used JobClient that has room and whose scope `covers` the run,
    /// and returns its stream. If no scope does, the item is set aside until another JobClient attaches, so
    /// that it does not block the queue.
    pub fn tell(
        &mut self,
        now: Instant,
        group: &NodeGroup,
        (run, attempt): (RunId, u32),
        covers: impl Fn(&Scope) -> bool,
    ) -> Option<u64> {
        let is_allowed =
            |stream: &u64| self.listeners.get(stream).is_some_and(|it| covers(&it.listening.scope));
        let allowed = self.groups.get(group)?.iter().copied().filter(is_allowed);
        if allowed.clone().next().is_none() {
            self.places.entry(group.clone()).or_default().insert(run, Place::Unclaimed);
            return None;
        }
        let with_room = allowed.filter(|stream| self.listeners.get(stream).is_some_and(|it| it.room() > 0));
        let stream = with_room.min_by_key(|stream| self.listeners.get(stream).map(|it| it.last_used))?;
        self.uses += 1;
        let listener = self.listeners.get_mut(&stream)?;
        listener.last_used = self.uses;
        listener.told.insert(run);
        let until = now + ANSWER_WITHIN;
        self.overdue.insert((until, group.clone(), run));
        self.places.entry(group.clone()).or_default().insert(run, Place::At { stream, until, attempt });
        Some(stream)
    }

    /// Records a JobClient's response. It counts even if the item is now in flight to another JobClient. The
    /// item is not delivered again before [`Self::proposal_finished`] is called.
    pub fn answered(&mut self, stream: u64, runs: &[RunId]) {
        let Some(group) = self.group_of(stream).cloned() else { return };
        for run in runs {
            self.take_place(&group, *run);
            self.places.entry(group.clone()).or_default().insert(*run, Place::Answered);
        }
    }

    /// Records that the proposed responses were applied or lost. From now on the tables are authoritative.
    pub fn concluded(&mut self, group: &NodeGroup, runs: &[RunId]) {
        for run in runs {
            let places = self.places.get(group);
            if places.and_then(|places| places.get(run)) == Some(&Place::Answered) {
                self.take_place(group, *run);
            }
        }
    }

    /// Returns at most `limit` deliveries that timed out. The caller proposes them as failed attempts.
    pub fn unanswered(&mut self, now: Instant, limit: usize) -> Vec<Unanswered> {
        let mut found = Vec::new();
        while found.len() < limit
            && let Some((until, ..)) = self.overdue.first()
            && *until <= now
            && let Some((_, node_group, run)) = self.overdue.pop_first()
        {
            let place = self.take_place(&node_group, run);
            if let Some(Place::At { attempt, .. }) = place {
                self.places.entry(node_group.clone()).or_default().insert(run, Place::Answered);
                found.push(Unanswered { node_group, run, attempt });
            }
        }
        found
    }

    /// The earliest time at which [`Self::take_timed_out`] would return something.
    pub fn next_check(&self) -> Option<Instant> {
        self.overdue.first().map(|(until, ..)| *until)
    }

    /// Restarts all deadlines after the leader's own process was paused, because responses may be waiting
    /// unread.
    pub fn thawed(&mut self, now: Instant) {
        let until = now + ANSWER_WITHIN;
        let places = self.places.iter_mut();
        self.overdue.clear();
        for (group, places) in places {
            for (run, place) in places {
                if let Place::At { until: old, .. } = place {
                    *old = until;
                    self.overdue.insert((until, group.clone(), *run));
                }
            }
        }
    }

    fn release_unclaimed(&mut self, group: &NodeGroup) {
        let Some(places) = self.places.get_mut(group) else { return };
        places.retain(|_, place| *place != Place::Unclaimed);
        if places.is_empty() {
            self.places.remove(group);
        }
    }

    fn take_place(&mut self, group: &NodeGroup, run: RunId) -> Option<Place> {
        let places = self.places.get_mut(group)?;
        let place = places.remove(&run);
        if places.is_empty() {
            self.places.remove(group);
        }
        if let Some(Place::At { stream, until, .. }) = place {
            self.overdue.remove(&(until, group.clone(), run));
            if let Some(listener) = self.listeners.get_mut(&stream) {
                listener.told.remove(&run);
            }
        }
        place
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::JobId;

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
            let listening = Listening {
                node_group,
                identity,
                start: *stream,
                window: *window,
                since,
                scope: Scope::default(),
            };
            notifier.attach(*stream, listening);
        }
        #[expect(clippy::disallowed_methods, reason = "the test needs only an arbitrary starting time")]
        let now = Instant::now();
        (notifier, now)
    }

    #[test]
    fn a_group_is_told_in_turns_up_to_each_window_and_no_other_group_hears() {
        let (mut notifier, now) = notifier(&[(1, "shop", 2), (2, "shop", 1), (3, "mall", 9)]);
        let shop = group("shop");
        assert_eq!(notifier.room(&shop), 3);
        let told: Vec<_> = (0..4).map(|n| notifier.tell(now, &shop, (run(n), 1), |_| true)).collect();
        assert_eq!(told, [Some(1), Some(2), Some(1), None]);
        assert!(!notifier.is_waiting(&shop, run(0)) && notifier.is_waiting(&shop, run(3)));
        notifier.answered(2, &[run(1)]);
        assert!(!notifier.is_waiting(&shop, run(1)), "its response is being committed");
        assert_eq!(notifier.tell(now, &shop, (run(3), 1), |_| true), Some(2));
        notifier.concluded(&shop, &[run(1)]);
        assert!(notifier.is_waiting(&shop, run(1)), "the tables now decide whether it still exists");
    }

    #[test]
    fn feedback_outside_every_scope_waits_for_the_next_listener() {
        let (mut notifier, now) = notifier(&[(1, "shop", 9)]);
        let shop = group("shop");
        assert_eq!(notifier.tell(now, &shop, (run(0), 1), |_| false), None);
        assert!(!notifier.is_waiting(&shop, run(0)), "it must not block the feedback behind it");
        assert_eq!(notifier.next_check(), None, "and it does not count as a failed attempt");
        let second = notifier.listeners().next().unwrap().1.clone();
        notifier.attach(2, second);
        assert!(notifier.is_waiting(&shop, run(0)));
    }

    #[test]
    fn what_a_stream_had_when_it_ended_waits_again() {
        let (mut notifier, now) = notifier(&[(1, "shop", 9), (2, "shop", 9)]);
        let shop = group("shop");
        let told: Vec<_> = (0..4).map(|n| notifier.tell(now, &shop, (run(n), 1), |_| true)).collect();
        assert_eq!(told, [Some(1), Some(2), Some(1), Some(2)]);
        notifier.answered(1, &[run(0)]);
        assert_eq!(notifier.detach(1), Some(shop.clone()));
        assert_eq!(
            (0..4).map(|n| notifier.is_waiting(&shop, run(n))).collect::<Vec<_>>(),
            [false, false, true, false]
        );
        assert_eq!(notifier.tell(now, &shop, (run(2), 1), |_| true), Some(2));
        notifier.detach(2);
        assert_eq!((notifier.groups().count(), notifier.next_check()), (0, None));
    }

    #[test]
    fn what_is_not_answered_in_time_is_a_failed_try_of_its_own() {
        let (mut notifier, now) = notifier(&[(1, "shop", 9)]);
        let shop = group("shop");
        notifier.tell(now, &shop, (run(0), 3), |_| true);
        notifier.tell(now + Duration::from_secs(1), &shop, (run(1), 1), |_| true);
        notifier.thawed(now + Duration::from_secs(2));
        let due = notifier.next_check().unwrap();
        assert_eq!(due, now + Duration::from_secs(2) + ANSWER_WITHIN);
        notifier.answered(1, &[run(1)]);
        assert!(notifier.unanswered(due - Duration::from_millis(1), 9).is_empty());
        let unanswered = Unanswered { node_group: shop.clone(), run: run(0), attempt: 3 };
        assert_eq!(notifier.unanswered(due, 9), [unanswered]);
        assert!(!notifier.is_waiting(&shop, run(0)));
        notifier.concluded(&shop, &[run(0), run(1)]);
        assert!(notifier.is_waiting(&shop, run(0)));
    }
}
