//! The audit log of manual operations. A record holds the caller, its address, its reason and the change. It
//! is written by the same command as the operation, so every change has a record and every record has a
//! change. Records are retained up to an age and a count.
//!
//! Records are numbered consecutively, so the oldest one is found without a scan. A submit is recorded only
//! if it replaces a job: there are too many others, and a job records its submitter.

use serde::{Deserialize, Serialize};

use super::command::{Command, JobRef, RetryTarget, RunRef};
use super::key::Key;
use super::limits::{FIELDS, Limits};
use super::reply::{CancelReply, OperationReply, Reply, UpdateReply};
use super::row::Row;
use super::token::SetToken;
use crate::domain::{
    Actor, AlarmRule, AlarmSubject, Identity, JobId, JobSpec, NodeGroup, Role, RunId, Scope, TaskId,
    Timestamp, TokenId,
};
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GroupAuditEvent {
    Paused,
    Resumed,
    Deleted,
    /// This many feedback items were queued for delivery again.
    FeedbackRetried(u32),
    FeedbackDropped(u32),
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
}

/// A change of one cluster limit.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditedLimitChange {
    /// One of [`FIELDS`].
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
}

impl NoteKind {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation.
    pub fn action_name(self) -> &'static str {
        match self {
            NoteKind::NodeAdded => "cluster add",
            NoteKind::NodePromoted => "cluster promote",
            NoteKind::NodeRemoved => "cluster remove",
            NoteKind::LeaderMoved => "cluster transfer-leader",
            NoteKind::UpgradeFinished => "cluster finish-upgrade",
            NoteKind::LogLevelSet => "node log-level",
            NoteKind::SnapshotSaved => "snapshot save",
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
    pub fn count(self) -> u64 {
        self.next.saturating_sub(self.first)
    }
}

/// The state that an audit record needs. It is captured before the operation, which may delete or change it.
pub(crate) struct PendingAudit {
    job: Option<AuditedJob>,
    limits: Limits,
}

impl PendingAudit {
    pub(crate) fn capture(change: &Change<'_>, command: &Command) -> Result<PendingAudit, BaseError> {
        let id = match command.innermost() {
            Command::Cancel(cancel) => resolve_job(change, &cancel.job)?,
            Command::Suspend(on) | Command::Resume(on) | Command::Trigger(on) | Command::Delete(on) => {
                resolve_job(change, &on.job)?
            }
            Command::Update(update) => resolve_job(change, &update.job)?,
            Command::Terminate(terminate) => Some(terminate.run.job),
            Command::Retry(retry) => match &retry.target {
                RetryTarget::Run(run) | RetryTarget::Unresolved(run) => Some(run.job),
                RetryTarget::LastDead(job) => resolve_job(change, job)?,
            },
            Command::Dismiss(dismiss) => match &dismiss.run {
                RunRef::Id(run) => Some(run.job),
                RunRef::LastDead(job) => resolve_job(change, job)?,
            },
            _ => None,
        };
        let row = id.map(|id| change.job(id)).transpose()?.flatten();
        let job = id.zip(row).map(|(id, row)| AuditedJob {
            id,
            node_group: row.spec.node_group.clone(),
            task_id: row.spec.task_id.clone(),
        });
        Ok(PendingAudit { job, limits: *change.limits() })
    }

    /// Writes an audit record if the operation changed anything.
    pub(crate) fn write(self, change: &mut Change<'_>, actor: &Actor, command: &Command, reply: &Reply) {
        let command = command.innermost();
        let Some(event) = self.event(change, command, reply) else { return };
        let (signed_by, reason) = signer_and_reason(command);
        let row = AuditRow {
            at: change.now(),
            actor: actor.clone(),
            event,
            signed_by: signed_by.to_owned(),
            reason: reason.to_owned(),
        };
        append(change, row);
    }

