//! Decides which surviving voter starts an election after the leader's process has exited, and when. Pure.
//!
//! The voter with the most up-to-date log goes first, because only it is certain to be electable. Ties go to
//! the lowest node id. Each further voter waits one more step. The Raft election still decides, so a wrong
//! order costs time but never safety.

use std::cmp::Reverse;
use std::time::Duration;

use crate::store::{LogId, NodeId, Vote};

/// A voter's current vote and last log id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Standing {
    pub(super) node: NodeId,
    pub(super) vote: Vote,
    pub(super) last_log: Option<LogId>,
}

impl Standing {
    fn precedence(&self) -> (Option<&LogId>, Reverse<NodeId>) {
        (self.last_log.as_ref(), Reverse(self.node))
    }
}

/// This node's reaction to the exit of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// A leader of a later term has already been elected.
    Leave,
    /// Start an election after this delay, unless another node becomes the leader first.
    TryAfter(Duration),
}

/// Ranks this node among the survivors. `others` are the voters that responded; the rest are assumed to be
/// down too.
pub(super) fn decide(gone_term: u64, mine: &Standing, others: &[Standing], step: Duration) -> Decision {
    let mut all = others.iter().chain([mine]);
    if all.any(|standing| standing.vote.committed && standing.vote.leader_id.term > gone_term) {
        return Decision::Leave;
    }
    let before_me = others.iter().filter(|other| other.precedence() > mine.precedence()).count();
    let before_me = u32::try_from(before_me).expect("the number of voters fits in a u32");
    Decision::TryAfter(step * before_me)
}

/// Returns whether this node voted for another candidate while it waited. That election must be given time to
/// finish, because a candidacy in a later term would abort it.
pub(super) fn gives_way(before: &Standing, now: &Standing) -> bool {
    now.vote != before.vote && now.vote.leader_id.voted_for != now.node
}

/// Returns how long an election may take before it is retried. The time doubles with each attempt. A retry
/// aborts the previous election, so a constant time would never elect a leader on a disk whose fsync is
/// slower than one step.
pub(super) fn time_to_be_elected(step: Duration, tries: u32) -> Duration {
    step * 2u32.saturating_pow(tries)
}

/// The result of reconnecting to the leader after its watch stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// The host refused the connection, so the process has exited.
    Gone,
    /// The port accepts connections: the leader restarted, the error was transient, or the listener is about
    /// to close. Check again.
    Listening,
    /// A timeout or another error proves nothing, since the leader may be slow, paused or partitioned. The
    /// election timeout applies.
    Silent,
}

/// The outcome of one watch stream to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Watched {
    /// The stream could not be opened, or delivered no message.
    Nothing,
    /// The stream ended. The value is the incarnation id of the leader's process.
    Broke(u64),
    /// The incarnation id changed. The leader's process has exited, and a restarted process never leads the
    /// same term.
    Restarted,
}

impl Watched {
    pub(super) fn by_start(before: Option<u64>, seen: u64) -> Watched {
        if before.is_some_and(|before| before != seen) { Watched::Restarted } else { Watched::Broke(seen) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::types::log_id;

    const STEP: Duration = Duration::from_millis(50);

    fn standing(node: NodeId, vote: Vote, index: u64) -> Standing {
        Standing { node, vote, last_log: Some(log_id(3, index)) }
    }

    /// Returns a follower of node 9, which led term 3 and has exited.
    fn follower(node: NodeId, index: u64) -> Standing {
        standing(node, Vote::new_committed(3, 9), index)
    }

    fn after(steps: u32) -> Decision {
        Decision::TryAfter(STEP * steps)
    }

    #[test]
    fn among_equals_the_lowest_id_goes_first() {
        assert_eq!(decide(3, &follower(1, 7), &[follower(2, 7)], STEP), after(0));
        assert_eq!(decide(3, &follower(2, 7), &[follower(1, 7)], STEP), after(1));
        assert_eq!(decide(3, &follower(4, 7), &[follower(1, 7), follower(2, 7)], STEP), after(2));
    }

    #[test]
    fn who_voted_for_another_survivor_waits_for_that_election() {
        let before = follower(2, 7);
        let granted = standing(2, Vote::new(4, 1), 7);
        assert!(gives_way(&before, &granted));
        assert!(!gives_way(&before, &before), "an unchanged vote must not defer the election");
        assert!(!gives_way(&granted, &granted), "the earlier election has already had its time");
        assert!(!gives_way(&before, &standing(2, Vote::new(4, 2), 7)), "a vote for itself must not defer the election");
    }

    #[test]
    fn each_try_has_twice_the_time_of_the_one_before() {
        let times = [0, 1, 3].map(|tries| time_to_be_elected(STEP, tries));
        assert_eq!(times, [STEP, 2 * STEP, 8 * STEP]);
    }

    #[test]
    fn the_longest_log_goes_before_the_lowest_id() {
        assert_eq!(decide(3, &follower(1, 7), &[follower(2, 8)], STEP), after(1));
        assert_eq!(decide(3, &follower(2, 8), &[follower(1, 7)], STEP), after(0));
    }

    #[test]
    fn a_survivor_that_does_not_answer_is_not_waited_for() {
        assert_eq!(decide(3, &follower(4, 7), &[], STEP), after(0));
    }

    #[test]
    fn once_a_later_leader_is_elected_nobody_tries() {
        let elected = standing(2, Vote::new_committed(4, 2), 8);
        assert_eq!(decide(3, &follower(1, 7), std::slice::from_ref(&elected), STEP), Decision::Leave);
        assert_eq!(decide(3, &elected, &[follower(1, 7)], STEP), Decision::Leave);
    }

    #[test]
    fn another_start_of_the_leader_proves_that_the_one_before_has_ended() {
        assert_eq!(Watched::by_start(None, 7), Watched::Broke(7));
        assert_eq!(Watched::by_start(Some(7), 7), Watched::Broke(7));
        assert_eq!(Watched::by_start(Some(7), 8), Watched::Restarted);
    }

    #[test]
    fn a_candidate_that_did_not_win_is_no_leader() {
        let candidate = standing(2, Vote::new(4, 2), 6);
        assert_eq!(decide(3, &follower(1, 7), &[candidate], STEP), after(0));
    }
}
