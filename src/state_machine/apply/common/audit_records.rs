//! Writes the audit record of an operation, in the transaction of the operation itself.

use raftsman_domain::{Actor, JobId, JobSpec, NodeGroup, Principal};

use super::bulk_audit;
use crate::ReadRows;
use crate::rules::references::Declaration;
use crate::schema::audit::{
    AuditEvent, AuditRow, AuditedJob, AuditedLimitChange, GroupAuditEvent, JobAuditEvent,
    TaskTrackerAuditEvent, TokenAuditEvent,
};
use crate::schema::command::{Command, Envelope, JobRef, Retry, RetryFrom};
use crate::schema::command_table::commands_with;
use crate::schema::gate::GateChange;
use crate::schema::job_set::{AppliedJob, ApplyJobs, ApplyOutcome, PruneJobs};
use crate::schema::key::Key;
use crate::schema::limits::{FIELDS, Limits};
use crate::schema::reply::{CancelReply, OperationReply, Reply, UpdateReply};
use crate::schema::row::Row;
use crate::schema::schedule_set::ChangeScheduleSet;
use crate::schema::token::SetToken;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The state that an audit record needs. It is captured before the operation, which may delete or change it.
pub(in crate::apply) struct PendingAudit {
    job: Option<AuditedJob>,
    limits: Limits,
}

impl PendingAudit {
    pub(in crate::apply) fn capture(
        change: &Change<'_>,
        command: &Command,
    ) -> Result<PendingAudit, BaseError> {
        let target = command.target_job();
        let id = target.map(|job| resolve_job(change, &job)).transpose()?.flatten();
        let job = id.map(|id| audited_job(change, id)).transpose()?.flatten();
        Ok(PendingAudit { job, limits: *change.limits() })
    }

    /// Writes an audit record if the operation changed anything.
    pub(in crate::apply) fn write(
        self,
        change: &mut Change<'_>,
        actor: &Actor,
        Envelope { command, bulk_request, .. }: &Envelope,
        reply: &Reply,
    ) -> Result<(), BaseError> {
        let events = match (command, reply) {
            (Command::CancelJobs(it), Reply::JobsCancelled(results)) => {
                cancel_events(change, &it.jobs, results)?
            }
            _ => Vec::from_iter(self.event(change, command, reply)),
        };
        let (signed_by, reason) = signer_and_reason(command);
        let at = change.now();
        let rows = events.into_iter().map(|event| AuditRow {
            at,
            actor: actor.clone(),
            event,
            signed_by: signed_by.to_owned(),
            reason: reason.to_owned(),
        });
        match bulk_request {
            Some(request) => bulk_audit::write(change, request, rows.collect())?,
            None => rows.for_each(|row| append(change, row)),
        }
        Ok(())
    }

