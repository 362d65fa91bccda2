//! Captures a command's output. Each line goes to the job log, and an excerpt of each stream is kept.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::time::Duration;

use raftsman_domain::presentation::script_error_line;
use raftsman_domain::{BizLogLevel, limits};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;

use super::quoted_script::QuoteFilter;
use crate::BizLogger;
use crate::excerpt::{Excerpt, complete_utf8_len};

/// Longer lines are split into several log lines.
const LINE_BYTES_MAX: usize = 4 << 10;
/// The length of a control sequence that sets a style and two 24-bit colours, with some room to spare.
const CONTROL_SEQUENCE_BYTES_MAX: usize = 64;
const ESCAPE: u8 = 0x1b;

/// The TaskTracker's ends of a command's stdin, stdout and stderr pipes.
#[derive(Debug)]
pub(super) struct Streams {
    stdin: pipe::Sender,
    stdout: pipe::Receiver,
    stderr: pipe::Receiver,
}

/// A command's stdout and stderr, truncated if they are too long.
#[derive(Debug)]
pub(super) struct CapturedOutput {
    pub(super) stdout: Excerpt,
    pub(super) stderr: Excerpt,
}

impl CapturedOutput {
    pub(super) fn empty() -> CapturedOutput {
        let [stdout, stderr] = [(), ()].map(|()| Excerpt::with_limit(limits::RESULT_BYTES_MAX));
        CapturedOutput { stdout, stderr }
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
    pub(super) async fn capture(
        self,
        input: &[u8],
        logger: &BizLogger,
        stderr_filter: Option<QuoteFilter>,
        output: &mut CapturedOutput,
    ) {
        let Streams { mut stdin, stdout, stderr } = self;
        let feed = async {
            // A command need not read its input, so a write error is ignored.
            let _ = stdin.write_all(input).await;
            drop(stdin);
        };
        let out = capture_stream(stdout, logger, BizLogLevel::Info, None, &mut output.stdout);
        let err = capture_stream(stderr, logger, BizLogLevel::Warn, stderr_filter, &mut output.stderr);
        // Read stderr first, because a flood on stdout could leave no room for it in the job log.
        tokio::join!(biased; err, out, feed);
    }
}

/// Keeps reading a command's output while the caller waits for something else.
pub(super) struct OutputReader<'a, F> {
    reading: Pin<&'a mut F>,
    closed: bool,
}

impl<'a, F: Future<Output = ()>> OutputReader<'a, F> {
    pub(super) fn new(reading: Pin<&'a mut F>) -> OutputReader<'a, F> {
        OutputReader { reading, closed: false }
    }

    pub(super) async fn during<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = std::pin::pin!(other);
        loop {
            tokio::select! {
                () = &mut self.reading, if !self.closed => self.closed = true,
                result = &mut other => return result,
            }
        }
    }

    /// Returns whether the output is closed within `timeout`.
    pub(super) async fn closes_within(&mut self, timeout: Duration) -> bool {
        self.closed = self.closed || tokio::time::timeout(timeout, &mut self.reading).await.is_ok();
        self.closed
    }
}

/// Describes a failure by its exit code and the line of stderr that explains it.
pub(super) fn describe_exit(code: i32, stderr: &str, params: &BTreeMap<String, String>) -> String {
    let (start, stderr) = match signal_of(code) {
        Some(signal) => (format!("exit code {code} ({signal})"), before_job_report(stderr)),
        None => (format!("exit code {code}"), stderr),
    };
    let last = last_error(stderr, params);
    if last.is_empty() { start } else { format!("{start}: {last}") }
}

/// A shell reports a killed command as 128 plus the number of the signal. These numbers are the same on all systems.
fn signal_of(code: i32) -> Option<&'static str> {
    Some(match code - 128 {
        2 => "SIGINT",
        3 => "SIGQUIT",
        4 => "SIGILL",
        6 => "SIGABRT",
        8 => "SIGFPE",
        9 => "SIGKILL",
        11 => "SIGSEGV",
        13 => "SIGPIPE",
        14 => "SIGALRM",
        15 => "SIGTERM",
        _ => return None,
    })
}

/// Removes bash's list of the commands of a killed pipe, which begins like `bash: line 1: 4711 Killed   dump`. Its last line is
/// usually about a command that has succeeded, and the text of a command can hold a password.
fn before_job_report(stderr: &str) -> &str {
    let begins_report = |line: &str| {
        let mut parts = line.split(": ").skip(1).skip_while(|part| part.starts_with("line "));
        let Some((pid, state)) = parts.next().and_then(|part| part.trim_start().split_once(' ')) else {
            return false;
        };
        pid.parse::<u32>().is_ok() && state.starts_with(char::is_uppercase) && state.contains("  ")
    };
    let starts = stderr.rmatch_indices('\n').map(|(at, _)| at + 1).chain([0]);
    let mut reports = starts.filter(|at| stderr[*at..].lines().next().is_some_and(begins_report));
    &stderr[..reports.next().unwrap_or(stderr.len())]
}

