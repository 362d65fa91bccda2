//! The lifecycle of an alarm: it is raised, refreshed and recovered, and its targets are notified.
//!
//! There is one row per rule and subject, so an alarm keeps its identity across leader changes and repeated
//! evaluations. The row records each notification. A notification that was not recorded is sent again, so
//! delivery is at least once. [`super::alarm_delivery`] decides what is due. Alarms that only one node can detect
//! follow the same lifecycle on that node.

use std::fmt;

use raftsman_domain::extension::Extension;
use raftsman_domain::{AlarmId, AlarmSeverity, AlarmTarget, Timestamp};
use serde::{Deserialize, Serialize};

use super::extension::AlarmExtension;
use super::limits::ALARM_TARGETS_MAX;

/// A raised or recovered alarm.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AlarmRow {
    /// Identifies this occasion on which the alarm was raised.
    pub id: AlarmId,
    pub raised: Timestamp,
    /// `None` while the alarm is raised.
    pub recovered: Option<Timestamp>,
    /// When the alarm's condition was last observed. It is refreshed about once a minute.
    pub seen: Timestamp,
    pub reading: AlarmReading,
    /// Whether the alarm recovered in a silence that, from feature level 15 on, must also cover its start. A target
    /// that was not notified of the start is then not notified at all.
    pub silenced: bool,
    /// The last notification of each target, oldest first.
    pub notified: Vec<LastNotification>,
    #[serde(skip)]
    pub extension: AlarmExtension,
}

/// Omits an unused extension, because the golden files record this output for rows of earlier releases.
impl fmt::Debug for AlarmRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AlarmRow { id, raised, recovered, seen, reading, silenced, notified, extension } = self;
        let mut row = f.debug_struct("AlarmRow");
        row.field("id", id).field("raised", raised).field("recovered", recovered).field("seen", seen);
        row.field("reading", reading).field("silenced", silenced).field("notified", notified);
        if !extension.is_empty() {
            row.field("extension", extension);
        }
        row.finish()
    }
}

/// The measurement that caused an alarm.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AlarmReading {
    pub severity: AlarmSeverity,
    /// In the rule's unit.
    pub value: i64,
    pub threshold: i64,
    /// A human-readable one-line description.
    pub text: String,
}

/// The state change that a notification reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AlarmTransition {
    Raised,
    Recovered,
}

/// The last notification that a target received.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LastNotification {
    pub target: AlarmTarget,
    pub transition: AlarmTransition,
    pub at: Timestamp,
    /// How many times it was sent. This exceeds 1 if it is repeated while the alarm stays raised.
    pub times: u32,
}

/// A notification that is due for a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingNotification {
    pub transition: AlarmTransition,
    /// How many times it was sent before.
    pub times: u32,
}

/// Suppresses the notifications of an alarm until the time `until`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SilenceRow {
    pub since: Timestamp,
    pub until: Timestamp,
    pub by: raftsman_domain::Identity,
}

impl AlarmRow {
    /// Returns the row after a reading that violates the rule. `id` is used only if the alarm is not already
    /// raised.
    pub fn raise(before: Option<&AlarmRow>, id: AlarmId, reading: AlarmReading, now: Timestamp) -> AlarmRow {
        match before.filter(|row| row.is_raised()) {
            Some(row) => AlarmRow { seen: now, reading, ..row.clone() },
            None => AlarmRow {
                id,
                raised: now,
                recovered: None,
                seen: now,
                reading,
                silenced: false,
                notified: Vec::new(),
                extension: AlarmExtension::default(),
            },
        }
    }

    pub fn is_raised(&self) -> bool {
        self.recovered.is_none()
    }

    /// Returns the row after recovery, or `None` if the alarm had already recovered.
    #[must_use]
    pub fn recover(&self, now: Timestamp, silenced: bool) -> Option<AlarmRow> {
        self.is_raised().then(|| AlarmRow { recovered: Some(now), silenced, ..self.clone() })
    }

    /// Returns the row after a target was notified. Returns `None` if the notification was for another
    /// occasion, or if a later transition is already recorded.
    #[must_use]
    pub fn record_notification(
        &self,
        id: AlarmId,
        target: &AlarmTarget,
        transition: AlarmTransition,
        now: Timestamp,
    ) -> Option<AlarmRow> {
        self.record_notification_of(id, target, transition, now, ALARM_TARGETS_MAX)
    }

