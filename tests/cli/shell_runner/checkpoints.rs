//! Scripts use `raftsman checkpoint` on a real cluster. None of them checks an exit code or uses `set -e`.

use std::fs;

use raftsman_test_kit::{Process, Signal, wait};
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::support::{DevCluster, raftsman, words};

/// The cases share one cluster, because starting it takes longer than they do.
#[test]
fn scripts_resume_and_never_continue_after_parking_or_a_failed_call() {
    let mut dev = raftsman(&["dev", "--port", "0"]);
    // The TaskTracker must make its own binary available.
    dev.env("PATH", "/usr/bin:/bin");
    let cluster = DevCluster::spawn(dev);
    script_resumes(&cluster);
    race_has_the_same_winner_in_every_execution(&cluster);
    first_of_several_signals_is_received(&cluster);
    failed_call_stops_the_script(&cluster);
    only_cleanup_is_stored_after_a_stop(&cluster);
    once_that_exits_0_on_the_signal_is_not_stored(&cluster);
    cursor_can_be_spelled_like_the_help_flag(&cluster);
    assert_eq!(cluster.run_line("checkpoint at-most-once").0, 2, "this is not a shell job");
}

#[test]
fn cursor_loop_handles_each_row_once_across_ten_deploys_and_an_operators_drain() {
    let cluster = DevCluster::start();
    let (ledger, finish) = (NamedTempFile::new().unwrap(), NamedTempFile::new().unwrap());
    let script = r#"
row=$(raftsman checkpoint load row --default 0)
while [ -e "$FINISH" ]; do
  row=$((row + 1))
  echo "$row $RAFTSMAN_TASKTRACKER" >> "$LEDGER"
  raftsman checkpoint save row "$row"
  if raftsman checkpoint draining; then raftsman checkpoint snooze 0s; fi
done"#;
    let rows = || fs::read_to_string(ledger.path()).unwrap();
    let deploy = |number: u32| {
        let identity = format!("w{number}");
        let mut command =
            cluster.command(&words("tasktracker run -g rows --runner shell --drain-timeout 1h"));
        command.args(["--identity", &identity, "--command", script]);
        let worker =
            Process::spawn(&identity, command.env("LEDGER", ledger.path()).env("FINISH", finish.path()));
        wait::until("the new worker to handle a row", || rows().contains(&format!(" {identity}\n")));
        worker
    };
    let job = cluster.ok("job submit import -g rows -o id");
    for number in 0..10 {
        let mut worker = deploy(number);
        worker.signal(Signal::TERM);
        worker.wait();
    }
    let _drained = deploy(10);
    cluster.ok("tasktracker drain -g rows w10");
    let _last = deploy(11);
    fs::remove_file(finish.path()).unwrap();
    cluster.ok(&format!("job wait {job}"));
    let rows = rows();
    assert!(rows.lines().zip(1..).all(|(line, row)| line.starts_with(&format!("{row} "))), "{rows}");
}

fn script_resumes(cluster: &DevCluster) {
    // `timeout` starts another process group.
    let script = r#"
trap 'echo exit' EXIT
n=$(($(raftsman checkpoint load n --default 0) + 1))
raftsman checkpoint save n $n
[ $n = 1 ] && { raftsman checkpoint once charge -- sh -c 'exit 9'; echo "declined $?"; }
charge=$(raftsman checkpoint once charge -- echo "charged in $n")
[ $n = 1 ] && raftsman checkpoint snooze 1ms
parcel=$(timeout 600 sh -c 'raftsman checkpoint receive packed; echo " received"' | tee -a "$RAFTSMAN_PARAM_TRACE")
raftsman checkpoint wait pause 1ms
raftsman checkpoint wait past --until 2020-01-01T00:00:00Z
late=$(raftsman checkpoint receive late --timeout 1ms --default none)
echo "$charge, $parcel, $late"
"#;
    let job = Job::submit(cluster, script);
    wait::until("the script to park", || job.run()["parked"]["signal"] == "packed");
    assert_eq!(job.trace(), "declined 9\n");
    cluster.ok(&format!("job signal {} packed --payload box", job.id));
    let run = job.finished();
    assert_eq!(run["state"], "SUCCEEDED", "{run:#}");
    assert_eq!(
        job.trace().replace("box received\n", ""),
        "declined 9\ncharged in 1, box received, none\nexit\n"
    );
}

fn race_has_the_same_winner_in_every_execution(cluster: &DevCluster) {
    for losers in ["losers=$(jobs -p); kill $losers; wait $losers", ":"] {
        // The `once` keeps the first wait from parking the run before a busy host has started the others.
        let script = format!(
            r#"exec bash -c '
raftsman checkpoint once start -- sh -c "echo start >> $RAFTSMAN_PARAM_TRACE; sleep 2" & disown
until [ -s "$RAFTSMAN_PARAM_TRACE" ]; do sleep 0.1; done
raftsman checkpoint wait limit 1h &
raftsman checkpoint receive yes &
raftsman checkpoint receive no &
wait -n
{losers}
raftsman checkpoint receive next'"#
        );
        let job = Job::submit(cluster, &script);
        for (parks, signal) in [(1, "no"), (2, "next")] {
            wait::until("the script to park", || job.run()["parks"] == parks);
            cluster.ok(&format!("job signal {} {signal} --payload {signal},", job.id));
        }
        let run = job.finished();
        assert_eq!(run["state"], "SUCCEEDED", "{run:#}");
        assert_eq!(job.trace(), "start\nno,no,next,");
        let log = cluster.succeed(&["job", "logs", &job.id]);
        assert!(!log.contains("cannot reach its TaskTracker"), "{log}");
    }
}

