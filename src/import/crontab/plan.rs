//! Plans a crontab import: converts each line, or records why it is skipped.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{DstRule, Millis, MisfirePolicy, Schedule, Timestamp};
use raftsman_protocol::{duration, pb};

use super::describe::describe;
use super::line::{self, JobLine, Line};
use super::schedule::{expression, hourly_intervals};
use super::script::{Variables, script};
use super::task_id::{hash, task_id, without_schedule};
use super::{Crontab, Dialect};
use crate::{CronZone, Disposition, Entry, ImportedJob, Note, Plan, Reason, Topic, cron, description};

/// The largest `RANDOM_DELAY` that is a valid spread for every line, including one that runs each minute.
const RANDOM_DELAY_MINUTES_MAX: u64 = 60;
/// The start deadline of a line that does not run more often.
const START_DEADLINE_MINUTES: usize = 10;

/// The import settings that a crontab does not contain.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cron whose reading of the lines is kept.
    pub dialect: Dialect,
    /// The node group for lines that name no user.
    pub node_group: String,
    /// For each user, the node group whose TaskTrackers run as that user. The lines of other users are skipped.
    pub user_groups: BTreeMap<String, String>,
    /// The job kind for generated scripts.
    pub kind: String,
    /// The time zone of the host, for lines without `CRON_TZ`, and the DST rule.
    pub zone: CronZone,
    /// How long a run waits for a TaskTracker. Without a limit, an outage would end with a burst of overlapping runs.
    /// The default depends on the line's schedule.
    pub start_deadline: Option<Millis>,
    /// Whether jobs report their output, as cron mails it.
    pub report_output: bool,
    /// Whether a success closes a job's earlier failures.
    pub closes_failures_on_success: bool,
    /// Whether a job's description names the program of its line, besides the comment.
    pub describe: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            dialect: Dialect::Cronie,
            node_group: "default".into(),
            user_groups: BTreeMap::new(),
            kind: "sh".into(),
            zone: CronZone { name: None, dst: DstRule::Auto },
            start_deadline: None,
            report_output: true,
            closes_failures_on_success: true,
            describe: true,
        }
    }
}

/// Returns whether any line depends on the time zone of the host.
pub fn needs_zone(files: &[Crontab]) -> bool {
    files.iter().any(|file| {
        let mut has_zone = false;
        file.text.lines().any(|text| match line::parse(text, &file.table) {
            Ok(Line::Variable { name: "CRON_TZ", value }) => {
                has_zone = !value.is_empty();
                false
            }
            Ok(Line::Job(_)) => !has_zone,
            Ok(_) | Err(_) => false,
        })
    })
}

/// Plans the import of all lines as of `now`.
pub fn plan(files: &[Crontab], options: &Options, now: Timestamp) -> Plan {
    let mut entries = Vec::new();
    for_each_entry(files, options, now, |entry| entries.push(entry));
    Plan { entries }
}

/// Calls `emit` for each line that schedules a command or is invalid.
pub(super) fn for_each_entry(
    files: &[Crontab],
    options: &Options,
    now: Timestamp,
    mut emit: impl FnMut(Entry),
) {
    let mut planner = Planner { options, now, occurrences: BTreeMap::new() };
    for file in files {
        let (mut variables, mut comments) = (Variables::new(), Vec::new());
        for (text, row) in file.text.lines().zip(1..) {
            match line::parse(text, &file.table) {
                Ok(Line::Comment(comment)) if !line::is_boilerplate(comment) => {
                    comments.extend(Some(comment).filter(|comment| comment.contains(char::is_alphanumeric)));
                    continue;
                }
                // Cron does not let a crontab change LOGNAME.
                Ok(Line::Blank | Line::Comment(_) | Line::Variable { name: "LOGNAME", .. }) => {}
                Ok(Line::Variable { name, value }) => {
                    let is_debian = options.dialect == Dialect::Debian;
                    variables.insert(name, if is_debian { line::debian_value(value) } else { value });
                }
                Ok(Line::Job(line)) => {
                    let source = Source { line, variables: &variables, comments: &comments };
                    emit(planner.entry(file, row, &source));
                }
                Err(problem) => {
                    emit(unnamed_entry(
                        file,
                        row,
                        Disposition::Skipped(Note::new(Reason::RowUnreadable, problem)),
                    ));
                }
            }
            comments.clear();
        }
    }
}

