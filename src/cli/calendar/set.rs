//! `raftsman calendar set`: creates a calendar or merges files into it.

use std::collections::BTreeSet;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use raftsman_domain::{Clock, FieldError, SystemClock};
use raftsman_import::Encoding;
use raftsman_import::holidays::{
    self, BYTES_MAX, DAYS_MAX, DateOrder, DayFile, DayType, Days, FileType, ListedDay, Options, merge,
    parse_date,
};
use raftsman_platform::input_file;
use raftsman_protocol::{Reason, pb};
use serde_json::{Value, json};

use super::super::GlobalOptions;
use super::super::common::connect::new_idempotency;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::output::{
    Column, Format, Row, Shape, column, counted, print_stderr, printable, warn,
};
use super::weekend::Weekend;
use super::{affected_jobs, calendars, day_cells, day_json, get, summary};

const STDIN: &str = "-";
/// The number of names shown for each reason why events were not converted. `-o json` has all of them.
const NAMES_SHOWN_MAX: usize = 8;
const CHANGE_COLUMNS: [Column; 5] =
    [column("CHANGE"), column("DATE"), column("DAY"), column("TYPE"), column("NAME")];

/// Create a calendar, or import holidays and make-up working days into it
///
/// A file replaces only the existing days of the same type (holiday or working day) in the years that
/// it covers, so next year's file keeps this year's days. Pass files for the same year in one command.
/// If a file is unreadable, has no dates or has doubtful ones, nothing changes. A file may have 8 MiB,
/// and a calendar 10,000 dates. See `raftsman help calendars` for the formats.
///
/// Examples:
///   raftsman calendar set office --weekend sat,sun
///   raftsman calendar set office --holidays holidays.csv --dry-run
///   raftsman calendar set cn --ics 2031.ics --workday-match 补班
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Set {
    /// Calendar to create or change
    #[arg(value_name = "NAME")]
    name: String,
    /// iCalendar file whose all-day events are holidays, or - for standard input; can be repeated
    #[arg(long, value_name = "FILE")]
    ics: Vec<String>,
    /// Text or CSV file with one holiday or range on each line, or a JSON list; can be repeated
    #[arg(long, value_name = "FILE")]
    holidays: Vec<String>,
    /// Text or CSV file with one make-up working day or range on each line, or a JSON list; can be repeated
    #[arg(long, value_name = "FILE")]
    workdays: Vec<String>,
    /// Import entries whose name contains this text, in any letter case, as make-up working days; can be repeated
    #[arg(long, value_name = "TEXT")]
    workday_match: Vec<String>,
    /// Import only the holidays whose name or category contains this text, in any letter case; can be repeated
    #[arg(long, value_name = "TEXT")]
    include: Vec<String>,
    /// Leave out the entries whose name or category contains this text, in any letter case; can be repeated
    #[arg(long, value_name = "TEXT")]
    exclude: Vec<String>,
    /// Column of a list that holds the dates, by its header or its number; if repeated, the first that is not empty counts
    #[arg(long, value_name = "COLUMN")]
    date_column: Vec<String>,
    /// Column of a list that holds the last day of each range
    #[arg(long, value_name = "COLUMN")]
    end_column: Option<String>,
    /// Column of a list that does not affect which days are off; can be repeated
    #[arg(long, value_name = "COLUMN")]
    ignore_column: Vec<String>,
    /// Import only the rows of a list that have this value, in any letter case; can be repeated
    #[arg(long, value_name = "COLUMN=VALUE", value_parser = column_and_value)]
    only_rows: Vec<(String, String)>,
    /// How to read a date such as 7/4/2031 or 10-Jul-31 in a list: dmy, mdy or ymd. Default: as the other dates of its file
    #[arg(long, value_name = "ORDER")]
    date_order: Option<DateOrder>,
    /// Days of the week without work, such as fri,sat, or none. Default: unchanged, or sat,sun in a new calendar
    #[arg(long, value_name = "DAYS")]
    weekend: Option<Weekend>,
    /// Last date for which the holidays are known; recurring events are expanded up to it. Default: the end of
    /// the last year in the files, and five years ahead for endless events
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    until: Option<Date>,
    /// Character encoding of the files, such as gbk, unless they have a byte order mark. Default: utf-8
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
    /// Remove all existing holidays and working days first; requires a file
    #[arg(long)]
    replace: bool,
    /// Import the dates as they are read, although the command doubts some of them
    #[arg(long)]
    accept_doubts: bool,
    /// Show the days that would be added, changed or removed, without changing anything
    #[arg(long)]
    dry_run: bool,
}

/// A file with its name in messages.
type NamedFile = (String, DayFile);

