//! Defines alarm notifications, and builds the stable JSON body of a webhook.
//! `docs/reference/alarms.md` documents the body.

use std::num::NonZeroU64;
use std::sync::Arc;

use raftsman_domain::{AlarmRule, AlarmSeverity, AlarmSubject, ErrorOrigin, Timestamp};
use raftsman_state_machine::schema::alarm::{AlarmTransition, PendingNotification};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use serde::Serialize;

use super::AlarmView;
use super::ending::Ending;
use super::hosts::Hosts;

/// The maximum number of alarms that an email lists individually.
pub(super) const MAIL_LINES_MAX: usize = 100;
/// How many affected jobs a JSON body lists.
const BODY_JOBS_MAX: usize = 100;

/// A pending notification about one alarm, or about the incident that the alarm describes best.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Notification {
    pub(super) alarm: Arc<AlarmView>,
    pub(super) pending: PendingNotification,
    /// How many earlier occasions the notification also stands for.
    pub(super) merged: u64,
    /// The last log lines of the alarm's run, oldest first. They are read just before sending.
    pub(super) log: Vec<String>,
    pub(super) run: RunDetails,
    /// For a recovery, what remains. It is read just before sending.
    pub(super) ending: Ending,
    /// For a recovery that people get late, the jobs that have failed again by then.
    pub(super) failing_again: Vec<AlarmJob>,
    pub(super) incident: Option<IncidentReport>,
}

/// What people learn about the alarm's run beyond the alarm itself. It is read just before sending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RunDetails {
    /// The description of the job.
    pub(super) description: String,
    /// The time zone of the job's schedule.
    pub(super) time_zone: Option<String>,
    pub(super) hosts: Hosts,
    /// Whether the job is sharded or a broadcast, so that its only step is not one that its author has named.
    pub(super) is_sharded: bool,
    /// When the run ended, if it has failed and is still retained.
    pub(super) failed_at: Option<Timestamp>,
    /// Whether a schedule now fails with an error that is new to a target that knows its alarm.
    pub(super) has_new_error: bool,
    /// The whole error, if the run has failed and is still retained.
    pub(super) error: Option<String>,
    pub(super) origin: Option<Arc<ErrorOrigin>>,
    /// The id that selects the open failures with the run's cause.
    pub(super) failure_group: Option<String>,
    /// The last failure of each other cause that is new to the target. Its error is one line, with its place.
    pub(super) new_causes: Vec<AlarmJob>,
    /// The tripped keys of the gate within the target's route, the latest first.
    pub(super) tripped_keys: Vec<String>,
}

/// An incident, as far as one target may see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IncidentReport {
    pub(super) members: Vec<Arc<AlarmView>>,
    /// The notifications about single alarms that this one replaces, oldest first. There is at least one.
    pub(super) covered: Vec<Notification>,
    /// The affected jobs. They are read just before sending.
    pub(super) jobs: Vec<AlarmJob>,
    /// Whether a limit cut the search for jobs short.
    pub(super) has_more_jobs: bool,
    /// Whether the members have joined an incident that the target already knows.
    pub(super) is_update: bool,
    /// The alarms that keep the incident open, if the members have recovered before its end.
    pub(super) remaining: Vec<Arc<AlarmView>>,
}

impl Notification {
    pub(super) fn new(alarm: Arc<AlarmView>, pending: PendingNotification) -> Notification {
        Notification {
            alarm,
            pending,
            merged: 0,
            log: Vec::new(),
            run: RunDetails::default(),
            ending: Ending::default(),
            failing_again: Vec::new(),
            incident: None,
        }
    }

    /// Returns the notifications that count as delivered with this one.
    pub(super) fn covered(&self) -> &[Notification] {
        self.incident.as_ref().map_or(std::slice::from_ref(self), |report| &report.covered)
    }

    pub(super) fn alarms(&self) -> &[Arc<AlarmView>] {
        self.incident.as_ref().map_or(std::slice::from_ref(&self.alarm), |report| &report.members)
    }

    pub(super) fn severity(&self) -> AlarmSeverity {
        self.alarms().iter().map(|alarm| alarm.row.reading.severity).fold(AlarmSeverity::Warning, Ord::max)
    }

    /// Returns when the first alarm was raised and, if the incident is over, when the last one recovered.
    pub(super) fn period(&self) -> (Timestamp, Option<Timestamp>) {
        let rows = self.alarms().iter().map(|alarm| &alarm.row);
        let is_over =
            self.pending.transition == AlarmTransition::Recovered || rows.clone().all(|row| !row.is_raised());
        let raised = rows.clone().map(|row| row.raised).fold(self.alarm.row.raised, Ord::min);
        (raised, rows.filter_map(|row| row.recovered).max().filter(|_| is_over))
    }

