//! Runs every administrative command with a failed node first in the address list, and without a majority. Each
//! command must do its work or name the real cause.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use raftsman_test_kit::process::Signal;
use raftsman_test_kit::{Process, wait};

use super::fixture::Cluster;
use crate::support::unused_address;

/// The state of n0, which has the first address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Stopped,
    Frozen,
    Emptied,
    Removed,
    /// n0 and the leader are stopped.
    NoMajority,
}

/// More concurrent commands would starve the JobTrackers on a small machine.
const CONCURRENCY: usize = 5;

/// A command line, its exit code, and a part of its output.
type Case = (&'static str, i32, &'static str);

/// Commands, with their subcommands, that use no running cluster.
const LOCAL: &str = "dev, jobtracker, cron, tls, config, help, version, completions, cluster recover, \
                     cluster reinstate, snapshot inspect, snapshot restore, checkpoint";
/// Commands that manage or run jobs. They share the client that `job submit` and `job list` exercise here.
const WORKLOAD: &str =
    "job, apply, diff, import, calendar, gate, feedback, fail-store, outbox, tasktracker run";

/// The commands that need a leader. The sequences run concurrently.
const WITH_LEADER: &[&[Case]] = &[
    &[("job submit report -g shop --in 1h", 0, ""), ("job list -g shop", 0, "report")],
    &[("group pause ops", 0, "ops"), ("group resume ops", 0, "ops"), ("group list", 0, "ops")],
    &[("group delete unknown", 3, "GROUP_NOT_FOUND")],
    &[
        ("tasktracker drain w1 -g ops", 0, "w1"),
        ("tasktracker undrain w1 -g ops", 0, "w1"),
        ("tasktracker concurrency w1 2 -g ops", 0, "w1"),
    ],
    &[("tasktracker list", 0, "w1"), ("node list", 0, "w1"), ("node history", 0, "w1")],
    &[("monitor show", 0, "unserved"), ("monitor series", 0, ""), ("monitor slow", 0, "")],
    &[("cluster limits --set reclaims_max=7", 0, ""), ("audit list", 0, "limits")],
    &[("cluster finish-upgrade", 0, "unchanged")],
    &[("snapshot save current.snapshot", 0, "saved from n")],
    &[
        ("alarm silence backlog_age ops", 0, ""),
        ("alarm silences", 0, "backlog_age"),
        ("alarm unsilence backlog_age ops", 0, ""),
        ("alarm list", 0, ""),
    ],
    &[
        ("alarm set-target hook --type webhook --url http://UNUSED/", 0, "hook"),
        ("alarm targets", 0, "hook"),
        ("alarm delete-target hook", 0, "hook"),
    ],
    &[("auth create reader --role viewer", 0, "rft_"), ("auth list", 0, "reader")],
    &[("auth revoke k3x9q2ab", 3, "k3x9q2ab"), ("auth sessions", 0, ""), ("auth logout nobody", 3, "nobody")],
    &[("auth recover --data-dir .", 0, "rft_")],
];

/// The commands that change the members or the leader. They run after the others.
const MEMBERSHIP: &[Case] = &[
    ("cluster transfer-leader --to n2", 0, "n2"),
    ("cluster add SPARE", 0, "n3"),
    ("cluster promote n3", 0, "n3"),
    ("cluster remove n3 --yes", 0, "n2"),
    ("cluster replace n1 SPARE --yes", 0, "n2,n3"),
];

/// The commands that need no leader.
fn without_leader(fault: Fault) -> Vec<Case> {
    let mut cases = vec![
        ("cluster init", 0, "existed"),
        ("cluster status", 0, if fault == Fault::NoMajority { "NO LEADER" } else { "leader" }),
        ("cluster digest --min-index 2", 0, "instead of"),
        ("log export", 0, "\"index\":2"),
        ("snapshot save stale.snapshot --stale", 0, "saved from n"),
        ("alarm list --local", 0, "instead of"),
        ("node log-level info --node n2", 0, "n2"),
        ("alarm test pager", 1, "could not notify pager"),
        ("node info n2", 0, "n2"),
        ("auth whoami", 0, "admin"),
        (
            "debug bundle bundle.tgz --config raftsman.toml --log raftsman.toml --request-timeout 5s -o json",
            0,
            "\"nodes/n2/metrics.txt\"",
        ),
    ];
    cases.extend(match fault {
        Fault::Stopped => [("node check", 0, "cannot connect"), ("doctor", 8, "2 of 3 voters")],
        Fault::Frozen => {
            [("node check --request-timeout 1s", 4, "did not respond"), ("doctor", 8, "2 of 3 voters")]
        }
        Fault::Emptied => [("node check --ready", 4, "not ready"), ("doctor", 8, "was wiped")],
        // The node group `unserved` makes the exit code independent of this host's free disk space.
        Fault::Removed => [("node check --ready", 4, "not ready"), ("doctor", 8, "IANA data 20")],
        Fault::NoMajority => [("node check --ready", 4, "not ready"), ("doctor", 8, "a majority needs 2")],
    });
    cases
}

