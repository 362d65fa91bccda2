//! Writes the alarm rows of the rules about jobs, and keeps their number bounded without hiding a failure.
//!
//! The meta row holds an upper bound of each rule's rows, so a new alarm needs no scan until that bound
//! reaches the limit. Recovered alarms are then evicted in a batch. If there are none, the rule's overflow
//! alarm reports the job, unless its node group has few alarms.

use raftsman_domain::{AlarmId, AlarmRule, AlarmSubject, Millis, Position};

use super::{Failure, causes};
use crate::ReadRows;
use crate::lifecycle::alarm_queue;
use crate::lifecycle::run_summary::excerpt;
use crate::rules::failures::described_cause;
use crate::schema::alarm::{AlarmReading, AlarmRow};
use crate::schema::job_alarm::AlarmJob;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::limits::{ALARM_SUBJECTS_MAX, ALARM_SUBJECTS_RESERVED, ALARM_TEXT_BYTES_MAX};
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The end of the subject of the `run_failures` alarm that counts the errors without an alarm of their own.
pub(super) const OTHER_ERRORS: &str = "-other";
/// One subject of each rule is reserved for the overflow alarm.
const ROWS_MAX: usize = ALARM_SUBJECTS_MAX - 1;
/// A node group with fewer alarms than this may use the reserved subjects.
const GROUP_ROWS_MIN: usize = 20;
/// How many recovered alarms one scan evicts, so that the next new alarms need no scan.
const EVICTED_MAX: usize = 100;
/// A recovered alarm is kept for at least this long, because its notifications may still be pending.
const EVICT_AFTER: Millis = Millis::from_secs(60);
/// While a rule overflows, it is scanned for room once in each period of this length.
const RESCAN_PERIOD_MS: u64 = 10_000;
/// An alarm that unrelated failures share notifies again for a failure this long after its last notification.
const RENOTIFY_AFTER: Millis = Millis::from_secs(600);

/// Raises or refreshes an alarm. `rule` must be a rule about jobs.
pub(crate) fn raise(
    change: &mut Change<'_>,
    rule: AlarmRule,
    subject: &AlarmSubject,
    mut reading: AlarmReading,
    job: Option<AlarmJob>,
) -> Result<(), BaseError> {
    let mut subject = subject.clone();
    let mut existing = change.alarm(rule, &subject)?;
    if existing.is_none() && !reserve_row(change, rule, job.as_ref())? {
        subject = overflow_subject();
        existing = change.alarm(rule, &subject)?;
        reading.text =
            format!("too many jobs have this alarm to list each one; the latest: {}", reading.text);
    }
    let is_overflow = subject.as_str() == AlarmJob::OVERFLOW_SUBJECT;
    let job_id = job.as_ref().map(|job| job.job);
    let is_about_a_cause = rule == AlarmRule::RunFailures || rule >= AlarmRule::JobBlocked;
    // The alarm of an earlier job with the same task id must not hide the failure of its successor.
    let is_continued = |row: &&AlarmRow| {
        let is_same_job = row.extension.job.as_ref().map(|job| job.job) == job_id;
        row.is_raised() && (is_same_job || is_overflow || is_about_a_cause)
    };
    let continued = existing.as_deref().filter(is_continued);
    let id = continued.map_or_else(|| new_id(change), |row| row.id);
    reading.text = one_line(&reading.text);
    let now = change.now();
    let mut row = AlarmRow::raise(continued, id, reading, now);
    row.extension.job = job.map(Box::new);
    if rule == AlarmRule::JobBlocked {
        crate::lifecycle::gates::breakers::note_in_alarm(change, &mut row);
    }
    // Unrelated jobs fail with the same bare exit code.
    let is_vague = rule == AlarmRule::RunFailures
        && Rule::SharedAlarmsHideNoJob.applies_at(change.feature_level())
        && row.notified.iter().any(|notified| now.since(notified.at) >= RENOTIFY_AFTER)
        && row.extension.job.as_ref().is_some_and(|job| described_cause(&job.error).is_none());
    if is_overflow
        || is_vague
        || is_shared(&subject)
            && (rule == AlarmRule::RunFailures || row.main_subject(rule, &subject).is_some())
    {
        row.notified.retain(|notified| now.since(notified.at) < RENOTIFY_AFTER);
    }
    if continued.is_none() {
        change.meta_extension().job_alarm_transitions += 1;
        if let Some(replaced) = existing {
            let replaced = closed(change, (rule, &subject), *replaced)?;
            alarm_queue::on_replaced(change, (rule, &subject), replaced, &mut row)?;
        }
    }
    change.put_untyped(Key::Alarm(rule, subject), Row::Alarm(Box::new(row)))
}

