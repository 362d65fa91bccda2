//! The dispatcher: decides which TaskTrackers get runs and detects silent TaskTrackers and overdue runs. This
//! is soft state of the leader.
//!
//! `step(now, event)` updates the roster and returns the actions that the leader should take. It does no I/O,
//! reads no clock and proposes nothing itself. The state may be lost at any time: a new leader rebuilds it
//! from the tables and from the hello messages of TaskTrackers. The state machine has the final decision on
//! every dispatch (`state_machine::apply::dispatch`).

mod assignment;
pub mod client_notifier;
pub mod cron_planner;
mod expected_runs;
pub mod forecast;
pub mod recovery;
mod routes;
mod tasktrackers;
mod timeouts;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raftsman_domain::{ExecutionId, NodeGroup, RunId, SessionId};
use raftsman_state_machine::schema::reply::Push;

pub use assignment::ReadyCounts;
pub use expected_runs::ExpectedRuns;
pub use routes::RoutedDemand;
pub use tasktrackers::Load;
pub use tasktrackers::{Attachment, Roster};
pub use timeouts::{OverdueAction, RunTimeouts};

/// How long a session that returned pushes gets no new ones. Its slots may be occupied by work that the
/// tables do not show, such as reclaimed executions that do not stop. Without this backoff, the same runs
/// would be pushed and returned as fast as entries commit.
const RETURN_BACKOFF: Duration = Duration::from_millis(200);

/// The timeouts for silent sessions and overdue runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DispatchConfig {
    /// A session that has sent nothing for this long is offline.
    pub reclaim_after: Duration,
    /// How long the at-most-once executions of an offline session wait for its TaskTracker.
    pub out_of_contact_max: Duration,
    /// How long user code may take to stop after it was asked to.
    pub terminate_grace: Duration,
}

/// An input from the leader's loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A session's stream was opened. `executing` is its number of executions according to the tables.
    Attached { session: SessionId, attached: Attachment, executing: usize },
    /// A session's stream broke. This does not mean that its process has died.
    Detached { session: SessionId, stream: u64 },
    /// A new leader found this session online in the tables.
    Recovered { session: SessionId, node_group: NodeGroup },
    /// The session is offline in the tables.
    Offline { session: SessionId },
    /// A message arrived from the session.
    MessageReceived { session: SessionId },
    /// The TaskTracker stopped or resumed accepting pushes.
    Accepting { session: SessionId, accepting: bool },
    /// A `Dispatch` was applied.
    Started { session: SessionId, reserved: u32, pushes: Vec<Push> },
    /// The proposal of a `Dispatch` was lost.
    DispatchLost { session: SessionId, reserved: u32 },
    /// The end of these executions was proposed, so their slots may be reused in the same log entry.
    Freed { session: SessionId, executions: Vec<ExecutionId> },
    /// The proposal reported by `Freed` was applied or lost. From now on the tables are authoritative.
    FreeFinished { session: SessionId, executions: usize },
    /// The session returned pushes, so it has fewer free slots than the tables show.
    Returned { session: SessionId },
    /// The session's number of executions and its concurrency, according to the tables. This is sent before
    /// each `Ready`: the tables may be ahead of the replies that the leader has seen, so a count maintained
    /// from replies would drift.
    Synced { session: SessionId, executing: usize, slots: u32 },
    /// The numbers of ready runs of these node groups, taking all proposals in flight into account.
    Ready { groups: BTreeMap<NodeGroup, ReadyCounts> },
    /// The leader's own process was paused. That time does not count as silence of the sessions.
    LeaderResumed,
    /// Time passed.
    Tick,
}

/// An action that the leader's loop should take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Propose to start up to `runs_max` runs.
    Dispatch { session: SessionId, runs_max: u32 },
    /// Propose that the session is offline: it was silent for too long.
    Offline { session: SessionId },
    /// Ask the session to stop an execution that has exceeded its run timeout.
    Terminate { session: SessionId, execution: ExecutionId, run: RunId },
    /// Propose to reclaim an execution that did not stop.
    Reclaim { execution: ExecutionId },
    /// Try to dispatch in this node group again, because a TaskTracker's backoff has ended.
    Redispatch { node_group: NodeGroup },
}

#[derive(Debug)]
pub struct Dispatcher {
    config: DispatchConfig,
    roster: Roster,
    timeouts: RunTimeouts,
}

impl Dispatcher {
    /// Creates the dispatcher of a new leader, for which no session has been silent yet.
    pub fn new(config: DispatchConfig) -> Dispatcher {
        Dispatcher { config, roster: Roster::default(), timeouts: RunTimeouts::default() }
    }

