//! Holds back commit notifications (appends without entries), so that the next entries can carry the commit instead.
//!
//! openraft notifies every follower of each commit immediately. That doubles the messages, and the leader would send them
//! while it dispatches the jobs that the commit starts. A linearizable read on a follower does not wait for a notification,
//! because the heartbeat that confirms the read carries the commit too.
//!
//! A notification is not held for long: an idle follower would otherwise apply the previous commit before it syncs the next
//! entry, which raises the start latency of a lone job by 5%.

use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use tokio::sync::watch;

use crate::core::Append;

/// How long a notification is held after the last acknowledgement. The result of a short job arrives within this time.
const DELAY: Duration = Duration::from_millis(2);

/// Passes `appends` through and counts them in `unacknowledged`. Until that has been 0 for [`DELAY`], it asks openraft for another
/// append only if the log has new entries, so openraft creates no notification.
pub(crate) fn hold_while_unacknowledged(
    appends: impl Stream<Item = Append> + Unpin,
    unacknowledged: watch::Sender<usize>,
    appended: watch::Receiver<Option<u64>>,
) -> impl Stream<Item = Append> {
    let state = (appends, unacknowledged.subscribe(), unacknowledged, appended, None);
    stream::unfold(state, |(mut appends, mut count, unacknowledged, mut appended, sent)| async move {
        let idle = async {
            drop(count.wait_for(|count| *count == 0).await);
            tokio::time::sleep(DELAY).await;
        };
        tokio::select! {
            biased;
            _ = appended.wait_for(|last| *last > sent) => {}
            () = idle => {}
        }
        let append: Append = appends.next().await?;
        unacknowledged.send_modify(|count| *count += 1);
        let sent =
            append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id).map(|last| last.index);
        Some((append, (appends, count, unacknowledged, appended, sent)))
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use raftsman_storage::types::log_id;
    use raftsman_storage::{Entry, Payload, Vote};

    use super::*;

    /// Returns an append of `entries` entries after `previous`, with everything up to `previous` committed.
    fn append(previous: u64, entries: u64) -> Append {
        let entry = |index| Entry { log_id: log_id(1, index), payload: Payload::Blank };
        Append {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(1, previous)),
            leader_commit: Some(log_id(1, previous)),
            entries: (previous + 1..=previous + entries).map(entry).collect(),
        }
    }

    /// Returns an append's commit index and its number of entries.
    fn commit_and_count(append: Append) -> (u64, usize) {
        (append.leader_commit.expect("the test append has a commit index").index(), append.entries.len())
    }

    #[tokio::test]
    async fn only_new_entries_are_requested_while_an_append_is_unacknowledged() {
        let (unacknowledged, appended) = (watch::Sender::new(0), watch::Sender::new(Some(5)));
        let requested = std::cell::Cell::new(0);
        let all = stream::iter([append(4, 1), append(5, 1), append(6, 0)])
            .inspect(|_| requested.set(requested.get() + 1));
        let appends = hold_while_unacknowledged(all, unacknowledged.clone(), appended.subscribe());
        let mut appends = std::pin::pin!(appends.map(commit_and_count));
        assert_eq!(appends.next().now_or_never(), Some(Some((4, 1))));
        assert_eq!((appends.next().now_or_never(), requested.get()), (None, 1));
        appended.send_replace(Some(6));
        assert_eq!(appends.next().now_or_never(), Some(Some((5, 1))));
        assert_eq!((appends.next().now_or_never(), requested.get(), *unacknowledged.borrow()), (None, 2, 2));
        unacknowledged.send_replace(0);
        assert_eq!((appends.next().now_or_never(), requested.get()), (None, 2));
        assert_eq!(appends.next().await, Some((6, 0)));
    }
}
