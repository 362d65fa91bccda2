//! Tests output formats and exit codes.

use std::process::Stdio;

use raftsman_test_kit::{Process, process};

use crate::support::{DevCluster, decode, raftsman, unused_address, words};

#[test]
fn a_job_is_submitted_waited_for_and_shown_in_every_format() {
    let dev = DevCluster::start();
    let (code, stdout, stderr) =
        dev.run(&["job", "submit", "echo", "--payload", "{\"hi\":1}", "--task-id", "t1", "--wait"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(stdout.starts_with("ID ") && stdout.contains("SUCCEEDED  {\"hi\":1}"), "{stdout}");
    assert!(stderr.contains("accepted, waiting"), "messages go to stderr: {stderr}");

    let (_, id, _) = dev.run(&["job", "list", "-o", "id"]);
    let id = id.trim();
    let (_, by_name, _) = dev.run(&["job", "get", "--task-id", "t1", "-o", "json"]);
    let by_name: serde_json::Value = serde_json::from_str(&by_name).expect("the output is one JSON document");
    assert_eq!((by_name["job_id"].as_str(), by_name["state"].as_str()), (Some(id), Some("SUCCEEDED")));
    let (_, lines, _) = dev.run(&["job", "runs", id, "-o", "jsonl"]);
    let run: serde_json::Value = serde_json::from_str(lines.trim()).expect("a line is JSON");
    assert_eq!(run["result"]["hi"], 1);
    let (_, bare, _) = dev.run(&["job", "list", "--no-headers", "--state", "dead"]);
    assert_eq!(bare, "");
}

#[test]
fn exit_codes_identify_the_kind_of_failure() {
    let dev = DevCluster::start();
    let submit = |flags: &[&str]| dev.run(&[&["job", "submit", "sh"], flags].concat());
    // 7: the job ended unsuccessfully.
    let (code, stdout, _) = submit(&["--payload", "echo no >&2; exit 3", "--wait"]);
    assert!(code == 7 && stdout.contains("DEAD"), "{code}: {stdout}");
    // 2: invalid arguments, whether the parser or the cluster rejects them.
    let (code, _, stderr) = submit(&["--every", "1s", "--in", "1s"]);
    assert!(code == 2 && stderr.contains("cannot be used with"), "{code}: {stderr}");
    let (code, _, stderr) = submit(&["--cron", "nonsense"]);
    assert!(code == 2 && stderr.contains("cron.expression: has 1 field"), "{code}: {stderr}");
    let (code, _, stderr) = submit(&["--retries", "-1", "--priority", "7", "--every", "0s"]);
    assert!(
        code == 2 && stderr.contains("repeat.interval:") && stderr.contains("retry.retries_max:"),
        "{code}: {stderr}"
    );
    // 3: not found. 6: conflict.
    assert_eq!(dev.run(&["job", "get", "1.0"]).0, 3);
    assert_eq!(dev.run(&["job", "cancel", "1.0"]).0, 3);
    let (_, id, _) = submit(&["--in", "1h", "-o", "id"]);
    let (code, stdout, _) = dev.run(&["job", "cancel", id.trim()]);
    assert!(code == 0 && stdout.contains("CANCELLED"), "{code}: {stdout}");
    let (code, _, stderr) = dev.run(&["job", "cancel", id.trim()]);
    assert!(code == 6 && stderr.contains("already finished as CANCELLED"), "{code}: {stderr}");
    // 4: unavailable.
    let (code, _, stderr) =
        dev.run(&["job", "list", "--addr", &unused_address(), "--request-timeout", "300ms"]);
    assert!(code == 4 && stderr.contains("NO_JOBTRACKER"), "{code}: {stderr}");
    // A wait that times out also exits with 4, because the job has not failed.
    let (_, id, _) = submit(&["--in", "1h", "-o", "id"]);
    assert_eq!(dev.run(&["job", "wait", id.trim(), "--timeout", "10ms"]).0, 4);
}

#[test]
fn payloads_and_results_are_printed_unchanged() {
    let dev = DevCluster::start();
    // The first result is too large for a 64-bit number, and the second is not valid UTF-8.
    let script = r"printf '4200001234202312251234567890'";
    let (code, stdout, stderr) =
        dev.run(&["job", "submit", "sh", "--payload", script, "--wait", "-o", "json"]);
    assert!(code == 0 && stdout.contains("\"result\": 4200001234202312251234567890,"), "{stdout}{stderr}");
    let script = r"printf '\326\320\000\377\n'";
    let line = ["job", "submit", "sh", "--payload", script, "--task-id", "gbk", "--wait", "--raw"];
    let raw_stdout = |arguments: &[&str]| process::output(&mut dev.command(arguments)).stdout;
    assert_eq!(raw_stdout(&line), b"\xd6\xd0\0\xff\n");
    assert_eq!(raw_stdout(&["job", "wait", "--task-id", "gbk", "--raw"]), b"\xd6\xd0\0\xff\n");
    assert_eq!(raw_stdout(&["job", "get", "--task-id", "gbk", "--raw", "payload"]), script.as_bytes());
    let (_, stdout, _) = dev.run(&["job", "get", "--task-id", "gbk", "-o", "json"]);
    assert!(stdout.contains("\"result_base64\": \"1tAA/wo=\""), "{stdout}");
    let (code, stdout, stderr) = dev.run(&["job", "submit", "echo", "--payload", "-5", "--wait"]);
    assert!(code == 0 && stdout.contains("-5"), "{stdout}{stderr}");
}

#[test]
fn closed_stdout_pipe_is_not_an_error() {
    let mut command = raftsman(&["cron", "preview", "* * * * *", "-n", "1000"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut preview = Process::spawn_with_stdio("cron preview", &mut command);
    drop(preview.child().stdout.take());
    let (code, _, stderr) = decode(preview.wait_with_output());
    assert_eq!((code, stderr.contains("rror")), (0, false), "{stderr}");
}

#[test]
fn closed_stdout_pipe_does_not_hide_a_failure() {
    let dev = DevCluster::start();
    for (line, code) in [("snapshot save -", 1), ("job submit sh --payload false --wait", 7)] {
        let (_, writer) = std::io::pipe().unwrap();
        let mut command = Process::spawn_with_stdio(line, dev.command(&words(line)).stdout(writer));
        assert_eq!(command.wait().code(), Some(code), "{line}");
    }
}

#[test]
fn series_of_an_unknown_identity_are_an_error() {
    let dev = DevCluster::start();
    dev.ok("job submit echo --wait");
    // No node has samples in this range, so only its name tells a new node from a mistake.
    let series = |flags: &str| dev.run_line(&format!("monitor series --to 2020-01-01T00:00:00Z {flags}"));
    for known in ["--identity dev", "--identity dev -g default", "--identity n1 --scope jobtracker"] {
        let (code, _, stderr) = series(known);
        assert_eq!(code, 0, "{known}: {stderr}");
    }
    for (unknown, message) in [
        ("--identity typo", "no TaskTracker is named \"typo\""),
        ("--identity n1", "no TaskTracker is named \"n1\""),
        ("--identity dev -g other", "no TaskTracker in node group other is named \"dev\""),
        ("--identity dev --scope jobtracker", "no JobTracker is named \"dev\""),
    ] {
        let (code, stdout, stderr) = series(unknown);
        assert!(code == 3 && stdout.is_empty() && stderr.contains(message), "{unknown}: {code}: {stderr}");
    }
}
