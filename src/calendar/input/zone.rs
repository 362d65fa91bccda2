//! Normalises time zones that are written as offsets, and suggests IANA names for abbreviations and Windows
//! names.
//!
//! IANA's `Etc/GMT` zones have inverted signs: `Etc/GMT+8` is eight hours *behind* UTC. The input `GMT+8` is
//! therefore stored as `Etc/GMT-8`, and suggestions never name a zone that contains a number.

use raftsman_domain::FieldError;

use super::super::zone::find;
use super::characters;

/// Offsets in minutes that are not whole hours, each with a zone that uses it all year.
const FRACTIONAL_OFFSET_ZONES: [(i32, &str); 8] = [
    (-570, "Pacific/Marquesas"),
    (210, "Asia/Tehran"),
    (270, "Asia/Kabul"),
    (330, "Asia/Kolkata"),
    (345, "Asia/Kathmandu"),
    (390, "Asia/Yangon"),
    (525, "Australia/Eucla"),
    (570, "Australia/Darwin"),
];

/// Names that are ambiguous or are not IANA zones, with the suggested replacement.
const OTHER_NAMES: [(&str, &str); 33] = [
    ("cst", "Asia/Shanghai for China, America/Chicago for America"),
    ("cst-8", "Asia/Shanghai"),
    ("china", "Asia/Shanghai"),
    ("beijing", "Asia/Shanghai"),
    ("asia/beijing", "Asia/Shanghai"),
    ("asia/peking", "Asia/Shanghai"),
    ("北京", "Asia/Shanghai"),
    ("北京时间", "Asia/Shanghai"),
    ("china standard time", "Asia/Shanghai"),
    ("中国标准时间", "Asia/Shanghai"),
    ("bst", "Europe/London for Britain, Asia/Dhaka for Bangladesh"),
    ("ist", "Asia/Kolkata for India, Europe/Dublin for Ireland, Asia/Jerusalem for Israel"),
    ("jst", "Asia/Tokyo"),
    ("tokyo standard time", "Asia/Tokyo"),
    ("kst", "Asia/Seoul"),
    ("hkt", "Asia/Hong_Kong"),
    ("sgt", "Asia/Singapore"),
    ("singapore standard time", "Asia/Singapore"),
    ("taipei standard time", "Asia/Taipei"),
    ("india standard time", "Asia/Kolkata"),
    ("msk", "Europe/Moscow"),
    ("cest", "Europe/Berlin"),
    ("w. europe standard time", "Europe/Berlin"),
    ("romance standard time", "Europe/Paris"),
    ("gmt standard time", "Europe/London"),
    ("aest", "Australia/Sydney"),
    ("pst", "America/Los_Angeles"),
    ("pdt", "America/Los_Angeles"),
    ("pacific standard time", "America/Los_Angeles"),
    ("mdt", "America/Denver"),
    ("cdt", "America/Chicago"),
    ("edt", "America/New_York"),
    ("eastern standard time", "America/New_York"),
];

/// Returns a time zone in its stored form. An IANA name is unchanged, and an offset becomes a name that every
/// release knows.
///
/// # Errors
/// Returns a [`FieldError`] for `cron.time_zone` with a suggestion.
pub fn normalize_zone(text: &str) -> Result<String, FieldError> {
    let unknown = match find(text) {
        Ok(_) => return Ok(text.to_owned()),
        Err(unknown) => unknown,
    };
    let plain = characters::to_plain_ascii(text);
    if find(&plain).is_ok() {
        return Ok(plain);
    }
    if let Some(minutes) = offset(&plain) {
        return zone_for_offset(&plain, minutes);
    }
    if let Some(signed) = with_sign(&plain) {
        return Err(zone_error(format!("{plain:?} has no sign; write {signed}, or - for a zone behind UTC")));
    }
    let lower = plain.to_lowercase();
    match OTHER_NAMES.iter().find(|(name, _)| *name == lower) {
        Some((_, write)) => {
            Err(zone_error(format!("{plain:?} is not an IANA time zone name; write {write}")))
        }
        None => Err(unknown),
    }
}

/// Adds the missing sign to `GMT8`, or to `GMT 8`, which is the result of URL-decoding `GMT+8`.
fn with_sign(text: &str) -> Option<String> {
    let (name, hours) = text.split_at(text.find(|c: char| c.is_ascii_digit())?);
    let signed = format!("{}+{hours}", name.trim());
    (!name.contains(['+', '-']) && offset(&signed).is_some()).then_some(signed)
}

fn zone_error(problem: String) -> FieldError {
    FieldError::new("cron.time_zone", problem)
}

