//! The leader's view of the TaskTrackers: whether each is connected, how many slots it has free, and when it
//! last sent a message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_domain::{AcceptedKinds, NodeGroup, SessionId};

/// The connection details from a TaskTracker's hello message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attachment {
    /// Identifies the session's current stream, so that the failure of an older stream does not detach the
    /// session.
    pub stream: u64,
    pub node_group: NodeGroup,
    pub kinds: AcceptedKinds,
    pub capacity: u32,
}

/// The leader's view of one session.
#[derive(Debug)]
pub(super) struct Tracker {
    pub(super) node_group: NodeGroup,
    attached: Option<Attachment>,
    accepting: bool,
    /// The session returned pushes and gets no new ones until this time.
    backoff_until: Option<Instant>,
    /// The number of executions according to the tables.
    executing: usize,
    /// The concurrency according to the tables. Until they are consulted, it is the value from the hello
    /// message.
    slots: u32,
    /// The number of executions whose end has been proposed.
    freeing: usize,
    /// The slots reserved by proposals in flight.
    reserved: u32,
    /// A sequence number of the last dispatch, for least-recently-used selection.
    pub(super) last_used: u64,
    last_seen: Instant,
}

impl Tracker {
    /// The number of free slots.
    pub(super) fn free(&self) -> u32 {
        self.free_with(Load { executing: self.executing, slots: self.slots })
    }

    /// The number of free slots, given a newer load than the stored one.
    pub(super) fn free_with(&self, load: Load) -> u32 {
        let takes_work = self.accepting && self.backoff_until.is_none();
        if !takes_work || self.attached.is_none() {
            return 0;
        }
        let executing = load.executing.saturating_sub(self.freeing);
        let taken = u32::try_from(executing).unwrap_or(u32::MAX).saturating_add(self.reserved);
        load.slots.saturating_sub(taken)
    }

    pub(super) fn kinds(&self) -> Option<&AcceptedKinds> {
        self.attached.as_ref().map(|attached| &attached.kinds)
    }
}

/// A session's number of executions and its concurrency, according to the tables.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub executing: usize,
    pub slots: u32,
}

#[derive(Debug, Default)]
struct Group {
    sessions: BTreeSet<SessionId>,
    /// The same sessions, least recently used first.
    by_use: BTreeSet<(u64, SessionId)>,
    /// The sum of the sessions' reserved slots.
    reserved: u32,
}

#[derive(Debug, Default)]
pub struct Roster {
    trackers: BTreeMap<SessionId, Tracker>,
    groups: BTreeMap<NodeGroup, Group>,
    /// When each session last sent a message, the longest silence first.
    mark_seen: BTreeSet<(Instant, SessionId)>,
    /// When the backoff of each session ends.
    backoffs: BTreeSet<(Instant, SessionId)>,
    uses: u64,
}

impl Roster {
    pub fn is_attached(&self, session: SessionId) -> bool {
        self.trackers.get(&session).is_some_and(|tracker| tracker.attached.is_some())
    }

    /// The time since the session's last message. A new leader counts from the time it took over.
    pub fn silence(&self, now: Instant, session: SessionId) -> Option<Duration> {
        self.trackers.get(&session).map(|tracker| now.saturating_duration_since(tracker.last_seen))
    }

    /// The total free slots of the group's TaskTrackers.
    pub fn free(&self, group: &NodeGroup) -> u64 {
        self.of_group(group).map(|(_, tracker)| u64::from(tracker.free())).sum()
    }

    /// The slots of the group that are reserved by proposals in flight.
    pub fn reserved(&self, group: &NodeGroup) -> u32 {
        self.groups.get(group).map_or(0, |group| group.reserved)
    }

