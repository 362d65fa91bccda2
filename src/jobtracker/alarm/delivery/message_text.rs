//! Writes notifications for people. One about a job begins with its name, the host, the error and the last output, has each
//! of them once, and ends with the ids.
//!
//! A job's input never appears. Every line after an alarm's first is indented, so that a job's output cannot pass for
//! another alarm.

mod error_parts;
mod local_time;

use std::collections::BTreeSet;

use raftsman_domain::presentation::{error_line, is_generated_task_id, shortened, terminal_text};
use raftsman_domain::workflow::SHARDS_STEP;
use raftsman_domain::{AlarmRule, AlarmSeverity, Timestamp};
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::job_alarm::{AlarmJob, LAST_ERROR};

use self::error_parts::{ErrorParts, REPETITION_BYTES_MIN, repeats};
use self::local_time::{local_time, with_local_times};
use super::AlarmView;
use super::hosts::{Broadcast, HostList};
use super::incident::cause;
use super::notification::{MAIL_LINES_MAX, Notification, NotificationSource};
use super::run_log::{LOG_LINES_MAX, one_line};
use crate::health::option;

/// The room for the names of affected jobs, which is a third of the smallest chat message.
const JOBS_BYTES_MAX: usize = 700;
/// The room for the names of the jobs that still fail, or fail again, when others have recovered.
const FAILING_BYTES_MAX: usize = 250;
/// The room for the names of tripped keys.
const KEYS_BYTES_MAX: usize = 400;
/// The room for each of a broadcast's two lists of hosts.
const HOSTS_BYTES_MAX: usize = 250;
/// How much of the error fits in the subject of an email.
const SUBJECT_ERROR_CHARS_MAX: usize = 120;
/// How many further causes a message names. More would not fit in the smallest chat message.
const NEW_CAUSES_MAX: usize = 4;
/// How much of a job's description is shown.
const DESCRIPTION_BYTES_MAX: usize = 300;

impl NotificationSource {
    /// Returns the subject and the text of one email that covers all `notifications`.
    pub(super) fn mail(&self, notifications: &[Notification]) -> (String, String) {
        (mail_subject(notifications), self.text(notifications, LOG_LINES_MAX))
    }

    /// Returns a chat message. The first line of a single alarm already says all that a title would.
    pub(super) fn chat(&self, notifications: &[Notification], log_lines_max: usize) -> String {
        let text = self.text(notifications, log_lines_max);
        match notifications {
            [_] => format!("[raftsman] {text}"),
            _ => format!("[raftsman] {} notifications\n{text}", notifications.len()),
        }
    }

    /// Each alarm gets at most `log_lines_max` lines of output, and as many from each end of its traceback.
    fn text(&self, notifications: &[Notification], log_lines_max: usize) -> String {
        let mut lines = Vec::new();
        for notification in notifications.iter().take(MAIL_LINES_MAX) {
            lines.push(format!("{} {}", status_label(notification), notification.first_line()));
            let details = self.details(notification, log_lines_max);
            lines.extend(details.iter().map(|line| format!("    {}", one_line(line))));
        }
        if notifications.len() > MAIL_LINES_MAX {
            lines.push(format!("and {} more: raftsman alarm list", notifications.len() - MAIL_LINES_MAX));
        }
        format!("{}\n\nSent by JobTracker {} of cluster {}.\n", lines.join("\n"), self.node, self.cluster)
    }

    fn details(&self, notification: &Notification, log_lines_max: usize) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(job) = notification.job() {
            lines = failure_lines(notification, log_lines_max);
            lines.push(self.link(job));
            lines.extend(notification.advice());
            lines.extend(self.cause_lines(notification));
            if let keys @ [_, _, ..] = &notification.run.tripped_keys[..] {
                let names = Vec::from_iter(keys.iter().map(|key| (key.clone(), 1)));
                lines.push(format!("latest tripped keys: {}", list(&names, KEYS_BYTES_MAX)));
            }
            let description =
                truncate_utf8(terminal_text(&notification.run.description), DESCRIPTION_BYTES_MAX);
            lines.extend((!description.is_empty()).then(|| format!("description: {description}")));
        }
        lines.extend(incident_lines(notification));
        lines.extend(failing_lines(notification));
        lines.push(notification.times());
        lines.extend(notification.id_lines());
        lines
    }

    /// Names the other causes that are new to the target.
    fn cause_lines(&self, notification: &Notification) -> Vec<String> {
        let (causes, mut lines) = (&notification.run.new_causes, Vec::new());
        for job in causes.iter().take(NEW_CAUSES_MAX) {
            lines.push(format!("also failed: {}: {} {}", name(job), job.error, self.link(job)));
        }
        if causes.len() > NEW_CAUSES_MAX {
            lines.push(format!("and {} more causes: raftsman job problems", causes.len() - NEW_CAUSES_MAX));
        }
        lines
    }
}

