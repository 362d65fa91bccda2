//! Keeps secret params and API tokens out of what viewers can read of a job's checkpoints, items and steps.
//!
//! Unlike a log line, these values are the input of later work, which must never get asterisks in their place. A checkpoint
//! is therefore stored unchanged and masked when it is listed. An item or a step becomes a job, and is rejected.

use std::borrow::Cow;

use bytes::Bytes;
use raftsman_domain::{FieldError, JobSpec, Outcome, SecretMask, SecretParams, redact_tokens};
use raftsman_state_machine::schema::workflow::Emit;

/// The most bytes that escaping makes of one byte, as in `\u0026`.
const ESCAPED_BYTES_MAX: usize = 6;
/// No API token is longer.
const TOKEN_BYTES_MAX: usize = 128;

/// The secret params of one or more revisions of a job.
pub(crate) struct JobSecrets {
    mask: Option<SecretMask>,
    /// The most bytes that one secret can take in a value.
    secret_bytes_max: usize,
}

/// The start of a value as a viewer may see it.
pub(crate) struct ShownValue {
    pub(crate) start: Bytes,
    pub(crate) whole_bytes: u32,
}

impl JobSecrets {
    pub(crate) fn of<'a>(specs: impl IntoIterator<Item = &'a JobSpec>) -> JobSecrets {
        let values = specs.into_iter().flat_map(|spec| spec.secret_params.reveal().values());
        let secrets = SecretParams::new(
            values.enumerate().map(|(index, value)| (index.to_string(), value.clone())).collect(),
        );
        let longest = secrets.reveal().values().map(String::len).max().unwrap_or(0);
        JobSecrets {
            mask: (!secrets.is_empty()).then(|| SecretMask::of(&secrets)),
            secret_bytes_max: TOKEN_BYTES_MAX.max(ESCAPED_BYTES_MAX * longest),
        }
    }

    /// A masked value ends with the marker of a masked result, so that no decoder takes it for the stored one.
    pub(crate) fn shown(&self, value: &Bytes, bytes_max: usize) -> ShownValue {
        // A secret that begins in the visible part must be read completely to be recognised.
        let read = value.len().min(bytes_max + self.secret_bytes_max);
        let (mut shown, whole_bytes) = match self.masked(&value[..read]) {
            None => (value.clone(), value.len()),
            Some(masked) if read == value.len() => {
                let marked = Outcome::mark_as_masked(masked);
                (marked.clone(), marked.len())
            }
            // A masked token is shorter, so the end, which may have the start of a secret, could become visible.
            Some(mut masked) => {
                masked.truncate(masked.len().saturating_sub(self.secret_bytes_max));
                (masked.into(), value.len())
            }
        };
        shown.truncate(bytes_max);
        ShownValue { start: shown, whole_bytes: whole_bytes as u32 }
    }

    /// Returns `None` if the value has no secret.
    fn masked(&self, value: &[u8]) -> Option<Vec<u8>> {
        let masked = self.mask.as_ref().map_or(Cow::Borrowed(value), |mask| mask.overwritten(value).into());
        let without_tokens = match redact_tokens(&String::from_utf8_lossy(&masked)) {
            Cow::Owned(redacted) => Some(redacted.into_bytes()),
            Cow::Borrowed(_) => None,
        };
        without_tokens.or_else(|| (*masked != *value).then(|| masked.into_owned()))
    }
}

/// Returns an error for the first item or step that would show a secret of the emitting job.
pub(crate) fn check_emit(spec: &JobSpec, emit: &Emit) -> Result<(), FieldError> {
    let secrets = JobSecrets::of([spec]);
    let reveals = |value: &[u8]| secrets.masked(value).is_some();
    // The children of a job with a secret payload have secret payloads too.
    let payload_reveals = |payload: &[u8]| !spec.extension.secret_payload && reveals(payload);
    let problem = "contains a secret param or an API token, which every viewer could read; leave it out, because \
                   children inherit the secret params";
    if let Some(index) =
        emit.items.iter().position(|item| payload_reveals(&item.payload) || reveals(item.key.as_bytes()))
    {
        return Err(FieldError::new(format!("items[{index}]"), problem));
    }
    for step in emit.steps.iter().flat_map(|steps| steps.all_steps()) {
        if step.payload.as_deref().is_some_and(payload_reveals)
            || step.params.values().any(|value| reveals(value.as_bytes()))
        {
            return Err(FieldError::new("steps", format!("step {} {problem}", step.name)));
        }
    }
    Ok(())
}
