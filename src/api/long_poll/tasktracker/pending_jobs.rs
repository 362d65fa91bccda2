//! The pushed jobs that no poll has listed yet, and which of them each response gets. Pure.
//!
//! A job travels in the response to a poll, or is *carried* by the response to a result. Polls follow each other, so a
//! poll that omits a job of the previous response shows that the job has not started. A poll and a result are
//! concurrent, so no poll shows that about a carried job.

use std::collections::BTreeMap;

use prost::Message as _;
use raftsman_protocol::pb;

/// The maximum size of the jobs in the response to a poll. One job is always sent, whatever its size.
///
/// The next poll waits for the transfer, so without `heartbeat_only`, two consecutive responses must cross a slow link
/// within one lease.
const POLL_BYTES_MAX: usize = 512 << 10;
/// The maximum size of the jobs in the response to a result. On a slow link, they delay its acknowledgements.
const CARRIED_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct PendingJobs {
    jobs: BTreeMap<u64, PendingJob>,
    /// The highest execution that a response has included.
    sent_up_to: u64,
}

#[derive(Debug)]
struct PendingJob {
    push: pb::JobPush,
    bytes: usize,
    /// If the job was carried: the sequence number of the newest poll at that time.
    carried_during: Option<u64>,
}

impl PendingJobs {
    pub(super) fn add(&mut self, push: pb::JobPush) {
        let job = PendingJob { bytes: push.encoded_len(), push, carried_during: None };
        self.jobs.insert(job.push.execution, job);
    }

    /// Returns whether the job was pending.
    pub(super) fn remove(&mut self, execution: u64) -> bool {
        self.jobs.remove(&execution).is_some()
    }

    /// Drops the jobs that no response has included, and returns the highest execution that one has.
    pub(super) fn drop_unsent(&mut self) -> u64 {
        self.jobs.retain(|execution, _| *execution <= self.sent_up_to);
        self.sent_up_to
    }

    pub(super) fn executions(&self) -> impl Iterator<Item = u64> {
        self.jobs.keys().copied()
    }

    pub(super) fn contains(&self, execution: u64) -> bool {
        self.jobs.contains_key(&execution)
    }

    pub(super) fn was_sent(&self, execution: u64) -> bool {
        execution <= self.sent_up_to
    }

    pub(super) fn was_carried(&self, execution: u64) -> bool {
        self.jobs.get(&execution).is_some_and(|job| job.carried_during.is_some())
    }

    /// Whether there is a job that was not carried, besides the `held` ones that a result is about to carry.
    pub(super) fn needs_poll(&self, held: usize) -> bool {
        self.jobs.values().filter(|job| job.carried_during.is_none()).nth(held).is_some()
    }

    /// Returns the jobs for the poll `sequence`. It could not list those that were carried while it waited, so it gets
    /// them only if they are stopped.
    pub(super) fn take_for_poll(
        &mut self,
        sequence: u64,
        is_stopped: impl Fn(u64) -> bool,
    ) -> Vec<pb::JobPush> {
        let due = self
            .jobs
            .values()
            .filter(|job| job.carried_during != Some(sequence) || is_stopped(job.push.execution));
        let (mut jobs, mut bytes) = (Vec::new(), 0);
        for job in due {
            bytes += job.bytes;
            if bytes > POLL_BYTES_MAX && !jobs.is_empty() {
                break;
            }
            self.sent_up_to = self.sent_up_to.max(job.push.execution);
            jobs.push(job.push.clone());
        }
        jobs
    }

    /// Returns how many of the unsent jobs a result may carry. They end before the first that needs a poll, so that
    /// `sent_up_to` covers no unsent job.
    pub(super) fn count_carriable(&self, is_stopped: impl Fn(u64) -> bool) -> usize {
        let mut bytes = 0;
        let unsent = self.jobs.range(self.sent_up_to + 1..).map(|(_, job)| job);
        let is_carriable = |job: &&PendingJob| {
            bytes += job.bytes;
            bytes <= CARRIED_BYTES_MAX && !job.push.at_most_once() && !is_stopped(job.push.execution)
        };
        unsent.take_while(is_carriable).count()
    }

    /// Returns the first `count` unsent jobs, for the response to a result. `sequence` is that of the newest poll.
    pub(super) fn carry(&mut self, count: usize, sequence: u64) -> Vec<pb::JobPush> {
        let mut jobs = Vec::with_capacity(count);
        for (execution, job) in self.jobs.range_mut(self.sent_up_to + 1..).take(count) {
            job.carried_during = Some(sequence);
            self.sent_up_to = *execution;
            jobs.push(job.push.clone());
        }
        jobs
    }
}
