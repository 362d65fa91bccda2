//! The fuzz target for holiday files.

use super::{DAY_NAME_BYTES_MAX, DAYS_MAX, DayType, Days, FileType, Options, YEAR_MIN, merge, read};

/// Reads the bytes as an iCalendar file and as a date list. Every date and name must be one that the cluster accepts,
/// and importing a file twice must change nothing.
pub fn holidays(data: &[u8]) {
    let today = jiff::civil::date(2026, 6, 1);
    let options = Options { workday_matches: vec!["补班".into()], ..Options::new(today) };
    for file_type in [FileType::Ics, FileType::List(DayType::Holiday)] {
        let Ok(file) = read(data, file_type, &options) else { continue };
        assert!((1..=DAYS_MAX).contains(&file.days.len()));
        for (date, day) in &file.days {
            assert!(date.year() >= YEAR_MIN, "{date}");
            assert!(
                day.name.len() <= DAY_NAME_BYTES_MAX && !day.name.contains(char::is_control),
                "{:?}",
                day.name
            );
        }
        // Merging copies the days, which for a long series would exceed the memory that a small input may use.
        if file.days.len() < 1_000 {
            let once = merge(&Days::new(), &[&file]).days;
            assert_eq!(merge(&once, &[&file]).days, once);
        }
    }
}
