//! Jobs that carry an HTTP request, on real workers: the ids that a receiver gets, and the worker's flags and environment.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_test_kit::{Process, wait};
use sha2::{Digest as _, Sha256};

use crate::support::{DevCluster, http, words};

/// A server on loopback for requests without a body. It responds with the status that the path names.
struct Receiver {
    origin: String,
    /// The `webhook-id` of each request.
    ids: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    fn start() -> Receiver {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let origin = format!("http://{}", listener.local_addr().expect("the listener is bound"));
        let ids = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&ids);
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                let lines = BufReader::new(&socket).lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let id = head.iter().find_map(|line| line.strip_prefix("webhook-id: "));
                recorded.lock().push(id.unwrap_or_default().to_owned());
                let status =
                    head.first().and_then(|line| line.strip_prefix("GET /")?.get(..3)).unwrap_or("400");
                let response =
                    format!("HTTP/1.1 {status} x\r\nconnection: close\r\ncontent-length: 4\r\n\r\ndone");
                let _closed = socket.write_all(response.as_bytes()).is_err();
            }
        });
        Receiver { origin, ids }
    }

    fn request(&self, status: u16) -> String {
        format!(r#"{{"url":"{}/{status}"}}"#, self.origin)
    }

    /// Waits for this many further calls, and returns their distinct ids.
    fn take(&self, count: usize) -> BTreeSet<String> {
        wait::until("the calls to arrive", || self.ids.lock().len() >= count);
        self.ids.lock().drain(..count).collect()
    }
}

#[test]
fn call_id_survives_retries_and_depends_on_the_cluster() {
    let (receiver, dev) = (Receiver::start(), DevCluster::start());
    let submit = format!("job submit raftsman.http --task-id pay --payload {} --wait", receiver.request(500));
    dev.run_line(&format!("{submit} --retries 2 --backoff 10ms"));
    let first = receiver.take(3);
    assert!(first.len() == 1 && first.iter().all(|id| id.starts_with("msg_")), "{first:?}");
    dev.ok("job retry --task-id pay");
    assert_eq!(receiver.take(3), first);
    dev.run_line("job wait --task-id pay");
    dev.ok("job retry --task-id pay --from-start");
    assert!(receiver.take(3).is_disjoint(&first));
    // Two clusters can have the same run id and scheduled time, so the id must also depend on the cluster.
    let cluster = http::json(&dev.address, "/v1/cluster");
    let runs = dev.json("job runs --task-id pay");
    let text = |value: &serde_json::Value| value.as_str().expect("the field is a string").to_owned();
    let run = runs.as_array().into_iter().flatten().find(|run| text(&run["run_id"]).ends_with("/0"));
    let run = run.expect("the first run is listed");
    let planned: jiff::Timestamp = text(&run["planned_time"]).parse().expect("the time is valid");
    let key = format!(
        "{}\n{}:{}:http",
        text(&cluster["cluster_id"]),
        text(&run["run_id"]),
        planned.as_millisecond()
    );
    let hash: String = Sha256::digest(key).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(first, BTreeSet::from([format!("msg_{}", &hash[..32])]));
}

#[test]
fn call_id_differs_between_occurrences_triggers_shards_and_steps() {
    let (receiver, dev) = (Receiver::start(), DevCluster::start());
    let submit = format!("job submit raftsman.http --payload {}", receiver.request(200));
    dev.ok(&format!("{submit} --every 100ms --count 3 --allow-overlap"));
    dev.ok(&format!("{submit} --shards 3"));
    dev.ok(&format!("{submit} --task-id manual --on-demand"));
    for _ in 0..2 {
        dev.ok("job trigger --task-id manual --wait");
    }
    assert_eq!(receiver.take(8).len(), 8);
    let file = tempfile::NamedTempFile::with_suffix(".yaml").expect("a temporary file");
    let step = |name: &str, status: u16| {
        format!("- {{name: {name}, kind: raftsman.http, payload: '{}'}}\n", receiver.request(status))
    };
    let steps = [step("a", 200), step("b", 200), step("c", 500)].concat();
    std::fs::write(file.path(), format!("jobs:\n- name: flow\n  steps:\n{}", steps.replace("- {", "  - {")))
        .expect("the file is writable");
    dev.ok(&format!("apply -f {}", file.path().display()));
    dev.run_line("job wait --task-id flow");
    let ids = receiver.take(3);
    dev.ok("job retry --task-id flow");
    assert!(ids.len() == 3 && receiver.take(1).is_subset(&ids), "{ids:?}");
}

