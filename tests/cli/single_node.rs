//! Tests a JobTracker with `node.single`, which is a cluster by itself.

use std::fs;
use std::process::Command;

use raftsman_test_kit::node::{self, Node};
use raftsman_test_kit::{Process, wait};
use tempfile::TempDir;

use crate::support::{RAFTSMAN, capture, raftsman, words};

struct Single {
    node: Node,
    home: TempDir,
    token: String,
}

impl Single {
    fn new() -> Single {
        let home = tempfile::tempdir().expect("a temporary directory");
        node::write_config(home.path());
        let node = Node { data: "data".into(), ..Node::new("n1") };
        Single { node, home, token: format!("rft_first_{}", "7b".repeat(32)) }
    }

    fn jobtracker(&self, flags: &str) -> Command {
        let mut command = self.node.command(RAFTSMAN, self.home.path());
        command.args(words(flags));
        command
    }

    fn start(&self, command: &mut Command) -> Process {
        let process = Process::spawn("jobtracker", command);
        wait::until("the cluster to serve", || capture(&mut self.command("group list")).0 == 0);
        process
    }

    fn command(&self, line: &str) -> Command {
        let mut command = raftsman(&words(line));
        command.current_dir(self.home.path());
        command.env("RAFTSMAN_ADDR", &self.node.client).env("RAFTSMAN_TOKEN", &self.token);
        command
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let (code, stdout, stderr) = capture(&mut self.command(line));
        assert_eq!(code, 0, "{line}: {stdout}{stderr}");
        stdout.trim().to_owned()
    }
}

#[test]
fn running_worker_accepts_the_cluster_that_replaces_a_lost_disk() {
    let single = Single::new();
    let start = || {
        let mut command = single.jobtracker("--single --set auth.mode=token");
        single.start(command.env("RAFTSMAN_AUTH__FIRST_TOKEN", &single.token))
    };
    // Each restart begins a term, so an ordinary new cluster would have a lower one.
    start().kill();
    let mut first = start();
    let upgrade = single.ok("cluster finish-upgrade");
    assert!(upgrade.contains("unchanged"), "a new cluster has the newest feature level: {upgrade}");
    let _worker = Process::spawn(
        "worker",
        &mut single.command("tasktracker run -g default --runner shell --script-from-payload"),
    );
    let run = || {
        single.ok("job submit sh --payload true --wait");
        let id = single.ok("job list -o id");
        id.split('.').next().and_then(|index| index.parse::<u64>().ok()).expect("there is one job")
    };
    let before = run();
    first.kill();
    fs::remove_dir_all(single.home.path().join("data")).expect("the data directory exists");
    let _second = start();
    assert!(run() > before, "ids and fencing tokens must keep growing");
    assert_eq!(capture(single.command("group list").env_remove("RAFTSMAN_TOKEN")).0, 5);
}

#[test]
fn setting_leaves_an_existing_directory_alone_and_must_go_before_the_cluster_grows() {
    let (single, second) = (Single::new(), Single::new());
    fs::write(single.home.path().join("token"), format!("{}\n", single.token)).expect("the file is written");
    let flags = "--single --set auth.mode=token --set auth.first_token_file=token";
    let mut process = single.start(&mut single.jobtracker(flags));
    let job = single.ok("job submit invoice -o id");
    process.kill();
    fs::remove_file(single.home.path().join("token")).expect("the file exists");
    let mut process = single.start(&mut single.jobtracker(flags));
    assert_eq!(single.ok("job list -o id"), job);

    let join = format!("--join {} --set auth.mode=token", node::peers([&single.node, &second.node]));
    let _second = second.node.start_command(&mut second.jobtracker(&join));
    let add = format!("cluster add {}", second.node.peer);
    let (code, _, stderr) = capture(&mut single.command(&add));
    assert!(code != 0 && stderr.contains("replace that setting with node.join"), "{stderr}");
    process.kill();
    let mut process = single.start(&mut single.jobtracker(&join));
    single.ok(&add);
    wait::until("the new node to have the job", || {
        capture(&mut second.command("job list -o id")).1.trim() == job
    });
    process.kill();
    let (code, _, stderr) = capture(&mut single.jobtracker(flags));
    assert!(code != 0 && stderr.contains("this cluster has other members"), "{stderr}");
}

#[test]
fn unsafe_settings_and_unusable_tokens_create_nothing() {
    let single = Single::new();
    fs::write(single.home.path().join("token"), "hunter2").expect("the file is written");
    for (flags, error) in [
        ("--single --join n1:5871", "cannot be combined with node.join"),
        ("--single --set listen.client=0.0.0.0:5870", "set listen.insecure = true only if"),
        ("--single --set auth.first_token_file=token", "no token would be required"),
        ("--single --set auth.mode=token", "nobody could use it"),
        ("--set auth.mode=token --set auth.first_token_file=token", "applies only with node.single"),
        ("--single --set auth.mode=token --set auth.first_token=hunter2", "is not a token"),
        ("--single --set auth.mode=token --set auth.first_token_file=token", "is not a token"),
        ("--single --set auth.mode=token --set auth.first_token_file=missing", "cannot be read"),
    ] {
        let (code, _, stderr) = capture(&mut single.jobtracker(flags));
        assert!(code != 0 && stderr.contains(error) && !stderr.contains("hunter2"), "{flags}: {stderr}");
        assert!(!single.home.path().join("data").exists(), "{flags}");
    }
}
