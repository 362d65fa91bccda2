//! Encodes and decodes the envelope of a command.
//!
//! Each field that is set is a wrapper frame, whose body is the field followed by the bytes of the next frame. The command is the
//! innermost frame.

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::CodecError;
use super::commands::{V2_TAGS, put_command, take_command};
use super::frame::{Frame, Sink, put_frame};
use super::tags::{AUDITED, CONDITIONAL, DEDUPLICATED, GUARDED, IF_HOLDER, IN_BULK};
use crate::schema::command::{Envelope, Precondition};
use crate::schema::guard::Guard;

/// The tags of the wrappers, from the outside in.
const WRAPPERS: [u8; 6] = [AUDITED, DEDUPLICATED, GUARDED, IN_BULK, CONDITIONAL, IF_HOLDER];

pub(super) fn put_envelope(out: &mut impl Sink, envelope: &Envelope) {
    let Envelope { actor, request_id, guard, bulk_request, precondition, command } = envelope;
    if envelope.is_bare() {
        return put_command(out, command);
    }
    let mut frame = BytesMut::new();
    put_command(&mut frame, command);
    match precondition.as_deref() {
        Some(Precondition::PlannedRun(run)) => wrap(&mut frame, CONDITIONAL, Some(run)),
        Some(Precondition::TaskHolder(group, task, holder)) => {
            wrap(&mut frame, IF_HOLDER, Some((group, task, holder)));
        }
        None => {}
    }
    wrap(&mut frame, IN_BULK, bulk_request.as_ref());
    wrap(&mut frame, GUARDED, guard.as_deref());
    wrap(&mut frame, DEDUPLICATED, request_id.as_ref());
    wrap(&mut frame, AUDITED, actor.as_deref());
    out.append(&frame);
}

fn wrap(frame: &mut BytesMut, tag: u8, field: Option<impl Serialize>) {
    if let Some(field) = field {
        let inner = std::mem::take(frame).freeze();
        put_frame(frame, tag, &(field, inner), &[]);
    }
}

pub(super) fn take_envelope<'a>(rest: &mut &'a [u8], source: &'a Bytes) -> Result<Envelope, CodecError> {
    decode(Frame::take(rest, V2_TAGS)?, source, &WRAPPERS)
}

/// Only the `allowed` wrappers may occur, which bounds the depth of the recursion.
fn decode(frame: Frame<'_>, source: &Bytes, allowed: &[u8]) -> Result<Envelope, CodecError> {
    let tag = frame.tag;
    let invalid = |problem: &str| Err(CodecError::Body { tag, problem: problem.to_owned() });
    if !WRAPPERS.contains(&tag) {
        return take_command(frame, source).map(Envelope::from);
    }
    let Some(position) = allowed.iter().position(|it| *it == tag) else {
        return invalid("a wrapper inside one that it must surround");
    };
    let allowed = &allowed[position + 1..];
    let precondition = |precondition: Precondition, inner: Envelope| {
        if inner.is_bare() && precondition.fits(&inner.command) {
            Ok(inner.with_precondition(precondition))
        } else {
            invalid("a precondition on a command that cannot have it")
        }
    };
    match tag {
        AUDITED => match unwrap(frame, allowed)? {
            (actor, inner) if inner.command.is_auditable() => Ok(inner.with_actor(actor)),
            _ => invalid("a caller on a command that is not audited"),
        },
        DEDUPLICATED => match unwrap(frame, allowed)? {
            (id, inner) if inner.command.is_deduplicated_by_envelope() => {
                Ok(Envelope { request_id: Some(id), ..inner })
            }
            _ => invalid("a request id on a command that cannot have one"),
        },
        GUARDED => unwrap::<Guard>(frame, allowed).map(|(guard, inner)| inner.with_guard(guard)),
        IN_BULK => unwrap(frame, allowed).map(|(request, inner)| inner.in_bulk(request)),
        CONDITIONAL => {
            let (run, inner) = unwrap(frame, allowed)?;
            precondition(Precondition::PlannedRun(run), inner)
        }
        _ => {
            let ((group, task, holder), inner) = unwrap(frame, allowed)?;
            precondition(Precondition::TaskHolder(group, task, holder), inner)
        }
    }
}

/// Returns the field of a wrapper and the envelope inside it.
fn unwrap<T: DeserializeOwned>(frame: Frame<'_>, allowed: &[u8]) -> Result<(T, Envelope), CodecError> {
    let (field, inner): (T, Bytes) = frame.body()?;
    Ok((field, decode(Frame::only(&inner, V2_TAGS)?, &inner, allowed)?))
}
