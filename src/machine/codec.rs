//! The only module that knows how commands and rows become bytes.
//!
//! One frame each: tag, version, length of the body, length of the tail, body, tail. The body is bincode (fields by
//! position, integers of variable length); the tail holds payloads as they came, so that decoding shares them instead
//! of copying. Shapes only grow: a changed shape is a new version beside the old one, and tags never move. Golden bytes
//! in the tests hold this to its word.
//!
//! serde attributes that bincode writes but cannot read back (`tag`, `untagged`, `flatten`, `skip_serializing_if`) are
//! not for stored types.

use std::sync::Arc;

use bincode::enc::write::Writer;
use bincode::error::{DecodeError, EncodeError};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::command::{By, Command, Fingerprint, LogEntry, Once, SetLimits, Submit, Update};
use super::key::tag;
use super::limits::AddedLimits;
use super::reply::Reply;
use super::row::{AddedToMeta, BodyRow, JobFields, JobHead, JobRow, LiveHead, LiveState, MetaRow, Row};
use crate::domain::{Actor, JobId, JobSpec, NodeGroup, RequestId, SecretParams, Timestamp};

/// The format of an entry and of its frames.
const VERSION: u8 = 1;
/// Of a frame whose shape has grown: what was added stands behind the first shape.
const GROWN: u8 = 2;
/// The longest body of one frame: a batch of 10,000 jobs with long names fits.
const BODY_BYTES_MAX: usize = 16 << 20;
/// The most commands that an entry may claim to have, far above what admission lets in.
const COMMANDS_MAX: usize = 65_536;
const HEADER_BYTES: usize = 10;

/// Bytes that are not what they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error("the bytes end after {have} of {need}")]
    Truncated { have: usize, need: usize },
    #[error("version {0} is not known; it was written by a newer release")]
    Version(u8),
    #[error("tag {0} is not known; it was written by a newer release")]
    Tag(u8),
    #[error("the body of tag {tag} is wrong: {problem}")]
    Body { tag: u8, problem: String },
    #[error("{0} bytes are left over")]
    Trailing(usize),
    #[error("{what} is {is}; at most {max}")]
    TooLarge { what: &'static str, is: usize, max: usize },
}

/// The stored tags of commands.
mod command_tag {
    pub(super) const CLIENT_OPEN: u8 = 1;
    pub(super) const SUBMIT: u8 = 2;
    pub(super) const CANCEL: u8 = 3;
    pub(super) const TERMINATE: u8 = 4;
    pub(super) const RETRY: u8 = 5;
    pub(super) const TRACKER_ONLINE: u8 = 6;
    pub(super) const TRACKER_OFFLINE: u8 = 7;
    pub(super) const DISPATCH: u8 = 8;
    pub(super) const RETURN: u8 = 9;
    pub(super) const COMPLETE: u8 = 10;
    pub(super) const RECLAIM: u8 = 11;
    pub(super) const PLAN: u8 = 12;
    pub(super) const TICK: u8 = 13;
    pub(super) const BIZ_LOG: u8 = 14;
    pub(super) const EXPIRE: u8 = 15;
    pub(super) const SET_LIMITS: u8 = 16;
    pub(super) const SUSPEND: u8 = 20;
    pub(super) const RESUME: u8 = 21;
    pub(super) const TRIGGER: u8 = 22;
    pub(super) const DELETE: u8 = 23;
    pub(super) const FEEDBACK_HEARD: u8 = 26;
    pub(super) const FEEDBACK_FAILED: u8 = 27;
    pub(super) const FEEDBACK_RETRY: u8 = 28;
    pub(super) const FEEDBACK_DROP: u8 = 29;
    pub(super) const DELETE_GROUP: u8 = 30;
    pub(super) const UPDATE: u8 = 34;
    pub(super) const PAUSE_QUEUE: u8 = 35;
    pub(super) const RESUME_QUEUE: u8 = 36;
    pub(super) const DRAIN: u8 = 37;
    pub(super) const UNDRAIN: u8 = 38;
    pub(super) const SET_SLOTS: u8 = 39;
    pub(super) const STATS: u8 = 32;
    pub(super) const SET_ALARMS: u8 = 40;
    pub(super) const ALARMS_TOLD: u8 = 41;
    pub(super) const SILENCE_ALARM: u8 = 42;
    pub(super) const RAISE_LEVEL: u8 = 43;
    pub(super) const ONCE: u8 = 44;
    pub(super) const SET_TOKEN: u8 = 45;
    pub(super) const BY: u8 = 46;
    pub(super) const NOTE: u8 = 47;
    pub(super) const FORGET: u8 = 48;

