//! Selects open failures by their group, or only those that a problem has counted.
//!
//! The text form is `GROUP`, `GROUP@LAST` or `GROUP@FIRST..LAST`, where a bound is `MILLISECONDS:RUN`. For unknown
//! outcomes, `unknown:` precedes the bounds. The cluster stores nothing about a selection.

use std::fmt;
use std::str::FromStr;

use raftsman_domain::{JobSpec, RunId, Timestamp};

use crate::rules::failures::{failure_group, message_group};
use crate::schema::row::HistoryRow;

const UNKNOWN_PREFIX: &str = "unknown:";

/// The place of a finished run in the order in which runs ended.
pub type EndOfRun = (Timestamp, RunId);

/// A filter for open failures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailureSelection {
    /// All failures with this [`failure_group`]. The id that a failure would have without its origin or programs selects it
    /// too, because releases returned that id.
    Group(String),
    /// The failures of a group that ended within these inclusive bounds: either those whose outcome is unknown, or the
    /// others. `first` is set if a limit kept older failures from being counted.
    Counted { group: String, first: Option<EndOfRun>, last: EndOfRun, outcome_unknown: bool },
}

impl FailureSelection {
    pub(crate) fn matches(&self, (run, spec): (RunId, &JobSpec), row: &HistoryRow) -> bool {
        match self {
            FailureSelection::Group(group) => {
                *group == failure_group((run.job, spec), row) || *group == message_group((run.job, spec), row)
            }
            FailureSelection::Counted { group, first, last, outcome_unknown } => {
                let end = (row.ended, run);
                row.extension.outcome_unknown == *outcome_unknown
                    && first.is_none_or(|first| first <= end)
                    && end <= *last
                    && *group == failure_group((run.job, spec), row)
            }
        }
    }
}

impl fmt::Display for FailureSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = |(at, run): EndOfRun| format!("{}:{run}", at.as_millis());
        match self {
            FailureSelection::Group(group) => f.write_str(group),
            FailureSelection::Counted { group, first, last, outcome_unknown } => {
                let prefix = if *outcome_unknown { UNKNOWN_PREFIX } else { "" };
                let first = first.map(|first| format!("{}..", bound(first))).unwrap_or_default();
                write!(f, "{group}@{prefix}{first}{}", bound(*last))
            }
        }
    }
}

impl FromStr for FailureSelection {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<FailureSelection, &'static str> {
        let Some((group, bounds)) = text.split_once('@') else {
            return Ok(FailureSelection::Group(text.to_owned()));
        };
        let outcome_unknown = bounds.starts_with(UNKNOWN_PREFIX);
        let bounds = bounds.strip_prefix(UNKNOWN_PREFIX).unwrap_or(bounds);
        let (first, last) = match bounds.split_once("..") {
            Some((first, last)) => (Some(parse_bound(first)?), parse_bound(last)?),
            None => (None, parse_bound(bounds)?),
        };
        Ok(FailureSelection::Counted { group: group.to_owned(), first, last, outcome_unknown })
    }
}

fn parse_bound(text: &str) -> Result<EndOfRun, &'static str> {
    let parsed = text
        .split_once(':')
        .and_then(|(at, run)| Some((Timestamp::from_millis(at.parse().ok()?), run.parse().ok()?)));
    parsed.ok_or("is not a selection of failures; copy the whole value from the list of problems")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_round_trips_and_a_truncated_one_is_an_error() {
        for text in ["00ff", "00ff@unknown:1700:42.0/3", "00ff@1700:42.0/3", "00ff@900:7.1/0..1700:42.0/3"] {
            assert_eq!(text.parse::<FailureSelection>().unwrap().to_string(), text);
        }
        for text in ["00ff@", "00ff@unknown:", "00ff@1700", "00ff@1700:42.", "00ff@900:7.1/0.."] {
            assert!(text.parse::<FailureSelection>().is_err(), "{text}");
        }
    }
}
