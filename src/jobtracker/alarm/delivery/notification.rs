//! Builds alarm notifications: the stable JSON body of a webhook and the text of an email.
//! `docs/reference/alarms.md` documents the body.

use std::fmt::Write as _;
use std::num::NonZeroU64;
use std::sync::Arc;

use raftsman_domain::{AlarmRule, AlarmSeverity, AlarmSubject};
use raftsman_state_machine::schema::alarm::{AlarmTransition, PendingNotification};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use serde::Serialize;

use super::AlarmView;
use super::run_log::one_line;

/// The maximum number of alarms that an email lists individually.
pub(super) const MAIL_LINES_MAX: usize = 100;

/// A pending notification about one alarm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Notification {
    pub(super) alarm: Arc<AlarmView>,
    pub(super) pending: PendingNotification,
    /// How many earlier occasions the notification also stands for.
    pub(super) merged: u64,
    /// The last log lines of the alarm's run, oldest first. They are read just before sending.
    pub(super) log: Vec<String>,
}

impl Notification {
    fn text(&self) -> String {
        let text = self.alarm.text_of(self.pending.transition);
        match self.merged {
            0 => text,
            1 => format!("{text} (1 earlier occasion of this alarm was merged into this notification)"),
            count => {
                format!("{text} ({count} earlier occasions of this alarm were merged into this notification)")
            }
        }
    }
}

/// The node that sends a notification.
#[derive(Clone, Debug)]
pub(super) struct NotificationSource {
    /// The cluster's id; empty if the node belongs to none yet.
    pub(super) cluster: String,
    pub(super) node: String,
    /// The base of links to runs.
    pub(super) console_url: String,
}

/// The JSON body of a webhook. Fields may be added but never changed.
#[derive(Debug, Serialize)]
pub(super) struct WebhookBody {
    version: u32,
    /// Stays the same when a notification is retried.
    event_id: String,
    /// The same for all notifications about one rule and subject.
    pub(super) dedup_key: String,
    pub(super) state: &'static str,
    /// How many times the target has already been notified that the alarm is raised.
    repeated: u32,
    /// How many earlier occasions the notification also stands for. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    merged: Option<NonZeroU64>,
    pub(super) rule: &'static str,
    pub(super) subject: String,
    pub(super) severity: &'static str,
    pub(super) text: String,
    value: i64,
    threshold: i64,
    unit: &'static str,
    raised_at: Option<String>,
    recovered_at: Option<String>,
    /// `cluster`, or `node` for an alarm that is local to the sending node.
    scope: &'static str,
    cluster: String,
    pub(super) node: String,
    /// Absent unless the alarm is about a job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) job: Option<JobBody>,
}

/// The job and run that an alarm is about.
#[derive(Debug, Serialize)]
pub(super) struct JobBody {
    pub(super) node_group: String,
    pub(super) task_id: String,
    kind: String,
    owner: Option<String>,
    tags: Vec<String>,
    job_id: String,
    run_id: Option<String>,
    error: String,
    log: Vec<String>,
    pub(super) url: String,
}

impl NotificationSource {
    pub(super) fn body(&self, notification: &Notification) -> WebhookBody {
        let AlarmView { rule, subject, local, row, .. } = &*notification.alarm;
        let state = state(notification.pending.transition);
        let dedup_key = self.dedup_key(*rule, subject, *local);
        WebhookBody {
            version: 1,
            event_id: format!("{dedup_key}/{}/{state}/{}", row.id, notification.pending.times),
            dedup_key,
            state,
            repeated: notification.pending.times,
            merged: NonZeroU64::new(notification.merged),
            rule: rule.as_str(),
            subject: subject.to_string(),
            severity: row.reading.severity.as_str(),
            text: notification.text(),
            value: row.reading.value,
            threshold: row.reading.threshold,
            unit: rule.unit(),
            raised_at: Some(row.raised.to_string()),
            recovered_at: row.recovered.map(|at| at.to_string()),
            scope: if *local { "node" } else { "cluster" },
            cluster: self.cluster.clone(),
            node: self.node.clone(),
            job: row.extension.job.as_deref().map(|job| self.job_body(job, &notification.log)),
        }
    }

    fn job_body(&self, job: &AlarmJob, log: &[String]) -> JobBody {
        JobBody {
            node_group: job.node_group.to_string(),
            task_id: job.task_id.to_string(),
            kind: job.kind.to_string(),
            owner: job.owner.as_ref().map(ToString::to_string),
            tags: job.tags.iter().map(ToString::to_string).collect(),
            job_id: job.job.to_string(),
            run_id: job.run.map(|run| run.to_string()),
            error: job.error.clone(),
            log: log.to_vec(),
            url: self.link(job),
        }
    }

    /// Returns the URL of the job's page in the console, with the run opened.
    fn link(&self, job: &AlarmJob) -> String {
        let run = job.run.map(|run| format!("?open={}%2F{}", run.job, run.number)).unwrap_or_default();
        format!("{}/jobs/{}{run}", self.console_url.trim_end_matches('/'), job.job)
    }