impl Set {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let today = today();
        let files = self.read_files(today)?;
        let client = global.connect.client().await?;
        let existing = match get(&client, &self.name).await {
            Err(error) if error.reason() == Some(Reason::CalendarNotFound) => None,
            other => Some(other?),
        };
        let old_days = existing.as_ref().map(days_of).unwrap_or_default();
        let kept = if self.replace { Days::new() } else { old_days.clone() };
        let merged = merge(&kept, &files.iter().map(|(_, file)| file).collect::<Vec<_>>());
        if merged.days.len() > DAYS_MAX {
            let problem = format!(
                "would have {} dates, and the limit is {DAYS_MAX}; pass --replace to remove the existing ones",
                merged.days.len()
            );
            return Err(Failure::usage("NAME", problem));
        }
        let wanted = self.calendar(existing.as_ref(), &files, &merged.days);
        let changes = changes(&old_days, &merged.days);
        let mut warnings = [merged.warnings, self.doubts(&files, &wanted, &changes)].concat();
        if !warnings.is_empty() && !self.accept_doubts {
            if !self.dry_run {
                let doubts =
                    String::from_iter(warnings.iter().map(|doubt| format!("\n  {}", printable(doubt))));
                return Err(Failure::Conflict(format!(
                    "nothing was imported, because of these doubts; settle them, or pass --accept-doubts{doubts}"
                )));
            }
            warnings.push(
                "the import is refused until these doubts are settled, or you pass --accept-doubts".into(),
            );
        }
        warnings.extend(coverage_warning(&files, &wanted, today));
        let request = pb::SetCalendarRequest {
            name: self.name.clone(),
            weekend: wanted.weekend.clone(),
            no_weekend: wanted.weekend.is_empty(),
            days: wanted.days.clone(),
            covered_until: wanted.covered_until.clone(),
            // The merge is based on this revision, so a concurrent change must not be overwritten.
            expected_revision: Some(existing.as_ref().map_or(0, |old| old.revision)),
            ..Default::default()
        };
        if existing.is_some() {
            warnings.extend(affected_jobs::warnings(&client, &request).await?);
        }
        files.iter().for_each(print_file);
        warnings.iter().for_each(|warning| warn(printable(warning)));

