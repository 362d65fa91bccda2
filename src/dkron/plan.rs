//! The fate of every job: what it becomes, or the reason why it is left.
//!
//! What a job cannot be without, such as running on all nodes at once, leaves it; what it can lose, such as its mails, is noted by
//! its name and value.

use std::sync::Arc;

use super::job::{Job, JobsOfFile};
use super::schedule::{self, When};
use super::script::{self, Script};
use crate::domain::{Backoff, DstRule, Millis, RepeatSchedule, RetryPolicy, Schedule, Timestamp, limits};
use crate::import::{Carried, Entry, Fate, Grid, Note, Plan, Reason, Zone, cron};
use crate::wire::{JSON, duration, pb};

/// What Dkron's jobs do not say.
#[derive(Clone, Debug)]
pub struct Options {
    pub node_group: String,
    /// The tag whose value is the node group, where a job has it.
    pub group_tag: Option<String>,
    /// The kind of scripts.
    pub kind: String,
    /// Whether jobs that ran on several nodes at once run on one TaskTracker.
    pub one_node: bool,
    /// The zone of the old servers, for schedules without one, and the rule for changes of the clocks.
    pub zone: Zone,
    pub retry_delay: Millis,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node_group: "default".into(),
            group_tag: None,
            kind: "sh".into(),
            one_node: false,
            zone: Zone { name: None, dst: DstRule::SkipFirst },
            retry_delay: Millis::from_secs(1),
        }
    }
}

/// Whether a schedule has the zone of the old servers.
pub fn needs_zone(files: &[JobsOfFile]) -> bool {
    let needs = |job: &Job| match schedule::read(&job.schedule, &job.name) {
        Ok(When::Cron { zone, is_descriptor, .. }) => {
            job.parent_job.is_empty() && own_zone(job, zone, is_descriptor).is_none()
        }
        Ok(_) | Err(_) => false,
    };
    files.iter().any(|(_, jobs)| jobs.iter().any(needs))
}

/// The zone that a schedule or its job names; `None` for that of the servers, which Go calls `Local`.
fn own_zone(job: &Job, of_schedule: Option<String>, is_descriptor: bool) -> Option<String> {
    let of_job = Some(job.timezone.clone()).filter(|zone| !zone.is_empty() && !is_descriptor);
    of_schedule.or(of_job).filter(|zone| !zone.eq_ignore_ascii_case("Local"))
}

/// Decides about all jobs as they stand at `now`.
pub fn plan(files: &[JobsOfFile], options: &Options, now: Timestamp) -> Plan {
    let of_file = |(file, jobs): &JobsOfFile| {
        let entries = jobs.iter().zip(1..).map(|(job, row)| entry(file, row, job, options, now));
        entries.collect::<Vec<_>>()
    };
    Plan::without_doubles(files.iter().flat_map(of_file).collect())
}

fn entry(file: &Arc<str>, row: usize, job: &Job, options: &Options, now: Timestamp) -> Entry {
    let mut notes = Vec::new();
    let node_group = node_group(job, options);
    let fate = match carry(job, &node_group, options, now, &mut notes) {
        Ok(carried) => Fate::Carry(Box::new(carried)),
        Err(note) => {
            notes.clear();
            Fate::Left(note)
        }
    };
    Entry {
        file: Arc::clone(file),
        row,
        table: "jobs".into(),
        task_id: job.name.clone(),
        node_group,
        job_id: job.name.clone(),
        fate,
        notes,
    }
}

fn node_group(job: &Job, options: &Options) -> String {
    let tag = options.group_tag.as_ref().and_then(|tag| job.tags.get(tag));
    let value = tag.and_then(|value| value.split(':').next()).filter(|value| !value.is_empty());
    value.unwrap_or(&options.node_group).to_owned()
}

