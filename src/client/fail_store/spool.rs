//! The on-disk queue of the FailStore: waiting submissions, the next batch and its idempotency key, and dead
//! letters.
//!
//! Methods are synchronous and do no network I/O. A change that must be durable is synced before its method
//! returns.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;
use raftsman_connection::{FailStore, FailStoreError};
use raftsman_domain::Timestamp;
use raftsman_protocol::{RpcError, pb, truncate_utf8};

use super::record::{BatchMark, DeadJob, DeadSubmission, RecordKey, SavedSubmission};
use super::{DeadLetter, FailStoreStats};
use crate::batches::{BATCH_BYTES_MAX, BATCH_JOBS_MAX};

/// The maximum length of a dead letter's error message.
const MESSAGE_BYTES_MAX: usize = 256;

/// The reason why a submission could not be saved.
#[derive(Debug, thiserror::Error)]
pub(super) enum SpoolError {
    #[error(
        "the FailStore is full: it holds {jobs} jobs with {bytes} bytes, and the limits are \
         {jobs_max} jobs and {bytes_max} bytes"
    )]
    Full { jobs: usize, bytes: usize, jobs_max: usize, bytes_max: usize },
    #[error("FailStore error: {0}")]
    Store(#[from] FailStoreError),
}

#[derive(Debug)]
pub(super) struct Spool {
    path: PathBuf,
    store: FailStore,
    jobs_max: usize,
    bytes_max: usize,
    /// The number that the next submission gets.
    next: u64,
    waiting_jobs: usize,
    dead_letters: usize,
    /// The last submission of the marked batch, if there is one.
    marked: Option<u64>,
    /// This process wrote the mark, and no attempt under its key can have been applied.
    never_applied: bool,
    held: HeldGroups,
}

/// The node groups that got BUSY. While there are any, the submissions of other groups are sent one at a time.
#[derive(Debug, Default)]
struct HeldGroups {
    is_active: bool,
    groups: BTreeSet<String>,
    /// Every waiting submission below this number has a job of a held group.
    scanned: u64,
}

/// The next request to send.
#[derive(Clone, Debug)]
pub(super) struct PendingBatch {
    /// The number, save time and job count of each submission in the batch.
    submissions: Vec<(u64, u64, usize)>,
    pub(super) jobs: Vec<pb::Job>,
    /// The idempotency key. `None` until one is assigned for the first attempt.
    pub(super) key: Option<pb::Idempotency>,
    /// No earlier attempt can have been applied.
    pub(super) never_applied: bool,
    /// The number of the batch's last record.
    last_record: u64,
    /// It is one submission that overtakes held ones, and its key is stored in its own record.
    overtakes: bool,
}

impl PendingBatch {
    /// Returns the submission number and index of each job.
    pub(super) fn positions(&self) -> impl Iterator<Item = (u64, usize)> {
        self.submissions.iter().flat_map(|(number, _, jobs)| (0..*jobs).map(|index| (*number, index)))
    }
}

impl Spool {
    pub(super) fn open(directory: &Path, jobs_max: usize, bytes_max: usize) -> Result<Spool, FailStoreError> {
        // The spool enforces the limits itself, because a saved job must be able to become a dead letter when
        // the store is full.
        let store = FailStore::open(directory, usize::MAX)?;
        let mut spool = Spool {
            path: directory.to_owned(),
            store,
            jobs_max,
            bytes_max,
            next: 0,
            waiting_jobs: 0,
            dead_letters: 0,
            marked: None,
            never_applied: false,
            held: HeldGroups::default(),
        };
        for (number, record) in spool.store.live() {
            let record_key = RecordKey::decode(number);
            spool.next = spool.next.max(record_key.submission() + 1);
            match record_key {
                RecordKey::Submission(_) => {
                    spool.waiting_jobs += read::<SavedSubmission>(directory, number, record)?.jobs.len()
                }
                RecordKey::Mark(last) => spool.marked = Some(last),
                RecordKey::Dead(_) => {
                    spool.dead_letters += read::<DeadSubmission>(directory, number, record)?.jobs.len()
                }
            }
        }
        Ok(spool)
    }

    pub(super) fn stats(&self) -> FailStoreStats {
        let first = self
            .store
            .live()
            .next()
            .filter(|(number, _)| matches!(RecordKey::decode(*number), RecordKey::Submission(_)));
        let oldest = first.and_then(|(_, record)| SavedSubmission::decode(record.clone()).ok());
        FailStoreStats {
            waiting_jobs: self.waiting_jobs,
            dead_letters: self.dead_letters,
            bytes: self.store.bytes(),
            jobs_max: self.jobs_max,
            bytes_max: self.bytes_max,
            oldest_saved_at: oldest.map(|saved| Timestamp::from_millis(saved.saved_at)),
        }
    }

