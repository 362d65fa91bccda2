//! `raftsman cron`: previews a cron expression before it is submitted. It needs no cluster.

use clap::{Subcommand, ValueEnum};
use serde_json::json;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::output::{Format, Row, Shape, column, print_stderr};
use super::common::time_args::TypedTime;
use crate::calendar::{describe, normalize_schedule, preview, weekday_note};
use crate::domain::{Clock, CronSchedule, DstRule, SystemClock};

/// The same limit as in `CalendarService`.
const OCCURRENCES_MAX: usize = 1_000;
/// The time zone of an expression when `--tz` is not given.
pub(super) const ZONE_DEFAULT: &str = "UTC";

/// Preview cron expressions
#[derive(Debug, clap::Args)]
pub(super) struct CronCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Describe a cron expression and show its next scheduled times
    ///
    /// Accepts Quartz syntax (6 or 7 fields, with `?` in one of the two day fields), Vixie syntax
    /// (5 fields), shortcuts such as @hourly, and intervals such as @every 90s.
    ///
    /// Examples:
    ///   raftsman cron preview '0 15 10 ? * MON-FRI' --tz America/New_York
    ///   raftsman cron preview '*/5 * * * *' -n 3
    ///   raftsman cron preview '30 2 * * *' --tz Europe/Berlin --after 2031-03-29T00:00:00Z
    #[command(verbatim_doc_comment)]
    Preview(Preview),
}

#[derive(Debug, clap::Args)]
struct Preview {
    /// Cron expression, in quotes
    #[arg(value_name = "EXPR")]
    expression: String,
    /// Time zone of the expression (default: UTC) and of --after: an IANA name, or an offset such as GMT+8
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
    /// How to handle local times that a daylight saving change skips or repeats
    #[arg(long, value_enum, ignore_case = true, default_value_t)]
    dst: Dst,
    /// Number of scheduled times to show, from 1 to 1000
    #[arg(short = 'n', long, default_value_t = 10, value_name = "COUNT")]
    count: usize,
    /// Only times after this one, such as 2031-04-05T06:07:08Z. Default: now
    #[arg(long, value_name = "TIME")]
    after: Option<TypedTime>,
}

/// The command-line form of `DstRule`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Dst {
    /// Daily schedules run once every day; schedules that fire throughout the hour run in both passes of a
    /// repeated hour
    #[default]
    Auto,
    /// Skip nonexistent times; run repeated times on their second occurrence (as LTS does)
    #[value(alias = "skip_second")]
    SkipSecond,
    /// Skip nonexistent times; run repeated times on their first occurrence
    #[value(alias = "skip_first")]
    SkipFirst,
    /// Shift nonexistent times forward; run repeated times on their first occurrence
    #[value(alias = "shift_first")]
    ShiftFirst,
    /// Shift nonexistent times forward; run repeated times on both occurrences
    #[value(alias = "shift_both")]
    ShiftBoth,
}

impl From<Dst> for DstRule {
    fn from(dst: Dst) -> DstRule {
        match dst {
            Dst::Auto => DstRule::Auto,
            Dst::SkipSecond => DstRule::SkipSecond,
            Dst::SkipFirst => DstRule::SkipFirst,
            Dst::ShiftFirst => DstRule::ShiftFirst,
            Dst::ShiftBoth => DstRule::ShiftBoth,
        }
    }
}

/// Prints an accepted schedule in words on stderr, so that a user of another cron dialect sees how it was read.
pub(super) fn explain(expression: &str, time_zone: &str) {
    let (expression, time_zone) = (expression.into(), time_zone.into());
    if let Ok(schedule) = normalize_schedule(&CronSchedule { expression, time_zone, dst: DstRule::Auto }) {
        print_stderr(format_args!("schedule: {}", describe(&schedule)));
        weekday_note(&schedule.expression).into_iter().for_each(print_stderr);
    }
}

impl CronCommand {
    pub(super) fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Preview(preview) => preview.run(global),
        }
    }
}

impl Preview {
    fn run(self, global: &GlobalOptions) -> CommandResult {
        if !(1..=OCCURRENCES_MAX).contains(&self.count) {
            return Err(Failure::usage(
                "--count",
                format!("is {}; must be between 1 and {OCCURRENCES_MAX}", self.count),
            ));
        }
        let after = self.after.map(|after| after.resolve("--after", self.tz.as_deref())).transpose()?;
        let after = after.unwrap_or_else(|| SystemClock.wall());
        let time_zone = self.tz.unwrap_or_else(|| ZONE_DEFAULT.into());
        let schedule = CronSchedule { expression: self.expression, time_zone, dst: self.dst.into() };
        let schedule = normalize_schedule(&schedule).map_err(Failure::Usage)?;
        let shown = preview(&schedule, after, self.count).map_err(Failure::Usage)?;
        if matches!(global.output, Format::Table | Format::Wide) {
            print_stderr(&shown.description);
            weekday_note(&schedule.expression).into_iter().for_each(print_stderr);
        }
        let rows: Vec<Row> = shown
            .occurrences
            .iter()
            .zip(&shown.local)
            .map(|(time, local)| Row {
                id: time.to_string(),
                cells: vec![local.clone(), time.to_string()],
                json: json!({ "time": time.to_string(), "local_time": local, "words": shown.description }),
            })
            .collect();
        Ok(global.output().print(Shape::Many, &[column("LOCAL"), column("UTC")], &rows)?)
    }
}