fn first_of_several_signals_is_received(cluster: &DevCluster) {
    let script = r#"
decision=$(raftsman checkpoint receive-any yes no)
unread=$(raftsman checkpoint receive yes)
late=$(raftsman checkpoint receive-any yes no --name late --timeout 1ms --default expired)
echo "$decision, $unread, $late"
"#;
    let job = Job::submit(cluster, script);
    for (parks, signal) in [(1, "no"), (2, "yes")] {
        wait::until("the script to park", || job.run()["parks"] == parks);
        cluster.ok(&format!("job signal {} {signal} --payload said-{signal}", job.id));
    }
    let run = job.finished();
    assert_eq!(job.trace(), "no\nsaid-no, said-yes, expired\n", "{run:#}");
}

fn failed_call_stops_the_script(cluster: &DevCluster) {
    let cases = [
        ("raftsman checkpoint at-most-once --typo", "--typo"),
        (
            r#"rm "$RAFTSMAN_RUN_MARK/socket"; timeout 600 raftsman checkpoint at-most-once"#,
            "killed by signal 9",
        ),
        ("raftsman checkpoint at-most-once; raftsman checkpoint wait a 1h", "cannot wait"),
        ("raftsman checkpoint receive a --timeout 1ms", "timed out"),
        ("raftsman checkpoint receive-any a b --timeout 1ms", "timed out"),
        ("raftsman checkpoint once a -- raftsman checkpoint receive-any b c", "is running"),
        ("raftsman checkpoint once a -- head -c 70000 /dev/zero", "has 70000 bytes"),
        ("raftsman checkpoint once a -- raftsman checkpoint snooze 1h", "is running"),
        (r#"raftsman checkpoint once a -- sh -c 'echo x > "$RAFTSMAN_ITEMS"'"#, "cannot emit"),
    ];
    let jobs = cases.map(|(call, _)| Job::submit(cluster, &format!("x=$({call}); echo continued")));
    for (job, (call, expected)) in jobs.iter().zip(cases) {
        let run = job.finished();
        assert!(run["error"].as_str().is_some_and(|error| error.contains(expected)), "{call}: {run:#}");
        assert_eq!(job.trace(), "", "{call}");
    }
}

fn cursor_can_be_spelled_like_the_help_flag(cluster: &DevCluster) {
    let script =
        "for value in -h --help; do raftsman checkpoint save row $value; raftsman checkpoint load row; done";
    let job = Job::submit(cluster, script);
    job.finished();
    assert_eq!(job.trace(), "-h--help");
}

fn only_cleanup_is_stored_after_a_stop(cluster: &DevCluster) {
    for progress in ["save row 9", "once ship -- echo shipped"] {
        let script = format!(
            "trap 'raftsman checkpoint save --cleanup row -5; raftsman checkpoint load row
            raftsman checkpoint once release --cleanup -- raftsman checkpoint save inside 1
            raftsman checkpoint {progress}; echo continued' TERM
            (echo begun; exec sleep 600) & wait"
        );
        let job = Job::submit(cluster, &script);
        wait::until("the script", || job.trace() == "begun\n");
        cluster.ok(&format!("job terminate {}", job.id));
        job.finished();
        assert_eq!(job.trace(), "begun\n-5");
        for (name, value) in [("row", "-5"), ("inside", "1")] {
            assert_eq!(cluster.succeed(&["job", "checkpoints", &job.id, name, "--raw"]), value);
        }
    }
}

fn once_that_exits_0_on_the_signal_is_not_stored(cluster: &DevCluster) {
    let trace = NamedTempFile::new().expect("a temporary file");
    let work = r#"trap "exit 0" TERM; (echo begun >> "$TRACE"; exec sleep 600) & wait"#;
    let script =
        format!(r#"trap : TERM; raftsman checkpoint once export -- sh -c '{work}'; echo $? >> "$TRACE""#);
    let mut command = cluster.command(&words("tasktracker run -g export --runner shell --drain-timeout 1ms"));
    let mut worker =
        Process::spawn("export", command.args(["--command", &script]).env("TRACE", trace.path()));
    let job = cluster.ok("job submit export -g export -o id");
    wait::until("the command", || fs::read_to_string(trace.path()).is_ok_and(|text| text == "begun\n"));
    worker.signal(Signal::TERM);
    worker.wait();
    assert_eq!(cluster.run_line(&format!("job checkpoints {job} export")).0, 3);
    assert_ne!(cluster.json(&format!("job get {job}"))["run"]["state"], "SUCCEEDED");
}

/// A script whose executions all append their output to one file.
struct Job<'a> {
    cluster: &'a DevCluster,
    id: String,
    trace: NamedTempFile,
}

impl<'a> Job<'a> {
    fn submit(cluster: &'a DevCluster, script: &str) -> Job<'a> {
        let trace = NamedTempFile::new().expect("a temporary file");
        let param = format!("trace={}", trace.path().display());
        let script = format!("#!/bin/sh\nexec >> \"$RAFTSMAN_PARAM_TRACE\"\n{script}");
        let id =
            cluster.succeed(&["job", "submit", "sh", "-o", "id", "--param", &param, "--payload", &script]);
        Job { cluster, id: id.trim().into(), trace }
    }

    fn run(&self) -> Value {
        self.cluster.json(&format!("job get {}", self.id))["run"].take()
    }

    fn finished(&self) -> Value {
        wait::until("the run to finish", || Some(self.run()).filter(|run| run["end_time"].is_string()))
    }

    fn trace(&self) -> String {
        fs::read_to_string(self.trace.path()).expect("the file is readable")
    }
}