    pub fn step(&mut self, now: Instant, event: Event) -> Vec<Intent> {
        match event {
            Event::Attached { session, attached, executing } => {
                self.roster.attach(now, session, attached, executing)
            }
            Event::Detached { session, stream } => self.roster.detach(session, stream),
            Event::Recovered { session, node_group } => self.roster.add_recovered(now, session, node_group),
            Event::Offline { session } => self.roster.remove(session),
            Event::MessageReceived { session } => self.roster.mark_seen(now, session),
            Event::Accepting { session, accepting } => self.roster.accept(session, accepting),
            Event::Started { session, reserved, pushes } => {
                self.roster.started(session, reserved, pushes.len());
                self.timeouts.watch(now, self.config.terminate_grace, session, &pushes);
            }
            Event::DispatchLost { session, reserved } => self.roster.started(session, reserved, 0),
            Event::Freed { session, executions } => {
                executions.iter().for_each(|execution| self.timeouts.unwatch(*execution));
                self.roster.freed(session, executions.len());
            }
            Event::FreeFinished { session, executions } => self.roster.free_finished(session, executions),
            Event::Returned { session } => self.roster.set_backoff(session, Some(now + RETURN_BACKOFF)),
            Event::Synced { session, executing, slots } => self.roster.sync(session, executing, slots),
            Event::LeaderResumed => self.roster.restart_silence_timers(now),
            Event::Ready { groups } => {
                return groups
                    .into_iter()
                    .flat_map(|(group, ready)| self.assign(&group, ready, u32::MAX, |_| None))
                    .collect();
            }
            Event::Tick => return self.tick(now),
        }
        Vec::new()
    }

    /// The earliest time at which `Event::Tick` would produce an action.
    pub fn next_check(&self) -> Option<Instant> {
        let silence = self.roster.earliest_last_seen().map(|last_seen| last_seen + self.config.reclaim_after);
        silence.into_iter().chain(self.timeouts.next_deadline()).chain(self.roster.next_backoff_end()).min()
    }

    /// Reserves slots for a `Dispatch` that the caller chose itself.
    pub fn reserve(&mut self, session: SessionId, runs_max: u32) {
        self.roster.reserve(session, runs_max);
    }

    /// Assigns routed runs and reserves the slots. The caller proposes these dispatches after those of plain runs, so
    /// that plain runs do not fill the slots of the few TaskTrackers that a route allows.
    pub fn assign_routed(&mut self, demand: RoutedDemand) -> Vec<Intent> {
        let assigned = demand.assign(&mut self.roster).into_iter();
        assigned.map(|(session, runs_max)| Intent::Dispatch { session, runs_max }).collect()
    }

    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Assigns up to `runs_max` of a group's plain ready runs and reserves the slots. `load_of` replaces [`Event::Synced`], and is called only
    /// for the sessions that may receive a run.
    pub fn assign(
        &mut self,
        group: &NodeGroup,
        ready: ReadyCounts,
        runs_max: u32,
        load_of: impl Fn(SessionId) -> Option<Load>,
    ) -> Vec<Intent> {
        let assigned = assignment::assign(&mut self.roster, group, ready, runs_max, load_of).into_iter();
        assigned.map(|(session, runs_max)| Intent::Dispatch { session, runs_max }).collect()
    }

