//! Drains one table over one connection, within one term.
//!
//! A row is deleted only after its submit is committed, and confirmed only after it is deleted. Any failure ends the drain. The
//! next one needs nothing from it, because the replicated state lists the rows that are submitted but unconfirmed.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use raftsman_api::outbox::{BODY_BYTES_MAX, Interrupted, OutboxSubmitter, RowError, RowJob, Verdict};
use raftsman_domain::{NodeGroup, OutboxName};
use raftsman_jobtracker::{OutboxState, OutboxSurvey};
use raftsman_state_machine::schema::outbox::OutboxRowId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::backlog::Backlog;
use crate::database::in_time;
use crate::table::{DatabaseError, PAGE_ROWS, SURVEY_ROWS, Table, Waiting, WaitingRow, ascii};

/// The pause after a scan that found nothing. A row waits for half of it on average.
const IDLE_PAUSE: Duration = Duration::from_millis(50);
/// The pause after the last page of a scan. Without it, a steady stream of rows would be drained one by one.
const BUSY_PAUSE: Duration = Duration::from_millis(10);
/// How often the claim, the lag and the rejected rows are read, and deletions are confirmed.
const SURVEY_INTERVAL: Duration = Duration::from_secs(1);
/// A survey of a long backlog is slow. The interval is at least this many times as long, which leaves the time to the backlog.
const INTERVAL_PER_SURVEY_TIME: u32 = 20;
/// One survey that waited for a lock must not leave the reported state stale for minutes.
const SURVEY_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The number of deletions that are confirmed at once. Applying them takes a few milliseconds.
const CONFIRM_ROWS: usize = 2 * PAGE_ROWS;
/// A page ends after this many bytes of jobs.
const PAGE_BYTES_MAX: usize = 8 << 20;

/// Why a drain has ended.
#[derive(Debug)]
pub(crate) enum DrainError {
    Database(DatabaseError),
    Cluster(String),
}

impl From<DatabaseError> for DrainError {
    fn from(error: DatabaseError) -> DrainError {
        DrainError::Database(error)
    }
}

impl From<Interrupted> for DrainError {
    fn from(Interrupted(reason): Interrupted) -> DrainError {
        DrainError::Cluster(reason)
    }
}

/// The cluster's side of a drain.
pub(crate) struct Outbox<'a> {
    pub(crate) name: &'a OutboxName,
    /// What this cluster writes into the claim.
    pub(crate) cluster: String,
    pub(crate) submitter: &'a OutboxSubmitter,
    /// Receives the result of each survey.
    pub(crate) report: &'a (dyn Fn(OutboxState, Option<OutboxSurvey>) + Sync),
    /// Receives the number of rows that each page has submitted.
    pub(crate) count: &'a (dyn Fn(u64) + Sync),
}

pub(crate) struct Drain<'a> {
    table: &'a mut dyn Table,
    outbox: Outbox<'a>,
    backlog: Backlog,
    /// The rows whose deletion is not confirmed yet.
    deleted: Vec<OutboxRowId>,
}

/// The rows of a page, by what must be written to the table.
#[derive(Default)]
struct Outcomes {
    submitted: Vec<OutboxRowId>,
    rejected: BTreeMap<RowError, Vec<OutboxRowId>>,
    delayed: BTreeMap<NodeGroup, Vec<OutboxRowId>>,
}

