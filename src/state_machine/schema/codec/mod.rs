//! The binary encoding of commands, replies and rows. No other module knows this format.
//!
//! Each value is one frame: tag, version, body length, tail length, body, tail. The body is bincode, with
//! positional fields and variable-length integers. The tail holds the payloads verbatim, so that decoding can
//! share them instead of copying. The format only grows: a changed layout is a new version beside the old
//! one, and tags never change. Golden bytes in the tests enforce this. New fields go into the frame's
//! extension block (`extension_block`).
//!
//! Stored types must not use serde attributes that bincode can write but cannot read back (`tag`, `untagged`,
//! `flatten`, `skip_serializing_if`).

mod commands;
mod envelope;
mod extension_block;
mod frame;
mod tags;

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use raftsman_domain::{Actor, Item, JobId, NodeGroup, Timestamp, Workflow};
use serde::{Deserialize, Serialize};

use super::alarm::AlarmRow;
use super::checkpoint::{CheckpointRow, SignalRow, StoreRow};
use super::command::{Envelope, LogEntry};
use super::extension::FinishedExtension;
use super::finished_index::FinishedRow;
use super::key::tag;
use super::reply::Reply;
use super::revision::RevisionRow;
use super::row::{
    ActiveRun, ActiveRunHead, ActiveState, AddedToMeta, GroupRow, HistoryRow, JobFields, JobHead, MetaRow,
    PeriodicRow, Row,
};
use super::workflow::{ChildRow, WorkflowRow};
use envelope::{put_envelope, take_envelope};
use extension_block::put_extended;
use frame::{ByteCount, Frame, HEADER_BYTES, VERSION, expect_end, need, put_frame, put_frame_v2};

/// The maximum command count that a decoded entry may declare. It is far above the limit of admission
/// control.
const COMMANDS_MAX: usize = 65_536;

/// The reason why bytes could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error("the data is truncated: {have} of {need} bytes")]
    Truncated { have: usize, need: usize },
    #[error("unknown format version {0}; it was written by a newer release")]
    Version(u8),
    #[error("unknown tag {0}; it was written by a newer release")]
    Tag(u8),
    #[error("invalid body for tag {tag}: {problem}")]
    Body { tag: u8, problem: String },
    #[error("{0} unexpected trailing bytes")]
    Trailing(usize),
    #[error("{field} is {actual}, but the maximum is {max}")]
    TooLarge { field: &'static str, actual: usize, max: usize },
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
    pub(super) const REJECTED: u8 = 10;
    pub(super) const DUPLICATE: u8 = 11;
    pub(super) const OPERATION: u8 = 20;
    pub(super) const FEEDBACK_MOVED: u8 = 26;
    pub(super) const UPDATED: u8 = 34;
    pub(super) const CHANGED: u8 = 35;
    pub(super) const APPLIED: u8 = 61;
    pub(super) const PRUNED: u8 = 62;
    pub(super) const EMITTED: u8 = 66;
    pub(super) const CHECKPOINTED: u8 = 82;
    pub(super) const SIGNALLED: u8 = 83;
    pub(super) const SWEPT: u8 = 130;
    pub(super) const JOBS_CANCELLED: u8 = 181;
}

/// The body of a row of a tree. These rows share one table, so the body names the variant.
#[derive(Serialize, Deserialize)]
enum TreeRow {
    Bytes(u64),
    Workflow(Arc<WorkflowRow>),
    Definition(Arc<Workflow>),
    Child(Arc<ChildRow>),
    Item(Arc<Item>),
    Store(Box<StoreRow>),
    Checkpoint(Arc<CheckpointRow>),
    Signal(Arc<SignalRow>),
    Receiver,
}