/// Returns the error and, unless it is over, everything that helps to understand it.
fn failure_lines(notification: &Notification, log_lines_max: usize) -> Vec<String> {
    let (error, run) = (notification.shown_error(), &notification.run);
    if notification.pending.transition == AlarmTransition::Recovered {
        return Vec::from_iter((!error.is_empty()).then(|| format!("last error: {error}")));
    }
    let parts = if log_lines_max > 0 {
        ErrorParts::of(notification.error(), log_lines_max)
    } else {
        ErrorParts::default()
    };
    let label = if run.has_new_error { "new error" } else { "error" };
    let mut lines = Vec::from_iter((!error.is_empty()).then(|| format!("{label}: {error}")));
    lines.extend(parts.message.iter().map(|line| format!("| {line}")));
    let place = run.origin.as_ref().map(|origin| origin.place()).unwrap_or_default();
    lines.extend((!place.is_empty()).then(|| format!("at {}", terminal_text(&place))));
    lines.extend(
        run.hosts.http_status.as_ref().map(|status| format!("HTTP status: {}", terminal_text(status))),
    );
    if let Some(Broadcast { total, failed, succeeded }) = &run.hosts.broadcast {
        lines.push(format!("failed on {} of {total} hosts: {}", failed.count, host_names(failed)));
        lines.extend((succeeded.count > 0).then(|| format!("succeeded on: {}", host_names(succeeded))));
    }
    let output = output(notification);
    let heading = match (&run.hosts.broadcast, &run.hosts.last) {
        (Some(_), Some(host)) => format!("last output on {host}:"),
        _ => "last output:".to_owned(),
    };
    lines.extend(quoted(&heading, &output[output.len().saturating_sub(log_lines_max)..]));
    lines.extend(quoted("traceback:", &parts.traceback));
    lines
}

fn host_names(hosts: &HostList) -> String {
    let mut names = Vec::from_iter(hosts.names.iter().map(|name| (name.clone(), 1)));
    let unread = (hosts.count as usize).saturating_sub(names.len());
    names.extend((unread > 0).then(|| ("others".to_owned(), unread)));
    list(&names, HOSTS_BYTES_MAX)
}

impl Notification {
    /// Returns the headline, the error and the advice in one line.
    pub(super) fn summary(&self) -> String {
        let error = Some(self.error_line()).filter(|error| !error.is_empty());
        let parts = [Some(self.headline()), error, self.advice()];
        one_line(&Vec::from_iter(parts.into_iter().flatten()).join("; "))
    }

    fn job(&self) -> Option<&AlarmJob> {
        self.alarm.row.extension.job.as_deref()
    }

    /// Returns the job, unless the alarm is rather about a gate or about unrelated jobs.
    fn named_job(&self) -> Option<&AlarmJob> {
        let is_about_others =
            self.alarm.is_trip() || self.alarm.subject.as_str() == AlarmJob::OVERFLOW_SUBJECT;
        if is_about_others { None } else { self.job() }
    }

