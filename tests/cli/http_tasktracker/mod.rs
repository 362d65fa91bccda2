//! Runs the TaskTrackers in `examples/http-tasktracker` under faults, and tests that they keep the same
//! guarantees as the Rust TaskTracker (docs/reference/guarantees.md).

mod cluster;

use raftsman_test_kit::Signal;
use serde_json::Value;

use cluster::{Language, TestCluster};

fn has_ended(run: &Value) -> bool {
    run["end_time"].is_string()
}

fn attempts(run: &Value) -> usize {
    run["attempts"].as_array().map_or(0, Vec::len)
}

fn check_guarantees(language: Language) {
    let mut cluster = TestCluster::start();
    let mut first = cluster.tasktracker(language, "w1");

    // Running jobs survive the loss of the leader and are executed once.
    let jobs: Vec<String> = ["0", "2", "3"].map(|seconds| cluster.submit(seconds)).to_vec();
    cluster.wait_for_start(&jobs[2]);
    cluster.jobtrackers.kill_leader();
    for job in &jobs {
        let run = cluster.wait_for_run(job, "the run to finish", has_ended);
        assert_eq!(
            (&run["state"], &run["result"], attempts(&run)),
            (&"SUCCEEDED".into(), &"done".into(), 1),
            "{run}"
        );
        assert!(cluster.log_of(job).contains("begun"));
    }

    // An operator terminates a running job.
    let endless = cluster.submit("1000");
    cluster.wait_for_start(&endless);
    cluster.terminate(&endless);
    let stopped = cluster.wait_for_run(&endless, "the run to stop", has_ended);
    assert_eq!((&stopped["state"], attempts(&stopped)), (&"FAILED".into(), 1), "{stopped}");

    // A TaskTracker that is paused for too long is fenced, and another one executes its run.
    let job = cluster.submit("4");
    cluster.wait_for_start(&job);
    first.signal_group(Signal::STOP);
    let mut second = cluster.tasktracker(language, "w2");
    cluster.wait_for_run(&job, "the run to be reclaimed", |run| attempts(run) == 2 || run["reclaims"] == 1);
    first.signal_group(Signal::CONT);
    let run = cluster.wait_for_run(&job, "the run to finish", has_ended);
    assert_eq!((&run["state"], &run["reclaims"]), (&"SUCCEEDED".into(), &1.into()), "{run}");
    assert_eq!(run["attempts"][1]["tasktracker"], "w2", "{run}");

    // The run of a killed TaskTracker is reclaimed and executed again.
    second.signal(Signal::TERM);
    assert!(second.wait().success());
    let job = cluster.submit("3");
    cluster.wait_for_start(&job);
    // Only the main process is killed, so its children have to notice that it is gone.
    first.signal(Signal::KILL);
    first.wait();
    let mut third = cluster.tasktracker(language, "w1");
    let run = cluster.wait_for_run(&job, "the run to finish", has_ended);
    assert_eq!((&run["state"], &run["reclaims"]), (&"SUCCEEDED".into(), &1.into()), "{run}");

    // After SIGTERM, a TaskTracker finishes its running jobs before it exits.
    let last = cluster.submit("2");
    cluster.wait_for_start(&last);
    third.signal(Signal::TERM);
    assert!(third.wait().success());
    let run = cluster.jobtrackers.run_of(&last);
    assert_eq!((&run["state"], attempts(&run)), (&"SUCCEEDED".into(), 1), "{run}");
}

#[test]
#[ignore = "slow"]
fn python_http_tasktracker_keeps_the_guarantees() {
    check_guarantees(Language::Python);
}

#[test]
#[ignore = "slow"]
fn shell_http_tasktracker_keeps_the_guarantees() {
    check_guarantees(Language::Shell);
}
