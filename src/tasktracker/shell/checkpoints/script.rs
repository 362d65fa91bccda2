//! The end of the socket in `raftsman checkpoint`.

use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bytes::Bytes;
use rustix::process::{Signal, kill_current_process_group, kill_process_group};
use serde::Serialize;
use tokio::io::BufReader;
use tokio::net::UnixStream;

use super::{Connection, OnceEnd, Request, socket_path};
use crate::shell::marker;
use crate::shell::process_tree::{ProcessTree, groups_oldest_first};

const PROGRAM: &str = "raftsman";

/// The script that started this process.
#[derive(Debug)]
pub struct Script {
    directory: String,
    connection: Option<Connection>,
}

impl Script {
    /// The environment variable in which the command of a `once` has the name of that checkpoint.
    pub const ONCE_VARIABLE: &str = "RAFTSMAN_ONCE";
    /// The environment variable that marks the calls inside the command of a cleanup `once` as cleanup too.
    pub const CLEANUP_VARIABLE: &str = "RAFTSMAN_CLEANUP";

    /// Returns `None` if this process is not part of a shell job.
    pub fn current() -> Option<Script> {
        let directory = std::env::var(marker::VARIABLE).ok().filter(|directory| !directory.is_empty())?;
        Some(Script { directory, connection: None })
    }

    /// The execution's private directory.
    pub fn directory(&self) -> &Path {
        Path::new(&self.directory)
    }

    /// Returns only if the script may continue.
    pub async fn request(&mut self, request: &Request) -> Option<Bytes> {
        let may_park = matches!(
            request,
            Request::Wait { .. }
                | Request::WaitUntil { .. }
                | Request::Receive { .. }
                | Request::ReceiveAny { .. }
                | Request::Snooze { .. }
        );
        let enclosing = std::env::var(Script::ONCE_VARIABLE).ok().filter(|_| may_park);
        let mistake = enclosing.map(|name| Request::WaitInsideOnce { name });
        self.exchange(mistake.as_ref().unwrap_or(request)).await.unwrap_or_else(|error| self.kill(&error))
    }

    /// Returns only if the script may continue.
    pub async fn end_once(&mut self, end: &OnceEnd) -> Option<Bytes> {
        self.exchange(end).await.unwrap_or_else(|error| self.kill(&error))
    }

    /// Kills the script and this process, because a call could not be completed.
    pub fn kill(&self, error: &io::Error) -> ! {
        let _closed = writeln!(
            io::stderr(),
            "error: stopping the script, because `raftsman checkpoint` cannot reach its TaskTracker in {}: {error}; the \
             TaskTracker must be up to date, run as the same user and have a writable TMPDIR",
            self.directory
        );
        // Without the directory, the execution has ended, and its other background processes may stay.
        if self.directory().exists() {
            for group in
                groups_oldest_first(&ProcessTree::with_markers(vec![self.directory.clone()]).running())
            {
                // The group may have exited.
                let _ = kill_process_group(group, Signal::KILL);
            }
        }
        let _ = kill_current_process_group(Signal::KILL);
        std::process::exit(1)
    }

    async fn exchange(&mut self, message: &impl Serialize) -> io::Result<Option<Bytes>> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => {
                let (path, _directory) = socket_path(&self.directory)?;
                self.connection.insert(Connection(BufReader::new(UnixStream::connect(path).await?)))
            }
        };
        connection.send(message).await?;
        connection.receive().await
    }
}

/// Returns a `PATH` that ends with the directory of this binary, if scripts would not find `raftsman` otherwise. A
/// shell continues after a command that it cannot find, so it would skip a wait or a mark.
pub(crate) fn search_path() -> Option<String> {
    let path = std::env::var("PATH").ok()?;
    let has_program = |directory: &Path| directory.join(PROGRAM).is_file();
    if std::env::split_paths(&path).any(|directory| has_program(&directory)) {
        return None;
    }
    let binary = std::env::current_exe().ok()?;
    let directory = binary.parent().filter(|directory| has_program(directory))?;
    // Any user could add commands to a directory such as /tmp.
    let is_world_writable = directory.metadata().ok()?.permissions().mode() & 0o002 != 0;
    let directory = directory.to_str().filter(|directory| !is_world_writable && !directory.contains(':'))?;
    Some(format!("{path}:{directory}"))
}