    /// Returns the name and the host of the job, or else the rule and the subject, followed by what has happened.
    fn first_line(&self) -> String {
        let mut headline = self.headline();
        if self.job().is_some() {
            headline = with_local_times(&headline, self.run.time_zone.as_deref());
        }
        let Some(job) = self.named_job() else {
            return format!("{} {}: {headline}", self.alarm.rule, self.alarm.subject);
        };
        let (name, group, kind) = (name(job), &job.node_group, &job.kind);
        let introductions = [
            format!("job {name} in node group {group}"),
            format!("job {name} of kind {kind} in node group {group}"),
            format!("a job of kind {kind} in node group {group}"),
        ];
        let event = match introductions.iter().find_map(|words| headline.split_once(words.as_str())) {
            Some(("", rest)) => rest.trim_start_matches([':', ',', ' ']).to_owned(),
            Some((before, rest)) => format!("{before}the job{rest}"),
            None => headline.clone(),
        };
        let host = match (self.pending.transition, &self.run.hosts.broadcast, &self.run.hosts.last) {
            (AlarmTransition::Raised, Some(Broadcast { failed, .. }), _) if failed.count > 1 => {
                format!(" on {} hosts", failed.count)
            }
            (AlarmTransition::Raised, _, Some(host)) => format!(" on {host}"),
            _ => String::new(),
        };
        one_line(&format!("{name}{host}: {event}"))
    }

    /// Says when the alarm was raised and has ended, and when a later run has failed.
    fn times(&self) -> String {
        let time = |at: Timestamp| match self.job() {
            Some(_) => local_time(at, self.run.time_zone.as_deref()),
            None => at.to_string(),
        };
        let (began, recovered) = self.period();
        // The incident can be older than the job's present failure.
        let raised = if self.named_job().is_some() { self.alarm.row.raised } else { began };
        let later = match (recovered, self.run.failed_at) {
            (Some(at), _) if self.ending.is_unresolved => format!(", ended {}", time(at)),
            (Some(at), _) => format!(", recovered {}", time(at)),
            (None, Some(at)) if at > raised => format!(", last failed {}", time(at)),
            (None, _) => String::new(),
        };
        format!("raised {}{later}", time(raised))
    }

    fn id_lines(&self) -> Vec<String> {
        let (mut lines, mut ids) = (Vec::new(), Vec::new());
        if let Some(job) = self.job() {
            let owner = job.owner.as_ref().map(|owner| format!(", owner {owner}")).unwrap_or_default();
            let label = if has_generated_id(job) { "kind" } else { "task" };
            lines.push(format!("{label} {}, node group {}{owner}", name(job), job.node_group));
            ids.extend(self.named_job().map(|_| format!("alarm {} {}", self.alarm.rule, self.alarm.subject)));
            ids.push(job.run.map_or_else(|| format!("job {}", job.job), |run| format!("run {run}")));
        }
        if self.pending.transition == AlarmTransition::Raised {
            ids.extend(self.run.failure_group.as_ref().map(|group| format!("failure group {group}")));
        }
        if let Some((incident, report)) = self.alarm.incident().zip(self.incident.as_ref()) {
            ids.push(format!("{}incident {}", if report.is_update { "joins " } else { "" }, incident.id));
        }
        lines.extend((!ids.is_empty()).then(|| ids.join(", ")));
        lines
    }

    /// Says what has happened. Unlike the stored text, it has neither the error nor a generated task id.
    fn headline(&self) -> String {
        let AlarmView { rule, subject, row, .. } = &*self.alarm;
        let text = match self.pending.transition {
            AlarmTransition::Raised => row.reading.text.clone(),
            AlarmTransition::Recovered => self.alarm.text_of(AlarmTransition::Recovered),
        };
        let is_about_one_kind =
            *rule == AlarmRule::RunFailures && subject.as_str() != AlarmJob::OVERFLOW_SUBJECT;
        let text = match self.job() {
            None => text,
            Some(job) if !has_generated_id(job) => without_error(&text, &job.error),
            Some(AlarmJob { kind, node_group, .. }) if is_about_one_kind => {
                let errors = if self.alarm.has_mixed_causes() { " with various errors" } else { "" };
                match row.reading.value {
                    1 => format!("a job of kind {kind} in node group {node_group} failed"),
                    count => format!("{count} runs of kind {kind} in node group {node_group} failed{errors}"),
                }
            }
            Some(job) => without_error(&text, &job.error).replace(job.task_id.as_str(), name(job)),
        };
        one_line(&self.with_remarks(text))
    }

    /// The alarm stores only the beginning of the error, which has to do once retention has removed the run.
    fn error(&self) -> &str {
        self.run.error.as_deref().or(self.job().map(|job| job.error.as_str())).unwrap_or_default()
    }

    fn error_line(&self) -> String {
        error_line(self.error())
    }

