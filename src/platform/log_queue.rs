//! A bounded queue in front of standard error, so that a reader that has stopped cannot block the threads that log.
//!
//! One thread writes the queue. A line that does not fit is dropped and counted. Until [`start`] is called, lines are written
//! directly.

use std::io::{self, Write as _};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// About 20,000 lines, which covers a reader that pauses during a burst.
const BYTES_MAX: usize = 4 << 20;
/// How long an exiting process waits for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static QUEUE: Mutex<Queue> = Mutex::new(Queue::new());
static CHANGED: Condvar = Condvar::new();

struct Queue {
    is_started: bool,
    lines: Vec<String>,
    /// The size of `lines` and of the lines that are being written.
    bytes: usize,
    dropped: u64,
}

/// Starts the thread that writes the queue.
///
/// # Errors
/// Fails if the thread cannot be started.
pub fn start() -> io::Result<()> {
    std::thread::Builder::new().name("stderr".into()).spawn(write_queued_lines)?;
    QUEUE.lock().is_started = true;
    Ok(())
}

/// Writes a line, which includes its line break.
pub fn write(line: &str) {
    let mut queue = QUEUE.lock();
    if queue.is_started {
        queue.push(line);
        CHANGED.notify_all();
    } else {
        drop(queue);
        let _closed = io::stderr().write_all(line.as_bytes());
    }
}

/// Waits briefly for the queued lines to be written. Call it before the process ends.
pub fn flush() {
    CHANGED.wait_while_for(&mut QUEUE.lock(), |queue| queue.bytes > 0, FLUSH_TIMEOUT);
}

/// Returns the number of lines that did not fit.
pub fn dropped() -> u64 {
    QUEUE.lock().dropped
}

fn write_queued_lines() {
    let mut reported = 0;
    loop {
        let mut queue = QUEUE.lock();
        CHANGED.wait_while(&mut queue, |queue| queue.lines.is_empty());
        let (lines, dropped) = (std::mem::take(&mut queue.lines), queue.dropped);
        drop(queue);
        // One write per line keeps lines whole in a pipe that other processes share.
        for line in lines {
            let _closed = io::stderr().write_all(line.as_bytes());
            QUEUE.lock().bytes -= line.len();
        }
        CHANGED.notify_all();
        if dropped > reported {
            raftsman_log::warn!(
                lines = dropped - reported,
                "dropped log lines because standard error was not read in time"
            );
            reported = dropped;
        }
    }
}

impl Queue {
    const fn new() -> Queue {
        Queue { is_started: false, lines: Vec::new(), bytes: 0, dropped: 0 }
    }

    fn push(&mut self, line: &str) {
        if self.bytes >= BYTES_MAX {
            self.dropped += 1;
        } else {
            self.bytes += line.len();
            self.lines.push(line.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_limit_are_dropped_and_counted() {
        let mut queue = Queue::new();
        for _ in 0..7 {
            queue.push(&"x".repeat(BYTES_MAX / 4));
        }
        assert_eq!((queue.lines.len(), queue.dropped), (4, 3));
    }
}