    fn event(self, change: &Change<'_>, command: &Command, reply: &Reply) -> Option<AuditEvent> {
        let on_job = |event| Some(AuditEvent::Job(self.job.clone()?, event));
        let on_group = |group: &NodeGroup, event| AuditEvent::Group(group.clone(), event);
        let is_changed = matches!(reply, Reply::Changed(true));
        let is_done = matches!(reply, Reply::Done);
        let moved = match reply {
            Reply::FeedbackMoved(count) if *count > 0 => Some(*count),
            _ => None,
        };
        match command {
            Command::Retry(Retry { from: RetryFrom::Steps(steps), .. }) => match reply {
                Reply::Retried(run) => {
                    Some(AuditEvent::StepsRetried { job: self.job.clone()?, run: *run, steps: steps.clone() })
                }
                _ => None,
            },
            Command::Cancel(_)
            | Command::Retry(_)
            | Command::Update(_)
            | Command::Trigger(_)
            | Command::Delete(_)
            | Command::Dismiss(_) => on_job(job_event(reply)?),
            Command::Terminate(it) => match reply {
                Reply::Terminating(_) if it.cleanup => on_job(JobAuditEvent::Stopped(it.run)),
                Reply::Terminating(_) => on_job(JobAuditEvent::Terminated(it.run)),
                _ => on_job(job_event(reply)?),
            },
            // `Ended` means that the job had no runs left to start.
            Command::Suspend(it) => match reply {
                Reply::Operation(OperationReply::Suspended(_) | OperationReply::Ended(_)) => {
                    on_job(it.until.map_or(JobAuditEvent::Suspended, JobAuditEvent::SuspendedUntil))
                }
                _ => None,
            },
            Command::Resume(_) => match reply {
                Reply::Operation(OperationReply::Resumed(_) | OperationReply::Ended(_)) => {
                    on_job(JobAuditEvent::Resumed)
                }
                _ => on_job(job_event(reply)?),
            },
            Command::PauseQueue(it) => is_changed.then(|| {
                on_group(
                    &it.node_group,
                    it.until.map_or(GroupAuditEvent::Paused, GroupAuditEvent::PausedUntil),
                )
            }),
            Command::PauseCluster(it) => is_changed.then(|| {
                // The command has just written the row, whose end may be later than the requested one.
                let until = change.cluster_pause(it.scope).ok().flatten().and_then(|pause| pause.until());
                AuditEvent::ClusterPaused(it.scope, until)
            }),
            Command::ResumeCluster(it) => is_changed.then_some(AuditEvent::ClusterResumed(it.scope)),
            Command::ResumeQueue(it) => {
                is_changed.then(|| on_group(&it.node_group, GroupAuditEvent::Resumed))
            }
            Command::CancelWaiting(it) => match reply {
                Reply::Swept(swept) if swept.cancelled > 0 => {
                    Some(on_group(&it.node_group, GroupAuditEvent::WaitingCancelled(swept.cancelled)))
                }
                _ => None,
            },
            Command::DeleteGroup(it) => is_done.then(|| on_group(&it.node_group, GroupAuditEvent::Deleted)),
            Command::FeedbackRetry(it) => {
                Some(on_group(&it.client_group, GroupAuditEvent::FeedbackRetried(moved?)))
            }
            Command::FeedbackDrop(it) => {
                Some(on_group(&it.client_group, GroupAuditEvent::FeedbackDropped(moved?)))
            }
            Command::Drain(it) => is_changed.then(|| {
                let event = TaskTrackerAuditEvent::Drained { leave: it.leave };
                AuditEvent::TaskTracker(it.node_group.clone(), it.identity.clone(), event)
            }),
            Command::Undrain(it) => is_changed.then(|| {
                let event = TaskTrackerAuditEvent::Undrained;
                AuditEvent::TaskTracker(it.node_group.clone(), it.identity.clone(), event)
            }),
            Command::SetSlots(it) => is_changed.then(|| {
                let event = TaskTrackerAuditEvent::Slots(it.slots);
                AuditEvent::TaskTracker(it.node_group.clone(), it.identity.clone(), event)
            }),
            Command::SetToken(SetToken::Create(id, token)) => is_changed.then(|| {
                let (name, scope, expires) = (token.name.clone(), token.scope.clone(), token.expires);
                let event = match token.extension.other_roles.is_empty() {
                    true => TokenAuditEvent::Created { name, role: token.role, scope, expires },
                    false => TokenAuditEvent::CreatedWithRoles {
                        name,
                        roles: token.roles().collect(),
                        scope,
                        expires,
                    },
                };
                AuditEvent::Token(id.clone(), event)
            }),
            Command::SetToken(SetToken::Revoke(id)) => {
                // The indexes still show the state before this command.
                let name = change.indexes().token(id).filter(|_| is_changed)?.token.name.clone();
                Some(AuditEvent::Token(id.clone(), TokenAuditEvent::Revoked { name }))
            }
            Command::SilenceAlarm(it) => {
                is_done.then(|| AuditEvent::Alarm(it.rule, it.subject.clone(), it.until))
            }
            Command::SetLimits(set) => {
                let changed = changed(&self.limits, &set.limits);
                (is_done && !changed.is_empty()).then_some(AuditEvent::Limits(changed))
            }
            Command::ApplyJobs(it) => match reply {
                Reply::Applied(results) => applied_event(it, results),
                _ => None,
            },
            Command::PruneJobs(it) => match reply {
                Reply::Pruned(results) => pruned_event(it, results),
                _ => None,
            },
            Command::ChangeScheduleSet(it) => match reply {
                Reply::Pruned(results) => schedule_set_event(it, results),
                _ => None,
            },
            Command::SetTarget(it) => match (&it.target, reply) {
                (Some(_), Reply::Changed(_)) => Some(AuditEvent::TargetSet { name: it.name.clone() }),
                (None, Reply::Changed(true)) => Some(AuditEvent::TargetDeleted { name: it.name.clone() }),
                _ => None,
            },
            Command::ChangeGate(it) => is_changed
                .then(|| AuditEvent::Gate(it.node_group.clone(), it.name.clone(), it.change.clone())),
            Command::SetCalendar(it) => is_changed.then(|| {
                // The command has just written the row, so this reads no disk.
                let revision = change.calendar(&it.name).ok().flatten().map(|row| row.revision);
                AuditEvent::Calendar(it.name.clone(), revision)
            }),
            Command::Note(note) => is_done.then(|| AuditEvent::Note(note.clone())),
            // `CancelJobs` has an event for each job.
            Command::CancelJobs(_) | Command::SetToken(SetToken::Used(_)) | commands_with!(audit, No) => None,
        }
    }
}

