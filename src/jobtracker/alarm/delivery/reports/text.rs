//! Writes the reports of runs for people and for webhooks. They show the end of the log, and never a result or an input.
//!
//! Every line after a report's first is indented, so that a job's output cannot pass for another report or an alarm.

use raftsman_domain::presentation::{is_generated_task_id, terminal_text};
use raftsman_state_machine::schema::row::FinalState;
use serde_json::{Value, json};

use super::super::chat::{Chat, Post};
use super::super::notification::NotificationSource;
use super::{LINES_MAX, Report};

/// Returns the subject and the text of one email.
pub(in crate::alarm::delivery) fn mail(source: &NotificationSource, reports: &[Report]) -> (String, String) {
    let first = reports.first().map(Report::headline).unwrap_or_default();
    let more = if reports.len() > 1 { format!(", and {} more", reports.len() - 1) } else { String::new() };
    (format!("[raftsman] {first}{more}"), text(source, reports, LINES_MAX))
}

/// Returns how many of the first reports fit in one message with their output, and that message. If the first alone is too
/// long, it loses its oldest lines.
pub(in crate::alarm::delivery) fn chat(
    chat: Chat,
    source: &NotificationSource,
    reports: &[Report],
) -> (usize, Post) {
    let escaped = |count: usize, lines: usize| {
        chat.escape(&format!("[raftsman] {}", text(source, &reports[..count], lines)))
    };
    let count =
        (2..=reports.len()).take_while(|count| chat.fits(&escaped(*count, LINES_MAX))).last().unwrap_or(1);
    let lines = (1..=LINES_MAX).rev().find(|lines| chat.fits(&escaped(count, *lines))).unwrap_or(0);
    let link = reports.first().map(|first| source.link(&first.queued.job));
    (count, Post { text: escaped(count, lines), link })
}

/// Returns the JSON body of a webhook. Fields may be added but never changed.
pub(in crate::alarm::delivery) fn webhook(source: &NotificationSource, reports: &[Report]) -> Value {
    let describe = |report: &Report| {
        let (queued, job) = (&report.queued, &report.queued.job);
        json!({
            "event_id": format!("{}/report/{}", source.cluster, queued.run),
            "node_group": job.node_group, "task_id": job.task_id, "kind": job.kind, "owner": job.owner, "tags": job.tags,
            "job_id": job.job.to_string(), "run_id": queued.run.to_string(), "url": source.webhook_link(job),
            "outcome": report.outcome(), "ended_at": queued.ended.to_string(),
            "log": report.output.lines, "log_incomplete": report.output.is_partial || report.has_lost_output(),
            "dropped": queued.dropped,
        })
    };
    let reports = Vec::from_iter(reports.iter().map(describe));
    json!({ "version": 1, "state": "report", "cluster": source.cluster, "node": source.node, "reports": reports })
}

fn text(source: &NotificationSource, reports: &[Report], lines_max: usize) -> String {
    let mut lines = Vec::new();
    for report in reports {
        lines.push(report.headline());
        lines.extend(report.details(source, lines_max).iter().map(|line| format!("    {line}")));
    }
    format!("{}\n\nSent by JobTracker {} of cluster {}.\n", lines.join("\n"), source.node, source.cluster)
}

impl Report {
    fn headline(&self) -> String {
        let job = &self.queued.job;
        let name = if is_generated_task_id(job.task_id.as_str()) {
            format!("a job of kind {}", job.kind)
        } else {
            format!("job {}", job.task_id)
        };
        let outcome = match self.queued.final_state {
            FinalState::Succeeded => "succeeded",
            FinalState::Failed | FinalState::Dead => "failed",
            FinalState::Cancelled => "was cancelled",
            FinalState::Skipped { .. } => "was skipped",
        };
        terminal_text(&format!("REPORT {name} in node group {} {outcome}", job.node_group))
    }

    fn outcome(&self) -> &'static str {
        match self.queued.final_state {
            FinalState::Succeeded => "succeeded",
            FinalState::Failed => "failed",
            FinalState::Dead => "dead",
            FinalState::Cancelled => "cancelled",
            FinalState::Skipped { .. } => "skipped",
        }
    }

    fn has_lost_output(&self) -> bool {
        self.queued.has_output && self.output.lines.is_empty()
    }

    fn details(&self, source: &NotificationSource, lines_max: usize) -> Vec<String> {
        let mut lines = vec![source.link(&self.queued.job), format!("ended {}", self.queued.ended)];
        match self.queued.dropped {
            0 => {}
            1 => lines.push("1 earlier report was dropped, because the queue was full".into()),
            count => lines.push(format!("{count} earlier reports were dropped, because the queue was full")),
        }
        let omitted = self.output.lines.len().saturating_sub(lines_max);
        if self.has_lost_output() {
            lines.push("the log has no text, or is no longer retained".into());
        } else if !self.output.lines.is_empty() {
            lines.push(
                if omitted > 0 || self.output.is_partial { "part of the output:" } else { "output:" }.into(),
            );
        }
        lines.extend(self.output.lines[omitted..].iter().map(|line| format!("| {}", terminal_text(line))));
        lines
    }
}