    /// Those that have a second version.
    pub(super) const GROWN: &[u8] = &[SUBMIT, UPDATE, SET_LIMITS];
}

/// The tags of replies, which are sent between JobTrackers and never stored.
mod reply_tag {
    pub(super) const DONE: u8 = 1;
    pub(super) const CLIENT_OPENED: u8 = 2;
    pub(super) const SUBMITTED: u8 = 3;
    pub(super) const CANCELLED: u8 = 4;
    pub(super) const TERMINATING: u8 = 5;
    pub(super) const RETRIED: u8 = 6;
    pub(super) const ONLINE: u8 = 7;
    pub(super) const COMPLETED: u8 = 9;
    pub(super) const REFUSED: u8 = 10;
    pub(super) const AGAIN: u8 = 11;
    pub(super) const ACTED: u8 = 20;
    pub(super) const FEEDBACK_MOVED: u8 = 26;
    pub(super) const UPDATED: u8 = 34;
    pub(super) const SWITCHED: u8 = 35;
}

/// An entry as the log stores it and as JobTrackers send it.
pub fn encode_entry(entry: &LogEntry) -> Bytes {
    let mut out = BytesMut::with_capacity(256 * entry.commands.len() + 16);
    out.put_u8(VERSION);
    out.put_u64_le(entry.at.as_millis());
    out.put_u32_le(
        u32::try_from(entry.commands.len()).expect("admission keeps an entry far below 2^32 commands"),
    );
    for command in &entry.commands {
        put_command(&mut out, command);
    }
    out.freeze()
}

/// # Errors
/// If the bytes are not exactly one entry that this version knows.
pub fn decode_entry(bytes: Bytes) -> Result<LogEntry, CodecError> {
    let mut rest = &bytes[..];
    need(rest, 13)?;
    let version = rest.get_u8();
    if version != VERSION {
        return Err(CodecError::Version(version));
    }
    let at = Timestamp::from_millis(rest.get_u64_le());
    let count = rest.get_u32_le() as usize;
    if count > COMMANDS_MAX {
        return Err(CodecError::TooLarge { what: "the number of commands", is: count, max: COMMANDS_MAX });
    }
    let mut commands = Vec::with_capacity(count.min(rest.len() / HEADER_BYTES));
    for _ in 0..count {
        commands.push(take_command(&mut rest, &bytes)?);
    }
    ended(rest).map(|()| LogEntry { at, commands })
}

/// One command, for forwarding to the leader.
pub fn encode_command(command: &Command) -> Bytes {
    let mut out = BytesMut::with_capacity(256);
    put_command(&mut out, command);
    out.freeze()
}

/// # Errors
/// If the bytes are not exactly one command that this version knows.
pub fn decode_command(bytes: Bytes) -> Result<Command, CodecError> {
    let mut rest = &bytes[..];
    let command = take_command(&mut rest, &bytes)?;
    ended(rest).map(|()| command)
}