/// Like [`raise`], and records the cause and origin of the error. A `run_failures` alarm keeps the first origin of its
/// occasion, because a failure from another place joins it if the message is the same.
pub(super) fn raise_for_failure(
    change: &mut Change<'_>,
    (rule, subject): (AlarmRule, &AlarmSubject),
    reading: AlarmReading,
    failure: Failure,
) -> Result<(), BaseError> {
    let before = change.alarm(rule, subject)?;
    raise(change, rule, subject, reading, Some(failure.job.clone()))?;
    if !Rule::FailuresGroupByOrigin.applies_at(change.feature_level()) {
        return Ok(());
    }
    // There is no row if the overflow alarm has taken the failure.
    let Some(mut row) = change.alarm(rule, subject)? else { return Ok(()) };
    let keeps_first = rule == AlarmRule::RunFailures && row.extension.error_origin.is_some();
    if Rule::NewFailuresAreAnnounced.applies_at(change.feature_level()) {
        let before = before.as_deref().filter(|before| before.id == row.id);
        row.extension.causes = causes::after_failure(change, before, &failure, (rule, subject))?;
        if let Some(before) = before
            && failure.is_of_schedule
            && Rule::SchedulesReportNewCauses.applies_at(change.feature_level())
        {
            row.extension.schedule_causes = causes::of_schedule(before, &failure, change.now());
        }
        let can_make_room = rule == AlarmRule::RunFailures || row.main_subject(rule, subject).is_some();
        if can_make_room && !is_shared(subject) {
            row.extension.failed_runs = causes::failed_runs(before, &failure);
        }
    }
    if !keeps_first && !failure.job.is_in_summary(rule, subject) {
        row.extension.error_origin = failure.origin;
    }
    change.put_untyped(Key::Alarm(rule, subject.clone()), Row::Alarm(row))
}

/// Makes a raised `job_failed` alarm of the job notify again, if its error has not been seen for a while.
pub(super) fn renotify_if_quiet(
    change: &mut Change<'_>,
    subject: &AlarmSubject,
    job: &AlarmJob,
) -> Result<(), BaseError> {
    let Some(mut row) = change.alarm(AlarmRule::JobFailed, subject)? else { return Ok(()) };
    let is_own = row.extension.job.as_ref().is_some_and(|failed| failed.job == job.job);
    if !is_own || !row.is_raised() || change.now().since(row.seen) < RENOTIFY_AFTER {
        return Ok(());
    }
    row.notified.clear();
    change.put_untyped(Key::Alarm(AlarmRule::JobFailed, subject.clone()), Row::Alarm(row))
}

/// Updates the count of a `job_failed` alarm, without recording that its own error was seen again.
pub(super) fn recount(
    change: &mut Change<'_>,
    subject: AlarmSubject,
    mut row: Box<AlarmRow>,
    reading: &AlarmReading,
) -> Result<(), BaseError> {
    row.reading = AlarmReading { text: one_line(&reading.text), ..*reading };
    change.put_untyped(Key::Alarm(AlarmRule::JobFailed, subject), Row::Alarm(row))
}

/// Returns a row as it enters the queue of notifications. One that is still raised belongs to an earlier job.
fn closed(
    change: &Change<'_>,
    (rule, subject): (AlarmRule, &AlarmSubject),
    row: AlarmRow,
) -> Result<AlarmRow, BaseError> {
    let Some(mut row) = alarm_queue::recover(change, rule, subject, &row)? else { return Ok(row) };
    row.reading.text = one_line(&format!("closed because another job took its place; {}", row.reading.text));
    Ok(row)
}

/// Stores `row` as recovered, unless it has recovered already.
pub(crate) fn recover(
    change: &mut Change<'_>,
    rule: AlarmRule,
    subject: &AlarmSubject,
    row: &AlarmRow,
) -> Result<(), BaseError> {
    let Some(mut row) = alarm_queue::recover(change, rule, subject, row)? else { return Ok(()) };
    row.reading.text = one_line(&row.reading.text);
    change.meta_extension().job_alarm_transitions += 1;
    change.put_untyped(Key::Alarm(rule, subject.clone()), Row::Alarm(Box::new(row)))
}

/// Whether a `run_failures` alarm counts unrelated errors.
pub(super) fn is_shared(subject: &AlarmSubject) -> bool {
    subject.as_str().ends_with(OTHER_ERRORS)
}

/// Deletes a recovered alarm of the rule. Returns false if it must stay, because the queue of notifications is full.
pub(super) fn evict(change: &mut Change<'_>, rule: AlarmRule, key: Key) -> Result<bool, BaseError> {
    let is_evicted = alarm_queue::evict(change, key)?;
    let count = row_count(change, rule);
    *count = count.saturating_sub(u32::from(is_evicted));
    Ok(is_evicted)
}

/// Counts a new row of the rule. Returns false if there is no room for it.
fn reserve_row(change: &mut Change<'_>, rule: AlarmRule, job: Option<&AlarmJob>) -> Result<bool, BaseError> {
    let is_full = |change: &mut Change<'_>| *row_count(change, rule) as usize >= ROWS_MAX;
    if is_full(change) && !has_just_overflowed(change, rule)? {
        recount_and_evict(change, rule)?;
    }
    if is_full(change) && !may_use_reserve(change, rule, job)? {
        return Ok(false);
    }
    *row_count(change, rule) += 1;
    Ok(true)
}