fn audited_job(change: &Change<'_>, id: JobId) -> Result<Option<AuditedJob>, BaseError> {
    let row = change.job(id)?;
    Ok(row.map(|row| AuditedJob {
        id,
        node_group: row.spec.node_group.clone(),
        task_id: row.spec.task_id.clone(),
    }))
}

fn cancel_events(
    change: &Change<'_>,
    jobs: &[JobId],
    results: &[bool],
) -> Result<Vec<AuditEvent>, BaseError> {
    let mut events = Vec::with_capacity(jobs.len());
    for (id, _) in jobs.iter().zip(results).filter(|(_, is_cancelled)| **is_cancelled) {
        events.extend(audited_job(change, *id)?.map(|job| AuditEvent::Job(job, JobAuditEvent::Cancelled)));
    }
    Ok(events)
}

/// The event on a job that the reply alone identifies.
fn job_event(reply: &Reply) -> Option<JobAuditEvent> {
    match reply {
        Reply::Cancelled(CancelReply::Cancelled(_)) => Some(JobAuditEvent::Cancelled),
        Reply::Cancelled(CancelReply::CancelRequested(_)) => Some(JobAuditEvent::CancelRequested),
        Reply::Retried(run) => Some(JobAuditEvent::Retried(*run)),
        Reply::Updated(UpdateReply::Updated(_, revision)) => Some(JobAuditEvent::Updated(*revision)),
        Reply::Operation(OperationReply::Triggered(run)) => Some(JobAuditEvent::Triggered(*run)),
        Reply::Operation(OperationReply::Deleted(_)) => Some(JobAuditEvent::Deleted),
        Reply::Operation(OperationReply::Dismissed(run)) => Some(JobAuditEvent::Dismissed(*run)),
        _ => None,
    }
}

/// A job that only joins the set counts as a change, because it may have been taken from another set.
fn applied_event(command: &ApplyJobs, results: &[AppliedJob]) -> Option<AuditEvent> {
    let (mut created, mut updated) = (0, 0);
    for result in results {
        match result.outcome {
            ApplyOutcome::Created => created += 1,
            ApplyOutcome::Updated => updated += 1,
            ApplyOutcome::Unchanged | ApplyOutcome::Ended => {}
            ApplyOutcome::Refused(_) => return None,
        }
    }
    let renames = command.jobs.iter().any(|job| job.extension.renamed_from.is_some());
    let is_changed = created + updated > 0 || renames || results.iter().any(|result| result.joined);
    is_changed.then(|| AuditEvent::JobsApplied { set: command.set.clone(), created, updated })
}

fn pruned_event(command: &PruneJobs, results: &[bool]) -> Option<AuditEvent> {
    let pruned = command.tasks.iter().zip(results).filter(|(_, is_pruned)| **is_pruned);
    let tasks: Vec<_> = pruned.map(|(task, _)| task.clone()).collect();
    (!tasks.is_empty()).then(|| AuditEvent::JobsPruned { set: command.set.clone(), tasks })
}

