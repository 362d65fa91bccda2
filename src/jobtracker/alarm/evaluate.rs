//! Turns the current findings into alarm state changes. An alarm is raised once its condition has been true
//! for long enough, and recovers once it has been false for long enough. Pure: the findings, rows and time
//! are inputs.
//!
//! The rows record which alarms are raised, so a new leader does not raise them again. A node also does not
//! recover an alarm until it has been observing for the rule's whole window.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_domain::{AlarmRule, AlarmSubject, Millis, Timestamp};
use raftsman_state_machine::schema::alarm::{AlarmReading, AlarmRow};
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState};
use raftsman_state_machine::schema::limits::ALARM_CHANGES_MAX;

use super::AlarmOptions;
use crate::node_state::alarms::{AlarmKey, AlarmRows};

/// How often the row of an alarm that stays raised is refreshed.
pub(super) const REFRESH_AFTER: Millis = Millis::from_secs(60);

/// A rule whose value has reached its threshold or is close to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) rule: AlarmRule,
    pub(super) subject: AlarmSubject,
    pub(super) level: FindingLevel,
    pub(super) reading: AlarmReading,
    /// How long the condition must be true before the alarm is raised.
    pub(super) delay: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FindingLevel {
    /// The value has reached the threshold.
    Breached,
    /// The value is below the threshold, but not far enough for a raised alarm to recover.
    Near,
}

/// Tracks how long each alarm condition has been true or false.
#[derive(Debug)]
pub(super) struct Evaluator {
    /// When this node started observing.
    started: Instant,
    breached_since: BTreeMap<AlarmKey, Instant>,
    clear_since: BTreeMap<AlarmKey, Instant>,
}

/// The current time on the monotonic clock and in cluster time.
#[derive(Clone, Copy, Debug)]
pub(super) struct EvaluationTime {
    pub(super) monotonic: Instant,
    pub(super) time: Timestamp,
}

impl Evaluator {
    pub(super) fn new(started: Instant) -> Evaluator {
        Evaluator { started, breached_since: BTreeMap::new(), clear_since: BTreeMap::new() }
    }

    /// Discards the timers after a change of leader. Another leader may have evaluated the rules, so only the
    /// rows are reliable.
    pub(super) fn reset(&mut self) {
        self.breached_since.clear();
        self.clear_since.clear();
    }

    /// Returns the changes that are due. A change that is not applied is returned again by the next step.
    pub(super) fn step(
        &mut self,
        now: EvaluationTime,
        options: &AlarmOptions,
        found: Vec<Finding>,
        known: &AlarmRows,
    ) -> Vec<AlarmChange> {
        let found: BTreeMap<AlarmKey, Finding> =
            found.into_iter().map(|finding| ((finding.rule, finding.subject.clone()), finding)).collect();
        self.breached_since
            .retain(|key, _| found.get(key).is_some_and(|finding| finding.level == FindingLevel::Breached));
        self.clear_since.retain(|key, _| !found.contains_key(key) && known.contains_key(key));
        let keys: BTreeSet<AlarmKey> = found.keys().cloned().collect();
        let mut changes = Vec::new();
        for (key, finding) in found {
            changes.extend(self.raise_if_due(now, key, finding, known));
        }
        let is_raised_without_finding =
            |(key, row): &(&AlarmKey, &AlarmRow)| row.is_raised() && !keys.contains(*key);
        for (key, _) in known.iter().filter(is_raised_without_finding) {
            changes.extend(self.recover_if_due(now, options, key));
        }
        changes.truncate(ALARM_CHANGES_MAX);
        changes
    }

    fn raise_if_due(
        &mut self,
        now: EvaluationTime,
        key: AlarmKey,
        found: Finding,
        known: &AlarmRows,
    ) -> Option<AlarmChange> {
        let raised = known.get(&key).filter(|row| row.is_raised());
        let due = match (raised, found.level) {
            (Some(row), _) => now.time.since(row.seen) >= REFRESH_AFTER,
            (None, FindingLevel::Near) => false,
            (None, FindingLevel::Breached) => {
                let since = *self.breached_since.entry(key.clone()).or_insert(now.monotonic);
                now.monotonic.saturating_duration_since(since) >= found.delay
            }
        };
        let (rule, subject) = key;
        due.then_some(AlarmChange { rule, subject, to: AlarmState::Raised(found.reading) })
    }

    fn recover_if_due(
        &mut self,
        now: EvaluationTime,
        options: &AlarmOptions,
        key: &AlarmKey,
    ) -> Option<AlarmChange> {
        let watched = now.monotonic.saturating_duration_since(self.started);
        if options.is_enabled(key.0) && watched < options.window(key.0) {
            return None;
        }
        let since = *self.clear_since.entry(key.clone()).or_insert(now.monotonic);
        let over = now.monotonic.saturating_duration_since(since) >= options.recover_after;
        let (rule, subject) = key.clone();
        over.then_some(AlarmChange { rule, subject, to: AlarmState::Recovered })
    }
}