/// The overflow alarm is routed by its latest job, so it would hide a quiet node group's failure behind a flood.
fn may_use_reserve(
    change: &mut Change<'_>,
    rule: AlarmRule,
    job: Option<&AlarmJob>,
) -> Result<bool, BaseError> {
    let has_room = Rule::GroupsHaveReservedAlarms.applies_at(change.feature_level())
        && (*row_count(change, rule) as usize) < ROWS_MAX + ALARM_SUBJECTS_RESERVED;
    let Some(job) = job.filter(|_| has_room) else { return Ok(false) };
    let rule_and_group = (rule, job.node_group.clone());
    if change.groups_with_many_alarms.contains(&rule_and_group) {
        return Ok(false);
    }
    // A subject begins with the node group and a slash, and `0` is the next character after the slash.
    let [from, to] = ['/', '0'].map(|end| {
        let subject = AlarmSubject::new(format!("{}{end}", job.node_group));
        Key::Alarm(rule, subject.expect("a subject has room for a node group"))
    });
    let has_few = change.scan(&from, &to, GROUP_ROWS_MIN)?.len() < GROUP_ROWS_MIN;
    if !has_few {
        change.groups_with_many_alarms.push(rule_and_group);
    }
    Ok(has_few)
}

fn has_just_overflowed(change: &Change<'_>, rule: AlarmRule) -> Result<bool, BaseError> {
    let period = change.now().as_millis() / RESCAN_PERIOD_MS;
    let overflow = change.alarm(rule, &overflow_subject())?;
    Ok(overflow.is_some_and(|row| row.seen.as_millis() / RESCAN_PERIOD_MS == period))
}

/// Corrects the count, which retention cleanup does not lower, and evicts the oldest recovered alarms if the
/// rule is nearly full.
fn recount_and_evict(change: &mut Change<'_>, rule: AlarmRule) -> Result<(), BaseError> {
    let (from, to) = Key::alarms_of(rule);
    let (overflow, now) = (Key::Alarm(rule, overflow_subject()), change.now());
    let mut rows = change.scan(&from, &to, ALARM_SUBJECTS_MAX + ALARM_SUBJECTS_RESERVED)?;
    rows.retain(|(key, _)| *key != overflow);
    *row_count(change, rule) = rows.len() as u32;
    let excess = rows.len().saturating_sub(ROWS_MAX - EVICTED_MAX);
    let evictable = rows.into_iter().filter_map(|(key, row)| match row {
        Row::Alarm(row) => row.recovered.filter(|at| now.since(*at) >= EVICT_AFTER).map(|at| (at, key)),
        _ => None,
    });
    let mut evictable: Vec<_> = evictable.collect();
    evictable.sort();
    evictable.into_iter().take(excess).try_for_each(|(_, key)| evict(change, rule, key).map(drop))
}

fn row_count<'a>(change: &'a mut Change<'_>, rule: AlarmRule) -> &'a mut u32 {
    let meta = change.meta_extension();
    let counts = meta
        .job_alarm_rows
        .iter_mut()
        .chain(&mut meta.later_job_alarm_rows)
        .chain([&mut meta.signal_alarm_rows]);
    let (count, _) =
        counts.zip(AlarmRule::about_jobs()).find(|(_, of)| *of == rule).expect("a rule about jobs");
    count
}

/// Returns an id from the top of the entry's ordinals. All other ids count up from zero, so an alarm does not
/// shift the ids of the jobs and executions that the same entry creates.
fn new_id(change: &mut Change<'_>) -> AlarmId {
    let meta = change.rows_before().meta();
    let index = meta.id_base + meta.applied;
    let last = &mut change.meta_extension().last_job_alarm_id;
    let ordinal =
        if last.index() == index { last.ordinal().saturating_sub(1) } else { Position::ORDINAL_MAX };
    *last = Position::new(index, ordinal);
    AlarmId(*last)
}

fn overflow_subject() -> AlarmSubject {
    AlarmSubject::new(AlarmJob::OVERFLOW_SUBJECT).expect("the overflow subject is a valid name")
}

pub(super) fn one_line(text: &str) -> String {
    excerpt(text, ALARM_TEXT_BYTES_MAX).replace(char::is_control, " ")
}

impl AlarmRow {
    /// For an alarm about a job, returns the job's node group, whose silence of the same rule also covers the alarm.
    /// The overflow alarm has none, because it reports the jobs of all node groups.
    pub fn group_subject(&self, subject: &AlarmSubject) -> Option<AlarmSubject> {
        let job = self.extension.job.as_ref().filter(|_| subject.as_str() != AlarmJob::OVERFLOW_SUBJECT)?;
        AlarmSubject::new(job.node_group.as_str()).ok()
    }

    /// For an alarm about failed runs, returns the subject of the `dead_run` silence that also covers it.
    pub fn dead_run_subject(&self, rule: AlarmRule) -> Option<AlarmSubject> {
        let is_about_failures = matches!(rule, AlarmRule::JobFailed | AlarmRule::RunFailures);
        let job = self.extension.job.as_ref().filter(|_| is_about_failures)?;
        AlarmSubject::new(job.node_group.as_str()).ok()
    }
}
