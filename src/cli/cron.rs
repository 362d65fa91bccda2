//! `raftsman cron`: what an expression means, before it is submitted. Works without a cluster.

use clap::{Subcommand, ValueEnum};
use serde_json::json;

use super::Global;
use super::failure::{Failure, Outcome};
use super::output::{Format, Row, Shape, column, say};
use super::span::TypedTime;
use crate::calendar::{describe, preview, typed, weekday_note};
use crate::domain::{Clock, CronSchedule, DstRule, SystemClock};

/// As many instants as `CalendarService` gives.
const INSTANTS_MAX: usize = 1_000;
/// The zone of an expression without `--tz`.
pub(super) const ZONE_DEFAULT: &str = "UTC";

/// Understand cron expressions
#[derive(Debug, clap::Args)]
pub(super) struct CronCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the next instants of an expression, and the expression in words
    ///
    /// Quartz (6 or 7 fields, one of the two day fields is `?`), Vixie (5 fields), @hourly and its
    /// like, or @every 90s.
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
    /// The expression, in quotes
    #[arg(value_name = "EXPR")]
    expression: String,
    /// The zone of the expression (default: UTC) and of --after: an IANA name, or an offset such as GMT+8
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
    /// What happens to wall times that a change of the clocks skips or repeats
    #[arg(long, value_enum, ignore_case = true, default_value_t)]
    dst: Dst,
    /// How many instants: 1 to 1000
    #[arg(short = 'n', long, default_value_t = 10, value_name = "COUNT")]
    count: usize,
    /// Only instants after this one, such as 2031-04-05T06:07:08Z; else after now
    #[arg(long, value_name = "TIME")]
    after: Option<TypedTime>,
}

/// The DST rules as the command line writes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Dst {
    /// A daily time runs once every day; a pattern through the hour ticks through both
    #[default]
    Auto,
    /// Skipped in the gap; the second one in the overlap (LTS)
    #[value(alias = "skip_second")]
    SkipSecond,
    /// Skipped in the gap; the first one in the overlap
    #[value(alias = "skip_first")]
    SkipFirst,
    /// Shifted in the gap; the first one in the overlap
    #[value(alias = "shift_first")]
    ShiftFirst,
    /// Shifted in the gap; both in the overlap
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
    if let Ok(schedule) = typed(&CronSchedule { expression, time_zone, dst: DstRule::Auto }) {
        say(format_args!("schedule: {}", describe(&schedule)));
        weekday_note(&schedule.expression).into_iter().for_each(say);
    }
}

impl CronCommand {
    pub(super) fn run(self, global: &Global) -> Outcome {
        match self.verb {
            Verb::Preview(preview) => preview.run(global),
        }
    }
}

impl Preview {
    fn run(self, global: &Global) -> Outcome {
        if !(1..=INSTANTS_MAX).contains(&self.count) {
            return Err(Failure::usage("--count", format!("is {}; 1 to {INSTANTS_MAX}", self.count)));
        }
        let after = self.after.map(|after| after.resolve("--after", self.tz.as_deref())).transpose()?;
        let after = after.unwrap_or_else(|| SystemClock.wall());
        let time_zone = self.tz.unwrap_or_else(|| ZONE_DEFAULT.into());
        let schedule = CronSchedule { expression: self.expression, time_zone, dst: self.dst.into() };
        let schedule = typed(&schedule).map_err(Failure::Usage)?;
        let shown = preview(&schedule, after, self.count).map_err(Failure::Usage)?;
        if matches!(global.output, Format::Table | Format::Wide) {
            say(&shown.words);
            weekday_note(&schedule.expression).into_iter().for_each(say);
        }
        let rows: Vec<Row> = shown
            .instants
            .iter()
            .zip(&shown.local)
            .map(|(instant, local)| Row {
                id: instant.to_string(),
                cells: vec![local.clone(), instant.to_string()],
                json: json!({ "time": instant.to_string(), "local_time": local, "words": shown.words }),
            })
            .collect();
        Ok(global.output().print(Shape::Many, &[column("LOCAL"), column("UTC")], &rows)?)
    }
}
