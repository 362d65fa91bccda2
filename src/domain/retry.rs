//! Retry policies and the calculation of retry delays.
//!
//! The state machine computes the delay, so it must be the same on every replica. Jitter is therefore a hash
//! of the run id and the retry number instead of a random number.

use serde::{Deserialize, Serialize};

use super::{FieldError, Millis, RunId};

/// The default retry delay, as in LTS.
const DELAY_DEFAULT: Millis = Millis::from_secs(30);
/// The maximum delay of a retry policy.
const DELAY_MAX: Millis = Millis::from_secs(30 * 24 * 3600);
/// The maximum number of retries of a retry policy.
const RETRIES_MAX: u32 = 10_000;

/// How the delay grows with each retry. Variants are stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Backoff {
    /// The same delay before every retry. The default policy uses 30 seconds, as LTS does.
    Fixed(Millis),
    /// Starts at `initial` and doubles with each retry, up to `max`. Jitter then shortens the delay by up to
    /// `jitter_percent` percent.
    Exponential { initial: Millis, max: Millis, jitter_percent: u8 },
}

/// How often and when a run is retried after `ExecuteLater` or `ExecuteException`. The default is no retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RetryPolicy {
    /// The maximum number of retries, up to 10,000 (LTS: `maxRetryTimes`). With 0, a failed execution is not
    /// retried.
    pub retries_max: u32,
    pub backoff: Backoff,
}

impl Default for RetryPolicy {
    fn default() -> RetryPolicy {
        RetryPolicy { retries_max: 0, backoff: Backoff::Fixed(DELAY_DEFAULT) }
    }
}

impl RetryPolicy {
    /// Returns the delay before retry number `retry` of `run`. The first retry has the number 1.
    pub fn delay(&self, run: RunId, retry: u32) -> Millis {
        match self.backoff {
            Backoff::Fixed(delay) => delay,
            Backoff::Exponential { initial, max, jitter_percent } => {
                let doublings = retry.saturating_sub(1).min(32);
                let full = initial.get().saturating_mul(1 << doublings).min(max.get());
                let jitter = u128::from(full) * u128::from(jitter_percent) / 100;
                let reduction = u128::from(jitter_hash(run, retry)) * jitter / u128::from(u64::MAX);
                Millis::new(full - u64::try_from(reduction).expect("jitter does not exceed the delay"))
            }
        }
    }

    /// # Errors
    /// Returns one error for each field that is out of range.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let mut errors = Vec::new();
        if self.retries_max > RETRIES_MAX {
            errors.push(FieldError::new(
                "retries_max",
                format!("is {}; must be at most {RETRIES_MAX}", self.retries_max),
            ));
        }
        match self.backoff {
            Backoff::Fixed(delay) if delay > DELAY_MAX => {
                errors.push(FieldError::new("delay", format!("is {delay}; must be at most {DELAY_MAX}")));
            }
            Backoff::Exponential { initial, max, .. } if initial > max || max > DELAY_MAX => {
                errors.push(FieldError::new(
                    "max",
                    format!("is {max}; must be between initial ({initial}) and {DELAY_MAX}"),
                ));
            }
            Backoff::Exponential { initial, .. } if initial.is_zero() => {
                errors.push(FieldError::new("initial", "is 0; must be at least 1ms"));
            }
            Backoff::Exponential { jitter_percent, .. } if jitter_percent > 100 => {
                errors.push(FieldError::new(
                    "jitter_percent",
                    format!("is {jitter_percent}; must be between 0 and 100"),
                ));
            }
            Backoff::Fixed(_) | Backoff::Exponential { .. } => {}
        }
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }
}

/// Hashes the run id and retry number with splitmix64's finalizer (Steele, Lea and Flood, 2014).
fn jitter_hash(run: RunId, retry: u32) -> u64 {
    let mut x =
        run.job.as_u64() ^ run.number.rotate_left(40) ^ u64::from(retry).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    x = (x ^ (x >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JobId, Position};

    fn run(number: u64) -> RunId {
        RunId { job: JobId(Position::new(42, 0)), number }
    }

    #[test]
    fn default_delay_is_thirty_seconds() {
        assert_eq!(RetryPolicy::default().delay(run(0), 7), Millis::from_secs(30));
    }

    #[test]
    fn an_exponential_delay_doubles_up_to_its_cap() {
        let backoff =
            Backoff::Exponential { initial: Millis::new(100), max: Millis::new(1000), jitter_percent: 0 };
        let policy = RetryPolicy { retries_max: 9, backoff };
        let delays: Vec<u64> = (1..=6).map(|retry| policy.delay(run(0), retry).get()).collect();
        assert_eq!(delays, [100, 200, 400, 800, 1000, 1000]);
        assert_eq!(policy.delay(run(0), u32::MAX).get(), 1000);
    }

    #[test]
    fn jitter_is_deterministic_and_spreads_delays() {
        let backoff =
            Backoff::Exponential { initial: Millis::new(1000), max: Millis::new(1000), jitter_percent: 50 };
        let policy = RetryPolicy { retries_max: 9, backoff };
        let delays: Vec<u64> = (0..100).map(|number| policy.delay(run(number), 1).get()).collect();
        assert_eq!(delays, (0..100).map(|number| policy.delay(run(number), 1).get()).collect::<Vec<_>>());
        assert!(delays.iter().all(|ms| (500..=1000).contains(ms)));
        let distinct: std::collections::BTreeSet<_> = delays.iter().collect();
        assert!(distinct.len() > 80, "{} distinct delays", distinct.len());
    }

    #[test]
    fn out_of_range_fields_are_reported() {
        let backoff =
            Backoff::Exponential { initial: Millis::new(5), max: Millis::new(1), jitter_percent: 0 };
        let errors =
            RetryPolicy { retries_max: 10_001, backoff }.check().expect_err("two fields are invalid");
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(
            errors,
            [
                "retries_max: is 10001; must be at most 10000",
                "max: is 1ms; must be between initial (5ms) and 2592000s"
            ]
        );
    }
}