    /// Returns the error line for a chat or an email, which names no step that the job's author has not written.
    fn shown_error(&self) -> String {
        let line = self.error_line();
        match line.strip_prefix(&format!("step {SHARDS_STEP} failed: ")) {
            Some(rest) if self.run.is_sharded => rest.to_owned(),
            Some(_) | None => line,
        }
    }

    /// A notification that was delayed until after the recovery does not ask for a retry.
    fn advice(&self) -> Option<String> {
        let AlarmView { rule, row, advice, .. } = &*self.alarm;
        let is_current = self.pending.transition == AlarmTransition::Raised && row.is_raised();
        let (advice, job) = advice.as_ref().zip(self.job()).filter(|_| is_current)?;
        if *rule != AlarmRule::RunFailures || row.reading.value < 2 {
            return Some(advice.clone());
        }
        let group = option("-g", job.node_group.as_str());
        Some(format!("`raftsman job problems {group}` lists them by cause; for the latest one, {advice}"))
    }
}

fn has_generated_id(job: &AlarmJob) -> bool {
    is_generated_task_id(job.task_id.as_str())
}

fn name(job: &AlarmJob) -> &str {
    if has_generated_id(job) { job.kind.as_str() } else { job.task_id.as_str() }
}

/// Removes the error from a stored text, which quotes as much of it as fits, in one line, after a colon.
fn without_error(text: &str, error: &str) -> String {
    let (text, error) = (one_line(text), one_line(error.trim()));
    let quote_at = |(at, colon): (usize, &str)| {
        let start = at + colon.len();
        let shared = text[start..].chars().zip(error.chars()).take_while(|(one, other)| one == other);
        (shared.map(|(character, _)| character.len_utf8()).sum::<usize>(), at, start)
    };
    match text.match_indices(": ").map(quote_at).max() {
        Some((length, at, start)) if length > 0 && length >= error.len().min(REPETITION_BYTES_MIN) => {
            format!("{}{}", text[..at].trim_end_matches(LAST_ERROR), &text[start + length..])
        }
        Some(_) | None => text,
    }
}

/// Returns the last output without the error, which SDKs and scripts also write to the log.
fn output(notification: &Notification) -> Vec<String> {
    let error = Vec::from_iter(notification.error().lines().map(one_line));
    let is_new = |line: &&String| !error.iter().any(|shown| repeats(shown.trim(), line.trim()));
    notification.log.iter().filter(is_new).map(|line| terminal_text(line)).collect()
}

fn quoted(heading: &str, lines: &[String]) -> Vec<String> {
    let heading = (!lines.is_empty()).then(|| heading.to_owned());
    heading.into_iter().chain(lines.iter().map(|line| format!("| {line}"))).collect()
}

/// Returns the email subject, which names the most severe alarm and ends with its error. Mail filters rely on its beginning.
fn mail_subject(notifications: &[Notification]) -> String {
    let worst = |notification: &&Notification| {
        let raised = notification.pending.transition == AlarmTransition::Raised;
        (raised, raised.then_some(notification.severity()))
    };
    let Some(worst) = notifications.iter().rev().max_by_key(worst) else {
        return "[raftsman] no alarm".into();
    };
    let more = match notifications.len() {
        1 => String::new(),
        all => format!(" and {} more", all - 1),
    };
    let error = shortened(&worst.shown_error(), SUBJECT_ERROR_CHARS_MAX);
    let is_shown = !error.is_empty() && worst.pending.transition == AlarmTransition::Raised;
    let error = if is_shown { format!(": {error}") } else { String::new() };
    format!("[raftsman] {} {} {}{more}{error}", status_label(worst), worst.alarm.rule, worst.alarm.subject)
}

fn status_label(notification: &Notification) -> &'static str {
    match (notification.pending.transition, notification.severity()) {
        (AlarmTransition::Recovered, _) if notification.ending.is_unresolved => "ENDED",
        (AlarmTransition::Recovered, _) => "RECOVERED",
        (AlarmTransition::Raised, AlarmSeverity::Critical) => "CRITICAL",
        (AlarmTransition::Raised, AlarmSeverity::Warning) => "WARNING",
    }
}