/// Encodes an entry for the log and for replication.
pub fn encode_entry(entry: &LogEntry) -> Bytes {
    let mut out = BytesMut::with_capacity(256 * entry.commands.len() + 16);
    out.put_u8(VERSION);
    out.put_u64_le(entry.at.as_millis());
    out.put_u32_le(
        u32::try_from(entry.commands.len()).expect("admission keeps an entry far below 2^32 commands"),
    );
    for envelope in &entry.commands {
        put_envelope(&mut out, envelope);
    }
    out.freeze()
}

/// Decodes a log entry.
///
/// # Errors
/// Fails unless the bytes are exactly one entry that this version knows.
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
        return Err(CodecError::TooLarge {
            field: "the number of commands",
            actual: count,
            max: COMMANDS_MAX,
        });
    }
    let mut commands = Vec::with_capacity(count.min(rest.len() / HEADER_BYTES));
    for _ in 0..count {
        commands.push(take_envelope(&mut rest, &bytes)?);
    }
    expect_end(rest).map(|()| LogEntry { at, commands })
}

/// Encodes one command with its envelope, for forwarding to the leader.
pub fn encode_command(envelope: &Envelope) -> Bytes {
    let mut out = BytesMut::with_capacity(256);
    put_envelope(&mut out, envelope);
    out.freeze()
}

/// The length of [`encode_command`]'s result, computed without copying payloads.
pub fn encoded_len(envelope: &Envelope) -> usize {
    let mut count = ByteCount(0);
    put_envelope(&mut count, envelope);
    count.0
}

/// Decodes one command.
///
/// # Errors
/// Fails unless the bytes are exactly one command that this version knows.
pub fn decode_command(bytes: Bytes) -> Result<Envelope, CodecError> {
    let mut rest = &bytes[..];
    let envelope = take_envelope(&mut rest, &bytes)?;
    expect_end(rest).map(|()| envelope)
}

/// Decodes the caller that a JobTracker of 0.2.0 sends beside a forwarded command.
///
/// # Errors
/// Fails unless the bytes are exactly one actor.
pub fn decode_actor(bytes: &Bytes) -> Result<Actor, CodecError> {
    Frame::only(bytes, &[])?.body()
}

/// Encodes a reply for the JobTracker that forwarded the command.
///
/// `Dispatched` is never sent: only the leader dispatches, and it pushes the runs itself.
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
        Reply::Operation(r) => put_frame(&mut out, t::OPERATION, r, &[]),
        Reply::Online(r) => put_frame(&mut out, t::ONLINE, r, &[]),
        Reply::Completed(r) => put_frame(&mut out, t::COMPLETED, r, &[]),
        Reply::Rejected(r) => put_frame(&mut out, t::REJECTED, r, &[]),
        Reply::FeedbackMoved(r) => put_frame(&mut out, t::FEEDBACK_MOVED, r, &[]),
        Reply::Updated(r) => put_frame(&mut out, t::UPDATED, r, &[]),
        Reply::Changed(r) => put_frame(&mut out, t::CHANGED, r, &[]),
        Reply::Applied(r) => put_frame(&mut out, t::APPLIED, r, &[]),
        Reply::Pruned(r) => put_frame(&mut out, t::PRUNED, r, &[]),
        Reply::Emitted(r) => put_frame(&mut out, t::EMITTED, r, &[]),
        Reply::Checkpointed(r) => put_frame(&mut out, t::CHECKPOINTED, r, &[]),
        Reply::Signalled(r) => put_frame(&mut out, t::SIGNALLED, r, &[]),
        Reply::Swept(r) => put_frame(&mut out, t::SWEPT, r, &[]),
        Reply::JobsCancelled(r) => put_frame(&mut out, t::JOBS_CANCELLED, r, &[]),
        Reply::Duplicate(first) => put_frame(&mut out, t::DUPLICATE, &encode_reply(first), &[]),
    }
    out.freeze()
}

