//! Read-only views of replicated and local alarms, silences and targets, for the API and for notifications.

use std::ops::Bound;

use raftsman_domain::{AlarmRule, AlarmSubject, AlarmTarget, NodeGroup, Timestamp};
use raftsman_state_machine::schema::alarm::{AlarmRow, SilenceRow};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseError, Key};

use super::AlarmOptions;
use super::rules::offline_text;
use crate::JobTracker;
use crate::health::ProblemCode;
use crate::node_state::alarms::{AlarmKey, AlarmRows};

/// An alarm, raised or recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlarmView {
    pub rule: AlarmRule,
    pub subject: AlarmSubject,
    /// Whether the alarm exists only on this node.
    pub local: bool,
    pub row: AlarmRow,
    /// No notifications are sent for the alarm until this time.
    pub silenced_until: Option<Timestamp>,
    /// What to do about the failed run. It is not stored, because it changes when somebody acts.
    pub advice: Option<String>,
    /// How many of the alarm's failures are open, if they were counted completely.
    pub open_failures: Option<i64>,
    /// The job that the advice is about, if the failure that the row names is no longer open.
    pub advised_job: Option<Box<AlarmJob>>,
}

impl AlarmView {
    /// Returns the node group that the alarm is about, if it is about one or about one of its jobs or
    /// TaskTrackers.
    pub fn node_group(&self) -> Option<NodeGroup> {
        let subject = self.subject.as_str();
        match SubjectForm::of(self.rule) {
            SubjectForm::Job => self.row.extension.job.as_ref().map(|job| job.node_group.clone()),
            SubjectForm::NodeGroup => NodeGroup::new(subject).ok(),
            SubjectForm::TaskTracker => NodeGroup::new(offline_group(subject, &self.row.reading.text)?).ok(),
            SubjectForm::Other => None,
        }
    }

    /// Whether the alarm collects the jobs or errors for which its rule has no more room.
    pub fn has_mixed_causes(&self) -> bool {
        self.subject.as_str() == AlarmJob::OVERFLOW_SUBJECT
            || self.row.extension.job.as_ref().is_some_and(|job| job.is_in_summary(self.rule, &self.subject))
    }

    /// Whether the alarm reports another error of an on-demand job that was already failing.
    pub fn is_further_cause(&self) -> bool {
        self.row.main_subject(self.rule, &self.subject).is_some()
    }

    /// Whether the alarm reports the tripped keys of a gate.
    pub(super) fn is_trip(&self) -> bool {
        let prefix = |group| format!("{group}/{}/", ProblemCode::GateTripped);
        self.rule == AlarmRule::JobBlocked
            && self.node_group().is_some_and(|group| self.subject.as_str().starts_with(&prefix(group)))
    }

    /// Whether both are occasions of one alarm.
    pub fn is_same_alarm(&self, other: &AlarmView) -> bool {
        (self.rule, &self.subject, self.local) == (other.rule, &other.subject, other.local)
    }
}

/// How the subjects of a rule name a node group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectForm {
    /// The subject is the node group.
    NodeGroup,
    /// The subject is the node group, a slash, and a task id or the name of a cause that jobs share.
    Job,
    /// The subject is the node group, a slash and an identity.
    TaskTracker,
    /// The subject belongs to no node group.
    Other,
}

impl SubjectForm {
    pub const fn of(rule: AlarmRule) -> SubjectForm {
        match rule {
            AlarmRule::JobFailed
            | AlarmRule::RunFailures
            | AlarmRule::JobSlow
            | AlarmRule::JobStale
            | AlarmRule::JobBlocked
            | AlarmRule::ApprovalPending
            | AlarmRule::StepFailed
            | AlarmRule::JobLate
            | AlarmRule::JobSkipped
            | AlarmRule::SignalUnread => SubjectForm::Job,
            AlarmRule::NoTaskTracker
            | AlarmRule::BacklogAge
            | AlarmRule::BacklogCount
            | AlarmRule::FailureRatio
            | AlarmRule::DeadRun
            | AlarmRule::CronLateness
            | AlarmRule::FeedbackBacklog => SubjectForm::NodeGroup,
            AlarmRule::TaskTrackerOffline => SubjectForm::TaskTracker,
            AlarmRule::JobTrackerDown
            | AlarmRule::ClockSkew
            | AlarmRule::NoLeader
            | AlarmRule::SplitBrain
            | AlarmRule::DiskLow
            | AlarmRule::OpenFiles
            | AlarmRule::Memory
            | AlarmRule::OpenPorts
            | AlarmRule::CalendarExpiry
            | AlarmRule::SlowDisk
            | AlarmRule::BackupStale
            | AlarmRule::TargetFailing
            | AlarmRule::OutboxUnreachable
            | AlarmRule::OutboxClaimed
            | AlarmRule::OutboxRejected
            | AlarmRule::OutboxLag
            | AlarmRule::TokenExpiry => SubjectForm::Other,
        }
    }
}

