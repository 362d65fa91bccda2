//! Removes the quotes of deleted jobs' errors from alarms, queued notifications, incidents and breakers.
//!
//! Retention cleanup does this once for each batch of deleted jobs, so a deletion itself reads no alarm. Names and ids stay,
//! because subjects, silences and routes need them.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{AlarmRule, JobId, NodeGroup};

use super::rows::one_line;
use crate::ReadRows;
use crate::lifecycle::gates::breakers;
use crate::lifecycle::run_summary::{excerpt, without_colours};
use crate::rules::failures::described_cause;
use crate::schema::alarm::{AlarmReading, AlarmRow};
use crate::schema::alarm_delivery::Incident;
use crate::schema::job_alarm::{AlarmJob, LAST_ERROR};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{HistoryRow, Row};
use crate::schema::run_summary::ERROR_EXCERPT_BYTES_MAX;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The deleted jobs whose rows one command purges.
#[derive(Debug, Default)]
pub(crate) struct DeletedJobs {
    jobs: BTreeSet<JobId>,
    /// The runs that have an error, and their node groups.
    failed: Vec<Arc<HistoryRow>>,
    failed_in: BTreeSet<NodeGroup>,
}

impl DeletedJobs {
    pub(crate) fn add_job(&mut self, job: JobId) {
        self.jobs.insert(job);
    }

    pub(crate) fn add_run(&mut self, group: &NodeGroup, row: &Arc<HistoryRow>) {
        if row.has_failed() || row.attempts.iter().any(|attempt| !attempt.error.is_empty()) {
            self.failed.push(Arc::clone(row));
            self.failed_in.insert(group.clone());
        }
    }

    pub(crate) fn erase_quotes(&self, change: &mut Change<'_>) -> Result<(), BaseError> {
        if self.jobs.is_empty() || !Rule::DeletionErasesQuotes.applies_at(change.feature_level()) {
            return Ok(());
        }
        breakers::erase_errors(change, &self.jobs)?;
        let mut alarms = Vec::new();
        for (from, to) in [Key::alarms(), Key::queued_alarms()] {
            for (key, row) in change.scan(&from, &to, usize::MAX)? {
                if let (Key::Alarm(rule, _) | Key::QueuedAlarm(rule, ..), Row::Alarm(row)) = (&key, row) {
                    alarms.push((*rule, key, row));
                }
            }
        }
        let quoted = self.quoted_causes(alarms.iter().map(|(.., row)| &**row));
        for (rule, key, mut row) in alarms {
            let mut is_changed = self.erase_error(rule, &mut row);
            if let Some(incident) = row.extension.incident.as_mut().filter(|it| quoted.contains(&it.cause)) {
                incident.erase_error();
                is_changed = true;
            }
            if is_changed {
                change.put_untyped(key, Row::Alarm(row))?;
            }
        }
        Ok(())
    }

    /// Returns the causes of incidents that quote one of the jobs. The alarm that gave an incident its cause may have moved
    /// on to another job, so the errors are compared too.
    fn quoted_causes<'a>(&self, alarms: impl Iterator<Item = &'a AlarmRow>) -> BTreeSet<String> {
        let (mut quoted, mut others) = (BTreeSet::new(), BTreeSet::new());
        for row in alarms {
            let Some(incident) = row.extension.incident.as_deref().filter(|it| it.quotes_error()) else {
                continue;
            };
            if row.extension.job.as_ref().is_some_and(|job| self.jobs.contains(&job.job)) {
                quoted.insert(incident.cause.clone());
            } else {
                others.insert(incident.cause.as_str());
            }
        }
        if others.is_empty() {
            return quoted;
        }
        let errors =
            self.failed.iter().flat_map(|row| row.attempts.iter().map(|it| &it.error).chain([&row.error]));
        let described =
            errors.filter_map(|it| described_cause(&without_colours(excerpt(it, ERROR_EXCERPT_BYTES_MAX))));
        for start in described.map(|error| Incident::cause_of_error(&error)) {
            // An address can follow the quote.
            let with_start = others.range(start.as_str()..).take_while(|cause| cause.starts_with(&start));
            quoted.extend(with_start.map(|cause| (*cause).to_owned()));
        }
        quoted
    }

    /// Returns whether the alarm has changed.
    fn erase_error(&self, rule: AlarmRule, row: &mut AlarmRow) -> bool {
        let Some(job) = row.extension.job.as_deref_mut() else { return false };
        let mut is_changed = false;
        if self.jobs.contains(&job.job) && !job.error.is_empty() {
            erase_own_error(job, &mut row.reading);
            is_changed = true;
        }
        // An alarm does not record whose error a breaker has shown. The leader soon refreshes one that is still raised.
        if self.jobs.contains(&job.job) || self.failed_in.contains(&job.node_group) {
            if let Some(at) = row.reading.text.find(LAST_ERROR) {
                row.reading.text.truncate(at);
                is_changed = true;
            }
            if rule == AlarmRule::JobBlocked {
                is_changed |= !std::mem::take(&mut job.error).is_empty();
            }
        }
        is_changed
    }
}

/// Whether the job is gone. The leader may have described it just before its deletion.
pub(crate) fn is_gone(change: &Change<'_>, job: &AlarmJob) -> Result<bool, BaseError> {
    Ok(Rule::DeletionErasesQuotes.applies_at(change.feature_level()) && change.job(job.job)?.is_none())
}

/// The text of an alarm names its job before the first colon, and quotes the error only after it.
pub(crate) fn erase_own_error(job: &mut AlarmJob, reading: &mut AlarmReading) {
    job.error.clear();
    let start = reading.text.split(": ").next().unwrap_or_default();
    reading.text =
        one_line(&format!("{start}; the details were removed, because job {} was deleted", job.job));
}
