//! Gates, which limit the starts of runs by key, and debouncing.
//!
//! These types are stored by position, so only append variants, and never change fields.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use crate::names::NameVisitor;
use crate::{Breaker, FieldError, GateName, Millis, level};

/// The limits of gates.
pub mod limits {
    /// The longest key in bytes. It equals the limit of an item's key, which can become a gate key.
    pub const KEY_BYTES_MAX: usize = crate::workflow::limits::KEY_BYTES_MAX;
    /// The largest concurrency limit, burst, and number of starts per period of a rate.
    pub const COUNT_MAX: u32 = 1_000_000;
    /// The longest period of a rate, in milliseconds: 31 days.
    pub const PERIOD_MS_MAX: u64 = 31 * 24 * 3600 * 1000;
    /// The largest weight of a key.
    pub const WEIGHT_MAX: u32 = 1000;
    /// The maximum number of gates in a cluster. Each has its own metrics.
    pub const GATES_MAX: u32 = 4096;
    /// The maximum number of keys of one gate that have an override. Deleting the gate removes them in one command.
    pub const OVERRIDES_MAX: usize = 10_000;
}

/// The units of a rate's period, in milliseconds, with the spellings that are accepted. The first one is displayed.
const PERIOD_UNITS: [(u64, &[&str]); 5] = [
    (86_400_000, &["d", "day", "days"]),
    (3_600_000, &["h", "hour", "hours"]),
    (60_000, &["m", "min", "minute", "minutes"]),
    (1000, &["s", "sec", "second", "seconds"]),
    (1, &["ms"]),
];

/// The gate and key of a job or step.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct JobGate {
    pub name: GateName,
    pub key: GateKey,
    /// The limits with which the job declares the gate.
    pub limits: Option<GateLimits>,
    /// Whether each child of a step uses the key of its item.
    pub key_from_item: bool,
}

/// The value to which a gate's limits per key apply. It is printable and may be empty.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GateKey(SmolStr);

/// The rules of a gate. `None` means unlimited.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct GateLimits {
    /// The permits of one key. An ordered gate allows one even if this is `None`.
    pub concurrency: Option<u32>,
    /// The permits of all keys together. 0 pauses the gate.
    pub total_concurrency: Option<u32>,
    pub rate: Option<Rate>,
    pub total_rate: Option<Rate>,
    /// It is [`GateHold::Run`] in an ordered gate.
    pub hold: GateHold,
    pub ordered: bool,
    pub halt_on_failure: bool,
    /// In a declaration or a command, `None` keeps the breaker that the gate has.
    pub breaker: Option<Breaker>,
}

/// How long a run holds its permit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GateHold {
    /// While a TaskTracker executes the run.
    #[default]
    Execution,
    /// From the run's first start to its end.
    Run,
}

/// The override of one key. `None` keeps the value of the gate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyLimits {
    /// 0 pauses the key.
    pub concurrency: Option<u32>,
    pub rate: Option<Rate>,
    pub weight: Option<u32>,
}

/// A limit of `count` starts per `period`. Its text form, such as `100/s`, does not include the burst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Rate {
    pub count: u32,
    pub period: Millis,
    /// The size of the token bucket. See [`Rate::burst`] for the default.
    pub burst: Option<u32>,
}

/// Delays a real-time job until its submits pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Debounce {
    /// The run is due this long after the latest submit.
    pub delay: Millis,
    /// The run is due at most this long after it was created.
    pub max_wait: Millis,
}

impl JobGate {
    /// Refers to an existing gate.
    pub fn new(name: GateName, key: GateKey) -> JobGate {
        JobGate { name, key, limits: None, key_from_item: false }
    }

    /// The feature level that the gate and its declared limits need.
    pub(crate) fn level(&self) -> u32 {
        self.limits.as_ref().map_or(level::GATES, GateLimits::level)
    }

    /// Returns the errors of the declared limits, with paths that start at `gate`.
    pub(super) fn errors(&self) -> Vec<FieldError> {
        let errors = self.limits.and_then(|limits| limits.check().err()).unwrap_or_default();
        errors.into_iter().map(|error| error.under("gate.limits")).collect()
    }
}

impl GateKey {
    /// # Errors
    /// Fails if the text is too long or contains a control character.
    pub fn new(text: impl AsRef<str>) -> Result<GateKey, FieldError> {
        let (text, max) = (text.as_ref(), limits::KEY_BYTES_MAX);
        if text.len() > max {
            return Err(FieldError::new(
                "key",
                format!("has {} bytes; at most {max} are allowed", text.len()),
            ));
        }
        match text.chars().find(|c| c.is_control()) {
            Some(c) => {
                Err(FieldError::new("key", format!("contains {c:?}; only printable characters are allowed")))
            }
            None => Ok(GateKey(SmolStr::new(text))),
        }
    }

