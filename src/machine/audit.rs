//! The audit log of manual operations. A record holds the caller, its address, its reason and the change. It
//! is written by the same command as the operation, so every change has a record and every record has a
//! change. Records are retained up to an age and a count.
//!
//! Records are numbered consecutively, so the oldest one is found without a scan. A submit is recorded only
//! if it replaces a job: there are too many others, and a job records its submitter.

use serde::{Deserialize, Serialize};

use super::base::BaseError;
use super::change::Change;
use super::command::{Command, JobRef, RetryOf, RunRef};
use super::key::Key;
use super::limits::{FIELDS, Limits};
use super::reply::{ActAnswer, CancelAnswer, Reply, UpdateAnswer};
use super::row::Row;
use super::token::SetToken;
use crate::domain::{
    Actor, AlarmRule, AlarmSubject, Identity, JobId, JobSpec, NodeGroup, Role, RunId, Scope, TaskId,
    Timestamp, TokenId,
};

/// An audit record of an operation that changed something.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditRow {
    pub at: Timestamp,
    pub actor: Actor,
    pub deed: Deed,
    /// The name that the caller gave for itself, in commands that have such a field; may be empty.
    pub signed: String,
    /// The caller's reason; may be empty.
    pub reason: String,
}

/// An audited operation and its target.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Deed {
    Job(AuditedJob, JobDeed),
    Group(NodeGroup, GroupDeed),
    TaskTracker(NodeGroup, Identity, TaskTrackerDeed),
    Token(TokenId, TokenDeed),
    /// An alarm was silenced until this time. `None` means that a silence was ended.
    Alarm(AlarmRule, Option<AlarmSubject>, Option<Timestamp>),
    Limits(Vec<LimitSet>),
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
pub enum JobDeed {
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
pub enum GroupDeed {
    Paused,
    Resumed,
    Deleted,
    /// This many feedback items were queued for delivery again.
    FeedbackRetried(u32),
    FeedbackDropped(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TaskTrackerDeed {
    Drained {
        /// Whether the process was also asked to exit.
        leave: bool,
    },
    Undrained,
    /// The concurrency override was set, or removed if `None`.
    Slots(Option<u32>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TokenDeed {
    Created { name: Identity, role: Role, scope: Scope, expires: Option<Timestamp> },
    Revoked { name: Identity },
}

/// A change of one cluster limit.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LimitSet {
    /// One of [`FIELDS`].
    pub name: String,
    pub from: u64,
    pub to: u64,
}

/// An operation that took effect outside the tables, such as a membership change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Note {
    pub what: NoteOf,
    /// The name or address of the affected JobTracker; empty for all of them.
    pub node: String,
    /// Human-readable details, such as the new log filter.
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NoteOf {
    NodeAdded,
    NodePromoted,
    NodeRemoved,
    LeaderMoved,
    UpgradeFinished,
    LogLevelSet,
    SnapshotSaved,
}

impl NoteOf {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation.
    pub fn words(self) -> &'static str {
        match self {
            NoteOf::NodeAdded => "cluster add",
            NoteOf::NodePromoted => "cluster promote",
            NoteOf::NodeRemoved => "cluster remove",
            NoteOf::LeaderMoved => "cluster transfer-leader",
            NoteOf::UpgradeFinished => "cluster finish-upgrade",
            NoteOf::LogLevelSet => "node log-level",
            NoteOf::SnapshotSaved => "snapshot save",
        }
    }
}

/// The range of the numbers of retained records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuditSpan {
    pub first: u64,
    /// The number of the next record.
    pub next: u64,
}

impl AuditSpan {
    pub fn count(self) -> u64 {
        self.next.saturating_sub(self.first)
    }
}

/// The state that an audit record needs. It is captured before the operation, which may delete or change it.
pub(super) struct Before {
    job: Option<AuditedJob>,
    limits: Limits,
}

impl Before {
    pub(super) fn of(change: &Change<'_>, act: &Command) -> Result<Before, BaseError> {
        let id = match act.innermost() {
            Command::Cancel(cancel) => find(change, &cancel.job)?,
            Command::Suspend(on) | Command::Resume(on) | Command::Trigger(on) | Command::Delete(on) => {
                find(change, &on.job)?
            }
            Command::Update(update) => find(change, &update.job)?,
            Command::Terminate(terminate) => Some(terminate.run.job),
            Command::Retry(retry) => match &retry.of {
                RetryOf::Run(run) | RetryOf::Unresolved(run) => Some(run.job),
                RetryOf::LastDead(job) => find(change, job)?,
            },
            Command::Dismiss(dismiss) => match &dismiss.run {
                RunRef::Id(run) => Some(run.job),
                RunRef::LastDead(job) => find(change, job)?,
            },
            _ => None,
        };
        let row = id.map(|id| change.job(id)).transpose()?.flatten();
        let job = id.zip(row).map(|(id, row)| AuditedJob {
            id,
            node_group: row.spec.node_group.clone(),
            task_id: row.spec.task_id.clone(),
        });
        Ok(Before { job, limits: *change.limits() })
    }