fn unnamed_entry(file: &Crontab, row: usize, disposition: Disposition) -> Entry {
    Entry {
        file: Arc::clone(&file.name),
        row,
        table: file.name.to_string(),
        task_id: String::new(),
        node_group: String::new(),
        job_id: format!("{}:{row}", file.name),
        disposition,
        notes: Vec::new(),
    }
}

/// Returns whether a zone is an offset other than zero. Cron follows POSIX, where `UTC+3` is three hours behind UTC.
fn is_offset(zone: &str) -> bool {
    !zone.contains('/') && zone.contains(['+', '-']) && zone.contains(|c: char| matches!(c, '1'..='9'))
}

/// A run of a frequent line expires a second before the next one is due. A line with any longer interval keeps the whole
/// deadline, because no other run may soon replace a skipped one. The cluster skips its waiting run once another is due.
fn default_start_deadline(expression: &str) -> Millis {
    let intervals = hourly_intervals(expression).unwrap_or_default();
    let seconds = match intervals.iter().min() {
        Some(shortest) if intervals.iter().all(|minutes| *minutes < START_DEADLINE_MINUTES) => {
            shortest * 60 - 1
        }
        Some(_) | None => START_DEADLINE_MINUTES * 60,
    };
    Millis::from_secs(seconds as u64)
}

/// A line with what stands above it.
struct Source<'a> {
    line: JobLine<'a>,
    variables: &'a Variables<'a>,
    comments: &'a [&'a str],
}

impl Source<'_> {
    /// Returns the value of a variable unless it is empty.
    fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).copied().filter(|value| !value.is_empty())
    }
}

struct Planner<'a> {
    options: &'a Options,
    now: Timestamp,
    /// How many lines had each task id so far. Cron runs each of several identical lines.
    occurrences: BTreeMap<String, usize>,
}

