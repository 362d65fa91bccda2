//! An in-memory cache of the newest log entries, in decoded form.
//!
//! Replication to each follower and `apply` read every entry shortly after it is appended. The cache spares
//! them the disk read and the decoding.

use std::collections::VecDeque;

use raftsman_domain::JobSpec;
use raftsman_state_machine::{Command, Envelope};

use super::super::types::{Entry, Payload};

/// What a decoded job takes besides its own struct and its encoded bytes: the allocations of its names.
const JOB_ALLOCATIONS_BYTES: usize = 160;

/// A contiguous suffix of the log with a limit on its memory.
#[derive(Debug)]
pub(super) struct TailCache {
    entries: VecDeque<CachedEntry>,
    bytes: usize,
    bytes_max: usize,
}

#[derive(Debug)]
struct CachedEntry {
    entry: Entry,
    encoded_bytes: usize,
    /// See [`memory_bytes`].
    bytes: usize,
}

impl TailCache {
    pub(super) fn new(bytes_max: usize) -> TailCache {
        TailCache { entries: VecDeque::new(), bytes: 0, bytes_max }
    }

    /// Returns the index of the oldest cached entry.
    pub(super) fn first(&self) -> Option<u64> {
        self.entries.front().map(|cached| cached.entry.log_id.index)
    }

    /// Evicts the oldest entries until `bytes` more fit. If `bytes` exceeds the limit, the cache is emptied.
    pub(super) fn make_room(&mut self, bytes: usize) {
        while self.bytes + bytes > self.bytes_max && self.pop_front() {}
    }

    /// Appends the next entry.
    pub(super) fn push(&mut self, entry: Entry, encoded_bytes: usize) {
        let bytes = memory_bytes(&entry, encoded_bytes);
        self.bytes += bytes;
        self.entries.push_back(CachedEntry { entry, encoded_bytes, bytes });
    }

    /// Removes the entries after `last`.
    pub(super) fn truncate(&mut self, last: Option<u64>) {
        while self.entries.back().is_some_and(|cached| Some(cached.entry.log_id.index) > last) {
            let dropped = self.entries.pop_back().expect("the loop condition found a last entry");
            self.bytes -= dropped.bytes;
        }
    }

    /// Removes the entries through `index`.
    pub(super) fn purge(&mut self, index: u64) {
        while self.first().is_some_and(|first| first <= index) {
            self.pop_front();
        }
    }

    /// Returns the cached entries in `from..to`, up to `bytes_max` encoded bytes but at least one entry.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> Vec<Entry> {
        let Some(first) = self.first() else { return Vec::new() };
        let skip = usize::try_from(from.saturating_sub(first)).unwrap_or(usize::MAX);
        let mut bytes = 0;
        self.entries
            .iter()
            .skip(skip)
            .take_while(|cached| {
                let fits = bytes == 0 || bytes + cached.encoded_bytes <= bytes_max;
                bytes += cached.encoded_bytes;
                fits && cached.entry.log_id.index < to
            })
            .map(|cached| cached.entry.clone())
            .collect()
    }

    fn pop_front(&mut self) -> bool {
        let dropped = self.entries.pop_front();
        self.bytes -= dropped.as_ref().map_or(0, |cached| cached.bytes);
        dropped.is_some()
    }
}

/// Estimates the memory of an entry, which has both its encoded and its decoded form. A small job is ten times larger when decoded.
pub(super) fn memory_bytes(entry: &Entry, encoded_bytes: usize) -> usize {
    let Payload::Normal(proposal) = &entry.payload else { return encoded_bytes };
    let items = |envelope: &Envelope| match &envelope.command {
        Command::Submit(submit) => submit.jobs.len() * (size_of::<JobSpec>() + JOB_ALLOCATIONS_BYTES),
        Command::Complete(complete) => size_of_val(complete.results.as_slice()),
        _ => 0,
    };
    encoded_bytes
        + proposal.entry().commands.iter().map(|it| size_of::<Envelope>() + items(it)).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::super::super::types::log_id;
    use super::*;

    fn tail(indexes: std::ops::Range<u64>, bytes_max: usize) -> TailCache {
        let mut tail = TailCache::new(bytes_max);
        for index in indexes {
            tail.make_room(10);
            tail.push(Entry { log_id: log_id(1, index), payload: Payload::Blank }, 10);
        }
        tail
    }

    fn read(tail: &TailCache, from: u64, to: u64, bytes_max: usize) -> Vec<u64> {
        tail.read(from, to, bytes_max).iter().map(|entry| entry.log_id.index).collect()
    }

    #[test]
    fn oldest_entries_are_evicted_first_and_reads_are_bounded() {
        let mut tail = tail(0..10, 55);
        assert_eq!(tail.first(), Some(5));
        assert_eq!(read(&tail, 6, 9, 1000), [6, 7, 8]);
        assert_eq!(read(&tail, 6, 9, 20), [6, 7]);
        assert_eq!(read(&tail, 6, 9, 1), [6], "a read must return at least one entry");
        tail.truncate(Some(7));
        tail.purge(5);
        assert_eq!(read(&tail, 0, 100, 1000), [6, 7]);
        tail.truncate(None);
        assert_eq!((tail.first(), tail.bytes), (None, 0));
        tail.make_room(100);
        assert_eq!(tail.bytes, 0, "an oversized batch must evict all other entries");
    }
}