/// Decodes a reply.
///
/// # Errors
/// Fails unless the bytes are exactly one reply that this version knows.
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
        t::OPERATION => Reply::Operation(frame.body()?),
        t::ONLINE => Reply::Online(frame.body()?),
        t::COMPLETED => Reply::Completed(frame.body()?),
        t::REJECTED => Reply::Rejected(frame.body()?),
        t::FEEDBACK_MOVED => Reply::FeedbackMoved(frame.body()?),
        t::UPDATED => Reply::Updated(frame.body()?),
        t::CHANGED => Reply::Changed(frame.body()?),
        t::APPLIED => Reply::Applied(frame.body()?),
        t::PRUNED => Reply::Pruned(frame.body()?),
        t::EMITTED => Reply::Emitted(frame.body()?),
        t::CHECKPOINTED => Reply::Checkpointed(frame.body()?),
        t::SIGNALLED => Reply::Signalled(frame.body()?),
        t::SWEPT => Reply::Swept(frame.body()?),
        t::JOBS_CANCELLED => Reply::JobsCancelled(frame.body()?),
        t::DUPLICATE => match decode_reply(frame.body()?)? {
            Reply::Duplicate(_) => {
                return Err(CodecError::Body {
                    tag: t::DUPLICATE,
                    problem: "a duplicate reply inside another".into(),
                });
            }
            first => Reply::Duplicate(Box::new(first)),
        },
        unknown => return Err(CodecError::Tag(unknown)),
    })
}

/// Encodes a row for the disk. The frame has the same tag as the row's key.
pub fn encode_row(row: &Row) -> Bytes {
    let mut out = BytesMut::with_capacity(128);
    put_row(&mut out, row);
    out.freeze()
}

