//! Encodes and decodes the body of each command. The tags come from the command table and from `tags`.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raftsman_domain::SecretParams;

use super::extension_block::put_extended;
use super::frame::{Frame, Sink, put_frame, put_frame_v2};
use super::{CodecError, tags};
use crate::schema::command::{
    Cancel, Command, Dispatch, PauseQueue, RequestKey, Retry, RetryFrom, SetLimits, Submit, Suspend,
    Terminate, TrackerOnline, Trigger, Update,
};
use crate::schema::command_table::{CommandKind as Kind, commands_with};
use crate::schema::job_set::ApplyJobs;
use crate::schema::limits::AddedLimits;
use crate::schema::outbox::OutboxRows;

/// The commands that have a second frame version.
pub(super) const V2_TAGS: &[u8] =
    &[Kind::Submit as u8, Kind::Update as u8, Kind::SetLimits as u8, Kind::ApplyJobs as u8];

/// Defines the codec of the commands whose frame is their struct and nothing else.
macro_rules! plain_codec {
    ($($name:ident)*) => {
        fn put_plain(out: &mut impl Sink, tag: u8, command: &Command) {
            match command {
                $(Command::$name(c) => put_frame(out, tag, c, &[]),)*
                _ => unreachable!("{:?} has its own encoding", command.kind()),
            }
        }

        fn take_plain(kind: Kind, frame: Frame<'_>) -> Result<Command, CodecError> {
            match kind {
                $(Kind::$name => frame.body().map(Command::$name),)*
                _ => Err(CodecError::Tag(frame.tag)),
            }
        }
    };
}
commands_with!(encoding, Plain, plain_codec);

