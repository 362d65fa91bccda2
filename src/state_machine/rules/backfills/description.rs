//! The description of a backfill. Below feature level 18, it is the only record of the backfill's origin.

use std::ops::Range;

use raftsman_domain::{BackfillOrigin, Timestamp};

const START: &str = "Backfill of job ";
const MISSING_SUFFIX: &str = ", missing times only";

pub fn description(origin: BackfillOrigin, range: &Range<Timestamp>) -> String {
    let suffix = if origin.missing_only { MISSING_SUFFIX } else { "" };
    format!("{START}{} from {} to {}{suffix}", origin.job, range.start, range.end)
}

/// Reads the origin of a backfill that was created below feature level 18.
pub(super) fn parse_origin(description: &str) -> Option<BackfillOrigin> {
    let job = description.strip_prefix(START)?.split(' ').next()?.parse().ok()?;
    Some(BackfillOrigin { job, missing_only: description.ends_with(MISSING_SUFFIX) })
}