fn put_command(out: &mut BytesMut, command: &Command) {
    use command_tag as t;
    match command {
        Command::ClientOpen(c) => put_frame(out, t::CLIENT_OPEN, c, &[]),
        Command::Submit(c) => put_frame(out, t::SUBMIT, c, &c.jobs),
        Command::Cancel(c) => put_frame(out, t::CANCEL, c, &[]),
        Command::Terminate(c) => put_frame(out, t::TERMINATE, c, &[]),
        Command::Retry(c) => put_frame(out, t::RETRY, c, &[]),
        Command::TrackerOnline(c) => put_frame(out, t::TRACKER_ONLINE, c, &[]),
        Command::TrackerOffline(c) => put_frame(out, t::TRACKER_OFFLINE, c, &[]),
        Command::Dispatch(c) => put_frame(out, t::DISPATCH, c, &[]),
        Command::Return(c) => put_frame(out, t::RETURN, c, &[]),
        Command::Complete(c) => put_frame(out, t::COMPLETE, c, &[]),
        Command::Reclaim(c) => put_frame(out, t::RECLAIM, c, &[]),
        Command::Plan(c) => put_frame(out, t::PLAN, c, &[]),
        Command::Tick => put_frame(out, t::TICK, &(), &[]),
        Command::BizLog(c) => put_frame(out, t::BIZ_LOG, c, &[]),
        Command::Expire => put_frame(out, t::EXPIRE, &(), &[]),
        Command::SetLimits(c) if c.is_as_released() => put_frame(out, t::SET_LIMITS, c, &[]),
        Command::SetLimits(c) => {
            let added = (c.limits.added(), c.instead_of.as_ref().and_then(|limits| limits.added()));
            put_grown(out, t::SET_LIMITS, &(c, added));
        }
        Command::Suspend(c) => put_frame(out, t::SUSPEND, c, &[]),
        Command::Resume(c) => put_frame(out, t::RESUME, c, &[]),
        Command::Trigger(c) => put_frame(out, t::TRIGGER, c, &[]),
        Command::Delete(c) => put_frame(out, t::DELETE, c, &[]),
        Command::FeedbackHeard(c) => put_frame(out, t::FEEDBACK_HEARD, c, &[]),
        Command::FeedbackFailed(c) => put_frame(out, t::FEEDBACK_FAILED, c, &[]),
        Command::FeedbackRetry(c) => put_frame(out, t::FEEDBACK_RETRY, c, &[]),
        Command::FeedbackDrop(c) => put_frame(out, t::FEEDBACK_DROP, c, &[]),
        Command::DeleteGroup(c) => put_frame(out, t::DELETE_GROUP, c, &[]),
        Command::Update(c) => match c.patch.as_ref().and_then(|patch| patch.secret_params.as_ref()) {
            None => put_frame(out, t::UPDATE, c, &[]),
            Some(secrets) => put_grown(out, t::UPDATE, &(c, secrets)),
        },
        Command::PauseQueue(c) => put_frame(out, t::PAUSE_QUEUE, c, &[]),
        Command::ResumeQueue(c) => put_frame(out, t::RESUME_QUEUE, c, &[]),
        Command::Drain(c) => put_frame(out, t::DRAIN, c, &[]),
        Command::Undrain(c) => put_frame(out, t::UNDRAIN, c, &[]),
        Command::SetSlots(c) => put_frame(out, t::SET_SLOTS, c, &[]),
        Command::Stats(c) => put_frame(out, t::STATS, c, &[]),
        Command::SetAlarms(c) => put_frame(out, t::SET_ALARMS, c, &[]),
        Command::AlarmsTold(c) => put_frame(out, t::ALARMS_TOLD, c, &[]),
        Command::SilenceAlarm(c) => put_frame(out, t::SILENCE_ALARM, c, &[]),
        Command::RaiseLevel(c) => put_frame(out, t::RAISE_LEVEL, c, &[]),
        Command::SetToken(c) => put_frame(out, t::SET_TOKEN, c, &[]),
        Command::Once(Once { id, asks, act }) => {
            put_frame(out, t::ONCE, &(id, asks, encode_command(act)), &[]);
        }
        Command::By(By { actor, act }) => put_frame(out, t::BY, &(actor, encode_command(act)), &[]),
        Command::Note(c) => put_frame(out, t::NOTE, c, &[]),
        Command::Forget(c) => put_frame(out, t::FORGET, c, &[]),
    }
}