impl<'a> Drain<'a> {
    pub(crate) fn new(table: &'a mut dyn Table, outbox: Outbox<'a>) -> Drain<'a> {
        Drain { table, outbox, backlog: Backlog::new(Instant::now()), deleted: Vec::new() }
    }

    /// Drains the table until a failure, or until the first survey that is due after `stop`.
    pub(crate) async fn run(mut self, stop: &CancellationToken) -> Result<(), DrainError> {
        // These rows have their jobs, so they are deleted even if another cluster has the claim now.
        for rows in self.outbox.submitter.unconfirmed().await?.chunks(PAGE_ROWS) {
            self.delete(rows).await?;
        }
        loop {
            self.confirm().await?;
            if stop.is_cancelled() {
                return Ok(());
            }
            let began = Instant::now();
            let has_claim = self.survey().await?;
            let interval =
                (began.elapsed() * INTERVAL_PER_SURVEY_TIME).clamp(SURVEY_INTERVAL, SURVEY_INTERVAL_MAX);
            let next_survey = Instant::now() + interval;
            if !has_claim {
                tokio::time::sleep_until(next_survey).await;
            }
            while Instant::now() < next_survey {
                let pause = self.drain_page().await?;
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    /// Claims the table if no cluster has, and reports its state. Returns whether this cluster has the claim.
    async fn survey(&mut self) -> Result<bool, DatabaseError> {
        in_time(self.table.check()).await?;
        let mut holder = in_time(self.table.claim()).await?;
        if holder.is_none() {
            in_time(self.table.claim_if_free(&self.outbox.cluster)).await?;
            holder = in_time(self.table.claim()).await?;
        }
        if holder.as_ref() != Some(&self.outbox.cluster) {
            (self.outbox.report)(OutboxState::Claimed(holder.unwrap_or_default()), None);
            return Ok(false);
        }
        let counts = in_time(self.table.survey()).await?;
        let first_rejected = match counts.first_rejected {
            Some(sequence) => in_time(self.table.error_of(sequence)).await?.map(|error| (sequence, error)),
            None => None,
        };
        let is_partial = counts.examined == SURVEY_ROWS as u64;
        let survey = OutboxSurvey { lag: counts.lag, rejected: counts.rejected, is_partial, first_rejected };
        (self.outbox.report)(OutboxState::Draining, Some(survey));
        Ok(true)
    }

    /// Submits the next page of the table, and returns the pause before the one after it.
    async fn drain_page(&mut self) -> Result<Duration, DrainError> {
        if let Some(time) = self.backlog.scan_time(Instant::now()) {
            self.scan(time).await?;
        }
        let page = self.backlog.page();
        if page.is_empty() {
            return Ok(IDLE_PAUSE);
        }
        let rows = in_time(self.table.read(&waiting(&self.outbox, &self.backlog), &page)).await?;
        let mut outcomes = Outcomes::default();
        let (jobs, first_unread) = self.read_jobs(rows, &mut outcomes).await?;
        self.backlog.remove_first(
            first_unread.map_or(page.len(), |unread| page.partition_point(|sequence| *sequence < unread)),
        );
        self.submit(jobs, &mut outcomes).await?;
        Ok(match self.write(outcomes).await? {
            _ if !self.backlog.is_empty() => Duration::ZERO,
            0 => IDLE_PAUSE,
            _ => BUSY_PAUSE,
        })
    }

    async fn scan(&mut self, time: Instant) -> Result<(), DatabaseError> {
        if Instant::now() < time {
            tokio::time::sleep_until(time).await;
        }
        let began = Instant::now();
        self.backlog.begin_scan(began);
        let sequences = in_time(self.table.scan(&waiting(&self.outbox, &self.backlog))).await?;
        self.backlog.end_scan(sequences, began, Instant::now());
        Ok(())
    }

    /// Returns the jobs of the first rows, up to [`PAGE_BYTES_MAX`], and the sequence number of the first row that is left.
    async fn read_jobs(
        &mut self,
        rows: Vec<WaitingRow>,
        outcomes: &mut Outcomes,
    ) -> Result<(Vec<(OutboxRowId, Vec<u8>)>, Option<u64>), DatabaseError> {
        let (mut jobs, mut bytes) = (Vec::with_capacity(rows.len()), 0);
        for row in rows {
            if bytes > PAGE_BYTES_MAX {
                return Ok((jobs, Some(row.id.sequence)));
            }
            if row.job_bytes > BODY_BYTES_MAX {
                let error = format!(
                    "the job is larger than {BODY_BYTES_MAX} bytes; store its data elsewhere, and pass a reference"
                );
                outcomes.rejected.entry(RowError::new(error)).or_default().push(row.id);
                continue;
            }
            let job = match row.job {
                Some(job) => Some(job),
                None => in_time(self.table.read_job(&row)).await?,
            };
            // The next read finds a row that was edited meanwhile, and no later row may overtake it.
            let Some(job) = job else { return Ok((jobs, Some(row.id.sequence))) };
            jobs.push((row.id, job));
            bytes += row.job_bytes;
        }
        Ok((jobs, None))
    }

    /// Submits each node group's jobs in order, and the groups concurrently, so that admission control treats each on its own.
    async fn submit(
        &mut self,
        jobs: Vec<(OutboxRowId, Vec<u8>)>,
        outcomes: &mut Outcomes,
    ) -> Result<(), Interrupted> {
        let submitter = self.outbox.submitter;
        let mut groups = BTreeMap::<NodeGroup, Vec<RowJob>>::new();
        for (row, job) in submitter.validate(jobs).await {
            match job {
                Ok(job) if self.backlog.is_delayed(job.node_group()) => {
                    outcomes.delayed.entry(job.node_group().clone()).or_default().push(row);
                }
                Ok(job) => groups.entry(job.node_group().clone()).or_default().push(job),
                Err(error) => outcomes.rejected.entry(error).or_default().push(row),
            }
        }
        let verdicts =
            try_join_all(Vec::from_iter(groups.values().map(|jobs| submitter.submit(jobs)))).await?;
        let (now, mut new_rows) = (Instant::now(), 0);
        for (group, verdicts) in groups.keys().zip(verdicts) {
            for (row, verdict) in verdicts {
                new_rows += u64::from(verdict == Verdict::Submitted);
                match verdict {
                    Verdict::Submitted | Verdict::Known => outcomes.submitted.push(row),
                    Verdict::Rejected(error) => outcomes.rejected.entry(error).or_default().push(row),
                    Verdict::Postponed => {}
                    Verdict::Delayed(delay) => {
                        self.backlog.delay(group.clone(), now + delay);
                        outcomes.delayed.entry(group.clone()).or_default().push(row);
                    }
                }
            }
        }
        (self.outbox.count)(new_rows);
        Ok(())
    }

    /// Writes the outcomes to the table, and returns the number of rows that changed.
    async fn write(&mut self, outcomes: Outcomes) -> Result<u64, DrainError> {
        let mut changed = self.delete(&outcomes.submitted).await?;
        for (error, rows) in &outcomes.rejected {
            let scope = error.is_out_of_scope.then(|| self.outbox.submitter.scope_hash());
            changed += in_time(self.table.reject(rows, &ascii(&error.text), scope)).await?;
        }
        if let Some((error, first)) = outcomes.rejected.iter().min_by_key(|(_, rows)| rows[0]) {
            let rows: usize = outcomes.rejected.values().map(Vec::len).sum();
            raftsman_log::warn!(outbox = %self.outbox.name, rows, seq = first[0].sequence, error = error.text, "outbox rows were rejected");
        }
        for (group, rows) in &outcomes.delayed {
            changed += in_time(self.table.delay(rows, &ascii(group.as_str()))).await?;
        }
        Ok(changed)
    }

    async fn delete(&mut self, rows: &[OutboxRowId]) -> Result<u64, DrainError> {
        if rows.is_empty() {
            return Ok(0);
        }
        let deleted = in_time(self.table.delete(rows)).await?;
        self.deleted.extend(rows);
        if self.deleted.len() >= CONFIRM_ROWS {
            self.confirm().await?;
        }
        Ok(deleted)
    }

    async fn confirm(&mut self) -> Result<(), Interrupted> {
        if self.deleted.is_empty() {
            return Ok(());
        }
        self.outbox.submitter.confirm(std::mem::take(&mut self.deleted)).await
    }
}

fn waiting<'a>(outbox: &'a Outbox<'_>, backlog: &Backlog) -> Waiting<'a> {
    Waiting {
        cluster: &outbox.cluster,
        delayed_groups: backlog.delayed_groups().map(|group| ascii(group.as_str())).collect(),
        scope: outbox.submitter.scope_hash(),
        retry_window: outbox.submitter.request_window(),
    }
}
