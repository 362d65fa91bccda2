//! The on-disk queue of the FailStore: waiting submissions, the next batch and its idempotency key, and dead
//! letters.
//!
//! Methods are synchronous and do no network I/O. A change that must be durable is synced before its method
//! returns.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;

use super::record::{Dead, DeadJob, Kept, Mark, Place};
use super::{DeadLetter, FailStoreStats};
use crate::client::batches::{BATCH_BYTES_MAX, BATCH_JOBS_MAX};
use crate::domain::Timestamp;
use crate::link::{FailStore, FailStoreError};
use crate::planted::{self, Bug};
use crate::wire::{Fault, cut, pb};

/// The maximum length of a dead letter's error message.
const MESSAGE_BYTES_MAX: usize = 256;

/// The reason why a submission could not be saved.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShelfError {
    #[error(
        "the FailStore is full: it holds {jobs} jobs with {bytes} bytes, and the limits are \
         {jobs_max} jobs and {bytes_max} bytes"
    )]
    Full { jobs: usize, bytes: usize, jobs_max: usize, bytes_max: usize },
    #[error("FailStore error: {0}")]
    Store(#[from] FailStoreError),
}

#[derive(Debug)]
pub(super) struct Shelf {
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
    certain: bool,
    held: Held,
}

/// The node groups that got BUSY. While there are any, the submissions of other groups are sent one at a time.
#[derive(Debug, Default)]
struct Held {
    is_active: bool,
    groups: BTreeSet<String>,
    /// Every waiting submission below this number has a job of a held group.
    scanned: u64,
}

/// The next request to send.
#[derive(Clone, Debug)]
pub(super) struct Head {
    /// The number, save time and job count of each submission in the batch.
    submissions: Vec<(u64, u64, usize)>,
    pub(super) jobs: Vec<pb::Job>,
    /// The idempotency key. `None` until one is assigned for the first attempt.
    pub(super) key: Option<pb::Idempotency>,
    /// No earlier attempt can have been applied.
    pub(super) certain: bool,
    /// The number of the batch's last record.
    through: u64,
    /// It is one submission that overtakes held ones, and its key is stored in its own record.
    overtakes: bool,
}

impl Head {
    /// Returns the submission number and index of each job.
    pub(super) fn places(&self) -> impl Iterator<Item = (u64, usize)> {
        self.submissions.iter().flat_map(|(number, _, jobs)| (0..*jobs).map(|index| (*number, index)))
    }
}

impl Shelf {
    pub(super) fn open(directory: &Path, jobs_max: usize, bytes_max: usize) -> Result<Shelf, FailStoreError> {
        // The spool enforces the limits itself, because a saved job must be able to become a dead letter when
        // the store is full.
        let store = FailStore::open(directory, usize::MAX)?;
        let mut shelf = Shelf {
            path: directory.to_owned(),
            store,
            jobs_max,
            bytes_max,
            next: 0,
            waiting_jobs: 0,
            dead_letters: 0,
            marked: None,
            certain: false,
            held: Held::default(),
        };
        for (number, record) in shelf.store.live() {
            let place = Place::of(number);
            shelf.next = shelf.next.max(place.submission() + 1);
            match place {
                Place::Kept(_) => shelf.waiting_jobs += read::<Kept>(directory, number, record)?.jobs.len(),
                Place::Mark(last) => shelf.marked = Some(last),
                Place::Dead(_) => shelf.dead_letters += read::<Dead>(directory, number, record)?.jobs.len(),
            }
        }
        Ok(shelf)
    }

    pub(super) fn stats(&self) -> FailStoreStats {
        let first =
            self.store.live().next().filter(|(number, _)| matches!(Place::of(*number), Place::Kept(_)));
        let oldest = first.and_then(|(_, record)| Kept::decode(record.clone()).ok());
        FailStoreStats {
            waiting_jobs: self.waiting_jobs,
            dead_letters: self.dead_letters,
            bytes: self.store.bytes(),
            jobs_max: self.jobs_max,
            bytes_max: self.bytes_max,
            oldest_saved_at: oldest.map(|kept| Timestamp::from_millis(kept.saved_at)),
        }
    }

