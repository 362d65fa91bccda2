//! Encodes and decodes the body of each command. The tags come from the command table.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{Actor, RequestId, RunId, SecretParams};

use super::extension_block::{frame_tag, put_extended};
use super::frame::{Frame, Sink, put_frame, put_frame_v2};
use super::{CodecError, decode_command, encode_command};
use crate::schema::command::bulk::InBulk;
use crate::schema::command::task_holder::IfHolder;
use crate::schema::command::{
    Audited, Command, Complete, Conditional, Deduplicated, Fingerprint, Guarded, Plan, RequestKey, SetLimits,
    Update,
};
use crate::schema::command_table::CommandKind as Kind;
use crate::schema::guard::Guard;
use crate::schema::job_set::ApplyJobs;
use crate::schema::limits::AddedLimits;
use crate::schema::outbox::FromOutbox;

/// The commands that have a second frame version.
const V2_TAGS: &[u8] =
    &[Kind::Submit as u8, Kind::Update as u8, Kind::SetLimits as u8, Kind::ApplyJobs as u8];

pub(super) fn put_command(out: &mut impl Sink, command: &Command) {
    let tag = command.kind() as u8;
    match command {
        Command::ClientOpen(c) => put_frame(out, tag, c, &[]),
        Command::Submit(c) => put_extended(out, c, |out| put_frame(out, tag, c, &c.jobs)),
        Command::Cancel(c) | Command::Reject(c) => put_frame(out, tag, c, &[]),
        Command::CancelWaiting(c) => put_frame(out, tag, c, &[]),
        Command::CancelJobs(c) => put_frame(out, tag, c, &[]),
        Command::InBulk(InBulk { request, inner }) => {
            put_frame(out, tag, &(request, encode_command(inner)), &[])
        }
        Command::Terminate(c) | Command::StopWorkflow(c) => put_frame(out, tag, c, &[]),
        Command::Retry(c) => put_frame(out, tag, c, &[]),
        Command::Dismiss(c) => put_frame(out, tag, c, &[]),
        Command::TrackerOnline(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::TrackerOffline(c) => put_frame(out, tag, c, &[]),
        Command::Dispatch(c) => put_frame(out, tag, c, &[]),
        Command::DispatchOnly(c) => put_frame(out, tag, c, &[]),
        Command::Return(c) => put_frame(out, tag, c, &[]),
        Command::Complete(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::Reclaim(c) => put_frame(out, tag, c, &[]),
        Command::Plan(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::Tick => put_frame(out, tag, &(), &[]),
        Command::BizLog(c) => put_frame(out, tag, c, &[]),
        Command::Expire => put_frame(out, tag, &(), &[]),
        Command::SetLimits(c) => put_extended(out, c, |out| {
            match (c.limits.added(), c.expected.as_ref().and_then(|limits| limits.added())) {
                (None, None) => put_frame(out, tag, c, &[]),
                added => put_frame_v2(out, tag, &(c, added)),
            }
        }),
        Command::Suspend(c) => put_frame(out, tag, c, &[]),
        Command::Resume(c) => put_frame(out, tag, c, &[]),
        Command::Trigger(c) => put_frame(out, tag, c, &[]),
        Command::Delete(c) => put_frame(out, tag, c, &[]),
        Command::AckFeedback(c) => put_frame(out, tag, c, &[]),
        Command::FeedbackFailed(c) => put_frame(out, tag, c, &[]),
        Command::FeedbackRetry(c) => put_frame(out, tag, c, &[]),
        Command::FeedbackDrop(c) => put_frame(out, tag, c, &[]),
        Command::DeleteGroup(c) => put_frame(out, tag, c, &[]),
        Command::Update(c) => put_extended(out, c, |out| {
            match c.patch.as_ref().and_then(|patch| patch.secret_params.as_ref()) {
                None => put_frame(out, tag, c, &[]),
                Some(secrets) => put_frame_v2(out, tag, &(c, secrets)),
            }
        }),
        Command::PauseQueue(c) => put_frame(out, tag, c, &[]),
        Command::ResumeQueue(c) => put_frame(out, tag, c, &[]),
        Command::PauseQueueUntil(c) => put_frame(out, tag, c, &[]),
        Command::SuspendWith(c) => put_frame(out, tag, c, &[]),
        Command::PauseCluster(c) => put_frame(out, tag, c, &[]),
        Command::ResumeCluster(c) => put_frame(out, tag, c, &[]),
        Command::Drain(c) => put_frame(out, tag, c, &[]),
        Command::Undrain(c) => put_frame(out, tag, c, &[]),
        Command::SetSlots(c) => put_frame(out, tag, c, &[]),
        Command::Stats(c) => put_frame(out, tag, c, &[]),
        Command::SetAlarms(c) => put_frame(out, tag, c, &[]),
        Command::AlarmsNotified(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::SilenceAlarm(c) => put_frame(out, tag, c, &[]),
        Command::RaiseLevel(c) => put_frame(out, tag, c, &[]),
        Command::SetToken(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::Deduplicated(Deduplicated { id, fingerprint, inner }) => {
            put_frame(out, tag, &(id, fingerprint, encode_command(inner)), &[]);
        }
        Command::Audited(Audited { actor, inner }) => {
            put_frame(out, tag, &(actor, encode_command(inner)), &[])
        }
        Command::Guarded(Guarded { guard, inner }) => {
            put_frame(out, tag, &(guard, encode_command(inner)), &[])
        }
        Command::Conditional(Conditional { planned_run, inner }) => {
            put_frame(out, tag, &(planned_run, encode_command(inner)), &[])
        }
        Command::IfHolder(IfHolder { node_group, task_id, holder, inner }) => {
            put_frame(out, tag, &(node_group, task_id, holder, encode_command(inner)), &[])
        }
        Command::FromOutbox(FromOutbox { outbox, rows, inner }) => {
            put_frame(out, tag, &(outbox, rows, encode_command(inner)), &[])
        }
        Command::ConfirmOutbox(c) => put_frame(out, tag, c, &[]),
        Command::Note(c) => put_frame(out, tag, c, &[]),
        Command::Purge(c) => put_frame(out, tag, c, &[]),
        Command::ApplyJobs(c) => put_extended(out, c, |out| put_apply_jobs(out, tag, c)),
        Command::ChangeScheduleSet(c) => put_frame(out, tag, c, &[]),
        Command::PruneJobs(c) => put_frame(out, tag, c, &[]),
        Command::TriggerWith(c) => put_frame(out, tag, c, &[]),
        Command::SetTarget(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::SetJobAlarms(c) => put_frame(out, tag, c, &[]),
        Command::Emit(c) => put_frame(out, tag, c, &[]),
        Command::RetrySteps(c) => put_frame(out, tag, c, &[]),
        Command::Checkpoint(c) => put_frame(out, tag, c, &[]),
        Command::Signal(c) => put_frame(out, tag, c, &[]),
        Command::RetryFromStart(c) => put_frame(out, tag, c, &[]),
        Command::TrackerStopping(c) => put_frame(out, tag, c, &[]),
        Command::Overtake(c) => put_frame(out, tag, c, &[]),
        Command::TrackerOnlineWith(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::ChangeGate(c) => put_frame(out, tag, c, &[]),
        Command::SetCalendar(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
    }
}

fn put_apply_jobs(out: &mut impl Sink, tag: u8, apply: &ApplyJobs) {
    let ApplyJobs { request, set, take_over, reason, jobs } = apply;
    let specs: Vec<_> = jobs.iter().map(|job| Arc::clone(&job.spec)).collect();
    let jobs: Vec<_> = jobs.iter().map(|job| (&job.spec, &job.stored_secrets)).collect();
    put_frame(out, tag, &(request, set, take_over, reason, jobs), &specs);
}

pub(super) fn take_command<'a>(rest: &mut &'a [u8], source: &'a Bytes) -> Result<Command, CodecError> {
    let frame = Frame::take(rest, V2_TAGS)?;
    let tag = frame.tag;
    Ok(match Kind::from_tag(tag).ok_or(CodecError::Tag(tag))? {
        Kind::ClientOpen => Command::ClientOpen(frame.body()?),
        Kind::Submit => Command::Submit(frame.submit(source)?),
        Kind::Cancel => Command::Cancel(frame.body()?),
        Kind::Reject => Command::Reject(frame.body()?),
        Kind::StopWorkflow => Command::StopWorkflow(frame.body()?),
        Kind::Terminate => Command::Terminate(frame.body()?),
        Kind::Retry => Command::Retry(frame.body()?),
        Kind::Dismiss => Command::Dismiss(frame.body()?),
        Kind::TrackerOnline => Command::TrackerOnline(frame.extended(Frame::body)?),
        Kind::TrackerOffline => Command::TrackerOffline(frame.body()?),
        Kind::Dispatch => Command::Dispatch(frame.body()?),
        Kind::DispatchOnly => Command::DispatchOnly(frame.body()?),
        Kind::Return => Command::Return(frame.body()?),
        Kind::Complete => Command::Complete(frame.extended(Frame::body::<Complete>)?),
        Kind::Reclaim => Command::Reclaim(frame.body()?),
        Kind::Plan => Command::Plan(frame.extended(Frame::body::<Plan>)?),
        Kind::Tick => frame.body::<()>().map(|()| Command::Tick)?,
        Kind::BizLog => Command::BizLog(frame.body()?),
        Kind::Expire => frame.body::<()>().map(|()| Command::Expire)?,
        Kind::Purge => Command::Purge(frame.body()?),
        Kind::SetLimits => Command::SetLimits(frame.extended(take_limits)?),
        Kind::Suspend => Command::Suspend(frame.body()?),
        Kind::Resume => Command::Resume(frame.body()?),
        Kind::Trigger => Command::Trigger(frame.body()?),
        Kind::Delete => Command::Delete(frame.body()?),
        Kind::AckFeedback => Command::AckFeedback(frame.body()?),
        Kind::FeedbackFailed => Command::FeedbackFailed(frame.body()?),
        Kind::FeedbackRetry => Command::FeedbackRetry(frame.body()?),
        Kind::FeedbackDrop => Command::FeedbackDrop(frame.body()?),
        Kind::DeleteGroup => Command::DeleteGroup(frame.body()?),
        Kind::Update => Command::Update(frame.extended(take_update)?),
        Kind::PauseQueue => Command::PauseQueue(frame.body()?),
        Kind::ResumeQueue => Command::ResumeQueue(frame.body()?),
        Kind::PauseQueueUntil => Command::PauseQueueUntil(frame.body()?),
        Kind::SuspendWith => Command::SuspendWith(frame.body()?),
        Kind::PauseCluster => Command::PauseCluster(frame.body()?),
        Kind::ResumeCluster => Command::ResumeCluster(frame.body()?),
        Kind::Drain => Command::Drain(frame.body()?),
        Kind::Undrain => Command::Undrain(frame.body()?),
        Kind::SetSlots => Command::SetSlots(frame.body()?),
        Kind::Stats => Command::Stats(frame.body()?),
        Kind::SetAlarms => Command::SetAlarms(frame.body()?),
        Kind::AlarmsNotified => Command::AlarmsNotified(frame.extended(Frame::body)?),
        Kind::SilenceAlarm => Command::SilenceAlarm(frame.body()?),
        Kind::RaiseLevel => Command::RaiseLevel(frame.body()?),
        Kind::SetToken => Command::SetToken(frame.extended(Frame::body)?),
        Kind::Deduplicated => {
            let (id, fingerprint, act): (RequestId, Fingerprint, Bytes) = frame.body()?;
            // Checked before decoding, which bounds the depth of the recursion.
            if frame_tag(&act)? == Some(tag) {
                return Err(CodecError::Body {
                    tag,
                    problem: "a deduplication wrapper inside another".into(),
                });
            }
            let act = decode_command(act)?;
            if !act.is_deduplicated_by_wrapper() {
                return Err(CodecError::Body {
                    tag,
                    problem: "a deduplication wrapper around a command that does not allow one".into(),
                });
            }
            Command::Deduplicated(Deduplicated { id, fingerprint, inner: Box::new(act) })
        }
        Kind::Audited => {
            let (actor, act): (Actor, Bytes) = frame.body()?;
            if frame_tag(&act)? == Some(tag) {
                return Err(CodecError::Body { tag, problem: "an audit wrapper inside another".into() });
            }
            let act = decode_command(act)?;
            if !act.is_auditable() {
                return Err(CodecError::Body {
                    tag,
                    problem: "an audit wrapper around a command that is not audited".into(),
                });
            }
            Command::Audited(Audited { actor, inner: Box::new(act) })
        }
        Kind::Guarded => {
            let (guard, act): (Guard, Bytes) = frame.body()?;
            // Checked before decoding, which bounds the depth of the recursion.
            if frame_tag(&act)?
                .is_some_and(|inner| [tag, Kind::Audited as u8, Kind::Deduplicated as u8].contains(&inner))
            {
                return Err(CodecError::Body { tag, problem: "a guard around another wrapper".into() });
            }
            Command::Guarded(Guarded { guard, inner: Box::new(decode_command(act)?) })
        }
        Kind::Conditional => {
            let (planned_run, act): (RunId, Bytes) = frame.body()?;
            let starts_a_run =
                [Kind::Retry, Kind::RetrySteps, Kind::RetryFromStart, Kind::Trigger, Kind::TriggerWith];
            // Checked before decoding, which bounds the depth of the recursion.
            if !frame_tag(&act)?.and_then(Kind::from_tag).is_some_and(|inner| starts_a_run.contains(&inner)) {
                return Err(CodecError::Body {
                    tag,
                    problem: "a condition around neither a retry nor a trigger".into(),
                });
            }
            Command::Conditional(Conditional { planned_run, inner: Box::new(decode_command(act)?) })
        }
        Kind::Note => Command::Note(frame.body()?),
        Kind::ApplyJobs => Command::ApplyJobs(frame.apply_jobs(source)?),
        Kind::ChangeScheduleSet => Command::ChangeScheduleSet(frame.body()?),
        Kind::PruneJobs => Command::PruneJobs(frame.body()?),
        Kind::TriggerWith => Command::TriggerWith(frame.body()?),
        Kind::SetTarget => Command::SetTarget(frame.extended(Frame::body)?),
        Kind::SetJobAlarms => Command::SetJobAlarms(frame.body()?),
        Kind::Emit => Command::Emit(frame.body()?),
        Kind::RetrySteps => Command::RetrySteps(frame.body()?),
        Kind::Checkpoint => Command::Checkpoint(frame.body()?),
        Kind::Signal => Command::Signal(frame.body()?),
        Kind::RetryFromStart => Command::RetryFromStart(frame.body()?),
        Kind::Overtake => Command::Overtake(frame.body()?),
        Kind::CancelWaiting => Command::CancelWaiting(frame.body()?),
        Kind::CancelJobs => Command::CancelJobs(frame.body()?),
        Kind::InBulk => Command::InBulk(take_in_bulk(frame)?),
        Kind::IfHolder => Command::IfHolder(take_if_holder(frame)?),
        Kind::FromOutbox => Command::FromOutbox(take_from_outbox(frame)?),
        Kind::ConfirmOutbox => Command::ConfirmOutbox(frame.body()?),
        Kind::TrackerStopping => Command::TrackerStopping(frame.body()?),
        Kind::TrackerOnlineWith => Command::TrackerOnlineWith(frame.extended(Frame::body)?),
        Kind::ChangeGate => Command::ChangeGate(frame.body()?),
        Kind::SetCalendar => Command::SetCalendar(frame.extended(Frame::body)?),
    })
}

fn take_in_bulk(frame: Frame<'_>) -> Result<InBulk, CodecError> {
    let tag = frame.tag;
    let (request, inner): (RequestId, Bytes) = frame.body()?;
    let outer = [Kind::InBulk, Kind::Guarded, Kind::Audited, Kind::Deduplicated];
    // Checked before decoding, which bounds the depth of the recursion.
    if frame_tag(&inner)?.and_then(Kind::from_tag).is_some_and(|inner| outer.contains(&inner)) {
        return Err(CodecError::Body { tag, problem: "a bulk wrapper around another wrapper".into() });
    }
    Ok(InBulk { request, inner: Box::new(decode_command(inner)?) })
}

fn take_limits(frame: Frame<'_>) -> Result<SetLimits, CodecError> {
    if !frame.is_v2 {
        return frame.body();
    }
    type Added = (Option<AddedLimits>, Option<AddedLimits>);
    let (set, (limits, expected)): (SetLimits, Added) = frame.body()?;
    Ok(SetLimits {
        limits: set.limits.with_added(limits.unwrap_or_default()),
        expected: set.expected.map(|limits| Box::new(limits.with_added(expected.unwrap_or_default()))),
    })
}

fn take_update(frame: Frame<'_>) -> Result<Update, CodecError> {
    if !frame.is_v2 {
        return frame.body();
    }
    let (mut update, secrets): (Update, SecretParams) = frame.body()?;
    if let Some(patch) = &mut update.patch {
        patch.secret_params = Some(secrets);
    }
    Ok(update)
}

fn take_if_holder(frame: Frame<'_>) -> Result<IfHolder, CodecError> {
    let (node_group, task_id, holder, inner): (_, _, _, Bytes) = frame.body()?;
    let allowed = [Kind::Submit, Kind::Update, Kind::Cancel, Kind::Delete];
    // Checked before decoding, which bounds the depth of the recursion.
    if !frame_tag(&inner)?.and_then(Kind::from_tag).is_some_and(|kind| allowed.contains(&kind)) {
        let problem = "a check of a task key around a command that cannot have one".into();
        return Err(CodecError::Body { tag: Kind::IfHolder as u8, problem });
    }
    Ok(IfHolder { node_group, task_id, holder, inner: Box::new(decode_command(inner)?) })
}

fn take_from_outbox(frame: Frame<'_>) -> Result<FromOutbox, CodecError> {
    let (outbox, rows, inner): (_, Vec<_>, Bytes) = frame.body()?;
    // Checked before decoding, which bounds the depth of the recursion.
    if frame_tag(&inner)? == Some(Kind::Submit as u8)
        && let Command::Submit(submit) = decode_command(inner)?
        && (&submit.request, submit.jobs.len(), submit.rejected.len()) == (&RequestKey::None, rows.len(), 0)
    {
        return Ok(FromOutbox { outbox, rows, inner: Box::new(Command::Submit(submit)) });
    }
    let problem = "outbox rows without a plain submit of one job for each".into();
    Err(CodecError::Body { tag: Kind::FromOutbox as u8, problem })
}
