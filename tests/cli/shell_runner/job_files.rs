//! Applying the same job file again and again, while leaders are killed, neither skips nor repeats an occurrence.
//!
//! `RAFTSMAN_APPLY_SECONDS=120` runs the test for two minutes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use raftsman_test_kit::wait;

use super::cluster::TestCluster;
use super::{now, since_epoch};

const SECONDS_DEFAULT: usize = 12;
const APPLY_INTERVAL: Duration = Duration::from_millis(500);
/// The time between the end of one kill and the next kill, in which the cluster elects a leader and catches up.
const KILL_INTERVAL: Duration = Duration::from_secs(5);

#[test]
fn repeated_apply_with_leader_kills_keeps_every_occurrence() {
    let seconds = std::env::var("RAFTSMAN_APPLY_SECONDS").ok().and_then(|text| text.parse().ok());
    let seconds: usize = seconds.unwrap_or(SECONDS_DEFAULT);
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (file, journal) = (directory.path().join("jobs.yaml"), directory.path().join("journal"));
    let text = format!(
        "jobs:
  - task_id: tick
    node_group: work
    kind: sh
    payload: echo $RAFTSMAN_RUN_ID $RAFTSMAN_PLANNED_TIME >> '{}'
    repeat: {{interval: 1s, count: {seconds}}}
    misfire: {{catch_up: 1000}}
    rely_on_previous_cycle: false
    retry: {{retries_max: 5, fixed: 100ms}}
",
        journal.display()
    );
    fs::write(&file, text).expect("the directory is writable");
    let apply = ["apply", "--set", "ticks", "--prune", "-f", file.to_str().expect("the path is UTF-8")];

    let mut cluster = TestCluster::start();
    let created = cluster.jobtrackers.json(&apply);
    let job = created[0]["job_id"].as_str().expect("the job has an id");
    let (start, mut next_kill) = (now(), now());
    loop {
        if now() >= next_kill && now() < start + Duration::from_secs(seconds as u64) {
            cluster.jobtrackers.kill_leader();
            next_kill = now() + KILL_INTERVAL;
        }
        let next_apply = now() + APPLY_INTERVAL;
        let result = cluster.jobtrackers.json(&apply)[0].take();
        assert!(result["job_id"] == job && result["revision"] == 1, "{result}");
        if result["outcome"] == "ENDED" {
            break;
        }
        assert_eq!(result["outcome"], "UNCHANGED");
        assert!(now() < start + Duration::from_secs(seconds as u64 + 120), "the job does not end");
        wait::until("the time of the next apply", || now() >= next_apply);
    }
    cluster.wait_for(std::iter::once(job));

    let runs = cluster.jobtrackers.json(&["job", "runs", job, "--all"]);
    let runs = runs.as_array().expect("the output is a list");
    assert!(runs.iter().all(|run| run["state"] == "SUCCEEDED"), "{runs:#?}");
    let mut planned: Vec<Duration> = runs.iter().map(|run| since_epoch(&run["planned_time"])).collect();
    planned.sort();
    assert_eq!(planned.len(), seconds, "{planned:?}");
    assert!(planned.windows(2).all(|pair| pair[1] - pair[0] == Duration::from_secs(1)), "{planned:?}");

    // A run may be executed again after a failover, but only as another attempt of the same run.
    let journal = fs::read_to_string(journal).expect("the TaskTrackers wrote the journal");
    let (mut executions, mut times) = (BTreeMap::<&str, usize>::new(), BTreeSet::new());
    for (run, time) in journal.lines().filter_map(|line| line.split_once(' ')) {
        *executions.entry(run).or_default() += 1;
        times.insert(time);
    }
    assert_eq!((executions.len(), times.len()), (seconds, seconds), "{journal}");
    for run in runs {
        let executed = executions[run["run_id"].as_str().expect("a run has an id")];
        assert!(executed <= run["attempts"].as_array().map_or(0, Vec::len), "{run}\n{journal}");
    }
}
