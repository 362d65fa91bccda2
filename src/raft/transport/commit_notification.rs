//! Holds back commit notifications (appends without entries): while earlier appends are unacknowledged, and briefly
//! after that, so that the leader can dispatch jobs first.
//!
//! openraft notifies every follower of each commit immediately, just before the leader sends out the jobs
//! that the commit starts. Followers that apply the commit then compete with those jobs for CPU time,
//! although no request waits for the notification.
//!
//! The stream delays by waking itself. With `yield_now`, replication stalled once for 78 to 142 ms in most
//! runs, for an unknown reason. The notification is not held until the next entries either: followers would
//! then apply the previous commit before syncing the next entry, which raises the start latency of a job on
//! an idle cluster by 5%.

use std::task::Poll;

use futures_util::stream::{self, Stream, StreamExt};
use tokio::sync::watch;

use crate::core::Append;

/// The number of runtime scheduling rounds needed to send the jobs: one each for the leader's loop, the
/// session and the connection.
const DELAY_ROUNDS: u32 = 3;

/// Passes `appends` through and counts them in `unacknowledged`. While that is not 0, it asks openraft for another append only if the
/// log has new entries, so openraft creates no notification. Under load, the next entries then carry the commit.
pub(crate) fn hold_while_unacknowledged(
    appends: impl Stream<Item = Append> + Unpin,
    unacknowledged: watch::Sender<usize>,
    appended: watch::Receiver<Option<u64>>,
) -> impl Stream<Item = Append> {
    let state = (appends, unacknowledged.subscribe(), unacknowledged, appended, None);
    stream::unfold(state, |(mut appends, mut count, unacknowledged, mut appended, sent)| async move {
        tokio::select! {
            biased;
            _ = count.wait_for(|count| *count == 0) => {}
            _ = appended.wait_for(|last| *last > sent) => {}
        }
        let append: Append = appends.next().await?;
        unacknowledged.send_modify(|count| *count += 1);
        let sent =
            append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id).map(|last| last.index);
        Some((append, (appends, count, unacknowledged, appended, sent)))
    })
}

/// Passes `appends` through, but delays an append without entries for a few rounds. If another append arrives
/// in the meantime, it supersedes the delayed one.
pub(crate) fn delay_empty_appends(appends: impl Stream<Item = Append> + Unpin) -> impl Stream<Item = Append> {
    let mut appends = appends.fuse();
    let mut delayed: Option<(Append, u32)> = None;
    stream::poll_fn(move |context| {
        if let Some((_, rounds @ 1..)) = &mut delayed {
            *rounds -= 1;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let next = appends.poll_next_unpin(context);
        let waited = delayed.take();
        match next {
            Poll::Ready(Some(append)) if append.entries.is_empty() && waited.is_none() => {
                delayed = Some((append, DELAY_ROUNDS));
                context.waker().wake_by_ref();
                Poll::Pending
            }
            Poll::Ready(Some(append)) => Poll::Ready(Some(append)),
            nothing => waited.map_or(nothing, |(append, _)| Poll::Ready(Some(append))),
        }
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use raftsman_storage::types::log_id;
    use raftsman_storage::{Entry, Payload, Vote};
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;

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
        assert_eq!(appends.next().now_or_never(), Some(Some((6, 0))));
    }

    #[tokio::test]
    async fn commit_notification_is_delayed_or_superseded_but_entries_are_not() {
        let (sender, receiver) = mpsc::unbounded_channel();
        let mut appends = delay_empty_appends(UnboundedReceiverStream::new(receiver)).map(commit_and_count);
        sender.send(append(4, 1)).unwrap();
        assert_eq!(appends.next().now_or_never(), Some(Some((4, 1))));
        sender.send(append(5, 0)).unwrap();
        assert_eq!(appends.next().now_or_never(), None, "the notification must be delayed");
        assert_eq!(appends.next().await, Some((5, 0)));
        sender.send(append(6, 0)).unwrap();
        assert_eq!(appends.next().now_or_never(), None);
        sender.send(append(6, 2)).unwrap();
        assert_eq!(appends.next().await, Some((6, 2)));
        assert_eq!(
            appends.next().now_or_never(),
            None,
            "the append with entries must supersede the notification"
        );
        sender.send(append(9, 0)).unwrap();
        drop(sender);
        assert_eq!(
            appends.next().await,
            Some((9, 0)),
            "the end of the stream must not drop a delayed notification"
        );
        assert_eq!(appends.next().await, None);
    }
}