fn take_command<'a>(rest: &mut &'a [u8], whole: &'a Bytes) -> Result<Command, CodecError> {
    use command_tag as t;
    let frame = Frame::take(rest, t::GROWN)?;
    Ok(match frame.tag {
        t::CLIENT_OPEN => Command::ClientOpen(frame.body()?),
        t::SUBMIT => Command::Submit(frame.submit(whole)?),
        t::CANCEL => Command::Cancel(frame.body()?),
        t::TERMINATE => Command::Terminate(frame.body()?),
        t::RETRY => Command::Retry(frame.body()?),
        t::TRACKER_ONLINE => Command::TrackerOnline(frame.body()?),
        t::TRACKER_OFFLINE => Command::TrackerOffline(frame.body()?),
        t::DISPATCH => Command::Dispatch(frame.body()?),
        t::RETURN => Command::Return(frame.body()?),
        t::COMPLETE => Command::Complete(frame.body()?),
        t::RECLAIM => Command::Reclaim(frame.body()?),
        t::PLAN => Command::Plan(frame.body()?),
        t::TICK => frame.body::<()>().map(|()| Command::Tick)?,
        t::BIZ_LOG => Command::BizLog(frame.body()?),
        t::EXPIRE => frame.body::<()>().map(|()| Command::Expire)?,
        t::FORGET => Command::Forget(frame.body()?),
        t::SET_LIMITS if frame.is_grown => {
            type Added = (Option<AddedLimits>, Option<AddedLimits>);
            let (set, (limits, instead_of)): (SetLimits, Added) = frame.body()?;
            Command::SetLimits(SetLimits {
                limits: set.limits.with(limits.unwrap_or_default()),
                instead_of: set
                    .instead_of
                    .map(|limits| Box::new(limits.with(instead_of.unwrap_or_default()))),
            })
        }
        t::SET_LIMITS => Command::SetLimits(frame.body()?),
        t::SUSPEND => Command::Suspend(frame.body()?),
        t::RESUME => Command::Resume(frame.body()?),
        t::TRIGGER => Command::Trigger(frame.body()?),
        t::DELETE => Command::Delete(frame.body()?),
        t::FEEDBACK_HEARD => Command::FeedbackHeard(frame.body()?),
        t::FEEDBACK_FAILED => Command::FeedbackFailed(frame.body()?),
        t::FEEDBACK_RETRY => Command::FeedbackRetry(frame.body()?),
        t::FEEDBACK_DROP => Command::FeedbackDrop(frame.body()?),
        t::DELETE_GROUP => Command::DeleteGroup(frame.body()?),
        t::UPDATE if frame.is_grown => {
            let (mut update, secrets): (Update, SecretParams) = frame.body()?;
            if let Some(patch) = &mut update.patch {
                patch.secret_params = Some(secrets);
            }
            Command::Update(update)
        }
        t::UPDATE => Command::Update(frame.body()?),
        t::PAUSE_QUEUE => Command::PauseQueue(frame.body()?),
        t::RESUME_QUEUE => Command::ResumeQueue(frame.body()?),
        t::DRAIN => Command::Drain(frame.body()?),
        t::UNDRAIN => Command::Undrain(frame.body()?),
        t::SET_SLOTS => Command::SetSlots(frame.body()?),
        t::STATS => Command::Stats(frame.body()?),
        t::SET_ALARMS => Command::SetAlarms(frame.body()?),
        t::ALARMS_TOLD => Command::AlarmsTold(frame.body()?),
        t::SILENCE_ALARM => Command::SilenceAlarm(frame.body()?),
        t::RAISE_LEVEL => Command::RaiseLevel(frame.body()?),
        t::SET_TOKEN => Command::SetToken(frame.body()?),
        t::ONCE => {
            let (id, asks, act): (RequestId, Fingerprint, Bytes) = frame.body()?;
            // Of its own frame first, so that nothing within nothing without end is read.
            if act.first() == Some(&t::ONCE) {
                return Err(CodecError::Body { tag: t::ONCE, problem: "an act within an act".into() });
            }
            let act = decode_command(act)?;
            if !act.takes_once() {
                return Err(CodecError::Body {
                    tag: t::ONCE,
                    problem: "an act with a key of its own".into(),
                });
            }
            Command::Once(Once { id, asks, act: Box::new(act) })
        }
        t::BY => {
            let (actor, act): (Actor, Bytes) = frame.body()?;
            if act.first() == Some(&t::BY) {
                return Err(CodecError::Body { tag: t::BY, problem: "an act within an act".into() });
            }
            let act = decode_command(act)?;
            if !act.is_somebodys() {
                return Err(CodecError::Body { tag: t::BY, problem: "nobody asks for such an act".into() });
            }
            Command::By(By { actor, act: Box::new(act) })
        }
        t::NOTE => Command::Note(frame.body()?),
        unknown => return Err(CodecError::Tag(unknown)),
    })
}

/// Who wants a command that is forwarded.
pub fn encode_actor(actor: &Actor) -> Bytes {
    let mut out = BytesMut::with_capacity(64);
    put_frame(&mut out, command_tag::BY, actor, &[]);
    out.freeze()
}

/// # Errors
/// If the bytes are not exactly one actor.
pub fn decode_actor(bytes: &Bytes) -> Result<Actor, CodecError> {
    Frame::only(bytes, &[])?.body()
}

/// A reply on its way back to the JobTracker that forwarded the command.
///
/// `Dispatched` never travels: only the leader dispatches, and it pushes by itself.
pub fn encode_reply(reply: &Reply) -> Bytes {
    use reply_tag as t;
    let mut out = BytesMut::with_capacity(64);
    match reply {
        Reply::Done | Reply::Dispatched(_) => put_frame(&mut out, t::DONE, &(), &[]),
        Reply::ClientOpened(r) => put_frame(&mut out, t::CLIENT_OPENED, r, &[]),
        Reply::Submitted(r) => put_frame(&mut out, t::SUBMITTED, r, &[]),
        Reply::Cancelled(r) => put_frame(&mut out, t::CANCELLED, r, &[]),
        Reply::Terminating(r) => put_frame(&mut out, t::TERMINATING, r, &[]),
        Reply::Retried(r) => put_frame(&mut out, t::RETRIED, r, &[]),
        Reply::Acted(r) => put_frame(&mut out, t::ACTED, r, &[]),
        Reply::Online(r) => put_frame(&mut out, t::ONLINE, r, &[]),
        Reply::Completed(r) => put_frame(&mut out, t::COMPLETED, r, &[]),
        Reply::Refused(r) => put_frame(&mut out, t::REFUSED, r, &[]),
        Reply::FeedbackMoved(r) => put_frame(&mut out, t::FEEDBACK_MOVED, r, &[]),
        Reply::Updated(r) => put_frame(&mut out, t::UPDATED, r, &[]),
        Reply::Switched(r) => put_frame(&mut out, t::SWITCHED, r, &[]),
        Reply::Again(first) => put_frame(&mut out, t::AGAIN, &encode_reply(first), &[]),
    }
    out.freeze()
}