fn incident_lines(notification: &Notification) -> Vec<String> {
    let alarm = &notification.alarm;
    let Some((incident, report)) = alarm.incident().zip(notification.incident.as_ref()) else {
        return Vec::new();
    };
    let is_obvious = incident.cause == cause::of_alarm(alarm.rule, &alarm.subject)
        || alarm.job_id().is_some_and(|job| cause::is_only(&incident.cause, job))
        || incident.quotes_error() && !notification.error().is_empty();
    let mut lines = Vec::from_iter((!is_obvious).then(|| format!("caused by {}", incident.cause)));
    if report.jobs.len() <= usize::from(notification.job().is_some()) {
        return lines;
    }
    let names = counted_list(report.jobs.iter().map(full_name), JOBS_BYTES_MAX);
    let bound = if report.has_more_jobs { "at least " } else { "" };
    let label = if report.is_update {
        "further affected"
    } else if report.remaining.is_empty() || notification.ending.is_unresolved {
        "affected"
    } else {
        "recovered"
    };
    lines.push(format!("{label} jobs ({bound}{}): {names}", report.jobs.len()));
    lines
}

/// Names what is not back to normal at the time of a recovery.
fn failing_lines(notification: &Notification) -> Vec<String> {
    let mut remaining = BTreeSet::new();
    for alarm in notification.incident.iter().flat_map(|report| &report.remaining) {
        let name = match alarm.row.extension.job.as_deref() {
            Some(job) if !alarm.is_trip() => full_name(job),
            Some(_) | None => cause::of_alarm(alarm.rule, &alarm.subject),
        };
        // A job can have several alarms.
        remaining.insert((name, alarm.job_id()));
    }
    let again = Vec::from_iter(notification.failing_again.iter().map(full_name));
    let lists =
        [("still failing", remaining.into_iter().map(|(name, _)| name).collect()), ("failing again", again)];
    let line = |(label, names): (&str, Vec<String>)| {
        format!("{label} ({}): {}", names.len(), counted_list(names.into_iter(), FAILING_BYTES_MAX))
    };
    lists.into_iter().filter(|(_, names)| !names.is_empty()).map(line).collect()
}

fn full_name(job: &AlarmJob) -> String {
    format!("{}/{}", job.node_group, name(job))
}

/// Lists each name once, because jobs with generated ids share the name of their kind.
fn counted_list(all: impl Iterator<Item = String>, bytes_max: usize) -> String {
    let mut names = Vec::<(String, usize)>::new();
    for name in all {
        match names.iter_mut().find(|(known, _)| *known == name) {
            Some((_, count)) => *count += 1,
            None => names.push((name, 1)),
        }
    }
    list(&names, bytes_max)
}

