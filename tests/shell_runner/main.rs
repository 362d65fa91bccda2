//! Tests that stopping a shell run also stops every process that it started. JobTrackers, agents and their
//! supervisors run as separate processes and are killed, and the scripts resist being stopped.
//!
//! `RAFTSMAN_STOPS` sets the number of runs to stop, and `RAFTSMAN_SEED` reproduces a failed round.

mod cluster;
mod job_files;
#[path = "../jobtrackers/mod.rs"]
mod jobtrackers;
#[path = "../ports/mod.rs"]
mod ports;
mod process_watcher;
mod workflows;

use std::time::Duration;

use serde_json::Value;

use cluster::{AGENTS, GRACE, TestCluster};
use process_watcher::{ExecutionLifetimes, ProcessWatcher};

/// Runs at a time in a round.
const AT_ONCE: usize = 4;
/// Reading all processes, a busy machine, clocks in whole milliseconds.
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
    KeepersKilled,
    AgentAndKeepersKilled,
    LeaderKilled,
    AgentStopped,
}

const STOPS: &[StopMethod] = &[
    StopMethod::AgentKilled,
    StopMethod::KeepersKilled,
    StopMethod::RunTimeout,
    StopMethod::AgentAndKeepersKilled,
    StopMethod::Terminate,
    StopMethod::LeaderKilled,
    StopMethod::AgentStopped,
];

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

#[test]
fn no_process_outlives_its_run_whoever_is_killed() {
    let seed = number("RAFTSMAN_SEED").unwrap_or_else(|| fastrand::u64(..1_000_000));
    let count = usize::try_from(number("RAFTSMAN_STOPS").unwrap_or(8)).expect("a small number");
    println!("RAFTSMAN_SEED={seed}");
    let mut chance = fastrand::Rng::with_seed(seed);
    let mut world = TestCluster::start();
    let mark = format!("stop-{}-{seed}", std::process::id());
    let watch = ProcessWatcher::start(&mark);
    let mut jobs = Vec::new();
    let first = chance.usize(..STOPS.len());
    for round in 0..count.div_ceil(AT_ONCE) {
        let stop = STOPS[(first + round) % STOPS.len()];
        let submitted: Vec<String> = (0..AT_ONCE.min(count - jobs.len()))
            .map(|_| {
                let (name, script) = SCRIPTS[chance.usize(..SCRIPTS.len())];
                let script = format!(
                    "#!/bin/bash\n# {name}\nmark=\"{mark}-$RAFTSMAN_EXECUTION_ID\"\n\
                     wait_here() {{ exec -a \"$mark\" sleep 1000; }}\n{script}\n"
                );
                world.submit(&script)
            })
            .collect();
        watch.until_seen(submitted.len(), &|| world.executing(&submitted));
        std::thread::park_timeout(Duration::from_millis(chance.u64(..400)));
        let agent = chance.usize(..AGENTS);
        match stop {
            StopMethod::RunTimeout => {}
            StopMethod::Terminate => submitted.iter().for_each(|job| world.terminate(job)),
            StopMethod::AgentKilled => world.kill_agent(agent),
            StopMethod::KeepersKilled => world.kill_keepers(agent),
            StopMethod::AgentAndKeepersKilled => world.kill_agent_and_keepers(agent),
            StopMethod::LeaderKilled => world.jobtrackers.kill_leader(),
            StopMethod::AgentStopped => world.restart_agent(agent),
        }
        println!("{stop:?}: {submitted:?}");
        jobs.extend(submitted.into_iter().map(|job| (stop, job)));
        world.wait_for(jobs.iter().rev().take(AT_ONCE).map(|(_, job)| job.as_str()));
    }
    let seen = watch.until_gone(GRACE + TOLERANCE);
    let mut wrong = Vec::new();
    let (mut executions, mut reclaimed) = (0, 0);
    for (stop, job) in &jobs {
        let run = world.run_of(job);
        let attempts = run["attempts"].as_array().expect("a run has attempts");
        executions += attempts.len();
        reclaimed += attempts.iter().filter(|attempt| attempt["reclaim_reason"].is_string()).count();
        wrong.extend(judge(attempts, &seen).into_iter().map(|what| format!("{job} ({stop:?}): {what}")));
    }
    println!("{} runs, {executions} executions, {reclaimed} of them reclaimed", jobs.len());
    assert!(wrong.is_empty(), "seed {seed}:\n{}", wrong.join("\n"));
    assert!(seen.len() >= jobs.len(), "only {} executions were seen", seen.len());
}

/// What is wrong with the executions of one run, judged by when their processes were seen.
fn judge(attempts: &[Value], seen: &ExecutionLifetimes) -> Vec<String> {
    let mut wrong = Vec::new();
    let id = |attempt: &Value| attempt["execution_id"].as_str().expect("it has an id").to_owned();
    for (at, attempt) in attempts.iter().enumerate() {
        let Some((_, last)) = seen.get(&id(attempt)) else { continue };
        // A reclaimed execution ends where the cluster says so; all others where their TaskTracker did.
        let ended = cluster::milliseconds(&attempt["end_time"]);
        let allowed = if attempt["reclaim_reason"].is_string() { GRACE + TOLERANCE } else { TOLERANCE };
        if *last > ended + allowed {
            wrong.push(format!("{} lived on for {:?} after its end", id(attempt), *last - ended));
        }
        for later in &attempts[at + 1..] {
            let Some((first, _)) = seen.get(&id(later)) else { continue };
            if first < last && !attempt["reclaim_reason"].is_string() {
                wrong.push(format!("{} ran beside {}, which was not reclaimed", id(later), id(attempt)));
            }
        }
    }
    wrong
}
