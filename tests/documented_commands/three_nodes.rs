//! Runs commands that are documented for three hosts, with a local process in place of each host.

use std::fs::File;
use std::process::{Child, Command, Output};

use super::sandbox::{wait_until_started, without_raftsman_env};
use crate::{RAFTSMAN, nobody};

/// A JobTracker process that is killed when the test ends, even if the test fails.
struct NodeProcess(Child);

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        let _gone = self.0.kill();
        let _reaped = self.0.wait();
    }
}

/// Runs `start` once for each host, with that host's name and addresses, and then runs the other lines. Returns
/// the output of the last line.
pub(super) fn run(start: &str, lines: &[String]) -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    let addresses: Vec<[String; 2]> = (0..3).map(|_| [nobody(), nobody()]).collect();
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
        let log = home.path().join(format!("{number}.log"));
        let process = without_raftsman_env(Command::new("bash"))
            .args(["-c", &format!("exec {line}")])
            .stderr(File::create(&log).expect("the temporary directory is writable"))
            .spawn();
        nodes.push((NodeProcess(process.expect("bash is installed")), log));
    }
    nodes.iter().for_each(|(_, log)| wait_until_started(log));
    let mut printed = String::new();
    for line in lines {
        let output: Output = without_raftsman_env(Command::new("bash"))
            .args(["-c", &localize(line)])
            .output()
            .expect("bash is installed");
        assert!(output.status.success(), "{line}\n{}", String::from_utf8_lossy(&output.stderr));
        printed = String::from_utf8_lossy(&output.stdout).into_owned();
    }
    printed
}