/// # Errors
/// If the bytes are not exactly one reply that this version knows.
pub fn decode_reply(bytes: Bytes) -> Result<Reply, CodecError> {
    use reply_tag as t;
    let frame = Frame::only(&bytes, &[])?;
    Ok(match frame.tag {
        t::DONE => frame.body::<()>().map(|()| Reply::Done)?,
        t::CLIENT_OPENED => Reply::ClientOpened(frame.body()?),
        t::SUBMITTED => Reply::Submitted(frame.body()?),
        t::CANCELLED => Reply::Cancelled(frame.body()?),
        t::TERMINATING => Reply::Terminating(frame.body()?),
        t::RETRIED => Reply::Retried(frame.body()?),
        t::ACTED => Reply::Acted(frame.body()?),
        t::ONLINE => Reply::Online(frame.body()?),
        t::COMPLETED => Reply::Completed(frame.body()?),
        t::REFUSED => Reply::Refused(frame.body()?),
        t::FEEDBACK_MOVED => Reply::FeedbackMoved(frame.body()?),
        t::UPDATED => Reply::Updated(frame.body()?),
        t::SWITCHED => Reply::Switched(frame.body()?),
        t::AGAIN => match decode_reply(frame.body()?)? {
            Reply::Again(_) => {
                return Err(CodecError::Body { tag: t::AGAIN, problem: "an answer within an answer".into() });
            }
            first => Reply::Again(Box::new(first)),
        },
        unknown => return Err(CodecError::Tag(unknown)),
    })
}

/// A row as the disk stores it; its tag is its key's.
pub fn encode_row(row: &Row) -> Bytes {
    let mut out = BytesMut::with_capacity(128);
    put_row(&mut out, row);
    out.freeze()
}

/// Appends a row's bytes.
pub fn put_row(out: &mut BytesMut, row: &Row) {
    match row {
        Row::Job(r) => put_frame(out, tag::JOB, r, std::slice::from_ref(&r.spec)),
        Row::Body(r) => put_frame(out, tag::BODY, r, std::slice::from_ref(&r.spec)),
        // The flag said whether the job lives. It is always set now, and not read.
        Row::TaskKey(job) => put_frame(out, tag::TASK_KEY, &(*job, true), &[]),
        Row::Live(r) => put_frame(out, tag::LIVE, r, &[]),
        Row::Periodic(r) => put_frame(out, tag::PERIODIC, r, &[]),
        Row::Ledger(r) => put_frame(out, tag::LEDGER, r, &[]),
        // As it was when each run had a row.
        Row::Finished(r) if r.is_empty() => put_frame(out, tag::FINISHED, &(), &[]),
        Row::Finished(r) => put_frame(out, tag::FINISHED, r, &[]),
        Row::JobLog(r) => put_frame(out, tag::JOB_LOG, r.as_ref(), &[]),
        Row::Tracker(r) => put_frame(out, tag::TRACKER, r, &[]),
        Row::Group(r) => put_frame(out, tag::GROUP, r.as_ref(), &[]),
        Row::Client(r) => put_frame(out, tag::CLIENT, r, &[]),
        Row::Answer(r) => put_frame(out, tag::ANSWER, r.as_ref(), &[]),
        Row::Request(r) => put_frame(out, tag::REQUEST, r.as_ref(), &[]),
        Row::RequestAge => put_frame(out, tag::REQUEST_AGE, &(), &[]),
        Row::Deleted(r) => put_frame(out, tag::DELETED, r, &[]),
        Row::NodeEvent(r) => put_frame(out, tag::NODE_EVENT, r.as_ref(), &[]),
        Row::LogAge(r) => put_frame(out, tag::LOG_AGE, r, &[]),
        Row::Paused(r) => put_frame(out, tag::PAUSED, r.as_ref(), &[]),
        Row::Sampled(r) => put_frame(out, tag::SAMPLED, r.as_ref(), &[]),
        Row::GroupStats(r) => put_frame(out, tag::GROUP_STATS, r.as_ref(), &[]),
        Row::TrackerStats(r) => put_frame(out, tag::TRACKER_STATS, r.as_ref(), &[]),
        Row::JobTrackerStats(r) => put_frame(out, tag::JOBTRACKER_STATS, r.as_ref(), &[]),
        Row::Alarm(r) => put_frame(out, tag::ALARM, r.as_ref(), &[]),
        Row::Silence(r) => put_frame(out, tag::SILENCE, r.as_ref(), &[]),
        Row::Token(r) => put_frame(out, tag::TOKEN, r.as_ref(), &[]),
        Row::Audit(r) => put_frame(out, tag::AUDIT, r.as_ref(), &[]),
        Row::Meta(r) => match r.added() {
            None => put_frame(out, tag::META, r.as_ref(), &[]),
            Some(added) => put_grown(out, tag::META, &(r.as_ref(), added)),
        },
        Row::Mark(r) => put_frame(out, tag::MARK, r, &[]),
        Row::Feedback(r) => put_frame(out, tag::FEEDBACK, r, &[]),
        Row::FeedbackGroup(r) => put_frame(out, tag::FEEDBACK_GROUP, r.as_ref(), &[]),
    }
}