    /// Saves the jobs of one call, and returns each job's submission number and index. `tried` is the
    /// idempotency key of an earlier attempt that may have been applied.
    ///
    /// Without such a key, a new submission starts wherever the node group changes, so that one group can be
    /// held on its own.
    ///
    /// # Errors
    /// If the store is full, nothing is saved. After a disk error, the jobs may or may not be saved.
    pub(super) fn keep(
        &mut self,
        jobs: Vec<pb::Job>,
        tried: Option<pb::Idempotency>,
        now: Timestamp,
    ) -> Result<Vec<(u64, usize)>, ShelfError> {
        let first = numbered(self.next, &jobs);
        let parts = jobs.chunk_by(|one, next| tried.is_some() || one.node_group == next.node_group);
        let (mut records, mut places) = (Vec::<(u64, Bytes)>::new(), Vec::new());
        for (number, part) in (first..).zip(parts) {
            let kept = Kept { jobs: part.to_vec(), saved_at: now.as_millis(), tried: tried.clone() };
            records.push((Place::Kept(number).number(), kept.encode_to_vec().into()));
            places.extend((0..part.len()).map(|index| (number, index)));
        }
        let added: usize = records.iter().map(|(_, record)| record.len()).sum();
        let (jobs, bytes) = (self.waiting_jobs + self.dead_letters, self.store.bytes());
        if jobs + places.len() > self.jobs_max || bytes + added > self.bytes_max {
            let (jobs_max, bytes_max) = (self.jobs_max, self.bytes_max);
            return Err(ShelfError::Full { jobs, bytes, jobs_max, bytes_max });
        }
        let numbers: Vec<u64> = records.iter().map(|(number, _)| *number).collect();
        if let Err(error) = self.store.put(records).and_then(|()| self.store.sync()) {
            // The caller gets an error, so the jobs should not be sent. This removal can fail too, which is
            // why the error reports an unknown outcome.
            let _ = self.store.forget(numbers);
            return Err(error.into());
        }
        self.next = self.next.max(first + numbers.len() as u64);
        self.waiting_jobs += places.len();
        Ok(places)
    }