/// Returns the line of stderr that explains a failure, without colours or the earlier states of a progress meter.
///
/// The cluster can mask a secret param only if it gets the whole value, so a carriage return inside a param's value hides none
/// of it.
fn last_error(stderr: &str, params: &BTreeMap<String, String>) -> String {
    let shown = script_error_line(stderr);
    let whole = script_error_line(&stderr.replace('\r', ""));
    let Some(hidden) = whole.strip_suffix(shown.as_str()).filter(|hidden| !hidden.is_empty()) else {
        return shown;
    };
    let values = params.values().flat_map(|value| whole.match_indices(value.trim()));
    let partly_shown = values.filter(|(start, value)| start + value.len() > hidden.len());
    whole[partly_shown.map(|(start, _)| start).fold(hidden.len(), usize::min)..].to_owned()
}

async fn capture_stream(
    mut stream: pipe::Receiver,
    logger: &BizLogger,
    level: BizLogLevel,
    mut filter: Option<QuoteFilter>,
    excerpt: &mut Excerpt,
) {
    let is_filtered = filter.is_some();
    let mut log = |line: &[u8], excerpt: &mut Excerpt| {
        let (text, end) = line.split_at(line.len() - usize::from(line.ends_with(b"\n")));
        let text = String::from_utf8_lossy(text);
        let Some(filter) = &mut filter else { return logger.log(level, text) };
        if let Some(shown) = filter.shown(&text) {
            excerpt.add(&[shown.as_bytes(), end].concat());
            logger.log(level, shown);
        }
    };
    let (mut line, mut buffer) = (Vec::new(), vec![0; 8 << 10]);
    while let Ok(read @ 1..) = stream.read(&mut buffer).await {
        if !is_filtered {
            excerpt.add(&buffer[..read]);
        }
        // Yield, so that earlier output on the other stream is read and logged first.
        tokio::task::yield_now().await;
        line.extend_from_slice(&buffer[..read]);
        let mut logged = 0;
        while let Some(length) = line_length(&line[logged..]) {
            log(&line[logged..logged + length], excerpt);
            logged += length;
        }
        line.drain(..logged);
    }
    if !line.is_empty() {
        log(&line, excerpt);
    }
}

/// Returns the length of the next line to log: a complete line with its newline, or a part of a long one.
fn line_length(output: &[u8]) -> Option<usize> {
    let end = output.iter().take(LINE_BYTES_MAX + 1).position(|byte| *byte == b'\n');
    let part = || (output.len() > LINE_BYTES_MAX).then(|| part_length(&output[..LINE_BYTES_MAX]));
    end.map(|end| end + 1).or_else(part)
}

/// Returns where to split a long line, so that an update of a progress meter, a colour and a character each stay whole.
fn part_length(line: &[u8]) -> usize {
    let last = |wanted: u8| line.iter().rposition(|byte| *byte == wanted).filter(|at| *at > 0);
    let sequence = last(ESCAPE).filter(|at| line.len() - at < CONTROL_SEQUENCE_BYTES_MAX);
    last(b'\r').or(sequence).unwrap_or_else(|| complete_utf8_len(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_never_begins_inside_the_value_of_a_param() {
        let params = [("key".into(), "plum-tree".into()), ("empty".into(), String::new())].into();
        assert_eq!(last_error("1%\rkey plu\rm-\r\x1b[1mtree is wrong\n", &params), "plum-tree is wrong");
        assert_eq!(last_error("sending plum-tree\rdisk full\n", &params), "disk full");
    }

    #[test]
    fn long_line_is_not_split_inside_a_colour_or_a_progress_update() {
        for whole in ["\x1b[38;2;255;128;0m", "\r\x1b[31mdisk full"] {
            for fitting in 1..whole.len() {
                let start = LINE_BYTES_MAX - fitting;
                let line = format!("{}{whole}", "x".repeat(start));
                assert_eq!(line_length(line.as_bytes()), Some(start), "{whole:?}, {fitting}");
            }
        }
        let line = format!("\r\x1b[31m{}", "x".repeat(LINE_BYTES_MAX));
        assert_eq!(line_length(line.as_bytes()), Some(LINE_BYTES_MAX));
    }
}
