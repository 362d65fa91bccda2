//! Starts JobTrackers as processes. Every test that needs such a process builds its command here.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::{Process, ports, process};

/// The configuration file in the nodes' working directory. Naming it keeps a node from reading this host's configuration.
pub const CONFIG_FILE: &str = "raftsman.toml";
/// The disk of a test machine may be nearly full, which would make a node reject submits.
pub const CONFIG: &str = "limits.disk_free_min_percent = 0\n";
/// The same setting as environment variables, for a node whose command comes from the manual.
pub const ENVIRONMENT: [(&str, &str); 1] = [("RAFTSMAN_LIMITS__DISK_FREE_MIN_PERCENT", "0")];

/// A JobTracker's name, addresses and additional flags. The addresses stay reserved, so a test can start it many times.
#[derive(Clone, Debug)]
pub struct Node {
    pub name: String,
    /// The data directory, relative to the working directory.
    pub data: String,
    pub client: String,
    pub peer: String,
    /// Further flags, separated by spaces.
    pub flags: String,
}

impl Node {
    /// Reserves a node's ports on 127.0.0.1. Its data directory has its name.
    pub fn new(name: &str) -> Node {
        Node::on(name, "127.0.0.1")
    }

    /// Like [`Node::new`], on another loopback address.
    pub fn on(name: &str, ip: &str) -> Node {
        let [client, peer] = [(); 2].map(|()| ports::reserve(ip).to_string());
        Node { name: name.into(), data: name.into(), client, peer, flags: String::new() }
    }

    /// Returns the flags of `jobtracker`, which `config validate` and `snapshot restore` take too.
    pub fn settings(&self) -> String {
        let Node { name, data, client, peer, flags } = self;
        format!(
            "--config {CONFIG_FILE} --node-name {name} --data-dir {data} --listen-client {client} --listen-peer {peer} {flags}"
        )
    }

    /// Returns the command that runs the node in `home`. It writes the configuration file, unless the test has written one.
    pub fn command(&self, program: impl AsRef<OsStr>, home: &Path) -> Command {
        write_config(home);
        let mut command = process::isolated_command(program);
        command.arg("jobtracker").args(self.settings().split_whitespace()).current_dir(home);
        command
    }

    /// Starts the node in `home`, and blocks until it listens.
    #[track_caller]
    pub fn start(&self, program: impl AsRef<OsStr>, home: &Path) -> Process {
        self.start_command(&mut self.command(program, home))
    }

    /// Like [`Node::start`], with a result of [`Node::command`] that the test has changed.
    #[track_caller]
    pub fn start_command(&self, command: &mut Command) -> Process {
        let mut process = Process::spawn(&self.name, command);
        process.wait_for_line(" started ");
        process
    }
}

/// Writes [`CONFIG`] into `home`, unless that directory has a configuration file.
pub fn write_config(home: &Path) {
    let path = home.join(CONFIG_FILE);
    if !path.exists() {
        fs::write(path, CONFIG).expect("the directory is writable");
    }
}

/// Returns the value of `--join` for a cluster of these nodes.
pub fn peers<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> String {
    Vec::from_iter(nodes.into_iter().map(|node| &*node.peer)).join(",")
}

/// Returns the value of `--addr` for a cluster of these nodes.
pub fn addresses<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> String {
    Vec::from_iter(nodes.into_iter().map(|node| &*node.client)).join(",")
}