    /// Returns the group's TaskTrackers that have free slots, with the number of slots and the accepted
    /// kinds, least recently used first.
    pub fn free_trackers(&self, group: &NodeGroup) -> Vec<(SessionId, u32, &AcceptedKinds)> {
        let free =
            |(session, tracker): (SessionId, &'_ Tracker)| (tracker.last_used, session, tracker.free());
        let mut order: Vec<_> = self.of_group(group).map(free).filter(|(_, _, free)| *free > 0).collect();
        order.sort_unstable();
        let kinds = |session| self.trackers.get(&session).and_then(Tracker::kinds);
        order.into_iter().filter_map(|(_, session, free)| Some((session, free, kinds(session)?))).collect()
    }

    /// The attached sessions of a group that take exactly these kinds, and so can replace each other.
    pub fn pool<'a>(
        &'a self,
        group: &'a NodeGroup,
        kinds: &'a AcceptedKinds,
    ) -> impl Iterator<Item = SessionId> + 'a {
        self.of_group(group)
            .filter(move |(_, tracker)| tracker.kinds() == Some(kinds))
            .map(|(session, _)| session)
    }

    /// The kinds that an attached session takes.
    pub fn kinds_of(&self, session: SessionId) -> Option<&AcceptedKinds> {
        self.trackers.get(&session)?.kinds()
    }

    /// The slots of the session that are reserved by proposals in flight.
    pub fn reserved_of(&self, session: SessionId) -> u32 {
        self.trackers.get(&session).map_or(0, |tracker| tracker.reserved)
    }

    pub(super) fn free_of(&self, session: SessionId) -> u32 {
        self.trackers.get(&session).map_or(0, Tracker::free)
    }

    /// The node group of a session, even if the tables have already replaced the session.
    pub fn group_of(&self, session: SessionId) -> Option<&NodeGroup> {
        self.trackers.get(&session).map(|tracker| &tracker.node_group)
    }

    /// The sessions of a group.
    pub fn sessions(&self, group: &NodeGroup) -> impl Iterator<Item = SessionId> {
        self.of_group(group).map(|(session, _)| session)
    }

    pub(super) fn of_group(&self, group: &NodeGroup) -> impl Iterator<Item = (SessionId, &Tracker)> {
        let sessions = self.groups.get(group).into_iter().flat_map(|group| &group.sessions);
        sessions.filter_map(|session| self.trackers.get(session).map(|tracker| (*session, tracker)))
    }

    /// Iterates over the group's attached TaskTrackers and their kinds, least recently used first.
    pub(super) fn by_use(
        &self,
        group: &NodeGroup,
    ) -> impl Iterator<Item = (SessionId, &Tracker, &AcceptedKinds)> {
        let sessions = self.groups.get(group).into_iter().flat_map(|group| &group.by_use);
        sessions.filter_map(|(_, session)| {
            let tracker = self.trackers.get(session)?;
            Some((*session, tracker, tracker.kinds()?))
        })
    }

    fn add_to_group(&mut self, group: &NodeGroup, session: SessionId, last_used: u64) {
        let group = self.groups.entry(group.clone()).or_default();
        group.sessions.insert(session);
        group.by_use.insert((last_used, session));
    }

    pub(super) fn attach(
        &mut self,
        now: Instant,
        session: SessionId,
        attached: Attachment,
        executing: usize,
    ) {
        let (reserved, freeing, last_used) = self
            .trackers
            .get(&session)
            .map_or((0, 0, 0), |known| (known.reserved, known.freeing, known.last_used));
        self.add_to_group(&attached.node_group, session, last_used);
        self.remove_timers(session);
        self.mark_seen.insert((now, session));
        let (node_group, slots) = (attached.node_group.clone(), attached.capacity);
        let (attached, accepting, backoff_until) = (Some(attached), true, None);
        let tracker = Tracker {
            node_group,
            attached,
            accepting,
            backoff_until,
            executing,
            slots,
            freeing,
            reserved,
            last_used,
            last_seen: now,
        };
        self.trackers.insert(session, tracker);
    }

    pub(super) fn detach(&mut self, session: SessionId, stream: u64) {
        if let Some(tracker) = self.trackers.get_mut(&session)
            && tracker.attached.as_ref().is_some_and(|attached| attached.stream == stream)
        {
            tracker.attached = None;
        }
    }

    pub(super) fn add_recovered(&mut self, now: Instant, session: SessionId, node_group: NodeGroup) {
        if self.trackers.contains_key(&session) {
            return;
        }
        self.mark_seen.insert((now, session));
        self.add_to_group(&node_group, session, 0);
        let (attached, accepting, executing, reserved) = (None, false, 0, 0);
        let (freeing, last_used, backoff_until, slots) = (0, 0, None, 0);
        let tracker = Tracker {
            node_group,
            attached,
            accepting,
            backoff_until,
            executing,
            slots,
            freeing,
            reserved,
            last_used,
            last_seen: now,
        };
        self.trackers.insert(session, tracker);
    }

    fn remove_timers(&mut self, session: SessionId) {
        let Some(tracker) = self.trackers.get(&session) else { return };
        self.mark_seen.remove(&(tracker.last_seen, session));
        if let Some(until) = tracker.backoff_until {
            self.backoffs.remove(&(until, session));
        }
    }

    pub(super) fn remove(&mut self, session: SessionId) {
        self.remove_timers(session);
        let Some(tracker) = self.trackers.remove(&session) else { return };
        if let Some(group) = self.groups.get_mut(&tracker.node_group) {
            group.sessions.remove(&session);
            group.by_use.remove(&(tracker.last_used, session));
            group.reserved -= tracker.reserved;
            if group.sessions.is_empty() {
                self.groups.remove(&tracker.node_group);
            }
        }
    }

    pub(super) fn mark_seen(&mut self, now: Instant, session: SessionId) {
        if let Some(tracker) = self.trackers.get_mut(&session).filter(|tracker| tracker.last_seen < now) {
            self.mark_seen.remove(&(tracker.last_seen, session));
            self.mark_seen.insert((now, session));
            tracker.last_seen = now;
        }
    }

    pub(super) fn accept(&mut self, session: SessionId, accepting: bool) {
        if accepting {
            self.set_backoff(session, None);
        }
        if let Some(tracker) = self.trackers.get_mut(&session) {
            tracker.accepting = accepting;
        }
    }

    /// Withholds new runs from the session until the given time. `None` ends the backoff.
    pub(super) fn set_backoff(&mut self, session: SessionId, until: Option<Instant>) {
        let Some(tracker) = self.trackers.get_mut(&session) else { return };
        if let Some(old) = std::mem::replace(&mut tracker.backoff_until, until) {
            self.backoffs.remove(&(old, session));
        }
        self.backoffs.extend(until.map(|until| (until, session)));
    }

    /// Ends the backoffs that have expired and returns the node groups of those sessions.
    pub(super) fn end_expired_backoffs(&mut self, now: Instant) -> BTreeSet<NodeGroup> {
        let mut groups = BTreeSet::new();
        while let Some((_, session)) = self.backoffs.first().copied().filter(|(until, _)| *until <= now) {
            self.set_backoff(session, None);
            groups.extend(self.trackers.get(&session).map(|tracker| tracker.node_group.clone()));
        }
        groups
    }

    pub(super) fn next_backoff_end(&self) -> Option<Instant> {
        self.backoffs.first().map(|(until, _)| *until)
    }

    /// Records that a `Dispatch` that reserved `reserved` slots started `started` executions.
    pub(super) fn started(&mut self, session: SessionId, reserved: u32, started: usize) {
        if let Some(tracker) = self.trackers.get_mut(&session)
            && let Some(group) = self.groups.get_mut(&tracker.node_group)
        {
            let released = reserved.min(tracker.reserved);
            tracker.reserved -= released;
            group.reserved -= released;
            tracker.executing += started;
        }
    }

    pub(super) fn freed(&mut self, session: SessionId, count: usize) {
        if let Some(tracker) = self.trackers.get_mut(&session) {
            tracker.freeing += count;
        }
    }

    pub(super) fn free_finished(&mut self, session: SessionId, count: usize) {
        if let Some(tracker) = self.trackers.get_mut(&session) {
            tracker.freeing = tracker.freeing.saturating_sub(count);
        }
    }

    /// Restarts the silence timer of every session.
    pub(super) fn restart_silence_timers(&mut self, now: Instant) {
        self.trackers.values_mut().for_each(|tracker| tracker.last_seen = now);
        self.mark_seen = self.trackers.keys().map(|session| (now, *session)).collect();
    }

    pub(super) fn sync(&mut self, session: SessionId, executing: usize, slots: u32) {
        if let Some(tracker) = self.trackers.get_mut(&session) {
            (tracker.executing, tracker.slots) = (executing, slots);
        }
    }

    /// Reserves slots for a `Dispatch` that is about to be proposed.
    pub(super) fn reserve(&mut self, session: SessionId, slots: u32) {
        self.uses += 1;
        if let Some(tracker) = self.trackers.get_mut(&session)
            && let Some(group) = self.groups.get_mut(&tracker.node_group)
        {
            tracker.reserved += slots;
            group.reserved += slots;
            group.by_use.remove(&(tracker.last_used, session));
            tracker.last_used = self.uses;
            group.by_use.insert((tracker.last_used, session));
        }
    }

    /// Returns the sessions that have sent nothing for at least `limit`.
    pub(super) fn silent_sessions(&self, now: Instant, limit: Duration) -> Vec<SessionId> {
        let silent = |last_seen: Instant| now.saturating_duration_since(last_seen) >= limit;
        self.mark_seen
            .iter()
            .take_while(|(last_seen, _)| silent(*last_seen))
            .map(|(_, session)| *session)
            .collect()
    }

    pub(super) fn earliest_last_seen(&self) -> Option<Instant> {
        self.mark_seen.first().map(|(last_seen, _)| *last_seen)
    }
}
