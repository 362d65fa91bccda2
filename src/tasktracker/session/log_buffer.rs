//! A bounded buffer of job log lines. Lines stay until the cluster acknowledges them, and are resent on a new
//! stream.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_protocol::{pb, truncate_utf8};

/// The maximum total size of buffered lines. Further lines are dropped, because logs must not delay results.
const WAITING_BYTES_MAX: usize = 4 << 20;
/// Of the lines beyond that limit, this much of each execution's last one is kept. Its number shows the cluster the gap.
const LAST_LINE_BYTES_MAX: usize = 128;
/// The size limit of one message.
const MESSAGE_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct LogBuffer {
    waiting: BTreeMap<u64, BufferedLines>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct BufferedLines {
    lines: Vec<pb::BizLogLine>,
    /// How many of `log_buffer` were sent on this stream.
    sent: usize,
    /// Whether the last line was kept although the buffer was full.
    ends_beyond_limit: bool,
}

impl BufferedLines {
    /// Returns whether the unsent lines form one batch of at most `bytes_max` bytes.
    fn fits(&self, bytes_max: usize) -> bool {
        let batch = self.next_batch();
        self.sent + batch.len() == self.lines.len() && size_of_lines(batch) <= bytes_max
    }

    /// Returns the unsent lines up to the next gap, because the cluster reads only the first number of a batch.
    fn next_batch(&self) -> &[pb::BizLogLine] {
        self.lines[self.sent..]
            .chunk_by(|line, next| line.number + 1 == next.number)
            .next()
            .unwrap_or_default()
    }
}

impl LogBuffer {
    pub(super) fn add(&mut self, execution: u64, mut lines: Vec<pb::BizLogLine>) {
        let Some(last) = lines.len().checked_sub(1) else { return };
        let is_full = self.bytes + size_of_lines(&lines) > WAITING_BYTES_MAX;
        let waiting = self.waiting.entry(execution).or_default();
        if is_full {
            let line = lines.swap_remove(last);
            // The copy releases the memory of the long text.
            let text = truncate_utf8(line.text, LAST_LINE_BYTES_MAX).as_str().to_owned();
            lines = vec![pb::BizLogLine { text, ..line }];
            if waiting.ends_beyond_limit
                && let Some(replaced) = waiting.lines.pop()
            {
                self.bytes -= cost(&replaced);
                waiting.sent = waiting.sent.min(waiting.lines.len());
            }
        }
        waiting.ends_beyond_limit = is_full;
        self.bytes += size_of_lines(&lines);
        waiting.lines.extend(lines);
    }

    /// Returns the unacknowledged log lines of `execution`.
    pub(super) fn unacknowledged(&self, execution: u64) -> Option<pb::ExecutionLines> {
        let lines = self.waiting.get(&execution)?.lines.clone();
        Some(pb::ExecutionLines { execution, lines })
    }

    /// Marks all lines as unsent, for a new stream.
    pub(super) fn restart(&mut self) {
        self.waiting.values_mut().for_each(|waiting| waiting.sent = 0);
    }

    pub(super) fn acknowledge(&mut self, execution: u64, up_to: u64) {
        let Some(waiting) = self.waiting.get_mut(&execution) else { return };
        let done = waiting.lines.iter().take_while(|line| line.number <= up_to).count();
        self.bytes -= waiting.lines.drain(..done).map(|line| cost(&line)).sum::<usize>();
        waiting.sent = waiting.sent.saturating_sub(done);
        if waiting.lines.is_empty() {
            self.waiting.remove(&execution);
        }
    }

    /// Takes the unsent lines of `execution` for its result, if they have at most `bytes_max` bytes.
    pub(super) fn take_for_result(&mut self, execution: u64, bytes_max: usize) -> Vec<pb::BizLogLine> {
        let Some(waiting) = self.waiting.get_mut(&execution) else { return Vec::new() };
        if !waiting.fits(bytes_max) {
            return Vec::new();
        }
        let first_unsent = std::mem::replace(&mut waiting.sent, waiting.lines.len());
        waiting.lines[first_unsent..].to_vec()
    }

    /// Returns the next message of lines that have not been sent on this stream, if there are any. It leaves out the
    /// lines that fit into the results of the `finished` executions.
    pub(super) fn next_message(
        &mut self,
        finished: &BTreeSet<u64>,
        result_bytes_max: usize,
    ) -> Option<pb::BizLogs> {
        let mut remaining = MESSAGE_BYTES_MAX;
        let mut executions = Vec::new();
        for (execution, waiting) in &mut self.waiting {
            if finished.contains(execution) && waiting.fits(result_bytes_max) {
                continue;
            }
            let fits = |line: &&pb::BizLogLine| {
                let fits = remaining > 0;
                remaining = remaining.saturating_sub(cost(line));
                fits
            };
            let lines: Vec<pb::BizLogLine> = waiting.next_batch().iter().take_while(fits).cloned().collect();
            if !lines.is_empty() {
                waiting.sent += lines.len();
                executions.push(pb::ExecutionLines { execution: *execution, lines });
            }
        }
        (!executions.is_empty()).then_some(pb::BizLogs { executions })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

pub(super) fn size_of_lines(lines: &[pb::BizLogLine]) -> usize {
    lines.iter().map(cost).sum()
}

fn cost(line: &pb::BizLogLine) -> usize {
    line.text.len() + 32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(number: u64, bytes: usize) -> pb::BizLogLine {
        pb::BizLogLine { number, text: "x".repeat(bytes), ..Default::default() }
    }

    fn numbers(message: Option<pb::BizLogs>) -> Vec<u64> {
        let executions = message.into_iter().flat_map(|message| message.executions);
        executions.flat_map(|execution| execution.lines).map(|line| line.number).collect()
    }

    #[test]
    fn lines_are_sent_once_per_stream_until_acknowledged() {
        let mut lines = LogBuffer::default();
        lines.add(7, vec![line(1, 1), line(2, 1), line(3, 1)]);
        assert_eq!(numbers(lines.next_message(&BTreeSet::new(), 0)), [1, 2, 3]);
        assert_eq!(numbers(lines.next_message(&BTreeSet::new(), 0)), [0; 0]);
        lines.acknowledge(7, 2);
        lines.add(7, vec![line(4, 1)]);
        assert_eq!(numbers(lines.next_message(&BTreeSet::new(), 0)), [4]);
        lines.restart();
        assert_eq!(numbers(lines.next_message(&BTreeSet::new(), 0)), [3, 4]);
        lines.acknowledge(7, 4);
        assert!(lines.is_empty() && lines.bytes == 0);
    }

    #[test]
    fn last_lines_are_left_for_the_result_only_if_they_fit() {
        let mut lines = LogBuffer::default();
        lines.add(7, vec![line(1, 68)]);
        lines.add(8, vec![line(2, 69)]);
        lines.add(9, vec![line(3, 1)]);
        assert_eq!(lines.take_for_result(7, 0), []);
        assert_eq!(numbers(lines.next_message(&BTreeSet::from([7, 8]), 100)), [2, 3]);
        assert_eq!(lines.take_for_result(7, 100), [line(1, 68)]);
        assert_eq!(lines.take_for_result(8, 100), []);
        assert_eq!(numbers(lines.next_message(&BTreeSet::new(), 100)), [0; 0]);
        lines.restart();
        assert_eq!(lines.take_for_result(7, 100), [line(1, 68)], "a new stream gets the lines again");
    }

    #[test]
    fn full_buffer_keeps_the_last_line_and_sends_it_apart_so_that_the_gap_is_counted() {
        let mut lines = LogBuffer::default();
        lines.add(7, vec![line(1, 1)]);
        lines.add(8, vec![line(1, WAITING_BYTES_MAX - 100)]);
        lines.add(7, vec![line(2, 500), line(3, 500)]);
        lines.add(7, vec![line(4, 500), line(5, 500)]);
        lines.acknowledge(8, 1);
        assert_eq!(lines.take_for_result(7, 1000), []);
        assert_eq!(numbers(lines.next_message(&BTreeSet::from([7]), 1000)), [1]);
        assert_eq!(numbers(lines.next_message(&BTreeSet::new(), 0)), [5]);
        lines.acknowledge(7, 5);
        assert!(lines.is_empty() && lines.bytes == 0);
    }

    #[test]
    fn message_and_buffer_sizes_are_bounded() {
        let mut lines = LogBuffer::default();
        (0..1000).for_each(|n| lines.add(n, vec![line(1, 8 << 10)]));
        assert!(lines.bytes <= WAITING_BYTES_MAX + 1000 * cost(&line(1, LAST_LINE_BYTES_MAX)));
        let mut messages = 0;
        while let Some(message) = lines.next_message(&BTreeSet::new(), 0) {
            messages += 1;
            let bytes: usize = message.executions.iter().map(|batch| size_of_lines(&batch.lines)).sum();
            assert!(bytes <= MESSAGE_BYTES_MAX + cost(&line(1, 8 << 10)));
        }
        assert!(messages > 10, "{messages}");
    }
}
