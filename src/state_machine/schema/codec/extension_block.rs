//! Encodes the extension block, which precedes a frame whose value uses at least one extension field.
//!
//! The block is [`BLOCK_TAG`], its length as four bytes, and one section for each extension of the value, in the order of
//! [`Extended`]. A section is a list of fields, each a tag and a bincode value, that ends with a zero. An unknown tag is an
//! error: a replica that skipped a field would diverge from the others.

use std::sync::Arc;

use bytes::Buf;
use raftsman_domain::JobSpec;
use raftsman_domain::extension::{Extension, FieldReader, FieldWriter};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::frame::{Sink, decode_within, expect_end, length, need, put_value};
use super::{CodecError, TreeRow};
use crate::schema::alarm::AlarmRow;
use crate::schema::calendar::{CalendarRow, SetCalendar};
use crate::schema::command::{AlarmsNotified, Complete, Plan, SetLimits, Submit, TrackerOnline, Update};
use crate::schema::finished_index::FinishedRow;
use crate::schema::gate::{GateKeyRow, GateRow};
use crate::schema::job_set::{ApplyJobs, SetMemberRow};
use crate::schema::row::{ActiveRun, GroupRow, HistoryRow, Hold, MetaRow, PeriodicRow, TrackerRow};
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::target::{SetTarget, TargetRow};
use crate::schema::token::{SetToken, TokenRow};

/// No command, reply or row has this tag.
pub(super) const BLOCK_TAG: u8 = u8::MAX;
const SECTION_END: u8 = 0;
/// The memory that one field may claim while it is decoded. The largest workflow claims a fraction of it.
const FIELD_BYTES_MAX: usize = 128 << 20;
/// The same limit near the end of a block, so that a few bytes cannot cause a large allocation. A field claims at most
/// eight bytes for each encoded byte.
const SHORT_FIELD_BYTES_MAX: usize = 1 << 20;

/// A stored value that contains extensions. Both methods visit the same extensions in the same order.
pub(super) trait Extended {
    fn visit(&self, visitor: &mut impl Visitor);
    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError>;
}

pub(super) trait Visitor {
    fn section(&mut self, extension: &impl Extension);
}

/// Writes the block of `value` unless it is empty, and then the frame.
pub(super) fn put_extended<S: Sink>(out: &mut S, value: &impl Extended, put_frame: impl FnOnce(&mut S)) {
    let mut used = AnyUsed(false);
    value.visit(&mut used);
    if used.0 {
        out.append(&[BLOCK_TAG, 0, 0, 0, 0]);
        let start = out.position();
        value.visit(&mut BlockWriter(out));
        out.overwrite(start - 4, &length(out.position() - start));
    }
    put_frame(out);
}

/// Takes the block from the front of `rest`. The result is empty if a frame comes first.
pub(super) fn take<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], CodecError> {
    if rest.first() != Some(&BLOCK_TAG) {
        return Ok(&[]);
    }
    need(rest, 5)?;
    rest.advance(1);
    let length = rest.get_u32_le() as usize;
    if length == 0 {
        return Err(CodecError::Body { tag: BLOCK_TAG, problem: "the extension block is empty".into() });
    }
    need(rest, length)?;
    let (block, after) = rest.split_at(length);
    *rest = after;
    Ok(block)
}

/// Sets the extensions of a value that was decoded from the frame with this tag.
pub(super) fn fill(value: &mut impl Extended, tag: u8, block: &[u8]) -> Result<(), CodecError> {
    if block.is_empty() {
        return Ok(());
    }
    let mut reader = BlockReader { tag, rest: block };
    value.fill(&mut reader)?;
    expect_end(reader.rest)
}

struct AnyUsed(bool);

impl Visitor for AnyUsed {
    fn section(&mut self, extension: &impl Extension) {
        self.0 |= !extension.is_empty();
    }
}

struct BlockWriter<'a, S>(&'a mut S);

impl<S: Sink> Visitor for BlockWriter<'_, S> {
    fn section(&mut self, extension: &impl Extension) {
        extension.write_fields(self);
        self.0.append(&[SECTION_END]);
    }
}

impl<S: Sink> FieldWriter for BlockWriter<'_, S> {
    fn write<T: Serialize>(&mut self, tag: u8, value: &T) {
        self.0.append(&[tag]);
        put_value(self.0, value);
    }
}

pub(super) struct BlockReader<'a> {
    tag: u8,
    rest: &'a [u8],
}

impl BlockReader<'_> {
    fn section(&mut self, extension: &mut impl Extension) -> Result<(), CodecError> {
        loop {
            need(self.rest, 1)?;
            let field = self.rest.get_u8();
            if field == SECTION_END {
                return Ok(());
            }
            extension.read_field(field, self).ok_or_else(|| CodecError::Body {
                tag: self.tag,
                problem: format!("extension field {field} is unknown; a newer release wrote it"),
            })??;
        }
    }
}

