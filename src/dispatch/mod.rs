//! The dispatcher: decides which TaskTrackers get runs and detects silent TaskTrackers and overdue runs. This
//! is soft state of the leader.
//!
//! `step(now, event)` updates the roster and returns the actions that the leader should take. It does no I/O,
//! reads no clock and proposes nothing itself. The state may be lost at any time: a new leader rebuilds it
//! from the tables and from the hello messages of TaskTrackers. The state machine has the final decision on
//! every dispatch (`machine::apply::dispatch`).

mod choose;
pub mod client_notifier;
pub mod planner;
mod roster;
mod timeouts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

pub use choose::Ready;
pub use roster::{Attached, Roster};
pub use timeouts::{Overdue, Timeouts};

use crate::domain::{ExecutionId, Kind, NodeGroup, RunId, SessionId};
use crate::machine::reply::Push;
use crate::planted::{self, Bug};

/// How long a session that returned pushes gets no new ones. Its slots may be occupied by work that the
/// tables do not show, such as reclaimed executions that do not stop. Without this backoff, the same runs
/// would be pushed and returned as fast as entries commit.
const RETURN_REST: Duration = Duration::from_millis(200);

/// The timeouts for silent sessions and overdue runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// A session that has sent nothing for this long is offline.
    pub reclaim_after: Duration,
    /// How long user code may take to stop after it was asked to.
    pub terminate_grace: Duration,
}

/// An input from the leader's loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A session's stream was opened. `executing` is its number of executions according to the tables.
    Attached { session: SessionId, attached: Attached, executing: usize },
    /// A session's stream broke. This does not mean that its process has died.
    Detached { session: SessionId, stream: u64 },
    /// A new leader found this session online in the tables.
    Known { session: SessionId, node_group: NodeGroup },
    /// The session is offline in the tables.
    Gone { session: SessionId },
    /// A message arrived from the session.
    Heard { session: SessionId },
    /// The TaskTracker stopped or resumed accepting pushes.
    Accepting { session: SessionId, accepting: bool },
    /// A `Dispatch` was applied.
    Started { session: SessionId, asked: u32, pushes: Vec<Push> },
    /// The proposal of a `Dispatch` was lost.
    Lost { session: SessionId, asked: u32 },
    /// The end of these executions was proposed, so their slots may be reused in the same log entry.
    Freed { session: SessionId, executions: Vec<ExecutionId> },
    /// The proposal reported by `Freed` was applied or lost. From now on the tables are authoritative.
    Concluded { session: SessionId, executions: usize },
    /// The session returned pushes, so it has fewer free slots than the tables show.
    Returned { session: SessionId },
    /// The session's number of executions and its concurrency, according to the tables. This is sent before
    /// each `Ready`: the tables may be ahead of the replies that the leader has seen, so a count maintained
    /// from replies would drift.
    Counted { session: SessionId, executing: usize, slots: u32 },
    /// The numbers of ready runs of these node groups, taking all proposals in flight into account.
    Ready { groups: BTreeMap<NodeGroup, Ready> },
    /// The leader's own process was paused. That time does not count as silence of the sessions.
    Thawed,
    /// Time passed.
    Tick,
}

/// An action that the leader's loop should take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Propose to start up to `runs_max` runs.
    Dispatch { session: SessionId, want: u32 },
    /// Propose that the session is offline: it was silent for too long.
    Offline { session: SessionId },
    /// Ask the session to stop an execution that has exceeded its run timeout.
    Terminate { session: SessionId, execution: ExecutionId, run: RunId },
    /// Propose to reclaim an execution that did not stop.
    Reclaim { execution: ExecutionId },
    /// Try to dispatch in this node group again, because a TaskTracker's backoff has ended.
    Look { node_group: NodeGroup },
}

#[derive(Debug)]
pub struct Dispatcher {
    patience: Patience,
    roster: Roster,
    timeouts: Timeouts,
}

impl Dispatcher {
    /// Creates the dispatcher of a new leader, for which no session has been silent yet.
    pub fn new(patience: Patience) -> Dispatcher {
        Dispatcher { patience, roster: Roster::default(), timeouts: Timeouts::default() }
    }

