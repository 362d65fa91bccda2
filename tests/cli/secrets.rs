//! Files with secret params are readable by their owner only, and no message repeats a token.

use std::fs::{self, Permissions};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use raftsman_test_kit::wait;

use crate::support::{DevCluster, RAFTSMAN, capture, unused_address};

const SECRET: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2";

/// Returns a command that runs the binary under a umask that lets other users read new files.
fn with_open_umask(arguments: &[&str]) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", "umask 002; exec \"$@\"", "sh", RAFTSMAN]).args(arguments).stdin(Stdio::null());
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}

fn dev_in(directory: &Path) -> DevCluster {
    DevCluster::spawn(with_open_umask(&["dev", "--port", "0", "--data-dir", text(directory)]))
}

fn text(path: &Path) -> &str {
    path.to_str().expect("the path is UTF-8")
}

/// Returns the path and everything below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let below = fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| tree(&entry.path()));
    below.chain([path.to_owned()]).collect()
}

fn assert_private(path: &Path) {
    assert!(path.exists(), "{} is missing", path.display());
    // RocksDB may delete a file after it was listed.
    let is_open =
        |path: &PathBuf| fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o077 != 0);
    let open: Vec<PathBuf> = tree(path).into_iter().filter(is_open).collect();
    assert!(open.is_empty(), "other users may read {open:?}");
}

/// Gives files the modes that earlier releases left.
fn make_world_readable(path: &Path) {
    for path in tree(path) {
        let mode = if path.is_dir() { 0o755 } else { 0o644 };
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("the test owns the file");
    }
}

#[test]
fn data_and_backups_are_private_and_jobs_keep_their_umask() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| folder.path().join(name);
    let dev = dev_in(&path("data"));
    let (_, umask, stderr) = dev.run(&["job", "submit", "sh", "--payload", "umask", "--wait", "--raw"]);
    assert_eq!(umask.trim(), "0002", "{stderr}");
    let run = |arguments: &[&str]| {
        let (code, _, stderr) = capture(with_open_umask(arguments).env("RAFTSMAN_ADDR", &dev.address));
        assert_eq!(code, 0, "{arguments:?}: {stderr}");
    };
    run(&["snapshot", "save", text(&path("backup"))]);
    run(&["snapshot", "restore", text(&path("backup")), "--data-dir", text(&path("restored"))]);
    run(&["debug", "bundle", text(&path("bundle"))]);
    for name in ["data/n1", "backup", "restored", "bundle"] {
        assert_private(&path(name));
    }

    drop(dev);
    make_world_readable(&path("data/n1"));
    let _restarted = dev_in(&path("data"));
    assert_private(&path("data/n1"));
}

#[test]
fn a_fail_store_is_private_whether_it_is_new_or_old() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let store = folder.path().join("store");
    let save = || {
        let line = [
            "job",
            "submit",
            "sh",
            "--fail-store",
            text(&store),
            "--request-timeout",
            "50ms",
            "--addr",
            &unused_address(),
        ];
        let (code, _, stderr) = capture(&mut with_open_umask(&line));
        assert_eq!(code, 9, "{stderr}");
    };
    save();
    assert_private(&store);
    make_world_readable(&store);
    save();
    assert_private(&store.join("failstore.log"));
}

#[test]
fn no_message_repeats_a_token() {
    let dev = DevCluster::start();
    let token = format!("rft_k3x9q2ab_{SECRET}");
    let setting = format!("tls.ca_file={token}");
    let lines: [&[&str]; 8] = [
        &["job", "list", "--token-file", &token],
        &["job", "list", "--ca-file", &token],
        &["job", "list", &token],
        &["job", "submit", "sh", "--secret-param", &format!("key=@{token}")],
        &["auth", "revoke", &token],
        &["config", "show", "--set", &setting],
        &["import", "dkron", &token],
        &["tasktracker", "run", "-g", "g", "--runner", "shell", "--command", "true", "--token-file", &token],
    ];
    let in_variable = capture(dev.command(&["job", "list"]).env("RAFTSMAN_TOKEN_FILE", &token));
    let outputs = lines.iter().map(|line| dev.run(line)).chain([in_variable]);
    for (_, stdout, stderr) in outputs {
        let printed = stdout + &stderr;
        assert!(printed.contains("k3x9q2ab") && !printed.contains(&SECRET[..12]), "{printed}");
    }

    let mut connection = TcpStream::connect(&dev.address).expect("the server is listening");
    connection.set_read_timeout(Some(wait::TIMEOUT)).expect("the timeout is valid");
    write!(connection, "GET /v1/jobs/{token} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
        .expect("the request is sent");
    let mut response = String::new();
    connection.read_to_string(&mut response).expect("the server responds");
    assert!(response.contains("k3x9q2ab") && !response.contains(&SECRET[..12]), "{response}");
}

#[tokio::test]
async fn the_sdk_does_not_repeat_a_token_that_is_given_as_a_file_name() {
    let access = raftsman::Access::new().token_file(format!("rft_k3x9q2ab_{SECRET}"));
    let client = raftsman::JobClient::builder().addresses(unused_address()).access(access).connect().await;
    let error = client.expect_err("there is no such file");
    let printed = format!("{error} {error:?}");
    assert!(printed.contains("RAFTSMAN_TOKEN") && !printed.contains(SECRET), "{printed}");
}