fn carry(
    job: &Job,
    node_group: &str,
    options: &Options,
    now: Timestamp,
    notes: &mut Vec<Note>,
) -> Result<Carried, Note> {
    if !job.wrong.is_empty() {
        return Err(Note::new(Reason::RowUnreadable, job.wrong.join("; ")));
    }
    let (schedule, grid) = schedule(job, options, now, notes)?;
    one_node(job, options, notes)?;
    let work = work(job, options, notes)?;
    let starts_later = note_differences(job, now, notes)?;
    let texts = [("displayname", &job.displayname), ("owner", &job.owner)];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    let params = texts.map(|(name, text)| (name.to_owned(), text.clone())).chain(job.metadata.clone());
    let backoff = Backoff::Fixed(options.retry_delay);
    let carried = pb::Job {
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
    let carried = Carried::checked(carried, "dkron", &content, now)?;
    Ok(Carried { suspended: job.disabled || starts_later, grid, ..carried })
}

/// How late an `@after` job may start. Without any grace, or with more than a deadline can be, it is like `@at`.
fn grace_period(job: &Job) -> Option<Millis> {
    match schedule::read(&job.schedule, &job.name) {
        Ok(When::After(_, grace)) if (1..=limits::SPAN_MS_MAX).contains(&grace.get()) => Some(grace),
        _ => None,
    }
}

fn schedule(
    job: &Job,
    options: &Options,
    now: Timestamp,
    notes: &mut Vec<Note>,
) -> Result<(Schedule, Option<Grid>), Note> {
    if !job.parent_job.is_empty() {
        let told =
            format!("parent_job {}: it ran after each success of that; submit it there", job.parent_job);
        return Err(Note::new(Reason::NoCounterpart, told));
    }
    match schedule::read(&job.schedule, &job.name).map_err(|wrong| Note::new(Reason::CronInvalid, wrong))? {
        When::Manually => {
            let told = "schedule @manually: it ran by hand or by the API; submit it when it is to run";
            Err(Note::new(Reason::NoCounterpart, told))
        }
        When::At(at) if at <= now => {
            Err(Note::new(Reason::CronNoFuture, format!("it was to run once, at {at}")))
        }
        When::At(at) => Ok((Schedule::TriggerTime(at), None)),
        When::After(at, grace) => {
            let has_run = job.last_runs.iter().any(|run| run.parse().is_ok_and(|run: Timestamp| run >= at));
            if has_run || at + grace <= now {
                return Err(Note::new(Reason::CronNoFuture, format!("it was to run once, at {at}")));
            }
            if at < now {
                notes.push(Note::new(Reason::OverdueRunsNow, format!("was due at {at}")));
            }
            Ok((Schedule::TriggerTime(at), None))
        }
        When::Every(interval) => {
            if !job.next.is_empty()
                && job.next.parse::<Timestamp>().is_err()
                && !job.next.starts_with("0001-")
            {
                let told =
                    format!("next {:?} is not an RFC 3339 time: the interval counts from now", job.next);
                notes.push(Note::new(Reason::NotCarried, told));
            }
            let grid = Grid { origin: job.next.parse().unwrap_or(now), interval };
            let first = Some(grid.next_after(now));
            Ok((Schedule::Repeat(RepeatSchedule { interval, count: None, first }), Some(grid)))
        }
        When::Cron { expression, zone, is_descriptor } => {
            let name = own_zone(job, zone, is_descriptor).or_else(|| options.zone.name.clone());
            if job.schedule.contains('~') || schedule::has_oversized_step(&job.schedule) {
                notes.push(Note::new(
                    Reason::CronAsItRan,
                    format!("{:?} ran as {expression:?}", job.schedule),
                ));
            }
            // Every hour had its runs, also one that comes twice in autumn.
            let dst = if schedule::is_each_hour(&expression) { DstRule::Auto } else { options.zone.dst };
            let cron = cron(expression, &Zone { name, dst }, now)?;
            Ok((Schedule::Cron(cron), None))
        }
    }
}

/// Without a count among its tags a job ran on all nodes that have them.
fn one_node(job: &Job, options: &Options, notes: &mut Vec<Note>) -> Result<(), Note> {
    let counts = job.tags.values().filter_map(|value| Some(value.split_once(':')?.1.parse().unwrap_or(0)));
    let tags: Vec<String> = job.tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let tags = if tags.is_empty() { "no tags".to_owned() } else { format!("tags {}", tags.join(" ")) };
    match (counts.min(), options.one_node) {
        (Some(1), _) => {}
        (Some(0), _) => {
            return Err(Note::new(Reason::NoCounterpart, format!("{tags}: it ran on no node")));
        }
        (_, true) => {
            let told = format!("{tags}: it ran on several nodes at once; each run has one TaskTracker now");
            notes.push(Note::new(Reason::NotCarried, told));
            return Ok(());
        }
        (_, false) => {
            let told = format!(
                "{tags}: it ran on all such nodes at once; --one-node lets each run have one TaskTracker"
            );
            return Err(Note::new(Reason::NoCounterpart, told));
        }
    }
    let is_other = |name: &&String| Some(*name) != options.group_tag.as_ref();
    if job.tags.keys().any(|name| is_other(&name)) {
        let told = format!("{tags}: any TaskTracker of the node group runs it");
        notes.push(Note::new(Reason::NotCarried, told));
    }
    Ok(())
}

/// What is to be run.
struct Work {
    kind: String,
    payload: String,
    content_type: &'static str,
    timeout: Option<Millis>,
}

fn work(job: &Job, options: &Options, notes: &mut Vec<Note>) -> Result<Work, Note> {
    let impossible = |problem| Note::new(Reason::NoCounterpart, problem);
    let script = match job.executor.to_ascii_lowercase().as_str() {
        "shell" => script::shell(&job.executor_config, &job.name).map_err(impossible)?,
        "http" => script::http(&job.executor_config).map_err(impossible)?,
        "" => return Err(Note::new(Reason::RowUnreadable, "executor is missing")),
        _ => {
            let other = &job.executor;
            let told = format!(
                "executor {other}: a TaskTracker must take kind {other}; the payload is executor_config"
            );
            notes.push(Note::new(Reason::NotCarried, told));
            let payload = serde_json::to_string(&job.executor_config).expect("a map of texts can be written");
            return Ok(Work { kind: other.into(), payload, content_type: JSON, timeout: None });
        }
    };
    let Script { text, timeout, lost } = script;
    notes.extend(lost.into_iter().map(|lost| Note::new(Reason::NotCarried, lost)));
    Ok(Work { kind: options.kind.clone(), payload: text, content_type: "text/plain", timeout })
}

/// Each by its name. Whether it is to begin later, so that it must not run yet.
fn note_differences(job: &Job, now: Timestamp, notes: &mut Vec<Note>) -> Result<bool, Note> {
    let time = |name: &str, text: &str| match text {
        "" => Ok(None),
        text => text
            .parse::<Timestamp>()
            .map(Some)
            .map_err(|wrong| Note::new(Reason::RowUnreadable, format!("{name}: {wrong}"))),
    };
    let mut note = |told: String| notes.push(Note::new(Reason::NotCarried, told));
    let starts_later = time("starts_at", &job.starts_at)?.is_some_and(|at| at > now);
    if starts_later {
        note(format!("starts_at {}: it is suspended; resume it then", job.starts_at));
    }
    match time("expires_at", &job.expires_at)? {
        Some(at) if at <= now => {
            return Err(Note::new(Reason::CronNoFuture, format!("it expired at {at}")));
        }
        Some(at) => note(format!("expires_at {at}: cancel it then")),
        None => {}
    }
    if job.ephemeral && !["@at", "@after"].iter().any(|once| job.schedule.starts_with(once)) {
        note("ephemeral: it goes on after its first success".into());
    }
    if !job.dependent_jobs.is_empty() {
        note(format!(
            "dependent_jobs {}: nothing starts when it has succeeded",
            job.dependent_jobs.join(", ")
        ));
    }
    if !job.owner_email.is_empty() {
        note(format!("owner_email {}: alarms are for the whole cluster", job.owner_email));
    }
    if !job.processors.is_empty() {
        note(format!(
            "processors {}: the output is in the job log and the result",
            job.processors.join(", ")
        ));
    }
    if !job.others.is_empty() {
        note(format!("{}: not known", job.others.join(", ")));
    }
    Ok(starts_later)
}