    pub fn step(&mut self, now: Instant, event: Event) -> Vec<Intent> {
        match event {
            Event::Attached { session, attached, executing } => {
                self.roster.attach(now, session, attached, executing)
            }
            Event::Detached { session, stream } => self.roster.detach(session, stream),
            Event::Known { session, node_group } if planted::is(Bug::NewLeaderGivesNoGrace) => {
                self.roster.know(now - self.patience.reclaim_after, session, node_group);
            }
            Event::Known { session, node_group } => self.roster.know(now, session, node_group),
            Event::Gone { session } => self.roster.forget(session),
            Event::Heard { session } => self.roster.heard(now, session),
            Event::Accepting { session, accepting } => self.roster.accept(session, accepting),
            Event::Started { session, asked, pushes } => {
                self.roster.started(session, asked, pushes.len());
                self.timeouts.watch(now, self.patience.terminate_grace, session, &pushes);
            }
            Event::Lost { session, asked } => self.roster.started(session, asked, 0),
            Event::Freed { session, executions } => {
                executions.iter().for_each(|execution| self.timeouts.forget(*execution));
                self.roster.freed(session, executions.len());
            }
            Event::Concluded { session, executions } => self.roster.concluded(session, executions),
            Event::Returned { session } => self.roster.rest(session, Some(now + RETURN_REST)),
            Event::Counted { session, executing, slots } => self.roster.counted(session, executing, slots),
            Event::Thawed => self.roster.thawed(now),
            Event::Ready { groups } => return self.deal(groups),
            Event::Tick => return self.tick(now),
        }
        Vec::new()
    }

    /// The earliest time at which `Event::Tick` would produce an action.
    pub fn next_check(&self) -> Option<Instant> {
        let silence = self.roster.earliest_heard().map(|heard| heard + self.patience.reclaim_after);
        silence.into_iter().chain(self.timeouts.next()).chain(self.roster.earliest_rested()).min()
    }

    /// Reserves slots for a `Dispatch` that the caller chose itself.
    pub fn ask(&mut self, session: SessionId, want: u32) {
        self.roster.ask(session, want);
    }

    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    fn deal(&mut self, groups: BTreeMap<NodeGroup, Ready>) -> Vec<Intent> {
        let mut intents = Vec::new();
        for (group, ready) in groups {
            for (session, want) in choose::deal(&mut self.roster, &group, ready) {
                intents.push(Intent::Dispatch { session, want });
            }
        }
        intents
    }

    fn tick(&mut self, now: Instant) -> Vec<Intent> {
        let silent = self.roster.silent_since(now, self.patience.reclaim_after);
        let offline = silent.into_iter().map(|session| Intent::Offline { session });
        let overdue = self.timeouts.overdue(now).into_iter().map(|overdue| match overdue {
            Overdue::Terminate { session, execution, run } => Intent::Terminate { session, execution, run },
            Overdue::Reclaim { execution } => Intent::Reclaim { execution },
        });
        let rested = self.roster.rested(now).into_iter().map(|node_group| Intent::Look { node_group });
        offline.chain(overdue).chain(rested).collect()
    }
}