/// Lists as many names as fit, each with the number of things that have it, and counts the rest.
fn list(names: &[(String, usize)], bytes_max: usize) -> String {
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for (position, (name, count)) in names.iter().enumerate() {
        let part = if *count == 1 { name.clone() } else { format!("{name} ({count})") };
        bytes += part.len() + ", ".len();
        if bytes > bytes_max {
            parts.push(format!(
                "and {} more",
                names[position..].iter().map(|(_, count)| count).sum::<usize>()
            ));
            break;
        }
        parts.push(part);
    }
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use expect_test::expect;
    use raftsman_domain::ErrorOrigin;

    use super::super::notification::tests::{job_failure, source};
    use super::*;

    const PYTHON: &str = "ValueError: bad address\nTraceback (most recent call last):\n  File \"app.py\", line 7, in \
                          send\n    raise ValueError(\"bad address\")\nValueError: bad address\n";

    #[test]
    fn chat_message_has_each_part_once_and_no_generated_id() {
        let id = "01a2d719cf8e700098011c3292f5caf3";
        let log = Vec::from_iter(["connecting"].into_iter().chain(PYTHON.lines()));
        let mut failure = job_failure(id, PYTHON, &log);
        let alarm = Arc::make_mut(&mut failure.alarm);
        (alarm.rule, alarm.subject) = (AlarmRule::RunFailures, "reports/sh#1-2".parse().unwrap());
        failure.run.description = "Sends the welcome mail".into();
        (failure.run.hosts.last, failure.run.time_zone) = (Some("web-3".into()), Some("Asia/Tokyo".into()));
        let (type_name, file, function) = ("ValueError".into(), "app.py".into(), "send".into());
        failure.run.origin = Some(Arc::new(ErrorOrigin { type_name, file, function, line: 7 }));
        expect![[r#"
            [raftsman] WARNING sh on web-3: 3 runs of kind sh in node group reports failed
                error: ValueError: bad address
                at app.py:7 in send
                last output:
                | connecting
                traceback:
                | Traceback (most recent call last):
                |   File "app.py", line 7, in send
                |     raise ValueError("bad address")
                https://console.example/jobs/42.0/runs/3
                `raftsman job problems -g reports` lists them by cause; for the latest one, retry the failed run with `raftsman job retry 42.0/3`
                description: Sends the welcome mail
                raised 1970-01-01 09:00:01 Asia/Tokyo
                kind sh, node group reports, owner finance
                alarm run_failures reports/sh#1-2, run 42.0/3

            Sent by JobTracker n1 of cluster c1.
        "#]]
        .assert_eq(&source().chat(&[failure], LOG_LINES_MAX));
    }

    #[test]
    fn mail_has_the_error_in_its_subject_and_the_status_and_hosts_in_its_text() {
        let mut failure =
            job_failure("ping", "GET http://a/b returned 503 Service Unavailable after 3ms", &[]);
        Arc::make_mut(&mut failure.alarm).row.reading.text = "job ping in node group reports failed".into();
        let hosts = |count, name: &str| HostList { count, names: vec![name.into()] };
        let broadcast = Broadcast { total: 5, failed: hosts(1, "web-1"), succeeded: hosts(4, "web-2") };
        let (last, http_status) = (Some("web-1".into()), Some("503 Service Unavailable".into()));
        failure.run.hosts = super::super::hosts::Hosts { last, http_status, broadcast: Some(broadcast) };
        let (subject, text) = source().mail(&[failure]);
        expect![[r#"
            [raftsman] WARNING job_failed reports/ping: GET http://a/b returned 503 Service Unavailable after 3ms
            WARNING ping on web-1: failed
                error: GET http://a/b returned 503 Service Unavailable after 3ms
                HTTP status: 503 Service Unavailable
                failed on 1 of 5 hosts: web-1
                succeeded on: web-2, others (3)
                https://console.example/jobs/42.0/runs/3
                retry the failed run with `raftsman job retry 42.0/3`
                raised 1970-01-01 00:00:01 UTC
                task ping, node group reports, owner finance
                alarm job_failed reports/ping, run 42.0/3

            Sent by JobTracker n1 of cluster c1.
        "#]].assert_eq(&format!("{subject}\n{text}"));
    }

    #[test]
    fn message_about_a_job_has_the_time_of_its_own_alarm() {
        let (earlier, mut failure) = (job_failure("stock", "", &[]), job_failure("invoices", "", &[]));
        Arc::make_mut(&mut failure.alarm).row.raised = Timestamp::from_millis(60_000);
        failure.incident = Some(super::super::notification::IncidentReport {
            members: vec![Arc::clone(&failure.alarm), earlier.alarm],
            covered: vec![failure.clone()],
            jobs: Vec::new(),
            has_more_jobs: false,
            is_update: false,
            remaining: Vec::new(),
        });
        assert_eq!(failure.times(), "raised 1970-01-01 00:01:00 UTC");
    }

    #[test]
    fn headline_loses_the_error_even_if_the_stored_text_cuts_it() {
        for (text, error, headline) in [
            ("job a failed: exit code 1: no  disk", "exit code 1: no\n\tdisk\n", "job a failed"),
            (
                "job a: step b failed: 坏了: disk is; see `x`",
                "坏了: disk is full",
                "job a: step b failed; see `x`",
            ),
            ("job a: it is late", "invalid", "job a: it is late"),
            ("job a: it is late", "", "job a: it is late"),
        ] {
            assert_eq!(without_error(text, error), headline);
        }
    }

    #[test]
    fn long_traceback_keeps_both_ends_and_no_control_character() {
        let frames = String::from_iter((1..=50).map(|n| format!("\n\tat \x1b[31mframe{n}\x1b[0m")));
        let failure = job_failure("t", &format!("Boom\x1b]0;title\x07{frames}"), &[]);
        assert_eq!(
            ErrorParts::of(failure.error(), 1).traceback,
            ["    at frame1", "[48 more lines]", "    at frame50"]
        );
        let text = source().chat(&[failure], LOG_LINES_MAX);
        assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
    }
}
