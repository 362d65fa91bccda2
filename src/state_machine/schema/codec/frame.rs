//! Writes and reads one frame: tag, version, length of the body, length of the tail, body, tail.

use std::sync::Arc;

use bincode::de::{BorrowDecode, BorrowDecoder};
use bincode::enc::write::Writer;
use bincode::error::{DecodeError, EncodeError};
use bincode::serde::BorrowCompat;
use bytes::{Buf, Bytes, BytesMut};
use raftsman_domain::{JobSpec, SecretParams};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::CodecError;
use super::extension_block::{self, Extended};
use crate::schema::command::Submit;
use crate::schema::job_set::{ApplyJobs, JobDefinition};
use crate::schema::revision::RevisionRow;
use crate::schema::row::{JobRow, OldSpecRow};

/// The format version of an entry and of its frames.
pub(super) const VERSION: u8 = 1;
/// The second frame version, in which added fields follow the fields of the first version.
const VERSION_2: u8 = 2;
/// The maximum size of a frame's body. A batch of 10,000 jobs with long names fits.
const BODY_BYTES_MAX: usize = 16 << 20;
/// The highest limit of [`decode_within`].
const DECODED_BYTES_MAX: usize = 8 * BODY_BYTES_MAX;
pub(super) const HEADER_BYTES: usize = 10;

/// The destination of encoded bytes. The same code encodes a command and measures it, so the two cannot disagree.
pub(super) trait Sink {
    fn position(&self) -> usize;
    fn append(&mut self, bytes: &[u8]);
    /// Replaces bytes that were appended earlier.
    fn overwrite(&mut self, at: usize, bytes: &[u8]);
}

impl Sink for BytesMut {
    #[inline]
    fn position(&self) -> usize {
        self.len()
    }

    #[inline]
    fn append(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    #[inline]
    fn overwrite(&mut self, at: usize, bytes: &[u8]) {
        self[at..at + bytes.len()].copy_from_slice(bytes);
    }
}

/// Counts bytes and discards them.
pub(super) struct ByteCount(pub(super) usize);

impl Sink for ByteCount {
    #[inline]
    fn position(&self) -> usize {
        self.0
    }

    #[inline]
    fn append(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn overwrite(&mut self, _: usize, _: &[u8]) {}
}

pub(super) fn put_frame(out: &mut impl Sink, tag: u8, body: &impl Serialize, payloads: &[Arc<JobSpec>]) {
    let header = out.position();
    out.append(&[tag, VERSION, 0, 0, 0, 0, 0, 0, 0, 0]);
    let start = out.position();
    put_value(out, body);
    let body_bytes = out.position() - start;
    let needs_v2 = payloads.iter().any(|spec| spec.uses_level_4_fields());
    for spec in payloads {
        out.append(&length(spec.payload.len()));
        out.append(&spec.payload);
        if needs_v2 {
            put_added(out, spec);
        }
    }
    if needs_v2 {
        out.overwrite(header + 1, &[VERSION_2]);
    }
    let tail_bytes = out.position() - start - body_bytes;
    out.overwrite(header + 2, &length(body_bytes));
    out.overwrite(header + 6, &length(tail_bytes));
}

/// Writes the fields that feature level 4 added to a job specification, prefixed with their length.
fn put_added(out: &mut impl Sink, spec: &JobSpec) {
    let header = out.position();
    out.append(&[0; 4]);
    put_value(out, &(&spec.secret_params, &spec.submitted_by));
    out.overwrite(header, &length(out.position() - header - 4));
}

/// Like [`put_frame`], but writes a frame of the second version.
pub(super) fn put_frame_v2(out: &mut impl Sink, tag: u8, body: &impl Serialize) {
    let header = out.position();
    put_frame(out, tag, body, &[]);
    out.overwrite(header + 1, &[VERSION_2]);
}

#[inline]
pub(super) fn put_value(out: &mut impl Sink, value: &impl Serialize) {
    bincode::serde::encode_into_writer(value, SinkWriter(out), bincode::config::standard())
        .expect("bincode can encode every stored type, and writing to memory cannot fail");
}

#[inline]
pub(super) fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).expect("a request is at most a few MiB").to_le_bytes()
}

/// Adapts a [`Sink`] to bincode. bincode writes one number at a time, so `write` is inlined.
struct SinkWriter<'a, S>(&'a mut S);

impl<S: Sink> Writer for SinkWriter<'_, S> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.append(bytes);
        Ok(())
    }
}