/// # Errors
/// If the bytes are not exactly one row that this version knows.
pub fn decode_row(bytes: Bytes) -> Result<Row, CodecError> {
    let frame = Frame::only(&bytes, &[tag::META, tag::JOB, tag::BODY])?;
    Ok(match frame.tag {
        tag::JOB => Row::Job(Arc::new(frame.job(&bytes)?)),
        tag::BODY => Row::Body(frame.old_body(&bytes)?),
        tag::TASK_KEY => Row::TaskKey(frame.body::<(JobId, bool)>()?.0),
        tag::LIVE => Row::Live(Arc::new(frame.body()?)),
        tag::PERIODIC => Row::Periodic(Arc::new(frame.body()?)),
        tag::LEDGER => Row::Ledger(Arc::new(frame.body()?)),
        tag::FINISHED if frame.body.is_empty() => Row::Finished(Vec::new()),
        tag::FINISHED => Row::Finished(frame.body()?),
        tag::JOB_LOG => Row::JobLog(Box::new(frame.body()?)),
        tag::TRACKER => Row::Tracker(Arc::new(frame.body()?)),
        tag::GROUP => Row::Group(Box::new(frame.body()?)),
        tag::CLIENT => Row::Client(frame.body()?),
        tag::ANSWER => Row::Answer(Box::new(frame.body()?)),
        tag::REQUEST => Row::Request(Box::new(frame.body()?)),
        tag::REQUEST_AGE => frame.body::<()>().map(|()| Row::RequestAge)?,
        tag::DELETED => Row::Deleted(frame.body()?),
        tag::NODE_EVENT => Row::NodeEvent(Box::new(frame.body()?)),
        tag::LOG_AGE => Row::LogAge(frame.body()?),
        tag::PAUSED => Row::Paused(Box::new(frame.body()?)),
        tag::SAMPLED => Row::Sampled(Box::new(frame.body()?)),
        tag::GROUP_STATS => Row::GroupStats(Box::new(frame.body()?)),
        tag::TRACKER_STATS => Row::TrackerStats(Box::new(frame.body()?)),
        tag::JOBTRACKER_STATS => Row::JobTrackerStats(Box::new(frame.body()?)),
        tag::ALARM => Row::Alarm(Box::new(frame.body()?)),
        tag::SILENCE => Row::Silence(Box::new(frame.body()?)),
        tag::TOKEN => Row::Token(Box::new(frame.body()?)),
        tag::AUDIT => Row::Audit(Box::new(frame.body()?)),
        tag::META if frame.is_grown => {
            let (meta, added): (MetaRow, AddedToMeta) = frame.body()?;
            Row::Meta(Box::new(meta.with(added)))
        }
        tag::META => Row::Meta(Box::new(frame.body()?)),
        tag::MARK => Row::Mark(frame.body()?),
        tag::FEEDBACK => Row::Feedback(Arc::new(frame.body()?)),
        tag::FEEDBACK_GROUP => Row::FeedbackGroup(Box::new(frame.body()?)),
        unknown => return Err(CodecError::Tag(unknown)),
    })
}

