//! The unacknowledged feedback of one long-polling JobClient. Pure: the leader's deliveries go in and poll
//! responses come out.
//!
//! A response may be lost, so feedback counts as received only when a later poll names it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use raftsman_domain::RunId;
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::FeedbackRow;

use crate::streams::feedback_messages::feedback;

/// The maximum size of one response. A response always holds at least one record, whatever its size.
const RESPONSE_BYTES_MAX: usize = 2 << 20;

/// The feedback that a JobClient reports as in progress, and how many records it accepts at once.
#[derive(Debug)]
pub(super) struct ClientWindow<'a> {
    pub(super) handling: &'a BTreeSet<RunId>,
    pub(super) window: u32,
}

impl ClientWindow<'_> {
    fn free_capacity(&self) -> usize {
        (self.window as usize).saturating_sub(self.handling.len())
    }
}

#[derive(Debug, Default)]
pub(super) struct DeliveryState {
    ended: bool,
    unacknowledged: BTreeMap<RunId, Arc<FeedbackRow>>,
    /// The number of polls in flight.
    polls_in_flight: usize,
    /// The total number of polls received.
    poll_count: u64,
}

impl DeliveryState {
    pub(super) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Ends the delivery. The leader sends the unacknowledged feedback to other JobClients.
    pub(super) fn end(&mut self) {
        self.ended = true;
        self.unacknowledged.clear();
    }

    pub(super) fn poll_started(&mut self) {
        self.polls_in_flight += 1;
        self.poll_count += 1;
    }

    pub(super) fn poll_finished(&mut self) {
        self.polls_in_flight -= 1;
    }

    pub(super) fn is_polled(&self) -> bool {
        self.polls_in_flight > 0
    }

    pub(super) fn poll_count(&self) -> u64 {
        self.poll_count
    }

    pub(super) fn enqueue(&mut self, feedback: Vec<(RunId, Arc<FeedbackRow>)>) {
        self.unacknowledged.extend(feedback);
    }

    /// Removes feedback whose handlers have succeeded or failed. The leader redelivers failed feedback after
    /// a delay, possibly to another JobClient.
    pub(super) fn remove_handled(&mut self, runs: impl IntoIterator<Item = RunId>) {
        runs.into_iter().for_each(|run| drop(self.unacknowledged.remove(&run)));
    }

    pub(super) fn has_deliverable(&self, client: &ClientWindow<'_>) -> bool {
        client.free_capacity() > 0 && self.undelivered(client).next().is_some()
    }

    /// Returns the feedback that the JobClient does not have yet, up to its window. First drops records that
    /// are no longer pending in the tables, because they were acknowledged elsewhere or given up.
    pub(super) fn next_batch(
        &mut self,
        client: &ClientWindow<'_>,
        is_pending: impl Fn(RunId, &FeedbackRow) -> bool,
    ) -> Vec<pb::Feedback> {
        self.unacknowledged.retain(|run, row| is_pending(*run, row));
        let mut bytes = 0;
        let fits = |record: &pb::Feedback| {
            let is_first = bytes == 0;
            bytes += record.encoded_len();
            is_first || bytes <= RESPONSE_BYTES_MAX
        };
        self.undelivered(client)
            .take(client.free_capacity())
            .map(|(run, row)| feedback(*run, row))
            .take_while(fits)
            .collect()
    }

    fn undelivered(&self, client: &ClientWindow<'_>) -> impl Iterator<Item = (&RunId, &Arc<FeedbackRow>)> {
        self.unacknowledged.iter().filter(|(run, _)| !client.handling.contains(run))
    }
}
