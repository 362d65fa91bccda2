//! What a TaskTracker and a keeper tell each other, over a pair of sockets that only these two have: the end of one is the
//! end of the line, however it ended.
//!
//! A message is JSON behind its length. The files of a run, its stdin, stdout and stderr, travel beside the message that
//! begins it. Both ends are the same binary, so the words may change with it.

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

use super::family::Process;

/// stdin, stdout, stderr.
const FILES: usize = 3;
/// More than a run's arguments and environment may have.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

/// What a TaskTracker orders.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Order {
    Run(Box<Begin>),
    /// Who is left of the run? Answered by [`Report::Left`], or not at all once [`Report::Gone`] was told.
    Look,
    /// Ask all to stop, and kill what is left after the grace; answered by [`Report::Gone`] or [`Report::Stuck`].
    Stop {
        grace: Duration,
    },
}

/// A run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Begin {
    pub(super) program: String,
    pub(super) arguments: Vec<String>,
    pub(super) environment: Vec<(String, String)>,
    /// The run's mark, to be removed if the TaskTracker cannot do it any more.
    pub(super) directory: String,
    /// How long what runs has between TERM and KILL when the TaskTracker is gone.
    pub(super) orphan_grace: Duration,
    /// Whether what the main process leaves behind may stay.
    pub(super) may_stay: bool,
    /// The umask for the run, if the keeper may have inherited another one.
    pub(super) umask: Option<u32>,
}

/// What a keeper reports.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// The first word of a keeper that can do its work.
    Ready,
    /// The main process runs; it heads a process group.
    Began(i32),
    /// The system did not start it, with its error's number.
    NotBegun(i32),
    /// The main process ended with this status, and with it the run if nothing else is left.
    Ended {
        status: i32,
        alone: bool,
    },
    Left(Vec<Process>),
    /// Nothing is left of the run: the keeper takes the next one.
    Gone,
    /// These cannot be killed.
    Stuck(Vec<Process>),
}

#[derive(Debug)]
pub(super) struct Line {
    socket: UnixStream,
    heard: Vec<u8>,
    files: VecDeque<OwnedFd>,
    /// A message was begun and not finished: what is said after it would not be understood.
    broken: bool,
}

impl Line {
    /// # Errors
    /// Outside of a runtime, or if the system refuses.
    pub(super) fn new(socket: PlainStream) -> io::Result<Line> {
        socket.set_nonblocking(true)?;
        let socket = UnixStream::from_std(socket)?;
        Ok(Line { socket, heard: Vec::new(), files: VecDeque::new(), broken: false })
    }

    /// Whether the other end is there, as far as is known now.
    pub(super) fn is_open(&mut self) -> bool {
        let nothing_new = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        !self.broken && self.heard.is_empty() && self.receive().is_err_and(|error| nothing_new(&error))
    }

    /// # Errors
    /// If the other end is gone.
    pub(super) async fn say(&mut self, message: &impl Serialize, files: &[OwnedFd]) -> io::Result<()> {
        if std::mem::replace(&mut self.broken, true) {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let text = serde_json::to_vec(message)?;
        let length = u32::try_from(text.len()).map_err(io::Error::other)?;
        let bytes = [&length.to_be_bytes()[..], &text].concat();
        let files: Vec<_> = files.iter().map(OwnedFd::as_fd).collect();
        let send = || {
            let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(FILES))];
            let mut beside = SendAncillaryBuffer::new(&mut space);
            if !files.is_empty() && !beside.push(SendAncillaryMessage::ScmRights(&files)) {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            Ok(sendmsg(&self.socket, &[IoSlice::new(&bytes)], &mut beside, SendFlags::NOSIGNAL)?)
        };
        let sent = self.socket.async_io(Interest::WRITABLE, send).await?;
        self.socket.write_all(&bytes[sent..]).await?;
        self.broken = false;
        Ok(())
    }

    /// The next message; `None` once the other end is gone. Nothing is lost if it is not waited for to the end.
    pub(super) async fn hear<T: DeserializeOwned>(&mut self) -> Option<T> {
        loop {
            if let Some(message) = self.message() {
                return serde_json::from_slice(&message).ok();
            }
            self.socket.readable().await.ok()?;
            match self.receive() {
                Ok(0) => return None,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => return None,
            }
        }
    }

    /// The files of the run that was heard last.
    pub(super) fn files(&mut self) -> Option<[OwnedFd; FILES]> {
        self.files.drain(..).collect::<Vec<_>>().try_into().ok()
    }

    fn message(&mut self) -> Option<Vec<u8>> {
        let (length, rest) = self.heard.split_first_chunk::<4>()?;
        let length =
            usize::try_from(u32::from_be_bytes(*length)).expect("32 bits fit").min(MESSAGE_BYTES_MAX);
        let message = rest.get(..length)?.to_vec();
        self.heard.drain(..4 + length);
        Some(message)
    }

    fn receive(&mut self) -> io::Result<usize> {
        let Line { socket, heard, files, .. } = self;
        socket.try_io(Interest::READABLE, || {
            let mut buffer = [0; 8 << 10];
            let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(FILES))];
            let mut beside = RecvAncillaryBuffer::new(&mut space);
            let flags = RecvFlags::CMSG_CLOEXEC;
            let got = recvmsg(&*socket, &mut [IoSliceMut::new(&mut buffer)], &mut beside, flags)?;
            for message in beside.drain() {
                if let RecvAncillaryMessage::ScmRights(sent) = message {
                    files.extend(sent);
                }
            }
            heard.extend_from_slice(&buffer[..got.bytes]);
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
        let (mut one, mut other) = (Line::new(one).unwrap(), Line::new(other).unwrap());
        assert!(one.is_open() && other.is_open());
        let long = "订".repeat(300_000);
        let (reader, writer) = std::io::pipe().unwrap();
        let files: Vec<OwnedFd> = vec![reader.into(), writer.into(), std::io::pipe().unwrap().0.into()];
        let said = async {
            one.say(&long, &files).await.unwrap();
            one.say(&7, &[]).await.unwrap();
        };
        let heard = async { (other.hear::<String>().await, other.hear::<u32>().await) };
        let ((), heard) = tokio::join!(said, heard);
        assert_eq!(heard, (Some(long), Some(7)));
        let [reader, writer, _] = other.files().expect("three files came");
        drop((files, writer));
        let mut rest = Vec::new();
        std::fs::File::from(reader).read_to_end(&mut rest).unwrap();
        assert_eq!(rest, b"", "it is the pipe whose other end is closed");
        drop(one);
        assert_eq!(other.hear::<u32>().await, None);
        assert!(!other.is_open());
    }
}
