//! The TaskTracker's per-minute monitoring samples. Executions are counted as they finish, and each sample is
//! kept until the cluster acknowledges it.
//!
//! As in LTS, up to 500 samples are buffered, after which the oldest is dropped.

use std::collections::VecDeque;

use raftsman_domain::{Action, Millis};
use raftsman_protocol::{duration, pb};

/// The maximum number of buffered samples.
const WAITING_MAX: usize = 500;
/// The maximum number of samples in one message.
const MESSAGE_MAX: usize = 100;

/// The process's resource usage at the end of a minute.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProcessUsage {
    /// The minute that ended.
    pub(crate) minute: Option<prost_types::Timestamp>,
    pub(crate) fail_store_bytes: u64,
    pub(crate) memory_bytes: u64,
    /// The CPU time used during the minute.
    pub(crate) cpu: Millis,
    pub(crate) threads: u64,
    pub(crate) tasks: u64,
    pub(crate) open_files: u64,
}

#[derive(Debug, Default)]
pub(super) struct Samples {
    counts: pb::Sample,
    running_time: Millis,
    waiting: VecDeque<pb::Sample>,
    /// How many of the buffered samples were sent on this stream.
    sent: usize,
    /// The number of the latest sample.
    number: u64,
}

impl Samples {
    /// Counts a finished execution and its duration.
    pub(super) fn count_execution(&mut self, action: Action, took: Millis) {
        match action {
            Action::ExecuteSuccess => self.counts.exe_success += 1,
            Action::ExecuteFailed => self.counts.exe_failed += 1,
            Action::ExecuteLater => self.counts.exe_later += 1,
            Action::ExecuteException => self.counts.exe_exception += 1,
        }
        self.running_time = Millis::new(self.running_time.get().saturating_add(took.get()));
    }

    /// Ends the current minute and queues its sample.
    pub(super) fn end_minute(&mut self, usage: ProcessUsage, running: u64, slots: u64) {
        self.number += 1;
        let counts = std::mem::take(&mut self.counts);
        self.waiting.push_back(pb::Sample {
            number: self.number,
            minute: usage.minute,
            running_time: Some(duration(std::mem::take(&mut self.running_time))),
            fail_store_bytes: usage.fail_store_bytes,
            running,
            slots,
            memory_bytes: usage.memory_bytes,
            cpu: Some(duration(usage.cpu)),
            threads: usage.threads,
            tasks: usage.tasks,
            open_files: usage.open_files,
            ..counts
        });
        if self.waiting.len() > WAITING_MAX {
            self.waiting.pop_front();
            self.sent = self.sent.saturating_sub(1);
        }
    }

    /// Marks all samples as unsent, for a new stream.
    pub(super) fn restart(&mut self) {
        self.sent = 0;
    }

    pub(super) fn acknowledge(&mut self, up_to: u64) {
        while self.waiting.front().is_some_and(|sample| sample.number <= up_to) {
            self.waiting.pop_front();
            self.sent = self.sent.saturating_sub(1);
        }
    }

    /// Returns the next message of samples that have not been sent on this stream, if there are any.
    pub(super) fn next_message(&mut self) -> Option<pb::Samples> {
        let samples: Vec<pb::Sample> =
            self.waiting.iter().skip(self.sent).take(MESSAGE_MAX).cloned().collect();
        self.sent += samples.len();
        (!samples.is_empty()).then_some(pb::Samples { samples })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(message: Option<pb::Samples>) -> Vec<u64> {
        message.into_iter().flat_map(|message| message.samples).map(|sample| sample.number).collect()
    }

    #[test]
    fn execution_is_counted_in_the_minute_in_which_it_finished() {
        let mut samples = Samples::default();
        samples.count_execution(Action::ExecuteSuccess, Millis::new(30));
        samples.count_execution(Action::ExecuteLater, Millis::new(12));
        samples.end_minute(ProcessUsage { memory_bytes: 7, ..ProcessUsage::default() }, 1, 4);
        samples.end_minute(ProcessUsage::default(), 0, 4);
        let sent = samples.next_message().expect("two samples").samples;
        let counts =
            |it: &pb::Sample| (it.exe_success, it.exe_later, it.running_time, it.memory_bytes, it.running);
        assert_eq!(counts(&sent[0]), (1, 1, Some(duration(Millis::new(42))), 7, 1));
        assert_eq!(counts(&sent[1]), (0, 0, Some(duration(Millis::ZERO)), 0, 0));
    }

    #[test]
    fn samples_are_sent_once_per_stream_until_acknowledged() {
        let mut samples = Samples::default();
        (0..3).for_each(|_| samples.end_minute(ProcessUsage::default(), 0, 1));
        assert_eq!(numbers(samples.next_message()), [1, 2, 3]);
        assert_eq!(numbers(samples.next_message()), [0; 0]);
        samples.acknowledge(2);
        samples.end_minute(ProcessUsage::default(), 0, 1);
        assert_eq!(numbers(samples.next_message()), [4]);
        samples.restart();
        assert_eq!(numbers(samples.next_message()), [3, 4]);
        samples.acknowledge(9);
        assert_eq!(numbers(samples.next_message()), [0; 0]);
    }

    #[test]
    fn only_the_newest_500_samples_are_buffered() {
        let mut samples = Samples::default();
        (0..620).for_each(|_| samples.end_minute(ProcessUsage::default(), 0, 1));
        let mut sent = Vec::new();
        while let Some(message) = samples.next_message() {
            assert!(message.samples.len() <= MESSAGE_MAX);
            sent.extend(numbers(Some(message)));
        }
        assert_eq!(sent, (121..=620).collect::<Vec<u64>>());
    }
}
