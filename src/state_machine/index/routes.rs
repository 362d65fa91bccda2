//! Queues the ready runs that have a route, and finds the queues from which each TaskTracker may take runs.
//!
//! No queue names the owner of a sticky key. It is computed when it is needed, so keys move between TaskTrackers
//! without any change to a run.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Identity, Kind, Labels, NodeGroup, Route, SessionId};

use super::active::Indexes;
use super::ready::ReadyRank;
use super::ready_classes::ReadyClass;
use super::trackers::{Audience, Bucket, Member, Requirement, owner_among};
use crate::schema::command::RunClass;
use crate::schema::row::ActiveRun;

/// A number of ready runs that only these sessions may take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Demand {
    pub runs: usize,
    pub sessions: Vec<SessionId>,
}

/// The route of a failure handler that has no labels.
static UNRESTRICTED: Route = Route { labels: Labels::new(), sticky_key: None, pin: None };

/// The ready runs of one node group that have a route.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RoutedRuns {
    labelled: BTreeMap<Requirement, Queue>,
    sticky: BTreeMap<Requirement, BTreeMap<Bucket, Queue>>,
    pinned: BTreeMap<Identity, BTreeMap<Requirement, Queue>>,
}

/// The runs that share a route. Each is in exactly one of the sets.
#[derive(Debug, Default, PartialEq, Eq)]
struct Queue {
    ordinary: BTreeSet<ReadyRank>,
    suspects: BTreeSet<ReadyRank>,
}

impl Indexes {
    /// The labels that a TaskTracker offers, if it has any.
    pub fn tracker_labels(&self, group: &NodeGroup, identity: &Identity) -> Option<&Labels> {
        self.trackers.get(group, identity)?.labels.as_deref()
    }

    /// Whether the run's labels, pin and sticky key allow this session, and it names the kind of a failure handler. Its other
    /// kinds and its slots are not considered.
    pub fn may_execute(&self, session: SessionId, run: &ActiveRun) -> bool {
        let Some(route) = run.route() else { return true };
        let Some((group, identity)) = self.session(session) else { return false };
        let is_chosen = match (&route.pin, &route.sticky_key) {
            (Some(pin), _) => pin == identity,
            (None, Some(_)) => self.sticky_owner(run) == Some(identity),
            (None, None) => true,
        };
        let is_suitable = |member: &Member| {
            member.offers(&route.labels) && (!run.extension.is_handler || member.names(&run.kind))
        };
        is_chosen && self.trackers.get(group, identity).is_some_and(is_suitable)
    }

    /// The TaskTracker that owns the run's sticky key. It is `None` if the run has no such key or is pinned, or if no
    /// TaskTracker that is online and undrained matches its kind and labels.
    pub fn sticky_owner(&self, run: &ActiveRun) -> Option<&Identity> {
        let route = run.extension.route.as_deref().filter(|route| route.pin.is_none())?;
        let bucket = Bucket::of(route.sticky_key.as_deref()?);
        self.bucket_owner(&run.node_group, &Requirement::of(run), bucket)
    }

    pub(super) fn bucket_owner(
        &self,
        group: &NodeGroup,
        required: &Requirement,
        bucket: Bucket,
    ) -> Option<&Identity> {
        let available = self.trackers.available(group).into_iter();
        let matching = available.filter(|(_, member)| member.meets(required));
        matching.max_by_key(|(_, member)| member.weight(bucket)).map(|(identity, _)| identity)
    }

    /// The TaskTrackers of the audience that offer these labels and accept this kind, sorted by identity.
    pub(crate) fn matching_trackers(
        &self,
        group: &NodeGroup,
        audience: Audience,
        kind: Option<&Kind>,
        labels: &Labels,
    ) -> Vec<&Identity> {
        let matches = |member: &Member| kind.is_none_or(|kind| member.accepts(kind)) && member.offers(labels);
        let members = self.trackers.of_audience(group, audience).into_iter();
        members.filter(|(_, member)| matches(member)).map(|(identity, _)| identity).collect()
    }

    /// Returns the non-empty queues of routed runs from which the session may take runs: all, or those of one class.
    pub fn routed_queues(&self, session: SessionId, only: Option<RunClass>) -> Vec<&BTreeSet<ReadyRank>> {
        let mut found = Vec::new();
        if let Some((group, _)) = self.session(session) {
            self.visit_routes(group, &[session], |queue, _| found.extend(queue.sets(only)));
        }
        found
    }

    /// Counts the routed runs that these sessions may take, except suspected poison jobs. The runs that have the fewest
    /// sessions to choose from come first.
    pub fn routed_demand(&self, group: &NodeGroup, sessions: &[SessionId]) -> Vec<Demand> {
        let (mut exclusive, mut shared) = (BTreeMap::<SessionId, usize>::new(), Vec::new());
        self.visit_routes(group, sessions, |queue, takers| match takers {
            [session] => *exclusive.entry(*session).or_default() += queue.ordinary.len(),
            _ => shared.push(Demand { runs: queue.ordinary.len(), sessions: takers.to_vec() }),
        });
        shared.sort_by_key(|demand| demand.sessions.len());
        let exclusive = exclusive.into_iter().map(|(session, runs)| Demand { runs, sessions: vec![session] });
        exclusive.chain(shared).filter(|demand| demand.runs > 0).collect()
    }

