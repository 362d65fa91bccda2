//! Connects `raftsman checkpoint` in a script to the TaskTracker, which makes the calls with its own credentials.
//!
//! Each execution has a Unix socket in its private marker directory, and each command uses one connection. Messages are
//! JSON lines. The two ends can be different versions during an upgrade, so the format only grows.
//!
//! A command returns only if the script may continue. There is no error response: if the run parks or a call fails, the
//! TaskTracker kills the script, after its running `once` commands have stored their results. If the TaskTracker cannot be
//! reached, the command kills it.

mod script;
mod server;

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use crate::checkpoint::name_of_signals;

pub use script::Script;
pub(super) use script::search_path;
pub(super) use server::CheckpointServer;

/// The longest argument of a command has 128 KiB, and JSON takes up to four bytes for each of its bytes.
const MESSAGE_BYTES_MAX: u64 = 1 << 20;
/// The longest path of a socket on every supported system.
const SOCKET_PATH_BYTES_MAX: usize = 103;
const SOCKET: &str = "socket";

/// The first message of a connection. The response is the value to print, or `None` if there is none.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// If the response is `None`, the caller runs its command and then sends a [`OnceEnd`].
    Once {
        name: String,
        #[serde(default)]
        cleanup: bool,
    },
    Save {
        name: String,
        value: Bytes,
        #[serde(default)]
        cleanup: bool,
    },
    Load {
        name: String,
    },
    Wait {
        name: String,
        time: Duration,
    },
    WaitUntil {
        name: String,
        unix_ms: u64,
    },
    /// Without a default, a timeout fails the run.
    Receive {
        name: String,
        signal: String,
        timeout: Option<Duration>,
        default: Option<Bytes>,
    },
    /// The response is the name of the signal, a line break and the payload.
    ReceiveAny {
        name: String,
        signals: Vec<String>,
        timeout: Option<Duration>,
        default: Option<Bytes>,
    },
    /// Asks whether the command of this wait may exit after a SIGTERM. The response is `None` unless it has lost a race.
    MayCancel {
        name: String,
    },
    Snooze {
        delay: Duration,
    },
    AtMostOnce,
    /// The response is `None` unless the TaskTracker has begun to drain.
    IsDraining,
    Key {
        name: String,
    },
    /// Fails the run, because the command line is invalid.
    Invalid {
        problem: String,
    },
    /// Fails the run, because the command of this `once` has tried to wait.
    WaitInsideOnce {
        name: String,
    },
}

impl Request {
    /// Returns the checkpoint name of a `ReceiveAny` for which the script gives none.
    pub fn default_name(signals: &[String]) -> String {
        name_of_signals(signals)
    }
}

/// How the command of a `once` ended. The response is the stored value, or `None` if the command has failed or a stop has interrupted it.
#[derive(Debug, Serialize, Deserialize)]
pub enum OnceEnd {
    Succeeded { stdout: Bytes },
    Failed,
    TooMuchOutput { bytes: usize },
    WroteItemsOrSteps,
}

#[derive(Debug)]
struct Connection(BufReader<UnixStream>);

impl Connection {
    async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.0.write_all(&line).await
    }

    async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = Vec::new();
        if (&mut self.0).take(MESSAGE_BYTES_MAX).read_until(b'\n', &mut line).await? == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed"));
        }
        Ok(serde_json::from_slice(&line)?)
    }
}

/// Returns the path of the socket. In a deep directory, it goes through the returned file, which must stay open.
fn socket_path(directory: &str) -> io::Result<(String, Option<File>)> {
    let path = format!("{directory}/{SOCKET}");
    if path.len() <= SOCKET_PATH_BYTES_MAX || !cfg!(target_os = "linux") {
        return Ok((path, None));
    }
    let directory = File::open(directory)?;
    Ok((format!("/proc/self/fd/{}/{SOCKET}", directory.as_raw_fd()), Some(directory)))
}
