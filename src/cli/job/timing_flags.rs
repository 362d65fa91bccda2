//! The flags that restrict when a periodic job runs: its calendar, start, end and spread.

use clap::builder::NonEmptyStringValueParser;
use raftsman_domain::Millis;
use raftsman_protocol::{duration, pb, timestamp};

use crate::common::failure::Failure;
use crate::common::time_args::TypedTime;

/// The flags that `job submit` and `job update` share.
#[derive(Debug, clap::Args)]
pub(super) struct TimingFlags {
    /// Cron jobs: run only on the working days of this calendar; see `raftsman help calendars`
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = ["every", "at", "delay"])]
    pub(super) calendar: Option<String>,
    /// With a calendar: move each occurrence to the Nth working day on or after its date, or with -N on or
    /// before it; 0 leaves out non-working days instead
    #[arg(long, value_name = "N", allow_negative_numbers = true, conflicts_with_all = ["every", "at", "delay"])]
    pub(super) shift: Option<i32>,
    /// Periodic jobs: no occurrence before this time
    #[arg(long, value_name = "TIME")]
    start: Option<TypedTime>,
    /// Periodic jobs: no occurrence at or after this time
    #[arg(long, value_name = "TIME")]
    end: Option<TypedTime>,
    /// Periodic jobs: delay every occurrence by a fixed offset below this duration, which differs between jobs
    #[arg(long, value_name = "DURATION")]
    spread: Option<Millis>,
}

impl TimingFlags {
    /// Returns `job` with the start, end and spread of these flags. Times without an offset are read in `zone`.
    pub(super) fn applied_to(&self, job: pb::Job, zone: Option<&str>) -> Result<pb::Job, Failure> {
        let resolve = |time: Option<TypedTime>, flag| {
            time.map(|time| time.resolve(flag, zone).map(timestamp)).transpose()
        };
        Ok(pb::Job {
            start_time: resolve(self.start, "--start")?,
            end_time: resolve(self.end, "--end")?,
            spread: self.spread.map(duration),
            ..job
        })
    }

    /// Returns the update mask paths of the fields that `applied_to` sets.
    pub(super) fn paths(&self) -> Vec<String> {
        let paths = [
            ("start_time", self.start.is_some()),
            ("end_time", self.end.is_some()),
            ("spread", self.spread.is_some()),
        ];
        paths.into_iter().filter(|(_, is_given)| *is_given).map(|(path, _)| path.to_owned()).collect()
    }

    pub(super) fn has_time_without_offset(&self) -> bool {
        [self.start, self.end].iter().any(|time| matches!(time, Some(TypedTime::Civil(_))))
    }
}
