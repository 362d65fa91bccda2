//! Waits for a change of leader without missing one that happens between attempts.

use std::time::Duration;

use tokio::sync::watch;

/// How long a command that found no leader waits before it retries, unless leadership changes first.
pub(super) const LEADER_POLL: Duration = Duration::from_millis(20);

/// Watches for leadership changes. It must be created before the first attempt, so that no change is missed.
pub(super) struct LeaderNews<A, B> {
    leadership: watch::Receiver<A>,
    leader: watch::Receiver<B>,
}

impl<A, B> LeaderNews<A, B> {
    /// Ignores earlier changes, which a cloned receiver would otherwise report as new.
    pub(super) fn from_now(
        mut leadership: watch::Receiver<A>,
        mut leader: watch::Receiver<B>,
    ) -> LeaderNews<A, B> {
        leadership.mark_unchanged();
        leader.mark_unchanged();
        LeaderNews { leadership, leader }
    }

    /// Waits for a change, or for `at_most`. A closed channel does not count as a change, so callers do not
    /// spin while the node stops.
    pub(super) async fn wait(&mut self, at_most: Duration) {
        tokio::select! {
            Ok(()) = self.leadership.changed() => {}
            Ok(()) = self.leader.changed() => {}
            () = tokio::time::sleep(at_most) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn news_of_a_leader_are_waited_for_also_after_earlier_ones() {
        let (leadership, leader) = (watch::Sender::new(1), watch::Sender::new(None));
        let kept = (leadership.subscribe(), leader.subscribe());
        leadership.send_replace(2);
        leader.send_replace(Some(7));
        let mut news = LeaderNews::from_now(kept.0.clone(), kept.1.clone());
        assert!(news.wait(LEADER_POLL).now_or_never().is_none(), "nothing has changed since");
        leadership.send_replace(3);
        assert!(news.wait(Duration::MAX).now_or_never().is_some());
    }

    /// Otherwise requests would spin on a node whose Raft task has stopped.
    #[tokio::test]
    async fn a_node_whose_consensus_has_ended_is_not_asked_again_at_once() {
        let (leadership, leader) = (watch::Sender::new(1), watch::Sender::new(None::<u64>));
        let mut news = LeaderNews::from_now(leadership.subscribe(), leader.subscribe());
        drop(leadership);
        assert!(news.wait(LEADER_POLL).now_or_never().is_none(), "nothing has changed");
        leader.send_replace(Some(7));
        assert!(news.wait(Duration::MAX).now_or_never().is_some(), "the other channel still reports changes");
        drop(leader);
        assert!(news.wait(LEADER_POLL).now_or_never().is_none(), "nothing has changed");
    }
}
