//! The settings of a gate's circuit breaker. The state machine's `schema::breaker` has the rule that they control.

use serde::{Deserialize, Serialize};

use super::gate::limits::{COUNT_MAX, PERIOD_MS_MAX};
use crate::{FieldError, Millis};

/// Holds back the runs of a gate's key while its executions keep failing. It is stored by position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Breaker {
    /// How many executions of a key must fail in a row. A declaration or a command removes the breaker with 0.
    pub failures: u32,
    /// The delay before the first probe, which doubles with each further one.
    pub probe_initial: Millis,
    pub probe_max: Millis,
    /// How long a tripped key is held back, and how long an idle key remembers its failures.
    pub give_up_after: Millis,
}

impl Breaker {
    /// Returns a breaker with the default times: probes after 10 seconds to 5 minutes, for 24 hours.
    pub const fn new(failures: u32) -> Breaker {
        Breaker {
            failures,
            probe_initial: Millis::from_secs(10),
            probe_max: Millis::from_secs(300),
            give_up_after: Millis::from_secs(24 * 3600),
        }
    }

    /// Sets the bounds of the delay between probes. A bound that is not given moves only as far as the other requires.
    #[must_use]
    pub fn with_probes(self, initial: Option<Millis>, max: Option<Millis>) -> Breaker {
        let probe_initial = initial.unwrap_or(self.probe_initial.min(max.unwrap_or(self.probe_initial)));
        Breaker { probe_initial, probe_max: max.unwrap_or(self.probe_max.max(probe_initial)), ..self }
    }

    #[must_use]
    pub const fn giving_up_after(self, give_up_after: Millis) -> Breaker {
        Breaker { give_up_after, ..self }
    }

    /// Returns the errors, with paths that start at `breaker`.
    pub(super) fn errors(&self) -> Vec<FieldError> {
        let mut errors = Vec::new();
        if self.failures > COUNT_MAX {
            let problem = format!("is {}; must be between 0 and {COUNT_MAX}", self.failures);
            errors.push(FieldError::new("breaker.failures", problem));
        }
        for (field, time) in [
            ("breaker.probe_initial", self.probe_initial),
            ("breaker.probe_max", self.probe_max),
            ("breaker.give_up_after", self.give_up_after),
        ] {
            if !(1..=PERIOD_MS_MAX).contains(&time.get()) {
                errors.push(FieldError::new(field, format!("is {time}; must be between 1ms and 31 days")));
            }
        }
        if self.probe_max < self.probe_initial {
            let problem =
                format!("is {}; must be at least the first delay of {}", self.probe_max, self.probe_initial);
            errors.push(FieldError::new("breaker.probe_max", problem));
        }
        errors
    }
}
