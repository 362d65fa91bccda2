//! Recognizes the alarms that are still raised although their condition no longer holds. This only affects what is shown:
//! the evaluator alone decides when an alarm recovers.

use std::collections::BTreeSet;

use raftsman_domain::{AlarmRule, Millis, Timestamp};
use raftsman_state_machine::schema::alarm::AlarmRow;

use super::AlarmView;
use super::evaluate::{Finding, FindingLevel, REFRESH_AFTER};
use crate::JobTracker;
use crate::node_state::alarms::AlarmRows;

/// A refresh counts as omitted after this many evaluations, so that a slow commit or an election is not taken for one.
const MISSED_EVALUATIONS: u32 = 3;

impl JobTracker {
    /// Whether a raised alarm only waits to recover. The leader knows it from its last evaluation of the cluster-wide
    /// rules. Otherwise the alarm's row decides, which is refreshed about once a minute.
    pub fn is_recovering(&self, alarm: &AlarmView) -> bool {
        if !alarm.row.is_raised() || alarm.rule.is_about_jobs() {
            return false;
        }
        if !alarm.local && self.leader().is_some() {
            return self.alarms().recovering.borrow().contains(&(alarm.rule, alarm.subject.clone()));
        }
        let margin = Millis::from(self.options().alarms.evaluate_every.saturating_mul(MISSED_EVALUATIONS));
        is_below_threshold(alarm.rule, &alarm.row) || is_unseen(&alarm.row, self.now() - margin)
    }

    /// Records which of the raised alarms the leader's findings no longer support.
    pub(super) fn note_recovering(&self, known: &AlarmRows, found: &[Finding]) {
        let raised = known.iter().filter(|(_, row)| row.is_raised());
        let mut keys: BTreeSet<_> = raised.map(|(key, _)| key.clone()).collect();
        for finding in found.iter().filter(|finding| finding.level == FindingLevel::Breached) {
            keys.remove(&(finding.rule, finding.subject.clone()));
        }
        self.alarms().recovering.send_replace(keys);
    }
}

/// These rules keep their alarm raised while the value is slightly below the threshold.
fn is_below_threshold(rule: AlarmRule, row: &AlarmRow) -> bool {
    use AlarmRule::{
        BacklogAge, BacklogCount, ClockSkew, CronLateness, FailureRatio, FeedbackBacklog, Memory, OpenFiles,
    };
    matches!(
        rule,
        BacklogAge
            | BacklogCount
            | ClockSkew
            | CronLateness
            | FailureRatio
            | FeedbackBacklog
            | Memory
            | OpenFiles
    ) && row.reading.value < row.reading.threshold
}

/// Whether the row would have been refreshed by `time` if its condition still held.
fn is_unseen(row: &AlarmRow, time: Timestamp) -> bool {
    row.seen + REFRESH_AFTER < time
}
