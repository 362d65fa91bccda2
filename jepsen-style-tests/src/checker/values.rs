//! Parses the ids, times and durations in histories and log exports. The checker has its own parsers because
//! it must not depend on Raftsman's code.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The number of bits of an id that hold its position within the log entry.
const ORDINAL_BITS: u32 = 20;

/// A log position such as `42.0`, which identifies a job, session, client or execution. Its integer form is
/// the fencing token.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(pub(crate) u64);

impl Id {
    pub(crate) const fn new(index: u64, ordinal: u64) -> Id {
        Id(index << ORDINAL_BITS | ordinal)
    }

    pub(crate) const fn index(self) -> u64 {
        self.0 >> ORDINAL_BITS
    }

    pub(crate) const fn ordinal(self) -> u64 {
        self.0 & ((1 << ORDINAL_BITS) - 1)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index(), self.ordinal())
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Id {
    type Err = String;

    /// Parses `42.0`, or the integer form in which user code sees an execution id.
    fn from_str(text: &str) -> Result<Id, String> {
        let wrong = || format!("invalid id {text:?}");
        match text.split_once('.') {
            None => text.parse().map(Id).map_err(|_| wrong()),
            Some((index, ordinal)) => {
                let index: u64 = index.parse().map_err(|_| wrong())?;
                let ordinal: u64 = ordinal.parse().map_err(|_| wrong())?;
                let fits = index < 1 << (64 - ORDINAL_BITS) && ordinal < 1 << ORDINAL_BITS;
                fits.then(|| Id::new(index, ordinal)).ok_or_else(wrong)
            }
        }
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Id, D::Error> {
        match Value::deserialize(from)? {
            Value::String(text) => text.parse().map_err(D::Error::custom),
            Value::Number(number) if number.is_u64() => Ok(Id(number.as_u64().unwrap_or_default())),
            other => Err(D::Error::custom(format!("invalid id {other}"))),
        }
    }
}

/// One run of a job, `42.0/3`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunRef {
    pub(crate) job: Id,
    pub(crate) number: u64,
}

impl fmt::Display for RunRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.job, self.number)
    }
}

impl fmt::Debug for RunRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for RunRef {
    type Err = String;
    fn from_str(text: &str) -> Result<RunRef, String> {
        let (job, number) = text.split_once('/').ok_or_else(|| format!("invalid run id {text:?}"))?;
        Ok(RunRef {
            job: job.parse()?,
            number: number.parse().map_err(|_| format!("invalid run id {text:?}"))?,
        })
    }
}

impl<'de> Deserialize<'de> for RunRef {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<RunRef, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

/// A wall clock time in milliseconds since 1970, written as RFC 3339.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WallTime(pub(crate) i64);

impl fmt::Display for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match jiff::Timestamp::from_millisecond(self.0) {
            Ok(at) => write!(f, "{at:.3}"),
            Err(_) => write!(f, "{} ms", self.0),
        }
    }
}

impl fmt::Debug for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for WallTime {
    type Err = String;
    fn from_str(text: &str) -> Result<WallTime, String> {
        let at: jiff::Timestamp = text.parse().map_err(|error| format!("invalid time {text:?}: {error}"))?;
        Ok(WallTime(at.as_millisecond()))
    }
}

impl<'de> Deserialize<'de> for WallTime {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<WallTime, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

/// A duration in milliseconds, written as a number or as text such as `500ms` or `30s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DurationMs(pub(crate) i64);

impl<'de> Deserialize<'de> for DurationMs {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<DurationMs, D::Error> {
        let value = Value::deserialize(from)?;
        let wrong = || D::Error::custom(format!("invalid duration {value}"));
        let parse = |number: &str, unit: i64| {
            number.parse::<i64>().ok().and_then(|number| number.checked_mul(unit)).map(DurationMs)
        };
        match &value {
            Value::Number(ms) => ms.as_i64().map(DurationMs).ok_or_else(wrong),
            Value::String(text) => match (text.strip_suffix("ms"), text.strip_suffix('s')) {
                (Some(ms), _) => parse(ms, 1).ok_or_else(wrong),
                (None, Some(seconds)) => parse(seconds, 1000).ok_or_else(wrong),
                (None, None) => Err(wrong()),
            },
            _ => Err(wrong()),
        }
    }
}

/// Formats a monotonic time as seconds since the start of the test run.
pub(crate) fn seconds(ns: u64, start_ns: u64) -> String {
    #[expect(clippy::cast_precision_loss, reason = "only milliseconds are displayed")]
    let s = (i128::from(ns) - i128::from(start_ns)) as f64 / 1e9;
    format!("{s:.3} s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_parse_from_positions_and_integers() {
        let id: Id = "42.1".parse().unwrap();
        assert_eq!((id.index(), id.ordinal(), id.to_string()), (42, 1, "42.1".into()));
        assert_eq!(id.0.to_string().parse::<Id>(), Ok(id));
        assert_eq!("42.0/3".parse(), Ok(RunRef { job: Id::new(42, 0), number: 3 }));
        for wrong in ["", "x", "1.", "1.1048576", "-1.0"] {
            assert!(wrong.parse::<Id>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_and_durations_are_parsed() {
        assert_eq!("1970-01-01T00:00:01.5Z".parse(), Ok(WallTime(1500)));
        assert_eq!(WallTime(1500).to_string(), "1970-01-01T00:00:01.500Z");
        let durations: Vec<DurationMs> = serde_json::from_str(r#"[5, "7ms", "3s"]"#).unwrap();
        assert_eq!(durations, [DurationMs(5), DurationMs(7), DurationMs(3000)]);
    }
}