    /// The next request: the oldest submissions or, while node groups are held, the oldest one of any other group.
    pub(super) fn next_request(&mut self) -> Result<Option<Head>, FailStoreError> {
        if !self.held.is_active {
            return self.head();
        }
        for (number, record) in self.store.live_from(Place::Kept(self.held.scanned).number()) {
            let submission = match Place::of(number) {
                Place::Kept(submission) => submission,
                Place::Mark(_) => continue,
                Place::Dead(_) => break,
            };
            let Kept { jobs, saved_at, tried } = read(&self.path, number, record)?;
            let is_marked = self.marked.is_some_and(|last| submission <= last);
            if !is_marked && jobs.iter().all(|job| !self.held.groups.contains(&job.node_group)) {
                let (submissions, certain) = (vec![(submission, saved_at, jobs.len())], tried.is_none());
                return Ok(Some(Head {
                    submissions,
                    jobs,
                    key: tried,
                    certain,
                    through: number,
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
    pub(super) fn hold(&mut self, head: &Head) -> Result<(), FailStoreError> {
        self.held.is_active = true;
        if head.submissions.len() == 1
            || head.jobs.windows(2).all(|two| two[0].node_group == two[1].node_group)
        {
            self.held.groups.extend(head.jobs.iter().map(|job| job.node_group.clone()));
        }
        // The key would leave the session's window while other groups are sent.
        if head.certain { self.drop_key(head) } else { Ok(()) }
    }

    pub(super) fn release(&mut self) {
        self.held = Held::default();
    }

    /// The held node groups, if no submission of another group waits.
    pub(super) fn only_held(&self) -> Option<&BTreeSet<String>> {
        (self.held.is_active && self.held.scanned >= self.next).then_some(&self.held.groups)
    }

    /// Removes the key of `batch`. No attempt under that key may have been applied.
    pub(super) fn drop_key(&mut self, head: &Head) -> Result<(), FailStoreError> {
        if head.overtakes { self.put_key(head, None) } else { self.unmark() }
    }

    /// Rewrites the record of a batch that overtakes held submissions.
    fn put_key(&mut self, head: &Head, tried: Option<pb::Idempotency>) -> Result<(), FailStoreError> {
        let saved_at = head.submissions.first().map_or(0, |(_, saved_at, _)| *saved_at);
        let kept = Kept { jobs: head.jobs.clone(), saved_at, tried };
        self.store.put(vec![(head.through, kept.encode_to_vec().into())])?;
        self.store.sync()
    }

    /// Returns the oldest batch. A batch that already has a key is returned unchanged. Other submissions are
    /// combined in order, up to the batch limits.
    pub(super) fn head(&self) -> Result<Option<Head>, FailStoreError> {
        let mut head = Head {
            submissions: Vec::new(),
            jobs: Vec::new(),
            key: None,
            certain: true,
            through: 0,
            overtakes: false,
        };
        let mut bytes = 0;
        for (number, record) in self.store.live() {
            let Place::Kept(submission) = Place::of(number) else {
                if let (Place::Mark(_), Some(_)) = (Place::of(number), self.marked) {
                    head.key = read::<Mark>(&self.path, number, record)?.key;
                    (head.certain, head.through) = (self.certain, number);
                }
                break;
            };
            let kept = read::<Kept>(&self.path, number, record)?;
            let full =
                head.jobs.len() + kept.jobs.len() > BATCH_JOBS_MAX || bytes + record.len() > BATCH_BYTES_MAX;
            let ends = kept.tried.is_some() || full;
            if self.marked.is_none() && ends && !head.jobs.is_empty() {
                break;
            }
            bytes += record.len();
            head.through = number;
            head.submissions.push((submission, kept.saved_at, kept.jobs.len()));
            head.jobs.extend(kept.jobs);
            if let Some(key) = kept.tried {
                (head.key, head.certain) = (Some(key), false);
                break;
            }
        }
        Ok((!head.jobs.is_empty()).then_some(head))
    }

    /// Durably assigns `key` to `batch`. The batch may be sent once this returns.
    pub(super) fn mark(&mut self, head: &mut Head, key: pb::Idempotency) -> Result<(), FailStoreError> {
        if head.overtakes {
            self.put_key(head, Some(key.clone()))?;
            head.key = Some(key);
            return Ok(());
        }
        let Some((last, ..)) = head.submissions.last().copied() else { return Ok(()) };
        let place = Place::Mark(last).number();
        self.store.put(vec![(place, Mark { key: Some(key.clone()) }.encode_to_vec().into())])?;
        self.store.sync()?;
        (self.marked, self.certain) = (Some(last), true);
        (head.key, head.certain, head.through) = (Some(key), true, place);
        Ok(())
    }

    /// Removes the mark, so that the batch gets a new key. No attempt under the old key may have been
    /// applied.
    pub(super) fn unmark(&mut self) -> Result<(), FailStoreError> {
        let Some(last) = self.marked.take() else { return Ok(()) };
        self.store.forget([Place::Mark(last).number()])
    }

    /// Records that the current batch was sent and that its outcome is unknown.
    pub(super) fn left(&mut self) {
        self.certain = false;
    }

    /// Completes `batch`: the jobs in `rejected` become dead letters, and its submissions are removed.
    pub(super) fn settle(
        &mut self,
        head: &Head,
        refused: &BTreeMap<usize, Fault>,
        maybe_done: bool,
        now: Timestamp,
    ) -> Result<Vec<DeadLetter>, FailStoreError> {
        let (mut records, mut letters) = (Vec::new(), Vec::new());
        let mut at = 0;
        for (submission, saved_at, count) in &head.submissions {
            let jobs: Vec<DeadJob> = (0..*count)
                .filter_map(|index| dead_job(head, at + index, index, refused, maybe_done))
                .collect();
            at += count;
            if !jobs.is_empty() {
                let dead = Dead { jobs, saved_at: *saved_at, died_at: now.as_millis() };
                letters.extend(DeadLetter::all_of(*submission, &dead));
                records.push((Place::Dead(*submission).number(), dead.encode_to_vec().into()));
            }
        }
        // Write the dead letters first. After a crash between the two steps, the submission is resent and
        // produces the same dead letters.
        if !records.is_empty() {
            self.store.put(records)?;
        }
        match head.overtakes {
            true => self.store.forget([head.through])?,
            false => self.store.forget_through(head.through)?,
        }
        self.store.sync()?;
        self.waiting_jobs -= head.jobs.len();
        self.dead_letters += letters.len();
        if !head.overtakes {
            (self.marked, self.certain) = (None, false);
        }
        Ok(letters)
    }

    pub(super) fn dead_letters(&self) -> Result<Vec<DeadLetter>, FailStoreError> {
        let records = self.store.live_from(Place::Dead(0).number());
        letters(&self.path, records)
    }

    /// Queues a dead letter as a new submission, and returns whether it existed.
    pub(super) fn resend(&mut self, letter: &DeadLetter, now: Timestamp) -> Result<bool, ShelfError> {
        if !self.dead_letters()?.contains(letter) {
            return Ok(false);
        }
        self.keep(vec![letter.job.clone()], None, now)?;
        Ok(self.discard(letter)?)
    }

    /// Deletes a dead letter, and returns whether it existed.
    pub(super) fn discard(&mut self, letter: &DeadLetter) -> Result<bool, FailStoreError> {
        let place = Place::Dead(letter.submission).number();
        let Some(record) = self.store.get(place).cloned() else { return Ok(false) };
        let mut dead = read::<Dead>(&self.path, place, &record)?;
        let before = dead.jobs.len();
        dead.jobs.retain(|job| job.index != letter.index);
        let gone = before - dead.jobs.len();
        match dead.jobs.is_empty() {
            true => self.store.forget([place])?,
            false => self.store.put(vec![(place, dead.encode_to_vec().into())])?,
        }
        self.store.sync()?;
        self.dead_letters -= gone;
        Ok(gone > 0)
    }
}

fn dead_job(
    head: &Head,
    at: usize,
    index: usize,
    refused: &BTreeMap<usize, Fault>,
    maybe_done: bool,
) -> Option<DeadJob> {
    let fault = refused.get(&at)?;
    Some(DeadJob {
        index: u32::try_from(index).expect("a submission has at most 10,000 jobs"),
        job: Some(head.jobs[at].clone()),
        reason: fault.reason.as_str().into(),
        message: cut(fault.message.clone(), MESSAGE_BYTES_MAX),
        maybe_done,
    })
}

/// Returns the number of a new submission. It must not be derived from the content, because two submissions
/// can have the same task id.
fn numbered(next: u64, jobs: &[pb::Job]) -> u64 {
    if planted::is(Bug::FailStoreByTaskId) {
        let task_id = jobs.first().map(|job| job.task_id.as_bytes()).unwrap_or_default();
        return u64::from(crc32fast::hash(task_id));
    }
    next
}

/// Reads the waiting jobs and dead letters in `directory` without locking or modifying the store.
pub(super) fn look(directory: &Path) -> Result<(Vec<super::SavedJob>, Vec<DeadLetter>), FailStoreError> {
    let records = FailStore::look(directory)?;
    let mut waiting = Vec::new();
    let marked = records.keys().any(|number| matches!(Place::of(*number), Place::Mark(_)));
    let mut before_mark = marked;
    for (number, record) in &records {
        match Place::of(*number) {
            Place::Kept(submission) => {
                let kept = read::<Kept>(directory, *number, record)?;
                let tried = before_mark || kept.tried.is_some();
                waiting.extend(super::SavedJob::all_of(submission, kept, tried));
            }
            Place::Mark(_) => before_mark = false,
            Place::Dead(_) => break,
        }
    }
    let dead = records.range(Place::Dead(0).number()..).map(|(number, record)| (*number, record));
    Ok((waiting, letters(directory, dead)?))
}

fn letters<'a>(
    directory: &Path,
    records: impl Iterator<Item = (u64, &'a Bytes)>,
) -> Result<Vec<DeadLetter>, FailStoreError> {
    let mut letters = Vec::new();
    for (number, record) in records {
        let dead = read::<Dead>(directory, number, record)?;
        letters.extend(DeadLetter::all_of(Place::of(number).submission(), &dead));
    }
    Ok(letters)
}

/// Decodes a record. Its checksum is valid, so a decoding error means that another version wrote it.
fn read<M: Message + Default>(directory: &Path, number: u64, record: &Bytes) -> Result<M, FailStoreError> {
    M::decode(record.clone()).map_err(|_| FailStoreError::Foreign { path: directory.to_owned(), number })
}

#[cfg(test)]
pub(super) mod tests;
