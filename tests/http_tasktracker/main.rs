//! Runs the TaskTrackers in `examples/http-tasktracker` under faults, and tests that they keep the same
//! guarantees as the Rust TaskTracker (docs/reference/guarantees.md).

mod cluster;
#[path = "../jobtrackers/mod.rs"]
mod jobtrackers;
#[path = "../ports/mod.rs"]
mod ports;

use serde_json::Value;

use cluster::{Language, TestCluster};

fn has_ended(run: &Value) -> bool {
    run["end_time"].is_string()
}

fn attempts(run: &Value) -> usize {
    run["attempts"].as_array().map_or(0, Vec::len)
}

fn keeps_the_promises(written: Language) {
    let mut world = TestCluster::start();
    let mut first = world.tasktracker(written, "w1");

    // The leader is killed under executions, which go on, and are done once.
    let jobs: Vec<String> = ["0", "2", "3"].map(|seconds| world.submit(seconds)).to_vec();
    world.until_begun(&jobs[2]);
    world.jobtrackers.kill_leader();
    for job in &jobs {
        let run = world.until_run(job, "it ends", has_ended);
        assert_eq!(
            (&run["state"], &run["result"], attempts(&run)),
            (&"SUCCEEDED".into(), &"done".into(), 1),
            "{run}"
        );
        assert!(world.log_of(job).contains("begun"));
    }

    // An operator stops one.
    let endless = world.submit("1000");
    world.until_begun(&endless);
    world.terminate(&endless);
    let stopped = world.until_run(&endless, "it stops", has_ended);
    assert_eq!((&stopped["state"], attempts(&stopped)), (&"FAILED".into(), 1), "{stopped}");

    // Frozen for too long it is fenced: another one does its work, and it is told so when it wakes up.
    let job = world.submit("4");
    world.until_begun(&job);
    first.freeze();
    let mut second = world.tasktracker(written, "w2");
    world.until_run(&job, "another one has it", |run| attempts(run) == 2 || run["reclaims"] == 1);
    first.thaw();
    let run = world.until_run(&job, "it ends", has_ended);
    assert_eq!((&run["state"], &run["reclaims"]), (&"SUCCEEDED".into(), &1.into()), "{run}");
    assert_eq!(run["attempts"][1]["tasktracker"], "w2", "{run}");

    // Killed, it loses what it has to another one.
    second.terminate();
    assert!(second.ended_well());
    let job = world.submit("3");
    world.until_begun(&job);
    first.kill();
    let mut third = world.tasktracker(written, "w1");
    let run = world.until_run(&job, "it ends", has_ended);
    assert_eq!((&run["state"], &run["reclaims"]), (&"SUCCEEDED".into(), &1.into()), "{run}");

    // Asked to end, it finishes what it has.
    let last = world.submit("2");
    world.until_begun(&last);
    third.terminate();
    assert!(third.ended_well());
    let run = world.run_of(&last);
    assert_eq!((&run["state"], attempts(&run)), (&"SUCCEEDED".into(), 1), "{run}");
}

#[test]
fn a_tasktracker_in_a_page_of_python_keeps_the_promises() {
    keeps_the_promises(Language::Python);
}

#[test]
fn a_tasktracker_in_a_shell_script_keeps_the_promises() {
    keeps_the_promises(Language::Shell);
}
