//! Runs commands that are documented for three hosts, with a local process in place of each host.

use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::{Process, node};

use crate::support::{RAFTSMAN, capture, unused_address};

/// Runs `start` once for each host, with that host's name and addresses, and then runs the other lines. Returns
/// the output of the last line.
pub(super) fn run(start: &str, lines: &[String]) -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    let addresses: Vec<[String; 2]> = (0..3).map(|_| [unused_address(), unused_address()]).collect();
    let localize = |line: &str| {
        let hosts = addresses.iter().enumerate();
        let line = hosts.fold(line.to_owned(), |line, (index, [client, peer])| {
            let host = format!("10.0.0.{}", index + 1);
            line.replace(&format!("{host}:5870"), client).replace(&format!("{host}:5871"), peer)
        });
        line.replacen("raftsman", RAFTSMAN, 1)
    };
    let (own, all) = start.split_once("--join").expect("the start command has --join");
    let mut nodes = Vec::new();
    for number in 1..=3 {
        let own = own.replace("n1", &format!("n{number}")).replace("10.0.0.1", &format!("10.0.0.{number}"));
        let data = home.path().join(number.to_string()).display().to_string();
        let line = localize(&format!("{own} --join {all}").replace("/var/lib/raftsman", &data));
        let script = format!("exec {line}");
        let mut shell = isolated_command("bash");
        nodes
            .push(Process::spawn(&format!("n{number}"), shell.args(["-c", &script]).envs(node::ENVIRONMENT)));
    }
    for node in &mut nodes {
        node.wait_for_line(" started ");
    }
    let mut printed = String::new();
    for line in lines {
        let (code, stdout, stderr) = capture(isolated_command("bash").args(["-c", &localize(line)]));
        assert_eq!(code, 0, "{line}: {stderr}");
        printed = stdout;
    }
    printed
}
