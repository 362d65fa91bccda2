//! Rebuilds the in-memory indexes from the rows on disk when the state machine is opened.
//!
//! Ten million runs may be waiting, nearly all of them the first run of their job. Those rows are not fully
//! decoded: only the indexed fields are read, and their set is built in bulk. A run with an extension block, such
//! as a child, may belong to further indexes, so it is always decoded in full.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::mpsc::{self, SyncSender};

use bytes::Bytes;
use raftsman_domain::{JobId, NodeGroup, Position, RunId};

use super::base_store::{BaseError, BaseStore};
use super::row_reader::Rows;
use super::schedule_signs::ScheduleSigns;
use super::state::{decode, read_key};
use crate::index::active::Indexes;
use crate::index::waiting::FirstRun;
use crate::schema::codec;
use crate::schema::key::Key;
use crate::schema::row::{ActiveState, Row};

/// The number of rows in a batch that a reader thread sends, and the number of batches that may be queued.
const READ_ROWS: usize = 1024;
const READ_AHEAD: usize = 16;
/// The number of job rows that are read together. Each may hold a payload of 1 MiB.
const JOB_ROWS: usize = 64;

type RowBatch = Vec<(Key, Row)>;
/// The waiting first runs of each node group.
type FirstRuns = BTreeMap<NodeGroup, Vec<FirstRun>>;

/// Builds the indexes from the rows on disk, which reflect the log entries up to `last`.
pub(crate) fn indexes(base: &dyn BaseStore, last: u64) -> Result<Indexes, BaseError> {
    let mut indexes = Indexes::default();
    std::thread::scope(|scope| {
        let (sender, rows) = mpsc::sync_channel(READ_AHEAD);
        let readers = Key::indexed_halves(last).map(|ranges| {
            let reader = Reader::new(sender.clone());
            scope.spawn(move || reader.read(base, ranges))
        });
        drop(sender);
        for (key, row) in rows.into_iter().flatten() {
            indexes.update(&key, None, Some(&row));
        }
        let mut first_runs = FirstRuns::new();
        for reader in readers {
            for (group, runs) in reader.join().expect("a reader thread does not panic")? {
                first_runs.entry(group).or_default().extend(runs);
            }
        }
        first_runs.into_iter().for_each(|(group, runs)| indexes.insert_first_runs(&group, runs));
        Ok(indexes)
    })
}

/// Reads the plan and the job row of every active schedule, and all run summaries.
pub(crate) fn schedule_signs(rows: &Rows<'_>) -> Result<ScheduleSigns, BaseError> {
    let (mut signs, mut jobs) = (ScheduleSigns::default(), Vec::new());
    for table in [Key::Periodic, Key::RunSummary] {
        for row in rows.scan(Bound::Included(&table(JobId(Position::MIN))), &table(JobId(Position::MAX))) {
            let (key, row) = row?;
            signs.update(&key, Some(&row));
            if let Key::Periodic(job) = key {
                jobs.push(job);
            }
        }
    }
    for batch in jobs.chunks(JOB_ROWS) {
        let keys = Vec::from_iter(batch.iter().copied().map(Key::Job));
        keys.iter().zip(rows.get_many(&keys)?).for_each(|(key, row)| signs.update(key, row.as_ref()));
    }
    Ok(signs)
}

/// Reads a part of the rows on its own thread.
struct Reader {
    first_runs: FirstRuns,
    others: RowBatch,
    sender: SyncSender<RowBatch>,
}

impl Reader {
    fn new(sender: SyncSender<RowBatch>) -> Reader {
        Reader { first_runs: FirstRuns::new(), others: Vec::new(), sender }
    }

    fn read(mut self, base: &dyn BaseStore, ranges: Vec<(Key, Key)>) -> Result<FirstRuns, BaseError> {
        for (from, to) in ranges {
            base.for_each(&from.to_bytes(), &to.to_bytes(), &mut |key, row| self.row(key, row))?;
        }
        self.send_others();
        // Sort in parallel with the other reader. Merging two sorted halves is fast.
        self.first_runs.values_mut().for_each(|runs| runs.sort_unstable());
        Ok(self.first_runs)
    }

    fn row(&mut self, key: &[u8], bytes: &[u8]) -> Result<(), BaseError> {
        let key = read_key(key)?;
        if let Key::Active(RunId { job, number: 0 }) = key
            && !codec::has_extensions(bytes)
            && let Ok((group, priority, ActiveState::Waiting { until })) = codec::decode_active_head(bytes)
        {
            self.first_runs.entry(group).or_default().push((until, priority, job));
            return Ok(());
        }
        let row = decode(&key, Bytes::copy_from_slice(bytes))?;
        self.others.push((key, row));
        if self.others.len() == READ_ROWS {
            self.send_others();
        }
        Ok(())
    }

    fn send_others(&mut self) {
        let others = std::mem::take(&mut self.others);
        self.sender.send(others).expect("the receiver lives until all readers have finished");
    }
}