/// A frame that borrows from its source bytes.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) tag: u8,
    /// Whether the frame has the second version.
    pub(super) is_v2: bool,
    pub(super) body: &'a [u8],
    tail: &'a [u8],
    /// Empty if the frame has no extension block.
    extensions: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Takes the first frame from `rest`. Only the tags in `v2_tags` may have the second version.
    pub(super) fn take(rest: &mut &'a [u8], v2_tags: &[u8]) -> Result<Frame<'a>, CodecError> {
        let extensions = extension_block::take(rest)?;
        need(rest, HEADER_BYTES)?;
        let (tag, version) = (rest.get_u8(), rest.get_u8());
        let is_v2 = version == VERSION_2 && v2_tags.contains(&tag);
        if version != VERSION && !is_v2 {
            return Err(CodecError::Version(version));
        }
        let (body, tail) = (rest.get_u32_le() as usize, rest.get_u32_le() as usize);
        if body > BODY_BYTES_MAX {
            return Err(CodecError::TooLarge { field: "the body length", actual: body, max: BODY_BYTES_MAX });
        }
        need(rest, body.saturating_add(tail))?;
        let (body, after_body) = rest.split_at(body);
        let (tail, after) = after_body.split_at(tail);
        *rest = after;
        Ok(Frame { tag, is_v2, body, tail, extensions })
    }

    /// Parses bytes that must contain exactly one frame.
    pub(super) fn only(mut bytes: &'a [u8], v2_tags: &[u8]) -> Result<Frame<'a>, CodecError> {
        let frame = Frame::take(&mut bytes, v2_tags)?;
        expect_end(bytes).map(|()| frame)
    }

    /// Decodes a body whose type has no payloads.
    pub(super) fn body<T: DeserializeOwned>(self) -> Result<T, CodecError> {
        let body = self.decode()?;
        expect_end(self.tail)?;
        expect_end(self.extensions).map(|()| body)
    }

    /// Decodes the frame with `decode`, then fills the value's extensions from the frame's block.
    pub(super) fn extended<T: Extended>(
        mut self,
        decode: impl FnOnce(Frame<'a>) -> Result<T, CodecError>,
    ) -> Result<T, CodecError> {
        let (tag, block) = (self.tag, std::mem::take(&mut self.extensions));
        let mut value = decode(self)?;
        extension_block::fill(&mut value, tag, block)?;
        Ok(value)
    }

    pub(super) fn submit(self, source: &Bytes) -> Result<Submit, CodecError> {
        let mut submit: Submit = self.decode()?;
        self.fill(submit.jobs.iter_mut(), source)?;
        extension_block::fill(&mut submit, self.tag, self.extensions).map(|()| submit)
    }

    pub(super) fn job(self, source: &Bytes) -> Result<JobRow, CodecError> {
        let mut job: JobRow = self.decode()?;
        self.fill(std::iter::once(&mut job.spec), source)?;
        extension_block::fill(&mut job.spec, self.tag, self.extensions).map(|()| job)
    }

    pub(super) fn old_spec(self, source: &Bytes) -> Result<OldSpecRow, CodecError> {
        let mut old: OldSpecRow = self.decode()?;
        self.fill(std::iter::once(&mut old.spec), source)?;
        extension_block::fill(&mut old.spec, self.tag, self.extensions).map(|()| old)
    }

    pub(super) fn apply_jobs(self, source: &Bytes) -> Result<ApplyJobs, CodecError> {
        let (request, set, take_over, reason, jobs): (_, _, _, _, Vec<(_, _)>) = self.decode()?;
        let jobs = jobs.into_iter().map(|(spec, stored_secrets)| JobDefinition::new(spec, stored_secrets));
        let mut apply = ApplyJobs { request, set, take_over, reason, jobs: jobs.collect() };
        self.fill(apply.jobs.iter_mut().map(|job| &mut job.spec), source)?;
        extension_block::fill(&mut apply, self.tag, self.extensions).map(|()| apply)
    }

    pub(super) fn revision(self, source: &Bytes) -> Result<RevisionRow, CodecError> {
        let (at, by, reason, set, changed_secrets, previous) = self.decode()?;
        let mut row = RevisionRow { at, by, reason, set, changed_secrets, previous };
        self.fill(std::iter::once(&mut row.previous), source)?;
        extension_block::fill(&mut row.previous, self.tag, self.extensions).map(|()| row)
    }

    fn decode<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        let (body, used) = self.decode_prefix()?;
        expect_end(&self.body[used..]).map(|()| body)
    }

    /// Decodes the leading fields of the body and returns them with their encoded length.
    pub(super) fn decode_prefix<T: DeserializeOwned>(&self) -> Result<(T, usize), CodecError> {
        let decoded = decode_within(self.body, allocation_limit(self.body.len()));
        let invalid = |error: DecodeError| CodecError::Body { tag: self.tag, problem: error.to_string() };
        decoded.map_err(invalid)
    }

    /// Attaches each job specification's payload. The payload shares the source bytes instead of copying
    /// them.
    fn fill<'s>(
        mut self,
        specs: impl Iterator<Item = &'s mut Arc<JobSpec>>,
        source: &Bytes,
    ) -> Result<(), CodecError> {
        for spec in specs {
            need(self.tail, 4)?;
            let length = self.tail.get_u32_le() as usize;
            need(self.tail, length)?;
            let (payload, after) = self.tail.split_at(length);
            let spec = Arc::get_mut(spec).expect("a freshly decoded specification is not shared");
            spec.payload = source.slice_ref(payload);
            self.tail = after;
            if self.is_v2 {
                (spec.secret_params, spec.submitted_by) = self.added()?;
            }
        }
        expect_end(self.tail)
    }
}