    /// Returns the body that `raftsman alarm test` sends.
    pub(super) fn test_body(&self) -> WebhookBody {
        let id = fastrand::u64(..);
        WebhookBody {
            version: 1,
            event_id: format!("{}/test/{id:016x}", self.cluster),
            dedup_key: format!("{}/test", self.cluster),
            state: "test",
            repeated: 0,
            merged: None,
            rule: "test",
            subject: "test".into(),
            severity: AlarmSeverity::Warning.as_str(),
            text: TEST_TEXT.into(),
            value: 0,
            threshold: 0,
            unit: "",
            raised_at: None,
            recovered_at: None,
            scope: "cluster",
            cluster: self.cluster.clone(),
            node: self.node.clone(),
            job: None,
        }
    }

    fn dedup_key(&self, rule: AlarmRule, subject: &AlarmSubject, local: bool) -> String {
        let cluster = &self.cluster;
        // The subject of a local alarm is the node that raised it. Another node sends its recovery after a removal.
        let node_suffix = if local { format!("@{subject}") } else { String::new() };
        format!("{cluster}/{rule}/{subject}{node_suffix}")
    }

    /// Returns the subject and the text of one email that covers all `notifications`.
    pub(super) fn mail(&self, notifications: &[Notification]) -> (String, String) {
        self.text(notifications, usize::MAX)
    }

    /// Returns a title and a text with at most `log_lines_max` log lines per alarm.
    pub(super) fn text(&self, notifications: &[Notification], log_lines_max: usize) -> (String, String) {
        let mut text = String::new();
        for notification in notifications.iter().take(MAIL_LINES_MAX) {
            write_alarm(&mut text, notification);
            if let Some(job) = &notification.alarm.row.extension.job {
                let skipped = notification.log.len().saturating_sub(log_lines_max);
                self.write_job(&mut text, job, &notification.log[skipped..]);
            }
        }
        if notifications.len() > MAIL_LINES_MAX {
            let more = notifications.len() - MAIL_LINES_MAX;
            writeln!(text, "and {more} more: raftsman alarm list").expect("writing to a String cannot fail");
        }
        write!(text, "\nSent by JobTracker {} of cluster {}.\n", self.node, self.cluster)
            .expect("writing to a String cannot fail");
        (title(notifications), text)
    }

    /// Indents every line, so that a job's output cannot pass for another alarm.
    fn write_job(&self, text: &mut String, job: &AlarmJob, log: &[String]) {
        let owner = job.owner.as_ref().map(|owner| format!(", owner {owner}")).unwrap_or_default();
        let mut lines =
            vec![format!("task {}, node group {}{owner}", job.task_id, job.node_group), self.link(job)];
        if !job.error.is_empty() {
            lines.push(format!("error: {}", one_line(&job.error)));
        }
        lines.extend(log.iter().map(|line| format!("| {line}")));
        for line in lines {
            writeln!(text, "    {line}").expect("writing to a String cannot fail");
        }
    }

    pub(super) fn test_mail(&self) -> (String, String) {
        (
            "[raftsman] test".into(),
            format!("{TEST_TEXT}\n\nSent by JobTracker {} of cluster {}.\n", self.node, self.cluster),
        )
    }
}

const TEST_TEXT: &str = "This is a test notification. Alarms can reach this target.";

fn state(event: AlarmTransition) -> &'static str {
    match event {
        AlarmTransition::Raised => "raised",
        AlarmTransition::Recovered => "recovered",
    }
}

/// Returns the email subject, which names the most severe alarm.
fn title(notifications: &[Notification]) -> String {
    let worst = |notification: &&Notification| {
        let raised = notification.pending.transition == AlarmTransition::Raised;
        (raised, raised.then_some(notification.alarm.row.reading.severity))
    };
    let Some(worst) = notifications.iter().rev().max_by_key(worst) else {
        return "[raftsman] no alarm".into();
    };
    let more = match notifications.len() {
        1 => String::new(),
        all => format!(" and {} more", all - 1),
    };
    format!("[raftsman] {} {} {}{more}", status_label(worst), worst.alarm.rule, worst.alarm.subject)
}

fn status_label(notification: &Notification) -> &'static str {
    match (notification.pending.transition, notification.alarm.row.reading.severity) {
        (AlarmTransition::Recovered, _) => "RECOVERED",
        (AlarmTransition::Raised, AlarmSeverity::Critical) => "CRITICAL",
        (AlarmTransition::Raised, AlarmSeverity::Warning) => "WARNING",
    }
}

fn write_alarm(text: &mut String, notification: &Notification) {
    let AlarmView { rule, subject, row, .. } = &*notification.alarm;
    let over = row.recovered.map_or(String::new(), |at| format!(", recovered {at}"));
    writeln!(text, "{} {rule} {subject}: {}", status_label(notification), one_line(&notification.text()))
        .expect("writing to a String cannot fail");
    writeln!(text, "    raised {}{over}", row.raised).expect("writing to a String cannot fail");
}

#[cfg(test)]
pub(super) mod tests;