    /// Returns the key for an item's key, in which control characters become spaces.
    pub fn of_item(item_key: &str) -> GateKey {
        GateKey::new(item_key.replace(char::is_control, " ")).unwrap_or_default()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl GateLimits {
    /// # Errors
    /// Returns one error for each limit that is out of range or contradicts another.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let mut errors = Vec::new();
        errors.extend(range_error("concurrency", self.concurrency, 1, limits::COUNT_MAX));
        errors.extend(range_error("total_concurrency", self.total_concurrency, 0, limits::COUNT_MAX));
        errors.extend(self.rate.and_then(|rate| rate.error("rate", "burst")));
        errors.extend(self.total_rate.and_then(|rate| rate.error("total_rate", "total_burst")));
        if let Some(concurrency) = self.concurrency.filter(|limit| self.ordered && *limit > 1) {
            let problem = format!("is {concurrency}, but an ordered gate runs one job per key; remove it");
            errors.push(FieldError::new("concurrency", problem));
        }
        if self.ordered && self.hold != GateHold::Run {
            errors
                .push(FieldError::new("hold", "is execution, but an ordered gate holds per run; remove it"));
        }
        if self.halt_on_failure && !self.ordered {
            errors
                .push(FieldError::new("halt_on_failure", "applies only to an ordered gate; set ordered too"));
        }
        errors.extend(self.breaker.iter().flat_map(Breaker::errors));
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    /// Returns what a gate stores when these limits replace `current`. Older programs cannot name a breaker, so limits
    /// without one keep it, and only 0 failures remove it.
    #[must_use]
    pub fn replacing(self, current: Option<&GateLimits>) -> GateLimits {
        let breaker = self.breaker.or_else(|| current?.breaker);
        GateLimits { breaker: breaker.filter(|breaker| breaker.failures > 0), ..self }
    }

    /// The feature level that the limits need.
    pub fn level(&self) -> u32 {
        if self.breaker.is_some() { level::V0_1_3 } else { level::GATES }
    }

    /// Whether both hold their permits equally long and order their runs in the same way.
    pub fn has_mode_of(&self, other: &GateLimits) -> bool {
        (self.hold, self.ordered) == (other.hold, other.ordered)
    }

    /// Describes the hold mode and the order, for error messages.
    pub fn mode(&self) -> &'static str {
        match (self.ordered, self.hold) {
            (true, _) => "is ordered",
            (false, GateHold::Run) => "is unordered and holds permits per run",
            (false, GateHold::Execution) => "is unordered and holds permits per execution",
        }
    }

    /// The concurrency limit of a key with this override.
    pub fn concurrency_of(&self, key: &KeyLimits) -> Option<u32> {
        let limit = key.concurrency.or(self.concurrency);
        if self.ordered { Some(limit.unwrap_or(1).min(1)) } else { limit }
    }

    /// The rate limit of a key with this override.
    pub fn rate_of(&self, key: &KeyLimits) -> Option<Rate> {
        key.rate.or(self.rate)
    }
}

impl KeyLimits {
    /// # Errors
    /// Returns one error for each limit that is out of range.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let mut errors = Vec::new();
        errors.extend(range_error("concurrency", self.concurrency, 0, limits::COUNT_MAX));
        errors.extend(self.rate.and_then(|rate| rate.error("rate", "burst")));
        errors.extend(range_error("weight", self.weight, 1, limits::WEIGHT_MAX));
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    /// Whether the key follows its gate in every respect.
    pub fn is_empty(&self) -> bool {
        *self == KeyLimits::default()
    }
}

impl Rate {
    /// The number of starts that may happen at once: by default those of 100 ms, and at least one.
    pub fn burst(&self) -> u32 {
        self.burst.unwrap_or_else(|| self.starts_in(Millis::new(100)).min(limits::COUNT_MAX)).max(1)
    }

    /// The number of whole starts that the rate allows in this time.
    pub fn starts_in(&self, time: Millis) -> u32 {
        let starts = u64::from(self.count).saturating_mul(time.get()) / self.period.get().max(1);
        u32::try_from(starts).unwrap_or(u32::MAX)
    }

