//! On-demand jobs, which are stored without a schedule and run once for each trigger.
//!
//! The released job types cannot grow, so such a job is a repeat job with a flag and a schedule that is never due.

use crate::limits::SPAN_MS_MAX;
use crate::{FieldError, GateKey, JobSpec, Millis, RepeatSchedule, RunOverrides, Schedule, Timestamp};

/// In an on-demand job, a gate key with this prefix names the param that holds the key of each run.
pub(crate) const KEY_PARAM_PREFIX: &str = "param:";

impl Schedule {
    /// The placeholder schedule of an on-demand job. It is stored, so it must never change.
    #[doc(hidden)]
    pub const NEVER_DUE: Schedule = Schedule::Repeat(RepeatSchedule {
        interval: Millis::new(SPAN_MS_MAX),
        count: None,
        first: Some(Timestamp::MAX),
    });
}

impl JobSpec {
    /// Whether the job has no schedule and runs only when it is triggered.
    #[inline]
    pub fn is_on_demand(&self) -> bool {
        self.extension.on_demand
    }

    /// Removes the schedule, so that the job runs only when it is triggered.
    pub fn into_on_demand(mut self) -> JobSpec {
        (self.schedule, self.extension.on_demand) = (Schedule::NEVER_DUE, true);
        self
    }

    /// Whether both jobs have the same type. On-demand jobs count as a type of their own.
    #[doc(hidden)]
    pub fn has_type_of(&self, other: &JobSpec) -> bool {
        (self.job_type(), self.is_on_demand()) == (other.job_type(), other.is_on_demand())
    }

    /// Names the job's type for a message, as in "a cron job".
    #[doc(hidden)]
    pub fn type_phrase(&self) -> String {
        if self.is_on_demand() { "an on-demand job".to_owned() } else { format!("a {} job", self.job_type()) }
    }

    /// Returns the gate key of a run with these overrides, or `None` if the job does not take its key from a param.
    ///
    /// # Errors
    /// Fails if the param is missing or is not a valid key.
    #[doc(hidden)]
    pub fn gate_key_from_param(&self, overrides: Option<&RunOverrides>) -> Result<Option<GateKey>, String> {
        let Some(name) = self.gate_key_param() else { return Ok(None) };
        let value =
            overrides.and_then(|overrides| overrides.params.get(name)).or_else(|| self.params.get(name));
        let Some(value) = value.filter(|value| !value.is_empty()) else {
            return Err(format!(
                "param {name} is the job's gate key, but has no value; give it in the trigger"
            ));
        };
        GateKey::new(value.clone())
            .map(Some)
            .map_err(|error| format!("param {name} is the job's gate key, but it {}", error.problem))
    }

    pub(crate) fn gate_key_param(&self) -> Option<&str> {
        self.extension
            .gate
            .as_ref()
            .filter(|_| self.is_on_demand())?
            .key
            .as_str()
            .strip_prefix(KEY_PARAM_PREFIX)
    }

    pub(crate) fn check_on_demand(&self, errors: &mut Vec<FieldError>) {
        if !self.is_on_demand() {
            return;
        }
        if self.schedule != Schedule::NEVER_DUE {
            errors.push(FieldError::new(
                "on_demand",
                "cannot be combined with a schedule; remove one of the two",
            ));
        }
        let timing = [
            ("start_time", self.extension.start.is_some()),
            ("end_time", self.extension.end.is_some()),
            ("spread", self.extension.spread.is_some()),
        ];
        for (field, _) in timing.into_iter().filter(|(_, is_set)| *is_set) {
            errors.push(FieldError::new(field, "needs a schedule; remove it from this on-demand job"));
        }
        let problem = match self.gate_key_param() {
            Some("") => "names no param; write param:NAME",
            Some(name) if self.secret_params.reveal().contains_key(name) => {
                "names a secret param, but keys are visible to all readers; name another param"
            }
            Some(_) | None => return,
        };
        errors.push(FieldError::new("gate.key", problem));
    }
}
