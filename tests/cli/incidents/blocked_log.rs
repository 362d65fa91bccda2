//! Tests services whose standard error is not read, and which receive SIGHUP.

use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use raftsman_test_kit::{Node, Process, Signal, process, wait};

use crate::support::{RAFTSMAN, capture, raftsman, words};

#[test]
fn node_with_a_blocked_log_leads_accepts_jobs_and_stops() {
    let (mut log, _reader) = UnixStream::pair().unwrap();
    log.set_nonblocking(true).unwrap();
    while log.write(b".").is_ok() {}
    log.set_nonblocking(false).unwrap();
    let (directory, launcher) = (tempfile::tempdir().unwrap(), Node::new("n0"));
    let client = launcher.client.clone();
    let node = Process::spawn_with_stdio(
        "n0",
        launcher.command(RAFTSMAN, directory.path()).stderr(OwnedFd::from(log.try_clone().unwrap())),
    );
    for line in ["cluster init", "job submit report"] {
        wait::until(line, || capture(raftsman(&["--addr", &client]).args(words(line))).0 == 0);
    }
    let script = r#"ulimit -Sn 64; exec "$0" tasktracker run -g files --runner shell --command 'ulimit -Sn'"#;
    let mut command = process::isolated_command("sh");
    command.args(["-c", script, RAFTSMAN]).env("RAFTSMAN_ADDR", &client).stderr(OwnedFd::from(log));
    let worker = Process::spawn_with_stdio("worker", &mut command);
    let (_, files, stderr) =
        capture(raftsman(&["--addr", &client]).args(words("job submit limit -g files --wait --raw")));
    assert!(files.trim().parse::<u64>().is_ok_and(|files| files > 64), "{files}{stderr}");
    for mut service in [worker, node] {
        service.signal(Signal::HUP);
        service.signal(Signal::TERM);
        assert!(service.wait().success());
    }
}
