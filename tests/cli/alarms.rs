//! Tests `raftsman alarm` and the notification about a failed job.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use raftsman_test_kit::wait::{self, TIMEOUT};
use serde_json::Value;

use crate::support::{DevCluster, JobTrackers, capture, input};

/// Starts a webhook on loopback, and returns its URL and the bodies that it receives.
pub(crate) fn webhook() -> (String, Receiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let url = format!("http://{}/t0ken", listener.local_addr().expect("the listener is bound"));
    let (sender, bodies) = channel();
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            let mut socket = BufReader::new(socket.expect("the connection is accepted"));
            let headers: Vec<String> =
                socket.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let length =
                headers.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
            let mut body = vec![0; length.expect("the request has a length")];
            socket.read_exact(&mut body).expect("the body arrives");
            socket.get_mut().write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("the sender waits");
            if sender.send(serde_json::from_slice(&body).expect("the body is JSON")).is_err() {
                return;
            }
        }
    });
    (url, bodies)
}

#[test]
fn target_takes_credentials_from_stdin_a_file_and_the_environment() {
    let dev = DevCluster::start();
    let (url, bodies) = webhook();
    let set =
        ["alarm", "set-target", "pager", "--type", "pagerduty", "--owner", "finance", "--tag", "nightly"];
    let tested_key = || {
        dev.succeed(&["alarm", "test", "pager"]);
        bodies.recv_timeout(TIMEOUT).expect("the test arrives")["routing_key"].clone()
    };

    let mut command = dev.command(&[&set[..], &["--url-file", "-"]].concat());
    command.env("RAFTSMAN_TARGET_SECRET", "first-key").stdin(input(&format!("{url}\n")));
    let (code, stdout, _) = capture(&mut command);
    assert!(code == 0 && stdout.contains("created"), "{stdout}");
    assert_eq!(tested_key(), "first-key");

    let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    let from_file =
        [&set[..], &["--url", &url, "--secret-file", file.path().to_str().expect("the path is UTF-8")]]
            .concat();
    let (code, _, stderr) = dev.run(&from_file);
    assert!(code == 2 && stderr.contains("is empty"), "{stderr}");
    std::fs::write(file.path(), "second-key\n").expect("the file is writable");
    assert!(dev.succeed(&from_file).contains("updated"));
    assert_eq!(tested_key(), "second-key");

    let listed =
        dev.succeed(&["alarm", "targets", "-o", "wide"]) + &dev.succeed(&["alarm", "targets", "-o", "json"]);
    assert!(listed.contains("pagerduty") && listed.contains("owner=finance tag=nightly"), "{listed}");
    assert!(!listed.contains("t0ken") && !listed.contains("second-key"), "{listed}");
    assert!(dev.succeed(&["alarm", "delete-target", "pager"]).contains("deleted"));
    assert_eq!(dev.succeed(&["alarm", "targets", "--no-headers"]), "");
}

#[test]
fn failed_job_is_reported_with_its_owner_log_and_link() {
    let dev = DevCluster::start();
    let (url, bodies) = webhook();
    dev.succeed(&[
        "alarm",
        "set-target",
        "finance",
        "--type",
        "webhook",
        "--url",
        &url,
        "--owner",
        "finance",
    ]);
    let script = "seq 30; exit 3";
    dev.succeed(&[
        "job",
        "submit",
        "sh",
        "--task-id",
        "ledger",
        "--owner",
        "finance",
        "--retries",
        "0",
        "--payload",
        script,
    ]);

    let body = bodies.recv_timeout(TIMEOUT).expect("the notification arrives");
    let job = &body["job"];
    assert!(job["task_id"] == "ledger" && job["owner"] == "finance" && job["error"] != "", "{body}");
    let log = job["log"].as_array().expect("the log is a list");
    assert!(log.len() == 10 && log.contains(&"30".into()) && !log.contains(&"1".into()), "{body}");
    let page = format!("{}/jobs/{}?open=", dev.address, job["job_id"].as_str().expect("the id is a string"));
    assert!(job["url"].as_str().is_some_and(|url| url.contains(&page)), "{body}");
    assert!(dev.succeed(&["alarm", "list", "--raised"]).contains("ledger"));
}

