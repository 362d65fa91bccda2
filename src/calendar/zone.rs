//! Looks up time zones by name and finds the periods between their offset transitions.
//!
//! Only the compiled-in zone data is used. With system data, a new leader could fire by different rules than
//! the previous one. Times are seconds since the Unix epoch, and an offset is the number of seconds that
//! local time is ahead of UTC.

use jiff::Timestamp as Instant;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use raftsman_domain::{FieldError, edit_distance};

/// An upper bound for UTC offsets. jiff allows up to 25:59:59.
pub(super) const OFFSET_SECONDS_MAX: i64 = 26 * 3600;

/// Sentinels before and after all valid times, with enough margin to avoid overflow.
const LONG_AGO: i64 = i64::MIN / 4;
const FAR_AHEAD: i64 = i64::MAX / 4;

/// A zone is suggested for a misspelt name if there is at most one edit per this many letters.
const LETTERS_PER_MISTAKE: usize = 4;

/// Returns the time zone with this IANA name, ignoring case.
///
/// # Errors
/// Fails if there is no such zone. The error suggests a similar name.
pub(super) fn find(name: &str) -> Result<TimeZone, FieldError> {
    match TimeZoneDatabase::bundled().get(name) {
        Ok(zone) if !zone.is_unknown() => Ok(zone),
        Ok(_) | Err(_) => Err(FieldError::new("cron.time_zone", unknown_zone_message(name))),
    }
}

fn unknown_zone_message(name: &str) -> String {
    let shown: String = name.chars().take(64).collect();
    match nearest(&shown) {
        Some(near) => format!("{shown:?} is not a known time zone; did you mean {near}?"),
        None => format!("{shown:?} is not a known time zone; give an IANA name such as Asia/Shanghai or UTC"),
    }
}

/// Returns the zone whose city is `name`, or otherwise the one with the most similar name. Names with digits
/// get no suggestion, because one wrong character changes the offset by hours and IANA's `Etc/GMT+8` is eight
/// hours behind UTC.
fn nearest(name: &str) -> Option<String> {
    if name.contains(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let wanted = name.trim().replace(' ', "_").to_lowercase();
    let bundled = TimeZoneDatabase::bundled();
    let known = || {
        let names = bundled.available().map(|zone| zone.to_string());
        names.filter(|name| !name.contains(|c: char| c.is_ascii_digit()))
    };
    let city = known().find(|zone| zone.to_lowercase().rsplit('/').next() == Some(wanted.as_str()));
    city.or_else(|| {
        known()
            .map(|zone| (edit_distance(&wanted, &zone.to_lowercase()), zone))
            .min()
            .filter(|(mistakes, _)| mistakes * LETTERS_PER_MISTAKE <= wanted.len())
            .map(|(_, zone)| zone)
    })
}

/// A period in which a time zone's UTC offset is constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OffsetPeriod {
    /// The transition that starts the period, or `LONG_AGO` if there is none.
    pub(super) from: i64,
    /// The transition that ends the period (exclusive), or `FAR_AHEAD` if there is none.
    pub(super) until: i64,
    /// The offset before `from`. It equals `offset` if there is no such transition.
    pub(super) before: i64,
    pub(super) offset: i64,
    /// The offset from `until` onwards. It equals `offset` if there is no such transition.
    pub(super) after: i64,
}

impl OffsetPeriod {
    /// Returns the period that contains `second`, or `None` if that is outside the supported range.
    pub(super) fn containing(zone: &TimeZone, second: i64) -> Option<OffsetPeriod> {
        let time = Instant::from_second(second).ok()?;
        let offset = offset_at(zone, time);
        let (began, ends) = transitions_around(zone, time);
        let before = began
            .and_then(|began| Instant::from_second(began.as_second() - 1).ok())
            .map_or(offset, |earlier| offset_at(zone, earlier));
        Some(OffsetPeriod {
            from: began.map_or(LONG_AGO, Instant::as_second),
            until: ends.map_or(FAR_AHEAD, Instant::as_second),
            before,
            offset,
            after: ends.map_or(offset, |ends| offset_at(zone, ends)),
        })
    }
}