    fn event(self, change: &Change<'_>, command: &Command, reply: &Reply) -> Option<AuditEvent> {
        let on_job = |event| Some(AuditEvent::Job(self.job.clone()?, event));
        let on_group = |group: &NodeGroup, event| Some(AuditEvent::Group(group.clone(), event));
        match (command, reply) {
            (_, Reply::Cancelled(CancelReply::Cancelled(_))) => on_job(JobAuditEvent::Cancelled),
            (_, Reply::Cancelled(CancelReply::CancelRequested(_))) => on_job(JobAuditEvent::CancelRequested),
            (Command::Terminate(terminate), Reply::Terminating(_)) => {
                on_job(JobAuditEvent::Terminated(terminate.run))
            }
            (_, Reply::Retried(run)) => on_job(JobAuditEvent::Retried(*run)),
            (_, Reply::Updated(UpdateReply::Updated(_, revision))) => {
                on_job(JobAuditEvent::Updated(*revision))
            }
            (_, Reply::Operation(OperationReply::Triggered(run))) => on_job(JobAuditEvent::Triggered(*run)),
            (_, Reply::Operation(OperationReply::Deleted(_))) => on_job(JobAuditEvent::Deleted),
            (_, Reply::Operation(OperationReply::Dismissed(run))) => on_job(JobAuditEvent::Dismissed(*run)),
            // `Ended` means that the job had no runs left to start.
            (
                Command::Suspend(_),
                Reply::Operation(OperationReply::Suspended(_) | OperationReply::Ended(_)),
            ) => on_job(JobAuditEvent::Suspended),
            (Command::Resume(_), Reply::Operation(OperationReply::Resumed(_) | OperationReply::Ended(_))) => {
                on_job(JobAuditEvent::Resumed)
            }
            (Command::PauseQueue(it), Reply::Changed(true)) => {
                on_group(&it.node_group, GroupAuditEvent::Paused)
            }
            (Command::ResumeQueue(it), Reply::Changed(true)) => {
                on_group(&it.node_group, GroupAuditEvent::Resumed)
            }
            (Command::DeleteGroup(it), Reply::Done) => on_group(&it.node_group, GroupAuditEvent::Deleted),
            (Command::FeedbackRetry(it), Reply::FeedbackMoved(count)) if *count > 0 => {
                on_group(&it.client_group, GroupAuditEvent::FeedbackRetried(*count))
            }
            (Command::FeedbackDrop(it), Reply::FeedbackMoved(count)) if *count > 0 => {
                on_group(&it.client_group, GroupAuditEvent::FeedbackDropped(*count))
            }
            (Command::Drain(it), Reply::Changed(true)) => {
                let event = TaskTrackerAuditEvent::Drained { leave: it.leave };
                Some(AuditEvent::TaskTracker(it.node_group.clone(), it.identity.clone(), event))
            }
            (Command::Undrain(it), Reply::Changed(true)) => {
                let event = TaskTrackerAuditEvent::Undrained;
                Some(AuditEvent::TaskTracker(it.node_group.clone(), it.identity.clone(), event))
            }
            (Command::SetSlots(it), Reply::Changed(true)) => {
                let event = TaskTrackerAuditEvent::Slots(it.slots);
                Some(AuditEvent::TaskTracker(it.node_group.clone(), it.identity.clone(), event))
            }
            (Command::SetToken(SetToken::Create(id, token)), Reply::Changed(true)) => {
                let (name, role, scope) = (token.name.clone(), token.role, token.scope.clone());
                let event = TokenAuditEvent::Created { name, role, scope, expires: token.expires };
                Some(AuditEvent::Token(id.clone(), event))
            }
            (Command::SetToken(SetToken::Revoke(id)), Reply::Changed(true)) => {
                // The indexes still show the state before this command.
                let name = change.indexes().token(id)?.token.name.clone();
                Some(AuditEvent::Token(id.clone(), TokenAuditEvent::Revoked { name }))
            }
            (Command::SilenceAlarm(it), Reply::Done) => {
                Some(AuditEvent::Alarm(it.rule, it.subject.clone(), it.until))
            }
            (Command::SetLimits(set), Reply::Done) => {
                let changed = changed(&self.limits, &set.limits);
                (!changed.is_empty()).then_some(AuditEvent::Limits(changed))
            }
            (Command::Note(note), Reply::Done) => Some(AuditEvent::Note(note.clone())),
            _ => None,
        }
    }
}

/// Records that a submit replaced a job, which now has this revision.
pub(crate) fn write_replacement(
    change: &mut Change<'_>,
    actor: &Actor,
    (id, spec): (JobId, &JobSpec),
    revision: u32,
) {
    let job = AuditedJob { id, node_group: spec.node_group.clone(), task_id: spec.task_id.clone() };
    let event = AuditEvent::Job(job, JobAuditEvent::Replaced(revision));
    let (at, actor) = (change.now(), actor.clone());
    append(change, AuditRow { at, actor, event, signed_by: String::new(), reason: String::new() });
}

fn append(change: &mut Change<'_>, row: AuditRow) {
    let number = change.audit().next;
    change.audit().next += 1;
    change.put_new(Key::Audit(number), Row::Audit(Box::new(row)));
}

fn resolve_job(change: &Change<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(id) => Ok(Some(*id)),
        JobRef::Key(group, task) => change.task_key(group, task),
    }
}

