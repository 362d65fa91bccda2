//! Tests a JobTracker's JSON logs against the names in docs/operations/monitoring.md, and tests that its log
//! level can be raised temporarily.

use std::time::Duration;

use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{Log, Process, Signal, node};
use serde_json::Value;

use crate::support::{RAFTSMAN, capture, offline, raftsman, words};

/// A JobTracker that logs JSON and belongs to no cluster.
struct Node {
    process: Process,
    stderr: Log,
    lines_read: usize,
    address: String,
    _data: tempfile::TempDir,
}

impl Node {
    fn start() -> Node {
        let mut node = Node::spawn(&[]);
        let started = node.wait_for_message("started");
        node.address = started["fields"]["client"].as_str().expect("the event has the client address").into();
        node
    }

    /// Starts the process without waiting until it is ready.
    fn spawn(environment: &[(&str, &str)]) -> Node {
        let data = tempfile::tempdir().expect("a temporary directory");
        let stderr = Log::temporary("n1");
        let mut command = node::Node::new("n1").command(RAFTSMAN, data.path());
        command.args(["--log-format", "json"]).envs(environment.iter().copied()).stderr(stderr.writer());
        let process = Process::spawn_with_stdio("n1", &mut command);
        Node { process, stderr, lines_read: 0, address: String::new(), _data: data }
    }

    fn wait_for_message(&mut self, message: &str) -> Value {
        self.wait_for_event(&format!("the message {message:?}"), |line| line["fields"]["message"] == message)
    }

    /// Returns the next matching line, and checks the format of every line up to it.
    fn wait_for_event(&mut self, description: &str, matches: impl Fn(&Value) -> bool) -> Value {
        // Short pauses let a test send a signal before the node has finished starting.
        let found = Wait::new(description).pause_max(Duration::from_millis(1)).until(|| {
            let (exit_status, log) = (self.process.exit_status(), self.stderr.text());
            for text in log.split_inclusive('\n').skip(self.lines_read).filter(|text| text.ends_with('\n')) {
                self.lines_read += 1;
                let line: Value =
                    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"));
                assert_documented_format(&line);
                if matches(&line) {
                    return Some(line);
                }
            }
            assert_eq!(exit_status, None, "the node exited without logging {description}");
            None
        });
        found.expect("the event is logged")
    }

    fn run(&self, line: &str) -> (i32, String, String) {
        capture(raftsman(&words(line)).env("RAFTSMAN_ADDR", &self.address))
    }

    /// Returns the current log filter.
    fn level(&self) -> Value {
        let (_, stdout, _) = self.run("node log-level -o json");
        let mut nodes: Vec<Value> = serde_json::from_str(&stdout).expect("the output is JSON");
        assert_eq!(nodes.len(), 1, "{nodes:?}");
        nodes.remove(0)
    }
}

fn assert_documented_format(line: &Value) {
    let object = line.as_object().expect("a line is an object");
    for name in ["timestamp", "level", "fields", "target"] {
        assert!(object.contains_key(name), "{name} is missing: {line}");
    }
    let mut others =
        object.keys().filter(|name| !["timestamp", "level", "fields", "target"].contains(&name.as_str()));
    assert!(others.all(|name| name == "span" || name == "spans"), "{line}");
    let time = line["timestamp"].as_str().expect("the timestamp is a string");
    assert!(time.ends_with('Z') && time.parse::<jiff::Timestamp>().is_ok(), "{line}");
    assert!(
        ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"].contains(&line["level"].as_str().unwrap_or("")),
        "{line}"
    );
}

#[test]
fn json_log_lines_have_the_documented_fields() {
    let mut node = Node::start();
    node.process.signal(Signal::TERM);
    let stopped = node.wait_for_message("stopped");
    assert_eq!((stopped["fields"]["name"].as_str(), stopped["level"].as_str()), (Some("n1"), Some("INFO")));
    let page = include_str!("../../docs/operations/monitoring.md");
    for name in ["timestamp", "level", "target", "fields.message", "fields.name", "span"] {
        assert!(page.contains(&format!("`{name}`")), "docs/operations/monitoring.md has no {name}");
    }
}

#[test]
fn sigterm_during_startup_exits_cleanly() {
    // openraft logs its stored state before the node has finished starting.
    let mut node = Node::spawn(&[("RAFTSMAN_LOG", "info")]);
    node.wait_for_event("an openraft event", |line| {
        line["target"].as_str().is_some_and(|target| target.starts_with("openraft"))
    });
    node.process.signal(Signal::TERM);
    assert!(node.process.wait().success());
}

#[test]
fn temporary_log_level_expires_or_is_reset() {
    let mut node = Node::start();
    let configured = node.level();
    assert_eq!(configured["filter"], configured["configured_filter"]);
    let changed = node.run("node log-level raftsman=debug,h2=debug --for 1s --node n1");
    assert_eq!(changed.0, 0, "{changed:?}");
    node.wait_for_event("a debug event", |line| line["level"] == "DEBUG");
    node.wait_for_message("restored the configured log filter");
    assert_eq!(node.level(), configured);

    assert_eq!(node.run("node log-level warn --for 1h").0, 0);
    let changed = node.level();
    assert_eq!((changed["filter"].as_str(), changed["stays"].is_string()), (Some("warn"), true));
    assert_eq!(node.run("node log-level --reset").0, 0);
    assert_eq!(node.level(), configured);
}

#[test]
fn invalid_log_level_request_changes_nothing() {
    let node = Node::start();
    let configured = node.level();
    for (line, code, message) in [
        ("node log-level dbug", 2, "filter"),
        ("node log-level debug --for 2d", 2, "keep_for"),
        ("node log-level debug --node n9", 3, "n9"),
    ] {
        let (actual_code, _, text) = node.run(line);
        assert_eq!(actual_code, code, "{line}: {text}");
        assert!(text.contains(message), "{line}: {text}");
    }
    assert_eq!(node.level(), configured);
}

#[test]
fn node_check_distinguishes_liveness_from_readiness() {
    let node = Node::start();
    assert_eq!(node.run("node check").0, 0);
    assert_eq!(node.run("node check --ready").0, 4, "the node has not joined a cluster");
    assert_eq!(offline(&words("node check --request-timeout 1s")).0, 4);
}
