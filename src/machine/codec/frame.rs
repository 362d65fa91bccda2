//! Writes and reads one frame: tag, version, length of the body, length of the tail, body, tail.

use std::sync::Arc;

use bincode::enc::write::Writer;
use bincode::error::{DecodeError, EncodeError};
use bytes::{Buf, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::CodecError;
use super::extension_block::{self, Extended};
use crate::domain::{JobSpec, SecretParams};
use crate::machine::command::Submit;
use crate::machine::row::{BodyRow, JobRow};

/// The format of an entry and of its frames.
pub(super) const VERSION: u8 = 1;
/// Of a frame whose shape has grown: what was added stands behind the first shape.
const GROWN: u8 = 2;
/// The longest body of one frame: a batch of 10,000 jobs with long names fits.
const BODY_BYTES_MAX: usize = 16 << 20;
pub(super) const HEADER_BYTES: usize = 10;

/// The destination of encoded bytes. The same code encodes a command and measures it, so the two cannot disagree.
pub(super) trait Sink {
    fn position(&self) -> usize;
    fn append(&mut self, bytes: &[u8]);
    /// Replaces bytes that were appended earlier.
    fn overwrite(&mut self, at: usize, bytes: &[u8]);
}

impl Sink for BytesMut {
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
    let has_grown = payloads.iter().any(|spec| spec.has_grown());
    for spec in payloads {
        out.append(&length(spec.payload.len()));
        out.append(&spec.payload);
        if has_grown {
            put_added(out, spec);
        }
    }
    if has_grown {
        out.overwrite(header + 1, &[GROWN]);
    }
    let tail_bytes = out.position() - start - body_bytes;
    out.overwrite(header + 2, &length(body_bytes));
    out.overwrite(header + 6, &length(tail_bytes));
}

/// What feature level 4 added to a specification, with its length before it.
fn put_added(out: &mut impl Sink, spec: &JobSpec) {
    let header = out.position();
    out.append(&[0; 4]);
    put_value(out, &(&spec.secret_params, &spec.submitted_by));
    out.overwrite(header, &length(out.position() - header - 4));
}

/// The same in its second version.
pub(super) fn put_grown(out: &mut impl Sink, tag: u8, body: &impl Serialize) {
    let header = out.position();
    put_frame(out, tag, body, &[]);
    out.overwrite(header + 1, &[GROWN]);
}

pub(super) fn put_value(out: &mut impl Sink, value: &impl Serialize) {
    bincode::serde::encode_into_writer(value, Out(out), bincode::config::standard())
        .expect("stored types have no shape that bincode cannot write, and memory does not fail");
}

pub(super) fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).expect("a request is at most a few MiB").to_le_bytes()
}

/// bincode writes a number at a time, so this is in place wherever it does.
struct Out<'a, S>(&'a mut S);

impl<S: Sink> Writer for Out<'_, S> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.append(bytes);
        Ok(())
    }
}

/// A frame, still within the bytes that it came in.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) tag: u8,
    /// It is of the second version.
    pub(super) is_grown: bool,
    pub(super) body: &'a [u8],
    tail: &'a [u8],
    /// Empty if the frame has no extension block.
    extensions: &'a [u8],
}

impl<'a> Frame<'a> {
    /// The first frame of what is left; the `grown` tags have a second version.
    pub(super) fn take(rest: &mut &'a [u8], grown: &[u8]) -> Result<Frame<'a>, CodecError> {
        let extensions = extension_block::take(rest)?;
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
        Ok(Frame { tag, is_grown, body, tail, extensions })
    }

    /// The one frame that this is.
    pub(super) fn only(mut bytes: &'a [u8], grown: &[u8]) -> Result<Frame<'a>, CodecError> {
        let frame = Frame::take(&mut bytes, grown)?;
        ended(bytes).map(|()| frame)
    }

    /// A body whose type has no payloads.
    pub(super) fn body<T: DeserializeOwned>(self) -> Result<T, CodecError> {
        let body = self.decode()?;
        ended(self.tail)?;
        ended(self.extensions).map(|()| body)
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

    pub(super) fn submit(self, whole: &Bytes) -> Result<Submit, CodecError> {
        let mut submit: Submit = self.decode()?;
        self.fill(submit.jobs.iter_mut(), whole)?;
        extension_block::fill(&mut submit, self.tag, self.extensions).map(|()| submit)
    }

    pub(super) fn job(self, whole: &Bytes) -> Result<JobRow, CodecError> {
        let mut job: JobRow = self.decode()?;
        self.fill(std::iter::once(&mut job.spec), whole)?;
        extension_block::fill(&mut job.spec, self.tag, self.extensions).map(|()| job)
    }

    pub(super) fn old_body(self, whole: &Bytes) -> Result<BodyRow, CodecError> {
        let mut old: BodyRow = self.decode()?;
        self.fill(std::iter::once(&mut old.spec), whole)?;
        extension_block::fill(&mut old.spec, self.tag, self.extensions).map(|()| old)
    }

    fn decode<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        let (body, used) = self.decode_first()?;
        ended(&self.body[used..]).map(|()| body)
    }

    /// The first fields of a body, and how many bytes they take.
    pub(super) fn decode_first<T: DeserializeOwned>(&self) -> Result<(T, usize), CodecError> {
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

pub(super) fn decode_within<const LIMIT: usize, T: DeserializeOwned>(
    body: &[u8],
) -> Result<(T, usize), DecodeError> {
    bincode::serde::decode_from_slice(body, bincode::config::standard().with_limit::<LIMIT>())
}

pub(super) fn need(rest: &[u8], need: usize) -> Result<(), CodecError> {
    let have = rest.len();
    if have >= need { Ok(()) } else { Err(CodecError::Truncated { have, need }) }
}

pub(super) fn ended(rest: &[u8]) -> Result<(), CodecError> {
    if rest.is_empty() { Ok(()) } else { Err(CodecError::Trailing(rest.len())) }
}
