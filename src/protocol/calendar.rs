//! Validates a business calendar in its wire form, for the API and for job files.

use std::collections::BTreeMap;

use raftsman_domain::{CalendarDay, Day, FieldError, WorkCalendar};

use super::pb;

/// Returns the calendar that a request describes.
///
/// # Errors
/// The invalid fields.
pub fn parse_calendar(request: &pb::SetCalendarRequest) -> Result<WorkCalendar, Vec<FieldError>> {
    let mut days = BTreeMap::new();
    for (position, day) in request.days.iter().enumerate() {
        let invalid = |problem: String| vec![FieldError::new(format!("days[{position}].date"), problem)];
        let date: Day = day.date.parse().map_err(|error: FieldError| invalid(error.problem))?;
        if days.insert(date, CalendarDay { working: day.working, name: day.name.clone() }).is_some() {
            return Err(invalid(format!("is {date}, which is listed twice; give each date once")));
        }
    }
    let covered_until = match request.covered_until.as_str() {
        "" => days.last_key_value().and_then(|(last, _)| Day::new(last.date().last_of_year())),
        text => Some(
            text.parse()
                .map_err(|error: FieldError| vec![FieldError::new("covered_until", error.problem)])?,
        ),
    };
    let calendar =
        WorkCalendar { weekend: parse_weekend(request).map_err(|error| vec![error])?, days, covered_until };
    calendar.check().map(|()| calendar)
}

fn parse_weekend(request: &pb::SetCalendarRequest) -> Result<u8, FieldError> {
    let add = |mask: u8, day: &i32| match day {
        1..=7 => Ok(mask | (1 << (day - 1))),
        _ => Err(FieldError::new("weekend", format!("has the day {day}; give 1 (Monday) to 7 (Sunday)"))),
    };
    match (request.no_weekend, request.weekend.is_empty()) {
        (true, true) => Ok(0),
        (true, false) => {
            Err(FieldError::new("weekend", "cannot be combined with no_weekend; remove one of them"))
        }
        (false, true) => Ok(WorkCalendar::WEEKEND_DEFAULT),
        (false, false) => request.weekend.iter().try_fold(0, add),
    }
}
