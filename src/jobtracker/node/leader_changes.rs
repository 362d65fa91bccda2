//! Waits for a change of leader without missing one that happens between attempts.
//!
//! It also prepares the planned changes of the leader.

use std::time::Duration;

use tokio::sync::watch;

use super::JobTracker;
use crate::leader::ToLeader;

/// Three heartbeats of the default interval. A TaskTracker that hangs must not prevent a transfer.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps the leader from dispatching until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct DispatchPause(watch::Receiver<bool>);

impl JobTracker {
    /// Stops dispatching, and waits until the TaskTrackers have confirmed their at-most-once executions. Keep the result
    /// until the leadership has been transferred. On a follower, this returns at once.
    pub async fn deliver_dispatches(&self) -> DispatchPause {
        let (sender, receiver) = watch::channel(false);
        let mut pause = DispatchPause(receiver);
        if self.leader().is_some_and(|leader| leader.messages.send(ToLeader::PauseDispatch(sender)).is_ok())
            && tokio::time::timeout(DELIVERY_TIMEOUT, pause.0.changed()).await.is_err()
        {
            raftsman_log::warn!(
                "not all dispatches were confirmed in time; at-most-once runs among them may end with an unknown outcome"
            );
        }
        pause
    }
}

/// How long a command that found no leader waits before it retries, unless leadership changes first.
pub(super) const LEADER_POLL: Duration = Duration::from_millis(20);

/// Watches for leadership changes. It must be created before the first attempt, so that no change is missed.
pub(super) struct LeaderChanges<A, B> {
    leadership: watch::Receiver<A>,
    leader: watch::Receiver<B>,
}

impl<A, B> LeaderChanges<A, B> {
    /// Ignores earlier changes, which a cloned receiver would otherwise report as new.
    pub(super) fn from_now(
        mut leadership: watch::Receiver<A>,
        mut leader: watch::Receiver<B>,
    ) -> LeaderChanges<A, B> {
        leadership.mark_unchanged();
        leader.mark_unchanged();
        LeaderChanges { leadership, leader }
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
    async fn earlier_changes_do_not_end_the_wait() {
        let (leadership, leader) = (watch::Sender::new(1), watch::Sender::new(None));
        let receivers = (leadership.subscribe(), leader.subscribe());
        leadership.send_replace(2);
        leader.send_replace(Some(7));
        let mut changes = LeaderChanges::from_now(receivers.0.clone(), receivers.1.clone());
        assert!(changes.wait(LEADER_POLL).now_or_never().is_none(), "nothing has changed since");
        leadership.send_replace(3);
        assert!(changes.wait(Duration::MAX).now_or_never().is_some());
    }

    /// Otherwise requests would spin on a node whose Raft task has stopped.
    #[tokio::test]
    async fn closed_channel_does_not_end_the_wait() {
        let (leadership, leader) = (watch::Sender::new(1), watch::Sender::new(None::<u64>));
        let mut changes = LeaderChanges::from_now(leadership.subscribe(), leader.subscribe());
        drop(leadership);
        assert!(changes.wait(LEADER_POLL).now_or_never().is_none(), "nothing has changed");
        leader.send_replace(Some(7));
        assert!(
            changes.wait(Duration::MAX).now_or_never().is_some(),
            "the other channel still reports changes"
        );
        drop(leader);
        assert!(changes.wait(LEADER_POLL).now_or_never().is_none(), "nothing has changed");
    }
}
