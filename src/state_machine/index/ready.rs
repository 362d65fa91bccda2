//! The ready runs of one node group, in the order of dispatch.
//!
//! Plain runs, routed runs, workflows and gated runs are kept apart, so that a plain run pays nothing for the others.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{AcceptedKinds, Kind, RunId, Timestamp};

use super::ready_classes::ReadyClass;
use super::routes::RoutedRuns;
use crate::schema::command::RunClass;
use crate::schema::row::ActiveRun;

/// The dispatch order within a kind: priority, due or waking time, run id.
pub type ReadyRank = (i32, Timestamp, RunId);

type RanksByKind = BTreeMap<Kind, BTreeSet<ReadyRank>>;

/// The ready runs of one node group.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ReadyGroup {
    /// The plain runs, which any TaskTracker of their kind may take.
    kinds: RanksByKind,
    /// The runs that have a route, for lists. `routes` has the same runs, for dispatch.
    routed: RanksByKind,
    routes: RoutedRuns,
    /// The number of suspected poison jobs among `routed` and `gated`.
    other_suspects: usize,
    /// The runs and workflows that have a gate, for lists. The gate index has the same runs, for dispatch.
    gated: RanksByKind,
    /// The workflows, which the state machine starts itself.
    workflows: RanksByKind,
    count: usize,
    /// The scheduled occurrences of periodic jobs that have not started, by due time plus spread.
    occurrences: BTreeSet<(Timestamp, RunId)>,
    /// The suspected poison jobs among `kinds`.
    suspects: RanksByKind,
}

impl ReadyGroup {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The number of runs that wait for a TaskTracker, which is all except the workflows and the gated runs.
    pub fn dispatchable(&self) -> usize {
        self.count - self.workflows.values().map(BTreeSet::len).sum::<usize>() - self.gated()
    }

    /// The number of runs that have a gate, whether or not it holds them back.
    pub fn gated(&self) -> usize {
        self.gated.values().map(BTreeSet::len).sum()
    }

    /// Whether any run that waits for a TaskTracker has labels, a sticky key or a pin.
    pub fn has_routes(&self) -> bool {
        !self.routed.is_empty()
    }

    pub(super) fn routes(&self) -> &RoutedRuns {
        &self.routes
    }

    /// Returns the run with the earliest due time of each kind and priority. Workflows and gated runs are left out.
    pub fn first_due(&self) -> impl Iterator<Item = RunId> {
        self.kinds.values().chain(self.routed.values()).flat_map(|ranks| {
            std::iter::successors(ranks.first(), |(priority, _, _)| {
                let next = (priority.checked_add(1)?, Timestamp::ZERO, RunId::default());
                ranks.range(next..).next()
            })
            .map(|rank| rank.2)
        })
    }

    /// Returns the earliest occurrence of a periodic job that is ready and has not started.
    pub fn first_occurrence(&self) -> Option<(Timestamp, RunId)> {
        self.occurrences().next()
    }

    /// Returns all such occurrences, the earliest first.
    pub fn occurrences(&self) -> impl Iterator<Item = (Timestamp, RunId)> {
        self.occurrences.iter().copied()
    }

    pub(super) fn plain_classes(&self) -> impl Iterator<Item = ReadyClass> {
        self.kinds
            .values()
            .filter_map(|ranks| Some(ReadyClass { first: ranks.first()?.2, runs: ranks.len() }))
    }

    /// Whether any ready run is a suspected poison job.
    pub fn has_suspects(&self) -> bool {
        !self.suspects.is_empty() || self.other_suspects > 0
    }

    /// Returns the plain run of this class that a TaskTracker with these kinds would get first. An empty set means
    /// all kinds.
    pub fn first(&self, kinds: &AcceptedKinds, class: RunClass) -> Option<&ReadyRank> {
        let taken = self.ranks(Some(class)).filter(|(kind, _)| kinds.contains(kind));
        taken.filter_map(|(_, mut ranks)| ranks.next()).min()
    }

