//! Plans a Dkron import: converts each job, or records why it is skipped.
//!
//! A job is skipped if it depends on an unsupported feature, such as running on all nodes at once. A
//! nonessential setting, such as email notification, is dropped and reported with its name and value.

use std::sync::Arc;

use super::job::{FileJobs, Job};
use super::schedule::{self, DkronSchedule};
use super::script::{self, Script};
use crate::domain::{Backoff, DstRule, Millis, RepeatSchedule, RetryPolicy, Schedule, Timestamp, limits};
use crate::import::{
    CronZone, Details, Disposition, Entry, ImportedJob, Note, Plan, Reason, RepeatGrid, cron,
};
use crate::protocol::{JSON, duration, pb};

/// The import settings that a Dkron export does not contain.
#[derive(Clone, Debug)]
pub struct Options {
    pub node_group: String,
    /// The tag whose value is the node group, for jobs that have this tag.
    pub group_tag: Option<String>,
    /// The job kind for generated scripts.
    pub kind: String,
    /// Whether to import jobs that ran on several nodes at once. Each run then uses one TaskTracker.
    pub check_single_node: bool,
    /// The time zone of the Dkron servers, for schedules that specify none, and the DST rule.
    pub zone: CronZone,
    pub retry_delay: Millis,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node_group: "default".into(),
            group_tag: None,
            kind: "sh".into(),
            check_single_node: false,
            zone: CronZone { name: None, dst: DstRule::SkipFirst },
            retry_delay: Millis::from_secs(1),
        }
    }
}

/// Returns whether any schedule depends on the time zone of the Dkron servers.
pub fn needs_zone(files: &[FileJobs]) -> bool {
    let needs = |job: &Job| match schedule::read(&job.schedule, &job.name) {
        Ok(DkronSchedule::Cron { zone, is_descriptor, .. }) => {
            job.parent_job.is_empty() && explicit_zone(job, zone, is_descriptor).is_none()
        }
        Ok(_) | Err(_) => false,
    };
    files.iter().any(|(_, jobs)| jobs.iter().any(needs))
}

/// Returns the time zone that a schedule or its job specifies, or `None` for the server's zone, which Go
/// calls `Local`.
fn explicit_zone(job: &Job, schedule_zone: Option<String>, is_descriptor: bool) -> Option<String> {
    let job_zone = Some(job.timezone.clone()).filter(|zone| !zone.is_empty() && !is_descriptor);
    schedule_zone.or(job_zone).filter(|zone| !zone.eq_ignore_ascii_case("Local"))
}

/// Plans the import of all jobs as of `now`.
pub fn plan(files: &[FileJobs], options: &Options, now: Timestamp) -> Plan {
    let file_entries = |(file, jobs): &FileJobs| {
        let entries = jobs.iter().zip(1..).map(|(job, row)| entry(file, row, job, options, now));
        entries.collect::<Vec<_>>()
    };
    Plan::deduplicated(files.iter().flat_map(file_entries).collect())
}

fn entry(file: &Arc<str>, row: usize, job: &Job, options: &Options, now: Timestamp) -> Entry {
    let mut notes = Vec::new();
    let node_group = node_group(job, options);
    let disposition = match convert(job, &node_group, options, now, &mut notes) {
        Ok(imported) => Disposition::Import(Box::new(imported)),
        Err(note) => {
            notes.clear();
            Disposition::Skipped(note)
        }
    };
    Entry {
        file: Arc::clone(file),
        row,
        table: "jobs".into(),
        task_id: job.name.clone(),
        node_group,
        job_id: job.name.clone(),
        disposition,
        notes,
    }
}

fn node_group(job: &Job, options: &Options) -> String {
    let tag = options.group_tag.as_ref().and_then(|tag| job.tags.get(tag));
    let value = tag.and_then(|value| value.split(':').next()).filter(|value| !value.is_empty());
    value.unwrap_or(&options.node_group).to_owned()
}