#[test]
fn failed_workflow_is_reported_with_the_log_of_the_step_that_failed() {
    const WORKFLOW: &str = "
task_id: closing
node_group: default
steps:
  - {name: first, kind: sh, payload: echo fine}
  - name: nested
    after: [first]
    steps:
      - {name: second, kind: sh, payload: echo broken; exit 3, retry: {retries_max: 0}}
";
    let dev = DevCluster::start();
    let (url, bodies) = webhook();
    dev.succeed(&["alarm", "set-target", "all", "--type", "webhook", "--url", &url]);
    let directory = tempfile::tempdir().expect("a temporary directory can be created");
    let file = directory.path().join("closing.yaml");
    std::fs::write(&file, WORKFLOW).expect("the directory is writable");
    dev.succeed(&["job", "submit", "-f", file.to_str().expect("the path is UTF-8")]);

    let mut received =
        std::iter::repeat_with(|| bodies.recv_timeout(TIMEOUT).expect("the notification arrives"));
    let body = received.find(|body| body["job"]["task_id"] == "closing").expect("the iterator is endless");
    assert_eq!(body["job"]["log"], serde_json::json!(["broken"]), "{body}");
}

#[test]
fn alarms_are_listed_and_silenced_and_unknown_names_are_rejected() {
    let dev = DevCluster::start();
    let (code, listed, stderr) = dev.run(&["alarm", "list", "--raised", "-o", "json"]);
    assert_eq!((code, listed.trim()), (0, "[]"), "{stderr}");
    let (code, _, stderr) = dev.run(&["alarm", "list", "--local"]);
    assert_eq!(code, 0, "{stderr}");
    let (code, silenced, stderr) =
        dev.run(&["alarm", "silence", "dead_run", "trade", "--for", "2h", "--by", "alice"]);
    assert!(code == 0 && silenced.contains("silenced until"), "{silenced}{stderr}");
    assert!(stderr.contains("warning: \"trade\" is neither a known node group"), "{stderr}");
    let (_, silences, _) = dev.run(&["alarm", "silences", "-o", "jsonl"]);
    let silence: serde_json::Value = serde_json::from_str(silences.trim()).expect("a line is JSON");
    assert_eq!((silence["subject"].as_str(), silence["by"].as_str()), (Some("trade"), Some("alice")));
    assert_eq!(dev.run(&["alarm", "unsilence", "dead_run", "trade"]).0, 0);
    assert_eq!(dev.run(&["alarm", "silences", "--no-headers"]).1, "");
    dev.ok("job submit echo -g stock --in 1d");
    let (code, _, stderr) = dev.run(&["alarm", "silence", "job_blocked", "stock"]);
    assert!(code == 0 && !stderr.contains("warning"), "{stderr}");
    let (code, _, stderr) = dev.run(&["alarm", "silence", "dead"]);
    assert!(
        code == 2 && stderr.contains("rule: unknown rule \"dead\"; the rules are no_tasktracker"),
        "{stderr}"
    );
    let (code, _, stderr) = dev.run(&["alarm", "test", "ops"]);
    assert!(
        code == 2 && stderr.contains("target: unknown alarm target; no targets are configured"),
        "{stderr}"
    );
}

#[test]
fn alarm_whose_condition_has_ended_is_recovering_while_it_stays_raised() {
    let settings =
        ["alarms.evaluate_every=50ms", "alarms.no_tasktracker_after=50ms", "alarms.recover_after=1h"];
    let cluster = JobTrackers::start(&settings);
    let is_raised_and = |recovering: bool| {
        let listed = cluster.json(&["alarm", "list", "--rule", "no_tasktracker"]).to_string();
        listed.contains(r#""raised":true"#) && listed.contains(r#""recovering":true"#) == recovering
    };
    cluster.json(&["job", "submit", "echo", "-g", "idle"]);
    wait::until("the alarm to be raised", || is_raised_and(false));
    cluster.json(&["job", "bulk", "cancel", "-g", "idle", "--yes"]);
    wait::until("the alarm to be recovering", || is_raised_and(true));
    cluster.json(&["job", "submit", "echo", "-g", "idle"]);
    wait::until("the condition to hold again", || is_raised_and(false));
}