/// The node group, priority and state of a live run, whose first fields they are among.
///
/// # Errors
/// If the bytes do not begin with a live run.
pub(super) fn decode_live_head(row: &[u8]) -> Result<(NodeGroup, i32, LiveState), CodecError> {
    let frame = Frame::only(row, &[])?;
    if frame.tag != tag::LIVE {
        return Err(CodecError::Tag(frame.tag));
    }
    let ((node_group, _, priority, .., state), _) = frame.decode_first::<LiveHead>()?;
    Ok((node_group, priority, state))
}

/// What of a job says whether it is forgotten with its run.
///
/// # Errors
/// If the bytes do not begin with a job.
pub(super) fn decode_job_head(row: &[u8]) -> Result<JobHead, CodecError> {
    let frame = Frame::take(&mut &*row, &[tag::JOB])?;
    if frame.tag != tag::JOB {
        return Err(CodecError::Tag(frame.tag));
    }
    let ((revision, _, _, next_number, .., spec), _) = frame.decode_first::<JobFields>()?;
    let (task_id, node_group, .., schedule) = spec;
    Ok(JobHead { revision, next_number, task_id, node_group, job_type: schedule.job_type() })
}

/// Whose a task key is.
///
/// # Errors
/// If the bytes are no row of a task key.
pub(super) fn decode_task_holder(row: &[u8]) -> Result<JobId, CodecError> {
    let frame = Frame::only(row, &[])?;
    if frame.tag == tag::TASK_KEY {
        Ok(frame.body::<(JobId, bool)>()?.0)
    } else {
        Err(CodecError::Tag(frame.tag))
    }
}

fn put_frame(out: &mut BytesMut, tag: u8, body: &impl Serialize, payloads: &[Arc<JobSpec>]) {
    let header = out.len();
    out.put_u8(tag);
    out.put_u8(VERSION);
    out.put_u64_le(0);
    let start = out.len();
    bincode::serde::encode_into_writer(body, Out(out), bincode::config::standard())
        .expect("stored types have no shape that bincode cannot write, and memory does not fail");
    let body_bytes = out.len() - start;
    let has_grown = payloads.iter().any(|spec| spec.has_grown());
    for spec in payloads {
        out.put_u32_le(u32::try_from(spec.payload.len()).expect("a payload is at most 1 MiB"));
        out.put_slice(&spec.payload);
        if has_grown {
            put_added(out, spec);
        }
    }
    if has_grown {
        out[header + 1] = GROWN;
    }
    let tail_bytes = out.len() - start - body_bytes;
    let length = |bytes| u32::try_from(bytes).expect("a request is at most a few MiB").to_le_bytes();
    out[header + 2..header + 6].copy_from_slice(&length(body_bytes));
    out[header + 6..header + 10].copy_from_slice(&length(tail_bytes));
}

/// What feature level 4 added to a specification, with its length before it.
fn put_added(out: &mut BytesMut, spec: &JobSpec) {
    let header = out.len();
    out.put_u32_le(0);
    let added = (&spec.secret_params, &spec.submitted_by);
    bincode::serde::encode_into_writer(added, Out(out), bincode::config::standard())
        .expect("texts can be written, and memory does not fail");
    let length = u32::try_from(out.len() - header - 4).expect("params are at most 64 KiB");
    out[header..header + 4].copy_from_slice(&length.to_le_bytes());
}

/// The same in its second version.
fn put_grown(out: &mut BytesMut, tag: u8, body: &impl Serialize) {
    let header = out.len();
    put_frame(out, tag, body, &[]);
    out[header + 1] = GROWN;
}

/// bincode writes a number at a time, so this is in place wherever it does.
struct Out<'a>(&'a mut BytesMut);

impl Writer for Out<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// A frame, still within the bytes that it came in.
struct Frame<'a> {
    tag: u8,
    /// It is of the second version.
    is_grown: bool,
    body: &'a [u8],
    tail: &'a [u8],
}