fn convert(
    job: &Job,
    node_group: &str,
    options: &Options,
    now: Timestamp,
    notes: &mut Vec<Note>,
) -> Result<ImportedJob, Note> {
    if !job.errors.is_empty() {
        return Err(Note::new(Reason::RowUnreadable, job.errors.join("; ")));
    }
    let (schedule, grid) = schedule(job, options, now, notes)?;
    check_single_node(job, options, notes)?;
    let work = workload(job, options, notes)?;
    let starts_later = note_differences(job, now, notes)?;
    let texts = [("displayname", &job.displayname), ("owner", &job.owner)];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    let params = texts.map(|(name, text)| (name.to_owned(), text.clone())).chain(job.metadata.clone());
    let backoff = Backoff::Fixed(options.retry_delay);
    let imported = pb::Job {
        task_id: job.name.clone(),
        node_group: node_group.to_owned(),
        kind: work.kind,
        content_type: work.content_type.into(),
        payload: work.payload.into(),
        params: params.collect(),
        schedule: Some(schedule.into()),
        retry: Some(RetryPolicy { retries_max: job.retries, backoff }.into()),
        run_timeout: work.timeout.map(duration),
        start_deadline: grace_period(job).map(duration),
        rely_on_previous_cycle: Some(job.concurrency == "forbid"),
        ..pb::Job::default()
    };
    let content =
        format!("{:?}", (&job.name, &job.schedule, &job.timezone, &job.executor, &job.executor_config));
    let imported = ImportedJob::validated(imported, "dkron", &content, now)?;
    Ok(ImportedJob { suspended: job.disabled || starts_later, grid, details: details(job), ..imported })
}

fn details(job: &Job) -> Details {
    let owner = if job.owner.is_empty() { &job.owner_email } else { &job.owner };
    // The part after a colon is a node count.
    let tags = job
        .tags
        .iter()
        .map(|(name, value)| format!("{name}={}", value.split(':').next().unwrap_or_default()));
    Details { description: job.displayname.clone(), owner: owner.clone(), tags: tags.collect() }
}

/// Returns how late an `@after` job may start. If the grace period is zero or exceeds the maximum start
/// deadline, the job is treated like `@at`.
fn grace_period(job: &Job) -> Option<Millis> {
    match schedule::read(&job.schedule, &job.name) {
        Ok(DkronSchedule::After(_, grace)) if (1..=limits::SPAN_MS_MAX).contains(&grace.get()) => Some(grace),
        _ => None,
    }
}

fn schedule(
    job: &Job,
    options: &Options,
    now: Timestamp,
    notes: &mut Vec<Note>,
) -> Result<(Schedule, Option<RepeatGrid>), Note> {
    if !job.parent_job.is_empty() {
        let message = format!(
            "parent_job {}: this job ran after each success of its parent; submit it from the \
             parent job instead",
            job.parent_job
        );
        return Err(Note::new(Reason::NoCounterpart, message));
    }
    match schedule::read(&job.schedule, &job.name).map_err(|error| Note::new(Reason::CronInvalid, error))? {
        DkronSchedule::Manually => {
            let message = "schedule @manually: this job ran only manually or through the API; submit it when \
             it should run";
            Err(Note::new(Reason::NoCounterpart, message))
        }
        DkronSchedule::At(at) if at <= now => {
            Err(Note::new(Reason::CronNoFuture, format!("the job was scheduled to run once, at {at}")))
        }
        DkronSchedule::At(at) => Ok((Schedule::TriggerTime(at), None)),
        DkronSchedule::After(at, grace) => {
            let has_run = job.last_runs.iter().any(|run| run.parse().is_ok_and(|run: Timestamp| run >= at));
            if has_run || at + grace <= now {
                return Err(Note::new(
                    Reason::CronNoFuture,
                    format!("the job was scheduled to run once, at {at}"),
                ));
            }
            if at < now {
                notes.push(Note::new(Reason::OverdueRunsNow, format!("was due at {at}")));
            }
            Ok((Schedule::TriggerTime(at), None))
        }
        DkronSchedule::Every(interval) => {
            if !job.next.is_empty()
                && job.next.parse::<Timestamp>().is_err()
                && !job.next.starts_with("0001-")
            {
                let message =
                    format!("next {:?} is not an RFC 3339 time: the interval counts from now", job.next);
                notes.push(Note::new(Reason::NotCarried, message));
            }
            let grid = RepeatGrid { origin: job.next.parse().unwrap_or(now), interval };
            let first = Some(grid.next_after(now));
            Ok((Schedule::Repeat(RepeatSchedule { interval, count: None, first }), Some(grid)))
        }
        DkronSchedule::Cron { expression, zone, is_descriptor } => {
            let name = explicit_zone(job, zone, is_descriptor).or_else(|| options.zone.name.clone());
            if job.schedule.contains('~') || schedule::has_oversized_step(&job.schedule) {
                notes.push(Note::new(
                    Reason::CronAsItRan,
                    format!("{:?} ran as {expression:?}", job.schedule),
                ));
            }
            // Dkron runs an hourly schedule in every hour, including both passes of the hour that repeats in
            // autumn.
            let dst = if schedule::fires_every_hour(&expression) { DstRule::Auto } else { options.zone.dst };
            let cron = cron(expression, &CronZone { name, dst }, now)?;
            Ok((Schedule::Cron(cron), None))
        }
    }
}