    fn error(&self, field: &'static str, burst_field: &'static str) -> Option<FieldError> {
        let is_valid = (1..=limits::COUNT_MAX).contains(&self.count)
            && (1..=limits::PERIOD_MS_MAX).contains(&self.period.get());
        if !is_valid {
            let max = limits::COUNT_MAX;
            let problem = format!("is {self}; give 1 to {max} starts per period of 1 ms to 31 days");
            return Some(FieldError::new(field, problem));
        }
        range_error(burst_field, self.burst, 1, limits::COUNT_MAX)
    }
}

impl Debounce {
    /// Creates a debounce whose maximum wait defaults to ten times the delay.
    pub fn new(delay: Millis, max_wait: Option<Millis>) -> Debounce {
        let default = delay.get().saturating_mul(10).min(crate::limits::SPAN_MS_MAX);
        Debounce { delay, max_wait: max_wait.unwrap_or(Millis::new(default)) }
    }
}

fn range_error(field: &'static str, value: Option<u32>, min: u32, max: u32) -> Option<FieldError> {
    let value = value.filter(|value| !(min..=max).contains(value))?;
    Some(FieldError::new(field, format!("is {value}; must be between {min} and {max}")))
}

impl FromStr for Rate {
    type Err = FieldError;

    /// Parses `100/s`, `30/min` or `10/15s`.
    fn from_str(text: &str) -> Result<Rate, FieldError> {
        let parse = || {
            let (count, period) = text.split_once('/')?;
            let period = period.trim().to_ascii_lowercase();
            let (units, unit) = period.split_at(period.find(|c: char| !c.is_ascii_digit())?);
            let units: u64 = if units.is_empty() { 1 } else { units.parse().ok()? };
            let (unit_ms, _) = PERIOD_UNITS.iter().find(|(_, names)| names.contains(&unit.trim()))?;
            let period = Millis::new(units.checked_mul(*unit_ms)?);
            Some(Rate { count: count.trim().parse().ok()?, period, burst: None })
        };
        let rate = parse().ok_or_else(|| {
            let start: String = text.chars().take(40).collect();
            let problem = format!(
                "is {start:?}; give whole starts per period, such as 100/s, 30/m, 5/h, 1/d or 10/15s"
            );
            FieldError::new("rate", problem)
        })?;
        rate.error("rate", "burst").map_or(Ok(rate), Err)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let period = self.period.get();
        let unit = PERIOD_UNITS.iter().find(|(ms, _)| period.is_multiple_of(*ms));
        let (units, name) = unit.map_or((period, "ms"), |(ms, names)| (period / ms, names[0]));
        if units == 1 {
            write!(f, "{}/{name}", self.count)
        } else {
            write!(f, "{}/{units}{name}", self.count)
        }
    }
}

impl FromStr for GateKey {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<GateKey, FieldError> {
        GateKey::new(text)
    }
}

impl fmt::Display for GateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for GateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.as_str())
    }
}

impl Serialize for GateKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for GateKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GateKey, D::Error> {
        deserializer.deserialize_str(NameVisitor).map(GateKey)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_parsed_as_people_write_them() {
        let shown = |text: &str| text.parse::<Rate>().map(|rate| rate.to_string()).ok();
        for (text, expected) in [
            ("100/s", "100/s"),
            (" 30 / Minute", "30/m"),
            ("10/15s", "10/15s"),
            ("5/120m", "5/2h"),
            ("1/250ms", "1/250ms"),
        ] {
            assert_eq!(shown(text).as_deref(), Some(expected));
        }
        for text in ["", "100", "0/s", "1/0s", "1.5/s", "-1/s", "1/32d", "1000001/s", "1/5", "1/fortnight"] {
            assert_eq!(shown(text), None, "{text}");
        }
    }

    #[test]
    fn default_burst_is_a_tenth_of_a_second_and_at_least_one() {
        let burst = |text: &str| text.parse::<Rate>().unwrap().burst();
        assert_eq!(["500/s", "19/s", "1/d"].map(burst), [50, 1, 1]);
    }

    #[test]
    fn contradictory_limits_are_rejected() {
        let fields = |limits: GateLimits| -> Vec<String> {
            limits.check().err().into_iter().flatten().map(|error| error.field.into_owned()).collect()
        };
        let none = GateLimits::default();
        assert_eq!(
            fields(GateLimits { ordered: true, concurrency: Some(2), ..none }),
            ["concurrency", "hold"]
        );
        assert_eq!(fields(GateLimits { halt_on_failure: true, ..none }), ["halt_on_failure"]);
        assert_eq!(fields(GateLimits { concurrency: Some(0), ..none }), ["concurrency"]);
        assert!(fields(GateLimits { total_concurrency: Some(0), ..none }).is_empty());
    }
}
