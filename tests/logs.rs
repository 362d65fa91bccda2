//! Tests a JobTracker's JSON logs against the names in docs/operations/monitoring.md, and tests that its log
//! level can be raised temporarily.

mod ports;

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStderr, Command, Output, Stdio};

use serde_json::Value;

/// A JobTracker that logs JSON; it ends with the test.
struct Node {
    process: Child,
    log: BufReader<ChildStderr>,
    address: String,
    _data: tempfile::TempDir,
}

impl Node {
    fn start() -> Node {
        let mut node = Node::begin(&[]);
        let started = node.until(|line| line["fields"]["message"] == "started");
        node.address = started["fields"]["client"].as_str().expect("it says where it listens").into();
        node
    }

    /// One that begins to start.
    fn begin(environment: &[(&str, &str)]) -> Node {
        let data = tempfile::tempdir().expect("a temporary directory");
        let line = "jobtracker --node-name n1 --listen-client 127.0.0.1:0 --listen-peer 127.0.0.1:0 --log-format json";
        let mut process = raftsman(line)
            .envs(environment.iter().copied())
            .arg("--data-dir")
            .arg(data.path())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary is built");
        let log = BufReader::new(process.stderr.take().expect("it is piped"));
        Node { process, log, address: String::new(), _data: data }
    }

    fn tell_to_stop(&self) {
        let sent = Command::new("kill").args(["-TERM", &self.process.id().to_string()]).status();
        assert!(sent.expect("there is a kill command").success());
    }

    /// The next line that is wanted. All before it have the names of the page, too.
    fn until(&mut self, wanted: impl Fn(&Value) -> bool) -> Value {
        loop {
            let mut text = String::new();
            assert!(self.log.read_line(&mut text).expect("it logs text") > 0, "it ended too early");
            let line: Value = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
            check(&line);
            if wanted(&line) {
                return line;
            }
        }
    }

    fn run(&self, line: &str) -> Output {
        raftsman(line).env("RAFTSMAN_ADDR", &self.address).output().expect("the binary is built")
    }

    /// What it logs now.
    fn level(&self) -> Value {
        let shown = self.run("node log-level -o json");
        let mut nodes: Vec<Value> = serde_json::from_slice(&shown.stdout).expect("it is JSON");
        assert_eq!(nodes.len(), 1, "{nodes:?}");
        nodes.remove(0)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _gone = self.process.kill();
        let _reaped = self.process.wait();
    }
}

/// The binary without whatever the environment of this test says.
fn raftsman(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftsman"));
    command.args(line.split_whitespace()).stdin(Stdio::null());
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("RAFTSMAN_") {
            command.env_remove(name);
        }
    }
    command
}

fn check(line: &Value) {
    let object = line.as_object().expect("a line is an object");
    for name in ["timestamp", "level", "fields", "target"] {
        assert!(object.contains_key(name), "{name} is missing: {line}");
    }
    let mut others =
        object.keys().filter(|name| !["timestamp", "level", "fields", "target"].contains(&name.as_str()));
    assert!(others.all(|name| name == "span" || name == "spans"), "{line}");
    let time = line["timestamp"].as_str().expect("a time is text");
    assert!(time.ends_with('Z') && time.parse::<jiff::Timestamp>().is_ok(), "{line}");
    assert!(
        ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"].contains(&line["level"].as_str().unwrap_or("")),
        "{line}"
    );
}

#[test]
fn each_line_has_the_names_of_the_page() {
    let mut node = Node::start();
    node.tell_to_stop();
    let stopped = node.until(|line| line["fields"]["message"] == "stopped");
    assert_eq!((stopped["fields"]["name"].as_str(), stopped["level"].as_str()), (Some("n1"), Some("INFO")));
    let page = include_str!("../docs/operations/monitoring.md");
    for name in ["timestamp", "level", "target", "fields.message", "fields.name", "span"] {
        assert!(page.contains(&format!("`{name}`")), "docs/operations/monitoring.md has no {name}");
    }
}

#[test]
fn a_node_that_is_told_to_stop_while_it_starts_ends_well() {
    // Consensus says what it finds on the disk before the node has started.
    let mut node = Node::begin(&[("RAFTSMAN_LOG", "info")]);
    node.until(|line| line["target"].as_str().is_some_and(|target| target.starts_with("openraft")));
    node.tell_to_stop();
    std::io::copy(&mut node.log, &mut std::io::sink()).expect("it can be read");
    assert!(node.process.wait().expect("it was started").success());
}

#[test]
fn a_node_logs_more_for_a_while_and_then_what_it_did() {
    let mut node = Node::start();
    let configured = node.level();
    assert_eq!(configured["filter"], configured["configured_filter"]);
    let changed = node.run("node log-level raftsman=debug,h2=debug --for 1s --node n1");
    assert!(changed.status.success(), "{changed:?}");
    node.until(|line| line["level"] == "DEBUG");
    node.until(|line| line["fields"]["message"] == "restored the configured log filter");
    assert_eq!(node.level(), configured);

    assert!(node.run("node log-level warn --for 1h").status.success());
    let changed = node.level();
    assert_eq!((changed["filter"].as_str(), changed["stays"].is_string()), (Some("warn"), true));
    assert!(node.run("node log-level --reset").status.success());
    assert_eq!(node.level(), configured);
}

#[test]
fn a_level_that_is_none_changes_nothing() {
    let node = Node::start();
    let configured = node.level();
    for (line, code, said) in [
        ("node log-level dbug", 2, "filter"),
        ("node log-level debug --for 2d", 2, "keep_for"),
        ("node log-level debug --node n9", 3, "n9"),
    ] {
        let refused = node.run(line);
        let text = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(code), "{line}: {text}");
        assert!(text.contains(said), "{line}: {text}");
    }
    assert_eq!(node.level(), configured);
}

#[test]
fn a_check_tells_alive_from_ready_by_its_exit_code() {
    let node = Node::start();
    assert_eq!(node.run("node check").status.code(), Some(0));
    assert_eq!(node.run("node check --ready").status.code(), Some(4), "it is in no cluster yet");
    let address = ports::reserve("127.0.0.1");
    let checked = raftsman(&format!("node check --addr {address} --patience 1s")).status();
    assert_eq!(checked.expect("it runs").code(), Some(4));
}
