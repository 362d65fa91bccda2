//! Timestamps and durations in whole milliseconds, and the only code that reads the system clocks.
//!
//! Times are stored and sent as UTC milliseconds and displayed in RFC 3339. The state machine never reads a
//! clock: each log entry carries its time.

use std::fmt;
use std::ops::{Add, Sub};
use std::str::FromStr;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// A point in time, in milliseconds since 1970-01-01T00:00:00Z.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "u64")]
pub struct Timestamp(u64);

/// A duration in whole milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Millis(u64);

impl Timestamp {
    pub const ZERO: Timestamp = Timestamp(0);
    /// 9999-12-30T22:00:00Z, the latest time that has a four-digit year in every time zone.
    pub const MAX: Timestamp = Timestamp(253_402_207_200_000);

    /// Returns the time `ms` milliseconds after the epoch, clamped to [`Timestamp::MAX`].
    pub const fn from_millis(ms: u64) -> Timestamp {
        if ms > Timestamp::MAX.0 { Timestamp::MAX } else { Timestamp(ms) }
    }

    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Returns whether `duration` can be added without exceeding [`Timestamp::MAX`].
    pub const fn can_add(self, duration: Millis) -> bool {
        Timestamp::MAX.0.saturating_sub(self.0) >= duration.0
    }

    /// The time from `earlier` to `self`, zero if `earlier` is later.
    pub const fn since(self, earlier: Timestamp) -> Millis {
        Millis(self.0.saturating_sub(earlier.0))
    }
}

impl Millis {
    pub const ZERO: Millis = Millis(0);

    pub const fn new(ms: u64) -> Millis {
        Millis(ms)
    }

    pub const fn from_secs(secs: u64) -> Millis {
        Millis(secs.saturating_mul(1000))
    }

    pub const fn get(self) -> u64 {
        self.0
    }

    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }
}

/// Clamps deserialized values to [`Timestamp::MAX`], because a later time could not be formatted.
impl From<u64> for Timestamp {
    fn from(ms: u64) -> Timestamp {
        Timestamp::from_millis(ms)
    }
}

impl Add<Millis> for Timestamp {
    type Output = Timestamp;
    fn add(self, duration: Millis) -> Timestamp {
        Timestamp::from_millis(self.0.saturating_add(duration.0))
    }
}

impl Sub<Millis> for Timestamp {
    type Output = Timestamp;
    fn sub(self, duration: Millis) -> Timestamp {
        Timestamp(self.0.saturating_sub(duration.0))
    }
}

impl From<Millis> for Duration {
    fn from(duration: Millis) -> Duration {
        Duration::from_millis(duration.0)
    }
}

impl From<Duration> for Millis {
    /// Rounds down to whole milliseconds; saturates after half a billion years.
    fn from(duration: Duration) -> Millis {
        Millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }
}

impl fmt::Display for Timestamp {
    /// RFC 3339 in UTC with milliseconds: `2031-04-05T06:07:08.009Z`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = i64::try_from(self.0).expect("Timestamp::MAX fits in an i64");
        let time = jiff::Timestamp::from_millisecond(ms).expect("Timestamp::MAX is within jiff's range");
        write!(f, "{time:.3}")
    }
}

impl FromStr for Timestamp {
    type Err = String;
    /// Parses RFC 3339 with any offset.
    fn from_str(text: &str) -> Result<Timestamp, String> {
        let time: jiff::Timestamp = text
            .parse()
            .map_err(|_| format!("{text:?} is not an RFC 3339 time such as 2031-04-05T06:07:08Z"))?;
        u64::try_from(time.as_millisecond())
            .map(Timestamp::from_millis)
            .map_err(|_| format!("{text:?} is before 1970"))
    }
}

impl fmt::Display for Millis {
    /// Formats the duration as `250ms`, `1.5s` or `90s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0 / 1000, self.0 % 1000) {
            (0, ms) => write!(f, "{ms}ms"),
            (secs, 0) => write!(f, "{secs}s"),
            (secs, ms) => write!(f, "{}s", format!("{secs}.{ms:03}").trim_end_matches('0')),
        }
    }
}

impl FromStr for Millis {
    type Err = String;
    /// Parses durations such as `250ms`, `1.5s`, `90 s`, `5 min`, `1h30m`, `7d` or `2w`. Each unit may appear
    /// once, largest first.
    fn from_str(text: &str) -> Result<Millis, String> {
        let invalid = || format!("{text:?} is not a duration such as 250ms, 10s, 5m, 2h or 7d");
        if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(format!("{text:?} has no unit: write {text}s, {text}m or {text}h"));
        }
        let (mut rest, mut sum, mut previous_unit_ms) = (text, Millis::ZERO, u64::MAX);
        loop {
            let unit_at = rest.find(|c: char| c.is_ascii_alphabetic()).ok_or_else(invalid)?;
            let (number, unit) = rest.split_at(unit_at);
            let after = unit.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(unit.len());
            let (unit, after) = unit.split_at(after);
            let unit_ms = unit_ms(unit).filter(|ms| *ms < previous_unit_ms).ok_or_else(invalid)?;
            let part = decimal_to_ms(number.trim_matches(' '), unit_ms).ok_or_else(invalid)?;
            sum = Millis(sum.0.saturating_add(part));
            if after.is_empty() {
                return Ok(sum);
            }
            (rest, previous_unit_ms) = (after, unit_ms);
        }
    }
}

