//! The channel between a TaskTracker and a supervisor. It is a private Unix socket pair, so it closes when
//! either process exits for any reason.
//!
//! Messages are length-prefixed JSON. A run's stdin, stdout and stderr are passed as file descriptors with
//! its start message. Both ends run the same binary, so the format need not be stable.

use std::collections::VecDeque;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream as PlainStream;
use std::time::Duration;

use rustix::cmsg_space;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncWriteExt as _, Interest};
use tokio::net::UnixStream;

use super::process_tree::Process;

/// The number of file descriptors of a run: stdin, stdout and stderr.
const FILES: usize = 3;
/// The maximum message size, which exceeds the limit for a run's arguments and environment.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

/// A request from the TaskTracker to a supervisor.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SupervisorRequest {
    Run(Box<RunSpec>),
    /// Lists the run's remaining processes. The response is [`SupervisorReport::Remaining`]; there is none
    /// after [`SupervisorReport::AllExited`].
    ListProcesses,
    /// Sends SIGTERM to all processes and SIGKILL after the grace period. The response is
    /// [`SupervisorReport::AllExited`] or [`SupervisorReport::Stuck`].
    Stop {
        grace: Duration,
    },
}

/// The parameters for starting a run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RunSpec {
    pub(super) program: String,
    pub(super) arguments: Vec<String>,
    pub(super) environment: Vec<(String, String)>,
    /// The run's marker directory, which the supervisor removes if the TaskTracker has exited.
    pub(super) directory: String,
    /// The time between SIGTERM and SIGKILL if the TaskTracker has exited.
    pub(super) orphan_grace: Duration,
    /// Whether background processes may keep running after the main process exits.
    pub(super) may_stay: bool,
    /// The umask for the run, if the supervisor may have inherited a different one.
    pub(super) umask: Option<u32>,
}

/// A message from a supervisor to the TaskTracker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SupervisorReport {
    /// The first message of a supervisor that started successfully.
    Ready,
    /// The main process started with this pid and leads its own process group.
    Started(i32),
    /// The main process failed to start with this OS error number.
    StartFailed(i32),
    /// The main process exited with this status. If `alone` is true, no other process remains and the run has
    /// ended.
    Ended {
        status: i32,
        alone: bool,
        /// Whether the supervisor received SIGTERM during the run, and so probably the run's processes did too.
        was_terminated: bool,
    },
    Remaining(Vec<Process>),
    /// All processes of the run have exited, so the supervisor can take the next run.
    AllExited,
    /// These processes cannot be killed.
    Stuck(Vec<Process>),
}

#[derive(Debug)]
pub(super) struct SupervisorChannel {
    socket: UnixStream,
    received: Vec<u8>,
    files: VecDeque<OwnedFd>,
    /// Whether a message was only partly sent, which would corrupt the framing of later messages.
    broken: bool,
}

impl SupervisorChannel {
    /// # Errors
    /// Fails outside a Tokio runtime or if the socket cannot be configured.
    pub(super) fn new(socket: PlainStream) -> io::Result<SupervisorChannel> {
        socket.set_nonblocking(true)?;
        let socket = UnixStream::from_std(socket)?;
        Ok(SupervisorChannel { socket, received: Vec::new(), files: VecDeque::new(), broken: false })
    }

    /// Returns whether the other end is still connected, as far as can be determined without waiting.
    pub(super) fn is_open(&mut self) -> bool {
        let nothing_new = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        !self.broken && self.received.is_empty() && self.read_socket().is_err_and(|error| nothing_new(&error))
    }

    /// # Errors
    /// Fails if the other end has closed the socket.
    pub(super) async fn send(&mut self, message: &impl Serialize, files: &[OwnedFd]) -> io::Result<()> {
        if std::mem::replace(&mut self.broken, true) {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let text = serde_json::to_vec(message)?;
        let length = u32::try_from(text.len()).map_err(io::Error::other)?;
        let bytes = [&length.to_be_bytes()[..], &text].concat();
        let files: Vec<_> = files.iter().map(OwnedFd::as_fd).collect();
        let send = || {
            let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(FILES))];
            let mut ancillary = SendAncillaryBuffer::new(&mut space);
            if !files.is_empty() && !ancillary.push(SendAncillaryMessage::ScmRights(&files)) {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            Ok(sendmsg(&self.socket, &[IoSlice::new(&bytes)], &mut ancillary, SendFlags::NOSIGNAL)?)
        };
        let sent = self.socket.async_io(Interest::WRITABLE, send).await?;
        self.socket.write_all(&bytes[sent..]).await?;
        self.broken = false;
        Ok(())
    }

    /// Receives the next message, or `None` after the other end has closed the socket. This method is cancel
    /// safe.
    pub(super) async fn recv<T: DeserializeOwned>(&mut self) -> Option<T> {
        loop {
            if let Some(message) = self.take_message() {
                return serde_json::from_slice(&message).ok();
            }
            self.socket.readable().await.ok()?;
            match self.read_socket() {
                Ok(0) => return None,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => return None,
            }
        }
    }

    /// Takes the file descriptors that arrived with the last start message.
    pub(super) fn files(&mut self) -> Option<[OwnedFd; FILES]> {
        self.files.drain(..).collect::<Vec<_>>().try_into().ok()
    }

    fn take_message(&mut self) -> Option<Vec<u8>> {
        let (length, rest) = self.received.split_first_chunk::<4>()?;
        let length =
            usize::try_from(u32::from_be_bytes(*length)).expect("32 bits fit").min(MESSAGE_BYTES_MAX);
        let message = rest.get(..length)?.to_vec();
        self.received.drain(..4 + length);
        Some(message)
    }

    fn read_socket(&mut self) -> io::Result<usize> {
        let SupervisorChannel { socket, received, files, .. } = self;
        socket.try_io(Interest::READABLE, || {
            let mut buffer = [0; 8 << 10];
            let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(FILES))];
            let mut ancillary = RecvAncillaryBuffer::new(&mut space);
            let flags = RecvFlags::CMSG_CLOEXEC;
            let got = recvmsg(&*socket, &mut [IoSliceMut::new(&mut buffer)], &mut ancillary, flags)?;
            for message in ancillary.drain() {
                if let RecvAncillaryMessage::ScmRights(sent) = message {
                    files.extend(sent);
                }
            }
            received.extend_from_slice(&buffer[..got.bytes]);
            Ok(got.bytes)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[tokio::test]
    async fn messages_of_any_size_arrive_in_order_with_their_files() {
        let (one, other) = PlainStream::pair().unwrap();
        let (mut one, mut other) =
            (SupervisorChannel::new(one).unwrap(), SupervisorChannel::new(other).unwrap());
        assert!(one.is_open() && other.is_open());
        let long = "订".repeat(300_000);
        let (reader, writer) = std::io::pipe().unwrap();
        let files: Vec<OwnedFd> = vec![reader.into(), writer.into(), std::io::pipe().unwrap().0.into()];
        let sending = async {
            one.send(&long, &files).await.unwrap();
            one.send(&7, &[]).await.unwrap();
        };
        let received = async { (other.recv::<String>().await, other.recv::<u32>().await) };
        let ((), received) = tokio::join!(sending, received);
        assert_eq!(received, (Some(long), Some(7)));
        let [reader, writer, _] = other.files().expect("three files came");
        drop((files, writer));
        let mut rest = Vec::new();
        std::fs::File::from(reader).read_to_end(&mut rest).unwrap();
        assert_eq!(rest, b"", "the received descriptor is the pipe whose write end is closed");
        drop(one);
        assert_eq!(other.recv::<u32>().await, None);
        assert!(!other.is_open());
    }
}
