//! One simulated JobTracker's tables: a state machine on an in-memory disk that can lag, flush, crash and
//! replay.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_jobtracker::leader::MachineLock;
use raftsman_state_machine::{BaseError, BaseStore, RawRow, StateMachine, WriteBuffer};

/// The flushed rows. Each write buffer is written as one batch, so a crash never leaves a partial one.
#[derive(Debug, Default)]
pub(super) struct Disk(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl Disk {
    fn write(&self, buffer: &WriteBuffer) {
        let mut rows = self.0.lock();
        buffer.deleted_ranges().for_each(|(from, to)| rows.retain(|key, _| !(&from..&to).contains(&key)));
        for (key, row) in buffer.encoded() {
            match row {
                Some(row) => rows.insert(key, row.to_vec()),
                None => rows.remove(&key),
            };
        }
    }

    fn copy(&self) -> Disk {
        Disk(Mutex::new(self.0.lock().clone()))
    }
}

impl BaseStore for Disk {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(self.0.lock().get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        let rows = self.0.lock();
        let range = rows.range(from.to_vec()..to.to_vec());
        Ok(range.take(limit).map(|(key, row)| (key.clone(), row.clone())).collect())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        let rows = self.0.lock();
        let range = rows.range(from.to_vec()..to.to_vec()).rev();
        Ok(range.take(limit).map(|(key, row)| (key.clone(), row.clone())).collect())
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

pub(super) fn open_machine(disk: Arc<Disk>) -> StateMachine {
    raftsman_state_machine::use_small_thresholds();
    StateMachine::open(disk).expect("a disk in memory does not fail")
}

#[derive(Debug)]
pub(super) struct Replica {
    /// The leader shares the state machine of its node, as in a JobTracker.
    pub(super) machine: Arc<MachineLock>,
    disk: Arc<Disk>,
    /// The sealed write buffers that wait to be flushed, oldest first.
    sealed: VecDeque<Arc<WriteBuffer>>,
    pub(super) up: bool,
}

impl Replica {
    pub(super) fn new() -> Replica {
        Replica::on(Disk::default())
    }

    fn on(disk: Disk) -> Replica {
        let disk = Arc::new(disk);
        let machine = Arc::new(MachineLock::new(open_machine(Arc::clone(&disk))));
        Replica { machine, disk, sealed: VecDeque::new(), up: true }
    }

    /// Seals the current write buffer. As in the real store, at most two wait for a flush.
    pub(super) fn seal(&mut self) {
        if self.sealed.len() < 2 {
            self.sealed.extend(self.machine.write().seal());
        }
    }

    pub(super) fn flush(&mut self) {
        if let Some(buffer) = self.sealed.pop_front() {
            self.disk.write(&buffer);
            self.machine.write().flushed(&buffer);
        }
    }

    /// Crashes the process. Unflushed changes are lost and will be replayed from the log.
    pub(super) fn crash(&mut self) {
        self.sealed.clear();
        *self.machine.write() = open_machine(Arc::clone(&self.disk));
        self.up = false;
    }

    /// Returns a new replica with this one's state, as if a snapshot were installed.
    pub(super) fn snapshot(&mut self) -> Replica {
        self.seal();
        while !self.sealed.is_empty() {
            self.flush();
        }
        self.seal();
        self.flush();
        Replica::on(self.disk.copy())
    }
}