    /// Saves the jobs of one call, and returns each job's submission number and index. `tried` is the
    /// idempotency key of an earlier attempt that may have been applied.
    ///
    /// Without such a key, a new submission starts wherever the node group changes, so that one group can be
    /// held on its own. Jobs that use workflow fields are separated too, so that they can be rejected on their own.
    ///
    /// # Errors
    /// If the store is full, nothing is saved. After a disk error, the jobs may or may not be saved.
    pub(super) fn save(
        &mut self,
        jobs: Vec<pb::Job>,
        tried: Option<pb::Idempotency>,
        now: Timestamp,
    ) -> Result<Vec<(u64, usize)>, SpoolError> {
        // The number must not depend on the content, because two submissions can have the same task id.
        let first = self.next;
        let parts = jobs.chunk_by(|one, next| tried.is_some() || one.node_group == next.node_group);
        let (mut records, mut positions) = (Vec::<(u64, Bytes)>::new(), Vec::new());
        for (number, part) in (first..).zip(parts) {
            let saved =
                SavedSubmission { jobs: part.to_vec(), saved_at: now.as_millis(), tried: tried.clone() };
            records.push((RecordKey::Submission(number).number(), saved.encode_to_vec().into()));
            positions.extend((0..part.len()).map(|index| (number, index)));
        }
        let added: usize = records.iter().map(|(_, record)| record.len()).sum();
        let (jobs, bytes) = (self.waiting_jobs + self.dead_letters, self.store.bytes());
        if jobs + positions.len() > self.jobs_max || bytes + added > self.bytes_max {
            let (jobs_max, bytes_max) = (self.jobs_max, self.bytes_max);
            return Err(SpoolError::Full { jobs, bytes, jobs_max, bytes_max });
        }
        let numbers: Vec<u64> = records.iter().map(|(number, _)| *number).collect();
        if let Err(error) = self.store.put(records).and_then(|()| self.store.sync()) {
            // The caller gets an error, so the jobs should not be sent. This removal can fail too, which is
            // why the error reports an unknown outcome.
            let _ = self.store.remove(numbers);
            return Err(error.into());
        }
        self.next = self.next.max(first + numbers.len() as u64);
        self.waiting_jobs += positions.len();
        Ok(positions)
    }

    /// The next request: the oldest submissions or, while node groups are held, the oldest one of any other group.
    pub(super) fn next_request(&mut self) -> Result<Option<PendingBatch>, FailStoreError> {
        if !self.held.is_active {
            return self.oldest_batch();
        }
        for (number, record) in self.store.live_from(RecordKey::Submission(self.held.scanned).number()) {
            let submission = match RecordKey::decode(number) {
                RecordKey::Submission(submission) => submission,
                RecordKey::Mark(_) => continue,
                RecordKey::Dead(_) => break,
            };
            let SavedSubmission { jobs, saved_at, tried } = read(&self.path, number, record)?;
            let is_marked = self.marked.is_some_and(|last| submission <= last);
            if !is_marked && jobs.iter().all(|job| !self.held.groups.contains(&job.node_group)) {
                let (submissions, never_applied) =
                    (vec![(submission, saved_at, jobs.len())], tried.is_none());
                return Ok(Some(PendingBatch {
                    submissions,
                    jobs,
                    key: tried,
                    never_applied,
                    last_record: number,
                    overtakes: true,
                }));
            }
            // Later jobs of its other groups must not overtake it either.
            self.held.groups.extend(jobs.into_iter().map(|job| job.node_group));
            self.held.scanned = submission + 1;
        }
        self.held.scanned = self.next;
        Ok(None)
    }

    /// Handles BUSY for `batch`: its node group is held until [`Spool::release`]. If the batch has several
    /// groups, each is first retried on its own.
    pub(super) fn hold(&mut self, batch: &PendingBatch) -> Result<(), FailStoreError> {
        self.held.is_active = true;
        if batch.submissions.len() == 1
            || batch.jobs.windows(2).all(|two| two[0].node_group == two[1].node_group)
        {
            self.held.groups.extend(batch.jobs.iter().map(|job| job.node_group.clone()));
        }
        // Drop the idempotency key of a batch that was never applied: it would fall out of the deduplication
        // window while other groups are sent.
        if batch.never_applied { self.drop_key(batch) } else { Ok(()) }
    }

    pub(super) fn release(&mut self) {
        self.held = HeldGroups::default();
    }

    /// The held node groups, if no submission of another group waits.
    pub(super) fn only_held(&self) -> Option<&BTreeSet<String>> {
        (self.held.is_active && self.held.scanned >= self.next).then_some(&self.held.groups)
    }