/// Returns the name that the caller gave for itself, and its reason.
fn signer_and_reason(command: &Command) -> (&str, &str) {
    match command {
        Command::Cancel(it) => ("", &it.reason),
        Command::Terminate(it) => ("", &it.reason),
        Command::Retry(it) => ("", &it.reason),
        Command::Dismiss(it) => ("", &it.reason),
        Command::Suspend(it) | Command::Resume(it) | Command::Trigger(it) | Command::Delete(it) => {
            ("", &it.reason)
        }
        Command::Update(it) => ("", &it.reason),
        Command::PauseQueue(it) => (&it.by, &it.reason),
        Command::Drain(it) => (&it.by, &it.reason),
        Command::SilenceAlarm(it) => (it.by.as_str(), ""),
        _ => ("", ""),
    }
}

fn changed(old: &Limits, new: &Limits) -> Vec<AuditedLimitChange> {
    let set = FIELDS.iter().filter(|field| field.get(old) != field.get(new));
    set.map(|field| AuditedLimitChange { name: field.name.into(), from: field.get(old), to: field.get(new) })
        .collect()
}

/// Purges the oldest records until none is older than `oldest_retained` and at most `records_max` remain.
/// Returns false if it used up `budget` deletions.
pub(crate) fn purge_old(
    change: &mut Change<'_>,
    oldest_retained: Timestamp,
    records_max: u64,
    budget: usize,
) -> Result<bool, BaseError> {
    for _ in 0..budget {
        let range = *change.audit();
        if range.count() == 0 {
            return Ok(true);
        }
        let key = Key::Audit(range.first);
        if range.count() <= records_max
            && change.audit_row(range.first)?.is_none_or(|row| row.at >= oldest_retained)
        {
            return Ok(true);
        }
        change.delete(key)?;
        change.audit().first += 1;
    }
    Ok(false)
}

impl AuditEvent {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation.
    pub fn action_name(&self) -> &'static str {
        match self {
            AuditEvent::Job(_, event) => match event {
                JobAuditEvent::Cancelled | JobAuditEvent::CancelRequested => "job cancel",
                JobAuditEvent::Terminated(_) => "job terminate",
                JobAuditEvent::Retried(_) => "job retry",
                JobAuditEvent::Suspended => "job suspend",
                JobAuditEvent::Resumed => "job resume",
                JobAuditEvent::Triggered(_) => "job trigger",
                JobAuditEvent::Deleted => "job delete",
                JobAuditEvent::Updated(_) => "job update",
                JobAuditEvent::Replaced(_) => "job submit",
                JobAuditEvent::Dismissed(_) => "job dismiss",
            },
            AuditEvent::Group(_, event) => match event {
                GroupAuditEvent::Paused => "group pause",
                GroupAuditEvent::Resumed => "group resume",
                GroupAuditEvent::Deleted => "group delete",
                GroupAuditEvent::FeedbackRetried(_) => "feedback retry",
                GroupAuditEvent::FeedbackDropped(_) => "feedback drop",
            },
            AuditEvent::TaskTracker(_, _, event) => match event {
                TaskTrackerAuditEvent::Drained { .. } => "tasktracker drain",
                TaskTrackerAuditEvent::Undrained => "tasktracker undrain",
                TaskTrackerAuditEvent::Slots(_) => "tasktracker slots",
            },
            AuditEvent::Token(_, TokenAuditEvent::Created { .. }) => "auth create",
            AuditEvent::Token(_, TokenAuditEvent::Revoked { .. }) => "auth revoke",
            AuditEvent::Alarm(_, _, Some(_)) => "alarm silence",
            AuditEvent::Alarm(_, _, None) => "alarm unsilence",
            AuditEvent::Limits(_) => "cluster limits",
            AuditEvent::Note(note) => note.kind.action_name(),
        }
    }

    pub fn node_group(&self) -> Option<&NodeGroup> {
        match self {
            AuditEvent::Job(job, _) => Some(&job.node_group),
            AuditEvent::Group(group, _) | AuditEvent::TaskTracker(group, ..) => Some(group),
            AuditEvent::Token(..) | AuditEvent::Alarm(..) | AuditEvent::Limits(_) | AuditEvent::Note(_) => {
                None
            }
        }
    }

    /// Returns the target of the operation, such as a job, run, TaskTracker or token. It is empty for the
    /// whole cluster.
    pub fn target(&self) -> String {
        match self {
            AuditEvent::Job(_, JobAuditEvent::Terminated(run) | JobAuditEvent::Dismissed(run)) => {
                run.to_string()
            }
            AuditEvent::Job(job, _) => job.id.to_string(),
            AuditEvent::Group(group, _) => group.to_string(),
            AuditEvent::TaskTracker(_, identity, _) => identity.to_string(),
            AuditEvent::Token(id, _) => id.to_string(),
            AuditEvent::Alarm(rule, None, _) => rule.to_string(),
            AuditEvent::Alarm(rule, Some(subject), _) => format!("{rule} {subject}"),
            AuditEvent::Limits(_) => String::new(),
            AuditEvent::Note(note) => note.node.clone(),
        }
    }
}