        let mut changed = !changes.is_empty()
            || existing
                .as_ref()
                .is_none_or(|old| old.weekend != wanted.weekend || old.covered_until != wanted.covered_until);
        if !self.dry_run {
            let request = pb::SetCalendarRequest { idempotency: new_idempotency(), ..request };
            let call = async |via, request| calendars(via).set_calendar(request).await;
            changed = client.call(request, call).await?.changed;
        }
        let outcome = Outcome { existing, wanted, changes, changed, warnings };
        self.print(global, &files, &outcome)
    }

    /// Reads all files, and reports the errors of all of them together.
    fn read_files(&self, today: Date) -> Result<Vec<NamedFile>, Failure> {
        let flags = [
            ("--ics", FileType::Ics, &self.ics),
            ("--holidays", FileType::List(DayType::Holiday), &self.holidays),
            ("--workdays", FileType::List(DayType::Workday), &self.workdays),
        ];
        let filters = [
            ("--workday-match", &self.workday_match),
            ("--include", &self.include),
            ("--exclude", &self.exclude),
        ];
        if flags.iter().all(|(_, _, paths)| paths.is_empty()) {
            let problem = "needs a file; pass --ics, --holidays or --workdays";
            if self.replace {
                return Err(Failure::usage("--replace", problem));
            }
            if let Some((flag, _)) = filters.into_iter().find(|(_, texts)| !texts.is_empty()) {
                return Err(Failure::usage(flag, problem));
            }
        }
        if let Some((flag, _)) =
            filters.into_iter().find(|(_, texts)| texts.iter().any(|text| text.trim().is_empty()))
        {
            return Err(Failure::usage(flag, "is empty, so it would match every entry"));
        }
        let options = Options {
            workday_matches: self.workday_match.clone(),
            includes: self.include.clone(),
            excludes: self.exclude.clone(),
            date_columns: self.date_column.clone(),
            end_column: self.end_column.clone(),
            ignored_columns: self.ignore_column.clone(),
            only_rows: self.only_rows.clone(),
            date_order: self.date_order,
            until: self.until,
            today,
            encoding: self.encoding,
        };
        let (mut files, mut invalid) = (Vec::new(), Vec::new());
        for (flag, file_type, paths) in flags {
            for path in paths {
                let name = if path == STDIN { "stdin" } else { path.as_str() };
                match read_bytes(path).and_then(|bytes| holidays::read(&bytes, file_type, &options)) {
                    Ok(file) => files.push((name.to_owned(), file)),
                    Err(problem) => {
                        invalid.push(FieldError::new(flag, printable(&format!("{name}: {problem}"))))
                    }
                }
            }
        }
        if invalid.is_empty() { Ok(files) } else { Err(Failure::Usage(invalid)) }
    }

    /// Builds the calendar that the command asks for.
    fn calendar(&self, existing: Option<&pb::Calendar>, files: &[NamedFile], days: &Days) -> pb::Calendar {
        let kept = existing.filter(|_| !self.replace).and_then(|old| old.covered_until.parse::<Date>().ok());
        let known = files.iter().filter_map(|(_, file)| file.covered_until).chain(kept).max();
        let last_year = days.keys().next_back().map(|date| date.last_of_year());
        let covered_until = self.until.or(known).or(last_year);
        let days: Vec<pb::CalendarDay> = days.iter().map(|(date, day)| to_pb(*date, day)).collect();
        let count = |working| u32::try_from(days.iter().filter(|day| day.working == working).count());
        pb::Calendar {
            name: self.name.clone(),
            weekend: self.weekend.clone().or_else(|| existing.map(Weekend::of)).unwrap_or_default().0,
            covered_until: covered_until.map(|date| date.to_string()).unwrap_or_default(),
            holidays: count(false).unwrap_or(u32::MAX),
            workdays: count(true).unwrap_or(u32::MAX),
            days,
            ..pb::Calendar::default()
        }
    }

    /// Returns the reasons to think that the import gets a date wrong.
    fn doubts(&self, files: &[NamedFile], wanted: &pb::Calendar, changes: &[Change]) -> Vec<String> {
        let mut doubts = Vec::new();
        for (name, file) in files {
            doubts.extend(file.warnings.iter().map(|warning| format!("{name}: {warning}")));
        }
        if !self.workday_match.is_empty() && !files.iter().any(|(_, file)| file.has_match) {
            doubts
                .push("--workday-match matches no entry; check its spelling and the files' encoding".into());
        }
        for (flag, texts) in [("--include", &self.include), ("--exclude", &self.exclude)] {
            let unused = texts
                .iter()
                .filter(|text| !files.iter().any(|(_, file)| file.matched_filters.contains(*text)));
            doubts.extend(unused.map(|text| {
                format!("{flag} {text:?} matches no holiday or working day; check its spelling")
            }));
        }
        let is_weekday = |day: &pb::CalendarDay| {
            let weekday = day.date.parse::<Date>().map(|date| date.weekday().to_monday_one_offset());
            weekday.is_ok_and(|weekday| !wanted.weekend.contains(&weekday.into()))
        };
        let is_suspect =
            |change: &&Change| change.action != REMOVED && change.day.working && is_weekday(&change.day);
        if let Some(change) = changes.iter().find(is_suspect).filter(|_| !self.workday_match.is_empty()) {
            doubts.push(format!(
                "{} ({}) becomes a make-up working day although it is not on the weekend; check --workday-match",
                change.day.date, change.day.name
            ));
        }
        let removed: Vec<&Change> = changes.iter().filter(|change| change.action == REMOVED).collect();
        if let Some(first) = removed.first().filter(|_| !self.replace) {
            doubts.push(format!(
                "the import removes {}, starting with {}, because a file replaces the years that it covers; to \
                 combine files for one year, pass them in one command",
                counted(removed.len(), "existing day", "existing days"),
                first.day.date
            ));
        }
        doubts
    }

    fn print(&self, global: &GlobalOptions, files: &[NamedFile], outcome: &Outcome) -> CommandResult {
        let Outcome { existing, wanted, changes, changed, warnings } = outcome;
        let verb = match (existing, changed, self.dry_run) {
            (_, false, _) => "no change to",
            (None, _, true) => "would create",
            (None, _, false) => "created",
            (Some(_), _, true) => "would update",
            (Some(_), _, false) => "updated",
        };
        if matches!(global.output, Format::Table | Format::Wide) {
            if self.dry_run && !changes.is_empty() {
                let rows: Vec<Row> = changes.iter().map(Change::row).collect();
                global.output().print(Shape::Many, &CHANGE_COLUMNS, &rows)?;
            }
            if let Some(old) = existing.as_ref().filter(|_| *changed) {
                print_stderr(format_args!("before: {}", summary(old)));
            }
            print_stderr(format_args!("{verb} calendar {}: {}", self.name, summary(wanted)));
            return Ok(());
        }
        let file_json = |(name, file): &NamedFile| {
            json!({
                "file": name, "holidays": file.count(DayType::Holiday), "workdays": file.count(DayType::Workday),
                "notes": file.notes, "not_converted": file.left_out,
            })
        };
        let json = json!({
            "name": self.name, "dry_run": self.dry_run, "created": existing.is_none(), "changed": changed,
            "weekend": wanted.weekend, "holidays": wanted.holidays, "workdays": wanted.workdays,
            "covered_until": wanted.covered_until, "warnings": warnings,
            "changes": changes.iter().map(|change| change.row().json).collect::<Value>(),
            "files": files.iter().map(file_json).collect::<Value>(),
        });
        Ok(global.output().print(
            Shape::One,
            &[],
            &[Row { id: self.name.clone(), cells: Vec::new(), json }],
        )?)
    }
}