fn zone_for_offset(text: &str, minutes: i32) -> Result<String, FieldError> {
    let zone_name = FRACTIONAL_OFFSET_ZONES.iter().find(|(offset, _)| *offset == minutes);
    match (minutes / 60, minutes % 60, zone_name) {
        (0, 0, _) => Ok("UTC".into()),
        // IANA defines `Etc/GMT` zones only for this range.
        (hours @ -12..=14, 0, _) => Ok(format!("Etc/GMT{:+}", -hours)),
        (_, _, Some((_, zone_name))) => {
            Err(zone_error(format!("{text:?} is not a whole-hour offset; write {zone_name}")))
        }
        (_, _, None) => Err(zone_error(format!(
            "{text:?} is not a supported offset; give an IANA name such as Asia/Shanghai"
        ))),
    }
}

/// Parses an offset such as `GMT+8`, `utc+08:00`, `+0800` or `-3:30` into minutes ahead of UTC.
fn offset(text: &str) -> Option<i32> {
    let upper = text.to_ascii_uppercase();
    let prefix = ["GMT", "UTC", "UT"].into_iter().find_map(|prefix| upper.strip_prefix(prefix));
    let signed = prefix.unwrap_or(&upper).trim();
    let (sign, digits) = match signed.split_at_checked(1)? {
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match (digits.split_once(':'), digits.len()) {
        (Some(parts), _) => parts,
        (None, 3..) => digits.split_at_checked(digits.len() - 2)?,
        (None, _) => (digits, "0"),
    };
    let number = |text: &str, most: i32| {
        let digits = (1..=2).contains(&text.len()) && text.bytes().all(|digit| digit.is_ascii_digit());
        digits.then(|| text.parse::<i32>().ok()).flatten().filter(|number| *number <= most)
    };
    Some(sign * (number(hours, 23)? * 60 + number(minutes, 59)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(text: &str) -> String {
        normalize_zone(text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    fn error_for(text: &str) -> String {
        normalize_zone(text).expect_err(text).problem
    }

    /// Returns the zone's offset in seconds ahead of UTC at the start of 2031.
    fn ahead(zone: &str) -> i32 {
        let time = jiff::Timestamp::from_second(1_925_000_000).expect("a time");
        find(zone).expect(zone).to_offset(time).seconds()
    }

    #[test]
    fn offset_sign_follows_the_usual_convention() {
        for text in [
            "GMT+8",
            "gmt+8",
            "GMT+08:00",
            "GMT+0800",
            "UTC+8",
            "utc+08:00",
            "UTC +8",
            "+08:00",
            "+8",
            "ＧＭＴ＋８",
        ] {
            assert_eq!((stored(text).as_str(), ahead(&stored(text))), ("Etc/GMT-8", 8 * 3600), "{text}");
        }
        assert_eq!((stored("GMT-5").as_str(), ahead("Etc/GMT+5")), ("Etc/GMT+5", -5 * 3600));
        for text in ["GMT+00:00", "UTC-0", "+0"] {
            assert_eq!(ahead(&stored(text)), 0, "{text}");
        }
    }

    #[test]
    fn iana_names_are_stored_unchanged() {
        for text in
            ["Asia/Shanghai", "asia/shanghai", "PRC", "prc", "EST", "UTC", "GMT", "Etc/GMT+8", "GMT+0"]
        {
            assert_eq!(stored(text), text);
        }
        assert_eq!(ahead("PRC"), 8 * 3600);
        assert_eq!(stored("\"Asia/Shanghai\" "), "Asia/Shanghai");
    }

    #[test]
    fn fractional_offsets_suggest_a_zone() {
        assert_eq!(error_for("GMT+5:30"), "\"GMT+5:30\" is not a whole-hour offset; write Asia/Kolkata");
        for (minutes, zone_name) in FRACTIONAL_OFFSET_ZONES {
            assert_eq!(ahead(zone_name), minutes * 60, "{zone_name}");
        }
        for invalid in ["GMT+15", "GMT+25", "+08:99", "GMT+", "GMT8", "+1:2:3", "UTC+a", "+"] {
            assert!(normalize_zone(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn ambiguous_names_get_suggestions_without_numbered_zones() {
        assert!(error_for("CST").ends_with("write Asia/Shanghai for China, America/Chicago for America"));
        assert!(error_for("China Standard Time").ends_with("write Asia/Shanghai"));
        for (_, write) in OTHER_NAMES {
            for zone in write.split([' ', ',']).filter(|word| word.contains('/')) {
                assert!(find(zone).is_ok(), "{zone}");
            }
        }
        for (text, signed) in [("GMT8", "GMT+8"), ("GMT 8", "GMT+8"), ("utc08:00", "utc+08:00"), ("8", "+8")]
        {
            assert!(
                error_for(text).contains(&format!("has no sign; write {signed},")),
                "{}",
                error_for(text)
            );
        }
        for text in ["Etc/GMT8", "EST4", "CST6", "UTC+8+"] {
            assert!(!error_for(text).contains("did you mean"), "{}", error_for(text));
        }
    }
}