    /// Writes an audit record if the operation changed anything.
    pub(super) fn write(self, change: &mut Change<'_>, actor: &Actor, act: &Command, reply: &Reply) {
        let act = act.innermost();
        let Some(deed) = self.deed(change, act, reply) else { return };
        let (signed, reason) = said(act);
        let row = AuditRow {
            at: change.now(),
            actor: actor.clone(),
            deed,
            signed: signed.to_owned(),
            reason: reason.to_owned(),
        };
        append(change, row);
    }

    fn deed(self, change: &Change<'_>, act: &Command, reply: &Reply) -> Option<Deed> {
        let on_job = |deed| Some(Deed::Job(self.job.clone()?, deed));
        let on_group = |group: &NodeGroup, deed| Some(Deed::Group(group.clone(), deed));
        match (act, reply) {
            (_, Reply::Cancelled(CancelAnswer::Cancelled(_))) => on_job(JobDeed::Cancelled),
            (_, Reply::Cancelled(CancelAnswer::CancelRequested(_))) => on_job(JobDeed::CancelRequested),
            (Command::Terminate(terminate), Reply::Terminating(_)) => {
                on_job(JobDeed::Terminated(terminate.run))
            }
            (_, Reply::Retried(run)) => on_job(JobDeed::Retried(*run)),
            (_, Reply::Updated(UpdateAnswer::Updated(_, revision))) => on_job(JobDeed::Updated(*revision)),
            (_, Reply::Acted(ActAnswer::Triggered(run))) => on_job(JobDeed::Triggered(*run)),
            (_, Reply::Acted(ActAnswer::Deleted(_))) => on_job(JobDeed::Deleted),
            (_, Reply::Acted(ActAnswer::Dismissed(run))) => on_job(JobDeed::Dismissed(*run)),
            // `Ended` means that the job had no runs left to start.
            (Command::Suspend(_), Reply::Acted(ActAnswer::Suspended(_) | ActAnswer::Ended(_))) => {
                on_job(JobDeed::Suspended)
            }
            (Command::Resume(_), Reply::Acted(ActAnswer::Resumed(_) | ActAnswer::Ended(_))) => {
                on_job(JobDeed::Resumed)
            }
            (Command::PauseQueue(it), Reply::Switched(true)) => on_group(&it.node_group, GroupDeed::Paused),
            (Command::ResumeQueue(it), Reply::Switched(true)) => on_group(&it.node_group, GroupDeed::Resumed),
            (Command::DeleteGroup(it), Reply::Done) => on_group(&it.node_group, GroupDeed::Deleted),
            (Command::FeedbackRetry(it), Reply::FeedbackMoved(count)) if *count > 0 => {
                on_group(&it.client_group, GroupDeed::FeedbackRetried(*count))
            }
            (Command::FeedbackDrop(it), Reply::FeedbackMoved(count)) if *count > 0 => {
                on_group(&it.client_group, GroupDeed::FeedbackDropped(*count))
            }
            (Command::Drain(it), Reply::Switched(true)) => {
                let deed = TaskTrackerDeed::Drained { leave: it.leave };
                Some(Deed::TaskTracker(it.node_group.clone(), it.identity.clone(), deed))
            }
            (Command::Undrain(it), Reply::Switched(true)) => {
                let deed = TaskTrackerDeed::Undrained;
                Some(Deed::TaskTracker(it.node_group.clone(), it.identity.clone(), deed))
            }
            (Command::SetSlots(it), Reply::Switched(true)) => {
                let deed = TaskTrackerDeed::Slots(it.slots);
                Some(Deed::TaskTracker(it.node_group.clone(), it.identity.clone(), deed))
            }
            (Command::SetToken(SetToken::Create(id, token)), Reply::Switched(true)) => {
                let (name, role, scope) = (token.name.clone(), token.role, token.scope.clone());
                let deed = TokenDeed::Created { name, role, scope, expires: token.expires };
                Some(Deed::Token(id.clone(), deed))
            }
            (Command::SetToken(SetToken::Revoke(id)), Reply::Switched(true)) => {
                // The indexes still show the state before this command.
                let name = change.indexes().token(id)?.token.name.clone();
                Some(Deed::Token(id.clone(), TokenDeed::Revoked { name }))
            }
            (Command::SilenceAlarm(it), Reply::Done) => {
                Some(Deed::Alarm(it.rule, it.subject.clone(), it.until))
            }
            (Command::SetLimits(set), Reply::Done) => {
                let changed = changed(&self.limits, &set.limits);
                (!changed.is_empty()).then_some(Deed::Limits(changed))
            }
            (Command::Note(note), Reply::Done) => Some(Deed::Note(note.clone())),
            _ => None,
        }
    }
}

/// Records that a submit replaced a job, which now has this revision.
pub(super) fn write_replacement(
    change: &mut Change<'_>,
    actor: &Actor,
    (id, spec): (JobId, &JobSpec),
    revision: u32,
) {
    let job = AuditedJob { id, node_group: spec.node_group.clone(), task_id: spec.task_id.clone() };
    let deed = Deed::Job(job, JobDeed::Replaced(revision));
    let (at, actor) = (change.now(), actor.clone());
    append(change, AuditRow { at, actor, deed, signed: String::new(), reason: String::new() });
}

fn append(change: &mut Change<'_>, row: AuditRow) {
    let number = change.audit().next;
    change.audit().next += 1;
    change.put_new(Key::Audit(number), Row::Audit(Box::new(row)));
}

fn find(change: &Change<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(id) => Ok(Some(*id)),
        JobRef::Key(group, task) => change.task_key(group, task),
    }
}

/// Returns the name that the caller gave for itself, and its reason.
fn said(act: &Command) -> (&str, &str) {
    match act {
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

fn changed(old: &Limits, new: &Limits) -> Vec<LimitSet> {
    let set = FIELDS.iter().filter(|field| field.get(old) != field.get(new));
    set.map(|field| LimitSet { name: field.name.into(), from: field.get(old), to: field.get(new) }).collect()
}

/// Purges the oldest records until none is older than `oldest_retained` and at most `records_max` remain.
/// Returns false if it used up `budget` deletions.
pub(super) fn forget_old(
    change: &mut Change<'_>,
    oldest_kept: Timestamp,
    most: u64,
    budget: usize,
) -> Result<bool, BaseError> {
    for _ in 0..budget {
        let span = *change.audit();
        if span.count() == 0 {
            return Ok(true);
        }
        let key = Key::Audit(span.first);
        if span.count() <= most && change.audit_row(span.first)?.is_none_or(|row| row.at >= oldest_kept) {
            return Ok(true);
        }
        change.delete(key)?;
        change.audit().first += 1;
    }
    Ok(false)
}

impl Deed {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation.
    pub fn words(&self) -> &'static str {
        match self {
            Deed::Job(_, deed) => match deed {
                JobDeed::Cancelled | JobDeed::CancelRequested => "job cancel",
                JobDeed::Terminated(_) => "job terminate",
                JobDeed::Retried(_) => "job retry",
                JobDeed::Suspended => "job suspend",
                JobDeed::Resumed => "job resume",
                JobDeed::Triggered(_) => "job trigger",
                JobDeed::Deleted => "job delete",
                JobDeed::Updated(_) => "job update",
                JobDeed::Replaced(_) => "job submit",
                JobDeed::Dismissed(_) => "job dismiss",
            },
            Deed::Group(_, deed) => match deed {
                GroupDeed::Paused => "group pause",
                GroupDeed::Resumed => "group resume",
                GroupDeed::Deleted => "group delete",
                GroupDeed::FeedbackRetried(_) => "feedback retry",
                GroupDeed::FeedbackDropped(_) => "feedback drop",
            },
            Deed::TaskTracker(_, _, deed) => match deed {
                TaskTrackerDeed::Drained { .. } => "tasktracker drain",
                TaskTrackerDeed::Undrained => "tasktracker undrain",
                TaskTrackerDeed::Slots(_) => "tasktracker slots",
            },
            Deed::Token(_, TokenDeed::Created { .. }) => "auth create",
            Deed::Token(_, TokenDeed::Revoked { .. }) => "auth revoke",
            Deed::Alarm(_, _, Some(_)) => "alarm silence",
            Deed::Alarm(_, _, None) => "alarm unsilence",
            Deed::Limits(_) => "cluster limits",
            Deed::Note(note) => note.what.words(),
        }
    }

    pub fn node_group(&self) -> Option<&NodeGroup> {
        match self {
            Deed::Job(job, _) => Some(&job.node_group),
            Deed::Group(group, _) | Deed::TaskTracker(group, ..) => Some(group),
            Deed::Token(..) | Deed::Alarm(..) | Deed::Limits(_) | Deed::Note(_) => None,
        }
    }

    /// Returns the target of the operation, such as a job, run, TaskTracker or token. It is empty for the
    /// whole cluster.
    pub fn target(&self) -> String {
        match self {
            Deed::Job(_, JobDeed::Terminated(run) | JobDeed::Dismissed(run)) => run.to_string(),
            Deed::Job(job, _) => job.id.to_string(),
            Deed::Group(group, _) => group.to_string(),
            Deed::TaskTracker(_, identity, _) => identity.to_string(),
            Deed::Token(id, _) => id.to_string(),
            Deed::Alarm(rule, None, _) => rule.to_string(),
            Deed::Alarm(rule, Some(subject), _) => format!("{rule} {subject}"),
            Deed::Limits(_) => String::new(),
            Deed::Note(note) => note.node.clone(),
        }
    }
}