    /// The number of plain runs of each kind.
    pub fn plain_counts(&self) -> impl Iterator<Item = (&Kind, usize)> {
        self.kinds.iter().map(|(kind, ranks)| (kind, ranks.len()))
    }

    /// The number of suspected poison jobs among the plain runs of each kind.
    pub fn suspect_counts(&self) -> impl Iterator<Item = (&Kind, usize)> {
        self.suspects.iter().map(|(kind, ranks)| (kind, ranks.len()))
    }

    /// The plain runs of each kind in the order of dispatch: all of them, or only those of one class.
    pub fn ranks(
        &self,
        only: Option<RunClass>,
    ) -> impl Iterator<Item = (&Kind, impl Iterator<Item = &ReadyRank>)> {
        let kinds = if only == Some(RunClass::SuspectedPoison) { &self.suspects } else { &self.kinds };
        kinds.iter().map(move |(kind, ranks)| {
            let skipped = self.suspects.get(kind).filter(|_| only == Some(RunClass::Ordinary));
            (kind, ranks.iter().filter(move |rank| skipped.is_none_or(|skipped| !skipped.contains(rank))))
        })
    }

    /// All ready runs by kind, in the order of dispatch. A kind appears up to four times: with its plain, routed and
    /// gated runs, and with its workflows.
    pub fn kinds(&self) -> impl Iterator<Item = (&Kind, &BTreeSet<ReadyRank>)> {
        self.kinds.iter().chain(&self.routed).chain(&self.workflows).chain(&self.gated)
    }

    pub(super) fn insert(&mut self, run: RunId, live: &ActiveRun) {
        let rank = (live.priority, live.queue_time(), run);
        let is_new = if live.extension.gate.is_some() {
            self.other_suspects += usize::from(live.is_suspected_poison() && !live.extension.is_workflow);
            insert_rank(&mut self.gated, &live.kind, rank)
        } else if live.extension.is_workflow {
            insert_rank(&mut self.workflows, &live.kind, rank)
        } else if let Some(route) = live.dispatch_route() {
            self.routes.insert(rank, live, route);
            self.other_suspects += usize::from(live.is_suspected_poison());
            insert_rank(&mut self.routed, &live.kind, rank)
        } else {
            if live.is_suspected_poison() {
                insert_rank(&mut self.suspects, &live.kind, rank);
            }
            insert_rank(&mut self.kinds, &live.kind, rank)
        };
        self.count += usize::from(is_new);
        if live.is_unstarted_occurrence() {
            self.occurrences.insert((live.due + live.extension.delay, run));
        }
    }

    pub(super) fn remove(&mut self, run: RunId, live: &ActiveRun) {
        let rank = (live.priority, live.queue_time(), run);
        let was_there = if live.extension.gate.is_some() {
            self.other_suspects -= usize::from(live.is_suspected_poison() && !live.extension.is_workflow);
            remove_rank(&mut self.gated, &live.kind, rank)
        } else if live.extension.is_workflow {
            remove_rank(&mut self.workflows, &live.kind, rank)
        } else if let Some(route) = live.dispatch_route() {
            self.routes.remove(rank, live, route);
            self.other_suspects -= usize::from(live.is_suspected_poison());
            remove_rank(&mut self.routed, &live.kind, rank)
        } else {
            if live.is_suspected_poison() {
                remove_rank(&mut self.suspects, &live.kind, rank);
            }
            remove_rank(&mut self.kinds, &live.kind, rank)
        };
        self.count -= usize::from(was_there);
        if live.is_unstarted_occurrence() {
            self.occurrences.remove(&(live.due + live.extension.delay, run));
        }
    }
}

fn insert_rank(kinds: &mut RanksByKind, kind: &Kind, rank: ReadyRank) -> bool {
    kinds.entry(kind.clone()).or_default().insert(rank)
}

fn remove_rank(kinds: &mut RanksByKind, kind: &Kind, rank: ReadyRank) -> bool {
    let Some(ranks) = kinds.get_mut(kind) else { return false };
    let was_there = ranks.remove(&rank);
    if ranks.is_empty() {
        kinds.remove(kind);
    }
    was_there
}