/// Returns the last transition at or before `time` and the first one after it.
///
/// jiff's `preceding` omits the last transition in a zone's table if the rule for later years has none at
/// that time (America/Ciudad_Juarez on 2022-11-30). The search therefore continues forward from its result
/// until it passes `time`.
fn transitions_around(zone: &TimeZone, time: Instant) -> (Option<Instant>, Option<Instant>) {
    let mut began = zone.preceding(time).next().map(|change| change.timestamp());
    for change in zone.following(began.unwrap_or(Instant::MIN)) {
        if change.timestamp() > time {
            return (began, Some(change.timestamp()));
        }
        began = Some(change.timestamp());
    }
    (began, None)
}

fn offset_at(zone: &TimeZone, time: Instant) -> i64 {
    i64::from(zone.to_offset(time).seconds())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(text: &str) -> i64 {
        text.parse::<Instant>().unwrap().as_second()
    }

    #[test]
    fn unknown_zone_is_rejected_with_a_suggestion() {
        let rejection = |name| find(name).unwrap_err().to_string();
        let shanghai = "is not a known time zone; did you mean Asia/Shanghai?";
        assert_eq!(rejection("Asia/Shangai"), format!("cron.time_zone: \"Asia/Shangai\" {shanghai}"));
        assert_eq!(rejection("shanghai"), format!("cron.time_zone: \"shanghai\" {shanghai}"));
        assert!(rejection("New York").ends_with("did you mean America/New_York?"));
        for invalid in ["", "+08:00", "Etc/Unknown", "Mars/Olympus Mons", "../../etc/passwd", "å\n"] {
            assert!(rejection(invalid).contains("is not a known time zone"), "{invalid:?}");
        }
        assert!(find("Asia/Shanghai").is_ok() && find("UTC").is_ok() && find("asia/kathmandu").is_ok());
    }

    #[test]
    fn zone_without_transitions_has_one_period() {
        let utc = OffsetPeriod::containing(&find("UTC").unwrap(), 0).unwrap();
        assert_eq!((utc.from, utc.until, utc.before, utc.offset, utc.after), (LONG_AGO, FAR_AHEAD, 0, 0, 0));
    }

    #[test]
    fn the_second_of_a_change_belongs_to_the_new_time() {
        let zone = find("America/New_York").unwrap();
        let change = second("2026-03-08T07:00:00Z");
        let winter = OffsetPeriod::containing(&zone, change - 1).unwrap();
        let summer = OffsetPeriod::containing(&zone, change).unwrap();
        assert_eq!((winter.until, winter.offset, winter.after), (change, -5 * 3600, -4 * 3600));
        assert_eq!((summer.from, summer.before, summer.offset), (change, -5 * 3600, -4 * 3600));
        assert_eq!(summer.until, second("2026-11-01T06:00:00Z"));
    }

    /// `prepared` relies on every gap and overlap ending before the next transition.
    #[test]
    fn no_zone_changes_its_clocks_again_within_a_gap_or_an_overlap() {
        let until = second("2060-01-01T00:00:00Z");
        let mut changes = 0;
        for name in TimeZoneDatabase::bundled().available() {
            let zone = find(name.as_str()).unwrap_or(TimeZone::UTC);
            let mut at = OffsetPeriod::containing(&zone, 0).unwrap();
            while at.until < until {
                let next = OffsetPeriod::containing(&zone, at.until).unwrap();
                assert_eq!(
                    (next.from, next.before, at.after),
                    (at.until, at.offset, next.offset),
                    "{name:?}"
                );
                let offset = |second| offset_at(&zone, Instant::from_second(second).unwrap());
                assert_eq!((offset(next.from), offset(next.from - 1)), (next.offset, at.offset), "{name:?}");
                assert!(next.until - next.from > (next.offset - next.before).abs(), "{name:?} {next:?}");
                (at, changes) = (next, changes + 1);
            }
        }
        assert!(changes > 10_000, "only {changes} transitions were checked");
    }
}
