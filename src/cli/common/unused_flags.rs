//! Finds flags that were typed but have no effect. They only cause a warning, because scripts that pass them must keep
//! working.

use super::arguments::Invocation;
use super::time_args::TypedTime;

/// The global flags that configure the connection to a cluster.
const CONNECTION: [&str; 5] = ["addr", "tls", "ca_file", "token_file", "request_timeout"];

/// Commands that never connect to a cluster as a client, with all their subcommands.
const LOCAL: [&str; 16] = [
    "checkpoint",
    "cluster recover",
    "cluster reinstate",
    "completions",
    "config",
    "cron",
    "dev",
    "fail-store discard",
    "fail-store list",
    "fail-store status",
    "help",
    "outbox schema",
    "snapshot inspect",
    "snapshot restore",
    "tls",
    "version",
];

/// Commands whose output has only one format.
const UNFORMATTED: [&str; 7] =
    ["checkpoint", "completions", "dev", "help", "jobtracker", "outbox schema", "tasktracker run"];

/// Returns one warning for each flag that has no effect.
pub(crate) fn flags(line: &Invocation<'_>) -> Vec<String> {
    let mut warnings = Warnings { line, found: Vec::new() };
    warnings.global();
    warnings.subcommand();
    warnings.found
}

/// Whether the command connects to a cluster as a client.
fn connects(line: &Invocation<'_>) -> bool {
    let is_local =
        LOCAL.iter().any(|local| line.path == *local || line.path.starts_with(&format!("{local} ")));
    let is_local = is_local && !(line.path == "cron preview" && line.has("calendar"));
    !(is_local || line.path == "jobtracker" || line.path == "doctor" && line.has("data_dir"))
}

struct Warnings<'a> {
    line: &'a Invocation<'a>,
    found: Vec<String>,
}

impl Warnings<'_> {
    /// Warns about those of the flags `ids` that were typed.
    fn ignored(&mut self, ids: &[&str], why: &str) {
        let typed = ids.iter().filter(|id| self.line.has(id));
        self.found.extend(typed.map(|id| format!("{} has no effect {why}", self.line.name(id))));
    }

    fn global(&mut self) {
        let (line, path) = (self.line, self.line.path.as_str());
        if path == "jobtracker" {
            self.ignored(&CONNECTION, "on a JobTracker; its settings are in `raftsman help configuration`");
        } else if !connects(line) {
            self.ignored(&CONNECTION, &format!("here: `{path}` does not connect to a cluster"));
        }
        if UNFORMATTED.contains(&path) {
            self.ignored(&["output", "no_headers"], &format!("on `{path}`"));
        } else if line.has("raw") {
            self.ignored(&["output", "no_headers"], "with --raw");
        } else if line.has("output") && !["table", "wide"].contains(&line.value("output").as_str()) {
            self.ignored(&["no_headers"], "unless the output is a table");
        }
    }

    fn subcommand(&mut self) {
        let line = self.line;
        match line.path.as_str() {
            "job submit" => self.submit(),
            "job update" if (line.has("at") || line.has("first")) && !self.has_time_without_offset() => {
                self.ignored(&["tz"], "on a time that has an offset");
            }
            "job list" if ["waiting", "ready"].contains(&line.value("queue").as_str()) => {
                self.ignored(&["newest"], "on the waiting and ready queues, which keep their order");
            }
            "job steps" if !line.has("step") => self.ignored(&["limit", "all"], "without --step"),
            "cron preview" if is_interval(&line.value("expression")) => {
                self.ignored(&["dst"], "on @every, which is a fixed interval");
            }
            "node log-level" if !line.has("filter") => self.ignored(&["span"], "without a FILTER"),
            "tasktracker list" if line.value("node_type") != "tasktracker" => {
                self.ignored(&["node_type"], "on `tasktracker list`; use `node list`");
            }
            "tasktracker run" => self.tasktracker(),
            _ => {}
        }
    }

    fn submit(&mut self) {
        let line = self.line;
        if !line.has("cron") {
            if !self.has_time_without_offset() {
                self.ignored(&["tz"], "without --cron, or a time without an offset in --at or --first");
            }
            self.ignored(&["dst"], "without --cron");
        } else if is_interval(&line.value("cron")) {
            let flags: &[&str] = if self.has_time_without_offset() { &["dst"] } else { &["tz", "dst"] };
            self.ignored(flags, "on @every, which is a fixed interval");
        }
        if !line.has("every") {
            self.ignored(&["count", "first"], "without --every");
        }
        if !line.has("cron") && !line.has("every") {
            self.ignored(&["allow_overlap"], "without --cron or --every");
            if line.value("misfire") != "skip" {
                self.ignored(&["misfire_after"], "on a one-time job without --misfire skip");
            }
        }
        if line.value("retries") == "0" {
            self.ignored(&["backoff", "jitter"], "without --retries");
        } else if !line.value("backoff").contains("..") {
            self.ignored(&["jitter"], "on a fixed --backoff; give a range such as 1s..1h");
        }
    }

    fn tasktracker(&mut self) {
        self.ignored(&["request_timeout"], "on `tasktracker run`, which reconnects without a time limit");
        let shell_flags = ["grace", "background", "exit_success", "exit_later", "exit_failed"];
        if self.line.value("runner") == "http" {
            self.ignored(&shell_flags, "with --runner http");
        } else if !self.line.has("runner") {
            self.ignored(&shell_flags, "without --runner shell");
        }
        if !self.line.has("http_cert_file") {
            self.ignored(&["http_tls"], "without --http-cert-file");
        }
    }

    fn has_time_without_offset(&self) -> bool {
        let is_civil = |id| matches!(self.line.matches.get_one(id), Some(TypedTime::Civil(_)));
        ["at", "first", "start", "end"].into_iter().any(is_civil)
    }
}

fn is_interval(expression: &str) -> bool {
    expression.trim_start().starts_with("@every")
}
