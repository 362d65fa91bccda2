//! `raftsman cron`: previews a cron expression before it is submitted. It needs a cluster only for a calendar.

use clap::{Subcommand, ValueEnum};
use raftsman_calendar::{PreparedCron, describe, normalize_schedule, preview, weekday_note};
use raftsman_domain::{Clock, CronSchedule, DstRule, Millis, Schedule, SystemClock, Timestamp};
use raftsman_protocol::{pb, read_timestamp, timestamp};
use serde_json::{Value, json};

use super::GlobalOptions;
use super::calendar::calendars;
use super::common::failure::{CommandResult, Failure};
use super::common::output::{Format, Row, Shape, column, print_stderr, printable, warn};
use super::common::time_args::TypedTime;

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
    /// (5 fields), shortcuts such as @hourly, and intervals such as @every 90s. With --calendar, it
    /// asks the cluster and also lists the days that are left out or moved.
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
    /// Time zone of the expression (default: UTC) and of the times in other flags: an IANA name, or an offset such as GMT+8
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
    /// Business calendar whose non-working days are left out
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    calendar: Option<String>,
    /// Move each time to the Nth working day on or after its date, or on or before it if N is negative
    #[arg(long, value_name = "N", requires = "calendar", allow_negative_numbers = true)]
    shift: Option<i32>,
    /// Only times at or after this one, as with a job's --start
    #[arg(long, value_name = "TIME")]
    start: Option<TypedTime>,
    /// Only times before this one, as with a job's --end
    #[arg(long, value_name = "TIME")]
    end: Option<TypedTime>,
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
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Preview(preview) => preview.run(global).await,
        }
    }
}

impl Preview {
    async fn run(self, global: &GlobalOptions) -> CommandResult {
        if !(1..=OCCURRENCES_MAX).contains(&self.count) {
            return Err(Failure::usage(
                "--count",
                format!("is {}; must be between 1 and {OCCURRENCES_MAX}", self.count),
            ));
        }
        let period = self.period()?;
        let time_zone = self.tz.clone().unwrap_or_else(|| ZONE_DEFAULT.into());
        let schedule = CronSchedule { expression: self.expression.clone(), time_zone, dst: self.dst.into() };
        let schedule = normalize_schedule(&schedule).map_err(Failure::Usage)?;
        let prepared = PreparedCron::new(&schedule).map_err(Failure::Usage)?;
        let found = match &self.calendar {
            Some(calendar) => self.ask_cluster(global, &schedule, calendar, period).await?,
            None => self.compute(&schedule, period)?,
        };
        if matches!(global.output, Format::Table | Format::Wide) {
            print_stderr(printable(&found.description));
            weekday_note(&schedule.expression).into_iter().for_each(print_stderr);
            found.exclusions.iter().map(exclusion_text).for_each(print_stderr);
        }
        found.warnings.iter().for_each(|warning| warn(printable(warning)));
        if found.times.is_empty() && found.warnings.is_empty() {
            warn("the schedule has no occurrence in this period");
        }
        let mut exclusions = found.exclusions.iter().peekable();
        let mut rows = Vec::new();
        for (time, number) in found.times.iter().zip(1..) {
            let local = prepared.format_local(*time);
            let mut json =
                json!({ "time": time.to_string(), "local_time": local, "words": found.description });
            if self.calendar.is_some() {
                // The output is a list of times, so each time carries the exclusions that precede it.
                let date = local.split(' ').nth(1).unwrap_or_default();
                let is_due =
                    |day: &&pb::CronExclusion| day.date.as_str() <= date || number == found.times.len();
                let due = std::iter::from_fn(|| exclusions.next_if(is_due));
                json["exclusions"] = due.map(exclusion_json).collect();
            }
            rows.push(Row { id: time.to_string(), cells: vec![local, time.to_string()], json });
        }
        Ok(global.output().print(Shape::Many, &[column("LOCAL"), column("UTC")], &rows)?)
    }

    fn period(&self) -> Result<Period, Failure> {
        let resolve = |time: Option<TypedTime>, flag| {
            time.map(|time| time.resolve(flag, self.tz.as_deref())).transpose()
        };
        let after = resolve(self.after, "--after")?.unwrap_or_else(|| SystemClock.wall());
        let (start, end) = (resolve(self.start, "--start")?, resolve(self.end, "--end")?);
        if let Some((start, end)) = start.zip(end).filter(|(start, end)| end <= start) {
            return Err(Failure::usage("--end", format!("is {end}; must be later than --start, {start}")));
        }
        Ok(Period { after, start, end })
    }

    fn compute(&self, schedule: &CronSchedule, period: Period) -> Result<Occurrences, Failure> {
        let shown = preview(schedule, period.after, self.count).map_err(Failure::Usage)?;
        let mut times = shown.occurrences;
        if let Some(start) = period.start.filter(|start| *start > period.after) {
            let prepared = PreparedCron::new(schedule).map_err(Failure::Usage)?.anchored_at(period.after);
            times = prepared.next_after(start - Millis::new(1), self.count);
        }
        times.retain(|time| period.end.is_none_or(|end| *time < end));
        Ok(Occurrences {
            description: shown.description,
            times,
            exclusions: Vec::new(),
            warnings: Vec::new(),
        })
    }

    async fn ask_cluster(
        &self,
        global: &GlobalOptions,
        schedule: &CronSchedule,
        calendar: &str,
        period: Period,
    ) -> Result<Occurrences, Failure> {
        let cron = match pb::job::Schedule::from(Schedule::Cron(schedule.clone())) {
            pb::job::Schedule::Cron(cron) => {
                Some(pb::CronSchedule { calendar: calendar.into(), shift: self.shift, ..cron })
            }
            _ => None,
        };
        let request = pb::PreviewCronRequest {
            cron,
            after_time: Some(timestamp(period.after)),
            count: i32::try_from(self.count).unwrap_or(i32::MAX),
            language: String::new(),
            start_time: period.start.map(timestamp),
            end_time: period.end.map(timestamp),
        };
        let call = async |via, request| calendars(via).preview_cron(request).await;
        let response = global.connect.client().await?.read(request, call).await?;
        let times =
            response.instants.iter().filter_map(|instant| read_timestamp(instant.time?).ok()).collect();
        Ok(Occurrences {
            description: response.description,
            times,
            exclusions: response.exclusions,
            warnings: response.warnings,
        })
    }
}

/// The bounds of a preview.
#[derive(Clone, Copy)]
struct Period {
    after: Timestamp,
    start: Option<Timestamp>,
    end: Option<Timestamp>,
}

/// The result of a preview.
struct Occurrences {
    description: String,
    times: Vec<Timestamp>,
    exclusions: Vec<pb::CronExclusion>,
    warnings: Vec<String>,
}

fn exclusion_text(day: &pb::CronExclusion) -> String {
    let effect = if day.shifted_to.is_empty() {
        "left out".to_owned()
    } else {
        format!("moved to {}", day.shifted_to)
    };
    printable(&format!("{} {effect} ({})", day.date, day.reason))
}

fn exclusion_json(day: &pb::CronExclusion) -> Value {
    json!({ "date": day.date, "reason": day.reason, "shifted_to": day.shifted_to })
}
