//! A command succeeds only if its work was done.

use std::fs;

use raftsman_test_kit::{Process, Signal, wait};
use tempfile::NamedTempFile;

use super::cluster::TestCluster;
use crate::support::{DevCluster, raftsman, words};

/// The cases share one cluster, because starting it takes longer than they do.
#[test]
fn command_succeeds_only_if_its_work_was_done() {
    let cluster = DevCluster::start();
    unfinished_work_fails(&cluster);
    cut_result_fails_raw_output(&cluster);
    commands_and_other_kinds_reach_only_their_own_workers(&cluster);
}

fn unfinished_work_fails(cluster: &DevCluster) {
    for (command, timeout, expected) in [
        ("cat /no/such/database | gzip > /dev/null", "1h", "exit code 1: cat"),
        ("cd /no/such/directory; echo removed", "1h", "exit code 1: bash"),
        ("sh -c 'kill -9 $$' | gzip > /dev/null", "1h", "exit code 137 (SIGKILL)"),
        ("sleep 600 &", "1h", "background processes, which were killed"),
        ("trap 'exit 0' TERM; sleep 600 & wait", "500ms", "run timeout"),
    ] {
        let job = cluster.succeed(&["job", "submit", "-o", "id", "--timeout", timeout, "--command", command]);
        assert_eq!(cluster.run_line(&format!("job wait {}", job.trim())).0, 7, "{command}");
        let run = cluster.json(&format!("job get {}", job.trim()))["run"].take();
        assert!(run["error"].as_str().is_some_and(|error| error.contains(expected)), "{command}: {run:#}");
    }
}

fn cut_result_fails_raw_output(cluster: &DevCluster) {
    for (command, code) in [("seq 30", 0), ("seq 30000", 1)] {
        let job = cluster.succeed(&["job", "submit", "-o", "id", "--command", command]);
        for line in [format!("job wait {} --raw", job.trim()), format!("job get {} --raw result", job.trim())]
        {
            assert_eq!(cluster.run_line(&line).0, code, "{command}: {line}");
        }
    }
}

fn commands_and_other_kinds_reach_only_their_own_workers(cluster: &DevCluster) {
    for (group, flags, foreign, own) in [
        ("scripts", "--script-from-payload", "mail.send", "sh"),
        ("program", "--command true", "sh", "mail.send"),
    ] {
        let submit = |kind| cluster.ok(&format!("job submit {kind} -g {group} --payload true -o id"));
        // With one slot, the worker would run the older job first.
        let (foreign, own) = (submit(foreign), submit(own));
        let line = format!("tasktracker run -g {group} --runner shell --concurrency 1 {flags}");
        let _worker = Process::spawn(group, &mut cluster.command(&words(&line)));
        cluster.ok(&format!("job wait {own}"));
        let run = cluster.json(&format!("job get {foreign}"))["run"].take();
        assert!(run["attempts"].as_array().is_none_or(Vec::is_empty), "{run:#}");
    }
}

#[test]
fn broadcast_waits_for_a_crashed_worker_with_a_fixed_identity() {
    let cluster = DevCluster::start();
    let start = |name: &str| {
        let line = format!("tasktracker run -g web --runner shell --script-from-payload --identity {name}");
        Process::spawn(name, &mut cluster.command(&words(&line)))
    };
    let online = || cluster.json("tasktracker list -g web --online").as_array().map_or(0, Vec::len);
    let (_first, mut second, trace) = (start("web-1"), start("web-2"), NamedTempFile::new().unwrap());
    wait::until("both workers", || online() == 2);
    second.signal(Signal::KILL);
    second.wait();
    wait::until("the crash to be noticed", || online() == 1);
    let command = format!("echo $RAFTSMAN_TASKTRACKER >> {}", trace.path().display());
    let job =
        cluster.succeed(&["job", "submit", "-g", "web", "-o", "id", "--broadcast", "--command", &command]);
    let hosts = || fs::read_to_string(trace.path()).unwrap();
    wait::until("the first host", || !hosts().is_empty());
    let _second = start("web-2");
    cluster.ok(&format!("job wait {}", job.trim()));
    assert_eq!(hosts(), "web-1\nweb-2\n");
}

#[test]
fn at_most_once_command_outlives_the_lease() {
    let (mut cluster, trace) = (TestCluster::start(), NamedTempFile::new().unwrap());
    let mut command = cluster.jobtrackers.with_tmpdir(raftsman(&["--addr", cluster.jobtrackers.addresses()]));
    command.args(words("tasktracker run -g host --runner shell --script-from-payload"));
    let _worker = Process::spawn("host", command.env("TRACE", trace.path()));
    let has = |line: &str| fs::read_to_string(trace.path()).unwrap().contains(line);
    let backup =
        "echo begun >> $TRACE; until grep -q resumed $TRACE; do sleep 0.05; done; echo finished >> $TRACE";
    cluster.submit_with(&["-g", "host", "--at-most-once", "--command", backup]);
    // The stop of an ordinary command shows that the lease has ended.
    let witness = "trap 'echo stopped >> $TRACE' TERM; echo watching >> $TRACE; sleep 600 & wait";
    cluster.submit_with(&["-g", "host", "--command", witness]);
    wait::until("both commands", || has("begun") && has("watching"));
    (0..3).for_each(|number| cluster.jobtrackers.process(number).signal(Signal::STOP));
    wait::until("the lease to end", || has("stopped"));
    (0..3).for_each(|number| cluster.jobtrackers.process(number).signal(Signal::CONT));
    fs::write(trace.path(), "resumed\n").unwrap();
    wait::until("the backup to finish", || has("finished"));
}