impl Planner<'_> {
    fn entry(&mut self, file: &Crontab, row: usize, source: &Source<'_>) -> Entry {
        let mut task_id = task_id(&source.line);
        let count = self.occurrences.entry(task_id.clone()).or_default();
        *count += 1;
        if *count > 1 {
            task_id = format!("{task_id}-{count}");
        }
        let mut notes = Vec::new();
        let disposition = match self.job(source, &task_id, &mut notes) {
            Ok(imported) => Disposition::Import(Box::new(imported)),
            Err(note) => {
                notes.clear();
                Disposition::Skipped(note)
            }
        };
        let node_group = self.node_group(source.line.user).unwrap_or_default();
        Entry { task_id, node_group, notes, ..unnamed_entry(file, row, disposition) }
    }

    fn node_group(&self, user: Option<&str>) -> Result<String, Note> {
        let Some(user) = user else { return Ok(self.options.node_group.clone()) };
        self.options.user_groups.get(user).cloned().ok_or_else(|| {
            let message = format!(
                "the line runs as the user {user}, but a script runs as its TaskTracker's user; start a TaskTracker as \
                 {user} and pass --node-group {user}=GROUP"
            );
            Note::new(Reason::NoCounterpart, message)
        })
    }

    fn job(&self, source: &Source<'_>, task_id: &str, notes: &mut Vec<Note>) -> Result<ImportedJob, Note> {
        let expression = expression(&source.line.schedule, hash(&source.line), notes)?;
        let own_zone = self.cronie_setting(source, "CRON_TZ");
        let Some(zone) = own_zone.or(self.options.zone.name.as_deref()) else {
            return Err(Note::new(Reason::CronInvalid, "the time zone is unknown; pass --time-zone"));
        };
        if own_zone.is_some_and(is_offset) {
            let message = format!(
                "CRON_TZ {zone} is an offset, which cron reads with the opposite of the usual sign; write an IANA name \
                 such as Europe/Berlin"
            );
            return Err(Note::new(Reason::CronInvalid, message));
        }
        let start_deadline =
            self.options.start_deadline.unwrap_or_else(|| default_start_deadline(&expression));
        let schedule =
            cron(expression, &CronZone { name: Some(zone.into()), dst: self.options.zone.dst }, self.now)?;
        let node_group = self.node_group(source.line.user)?;
        let script = script(source.line.command, source.variables, self.options.dialect, notes)?;
        self.note_differences(source, zone, notes);
        let content = format!("{:?}", (&node_group, task_id, &schedule.time_zone, &script.text));
        let label = if self.options.describe {
            describe(source.comments, source.line.command)
        } else {
            source.comments.join(" ")
        };
        let job = pb::Job {
            task_id: task_id.to_owned(),
            node_group,
            kind: self.options.kind.clone(),
            content_type: "text/plain".into(),
            payload: script.text.into(),
            secret_params: script.secrets,
            secret_payload: script.has_credential.then_some(true),
            description: description(&label),
            schedule: Some(Schedule::Cron(schedule).into()),
            // Cron neither waits for the previous run nor makes up for missed ones.
            rely_on_previous_cycle: Some(false),
            misfire: Some(MisfirePolicy::Skip.into()),
            start_deadline: Some(duration(start_deadline)),
            spread: self.spread(source).map(duration),
            close_failures: self
                .options
                .closes_failures_on_success
                .then_some(pb::CloseFailures::OnSuccess.into()),
            notify: self.reports_output(source).then(|| pb::NotifyPolicy {
                report_on: Some(pb::ReportOn::Output.into()),
                ..pb::NotifyPolicy::default()
            }),
            ..pb::Job::default()
        };
        let imported = ImportedJob::validated(job, "crontab", &content, self.now)?;
        Ok(ImportedJob { line: Some(without_schedule(&source.line)), ..imported })
    }

    /// Cron mails the output of a line unless `MAILTO` is set and empty.
    fn reports_output(&self, source: &Source<'_>) -> bool {
        self.options.report_output && source.variables.get("MAILTO").is_none_or(|address| !address.is_empty())
    }

    /// Returns a variable that configures cronie, and that Debian's cron only passes to the command.
    fn cronie_setting<'s>(&self, source: &'s Source<'_>, name: &str) -> Option<&'s str> {
        if self.options.dialect == Dialect::Cronie { source.variable(name) } else { None }
    }

    /// Returns the spread that replaces `RANDOM_DELAY`.
    fn spread(&self, source: &Source<'_>) -> Option<Millis> {
        let minutes: u64 = self.cronie_setting(source, "RANDOM_DELAY")?.parse().ok()?;
        let is_carried = (1..=RANDOM_DELAY_MINUTES_MAX).contains(&minutes);
        is_carried.then(|| Millis::from_secs(minutes * 60))
    }

    /// Adds a note for each variable whose effect is lost or is easily misunderstood.
    fn note_differences(&self, source: &Source<'_>, zone: &str, notes: &mut Vec<Note>) {
        if let Some(address) = source.variable("MAILTO") {
            let message = if self.options.report_output {
                format!(
                    "MAILTO {address}: output goes to the targets that ask for reports; add one with `raftsman alarm \
                     set-target cron --type mail --to ADDRESS --reports`"
                )
            } else {
                format!(
                    "MAILTO {address}: output is kept with the run, and failures raise alarms; omit --no-report-output to send it"
                )
            };
            let note = Note::new(Reason::NotCarried, message);
            notes.push(if self.options.report_output { note.about(Topic::ReportedOutput) } else { note });
        }
        let mut note = |reason: Reason, message: String| notes.push(Note::new(reason, message));
        if let Some(minutes) = source.variable("RANDOM_DELAY").filter(|minutes| *minutes != "0")
            && self.spread(source).is_none()
        {
            note(Reason::NotCarried, format!("RANDOM_DELAY {minutes}: the job starts without a delay"));
        }
        if let Some(other) = source.variable("TZ").filter(|other| *other != zone) {
            note(
                Reason::CronAsItRan,
                format!("TZ {other} applies only to the command; the schedule uses {zone}"),
            );
        }
        if self.options.zone.name.as_deref().is_some_and(|host| host != zone) {
            let message = format!(
                "the schedule uses CRON_TZ {zone}, as in cronie; Debian's cron ignores that variable, and so does --dialect debian"
            );
            note(Reason::CronAsItRan, message);
        }
        if let Some(ignored) = source.variable("CRON_TZ").filter(|ignored| *ignored != zone) {
            note(
                Reason::CronAsItRan,
                format!("Debian's cron ignores CRON_TZ {ignored}; the schedule uses {zone}"),
            );
        }
        if source.variable("PATH").is_some_and(|path| path.contains('$')) {
            note(Reason::CronAsItRan, "PATH contains a $, which stays unexpanded, as in cron".into());
        }
    }
}
