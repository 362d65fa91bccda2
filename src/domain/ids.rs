//! Ids derived from the Raft log. A position is the index of a log entry (plus an offset after a restore) and
//! an ordinal within that entry.
//!
//! Both parts are packed into one `u64`, so positions are ordered like the log. An execution's position
//! therefore serves as its fencing token, which only increases. The text form is `INDEX.ORDINAL`, such as
//! `42.0`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The number of bits for the ordinal, which allows about a million ids per log entry.
const ORDINAL_BITS: u32 = 20;

/// A position in the Raft log: an entry index (44 bits, enough for 250 years at 2,000 entries per second) and
/// an ordinal (20 bits).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Position(u64);

impl Position {
    pub const MIN: Position = Position(0);
    pub const MAX: Position = Position(u64::MAX);
    /// The greatest ordinal that fits into one entry.
    pub const ORDINAL_MAX: u32 = (1 << ORDINAL_BITS) - 1;

    /// # Panics
    /// Panics if `index` or `ordinal` does not fit. The limits on log entries keep both far below their
    /// maximum.
    pub const fn new(index: u64, ordinal: u32) -> Position {
        assert!(index < 1 << (64 - ORDINAL_BITS), "the log index must fit in 44 bits");
        assert!(ordinal <= Position::ORDINAL_MAX, "the ordinal must fit in 20 bits");
        Position(index << ORDINAL_BITS | ordinal as u64)
    }

    pub const fn from_u64(raw: u64) -> Position {
        Position(raw)
    }

    /// Returns the position as one increasing number, which is suitable as a fencing token.
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    pub const fn index(self) -> u64 {
        self.0 >> ORDINAL_BITS
    }

    pub const fn ordinal(self) -> u32 {
        (self.0 & Position::ORDINAL_MAX as u64) as u32
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index(), self.ordinal())
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// The error for a string that is not a valid id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not an id such as {example}")]
pub struct ParseIdError {
    text: String,
    example: &'static str,
}

impl FromStr for Position {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Position, ParseIdError> {
        let invalid = || ParseIdError { text: text.to_owned(), example: "42.0" };
        let (index, ordinal) = text.split_once('.').ok_or_else(invalid)?;
        let index: u64 = index.parse().map_err(|_| invalid())?;
        let ordinal: u32 = ordinal.parse().map_err(|_| invalid())?;
        let fits = index < 1 << (64 - ORDINAL_BITS) && ordinal <= Position::ORDINAL_MAX;
        fits.then(|| Position::new(index, ordinal)).ok_or_else(invalid)
    }
}

macro_rules! position_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub Position);

        impl $name {
            pub const fn from_u64(raw: u64) -> $name {
                $name(Position::from_u64(raw))
            }
            pub const fn as_u64(self) -> u64 {
                self.0.as_u64()
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
        impl FromStr for $name {
            type Err = ParseIdError;
            fn from_str(text: &str) -> Result<$name, ParseIdError> {
                text.parse().map($name)
            }
        }
    };
}

position_id!(
    /// The id of a job. It stays the same across replacements, retries and all occurrences.
    JobId
);
impl JobId {
    /// Returns the next greater id, for use as the exclusive end of a range that includes this one.
    #[doc(hidden)]
    pub const fn next(self) -> JobId {
        JobId::from_u64(self.as_u64().saturating_add(1))
    }
}
position_id!(
    /// The id of one attempt at a run by one TaskTracker. It is also the fencing token.
    ExecutionId
);
position_id!(
    /// The id of a TaskTracker session. Each start of a TaskTracker process gets a new one.
    SessionId
);
position_id!(
    /// The id of a JobClient session. Each start of a JobClient process gets a new one.
    ClientId
);
position_id!(
    /// The id of a raised alarm. An alarm that recovers and is raised again gets a new id.
    AlarmId
);

/// The id of a run, which is one occurrence of a job: the job id and the run's sequence number. The text form
/// is `42.0/3`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RunId {
    pub job: JobId,
    pub number: u64,
}

impl RunId {
    /// Returns the sentinel id that refers to the whole job instead of one of its runs. Its number is
    /// `u64::MAX`.
    pub const fn of_whole(job: JobId) -> RunId {
        RunId { job, number: u64::MAX }
    }

    /// Returns whether this is the sentinel id that refers to the whole job.
    pub fn is_whole(self) -> bool {
        self.number == u64::MAX
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.job, self.number)
    }
}

impl fmt::Debug for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl FromStr for RunId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<RunId, ParseIdError> {
        let invalid = || ParseIdError { text: text.to_owned(), example: "42.0/3" };
        let (job, number) = text.split_once('/').ok_or_else(invalid)?;
        Ok(RunId { job: job.parse().map_err(|_| invalid())?, number: number.parse().map_err(|_| invalid())? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_ordered_like_the_log_and_round_trip() {
        let (early, late, next) = (Position::new(41, 999_999), Position::new(42, 0), Position::new(42, 1));
        assert!(early < late && late < next);
        assert!(early.as_u64() < late.as_u64());
        assert_eq!("42.1".parse(), Ok(next));
        assert_eq!((next.index(), next.ordinal()), (42, 1));
    }

    #[test]
    fn parse_error_quotes_the_invalid_id() {
        for text in ["", "42", "42.", ".1", "-1.0", "42.1048576", "99999999999999.0", "42.0\n"] {
            let error = text.parse::<JobId>().expect_err("the id must be rejected").to_string();
            assert_eq!(error, format!("{text:?} is not an id such as 42.0"));
        }
        assert_eq!("42.0/3".parse(), Ok(RunId { job: JobId(Position::new(42, 0)), number: 3 }));
        assert!("42.0".parse::<RunId>().is_err());
    }
}
