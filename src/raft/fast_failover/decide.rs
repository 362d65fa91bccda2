//! Decides which surviving voter starts an election after the leader has failed, and when. Pure.
//!
//! The voter with the most up-to-date log goes first, because only it is certain to be electable. Ties go to
//! the lowest node id. Each further voter waits one more step. The Raft election still decides, so a wrong
//! order costs time but never safety.

use std::cmp::Reverse;
use std::time::Duration;

use raftsman_storage::{LogId, NodeId, Vote};

/// A voter's current vote and last log id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ElectionState {
    pub(super) node: NodeId,
    pub(super) vote: Vote,
    pub(super) last_log: Option<LogId>,
}

impl ElectionState {
    fn precedence(&self) -> (Option<&LogId>, Reverse<NodeId>) {
        (self.last_log.as_ref(), Reverse(self.node))
    }
}

/// This node's reaction to the failure of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// A leader of a later term has already been elected.
    DoNothing,
    /// Start an election after this delay, unless another node becomes the leader first.
    TryAfter(Duration),
}

/// Ranks this node among the survivors. `others` are the voters that responded; the rest are assumed to be
/// down too.
pub(super) fn decide(
    failed_term: u64,
    mine: &ElectionState,
    others: &[ElectionState],
    step: Duration,
) -> Decision {
    let mut all = others.iter().chain([mine]);
    if all.any(|state| state.vote.committed && state.vote.leader_id.term > failed_term) {
        return Decision::DoNothing;
    }
    let before_me = others.iter().filter(|other| other.precedence() > mine.precedence()).count();
    let before_me = u32::try_from(before_me).expect("the number of voters fits in a u32");
    Decision::TryAfter(step * before_me)
}

/// Returns whether this node voted for another candidate while it waited. That election must be given time to
/// finish, because a candidacy in a later term would abort it.
pub(super) fn voted_for_other(before: &ElectionState, now: &ElectionState) -> bool {
    now.vote != before.vote && now.vote.leader_id.voted_for != now.node
}

/// Returns how long an election may take before it is retried. The time doubles with each attempt. A retry
/// aborts the previous election, so a constant time would never elect a leader on a disk whose fsync is
/// slower than one step.
pub(super) fn election_wait(step: Duration, attempts: u32) -> Duration {
    step * 2u32.saturating_pow(attempts)
}

/// The result of reconnecting to the leader after its watch stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    /// The host refused the connection, so the process has exited.
    Exited,
    /// The port accepts connections: the leader restarted, the error was transient, or the listener is about
    /// to close. Check again.
    Listening,
    /// A timeout or another error proves nothing, since the leader may be slow, paused or partitioned.
    Unknown,
}

/// The outcome of one watch stream to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WatchOutcome {
    /// The stream could not be opened, or delivered no message.
    NotOpened,
    /// The stream ended. The value is the incarnation id of the leader's process.
    Ended(u64),
    /// The incarnation id changed. The leader's process has exited, and a restarted process never leads the
    /// same term.
    Restarted,
}

impl WatchOutcome {
    pub(super) fn from_incarnation(before: Option<u64>, seen: u64) -> WatchOutcome {
        if before.is_some_and(|before| before != seen) {
            WatchOutcome::Restarted
        } else {
            WatchOutcome::Ended(seen)
        }
    }
}

#[cfg(test)]
mod tests {
    use raftsman_storage::types::log_id;

    use super::*;

    const STEP: Duration = Duration::from_millis(50);

    fn election_state(node: NodeId, vote: Vote, index: u64) -> ElectionState {
        ElectionState { node, vote, last_log: Some(log_id(3, index)) }
    }

    /// Returns a follower of node 9, which led term 3 and has exited.
    fn follower(node: NodeId, index: u64) -> ElectionState {
        election_state(node, Vote::new_committed(3, 9), index)
    }

    fn after(steps: u32) -> Decision {
        Decision::TryAfter(STEP * steps)
    }

    #[test]
    fn lowest_id_goes_first_among_equal_logs() {
        assert_eq!(decide(3, &follower(1, 7), &[follower(2, 7)], STEP), after(0));
        assert_eq!(decide(3, &follower(2, 7), &[follower(1, 7)], STEP), after(1));
        assert_eq!(decide(3, &follower(4, 7), &[follower(1, 7), follower(2, 7)], STEP), after(2));
    }

    #[test]
    fn voter_that_granted_vote_waits_for_that_election() {
        let before = follower(2, 7);
        let granted = election_state(2, Vote::new(4, 1), 7);
        assert!(voted_for_other(&before, &granted));
        assert!(!voted_for_other(&before, &before), "an unchanged vote must not defer the election");
        assert!(!voted_for_other(&granted, &granted), "the earlier election has already had its time");
        assert!(
            !voted_for_other(&before, &election_state(2, Vote::new(4, 2), 7)),
            "a vote for itself must not defer the election"
        );
    }

    #[test]
    fn election_wait_doubles_with_each_attempt() {
        let times = [0, 1, 3].map(|attempts| election_wait(STEP, attempts));
        assert_eq!(times, [STEP, 2 * STEP, 8 * STEP]);
    }

    #[test]
    fn the_longest_log_goes_before_the_lowest_id() {
        assert_eq!(decide(3, &follower(1, 7), &[follower(2, 8)], STEP), after(1));
        assert_eq!(decide(3, &follower(2, 8), &[follower(1, 7)], STEP), after(0));
    }

    #[test]
    fn unresponsive_survivor_is_not_waited_for() {
        assert_eq!(decide(3, &follower(4, 7), &[], STEP), after(0));
    }

    #[test]
    fn no_election_starts_after_later_leader_is_elected() {
        let elected = election_state(2, Vote::new_committed(4, 2), 8);
        assert_eq!(decide(3, &follower(1, 7), std::slice::from_ref(&elected), STEP), Decision::DoNothing);
        assert_eq!(decide(3, &elected, &[follower(1, 7)], STEP), Decision::DoNothing);
    }

    #[test]
    fn changed_incarnation_proves_leader_restart() {
        assert_eq!(WatchOutcome::from_incarnation(None, 7), WatchOutcome::Ended(7));
        assert_eq!(WatchOutcome::from_incarnation(Some(7), 7), WatchOutcome::Ended(7));
        assert_eq!(WatchOutcome::from_incarnation(Some(7), 8), WatchOutcome::Restarted);
    }

    #[test]
    fn unelected_candidate_does_not_stop_failover() {
        let candidate = election_state(2, Vote::new(4, 2), 6);
        assert_eq!(decide(3, &follower(1, 7), &[candidate], STEP), after(0));
    }
}
