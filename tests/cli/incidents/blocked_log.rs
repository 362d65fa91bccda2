//! Tests a JobTracker whose standard error nobody reads.

use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use raftsman_test_kit::{Process, Signal, wait};

use crate::support::{capture, raftsman, unused_address, words};

#[test]
fn node_with_a_blocked_log_leads_accepts_jobs_and_stops() {
    let (mut log, _reader) = UnixStream::pair().unwrap();
    log.set_nonblocking(true).unwrap();
    while log.write(b".").is_ok() {}
    log.set_nonblocking(false).unwrap();
    let (directory, client, peer) = (tempfile::tempdir().unwrap(), unused_address(), unused_address());
    let line = format!(
        "jobtracker --data-dir data --listen-client {client} --listen-peer {peer} --set limits.disk_free_min_percent=0"
    );
    let mut node = Process::spawn_with_stdio(
        "n0",
        raftsman(&words(&line)).current_dir(&directory).stderr(OwnedFd::from(log)),
    );
    for line in ["cluster init", "job submit report"] {
        wait::until(line, || capture(raftsman(&["--addr", &client]).args(words(line))).0 == 0);
    }
    node.signal(Signal::TERM);
    assert!(node.wait().success());
}
