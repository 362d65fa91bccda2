//! Tests `raftsman dev` and the handling of Ctrl-C.

use raftsman_test_kit::{Log, Process, Signal};

use crate::support::{DevCluster, capture, raftsman, words};

#[test]
fn dev_once_runs_a_job_and_exits() {
    let (code, stdout, stderr) = capture(&mut raftsman(&["dev", "--once", "--port", "0"]));
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(stdout.contains("finished: SUCCEEDED on TaskTracker dev\n  hello from"), "{stdout}");
    assert!(stdout.contains("one plus one is 2"), "{stdout}");
    assert!(stdout.contains("\n  Console      http://127.0.0.1:"), "the console's URL is missing: {stdout}");
}

#[test]
fn dev_tasktracker_accepts_steps_in_yaml() {
    let script = r#"echo "- {name: next, kind: echo}" > "$RAFTSMAN_STEPS""#;
    DevCluster::start().succeed(&[
        "job",
        "submit",
        "sh",
        "--may-spawn",
        "echo",
        "--wait",
        "--payload",
        script,
    ]);
}

#[test]
fn ctrl_c_ends_a_wait_with_130_and_dev_with_0() {
    let mut dev = DevCluster::start();
    let stderr = Log::temporary("job submit");
    let mut command = dev.command(&words("job submit sh --in 1h --wait"));
    let mut submit = Process::spawn_with_stdio("job submit", command.stderr(stderr.writer()));
    let first_line = stderr.wait_for_line("");
    assert!(first_line.contains("waiting"), "{first_line}");
    submit.signal(Signal::INT);
    assert_eq!(submit.wait().code(), Some(130));

    dev.process.signal(Signal::INT);
    assert_eq!(dev.process.wait().code(), Some(0));
    let stdout = dev.banner.text();
    let after_banner = stdout.lines().skip_while(|line| !line.contains("Ctrl-C")).skip(1);
    assert_eq!(after_banner.count(), 0, "{stdout}");
}
