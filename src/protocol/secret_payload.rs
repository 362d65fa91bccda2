//! Leaves the secret payloads out of a job that is read, and puts the stored ones back when that job is sent again.

use bytes::Bytes;
use raftsman_domain::{FieldError, JobSpec};

use super::pb;
use super::workflow::omit_step_payloads;

#[doc(hidden)]
impl pb::Job {
    /// Removes the payloads of the job and of its steps, and records whether there were any.
    pub fn withhold_payloads(&mut self) {
        if !self.payload.is_empty() || has_payloads(&self.steps) {
            self.payload_withheld = Some(true);
        }
        self.payload = Bytes::new();
        omit_step_payloads(&mut self.steps);
    }

    /// Whether the job may have been read without its payloads, so that it needs [`pb::Job::keep_stored_payloads`].
    pub fn may_lack_payloads(&self) -> bool {
        let lacks_some = self.payload.is_empty() || !self.steps.is_empty();
        self.payload_withheld()
            || lacks_some && !has_payloads(&self.steps) && self.secret_payload != Some(false)
    }

    /// Replaces `payload_withheld` with the payloads of the stored job. Returns whether it has taken any.
    ///
    /// # Errors
    /// If the stored job cannot supply them, or if the job lacks that field and would erase them.
    pub fn keep_stored_payloads(&mut self, stored: Option<&JobSpec>) -> Result<bool, FieldError> {
        let mut result = Ok(false);
        if self.payload_withheld() {
            result = self.take_payloads(stored.ok_or_else(nothing_stored)?);
            if self.payload.is_empty() && !has_payloads(&self.steps) {
                result = Err(nothing_stored());
            }
        } else if let Some(stored) = stored.filter(|stored| stored.extension.secret_payload)
            && self.may_lack_payloads()
            && self.clone().take_payloads(stored) != Ok(false)
        {
            let problem = "is missing, which would erase the stored secret payload; give it, keep it with \
                           `payload_withheld: true`, or remove it with `secret_payload: false`";
            result = Err(FieldError::new("payload", problem));
        }
        self.payload_withheld = None;
        result
    }

    /// Gives the job the secret payloads of `stored` in place of its own, so that comparing the two confirms no guess.
    pub fn assume_stored_payloads(&mut self, stored: &JobSpec) {
        let stored = pb::Job::with_payloads(stored.clone());
        if !stored.payload.is_empty() {
            self.payload = stored.payload;
        }
        omit_step_payloads(&mut self.steps);
        take_step_payloads(&mut self.steps, &stored.steps, &mut Vec::new());
        (self.secret_payload, self.payload_withheld) = (Some(true), None);
    }

    fn take_payloads(&mut self, stored: &JobSpec) -> Result<bool, FieldError> {
        let (stored, mut unknown) = (pb::Job::with_payloads(stored.clone()), Vec::new());
        let mut has_taken = take_step_payloads(&mut self.steps, &stored.steps, &mut unknown);
        if self.payload.is_empty() && !stored.payload.is_empty() {
            (self.payload, has_taken) = (stored.payload, true);
        }
        match unknown.first().filter(|_| self.payload_withheld()) {
            Some(step) => Err(FieldError::new(
                "payload_withheld",
                format!(
                    "cannot keep a payload for the step {step:.64}, which the stored job lacks; give that step its payload"
                ),
            )),
            None => Ok(has_taken),
        }
    }
}

/// Matches steps by name, and returns whether any has taken a payload. `unknown` gets the new steps that may need one.
fn take_step_payloads(steps: &mut [pb::Step], stored: &[pb::Step], unknown: &mut Vec<String>) -> bool {
    let mut has_taken = false;
    for step in steps {
        let old = stored.iter().find(|old| old.name == step.name);
        has_taken |= take_step_payloads(&mut step.steps, old.map_or(&[], |old| &old.steps), unknown);
        if step.payload.is_some() || !step.payload_from.is_empty() {
            continue;
        }
        match old {
            Some(old) => {
                step.payload.clone_from(&old.payload);
                has_taken |= old.payload.is_some();
            }
            None if !step.kind.is_empty()
                && !matches!(step.fan_out, Some(pb::step::FanOut::ItemsFrom(_))) =>
            {
                unknown.push(step.name.clone());
            }
            None => {}
        }
    }
    has_taken
}

fn has_payloads(steps: &[pb::Step]) -> bool {
    steps.iter().any(|step| step.payload.is_some() || has_payloads(&step.steps))
}

pub(super) fn nothing_stored() -> FieldError {
    FieldError::new(
        "payload_withheld",
        "marks a secret payload that was left out when the job was read, and there is no stored one to keep; remove the \
         field and give the payload",
    )
}