/// Checks that the job can run on a single TaskTracker. Unless a tag has a node count, Dkron runs a job on
/// all matching nodes.
fn check_single_node(job: &Job, options: &Options, notes: &mut Vec<Note>) -> Result<(), Note> {
    let counts = job.tags.values().filter_map(|value| Some(value.split_once(':')?.1.parse().unwrap_or(0)));
    let tags: Vec<String> = job.tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let tags = if tags.is_empty() { "no tags".to_owned() } else { format!("tags {}", tags.join(" ")) };
    match (counts.min(), options.check_single_node) {
        (Some(1), _) => {}
        (Some(0), _) => {
            return Err(Note::new(Reason::NoCounterpart, format!("{tags}: the job ran on no node")));
        }
        (_, true) => {
            let message =
                format!("{tags}: the job ran on several nodes at once; each run now uses one TaskTracker");
            notes.push(Note::new(Reason::NotCarried, message));
            return Ok(());
        }
        (_, false) => {
            let message = format!(
                "{tags}: the job ran on all matching nodes at once; pass --one-node to run it \
                 on one TaskTracker"
            );
            return Err(Note::new(Reason::NoCounterpart, message));
        }
    }
    let is_other = |name: &&String| Some(*name) != options.group_tag.as_ref();
    if job.tags.keys().any(|name| is_other(&name)) {
        let message = format!("{tags}: any TaskTracker in the node group can run the job");
        notes.push(Note::new(Reason::NotCarried, message));
    }
    Ok(())
}

/// The kind, payload and timeout that replace a Dkron executor.
struct Workload {
    kind: String,
    payload: String,
    content_type: &'static str,
    timeout: Option<Millis>,
}

fn workload(job: &Job, options: &Options, notes: &mut Vec<Note>) -> Result<Workload, Note> {
    let unsupported = |problem| Note::new(Reason::NoCounterpart, problem);
    let script = match job.executor.to_ascii_lowercase().as_str() {
        "shell" => script::shell(&job.executor_config, &job.name).map_err(unsupported)?,
        "http" => script::http(&job.executor_config).map_err(unsupported)?,
        "" => return Err(Note::new(Reason::RowUnreadable, "executor is missing")),
        _ => {
            let other = &job.executor;
            let message = format!(
                "executor {other}: a TaskTracker must handle kind {other}; the payload is \
                 executor_config"
            );
            notes.push(Note::new(Reason::NotCarried, message));
            let payload =
                serde_json::to_string(&job.executor_config).expect("a map of strings is serializable");
            return Ok(Workload { kind: other.into(), payload, content_type: JSON, timeout: None });
        }
    };
    let Script { text, timeout, unsupported } = script;
    notes.extend(unsupported.into_iter().map(|unsupported| Note::new(Reason::NotCarried, unsupported)));
    Ok(Workload { kind: options.kind.clone(), payload: text, content_type: "text/plain", timeout })
}

/// Adds a note for each setting that is not imported. Returns whether the job's start time is in the future,
/// in which case it must be suspended.
fn note_differences(job: &Job, now: Timestamp, notes: &mut Vec<Note>) -> Result<bool, Note> {
    let time = |name: &str, text: &str| match text {
        "" => Ok(None),
        text => text
            .parse::<Timestamp>()
            .map(Some)
            .map_err(|error| Note::new(Reason::RowUnreadable, format!("{name}: {error}"))),
    };
    let mut note = |message: String| notes.push(Note::new(Reason::NotCarried, message));
    let starts_later = time("starts_at", &job.starts_at)?.is_some_and(|at| at > now);
    if starts_later {
        note(format!("starts_at {}: the job is suspended; resume it at that time", job.starts_at));
    }
    match time("expires_at", &job.expires_at)? {
        Some(at) if at <= now => {
            return Err(Note::new(Reason::CronNoFuture, format!("the job expired at {at}")));
        }
        Some(at) => note(format!("expires_at {at}: cancel the job at that time")),
        None => {}
    }
    if job.ephemeral && !["@at", "@after"].iter().any(|once| job.schedule.starts_with(once)) {
        note("ephemeral: the job keeps running after its first success".into());
    }
    if !job.dependent_jobs.is_empty() {
        note(format!(
            "dependent_jobs {}: these jobs no longer start when this job succeeds",
            job.dependent_jobs.join(", ")
        ));
    }
    if !job.owner_email.is_empty() {
        note(format!(
            "owner_email {}: alarms are configured for the whole cluster, not per job",
            job.owner_email
        ));
    }
    if !job.processors.is_empty() {
        note(format!(
            "processors {}: output goes to the job log and the result instead",
            job.processors.join(", ")
        ));
    }
    if !job.unknown_fields.is_empty() {
        note(format!("unknown fields: {}", job.unknown_fields.join(", ")));
    }
    Ok(starts_later)
}