    fn text(&self) -> String {
        self.with_remarks(self.alarm.text_of(self.pending.transition))
    }

    /// Appends the numbers of open failures and of merged occasions.
    pub(super) fn with_remarks(&self, text: String) -> String {
        let bound = if self.ending.is_lower_bound { "at least " } else { "" };
        let text = match self.ending.open_failures {
            None => text,
            Some(1) => format!("{text}; {bound}1 failure is still open"),
            Some(count) => format!("{text}; {bound}{count} failures are still open"),
        };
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
    /// The same for all notifications about one rule and subject, or about one incident.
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
    /// The form of `text` for people, which has one line of the error.
    #[serde(skip)]
    pub(super) summary: String,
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
    /// Present at the end of alarms about failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    open_failures: Option<usize>,
    /// Absent for a local alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    incident_id: Option<String>,
    /// Present if the notification stands for a whole incident.
    #[serde(skip_serializing_if = "Option::is_none")]
    incident: Option<IncidentBody>,
}

#[derive(Debug, Serialize)]
struct IncidentBody {
    cause: String,
    job_count: usize,
    jobs: Vec<JobBody>,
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
        let incident = notification.alarm.incident().zip(notification.incident.as_ref());
        let dedup_key = match incident {
            Some((incident, _)) => format!("{}/incident/{}", self.cluster, incident.id),
            None => self.dedup_key(*rule, subject, *local),
        };
        let (first, (raised, recovered)) = (notification.covered()[0].alarm.row.id, notification.period());
        WebhookBody {
            version: 1,
            event_id: format!("{dedup_key}/{first}/{state}/{}", notification.pending.times),
            dedup_key,
            // The receivers of single alarms know only the released states.
            state: if incident.is_some() && notification.ending.is_unresolved { "ended" } else { state },
            repeated: notification.pending.times,
            merged: NonZeroU64::new(notification.merged),
            rule: rule.as_str(),
            subject: subject.to_string(),
            severity: notification.severity().as_str(),
            text: notification.text(),
            summary: notification.summary(),
            value: row.reading.value,
            threshold: row.reading.threshold,
            unit: rule.unit(),
            raised_at: Some(raised.to_string()),
            recovered_at: recovered.map(|at| at.to_string()),
            scope: if *local { "node" } else { "cluster" },
            cluster: self.cluster.clone(),
            node: self.node.clone(),
            job: row.extension.job.as_deref().map(|job| self.job_body(job, &notification.log)),
            open_failures: notification.ending.open_failures,
            incident_id: notification.alarm.incident().map(|incident| incident.id.to_string()),
            incident: incident.map(|(incident, report)| IncidentBody {
                cause: incident.cause.clone(),
                job_count: report.jobs.len(),
                jobs: report.jobs.iter().take(BODY_JOBS_MAX).map(|job| self.job_body(job, &[])).collect(),
            }),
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
            url: self.webhook_link(job),
        }
    }

    /// Returns the URL of the run's page in the console or, if there is no run, of the job's.
    pub(super) fn link(&self, job: &AlarmJob) -> String {
        let page =
            job.run.map_or_else(|| job.job.to_string(), |run| format!("{}/runs/{}", run.job, run.number));
        format!("{}/jobs/{page}", self.console_url.trim_end_matches('/'))
    }

    /// Returns the URL of the job's page with the run opened. Programs may parse it, so it never changes.
    pub(super) fn webhook_link(&self, job: &AlarmJob) -> String {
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
            summary: TEST_TEXT.into(),
            value: 0,
            threshold: 0,
            unit: "",
            raised_at: None,
            recovered_at: None,
            scope: "cluster",
            cluster: self.cluster.clone(),
            node: self.node.clone(),
            job: None,
            open_failures: None,
            incident_id: None,
            incident: None,
        }
    }

    fn dedup_key(&self, rule: AlarmRule, subject: &AlarmSubject, local: bool) -> String {
        let cluster = &self.cluster;
        // The subject of a local alarm is the node that raised it. Another node sends its recovery after a removal.
        let node_suffix = if local { format!("@{subject}") } else { String::new() };
        format!("{cluster}/{rule}/{subject}{node_suffix}")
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

#[cfg(test)]
pub(super) mod tests;