/// Returns the node group of the subject `node_group/identity`. Both names may contain slashes, so the alarm's
/// text decides which slash separates them.
fn offline_group<'a>(subject: &'a str, text: &str) -> Option<&'a str> {
    let mut splits = subject.match_indices('/').map(|(at, _)| (&subject[..at], &subject[at + 1..]));
    let named = splits.find(|(group, identity)| text.starts_with(&offline_text(group, identity)));
    named.or_else(|| subject.split_once('/')).map(|(group, _)| group)
}

/// A silence, which suppresses notifications for a rule until a given time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilenceView {
    /// `None` covers all rules.
    pub rule: Option<AlarmRule>,
    /// `None` covers all subjects of the rule.
    pub subject: Option<AlarmSubject>,
    pub since: Timestamp,
    pub until: Timestamp,
    pub by: String,
    /// Only the silence of all alarms has a reason.
    pub reason: String,
}

impl SilenceView {
    pub(super) fn covers(&self, rule: AlarmRule, subject: &AlarmSubject) -> bool {
        self.rule.is_none_or(|of| of == rule) && self.subject.as_ref().is_none_or(|of| of == subject)
    }
}

/// A target's delivery statistics on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetView {
    pub name: AlarmTarget,
    /// `webhook` or `mail`.
    pub kind: &'static str,
    pub sent: u64,
    pub failed: u64,
    /// The error of the last attempt, or `None` if it succeeded.
    pub error: Option<String>,
    /// The number of notifications that wait for the target.
    pub queued: u64,
    /// The number of earlier occasions that these notifications report only as a count.
    pub merged: u64,
}

/// Returns the replicated alarms of the rules that are not about jobs.
pub(super) fn cluster_rows(tables: &raftsman_state_machine::Rows<'_>) -> Result<AlarmRows, BaseError> {
    rows_of(tables, AlarmRule::ALL.iter().copied().filter(|rule| !rule.is_about_jobs()))
}

/// Returns the alarms of the rules about jobs.
pub(super) fn job_rows(tables: &raftsman_state_machine::Rows<'_>) -> Result<AlarmRows, BaseError> {
    rows_of(tables, AlarmRule::about_jobs())
}

fn rows_of(
    tables: &raftsman_state_machine::Rows<'_>,
    rules: impl IntoIterator<Item = AlarmRule>,
) -> Result<AlarmRows, BaseError> {
    let mut all = AlarmRows::new();
    for rule in rules {
        all.extend(rows(tables, Key::alarms_of(rule))?);
    }
    Ok(all)
}

/// Returns the replicated alarms with this node's settings applied. The state machine raises alarms about jobs
/// without knowing the settings. The leader applies them to the other rules when it evaluates those.
fn configured_rows(
    tables: &raftsman_state_machine::Rows<'_>,
    options: &AlarmOptions,
) -> Result<AlarmRows, BaseError> {
    let mut all = rows(tables, Key::alarms())?;
    all.retain(|(rule, _), _| !rule.is_about_jobs() || options.is_enabled(*rule));
    for ((rule, _), row) in all.iter_mut().filter(|(key, _)| key.0.is_about_jobs()) {
        row.reading.severity = options.severity(*rule);
    }
    Ok(all)
}

fn rows(tables: &raftsman_state_machine::Rows<'_>, (from, to): (Key, Key)) -> Result<AlarmRows, BaseError> {
    let mut rows = AlarmRows::new();
    for row in tables.scan(Bound::Included(&from), &to) {
        if let (Key::Alarm(rule, subject), Row::Alarm(row)) = row? {
            rows.insert((rule, subject), *row);
        }
    }
    Ok(rows)
}

