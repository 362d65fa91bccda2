//! Read-only views of replicated and local alarms, silences and targets, for the API and for notifications.

use std::ops::Bound;

use crate::domain::{AlarmRule, AlarmSubject, AlarmTarget, Timestamp};
use crate::jobtracker::JobTracker;
use crate::jobtracker::node_state::alarms::AlarmRows;
use crate::state_machine::schema::alarm::{AlarmRow, SilenceRow};
use crate::state_machine::schema::row::Row;
use crate::state_machine::{self, BaseError, Key};

/// An alarm, raised or recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlarmView {
    pub rule: AlarmRule,
    pub subject: AlarmSubject,
    /// Whether the alarm exists only in this node's memory.
    pub local: bool,
    pub row: AlarmRow,
    /// No notifications are sent for the alarm until this time.
    pub silenced_until: Option<Timestamp>,
}

/// A silence, which suppresses notifications for a rule until a given time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilenceView {
    pub rule: AlarmRule,
    /// `None` covers all subjects of the rule.
    pub subject: Option<AlarmSubject>,
    pub row: SilenceRow,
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
}

pub(super) fn rows(tables: &state_machine::Rows<'_>) -> Result<AlarmRows, BaseError> {
    let (from, to) = Key::alarms();
    let mut rows = AlarmRows::new();
    for row in tables.scan(Bound::Included(&from), &to) {
        if let (Key::Alarm(rule, subject), Row::Alarm(row)) = row? {
            rows.insert((rule, subject), *row);
        }
    }
    Ok(rows)
}

fn silences(tables: &state_machine::Rows<'_>, now: Timestamp) -> Result<Vec<SilenceView>, BaseError> {
    let (from, to) = Key::silences();
    let mut silences = Vec::new();
    for row in tables.scan(Bound::Included(&from), &to) {
        if let (Key::Silence(rule, subject), Row::Silence(row)) = row?
            && row.until > now
        {
            silences.push(SilenceView { rule, subject, row: *row });
        }
    }
    Ok(silences)
}

/// Returns the latest end time of the silences that cover the alarm.
fn silenced_until(silences: &[SilenceView], rule: AlarmRule, subject: &AlarmSubject) -> Option<Timestamp> {
    let covers = |silence: &&SilenceView| {
        silence.rule == rule && silence.subject.as_ref().is_none_or(|of| of == subject)
    };
    silences.iter().filter(covers).map(|silence| silence.row.until).max()
}

fn views(rows: AlarmRows, local: bool, silences: &[SilenceView]) -> impl Iterator<Item = AlarmView> {
    rows.into_iter().map(move |((rule, subject), row)| {
        let silenced_until = silenced_until(silences, rule, &subject);
        AlarmView { rule, subject, local, row, silenced_until }
    })
}

impl JobTracker {
    /// Returns the replicated alarms, ordered by rule and subject, and the silences that are in effect.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn alarms_of(
        tables: &state_machine::Rows<'_>,
        now: Timestamp,
    ) -> Result<(Vec<AlarmView>, Vec<SilenceView>), BaseError> {
        let silences = silences(tables, now)?;
        let alarms = views(rows(tables)?, false, &silences).collect();
        Ok((alarms, silences))
    }

    /// Returns the alarms that exist only on this node.
    pub fn local_alarms(&self, silences: &[SilenceView]) -> Vec<AlarmView> {
        views(self.alarms().local.lock().clone(), true, silences).collect()
    }

    /// Counts the raised alarms per rule: the local ones, plus the replicated ones if this node is the
    /// leader.
    pub fn raised_alarms(&self) -> Vec<(AlarmRule, usize)> {
        let mut all = self.alarms().local.lock().clone();
        if self.leader().is_some() {
            // A disk failure here also fails the next log entry, which stops the node.
            all.extend(self.with_state(|machine| rows(machine.tables())).unwrap_or_default());
        }
        let raised = |rule: AlarmRule| {
            let is_raised =
                |(key, row): &(&(AlarmRule, AlarmSubject), &AlarmRow)| key.0 == rule && row.is_raised();
            (rule, all.iter().filter(is_raised).count())
        };
        AlarmRule::ALL.iter().copied().map(raised).collect()
    }

    /// Returns the statistics of each target. They cover only deliveries that this node attempted.
    #[cfg(feature = "server")]
    pub fn alarm_targets(&self) -> Vec<TargetView> {
        self.alarms().targets.iter().map(|target| target.view()).collect()
    }
}