    /// Like [`AlarmRow::record_notification`], but keeps the last notifications of up to `targets_max` targets.
    #[must_use]
    pub fn record_notification_of(
        &self,
        id: AlarmId,
        target: &AlarmTarget,
        transition: AlarmTransition,
        now: Timestamp,
        targets_max: usize,
    ) -> Option<AlarmRow> {
        let before = self.notified.iter().find(|notified| notified.target == *target);
        if id != self.id || before.is_some_and(|notified| notified.transition > transition) {
            return None;
        }
        let times =
            before.filter(|notified| notified.transition == transition).map_or(0, |notified| notified.times);
        let mut row = self.clone();
        row.notified.retain(|notified| notified.target != *target);
        row.notified.push(LastNotification {
            target: target.clone(),
            transition,
            at: now,
            times: times.saturating_add(1),
        });
        let too_many = row.notified.len().saturating_sub(targets_max);
        row.notified.drain(..too_many);
        Some(row)
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{JobId, Millis};

    use super::*;
    use crate::schema::job_alarm::AlarmJob;

    const REPEAT: Millis = Millis::from_secs(60);

    fn at(secs: u64) -> Timestamp {
        Timestamp::from_millis(secs * 1000)
    }

    fn reading(value: i64) -> AlarmReading {
        AlarmReading { severity: AlarmSeverity::Warning, value, threshold: 1, text: "it is bad".into() }
    }

    fn raised(id: u64, secs: u64, before: Option<&AlarmRow>) -> AlarmRow {
        AlarmRow::raise(before, AlarmId::from_u64(id), reading(2), at(secs))
    }

    fn ops() -> AlarmTarget {
        AlarmTarget::new("ops").unwrap()
    }

    fn pending(row: &AlarmRow, secs: u64) -> Option<AlarmTransition> {
        first_pending(row, secs, Millis::ZERO).map(|pending| pending.transition)
    }

    fn first_pending(row: &AlarmRow, secs: u64, repeat: Millis) -> Option<PendingNotification> {
        row.pending_notifications(&ops(), || true, at(secs), repeat).first().copied()
    }

    #[test]
    fn refreshed_alarm_keeps_its_id_and_notifies_once() {
        let row = raised(1, 10, None);
        assert_eq!(pending(&row, 10), Some(AlarmTransition::Raised));
        let notified = row.record_notification(row.id, &ops(), AlarmTransition::Raised, at(11)).unwrap();
        let again = raised(2, 20, Some(&notified));
        assert_eq!((again.id, again.raised, again.seen), (row.id, at(10), at(20)));
        assert_eq!(pending(&again, 9_000), None);
        assert_eq!(pending(&again.recover(at(30), false).unwrap(), 9_000), Some(AlarmTransition::Recovered));
    }

    #[test]
    fn alarm_raised_again_gets_a_new_id() {
        let notified = raised(1, 10, None)
            .record_notification(AlarmId::from_u64(1), &ops(), AlarmTransition::Raised, at(11))
            .unwrap();
        let recovered = notified.recover(at(20), false).unwrap();
        assert_eq!(recovered.recover(at(21), false), None);
        let back = raised(2, 30, Some(&recovered));
        assert_eq!(
            (back.id.as_u64(), back.raised, pending(&back, 30)),
            (2, at(30), Some(AlarmTransition::Raised))
        );
        // A late notification about the first occasion does not count for the second.
        assert_eq!(
            back.record_notification(AlarmId::from_u64(1), &ops(), AlarmTransition::Raised, at(31)),
            None
        );
    }

    #[test]
    fn notifications_repeat_only_while_raised() {
        let row = raised(1, 10, None)
            .record_notification(AlarmId::from_u64(1), &ops(), AlarmTransition::Raised, at(10))
            .unwrap();
        assert_eq!(first_pending(&row, 69, REPEAT), None);
        assert_eq!(
            first_pending(&row, 70, REPEAT),
            Some(PendingNotification { transition: AlarmTransition::Raised, times: 1 })
        );
        let row = row.record_notification(row.id, &ops(), AlarmTransition::Raised, at(70)).unwrap();
        assert_eq!(row.notified[0].times, 2);
        let recovered = row.recover(at(80), false).unwrap();
        let recovered =
            recovered.record_notification(row.id, &ops(), AlarmTransition::Recovered, at(81)).unwrap();
        assert_eq!(first_pending(&recovered, 9_000, REPEAT), None);
        assert_eq!(
            recovered.record_notification(row.id, &ops(), AlarmTransition::Raised, at(82)),
            None,
            "the recovery was already notified"
        );
    }

    #[test]
    fn unannounced_recovery_is_notified_while_recent_unless_silenced() {
        let row = raised(1, 10, None);
        assert_eq!(pending(&row.recover(at(20), true).unwrap(), 21), None);
        let recovered = row.recover(at(20), false).unwrap();
        assert_eq!(pending(&recovered, 21), Some(AlarmTransition::Recovered));
        assert_eq!(pending(&recovered, 21 + 3_600), None);
    }

    fn about_a_job(notify_recovery: bool) -> AlarmRow {
        let mut row = raised(1, 10, None);
        row.extension.job = Some(Box::new(AlarmJob {
            node_group: "reports".parse().unwrap(),
            task_id: "nightly".parse().unwrap(),
            kind: "shell".parse().unwrap(),
            owner: None,
            tags: Vec::new(),
            job: JobId::from_u64(1),
            run: None,
            error: "exit code 1".into(),
            notify_recovery,
        }));
        row
    }

    #[test]
    fn failure_of_a_job_is_notified_even_if_the_job_has_recovered() {
        for (notify_recovery, next) in [(true, Some(AlarmTransition::Recovered)), (false, None)] {
            let row = about_a_job(notify_recovery).recover(at(20), false).unwrap();
            assert_eq!((pending(&row, 21), pending(&row, 21 + 3_600)), (Some(AlarmTransition::Raised), None));
            let row = row.record_notification(row.id, &ops(), AlarmTransition::Raised, at(21)).unwrap();
            assert_eq!(pending(&row, 22), next);
        }
        assert_eq!(pending(&about_a_job(true).recover(at(20), true).unwrap(), 21), None, "it was silenced");
    }

    #[test]
    fn only_a_refreshed_alarm_keeps_its_job() {
        let row = about_a_job(true);
        assert_eq!(raised(2, 20, Some(&row)).extension, row.extension);
        assert_eq!(raised(2, 30, row.recover(at(20), false).as_ref()).extension.job, None);
    }

    #[test]
    fn recorded_targets_are_capped() {
        let mut row = raised(1, 10, None);
        for n in 0..ALARM_TARGETS_MAX + 3 {
            let target = AlarmTarget::new(format!("t{n}")).unwrap();
            row = row.record_notification(row.id, &target, AlarmTransition::Raised, at(11)).unwrap();
        }
        assert_eq!(row.notified.len(), ALARM_TARGETS_MAX);
        assert_eq!(row.notified[0].target.as_str(), "t3");
    }
}