#[test]
fn every_command_is_classified() {
    fn check(command: &clap::Command, path: &str, cases: &[Case]) {
        let is_exempt = LOCAL.split(", ").chain(WORKLOAD.split(", ")).any(|exempt| exempt == path);
        if is_exempt || command.is_hide_set() {
            return;
        }
        let has_case = cases.iter().any(|(line, ..)| format!("{line} ").starts_with(&format!("{path} ")));
        assert!(
            has_case || command.has_subcommands(),
            "`{path}` needs a case, or belongs in LOCAL or WORKLOAD"
        );
        for inner in command.get_subcommands() {
            check(inner, format!("{path} {}", inner.get_name()).trim(), cases);
        }
    }
    let cases = [WITH_LEADER.concat(), MEMBERSHIP.to_vec(), without_leader(Fault::Stopped)].concat();
    check(&raftsman::cli::command(), "", &cases);
}

#[test]
#[ignore = "slow"]
fn commands_work_when_the_first_node_is_stopped() {
    run_all(Fault::Stopped);
}

#[test]
#[ignore = "slow"]
fn commands_work_when_the_first_node_is_frozen() {
    run_all(Fault::Frozen);
}

#[test]
fn commands_work_when_the_first_node_is_emptied() {
    run_all(Fault::Emptied);
}

#[test]
#[ignore = "slow"]
fn commands_work_when_the_first_node_is_removed() {
    run_all(Fault::Removed);
}

#[test]
#[ignore = "slow"]
fn commands_work_or_report_the_missing_leader_without_a_majority() {
    run_all(Fault::NoMajority);
}

fn run_all(fault: Fault) {
    let mut cluster = Cluster::of(3);
    cluster.eventually("cluster transfer-leader --to n1");
    let unused = unused_address();
    cluster.eventually(&format!("alarm set-target pager --type webhook --url http://{unused}/"));
    cluster.eventually("job submit report -g unserved");
    cluster.write("admin-token", &cluster.eventually("auth create owner --role admin -o id"));
    let worker = "tasktracker run -g ops --identity w1 --runner shell --command true";
    let _worker = Process::spawn_group("w1", &mut cluster.command(worker));
    wait::until("the TaskTracker", || cluster.eventually("tasktracker list").contains("w1"));
    let spare = if fault == Fault::NoMajority { unused_address() } else { cluster.start_new("n3") };
    inject(&mut cluster, fault);

    let run = |(line, code, text): Case, flags: &str| {
        let line = line.replace("SPARE", &spare).replace("UNUSED", &unused);
        cluster.check(&(line + flags), code, text);
    };
    // Several of these commands give each peer only a short time to respond, so fewer of them overlap.
    for_each_concurrently(&without_leader(fault), 2, |case| run(*case, ""));
    if fault == Fault::NoMajority {
        let cases = [&WITH_LEADER.concat(), MEMBERSHIP].concat();
        // A command must hear from n2 before its timeout, even on a busy machine. It is idle for the rest of that
        // time, so more commands can overlap.
        for_each_concurrently(&cases, 2 * CONCURRENCY, |case| {
            run((case.0, 4, "[NO_LEADER]"), " --request-timeout 12s")
        });
    } else {
        for_each_concurrently(WITH_LEADER, CONCURRENCY, |sequence| {
            sequence.iter().for_each(|case| run(*case, ""))
        });
        MEMBERSHIP.iter().for_each(|case| run(*case, ""));
    }
}

fn for_each_concurrently<T: Sync>(items: &[T], threads: usize, run: impl Fn(&T) + Sync) {
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
                    run(item);
                }
            });
        }
    });
}

fn inject(cluster: &mut Cluster, fault: Fault) {
    match fault {
        Fault::Stopped => cluster.kill(0),
        Fault::Frozen => cluster.nodes[0].process.as_mut().expect("n0 is running").signal(Signal::STOP),
        Fault::Emptied => cluster.empty(0),
        Fault::Removed => {
            cluster.eventually("cluster remove n0 --yes");
            let status = format!("cluster status --addr {} --request-timeout 1s", cluster.nodes[0].client);
            wait::until("n0 to report its removal", || cluster.run(&status).1.contains("was removed"));
        }
        Fault::NoMajority => {
            cluster.kill(0);
            cluster.kill(1);
            wait::until("n2 to miss the leader", || cluster.run("node check --ready").0 != 0);
            wait::until("a status without a leader", || {
                cluster.run("cluster status").1.contains("NO LEADER")
            });
        }
    }
}