fn coverage_warning(files: &[NamedFile], wanted: &pb::Calendar, today: Date) -> Option<String> {
    let covered_until = wanted.covered_until.parse::<Date>().ok()?;
    if covered_until < today {
        return Some(format!("the calendar is covered only until {covered_until}; import the current year"));
    }
    let holidays = wanted.days.iter().filter(|day| !day.working);
    let years: BTreeSet<i16> =
        holidays.filter_map(|day| Some(day.date.parse::<Date>().ok()?.year())).collect();
    if years.is_empty() || files.is_empty() {
        return None;
    }
    let gap = (today.year()..=covered_until.year()).find(|year| !years.contains(year))?;
    Some(format!("the calendar has no holidays in {gap}; only its weekend applies in that year"))
}

/// What the command did, or would do in a dry run.
struct Outcome {
    existing: Option<pb::Calendar>,
    wanted: pb::Calendar,
    changes: Vec<Change>,
    changed: bool,
    warnings: Vec<String>,
}

const REMOVED: &str = "removed";

/// A date that is added, changed or removed.
struct Change {
    action: &'static str,
    day: pb::CalendarDay,
}

impl Change {
    fn row(&self) -> Row {
        let mut json = day_json(&self.day);
        json["change"] = self.action.into();
        Row {
            id: self.day.date.clone(),
            cells: [vec![self.action.to_owned()], day_cells(&self.day)].concat(),
            json,
        }
    }
}

fn changes(old: &Days, new: &Days) -> Vec<Change> {
    let dates: BTreeSet<&Date> = old.keys().chain(new.keys()).collect();
    let change = |date: &Date| {
        let (action, day) = match (old.get(date), new.get(date)) {
            (None, Some(day)) => ("added", day),
            (Some(day), None) => (REMOVED, day),
            (Some(before), Some(day)) if before != day => ("changed", day),
            _ => return None,
        };
        Some(Change { action, day: to_pb(*date, day) })
    };
    dates.into_iter().filter_map(change).collect()
}

fn print_file((name, file): &NamedFile) {
    let print = |text: String| print_stderr(printable(&format!("{name}: {text}")));
    print(format!(
        "{}, {}",
        counted(file.count(DayType::Holiday), "holiday", "holidays"),
        counted(file.count(DayType::Workday), "make-up working day", "make-up working days")
    ));
    file.notes.iter().cloned().for_each(print);
    for (reason, names) in &file.left_out {
        let distinct: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        let shown: Vec<&str> = distinct.iter().copied().take(NAMES_SHOWN_MAX).collect();
        let more = if distinct.len() > shown.len() { " and more; -o json lists all" } else { "" };
        let count = counted(names.len(), "entry", "entries");
        print(format!("{count} not converted ({reason}): {}{more}", shown.join(", ")));
    }
}

fn column_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (column, value) = text.split_once('=').ok_or("expected COLUMN=VALUE, such as status=confirmed")?;
    Ok((column.to_owned(), value.trim().to_owned()))
}

fn read_bytes(path: &str) -> Result<Vec<u8>, String> {
    if ["http://", "https://", "webcal://"].iter().any(|scheme| path.starts_with(scheme)) {
        return Err("is a URL; download the file first, or pipe it in and pass -".into());
    }
    input_file::read_argument(path, BYTES_MAX).map_err(|error| error.to_string())
}

fn days_of(calendar: &pb::Calendar) -> Days {
    let entry = |day: &pb::CalendarDay| {
        let day_type = if day.working { DayType::Workday } else { DayType::Holiday };
        Some((day.date.parse().ok()?, ListedDay { day_type, name: day.name.as_str().into() }))
    };
    calendar.days.iter().filter_map(entry).collect()
}

fn to_pb(date: Date, day: &ListedDay) -> pb::CalendarDay {
    pb::CalendarDay {
        date: date.to_string(),
        working: day.day_type == DayType::Workday,
        name: day.name.to_string(),
    }
}

/// Returns the current date in UTC.
fn today() -> Date {
    let now = SystemClock.wall().to_string().parse().unwrap_or(jiff::Timestamp::UNIX_EPOCH);
    TimeZone::UTC.to_datetime(now).date()
}