    fn tick(&mut self, now: Instant) -> Vec<Intent> {
        let silent = self.roster.silent_sessions(now, self.config.reclaim_after);
        let offline = silent.into_iter().map(|session| Intent::Offline { session });
        let overdue = self.timeouts.overdue(now).into_iter().map(|overdue| match overdue {
            OverdueAction::Terminate { session, execution, run } => {
                Intent::Terminate { session, execution, run }
            }
            OverdueAction::Reclaim { execution } => Intent::Reclaim { execution },
        });
        let recovered = self
            .roster
            .end_expired_backoffs(now)
            .into_iter()
            .map(|node_group| Intent::Redispatch { node_group });
        offline.chain(overdue).chain(recovered).collect()
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Kind;

    use super::*;

    fn dispatcher(capacity: u32) -> (Dispatcher, Instant, SessionId, NodeGroup) {
        let config = DispatchConfig {
            reclaim_after: Duration::from_secs(10),
            out_of_contact_max: Duration::from_secs(60),
            terminate_grace: Duration::from_secs(1),
        };
        #[expect(clippy::disallowed_methods, reason = "the test needs only an arbitrary starting time")]
        let now = Instant::now();
        let (mut dispatcher, session) = (Dispatcher::new(config), SessionId::from_u64(1));
        let node_group = NodeGroup::new("trade").unwrap();
        let attached =
            Attachment { stream: 1, node_group: node_group.clone(), kinds: Default::default(), capacity };
        dispatcher.step(now, Event::Attached { session, attached, executing: 0 });
        (dispatcher, now, session, node_group)
    }

    fn dispatch_sizes(
        dispatcher: &mut Dispatcher,
        now: Instant,
        group: &NodeGroup,
        ready: usize,
    ) -> Vec<u32> {
        let ready = BTreeMap::from([(Kind::new("any").unwrap(), ready)]);
        let intents = dispatcher.step(now, Event::Ready { groups: BTreeMap::from([(group.clone(), ready)]) });
        let runs_max = |intent| match intent {
            Intent::Dispatch { runs_max, .. } => Some(runs_max),
            Intent::Offline { .. }
            | Intent::Terminate { .. }
            | Intent::Reclaim { .. }
            | Intent::Redispatch { .. } => None,
        };
        intents.into_iter().filter_map(runs_max).collect()
    }

    /// With a hello and a dispatch in one entry, the tables contain executions whose reply the leader has not
    /// seen yet. They must not be counted twice.
    #[test]
    fn executions_in_the_tables_are_not_counted_twice() {
        let (mut dispatcher, now, session, group) = dispatcher(4);
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [4]);
        dispatcher.step(now, Event::Synced { session, executing: 4, slots: 4 });
        dispatcher.step(now, Event::Started { session, reserved: 4, pushes: Vec::new() });
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [0; 0]);
        dispatcher.step(now, Event::Synced { session, executing: 0, slots: 4 });
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [4]);
    }

    #[test]
    fn slot_with_a_proposed_completion_is_reusable_and_freed_once() {
        let (mut dispatcher, now, session, group) = dispatcher(1);
        dispatcher.step(now, Event::Synced { session, executing: 1, slots: 1 });
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [0; 0]);
        dispatcher.step(now, Event::Freed { session, executions: vec![ExecutionId::from_u64(7)] });
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [1]);
        dispatcher.step(now, Event::FreeFinished { session, executions: 1 });
        dispatcher.step(now, Event::Started { session, reserved: 1, pushes: Vec::new() });
        dispatcher.step(now, Event::Synced { session, executing: 1, slots: 1 });
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [0; 0]);
    }

    #[test]
    fn concurrency_override_takes_precedence_over_the_hello() {
        let (mut dispatcher, now, session, group) = dispatcher(4);
        for (slots, wanted) in [(1, vec![1]), (0, vec![]), (9, vec![9])] {
            dispatcher.step(now, Event::Synced { session, executing: 0, slots });
            assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 20), wanted);
            let reserved = wanted.iter().sum();
            dispatcher.step(now, Event::Started { session, reserved, pushes: Vec::new() });
        }
    }

    #[test]
    fn only_sessions_silent_for_too_long_go_offline() {
        let (mut dispatcher, now, session, node_group) = dispatcher(1);
        let [late, offline] = [2, 3].map(SessionId::from_u64);
        let at = |seconds| now + Duration::from_secs(seconds);
        for session in [late, offline] {
            dispatcher.step(at(1), Event::Recovered { session, node_group: node_group.clone() });
        }
        dispatcher.step(at(4), Event::MessageReceived { session: late });
        dispatcher.step(at(2), Event::Offline { session: offline });
        assert_eq!(dispatcher.next_check(), Some(at(10)), "the first session was last seen at the start");
        assert_eq!(dispatcher.step(at(9), Event::Tick), []);
        assert_eq!(dispatcher.step(at(10), Event::Tick), [Intent::Offline { session }]);
        dispatcher.step(at(10), Event::Offline { session });
        assert_eq!(dispatcher.next_check(), Some(at(14)));
        dispatcher.step(at(13), Event::LeaderResumed);
        assert_eq!(dispatcher.step(at(22), Event::Tick), []);
        assert_eq!(dispatcher.step(at(23), Event::Tick), [Intent::Offline { session: late }]);
    }

    /// Without the backoff, a TaskTracker whose slots are occupied by reclaimed executions returns the same
    /// runs in a tight loop.
    #[test]
    fn session_that_returns_pushes_backs_off() {
        let (mut dispatcher, now, session, group) = dispatcher(2);
        dispatcher.step(now, Event::Returned { session });
        assert_eq!(dispatch_sizes(&mut dispatcher, now, &group, 9), [0; 0]);
        let later = dispatcher.next_check().expect("the session is backing off");
        assert_eq!(later, now + RETURN_BACKOFF);
        assert_eq!(dispatcher.step(later, Event::Tick), [Intent::Redispatch { node_group: group.clone() }]);
        assert_eq!(dispatch_sizes(&mut dispatcher, later, &group, 9), [2]);
        dispatcher.step(later, Event::Started { session, reserved: 2, pushes: Vec::new() });
        dispatcher.step(later, Event::Returned { session });
        dispatcher.step(later, Event::Accepting { session, accepting: true });
        assert_eq!(dispatch_sizes(&mut dispatcher, later, &group, 9), [2]);
    }
}