impl<'a> Frame<'a> {
    /// The first frame of what is left; the `grown` tags have a second version.
    fn take(rest: &mut &'a [u8], grown: &[u8]) -> Result<Frame<'a>, CodecError> {
        need(rest, HEADER_BYTES)?;
        let (tag, version) = (rest.get_u8(), rest.get_u8());
        let is_grown = version == GROWN && grown.contains(&tag);
        if version != VERSION && !is_grown {
            return Err(CodecError::Version(version));
        }
        let (body, tail) = (rest.get_u32_le() as usize, rest.get_u32_le() as usize);
        if body > BODY_BYTES_MAX {
            return Err(CodecError::TooLarge { what: "a body's length", is: body, max: BODY_BYTES_MAX });
        }
        need(rest, body.saturating_add(tail))?;
        let (body, after_body) = rest.split_at(body);
        let (tail, after) = after_body.split_at(tail);
        *rest = after;
        Ok(Frame { tag, is_grown, body, tail })
    }

    /// The one frame that this is.
    fn only(mut bytes: &'a [u8], grown: &[u8]) -> Result<Frame<'a>, CodecError> {
        let frame = Frame::take(&mut bytes, grown)?;
        ended(bytes).map(|()| frame)
    }

    /// A body whose type has no payloads.
    fn body<T: DeserializeOwned>(self) -> Result<T, CodecError> {
        let body = self.decode()?;
        ended(self.tail).map(|()| body)
    }

    fn submit(self, whole: &Bytes) -> Result<Submit, CodecError> {
        let mut submit: Submit = self.decode()?;
        self.fill(submit.jobs.iter_mut(), whole)?;
        Ok(submit)
    }

    fn job(self, whole: &Bytes) -> Result<JobRow, CodecError> {
        let mut job: JobRow = self.decode()?;
        self.fill(std::iter::once(&mut job.spec), whole)?;
        Ok(job)
    }

    fn old_body(self, whole: &Bytes) -> Result<BodyRow, CodecError> {
        let mut old: BodyRow = self.decode()?;
        self.fill(std::iter::once(&mut old.spec), whole)?;
        Ok(old)
    }

    fn decode<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        let (body, used) = self.decode_first()?;
        ended(&self.body[used..]).map(|()| body)
    }

    /// The first fields of a body, and how many bytes they take.
    fn decode_first<T: DeserializeOwned>(&self) -> Result<(T, usize), CodecError> {
        // A body may claim eight bytes in memory for each of its own: a number that takes one may be a u64. The limit
        // follows the length, so that a short body cannot claim, and get, what only a long one may.
        let decoded = match self.body.len() {
            0..=0x200 => decode_within::<0x1000, T>(self.body),
            0x201..=0x1000 => decode_within::<0x8000, T>(self.body),
            0x1001..=0x8000 => decode_within::<0x4_0000, T>(self.body),
            0x8001..=0x4_0000 => decode_within::<0x20_0000, T>(self.body),
            0x4_0001..=0x20_0000 => decode_within::<0x100_0000, T>(self.body),
            _ => decode_within::<{ 8 * BODY_BYTES_MAX }, T>(self.body),
        };
        let wrong = |error: DecodeError| CodecError::Body { tag: self.tag, problem: error.to_string() };
        decoded.map_err(wrong)
    }

    /// Gives each specification its payload, shared with the bytes in which the frame came.
    fn fill<'s>(
        mut self,
        specs: impl Iterator<Item = &'s mut Arc<JobSpec>>,
        whole: &Bytes,
    ) -> Result<(), CodecError> {
        for spec in specs {
            need(self.tail, 4)?;
            let length = self.tail.get_u32_le() as usize;
            need(self.tail, length)?;
            let (payload, after) = self.tail.split_at(length);
            let spec = Arc::get_mut(spec).expect("decoded just now, so nobody shares it");
            spec.payload = whole.slice_ref(payload);
            self.tail = after;
            if self.is_grown {
                (spec.secret_params, spec.submitted_by) = self.added()?;
            }
        }
        ended(self.tail)
    }
}

impl Frame<'_> {
    /// What stands behind a payload.
    fn added(&mut self) -> Result<(SecretParams, String), CodecError> {
        need(self.tail, 4)?;
        let length = self.tail.get_u32_le() as usize;
        need(self.tail, length)?;
        let (added, after) = self.tail.split_at(length);
        self.tail = after;
        // Far above what the edges let in.
        let decoded = decode_within::<0x10_0000, _>(added);
        let wrong = |error: DecodeError| CodecError::Body { tag: self.tag, problem: error.to_string() };
        let (added_fields, used) = decoded.map_err(wrong)?;
        ended(&added[used..]).map(|()| added_fields)
    }
}

fn decode_within<const LIMIT: usize, T: DeserializeOwned>(body: &[u8]) -> Result<(T, usize), DecodeError> {
    bincode::serde::decode_from_slice(body, bincode::config::standard().with_limit::<LIMIT>())
}

fn need(rest: &[u8], need: usize) -> Result<(), CodecError> {
    let have = rest.len();
    if have >= need { Ok(()) } else { Err(CodecError::Truncated { have, need }) }
}

fn ended(rest: &[u8]) -> Result<(), CodecError> {
    if rest.is_empty() { Ok(()) } else { Err(CodecError::Trailing(rest.len())) }
}