pub(super) fn silences(
    tables: &raftsman_state_machine::Rows<'_>,
    now: Timestamp,
) -> Result<Vec<SilenceView>, BaseError> {
    let (from, to) = Key::silences();
    let mut silences = Vec::from_iter(tables.all_alarms_silence(now)?.map(|all| SilenceView {
        rule: None,
        subject: None,
        since: all.since,
        until: all.until().unwrap_or(Timestamp::MAX),
        by: all.by,
        reason: all.reason,
    }));
    for row in tables.scan(Bound::Included(&from), &to) {
        if let (Key::Silence(rule, subject), Row::Silence(row)) = row?
            && row.until > now
        {
            let SilenceRow { since, until, by } = *row;
            let (by, reason) = (by.to_string(), String::new());
            silences.push(SilenceView { rule: Some(rule), subject, since, until, by, reason });
        }
    }
    Ok(silences)
}

/// Returns the latest end time of the silences that cover the alarm.
fn silenced_until(silences: &[SilenceView], rule: AlarmRule, subject: &AlarmSubject) -> Option<Timestamp> {
    silences.iter().filter(|silence| silence.covers(rule, subject)).map(|silence| silence.until).max()
}

pub(super) fn views(
    rows: impl IntoIterator<Item = (AlarmKey, AlarmRow)>,
    local: bool,
    silences: &[SilenceView],
) -> impl Iterator<Item = AlarmView> {
    rows.into_iter().map(move |((rule, subject), row)| {
        let as_dead_run =
            row.dead_run_subject(rule).and_then(|group| silenced_until(silences, AlarmRule::DeadRun, &group));
        let as_group = row.group_subject(&subject).and_then(|group| silenced_until(silences, rule, &group));
        let as_job = row.main_subject(rule, &subject).and_then(|main| silenced_until(silences, rule, &main));
        let silenced_until =
            silenced_until(silences, rule, &subject).max(as_job).max(as_group).max(as_dead_run);
        AlarmView {
            rule,
            subject,
            local,
            row,
            silenced_until,
            advice: None,
            open_failures: None,
            advised_job: None,
        }
    })
}

impl JobTracker {
    /// Returns the replicated alarms, ordered by rule and subject, and the silences that are in effect.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn alarms_of(
        &self,
        tables: &raftsman_state_machine::Rows<'_>,
        now: Timestamp,
    ) -> Result<(Vec<AlarmView>, Vec<SilenceView>), BaseError> {
        let silences = silences(tables, now)?;
        let alarms = views(configured_rows(tables, &self.options().alarms)?, false, &silences).collect();
        Ok((alarms, silences))
    }

    /// Returns the alarms that exist only on this node.
    pub fn local_alarms(&self, silences: &[SilenceView]) -> Vec<AlarmView> {
        let rows = self.alarms().local.borrow().current();
        views(rows, true, silences).collect()
    }

    /// Counts the raised alarms per rule: the local ones, plus the replicated ones if this node is the
    /// leader.
    pub fn raised_alarms(&self) -> Vec<(AlarmRule, usize)> {
        let mut all = self.alarms().local.borrow().current();
        if self.leader().is_some() {
            // A disk failure here also fails the next log entry, which stops the node.
            let options = &self.options().alarms;
            all.extend(
                self.with_state(|machine| configured_rows(machine.tables(), options)).unwrap_or_default(),
            );
        }
        count_raised(&all)
    }

    /// Like [`JobTracker::raised_alarms`], without reading the tables.
    pub fn raised_local_alarms(&self) -> Vec<(AlarmRule, usize)> {
        count_raised(&self.alarms().local.borrow().current())
    }
}

fn count_raised(all: &AlarmRows) -> Vec<(AlarmRule, usize)> {
    let raised = |rule: AlarmRule| {
        let is_raised =
            |(key, row): &(&(AlarmRule, AlarmSubject), &AlarmRow)| key.0 == rule && row.is_raised();
        (rule, all.iter().filter(is_raised).count())
    };
    AlarmRule::ALL.iter().copied().map(raised).collect()
}