/// Returns the length of a unit. Months vary in length, so `M` is not a unit.
fn unit_ms(unit: &str) -> Option<u64> {
    Some(match unit {
        "ms" | "millis" | "milliseconds" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        "w" | "week" | "weeks" => 604_800_000,
        _ => return None,
    })
}

/// Converts a decimal number of units, such as `1.5`, to whole milliseconds without floating-point rounding.
fn decimal_to_ms(number: &str, unit_ms: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    if !digits(whole) || !digits(fraction) || fraction.len() > 12 {
        return None;
    }
    let (whole, numerator): (u64, u64) = (whole.parse().ok()?, fraction.parse().ok()?);
    let denominator = 10_u64.pow(u32::try_from(fraction.len()).expect("at most 12 digits"));
    let part = u128::from(numerator) * u128::from(unit_ms) / u128::from(denominator);
    let part = u64::try_from(part).expect("less than one unit");
    Some(whole.saturating_mul(unit_ms).saturating_add(part))
}

/// A source of time. Tests and the simulation provide their own implementations.
pub trait Clock: Send + Sync + fmt::Debug {
    /// The wall clock, which may jump.
    fn wall(&self) -> Timestamp;
    /// The monotonic clock, which never goes back.
    fn monotonic(&self) -> Instant;
}

/// The host's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "only SystemClock may read the wall clock")]
    fn wall(&self) -> Timestamp {
        let since_epoch =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Timestamp::from_millis(Millis::from(since_epoch).get())
    }

    #[expect(clippy::disallowed_methods, reason = "only SystemClock may read the monotonic clock")]
    fn monotonic(&self) -> Instant {
        Instant::now()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamp_round_trips_through_rfc_3339() {
        let t = Timestamp::from_millis(1_933_135_628_009);
        assert_eq!(t.to_string(), "2031-04-05T06:07:08.009Z");
        assert_eq!(t.to_string().parse(), Ok(t));
        assert_eq!("2031-04-05T08:07:08.009+02:00".parse(), Ok(t));
        assert!("yesterday".parse::<Timestamp>().is_err());
        assert!("1969-12-31T23:59:59Z".parse::<Timestamp>().is_err());
    }

    #[test]
    fn maximum_timestamp_can_be_formatted() {
        assert_eq!(Timestamp::from_millis(u64::MAX).to_string(), "9999-12-30T22:00:00.000Z");
        assert_eq!(Timestamp::MAX + Millis::new(1), Timestamp::MAX);
    }

    #[test]
    fn deserialized_timestamp_is_clamped() {
        let read: Timestamp = serde_json::from_str("18446744073709551615").unwrap();
        assert_eq!(read, Timestamp::MAX);
        assert_eq!(serde_json::to_string(&read).unwrap(), "253402207200000");
    }

    #[test]
    fn durations_are_formatted_exactly() {
        let printed: Vec<String> = [250, 1500, 90_000, 0].map(|ms| Millis::new(ms).to_string()).to_vec();
        assert_eq!(printed, ["250ms", "1.5s", "90s", "0ms"]);
    }

    #[test]
    fn durations_round_trip_and_invalid_ones_are_rejected() {
        for ms in [0, 1, 250, 1500, 90_000, 86_400_000, 493_354_367_913_600_000, u64::MAX] {
            assert_eq!(Millis::new(ms).to_string().parse(), Ok(Millis::new(ms)));
        }
        for (text, ms) in [
            ("10m", 600_000),
            ("2h", 7_200_000),
            ("7d", 604_800_000),
            ("0.5h", 1_800_000),
            ("1h30m", 5_400_000),
            ("1d 2h 3.5s", 93_603_500),
            ("90 s", 90_000),
            ("5 min", 300_000),
            ("1w", 604_800_000),
            ("2 weeks", 1_209_600_000),
        ] {
            assert_eq!(text.parse(), Ok(Millis::new(ms)), "{text}");
        }
        let invalid = [
            "",
            "s",
            "-1s",
            "1.s",
            ".5s",
            "1e3s",
            "10 parsecs",
            "30m1h",
            "1m30m",
            "1M",
            "1h30",
            "1h,",
            "1 0s",
            "5 ",
        ];
        for text in invalid {
            assert!(text.parse::<Millis>().is_err(), "{text:?}");
        }
        assert_eq!("10".parse::<Millis>().unwrap_err(), "\"10\" has no unit: write 10s, 10m or 10h");
    }
}