impl FieldReader for BlockReader<'_> {
    type Error = CodecError;

    fn read<T: DeserializeOwned>(&mut self) -> Result<T, CodecError> {
        let is_short = self.rest.len() <= SHORT_FIELD_BYTES_MAX / 8;
        let decoded =
            decode_within(self.rest, if is_short { SHORT_FIELD_BYTES_MAX } else { FIELD_BYTES_MAX });
        let (value, used) =
            decoded.map_err(|error| CodecError::Body { tag: self.tag, problem: error.to_string() })?;
        self.rest.advance(used);
        Ok(value)
    }
}

impl Extended for Arc<JobSpec> {
    fn visit(&self, visitor: &mut impl Visitor) {
        visitor.section(&self.extension);
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        block.section(&mut Arc::make_mut(self).extension)
    }
}

impl Extended for Submit {
    fn visit(&self, visitor: &mut impl Visitor) {
        self.jobs.iter().for_each(|job| job.visit(visitor));
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        self.jobs.iter_mut().try_for_each(|job| job.fill(block))
    }
}

impl Extended for ApplyJobs {
    fn visit(&self, visitor: &mut impl Visitor) {
        self.jobs.iter().for_each(|job| job.spec.visit(visitor));
        // Earlier releases wrote no sections for the definitions, so these are present only if one of them is used.
        if self.jobs.iter().any(|job| !job.extension.is_empty()) {
            self.jobs.iter().for_each(|job| visitor.section(&job.extension));
        }
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        self.jobs.iter_mut().try_for_each(|job| job.spec.fill(block))?;
        if block.rest.is_empty() {
            return Ok(());
        }
        self.jobs.iter_mut().try_for_each(|job| block.section(&mut job.extension))
    }
}

impl Extended for Update {
    fn visit(&self, visitor: &mut impl Visitor) {
        self.patch.iter().for_each(|patch| visitor.section(&patch.extension));
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        self.patch.iter_mut().try_for_each(|patch| block.section(&mut patch.extension))
    }
}

impl Extended for SetLimits {
    fn visit(&self, visitor: &mut impl Visitor) {
        visitor.section(&self.limits.extension);
        self.expected.iter().for_each(|limits| visitor.section(&limits.extension));
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        block.section(&mut self.limits.extension)?;
        self.expected.iter_mut().try_for_each(|limits| block.section(&mut limits.extension))
    }
}

impl Extended for Complete {
    fn visit(&self, visitor: &mut impl Visitor) {
        self.results.iter().for_each(|result| visitor.section(&result.extension));
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        self.results.iter_mut().try_for_each(|result| block.section(&mut result.extension))
    }
}

impl Extended for Plan {
    fn visit(&self, visitor: &mut impl Visitor) {
        self.jobs.iter().for_each(|job| visitor.section(&job.extension));
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        self.jobs.iter_mut().try_for_each(|job| block.section(&mut job.extension))
    }
}

/// Implements [`Extended`] for rows that have one extension.
macro_rules! with_one_extension {
    ($($row:ty),*) => {$(
        impl Extended for $row {
            fn visit(&self, visitor: &mut impl Visitor) {
                visitor.section(&self.extension);
            }

            fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
                block.section(&mut self.extension)
            }
        }
    )*};
}

with_one_extension!(ActiveRun, AlarmRow, FinishedRow, GateKeyRow, GroupRow, HistoryRow, PeriodicRow);
with_one_extension!(AlarmsNotified, CalendarRow, GateRow, RunSummaryRow, SetCalendar, SetMemberRow);

with_one_extension!(Hold, TrackerOnline, TrackerRow);

impl Extended for TreeRow {
    fn visit(&self, visitor: &mut impl Visitor) {
        match self {
            TreeRow::Workflow(row) => visitor.section(&row.extension),
            TreeRow::Child(row) => visitor.section(&row.extension),
            TreeRow::Checkpoint(row) => visitor.section(&row.extension),
            TreeRow::Bytes(_)
            | TreeRow::Definition(_)
            | TreeRow::Item(_)
            | TreeRow::Store(_)
            | TreeRow::Signal(_)
            | TreeRow::Receiver => {}
        }
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        match self {
            TreeRow::Workflow(row) => block.section(&mut Arc::make_mut(row).extension),
            TreeRow::Child(row) => block.section(&mut Arc::make_mut(row).extension),
            TreeRow::Checkpoint(row) => block.section(&mut Arc::make_mut(row).extension),
            TreeRow::Bytes(_)
            | TreeRow::Definition(_)
            | TreeRow::Item(_)
            | TreeRow::Store(_)
            | TreeRow::Signal(_)
            | TreeRow::Receiver => Ok(()),
        }
    }
}

impl Extended for TargetRow {
    fn visit(&self, visitor: &mut impl Visitor) {
        visitor.section(&self.route.extension);
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        block.section(&mut self.route.extension)
    }
}

impl Extended for SetTarget {
    fn visit(&self, visitor: &mut impl Visitor) {
        self.target.iter().for_each(|target| target.visit(visitor));
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        self.target.iter_mut().try_for_each(|target| target.fill(block))
    }
}