fn schedule_set_event(command: &ChangeScheduleSet, results: &[bool]) -> Option<AuditEvent> {
    let changed = command.jobs.iter().zip(results).filter(|(_, is_changed)| **is_changed);
    let tasks: Vec<_> = changed.map(|(job, _)| (job.node_group.clone(), job.task_id.clone())).collect();
    let (set, change) = (command.set.clone(), command.change.clone());
    (!tasks.is_empty()).then_some(AuditEvent::ScheduleSet { set, change, tasks })
}

/// The name under which the revision history lists a caller. It is stored, so it must not change between releases.
pub(in crate::apply) fn caller_name(actor: &Actor) -> String {
    match &actor.who {
        Principal::Anybody => String::new(),
        Principal::Owner => "owner".to_owned(),
        Principal::Token { name, .. } => name.clone(),
    }
}

/// Records that a submit replaced a job, which now has this revision.
pub(in crate::apply) fn write_replacement(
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

/// Records that a submitted job has created a gate or changed its limits.
pub(in crate::apply) fn write_declaration(
    change: &mut Change<'_>,
    actor: &Actor,
    declaration: &Declaration<'_>,
) {
    let set = GateChange::Set { limits: declaration.limits, expected_revision: None };
    let event = AuditEvent::Gate(declaration.group.clone(), declaration.name.clone(), set);
    let (at, actor, reason) = (change.now(), actor.clone(), "declared by a submitted job".to_owned());
    append(change, AuditRow { at, actor, event, signed_by: String::new(), reason });
}

pub(super) fn append(change: &mut Change<'_>, row: AuditRow) {
    let number = change.audit().next;
    change.audit().next += 1;
    change.put_new(Key::Audit(number), Row::Audit(Box::new(row)));
}

fn resolve_job(change: &Change<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(id) => Ok(Some(*id)),
        JobRef::Key(group, task) => change.find_job(group, task),
    }
}

/// Returns the name that the caller gave for itself, and its reason.
fn signer_and_reason(command: &Command) -> (&str, &str) {
    match command {
        Command::Cancel(it) => ("", &it.reason),
        Command::CancelWaiting(it) => ("", &it.reason),
        Command::CancelJobs(it) => ("", &it.reason),
        Command::Terminate(it) => ("", &it.reason),
        Command::Retry(it) => ("", &it.reason),
        Command::Dismiss(it) => ("", &it.reason),
        Command::Resume(it) | Command::Delete(it) => ("", &it.reason),
        Command::Update(it) => ("", &it.reason),
        Command::Trigger(it) => ("", &it.operation.reason),
        Command::ApplyJobs(it) => ("", &it.reason),
        Command::PruneJobs(it) => ("", &it.reason),
        Command::PauseQueue(it) => (&it.by, &it.reason),
        Command::Suspend(it) => (&it.by, &it.operation.reason),
        Command::PauseCluster(it) => (&it.by, &it.reason),
        Command::ResumeCluster(it) => (&it.by, ""),
        Command::Drain(it) => (&it.by, &it.reason),
        Command::SilenceAlarm(it) => (it.by.as_str(), ""),
        Command::SetLimits(_)
        | Command::FeedbackRetry(_)
        | Command::FeedbackDrop(_)
        | Command::DeleteGroup(_)
        | Command::ResumeQueue(_)
        | Command::Undrain(_)
        | Command::SetSlots(_)
        | Command::SetTarget(_)
        | Command::ChangeGate(_)
        | Command::SetCalendar(_)
        | Command::SetToken(_)
        | Command::ChangeScheduleSet(_)
        | Command::Note(_)
        | commands_with!(audit, No) => ("", ""),
    }
}

fn changed(old: &Limits, new: &Limits) -> Vec<AuditedLimitChange> {
    // The default of this limit follows other limits. Only setting it is a change, as releases without it require.
    let is_default = |name| name == "schedule_runs_min" && new.extension.schedule_runs_min.is_none();
    let set = FIELDS.iter().filter(|field| field.get(old) != field.get(new) && !is_default(field.name));
    set.map(|field| AuditedLimitChange { name: field.name.into(), from: field.get(old), to: field.get(new) })
        .collect()
}
