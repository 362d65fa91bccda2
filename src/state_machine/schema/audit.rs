//! The audit log of manual operations. A record holds the caller, its address, its reason and the change. It
//! is written by the same command as the operation, so every change has a record and every record has a
//! change. Records are retained up to an age and a count.
//!
//! Records are numbered consecutively, so the oldest one is found without a scan. Only the details of bulk requests are
//! purged out of order. A submit is recorded only if it replaces a job: there are too many others, and a job records its
//! submitter.

use raftsman_domain::{
    Actor, AlarmRule, AlarmSubject, AlarmTarget, CalendarName, GateName, Identity, JobId, JobSet, NodeGroup,
    Role, RunId, Scope, TaskId, Timestamp, TokenId,
};
use serde::{Deserialize, Serialize};

use super::gate::GateChange;
use super::pause::ClusterPause;
use super::schedule_set::MembershipChange;
use super::workflow::StepChoices;

/// An audit record of an operation that changed something.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditRow {
    pub at: Timestamp,
    pub actor: Actor,
    pub event: AuditEvent,
    /// The name that the caller gave for itself, in commands that have such a field; may be empty.
    pub signed_by: String,
    /// The caller's reason; may be empty.
    pub reason: String,
}

/// An audited operation and its target.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AuditEvent {
    Job(AuditedJob, JobAuditEvent),
    Group(NodeGroup, GroupAuditEvent),
    TaskTracker(NodeGroup, Identity, TaskTrackerAuditEvent),
    Token(TokenId, TokenAuditEvent),
    /// An alarm was silenced until this time. `None` means that a silence was ended.
    Alarm(AlarmRule, Option<AlarmSubject>, Option<Timestamp>),
    Limits(Vec<AuditedLimitChange>),
    /// An operation that changes no table.
    Note(Note),
    /// Job files were applied, which created and updated this many jobs.
    JobsApplied {
        set: JobSet,
        created: u32,
        updated: u32,
    },
    /// These jobs were removed from the set.
    JobsPruned {
        set: JobSet,
        tasks: Vec<(NodeGroup, TaskId)>,
    },
    /// A notification target was created or replaced.
    TargetSet {
        name: AlarmTarget,
    },
    TargetDeleted {
        name: AlarmTarget,
    },
    /// A workflow was retried as this new run, and some of its steps were rerun or skipped.
    StepsRetried {
        job: AuditedJob,
        run: RunId,
        steps: StepChoices,
    },
    Gate(NodeGroup, GateName, GateChange),
    /// A calendar got this revision, or was deleted if it is `None`.
    Calendar(CalendarName, Option<u64>),
    /// These schedules joined the set of an application, moved to another set or were pruned.
    ScheduleSet {
        set: JobSet,
        change: MembershipChange,
        tasks: Vec<(NodeGroup, TaskId)>,
    },
    /// The summary of a large bulk request.
    Bulk(BulkSummary),
    /// Like `Job`, for an operation that a summary counts.
    BulkDetail(AuditedJob, JobAuditEvent),
    /// All node groups were paused or all alarms silenced, with this end.
    ClusterPaused(ClusterPause, Option<Timestamp>),
    ClusterResumed(ClusterPause),
}

/// What a large bulk request has changed so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BulkSummary {
    /// The event of the first job, which names the action.
    pub first: JobAuditEvent,
    /// `None` if the jobs are in several node groups.
    pub node_group: Option<NodeGroup>,
    pub count: u64,
}

