//! The unacknowledged feedback of one long-polling JobClient. Pure: the leader's deliveries go in and poll
//! responses come out.
//!
//! A response may be lost, so feedback counts as received only when a later poll names it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;

use crate::domain::RunId;
use crate::machine::row::FeedbackRow;
use crate::rpc::feedback::feedback;
use crate::wire::pb;

/// The maximum size of one response. A response always holds at least one record, whatever its size.
const ANSWER_BYTES_MAX: usize = 2 << 20;

/// The feedback that a JobClient reports as in progress, and how many records it accepts at once.
#[derive(Debug)]
pub(super) struct Has<'a> {
    pub(super) handling: &'a BTreeSet<RunId>,
    pub(super) window: u32,
}

impl Has<'_> {
    fn room(&self) -> usize {
        (self.window as usize).saturating_sub(self.handling.len())
    }
}

#[derive(Debug, Default)]
pub(super) struct Book {
    over: bool,
    told: BTreeMap<RunId, Arc<FeedbackRow>>,
    /// The number of polls in flight.
    asking: usize,
    /// The total number of polls received.
    calls: u64,
}

impl Book {
    pub(super) fn is_over(&self) -> bool {
        self.over
    }

    /// Ends the delivery. The leader sends the unacknowledged feedback to other JobClients.
    pub(super) fn end(&mut self) {
        self.over = true;
        self.told.clear();
    }

    pub(super) fn call_begins(&mut self) {
        self.asking += 1;
        self.calls += 1;
    }

    pub(super) fn call_ends(&mut self) {
        self.asking -= 1;
    }

    pub(super) fn is_asked(&self) -> bool {
        self.asking > 0
    }

    pub(super) fn calls(&self) -> u64 {
        self.calls
    }

    pub(super) fn tell(&mut self, feedback: Vec<(RunId, Arc<FeedbackRow>)>) {
        self.told.extend(feedback);
    }

    /// Removes feedback whose handlers have succeeded or failed. The leader redelivers failed feedback after
    /// a delay, possibly to another JobClient.
    pub(super) fn answered(&mut self, runs: impl IntoIterator<Item = RunId>) {
        runs.into_iter().for_each(|run| drop(self.told.remove(&run)));
    }

    pub(super) fn has_news(&self, has: &Has<'_>) -> bool {
        has.room() > 0 && self.untaken(has).next().is_some()
    }

    /// Returns the feedback that the JobClient does not have yet, up to its window. First drops records that
    /// are no longer pending in the tables, because they were acknowledged elsewhere or given up.
    pub(super) fn answer(
        &mut self,
        has: &Has<'_>,
        waits: impl Fn(RunId, &FeedbackRow) -> bool,
    ) -> Vec<pb::Feedback> {
        self.told.retain(|run, row| waits(*run, row));
        let mut bytes = 0;
        let fits = |one: &pb::Feedback| {
            let is_first = bytes == 0;
            bytes += one.encoded_len();
            is_first || bytes <= ANSWER_BYTES_MAX
        };
        self.untaken(has).take(has.room()).map(|(run, row)| feedback(*run, row)).take_while(fits).collect()
    }

    fn untaken(&self, has: &Has<'_>) -> impl Iterator<Item = (&RunId, &Arc<FeedbackRow>)> {
        self.told.iter().filter(|(run, _)| !has.handling.contains(run))
    }
}