#[test]
fn one_worker_runs_commands_and_allowed_requests_and_uses_no_proxy_for_loopback() {
    let (receiver, proxy, dev) = (Receiver::start(), Receiver::start(), DevCluster::start());
    let line = format!(
        "tasktracker run -g both --runner shell --command cat --kind echo --allow-url {}/200",
        receiver.origin
    );
    let mut command = dev.command(&words(&line));
    command.envs([("http_proxy", proxy.origin.as_str()), ("no_proxy", ""), ("NO_PROXY", "")]);
    let _worker = Process::spawn("worker", &mut command);
    assert_eq!(dev.ok("job submit echo -g both --payload hello --wait --raw"), "hello");
    let submit = |status: u16| {
        format!("job submit raftsman.http -g both --retries 3 --wait --payload {}", receiver.request(status))
    };
    assert_eq!(dev.ok(&format!("{} --raw", submit(200))), "done");
    let (code, stdout, stderr) = dev.run_line(&format!("{} -o json", submit(201)));
    assert!(code != 0 && stdout.contains("FAILED") && stdout.contains("--allow-url"), "{stdout}{stderr}");
    assert_eq!((receiver.ids.lock().len(), proxy.ids.lock().len()), (1, 0));
}

#[test]
fn explain_prints_the_command_of_a_worker_that_makes_the_waiting_call() {
    let (receiver, dev) = (Receiver::start(), DevCluster::start());
    let line = "tasktracker run -g calls --runner shell --command cat";
    let _takes_all_kinds = Process::spawn("worker", &mut dev.command(&words(line)));
    let id = dev.ok(&format!("job submit -g calls --http {}/200?key=hunter2 -o id", receiver.origin));
    // This later job would run after the request, if that worker took it.
    dev.ok("job submit other -g calls --wait");
    let (_, explanation, _) = dev.run_line(&format!("job explain {}", id.trim()));
    let command = format!("tasktracker run -g calls --allow-url {}/", receiver.origin);
    assert!(explanation.contains(&format!("`raftsman {command}`")), "{explanation}");
    let list = dev.ok("job list -g calls -o json");
    assert!(list.contains(&format!("\"GET {}\"", receiver.origin)), "{list}");
    let _worker = Process::spawn("advised worker", &mut dev.command(&words(&command)));
    assert_eq!(dev.ok(&format!("job wait {} --raw", id.trim())), "done");
}

#[test]
fn retry_of_a_failed_job_advises_the_command_that_keeps_the_call_id() {
    let (receiver, dev) = (Receiver::start(), DevCluster::start());
    dev.run_line(&format!("job submit --http {}/404 --task-id gone --wait", receiver.origin));
    let first = receiver.take(1);
    let (code, stdout, stderr) = dev.run_line("job retry gone");
    assert!(code == 6 && stdout.contains("NOT_DEAD"), "{stdout}{stderr}");
    let advice = stderr.split('`').find_map(|part| part.strip_prefix("raftsman "));
    dev.ok(advice.expect("the error names a command"));
    assert_eq!(receiver.take(1), first);
    let (_, _, stderr) = dev.run_line(&format!("job submit {}/200", receiver.origin));
    assert!(stderr.contains("job submit --http URL"), "{stderr}");
}

#[test]
fn call_with_expectations_runs_on_the_advised_worker() {
    let (receiver, dev) = (Receiver::start(), DevCluster::start());
    let submit = |status: u16| format!("job submit -g calls --http {}/{status}", receiver.origin);
    dev.ok(&format!("{} --task-id a --expect-body done --log-response", submit(200)));
    let (_, explanation, _) = dev.run_line("job explain -g calls --task-id a");
    let command = format!("tasktracker run -g calls --allow-url {}/", receiver.origin);
    assert!(explanation.contains(&format!("`raftsman {command}`")), "{explanation}");
    let _new = Process::spawn("advised worker", &mut dev.command(&words(&command)));
    assert_eq!(dev.ok("job wait -g calls --task-id a --raw"), "done");
    assert!(dev.ok("job logs -g calls --task-id a").lines().any(|line| line.ends_with(" done")));
    receiver.take(1);
    dev.run_line(&format!("{} --retry-statuses 404 --retries 2 --backoff 10ms --wait", submit(404)));
    assert_eq!(receiver.ids.lock().len(), 3);
}
