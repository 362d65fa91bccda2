//! Captures a command's output. Each line goes to the job log, and an excerpt of each stream is kept.

use std::io;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;

use crate::domain::{BizLogLevel, limits};
use crate::tasktracker::BizLogger;
use crate::tasktracker::excerpt::{Excerpt, whole};

/// Longer lines are split into several log lines.
const LINE_BYTES_MAX: usize = 4 << 10;

/// The TaskTracker's ends of a command's stdin, stdout and stderr pipes.
#[derive(Debug)]
pub(super) struct Streams {
    stdin: pipe::Sender,
    stdout: pipe::Receiver,
    stderr: pipe::Receiver,
}

/// A command's stdout and stderr, truncated if they are too long.
#[derive(Debug)]
pub(super) struct Said {
    pub(super) stdout: Excerpt,
    pub(super) stderr: Excerpt,
}

impl Said {
    pub(super) fn nothing() -> Said {
        let [stdout, stderr] = [(), ()].map(|()| Excerpt::of_at_most(limits::RESULT_BYTES_MAX));
        Said { stdout, stderr }
    }
}

impl Streams {
    /// Opens the pipes and also returns the command's ends of them.
    pub(super) fn open() -> io::Result<(Streams, [OwnedFd; 3])> {
        let (stdin, our_stdin) = io::pipe()?;
        let (our_stdout, stdout) = io::pipe()?;
        let (our_stderr, stderr) = io::pipe()?;
        let streams = Streams {
            stdin: pipe::Sender::from_owned_fd(our_stdin.into())?,
            stdout: pipe::Receiver::from_owned_fd(our_stdout.into())?,
            stderr: pipe::Receiver::from_owned_fd(our_stderr.into())?,
        };
        Ok((streams, [stdin.into(), stdout.into(), stderr.into()]))
    }

    /// Waits for the first byte on stdout and then closes the pipes.
    #[cfg(all(test, target_os = "linux"))]
    pub(super) async fn first_output(mut self) {
        let mut byte = [0];
        self.stdout.read_exact(&mut byte).await.expect("the script writes to stdout");
    }

    /// Writes the input and reads the output until all processes have closed it.
    pub(super) async fn follow(self, input: &[u8], logger: &BizLogger, said: &mut Said) {
        let Streams { mut stdin, stdout, stderr } = self;
        let feed = async {
            // A command need not read its input, so a write error is ignored.
            let _ = stdin.write_all(input).await;
            drop(stdin);
        };
        let out = gather(stdout, logger, BizLogLevel::Info, &mut said.stdout);
        let err = gather(stderr, logger, BizLogLevel::Warn, &mut said.stderr);
        // Read stderr first, because a flood on stdout could leave no room for it in the job log.
        tokio::join!(biased; err, out, feed);
    }
}

/// Keeps reading a command's output while the caller waits for something else.
pub(super) struct Following<'a, F> {
    following: Pin<&'a mut F>,
    closed: bool,
}

impl<'a, F: Future<Output = ()>> Following<'a, F> {
    pub(super) fn new(following: Pin<&'a mut F>) -> Following<'a, F> {
        Following { following, closed: false }
    }

    pub(super) async fn during<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = std::pin::pin!(other);
        loop {
            tokio::select! {
                () = &mut self.following, if !self.closed => self.closed = true,
                result = &mut other => return result,
            }
        }
    }

    /// Returns whether the output is closed within `timeout`.
    pub(super) async fn ends_within(&mut self, patience: Duration) -> bool {
        self.closed = self.closed || tokio::time::timeout(patience, &mut self.following).await.is_ok();
        self.closed
    }
}

async fn gather(mut stream: pipe::Receiver, logger: &BizLogger, level: BizLogLevel, kept: &mut Excerpt) {
    let (mut line, mut buffer) = (Vec::new(), vec![0; 8 << 10]);
    while let Ok(read @ 1..) = stream.read(&mut buffer).await {
        kept.add(&buffer[..read]);
        // Yield, so that earlier output on the other stream is read and logged first.
        tokio::task::yield_now().await;
        line.extend_from_slice(&buffer[..read]);
        let mut told = 0;
        while let Some(length) = line_length(&line[told..]) {
            let text = &line[told..told + length];
            logger.log(level, String::from_utf8_lossy(text.strip_suffix(b"\n").unwrap_or(text)));
            told += length;
        }
        line.drain(..told);
    }
    if !line.is_empty() {
        logger.log(level, String::from_utf8_lossy(&line));
    }
}

/// Returns the length of the next line to log: a complete line with its newline, or as many whole characters
/// as fit in a log line.
fn line_length(said: &[u8]) -> Option<usize> {
    let end = said.iter().take(LINE_BYTES_MAX + 1).position(|byte| *byte == b'\n');
    let part = || (said.len() > LINE_BYTES_MAX).then(|| whole(&said[..LINE_BYTES_MAX]));
    end.map(|end| end + 1).or_else(part)
}