/// Whether a TaskTracker with these kinds accepts `kind`. An empty set accepts all kinds.
pub fn takes(kinds: &BTreeSet<Kind>, kind: &Kind) -> bool {
    kinds.is_empty() || kinds.contains(kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dispatcher(capacity: u32) -> (Dispatcher, Instant, SessionId, NodeGroup) {
        let patience =
            Patience { reclaim_after: Duration::from_secs(10), terminate_grace: Duration::from_secs(1) };
        #[expect(clippy::disallowed_methods, reason = "the test needs only an arbitrary starting time")]
        let now = Instant::now();
        let (mut dispatcher, session) = (Dispatcher::new(patience), SessionId::from_u64(1));
        let node_group = NodeGroup::new("trade").unwrap();
        let attached =
            Attached { stream: 1, node_group: node_group.clone(), kinds: BTreeSet::new(), capacity };
        dispatcher.step(now, Event::Attached { session, attached, executing: 0 });
        (dispatcher, now, session, node_group)
    }

    fn wants(dispatcher: &mut Dispatcher, now: Instant, group: &NodeGroup, ready: usize) -> Vec<u32> {
        let ready = BTreeMap::from([(Kind::new("any").unwrap(), ready)]);
        let intents = dispatcher.step(now, Event::Ready { groups: BTreeMap::from([(group.clone(), ready)]) });
        let want = |intent| match intent {
            Intent::Dispatch { want, .. } => Some(want),
            Intent::Offline { .. }
            | Intent::Terminate { .. }
            | Intent::Reclaim { .. }
            | Intent::Look { .. } => None,
        };
        intents.into_iter().filter_map(want).collect()
    }

    /// With a hello and a dispatch in one entry, the tables contain executions whose reply the leader has not
    /// seen yet. They must not be counted twice.
    #[test]
    fn what_the_tables_know_already_is_not_counted_again() {
        let (mut dispatcher, now, session, group) = dispatcher(4);
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [4]);
        dispatcher.step(now, Event::Counted { session, executing: 4, slots: 4 });
        dispatcher.step(now, Event::Started { session, asked: 4, pushes: Vec::new() });
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [0; 0]);
        dispatcher.step(now, Event::Counted { session, executing: 0, slots: 4 });
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [4]);
    }

    #[test]
    fn a_slot_whose_end_is_proposed_may_be_asked_for_and_is_not_freed_twice() {
        let (mut dispatcher, now, session, group) = dispatcher(1);
        dispatcher.step(now, Event::Counted { session, executing: 1, slots: 1 });
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [0; 0]);
        dispatcher.step(now, Event::Freed { session, executions: vec![ExecutionId::from_u64(7)] });
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [1]);
        dispatcher.step(now, Event::Concluded { session, executions: 1 });
        dispatcher.step(now, Event::Started { session, asked: 1, pushes: Vec::new() });
        dispatcher.step(now, Event::Counted { session, executing: 1, slots: 1 });
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [0; 0]);
    }

    #[test]
    fn an_operators_number_of_slots_goes_before_what_the_hello_said() {
        let (mut dispatcher, now, session, group) = dispatcher(4);
        for (slots, wanted) in [(1, vec![1]), (0, vec![]), (9, vec![9])] {
            dispatcher.step(now, Event::Counted { session, executing: 0, slots });
            assert_eq!(wants(&mut dispatcher, now, &group, 20), wanted);
            let asked = wanted.iter().sum();
            dispatcher.step(now, Event::Started { session, asked, pushes: Vec::new() });
        }
    }

    #[test]
    fn who_was_silent_for_too_long_is_offline_and_nobody_else() {
        let (mut dispatcher, now, session, node_group) = dispatcher(1);
        let [late, gone] = [2, 3].map(SessionId::from_u64);
        let at = |seconds| now + Duration::from_secs(seconds);
        for session in [late, gone] {
            dispatcher.step(at(1), Event::Known { session, node_group: node_group.clone() });
        }
        dispatcher.step(at(4), Event::Heard { session: late });
        dispatcher.step(at(2), Event::Gone { session: gone });
        assert_eq!(dispatcher.next_check(), Some(at(10)), "the first session was last seen at the start");
        assert_eq!(dispatcher.step(at(9), Event::Tick), []);
        assert_eq!(dispatcher.step(at(10), Event::Tick), [Intent::Offline { session }]);
        dispatcher.step(at(10), Event::Gone { session });
        assert_eq!(dispatcher.next_check(), Some(at(14)));
        dispatcher.step(at(13), Event::Thawed);
        assert_eq!(dispatcher.step(at(22), Event::Tick), []);
        assert_eq!(dispatcher.step(at(23), Event::Tick), [Intent::Offline { session: late }]);
    }

    /// Without the backoff, a TaskTracker whose slots are occupied by reclaimed executions returns the same
    /// runs a thousand times.
    #[test]
    fn who_gives_pushes_back_rests_before_it_is_given_others() {
        let (mut dispatcher, now, session, group) = dispatcher(2);
        dispatcher.step(now, Event::Returned { session });
        assert_eq!(wants(&mut dispatcher, now, &group, 9), [0; 0]);
        let later = dispatcher.next_check().expect("the session is backing off");
        assert_eq!(later, now + RETURN_REST);
        assert_eq!(dispatcher.step(later, Event::Tick), [Intent::Look { node_group: group.clone() }]);
        assert_eq!(wants(&mut dispatcher, later, &group, 9), [2]);
        dispatcher.step(later, Event::Started { session, asked: 2, pushes: Vec::new() });
        dispatcher.step(later, Event::Returned { session });
        dispatcher.step(later, Event::Accepting { session, accepting: true });
        assert_eq!(wants(&mut dispatcher, later, &group, 9), [2]);
    }
}