/// The identifiers of a job at the time of the operation. The job may have been purged since.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditedJob {
    pub id: JobId,
    pub node_group: NodeGroup,
    pub task_id: TaskId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum JobAuditEvent {
    /// The job was cancelled, and none of its runs will start.
    Cancelled,
    /// The job's executing runs were asked to stop.
    CancelRequested,
    Terminated(RunId),
    /// A run was retried as this new run.
    Retried(RunId),
    Suspended,
    Resumed,
    Triggered(RunId),
    Deleted,
    /// The job now has this revision.
    Updated(u32),
    /// A submit replaced the job, which has this revision now.
    Replaced(u32),
    /// This dead run was dismissed.
    Dismissed(RunId),
    /// This run was terminated with its cleanup steps.
    Stopped(RunId),
    SuspendedUntil(Timestamp),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GroupAuditEvent {
    Paused,
    Resumed,
    Deleted,
    /// This many feedback items were queued for delivery again.
    FeedbackRetried(u32),
    FeedbackDropped(u32),
    /// This many jobs that had never started were cancelled.
    WaitingCancelled(u32),
    PausedUntil(Timestamp),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TaskTrackerAuditEvent {
    Drained {
        /// Whether the process was also asked to exit.
        leave: bool,
    },
    Undrained,
    /// The concurrency override was set, or removed if `None`.
    Slots(Option<u32>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TokenAuditEvent {
    Created { name: Identity, role: Role, scope: Scope, expires: Option<Timestamp> },
    Revoked { name: Identity },
    CreatedWithRoles { name: Identity, roles: Vec<Role>, scope: Scope, expires: Option<Timestamp> },
}

/// A change of one cluster limit.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditedLimitChange {
    /// One of [`FIELDS`](super::limits::FIELDS).
    pub name: String,
    pub from: u64,
    pub to: u64,
}

/// An operation that took effect outside the tables, such as a membership change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Note {
    pub kind: NoteKind,
    /// The name or address of the affected JobTracker; empty for all of them.
    pub node: String,
    /// Human-readable details, such as the new log filter.
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NoteKind {
    NodeAdded,
    NodePromoted,
    NodeRemoved,
    LeaderMoved,
    UpgradeFinished,
    LogLevelSet,
    SnapshotSaved,
    /// This variant and the next exist from feature level 12 on. They are written offline, and never appear in the Raft log.
    SnapshotRestored,
    ClusterRecovered,
}

impl NoteKind {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation, if there is one.
    pub fn action_name(self) -> &'static str {
        match self {
            NoteKind::NodeAdded => "cluster add",
            NoteKind::NodePromoted => "cluster promote",
            NoteKind::NodeRemoved => "cluster remove",
            NoteKind::LeaderMoved => "cluster transfer-leader",
            NoteKind::UpgradeFinished => "cluster finish-upgrade",
            NoteKind::LogLevelSet => "node log-level",
            NoteKind::SnapshotSaved => "snapshot save",
            NoteKind::SnapshotRestored => "snapshot restore",
            NoteKind::ClusterRecovered => "cluster recover",
        }
    }
}

/// The range of the numbers of retained records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditRange {
    pub first: u64,
    /// The number of the next record.
    pub next: u64,
}

impl AuditRange {
    /// The length of the range, which includes the gaps that purged details have left.
    pub fn count(self) -> u64 {
        self.next.saturating_sub(self.first)
    }
}

impl AuditEvent {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation, if there is one.
    pub fn action_name(&self) -> &'static str {
        match self {
            AuditEvent::Job(_, event)
            | AuditEvent::BulkDetail(_, event)
            | AuditEvent::Bulk(BulkSummary { first: event, .. }) => match event {
                JobAuditEvent::Cancelled | JobAuditEvent::CancelRequested => "job cancel",
                JobAuditEvent::Terminated(_) | JobAuditEvent::Stopped(_) => "job terminate",
                JobAuditEvent::Retried(_) => "job retry",
                JobAuditEvent::Suspended | JobAuditEvent::SuspendedUntil(_) => "job suspend",
                JobAuditEvent::Resumed => "job resume",
                JobAuditEvent::Triggered(_) => "job trigger",
                JobAuditEvent::Deleted => "job delete",
                JobAuditEvent::Updated(_) => "job update",
                JobAuditEvent::Replaced(_) => "job submit",
                JobAuditEvent::Dismissed(_) => "job dismiss",
            },
            AuditEvent::Group(_, event) => match event {
                GroupAuditEvent::Paused | GroupAuditEvent::PausedUntil(_) => "group pause",
                GroupAuditEvent::Resumed => "group resume",
                GroupAuditEvent::Deleted => "group delete",
                GroupAuditEvent::FeedbackRetried(_) => "feedback retry",
                GroupAuditEvent::FeedbackDropped(_) => "feedback drop",
                GroupAuditEvent::WaitingCancelled(_) => "job cancel",
            },
            AuditEvent::TaskTracker(_, _, event) => match event {
                TaskTrackerAuditEvent::Drained { .. } => "tasktracker drain",
                TaskTrackerAuditEvent::Undrained => "tasktracker undrain",
                TaskTrackerAuditEvent::Slots(_) => "tasktracker slots",
            },
            AuditEvent::Token(id, event) if id.is_login_session() => match event {
                TokenAuditEvent::Created { .. } | TokenAuditEvent::CreatedWithRoles { .. } => "auth login",
                TokenAuditEvent::Revoked { .. } => "auth logout",
            },
            AuditEvent::Token(
                _,
                TokenAuditEvent::Created { .. } | TokenAuditEvent::CreatedWithRoles { .. },
            ) => "auth create",
            AuditEvent::Token(_, TokenAuditEvent::Revoked { .. }) => "auth revoke",
            AuditEvent::Alarm(_, _, Some(_)) | AuditEvent::ClusterPaused(ClusterPause::Alarms, _) => {
                "alarm silence"
            }
            AuditEvent::Alarm(_, _, None) | AuditEvent::ClusterResumed(ClusterPause::Alarms) => {
                "alarm unsilence"
            }
            AuditEvent::ClusterPaused(ClusterPause::Groups, _) => "group pause",
            AuditEvent::ClusterResumed(ClusterPause::Groups) => "group resume",
            AuditEvent::Limits(_) => "cluster limits",
            AuditEvent::Note(note) => note.kind.action_name(),
            AuditEvent::JobsApplied { .. } => "apply",
            AuditEvent::JobsPruned { .. } => "apply --prune",
            AuditEvent::ScheduleSet { change: MembershipChange::Prune { .. }, .. } => "schedule prune",
            AuditEvent::ScheduleSet { .. } => "schedule declare",
            AuditEvent::TargetSet { .. } => "alarm target set",
            AuditEvent::TargetDeleted { .. } => "alarm target delete",
            AuditEvent::StepsRetried { .. } => "job retry",
            AuditEvent::Gate(_, _, change) => change.action_name(),
            AuditEvent::Calendar(_, Some(_)) => "calendar set",
            AuditEvent::Calendar(_, None) => "calendar delete",
        }
    }

    pub fn node_group(&self) -> Option<&NodeGroup> {
        match self {
            AuditEvent::Job(job, _)
            | AuditEvent::BulkDetail(job, _)
            | AuditEvent::StepsRetried { job, .. } => Some(&job.node_group),
            AuditEvent::Bulk(summary) => summary.node_group.as_ref(),
            AuditEvent::Group(group, _)
            | AuditEvent::TaskTracker(group, ..)
            | AuditEvent::Gate(group, ..) => Some(group),
            AuditEvent::Token(..)
            | AuditEvent::Calendar(..)
            | AuditEvent::Alarm(..)
            | AuditEvent::ClusterPaused(..)
            | AuditEvent::ClusterResumed(_)
            | AuditEvent::Limits(_)
            | AuditEvent::Note(_)
            | AuditEvent::JobsApplied { .. }
            | AuditEvent::JobsPruned { .. }
            | AuditEvent::ScheduleSet { .. }
            | AuditEvent::TargetSet { .. }
            | AuditEvent::TargetDeleted { .. } => None,
        }
    }

    /// Returns the target of the operation, such as a job, run, TaskTracker or token. It is empty for the
    /// whole cluster.
    pub fn target(&self) -> String {
        match self {
            AuditEvent::Job(
                _,
                JobAuditEvent::Terminated(run) | JobAuditEvent::Stopped(run) | JobAuditEvent::Dismissed(run),
            )
            | AuditEvent::BulkDetail(_, JobAuditEvent::Terminated(run) | JobAuditEvent::Dismissed(run)) => {
                run.to_string()
            }
            AuditEvent::Job(job, _)
            | AuditEvent::BulkDetail(job, _)
            | AuditEvent::StepsRetried { job, .. } => job.id.to_string(),
            AuditEvent::Group(group, _) => group.to_string(),
            AuditEvent::TaskTracker(_, identity, _) => identity.to_string(),
            AuditEvent::Token(id, _) => id.to_string(),
            AuditEvent::Alarm(rule, None, _) => rule.to_string(),
            AuditEvent::Alarm(rule, Some(subject), _) => format!("{rule} {subject}"),
            AuditEvent::Limits(_)
            | AuditEvent::Bulk(_)
            | AuditEvent::ClusterPaused(..)
            | AuditEvent::ClusterResumed(_) => String::new(),
            AuditEvent::Note(note) => note.node.clone(),
            AuditEvent::JobsApplied { set, .. }
            | AuditEvent::JobsPruned { set, .. }
            | AuditEvent::ScheduleSet { set, .. } => set.to_string(),
            AuditEvent::TargetSet { name } | AuditEvent::TargetDeleted { name } => name.to_string(),
            AuditEvent::Gate(_, name, _) => name.to_string(),
            AuditEvent::Calendar(name, _) => name.to_string(),
        }
    }
}
