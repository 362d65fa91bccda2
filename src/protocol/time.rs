//! Converts timestamps and durations to and from their wire form. The domain uses whole milliseconds and
//! truncates the rest.

use raftsman_domain::{Millis, Timestamp};

const NANOS_PER_MS: i32 = 1_000_000;

/// Converts a timestamp to its wire form.
pub fn timestamp(at: Timestamp) -> prost_types::Timestamp {
    let ms = at.as_millis();
    let seconds = i64::try_from(ms / 1000).expect("a Timestamp ends in the year 9999");
    let nanos = i32::try_from(ms % 1000).expect("less than 1000") * NANOS_PER_MS;
    prost_types::Timestamp { seconds, nanos }
}

/// Converts a duration to its wire form.
pub fn duration(value: Millis) -> prost_types::Duration {
    let seconds = i64::try_from(value.get() / 1000).expect("u64::MAX / 1000 fits i64");
    let nanos = i32::try_from(value.get() % 1000).expect("less than 1000") * NANOS_PER_MS;
    prost_types::Duration { seconds, nanos }
}

/// Parses a timestamp from its wire form.
///
/// # Errors
/// A description of the problem if the time is before 1970 or after the year 9999, or its nanoseconds are out
/// of range.
pub fn read_timestamp(at: prost_types::Timestamp) -> Result<Timestamp, String> {
    let seconds = u64::try_from(at.seconds).map_err(|_| "is before 1970; give a time from 1970 to 9999")?;
    let nanos = u64::try_from(at.nanos).ok().filter(|nanos| *nanos < 1_000_000_000);
    let nanos =
        nanos.ok_or_else(|| format!("has {} nanoseconds; must be between 0 and 999999999", at.nanos))?;
    let ms = seconds.saturating_mul(1000).saturating_add(nanos / 1_000_000);
    if ms > Timestamp::MAX.as_millis() {
        return Err("is after the year 9999; give a time from 1970 to 9999".into());
    }
    Ok(Timestamp::from_millis(ms))
}

/// Parses a duration from its wire form.
///
/// # Errors
/// A description of the problem if the duration is negative.
pub fn read_duration(value: prost_types::Duration) -> Result<Millis, String> {
    let (Ok(seconds), Ok(nanos)) = (u64::try_from(value.seconds), u64::try_from(value.nanos)) else {
        return Err("is negative; give a duration of zero or more".into());
    };
    Ok(Millis::new(seconds.saturating_mul(1000).saturating_add(nanos / 1_000_000)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_timestamp_round_trips(ms in 0..=Timestamp::MAX.as_millis()) {
            let at = Timestamp::from_millis(ms);
            prop_assert_eq!(read_timestamp(timestamp(at)), Ok(at));
        }

        #[test]
        fn every_duration_round_trips(ms: u64) {
            prop_assert_eq!(read_duration(duration(Millis::new(ms))), Ok(Millis::new(ms)));
        }

        #[test]
        fn untrusted_input_never_panics(seconds: i64, nanos: i32) {
            let _ = read_timestamp(prost_types::Timestamp { seconds, nanos });
            let _ = read_duration(prost_types::Duration { seconds, nanos });
        }
    }

    #[test]
    fn out_of_range_values_are_rejected() {
        assert!(read_timestamp(prost_types::Timestamp { seconds: -1, nanos: 0 }).is_err());
        assert!(read_timestamp(prost_types::Timestamp { seconds: i64::MAX, nanos: 0 }).is_err());
        assert!(read_duration(prost_types::Duration { seconds: 0, nanos: -1 }).is_err());
    }
}