/// Appends a row's bytes.
pub fn put_row(out: &mut BytesMut, row: &Row) {
    match row {
        Row::Job(r) => {
            put_extended(out, &r.spec, |out| put_frame(out, tag::JOB, r, std::slice::from_ref(&r.spec)))
        }
        Row::OldSpec(r) => {
            put_extended(out, &r.spec, |out| put_frame(out, tag::OLD_SPEC, r, std::slice::from_ref(&r.spec)))
        }
        // Older releases stored whether the job is active in this flag. It is now always true and never read.
        Row::TaskKey(job) => put_frame(out, tag::TASK_KEY, &(*job, true), &[]),
        Row::Active(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::ACTIVE, r, &[])),
        Row::Periodic(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::PERIODIC, r, &[])),
        Row::History(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::HISTORY, r, &[])),
        // An empty body is the original format, in which each run had its own row.
        Row::Finished(r) if r.runs.is_empty() => {
            put_extended(out, r, |out| put_frame(out, tag::FINISHED, &(), &[]))
        }
        Row::Finished(r) => put_extended(out, r, |out| put_frame(out, tag::FINISHED, &r.runs, &[])),
        Row::JobLog(r) => put_frame(out, tag::JOB_LOG, r.as_ref(), &[]),
        Row::Tracker(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::TRACKER, r, &[])),
        Row::Group(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::GROUP, r.as_ref(), &[])),
        Row::Client(r) => put_frame(out, tag::CLIENT, r, &[]),
        Row::SessionReply(r) => put_frame(out, tag::SESSION_REPLY, r.as_ref(), &[]),
        Row::Request(r) => put_frame(out, tag::REQUEST, r.as_ref(), &[]),
        Row::RequestAge => put_frame(out, tag::REQUEST_AGE, &(), &[]),
        Row::DeadRun => put_frame(out, tag::DEAD_RUN, &(), &[]),
        Row::Deleted(r) => put_frame(out, tag::DELETED, r, &[]),
        Row::NodeEvent(r) => put_frame(out, tag::NODE_EVENT, r.as_ref(), &[]),
        Row::LogAge(r) => put_frame(out, tag::LOG_AGE, r, &[]),
        Row::Kept(r) => put_frame(out, tag::KEPT, r, &[]),
        Row::Paused(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::PAUSED, r.as_ref(), &[])),
        Row::Sampled(r) => put_frame(out, tag::SAMPLED, r.as_ref(), &[]),
        Row::GroupStats(r) => put_frame(out, tag::GROUP_STATS, r.as_ref(), &[]),
        Row::TrackerStats(r) => put_frame(out, tag::TRACKER_STATS, r.as_ref(), &[]),
        Row::JobTrackerStats(r) => put_frame(out, tag::JOBTRACKER_STATS, r.as_ref(), &[]),
        Row::Alarm(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::ALARM, r.as_ref(), &[])),
        Row::Silence(r) => put_frame(out, tag::SILENCE, r.as_ref(), &[]),
        Row::Token(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::TOKEN, r.as_ref(), &[])),
        Row::Audit(r) => put_frame(out, tag::AUDIT, r.as_ref(), &[]),
        Row::Meta(r) => put_extended(out, r.as_ref(), |out| match r.added() {
            None => put_frame(out, tag::META, r.as_ref(), &[]),
            Some(added) => put_frame_v2(out, tag::META, &(r.as_ref(), added)),
        }),
        Row::RaftMeta(r) => put_frame(out, tag::RAFT_META, r, &[]),
        Row::Feedback(r) => put_frame(out, tag::FEEDBACK, r, &[]),
        Row::FeedbackGroup(r) => put_frame(out, tag::FEEDBACK_GROUP, r.as_ref(), &[]),
        Row::SetMember(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::SET_MEMBER, r, &[])),
        Row::Target(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::TARGET, r.as_ref(), &[])),
        Row::Reports(r) => put_frame(out, tag::REPORTS, r, &[]),
        Row::OutboxAge => put_frame(out, tag::OUTBOX_AGE, &(), &[]),
        Row::OutboxRow(r) => put_frame(out, tag::OUTBOX_ROW, r, &[]),
        Row::Revision(r) => put_revision(out, r),
        Row::RunSummary(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::RUN_SUMMARY, r, &[])),
        Row::TrackerLabels(r) => put_frame(out, tag::TRACKER_LABELS, r, &[]),
        Row::TreeOwner(r) => put_frame(out, tag::TREE_OWNER, r, &[]),
        Row::UnusedTree => put_frame(out, tag::UNUSED_TREE, &(), &[]),
        Row::TreeBytes(r) => put_frame(out, tag::TREE, &TreeRow::Bytes(*r), &[]),
        Row::Workflow(r) => {
            let row = TreeRow::Workflow(Arc::clone(r));
            put_extended(out, &row, |out| put_frame(out, tag::TREE, &row, &[]));
        }
        Row::Definition(r) => put_frame(out, tag::TREE, &TreeRow::Definition(Arc::clone(r)), &[]),
        Row::Child(r) => {
            let row = TreeRow::Child(Arc::clone(r));
            put_extended(out, &row, |out| put_frame(out, tag::TREE, &row, &[]));
        }
        Row::Item(r) => put_frame(out, tag::TREE, &TreeRow::Item(Arc::clone(r)), &[]),
        Row::Store(r) => put_frame(out, tag::TREE, &TreeRow::Store(r.clone()), &[]),
        Row::Checkpoint(r) => {
            let row = TreeRow::Checkpoint(Arc::clone(r));
            put_extended(out, &row, |out| put_frame(out, tag::TREE, &row, &[]));
        }
        Row::Signal(r) => put_frame(out, tag::TREE, &TreeRow::Signal(Arc::clone(r)), &[]),
        Row::Receiver => put_frame(out, tag::TREE, &TreeRow::Receiver, &[]),
        Row::Gate(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::GATE, r, &[])),
        Row::GateKey(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::GATE_KEY, r, &[])),
        Row::Calendar(r) => put_extended(out, r.as_ref(), |out| put_frame(out, tag::CALENDAR, r, &[])),
    }
}

fn put_revision(out: &mut BytesMut, row: &RevisionRow) {
    let RevisionRow { at, by, reason, set, changed_secrets, previous } = row;
    let body = (at, by, reason, set, changed_secrets, previous);
    put_extended(out, previous, |out| put_frame(out, tag::REVISION, &body, std::slice::from_ref(previous)));
}

