//! Writes notifications for people: the job's name, the error's message, the traceback and the last output, each of them once.
//!
//! A job's input never appears. Every line after an alarm's first is indented, so that a job's output cannot pass for
//! another alarm.

mod error_parts;

use raftsman_domain::presentation::{error_line, is_generated_task_id, terminal_text};
use raftsman_domain::{AlarmRule, AlarmSeverity};
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::job_alarm::{AlarmJob, LAST_ERROR};

use self::error_parts::{ErrorParts, REPETITION_BYTES_MIN, repeats};
use super::AlarmView;
use super::incident::cause;
use super::notification::{MAIL_LINES_MAX, Notification, NotificationSource};
use super::run_log::{LOG_LINES_MAX, one_line};
use crate::health::option;

/// The room for the names of affected jobs, which is a third of the smallest chat message.
const JOBS_BYTES_MAX: usize = 700;
/// The room for the names of tripped keys.
const KEYS_BYTES_MAX: usize = 400;
/// How many further causes a message names. More would not fit in the smallest chat message.
const NEW_CAUSES_MAX: usize = 4;
/// How much of a job's description is shown.
const DESCRIPTION_BYTES_MAX: usize = 300;

impl NotificationSource {
    /// Returns the subject and the text of one email that covers all `notifications`.
    pub(super) fn mail(&self, notifications: &[Notification]) -> (String, String) {
        (title(notifications), self.text(notifications, LOG_LINES_MAX))
    }

    /// Returns a chat message. The first line of a single alarm already says all that a title would.
    pub(super) fn chat(&self, notifications: &[Notification], log_lines_max: usize) -> String {
        let text = self.text(notifications, log_lines_max);
        match notifications {
            [_] => format!("[raftsman] {text}"),
            _ => format!("{}\n{text}", title(notifications)),
        }
    }

    /// Each alarm gets at most `log_lines_max` lines of output, and as many from each end of its traceback.
    fn text(&self, notifications: &[Notification], log_lines_max: usize) -> String {
        let mut lines = Vec::new();
        for notification in notifications.iter().take(MAIL_LINES_MAX) {
            let AlarmView { rule, subject, .. } = &*notification.alarm;
            lines.push(format!(
                "{} {rule} {subject}: {}",
                status_label(notification),
                notification.headline()
            ));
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
        let is_detailed = notification.pending.transition == AlarmTransition::Raised && log_lines_max > 0;
        let parts = if is_detailed {
            ErrorParts::of(notification.error(), log_lines_max)
        } else {
            ErrorParts::default()
        };
        if let Some(job) = notification.job() {
            let error = notification.error_line();
            lines.extend((!error.is_empty()).then(|| format!("error: {error}")));
            lines.extend(parts.message.iter().map(|line| format!("| {line}")));
            let place = notification.run.origin.as_ref().map(|origin| origin.place()).unwrap_or_default();
            lines.extend((!place.is_empty()).then(|| format!("at {}", terminal_text(&place))));
            let owner = job.owner.as_ref().map(|owner| format!(", owner {owner}")).unwrap_or_default();
            let label = if has_generated_id(job) { "kind" } else { "task" };
            lines.push(format!("{label} {}, node group {}{owner}", name(job), job.node_group));
            let description =
                truncate_utf8(terminal_text(&notification.run.description), DESCRIPTION_BYTES_MAX);
            lines.extend((!description.is_empty()).then(|| format!("description: {description}")));
            lines.push(self.link(job));
            lines.extend(notification.advice());
            lines.extend(self.cause_lines(notification));
            if let keys @ [_, _, ..] = &notification.run.tripped_keys[..] {
                let names = Vec::from_iter(keys.iter().map(|key| (key.clone(), 1)));
                lines.push(format!("latest tripped keys: {}", list(&names, KEYS_BYTES_MAX)));
            }
        }
        let (raised, recovered) = notification.period();
        let verb = if notification.ending.is_unresolved { "ended" } else { "recovered" };
        let over = recovered.map_or(String::new(), |at| format!(", {verb} {at}"));
        lines.push(format!("raised {raised}{over}"));
        lines.extend(incident_lines(notification));
        if is_detailed {
            lines.extend(quoted("traceback:", &parts.traceback));
            let output = output(notification);
            lines.extend(quoted("last output:", &output[output.len().saturating_sub(log_lines_max)..]));
        }
        lines
    }

    /// Names the failure group of the run, and the other causes that are new to the target.
    fn cause_lines(&self, notification: &Notification) -> Vec<String> {
        let (causes, group) = (&notification.run.new_causes, notification.run.failure_group.as_ref());
        let group = group.filter(|_| notification.pending.transition == AlarmTransition::Raised);
        let mut lines = Vec::from_iter(group.map(|group| format!("failure group {group}")));
        for job in causes.iter().take(NEW_CAUSES_MAX) {
            lines.push(format!("also failed: {}: {} {}", name(job), job.error, self.link(job)));
        }
        if causes.len() > NEW_CAUSES_MAX {
            lines.push(format!("and {} more causes: raftsman job problems", causes.len() - NEW_CAUSES_MAX));
        }
        lines
    }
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

/// Returns the email subject, which names the most severe alarm.
fn title(notifications: &[Notification]) -> String {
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
    format!("[raftsman] {} {} {}{more}", status_label(worst), worst.alarm.rule, worst.alarm.subject)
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
        || incident.quotes_error() && !notification.error().is_empty();
    let cause = if is_obvious { String::new() } else { format!(", caused by {}", incident.cause) };
    let joins = if report.is_update { "joins " } else { "" };
    let mut lines = vec![format!("{joins}incident {}{cause}", incident.id)];
    if report.jobs.len() <= usize::from(notification.job().is_some()) {
        return lines;
    }
    // Jobs with generated ids share the name of their kind.
    let mut names = Vec::<(String, usize)>::new();
    for job in &report.jobs {
        let name = format!("{}/{}", job.node_group, name(job));
        match names.iter_mut().find(|(known, _)| *known == name) {
            Some((_, count)) => *count += 1,
            None => names.push((name, 1)),
        }
    }
    let names = list(&names, JOBS_BYTES_MAX);
    let bound = if report.has_more_jobs { "at least " } else { "" };
    let further = if report.is_update { "further " } else { "" };
    lines.push(format!("{further}affected jobs ({bound}{}): {names}", report.jobs.len()));
    lines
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
        let (type_name, file, function) = ("ValueError".into(), "app.py".into(), "send".into());
        failure.run.origin = Some(Arc::new(ErrorOrigin { type_name, file, function, line: 7 }));
        expect![[r#"
            [raftsman] WARNING run_failures reports/sh#1-2: 3 runs of kind sh in node group reports failed
                error: ValueError: bad address
                at app.py:7 in send
                kind sh, node group reports, owner finance
                description: Sends the welcome mail
                https://console.example/jobs/42.0?open=42.0%2F3
                `raftsman job problems -g reports` lists them by cause; for the latest one, retry the failed run with `raftsman job retry 42.0/3`
                raised 1970-01-01T00:00:01.000Z
                traceback:
                | Traceback (most recent call last):
                |   File "app.py", line 7, in send
                |     raise ValueError("bad address")
                last output:
                | connecting

            Sent by JobTracker n1 of cluster c1.
        "#]]
        .assert_eq(&source().chat(&[failure], LOG_LINES_MAX));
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
