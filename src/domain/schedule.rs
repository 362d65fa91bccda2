//! Job schedules: immediate, at a fixed time, by cron expression, or at a fixed interval.

use serde::{Deserialize, Serialize};

use super::{JobId, JobType, Millis, Timestamp};

/// The schedule of a job, with one variant for each of LTS's job types. Variants are stored by position, so
/// only append new ones.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Schedule {
    RealTime,
    TriggerTime(Timestamp),
    Cron(CronSchedule),
    Repeat(RepeatSchedule),
}

impl Schedule {
    pub fn job_type(&self) -> JobType {
        match self {
            Schedule::RealTime => JobType::RealTime,
            Schedule::TriggerTime(_) => JobType::TriggerTime,
            Schedule::Cron(_) => JobType::Cron,
            Schedule::Repeat(_) => JobType::Repeat,
        }
    }
}

/// A cron expression and its time zone. Only the `calendar` module parses them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CronSchedule {
    /// A Quartz expression (6 or 7 fields), a Vixie expression (5 fields), a shorthand such as `@hourly`, or
    /// `@every 90s`.
    pub expression: String,
    /// An IANA time zone such as `Asia/Shanghai`. The default is `UTC`.
    pub time_zone: String,
    pub dst: DstRule,
}

/// How a cron job treats local times that a daylight saving time change skips (a gap) or repeats (an
/// overlap). Variants are stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DstRule {
    /// The default. An expression that matches all 24 hours follows elapsed time through gaps and overlaps,
    /// regardless of its minutes. Any other expression behaves as with `ShiftFirst`, so a daily job runs once
    /// every day.
    #[default]
    Auto,
    /// Skips a time in a gap and uses the second occurrence in an overlap. This is LTS's behaviour.
    SkipSecond,
    /// Skips a time in a gap and uses the first occurrence in an overlap.
    SkipFirst,
    /// Delays a time in a gap by the length of the gap and uses the first occurrence in an overlap.
    ShiftFirst,
    /// Delays a time in a gap by the length of the gap and uses both occurrences in an overlap.
    ShiftBoth,
}

/// A fixed-rate schedule: the job is due at `first` and at every multiple of `interval` after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RepeatSchedule {
    /// The time between occurrences, at least 1 ms.
    pub interval: Millis,
    /// The total number of occurrences. `None` repeats indefinitely (LTS: -1).
    pub count: Option<u64>,
    /// The first scheduled time. `None` uses the time of the submit.
    pub first: Option<Timestamp>,
}

/// How to treat occurrences that are more than the job's `misfire_after` late. Variants are stored by
/// position, so only append new ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MisfirePolicy {
    /// Runs the last missed occurrence and skips the earlier ones. This is the default.
    #[default]
    RunOnceLate,
    /// Skips all missed occurrences.
    Skip,
    /// Runs the last `n` missed occurrences and skips the earlier ones. `n` is between 1 and 1,000.
    CatchUp(u32),
}

/// Connects a backfill with the periodic job whose scheduled times it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BackfillOrigin {
    pub job: JobId,
    /// Whether the backfill must not repeat a time that another run or backfill has taken.
    pub missing_only: bool,
}