/// Decodes a row.
///
/// # Errors
/// Fails unless the bytes are exactly one row that this version knows.
pub fn decode_row(bytes: Bytes) -> Result<Row, CodecError> {
    let frame = Frame::only(&bytes, &[tag::META, tag::JOB, tag::OLD_SPEC, tag::REVISION])?;
    Ok(match frame.tag {
        tag::JOB => Row::Job(Arc::new(frame.job(&bytes)?)),
        tag::OLD_SPEC => Row::OldSpec(frame.old_spec(&bytes)?),
        tag::TASK_KEY => Row::TaskKey(frame.body::<(JobId, bool)>()?.0),
        tag::ACTIVE => Row::Active(Arc::new(frame.extended(Frame::body::<ActiveRun>)?)),
        tag::PERIODIC => Row::Periodic(Arc::new(frame.extended(Frame::body::<PeriodicRow>)?)),
        tag::HISTORY => Row::History(Arc::new(frame.extended(Frame::body::<HistoryRow>)?)),
        tag::FINISHED => Row::Finished(frame.extended(|frame| {
            let runs =
                if frame.body.is_empty() { frame.body::<()>().map(|()| Vec::new()) } else { frame.body() }?;
            Ok(FinishedRow { runs, extension: FinishedExtension::default() })
        })?),
        tag::JOB_LOG => Row::JobLog(Box::new(frame.body()?)),
        tag::TRACKER => Row::Tracker(Arc::new(frame.extended(Frame::body)?)),
        tag::GROUP => Row::Group(Box::new(frame.extended(Frame::body::<GroupRow>)?)),
        tag::CLIENT => Row::Client(frame.body()?),
        tag::SESSION_REPLY => Row::SessionReply(Box::new(frame.body()?)),
        tag::REQUEST => Row::Request(Box::new(frame.body()?)),
        tag::REQUEST_AGE => frame.body::<()>().map(|()| Row::RequestAge)?,
        tag::DEAD_RUN => frame.body::<()>().map(|()| Row::DeadRun)?,
        tag::DELETED => Row::Deleted(frame.body()?),
        tag::NODE_EVENT => Row::NodeEvent(Box::new(frame.body()?)),
        tag::LOG_AGE => Row::LogAge(frame.body()?),
        tag::KEPT => Row::Kept(frame.body()?),
        tag::PAUSED => Row::Paused(Box::new(frame.extended(Frame::body)?)),
        tag::SAMPLED => Row::Sampled(Box::new(frame.body()?)),
        tag::GROUP_STATS => Row::GroupStats(Box::new(frame.body()?)),
        tag::TRACKER_STATS => Row::TrackerStats(Box::new(frame.body()?)),
        tag::JOBTRACKER_STATS => Row::JobTrackerStats(Box::new(frame.body()?)),
        tag::ALARM => Row::Alarm(Box::new(frame.extended(Frame::body::<AlarmRow>)?)),
        tag::SILENCE => Row::Silence(Box::new(frame.body()?)),
        tag::TOKEN => Row::Token(Box::new(frame.extended(Frame::body)?)),
        tag::AUDIT => Row::Audit(Box::new(frame.body()?)),
        tag::META => Row::Meta(Box::new(frame.extended(take_meta)?)),
        tag::RAFT_META => Row::RaftMeta(frame.body()?),
        tag::FEEDBACK => Row::Feedback(Arc::new(frame.body()?)),
        tag::FEEDBACK_GROUP => Row::FeedbackGroup(Box::new(frame.body()?)),
        tag::SET_MEMBER => Row::SetMember(Box::new(frame.extended(Frame::body)?)),
        tag::TARGET => Row::Target(Box::new(frame.extended(Frame::body)?)),
        tag::REPORTS => Row::Reports(Arc::new(frame.body()?)),
        tag::OUTBOX_AGE => frame.body::<()>().map(|()| Row::OutboxAge)?,
        tag::OUTBOX_ROW => Row::OutboxRow(frame.body()?),
        tag::REVISION => Row::Revision(Arc::new(frame.revision(&bytes)?)),
        tag::RUN_SUMMARY => Row::RunSummary(Arc::new(frame.extended(Frame::body)?)),
        tag::TRACKER_LABELS => Row::TrackerLabels(Arc::new(frame.body()?)),
        tag::GATE => Row::Gate(Arc::new(frame.extended(Frame::body)?)),
        tag::GATE_KEY => Row::GateKey(Arc::new(frame.extended(Frame::body)?)),
        tag::CALENDAR => Row::Calendar(Arc::new(frame.extended(Frame::body)?)),
        tag::TREE_OWNER => Row::TreeOwner(frame.body()?),
        tag::UNUSED_TREE => frame.body::<()>().map(|()| Row::UnusedTree)?,
        tag::TREE => match frame.extended(Frame::body::<TreeRow>)? {
            TreeRow::Bytes(r) => Row::TreeBytes(r),
            TreeRow::Workflow(r) => Row::Workflow(r),
            TreeRow::Definition(r) => Row::Definition(r),
            TreeRow::Child(r) => Row::Child(r),
            TreeRow::Item(r) => Row::Item(r),
            TreeRow::Store(r) => Row::Store(r),
            TreeRow::Checkpoint(r) => Row::Checkpoint(r),
            TreeRow::Signal(r) => Row::Signal(r),
            TreeRow::Receiver => Row::Receiver,
        },
        unknown => return Err(CodecError::Tag(unknown)),
    })
}

