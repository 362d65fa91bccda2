//! Tests that stopping a shell run also stops every process that it started. JobTrackers, agents and their
//! supervisors run as separate processes and are killed, and the scripts resist being stopped.
//!
//! `RAFTSMAN_STOPS` sets the number of runs to stop, and `RAFTSMAN_SEED` reproduces a failed round.

use std::time::Duration;

use raftsman_test_kit::Signal;
use serde_json::Value;

use super::cluster::{AGENTS, GRACE, TestCluster};
use super::process_watcher::{ExecutionLifetimes, ProcessWatcher};
use super::since_epoch;

/// The number of concurrent runs in a round.
const RUNS_PER_ROUND: usize = 4;
/// Allows for the duration of a process scan, a busy machine and rounded timestamps.
const TOLERANCE: Duration = Duration::from_millis(1500);

/// Scripts that are hard to stop. Each process that waits has `$mark` as its name, whatever its environment.
const SCRIPTS: &[(&str, &str)] = &[
    ("ignores TERM", "trap '' TERM; (wait_here) & (wait_here) & wait; wait_here"),
    ("forks all the time", "trap '' TERM; while :; do (exec -a \"$mark\" sleep 0.5) & sleep 0.05; done"),
    ("leaves its group", "trap '' TERM; setsid bash -c \"exec -a '$mark' sleep 1000\" & wait"),
    (
        "is a daemon without an environment",
        "trap '' TERM; (env -i setsid /bin/bash -c \"exec -a '$mark' /bin/sleep 1000 <&- >/dev/null 2>&1 &\"); wait_here",
    ),
    ("stops slowly", "trap 'sleep 0.3; exit 1' TERM; while :; do (exec -a \"$mark\" sleep 0.2); done"),
    (
        "leaves a daemon when it stops",
        "(setsid bash -c \"trap '' TERM; exec -a '$mark' sleep 1000\" &); wait_here",
    ),
];

/// How the runs of one round are stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StopMethod {
    RunTimeout,
    Terminate,
    AgentKilled,
    SupervisorsKilled,
    AgentAndSupervisorsKilled,
    LeaderKilled,
    AgentStopped,
}

const STOP_METHODS: &[StopMethod] = &[
    StopMethod::AgentKilled,
    StopMethod::SupervisorsKilled,
    StopMethod::RunTimeout,
    StopMethod::AgentAndSupervisorsKilled,
    StopMethod::Terminate,
    StopMethod::LeaderKilled,
    StopMethod::AgentStopped,
];

fn number_from_env(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

#[test]
#[ignore = "slow"]
fn no_process_outlives_its_run_under_any_stop_method() {
    let seed = number_from_env("RAFTSMAN_SEED").unwrap_or_else(|| fastrand::u64(..1_000_000));
    let count =
        usize::try_from(number_from_env("RAFTSMAN_STOPS").unwrap_or(8)).expect("the count fits in usize");
    println!("RAFTSMAN_SEED={seed}");
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut cluster = TestCluster::start();
    let mark = format!("stop-{}-{seed}", std::process::id());
    let watcher = ProcessWatcher::start(&mark);
    let mut jobs = Vec::new();
    let first = rng.usize(..STOP_METHODS.len());
    for round in 0..count.div_ceil(RUNS_PER_ROUND) {
        let stop = STOP_METHODS[(first + round) % STOP_METHODS.len()];
        let submitted: Vec<String> = (0..RUNS_PER_ROUND.min(count - jobs.len()))
            .map(|_| {
                let (name, script) = SCRIPTS[rng.usize(..SCRIPTS.len())];
                let script = format!(
                    "#!/bin/bash\n# {name}\nmark=\"{mark}-$RAFTSMAN_EXECUTION_ID\"\n\
                     wait_here() {{ exec -a \"$mark\" sleep 1000; }}\n{script}\n"
                );
                cluster.submit(&script)
            })
            .collect();
        watcher.wait_until_started(submitted.len(), &|| cluster.executing(&submitted));
        // The random delay varies the point at which the scripts are stopped.
        std::thread::park_timeout(Duration::from_millis(rng.u64(..400)));
        let agent = rng.usize(..AGENTS);
        match stop {
            StopMethod::RunTimeout => {}
            StopMethod::Terminate => submitted.iter().for_each(|job| cluster.terminate(job)),
            StopMethod::AgentKilled => cluster.restart_agent(agent, Signal::KILL),
            StopMethod::SupervisorsKilled => cluster.kill_supervisors(agent),
            StopMethod::AgentAndSupervisorsKilled => cluster.kill_agent_and_supervisors(agent),
            StopMethod::LeaderKilled => cluster.jobtrackers.kill_leader(),
            StopMethod::AgentStopped => cluster.restart_agent(agent, Signal::TERM),
        }
        println!("{stop:?}: {submitted:?}");
        jobs.extend(submitted.into_iter().map(|job| (stop, job)));
        cluster.wait_for(jobs.iter().rev().take(RUNS_PER_ROUND).map(|(_, job)| job.as_str()));
    }
    let lifetimes = watcher.finish(GRACE + TOLERANCE);
    let mut violations = Vec::new();
    let (mut executions, mut reclaimed) = (0, 0);
    for (stop, job) in &jobs {
        let run = cluster.jobtrackers.run_of(job);
        let attempts = run["attempts"].as_array().expect("a run has attempts");
        executions += attempts.len();
        reclaimed += attempts.iter().filter(|attempt| attempt["reclaim_reason"].is_string()).count();
        violations.extend(
            find_violations(attempts, &lifetimes)
                .into_iter()
                .map(|violation| format!("{job} ({stop:?}): {violation}")),
        );
    }
    println!("{} runs, {executions} executions, {reclaimed} of them reclaimed", jobs.len());
    assert!(violations.is_empty(), "seed {seed}:\n{}", violations.join("\n"));
    assert!(lifetimes.len() >= jobs.len(), "only {} executions were seen", lifetimes.len());
}

/// Returns a message for each execution of a run whose processes outlived it or overlapped a later one.
fn find_violations(attempts: &[Value], lifetimes: &ExecutionLifetimes) -> Vec<String> {
    let mut violations = Vec::new();
    let id = |attempt: &Value| attempt["execution_id"].as_str().expect("an execution has an id").to_owned();
    for (index, attempt) in attempts.iter().enumerate() {
        let Some((_, last)) = lifetimes.get(&id(attempt)) else { continue };
        // The cluster sets the end time of a reclaimed execution, so its grace period may still follow.
        let ended = since_epoch(&attempt["end_time"]);
        let allowed = if attempt["reclaim_reason"].is_string() { GRACE + TOLERANCE } else { TOLERANCE };
        if *last > ended + allowed {
            violations.push(format!("{} still had processes {:?} after its end", id(attempt), *last - ended));
        }
        for later in &attempts[index + 1..] {
            let Some((first, _)) = lifetimes.get(&id(later)) else { continue };
            if first < last && !attempt["reclaim_reason"].is_string() {
                violations.push(format!("{} overlapped {}, which was not reclaimed", id(later), id(attempt)));
            }
        }
    }
    violations
}
