//! Reduces the exported logs to the events that the rules for gates, calendars and job sets need: requests, plans, and the
//! starts and ends of executions. Unlike run histories, the log also covers jobs that were deleted or have expired.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::checker::WallTime;
use crate::history::format::{AppliedCommand, AppliedEntry};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LogEvent {
    pub(super) index: u64,
    /// The cluster time in milliseconds.
    pub(super) at: i64,
    pub(super) kind: LogEventKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LogEventKind {
    /// The first command with this request id.
    Request {
        id: String,
    },
    Start {
        task: String,
        run: String,
        due: i64,
    },
    End {
        task: String,
        end: End,
    },
    /// A plan for a job with a calendar. It covers the occurrences up to `until`.
    Plan {
        job: String,
        until: i64,
        /// False if the reply is missing, or if it rejects the plan of any job in the command.
        is_accepted: bool,
    },
    /// No JobTracker exported this entry, or a reply of it that matters.
    Gap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum End {
    Succeeded,
    Failed,
    /// The execution was reclaimed or interrupted.
    Lost,
    /// The TaskTracker returned the execution before it began.
    Returned,
}

/// Collects the entries of all JobTrackers, and prefers the copies that have replies.
#[derive(Debug, Default)]
pub(crate) struct MergedLog {
    entries: BTreeMap<u64, AppliedEntry>,
    /// The digest that each JobTracker exported for each index.
    pub(crate) digests: BTreeMap<u64, BTreeMap<String, String>>,
}

#[derive(Debug, Default)]
struct Reader {
    requests: BTreeSet<String>,
    /// The task id and the session of each current execution.
    executions: BTreeMap<String, (String, String)>,
    /// The newest session of each TaskTracker.
    sessions: BTreeMap<String, String>,
    found: Vec<LogEventKind>,
}

impl MergedLog {
    pub(crate) fn add(&mut self, node: &str, entries: Vec<AppliedEntry>) {
        for entry in entries {
            if let Some(digest) = &entry.digest {
                self.digests.entry(entry.index).or_default().insert(node.into(), digest.clone());
            }
            if entry.digest.is_some() || !self.entries.contains_key(&entry.index) {
                self.entries.insert(entry.index, entry);
            }
        }
    }

    /// # Errors
    /// If a time in the log is malformed.
    pub(crate) fn events(&self) -> anyhow::Result<Vec<LogEvent>> {
        let (mut reader, mut events, mut next, mut at) = (Reader::default(), Vec::new(), 1, 0);
        for (&index, entry) in &self.entries {
            if index > next {
                events.extend([next, index - 1].map(|index| LogEvent { index, at, kind: LogEventKind::Gap }));
            }
            next = index + 1;
            for command in &entry.commands {
                at = at.max(millis(&entry.at)?);
                reader.read(command).with_context(|| format!("log entry {index}"))?;
                events.extend(reader.found.drain(..).map(|kind| LogEvent { index, at, kind }));
            }
        }
        Ok(events)
    }
}

impl Reader {
    fn read(&mut self, applied: &AppliedCommand) -> anyhow::Result<()> {
        let mut members = applied.command.as_object().into_iter().flatten();
        let Some((name, fields)) = members.find(|(name, _)| !["actor", "guard"].contains(&name.as_str()))
        else {
            return Ok(());
        };
        if let Some(id) = fields["request"]["id"].as_str()
            && self.requests.insert(id.into())
        {
            self.found.push(LogEventKind::Request { id: id.into() });
        }
        match (name.as_str(), &applied.reply) {
            ("dispatch" | "tracker_online", None) => self.found.push(LogEventKind::Gap),
            ("dispatch", Some(reply)) => {
                for push in items(&reply["dispatched"]["pushes"]) {
                    let (task, due) = (text(&push["task_id"]), millis(&text(&push["due"]))?);
                    self.executions
                        .insert(text(&push["execution"]), (task.clone(), text(&fields["session"])));
                    self.found.push(LogEventKind::Start { task, run: text(&push["run"]), due });
                }
            }
            ("tracker_online", Some(reply)) if reply["online"].is_string() => {
                let new = text(&reply["online"]);
                let old = self.sessions.insert(text(&fields["identity"]), new.clone());
                if let Some(old) = old.filter(|old| *old != new) {
                    for held in items(&fields["holds"]) {
                        let taken_over =
                            self.executions.get_mut(&text(held)).filter(|(_, session)| *session == old);
                        taken_over.into_iter().for_each(|(_, session)| session.clone_from(&new));
                    }
                    self.end_session(&old);
                }
            }
            ("plan", reply) => {
                let is_accepted = reply.as_ref().is_some_and(|reply| reply["done"].is_object());
                for plan in items(&fields["jobs"]).filter(|plan| plan["calendar_revision"].is_u64()) {
                    let is_open_ended = plan["ended"] == true || plan["idle_until"].is_string();
                    let last = items(&plan["instants"]).last().filter(|_| !is_open_ended);
                    let until = last.map_or(Ok(i64::MAX), |last| millis(&text(last)))?;
                    self.found.push(LogEventKind::Plan { job: text(&plan["job"]), until, is_accepted });
                }
            }
            ("tracker_offline", _) => self.end_session(&text(&fields["session"])),
            ("complete", _) => {
                for result in items(&fields["results"]) {
                    let end = if result["action"] == "success" { End::Succeeded } else { End::Failed };
                    self.end(&text(&result["execution"]), end);
                }
            }
            ("return" | "reclaim", _) => {
                let end = if fields["began"] == false { End::Returned } else { End::Lost };
                items(&fields["executions"]).for_each(|execution| self.end(&text(execution), end));
            }
            _ => {}
        }
        Ok(())
    }

    fn end_session(&mut self, ended: &str) {
        let on_session = self.executions.iter().filter(|(_, (_, session))| session == ended);
        let executions: Vec<String> = on_session.map(|(execution, _)| execution.clone()).collect();
        executions.iter().for_each(|execution| self.end(execution, End::Lost));
    }

    fn end(&mut self, execution: &str, end: End) {
        self.found.extend(self.executions.remove(execution).map(|(task, _)| LogEventKind::End { task, end }));
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn millis(time: &str) -> anyhow::Result<i64> {
    Ok(time.parse::<WallTime>().map_err(anyhow::Error::msg)?.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_request_and_each_end_of_an_execution_counts_once() {
        const AT: &str = "1970-01-01T00:00:01Z";
        let push = |id: &str| json!({"execution": id, "run": id, "task_id": id, "due": AT});
        let online = |holds: &[&str]| json!({"tracker_online": {"identity": "w1", "holds": holds}});
        let complete = |id: &str| json!({"complete": {"results": [{"execution": id, "action": "success"}]}});
        let once = json!({"once": {"request": {"id": "r"}}, "actor": {}});
        let commands = [
            (online(&[]), Some(json!({"online": "1.0"}))),
            (once.clone(), None),
            (once, None),
            (
                json!({"dispatch": {"session": "1.0"}}),
                Some(json!({"dispatched": {"pushes": [push("7"), push("8")]}})),
            ),
            (online(&["8"]), Some(json!({"online": "5.0"}))),
            (complete("7"), None),
            (complete("8"), None),
            (json!({"dispatch": {"session": "5.0"}}), None),
        ];
        let entry = |(index, (command, reply))| {
            let commands = vec![AppliedCommand { command, reply }];
            AppliedEntry { index, term: 1, at: AT.into(), digest: None, commands }
        };
        let mut log = MergedLog::default();
        log.add("n1", (1..).zip(commands).map(entry).collect());
        let start = |id: &str| LogEventKind::Start { task: id.into(), run: id.into(), due: 1_000 };
        let end = |id: &str, end| LogEventKind::End { task: id.into(), end };
        let request = LogEventKind::Request { id: "r".into() };
        let kinds: Vec<_> = log.events().unwrap().into_iter().map(|event| event.kind).collect();
        let ends = [end("7", End::Lost), end("8", End::Succeeded), LogEventKind::Gap];
        assert_eq!(kinds, [[request, start("7"), start("8")], ends].concat());
    }
}