fn take_meta(frame: Frame<'_>) -> Result<MetaRow, CodecError> {
    if !frame.is_v2 {
        return frame.body();
    }
    let (meta, added): (MetaRow, AddedToMeta) = frame.body()?;
    Ok(meta.with_added(added))
}

/// Whether an encoded row has an extension block.
pub(crate) fn has_extensions(row: &[u8]) -> bool {
    row.first() == Some(&extension_block::BLOCK_TAG)
}

/// Decodes only the node group, priority and state of an active run, which are among its leading fields.
///
/// # Errors
/// Fails if the bytes are not an active run.
pub(crate) fn decode_active_head(row: &[u8]) -> Result<(NodeGroup, i32, ActiveState), CodecError> {
    let frame = Frame::only(row, &[])?;
    if frame.tag != tag::ACTIVE {
        return Err(CodecError::Tag(frame.tag));
    }
    let ((node_group, _, priority, .., state), _) = frame.decode_prefix::<ActiveRunHead>()?;
    Ok((node_group, priority, state))
}

/// Decodes only the fields of a job that decide whether it is purged with its run.
///
/// # Errors
/// Fails if the bytes do not start with a job row.
pub(crate) fn decode_job_head(row: &[u8]) -> Result<JobHead, CodecError> {
    let frame = Frame::take(&mut &*row, &[tag::JOB])?;
    if frame.tag != tag::JOB {
        return Err(CodecError::Tag(frame.tag));
    }
    let ((revision, _, _, next_number, .., spec), _) = frame.decode_prefix::<JobFields>()?;
    let (task_id, node_group, .., schedule) = spec;
    Ok(JobHead { revision, next_number, task_id, node_group, job_type: schedule.job_type() })
}

/// Decodes the job that holds a task key.
///
/// # Errors
/// Fails if the bytes are not a task key row.
pub(crate) fn decode_task_holder(row: &[u8]) -> Result<JobId, CodecError> {
    let frame = Frame::only(row, &[])?;
    if frame.tag == tag::TASK_KEY {
        Ok(frame.body::<(JobId, bool)>()?.0)
    } else {
        Err(CodecError::Tag(frame.tag))
    }
}
