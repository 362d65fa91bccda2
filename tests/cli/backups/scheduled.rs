//! Tests the backups that a JobTracker writes on a schedule.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use raftsman_test_kit::wait;

use super::node::Node;

fn backups(node: &Node) -> Vec<String> {
    node.files("backups").into_iter().filter(|name| name.starts_with("raftsman-")).collect()
}

fn metric(node: &Node, series: &str) -> Option<f64> {
    let (mut socket, mut page) = (TcpStream::connect(&node.client).ok()?, String::new());
    socket.set_read_timeout(Some(wait::TIMEOUT)).ok()?;
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
    socket.read_to_string(&mut page).ok()?;
    page.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
}

#[test]
fn unusable_directory_raises_an_alarm_until_backups_are_written_and_rotated() {
    let node = Node::new("n1");
    fs::write(node.path("backups"), "not a directory").unwrap();
    let settings =
        ["backup.dir=backups", "backup.keep=2", "alarms.evaluate_every=50ms", "alarms.recover_after=0ms"];
    let mut process = node.start_cluster(&[&settings[..], &["backup.every=1s"]].concat());
    let alarms = || node.ok("alarm list --raised -o json");
    wait::until("the alarm with its cause", || alarms().contains("cannot create the directory"));
    assert!(metric(&node, "raftsman_backups_total{outcome=\"failed\"}") >= Some(1.0));
    node.ok("alarm silence backup_stale --for 1h");
    node.ok("job submit mail");

    fs::remove_file(node.path("backups")).unwrap();
    let first = wait::until("a backup", || backups(&node).into_iter().next());
    fs::write(node.path("backups/manual.snapshot"), "").unwrap();
    wait::until("the first backup to be deleted", || !backups(&node).contains(&first));
    process.kill();
    let kept = backups(&node);
    // The kill may fall between a backup and the deletion that follows it.
    assert!((2..=3).contains(&kept.len()) && node.path("backups/manual.snapshot").exists(), "{kept:?}");
    assert_eq!(node.json(&format!("snapshot inspect backups/{}", kept[1]))["queues"]["default"]["ready"], 1);

    // A restart continues the schedule. The limit for a node without any backup would be one hour.
    let _process = node.start(&settings);
    wait::until("the node to find its backups", || {
        metric(&node, "raftsman_backup_age_max_seconds") > Some(3600.0)
    });
    node.wait_for("group list");
    assert_eq!(backups(&node), kept);
    assert_eq!(metric(&node, "raftsman_alarm_raised{rule=\"backup_stale\"}"), Some(0.0));
}

#[test]
fn age_of_the_last_backup_continues_after_a_restart_while_backups_fail() {
    let node = Node::new("n1");
    fs::write(node.path("backups"), "not a directory").unwrap();
    let settings = ["backup.dir=backups", "backup.every=1s", "alarms.evaluate_every=50ms"];
    let process = node.start_cluster(&settings);
    wait::until("the alarm", || metric(&node, "raftsman_alarm_raised{rule=\"backup_stale\"}") == Some(1.0));
    wait::until("the alarm to be saved", || {
        String::from_utf8_lossy(&fs::read(node.path("data/alarms")).unwrap_or_default()).contains("no backup")
    });
    drop(process);
    let _process = node.start(&settings);
    let age = wait::until("the age", || metric(&node, "raftsman_backup_age_seconds"));
    assert!(Some(age) >= metric(&node, "raftsman_backup_age_max_seconds"), "{age}");
}

#[cfg(target_os = "linux")]
#[test]
fn hanging_directory_raises_an_alarm_and_delays_neither_jobs_nor_the_shutdown() {
    use raftsman_test_kit::process::{Process, Signal};
    use raftsman_test_kit::sync_delay::{HANGS, SyncDelay};

    let node = Node::new("n1");
    drop(node.start_cluster(&[]));
    // The delay applies to directories called `state`, so the backups take that name from the tables.
    fs::rename(node.path("data/state"), node.path("tables")).unwrap();
    std::os::unix::fs::symlink(node.path("tables"), node.path("data/state")).unwrap();
    let disk = SyncDelay::new(&node.path("."), "backups").unwrap();
    disk.set(std::time::Duration::ZERO, HANGS).unwrap();
    let mut command = node.jobtracker(&["backup.dir=state", "backup.every=1s", "alarms.evaluate_every=50ms"]);
    let mut process = Process::spawn("jobtracker", command.envs(disk.environment()));

    wait::until("the backup to begin", || !node.files("state").is_empty());
    wait::until("the alarm", || metric(&node, "raftsman_alarm_raised{rule=\"backup_stale\"}") == Some(1.0));
    node.ok("job submit mail");
    node.ok("snapshot save manual.snapshot");
    process.signal(Signal::TERM);
    assert!(process.wait().success());
    assert!(node.files("state").iter().all(|name| name.ends_with("partial")));
}