impl Extended for SetToken {
    fn visit(&self, visitor: &mut impl Visitor) {
        if let SetToken::Create(_, token) = self {
            visitor.section(&token.extension);
        }
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        let SetToken::Create(_, token) = self else { return Ok(()) };
        block.section(&mut token.extension)
    }
}

impl Extended for TokenRow {
    fn visit(&self, visitor: &mut impl Visitor) {
        visitor.section(&self.token.extension);
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        block.section(&mut self.token.extension)
    }
}

impl Extended for MetaRow {
    fn visit(&self, visitor: &mut impl Visitor) {
        visitor.section(&self.extension);
        visitor.section(&self.limits.extension);
    }

    fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
        block.section(&mut self.extension)?;
        block.section(&mut self.limits.extension)
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{DefaultHasher, Hash, Hasher};

    use bytes::BytesMut;
    use raftsman_domain::extension::{Sparse, extension};

    use super::super::frame::{Frame, put_frame};
    use super::*;
    use crate::Command;
    use crate::schema::codec::{decode_command, encode_command};

    extension! {
        struct Older {
            [tag 1, level 7] count: u64 = 10,
        }
    }

    extension! {
        struct Newer {
            [tag 1, level 7] count: u64 = 10,
            [tag 2, level 8] name: String = String::new(),
        }
    }

    /// A stored number and its extension.
    #[derive(Debug, PartialEq)]
    struct Value<E>(u8, E);

    impl<E: Extension> Extended for Value<E> {
        fn visit(&self, visitor: &mut impl Visitor) {
            visitor.section(&self.1);
        }

        fn fill(&mut self, block: &mut BlockReader<'_>) -> Result<(), CodecError> {
            block.section(&mut self.1)
        }
    }

    fn encode<E: Extension>(extension: E) -> BytesMut {
        let mut out = BytesMut::new();
        put_extended(&mut out, &Value(5, extension), |out| put_frame(out, 9, &5_u8, &[]));
        out
    }

    fn decode<E: Extension>(bytes: &[u8]) -> Result<Value<E>, CodecError> {
        Frame::only(bytes, &[])?.extended(|frame| Ok(Value(frame.body()?, E::default())))
    }

    fn hash(value: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        hasher.finish()
    }

    const FRAME: [u8; 11] = [9, 1, 1, 0, 0, 0, 0, 0, 0, 0, 5];

    #[test]
    fn unused_fields_change_neither_bytes_nor_hash() {
        assert_eq!(encode(Newer::default())[..], FRAME);
        assert_eq!(hash((5, Newer::default())), hash(5));
        let (older, newer) = (Older { count: 0 }, Newer { count: 0, name: String::new() });
        assert_ne!(hash((5, &newer)), hash(5));
        assert_eq!((hash(&older), older.level()), (hash(&newer), newer.level()));
        assert_eq!(encode(older), encode(newer));
    }

    #[test]
    fn used_fields_have_fixed_bytes_and_round_trip() {
        let extension = Newer { count: 0, name: "a".into() };
        let bytes = encode(extension.clone());
        assert_eq!(bytes[..], [&[255, 6, 0, 0, 0, 1, 0, 2, 1, b'a', 0][..], &FRAME].concat());
        assert_eq!(extension.level(), 8);
        assert_eq!(decode(&bytes), Ok(Value(5, extension)));
        assert!((0..bytes.len()).all(|end| decode::<Newer>(&bytes[..end]).is_err()));
    }

    #[test]
    fn sparse_extension_behaves_like_its_fields_whether_or_not_it_is_allocated() {
        let used = Newer { count: 0, name: "a".into() };
        let mut reset = Sparse::from(used.clone());
        *reset = Newer::default();
        assert!(reset.allocated().is_some() && Sparse::from(Newer::default()).allocated().is_none());
        for (sparse, fields) in
            [(Sparse::default(), Newer::default()), (reset, Newer::default()), (used.clone().into(), used)]
        {
            assert_eq!((&*sparse, sparse.level()), (&fields, fields.level()));
            assert_eq!(hash((5, &sparse)), hash((5, &fields)));
            assert_eq!(encode(sparse.clone()), encode(fields.clone()));
            assert_eq!(decode(&encode(fields)), Ok(Value(5, sparse)));
        }
    }

    #[test]
    fn a_field_of_a_newer_release_is_an_error() {
        let error = decode::<Older>(&encode(Newer { count: 10, name: "a".into() })).unwrap_err();
        assert!(error.to_string().contains("extension field 2 is unknown"), "{error}");
    }

    #[test]
    fn a_block_before_a_frame_without_extensions_is_an_error() {
        let bytes = [&[255, 1, 0, 0, 0, 0][..], &encode_command(&Command::Tick.into())].concat();
        assert_eq!(decode_command(bytes.into()), Err(CodecError::Trailing(1)));
    }
}