    /// Removes the key of `batch`. No attempt under that key may have been applied.
    pub(super) fn drop_key(&mut self, batch: &PendingBatch) -> Result<(), FailStoreError> {
        if batch.overtakes { self.put_key(batch, None) } else { self.unmark() }
    }

    /// Rewrites the record of a batch that overtakes held submissions.
    fn put_key(
        &mut self,
        batch: &PendingBatch,
        tried: Option<pb::Idempotency>,
    ) -> Result<(), FailStoreError> {
        let saved_at = batch.submissions.first().map_or(0, |(_, saved_at, _)| *saved_at);
        let saved = SavedSubmission { jobs: batch.jobs.clone(), saved_at, tried };
        self.store.put(vec![(batch.last_record, saved.encode_to_vec().into())])?;
        self.store.sync()
    }

    /// Returns the oldest batch. A batch that already has a key is returned unchanged. Other submissions are
    /// combined in order, up to the batch limits.
    pub(super) fn oldest_batch(&self) -> Result<Option<PendingBatch>, FailStoreError> {
        let mut batch = PendingBatch {
            submissions: Vec::new(),
            jobs: Vec::new(),
            key: None,
            never_applied: true,
            last_record: 0,
            overtakes: false,
        };
        let mut bytes = 0;
        for (number, record) in self.store.live() {
            let RecordKey::Submission(submission) = RecordKey::decode(number) else {
                if let (RecordKey::Mark(_), Some(_)) = (RecordKey::decode(number), self.marked) {
                    batch.key = read::<BatchMark>(&self.path, number, record)?.key;
                    (batch.never_applied, batch.last_record) = (self.never_applied, number);
                }
                break;
            };
            let saved = read::<SavedSubmission>(&self.path, number, record)?;
            let full = batch.jobs.len() + saved.jobs.len() > BATCH_JOBS_MAX
                || bytes + record.len() > BATCH_BYTES_MAX;
            let ends = saved.tried.is_some() || full;
            if self.marked.is_none() && ends && !batch.jobs.is_empty() {
                break;
            }
            bytes += record.len();
            batch.last_record = number;
            batch.submissions.push((submission, saved.saved_at, saved.jobs.len()));
            batch.jobs.extend(saved.jobs);
            if let Some(key) = saved.tried {
                (batch.key, batch.never_applied) = (Some(key), false);
                break;
            }
        }
        Ok((!batch.jobs.is_empty()).then_some(batch))
    }

    /// Durably assigns `key` to `batch`. The batch may be sent once this returns.
    pub(super) fn mark(
        &mut self,
        batch: &mut PendingBatch,
        key: pb::Idempotency,
    ) -> Result<(), FailStoreError> {
        if batch.overtakes {
            self.put_key(batch, Some(key.clone()))?;
            batch.key = Some(key);
            return Ok(());
        }
        let Some((last, ..)) = batch.submissions.last().copied() else { return Ok(()) };
        let record_key = RecordKey::Mark(last).number();
        self.store.put(vec![(record_key, BatchMark { key: Some(key.clone()) }.encode_to_vec().into())])?;
        self.store.sync()?;
        (self.marked, self.never_applied) = (Some(last), true);
        (batch.key, batch.never_applied, batch.last_record) = (Some(key), true, record_key);
        Ok(())
    }

    /// Removes the mark, so that the batch gets a new key. No attempt under the old key may have been
    /// applied.
    pub(super) fn unmark(&mut self) -> Result<(), FailStoreError> {
        let Some(last) = self.marked.take() else { return Ok(()) };
        self.store.remove([RecordKey::Mark(last).number()])
    }

    /// Records that the current batch was sent and that its outcome is unknown.
    pub(super) fn set_outcome_unknown(&mut self) {
        self.never_applied = false;
    }

    /// Completes `batch`: the jobs in `rejected` become dead letters, and its submissions are removed.
    pub(super) fn settle(
        &mut self,
        batch: &PendingBatch,
        rejected: &BTreeMap<usize, RpcError>,
        maybe_done: bool,
        now: Timestamp,
    ) -> Result<Vec<DeadLetter>, FailStoreError> {
        let (mut records, mut letters) = (Vec::new(), Vec::new());
        let mut at = 0;
        for (submission, saved_at, count) in &batch.submissions {
            let jobs: Vec<DeadJob> = (0..*count)
                .filter_map(|index| dead_job(batch, at + index, index, rejected, maybe_done))
                .collect();
            at += count;
            if !jobs.is_empty() {
                let dead = DeadSubmission { jobs, saved_at: *saved_at, died_at: now.as_millis() };
                letters.extend(DeadLetter::from_record(*submission, &dead));
                records.push((RecordKey::Dead(*submission).number(), dead.encode_to_vec().into()));
            }
        }
        // Write the dead letters first. After a crash between the two steps, the submission is resent and
        // produces the same dead letters.
        if !records.is_empty() {
            self.store.put(records)?;
        }
        match batch.overtakes {
            true => self.store.remove([batch.last_record])?,
            false => self.store.remove_through(batch.last_record)?,
        }
        self.store.sync()?;
        self.waiting_jobs -= batch.jobs.len();
        self.dead_letters += letters.len();
        if !batch.overtakes {
            (self.marked, self.never_applied) = (None, false);
        }
        Ok(letters)
    }

