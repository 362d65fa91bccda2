//! Builds alarm notifications: the stable JSON body of a webhook and the text of an email.
//! `docs/operations/alarms.md` documents both.

use std::fmt::Write as _;

use serde::Serialize;

use super::AlarmView;
use crate::domain::{AlarmRule, AlarmSeverity, AlarmSubject};
use crate::machine::alarm::{AlarmNews, Owed};

/// The maximum number of alarms that an email lists individually.
const MAIL_LINES_MAX: usize = 100;

/// A pending notification about one alarm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Notice {
    pub(super) alarm: AlarmView,
    pub(super) owed: Owed,
}

/// The node that sends a notification.
#[derive(Clone, Debug)]
pub(super) struct Teller {
    /// The cluster's id; empty if the node belongs to none yet.
    pub(super) cluster: String,
    pub(super) node: String,
}

/// The JSON body of a webhook. Fields may be added but never changed.
#[derive(Debug, Serialize)]
pub(super) struct Body {
    version: u32,
    /// Stays the same when a notification is retried.
    event_id: String,
    /// The same for all notifications about one rule and subject.
    dedup_key: String,
    state: &'static str,
    /// How many times the target has already been notified that the alarm is raised.
    repeated: u32,
    rule: &'static str,
    subject: String,
    severity: &'static str,
    text: String,
    value: i64,
    threshold: i64,
    unit: &'static str,
    raised_at: Option<String>,
    recovered_at: Option<String>,
    /// `cluster`, or `node` for an alarm that is local to the sending node.
    scope: &'static str,
    cluster: String,
    node: String,
}

/// A notification as a webhook body and as plain text for a chat bot.
#[derive(Debug)]
pub(super) struct News {
    pub(super) body: Body,
    pub(super) text: String,
}

impl Teller {
    pub(super) fn news(&self, notice: &Notice) -> News {
        let (title, text) = self.mail(std::slice::from_ref(notice));
        News { body: self.body(notice), text: format!("{title}\n{text}") }
    }

    pub(super) fn test_news(&self) -> News {
        let (title, text) = self.test_mail();
        News { body: self.test_body(), text: format!("{title}\n{text}") }
    }

    pub(super) fn body(&self, notice: &Notice) -> Body {
        let AlarmView { rule, subject, local, row, .. } = &notice.alarm;
        let state = state(notice.owed.news);
        let dedup_key = self.dedup_key(*rule, subject, *local);
        Body {
            version: 1,
            event_id: format!("{dedup_key}/{}/{state}/{}", row.id, notice.owed.times),
            dedup_key,
            state,
            repeated: notice.owed.times,
            rule: rule.as_str(),
            subject: subject.to_string(),
            severity: row.reading.severity.as_str(),
            text: row.reading.text.clone(),
            value: row.reading.value,
            threshold: row.reading.threshold,
            unit: rule.unit(),
            raised_at: Some(row.raised.to_string()),
            recovered_at: row.recovered.map(|at| at.to_string()),
            scope: if *local { "node" } else { "cluster" },
            cluster: self.cluster.clone(),
            node: self.node.clone(),
        }
    }

    /// Returns the body that `raftsman alarm test` sends.
    pub(super) fn test_body(&self) -> Body {
        let id = fastrand::u64(..);
        Body {
            version: 1,
            event_id: format!("{}/test/{id:016x}", self.cluster),
            dedup_key: format!("{}/test", self.cluster),
            state: "test",
            repeated: 0,
            rule: "test",
            subject: "test".into(),
            severity: AlarmSeverity::Warning.as_str(),
            text: TEST.into(),
            value: 0,
            threshold: 0,
            unit: "",
            raised_at: None,
            recovered_at: None,
            scope: "cluster",
            cluster: self.cluster.clone(),
            node: self.node.clone(),
        }
    }

    fn dedup_key(&self, rule: AlarmRule, subject: &AlarmSubject, local: bool) -> String {
        let cluster = &self.cluster;
        // Local alarms of two nodes are distinct, even if they have the same rule and subject.
        let whose = if local { format!("@{}", self.node) } else { String::new() };
        format!("{cluster}/{rule}/{subject}{whose}")
    }

    /// Returns the subject and the text of one email that covers all `notices`.
    pub(super) fn mail(&self, notices: &[Notice]) -> (String, String) {
        let mut text = String::new();
        for notice in notices.iter().take(MAIL_LINES_MAX) {
            line(&mut text, notice);
        }
        if notices.len() > MAIL_LINES_MAX {
            let more = notices.len() - MAIL_LINES_MAX;
            writeln!(text, "and {more} more: raftsman alarm list").expect("writing to a String cannot fail");
        }
        write!(text, "\nSent by JobTracker {} of cluster {}.\n", self.node, self.cluster)
            .expect("writing to a String cannot fail");
        (title(notices), text)
    }

    pub(super) fn test_mail(&self) -> (String, String) {
        (
            "[raftsman] test".into(),
            format!("{TEST}\n\nSent by JobTracker {} of cluster {}.\n", self.node, self.cluster),
        )
    }
}

const TEST: &str = "This is a test notification. Alarms can reach this target.";

fn state(news: AlarmNews) -> &'static str {
    match news {
        AlarmNews::Raised => "raised",
        AlarmNews::Recovered => "recovered",
    }
}

/// Returns the email subject, which names the most severe alarm.
fn title(notices: &[Notice]) -> String {
    let worst = |notice: &&Notice| {
        let raised = notice.owed.news == AlarmNews::Raised;
        (raised, raised.then_some(notice.alarm.row.reading.severity))
    };
    let Some(worst) = notices.iter().rev().max_by_key(worst) else { return "[raftsman] no alarm".into() };
    let more = match notices.len() {
        1 => String::new(),
        all => format!(" and {} more", all - 1),
    };
    format!("[raftsman] {} {} {}{more}", word(worst), worst.alarm.rule, worst.alarm.subject)
}

fn word(notice: &Notice) -> &'static str {
    match (notice.owed.news, notice.alarm.row.reading.severity) {
        (AlarmNews::Recovered, _) => "RECOVERED",
        (AlarmNews::Raised, AlarmSeverity::Critical) => "CRITICAL",
        (AlarmNews::Raised, AlarmSeverity::Warning) => "WARNING",
    }
}

fn line(text: &mut String, notice: &Notice) {
    let AlarmView { rule, subject, row, .. } = &notice.alarm;
    let over = row.recovered.map_or(String::new(), |at| format!(", recovered {at}"));
    writeln!(text, "{} {rule} {subject}: {}", word(notice), row.reading.text)
        .expect("writing to a String cannot fail");
    writeln!(text, "    raised {}{over}", row.raised).expect("writing to a String cannot fail");
}

#[cfg(test)]
mod tests;