    /// Calls `visit` for each queue that any of the sessions may take runs from, with those sessions in their given
    /// order. `Dispatch` and the leader both rely on it, so they cannot disagree about a route.
    fn visit_routes<'a>(
        &'a self,
        group: &NodeGroup,
        sessions: &[SessionId],
        mut visit: impl FnMut(&'a Queue, &[SessionId]),
    ) {
        let Some(ready) = self.ready(group).filter(|ready| ready.has_routes()) else { return };
        let routes = ready.routes();
        let mut asked: Vec<(SessionId, &Member)> = Vec::new();
        for session in sessions.iter().copied() {
            let Some((_, identity)) = self.session(session) else { continue };
            let Some(member) = self.trackers.get(group, identity).filter(|it| it.is_available()) else {
                continue;
            };
            asked.push((session, member));
            for (required, queue) in routes.pinned.get(identity).into_iter().flatten() {
                if member.meets(required) {
                    visit(queue, &[session]);
                }
            }
        }
        for (required, queue) in &routes.labelled {
            let matching = asked.iter().filter(|(_, member)| member.meets(required));
            let takers: Vec<SessionId> = matching.map(|(session, _)| *session).collect();
            if !takers.is_empty() {
                visit(queue, &takers);
            }
        }
        if routes.sticky.is_empty() {
            return;
        }
        let available = self.trackers.available(group);
        let asked_sessions: BTreeSet<SessionId> = sessions.iter().copied().collect();
        for (required, buckets) in &routes.sticky {
            if !asked.iter().any(|(_, member)| member.meets(required)) {
                continue;
            }
            let (takers, others): (Vec<&Member>, Vec<&Member>) = available
                .iter()
                .map(|(_, member)| *member)
                .filter(|member| member.meets(required))
                .partition(|member| {
                    member.session().is_some_and(|session| asked_sessions.contains(&session))
                });
            for (bucket, queue) in buckets {
                if let Some(owner) = owner_among(*bucket, &takers, &others) {
                    visit(queue, &[owner]);
                }
            }
        }
    }
}

impl RoutedRuns {
    /// The buckets of sticky keys form one class, because each has an owner as long as any TaskTracker matches.
    pub(super) fn classes(&self) -> impl Iterator<Item = ReadyClass> {
        fn class<'a>(queues: impl Iterator<Item = &'a Queue>) -> Option<ReadyClass> {
            let mut sets = queues.flat_map(|queue| queue.sets(None)).peekable();
            let first = sets.peek()?.first()?.2;
            Some(ReadyClass { first, runs: sets.map(BTreeSet::len).sum() })
        }
        let single = self.labelled.values().chain(self.pinned.values().flat_map(BTreeMap::values));
        let sticky = self.sticky.values().filter_map(|buckets| class(buckets.values()));
        single.filter_map(|queue| class(std::iter::once(queue))).chain(sticky)
    }

    pub(super) fn insert(&mut self, rank: ReadyRank, live: &ActiveRun, route: &Route) {
        self.edit(live, route, |ranks| _ = ranks.insert(rank));
    }

    pub(super) fn remove(&mut self, rank: ReadyRank, live: &ActiveRun, route: &Route) {
        self.edit(live, route, |ranks| _ = ranks.remove(&rank));
    }

    /// Changes the set in which a run belongs, and leaves no empty queue behind.
    fn edit(&mut self, live: &ActiveRun, route: &Route, change: impl FnOnce(&mut BTreeSet<ReadyRank>)) {
        let requirement = Requirement::of(live);
        let edit_queue = |queue: &mut Queue| {
            change(if live.is_suspected_poison() { &mut queue.suspects } else { &mut queue.ordinary });
        };
        match (&route.pin, &route.sticky_key) {
            (Some(pin), _) => {
                edit_entry(&mut self.pinned, pin.clone(), |queues| {
                    edit_entry(queues, requirement, edit_queue)
                });
            }
            (None, Some(key)) => {
                edit_entry(&mut self.sticky, requirement, |queues| {
                    edit_entry(queues, Bucket::of(key), edit_queue)
                });
            }
            (None, None) => edit_entry(&mut self.labelled, requirement, edit_queue),
        }
    }
}

impl Queue {
    fn sets(&self, only: Option<RunClass>) -> impl Iterator<Item = &BTreeSet<ReadyRank>> {
        [(RunClass::Ordinary, &self.ordinary), (RunClass::SuspectedPoison, &self.suspects)]
            .into_iter()
            .filter(move |(class, ranks)| !ranks.is_empty() && only.is_none_or(|only| only == *class))
            .map(|(_, ranks)| ranks)
    }
}

impl ActiveRun {
    /// The route by which the run is dispatched. A workflow only passes its route on to its children.
    pub(super) fn dispatch_route(&self) -> Option<&Route> {
        self.route().filter(|_| !self.extension.is_workflow)
    }

    /// A failure handler always has a route, because not every TaskTracker that accepts its kind may take it.
    fn route(&self) -> Option<&Route> {
        let fields = self.extension.allocated()?;
        fields.route.as_deref().or(fields.is_handler.then_some(&UNRESTRICTED))
    }
}

/// Changes the value of a key, and removes the key if the value is then empty.
fn edit_entry<K: Ord, V: Default + PartialEq>(map: &mut BTreeMap<K, V>, key: K, change: impl FnOnce(&mut V)) {
    let mut value = map.remove(&key).unwrap_or_default();
    change(&mut value);
    if value != V::default() {
        map.insert(key, value);
    }
}