pub(super) fn put_command(out: &mut impl Sink, command: &Command) {
    let tag = command.kind() as u8;
    match command {
        commands_with!(encoding, Plain) => put_plain(out, tag, command),
        Command::Tick | Command::Expire => put_frame(out, tag, &(), &[]),
        Command::Complete(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::Plan(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::AlarmsNotified(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::SetToken(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::SetTarget(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::SetCalendar(c) => put_extended(out, c, |out| put_frame(out, tag, c, &[])),
        Command::ApplyJobs(c) => put_extended(out, c, |out| put_apply_jobs(out, tag, c)),
        Command::SetLimits(c) => put_extended(out, c, |out| {
            match (c.limits.added(), c.expected.as_ref().and_then(|limits| limits.added())) {
                (None, None) => put_frame(out, tag, c, &[]),
                added => put_frame_v2(out, tag, &(c, added)),
            }
        }),
        Command::Update(c) => put_extended(out, c, |out| {
            match c.patch.as_ref().and_then(|patch| patch.secret_params.as_ref()) {
                None => put_frame(out, tag, c, &[]),
                Some(secrets) => put_frame_v2(out, tag, &(c, secrets)),
            }
        }),
        Command::Submit(c) => match &c.outbox {
            None => put_submit(out, c),
            Some(rows) => {
                let mut inner = BytesMut::new();
                put_submit(&mut inner, c);
                put_frame(out, tags::SUBMIT_FROM_OUTBOX, &(rows, inner.freeze()), &[]);
            }
        },
        Command::Cancel(c) => {
            put_frame(out, if c.rejects_approval { tags::CANCEL_APPROVAL } else { tag }, c, &[])
        }
        Command::Terminate(c) => {
            put_frame(out, if c.cleanup { tags::TERMINATE_WITH_CLEANUP } else { tag }, c, &[])
        }
        Command::Retry(c) => match &c.from {
            RetryFrom::Failure => put_frame(out, tag, c, &[]),
            RetryFrom::Steps(steps) => put_frame(out, tags::RETRY_STEPS, &(c, steps), &[]),
            RetryFrom::Start => put_frame(out, tags::RETRY_FROM_START, c, &[]),
        },
        Command::Suspend(c) if c.has_details() => {
            put_frame(out, tags::SUSPEND_WITH_DETAILS, &(&c.operation, &c.by, c.until), &[]);
        }
        Command::Suspend(c) => put_frame(out, tag, &c.operation, &[]),
        Command::Trigger(c) => match &c.overrides {
            None => put_frame(out, tag, &c.operation, &[]),
            Some(overrides) => put_frame(out, tags::TRIGGER_WITH_OVERRIDES, &(&c.operation, overrides), &[]),
        },
        Command::PauseQueue(c) => match c.until {
            None => put_frame(out, tag, c, &[]),
            Some(until) => put_frame(out, tags::PAUSE_QUEUE_UNTIL, &(c, until), &[]),
        },
        Command::Dispatch(c) => match c.only {
            None => put_frame(out, tag, c, &[]),
            Some(class) => put_frame(out, tags::DISPATCH_ONLY, &(c, class), &[]),
        },
        Command::TrackerOnline(c) => put_extended(out, c, |out| match &c.labels {
            None => put_frame(out, tag, c, &[]),
            Some(labels) => put_frame(out, tags::TRACKER_ONLINE_WITH_LABELS, &(c, labels), &[]),
        }),
    }
}

fn put_submit(out: &mut impl Sink, submit: &Submit) {
    put_extended(out, submit, |out| put_frame(out, Kind::Submit as u8, submit, &submit.jobs));
}

fn put_apply_jobs(out: &mut impl Sink, tag: u8, apply: &ApplyJobs) {
    let ApplyJobs { request, set, take_over, reason, jobs } = apply;
    let specs: Vec<_> = jobs.iter().map(|job| Arc::clone(&job.spec)).collect();
    let jobs: Vec<_> = jobs.iter().map(|job| (&job.spec, &job.stored_secrets)).collect();
    put_frame(out, tag, &(request, set, take_over, reason, jobs), &specs);
}

/// `source` holds the bytes of the frame, which the payloads share.
pub(super) fn take_command(frame: Frame<'_>, source: &Bytes) -> Result<Command, CodecError> {
    let Some(kind) = Kind::from_tag(frame.tag) else { return take_other_form(frame) };
    Ok(match kind {
        Kind::Tick => frame.body::<()>().map(|()| Command::Tick)?,
        Kind::Expire => frame.body::<()>().map(|()| Command::Expire)?,
        Kind::Complete => Command::Complete(frame.extended(Frame::body)?),
        Kind::Plan => Command::Plan(frame.extended(Frame::body)?),
        Kind::AlarmsNotified => Command::AlarmsNotified(frame.extended(Frame::body)?),
        Kind::SetToken => Command::SetToken(frame.extended(Frame::body)?),
        Kind::SetTarget => Command::SetTarget(frame.extended(Frame::body)?),
        Kind::SetCalendar => Command::SetCalendar(frame.extended(Frame::body)?),
        Kind::ApplyJobs => Command::ApplyJobs(frame.apply_jobs(source)?),
        Kind::SetLimits => Command::SetLimits(frame.extended(take_limits)?),
        Kind::Update => Command::Update(frame.extended(take_update)?),
        Kind::Submit => Command::Submit(frame.submit(source)?),
        Kind::Cancel => Command::Cancel(frame.body()?),
        Kind::Terminate => Command::Terminate(frame.body()?),
        Kind::Retry => Command::Retry(frame.body()?),
        Kind::Suspend => Command::suspend(frame.body()?),
        Kind::Trigger => Command::trigger(frame.body()?),
        Kind::PauseQueue => Command::PauseQueue(frame.body()?),
        Kind::Dispatch => Command::Dispatch(frame.body()?),
        Kind::TrackerOnline => Command::TrackerOnline(frame.extended(Frame::body)?),
        plain => take_plain(plain, frame)?,
    })
}

/// Decodes a command whose tag says that it has one more field.
fn take_other_form(frame: Frame<'_>) -> Result<Command, CodecError> {
    Ok(match frame.tag {
        tags::SUBMIT_FROM_OUTBOX => Command::Submit(take_outbox_submit(frame)?),
        tags::CANCEL_APPROVAL => Command::Cancel(Cancel { rejects_approval: true, ..frame.body()? }),
        tags::TERMINATE_WITH_CLEANUP => Command::Terminate(Terminate { cleanup: true, ..frame.body()? }),
        tags::RETRY_FROM_START => Command::Retry(Retry { from: RetryFrom::Start, ..frame.body()? }),
        tags::RETRY_STEPS => {
            let (retry, steps) = frame.body()?;
            Command::Retry(Retry { from: RetryFrom::Steps(steps), ..retry })
        }
        tags::SUSPEND_WITH_DETAILS => {
            let (operation, by, until) = frame.body()?;
            Command::Suspend(Suspend { operation, by, until })
        }
        tags::TRIGGER_WITH_OVERRIDES => {
            let (operation, overrides) = frame.body()?;
            Command::Trigger(Trigger { operation, overrides: Some(overrides) })
        }
        tags::PAUSE_QUEUE_UNTIL => {
            let (pause, until) = frame.body()?;
            Command::PauseQueue(PauseQueue { until: Some(until), ..pause })
        }
        tags::DISPATCH_ONLY => {
            let (dispatch, class) = frame.body()?;
            Command::Dispatch(Dispatch { only: Some(class), ..dispatch })
        }
        tags::TRACKER_ONLINE_WITH_LABELS => Command::TrackerOnline(frame.extended(|frame| {
            let (online, labels) = frame.body()?;
            Ok(TrackerOnline { labels: Some(labels), ..online })
        })?),
        unknown => return Err(CodecError::Tag(unknown)),
    })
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

fn take_outbox_submit(frame: Frame<'_>) -> Result<Submit, CodecError> {
    let (outbox, inner): (Box<OutboxRows>, Bytes) = frame.body()?;
    let inner_frame = Frame::only(&inner, V2_TAGS)?;
    if inner_frame.tag == Kind::Submit as u8
        && let submit = inner_frame.submit(&inner)?
        && (&submit.request, submit.jobs.len(), submit.rejected.len())
            == (&RequestKey::None, outbox.rows.len(), 0)
    {
        return Ok(Submit { outbox: Some(outbox), ..submit });
    }
    let problem = "outbox rows without a plain submit of one job for each".into();
    Err(CodecError::Body { tag: frame.tag, problem })
}