    pub(super) fn dead_letters(&self) -> Result<Vec<DeadLetter>, FailStoreError> {
        let records = self.store.live_from(RecordKey::Dead(0).number());
        letters(&self.path, records)
    }

    /// Queues a dead letter as a new submission, and returns whether it existed.
    pub(super) fn resend(&mut self, letter: &DeadLetter, now: Timestamp) -> Result<bool, SpoolError> {
        if !self.dead_letters()?.contains(letter) {
            return Ok(false);
        }
        self.save(vec![letter.job.clone()], None, now)?;
        Ok(self.discard(letter)?)
    }

    /// Deletes a dead letter, and returns whether it existed.
    pub(super) fn discard(&mut self, letter: &DeadLetter) -> Result<bool, FailStoreError> {
        let record_key = RecordKey::Dead(letter.submission).number();
        let Some(record) = self.store.get(record_key).cloned() else { return Ok(false) };
        let mut dead = read::<DeadSubmission>(&self.path, record_key, &record)?;
        let before = dead.jobs.len();
        dead.jobs.retain(|job| job.index != letter.index);
        let removed = before - dead.jobs.len();
        match dead.jobs.is_empty() {
            true => self.store.remove([record_key])?,
            false => self.store.put(vec![(record_key, dead.encode_to_vec().into())])?,
        }
        self.store.sync()?;
        self.dead_letters -= removed;
        Ok(removed > 0)
    }
}

fn dead_job(
    batch: &PendingBatch,
    at: usize,
    index: usize,
    rejected: &BTreeMap<usize, RpcError>,
    maybe_done: bool,
) -> Option<DeadJob> {
    let rpc_error = rejected.get(&at)?;
    Some(DeadJob {
        index: u32::try_from(index).expect("a submission has at most 10,000 jobs"),
        job: Some(batch.jobs[at].clone()),
        reason: rpc_error.reason.as_str().into(),
        message: truncate_utf8(rpc_error.message.clone(), MESSAGE_BYTES_MAX),
        maybe_done,
    })
}

/// Reads the waiting jobs and dead letters in `directory` without locking or modifying the store.
pub(super) fn read_contents(
    directory: &Path,
) -> Result<(Vec<super::SavedJob>, Vec<DeadLetter>), FailStoreError> {
    let records = FailStore::read_records(directory)?;
    let mut waiting = Vec::new();
    let marked = records.keys().any(|number| matches!(RecordKey::decode(*number), RecordKey::Mark(_)));
    let mut before_mark = marked;
    for (number, record) in &records {
        match RecordKey::decode(*number) {
            RecordKey::Submission(submission) => {
                let saved = read::<SavedSubmission>(directory, *number, record)?;
                let tried = before_mark || saved.tried.is_some();
                waiting.extend(super::SavedJob::from_record(submission, saved, tried));
            }
            RecordKey::Mark(_) => before_mark = false,
            RecordKey::Dead(_) => break,
        }
    }
    let dead = records.range(RecordKey::Dead(0).number()..).map(|(number, record)| (*number, record));
    Ok((waiting, letters(directory, dead)?))
}

fn letters<'a>(
    directory: &Path,
    records: impl Iterator<Item = (u64, &'a Bytes)>,
) -> Result<Vec<DeadLetter>, FailStoreError> {
    let mut letters = Vec::new();
    for (number, record) in records {
        let dead = read::<DeadSubmission>(directory, number, record)?;
        letters.extend(DeadLetter::from_record(RecordKey::decode(number).submission(), &dead));
    }
    Ok(letters)
}

/// Decodes a record. Its checksum is valid, so a decoding error means that another version wrote it.
fn read<M: Message + Default>(directory: &Path, number: u64, record: &Bytes) -> Result<M, FailStoreError> {
    M::decode(record.clone()).map_err(|_| FailStoreError::Foreign { path: directory.to_owned(), number })
}

#[cfg(test)]
mod tests;