impl Frame<'_> {
    /// Decodes the added fields that follow a payload.
    fn added(&mut self) -> Result<(SecretParams, String), CodecError> {
        need(self.tail, 4)?;
        let length = self.tail.get_u32_le() as usize;
        need(self.tail, length)?;
        let (added, after) = self.tail.split_at(length);
        self.tail = after;
        // This limit is far above the sizes that the API accepts.
        let decoded = decode_within(added, 0x10_0000);
        let invalid = |error: DecodeError| CodecError::Body { tag: self.tag, problem: error.to_string() };
        let (added_fields, used) = decoded.map_err(invalid)?;
        expect_end(&added[used..]).map(|()| added_fields)
    }
}

/// Decoding may allocate eight bytes per encoded byte, because a one-byte varint can be a u64. The limit scales with the
/// body's length, so that a short body cannot cause a large allocation.
fn allocation_limit(body_bytes: usize) -> usize {
    match body_bytes {
        0..=0x200 => 0x1000,
        0x201..=0x1000 => 0x8000,
        0x1001..=0x8000 => 0x4_0000,
        0x8001..=0x4_0000 => 0x20_0000,
        0x4_0001..=0x20_0000 => 0x100_0000,
        _ => DECODED_BYTES_MAX,
    }
}

/// Decodes a value that may take up to `limit` bytes, and returns it with its encoded length.
pub(super) fn decode_within<T: DeserializeOwned>(
    body: &[u8],
    limit: usize,
) -> Result<(T, usize), DecodeError> {
    let config = bincode::config::standard().with_limit::<DECODED_BYTES_MAX>();
    let (Limited(value), used) = bincode::borrow_decode_from_slice_with_context(body, config, limit)?;
    Ok((value, used))
}

/// Lowers the limit of a decoder to the number in its context. bincode's own limit is a type parameter, so each further
/// limit would compile the decoder of every stored type again.
struct Limited<T>(T);

impl<'de, T: DeserializeOwned> BorrowDecode<'de, usize> for Limited<T> {
    fn borrow_decode<D: BorrowDecoder<'de, Context = usize>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let withheld = DECODED_BYTES_MAX.saturating_sub(*decoder.context());
        decoder.claim_bytes_read(withheld)?;
        let BorrowCompat(value) = <BorrowCompat<T> as BorrowDecode<'de, usize>>::borrow_decode(decoder)?;
        Ok(Limited(value))
    }
}

pub(super) fn need(rest: &[u8], need: usize) -> Result<(), CodecError> {
    let have = rest.len();
    if have >= need { Ok(()) } else { Err(CodecError::Truncated { have, need }) }
}

pub(super) fn expect_end(rest: &[u8]) -> Result<(), CodecError> {
    if rest.is_empty() { Ok(()) } else { Err(CodecError::Trailing(rest.len())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A string claims eight bytes for its length, and one for each of its bytes.
    const LENGTH_BYTES: usize = 8;

    /// Decodes a body of `body_bytes` that announces a string of `announced` bytes, and returns whether the limit stopped it.
    fn exceeds_limit(body_bytes: usize, announced: usize) -> bool {
        let mut body = BytesMut::new();
        put_value(&mut body, &announced);
        body.resize(body_bytes, b'x');
        let frame = Frame { tag: 1, is_v2: false, body: &body, tail: &[], extensions: &[] };
        match frame.decode_prefix::<String>() {
            Err(CodecError::Body { problem, .. }) => problem.contains("LimitExceeded"),
            other => panic!("the string is longer than the body, but the result is {other:?}"),
        }
    }

    #[test]
    fn allocation_is_limited_by_the_length_of_the_body() {
        let limits = [
            (0x10, 0x1000),
            (0x200, 0x1000),
            (0x201, 0x8000),
            (0x1001, 0x4_0000),
            (0x8001, 0x20_0000),
            (0x4_0001, 0x100_0000),
            (0x20_0001, 0x800_0000),
        ];
        for (body_bytes, limit) in limits {
            assert!(!exceeds_limit(body_bytes, limit - LENGTH_BYTES), "{body_bytes}");
            assert!(exceeds_limit(body_bytes, limit - LENGTH_BYTES + 1), "{body_bytes}");
        }
    }
}
