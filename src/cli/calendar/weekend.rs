//! The weekend of a calendar, as it is written on the command line.

use std::fmt;
use std::str::FromStr;

use raftsman_protocol::pb;

const DAY_NAMES: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// The days of the week without work, in order, from 1 (Monday) to 7 (Sunday).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Weekend(pub(super) Vec<i32>);

impl Weekend {
    pub(super) fn of(calendar: &pb::Calendar) -> Weekend {
        Weekend(calendar.weekend.clone())
    }
}

impl Default for Weekend {
    fn default() -> Weekend {
        Weekend(vec![6, 7])
    }
}

impl FromStr for Weekend {
    type Err = String;
    fn from_str(text: &str) -> Result<Weekend, String> {
        let text = text.trim().to_lowercase();
        if text == "none" {
            return Ok(Weekend(Vec::new()));
        }
        let number = |word: &str| {
            let found = DAY_NAMES.iter().zip(1..).find(|(name, _)| word.len() >= 3 && name.starts_with(word));
            let problem =
                || format!("{word:?} is not a day of the week; write days such as fri,sat, or none");
            found.map(|(_, number)| number).ok_or_else(problem)
        };
        let mut days = text.split(',').map(|word| number(word.trim())).collect::<Result<Vec<i32>, _>>()?;
        days.sort_unstable();
        days.dedup();
        Ok(Weekend(days))
    }
}

impl fmt::Display for Weekend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let days = DAY_NAMES.iter().zip(1..).filter(|(_, number)| self.0.contains(number));
        let names: Vec<&str> = days.map(|(name, _)| &name[..3]).collect();
        if names.is_empty() { f.write_str("none") } else { f.write_str(&names.join(",")) }
    }
}
